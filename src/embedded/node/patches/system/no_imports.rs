//! The interface of `imports.rs` for systems without ELF, where no libdqlite is opened.
#![allow(unsafe_code)]

use std::ffi::CStr;
use std::io;
use std::path::PathBuf;

#[derive(Default)]
pub(crate) struct Object {}

impl Object {
    pub(crate) fn at(_address: usize) -> Option<Object> {
        None
    }

    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// # Safety
    ///
    /// It does nothing.
    pub(super) unsafe fn replace(&self, _symbol: &CStr, _replacement: *const ()) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// # Safety
///
/// It does nothing.
pub(crate) unsafe fn imported<T>(_: &'static libloading::Library, _symbol: &CStr) -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}
