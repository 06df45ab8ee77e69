//! A pool finds what it has written to a global table, also on an instance that is behind.

use crate::common::picodata::{Fault, PicodataCluster, Release};
use quorate::{Batch, Connection, Outcome, Pool};

const COUNT: &str = "SELECT count(*) FROM setting";
const BARRIER: &str = "SET quorate_catch_up";

/// Returns a cluster of two instances, a pool, and a connection of it to each.
fn start(release: Release, options: &str) -> (PicodataCluster, Pool, [Connection; 2]) {
    let cluster = PicodataCluster::builder()
        .release(release)
        .instances(2)
        .start();
    let pool = Pool::open(&format!("{}?pool_max_conns=1&{options}", cluster.url(0))).unwrap();
    pool.exec(
        "CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY",
        (),
    )
    .unwrap();
    pool.exec("CREATE TABLE item (id INT PRIMARY KEY)", ())
        .unwrap();
    let mut connections = [pool.acquire().unwrap(), pool.acquire().unwrap()];
    connections.sort_by_key(|one| one.node() != cluster.address(0));
    (cluster, pool, connections)
}

fn count(connection: &mut Connection, sql: &str) -> i64 {
    connection.query_row::<(i64,)>(sql, ()).unwrap().0
}

fn batch(sql: &str) -> Batch {
    let mut batch = Batch::new();
    batch.queue(sql, ()).unwrap();
    batch.queue("SELECT 1", ()).unwrap();
    batch
}

/// Returns how often an instance has run the texts that contain `part`.
fn runs(cluster: &PicodataCluster, index: usize, part: &str) -> usize {
    let runs = cluster.counters(index).runs.into_iter();
    let own = runs.filter(|(text, _)| text.contains(part));
    own.map(|(_, runs)| runs).sum()
}

/// Returns how often an instance was asked for its index, or got a barrier.
fn questions(cluster: &PicodataCluster, index: usize) -> usize {
    runs(cluster, index, "appliedIndex") + runs(cluster, index, BARRIER)
}

#[test]
fn every_way_to_read_sees_every_way_to_write() {
    const INSERT: &str = "INSERT INTO setting VALUES ($1)";
    let writes: [fn(&mut Connection, i64); 5] = [
        |on, id| assert_eq!(on.execute(INSERT, [id]).unwrap(), 1),
        |on, id| {
            assert_eq!(
                on.execute(format!("insert into SETTING values ({id})"), ())
                    .unwrap(),
                1
            )
        },
        |on, id| on.query(INSERT, [id]).unwrap().close().unwrap(),
        |on, id| assert_eq!(on.exec_many(INSERT, [[id]]).unwrap(), 1),
        |on, id| {
            on.send_batch(&batch(&format!("INSERT INTO setting VALUES ({id})")))
                .unwrap()
                .close()
                .unwrap()
        },
    ];
    let reads: [fn(&mut Connection) -> i64; 3] = [
        |on| count(on, COUNT),
        |on| {
            on.scan("SELECT id FROM setting", ())
                .unwrap()
                .typed::<(i64,)>()
                .count() as i64
        },
        |on| {
            on.send_batch(&batch(COUNT))
                .unwrap()
                .query_row::<(i64,)>()
                .unwrap()
                .0
        },
    ];
    for (release, options) in [
        (Release::V26, ""),
        (Release::V26_2, ""),
        (Release::V26_2, "sharding=off"),
    ] {
        let (cluster, _pool, [mut writer, mut reader]) = start(release, options);
        let mut written = 0;
        for (write, read) in writes
            .iter()
            .flat_map(|write| reads.map(|read| (write, read)))
        {
            cluster.lag(1, 3);
            written += 1;
            write(&mut writer, written);
            assert_eq!(read(&mut reader), written, "{release:?} {options}");
        }
    }
}

#[test]
fn another_pool_does_not_wait() {
    let (cluster, _pool, [mut writer, _]) = start(Release::V26_2, "");
    cluster.lag(1, 3);
    writer.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    let other = Pool::open(&format!("{}?topology=off", cluster.url(1))).unwrap();
    assert_eq!(count(&mut other.acquire().unwrap(), COUNT), 0);
}

#[test]
fn only_the_first_read_of_a_written_table_asks() {
    let (cluster, _pool, [mut writer, mut reader]) = start(Release::V26_2, "");
    writer.exec("INSERT INTO item VALUES (1)", ()).unwrap();
    count(&mut reader, COUNT);
    assert_eq!([0, 1].map(|index| questions(&cluster, index)), [0, 0]);
    writer.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    count(&mut reader, "SELECT count(*) FROM item");
    assert_eq!([0, 1].map(|index| questions(&cluster, index)), [1, 0]);
    for _ in 0..3 {
        assert_eq!(
            [&mut writer, &mut reader].map(|on| count(on, COUNT)),
            [1, 1]
        );
    }
    assert_eq!([0, 1].map(|index| questions(&cluster, index)), [1, 1]);
}

#[test]
fn a_join_waits_for_the_masters() {
    let (cluster, _pool, [_held, mut own]) = start(Release::V26_2, "");
    own.exec("INSERT INTO item VALUES (1), (2)", ()).unwrap();
    cluster.lag(0, 3);
    own.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    assert_eq!(
        count(
            &mut own,
            "SELECT count(*) FROM item JOIN setting ON item.id = setting.id"
        ),
        1
    );
    cluster.lag(0, 3);
    own.exec("INSERT INTO setting VALUES (2)", ()).unwrap();
    let deleted = own.execute("DELETE FROM item WHERE id IN (SELECT id FROM setting)", ());
    assert_eq!(deleted.unwrap(), 2);
}

