//! Generated SQL, sent to a database in a directory and to SQLite. `make test-engines` runs more of it, and
//! `GENERATED_SEED=7 GENERATED_SEEDS=1` repeats one seed.

use std::fmt::Write;

use fastrand::Rng;
use quorate::{Connection, Error, ErrorKind, Outcome, Pool, Value};
use rusqlite::types::Value as Stored;

use crate::common::TempDir;
use crate::setting;

const TYPES: &[&str] = &[
    "",
    "INTEGER",
    "REAL",
    "TEXT",
    "BLOB",
    "NUMERIC",
    "BOOL",
    "BOOLEAN",
    "boolean",
    "DATE",
    "DATETIME",
    "TIMESTAMP",
    "TimeStamp",
    "TIME",
    "VARCHAR(10)",
    "DECIMAL(10,2)",
];
const VALUES: &[&str] = &[
    "NULL",
    "0",
    "1",
    "2",
    "-7",
    "1709251200",
    "9223372036854775807",
    "1.5",
    "-0.25",
    "''",
    "'f'",
    "'true'",
    "'12'",
    "'é'",
    "'2024-02-29'",
    "'2024-02-29 10:00:00'",
    "x''",
    "x'00ff'",
    "(julianday('2024-02-29'))",
    "(zeroblob(300))",
];
const CONFLICTS: &[&str] = &["ABORT", "FAIL", "IGNORE", "REPLACE", "ROLLBACK"];
const PRAGMAS: &[&str] = &[
    "journal_mode",
    "journal_mode = WAL",
    "journal_mode = DELETE",
    "synchronous = FULL",
    "synchronous = NORMAL",
    "busy_timeout = 4000",
    "page_size = 4096",
    "locking_mode = NORMAL",
    "temp_store = FILE",
    "cache_spill = ON",
    "cache_size = 5",
    "count_changes = 1",
    "foreign_keys = ON",
    "recursive_triggers = ON",
    "user_version = 3",
    "user_version",
    "optimize",
    "incremental_vacuum",
    "wal_checkpoint(TRUNCATE)",
    "wal_autocheckpoint = 1000",
    "quick_check",
];

struct Generator {
    random: Rng,
    /// The number of columns of each table.
    widths: Vec<usize>,
    views: usize,
}

