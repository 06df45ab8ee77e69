//! Rows
//!
//! The result set of a query, read as it arrives: at most one message from the server is in memory. Read rows one at a
//! time (`quorate_rows_next` and `quorate_rows_get_…`), in bulk (`quorate_rows_fetch_columns`,
//! `quorate_rows_fetch_values`) or as an Arrow stream. These ways can be mixed.
//!
//! Columns are counted from 0. The strings and blobs of a row are pointers into the receive buffer, and are not
//! NUL-terminated. They are valid until the next call that uses the rows or their connection; reading another column of
//! the same row does not count. Reading a column as a type that does not fit, or reading NULL as any type, returns
//! `QUORATE_STATUS_CONVERSION`, and the row stays current.
//!
//! Rows use their connection, so only one thread at a time may use them. When the connection is used for something else
//! they are invalidated, and calls on them return `QUORATE_STATUS_MISUSE`, unless `quorate_rows_set_aside` was called.
//!
//! Freeing rows early tells the server to stop. dqlite sends all rows
//! anyway, so the library skips the rest, for up to a second. If that is not enough, it closes the connection, and a
//! transaction on it is lost. In a transaction, therefore, do not query more rows than you read.
//!
//! The rows of a statement that writes (`INSERT … RETURNING`) may arrive before the write is replicated. The write is
//! acknowledged when `quorate_rows_next` has reported that there are no more rows, or when `quorate_rows_close` has
//! succeeded. This applies to any query, because a function, a view or a policy may write. An error that arises after
//! the statement has run, such as a conversion error, has the outcome that `quorate_rows_outcome` returns.

use std::ffi::c_char;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use chrono::{DateTime, FixedOffset};
use uuid::Uuid;

use crate::api::pool::Pool;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::boundary::{FromMemory, Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::cancel::Bounds;
use crate::ffi::connection::quorate_result;
use crate::ffi::error::quorate_error;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection};
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{days, quorate_timestamp, quorate_type, quorate_value};
use crate::ffi::view::text;
use crate::pool::driver::ExecResult;
use crate::value::ValueRef;
use crate::value::convert::FromValue;
use crate::value::row::{ColumnIndex, Columns, Row};

/// The rows of a query, read as they arrive.
pub struct quorate_rows {
    shared: Arc<SharedConnection>,
    /// Takes the place of `shared` once the rows have left their connection.
    detached: OnceLock<Arc<SharedConnection>>,
    /// 0 after the rows were given to an Arrow stream.
    handle_id: AtomicU64,
    columns: Columns,
    result: ExecResult,
    /// The outcome of an error that arises after the statement has run.
    outcome: Outcome,
}

impl quorate_rows {
    /// Returns the rows of the query that was started on the connection.
    pub(super) fn of(inside: &mut Inside<'_>) -> FfiResult<*mut Self> {
        let connection = inside.connection()?;
        let columns = connection.columns().clone();
        let result = connection.written();
        let handle_id = inside.start_rows();
        Ok(Self::resume(inside, handle_id, columns, result))
    }

    /// Returns a handle to rows that are already being read on the connection.
    pub(super) fn resume(
        inside: &Inside<'_>,
        handle_id: HandleId,
        columns: Columns,
        result: ExecResult,
    ) -> *mut Self {
        let outcome = inside.rows_outcome();
        give(Self::new(
            inside.shared(),
            handle_id,
            columns,
            result,
            outcome,
        ))
    }

    /// Returns rows that consist of a copy of one row.
    pub(super) fn of_row(pool: &Pool, row: &Row<'_>, outcome: Outcome) -> Self {
        let (shared, handle_id) = SharedConnection::of_row(pool, row, outcome);
        let columns = row.columns().clone();
        Self::new(&shared, handle_id, columns, ExecResult::default(), outcome)
    }

    fn new(
        shared: &Arc<SharedConnection>,
        handle_id: HandleId,
        columns: Columns,
        result: ExecResult,
        outcome: Outcome,
    ) -> Self {
        quorate_rows {
            shared: Arc::clone(shared),
            detached: OnceLock::new(),
            handle_id: AtomicU64::new(handle_id),
            columns,
            result,
            outcome,
        }
    }

    #[inline(always)]
    fn shared(&self) -> &Arc<SharedConnection> {
        self.detached.get().unwrap_or(&self.shared)
    }

    pub(super) fn outcome(&self) -> Outcome {
        self.outcome
    }

