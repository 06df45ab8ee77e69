//! Reads see every acknowledged write: by the lease of the engine, and with `consistency=linearizable` on any server.
//! Cuts of the network need root, and are in `tests/faults`.

use std::net::TcpStream;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::store::{MemoryNodeStore, NodeRole};
use quorate::{Batch, Config, ErrorKind, Outcome, Pool, Result, TransactionMode};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::fake::{ANSWER, CLUSTER, FakeLeader, NODES};
use crate::common::proxy::Proxy;
use crate::common::raw::{frame, text};
use crate::common::scripted::Step;
use crate::common::{loopback, wait_for};

const BALANCE: &str = "SELECT balance FROM account";
/// The leader keeps its role for half a minute without its followers, so a test decides what happens.
const SLOW_ELECTIONS: [&str; 2] = ["--network-latency", "2000"];

fn open(hosts: &[String], options: &str) -> Pool {
    let hosts = hosts.join(",");
    Pool::open(&format!("dqlite://{hosts}/test?timeout=30s&{options}")).unwrap()
}

fn with_account(pool: Pool) -> Pool {
    let create = "CREATE TABLE IF NOT EXISTS account AS SELECT 100 AS balance";
    wait_for("the table", DEADLINE, || pool.exec(create, ()).ok());
    pool
}

fn balance(pool: &Pool) -> Result<i64> {
    pool.query_row(BALANCE, ()).map(|(balance,)| balance)
}

/// The other nodes reach the first one through a proxy, and the reader through another, so only the reader keeps its way to it.
fn read_from_a_replaced_leader(options: &str) {
    let inner = format!("{}:9001", loopback());
    let mut cluster = Cluster::start_with(1, &["--bind", &inner]);
    let for_nodes = Proxy::start_at(cluster.address(0), &inner);
    let for_reader = Proxy::start(&inner);
    if options.is_empty() && !cluster.has_own_engine() {
        return quorate_testing::not_run("only the engine has a lease");
    }
    cluster.set_options(&[]);
    for _ in 0..2 {
        let index = cluster.add();
        cluster.join(index);
    }
    with_account(open(&cluster.addresses(), ""));
    let through_proxy = |hosts: &str, more: &str| {
        let url = format!("dqlite://{hosts}/test?timeout=30s&{more}&{options}");
        let mut config = Config::parse(&url).unwrap();
        let (from, to) = (
            cluster.address(0).to_owned(),
            for_reader.address().to_owned(),
        );
        config.set_dial(move |address, _| {
            TcpStream::connect(if address == from { &to } else { address }).map(Into::into)
        });
        let pool = Pool::with_config(config).unwrap();
        wait_for("a read", DEADLINE, || balance(&pool).ok());
        pool
    };
    let reader = through_proxy(&cluster.addresses().join(","), "");
    // A pool that knows no other node does not ask before it sends, so its query is what waits at the paused leader.
    let trusting = through_proxy(cluster.address(0), "refresh=off&retry_limit=1");

    // While it is paused, it cannot find out that it has lost its majority.
    for_nodes.black_hole(true);
    cluster.stop(0);
    let writer = open(&cluster.addresses()[1..], "");
    let write = || writer.exec("UPDATE account SET balance = 0", ());
    wait_for("a write of the new leader", DEADLINE, || write().ok());
    thread::scope(|scope| {
        let [trusted, read] = [&trusting, &reader].map(|pool| {
            let sent = for_reader.stats().bytes_to_server;
            let read = scope.spawn(|| balance(pool));
            wait_for("the request", DEADLINE, || {
                (for_reader.stats().bytes_to_server > sent || read.is_finished()).then_some(())
            });
            read
        });
        cluster.cont(0);
        let trusted = trusted.join().unwrap();
        assert!(matches!(trusted, Ok(0) | Err(_)), "{trusted:?}");
        match read.join().unwrap() {
            Ok(found) => assert_eq!(found, 0),
            // A loaded machine may cause another election.
            Err(error) => assert_eq!(error.kind(), ErrorKind::NotLeader, "{error}"),
        }
    });
}

#[test]
fn a_replaced_leader_of_the_engine_returns_no_old_data() {
    read_from_a_replaced_leader("");
}

#[test]
fn no_replaced_leader_returns_old_data_to_a_linearizable_read() {
    read_from_a_replaced_leader("consistency=linearizable");
}

