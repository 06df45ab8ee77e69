//! What the commands of the shell do in another way on Picodata.

pub(super) mod load;
pub(super) mod nanoseconds;
pub(super) mod tables;
