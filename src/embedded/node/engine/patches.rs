//! The state that our C code in `engine/src` adds to one node of dqlite: its `struct patches`.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_void};
use std::fs::File;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Quota, cache_of_tests};
use crate::dqlite::wire::extensions::AUTOMATIC_QUOTA;
use crate::embedded::node::engine::calls;
use crate::embedded::node::engine::failure::Failure;
use crate::embedded::node::engine::messages::{self, Filter};
use crate::embedded::node::engine::watch::{self, Watcher};
use crate::embedded::node::loadable::Loadable;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};

/// # Safety
///
/// `failure` must point to a [`Failure`], and `cause` must end with a NUL.
unsafe extern "C" fn tell(failure: *const c_void, cause: *const c_char) {
    // SAFETY: guaranteed by the caller.
    let (failure, cause) = unsafe {
        (
            &*failure.cast::<Failure>(),
            CStr::from_ptr(cause).to_string_lossy(),
        )
    };
    // dqlite's file system reports the lack of a descriptor as one of memory.
    let refused = std::fs::File::open("/")
        .err()
        .filter(|error| matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)));
    failure.fail(match (refused, cause.is_empty()) {
        (Some(error), _) => format!("raft cannot continue ({error})"),
        (None, true) => {
            "raft cannot continue, because it is out of memory or because its log contradicts the leader's"
                .into()
        }
        (None, false) => format!("raft cannot continue ({cause})"),
    });
}

/// # Safety
///
/// `text` must end with a NUL.
pub(super) unsafe extern "C" fn warn(text: *const c_char) {
    // SAFETY: guaranteed by the caller.
    let text = unsafe { CStr::from_ptr(text) }
        .to_string_lossy()
        .into_owned();
    let line = format!("quorate: {text}\n");
    // The program's logger may wait for the node.
    let tell = move || log::warn!(target: "quorate", "{text}");
    if start_thread("quorate-warn", "for a warning", tell).is_err() {
        // The memory may be used up, which is what some warnings say. There is no other place to tell of a failure.
        let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    }
}

fn no_memory() -> Error {
    Error::new(ErrorKind::Node, "cannot create the node: out of memory")
}

/// What a node has from its start on.
pub(crate) struct Setup<'a> {
    /// Whether each value is sent as it is stored.
    pub(crate) has_exact_values: bool,
    pub(crate) loadables: &'a [&'static Loadable],
    pub(crate) is_withheld: bool,
    /// Whether the watcher gets the figures that only metrics need.
    pub(crate) wants_totals: bool,
}

/// What a node calls on its own threads. The engine has pointers to the fields.
pub(crate) struct Callbacks {
    pub(crate) filter: Arc<dyn Filter>,
    pub(crate) watcher: Arc<dyn Watcher>,
    pub(crate) failure: Arc<Failure>,
}

/// The patches of one node. All copies are valid until one is detached.
#[derive(Clone, Copy)]
pub(crate) struct Patches(NonNull<c_void>);

// SAFETY: the safe methods only make atomic reads and writes.
unsafe impl Send for Patches {}

impl Patches {
    /// # Safety
    ///
    /// `node` must be a node that is not started, and must not be destroyed before [`detach`](Self::detach).
    pub(super) unsafe fn attach(
        node: NonNull<c_void>,
        version: &CStr,
        setup: &Setup<'_>,
    ) -> Result<Patches> {
        // SAFETY: the caller guarantees the node, and the text is copied.
        let patches =
            unsafe { calls::attach(node.as_ptr(), version.as_ptr(), setup.has_exact_values) };
        NonNull::new(patches).map(Patches).ok_or_else(no_memory)
    }

    /// # Safety
    ///
    /// The node must not be started, and `callbacks` must stay in their place while its threads run.
    pub(super) unsafe fn set_up(self, setup: &Setup<'_>, callbacks: &Callbacks) -> Result<()> {
        let patches = self.0.as_ptr();
        let loadables: Vec<_> = setup.loadables.iter().map(|one| one.raw()).collect();
        let (filter, watcher) = (
            ptr::from_ref(&callbacks.filter),
            ptr::from_ref(&callbacks.watcher),
        );
        // SAFETY: guaranteed by the caller. Each table of calls comes with the context that it expects. The list of loadables is
        // copied, and its pointers stay valid.
        unsafe {
            calls::on_failure(patches, tell, Arc::as_ptr(&callbacks.failure).cast());
            if !loadables.is_empty()
                && !calls::set_loadables(patches, loadables.as_ptr().cast(), loadables.len())
            {
                return Err(no_memory());
            }
            calls::withhold(patches, setup.is_withheld);
            calls::watch(
                patches,
                ptr::from_ref(&watch::CALLS).cast(),
                watcher.cast(),
                setup.wants_totals,
            );
            calls::describe(patches, watch::describe);
            calls::set_filter(
                patches,
                ptr::from_ref(&messages::CALLS).cast(),
                filter.cast(),
            );
        }
        Ok(())
    }

