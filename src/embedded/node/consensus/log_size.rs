//! Keeps the log of a node in proportion to its data.
//!
//! Raft counts entries, whatever their size, and keeps them in memory and on disk. A small fixed number would copy a large
//! database after every few small writes. So a thread reads the sizes of the files, and sets the numbers by the size of
//! the entries and of the data.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::embedded::node::engine::patches::Patches;
use crate::embedded::node::lifecycle::periodic::Periodic;
use crate::error::Result;

/// The threshold and trailing that libdqlite uses by default (`src/server.c`).
pub(crate) const DEFAULT_SNAPSHOT_PARAMS: (u32, u32) = (1024, 8192);

/// The bytes of log between two snapshots of an empty database. As many are kept after a snapshot, so that the one before
/// it can still be brought up to date.
const LEAST_BYTES: u64 = 16 << 20;
/// The data adds this fraction of its size. Raft keeps two snapshots, so all files stay below three times the data.
const FRACTION: u64 = 3;

/// The least size of an entry: one page.
const LEAST_ENTRY: u64 = 4096;
/// The most entries between two snapshots. A backlog is one message, which has room for 262,000.
const MOST_ENTRIES: u32 = 65_536;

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

/// Starts the thread that sets the numbers for the node in `directory`.
pub(crate) fn follow(directory: PathBuf, patches: Patches) -> Result<Periodic> {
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
        match params_for(&directory) {
            Ok((threshold, trailing)) => patches.set_snapshot_params(threshold, trailing),
            // Raft may just have removed a file.
            Err(error) => log::trace!(target: "quorate", "cannot measure the log: {error}"),
        }
        BUSY_PAUSE
    })
}

/// Returns the threshold and the trailing.
fn params_for(directory: &Path) -> io::Result<(u32, u32)> {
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
    let entries = entries_within(segments, LEAST_BYTES + data / FRACTION);
    Ok(params_of(entries, data))
}

/// Returns the threshold and the trailing, if so many `entries` have the bytes that are allowed beside the `data`.
fn params_of(entries: u32, data: u64) -> (u32, u32) {
    let (threshold, trailing) = DEFAULT_SNAPSHOT_PARAMS;
    // The open segments are not measured, so the count has a limit too, which grows with the cost of a snapshot.
    let more = u32::try_from(data / FRACTION / LEAST_ENTRY).unwrap_or(u32::MAX);
    let most = threshold.saturating_add(more).min(MOST_ENTRIES);
    // A follower that is one entry behind must not need a snapshot.
    (entries.clamp(1, most), entries.clamp(2, trailing.max(most)))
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
    fn a_large_database_has_fewer_snapshots() {
        assert_eq!(params_of(4000, 0), (1024, 4000));
        assert_eq!(params_of(12_000, 120 << 20), (11_264, 11_264));
        assert_eq!(params_of(50, 120 << 20), (50, 50));
        assert_eq!(params_of(u32::MAX, u64::MAX), (65_536, 65_536));
        assert_eq!(params_of(0, 0), (1, 2));
    }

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