    /// Takes the rows away from the connection, and leaves a large rest to a server that can keep it.
    pub(super) fn set_aside(&self, bounds: &Bounds<'_>) -> FfiResult<()> {
        let mut inside = self.enter()?;
        if inside.connection().is_ok() {
            let detached = inside.set_rows_aside(&self.columns, bounds)?;
            inside.follow_detached(self.detached.get_or_init(|| detached))?;
        }
        Ok(())
    }

    /// Reads from the current row. Inlined, because it is called for each value.
    #[inline(always)]
    fn with_row<T>(&self, read: impl FnOnce(Row<'_>) -> Result<T>) -> FfiResult<T> {
        let inside = self.enter()?;
        let value = inside.row().and_then(|row| Ok(read(row)?));
        value.map_err(|failure| failure.after_run(self.outcome))
    }

    /// The result of a statement that returns no rows.
    pub(super) fn result(&self) -> ExecResult {
        self.result
    }

    /// Inlined, because it is called for each value: a guard that is returned through memory costs more than the lock.
    #[inline(always)]
    pub(super) fn enter(&self) -> FfiResult<Inside<'_>> {
        let after_run = |failure: Failure| failure.after_run(self.outcome);
        let inside = self.shared().enter().map_err(after_run)?;
        let checked = match self.handle_id.load(Ordering::Relaxed) {
            0 => Err(Failure::misuse("the rows were given to an Arrow stream")),
            handle_id => inside.check_rows(handle_id),
        };
        checked.map(|()| inside).map_err(after_run)
    }

    pub(super) fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Moves the rows out of the handle, which C still holds.
    pub(super) fn take(&self) -> FfiResult<quorate_rows> {
        let _inside = self.enter()?;
        let handle_id = self.handle_id.swap(0, Ordering::Relaxed);
        let columns = self.columns.clone();
        Ok(Self::new(
            self.shared(),
            handle_id,
            columns,
            self.result,
            self.outcome,
        ))
    }
}

impl Drop for quorate_rows {
    fn drop(&mut self) {
        let handle_id = self.handle_id.load(Ordering::Relaxed);
        if handle_id != 0 {
            self.shared().abandon(handle_id);
        }
    }
}

/// Returns the number of columns. Returns 0 for a statement that returns no rows, and for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_columns(rows: *const quorate_rows) -> usize {
    answer(0, || rows.as_ref().map(|rows| rows.columns.len()))
}

/// Gets the result of a statement that returns no rows; all zeros for a statement that returns rows. Makes no round
/// trip. So a caller need not know in advance whether a statement returns rows.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_result(
    rows: *const quorate_rows,
    out_result: *mut quorate_result,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_result, "out_result"), || {
        Ok(borrow(rows, "rows")?.result.into())
    })
}

/// Returns the name of a column, which is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and
/// may be NULL. Returns NULL if there is no such column.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_name(
    rows: *const quorate_rows,
    column: usize,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(rows, out_len, |rows| rows.columns.terminated_name(column))
}

/// Finds the first column called `name`. If no name matches exactly, the search ignores case. Returns
/// `QUORATE_STATUS_CONVERSION` if there is no such column.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_index(
    rows: *const quorate_rows,
    name: *const c_char,
    name_len: usize,
    out_column: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_column, "out_column"), || {
        let rows = borrow(rows, "rows")?;
        let found = text(name, name_len, "name")?.index(&rows.columns);
        Ok(found.map_err(|error| error.with_run_outcome(rows.outcome))?)
    })
}

/// Gets the type of the values in a column, if the server announces it before the first row, as PostgreSQL and Picodata
/// do. `QUORATE_TYPE_NULL` means that the type is not known. It is never known with dqlite, where each value has its
/// own type; see `quorate_rows_get_type`. An infinite PostgreSQL timestamp or date is returned as text, regardless of
/// the column's type.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_type(
    rows: *const quorate_rows,
    column: usize,
    out_type: *mut quorate_type,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_type, "out_type"), || {
        let columns = &borrow(rows, "rows")?.columns;
        column.index(columns)?;
        Ok(quorate_type::of_column(columns.value_type(column)))
    })
}

/// Returns the server's name for the type of a column: `int4`, `timestamptz`, `text[]`, or the name of a user-defined
/// type. It is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and may be NULL. Returns NULL
/// if there is no such column, or no name, as with dqlite.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_type_name(
    rows: *const quorate_rows,
    column: usize,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(rows, out_len, |rows| {
        Some(&rows.columns.server_type(column)?.name)
    })
}

/// Returns the declared type of a column, as `sqlite3_column_decltype` does: `DECIMAL(10, 2)`, or an empty string for an
/// expression. It is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and may be NULL. Returns
/// NULL if there is no such column, or unless the server is dqlite and runs this release's engine.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_declared_type(
    rows: *const quorate_rows,
    column: usize,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(rows, out_len, |rows| {
        rows.columns.terminated_declared_type(column)
    })
}

