//! The boundary of the C ABI: every exported function is one call of [`boundary`], [`answer`], [`answer_text`] or
//! [`free`], or of [`completable`](crate::ffi::bindings::suspended::completable), which calls the first.
//!
//! The call clears the outputs, catches a panic, and writes the outputs or the error. The body returns the values
//! of the outputs, so it cannot forget one. A test (`tests/source/header.rs`) reads the sources and fails if an exported
//! function begins with anything else or continues after the call.
//!
//! C holds an object by a pointer, its handle. Each handle is a box of its own, so freeing one never touches another.
//! Whatever several handles share is an `Arc` inside the box.

use std::any::Any;
use std::ffi::c_char;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::null;

use crate::error::{Error, ErrorKind};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::put;
use crate::process::Own;
use crate::thread::Uncancellable;
use crate::value::terminated::Terminated;

/// An output that must not be NULL, and its name.
pub(super) struct Out<T>(pub(super) *mut T, pub(super) &'static str);

/// An output that may be NULL.
pub(super) struct OptionalOut<T>(pub(super) *mut T);

/// The outputs of a function: cleared before anything else happens, then set to the values that the body returns.
pub(super) trait Outputs {
    type Values;

    /// Whether the function may reach a cancellation point of pthread_cancel(3).
    const CALLS_SYSTEM: bool = true;

    /// # Safety
    ///
    /// The pointers are NULL or may be written.
    unsafe fn clear(&self);

    /// The name of the first output that is NULL and must not be.
    fn missing(&self) -> Option<&'static str>;

    /// # Safety
    ///
    /// As for [`clear`](Outputs::clear), and no output is [`missing`](Outputs::missing).
    unsafe fn set(self, values: Self::Values);
}

impl Outputs for () {
    type Values = ();

    unsafe fn clear(&self) {}

    fn missing(&self) -> Option<&'static str> {
        None
    }

    unsafe fn set(self, (): ()) {}
}

impl<T: Default> Outputs for Out<T> {
    type Values = T;

    unsafe fn clear(&self) {
        // SAFETY: guaranteed by the caller.
        unsafe { put(self.0, T::default()) };
    }

    fn missing(&self) -> Option<&'static str> {
        self.0.is_null().then_some(self.1)
    }

    unsafe fn set(self, value: T) {
        // SAFETY: the output is not missing, so it may be written.
        unsafe { self.0.write(value) };
    }
}

impl<T: Default> Outputs for OptionalOut<T> {
    type Values = T;

    unsafe fn clear(&self) {
        // SAFETY: guaranteed by the caller.
        unsafe { put(self.0, T::default()) };
    }

    fn missing(&self) -> Option<&'static str> {
        None
    }

    unsafe fn set(self, value: T) {
        // SAFETY: guaranteed by the caller.
        unsafe { put(self.0, value) };
    }
}

/// The outputs of a function that only reads memory, and is called for each value. It saves the two atomic operations of
/// [`Uncancellable`].
pub(super) struct FromMemory<O>(pub(super) O);

impl<O: Outputs> Outputs for FromMemory<O> {
    type Values = O::Values;

    const CALLS_SYSTEM: bool = false;

    unsafe fn clear(&self) {
        // SAFETY: guaranteed by the caller.
        unsafe { self.0.clear() };
    }

    fn missing(&self) -> Option<&'static str> {
        self.0.missing()
    }

    unsafe fn set(self, values: O::Values) {
        // SAFETY: guaranteed by the caller.
        unsafe { self.0.set(values) };
    }
}

macro_rules! tuple_outputs {
    ($($type:ident $index:tt),+) => {
        impl<$($type: Outputs),+> Outputs for ($($type,)+) {
            type Values = ($($type::Values,)+);

            unsafe fn clear(&self) {
                // SAFETY: guaranteed by the caller.
                unsafe { $(self.$index.clear();)+ }
            }

            fn missing(&self) -> Option<&'static str> {
                None$(.or_else(|| self.$index.missing()))+
            }

            unsafe fn set(self, values: Self::Values) {
                // SAFETY: guaranteed by the caller.
                unsafe { $(self.$index.set(values.$index);)+ }
            }
        }
    };
}

tuple_outputs!(A 0, B 1);
tuple_outputs!(A 0, B 1, C 2);
tuple_outputs!(A 0, B 1, C 2, D 3);

/// Runs the body of a function that can fail.
///
/// Clears the outputs, runs `body`, and sets the outputs to the values that it returns, or `out_error` to its
/// error. A panic is caught and becomes `QUORATE_STATUS_INTERNAL`.
///
/// # Safety
///
/// `out_error` and the pointers of `outputs` are NULL or may be written.
#[inline]
pub(super) unsafe fn boundary<O: Outputs>(
    out_error: *mut *mut quorate_error,
    outputs: O,
    body: impl FnOnce() -> FfiResult<O::Values>,
) -> quorate_status {
    // SAFETY: guaranteed by the caller.
    unsafe {
        if !out_error.is_null() {
            out_error.write(std::ptr::null_mut());
        }
        outputs.clear();
    }
    let _whole = O::CALLS_SYSTEM.then(Uncancellable::enter);
    let failure = match outputs.missing() {
        Some(name) => Failure::null(name),
        None => match catch_unwind(AssertUnwindSafe(body)) {
            Ok(Ok(values)) => {
                // SAFETY: guaranteed by the caller, and no output is missing.
                unsafe { outputs.set(values) };
                return quorate_status::Ok;
            }
            Ok(Err(failure)) => failure,
            Err(panic) => panicked(panic),
        },
    };
    // SAFETY: guaranteed by the caller.
    unsafe { fail(out_error, failure) }
}

