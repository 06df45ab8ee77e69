//! The result of a statement in memory. It is a session for that one statement, so that callers read it like any other.

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::net::socket::Idle;
use crate::pool::capabilities::{Pipeline, PostgresProtocol};
use crate::pool::driver::{BatchStep, Description, ExecResult, NextRow, Session};
use crate::sql::Text;
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::row::{Cell, Columns, Row};

pub(crate) struct Answer {
    columns: Columns,
    cells: Vec<Cell>,
    data: Vec<u8>,
    /// The end of each row in `data`. The command tag follows the last one.
    ends: Vec<usize>,
    /// The number of rows that were read. One more once their end was.
    read: usize,
    written: ExecResult,
    rows_write: bool,
    rows_are_changed_rows: bool,
    /// Whether the rows are as the server sent them, and there is a command tag.
    is_raw: bool,
    /// The error of the statement, which follows the rows if there are any.
    failure: Option<Error>,
    is_taken: bool,
    pub(super) node: Option<Arc<str>>,
    pub(super) has_transactions: bool,
    pub(crate) sent: Moment,
}

impl Answer {
    fn new() -> Box<Self> {
        Box::new(Answer {
            columns: Columns::none().clone(),
            cells: Vec::new(),
            data: Vec::new(),
            ends: Vec::new(),
            read: 0,
            written: ExecResult::default(),
            rows_write: true,
            rows_are_changed_rows: false,
            is_raw: false,
            failure: None,
            is_taken: false,
            node: None,
            has_transactions: true,
            sent: Moment::NEVER,
        })
    }

    pub(super) fn of_error(error: Error) -> Box<Self> {
        let mut answer = Answer::new();
        answer.failure = Some(error);
        answer
    }

    /// Begins with what a session knows of the statement that it has reached.
    pub(super) fn of_step(session: &mut dyn Pipeline) -> Box<Self> {
        let mut answer = Answer::new();
        answer.columns = session.columns().clone();
        answer.written = session.written();
        answer.rows_write = session.rows_write();
        answer.rows_are_changed_rows = session.rows_are_changed_rows();
        answer.is_raw = session.postgres_protocol().is_some();
        answer
    }

    /// Copies the current row of the session.
    pub(super) fn push_row(&mut self, session: &dyn Pipeline) {
        if self.is_raw {
            self.cells.extend_from_slice(session.cells());
            self.data.extend_from_slice(session.data());
        } else {
            let row = Row::new(session.columns(), session.cells(), session.data());
            row.copy_to(&mut self.cells, &mut self.data);
        }
        self.ends.push(self.data.len());
    }

    pub(super) fn has_rows(&self) -> bool {
        !self.ends.is_empty()
    }

    /// Returns the memory that the rows take, in bytes.
    pub(super) fn size(&self) -> usize {
        self.data.len() + size_of_val(&*self.cells) + size_of_val(&*self.ends)
    }

    /// Records that the statement has succeeded.
    pub(super) fn complete(&mut self, session: &mut dyn Pipeline) {
        if let Some(protocol) = session.postgres_protocol() {
            self.data.extend_from_slice(protocol.command_tag());
        }
    }

    pub(super) fn fail(&mut self, error: Error) {
        self.failure = Some(error);
    }

    pub(super) fn failure(&self) -> Option<&Error> {
        self.failure.as_ref()
    }

    fn take(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_taken, true) {
            return Err(only_one());
        }
        match self.has_rows() {
            true => Ok(()),
            false => self.end(),
        }
    }

    fn end(&mut self) -> Result<()> {
        self.read = self.ends.len() + 1;
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Returns the index of the current row, if there is one.
    fn current(&self) -> Option<usize> {
        (self.read.checked_sub(1)).filter(|index| *index < self.ends.len())
    }
}

fn only_one() -> Error {
    let text = "the result of a statement that has shared a connection cannot run another one";
    Error::new(ErrorKind::Internal, text)
}

impl Session for Answer {
    fn is_broken(&self) -> bool {
        false
    }

    fn node(&self) -> Option<&str> {
        self.node.as_deref()
    }

    fn idle(&mut self) -> Idle {
        Idle::Closed
    }

    fn is_silent(&self) -> bool {
        false
    }

    fn has_transactions(&self) -> bool {
        self.has_transactions
    }

    fn in_transaction(&self) -> bool {
        false
    }

    fn transactions_ended(&self) -> u64 {
        self.is_taken.into()
    }

    fn prepare(&mut self, _: &Text<'_>, _: &Call<'_>) -> Result<Description> {
        Err(only_one())
    }

    fn exec(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Result<ExecResult> {
        self.take()?;
        self.end().map(|()| self.written)
    }

    fn query(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Result<()> {
        self.take()
    }

    fn columns(&self) -> &Columns {
        &self.columns
    }

    fn written(&self) -> ExecResult {
        self.written
    }

    fn rows_write(&self) -> bool {
        self.rows_write
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.rows_are_changed_rows
    }

    fn next_row(&mut self) -> Result<NextRow> {
        if self.read >= self.ends.len() {
            return self.end().map(|()| NextRow::End);
        }
        self.read += 1;
        Ok(NextRow::Row)
    }

    fn receive_rows(&mut self, _: &Call<'_>) -> Result<()> {
        Ok(())
    }

    fn cells(&self) -> &[Cell] {
        let width = self.columns.len();
        let cells = |index: usize| self.cells.get(index * width..(index + 1) * width);
        self.current().and_then(cells).unwrap_or_default()
    }

    fn data(&self) -> &[u8] {
        let data = |index: usize| {
            let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
            &self.data[start..self.ends[index]]
        };
        self.current().map(data).unwrap_or_default()
    }

    fn try_close_rows(&mut self) -> bool {
        self.failure.is_none() && self.end().is_ok()
    }

    fn close_rows(&mut self, _: &Call<'_>) -> Result<()> {
        self.end()
    }

    fn start_batch(&mut self, _: &[BatchItem], _: &Call<'_>) -> Result<()> {
        Err(only_one())
    }

    fn check_batch(&mut self, _: &[BatchItem], _: &Call<'_>) -> Result<()> {
        Err(only_one())
    }

    fn next_step(&mut self, _: &Call<'_>) -> Option<Result<BatchStep>> {
        None
    }

    fn postgres_protocol(&mut self) -> Option<&mut dyn PostgresProtocol> {
        self.is_raw.then_some(self)
    }

    fn ping(&mut self, _: &Call<'_>) -> Result<()> {
        Err(only_one())
    }
}

impl PostgresProtocol for Answer {
    fn command_tag(&self) -> &[u8] {
        match self.read > self.ends.len() {
            true => &self.data[self.ends.last().copied().unwrap_or(0)..],
            false => &[],
        }
    }

    fn start_batch_until_error(&mut self, _: &[BatchItem], _: &Call<'_>) -> Result<()> {
        Err(only_one())
    }

    fn take_skipped(&mut self) -> Vec<BatchItem> {
        Vec::new()
    }
}
