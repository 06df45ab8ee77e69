//! Restoring a database of a cluster from an SQLite file.
//!
//! The engine [takes its pages](crate::dqlite::copies::load). For another dqlite, or pages of another format, it is replayed as SQL.
//!
//! A small file is then one transaction. A large one cannot be: a transaction is one entry of raft's log, and a leader that
//! spends longer on an entry than the others wait for it loses its role. Its tables are therefore filled in many
//! transactions, under other names, and the last one gives them their own.

mod by_pages;
mod pages;
mod source;
mod staging;

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use crate::api::pool::Pool;
use crate::api::restore::by_pages::ByPages;
use crate::api::restore::pages::Pages;
use crate::api::restore::source::{Object, Source, quoted};
use crate::api::restore::staging::{Staging, begin, connect, rows};
use crate::connection::batch::Batch;
use crate::connection::transaction::Transaction;
use crate::dqlite::ClusterClient;
use crate::dqlite::copies::{Copies, Restoring};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::sql::TransactionMode;

/// The size of the largest file that is restored in one transaction, in bytes.
const SMALL: i64 = 4 << 20;
/// The size of the rows in each transaction of a larger one, in bytes.
const STEP: usize = 1 << 20;

/// How long the leader may take to tell its extensions.
const NODE_PATIENCE: Duration = Duration::from_secs(30);

impl ClusterClient {
    /// Writes the SQLite database in `file` to the database `name`, which must be new or empty. Either all its tables
    /// become visible at once, or none. Calls `progress` with the number of rows sent so far and the total number of
    /// rows. Returns the number of rows.
    ///
    /// The copy is a consistent snapshot of the file. Other programs can write to the file meanwhile if it is in WAL mode.
    ///
    /// If the cluster runs quorate's engine and the file has the UTF-8 encoding and 4 KiB pages, it is copied page by page,
    /// whatever features its schema uses. The number of rows sent so far is then an estimate. Otherwise the file is
    /// replayed as SQL, and a file above 4 MiB is first written to tables whose names begin with `quorate_restore`. If the
    /// restore is interrupted and cannot remove them, the next one does.
    ///
    /// A TEXT value in a BOOLEAN column, or a float in a TIMESTAMP column, crashes a node that is not run by this
    /// library. So a file with such values is refused, unless all nodes run the engine.
    ///
    /// The deadline covers the whole restore. A large file needs a longer one than the configured timeout.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`] if the file is not an SQLite database, or is corrupt.
    /// [`ErrorKind::Misuse`] if the database `name` is not empty. [`ErrorKind::Conversion`] for such values. Otherwise the error from
    /// the cluster.
    pub fn restore(
        &self,
        file: impl AsRef<Path>,
        name: &str,
        progress: impl FnMut(u64, u64),
    ) -> Result<u64> {
        self.restore_as(Restoring::default(), file.as_ref(), name, progress)
    }

