//! Restoring a database of a cluster from an SQLite file, in one transaction.

use std::path::{Path, PathBuf};

use rusqlite::types::ValueRef;
use rusqlite::{Connection as Sqlite, OpenFlags, Row};

use crate::api::pool::Pool;
use crate::connection::batch::Batch;
use crate::connection::transaction::Transaction;
use crate::dqlite::ClusterClient;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::sql::TransactionMode;
use crate::value::Value;

/// The number of rows sent at once.
const BATCH: usize = 256;

impl ClusterClient {
    /// Writes the SQLite database in `file` to the database `name`, which must be new or empty. Either everything
    /// becomes visible at once, or nothing is written. Calls `progress` with the number of rows sent so far and the
    /// total number of rows. Returns the number of rows.
    ///
    /// The deadline covers the whole restore. A large file needs a longer one than the configured timeout.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`] if the file is not an SQLite database, or is damaged. [`ErrorKind::Misuse`] if the
    /// database `name` is not empty. Otherwise the error from the cluster.
    pub fn restore(
        &self,
        file: impl AsRef<Path>,
        name: &str,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<u64> {
        let source = Source::open(file.as_ref())?;
        let pool = Pool::with_config(self.config_of(name)?)?;
        let mut bounded = pool.within(self.call().deadline);
        if let Some(cancel) = &self.cancel {
            bounded = bounded.cancel_with(cancel);
        }
        let mut connection = bounded.acquire()?;
        // A row may be copied before the row that it refers to, and SQLite, which checks no foreign keys by default, allows
        // files in which that row is missing. Within the transaction, the setting comes too late.
        connection.exec("PRAGMA foreign_keys = OFF", ())?;
        let mut transaction = connection.into_transaction(TransactionMode::Immediate)?;
        let (objects,): (i64,) = transaction.query_row("SELECT count(*) FROM sqlite_master", ())?;
        if objects > 0 {
            let text = format!("the database {name} is not empty: restore into a new one");
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        let mut copy = Copy {
            total: source.count()?,
            source: &source,
            target: &mut transaction,
            done: 0,
            progress: &mut progress,
        };
        // The transaction is rolled back, whichever statement failed.
        copy.run()
            .map_err(|error| error.with_outcome(Outcome::Rejected))?;
        let done = copy.done;
        // The data is committed from here on, so an error while the pool closes is not an error of this call.
        transaction.commit()?;
        Ok(done)
    }
}

struct Source {
    database: Sqlite,
    path: PathBuf,
}

/// A table, index, view or trigger that has an SQL text of its own.
struct Object {
    kind: String,
    name: String,
    sql: String,
}

impl Object {
    fn is_plain_table(&self) -> bool {
        self.kind == "table" && !self.is_virtual()
    }

    fn is_virtual(&self) -> bool {
        let words: Vec<_> = self.sql.split_whitespace().take(2).collect();
        matches!(words[..], [_, second] if second.eq_ignore_ascii_case("virtual"))
    }
}

impl Source {
    fn open(path: &Path) -> Result<Source> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let opened = Sqlite::open_with_flags(path, flags);
        let source = Source {
            database: opened.map_err(|error| broken(path, error))?,
            path: path.to_owned(),
        };
        let found: Vec<String> = source.select("PRAGMA integrity_check(1)", |row| row.get(0))?;
        match found.first() {
            Some(found) if found != "ok" => Err(Error::new(
                ErrorKind::Store,
                format!("the database {} is damaged: {found}", path.display()),
            )),
            _ => Ok(source),
        }
    }

    /// Returns the number of rows in all tables that are not virtual.
    fn count(&self) -> Result<u64> {
        let mut rows = 0;
        for table in self.objects()?.iter().filter(|one| one.is_plain_table()) {
            let sql = format!("SELECT count(*) FROM {}", quoted(&table.name));
            let count = self.select(&sql, |row| row.get::<_, i64>(0))?;
            rows += count.first().map_or(0, |count| count.unsigned_abs());
        }
        Ok(rows)
    }

    fn select<T>(
        &self,
        sql: &str,
        read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>> {
        let select = || -> rusqlite::Result<Vec<T>> {
            let mut statement = self.database.prepare(sql)?;
            statement.query_map((), read)?.collect()
        };
        select().map_err(|error| broken(&self.path, error))
    }

    fn objects(&self) -> Result<Vec<Object>> {
        let sql = "SELECT type, name, sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY rowid";
        self.select(sql, |row| {
            Ok(Object {
                kind: row.get(0)?,
                name: row.get(1)?,
                sql: row.get(2)?,
            })
        })
    }

    /// Returns the stored columns of a table. The rowid is one of them, unless a column is an alias for it.
    fn columns(&self, table: &str) -> Result<Vec<String>> {
        let sql = format!(
            "SELECT name, type, pk, hidden FROM pragma_table_xinfo({})",
            text(table)
        );
        let found: Vec<(String, String, i64, i64)> = self.select(&sql, |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?))
        })?;
        let mut columns: Vec<String> = found
            .iter()
            .filter(|column| column.3 == 0)
            .map(|column| quoted(&column.0))
            .collect();
        let mut keys = found.iter().filter(|column| column.2 > 0);
        let is_number = |key: &(String, String, i64, i64)| key.1.eq_ignore_ascii_case("integer");
        let has_number = keys.next().is_some_and(is_number) && keys.next().is_none();
        let is_free = |name: &&&str| !found.iter().any(|one| one.0.eq_ignore_ascii_case(name));
        let number = ["rowid", "_rowid_", "oid"].iter().find(is_free);
        if let (false, Some(number)) = (has_number, number) {
            // A `WITHOUT ROWID` table has no rowid.
            let sql = format!("SELECT {number} FROM {} LIMIT 0", quoted(table));
            if self.database.prepare(&sql).is_ok() {
                columns.insert(0, (*number).to_owned());
            }
        }
        Ok(columns)
    }
}

