//! The rows of a statement, which are read part by part, to their end or until they are abandoned.
//!
//! Rows that are abandoned are ended by an INTERRUPT, whose answer marks their end. In the native protocol it stops the
//! statement. On other servers it stops nothing (1.11.1, 1.18.6), so up to 1 MiB of rows is read and discarded; if more follow
//! outside of a transaction, the connection is closed. There it is sent only while rows are read; during an EXEC it would
//! crash 1.11.

use crate::dqlite::channel::violation;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::wire::error::WireError;
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::rows::{DecodedRows, RowCursor, RowStep, RowsPart, is_last_part};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::driver::NextRow;
use crate::sql::Keyword;
use crate::value::row::{Cell, Columns};

/// The most bytes of an abandoned result set that are read: about as many as arrive in the time that a new connection
/// takes.
const DROP_LIMIT: usize = 1024 * 1024;

/// The state of reading a result set. The bytes themselves stay in the channel's buffer.
#[derive(Default)]
pub(super) struct Reading {
    cursor: Option<RowCursor>,
    columns: Columns,
    /// The first bytes of each part of the last result set: the number of columns and their names, as sent.
    head: Vec<u8>,
    /// The decoded rows; `after_rows` is what follows them.
    rows: DecodedRows,
    after_rows: Option<Result<RowStep, WireError>>,
    /// The number of rows in the earlier parts.
    rows_before: u64,
    are_changed: bool,
    statement: Option<u32>,
    /// Whether booleans and times are returned as the integers and texts that SQLite stores.
    is_as_stored: bool,
    /// Whether the rows are those of an INSERT whose last id is not known yet.
    lacks_last_id: bool,
}

impl Reading {
    /// Records the statement that is about to be sent as a query.
    pub(super) fn expect(&mut self, kind: Kind) {
        self.lacks_last_id =
            kind.facts.returning && matches!(kind.facts.verb, Keyword::Insert | Keyword::Replace);
    }

    pub(super) fn lacks_last_id(&self) -> bool {
        self.lacks_last_id
    }

    pub(super) fn set_as_stored(&mut self, is_as_stored: bool) {
        self.is_as_stored = is_as_stored;
    }

    /// Starts reading a result set with its first part.
    pub(super) fn begin(
        &mut self,
        part: &RowsPart<'_>,
        are_changed: bool,
        statement: Option<u32>,
    ) -> Result<(), WireError> {
        let (names, cursor) = (part.columns()?, part.cursor());
        self.columns = match part.declared_types()? {
            Some(types) => Columns::declared(names.into_iter().zip(types.iter().map(|one| &**one))),
            None => Columns::named(names),
        };
        self.head.clear();
        let head = part.body().get(..cursor.offset).unwrap_or_default();
        self.head.extend_from_slice(head);
        self.begin_known(cursor, are_changed, statement);
        Ok(())
    }

    /// Starts reading a result set whose columns are those of the last one.
    pub(super) fn begin_known(
        &mut self,
        cursor: RowCursor,
        are_changed: bool,
        statement: Option<u32>,
    ) {
        self.go_on(cursor);
        self.rows_before = cursor.row;
        self.are_changed = are_changed;
        self.statement = statement;
    }

    /// Returns where the rows begin in `body`, if it starts with the same columns as the last result set. These need
    /// not be decoded again.
    pub(super) fn known_part(&self, body: &[u8]) -> Option<RowCursor> {
        let known = !self.head.is_empty() && body.starts_with(&self.head);
        known.then(|| RowCursor {
            offset: self.head.len(),
            columns: self.columns.len(),
            row: 0,
        })
    }

    /// Continues with the next part.
    pub(super) fn next_part(&mut self, cursor: RowCursor) -> Result<()> {
        if cursor.columns != self.columns.len() {
            return Err(Error::new(
                ErrorKind::Protocol,
                format!(
                    "a part of the rows has {} columns where the first had {}",
                    cursor.columns,
                    self.columns.len()
                ),
            )
            .with_outcome(Outcome::Unknown));
        }
        // Rows are counted across all parts.
        let row = self.cursor.as_ref().map_or(0, |cursor| cursor.row);
        self.go_on(RowCursor { row, ..cursor });
        self.rows_before = row;
        Ok(())
    }

