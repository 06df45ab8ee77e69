//! The start and the stop of a node, and its threads.

pub(crate) mod bounded;
pub(crate) mod daemon;
mod founding;
pub(crate) mod periodic;
pub(crate) mod running;
pub(crate) mod start;
pub(crate) mod startup;
