//! Cancel handles
//!
//! A cancel handle lets another thread cancel calls. Pass it to calls as their `cancel`. Once fired it stays fired, and
//! every running or future call that uses it fails promptly with `QUORATE_STATUS_CANCELLED`, whatever the server does.
//! Rows and results use the handle of their query or batch. Any thread may use a cancel handle at any time, but a
//! signal handler must not.

use std::ffi::c_void;
use std::time::Duration;

use crate::ffi::bindings::suspended::pause_to_ask;
use crate::ffi::boundary::{Out, answer, borrow, boundary, free, give};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::wait_in_dial;

/// A handle that cancels calls from any thread.
pub struct quorate_cancel {
    pub(super) handle: CancelHandle,
}

/// The timeout that the pool is configured with: the option `timeout`, 30 seconds unless set.
pub const QUORATE_TIMEOUT_DEFAULT: i64 = -1;

/// No timeout: the call runs until it completes or is cancelled.
pub const QUORATE_TIMEOUT_NONE: i64 = i64::MAX;

/// The deadline and the cancel handle of one call.
pub(super) struct Bounds<'a> {
    /// `None` means the configured timeout.
    pub(super) deadline: Option<Deadline>,
    pub(super) cancel: Option<&'a CancelHandle>,
}

/// Converts the timeout and the cancel handle that C passed.
///
/// # Safety
///
/// `cancel` is NULL or a handle that is valid for `'a`.
#[inline]
pub(super) unsafe fn bounds<'a>(
    timeout_ms: i64,
    cancel: *const quorate_cancel,
) -> FfiResult<Bounds<'a>> {
    let deadline = match timeout_ms {
        QUORATE_TIMEOUT_DEFAULT => None,
        QUORATE_TIMEOUT_NONE => Some(Deadline::NONE),
        _ => match u64::try_from(timeout_ms) {
            Ok(ms) => Some(Deadline::after(Duration::from_millis(ms))),
            Err(_) => {
                return Err(Failure::misuse(format!(
                    "the timeout is {timeout_ms} ms; it must be 0 or more, or -1 for the configured timeout"
                )));
            }
        },
    };
    // SAFETY: guaranteed by the caller.
    let cancel = unsafe { cancel.as_ref() }.map(|cancel| &cancel.handle);
    if let Some(cancel) = cancel {
        cancel.begin_grace();
    }
    Ok(Bounds { deadline, cancel })
}

/// Creates a handle that can be passed to calls.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_new(
    out_cancel: *mut *mut quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cancel, "out_cancel"), || {
        Ok(give(quorate_cancel {
            handle: CancelHandle::lent(),
        }))
    })
}

/// Returns true to cancel the call that waits on this thread.
///
/// Called on the thread of a call that uses the cancel handle, between two waits: after one of the application's signal
/// handlers has interrupted the wait, and every half second. It must not use the connection of the call.
pub type quorate_interrupt_fn = Option<unsafe extern "C" fn(user_data: *mut c_void) -> bool>;

/// Creates a handle that calls `ask` to find out whether to cancel, for programs whose signal handlers only set a flag.
/// Once `ask` has returned true, the handle is fired and stays fired. A call that need not wait does not call `ask`,
/// and costs no more than one without a handle. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_new_interrupt(
    ask: quorate_interrupt_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_cancel: *mut *mut quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, Out(out_cancel, "out_cancel"), || {
        let ask = ask.ok_or_else(|| Failure::null("ask"))?;
        Ok(give(quorate_cancel {
            handle: CancelHandle::asking(Box::new(move |handle, is_requested| {
                !pause_to_ask(handle, is_requested) && user.call(|data| ask(data)) == Some(true)
            })),
        }))
    })
}

/// Creates another handle to the same object: firing one fires both.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_clone(
    cancel: *const quorate_cancel,
    out_cancel: *mut *mut quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_cancel, "out_cancel"), || {
        let handle = borrow(cancel, "cancel")?.handle.clone();
        Ok(give(quorate_cancel { handle }))
    })
}

/// Cancels all calls that use the handle. Never blocks, and may be called any number of times.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_fire(
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(cancel, "cancel")?.handle.cancel();
        Ok(())
    })
}

/// Waits until the handle is fired. This is for a dial callback that connects on another thread, which fires the handle
/// when it is done or out of time.
///
/// On the thread of such a callback, it returns `QUORATE_STATUS_CLOSED` or `QUORATE_STATUS_CANCELLED` as soon as the
/// connection is no longer needed, for example because the pool is being closed. The callback should then fail at once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_wait(
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        Ok(wait_in_dial(&borrow(cancel, "cancel")?.handle)?)
    })
}

/// Reports whether the handle was fired. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_is_fired(cancel: *const quorate_cancel) -> bool {
    answer(false, || {
        cancel.as_ref().map(|cancel| cancel.handle.is_cancelled())
    })
}

/// Frees a handle. Calls that use it continue, and can then be cancelled only through a clone of it. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_free(cancel: *mut quorate_cancel) {
    free(cancel)
}
