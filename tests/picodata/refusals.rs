//! A password or a certificate that fails at one instance, or for a moment.

use std::sync::{Arc, Mutex};

use crate::common::picodata::{Method, PASSWORD, PicodataCluster, USER};
use crate::common::proxy::Proxy;
use crate::helpers::{comes_to_use, newest, open, read_again, url, used};
use quorate::{Config, ErrorKind, Pool};

/// Each call opens a connection.
const ANEW: &str = "pool_max_conn_lifetime=1ms&pool_max_conn_lifetime_jitter=0";

fn verifying(cluster: &PicodataCluster, hosts: &str) -> (Pool, tempfile::NamedTempFile) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, cluster.ca_pem()).unwrap();
    let options = format!(
        "{ANEW}&sslmode=verify-full&sslrootcert={}",
        file.path().display()
    );
    (open(&url(USER, hosts, &options)).0, file)
}

#[test]
fn a_lockout_counts_for_its_instance() {
    for (locked, others) in [(&[0][..], &[1, 2][..]), (&[2], &[0, 1]), (&[1, 2], &[0])] {
        let cluster = newest(3).start();
        let url = url(USER, &cluster.addresses().join(","), ANEW);
        let (pool, _) = open(&url);
        comes_to_use(&cluster, &pool, &[0, 1, 2]);
        locked
            .iter()
            .for_each(|index| cluster.lock_out(*index, true));
        comes_to_use(&cluster, &pool, others);
        comes_to_use(&cluster, &open(&url).0, others);
        for index in locked {
            assert!((1..=2).contains(&cluster.counters(*index).auth_failures));
            cluster.lock_out(*index, false);
        }
        pool.reset();
        comes_to_use(&cluster, &pool, &[0, 1, 2]);
    }
}

#[test]
fn a_changed_password_is_not_tried_at_every_instance() {
    let cluster = newest(8).start();
    let (pool, _) = open(&url(USER, &cluster.address(0), ""));
    comes_to_use(&cluster, &pool, &Vec::from_iter(0..8));
    cluster.put_user(USER, "another", Method::Md5);
    let mut held = Vec::new();
    for _ in 0..40 {
        match pool.acquire() {
            Ok(connection) => held.push(connection),
            Err(error) => assert_eq!(error.kind(), ErrorKind::Authentication, "{error}"),
        }
    }
    read_again(&pool, 5);
    assert_eq!(cluster.auth_failures(USER), 3);
    assert!((0..8).all(|index| cluster.counters(index).auth_failures <= 1));
    drop(held);
    assert_eq!(used(&cluster, &pool).len(), 8);
}

/// Returns pools that know nothing of each other's refusals, as those of several processes do: each has its own function for the password.
fn workers(cluster: &PicodataCluster, hosts: &[String], count: usize) -> Vec<Pool> {
    let worker = |_| {
        let mut config = Config::parse(&url(USER, &hosts.join(","), ANEW)).unwrap();
        config.set_credentials(|credentials| {
            credentials.set_password(PASSWORD);
            Ok(())
        });
        let pool = Pool::with_config(config).unwrap();
        comes_to_use(cluster, &pool, &[0, 1, 2, 3]);
        pool
    };
    (0..count).map(worker).collect()
}

#[test]
fn many_processes_try_a_changed_password_at_one_instance() {
    for given in [1, 4] {
        let cluster = newest(4).start();
        let pools = workers(&cluster, &cluster.addresses()[..given], 20);
        cluster.change_password(USER, "another");
        for pool in &pools {
            read_again(pool, 2);
            for _ in 0..4 {
                let error = pool.exec("SELECT 1", ()).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::Authentication, "{error}");
            }
        }
        let sent = Vec::from_iter((0..4).map(|index| cluster.counters(index).auth_failures));
        // Each has asked the same instance, and one other.
        assert!(sent[1..].contains(&20), "{sent:?}");
        assert_eq!(sent.iter().sum::<u64>(), 40, "{sent:?}");
    }
}

#[test]
fn a_new_password_gets_past_the_instance_that_the_old_one_has_locked() {
    let cluster = newest(4).start();
    let secret = Arc::new(Mutex::new(PASSWORD));
    let mut config = Config::parse(&url(USER, &cluster.addresses().join(","), ANEW)).unwrap();
    let current = Arc::clone(&secret);
    config.set_credentials(move |credentials| {
        credentials.set_password(*current.lock().unwrap());
        Ok(())
    });
    let pool = Pool::with_config(config).unwrap();
    comes_to_use(&cluster, &pool, &[0, 1, 2, 3]);
    cluster.change_password(USER, "another");
    read_again(&pool, 2);
    pool.exec("SELECT 1", ()).unwrap_err();
    cluster.lock_out(3, true);
    *secret.lock().unwrap() = "another";
    assert_eq!(used(&cluster, &pool), [0, 1, 2].into());
}

#[test]
fn a_lockout_fails_no_call_although_the_password_might_have_changed() {
    for locked in 0..4 {
        let cluster = newest(4).start();
        let pool = &workers(&cluster, &cluster.addresses(), 1)[0];
        cluster.lock_out(locked, true);
        cluster.change_password(USER, PASSWORD);
        read_again(pool, 2);
        assert!(!used(&cluster, pool).contains(&locked));
    }
}

