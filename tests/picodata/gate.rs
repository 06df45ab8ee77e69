//! The statements that a pool holds back while a replicaset is offline, a master is lost or buckets move.

use std::thread;
use std::time::Duration;

use crate::common::picodata::{ADMIN, FEW, Fault, PicodataCluster, Release, SWITCHOVER, State};
use crate::common::wait_for;
use crate::helpers::{INSERT, ITEM, SOON, newest, open, read_again, url};
use quorate::{Batch, Error, ErrorKind, Outcome, Pool};

const BRIEFLY: Duration = Duration::from_millis(300);
const SELECT: &str = "SELECT n FROM item WHERE id = $1";
const UPDATE: &str = "UPDATE item SET n = n + 1 WHERE id = $1";
const COUNT: &str = "SELECT count(*) FROM item";
const WIDE: [&str; 4] = [
    COUNT,
    "DELETE FROM item",
    "UPDATE item SET n = 7 WHERE n = 0",
    "INSERT INTO item SELECT id + 1000000, n FROM item",
];

/// Creates the tables, which `FEW` may use. Returns a function that finds the first key whose bucket is in a range.
fn prepare(cluster: &PicodataCluster) -> impl Fn(u64, u64) -> i64 + use<> {
    let (admin, _) = open(&url(ADMIN, &cluster.address(0), ""));
    let global = "CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY";
    for sql in [ITEM, global, "GRANT WRITE ON TABLE item TO few"] {
        admin.exec(sql, ()).unwrap();
    }
    let key = admin.sharding_key("item").unwrap();
    let buckets = Vec::from_iter((0..30_000).map(|id: i64| key.bucket((id,)).unwrap()));
    move |first, last| {
        buckets
            .iter()
            .position(|one| (first..=last).contains(one))
            .unwrap() as i64
    }
}

fn pool(cluster: &PicodataCluster, user: &str, options: &str) -> Pool {
    open(&url(user, &cluster.address(0), options)).0
}

/// Returns how often each instance has run a text.
fn runs(cluster: &PicodataCluster, sql: &str) -> Vec<usize> {
    let of = |index| cluster.counters(index).runs.get(sql).copied().unwrap_or(0);
    (0..cluster.instances().len()).map(of).collect()
}

fn total(cluster: &PicodataCluster, sql: &str) -> usize {
    runs(cluster, sql).iter().sum()
}

fn batch(sql: &str, keys: &[i64]) -> Batch {
    let mut batch = Batch::new();
    keys.iter()
        .for_each(|key| batch.queue(sql, (*key,)).unwrap());
    batch
}

/// Repeats a call until it is held back for a reason. On a busy machine, an attempt may end before the pool has an answer.
#[track_caller]
fn is_held<T>(reason: &str, mut call: impl FnMut() -> Result<T, Error>) {
    wait_for(reason, SOON, || {
        let error = call().err().expect("the call is held back");
        assert!(error.is_retryable(), "{error}");
        let is_held = (error.kind(), error.outcome()) == (ErrorKind::Busy, Outcome::NotSent);
        (is_held && error.message().contains(reason)).then_some(())
    });
}

#[test]
fn a_statement_that_needs_an_offline_replicaset_is_not_sent() {
    for (release, user) in [
        (Release::V26_2, ADMIN),
        (Release::V26_2, FEW),
        (Release::V26, ADMIN),
        (Release::V25, ADMIN),
    ] {
        let cluster = newest(3).release(release).start();
        let key = prepare(&cluster);
        let (here, gone) = (key(1, 2000), key(2001, 3000));
        let old = pool(&cluster, user, "");
        old.exec(INSERT, (here,)).unwrap();
        cluster.terminate(2);
        read_again(&old, 3);
        let reason = "the replicaset default_3 has no instance online";
        for pool in [&old, &pool(&cluster, user, "")] {
            for sql in WIDE {
                is_held(reason, || pool.within(BRIEFLY).exec(sql, ()));
                assert_eq!(total(&cluster, sql), 0, "{sql}");
            }
            is_held(reason, || {
                pool.within(BRIEFLY).query_row::<(i64,)>(COUNT, ())
            });
            assert_eq!(pool.exec(UPDATE, (here,)).unwrap().rows_affected, 1);
        }
        for sql in [SELECT, UPDATE] {
            let before = total(&cluster, sql);
            is_held(reason, || old.within(BRIEFLY).exec(sql, (gone,)));
            is_held(reason, || {
                old.within(BRIEFLY)
                    .send_batch(&batch(sql, &[here, gone]))
                    .map(drop)
            });
            assert_eq!(total(&cluster, sql), before, "{sql}");
        }
        pool(&cluster, ADMIN, "")
            .exec("INSERT INTO setting VALUES (1)", ())
            .unwrap();
    }
}

