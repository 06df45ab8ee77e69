//! The session of a connection: opened when it is needed, and replaced when it breaks. A statement is retried
//! here on another session. src/RETRIES.md lists the other loops that retry.
//!
//! - A statement is retried only if it cannot have been applied: either the server has said "not leader", which it
//!   does before it runs anything, or the last byte of the request has not left this process, which the stream knows
//!   because it counts bytes.
//! - A statement that dqlite refuses for the lock of another connection is retried for what is left of `busy_timeout`.
//!   On the engine, it has used that up in the node's queue. Other servers refuse it at once, and the writes of one pool
//!   take turns (`pool/writers`).
//! - A statement that Picodata refuses to forward (`forward=off`) goes to the other masters in turn, and one that an
//!   instance cannot run because of its tier goes to the other tiers. One that the pool holds back (`picodata/gate`) goes to its
//!   master, or waits without a connection, which others may need.
//! - In a transaction no statement is retried, except the first one (`transaction_state`), and on dqlite a write that
//!   meets the lock before anything was read: the data that the
//!   transaction has read may be out of date. [`Pool::transaction`](crate::Pool::transaction) retries the whole
//!   transaction, and only before the commit was sent.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::Found;
use crate::connection::lock_wait::Contending;
use crate::connection::reporter::Reporter;
use crate::connection::settings::Settings;
use crate::connection::transaction_state::{Begun, TransactionState, has_lost_transaction};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::answer::Answer;
use crate::pool::carried;
use crate::pool::contenders::Contender;
use crate::pool::driver::{ExecResult, NextRow, Results, RoutingHint, Session};
use crate::pool::inbox::Inbox;
use crate::pool::inner::{PoolInner, is_transient, retry_backoff};
use crate::pool::node_pool::Lease;
use crate::pool::writers::{Writer, time_to_wait};
use crate::sql::{Text, Texts};
use crate::system;

/// The first pause before a statement that met a lock is retried, and the longest.
pub(super) const BUSY_PAUSE: (Duration, Duration) =
    (Duration::from_millis(2), Duration::from_millis(100));

/// The precision of a wait in the queue of a node.
const QUEUE_TICK: Duration = Duration::from_millis(10);

/// SQLite's code for a statement that has met another connection's lock, and has not begun.
const LOCKED: i32 = 5;

/// The session of a connection, and what is needed to recover from its failures.
pub(super) struct RecoveringSession {
    pub(super) pool: Arc<PoolInner>,
    /// `Some` if the program keeps the connection. It is dropped before the session returns to its pool.
    pub(super) inbox: Option<Arc<Inbox>>,
    /// `None` after a failure. The next call checks out a new one.
    pub(super) lease: Option<Lease>,
    pub(super) transaction: TransactionState,
    pub(super) begun: Begun,
    /// Whether the transaction runs again by itself after a transient error.
    pub(super) is_repeated: bool,
    /// `Some` while the results of a batch are read: whether one of its statements may end the transaction that the
    /// batch was sent in, or one that it has begun itself.
    pub(super) batch_may_end: Option<bool>,
    /// While a batch is sent, its first statement that needs dqlite's lock; and then its place among the writers.
    pub(super) write_of_batch: Option<Arc<str>>,
    pub(super) batch_contender: Option<Contender>,
    /// The error of the last call, if that call failed in a transaction.
    pub(super) last_error: Option<Error>,
    /// That of a statement of the open transaction, which no call has returned (`unseen`).
    pub(super) unseen: Option<Error>,
    /// Whether a savepoint had opened the transaction in which the last error occurred.
    pub(super) by_savepoint: bool,
    /// Whether state was lost with its session. That stays so if no other session can be given it.
    pub(super) lost_session_state: bool,
    /// Whether all state is that of a failed attempt at a transaction, whose next attempt has run nothing yet.
    pub(super) starts_anew: bool,
    /// `Some` once a session has had state.
    pub(super) settings: Option<Box<Settings>>,
    /// Whether the session is no longer the one that was checked out.
    #[cfg_attr(not(feature = "r2d2"), allow(dead_code))]
    pub(super) is_replaced: bool,
    /// Whether the statement of the next call was sent already, or a part of it.
    pub(super) is_submitted: bool,
    /// Whether no call was made since the checkout, but for one that has begun a transaction.
    pub(super) is_unused: bool,
    /// The text of the program that has begun that transaction, for as long as it may have to be sent again.
    pub(super) opening: Option<Box<str>>,
    /// Whether it was checked out for more than one call.
    pub(super) is_kept: bool,
    /// When the last attempt was sent.
    pub(super) sent: Moment,
    /// The result of a statement that a group or a round has run. There is no session then, and it lasts until there is one.
    pub(super) answer: Option<Box<Answer>>,
    /// How much of the next statement's `busy_timeout` is used up, since it has waited for a group in vain.
    pub(super) waited: Duration,
    /// SQLite's counters, while the connection has given up its session for a group, and whether it ever has.
    pub(super) counters: Option<ExecResult>,
    pub(super) has_joined: bool,
    pub(super) resting: Resting,
    /// `Some` if the pool wants reports of statements.
    pub(super) reporter: Option<Box<Reporter>>,
}

