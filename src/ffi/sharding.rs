//! Sharding keys
//!
//! The sharding key consists of the columns of a Picodata table by which its rows are distributed over the instances.
//! With it you can get the bucket of a row, and a connection to the instance that has the bucket. A statement that runs
//! there needs no extra network hop inside the cluster. Any other instance can run the statement too, and during
//! rebalancing, connections go to any instance: see quorate_pool_wait_balanced.
//!
//! A key describes the table as it was when the key was requested. It keeps its pool open, and any thread may use it.

use std::ffi::c_char;

use crate::api::pool::Pool;
use crate::api::sharding_key::ShardingKey;
use crate::ffi::boundary::{Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::status::quorate_status;
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::text;
use crate::value::terminated::Terminated;

/// The sharding key of a table. Any thread may use it.
pub struct quorate_sharding_key {
    key: ShardingKey,
    table: Terminated,
    tier: Terminated,
    columns: Box<[Terminated]>,
    pool: Pool,
}

impl quorate_sharding_key {
    fn new(key: ShardingKey, pool: Pool) -> Self {
        quorate_sharding_key {
            table: Terminated::new(key.table()),
            tier: Terminated::new(key.tier()),
            columns: key
                .columns()
                .iter()
                .map(|name| Terminated::new(name))
                .collect(),
            key,
            pool,
        }
    }
}

/// Gets the sharding key of a Picodata table. `table` is its name as in the table `_pico_table`. `cancel` may be
/// NULL.
///
/// If the table is already known, returns at once. Otherwise reads its description over a connection of the pool.
///
/// Returns `QUORATE_STATUS_UNSUPPORTED` if the table is global, if the database is dqlite or plain PostgreSQL, or if
/// the server is older than 25.5.1 and the user may not read `_pico_tier`. Returns `QUORATE_STATUS_DATABASE` if there
/// is no such table.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_sharding_key(
    pool: *const quorate_pool,
    table: *const c_char,
    table_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_key: *mut *mut quorate_sharding_key,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_key, "out_key"), || {
        let pool = borrow(pool, "pool")?;
        let table = text(table, table_len, "table")?;
        let bounds = bounds(timeout_ms, cancel)?;
        let key = pool.within(&bounds).sharding_key(table)?;
        Ok(give(quorate_sharding_key::new(key, pool.pool().clone())))
    })
}

/// Returns the name of the table, which is NUL-terminated and valid until `key` is freed. `out_len` gets its length and
/// may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_table(
    key: *const quorate_sharding_key,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(key, out_len, |key| Some(&key.table))
}

/// Returns the name of the tier that has the table's buckets, in the same form as `quorate_sharding_key_table`.
/// `out_len` may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_tier(
    key: *const quorate_sharding_key,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(key, out_len, |key| Some(&key.tier))
}

/// Returns the number of columns in the key. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_columns(key: *const quorate_sharding_key) -> usize {
    answer(0, || key.as_ref().map(|key| key.columns.len()))
}

/// Returns the name of a column, which is NUL-terminated and valid until `key` is freed. Columns are counted from 0, in
/// the order for values that are given by position. `out_len` gets the length of the name and may be NULL. Returns NULL
/// if there is no such column.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_column_name(
    key: *const quorate_sharding_key,
    column: usize,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(key, out_len, |key| key.columns.get(column))
}

/// Gets the bucket of a row, from 1 to the number of buckets of the tier. `params` are the row's values for the key
/// columns, by position or by name. Never blocks. `params` may be NULL if `params_len` is 0.
///
/// A value must have the type of its column, except that an integer is accepted for a double or a decimal. Returns
/// `QUORATE_STATUS_MISUSE` if a column has no value or two values, or if there is no such column, and
/// `QUORATE_STATUS_CONVERSION` if the type of a value does not match its column. Both errors name the column.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_bucket(
    key: *const quorate_sharding_key,
    params: *const quorate_value,
    params_len: usize,
    out_bucket: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_bucket, "out_bucket"), || {
        let key = borrow(key, "key")?;
        with_params(params, params_len, |params| Ok(key.key.bucket(params)?))
    })
}

/// Checks out a connection of the pool to the master of a row's bucket, or to any instance if the master is not known
/// or cannot be reached. `params` are the row's values for the key columns. Otherwise the same as
/// `quorate_pool_acquire`. `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_acquire(
    key: *const quorate_sharding_key,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_connection: *mut *mut quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_connection, "out_connection"), || {
        let key = borrow(key, "key")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let (deadline, cancel) = (bounds.deadline, bounds.cancel);
            let connection = key.key.connection_within(params, deadline, cancel)?;
            Ok(quorate_connection::give(&key.pool, connection))
        })
    })
}

/// Creates another handle to the same key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_clone(
    key: *const quorate_sharding_key,
    out_key: *mut *mut quorate_sharding_key,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_key, "out_key"), || {
        let key = borrow(key, "key")?;
        let (key, pool) = (key.key.clone(), key.pool.clone());
        Ok(give(quorate_sharding_key::new(key, pool)))
    })
}

/// Frees a key. Connections that were checked out with it continue to work. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sharding_key_free(key: *mut quorate_sharding_key) {
    free(key)
}
