//! A session that leaves a receipt with each commit.
//!
//! | file | contents |
//! | --- | --- |
//! | this one | which way a call takes |
//! | `receipt` | when the session gets its receipt |
//! | `commit` | the commit of a transaction, and what follows a lost answer; `commit_dqlite` and `commit_postgres` add the receipt |
//! | `write` | a write outside of a transaction, which gets one of the driver's |
//! | `rows` | the rows of such a write, which are read ahead of the program so that it is committed |
//! | `batch` | the statements of a batch, which are sent in parts |
//! | `copy` | COPY, which is such a write |
//! | `group` | writes that share a commit, and one receipt |
//! | `capabilities` | the calls that only one database has |
//! | `state` | what these remember between calls |

mod batch;
mod capabilities;
mod commit;
mod commit_dqlite;
mod commit_postgres;
mod copy;
mod group;
mod receipt;
mod rows;
mod state;
mod write;

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::seats::Seat;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::Submission;
use crate::pool::answer::Answer;
use crate::pool::capabilities::{Asynchronous, DeferredBegin, Pipeline, SingleWriter, TypedParams};
use crate::pool::copying::Copying;
use crate::pool::driver::{BatchStep, Description, ExecResult, Recoveries, Session, lacks};
use crate::pool::parking::Parking;
use crate::receipts::activity::{Activity, Need};
use crate::receipts::session::state::{Holder, Opening, Parts, Reported};
use crate::receipts::store::Store;
use crate::sql::{Dialect, Effect, Text, Work, Writes};
use crate::value::params::{BatchItem, ParamsRef};

pub(super) struct ReceiptSession {
    /// `None` once it was closed, to settle its last commit.
    inner: Option<Box<dyn Session>>,
    endpoint: Arc<str>,
    store: Arc<Store>,
    dialect: Dialect,
    holder: Holder,
    activity: Activity,
    opening: Opening,
    own: Own,
    /// Whether the running statement writes, as far as its text proves that.
    writes: Writes,
    /// What the inner session no longer has of the last result. More rows follow there as long as `own` is `Rows`.
    last: Option<Box<Answer>>,
    batch: Parts,
    reported: Reported,
    recoveries: Recoveries,
}

/// The state of the driver's transaction around a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Own {
    None,
    /// Its statement runs. Only a panic in a conversion of the program leaves it so.
    Running,
    /// Its rows are being read. It is committed after the last one.
    Rows,
    RowsEnded,
    /// Its COPY runs. It is committed when that has ended.
    Copy,
}

/// The way that a text takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Unchanged,
    Commit,
    /// In one request with its receipt.
    Recorded,
    /// In a transaction of the driver.
    Wrapped,
}

impl ReceiptSession {
    pub(super) fn new(inner: Box<dyn Session>, endpoint: &str, store: Arc<Store>) -> Self {
        ReceiptSession {
            inner: Some(inner),
            endpoint: endpoint.into(),
            dialect: store.config.dialect(),
            store,
            holder: Holder::default(),
            activity: Activity::NONE,
            opening: Opening::default(),
            own: Own::None,
            writes: Writes::Perhaps,
            last: None,
            batch: Parts::default(),
            reported: Reported::default(),
            recoveries: Recoveries::default(),
        }
    }

    fn inner(&mut self) -> Result<&mut (dyn Session + 'static)> {
        let closed = || Error::new(ErrorKind::Disconnected, "the connection was lost");
        self.inner.as_deref_mut().ok_or_else(closed)
    }

    fn need(&self, sql: &Text<'_>) -> Need {
        Need::of(sql, self.store.backend.texts().facts(sql))
    }

