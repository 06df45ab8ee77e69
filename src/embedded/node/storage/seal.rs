//! The record of the files that a node with `storage=disk` had when it stopped in order. Its next start need not read all of them: the
//! engine verifies each page as it reads it, and a start after a failure has no such record.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::dqlite::wire::extensions::MOST_TRAILING;
use crate::embedded::node::storage::listing::Listing;
use crate::embedded::node::storage::repair;
use crate::error::Result;

const SEAL: &str = "quorate-stopped";

#[derive(Debug, Default)]
pub(crate) struct Seal {
    /// One for each file.
    lines: HashSet<String>,
    /// Whether the node starts with `storage=disk`.
    is_on_disk: bool,
}

impl Seal {
    /// Removes the record, and returns it, for a start with `storage=disk`.
    pub(crate) fn take(directory: &Path) -> Result<Seal> {
        let text = fs::read_to_string(directory.join(SEAL)).ok();
        if text.is_some() {
            repair::remove(directory, SEAL)?;
        }
        Ok(Seal {
            lines: (text.iter().flat_map(|text| text.lines()).map(str::to_owned)).collect(),
            is_on_disk: true,
        })
    }

    /// Returns a seal that vouches for no file.
    pub(crate) fn broken(&self) -> Seal {
        Seal {
            lines: HashSet::new(),
            is_on_disk: self.is_on_disk,
        }
    }

    /// Reports whether a file is the same one, and nothing has written to it.
    pub(crate) fn has(&self, directory: &Path, name: &str) -> bool {
        !self.lines.is_empty()
            && line(directory, name).is_some_and(|line| self.lines.contains(&line))
    }

    /// Reports whether the engine would pass over a segment whose entries a snapshot has. It might not fit the memory.
    pub(crate) fn is_too_large(&self, directory: &Path, name: &str) -> bool {
        self.is_on_disk
            && fs::metadata(directory.join(name)).is_ok_and(|file| file.len() > MOST_TRAILING)
    }
}

fn line(directory: &Path, name: &str) -> Option<String> {
    let file = fs::metadata(directory.join(name)).ok()?;
    let (inode, size, changed) = (file.ino(), file.len(), (file.ctime(), file.ctime_nsec()));
    Some(format!(
        "{name} {inode} {size} {}.{:09}",
        changed.0, changed.1
    ))
}

/// A failure, as on a full disk, only costs the next start time.
pub(crate) fn write(directory: &Path) {
    let written = Listing::of(directory).and_then(|listing| {
        let snapshot = listing
            .snapshots
            .last()
            .into_iter()
            .flat_map(|one| one.names());
        let names = snapshot.chain(listing.closed.iter().map(|closed| closed.name()));
        let lines = Vec::from_iter(names.filter_map(|name| line(directory, &name)));
        repair::write(directory, SEAL, lines.join("\n").as_bytes())
    });
    if let Err(error) = written {
        log::debug!(target: "quorate", "{error}");
    }
}
