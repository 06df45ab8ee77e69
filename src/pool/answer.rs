//! The result of a statement in memory, apart from the session that has run it.

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::pool::driver::{ExecResult, NextRow, Results, Session};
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
    /// Only for a statement that has shared a connection.
    pub(crate) origin: Option<Origin>,
}

/// Where and when a round was sent.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) node: Arc<str>,
    pub(crate) has_transactions: bool,
    pub(crate) sent: Moment,
}

impl Answer {
    pub(crate) fn of_result(written: ExecResult) -> Box<Self> {
        Box::new(Answer {
            columns: Columns::none().clone(),
            cells: Vec::new(),
            data: Vec::new(),
            ends: Vec::new(),
            read: 0,
            written,
            rows_write: true,
            rows_are_changed_rows: false,
            is_raw: false,
            failure: None,
            origin: None,
        })
    }

    pub(crate) fn of_error(error: Error) -> Box<Self> {
        let mut answer = Answer::of_result(ExecResult::default());
        answer.fail(error);
        answer
    }

    /// Begins with what a session knows of the statement that it has reached.
    pub(crate) fn of_step(session: &mut dyn Session) -> Box<Self> {
        let mut answer = Answer::of_result(session.written());
        answer.columns = session.columns().clone();
        answer.rows_write = session.rows_write();
        answer.rows_are_changed_rows = session.rows_are_changed_rows();
        answer.is_raw = session.postgres_protocol().is_some();
        answer
    }

    /// Copies the current row of the session.
    pub(crate) fn push_row(&mut self, session: &dyn Results) {
        if self.is_raw {
            self.cells.extend_from_slice(session.cells());
            self.data.extend_from_slice(session.data());
        } else {
            let row = Row::new(session.columns(), session.cells(), session.data());
            row.copy_to(&mut self.cells, &mut self.data);
        }
        self.ends.push(self.data.len());
    }

    /// Returns the memory that the rows take, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.data.len() + size_of_val(&*self.cells) + size_of_val(&*self.ends)
    }

    /// Adds what the session knows only after the last row.
    pub(crate) fn complete(&mut self, session: &mut dyn Session) {
        self.written = session.written();
        if let Some(protocol) = session.postgres_protocol() {
            self.data.extend_from_slice(protocol.command_tag());
        }
    }

    pub(crate) fn set_last_id(&mut self, id: i64) {
        self.written.last_insert_id = id;
    }

    pub(crate) fn fail(&mut self, error: Error) {
        self.failure = Some(error);
    }

    pub(crate) fn failure(&mut self) -> &mut Option<Error> {
        &mut self.failure
    }

    /// Fails if the statement has failed before its first row.
    pub(crate) fn begin(&mut self) -> Result<()> {
        match self.ends.is_empty() {
            true => self.end().map(drop),
            false => Ok(()),
        }
    }

    /// Skips the remaining rows, and returns the result of the statement.
    pub(crate) fn end(&mut self) -> Result<ExecResult> {
        self.read = self.ends.len() + 1;
        self.failure.take().map_or(Ok(self.written), Err)
    }

    /// See [`PostgresProtocol::command_tag`](crate::pool::capabilities::PostgresProtocol::command_tag).
    pub(crate) fn command_tag(&self) -> Option<&[u8]> {
        self.is_raw.then(|| match self.read > self.ends.len() {
            true => &self.data[self.ends.last().copied().unwrap_or(0)..],
            false => &[],
        })
    }

    /// Returns the index of the current row, if there is one.
    fn current(&self) -> Option<usize> {
        (self.read.checked_sub(1)).filter(|index| *index < self.ends.len())
    }
}

impl Results for Answer {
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
            return self.end().map(|_| NextRow::End);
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
        self.end().map(drop)
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.close_rows(call)
    }
}
