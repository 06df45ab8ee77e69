//! `quorate dump` and `quorate restore`: a database is the same after it was
//! copied into a cluster and out again.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::TempDir;
use crate::common::cluster::{Cluster, DEADLINE};
use quorate::dqlite::ClusterClient;
use quorate::{CancelHandle, Outcome, Pool};
use rusqlite::Connection;
use rusqlite::types::Value;

/// A schema with an example of everything that a copy could lose.
const SCHEMA: &str = "
    PRAGMA user_version = 7;
    CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent INTEGER REFERENCES parent (id), \"a \"\"b\"\" c\" ANY);
    CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
    CREATE TABLE loose (value, twice AS (value * 2) STORED);
    CREATE TABLE keyed (a TEXT, b TEXT, PRIMARY KEY (b, a)) WITHOUT ROWID;
    CREATE TABLE journal (what TEXT);
    CREATE VIRTUAL TABLE words USING fts4(body);
    CREATE INDEX by_parent ON child (parent) WHERE parent > 1;
    CREATE VIEW names AS SELECT name FROM parent;
    CREATE TRIGGER note AFTER INSERT ON parent BEGIN INSERT INTO journal VALUES (new.name); END;
    INSERT INTO parent VALUES (1, 'one'), (2, 'tw''o');
    INSERT INTO child VALUES (5, 1, x'00ff'), (90, 2, 1.5), (91, NULL, 'text');
    DELETE FROM child WHERE id = 91;
    INSERT INTO loose (rowid, value) VALUES (-3, 1), (70, NULL), (9000000000, 'x' || char(0) || 'y');
    INSERT INTO keyed VALUES ('a', 'b'), ('', 'c');
    INSERT INTO words VALUES ('a brick in a wall'), ('a panel');
    WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 3000)
        INSERT INTO loose (value) SELECT n FROM n;
";

/// Returns the whole content of a database: its schema, and its rows with their row ids.
fn content(path: &Path) -> Vec<(String, Vec<Vec<Value>>)> {
    let database = Connection::open(path).unwrap();
    let rows = |sql: &str| -> Vec<Vec<Value>> {
        let mut statement = database.prepare(sql).unwrap();
        let columns = statement.column_count();
        let read = |row: &rusqlite::Row<'_>| (0..columns).map(|column| row.get(column)).collect();
        let rows = statement.query_map((), read).unwrap();
        rows.collect::<Result<_, _>>().unwrap()
    };
    let mut selects: Vec<String> = [
        "SELECT type, name, tbl_name, sql FROM sqlite_master ORDER BY type, name",
        "PRAGMA user_version",
        "SELECT * FROM sqlite_sequence",
        "SELECT * FROM keyed",
        "SELECT rowid FROM words WHERE words MATCH 'brick'",
    ]
    .map(str::to_owned)
    .to_vec();
    for table in ["child", "parent", "loose", "journal", "words", "names"] {
        let number = if table == "names" { "1" } else { "rowid" };
        selects.push(format!("SELECT {number}, * FROM {table} ORDER BY 1, 2"));
    }
    selects
        .into_iter()
        .map(|sql| (sql.clone(), rows(&sql)))
        .collect()
}

fn quorate(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments).output().unwrap()
}

#[track_caller]
fn succeeds(arguments: &[&str]) {
    let output = quorate(arguments);
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{arguments:?}: {errors}");
}

#[track_caller]
fn fails(arguments: &[&str], part: &str) {
    let output = quorate(arguments);
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && errors.contains(part),
        "{arguments:?}: {errors}"
    );
}

