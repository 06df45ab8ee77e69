//! Ends the statement of a client that has gone. `engine/src/requests/statements.c` does the same for this project's libdqlite.
//!
//! libdqlite does not read from a connection while it works for it, so it notices no hang-up. SQLite's progress handler looks
//! at the socket instead. libdqlite stops reading just before it handles a request (`read_done` in `src/lib/transport.c`), so
//! a database that is opened then belongs to that socket. It opens others for itself, but calls `sqlite3_step` only for
//! clients, and keeps a client's socket open meanwhile.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::collections::HashMap;
use std::ffi::{CString, c_char, c_int, c_void};
use std::os::fd::BorrowedFd;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use std::{io, ptr};

use rustix::event::{PollFd, Timespec, poll};
use rustix::net::{Shutdown, shutdown};

use crate::embedded::linux::PEER_HAS_CLOSED;
use crate::embedded::node::engine::version::Version;
use crate::embedded::node::patches::system::databases;
use crate::embedded::node::patches::system::imports::{Object, imported};
use crate::lock::Mutex;
use crate::process::PerProcess;

/// The instructions of SQLite between two calls of the progress handler.
const INSTRUCTIONS: c_int = 200;
/// The time for which a request runs before each look at its socket.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// `SQLITE_UTF8 | SQLITE_DIRECTONLY`. A schema that used the function could not be read by other nodes.
const FUNCTION_FLAGS: c_int = 0x1 | 0x8_0000;
/// `SQLITE_MISUSE`.
const MISUSE: c_int = 21;

type Pointer = *mut c_void;
type Handler = Option<unsafe extern "C" fn(Pointer) -> c_int>;
type Destructor = Option<unsafe extern "C" fn(Pointer)>;
type SqlFunction = Option<unsafe extern "C" fn(Pointer, c_int, Pointer)>;
/// `sqlite3_create_function_v2`.
type CreateFunction = unsafe extern "C" fn(
    Pointer,
    *const c_char,
    c_int,
    c_int,
    Pointer,
    SqlFunction,
    SqlFunction,
    Destructor,
    Destructor,
) -> c_int;

struct Functions {
    read_stop: unsafe extern "C" fn(Pointer) -> c_int,
    fileno: unsafe extern "C" fn(Pointer, *mut c_int) -> c_int,
    open: unsafe extern "C" fn(*const c_char, *mut Pointer, c_int, *const c_char) -> c_int,
    step: unsafe extern "C" fn(Pointer) -> c_int,
    is_busy: unsafe extern "C" fn(Pointer) -> c_int,
    progress_handler: unsafe extern "C" fn(Pointer, c_int, Handler, Pointer),
    create_function: CreateFunction,
    result_text: unsafe extern "C" fn(Pointer, *const c_char, c_int, Destructor),
    /// What `dqlite_version()` returns.
    version: CString,
}

static FUNCTIONS: OnceLock<Functions> = OnceLock::new();

/// The socket of each open database, by the address of its connection.
static SOCKETS: PerProcess<Mutex<HashMap<usize, c_int>>> = PerProcess::new();