#[test]
fn a_statement_is_held_back_although_the_first_reading_of_the_replicasets_has_failed() {
    let cluster = newest(2).start();
    drop(prepare(&cluster));
    cluster.terminate(1);
    cluster.inject(0, "SELECT r.uuid, r.weight", Fault::Close, 1);
    let pool = pool(&cluster, ADMIN, "topology_interval=1h&wait_for_cluster=off");
    let error = pool.exec(COUNT, ()).unwrap_err();
    assert!(
        error.message().contains("has no instance online"),
        "{error}"
    );
}

#[test]
fn a_statement_is_held_back_whatever_the_cache_has_of_it() {
    let cluster = newest(2).start();
    let here = prepare(&cluster)(1, 1500);
    let options = "pool_max_conns=1&statement_cache=2&wait_for_cluster=off";
    let (evicting, stale) = (
        pool(&cluster, ADMIN, options),
        pool(&cluster, ADMIN, options),
    );
    let (admin, settings) = (pool(&cluster, ADMIN, ""), "SELECT count(*) FROM setting");
    evicting.exec(COUNT, ()).unwrap();
    stale.exec(settings, ()).unwrap();
    for sql in [
        "DROP TABLE setting",
        "CREATE TABLE setting (id INT PRIMARY KEY)",
    ] {
        admin.exec(sql, ()).unwrap();
    }
    cluster.terminate(1);
    read_again(&evicting, 3);
    read_again(&stale, 3);
    let reason = "has no instance online";
    is_held(reason, || stale.exec(settings, ()));
    let mut several = Batch::new();
    several.queue(COUNT, ()).unwrap();
    for sql in [SELECT, UPDATE] {
        several.queue(sql, (here,)).unwrap();
    }
    is_held(reason, || evicting.send_batch(&several).map(drop));
    let mut faulty = admin.send_batch(&batch("UPDATE nothing SET n = $1", &[1]));
    let error = faulty.as_mut().unwrap().exec().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Database, "{error}");
}

#[test]
fn a_call_that_waits_for_a_replicaset_leaves_its_connection_to_others() {
    let cluster = newest(2).start();
    let here = prepare(&cluster)(1, 1500);
    let (pool, warnings) = open(&url(ADMIN, &cluster.address(0), "pool_max_conns=1"));
    pool.exec(INSERT, (here,)).unwrap();
    cluster.terminate(1);
    read_again(&pool, 3);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| pool.within(SOON).query_row::<(i64,)>(COUNT, ()));
        let asked = format!("EXPLAIN {COUNT}");
        wait_for("two attempts", SOON, || {
            (total(&cluster, &asked) > 1).then_some(())
        });
        pool.exec(UPDATE, (here,)).unwrap();
        assert!(!waiting.is_finished());
        cluster.restart(1);
        cluster.online(1);
        assert_eq!(waiting.join().unwrap().unwrap(), (1,));
    });
    assert_eq!(warnings("a statement is held back"), 1);
}