/// What `resting` knows of a connection.
#[derive(Default)]
pub(super) struct Resting {
    /// Whether its deadlines are the driver's own, and fail no call.
    pub(super) is_patient: bool,
    /// Whether it follows `PRAGMA data_version` or `total_changes()`, which begin anew on the next session.
    pub(super) has_history: bool,
}

impl RecoveringSession {
    pub(super) fn new(
        pool: &Arc<PoolInner>,
        found: Found,
        reporter: Option<Box<Reporter>>,
    ) -> Self {
        let (lease, answer) = match found {
            Found::Lease(lease) => (Some(lease), None),
            Found::Answer(answer) => (None, Some(answer)),
        };
        RecoveringSession {
            pool: Arc::clone(pool),
            inbox: None,
            is_submitted: false,
            is_unused: true,
            opening: None,
            is_kept: false,
            sent: Moment::LONG_AGO,
            lease,
            transaction: TransactionState::Sound,
            begun: Begun::No,
            is_repeated: false,
            batch_may_end: None,
            write_of_batch: None,
            batch_contender: None,
            last_error: None,
            unseen: None,
            by_savepoint: false,
            lost_session_state: false,
            starts_anew: false,
            settings: None,
            is_replaced: false,
            answer,
            waited: Duration::ZERO,
            counters: None,
            has_joined: false,
            resting: Resting::default(),
            reporter,
        }
    }

    pub(super) fn texts(&self) -> &Texts {
        self.pool.backend.texts()
    }

    pub(super) fn peek(&self) -> Option<&dyn Session> {
        self.lease.as_ref()?.peek()
    }

    /// Returns what has the result of the last statement.
    #[inline]
    pub(super) fn results(&self) -> Option<&dyn Results> {
        match &self.lease {
            Some(lease) => Some(lease.peek()?),
            None => Some(self.answer.as_deref()?),
        }
    }

    /// Returns the session, if the next statement can be sent on it without further checks.
    pub(super) fn ready(&mut self) -> Option<&mut dyn Session> {
        let is_sound = self.transaction == TransactionState::Sound
            && !self.lost_session_state
            && self.unseen.is_none()
            && self.settings.as_ref().is_none_or(|one| one.is_settled())
            && !self.begins();
        // Response times are measured within a call, so nothing is sent ahead then.
        if !is_sound || self.pool.cluster.measures_latency() {
            return None;
        }
        self.lease.as_mut()?.session().ok()
    }

    /// Makes a call that runs `sql`, and retries it on new sessions until the call ends, if it cannot have been
    /// applied. `sql` is empty for a call that runs no statement, or several.
    #[inline]
    pub(super) fn attempt<R>(
        &mut self,
        sql: &Text<'_>,
        call: &Call<'_>,
        operation: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let may_open = self.is_unused && self.is_kept && self.begun == Begun::No;
        let done = self.run_attempts(sql, call, operation);
        if may_open || self.opening.is_some() {
            self.note_opening(sql, done.is_ok());
        }
        self.rest();
        done
    }

