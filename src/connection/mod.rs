//! A connection: one session of a pool, used by one thread.
//!
//! | file | contents |
//! | --- | --- |
//! | `recovery` | the session of a connection, and what is retried after a failure |
//! | `settings` | the settings of the program; `restoring`: when a session is given them |
//! | `transaction_state` | what is known of the open transaction, and what that means for an error |
//! | `transaction` | transactions and savepoints |
//! | `retry` | whether a whole transaction is retried, and when |
//! | `many` | one statement with many sets of parameters; `trip`: the outcomes of those in one round trip |
//! | `gather` | how they go to the masters of Picodata |
//! | `dispatch` | whether a statement of a pool runs alone, in a group or in a round |
//! | `pool_call` | a call of a pool leaves no transaction open, and no setting for the next one |
//! | `group` | writes of several callers that share a commit; `counters`: what that means for `last_insert_rowid()` |
//! | `contending` | a write that waits for the lock leaves the last connection to reads; `lock_wait`: its state |
//! | `bounds` | deadlines that apply for a part of the time |
//! | `rows`, `batch` | the results of a query and of a batch; `skipped`: the rest of a batch that Picodata has not run |
//! | `pacing` | a batch whose transactions are sent in parts; `paced_steps`: its results |
//! | `parked` | results that wait on the server while other statements run; `ahead`: rows that are received before one |
//! | `scan` | the rows of a Picodata table, page by page |
//! | `copy` | the steps of a COPY; `copy_streams`: its writer and its reader |
//! | `notifications` | LISTEN, and the notices of one connection |
//! | `reporter` | the report of each statement, for the hook |
//! | `unseen` | the errors after which a transaction can only be rolled back: in a batch, and behind rows that are not read |
//! | `drain` | what is cleaned up before the next use |

pub(crate) mod ahead;
pub(crate) mod batch;
mod bounds;
mod contending;
pub(crate) mod copy;
pub(crate) mod copy_streams;
mod counters;
pub(crate) mod dispatch;
mod drain;
mod gather;
pub(crate) mod group;
mod lock_wait;
pub(crate) mod many;
pub(crate) mod notifications;
mod paced_steps;
mod pacing;
mod parked;
mod pool_call;
mod recovery;
mod reporter;
pub(crate) mod resting;
mod restoring;
pub(crate) mod retry;
pub(crate) mod rows;
mod scan;
mod settings;
mod skipped;
mod submitting;
pub(crate) mod transaction;
mod transaction_state;
mod trip;
mod unseen;

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use crate::connection::group::Turn;
use crate::connection::pacing::Course;
use crate::connection::recovery::RecoveringSession;
use crate::connection::reporter::Reporter;
use crate::connection::rows::{Held, Rows};
use crate::connection::transaction_state::{Begun, TransactionState};
use crate::error::Result;
use crate::net::call::Call;
use crate::net::cancel::{CancelHandle, Running};
use crate::net::deadline::{Deadline, Moment};
use crate::net::socket::Socket;
use crate::pool::answer::Answer;
use crate::pool::driver::{ExecResult, RoutingHint, Session};
use crate::pool::inner::PoolInner;
use crate::pool::node_pool::Lease;
use crate::pool::parking::Parked;
use crate::sql::{Dialect, Text};
use crate::value::convert::FromRow;
use crate::value::params::{Params, ParamsRef};

/// A connection from a [`Pool`](crate::Pool). Dropping it returns it to the pool.
///
/// One thread at a time uses a connection: it is `Send`, and its calls take `&mut self`. It is not tied to one
/// socket. Outside of a transaction, a statement that cannot have been applied, because the node is not the leader or
/// the connection broke, is retried on a new socket. Inside a transaction nothing is retried after the first statement:
/// the transaction is lost with its connection, and every statement except a rollback fails until it is rolled back.
/// Settings that were made by PRAGMA or SET are made again on the new socket.
///
/// A connection is never returned to the pool with an open transaction: the transaction is rolled back first, or the
/// connection is closed.
pub struct Connection {
    session: RecoveringSession,
    cancel: Cancel,
    deadline: Option<Deadline>,
    timeout: Option<Option<Duration>>,
    /// The deadline of the call whose rows or results are being read.
    reading: Option<Deadline>,
    /// The deadline of a call that has begun and has not run its statement yet. It has checked out the connection, or
    /// sent the statement ahead.
    next_call: Option<Deadline>,
    /// The COPY that runs, or has ended with the last call.
    copy: Option<Box<copy::CopyState>>,
    /// The scan whose rows are read in place of those of the session, until the next call.
    scan: Option<Box<scan::Scan>>,
    parked: Vec<(u64, Parked)>,
    /// That of the last batch, unless its statements have nothing to do with each other.
    course: Option<Box<Course>>,
}

