//! dqlite: statements, transactions, batches and the pool, on real nodes and on servers that play a script.

mod abandoned;
mod batch;
mod callbacks;
mod consistency;
mod deadlines;
mod deferred;
mod directory;
mod dump;
mod ended_transactions;
mod failover;
mod files;
mod functions;
mod generated;
mod groups;
mod guarded_values;
mod hazards;
mod large_writes;
mod leadership;
mod lookup;
mod malformed;
mod mapped;
mod native;
mod one_cluster;
mod owed;
mod partial_writes;
mod pool;
mod queue;
mod readers;
mod repeated_transactions;
mod silence;
mod statements;
mod transactions;
mod values;
mod view;
mod writers;

use quorate_testing as common;

/// Returns the number in an environment variable, with which a test runs for longer.
fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect(name))
}
