//! Finds and deletes the files that no moment within the retention needs.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::layout::{IDLE_INTERVAL, Kind, Name, Timeline};
use super::time::Time;
use crate::backup::place::cannot;
use crate::common::{Stop, tell};

#[derive(Clone, Copy)]
pub(super) struct Retention {
    pub(super) age: Duration,
    /// The earliest time that any clock takes it to be.
    pub(super) now: Time,
}

impl Retention {
    pub(super) fn is_old(self, time: Time) -> bool {
        time < self.now.minus(self.age)
    }

    /// Returns for each timeline how many of its first files are old: by the clocks, or by the time for which the files after
    /// them were recorded, which holds whatever a clock has shown.
    fn count_old(self, timelines: &[Timeline]) -> Vec<usize> {
        let (mut counts, mut recorded, mut later) = (Vec::new(), Duration::ZERO, Vec::new());
        for files in timelines.iter().rev().map(|timeline| &timeline.files) {
            if let Some((first, last)) = files.first().zip(files.last()) {
                // Two timelines have recorded the same time.
                if later
                    .iter()
                    .any(|(from, to)| first.from < *to && *from < last.to)
                {
                    recorded = Duration::ZERO;
                }
                later.push((first.from, last.to));
            }
            let is_young = |name: &&Name| {
                let is_young = recorded <= self.age;
                // A longer file spans a stop of the archiver, during which the clock may have jumped.
                let most = IDLE_INTERVAL * name.parts.try_into().unwrap_or(0);
                recorded += name.to.since(name.from).min(most);
                is_young
            };
            let young = files.iter().rev().take_while(is_young).count();
            let old = files.len() - young;
            counts.push(
                old + files[old..]
                    .iter()
                    .take_while(|name| self.is_old(name.to))
                    .count(),
            );
        }
        counts.reverse();
        counts
    }

    /// Returns the expired files of each timeline. A moment in a gap needs the last one before the gap.
    pub(super) fn expired(
        self,
        timelines: &[Timeline],
        is_sound: impl Fn(&Timeline, &Name) -> bool,
    ) -> Vec<Vec<Name>> {
        let (mut expired, mut is_replaced) = (Vec::new(), false);
        for (line, old) in self.count_old(timelines).into_iter().enumerate().rev() {
            let timeline = &timelines[line];
            let mut all = [&timeline.spare[..], &timeline.files].concat();
            if !is_replaced || old < timeline.files.len() {
                // Nothing depends on the very first, which would take long to check.
                let mut files = timeline.files[..old].iter().skip(usize::from(line == 0));
                let base = files.rfind(|name| name.kind == Kind::Base && is_sound(timeline, name));
                is_replaced |= base.is_some();
                all.retain(|name| Some(name) < base);
            }
            expired.push(all);
        }
        expired.reverse();
        expired
    }

    pub(super) fn prune(self, timelines: &[Timeline]) -> Result<(), Stop> {
        let warn = |fault: &String| {
            tell(&format!(
                "quorate: warning: {fault}; the files before it are kept"
            ))
        };
        let expired = self.expired(timelines, |timeline, base| {
            timeline.open(base).inspect_err(warn).is_ok()
        });
        for (line, (timeline, names)) in timelines.iter().zip(expired).enumerate() {
            names.iter().try_for_each(|name| timeline.delete(name))?;
            let folder = |name: &Name| name.folder(&timeline.path);
            let mut folders: BTreeSet<_> = names.iter().map(folder).collect();
            if line + 1 < timelines.len() {
                folders.insert(timeline.path.clone());
            } else if let Some(last) = timeline
                .files
                .iter()
                .rfind(|name| name.kind == Kind::Commits)
            {
                // The archiver may be about to use it.
                folders.remove(&folder(last));
            }
            folders
                .iter()
                .rev()
                .try_for_each(|one| remove_if_empty(one))?;
            if !names.is_empty() {
                let (count, path) = (names.len(), timeline.path.display());
                tell(&format!("deleted {count} expired files of {path}"));
            }
        }
        Ok(())
    }
}

fn remove_if_empty(folder: &Path) -> Result<(), Stop> {
    use io::ErrorKind::{DirectoryNotEmpty, NotADirectory, NotFound};
    match fs::remove_dir(folder) {
        Err(error) if matches!(error.kind(), DirectoryNotEmpty | NotADirectory | NotFound) => {
            Ok(())
        }
        removed => removed.map_err(cannot("delete", folder)),
    }
}
