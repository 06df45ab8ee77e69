//! A session that leaves a receipt with each commit.
//!
//! | file | contents |
//! | --- | --- |
//! | this one | which way a call takes |
//! | `receipt` | when the session gets its receipt |
//! | `commit` | the commit of a transaction, and what follows a lost answer; `commit_dqlite` and `commit_postgres` add the receipt |
//! | `write` | a write outside of a transaction, which gets one of the driver's |
//! | `copy` | COPY, which is such a write |
//! | `group` | writes that share a commit, and one receipt |
//! | `capabilities` | the calls that only one database has |

mod capabilities;
mod commit;
mod commit_dqlite;
mod commit_postgres;
mod copy;
mod group;
mod receipt;
mod write;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::Submission;
use crate::pool::capabilities::{Asynchronous, DeferredBegin, SingleWriter, TypedParams};
use crate::pool::copying::Copying;
use crate::pool::driver::{BatchStep, Description, ExecResult, NextRow, Recoveries, Session};
use crate::receipts::activity::{Activity, Text, Texts};
use crate::receipts::settle::check_server;
use crate::receipts::store::{Owned, Store};
use crate::sql::{Dialect, Work};
use crate::value::params::{BatchItem, Params, ParamsRef};
use crate::value::row::{Cell, Columns};

pub(super) struct ReceiptSession {
    /// `None` once it was closed, to settle its last commit.
    inner: Option<Box<dyn Session>>,
    endpoint: Arc<str>,
    store: Arc<Store>,
    dialect: Dialect,
    owned: Option<Owned>,
    /// Whether PostgreSQL has refused to insert rows for this session, as a standby does. Only a commit tries again.
    cannot_insert: bool,
    /// Whether it has refused a receipt that was sent without a question before it.
    asks_first: bool,
    activity: Activity,
    /// The text that has begun the open transaction, while that has neither a receipt nor another statement.
    opening: Option<Box<str>>,
    /// Whether the program's transaction begins with the next statement.
    begins: bool,
    own: Own,
    /// Whether the running statement is proven to write nothing.
    only_reads: bool,
    /// The result of the last statement, if the driver has run its own after it.
    last: Option<Last>,
    /// The statements of a batch that are not sent yet, and the number of results that the inner session still has.
    unsent: VecDeque<BatchItem>,
    sent: usize,
    texts: Texts,
    /// What the inner session had reported when it was closed.
    had_state: bool,
    ended: u64,
    /// How many of the transactions that have ended were not the program's, while it had one open.
    own_ended: u64,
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

#[derive(Default)]
struct Last {
    columns: Columns,
    written: ExecResult,
    has_changed_rows: bool,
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
    pub(super) fn new(
        mut inner: Box<dyn Session>,
        endpoint: &str,
        store: Arc<Store>,
    ) -> Result<Self> {
        check_server(&mut *inner)?;
        Ok(ReceiptSession {
            inner: Some(inner),
            endpoint: endpoint.into(),
            dialect: store.config.dialect(),
            store,
            owned: None,
            cannot_insert: false,
            asks_first: false,
            activity: Activity::NONE,
            opening: None,
            begins: false,
            own: Own::None,
            only_reads: false,
            last: None,
            unsent: VecDeque::new(),
            sent: 0,
            texts: Texts::default(),
            had_state: false,
            ended: 0,
            own_ended: 0,
            recoveries: Recoveries::default(),
        })
    }

    fn inner(&mut self) -> Result<&mut (dyn Session + 'static)> {
        let closed = || Error::new(ErrorKind::Disconnected, "the connection was lost");
        self.inner.as_deref_mut().ok_or_else(closed)
    }

    /// Returns the inner session, unless the program's last result is no longer in it.
    fn reading(&self) -> Option<&dyn Session> {
        self.inner.as_deref().filter(|_| self.last.is_none())
    }

    fn text(&mut self, sql: &str) -> Text {
        self.texts.get(sql, self.dialect)
    }

