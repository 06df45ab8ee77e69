//! The record that a directory has `storage=disk`, and what such a directory needs at a start.

use std::fs;
use std::path::Path;

use crate::config::{Storage, cache_of_tests};
use crate::embedded::node::storage::listing::{Listing, Snapshot};
use crate::embedded::node::storage::repair;
use crate::error::Result;

/// Only its presence counts.
pub(crate) const ON_DISK: &str = "quorate-on-disk";
const TEXT: &str = "The node has storage=disk. A start with storage=memory removes this file.\n";
/// The bytes for the open segments of a node that starts.
const ROOM_FOR_LOG: u64 = 32 << 20;

/// Returns the mode in which the node is to run.
pub(crate) fn choose(directory: &Path, option: Option<Storage>) -> Storage {
    match option {
        Some(mode) => mode,
        None if cache_of_tests().is_some() || is_recorded(directory) => Storage::Disk,
        None => Storage::Memory,
    }
}

/// Records the mode in which a node has started. Either mode reads the files that a failed start has left.
pub(crate) fn record(directory: &Path, mode: Storage) -> Result<()> {
    match (mode, is_recorded(directory)) {
        (Storage::Disk, false) => repair::write(directory, ON_DISK, TEXT.as_bytes()),
        (Storage::Memory, true) => repair::remove(directory, ON_DISK),
        _ => Ok(()),
    }
}

fn is_recorded(directory: &Path) -> bool {
    fs::symlink_metadata(directory.join(ON_DISK)).is_ok()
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
