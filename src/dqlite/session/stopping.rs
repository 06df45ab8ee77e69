//! A call that ends before its answer: the node is asked to stop, and the session stays.
//!
//! The call sends an INTERRUPT and returns, and the next one receives the answers that are owed. If the statement may have
//! changed something, a ROLLBACK goes with the INTERRUPT, so the state of the transaction never depends on an answer that
//! nobody has read. If the node may not get that far by itself, a thread takes over (`draining`).
//!
//! A cancelled call that may change something first waits a moment for its answer, which has its outcome and saves the
//! transaction of a short write.

use std::time::Duration;

use crate::dqlite::session::draining::{Drain, Overtaking, TIME_LIMIT};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Prepared;
use crate::dqlite::session::stop_state::Stake;
use crate::dqlite::session::{DB, DqliteSession, own};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::{Call, cancelled};
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::stream::ResponsePattern;
use crate::sql::Writes;

/// How long a cancelled call waits for its answer. A node stops within about 20 ms.
pub(super) const GRACE: Duration = Duration::from_millis(250);
/// After this long without an answer, a connection may be dead although its node is not. It is replaced if that loses nothing,
/// or once a call has run out of time on it.
const PATIENCE: Duration = Duration::from_secs(1);
/// The same for a session with parked results, which the node may have to finish before it rolls back.
const PATIENCE_FOR_RESULTS: Duration = Duration::from_secs(60);

impl DqliteSession {
    /// Lets the session open a second connection to its node, to stop requests that fill the first.
    pub(crate) fn with_dialer(mut self, dialer: Dialer) -> Self {
        self.stop.set_dialer(dialer);
        self
    }

    /// Queues an INTERRUPT, unless one is on its way.
    pub(super) fn ask_to_stop(&mut self) -> Result<()> {
        if !self.stop.is_asked() {
            (self.channel).queue(&Request::Interrupt { db: u64::from(DB) })?;
            self.stop.note_asked();
        }
        Ok(())
    }

    /// Reports whether an INTERRUPT can be the next thing that is sent. The rest of a request that counts as not sent must never
    /// follow by itself.
    fn can_interrupt(&self) -> bool {
        let stream = &self.channel.stream;
        self.channel.is_native() && !self.channel.is_broken() && stream.sent() == stream.queued()
    }

    /// Sends what is queued, and reports whether the socket has taken all of it at once.
    fn send_at_once(&mut self) -> bool {
        matches!(self.channel.stream.flush_some(), Ok(true))
    }

