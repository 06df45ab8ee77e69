//! What an archiver knows of its own files on its remote. A timeline has its path in the local archive, even if it is not there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::chain::holder;
use super::layout::{Kind, Listing, Name, Timeline};
use super::merge::{Period, with_parts};
use super::retention::Retention;

/// The most files that one process deletes.
pub(super) const BATCH: usize = 2000;

#[derive(Clone, Copy)]
struct Stored {
    size: u64,
    /// Since when it is known to be whole. Some remotes keep what an interrupted upload has written.
    whole_since: Option<Instant>,
}

#[derive(Default, Clone)]
pub(super) struct Inventory {
    timelines: BTreeMap<PathBuf, BTreeMap<Name, Stored>>,
}

/// Returns the last local timeline that goes on differently on the remote, as in a copy of the archiver's folder or after a rollback of
/// its disk. The local ones were listed after the remote.
pub(super) fn last_fork<'a>(listing: &Listing, local: &'a [Timeline]) -> Option<&'a Path> {
    let is_forked = |ours: &&Timeline| {
        let is_foreign = |name: &Name| match holder(&ours.files, name.number) {
            Some(own) => !own.agrees_with(name),
            None => (ours.files.last()).is_some_and(|last| last.number < name.number),
        };
        let theirs = ours
            .path
            .file_name()
            .and_then(|name| listing.get(name.to_str()?));
        theirs.is_some_and(|files| files.keys().any(is_foreign))
    };
    Some(&local.iter().rfind(is_forked)?.path)
}

impl Inventory {
    /// Judges a listing of the archiver's timelines on the remote by the local ones.
    pub(super) fn of(listing: Listing, archive: &Path, local: &[Timeline]) -> Inventory {
        let mut inventory = Inventory::default();
        for (folder, files) in listing {
            let path = archive.join(folder);
            let ours = local.iter().find(|one| one.path == path);
            let commits = files.keys().filter(|name| name.kind == Kind::Commits);
            let continued: BTreeSet<_> = commits.map(Name::after).collect();
            let judge = |(name, size): (Name, u64)| {
                let is_whole = match ours.and_then(|ours| ours.size(&name)) {
                    Some(own) => own == size,
                    // Commits are uploaded in order, each file after the success of the one before.
                    None => name.kind == Kind::Commits && continued.contains(&name.number),
                };
                let whole_since = is_whole.then(Instant::now);
                (name, Stored { size, whole_since })
            };
            (inventory.timelines).insert(path, files.into_iter().map(judge).collect());
        }
        inventory
    }

    /// Keeps what was known of files that have not changed, and those that were uploaded since the listing has begun.
    /// Forgets the timelines up to `fork`.
    pub(super) fn inherit(&mut self, earlier: Inventory, listed: Instant, fork: Option<&Path>) {
        for (path, files) in earlier.timelines {
            let ours = self.timelines.entry(path).or_default();
            for (name, known) in files
                .into_iter()
                .filter(|(_, one)| one.whole_since.is_some())
            {
                match ours.get_mut(&name) {
                    _ if known.whole_since >= Some(listed) => drop(ours.insert(name, known)),
                    Some(file) => {
                        file.whole_since = known.whole_since.filter(|_| file.size == known.size)
                    }
                    None => {}
                }
            }
        }
        (self.timelines).retain(|path, files| !files.is_empty() && Some(&**path) > fork);
    }

    pub(super) fn add(&mut self, timeline: &Path, name: Name, size: u64) {
        let whole_since = Some(Instant::now());
        let files = self.timelines.entry(timeline.to_owned()).or_default();
        files.insert(name, Stored { size, whole_since });
    }

    pub(super) fn remove(&mut self, timeline: &Path, name: &Name) {
        self.timelines
            .get_mut(timeline)
            .map(|files| files.remove(name));
    }

    pub(super) fn whole_since(&self, timeline: &Path, name: &Name) -> Option<Instant> {
        self.timelines.get(timeline)?.get(name)?.whole_since
    }

    /// Returns the part about the timelines behind this one.
    pub(super) fn behind(&self, timeline: Option<&Path>) -> Inventory {
        let mut later = self.clone();
        later.timelines.retain(|path, _| Some(&**path) > timeline);
        later
    }