/// What a call has got from its pool.
enum Found {
    Lease(Lease),
    /// Its statement has shared a connection.
    Answer(Box<Answer>),
}

/// The handles that can cancel the calls of a connection.
#[derive(Default)]
struct Cancel {
    /// The connection's own handle, created when it is first requested. Until then, no caller can cancel with it.
    own: OnceCell<CancelHandle>,
    /// The handle of a caller. It replaces the connection's own while it is set.
    lent: Option<CancelHandle>,
}

impl Connection {
    /// Checks out a connection for one call, with bounds that also apply to reading its rows.
    #[inline]
    pub(crate) fn check_out(
        pool: &Arc<PoolInner>,
        hint: RoutingHint<'_>,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Connection> {
        let lease = |call: &Call<'_>, now| match hint.is_kept() {
            true => pool.lease_to_keep(hint, call, now).map(Found::Lease),
            false => pool.lease(hint, call, now).map(Found::Lease),
        };
        Connection::check_out_by(
            pool,
            hint,
            deadline,
            cancel,
            Reporter::of(pool, cancel),
            lease,
        )
    }

    #[inline(always)]
    fn new(
        session: RecoveringSession,
        cancel: Cancel,
        deadline: Option<Deadline>,
        begun: Deadline,
    ) -> Self {
        Connection {
            session,
            cancel,
            deadline,
            timeout: None,
            reading: None,
            next_call: Some(begun),
            copy: None,
            scan: None,
            parked: Vec::new(),
            course: None,
        }
    }

    /// Like [`check_out`](Connection::check_out), by `find`, for a call that `reporter` follows already, or that has no report.
    #[inline]
    fn check_out_by(
        pool: &Arc<PoolInner>,
        hint: RoutingHint<'_>,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
        mut reporter: Option<Box<Reporter>>,
        find: impl FnOnce(&Call<'_>, Moment) -> Result<Found>,
    ) -> Result<Connection> {
        let cancel = Cancel {
            // A copy from the start: a handle without copies counts as one that nobody can cancel.
            own: cancel.cloned().map_or_else(OnceCell::new, OnceCell::from),
            lent: None,
        };
        let (begun, now) = pool.begin(deadline, None);
        let found = Reporter::find(&mut reporter, || {
            pool.check_open()?;
            let (_running, call) = cancel.enter(begun);
            let checked = call.check_at(now);
            checked.inspect_err(|_| pool.counters.count_cancelled_acquire())?;
            find(&call, now)
        });
        let mut found = found.inspect_err(|error| {
            if let Some(reporter) = &mut reporter {
                reporter.report_alone(hint, Err(error));
            }
        })?;
        if pool.timings.wants_trials()
            && let Found::Lease(lease) = &mut found
        {
            pool.begin_trial(hint, lease);
        }
        let mut session = RecoveringSession::new(pool, found, reporter);
        session.is_kept = hint.is_kept();
        Ok(Connection::new(session, cancel, deadline, begun))
    }

    /// Ends the call that has checked the connection out, so that its first statement has a timeout of its own.
    pub(crate) fn end_checkout(&mut self) {
        self.next_call = None;
    }

    /// Closes the connection instead of returning it to the pool. This terminates its session on the server: its
    /// transaction is rolled back, and its temporary tables, settings and advisory locks are released. The pool opens
    /// another connection when it needs one.
    ///
    /// Blocks for a second at most.
    pub fn discard(mut self) {
        if self.session.pool.is_forked() {
            // The session is the parent's.
            return;
        }
        self.drop_parked(|_| true);
        self.roll_back();
        if let Some(lease) = self.session.lease.take() {
            lease.discard();
        }
    }

    /// Rolls back an open transaction within a short time, and closes the connection if that fails.
    pub(crate) fn roll_back(&mut self) {
        if self.copy.is_some() {
            self.abort_copy();
        }
        if self.is_open_on_server() {
            self.undo_until(self.deadline, &Text::rollback());
        }
        self.session.transaction = TransactionState::Sound;
        (self.session.begun, self.session.unseen) = (Begun::No, None);
    }

    /// Sets the bounds of all later calls and of reading their rows: a deadline, or with `None` one timeout for each
    /// call; a caller's cancel handle, or with `None` the connection's own.
    pub(crate) fn set_bounds(&mut self, deadline: Option<Deadline>, cancel: Option<&CancelHandle>) {
        self.deadline = deadline;
        self.cancel.lent = cancel.cloned();
    }

    /// Replaces the bounds of the rows that are being read. Without a deadline, each read has its own timeout. Rows that were
    /// cancelled stay so.
    pub(crate) fn renew_reading(
        &mut self,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) {
        (self.deadline, self.reading) = (deadline, deadline);
        self.cancel.lent = match self.are_rows_cancelled() {
            // The interrupt function of their handle may be running, or be that of another thread.
            true => Some(CancelHandle::new()).inspect(CancelHandle::cancel),
            false => cancel.cloned(),
        };
    }

    pub(crate) fn are_rows_cancelled(&self) -> bool {
        self.cancel.get().is_some_and(CancelHandle::is_cancelled)
    }

    /// Removes the deadline and the cancel handle that the connection was checked out with.
    pub(crate) fn release_bounds(&mut self) {
        self.deadline = None;
        self.next_call = None;
        self.release_cancel();
    }

    /// Removes the cancel handle that the connection was checked out with, so that later calls do not carry it.
    pub(crate) fn release_cancel(&mut self) {
        self.cancel.own = OnceCell::new();
    }

    /// Sets one deadline for all later calls. With `None`, each call has its own timeout again.
    pub fn set_deadline(&mut self, deadline: Option<Deadline>) {
        self.deadline = deadline;
    }

    /// Sets the timeout of each later call. `None` means no timeout.
    pub fn set_timeout(&mut self, timeout: Option<Duration>) {
        self.timeout = Some(timeout);
    }

    /// Returns the handle that cancels, from any thread, the call that is running on this connection, or the query whose
    /// rows are being read.
    ///
    /// If the connection was checked out with [`Pool::cancel_with`](crate::Pool::cancel_with), this is the handle
    /// given there.
    pub fn cancel_handle(&self) -> CancelHandle {
        let cancel = self.cancel.own.get_or_init(CancelHandle::for_connection);
        cancel.clone()
    }

    /// Returns the address of the node that the connection is open to. Empty after a failure that closed it, and after
    /// a write that was part of a group commit.
    pub fn node(&self) -> &str {
        let origin = || self.session.answer.as_ref()?.origin.as_ref();
        (self.session.lease.as_ref().map(Lease::node))
            .or_else(|| Some(&origin()?.node))
            .unwrap_or_default()
    }

    /// Reports whether a transaction is open, or was lost and has not been rolled back yet.
    pub fn in_transaction(&self) -> bool {
        self.session.transaction.lost().is_some()
            || self.session.begins()
            || self.is_open_on_server()
    }

    fn is_open_on_server(&self) -> bool {
        self.session.peek().is_some_and(Session::in_transaction)
    }

    /// Runs statements that return no rows; see [`Pool::exec`](crate::Pool::exec).
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept the statement from reaching the server.
    pub fn exec(&mut self, sql: impl AsRef<str>, params: impl Params) -> Result<ExecResult> {
        self.exec_text(&Text::new(sql.as_ref()), params)
    }

    #[inline]
    pub(crate) fn exec_text(&mut self, sql: &Text<'_>, params: impl Params) -> Result<ExecResult> {
        params.with_values(|params| {
            self.reported(sql, Some(params), |own| own.exec_values(sql, params))
        })
    }

    #[inline]
    fn exec_values(&mut self, sql: &Text<'_>, params: ParamsRef<'_>) -> Result<ExecResult> {
        if self.session.transaction != TransactionState::Sound {
            let verified = self.verify_transaction(self.next_deadline());
            if let Some(lost) = self.session.transaction.lost() {
                return self.after_lost_transaction(sql, params, lost);
            }
            verified?;
        }
        let _alone =
            match (self.joins_groups(sql).then(|| self.join_group(sql, params))).transpose()? {
                Some(Turn::Done(answer)) => return self.session.answer.insert(answer).end(),
                turn => turn,
            };
        let done = self.run(sql, |session, call| session.exec(sql, params, call));
        done.inspect_err(|error| self.note_failed_script(sql, error))
    }

    /// Runs statements that return no rows, like [`exec`](Connection::exec), and returns only the number of changed
    /// rows.
    ///
    /// # Errors
    ///
    /// Same as [`exec`](Connection::exec).
    pub fn execute(&mut self, sql: impl AsRef<str>, params: impl Params) -> Result<u64> {
        self.exec(sql, params).map(|done| done.rows_affected)
    }

    /// Runs one statement and returns its rows; see [`Pool::query`](crate::Pool::query).
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept the statement from reaching the server.
    pub fn query(&mut self, sql: impl AsRef<str>, params: impl Params) -> Result<Rows<'_>> {
        self.start_query(sql.as_ref(), params)?;
        Ok(Rows::new(Held::Borrowed(self)))
    }

    #[inline]
    pub(crate) fn start_query(&mut self, sql: &str, params: impl Params) -> Result<()> {
        let sql = &Text::new(sql);
        params.with_values(|params: ParamsRef<'_>| {
            self.report_begin(sql, Some(params));
            if let Some(ended) = self.query_after_loss(sql) {
                return ended;
            }
            let started = match self.joins_groups(sql).then(|| self.join_group(sql, params)) {
                Some(Err(error)) => Err(error),
                Some(Ok(Turn::Done(answer))) => self.session.answer.insert(answer).begin(),
                _alone => self.start_reading(sql, |session, call| session.query(sql, params, call)),
            };
            self.report_rows(started.as_ref().err());
            started
        })
    }

    /// Runs one statement and returns its first row, converted to `T`. Further rows are discarded.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoRows`](crate::ErrorKind::NoRows) if the query returns no rows; otherwise the same as [`exec`](Connection::exec).
    pub fn query_row<T>(&mut self, sql: impl AsRef<str>, params: impl Params) -> Result<T>
    where
        T: for<'r> FromRow<'r>,
    {
        let sql = sql.as_ref();
        params.with_values(|params| self.query_first(sql, params)?.read())
    }

    /// Prepares a statement, so that an error in it is reported now, and its first run is faster.
    ///
    /// A prepared statement is not tied to this connection. Each connection keeps the statements that it has prepared
    /// (128 by default), and evicts the least recently used one. So running the same SQL string again does not prepare
    /// it again, with or without this call.
    ///
    /// # Errors
    ///
    /// The error that the server reports for this statement.
    pub fn prepare(&mut self, sql: impl Into<Arc<str>>) -> Result<Statement> {
        let sql = sql.into();
        let description = self.run(&Text::none(), |session, call| {
            session.prepare(&Text::new(&sql), call)
        })?;
        Ok(Statement {
            sql,
            parameters: description.parameters,
            types: description.types,
        })
    }

    /// Checks whether the server responds.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept it from responding.
    pub fn ping(&mut self) -> Result<()> {
        self.run(&Text::none(), |session, call| session.ping(call))
    }

    /// Makes one call on the session, and retries it on another one if the first cannot have applied it.
    ///
    /// An error is judged by `sql`, which is empty for a call that runs no statement.
    pub(crate) fn run<R>(
        &mut self,
        sql: &Text<'_>,
        operation: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let (deadline, now) = self.begin_run()?;
        self.run_until(deadline, now, sql, Reads::Whole, operation)
    }

    /// Returns the deadline of the call that runs a statement now, and the current time.
    #[inline]
    fn begin_run(&mut self) -> Result<(Deadline, Moment)> {
        if let Some(begun) = self.next_call.take() {
            return Ok(match self.deadline {
                Some(own) if own.min(begun) != begun => (own, Moment::now()),
                // The checkout may have used up the time.
                _ => (begun, begun.now()),
            });
        }
        self.session.pool.check_open()?;
        Ok(self.session.pool.begin(self.deadline, self.timeout))
    }

    /// Makes one call that ends at `deadline` on the session, and retries it on another one if the first cannot have
    /// applied it.
    #[inline]
    fn run_until<R>(
        &mut self,
        deadline: Deadline,
        now: Moment,
        sql: &Text<'_>,
        reads: Reads,
        operation: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        if self.copy.is_some() {
            self.leave_copy(sql)?;
        }
        if self.session.transaction != TransactionState::Sound {
            self.verify_transaction(deadline)?;
            if let Some(lost) = self.session.transaction.lost() {
                return Err(lost.error());
            }
        }
        let ends_unseen = self.session.unseen.is_some() && self.check_unseen(sql, deadline)?;
        self.check_counters(sql)?;
        self.scan = None;
        self.session.batch_may_end = None;
        self.session.batch_contender = None;
        self.session.last_error = None;
        let (_running, call) = self.cancel.enter(deadline);
        // If the statement was sent already, its session reports the outcome.
        if !self.session.is_submitted {
            call.check_at(now)?;
        }
        let done = self.session.attempt(sql, &call, operation);
        if ends_unseen && done.is_ok() {
            self.session.unseen = None;
        }
        if reads == Reads::Beginning && done.is_ok() {
            // Before the call ends, so that a cancellation has an effect at every moment.
            self.cancel.set_reading(true);
        }
        done.map_err(|error| self.session.judge(sql, error))
    }

    /// Like [`run`](Connection::run), for a call whose response is read by later calls. They share its explicit
    /// deadline.
    pub(crate) fn start_reading<R>(
        &mut self,
        sql: &Text<'_>,
        operation: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        self.reading = self.deadline;
        let (deadline, now) = self.begin_run()?;
        self.run_until(deadline, now, sql, Reads::Beginning, operation)
    }

    /// Returns the socket of the connection; `None` after a failure.
    pub(crate) fn socket(&mut self) -> Option<&mut Socket> {
        self.session.lease.as_mut()?.session().ok()?.socket()
    }

    /// Returns the deadline of a call that begins now.
    pub(crate) fn next_deadline(&self) -> Deadline {
        self.session.pool.begin(self.deadline, self.timeout).0
    }

    /// Returns the SQL dialect of the server.
    pub(crate) fn dialect(&self) -> Dialect {
        self.session.pool.config.dialect()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Otherwise the response to a statement sent ahead would go to the next user that runs the same text.
        if self.session.is_submitted
            && !self.session.pool.is_forked()
            && let Some(lease) = self.session.lease.take()
        {
            lease.discard();
        }
        self.drop_parked(|_| true);
        self.roll_back();
        self.end_listening();
    }
}

