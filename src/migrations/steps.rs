//! Applies migrations in steps. A step is one transaction that takes a lock, reads the history, and runs and records what is next.

use refinery_core::error::WrapMigrationError;
use refinery_core::traits::sync::{self, Migrate, Query, Transaction};
use refinery_core::{Migration, Report, Target};

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::migrations::foreign_keys::{self, Orphans};
use crate::migrations::history;
use crate::sql::{Facts, TransactionMode};

/// The key is "refinery" in ASCII.
const LOCK: &str = "SELECT pg_advisory_xact_lock(8243107295981302393)";

/// Runs `work` in a transaction, while no other instance does. It is retried like any other.
pub(super) fn locked<T, E: From<Error>>(
    connection: &mut Connection,
    mut work: impl FnMut(&mut Connection) -> Result<T, E>,
) -> Result<T, E> {
    connection.try_transaction(TransactionMode::Immediate, |transaction| {
        if transaction.dialect().is_postgres() {
            // At a higher level, the history would be that from before the wait.
            transaction.exec("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", ())?;
            transaction.exec(LOCK, ())?;
        }
        work(transaction)
    })
}

/// The arguments of refinery's `Migrate::migrate`.
pub(super) struct Run<'a> {
    pub(super) migrations: &'a [Migration],
    pub(super) abort_divergent: bool,
    pub(super) abort_missing: bool,
    pub(super) grouped: bool,
    pub(super) target: Target,
    pub(super) table: &'a str,
}

enum Failure {
    /// The history does not match the migrations, or cannot be read.
    History(refinery_core::Error),
    Driver(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Driver(error)
    }
}

impl Run<'_> {
    pub(super) fn on(&self, connection: &mut Connection) -> Result<Report, refinery_core::Error> {
        let mut applied = Vec::new();
        match self.apply_all(connection, &mut applied) {
            Ok(()) => Ok(Report::new(applied)),
            Err(Failure::History(error)) => Err(error),
            Err(Failure::Driver(error)) => {
                Err(error).migration_err("error applying migrations", Some(&applied))
            }
        }
    }

    fn apply_all(
        &self,
        connection: &mut Connection,
        applied: &mut Vec<Migration>,
    ) -> Result<(), Failure> {
        if connection.in_transaction() {
            return Err(misuse(
                "migrations have transactions of their own; run them outside of one",
            )
            .into());
        }
        let has_keys = foreign_keys::suspend(connection)?;
        let done = loop {
            match locked(connection, |connection| self.step(connection, has_keys)) {
                Ok((more, is_last)) => {
                    applied.extend(more);
                    if is_last {
                        break Ok(());
                    }
                }
                Err(failure) => break Err(failure),
            }
        };
        if !has_keys {
            return done;
        }
        match (done, foreign_keys::resume(connection)) {
            (done, Ok(())) => done,
            (Err(Failure::Driver(error)), Err(_)) | (_, Err(error)) => {
                let text =
                    "foreign keys may stay off on this connection until it returns to its pool";
                Err(error.and(text).into())
            }
        }
    }

    /// Returns what it has applied, and whether that was all.
    fn step(
        &self,
        connection: &mut Connection,
        has_keys: bool,
    ) -> Result<(Vec<Migration>, bool), Failure> {
        let mut next = self.pending(connection)?;
        let is_fake = matches!(self.target, Target::Fake | Target::FakeVersion(_));
        let is_last = self.grouped || is_fake || next.len() <= 1;
        if !is_last {
            next.truncate(1);
        }
        let is_checked = has_keys && !is_fake && !next.is_empty();
        let orphans = is_checked
            .then(|| Orphans::before(connection))
            .transpose()?;
        let mut applied = Vec::new();
        for migration in &next {
            let report = self.apply(connection, migration, is_fake);
            let report =
                report.map_err(|error| error.context(format_args!("migration {migration}")))?;
            applied.extend_from_slice(report.applied_migrations());
        }
        if let Some(orphans) = orphans {
            let names: Vec<_> = next.iter().map(Migration::to_string).collect();
            (orphans.check(connection))
                .map_err(|error| error.context(format_args!("migration {}", names.join(", "))))?;
        }
        Ok((applied, is_last))
    }

    fn pending(&self, connection: &mut Connection) -> Result<Vec<Migration>, Failure> {
        let pending = Plain::new(connection).get_unapplied_migrations(
            self.migrations,
            self.abort_divergent,
            self.abort_missing,
            self.table,
        );
        let mut pending = pending.map_err(Failure::History)?;
        if let Target::Version(last) | Target::FakeVersion(last) = self.target {
            pending.retain(|migration| migration.version() <= last);
        }
        // The next step would take the second one for applied.
        let mut pairs = pending.iter().zip(pending.iter().skip(1));
        if let Some((one, other)) = pairs.find(|(one, other)| one.version() == other.version()) {
            return Err(misuse(format!(
                "{one} and {other} have the same version; renumber one"
            ))
            .into());
        }
        Ok(pending)
    }

    fn apply(
        &self,
        connection: &mut Connection,
        migration: &Migration,
        is_fake: bool,
    ) -> Result<Report> {
        let Some(sql) = migration.sql() else {
            return Err(misuse("it has no SQL; make it with Migration::unapplied"));
        };
        if !is_fake && Facts::of(sql, connection.dialect()).may_end_transaction(false) {
            return Err(misuse(
                "it would end the transaction that records it; remove its BEGIN, COMMIT and ROLLBACK",
            ));
        }
        let home = self.schema_of_history(connection)?;
        let mut plain = Plain::new(connection);
        let done = sync::migrate(
            &mut plain,
            vec![migration.clone()],
            self.target,
            self.table,
            true,
        );
        // The transaction has no COMMIT of its own, and gets none after this.
        let failure = plain.failure.map(Error::into_rolled_back);
        let report = done.map_err(|error| failure.unwrap_or_else(|| misuse(error.to_string())))?;
        if self.schema_of_history(connection)? != home {
            let text = "it changes the first schema of the search_path, where a new history would begin and all migrations would \
                        run again; give set_migration_table_name the history's name with its schema";
            return Err(misuse(text).with_outcome(Outcome::Rejected));
        }
        Ok(report)
    }

    /// Returns the schema in which refinery creates its table if that lacks it, where PostgreSQL's `search_path` decides.
    fn schema_of_history(&self, connection: &mut Connection) -> Result<Option<String>> {
        if !connection.dialect().is_postgres() || self.table.contains('.') {
            return Ok(None);
        }
        connection.query_row("SELECT pg_catalog.current_schema()::text", ())
    }
}

