//! Mailboxes
//!
//! These functions are for the Python package. The node of an embedded database calls its user-defined functions over a
//! socket, and those that follow each other quickly through a mailbox in shared memory. One thread at a time may use a
//! mailbox.

use std::ptr::null_mut;

use crate::dqlite::wire::extensions::MAILBOX_SIZE;
use crate::embedded::node::mailbox::Mailbox;
use crate::ffi::boundary::{answer, free, give};
use crate::ffi::cancel::quorate_cancel;
use crate::lock::Mutex;
use crate::net::cancel::CancelHandle;

/// The program's side of a mailbox.
pub struct quorate_mailbox {
    inner: Mutex<(Mailbox, Option<CancelHandle>)>,
}

/// The bytes of a mailbox.
pub const QUORATE_MAILBOX_SIZE: usize = 16376;
const _: () = assert!(QUORATE_MAILBOX_SIZE == MAILBOX_SIZE);

/// Maps the file that a node has sent, which the caller closes. Returns NULL if that is not possible. All calls then take
/// the socket.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_mailbox_open(descriptor: i32) -> *mut quorate_mailbox {
    answer(null_mut(), || {
        let inner = Mutex::new((Mailbox::open(descriptor)?, None));
        Some(give(quorate_mailbox { inner }))
    })
}

/// Returns the bytes that have each call, and get its answer. They belong to the mailbox. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_mailbox_bytes(
    mailbox: *const quorate_mailbox,
) -> *mut std::ffi::c_void {
    answer(null_mut(), || {
        Some(mailbox.as_ref()?.inner.try_lock()?.0.bytes.cast())
    })
}

/// Must precede each answer by the socket, which `quorate_mailbox_next` must follow. `cancel` is the handle of the
/// statement, and may be NULL. Does nothing for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_mailbox_listen(
    mailbox: *const quorate_mailbox,
    cancel: *const quorate_cancel,
) {
    answer((), || {
        let (mailbox, of_statement) = &mut *mailbox.as_ref()?.inner.try_lock()?;
        *of_statement = cancel.as_ref().map(|cancel| cancel.handle.clone());
        mailbox.listen();
        Some(())
    })
}

/// Hands over the answer to the last call of the mailbox, and waits up to 2 ms for another. Returns 1 if the bytes have
/// one, and 0 if the next will take the socket. Returns -1 for NULL, and if the statement is cancelled: nothing was
/// handed over then, and the caller must close the socket.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_mailbox_next(mailbox: *const quorate_mailbox) -> i32 {
    answer(-1, || {
        let (mailbox, cancel) = &mut *mailbox.as_ref()?.inner.try_lock()?;
        let is_cancelled = cancel.as_ref().is_some_and(CancelHandle::is_cancelled);
        (!is_cancelled).then(|| mailbox.next().into())
    })
}

/// Frees a mailbox. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_mailbox_free(mailbox: *mut quorate_mailbox) {
    free(mailbox)
}
