//! Makes SQLite files of the databases of an archive, as they were at one moment.

use std::collections::BTreeSet;
use std::path::PathBuf;

use quorate::dqlite::copies::Images;
use quorate::dqlite::copies::parts::Change;
use quorate::{Error, ErrorKind};

use super::plan::{Archive, Entry, Moment};
use super::scratch::Scratch;
use super::store::Store;
use super::time::Time;
use crate::backup::manifest::file_name;
use crate::backup::place::refused;
use crate::backup::progress;
use crate::common::{Stop, is_own_database, tell};

/// The files are temporary.
pub(crate) struct Rebuilt {
    /// The name of each database, and its file. There is at least one.
    pub(crate) files: Vec<(String, PathBuf)>,
    pub(crate) entry: Entry,
    /// The time of the last commit that they have, if that is known.
    pub(crate) last_commit: Option<Time>,
    folder: Scratch,
}

impl Rebuilt {
    /// Keeps the files, and returns their folder.
    pub(crate) fn keep(self) -> PathBuf {
        std::mem::ManuallyDrop::new(self.folder).0.clone()
    }
}

/// Rebuilds the database `only`, or else all.
pub(crate) fn rebuild(
    mut store: Store,
    moment: Moment,
    only: Option<&str>,
) -> Result<Rebuilt, Stop> {
    let folder = store.take_scratch()?;
    let plan = loop {
        match Archive(&store.timelines).plan(moment) {
            Ok(plan) => break plan,
            Err(stop) => store.find_detour().then_some(()).ok_or(stop)?,
        }
    };
    let (timeline, time) = (plan.timeline, plan.time);
    let mut entry = Entry {
        timeline: 0,
        index: plan.index,
        time,
    };
    tell(&format!("from {}, as of {time}", timeline.path.display()));
    let path = |name: &str| folder.0.join(file_name(name));
    let path_of = |name: &str| {
        only.map_or(!is_own_database(name), |only| name == only)
            .then(|| path(name))
    };
    let (mut images, mut seen, mut last_commit) = (Images::new(&path_of), BTreeSet::new(), 0);
    let finished = plan.finished()?;
    let bar = progress("", "replaying {msg}: {bytes}");
    for (place, name) in plan.files.iter().enumerate() {
        bar.set_message(format!("file {} of {}", place + 1, plan.files.len()));
        let file = timeline.open(name).map_err(refused)?;
        entry.timeline = file.trailer.timeline;
        let before_base = (place == 0).then(|| file.trailer.commit_time().unwrap_or(0));
        let mut write = |name: &[u8], change: Change<'_>| {
            if let Change::Page(_, page) = change {
                bar.inc(page.len() as u64);
            }
            images.change(name, change).map(drop)
        };
        let replayed = file.replay(plan.index, &finished, &mut write, &mut |commit| {
            last_commit = before_base.unwrap_or(commit.time);
            match commit.is_deletion {
                true => seen.remove(commit.name),
                false => seen.insert(commit.name.to_vec()),
            };
            true
        });
        replayed.map_err(|error| match error.downcast::<Error>() {
            Ok(error) if error.kind() == ErrorKind::Store => refused(format!(
                "{}; set TMPDIR to a folder with room for the databases",
                error.message()
            )),
            Ok(error) => error.into(),
            Err(error) => refused(timeline.fault(name, &error)),
        })?;
    }
    let files: Vec<_> = images
        .finish()?
        .into_iter()
        .map(|name| (name.clone(), path(&name)))
        .collect();
    if files.is_empty() {
        let names: Vec<_> = seen
            .iter()
            .map(|name| String::from_utf8_lossy(name))
            .collect();
        return Err(refused(match only {
            Some(name) if !names.is_empty() => format!(
                "there was no database {name} at {time}; choose another moment, or give --database with one of: {}",
                names.join(", ")
            ),
            Some(name) => format!(
                "there was no database {name} at {time}; choose another moment with --list and --at"
            ),
            None => format!(
                "there was no database at {time}; choose another moment with --list and --at"
            ),
        }));
    }
    let last_commit = (last_commit > 0).then_some(Time(last_commit));
    Ok(Rebuilt {
        files,
        entry,
        last_commit,
        folder,
    })
}
