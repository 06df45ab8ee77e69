//! The functions of an open database, and of its journal.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::{ptr, slice};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::RwLock;
use crate::logging::Logger;
use crate::net::replica::PAGE_SIZE;
use crate::process::{Own, PerProcess};
use crate::vfs::codes::{BUSY, CANNOT_OPEN, IO_ERROR, NOT_FOUND, OK, SHORT_READ, code_of};
use crate::vfs::file::{File, Level};
use crate::vfs::place::Place;
use crate::vfs::spool::Spool;
use crate::vfs::sqlite::abi::{
    FCNTL_COMMIT_PHASE_TWO, FCNTL_CONNECTION, FCNTL_MMAP_SIZE, FCNTL_PRAGMA, FCNTL_SYNC, Methods,
    OPEN_CREATE, OPEN_READ_ONLY, OPEN_READ_WRITE, RawFile,
};
use crate::vfs::sqlite::system::Host;

/// The bytes that SQLite has to reserve for one of our files.
pub(super) const SIZE: c_int = size_of::<Handle>() as c_int;

/// Written alone, it ends the name of a super-journal. SQLite would not roll back without that file, which another database's rollback
/// deletes, since it cannot find our journal.
const JOURNAL_MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

/// The addresses at which SQLite has the names of the journal and the WAL of each open database.
static BESIDE: PerProcess<RwLock<BTreeSet<usize>>> = PerProcess::new();

thread_local! {
    /// Why this thread could not open a database. There is no connection that could tell.
    pub(crate) static LAST_REFUSAL: Cell<Option<Error>> = const { Cell::new(None) };
}

#[repr(C)]
struct Handle {
    raw: RawFile,
    opened: *mut Own<Opened>,
}

struct Opened {
    host: &'static Host,
    /// Null for a journal.
    name: *const c_char,
    content: Content,
    /// For `PRAGMA quorate_error`. A VFS can give SQLite only a code.
    last_error: String,
}

enum Content {
    /// A path that stands for no directory, and is not marked as ours. It is an ordinary file if it is attached, which SQLite tells only later.
    Undecided {
        place: Place,
        flags: c_int,
    },
    Database(Box<File>),
    Journal(Spool),
    Failed(c_int),
}

static METHODS: Methods = Methods {
    version: 1,
    close,
    read,
    write,
    truncate,
    sync,
    size,
    lock,
    unlock,
    is_reserved,
    control,
    sector_size,
    characteristics,
};

pub(super) fn is_beside_database(name: *const c_char) -> bool {
    BESIDE.get().read().contains(&name.addr())
}

/// Tells of an error, and returns its code. Programs expect locks, and deal with them.
pub(super) fn report(error: &Error) -> c_int {
    let code = code_of(error);
    if code & 0xff != BUSY {
        Logger::default().warn_anyway(&error.to_string());
    }
    code
}

/// No panic crosses into SQLite.
fn guarded(body: impl FnOnce() -> Result<c_int>) -> c_int {
    catch_unwind(AssertUnwindSafe(|| {
        body().unwrap_or_else(|error| report(&error))
    }))
    .unwrap_or(IO_ERROR)
}

unsafe fn with(file: *mut RawFile, body: impl FnOnce(&mut Opened) -> Result<c_int>) -> c_int {
    let opened = &mut *(*file.cast::<Handle>()).opened;
    guarded(|| match opened.is_ours() {
        true => {
            let has_failed =
                matches!(&opened.content, Content::Database(file) if file.has_failed());
            match body(opened) {
                Err(error) if has_failed => Ok(code_of(&error)),
                done => done.inspect_err(|error| opened.note(error)),
            }
        }
        false => Err(Error::new(
            ErrorKind::Forked,
            "the connection belongs to the parent process: open a new one after a fork",
        )),
    })
}

impl Opened {
    fn note(&mut self, error: &Error) {
        self.last_error = error.to_string();
        if let Content::Database(file) = &mut self.content {
            file.note_failure();
        }
    }

    unsafe fn names_beside(&self) -> [usize; 2] {
        [self.host.api.filename_journal, self.host.api.filename_wal]
            .map(|name_of| name_of(self.name).addr())
    }

    unsafe fn place_in(self, file: *mut RawFile) {
        if !self.name.is_null() {
            BESIDE.get().write().extend(self.names_beside());
        }
        file.cast::<Handle>().write(Handle {
            raw: RawFile { methods: &METHODS },
            opened: Box::into_raw(Box::new(Own::new(self))),
        });
    }

