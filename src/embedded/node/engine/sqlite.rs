//! The SQLite that libdqlite uses: the repair of its list of file systems, and its locks at a fork.
//!
//! libdqlite registers a VFS with SQLite for each node, inside the node's own memory. Up to 1.11.1, a create
//! that fails frees that memory but leaves the VFS in the list, and the next database that any node opens walks
//! over it. This crashes in `sqlite3_vfs_find`, for example if the metadata has a format that libdqlite does not
//! know.
//!
//! SQLite has locks for the whole process. If a thread of the parent's node holds one at the moment of a fork, it stays
//! locked in the child, where that thread is missing, and the child may run a node of its own after its parent has
//! ended. So the forking thread takes these locks itself, for as long as the fork takes.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io;
use std::sync::OnceLock;

use crate::embedded::node::engine::library::Library;
use crate::embedded::node::engine::vfs::Vfs;
use crate::embedded::node::patches::system::imports::imported;

/// `SQLITE_MUTEX_STATIC_MAIN`, which guards the list.
const MAIN_MUTEX: c_int = 2;

/// The functions of the SQLite that libdqlite uses.
pub(crate) struct Sqlite {
    pub(crate) version: &'static str,
    find: unsafe extern "C" fn(*const c_char) -> *mut Vfs,
    mutex: unsafe extern "C" fn(c_int) -> *mut c_void,
    enter: unsafe extern "C" fn(*mut c_void),
    leave: unsafe extern "C" fn(*mut c_void),
}

impl Sqlite {
    /// Looks up the functions that libdqlite calls.
    pub(crate) fn look_up(library: &'static libloading::Library) -> Option<Sqlite> {
        // SAFETY: the types are those of `sqlite3.h`; the library is never unloaded.
        unsafe {
            let version: unsafe extern "C" fn() -> *const c_char =
                function(library, "sqlite3_libversion").ok()?;
            Some(Sqlite {
                version: CStr::from_ptr(version()).to_str().ok()?,
                find: function(library, "sqlite3_vfs_find").ok()?,
                mutex: function(library, "sqlite3_mutex_alloc").ok()?,
                enter: function(library, "sqlite3_mutex_enter").ok()?,
                leave: function(library, "sqlite3_mutex_leave").ok()?,
            })
        }
    }

    fn locked<T>(&self, body: impl FnOnce() -> T) -> T {
        self.take_lock(MAIN_MUTEX);
        let answer = body();
        self.release_lock(MAIN_MUTEX);
        answer
    }

    /// Takes one of SQLite's locks for the whole process, by its number in `sqlite3.h`.
    pub(crate) fn take_lock(&self, number: c_int) {
        // SAFETY: this is a static mutex of SQLite, which is never freed.
        unsafe { (self.enter)((self.mutex)(number)) }
    }

    /// Releases a lock that this thread has taken.
    pub(crate) fn release_lock(&self, number: c_int) {
        // SAFETY: as above.
        unsafe { (self.leave)((self.mutex)(number)) }
    }
}

/// Returns a function of the SQLite that `library` uses. The engine keeps to its own. The dynamic linker gives any other
/// libdqlite that of the program, if the program exports one.
///
/// # Safety
///
/// `T` must be the type of a pointer to that function.
pub(crate) unsafe fn function<T: Copy>(
    library: &'static libloading::Library,
    name: &str,
) -> io::Result<T> {
    // SAFETY: the caller guarantees the type, and the engine's function is not called.
    unsafe {
        if library.get::<*const ()>(b"quorate_engine_attach").is_err() {
            return imported(library, &CString::new(name)?);
        }
        let found = library.get(name.as_bytes()).map_err(io::Error::other)?;
        Ok(*found)
    }
}

/// The list as it was before a create.
pub(crate) struct Before {
    sqlite: &'static Sqlite,
    /// SQLite's own default VFS. New ones are inserted after it.
    head: *mut Vfs,
    second: *mut Vfs,
}

impl Before {
    /// Records the list. The caller must hold `Library::file_systems` until after the create.
    pub(crate) fn take(library: &'static Library) -> Option<Before> {
        let sqlite = library.sqlite.as_ref()?;
        // SAFETY: NULL asks for the default VFS. It is the head of the list and is never freed, and `next`
        // is read under the list's lock.
        unsafe {
            let head = (sqlite.find)(std::ptr::null());
            (!head.is_null()).then(|| Before {
                sqlite,
                head,
                second: sqlite.locked(|| (*head).next),
            })
        }
    }

    /// Returns the address of the VFS that was inserted after the head since then.
    pub(crate) fn added(&self) -> Option<usize> {
        // SAFETY: the head lives as long as SQLite, and `next` is read under the list's lock.
        let second = self.sqlite.locked(|| unsafe { (*self.head).next });
        (second != self.second).then(|| second.addr())
    }

    /// Removes the VFS that was inserted after the head since then, without reading it, because its memory is
    /// freed.
    pub(crate) fn restore(self) {
        self.sqlite.locked(|| {
            // SAFETY: the head lives as long as SQLite. The caller has held `Library::file_systems` since
            // `take`, so no other node was created or destroyed. The only new VFS is that of the failed create,
            // and the one after it is still the one that was there.
            unsafe { (*self.head).next = self.second }
        });
    }
}

/// SQLite's locks for the process (`SQLITE_MUTEX_STATIC_…` in `sqlite3.h`), in an order in which SQLite takes them too:
/// the open files, random numbers, the list of file systems, the page cache and its memory, memory.
const LOCKS: [c_int; 6] = [11, 5, 2, 6, 7, 3];

static SQLITE: OnceLock<&'static Sqlite> = OnceLock::new();

/// Takes the locks at each fork from now on.
pub(crate) fn hold_locks_at_forks(sqlite: &'static Sqlite) {
    if SQLITE.set(sqlite).is_ok() {
        // SAFETY: the handlers are functions of this library. glibc forgets them if it unloads the library, and musl
        // unloads none.
        unsafe { libc::pthread_atfork(Some(take), Some(release), Some(release)) };
    }
}

extern "C" fn take() {
    if let Some(sqlite) = SQLITE.get() {
        LOCKS.iter().for_each(|lock| sqlite.take_lock(*lock));
    }
}

extern "C" fn release() {
    if let Some(sqlite) = SQLITE.get() {
        LOCKS
            .iter()
            .rev()
            .for_each(|lock| sqlite.release_lock(*lock));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use super::*;

    /// SQLite looks up a file system for its first random number.
    #[test]
    fn a_fork_and_the_first_random_number_do_not_wait_for_each_other() {
        let name = &Library::open(None).unwrap().name;
        // SAFETY: this is the library that is loaded already, and the type is that of `sqlite3.h`.
        let random = unsafe {
            let sqlite = libloading::Library::new(name).unwrap();
            *Box::leak(Box::new(sqlite))
                .get::<unsafe extern "C" fn(c_int, *mut c_void)>(b"sqlite3_randomness\0")
                .unwrap()
        };
        let (sender, ended) = mpsc::channel();
        let numbers = sender.clone();
        thread::spawn(move || {
            for _ in 0..100_000 {
                let mut number = 0_u64;
                // SAFETY: the first call begins a new series, and the second one writes 8 bytes.
                unsafe {
                    random(0, std::ptr::null_mut());
                    random(8, (&raw mut number).cast());
                }
            }
            numbers.send(()).unwrap();
        });
        thread::spawn(move || {
            for _ in 0..100_000 {
                take();
                release();
            }
            sender.send(()).unwrap();
        });
        for _ in 0..2 {
            ended.recv_timeout(Duration::from_secs(30)).unwrap();
        }
    }
}
