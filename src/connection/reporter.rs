//! Follows the statements of a connection from their beginning to their end, and reports each to the hook.
//!
//! A connection has a reporter only if its pool has a hook or logs slow statements. Otherwise each call in this file is one
//! test of a pointer.
//!
//! | a statement | begins with | ends with |
//! | --- | --- | --- |
//! | without rows | [`Connection::reported`] | the same call |
//! | a query | [`Connection::report_begin`], then [`Connection::report_rows`] | [`Connection::report_rows_end`] |
//! | of a batch | [`Connection::report_batch`] | its result or the end of its rows. The next one is timed from there. |
//! | of several steps, as many rows or COPY | [`Connection::report_steps`] | [`Connection::report_steps_end`]. No step is reported. |

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::Database;
use crate::config::postgres::Scheme;
use crate::connection::recovery::RecoveringSession;
use crate::connection::{Connection, Found};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::hook::Receiver;
use crate::hook::report::{FailedAttempt, Report};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Moment;
use crate::pool::driver::{ExecResult, Results, RoutingHint};
use crate::pool::groups::Sendings;
use crate::pool::inner::PoolInner;
use crate::pool::node_pool::Lease;
use crate::sql::Text;
use crate::system;
use crate::value::params::{BatchItem, OwnedParams, Params, ParamsRef};

/// The most failed attempts of a statement that are described. All are counted.
const DESCRIBED_ATTEMPTS: usize = 16;

/// The number of rows that a statement has changed, if that is known, or its error.
pub(crate) type Ending<'e> = Result<Option<u64>, &'e Error>;

pub(super) struct Reporter {
    pool: Arc<PoolInner>,
    /// The statements that have begun. The first one runs.
    open: VecDeque<Open>,
    running: Running,
    /// The node of the connection's session, or of the last one that it had.
    node: String,
    is_picodata: bool,
    /// How many calls of [`Connection::report_steps`] have not ended.
    steps: u32,
}

struct Open {
    sql: Arc<str>,
    params: Option<OwnedParams>,
    sets: u64,
    receiver: Option<Receiver>,
}

/// What has happened to the statement that runs.
struct Running {
    began: Instant,
    wait: Duration,
    retries: u32,
    attempts: Vec<FailedAttempt>,
    returned: u64,
    /// `Some` while its rows are read.
    reading: Option<Changed>,
    is_grouped: bool,
    is_settled: bool,
}

/// The rows that a query changes.
#[derive(Clone, Copy)]
enum Changed {
    Rows(u64),
    ThoseReturned,
}

impl Running {
    fn since(began: Instant) -> Self {
        Running {
            began,
            wait: Duration::ZERO,
            retries: 0,
            attempts: Vec::new(),
            returned: 0,
            reading: None,
            is_grouped: false,
            is_settled: false,
        }
    }
}

impl Reporter {
    /// Returns a reporter for a call that begins now, if the pool wants reports.
    #[inline]
    pub(super) fn of(pool: &Arc<PoolInner>, cancel: Option<&CancelHandle>) -> Option<Box<Self>> {
        let is_on = pool.config.hook.is_on();
        is_on.then(|| {
            Reporter::new(
                pool,
                cancel.map(CancelHandle::take_waited).unwrap_or_default(),
            )
        })
    }

    /// Like [`of`](Reporter::of), for a call that has begun earlier.
    pub(super) fn since(pool: &Arc<PoolInner>, began: Moment) -> Option<Box<Self>> {
        (pool.config.hook.is_on()).then(|| Reporter::new(pool, Moment::now().since(began)))
    }

    /// `waited` is how long the host has waited for a connection before it made the call.
    #[inline(never)]
    fn new(pool: &Arc<PoolInner>, waited: Duration) -> Box<Self> {
        let now = system::now();
        let mut running = Running::since(now.checked_sub(waited).unwrap_or(now));
        running.wait = now - running.began;
        Box::new(Reporter {
            pool: Arc::clone(pool),
            open: VecDeque::new(),
            running,
            node: String::new(),
            is_picodata: pool.config.postgres.scheme == Scheme::Picodata,
            steps: 0,
        })
    }

