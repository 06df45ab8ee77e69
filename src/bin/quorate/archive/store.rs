//! The archive that a restore reads: a folder, or a remote, of which each file is fetched when it is opened.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::chain::holder;
use super::layout::{self, Kind, Name, Timeline};
use super::overlap::note_successors;
use super::rclone::Remote;
use super::scratch::Scratch;
use super::time::Typed;
use crate::backup::place::refused;
use crate::common::{Stop, tell};

/// No date comes again sooner, even by a clock that is changed.
const YEAR: Duration = Duration::from_secs(364 * 24 * 60 * 60);

/// Where the files of a timeline are fetched from, and to.
pub(super) struct Download {
    remote: Arc<Remote>,
    from: PathBuf,
    to: PathBuf,
    /// The files that the remote has failed to give, with the error.
    failed: RefCell<BTreeMap<Name, String>>,
}

impl Download {
    /// Returns the local folder of the timeline.
    pub(super) fn fetch(&self, names: &[Name]) -> io::Result<&Path> {
        let mut names = names.to_vec();
        let is_lacking = |name: &Name| !name.path(&self.to).exists();
        names.retain(is_lacking);
        if names.is_empty() {
            return Ok(&self.to);
        }
        let fetched = self.remote.persist(|| {
            let Err(error) = (self.remote).fetch(&self.from, &layout::lines(&names), &self.to)
            else {
                return Ok(());
            };
            let before = names.len();
            names.retain(is_lacking);
            if names.len() < before {
                self.remote.note_success();
            }
            match names.last() {
                Some(last) => {
                    Err((self.remote.find_cut(&error, &last.path(&self.from))).unwrap_or(error))
                }
                None => Ok(()),
            }
        });
        match fetched {
            Ok(()) => Ok(&self.to),
            Err(error) if Remote::is_damage(&error) => {
                Err(io::Error::new(io::ErrorKind::InvalidData, error.message()))
            }
            Err(error) => {
                let failed = names.iter().map(|name| (*name, error.message().to_owned()));
                self.failed.borrow_mut().extend(failed);
                Err(io::Error::other(error.message()))
            }
        }
    }

    /// Returns a file that is still lacking, with its error.
    pub(super) fn failure(&self) -> Option<(Name, String)> {
        let failed = self.failed.borrow();
        let (name, error) = failed
            .iter()
            .find(|(name, _)| !name.path(&self.to).exists())?;
        Some((*name, error.clone()))
    }
}

pub(crate) struct Store {
    pub(crate) timelines: Vec<Timeline>,
    /// The archive, or the folder for the files of the remote.
    folder: PathBuf,
    remote: Option<Arc<Remote>>,
    scratch: Option<Scratch>,
    /// The faulty files that others stand in for.
    avoided: BTreeSet<Name>,
}

impl Store {
    /// A path that exists is local, whatever it looks like.
    pub(crate) fn open(from: &Path) -> Result<Store, Stop> {
        let mut store = Store {
            timelines: Vec::new(),
            folder: from.to_owned(),
            remote: None,
            scratch: None,
            avoided: BTreeSet::new(),
        };
        if let Some(text) = from
            .to_str()
            .filter(|text| Remote::is_named_by(text) && !from.exists())
        {
            if text.starts_with("dqlite:") {
                return Err(refused(
                    "FROM is a connection string: give the backup first, and then the target",
                ));
            }
            let remote = Arc::clone(store.remote.insert(Arc::new(Remote::new(text)?)));
            store.folder.clone_from(
                &store
                    .scratch
                    .insert(Scratch::new(move || remote.cancel())?)
                    .0,
            );
        }
        store.timelines = store.list()?;
        note_successors(&mut store.timelines);
        match store.remote.as_ref().filter(|_| store.timelines.is_empty()) {
            Some(remote) => Err(refused(format!(
                "there is no archive in the remote {remote}"
            ))),
            None => Ok(store),
        }
    }

    fn list(&self) -> Result<Vec<Timeline>, Stop> {
        let Some(remote) = &self.remote else {
            return Timeline::all(&self.folder);
        };
        let files = remote.persist(|| remote.list(Path::new(""), 3));
        let files = files
            .map_err(|error| error.context(format_args!("cannot list the remote {remote}")))?;
        let own = Timeline::number_of(Path::new(remote.folder())).map(|_| remote.folder());
        let listing = layout::listing(files, own.unwrap_or_default());
        let timelines = listing.into_iter().map(|(folder, files)| {
            let from = PathBuf::from(if own.is_some() { "" } else { &folder });
            Timeline {
                path: Path::new(&remote.to_string()).join(&from),
                download: Some(Download {
                    remote: Arc::clone(remote),
                    from,
                    to: self.folder.join(&folder),
                    failed: RefCell::default(),
                }),
                ..Timeline::new(folder.into(), files.into_keys().collect())
            }
        });
        Ok(timelines.collect())
    }

    /// Returns the temporary folder, which must live as long as files are opened.
    pub(super) fn take_scratch(&mut self) -> Result<Scratch, Stop> {
        self.scratch.take().map_or_else(|| Scratch::new(|| {}), Ok)
    }

    /// Reports whether other files have the commits of one that could not be opened, and uses those from now on. It may have been
    /// merged since the listing, or be a merged file of which a copy has only the start.
    pub(super) fn find_detour(&mut self) -> bool {
        let faulty = self.timelines.iter().flat_map(|one| {
            one.faulty
                .take()
                .into_iter()
                .map(|name| (one.path.clone(), name))
        });
        let faulty: Vec<_> = faulty
            .filter(|(_, name)| name.kind == Kind::Commits)
            .collect();
        // The caller reports the first fault.
        let Some(Ok(mut timelines)) = (!faulty.is_empty()).then(|| self.list()) else {
            return false;
        };
        let known = self.avoided.len();
        for timeline in &mut timelines {
            let mut all = [&timeline.files[..], &timeline.spare].concat();
            all.retain(|name| !self.avoided.contains(name));
            for (_, name) in faulty.iter().filter(|(path, _)| *path == timeline.path) {
                let others: Vec<_> = all.iter().copied().filter(|other| other != name).collect();
                let chosen = Timeline::new(PathBuf::new(), others.clone()).files;
                let has_end =
                    holder(&chosen, name.number).is_some_and(|other| other.agrees_with(name));
                if has_end
                    && holder(&chosen, name.after() + 1).is_some()
                    && self.avoided.insert(*name)
                {
                    let path = name.path(&timeline.path);
                    tell(&format!(
                        "{} cannot be used; other files have its commits",
                        path.display()
                    ));
                    all = others;
                }
            }
            timeline.files = Timeline::new(PathBuf::new(), all).files;
        }
        let is_found = self.avoided.len() > known;
        if is_found {
            self.timelines = timelines;
            note_successors(&mut self.timelines);
        }
        is_found
    }

    /// Fails if the archive is so long that a time without a year has two meanings in it.
    pub(crate) fn check_year(&self, at: Typed) -> Result<(), Stop> {
        let mut files = self.timelines.iter().flat_map(|timeline| &timeline.files);
        match at.lacks_year && files.any(|name| at.time.since(name.from) >= YEAR) {
            true => Err(refused(
                "the time is ambiguous, since the archive is older than a year: add the year",
            )),
            false => Ok(()),
        }
    }
}
