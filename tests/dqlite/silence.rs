//! A leader that goes silent, as its machine does without power: it resets no connection.

use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::wait_for;
use quorate::dqlite::ClusterClient;
use quorate::{Batch, Config, ErrorKind, Outcome, Pool, Result, TransactionMode};

const INSERT: &str = "INSERT INTO t VALUES (?)";
const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
/// Longer than the time for which a pool trusts a leader that it has not heard.
const UNHEARD: Duration = Duration::from_millis(1100);

/// Returns a pool that is connected to the leader, and whose calls have no deadline.
fn open(cluster: &Cluster, options: &str) -> Pool {
    let hosts = cluster.addresses().join(",");
    let pool = Pool::open(&format!(
        "dqlite://{hosts}/test?timeout=0&acquire_timeout=0&{options}"
    ));
    let pool = pool.unwrap();
    let create = |transaction: &mut quorate::Transaction<'_>| {
        transaction.exec("CREATE TABLE IF NOT EXISTS t (n)", ())
    };
    pool.transaction(TransactionMode::Immediate, create)
        .unwrap();
    pool
}

/// Such nodes elect nobody for the reason that the machine is busy.
const STEADY: [&str; 2] = ["--network-latency", "200"];

fn steady() -> Cluster {
    Cluster::start_with(3, &STEADY)
}

type Way = Box<dyn FnOnce() -> Result<()> + Send>;

/// Runs calls on threads of their own. The function returns their results, and fails if one does not end.
fn begin(ways: Vec<Way>) -> impl FnOnce() -> Vec<Result<()>> {
    let threads: Vec<_> = ways.into_iter().map(thread::spawn).collect();
    move || {
        wait_for("the calls to end", DEADLINE, || {
            threads.iter().all(|one| one.is_finished()).then_some(())
        });
        threads.into_iter().map(|one| one.join().unwrap()).collect()
    }
}

fn rows(pool: &Pool) -> String {
    let all = "SELECT coalesce(group_concat(n), '') FROM (SELECT n FROM t ORDER BY n)";
    pool.query_row::<(String,)>(all, ()).unwrap().0
}

#[test]
fn a_call_that_waits_learns_of_the_new_leader() {
    let cluster = steady();
    let pools: Vec<_> = (0..3).map(|_| open(&cluster, "")).collect();
    let [write, amid_rows, transaction] = <[Pool; 3]>::try_from(pools.clone()).unwrap();
    let (has_begun, begun) = std::sync::mpsc::channel();
    let (has_stopped, stopped) = std::sync::mpsc::channel::<()>();
    let (of_rows, of_transaction) = (has_begun.clone(), has_begun);
    let results = begin(vec![
        Box::new(move || {
            let mut rows = amid_rows.query(format!("{ENDLESS} SELECT i FROM n"), ())?;
            of_rows.send(()).unwrap();
            while rows.next()?.is_some() {}
            Ok(())
        }),
        Box::new(move || {
            transaction.transaction(TransactionMode::Immediate, |transaction| {
                transaction.exec(INSERT, [1])?;
                let _ = of_transaction.send(());
                let _ = stopped.recv();
                transaction.exec(INSERT, [2]).map(drop)
            })
        }),
    ]);
    (0..2).for_each(|_| begun.recv().unwrap());
    let leader = cluster.leader();
    write.ping().unwrap();
    cluster.stop(leader);
    drop(has_stopped);
    let written = begin(vec![Box::new(move || write.exec(INSERT, [3]).map(drop))]);

    let [amid_rows, transaction] = <[_; 2]>::try_from(results()).unwrap();
    let error = amid_rows.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Disconnected, "{error}");
    let successor = cluster.address(cluster.leader());
    let reason = format!("does not respond, and {successor} leads now");
    assert!(error.message().contains(&reason), "{error}");
    transaction.unwrap();
    // On a busy machine, so much time may have passed that the pool has asked the leader first.
    let expected = match written().remove(0) {
        Ok(()) => "1,2,3",
        Err(error) => {
            assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
            "1,2"
        }
    };
    // What the old leader finds on its connections is never applied.
    cluster.cont(leader);
    wait_for("the old leader to follow", DEADLINE, || {
        (cluster.leader_known_to(leader)).filter(|id| *id != cluster.id(leader))
    });
    for pool in pools {
        assert_eq!(rows(&pool), expected);
    }
}