/// A detail of a column's type, for `quorate_rows_column_detail`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_column_detail {
    /// 1 if the timestamps of the column have no time zone, like PostgreSQL's `timestamp`. They are a date and a local
    /// time, not a point in time: `seconds` is that time as if it were UTC, and `utc_offset` is 0.
    WithoutTimeZone = 0,
    /// The maximum number of digits in a decimal number: 10 for `numeric(10, 2)`.
    Precision = 1,
    /// The number of these digits after the decimal point: 2 for `numeric(10, 2)`. Known if the precision is not 0.
    Scale = 2,
    /// The OID of the type: PostgreSQL's `oid` in `pg_type`. For a domain, this is the OID of its base type.
    TypeNumber = 3,
}

/// Gets a detail of a column's type; `detail` is a `quorate_column_detail`. 0 means that it does not apply or is not
/// known, as always with dqlite.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_column_detail(
    rows: *const quorate_rows,
    column: usize,
    detail: i32,
    out_value: *mut i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_value, "out_value"), || {
        let columns = &borrow(rows, "rows")?.columns;
        column.index(columns)?;
        let digits = columns.digits(column).unwrap_or_default();
        Ok(match detail {
            0 => i64::from(columns.has_time_zone(column) == Some(false)),
            1 => digits.0.into(),
            2 => digits.1.into(),
            3 => columns.base_type_number(column).unwrap_or_default().into(),
            _ => {
                return Err(Failure::misuse(format!(
                    "{detail} is not a quorate_column_detail"
                )));
            }
        })
    })
}

/// Moves to the next row. `out_row` says whether there is one. Blocks until the row has arrived.
///
/// After an error there are no more rows.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_next(
    rows: *const quorate_rows,
    out_row: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_row, "out_row"), || {
        borrow(rows, "rows")?.enter()?.next_row()
    })
}

/// Gets the type of a column in the current row. SQLite gives each value its own type, so it may differ from row to
/// row.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_type(
    rows: *const quorate_rows,
    column: usize,
    out_type: *mut quorate_type,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_type, "out_type")), || {
        // A text that is not UTF-8 has a type, but no value.
        borrow(rows, "rows")?.with_row(|row| match row.value(column) {
            Ok(value) => Ok(quorate_type::of_value(&value)),
            Err(error) => match row.type_name(column)? {
                "TEXT" | "TIME" => Ok(quorate_type::Text),
                _ => Err(error),
            },
        })
    })
}

/// Gets the server's name for the type of a column in the current row. With dqlite it is `INTEGER`, `FLOAT`, `TEXT`,
/// `BLOB`, `NULL`, `TIME` or `BOOL`; with Picodata also `TIMESTAMP`, `DATE`, `UUID`, `DECIMAL` or `JSON`. The name is a
/// static, NUL-terminated string. `out_len` gets its length.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_type_name(
    rows: *const quorate_rows,
    column: usize,
    out_text: *mut *const c_char,
    out_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_text, "out_text"), Out(out_len, "out_len"));
    boundary(out_error, FromMemory(outputs), || {
        borrow(rows, "rows")?.with_row(|row| {
            let name = row.type_text(column)?;
            Ok((name.as_ptr().cast(), name.len() - 1))
        })
    })
}

/// Gets a column of any type. Strings and blobs are pointers, with the same lifetime as those of the other
/// `quorate_rows_get_…` functions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_value(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut quorate_value,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        borrow(rows, "rows")?.with_row(|row| Ok(quorate_value::of(row.value(column)?)))
    })
}

/// Reports in `out_null` whether a column is NULL. From other builds of dqlite than the engine, a NULL in a column declared
/// BOOLEAN arrives as false.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_is_null(
    rows: *const quorate_rows,
    column: usize,
    out_null: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_null, "out_null")), || {
        borrow(rows, "rows")?.with_row(|row| Ok(row.type_name(column)? == "NULL"))
    })
}

/// Returns a column of the current row. Inlined, because it is called for each value.
///
/// # Safety
///
/// As for [`borrow`].
#[inline(always)]
unsafe fn get<T: for<'a> FromValue<'a>>(rows: *const quorate_rows, column: usize) -> FfiResult<T> {
    // SAFETY: guaranteed by the caller.
    let rows = unsafe { borrow(rows, "rows") }?;
    rows.with_row(|row| row.get(column))
}

/// Gets a boolean, or an integer that is 0 or 1. In a dqlite column declared BOOLEAN, any other integer is true. So is a
/// count above 1, unless AS has renamed it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_bool(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        get(rows, column)
    })
}

