//! Per-row outcomes of a bulk write
//!
//! Picodata has no transactions, so some rows stay written after an error of `quorate_connection_exec_many`. The error
//! reports which. Rows are counted from 1, over all batches that were added to the same `quorate_many`.

use crate::error::RowOutcome;
use crate::ffi::boundary::answer;
use crate::ffi::error::quorate_error;
use crate::ffi::view::put;

/// The outcome of one row of a bulk write; see `quorate_error_row_range`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_row_outcome {
    /// Its statement was not applied, and will not be.
    NotWritten = 0,
    /// Its statement was applied. With `ON CONFLICT DO NOTHING`, that may have changed nothing.
    Written = 1,
    /// Its statement may have been applied, or may still be.
    Unknown = 2,
}

/// Returns the number of ranges into which the error divides the rows that were given. Returns 0 for NULL, and for an
/// error whose own outcome applies to all rows, as on a database with transactions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_row_ranges(error: *const quorate_error) -> usize {
    answer(0, || {
        Some(error.as_ref()?.error().row_outcomes()?.ranges().len())
    })
}

/// Returns the outcome of the rows in the range `index`, counted from 0, and gets the numbers of its first and its last
/// row. The ranges are contiguous, and rows after the last one are not written. For NULL, and if there is no such
/// range, both numbers are 0. `out_first` may be NULL; `out_last` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_row_range(
    error: *const quorate_error,
    index: usize,
    out_first: *mut u64,
    out_last: *mut u64,
) -> quorate_row_outcome {
    answer(quorate_row_outcome::NotWritten, || {
        let rows = error.as_ref().and_then(|own| own.error().row_outcomes());
        let range = rows.and_then(|rows| rows.ranges().get(index));
        put(out_first, range.map_or(0, |range| range.first));
        put(out_last, range.map_or(0, |range| range.last));
        Some(range?.outcome.into())
    })
}

impl From<RowOutcome> for quorate_row_outcome {
    fn from(outcome: RowOutcome) -> Self {
        match outcome {
            RowOutcome::NotWritten => quorate_row_outcome::NotWritten,
            RowOutcome::Written => quorate_row_outcome::Written,
            RowOutcome::Unknown => quorate_row_outcome::Unknown,
        }
    }
}