#[test]
fn a_call_that_begins_after_the_loss_only_takes_longer() {
    let cluster = steady();
    // The last are like the options of the module for go-dqlite.
    let patient = "probe_delay=60s&attempt_timeout=60s&refresh=off&retry_limit=50";
    let [pool, batch, once, small, all] = ["", "", "exactly_once=on", "pool_max_conns=1", patient]
        .map(|options| open(&cluster, &format!("busy_timeout=60s&{options}")));
    let mut held = all.acquire().unwrap();
    // This pool has no idle connection, and opens one to the leader that it knows.
    let opens = all.clone();
    let client = ClusterClient::open(&format!("dqlite://{}/test", cluster.addresses().join(",")));
    let client = client.unwrap();
    let old = client.leader().unwrap();
    cluster.stop(cluster.leader());
    thread::sleep(UNHEARD);
    let queued = small.clone();
    let results = begin(vec![
        Box::new(move || pool.exec(INSERT, [1]).map(drop)),
        Box::new(move || held.exec(INSERT, [2]).map(drop)),
        Box::new(move || once.exec(INSERT, [3]).map(drop)),
        Box::new(move || small.exec(INSERT, [4]).map(drop)),
        Box::new(move || queued.exec(INSERT, [5]).map(drop)),
        Box::new(move || opens.exec(INSERT, [6]).map(drop)),
        Box::new(move || {
            let mut statements = Batch::new();
            statements.queue("SELECT count(*) FROM t", ())?;
            batch.send_batch(&statements)?.close()
        }),
        Box::new(move || client.leader().map(|leader| assert_ne!(leader, old))),
    ]);
    for (way, result) in results().into_iter().enumerate() {
        result.unwrap_or_else(|error| panic!("way {way}: {error}"));
    }
    assert_eq!(rows(&all), "1,2,3,4,5,6");
}

#[test]
fn a_slow_statement_is_not_disturbed_unless_another_node_leads() {
    // A stock node would never end the statement.
    let cluster = Cluster::start_on(Server::Engine, 3, &STEADY);
    let pool = open(&cluster, "");
    let leader = cluster.leader();
    let runs_to_its_deadline = || {
        let pool = pool.within(Duration::from_millis(1500));
        let error = pool.exec(format!("{ENDLESS} SELECT count(*) FROM n"), ());
        let error = error.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
    };
    cluster.stop((leader + 1) % 3);
    runs_to_its_deadline();
    pool.ping().unwrap();
    cluster.stop(leader);
    runs_to_its_deadline();
    assert_eq!(pool.stats().leader_changes, 0);
}

#[test]
fn a_pool_keeps_to_its_cluster_if_the_name_of_its_leader_leads_to_another() {
    let (mut cluster, other) = (steady(), Cluster::start(1));
    let stranger = open(&other, "");
    let stale = Arc::new(Mutex::new(String::new()));
    let url = format!("dqlite://{}/test", cluster.addresses().join(","));
    let (mut config, is_stale) = (Config::parse(&url).unwrap(), Arc::clone(&stale));
    let wrong = other.address(0).to_owned();
    config.set_dial(move |address, _| {
        let is_stale = *is_stale.lock().unwrap() == address;
        TcpStream::connect(if is_stale { &wrong } else { address }).map(Into::into)
    });
    let (pool, ours) = (Pool::with_config(config).unwrap(), open(&cluster, ""));
    wait_for("the list of nodes", DEADLINE, || {
        (pool.stats().refreshes > 0).then_some(())
    });
    let leader = cluster.leader();
    *stale.lock().unwrap() = cluster.address(leader).to_owned();
    cluster.kill(leader);
    wait_for("a leader", DEADLINE, || pool.ping().ok());
    pool.exec(INSERT, [1]).unwrap();
    assert_eq!(rows(&stranger), "");
    assert_eq!(rows(&ours), "1");
}
