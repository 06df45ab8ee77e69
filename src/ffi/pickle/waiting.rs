//! A statement in two steps, between which a signal handler can have its connection.
//!
//! The first sends it, and the second reads its answer. The interrupt callback runs during the wait between them, when nothing is
//! half done. If it needs the connection, it takes the second step itself, and the call beneath returns that result.

use std::cell::Cell;
use std::os::fd::{BorrowedFd, RawFd};
use std::rc::{Rc, Weak};

use rustix::event::PollFlags;

use crate::ffi::connection::quorate_connection;
use crate::ffi::pickle::{first_rows, quorate_pickled_query, with_query};
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::Inside;
use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::view::slice_mut;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;

/// What the second step needs. None of it is on the stack, which a greenlet may have swapped out.
pub(super) struct Sent {
    pub(super) inside: Inside<'static>,
    pub(super) query: &'static quorate_pickled_query,
    pub(super) out_rows: *mut *mut quorate_rows,
}

struct Waiting {
    connection: *const quorate_connection,
    sent: Cell<Option<Sent>>,
    result: Cell<Option<FfiResult<*mut quorate_rows>>>,
    /// Ends the wait, whose socket may be closed by then.
    taken_over: CancelHandle,
}

thread_local! {
    static INNERMOST: Cell<Weak<Waiting>> = const { Cell::new(Weak::new()) };
}

fn replace_innermost(next: Weak<Waiting>) -> Weak<Waiting> {
    (INNERMOST.try_with(|innermost| innermost.replace(next))).unwrap_or_default()
}

impl Sent {
    /// Waits for the answer on `socket`, and returns the rows after the first ones.
    ///
    /// # Safety
    ///
    /// The members and the pointers of the query are valid until this returns. `socket` is that of the connection.
    pub(super) unsafe fn wait(
        self,
        connection: &quorate_connection,
        (socket, deadline): (RawFd, Deadline),
        cancel: Option<&CancelHandle>,
    ) -> FfiResult<*mut quorate_rows> {
        let waiting = Rc::new(Waiting {
            connection,
            sent: Cell::new(Some(self)),
            result: Cell::new(None),
            taken_over: CancelHandle::new(),
        });
        let call = Call {
            closing: Some(&waiting.taken_over),
            ..Call::within(deadline, cancel)
        };
        let running = cancel.and_then(CancelHandle::enter);
        let outer = replace_innermost(Rc::downgrade(&waiting));
        // SAFETY: only the second step can close the socket, and it is not polled after that.
        let socket = unsafe { BorrowedFd::borrow_raw(socket) };
        // The second step meets a deadline or a cancel again, and knows its outcome.
        drop(call.wait_fd(socket, PollFlags::IN));
        replace_innermost(outer);
        drop(running);
        match (waiting.sent.take(), waiting.result.take()) {
            (Some(sent), _) => {
                // A signal that has not interrupted the wait is handled after the second step, not amid it.
                cancel.inspect(|cancel| cancel.begin_grace());
                sent.read(None)
            }
            (None, Some(result)) => result,
            (None, None) => Err(Failure::misuse("the statement was left unfinished")),
        }
    }

    fn read(mut self, cancel: Option<&CancelHandle>) -> FfiResult<*mut quorate_rows> {
        let (connection, query) = (self.inside.connection()?, self.query);
        if let Some(cancel) = cancel {
            cancel.begin_grace();
            connection.pass_to(cancel);
        }
        // SAFETY: `wait` has not returned.
        unsafe {
            with_query(
                query,
                |sql, params| Ok(connection.start_query(sql, params)?),
            )?;
            let buffer = slice_mut(query.buffer, query.buffer_len, "buffer")?;
            let rows = first_rows(&mut self.inside, query.max_rows, buffer, true)?;
            self.out_rows.write(rows);
            Ok(rows)
        }
    }
}

/// Takes the second step for the call of this thread that waits on `connection`.
pub(super) fn take_over(
    connection: &quorate_connection,
    cancel: Option<&CancelHandle>,
) -> FfiResult<()> {
    let innermost = replace_innermost(Weak::new());
    let waiting = innermost.upgrade();
    replace_innermost(innermost);
    let none = || Failure::misuse("no statement of this thread waits on the connection");
    let waiting = waiting
        .filter(|one| std::ptr::eq(one.connection, connection))
        .ok_or_else(none)?;
    let sent = waiting.sent.take().ok_or_else(none)?;
    waiting.taken_over.cancel();
    waiting.result.set(Some(sent.read(cancel)));
    Ok(())
}