/// Gets an integer, or a boolean as 0 or 1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_int64(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        get(rows, column)
    })
}

/// Gets a floating-point number, or an integer that a double represents exactly.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_double(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut f64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        get(rows, column)
    })
}

/// Gets a string. Returns `QUORATE_STATUS_CONVERSION` if it is not UTF-8; `quorate_rows_get_blob` reads such a string.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_text(
    rows: *const quorate_rows,
    column: usize,
    out_text: *mut *const c_char,
    out_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_text, "out_text"), Out(out_len, "out_len"));
    boundary(out_error, FromMemory(outputs), || {
        borrow(rows, "rows")?.with_row(|row| {
            let text: &str = row.get(column)?;
            Ok((text.as_ptr().cast(), text.len()))
        })
    })
}

/// Gets the bytes of a blob, or those of a string as the server sent them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_blob(
    rows: *const quorate_rows,
    column: usize,
    out_bytes: *mut *const c_char,
    out_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_bytes, "out_bytes"), Out(out_len, "out_len"));
    boundary(out_error, FromMemory(outputs), || {
        borrow(rows, "rows")?.with_row(|row| {
            let bytes: &[u8] = row.get(column)?;
            Ok((bytes.as_ptr().cast(), bytes.len()))
        })
    })
}

/// Gets a timestamp, or a string that contains one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_timestamp(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut quorate_timestamp,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        get::<DateTime<FixedOffset>>(rows, column).map(Into::into)
    })
}

/// Gets a date, as the number of days since 1970-01-01. A timestamp, or a string that contains one, is accepted if it
/// is midnight.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_date(
    rows: *const quorate_rows,
    column: usize,
    out_value: *mut i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, FromMemory(Out(out_value, "out_value")), || {
        get(rows, column).map(days)
    })
}

/// Gets a UUID, or a string or 16 bytes that contain one. `out_bytes` must have room for 16 bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_uuid(
    rows: *const quorate_rows,
    column: usize,
    out_bytes: *mut u8,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = Out(out_bytes.cast::<[u8; 16]>(), "out_bytes");
    boundary(out_error, FromMemory(outputs), || {
        get(rows, column).map(Uuid::into_bytes)
    })
}

/// Gets a decimal number in its text form, or a string.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_decimal(
    rows: *const quorate_rows,
    column: usize,
    out_text: *mut *const c_char,
    out_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_text, "out_text"), Out(out_len, "out_len"));
    boundary(out_error, FromMemory(outputs), || {
        borrow(rows, "rows")?.with_row(|row| {
            let Decimal(text) = row.get(column)?;
            Ok((text.as_ptr().cast(), text.len()))
        })
    })
}

/// Gets a JSON document in its text form, or a string.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_get_json(
    rows: *const quorate_rows,
    column: usize,
    out_text: *mut *const c_char,
    out_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_text, "out_text"), Out(out_len, "out_len"));
    boundary(out_error, FromMemory(outputs), || {
        borrow(rows, "rows")?.with_row(|row| {
            let Json(text) = row.get(column)?;
            Ok((text.as_ptr().cast(), text.len()))
        })
    })
}

/// Stops reading, even if rows are left, and returns the server's final status, which matters for a statement that
/// writes. The handle must still be freed. Closing a second time does nothing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_close(
    rows: *const quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(rows, "rows")?.enter()?.close_rows()
    })
}

/// Frees rows, and stops reading. Blocks for up to a second. NULL is allowed. If rows are left, what their statement
/// has written may be undone. Its transaction then fails, or else a warning is logged: call `quorate_rows_close` first.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_free(rows: *mut quorate_rows) {
    free(rows)
}

struct Decimal<'a>(&'a str);

impl<'a> FromValue<'a> for Decimal<'a> {
    fn from_value(value: ValueRef<'a>) -> Result<Self> {
        match value {
            ValueRef::Decimal(text) | ValueRef::Text(text) => Ok(Decimal(text)),
            other => Err(not(other, "decimal")),
        }
    }
}

struct Json<'a>(&'a str);

impl<'a> FromValue<'a> for Json<'a> {
    fn from_value(value: ValueRef<'a>) -> Result<Self> {
        match value {
            ValueRef::Json(text) | ValueRef::Text(text) => Ok(Json(text)),
            other => Err(not(other, "json")),
        }
    }
}

fn not(value: ValueRef<'_>, wanted: &str) -> Error {
    Error::new(
        ErrorKind::Conversion,
        format!("the value is of type {}, not {wanted}", value.type_name()),
    )
}
