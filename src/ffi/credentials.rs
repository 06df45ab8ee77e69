//! Credentials
//!
//! A callback can supply the user and the password of each new connection to PostgreSQL or Picodata: for example a
//! cloud provider's authentication token, or a secret that is rotated while the pool is open.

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

/// The credentials for a new connection. The callback writes NUL-terminated strings into the buffers.
///
/// The struct and its buffers are valid during the call. A user name or password that fills its whole buffer is
/// considered truncated, which is an error. Later versions add members at the end.
#[repr(C)]
pub struct quorate_credentials {
    /// The number of bytes of this struct that the library has filled in.
    pub size: usize,
    /// The server: `host:port`, or the path of a Unix socket. It is not NUL-terminated.
    pub address: quorate_bytes,
    /// How long the library waits for the callback, in milliseconds, or `QUORATE_TIMEOUT_NONE`.
    pub timeout_ms: i64,
    /// The user name. It initially contains the configured user.
    pub user: *mut c_char,
    /// The size of `user` in bytes.
    pub user_size: usize,
    /// The password. If the callback leaves it empty, the password from the configuration or its passfile is used.
    pub password: *mut c_char,
    /// The size of `password` in bytes.
    pub password_size: usize,
    /// If the callback fails, it may write the reason here, for the error message. It must not contain secrets.
    pub reason: *mut c_char,
    /// The size of `reason` in bytes.
    pub reason_size: usize,
}

/// Writes the password for a new connection into `credentials`, and optionally a different user name. Returns 0 on
/// success, or any other number to fail the call that needs the connection with `QUORATE_STATUS_AUTHENTICATION`.
///
/// Called on a short-lived thread of the library. The call that needs the connection waits no longer than its own timeout and the
/// option `dial_timeout`, whatever the callback does.
pub type quorate_credentials_fn = Option<
    unsafe extern "C" fn(user_data: *mut c_void, credentials: *const quorate_credentials) -> i32,
>;

/// Sets the callback that supplies the user and the password of each new connection. dqlite has no users, so opening a
/// dqlite pool fails if this callback is set. `user_data` and `destroy` may be NULL.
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
        (Some(status), None | Some([])) => return Err(format!("it returned {status}")),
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
