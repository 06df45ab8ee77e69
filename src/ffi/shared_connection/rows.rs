//! The rows that are being read on a shared connection: the position in them, and reading them in bulk or ahead.

use std::sync::Arc;

use crate::api::pool::Pool;
use crate::connection::Connection;
use crate::error::{Error, Outcome, Result};
use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::aside::Rest;
use crate::ffi::shared_connection::kept::KeptRows;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection, State, closed};
use crate::ffi::status::{Failure, FfiResult};
use crate::pool::driver::NextRow;
use crate::value::row::{Columns, Row};

/// The position in the rows that are being read.
#[derive(Default)]
pub(in crate::ffi) struct Cursor {
    pub(in crate::ffi) place: Place,
    /// The error that ended the rows, if other rows were delivered before it. The next call returns it.
    pub(in crate::ffi) failure: Option<Error>,
    /// Whether a call has returned a copy of that error.
    is_failure_seen: bool,
    /// The number of rows reached.
    pub(in crate::ffi) row: u64,
    /// Whether the statement is known to have changed nothing.
    only_reads: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::ffi) enum Place {
    /// Before the first row, or after a row that was taken in bulk.
    #[default]
    Between,
    /// On a row that the caller has received.
    Row,
    /// On a row that the caller has not received, because it did not fit.
    Kept,
    End,
}

impl Cursor {
    /// Returns the number of rows that the caller has received.
    fn passed(&self) -> u64 {
        self.row - u64::from(self.place == Place::Kept)
    }

    /// Returns the error that ends the rows, if the program does not know of it.
    pub(super) fn unseen(&self) -> Option<&Error> {
        self.failure.as_ref().filter(|_| !self.is_failure_seen)
    }

    pub(super) fn take_unseen(&mut self) -> Option<Error> {
        self.failure.take().filter(|_| !self.is_failure_seen)
    }

    pub(super) fn may_write(&self) -> bool {
        !self.only_reads
    }
}

/// The result of offering a row in bulk.
#[derive(PartialEq)]
enum Taken {
    Yes,
    /// The row was taken, and no more are wanted.
    YesAndStop,
    /// The row was not taken, and is offered again next time.
    No,
}

impl State {
    /// Returns the columns of the rows that are kept in memory.
    pub(in crate::ffi) fn kept_columns(&self) -> &Columns {
        self.kept.columns()
    }

    /// Starts reading the rows of a query.
    pub(in crate::ffi) fn start_rows(&mut self) -> HandleId {
        self.rows = self.next_handle_id();
        let outcome = self.connection.as_ref().map(Connection::outcome_after_run);
        self.cursor = Cursor {
            only_reads: outcome == Some(Outcome::Rejected),
            ..Cursor::default()
        };
        self.kept.clear();
        self.rows
    }

    /// Returns the outcome of the last query, for an error that arises after it has run.
    pub(in crate::ffi) fn rows_outcome(&self) -> Outcome {
        match self.cursor.only_reads {
            true => Outcome::Rejected,
            false => Outcome::Unknown,
        }
    }

    /// Receives rows into memory until they end or take another `max_bytes`. An error that ends them is kept for the
    /// call that reaches it.
    pub(in crate::ffi) fn read_ahead(
        &mut self,
        columns: &Columns,
        max_bytes: usize,
        bounds: &Bounds<'_>,
    ) -> FfiResult<()> {
        if self.rest.is_some() {
            return self.receive_rest(max_bytes, bounds);
        }
        if self.cursor.place == Place::End {
            return Ok(());
        }
        let limit = self.begin_keeping(columns)?.saturating_add(max_bytes);
        self.receive_while(bounds, |kept, row| {
            kept.push(row);
            kept.size() < limit
        })
    }

