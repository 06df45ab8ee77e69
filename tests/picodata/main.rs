//! Picodata: on its stand-in, and on PostgreSQL servers with its tables.

mod faults;
mod many;
mod on_postgres;
mod outcomes;
mod pool;
mod real_cluster;
mod servers;
mod sharding;
mod standin;
mod topology;

use quorate_testing as common;
