//! A cluster starts again, elects a leader and takes new nodes, whatever its databases contain and in whichever order it stops.

use std::collections::HashSet;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::{Comparison, Copies};
use quorate::dqlite::store::NodeRole;
use quorate::{Outcome, Pool};
use quorate_testing::not_run;
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};

use crate::common::apps::Apps;
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::proxy::{Direction, Proxy};
use crate::common::raw::{Cell, Raw, STANDBY, VOTER};
use crate::common::{loopback, size, wait_for};

pub(crate) const OFTEN: [&str; 4] = ["--snapshot-threshold", "4", "--snapshot-trailing", "4"];

fn open(cluster: &Cluster, database: &str) -> Pool {
    let hosts = cluster.addresses().join(",");
    Pool::open(&format!(
        "dqlite://{hosts}/{database}?timeout=60s&exactly_once=on"
    ))
    .unwrap()
}

pub(crate) fn on_leader(cluster: &Cluster, database: &str) -> Raw {
    wait_for("a database on the leader", DEADLINE, || {
        Raw::open(cluster.address(cluster.leader_now()?), database).ok()
    })
}

/// Writes to a database of its own until the log no longer has what came before.
pub(crate) fn age(cluster: &Cluster) {
    let pool = open(cluster, "filler");
    pool.exec("CREATE TABLE IF NOT EXISTS t (a)", ()).unwrap();
    for _ in 0..30 {
        pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    }
}

pub(crate) fn make_leader(cluster: &Cluster, index: usize) {
    let url = format!("dqlite://{}/any", cluster.addresses().join(","));
    let client = ClusterClient::open(&url).unwrap();
    wait_for("the transfer", DEADLINE, || {
        let is_done = cluster.leader_now() == Some(index);
        if !is_done {
            // It fails while the node catches up.
            drop(
                client
                    .within(Duration::from_secs(2))
                    .transfer(cluster.id(index)),
            );
        }
        is_done.then_some(())
    });
}

/// Each has a table `t` with the one value 7, and is no good to `PRAGMA quick_check`.
pub(crate) const CONTENTS: [(&str, &str); 5] = [
    ("check", "CREATE TABLE t (a CHECK (a < 0)); PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (7)"),
    ("fts4", "CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts4 (a, content=t); INSERT INTO t VALUES (7)"),
    (
        "collation",
        "CREATE TABLE t (a COLLATE nocase UNIQUE); INSERT INTO t VALUES (7); PRAGMA writable_schema = ON;
         UPDATE sqlite_schema SET sql = replace(sql, 'nocase', 'mine')",
    ),
    (
        "function",
        "CREATE TABLE t (a CHECK (abs(a))); INSERT INTO t VALUES (7); PRAGMA writable_schema = ON;
         UPDATE sqlite_schema SET sql = replace(sql, 'abs', 'mine')",
    ),
    (
        "schema",
        "CREATE TABLE t AS SELECT 7 AS a; CREATE TABLE u (a); PRAGMA writable_schema = ON;
         UPDATE sqlite_schema SET sql = 'CREATE TABLE u (' WHERE name = 'u'; PRAGMA user_version = 1",
    ),
];

#[test]
fn no_content_keeps_a_node_from_starting_or_joining() {
    let mut cluster = Cluster::start_with(1, &OFTEN);
    for (name, script) in CONTENTS {
        let mut database = on_leader(&cluster, name);
        script
            .split(';')
            .try_for_each(|sql| database.exec(sql).map(drop))
            .unwrap();
    }
    age(&cluster);
    let assert_whole = |cluster: &Cluster| {
        for (name, _) in CONTENTS {
            let mut database = on_leader(cluster, name);
            database.exec("PRAGMA writable_schema = ON").unwrap();
            let rows = database.query("SELECT a + 0 FROM t NOT INDEXED");
            assert_eq!(rows.unwrap(), [[Cell::Int(7)]], "{name}");
        }
    };
    cluster.kill(0);
    cluster.restart(0);
    assert_whole(&cluster);
    let new = cluster.add();
    cluster.join(new);
    make_leader(&cluster, new);
    assert_whole(&cluster);
}

