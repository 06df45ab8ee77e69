//! The transactions of a large restore. Each of them is applied once, also if the leader is lost.
//!
//! The table `quorate_restore` has one row: a random number of the restore, and how many transactions it has committed.

use crate::api::restore::source::quoted;
use crate::connection::Connection;
use crate::connection::transaction::Transaction;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::receipts::table::NAME as RECEIPTS;
use crate::sql::TransactionMode;
use crate::value::convert::FromRow;

/// How often a transaction is tried. One that costs the leader its role each time is too large.
const ATTEMPTS: u32 = 8;
/// The condition for the rows of `sqlite_master` that belong to a restore.
const IS_STAGED: &str = "tbl_name GLOB 'quorate_restore*'";

pub(super) type Acquire<'a> = &'a dyn Fn() -> Result<Connection>;

/// Returns the name that a table has until the restore is complete.
pub(super) fn name(number: usize) -> String {
    format!("quorate_restore_{number}")
}

pub(super) struct Staging<'a> {
    acquire: Acquire<'a>,
    database: &'a str,
    connection: Option<Connection>,
    token: i64,
    committed: i64,
    /// Whether the last transaction may have been committed.
    may_be_complete: bool,
}

impl<'a> Staging<'a> {
    pub(super) fn new(acquire: Acquire<'a>, database: &'a str) -> Self {
        Staging {
            acquire,
            database,
            connection: None,
            token: fastrand::i64(..),
            committed: 0,
            may_be_complete: false,
        }
    }

