//! Between two calls, a connection lets go of a node that is to be replaced (`net/seats`), if its next session can be made the same.

use std::sync::atomic::Ordering;

use crate::connection::recovery::RecoveringSession;
use crate::net::call::Call;
use crate::pool::driver::ExecResult;

/// How the driver begins a query for the counters that it needs only until its call ends.
pub(crate) const OWN_COUNTERS: &str =
    "select last_insert_rowid() as quorate_row, total_changes() as quorate_total";

impl RecoveringSession {
    /// Gives up a session whose seat was taken away, and keeps SQLite's counters for the next one.
    #[inline]
    pub(super) fn wake(&mut self, sql: &str, call: &Call<'_>) {
        let Some(seat) = self.lease.as_ref().and_then(|lease| lease.peek()?.seat()) else {
            return;
        };
        let sql = sql.to_ascii_lowercase();
        self.resting.has_history |= sql.contains("data_version")
            || sql.contains("total_changes") && !sql.starts_with(OWN_COUNTERS);
        let is_kept = match self.resting.is_patient {
            true => seat.wake(),
            false => seat.wake_for(call),
        };
        if !is_kept {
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
            && !self.resting.has_history
            && (!session.has_session_state() || can_restore())
        {
            session.rest();
        }
    }
}
