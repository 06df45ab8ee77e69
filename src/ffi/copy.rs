//! COPY
//!
//! PostgreSQL's `COPY … FROM STDIN` and `COPY … TO STDOUT` run on a connection: begin one, write or read its data, and
//! finish it. Meanwhile the connection refuses other statements, except a rollback. dqlite and Picodata have no COPY.
//!
//! Nothing is applied before `quorate_connection_copy_finish`, so only that call can fail with an unknown outcome for a
//! COPY FROM. Data is sent in chunks of 64 KiB, so the server's error for a row is returned by a later call. An error
//! aborts the COPY, and later calls return it again.

use std::ffi::c_char;

use crate::connection::Connection;
use crate::connection::copy_streams::named_values;
use crate::ffi::boundary::{OptionalOut, Out, answer, borrow, boundary};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::{slice, text};
use crate::sql::CopyDirection;
use crate::value::params::ParamsRef;

/// The statements that `quorate_connection_copy` accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_copy_direction {
    /// Either direction.
    Any = 0,
    /// `COPY … FROM STDIN`: the application writes the data.
    In = 1,
    /// `COPY … TO STDOUT`: the application reads the data.
    Out = 2,
}

/// Aborts a COPY FROM whose data a call could not take, so that it cannot be finished without them.
fn fail(connection: &mut Connection, written: FfiResult<()>) -> FfiResult<()> {
    written.inspect_err(|failure| drop(connection.fail_copy(failure.error().copy())))
}

/// Begins a `COPY … FROM STDIN` or a `COPY … TO STDOUT`; `direction` is a `quorate_copy_direction`.
///
/// `out_writes` says whether it is a COPY FROM, `out_binary` whether its format is binary, and `out_columns` the number
/// of its columns. `cancel`, `out_writes`, `out_binary` and `out_columns` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    direction: i32,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_writes: *mut bool,
    out_binary: *mut bool,
    out_columns: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(
        out_error,
        (
            OptionalOut(out_writes),
            OptionalOut(out_binary),
            OptionalOut(out_columns),
        ),
        || {
            let mut inside = borrow(connection, "connection")?.enter()?;
            let sql = text(sql, sql_len, "sql")?;
            let direction = match direction {
                0 => None,
                1 => Some(CopyDirection::In),
                2 => Some(CopyDirection::Out),
                _ => {
                    return Err(Failure::misuse(format!(
                        "{direction} is not a quorate_copy_direction"
                    )));
                }
            };
            let start = inside
                .begin(&bounds(timeout_ms, cancel)?)?
                .start_copy(sql, direction)?;
            Ok((start.encoder.is_some(), start.is_binary, start.columns))
        },
    )
}

/// Begins a COPY for `quorate_connection_copy_write_rows`, in the fastest format for the types of its columns. `target` is
/// SQL: a table, with or without its columns, such as `item (id, name)`. `cancel` and `out_columns` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_rows(
    connection: *const quorate_connection,
    target: *const c_char,
    target_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_columns: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_columns), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let target = text(target, target_len, "target")?;
        let connection = inside.begin(&bounds(timeout_ms, cancel)?)?;
        Ok(connection.start_copy_rows(target)?.columns)
    })
}

/// Returns the OID of the type of a column that a COPY FROM writes; for a domain, that of its base type. Columns are
/// counted from 0. Returns 0 if there is no such column, and for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_column_type(
    connection: *const quorate_connection,
    column: usize,
) -> u32 {
    answer(0, || {
        let mut inside = connection.as_ref()?.enter().ok()?;
        inside.connection().ok()?.copy_column_type(column)
    })
}

/// Writes data in the format of the COPY. It need not end at a row boundary. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_write(
    connection: *const quorate_connection,
    data: *const c_char,
    data_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let written = bounds(timeout_ms, cancel).and_then(|bounds| {
            let data = slice(data.cast::<u8>(), data_len, "data")?;
            Ok(inside.begin(&bounds)?.write_copy(data)?)
        });
        fail(inside.connection()?, written)
    })
}

/// Writes `rows` rows, whose values are stored row by row in `values`. They are converted like parameters of the
/// columns' types. The format must be `binary`, or `text` without options. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_write_rows(
    connection: *const quorate_connection,
    values: *const quorate_value,
    values_len: usize,
    rows: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let written = with_params(values, values_len, |values| {
            let ParamsRef::Positional(values) = values else {
                return Err(named_values().into());
            };
            let width = values_len.checked_div(rows).unwrap_or(0);
            if width * rows != values_len {
                return Err(Failure::misuse(format!(
                    "{values_len} values are not {rows} rows of the same length"
                )));
            }
            let rows = (0..rows).map(|row| &values[row * width..][..width]);
            Ok(inside
                .begin(&bounds(timeout_ms, cancel)?)?
                .write_copy_rows(rows)?)
        });
        fail(inside.connection()?, written)
    })
}

/// Gets the next chunk of a COPY TO: one or more whole rows, valid until the next call on the connection.
/// `out_data_len` is 0 once the statement has succeeded. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_read(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_data: *mut *const u8,
    out_data_len: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(
        out_error,
        (Out(out_data, "out_data"), Out(out_data_len, "out_data_len")),
        || {
            let mut inside = borrow(connection, "connection")?.enter()?;
            let data = inside.begin(&bounds(timeout_ms, cancel)?)?.read_copy()?;
            Ok((data.as_ptr(), data.len()))
        },
    )
}

/// Ends the data of a COPY FROM, which commits it outside of a transaction, or discards the rest of a COPY TO. Gets the
/// total number of rows. `cancel` and `out_rows` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_finish(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_rows), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(inside.begin(&bounds(timeout_ms, cancel)?)?.finish_copy()?)
    })
}

/// Aborts the COPY, if one is in progress, as closing the connection does. Nothing of a COPY FROM is applied, and an
/// open transaction fails. A COPY TO is cancelled, so what its query writes may or may not be applied. Blocks for up to
/// a second.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_copy_abort(
    connection: *const quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        inside.connection()?.abort_copy();
        Ok(())
    })
}