    /// Gets a session or an answer, and counts the time for that as a wait.
    #[inline(always)]
    pub(super) fn find(
        reporter: &mut Option<Box<Self>>,
        get: impl FnOnce() -> Result<Found>,
    ) -> Result<Found> {
        let began = reporter.is_some().then(system::now);
        let found = get();
        if let (Some(reporter), Some(began)) = (reporter, began) {
            reporter.found(began, found.as_ref().ok());
        }
        found
    }

    #[inline(never)]
    pub(super) fn found(&mut self, began: Instant, found: Option<&Found>) {
        let (lease, origin) = match found {
            Some(Found::Lease(lease)) => (Some(lease), None),
            Some(Found::Answer(answer)) => (None, answer.origin.as_ref()),
            None => (None, None),
        };
        self.leased(began, lease);
        if let Some(origin) = origin {
            self.running.wait =
                (self.running.wait).saturating_sub(Moment::now().since(origin.sent));
            (*origin.node).clone_into(&mut self.node);
            self.is_picodata = !origin.has_transactions;
        }
    }

    pub(super) fn leased(&mut self, began: Instant, lease: Option<&Lease>) {
        self.running.wait += system::elapsed(began);
        lease.map_or("", Lease::node).clone_into(&mut self.node);
        if let Some(session) = lease.and_then(Lease::peek) {
            self.is_picodata = !session.has_transactions();
        }
    }

    /// Describes an attempt that has just failed.
    pub(super) fn attempt(&self, error: &Error) -> FailedAttempt {
        FailedAttempt {
            after: system::elapsed(self.running.began),
            node: self.node.clone(),
            kind: error.kind(),
        }
    }

    pub(super) fn retried(&mut self, attempt: FailedAttempt) {
        self.running.retries = self.running.retries.saturating_add(1);
        if self.running.attempts.len() < DESCRIBED_ATTEMPTS {
            self.running.attempts.push(attempt);
        }
    }

    /// Records what groups have done with a write. `is_done` says that it will not run alone.
    #[inline(never)]
    pub(super) fn grouped(&mut self, sendings: Sendings, is_done: bool) {
        self.running.retries += sendings.times.saturating_sub(is_done.into());
        self.running.is_grouped = is_done;
        self.running.is_settled = is_done && sendings.is_settled;
        (sendings.node.as_deref().unwrap_or_default()).clone_into(&mut self.node);
    }

    /// Reports the statements of a call that has ended without a connection of its own.
    #[inline(never)]
    pub(super) fn report_alone(&mut self, statements: RoutingHint<'_>, ending: Ending<'_>) {
        match statements {
            RoutingHint::Statement(sql, params) => self.push(sql.into(), Some(params), 1),
            RoutingHint::Batch(items) => self.push_all(items),
            _ => {}
        }
        self.end_all(ending);
    }

    fn push(&mut self, sql: Arc<str>, params: Option<ParamsRef<'_>>, sets: u64) {
        if self.steps > 0 || self.pool.is_forked() {
            return;
        }
        let hook = &self.pool.config.hook;
        self.open.push_back(Open {
            sql,
            params: params
                .filter(|_| self.pool.config.logger.has_values)
                .map(OwnedParams::from),
            sets,
            receiver: hook.begin(),
        });
    }

    fn push_all(&mut self, items: &[BatchItem]) {
        let has_values = self.pool.config.logger.has_values;
        for item in items {
            let before = self.open.len();
            self.push(Arc::clone(&item.sql), None, 1);
            if let Some(open) = self.open.get_mut(before).filter(|_| has_values) {
                open.params = Some(item.params.clone());
            }
        }
    }

    /// Begins a call, unless it is a step, or has begun with its checkout or by sending its statement ahead.
    fn begin_call(&mut self, has_begun: bool) {
        if self.steps == 0 {
            self.abandon();
            if !has_begun {
                self.running = Running::since(system::now());
            }
        }
    }

