//! Transactions, savepoints, and the helper that retries a whole transaction.
//!
//! A session counts how often a transaction has ended, as far as the server reports it. So a body that has ended its
//! own transaction is not run again, even if another one is open by then, and the commit after it is an error. A body
//! that sends a COMMIT itself and gets no response is not run again either.

use std::ops::{Deref, DerefMut};

use crate::connection::Connection;
use crate::connection::bounds::KeepsDeadline;
use crate::connection::retry::Attempts;
use crate::connection::rows::Held;
use crate::connection::transaction_state::{AUTOCOMMIT_ERROR, Begun};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::sql::{Dialect, Facts, Keyword, Text, TransactionMode};

/// A transaction. It can do everything that a [`Connection`] can, and is rolled back if it is dropped without
/// [`commit`](Transaction::commit).
///
/// If the connection breaks or the leader changes, the transaction is lost: nothing of it was applied, its statements
/// fail, and a new one must be begun ([`Pool::transaction`](crate::Pool::transaction) does that).
#[derive(Debug)]
#[must_use = "a transaction is rolled back when it is dropped"]
pub struct Transaction<'c> {
    connection: Held<'c>,
    open: bool,
}

impl std::fmt::Debug for Held<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        (**self).fmt(f)
    }
}

pub(crate) fn begin(connection: &mut Connection, mode: TransactionMode) -> Result<()> {
    check_none_open(connection)?;
    if connection.begin_later()? {
        return Ok(());
    }
    let mode = match (connection.dialect(), mode) {
        (Dialect::Postgres | Dialect::PostgresEscaping, _) => TransactionMode::Deferred,
        (Dialect::Sqlite, TransactionMode::Configured) => {
            connection.session.pool.config.dqlite.transaction_mode
        }
        (Dialect::Sqlite, mode) => mode,
    };
    let facts = match mode {
        TransactionMode::Deferred => Facts::BEGIN,
        _ => Facts::BEGIN_LOCKED,
    };
    let was_unused = connection.session.is_unused;
    send_begin(connection, &Text::known(mode.statement(), facts))?;
    connection.session.is_unused = was_unused && mode == TransactionMode::Deferred;
    Ok(())
}

/// Begins a transaction of PostgreSQL whose BEGIN names `characteristics`, such as `ISOLATION LEVEL SERIALIZABLE`.
pub(crate) fn begin_as(connection: &mut Connection, characteristics: &str) -> Result<()> {
    check_none_open(connection)?;
    let sql = format!("BEGIN {characteristics}");
    send_begin(connection, &Text::new(&sql))?;
    // An unused transaction may be begun again, by a plain BEGIN.
    connection.session.is_unused = false;
    Ok(())
}

fn check_none_open(connection: &mut Connection) -> Result<()> {
    if connection.in_transaction() && connection.session.transaction.lost().is_none() {
        return Err(Error::new(
            ErrorKind::Misuse,
            "a transaction is open already; use a savepoint",
        ));
    }
    connection.session.unseen = None;
    Ok(())
}

fn send_begin(connection: &mut Connection, sql: &Text<'_>) -> Result<()> {
    if let Err(error) = connection.exec_text(sql, ()) {
        // It may have run before the call ended. The caller's next statement must not become a part of it.
        if connection.session.transaction.lost().is_none() {
            connection.roll_back();
        }
        return Err(error.into_rolled_back());
    }
    connection.session.note_begun();
    Ok(())
}

