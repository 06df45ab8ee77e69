//! Calls that their own interrupt callback can complete, so that a signal handler can have their connection.
//!
//! Such a call runs on a stack of its own, and leaves it for each callback. So an interpreter never sees that stack. A handler
//! that needs the connection resumes the call until it has written its outputs. It then finds what it would find if it had run
//! just after the call.

use std::cell::{Cell, RefCell};
use std::ptr::null;
use std::rc::Rc;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};

use crate::ffi::boundary::{Outputs, boundary};
use crate::ffi::cancel::quorate_cancel;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::thread::{RETURN, Uncancellable};

/// That of a main thread. Only the pages that are used take memory.
const STACK_SIZE: usize = 8 << 20;

/// Why a call has left its stack.
enum Pause {
    /// For a callback or a local read, until whose end the call cannot go on.
    Callback(*mut dyn FnMut()),
    /// For the interrupt callback of a handle, and whether the program has requested that.
    Ask(CancelHandle, bool),
}

/// It is resumed with whether a handler is waiting for its end.
type Routine = Coroutine<bool, Pause, quorate_status>;

/// A call whose interrupt callback is running. It is not on the thread's stack, which a greenlet may have swapped out.
struct Asking {
    handle: CancelHandle,
    routine: Cell<Option<Routine>>,
    status: Cell<quorate_status>,
}

thread_local! {
    /// That of the call whose stack this thread is on.
    static YIELDER: Cell<*const Yielder<bool, Pause>> = const { Cell::new(null()) };
    static IS_AWAITED: Cell<bool> = const { Cell::new(false) };
    static ASKING: RefCell<Vec<Rc<Asking>>> = const { RefCell::new(Vec::new()) };
    static SPARE: Cell<Option<DefaultStack>> = const { Cell::new(None) };
}

/// Like [`boundary`], for a call that can be completed if `cancel` has a grace period.
///
/// # Safety
///
/// As for [`boundary`]. `cancel` is NULL or a valid handle.
pub(in crate::ffi) unsafe fn completable<O: Outputs + 'static>(
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
    outputs: O,
    body: impl FnOnce() -> FfiResult<O::Values> + 'static,
) -> quorate_status {
    // SAFETY: guaranteed by the caller.
    let call = move || unsafe { boundary(out_error, outputs, body) };
    // SAFETY: guaranteed by the caller.
    let has_grace = unsafe { cancel.as_ref() }.is_some_and(|one| one.handle.has_grace());
    // Without a stack, a handler is refused.
    let Some(stack) = has_grace.then(stack).flatten() else {
        return call();
    };
    // The guard of `boundary` may end within that of the handler's call.
    let _whole = Uncancellable::enter();
    RETURN.set(Some(pause_for));
    let routine = Routine::with_stack(stack, move |yielder, _| {
        YIELDER.set(yielder);
        IS_AWAITED.set(false);
        let status = call();
        YIELDER.set(null());
        status
    });
    // Without a deadline, the call is never given back.
    drive(routine, None, Deadline::NONE).unwrap_or(quorate_status::Internal)
}

fn stack() -> Option<DefaultStack> {
    ASKING.try_with(|_| ()).ok()?;
    (SPARE.try_with(Cell::take).ok()?).or_else(|| DefaultStack::new(STACK_SIZE).ok())
}

/// Runs a call to its end, or gives it back at its first question after `until`. `instead` is the handle of a handler that waits for that.
fn drive(
    mut routine: Routine,
    instead: Option<&CancelHandle>,
    until: Deadline,
) -> Result<quorate_status, Routine> {
    loop {
        let (handle, is_requested) = match routine.resume(instead.is_some()) {
            CoroutineResult::Return(status) => {
                SPARE.set(Some(routine.into_stack()));
                return Ok(status);
            }
            CoroutineResult::Yield(Pause::Callback(callback)) => {
                // SAFETY: it is on the call's stack, and only this frame can resume that.
                unsafe { (*callback)() };
                continue;
            }
            CoroutineResult::Yield(Pause::Ask(_, false)) if until.has_passed() => {
                return Err(routine);
            }
            CoroutineResult::Yield(Pause::Ask(_, false)) if instead.is_some() => continue,
            CoroutineResult::Yield(Pause::Ask(handle, is_requested)) => (handle, is_requested),
        };
        let asking = Rc::new(Asking {
            handle,
            routine: Cell::new(Some(routine)),
            status: Cell::new(quorate_status::Internal),
        });
        ASKING.with_borrow_mut(|all| all.push(Rc::clone(&asking)));
        if instead.unwrap_or(&asking.handle).wants_end(is_requested) {
            asking.handle.cancel();
        }
        ASKING.with_borrow_mut(|all| all.retain(|one| !Rc::ptr_eq(one, &asking)));
        match asking.routine.take() {
            Some(unfinished) => routine = unfinished,
            None => return Ok(asking.status.get()),
        }
    }
}

/// Completes the call of this thread that is asking `handle`.
pub(super) fn complete(
    handle: &CancelHandle,
    instead: &CancelHandle,
    until: Deadline,
) -> FfiResult<()> {
    let found = ASKING.with_borrow(|all| {
        let mut same = all.iter().rev().filter(|one| one.handle.is(handle));
        same.find_map(|one| Some((Rc::clone(one), one.routine.take()?)))
    });
    let none = || Failure::misuse("no call of this thread can be completed for the handle");
    let (asking, routine) = found.ok_or_else(none)?;
    let status = drive(routine, Some(instead), until).map_err(|unfinished| {
        asking.routine.set(Some(unfinished));
        Failure::misuse("the call has not ended in time, and goes on after the callback")
    })?;
    asking.status.set(status);
    Ok(())
}

/// Returns false, and does nothing, on the thread's own stack.
fn pause(reason: impl FnOnce() -> Pause) -> bool {
    // SAFETY: it is set only while its call is running.
    let Some(yielder) = (unsafe { YIELDER.replace(null()).as_ref() }) else {
        return false;
    };
    IS_AWAITED.set(yielder.suspend(reason()));
    YIELDER.set(yielder);
    true
}

/// Has a handle asked on the thread's own stack. Returns false if this is that stack.
pub(in crate::ffi) fn pause_to_ask(handle: &CancelHandle, is_requested: bool) -> bool {
    pause(|| Pause::Ask(handle.clone(), is_requested))
}

fn pause_for(work: &mut dyn FnMut()) {
    // SAFETY: this changes only a lifetime, and the pointer is used before `pause` returns.
    let erased = unsafe { std::mem::transmute::<&mut dyn FnMut(), *mut dyn FnMut()>(&mut *work) };
    if !pause(|| Pause::Callback(erased)) {
        work();
    }
}

/// Reports whether a handler waits for the end of the current call.
pub(super) fn is_awaited() -> bool {
    !YIELDER.get().is_null() && IS_AWAITED.get()
}
