//! Listed addresses that lead nowhere or elsewhere, as in containers.

use std::net::TcpListener;

use crate::common::picodata::{Method, PASSWORD, PicodataCluster, USER};
use crate::common::proxy::Proxy;
use crate::common::{loopback, wait_for};
use crate::helpers::{INSERT, ITEM, SOON, comes_to_use, newest, open, read_again, url, used};
use quorate::Pool;

const MAPPED: &str = "is used in place of";

/// Returns a listener that never answers, and its address.
fn silent() -> (TcpListener, String) {
    let listener = TcpListener::bind((loopback().to_string(), 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

fn rows(cluster: &PicodataCluster) -> i64 {
    let pool = Pool::open(&url(USER, &cluster.address(0), "topology=off")).unwrap();
    let count = pool.query_row::<(i64,)>("SELECT count(*) FROM item", ());
    count.unwrap().0
}

fn with_table(cluster: PicodataCluster) -> PicodataCluster {
    let pool = Pool::open(&url(USER, &cluster.address(0), "topology=off")).unwrap();
    pool.exec(ITEM, ()).unwrap();
    cluster
}

#[test]
fn the_given_hosts_serve_in_place_of_addresses_that_lead_nowhere() {
    let listeners = [(); 3].map(|()| silent());
    let kinds: [&dyn Fn(usize) -> String; 5] = [
        &|index| format!("127.0.0.1:{}", index + 1),
        &|index| listeners[index].1.clone(),
        &|index| format!("picodata-{index}.invalid:4327"),
        &|_| "127.0.0.1:1".to_owned(),
        &|_| "0.0.0.0:1".to_owned(),
    ];
    for (kind, listed) in kinds.into_iter().enumerate() {
        for given in [&[1][..], &[0, 1, 2]] {
            let cluster = newest(3).start();
            (0..3).for_each(|index| cluster.advertise(index, &listed(index)));
            let hosts = Vec::from_iter(given.iter().map(|index| cluster.address(*index)));
            let (pool, warnings) = open(&url(USER, &hosts.join(","), "timeout=10s"));
            pool.exec(ITEM, ()).unwrap();
            (0..9).for_each(|id| _ = pool.exec(INSERT, [id]).unwrap());
            comes_to_use(&cluster, &pool, given);
            pool.ping().unwrap();
            // No call has tried a listed address.
            assert_eq!(pool.stats().connect_failures, 0, "{kind} {given:?}");
            if kind < 3 {
                wait_for("a warning", SOON, || (warnings(MAPPED) > 0).then_some(()));
            }
        }
    }
}

#[test]
fn behind_mapped_ports_roles_hold_and_an_instance_may_restart() {
    let cluster = newest(4).replication_factor(2).start();
    (0..4).for_each(|index| cluster.advertise(index, &format!("127.0.0.1:{}", index + 1)));
    let hosts = cluster.addresses().join(",");
    let (pool, _) = open(&url(USER, &hosts, "role=replica"));
    comes_to_use(&cluster, &pool, &[1, 3]);
    let (pool, _) = open(&url(USER, &hosts, ""));
    comes_to_use(&cluster, &pool, &[0, 1, 2, 3]);
    for index in 0..4 {
        cluster.terminate(index);
        wait_for("the instance to be known as offline", SOON, || {
            (pool.instances().iter().any(|one| !one.is_online())).then_some(())
        });
        cluster.restart(index);
        cluster.online(index);
        comes_to_use(&cluster, &pool, &[0, 1, 2, 3]);
    }
}

#[test]
fn listed_addresses_are_used_once_they_work() {
    let cluster = newest(3).start();
    let proxies = [0, 1, 2].map(|index| Proxy::start(&cluster.address(index)));
    for (index, proxy) in proxies.iter().enumerate() {
        cluster.advertise(index, proxy.address());
        proxy.refuse(true);
    }
    let (pool, _) = open(&url(USER, &cluster.address(0), ""));
    assert_eq!(used(&cluster, &pool), [0].into());
    proxies[2].refuse(false);
    comes_to_use(&cluster, &pool, &[0, 2]);
    proxies.iter().for_each(|proxy| proxy.refuse(false));
    comes_to_use(&cluster, &pool, &[0, 1, 2]);
    wait_for("the given host to be given up", SOON, || {
        let addresses = pool
            .instances()
            .into_iter()
            .map(|one| one.address.to_string());
        addresses
            .eq(proxies.iter().map(Proxy::address))
            .then_some(())
    });
    // They stop working.
    for proxy in &proxies {
        proxy.refuse(true);
        proxy.reset();
    }
    comes_to_use(&cluster, &pool, &[0]);
}

#[test]
fn a_wildcard_stands_for_the_machine_of_its_instance() {
    let cluster = newest(1).start();
    let host = cluster.address(0).replace(":4327", "");
    let others = [cluster.join(), cluster.join()];
    let proxies =
        others.map(|index| Proxy::start_at(&format!("{host}:0"), &cluster.address(index)));
    cluster.advertise(0, "0.0.0.0:4327");
    for (index, proxy) in others.into_iter().zip(&proxies) {
        cluster.advertise(index, &proxy.address().replace(&host, "0.0.0.0"));
    }
    let (pool, warnings) = open(&url(USER, &cluster.address(0), ""));
    assert_eq!(used(&cluster, &pool), [0, 1, 2].into());
    assert_eq!(warnings(""), 0);
}

#[test]
fn no_statement_goes_to_another_cluster() {
    for (misled, password, options) in [
        (0, None, ""),
        (1, None, ""),
        (1, None, "exactly_once=on"),
        (1, None, "pool_min_conns=1&sharding_delay=0s"),
        (0, Some("0therPassword"), ""),
        (1, Some("0therPassword"), ""),
    ] {
        let (cluster, other) = (with_table(newest(2).start()), with_table(newest(1).start()));
        if let Some(password) = password {
            other.put_user(USER, password, Method::Md5);
        }
        cluster.advertise(misled, &other.address(0));
        let before = other.counters(0).connections_total;
        let (pool, warnings) = open(&url(USER, &cluster.address(0), options));
        (0..20).for_each(|id| _ = pool.exec(INSERT, [id]).unwrap());
        read_again(&pool, 10);
        assert_eq!(rows(&cluster), 20);
        assert!(!other.statements(0).iter().any(|sql| sql.contains("INSERT")));
        assert_eq!(warnings("cluster, ").min(1), 1, "{misled} {options}");
        assert!(other.counters(0).connections_total - before <= 4);
        assert!(other.auth_failures(USER) <= 1);
    }
}

#[test]
fn an_address_that_passes_to_another_cluster_is_left() {
    // Also the one that the pool was opened with.
    for passed in [0, 1] {
        let (cluster, other) = (with_table(newest(2).start()), with_table(newest(1).start()));
        let proxies = [0, 1].map(|index| Proxy::start(&cluster.address(index)));
        (0..2).for_each(|index| cluster.advertise(index, proxies[index].address()));
        let (pool, _) = open(&url(USER, proxies[0].address(), ""));
        comes_to_use(&cluster, &pool, &[0, 1]);
        proxies[passed].set_target(&other.address(0));
        proxies[passed].reset();
        wait_for("its connections to close", SOON, || {
            (cluster.counters(passed).connections_open == 0).then_some(())
        });
        read_again(&pool, 3);
        comes_to_use(&cluster, &pool, &[1 - passed]);
        (0..20).for_each(|id| _ = pool.exec(INSERT, [id]).unwrap());
        assert_eq!((rows(&cluster), rows(&other)), (20, 0));
    }
}

#[test]
fn a_cluster_that_is_made_anew_at_the_given_host_needs_a_new_pool() {
    let [old, new] = [(); 2].map(|()| with_table(newest(2).start()));
    let port = Proxy::start(&old.address(0));
    old.advertise(0, port.address());
    new.advertise(0, port.address());
    let (pool, _) = open(&url(USER, port.address(), ""));
    pool.exec(INSERT, [0]).unwrap();
    port.set_target(&new.address(0));
    drop(old);
    let insert = || pool.within(SOON / 10).exec(INSERT, [1]).unwrap_err();
    wait_for("the new cluster to be refused", SOON, || {
        (format!("{:?}", insert()).contains("open the pool again")).then_some(())
    });
    for _ in 0..3 {
        read_again(&pool, 1);
        insert();
    }
    assert_eq!(rows(&new), 0);
    let (pool, _) = open(&url(USER, port.address(), ""));
    pool.exec(INSERT, [1]).unwrap();
    assert_eq!(rows(&new), 1);
}

#[test]
fn the_check_reaches_each_instance_at_its_mapped_port() {
    let cluster = newest(3).start();
    (0..3).for_each(|index| cluster.advertise(index, &format!("127.0.0.1:{}", index + 1)));
    let mut check = std::process::Command::new(env!("CARGO_BIN_EXE_quorate"));
    let done = check
        .args(["check", &url(USER, &cluster.addresses().join(","), "")])
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&done.stdout);
    assert!(
        done.status.success() && !report.contains("not tried"),
        "{report}"
    );
}

#[test]
fn a_refusal_at_an_address_does_not_count_for_its_next_instance() {
    let (first, second) = (newest(2).start(), newest(2).start());
    second.put_user(USER, "0therPassword", Method::Md5);
    first.advertise(1, &second.address(1));
    for _ in 0..3 {
        let (pool, _) = open(&url(USER, &first.address(0), ""));
        assert_eq!(used(&first, &pool), [0].into());
    }
    assert_eq!(second.auth_failures(USER), 1);
    second.put_user(USER, PASSWORD, Method::Md5);
    let (pool, _) = open(&url(USER, &second.address(0), ""));
    assert_eq!(used(&second, &pool), [0, 1].into());
}