impl Connection {
    /// Begins a transaction. Dropping it rolls it back.
    ///
    /// On PostgreSQL BEGIN is sent together with the first statement, so that statement returns any error of BEGIN.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if one is open already (see [`Transaction::savepoint`]); otherwise the same as
    /// [`exec`](Connection::exec). The outcome is never `Unknown`, since beginning a transaction applies nothing.
    pub fn begin(&mut self, mode: TransactionMode) -> Result<Transaction<'_>> {
        begin(self, mode)?;
        Ok(Transaction::new(Held::Borrowed(self)))
    }

    /// Reports whether a rollback undoes everything since the transaction was begun. A statement of the program may
    /// have ended it, and what was done after that stays.
    pub(crate) fn rollback_undoes_all(&mut self) -> bool {
        self.can_be_undone()
    }

    pub(crate) fn into_transaction(
        mut self,
        mode: TransactionMode,
    ) -> Result<Transaction<'static>> {
        begin(&mut self, mode)?;
        Ok(Transaction::new(Held::Owned(Box::new(self))))
    }

    /// Runs `body` in a transaction. Commits it if `body` returns `Ok`, and rolls it back otherwise.
    ///
    /// The whole transaction is retried, after a pause with jitter and until the deadline, if the database was busy,
    /// or if the leader or the connection was lost **before the commit was sent**: nothing was applied then. So
    /// `body` may run several times, and should do nothing outside of the database that must not be done twice. A
    /// commit whose outcome is unknown is not retried.
    ///
    /// ```no_run
    /// # use quorate::{Pool, Result, TransactionMode};
    /// fn transfer(pool: &Pool, from: i64, to: i64, amount: i64) -> Result<bool> {
    ///     pool.transaction(TransactionMode::Immediate, |tx| {
    ///         let balance: i64 = tx.query_row("SELECT balance FROM account WHERE id = ?", [from])?;
    ///         if balance < amount {
    ///             return Ok(false);
    ///         }
    ///         let change = "UPDATE account SET balance = balance + ? WHERE id = ?";
    ///         tx.exec(change, (-amount, from))?;
    ///         tx.exec(change, (amount, to))?;
    ///         Ok(true)
    ///     })
    /// }
    /// ```
    ///
    /// To abort a transaction with your own error type, use [`try_transaction`](Connection::try_transaction).
    ///
    /// # Errors
    ///
    /// The error that `body` returns, or the error of the commit. The outcome of an error from `body` is `Unknown` if
    /// something that it did may have been applied, because `body` or an error has ended the transaction early. It is
    /// never `Unknown` otherwise, whatever the outcome of the failed statement was.
    pub fn transaction<T>(
        &mut self,
        mode: TransactionMode,
        body: impl FnMut(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        retry(self, mode, body, |_, error| (error, None))
    }

    /// Like [`transaction`](Connection::transaction), with your own error type: any type that an [`Error`] converts
    /// into, such as `Box<dyn std::error::Error>`, `anyhow::Error` or an enum.
    ///
    /// The whole transaction is retried if the last call that `body` made on the database failed with a transient
    /// error.
    ///
    /// ```no_run
    /// # use quorate::{Pool, TransactionMode};
    /// #[derive(Debug)]
    /// enum Refusal {
    ///     TooPoor(i64),
    ///     Database(quorate::Error),
    /// }
    ///
    /// impl From<quorate::Error> for Refusal {
    ///     fn from(error: quorate::Error) -> Self {
    ///         Refusal::Database(error)
    ///     }
    /// }
    ///
    /// fn pay(pool: &Pool, from: i64, amount: i64) -> Result<(), Refusal> {
    ///     pool.try_transaction(TransactionMode::Immediate, |tx| {
    ///         let balance: i64 = tx.query_row("SELECT balance FROM account WHERE id = ?", [from])?;
    ///         if balance < amount {
    ///             return Err(Refusal::TooPoor(balance));
    ///         }
    ///         tx.exec("UPDATE account SET balance = balance - ? WHERE id = ?", (amount, from))?;
    ///         Ok(())
    ///     })
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// The error that `body` returns, unchanged, after the transaction was rolled back; or the error of the commit.
    /// If something that `body` did may have been applied, because it has ended the transaction itself, an [`Error`]
    /// that says so is returned instead.
    pub fn try_transaction<T, E: From<Error>>(
        &mut self,
        mode: TransactionMode,
        body: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        // The reason of such an error cannot be seen, so the last call of the body decides whether the transaction is
        // retried.
        retry(self, mode, body, |connection, error| {
            let last = connection.session.last_error.take();
            let given_up = || {
                let text = "the application abandoned the transaction";
                Error::new(ErrorKind::Misuse, text)
            };
            (last.unwrap_or_else(given_up), Some(error))
        })
    }
}

impl<'c> Transaction<'c> {
    fn new(connection: Held<'c>) -> Self {
        Transaction {
            connection,
            open: true,
        }
    }

    /// Commits the transaction.
    ///
    /// # Errors
    ///
    /// With the outcome `Rejected` or `NotSent`, nothing was applied. This includes a commit that PostgreSQL turns into
    /// a rollback, because of an earlier error in the transaction. With `Unknown` (the connection broke, the deadline
    /// passed, leadership was lost, or a statement had already ended the transaction), either all changes may have been
    /// applied, or none.
    pub fn commit(mut self) -> Result<()> {
        self.open = false;
        commit(&mut self.connection)
    }

