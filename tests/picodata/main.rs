//! Picodata: on its stand-in, and on PostgreSQL servers with its tables.

mod batches;
mod doubles;
mod faults;
mod guard;
mod linearizable;
mod many;
mod on_postgres;
mod outcomes;
mod own_writes;
mod pool;
mod real_cluster;
mod receipts;
mod roles;
mod scan;
mod servers;
mod sharding;
mod shell;
mod standin;
mod topology;
mod waiting;

use quorate_testing as common;
