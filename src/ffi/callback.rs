//! Callbacks
//!
//! Threads of the library may call a callback until its `destroy` function has been called, which may be a moment after
//! its pool was closed. If your code cannot be called after some point, as in an interpreter that shuts down, revoke
//! its callbacks before that point.

use std::collections::BTreeMap;
use std::ffi::c_void;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::error::{Error, ErrorKind};
use crate::ffi::boundary::boundary;
use crate::ffi::cancel::bounds;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::process::PerProcess;
use crate::thread::on_own_stack;

/// Called once with `user_data`, when the library will no longer call the callback that the data belongs to.
/// `NULL` if there is nothing to do.
pub type quorate_destroy_fn = Option<unsafe extern "C" fn(user_data: *mut c_void)>;

/// The callbacks that have the same destroy function, and are revoked together.
#[derive(Default)]
struct Group {
    is_revoked: AtomicBool,
    running: AtomicUsize,
}

/// The groups that are not revoked, by the address of their destroy function.
static GROUPS: PerProcess<Mutex<BTreeMap<usize, Weak<Group>>>> = PerProcess::new();

impl Group {
    fn of(destroy: usize) -> Arc<Group> {
        let mut groups = GROUPS.get().lock();
        if let Some(group) = groups.get(&destroy).and_then(Weak::upgrade) {
            return group;
        }
        groups.retain(|_, group| group.strong_count() > 0);
        let group = Arc::default();
        groups.insert(destroy, Arc::downgrade(&group));
        group
    }
}

/// The data of a callback. Dropping it calls the destroy function, so that is called exactly once, even if
/// the object that needed the callback could not be made.
pub(super) struct UserData {
    pointer: *mut c_void,
    destroy: quorate_destroy_fn,
    group: Option<Arc<Group>>,
}

// SAFETY: the header requires that any thread may use a callback and its data, and several threads at once.
unsafe impl Send for UserData {}
// SAFETY: as above.
unsafe impl Sync for UserData {}

impl UserData {
    pub(super) fn new(pointer: *mut c_void, destroy: quorate_destroy_fn) -> Self {
        UserData {
            pointer,
            destroy,
            group: destroy.map(|destroy| Group::of(destroy as usize)),
        }
    }

    pub(super) fn pointer(&self) -> *mut c_void {
        self.pointer
    }

    /// Runs a callback with the data. Returns `None` if it was revoked.
    pub(super) fn call<R>(&self, callback: impl FnOnce(*mut c_void) -> R) -> Option<R> {
        let callback = |data| on_own_stack(|| callback(data));
        let Some(group) = &self.group else {
            return Some(callback(self.pointer));
        };
        // Counted first: either this thread sees the revocation, or the thread that revokes sees this call.
        group.running.fetch_add(1, SeqCst);
        let result = (!group.is_revoked.load(SeqCst)).then(|| callback(self.pointer));
        group.running.fetch_sub(1, SeqCst);
        result
    }
}

impl Drop for UserData {
    fn drop(&mut self) {
        if let Some(destroy) = self.destroy {
            // SAFETY: the header's rules: the function accepts the data that it was registered with.
            self.call(|data| unsafe { destroy(data) });
        }
    }
}

/// Revokes all callbacks that this process has registered so far with this `destroy` function, and waits for those that
/// are running. The library never calls them again, nor `destroy` for them. From then on, log messages and events are
/// dropped, dialling and node stores fail, and load balancing chooses the first instance.
///
/// Returns `QUORATE_STATUS_TIMEOUT` if a callback still runs after `timeout_ms`; all are revoked nevertheless.
/// `QUORATE_TIMEOUT_DEFAULT` means no limit. Do not call it from one of these callbacks.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_callbacks_revoke(
    destroy: quorate_destroy_fn,
    timeout_ms: i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let destroy = destroy.ok_or_else(|| Failure::null("destroy"))?;
        let deadline = bounds(timeout_ms, std::ptr::null())?.deadline;
        let group = GROUPS.get().lock().remove(&(destroy as usize));
        let Some(group) = group.as_ref().and_then(Weak::upgrade) else {
            return Ok(());
        };
        group.is_revoked.store(true, SeqCst);
        while group.running.load(SeqCst) > 0 {
            if deadline.is_some_and(Deadline::has_passed) {
                let text = "a revoked callback is still running";
                return Err(Error::new(ErrorKind::Timeout, text).into());
            }
            // A program does this once, so callbacks do not pay for a way to wake it.
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    })
}
