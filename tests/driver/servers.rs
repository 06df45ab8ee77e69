//! A server of each database, for a test that runs on both.

use crate::common::cluster::Cluster;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};

/// Calls `test` with the connection string of an empty database, which ends in `?`.
pub(crate) fn on_dqlite(nodes: usize, test: impl FnOnce(&str)) {
    let cluster = Cluster::start(nodes);
    test(&format!("dqlite://{}/app?", cluster.addresses().join(",")));
}

pub(crate) fn on_postgres(test: impl FnOnce(&str)) {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    cluster.sql("GRANT ALL ON SCHEMA public TO app; GRANT CREATE ON DATABASE postgres TO app");
    test(&format!("postgres://app@{}/postgres?", cluster.address()));
}

#[track_caller]
pub(crate) fn assert_says<T>(result: Result<T, impl ToString>, parts: &[&str]) {
    let text = result.err().expect("an error").to_string();
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}
