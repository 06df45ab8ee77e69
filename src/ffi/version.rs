//! Version
//!
//! The `QUORATE_VERSION_…` macros are the version of the header, and these functions return the version of the library.
//! If the major versions differ, the program was compiled for an incompatible interface. Otherwise it also works with a
//! newer library.

use std::ffi::c_char;

use crate::ffi::boundary::answer;

/// The version in Cargo.toml, from which the macros of the header are generated too.
const VERSION: u32 = number(env!("CARGO_PKG_VERSION_MAJOR")) * 1_000_000
    + number(env!("CARGO_PKG_VERSION_MINOR")) * 1_000
    + number(env!("CARGO_PKG_VERSION_PATCH"));

const fn number(digits: &str) -> u32 {
    match u32::from_str_radix(digits, 10) {
        Ok(number) => number,
        Err(_) => panic!("a part of the version is not a number"),
    }
}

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
