//! The folders and files of an archive. Their names alone tell which files a moment needs.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::dqlite::copies::archive::{Reader, Trailer};

use super::chain;
use super::store::Download;
use super::time::Time;
use crate::backup::place::{cannot, refused};
use crate::common::Stop;

/// The files of commits in one folder.
pub(super) const PER_FOLDER: u64 = 10_000;
/// The time between two files that only prove that there were no commits.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// The time in which an idle archiver adds a file to its remote, besides its interval.
pub(super) const SIGN_OF_LIFE: Duration = IDLE_INTERVAL.saturating_add(Duration::from_secs(2));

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
    /// The end of the period that it covers, within which the clock has not jumped.
    pub(crate) to: Time,
    /// Its last entry.
    pub(crate) index: u64,
    pub(crate) from: Time,
    /// How many files of commits it stands for, up to `number`: none for a base backup, and several for a merged file.
    pub(crate) parts: u64,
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
            parts: match (kind, fields.next()) {
                (Kind::Base, _) => 0,
                (Kind::Commits, None) => 1,
                (Kind::Commits, Some(parts)) => parts.parse().ok()?,
            },
        };
        (name.parts <= name.number && name.to_string() == text).then_some(name)
    }

    /// Returns the number of the file that it continues.
    pub(super) fn after(&self) -> u64 {
        self.number - self.parts
    }

    /// Reports whether `other`, which ends with one of the numbers of this file, can have the same commits.
    pub(super) fn agrees_with(&self, other: &Name) -> bool {
        match self.number == other.number {
            true => (self.to, self.index) == (other.to, other.index),
            false => (self.from..=self.to).contains(&other.to) && other.index <= self.index,
        }
    }

    pub(crate) fn folder(&self, timeline: &Path) -> PathBuf {
        match self.kind {
            Kind::Base => timeline.to_owned(),
            Kind::Commits => timeline.join(folder_name(self.number)),
        }
    }

    pub(crate) fn path(&self, timeline: &Path) -> PathBuf {
        self.folder(timeline).join(self.to_string())
    }

    /// Reports whether no file is missing between `previous` and this one.
    pub(crate) fn follows(&self, previous: &Name) -> bool {
        self.after() == previous.number
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = (self.from.compact(), self.to.compact());
        write!(f, "{:010}-{from}-{to}-{}", self.number, self.index)?;
        match self.parts {
            0 => write!(f, ".base.lz4"),
            1 => write!(f, ".commits.lz4"),
            parts => write!(f, "-{parts}.commits.lz4"),
        }
    }
}

/// The files of a remote with their sizes, by the folder of their timeline.
pub(super) type Listing = BTreeMap<String, BTreeMap<Name, u64>>;

/// Picks the files of an archive from the sizes and paths of a remote. `folder` is its name, if it is one timeline.
pub(super) fn listing(files: Vec<(u64, String)>, folder: &str) -> Listing {
    let mut listing = Listing::new();
    for (size, path) in files {
        let path = Path::new(folder).join(path);
        let timeline = Path::new(path.iter().next().unwrap_or_default());
        if let Some(name) = name_of(&path).filter(|name| name.path(timeline) == path) {
            let files = listing.entry(timeline.display().to_string()).or_default();
            files.insert(name, size);
        }
    }
    listing.retain(|folder, _| Timeline::number_of(Path::new(folder)).is_some());
    listing
}

/// Returns the paths of files within their timeline, one on each line.
pub(super) fn lines(names: &[Name]) -> String {
    let line = |name: &Name| format!("{}\n", name.path(Path::new("")).display());
    names.iter().map(line).collect()
}

/// An unbroken series of the commits of one cluster, with base backups.
pub(crate) struct Timeline {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    /// When it was begun, as its name says.
    pub(super) start: Time,
    /// When [another cluster has taken its place](super::overlap::note_successors), if it has files after that.
    pub(super) succeeded: Option<Time>,
    /// In their order, and without overlaps.
    pub(crate) files: Vec<Name>,
    /// Its other files, such as the parts of a merged one.
    pub(super) spare: Vec<Name>,
    /// The files that could not be opened.
    pub(super) faulty: RefCell<Vec<Name>>,
    /// `Some` if it is read from a remote. Its path is then only for messages.
    pub(super) download: Option<Download>,
    pub(super) trailer: OnceCell<Option<Trailer>>,
}

impl Timeline {
    pub(super) fn new(path: PathBuf, mut all: Vec<Name>) -> Timeline {
        all.sort_unstable();
        let files = chain::choose(&all);
        all.retain(|name| files.binary_search(name).is_err());
        let (number, start) = Timeline::parse_name(&path).unwrap_or((0, Time(0)));
        Timeline {
            number,
            start,
            succeeded: None,
            trailer: OnceCell::new(),
            path,
            files,
            spare: all,
            faulty: RefCell::default(),
            download: None,
        }
    }

