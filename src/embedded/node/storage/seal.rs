//! The record of the files that a node with `storage=disk` had when it stopped in order. Its next start need not read all of them: the
//! engine verifies each page as it reads it, and a start after a failure has no such record.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::embedded::node::storage::listing::Listing;
use crate::embedded::node::storage::repair;
use crate::error::Result;

const SEAL: &str = "quorate-stopped";

/// A line for each file.
#[derive(Debug, Default)]
pub(crate) struct Seal(HashSet<String>);

impl Seal {
    /// Removes the record, and returns it.
    pub(crate) fn take(directory: &Path) -> Result<Seal> {
        let Ok(text) = fs::read_to_string(directory.join(SEAL)) else {
            return Ok(Seal::default());
        };
        repair::remove(directory, SEAL)?;
        Ok(Seal(text.lines().map(str::to_owned).collect()))
    }

    /// Reports whether a file is the same one, and nothing has written to it.
    pub(crate) fn has(&self, directory: &Path, name: &str) -> bool {
        !self.0.is_empty() && line(directory, name).is_some_and(|line| self.0.contains(&line))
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
