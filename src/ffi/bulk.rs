//! Rows in bulk
//!
//! These functions read many rows in one call, into the caller's buffers: by column, each with one type
//! (`quorate_rows_fetch_columns`), or as values, each with its own type (`quorate_rows_fetch_values`).
//!
//! A call reads up to `max_rows` rows. It returns fewer at the end of the rows (`out_done`), when a buffer for bytes is
//! full, and before a row that cannot be converted. The row that did not fit or could not be converted is kept, and the
//! next call begins with it. So no row is lost, and the rows before an error are returned before the error. If not even
//! one row fits, the call returns `QUORATE_STATUS_BUFFER_TOO_SMALL`, and `bytes_needed` says how many bytes the row
//! needs. To skip a row that was kept, or to read its columns one by one, call `quorate_rows_next`, which makes it the
//! current row. One timeout covers the whole call.

mod sink;

use std::ffi::{c_char, c_void};

use crate::connection::rows::First;
use crate::error::Result;
use crate::ffi::boundary::{Out, borrow, boundary};
use crate::ffi::bulk::sink::{Put, Sink};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::transaction::quorate_transaction;
use crate::ffi::value::{quorate_value, value_or_bytes, with_params};
use crate::ffi::view::{slice_mut, text};
use crate::pool::capabilities::Wanted;
use crate::value::row::Row;

/// The caller's buffers for one column. The caller sets all members except those marked as outputs. Buffers must
/// be aligned for their elements.
#[derive(Debug)]
#[repr(C)]
pub struct quorate_column {
    /// The `quorate_type` to read the column as. `QUORATE_TYPE_NULL` skips the column.
    pub kind: i32,
    /// `max_rows` elements: `uint8_t` for bool, `int64_t` for int64, for date (days from 1970-01-01) and for
    /// timestamp (microseconds from 1970-01-01T00:00:00Z, rounded down), `double` for double, 16 bytes for uuid.
    /// Not used for text, blob, decimal and json. The element of a NULL is 0.
    pub values: *mut c_void,
    /// For text, blob, decimal and json: `max_rows + 1` elements. Row `i` is the bytes from `offsets[i]` to
    /// `offsets[i + 1]`.
    pub offsets: *mut usize,
    /// For text, blob, decimal and json: room for `bytes_capacity` bytes. The values of the rows are stored
    /// contiguously.
    pub bytes: *mut u8,
    /// The size of `bytes`.
    pub bytes_capacity: usize,
    /// Output: the number of bytes that the next row needs in this column, after
    /// `QUORATE_STATUS_BUFFER_TOO_SMALL`.
    pub bytes_needed: usize,
    /// `(max_rows + 7) / 8` bytes: bit `i % 8` of byte `i / 8` is 1 if row `i` is not NULL. May be NULL; a NULL in
    /// the column is then a conversion error.
    pub validity: *mut u8,
    /// Output: the number of rows that are NULL in this column.
    pub null_count: usize,
}

#[cold]
pub(super) fn too_small() -> Failure {
    Failure::new(
        quorate_status::BufferTooSmall,
        "the bytes buffer is too small for the row; bytes_needed says how much it needs",
    )
}

/// Reads up to `max_rows` rows into `columns`, an array of `columns_len` elements, one for each column of the
/// rows. `out_rows` gets the number of rows read, and `out_done` whether they were the last.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_fetch_columns(
    rows: *const quorate_rows,
    max_rows: usize,
    columns: *mut quorate_column,
    columns_len: usize,
    out_rows: *mut usize,
    out_done: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_rows, "out_rows"), Out(out_done, "out_done"));
    boundary(out_error, outputs, || {
        let rows = borrow(rows, "rows")?;
        let mut inside = rows.enter()?;
        let columns = slice_mut(columns, columns_len, "columns")?;
        if columns.len() != rows.columns().len() || max_rows == usize::MAX {
            return Err(Failure::misuse(format!(
                "the rows have {} columns, and buffers for {} are given",
                rows.columns().len(),
                columns.len()
            )));
        }
        let mut sinks = Vec::with_capacity(columns.len());
        for column in columns {
            sinks.push(Sink::new(column, max_rows)?);
        }
        let mut fits = true;
        let count = inside.read_rows(max_rows, |row, index| {
            for (column, sink) in sinks.iter_mut().enumerate() {
                if let Put::Full(needed) = sink.put(row, column, index)? {
                    *sink.needed = needed;
                    fits = false;
                }
            }
            Ok(fits)
        })?;
        if count == 0 && !fits {
            return Err(too_small().after_run(rows.outcome()));
        }
        for sink in sinks {
            *sink.null_count = sink.nulls(count);
        }
        Ok((count, inside.is_done()))
    })
}

