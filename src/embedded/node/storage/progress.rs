//! The record of how far a node has got, which shows at its next start whether the log has lost something.
//!
//! The files of a log cannot show that: an open segment has no index, and nothing follows the last one. So the node
//! records each entry that is on disk before it acknowledges it. The record is synced only at a start, and when it
//! goes down. It is exact after the end of a process. After the end of the machine it may be older, which is true as well.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::embedded::node::storage::checksum;
use crate::node_store::durability::is_throwaway;

pub(crate) const PROGRESS: &str = "quorate-progress";

/// The first word of the file. The second is a checksum of the rest.
const MAGIC: u64 = u64::from_le_bytes(*b"quorate1");
const WORDS: usize = 10;

/// What a node has reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) term: u64,
    /// The last entry that is on disk.
    pub(crate) stored: u64,
    /// The last one at the start. The segment `open-1` follows it.
    pub(crate) stored_at_start: u64,
    /// The last entry that is known to be committed, and the term in which that became known.
    pub(crate) committed: u64,
    pub(crate) committed_in: u64,
    pub(crate) other_voters: u64,
}

/// A record as it was found.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record {
    pub(crate) progress: Progress,
    /// Whether it was written to another file, so that the directory is a copy, of any age.
    pub(crate) is_copy: bool,
    /// Whether the node has got no further.
    pub(crate) is_exact: bool,
}

impl Record {
    /// Returns `None` if the file is missing or damaged.
    pub(crate) fn read(directory: &Path) -> Option<Record> {
        let path = directory.join(PROGRESS);
        let mut file = path.is_file().then(|| File::open(&path).ok())??;
        let mut bytes = [0; WORDS * 8];
        file.read_exact(&mut bytes).ok()?;
        let words = bytes.as_chunks::<8>().0.iter();
        let words: Vec<u64> = words.map(|word| u64::from_le_bytes(*word)).collect();
        let &[_, _, place, boot, ref rest @ ..] = &words[..] else {
            return None;
        };
        let [term, stored, at_start, committed, committed_in, voters] = *rest else {
            return None;
        };
        let progress = Progress {
            term,
            stored,
            stored_at_start: at_start,
            committed,
            committed_in,
            other_voters: voters,
        };
        let is_copy = place != place_of(&file);
        (encode([place, boot], progress) == bytes).then(|| Record {
            progress,
            is_copy,
            is_exact: !is_copy && boot != 0 && boot == boot_id(),
        })
    }
}

/// The open record of a node that runs.
pub(crate) struct Recorder {
    path: PathBuf,
    /// `None` after a failure.
    file: Option<File>,
    origin: [u64; 2],
    last: Progress,
}

impl Recorder {
    /// Opens the record. A node runs without one if it cannot be written, as on a full disk.
    pub(crate) fn open(directory: &Path, progress: Progress) -> Recorder {
        let path = directory.join(PROGRESS);
        let mut options = File::options();
        let file = options.write(true).create(true).mode(0o600).open(&path);
        let mut recorder = Recorder {
            path,
            origin: [file.as_ref().map_or(0, place_of), boot_id()],
            file: None,
            last: progress,
        };
        // Without a record, a start after a loss of power takes no write for torn.
        let begin = |file: File| {
            file.write_all_at(&encode(recorder.origin, progress), 0)?;
            if !is_throwaway(directory) {
                file.sync_data()?;
                File::open(directory)?.sync_all()?;
            }
            Ok(file)
        };
        match file.and_then(begin) {
            Ok(file) => recorder.file = Some(file),
            Err(error) => recorder.give_up(&error),
        }
        recorder
    }

    pub(crate) fn last(&self) -> Progress {
        self.last
    }

    pub(crate) fn record(&mut self, progress: Progress) {
        if progress != self.last {
            self.write(progress);
            self.last = progress;
        }
    }

    fn write(&mut self, progress: Progress) {
        let Some(file) = &self.file else {
            return;
        };
        let mut written = file.write_all_at(&encode(self.origin, progress), 0);
        if progress.stored < self.last.stored {
            written = written.and_then(|()| file.sync_data());
        }
        if let Err(error) = written {
            self.give_up(&error);
        }
    }

    /// Removes the record, which would pass for exact.
    fn give_up(&mut self, error: &io::Error) {
        self.file = None;
        let removed = fs::remove_file(&self.path);
        log::debug!(target: "quorate", "cannot write {}: {error}; the result of removing it: {removed:?}", self.path.display());
    }
}

fn encode([place, boot]: [u64; 2], progress: Progress) -> [u8; WORDS * 8] {
    let words: [u64; WORDS] = [
        MAGIC,
        0,
        place,
        boot,
        progress.term,
        progress.stored,
        progress.stored_at_start,
        progress.committed,
        progress.committed_in,
        progress.other_voters,
    ];
    let mut bytes = [0; WORDS * 8];
    bytes.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
    let checksum = checksum::of(&bytes[16..]);
    bytes[8..12].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Returns a number that a copy of the file does not have. That of the device may change at a start of the machine.
fn place_of(file: &File) -> u64 {
    file.metadata().map_or(0, |file| {
        let born = file.created().ok();
        let born = born.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        file.ino().rotate_left(32) ^ born.map_or(0, |time| time.as_nanos() as u64)
    })
}

/// Returns a number that changes at each start of the machine, or 0.
fn boot_id() -> u64 {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let digits = text.chars().filter_map(|digit| digit.to_digit(16));
    digits.fold(0, |id, digit| id.rotate_left(4) ^ u64::from(digit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_knows_its_file_and_any_changed_bit() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let progress = Progress {
            term: 3,
            stored: 9,
            ..Progress::default()
        };
        Recorder::open(own.path(), Progress::default()).record(progress);
        let found = Record::read(own.path()).unwrap();
        assert_eq!((found.progress, found.is_copy), (progress, false));
        let bytes = fs::read(own.path().join(PROGRESS)).unwrap();
        fs::write(other.path().join(PROGRESS), &bytes).unwrap();
        let copy = Record::read(other.path()).unwrap();
        assert!(copy.is_copy && !copy.is_exact);
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            fs::write(own.path().join(PROGRESS), changed).unwrap();
            assert!(Record::read(own.path()).is_none(), "{bit}");
        }
    }
}