    fn decide_on_cluster(&mut self) {
        if let Content::Undecided { place, flags } = &self.content {
            let file = File::open(place, flags & OPEN_CREATE != 0, &self.host.temporary);
            self.last_error = file
                .as_ref()
                .err()
                .map(Error::to_string)
                .unwrap_or_default();
            self.content = file.map_or_else(
                |error| Content::Failed(report(&error)),
                |file| Content::Database(Box::new(file)),
            );
        }
    }
}

pub(super) unsafe fn open_database(
    host: &'static Host,
    name: *const c_char,
    file: *mut RawFile,
    mut flags: c_int,
    granted: *mut c_int,
) -> c_int {
    let refuse = |error: &Error| LAST_REFUSAL.set(Some(Error::new(error.kind(), error.message())));
    let opened = guarded(|| {
        let place = host.place(name).inspect_err(refuse)?;
        let path = Path::new(&place.name);
        if place.is_read_only() {
            flags = flags & !(OPEN_READ_WRITE | OPEN_CREATE) | OPEN_READ_ONLY;
        }
        let content = match place.is_surely_ours() {
            true => File::open(&place, flags & OPEN_CREATE != 0, &host.temporary)
                .map(|file| Content::Database(Box::new(file))),
            false if path.exists() => Ok(Content::Undecided { place, flags }),
            false => (place.check(flags & OPEN_CREATE != 0))
                .map(|()| Content::Undecided { place, flags }),
        };
        let content = content.inspect_err(refuse)?;
        Opened {
            host,
            name,
            content,
            last_error: String::new(),
        }
        .place_in(file);
        if !granted.is_null() {
            *granted = flags;
        }
        Ok(OK)
    });
    if opened == OK { OK } else { CANNOT_OPEN }
}

pub(super) unsafe fn open_journal(
    host: &'static Host,
    file: *mut RawFile,
    flags: c_int,
    granted: *mut c_int,
) -> c_int {
    Opened {
        host,
        name: ptr::null(),
        content: Content::Journal(Spool::new(&host.temporary)),
        last_error: String::new(),
    }
    .place_in(file);
    if !granted.is_null() {
        *granted = flags;
    }
    OK
}

/// Makes an undecided file a database of a cluster if it is the main one of `connection`, and otherwise the system's.
unsafe fn decide(file: *mut RawFile, connection: *mut c_void) {
    let opened = &mut **(*file.cast::<Handle>()).opened;
    let (host, name) = (opened.host, opened.name);
    let is_main = (host.api.db_filename)(connection, c"main".as_ptr()) == name;
    if let Content::Database(file) = &mut opened.content {
        file.is_attached = !is_main;
    }
    let Content::Undecided { flags, .. } = opened.content else {
        return;
    };
    if is_main {
        return opened.decide_on_cluster();
    }
    close(file);
    file.cast::<u8>()
        .write_bytes(0, (*host.system).file_size as usize);
    let code = ((*host.system).open)(host.system, name, file, flags, &mut 0);
    if code != OK {
        if let Some(methods) = (*file).methods.as_ref() {
            (methods.close)(file);
        }
        Opened {
            host,
            name,
            content: Content::Failed(code),
            last_error: String::new(),
        }
        .place_in(file);
    }
}

unsafe extern "C" fn close(file: *mut RawFile) -> c_int {
    guarded(|| {
        let opened = Box::from_raw((*file.cast::<Handle>()).opened);
        if opened.is_ours() && !opened.name.is_null() {
            let mut beside = BESIDE.get().write();
            for name in opened.names_beside() {
                beside.remove(&name);
            }
        }
        (*file).methods = ptr::null();
        Ok(OK)
    })
}

unsafe extern "C" fn read(file: *mut RawFile, bytes: *mut u8, count: c_int, offset: i64) -> c_int {
    with(file, |opened| {
        // SQLite has not initialised them.
        bytes.write_bytes(0, count as usize);
        let bytes = slice::from_raw_parts_mut(bytes, count as usize);
        let is_whole = match &mut opened.content {
            Content::Database(file) => file.read(offset as u64, bytes)?,
            Content::Journal(spool) => spool.read(offset as u64, bytes)?,
            Content::Undecided { .. } | Content::Failed(_) => false,
        };
        Ok(if is_whole { OK } else { SHORT_READ })
    })
}

unsafe extern "C" fn write(
    file: *mut RawFile,
    bytes: *const u8,
    count: c_int,
    offset: i64,
) -> c_int {
    let bytes = slice::from_raw_parts(bytes, count as usize);
    with(file, |opened| match &mut opened.content {
        Content::Database(file) => file.write(offset as u64, bytes).map(|()| OK),
        Content::Journal(spool) if bytes == JOURNAL_MAGIC => {
            spool.write(offset as u64, &[0; 8]).map(|()| OK)
        }
        Content::Journal(spool) => spool.write(offset as u64, bytes).map(|()| OK),
        Content::Undecided { .. } | Content::Failed(_) => Ok(IO_ERROR),
    })
}