impl Generator {
    fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words[self.random.usize(..words.len())]
    }

    fn column(&mut self, table: usize) -> String {
        format!("c{}", self.random.usize(..self.widths[table]))
    }

    fn create_table(&mut self) -> String {
        let width = match self.random.u8(..4) {
            0 => self.random.usize(1..=200),
            1 => self.random.usize(30..=42),
            _ => self.random.usize(1..=6),
        };
        let mut sql = format!("CREATE TABLE t{} (", self.widths.len());
        self.widths.push(width);
        for column in 0..width {
            write!(sql, "c{column} {}", self.pick(TYPES)).unwrap();
            if self.random.bool() {
                write!(sql, " DEFAULT {}", self.pick(VALUES)).unwrap();
            }
            if column < 2 && self.random.u8(..3) == 0 {
                let constraint = self.pick(&["UNIQUE", "NOT NULL"]);
                write!(sql, " {constraint} ON CONFLICT {}", self.pick(CONFLICTS)).unwrap();
            }
            sql.push(if column + 1 < width { ',' } else { ')' });
        }
        sql
    }

    fn insert(&mut self, table: usize) -> String {
        let conflict = match self.random.bool() {
            true => format!("OR {}", self.pick(CONFLICTS)),
            false => String::new(),
        };
        let width = self.random.usize(1..=self.widths[table]);
        let columns: Vec<_> = (0..width).map(|column| format!("c{column}")).collect();
        let rows: Vec<_> = (0..self.random.u8(1..4))
            .map(|_| Vec::from_iter((0..width).map(|_| self.pick(VALUES))).join(","))
            .collect();
        let (columns, rows) = (columns.join(","), rows.join("),("));
        format!("INSERT {conflict} INTO t{table} ({columns}) VALUES ({rows})")
    }

    fn next(&mut self) -> String {
        if self.widths.is_empty() || self.random.u8(..25) == 0 {
            return self.create_table();
        }
        let table = self.random.usize(..self.widths.len());
        let (column, other) = (self.column(table), self.column(table));
        let (value, number) = (self.pick(VALUES), self.random.u32(..));
        // Versions of SQLite choose different indexes, and so different orders.
        let scan = format!("t{table} NOT INDEXED");
        match self.random.u8(..32) {
            0..=7 => self.insert(table),
            8 => self.insert(table) + " RETURNING *",
            9 | 10 => format!(
                "UPDATE OR {} t{table} SET {column} = {value} WHERE rowid % 3 = 1",
                self.pick(CONFLICTS)
            ),
            11 => format!("DELETE FROM t{table} WHERE rowid % 4 = 0"),
            12..=16 => format!("SELECT * FROM t{table} ORDER BY rowid"),
            17 => format!("SELECT {column} FROM {scan} UNION ALL SELECT {value}"),
            18 => format!("SELECT {column} FROM {scan} UNION ALL SELECT {other} FROM {scan}"),
            19 => format!("SELECT (SELECT {column} FROM t{table} ORDER BY rowid), {value}"),
            20 => {
                self.views += 1;
                let view = self.views;
                format!("CREATE VIEW v{view} AS SELECT {column}, {value} AS v FROM {scan}")
            }
            21 => format!("SELECT * FROM v{}", self.random.usize(..=self.views)),
            22 => format!(
                "CREATE TRIGGER r{number} AFTER INSERT ON t{table} WHEN new.{column} IS {value} \
                 BEGIN SELECT RAISE({}, 'no'); END",
                self.pick(&["ABORT", "FAIL", "ROLLBACK"])
            ),
            23 => format!(
                "CREATE TRIGGER r{number} AFTER DELETE ON t{table} \
                 BEGIN UPDATE t{table} SET {column} = {value} WHERE rowid = 1; END"
            ),
            24 => format!(
                "ALTER TABLE t{table} ADD a{number} {} DEFAULT 'f'",
                self.pick(TYPES)
            ),
            25 => format!("{}; {}", self.insert(table), self.insert(table)),
            26 => (self.pick(&["ANALYZE", "REINDEX", "SELECT * FROM pragma_optimize"])).to_owned(),
            27 => (self.pick(&["BEGIN IMMEDIATE", "COMMIT", "COMMIT", "ROLLBACK"])).to_owned(),
            _ => format!("PRAGMA {}", self.pick(PRAGMAS)),
        }
    }
}

#[derive(Debug, Default)]
struct Counts {
    statements: usize,
    equal: usize,
    refused: usize,
    wrong: usize,
    restarts: usize,
}

fn on_node(connection: &mut Connection, sql: &str) -> quorate::Result<Vec<Vec<Value>>> {
    if is_script(sql) {
        return connection.exec(sql, ()).map(|_| Vec::new());
    }
    let rows = connection.query(sql, ())?;
    rows.mapped(|row| (0..row.len()).map(|index| row.get(index)).collect())
        .collect()
}

fn on_sqlite(sqlite: &rusqlite::Connection, sql: &str) -> rusqlite::Result<Vec<Vec<Stored>>> {
    if is_script(sql) {
        return sqlite.execute_batch(sql).map(|()| Vec::new());
    }
    let mut statement = sqlite.prepare(sql)?;
    let rows = statement.query_map((), |row| {
        let width = row.as_ref().column_count();
        (0..width).map(|index| row.get(index)).collect()
    })?;
    rows.collect()
}

fn is_script(sql: &str) -> bool {
    sql.starts_with("INSERT") && sql.contains(';')
}

/// Reports whether a value is the stored one, or the boolean or the time that it spells.
fn is_equal(sqlite: &rusqlite::Connection, value: &Value, stored: &Stored) -> bool {
    match (value, stored) {
        (Value::Null, Stored::Null) => true,
        (Value::Bool(value), Stored::Integer(stored)) => i64::from(*value) == *stored,
        (Value::Int(value), Stored::Integer(stored)) => value == stored,
        (Value::Float(value), Stored::Real(stored)) => value == stored,
        (Value::Text(value), Stored::Text(stored)) => value == stored,
        (Value::Blob(value), Stored::Blob(stored)) => value == stored,
        (Value::Timestamp(value), Stored::Integer(stored)) => value.timestamp() == *stored,
        (Value::Timestamp(value), Stored::Text(stored)) => {
            let seconds = sqlite.query_row("SELECT unixepoch(?)", [stored], |row| row.get(0));
            seconds == Ok(value.timestamp())
        }
        _ => false,
    }
}

