//! The SQL function `dqlite_databases()`, which returns the names of a node's databases, each followed by a NUL.
//!
//! libdqlite creates a database only by opening it, whether a client, the log or a snapshot names it (`leader.c`, `db.c` and
//! `fsm.c`), and each node opens its own through a file system with a name of its own. So what a node has opened is all that
//! it has. Some of these databases may be empty.
#![allow(unsafe_code)]

use std::collections::{BTreeSet, HashMap};
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io;
use std::ptr;
use std::sync::{Arc, OnceLock};

use crate::embedded::node::patches::system::imports::imported;
use crate::lock::Mutex;
use crate::process::PerProcess;

/// `SQLITE_UTF8 | SQLITE_DIRECTONLY`. A schema that used the function could not be read by other nodes.
const FLAGS: c_int = 0x1 | 0x8_0000;
/// `SQLITE_TRANSIENT`.
const COPY: isize = -1;

type Pointer = *mut c_void;
type Names = Mutex<BTreeSet<CString>>;

struct Functions {
    create_function: unsafe extern "C" fn(
        Pointer,
        *const c_char,
        c_int,
        c_int,
        *const c_void,
        unsafe extern "C" fn(Pointer, c_int, Pointer),
        Pointer,
        Pointer,
        unsafe extern "C" fn(*const c_void),
    ) -> c_int,
    user_data: unsafe extern "C" fn(Pointer) -> *const c_void,
    result_blob: unsafe extern "C" fn(Pointer, *const u8, u64, isize),
    find_file_system: unsafe extern "C" fn(*const c_char) -> Pointer,
}

static FUNCTIONS: OnceLock<Functions> = OnceLock::new();

/// The names, by the file system of their node.
static NODES: PerProcess<Mutex<HashMap<CString, Arc<Names>>>> = PerProcess::new();

pub(super) fn install(library: &'static libloading::Library) -> io::Result<()> {
    // SAFETY: the types are those of `sqlite3.h`, and libdqlite is never unloaded.
    let functions = unsafe {
        Functions {
            create_function: imported(library, c"sqlite3_create_function_v2")?,
            user_data: imported(library, c"sqlite3_user_data")?,
            result_blob: imported(library, c"sqlite3_result_blob64")?,
            find_file_system: imported(library, c"sqlite3_vfs_find")?,
        }
    };
    FUNCTIONS.get_or_init(|| functions);
    Ok(())
}

/// Records a database, and gives its connection the function.
///
/// # Safety
///
/// The arguments must be those of an `sqlite3_open_v2` that has just succeeded.
pub(super) unsafe fn note(db: Pointer, name: *const c_char, file_system: *const c_char) {
    let Some(sqlite) = FUNCTIONS
        .get()
        .filter(|_| !name.is_null() && !file_system.is_null())
    else {
        return;
    };
    // SAFETY: both texts end with a NUL.
    let (name, file_system) = unsafe { (CStr::from_ptr(name), CStr::from_ptr(file_system)) };
    let names = {
        let mut nodes = NODES.get().lock();
        if !nodes.contains_key(file_system) {
            // A node that is destroyed takes its file system along.
            // SAFETY: the text ends with a NUL, and the result is not used.
            nodes
                .retain(|other, _| !unsafe { (sqlite.find_file_system)(other.as_ptr()) }.is_null());
        }
        Arc::clone(nodes.entry(file_system.to_owned()).or_default())
    };
    names.lock().insert(name.to_owned());
    let (names, none) = (Arc::into_raw(names).cast(), ptr::null_mut());
    let function = c"dqlite_databases".as_ptr();
    // SAFETY: the connection is open. SQLite calls `release` when it is closed, or at once if this fails.
    unsafe { (sqlite.create_function)(db, function, 0, FLAGS, names, list, none, none, release) };
}

unsafe extern "C" fn release(names: *const c_void) {
    // SAFETY: this is the reference that `note` has given away.
    drop(unsafe { Arc::from_raw(names.cast::<Names>()) });
}

unsafe extern "C" fn list(context: Pointer, _count: c_int, _arguments: Pointer) {
    let Some(sqlite) = FUNCTIONS.get() else {
        return;
    };
    // SAFETY: SQLite passes its context, whose data lives until `release`.
    let names = unsafe { &*(sqlite.user_data)(context).cast::<Names>() }.lock();
    let all = names.iter().flat_map(|name| name.as_bytes_with_nul());
    let all: Vec<u8> = all.copied().collect();
    // SAFETY: SQLite copies the bytes.
    unsafe { (sqlite.result_blob)(context, all.as_ptr(), all.len() as u64, COPY) }
}
