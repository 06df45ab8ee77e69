//! Files that the releases wrote open with all their data, and a program with the everyday calls compiles and runs.
//!
//! A change that needs the function `program` edited breaks its users, and needs a row under "Upgrading" in the changelog.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::common::TempDir;
use crate::common::cluster::Cluster;
use crate::common::shell::quorate;
use chrono::DateTime;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::app::App;
use quorate::dqlite::node::Node;
use quorate::dqlite::store::{MemoryNodeStore, NodeInfo, NodeRole, NodeStore};
use quorate::{
    Batch, CancelHandle, Config, Connection, Database, Deadline, ErrorKind, FromRow, OptionalRow,
    Outcome, Pool, Row, TransactionMode, Value, ValueRef, named_params, params,
};

fn stored() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released")
}

/// Returns a copy of a stored file or directory, because opening one writes to it.
fn copy_of(name: &str, directory: &TempDir) -> PathBuf {
    let (from, to) = (stored().join(name), directory.path().join(name));
    if from.is_dir() {
        fs::create_dir_all(&to).unwrap();
        for entry in fs::read_dir(&from).unwrap() {
            let entry = entry.unwrap();
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    } else {
        fs::copy(from, &to).unwrap();
    }
    to
}

struct Fruit {
    name: String,
    count: i64,
}

impl FromRow<'_> for Fruit {
    fn from_row(row: &Row<'_>) -> quorate::Result<Self> {
        Ok(Fruit {
            name: row.get("name")?,
            count: row.get(1)?,
        })
    }
}

fn program(url: &str, addresses: Vec<String>) -> quorate::Result<()> {
    let mut config = Config::parse(url)?;
    config
        .set("timeout", "20s")?
        .set("pool_max_conns", "4")?
        .set_log(|_level, _text| {})
        .set_event(|_event| {});
    assert_eq!(config.database(), Database::Dqlite);
    assert_eq!(config.get("pool_max_conns")?.as_deref(), Some("4"));
    let pool = Pool::with_config(config)?;
    pool.exec("CREATE TABLE fruit (name TEXT PRIMARY KEY, n INTEGER)", ())?;

    let done = pool.exec("INSERT INTO fruit VALUES (?, ?)", ("apple", 3))?;
    assert_eq!((done.rows_affected, done.last_insert_id), (1, 1));
    pool.exec("INSERT INTO fruit VALUES (?, ?)", params!["pear", 5_i64])?;
    pool.exec(
        "INSERT INTO fruit VALUES (:name, :n)",
        named_params! {":name": "plum", ":n": 7},
    )?;
    let (name, n): (String, i64) = pool.query_row("SELECT name, n FROM fruit WHERE n = ?", [3])?;
    assert_eq!((name.as_str(), n), ("apple", 3));
    let missing: Option<(i64,)> = pool
        .query_row("SELECT n FROM fruit WHERE n = 4", ())
        .optional()?;
    assert!(missing.is_none());

    let mut rows = pool.query("SELECT name, n FROM fruit ORDER BY n", ())?;
    assert_eq!(rows.columns().names().collect::<Vec<_>>(), ["name", "n"]);
    let mut names = Vec::new();
    while let Some(row) = rows.next()? {
        assert!(matches!(row.value(1)?, ValueRef::Int(_)));
        names.push(row.get::<&str>("name")?.to_owned());
    }
    drop(rows);
    assert_eq!(names, ["apple", "pear", "plum"]);
    let fruit: Vec<Fruit> = pool
        .query("SELECT name, n FROM fruit ORDER BY n DESC", ())?
        .typed()
        .collect::<quorate::Result<_>>()?;
    assert_eq!((fruit[0].name.as_str(), fruit[0].count), ("plum", 7));

    pool.transaction(TransactionMode::Immediate, |transaction| {
        transaction.exec("UPDATE fruit SET n = n + 1", ())?;
        let mut savepoint = transaction.savepoint()?;
        savepoint.exec("DELETE FROM fruit", ())?;
        savepoint.rollback()
    })?;
    let mut transaction = pool.begin(TransactionMode::Deferred)?;
    transaction.exec("DELETE FROM fruit", ())?;
    transaction.rollback()?;

    let mut batch = Batch::new();
    batch.queue("INSERT INTO fruit VALUES (?, ?)", ("fig", 1))?;
    batch.queue("SELECT count(*) FROM fruit", ())?;
    let mut results = pool.send_batch(&batch)?;
    assert_eq!(results.exec()?.rows_affected, 1);
    assert_eq!(results.query_row::<(i64,)>()?, (4,));
    results.close()?;

    let error = pool
        .exec("INSERT INTO fruit VALUES ('fig', 1)", ())
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Constraint);
    assert_eq!(error.outcome(), Outcome::Rejected);
    assert!(!error.is_retryable() && error.code().is_some() && error.node().is_some());

    let mut connection: Connection = pool.within(Duration::from_secs(10)).acquire()?;
    connection.set_timeout(Some(Duration::from_secs(5)));
    let statement = connection.prepare("SELECT n FROM fruit WHERE name = ?")?;
    assert_eq!(statement.parameters(), 1);
    let n: i64 = connection.query_row(&statement, ["pear"])?;
    assert_eq!(n, 6);
    let values: Vec<Value> = connection.query_row("SELECT 1, 'a', NULL", ())?;
    assert_eq!(
        values,
        [Value::Int(1), Value::Text("a".into()), Value::Null]
    );
    assert!(!connection.in_transaction());
    connection.ping()?;
    drop(connection);

    let cancel = CancelHandle::new();
    cancel.cancel();
    let cancelled = pool.cancel_with(&cancel).ping().unwrap_err();
    assert_eq!(cancelled.kind(), ErrorKind::Cancelled);
    assert!(pool.stats().acquires > 0 && !pool.endpoint_stats().is_empty());

    let cluster = ClusterClient::open(url)?.within(Deadline::after(Duration::from_secs(10)));
    assert_eq!(cluster.nodes()?.len(), addresses.len());
    assert!(addresses.contains(&cluster.leader()?));
    assert!(!cluster.dump("app")?.is_empty());

    let store = MemoryNodeStore::from_addresses(addresses);
    let other = Pool::with_config(Config::dqlite("app", store)?)?;
    assert_eq!(other.query_row::<i64>("SELECT count(*) FROM fruit", ())?, 4);
    other.close()?;
    pool.close()
}

