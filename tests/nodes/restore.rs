//! A restore by pages: any schema comes back, the target is valid at every moment, and no pages of a client end a node.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use quorate::dqlite::ClusterClient;
use quorate::{ErrorKind, Outcome, Pool};
use rusqlite::Connection;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Cell, Raw};
use crate::common::wait_for;
use crate::liveness::{CONTENTS, make_leader, on_leader};

const PAGE: usize = 4096;
/// It takes several transactions.
const BALLAST: &str = "CREATE TABLE ballast AS SELECT randomblob(3000000) AS a";

fn file(cluster: &Cluster, name: &str, script: &str) -> (PathBuf, Connection) {
    let path = cluster.path().join(format!("{name}.sqlite"));
    let writer = Connection::open(&path).unwrap();
    writer
        .execute_batch(&format!("PRAGMA synchronous = OFF; {script}"))
        .unwrap();
    (path, writer)
}

fn client(cluster: &Cluster) -> ClusterClient {
    let url = format!("dqlite://{}/any", cluster.addresses().join(","));
    ClusterClient::open(&url).unwrap().within(DEADLINE * 10)
}

/// Asserts that the leader has the bytes of a file, apart from the header.
fn assert_same(cluster: &Cluster, name: &str, path: &Path) {
    let stored = client(cluster).dump(name).unwrap().remove(0).data;
    assert!(stored[100..] == fs::read(path).unwrap()[100..], "{name}");
}

#[test]
fn any_schema_comes_back_byte_for_byte() {
    let cluster = Cluster::start(1);
    let keyed = CONTENTS[2]
        .1
        .replace("UNIQUE)", "PRIMARY KEY) WITHOUT ROWID");
    let schemas = [
        CONTENTS[0],
        CONTENTS[1],
        CONTENTS[2],
        CONTENTS[3],
        ("keyed", &keyed),
    ];
    let forms = [
        "",
        "PRAGMA auto_vacuum = FULL;",
        "PRAGMA journal_mode = WAL;",
    ];
    for (kind, schema) in schemas {
        for (number, form) in forms.iter().enumerate() {
            for (ballast, rows) in [("", 1), (BALLAST, 2)] {
                let name = format!("{kind}{number}{rows}");
                let (path, writer) = file(&cluster, &name, &format!("{form} {ballast}; {schema}"));
                assert_eq!(
                    client(&cluster).restore(&path, &name, |_, _| {}).unwrap(),
                    rows,
                    "{name}"
                );
                drop(writer);
                assert_same(&cluster, &name, &path);
            }
        }
    }
    let odd = CONTENTS[3]
        .1
        .replace("(a CHECK", "(a BOOLEAN CHECK")
        .replace('7', "7.5");
    let others = [
        ("odd", &*odd),
        (
            "small",
            "PRAGMA page_size = 1024; CREATE TABLE t AS SELECT 7.5 AS a",
        ),
        (
            "wide",
            "PRAGMA encoding = 'UTF-16le'; CREATE TABLE t AS SELECT 7.5 AS a",
        ),
    ];
    for (name, script) in others {
        client(&cluster)
            .restore(file(&cluster, name, script).0, name, |_, _| {})
            .unwrap();
        let rows = on_leader(&cluster, name).query("SELECT a = 7.5 FROM t");
        assert_eq!(rows.unwrap(), [[Cell::Int(1)]], "{name}");
    }
}

#[test]
fn the_target_is_empty_and_valid_until_the_end_whoever_leads() {
    let mut cluster = Cluster::start(3);
    let ((path, _), client, mut steps) = (file(&cluster, "source", BALLAST), client(&cluster), 0);
    let pool = Pool::open(&format!("dqlite://{}/app", cluster.addresses().join(","))).unwrap();
    let look = |done, total| {
        if done == total {
            return;
        }
        steps += 1;
        let sql = "SELECT integrity_check = 'ok' AND NOT EXISTS (SELECT 1 FROM sqlite_schema) FROM pragma_integrity_check";
        assert!(wait_for("an answer", DEADLINE, || pool
            .query_row::<bool>(sql, ())
            .ok()));
        let leader = cluster.leader();
        cluster.kill(leader);
        cluster.restart(leader);
    };
    client.restore(&path, "app", look).unwrap();
    assert_eq!(steps, 3);
    for index in 0..3 {
        make_leader(&cluster, index);
        assert_same(&cluster, "app", &path);
    }
}

