//! Keeps the log of a node in proportion to its data.
//!
//! Raft counts entries, whatever their size, and keeps them in memory and on disk. A small fixed number would copy a large
//! database after every few small writes. So a thread reads the sizes of the files, and lowers the numbers while the
//! entries are large.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::embedded::node::patches::SnapshotParams;
use crate::embedded::node::periodic::Periodic;
use crate::error::Result;

/// The threshold and trailing that libdqlite uses by default (`src/server.c`, 1.11 to 1.18).
pub(super) const DEFAULT_SNAPSHOT_PARAMS: (u32, u32) = (1024, 8192);

/// The bytes of log between two snapshots of an empty database. As many are kept after a snapshot, so that the one before
/// it can still be brought up to date.
const LEAST_BYTES: u64 = 16 << 20;
/// The data adds this fraction of its size. Raft keeps two snapshots, so all files stay below three times the data.
const FRACTION: u64 = 3;

/// The pause between two looks at the directory, while segments are being closed and otherwise.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const BUSY_TIME: Duration = Duration::from_secs(2);

/// A closed segment of the log. The open ones, which have up to 8 MiB or one entry, are not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Segment {
    first: u64,
    entries: u64,
    bytes: u64,
}

/// Starts the thread that sets `params` for the node in `directory`.
pub(super) fn follow(directory: PathBuf, params: SnapshotParams) -> Result<Periodic> {
    let (mut seen, mut changed) = (None, Instant::now());
    Periodic::start("quorate-log", "that limits the log", move |_| {
        let modified = fs::metadata(&directory).and_then(|one| one.modified()).ok();
        if modified != seen {
            (seen, changed) = (modified, Instant::now());
        }
        // A file system may give two changes the same time, so the files are read for a while after each.
        if changed.elapsed() > BUSY_TIME {
            return IDLE_PAUSE;
        }
        match entries_to_keep(&directory) {
            Ok(entries) => {
                let (threshold, trailing) = DEFAULT_SNAPSHOT_PARAMS;
                // A follower that is one entry behind must not need a snapshot.
                params.set(entries.clamp(1, threshold), entries.clamp(2, trailing));
            }
            // Raft may just have removed a file.
            Err(error) => log::trace!(target: "quorate", "cannot measure the log: {error}"),
        }
        BUSY_PAUSE
    })
}

fn entries_to_keep(directory: &Path) -> io::Result<u32> {
    let (mut segments, mut snapshot) = (Vec::new(), None);
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let numbers = |text: &str| -> Option<Vec<u64>> {
            text.split('-').map(|one| one.parse().ok()).collect()
        };
        if let Some(&[first, last]) = numbers(&name).as_deref() {
            segments.push(Segment {
                first,
                entries: last.saturating_sub(first).saturating_add(1),
                bytes: entry.metadata()?.len(),
            });
        } else if let Some(&[_term, index, _time]) =
            name.strip_prefix("snapshot-").and_then(numbers).as_deref()
        {
            snapshot = snapshot.max(Some((index, entry.path())));
        }
    }
    let data = snapshot.map_or(Ok(0), |(_, path)| data_size(&path))?;
    Ok(entries_within(segments, LEAST_BYTES + data / FRACTION))
}

/// Returns the size of a snapshot without compression.
fn data_size(snapshot: &Path) -> io::Result<u64> {
    /// The flag of an LZ4 frame whose header has the size of the content.
    const HAS_SIZE: u8 = 0x08;
    let mut file = File::open(snapshot)?;
    let mut head = [0; 14];
    file.read_exact(&mut head)?;
    match head {
        [0x04, 0x22, 0x4d, 0x18, flags, _, size @ ..] if flags & HAS_SIZE != 0 => {
            Ok(u64::from_le_bytes(size))
        }
        _ => Ok(file.metadata()?.len()),
    }
}

/// Returns how many of the newest entries have `limit` bytes. A shorter log is taken to continue as it is.
fn entries_within(mut segments: Vec<Segment>, limit: u64) -> u32 {
    segments.sort_unstable();
    let limit = u128::from(limit);
    let (mut entries, mut bytes) = (0, 0);
    for segment in segments.iter().rev() {
        let (more_entries, more_bytes) = (u128::from(segment.entries), u128::from(segment.bytes));
        if bytes + more_bytes > limit {
            entries += more_entries * (limit - bytes) / more_bytes;
            bytes = limit;
            break;
        }
        entries += more_entries;
        bytes += more_bytes;
    }
    let entries = entries.saturating_mul(limit).checked_div(bytes);
    entries.map_or(u32::MAX, |all| all.try_into().unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_entries_decide() {
        let within = |sizes: &[(u64, u64)]| {
            let segments = sizes
                .iter()
                .zip(0..)
                .map(|(&(entries, bytes), first)| Segment {
                    first,
                    entries,
                    bytes,
                });
            entries_within(segments.collect(), 16)
        };
        assert_eq!(within(&[]), u32::MAX);
        assert_eq!(within(&[(2000, 8)]), 4000);
        assert_eq!(within(&[(2000, 8), (8, 8), (8, 8)]), 16);
        assert_eq!(within(&[(8, 8), (2000, 8), (8, 12)]), 1008);
        assert_eq!(within(&[(2000, 8), (1, 100)]), 0);
    }
}