/// The caller's buffers for values.
#[derive(Debug)]
#[repr(C)]
pub struct quorate_value_buffer {
    /// Room for `max_rows` times as many values as there are columns. The values are stored row by row.
    pub values: *mut quorate_value,
    /// Room for `bytes_capacity` bytes. String and blob values point into it.
    pub bytes: *mut u8,
    /// The size of `bytes`.
    pub bytes_capacity: usize,
    /// Output: the number of bytes used.
    pub bytes_used: usize,
    /// Output: the number of bytes that the next row needs, after `QUORATE_STATUS_BUFFER_TOO_SMALL`.
    pub bytes_needed: usize,
}

/// Reads up to `max_rows` rows into `buffer` as values, each with its own type. A string that is not UTF-8 is
/// returned as a blob. `out_rows` gets the number of rows read, and `out_done` whether they were the last.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_fetch_values(
    rows: *const quorate_rows,
    max_rows: usize,
    buffer: *mut quorate_value_buffer,
    out_rows: *mut usize,
    out_done: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_rows, "out_rows"), Out(out_done, "out_done"));
    boundary(out_error, outputs, || {
        let rows = borrow(rows, "rows")?;
        let buffer = buffer.as_mut().ok_or_else(|| Failure::null("buffer"))?;
        (buffer.bytes_used, buffer.bytes_needed) = (0, 0);
        let mut inside = rows.enter()?;
        let width = rows.columns().len();
        let len = max_rows
            .checked_mul(width)
            .ok_or_else(|| Failure::misuse("max_rows is more than memory can hold"))?;
        let values = slice_mut(buffer.values, len, "values")?;
        let bytes = slice_mut(buffer.bytes, buffer.bytes_capacity, "bytes")?;
        if width == 0 {
            return Ok((0, true));
        }
        let (mut used, mut needed) = (0, 0);
        let count = inside.read_rows(max_rows, |row, index| {
            let mut end = used;
            let places = &mut values[index * width..][..width];
            put_row(*row, places, bytes, &mut end)?;
            if end > bytes.len() {
                needed = end - used;
                return Ok(false);
            }
            used = end;
            Ok(true)
        })?;
        (buffer.bytes_used, buffer.bytes_needed) = (used, needed);
        if count == 0 && needed > 0 {
            return Err(too_small().after_run(rows.outcome()));
        }
        Ok((count, inside.is_done()))
    })
}

/// Copies the bytes of a value to `end` in the buffer, if they fit, and advances `end` in any case.
#[inline]
fn copy<'b>(from: &[u8], buffer: &'b mut [u8], end: &mut usize) -> &'b [u8] {
    let start = *end;
    *end = start.saturating_add(from.len());
    let room = buffer.get_mut(start..);
    match room.and_then(|room| room.get_mut(..from.len())) {
        Some(room) => {
            room.copy_from_slice(from);
            room
        }
        None => &[],
    }
}

/// Writes the values of a row to `places`, and its bytes to `end` in the buffer if there is room.
#[inline(always)]
fn put_row(
    row: Row<'_>,
    places: &mut [quorate_value],
    bytes: &mut [u8],
    end: &mut usize,
) -> Result<()> {
    for (column, place) in places.iter_mut().enumerate() {
        if !quorate_value::put_plain(row, column, place, |from| copy(from, bytes, end)) {
            *place = converted(row, column, bytes, end)?;
        }
    }
    Ok(())
}

/// Returns the value of a column that needs a conversion.
#[inline(never)]
fn converted(
    row: Row<'_>,
    column: usize,
    bytes: &mut [u8],
    end: &mut usize,
) -> Result<quorate_value> {
    let value = value_or_bytes(&row, column)?;
    Ok(quorate_value::of_bytes_at(value, |from| {
        copy(from, bytes, end)
    }))
}

/// The caller's buffer for the first row of a query. It is checked before the query runs.
struct Room<'b> {
    buffer: &'b mut quorate_value_buffer,
    values: &'b mut [quorate_value],
    bytes: &'b mut [u8],
}

