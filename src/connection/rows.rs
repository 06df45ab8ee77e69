//! The result set of a query, read one row at a time, and queries of one row.

use std::marker::PhantomData;
use std::mem::ManuallyDrop;

use crate::connection::Connection;
use crate::connection::Reads;
use crate::connection::recovery::RecoveringSession;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, NextRow, Results, Session};
use crate::sql::Text;
use crate::value::convert::FromRow;
use crate::value::params::ParamsRef;
use crate::value::row::{Columns, Row};

/// A connection that a guard borrows or owns.
pub(crate) enum Held<'c> {
    Owned(Box<Connection>),
    Borrowed(&'c mut Connection),
}

impl std::ops::Deref for Held<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        match self {
            Held::Owned(connection) => connection,
            Held::Borrowed(connection) => connection,
        }
    }
}

impl std::ops::DerefMut for Held<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        match self {
            Held::Owned(connection) => connection,
            Held::Borrowed(connection) => connection,
        }
    }
}

/// The rows of a query, read as they arrive. At most one message from the server is in memory at a time.
///
/// ```no_run
/// # fn main() -> quorate::Result<()> {
/// # let pool = quorate::Pool::open("dqlite://127.0.0.1:9001/app")?;
/// let mut rows = pool.query("SELECT id, name FROM item", ())?;
/// while let Some(row) = rows.next()? {
///     println!("{} {}", row.get::<i64>("id")?, row.get::<&str>("name")?);
/// }
/// # Ok(()) }
/// ```
///
/// Rows that are closed or dropped early are read to their end, unless their query is known to have written nothing.
/// dqlite sends all of them even then, so its connection is closed if they amount to more than a megabyte outside of a
/// transaction. A drop waits for a second at most, and then closes the connection.
///
/// After a fork, both processes can read the rows that had been received, each from its own memory. The child
/// receives no more rows.
///
/// The rows of a statement that writes (`INSERT … RETURNING`, or on PostgreSQL any query that calls a function, even
/// indirectly) arrive before its commit, which may still fail. The write is acknowledged once [`next`](Rows::next) has
/// returned `None`, or [`close`](Rows::close) has returned `Ok`. A drop cannot return that error. It is logged
/// as a warning, or in a transaction returned by each further statement and the commit.
pub struct Rows<'c> {
    connection: Held<'c>,
    done: bool,
    /// The outcome of the errors in converting a row.
    outcome: Outcome,
}

impl<'c> Rows<'c> {
    pub(crate) fn new(connection: Held<'c>) -> Self {
        Rows {
            outcome: connection.outcome_after_run(),
            connection,
            done: false,
        }
    }

    /// Returns the columns, which are known before the first row is read.
    pub fn columns(&self) -> &Columns {
        self.connection.columns()
    }

    /// Returns the result of a statement that returns no rows, as [`exec`](Connection::exec) would; zeros for one that
    /// returns rows, except that dqlite's `INSERT … RETURNING` has its last insert id once its rows are read. Makes no
    /// round trip. So a caller need not know in advance whether a statement returns rows.
    pub fn result(&self) -> ExecResult {
        self.connection.written()
    }

