//! The table of receipts, and its statements. docs/exactly-once.md describes its columns.
//!
//! The statements have no parameters, since they follow another one in a text. Their only values are our own numbers.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{GroupRecording, Recording};
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::receipts::token::Receipt;
use crate::sql::{Dialect, Facts, Text};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

pub(crate) const NAME: &str = "quorate_receipts";

/// How long a row is kept after its last use.
pub(super) const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

const COLUMNS: &str = "(id bigint PRIMARY KEY, number bigint NOT NULL, results text NOT NULL, \
                       is_open integer NOT NULL, used bigint NOT NULL)";

/// The role and the user of PostgreSQL's session, as literals.
pub(super) const IDENTITY: &str = "pg_catalog.quote_literal(pg_catalog.current_setting('role')), \
                                   pg_catalog.quote_literal(session_user)";

/// The tables of that name in PostgreSQL. Each is named with its schema, which does not depend on what a session sets later.
const IN_POSTGRES: &str = "pg_catalog.format('%I.%I', n.nspname, c.relname) FROM pg_catalog.pg_class AS c \
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relname = 'quorate_receipts' AND c.relpersistence <> 't'";
/// The conditions for the one of the session's search path, and for all that it can use, that one first.
const VISIBLE: &str = "pg_catalog.pg_table_is_visible(c.oid)";
const USABLE: &str = "pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_table_privilege(c.oid, 'UPDATE') \
                      ORDER BY pg_catalog.pg_table_is_visible(c.oid) DESC";
const IN_SQLITE: &str =
    "SELECT '', '', 'main.' || name FROM sqlite_master WHERE name = 'quorate_receipts'";

/// The queries for a publication of all tables and for one of the current schema, each with the catalog that it needs.
/// PostgreSQL 10 and 15 have added these.
const PUBLICATIONS: [(&str, &str); 2] = [
    (
        "pg_publication",
        "SELECT pg_catalog.quote_ident(pubname) FROM pg_catalog.pg_publication WHERE puballtables",
    ),
    (
        "pg_publication_namespace",
        "SELECT pg_catalog.quote_ident(p.pubname) FROM pg_catalog.pg_publication AS p \
         JOIN pg_catalog.pg_publication_namespace AS s ON s.pnpubid = p.oid \
         JOIN pg_catalog.pg_namespace AS n ON n.oid = s.pnnspid WHERE n.nspname = pg_catalog.current_schema()",
    ),
];

/// PostgreSQL's codes for a write in a read-only transaction, and for READ WRITE on a standby.
pub(super) const READ_ONLY: &str = "25006";
const ON_STANDBY: &str = "0A000";

/// The result of the write before it, in SQLite: the changed rows and the last row id.
const RESULT: &str = "changes() || ',' || last_insert_rowid() || ';'";

/// Who a session of PostgreSQL runs as.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    role: String,
    user: String,
}