    /// Returns the bytes of data for which `storage=disk` would be safe, for a node that is not started.
    pub(crate) fn safe_on_disk(self) -> u64 {
        // SAFETY: the patches are not detached.
        unsafe { calls::safe_on_disk(self.0.as_ptr()) }
    }

    /// Gives `storage=disk` to a node that is not started, and reports whether the system allows that. Its log is known to be
    /// committed up to `index`, since `term`.
    pub(crate) fn use_disk(self, (index, term): (u64, u64)) -> bool {
        // SAFETY: the patches are not detached.
        unsafe {
            let is_used = calls::use_disk(self.0.as_ptr(), index, term);
            if let Some(bytes) = cache_of_tests() {
                calls::set_kept_log(self.0.as_ptr(), bytes);
            }
            is_used
        }
    }

    /// Sets the quota of a node that has its mode, and is not started. With `None`, it is all that the node has room for.
    pub(crate) fn set_quota(self, quota: Option<Quota>) {
        let option = match quota {
            None | Some(Quota::Automatic) => AUTOMATIC_QUOTA,
            Some(Quota::Bytes(bytes)) => bytes,
        };
        // SAFETY: the patches are not detached.
        unsafe { calls::set_quota(self.0.as_ptr(), option, quota.is_none()) }
    }

    /// Has the effect of `set_quota(None)` on a node that runs with the automatic quota.
    pub(crate) fn take_all_room(self) {
        // SAFETY: the patches are not detached.
        unsafe { calls::take_all_room(self.0.as_ptr()) }
    }

    /// Lets the size of the data decide on snapshots, for a node that is not started.
    pub(crate) fn follow_data(self) {
        // SAFETY: the patches are not detached.
        unsafe { calls::follow_data(self.0.as_ptr()) }
    }

    /// Returns a number that changes whenever the node hears a leader.
    pub(crate) fn last_heard(self) -> u64 {
        // SAFETY: the patches are not detached, and any thread may call this.
        unsafe { calls::last_heard(self.0.as_ptr()) }
    }

    /// Advances the clock by which raft measures its timeouts. The engine does that on its loop, and only if
    /// [`last_heard`](Self::last_heard) is still `heard` then: a leader that was heard since may have a new lease.
    pub(crate) fn advance_clock(self, by: Duration, heard: u64) {
        let by = u64::try_from(by.as_millis()).unwrap_or(0);
        // SAFETY: as above.
        unsafe { calls::advance_unless_heard(self.0.as_ptr(), heard, by) }
    }

    /// Reports whether a candidate has called since the node has last heard a leader.
    pub(crate) fn is_asked_to_vote(self) -> bool {
        // SAFETY: as above.
        unsafe { calls::is_asked_to_vote(self.0.as_ptr()) }
    }

    /// Returns for how long the node has not heard a leader.
    pub(crate) fn silence(self) -> Duration {
        // SAFETY: as above.
        Duration::from_millis(unsafe { calls::silence(self.0.as_ptr()) })
    }

    /// Returns a descriptor of the file with the node's pages. It is read-only, unless the system has no `/proc`.
    pub(crate) fn pages(self) -> Option<OwnedFd> {
        // SAFETY: as above.
        let own = unsafe { calls::pages(self.0.as_ptr()) };
        // SAFETY: the descriptor is open until the patches are detached.
        let borrowed = (own >= 0).then(|| unsafe { BorrowedFd::borrow_raw(own) })?;
        let reopened = File::open(format!("/proc/thread-self/fd/{own}"));
        (reopened
            .map(OwnedFd::from)
            .or_else(|_| borrowed.try_clone_to_owned()))
        .ok()
    }

    /// Lets clients open databases, if the node was withheld.
    pub(crate) fn serve(self) {
        // SAFETY: as above.
        unsafe { calls::withhold(self.0.as_ptr(), false) };
    }

    /// # Safety
    ///
    /// The node's thread must have ended or never have run, and no copy may be used again.
    pub(super) unsafe fn detach(self) {
        // SAFETY: guaranteed by the caller.
        unsafe { calls::detach(self.0.as_ptr()) };
    }
}
