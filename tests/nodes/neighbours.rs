//! What one connection does while another is idle, or half-way through a result. `tests/bystanders` generates such programs; these
//! tests have what it cannot judge by SQLite: memory, descriptors, sizes and slow links.

use std::fs;
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use quorate::Pool;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::Copies;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::proxy::{Direction, Proxy};
use crate::common::raw::{Cell, Raw};
use crate::common::{loopback, wait_for};
use crate::liveness::{OFTEN, age, make_leader, on_leader};

const DELETE: &str = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";
const NUMBERS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
const BUSY: u64 = 5;
const BUSY_SNAPSHOT: u64 = 517;

fn connect(cluster: &Cluster, database: &str) -> Raw {
    let mut connection = on_leader(cluster, database);
    connection.set_timeout(DEADLINE);
    connection
}

fn number(connection: &mut Raw, sql: &str) -> i64 {
    match connection.query(sql).unwrap()[0][0] {
        Cell::Int(number) => number,
        ref other => panic!("{sql}: {other:?}"),
    }
}

fn client(cluster: &Cluster) -> ClusterClient {
    ClusterClient::open(&format!("dqlite://{}/any", cluster.addresses().join(","))).unwrap()
}

/// Returns the bytes of each file in memory of this name that a process has open.
pub(crate) fn memory_files(process: u32, name: &str) -> Vec<u64> {
    use std::os::unix::fs::MetadataExt;
    let open = fs::read_dir(format!("/proc/{process}/fd"))
        .unwrap()
        .flatten();
    open.filter(|one| fs::read_link(one.path()).is_ok_and(|to| to.to_string_lossy().contains(name)))
        .filter_map(|one| Some(fs::metadata(one.path()).ok()?.blocks() * 512))
        .collect()
}

#[test]
fn a_statement_that_a_new_schema_makes_a_write_takes_the_lock_and_is_replicated() {
    const DROP: &str = "DROP TRIGGER IF EXISTS audit";
    let mut cluster = Cluster::start(1);
    let (mut stale, mut other) = (connect(&cluster, "test"), connect(&cluster, "test"));
    stale.exec("CREATE TABLE t (a)").unwrap();
    for (begin, end) in [("", ""), ("BEGIN", "COMMIT"), ("SAVEPOINT s", "RELEASE s")] {
        for (is_query, is_locked) in [(false, false), (true, false), (false, true), (true, true)] {
            let run = |stale: &mut Raw| match is_query {
                true => stale.query(DROP).map(drop),
                false => stale.exec(DROP).map(drop),
            };
            other
                .exec("CREATE TRIGGER audit AFTER INSERT ON t BEGIN SELECT 1; END")
                .unwrap();
            stale.exec(begin).unwrap();
            if is_locked {
                other.exec("BEGIN IMMEDIATE").unwrap();
                assert_eq!(run(&mut stale).unwrap_err().code(), Some(BUSY));
                other.exec("ROLLBACK").unwrap();
            }
            run(&mut stale).unwrap();
            stale.exec(end).unwrap();
            assert_eq!(number(&mut other, "SELECT count(*) FROM sqlite_schema"), 1);
        }
    }
    cluster.kill(0);
    cluster.restart(0);
    assert_eq!(
        number(
            &mut connect(&cluster, "test"),
            "SELECT count(*) FROM sqlite_schema"
        ),
        1
    );
}

#[test]
fn old_readers_keep_their_snapshots_and_no_more() {
    // Without a cache, each query reads each page from the node's memory.
    const SUM: &str = "SELECT sum(i * unicode(substr(pad, -1))) FROM t";
    let cluster = Cluster::start(1);
    let mut writer = connect(&cluster, "test");
    let fill = format!("{NUMBERS} INSERT INTO t SELECT i, printf('%3000c', 'a') FROM n LIMIT 200");
    writer
        .exec(&format!("CREATE TABLE t (i, pad); {fill}"))
        .unwrap();
    let begin = |reader: &mut Raw| {
        reader.exec("PRAGMA cache_size = 0; BEGIN").unwrap();
        number(reader, SUM)
    };
    let mut readers: Vec<_> = (0..4)
        .map(|_| connect(&cluster, "test"))
        .map(|mut one| (begin(&mut one), one))
        .collect();
    let (mut rng, mut most_versions) = (Rng::with_seed(1), 0);
    for round in 0..200 {
        let sql = match round % 40 {
            37 => "DELETE FROM t WHERE rowid > 20; VACUUM".to_owned(),
            38 => fill.clone(),
            _ => format!("UPDATE t SET i = i + 1 WHERE rowid > {}", rng.u8(..20)),
        };
        writer.exec(&sql).unwrap();
        for (sum, reader) in &mut readers {
            assert_eq!(number(reader, SUM), *sum, "round {round}");
        }
        // The first reader is forgotten.
        if let Some((sum, reader)) = readers.get_mut(rng.usize(1..12)) {
            assert_eq!(
                reader.exec("DELETE FROM t").unwrap_err().code(),
                Some(BUSY_SNAPSHOT)
            );
            reader.exec("ROLLBACK").unwrap();
            *sum = begin(reader);
            assert_eq!(*sum, number(&mut writer, SUM));
        }
        most_versions = most_versions.max(memory_files(cluster.pid(0), "dqlite-shm").len() - 1);
    }
    // 160 MB were written.
    let pages = || memory_files(cluster.pid(0), "quorate-pages")[0];
    assert!(
        pages() < 70 << 20 && most_versions >= 3,
        "{} bytes, {most_versions} versions",
        pages()
    );
    drop((readers, writer));
    wait_for("the memory is back", DEADLINE, || {
        (pages() < 20 << 20 && memory_files(cluster.pid(0), "dqlite-shm") == [0]).then_some(())
    });
}