fn misuse(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Misuse, text)
}

/// Runs refinery's statements in the transaction that is open.
struct Plain<'c> {
    connection: &'c mut Connection,
    /// refinery does not give an error back.
    failure: Option<Error>,
}

impl<'c> Plain<'c> {
    fn new(connection: &'c mut Connection) -> Self {
        Plain {
            connection,
            failure: None,
        }
    }

    /// Runs a text, and takes back its change of PostgreSQL's `search_path`, by which the history is found.
    fn run(&mut self, sql: &str) -> Result<()> {
        const PATH: &str = "SELECT pg_catalog.current_setting('search_path')";
        let connection = &mut *self.connection;
        let is_postgres = connection.dialect().is_postgres();
        let before = is_postgres.then(|| connection.query_row::<String>(PATH, ()));
        let before = before.transpose()?;
        connection.exec(sql, ())?;
        if let Some(path) = before
            && connection.query_row::<String>(PATH, ())? != path
        {
            let restore = "SELECT pg_catalog.set_config('search_path', $1, false)";
            connection.exec(restore, [path])?;
        }
        Ok(())
    }
}

impl Transaction for Plain<'_> {
    type Error = Error;

    fn execute<'a, T: Iterator<Item = &'a str>>(&mut self, mut texts: T) -> Result<usize> {
        let count = texts.try_fold(0, |count, sql| self.run(sql).map(|()| count + 1));
        count.map_err(|error| self.failure.insert(error).copy())
    }
}

impl Query<Vec<Migration>> for Plain<'_> {
    fn query(&mut self, query: &str) -> Result<Vec<Migration>> {
        history::read(self.connection, query)
    }
}

impl Migrate for Plain<'_> {}
