//! The entry points by which SQLite loads the library as an extension.

use std::ffi::{c_char, c_int, c_void};
use std::panic::catch_unwind;

use crate::vfs::codes::ERROR;
use crate::vfs::sqlite::abi::{Api, Function};
use crate::vfs::sqlite::register_with;

/// `SQLITE_OK_LOAD_PERMANENTLY`: the VFS outlives the connection that has loaded it.
const STAYS_LOADED: c_int = 256;
const OLDEST_SQLITE: c_int = 3_037_000;

/// `routines` is `sqlite3_api_routines`, which only grows.
unsafe fn load(routines: *const Option<Function>, as_default: bool) -> Option<()> {
    let at = |place: usize| routines.as_ref().and_then(|_| routines.add(place).read());
    let version = std::mem::transmute::<Function, unsafe extern "C" fn() -> c_int>(at(
        Api::PLACE_OF_VERSION,
    )?);
    let functions: Option<Vec<_>> =
        (version() >= OLDEST_SQLITE).then(|| Api::PLACES.into_iter().map(at).collect())?;
    register_with(Api::new(functions?.try_into().ok()?), as_default).ok()
}

unsafe fn answer(
    error: *mut *mut c_char,
    routines: *const Option<Function>,
    as_default: bool,
) -> c_int {
    if let Ok(Some(())) = catch_unwind(|| load(routines, as_default)) {
        return STAYS_LOADED;
    }
    let message = c"quorate needs SQLite 3.37 or later, with a default VFS";
    if let Some(malloc) = routines
        .as_ref()
        .and_then(|_| routines.add(Api::PLACE_OF_MALLOC).read())
    {
        let size = message.count_bytes() + 1;
        let copy = std::mem::transmute::<Function, unsafe extern "C" fn(c_int) -> *mut c_char>(
            malloc,
        )(size as c_int);
        if !copy.is_null() {
            copy.copy_from_nonoverlapping(message.as_ptr(), size);
        }
        *error = copy;
    }
    ERROR
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sqlite3_quorate_init(
    _: *mut c_void,
    error: *mut *mut c_char,
    routines: *const Option<Function>,
) -> c_int {
    answer(error, routines, false)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sqlite3_quorate_default_init(
    _: *mut c_void,
    error: *mut *mut c_char,
    routines: *const Option<Function>,
) -> c_int {
    answer(error, routines, true)
}