#[test]
fn a_database_stays_deleted_on_a_node_that_catches_up_by_a_snapshot() {
    let mut cluster = Cluster::start_with(3, &OFTEN);
    let rows = "CREATE TABLE t AS SELECT zeroblob(50000) AS a";
    for name in ["gone", "kept", "again"] {
        on_leader(&cluster, name).exec(rows).unwrap();
    }
    let away = (cluster.leader() + 1) % 3;
    make_leader(&cluster, away);
    // After its restart, it has only the databases of its own snapshot.
    age(&cluster);
    cluster.kill(away);
    for name in ["gone", "again"] {
        // The pragma may be sent twice.
        let delete = "BEGIN IMMEDIATE; PRAGMA delete_database; PRAGMA delete_database; COMMIT";
        on_leader(&cluster, name).exec(delete).unwrap();
    }
    on_leader(&cluster, "again")
        .exec("CREATE TABLE u (a)")
        .unwrap();
    age(&cluster);
    cluster.restart(away);
    make_leader(&cluster, away);
    for (name, tables) in [("gone", ""), ("kept", "t"), ("again", "u")] {
        let pool = open(&cluster, name);
        let names =
            "SELECT coalesce(group_concat(name), '') FROM sqlite_schema WHERE name IN ('t', 'u')";
        assert_eq!(pool.query_row::<String>(names, ()).unwrap(), tables);
        pool.exec("CREATE TABLE later (a)", ()).unwrap();
    }
    age(&cluster);
    assert!(!cluster.has_lost_a_node());
}

#[test]
fn a_node_that_has_missed_its_promotion_gives_its_vote() {
    for is_restarted in [true, false] {
        let mut cluster = Cluster::start(1);
        let inner = format!("{}:9001", loopback());
        cluster.set_options(&["--bind", &inner]);
        cluster.add();
        let link = Proxy::start_at(cluster.address(1), &inner);
        let mut leader = Raw::connect(cluster.address(0)).unwrap();
        leader.add(2, cluster.address(1)).unwrap();
        // Only a node that has caught up becomes a voter, and the leader knows that it has.
        leader.set_timeout(DEADLINE);
        leader.assign(2, VOTER).unwrap();
        leader.assign(2, STANDBY).unwrap();
        wait_for("the stand-by knows its role", DEADLINE, || {
            let members = Raw::connect(&inner).ok()?.cluster().ok()?;
            (members[1].role == STANDBY).then_some(())
        });
        let before = link.stats().bytes_to_server;
        wait_for("two heartbeats", DEADLINE, || {
            (link.stats().bytes_to_server > before + 150).then_some(())
        });
        link.refuse(true);
        link.reset();
        leader.assign(2, VOTER).unwrap_err();
        cluster.kill(0);
        if is_restarted {
            cluster.kill(1);
            cluster.restart(1);
        }
        link.refuse(false);
        cluster.set_options(&[]);
        cluster.restart(0);
        on_leader(&cluster, "test")
            .exec("CREATE TABLE t (a)")
            .unwrap();
    }
}

