//! Keeps a node from aborting at a value that does not match the declared type of its column.
//!
//! For each value of a result, libdqlite asks SQLite for the declared type. It then asserts that a column declared
//! BOOLEAN has an integer, and one declared DATE, DATETIME or TIMESTAMP an integer or a text (`value_type` in
//! `src/query.c`, 1.11.1 to 1.18.6). A client cannot know what a query will return, so the node answers that question
//! itself: such a value has no declared type, and is sent as what it is.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::OnceLock;
use std::{io, ptr};

use crate::embedded::node::patches::system::imports::{Object, imported};
use crate::lock::RwLock;
use crate::process::PerProcess;

// The types of values in `sqlite3.h`.
const INTEGER: c_int = 1;
const TEXT: c_int = 3;
const NULL: c_int = 5;
/// `SQLITE_FCNTL_VFS_POINTER`.
const VFS_POINTER: c_int = 27;

type Column<T> = unsafe extern "C" fn(*mut c_void, c_int) -> T;

struct Functions {
    declared_type: Column<*const c_char>,
    value_type: Column<c_int>,
    integer: Column<i64>,
    length: Column<c_int>,
    connection: unsafe extern "C" fn(*mut c_void) -> *mut c_void,
    file_control: unsafe extern "C" fn(*mut c_void, *const c_char, c_int, *mut c_void) -> c_int,
}

static SQLITE: OnceLock<Functions> = OnceLock::new();

/// The addresses of the file systems of the nodes that have an [`Exact`].
static EXACT: PerProcess<RwLock<Vec<usize>>> = PerProcess::new();

/// While it lives, a node also leaves out the declared type where libdqlite would send another value than the stored
/// one: false for NULL and true for 2 in a BOOLEAN, and NULL for an empty text in a DATETIME.
pub(super) struct Exact(usize);

impl Exact {
    /// `file_system` is the address of the VFS that the node has registered with SQLite.
    pub(super) fn new(file_system: usize) -> Exact {
        EXACT.get().write().push(file_system);
        Exact(file_system)
    }
}

impl Drop for Exact {
    fn drop(&mut self) {
        let mut all = EXACT.get().write();
        // A later node may have the same address already.
        if let Some(index) = all.iter().position(|one| *one == self.0) {
            all.swap_remove(index);
        }
    }
}

/// Makes `object`, which is `library`, ask [`declared_type`].
pub(super) fn install(library: &'static libloading::Library, object: &Object) -> io::Result<()> {
    // SAFETY: the types are those of `sqlite3.h`, and libdqlite is never unloaded.
    unsafe {
        let functions = Functions {
            declared_type: imported(library, c"sqlite3_column_decltype")?,
            value_type: imported(library, c"sqlite3_column_type")?,
            integer: imported(library, c"sqlite3_column_int64")?,
            length: imported(library, c"sqlite3_column_bytes")?,
            connection: imported(library, c"sqlite3_db_handle")?,
            file_control: imported(library, c"sqlite3_file_control")?,
        };
        SQLITE.get_or_init(|| functions);
        object.replace(c"sqlite3_column_decltype", declared_type as *const ())
    }
}

/// `sqlite3_column_decltype`, but NULL for a value that does not match the type.
unsafe extern "C" fn declared_type(statement: *mut c_void, column: c_int) -> *const c_char {
    let Some(sqlite) = SQLITE.get() else {
        return ptr::null();
    };
    // SAFETY: libdqlite passes a statement that has a row, and one of its columns. Each value is read as the type that it
    // has, so none is converted.
    unsafe {
        let declared = (sqlite.declared_type)(statement, column);
        if declared.is_null() {
            return declared;
        }
        let name = CStr::from_ptr(declared).to_bytes();
        let is = |wanted: &str| name.eq_ignore_ascii_case(wanted.as_bytes());
        let is_boolean = is("BOOLEAN");
        if !is_boolean && !is("DATETIME") && !is("DATE") && !is("TIMESTAMP") {
            return declared;
        }
        let would_change = match (is_boolean, (sqlite.value_type)(statement, column)) {
            (true, INTEGER) => !matches!((sqlite.integer)(statement, column), 0 | 1),
            (true, NULL) => true,
            (false, TEXT) => (sqlite.length)(statement, column) == 0,
            (false, INTEGER | NULL) => false,
            _ => return ptr::null(),
        };
        match would_change && is_exact(sqlite, statement) {
            true => ptr::null(),
            false => declared,
        }
    }
}

/// Reports whether the node of a statement has an [`Exact`].
///
/// # Safety
///
/// `statement` must be a statement that this thread runs.
unsafe fn is_exact(sqlite: &Functions, statement: *mut c_void) -> bool {
    let mut file_system = ptr::null_mut::<c_void>();
    // SAFETY: a statement keeps its connection open. NULL names the main database, and this request writes one pointer.
    let code = unsafe {
        let (connection, place) = ((sqlite.connection)(statement), &raw mut file_system);
        (sqlite.file_control)(connection, ptr::null(), VFS_POINTER, place.cast())
    };
    code == 0 && EXACT.get().read().contains(&file_system.addr())
}