    fn run_attempts<R>(
        &mut self,
        sql: &Text<'_>,
        call: &Call<'_>,
        mut operation: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let mut retries = Retries {
            waited: std::mem::take(&mut self.waited),
            ..Retries::default()
        };
        self.note_ended();
        let (mut is_first, mut contending) = (std::mem::take(&mut self.is_unused), None);
        loop {
            // A session that broke after a statement was sent ahead is kept: it knows the outcome.
            let is_submitted = std::mem::take(&mut self.is_submitted);
            if !is_submitted {
                self.wake(sql, call);
                self.drop_broken();
            }
            if self.lost_session_state || self.settings.is_some() {
                self.check_settings(sql)?;
            }
            let lease = match &mut self.lease {
                Some(lease) => lease,
                None => {
                    self.answer = None;
                    let began = self.reporter.is_some().then(system::now);
                    let lease = self.pool.lease(RoutingHint::Any, call, Moment::recent());
                    if let (Some(reporter), Some(began)) = (&mut self.reporter, began) {
                        reporter.leased(began, lease.as_ref().ok());
                    }
                    let lease = lease.inspect_err(|_| self.lose_unbegun());
                    let lease = lease.map_err(|error| retries.with_reason(error))?;
                    self.is_replaced = true;
                    self.lease.insert(with_inbox(lease, &self.inbox))
                }
            };
            if let (Some(settings), Some(session)) = (&self.settings, lease.peek())
                && settings.is_due(session)
            {
                self.apply_settings(call, &mut retries)?;
                continue;
            }
            if !is_submitted {
                self.sent = Moment::recent();
            }
            if self.begun == Begun::Next {
                let first = self.run_first(sql, call, &mut retries, &mut operation);
                if !matches!(first, Ok(None)) {
                    self.note_settings(sql, first.as_ref().err(), true);
                }
                match first? {
                    Some(result) => return Ok(result),
                    None => continue,
                }
            }
            if !is_submitted && retries.writer.is_none() && lease.meets_writers(sql) {
                let timeout = lease.busy_timeout().unwrap_or_default();
                retries.wait_for_turn(lease, timeout, call)?;
            }
            self.contend(sql, &mut contending, is_first && !is_submitted, call)?;
            let Some(lease) = &mut self.lease else {
                continue;
            };
            let session = lease.session()?;
            let was_in_transaction = session.in_transaction();
            let was_marked = session.has_session_state();
            // The response time of a statement that was sent before is not that of this call.
            let began = (self.pool.cluster.measures_latency() && !is_submitted).then(system::now);
            let restored = carried::restore(&mut self.counters, session, call);
            let end_of_waits = retries.busy.as_ref().map(|(_, waiting)| waiting.deadline);
            let own_end = contending.as_ref().and_then(Contending::end_of_wait);
            let end_of_waits = end_of_waits.or(own_end);
            let is_last = retries.busy.is_none()
                && contending
                    .as_ref()
                    .is_some_and(|own| own.end == own.latest && !own.contender.is_glancing());
            end_waits_at(session, end_of_waits, is_last);
            let done = restored.and_then(|()| operation(session, call));
            end_waits_at(session, end_of_waits.and(Some(Deadline::NONE)), false);
            let error = match done {
                Ok(result) => {
                    lease.note_success();
                    if let Some(began) = began {
                        let cluster = &self.pool.cluster;
                        cluster.answered(lease.endpoint(), system::elapsed(began));
                    }
                    if !lease.writers().is_empty() {
                        retries.end_turn(lease, sql, was_in_transaction);
                    }
                    if let Some(own) = contending {
                        self.end_contending(own.contender);
                    }
                    self.note_settings(sql, None, was_in_transaction);
                    return Ok(result);
                }
                Err(error) => error,
            };
            if error.code() == Some(LOCKED) && error.outcome() == Outcome::Rejected {
                if contending.as_ref().is_some_and(|own| own.repeats(lease)) {
                    continue;
                }
                if let Some(left) = own_end.and_then(Deadline::remaining) {
                    let timeout = left.saturating_add(Moment::now().since(self.sent));
                    retries.note_queued(self.sent, timeout, call);
                }
            }
            contending = None;
            is_first = false;
            if error.kind() != ErrorKind::Busy {
                // A retry may go to another endpoint.
                retries.writer = None;
            } else if retries.writer.is_none() && lease.waits_in_pool(sql) {
                retries.writer = Some(lease.writers().enter());
            }
            let failed = self.failed(error, was_in_transaction, call, &mut retries);
            // Settings that this call would have made are not lost: they were not made, or a retry makes them again.
            self.lost_session_state |=
                was_marked && (self.lease.is_none() || retries.has_suspect_text);
            if let Err(error) = &failed {
                self.note_settings(sql, Some(error), was_in_transaction);
            }
            failed.map_err(|error| retries.with_reason(error))?;
        }
    }

