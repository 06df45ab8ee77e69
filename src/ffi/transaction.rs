//! Transactions
//!
//! A transaction is begun on a connection (`quorate_connection_begin`) or on a pool (`quorate_pool_begin`),
//! and is rolled back if it is freed without a commit. If its connection breaks or the leader changes, the
//! transaction is lost: nothing of it was applied, its statements fail with `QUORATE_STATUS_DISCONNECTED`, and
//! a new one must be begun.
//!
//! If a statement in a transaction or its commit fails, and `quorate_error_is_retryable` returns true for the error (a
//! lock, a new leader, a broken connection, a timeout), free the transaction and retry it from the beginning.
//! `quorate_error_is_retryable` returns false, with `QUORATE_OUTCOME_UNKNOWN`, if a part may have been applied: the
//! commit was sent and got no reply, or a statement had already ended the transaction.

use std::ffi::{c_char, c_void};
use std::ptr::null_mut;
use std::sync::Arc;

use crate::connection::retry::Attempts;
use crate::connection::transaction;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::batch::{quorate_batch, quorate_results};
use crate::ffi::boundary::{OptionalOut, Out, borrow, boundary, free, give, take_back};
use crate::ffi::cancel::{Bounds, bounds, quorate_cancel};
use crate::ffi::connection::{quorate_connection, quorate_result};
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection};
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::text;
use crate::pool::driver::RoutingHint;
use crate::sql::TransactionMode;

/// When a transaction acquires its locks (see "BEGIN TRANSACTION" in SQLite's manual).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_transaction_mode {
    /// At its first read or write. A transaction that reads first may be unable to write later, and must then be
    /// retried as a whole.
    Deferred = 0,
    /// Acquires the write lock when the transaction begins.
    Immediate = 1,
    /// Like immediate. In SQLite's journal modes other than WAL, it also blocks readers.
    Exclusive = 2,
    /// The mode set by the pool's option `transaction_mode`, which is immediate by default.
    Configured = 3,
}

pub(super) fn mode_of(mode: i32) -> FfiResult<TransactionMode> {
    match mode {
        0 => Ok(TransactionMode::Deferred),
        1 => Ok(TransactionMode::Immediate),
        2 => Ok(TransactionMode::Exclusive),
        3 => Ok(TransactionMode::Configured),
        _ => Err(Failure::misuse(format!(
            "{mode} is not a quorate_transaction_mode"
        ))),
    }
}

/// A transaction. It uses its connection, so only one thread at a time may use it.
pub struct quorate_transaction {
    shared: Arc<SharedConnection>,
    handle_id: HandleId,
}

impl quorate_transaction {
    /// Returns the transaction that was begun on the connection.
    pub(super) fn of(inside: &mut Inside<'_>) -> Self {
        quorate_transaction {
            shared: Arc::clone(inside.shared()),
            handle_id: inside.start_transaction(),
        }
    }

    pub(super) fn enter(&self) -> FfiResult<Inside<'_>> {
        let inside = self.shared.enter()?;
        inside.check_transaction(self.handle_id)?;
        Ok(inside)
    }
}

impl Drop for quorate_transaction {
    fn drop(&mut self) {
        self.shared.abandon(self.handle_id);
    }
}

/// Runs statements that return no rows in the transaction; see `quorate_pool_exec`.
///
/// Invalidates rows and results that are being read on the connection. `params` may be NULL if `params_len` is 0;
/// `cancel` and `out_result` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_exec(
    transaction: *const quorate_transaction,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_result: *mut quorate_result,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_result), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            Ok(inside.begin(&bounds)?.exec(sql, params)?.into())
        })
    })
}

/// Runs one statement in the transaction and returns its rows; see `quorate_pool_query`.
///
/// The rows are valid until the connection is used for something else. `params` may be NULL if `params_len` is
/// 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_query(
    transaction: *const quorate_transaction,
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
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            inside.begin(&bounds)?.start_query(sql, params)?;
            quorate_rows::of(&mut inside)
        })
    })
}

/// Sends all statements of a batch at once in the transaction; see `quorate_pool_send_batch`.
///
/// The results are valid until the connection is used for something else. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_send_batch(
    transaction: *const quorate_transaction,
    batch: *const quorate_batch,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_results: *mut *mut quorate_results,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_results, "out_results"), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let batch = borrow(batch, "batch")?.lock();
        let bounds = bounds(timeout_ms, cancel)?;
        inside.begin(&bounds)?.start_batch(&batch)?;
        Ok(quorate_results::of(&mut inside, batch.len(), false))
    })
}

