//! Version
//!
//! The `QUORATE_VERSION_…` macros are the version of the header, and these functions return the version of the library.
//! If the major versions differ, the program was compiled for an incompatible interface. Otherwise it also works with a
//! newer library.

use std::ffi::c_char;

use crate::embedded::version::VERSION;
use crate::ffi::boundary::answer;

/// Returns the version of the library at run time: major × 1,000,000 + minor × 1,000 + patch.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_version() -> u32 {
    answer(0, || Some(VERSION))
}

/// Returns the version of the library at run time as a string such as `0.1.0`, which is static and NUL-terminated.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_version_text() -> *const c_char {
    answer(std::ptr::null(), || {
        Some(concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast())
    })
}
