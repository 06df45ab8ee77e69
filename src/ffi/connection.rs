//! Connections
//!
//! A connection that is checked out of a pool. Only one thread at a time may use it: a call made while another thread
//! is using it returns `QUORATE_STATUS_MISUSE`. A connection is not tied to one socket: outside a transaction, a
//! statement that cannot have been applied is retried on a new socket. Rows, results and a transaction of a connection
//! use it too, and keep it alive. It returns to its pool when it is closed, or when the last of these handles is freed.

use std::ffi::{c_char, c_void};
use std::os::fd::{AsFd, AsRawFd};
use std::ptr::null_mut;
use std::sync::Arc;

use crate::api::pool::Pool;
use crate::connection::{Connection, transaction};
use crate::error::{Error, ErrorKind};
use crate::ffi::batch::{quorate_batch, quorate_results};
use crate::ffi::bindings::suspended::completable;
use crate::ffi::boundary::{OptionalOut, Out, answer, borrow, boundary, free, give};
use crate::ffi::buffer::quorate_buffer;
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::{Inside, SharedConnection};
use crate::ffi::statement::quorate_statement;
use crate::ffi::status::{FfiResult, quorate_status};
use crate::ffi::transaction::{mode_of, quorate_transaction};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::text;
use crate::net::socket::Socket;
use crate::pool::driver::{ExecResult, RoutingHint};
use crate::sql::Text;

/// A connection from a pool. Only one thread at a time may use it.
pub struct quorate_connection {
    shared: Arc<SharedConnection>,
}

impl quorate_connection {
    pub(super) fn of(shared: Arc<SharedConnection>) -> Self {
        quorate_connection { shared }
    }

    /// Returns a handle to a connection that was checked out of `pool`.
    pub(super) fn give(pool: &Pool, connection: Connection) -> *mut Self {
        give(Self::of(SharedConnection::new(pool, connection)))
    }

    #[inline(always)]
    pub(super) fn enter(&self) -> FfiResult<Inside<'_>> {
        self.shared.enter()
    }

    pub(super) fn shared(&self) -> &Arc<SharedConnection> {
        &self.shared
    }
}

/// The result of a statement without rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(C)]
pub struct quorate_result {
    /// The row id of the last row that this connection inserted into a table with row ids (dqlite); 0 if there
    /// is none.
    pub last_insert_id: i64,
    /// The number of rows that the statement inserted, changed or deleted.
    pub rows_affected: u64,
}

impl From<ExecResult> for quorate_result {
    fn from(result: ExecResult) -> Self {
        quorate_result {
            last_insert_id: result.last_insert_id,
            rows_affected: result.rows_affected,
        }
    }
}

/// Runs statements that return no rows on the connection; see `quorate_pool_exec`.
///
/// Invalidates rows and results that are being read on the connection. `params` may be NULL if `params_len` is 0;
/// `cancel` and `out_result` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_exec(
    connection: *const quorate_connection,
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
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            Ok(inside.begin(&bounds)?.exec(sql, params)?.into())
        })
    })
}

/// Runs one statement on the connection and returns its rows; see `quorate_pool_query`.
///
/// The rows are valid until the connection is used for something else. `params` may be NULL if `params_len` is
/// 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_query(
    connection: *const quorate_connection,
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
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            inside.begin(&bounds)?.start_query(sql, params)?;
            quorate_rows::of(&mut inside)
        })
    })
}

/// Reads any number of rows of a Picodata table on the connection; see `quorate_pool_scan`.
///
/// The rows are valid until the connection is used for something else. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_scan(
    connection: *const quorate_connection,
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
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            inside.begin(&bounds)?.start_scan(sql, params)?;
            quorate_rows::of(&mut inside)
        })
    })
}

/// Sends all statements of a batch at once on the connection; see `quorate_pool_send_batch`.
///
/// The results are valid until the connection is used for something else. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_send_batch(
    connection: *const quorate_connection,
    batch: *const quorate_batch,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_results: *mut *mut quorate_results,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_results, "out_results"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let batch = borrow(batch, "batch")?.lock();
        let bounds = bounds(timeout_ms, cancel)?;
        inside.begin(&bounds)?.start_batch(&batch)?;
        Ok(quorate_results::of(&mut inside, batch.len(), false))
    })
}

