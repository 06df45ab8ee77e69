//! The program's side of the shared memory through which a node calls its SQL functions. `engine/src/requests/mailbox.c` does the
//! work.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_void};
use std::ptr::{self, NonNull};

use crate::embedded::linux;
use crate::embedded::node::engine::calls;

pub(crate) struct Mailbox {
    handle: NonNull<c_void>,
    /// `MAILBOX_SIZE` bytes, which have a call and then its answer.
    pub(crate) bytes: *mut u8,
}

// SAFETY: the engine binds a mailbox to no thread, and `&mut self` keeps two threads from using it at once.
unsafe impl Send for Mailbox {}

impl Mailbox {
    /// Returns `None` if the file is no mailbox of this process's engine.
    pub(crate) fn open(file: c_int) -> Option<Mailbox> {
        linux::require().ok()?;
        let mut bytes = ptr::null_mut();
        // SAFETY: it checks the file, and does not keep it.
        let handle = NonNull::new(unsafe { calls::mailbox_open(file, &mut bytes) })?;
        Some(Mailbox { handle, bytes })
    }

    /// Precedes an answer by the socket. If its call has come that way too, the node may put the next ones here.
    pub(crate) fn listen(&mut self) {
        // SAFETY: the mailbox is open.
        unsafe { calls::mailbox_listen(self.handle.as_ptr()) }
    }

    /// Hands over the answer that is owed, and reports whether another call has come. Waits for 2 ms at most.
    pub(crate) fn next(&mut self) -> bool {
        // SAFETY: the mailbox is open.
        unsafe { calls::mailbox_next(self.handle.as_ptr()) }
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        // SAFETY: nothing uses it again.
        unsafe { calls::mailbox_close(self.handle.as_ptr()) }
    }
}