    /// For the program `quorate` alone.
    #[doc(hidden)]
    pub fn restore_as(
        &self,
        how: Restoring,
        file: &Path,
        name: &str,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<u64> {
        let source = Source::open(file, &|| {
            Copies::new(self.clone(), NODE_PATIENCE).has_extensions(name)
        })?;
        if how.replaces && source.setting("page_count")? == 0 {
            let message = format!("the file {} is empty: use another backup", file.display());
            return Err(Error::new(ErrorKind::Store, message));
        }
        let client = self.for_many_calls();
        let mut config = self.config_of(name)?;
        // The file may have a table of receipts, and the steps of a large one tell by themselves what was committed.
        config.pool.exactly_once = false;
        let objects = source.objects()?;
        // The node of a directory is run by this library.
        if !config.dqlite.has_own_node() {
            check_values(&source, &objects, &client)?;
        }
        let mut copy = Copy {
            objects,
            total: source.count()?,
            source: &source,
            done: 0,
            progress: &mut progress,
        };
        let pool = Pool::with_config(config)?;
        let deadline = client.call().deadline;
        let acquire = || {
            let bounded = pool.within(deadline);
            match &self.cancel {
                Some(cancel) => bounded.cancel_with(cancel).acquire(),
                None => bounded.acquire(),
            }
        };
        let pages = Pages::of(&source)?;
        let target = ByPages {
            client: &client,
            name,
            how,
            acquire: &acquire,
        };
        if target.load(pages.as_ref(), &mut copy)? {
            (copy.progress)(copy.total, copy.total);
            return Ok(copy.total);
        }
        let is_stock = (Copies::new(client.clone(), NODE_PATIENCE).identity(name)?).is_none();
        let acquire = || {
            let mut connection = acquire()?;
            // Otherwise to drop a table writes each of its pages in one entry, which can cost a stock leader its role.
            if is_stock {
                connection.query_row::<(i64,)>("PRAGMA secure_delete = FAST", ())?;
            }
            Ok(connection)
        };
        let explain = |error: Error| {
            match error.code() {
    // SQLITE_ERROR, and SQLITE_ERROR_MISSING_COLLSEQ.
    Some(1 | 257) => error.context("the file is replayed as SQL, since copying it page by page needs quorate's engine, the \
        UTF-8 encoding and a page size of 4096 bytes (PRAGMA page_size, VACUUM)"),
    _ => error,
}
        };
        if source.setting("page_count")? * source.setting("page_size")? > SMALL {
            let mut staging = Staging::new(&acquire, name);
            let copied = copy.run_in_steps(&mut staging);
            copied.map_err(|error| staging.abandon(explain(error)))?;
            return Ok(copy.done);
        }
        let mut connection = connect(&acquire)?;
        let mut transaction = begin(&mut connection)?;
        // The transaction is rolled back, whichever statement failed.
        staging::clear(&mut transaction, name)
            .and_then(|()| copy.run_at_once(&mut transaction))
            .map_err(|error| explain(error).with_outcome(Outcome::Rejected))?;
        // The data is committed from here on, so an error while the pool closes is not an error of this call.
        transaction.commit()?;
        Ok(copy.done)
    }

    /// Reports whether the database `name` is new or empty. For the program `quorate` alone.
    #[doc(hidden)]
    pub fn can_restore(&self, name: &str) -> Result<bool> {
        let mut config = self.config_of(name)?;
        config.pool.exactly_once = false;
        Pool::with_config(config)?.transaction(TransactionMode::Deferred, staging::is_empty)
    }
}

/// Fails if the source has a value that a node of the cluster cannot send under the declared type of its column.
fn check_values(source: &Source, objects: &[Object], client: &ClusterClient) -> Result<()> {
    for table in objects.iter().filter(|object| object.is_plain_table()) {
        let Some((column, declared)) = source.odd_columns(&table.name)?.into_iter().next() else {
            continue;
        };
        if client.runs_only_engine()? {
            return Ok(());
        }
        let message = format!(
            "the column {}.{column} has values that are no {declared}, and would crash a node that does not run the engine: \
             convert them in the file (typeof() finds them), or run the engine on all nodes",
            table.name
        );
        return Err(Error::new(ErrorKind::Conversion, message).with_outcome(Outcome::NotSent));
    }
    Ok(())
}

/// The table in which SQLite keeps the counters of AUTOINCREMENT. It is copied last, because rows change it.
const SEQUENCE: &str = "sqlite_sequence";
/// The name and the first page of each table. The page stays the same if the table is renamed.
const TABLES: &str = "SELECT name, rootpage FROM sqlite_master WHERE type = 'table'";

/// A copy in progress.
struct Copy<'a> {
    source: &'a Source,
    objects: Vec<Object>,
    done: u64,
    total: u64,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl Copy<'_> {
    fn run_at_once(&mut self, target: &mut Transaction<'_>) -> Result<()> {
        self.create_tables(target)?;
        for table in self.tables_with_rows() {
            self.copy_rows(&table, &table, 0, |batches| send(target, batches))?;
        }
        for index in self.of_kind("index") {
            target.exec(&*index.sql, ())?;
        }
        self.done += self.finish(target)?;
        (self.progress)(self.done, self.total);
        Ok(())
    }

    fn run_in_steps(&mut self, staging: &mut Staging<'_>) -> Result<()> {
        let (mut own, mut staged, mut texts) = (Vec::new(), HashMap::new(), Vec::new());
        staging.step(|target| {
            own = self.create_tables(target)?;
            texts = rows(
                target,
                "SELECT name, sql FROM sqlite_master WHERE type = 'table'",
            )?;
            let before: Vec<(String, i64)> = rows(target, TABLES)?;
            for (number, table) in own.iter().enumerate() {
                rename(target, table, &staging::name(number))?;
            }
            // A virtual table has renamed the tables that store its data.
            let after: Vec<(String, i64)> = rows(target, TABLES)?;
            let after: HashMap<_, _> = after.into_iter().map(|(name, page)| (page, name)).collect();
            let with_new_name = |(name, page)| Some((name, after.get(&page)?.clone()));
            staged = before.into_iter().filter_map(with_new_name).collect();
            Ok(())
        })?;
        for table in self.tables_with_rows() {
            let name = staged.get(&table).unwrap_or(&table);
            let step = |batches: &[Batch]| staging.step(|target| send(target, batches));
            self.copy_rows(&table, name, STEP, step)?;
        }
        for index in self.of_kind("index") {
            let name = staged.get(&index.table).unwrap_or(&index.table);
            let built = staging.step(|target| {
                rename(target, name, &index.table)?;
                target.exec(&*index.sql, ())?;
                rename(target, &index.table, name)
            });
            built.map_err(|error| error.context(format_args!("the index {}", index.name)))?;
            texts.push((index.name.clone(), index.sql.clone()));
        }
        let mut counters = 0;
        staging.last_step(|target| {
            for (number, table) in own.iter().enumerate().rev() {
                rename(target, &staging::name(number), table)?;
            }
            // A renamed table has its name in quotes wherever it is mentioned. The first texts mean the same.
            target.exec("PRAGMA writable_schema = ON", ())?;
            for (name, sql) in &texts {
                target.exec(
                    "UPDATE sqlite_master SET sql = ? WHERE name = ?",
                    (sql, name),
                )?;
            }
            target.exec("PRAGMA writable_schema = OFF", ())?;
            counters = self.finish(target)?;
            Ok(())
        })?;
        self.done += counters;
        (self.progress)(self.done, self.total);
        Ok(())
    }

