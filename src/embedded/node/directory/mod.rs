//! The data directory of a node: it is created, checked, and locked against a second node.
//!
//! A lock of flock(2) belongs to the open file, which a forked child has as well. The lock of a process that was killed
//! therefore remains while one of its children lives, and would keep even the children from its data. So it is
//! checked for a process that no longer exists.
#![allow(unsafe_code)]

// For the CLI alone.
#[doc(hidden)]
pub mod copy;
pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod last_start;
pub(crate) mod marks;
pub(crate) mod owner;
pub(crate) mod plain_port;
pub(crate) mod promise;
pub(crate) mod recovery;
pub(crate) mod salvage;
pub(crate) mod stand_in;
pub(crate) mod tls_record;
pub(crate) mod unjoined;

use std::ffi::CString;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use rustix::process::Pid;

use crate::embedded::linux;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::transport::socket::{dial_shared, is_dead, remove_socket};
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;
use crate::process::Own;

/// The longest path of a data directory. raft's paths have 1024 bytes, of which it reserves 128 for the file name.
const PATH_LIMIT: usize = 880;

/// How long a host that has no users may take to end.
const HOST_TIMEOUT: Duration = Duration::from_secs(2);

/// A data directory that only this node uses. Dropping it releases the directory, if this process has locked it.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    /// The open directory, which holds the lock.
    handle: Option<Own<File>>,
    /// Whether this process is the host of the directory, which has the socket there itself.
    pub(super) is_hosted: bool,
    /// Whether libdqlite reaches the directory through `handle`, and not by its path.
    is_pinned: bool,
}

impl Directory {
    /// Creates the directory if it is missing, and locks it.
    pub(crate) fn prepare(path: &Path) -> Result<Directory> {
        let absolute = Directory::make(path)?;
        let directory =
            Directory::lock_from_host(&absolute)?.ok_or_else(|| Directory::in_use(path))?;
        files::check(&absolute)?;
        owner::check(&absolute)?;
        Ok(directory)
    }