#[test]
fn a_database_is_unchanged_after_restore_and_dump() {
    let directory = TempDir::new();
    let path = directory.path().display().to_string();
    let source = directory.path().join("main");
    Connection::open(&source)
        .unwrap()
        .execute_batch(SCHEMA)
        .unwrap();
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/main", cluster.address(0));
    succeeds(&["restore", &path, &url]);
    succeeds(&["dump", &url, &format!("{path}/copy")]);
    for (copy, original) in content(&directory.path().join("copy/main"))
        .iter()
        .zip(&content(&source))
    {
        assert_eq!(copy, original);
    }

    fails(&["restore", &path, &url], "is not empty");
    fails(&["dump", &url, &format!("{path}/copy")], "already exists");
    fails(&["dump", &format!("{url}2"), &path], "no database main2");
    fails(&["restore", &format!("{path}/nothing"), &url], "nothing");
    fails(&["dump", &url], "two arguments");
    let lost = "dqlite://127.0.0.1:1/main?timeout=1s";
    fails(&["dump", lost, &format!("{path}/lost")], "refused");
    let other = "postgres://u@127.0.0.1/db";
    fails(&["dump", other, &path], "copies only dqlite databases");
    fails(&["dump", other, &path], "pg_dump");
    fails(&["dump", other, &path], ".export FILE TABLE");
    fails(&["restore", &path, other], ".import FILE TABLE");
    // A single file, and a database in a directory.
    let own = format!("dqlite://{path}/node/main");
    succeeds(&["restore", &format!("{path}/copy/main"), &own]);
    succeeds(&["dump", &own, &format!("{path}/again")]);
    assert_eq!(
        content(&directory.path().join("again/main")),
        content(&source)
    );
}

#[test]
fn a_database_may_be_larger_than_the_cache_of_a_node() {
    let directory = TempDir::new();
    let source = directory.path().join("main");
    let rows = "CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT);
        WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 8000)
            INSERT INTO t SELECT n, hex(zeroblob(500)) FROM n;
        CREATE INDEX by_body ON t (body, id)";
    Connection::open(&source)
        .unwrap()
        .execute_batch(rows)
        .unwrap();
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/main", cluster.address(0));
    succeeds(&["restore", &source.display().to_string(), &url]);
    let pool = Pool::open(&url).unwrap();
    let sum: (i64, i64) = pool
        .query_row("SELECT count(*), sum(length(body)) FROM t", ())
        .unwrap();
    assert_eq!(sum, (8000, 8_000_000));
}

#[test]
fn rows_that_refer_to_missing_rows_are_restored() {
    let directory = TempDir::new();
    let source = directory.path().join("main");
    let rows = "CREATE TABLE one (id INTEGER PRIMARY KEY); CREATE TABLE two (one REFERENCES one);
        PRAGMA foreign_keys = OFF; INSERT INTO two VALUES (7)";
    Connection::open(&source)
        .unwrap()
        .execute_batch(rows)
        .unwrap();
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/main", cluster.address(0));
    succeeds(&["restore", &source.display().to_string(), &url]);
    let pool = Pool::open(&url).unwrap();
    let row: (i64,) = pool.query_row("SELECT one FROM two", ()).unwrap();
    assert_eq!(row, (7,));
}

#[test]
fn a_copy_is_that_of_one_moment() {
    let directory = TempDir::new();
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/main", cluster.address(0));
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE a (n); CREATE TABLE b (n)", ())
        .unwrap();
    let ends = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !ends.load(Ordering::Relaxed) {
                let both = |transaction: &mut quorate::Transaction<'_>| {
                    transaction.exec("INSERT INTO a VALUES (1)", ())?;
                    transaction.exec("INSERT INTO b VALUES (1)", ())
                };
                pool.transaction(quorate::TransactionMode::Immediate, both)
                    .unwrap();
            }
        });
        for round in 0..5 {
            let place = directory.path().join(round.to_string());
            succeeds(&["dump", &url, &place.display().to_string()]);
            let copy = Connection::open(place.join("main")).unwrap();
            let sql = "SELECT (SELECT count(*) FROM a) - (SELECT count(*) FROM b)";
            assert_eq!(copy.query_row(sql, (), |row| row.get::<_, i64>(0)), Ok(0));
        }
        ends.store(true, Ordering::Relaxed);
    });
}