    fn go_on(&mut self, cursor: RowCursor) {
        self.rows.clear();
        self.after_rows = None;
        self.cursor = Some(cursor);
    }

    /// Reports whether this part had no rows.
    pub(super) fn part_is_empty(&self) -> bool {
        self.cursor
            .as_ref()
            .is_some_and(|cursor| cursor.row == self.rows_before)
    }

    pub(super) fn is_in_first_part(&self) -> bool {
        self.rows_before == 0
    }

    /// Reports whether the part has been read to its end and another one follows.
    pub(super) fn is_over(&self) -> bool {
        matches!(self.after_rows, Some(Ok(RowStep::PartEnd))) && !self.rows.has_more()
    }

    /// Advances to the next row of the part in `body`.
    #[inline]
    pub(super) fn step(&mut self, body: &[u8]) -> Result<RowStep, WireError> {
        if self.rows.advance() {
            return Ok(RowStep::Row);
        }
        self.decode(body)
    }

    /// Advances to the next row after all decoded rows have been read.
    #[inline(never)]
    fn decode(&mut self, body: &[u8]) -> Result<RowStep, WireError> {
        let Some(cursor) = &mut self.cursor else {
            return Ok(RowStep::Done);
        };
        let after_rows = match self.after_rows.take() {
            Some(Ok(RowStep::Row)) | None => cursor.decode(body, &mut self.rows),
            Some(end) => end,
        };
        if self.is_as_stored {
            self.rows.forget_declared_types();
        }
        self.after_rows = Some(after_rows.clone());
        if self.rows.advance() {
            return Ok(RowStep::Row);
        }
        self.rows.clear();
        after_rows
    }

    /// Ends the reading, but keeps the columns.
    pub(super) fn end(&mut self) {
        self.cursor = None;
        self.rows.clear();
        self.after_rows = None;
    }

    /// Resets the state for a statement that returns no rows.
    pub(super) fn clear(&mut self) {
        self.end();
        self.columns = Columns::default();
        self.head.clear();
    }

    pub(super) fn is_open(&self) -> bool {
        self.cursor.is_some()
    }

    pub(super) fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Returns the cells of the current row.
    #[inline]
    pub(super) fn cells(&self) -> &[Cell] {
        self.rows.current()
    }

    /// Reports whether the rows are those that the statement changes.
    pub(super) fn are_changed_rows(&self) -> bool {
        self.are_changed
    }

    /// Returns the prepared statement that the rows belong to.
    pub(super) fn statement(&self) -> Option<u32> {
        self.statement
    }
}

impl DqliteSession {
    /// Breaks the session in the middle of an answer. A program may keep it for long, so its connection is ended at once, and
    /// with it the statement and the lock, unless closing the session has to wait for the answers.
    #[cold]
    pub(super) fn give_up(&mut self) {
        self.channel.set_broken();
        let frees_lock =
            self.channel.has_own_engine() || self.abilities.since_1_15() == Some(false);
        let may_change_columns = self.steps.iter().any(|step| step.kind.facts.redefines)
            || self.schema.has_uncommitted() && !self.steps.is_empty()
            || self.schema.unanswered().is_some();
        if frees_lock && !may_change_columns {
            self.channel.hang_up();
        }
    }

    /// Starts reading the rows whose first part has been received.
    pub(super) fn begin_rows(&mut self, kind: Kind, statement: Option<u32>) -> Result<()> {
        self.transaction
            .note_snapshot(kind.takes_snapshot && self.channel.is_rows());
        self.count_shared_commit();
        if self.channel.is_rows()
            && let Some(cursor) = self.reading.known_part(self.channel.body())
        {
            // This is usually the same statement as before.
            self.reading
                .begin_known(cursor, kind.facts.returning, statement);
            return Ok(());
        }
        match self.channel.response()? {
            Response::Rows(part) => self
                .reading
                .begin(&part, kind.facts.returning, statement)
                .map_err(violation),
            _ => Err(self.statement_failure("ROWS", kind)),
        }
    }

    /// Takes the id of the last row that was inserted from the response to a later request, if the rows lack it.
    pub(super) fn take_last_id(&mut self) {
        if std::mem::take(&mut self.reading.lacks_last_id)
            && let Ok(Response::Result { last_insert_id, .. }) = self.channel.response()
        {
            self.written.last_insert_id = last_insert_id.cast_signed();
        }
    }

