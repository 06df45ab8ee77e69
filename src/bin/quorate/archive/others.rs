//! The timelines that other archivers have on an archiver's remote. No remote has a lock, so each archiver writes only to its own
//! timelines, and knows of the others what listings and the trailers of their files tell.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate::dqlite::copies::archive::{TAIL, Trailer};
use quorate::dqlite::node::copy::are_of_two_histories;

use super::layout::{Listing, Name, SIGN_OF_LIFE, Timeline};
use super::rclone::Remote;
use super::retention::Retention;
use super::time::Time;

/// Releases before 0.6 record no retention. Another cluster is taken to have that of the Debian package.
const UNKNOWN_RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// So many timelines, those that end last, are asked for their cluster by a newcomer even if they do not grow.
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
    /// The start of the last listing that lacked `last`, if there was one.
    grown_since: Option<Instant>,
    trailer: Option<Trailer>,
    /// What `last` was when the trailer was looked for.
    read: Option<Name>,
}

impl Other {
    fn silence(&self) -> Duration {
        self.seen.1.saturating_duration_since(self.seen.0)
    }

    /// Returns for how long its archiver is silent at most, while that lives.
    fn patience(&self) -> Duration {
        let running = self.trailer.as_ref().filter(|trailer| !trailer.is_last);
        let interval = running.map(|trailer| trailer.interval);
        SIGN_OF_LIFE.saturating_add(interval.unwrap_or_default())
    }

    fn has_ended(&self) -> bool {
        self.silence() >= self.patience()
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

#[derive(Clone, Default)]
pub(super) struct Others {
    /// By the names of their folders.
    all: BTreeMap<String, Other>,
    listed: Option<Instant>,
}

impl Others {
    /// Compares a listing, which has begun at `listed`, with the one before, if there was one.
    pub(super) fn of(listing: Listing, listed: Instant, before: Option<&Others>) -> Others {
        let other = |(folder, files): (String, BTreeMap<Name, u64>)| {
            let last = *files.last_key_value()?.0;
            let other = match before.and_then(|before| before.all.get(&folder)) {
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
                    grown_since: before.and_then(|before| before.listed),
                    trailer: known.and_then(|known| known.trailer.clone()),
                    read: None,
                },
            };
            Some((folder, other))
        };
        Others {
            all: listing.into_iter().filter_map(other).collect(),
            listed: Some(listed),
        }
    }

    /// Reads the trailers that a decision may need. Returns an error of that; the next listing tries again.
    pub(super) fn identify(
        &mut self,
        remote: &Remote,
        retention: Option<Retention>,
        is_newcomer: bool,
    ) -> Result<(), quorate::Error> {
        let is_old = |other: &Other| retention.is_some_and(|one| one.is_old(other.last.to));
        let may_expire = self.all.values().any(is_old);
        let mut all: Vec<_> = self.all.iter_mut().collect();
        all.sort_unstable_by_key(|(_, other)| std::cmp::Reverse(other.last.to));
        let mut outcome = Ok(());
        for (place, (folder, other)) in all.into_iter().enumerate() {
            let is_new = is_newcomer && place < ASKED || other.grown_since.is_some();
            if other.read != Some(other.last) && (is_new || may_expire) {
                outcome = other.read_trailer(remote, Path::new(folder)).and(outcome);
            }
        }
        outcome
    }

    pub(super) fn highest_number(&self) -> u64 {
        let number = |folder| Timeline::number_of(Path::new(folder));
        self.all.keys().filter_map(number).max().unwrap_or(0)
    }

    pub(super) fn end(&self) -> Option<Time> {
        self.all.values().map(|other| other.last.to).max()
    }

    pub(super) fn end_of(&self, cluster: Cluster) -> Option<Time> {
        let own = self
            .all
            .values()
            .filter(|one| one.is_of(cluster) == Some(true));
        own.map(|other| other.last.to).max()
    }

    /// Returns the longest time that any has yet to be silent for, unless all have ended. `now` is by the archiver's leader, and keeps
    /// a restart from beginning a long wait anew.
    pub(super) fn patience(&self, now: Time) -> Option<Duration> {
        let is_old =
            |one: &Other| one.silence() >= SIGN_OF_LIFE && now.since(one.last.to) >= one.patience();
        let living = (self.all.values()).filter(|other| !other.has_ended() && !is_old(other));
        living.map(Other::patience).max()
    }

    /// Reports whether no archiver without an interval can be writing to these folders.
    pub(super) fn are_silent(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        (self.all.iter()).all(|(folder, one)| !is_meant(folder) || one.silence() >= SIGN_OF_LIFE)
    }

    /// Returns the folder of another cluster's timeline that has grown after `since`. Unless its archiver was stopped, it counts as
    /// living for at least `memory`.
    pub(super) fn rival(
        &self,
        cluster: Cluster,
        since: Option<Instant>,
        memory: Duration,
        is_own: impl Fn(&str) -> bool,
    ) -> Option<&str> {
        let time = |one: &Other| match one.trailer.as_ref().is_some_and(|last| last.is_last) {
            true => one.patience(),
            false => memory.max(one.patience().saturating_mul(2)),
        };
        let (folder, _) = self.all.iter().find(|(folder, one)| {
            one.grown_since.is_some_and(|time| Some(time) >= since)
                && !is_own(folder)
                && one.silence() < time(one)
                && one.is_of(cluster) == Some(false)
        })?;
        Some(folder)
    }

    /// Returns the longest retention that a timeline or a later one of its cluster records, or `None` if one deletes nothing.
    fn retention_of(&self, other: &Other, own: Cluster) -> Option<Duration> {
        let cluster = other.trailer.as_ref().map(|trailer| trailer.leader_term);
        let is_later =
            |one: &&Other| one.last.to >= other.last.to && one.is_of(cluster) == Some(true);
        let later = self.all.values().filter(is_later);
        let mut ages: Vec<_> = later
            .filter_map(|one| one.trailer.as_ref()?.retention)
            .collect();
        if ages.is_empty() && other.is_of(own) != Some(true) {
            ages.push(UNKNOWN_RETENTION);
        }
        ages.into_iter().try_fold(Duration::ZERO, |most, age| {
            (!age.is_zero()).then(|| most.max(age))
        })
    }

    /// Returns the files of each timeline that has ended, and whose end has expired by this retention and by that of its own cluster.
    /// A part of a timeline is never deleted, since only its archiver knows which files are whole.
    pub(super) fn expired(&self, retention: Retention, own: Cluster) -> Vec<(PathBuf, Vec<Name>)> {
        let has_expired = |(_, other): &(&String, &Other)| {
            let is_old = |age: Duration| {
                let age = age.max(retention.age);
                Retention { age, ..retention }.is_old(other.last.to)
            };
            other.read == Some(other.last)
                && other.has_ended()
                && self.retention_of(other, own).is_some_and(is_old)
        };
        let files = |(folder, other): (&String, &Other)| {
            (folder.into(), other.files.keys().copied().collect())
        };
        self.all.iter().filter(has_expired).map(files).collect()
    }
}
