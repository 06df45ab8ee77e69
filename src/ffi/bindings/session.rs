//! Sessions for Python
//!
//! These functions give a connection the rules of Python's DB-API: a statement begins the transaction that it needs, and the
//! rows of a cursor outlive all other calls on the connection. Each decision is made within one call, so a signal handler or a
//! finalizer may use the connection between any two, and after `quorate_cancel_complete` also during one. Do not mix them with
//! `quorate_connection_begin`.

pub(in crate::ffi) mod turn;
mod types;

use std::ffi::c_char;
use std::ptr::{null, null_mut};
use std::sync::Arc;

use crate::connection::Connection;
use crate::error::{Error, ErrorKind};
use crate::ffi::batch::quorate_batch;
use crate::ffi::bindings::pickle::answer::Pickle;
use crate::ffi::bindings::pickle::sets::Sets;
use crate::ffi::bindings::pickle::{quorate_pickled_query, whole, with_query, write_first_rows};
use crate::ffi::bindings::session::turn::Unread;
use crate::ffi::bindings::session::types::{quorate_session_state, quorate_step};
use crate::ffi::bindings::suspended::completable;
use crate::ffi::boundary::{Out, answer, borrow, boundary, free, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_outcome, quorate_status};
use crate::ffi::steps::quorate_many;
use crate::ffi::view::{put, slice, slice_mut, text};
use crate::pool::driver::ExecResult;
use crate::value::row::Columns;

/// The rows of a statement behind those that came with its answer.
pub struct quorate_cursor {
    unread: Arc<Unread>,
}

/// Gets the state of a session. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_inspect(
    connection: *const quorate_connection,
    out_state: *mut quorate_session_state,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_state, "out_state"), || {
        let shared = borrow(connection, "connection")?.shared();
        shared.enter_for(true)?.session_state()
    })
}

/// Takes a `quorate_step`. `begin` is a `quorate_begin`. `sql` is empty for a step without a text. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_step(
    connection: *const quorate_connection,
    step: i32,
    begin: i32,
    sql: *const c_char,
    sql_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_answer: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(
        cancel,
        out_error,
        Out(out_answer, "out_answer"),
        move || {
            let mut inside = borrow(connection, "connection")?.enter()?;
            let unknown = || Failure::misuse(format!("{step} is not a quorate_step"));
            let step = quorate_step::of(step).ok_or_else(unknown)?;
            let (sql, bounds) = (text(sql, sql_len, "sql")?, bounds(timeout_ms, cancel)?);
            inside.turn(&bounds, |turn| Ok(turn.step(step, begin, sql)?))
        },
    )
}

/// Runs one statement, and writes its first rows to `query->buffer` as a pickle: those that arrived with the reply, up to
/// `query->max_rows`, as many as fit. `begin` is a `quorate_begin`. `out_cursor` gets NULL if no rows remain.
///
/// A statement that may write or lock has ended on return, as after `quorate_rows_receive_all`. On PostgreSQL, any may.
///
/// If `query->sql` is NULL, the buffer begins with what Python's `marshal.dumps((sql, parameters), 2)` returns. The parameters
/// are a tuple of None, bool, int of up to 64 bits, float, str or bytes. Returns `QUORATE_STATUS_MISUSE` for any other bytes, and
/// if the buffer is too small for any result. In that case nothing was run.
///
/// If the first rows have only None, bool, int, float, str and bytes, the result may be in the format of `marshal.loads`
/// instead. Its first byte is `)`. It has the same items, but the fourth is whether `quorate_session_query_local` is worth
/// trying the next time.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_query(
    connection: *const quorate_connection,
    query: *const quorate_pickled_query,
    begin: i32,
    out_cursor: *mut *mut quorate_cursor,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(
        whole(query).map_or(null(), |one| one.cancel),
        out_error,
        Out(out_cursor, "out_cursor"),
        move || run_query(connection, query, begin, false),
    )
}

