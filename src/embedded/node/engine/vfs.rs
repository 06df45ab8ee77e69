//! A file system of SQLite. libdqlite registers one for each node.

use std::ffi::{c_char, c_int};

/// The head of `sqlite3_vfs` (`sqlite3.h`), whose layout is part of SQLite's ABI.
#[repr(C)]
pub(crate) struct Vfs {
    version: c_int,
    file_size: c_int,
    path_limit: c_int,
    pub(crate) next: *mut Vfs,
    pub(crate) name: *const c_char,
}