impl AsMut<Connection> for Connection {
    fn as_mut(&mut self) -> &mut Connection {
        self
    }
}

/// How much of the response a call reads. Later calls read the rest.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    Whole,
    Beginning,
}

impl Cancel {
    fn get(&self) -> Option<&CancelHandle> {
        self.lent.as_ref().or_else(|| self.own.get())
    }

    /// Begins a call that ends at `deadline`. It can be cancelled until the guard is dropped.
    fn enter(&self, deadline: Deadline) -> (Option<Running<'_>>, Call<'_>) {
        self.set_reading(false);
        self.enter_reading(deadline)
    }

    /// Like [`enter`](Cancel::enter), for a call that continues to read the response to an earlier one.
    fn enter_reading(&self, deadline: Deadline) -> (Option<Running<'_>>, Call<'_>) {
        let cancel = self.get();
        (
            cancel.and_then(CancelHandle::enter),
            Call::within(deadline, cancel),
        )
    }

    /// Sets whether more of a response is to be read. A cancellation between two calls then ends the reading.
    #[inline]
    fn set_reading(&self, reading: bool) {
        if self.lent.is_none()
            && let Some(own) = self.own.get()
        {
            own.set_reading(reading);
        }
    }
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("node", &self.node())
            .field("in_transaction", &self.in_transaction())
            .finish_non_exhaustive()
    }
}

/// A statement that a server has accepted.
///
/// It holds the SQL string, not a handle on the server. It can be run on any connection of any pool, wherever an SQL
/// string is accepted. A connection that has not prepared it yet does so. It is `Clone`, `Send` and `Sync`, and
/// dropping it has no effect on the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    sql: Arc<str>,
    parameters: usize,
    types: Arc<[u32]>,
}

impl Statement {
    /// Returns the SQL string of the statement.
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Returns the number of parameters that the server has counted.
    pub fn parameters(&self) -> usize {
        self.parameters
    }

    /// Returns the type OID of the parameter at `index`, which counts from 0: the `oid` in PostgreSQL's `pg_type`.
    /// Returns `None` with dqlite, where a parameter has no type.
    pub fn parameter_type(&self, index: usize) -> Option<u32> {
        self.types.get(index).copied().filter(|number| *number != 0)
    }
}

impl AsRef<str> for Statement {
    fn as_ref(&self) -> &str {
        &self.sql
    }
}