#[test]
fn timed_a_backlog_crosses_a_slow_link_at_most_twice() {
    const BACKLOG: u64 = 12_000_000;
    let mut cluster = Cluster::start_with(
        1,
        &[
            "--network-latency",
            "100",
            "--snapshot-threshold",
            "999",
            "--snapshot-trailing",
            "999",
        ],
    );
    let pool = open(&cluster, "test");
    pool.exec(
        "CREATE TABLE t AS SELECT randomblob(?)",
        [BACKLOG.cast_signed()],
    )
    .unwrap();
    let inner = format!("{}:9001", loopback());
    cluster.set_options(&["--network-latency", "100", "--bind", &inner]);
    cluster.add();
    let link = Proxy::start_at(cluster.address(1), &inner);
    // The proxy holds 1 MiB, so the backlog takes the time of a dozen heartbeats.
    link.delay(Direction::ToServer, Duration::from_millis(150));
    let mut leader = Raw::connect(cluster.address(0)).unwrap();
    leader.add(2, cluster.address(1)).unwrap();
    leader.assign(2, STANDBY).unwrap();
    wait_for("the backlog has arrived", DEADLINE, || {
        (link.stats().bytes_to_server > BACKLOG).then_some(())
    });
    link.delay(Direction::ToServer, Duration::ZERO);
    // The promotion is behind all that was queued.
    cluster.join(1);
    pool.exec("CREATE TABLE u (a)", ()).unwrap();
    let sent = link.stats().bytes_to_server;
    assert!((BACKLOG..BACKLOG * 5 / 2).contains(&sent), "{sent}");
}

/// Above 500 MiB in `make test-long`.
#[test]
fn a_node_joins_a_large_cluster() {
    let mut cluster = Cluster::start_with(1, &["--network-latency", "1000"]);
    let (pool, rows) = (open(&cluster, "test"), size(4, 54));
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    for _ in 0..rows {
        pool.exec("INSERT INTO t VALUES (zeroblob(10000000))", ())
            .unwrap();
    }
    let new = cluster.add();
    cluster.join(new);
    make_leader(&cluster, new);
    assert_eq!(
        pool.query_row::<i64>("SELECT count(*) FROM t", ()).unwrap(),
        rows
    );
}

#[test]
fn timed_a_snapshot_is_in_the_memory_of_neither_node_twice() {
    const DATA: u64 = 120_000_000;
    let options = [
        "--storage",
        "memory",
        "--network-latency",
        "500",
        "--snapshot-threshold",
        "8",
        "--snapshot-trailing",
        "8",
    ];
    let mut cluster = Cluster::start_with(1, &options);
    let pool = open(&cluster, "test");
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    for _ in 0..12 {
        pool.exec(
            "INSERT INTO t VALUES (zeroblob(?))",
            [(DATA / 12).cast_signed()],
        )
        .unwrap();
    }
    let client =
        ClusterClient::open(&format!("dqlite://{}/any?timeout=60s", cluster.address(0))).unwrap();
    let copies = Copies::new(client.clone(), DEADLINE);
    let snapshots = |directory| {
        let names = fs::read_dir(directory)
            .unwrap()
            .map(|file| file.unwrap().file_name().into_string().unwrap());
        names
            // The file is written as `tmp-snapshot-…` first, and must count once.
            .filter(|name| name.starts_with("snapshot-") && name.ends_with(".meta"))
            .collect::<Vec<_>>()
    };
    // First the follower is new, and then it has the pages of before.
    for is_new in [true, false] {
        // Once a fourth snapshot has begun, no entry of before is left.
        let mut seen: HashSet<_> = snapshots(cluster.data_directory(0)).into_iter().collect();
        let goal = seen.len() + 4;
        while seen.len() < goal {
            pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
            seen.extend(snapshots(cluster.data_directory(0)));
        }
        cluster.kill(0);
        cluster.restart(0);
        if is_new {
            cluster.add();
            client.add(2, cluster.address(1)).unwrap();
            client.assign(2, NodeRole::StandBy).unwrap();
        } else {
            cluster.restart(1);
        }
        let compared = copies
            .compare("test", cluster.address(1), DEADLINE)
            .unwrap();
        assert_eq!(compared, Comparison::Equal { written: 0 });
        for index in 0..2 {
            let status =
                fs::read_to_string(format!("/proc/{}/status", cluster.pid(index))).unwrap();
            let peak = status
                .split("VmHWM:")
                .nth(1)
                .unwrap()
                .split_whitespace()
                .next();
            let peak = peak.unwrap().parse::<u64>().unwrap() * 1024;
            assert!(
                (DATA..DATA * 19 / 10).contains(&peak),
                "node {index}: {peak}"
            );
        }
        cluster.kill(1);
    }
}