    /// Returns the next row, which is valid until the next call; `None` after the last one.
    ///
    /// Blocks until the row arrives, but no longer than the deadline of the query or, if it has no deadline, the timeout.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that broke the connection. After an error there are no more rows.
    #[expect(clippy::should_implement_trait, reason = "a row borrows from the rows")]
    #[inline]
    pub fn next(&mut self) -> Result<Option<Row<'_>>> {
        if self.done {
            return Ok(None);
        }
        let advanced = self.connection.advance();
        self.done = !matches!(advanced, Ok(true));
        Ok(advanced?.then(|| self.connection.row().with_outcome(self.outcome)))
    }

    /// Returns an iterator that converts the remaining rows to `T`: `rows.typed::<(i64, String)>()`.
    pub fn typed<T>(self) -> TypedRows<'c, T>
    where
        T: for<'r> FromRow<'r>,
    {
        TypedRows {
            rows: self,
            failed: false,
            types: PhantomData,
        }
    }

    /// Returns an iterator that converts the remaining rows with `read`:
    /// `rows.mapped(|row| Ok(Item { id: row.get("id")?, name: row.get("name")? }))`.
    pub fn mapped<T, F>(self, read: F) -> MappedRows<'c, F>
    where
        F: FnMut(&Row<'_>) -> Result<T>,
    {
        MappedRows {
            rows: self,
            failed: false,
            read,
        }
    }

    /// Returns an iterator that converts the remaining rows by serde, as [`Row::deserialize`] does: `rows.deserialize::<Item>()`.
    /// It ends after the first error.
    #[cfg(feature = "serde")]
    pub fn deserialize<T: serde::de::DeserializeOwned>(
        self,
    ) -> impl Iterator<Item = Result<T>> + use<'c, T> {
        let mut plan = crate::value::structs::row::Plan::Undecided;
        self.mapped(move |row| plan.read(row))
    }

    /// Closes the result set, whether or not all rows were read.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that broke the connection. This matters for a statement that writes.
    pub fn close(mut self) -> Result<()> {
        self.finish()
    }

    fn finish(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.done, true) {
            return Ok(());
        }
        self.connection.close_rows()
    }
}

impl Drop for Rows<'_> {
    fn drop(&mut self) {
        if !std::mem::replace(&mut self.done, true) {
            self.connection.drop_rows();
        }
    }
}

impl std::fmt::Debug for Rows<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rows")
            .field("columns", self.columns())
            .finish_non_exhaustive()
    }
}

/// An iterator over rows, each converted to `T`. It ends after the first error.
#[derive(Debug)]
pub struct TypedRows<'c, T> {
    rows: Rows<'c>,
    failed: bool,
    types: PhantomData<fn() -> T>,
}

/// An iterator over rows, each converted by a closure. It ends after the first error.
pub struct MappedRows<'c, F> {
    rows: Rows<'c>,
    failed: bool,
    read: F,
}

impl<T, F> Iterator for MappedRows<'_, F>
where
    F: FnMut(&Row<'_>) -> Result<T>,
{
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        if self.failed {
            return None;
        }
        let read = &mut self.read;
        let row = self.rows.next().transpose()?.and_then(|row| read(&row));
        self.failed = row.is_err();
        Some(row)
    }
}

impl<F> std::fmt::Debug for MappedRows<'_, F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MappedRows")
            .field("rows", &self.rows)
            .finish_non_exhaustive()
    }
}

impl<T> Iterator for TypedRows<'_, T>
where
    T: for<'r> FromRow<'r>,
{
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        if self.failed {
            return None;
        }
        let row = self.rows.next().transpose()?.and_then(|row| row.read());
        self.failed = row.is_err();
        Some(row)
    }
}

/// Turns the error "no rows" into `None`: `pool.query_row::<(i64,)>(…).optional()?`.
pub trait OptionalRow<T> {
    /// Returns `Ok(None)` if there was no row.
    ///
    /// # Errors
    ///
    /// Every other error, unchanged.
    fn optional(self) -> Result<Option<T>>;
}

