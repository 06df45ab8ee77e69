//! Keeps a write to a global table of Picodata from being sent while the cluster has no raft leader.
//!
//! The instance would retry it without end (`do_dml_on_global_tbl` in `sql.rs`), and apply it long after the call has
//! timed out. So the write waits here, where its outcome stays known.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::postgres::kind::Kind;
use crate::postgres::session::PostgresSession;
use crate::sql::Writes;

/// Returns a row if the instance knows no leader. Its WHERE accepts no such function.
const NO_LEADER: &str = "SELECT id FROM (SELECT pico_raft_leader_id() AS id) AS raft WHERE id = 0";
/// The first and the longest pause before the instance is asked again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

impl PostgresSession {
    /// Reports whether a prepared text writes to a global table, and the pool has found no leader when it last looked.
    pub(crate) fn may_lack_leader(&self, sql: &str, kind: &Kind) -> bool {
        let observer = self.options.observer.as_ref();
        kind.facts.writes == Writes::Rows
            && observer.is_some_and(|observer| observer.lacks_leader(sql))
    }

    /// Waits until the instance knows a leader, or cannot tell.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Busy`] if it has known none until the deadline.
    #[cold]
    pub(crate) fn wait_for_leader(&mut self, call: &Call<'_>) -> Result<()> {
        self.drain(call)?;
        let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
        let mut has_none = false;
        let error = loop {
            match self.query_text(NO_LEADER, call) {
                Ok((_, 1)) => has_none = true,
                Err(failure) if failure.error.sqlstate().is_none() => break failure.error,
                _ => return Ok(()),
            }
            if !self.options.waits_for_cluster {
                return Err(no_leader());
            }
            if let Err(error) = backoff.pause(call) {
                break error;
            }
        };
        Err(match error.kind() {
            ErrorKind::Timeout if has_none => no_leader(),
            _ => error.with_outcome(Outcome::NotSent),
        })
    }
}

fn no_leader() -> Error {
    Error::new(
        ErrorKind::Busy,
        "the cluster has no raft leader, without which a global table cannot be written; try again when a majority of \
         its voters is online",
    )
}
