//! Which `storage` and `quota` a node gets, the records of that in its directory, and what a directory on disk needs at a start.
//!
//! Only the presence of a record counts. A directory of 0.6 has at most the first, and one of other programs has none.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use crate::config::{Quota, Storage};
use crate::embedded::node::engine::patches::Patches;
use crate::embedded::node::storage::format::LZ4;
use crate::embedded::node::storage::listing::{Listing, Snapshot};
use crate::embedded::node::storage::repair;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::node_store::durability::is_throwaway;

/// A name, and a text for whoever finds the file.
type Record = (&'static str, &'static str);

const ON_DISK: Record = (
    "quorate-on-disk",
    "The node has storage=disk. A start with storage=memory removes this file.\n",
);
const IN_MEMORY: Record = (
    "quorate-in-memory",
    "The node has storage=memory. A start with storage=disk removes this file.\n",
);
const HAS_QUOTA: Record = (
    "quorate-has-quota",
    "Unless it has the option, the node has quota=auto. Without this file, its data may take all the room that it has.\n",
);
pub(crate) const RECORDS: [&str; 3] = [ON_DISK.0, IN_MEMORY.0, HAS_QUOTA.0];

/// The bytes for the open segments of a node that starts.
const ROOM_FOR_LOG: u64 = 32 << 20;

/// The options of a node, and what its directory has recorded.
pub(crate) struct Mode<'a> {
    directory: &'a Path,
    option: Option<Storage>,
    /// `None` for a directory that is on disk if it can be.
    settled: Option<Storage>,
    quota: Option<Quota>,
}

/// The storage that a node has got, and what its operator is to know of that.
pub(crate) struct Choice {
    pub(crate) storage: Storage,
    pub(crate) message: Option<(LogLevel, String)>,
}

impl<'a> Mode<'a> {
    pub(crate) fn of(directory: &'a Path, option: Option<Storage>, quota: Option<Quota>) -> Self {
        let settled = match option {
            Some(_) => option,
            // If a change was interrupted, the data may be larger than the memory.
            None if has(directory, ON_DISK) => Some(Storage::Disk),
            None if has(directory, IN_MEMORY) || is_throwaway(directory) => Some(Storage::Memory),
            None => None,
        };
        Mode {
            directory,
            option,
            settled,
            quota,
        }
    }

    /// Returns the storage for which the files are examined. One that is yet to be converted may stay in memory.
    pub(crate) fn of_files(&self) -> Storage {
        self.settled.unwrap_or(Storage::Memory)
    }

    /// Reports whether a start has failed in a conversion that nobody has asked for (`quorate_load_paged` in `snapshots.c`).
    pub(crate) fn has_failed_to_convert(&self, error: &Error) -> bool {
        self.settled.is_none() && error.message().contains("cannot convert snapshot-")
    }

    /// Records that a new directory has a quota, before it has any data.
    pub(crate) fn begin_new(&self) -> Result<()> {
        keep(self.directory, HAS_QUOTA)
    }

    /// Gives its storage and its quota to a node that is not started. `size` is at least that of its data, or `None` if it is new.
    /// `failure` has ended an earlier conversion.
    pub(crate) fn apply(
        &self,
        patches: Patches,
        size: Option<u64>,
        known_commit: (u64, u64),
        failure: Option<&Error>,
    ) -> Result<Choice> {
        let directory = self.directory.display();
        let to_convert = size.filter(|_| self.settled.is_none());
        let obstacle = match failure {
            Some(error) => Some(error.message().to_owned()),
            None => to_convert.and_then(|size| self.lack_of_room(patches, size)),
        };
        let (storage, message) = if self.settled == Some(Storage::Memory) {
            (Storage::Memory, None)
        } else if let Some(obstacle) = obstacle {
            let text = format!(
                "the node in {directory} keeps its databases in memory: {obstacle}. Make room, and it converts at its next start; \
                 or give it the option storage=memory"
            );
            (Storage::Memory, Some((LogLevel::Warn, text)))
        } else if patches.use_disk(known_commit) {
            let text = format!("the directory {directory} is converted to storage=disk");
            (Storage::Disk, to_convert.map(|_| (LogLevel::Info, text)))
        } else {
            let why = "storage=disk needs a 64-bit system, a file descriptor and the system call memfd_create";
            if self.option.is_some() {
                let message = format!("{why}, which the node did not get");
                return Err(Error::new(ErrorKind::Node, message));
            }
            let text = format!("the node in {directory} keeps its databases in memory: {why}");
            let level = self.settled.map_or(LogLevel::Info, |_| LogLevel::Warn);
            (Storage::Memory, Some((level, text)))
        };
        let recorded = || has(self.directory, HAS_QUOTA).then_some(Quota::Automatic);
        patches.set_quota(self.quota.or_else(recorded));
        Ok(Choice { storage, message })
    }

