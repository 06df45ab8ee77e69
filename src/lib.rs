//! Replicated SQLite inside your program, and a blocking driver for dqlite, Picodata and PostgreSQL: one pool, one error type, one
//! way to bind parameters and to read rows. `dqlite:///var/lib/app/main` opens an embedded database; this example uses a cluster.
//!
//! ```no_run
//! use quorate::{Pool, TransactionMode};
//!
//! # fn main() -> quorate::Result<()> {
//! let pool = Pool::open("dqlite://10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001/app")?;
//! pool.exec("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT)", ())?;
//! pool.transaction(TransactionMode::Immediate, |tx| {
//!     tx.exec("INSERT INTO item (name) VALUES (?)", ("brick",))?;
//!     tx.exec("INSERT INTO item (name) VALUES (?)", ("panel",))
//! })?;
//! let mut rows = pool.query("SELECT id, name FROM item WHERE id > :id", [(":id", 0)])?;
//! while let Some(row) = rows.next()? {
//!     println!("{} {}", row.get::<i64>("id")?, row.get::<&str>("name")?);
//! }
//! # Ok(()) }
//! ```
//!
//! - Open a [`Pool`] once, from a connection string ([`Config`] lists the options), and use it from every thread. It
//!   finds the leader, follows it when it changes, and keeps the connections. With Picodata it spreads the calls over
//!   the instances.
//! - [`Pool::exec`], [`Pool::query`] and [`Pool::query_row`] run statements, [`Pool::transaction`] runs a
//!   transaction, and [`Pool::send_batch`] sends many statements in one round trip. [`Pool::acquire`] checks out one
//!   [`Connection`].
//! - Every call blocks the calling thread, which does the network I/O itself. Asynchronous code must call
//!   where blocking is allowed (tokio's `spawn_blocking`). Every call returns by its deadline ([`Pool::within`]),
//!   whatever the server does, and can be cancelled from another thread ([`CancelHandle`]).
//! - Every [`Error`] says whether the statement may have been applied ([`Outcome`]). The library retries only what
//!   cannot have been applied, so nothing is written twice.
//! - The same interface exists for C (`include/quorate.h`, docs/c.md), Go and Python (`bindings/`).
//! - [`dqlite`] has the features of that database beyond SQL: node stores, cluster administration, and nodes
//!   that run in your program.
//!
//! # Values
//!
//! Parameters are given as a tuple, an array, or with [`params!`] and [`named_params!`] ([`Params`]). A row is read
//! as a tuple, as the type of its only column, or as a type of your own that implements [`FromRow`]. A column is read
//! as any type that implements [`FromValue`].
//!
//! | type | dqlite | PostgreSQL, Picodata |
//! | --- | --- | --- |
//! | `bool` | BOOLEAN | bool |
//! | `i8` … `i64`, `u8` … `u64`, `isize`, `usize` | INTEGER | int2, int4, int8, oid |
//! | `f32`, `f64` | REAL | float4, float8 |
//! | `&str`, `String`, `Box<str>`, `Arc<str>`, `Cow<str>` | TEXT | text, varchar, char, name, xml, time |
//! | `&[u8]`, `Vec<u8>`, `[u8; N]`, `Box<[u8]>`, … | BLOB | bytea |
//! | [`chrono::DateTime`] of `Utc`, `Local` or `FixedOffset`, [`chrono::NaiveDateTime`] (in UTC), [`SystemTime`](std::time::SystemTime) | text; read from columns declared TIMESTAMP, DATETIME or DATE, and from text | timestamptz, timestamp |
//! | [`chrono::NaiveDate`] | the same | date |
//! | [`chrono::NaiveTime`] | text | time |
//! | [`uuid::Uuid`] | text; read from a blob of 16 bytes too | uuid |
//! | [`serde_json::Value`] | text | json, jsonb, arrays |
//! | `rust_decimal::Decimal` | text; a float in columns declared DECIMAL or NUMERIC, not in TEXT ones | numeric |
//! | `time::OffsetDateTime`, `PrimitiveDateTime`, `Date` | as chrono's | as chrono's |
//! | [`Array<T>`] | JSON text | arrays |
//! | `Option<T>` | NULL, or as `T` | NULL, or as `T` |
//! | [`Value`], [`ValueRef`] | any | any |
//!
//! No conversion loses data: a number that does not fit is an error, and so is a NULL that is read as anything but an
//! `Option` or a [`Value`]. A column of another PostgreSQL type, such as an interval, is read as its text.
//!
//! # Features
//!
//! - `cli`, on by default: the `quorate` CLI. A program that depends on this crate should turn it off
//!   (`default-features = false`).
//! - `sqlite-store`, on by default: keeps the list of dqlite's nodes in an SQLite file. It compiles SQLite, of which
//!   a program can contain only one version: if your program uses a different version of rusqlite from this crate's
//!   (0.40), turn this feature off.
//! - `rust_decimal`, `time`: support the types of these crates as parameters and column values.
//! - `postgres`: opens a pool from a `postgres::Config`, and adds `client` with the API of that crate, whose
//!   parameters and columns can have any type that implements its `ToSql` and `FromSql`. It adds tokio to the
//!   dependencies, but never starts it.
//! - `r2d2`: `r2d2::ConnectionManager` provides the connections of this driver to an `r2d2::Pool`.
//! - `serde`: reads rows as structs (`Rows::deserialize`), and binds structs as named parameters (`Fields`).
//! - `refinery`: runs the migrations of that crate on a [`Pool`] or a [`Connection`].
//! - `portable-switch`: only for this crate's own tests, which use it to run the macOS code paths on Linux.
//!
//! The crate `quorate-client` is this library without embedded databases, nodes, `cli` and `sqlite-store`.
//!
//! Any thread may use a pool, a cancel handle or a statement at any time. A connection, and whatever borrows it, is
//! used by one thread at a time, which the borrow checker enforces.
//! The library installs no signal handler, and none of its writes raises SIGPIPE. After a fork, the
//! child's calls fail with [`ErrorKind::Forked`]; the child must open a pool of its own.

