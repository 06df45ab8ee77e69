//! The versions that a node names, and a leader that cannot write to its log.

use std::process::Command;

use quorate::Pool;
use quorate::dqlite::node::{Node, library_version, sqlite_version};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::{TempDir, loopback, program_path, wait_for};

fn open(addresses: &[String]) -> Pool {
    Pool::open(&format!(
        "dqlite://{}/test?timeout=20s",
        addresses.join(",")
    ))
    .unwrap()
}

#[test]
fn a_node_names_its_versions() {
    let (directory, address) = (TempDir::new(), format!("{}:9001", loopback()));
    let _node = Node::builder(1, &address, directory.path())
        .start()
        .unwrap();
    let (major, minor, release) = library_version().unwrap();
    let (dqlite, sqlite) = (
        format!("{major}.{minor}.{release}"),
        sqlite_version().unwrap(),
    );
    let versions = "SELECT dqlite_version(), sqlite_version()";
    let told: (String, String) = open(std::slice::from_ref(&address))
        .query_row(versions, ())
        .unwrap();
    assert_eq!(told, (dqlite.clone(), sqlite.into()));

    let mut check = Command::new(program_path());
    check.args([
        "check",
        "--timeout",
        "20s",
        &format!("dqlite://{address}/test"),
    ]);
    let report = String::from_utf8(check.output().unwrap().stdout).unwrap();
    assert!(
        report.contains(&format!("dqlite {dqlite}, SQLite {sqlite}")),
        "{report}"
    );
}

/// Sets the offset in a file from which the writes of a process fail, and returns the former limit.
pub(crate) fn limit_files(process: u32, current: Option<u64>) -> Option<u64> {
    let maximum = rustix::process::getrlimit(Resource::Fsize).maximum;
    let process = Pid::from_raw(process.cast_signed());
    let former = prlimit(process, Resource::Fsize, Rlimit { current, maximum });
    former.unwrap().current
}

#[test]
fn a_leader_that_cannot_write_to_its_log_loses_no_later_write() {
    let mut cluster = Cluster::start(3);
    let pool = open(&cluster.addresses());
    wait_for("a table", DEADLINE, || {
        pool.exec("CREATE TABLE IF NOT EXISTS t (a)", ()).ok()
    });
    let leader = cluster.leader();
    let former = limit_files(cluster.pid(leader), Some(4096));
    // The followers may commit it all the same.
    drop(pool.exec("INSERT INTO t VALUES ('failed')", ()));
    if !cluster.has_lost_a_node() {
        limit_files(cluster.pid(leader), former);
    }
    wait_for("a write", DEADLINE, || {
        pool.exec("INSERT INTO t VALUES ('later')", ()).ok()
    });
    cluster.kill(leader);
    let later = "SELECT count(*) FROM t WHERE a = 'later'";
    let count: i64 = wait_for("a read", DEADLINE, || pool.query_row(later, ()).ok());
    assert_ne!(count, 0);
}
