//! Keeps the order of a batch on Picodata when one of its statements has to be prepared again.
//!
//! Each statement commits by itself there, whatever follows it. So the statements of a batch end with a Flush in place of a
//! Sync: the server answers each at once, and after an error it skips all the others (`pgproto/client.rs`). They are then sent
//! again, behind the failed one if that was only outdated, or refused while its master is replaced. A batch without errors still takes
//! one round trip. The caller may also take them, to run them elsewhere or later.

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::pool::driver::BatchStep;
use crate::postgres::picodata::outcome::is_change_of_master;
use crate::postgres::picodata::refused::pauses;
use crate::postgres::session::PostgresSession;
use crate::value::params::BatchItem;

/// Why the rest of a batch is sent again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Resent {
    AfterError,
    Outdated,
    AfterSwitch,
}

impl PostgresSession {
    /// Like [`next_answer`](Self::next_answer), for a batch that has a `resumption`.
    pub(crate) fn resumed_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        if self.batch.is_next_awaited() && self.has_skipped() && !self.batch.stops_at_error() {
            self.resend(self.batch.len(), Resent::AfterError, call);
        }
        let mut backoff = pauses();
        loop {
            if let Some(error) = self.resumption.as_mut()?.next_unsent() {
                return Some(Err(error));
            }
            let left = self.batch.len();
            let taken = self.next_answer(call)?.map_err(|error| {
                match self.has_skipped() && self.was_step_refused_whole(&error, call) {
                    true => error.with_outcome(Outcome::Rejected),
                    false => error,
                }
            });
            if (taken.as_ref()).is_err_and(|error| self.awaits_switch(error, &mut backoff, call)) {
                self.resend(left, Resent::AfterSwitch, call);
                continue;
            }
            let resumption = self.resumption.as_mut()?;
            match &taken {
                Err(error)
                    if (error.kind(), error.outcome()) == (ErrorKind::Busy, Outcome::Rejected)
                        && resumption.try_retry(left) =>
                {
                    self.resend(left, Resent::Outdated, call);
                    continue;
                }
                Ok(_) if self.batch.is_empty() => drop(resumption.take_last(0)),
                _ => {}
            }
            return Some(taken);
        }
    }

    /// Pauses if a statement was refused because its master is being replaced. Reports whether it is then to be sent again. All
    /// waits of a batch take half of the call's time at most, so that the last attempt has a known outcome.
    #[cold]
    fn awaits_switch(&mut self, error: &Error, backoff: &mut Backoff, call: &Call<'_>) -> bool {
        let is_due = (self.options.waits_for_cluster || self.options.waits_for_switchover)
            && error.outcome() == Outcome::Rejected
            && is_change_of_master(error)
            && self.has_skipped()
            && !self.channel.is_broken
            // `connection/skipped` takes the rest to that master.
            && (self.batch.stops_at_error() || !self.has_master_for(error));
        let limit = call.deadline.half().min(self.end_of_patience());
        let Some(resumption) = self.resumption.as_mut().filter(|_| is_due) else {
            return false;
        };
        let waiting = call.at_most(*resumption.wait_until.get_or_insert(limit));
        backoff.pause(&waiting).is_ok()
    }

    /// Reports whether the statements that have no result yet were skipped. The server has then answered their Sync.
    fn has_skipped(&self) -> bool {
        self.flushes() && self.channel.outstanding() == 0
    }

    /// See [`take_skipped`](crate::pool::capabilities::PostgresProtocol::take_skipped).
    pub(crate) fn end_at_error(&mut self) -> Vec<BatchItem> {
        match self.has_skipped() && !self.batch.stops_at_error() {
            true => self.take_last(self.batch.len() + 1),
            false => Vec::new(),
        }
    }

    /// Ends the batch, and returns its last `count` statements.
    fn take_last(&mut self, count: usize) -> Vec<BatchItem> {
        self.batch.drop_steps();
        self.reading.end();
        let resumption = self.resumption.as_mut();
        resumption.map_or_else(Vec::new, |resumption| resumption.take_last(count))
    }

    /// Sends the last `count` statements again. A change of the schema that has outdated one may have outdated all.
    #[cold]
    fn resend(&mut self, count: usize, why: Resent, call: &Call<'_>) {
        let items = self.take_last(count);
        if why == Resent::Outdated {
            items.iter().for_each(|item| self.forget_stale(&item.sql));
        }
        if let Some(resumption) = &mut self.resumption {
            resumption.begin_round(&items, why != Resent::AfterSwitch);
        }
        if let (Err(error), Some(resumption)) =
            (self.send_batch(&items, call), &mut self.resumption)
        {
            resumption.note_unsent(count, error);
        }
    }
}
