//! Directories that were written with the option `disk_mode` open whole, with either value of `storage`.
//!
//! Commit 39227735 wrote `tests/data/released/disk-mode.tar.xz`, with libdqlite 1.18.1 of Debian 13:
//!
//! | directory | what ran there | snapshot |
//! | --- | --- | --- |
//! | `log-closed`, `log-killed` | node 1, at 127.9.9.1:9001 and 127.9.9.2:9001 | none |
//! | `snapshot-closed`, `snapshot-killed` | node 1, at 127.9.9.3:9001 and 127.9.9.4:9001 | one, and commits after it |
//! | `alone` | a `dqlite:///…`, which was closed | the same |
//! | `cluster/1` to `cluster/3` | three apps, at 127.9.9.11:9001 to 127.9.9.13:9001, which were killed | the same |
//! | `large` | node 1 at 127.9.9.5:9001, which was closed | one whose WAL takes `main` past 1 GiB |
//!
//! In each database, the table `t` has the numbers from 1 to 100, each also as a text of 900 digits. In a snapshot, `main` has
//! pages and a WAL, `other` has its tables only in the WAL, and `late` has none yet. The table `filler` of `main` has a blob of
//! 4,200,000 zeros. `large` has only `main`, with 1,073,000,000 zeros, and lacks its older snapshot and its folder `database`.
//!
//! That folder has each database as of its last checkpoint. Disk mode emptied it at each start, so the log has all the data.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate::Pool;
use quorate::dqlite::app::App;
use quorate::dqlite::node::Node;

use crate::common::TempDir;

const DATABASES: [&str; 3] = ["main", "other", "late"];
const STORED_ROWS: i64 = 100;
/// The `storage` of three starts in a row.
const STARTS: [[&str; 3]; 2] = [["memory", "memory", "disk"], ["disk", "disk", "memory"]];

fn unpack(sample: &str) -> TempDir {
    let directory = TempDir::new();
    let status = Command::new("tar")
        .args(["--extract", "--no-same-owner", "--file"])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/disk-mode.tar.xz"))
        .arg(sample)
        .current_dir(directory.path())
        .status();
    assert!(status.unwrap().success(), "tar and xz unpack the archive");
    directory
}

/// Checks that `t` has the numbers up to `rows`, and adds the next one.
fn check_and_write(pool: &Pool, rows: i64) {
    let found = pool.query("SELECT n, body FROM t ORDER BY n", ()).unwrap();
    let found: Vec<(i64, String)> = found.typed().map(Result::unwrap).collect();
    assert_eq!(found.len() as i64, rows);
    for (row, n) in found.into_iter().zip(1..) {
        assert_eq!(row, (n, format!("{n:0900}")));
    }
    let verdict: String = pool.query_row("PRAGMA integrity_check", ()).unwrap();
    assert_eq!(verdict, "ok");
    let insert = "INSERT INTO t VALUES (?1, printf('%0900d', ?1))";
    pool.exec(insert, [rows + 1]).unwrap();
}

fn zeros(pool: &Pool) -> i64 {
    let sql = "SELECT sum(length(a)) FROM filler WHERE a = zeroblob(length(a))";
    pool.query_row(sql, ()).unwrap()
}

fn check_and_write_each(rows: i64, open: impl Fn(&str) -> Pool) {
    let pools = DATABASES.map(open);
    assert_eq!(zeros(&pools[0]), 4_200_000);
    pools.iter().for_each(|pool| check_and_write(pool, rows));
    pools.iter().for_each(|pool| pool.close().unwrap());
}

fn database_files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(directory.join("database")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

/// Calls `run` for each start, with a copy of the sample, the `storage`, and the rows that `t` must have by then. `node` is a
/// data directory within the sample, whose folder `database` must stay as it is.
fn with_each_start(sample: &str, node: &str, run: impl Fn(&Path, &str, i64)) {
    for starts in STARTS {
        let directory = unpack(sample);
        let path = directory.path().join(sample);
        let files = database_files(&path.join(node));
        for (storage, rows) in starts.into_iter().zip(STORED_ROWS..) {
            println!("{sample}, storage={storage}, {rows} rows");
            run(&path, storage, rows);
        }
        assert!(database_files(&path.join(node)) == files);
    }
}

fn assert_node_opens(sample: &str, address: &str) {
    with_each_start(sample, ".", |path, storage, rows| {
        let node = Node::builder(1, address, path).storage(storage);
        let node = node.start().unwrap();
        check_and_write_each(rows, |name| {
            Pool::open(&format!("dqlite://{address}/{name}")).unwrap()
        });
        node.stop().unwrap();
    });
}

#[test]
fn a_node_without_a_snapshot_opens_whole() {
    assert_node_opens("log-closed", "127.9.9.1:9001");
    assert_node_opens("log-killed", "127.9.9.2:9001");
}

#[test]
fn a_node_whose_snapshot_has_a_wal_opens_whole() {
    assert_node_opens("snapshot-closed", "127.9.9.3:9001");
    assert_node_opens("snapshot-killed", "127.9.9.4:9001");
}

#[test]
fn an_embedded_database_opens_whole() {
    with_each_start("alone", ".", |path, storage, rows| {
        check_and_write_each(rows, |name| {
            let url = format!("dqlite://{}/{name}?storage={storage}", path.display());
            Pool::open(&url).unwrap()
        });
    });
}

#[test]
fn a_cluster_that_was_killed_opens_whole() {
    with_each_start("cluster", "1", |path, storage, rows| {
        let apps = [1, 2, 3].map(|member| {
            App::builder(path.join(member.to_string()))
                .address(&format!("127.9.9.1{member}:9001"))
                .node(|node| node.storage(storage))
                .start()
                .unwrap()
        });
        for app in &apps {
            app.ready(Duration::from_secs(60)).unwrap();
        }
        check_and_write_each(rows, |name| apps[0].open(name).unwrap());
        for app in apps {
            app.close().unwrap();
        }
    });
}

/// SQLite never writes the page at 1 GiB, so neither the pages of that snapshot nor its WAL have it.
#[test]
fn a_snapshot_whose_wal_passes_1_gib_opens_whole() {
    let (directory, address) = (unpack("large"), "127.9.9.5:9001");
    for (storage, rows) in ["memory", "disk"].into_iter().zip(STORED_ROWS..) {
        let node = Node::builder(1, address, directory.path().join("large"));
        let node = node.storage(storage).start().unwrap();
        let pool = Pool::open(&format!("dqlite://{address}/main?timeout=10m")).unwrap();
        assert_eq!(zeros(&pool), 1_073_000_000);
        check_and_write(&pool, rows);
        pool.close().unwrap();
        node.stop().unwrap();
    }
}
