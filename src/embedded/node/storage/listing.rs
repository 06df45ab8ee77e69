//! The files of a log, by their names, and the record of how far the log has reached.

use std::fs::{self, OpenOptions};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::embedded::node::directory::files::{is_written_by_node, names, unreadable};
use crate::embedded::node::storage::format;
use crate::error::Result;
use crate::node_store::NodeInfo;
use crate::node_store::durability::sync_directory;

/// The file with an index that the log has reached. Nothing else tells that the newest segment is missing.
pub(crate) const END: &str = "quorate-log-end";
/// The two files that have the term, in turns.
pub(crate) const METADATA: [&str; 2] = ["metadata1", "metadata2"];

/// A segment that is named after its first and its last entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Closed {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Closed {
    pub(crate) fn name(self) -> String {
        format!("{:016}-{:016}", self.first, self.last)
    }
}

/// A snapshot: the file `snapshot-TERM-INDEX-TIME`, and the same with `.meta`. One of the two may be missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Snapshot {
    pub(crate) term: u64,
    pub(crate) index: u64,
    time: u64,
}

impl Snapshot {
    /// Returns the names of the data and of the `.meta` file.
    pub(crate) fn names(self) -> [String; 2] {
        ["", ".meta"].map(|end| format!("snapshot-{}-{}-{}{end}", self.term, self.index, self.time))
    }
}

/// The segments and the snapshots of a directory, each from the oldest to the newest.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) closed: Vec<Closed>,
    /// The names of the open segments, which follow the closed ones.
    pub(crate) open: Vec<String>,
    pub(crate) snapshots: Vec<Snapshot>,
}

impl Listing {
    pub(crate) fn of(directory: &Path) -> Result<Listing> {
        let mut listing = Listing::default();
        for name in names(directory)? {
            if !is_written_by_node(&name) {
                continue;
            }
            let parts = name.split(['-', '.']);
            let numbers: Vec<u64> = parts.filter_map(|part| part.parse().ok()).collect();
            match numbers[..] {
                [_] => listing.open.push(name),
                [first, last] => listing.closed.push(Closed { first, last }),
                [term, index, time] => listing.snapshots.push(Snapshot { term, index, time }),
                _ => {}
            }
        }
        listing.closed.sort_unstable();
        listing.open.sort_by_key(|name| (name.len(), name.clone()));
        listing.snapshots.sort_unstable();
        listing.snapshots.dedup();
        Ok(listing)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.closed.is_empty() && self.open.is_empty() && self.snapshots.is_empty()
    }

    /// Returns the names of the segments, from the oldest to the newest.
    pub(crate) fn segments(&self) -> impl DoubleEndedIterator<Item = String> {
        let closed = self.closed.iter().map(|closed| closed.name());
        closed.chain(self.open.iter().cloned())
    }
}

/// Returns the content of a file, which is empty if the file is missing.
pub(crate) fn read(directory: &Path, name: &str) -> Result<Vec<u8>> {
    let path = directory.join(name);
    match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| unreadable(&path, error)),
    }
}

/// Opens a file that may be too large for [`read`]. Returns `None` if it is missing or empty.
pub(crate) fn open(directory: &Path, name: &str) -> Result<Option<BufReader<fs::File>>> {
    let path = directory.join(name);
    match fs::File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file))) {
        Ok((size, file)) => Ok((size > 0).then(|| BufReader::with_capacity(1 << 16, file))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(&path, error)),
    }
}

/// Returns the newest members that can be read in the log, or none. It reads no more files than it must.
pub(crate) fn members(directory: &Path) -> Result<Vec<NodeInfo>> {
    let listing = Listing::of(directory)?;
    let (mut index, mut of_snapshot) = (0, Vec::new());
    for snapshot in listing.snapshots.iter().rev() {
        let [_, meta] = snapshot.names();
        if let Some(members) = format::snapshot_members(&read(directory, &meta)?) {
            (index, of_snapshot) = (snapshot.index, members);
            break;
        }
    }
    // A segment that the snapshot has may be larger than the memory.
    let newer = listing.closed.iter().filter(|closed| closed.last > index);
    for name in newer
        .map(|closed| closed.name())
        .chain(listing.open.clone())
        .rev()
    {
        let runs = format::runs(&read(directory, &name)?);
        if let Some(members) = runs.into_iter().rev().find_map(|run| run.members) {
            return Ok(members);
        }
    }
    Ok(of_snapshot)
}

/// Returns the index that the closed segments or the snapshots are known to have reached, or 0.
pub(crate) fn recorded_end(directory: &Path) -> u64 {
    let text = fs::read_to_string(directory.join(END)).unwrap_or_default();
    // The index is there twice, so that damage to this file says nothing.
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [index, again] if index == again => index.parse().unwrap_or(0),
        _ => 0,
    }
}

/// Records the end of the closed segments. The record is not synced, and a failure is no error: an older record, or
/// none, is true as well.
pub(crate) fn record_end(directory: &Path) {
    let record = || {
        let listing = Listing::of(directory).map_err(io::Error::other)?;
        let Some(Closed { last, .. }) = listing.closed.last() else {
            return Ok(());
        };
        if recorded_end(directory) == *last {
            return Ok(());
        }
        // A loss of power must not undo the renaming of a segment that the record counts on.
        sync_directory(directory)?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let mut file = options.open(directory.join(END))?;
        file.write_all(format!("{last} {last}\n").as_bytes())
    };
    if let Err(error) = record() {
        log::debug!(target: "quorate", "cannot write {END} in {}: {error}", directory.display());
    }
}
