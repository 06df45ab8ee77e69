//! Helpers for custom retry and bulk write loops
//!
//! These functions are for a binding that retries a transaction, or writes many rows, in a loop written in its own
//! language. They make the decisions for such a loop, and use no callbacks.

use crate::connection::many::Many;
use crate::connection::retry::{self, Next};
use crate::error::{Error, ErrorKind, Outcome};
use crate::ffi::batch::quorate_batch;
use crate::ffi::boundary::{Out, answer, borrow, boundary};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::{quorate_connection, quorate_result};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::pool::driver::ExecResult;

/// What to do after a failed attempt to run a transaction; see `quorate_retry_next`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_retry {
    /// Do not retry. Return the error of this attempt.
    Stop = 0,
    /// Sleep for the delay that `quorate_retry_pause` returns, and retry the whole transaction, unless your deadline
    /// comes first.
    Again = 1,
    /// The retry timed out. Return the error of the previous attempt, which has the original cause.
    ReportPrevious = 2,
}

/// Decides whether to retry a failed transaction, by the same rules as `quorate_pool_transaction`. `status` and
/// `outcome` are the `quorate_status` and the `quorate_outcome` of a whole attempt; see
/// `quorate_connection_can_roll_back`. `retries` is the number of earlier attempts. Returns `QUORATE_RETRY_STOP` for an
/// unrecognized status or outcome.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_retry_next(status: i32, outcome: i32, retries: u32) -> quorate_retry {
    answer(quorate_retry::Stop, || {
        let outcome = [Outcome::NotSent, Outcome::Rejected]
            .into_iter()
            .find(|known| *known as i32 == outcome)?;
        let next = retry::next(ErrorKind::of_number(status)?, outcome, retries);
        Some(match next {
            Next::Stop => quorate_retry::Stop,
            Next::Retry => quorate_retry::Again,
            Next::ReportPrevious => quorate_retry::ReportPrevious,
        })
    })
}

/// Returns the backoff delay, in microseconds, after a failed attempt. `retries` is the number of attempts before that
/// one. The delay grows with `retries`, and has random jitter, so that conflicting transactions do not collide again.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_retry_pause(retries: u32) -> u64 {
    answer(0, || retry::pause(retries).as_micros().try_into().ok())
}

/// Reports whether an error with this `quorate_status` is retryable if nothing was applied.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_status_is_transient(status: i32) -> bool {
    answer(false, || {
        Some(Error::new(ErrorKind::of_number(status)?, "").is_retryable())
    })
}

/// Reports in `out_whole` whether a rollback undoes everything since `quorate_connection_begin`. If so, an attempt that
/// is rolled back has applied nothing, whatever the outcome of its failed statement. If not, a statement or an error has
/// ended the transaction early, and the outcome of the attempt is unknown.
///
/// Invalidates rows and results that are being read on the connection. After an error in a batch it may need a round
/// trip to the server. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_can_roll_back(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_whole: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_whole, "out_whole"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(inside.begin(&bounds)?.rollback_undoes_all())
    })
}

/// The running totals of a bulk write that is sent in several batches. Set all members to zero before the first batch,
/// and then set `rolls_back` if it applies.
#[derive(Debug)]
#[repr(C)]
pub struct quorate_many {
    /// The number of statements in the batches that have succeeded.
    pub statements: u64,
    /// After an error, the position of the statement that caused it, counted from 1 across all batches; 0 if no single
    /// statement caused it.
    pub failed: u64,
    /// The number of rows that were inserted, changed or deleted, and the row id of the last one.
    pub result: quorate_result,
    /// The number of rows that the statements have returned, not counting those that are counted as changed in
    /// `result`.
    pub returned: u64,
    /// Whether something was, or may have been, applied that a rollback cannot undo.
    pub applied: bool,
    /// Whether something was written in the open transaction.
    pub pending: bool,
    /// Input: whether you roll the transaction back after any error. If not, the outcome of an error is also unknown if
    /// other rows are in the transaction and it can still be committed.
    pub rolls_back: bool,
    /// Reserved for the library's Python package. Set it to false.
    pub separately: bool,
}

/// Sends the next batch of a bulk write, reads all its results, and adds them to `many`. Invalidates rows and results
/// that are being read on the connection. `cancel` may be NULL.
///
/// Returns the first error, with the outcome of all batches together: `QUORATE_OUTCOME_UNKNOWN` if another statement
/// was applied. The statements after it in the batch may have run too, and are counted. On Picodata,
/// `quorate_error_row_range` reports which ones have run.
///
/// From Picodata 26.1 on, a batch that repeats one INSERT is sent as multi-row statements to the masters that store the
/// rows, over additional connections of the pool. The size of the batch takes the place of the option `rows_in_flight`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_exec_many(
    connection: *const quorate_connection,
    batch: *const quorate_batch,
    many: *mut quorate_many,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let batch = borrow(batch, "batch")?.lock();
        let many = many.as_mut().ok_or_else(|| Failure::null("many"))?;
        let bounds = bounds(timeout_ms, cancel)?;
        let connection = inside.begin(&bounds)?;
        Ok(many.add(|all| all.send(connection, &batch))?)
    })
}

/// Reports whether any rows would stay written if your loop stopped now with an error of its own. If so, the outcome of
/// that error is unknown. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_many_stays(many: *const quorate_many) -> bool {
    answer(false, || Some(many.as_ref()?.read().stays()))
}

impl quorate_many {
    fn read(&self) -> Many {
        Many {
            statements: self.statements,
            failed: None,
            result: ExecResult {
                last_insert_id: self.result.last_insert_id,
                rows_affected: self.result.rows_affected,
            },
            returned: self.returned,
            applied: self.applied,
            pending: self.pending,
            rolls_back: self.rolls_back,
            separately: self.separately,
        }
    }

    /// Adds what `send` sends.
    pub(super) fn add(
        &mut self,
        send: impl FnOnce(&mut Many) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut all = self.read();
        let sent = send(&mut all);
        *self = quorate_many {
            statements: all.statements,
            failed: all.failed.unwrap_or(0),
            result: all.result.into(),
            returned: all.returned,
            applied: all.applied,
            pending: all.pending,
            rolls_back: all.rolls_back,
            separately: all.separately,
        };
        sent.map_err(|error| described(error, self))
    }
}

/// Adds to an error which statement could not be sent, and what stays written.
fn described(mut error: Error, many: &quorate_many) -> Error {
    if error.item().is_some() {
        error = error.context(format_args!("statement {} of the batch", many.failed));
    }
    match many.result.rows_affected {
        // In a transaction, one error of unknown outcome makes all rows count as applied.
        rows @ 1.. if many.applied && many.pending => {
            error.and(format_args!("{rows} rows of the others were written"))
        }
        rows @ 1.. if many.applied => error.and(format_args!(
            "{rows} rows of the others were written and cannot be rolled back"
        )),
        _ => error,
    }
}