    /// Has `keep` keep rows until they end or it returns false. An error that ends them is kept for the call that reaches it.
    pub(super) fn receive_while(
        &mut self,
        bounds: &Bounds<'_>,
        mut keep: impl FnMut(&mut KeptRows, &Row<'_>) -> bool,
    ) -> FfiResult<()> {
        let (cursor, kept) = (&mut self.cursor, &mut self.kept);
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        let mut step = |row: &Row<'_>| {
            cursor.row += 1;
            keep(kept, row)
        };
        let batch = &mut self.batch;
        let read =
            connection.read_within(bounds.deadline, bounds.cancel, |connection| match batch {
                Some((_, progress)) => progress.advance_while(connection, &mut step),
                None => connection.advance_while(&mut step),
            });
        cursor.place = match read {
            Ok(true) => Place::Between,
            _ => Place::End,
        };
        cursor.failure = read.err();
        Ok(())
    }

    /// Copies the row that the connection is on, so that later ones can be kept. Returns the size of the kept rows before it.
    pub(super) fn begin_keeping(&mut self, columns: &Columns) -> FfiResult<usize> {
        let (cursor, kept) = (&mut self.cursor, &mut self.kept);
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        let is_on_row = cursor.place != Place::Between;
        kept.continue_after(columns, cursor.row - u64::from(is_on_row));
        let size = kept.size();
        if is_on_row {
            kept.push(&connection.row());
        }
        if cursor.place == Place::Row {
            kept.step();
        }
        cursor.place = Place::Between;
        Ok(size)
    }

    /// Reports whether a new call would first have to end rows or results, which may block.
    pub(in crate::ffi) fn is_reading(&self) -> bool {
        self.batch.is_some() || self.rows != 0 && !self.has_received_all()
    }

    /// Reports whether the server has sent everything.
    pub(in crate::ffi) fn has_received_all(&self) -> bool {
        self.cursor.place == Place::End && self.rest.is_none()
    }

    /// Reports whether rows that were received into memory have yet to be read.
    pub(in crate::ffi) fn has_kept_rows(&self) -> bool {
        !self.kept.is_finished()
    }

    /// Returns a copy of the error that comes after the rows in memory. The caller has to see that it is reported.
    pub(in crate::ffi) fn later_failure(&mut self) -> Option<Error> {
        self.cursor.is_failure_seen = self.cursor.failure.is_some();
        self.cursor.failure.as_ref().map(Error::copy)
    }

    /// Starts reading the current rows again from the first one, under a new handle. Returns `None` if no
    /// rows are being read, or if some of the rows delivered so far were not kept.
    pub(in crate::ffi) fn restart_rows(&mut self) -> Option<(HandleId, Columns)> {
        if self.rows == 0 || self.batch.is_some() || !self.kept.rewind(self.cursor.passed()) {
            return None;
        }
        self.rows = self.next_handle_id();
        Some((self.rows, self.kept.columns().clone()))
    }

    /// Skips the row that was refused last.
    pub(in crate::ffi) fn skip_refused(&mut self) {
        if !self.kept.skip() {
            self.cursor.place = Place::Between;
        }
    }

    /// Fails unless the rows `handle_id` are still being read.
    #[inline]
    pub(in crate::ffi) fn check_rows(&self, handle_id: HandleId) -> FfiResult<()> {
        if self.rows == handle_id {
            return Ok(());
        }
        Err(self.stale("the rows have ended: their connection was used for something else"))
    }

    /// Reports whether all rows have been delivered and no error is left to return.
    pub(in crate::ffi) fn is_done(&self) -> bool {
        self.has_received_all() && self.cursor.failure.is_none() && self.kept.is_finished()
    }

    /// Moves to the next row. Returns false if there is none.
    pub(in crate::ffi) fn next_row(&mut self) -> FfiResult<bool> {
        if self.kept.step() {
            return Ok(true);
        }
        if self.rest.is_some() || self.kept.needs_load() {
            self.receive_next_rows()?;
            return self.next_row();
        }
        if let Some(failure) = self.cursor.failure.take() {
            return Err(failure.into());
        }
        match self.cursor.place {
            Place::End => return Ok(false),
            Place::Kept => {
                self.cursor.place = Place::Row;
                return Ok(true);
            }
            Place::Between | Place::Row => {}
        }
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        let advanced = match &mut self.batch {
            Some((_, progress)) => progress.advance(connection),
            None => connection.advance(),
        };
        if let Ok(true) = advanced {
            self.cursor.place = Place::Row;
            self.cursor.row += 1;
            return Ok(true);
        }
        self.cursor.place = Place::End;
        advanced.map_err(Failure::from)
    }