    pub(super) fn has_any_behind(&self, timeline: Option<&Path>) -> bool {
        self.timelines.keys().next_back().map(|path| &**path) > timeline
    }

    /// Reports whether a whole base backup is older than the retention, so that no moment within it needs an earlier timeline.
    pub(super) fn spans(&self, retention: Retention) -> bool {
        self.timelines.values().flatten().any(|(name, file)| {
            name.kind == Kind::Base && file.whole_since.is_some() && retention.is_old(name.to)
        })
    }

    fn timeline(&self, path: &Path) -> Timeline {
        let names = self
            .timelines
            .get(path)
            .into_iter()
            .flat_map(BTreeMap::keys);
        Timeline::new(path.to_owned(), names.copied().collect())
    }

    /// Returns the local files that the remote lacks, but for the commits after its [end](Self::end).
    pub(super) fn lacking(&self, local: &[Timeline]) -> Vec<(PathBuf, Name)> {
        let (end, mut lacking) = (self.end(), Vec::new());
        let end = end.as_ref().map(|(path, name)| (path, name.number));
        for Timeline { path, files, .. } in local {
            let theirs = self.timeline(path).files;
            let is_whole = |name: &Name| self.whole_since(path, name).is_some();
            for name in files.iter().filter(|name| !is_whole(name)) {
                let is_merged =
                    name.parts == 1 && holder(&theirs, name.number).is_some_and(is_whole);
                if name.kind == Kind::Base || !is_merged && Some((path, name.number)) <= end {
                    lacking.push((path.clone(), *name));
                }
            }
        }
        lacking
    }

    /// Returns batches of the files that have expired on the remote, or that a merged file there has replaced.
    pub(super) fn needless(
        &self,
        retention: Option<Retention>,
        period: Period,
    ) -> Vec<(PathBuf, Vec<Name>)> {
        let timelines: Vec<_> = self
            .timelines
            .keys()
            .map(|path| self.timeline(path))
            .collect();
        let is_whole =
            |timeline: &Timeline, base: &Name| self.whole_since(&timeline.path, base).is_some();
        let expired = retention.map(|retention| retention.expired(&timelines, is_whole));
        let (mut expired, mut batches) = (expired.into_iter().flatten(), Vec::new());
        for timeline in &timelines {
            let is_local = |name: &Name| timeline.size(name).is_some();
            // What the archive still has would be uploaded again.
            let mut names = expired.next().unwrap_or_default();
            names.retain(|name| !is_local(name));
            for (whole, parts) in with_parts(timeline) {
                let since = self.whole_since(&timeline.path, &whole);
                if is_local(&whole)
                    && since.is_some_and(|since| since.elapsed() >= period.overlap())
                {
                    names.extend(parts);
                }
            }
            batches.extend(
                names
                    .chunks(BATCH)
                    .map(|names| (timeline.path.clone(), names.to_vec())),
            );
        }
        batches
    }

    /// Returns the last whole base backup.
    pub(super) fn base(&self) -> Option<(PathBuf, Name)> {
        let mut timelines = self.timelines.iter().rev();
        timelines.find_map(|(path, files)| {
            let is_base = |(name, file): &(&Name, &Stored)| {
                name.kind == Kind::Base && file.whole_since.is_some()
            };
            let (base, _) = files.iter().rfind(is_base)?;
            Some((path.clone(), *base))
        })
    }

    /// Returns the end of the unbroken series of whole files after `start`.
    pub(super) fn reach(&self, timeline: &Path, start: Name) -> Name {
        let (mut ends, mut last) = (BTreeSet::from([start.number]), start);
        let files = self.timelines.get(timeline).into_iter();
        for (name, file) in files.flat_map(|files| files.range(start..)) {
            if file.whole_since.is_some() && ends.contains(&name.after()) {
                ends.insert(name.number);
                last = *name;
            }
        }
        last
    }

    /// Returns the last file that a restore from the remote reaches.
    pub(super) fn end(&self) -> Option<(PathBuf, Name)> {
        let (timeline, base) = self.base()?;
        let end = self.reach(&timeline, base);
        Some((timeline, end))
    }
}