impl Identity {
    /// Reads the columns of [`IDENTITY`].
    pub(super) fn of(columns: &[ValueRef<'_>]) -> Option<Self> {
        match columns {
            [ValueRef::Text(role), ValueRef::Text(user)] => Some(Identity {
                role: (*role).to_owned(),
                user: (*user).to_owned(),
            }),
            _ => None,
        }
    }

    /// Returns the statements with which a transaction becomes `other`, and those with which it becomes this one again,
    /// for its deferred triggers.
    pub(super) fn switch_to(&self, other: &Identity) -> (Vec<String>, Vec<String>) {
        let (mut there, mut back) = (Vec::new(), Vec::new());
        // This also resets the role, which old servers do not undo at the end of the transaction (CVE-2024-10978).
        if self.user != other.user && self.role == "'none'" {
            there.push("SET LOCAL SESSION AUTHORIZATION DEFAULT".to_owned());
            back.push(format!("SET LOCAL SESSION AUTHORIZATION {}", self.user));
        }
        if self.role != other.role {
            there.push(format!("SET LOCAL ROLE {}", other.role));
            back.insert(0, format!("SET LOCAL ROLE {}", self.role));
        }
        (there, back)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Table {
    name: String,
    /// The expression of the server's time, in seconds since 1970.
    now: &'static str,
    /// That of the session which has found it, and as which receipts are written.
    pub(super) identity: Identity,
}

impl Table {
    /// Returns the session's table. If there is none, it is created on request. `insists` is for [`write`].
    pub(super) fn get(
        session: &mut dyn Session,
        dialect: Dialect,
        creates: bool,
        insists: bool,
        call: &Call<'_>,
    ) -> Result<Option<Table>> {
        let found = Table::find(session, dialect, VISIBLE, call)?.pop();
        if found.is_some() || !creates {
            return Ok(found);
        }
        if dialect.is_postgres() {
            check_unpublished(session, call)?;
        }
        // It fails in PostgreSQL if another session is just creating the table.
        let created = write(
            session,
            &Table::create(dialect),
            Facts::CREATE_TABLE,
            insists,
            call,
        );
        match (Table::find(session, dialect, VISIBLE, call), created) {
            (Ok(mut found), _) if !found.is_empty() => Ok(found.pop()),
            (Err(error), Ok(_)) | (Ok(_), Err(error)) => Err(error),
            // Whichever tells of a lost connection counts.
            (Err(second), Err(first)) => Err(match first.kind() {
                ErrorKind::Database => second,
                _ => first,
            }),
            _ => Err(Error::new(
                ErrorKind::Busy,
                format!("the table {NAME} was dropped meanwhile"),
            )),
        }
    }

    /// Returns the tables that a token may belong to. The pool that has given it may have had another search path.
    pub(super) fn all(
        session: &mut dyn Session,
        dialect: Dialect,
        call: &Call<'_>,
    ) -> Result<Vec<Table>> {
        Table::find(session, dialect, USABLE, call)
    }

    fn find(
        session: &mut dyn Session,
        dialect: Dialect,
        condition: &str,
        call: &Call<'_>,
    ) -> Result<Vec<Table>> {
        let (query, now) = match dialect {
            Dialect::Sqlite => (
                IN_SQLITE.to_owned(),
                "CAST(strftime('%s', 'now') AS integer)",
            ),
            _ => (
                format!("SELECT {IDENTITY}, {IN_POSTGRES} AND {condition}"),
                "extract(epoch FROM clock_timestamp())::bigint",
            ),
        };
        let mut tables = Vec::new();
        read_rows(session, &query, call, |row| {
            if let [identity @ .., ValueRef::Text(name)] = row
                && let Some(identity) = Identity::of(identity)
            {
                let name = (*name).to_owned();
                tables.push(Table {
                    name,
                    now,
                    identity,
                });
            }
        })?;
        Ok(tables)
    }

    /// Without row ids, a receipt does not change the last one that the program has inserted.
    pub(super) fn create(dialect: Dialect) -> String {
        match dialect {
            Dialect::Sqlite => format!("CREATE TABLE IF NOT EXISTS {NAME} {COLUMNS} WITHOUT ROWID"),
            _ => format!("CREATE TABLE IF NOT EXISTS {NAME} {COLUMNS}"),
        }
    }

    pub(super) fn insert(&self, ids: &[i64]) -> String {
        let Table { name, now, .. } = self;
        let rows: Vec<_> = (ids.iter().map(|id| format!("({id}, 0, '', 1, {now})"))).collect();
        format!("INSERT INTO {name} VALUES {}", rows.join(", "))
    }

    /// Returns the statement that deletes these rows, and the second rows that they may have.
    pub(super) fn delete(&self, ids: &[i64]) -> String {
        let ids: Vec<_> = ids.iter().map(|id| format!("{id}, {}", !id)).collect();
        format!("DELETE FROM {} WHERE id IN ({})", self.name, ids.join(", "))
    }

    pub(super) fn delete_expired(&self) -> String {
        let Table { name, now, .. } = self;
        format!("DELETE FROM {name} WHERE used < {now} - {}", KEPT.as_secs())
    }

    /// Returns the statement that precedes a commit. It fails if the receipt is closed.
    ///
    /// It is no UPDATE: that would read the table, and make serializable transactions conflict that have nothing in common.
    pub(super) fn write(&self, receipt: Receipt) -> String {
        self.upsert(receipt, "''")
    }

    fn upsert(&self, Receipt { id, number }: Receipt, results: &str) -> String {
        let Table { name, now, .. } = self;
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
        let Table { name, now, .. } = self;
        format!("UPDATE {name} SET is_open = 0, used = {now} WHERE id = {id}")
    }

    /// Returns the statement that inserts a closed second row, unless a commit has inserted one or the first has expired.
    pub(super) fn insert_second(&self, id: i64) -> String {
        self.insert_closed(id, &format!("{} WHERE id = {}", self.name, !id))
    }

    /// Returns the statement that inserts a closed row, unless a commit has inserted one or the schema has changed since.
    pub(super) fn insert_uncommitted(&self, id: i64, schema_version: i64) -> String {
        self.insert_closed(
            id,
            &format!("pragma_schema_version WHERE schema_version <= {schema_version}"),
        )
    }

    fn insert_closed(&self, id: i64, proof: &str) -> String {
        let Table { name, now, .. } = self;
        format!(
            "INSERT INTO {name} SELECT {id}, 0, '', 0, {now} FROM {proof} ON CONFLICT (id) DO NOTHING"
        )
    }

    /// Returns the query for the number and the results of a closed receipt.
    pub(super) fn read(&self, id: i64) -> String {
        let name = &self.name;
        format!("SELECT number, results FROM {name} WHERE id = {id} AND is_open = 0")
    }
}

/// Runs a statement that changes the table, outside of a transaction. With `insists`, also in a session of PostgreSQL that
/// is read-only by default: that is for a program which has itself written there.
pub(super) fn write(
    session: &mut dyn Session,
    sql: &str,
    facts: Facts,
    insists: bool,
    call: &Call<'_>,
) -> Result<()> {
    let mut exec = |sql: &Text<'_>| {
        session
            .exec(sql, ParamsRef::Positional(&[]), call)
            .map(drop)
    };
    match exec(&Text::known(sql, facts)) {
        Err(error) if insists && error.sqlstate() == Some(READ_ONLY) => {
            let again = exec(&Text::new(&format!("SET TRANSACTION READ WRITE; {sql}")));
            again.map_err(|second| match second.sqlstate() {
                Some(ON_STANDBY) => error,
                _ => second,
            })
        }
        done => done,
    }
}

/// Fails if PostgreSQL would publish a new table. Each subscriber that lacks it would stop at its first row.
fn check_unpublished(session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
    let mut first_text = |query: &str| {
        let mut found = None;
        read_rows(session, query, call, |row| {
            if let [ValueRef::Text(text)] = row {
                found = Some((*text).to_owned());
            }
        })
        .map(|()| found)
    };
    for (catalog, query) in PUBLICATIONS {
        let exists = format!(
            "SELECT relname::text FROM pg_catalog.pg_class WHERE relname = '{catalog}' AND relnamespace = 11"
        );
        if first_text(&exists)?.is_some()
            && let Some(name) = first_text(query)?
        {
            let text = format!(
                "the option exactly_once needs the table {NAME}, and does not create it: the publication {name} would \
                 include it, and halt each subscriber that lacks it; create the table on the subscribers and then here, \
                 as docs/exactly-once.md shows"
            );
            // The write has run, and is rolled back.
            return Err(Error::new(ErrorKind::Config, text).with_outcome(Outcome::Rejected));
        }
    }
    Ok(())
}

/// Reports whether a statement has failed because the table of receipts does not exist, or its schema.
pub(super) fn is_missing_table(error: &Error) -> bool {
    let message = error.message();
    message.contains(NAME)
        && (error.sqlstate() == Some("42P01") || message.starts_with("no such table"))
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
