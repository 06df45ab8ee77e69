//! Picodata: on its stand-in, and on PostgreSQL servers with its tables.

mod addresses;
mod amended;
mod balancers;
mod batches;
mod doubles;
mod faults;
mod gate;
mod guard;
mod helpers;
mod linearizable;
mod many;
mod on_postgres;
mod outcomes;
mod own_writes;
mod partitions;
mod pool;
mod real_cluster;
mod rebalancing;
mod receipts;
mod refusals;
mod rights;
mod roles;
mod scan;
mod servers;
mod sharding;
mod shell;
mod silence;
mod standin;
mod tiers;
mod topology;
mod waiting;

use quorate_testing as common;
