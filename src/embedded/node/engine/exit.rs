//! The end of a forked child whose parent has run a node.
//!
//! When a process exits, the destructor of libuv joins the threads of libuv's pool. A forked child has none of these
//! threads, and crashes there, even if it has never used the library. So an exit handler, which runs before the
//! destructors of libraries, gives the child a living pool first.
//!
//! Children that end with `_exit`, or that start another program, run neither.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_uint, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::thread::with_signals_blocked;

/// `UV_WORK` of `uv.h`: the type of a request to the pool.
const WORK: c_uint = 7;
/// `UV_RUN_DEFAULT` of `uv.h`: run the loop until it has nothing to do.
const RUN_DEFAULT: c_uint = 0;

/// A function that the pool runs.
type WorkFunction = extern "C" fn(*mut c_void);
/// A function that the loop runs after it, with the result.
type DoneFunction = extern "C" fn(*mut c_void, c_int);

/// The functions of the libuv that libdqlite uses.
pub(crate) struct Uv {
    loop_size: unsafe extern "C" fn() -> usize,
    request_size: unsafe extern "C" fn(c_uint) -> usize,
    init: unsafe extern "C" fn(*mut c_void) -> c_int,
    queue:
        unsafe extern "C" fn(*mut c_void, *mut c_void, WorkFunction, Option<DoneFunction>) -> c_int,
    run: unsafe extern "C" fn(*mut c_void, c_uint) -> c_int,
}

impl Uv {
    /// Looks up the functions through libdqlite, which is linked with libuv.
    pub(crate) fn look_up(library: &'static libloading::Library) -> Option<Uv> {
        // SAFETY: the types are those of `uv.h`; the library is never unloaded.
        unsafe {
            Some(Uv {
                loop_size: *library.get(b"uv_loop_size\0").ok()?,
                request_size: *library.get(b"uv_req_size\0").ok()?,
                init: *library.get(b"uv_loop_init\0").ok()?,
                queue: *library.get(b"uv_queue_work\0").ok()?,
                run: *library.get(b"uv_run\0").ok()?,
            })
        }
    }

    /// Lets the pool do some work, for which libuv starts the threads if this process has none. The loop needs a few
    /// descriptors: without them, nothing changes.
    fn use_pool(&self) {
        // SAFETY: both objects have the sizes that libuv gives, and the alignment of any C type. They are never freed.
        // The request is queued on a loop that was set up, and the loop runs on this thread only.
        unsafe {
            let events = libc::calloc(1, (self.loop_size)());
            let request = libc::calloc(1, (self.request_size)(WORK));
            if events.is_null() || request.is_null() || (self.init)(events) != 0 {
                return;
            }
            if (self.queue)(events, request, do_nothing, None) == 0 {
                (self.run)(events, RUN_DEFAULT);
            }
        }
    }
}

extern "C" fn do_nothing(_request: *mut c_void) {}

static UV: OnceLock<&'static Uv> = OnceLock::new();

/// Whether this process is a child of the one that called [`let_children_exit`]. libuv resets its pool in the same
/// children: those of `fork`, not of a bare `clone`.
static IS_CHILD: AtomicBool = AtomicBool::new(false);

/// Makes children that are forked from now on exit without a crash.
pub(crate) fn let_children_exit(uv: &'static Uv) {
    if UV.set(uv).is_ok() {
        // SAFETY: the handlers are functions of this library. glibc forgets the first if it unloads the library, and
        // calls the second at that moment; musl unloads none.
        unsafe {
            libc::pthread_atfork(None, None, Some(note_fork));
            libc::atexit(renew_pool);
        }
    }
}

extern "C" fn note_fork() {
    IS_CHILD.store(true, Ordering::Relaxed);
}

extern "C" fn renew_pool() {
    if IS_CHILD.load(Ordering::Relaxed)
        && let Some(uv) = UV.get()
    {
        with_signals_blocked(|| uv.use_pool());
    }
}
