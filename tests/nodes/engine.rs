//! The engine beside a stock libdqlite: what its SQLite can do, and the move of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::{program_path, wait_for};
use quorate::Pool;
use rustix::process::{Pid, Signal};

fn open(cluster: &Cluster) -> Pool {
    let addresses = cluster.addresses().join(",");
    Pool::open(&format!("dqlite://{addresses}/test?exactly_once=on")).unwrap()
}

fn texts(pool: &Pool, sql: &str) -> BTreeSet<String> {
    let rows = pool.query(sql, ()).unwrap().typed::<String>();
    rows.collect::<quorate::Result<_>>().unwrap()
}

/// Returns the options with which SQLite was compiled, and the value of each that has a number.
fn options(pool: &Pool) -> BTreeMap<String, Option<i64>> {
    let number = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    };
    let all = texts(pool, "SELECT * FROM pragma_compile_options");
    all.iter()
        .map(|option| option.split_once('=').unwrap_or((option, "")))
        .map(|(name, value)| (name.to_owned(), number(value)))
        .collect()
}

#[test]
fn a_node_runs_the_pinned_sqlite() {
    let versions = include_str!("../../engine/versions");
    let pinned = versions
        .lines()
        .find_map(|line| line.strip_prefix("sqlite"));
    let pinned = pinned.unwrap().split_whitespace().next().unwrap();
    let cluster = Cluster::start(1);
    assert!(cluster.has_own_engine());
    assert!(texts(&open(&cluster), "SELECT sqlite_version()").contains(pinned));
}

#[test]
fn the_sqlite_of_the_engine_has_all_that_the_system_s_has() {
    let clusters = [Cluster::start(1), Cluster::stock()];
    let [engine, system] = clusters.each_ref().map(open);

    let ours = options(&engine);
    for (name, value) in options(&system) {
        match name.as_str() {
            "COMPILER" | "OMIT_LOOKASIDE" | "STRICT_SUBTYPE" => {}
            // Debian 12 has none. It would let a statement write pages behind dqlite's back.
            "ENABLE_DBPAGE_VTAB" => {}
            _ if name.starts_with("MAX_") => assert!(ours[&name] >= value, "{name}"),
            _ => assert_eq!(ours.get(&name), Some(&value), "{name}"),
        }
    }
    for list in ["function_list", "pragma_list", "collation_list"] {
        let sql = format!("SELECT name FROM pragma_{list}");
        let (ours, theirs) = (texts(&engine, &sql), texts(&system, &sql));
        assert_eq!(theirs.difference(&ours).next(), None, "{list}");
    }

    // What an option alone does not bring, and what Debian 12 has without one.
    let statements = [
        "CREATE TABLE t AS SELECT value AS n FROM json_each('[1, 2, 3, 4]')",
        "CREATE VIEW v AS SELECT n FROM t",
        "CREATE TABLE ids AS SELECT rowid FROM v",
        "INSERT INTO t SELECT 5 WHERE \"text\" = 'text'",
        "DELETE FROM t ORDER BY n DESC LIMIT 1",
        "UPDATE t SET n = -n ORDER BY n LIMIT 2 OFFSET 1",
    ];
    let [ours, theirs] = [engine, system].map(|pool| {
        for sql in &statements {
            pool.exec(*sql, ()).unwrap();
        }
        texts(&pool, "SELECT group_concat(n) FROM t")
    });
    assert_eq!(ours, theirs);
}