#[test]
fn a_replicaset_is_not_left_out_before_the_pool_has_seen_it_go() {
    let cluster = newest(2).start();
    let here = prepare(&cluster)(1, 1500);
    let (pool, _) =
        open(&url(ADMIN, &cluster.address(0), "wait_for_cluster=off").replace("50ms", "1h"));
    for _ in 0..8 {
        pool.exec(COUNT, ()).unwrap();
        pool.exec(SELECT, (here,)).unwrap();
    }
    // A statement by key asks nothing once it is known as one.
    let all = || {
        (0..2)
            .map(|index| cluster.counters(index).statements)
            .sum::<u64>()
    };
    wait_for("calls without questions", SOON, || {
        let before = all();
        (0..8).for_each(|_| _ = pool.exec(SELECT, (here,)).unwrap());
        (all() == before + 8).then_some(())
    });
    cluster.change(1, |one| one.target = Some(State::Offline));
    let before = runs(&cluster, COUNT)[0];
    let refused = (0..2).find_map(|_| pool.exec(COUNT, ()).err()).unwrap();
    assert!(
        refused
            .message()
            .contains("default_2 has no instance online"),
        "{refused}"
    );
    assert_eq!(runs(&cluster, COUNT)[0], before);
}

#[test]
fn an_offline_replica_or_empty_replicaset_holds_nothing_back() {
    let cluster = newest(5)
        .replication_factor(2)
        .tier("arbiter", 1, 0)
        .start();
    let arbiter = cluster.join_tier("arbiter");
    cluster.move_buckets("default", &[(1, 1500, 0), (1501, 3000, 1)]);
    cluster.set_weight(2, 0);
    drop(prepare(&cluster));
    [1, 4, arbiter]
        .into_iter()
        .for_each(|index| cluster.terminate(index));
    for user in [ADMIN, FEW] {
        let pool = pool(&cluster, user, "wait_for_cluster=off");
        WIDE.iter().for_each(|sql| _ = pool.exec(sql, ()).unwrap());
    }
}

#[test]
fn while_a_master_is_lost_the_other_replicasets_get_their_own_statements() {
    for user in [ADMIN, FEW] {
        let cluster = newest(4).replication_factor(2).start();
        let key = prepare(&cluster);
        let (here, gone) = (key(1, 1500), key(1501, 3000));
        let pool = pool(&cluster, user, "");
        pool.exec(INSERT, (here,)).unwrap();
        cluster.kill(2);
        let hanging = "SELECT id FROM item WHERE id = $1";
        [0, 1, 3]
            .into_iter()
            .for_each(|index| cluster.inject(index, hanging, Fault::Stall, usize::MAX));
        let reason = "the master of the replicaset default_2 does not respond";
        is_held(reason, || pool.within(BRIEFLY).exec(hanging, (gone,)));
        for _ in 0..6 {
            pool.exec(UPDATE, (here,)).unwrap();
        }
        assert_eq!(runs(&cluster, UPDATE), [6, 0, 0, 0], "{user}");
        thread::scope(|scope| {
            let waiting = scope.spawn(|| pool.within(SOON).exec(SELECT, (gone,)));
            cluster.terminate(2);
            waiting.join().unwrap().unwrap();
        });
    }
}

#[test]
fn a_query_that_waits_for_a_lost_master_is_sent_again_and_a_write_is_not() {
    for (sql, is_repeated) in [(SELECT, true), (UPDATE, false)] {
        let cluster = newest(4).replication_factor(2).start();
        let gone = prepare(&cluster)(1501, 3000);
        let pool = pool(&cluster, ADMIN, "");
        let mut connection = wait_for("a connection to a replica", SOON, || {
            Some(pool.acquire().unwrap()).filter(|one| one.node() == cluster.address(1))
        });
        cluster.inject(1, sql, Fault::Stall, 1);
        connection.set_timeout(Some(if is_repeated { SOON } else { 10 * BRIEFLY }));
        thread::scope(|scope| {
            let waiting = scope.spawn(|| connection.exec(sql, (gone,)));
            wait_for("the statement", SOON, || {
                (total(&cluster, sql) > 0).then_some(())
            });
            cluster.kill(2);
            wait_for("the end of the call", SOON, || {
                pool.exec("SELECT 1", ()).unwrap();
                // The pool looks for waiting calls only while their instance is silent.
                thread::sleep(BRIEFLY);
                waiting.is_finished().then_some(())
            });
            let ended = waiting
                .join()
                .unwrap()
                .map(drop)
                .map_err(|error| error.kind());
            assert_eq!(
                ended,
                if is_repeated {
                    Ok(())
                } else {
                    Err(ErrorKind::Timeout)
                }
            );
        });
        assert_eq!(total(&cluster, sql), 1 + usize::from(is_repeated));
    }
}

