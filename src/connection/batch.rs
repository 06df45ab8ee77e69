//! Batches: many statements in one round trip.

use std::sync::Arc;

use crate::connection::Connection;
use crate::connection::Reads;
use crate::connection::pacing::{self, Course, Paced, Roles};
use crate::connection::rows::Held;
use crate::connection::skipped::Skipped;
use crate::connection::transaction_state::TransactionState;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::pool::answer::Answer;
use crate::pool::capabilities::without_postgres_protocol;
use crate::pool::driver::{BatchStep, ExecResult, Results};
use crate::pool::node_pool::Lease;
use crate::sql::Text;
use crate::value::convert::FromRow;
use crate::value::params::{BatchItem, OwnedParams, Params};
use crate::value::row::{Columns, Row};

/// Statements that are sent together.
///
/// ```no_run
/// # fn main() -> quorate::Result<()> {
/// # let pool = quorate::Pool::open("dqlite://127.0.0.1:9001/app")?;
/// let mut batch = quorate::Batch::new();
/// batch.queue("INSERT INTO item VALUES (?, ?)", (1, "brick"))?;
/// batch.queue("SELECT count(*) FROM item", ())?;
/// let mut results = pool.send_batch(&batch)?;
/// results.exec()?;
/// let (count,): (i64,) = results.query_row()?;
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Batch {
    items: Vec<BatchItem>,
    /// Whether the server skips the statements after one that fails.
    pub(crate) stops_at_error: bool,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Batch::default()
    }

    /// Appends a statement. The parameters are copied.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if a parameter cannot be bound. An error in the SQL is reported when the batch is sent.
    pub fn queue(&mut self, sql: impl Into<String>, params: impl Params) -> Result<()> {
        self.push(&sql.into(), params)
    }

    /// Does the same as [`queue`](Batch::queue), without a copy of a text that is repeated.
    pub(crate) fn push(&mut self, sql: &str, params: impl Params) -> Result<()> {
        let params = params.with_values(|values| Ok(OwnedParams::from(values)))?;
        let sql = match self.items.last() {
            Some(last) if *last.sql == *sql => Arc::clone(&last.sql),
            _ => sql.into(),
        };
        self.items.push(BatchItem { sql, params });
        Ok(())
    }

    /// Returns the number of queued statements.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Reports whether the batch has no statements.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns a batch of the statements that have these indexes.
    pub(super) fn select(&self, indexes: &[usize]) -> Batch {
        let items = indexes.iter().filter_map(|index| self.items.get(*index));
        Batch {
            items: items.cloned().collect(),
            stops_at_error: self.stops_at_error,
        }
    }

    pub(crate) fn items(&self) -> &[BatchItem] {
        &self.items
    }
}

/// The results of a batch, in the order of its statements.
///
/// Read each result with the method that fits its statement: [`exec`](BatchResults::exec) for the counts,
/// [`query`](BatchResults::query) for the rows, [`query_row`](BatchResults::query_row) for the first row. After an
/// error, the next call returns the result of the next statement. An error in a transaction fails that: its other statements
/// are not run, and it can only be rolled back, at least to a savepoint. If the connection breaks, all remaining results fail,
/// each with its own outcome. An error in rows that were not read is returned by [`close`](BatchResults::close). Dropping the
/// results reads the remaining ones, and logs a write that has failed among them.
pub struct BatchResults<'c> {
    connection: Held<'c>,
    progress: BatchProgress,
}

/// What the statements of a batch are to their caller.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Batch,
    /// The rows of one call. As after a single statement, dqlite's transaction can go on after its error.
    Rows,
}

/// How far the results of a batch have been read, without the connection that they are read from.
#[derive(Debug)]
pub(crate) struct BatchProgress {
    len: usize,
    left: usize,
    in_rows: bool,
    /// Whether some of the batch was applied for good, or may have been.
    applied: bool,
    /// Whether some of it may have changed the open transaction.
    pending: bool,
    /// Whether the connection returns to its pool after the batch, which rolls back an open transaction.
    rolls_back: bool,
    /// Whether the current rows are those of a statement that may write.
    rows_write: bool,
    /// The first error in rows that the program has not read, and whether their statement may write. It belongs to none of the
    /// later results.
    unread_error: Option<(Error, bool)>,
    /// Whether a result has had an error.
    has_failed: bool,
    /// Whether the program has dropped the remaining results.
    is_dropped: bool,
    pub(super) skipped: Skipped,
}