#[test]
fn a_node_that_is_ready_has_the_data() {
    let mut apps = Apps::new(&[]);
    apps.add();
    let pool = Pool::with_config(apps.config()).unwrap();
    pool.exec("CREATE TABLE t AS SELECT 7", ()).unwrap();
    apps.add();
    assert_eq!(apps.rows_of(1), Some(1));
    apps.end(1, Signal::KILL);
    pool.exec("INSERT INTO t VALUES (8)", ()).unwrap();
    apps.start(1);
    assert_eq!(apps.rows_of(1), Some(2));
}

#[test]
fn integrity_check_sees_what_another_connection_has_written_to_fts5() {
    let cluster = Cluster::start(1);
    let [mut one, mut other] = [(); 2].map(|()| on_leader(&cluster, "test"));
    one.exec("CREATE VIRTUAL TABLE f USING fts5 (a); INSERT INTO f VALUES ('one')")
        .unwrap();
    assert_eq!(one.query("SELECT a FROM f('one')").unwrap().len(), 1);
    other.exec("INSERT INTO f VALUES ('other')").unwrap();
    let is_whole = one.query("SELECT integrity_check = 'ok' FROM pragma_integrity_check");
    assert_eq!(is_whole.unwrap(), [[Cell::Int(1)]]);
}

#[test]
fn a_new_connection_reads_behind_a_long_transaction() {
    let cluster = Cluster::start(1);
    let [mut reader, mut writer] = [(); 2].map(|()| on_leader(&cluster, "test"));
    writer.set_timeout(DEADLINE);
    reader.exec("CREATE TABLE t (a); BEGIN").unwrap();
    reader.query("SELECT a FROM t").unwrap();
    // Without a checkpoint, the index of the WAL gets a third block.
    for _ in 0..9 {
        writer
            .exec("INSERT INTO t VALUES (zeroblob(4000000))")
            .unwrap();
    }
    assert_eq!(
        open(&cluster, "test")
            .query_row::<i64>("SELECT count(*) FROM t", ())
            .unwrap(),
        9
    );
}

#[test]
fn a_leader_replaces_a_snapshot_that_it_cannot_read() {
    for place in [5, 200] {
        let mut cluster = Cluster::start_with(1, &OFTEN);
        age(&cluster);
        cluster.terminate(0);
        cluster.set_options(&[]);
        cluster.restart(0);
        for file in fs::read_dir(cluster.data_directory(0))
            .unwrap()
            .map(Result::unwrap)
        {
            if file.file_name().to_string_lossy().starts_with("snapshot")
                && file.path().extension().is_none()
            {
                let mut bytes = fs::read(file.path()).unwrap();
                bytes[place..place + 20]
                    .iter_mut()
                    .for_each(|byte| *byte ^= 0x55);
                fs::write(file.path(), bytes).unwrap();
            }
        }
        let new = cluster.add();
        cluster.join(new);
        wait_for("the warning", DEADLINE, || {
            cluster
                .log(0)
                .contains("cannot send its snapshot")
                .then_some(())
        });
    }
}

#[test]
fn a_leader_without_descriptors_makes_way() {
    let cluster = Cluster::start_with(3, &["--network-latency", "200"]);
    let leader = cluster.leader();
    let limit = Rlimit {
        current: Some(3),
        maximum: Some(3),
    };
    prlimit(
        Pid::from_raw(cluster.pid(leader).cast_signed()),
        Resource::Nofile,
        limit,
    )
    .unwrap();
    wait_for("the leader stops", DEADLINE, || {
        cluster
            .log(leader)
            .contains("raise its limit")
            .then_some(())
    });
}

