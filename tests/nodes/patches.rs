//! The switch of the patches, the versions that a node names, and a leader that cannot write to its log.

use std::process::Command;

use quorate::dqlite::node::{Node, library_version, sqlite_version};
use quorate::{LogLevel, Pool};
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
fn a_node_names_its_versions_and_what_it_risks() {
    let (directory, address) = (TempDir::new(), format!("{}:9001", loopback()));
    let node = Node::builder(1, &address, directory.path())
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

    let is_old = minor == 11;
    let risks = node.messages().iter();
    let risks =
        risks.filter(|(level, text)| *level == LogLevel::Warn && text.contains("dqlite 1.11.1"));
    assert_eq!(risks.count(), usize::from(is_old));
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
    assert_eq!(report.contains("it runs dqlite 1.11"), is_old, "{report}");
}

#[test]
fn the_patches_can_be_turned_off() {
    for (value, expected) in [
        ("on", "\n1."),
        ("off", "no such function"),
        ("2", "QUORATE_PATCHES"),
    ] {
        let directory = TempDir::new();
        let url = format!("dqlite://{}/main?timeout=60s", directory.path().display());
        let mut shell = Command::new(program_path());
        shell.args([
            "sql",
            "--format",
            "list",
            &url,
            "CREATE TABLE t (a)",
            "SELECT dqlite_version()",
        ]);
        let ended = shell.env("QUORATE_PATCHES", value).output().unwrap();
        let told = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        assert!(told.contains(expected), "{value}: {told}");
    }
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
    if cluster.is_old() {
        wait_for("the leader ends", DEADLINE, || {
            cluster.has_lost_a_node().then_some(())
        });
        let log = cluster.log(leader);
        // Before the node has stopped, raft 0.15 may crash, as when it sends a snapshot that it does not have. The last field
        // of a zombie is its status.
        let status = std::fs::read_to_string(format!("/proc/{}/stat", cluster.pid(leader)));
        let signal = status
            .unwrap()
            .split_whitespace()
            .last()
            .unwrap()
            .parse::<i32>()
            .unwrap()
            & 0x7f;
        let has_told = log.contains("could not write to its log");
        assert!(has_told || signal != 0, "{log}");
    }
    cluster.kill(leader);
    let later = "SELECT count(*) FROM t WHERE a = 'later'";
    let count: i64 = wait_for("a read", DEADLINE, || pool.query_row(later, ()).ok());
    assert_ne!(count, 0);
}

#[test]
fn a_program_without_a_logger_is_warned_once_of_dqlite_1_11() {
    const DIRECTORY: &str = "QUORATE_TEST_OLD_DIRECTORY";
    const NAME: &str = "a_program_without_a_logger_is_warned_once_of_dqlite_1_11";
    if let Ok(url) = std::env::var(DIRECTORY) {
        for _ in 0..2 {
            let pool = Pool::open(&url).unwrap();
            pool.exec("CREATE TABLE IF NOT EXISTS t (a)", ()).unwrap();
            pool.close().unwrap();
        }
        return;
    }
    let is_old = Cluster::start_with(1, &["--library", "libdqlite.so.0"]).version() < (1, 12, 0);
    let address = format!("&address={}:9001", loopback());
    for process in ["caller", "separate"] {
        for address in ["", &address] {
            let directory = TempDir::new();
            let path = directory.path().display();
            let url = format!("dqlite://{path}/main?node_process={process}&node_linger=0{address}");
            let done = Command::new(std::env::current_exe().unwrap())
                .args([NAME, "--nocapture"])
                .env(DIRECTORY, &url)
                .env("QUORATE_LIBDQLITE", "libdqlite.so.0")
                .env("QUORATE_PROGRAM", program_path())
                .output()
                .unwrap();
            let said = String::from_utf8(done.stderr).unwrap();
            assert!(done.status.success(), "{url}: {said}");
            let warnings = said.matches("quorate: this node runs dqlite 1.11").count();
            assert_eq!(warnings, usize::from(is_old), "{url}: {said}");
        }
    }
}