/// Prepares a statement, so that an error in it is reported now and its first run is faster. `cancel` may be NULL.
///
/// A prepared statement is not tied to the connection and can be run on any other. Each connection caches the
/// statements that it has prepared, by their SQL string (the option `statement_cache`). So running the same SQL again
/// does not prepare it again, with or without this call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_prepare(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_statement: *mut *mut quorate_statement,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_statement, "out_statement"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        let statement = inside.begin(&bounds)?.prepare(sql)?;
        Ok(give(quorate_statement::of(statement)))
    })
}

/// Begins a transaction on the connection; `mode` is a `quorate_transaction_mode`. `cancel` may be NULL.
///
/// Until it is committed or rolled back, the functions of the connection run in the transaction too. Returns
/// `QUORATE_STATUS_MISUSE` if a transaction is already open. The outcome of an error is as for
/// `quorate_pool_begin`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_begin(
    connection: *const quorate_connection,
    mode: i32,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_transaction: *mut *mut quorate_transaction,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_transaction, "out_transaction"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let mode = mode_of(mode)?;
        let bounds = bounds(timeout_ms, cancel)?;
        transaction::begin(inside.begin(&bounds)?, mode)?;
        Ok(give(quorate_transaction::of(&mut inside)))
    })
}

/// Makes the open transaction read-only. Afterwards the connection has the settings that it had before, however the
/// transaction ends. Returns `QUORATE_STATUS_MISUSE` if none is open. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_refuse_writes(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(inside.begin(&bounds)?.refuse_writes()?)
    })
}

/// Checks that the server responds. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_ping(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(cancel, out_error, (), move || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(inside.begin(&bounds)?.ping()?)
    })
}

/// Gets a handle that cancels, from any thread, the call that is running on the connection, or the query whose
/// rows are being read, unless these have a cancel handle of their own. Otherwise firing it does nothing, and
/// does not cancel the next call. The handle may outlive the connection, and must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_cancel_handle(
    connection: *const quorate_connection,
    out_cancel: *mut *mut quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cancel, "out_cancel"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let handle = inside.connection()?.cancel_handle();
        Ok(give(quorate_cancel { handle }))
    })
}

/// Gets the address of the node that the connection is connected to. It is empty after a failure, while there is no
/// such node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_node(
    connection: *const quorate_connection,
    out_address: *mut *mut quorate_buffer,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_address, "out_address"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(quorate_buffer::give(inside.connection()?.node()))
    })
}

/// Reports in `out_open` whether a transaction is open on the connection, or was lost and has not been rolled
/// back yet.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_in_transaction(
    connection: *const quorate_connection,
    out_open: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_open, "out_open"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(inside.connection()?.in_transaction())
    })
}

/// Reports in `out_lost` whether the connection has lost a session that cannot be replaced, so that every statement returns
/// `QUORATE_STATUS_CLOSED`. A connection pool of your own closes such a connection. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_is_lost(
    connection: *const quorate_connection,
    out_lost: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_lost, "out_lost"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(inside.connection()?.is_lost())
    })
}

/// Returns the connection to its pool, after rolling back a transaction on it. Its rows, results and transaction are
/// invalidated. The handle stays valid, returns `QUORATE_STATUS_CLOSED` from now on, and must still be freed. Closing a
/// second time does nothing, and neither does closing in a child process that has inherited the connection. Blocks for
/// up to a second.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_close(
    connection: *const quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let shared = &borrow(connection, "connection")?.shared;
        if shared.check_process().is_ok() {
            shared.enter()?.close();
        }
        Ok(())
    })
}

/// Closes the connection and its session on the server, instead of returning it to its pool. A transaction on it is
/// rolled back, and its temporary tables, settings and advisory locks are discarded. Otherwise the same as
/// `quorate_connection_close`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_discard(
    connection: *const quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let shared = &borrow(connection, "connection")?.shared;
        if shared.check_process().is_ok() {
            shared.enter()?.discard();
        }
        Ok(())
    })
}

/// For a connection pool of your own: call this when you hand the connection to its next user. That one does not see
/// SQLite's counters, such as `last_insert_rowid()`. With `session_reset=always`, this resets the whole session. In a
/// transaction, it does nothing. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_change_user(
    connection: *const quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let connection = inside.connection()?;
        connection.forget_counters();
        connection.change_user();
        Ok(())
    })
}

