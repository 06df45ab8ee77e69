//! The node's queue of writers and their shared commits: engine/src/requests/WRITERS.md.

mod admission;
mod client;
mod generated;
mod invariants;
mod queue;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::wait_for;
use client::{Client, WAITING};

const ENDLESS: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";

fn start(count: usize, options: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(count, options);
    connect(&cluster).exec("CREATE TABLE t (id INTEGER PRIMARY KEY, x UNIQUE)");
    cluster
}

fn connect(cluster: &Cluster) -> Client {
    Client::open(cluster.address(cluster.leader()))
}

/// Returns a client for each list of statements, once all wait in this order behind the owner of the lock.
fn line_up(cluster: &Cluster, writers: &[&[&str]]) -> Vec<Client> {
    let mut observer = connect(cluster);
    let mut clients = Vec::new();
    for statements in writers {
        let mut client = connect(cluster);
        client.send(statements);
        clients.push(client);
        wait_for("a writer waits", DEADLINE, || {
            (observer.count(WAITING) == clients.len()).then_some(())
        });
    }
    clients
}
