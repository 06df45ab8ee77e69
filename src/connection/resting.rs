//! Between two calls, a connection lets go of a node that is to be replaced (`net/seats`), if its next session can be made the same.

use std::sync::atomic::Ordering;

use crate::connection::recovery::RecoveringSession;
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session};

impl RecoveringSession {
    /// Gives up a session whose seat was taken away, and keeps SQLite's counters for the next one.
    #[inline]
    pub(super) fn wake(&mut self, call: &Call<'_>) {
        if let Some(seat) = self.peek().and_then(Session::seat)
            && !seat.wake_for(call)
        {
            let counters = ExecResult {
                last_insert_id: seat.row_id.load(Ordering::Relaxed),
                rows_affected: seat.changes.load(Ordering::Relaxed),
            };
            self.counters.get_or_insert(counters);
            self.discard();
        }
    }

    #[inline]
    pub(super) fn rest(&self) {
        let can_restore = || self.settings.as_ref().is_some_and(|one| one.can_restore());
        if let Some(session) = self.peek().filter(|session| session.seat().is_some())
            && (!session.has_session_state() || can_restore())
        {
            session.rest();
        }
    }
}
