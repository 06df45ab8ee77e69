//! Notices
//!
//! PostgreSQL and Picodata send messages that are not errors, for example from `RAISE NOTICE`. Without a callback for
//! them, they go to the log callback: warnings at `QUORATE_LOG_LEVEL_WARN`, all others at `QUORATE_LOG_LEVEL_DEBUG`.

use std::ffi::c_void;

use crate::ffi::boundary::{borrow, boundary};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::config::quorate_config;
use crate::ffi::connection::quorate_connection;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::logging::Notice;

/// Receives a notice and its `quorate_log_level`: `WARN` for a warning, `DEBUG` for the severities LOG and DEBUG, and
/// otherwise `INFO`.
///
/// A notice has the fields of an error: read it with `quorate_error_message`, `quorate_error_detail`,
/// `quorate_error_hint`, `quorate_error_sqlstate` and `quorate_error_field`. It is valid during the call, and must not be
/// freed. Called on the thread that reads the server's response. It must make no call that uses a connection.
pub type quorate_notice_fn =
    Option<unsafe extern "C" fn(user_data: *mut c_void, level: i32, notice: *const quorate_error)>;

/// Returns the function that calls `notice`.
fn notice_function(
    notice: quorate_notice_fn,
    user: UserData,
) -> Option<impl Fn(&Notice) + Send + Sync + 'static> {
    let tell = notice?;
    Some(move |notice: &Notice| {
        let fields = quorate_error::of(notice.0.copy());
        // SAFETY: the header's rules: the function accepts the data that it was registered with.
        user.call(|data| unsafe { tell(data, notice.level() as i32, &raw const fields) });
    })
}

/// Sets the callback that receives the notices of all connections. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_notice(
    config: *const quorate_config,
    notice: quorate_notice_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let tell = notice_function(notice, user).ok_or_else(|| Failure::null("notice"))?;
        borrow(config, "config")?.config.lock().set_notice(tell);
        Ok(())
    })
}

/// Sets the callback that receives the notices of one connection, in place of the pool's callback, until the connection
/// is closed. `notice` may be NULL, which removes it. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_connection_set_notice(
    connection: *const quorate_connection,
    notice: quorate_notice_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let mut inside = borrow(connection, "connection")?.enter()?;
        match notice_function(notice, user) {
            Some(tell) => inside.connection()?.set_notice(tell),
            None => inside.connection()?.clear_notice(),
        }
        Ok(())
    })
}