    /// Learns that id if the last response ends the rows of an INSERT.
    #[inline]
    pub(super) fn learn_last_id(&mut self, call: &Call<'_>) -> Result<()> {
        if !self.channel.is_native() {
            return self.ask_last_id(call);
        }
        if let Some(id) = self.channel.row_id()
            && std::mem::take(&mut self.reading.lacks_last_id)
        {
            self.written.last_insert_id = id;
        }
        Ok(())
    }

    /// Reports whether the rows in progress can be stopped without harm to anything else.
    pub(super) fn has_stoppable_rows(&self) -> bool {
        self.channel.is_native() && !self.reading.are_changed_rows() && self.steps.is_empty()
    }

    /// Ends rows whose call has failed with `error`, and does not wait for the node.
    fn leave_rows(&mut self, error: &Error) {
        if !self.abandon_amid_rows(error) {
            self.give_up();
        }
    }

    /// Reads the remaining rows and returns their number. After an error, no rows are in progress.
    pub(super) fn drain(&mut self, call: &Call<'_>) -> Result<u64> {
        let mut rows = 0;
        loop {
            // If the wait for a part was cancelled, the previous part has been read, and may be gone.
            let next = if self.reading.is_over() {
                Ok(NextRow::Wait)
            } else {
                self.step_row()
            };
            let step = match next {
                Ok(NextRow::Wait) => self.receive_part(call).map(|()| NextRow::Wait),
                step => step,
            };
            match step {
                Ok(NextRow::Row) => rows += 1,
                Ok(NextRow::End) => return Ok(rows),
                Ok(NextRow::Wait) => {}
                Err(error) => {
                    if self.reading.is_open() {
                        self.leave_rows(&error);
                    }
                    return Err(error);
                }
            }
        }
    }

    /// Sets how the answers to the rest of a batch arrive.
    pub(super) fn expect_steps(&mut self) {
        self.channel
            .stream
            .expect(ResponsePattern::before(self.steps.len()));
    }

    pub(super) fn end_rows(&mut self) {
        self.reading.end();
        self.drop_rest();
        self.expect_steps();
    }

    /// Tells the server to stop sending rows, and discards those that have been sent.
    ///
    /// No other server up to 1.18.6 reads the request before its last row is sent (dqlite, `gateway__handle` in
    /// `src/gateway.c`). Its connection is given up if the rows are many, unless it has a transaction.
    fn interrupt(&mut self, call: &Call<'_>) -> Result<()> {
        let mut answered = self.ask_to_stop().and_then(|()| self.channel.flush(call));
        let mut dropped = 0;
        // The rest of the rows and the answer to the interrupt are separate writes.
        self.channel.stream.expect(ResponsePattern::Many);
        while answered.is_ok() {
            answered = self.receive_next(call);
            if answered.is_ok() && self.channel.is_acknowledgement() {
                self.stop.clear();
                break;
            }
            dropped += self.channel.body().len();
            if dropped > DROP_LIMIT && !self.transaction.is_open() && !self.channel.is_native() {
                self.give_up();
                return Ok(());
            }
        }
        if let Err(error) = answered {
            self.leave_rows(&error);
            return match self.channel.is_broken() {
                true => Err(error.with_outcome(Outcome::Unknown)),
                false => Ok(()),
            };
        }
        if self.abilities.since_1_15() != Some(true)
            && let Some(statement) = self.reading.statement()
        {
            // 1.11 leaves an interrupted statement in the middle of its run, where it holds a read transaction and
            // accepts no parameters.
            self.statements
                .remove_where(|prepared| prepared.id == statement);
        }
        Ok(())
    }

    pub(super) fn step_row(&mut self) -> Result<NextRow> {
        match self.reading.step(self.channel.body()) {
            Ok(RowStep::Row) => Ok(NextRow::Row),
            // The engine may park a result before it has another row.
            Ok(RowStep::PartEnd)
                if self.reading.part_is_empty() && self.channel.parked.is_none() =>
            {
                // The server keeps sending despite an interrupt. Only closing the connection stops it.
                self.give_up();
                Err(no_room())
            }
            Ok(RowStep::PartEnd) => Ok(NextRow::Wait),
            Ok(RowStep::Done) => {
                if self.reading.is_open() {
                    if self.has_parked_rest() {
                        self.reading.after_rows = Some(Ok(RowStep::PartEnd));
                        return Ok(NextRow::Wait);
                    }
                    self.end_rows();
                }
                Ok(NextRow::End)
            }
            Err(error) => {
                self.give_up();
                Err(violation(error))
            }
        }
    }