#[test]
fn no_call_is_answered_without_a_majority_and_each_with_one() {
    let mut cluster = Cluster::start_with(3, &SLOW_ELECTIONS);
    let has_lease = cluster.has_own_engine();
    let plain = with_account(open(&cluster.addresses(), ""));
    let pool = open(&cluster.addresses(), "consistency=linearizable");
    let mut batch = Batch::new();
    batch.queue(BALANCE, ()).unwrap();
    type Reading<'a> = &'a dyn Fn(&Pool) -> Result<()>;
    let calls: [(&str, Reading<'_>); 5] = [
        ("query", &|pool| balance(pool).map(drop)),
        ("batch", &|pool| {
            pool.send_batch(&batch)?.query_row::<(i64,)>().map(drop)
        }),
        // That no row has changed is a read too.
        ("write", &|pool| {
            pool.exec("DELETE FROM account WHERE balance < 0", ())
                .map(drop)
        }),
        ("prepare", &|pool| {
            pool.acquire()?.prepare("SELECT 1 FROM account").map(drop)
        }),
        ("transaction", &|pool| {
            pool.begin(TransactionMode::Deferred)?
                .query_row::<(i64,)>(BALANCE, ())
                .map(drop)
        }),
    ];
    let soon = |pool: &Pool| pool.within(Duration::from_millis(150));
    for (name, call) in calls {
        balance(&pool).unwrap();
        [1, 2].into_iter().for_each(|node| cluster.stop(node));
        assert!(call(&soon(&pool)).is_err(), "{name}");
        // Either follower is enough, also the one that was not asked first.
        cluster.cont(1 + name.len() % 2);
        call(&pool).expect(name);
        cluster.cont(2 - name.len() % 2);
    }

    if has_lease {
        balance(&plain).unwrap();
        [1, 2].into_iter().for_each(|node| cluster.kill(node));
        wait_for("the end of the lease", Duration::from_secs(10), || {
            balance(&soon(&plain)).err()
        });
        // The node still holds the request of that call.
        assert!(cluster.terminate(0).success(), "{}", cluster.log(0));
    }
}

#[test]
fn readers_see_each_write_while_the_leader_and_the_voters_change() {
    let cluster = Cluster::start_with(3, &SLOW_ELECTIONS);
    let writer = with_account(open(&cluster.addresses(), ""));
    let reader = open(&cluster.addresses(), "consistency=linearizable");
    let url = format!(
        "dqlite://{}/test?timeout=60s",
        cluster.addresses().join(",")
    );
    let client = ClusterClient::open(&url).unwrap();
    let acknowledged = AtomicI64::new(100);
    let write_and_read = || {
        let next = acknowledged.load(Ordering::SeqCst) + 1;
        let write = || writer.exec("UPDATE account SET balance = ?", [next]);
        wait_for("a write", DEADLINE, || write().ok());
        acknowledged.store(next, Ordering::SeqCst);
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| (0..10).for_each(|_| assert_eq!(balance(&reader).unwrap(), next)));
            }
        });
    };
    write_and_read();
    client.transfer(cluster.id(1)).unwrap();
    write_and_read();
    for (node, role) in [
        (0, NodeRole::StandBy),
        (2, NodeRole::StandBy),
        (0, NodeRole::Voter),
    ] {
        client.assign(cluster.id(node), role).unwrap();
        write_and_read();
    }
}

/// Returns the response to CLUSTER.
fn voters(addresses: &[&str]) -> Vec<Step> {
    let mut body = (addresses.len() as u64).to_le_bytes().to_vec();
    for (id, address) in (1u64..).zip(addresses) {
        body.extend([&id.to_le_bytes()[..], &text(address), &[0; 8]].concat());
    }
    vec![Step::Send(frame(NODES, 0, &body))]
}

/// Other servers than the engine, whose answers no real cluster gives on demand.
#[test]
fn the_voters_that_count_are_those_that_the_leader_lists_now() {
    let [leader, removed, added] = [(); 3].map(|()| FakeLeader::start());
    removed.name(leader.address());
    added.name("elsewhere:9001");
    let store = MemoryNodeStore::from_addresses([leader.address()]);
    let mut config = Config::dqlite("test", store).unwrap();
    config.set("consistency", "linearizable").unwrap();
    config.set("refresh", "off").unwrap();
    let messages = Arc::new(Mutex::new(String::new()));
    let log = Arc::clone(&messages);
    config.set_log(move |_, text| log.lock().unwrap().push_str(text));
    let list =
        |other: &FakeLeader| leader.act_on(CLUSTER, voters(&[leader.address(), other.address()]));
    // For the new session, and for its query.
    (0..2).for_each(|_| list(&removed));
    let pool = Pool::with_config(config).unwrap();
    assert_eq!(balance(&pool).unwrap(), ANSWER);

    (0..1000).for_each(|_| list(&added));
    let error = balance(&pool.within(Duration::from_secs(2))).unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
    let told = format!("{error:?} {}", messages.lock().unwrap());
    assert!(
        told.contains("no majority of the voters confirms the leader"),
        "{told}"
    );
}
