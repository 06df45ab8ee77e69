//! Applies migrations in steps. A step is one transaction that takes a lock, reads the history, and runs and records what is next.

use refinery_core::error::{Kind, WrapMigrationError};
use refinery_core::traits::sync::{self, Migrate, Query, Transaction};
use refinery_core::{Migration, Report, Target};

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::migrations::{history, script};
use crate::sql::TransactionMode;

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
            // refinery's error about reading the history has no report of the earlier steps.
            Err(Failure::History(error))
                if matches!(error.kind(), Kind::Connection(..)) && !applied.is_empty() =>
            {
                Err(error).migration_err("error applying migrations", Some(&applied))
            }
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
        loop {
            let mut begun = Vec::new();
            let (more, is_last) =
                locked(connection, |connection| self.step(connection, &mut begun)).map_err(
                    |failure| match failure {
                        Failure::Driver(error) if !begun.is_empty() => {
                            with_fate(error, &begun).into()
                        }
                        other => other,
                    },
                )?;
            applied.extend(more);
            if is_last {
                return Ok(());
            }
        }
    }

    /// Returns what it has applied, and whether that was all. `begun` gets the names of the migrations in its transaction.
    fn step(
        &self,
        connection: &mut Connection,
        begun: &mut Vec<String>,
    ) -> Result<(Vec<Migration>, bool), Failure> {
        begun.clear();
        let mut next = self.pending(connection)?;
        let is_fake = matches!(self.target, Target::Fake | Target::FakeVersion(_));
        let is_last = self.grouped || is_fake || next.len() <= 1;
        if !is_last {
            next.truncate(1);
        }
        let mut applied = Vec::new();
        for migration in &next {
            begun.push(migration.to_string());
            // The transaction gets no COMMIT after an error.
            let report = (self.apply(connection, migration)).map_err(|error| {
                error
                    .into_rolled_back()
                    .context(format_args!("migration {migration}"))
            })?;
            applied.extend_from_slice(report.applied_migrations());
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

    fn apply(&self, connection: &mut Connection, migration: &Migration) -> Result<Report> {
        let Some(sql) = migration.sql() else {
            return Err(misuse("it has no SQL; make it with Migration::unapplied"));
        };
        let home = self.schema_of_history(connection)?;
        let mut plain = Plain::new(connection);
        plain.migration = Some(sql);
        let done = sync::migrate(
            &mut plain,
            vec![migration.clone()],
            self.target,
            self.table,
            true,
        );
        let failure = plain.failure;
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

/// Says what has become of the migrations in a transaction that has failed, perhaps only at its commit.
fn with_fate(error: Error, begun: &[String]) -> Error {
    let names = begun.join(", ");
    match error.outcome() {
        Outcome::Unknown => error.and(format_args!(
            "either all of {names} was applied or nothing, so run the migrations again"
        )),
        _ => error.and(format_args!("nothing of {names} was applied")),
    }
}

fn misuse(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Misuse, text)
}

/// Runs refinery's statements in the transaction that is open.
struct Plain<'c> {
    connection: &'c mut Connection,
    /// The text of the program. The others are refinery's.
    migration: Option<&'c str>,
    /// refinery does not give an error back.
    failure: Option<Error>,
}

impl<'c> Plain<'c> {
    fn new(connection: &'c mut Connection) -> Self {
        Plain {
            connection,
            migration: None,
            failure: None,
        }
    }

    fn run(&mut self, sql: &str) -> Result<()> {
        match self.migration == Some(sql) {
            true => script::run(self.connection, sql),
            false => self.connection.exec(sql, ()).map(drop),
        }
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