    /// Passes up to `max_rows` rows to `put`, each with its index, and returns the number of rows. A row that `put`
    /// returns false for, or fails for, ends the call and is offered again next time. The error is returned if no
    /// row was read before it.
    #[inline]
    pub(in crate::ffi) fn read_rows(
        &mut self,
        max_rows: usize,
        put: impl FnMut(&Row<'_>, usize) -> Result<bool>,
    ) -> FfiResult<usize> {
        match self.read_rows_before_error(max_rows, put)? {
            (0, Some(error)) => Err(error.into()),
            (count, _) => Ok(count),
        }
    }

    /// As [`read_rows`](State::read_rows), but returns the error of `put` too if rows were read before it.
    #[inline]
    pub(in crate::ffi) fn read_rows_before_error(
        &mut self,
        max_rows: usize,
        mut put: impl FnMut(&Row<'_>, usize) -> Result<bool>,
    ) -> FfiResult<(usize, Option<Error>)> {
        let (mut count, mut failure, outcome) = (0, None, self.rows_outcome());
        if max_rows > 0 {
            self.take_rows(|row, number| match put(row, count) {
                Ok(true) => {
                    count += 1;
                    match count == max_rows {
                        true => Taken::YesAndStop,
                        false => Taken::Yes,
                    }
                }
                Ok(false) => Taken::No,
                Err(error) => {
                    let error = error.with_run_outcome(outcome);
                    failure = Some(error.context(format_args!("row {number}")));
                    Taken::No
                }
            })?;
        }
        Ok((count, failure))
    }

    /// Passes rows to `take`, one after the other, until it refuses a row or wants no more, or until the rows
    /// end.
    ///
    /// If the server fails after rows were taken, the error is kept for the next call.
    fn take_rows(&mut self, mut take: impl FnMut(&Row<'_>, u64) -> Taken) -> FfiResult<()> {
        if self.needs_connection() || self.kept.needs_load() {
            self.receive_next_rows()?;
        }
        let mut taken = 0_u64;
        while let Some((row, number)) = self.kept.peek() {
            let offered = take(&row, number);
            if offered != Taken::No {
                self.kept.skip();
                taken += 1;
            }
            if offered != Taken::Yes {
                return Ok(());
            }
        }
        if self.kept.needs_load() || self.cursor.failure.is_some() && taken > 0 {
            return Ok(());
        }
        if let Some(failure) = self.cursor.failure.take() {
            return Err(failure.into());
        }
        let cursor = &mut self.cursor;
        if cursor.place == Place::End {
            return Ok(());
        }
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        if cursor.place == Place::Kept {
            let offered = take(&connection.row(), cursor.row);
            if offered != Taken::No {
                cursor.place = Place::Between;
                taken += 1;
            }
            if offered != Taken::Yes {
                return Ok(());
            }
        }
        let mut place = Place::Between;
        let mut step = |row: &Row<'_>| {
            cursor.row += 1;
            let offered = take(row, cursor.row);
            match offered {
                Taken::No => place = Place::Kept,
                Taken::Yes | Taken::YesAndStop => taken += 1,
            }
            offered == Taken::Yes
        };
        let read = match &mut self.batch {
            Some((_, progress)) => progress.advance_while(connection, &mut step),
            None => connection.advance_while(&mut step),
        };
        cursor.place = match read {
            Ok(true) => place,
            _ => Place::End,
        };
        match read {
            Err(error) if taken > 0 => {
                cursor.failure = Some(error);
                Ok(())
            }
            read => read.map(|_| ()).map_err(Failure::from),
        }
    }

    /// Passes the rows that have already been received to `take`, one after the other, until it refuses one.
    /// The rows that it takes can be read again. Never blocks.
    pub(in crate::ffi) fn take_received(
        &mut self,
        columns: &Columns,
        take: impl FnMut(&Row<'_>) -> bool,
    ) -> FfiResult<()> {
        self.kept.begin(columns);
        self.take_more_received(take)
    }

    /// Repeats [`take_received`](State::take_received) after that has met a refusal. `take` has to accept the rows before it.
    pub(in crate::ffi) fn take_received_again(
        &mut self,
        mut take: impl FnMut(&Row<'_>) -> bool,
    ) -> FfiResult<()> {
        for row in (0..).map_while(|index| self.kept.row(index)) {
            assert!(take(&row), "BUG: a row that was taken is refused");
        }
        let row = self.connection.as_ref().ok_or_else(closed)?.row();
        if !take(&row) {
            return Ok(());
        }
        self.kept.push(&row);
        self.take_more_received(take)
    }

    fn take_more_received(&mut self, mut take: impl FnMut(&Row<'_>) -> bool) -> FfiResult<()> {
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        let cursor = &mut self.cursor;
        cursor.place = loop {
            match connection.next_received() {
                Ok(NextRow::Row) => {}
                Ok(NextRow::Wait) => break Place::Between,
                Ok(NextRow::End) => break Place::End,
                Err(error) => {
                    cursor.failure = Some(error);
                    break Place::End;
                }
            }
            cursor.row += 1;
            let row = connection.row();
            if !take(&row) {
                break Place::Kept;
            }
            self.kept.push(&row);
        };
        self.kept.finish();
        Ok(())
    }

    /// Returns the row that the caller received last.
    #[inline]
    pub(in crate::ffi) fn row(&self) -> FfiResult<Row<'_>> {
        if let Some(row) = self.kept.current() {
            return Ok(row);
        }
        match (&self.connection, self.cursor.place) {
            (Some(connection), Place::Row) => Ok(connection.row()),
            _ => Err(Failure::misuse(
                "there is no current row: none was read yet, or the rows have ended",
            )),
        }
    }

    /// Ends the rows, and returns the server's error, if any.
    pub(in crate::ffi) fn close_rows(&mut self) -> FfiResult<()> {
        self.rest = None;
        self.kept.drop_overflow();
        let failure = self.cursor.failure.take();
        let ended = self.cursor.place == Place::End || failure.is_some();
        self.cursor.place = Place::End;
        // Rows that have not been received will not be read any more, so the kept rows are not the complete
        // result set.
        match ended {
            true => self.kept.finish(),
            false => self.kept.clear(),
        }
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        if ended {
            return Ok(());
        }
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        match &mut self.batch {
            Some((_, progress)) => progress.end_rows(connection)?,
            None => connection.close_rows()?,
        }
        Ok(())
    }
}

impl Inside<'_> {
    /// Keeps the transaction from going on if a write has failed behind rows that have just left this connection.
    pub(in crate::ffi) fn follow_detached(
        &mut self,
        detached: &Arc<SharedConnection>,
    ) -> FfiResult<()> {
        let cursor = &detached.enter()?.cursor;
        if let Some(error) = cursor.unseen().filter(|_| cursor.may_write()) {
            self.connection()?.fail_transaction(error);
        }
        Ok(())
    }

    /// Takes the rows, whose answer has ended, away from the connection. They keep the id of their handle.
    pub(in crate::ffi) fn detach_rows(&mut self, rest: Option<Rest>) -> Arc<SharedConnection> {
        let state = State {
            rest,
            rows: std::mem::take(&mut self.rows),
            cursor: std::mem::take(&mut self.cursor),
            kept: std::mem::take(&mut self.kept),
            ..State::default()
        };
        SharedConnection::with_state(&self.shared.pool, state)
    }
}

impl SharedConnection {
    /// Returns rows that consist of one copied row and need no connection, and the id of their handle.
    pub(in crate::ffi) fn of_row(
        pool: &Pool,
        row: &Row<'_>,
        outcome: Outcome,
    ) -> (Arc<Self>, HandleId) {
        let mut state = State::default();
        let handle_id = state.start_rows();
        state.kept.begin(row.columns());
        state.kept.push(row);
        state.cursor = Cursor {
            place: Place::End,
            row: 1,
            only_reads: outcome == Outcome::Rejected,
            ..Cursor::default()
        };
        (Self::with_state(pool, state), handle_id)
    }
}
