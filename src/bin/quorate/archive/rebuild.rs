//! Makes SQLite files of the databases of an archive, as they were at one moment.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use quorate::dqlite::copies::{Commit, Images};
use quorate::{Error, ErrorKind};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::layout::Timeline;
use super::plan::{Archive, Moment};
use super::time::Time;
use crate::backup::manifest::file_name;
use crate::backup::place::{cannot, refused};
use crate::backup::progress;
use crate::common::{CHECK_DATABASE, Stop, tell, temporary_directory};

/// The files are temporary.
pub(crate) struct Rebuilt {
    /// The name of each database, and its file. There is at least one.
    pub(crate) files: Vec<(String, PathBuf)>,
    pub(crate) time: Time,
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

/// A folder that is removed on drop, and before a signal ends the program.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Result<Scratch, Stop> {
        let signals = Signals::new(
            [SIGHUP, SIGINT, SIGTERM]
                .into_iter()
                .filter(|signal| !is_ignored(*signal)),
        );
        let mut signals = signals.map_err(Stop::cannot(ErrorKind::Node, "wait for signals"))?;
        let path = temporary_directory("restore")
            .map_err(cannot("create a folder in TMPDIR,", &std::env::temp_dir()))?;
        let scratch = Scratch(path.clone());
        std::thread::spawn(move || {
            if let Some(signal) = signals.forever().next() {
                drop(Scratch(path));
                signal_hook::low_level::exit(128 + signal);
            }
        });
        Ok(scratch)
    }
}

/// Reports whether the program was started to ignore a signal, as nohup does. Only Linux tells.
fn is_ignored(signal: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.map_or(signal == SIGHUP, |mask| mask >> (signal - 1) & 1 == 1)
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tell(&format!(
                "quorate: warning: cannot remove {}: {error}",
                self.0.display()
            ));
        }
    }
}

/// Rebuilds the database `only`, or else all.
pub(crate) fn rebuild(
    timelines: &[Timeline],
    moment: Moment,
    only: Option<&str>,
) -> Result<Rebuilt, Stop> {
    let plan = Archive(timelines).plan(moment)?;
    let (timeline, time, folder) = (plan.timeline, plan.time, Scratch::new()?);
    tell(&format!("from {}, as of {time}", timeline.path.display()));
    let path = |name: &str| folder.0.join(file_name(name));
    let path_of = |name: &str| {
        only.map_or(name != CHECK_DATABASE, |only| name == only)
            .then(|| path(name))
    };
    let (mut images, mut seen, mut last_commit) = (Images::new(&path_of), BTreeSet::new(), 0);
    let bar = progress("", "replaying {msg}: {bytes}");
    for (place, name) in plan.files.iter().enumerate() {
        bar.set_message(format!("file {} of {}", place + 1, plan.files.len()));
        let file = timeline.open(name).map_err(refused)?;
        let before_base = (place == 0).then(|| file.trailer.last.commit_time().unwrap_or(0));
        let replayed = file.replay(Some(&mut images), &mut |index, commit: &Commit| {
            if index <= plan.index {
                bar.inc(commit.size());
                last_commit = before_base.unwrap_or(commit.time);
                match commit.is_deletion {
                    true => seen.remove(&commit.name),
                    false => seen.insert(commit.name.clone()),
                };
            }
            index <= plan.index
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
        time,
        last_commit,
        folder,
    })
}
