//! The interface of the C code in `engine/src`, which is part of the libdqlite that this project builds.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::fs::File;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Quota, cache_of_tests};
use crate::dqlite::wire::extensions::AUTOMATIC_QUOTA;
use crate::embedded::node::engine::version::Version;
use crate::embedded::node::loadable::{Loadable, RawLoadable};
use crate::embedded::node::patches::failure::Failure;
use crate::embedded::node::patches::messages::{CALLS, Calls, Filter};
use crate::embedded::node::patches::watch::{self, Watcher};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};

/// That of `engine/src/requests/loadable.c`.
const FAULT_SIZE: usize = 512;

type Tell = unsafe extern "C" fn(*const Failure, *const c_char);

/// # Safety
///
/// `failure` must be valid, and `cause` must end with a NUL.
unsafe extern "C" fn tell(failure: *const Failure, cause: *const c_char) {
    // SAFETY: guaranteed by the caller.
    let (failure, cause) = unsafe { (&*failure, CStr::from_ptr(cause).to_string_lossy()) };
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

type Warn = unsafe extern "C" fn(*const c_char);

/// # Safety
///
/// `text` must end with a NUL.
unsafe extern "C" fn warn(text: *const c_char) {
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

/// The functions of `engine/src/node.c`.
pub(crate) struct Functions {
    attach: unsafe extern "C" fn(*mut c_void, *const c_char, bool) -> *mut c_void,
    /// The engine of an earlier release does not have it.
    set_filter: Option<unsafe extern "C" fn(*mut c_void, &'static Calls, *const Arc<dyn Filter>)>,
    /// Nor this.
    on_failure: Option<unsafe extern "C" fn(*mut c_void, Tell, *const Failure)>,
    /// Nor this.
    is_asked_to_vote: Option<unsafe extern "C" fn(*mut c_void) -> bool>,
    /// Nor this.
    pages: Option<unsafe extern "C" fn(*mut c_void) -> c_int>,
    /// Nor this.
    watch: Option<unsafe extern "C" fn(*mut c_void, &'static watch::Calls, watch::Context, bool)>,
    /// Nor this.
    last_heard: Option<unsafe extern "C" fn(*mut c_void) -> u64>,
    /// Nor this.
    advance_unless_heard: Option<unsafe extern "C" fn(*mut c_void, u64, u64)>,
    /// Nor these two.
    set_quota: Option<unsafe extern "C" fn(*mut c_void, u64)>,
    has_account: bool,
    describe: Option<unsafe extern "C" fn(*mut c_void, watch::Describe)>,
    use_disk: Option<unsafe extern "C" fn(*mut c_void, u64, u64) -> bool>,
    set_kept_log: Option<unsafe extern "C" fn(*mut c_void, usize)>,
    withhold: Option<unsafe extern "C" fn(*mut c_void, bool)>,
    try_loadables:
        Option<unsafe extern "C" fn(*const RawLoadable, usize, *mut [u8; FAULT_SIZE]) -> usize>,
    set_loadables: Option<unsafe extern "C" fn(*mut c_void, *const RawLoadable, usize) -> bool>,
    detach: unsafe extern "C" fn(*mut c_void),
    set_snapshot_params: unsafe extern "C" fn(*mut c_void, c_uint, c_uint),
    advance_clock: unsafe extern "C" fn(*mut c_void, u64),
    silence: unsafe extern "C" fn(*mut c_void) -> u64,
    version: CString,
}

impl Functions {
    pub(super) fn look_up(
        library: &'static libloading::Library,
        (major, minor, release): Version,
    ) -> Option<Functions> {
        // SAFETY: the types are those of `engine/src/node.c`, and the library is never unloaded.
        unsafe {
            if let Ok(set) =
                library.get::<unsafe extern "C" fn(Warn)>(b"quorate_engine_on_warning\0")
            {
                set(warn);
            }
            Some(Functions {
                attach: *library.get(b"quorate_engine_attach\0").ok()?,
                set_filter: library
                    .get(b"quorate_engine_set_filter\0")
                    .ok()
                    .map(|found| *found),
                on_failure: library
                    .get(b"quorate_engine_on_failure\0")
                    .ok()
                    .map(|found| *found),
                is_asked_to_vote: library
                    .get(b"quorate_engine_is_asked_to_vote\0")
                    .ok()
                    .map(|found| *found),
                pages: (library.get(b"quorate_engine_pages\0").ok()).map(|found| *found),
                watch: (library.get(b"quorate_engine_watch\0").ok()).map(|found| *found),
                last_heard: (library.get(b"quorate_engine_last_heard\0").ok()).map(|found| *found),
                advance_unless_heard: (library.get(b"quorate_engine_advance_unless_heard\0").ok())
                    .map(|found| *found),
                set_quota: (library.get(b"quorate_engine_set_quota\0").ok()).map(|found| *found),
                has_account: library.get::<*const ()>(b"quorate_engine_claim\0").is_ok(),
                describe: (library.get(b"quorate_engine_describe\0").ok()).map(|found| *found),
                use_disk: (library.get(b"quorate_engine_use_disk\0").ok()).map(|found| *found),
                set_kept_log: (library.get(b"quorate_engine_set_kept_log\0").ok())
                    .map(|found| *found),
                withhold: (library.get(b"quorate_engine_withhold\0").ok()).map(|found| *found),
                try_loadables: (library.get(b"quorate_engine_try_loadables\0").ok())
                    .map(|found| *found),
                set_loadables: (library.get(b"quorate_engine_set_loadables\0").ok())
                    .map(|found| *found),
                detach: *library.get(b"quorate_engine_detach\0").ok()?,
                set_snapshot_params: *library.get(b"quorate_engine_set_snapshot_params\0").ok()?,
                advance_clock: *library.get(b"quorate_engine_advance_clock\0").ok()?,
                silence: *library.get(b"quorate_engine_silence\0").ok()?,
                version: CString::new(format!("{major}.{minor}.{release}")).ok()?,
            })
        }
    }

    pub(super) fn has_limits(&self) -> bool {
        self.set_quota.is_some()
    }

    pub(super) fn has_disk(&self) -> bool {
        self.use_disk.is_some() && cfg!(target_pointer_width = "64")
    }

    pub(super) fn has_loadables(&self) -> bool {
        self.try_loadables.is_some()
    }

    /// Calls the entry points on a connection without a database.
    pub(super) fn try_loadables(&self, all: &[&'static Loadable]) -> Result<()> {
        let raw: Vec<_> = all.iter().map(|one| one.raw()).collect();
        let mut fault = [0; FAULT_SIZE];
        // SAFETY: the list has this length, and its pointers stay valid.
        let index = self
            .try_loadables
            .map(|function| unsafe { function(raw.as_ptr(), raw.len(), &raw mut fault) });
        let fault = CStr::from_bytes_until_nul(&fault).unwrap_or_default();
        match index.and_then(|index| all.get(index)) {
            Some(failed) => Err(failed.refusal(&fault.to_string_lossy())),
            None => Ok(()),
        }
    }

    pub(super) fn can_watch(&self) -> bool {
        self.watch.is_some()
    }

    /// # Safety
    ///
    /// `node` must be a node that is not started.
    pub(super) unsafe fn attach(
        &'static self,
        node: NonNull<c_void>,
        has_exact_values: bool,
        failure: &Arc<Failure>,
    ) -> Result<Node> {
        // SAFETY: the caller guarantees the node, and the text is copied.
        let patches =
            unsafe { (self.attach)(node.as_ptr(), self.version.as_ptr(), has_exact_values) };
        let no_memory = || Error::new(ErrorKind::Node, "cannot create the node: out of memory");
        let patches = NonNull::new(patches).ok_or_else(no_memory)?;
        // A node that is abandoned keeps it for ever.
        let failure = Arc::into_raw(Arc::clone(failure));
        if let Some(on_failure) = self.on_failure {
            // SAFETY: the node is not started, and only `detach` releases the failure.
            unsafe { on_failure(patches.as_ptr(), tell, failure) };
        }
        Ok(Node {
            functions: self,
            patches,
            failure,
        })
    }
}

/// The patches of one node. All copies are valid until one is detached.
#[derive(Clone, Copy)]
pub(crate) struct Node {
    functions: &'static Functions,
    patches: NonNull<c_void>,
    failure: *const Failure,
}

// SAFETY: the safe methods only make atomic reads and writes.
unsafe impl Send for Node {}

impl Node {
    /// # Safety
    ///
    /// The node must not be started, and `filter` must stay in its place while the node's thread runs.
    pub(super) unsafe fn set_filter(self, filter: &Arc<dyn Filter>) {
        if let Some(set) = self.functions.set_filter {
            // SAFETY: guaranteed by the caller.
            unsafe { set(self.patches.as_ptr(), &CALLS, filter) };
        }
    }

    /// # Safety
    ///
    /// As for [`set_filter`](Self::set_filter).
    pub(super) unsafe fn set_watcher(self, watcher: &Arc<dyn Watcher>, wants_totals: bool) {
        if let Some(set) = self.functions.watch {
            let calls = watch::calls(self.functions.has_limits(), self.functions.has_account);
            // SAFETY: guaranteed by the caller.
            unsafe { set(self.patches.as_ptr(), calls, watcher, wants_totals) };
        }
        if let Some(set) = self.functions.describe {
            // SAFETY: as above. It gets the same watcher.
            unsafe { set(self.patches.as_ptr(), watch::describe) };
        }
    }

    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn set_quota(self, quota: Option<Quota>) {
        let option = match quota {
            None => 0,
            Some(Quota::Automatic) => AUTOMATIC_QUOTA,
            Some(Quota::Bytes(bytes)) => bytes,
        };
        if let Some(set) = self.functions.set_quota {
            // SAFETY: guaranteed by the caller.
            unsafe { set(self.patches.as_ptr(), option) };
        }
    }

    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn use_disk(self, (index, term): (u64, u64)) -> bool {
        // SAFETY: guaranteed by the caller.
        let is_used = (self.functions.use_disk)
            .is_some_and(|set| unsafe { set(self.patches.as_ptr(), index, term) });
        if let Some((set, bytes)) = self.functions.set_kept_log.zip(cache_of_tests()) {
            // SAFETY: as above.
            unsafe { set(self.patches.as_ptr(), bytes) };
        }
        is_used
    }

    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn set_loadables(self, all: &[&'static Loadable]) -> bool {
        let raw: Vec<_> = all.iter().map(|one| one.raw()).collect();
        // SAFETY: guaranteed by the caller. The list is copied, and its pointers stay valid.
        (self.functions.set_loadables)
            .is_some_and(|set| unsafe { set(self.patches.as_ptr(), raw.as_ptr(), raw.len()) })
    }

    pub(super) fn can_filter(self) -> bool {
        self.functions.set_filter.is_some()
    }

    pub(super) fn set_snapshot_params(self, threshold: u32, trailing: u32) {
        // SAFETY: the patches are not detached, and any thread may call this.
        unsafe { (self.functions.set_snapshot_params)(self.patches.as_ptr(), threshold, trailing) }
    }

    pub(super) fn last_heard(self) -> u64 {
        let function = self.functions.last_heard;
        // SAFETY: as above.
        function.map_or(0, |function| unsafe { function(self.patches.as_ptr()) })
    }

    pub(super) fn advance_clock(self, by: Duration, heard: u64) {
        let by = u64::try_from(by.as_millis()).unwrap_or(0);
        match self.functions.advance_unless_heard {
            // SAFETY: as above.
            Some(function) => unsafe { function(self.patches.as_ptr(), heard, by) },
            // SAFETY: as above.
            None => unsafe { (self.functions.advance_clock)(self.patches.as_ptr(), by) },
        }
    }

    pub(super) fn is_asked_to_vote(self) -> bool {
        let function = self.functions.is_asked_to_vote;
        // SAFETY: as above.
        function.is_some_and(|function| unsafe { function(self.patches.as_ptr()) })
    }

    /// Returns a descriptor of the file with the node's pages. It is read-only, unless the system has no `/proc`.
    pub(super) fn pages(self) -> Option<OwnedFd> {
        // SAFETY: as above.
        let own = unsafe { self.functions.pages?(self.patches.as_ptr()) };
        // SAFETY: the descriptor is open until the patches are detached.
        let borrowed = (own >= 0).then(|| unsafe { BorrowedFd::borrow_raw(own) })?;
        let reopened = File::open(format!("/proc/thread-self/fd/{own}"));
        (reopened
            .map(OwnedFd::from)
            .or_else(|_| borrowed.try_clone_to_owned()))
        .ok()
    }

    pub(super) fn withhold(self, is_withheld: bool) {
        if let Some(withhold) = self.functions.withhold {
            // SAFETY: as above.
            unsafe { withhold(self.patches.as_ptr(), is_withheld) };
        }
    }

    pub(super) fn silence(self) -> Duration {
        // SAFETY: as above.
        Duration::from_millis(unsafe { (self.functions.silence)(self.patches.as_ptr()) })
    }

    /// # Safety
    ///
    /// The node's thread must have ended or never have run, and no copy may be used again.
    pub(super) unsafe fn detach(self) {
        // SAFETY: guaranteed by the caller. `attach` has made the pointer.
        unsafe {
            (self.functions.detach)(self.patches.as_ptr());
            drop(Arc::from_raw(self.failure));
        }
    }
}
