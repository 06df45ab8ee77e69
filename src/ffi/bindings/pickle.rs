//! Rows for Python
//!
//! These functions exchange rows and parameters in the format of Python's pickle, protocol 4. `pickle.loads` and
//! `pickle.dumps` convert between pickles and objects in compiled code of the interpreter. So a pure Python binding
//! needs no foreign call and runs no Python code for each value. The format is documented and does not change with the
//! version of Python (Lib/pickletools.py).
//!
//! The result of a statement is the pickle of a tuple with six items:
//!
//! - the columns, as bytes that are themselves a pickle: a list with a tuple for each column, which has its name, its
//!   `quorate_type` and the OID of its type, as in `quorate_rows_column_type` and `quorate_rows_column_detail`. If
//!   the server has sent declared types, their tuple is entry 0 of this pickle's memo, and no part of the list. Entry 1
//!   is the session's time zone, if the pool has `parameter_types=value`. A reader that has seen the same bytes before
//!   need not read them again;
//! - a list of rows, each a tuple of values;
//! - whether these were the last rows;
//! - the size in bytes of the buffer that the next row needs, if this buffer had no room for even one row; else
//!   0;
//! - the number of rows that a statement without rows has inserted, changed or deleted, and the row id of the
//!   last one, as in `quorate_result`.
//!
//! Values are None, bool, int, float, str, bytes, `datetime.datetime`, `datetime.date`, `uuid.UUID`, `decimal.Decimal`,
//! and the result of `json.loads` for a document. An array of decimal numbers is its JSON text, so that no digits are
//! lost. The time zone of a timestamp is its offset, or None in a column without time zone. A string that is not UTF-8
//! becomes bytes. A value that these types cannot hold, such as a year after 9999, makes `pickle.loads` fail. A date
//! that dqlite stores in a DATE column is a `datetime.date`.
//!
//! With `parameter_types=value`, values are those of psycopg, and the pickle needs the Python package `quorate`: a `timestamptz` is
//! in the session's time zone, a `real` has the digits that the server prints, `time` and `interval` are `datetime.time` and
//! `datetime.timedelta`, `void` is an empty string, and an array is a list of such values.

use std::ffi::c_char;

use crate::ffi::bindings::pickle::answer::Pickle;
use crate::ffi::bindings::pickle::answer::postgres::are_usual;
use crate::ffi::bindings::pickle::marshal::with_statement;
use crate::ffi::bindings::pickle::plain::Plain;
use crate::ffi::bindings::pickle::sets::Sets;
use crate::ffi::boundary::{Out, borrow, boundary};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::{HandleId, Inside};
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::{slice, slice_mut, text};
use crate::pool::driver::ExecResult;
use crate::value::params::ParamsRef;
use crate::value::row::{Columns, Row};

pub(super) mod answer;
mod marshal;
mod plain;
pub(super) mod sets;

/// A statement, and the buffer that receives its rows as a pickle. Reuse it for many calls, and change only the members
/// that differ: for a query that returns at once, passing the arguments costs a binding more than the rest of the call.
#[derive(Debug)]
#[repr(C)]
pub struct quorate_pickled_query {
    /// `sizeof(quorate_pickled_query)`.
    pub size: usize,
    /// The SQL string, and its length in bytes.
    pub sql: *const c_char,
    pub sql_len: usize,
    /// The parameters, and their number. May be NULL if the number is 0.
    pub params: *const quorate_value,
    pub params_len: usize,
    /// The timeout, as for all functions.
    pub timeout_ms: i64,
    /// The cancel handle, or NULL.
    pub cancel: *const quorate_cancel,
    /// The maximum number of rows to return with the reply.
    pub max_rows: usize,
    /// The buffer, and its size in bytes, which is at least 256.
    pub buffer: *mut u8,
    pub buffer_len: usize,
}

/// Calls `run` with the statement of a query, which is in its buffer if it has no SQL string.
///
/// # Safety
///
/// The pointers of `query` are NULL, or valid for their lengths.
pub(super) unsafe fn with_query<R>(
    query: &quorate_pickled_query,
    run: impl FnOnce(&str, ParamsRef<'_>) -> FfiResult<R>,
) -> FfiResult<R> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        if query.sql.is_null() {
            let buffer = slice(query.buffer.cast_const(), query.buffer_len, "buffer")?;
            return with_statement(buffer, |sql, params| {
                run(sql, ParamsRef::Positional(params))
            });
        }
        let sql = text(query.sql, query.sql_len, "sql")?;
        with_params(query.params, query.params_len, |params| run(sql, params))
    }
}

