//! The node of a directory: its options, the size of its log, and the loss of its leader.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate::{Pool, Value};
use rustix::process::Signal;

use crate::common::apps::Apps;
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::{TempDir, wait_for};
use crate::setting;

fn open(directory: &TempDir, options: &str) -> quorate::Result<Pool> {
    let path = directory.path().display();
    Pool::open(&format!("dqlite://{path}/main?{options}"))
}

fn rows(count: u64) -> String {
    format!(
        "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {count}) \
         INSERT INTO t SELECT randomblob(980) FROM s"
    )
}

/// Returns the megabytes that the files of a directory take.
fn disk(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).unwrap();
    let blocks = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.blocks()));
    blocks.sum::<u64>() * 512 / 1_000_000
}

#[test]
fn options_of_the_connection_string_reach_the_node() {
    let directory = TempDir::new();
    let pool = open(&directory, "snapshot_params=4,4").unwrap();
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    for _ in 0..8 {
        pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    }
    wait_for("a snapshot", DEADLINE, || {
        let mut files = fs::read_dir(directory.path()).unwrap().flatten();
        files.find(|file| file.file_name().to_string_lossy().starts_with("snapshot-"))
    });

    for (options, part) in [("snapshot_params=8,4", "out of range"), ("voters=2", "odd")] {
        let error = open(&TempDir::new(), options).unwrap_err();
        assert!(error.message().contains(part), "{options}: {error}");
    }
}

#[test]
fn values_are_returned_as_they_are_stored() {
    let directory = TempDir::new();
    let pool = open(&directory, "timeout=60s").unwrap();
    let table = "CREATE TABLE t (a BOOLEAN, b BOOLEAN, c BOOLEAN, d DATE); INSERT INTO t VALUES (NULL, 2, 1, '')";
    pool.exec(table, ()).unwrap();
    let row: Vec<Value> = pool.query_row("SELECT * FROM t", ()).unwrap();
    let empty = Value::Text(String::new());
    assert_eq!(row, [Value::Null, Value::Int(2), Value::Bool(true), empty]);
}

#[test]
fn the_log_follows_the_size_of_the_data() {
    let cluster = Cluster::engine();
    let pool = Pool::open(&format!("dqlite://{}/test", cluster.address(0))).unwrap();
    pool.exec("CREATE TABLE t (b)", ()).unwrap();
    pool.exec(rows(1000), ()).unwrap();
    let rewrite = || {
        pool.exec("UPDATE t SET b = randomblob(980)", ()).unwrap();
        disk(&cluster.data_directory(0))
    };
    let rewrites = setting("REWRITES", 140);
    let most = (0..rewrites).map(|_| rewrite()).max().unwrap();
    // On a busy machine, the node may notice the growth late.
    let left = wait_for("the log shrinks", DEADLINE, || {
        Some(rewrite()).filter(|megabytes| *megabytes <= 131)
    });
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(0))).unwrap();
    let memory = status.lines().find(|line| line.starts_with("VmHWM"));
    println!("{rewrites} rewrites of 1 MB: disk {left} MB, at most {most} MB; memory {memory:?}");
}

#[test]
#[ignore = "a measurement: make test-engines"]
fn time_from_the_death_of_a_leader_to_the_next_write() {
    let mut apps = Apps::new(&[]);
    for _ in 0..3 {
        apps.add();
    }
    apps.settle([3, 0, 0]);
    let pool = Pool::with_config(apps.config()).unwrap();
    pool.exec("CREATE TABLE t (b)", ()).unwrap();
    let mut times = Vec::new();
    for _ in 0..setting("KILLS", 10) {
        // The leader dies at any moment between two heartbeats.
        std::thread::sleep(Duration::from_millis(fastrand::u64(1000..1500)));
        let leader = apps.leader();
        let start = Instant::now();
        apps.end(leader, Signal::KILL);
        wait_for("a write", DEADLINE, || pool.exec(rows(1), ()).ok());
        times.push(start.elapsed().as_millis());
        apps.start(leader);
    }
    times.sort_unstable();
    let (leader, start) = (apps.leader(), Instant::now());
    let written = pool.exec(rows(100_000), ()).map(drop);
    println!(
        "next write after {times:?} ms; a write of 100 MB: {written:?} in {:.1?}, same leader: {}",
        start.elapsed(),
        apps.leader() == leader
    );
}
