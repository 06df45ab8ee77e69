//! Marks on a directory, by which processes tell each other of a host without creating a file there.
//!
//! A mark is a shared lock on one byte of the directory itself (fcntl(2), open file description locks). It is seen in
//! every container that has the directory, ends with its process, and is independent of the lock of flock(2).
#![allow(unsafe_code)]

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use crate::embedded::version::VERSION;
use crate::net::deadline::Deadline;

/// How long a process waits for the guests of a directory to leave.
const GUEST_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// The process that has started the host still uses it. From 0.5.0 on, as the next.
    Starter = 4,
    /// An archiver uses the node, and leaves it to a process that wants the directory.
    Guest = 5,
    /// A process uses the node with extensions, and starts it again with them. From 0.6.0 on.
    Extensions = 6,
}

/// From this byte on, there is one for each id of a process. It says that the process is ready to leave a node of an older release.
const READY: u32 = 1 << 24;
/// From this byte on, there is one for each version. The process that has locked the directory marks its own, from 0.5.0 on.
const VERSIONS: u32 = 1 << 25;

/// Marks the version of this process until `directory` is closed. Without such locks, no process concludes anything from it.
pub(super) fn mark_version(directory: &File) {
    control(
        directory,
        libc::F_OFD_SETLK,
        libc::F_RDLCK as Kind,
        VERSIONS + VERSION,
        1,
    );
}

/// Removes all marks. Closing the file is not enough while a forked child has a copy of it.
pub(super) fn remove_all(directory: &File) {
    control(directory, libc::F_OFD_SETLK, libc::F_UNLCK as Kind, 0, 0);
}

/// An open directory, whose marks are removed when it is dropped.
pub(crate) struct Marks(File);

impl Marks {
    pub(crate) fn open(directory: &Path) -> Option<Marks> {
        File::open(directory).ok().map(Marks)
    }

    /// Returns false if the file system has no such locks.
    pub(crate) fn set(&self, mark: Mark) -> bool {
        control(
            &self.0,
            libc::F_OFD_SETLK,
            libc::F_RDLCK as Kind,
            mark as u32,
            1,
        )
        .is_some()
    }

    /// Reports whether a mark was set through another `Marks`.
    pub(crate) fn is_set(&self, mark: Mark) -> bool {
        self.has_any(mark as u32, 1) == Some(true)
    }

    /// Asks for the directory, and waits until no archiver uses it.
    pub(crate) fn dismiss_guests(&self) {
        self.set(Mark::WantsDirectory);
        let limit = Deadline::after(GUEST_TIMEOUT);
        while self.is_set(Mark::Guest) && !limit.has_passed() {
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Reports whether the node that runs in the directory, if there is one, is of an older release.
    pub(crate) fn lacks_own_version(&self) -> bool {
        self.has_any(VERSIONS + VERSION, 0) == Some(false)
    }

    pub(crate) fn set_ready(&self, is_ready: bool) {
        let kind = if is_ready {
            libc::F_RDLCK
        } else {
            libc::F_UNLCK
        };
        control(
            &self.0,
            libc::F_OFD_SETLK,
            kind as Kind,
            READY + std::process::id(),
            1,
        );
    }

    /// Reports whether another process has called [`set_ready`](Self::set_ready).
    pub(crate) fn is_ready(&self, process: u32) -> bool {
        self.has_any(READY.saturating_add(process), 1) == Some(true)
    }

    fn has_any(&self, byte: u32, length: u8) -> Option<bool> {
        let found = control(
            &self.0,
            libc::F_OFD_GETLK,
            libc::F_WRLCK as Kind,
            byte,
            length,
        );
        Some(found? != libc::F_UNLCK as Kind)
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        remove_all(&self.0);
    }
}

/// Returns the type of lock that the kernel answers with. A length of 0 stands for all bytes from there on.
fn control(file: &File, command: i32, kind: Kind, byte: u32, length: u8) -> Option<Kind> {
    // SAFETY: the struct has only numbers, for which zero is a value.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = kind;
    lock.l_whence = libc::SEEK_SET as libc::c_short;
    (lock.l_start, lock.l_len) = (byte.cast_signed().into(), length.into());
    // SAFETY: the descriptor is open, and both commands take a pointer to this struct, which outlives the call.
    let answer = unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) };
    (answer == 0).then_some(lock.l_type)
}