impl BatchProgress {
    pub(crate) fn new(len: usize, rolls_back: bool) -> Self {
        BatchProgress {
            len,
            left: len,
            in_rows: false,
            applied: false,
            pending: false,
            rolls_back,
            rows_write: false,
            unread_error: None,
            has_failed: false,
            is_dropped: false,
            skipped: Skipped::default(),
        }
    }

    /// Keeps an error in rows that the program has not read.
    pub(crate) fn keep_unread_error(&mut self, connection: &mut Connection, error: Error) {
        if self.rows_write {
            connection.fail_transaction(&error);
        }
        self.unread_error.get_or_insert((error, self.rows_write));
    }

    /// Reports whether some of the batch was applied for good, or may have been.
    pub(crate) fn has_applied(&self) -> bool {
        self.applied
    }

    /// Reports whether some of the batch may have changed the open transaction.
    pub(super) fn has_pending(&self) -> bool {
        self.pending
    }

    pub(crate) fn left(&self) -> usize {
        self.left
    }

    /// Advances to the next result.
    pub(crate) fn step(&mut self, connection: &mut Connection) -> Result<BatchStep> {
        if let Err(error) = self.end_rows(connection) {
            self.keep_unread_error(connection, error);
        }
        if self.left == 0 {
            return Err(Error::new(
                ErrorKind::Misuse,
                "all results of the batch have been read",
            ));
        }
        self.left -= 1;
        let rolls_back_to = connection.course.as_mut().is_some_and(|course| {
            course.begun += 1;
            course.roles.rolls_back_to(course.begun - 1)
        });
        connection.session.await_step();
        let paced = connection.with_paced(|paced, own| paced.next_step(own, &mut self.skipped));
        let step = paced.unwrap_or_else(|| self.skipped.next_step(connection));
        connection.session.end_step(step.is_ok(), self.left == 0);
        let step = step.map_err(|error| self.failed(connection, error))?;
        let in_transaction = connection.in_transaction();
        connection.session.note_applied(in_transaction);
        connection
            .session
            .note_step_succeeded(in_transaction, rolls_back_to);
        match &step {
            BatchStep::Done(result) => {
                (connection.session).report_end(Ok(Some(result.rows_affected)))
            }
            BatchStep::Rows => connection.report_rows(None),
        }
        self.in_rows = matches!(step, BatchStep::Rows);
        self.rows_write = self.in_rows && connection.outcome_after_run() == Outcome::Unknown;
        // The changes of a transaction are applied by its commit, which is a statement without rows too. Those of a
        // statement with rows are applied when all rows have arrived.
        if !self.in_rows {
            self.note_written(connection);
        }
        Ok(step)
    }

    #[cold]
    fn failed(&mut self, connection: &mut Connection, error: Error) -> Error {
        // The statements after this one are reported when their results are asked for.
        let reporter = connection.session.reporter.take();
        let error = connection.batch_failed(error, self.left, !self.is_dropped);
        connection.session.reporter = reporter;
        connection.session.report_end(Err(&error));
        self.applied |= error.outcome() == Outcome::Unknown;
        self.has_failed = true;
        error
    }

    /// Advances to the next result and discards its rows.
    pub(crate) fn exec(&mut self, connection: &mut Connection) -> Result<ExecResult> {
        match self.step(connection)? {
            BatchStep::Done(result) => Ok(result),
            BatchStep::Rows => {
                let mut result = ExecResult::default();
                if connection
                    .session
                    .results()
                    .is_some_and(Results::rows_are_changed_rows)
                {
                    while self.advance(connection)? {
                        result.rows_affected += 1;
                    }
                }
                self.end_rows(connection)?;
                Ok(result)
            }
        }
    }