#[test]
fn the_last_voter_keeps_its_vote() {
    let cluster = Cluster::start(1);
    let client = ClusterClient::open(&format!("dqlite://{}/any", cluster.address(0))).unwrap();
    assert_eq!(
        client.assign(1, NodeRole::Spare).unwrap_err().outcome(),
        Outcome::Rejected
    );
    assert_eq!(client.remove(1).unwrap_err().outcome(), Outcome::Rejected);
    open(&cluster, "test")
        .exec("CREATE TABLE t (a)", ())
        .unwrap();
}

#[test]
fn check_finds_roles_that_keep_changing() {
    let mut cluster = Cluster::start(1);
    cluster.add();
    let url = format!("dqlite://{}/any", cluster.address(0));
    let client = ClusterClient::open(&url).unwrap();
    client.add(2, cluster.address(1)).unwrap();
    wait_for("the finding", DEADLINE, || {
        let mut check = Command::new(env!("CARGO_BIN_EXE_quorate"));
        let mut check = check
            .args(["check", "--json", &url])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        while check.try_wait().unwrap().is_none() {
            client.assign(2, NodeRole::StandBy).unwrap();
            client.assign(2, NodeRole::Spare).unwrap();
        }
        let report = String::from_utf8(check.wait_with_output().unwrap().stdout).unwrap();
        report.contains("unstable-roles").then_some(())
    });
}

#[test]
fn a_node_without_descriptors_keeps_its_log_whole() {
    let mut cluster = Cluster::start(1);
    let pid = Pid::from_raw(cluster.pid(0).cast_signed());
    let limit = |count| {
        prlimit(
            pid,
            Resource::Nofile,
            Rlimit {
                current: Some(count),
                maximum: Some(count),
            },
        )
        .unwrap()
    };
    let mut writer = on_leader(&cluster, "test");
    writer.set_timeout(DEADLINE);
    writer.exec("CREATE TABLE t (a)").unwrap();
    // These fill several segments.
    let mut write = || {
        (0..30)
            .take_while(|_| {
                writer
                    .exec("INSERT INTO t VALUES (zeroblob(1000000))")
                    .is_ok()
            })
            .count()
    };
    limit(100);
    let crowd: Vec<_> = (0..100)
        .map(|_| TcpStream::connect(cluster.address(0)).unwrap())
        .collect();
    assert_eq!(write(), 30, "{}", cluster.log(0));
    drop(crowd);
    // As if the program around the node had taken them all.
    limit(3);
    let written = 30 + write() as i64;
    wait_for("the node stops", DEADLINE, || {
        cluster.has_lost_a_node().then_some(())
    });
    assert!(
        cluster.log(0).contains("raise its limit of open files"),
        "{}",
        cluster.log(0)
    );
    cluster.kill(0);
    cluster.restart(0);
    let stored: i64 = open(&cluster, "test")
        .query_row("SELECT count(*) FROM t", ())
        .unwrap();
    assert!(
        (written..=written + 1).contains(&stored),
        "{written} {stored}"
    );
}

struct Mount(std::path::PathBuf);

impl Drop for Mount {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(&self.0).status());
    }
}

/// Starts three nodes, the first on a tmpfs with these options.
fn with_small_disk(options: &str) -> Option<(Cluster, Mount)> {
    // The automatic quota would refuse the writes before the disk does.
    let mut cluster = Cluster::start(0);
    cluster.set_options(&["--quota", "1GiB"]);
    let disk = cluster.data_directory(0);
    fs::create_dir_all(&disk).unwrap();
    let mut mount = Command::new("mount");
    mount
        .args(["-t", "tmpfs", "-o", options, "none"])
        .arg(&disk);
    if !mount.output().unwrap().status.success() {
        not_run("only root can make a small disk");
        return None;
    }
    let mount = Mount(disk);
    for index in 0..3 {
        cluster.add();
        cluster.join(index);
    }
    Some((cluster, mount))
}