    /// Locks a directory that exists, and waits for a host that is just ending, or has no users.
    fn lock_from_host(path: &Path) -> Result<Option<Directory>> {
        linux::require()?;
        let marks = Marks::open(path).inspect(Marks::dismiss_guests);
        let limit = Deadline::after(HOST_TIMEOUT);
        loop {
            let has_host = marks.as_ref().is_some_and(|marks| marks.is_set(Mark::Host));
            let directory = Directory::lock(path)?;
            if directory.is_some() || !has_host || limit.has_passed() {
                return Ok(directory);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Declares that this process is the host of the directory.
    pub(crate) fn hosted(mut self) -> Directory {
        self.is_hosted = true;
        self.pinned()
    }

    /// Keeps libdqlite, which opens its files by their paths, out of a new directory that has replaced this one.
    pub(crate) fn pinned(mut self) -> Directory {
        self.is_pinned = Path::new("/proc/self/fd").is_dir();
        self
    }

    /// Creates the directory if it is missing. Returns its absolute path without symbolic links.
    ///
    /// Everything that can be checked is checked before libdqlite sees the path, because a create that fails in
    /// libdqlite cannot be undone completely.
    pub(crate) fn make(path: &Path) -> Result<PathBuf> {
        linux::require()?;
        crate::process::occupy_standard_descriptors();
        if path.as_os_str().as_bytes().contains(&0) {
            return Err(Error::new(
                ErrorKind::Config,
                format!("the data directory {path:?} contains a NUL"),
            ));
        }
        // A new directory beside the one that was meant would look like lost data.
        if let Some(meant) = path.to_str().and_then(|text| text.strip_suffix('\r'))
            && !path.exists()
            && fs::read_dir(meant).is_ok_and(|mut files| files.next().is_some())
        {
            let text = format!(
                "the data directory {path:?} ends with a carriage return: save the file that names it with the line ends of Unix"
            );
            return Err(Error::new(ErrorKind::Config, text));
        }
        let path = &stand_in::directory_of(path)?;
        check_not_nested(path)?;
        if path.exists() && !path.is_dir() {
            let text =
                "not a directory; to import an SQLite file, run `quorate restore FILE NEW_PATH`";
            return Err(failed(
                "cannot use",
                path,
                io::Error::new(io::ErrorKind::NotADirectory, text),
            ));
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(|error| failed("cannot make", path, error))?;
        let absolute =
            fs::canonicalize(path).map_err(|error| failed("cannot open", path, error))?;
        if absolute.as_os_str().len() > PATH_LIMIT {
            return Err(Error::new(
                ErrorKind::Config,
                format!(
                    "the path of the data directory is longer than {PATH_LIMIT} bytes: {}",
                    path.display()
                ),
            ));
        }
        owner::check_access(&absolute)
            .map_err(|error| failed("cannot write to", path, error.into()))?;
        Ok(absolute)
    }

    /// Locks a directory that exists. Returns `None` if another node uses it. Fails if libdqlite would take a file
    /// of the user for its own.
    pub(crate) fn take(path: &Path) -> Result<Option<Directory>> {
        let directory = Directory::lock(path)?;
        if directory.is_some() {
            files::check(path)?;
        }
        Ok(directory)
    }

    /// Locks a directory that exists, to work on its files, whatever their state.
    pub(super) fn take_over(path: &Path) -> Result<Directory> {
        let path = &stand_in::directory_of(path)?;
        let path = fs::canonicalize(path).map_err(|error| failed("cannot open", path, error))?;
        let directory =
            Directory::lock_from_host(&path)?.ok_or_else(|| Directory::in_use(&path))?;
        // A process that was killed leaves its socket behind, which most programs cannot copy.
        remove_socket(&path);
        Ok(directory)
    }

    /// Runs `change`. If root does that in the directory of another user, the files that it creates become that user's.
    pub(super) fn as_owner<T>(&self, change: impl FnOnce() -> Result<T>) -> Result<T> {
        let unusable = |error| failed("cannot preserve the ownership of", &self.path, error);
        let Some((user, group)) = owner::other_than_root(&self.path) else {
            return change();
        };
        let before = entries(&self.path).map_err(unusable)?;
        let changed = change();
        let give = |(path, _): &(PathBuf, u32)| lchown(path, Some(user), Some(group));
        let give_all = || {
            for entry in entries(&self.path)? {
                if entry.1 != 0 || before.contains(&entry) {
                    continue;
                }
                if fs::symlink_metadata(&entry.0)?.is_dir() {
                    entries(&entry.0)?.iter().try_for_each(give)?;
                }
                give(&entry)?;
            }
            Ok(())
        };
        let given = give_all().map_err(unusable);
        changed.and_then(|value| given.map(|()| value))
    }

    fn lock(path: &Path) -> Result<Option<Directory>> {
        let handle = File::open(path).map_err(|error| failed("cannot open", path, error))?;
        // libdqlite locks a file there itself, but only when the node starts. The kernel releases this lock when the process
        // ends.
        let lock = || flock(&handle, FlockOperation::NonBlockingLockExclusive);
        let locked = match lock() {
            Err(rustix::io::Errno::WOULDBLOCK) if release_inherited_locks(path) => lock(),
            locked => locked,
        };
        match locked.map(|()| marks::mark_version(&handle)) {
            Ok(()) => Ok(Some(Directory {
                path: path.to_owned(),
                handle: Some(Own::new(handle)),
                is_hosted: false,
                is_pinned: false,
            })),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(failed("cannot lock", path, error.into())),
        }
    }

    /// Returns the error for a directory that another node uses.
    pub(crate) fn in_use(path: &Path) -> Error {
        let holder = holder(path).map_or_else(String::new, |id| format!(", in process {id}"));
        Error::new(
            ErrorKind::Node,
            format!(
                "the data directory {} is in use by another node{holder}",
                path.display()
            ),
        )
    }

    /// Moves the lock to a new value, for the next node of this process.
    pub(super) fn pass_on(&mut self) -> Directory {
        Directory {
            path: self.path.clone(),
            handle: self.handle.take(),
            ..*self
        }
    }

    /// Keeps other nodes out until the process ends.
    pub(super) fn keep_locked(&mut self) {
        std::mem::forget(self.handle.take());
    }

    /// Returns the absolute path without symbolic links, which a later change of the working directory does not
    /// affect.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path as a C string for dqlite. Fails if the directory would make it abort.
    pub(super) fn c_path(&self) -> Result<CString> {
        files::check_lengths(&self.path)?;
        let path = match &self.handle {
            Some(handle) if self.is_pinned => {
                format!("/proc/self/fd/{}", handle.as_raw_fd()).into()
            }
            _ => self.path.clone(),
        };
        CString::new(path.as_os_str().as_bytes()).map_err(|error| {
            Error::new(ErrorKind::Config, "the data directory contains a NUL").with_source(error)
        })
    }
}

/// Reports whether a node of an older release serves the processes that open `directory`. For the CLI alone.
#[doc(hidden)]
pub fn has_older_node(directory: &Path) -> bool {
    let lacks_version = || Marks::open(directory).is_some_and(|marks| marks.lacks_own_version());
    // A node of this release may have started in between.
    lacks_version() && dial_shared(directory).is_ok() && lacks_version()
}

/// Returns the paths in a folder, each with the user that owns it.
fn entries(folder: &Path) -> io::Result<Vec<(PathBuf, u32)>> {
    let with_owner = |entry: fs::DirEntry| Ok((entry.path(), entry.metadata()?.uid()));
    fs::read_dir(folder)?
        .map(|entry| with_owner(entry?))
        .collect()
}

/// Fails for a new directory in a data directory. Its path is that of a database, as `data/main` in `dqlite://./data/main`.
fn check_not_nested(path: &Path) -> Result<()> {
    let absolute = std::path::absolute(path).map_err(|error| failed("cannot open", path, error))?;
    let is_data_directory = |parent: &&Path| identity::check_directory(parent).is_ok();
    match (absolute.parent())
        .filter(|_| !path.exists())
        .filter(is_data_directory)
    {
        None => Ok(()),
        Some(parent) => Err(Error::new(
            ErrorKind::Config,
            format!(
                "{} would be a new, empty data directory inside the data directory {1}: give {1} itself, or \
                 dqlite://{1}/NAME for one of its databases. If you want it there, create its folder first",
                path.display(),
                parent.display()
            ),
        )),
    }
}

fn failed(what: &str, path: &Path, error: io::Error) -> Error {
    Error::new(
        ErrorKind::Node,
        format!("{what} the data directory {}: {error}", path.display()),
    )
    .with_source(error)
}

/// Returns the process that holds the lock of a directory, if the kernel tells it. `/proc/locks` names the file by
/// device and inode.
pub(super) fn holder(path: &Path) -> Option<u32> {
    let directory = fs::metadata(path).ok()?;
    let device = directory.dev() as rustix::fs::Dev;
    let file = format!(
        "{:02x}:{:02x}:{}",
        rustix::fs::major(device),
        rustix::fs::minor(device),
        directory.ino()
    );
    let locks = fs::read_to_string("/proc/locks").ok()?;
    locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            [_, "FLOCK", _, _, process, place, ..] if place == file => process.parse().ok(),
            _ => None,
        }
    })
}

impl Drop for Directory {
    fn drop(&mut self) {
        if let Some(handle) = &self.handle
            && handle.is_ours()
        {
            marks::remove_all(handle);
            // Closing the file is not enough while a forked child has a copy of it.
            let _ = flock(&**handle, FlockOperation::Unlock);
        }
    }
}

/// Releases the locks on the directory and on the files in it that this process inherited from a parent that has
/// ended. Returns true if there was one.
pub(crate) fn release_inherited_locks(directory: &Path) -> bool {
    let Ok(entries) = fs::read_dir("/proc/self/fd") else {
        return false;
    };
    let mut released = false;
    for entry in entries.flatten() {
        let Some(number) = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok())
        else {
            continue;
        };
        let is_there = fs::read_link(entry.path()).is_ok_and(|path| path.starts_with(directory));
        if !is_there || !has_lock_of_dead_process(number) {
            continue;
        }
        // SAFETY: the number was an open descriptor a moment ago. If another thread has closed it since, the call
        // fails, or finds another file, on which this process holds no lock that it should keep: see above.
        let descriptor = unsafe { BorrowedFd::borrow_raw(number) };
        released |= flock(descriptor, FlockOperation::Unlock).is_ok();
    }
    released
}

/// Reports whether a descriptor has a lock that was taken by a process that no longer exists. The kernel names the
/// process in `/proc/self/fdinfo`: `lock: 1: FLOCK ADVISORY WRITE 123 08:01:456 0 EOF`.
fn has_lock_of_dead_process(number: i32) -> bool {
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{number}")).unwrap_or_default();
    let locks = info.lines().filter_map(|line| line.strip_prefix("lock:"));
    let holders = locks.filter_map(|lock| {
        let mut words = lock.split_whitespace().skip_while(|word| *word != "FLOCK");
        words.nth(3)?.parse().ok()
    });
    holders.filter_map(Pid::from_raw).any(is_dead)
}