    /// Rolls back the transaction. Its changes are undone whatever this call returns: if the server does not respond,
    /// the connection is closed, and the server then rolls back.
    ///
    /// # Errors
    ///
    /// The error that kept the server from responding.
    pub fn rollback(mut self) -> Result<()> {
        self.open = false;
        rollback(&mut self.connection)
    }

    /// Sets a savepoint, so that later changes can be rolled back without rolling back the whole transaction.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn savepoint(&mut self) -> Result<Savepoint<'_>> {
        Savepoint::set(&mut self.connection, 1)
    }
}

impl Deref for Transaction<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl DerefMut for Transaction<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        &mut self.connection
    }
}

impl AsMut<Connection> for Transaction<'_> {
    fn as_mut(&mut self) -> &mut Connection {
        self
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if self.open {
            self.connection.roll_back();
        }
    }
}

/// A savepoint within a transaction. It can do everything that a [`Connection`] can, and is rolled back if it is
/// dropped without [`release`](Savepoint::release).
#[derive(Debug)]
#[must_use = "a savepoint is rolled back when it is dropped"]
pub struct Savepoint<'t> {
    connection: &'t mut Connection,
    depth: u32,
    open: bool,
}

impl<'t> Savepoint<'t> {
    fn set(connection: &'t mut Connection, depth: u32) -> Result<Self> {
        set_savepoint(connection, depth)?;
        Ok(Savepoint {
            connection,
            depth,
            open: true,
        })
    }

    /// Sets a savepoint where the depth is not known. SQL takes a name for the last savepoint that has it.
    #[cfg(feature = "postgres")]
    pub(crate) fn innermost(connection: &'t mut Connection) -> Result<Self> {
        Savepoint::set(connection, 0)
    }

    /// Sets a savepoint within this one.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn savepoint(&mut self) -> Result<Savepoint<'_>> {
        Savepoint::set(self.connection, self.depth + 1)
    }

    /// Releases the savepoint. The changes made since it was set remain part of the transaction.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn release(mut self) -> Result<()> {
        self.open = false;
        release_savepoint(self.connection, self.depth)
    }

    /// Rolls back the changes made since the savepoint.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::exec`].
    pub fn rollback(mut self) -> Result<()> {
        self.undo()
    }

    fn undo(&mut self) -> Result<()> {
        self.open = false;
        undo_savepoint(self.connection, self.depth)
    }
}

impl Deref for Savepoint<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection
    }
}

impl DerefMut for Savepoint<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection
    }
}

impl AsMut<Connection> for Savepoint<'_> {
    fn as_mut(&mut self) -> &mut Connection {
        self
    }
}

impl Drop for Savepoint<'_> {
    fn drop(&mut self) {
        if self.open && self.connection.session.transaction.lost().is_none() {
            self.connection.drop_savepoint(self.depth);
        }
    }
}

/// Commits the transaction, and rolls it back if that fails.
pub(crate) fn commit(connection: &mut Connection) -> Result<()> {
    if connection.has_ended_transaction() {
        return Err(Error::new(
            ErrorKind::Database,
            "the transaction has ended before this commit, because a statement in it ended it; the statements after that \
             one were applied",
        )
        .with_outcome(Outcome::Unknown));
    }
    if connection.end_unsent("COMMIT")? {
        return Ok(());
    }
    let error = match connection.exec_text(&Text::commit(), ()) {
        Ok(_) => {
            connection.session.begun = Begun::No;
            return Ok(());
        }
        Err(error) => error,
    };
    // A statement has committed a part before, of which the token does not tell.
    let error = match connection.session.begun {
        Begun::Ended => error.without_token(),
        _ => error,
    };
    connection.roll_back();
    if error.code() == Some(AUTOCOMMIT_ERROR) {
        // SQLite has rolled back by itself (INSERT OR ROLLBACK, RAISE, a full disk), and the statements after that
        // were applied at once.
        return Err(error.with_outcome(Outcome::Unknown).context(
            "an earlier error has ended the transaction, and statements since then were applied",
        ));
    }
    Err(error)
}