#[test]
fn a_program_for_the_first_release_runs() {
    let cluster = Cluster::start(1);
    let addresses = cluster.addresses();
    let url = format!("dqlite://{}/app", addresses.join(","));
    program(&url, addresses).unwrap();
}

#[test]
fn node_stores_of_the_first_release_open() {
    let directory = TempDir::new();
    for name in ["nodes.yaml", "nodes.db"] {
        let path = copy_of(name, &directory);
        let store = <dyn NodeStore>::open(&path).unwrap();
        let node = NodeInfo {
            id: 1,
            address: "127.9.8.1:9001".into(),
            role: NodeRole::Voter,
        };
        assert_eq!(store.get().unwrap(), [node], "{name}");
    }
}

#[test]
fn a_node_directory_of_the_first_release_opens_whole() {
    let directory = TempDir::new();
    let path = copy_of("node", &directory);
    let node = Node::builder(1, "127.9.8.1:9001", path).start().unwrap();
    let pool = Pool::open("dqlite://127.9.8.1:9001/app").unwrap();
    let rows: Vec<Vec<Value>> = pool
        .query("SELECT * FROM fruit ORDER BY 1", ())
        .unwrap()
        .typed()
        .collect::<quorate::Result<_>>()
        .unwrap();
    let at = DateTime::parse_from_rfc3339("2026-12-18T10:00:00+02:00").unwrap();
    let row = |id| {
        let (text, bytes) = ("Äpfel 🍎".into(), vec![0x00, 0xff]);
        let (at, fresh, bytes) = (Value::Timestamp(at), Value::Bool(true), Value::Blob(bytes));
        vec![Value::Int(id), Value::Text(text), at, fresh, bytes]
    };
    assert_eq!(rows, [row(1), row(2)]);
    pool.close().unwrap();
    node.stop().unwrap();
}

/// Unpacks the directories that the commit `release` has written.
fn directories(release: &str) -> TempDir {
    let directory = TempDir::new();
    let status = Command::new("tar")
        .args(["--extract", "--no-same-owner", "--file"])
        .arg(stored().join(format!("directories-{release}.tar.xz")))
        .current_dir(directory.path())
        .status();
    assert!(status.unwrap().success(), "tar and xz unpack the archive");
    directory
}

/// Checks that a time in UTC finds its row, and that a local one, which was stored with its offset, is refused.
fn assert_found_or_refused(pool: &Pool, id: i64, at: DateTime<chrono::FixedOffset>) {
    let found = pool.query_row::<i64>("SELECT id FROM fruit WHERE at = ?", [at]);
    match at.offset().local_minus_utc() {
        0 => assert_eq!(found.unwrap(), id),
        _ => assert!(found.unwrap_err().message().contains("convert-times")),
    }
}