    /// Advances to the next row of the current result.
    pub(crate) fn advance(&mut self, connection: &mut Connection) -> Result<bool> {
        if !self.in_rows {
            return Ok(false);
        }
        let advanced = connection.advance();
        self.advanced(connection, advanced)
    }

    fn advanced(&mut self, connection: &mut Connection, advanced: Result<bool>) -> Result<bool> {
        self.in_rows = matches!(advanced, Ok(true));
        if let Ok(false) = advanced {
            self.rows_ended(connection);
        }
        advanced.map_err(|error| self.failed(connection, error))
    }

    /// Records that all rows of the current statement have arrived.
    fn rows_ended(&mut self, connection: &Connection) {
        if std::mem::take(&mut self.rows_write) {
            self.note_written(connection);
        }
    }

    fn note_written(&mut self, connection: &Connection) {
        match connection.in_transaction() {
            true => self.pending = true,
            false => self.applied = true,
        }
    }

    /// Like [`Connection::advance_while`].
    pub(crate) fn advance_while(
        &mut self,
        connection: &mut Connection,
        take: &mut dyn FnMut(&Row<'_>) -> bool,
    ) -> Result<bool> {
        if !self.in_rows {
            return Ok(false);
        }
        let advanced = connection.advance_while(take);
        self.advanced(connection, advanced)
    }

    /// Discards the remaining rows of the current result.
    pub(crate) fn end_rows(&mut self, connection: &mut Connection) -> Result<()> {
        // A node stops a query whose rows are closed, but an error among them decides on the statements behind it.
        while self.in_rows && connection.has_unsent() {
            self.advance(connection)?;
        }
        if !std::mem::take(&mut self.in_rows) {
            return Ok(());
        }
        let closed = connection.close_rows();
        closed
            .map(|()| self.rows_ended(connection))
            .map_err(|error| self.failed(connection, error))
    }

    /// Reads the remaining results. Returns the first error among them, with the outcome of the whole batch.
    pub(crate) fn close(&mut self, connection: &mut Connection) -> Result<()> {
        let ended = self.end_rows(connection);
        let unread = self.unread_error.take().map(|(error, _)| error);
        if unread.is_some() && connection.dialect().is_postgres() {
            connection.session.unseen = None;
        }
        let mut first = unread.or(ended.err());
        while self.left > 0 {
            if let Err(error) = self.exec(connection) {
                let number = self.len - self.left;
                first.get_or_insert_with(|| {
                    error.context(format_args!("statement {number} of the batch"))
                });
            }
        }
        let Some(mut error) = first else {
            return Ok(());
        };
        if self.len > 1 {
            error = error.without_token();
        }
        if self.applied && error.outcome() != Outcome::Unknown {
            return Err(error
                .with_outcome(Outcome::Unknown)
                .and("other statements of the batch were applied"));
        }
        if self.pending && !self.rolls_back && connection.can_commit_after(&error) {
            return Err(error.with_outcome(Outcome::Unknown));
        }
        Err(error)
    }

    /// Reads the remaining results within a short time, or closes the connection.
    pub(crate) fn abandon(&mut self, connection: &mut Connection) {
        if let Some((error, may_write)) = self.unread_error.take() {
            connection.session.log_unseen(&error, may_write);
        }
        // Once a call has reported the end of the batch's time or connection, the other results only repeat that.
        let has_failed = self.has_failed;
        self.is_dropped = true;
        let is_news = |error: &Error| {
            !(has_failed && (error.ends_call() || error.kind() == ErrorKind::Disconnected))
        };
        if !self.skipped.is_empty() || connection.has_unsent() {
            connection.limit_reading();
        }
        if connection.has_unsent() {
            let mut first = self.end_rows(connection).err();
            while self.left > 0 {
                first = first.or(self.exec(connection).err());
            }
            if let Some(error) = first.filter(is_news) {
                connection.session.log_unseen(&error, true);
            }
        }
        while !self.skipped.is_empty() && self.left > 0 {
            if let Some(error) = self.exec(connection).err().filter(is_news) {
                connection.note_unseen(&error, true);
            }
        }
        if self.left == 0 && !self.in_rows {
            return;
        }
        self.left = 0;
        let in_rows = std::mem::take(&mut self.in_rows);
        connection.abandon_batch(in_rows, is_news);
    }
}

impl<'c> BatchResults<'c> {
    pub(crate) fn new(connection: Held<'c>, batch: &Batch) -> Self {
        BatchResults {
            progress: BatchProgress::new(batch.len(), matches!(connection, Held::Owned(_))),
            connection,
        }
    }

