//! Tests for each database.

#[cfg(feature = "postgres")]
mod beside_postgres;
mod cancelled_rows;
mod children;
mod connecting;
mod conversions;
mod discarded_connections;
mod disk_mode;
mod exactly_once;
mod first_rows;
mod hook;
mod long_durations;
mod lost_transaction;
#[cfg(feature = "refinery")]
mod migrations;
#[cfg(feature = "postgres")]
mod moving_from_postgres;
mod moving_from_rusqlite;
mod multiplexing;
mod new_connections;
#[cfg(feature = "postgres")]
mod porting_guide;
#[cfg(feature = "r2d2")]
mod r2d2;
mod receipts;
mod released;
mod retryable_transactions;
mod secrets;
mod servers;
#[cfg(all(feature = "refinery", feature = "serde"))]
mod service;
mod slow_readers;
#[cfg(all(feature = "rust_decimal", feature = "serde", feature = "time"))]
mod structs;
#[cfg(all(
    feature = "refinery",
    feature = "rust_decimal",
    feature = "serde",
    feature = "time"
))]
mod structs_generated;

use quorate_testing as common;