/// Rolls back, and closes the connection if the server does not respond.
pub(crate) fn rollback(connection: &mut Connection) -> Result<()> {
    if connection.end_unsent("ROLLBACK")? {
        return Ok(());
    }
    let rolled_back = connection.exec_text(&Text::rollback(), ()).map(|_| ());
    match rolled_back {
        Ok(()) => connection.session.begun = Begun::No,
        Err(_) => connection.roll_back(),
    }
    rolled_back
}

/// Sets savepoint number `depth`.
pub(crate) fn set_savepoint(connection: &mut Connection, depth: u32) -> Result<()> {
    run_own(connection, about_savepoint(Keyword::Savepoint, depth))
}

/// Keeps the changes since savepoint number `depth`.
pub(crate) fn release_savepoint(connection: &mut Connection, depth: u32) -> Result<()> {
    run_own(connection, about_savepoint(Keyword::Release, depth))
}

/// Undoes the changes since savepoint number `depth`, and removes it.
pub(crate) fn undo_savepoint(connection: &mut Connection, depth: u32) -> Result<()> {
    let mut statements = undo_statements(depth).into_iter();
    statements.try_for_each(|statement| run_own(connection, statement))
}

/// Returns the statements that undo the changes since savepoint number `depth`, and remove it.
pub(super) fn undo_statements(depth: u32) -> [(String, Facts); 2] {
    [Keyword::Rollback, Keyword::Release].map(|keyword| about_savepoint(keyword, depth))
}

fn about_savepoint(keyword: Keyword, depth: u32) -> (String, Facts) {
    let words = match keyword {
        Keyword::Savepoint => "SAVEPOINT",
        Keyword::Release => "RELEASE",
        _ => "ROLLBACK TO",
    };
    let name = format!("quorate_{depth}");
    (
        format!("{words} {name}"),
        Facts::of_savepoint(keyword, &name),
    )
}

fn run_own(connection: &mut Connection, (sql, facts): (String, Facts)) -> Result<()> {
    connection
        .exec_text(&Text::known(&sql, facts), ())
        .map(drop)
}

/// Runs a transaction until it is committed or has failed for good. `judge` returns the [`Error`] that decides about
/// a retry, and the error of the body if that is another one.
fn retry<T, E: From<Error>>(
    connection: &mut Connection,
    mode: TransactionMode,
    mut body: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    judge: impl Fn(&mut Connection, E) -> (Error, Option<E>),
) -> Result<T, E> {
    let guard = KeepsDeadline::new(connection);
    let connection = &mut *guard.connection;
    let mut attempts = Attempts::start(connection);
    let mut own;
    let result = loop {
        own = None;
        let done = begin(connection, mode).and_then(|()| {
            connection.session.is_repeated = true;
            let done = run_body(connection, &mut body).map_err(|error| {
                let (error, kept) = judge(connection, error);
                own = kept;
                error
            });
            end(connection, done)
        });
        match done {
            Ok(value) => break Ok(value),
            Err(error) => {
                if let Err(error) = attempts.again(connection, error) {
                    break Err(error);
                }
            }
        }
    };
    result.map_err(|error| match own {
        // The program cannot know that something may have been applied.
        Some(own) if error.outcome() != Outcome::Unknown => own,
        _ => E::from(error),
    })
}

/// Runs code of the program in the transaction that has begun, which is rolled back if that code panics.
pub(super) fn run_body<R>(
    connection: &mut Connection,
    body: impl FnOnce(&mut Transaction<'_>) -> R,
) -> R {
    let mut transaction = Transaction::new(Held::Borrowed(connection));
    let done = body(&mut transaction);
    transaction.open = false;
    done
}

/// Ends an attempt whose body has returned `done`: commits, or rolls back. An error has the outcome of the whole
/// transaction.
pub(crate) fn end<T>(connection: &mut Connection, done: Result<T>) -> Result<T> {
    let error = match done {
        Ok(value) => return commit(connection).map(|()| value),
        Err(error) => error,
    };
    let undone = connection.rollback_undoes_all();
    connection.roll_back();
    Err(match undone {
        true if error.kind() == ErrorKind::Constraint && error.outcome() == Outcome::Unknown => {
            error.with_outcome(Outcome::Rejected)
        }
        true => error.into_rolled_back(),
        false => error.with_outcome(Outcome::Unknown),
    })
}