/// Runs the body of a function that cannot fail. Returns `default` if a handle is NULL or the body panics.
#[inline]
pub(super) fn answer<T>(default: T, body: impl FnOnce() -> Option<T>) -> T {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(Some(value)) => value,
        Ok(None) => default,
        Err(panic) => {
            forget(panic);
            default
        }
    }
}

/// Returns a string of an object, and writes its length to `out_len`: NULL and 0 if the object is NULL, or if `get`
/// returns no text.
///
/// # Safety
///
/// `object` is NULL or a handle that is not freed before the last use of the text. `out_len` is NULL or may be
/// written.
pub(super) unsafe fn answer_text<'a, T: 'a>(
    object: *const T,
    out_len: *mut usize,
    get: impl FnOnce(&'a T) -> Option<&'a Terminated>,
) -> *const c_char {
    answer(null(), || {
        // SAFETY: guaranteed by the caller.
        unsafe {
            put(out_len, 0);
            let text = get(object.as_ref()?)?;
            put(out_len, text.as_str().len());
            Some(text.as_ptr())
        }
    })
}

/// Gives an object to C, which returns it through [`free`].
pub(super) fn give<T>(object: T) -> *mut T {
    Box::into_raw(Box::new(Own::new(object))).cast()
}

/// Takes an object back from C. Returns `None` in a child of the process that made it and leaves the
/// handle as it is: another thread may have been changing the object when the process was forked.
///
/// # Safety
///
/// `handle` came from [`give`] and is not used again.
pub(super) unsafe fn take_back<T>(handle: *mut T) -> Option<Box<Own<T>>> {
    let handle: *mut Own<T> = handle.cast();
    // SAFETY: guaranteed by the caller; the object comes first in the allocation that `give` made.
    unsafe { (*handle).is_ours().then(|| Box::from_raw(handle)) }
}

/// Returns the object of a handle, or an error with `name` if the handle is NULL.
///
/// # Safety
///
/// `handle` is NULL or came from [`give`], and is not freed while the reference exists.
#[inline]
pub(super) unsafe fn borrow<'a, T>(handle: *const T, name: &str) -> FfiResult<&'a T> {
    // SAFETY: guaranteed by the caller.
    unsafe { handle.as_ref() }.ok_or_else(|| Failure::null(name))
}

/// Frees a handle made by [`give`]. Does nothing in a child of the process that made it.
///
/// # Safety
///
/// `handle` is NULL or came from `give` and is not used again.
pub(super) unsafe fn free<T>(handle: *mut T) {
    if handle.is_null() {
        return;
    }
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { take_back(handle) }) else {
        return;
    };
    let _whole = Uncancellable::enter();
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(handle))) {
        forget(panic);
    }
}

/// # Safety
///
/// `out_error` is NULL or may be written.
#[cold]
unsafe fn fail(out_error: *mut *mut quorate_error, failure: Failure) -> quorate_status {
    let status = failure.status();
    if !out_error.is_null() {
        let error = give(quorate_error::new(failure));
        // SAFETY: guaranteed by the caller.
        unsafe { out_error.write(error) };
    }
    status
}

#[cold]
fn panicked(panic: Box<dyn Any + Send>) -> Failure {
    let text = panic
        .downcast_ref::<&str>()
        .map(ToString::to_string)
        .or_else(|| panic.downcast_ref::<String>().cloned());
    forget(panic);
    let text = text.as_deref().unwrap_or("no message");
    Error::new(
        ErrorKind::Internal,
        format!("the library panicked, which is a bug in it: {text}"),
    )
    .into()
}

/// Drops the payload of a panic, which may panic again.
fn forget(panic: Box<dyn Any + Send>) {
    if let Err(another) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
        std::mem::forget(another);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ptr::null_mut;

    #[test]
    fn a_panic_becomes_a_status_and_outputs_are_set_on_every_path() {
        let (mut error, mut number, mut other) = (null_mut(), 7, 7);
        // SAFETY: all pointers point to variables.
        let status = unsafe {
            boundary(
                &raw mut error,
                (Out(&raw mut number, "a"), OptionalOut(&raw mut other)),
                || panic!("thrown on purpose"),
            )
        };
        assert_eq!(status, quorate_status::Internal);
        assert_eq!((number, other), (0, 0));
        // SAFETY: `boundary` made the error.
        let made = unsafe { take_back(error) }.unwrap();
        let text = made.error().to_string();
        assert!(text.contains("thrown on purpose"), "{text}");

        number = 7;
        // SAFETY: each pointer is NULL or points to a variable.
        let status = unsafe {
            boundary(
                null_mut(),
                (Out(null_mut::<i32>(), "gone"), Out(&raw mut number, "b")),
                || Ok((1, 2)),
            )
        };
        assert_eq!((status, number), (quorate_status::NullPointer, 0));
        assert_eq!(answer(3, || panic!("on purpose")), 3);
    }
}
