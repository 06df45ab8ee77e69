//! Helpers that tests and benchmarks share: real nodes as processes, a proxy that
//! breaks connections in every way, a server that plays a script, a stand-in for a Picodata cluster, and a client
//! that shares no code with the library.

pub mod acceptor;
pub mod apps;
pub mod basic;
pub mod cluster;
pub mod database;
pub mod fake;
pub mod fake_postgres;
pub mod latency;
pub mod passing;
pub mod pg_raw;
pub mod pgbouncer;
pub mod pico_on_postgres;
pub mod pico_servers;
pub mod picodata;
pub mod postgres;
pub mod proxy;
pub mod raw;
pub mod scripted;
pub mod shell;
pub mod tap;

pub use basic::*;