#[test]
fn a_master_that_only_the_pool_cannot_reach_holds_nothing_back() {
    let cluster = newest(4).replication_factor(2).start();
    let there = prepare(&cluster)(1501, 3000);
    let pool = pool(&cluster, ADMIN, "wait_for_cluster=off");
    // The stand-in's other instances go on answering for its rows.
    cluster.kill(2);
    for _ in 0..20 {
        pool.exec(COUNT, ()).unwrap();
        pool.exec(UPDATE, (there,)).unwrap();
    }
}

#[test]
fn an_instance_is_left_with_a_bounded_number_of_statements() {
    let cluster = newest(1).start();
    drop(prepare(&cluster));
    let pool = pool(&cluster, ADMIN, "");
    cluster.inject(0, SELECT, Fault::Stall, usize::MAX);
    wait_for("a refusal", 3 * SOON, || {
        let error = pool.within(BRIEFLY / 5).exec(SELECT, (1,)).unwrap_err();
        error
            .message()
            .contains("still runs 40 statements")
            .then_some(())
    });
    assert_eq!(total(&cluster, SELECT), 40);
    pool.exec("INSERT INTO setting VALUES (1)", ()).unwrap();
    cluster.disconnect(0);
    pool.exec(UPDATE, (1,)).unwrap();
}

#[test]
fn a_statement_waits_while_its_bucket_may_be_moving() {
    for user in [ADMIN, FEW] {
        let cluster = newest(2).start();
        cluster.move_buckets("default", &[(1, 1500, 0), (1501, 3000, 1)]);
        let key = prepare(&cluster);
        let (first, later, last, staying) =
            (key(1, 10), key(100, 200), key(400, 500), key(501, 1500));
        let old = pool(&cluster, user, "sharding_delay=1h");
        old.exec(COUNT, ()).unwrap();
        let reason = "are moving";
        let holds = |pool: &Pool, sql: &str, key: i64| {
            let before = total(&cluster, sql);
            is_held(reason, || pool.within(BRIEFLY).exec(sql, (key,)));
            assert_eq!(total(&cluster, sql), before, "{sql}");
        };
        cluster.join();
        read_again(&old, 3);
        for pool in [&old, &pool(&cluster, user, "sharding_delay=1h")] {
            holds(pool, INSERT, last);
            holds(pool, UPDATE, last);
            holds(pool, SELECT, first);
            for sql in WIDE {
                is_held(reason, || pool.within(BRIEFLY).exec(sql, ()));
            }
            is_held(reason, || {
                (pool.within(BRIEFLY).acquire()?).exec_many(INSERT, (0..100).map(|id| (id,)))
            });
            pool.exec(SELECT, (later,)).unwrap();
            pool.exec(UPDATE, (staying,)).unwrap();
        }
        // Some have left, and no instance knows it yet.
        (0..3).for_each(|index| cluster.freeze_bucket_maps(index, true));
        cluster.move_buckets("default", &[(1, 300, 2), (301, 1500, 0), (1501, 3000, 1)]);
        holds(&old, SELECT, later);
        old.exec(SELECT, (last,)).unwrap();
        (0..3).for_each(|index| cluster.freeze_bucket_maps(index, false));
        old.exec(INSERT, (later,)).unwrap();
        holds(&old, INSERT, last);
        cluster.move_buckets(
            "default",
            &[
                (1, 500, 2),
                (501, 1500, 0),
                (1501, 2000, 2),
                (2001, 3000, 1),
            ],
        );
        old.exec(INSERT, (last,)).unwrap();
    }
}

#[test]
fn a_rebalancer_that_sleeps_holds_statements_back_only_for_a_while() {
    let cluster = newest(2).start();
    cluster.move_buckets("default", &[(1, 3000, 0)]);
    let first = prepare(&cluster)(1, 10);
    let pool = pool(&cluster, ADMIN, "sharding_delay=1s");
    pool.exec(INSERT, (first,)).unwrap();
    (0..2).for_each(|index| cluster.freeze_bucket_maps(index, true));
    cluster.move_buckets("default", &[(1, 20, 1), (21, 3000, 0)]);
    read_again(&pool, 3);
    is_held("are moving", || pool.within(BRIEFLY).exec(UPDATE, (first,)));
}