    /// Handles the failure of a call, and pauses if the call is retried.
    ///
    /// # Errors
    ///
    /// The call is not retried. The error is that of the call.
    #[cold]
    pub(super) fn failed<'c>(
        &mut self,
        error: Error,
        was_in_transaction: bool,
        call: &Call<'c>,
        retries: &mut Retries<'c>,
    ) -> Result<()> {
        let attempt = self.reporter.as_ref().map(|one| one.attempt(&error));
        self.prepare_retry(error, was_in_transaction, call, retries)?;
        if let (Some(reporter), Some(attempt)) = (&mut self.reporter, attempt) {
            reporter.retried(attempt);
        }
        Ok(())
    }

    fn prepare_retry<'c>(
        &mut self,
        error: Error,
        was_in_transaction: bool,
        call: &Call<'c>,
        retries: &mut Retries<'c>,
    ) -> Result<()> {
        let Some(lease) = &mut self.lease else {
            return Err(error);
        };
        let error = error.with_node(lease.node());
        self.pool.report(lease.endpoint(), &error);
        if matches!(
            error.kind(),
            ErrorKind::Timeout | ErrorKind::Disconnected | ErrorKind::Node
        ) {
            lease.ping_others();
        }
        self.by_savepoint = lease.was_begun_by_savepoint();
        let (busy_timeout, was_queued) = (lease.busy_timeout(), lease.queues_writers());
        let is_first_write = error.code() == Some(LOCKED)
            && error.outcome() == Outcome::Rejected
            && lease.has_blank_transaction();
        let session = lease.session()?;
        let gone = session.is_broken() || error.kind() == ErrorKind::NotLeader;
        let is_lost = gone || has_lost_transaction(session);
        let endpoint = Arc::clone(lease.endpoint());
        if gone && let Some(lease) = self.lease.take() {
            lease.discard();
        }
        if was_in_transaction && (gone || !is_first_write) {
            self.failed_in_transaction(&error, is_lost);
            return Err(error);
        }
        if error.has_suspect_text() {
            return self.retry_suspect_text(error, &endpoint, call, retries);
        }
        if let Some(instances) = self.pool.backend.instances() {
            retries.refused_by.push(endpoint);
            if let Some(others) = instances.alternatives(&error, &retries.refused_by) {
                let patience = instances.patience(&error, call);
                return self.take_detour(&others, (error, patience), call, retries);
            }
            retries.refused_by.pop();
        }
        if error.kind() == ErrorKind::Busy && error.outcome() == Outcome::Rejected {
            if gone {
                // The next session may be with another endpoint.
                retries.writer = None;
            }
            let timeout = busy_timeout.unwrap_or_else(|| self.pool.config.busy_timeout());
            if was_queued {
                retries.note_queued(self.sent, timeout, call);
            }
            let waited = retries.wait_for_lock(timeout, call);
            return waited.map_err(|_| error);
        }
        // The statement may be what ends its server, and would end every other one.
        let is_lost =
            error.kind() == ErrorKind::Disconnected && error.outcome() == Outcome::Rejected;
        if is_lost && std::mem::replace(&mut retries.was_lost, true) {
            return Err(error);
        }
        let backoff = retries.backoff.get_or_insert_with(retry_backoff);
        if !gone || !is_transient(&error) || backoff.pause(call).is_err() {
            return Err(error);
        }
        let error = self.pool.config.logger.shown(&error);
        self.pool.config.logger.debug(format_args!(
            "{error}; retrying the statement, which was not applied"
        ));
        Ok(())
    }

    /// Gets a new session for a text during whose preparation the connection has ended. If the text has crashed its
    /// server, it would crash every other one. So it is retried once, and only on that server.
    fn retry_suspect_text(
        &mut self,
        error: Error,
        endpoint: &Arc<str>,
        call: &Call<'_>,
        retries: &mut Retries<'_>,
    ) -> Result<()> {
        let is_first = !std::mem::replace(&mut retries.has_suspect_text, true);
        let again = is_first.then(|| self.pool.lease_again(endpoint, call));
        self.lease = again
            .flatten()
            .filter(|lease| Some(lease.node()) == error.node())
            .map(|lease| with_inbox(lease, &self.inbox));
        match self.lease {
            Some(_) => Ok(()),
            None => Err(error.with_kind(ErrorKind::Database).and(
                "the server went down while it prepared the statement, which was not run. It is sent to no other server, \
                 since it may be the cause: check this server's log",
            )),
        }
    }

    /// Gets a session with one of the instances that may run a refused statement. If none gives one, pauses for another attempt
    /// until the end of `patience`, or returns `error`. A session with Picodata has no state that would be lost.
    fn take_detour(
        &mut self,
        others: &[Arc<str>],
        (error, patience): (Error, Option<Deadline>),
        call: &Call<'_>,
        retries: &mut Retries<'_>,
    ) -> Result<()> {
        let patience = patience.map(|end| *retries.patience.get_or_insert(end));
        for address in others.iter().take_while(|_| call.check().is_ok()) {
            // Callers that each keep a connection while they wait for another could wait for each other.
            self.lease = None;
            self.lease = self.pool.lease_again(address, call);
            if (self.lease.as_ref()).is_some_and(|lease| lease.endpoint() == address) {
                return Ok(());
            }
        }
        let Some(patience) = patience else {
            return match call.check() {
                Err(end) if end.kind() != ErrorKind::Timeout => Err(end),
                _ if error.kind() == ErrorKind::Busy => Err(error),
                _ => Err(error.and("no instance that this pool can reach can run the statement")),
            };
        };
        self.lease = None;
        retries.refused_by.clear();
        retries.refusal = Some(error.copy());
        let backoff = retries.backoff.get_or_insert_with(retry_backoff);
        backoff
            .pause(&call.at_most(patience))
            .map_err(|end| match end.kind() {
                ErrorKind::Timeout => error,
                _ => end,
            })
    }

    /// Closes the session, if there is one, and records whether its settings are lost.
    pub(super) fn discard(&mut self) {
        if let Some(lease) = self.lease.take() {
            self.lost_session_state |= lease.peek().is_some_and(Session::has_session_state);
            lease.discard();
        }
    }

    /// Drops the session if it is broken. It was kept while it could still report outcomes.
    pub(super) fn drop_broken(&mut self) {
        if let Some(session) = self.peek().filter(|session| session.is_broken()) {
            self.lost_session_state |= session.has_session_state();
            self.lease = None;
        }
    }

    /// Makes a call that reads more of a response.
    pub(super) fn read<R>(
        &mut self,
        operation: impl FnOnce(&mut dyn Session) -> Result<R>,
    ) -> Result<R> {
        let Some(lease) = &mut self.lease else {
            return Err(closed_by_error());
        };
        let session = lease.session()?;
        let was_in_transaction = session.in_transaction();
        let read = operation(session);
        self.rest();
        read.map_err(|error| self.reading_failed(error, was_in_transaction))
    }

    pub(super) fn next_row(&mut self) -> Result<NextRow> {
        let Some(lease) = &mut self.lease else {
            return self.answer.as_mut().ok_or_else(closed_by_error)?.next_row();
        };
        let session = lease.session()?;
        match session.next_row() {
            Ok(NextRow::End) => {
                self.rest();
                Ok(NextRow::End)
            }
            Ok(next) => Ok(next),
            Err(error) => {
                let in_transaction = session.in_transaction();
                Err(self.reading_failed(error, in_transaction))
            }
        }
    }

    #[cold]
    fn reading_failed(&mut self, error: Error, was_in_transaction: bool) -> Error {
        let Some(lease) = &mut self.lease else {
            return error;
        };
        let error = error.with_node(lease.node());
        self.pool.report(lease.endpoint(), &error);
        // The session is kept: it knows the outcome of the other statements of a batch.
        let is_lost = lease.session().map_or(true, has_lost_transaction);
        if was_in_transaction {
            self.failed_in_transaction(&error, is_lost);
        }
        error
    }
}