    /// Runs `work` in a transaction, and again if that was lost. The first one fails unless the database is empty.
    pub(super) fn step(
        &mut self,
        work: impl FnMut(&mut Transaction<'_>) -> Result<()>,
    ) -> Result<()> {
        self.run(false, work)
    }

    /// Works like [`step`](Staging::step), and removes the table of the restore.
    pub(super) fn last_step(
        &mut self,
        work: impl FnMut(&mut Transaction<'_>) -> Result<()>,
    ) -> Result<()> {
        self.run(true, work)
    }

    fn run(
        &mut self,
        is_last: bool,
        mut work: impl FnMut(&mut Transaction<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut attempts = 0;
        while let Err(error) = self.attempt(is_last, &mut work) {
            attempts += 1;
            let is_lost = matches!(
                error.kind(),
                ErrorKind::NotLeader | ErrorKind::Disconnected | ErrorKind::Closed
            );
            if !is_lost && !error.is_retryable() {
                return Err(error);
            }
            if attempts == ATTEMPTS {
                return Err(match is_lost {
                    true => error.context(
                        "the leader lost its leadership during each attempt; start the nodes with a higher network latency \
                         setting, or restore to the first node before the others join",
                    ),
                    false => error,
                });
            }
        }
        self.committed += 1;
        Ok(())
    }

    fn attempt(
        &mut self,
        is_last: bool,
        work: &mut dyn FnMut(&mut Transaction<'_>) -> Result<()>,
    ) -> Result<()> {
        // A connection that has failed is not used again.
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => connect(self.acquire)?,
        };
        let mut target = begin(&mut connection)?;
        match progress(&mut target)? {
            Some((token, committed)) if token == self.token && committed > self.committed => {
                return Ok(());
            }
            Some((token, _)) if token == self.token => self.may_be_complete = false,
            None if self.may_be_complete => return Ok(()),
            _ if self.committed == 0 => {
                clear(&mut target, self.database)?;
                target.exec("CREATE TABLE quorate_restore (token, committed)", ())?;
                target.exec("INSERT INTO quorate_restore VALUES (?, 0)", (self.token,))?;
            }
            _ => {
                let message = format!(
                    "another restore into the database {} has begun",
                    self.database
                );
                return Err(Error::new(ErrorKind::Misuse, message));
            }
        }
        target.exec("UPDATE quorate_restore SET committed = committed + 1", ())?;
        if is_last {
            target.exec("DROP TABLE quorate_restore", ())?;
        }
        work(&mut target)?;
        let committed = target.commit();
        self.may_be_complete = is_last
            && committed
                .as_ref()
                .is_err_and(|error| error.outcome() == Outcome::Unknown);
        committed?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Removes what the restore has written before `error`, and returns the error for its caller.
    pub(super) fn abandon(&mut self, error: Error) -> Error {
        if self.may_be_complete {
            return error.with_outcome(Outcome::Unknown);
        }
        self.connection = None;
        let remove = || {
            let mut connection = connect(self.acquire)?;
            let mut target = begin(&mut connection)?;
            if progress(&mut target)?.is_some_and(|(token, _)| token == self.token) {
                drop_staged(&mut target)?;
            }
            target.commit()
        };
        let error = error.with_outcome(Outcome::Rejected);
        match self.committed == 0 || remove().is_ok() {
            true => error,
            false => error
                .context("tables named quorate_restore* are left, which the next restore removes"),
        }
    }
}

/// Returns a connection that takes rows as the file has them.
pub(super) fn connect(acquire: Acquire<'_>) -> Result<Connection> {
    let mut connection = acquire()?;
    // A row may be copied before the row that it refers to, and SQLite, which checks no foreign keys by default, allows
    // files in which that row is missing. Within the transaction, the setting comes too late.
    connection.exec("PRAGMA foreign_keys = OFF", ())?;
    connection.exec("PRAGMA ignore_check_constraints = ON", ())?;
    Ok(connection)
}

pub(super) fn begin(connection: &mut Connection) -> Result<Transaction<'_>> {
    connection.begin(TransactionMode::Immediate)
}

/// Reports whether the database is empty, apart from what an interrupted restore has left.
pub(super) fn is_empty(target: &mut Transaction<'_>) -> Result<bool> {
    let is_interrupted = progress(target)?.is_some();
    // SQLite's own tables cannot be dropped. The table of receipts is all that a program leaves which drops its own.
    let sql = format!(
        "SELECT count(*) FROM sqlite_master WHERE tbl_name NOT GLOB 'sqlite_*' AND tbl_name <> '{RECEIPTS}' \
         AND NOT (? AND {IS_STAGED})"
    );
    let (objects,): (i64,) = target.query_row(sql, (is_interrupted,))?;
    Ok(objects == 0)
}

fn check_empty(target: &mut Transaction<'_>, database: &str) -> Result<()> {
    if !is_empty(target)? {
        let text = format!(
            "the database {database} is not empty: restore into a new one, or use quorate restore --replace"
        );
        return Err(Error::new(ErrorKind::Misuse, text));
    }
    Ok(())
}

/// Fails unless the database [is empty](is_empty), and returns its schema version.
pub(super) fn version_if_empty(connection: &mut Connection, database: &str) -> Result<u32> {
    let mut target = begin(connection)?;
    check_empty(&mut target, database)?;
    let (version,): (i32,) =
        target.query_row("SELECT schema_version FROM pragma_schema_version", ())?;
    target.rollback()?;
    Ok(version.cast_unsigned())
}

/// Fails unless the database [is empty](is_empty), and removes what is left in it.
pub(super) fn clear(target: &mut Transaction<'_>, database: &str) -> Result<()> {
    check_empty(target, database)?;
    target.exec(format!("DROP TABLE IF EXISTS {RECEIPTS}"), ())?;
    drop_staged(target)
}

fn drop_staged(target: &mut Transaction<'_>) -> Result<()> {
    // A virtual table has the page 0, and takes the tables with its data along.
    let sql = format!(
        "SELECT name FROM sqlite_master WHERE type = 'table' AND {IS_STAGED} ORDER BY rootpage"
    );
    for (table,) in rows::<(String,)>(target, &sql)? {
        target.exec(format!("DROP TABLE IF EXISTS {}", quoted(&table)), ())?;
    }
    Ok(())
}

/// Returns the row of the restore that is in progress or was interrupted, if there is one.
fn progress(target: &mut Transaction<'_>) -> Result<Option<(i64, i64)>> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE sql = 'CREATE TABLE quorate_restore (token, committed)'";
    match target.query_row(sql, ())? {
        (0i64,) => Ok(None),
        _ => Ok(rows(target, "SELECT token, committed FROM quorate_restore")?.pop()),
    }
}

pub(super) fn rows<T: for<'r> FromRow<'r>>(
    target: &mut Transaction<'_>,
    sql: &str,
) -> Result<Vec<T>> {
    target.query(sql, ())?.typed().collect()
}