/// Commits the transaction. It ends even if the commit fails, and must still be freed. `cancel` may be NULL.
///
/// With `QUORATE_OUTCOME_NOT_SENT` and `QUORATE_OUTCOME_REJECTED` nothing was applied. With `QUORATE_OUTCOME_UNKNOWN`
/// (the connection broke, the timeout expired, leadership was lost) everything may have been applied, or nothing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_commit(
    transaction: *const quorate_transaction,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        inside.end_transaction();
        Ok(transaction::commit(inside.begin(&bounds)?)?)
    })
}

/// Rolls the transaction back. It ends, and its changes are undone, even if this call fails: a connection that
/// does not respond is closed, and the server then rolls back. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_rollback(
    transaction: *const quorate_transaction,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        inside.end_transaction();
        Ok(transaction::rollback(inside.begin(&bounds)?)?)
    })
}

/// Sets a savepoint, so that the following part of the transaction can be undone by itself. Savepoints nest.
/// `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_savepoint(
    transaction: *const quorate_transaction,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        let depth = *inside.savepoints() + 1;
        transaction::set_savepoint(inside.begin(&bounds)?, depth)?;
        *inside.savepoints() = depth;
        Ok(())
    })
}

/// Releases the last savepoint, and keeps the changes made since then as a part of the enclosing savepoint or
/// transaction. `cancel` may be NULL. Returns `QUORATE_STATUS_MISUSE` if there is no savepoint.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_release(
    transaction: *const quorate_transaction,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        let depth = last_savepoint(&mut inside)?;
        transaction::release_savepoint(inside.begin(&bounds)?, depth)?;
        *inside.savepoints() = depth - 1;
        Ok(())
    })
}

/// Rolls back to the last savepoint, and releases it. If this fails, the whole transaction is lost. `cancel` may be
/// NULL. Returns `QUORATE_STATUS_MISUSE` if there is no savepoint.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_undo(
    transaction: *const quorate_transaction,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        let depth = last_savepoint(&mut inside)?;
        let connection = inside.begin(&bounds)?;
        let undone = transaction::undo_savepoint(connection, depth);
        if undone.is_err() {
            // The state at the savepoint cannot be restored, so the transaction must not be committed.
            connection.lose_transaction();
        }
        *inside.savepoints() = depth - 1;
        Ok(undone?)
    })
}

fn last_savepoint(inside: &mut Inside<'_>) -> FfiResult<u32> {
    match *inside.savepoints() {
        0 => Err(Failure::misuse("no savepoint is set")),
        depth => Ok(depth),
    }
}

/// Gets a handle to the connection of the transaction, for functions that only a connection has. It is the
/// same connection: statements on it run in the transaction. The handle must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_connection(
    transaction: *const quorate_transaction,
    out_connection: *mut *mut quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_connection, "out_connection"), || {
        let shared = Arc::clone(&borrow(transaction, "transaction")?.shared);
        Ok(give(quorate_connection::of(shared)))
    })
}

/// Frees a transaction, and rolls it back unless it was committed. Blocks for up to a second. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_free(transaction: *mut quorate_transaction) {
    free(transaction)
}

// # Transactions with automatic retry
//
// `quorate_pool_transaction` runs a callback in a transaction and commits it. If the database was busy, or the leader
// or the connection was lost before the commit was sent, nothing was applied. The whole transaction is then retried
// after a delay, until the timeout expires.

/// Does the work of a transaction. Return `QUORATE_STATUS_OK` to commit it, and any other number to roll it back: the
/// status of the call that failed, or a number of your own.
///
/// `transaction` is valid during the call, and the callback must not free it, commit it or roll it back. Pass
/// `out_error` to the functions that you call on the transaction; an error that is stored there belongs to the library.
/// The status alone decides whether the transaction is retried, so if the error is not passed on, only its message is
/// lost.
///
/// The callback may be called several times, so do nothing outside the database in it that must not happen twice. It
/// runs on the calling thread. The timeout of the whole transaction also limits the calls that it makes, even if their
/// own timeout is longer.
pub type quorate_transaction_fn = Option<
    unsafe extern "C" fn(
        user_data: *mut c_void,
        transaction: *const quorate_transaction,
        out_error: *mut *mut quorate_error,
    ) -> i32,