/// A copy in progress.
struct Copy<'a> {
    source: &'a Source,
    target: &'a mut Transaction<'static>,
    done: u64,
    total: u64,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl Copy<'_> {
    fn run(&mut self) -> Result<()> {
        let objects = self.source.objects()?;
        let is_own = |object: &&Object| !object.name.starts_with("sqlite_");
        let plain = || objects.iter().filter(|object| object.is_plain_table());
        // Creating a virtual table also creates the tables that store its data.
        for table in objects.iter().filter(|object| object.is_virtual()) {
            self.target.exec(&*table.sql, ())?;
        }
        let made = self.names()?;
        for table in plain().filter(is_own) {
            if !made.contains(&table.name) {
                self.target.exec(&*table.sql, ())?;
            }
        }
        let there = self.names()?;
        for table in plain().filter(|table| there.contains(&table.name)) {
            if made.contains(&table.name) || !is_own(&table) {
                let delete = format!("DELETE FROM {}", quoted(&table.name));
                self.target.exec(delete, ())?;
            }
            self.copy_rows(&table.name)?;
        }
        for object in objects.iter().filter(|object| object.kind != "table") {
            self.target.exec(&*object.sql, ())?;
        }
        for setting in ["user_version", "application_id"] {
            let sql = format!("PRAGMA {setting}");
            let value = self.source.select(&sql, |row| row.get::<_, i64>(0))?;
            if let Some(value) = value.first().filter(|value| **value != 0) {
                self.target
                    .exec(format!("PRAGMA {setting} = {value}"), ())?;
            }
        }
        Ok(())
    }

    /// Returns the names of the target's tables.
    fn names(&mut self) -> Result<Vec<String>> {
        let mut rows = self
            .target
            .query("SELECT name FROM sqlite_master WHERE type = 'table'", ())?;
        let mut names = Vec::new();
        while let Some(row) = rows.next()? {
            names.push(row.get(0)?);
        }
        Ok(names)
    }

    fn copy_rows(&mut self, table: &str) -> Result<()> {
        let source = self.source;
        let columns = source.columns(table)?;
        let list = columns.join(", ");
        let select = format!("SELECT {list} FROM {}", quoted(table));
        let fault = |error| broken(&source.path, error);
        let mut statement = source.database.prepare(&select).map_err(fault)?;
        let mut rows = statement.query(()).map_err(fault)?;
        let mut batch = Batch::new();
        while let Some(row) = rows.next().map_err(fault)? {
            let mut marks = Vec::with_capacity(columns.len());
            let mut values = Vec::with_capacity(columns.len());
            for column in 0..columns.len() {
                let (mark, value) = bound(row.get_ref(column).map_err(fault)?);
                marks.push(mark);
                values.push(value);
            }
            let marks = marks.join(", ");
            let insert = format!("INSERT INTO {} ({list}) VALUES ({marks})", quoted(table));
            batch.queue(insert, &values[..])?;
            if batch.len() == BATCH {
                self.send(&std::mem::take(&mut batch), table)?;
            }
        }
        self.send(&batch, table)
    }

    fn send(&mut self, batch: &Batch, table: &str) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let sent = self
            .target
            .send_batch(batch)
            .and_then(|results| results.close());
        sent.map_err(|error| error.context(format_args!("the table {table}")))?;
        self.done += batch.len() as u64;
        (self.progress)(self.done, self.total);
        Ok(())
    }
}

/// Returns a value and its placeholder in the statement. dqlite accepts no text that has a NUL or is not UTF-8, so
/// such a text is sent as its bytes.
fn bound(value: ValueRef<'_>) -> (&'static str, Value) {
    match value {
        ValueRef::Null => ("?", Value::Null),
        ValueRef::Integer(value) => ("?", Value::Int(value)),
        ValueRef::Real(value) => ("?", Value::Float(value)),
        ValueRef::Blob(bytes) => ("?", Value::Blob(bytes.to_vec())),
        ValueRef::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => ("?", Value::Text(text.to_owned())),
            _ => ("CAST(? AS TEXT)", Value::Blob(bytes.to_vec())),
        },
    }
}

/// Quotes a name for SQL.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a text for SQL.
fn text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the error of a file that SQLite cannot use.
fn broken(path: &Path, error: rusqlite::Error) -> Error {
    let message = format!("{}: {error}", path.display());
    Error::new(ErrorKind::Store, message).with_source(error)
}
