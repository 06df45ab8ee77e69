//! One statement with many sets of parameters, which are sent in several batches.

use std::iter::repeat_n;
use std::sync::Arc;

use crate::connection::Connection;
use crate::connection::batch::{Batch, BatchProgress, BatchResults, Purpose};
use crate::connection::bounds::KeepsDeadline;
use crate::connection::rows::Held;
use crate::connection::transaction::{begin, end, run_body};
use crate::connection::trip::Trip;
use crate::error::{Error, ErrorKind, Outcome, Result, RowOutcome, RowOutcomes};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::driver::{BatchStep, ExecResult, Results};
use crate::sql::{Dialect, Text, TransactionMode};
use crate::value::ValueRef;
use crate::value::params::{Params, ParamsRef};

/// The number of statements that [`Connection::exec_many`] sends to dqlite at once.
const AT_ONCE: usize = 256;

/// A round trip takes no further row once its values have so many bytes.
const PART_SIZE: usize = 4 * 1024 * 1024;

/// What has become of the batches so far. The bindings send theirs through it too.
#[derive(Debug, Default)]
pub(crate) struct Many {
    /// The number of statements in the batches that have succeeded.
    pub(crate) statements: u64,
    /// The number of the statement that has failed first, counted from 1.
    pub(crate) failed: Option<u64>,
    pub(crate) result: ExecResult,
    /// The number of rows that were returned, other than changed ones.
    pub(crate) returned: u64,
    /// Whether something was applied that no rollback undoes, or may have been.
    pub(crate) applied: bool,
    /// Whether something was written in the open transaction.
    pub(crate) pending: bool,
    /// Whether the caller rolls back after any error.
    pub(crate) rolls_back: bool,
    /// Whether [`send_each`](Many::send_each) must not let sets share a request.
    pub(crate) separately: bool,
}

impl Many {
    /// Sends a batch and reads all its results. Returns the first error, with the outcome of all batches together and,
    /// on Picodata, that of each row.
    pub(crate) fn send(&mut self, connection: &mut Connection, batch: &Batch) -> Result<()> {
        match batch.items() {
            [first, rest @ ..] if rest.iter().all(|item| Arc::ptr_eq(&item.sql, &first.sql)) => {
                self.reported(connection, &first.sql, batch.len(), |many, connection| {
                    let sent = many.try_send_rows(connection, &first.sql, batch);
                    sent.map_err(|error| many.with_outcome(connection, error))
                })
            }
            // Different statements have a report each.
            _ => {
                let sent = self.try_send(connection, batch);
                sent.map_err(|error| self.with_outcome(connection, error))
            }
        }
    }

    /// Sends a batch whose statements are all `sql`. They go one at a time while the error of one may end the transaction,
    /// after which dqlite would commit those behind it.
    fn try_send_rows(
        &mut self,
        connection: &mut Connection,
        sql: &str,
        batch: &Batch,
    ) -> Result<()> {
        if batch.len() == 1
            || connection.dialect() != Dialect::Sqlite
            || !connection.is_open_on_server()
        {
            return self.try_send(connection, batch);
        }
        let guard = KeepsDeadline::new(connection);
        let connection = &mut *guard.connection;
        connection.deadline = Some(connection.next_deadline());
        let mut sent = 0;
        while sent + 1 < batch.len() && connection.may_roll_back(sql)? {
            self.try_send(connection, &batch.select(&[sent]))?;
            sent += 1;
        }
        match sent {
            0 => self.try_send(connection, batch),
            _ => self.try_send(
                connection,
                &batch.select(&Vec::from_iter(sent..batch.len())),
            ),
        }
    }

    /// Sends one statement with this number of sets of parameters, and reports them together.
    fn reported(
        &mut self,
        connection: &mut Connection,
        sql: &str,
        sets: usize,
        send: impl FnOnce(&mut Many, &mut Connection) -> Result<()>,
    ) -> Result<()> {
        let before = self.result.rows_affected;
        connection.report_steps(sql, sets);
        let sent = send(self, connection);
        let changed = self.result.rows_affected - before;
        connection.report_steps_end(sent.as_ref().map(|()| Some(changed)));
        sent
    }

