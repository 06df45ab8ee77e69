//! The table of receipts, and its statements. docs/exactly-once.md describes its columns.
//!
//! The statements have no parameters, since they follow another one in a text. Their only values are our own numbers.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{GroupRecording, Recording};
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::receipts::token::Receipt;
use crate::sql::Dialect;
use crate::value::ValueRef;

pub(crate) const NAME: &str = "quorate_receipts";

/// How long a row is kept after its last use.
pub(super) const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

const COLUMNS: &str = "(id bigint PRIMARY KEY, number bigint NOT NULL, results text NOT NULL, \
                       is_open integer NOT NULL, used bigint NOT NULL)";

/// Returns the name with its schema, which does not depend on what a session sets later.
const FIND_IN_POSTGRES: &str = "SELECT pg_catalog.format('%I.%I', n.nspname, c.relname) FROM pg_catalog.pg_class AS c \
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = pg_catalog.to_regclass('quorate_receipts')";
const FIND_IN_SQLITE: &str =
    "SELECT 'main.' || name FROM sqlite_master WHERE name = 'quorate_receipts'";

/// The result of the write before it, in SQLite: the changed rows and the last row id.
const RESULT: &str = "changes() || ',' || last_insert_rowid() || ';'";

#[derive(Debug, Clone)]
pub(super) struct Table {
    name: String,
    /// The expression of the server's time, in seconds since 1970.
    now: &'static str,
}

impl Table {
    /// Returns the table, if the session finds one.
    pub(super) fn find(
        session: &mut dyn Session,
        dialect: Dialect,
        call: &Call<'_>,
    ) -> Result<Option<Table>> {
        let (query, now) = match dialect {
            Dialect::Sqlite => (FIND_IN_SQLITE, "CAST(strftime('%s', 'now') AS integer)"),
            _ => (
                FIND_IN_POSTGRES,
                "extract(epoch FROM clock_timestamp())::bigint",
            ),
        };
        let mut table = None;
        read_rows(session, query, call, |row| {
            if let [ValueRef::Text(name)] = row {
                let name = (*name).to_owned();
                table = Some(Table { name, now });
            }
        })?;
        Ok(table)
    }

    /// Without row ids, a receipt does not change the last one that the program has inserted.
    pub(super) fn create(dialect: Dialect) -> String {
        match dialect {
            Dialect::Sqlite => format!("CREATE TABLE IF NOT EXISTS {NAME} {COLUMNS} WITHOUT ROWID"),
            _ => format!("CREATE TABLE IF NOT EXISTS {NAME} {COLUMNS}"),
        }
    }

    pub(super) fn insert(&self, ids: &[i64]) -> String {
        let Table { name, now } = self;
        let rows: Vec<_> = (ids.iter().map(|id| format!("({id}, 0, '', 1, {now})"))).collect();
        format!("INSERT INTO {name} VALUES {}", rows.join(", "))
    }

    pub(super) fn delete(&self, ids: &[i64]) -> String {
        let ids: Vec<_> = ids.iter().map(i64::to_string).collect();
        format!("DELETE FROM {} WHERE id IN ({})", self.name, ids.join(", "))
    }

    pub(super) fn delete_expired(&self) -> String {
        let Table { name, now } = self;
        format!("DELETE FROM {name} WHERE used < {now} - {}", KEPT.as_secs())
    }

    /// Returns the statement that precedes a commit. It fails if the receipt is closed.
    ///
    /// It is no UPDATE: that would read the table, and make serializable transactions conflict that have nothing in common.
    pub(super) fn write(&self, receipt: Receipt) -> String {
        self.upsert(receipt, "''")
    }

    fn upsert(&self, Receipt { id, number }: Receipt, results: &str) -> String {
        let Table { name, now } = self;
        format!(
            "INSERT INTO {name} AS r VALUES ({id}, {number}, {results}, 1, {now}) ON CONFLICT (id) DO UPDATE SET \
             number = CASE WHEN r.is_open = 1 THEN excluded.number END, results = excluded.results, used = excluded.used"
        )
    }

    /// Returns the statements that record a write of dqlite, with its result.
    pub(super) fn recording(&self, receipt: Receipt) -> Recording {
        Recording {
            write: self.upsert(receipt, RESULT),
            query: self.read_results(receipt.id),
        }
    }

    /// Returns those for a group. Each write that succeeds adds its index and its result.
    pub(super) fn group_recording(&self, receipt: Receipt) -> GroupRecording {
        let (name, id) = (&self.name, receipt.id);
        GroupRecording {
            first: self.write(receipt),
            around_index: (
                format!("UPDATE {name} SET results = results || '"),
                format!(":' || {RESULT} WHERE id = {id}"),
            ),
            query: self.read_results(id),
        }
    }

    fn read_results(&self, id: i64) -> String {
        format!("SELECT results FROM {} WHERE id = {id}", self.name)
    }

    /// Returns the statement after which no commit with this receipt succeeds. It waits for one that is under way.
    pub(super) fn close(&self, id: i64) -> String {
        let Table { name, now } = self;
        format!("UPDATE {name} SET is_open = 0, used = {now} WHERE id = {id}")
    }

    /// Returns the query for the number and the results of a closed receipt.
    pub(super) fn read(&self, id: i64) -> String {
        let name = &self.name;
        format!("SELECT number, results FROM {name} WHERE id = {id} AND is_open = 0")
    }
}

/// Reads what was recorded for a commit that is applied: the index of each write in its group, and its result. A write that
/// was alone has the index 0.
pub(super) fn results(recorded: &str) -> Result<Vec<(usize, ExecResult)>> {
    let one = |entry: &str| {
        let (index, result) = entry.split_once(':').unwrap_or(("0", entry));
        let (rows, last) = result.split_once(',')?;
        let result = ExecResult {
            last_insert_id: last.parse().ok()?,
            rows_affected: rows.parse().ok()?,
        };
        Some((index.parse().ok()?, result))
    };
    let all: Option<Vec<_>> = recorded.split_terminator(';').map(one).collect();
    all.ok_or_else(without_result)
}

pub(super) fn without_result() -> Error {
    let text = format!("the write was applied, but its result is not in the table {NAME}");
    Error::new(ErrorKind::Database, text).with_outcome(Outcome::Unknown)
}