#[test]
fn a_former_leader_that_cannot_truncate_its_log_says_why_it_stops() {
    // A segment that is closed gives back its unused blocks, but no inode.
    let Some((mut cluster, disk)) = with_small_disk("size=100m,nr_inodes=100") else {
        return;
    };
    make_leader(&cluster, 0);
    let mut writer = on_leader(&cluster, "test");
    writer.set_timeout(DEADLINE);
    writer.exec("CREATE TABLE t AS SELECT 1 AS a").unwrap();
    writer.exec("BEGIN; INSERT INTO t VALUES (10)").unwrap();
    cluster.kill(1);
    cluster.kill(2);
    writer.exec("COMMIT").unwrap_err();
    cluster.stop(0);
    let filler = disk.0.join("filler");
    fs::create_dir(&filler).unwrap();
    assert!((0..100).any(|name| fs::write(filler.join(name.to_string()), "").is_err()));
    cluster.restart(1);
    cluster.restart(2);
    let others = format!("{},{}", cluster.address(1), cluster.address(2));
    let others = Pool::open(&format!("dqlite://{others}/test?timeout=60s")).unwrap();
    others.exec("INSERT INTO t VALUES (100)", ()).unwrap();
    cluster.cont(0);
    wait_for("the node stops", DEADLINE, || {
        cluster.has_lost_a_node().then_some(())
    });
    let log = cluster.log(0);
    assert!(log.contains("cannot truncate the log"), "{log}");
    assert!(log.contains("make room on the disk"), "{log}");
    assert!(!log.contains("fatal signal"), "{log}");
    fs::remove_dir_all(filler).unwrap();
    cluster.kill(0);
    cluster.restart(0);
    make_leader(&cluster, 0);
    let sum = open(&cluster, "test").query_row::<i64>("SELECT sum(a) FROM t", ());
    assert_eq!(sum.unwrap(), 101);
}

#[test]
fn a_leader_whose_disk_is_full_goes_on_or_says_why_it_stops() {
    let Some((cluster, disk)) = with_small_disk("size=40m") else {
        return;
    };
    let pool = open(&cluster, "test");
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    fs::write(disk.0.join("filler"), vec![0; 40 << 20]).unwrap_err();
    let write = |_: &_| {
        pool.exec("INSERT INTO t VALUES (zeroblob(400000))", ())
            .is_ok()
    };
    let written = (0..80).filter(write).count();
    let stored: i64 = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert!(
        written >= 78 && stored >= written as i64,
        "{written} {stored}"
    );
    let (has_ended, log) = (cluster.has_lost_a_node(), cluster.log(0));
    assert!(!log.contains("Assertion"), "{log}");
    assert!(has_ended || log.contains("cannot write"), "{log}");
    assert!(!has_ended || log.contains("make room on the disk"), "{log}");
}

#[test]
fn a_large_transaction_changes_no_page_before_it_is_replicated() {
    let mut cluster = Cluster::start_with(2, &["--network-latency", "200"]);
    let (leader, mut writer) = (cluster.leader(), on_leader(&cluster, "test"));
    writer.set_timeout(DEADLINE);
    // From 1,000 pages on, SQLite would run a checkpoint of its own.
    writer
        .exec("CREATE TABLE t AS SELECT zeroblob(5000000) AS a")
        .unwrap();
    let address = cluster.address(leader).to_owned();
    let client = ClusterClient::open(&format!("dqlite://{address}/any?timeout=60s")).unwrap();
    let before = client.dump_from(&address, "test").unwrap();
    writer
        .exec("BEGIN; UPDATE t SET a = randomblob(5000000)")
        .unwrap();
    cluster.kill(1 - leader);
    writer.exec("COMMIT").unwrap_err();
    assert!(client.dump_from(&address, "test").unwrap() == before);
}