#[test]
fn a_pool_follows_its_cluster_after_a_refused_login() {
    for loses_source in [false, true] {
        let cluster = newest(2).replication_factor(2).start();
        let secret = Arc::new(Mutex::new(PASSWORD));
        let mut config = Config::parse(&url(USER, &cluster.address(0), "role=master")).unwrap();
        let current = Arc::clone(&secret);
        config.set_credentials(move |credentials| {
            credentials.set_password(*current.lock().unwrap());
            Ok(())
        });
        let pool = Pool::with_config(config).unwrap();
        let held = pool.acquire().unwrap();
        cluster.put_user(USER, "another", Method::Md5);
        assert_eq!(
            pool.exec("SELECT 1", ()).unwrap_err().kind(),
            ErrorKind::Authentication
        );
        drop(held);
        if loses_source {
            cluster.disconnect(0);
        }
        read_again(&pool, 5);
        assert_eq!(cluster.auth_failures(USER), 1);
        *secret.lock().unwrap() = "another";
        cluster.change_master(0, 1);
        read_again(&pool, 3);
        assert_eq!(used(&cluster, &pool), [1].into());
    }
}

#[test]
fn a_bad_certificate_counts_for_its_instance_until_it_is_replaced() {
    let cluster = newest(2).tls().start();
    let hosts = cluster.addresses().join(",");
    let (pool, _file) = verifying(&cluster, &hosts);
    comes_to_use(&cluster, &pool, &[0, 1]);
    cluster.certify(0, "another.invalid");
    comes_to_use(&cluster, &pool, &[1]);
    comes_to_use(&cluster, &verifying(&cluster, &hosts).0, &[1]);
    cluster.certify(1, "another.invalid");
    read_again(&pool, 2);
    assert_eq!(
        pool.exec("SELECT 1", ()).unwrap_err().kind(),
        ErrorKind::Tls
    );
    for index in [0, 1] {
        cluster.certify(index, cluster.address(index).split(':').next().unwrap());
    }
    comes_to_use(&cluster, &pool, &[0, 1]);
}

#[test]
fn a_certificate_may_be_only_for_localhost() {
    let cluster = newest(1).tls().start();
    let port = Proxy::start(&cluster.address(0));
    cluster.advertise(0, port.address());
    cluster.certify(0, "localhost");
    let (pool, _file) = verifying(&cluster, &port.address().replace("127.0.0.1", "localhost"));
    for _ in 0..3 {
        assert_eq!(used(&cluster, &pool), [0].into());
        read_again(&pool, 3);
    }
}

#[test]
fn two_ways_to_one_instance_do_not_lock_the_user_out() {
    let cluster = newest(1).start();
    let other = Proxy::start(&cluster.address(0));
    cluster.put_user(USER, "another", Method::Md5);
    let url = url(
        USER,
        &format!("{},{}", cluster.address(0), other.address()),
        "",
    );
    let _pools = [(); 5].map(|()| {
        let pool = Pool::open(&url).unwrap();
        assert_eq!(
            pool.exec("SELECT 1", ()).unwrap_err().kind(),
            ErrorKind::Authentication
        );
        pool
    });
    assert_eq!(cluster.auth_failures(USER), 3);
}

#[test]
fn a_pool_starts_although_one_host_has_locked_the_user_out() {
    for (topology, locked, others) in [("on", 0, [1, 2]), ("off", 0, [1, 2]), ("off", 1, [0, 2])] {
        let cluster = newest(3).start();
        cluster.lock_out(locked, true);
        let options = format!("{ANEW}&topology={topology}");
        let pool = Pool::open(&url(USER, &cluster.addresses().join(","), &options)).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..12 {
                scope.spawn(|| pool.exec("SELECT 1", ()).unwrap());
            }
        });
        comes_to_use(&cluster, &pool, &others);
    }
}

#[test]
fn a_mistyped_password_spares_a_host() {
    for expected in [&[1, 0][..], &[1, 1, 0], &[1, 1, 0, 0]] {
        let cluster = newest(expected.len()).start();
        cluster.put_user(USER, "another", Method::Md5);
        let pool = Pool::open(&url(USER, &cluster.addresses().join(","), "")).unwrap();
        let fails = || {
            assert_eq!(
                pool.exec("SELECT 1", ()).unwrap_err().kind(),
                ErrorKind::Authentication
            )
        };
        (0..5).for_each(|_| fails());
        let sent = (0..expected.len()).map(|index| cluster.counters(index).auth_failures);
        assert_eq!(Vec::from_iter(sent), expected);
    }
}

#[test]
fn the_next_attempt_begins_at_another_host() {
    let cluster = newest(2).start();
    cluster.lock_out(0, true);
    let open = || Pool::open(&url(USER, &cluster.addresses().join(","), "")).unwrap();
    let first = open();
    first.exec("SELECT 1", ()).unwrap_err();
    assert_eq!(used(&cluster, &open()), [1].into());
}