    fn lack_of_room(&self, patches: Patches, size: u64) -> Option<String> {
        // The safe size becomes the limit then, and must leave the data room to grow.
        let is_limit = self.quota == Some(Quota::Automatic);
        let safe = patches.safe_on_disk() / if is_limit { 2 } else { 1 };
        (size > safe).then(|| {
            format!(
                "they have up to {} MiB, and there is room to convert {} MiB to storage=disk",
                size.div_ceil(1 << 20),
                safe >> 20
            )
        })
    }

    /// Records the mode in which a node has started. Either mode reads the files that a failed start has left.
    pub(crate) fn record(&self, storage: Storage) -> Result<()> {
        if self.quota.is_some() {
            keep(self.directory, HAS_QUOTA)?;
        }
        let (own, other) = match (storage, self.option) {
            (Storage::Disk, _) => (ON_DISK, IN_MEMORY),
            (Storage::Memory, Some(_)) => (IN_MEMORY, ON_DISK),
            (Storage::Memory, None) => return Ok(()),
        };
        keep(self.directory, own)?;
        repair::remove(self.directory, other.0)
    }
}

/// Makes a directory like one that was written without a quota.
pub(crate) fn forget_quota(directory: &Path) -> Result<()> {
    repair::remove(directory, HAS_QUOTA.0)
}

fn has(directory: &Path, (name, _): Record) -> bool {
    fs::symlink_metadata(directory.join(name)).is_ok()
}

fn keep(directory: &Path, record: Record) -> Result<()> {
    match has(directory, record) {
        true => Ok(()),
        false => repair::write(directory, record.0, record.1.as_bytes()),
    }
}

/// Returns the most bytes that the databases can have: those of the snapshot that the node is about to load, and of the log behind it.
/// A file that cannot be read makes the start fail later.
pub(crate) fn most_data(directory: &Path, listing: &Listing, loaded: Option<Snapshot>) -> u64 {
    let length = |name: &str| fs::metadata(directory.join(name)).map_or(0, |file| file.len());
    let of_snapshot = loaded.map_or(0, |snapshot| {
        let [name, _] = snapshot.names();
        size_in_frame(&directory.join(&name)).unwrap_or_else(|| length(&name))
    });
    let index = loaded.map_or(0, |snapshot| snapshot.index);
    let closed = listing.closed.iter().filter(|one| one.last > index);
    let names = closed.map(|one| one.name()).chain(listing.open.clone());
    of_snapshot.saturating_add(names.map(|name| length(&name)).sum())
}

/// Returns the size of the content of an LZ4 frame, which follows its mark and two bytes of flags.
fn size_in_frame(path: &Path) -> Option<u64> {
    const HAS_SIZE: u8 = 8;
    let mut header = [0; 14];
    File::open(path).ok()?.read_exact(&mut header).ok()?;
    let size = u64::from_le_bytes(*header.last_chunk()?);
    (header.starts_with(&LZ4) && header[4] & HAS_SIZE != 0).then_some(size)
}

/// On a full disk, removes the snapshots before the one that the node is about to load, so that it can write again.
pub(crate) fn make_room(
    directory: &Path,
    listing: &Listing,
    loaded: Option<Snapshot>,
) -> Result<()> {
    let disk = rustix::fs::statvfs(directory);
    if !disk.is_ok_and(|disk| {
        disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < ROOM_FOR_LOG
    }) {
        return Ok(());
    }
    let older = listing.snapshots.iter().filter(|one| Some(**one) < loaded);
    (older.flat_map(|one| one.names())).try_for_each(|name| repair::remove(directory, &name))
}
