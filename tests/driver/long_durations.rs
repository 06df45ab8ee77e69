//! Programs write the longest duration of their language where they want no limit. Every option accepts it.

use std::time::Duration;

use crate::common::cluster::DEADLINE;
use crate::common::database::TestDatabase;
use crate::common::picodata::{PicodataCluster, Release};
use crate::common::{TempDir, loopback};
use quorate::dqlite::app::App;
use quorate::dqlite::node::Node;
use quorate::{ErrorKind, Pool, PoolBuilder};

const NEVER: Duration = Duration::MAX;

fn without_limits(url: &str) -> PoolBuilder {
    Pool::builder(url)
        .timeout(NEVER)
        .acquire_timeout(NEVER)
        .dial_timeout(NEVER)
        .tcp_user_timeout(NEVER)
        .pool_max_conn_lifetime(NEVER)
        .pool_max_conn_lifetime_jitter(NEVER)
        .pool_max_conn_idle_time(NEVER)
        .pool_health_check_period(NEVER)
}

fn write_and_read(pool: &Pool) {
    let pool = pool.within(DEADLINE);
    let table = "CREATE TABLE item (id INTEGER NOT NULL, PRIMARY KEY (id))";
    pool.exec(table, ()).unwrap();
    for id in 0..10 {
        pool.exec("INSERT INTO item VALUES ($1)", (id,)).unwrap();
    }
    let count = pool.query_row::<i64>("SELECT count(*) FROM item", ());
    assert_eq!(count.unwrap(), 10);
}

#[test]
fn a_pool_for_dqlite_works() {
    let db = TestDatabase::new("");
    let pool = without_limits(&format!("dqlite://{}/long", db.address()))
        .busy_timeout(NEVER)
        .refresh_interval(NEVER)
        .attempt_timeout(NEVER)
        .probe_delay(NEVER)
        .backoff_factor(NEVER)
        .backoff_cap(NEVER)
        .open()
        .unwrap();
    write_and_read(&pool);
    pool.close().unwrap();
}

#[test]
fn a_pool_for_picodata_works() {
    let cluster = PicodataCluster::builder().release(Release::V26);
    let cluster = cluster.instances(3).start();
    let pool = without_limits(&cluster.url(0))
        .topology_interval(NEVER)
        .sharding_delay(NEVER)
        .open()
        .unwrap();
    write_and_read(&pool);
    let waited = pool.within(Duration::from_millis(300)).wait_balanced();
    assert_eq!(waited.unwrap_err().kind(), ErrorKind::Timeout);
    pool.close().unwrap();
}

#[test]
fn a_node_stops() {
    let directory = TempDir::new();
    let address = format!("{}:9001", loopback());
    let node = Node::builder(1, &address, directory.path()).stop_timeout(NEVER);
    let node = node.start().unwrap();
    write_and_read(&Pool::open(&format!("dqlite://{address}/long")).unwrap());
    node.stop().unwrap();
}

#[test]
fn an_app_works() {
    let directory = TempDir::new();
    let address = format!("{}:9001", loopback());
    let app = App::builder(directory.path()).address(&address);
    let app = app.roles_interval(NEVER).start().unwrap();
    write_and_read(&Pool::open(&format!("dqlite://{address}/long")).unwrap());
    app.close().unwrap();
}
