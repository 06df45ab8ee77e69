//! The folders and files of an archive. Their names alone tell which files a moment needs.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quorate::dqlite::copies::archive::Reader;

use super::time::Time;
use crate::backup::place::cannot;
use crate::common::Stop;

/// The files of commits in one folder.
const PER_FOLDER: u64 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Commits,
    /// All databases as they are after the commits of the file with the same number.
    Base,
}

/// The name of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) number: u64,
    pub(crate) kind: Kind,
    /// The period that it covers, within which the clock has not jumped.
    pub(crate) from: Time,
    pub(crate) to: Time,
    /// Its last entry.
    pub(crate) index: u64,
}

impl Name {
    pub(crate) fn parse(text: &str) -> Option<Name> {
        let (fields, kind) = match text.strip_suffix(".lz4")?.rsplit_once('.')? {
            (fields, "base") => (fields, Kind::Base),
            (fields, _) => (fields, Kind::Commits),
        };
        let mut fields = fields.split('-');
        let name = Name {
            number: fields
                .next()?
                .parse()
                .ok()
                .filter(|number| *number < 1 << 62)?,
            kind,
            from: Time::of_compact(fields.next()?)?,
            to: Time::of_compact(fields.next()?)?,
            index: fields.next()?.parse().ok()?,
        };
        (name.to_string() == text).then_some(name)
    }

    pub(crate) fn folder(&self, timeline: &Path) -> PathBuf {
        match self.kind {
            Kind::Base => timeline.to_owned(),
            Kind::Commits => timeline.join(format!("commits-{:06}", self.number / PER_FOLDER)),
        }
    }

    pub(crate) fn path(&self, timeline: &Path) -> PathBuf {
        self.folder(timeline).join(self.to_string())
    }

    /// Reports whether no file is missing between `previous` and this one.
    pub(crate) fn follows(&self, previous: &Name) -> bool {
        self.number == previous.number + u64::from(self.kind == Kind::Commits)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = (self.from.compact(), self.to.compact());
        let kind = if self.kind == Kind::Base {
            "base"
        } else {
            "commits"
        };
        write!(
            f,
            "{:010}-{from}-{to}-{}.{kind}.lz4",
            self.number, self.index
        )
    }
}

/// An unbroken series of the commits of one cluster, with base backups.
pub(crate) struct Timeline {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    /// In their order.
    pub(crate) files: Vec<Name>,
}

impl Timeline {
    pub(crate) fn name(number: u64, start: Time) -> String {
        format!("timeline-{number:06}-{}", start.compact())
    }

    fn number_of(path: &Path) -> Option<u64> {
        let (number, start) = path
            .file_name()?
            .to_str()?
            .strip_prefix("timeline-")?
            .split_once('-')?;
        Time::of_compact(start).and(number.parse::<u32>().ok().map(u64::from))
    }

    /// Returns the timelines of an archive in their order, or the one that `folder` is.
    pub(crate) fn all(folder: &Path) -> Result<Vec<Timeline>, Stop> {
        // It may be given as `.`, or by a link.
        let own = fs::canonicalize(folder)
            .ok()
            .and_then(|real| Timeline::number_of(&real));
        let numbered = |path: PathBuf| Some((Timeline::number_of(&path)?, path));
        let mut found = match own {
            _ if !folder.is_dir() => Vec::new(),
            Some(number) => vec![(number, folder.to_owned())],
            None => paths_in(folder)?.into_iter().filter_map(numbered).collect(),
        };
        found.sort_unstable();
        let read = |(number, path): (u64, PathBuf)| {
            let mut files = files_in(&path)?;
            // A listing may leave out a file that is added meanwhile, and have the next.
            if files.windows(2).any(|pair| !pair[1].follows(&pair[0])) {
                let last = files.last().copied();
                files = files_in(&path)?;
                files.retain(|name| Some(*name) <= last);
            }
            Ok(Timeline {
                number,
                path,
                files,
            })
        };
        found.into_iter().map(read).collect()
    }

    /// Opens a file, and checks all of it. The error names it.
    pub(crate) fn open(&self, name: &Name) -> Result<Reader, String> {
        let reader = File::open(name.path(&self.path)).and_then(Reader::new);
        let reader = reader.map_err(|error| self.fault(name, &error))?;
        match reader.trailer.name == name.to_string() {
            true => Ok(reader),
            false => Err(format!(
                "{} has the content of another file",
                name.path(&self.path).display()
            )),
        }
    }

    pub(crate) fn fault(&self, name: &Name, error: &io::Error) -> String {
        let path = name.path(&self.path);
        match error.kind() {
            io::ErrorKind::NotFound => format!("{} is missing", path.display()),
            io::ErrorKind::InvalidData => format!("{} is damaged: {error}", path.display()),
            _ => format!("{} cannot be read: {error}", path.display()),
        }
    }

    /// Names the files between two that are there.
    pub(crate) fn hole(&self, before: &Name, after: &Name) -> String {
        let (first, last) = (
            before.number + 1,
            after.number - u64::from(after.kind == Kind::Commits),
        );
        let name = self
            .open(after)
            .ok()
            .and_then(|file| Name::parse(&file.trailer.previous));
        match name.filter(|name| name.number == first) {
            Some(name) => self.fault(&name, &io::ErrorKind::NotFound.into()),
            None => format!(
                "the files {first:010}-* to {last:010}-* of {} are missing",
                self.path.display()
            ),
        }
    }

    /// Returns why the timeline does not continue the one before.
    pub(crate) fn cause(&self) -> String {
        // A base backup would take long to check.
        let files = self.files.iter().filter(|name| name.kind == Kind::Commits);
        let file = files
            .chain(&self.files)
            .find_map(|name| self.open(name).ok());
        let cause = file
            .map(|file| file.trailer.cause)
            .filter(|cause| !cause.is_empty());
        cause.unwrap_or_else(|| "the cause is not recorded".into())
    }
}

/// A folder that has just expired is empty.
fn paths_in(folder: &Path) -> Result<Vec<PathBuf>, Stop> {
    match fs::read_dir(folder).and_then(|all| all.map(|one| Ok(one?.path())).collect()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        paths => paths.map_err(cannot("read", folder)),
    }
}

fn files_in(timeline: &Path) -> Result<Vec<Name>, Stop> {
    // One in the wrong folder is listed, so that a restore reports it as missing.
    let name_of = |path: &PathBuf| Name::parse(path.file_name()?.to_str()?);
    let mut files = Vec::new();
    for path in paths_in(timeline)? {
        match path.is_dir() {
            true => files.extend(paths_in(&path)?.iter().filter_map(name_of)),
            false => files.extend(name_of(&path)),
        }
    }
    files.sort_unstable();
    Ok(without_superseded(&files))
}

/// A copy keeps the files that the archiver's disk has lost, beside the later ones that it has written with their numbers.
fn without_superseded(files: &[Name]) -> Vec<Name> {
    let (mut kept, mut was_rewritten) = (Vec::<Name>::new(), false);
    for same in files.chunk_by(|one, other| (one.number, one.kind) == (other.number, other.kind)) {
        let name = same[same.len() - 1];
        let is_left_over = was_rewritten
            && kept
                .last()
                .is_some_and(|last| name.to < last.to && name.index <= last.index);
        if !is_left_over {
            was_rewritten = name != same[0] || was_rewritten && name.kind == Kind::Base;
            kept.push(name);
        }
    }
    kept
}
