//! Marks on a directory, by which processes tell each other of a host without creating a file there.
//!
//! A mark is a shared lock on one byte of the directory itself (fcntl(2), open file description locks). It is seen in
//! every container that has the directory, ends with its process, and is independent of the lock of flock(2).
#![allow(unsafe_code)]

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

/// The type of a lock.
type Kind = libc::c_short;

/// The numbers are the bytes, and are the same in all releases.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    /// A host starts, serves, lingers or stops.
    Host = 1,
    /// A process waits to use the node.
    WantsNode = 2,
    /// A process waits for the directory itself, which a host without users gives up.
    WantsDirectory = 3,
}

/// An open directory, whose marks are removed when it is dropped.
pub(crate) struct Marks(File);

impl Marks {
    pub(crate) fn open(directory: &Path) -> Option<Marks> {
        File::open(directory).ok().map(Marks)
    }

    /// Returns false if the file system has no such locks.
    pub(crate) fn set(&self, mark: Mark) -> bool {
        self.control(libc::F_OFD_SETLK, libc::F_RDLCK as Kind, mark as u8, 1)
            .is_some()
    }

    /// Reports whether a mark was set through another `Marks`.
    pub(crate) fn is_set(&self, mark: Mark) -> bool {
        let found = self.control(libc::F_OFD_GETLK, libc::F_WRLCK as Kind, mark as u8, 1);
        found.is_some_and(|kind| kind != libc::F_UNLCK as Kind)
    }

    /// Returns the type of lock that the kernel answers with. A length of 0 stands for all bytes.
    fn control(&self, command: i32, kind: Kind, byte: u8, length: u8) -> Option<Kind> {
        // SAFETY: the struct has only numbers, for which zero is a value.
        let mut lock: libc::flock = unsafe { std::mem::zeroed() };
        lock.l_type = kind;
        lock.l_whence = libc::SEEK_SET as libc::c_short;
        (lock.l_start, lock.l_len) = (byte.into(), length.into());
        // SAFETY: the descriptor is open, and both commands take a pointer to this struct, which outlives the call.
        let answer = unsafe { libc::fcntl(self.0.as_raw_fd(), command, &raw mut lock) };
        (answer == 0).then_some(lock.l_type)
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        // Closing the file is not enough while a forked child has a copy of it.
        self.control(libc::F_OFD_SETLK, libc::F_UNLCK as Kind, 0, 0);
    }
}