impl<'b> Room<'b> {
    /// # Safety
    ///
    /// The members of `buffer` keep the header's rules, and it has room for `values_len` values.
    #[inline(always)]
    unsafe fn of(buffer: &'b mut quorate_value_buffer, values_len: usize) -> FfiResult<Self> {
        (buffer.bytes_used, buffer.bytes_needed) = (0, 0);
        // SAFETY: guaranteed by the caller.
        let (values, bytes) = unsafe {
            (
                slice_mut(buffer.values, values_len, "values")?,
                slice_mut(buffer.bytes, buffer.bytes_capacity, "bytes")?,
            )
        };
        Ok(Room {
            buffer,
            values,
            bytes,
        })
    }

    /// Copies the row, ends its query, and returns the number of its values.
    #[inline(always)]
    fn take(self, first: First<'_>) -> FfiResult<usize> {
        let mut end = 0;
        let filled = fill(first.row(), self.values, self.bytes, &mut end);
        let filled = first.end(filled, Failure::with_outcome);
        if filled.is_ok() {
            self.buffer.bytes_used = end;
        } else if end > self.buffer.bytes_capacity {
            self.buffer.bytes_needed = end;
        }
        filled
    }
}

/// Writes a row to `values` and `bytes`, and returns the number of its values.
#[inline(always)]
fn fill(
    row: Row<'_>,
    values: &mut [quorate_value],
    bytes: &mut [u8],
    end: &mut usize,
) -> FfiResult<usize> {
    let (width, room) = (row.columns().len(), values.len());
    let Some(places) = values.get_mut(..width) else {
        return Err(no_room(width, room));
    };
    put_row(row, places, bytes, end)?;
    if *end > bytes.len() {
        return Err(too_small());
    }
    Ok(width)
}

#[cold]
fn no_room(width: usize, room: usize) -> Failure {
    Failure::misuse(format!(
        "the row has {width} columns, and there is room for {room} values"
    ))
}

/// Runs one statement and writes its first row to `buffer`, which has room for `values_len` values. This is a
/// single-row query in one call. Further rows are discarded. `out_columns` gets the number of values written. `params`
/// may be NULL if `params_len` is 0; `cancel` may be NULL.
///
/// Returns `QUORATE_STATUS_NO_ROWS` if there is no row. After `QUORATE_STATUS_BUFFER_TOO_SMALL` the statement was run,
/// and `bytes_needed` says how many bytes its row needs. If the row has more columns than `values_len`, returns
/// `QUORATE_STATUS_MISUSE`, and the statement was run too.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_query_row(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    buffer: *mut quorate_value_buffer,
    values_len: usize,
    out_columns: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_columns, "out_columns"), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let buffer = buffer.as_mut().ok_or_else(|| Failure::null("buffer"))?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let room = Room::of(buffer, values_len)?;
            let mut connection = pool.start_query((sql, params), Wanted::FirstRow, &bounds)?;
            let row = room.take(connection.first()?);
            drop(connection);
            row
        })
    })
}

/// Like `quorate_pool_query_row`, on a connection. Invalidates rows and results that are being read on it. `params` may
/// be NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_query_row(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    buffer: *mut quorate_value_buffer,
    values_len: usize,
    out_columns: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_columns, "out_columns"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let buffer = buffer.as_mut().ok_or_else(|| Failure::null("buffer"))?;
        let bounds = bounds(timeout_ms, cancel)?;
        let row = with_params(params, params_len, |params| {
            let connection = inside.begin(&bounds)?;
            let room = Room::of(buffer, values_len)?;
            room.take(connection.query_first(sql, params)?)
        });
        inside.leave();
        row
    })
}

/// Like `quorate_pool_query_row`, in a transaction. Invalidates rows and results that are being read on its connection.
/// `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_transaction_query_row(
    transaction: *const quorate_transaction,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    buffer: *mut quorate_value_buffer,
    values_len: usize,
    out_columns: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_columns, "out_columns"), || {
        let mut inside = borrow(transaction, "transaction")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let buffer = buffer.as_mut().ok_or_else(|| Failure::null("buffer"))?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let connection = inside.begin(&bounds)?;
            let room = Room::of(buffer, values_len)?;
            room.take(connection.query_first(sql, params)?)
        })
    })
}
