//! Picodata: on its stand-in, and on PostgreSQL servers with its tables.

#[path = "../common/mod.rs"]
mod common;

mod faults;
mod on_postgres;
mod outcomes;
mod pool;
mod servers;
mod sharding;
mod standin;
mod topology;
