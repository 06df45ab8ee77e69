//! A call that ends before its answer: the node is asked to stop, and the session stays.
//!
//! The call sends an INTERRUPT and returns, and the next one receives the answers that are owed. If the statement may have
//! changed something, a ROLLBACK goes with the INTERRUPT, so the state of the transaction never depends on an answer that
//! nobody has read. To save a transaction from that, a call that was cancelled waits a moment for its answer.

use std::time::Duration;

use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Prepared;
use crate::dqlite::session::stop_state::Stake;
use crate::dqlite::session::{DB, DqliteSession, own};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::stream::ResponsePattern;
use crate::sql::Writes;

/// How long a cancelled call waits for the answer that saves its transaction or its session. A node stops within about 20 ms.
const GRACE: Duration = Duration::from_millis(250);
/// After this long without an answer, a connection may be dead although its node is not. It is replaced if that loses nothing,
/// or once a call has run out of time on it.
const PATIENCE: Duration = Duration::from_secs(1);

fn ends_call(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Cancelled)
}

impl DqliteSession {
    /// Queues an INTERRUPT, unless one is on its way.
    pub(super) fn ask_to_stop(&mut self) -> Result<()> {
        if !self.stop.is_asked() {
            (self.channel).queue(&Request::Interrupt { db: u64::from(DB) })?;
            self.stop.note_asked();
        }
        Ok(())
    }

    /// Reports whether the node can be asked to stop. The rest of a request that counts as not sent must never follow.
    fn can_stop(&self) -> bool {
        let stream = &self.channel.stream;
        self.channel.is_native() && !self.channel.is_broken() && stream.sent() == stream.queued()
    }

    /// Sends what is queued, and reports whether the socket has taken all of it at once.
    fn send_at_once(&mut self) -> bool {
        matches!(self.channel.stream.flush_some(), Ok(true))
    }

    /// Handles the `error` of waiting for the answer to the request that ends at `end`. Succeeds if that answer has been
    /// received after all.
    #[cold]
    pub(super) fn stop_or_break(
        &mut self,
        mut error: Error,
        stake: Stake,
        end: u64,
        call: &Call<'_>,
    ) -> Result<()> {
        let has_more_to_lose =
            stake == Stake::Lock || stake == Stake::Changes && self.transaction.is_open();
        let may_save = has_more_to_lose && error.kind() == ErrorKind::Cancelled;
        if may_save && self.can_stop() && self.ask_to_stop().is_ok() && self.send_at_once() {
            let grace = Deadline::after(self.stop.left_of(GRACE));
            self.channel.stream.expect(ResponsePattern::Many);
            match self.receive(&Call::until(call.deadline.min(grace))) {
                Ok(()) => return Ok(()),
                Err(other) if !ends_call(&other) => error = other,
                Err(_) => {}
            }
        }
        if !self.abandon(&error, stake) {
            self.channel.set_broken();
        }
        Err(error.with_outcome(self.outcome_of_unfinished(self.channel.outcome(end))))
    }

    /// Returns the outcome of a statement whose call has ended. A query has left nothing in a transaction that stays.
    pub(super) fn outcome_of_unfinished(&self, outcome: Outcome) -> Outcome {
        let stays =
            self.channel.is_native() && !self.channel.is_broken() && !self.transaction.is_doomed();
        let only_reads = self.writes == Writes::Nothing && self.steps.is_empty();
        match outcome == Outcome::Unknown && stays && only_reads && self.transaction.is_open() {
            true => Outcome::Rejected,
            false => outcome,
        }
    }

    /// Leaves the answers that are owed to the next call, after one has ended with `error`. Returns false if the session cannot
    /// stay. Never blocks.
    pub(super) fn abandon(&mut self, error: &Error, stake: Stake) -> bool {
        if self.stop.is_abandoned() {
            return true;
        }
        if !ends_call(error) || stake == Stake::Lock || !self.send_stop(stake) {
            return false;
        }
        self.stop.note_abandoned(error);
        self.reading.end();
        true
    }

    /// Ends the transaction, whatever its state, and the session too unless that is native. Never blocks.
    #[cold]
    pub(super) fn drop_transaction(&mut self) {
        if !self.send_stop(Stake::Changes) {
            self.channel.set_broken();
        }
    }

    fn send_stop(&mut self, stake: Stake) -> bool {
        let rollback = own::request(own::ROLLBACK, &[]);
        let is_sent = self.can_stop()
            && !self.channel.may_be_congested()
            && self.ask_to_stop().is_ok()
            && (stake == Stake::Nothing || self.channel.queue(&rollback).is_ok())
            && self.send_at_once();
        if is_sent && stake != Stake::Nothing {
            self.transaction.doom();
        }
        is_sent
    }

    /// Receives and discards the answers that an earlier call has left, if there are any.
    #[inline]
    pub(super) fn await_stopped(&mut self, call: &Call<'_>) -> Result<()> {
        match self.stop.is_asked() && !self.reading.is_open() && self.steps.is_empty() {
            true => (self.receive_owed(call)).map_err(|error| error.with_outcome(Outcome::NotSent)),
            false => Ok(()),
        }
    }

    #[cold]
    fn receive_owed(&mut self, call: &Call<'_>) -> Result<()> {
        let is_precious = self.setup.is_changed() || self.transaction.is_open();
        // The answers may have arrived long ago, and still take a moment to read.
        let patience = Deadline::after(self.stop.left_of(PATIENCE).max(GRACE));
        let waiting = if is_precious {
            *call
        } else {
            call.at_most(patience)
        };
        self.channel.stream.expect(ResponsePattern::Many);
        while self.channel.has_unanswered() {
            if let Err(error) = self.channel.receive(&waiting) {
                return Err(self.still_owed(error, call));
            }
            if !self.channel.is_rows()
                && let Response::StmtWithOffset { id, .. } = self.channel.response()?
            {
                let (parameters, kind) = (0, Kind::QUERY);
                let unwanted = Prepared {
                    id,
                    parameters,
                    kind,
                };
                self.statements.requeue_dropped(vec![unwanted]);
            }
        }
        self.channel.stream.expect(ResponsePattern::One);
        self.stop.clear();
        self.ahead.clear();
        self.schema.note_answered();
        if self.channel.in_transaction() == Some(true)
            && (!self.transaction.is_open() || self.transaction.is_doomed())
        {
            self.channel.hang_up();
            let message = "the node has not rolled back the transaction of an earlier call";
            return Err(Error::new(ErrorKind::Disconnected, message));
        }
        Ok(())
    }

    fn still_owed(&mut self, error: Error, call: &Call<'_>) -> Error {
        if error.kind() == ErrorKind::Protocol {
            // Such as a row above `max_message`, which is no fault of this call.
            return error
                .with_kind(ErrorKind::Disconnected)
                .context("reading the answer to an earlier call");
        }
        if error.kind() != ErrorKind::Timeout || !self.stop.left_of(PATIENCE).is_zero() {
            return error;
        }
        self.channel.hang_up();
        match call.check() {
            Ok(()) => Error::new(
                ErrorKind::Disconnected,
                "the node has not ended the statement of an earlier call",
            ),
            Err(_) => error,
        }
    }
}
