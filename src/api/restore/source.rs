//! The SQLite file of a restore, as it is at one moment.

use std::path::{Path, PathBuf};

use rusqlite::types::ValueRef;
use rusqlite::{Connection as Sqlite, OpenFlags, Row};

use crate::connection::batch::Batch;
use crate::dqlite::copies::integrity::{HasExtensions, broken, check_integrity};
use crate::error::Result;
use crate::value::Value;

/// The number of rows sent at once.
const BATCH: usize = 256;
/// What a row takes in a page besides its texts and blobs, and what another value takes, in bytes and roughly.
const OVERHEAD: usize = 8;

pub(super) struct Source {
    pub(super) database: Sqlite,
    path: PathBuf,
}

/// A table, index, view or trigger that has an SQL text of its own.
pub(super) struct Object {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) sql: String,
    /// The table of an index or a trigger.
    pub(super) table: String,
}

impl Object {
    pub(super) fn is_plain_table(&self) -> bool {
        self.kind == "table" && !self.is_virtual()
    }

    pub(super) fn is_virtual(&self) -> bool {
        let words: Vec<_> = self.sql.split_whitespace().take(2).collect();
        matches!(words[..], [_, second] if second.eq_ignore_ascii_case("virtual"))
    }
}

impl Source {
    pub(super) fn open(path: &Path, has_extensions: HasExtensions<'_>) -> Result<Source> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let opened = Sqlite::open_with_flags(path, flags);
        let source = Source {
            database: opened.map_err(|error| broken(path, error))?,
            path: path.to_owned(),
        };
        // All that follows is read in one transaction, while other programs may write.
        let begun = source.database.execute_batch("BEGIN");
        begun.map_err(|error| broken(path, error))?;
        check_integrity(&source.database, path, has_extensions)?;
        Ok(source)
    }

    /// Returns the number of rows in all tables that are not virtual.
    pub(super) fn count(&self) -> Result<u64> {
        let mut rows = 0;
        // The statistics of ANALYZE are no data.
        let is_copied =
            |one: &&Object| one.is_plain_table() && !one.name.starts_with("sqlite_stat");
        for table in self.objects()?.iter().filter(is_copied) {
            let mut sql = format!("SELECT count(*) FROM {} NOT INDEXED", quoted(&table.name));
            // The key of a table WITHOUT ROWID may have a collation of the application. Each of its cells is a row.
            if self.database.prepare(&sql).is_err() {
                sql = format!(
                    "SELECT sum(ncell) FROM dbstat WHERE name = {}",
                    text(&table.name)
                );
            }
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

    pub(super) fn objects(&self) -> Result<Vec<Object>> {
        let sql = "SELECT type, name, sql, tbl_name FROM sqlite_master WHERE sql IS NOT NULL ORDER BY rowid";
        self.select(sql, |row| {
            Ok(Object {
                kind: row.get(0)?,
                name: row.get(1)?,
                sql: row.get(2)?,
                table: row.get(3)?,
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

    /// Returns the number that a pragma reports.
    pub(super) fn setting(&self, name: &str) -> Result<i64> {
        let values = self.select(&format!("PRAGMA {name}"), |row| row.get(0))?;
        Ok(values.first().copied().unwrap_or(0))
    }

    /// Returns the columns of a table that have values which libdqlite does not expect under their declared type, each
    /// with that type.
    pub(super) fn odd_columns(&self, table: &str) -> Result<Vec<(String, String)>> {
        let mut odd = Vec::new();
        for (column, declared) in
            declared_types(&self.database, table).map_err(|error| broken(&self.path, error))?
        {
            let expected = match &*declared.to_ascii_uppercase() {
                "BOOLEAN" => "'null', 'integer'",
                "DATE" | "DATETIME" | "TIMESTAMP" => "'null', 'integer', 'text'",
                _ => continue,
            };
            let (name, table) = (quoted(&column), quoted(table));
            let sql = format!(
                "SELECT 1 FROM {table} NOT INDEXED WHERE typeof({name}) NOT IN ({expected}) LIMIT 1"
            );
            // What needs a function or a collation of the application cannot be read by such a node either.
            if self.database.prepare(&sql).is_ok() && !self.select(&sql, |_| Ok(()))?.is_empty() {
                odd.push((column, declared));
            }
        }
        Ok(odd)
    }

    /// Reads the rows of `table`, and passes `send` statements that insert them into `target`: one batch at a time, or
    /// as many as make `size` bytes.
    pub(super) fn read_rows(
        &self,
        table: &str,
        target: &str,
        size: usize,
        mut send: impl FnMut(&[Batch]) -> Result<()>,
    ) -> Result<()> {
        let columns = self.columns(table)?;
        let list = columns.join(", ");
        let select = format!("SELECT {list} FROM {}", quoted(table));
        let fault = |error| broken(&self.path, error);
        let mut statement = self.database.prepare(&select).map_err(fault)?;
        let mut rows = statement.query(()).map_err(fault)?;
        let (mut batches, mut batch, mut bytes) = (Vec::new(), Batch::new(), 0);
        while let Some(row) = rows.next().map_err(fault)? {
            let mut marks = Vec::with_capacity(columns.len());
            let mut values = Vec::with_capacity(columns.len());
            for column in 0..columns.len() {
                let value = row.get_ref(column).map_err(fault)?;
                bytes += OVERHEAD + value.as_bytes().map_or(0, <[u8]>::len);
                let (mark, value) = bound(value);
                marks.push(mark);
                values.push(value);
            }
            let marks = marks.join(", ");
            let insert = format!("INSERT INTO {} ({list}) VALUES ({marks})", quoted(target));
            batch.push(&insert, &values[..])?;
            if batch.len() == BATCH || size > 0 && bytes >= size {
                batches.push(std::mem::take(&mut batch));
                if bytes >= size {
                    send(&std::mem::take(&mut batches))?;
                    bytes = 0;
                }
            }
        }
        batches.extend(Some(batch).filter(|batch| !batch.is_empty()));
        match batches.is_empty() {
            true => Ok(()),
            false => send(&batches),
        }
    }
}

/// Returns the name and the declared type of each column of a table.
fn declared_types(database: &Sqlite, table: &str) -> rusqlite::Result<Vec<(String, String)>> {
    let mut statement = database.prepare("SELECT name, type FROM pragma_table_xinfo(?)")?;
    let columns = statement.query_map([table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    columns.collect()
}

/// Returns a value and its placeholder in the statement. dqlite accepts no text that has a NUL or is not UTF-8, so
/// such a text is sent as its bytes. The `+` keeps the driver from refusing a value for the declared type of its
/// column, which the restore has dealt with.
fn bound(value: ValueRef<'_>) -> (&'static str, Value) {
    match value {
        ValueRef::Null => ("+?", Value::Null),
        ValueRef::Integer(value) => ("+?", Value::Int(value)),
        ValueRef::Real(value) => ("+?", Value::Float(value)),
        ValueRef::Blob(bytes) => ("+?", Value::Blob(bytes.to_vec())),
        ValueRef::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => ("+?", Value::Text(text.to_owned())),
            _ => ("CAST(? AS TEXT)", Value::Blob(bytes.to_vec())),
        },
    }
}

/// Quotes a name for SQL.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a text for SQL.
fn text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