    pub(super) fn parts(&mut self) -> (&mut BatchProgress, &mut Connection) {
        (&mut self.progress, &mut self.connection)
    }

    /// Returns the number of results that have not been read.
    pub fn left(&self) -> usize {
        self.progress.left()
    }

    /// Returns the counts of the next statement. Its rows, if it has any, are discarded.
    ///
    /// # Errors
    ///
    /// The error of the statement; [`ErrorKind::Misuse`] if no result is left.
    pub fn exec(&mut self) -> Result<ExecResult> {
        self.progress.exec(&mut self.connection)
    }

    /// Returns the rows of the next statement, which are valid until the next result is read. A statement that
    /// returns no rows has none.
    ///
    /// # Errors
    ///
    /// Same as [`exec`](BatchResults::exec).
    pub fn query(&mut self) -> Result<BatchRows<'_, 'c>> {
        self.progress.step(&mut self.connection)?;
        Ok(BatchRows { results: self })
    }

    /// Returns the first row of the next statement, converted to `T`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoRows`] if there is none; otherwise the same as [`exec`](BatchResults::exec).
    pub fn query_row<T>(&mut self) -> Result<T>
    where
        T: for<'r> FromRow<'r>,
    {
        let mut rows = self.query()?;
        let row = match rows.next()? {
            Some(row) => row.read::<T>(),
            None => return Err(self.connection.no_row()),
        };
        // Before the rows are closed, which forgets whether the statement wrote.
        let row = row.map_err(|error| error.with_run_outcome(self.connection.outcome_after_run()));
        self.progress.end_rows(&mut self.connection)?;
        row
    }

    /// Reads the remaining results.
    ///
    /// # Errors
    ///
    /// The first error among them. Its outcome describes the whole batch: `Unknown` if another statement was applied,
    /// since sending the batch again would apply that one twice, or if it is in a transaction that can still be
    /// committed.
    pub fn close(mut self) -> Result<()> {
        self.progress.close(&mut self.connection)
    }
}

impl Drop for BatchResults<'_> {
    fn drop(&mut self) {
        self.progress.abandon(&mut self.connection);
    }
}

impl std::fmt::Debug for BatchResults<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BatchResults")
            .field("left", &self.left())
            .finish_non_exhaustive()
    }
}

/// The rows of one statement of a batch.
#[derive(Debug)]
pub struct BatchRows<'r, 'c> {
    results: &'r mut BatchResults<'c>,
}

impl<'r, 'c> BatchRows<'r, 'c> {
    /// Returns an iterator that converts the remaining rows to `T`: `rows.typed::<(i64, String)>()`. It ends after
    /// the first error.
    pub fn typed<T>(mut self) -> impl Iterator<Item = Result<T>> + use<'r, 'c, T>
    where
        T: for<'a> FromRow<'a>,
    {
        let mut failed = false;
        let outcome = self.results.connection.outcome_after_run();
        std::iter::from_fn(move || {
            if failed {
                return None;
            }
            let row = self.next().transpose()?.and_then(|row| {
                let read = row.read();
                read.map_err(|error| error.with_run_outcome(outcome))
            });
            failed = row.is_err();
            Some(row)
        })
    }

    /// Returns the columns.
    pub fn columns(&self) -> &Columns {
        self.results.connection.columns()
    }

    /// Returns the result of a statement that returns no rows; zeros for one that returns rows.
    pub fn result(&self) -> ExecResult {
        self.results.connection.written()
    }