    /// Returns the files with these numbers, as far as the first folder has them. That costs the same in an archive of any size.
    pub(super) fn within(path: PathBuf, numbers: RangeInclusive<u64>) -> Result<Timeline, Stop> {
        let folder = path.join(folder_name(*numbers.start()));
        let least = format!("{:010}", numbers.start());
        let paths = [paths_in(&folder)?, paths_in(&path)?].concat();
        let later = paths
            .iter()
            .filter(|path| path.file_name() >= Some(least.as_ref()));
        let names = later.filter_map(|path| name_of(path));
        let mut names: Vec<_> = names
            .filter(|name| numbers.contains(&name.number))
            .collect();
        // A merged file would repeat earlier ones.
        if names
            .iter()
            .any(|name| name.after() + 1 == *numbers.start())
        {
            names.retain(|name| name.after() + 1 >= *numbers.start());
        }
        Ok(Timeline::new(path, names))
    }

    pub(crate) fn name(number: u64, start: Time) -> String {
        format!("timeline-{number:06}-{}", start.compact())
    }

    pub(super) fn number_of(path: &Path) -> Option<u64> {
        Some(Timeline::parse_name(path)?.0)
    }

    fn parse_name(path: &Path) -> Option<(u64, Time)> {
        let (number, start) = path
            .file_name()?
            .to_str()?
            .strip_prefix("timeline-")?
            .split_once('-')?;
        Some((number.parse::<u32>().ok()?.into(), Time::of_compact(start)?))
    }

    pub(super) fn end(&self) -> Option<Time> {
        self.succeeded.or(self.files.last().map(|name| name.to))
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
            let mut timeline = Timeline::new(path.clone(), files_in(&path)?);
            // A listing may leave out a file that is added meanwhile, and have the next.
            if !timeline.files.is_sorted_by(|one, next| next.follows(one)) {
                let mut files = files_in(&path)?;
                files.retain(|name| Some(name) <= timeline.files.last());
                timeline = Timeline::new(path, files);
            }
            Ok(Timeline { number, ..timeline })
        };
        found.into_iter().map(read).collect()
    }

    /// Returns the size of a local file, if it is there.
    pub(super) fn size(&self, name: &Name) -> Option<u64> {
        Some(name.path(&self.path).metadata().ok()?.len())
    }

    pub(super) fn delete(&self, name: &Name) -> Result<(), Stop> {
        let path = name.path(&self.path);
        match fs::remove_file(&path) {
            // Somebody has moved it to another folder.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(cannot("delete", &path)),
        }
    }

    /// Fetches files that are about to be opened, which is quicker than one by one. To open them reports an error.
    pub(super) fn prefetch(&self, names: &[Name]) {
        if let Some(download) = &self.download {
            let _ = download.fetch(names);
        }
    }

    /// Returns a file that the remote has failed to give, and why.
    pub(super) fn failed_download(&self) -> Option<(Name, String)> {
        self.download.as_ref()?.failure()
    }

    /// Returns the error for that, which advises no other moment.
    pub(super) fn unreachable(&self) -> Option<Stop> {
        let (name, error) = self.failed_download()?;
        Some(refused(format!(
            "nothing is restored: the remote is unreachable, or does not send {}; repeat the command once rclone can copy that \
             file: {error}",
            name.path(&self.path).display(),
        )))
    }

    /// Opens a file, and checks all of it. The error names it.
    pub(crate) fn open(&self, name: &Name) -> Result<Reader, String> {
        self.check(name)
            .inspect_err(|_| self.faulty.borrow_mut().push(*name))
    }

    fn check(&self, name: &Name) -> Result<Reader, String> {
        let folder = self
            .download
            .as_ref()
            .map_or(Ok(&*self.path), |one| one.fetch(&[*name]));
        let reader = folder.and_then(|folder| Reader::new(File::open(name.path(folder))?));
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
        let (first, last) = (before.number + 1, after.after());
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

    /// Returns the trailer of one of the last files.
    pub(super) fn last_trailer(&self) -> Option<&Trailer> {
        // A base backup would take long to check.
        let commits = self
            .files
            .iter()
            .rev()
            .filter(|name| name.kind == Kind::Commits);
        let base = self.files.iter().rfind(|name| name.kind == Kind::Base);
        let mut files = commits.take(3).chain(base);
        let find = || files.find_map(|name| Some(self.open(name).ok()?.trailer));
        self.trailer.get_or_init(find).as_ref()
    }

    pub(crate) fn has_id(&self, id: u64) -> bool {
        self.last_trailer()
            .is_some_and(|trailer| trailer.timeline == id)
    }

    /// Returns why the timeline does not continue the one before.
    pub(crate) fn cause(&self) -> String {
        let cause = self
            .last_trailer()
            .map(|trailer| trailer.cause.clone())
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

fn folder_name(number: u64) -> String {
    format!("commits-{:06}", number / PER_FOLDER)
}

fn name_of(path: &Path) -> Option<Name> {
    Name::parse(path.file_name()?.to_str()?)
}

fn files_in(timeline: &Path) -> Result<Vec<Name>, Stop> {
    // One in the wrong folder is listed, so that a restore reports it as missing.
    let mut files = Vec::new();
    for path in paths_in(timeline)? {
        match path.is_dir() {
            true => files.extend(paths_in(&path)?.iter().filter_map(|path| name_of(path))),
            false => files.extend(name_of(&path)),
        }
    }
    Ok(files)
}
