//! Batches
//!
//! Statements that are sent together, in one round trip. Their results are in the same order.

use std::ffi::c_char;
use std::sync::Arc;

use crate::connection::batch::Batch;
use crate::ffi::boundary::{OptionalOut, Out, answer, borrow, boundary, free, give};
use crate::ffi::connection::quorate_result;
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection};
use crate::ffi::status::quorate_status;
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::text;
use crate::lock::{Mutex, MutexGuard};

/// Statements that are sent together. Any thread may use a batch.
pub struct quorate_batch {
    batch: Mutex<Batch>,
}

impl quorate_batch {
    pub(super) fn lock(&self) -> MutexGuard<'_, Batch> {
        self.batch.lock()
    }
}

/// Creates an empty batch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_new(
    out_batch: *mut *mut quorate_batch,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_batch, "out_batch"), || {
        Ok(give(quorate_batch {
            batch: Mutex::default(),
        }))
    })
}

/// Appends a statement. Its SQL string and parameters are copied. `params` may be NULL if `params_len` is 0. An error
/// in the SQL is reported when the batch is sent.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_queue(
    batch: *const quorate_batch,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let batch = borrow(batch, "batch")?;
        let sql = text(sql, sql_len, "sql")?;
        with_params(params, params_len, |params| {
            Ok(batch.lock().push(sql, params)?)
        })
    })
}

/// Makes the server skip all statements after the first one that fails. This applies until the batch is cleared.
/// PostgreSQL also rolls back the earlier statements, unless the batch itself has committed them: the batch runs in one
/// transaction, and only the last result confirms the commit. On Picodata the earlier statements stay applied. The
/// skipped statements fail with the SQLSTATE 25P02.
///
/// Sending such a batch returns `QUORATE_STATUS_UNSUPPORTED` with dqlite, and with the option `exactly_once`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_stop_at_error(
    batch: *const quorate_batch,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(batch, "batch")?.lock().stops_at_error = true;
        Ok(())
    })
}

/// Returns the number of statements in the batch. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_len(batch: *const quorate_batch) -> usize {
    answer(0, || batch.as_ref().map(|batch| batch.lock().len()))
}

/// Removes all statements, so that the batch can be filled again.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_clear(
    batch: *const quorate_batch,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        *borrow(batch, "batch")?.lock() = Batch::new();
        Ok(())
    })
}

/// Frees a batch. Its results continue to work. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_batch_free(batch: *mut quorate_batch) {
    free(batch)
}

/// The results of a batch, in the order of its statements. They use their connection, so only one thread at a time may
/// use them, and they are invalidated when the connection is used for something else.
///
/// An error belongs to one statement, and the next result is that of the next statement. If the connection
/// breaks, all remaining results fail, each with its own outcome. An error in rows that were not read is returned by
/// `quorate_results_close`.
pub struct quorate_results {
    shared: Arc<SharedConnection>,
    handle_id: HandleId,
}

impl quorate_results {
    /// Returns the results of the batch of `len` statements that was sent on the connection.
    pub(super) fn of(inside: &mut Inside<'_>, len: usize, of_pool: bool) -> *mut Self {
        give(quorate_results {
            shared: Arc::clone(inside.shared()),
            handle_id: inside.start_batch(len, of_pool),
        })
    }
}

impl Drop for quorate_results {
    fn drop(&mut self) {
        self.shared.abandon(self.handle_id);
    }
}

/// Returns the number of results that were not requested yet. Returns 0 for NULL, and after the results were
/// invalidated.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_left(results: *const quorate_results) -> usize {
    answer(0, || {
        let results = results.as_ref()?;
        Some(results.shared.enter().ok()?.results_left(results.handle_id))
    })
}

/// Gets the result of the next statement, and discards its rows, if any. `out_result` may be NULL. Returns
/// `QUORATE_STATUS_MISUSE` if no result is left.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_exec(
    results: *const quorate_results,
    out_result: *mut quorate_result,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_result), || {
        let results = borrow(results, "results")?;
        let mut inside = results.shared.enter()?;
        let (progress, connection) = inside.batch(results.handle_id)?;
        Ok(progress.exec(connection)?.into())
    })
}

/// Gets the rows of the next statement, which are valid until the next result is requested. For a statement
/// without rows there are none. Returns `QUORATE_STATUS_MISUSE` if no result is left.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_query(
    results: *const quorate_results,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let results = borrow(results, "results")?;
        let mut inside = results.shared.enter()?;
        let (progress, connection) = inside.batch(results.handle_id)?;
        progress.step(connection)?;
        quorate_rows::of(&mut inside)
    })
}

/// Reads the remaining results and returns the first error among them, with the outcome of the whole batch:
/// `QUORATE_OUTCOME_UNKNOWN` if another statement was applied, because sending the batch again would apply that
/// statement twice, or if it is in a transaction that can still be committed.
///
/// To get the result of each statement, call `quorate_results_exec` instead. The handle must
/// still be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_close(
    results: *const quorate_results,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let results = borrow(results, "results")?;
        let mut inside = results.shared.enter()?;
        let (progress, connection) = inside.batch(results.handle_id)?;
        Ok(progress.close(connection)?)
    })
}

/// Reports whether a statement of the batch was, or may have been, permanently applied. Also returns true until all
/// results are read, after they were invalidated, and for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_applied(results: *const quorate_results) -> bool {
    answer(true, || {
        let results = results.as_ref()?;
        let inside = results.shared.enter().ok()?;
        Some(inside.results_applied(results.handle_id))
    })
}

/// Frees results, and skips those that are left. Blocks for up to a second. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_results_free(results: *mut quorate_results) {
    free(results)
}
