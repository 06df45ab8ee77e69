//! Credentials
//!
//! A callback can supply the user and the password of each new connection to PostgreSQL or Picodata: a cloud's token, or a secret
//! that changes while the pool lives.

use std::ffi::{CStr, c_char, c_void};

use zeroize::Zeroizing;

use crate::config::postgres::Credentials;
use crate::ffi::boundary::{borrow, boundary};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::config::{milliseconds, quorate_config};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::value::quorate_bytes;

/// The size of the buffers for the user and for the reason of a failure.
const TEXT_SIZE: usize = 1024;
/// The size of the buffer for the password. PostgreSQL accepts no longer message (`PG_MAX_AUTH_TOKEN_LENGTH`).
const PASSWORD_SIZE: usize = 65_536;

/// The login of a new connection, with buffers for the callback to write texts in, each with a NUL after it.
///
/// All is valid during the call. A user or a password that fills its buffer counts as cut off, and is an error. Later versions add
/// members at the end.
#[repr(C)]
pub struct quorate_credentials {
    /// The number of bytes that the running library has filled.
    pub size: usize,
    /// The server: `host:port`, or the path of a Unix socket. It has no NUL after it.
    pub address: quorate_bytes,
    /// The milliseconds after which nobody waits for the callback, or `QUORATE_TIMEOUT_NONE`.
    pub timeout_ms: i64,
    /// The user. It contains that of the configuration.
    pub user: *mut c_char,
    /// The size of `user` in bytes.
    pub user_size: usize,
    /// The password. If it stays empty, that of the configuration or of its passfile is used.
    pub password: *mut c_char,
    /// The size of `password` in bytes.
    pub password_size: usize,
    /// Why the callback has failed, for the message of the error. It must contain no secret.
    pub reason: *mut c_char,
    /// The size of `reason` in bytes.
    pub reason_size: usize,
}

/// Writes the password of a new connection into `credentials`, and another user if it likes. Returns 0, or anything else to fail the
/// call that needs the connection with `QUORATE_STATUS_AUTHENTICATION`.
///
/// Called on a short-lived thread of the library. The call that needs the connection waits no longer than its own timeout and the
/// option `dial_timeout`, whatever the callback does.
pub type quorate_credentials_fn = Option<
    unsafe extern "C" fn(user_data: *mut c_void, credentials: *const quorate_credentials) -> i32,
>;

/// Sets the callback that supplies the user and the password of each new connection. dqlite has no users, so its pool does not open
/// with one. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_credentials(
    config: *const quorate_config,
    credentials: quorate_credentials_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let supply = credentials.ok_or_else(|| Failure::null("credentials"))?;
        let config = &borrow(config, "config")?.config;
        config.lock().set_credentials(move |login| {
            Ok(ask(login, |buffers| {
                user.call(|data| supply(data, buffers))
            })?)
        });
        Ok(())
    })
}

/// Lets `callback` fill the buffers, and copies them into `login`. `callback` returns `None` if it was revoked.
fn ask(
    login: &mut Credentials,
    callback: impl FnOnce(&quorate_credentials) -> Option<i32>,
) -> Result<(), String> {
    let mut user = login.user().as_bytes().to_vec();
    user.resize(user.len() + TEXT_SIZE, 0);
    let mut password = Zeroizing::new(vec![0_u8; PASSWORD_SIZE]);
    let mut reason = [0_u8; TEXT_SIZE];
    let status = callback(&quorate_credentials {
        size: size_of::<quorate_credentials>(),
        address: quorate_bytes::of(login.address()),
        timeout_ms: milliseconds(login.deadline()),
        user: user.as_mut_ptr().cast(),
        user_size: user.len(),
        password: password.as_mut_ptr().cast(),
        password_size: password.len(),
        reason: reason.as_mut_ptr().cast(),
        reason_size: reason.len(),
    });
    match (status, reason.split(|byte| *byte == 0).next()) {
        (None, _) => return Err("it was revoked".to_owned()),
        (Some(0), _) => {}
        (Some(status), None | Some([])) => return Err(format!("it has returned {status}")),
        (Some(_), Some(reason)) => return Err(String::from_utf8_lossy(reason).into_owned()),
    }
    login.set_user(text_in(&user, "user")?);
    login.set_password(text_in(&password, "password")?);
    Ok(())
}

fn text_in<'a>(buffer: &'a [u8], what: &str) -> Result<&'a str, String> {
    let room = buffer.len() - 1;
    let text = CStr::from_bytes_until_nul(&buffer[..room]);
    let text = text.map_err(|_| format!("the {what} is longer than {} bytes", room - 1))?;
    text.to_str()
        .map_err(|_| format!("the {what} is not UTF-8"))
}