    /// Reports the statement that runs.
    fn end(&mut self, ending: Ending<'_>) {
        if self.steps > 0 {
            return;
        }
        let Some(open) = self.open.pop_front() else {
            return;
        };
        if self.pool.is_forked() {
            // The statement is the parent's, and so may be the locks that the program's function needs.
            std::mem::forget(open.receiver);
            return;
        }
        let now = system::now();
        let running = std::mem::replace(&mut self.running, Running::since(now));
        let (config, duration) = (&self.pool.config, now - running.began);
        if open.receiver.is_none() && config.hook.slow.is_none_or(|limit| duration < limit) {
            return;
        }
        let ended = system::wall_clock();
        let deliver = |params: Option<ParamsRef<'_>>| {
            let report = Report {
                sql: &open.sql,
                params,
                sets: open.sets,
                started: ended.checked_sub(duration).unwrap_or(ended),
                duration,
                wait: running.wait,
                node: &self.node,
                retries: running.retries,
                rows_returned: running.returned,
                rows_changed: ending.ok().flatten(),
                error: ending.err(),
                is_grouped: running.is_grouped,
                is_settled: running.is_settled,
                system: match config.database {
                    Database::Dqlite => "dqlite",
                    Database::Picodata if self.is_picodata => "picodata",
                    Database::Picodata => "postgresql",
                },
                database: config.name(),
                dialect: config.dialect(),
                has_values: config.logger.has_values,
                attempts: &running.attempts,
            };
            config.hook.end(open.receiver, &report, &config.logger);
            Ok(())
        };
        // Owned values need no conversion, so this cannot fail.
        drop(match &open.params {
            Some(params) => params.with_values(|params| deliver(Some(params))),
            None => deliver(None),
        });
        if !self.open.is_empty() {
            // The time of the hook is not that of the next statement.
            self.running.began = system::now();
        }
    }

    fn end_all(&mut self, ending: Ending<'_>) {
        while self.steps == 0 && !self.open.is_empty() {
            self.end(ending);
        }
    }

    /// Reports the statements whose results will never be read.
    fn abandon(&mut self) {
        if !self.open.is_empty() {
            let text = "the connection was closed before the result of the statement was read";
            let error = Error::new(ErrorKind::Closed, text).with_outcome(Outcome::Unknown);
            self.end_all(Err(&error));
        }
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.steps = 0;
        self.abandon();
    }
}

impl PoolInner {
    /// Reports a statement that a host has given up after `waited`, before it made a call.
    pub(crate) fn report_unsent(self: &Arc<Self>, sql: &str, error: &Error, waited: Duration) {
        if self.config.hook.is_on() {
            let mut reporter = Reporter::new(self, waited);
            reporter.push(sql.into(), None, 1);
            reporter.end(Err(error));
        }
    }
}

impl RecoveringSession {
    /// Counts rows that were read.
    #[inline(always)]
    pub(super) fn report_returned(&mut self, rows: u64) {
        if let Some(reporter) = &mut self.reporter {
            reporter.running.returned += rows;
        }
    }

    /// Reports the statement that runs.
    #[inline(always)]
    pub(super) fn report_end(&mut self, ending: Ending<'_>) {
        if self.reporter.is_some() {
            self.end_statement(ending);
        }
    }

    #[inline(never)]
    fn end_statement(&mut self, ending: Ending<'_>) {
        let Some(reporter) = self.reporter.as_mut().filter(|one| one.steps == 0) else {
            return;
        };
        if let Some(Ok(session)) = self.lease.as_mut().map(Lease::session) {
            let (running, own) = (&mut reporter.running, session.take_recoveries());
            running.retries = running.retries.saturating_add(own.retries);
            running.is_grouped |= own.is_grouped && ending.is_ok();
            running.is_settled |= own.is_settled && ending.is_ok();
        }
        reporter.end(ending);
    }

    /// Reports the statement whose rows are read, if there is one. `Ok(true)` says that all of them were.
    #[inline(always)]
    pub(super) fn report_rows_end(&mut self, read: Result<bool, &Error>) {
        if self.reporter.is_some() {
            self.end_rows(read);
        }
    }

    #[inline(never)]
    fn end_rows(&mut self, read: Result<bool, &Error>) {
        let Some(running) = self.reporter.as_mut().map(|one| &mut one.running) else {
            return;
        };
        if let Some(changed) = running.reading.take() {
            let ending = read.map(|has_all| match changed {
                Changed::Rows(rows) => Some(rows),
                Changed::ThoseReturned => has_all.then_some(running.returned),
            });
            self.end_statement(ending);
        }
    }
}