/// Checks that `fruit` has its two rows, and that the values with which each was written find it.
fn assert_has_fruit(pool: &Pool) {
    let count: i64 = pool.query_row("SELECT count(*) FROM fruit", ()).unwrap();
    assert_eq!(count, 2);
    let sql = "SELECT id, at FROM fruit
               WHERE name = ? AND julianday(at) = julianday(?) AND day = ? AND ok = ? AND price = ? AND tags = ? AND data = ?";
    for (id, at) in [
        (1, "2026-12-25T10:00:00+02:00"),
        (2, "2026-12-25T10:00:00.25Z"),
    ] {
        let at = DateTime::parse_from_rfc3339(at).unwrap();
        let values = params![
            "Äpfel 🍎",
            at,
            at.date_naive(),
            true,
            ValueRef::Decimal("1.50"),
            ValueRef::Json(r#"["a",1]"#),
            ValueRef::Blob(&[0x00, 0xff])
        ];
        let found: (i64, Value) = pool.query_row(sql, values).unwrap();
        assert_eq!(found, (id, Value::Timestamp(at)));
        assert_found_or_refused(pool, id, at);
    }
}

#[test]
fn a_released_directory_with_a_snapshot_opens_whole() {
    let directory = directories("c965487");
    let url = format!("dqlite://{}/alone/main", directory.path().display());
    let pool = Pool::open(&url).unwrap();
    assert_has_fruit(&pool);
    let counts: (i64, i64) = pool
        .query_row("SELECT count(*), count(DISTINCT n) FROM counted", ())
        .unwrap();
    assert_eq!(counts, (1100, 1100));
    pool.close().unwrap();
}

#[test]
fn a_released_cluster_that_was_not_closed_opens_whole() {
    assert_cluster_opens(&directories("c965487"), "127.9.8.1", assert_has_fruit);
}

/// Starts the three members, whose hosts are `hosts` and their number, and has `check` read from each.
fn assert_cluster_opens(directory: &TempDir, hosts: &str, check: fn(&Pool)) {
    let apps = [1, 2, 3].map(|member| {
        App::builder(directory.path().join(format!("cluster/{member}")))
            .address(&format!("{hosts}{member}:9001"))
            .start()
            .unwrap()
    });
    for app in &apps {
        app.ready(Duration::from_secs(60)).unwrap();
        let pool = app.open("main").unwrap();
        check(&pool);
        pool.close().unwrap();
    }
    assert_eq!(apps[0].cluster().unwrap().nodes().unwrap().len(), 3);
    for app in apps {
        app.close().unwrap();
    }
}

/// Checks the rows of `fruit` as the releases from 0.2.0 on have written them on `day`.
fn assert_has_later_fruit(pool: &Pool, day: &str) {
    let count: i64 = pool.query_row("SELECT count(*) FROM fruit", ()).unwrap();
    assert_eq!(count, 2);
    let sql = "SELECT id, at, ok + 0 FROM fruit
               WHERE name = ? AND julianday(at) = julianday(?) AND day = ? AND data = ?";
    for (id, time, ok) in [(1, "10:00:00+02:00", Some(1)), (2, "10:00:00.25Z", None)] {
        let at = DateTime::parse_from_rfc3339(&format!("{day}T{time}")).unwrap();
        let values = params![
            "Äpfel 🍎",
            at,
            at.date_naive(),
            ValueRef::Blob(&[0x00, 0xff])
        ];
        let found: (i64, Value, Option<i64>) = pool.query_row(sql, values).unwrap();
        assert_eq!(found, (id, Value::Timestamp(at), ok));
        assert_found_or_refused(pool, id, at);
    }
}

#[test]
fn a_released_directory_with_a_virtual_table_opens_whole() {
    let directory = directories("4169360e");
    let url = format!("dqlite://{}/alone/main", directory.path().display());
    let pool = Pool::open(&url).unwrap();
    assert_has_later_fruit(&pool, "2026-12-26");
    let sql = "SELECT count(DISTINCT n), (SELECT count(*) FROM words('apple')) FROM counted";
    assert_eq!(pool.query_row::<(i64, i64)>(sql, ()).unwrap(), (1100, 1));
    pool.close().unwrap();
}

#[test]
fn a_released_cluster_with_receipts_opens_whole() {
    assert_cluster_opens(&directories("4169360e"), "127.9.8.2", |pool| {
        assert_has_later_fruit(pool, "2026-12-26");
        let receipts = pool.query_row::<i64>("SELECT count(*) FROM quorate_receipts", ());
        assert!(receipts.unwrap() > 0);
    });
}

/// Checks the tables that the samples have from format 4 on.
fn assert_has_tables(pool: &Pool, day: &str) {
    assert_has_later_fruit(pool, day);
    let sql =
        "SELECT count(*), count(DISTINCT n), (SELECT count(*) FROM words('apple')) FROM counted";
    let counts: (i64, i64, i64) = pool.query_row(sql, ()).unwrap();
    assert_eq!(counts, (1100, 1100, 1));
    let verdict: String = pool.query_row("PRAGMA integrity_check", ()).unwrap();
    assert_eq!(verdict, "ok");
}

fn restore(directory: &TempDir, from: &str, into: &str) {
    let restored = quorate()
        .args(["restore", from, into])
        .current_dir(directory.path())
        .output()
        .unwrap();
    assert!(restored.status.success(), "{restored:?}");
}

/// Opens `alone` and a directory into which its backup is restored, and has `check` read `main` of each.
fn assert_directory_and_backup_open(directory: &TempDir, check: fn(&Pool)) {
    let url = |path: &str| format!("dqlite://{}/{path}", directory.path().display());
    restore(directory, "backups", "./restored");
    for name in ["alone", "restored"] {
        let main = Pool::open(&url(&format!("{name}/main"))).unwrap();
        check(&main);
        let other = Pool::open(&url(&format!("{name}/other"))).unwrap();
        assert_eq!(other.query_row::<i64>("SELECT * FROM t", ()).unwrap(), 7);
        other.close().unwrap();
        main.close().unwrap();
    }
}

#[test]
fn the_directories_of_the_first_engine_open_whole() {
    let check = |pool: &Pool| assert_has_tables(pool, "2026-12-28");
    let directory = directories("9393329b");
    assert_directory_and_backup_open(&directory, check);
    assert_cluster_opens(&directory, "127.9.8.3", check);

    // Without its collation, the table can be read but for its index.
    let url = format!("dqlite://{}/locked/main", directory.path().display());
    let locked = Pool::open(&url).unwrap();
    let sql = "SELECT count(rowid) FROM counted NOT INDEXED";
    assert_eq!(locked.query_row::<i64>(sql, ()).unwrap(), 1100);
    locked.close().unwrap();
}

/// Checks the tables that the samples have from format 5 on.
fn assert_has_tables_and_filler(pool: &Pool, day: &str) {
    assert_has_tables(pool, day);
    let sql = "SELECT count(*), sum(a = zeroblob(20000000)) FROM filler";
    assert_eq!(pool.query_row::<(i64, i64)>(sql, ()).unwrap(), (1, 1));
}

#[test]
fn directories_whose_snapshots_follow_the_size_of_the_log_open_whole() {
    let check = |pool: &Pool| assert_has_tables_and_filler(pool, "2026-12-30");
    let directory = directories("237977ac");
    assert_directory_and_backup_open(&directory, check);
    assert_cluster_opens(&directory, "127.9.8.4", check);
}

fn assert_all_and_archive_open(directory: &TempDir, hosts: &str, check: fn(&Pool)) {
    assert_directory_and_backup_open(directory, check);
    assert_cluster_opens(directory, hosts, check);

    restore(directory, "archive", "./recovered");
    let url = format!("dqlite://{}/recovered/main", directory.path().display());
    let recovered = Pool::open(&url).unwrap();
    check(&recovered);
    recovered.close().unwrap();
}

#[test]
fn directories_with_the_times_of_commits_and_their_archive_open_whole() {
    let check = |pool: &Pool| assert_has_tables_and_filler(pool, "2026-12-31");
    assert_all_and_archive_open(&directories("413025cf"), "127.9.8.5", check);
}

#[test]
fn directories_with_an_identity_and_their_merged_archive_open_whole() {
    let check = |pool: &Pool| assert_has_tables_and_filler(pool, "2026-12-27");
    assert_all_and_archive_open(&directories("c5710b4d"), "127.9.8.6", check);
}

#[test]
fn directories_in_both_modes_of_storage_open_whole() {
    let check = |pool: &Pool| assert_has_tables_and_filler(pool, "2026-12-29");
    let directory = directories("39227735");
    assert_all_and_archive_open(&directory, "127.9.8.7", check);

    let url = format!("dqlite://{}/disk/main", directory.path().display());
    let disk = Pool::open(&url).unwrap();
    check(&disk);
    disk.close().unwrap();
    for name in ["disk", "cluster/2", "cluster/3"] {
        let mark = directory.path().join(name).join("quorate-on-disk");
        assert!(mark.exists(), "{name} has lost storage=disk");
    }
}

/// In a cluster, only the leader answers, and it would repair a member that had lost its data.
#[test]
fn each_member_with_storage_on_disk_has_all_data_by_itself() {
    let directory = directories("39227735");
    for name in ["cluster/2", "cluster/3"] {
        let member = directory.path().join(name);
        let mut recover = quorate();
        recover.arg("recover").arg(&member);
        let recovered = recover.args(["--no-port", "--yes"]).output().unwrap();
        assert!(recovered.status.success(), "{recovered:?}");
        let pool = Pool::open(&format!("dqlite://{}/main", member.display())).unwrap();
        assert_has_tables_and_filler(&pool, "2026-12-29");
        pool.close().unwrap();
    }
}
