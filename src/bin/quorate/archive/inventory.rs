//! What an archiver knows of the files on its remote. A timeline has its path in the local archive, even if it is not there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::chain::holder;
use super::layout::{Kind, Listing, Name, Timeline};
use super::merge::{Period, with_parts};
use super::retention::Retention;
use super::time::Time;

/// The most files that one process deletes.
const BATCH: usize = 2000;

#[derive(Clone, Copy)]
struct Stored {
    size: u64,
    /// Since when it is known to be whole. Some remotes keep what an interrupted upload has written.
    whole_since: Option<Instant>,
}

#[derive(Default, Clone)]
pub(super) struct Inventory {
    timelines: BTreeMap<PathBuf, BTreeMap<Name, Stored>>,
    /// The timelines that go on differently on the remote, as after a rollback of the archiver's disk. Nothing is added to them.
    pub(super) forked: BTreeSet<PathBuf>,
}

impl Inventory {
    /// Judges a listing of the remote by the local timelines, which were listed after it.
    pub(super) fn of(listing: Listing, archive: &Path, local: &[Timeline]) -> Inventory {
        let mut inventory = Inventory::default();
        for (folder, files) in listing {
            let path = archive.join(folder);
            let ours = local.iter().find(|one| one.path == path);
            let is_foreign = |ours: &Timeline, name: &Name| match holder(&ours.files, name.number) {
                Some(own) => !own.agrees_with(name),
                None => ours
                    .files
                    .last()
                    .is_some_and(|last| last.number < name.number),
            };
            if ours.is_some_and(|ours| files.keys().any(|name| is_foreign(ours, name))) {
                inventory.forked.insert(path.clone());
            }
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
    pub(super) fn inherit(&mut self, earlier: Inventory, listed: Instant) {
        self.forked.extend(earlier.forked);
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
        self.timelines.retain(|_, files| !files.is_empty());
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

    /// Returns the highest number of a timeline that is not among the local ones, or 0. A remote belongs to the archive that has
    /// come to it last, so this fails with the timeline of a later one. `is_new` if the archiver has begun with an empty folder.
    pub(super) fn taken_number(&self, local: &[Timeline], is_new: bool) -> Result<u64, &Path> {
        let is_own = |path: &&PathBuf| local.iter().any(|own| own.path == **path);
        let Some(other) = self.timelines.keys().rfind(|path| !is_own(path)) else {
            return Ok(0);
        };
        let start = |path: &Path| Time::of_compact(path.to_string_lossy().rsplit('-').next()?);
        let is_later = match self.timelines.keys().rfind(is_own) {
            Some(own) => other > own,
            None => {
                !is_new
                    && local
                        .first()
                        .is_some_and(|own| start(other) > start(&own.path))
            }
        };
        match is_later {
            true => Err(other),
            false => Ok(Timeline::number_of(other).unwrap_or(0)),
        }
    }

    pub(super) fn has(&self, timeline: &Path) -> bool {
        self.timelines.contains_key(timeline)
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
            (!self.forked.contains(path)).then(|| (path.clone(), *base))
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