thread_local! {
    /// The socket whose request this thread handles, or has handled last.
    static LAST_READ: Cell<Option<c_int>> = const { Cell::new(None) };
    /// The statement of a client that this thread runs.
    static RUNNING: Cell<Pointer> = const { Cell::new(ptr::null_mut()) };
    static NEXT_LOOK: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Makes `object`, which is `library`, call the functions below.
pub(super) fn install(
    library: &'static libloading::Library,
    object: &Object,
    version: Version,
) -> io::Result<()> {
    let (major, minor, release) = version;
    // SAFETY: the types are those of `uv.h` and `sqlite3.h`, and libdqlite is never unloaded.
    unsafe {
        let functions = Functions {
            read_stop: imported(library, c"uv_read_stop")?,
            fileno: imported(library, c"uv_fileno")?,
            open: imported(library, c"sqlite3_open_v2")?,
            step: imported(library, c"sqlite3_step")?,
            is_busy: imported(library, c"sqlite3_stmt_busy")?,
            progress_handler: imported(library, c"sqlite3_progress_handler")?,
            create_function: imported(library, c"sqlite3_create_function_v2")?,
            result_text: imported(library, c"sqlite3_result_text")?,
            version: CString::new(format!("{major}.{minor}.{release}"))?,
        };
        FUNCTIONS.get_or_init(|| functions);
        databases::install(library)?;
        object.replace(c"uv_read_stop", read_stop as *const ())?;
        object.replace(c"sqlite3_open_v2", open as *const ())?;
        if version >= (1, 18, 3) {
            object.replace(c"sqlite3_progress_handler", progress_handler as *const ())?;
        }
        object.replace(c"sqlite3_step", step as *const ())
    }
}

unsafe extern "C" fn read_stop(stream: Pointer) -> c_int {
    let Some(functions) = FUNCTIONS.get() else {
        return 0;
    };
    let mut socket = -1;
    // SAFETY: libdqlite passes a stream.
    unsafe {
        LAST_READ.set(((functions.fileno)(stream, &raw mut socket) == 0).then_some(socket));
        NEXT_LOOK.set(None);
        (functions.read_stop)(stream)
    }
}

unsafe extern "C" fn open(
    name: *const c_char,
    place: *mut Pointer,
    flags: c_int,
    file_system: *const c_char,
) -> c_int {
    let Some(sqlite) = FUNCTIONS.get() else {
        return MISUSE;
    };
    // SAFETY: these are the arguments of the original, which gives a connection if it succeeds.
    unsafe {
        let code = (sqlite.open)(name, place, flags, file_system);
        if code == 0 {
            databases::note(*place, name, file_system);
        }
        if let (0, Some(socket)) = (code, LAST_READ.get()) {
            let db = *place;
            SOCKETS.get().lock().insert(db.addr(), socket);
            // SQLite calls `forget` when the connection is closed, or at once if this fails.
            (sqlite.create_function)(
                db,
                c"dqlite_version".as_ptr(),
                0,
                FUNCTION_FLAGS,
                db,
                Some(dqlite_version),
                None,
                None,
                Some(forget),
            );
            progress_handler(db, 0, None, ptr::null_mut());
        }
        code
    }
}

unsafe extern "C" fn forget(db: Pointer) {
    SOCKETS.get().lock().remove(&db.addr());
}

unsafe extern "C" fn dqlite_version(context: Pointer, _count: c_int, _arguments: Pointer) {
    if let Some(sqlite) = FUNCTIONS.get() {
        // SAFETY: SQLite passes its context, and the text ends with a NUL and is never freed.
        unsafe { (sqlite.result_text)(context, sqlite.version.as_ptr(), -1, None) }
    }
}

/// `sqlite3_progress_handler`, which puts [`on_progress`] in place of none.
unsafe extern "C" fn progress_handler(db: Pointer, every: c_int, handler: Handler, data: Pointer) {
    if let Some(sqlite) = FUNCTIONS.get() {
        // SAFETY: these are the arguments of the original, or a handler with the argument that it expects.
        unsafe {
            match handler {
                Some(_) => (sqlite.progress_handler)(db, every, handler, data),
                None => (sqlite.progress_handler)(db, INSTRUCTIONS, Some(on_progress), db),
            }
        }
    }
}

unsafe extern "C" fn step(statement: Pointer) -> c_int {
    RUNNING.set(statement);
    // SAFETY: this is the argument of the original.
    let code = (FUNCTIONS.get()).map_or(MISUSE, |sqlite| unsafe { (sqlite.step)(statement) });
    RUNNING.set(ptr::null_mut());
    code
}

/// Returns 1, which interrupts the statement, if its client has gone.
unsafe extern "C" fn on_progress(db: Pointer) -> c_int {
    let statement = RUNNING.get();
    // SQLite also calls this after a statement has committed, and would report it as interrupted.
    // SAFETY: the statement is NULL, which is allowed, or the one that this thread runs.
    if (FUNCTIONS.get()).is_none_or(|sqlite| unsafe { (sqlite.is_busy)(statement) } == 0) {
        return 0;
    }
    let now = Instant::now();
    let next = NEXT_LOOK.get();
    if next.is_some_and(|next| now < next) {
        return 0;
    }
    NEXT_LOOK.set(Some(now + LOOK_INTERVAL));
    let Some(socket) = next.and_then(|_| SOCKETS.get().lock().get(&db.addr()).copied()) else {
        return 0;
    };
    // SAFETY: libdqlite closes the socket only after the statement has ended.
    let socket = unsafe { BorrowedFd::borrow_raw(socket) };
    let mut hang_up = [PollFd::from_borrowed_fd(socket, PEER_HAS_CLOSED)];
    if poll(&mut hang_up, Some(&Timespec::default())) != Ok(1) {
        return 0;
    }
    // The answer then fails, and libdqlite closes the connection. It would otherwise run the requests that were sent behind
    // this one, outside of the transaction that they were meant for. This fails if the connection has ended already.
    let _ = shutdown(socket, Shutdown::Both);
    1
}