/// Like `quorate_session_query`, but returns with the first rows, and the others arrive as they are fetched. Only an INSERT,
/// UPDATE or DELETE has ended on return.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_stream(
    connection: *const quorate_connection,
    query: *const quorate_pickled_query,
    begin: i32,
    out_cursor: *mut *mut quorate_cursor,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(
        whole(query).map_or(null(), |one| one.cancel),
        out_error,
        Out(out_cursor, "out_cursor"),
        move || run_query(connection, query, begin, true),
    )
}

/// # Safety
///
/// As for `quorate_session_query`.
unsafe fn run_query(
    connection: *const quorate_connection,
    query: *const quorate_pickled_query,
    begin: i32,
    is_stream: bool,
) -> FfiResult<*mut quorate_cursor> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        let mut inside = borrow(connection, "connection")?.enter()?;
        inside.last_query = query.addr();
        let query = whole(query)?;
        let buffer = || slice_mut(query.buffer, query.buffer_len, "buffer");
        Pickle::new(buffer()?)?;
        inside.turn(&bounds(query.timeout_ms, query.cancel)?, |turn| {
            let started = with_query(query, |sql, params| Ok(turn.start(sql, params, begin)?))?;
            let Some(started) = started else {
                let mut pickle = Pickle::new(buffer()?)?;
                pickle.begin(&Columns::default());
                pickle.end(true, ExecResult::default());
                return Ok(null_mut());
            };
            let max_rows = turn.first_rows(query.max_rows);
            if write_first_rows(turn.inside(), max_rows, buffer()?)?.is_none() {
                return Ok(null_mut());
            }
            let unread = turn.open_rows(started, is_stream)?;
            Ok(give(quorate_cursor { unread }))
        })
    }
}

/// Like `quorate_session_query`, for an event loop: it waits for nothing, and calls no callback. It runs only a query that the
/// local pages of an embedded database answer within some milliseconds, and only with the same `query` structure as the
/// connection's last such call. Other threads wait for it, so it needs no lock of the caller.
///
/// Returns `QUORATE_STATUS_UNSUPPORTED` for any other statement. In that case nothing was run, and the buffer is unchanged.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_query_local(
    connection: *const quorate_connection,
    query: *const quorate_pickled_query,
    out_cursor: *mut *mut quorate_cursor,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cursor, "out_cursor"), || {
        let not_local = || Error::new(ErrorKind::Unsupported, "the statement needs the server");
        let mut inside = borrow(connection, "connection")?.shared().enter_for(true)?;
        if query.is_null() {
            return Err(Failure::null("query"));
        }
        if inside.has_open_cursor() || inside.is_reading() || inside.last_query != query.addr() {
            return Err(not_local().into());
        }
        let query = whole(query)?;
        let buffer = || slice_mut(query.buffer, query.buffer_len, "buffer");
        Pickle::new(buffer()?)?;
        let bounds = bounds(query.timeout_ms, query.cancel)?;
        with_query(query, |sql, params| {
            let connection = inside.begin(&bounds)?;
            match connection.answer_locally(sql, params) {
                true => Ok(connection.start_query(sql, params)?),
                false => Err(not_local().into()),
            }
        })?;
        if write_first_rows(&mut inside, query.max_rows, buffer()?)?.is_none() {
            return Ok(null_mut());
        }
        let unread = inside.turn(&bounds, |turn| turn.open_local_rows())?;
        Ok(give(quorate_cursor { unread }))
    })
}

