//! Signal handlers in Python
//!
//! Python runs a signal handler within the `ask` callback of `quorate_cancel_new_interrupt`. These functions let that handler
//! use the connection of the call that it has interrupted.

use std::time::Duration;

use crate::ffi::bindings::suspended::complete;
use crate::ffi::boundary::{borrow, boundary};
use crate::ffi::cancel::quorate_cancel;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::net::deadline::Deadline;

/// Schedules one extra call of the `ask` callback of a handle from `quorate_cancel_new_interrupt`. The first call that
/// is waiting with this handle once `delay_ms` have passed runs the callback. If there are several requests, the
/// earliest time applies. This lets a binding run its own code on a waiting thread. Never blocks. Returns
/// `QUORATE_STATUS_MISUSE` for a handle without such a callback.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_ask(
    cancel: *const quorate_cancel,
    delay_ms: u32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let handle = &borrow(cancel, "cancel")?.handle;
        if !handle.asks() {
            return Err(Failure::misuse(
                "the cancel handle has no interrupt callback; create it with quorate_cancel_new_interrupt",
            ));
        }
        handle.ask_at(Deadline::after(Duration::from_millis(delay_ms.into())));
        Ok(())
    })
}

/// Puts off the `ask` callback of a handle from `quorate_cancel_new_interrupt` until `grace_ms` have passed since a
/// function was last given the handle. A shorter call then ends before the application handles a signal, so that the
/// handler can use its connection. `quorate_cancel_ask` is not put off. Use such a handle for one call at a time. Does
/// nothing for a handle without that callback.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_set_grace(
    cancel: *const quorate_cancel,
    grace_ms: u32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let handle = &borrow(cancel, "cancel")?.handle;
        handle.set_grace(Duration::from_millis(grace_ms.into()));
        Ok(())
    })
}

/// For the `ask` callback of a handle that was given a grace period, even one of 0: completes the call that is waiting beneath
/// it, so that the callback can use its connection. That call has its outputs at once, and returns after the callback. Its
/// timeout and `cancel` still apply. Meanwhile only `quorate_cancel_ask` has a callback run, which is that of `instead`.
///
/// Returns `QUORATE_STATUS_MISUSE`, and does nothing, unless the call is one of a session or a cursor, a ping, or is about
/// notifications. It also returns that if the call is still waiting after about `patience_ms`, for which 0 is no limit.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_complete(
    cancel: *const quorate_cancel,
    instead: *const quorate_cancel,
    patience_ms: u32,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        complete(
            &borrow(cancel, "cancel")?.handle,
            &borrow(instead, "instead")?.handle,
            match patience_ms {
                0 => Deadline::NONE,
                _ => Deadline::after(Duration::from_millis(patience_ms.into())),
            },
        )
    })
}
