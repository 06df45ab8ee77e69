//! Gives prepared statements back when an instance has no room for another one.
//!
//! An instance keeps `pg_statement_max` statements for all its clients together. At that number it refuses each new text, even one
//! without a name (`PgStorage::put` in `pgproto/backend/storage.rs`). For each such refusal, every session of the pool halves its
//! cache before its next call.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::postgres::picodata::outcome::is_full;
use crate::postgres::picodata::refused::pauses;
use crate::postgres::session::PostgresSession;

/// How long a call waits for other sessions to give statements back.
const PATIENCE: Duration = Duration::from_secs(2);
/// After this time, a cache gets its size again: the limit may have been raised, or another client may have left.
const NARROW_FOR: Duration = Duration::from_secs(60);

impl PostgresSession {
    #[inline]
    pub(crate) fn has_given_room(&self) -> bool {
        self.options.refused_statements.load(Ordering::Relaxed) == self.room.refusals
    }

    /// Gives the cache the size that is due. The caller holds no statement that it is about to run.
    pub(crate) fn give_room(&mut self, call: &Call<'_>) -> Result<()> {
        let refusals = self.options.refused_statements.load(Ordering::Relaxed);
        let missed = refusals - std::mem::replace(&mut self.room.refusals, refusals);
        if missed == 0 {
            let is_over = |since: &mut Moment| Moment::recent().since(*since) >= NARROW_FOR;
            if self.room.narrowed.take_if(is_over).is_some() {
                self.statements.resize(self.options.statement_cache);
            }
            return Ok(());
        }
        let halvings = u32::try_from(missed).unwrap_or(u32::MAX);
        (self.statements).resize(self.statements.len().unbounded_shr(halvings));
        self.room.narrowed = Some(Moment::recent());
        self.drain(call)?;
        // The statement without a name counts too.
        self.ask(&[], &[""], false, call).map(drop)
    }

    /// Runs a call, and repeats it while the instance has no room for its text. `run` has to begin the call anew, or
    /// to prepare its text.
    #[inline]
    pub(crate) fn with_room<T>(
        &mut self,
        call: &Call<'_>,
        mut run: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut waiting = None;
        loop {
            let result = run(self);
            if !result.as_ref().is_err_and(is_full) {
                return result;
            }
            let limit = || {
                (
                    pauses(),
                    call.first_half().at_most(Deadline::after(PATIENCE)),
                )
            };
            let (backoff, call) = waiting.get_or_insert_with(limit);
            if backoff.pause(call).is_err() {
                return result;
            }
        }
    }
}