>;

/// Runs `body` in a transaction on a connection of its own. Commits the transaction if `body` returns
/// `QUORATE_STATUS_OK`; otherwise rolls it back and returns the status of `body`.
///
/// After `QUORATE_STATUS_BUSY`, `_NOT_LEADER` and `_DISCONNECTED`, the whole transaction is retried with backoff until
/// the timeout expires, as long as nothing can have been applied. It is not retried after `QUORATE_OUTCOME_UNKNOWN`,
/// which means that something may have been applied: the commit was sent and got no reply, or `body` ended the
/// transaction itself. `mode` is a `quorate_transaction_mode`. `user_data` and `cancel` may be NULL. If `body` returns
/// a number that is not a status, the result is `QUORATE_STATUS_MISUSE`, with the number as `quorate_error_code`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_transaction(
    pool: *const quorate_pool,
    mode: i32,
    body: quorate_transaction_fn,
    user_data: *mut c_void,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = borrow(pool, "pool")?;
        let mode = mode_of(mode)?;
        let body = body.ok_or_else(|| Failure::null("body"))?;
        let bounds = bounds(timeout_ms, cancel)?;
        let mut connection = pool.acquire(RoutingHint::BEGIN, &bounds)?;
        let attempts = Attempts::start(&mut connection);
        let whole = Bounds {
            deadline: Some(attempts.deadline()),
            cancel: bounds.cancel,
        };
        run(
            &SharedConnection::new(pool.pool(), connection),
            mode,
            attempts,
            &whole,
            |transaction| {
                let mut error = null_mut();
                let status = body(user_data, transaction, &raw mut error);
                result_of(status, error)
            },
        )
    })
}

fn run(
    shared: &Arc<SharedConnection>,
    mode: TransactionMode,
    mut attempts: Attempts,
    whole: &Bounds<'_>,
    body: impl Fn(&quorate_transaction) -> Result<()>,
) -> FfiResult<()> {
    shared.enter()?.limit(whole);
    loop {
        let mut inside = shared.enter()?;
        let connection = inside.begin(whole)?;
        if let Err(error) = transaction::begin(connection, mode) {
            attempts.again(connection, error)?;
            continue;
        }
        let transaction = quorate_transaction::of(&mut inside);
        drop(inside);
        let done = body(&transaction);
        let mut inside = transaction.enter().map_err(|_| ended_by_callback())?;
        inside.end_transaction();
        let connection = inside.begin(whole)?;
        match transaction::end(connection, done) {
            Ok(()) => return Ok(()),
            Err(error) => attempts.again(connection, error)?,
        }
    }
}

/// Converts the status and the error of the callback.
///
/// # Safety
///
/// `error` is NULL or an error that belongs to the caller, and is not used again.
unsafe fn result_of(status: i32, error: *mut quorate_error) -> Result<()> {
    let error = match error.is_null() {
        true => None,
        // SAFETY: guaranteed by the caller: the library made the error.
        false => unsafe { take_back(error) },
    };
    if status == quorate_status::Ok as i32 {
        return Ok(());
    }
    let kind = ErrorKind::of_number(status);
    let returned = || {
        let text = format!("the callback of the transaction returned {status}");
        Error::new(ErrorKind::Misuse, text)
    };
    let error = match (error, kind) {
        (Some(error), _) => error.error().copy(),
        (None, Some(_)) => returned(),
        (None, None) => returned().with_code(status),
    };
    Err(error.with_kind(kind.unwrap_or(ErrorKind::Misuse)))
}

#[cold]
fn ended_by_callback() -> Failure {
    Failure::misuse(
        "the callback has ended its transaction, closed the connection or left it in use by another thread; \
         it must return a status instead",
    )
    .with_outcome(Outcome::Unknown)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ffi::boundary::give;

    /// The tests' allocator checks how the memory is freed.
    #[test]
    fn the_error_of_a_callback_is_freed_as_it_was_allocated() {
        let error = give(quorate_error::new(Failure::misuse("bad")));
        // SAFETY: the error is not used again.
        let result = unsafe { result_of(quorate_status::Misuse as i32, error) };
        assert_eq!(result.unwrap_err().to_string(), "misuse: bad");
    }
}
