//! Rows in memory
//!
//! Outside of a transaction, PostgreSQL commits a statement after its last row, and the commit can still fail because
//! of a deferred constraint or a serialization failure. These functions buffer rows in memory before you read them, so
//! that such a failure is known early, or so that the connection is free for another statement.

use std::ffi::c_char;
use std::ptr::{null, null_mut};

use crate::error::ErrorKind;
use crate::ffi::boundary::{Out, answer, borrow, boundary, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::{FfiResult, quorate_outcome, quorate_status};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::text;
use crate::pool::capabilities::Wanted;

/// Returns the outcome for an error of your own that arises after the statement has run, such as a value that does not
/// fit: `QUORATE_OUTCOME_REJECTED` if the statement is known to change nothing, and otherwise
/// `QUORATE_OUTCOME_UNKNOWN`. Returns `QUORATE_OUTCOME_UNKNOWN` for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_outcome(rows: *const quorate_rows) -> quorate_outcome {
    answer(quorate_outcome::Unknown, || {
        Some(rows.as_ref()?.outcome().into())
    })
}

/// Buffers rows in memory, until there are no more or another `max_bytes` bytes are buffered. They are then read as
/// usual, and the current row stays current. `out_ended` says whether the statement has completed, and so was
/// acknowledged.
///
/// If the query fails, returns its error. The call that reads past the last buffered row returns that error again. The
/// timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_read_ahead(
    rows: *const quorate_rows,
    max_bytes: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_ended: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_ended, "out_ended"), || {
        let rows = borrow(rows, "rows")?;
        let mut inside = rows.enter()?;
        inside.read_ahead(rows.columns(), max_bytes, &bounds(timeout_ms, cancel)?)?;
        match inside.later_failure() {
            Some(error) => Err(error.into()),
            None => Ok(inside.has_received_all()),
        }
    })
}

/// Lets the statement run to its end, and returns its error. The rows are then read as usual, and the current row stays
/// current. Up to 16 MiB of them are in memory, and the rest is in a file without a name in `TMPDIR`. A rest that was set
/// aside on a node is received into memory.
///
/// If that file cannot be written, discards the rows as `quorate_rows_close` does, and returns `QUORATE_STATUS_STORE`. The
/// timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_receive_all(
    rows: *const quorate_rows,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let rows = borrow(rows, "rows")?;
        rows.enter()?
            .receive_all(rows.columns(), &bounds(timeout_ms, cancel)?)
    })
}

/// Sets `out_ready` to the number of rows that can be read without waiting, or to `SIZE_MAX` if that holds for all. If there
/// are none, first buffers up to 256 KiB of them, unless they belong to a batch or were set aside. Reaching the timeout is
/// no error, and the query goes on.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_poll(
    rows: *const quorate_rows,
    timeout_ms: i64,
    out_ready: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_ready, "out_ready"), || {
        let rows = borrow(rows, "rows")?;
        rows.enter()?
            .poll_rows(rows.columns(), bounds(timeout_ms, null())?.deadline)
    })
}

/// Frees the connection for other statements. The rows stay readable, and the current row stays current. If the query
/// fails, its error is returned by the call that reads past the last row, or by `quorate_rows_close`. With the
/// engine, a large rest waits on the node until it is read, or the rows or their connection are closed. It is lost with
/// the session. With other servers, what exceeds 16 MiB goes to a file without a name in `TMPDIR`.
///
/// If this call times out, is cancelled or cannot write that file (`QUORATE_STATUS_STORE`), the rows stay on their
/// connection. They can be read on, or set aside by another call.
///
/// The call that reaches a rest on the node uses the connection, within the default timeout, and invalidates other
/// rows that were not set aside. `quorate_rows_read_ahead` does that within bounds of your own.
/// The timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_set_aside(
    rows: *const quorate_rows,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(rows, "rows")?.set_aside(&bounds(timeout_ms, cancel)?)
    })
}

/// Like `quorate_pool_query_row`, but `out_rows` gets a `quorate_rows` with the first row buffered in memory, or NULL
/// if there is no row. On return, the statement has completed, and the connection is back in the pool. `params` may be
/// NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_query_first(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let mut connection = pool.start_query((sql, params), Wanted::FirstRow, &bounds)?;
            let first = match connection.first() {
                Err(error) if error.kind() == ErrorKind::NoRows => return Ok(null_mut()),
                first => first?,
            };
            let rows = quorate_rows::of_row(pool.pool(), &first.row(), first.outcome());
            let rows: FfiResult<_> = first.end(Ok(rows), |failure, _| failure);
            rows.map(give)
        })
    })
}
