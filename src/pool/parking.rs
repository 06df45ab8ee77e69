//! The capability of a session whose server keeps the rest of a result while other statements run, as the engine does.

use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;

/// The rest of a result. The server keeps it until it is read to its end or dropped, or its session ends.
pub(crate) struct Parked {
    /// Stands for that session.
    pub(crate) owner: Arc<()>,
    pub(crate) id: u64,
}

/// Only [`resume`](Parking::resume) blocks.
pub(crate) trait Parking {
    /// Reports whether the rows in progress can be parked.
    fn can_park(&mut self) -> bool;

    /// Asks that they end soon, or takes that back. Nothing happens if they cannot be parked.
    fn ask_to_park(&mut self, is_wanted: bool);

    /// Returns the rest of the rows that have just ended, if there is one.
    fn take_parked(&mut self) -> Option<Parked>;

    /// Reports whether the rest is one of this session, and is not lost.
    fn has_parked(&mut self, parked: &Parked) -> bool;

    /// Begins to read the next rows of a rest. They end after a while, as if they had been asked to.
    fn resume(&mut self, parked: &Parked, call: &Call<'_>) -> Result<()>;

    /// Drops a rest, also while other rows are read. One that has ended is ignored.
    fn drop_parked(&mut self, parked: &Parked);
}