/// Returns the first words of SQLite's message. Its versions differ in the rest.
fn message_of(error: &rusqlite::Error) -> String {
    let words = error.to_string();
    Vec::from_iter(words.split(' ').take(2)).join(" ")
}

/// Reports whether a statement was not run because dqlite cannot run it.
fn is_refusal(error: &Error) -> bool {
    let by_server = ["not authorized", "custom checkpoint"];
    error.kind() == ErrorKind::Unsupported && error.outcome() == Outcome::NotSent
        || by_server.iter().any(|text| error.message().contains(text))
}

fn run(seed: u64, statements: usize, counts: &mut Counts) {
    let directory = TempDir::new();
    let url = format!("dqlite://{}/node/main", directory.path().display());
    let pool = Pool::open(&url).unwrap();
    let sqlite = rusqlite::Connection::open(directory.path().join("sqlite")).unwrap();
    on_sqlite(&sqlite, "PRAGMA journal_mode = WAL").unwrap();
    let mut connection = pool.acquire().unwrap();
    let mut generator = Generator {
        random: Rng::with_seed(seed),
        widths: Vec::new(),
        views: 0,
    };
    let mut all: Vec<_> = (0..statements).map(|_| generator.next()).collect();
    all.extend((0..generator.widths.len()).map(|n| format!("SELECT * FROM t{n} ORDER BY rowid")));
    let mut last = String::new();
    for sql in all {
        // SQLite refuses these within a transaction. The driver has nothing to change for them.
        let is_setting = ["synchronous", "temp_store", "wal_checkpoint"]
            .iter()
            .any(|name| sql.contains(name));
        if is_setting && !sqlite.is_autocommit() {
            continue;
        }
        counts.statements += 1;
        let got = on_node(&mut connection, &sql);
        match &got {
            Err(error) if is_refusal(error) => {
                counts.refused += 1;
                continue;
            }
            Err(error) if matches!(error.kind(), ErrorKind::Disconnected | ErrorKind::Node) => {
                counts.restarts += 1;
                return println!("seed {seed}: {sql}\n{error}");
            }
            _ => {}
        }
        let was_in_transaction = !sqlite.is_autocommit();
        let expected = on_sqlite(&sqlite, &sql);
        let is_same = match (&got, &expected) {
            (Ok(got), Ok(expected)) => {
                let widths = got.iter().map(Vec::len).eq(expected.iter().map(Vec::len));
                let mut pairs = got.iter().flatten().zip(expected.iter().flatten());
                // With RETURNING, SQLite 3.40 itself returns integers and whole floats as each other.
                let is_whole = |value: &Value, stored: &Stored| match (value, stored) {
                    (Value::Int(whole), Stored::Real(float))
                    | (Value::Float(float), Stored::Integer(whole)) => {
                        sql.contains("RETURNING") && *whole as f64 == *float
                    }
                    _ => false,
                };
                widths && pairs.all(|(a, b)| is_equal(&sqlite, a, b) || is_whole(a, b))
            }
            (Err(error), Err(expected)) => error.message().contains(&message_of(expected)),
            _ => false,
        };
        if !is_same {
            counts.wrong += 1;
            return println!("seed {seed}: {last}\n{sql}\ndqlite: {got:?}\nSQLite: {expected:?}");
        }
        last = format!("after {sql}: {:?}", got.err());
        counts.equal += 1;
        if expected.is_err() && was_in_transaction && sqlite.is_autocommit() {
            // The driver gives up a connection whose transaction a conflict has rolled back, and with it its settings.
            drop(connection);
            connection = pool.acquire().unwrap();
            on_sqlite(&sqlite, "PRAGMA recursive_triggers = OFF").unwrap();
        }
    }
}

#[test]
fn generated_sql_gives_what_sqlite_gives() {
    let (first, seeds) = (setting("GENERATED_SEED", 0), setting("GENERATED_SEEDS", 3));
    let mut counts = Counts::default();
    for seed in first..first + seeds {
        run(seed, 300, &mut counts);
    }
    println!("{counts:?}, and the program has not ended");
    assert_eq!((counts.wrong, counts.restarts), (0, 0));
    assert!(counts.refused * 10 < counts.statements);
}
