//! Notifications
//!
//! PostgreSQL's LISTEN works on a connection from `quorate_pool_acquire`, until that is closed. On a pool it returns
//! `QUORATE_STATUS_MISUSE`, since no caller would get the notifications. dqlite and Picodata have none.

use std::ffi::c_char;
use std::ptr::null_mut;

use crate::ffi::bindings::suspended::completable;
use crate::ffi::boundary::{Out, answer, answer_text, borrow, boundary, free, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::status::quorate_status;
use crate::ffi::view::text;
use crate::value::terminated::Terminated;

/// A notification sent with NOTIFY. Any thread may read it.
pub struct quorate_notification {
    process_id: i32,
    channel: Terminated,
    payload: Terminated,
}

/// Listens on a channel. The name is used verbatim, as in `pg_notify`. The statement LISTEN does the same. `cancel` may
/// be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_listen(
    connection: *const quorate_connection,
    channel: *const c_char,
    channel_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(cancel, out_error, (), move || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        let channel = text(channel, channel_len, "channel")?;
        let connection = inside.begin(&bounds(timeout_ms, cancel)?)?;
        let accepted = connection.accept_listen(true);
        let listened = connection.listen(channel);
        connection.accept_listen(accepted);
        Ok(listened?)
    })
}

/// Makes the connection reject LISTEN statements, as a pool does. This is for a connection pool of your own that may
/// run each statement on a different connection. `quorate_connection_listen` still works. Never blocks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_refuse_listen(
    connection: *const quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        inside.connection()?.accept_listen(false);
        Ok(())
    })
}

/// Gets the next notification, and waits up to `timeout_ms` for one. Succeeds, with `out_notification` set to NULL, if
/// there is none by then. `cancel` may be NULL.
///
/// Notifications that arrive during other calls are buffered for this function, up to 64 MiB. In an event loop, call it
/// with a timeout of 0 until it yields NULL. Do that after every other call, and whenever the socket of
/// `quorate_connection_socket` is readable.
///
/// If the connection was lost, first returns the notifications that were already received, and then
/// `QUORATE_STATUS_DISCONNECTED` from every wait. Notifications sent in the meantime are missed: run
/// LISTEN on another connection, and then read what has changed. Returns `QUORATE_STATUS_MISUSE` for a wait in a
/// transaction, where the server sends none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_wait_for_notification(
    connection: *const quorate_connection,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_notification: *mut *mut quorate_notification,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    completable(
        cancel,
        out_error,
        Out(out_notification, "out_notification"),
        move || {
            let mut inside = borrow(connection, "connection")?.enter()?;
            let connection = inside.begin(&bounds(timeout_ms, cancel)?)?;
            let next = connection.wait_for_notification(connection.next_deadline())?;
            Ok(next.map_or(null_mut(), |next| {
                give(quorate_notification {
                    process_id: next.process_id(),
                    channel: Terminated::new(next.channel()),
                    payload: Terminated::new(next.payload()),
                })
            }))
        },
    )
}

/// Returns the name of the channel, which is valid until the notification is freed. `out_len` may be NULL. Returns NULL for
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_notification_channel(
    notification: *const quorate_notification,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(notification, out_len, |one| Some(&one.channel))
}

/// Returns the payload, which is empty if there is none, and valid until the notification is freed. `out_len` may be NULL.
/// Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_notification_payload(
    notification: *const quorate_notification,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(notification, out_len, |one| Some(&one.payload))
}

/// Returns the `pg_backend_pid()` of the session that has sent the notification. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_notification_process_id(
    notification: *const quorate_notification,
) -> i32 {
    answer(0, || notification.as_ref().map(|one| one.process_id))
}

/// Frees a notification. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_notification_free(notification: *mut quorate_notification) {
    free(notification)
}