    /// Begins a call, and returns the way of its text.
    fn way(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<(Way, Need)> {
        self.end_rows(call)?;
        (self.last, self.writes) = (None, Writes::Perhaps);
        let (need, is_sqlite) = (self.need(sql), self.dialect == Dialect::Sqlite);
        if self.opening.is_deferred() || self.in_transaction() {
            self.before_statement(need, call)?;
            let commits = need.facts.work == Work::Commit && !self.opening.is_deferred();
            return Ok((if commits { Way::Commit } else { Way::Unchanged }, need));
        }
        (self.activity, self.opening) = (Activity::NONE, Opening::default());
        let way = match need.facts.work {
            Work::Rows { returning } if is_sqlite => {
                match self.get_receipt(need.if_missing, call)? {
                    true if returning => Way::Wrapped,
                    true => Way::Recorded,
                    false => Way::Unchanged,
                }
            }
            Work::Rows { .. } | Work::Write => match self.get_receipt(need.if_missing, call) {
                // A definition with IF NOT EXISTS may need no lock.
                Err(error) if !is_sqlite || error.kind() != ErrorKind::Busy => return Err(error),
                _ => Way::Wrapped,
            },
            Work::Atomic => {
                self.has_receipt();
                Way::Wrapped
            }
            Work::Control | Work::Script => {
                if matches!(need.facts.effect, Effect::Begin | Effect::Savepoint) {
                    self.before_transaction(sql, need, call)?;
                }
                Way::Unchanged
            }
            Work::Read | Work::Session | Work::Commit | Work::Other => Way::Unchanged,
        };
        Ok((way, need))
    }

    /// Makes a call on the inner session, and records what it means for the open transaction.
    fn pass<R>(
        &mut self,
        need: Need,
        run: impl FnOnce(&mut dyn Session) -> Result<R>,
    ) -> Result<R> {
        // A query that writes nothing can be retried if it gets no answer.
        self.writes = need.facts.writes;
        self.activity.note_sent(need, self.dialect);
        let done = run(self.inner()?).map_err(|error| self.of_rows(error));
        if !matches!(&done, Err(error) if error.outcome() != Outcome::Unknown) {
            self.activity.note_run(need, self.dialect);
        }
        done
    }

    /// Returns an error of the running statement with what this session knows of its outcome.
    fn of_rows(&self, error: Error) -> Error {
        match self.writes == Writes::Nothing || self.own != Own::None {
            true => write::uncommitted(error),
            false => error,
        }
    }

    /// Runs a text without rows for the caller, by `run`.
    fn exec_by(
        &mut self,
        (way, need): (Way, Need),
        sql: &Text<'_>,
        call: &Call<'_>,
        mut run: impl FnMut(&mut dyn Session) -> Result<ExecResult>,
    ) -> Result<ExecResult> {
        match way {
            Way::Unchanged => self.pass(need, run),
            Way::Commit => self.commit(call),
            Way::Recorded | Way::Wrapped => {
                let result = self.run_in_own(sql, need, call, &mut run)?;
                self.commit_own(call).map(|()| result)
            }
        }
    }

    /// Runs a text whose rows the caller reads, by `run`.
    fn query_by(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
        mut run: impl FnMut(&mut dyn Session) -> Result<()>,
    ) -> Result<()> {
        let written = match self.way(sql, call)? {
            (Way::Unchanged, need) => return self.pass(need, run),
            (Way::Commit, _) => self.commit(call)?,
            (Way::Recorded, _) => self.exec_recorded(sql, params, call)?,
            (Way::Wrapped, need) => {
                self.run_in_own(sql, need, call, &mut run)?;
                return self.read_ahead(call);
            }
        };
        self.last = Some(Answer::of_result(written));
        Ok(())
    }
}

impl Session for ReceiptSession {
    fn is_broken(&self) -> bool {
        self.own == Own::Running || self.inner.as_deref().is_none_or(Session::is_broken)
    }

    fn node(&self) -> Option<&str> {
        self.inner.as_deref()?.node()
    }

    fn take_recoveries(&mut self) -> Recoveries {
        let inner = self.inner().map(Session::take_recoveries);
        Recoveries {
            is_grouped: inner.is_ok_and(|inner| inner.is_grouped),
            ..std::mem::take(&mut self.recoveries)
        }
    }

    fn idle(&mut self) -> Idle {
        match &mut self.inner {
            _ if self.own != Own::None || self.batch.has_unsent() => Idle::UnexpectedData,
            Some(inner) => inner.idle(),
            None => Idle::Closed,
        }
    }