/// For a connection pool of your own: call this before you run `sql` on a connection that returns to the pool afterwards.
/// Returns `QUORATE_STATUS_MISUSE` where `quorate_pool_exec` does: if `sql` would leave a transaction open, only changes a
/// setting, or reads `last_insert_rowid()` of an earlier call. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_check_pool_call(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = Text::new(text(sql, sql_len, "sql")?);
        Ok(inside.connection()?.check_pool_call(&sql)?)
    })
}

/// Reports whether the connection is open. Returns false for NULL, and while another thread uses it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_is_open(connection: *const quorate_connection) -> bool {
    answer(false, || {
        let mut inside = connection.as_ref()?.shared.enter().ok()?;
        Some(inside.connection().is_ok())
    })
}

/// Frees a handle. Rows, results and a transaction of the connection continue to work, and keep it alive. NULL
/// is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_free(connection: *mut quorate_connection) {
    free(connection)
}

// # Waiting for a reply in an event loop
//
// These functions are for a runtime that schedules its own threads, such as Go's, where each call that waits for a
// server would block an operating system thread. The caller sends a statement (`quorate_connection_submit`), waits
// until the socket is readable, and then makes the call that runs the statement, which finds the reply there. It must
// make that call in any case, even if it gave up waiting: the call reports what became of the statement.

/// The socket of a connection. It belongs to the library. To wait for it in an event loop, register a duplicate of the
/// descriptor (`dup`).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct quorate_socket {
    /// The file descriptor; -1 if there is no socket.
    pub descriptor: i32,
    /// The pointer set by `quorate_connection_set_socket_data`; NULL until then.
    pub user_data: *mut c_void,
}

impl Default for quorate_socket {
    fn default() -> Self {
        quorate_socket {
            descriptor: -1,
            user_data: null_mut(),
        }
    }
}

impl quorate_socket {
    fn of(socket: Option<&mut Socket>) -> Self {
        socket.map_or_else(Self::default, |socket| {
            let data = socket.attachment().and_then(|data| data.downcast_ref());
            quorate_socket {
                descriptor: socket.as_fd().as_raw_fd(),
                user_data: data.map_or(null_mut(), UserData::pointer),
            }
        })
    }
}

/// Sends a statement, and does not wait for the reply.
///
/// The next call on the connection must be `quorate_connection_query` or `quorate_connection_exec` with the same
/// statement and parameters: it reads the reply, or runs the statement if it was not sent yet. `out_socket` becomes
/// readable when the reply begins to arrive. Its descriptor is -1 if there is nothing to wait for: the reply has begun
/// to arrive; or the statement is not prepared on the connection yet, or cannot be sent, which the next call reports.
/// In the first case, `user_data` is that of the socket, and otherwise NULL. `timeout_ms` also limits that next call,
/// counted from now.
///
/// `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_submit(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_socket: *mut quorate_socket,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_socket, "out_socket"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let Some((socket, is_answered)) = inside.begin(&bounds)?.submit(sql, params) else {
                return Ok(quorate_socket::default());
            };
            let socket = quorate_socket::of(Some(socket));
            Ok(quorate_socket {
                descriptor: if is_answered { -1 } else { socket.descriptor },
                ..socket
            })
        })
    })
}

/// Gets the socket of the connection. Its descriptor is -1 after a failure, while there is no socket.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_socket(
    connection: *const quorate_connection,
    out_socket: *mut quorate_socket,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_socket, "out_socket"), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        Ok(quorate_socket::of(inside.connection()?.socket()))
    })
}

/// Attaches `user_data` to the socket of the connection. It stays attached when the pool reuses the socket for another
/// connection handle. `destroy` is called after the socket is closed, from any thread. Both may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_set_socket_data(
    connection: *const quorate_connection,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let socket = inside.connection()?.socket().ok_or_else(|| {
            Error::new(
                ErrorKind::Closed,
                "the connection has no socket at the moment",
            )
        })?;
        socket.set_attachment(Box::new(user));
        Ok(())
    })
}

/// Checks out a connection of the pool for one statement, as `quorate_pool_query` does: if there are several instances,
/// it chooses the one closest to the statement's rows. The time that this takes counts towards the timeout of the
/// statement. `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_acquire_for(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_connection: *mut *mut quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_connection, "out_connection"), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let mut connection = pool.acquire(RoutingHint::Statement(sql, params), &bounds)?;
            connection.release_cancel();
            Ok(quorate_connection::give(pool.pool(), connection))
        })
    })
}