impl<T> OptionalRow<T> for Result<T, Error> {
    fn optional(self) -> Result<Option<T>> {
        match self {
            Ok(row) => Ok(Some(row)),
            Err(error) if error.kind() == ErrorKind::NoRows => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl Connection {
    /// Advances to the next row of the running query.
    pub(crate) fn advance(&mut self) -> Result<bool> {
        self.next_row().map_err(|error| self.reading_failed(error))
    }

    /// Passes rows to `take` while it returns true, within the bounds of one call. Returns false if there
    /// are no more rows.
    pub(crate) fn advance_while(&mut self, take: &mut dyn FnMut(&Row<'_>) -> bool) -> Result<bool> {
        if self.scan.is_some() || self.session.answer.is_some() {
            while self.advance()? {
                if !take(&self.row()) {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        let mut rows = 0;
        let advanced = self.read(|session, call| {
            loop {
                match session.next_row()? {
                    NextRow::Row => rows += 1,
                    NextRow::End => return Ok(false),
                    NextRow::Wait => {
                        session.receive_rows(call)?;
                        continue;
                    }
                }
                if !take(&Row::new(
                    session.columns(),
                    session.cells(),
                    session.data(),
                )) {
                    return Ok(true);
                }
            }
        });
        self.session.report_returned(rows);
        if let Ok(false) = advanced {
            self.report_rows_end(Ok(true));
        }
        advanced.map_err(|error| self.reading_failed(error))
    }

    /// Advances to the next row if it has been received. Never blocks.
    pub(crate) fn next_received(&mut self) -> Result<NextRow> {
        let next = self.received_row();
        match next {
            Ok(NextRow::Row) => self.session.report_returned(1),
            Ok(NextRow::End) => self.report_rows_end(Ok(true)),
            _ => {}
        }
        next.map_err(|error| self.reading_failed(error))
    }

    /// Returns received rows without reading the clock or checking for a fork: only a row that must be
    /// waited for pays for that.
    fn next_row(&mut self) -> Result<bool> {
        loop {
            match self.received_row()? {
                NextRow::Row => {
                    self.session.report_returned(1);
                    return Ok(true);
                }
                NextRow::End => {
                    self.cancel.set_reading(false);
                    self.report_rows_end(Ok(true));
                    return Ok(false);
                }
                NextRow::Wait if self.scan.is_some() => self.next_page()?,
                NextRow::Wait => self.read(|session, call| session.receive_rows(call))?,
            }
        }
    }

    #[inline(always)]
    fn received_row(&mut self) -> Result<NextRow> {
        match &mut self.scan {
            Some(scan) => Ok(scan.next_row()),
            None => self.session.next_row(),
        }
    }

    pub(crate) fn columns(&self) -> &Columns {
        if let Some(scan) = &self.scan {
            return scan.columns();
        }
        match self.session.results() {
            Some(session) => session.columns(),
            None => Columns::none(),
        }
    }

    /// Returns the result of the statement whose response is being read, if it returns no rows.
    pub(crate) fn written(&self) -> ExecResult {
        (self.session.results().map(Results::written)).unwrap_or_default()
    }

    #[inline]
    pub(crate) fn row(&self) -> Row<'_> {
        if let Some(scan) = &self.scan {
            return scan.row();
        }
        match self.session.results() {
            Some(session) => Row::new(session.columns(), session.cells(), session.data()),
            None => Row::new(Columns::none(), &[], &[]),
        }
    }

    #[inline(never)]
    pub(crate) fn close_rows(&mut self) -> Result<()> {
        let closed = self.try_close_rows();
        self.cancel.set_reading(false);
        self.report_rows_end(closed.as_ref().map(|()| false));
        closed
    }

    fn try_close_rows(&mut self) -> Result<()> {
        if let Some(answer) = &mut self.session.answer {
            return answer.end().map(drop);
        }
        if self.scan.take().is_some()
            || self.session.read(|session| Ok(session.try_close_rows()))?
        {
            return Ok(());
        }
        let writes = self.session.results().is_some_and(Results::rows_write);
        if self.session.pool.is_forked() && !writes {
            // The parent continues to read. For a statement that writes, success would mean that it was
            // applied.
            return Ok(());
        }
        let closed = self.read(|session, call| session.close_rows(call));
        closed.map_err(|error| self.judge_reading(error))
    }

    /// Returns the error of reading a row, after which the remaining rows are discarded.
    #[cold]
    pub(super) fn reading_failed(&mut self, error: Error) -> Error {
        self.cancel.set_reading(false);
        self.drain_rows();
        let error = self.judge_reading(error);
        self.report_rows_end(Err(&error));
        error
    }

    /// Returns the error of reading a response. Errors of a batch are judged by
    /// [`batch_failed`](Connection::batch_failed).
    fn judge_reading(&mut self, error: Error) -> Error {
        match self.session.batch_may_end {
            Some(_) => error,
            None => self.session.judge(&Text::none(), error),
        }
    }

    /// Makes a call that reads more of a response. It is never retried.
    pub(crate) fn read<R>(
        &mut self,
        operation: impl FnOnce(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        self.read_recovering(|recovering, call| recovering.read(|session| operation(session, call)))
    }

    /// Like [`read`](Connection::read), for an operation that may replace the session.
    pub(super) fn read_recovering<R>(
        &mut self,
        operation: impl FnOnce(&mut RecoveringSession, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        self.session.pool.check_process()?;
        let deadline = self.reading.or(self.deadline);
        let (deadline, _) = self.session.pool.begin(deadline, self.timeout);
        self.cancel.set_reading(true);
        let (_running, call) = self.cancel.enter_reading(deadline);
        operation(&mut self.session, &call)
    }

    /// Returns the error of a query that has run and returned no rows.
    pub(crate) fn no_row(&self) -> Error {
        let outcome = match self.written().rows_affected {
            0 => self.outcome_after_run(),
            _ => Outcome::Unknown,
        };
        Error::new(ErrorKind::NoRows, "the query returned no rows").with_outcome(outcome)
    }

    /// Returns the outcome to report if a query has run and its caller cannot use the row.
    pub(crate) fn outcome_after_run(&self) -> Outcome {
        match self.session.results().is_none_or(Results::rows_write) {
            true => Outcome::Unknown,
            false => Outcome::Rejected,
        }
    }

    /// Runs one statement and returns its first row, all within one deadline. Further rows are discarded.
    #[inline(always)]
    pub(crate) fn query_first(&mut self, sql: &str, params: ParamsRef<'_>) -> Result<First<'_>> {
        self.start_first(sql, params)?;
        self.first()
    }

    /// Advances to the first row of the query that [`start_first`](Connection::start_first) has begun.
    #[inline(never)]
    pub(crate) fn first(&mut self) -> Result<First<'_>> {
        match self.advance()? {
            true => Ok(First(self)),
            false => Err(self.no_row()),
        }
    }

    /// Runs one statement, of which only the first row is read.
    ///
    /// Takes no generic parameters, so that it is compiled once: all queries for one row run the same code.
    #[inline(never)]
    pub(super) fn start_first(&mut self, sql: &str, params: ParamsRef<'_>) -> Result<()> {
        self.report_begin(sql, Some(params));
        let sql = &Text::new(sql);
        if let Some(ended) = self.query_after_loss(sql) {
            return ended;
        }
        let started = self.begin_run().and_then(|(deadline, now)| {
            // This is one call: the row and the rest of the response have no timeouts of their own.
            self.reading = Some(deadline);
            self.run_until(deadline, now, sql, Reads::Beginning, |session, call| {
                session.query_first(sql, params, call)
            })
        });
        self.report_rows(started.as_ref().err());
        started
    }
}

/// The first row of a query. Dropping it closes the rows, for example if a conversion of the caller panics.
pub(crate) struct First<'c>(&'c mut Connection);

impl First<'_> {
    pub(crate) fn outcome(&self) -> Outcome {
        self.0.outcome_after_run()
    }

    #[inline(always)]
    pub(crate) fn row(&self) -> Row<'_> {
        self.0.row()
    }

    /// Converts the row, and closes the rows.
    #[inline(always)]
    pub(crate) fn read<T: for<'r> FromRow<'r>>(self) -> Result<T> {
        let row = self.row().read();
        self.end(row, Error::with_run_outcome)
    }

    /// Closes the rows and returns `taken`, which was made from the first row. If it is an error, it is first passed
    /// to `ran` with the outcome of the statement, which has run.
    #[inline(always)]
    pub(crate) fn end<R, E: From<Error>>(
        self,
        taken: Result<R, E>,
        ran: impl FnOnce(E, Outcome) -> E,
    ) -> Result<R, E> {
        let mut first = ManuallyDrop::new(self);
        let connection = &mut *first.0;
        // Before the rows are closed, which forgets whether the statement wrote.
        let taken = taken.map_err(|error| ran(error, connection.outcome_after_run()));
        connection.close_rows()?;
        taken
    }
}

impl Drop for First<'_> {
    fn drop(&mut self) {
        self.0.drop_rows();
    }
}
