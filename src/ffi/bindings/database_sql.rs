//! Waiting in Go
//!
//! A goroutine waits for a connection in `database/sql` or in the Go package, where it occupies no thread. These functions
//! tell the statement hook of that time, and tell Go when rows need their connection.

use std::ffi::c_char;
use std::time::Duration;

use crate::error::{Error, ErrorKind};
use crate::ffi::boundary::{answer, borrow, boundary};
use crate::ffi::cancel::quorate_cancel;
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::view::text;

/// For a binding whose callers wait for a connection outside of the library: adds `waited_ns` to the reported duration
/// and wait time of the next call on a pool that uses this cancel handle. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_set_waited(
    cancel: *const quorate_cancel,
    waited_ns: u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(cancel, "cancel")?.handle.set_waited(waited_ns);
        Ok(())
    })
}

/// For a binding whose callers wait for a connection outside of the library: reports a statement that was abandoned
/// after waiting for `waited_ns`, and was never passed to the library. `status` is the `quorate_status` of its error,
/// such as `QUORATE_STATUS_POOL_TIMEOUT`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_report_unsent(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    status: i32,
    waited_ns: u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = borrow(pool, "pool")?.pool().inner();
        let sql = text(sql, sql_len, "sql")?;
        let wrong = || Failure::misuse(format!("{status} is not the status of an error"));
        let kind = ErrorKind::of_number(status).ok_or_else(wrong)?;
        let error = Error::new(
            kind,
            "the call was abandoned while it waited for a connection",
        );
        pool.report_unsent(sql, &error, Duration::from_nanos(waited_ns));
        Ok(())
    })
}

/// Returns whether rows that were set aside use their connection for the next row. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_needs_connection(rows: *const quorate_rows) -> bool {
    answer(false, || {
        Some(rows.as_ref()?.enter().ok()?.needs_connection())
    })
}