/// Runs `sql` with many sets of parameters: as `quorate_connection_exec_many` does. If `batch` is NULL, `sets` is the pickle
/// of a list of tuples, whose values are None, bool, int, float, str or bytes. `begin` is a `quorate_begin`. `batch` and `cancel`
/// may be NULL.
///
/// With `many->separately`, each set of a pickle runs as an independent statement, as in a batch. Otherwise an error on
/// PostgreSQL undoes all sets of the call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_session_write(
    connection: *const quorate_connection,
    sql: *const c_char,
    sql_len: usize,
    sets: *const u8,
    sets_len: usize,
    batch: *const quorate_batch,
    many: *mut quorate_many,
    begin: i32,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(cancel, out_error, (), move || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let sql = text(sql, sql_len, "sql")?;
        let many = many.as_mut().ok_or_else(|| Failure::null("many"))?;
        let (batch, sets) = (batch.as_ref(), slice(sets, sets_len, "sets")?);
        let sets = batch.is_none().then(|| Sets::read(sets)).transpose()?;
        let sets = sets.as_ref().map(Sets::all).unwrap_or_default();
        let mut write = |connection: &mut Connection| {
            many.add(|all| match batch {
                Some(batch) => all.send(connection, &batch.lock()),
                None => all.send_each(connection, sql, &sets),
            })
        };
        inside.turn(&bounds(timeout_ms, cancel)?, |turn| {
            turn.prepare_many(sql, begin)?;
            Ok(write(turn.for_writes()?)?)
        })
    })
}

/// Like `quorate_rows_fetch_pickle`, for a cursor of `connection`, with bounds of its own. It may return no rows before their
/// end. After `QUORATE_STATUS_CONVERSION`, the next call continues behind that row. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cursor_fetch(
    connection: *const quorate_connection,
    cursor: *const quorate_cursor,
    max_rows: usize,
    buffer: *mut u8,
    buffer_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(cancel, out_error, (), move || {
        let shared = borrow(connection, "connection")?.shared();
        let unread = &borrow(cursor, "cursor")?.unread;
        let mut pickle = Pickle::new(slice_mut(buffer, buffer_len, "buffer")?)?;
        pickle.begin(&unread.columns);
        let bounds = bounds(timeout_ms, cancel)?;
        let done = unread.fetch(shared, &bounds, max_rows, |row, _| pickle.row(row));
        let done = done.map_err(|failure| failure.after_run(unread.outcome))?;
        let last_insert_id = unread.counts.get().map_or(0, |counts| counts.1);
        pickle.end(
            done,
            ExecResult {
                last_insert_id,
                rows_affected: 0,
            },
        );
        Ok(())
    })
}

/// Ends the rows of a cursor of `connection`. Returns their error if their statement may write. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cursor_close(
    connection: *const quorate_connection,
    cursor: *const quorate_cursor,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(cancel, out_error, (), move || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let unread = &borrow(cursor, "cursor")?.unread;
        inside.turn(&bounds(timeout_ms, cancel)?, |turn| {
            Ok(turn.discard(unread)?)
        })
    })
}

/// Like `quorate_rows_outcome`, for the last `quorate_session_query`, which may return no handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_rows_outcome(
    connection: *const quorate_connection,
) -> quorate_outcome {
    answer(quorate_outcome::Unknown, || {
        Some(connection.as_ref()?.enter().ok()?.rows_outcome().into())
    })
}

/// Like `quorate_rows_outcome`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cursor_outcome(cursor: *const quorate_cursor) -> quorate_outcome {
    answer(quorate_outcome::Unknown, || {
        Some(cursor.as_ref()?.unread.outcome.into())
    })
}

/// Reports whether the rows have left their connection. If so, `out_total` gets the number of all rows of the statement, or -1
/// unless all were received, and `out_rowid` the last row id. Both may be NULL. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cursor_counts(
    cursor: *const quorate_cursor,
    out_total: *mut i64,
    out_rowid: *mut i64,
) -> bool {
    answer(false, || {
        let (total, rowid) = *cursor.as_ref()?.unread.counts.get()?;
        put(out_total, total);
        put(out_rowid, rowid);
        Some(true)
    })
}

/// Frees a cursor, on any thread. The next call on its connection discards the rows. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cursor_free(cursor: *mut quorate_cursor) {
    free(cursor)
}
