//! Arrow in Python
//!
//! Arrow streams and schemas that the library allocates, and the destructor for a Python capsule that holds one. The
//! destructor runs whenever Python releases the capsule, even while an exception is being raised, when no Python code
//! may run.

use std::ffi::{CStr, c_char, c_void};

use crate::ffi::arrow::{ArrowArrayStream, ArrowSchema};
use crate::ffi::boundary::{Out, answer, boundary, free, give};
use crate::ffi::error::quorate_error;
use crate::ffi::status::quorate_status;

/// Allocates an empty stream, in the released state, for `quorate_rows_export_arrow` to fill. The capsule that it is
/// put into frees it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_arrow_stream_new(
    out_stream: *mut *mut ArrowArrayStream,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_stream, "out_stream"), || {
        Ok(give(ArrowArrayStream::default()))
    })
}

/// Gets the schema of a stream that `quorate_rows_export_arrow` has filled, and that has not been moved or
/// released. The rows can still be read, and the schema can be requested again. Blocks until the first batch has
/// arrived, unless all types are declared. The capsule that the schema is put into frees it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_arrow_schema_new(
    stream: *mut ArrowArrayStream,
    out_schema: *mut *mut ArrowSchema,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_schema, "out_schema"), || {
        ArrowArrayStream::schema(stream).map(give)
    })
}

/// The destructor for a Python capsule: pass it as the third argument of `PyCapsule_New`. Frees the stream of
/// `quorate_arrow_stream_new` in the capsule or, if the capsule's name is `arrow_schema`, the schema of
/// `quorate_arrow_schema_new`. Must be called while holding the global interpreter lock (GIL), which is released while
/// a stream is freed. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_arrow_capsule_free(capsule: *mut c_void) {
    answer((), || {
        if capsule.is_null() {
            return None;
        }
        // SAFETY: these are the names of functions in Python's C interface, which have these types.
        let (name, pointer, save, restore) = unsafe {
            (
                function::<unsafe extern "C" fn(*mut c_void) -> *const c_char>(
                    c"PyCapsule_GetName",
                )?,
                function::<unsafe extern "C" fn(*mut c_void, *const c_char) -> *mut c_void>(
                    c"PyCapsule_GetPointer",
                )?,
                function::<unsafe extern "C" fn() -> *mut c_void>(c"PyEval_SaveThread")?,
                function::<unsafe extern "C" fn(*mut c_void)>(c"PyEval_RestoreThread")?,
            )
        };
        // SAFETY: the interpreter calls this function with its lock held and a valid capsule.
        unsafe {
            let name = name(capsule);
            let held = pointer(capsule, name);
            if !name.is_null() && CStr::from_ptr(name) == c"arrow_schema" {
                // Dropping a schema releases it, unless a consumer has taken it over.
                free(held.cast::<ArrowSchema>());
                return Some(());
            }
            // Releasing rows waits for the server, and perhaps for a thread that waits for the interpreter.
            let thread = save();
            free_stream(held.cast());
            restore(thread);
        }
        Some(())
    })
}

/// Returns a function of the program, or of the libraries that it has loaded globally.
///
/// # Safety
///
/// `F` is the type of a pointer to the function of that name.
unsafe fn function<F: Copy>(name: &CStr) -> Option<F> {
    const { assert!(size_of::<F>() == size_of::<*mut c_void>()) };
    // SAFETY: the name ends with a NUL.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) };
    // SAFETY: guaranteed by the caller; both are addresses.
    (!found.is_null()).then(|| unsafe { std::mem::transmute_copy(&found) })
}

/// # Safety
///
/// `stream` is NULL or was made by [`quorate_arrow_stream_new`].
unsafe fn free_stream(stream: *mut ArrowArrayStream) {
    if stream.is_null() {
        return;
    }
    // SAFETY: guaranteed by the caller. A consumer that has taken over the rows has set `release` to NULL.
    unsafe {
        ArrowArrayStream::release(stream);
        free(stream);
    }
}

#[cfg(test)]
mod tests {
    use std::ptr::null_mut;

    use super::*;

    /// The tests' allocator checks how the memory is freed.
    #[test]
    fn a_stream_is_freed_as_it_was_allocated() {
        let mut stream = null_mut();
        // SAFETY: the stream is freed once.
        unsafe {
            let status = quorate_arrow_stream_new(&raw mut stream, null_mut());
            assert_eq!(status, quorate_status::Ok);
            free_stream(stream);
        }
    }
}