#[test]
fn a_reader_that_is_running_at_a_checkpoint_sees_whole_commits() {
    let cluster = Cluster::start(1);
    let mut writer = connect(&cluster, "test");
    writer
        .exec(&format!(
            "CREATE TABLE t AS {NUMBERS} SELECT 0 AS i, zeroblob(3000) FROM n LIMIT 300"
        ))
        .unwrap();
    thread::scope(|scope| {
        let writing = scope.spawn(move || {
            (0..60).try_for_each(|_| writer.exec("UPDATE t SET i = i + 1").map(drop))
        });
        for _ in 0..3 {
            scope.spawn(|| {
                let (mut reader, mut last) = (connect(&cluster, "test"), 0);
                reader.exec("PRAGMA cache_size = 0").unwrap();
                wait_for("the last commit", DEADLINE * 4, || {
                    let seen = number(&mut reader, "SELECT iif(min(b.i) = max(b.i), max(b.i), -1) FROM t a CROSS JOIN t b WHERE a.rowid < 60");
                    assert!(seen >= std::mem::replace(&mut last, seen));
                    (seen == 60).then_some(())
                });
            });
        }
        writing.join().unwrap().unwrap();
    });
}

#[test]
fn a_database_exists_from_its_first_write_until_its_deletion() {
    let mut cluster = Cluster::start_with(1, &OFTEN);
    let copies = Copies::new(client(&cluster), DEADLINE);
    let (mut idle, mut unwritten) = (connect(&cluster, "tenant"), connect(&cluster, "opened"));
    assert_eq!(
        number(&mut unwritten, "SELECT count(*) FROM sqlite_schema"),
        0
    );
    connect(&cluster, "marked")
        .exec("PRAGMA user_version = 1")
        .unwrap();
    idle.exec("CREATE TABLE t AS SELECT 7 AS a").unwrap();
    let saved = cluster.path().join("saved");
    assert!(copies.save("tenant", &saved, |_, _| {}).unwrap());
    for is_aged in [false, true] {
        connect(&cluster, "tenant").exec(DELETE).unwrap();
        if is_aged {
            age(&cluster);
        }
        assert!(
            !copies
                .save("tenant", &cluster.path().join("none"), |_, _| {})
                .unwrap()
        );
        client(&cluster)
            .restore(&saved, "tenant", |_, _| {})
            .unwrap();
        assert_eq!(number(&mut idle, "SELECT a FROM t"), 7);
    }
    idle.exec(&format!("{DELETE}; {DELETE}")).unwrap();
    age(&cluster);
    for _ in 0..2 {
        assert_eq!(copies.names().unwrap().unwrap(), ["filler", "marked"]);
        cluster.kill(0);
        cluster.restart(0);
    }
    wait_for("two databases at rest", DEADLINE, || {
        (memory_files(cluster.pid(0), "dqlite-shm") == [0, 0]).then_some(())
    });
}

#[test]
fn a_pool_reads_a_later_database_with_another_encoding() {
    let cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/tenant", cluster.address(0))).unwrap();
    for encoding in ["UTF-16le", "UTF-8", "UTF-16be"] {
        let mut owner = connect(&cluster, "tenant");
        let create = format!(
            "PRAGMA encoding = '{encoding}'; CREATE TABLE t AS SELECT * FROM pragma_encoding"
        );
        owner.exec(&create).unwrap();
        assert_eq!(
            pool.query_row::<String>("SELECT * FROM t", ()).unwrap(),
            encoding
        );
        owner.exec(DELETE).unwrap();
    }
}

#[test]
fn unread_rows_do_not_keep_a_former_leader_from_catching_up() {
    let cluster = Cluster::start_with(3, &OFTEN);
    let former = cluster.leader();
    let pool = Pool::open(&format!("dqlite://{}/test", cluster.address(former))).unwrap();
    pool.exec("CREATE TABLE t AS SELECT zeroblob(20000000) AS a", ())
        .unwrap();
    let _unread = pool
        .query(format!("{NUMBERS} SELECT a FROM t, n"), ())
        .unwrap();
    make_leader(&cluster, (former + 1) % 3);
    // Its lock ends with its connection, after which the database is at rest.
    wait_for("the query has ended", DEADLINE, || {
        memory_files(cluster.pid(former), "dqlite-shm")
            .iter()
            .all(|size| *size == 0)
            .then_some(())
    });
}

