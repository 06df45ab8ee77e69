//! The program's side of the shared memory through which a node calls its SQL functions. `engine/src/requests/mailbox.c` does the
//! work.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_void};
use std::ptr::{self, NonNull};

use crate::embedded::node::engine::library::Library;
use crate::embedded::node::reader::{Found, look_up_once};
use crate::lock::Mutex;
use crate::net::call::Call;

#[derive(Clone, Copy)]
struct Functions {
    open: unsafe extern "C" fn(c_int, &mut *mut u8) -> *mut c_void,
    listen: unsafe extern "C" fn(*mut c_void),
    next: unsafe extern "C" fn(*mut c_void) -> bool,
    close: unsafe extern "C" fn(*mut c_void),
}

impl Functions {
    fn look_up() -> Option<Functions> {
        let library = Library::open_for_reading()?;
        // SAFETY: the types are those of `mailbox.h`, and the library is never unloaded.
        unsafe {
            Some(Functions {
                open: *library.get(b"quorate_engine_mailbox_open\0").ok()?,
                listen: *library.get(b"quorate_engine_mailbox_listen\0").ok()?,
                next: *library.get(b"quorate_engine_mailbox_next\0").ok()?,
                close: *library.get(b"quorate_engine_mailbox_close\0").ok()?,
            })
        }
    }
}

pub(crate) struct Mailbox {
    functions: Functions,
    handle: NonNull<c_void>,
    /// `MAILBOX_SIZE` bytes, which have a call and then its answer.
    pub(crate) bytes: *mut u8,
}

// SAFETY: the engine binds a mailbox to no thread, and `&mut self` keeps two threads from using it at once.
unsafe impl Send for Mailbox {}

impl Mailbox {
    /// Returns `None` if the file is no mailbox of this process's engine, or if that cannot be loaded within the call.
    pub(crate) fn open(file: c_int, call: &Call<'_>) -> Option<Mailbox> {
        static FOUND: Found<Functions> = Mutex::new(None);
        let functions = look_up_once(&FOUND, Functions::look_up, call)?;
        let mut bytes = ptr::null_mut();
        // SAFETY: it checks the file, and does not keep it.
        let handle = NonNull::new(unsafe { (functions.open)(file, &mut bytes) })?;
        Some(Mailbox {
            functions,
            handle,
            bytes,
        })
    }

    /// Precedes an answer by the socket. If its call has come that way too, the node may put the next ones here.
    pub(crate) fn listen(&mut self) {
        // SAFETY: the mailbox is open.
        unsafe { (self.functions.listen)(self.handle.as_ptr()) }
    }

    /// Hands over the answer that is owed, and reports whether another call has come. Waits for 2 ms at most.
    pub(crate) fn next(&mut self) -> bool {
        // SAFETY: the mailbox is open.
        unsafe { (self.functions.next)(self.handle.as_ptr()) }
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        // SAFETY: nothing uses it again.
        unsafe { (self.functions.close)(self.handle.as_ptr()) }
    }
}