#[test]
fn a_restore_overwrites_no_table_that_is_made_meanwhile() {
    let cluster = Cluster::start(1);
    let ((path, _), mut other) = (
        file(&cluster, "source", BALLAST),
        on_leader(&cluster, "app"),
    );
    let write = |_, _| assert!(other.exec("CREATE TABLE mine AS SELECT 7 AS a").is_ok());
    let error = client(&cluster).restore(&path, "app", write).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::Rejected),
        "{error}"
    );
    let sql = "SELECT a FROM mine, pragma_integrity_check WHERE integrity_check = 'ok'";
    assert_eq!(other.query(sql).unwrap(), [[Cell::Int(7)]]);

    // A connection that has seen the former schema sees the new one.
    other.exec("DROP TABLE mine").unwrap();
    client(&cluster).restore(&path, "app", |_, _| {}).unwrap();
    assert_eq!(
        other.query("SELECT length(a) FROM ballast").unwrap(),
        [[Cell::Int(3_000_000)]]
    );
}

#[test]
fn readers_and_snapshots_do_not_disturb_a_restore() {
    let cluster = Cluster::start_with(
        1,
        &["--snapshot-threshold", "4", "--snapshot-trailing", "4"],
    );
    let ((path, _), client) = (
        file(&cluster, "source", &BALLAST.replace('3', "12")),
        client(&cluster),
    );
    let pool = Pool::open(&format!("dqlite://{}/app?timeout=60s", cluster.address(0))).unwrap();
    let is_done = AtomicBool::new(false);
    let restored = std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    assert!(
                        pool.query_row::<i64>("SELECT count(*) FROM sqlite_schema", ())
                            .unwrap()
                            <= 1
                    );
                }
            });
        }
        let restored = client.restore(&path, "app", |_, _| {});
        is_done.store(true, Ordering::Relaxed);
        restored
    });
    restored.unwrap();
    assert_same(&cluster, "app", &path);
}

#[test]
fn no_pages_of_a_client_end_a_node() {
    let mut cluster = Cluster::start_with(
        1,
        &["--snapshot-threshold", "8", "--snapshot-trailing", "8"],
    );
    let (path, _) = file(
        &cluster,
        "source",
        "PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT zeroblob(9000)",
    );
    let original = fs::read(path).unwrap();
    let (mut random, mut accepted) = (fastrand::Rng::with_seed(55), 0);
    for round in 0..120 {
        let mut body = [4, 0, (original.len() / PAGE) as u64]
            .map(u64::to_le_bytes)
            .concat();
        for (number, page) in (1u64..).zip(original.chunks(PAGE)) {
            body.extend(
                if random.u8(..20) == 0 {
                    random.u64(..9)
                } else {
                    number
                }
                .to_le_bytes(),
            );
            body.extend(page);
        }
        // The count, the first number, and each byte of the header.
        body[16 + round] ^= 1 << random.u8(..8);
        body.extend([0; 8]);
        let mut raw = Raw::open(cluster.address(0), &format!("app{round}")).unwrap();
        raw.set_timeout(DEADLINE);
        assert!(
            raw.ask(100, &body, 100).is_err() || body[16] == 0,
            "it has no lock"
        );
        raw.exec("BEGIN IMMEDIATE").unwrap();
        accepted += u32::from(raw.ask(100, &body, 100).is_ok());
        raw.exec("COMMIT").unwrap();
        // SQLite may find the database corrupt.
        drop(raw.exec("INSERT INTO t SELECT * FROM t"));
    }
    assert!((20..100).contains(&accepted), "{accepted}");
    assert!(!cluster.has_lost_a_node(), "{}", cluster.log(0));
    cluster.kill(0);
    cluster.restart(0);
    on_leader(&cluster, "other")
        .exec("CREATE TABLE t (a)")
        .unwrap();
}