impl Connection {
    /// Begins a call whose statement is sent ahead.
    #[inline(always)]
    pub(super) fn report_call(&mut self) {
        if let Some(reporter) = &mut self.session.reporter {
            reporter.begin_call(self.next_call.is_some());
        }
    }

    /// Begins a statement.
    #[inline(always)]
    pub(crate) fn report_begin(&mut self, sql: &str, params: Option<ParamsRef<'_>>) {
        if self.session.reporter.is_some() {
            self.begin_statement(sql, params, 1);
        }
    }

    #[inline(never)]
    fn begin_statement(&mut self, sql: &str, params: Option<ParamsRef<'_>>, sets: u64) {
        if self.copy.is_some() {
            // A rollback ends a COPY, which is reported first. Any other statement gets its error when it runs.
            drop(self.leave_copy(&Text::new(sql)));
        }
        if let Some(reporter) = &mut self.session.reporter {
            reporter.begin_call(self.next_call.is_some());
            reporter.push(sql.into(), params, sets);
        }
    }

    /// Runs a statement without rows, and reports it.
    #[inline(always)]
    pub(crate) fn reported(
        &mut self,
        sql: &str,
        params: Option<ParamsRef<'_>>,
        run: impl FnOnce(&mut Connection) -> Result<ExecResult>,
    ) -> Result<ExecResult> {
        self.report_begin(sql, params);
        let done = run(self);
        self.session.report_end(changed(&done));
        done
    }

    /// Records that the rows of the statement follow, or reports the error that it had before them.
    #[inline(always)]
    pub(crate) fn report_rows(&mut self, error: Option<&Error>) {
        if self.session.reporter.is_some() {
            self.begin_rows(error);
        }
    }

    #[inline(never)]
    fn begin_rows(&mut self, error: Option<&Error>) {
        let written = self.written().rows_affected;
        if error.is_some()
            || (self.session.reporter.as_ref()).is_some_and(|one| one.running.is_grouped)
        {
            return self
                .session
                .end_statement(error.map_or(Ok(Some(written)), Err));
        }
        let returns_changed = !self.columns().is_empty()
            && (self.session.results()).is_some_and(Results::rows_are_changed_rows);
        if let Some(reporter) = &mut self.session.reporter {
            reporter.running.reading = Some(match returns_changed {
                true => Changed::ThoseReturned,
                false => Changed::Rows(written),
            });
        }
    }

    /// See [`RecoveringSession::report_rows_end`]. An error in a batch is left to it, which has yet to judge its outcome.
    #[inline(always)]
    pub(super) fn report_rows_end(&mut self, read: Result<bool, &Error>) {
        if self.session.reporter.is_some() && (read.is_ok() || self.session.batch_may_end.is_none())
        {
            self.session.end_rows(read);
        }
    }

    /// Begins the statements of a batch.
    pub(super) fn report_batch(&mut self, items: &[BatchItem]) {
        if let Some(reporter) = &mut self.session.reporter {
            reporter.begin_call(self.next_call.is_some());
            reporter.push_all(items);
        }
    }

    /// Reports all statements that have begun, with the error of their call or else as ones that nobody will read.
    pub(super) fn report_rest(&mut self, error: Option<&Error>) {
        match (&mut self.session.reporter, error) {
            (Some(reporter), Some(error)) => reporter.end_all(Err(error)),
            (Some(reporter), None) => reporter.abandon(),
            (None, _) => {}
        }
    }

    /// Begins a statement that takes several steps, with `sets` sets of parameters.
    pub(crate) fn report_steps(&mut self, sql: &str, sets: usize) {
        if self.session.reporter.is_some() {
            self.begin_statement(sql, None, sets as u64);
        }
        if let Some(reporter) = &mut self.session.reporter {
            reporter.steps += 1;
        }
    }

    /// Ends [`report_steps`](Connection::report_steps).
    pub(crate) fn report_steps_end(&mut self, ending: Ending<'_>) {
        if let Some(reporter) = &mut self.session.reporter {
            reporter.steps = reporter.steps.saturating_sub(1);
            self.session.end_statement(ending);
        }
    }
}

/// Returns the ending of a statement without rows.
#[inline(always)]
pub(super) fn changed(done: &Result<ExecResult>) -> Ending<'_> {
    done.as_ref().map(|done| Some(done.rows_affected))
}