#[test]
fn weights_that_the_user_may_not_read_hold_nothing_back() {
    let cluster = newest(2).start();
    cluster.set_weight(0, 2);
    cluster.move_buckets("default", &[(1, 2000, 0), (2001, 3000, 1)]);
    let first = prepare(&cluster)(1, 10);
    for user in [ADMIN, FEW] {
        let pool = pool(&cluster, user, "wait_for_cluster=off");
        pool.exec(UPDATE, (first,)).unwrap();
    }
}

#[test]
fn a_write_that_is_routed_to_a_former_master_goes_to_the_new_one() {
    for user in [ADMIN, FEW] {
        let cluster = newest(3).replication_factor(3).start();
        drop(prepare(&cluster));
        cluster.change_master(0, 1);
        let refusal = Fault::Refuse(
            "XX000",
            SWITCHOVER.replace("7f45", &cluster.replicasets()[0].uuid),
        );
        for index in [0, 2] {
            cluster.inject(index, "UPDATE item", refusal.clone(), usize::MAX);
        }
        let pool = pool(&cluster, user, "");
        pool.exec(INSERT, (1,)).unwrap();
        for _ in 0..3 {
            pool.exec(UPDATE, (1,)).unwrap();
            pool.exec("UPDATE item SET n = n + 1", ()).unwrap();
        }
        for _ in 0..3 {
            let mut results = pool.send_batch(&batch(UPDATE, &[1, 1])).unwrap();
            (0..2).for_each(|_| assert_eq!(results.exec().unwrap().rows_affected, 1));
        }
        assert_eq!(pool.query_row::<(i64,)>(SELECT, (1,)).unwrap(), (12,));
    }
}

/// Returns the instances that run `sql` during some calls.
fn places<T>(cluster: &PicodataCluster, sql: &str, mut call: impl FnMut() -> T) -> Vec<usize> {
    let before = runs(cluster, sql);
    (0..12).for_each(|_| drop(call()));
    let after = runs(cluster, sql);
    Vec::from_iter((0..after.len()).filter(|index| after[*index] > before[*index]))
}

#[test]
fn queries_follow_a_refused_write_to_the_new_master_of_a_synchronous_tier() {
    for user in [ADMIN, FEW] {
        let cluster = newest(3).replication_factor(3).start();
        cluster.replicate_synchronously();
        drop(prepare(&cluster));
        let pool = pool(&cluster, user, "");
        for master in [1, 2] {
            cluster.change_master(0, master);
            let refusal = SWITCHOVER.replace("7f45", &cluster.replicasets()[0].uuid);
            for index in 0..3 {
                cluster.clear_faults(index);
                if index != master {
                    cluster.inject(
                        index,
                        "UPDATE item",
                        Fault::Refuse("XX000", refusal.clone()),
                        usize::MAX,
                    );
                }
            }
            for _ in 0..3 {
                pool.exec(UPDATE, (1,)).unwrap();
            }
            let keyed = || pool.exec(SELECT, (1,)).unwrap();
            assert_eq!(places(&cluster, SELECT, keyed), [master], "{user}");
            let wide = || pool.exec(COUNT, ()).unwrap();
            assert_eq!(places(&cluster, COUNT, wide), [master], "{user}");
        }
    }
}

#[test]
fn queries_wait_while_the_new_master_of_a_synchronous_tier_is_out_of_reach() {
    for user in [ADMIN, FEW] {
        let cluster = newest(3).replication_factor(3).start();
        cluster.replicate_synchronously();
        drop(prepare(&cluster));
        let pool = pool(&cluster, user, "");
        pool.exec(UPDATE, (1,)).unwrap();
        cluster.change_master(0, 1);
        let refusal = SWITCHOVER.replace("7f45", &cluster.replicasets()[0].uuid);
        for index in [0, 2] {
            cluster.inject(
                index,
                "UPDATE item",
                Fault::Refuse("XX000", refusal.clone()),
                usize::MAX,
            );
        }
        pool.exec(UPDATE, (1,)).unwrap();
        cluster.kill(1);
        read_again(&pool, 3);
        pool.within(BRIEFLY).exec(UPDATE, (1,)).unwrap_err();
        for sql in [SELECT, "SELECT count(*) FROM item WHERE n = $1"] {
            let before = runs(&cluster, sql);
            for _ in 0..3 {
                let error = pool.within(BRIEFLY).exec(sql, (1,)).unwrap_err();
                assert_eq!(error.outcome(), Outcome::NotSent, "{user}: {error}");
            }
            assert_eq!(runs(&cluster, sql), before, "{user}");
        }
    }
}