#[test]
fn a_read_does_not_wait_for_a_large_entry_on_a_slow_link() {
    const ENTRY: u64 = 30_000_000;
    let mut cluster = Cluster::start_with(1, &["--network-latency", "100"]);
    let inner = format!("{}:9001", loopback());
    cluster.set_options(&["--network-latency", "100", "--bind", &inner]);
    cluster.add();
    let link = Proxy::start_at(cluster.address(1), &inner);
    cluster.join(1);
    let (mut writer, mut reader) = (connect(&cluster, "files"), connect(&cluster, "other"));
    reader.exec("CREATE TABLE t (a)").unwrap();
    // The proxy holds 1 MiB at a time.
    link.delay(Direction::ToServer, Duration::from_millis(200));
    let writing =
        thread::spawn(move || writer.exec(&format!("CREATE TABLE t AS SELECT zeroblob({ENTRY})")));
    wait_for("the lease has ended", DEADLINE, || {
        (link.stats().bytes_to_server > ENTRY / 8).then_some(())
    });
    assert_eq!(number(&mut reader, "SELECT count(*) FROM t"), 0);
    assert!(link.stats().bytes_to_server < ENTRY);
    // The leader keeps its majority while the reads go on.
    wait_for("the entry has arrived", DEADLINE, || {
        assert_eq!(number(&mut reader, "SELECT count(*) FROM t"), 0);
        writing.is_finished().then_some(())
    });
    writing.join().unwrap().unwrap();
}

/// Past 1 GiB in `make test-long`.
#[test]
fn a_database_grows_beside_a_reader_and_a_snapshot() {
    let options = [
        "--network-latency",
        "1000",
        "--snapshot-threshold",
        "140",
        "--snapshot-trailing",
        "140",
    ];
    let mut cluster = Cluster::start_with(1, &options);
    let (mut writer, mut reader) = (connect(&cluster, "test"), connect(&cluster, "test"));
    writer.exec("CREATE TABLE t (a)").unwrap();
    for row in 0..145 {
        if row == 106 {
            reader.exec("BEGIN").unwrap();
            assert_eq!(number(&mut reader, "SELECT count(*) FROM t"), 106);
        }
        let size = if row < 109 {
            crate::common::size(10_000, 10_000_000)
        } else {
            1
        };
        writer
            .exec(&format!("INSERT INTO t VALUES (zeroblob({size}))"))
            .unwrap();
    }
    assert!(cluster.terminate(0).success());
    cluster.restart(0);
    assert_eq!(
        number(&mut connect(&cluster, "test"), "SELECT count(*) FROM t"),
        145
    );
}

#[test]
fn a_pin_keeps_its_pages_through_checkpoints_and_knows_which_were_written() {
    assert_eq!(written_since_pins("memory"), [[true, false, true]; 2]);
    // A page that has moved to a file looks written too.
    let on_disk = written_since_pins("disk");
    assert!(on_disk.iter().all(|written| written[0] && written[2]));
}

fn written_since_pins(storage: &str) -> Vec<Vec<bool>> {
    const COPY: u8 = 100;
    const PIN: u64 = 1;
    const PAGES: u64 = 2;
    const DIGESTS: u64 = 3;
    let cluster = Cluster::start_with(1, &["--storage", storage]);
    let mut writer = connect(&cluster, "test");
    writer
        .exec("CREATE TABLE still (a); CREATE TABLE t AS SELECT 1 AS a")
        .unwrap();
    let copy = |connection: &mut Raw, action: u64, count: u64| {
        let numbers = [action, 0, count].map(u64::to_le_bytes).concat();
        connection.ask(
            COPY,
            &[numbers, crate::common::raw::text("test")].concat(),
            COPY,
        )
    };
    let mut pins = [(); 2].map(|()| connect(&cluster, "other"));
    let before = pins
        .each_mut()
        .map(|pin| copy(pin, PIN, 0).and_then(|_| copy(pin, PAGES, 3)).unwrap());
    for _ in 0..3 {
        writer.exec("UPDATE t SET a = randomblob(9000000)").unwrap();
    }
    let mut written = Vec::new();
    for (pin, before) in pins.iter_mut().zip(before) {
        assert!(copy(pin, PAGES, 3).unwrap() == before);
        let digests = copy(pin, DIGESTS, 3).unwrap();
        written.push(digests.chunks(8).map(|digest| digest == [0; 8]).collect());
        assert_eq!(copy(pin, PAGES, 4).unwrap_err().code(), Some(25));
    }
    written
}
