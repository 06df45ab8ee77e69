//! The VFS
//!
//! With the VFS `quorate`, a program's own SQLite uses a database of a cluster: see docs/vfs.md. A program that does not link this
//! library can load it as an extension of SQLite.

use crate::ffi::boundary::boundary;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::vfs::sqlite::abi::Api;
use crate::vfs::sqlite::{LAST_REFUSAL, register_with};

/// A function of SQLite, of any type.
pub type quorate_sqlite_function = Option<unsafe extern "C" fn()>;

/// Registers the VFS with the program's SQLite, which must be 3.37 or later. Pass `QUORATE_SQLITE` for the first eight arguments:
/// `quorate_vfs_register(QUORATE_SQLITE, false, &error)`. With `as_default`, each path that SQLite opens from now on is a database of a
/// node.
///
/// It may be called more than once, from any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_vfs_register(
    vfs_find: quorate_sqlite_function,
    vfs_register: quorate_sqlite_function,
    uri_key: quorate_sqlite_function,
    uri_parameter: quorate_sqlite_function,
    filename_journal: quorate_sqlite_function,
    filename_wal: quorate_sqlite_function,
    db_filename: quorate_sqlite_function,
    allocate: quorate_sqlite_function,
    as_default: bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let given =
            |function: quorate_sqlite_function, name| function.ok_or_else(|| Failure::null(name));
        let api = Api::new([
            given(vfs_find, "vfs_find")?,
            given(vfs_register, "vfs_register")?,
            given(uri_key, "uri_key")?,
            given(uri_parameter, "uri_parameter")?,
            given(filename_journal, "filename_journal")?,
            given(filename_wal, "filename_wal")?,
            given(db_filename, "db_filename")?,
            given(allocate, "allocate")?,
        ]);
        Ok(register_with(api, as_default)?)
    })
}

/// Returns the error with which the VFS has last refused to open a database on this thread, and forgets it. SQLite only says "unable to
/// open database file". Returns `QUORATE_STATUS_OK` if there is none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_vfs_last_error(
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || match LAST_REFUSAL.take() {
        Some(error) => Err(error.into()),
        None => Ok(()),
    })
}
