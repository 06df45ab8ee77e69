//! Raw results
//!
//! These functions are for a binding that decodes the values of Picodata and PostgreSQL itself, with a library that
//! supports their wire formats. They return `QUORATE_STATUS_UNSUPPORTED` with dqlite, and with the option
//! `exactly_once`.

use std::ffi::c_char;

use crate::config::Database;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::ffi::boundary::{Out, borrow, boundary};
use crate::ffi::bulk::{quorate_value_buffer, too_small};
use crate::ffi::config::quorate_config;
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::value::quorate_value;
use crate::ffi::view::{slice, slice_mut};
use crate::pool::capabilities::without_postgres_protocol;
use crate::value::ValueRef;
use crate::value::row::ColumnIndex;

/// The server's description of a column (see PostgreSQL's manual, "Message Formats", RowDescription).
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub struct quorate_raw_column {
    /// The `oid` of its type. An array of a domain has its own `oid`.
    pub type_number: u32,
    /// The modifier of its type; -1 if there is none.
    pub type_modifier: i32,
    /// The `oid` of the table that it comes from, or 0.
    pub table_number: u32,
    /// Its number in that table, or 0.
    pub table_column: u16,
    /// The size of its type in bytes; negative if that varies.
    pub type_size: i16,
    /// Whether its values are in binary format. If not, they are in text format.
    pub is_binary: bool,
}

/// The command tag with which the server reports what a statement has done.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct quorate_command_tag {
    /// `INSERT 0 1`, `CREATE TABLE` and the like, NUL-terminated. All of PostgreSQL's tags fit; a longer one would be
    /// truncated.
    pub text: [c_char; 64],
}

impl Default for quorate_command_tag {
    fn default() -> Self {
        quorate_command_tag { text: [0; 64] }
    }
}

impl quorate_command_tag {
    fn of(connection: &mut Connection) -> Result<Self> {
        let mut tag = Self::default();
        let (places, text) = (&mut tag.text[..63], connection.command_tag()?);
        for (place, byte) in places.iter_mut().zip(text) {
            *place = *byte as c_char;
        }
        Ok(tag)
    }
}

/// Sets the OIDs of the types that the caller can decode in binary format. The library then requests these types from
/// PostgreSQL in binary format, and all others in text format. Without this call, and always on Picodata, it requests
/// the formats that it decodes best. Functions that decode a value return a blob for a listed type that the library
/// does not support.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_binary_types(
    config: *const quorate_config,
    types: *const u32,
    types_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let types = slice(types, types_len, "types")?;
        let mut config = borrow(config, "config")?.config.lock();
        if config.database == Database::Dqlite {
            return Err(without_postgres_protocol().into());
        }
        config.postgres.binary_types = Some(types.into());
        Ok(())
    })
}

/// Gets the server's description of a column.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_raw_column(
    rows: *const quorate_rows,
    column: usize,
    out_description: *mut quorate_raw_column,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_description, "out_description"), || {
        let columns = borrow(rows, "rows")?.columns();
        column.index(columns)?;
        let known = columns.server_type(column);
        let known = known.ok_or_else(without_postgres_protocol)?;
        Ok(quorate_raw_column {
            type_number: known.number,
            type_modifier: known.sent.modifier,
            table_number: known.sent.table,
            table_column: known.sent.table_column,
            type_size: known.sent.size,
            is_binary: known.sent.is_binary,
        })
    })
}

/// Like `quorate_rows_fetch_values`, but each value is NULL or a blob: the bytes that the server has sent, in the
/// format that `quorate_rows_raw_column` reports. Returns `QUORATE_STATUS_MISUSE` for rows that were buffered in
/// memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_fetch_raw(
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
        let after_run = |failure: Failure| failure.after_run(rows.outcome());
        let buffer = buffer.as_mut().ok_or_else(|| Failure::null("buffer"))?;
        (buffer.bytes_used, buffer.bytes_needed) = (0, 0);
        let mut inside = rows.enter()?;
        if inside.has_kept_rows() {
            let text =
                "rows that were buffered in memory are already decoded, so they cannot be read raw";
            return Err(after_run(Failure::misuse(text)));
        }
        let tag = inside.connection()?.command_tag();
        tag.map_err(|error| after_run(error.into()))?;
        let width = rows.columns().len();
        let len = max_rows
            .checked_mul(width)
            .ok_or_else(|| Failure::misuse("max_rows is more than memory can hold"))?;
        let values = slice_mut(buffer.values, len, "values")?;
        let mut room = slice_mut(buffer.bytes, buffer.bytes_capacity, "bytes")?;
        let (mut used, mut needed) = (0, 0);
        let count = inside.read_rows(max_rows, |row, index| {
            let places = &mut values[index * width..][..width];
            // Converted values may follow the row. They are copied with it if there is room, which saves a pass.
            let size = match row.data().len() {
                whole if whole <= room.len() => whole,
                _ => split(row.data(), width, |_, _| {})?,
            };
            if size > room.len() {
                needed = size;
                return Ok(false);
            }
            let (copy, rest) = std::mem::take(&mut room).split_at_mut(size);
            copy.copy_from_slice(&row.data()[..size]);
            (room, used) = (rest, used + size);
            split(copy, width, |column, bytes| {
                places[column] = quorate_value::of(bytes.map_or(ValueRef::Null, ValueRef::Blob));
            })?;
            Ok(true)
        })?;
        (buffer.bytes_used, buffer.bytes_needed) = (used, needed);
        if count == 0 && needed > 0 {
            return Err(after_run(too_small()));
        }
        Ok((count, inside.is_done()))
    })
}

/// Passes the values of the DataRow with which `data` begins to `take`, and returns its size. A DataRow has the number of
/// its columns, and then each value after its length, which is -1 for NULL.
#[inline(always)]
fn split(data: &[u8], width: usize, mut take: impl FnMut(usize, Option<&[u8]>)) -> Result<usize> {
    let mut read = || {
        let mut rest = data.get(size_of::<u16>()..)?;
        for column in 0..width {
            let (len, after) = rest.split_first_chunk()?;
            rest = after;
            let value = match usize::try_from(i32::from_be_bytes(*len)) {
                Ok(len) => Some(rest.split_off(..len)?),
                Err(_) => None,
            };
            take(column, value);
        }
        Some(data.len() - rest.len())
    };
    read().ok_or_else(|| {
        Error::new(
            ErrorKind::Internal,
            "a row is not in the server's raw format",
        )
    })
}

/// Gets the command tag of the statement, once all its rows have been read or the rows were closed. It is empty before
/// that, for an empty statement, and if the server was asked to stop the statement early.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_command_tag(
    rows: *const quorate_rows,
    out_tag: *mut quorate_command_tag,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_tag, "out_tag"), || {
        let rows = borrow(rows, "rows")?;
        let mut inside = rows.enter()?;
        let tag = inside.connection();
        let tag = tag.and_then(|connection| Ok(quorate_command_tag::of(connection)?));
        tag.map_err(|failure| failure.after_run(rows.outcome()))
    })
}

/// Gets the command tag of the last statement that `quorate_connection_exec` has run.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_command_tag(
    connection: *const quorate_connection,
    out_tag: *mut quorate_command_tag,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_tag, "out_tag"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(quorate_command_tag::of(inside.connection()?)?)
    })
}
