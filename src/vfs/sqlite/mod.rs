//! The functions that SQLite calls: here those of the VFS, and in `files` those of an open file.
//!
//! # Safety
//!
//! SQLite passes valid pointers, uses a file on one thread at a time, and keeps the name of a file until it has closed that. The bodies
//! of the functions that it calls rely on this alone.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn)]

pub(crate) mod abi;
mod extension;
mod files;
#[cfg(feature = "sqlite-store")]
pub(super) mod linked;
mod system;

use std::ffi::{CStr, c_char, c_int};
use std::ptr;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::vfs::codes::{CANNOT_OPEN, OK, keeps_lock};
use crate::vfs::file::skips_sleep;
use crate::vfs::sqlite::abi::{Api, OPEN_MAIN_DB, OPEN_MAIN_JOURNAL, RawFile, RawVfs};
pub(crate) use crate::vfs::sqlite::files::LAST_REFUSAL;
use crate::vfs::sqlite::files::{is_beside_database, open_database, open_journal, report};
use crate::vfs::sqlite::system::{Host, TemporaryFile};

const NAME: &CStr = c"quorate";

/// Calls a function of the system's VFS in place of the same one of ours.
macro_rules! passed_on {
    ($name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?) => {
        unsafe extern "C" fn $name(vfs: *mut RawVfs, $($argument: $type),*) $(-> $result)? {
            let system = Host::of(vfs).system;
            (*system).$name.expect("BUG: the system's VFS has it")(system, $($argument),*)
        }
    };
}

passed_on!(open_library(path: *const c_char) -> *mut std::ffi::c_void);
passed_on!(library_error(size: c_int, text: *mut c_char));
passed_on!(symbol(library: *mut std::ffi::c_void, name: *const c_char) -> Option<abi::Function>);
passed_on!(close_library(library: *mut std::ffi::c_void));
passed_on!(time(days: *mut f64) -> c_int);
passed_on!(last_error(size: c_int, text: *mut c_char) -> c_int);
passed_on!(exact_time(milliseconds: *mut i64) -> c_int);

/// Registers the VFS with one copy of SQLite, unless that has it. It is never unregistered.
pub(crate) fn register_with(api: Api, as_default: bool) -> Result<()> {
    /// Two threads must not both find it missing.
    static REGISTERING: Mutex<()> = Mutex::new(());
    let failed = |cause: &str| {
        Error::new(
            ErrorKind::Unsupported,
            format!("cannot register the VFS: {cause}"),
        )
    };
    let _registering = REGISTERING.lock();
    // SAFETY: `Api::new` vouches for the functions. SQLite keeps a VFS that it has returned, and ours is never freed.
    unsafe {
        let mut own = (api.vfs_find)(NAME.as_ptr());
        if own.is_null() {
            let system = (api.vfs_find)(ptr::null())
                .as_mut()
                .ok_or_else(|| failed("SQLite has no default VFS"))?;
            own = Box::into_raw(Box::new(new_vfs(api, system)));
        } else if !as_default {
            return Ok(());
        }
        match (api.vfs_register)(own, as_default.into()) {
            OK => Ok(()),
            code => Err(failed(&format!("SQLite has answered with the code {code}"))),
        }
    }
}

unsafe fn new_vfs(api: Api, system: *mut RawVfs) -> RawVfs {
    let address = system.expose_provenance();
    let temporary =
        Arc::new(move || TemporaryFile::open(ptr::with_exposed_provenance_mut(address)));
    let host = Box::new(Host {
        api,
        system,
        temporary,
    });
    // A VFS of version 1 ends before its last field.
    let has_exact_time = (*system).version >= 2 && (*system).exact_time.is_some();
    RawVfs {
        version: 2,
        file_size: (*system).file_size.max(files::SIZE),
        longest_path: (*system).longest_path,
        next: ptr::null_mut(),
        name: NAME.as_ptr(),
        data: Box::into_raw(host).cast(),
        open,
        delete,
        access,
        full_path,
        open_library: (*system).open_library.and(Some(open_library)),
        library_error: (*system).library_error.and(Some(library_error)),
        symbol: (*system).symbol.and(Some(symbol)),
        close_library: (*system).close_library.and(Some(close_library)),
        randomness,
        sleep,
        time: (*system).time.and(Some(time)),
        last_error: (*system).last_error.and(Some(last_error)),
        exact_time: has_exact_time.then_some(exact_time),
    }
}

unsafe extern "C" fn open(
    vfs: *mut RawVfs,
    name: *const c_char,
    file: *mut RawFile,
    flags: c_int,
    granted: *mut c_int,
) -> c_int {
    let host = Host::of(vfs);
    (*file).methods = ptr::null();
    if !name.is_null() && flags & OPEN_MAIN_DB != 0 {
        open_database(host, name, file, flags, granted)
    } else if flags & OPEN_MAIN_JOURNAL != 0 && is_beside_database(name) {
        open_journal(host, file, flags, granted)
    } else if is_beside_database(name) {
        // Only with that mode does SQLite open a WAL without shared memory.
        report(&keeps_lock())
    } else {
        ((*host.system).open)(host.system, name, file, flags, granted)
    }
}

unsafe extern "C" fn delete(vfs: *mut RawVfs, name: *const c_char, syncs: c_int) -> c_int {
    let system = Host::of(vfs).system;
    if is_beside_database(name) {
        OK
    } else {
        ((*system).delete)(system, name, syncs)
    }
}

/// A file beside the directory that looks like a journal or a WAL is none of this database, and is left alone.
unsafe extern "C" fn access(
    vfs: *mut RawVfs,
    name: *const c_char,
    question: c_int,
    answer: *mut c_int,
) -> c_int {
    let system = Host::of(vfs).system;
    *answer = 0;
    if is_beside_database(name) {
        OK
    } else {
        ((*system).access)(system, name, question, answer)
    }
}

/// `name` must come from SQLite, with its parameters behind it.
unsafe extern "C" fn full_path(
    vfs: *mut RawVfs,
    name: *const c_char,
    size: c_int,
    full: *mut c_char,
) -> c_int {
    let host = Host::of(vfs);
    let (before, behind) = host.affixes(name);
    let (mut code, mut path) = (OK, CStr::from_ptr(name));
    if before.is_empty() {
        code = ((*host.system).full_path)(host.system, name, size, full);
        // It has another success for a symbolic link.
        if code & 0xff != OK {
            return code;
        }
        path = CStr::from_ptr(full);
    }
    let whole = [before.as_bytes(), path.to_bytes(), behind.as_bytes(), b"\0"].concat();
    if whole.len() > size as usize {
        return CANNOT_OPEN;
    }
    ptr::copy_nonoverlapping(whole.as_ptr(), full.cast(), whole.len());
    code
}

unsafe extern "C" fn randomness(vfs: *mut RawVfs, size: c_int, bytes: *mut c_char) -> c_int {
    let system = Host::of(vfs).system;
    ((*system).randomness)(system, size, bytes)
}

unsafe extern "C" fn sleep(vfs: *mut RawVfs, microseconds: c_int) -> c_int {
    let system = Host::of(vfs).system;
    if skips_sleep() {
        0
    } else {
        ((*system).sleep)(system, microseconds)
    }
}