    /// Like [`send`](Many::send), for one statement with each of the sets. Rows are discarded. Where the server can, all
    /// sets share one request, so that an error undoes them together.
    pub(crate) fn send_each(
        &mut self,
        connection: &mut Connection,
        sql: &str,
        sets: &[&[ValueRef<'_>]],
    ) -> Result<()> {
        self.reported(connection, sql, sets.len(), |many, connection| {
            many.try_send_each(connection, sql, sets)
        })
    }

    fn try_send_each(
        &mut self,
        connection: &mut Connection,
        sql: &str,
        sets: &[&[ValueRef<'_>]],
    ) -> Result<()> {
        let text = &Text::new(sql);
        let done = match self.separately {
            true => Ok(None),
            false => connection.run(text, |session, call| match session.typed_params() {
                Some(session) => session.exec_each(text, sets, call),
                None => Ok(None),
            }),
        };
        match done {
            Ok(Some(result)) => {
                self.statements = self.statements.saturating_add(sets.len() as u64);
                let rows = &mut self.result.rows_affected;
                *rows = rows.saturating_add(result.rows_affected);
                match connection.in_transaction() {
                    true => self.pending = true,
                    false => self.applied = true,
                }
                Ok(())
            }
            Ok(None) => {
                let mut batch = Batch::new();
                let mut sets = sets.iter();
                let queued = sets.try_for_each(|set| batch.push(sql, ParamsRef::Positional(set)));
                queued.map_err(|error| self.with_outcome(connection, error))?;
                self.send(connection, &batch)
            }
            Err(mut error) => {
                if let Some(index) = error.take_item() {
                    let number = self.statements.saturating_add(index as u64 + 1);
                    self.failed = Some(number);
                    error = error.context(format_args!("set {number}"));
                }
                Err(self.with_outcome(connection, error))
            }
        }
    }

    /// Reports whether rows stay written if the caller stops now, for a reason of its own.
    pub(crate) fn stays(&self) -> bool {
        self.applied || self.pending && !self.rolls_back
    }

    fn try_send(&mut self, connection: &mut Connection, batch: &Batch) -> Result<()> {
        let mut trip = Trip::new(batch.len());
        let mut commits_each = self.commits_each(connection);
        let gathered = match commits_each && !batch.stops_at_error {
            true => connection.gather(batch.items(), self.statements == 0, &mut trip),
            false => Ok(None),
        };
        let rows = &mut self.result.rows_affected;
        *rows = rows.saturating_add(trip.changed);
        self.applied |= trip.may_have_written();
        match gathered {
            Ok(None) => self.send_singly(connection, batch, None, &mut trip),
            Ok(Some(remaining)) => {
                for rows in remaining.batches() {
                    self.send_singly(connection, &batch.select(rows), Some(rows), &mut trip);
                    let last = rows.last().and_then(|row| trip.outcomes.get(*row));
                    if last != Some(&RowOutcome::Written) && trip.has_lost_contact() {
                        break;
                    }
                }
            }
            Err(error) => trip.failed(&[], error),
        }
        let Some((index, mut error)) = trip.first_error else {
            self.statements = self.statements.saturating_add(batch.len() as u64);
            return Ok(());
        };
        self.failed = index.map(|index| self.statements.saturating_add(index as u64 + 1));
        // The connection may have had no session before.
        commits_each |= self.commits_each(connection);
        if commits_each {
            error = error.with_row_outcomes(RowOutcomes::new(self.statements, trip.outcomes));
        }
        // A token tells of one statement, not of all.
        Err(match batch.len() {
            1 => error,
            _ => error.without_token(),
        })
    }

    /// Reports whether each row is committed by itself, because the server has no transactions.
    fn commits_each(&self, connection: &Connection) -> bool {
        match connection.session.peek() {
            Some(session) => !session.has_transactions(),
            None => self.applied && !self.pending,
        }
    }

    /// Sends each statement of a batch by itself. `rows` has their indexes in the round trip, if they are a part of it.
    fn send_singly(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
        rows: Option<&[usize]>,
        trip: &mut Trip,
    ) {
        let row = |index| rows.map_or(Some(index), |rows| rows.get(index).copied());
        if let Err(error) = connection.try_start_batch(batch, Purpose::Rows) {
            // After gathered rows, the error is that of the first row that is missing.
            let index = rows.map_or(error.item(), |_| Some(0));
            return trip.failed(index.and_then(row).as_slice(), error);
        }
        let mut results = BatchResults::new(Held::Borrowed(connection), batch);
        let (progress, connection) = results.parts();
        // A program could not simply send all rows again.
        progress.skipped.waits = connection.session.pool.config.postgres.wait_for_cluster;
        for index in 0..batch.len() {
            match self.add_result(progress, connection) {
                Ok(()) => trip.written(row(index).as_slice(), 0),
                Err(error) => trip.failed(row(index).as_slice(), error),
            }
        }
        self.applied |= progress.has_applied();
        self.pending |= progress.has_pending();
    }

    fn add_result(
        &mut self,
        progress: &mut BatchProgress,
        connection: &mut Connection,
    ) -> Result<()> {
        let (total, rows) = match progress.step(connection)? {
            BatchStep::Done(result) => {
                self.result.last_insert_id = result.last_insert_id;
                (&mut self.result.rows_affected, result.rows_affected)
            }
            BatchStep::Rows => {
                let session = connection.session.results();
                let total = match session.is_some_and(Results::rows_are_changed_rows) {
                    true => &mut self.result.rows_affected,
                    false => &mut self.returned,
                };
                let mut rows = 0;
                while progress.advance(connection)? {
                    rows += 1;
                }
                (total, rows)
            }
        };
        *total = total.saturating_add(rows);
        Ok(())
    }

    /// Returns an error that ends the rows, with the outcome of all of them.
    fn with_outcome(&self, connection: &Connection, error: Error) -> Error {
        let error = if self.statements > 0 {
            error.without_token()
        } else {
            error
        };
        match self.applied || self.stays() && connection.can_commit_after(&error) {
            true => error.with_outcome(Outcome::Unknown),
            false => error,
        }
    }

    /// Adds to an error that other rows stay written, if they do.
    pub(crate) fn with_written(&self, error: Error) -> Error {
        match self.applied {
            true => error.and("other rows were written"),
            false => error,
        }
    }
}

impl Connection {
    /// Runs a statement once with each set of parameters, a few hundred in one round trip: the fast way to write many
    /// rows. Returns the number of changed rows.
    ///
    /// All rows are written, or none: outside of a transaction, it begins one for them. It does not retry that
    /// transaction, because `rows` can be iterated only once. [`Pool::transaction`](crate::Pool::transaction) does:
    ///
    /// ```no_run
    /// # use quorate::{Pool, Result, TransactionMode};
    /// fn store(pool: &Pool, fruit: &[(String, i64)]) -> Result<u64> {
    ///     pool.transaction(TransactionMode::Immediate, |tx| {
    ///         let rows = fruit.iter().map(|(name, n)| (name, n));
    ///         tx.exec_many("INSERT INTO fruit VALUES (?, ?)", rows)
    ///     })
    /// }
    /// ```
    ///
    /// The timeout applies to each round trip of 256 rows (the option `rows_in_flight`); BEGIN is sent with the first,
    /// and COMMIT with the last. A [deadline](Connection::set_deadline) applies to all of them together.
    ///
    /// From Picodata 26.1 on, the rows of an INSERT go to the masters of their buckets, many in one statement, over
    /// additional connections of the pool.
    ///
    /// # Errors
    ///
    /// The first error; it names the row, counted from 1. Picodata has no transactions: the rows before that one stay
    /// written, and so may up to 255 rows after it (one less than `rows_in_flight`). Only a row that cannot be sent
    /// keeps the earlier rows of its round trip from being written. [`Error::row_outcomes`] has the outcome of each row.
    ///
    /// If any row was written, the outcome is `Unknown`. The same applies inside your own transaction if it contains
    /// some of the rows and can still be committed, as on dqlite: roll it back.
    pub fn exec_many<P: Params>(
        &mut self,
        sql: impl AsRef<str>,
        rows: impl IntoIterator<Item = P>,
    ) -> Result<u64> {
        // One call: a cancellation between two batches ends it as well.
        let shared = self.cancel.get().filter(|cancel| cancel.is_shared());
        let cancel = shared.cloned();
        let _running = cancel.as_ref().and_then(CancelHandle::enter);
        let own = self.deadline;
        let guard = KeepsDeadline::new(self);
        let connection = &mut *guard.connection;
        connection.deadline = Some(connection.next_deadline());
        let (sql, rows) = (sql.as_ref(), rows.into_iter());
        if connection.in_transaction() {
            return connection.write_many(sql, rows, own, false);
        }
        match begin(connection, TransactionMode::Configured) {
            Ok(()) => {
                let done = run_body(connection, |tx| tx.write_many(sql, rows, own, true));
                end(connection, done)
            }
            // Picodata.
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                connection.write_many(sql, rows, own, false)
            }
            Err(error) => Err(error),
        }
    }

    fn may_roll_back(&mut self, sql: &str) -> Result<bool> {
        // The engine refuses the rows behind a rollback. After a call to learn that, the batch could not step aside (`contending`).
        if self
            .session
            .lease
            .as_mut()
            .is_some_and(|lease| lease.wait_at_node(&Text::new(sql)).is_some())
        {
            return Ok(false);
        }
        self.run(&Text::none(), |session, call| {
            match session.single_writer() {
                Some(writer) => writer.may_roll_back(&Text::new(sql), call),
                None => Ok(false),
            }
        })
    }

    /// `own` is the deadline that the program has set. Without one, the current deadline is that of the first round
    /// trip, and is left as that of the last one.
    fn write_many<P: Params>(
        &mut self,
        sql: &str,
        mut rows: impl Iterator<Item = P>,
        own: Option<Deadline>,
        rolls_back: bool,
    ) -> Result<u64> {
        let mut many = Many {
            rolls_back,
            ..Many::default()
        };
        let at_once = match self.dialect() {
            Dialect::Sqlite => AT_ONCE,
            _ => self.session.pool.config.postgres.rows_in_flight,
        };
        loop {
            // The time that the program takes for its rows does not count.
            let left = std::mem::replace(&mut self.deadline, own).and_then(Deadline::remaining);
            let mut batch = Batch::new();
            let mut part = rows.by_ref().take(at_once);
            let (mut size, mut queued) = (0, Ok(()));
            while size < PART_SIZE
                && queued.is_ok()
                && let Some(params) = part.next()
            {
                queued = params.with_values(|values| {
                    size += values.size();
                    batch.push(sql, values)
                });
            }
            self.deadline = Some(match left {
                Some(left) if own.is_none() && (many.statements == 0 || batch.is_empty()) => {
                    Deadline::after(left)
                }
                _ => self.next_deadline(),
            });
            queued.map_err(|error| {
                let row = many.statements + batch.len() as u64 + 1;
                let mut error = many.with_outcome(self, error);
                if many.commits_each(self) {
                    let unsent = repeat_n(RowOutcome::NotWritten, batch.len() + 1);
                    error = error.with_row_outcomes(RowOutcomes::new(many.statements, unsent));
                }
                many.with_written(error.context(format_args!("row {row}")))
            })?;
            if batch.is_empty() {
                return Ok(many.result.rows_affected);
            }
            many.send(self, &batch).map_err(|error| {
                many.with_written(match many.failed {
                    Some(row) => error.context(format_args!("row {row}")),
                    None => error,
                })
            })?;
        }
    }
}
