//! The folder in which backups lie, each in `backup-NUMBER-TIME`. The number gives their order, whatever the clock does.
//!
//! A backup has such a name only while it is whole: it is written, and deleted, under the name [`WORK`].

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use chrono::{DateTime, NaiveDateTime, Utc};
use rustix::fs::{FlockOperation, flock};

use super::manifest::{self, Manifest, file_name};
use super::place::{cannot, refused};
use super::source::{Lineage, Source};
use crate::common::{Stop, tell};

const LOCK: &str = ".quorate-backup.lock";
const WORK: &str = ".quorate-backup.partial";
const TIME: &str = "%Y%m%dT%H%M%SZ";

/// A folder in which no other process makes or deletes a backup.
pub(crate) struct Folder {
    path: PathBuf,
    /// The kernel releases the lock when the process ends.
    _lock: File,
}

/// A backup in the making. It is removed on drop.
pub(crate) struct Partial<'a> {
    folder: &'a Folder,
    path: PathBuf,
}

/// Creates a directory and those above it, so that a loss of power does not undo that. Only the owner can read them.
pub(crate) fn create_durably(path: &Path) -> Result<(), Stop> {
    let create = || {
        let path = std::path::absolute(path)?;
        let missing = path.ancestors().take_while(|one| !one.exists()).count();
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
        path.ancestors().skip(1).take(missing).try_for_each(sync)
    };
    create().map_err(cannot("create", path))
}

/// Puts the names in a directory on disk.
pub(crate) fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Returns the number in the name of a backup.
fn number(name: &str) -> Option<u64> {
    let (number, time) = name.strip_prefix("backup-")?.split_once('-')?;
    NaiveDateTime::parse_from_str(time, TIME).ok()?;
    number.parse().ok()
}

/// Returns all that has the name of a backup in a folder, from the newest to the oldest.
pub(crate) fn backups(folder: &Path) -> Result<Vec<(u64, PathBuf)>, Stop> {
    let numbered = |name: OsString| Some((number(name.to_str()?)?, folder.join(name)));
    let mut found: Vec<_> = names(folder)?.into_iter().filter_map(numbered).collect();
    found.sort_unstable_by(|one, other| other.cmp(one));
    Ok(found)
}

fn names(folder: &Path) -> Result<BTreeSet<OsString>, Stop> {
    let names = fs::read_dir(folder).and_then(|all| all.map(|one| Ok(one?.file_name())).collect());
    names.map_err(cannot("read", folder))
}

/// Creates a folder if it is missing, and locks the file `name` in it.
pub(crate) fn lock(path: &Path, name: &str) -> Result<File, Stop> {
    create_durably(path)?;
    let file = path.join(name);
    let mut options = File::options();
    options.write(true).create(true).truncate(false).mode(0o600);
    let lock = options.open(&file).map_err(cannot("write", &file))?;
    match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(lock),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(refused(format!(
            "another backup into {} is running: wait for it to finish, or use another folder",
            path.display()
        ))),
        Err(error) => Err(cannot("lock", &file)(error.into())),
    }
}

impl Folder {
    pub(crate) fn lock(path: &Path) -> Result<Folder, Stop> {
        Ok(Folder {
            _lock: lock(path, LOCK)?,
            path: path.to_owned(),
        })
    }

    /// Begins a backup, in place of what a process that was killed has left.
    pub(crate) fn begin(&self) -> Result<Partial<'_>, Stop> {
        let path = self.path.join(WORK);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(cannot("remove", &path))?,
        }
        let created = DirBuilder::new().mode(0o700).create(&path);
        created.map_err(cannot("create", &path))?;
        Ok(Partial { folder: self, path })
    }

    /// Deletes the backups of `source` but the last `count`. Leaves one that has other files than its own, and the last of each
    /// former cluster: its successor may be a node that has lost its disk, and begun without the data.
    pub(super) fn keep_last(&self, count: usize, source: Source) -> Result<(), Stop> {
        let (mut kept, mut others, mut lineage) = (0, 0, Lineage::of(source.clone()));
        let mut clusters = BTreeSet::new();
        for (_, path) in backups(&self.path)? {
            let is_folder = fs::symlink_metadata(&path).is_ok_and(|one| one.is_dir());
            let manifest = Manifest::read(&path).ok().flatten();
            let Some(manifest) = manifest.filter(|one| is_folder && lineage.admits(&one.source))
            else {
                others += 1;
                continue;
            };
            let files = manifest.entries.iter().map(|entry| file_name(&entry.name));
            let own: BTreeSet<OsString> = files
                .chain([manifest::NAME.into()])
                .map(Into::into)
                .collect();
            let found = names(&path)?;
            // One that lacks a database takes no place of those that are whole.
            let is_whole = found.is_superset(&own) && manifest.left_out.is_empty();
            // Nothing proves that one without an ID is of the present cluster.
            let is_last_of_cluster =
                is_whole && clusters.insert(Source::parse(&manifest.source).id());
            if kept < count {
                kept += usize::from(is_whole);
            } else if is_last_of_cluster {
                tell(&format!(
                    "quorate: warning: {} is kept, because it may be the last backup of a former cluster at this place; delete \
                     it once you know that the present one has your data",
                    path.display()
                ));
            } else if let Some(file) = found.difference(&own).next() {
                let (path, file) = (path.display(), file.display());
                tell(&format!(
                    "quorate: warning: {path} is kept, because it contains {file}, which is not part of the backup"
                ));
            } else {
                self.delete(&path).map_err(cannot("delete", &path))?;
                tell(&format!("deleted {}", path.display()));
            }
        }
        if others > 0 {
            let path = self.path.display();
            tell(&format!(
                "quorate: warning: {others} of the backups in {path} are from a source other than {source}, and are kept; \
                 move or delete them, unless another source uses this folder"
            ));
        }
        Ok(())
    }

    fn delete(&self, backup: &Path) -> io::Result<()> {
        let work = self.path.join(WORK);
        fs::rename(backup, &work)?;
        sync(&self.path)?;
        fs::remove_dir_all(work)
    }
}

impl Partial<'_> {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Adds the manifest to the files, which are on disk, and gives the backup its name. Returns its path.
    pub(crate) fn complete(self, manifest: &Manifest) -> Result<PathBuf, Stop> {
        let folder = &self.folder.path;
        let last = backups(folder)?.first().map_or(0, |(number, _)| *number);
        let time = DateTime::<Utc>::from(SystemTime::now()).format(TIME);
        let path = folder.join(format!("backup-{:06}-{time}", last.saturating_add(1)));
        let complete = || {
            let mut options = File::options();
            options.write(true).create_new(true).mode(0o600);
            let mut file = options.open(self.path.join(manifest::NAME))?;
            file.write_all(manifest.text().as_bytes())?;
            file.sync_all()?;
            sync(&self.path)?;
            fs::rename(&self.path, &path)?;
            sync(folder)
        };
        complete().map_err(cannot("write", &path))?;
        Ok(path)
    }
}

impl Drop for Partial<'_> {
    fn drop(&mut self) {
        // It is gone if the backup is complete. What an error leaves, the next backup removes.
        let _ = fs::remove_dir_all(&self.path);
    }
}