mod api;
#[cfg(feature = "postgres")]
pub mod client;
mod config;
mod connection;
pub mod dqlite;
#[cfg(with_node)]
mod embedded;
mod error;
#[cfg(with_node)]
#[allow(
    unsafe_code,
    unreachable_pub,
    non_camel_case_types,
    clippy::missing_safety_doc,
    reason = "the C ABI: pointers come in, C names go out, and the header says what callers owe"
)]
mod ffi;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
mod hook;
mod lock;
mod logging;
#[cfg(feature = "refinery")]
mod migrations;
mod net;
pub mod node_store;
mod picodata;
mod platform;
mod pool;
mod postgres;
mod process;
#[cfg(feature = "r2d2")]
pub mod r2d2;
mod receipts;
#[cfg(test)]
mod simulation;
mod sql;
mod system;
mod thread;
mod topology;
mod value;
#[cfg(with_node)]
pub mod vfs;

pub use crate::api::pool::Pool;
pub use crate::api::sharding_key::ShardingKey;
pub use crate::api::watch::Watch;
pub use crate::config::builder::PoolBuilder;
pub use crate::config::postgres::Credentials;
pub use crate::config::{Config, Database};
pub use crate::connection::batch::{Batch, BatchResults, BatchRows};
pub use crate::connection::copy_streams::{CopyIn, CopyOut};
pub use crate::connection::notifications::{NotificationIter, Notifications};
pub use crate::connection::rows::{MappedRows, OptionalRow, Rows, TypedRows};
pub use crate::connection::transaction::{Savepoint, Transaction};
pub use crate::connection::{Connection, Statement};
pub use crate::error::{
    Error, ErrorField, ErrorKind, NodeCause, Outcome, Result, RowOutcome, RowOutcomes, RowRange,
};
pub use crate::hook::report::Report;
pub use crate::hook::span::{Span, SpanAttribute, SpanEvent};
pub use crate::logging::{Event, LogLevel, Notice};
pub use crate::net::cancel::CancelHandle;
pub use crate::net::deadline::Deadline;
pub use crate::net::dial::DialFn;
// For the program `quorate` alone.
pub use crate::net::tls::{TlsConfig, TlsMode};
#[doc(hidden)]
pub use crate::net::tls::{contents as tls_contents, role as tls_role};
pub use crate::pool::driver::ExecResult;
pub use crate::pool::inbox::Notification;
pub use crate::pool::stats::{EndpointStats, Stats};
pub use crate::sql::{CopyDirection, TransactionMode};
pub use crate::topology::{
    BalanceStrategy, Candidate, Instance, InstanceState, LeastBusy, LowestLatency, RandomChoice,
    RoundRobin,
};
pub use crate::value::array::Array;
pub use crate::value::convert::{FromRow, FromValue};
pub use crate::value::params::{BoundValue, Params, ParamsRef, ToValue};
pub use crate::value::row::{ColumnIndex, Columns, Row};
#[cfg(feature = "serde")]
pub use crate::value::structs::{ChosenFields, Fields};
pub use crate::value::{Value, ValueRef, ValueType};
