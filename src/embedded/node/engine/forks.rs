//! Holds the locks of the engine's SQLite at a fork.
//!
//! SQLite has locks for the whole process. If a thread of the parent's node holds one at the moment of a fork, it stays
//! locked in the child, where that thread is missing, and the child may run a node of its own after its parent has
//! ended. So the forking thread takes these locks itself, for as long as the fork takes.
#![allow(unsafe_code)]

use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::embedded::node::engine::calls::{
    sqlite3_mutex_alloc, sqlite3_mutex_enter, sqlite3_mutex_leave,
};

/// SQLite's locks for the process (`SQLITE_MUTEX_STATIC_…` in `sqlite3.h`), in an order in which SQLite takes them too:
/// the open files, random numbers, the list of file systems, the page cache and its memory, memory.
const LOCKS: [c_int; 6] = [11, 5, 2, 6, 7, 3];

/// Takes the locks at each fork from now on. It precedes each use of SQLite, so a program that is only a client pays nothing.
pub(crate) fn hold_locks_at_forks() {
    // No lock, since another thread may fork.
    static ARE_HELD: AtomicBool = AtomicBool::new(false);
    if !ARE_HELD.swap(true, Ordering::AcqRel) {
        // SAFETY: the handlers are functions of this library. glibc forgets them if it unloads the library, and musl
        // unloads none.
        unsafe { libc::pthread_atfork(Some(take), Some(release), Some(release)) };
    }
}

extern "C" fn take() {
    for lock in LOCKS {
        // SAFETY: this is a static mutex of SQLite, which is never freed.
        unsafe { sqlite3_mutex_enter(sqlite3_mutex_alloc(lock)) };
    }
}

extern "C" fn release() {
    for lock in LOCKS.into_iter().rev() {
        // SAFETY: as above, and this thread has taken it.
        unsafe { sqlite3_mutex_leave(sqlite3_mutex_alloc(lock)) };
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::ffi::c_void;
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use super::*;

    unsafe extern "C" {
        #[link_name = "quorate_engine_sqlite3_randomness"]
        fn random(bytes: c_int, buffer: *mut c_void);
    }

    /// SQLite looks up a file system for its first random number.
    #[test]
    fn a_fork_and_the_first_random_number_do_not_wait_for_each_other() {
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
