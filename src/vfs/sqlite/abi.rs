//! The structs and the numbers of SQLite's interface for a VFS (<https://www.sqlite.org/vfs.html>). They never change.

use std::ffi::{c_char, c_int, c_void};

pub(super) const OPEN_READ_ONLY: c_int = 0x1;
pub(super) const OPEN_READ_WRITE: c_int = 0x2;
pub(super) const OPEN_CREATE: c_int = 0x4;
pub(super) const OPEN_DELETE_ON_CLOSE: c_int = 0x8;
pub(super) const OPEN_EXCLUSIVE: c_int = 0x10;
pub(super) const OPEN_MAIN_DB: c_int = 0x100;
pub(super) const OPEN_MAIN_JOURNAL: c_int = 0x800;
pub(super) const OPEN_TEMP_JOURNAL: c_int = 0x1000;

pub(super) const FCNTL_PRAGMA: c_int = 14;
pub(super) const FCNTL_MMAP_SIZE: c_int = 18;
pub(super) const FCNTL_SYNC: c_int = 21;
pub(super) const FCNTL_COMMIT_PHASE_TWO: c_int = 22;
pub(super) const FCNTL_CONNECTION: c_int = 30;

/// A function of any type.
pub(crate) type Function = unsafe extern "C" fn();

/// `sqlite3_file`.
#[repr(C)]
pub(super) struct RawFile {
    pub(super) methods: *const Methods,
}

/// `sqlite3_io_methods`, of version 1.
#[repr(C)]
pub(super) struct Methods {
    pub(super) version: c_int,
    pub(super) close: unsafe extern "C" fn(*mut RawFile) -> c_int,
    pub(super) read: unsafe extern "C" fn(*mut RawFile, *mut u8, c_int, i64) -> c_int,
    pub(super) write: unsafe extern "C" fn(*mut RawFile, *const u8, c_int, i64) -> c_int,
    pub(super) truncate: unsafe extern "C" fn(*mut RawFile, i64) -> c_int,
    pub(super) sync: unsafe extern "C" fn(*mut RawFile, c_int) -> c_int,
    pub(super) size: unsafe extern "C" fn(*mut RawFile, *mut i64) -> c_int,
    pub(super) lock: unsafe extern "C" fn(*mut RawFile, c_int) -> c_int,
    pub(super) unlock: unsafe extern "C" fn(*mut RawFile, c_int) -> c_int,
    pub(super) is_reserved: unsafe extern "C" fn(*mut RawFile, *mut c_int) -> c_int,
    pub(super) control: unsafe extern "C" fn(*mut RawFile, c_int, *mut c_void) -> c_int,
    pub(super) sector_size: unsafe extern "C" fn(*mut RawFile) -> c_int,
    pub(super) characteristics: unsafe extern "C" fn(*mut RawFile) -> c_int,
}

/// `sqlite3_vfs`, of version 2.
#[repr(C)]
pub(super) struct RawVfs {
    pub(super) version: c_int,
    pub(super) file_size: c_int,
    pub(super) longest_path: c_int,
    pub(super) next: *mut RawVfs,
    pub(super) name: *const c_char,
    pub(super) data: *mut c_void,
    pub(super) open:
        unsafe extern "C" fn(*mut RawVfs, *const c_char, *mut RawFile, c_int, *mut c_int) -> c_int,
    pub(super) delete: unsafe extern "C" fn(*mut RawVfs, *const c_char, c_int) -> c_int,
    pub(super) access: unsafe extern "C" fn(*mut RawVfs, *const c_char, c_int, *mut c_int) -> c_int,
    pub(super) full_path:
        unsafe extern "C" fn(*mut RawVfs, *const c_char, c_int, *mut c_char) -> c_int,
    pub(super) open_library:
        Option<unsafe extern "C" fn(*mut RawVfs, *const c_char) -> *mut c_void>,
    pub(super) library_error: Option<unsafe extern "C" fn(*mut RawVfs, c_int, *mut c_char)>,
    pub(super) symbol:
        Option<unsafe extern "C" fn(*mut RawVfs, *mut c_void, *const c_char) -> Option<Function>>,
    pub(super) close_library: Option<unsafe extern "C" fn(*mut RawVfs, *mut c_void)>,
    pub(super) randomness: unsafe extern "C" fn(*mut RawVfs, c_int, *mut c_char) -> c_int,
    pub(super) sleep: unsafe extern "C" fn(*mut RawVfs, c_int) -> c_int,
    pub(super) time: Option<unsafe extern "C" fn(*mut RawVfs, *mut f64) -> c_int>,
    pub(super) last_error: Option<unsafe extern "C" fn(*mut RawVfs, c_int, *mut c_char) -> c_int>,
    pub(super) exact_time: Option<unsafe extern "C" fn(*mut RawVfs, *mut i64) -> c_int>,
}

/// The functions of one copy of SQLite that the VFS calls. A process may have several copies.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct Api {
    pub(super) vfs_find: unsafe extern "C" fn(*const c_char) -> *mut RawVfs,
    pub(super) vfs_register: unsafe extern "C" fn(*mut RawVfs, c_int) -> c_int,
    pub(super) uri_key: unsafe extern "C" fn(*const c_char, c_int) -> *const c_char,
    pub(super) uri_parameter: unsafe extern "C" fn(*const c_char, *const c_char) -> *const c_char,
    pub(super) filename_journal: unsafe extern "C" fn(*const c_char) -> *const c_char,
    pub(super) filename_wal: unsafe extern "C" fn(*const c_char) -> *const c_char,
    pub(super) db_filename: unsafe extern "C" fn(*mut c_void, *const c_char) -> *const c_char,
    pub(super) malloc: unsafe extern "C" fn(c_int) -> *mut c_void,
}

impl Api {
    /// The places of these functions in `sqlite3_api_routines`, and that of `sqlite3_libversion_number`.
    pub(super) const PLACES: [usize; 8] = [141, 142, 245, 189, 247, 248, 180, Api::PLACE_OF_MALLOC];
    pub(super) const PLACE_OF_MALLOC: usize = 68;
    pub(super) const PLACE_OF_VERSION: usize = 67;

    /// # Safety
    ///
    /// These are the functions that the fields are named after, in their order.
    pub(crate) unsafe fn new(functions: [Function; 8]) -> Api {
        // SAFETY: the struct has eight pointers to functions, whose types the caller vouches for.
        unsafe { std::mem::transmute(functions) }
    }
}