#[test]
fn queries_on_the_only_replicaset_of_a_synchronous_tier_are_never_forwarded() {
    for user in [ADMIN, FEW] {
        let cluster = newest(3).replication_factor(3).start();
        cluster.replicate_synchronously();
        drop(prepare(&cluster));
        // The first switch is older than the pool, and no write is refused.
        cluster.change_master(0, 2);
        let pool = pool(&cluster, user, "");
        for master in [2, 1, 0, 2] {
            cluster.change_master(0, master);
            read_again(&pool, 3);
            let keyed = || pool.exec(SELECT, (1,)).unwrap();
            assert_eq!(places(&cluster, SELECT, keyed), [master], "{user}");
            let wide = || pool.exec(COUNT, ()).unwrap();
            assert_eq!(places(&cluster, COUNT, wide), [master], "{user}");
        }
        cluster.set_state(2, State::Offline);
        cluster.kill(2);
        cluster.change_master(0, 1);
        read_again(&pool, 3);
        let keyed = || pool.within(SOON).exec(SELECT, (1,)).unwrap();
        assert_eq!(places(&cluster, SELECT, keyed), [1], "{user}");
    }
}

#[test]
fn queries_go_to_the_new_masters_of_a_synchronous_tier_until_those_are_announced() {
    for is_synchronous in [true, false] {
        let cluster = newest(4).replication_factor(2).start();
        if is_synchronous {
            cluster.replicate_synchronously();
        }
        let key = prepare(&cluster);
        let keys = [key(1, 1500), key(1501, 3000)];
        let pool = pool(&cluster, ADMIN, "");
        read_again(&pool, 1);
        let masters = [0, 1].map(|set| {
            let replica = (0..4)
                .rfind(|index| cluster.instance(*index).replicaset == set)
                .unwrap();
            cluster.change_master(set, replica);
            replica
        });
        read_again(&pool, 3);
        let of = |key: i64| places(&cluster, SELECT, || pool.exec(SELECT, (key,)).unwrap());
        let together = |keys: &[i64]| {
            places(&cluster, SELECT, || {
                pool.send_batch(&batch(SELECT, keys))
                    .unwrap()
                    .exec()
                    .unwrap()
            })
        };
        if is_synchronous {
            assert_eq!(keys.map(of), masters.map(|master| vec![master]));
            assert_eq!(together(&[keys[1], keys[1]]), [masters[1]]);
            assert!(together(&keys).iter().all(|place| masters.contains(place)));
            pool.exec(COUNT, ()).unwrap();
            cluster.announce_masters();
            read_again(&pool, 3);
        }
        assert_eq!(of(keys[0]), [0, 1, 2, 3]);
    }
}

#[test]
fn a_statement_is_sent_again_however_often_the_schema_changes() {
    let on_storage = SWITCHOVER.replace(
        "retry is required: DML was sent to the replica during master switchover",
        "Failed to execute '.proc_sql_execute': sbroad: storage schema version different from router",
    );
    let invalidated = "prepared statement has been invalidated".to_owned();
    for refusal in [
        Fault::Refuse("42999", invalidated),
        Fault::Refuse("XX000", on_storage),
    ] {
        let cluster = newest(2).start();
        drop(prepare(&cluster));
        let pool = pool(&cluster, ADMIN, "");
        for sql in [INSERT, UPDATE, SELECT] {
            (0..2).for_each(|index| cluster.inject(index, sql, refusal.clone(), 5));
            pool.exec(sql, (1,)).unwrap();
        }
        (0..2).for_each(|index| cluster.clear_faults(index));
        assert_eq!(pool.query_row::<(i64,)>(SELECT, (1,)).unwrap(), (1,));
    }
}