#[test]
fn a_read_leaves_an_instance_that_stays_behind() {
    let (cluster, pool, [mut writer, reader]) = start(Release::V26_2, "");
    cluster.lag(1, usize::MAX);
    writer.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    drop((writer, reader));
    while questions(&cluster, 1) == 0 {
        assert_eq!(pool.query_row::<(i64,)>(COUNT, ()).unwrap(), (1,));
    }
}

/// The driver does less for a server that tells no index, so one error must not be taken for that.
#[test]
fn an_instance_that_has_failed_to_tell_its_index_is_asked_again() {
    for failing in [0, 1] {
        let (cluster, _pool, [mut writer, mut reader]) = start(Release::V26_2, "");
        let error = "sbroad: box error: Timeout exceeded".to_owned();
        cluster.inject(failing, "appliedIndex", Fault::Refuse("XX000", error), 1);
        for id in 1..=3 {
            cluster.lag(1, 3);
            writer
                .exec("INSERT INTO setting VALUES ($1)", [id])
                .unwrap();
            assert_eq!(count(&mut reader, COUNT), id);
        }
        assert_eq!(runs(&cluster, 1, BARRIER), 1, "{failing}");
    }
}

#[test]
fn an_old_instance_is_asked_for_its_index_once() {
    let (cluster, _pool, [mut writer, _]) = start(Release::V26, "");
    writer.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    let before = cluster.counters(0).statements;
    writer.exec("INSERT INTO setting VALUES (2)", ()).unwrap();
    assert_eq!(cluster.counters(0).statements, before + 1);
}

#[test]
fn a_read_sees_a_write_that_was_applied_although_its_outcome_is_unknown() {
    const INSERT: &str = "INSERT INTO setting VALUES (1)";
    let writes: [fn(&mut Connection) -> quorate::Result<()>; 3] = [
        |on| on.exec(INSERT, ()).map(drop),
        |on| on.query(INSERT, ())?.close(),
        |on| on.send_batch(&batch(INSERT))?.close(),
    ];
    let unclear = Fault::RunAndRefuse("XX000", "sbroad: box error: Timeout exceeded".to_owned());
    for release in [Release::V26, Release::V26_2] {
        for write in writes {
            for fault in [Fault::RunAndClose, unclear.clone()] {
                let (cluster, _pool, [mut writer, mut reader]) = start(release, "");
                cluster.lag(1, 3);
                cluster.inject(0, INSERT, fault.clone(), 1);
                assert_eq!(write(&mut writer).unwrap_err().outcome(), Outcome::Unknown);
                for _ in 0..2 {
                    assert_eq!(count(&mut reader, COUNT), 1, "{release:?} {fault:?}");
                }
                assert_eq!(runs(&cluster, 1, BARRIER), 1);
            }
        }
    }
}

/// The loss of raft's leader is a common cause of such an outcome, and queries need no leader.
#[test]
fn a_write_with_an_unknown_outcome_keeps_no_read_from_running() {
    let refused = Fault::Refuse("XX000", "failed to connect to address".to_owned());
    for (release, fault) in [(Release::V26, refused), (Release::V26_2, Fault::Stall)] {
        let (cluster, pool, [mut writer, reader]) = start(release, "timeout=20s");
        cluster.inject(0, "INSERT", Fault::Close, 1);
        let error = writer.exec("INSERT INTO setting VALUES (1)", ());
        assert_eq!(error.unwrap_err().outcome(), Outcome::Unknown);
        drop((writer, reader));
        for index in [0, 1] {
            cluster.inject(index, BARRIER, fault.clone(), usize::MAX);
        }
        for _ in 0..4 {
            assert_eq!(pool.query_row::<(i64,)>(COUNT, ()).unwrap(), (0,));
        }
        assert_eq!(runs(&cluster, 0, BARRIER) + runs(&cluster, 1, BARRIER), 1);
    }
}

#[test]
fn a_join_waits_for_the_masters_after_an_unknown_outcome() {
    let (cluster, _pool, [_held, mut own]) = start(Release::V26_2, "");
    own.exec("INSERT INTO item VALUES (1)", ()).unwrap();
    cluster.lag(0, 3);
    let unclear = Fault::RunAndRefuse("XX000", "sbroad: box error: Timeout exceeded".to_owned());
    cluster.inject(1, "INSERT", unclear, 1);
    own.exec("INSERT INTO setting VALUES (1)", ()).unwrap_err();
    let join = "SELECT count(*) FROM item JOIN setting ON item.id = setting.id";
    assert_eq!(count(&mut own, join), 1);
}

#[test]
fn the_writes_that_a_restore_has_taken_back_are_not_awaited() {
    for sql in [COUNT, "SELECT count(*) FROM setting LEFT JOIN item ON true"] {
        let (cluster, pool, _) = start(Release::V26_2, "");
        (0..20).for_each(|id| _ = pool.exec("INSERT INTO setting VALUES ($1)", [id]).unwrap());
        cluster.restore();
        pool.reset();
        (0..4).for_each(|_| assert_eq!(pool.query_row::<i64>(sql, ()).unwrap(), 20));
        assert_eq!(runs(&cluster, 0, BARRIER) + runs(&cluster, 1, BARRIER), 1);
        for id in 20..24 {
            (0..2).for_each(|index| cluster.lag(index, 3));
            pool.exec("INSERT INTO setting VALUES ($1)", [id]).unwrap();
            assert_eq!(pool.query_row::<i64>(sql, ()).unwrap(), id + 1);
        }
    }
}
