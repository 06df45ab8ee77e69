//! Registers the VFS with the SQLite of the crate `rusqlite`, of which a Rust program has one copy.

use rusqlite::ffi;

use crate::error::Result;
use crate::vfs::sqlite::abi::{Api, Function};
use crate::vfs::sqlite::register_with;

fn api() -> Api {
    let functions = [
        ffi::sqlite3_vfs_find as *const (),
        ffi::sqlite3_vfs_register as *const (),
        ffi::sqlite3_uri_key as *const (),
        ffi::sqlite3_uri_parameter as *const (),
        ffi::sqlite3_filename_journal as *const (),
        ffi::sqlite3_filename_wal as *const (),
        ffi::sqlite3_db_filename as *const (),
        ffi::sqlite3_malloc as *const (),
    ];
    // SAFETY: these are the functions of the fields, in their order.
    unsafe {
        Api::new(functions.map(|function| std::mem::transmute::<*const (), Function>(function)))
    }
}

/// Lets `rusqlite` open `file:PATH?vfs=quorate`. It may be called more than once, from any thread.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported) if SQLite refuses the VFS.
pub fn register() -> Result<()> {
    register_with(api(), false)
}

/// Like [`register`], and each path that `rusqlite` opens from now on is a database of a node.
///
/// # Errors
///
/// Those of [`register`].
pub fn register_as_default() -> Result<()> {
    register_with(api(), true)
}