    /// Begins a call, and returns the way of its text.
    fn way(&mut self, sql: &str, call: &Call<'_>) -> Result<(Way, Text)> {
        self.end_rows(call)?;
        (self.last, self.only_reads) = (None, false);
        let (text, is_sqlite) = (self.text(sql), self.dialect == Dialect::Sqlite);
        if self.begins || self.in_transaction() {
            self.before_statement(text, call)?;
            let commits = text.work == Work::Commit && !self.begins;
            return Ok((if commits { Way::Commit } else { Way::Unchanged }, text));
        }
        (self.activity, self.opening) = (Activity::NONE, None);
        let way = match text.work {
            Work::Rows { returning } if is_sqlite => {
                match self.get_receipt(text.if_missing, call)? {
                    true if returning => Way::Wrapped,
                    true => Way::Recorded,
                    false => Way::Unchanged,
                }
            }
            Work::Rows { .. } | Work::Write => match self.get_receipt(text.if_missing, call) {
                // A definition with IF NOT EXISTS may need no lock.
                Err(error) if !is_sqlite || error.kind() != ErrorKind::Busy => return Err(error),
                _ => Way::Wrapped,
            },
            Work::Atomic => {
                self.has_receipt();
                Way::Wrapped
            }
            Work::Control | Work::Script => {
                if text.begins {
                    self.before_transaction(sql, text, call)?;
                }
                Way::Unchanged
            }
            Work::Read | Work::Session | Work::Commit | Work::Other => Way::Unchanged,
        };
        Ok((way, text))
    }

    /// Makes a call on the inner session, and records what it means for the open transaction.
    fn pass<R>(
        &mut self,
        text: Text,
        run: impl FnOnce(&mut dyn Session) -> Result<R>,
    ) -> Result<R> {
        // SQLite has no function that writes, so a query that gets no answer can be retried.
        self.only_reads = text.work == Work::Read && self.dialect == Dialect::Sqlite;
        self.activity.note_sent(text, self.dialect);
        let done = run(self.inner()?).map_err(|error| self.of_rows(error));
        if !matches!(&done, Err(error) if error.outcome() != Outcome::Unknown) {
            self.activity.note_run(text, self.dialect);
        }
        done
    }

    /// Returns an error of the running statement with what this session knows of its outcome.
    fn of_rows(&self, error: Error) -> Error {
        match self.only_reads || self.own != Own::None {
            true => write::uncommitted(error),
            false => error,
        }
    }

    /// Runs a text without rows for the caller, by `run`.
    fn exec_by(
        &mut self,
        (way, text): (Way, Text),
        sql: &str,
        call: &Call<'_>,
        mut run: impl FnMut(&mut dyn Session) -> Result<ExecResult>,
    ) -> Result<ExecResult> {
        match way {
            Way::Unchanged => self.pass(text, run),
            Way::Commit => self.commit(call),
            Way::Recorded | Way::Wrapped => {
                let result = self.run_in_own(sql, text, call, &mut run)?;
                self.commit_own(call).map(|()| result)
            }
        }
    }

    /// Runs a text whose rows the caller reads, by `run`.
    fn query_by(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
        mut run: impl FnMut(&mut dyn Session) -> Result<()>,
    ) -> Result<()> {
        let written = match self.way(sql, call)? {
            (Way::Unchanged, text) => return self.pass(text, run),
            (Way::Commit, _) => self.commit(call)?,
            (Way::Recorded, _) => self.exec_recorded(sql, params, call)?,
            (Way::Wrapped, text) => {
                self.run_in_own(sql, text, call, &mut run)?;
                return self.begin_rows(sql, call);
            }
        };
        self.last = Some(Last {
            written,
            ..Last::default()
        });
        Ok(())
    }