    fn of_kind(&self, kind: &str) -> impl Iterator<Item = &Object> {
        self.objects
            .iter()
            .filter(move |object| object.kind == kind)
    }

    /// Returns the tables whose rows are copied: neither virtual ones nor those of SQLite.
    fn tables_with_rows(&self) -> Vec<String> {
        let plain = self.objects.iter().filter(|object| object.is_plain_table());
        let own = plain.filter(|table| !table.name.starts_with("sqlite_"));
        own.map(|table| table.name.clone()).collect()
    }

    /// Creates the tables. Returns the names of those that no virtual table has made, the virtual ones
    /// first.
    fn create_tables(&self, target: &mut Transaction<'_>) -> Result<Vec<String>> {
        let mut created = Vec::new();
        // Creating a virtual table also creates the tables that store its data.
        for table in self.objects.iter().filter(|object| object.is_virtual()) {
            target.exec(&*table.sql, ())?;
            created.push(table.name.clone());
        }
        let made: Vec<(String, i64)> = rows(target, TABLES)?;
        let names = self.tables_with_rows();
        for table in self
            .of_kind("table")
            .filter(|table| names.contains(&table.name))
        {
            if made.iter().all(|(name, _)| *name != table.name) {
                target.exec(&*table.sql, ())?;
                created.push(table.name.clone());
            }
        }
        Ok(created)
    }

    /// Has `send` write the rows of `table` to the table `name`, about `size` bytes at a time.
    fn copy_rows(
        &mut self,
        table: &str,
        name: &str,
        size: usize,
        mut send: impl FnMut(&[Batch]) -> Result<()>,
    ) -> Result<()> {
        // A virtual table begins with rows in the tables of its data. It can be neither renamed nor dropped while these
        // are empty, so the first rows replace them in one transaction.
        let mut clear = Batch::new();
        clear.queue(format!("DELETE FROM {}", quoted(name)), ())?;
        let mut clear = Some(clear);
        self.source.read_rows(table, name, size, |batches| {
            let sent = match clear.take() {
                Some(clear) => send(&[&[clear], batches].concat()),
                None => send(batches),
            };
            sent.map_err(|error| error.context(format_args!("the table {table}")))?;
            self.done += count(batches);
            (self.progress)(self.done, self.total);
            Ok(())
        })
    }

    /// Copies the counters, the views, the triggers and the settings. Returns the number of counters.
    fn finish(&self, target: &mut Transaction<'_>) -> Result<u64> {
        let mut counters = 0;
        let tables: Vec<(String, i64)> = rows(target, TABLES)?;
        if tables.iter().any(|(name, _)| name == SEQUENCE)
            && self.of_kind("table").any(|table| table.name == SEQUENCE)
        {
            target.exec(format!("DELETE FROM {SEQUENCE}"), ())?;
            self.source.read_rows(SEQUENCE, SEQUENCE, 0, |batches| {
                counters += count(batches);
                send(target, batches)
            })?;
        }
        for object in self.of_kind("view").chain(self.of_kind("trigger")) {
            target.exec(&*object.sql, ())?;
        }
        for setting in ["user_version", "application_id"] {
            let value = self.source.setting(setting)?;
            if value != 0 {
                target.exec(format!("PRAGMA {setting} = {value}"), ())?;
            }
        }
        Ok(counters)
    }
}

fn count(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| batch.len() as u64).sum()
}

fn send(target: &mut Transaction<'_>, batches: &[Batch]) -> Result<()> {
    batches
        .iter()
        .try_for_each(|batch| target.send_batch(batch)?.close())
}

fn rename(target: &mut Transaction<'_>, old: &str, new: &str) -> Result<()> {
    let sql = format!("ALTER TABLE {} RENAME TO {}", quoted(old), quoted(new));
    target.exec(sql, ()).map(drop)
}
