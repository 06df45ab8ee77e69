//! Keeps the order of a batch on Picodata when one of its statements has to be prepared again.
//!
//! Each statement commits by itself there, whatever follows it. So the statements of a batch end with a Flush in place of a
//! Sync: the server answers each at once, and after an error it skips all the others (`pgproto/client.rs`). They are then sent
//! again, behind the failed one if that was only outdated. A batch without errors still takes one round trip.
//! The caller may also take them, to run them elsewhere or later.

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::driver::BatchStep;
use crate::postgres::session::PostgresSession;
use crate::value::params::BatchItem;

/// How often the rest of a batch is sent in this way. After that each statement has its own Sync, so that a batch of
/// failing statements takes time in proportion to its length.
const ROUNDS: u8 = 4;

impl PostgresSession {
    /// Reads the response to the next statement of the batch, up to its first row or its end.
    pub(crate) fn resumed_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        self.resend_skipped(call);
        loop {
            if let Some((count @ 1.., error)) = &mut self.resumption.unsent {
                *count -= 1;
                return Some(Err(error.copy()));
            }
            let left = self.steps.len();
            let statement = self.steps.pop_front()?;
            let after = match self.resumption.flushes() {
                true => self.steps.len(),
                false => self.channel.outstanding().saturating_sub(1) as usize,
            };
            self.channel.stream.expect(ResponsePattern::before(after));
            let taken = self.take_step(statement, call);
            match &taken {
                Err(error) if self.may_retry_step(error, left) => {
                    self.resumption.retried = left;
                    self.resend(left, true, call);
                    continue;
                }
                Ok(_) if self.steps.is_empty() => self.resumption.items = Vec::new(),
                _ => {}
            }
            return Some(taken);
        }
    }

    fn may_retry_step(&self, error: &Error, left: usize) -> bool {
        self.resumption.flushes()
            && self.resumption.retried != left
            && (error.kind(), error.outcome()) == (ErrorKind::Busy, Outcome::Rejected)
    }

    /// Reports whether the statements that have no result yet were skipped, and are still to be run. The server has then
    /// answered their Sync.
    fn has_skipped(&self) -> bool {
        self.resumption.flushes() && !self.stops_at_error && self.channel.outstanding() == 0
    }

    /// See [`take_skipped`](crate::pool::capabilities::PostgresProtocol::take_skipped).
    pub(crate) fn end_at_error(&mut self) -> Vec<BatchItem> {
        match self.has_skipped() {
            true => self.take_last(self.steps.len() + 1),
            false => Vec::new(),
        }
    }

    /// Ends the batch, and returns its last `count` statements.
    fn take_last(&mut self, count: usize) -> Vec<BatchItem> {
        let mut items = std::mem::take(&mut self.resumption.items);
        items.drain(..items.len().saturating_sub(count));
        self.steps.clear();
        self.reading.end();
        items
    }

    /// Sends the statements again that the server has skipped after the error of the last step.
    fn resend_skipped(&mut self, call: &Call<'_>) {
        let is_awaited = self.steps.front().is_some_and(|next| next.syncs > 0);
        if is_awaited && self.has_skipped() {
            self.resend(self.steps.len(), false, call);
        }
    }

    /// Sends the last `count` statements again. A change of the schema that has outdated one may have outdated all.
    #[cold]
    fn resend(&mut self, count: usize, is_outdated: bool, call: &Call<'_>) {
        let items = self.take_last(count);
        if is_outdated {
            items.iter().for_each(|item| self.forget_stale(&item.sql));
        }
        self.resumption.rounds += 1;
        if self.resumption.rounds < ROUNDS {
            self.resumption.items.clone_from(&items);
        }
        if let Err(mut error) = self.send_batch(&items, call) {
            // The number would count from the first of these statements.
            error.take_item();
            self.resumption.unsent = Some((count, error.with_outcome(Outcome::NotSent)));
        }
    }
}