    /// Returns the number of the unsent statements of a batch that need nothing of this session, and so can be sent
    /// together.
    fn count_unchanged(&mut self, items: impl IntoIterator<Item = Arc<str>>) -> usize {
        let in_transaction = self.in_transaction();
        let mut count = 0;
        for sql in items {
            match self.text(&sql).work {
                Work::Read | Work::Session => {}
                Work::Control | Work::Commit | Work::Script => break,
                _ if in_transaction => {}
                _ => break,
            }
            count += 1;
        }
        count
    }

    fn send(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        if let Some(first) = items.first().filter(|_| self.in_transaction()) {
            let text = self.text(&first.sql);
            self.before_statement(text, call)?;
        }
        self.inner()?.start_batch(items, call)?;
        self.sent = items.len();
        for equal in items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql)) {
            let text = self.text(&equal[0].sql);
            self.activity.note_sent(text, self.dialect);
            self.activity.note_run(text, self.dialect);
        }
        Ok(())
    }

    /// Runs the next statement of a batch by itself, or begins the next part that can be sent together.
    fn next_unsent(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        let unsent = std::mem::take(&mut self.unsent);
        let count = self.count_unchanged(unsent.iter().map(|item| Arc::clone(&item.sql)));
        self.unsent = unsent;
        let mut part: Vec<_> = self.unsent.drain(..count).collect();
        if count > 0 {
            match self.send(&part, call) {
                Ok(()) => return self.next_step(call),
                // The statement that is at fault gets its error when it is the first.
                Err(error) => {
                    let rest = part.split_off(error.item().unwrap_or(0).clamp(1, count));
                    rest.into_iter()
                        .rev()
                        .for_each(|item| self.unsent.push_front(item));
                    if error.item().is_none_or(|index| index == 0) {
                        return Some(Err(error));
                    }
                    if let Err(error) = self.send(&part, call) {
                        part.drain(1..)
                            .rev()
                            .for_each(|item| self.unsent.push_front(item));
                        return Some(Err(error));
                    }
                    return self.next_step(call);
                }
            }
        }
        let BatchItem { sql, params } = self.unsent.pop_front()?;
        let ran = params.with_values(|params| {
            call.check()?;
            self.query_by(&sql, params, call, |inner| inner.query(&sql, params, call))
        });
        Some(ran.and_then(|()| match self.columns().is_empty() {
            true => {
                let written = self.written();
                self.close_rows(call).map(|()| BatchStep::Done(written))
            }
            false => Ok(BatchStep::Rows),
        }))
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
        std::mem::take(&mut self.recoveries)
    }

    fn idle(&mut self) -> Idle {
        match &mut self.inner {
            _ if self.own != Own::None || !self.unsent.is_empty() => Idle::UnexpectedData,
            Some(inner) => inner.idle(),
            None => Idle::Closed,
        }
    }

    fn is_silent(&self) -> bool {
        self.inner.as_deref().is_none_or(Session::is_silent)
    }

    fn in_transaction(&self) -> bool {
        self.own == Own::None && self.inner.as_deref().is_some_and(Session::in_transaction)
    }

    fn transactions_ended(&self) -> u64 {
        (self.inner.as_deref()).map_or(self.ended, Session::transactions_ended) - self.own_ended
    }

    fn has_session_state(&self) -> bool {
        (self.inner.as_deref()).map_or(self.had_state, Session::has_session_state)
    }

    fn reset(&mut self) -> bool {
        self.own == Own::None && self.inner().is_ok_and(Session::reset)
    }

    fn accept_session_state(&mut self) {
        if let Some(inner) = &mut self.inner {
            inner.accept_session_state();
        }
    }

    fn prepare(&mut self, sql: &str, call: &Call<'_>) -> Result<Description> {
        self.end_rows(call)?;
        self.inner()?.prepare(sql, call)
    }

    fn exec(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<ExecResult> {
        match self.way(sql, call)? {
            (Way::Recorded, _) => self.exec_recorded(sql, params, call),
            way => self.exec_by(way, sql, call, |inner| inner.exec(sql, params, call)),
        }
    }

    fn query(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.query_by(sql, params, call, |inner| inner.query(sql, params, call))
    }

    fn query_first(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.query_by(sql, params, call, |inner| {
            inner.query_first(sql, params, call)
        })
    }

    fn submit(&mut self, sql: &str, params: ParamsRef<'_>) -> Option<Submission> {
        let is_unchanged = match self.text(sql).work {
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
            .submit(sql, params)
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        self.inner().ok()?.socket()
    }

    fn columns(&self) -> &Columns {
        match (&self.last, &self.inner) {
            (Some(last), _) => &last.columns,
            (None, Some(inner)) => inner.columns(),
            (None, None) => Columns::none(),
        }
    }

    fn written(&self) -> ExecResult {
        let last = self.last.as_ref().map(|last| last.written);
        (last.or(self.reading().map(Session::written))).unwrap_or_default()
    }

    fn rows_write(&self) -> bool {
        self.reading().is_none_or(Session::rows_write)
    }

    fn rows_are_changed_rows(&self) -> bool {
        match &self.last {
            Some(last) => last.has_changed_rows,
            None => self.reading().is_some_and(Session::rows_are_changed_rows),
        }
    }

    fn next_row(&mut self) -> Result<NextRow> {
        let next = match self.own {
            _ if self.last.is_some() => return Ok(NextRow::End),
            // The commit needs a call that may block.
            Own::RowsEnded => return Ok(NextRow::Wait),
            _ => self
                .inner()?
                .next_row()
                .map_err(|error| self.of_rows(error))?,
        };
        if next == NextRow::End && self.own == Own::Rows {
            self.own = Own::RowsEnded;
            return Ok(NextRow::Wait);
        }
        Ok(next)
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        match self.own {
            Own::RowsEnded => self.end_rows(call),
            _ => (self.inner()?.receive_rows(call)).map_err(|error| self.of_rows(error)),
        }
    }

    fn cells(&self) -> &[Cell] {
        self.reading().map_or(&[], Session::cells)
    }

    fn data(&self) -> &[u8] {
        self.reading().map_or(&[], Session::data)
    }

    fn try_close_rows(&mut self) -> bool {
        self.last.is_some()
            || self.own == Own::None && self.inner().is_ok_and(Session::try_close_rows)
    }

    fn close_rows(&mut self, call: &Call<'_>) -> Result<()> {
        match self.own {
            _ if self.last.is_some() => Ok(()),
            Own::None => self.inner()?.close_rows(call),
            _ => self.end_rows(call),
        }
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        if self.last.is_some() {
            return Ok(());
        }
        let abandoned = self.inner()?.abandon_rows(call);
        if self.own != Own::None {
            self.undo(call);
        }
        abandoned
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.end_rows(call)?;
        (self.last, self.sent) = (None, 0);
        self.unsent.clear();
        if self.count_unchanged(items.iter().map(|item| Arc::clone(&item.sql))) == items.len() {
            return self.send(items, call);
        }
        // Each commit waits for the answer to the one before it, since a receipt tells of one commit only.
        self.unsent.extend(items.iter().cloned());
        Ok(())
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        (self.last, self.only_reads) = (None, false);
        let Some(left) = self.sent.checked_sub(1) else {
            return self.next_unsent(call);
        };
        self.sent = left;
        self.inner()
            .map_or_else(|error| Some(Err(error)), |inner| inner.next_step(call))
    }

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter> {
        (self.dialect == Dialect::Sqlite).then_some(self)
    }

    fn deferred_begin(&mut self) -> Option<&mut dyn DeferredBegin> {
        // If the transaction must get its receipt first, BEGIN is a call of its own.
        let is_ready = self.dialect != Dialect::Sqlite
            && (self.begins
                || self.in_transaction()
                || self.has_receipt()
                || !self.store.lacks_second_session());
        is_ready.then_some(self)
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
        self.store.put_back(self.owned.take());
        self.close_inner();
    }
}