#[test]
fn a_cluster_moves_to_the_engine_node_by_node_and_back() {
    // Each libdqlite starts from a snapshot and a log that the other one has written.
    let options = ["--snapshot-threshold", "8", "--snapshot-trailing", "1024"];
    let mut cluster = Cluster::start_on(Server::stock(), 3, &options);
    let pool = open(&cluster);
    let pool = pool.within(6 * DEADLINE);
    pool.exec("CREATE TABLE t (n INTEGER PRIMARY KEY, data)", ())
        .unwrap();
    let mut rows = 0_i64;
    let mut write = || {
        for _ in 0..10 {
            rows += 1;
            let sql = "INSERT INTO t VALUES (?, randomblob(5000))";
            pool.exec(sql, [rows]).unwrap();
        }
        let found = pool.query_row::<(i64, String)>(
            "SELECT (SELECT count(*) FROM t), * FROM pragma_integrity_check",
            (),
        );
        assert_eq!(found.unwrap(), (rows, "ok".into()));
    };
    write();
    // The second time, the engine finds its own records beside a log that has gone on without it.
    for server in [Server::Engine, Server::stock(), Server::Engine] {
        cluster.set_server(server);
        let leader = cluster.leader();
        for index in [leader + 1, leader + 2, leader].map(|index| index % 3) {
            cluster.kill(index);
            // These need both other nodes, so the one that has moved last is up to date.
            write();
            cluster.restart(index);
        }
        write();
    }
}

#[test]
fn an_upsert_beside_a_generated_column_keeps_each_digit() {
    const OWNER: i64 = 1_234_567_890_123_456_789;
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, label AS (id), price REAL, owner INTEGER)";
    pool.exec(table, ()).unwrap();
    let upsert =
        "INSERT INTO t VALUES (1, 2.5, ?) ON CONFLICT DO UPDATE SET owner = excluded.owner";
    for _ in 0..2 {
        pool.exec(upsert, [OWNER]).unwrap();
        assert_eq!(
            pool.query_row::<i64>("SELECT owner FROM t", ()).unwrap(),
            OWNER
        );
    }
}

/// Sends a signal that no other thread can take. One that is sent to the process goes to whichever first unblocks it, such as a new one.
#[allow(unsafe_code)]
pub(crate) fn kill_thread(process: Pid, thread: Pid, signal: Signal) {
    let (process, thread) = (process.as_raw_pid(), thread.as_raw_pid());
    // SAFETY: the call takes three numbers.
    let result = unsafe { libc::syscall(libc::SYS_tgkill, process, thread, signal.as_raw()) };
    assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
}

#[test]
fn a_crash_prints_a_backtrace_whose_offsets_addr2line_finds() {
    for (signal, name) in [(Signal::SEGV, "SIGSEGV"), (Signal::ABORT, "SIGABRT")] {
        let cluster = Cluster::start(1);
        let node = Pid::from_raw(cluster.pid(0).try_into().unwrap()).unwrap();
        let event_loop = wait_for("the loop waits", DEADLINE, || {
            let threads = fs::read_dir(format!("/proc/{}/task", cluster.pid(0))).ok()?;
            threads.flatten().find_map(|thread| {
                let call = fs::read_to_string(thread.path().join("syscall")).ok()?;
                call.strip_prefix(&format!("{} ", libc::SYS_epoll_pwait))?;
                // The relay waits in the same call.
                let name = fs::read_to_string(thread.path().join("comm")).ok()?;
                (name.trim_end() != "quorate-relay").then_some(())?;
                Pid::from_raw(thread.file_name().to_str()?.parse().ok()?)
            })
        });
        kill_thread(node, event_loop, signal);
        wait_for("the end", DEADLINE, || {
            cluster.has_lost_a_node().then_some(())
        });
        let log = cluster.log(0);
        assert!(log.contains(&format!("fatal signal {name}")), "{log}");
        // This function is static.
        let (_, rest) = log.split_once(" taskStart (quorate+").expect(&log);
        let place = Command::new("addr2line")
            .args(["--functions", "--exe"])
            .arg(program_path())
            .args(rest.split(')').next())
            .output();
        let place = String::from_utf8(place.unwrap().stdout).unwrap();
        // Cargo strips the line numbers from a program of this profile.
        assert!(
            place.starts_with("taskStart\n") && place.contains("server.c:"),
            "{place}"
        );
    }
}
