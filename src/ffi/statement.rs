//! Prepared statements
//!
//! A prepared statement is an SQL string that a server has accepted, not a handle on the server. It can be run on any
//! connection of any pool, and freeing it costs nothing on the server. Any thread may use one.

use std::ffi::c_char;

use crate::connection::Statement;
use crate::ffi::boundary::{OptionalOut, Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::{quorate_connection, quorate_result};
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::quorate_status;
use crate::ffi::value::{quorate_value, with_params};
use crate::value::terminated::Terminated;

/// A prepared statement.
pub struct quorate_statement {
    statement: Statement,
    sql: Terminated,
}

impl quorate_statement {
    pub(super) fn of(statement: Statement) -> Self {
        let sql = Terminated::new(statement.sql());
        quorate_statement { statement, sql }
    }
}

/// Returns the SQL string, which is NUL-terminated and valid until the statement is freed. `out_len` may be NULL.
/// Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_sql(
    statement: *const quorate_statement,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(statement, out_len, |statement| Some(&statement.sql))
}

/// Returns the number of parameters, as the server counted them. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_parameters(
    statement: *const quorate_statement,
) -> usize {
    answer(0, || {
        statement
            .as_ref()
            .map(|statement| statement.statement.parameters())
    })
}

/// Returns the OID of a parameter's type: the `oid` in PostgreSQL's `pg_type`. Parameters are counted from 0. Returns 0
/// if there is none, as with dqlite, and for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_parameter_type(
    statement: *const quorate_statement,
    parameter: usize,
) -> u32 {
    answer(0, || {
        let statement = statement.as_ref()?;
        statement.statement.parameter_type(parameter)
    })
}

/// Runs the statement on a connection and discards its rows, if any; see `quorate_connection_exec`. `params` may be
/// NULL if `params_len` is 0; `cancel` and `out_result` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_exec(
    statement: *const quorate_statement,
    connection: *const quorate_connection,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_result: *mut quorate_result,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_result), || {
        let statement = &borrow(statement, "statement")?.statement;
        let mut inside = borrow(connection, "connection")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            Ok(inside.begin(&bounds)?.exec(statement, params)?.into())
        })
    })
}

/// Runs the statement on a connection and returns its rows; see `quorate_connection_query`. `params` may be
/// NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_query(
    statement: *const quorate_statement,
    connection: *const quorate_connection,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let statement = &borrow(statement, "statement")?.statement;
        let mut inside = borrow(connection, "connection")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            inside
                .begin(&bounds)?
                .start_query(statement.sql(), params)?;
            quorate_rows::of(&mut inside)
        })
    })
}

/// Creates another handle to the same statement.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_clone(
    statement: *const quorate_statement,
    out_statement: *mut *mut quorate_statement,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_statement, "out_statement"), || {
        let statement = borrow(statement, "statement")?.statement.clone();
        Ok(give(quorate_statement::of(statement)))
    })
}

/// Frees a statement. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_statement_free(statement: *mut quorate_statement) {
    free(statement)
}