#[inline]
fn end_waits_at(session: &mut dyn Session, end: Option<Deadline>, is_for_call: bool) {
    if let Some(end) = end
        && let Some(writer) = session.single_writer()
    {
        writer.end_waits_at(end, is_for_call);
    }
}

/// Has a session that replaces another one deliver to the connection's inbox.
fn with_inbox(mut lease: Lease, inbox: &Option<Arc<Inbox>>) -> Lease {
    if let Some(inbox) = inbox
        && let Some(session) = lease.session().ok().and_then(Session::asynchronous)
    {
        inbox.lose_session(None);
        session.deliver_to(Arc::downgrade(inbox));
    }
    lease
}

/// The pauses between the retries of a statement.
#[derive(Default)]
pub(super) struct Retries<'a> {
    /// Before a new session is tried.
    backoff: Option<Backoff>,
    /// After the statement met the lock of another connection, until its wait for that ends.
    busy: Option<(Backoff, Call<'a>)>,
    /// The place of the statement among those that wait for the write lock.
    writer: Option<Writer>,
    /// Whether a connection has ended while the statement was prepared.
    has_suspect_text: bool,
    /// Whether a connection has ended after the statement was sent, and a receipt has shown that it was not applied.
    was_lost: bool,
    /// The instances that cannot run the statement now, and until when it waits for one that can.
    refused_by: Vec<Arc<str>>,
    patience: Option<Deadline>,
    /// The reason for which it has last waited for one.
    refusal: Option<Error>,
    /// How long the statement has waited for the lock before.
    waited: Duration,
}