    /// If `error` is a cancel, asks the node to stop, and gives `receive` a moment for the answer that the call has waited for.
    #[cold]
    pub(super) fn receive_after_cancel<R>(
        &mut self,
        error: Error,
        call: &Call<'_>,
        receive: impl FnOnce(&mut Self, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let may_wait = error.kind() == ErrorKind::Cancelled && self.can_interrupt();
        if !(may_wait && self.ask_to_stop().is_ok() && self.send_at_once()) {
            return Err(error);
        }
        let grace = Deadline::after(self.stop.left_of(GRACE));
        self.channel.stream.expect(ResponsePattern::Many);
        let received = receive(self, &Call::until(call.deadline.min(grace)));
        received.map_err(|other| if other.ends_call() { error } else { other })
    }

    /// Handles the `error` of waiting for the answer to the request that ends at `end`. Succeeds if that answer has been
    /// received after all.
    #[cold]
    pub(super) fn stop_or_break(
        &mut self,
        error: Error,
        stake: Stake,
        end: u64,
        call: &Call<'_>,
    ) -> Result<()> {
        let received = match stake {
            Stake::Nothing => Err(error),
            _ => self.receive_after_cancel(error, call, Self::receive),
        };
        let Err(error) = received else {
            return Ok(());
        };
        if !self.abandon(&error, stake) {
            self.channel.set_broken();
        }
        Err(error.with_outcome(self.outcome_of_unfinished(self.channel.outcome(end))))
    }

    /// Returns the outcome of a statement whose call has ended. A query has left nothing in a transaction that stays.
    pub(super) fn outcome_of_unfinished(&self, outcome: Outcome) -> Outcome {
        let stays =
            self.channel.is_native() && !self.channel.is_broken() && !self.transaction.is_aborted();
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
        if !error.ends_call() || !self.send_stop(stake) {
            return false;
        }
        self.stop.note_abandoned(error);
        self.reading.end();
        true
    }

    /// Like [`abandon`](Self::abandon), amid rows.
    pub(super) fn abandon_amid_rows(&mut self, error: &Error) -> bool {
        let later = || self.steps.iter().map(|step| step.kind);
        let stake = match self.reading.are_changed_rows() {
            true => Stake::Lock,
            false => self.stop.stake_of_batch(later().chain([Kind::QUERY])),
        };
        self.abandon(error, stake)
    }

    /// Ends the transaction, whatever its state, and the session too unless that is native. Never blocks.
    #[cold]
    pub(super) fn drop_transaction(&mut self) {
        let stake = match self.stop.is_abandoned() {
            // The rows of a query may be in the way.
            true => Stake::Lock,
            false => Stake::Changes,
        };
        if !self.send_stop(stake) {
            self.channel.set_broken();
        }
    }

    /// Reports, once, whether a ROLLBACK was sent for the open transaction, which has ended then.
    pub(super) fn take_aborted(&mut self) -> bool {
        let is_aborted = self.transaction.is_aborted();
        if is_aborted {
            self.lose_transaction();
        }
        is_aborted
    }

    /// Ends a transaction of the driver, and fails, if its BEGIN was answered only after a cancel.
    pub(super) fn check_begun_in_time(&mut self) -> Result<()> {
        if !self.stop.is_asked() {
            return Ok(());
        }
        self.drop_transaction();
        self.lose_transaction();
        Err(cancelled())
    }

    fn send_stop(&mut self, stake: Stake) -> bool {
        if !self.channel.is_native() || self.channel.is_broken() || self.stop.drain().is_some() {
            return false;
        }
        let rolls_back = stake != Stake::Nothing;
        let rollback = own::request(own::ROLLBACK, &[]);
        let is_sent = self.can_interrupt()
            && !self.channel.may_be_congested()
            && self.ask_to_stop().is_ok()
            && (!rolls_back || self.channel.queue(&rollback).is_ok())
            && self.send_at_once();
        let is_under_way = match is_sent {
            true => stake != Stake::Lock || self.start_drain(None),
            false => (self.overtaking(rolls_back)).is_some_and(|stop| self.start_drain(Some(stop))),
        };
        if is_under_way && rolls_back {
            self.transaction.abort();
        }
        is_under_way
    }

    fn overtaking(&self, rolls_back: bool) -> Option<Overtaking> {
        let mut requests = vec![Request::Interrupt { db: u64::from(DB) }];
        requests.extend(rolls_back.then(|| own::request(own::ROLLBACK, &[])));
        Some(Overtaking {
            dialer: self.stop.dialer()?.clone(),
            address: self.address.clone(),
            session: self.channel.session_id()?,
            requests,
        })
    }

    fn patience(&self, usual: Duration) -> Duration {
        match self.parking.has_results() {
            true => PATIENCE_FOR_RESULTS,
            false => usual,
        }
    }

    fn start_drain(&mut self, overtaking: Option<Overtaking>) -> bool {
        let patience = self.patience(TIME_LIMIT);
        let started = Drain::start(&mut self.channel, overtaking, patience);
        let started = started.map(|drain| self.stop.note_draining(drain));
        if let Err(error) = &started {
            let address = &self.address;
            (self.logger).debug(format_args!("{address}: stopping a statement: {error}"));
        }
        started.is_ok()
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
        let is_precious =
            self.setup.is_changed() || self.transaction.is_open() || self.parking.has_results();
        // The answers may have arrived long ago, and still take a moment to read.
        let patience = Deadline::after(self.stop.left_of(PATIENCE).max(GRACE));
        let waiting = if is_precious {
            *call
        } else {
            call.at_most(patience)
        };
        let mut prepared = Vec::new();
        let received = (self.end_drain(&mut prepared, &waiting))
            .and_then(|()| self.channel.discard_owed(&mut prepared, &waiting));
        let (parameters, kind) = (0, Kind::QUERY);
        let unwanted = prepared.into_iter().map(|id| Prepared {
            id,
            parameters,
            kind,
        });
        self.statements.requeue_dropped(unwanted.collect());
        received.map_err(|error| self.still_owed(error, call))?;
        self.stop.clear();
        self.drop_rest();
        self.ahead.clear();
        self.schema.note_answered();
        if self.channel.in_transaction() == Some(true)
            && (!self.transaction.is_open() || self.transaction.is_aborted())
        {
            self.channel.hang_up();
            let message = "the node has not rolled back the transaction of an earlier call";
            return Err(Error::new(ErrorKind::Disconnected, message));
        }
        Ok(())
    }

    /// Takes the channel back from the thread that has it, if one does. A session that has broken meanwhile stays so.
    fn end_drain(&mut self, prepared: &mut Vec<u32>, call: &Call<'_>) -> Result<()> {
        let Some(drain) = self.stop.drain().filter(|_| !self.channel.is_broken()) else {
            return Ok(());
        };
        let drained = drain.wait(call)?;
        self.stop.note_drained();
        let drained = drained.inspect_err(|_| self.channel.set_broken())?;
        (self.channel, *prepared) = (drained.channel, drained.prepared);
        Ok(())
    }

    fn still_owed(&mut self, error: Error, call: &Call<'_>) -> Error {
        if error.kind() == ErrorKind::Protocol {
            // Such as a row above `max_message`, which is no fault of this call.
            return error
                .with_kind(ErrorKind::Disconnected)
                .context("reading the answer to an earlier call");
        }
        let left = self.stop.left_of(self.patience(PATIENCE));
        if error.kind() != ErrorKind::Timeout || !left.is_zero() {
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