    /// Returns the next row, which is valid until the next call; `None` after the last one.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that broke the connection.
    #[expect(clippy::should_implement_trait, reason = "a row borrows from the rows")]
    pub fn next(&mut self) -> Result<Option<Row<'_>>> {
        let BatchResults {
            connection,
            progress,
        } = &mut *self.results;
        let advanced = progress.advance(connection)?;
        Ok(advanced.then(|| {
            connection
                .row()
                .with_outcome(connection.outcome_after_run())
        }))
    }
}

impl Connection {
    /// Sends all statements of a batch at once; see [`Pool::send_batch`](crate::Pool::send_batch).
    ///
    /// # Errors
    ///
    /// The error that kept the batch from being sent.
    pub fn send_batch(&mut self, batch: &Batch) -> Result<BatchResults<'_>> {
        self.start_batch(batch)?;
        Ok(BatchResults::new(Held::Borrowed(self), batch))
    }

    pub(crate) fn start_batch(&mut self, batch: &Batch) -> Result<()> {
        self.try_start_batch(batch, Purpose::Batch)
            .map_err(|error| match error.item() {
                Some(index) => error.context(format_args!("statement {} of the batch", index + 1)),
                None => error,
            })
    }

    /// Like [`start_batch`](Connection::start_batch). The message does not name the statement: [`Error::item`] does.
    pub(super) fn try_start_batch(&mut self, batch: &Batch, purpose: Purpose) -> Result<()> {
        self.report_batch(batch.items());
        let sent = self.send_statements(batch, purpose);
        sent.inspect_err(|error| self.report_rest(Some(error)))
    }

    fn send_statements(&mut self, batch: &Batch, purpose: Purpose) -> Result<()> {
        self.course = None;
        for (index, item) in batch.items().iter().enumerate() {
            (self.check_counters(&item.sql)).map_err(|error| error.with_item(index))?;
        }
        if (self.session.transaction != TransactionState::Sound || self.session.unseen.is_some())
            && self.begin_after_failure(batch)?
        {
            return Ok(());
        }
        if self.session.begins() {
            // Whether the batch runs in a transaction decides which of its statements may be retried.
            let (deadline, now) = self.begin_run()?;
            self.run_until(deadline, now, &Text::none(), Reads::Whole, |_, _| Ok(()))?;
            self.next_call = Some(deadline);
        }
        let open = self
            .session
            .lease
            .as_mut()
            .filter(|one| one.in_transaction());
        let by_savepoint = open.map(Lease::was_begun_by_savepoint);
        let is_dqlite = !self.dialect().is_postgres();
        let roles = match is_dqlite {
            true => Roles::of(batch.items(), self.session.texts(), by_savepoint),
            false => Roles::default(),
        };
        let fails_transaction = is_dqlite && purpose == Purpose::Batch;
        self.session.write_of_batch = self.session.first_write(batch.items());
        let started = self.start_reading(&Text::none(), |session, call| {
            let (items, stops) = (batch.items(), batch.stops_at_error);
            if roles.need_parts(session, fails_transaction && batch.len() > 1)
                || pacing::first_part(items, session) < items.len()
            {
                return Paced::start(items, (&roles, stops), session, call).map(Some);
            }
            pacing::start(items, stops, session, call).map(|()| None)
        });
        self.session.write_of_batch = None;
        let paced = started?;
        self.session.note_batch_settings(batch.items());
        let may_end = |item: &BatchItem, by_savepoint| {
            let facts = self.session.texts().facts_of(&item.sql);
            // INSERT OR ROLLBACK ends the transaction if it fails, and the statements after it are then applied at once.
            facts.may_end_transaction(by_savepoint) || facts.names_rollback
        };
        // If the batch is sent outside of a transaction, all of it may be applied.
        let may_end = by_savepoint.is_none_or(|by_savepoint| {
            // Many batches repeat one statement, which is looked up once.
            let mut equals = batch
                .items()
                .chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql));
            equals.any(|equal| may_end(&equal[0], by_savepoint))
        });
        self.session.batch_may_end = Some(may_end);
        if fails_transaction || paced.is_some() {
            self.course = Some(Box::new(Course {
                paced,
                roles,
                begun: 0,
                fails_transaction,
            }));
        }
        Ok(())
    }

    /// Handles a batch for a transaction that may be lost or have failed. Returns true if it is to be sent in parts, from the
    /// statement that ends that state, and false if it is sent as usual.
    #[cold]
    fn begin_after_failure(&mut self, batch: &Batch) -> Result<bool> {
        let verified = self.verify_transaction(self.next_deadline());
        let is_dqlite = !self.dialect().is_postgres();
        let by_savepoint = (self.session.lease.as_mut()).is_some_and(Lease::was_begun_by_savepoint);
        let roles = Roles::of(batch.items(), self.session.texts(), Some(by_savepoint));
        match (self.session.transaction.lost(), self.unseen_error()) {
            (Some(_), _) if roles.has_rollback() => {}
            (Some(lost), _) => return Err(lost.error()),
            (None, Some(error)) if is_dqlite && !batch.is_empty() => {
                verified?;
                if !roles.has_way_out() {
                    return Err(self.session.judge(&Text::none(), error));
                }
            }
            (None, _) => return verified.map(|()| false),
        }
        self.session.pool.check_open()?;
        (self.reading, self.next_call, self.scan) = (self.deadline, None, None);
        self.cancel.set_reading(true);
        self.course = Some(Box::new(Course {
            paced: Some(Paced::new(batch.items(), &roles, true)),
            roles,
            begun: 0,
            fails_transaction: is_dqlite,
        }));
        Ok(true)
    }

    /// Calls `then` if the batch is sent in parts.
    fn with_paced<R>(&mut self, then: impl FnOnce(&mut Paced, &mut Connection) -> R) -> Option<R> {
        let mut paced = self.course.as_mut()?.paced.take()?;
        let result = then(&mut paced, self);
        if let Some(course) = &mut self.course {
            course.paced = Some(paced);
        }
        Some(result)
    }

    fn has_unsent(&self) -> bool {
        let paced = self.course.as_ref().and_then(|one| one.paced.as_ref());
        paced.is_some_and(|paced| paced.has_unsent())
    }

    /// Returns the command tag of the statement that has ended last. It is empty if the session was lost.
    pub(crate) fn command_tag(&mut self) -> Result<&[u8]> {
        let Some(lease) = self.session.lease.as_mut() else {
            let tag = self.session.answer.as_deref().map(Answer::command_tag);
            return tag
                .unwrap_or(Some(&[]))
                .ok_or_else(without_postgres_protocol);
        };
        let protocol = lease.session()?.postgres_protocol();
        Ok(protocol
            .ok_or_else(without_postgres_protocol)?
            .command_tag())
    }

    /// Reports whether the program may continue the open transaction after an error, and commit what other statements
    /// have done in it. An error of PostgreSQL or in a batch fails the transaction, and a retryable one asks for its rollback.
    pub(crate) fn can_commit_after(&self, error: &Error) -> bool {
        self.is_open_on_server()
            && self.session.transaction.lost().is_none()
            && self.session.unseen.is_none()
            && error.sqlstate().is_none()
            && !error.is_retryable()
    }

    /// Returns the error of a statement of a batch, `left` results of which have not been read.
    ///
    /// A transaction ends when its node loses the leadership. The results of the other statements are then read
    /// first: they decide whether something was applied, and are lost with the connection.
    #[cold]
    fn batch_failed(&mut self, error: Error, left: usize, is_seen: bool) -> Error {
        let is_over = error.kind() == ErrorKind::NotLeader && self.is_open_on_server();
        if is_over && self.session.transaction.lost().is_none() {
            if left > 0 {
                self.abandon_batch(false, |_| false);
            }
            self.lose_transaction();
        }
        if (self.course.as_ref()).is_some_and(|course| course.fails_transaction) {
            (self.session).note_step_failed(&error, self.is_open_on_server(), is_seen);
        }
        let error = self.session.judge(&Text::none(), error);
        self.with_paced(|paced, connection| paced.note_failed(connection, &error));
        error
    }
}