impl<'a> Retries<'a> {
    /// Returns the reason of the statement's wait in place of a timeout that has ended the next attempt before it was sent.
    #[cold]
    fn with_reason(&mut self, error: Error) -> Error {
        let is_bare = (error.kind(), error.outcome()) == (ErrorKind::Timeout, Outcome::NotSent);
        self.refusal.take().filter(|_| is_bare).unwrap_or(error)
    }

    /// Returns the pauses and the limits of the wait for a lock. `timeout` counts from the first call of this method.
    fn busy(&mut self, timeout: Duration, call: &Call<'a>) -> &mut (Backoff, Call<'a>) {
        self.busy.get_or_insert_with(|| {
            let backoff = Backoff::new(BUSY_PAUSE.0, BUSY_PAUSE.1);
            let left = timeout.saturating_sub(self.waited);
            (backoff, call.at_most(Deadline::after(left)))
        })
    }

    /// Records that the statement has been in the queue of a node since it was `sent`. A part of `timeout` is left only if the
    /// node has refused it for another reason, or if its request could not have all of that.
    fn note_queued(&mut self, sent: Moment, timeout: Duration, call: &Call<'a>) {
        let waited = Moment::now().since(sent);
        let until = |left: Duration| Deadline::after(left.saturating_add(waited));
        let deadline = call.deadline.remaining().map_or(Deadline::NONE, until);
        let granted = time_to_wait(timeout.saturating_sub(self.waited), deadline);
        // A node counts in ticks, so its refusal may come a little early.
        let left = granted.saturating_sub(waited + QUEUE_TICK);
        self.busy(timeout, &call.at_most(Deadline::after(left)));
    }

    /// Waits behind the earlier writers, before the statement is sent. Half of the time that is left is kept for an
    /// attempt, so that only the server ever says that the database is locked.
    #[cold]
    fn wait_for_turn(&mut self, lease: &Lease, timeout: Duration, call: &Call<'a>) -> Result<()> {
        let limited = self.busy(timeout, call).1.first_half();
        let writer = self.writer.insert(lease.writers().enter());
        let waited = writer.wait(Duration::ZERO, &limited);
        waited.or_else(|_| call.check())
    }

    /// Waits before a statement that has met a lock is retried. Fails if the call or `timeout` ends first.
    fn wait_for_lock(&mut self, timeout: Duration, call: &Call<'a>) -> Result<()> {
        let writer = self.writer.take();
        let (backoff, call) = self.busy(timeout, call);
        let waited = match &writer {
            Some(writer) => writer.wait(backoff.next_delay().unwrap_or(BUSY_PAUSE.1), call),
            None => backoff.pause(call),
        };
        self.writer = writer;
        waited
    }

    /// Wakes the next writer after a statement has succeeded, if that has released the write lock.
    #[cold]
    fn end_turn(&mut self, lease: &mut Lease, sql: &Text<'_>, was_in_transaction: bool) {
        if let Some(writer) = self.writer.take() {
            writer.succeeded();
        }
        let has_ended = was_in_transaction && !lease.in_transaction();
        if has_ended || lease.meets_writers(sql) {
            lease.writers().wake_first();
        }
    }
}

fn closed_by_error() -> Error {
    Error::new(
        ErrorKind::Closed,
        "the connection was closed after an earlier error",
    )
    // The response that is being read belongs to a statement that was sent.
    .with_outcome(Outcome::Unknown)
}
