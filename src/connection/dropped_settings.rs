//! What is left of the pool's memory of `PRAGMA foreign_keys`: its callers have yet to go.

use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::Session;

pub(super) enum Drops {}

impl Drops {
    pub(super) fn prepare(&self, _: &mut dyn Session, _: &Call<'_>) -> Result<()> {
        match *self {}
    }
}

impl Connection {
    pub(crate) fn drop_unused_setting(&mut self) {}

    pub(super) fn drops_of<'a, T: IntoIterator<Item = &'a str>>(
        &self,
        _: impl FnOnce() -> T,
    ) -> Option<Drops> {
        None
    }
}

impl RecoveringSession {
    pub(super) fn note_dropped(&mut self, _: &str, _: bool) {}

    pub(super) fn leave_settings(&mut self) {}
}
