//! Throwaway databases, `dqlite://:memory:`. libdqlite has no node without a log, so each one gets a temporary directory.
//!
//! Whoever is left removes that directory: its last pool, or the host of its node if the process ends without closing
//! it, or the next process that makes one if both were killed.

use std::collections::HashMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use rustix::fs::{FlockOperation, flock};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::node_store::durability::{THROWAWAY as MARK, is_throwaway};
use crate::process::PerProcess;

/// The beginning of the name of each directory.
const PREFIX: &str = "quorate-throwaway-";

/// The directories that this process has open, by the names of their databases.
type Open = HashMap<String, Weak<Throwaway>>;

/// `None` until the process has made its first one.
static OPEN: PerProcess<Mutex<Option<Open>>> = PerProcess::new();

/// A temporary directory, which is removed when this is dropped.
pub(super) struct Throwaway {
    path: PathBuf,
    /// Locked for as long as this process uses the directory.
    _mark: File,
}

impl Throwaway {
    /// Returns the directory of the database `name`, which is new unless this process has it open.
    pub(super) fn named(name: &str) -> Result<Arc<Throwaway>> {
        crate::process::occupy_standard_descriptors();
        let parent = std::env::temp_dir();
        let mut open = OPEN.get().lock();
        let open = open.get_or_insert_with(|| {
            remove_abandoned(&parent);
            HashMap::new()
        });
        if let Some(found) = open.get(name).and_then(Weak::upgrade) {
            return Ok(found);
        }
        let made = Throwaway::make(&parent).map(Arc::new).map_err(|error| {
            let message = format!(
                "cannot create the directory of a temporary database in {}: {error}; set TMPDIR to another place",
                parent.display()
            );
            Error::new(ErrorKind::Node, message).with_source(error)
        })?;
        open.retain(|_, other| other.strong_count() > 0);
        open.insert(name.to_owned(), Arc::downgrade(&made));
        Ok(made)
    }

    fn make(parent: &Path) -> io::Result<Throwaway> {
        // This fails if the name is taken, so the directory is nobody else's.
        let name = format!("{PREFIX}{}-{:x}", std::process::id(), fastrand::u32(..));
        let path = fs::canonicalize(parent)?.join(name);
        DirBuilder::new().mode(0o700).create(&path)?;
        // The mark is locked before it counts.
        let marked = File::create(path.join(MARK)).and_then(|mut mark| {
            flock(&mark, FlockOperation::LockExclusive)?;
            mark.write_all(path.as_os_str().as_bytes())?;
            Ok(mark)
        });
        let _mark = marked.inspect_err(|_| remove(&path))?;
        Ok(Throwaway { path, _mark })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Throwaway {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

fn remove(directory: &Path) {
    // A node that is still running may add a file meanwhile.
    let removed = fs::remove_dir_all(directory).or_else(|_| fs::remove_dir_all(directory));
    if let Err(error) = removed
        && error.kind() != io::ErrorKind::NotFound
    {
        log::warn!(target: "quorate", "cannot remove {}: {error}", directory.display());
    }
}

/// Removes a directory that no process uses any more, if it is that of a throwaway database.
pub(super) fn remove_if_throwaway(directory: &Path) {
    if is_throwaway(directory) {
        remove(directory);
    }
}

/// Removes the directories that killed processes of this user have left in `parent`.
fn remove_abandoned(parent: &Path) {
    let user = rustix::process::geteuid().as_raw();
    let entries = fs::canonicalize(parent).and_then(fs::read_dir);
    for entry in entries.into_iter().flatten().flatten() {
        let is_own = |file: fs::Metadata| file.is_dir() && file.uid() == user;
        if entry.file_name().as_bytes().starts_with(PREFIX.as_bytes())
            && entry.metadata().is_ok_and(is_own)
            && let Ok(mark) = File::open(entry.path().join(MARK))
            && flock(&mark, FlockOperation::NonBlockingLockExclusive).is_ok()
        {
            remove_if_throwaway(&entry.path());
        }
    }
}
