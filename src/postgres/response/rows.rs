//! Reads the rows of a response.

use std::sync::Arc;

use crate::error::{Outcome, Result};
use crate::pool::driver::{ExecResult, NextRow};
use crate::postgres::channel::{Channel, Head};
use crate::postgres::error::Failure;
use crate::postgres::kind::Kind;
use crate::postgres::response::{Progress, Response};
use crate::postgres::statements::RowShape;
use crate::postgres::value::decode::read_row;
use crate::sql::Writes;
use crate::value::row::Cell;

/// The state of reading a result set.
#[derive(Default)]
pub(crate) struct RowReader {
    /// `None` once all rows have been read.
    pub(crate) response: Option<Response>,
    /// An error that occurred while rows were skipped, and has not been returned yet.
    failure: Option<Failure>,
    /// Whether it is proven that the statement writes nothing.
    pub(crate) writes_nothing: bool,
    /// See [`Prepared::plain_read`](crate::postgres::statements::Prepared::plain_read).
    pub(crate) plain_read: Option<Arc<str>>,
    /// Whether each row is one that the statement has changed.
    pub(crate) has_changed_rows: bool,
    pub(crate) shape: RowShape,
    pub(crate) cells: Vec<Cell>,
    /// The data that the spans of the cells refer to: the message itself, or in `written` a copy of it,
    /// followed by converted values.
    message: Option<Head>,
    written: Vec<u8>,
}

/// The memory that is kept for `written` after a result set, in bytes.
const KEEP_SIZE: usize = 256 * 1024;

impl RowReader {
    pub(crate) fn begin(&mut self, shape: RowShape, response: Response, kind: &Kind) {
        self.shape = shape;
        self.response = Some(response);
        self.failure = None;
        self.writes_nothing = kind.has_written_nothing(None);
        self.plain_read = None;
        self.has_changed_rows = kind.facts.writes == Writes::Rows;
        self.clear();
    }

    /// Begins a result set without rows, for a statement that was not sent.
    pub(crate) fn begin_empty(&mut self) {
        self.end();
        self.shape = RowShape::default();
        self.writes_nothing = true;
        self.has_changed_rows = false;
    }

    /// Begins the result set of a statement that has returned no rows, but `result`.
    pub(crate) fn begin_ended(&mut self, shape: RowShape, kind: &Kind, result: ExecResult) {
        self.end();
        self.shape = shape;
        self.writes_nothing = kind.has_written_nothing(Some(result.rows_affected));
        self.has_changed_rows = kind.facts.writes == Writes::Rows;
    }

    pub(crate) fn end(&mut self) {
        self.response = None;
        self.failure = None;
        self.clear();
        self.written.shrink_to(KEEP_SIZE);
    }

    fn clear(&mut self) {
        self.cells.clear();
        self.message = None;
        self.written.clear();
    }

    pub(crate) fn is_open(&self) -> bool {
        self.response.is_some()
    }

    pub(crate) fn data<'a>(&'a self, channel: &'a Channel) -> &'a [u8] {
        match self.message {
            _ if !self.written.is_empty() => &self.written,
            Some(head) => channel.body(head),
            None => &[],
        }
    }

    /// Skips the rows that have been received. Returns true if none are left. An error is
    /// kept, to be returned later.
    pub(crate) fn skip(&mut self, channel: &mut Channel) -> bool {
        self.clear();
        let Some(response) = &mut self.response else {
            return true;
        };
        match response.skip(channel, usize::MAX) {
            Ok(Progress::End(_)) => {
                self.end();
                true
            }
            Ok(_) => false,
            Err(failure) => {
                self.failure = Some(failure);
                false
            }
        }
    }

    /// Takes the response, to be read to its end, or the error that occurred while rows were skipped.
    pub(crate) fn take(&mut self) -> Option<Result<Response, Failure>> {
        let response = self.response.take()?;
        let failure = self.failure.take();
        self.end();
        Some(failure.map_or(Ok(response), Err))
    }

    /// Moves to the next row, if it has been received.
    #[inline]
    pub(crate) fn next(&mut self, channel: &mut Channel) -> Result<NextRow, Failure> {
        let Some(response) = &mut self.response else {
            return Ok(NextRow::End);
        };
        let head = match response.advance(channel)? {
            Progress::Row(head) => head,
            Progress::Wait => return Ok(NextRow::Wait),
            Progress::End(_) => return Ok(NextRow::End),
        };
        channel.take(head);
        self.message = Some(head);
        self.cells.clear();
        self.written.clear();
        let (forms, body) = (&self.shape.forms, channel.body(head));
        match read_row(forms, body, &mut self.cells, &mut self.written) {
            Ok(()) => Ok(NextRow::Row),
            Err(error) => {
                // The cells before the faulty one have been read.
                let index = self.cells.len();
                let name = self.shape.columns.name(index).unwrap_or("?");
                let error = error.context(format_args!("column {index} ({name:?})"));
                Err(Failure::broken(error.with_outcome(Outcome::Unknown)))
            }
        }
    }
}
