//! One address that leads to several instances, and masters that change.

use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::thread;

use crate::common::picodata::{PicodataCluster, USER};
use crate::common::wait_for;
use crate::helpers::{INSERT, ITEM, SOON, comes_to_use, newest, open, read_again, url, used};
use quorate::{Config, ErrorKind, Pool};

const BALANCER: &str = "balancer.invalid:4327";
const WHO: &str = "SELECT pico_instance_uuid()";

/// Returns a pool whose host leads to each instance in turn, and the addresses of those. The instances list that host if `is_listed`,
/// and otherwise addresses that lead nowhere.
fn balanced(
    cluster: &PicodataCluster,
    is_listed: bool,
    options: &str,
) -> (Pool, Arc<Mutex<Vec<String>>>) {
    for index in 0..cluster.instances().len() {
        let own = format!("pod-{index}.invalid:4327");
        cluster.advertise(index, if is_listed { BALANCER } else { &own });
    }
    let targets = Arc::new(Mutex::new(cluster.addresses()));
    let (mut config, turns) = (
        Config::parse(&url(USER, BALANCER, options)).unwrap(),
        Arc::clone(&targets),
    );
    config.set_dial(move |address, _| {
        if address != BALANCER {
            return Err(std::io::ErrorKind::HostUnreachable.into());
        }
        let mut turns = turns.lock().unwrap();
        turns.rotate_left(1);
        TcpStream::connect(&turns[0]).map(OwnedFd::from)
    });
    (Pool::with_config(config).unwrap(), targets)
}

#[test]
fn instances_with_one_address_take_all_rows() {
    let cluster = newest(3).start();
    let (pool, _) = balanced(&cluster, true, "sharding_delay=0s");
    pool.exec(ITEM, ()).unwrap();
    for id in 0..30 {
        pool.exec(INSERT, [id]).unwrap();
        read_again(&pool, 1);
    }
    assert_eq!(
        pool.acquire()
            .unwrap()
            .exec_many(INSERT, (30..130).map(|id| [id]))
            .unwrap(),
        100
    );
    assert_eq!(
        (pool.instances().len(), pool.endpoint_stats().len()),
        (3, 1)
    );
}

#[test]
fn a_role_is_found_and_followed_behind_a_balancer() {
    for is_listed in [false, true] {
        let cluster = newest(6).replication_factor(6).start();
        let (pool, _) = balanced(&cluster, is_listed, "role=master");
        assert_eq!(used(&cluster, &pool), [0].into());
        for master in [4, 1] {
            cluster.change_master(0, master);
            comes_to_use(&cluster, &pool, &[master]);
        }
    }
}

#[test]
fn no_connection_stays_with_an_arbiter_behind_a_balancer() {
    for (is_listed, first) in [false, true]
        .into_iter()
        .flat_map(|one| [0, 1, 2].map(|n| (one, n)))
    {
        let cluster = newest(2).tier("arbiter", 1, 0).start();
        cluster.join_tier("arbiter");
        let (admin, _) = open(&url(USER, &cluster.address(0), "topology=off"));
        admin.exec(ITEM, ()).unwrap();
        let (pool, targets) = balanced(&cluster, is_listed, "");
        targets.lock().unwrap().rotate_left(first);
        let mut held = Vec::from_iter((0..6).map(|_| pool.acquire().unwrap()));
        for (id, connection) in (0..).zip(&mut held) {
            let uuid: String = connection.query_row(WHO, ()).unwrap();
            assert_ne!(uuid, cluster.instance(2).uuid, "{is_listed} {first}");
            connection.exec(INSERT, [id]).unwrap();
        }
        held[0]
            .exec_many(INSERT, (10..3010).map(|id| [id]))
            .unwrap();
        let runs = (0..3).flat_map(|index| cluster.counters(index).runs);
        let inserts = runs.filter(|(sql, _)| sql.contains("INSERT INTO item"));
        let statements: usize = inserts.map(|(_, count)| count).sum();
        assert!(statements < 3000, "{is_listed} {first}: rows go one by one");
        // It is better than no instance.
        *targets.lock().unwrap() = vec![cluster.address(2)];
        drop(held);
        pool.reset();
        let uuid: String = pool.query_row(WHO, ()).unwrap();
        assert_eq!(uuid, cluster.instance(2).uuid);
    }
}

#[test]
fn only_the_calls_of_a_silent_instance_end_behind_a_balancer() {
    let lose = |is_listed, lost| {
        let cluster = newest(2).start();
        let (pool, targets) = balanced(&cluster, is_listed, "timeout=0");
        let [mut silent, mut other] = [lost, 1 - lost].map(|index| {
            let mut held = Vec::new();
            wait_for("a connection to the instance", SOON, || {
                held.push(pool.acquire().unwrap());
                held.pop_if(|one| {
                    one.query_row::<String>(WHO, ()).unwrap() == cluster.instance(index).uuid
                })
            })
        });
        *targets.lock().unwrap() = vec![cluster.address(1 - lost)];
        cluster.hang(lost);
        cluster.offline(lost);
        let call = thread::spawn(move || silent.query_row::<String>(WHO, ()));
        wait_for("the call to end", SOON, || {
            other.ping().unwrap();
            call.is_finished().then_some(())
        });
        assert_eq!(
            call.join().unwrap().unwrap(),
            cluster.instance(1 - lost).uuid
        );
    };
    thread::scope(|scope| {
        for (is_listed, lost) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
            scope.spawn(move || lose(is_listed, lost));
        }
    });
}

#[test]
fn a_call_waits_for_the_next_master() {
    for options in ["role=master", "sharding_delay=0s"] {
        let cluster = newest(2).replication_factor(2).start();
        let (pool, _) = open(&url(USER, &cluster.addresses().join(","), options));
        pool.exec(ITEM, ()).unwrap();
        for id in 0..3 {
            pool.exec(INSERT, [id]).unwrap();
            read_again(&pool, 2);
        }
        cluster.offline(0);
        read_again(&pool, 2);
        let error = pool.within(SOON / 100).exec(INSERT, [3]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Connect, "{error}");
        thread::scope(|scope| {
            let call = scope.spawn(|| pool.exec(INSERT, [3]));
            read_again(&pool, 5);
            cluster.change_master(0, 1);
            call.join().unwrap().unwrap();
        });
    }
}

#[test]
fn a_balancer_may_lead_twice_to_a_lockout_while_the_password_is_unchanged() {
    let cluster = newest(3).start();
    let (pool, targets) = balanced(&cluster, true, "topology_interval=1h&sharding=off");
    let _held = pool.acquire().unwrap();
    cluster.lock_out(1, true);
    *targets.lock().unwrap() = [0, 1, 1].map(|index| cluster.address(index)).to_vec();
    pool.acquire().unwrap();
    assert_eq!(cluster.counters(1).auth_failures, 2);
}

#[test]
fn a_lockout_behind_a_balancer_fails_no_call() {
    for is_listed in [false, true] {
        let cluster = newest(3).start();
        let (pool, _) = balanced(
            &cluster,
            is_listed,
            "topology_interval=1h&sharding=off&pool_max_conns=12",
        );
        let mut held = vec![pool.acquire().unwrap(), pool.acquire().unwrap()];
        cluster.lock_out(1, true);
        held.extend((0..10).map(|_| pool.acquire().unwrap()));
        assert!(cluster.counters(1).auth_failures >= 3);
    }
}