/// Returns a query that has all its members.
///
/// # Safety
///
/// As for [`borrow`].
pub(super) unsafe fn whole<'a>(
    query: *const quorate_pickled_query,
) -> FfiResult<&'a quorate_pickled_query> {
    // SAFETY: guaranteed by the caller.
    let query = unsafe { borrow(query, "query") }?;
    if query.size < size_of::<quorate_pickled_query>() {
        return Err(Failure::misuse(
            "query->size is too small; set it to sizeof(quorate_pickled_query)",
        ));
    }
    Ok(query)
}

/// Writes the rows that have arrived to the buffer. Returns what a handle for the others needs, unless there are none.
pub(super) fn write_first_rows(
    inside: &mut Inside<'_>,
    max_rows: usize,
    buffer: &mut [u8],
) -> FfiResult<Option<(HandleId, Columns, ExecResult)>> {
    let handle_id = inside.start_rows();
    let connection = inside.connection()?;
    let (columns, result) = (connection.columns().clone(), connection.written());
    let mut plain = are_usual(&columns)
        .then(|| Plain::begin(buffer, &columns))
        .filter(Plain::fits);
    let mut has_refused = false;
    if let Some(plain) = &mut plain {
        inside.take_received(&columns, |row| {
            let is_wanted = plain.rows() < max_rows;
            has_refused = is_wanted && !plain.row(row);
            is_wanted && !has_refused
        })?;
    }
    if let Some(plain) = plain.filter(|_| !has_refused) {
        let is_local = inside.connection()?.was_brief_and_local();
        plain.end(inside.is_done(), is_local, result);
    } else {
        let mut pickle = Pickle::new(buffer)?;
        pickle.begin(&columns);
        // A row that fails is kept, and is offered again when the remaining rows are read.
        let take = |row: &Row<'_>| pickle.rows() < max_rows && pickle.row(row).unwrap_or(false);
        match has_refused {
            // No plain row is longer as a pickle.
            true => inside.take_received_again(take)?,
            false => inside.take_received(&columns, take)?,
        }
        pickle.end(inside.is_done(), result);
    }
    Ok((!inside.is_done()).then_some((handle_id, columns, result)))
}

/// Gets the rows of the last `quorate_session_query` again, from the first one, to read them in another way.
/// The cursor that it returned is invalidated.
///
/// Returns `QUORATE_STATUS_MISUSE` if the connection has been used for something else since, or if more rows
/// were read.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_rows_again(
    connection: *const quorate_connection,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let Some((handle_id, columns)) = inside.restart_rows() else {
            return Err(Failure::misuse(
                "the rows cannot be read again: the connection was used for something else, or more rows were read",
            ));
        };
        let result = inside.connection()?.written();
        Ok(quorate_rows::resume(&inside, handle_id, columns, result))
    })
}

/// Reads up to `max_rows` rows, as many as fit into `buffer_len` bytes, and writes them to `buffer` as a pickle.
/// Blocks until they have arrived.
///
/// Returns `QUORATE_STATUS_MISUSE` if `buffer_len` is less than 256.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_fetch_pickle(
    rows: *const quorate_rows,
    max_rows: usize,
    buffer: *mut u8,
    buffer_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let rows = borrow(rows, "rows")?;
        let mut pickle = Pickle::new(slice_mut(buffer, buffer_len, "buffer")?)?;
        let mut inside = rows.enter()?;
        pickle.begin(rows.columns());
        inside.read_rows(max_rows, |row, _| pickle.row(row))?;
        let done = inside.is_done();
        let mut result = rows.result();
        if done && let Ok(connection) = inside.connection() {
            // That of an INSERT with RETURNING is known after its last row.
            result.last_insert_id = connection.written().last_insert_id;
        }
        pickle.end(done, result);
        Ok(())
    })
}

/// Writes the rows of a pickle to a COPY FROM; see `quorate_connection_copy_write_rows`. The pickle has the same format
/// as for `quorate_session_write`. `cancel` may be NULL.
///
/// `out_written` is false if the pickle contains something that the library cannot decode. In that case nothing was
/// written, and the COPY continues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_write_pickle(
    connection: *const quorate_connection,
    pickle: *const c_char,
    pickle_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_written: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_written, "out_written"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let Ok(rows) = Sets::read(slice(pickle.cast::<u8>(), pickle_len, "pickle")?) else {
            return Ok(false);
        };
        let connection = inside.begin(&bounds(timeout_ms, cancel)?)?;
        connection.write_copy_rows(rows.all())?;
        Ok(true)
    })
}

/// Returns the number of sets of parameters in a pickle.
#[cfg(any(test, fuzzing))]
pub(crate) fn count_sets(pickle: &[u8]) -> usize {
    Sets::read(pickle).map_or(0, |sets| sets.all().len())
}

/// Returns the number of parameters of a marshalled statement.
#[cfg(any(test, fuzzing))]
pub(crate) fn count_params(statement: &[u8]) -> usize {
    with_statement(statement, |_, params| Ok(params.len())).unwrap_or(0)
}