unsafe extern "C" fn truncate(file: *mut RawFile, size: i64) -> c_int {
    with(file, |opened| {
        match &mut opened.content {
            Content::Database(file) => file.truncate(size as u64),
            Content::Journal(spool) => spool.truncate(size as u64),
            Content::Undecided { .. } | Content::Failed(_) => return Ok(IO_ERROR),
        }
        Ok(OK)
    })
}

/// `FCNTL_SYNC` has usually committed, which also comes with `synchronous=OFF`. But a shim may hold the writes back until now.
unsafe extern "C" fn sync(file: *mut RawFile, _: c_int) -> c_int {
    with(file, |opened| match &mut opened.content {
        Content::Database(file) => file.sync().map(|()| OK),
        _ => Ok(OK),
    })
}

unsafe extern "C" fn size(file: *mut RawFile, size: *mut i64) -> c_int {
    with(file, |opened| {
        *size = match &mut opened.content {
            Content::Database(file) => file.size()? as i64,
            Content::Journal(spool) => spool.size() as i64,
            Content::Undecided { .. } | Content::Failed(_) => 0,
        };
        Ok(OK)
    })
}

fn level_of(lock: c_int) -> Level {
    match lock {
        0 => Level::None,
        1 => Level::Shared,
        _ => Level::Reserved,
    }
}

unsafe extern "C" fn lock(file: *mut RawFile, lock: c_int) -> c_int {
    with(file, |opened| {
        opened.decide_on_cluster();
        match &mut opened.content {
            Content::Database(file) => file.lock(level_of(lock)).map(|()| OK),
            Content::Failed(code) => Ok(*code),
            Content::Undecided { .. } | Content::Journal(_) => Ok(OK),
        }
    })
}

unsafe extern "C" fn unlock(file: *mut RawFile, lock: c_int) -> c_int {
    // A forked child may close what it has inherited.
    if !(*(*file.cast::<Handle>()).opened).is_ours() {
        return OK;
    }
    with(file, |opened| match &mut opened.content {
        Content::Database(file) => file.unlock(level_of(lock)).map(|()| OK),
        _ => Ok(OK),
    })
}

/// SQLite asks only beside a journal that it has found.
unsafe extern "C" fn is_reserved(_: *mut RawFile, answer: *mut c_int) -> c_int {
    *answer = 0;
    OK
}

unsafe extern "C" fn control(file: *mut RawFile, operation: c_int, argument: *mut c_void) -> c_int {
    match operation {
        FCNTL_CONNECTION => guarded(|| {
            decide(file, *argument.cast());
            Ok(OK)
        }),
        FCNTL_SYNC | FCNTL_COMMIT_PHASE_TWO => with(file, |opened| match &mut opened.content {
            Content::Database(file) if operation == FCNTL_SYNC => file.sync().map(|()| OK),
            Content::Database(file) => {
                file.end_commit();
                Ok(OK)
            }
            _ => Ok(NOT_FOUND),
        }),
        FCNTL_PRAGMA => with(file, |opened| Ok(pragma(opened, &mut *argument.cast()))),
        // Without an answer, `PRAGMA mmap_size` would return no row.
        FCNTL_MMAP_SIZE => {
            *argument.cast::<i64>() = 0;
            OK
        }
        _ => NOT_FOUND,
    }
}

/// The texts are the place for the answer, the name, and the value or null.
unsafe fn pragma(opened: &mut Opened, [answer, name, value]: &mut [*mut c_char; 3]) -> c_int {
    let text =
        |text: *mut c_char| (!text.is_null()).then(|| CStr::from_ptr(text).to_string_lossy());
    let name = text(*name).unwrap_or_default();
    let own = match &mut opened.content {
        _ if name.eq_ignore_ascii_case("quorate_error") => Some(opened.last_error.as_str()),
        Content::Database(file) => file.pragma(&name, text(*value).as_deref()),
        _ => None,
    };
    if let Some(own) = own {
        *answer = opened.host.give(own);
    }
    own.map_or(NOT_FOUND, |_| OK)
}

/// A build of SQLite whose pages are smaller by default takes this size for a new database.
extern "C" fn sector_size(_: *mut RawFile) -> c_int {
    PAGE_SIZE as c_int
}

extern "C" fn characteristics(_: *mut RawFile) -> c_int {
    0
}