/// Adds rows to a database until it is restored in several transactions.
const BALLAST: &str = "WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 50)
    INSERT INTO journal SELECT zeroblob(100000) FROM n;
    CREATE VIRTUAL TABLE boxes USING rtree(id, low, high); INSERT INTO boxes VALUES (1, 2, 3)";

#[test]
fn a_large_file_appears_at_once_and_as_it_was_at_one_moment() {
    let directory = TempDir::new();
    let source = directory.path().join("main");
    let live = Connection::open(&source).unwrap();
    live.execute_batch(&format!("PRAGMA journal_mode = WAL; {SCHEMA}; {BALLAST}"))
        .unwrap();
    let before = content(&source);
    let mut cluster = Cluster::start(1);
    let url = format!("dqlite://{}/main", cluster.address(0));
    let client = ClusterClient::open(&url).unwrap().within(DEADLINE);

    let cancel = CancelHandle::new();
    let cancelled = client
        .cancel_with(&cancel)
        .restore(&source, "main", |_, _| cancel.cancel());
    assert_eq!(cancelled.unwrap_err().outcome(), Outcome::Rejected);

    let mut steps = 0;
    let progress = |done, total| {
        steps += 1;
        live.execute("INSERT INTO keyed VALUES ('late', ?)", [steps])
            .unwrap();
        if steps == 6 {
            assert!(done < total);
            cluster.kill(0);
            cluster.restart(0);
            let pool = Pool::open(&url).unwrap();
            let error = pool
                .within(DEADLINE)
                .exec("DELETE FROM parent", ())
                .unwrap_err();
            assert!(error.message().contains("no such table"), "{error}");
        }
    };
    client.restore(&source, "main", progress).unwrap();
    assert!(steps > 6);
    let copy = directory.path().join("copy");
    succeeds(&["dump", &url, &copy.display().to_string()]);
    for (copy, original) in content(&copy.join("main")).iter().zip(&before) {
        assert!(copy == original, "{}", copy.0);
    }
}

#[test]
fn values_that_do_not_match_their_declared_type_are_restored() {
    let directory = TempDir::new();
    let source = directory.path().join("old.db");
    let rows = "CREATE TABLE t (boolean BOOLEAN, at timestamp, day DATE, n CHECK (n > 0));
        PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES ('t', 1700000000.25, NULL, 0); ANALYZE";
    Connection::open(&source)
        .unwrap()
        .execute_batch(rows)
        .unwrap();
    let cluster = Cluster::start(1);
    let own = format!("dqlite://{}/node/main", directory.path().display());
    let remote = format!("dqlite://{}/main", cluster.address(0));
    for url in [own, remote] {
        succeeds(&["restore", &source.display().to_string(), &url]);
        let pool = Pool::open(&url).unwrap();
        let row: (String, f64) = pool.query_row("SELECT +boolean, +at FROM t", ()).unwrap();
        assert_eq!(row, ("t".into(), 1_700_000_000.25));
        let declared = pool.query_row("SELECT group_concat(type) FROM pragma_table_info('t')", ());
        assert_eq!(declared.ok(), Some(("BOOLEAN,timestamp,DATE,".to_owned(),)));
    }
}

#[test]
fn a_dump_is_private_and_creates_no_database() {
    let directory = TempDir::new();
    let path = directory.path().display().to_string();
    let url = format!("dqlite://{path}/node/main");
    fails(
        &["dump", &url, &format!("{path}/copy")],
        "no data directory",
    );
    assert_eq!(std::fs::read_dir(&path).unwrap().count(), 0);
    let lost = format!("dqlite://{path}/node/x-wal");
    fails(&["sql", &lost, "CREATE TABLE t (n)"], "another name");
    // The dump is the first request to a node that has started again.
    succeeds(&["sql", &url, "CREATE TABLE t (n)"]);
    succeeds(&["dump", &url, &format!("{path}/copy")]);
    let dump = directory
        .path()
        .join("copy")
        .join("main")
        .metadata()
        .unwrap();
    assert_eq!(dump.permissions().mode() & 0o777, 0o600);
}
