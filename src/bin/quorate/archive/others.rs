//! The timelines that other archivers have on an archiver's remote. No remote has a lock, so each archiver writes only to its own
//! timelines, and knows of the others what listings and the trailers of their files tell.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate::dqlite::copies::archive::{TAIL, Trailer};
use quorate::dqlite::node::copy::are_of_two_histories;

use super::layout::{Listing, Name, Timeline};
use super::rclone::Remote;
use super::retention::Retention;
use super::time::Time;

/// So many timelines, those that end last, are asked for their cluster even if they do not grow.
const ASKED: usize = 6;
/// So many of the last files of a timeline are tried for a trailer. Some remotes show half an upload.
const TRIED: usize = 3;

/// A term of the archiver's cluster. An embedded database without an address has no ID, and no other machine that could archive it.
pub(super) type Cluster = Option<u64>;

#[derive(Clone)]
struct Other {
    /// With their sizes. There is at least one.
    files: BTreeMap<Name, u64>,
    last: Name,
    /// The end of the first listing that had `last`, and the start of the latest.
    seen: (Instant, Instant),
    has_grown: bool,
    trailer: Option<Trailer>,
    /// What `last` was when the trailer was looked for.
    read: Option<Name>,
}

impl Other {
    fn silence(&self) -> Duration {
        self.seen.1.saturating_duration_since(self.seen.0)
    }

    /// Returns whether it is of the cluster, if that is known.
    fn is_of(&self, cluster: Cluster) -> Option<bool> {
        let own = self.trailer.as_ref()?.leader_term;
        Some(cluster.is_some_and(|term| !are_of_two_histories((own, term))))
    }

    fn read_trailer(&mut self, remote: &Remote, folder: &Path) -> Result<(), quorate::Error> {
        for (name, size) in self.files.iter().rev().take(TRIED) {
            let tail = remote.read(&name.path(folder), size.saturating_sub(TAIL))?;
            if let Some(trailer) = Trailer::at_end_of(&tail) {
                self.trailer = Some(trailer);
                break;
            }
        }
        self.read = Some(self.last);
        Ok(())
    }
}

/// By the names of their folders.
#[derive(Clone, Default)]
pub(super) struct Others(BTreeMap<String, Other>);

impl Others {
    /// Compares a listing, which has begun at `listed`, with the one before, if there was one.
    pub(super) fn of(listing: Listing, listed: Instant, before: Option<&Others>) -> Others {
        let other = |(folder, files): (String, BTreeMap<Name, u64>)| {
            let last = *files.last_key_value()?.0;
            let other = match before.and_then(|before| before.0.get(&folder)) {
                Some(known) if last.number <= known.last.number => Other {
                    files,
                    last,
                    seen: (known.seen.0, listed),
                    trailer: known.trailer.clone(),
                    ..*known
                },
                known => Other {
                    files,
                    last,
                    seen: (Instant::now(), listed),
                    has_grown: before.is_some(),
                    trailer: known.and_then(|known| known.trailer.clone()),
                    read: None,
                },
            };
            Some((folder, other))
        };
        Others(listing.into_iter().filter_map(other).collect())
    }

    /// Reads the trailers that a decision may need. Returns the last error; the next listing tries again.
    pub(super) fn identify(
        &mut self,
        remote: &Remote,
        retention: Option<Retention>,
    ) -> Result<(), quorate::Error> {
        let mut all: Vec<_> = self.0.iter_mut().collect();
        all.sort_unstable_by_key(|(_, other)| std::cmp::Reverse(other.last.to));
        let mut outcome = Ok(());
        for (place, (folder, other)) in all.into_iter().enumerate() {
            let is_new = other.trailer.is_none() && (place < ASKED || other.has_grown);
            let is_old = retention.is_some_and(|retention| retention.is_old(other.last.to));
            if other.read != Some(other.last) && (is_new || is_old) {
                outcome = other.read_trailer(remote, Path::new(folder)).and(outcome);
            }
        }
        outcome
    }

    pub(super) fn highest_number(&self) -> u64 {
        let number = |folder| Timeline::number_of(Path::new(folder));
        self.0.keys().filter_map(number).max().unwrap_or(0)
    }

    pub(super) fn end(&self) -> Option<Time> {
        self.0.values().map(|other| other.last.to).max()
    }

    pub(super) fn end_of(&self, cluster: Cluster) -> Option<Time> {
        let own = self
            .0
            .values()
            .filter(|one| one.is_of(cluster) == Some(true));
        own.map(|other| other.last.to).max()
    }

    /// Reports whether listings have shown that none has grown for so long.
    pub(super) fn are_silent_for(&self, time: Duration) -> bool {
        self.0.values().all(|other| other.silence() >= time)
    }

    /// Returns the folder of a timeline that has grown within this time, and is of another cluster.
    pub(super) fn rival(&self, cluster: Cluster, time: Duration) -> Option<&str> {
        let mut living = (self.0.iter()).filter(|(_, one)| one.has_grown && one.silence() < time);
        let (folder, _) = living.find(|(_, one)| one.is_of(cluster) == Some(false))?;
        Some(folder)
    }

    /// Returns the files of each timeline that has been silent for `watch`, and whose end has expired by this retention and by that of
    /// its own archiver. A part of a timeline is never deleted, since only that archiver knows which files are whole.
    pub(super) fn expired(
        &self,
        retention: Retention,
        watch: Duration,
    ) -> impl Iterator<Item = (PathBuf, Vec<Name>)> {
        let has_expired = move |(_, other): &(&String, &Other)| {
            let age = match other.trailer.as_ref().and_then(|trailer| trailer.retention) {
                Some(Duration::ZERO) => return false,
                // Releases before 0.6 do not record it.
                theirs => retention.age.max(theirs.unwrap_or_default()),
            };
            other.read == Some(other.last)
                && other.silence() >= watch
                && Retention { age, ..retention }.is_old(other.last.to)
        };
        let files = |(folder, other): (&String, &Other)| {
            (folder.into(), other.files.keys().copied().collect())
        };
        self.0.iter().filter(has_expired).map(files)
    }
}