    fn is_silent(&self) -> bool {
        self.inner.as_deref().is_none_or(Session::is_silent)
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn in_transaction(&self) -> bool {
        self.own == Own::None && self.inner.as_deref().is_some_and(Session::in_transaction)
    }

    fn transactions_ended(&self) -> u64 {
        self.reported.transactions_ended(self.inner.as_deref())
    }

    fn has_session_state(&self) -> bool {
        self.reported.has_session_state(self.inner.as_deref())
    }

    fn has_visible_state(&self) -> bool {
        (self.inner.as_deref()).map_or_else(|| self.has_session_state(), Session::has_visible_state)
    }

    fn has_ended(&mut self) -> bool {
        self.is_broken() || self.inner().is_ok_and(Session::has_ended)
    }

    fn is_stopping(&self) -> bool {
        self.inner.as_deref().is_some_and(Session::is_stopping)
    }

    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool {
        self.inner.as_deref().is_none_or(Session::needs_reset)
    }

    fn reset(&mut self) -> bool {
        self.own == Own::None && self.inner().is_ok_and(Session::reset)
    }

    fn seat(&self) -> Option<&Seat> {
        self.inner.as_ref()?.seat()
    }

    fn rest(&self) {
        if let Some(inner) = self.inner.as_ref().filter(|_| self.own == Own::None) {
            inner.rest();
        }
    }

    fn accept_session_state(&mut self) {
        if let Some(inner) = &mut self.inner {
            inner.accept_session_state();
        }
    }

    fn prepare(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<Description> {
        self.end_rows(call)?;
        self.inner()?.prepare(sql, call)
    }

    fn exec(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        match self.way(sql, call)? {
            (Way::Recorded, _) => self.exec_recorded(sql, params, call),
            way => self.exec_by(way, sql, call, |inner| inner.exec(sql, params, call)),
        }
    }

    fn query(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.query_by(sql, params, call, |inner| inner.query(sql, params, call))
    }

    fn query_first(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.query_by(sql, params, call, |inner| {
            inner.query_first(sql, params, call)
        })
    }

    fn submit(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Option<Submission> {
        let is_unchanged = match self.need(sql).facts.work {
            Work::Read => self.own == Own::None,
            // The first write of a transaction may have to get a receipt before it is sent.
            Work::Rows { .. } => {
                self.in_transaction() && (self.activity.has_begun || self.has_receipt())
            }
            _ => false,
        };
        self.inner()
            .ok()
            .filter(|_| is_unchanged)?
            .submit(sql, params, call)
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        self.inner().ok()?.socket()
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.begin_batch(items, call)
    }

    fn check_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.inner()?.check_batch(items, call)
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        (self.last, self.writes) = (None, Writes::Perhaps);
        let step = match self.batch.take_result() {
            true => (self.inner()).map_or_else(|error| Some(Err(error)), |one| one.next_step(call)),
            false => (self.batch.refuse_next().map(Err)).or_else(|| self.next_unsent(call)),
        };
        if let (Some(Err(error)), Dialect::Sqlite) = (&step, self.dialect) {
            self.batch.note_failed(error);
        }
        step
    }

    // A write would go past its receipt by each of these.
    lacks!(joined_commit: JoinedCommit, postgres_protocol: PostgresProtocol);
    lacks!(gathered_inserts: GatheredInserts, picodata_texts: PicodataTexts);

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter> {
        (self.dialect == Dialect::Sqlite).then_some(self)
    }

    fn deferred_begin(&mut self) -> Option<&mut dyn DeferredBegin> {
        // If the transaction must get its receipt first, BEGIN is a call of its own.
        let is_ready = self.dialect != Dialect::Sqlite
            && (self.opening.is_deferred()
                || self.in_transaction()
                || self.has_receipt()
                || !self.store.lacks_second_session());
        is_ready.then_some(self)
    }

    /// Only queries are sent that way, which need no receipt.
    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        self.inner().ok()?.pipeline()
    }

    fn parking(&mut self) -> Option<&mut dyn Parking> {
        (self.dialect == Dialect::Sqlite).then_some(self)
    }

    fn typed_params(&mut self) -> Option<&mut dyn TypedParams> {
        (self.dialect != Dialect::Sqlite).then_some(self)
    }

    fn copying(&mut self) -> Option<&mut dyn Copying> {
        (self.dialect != Dialect::Sqlite).then_some(self)
    }

    fn asynchronous(&mut self) -> Option<&mut dyn Asynchronous> {
        self.inner().ok()?.asynchronous()
    }

    fn ping(&mut self, call: &Call<'_>) -> Result<()> {
        self.end_rows(call)?;
        self.inner()?.ping(call)
    }

    fn close(mut self: Box<Self>) {
        self.store.put_back(self.holder.take());
        self.close_inner();
    }
}