    /// Receives a part of the rows. The call is checked first, because parts that arrive faster than they are read
    /// never cause a wait that the end of the call could interrupt.
    fn receive_next(&mut self, call: &Call<'_>) -> Result<()> {
        call.check()?;
        self.channel.receive(call)
    }

    /// See [`Results::await_rows`](crate::pool::driver::Results::await_rows).
    pub(super) fn await_part(&mut self, call: &Call<'_>) -> Result<bool> {
        self.resume_if_paused(call)?;
        self.channel.stream.expect(ResponsePattern::Parts);
        self.channel.await_frame(call)?;
        // With other servers, requests follow the last part of a write.
        Ok(self.channel.is_native() || !self.reading.are_changed_rows())
    }

    pub(super) fn receive_part(&mut self, call: &Call<'_>) -> Result<()> {
        if self.steps.is_empty() {
            self.channel.stream.expect(ResponsePattern::Parts);
        }
        let resumed = self.resume_if_paused(call);
        resumed
            .and_then(|()| self.receive_next(call))
            .map_err(|error| {
                let is_late = error.kind() == ErrorKind::Timeout && self.has_stoppable_rows();
                if error.kind() != ErrorKind::Cancelled && !is_late {
                    self.leave_rows(&error);
                }
                error.with_outcome(self.outcome_of_unfinished(Outcome::Unknown))
            })?;
        if let Some(savepoint) = self.savepoints.current()
            && self.channel.is_answered()
        {
            let has_failed = self.channel.is_failure();
            if let Err(error) = self.end_savepoint(savepoint, None, call) {
                self.end_rows();
                return Err(match has_failed {
                    true => error.with_outcome(Outcome::Unknown),
                    false => error,
                });
            }
        }
        self.learn_last_id(call)?;
        self.count_shared_commit();
        let known = self.reading.known_part(self.channel.body());
        let cursor = match known.filter(|_| self.channel.is_rows()) {
            Some(cursor) => cursor,
            None => match self.channel.response()? {
                Response::Rows(part) => part.cursor(),
                _ => {
                    self.end_rows();
                    let error = self.channel.unexpected("ROWS");
                    return Err(match self.reading.are_changed_rows() {
                        true if self.channel.is_native() => self.with_leftovers(error),
                        true => error.with_outcome(Outcome::Unknown),
                        false => error,
                    });
                }
            },
        };
        self.reading
            .next_part(cursor)
            .inspect_err(|_| self.give_up())
    }

    pub(super) fn try_end_rows(&mut self) -> bool {
        if !self.reading.is_open() {
            return true;
        }
        let is_answered = is_last_part(self.channel.body());
        if !is_answered || self.channel.is_paused {
            self.note_closed_early();
        }
        if is_answered {
            self.end_rows();
        }
        is_answered
    }

    pub(super) fn discard_rows(&mut self, call: &Call<'_>) -> Result<()> {
        if self.try_end_rows() {
            return Ok(());
        }
        // A statement that writes is complete when its last row has arrived, and a request pipelined after this one
        // would be answered before the interrupt.
        if self.reading.are_changed_rows() || !self.steps.is_empty() {
            return self.drain(call).map(drop);
        }
        let closed = self.interrupt(call);
        self.end_rows();
        closed
    }
}

/// Returns the error of a part that has no row and is not the last one.
///
/// Each part begins with the names of the columns. If they fill its 4 KiB, the server steps to no row and sends such
/// parts forever (dqlite, `src/query.c`; seen in 1.11.1 and 1.18.6).
fn no_room() -> Error {
    Error::new(
        ErrorKind::Unsupported,
        "the names of the columns fill a whole message, so the server has no room for a row; \
         select fewer columns, or give them shorter names",
    )
    .with_outcome(Outcome::Rejected)
}
