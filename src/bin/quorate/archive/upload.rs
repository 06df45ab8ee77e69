//! Keeps the remote of an archiver current, on two threads, so that no commit waits behind a large file.
//!
//! The first uploads new commits, one file at a time and in order, so the remote never has a hole at its end. If several files
//! wait, it merges them, and so keeps up at any latency. The second does all else. It deletes a file only for what the remote
//! itself has in its place, and never because the local archive lacks it.

mod admission;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use quorate::ErrorKind;
use quorate::dqlite::node::copy::are_of_two_histories;

use super::draft::Temporary;
use super::inventory::{self, BATCH, Inventory};
use super::layout::{self, Kind, Name, SIGN_OF_LIFE, Timeline};
use super::merge::{self, Period};
use super::others::Others;
use super::rclone::Remote;
use super::recorder::Head;
use super::retention::Retention;
use crate::backup::folder::create_durably;
use crate::backup::place::{cannot, read_only_advice, refused};
use crate::common::{Stop, tell};

/// The folder of the archive with the files that are on their way.
const OUTBOX: &str = ".quorate-archive.outbox";
/// The first pause after an error, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
/// How often a thread without work looks whether some has become due.
const TICK: Duration = Duration::from_millis(500);
/// How often an error that lasts is reported.
const REMINDER: Duration = Duration::from_secs(60);
/// The time between two checks that the remote still has its base backup.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How long the first listing is waited for at the start, and the last uploads at the end.
const FIRST_LISTING: Duration = Duration::from_secs(5);
const LAST_UPLOADS: Duration = Duration::from_secs(10);

#[derive(Default)]
struct State {
    head: Option<Head>,
    retention: Option<Retention>,
    inventory: Inventory,
    /// The timelines that the archive has had while this process runs.
    local: BTreeSet<PathBuf>,
    /// The last of them that goes on differently on the remote. It and those before it count as another archiver's.
    fork: Option<PathBuf>,
    /// The last of them whose source had another history. The folder may be a copy of a living cluster's, so what it and those before
    /// it lack is uploaded, but they are watched and expire as another archiver's. The second is the one that `others` goes by.
    inherited: (Option<PathBuf>, Option<PathBuf>),
    /// `None` until the remote has been listed.
    others: Option<Others>,
    /// If the source has become another cluster, by when its other archivers have noticed that too.
    moved: Option<Instant>,
    /// When commits are uploaded next, unless that is at once.
    next_round: Option<Instant>,
    has_waited: bool,
    is_stopping: bool,
    is_listing_due: bool,
    /// The last head that the remote was seen to reach.
    reached: Option<Head>,
    /// Counts the events that may give a thread work.
    events: u64,
    has_ended: bool,
}

impl State {
    fn is_own(&self, timeline: &Path) -> bool {
        Some(timeline) > self.fork.as_deref()
    }

    fn has_own(&self, timeline: &Path) -> bool {
        self.local.contains(timeline) && self.is_own(timeline)
    }

    fn restores(&self, head: &Head) -> bool {
        (self.inventory.end()).is_some_and(|(timeline, end)| {
            timeline == head.timeline && end.index >= head.last.index
        })
    }

    fn note_progress(&mut self, head: Option<Head>) {
        let known = self.reached.as_ref().and_then(|head| head.complete_at);
        if let Some(head) = head.filter(|head| head.complete_at > known && self.restores(head)) {
            self.reached = Some(head);
        }
    }
}

pub(super) struct Uploader {
    remote: Remote,
    archive: PathBuf,
    period: Period,
    /// The least time between two uploads of commits.
    pub(super) interval: Duration,
    /// Whether the source is an embedded database without an address.
    is_private: bool,
    /// The path of a file that only the archive itself has.
    marker: String,
    state: Mutex<State>,
    changed: Condvar,
}

/// What the second thread has to do until the next listing.
struct Backlog {
    listed: Instant,
    checked: Instant,
    /// The latest is the last.
    uploads: Vec<(PathBuf, Name)>,
    deletions: Vec<(PathBuf, Vec<Name>)>,
    /// The timelines in which files expire. Their folders that are empty after all deletions are removed.
    expiring: BTreeSet<PathBuf>,
}

impl Uploader {
    pub(super) fn start(
        remote: Remote,
        archive: &Path,
        period: Period,
        interval: Duration,
        is_private: bool,
    ) -> Result<Arc<Uploader>, Stop> {
        let outbox = archive.join(OUTBOX);
        create_durably(&outbox)?;
        let left = fs::read_dir(&outbox).map_err(cannot("read", &outbox))?;
        left.flatten().for_each(|file| drop(Temporary(file.path())));
        let marker = format!("{OUTBOX}/.{:016x}", fastrand::u64(..));
        fs::write(archive.join(&marker), "").map_err(cannot("write to", &outbox))?;
        let state = State {
            local: (Timeline::all(archive)?.into_iter().map(|one| one.path)).collect(),
            ..State::default()
        };
        let uploader = Arc::new(Uploader {
            interval,
            is_private,
            marker,
            remote,
            archive: archive.to_owned(),
            period,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let (first, second, mut backlog) = (Arc::clone(&uploader), Arc::clone(&uploader), None);
        super::spawn(move || first.repeat(|| first.send_commits()))?;
        super::spawn(move || second.repeat(|| second.tend(&mut backlog)))?;
        Ok(uploader)
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        state.events += 1;
        self.changed.notify_all();
    }

    /// Reports whether the condition has come true within the time.
    fn wait(&self, time: Duration, is_met: impl Fn(&State) -> bool) -> bool {
        let mut state = self.state.lock();
        (self.changed).wait_while_for(&mut state, |state| !is_met(state), time);
        is_met(&state)
    }

    /// Spares a new archive a timeline whose number the remote has already.
    pub(super) fn await_listing(&self) {
        self.wait(FIRST_LISTING, |state| state.others.is_some());
    }

    pub(super) fn advance(&self, head: Head) {
        let files = (head.last, head.base);
        let before = {
            let mut state = self.state.lock();
            state.local.insert(head.timeline.clone());
            if (state.head.as_ref()).is_some_and(|old| are_of_two_histories((old.term, head.term)))
            {
                state.moved = Some(Instant::now() + SIGN_OF_LIFE + self.interval);
            }
            state.head.replace(head)
        };
        if before
            .as_ref()
            .is_none_or(|before| (before.last, before.base) != files)
        {
            self.change(|state| state.note_progress(before));
        }
    }

    /// Follows a change of the older files of the archive.
    pub(super) fn review(&self, retention: Option<Retention>) {
        self.change(|state| (state.retention, state.is_listing_due) = (retention, true));
    }

    /// Returns when the remote was last known to restore every commit, or `None` if it is not known to restore any.
    pub(super) fn complete_at(&self) -> Option<Instant> {
        let mut state = self.state.lock();
        let head = state.head.clone();
        state.note_progress(head);
        match state.reached.as_ref().filter(|head| state.restores(head)) {
            Some(head) => head.complete_at,
            None => state.inventory.end()?.1.to.instant(),
        }
    }

    /// Waits a little for the last commits, and ends all uploads.
    pub(super) fn finish(&self) {
        let is_current = |state: &State| {
            let end = state
                .inventory
                .end()
                .map(|(timeline, end)| (timeline, end.number));
            let head = state.head.clone().filter(|head| head.base.is_some());
            head.is_none_or(|head| end == Some((head.timeline, head.last.number)))
        };
        self.change(|state| state.is_stopping = true);
        self.wait(SIGN_OF_LIFE + FIRST_LISTING, |state| {
            is_current(state) || !self.is_watching(state)
        });
        self.wait(LAST_UPLOADS, |state| {
            is_current(state) || !self.is_welcome(state) && state.others.is_some()
        });
        let is_current = is_current(&self.state.lock());
        self.change(|state| state.has_ended = true);
        self.remote.cancel();
        if !is_current {
            let remote = &self.remote;
            tell(&match self.state.lock().inventory.end() {
                Some((_, end)) => {
                    format!("quorate: warning: the copy in {remote} ends at {}", end.to)
                }
                None => format!(
                    "quorate: warning: {remote} is not known to have a base backup of this archive"
                ),
            });
        }
    }

    /// Runs a step until the end. It reports whether it had work.
    fn repeat(&self, mut step: impl FnMut() -> Result<bool, Stop>) {
        let (mut reported, mut pause) = (None::<Instant>, PAUSE.0);
        loop {
            let events = self.state.lock().events;
            let done = step();
            if self.state.lock().has_ended {
                return;
            }
            match done {
                Ok(true) => pause = PAUSE.0,
                Ok(false) => drop(self.wait(TICK, |state| state.events != events)),
                Err(stop) => {
                    if let Stop::Failure(error) = stop
                        && reported.is_none_or(|since| since.elapsed() >= REMINDER)
                    {
                        let (remote, fault) = (&self.remote, error.message());
                        tell(&format!(
                            "quorate: warning: cannot update the remote {remote}: {fault}{}",
                            read_only_advice(fault)
                        ));
                        reported = Some(Instant::now());
                    }
                    std::thread::sleep(pause);
                    pause = PAUSE.1.min(2 * pause);
                }
            }
        }
    }

    /// Continues what the remote restores. If that cannot be done, continues the last base backup, which is on its way.
    fn send_commits(&self) -> Result<bool, Stop> {
        let state = self.state.lock();
        let began = Instant::now();
        let is_due = state.is_stopping || state.next_round <= Some(began);
        let Some(head) = (state.head.clone()).filter(|_| is_due && self.is_welcome(&state)) else {
            return Ok(false);
        };
        let inventory = &state.inventory;
        let base = head.base.filter(|_| state.is_own(&head.timeline));
        let other = base.map(|base| (head.timeline.clone(), inventory.reach(&head.timeline, base)));
        let mut ends: Vec<_> = inventory.end().into_iter().chain(other).collect();
        drop(state);
        ends.dedup();
        let mut outcome = Ok(false);
        for (path, end) in ends {
            let last = if path == head.timeline {
                head.last.number
            } else {
                u64::MAX
            };
            if end.number >= last {
                continue;
            }
            let timeline = Timeline::within(path, end.number + 1..=last)?;
            let mut groups = timeline
                .files
                .chunk_by(|one, next| self.period.joins(&head, one, next));
            let Some(files) = groups
                .next()
                .filter(|files| files[0].kind == Kind::Commits && files[0].after() <= end.number)
            else {
                continue;
            };
            outcome = self.send(&timeline, files);
            match &outcome {
                Ok(true) => {
                    let mut state = self.state.lock();
                    if state.restores(&head) {
                        state.next_round = Some(began + self.interval);
                    }
                    state.note_progress(Some(head));
                }
                Ok(false) => continue,
                // The local file is damaged.
                Err(Stop::Failure(error)) if error.kind() == ErrorKind::Misuse => continue,
                Err(_) => {}
            }
            break;
        }
        outcome
    }

    /// Uploads the first of these files, and with it as many as can be merged. Returns false if it has expired, or is there.
    fn send(&self, timeline: &Timeline, files: &[Name]) -> Result<bool, Stop> {
        let is_there = self
            .state
            .lock()
            .inventory
            .whole_since(&timeline.path, &files[0])
            .is_some();
        if is_there || timeline.size(&files[0]).is_none() {
            return Ok(false);
        }
        // An rclone that has outlived its archiver must find no other file under its name.
        let own = Temporary(
            self.archive
                .join(format!("{OUTBOX}/.{:016x}", fastrand::u64(..))),
        );
        // A full disk must not stop the uploads, which then take one file each.
        let merged = merge::merged(timeline, files, &own.0).unwrap_or_default();
        let (name, file) = match &merged {
            Some((name, _)) => (*name, own.0.clone()),
            None => {
                timeline.open(&files[0]).map_err(refused)?;
                // With a link, if the file system has them, the file may expire on its way.
                let path = files[0].path(&timeline.path);
                (
                    files[0],
                    fs::hard_link(&path, &own.0).map_or(path, |()| own.0.clone()),
                )
            }
        };
        let size = file.metadata().map_err(cannot("read", &file))?.len();
        self.remote
            .upload(&file, &name.path(folder_of(&timeline.path)))?;
        self.change(|state| state.inventory.add(&timeline.path, name, size));
        if name.kind == Kind::Base {
            tell(&format!(
                "base backup of {} is uploaded to {}",
                name.to, self.remote
            ));
        }
        Ok(true)
    }

    /// Does the most urgent work of the second thread. What fails is tried again after the next listing.
    fn tend(&self, backlog: &mut Option<Backlog>) -> Result<bool, Stop> {
        let (is_due, is_waiting) = {
            let mut state = self.state.lock();
            backlog.take_if(|_| state.inherited.0 != state.inherited.1);
            (
                std::mem::take(&mut state.is_listing_due),
                state.head.is_some() && !self.is_welcome(&state),
            )
        };
        let age = match is_waiting {
            true => SIGN_OF_LIFE / 2,
            false => self.period.overlap(),
        };
        backlog.take_if(|backlog| is_due && !is_waiting || backlog.listed.elapsed() >= age);
        let backlog = match backlog {
            Some(backlog) => backlog,
            None => backlog.insert(self.list()?),
        };
        if !self.is_welcome(&self.state.lock()) {
            self.report_wait();
            return Ok(false);
        }
        let send = |(path, name): (PathBuf, Name)| {
            let is_own = self.state.lock().is_own(&path);
            Ok::<_, Stop>(is_own && self.send(&Timeline::new(path, Vec::new()), &[name])?)
        };
        let (head, base) = {
            let state = self.state.lock();
            (state.head.clone(), state.inventory.base())
        };
        let last_base = head.and_then(|head| Some((head.timeline, head.base?)));
        let mut had_work = last_base.map_or(Ok(false), send)?;
        // The files before it may have been left to the first thread, which now goes on after it.
        self.state.lock().is_listing_due |= had_work;
        let is_check_due = backlog.checked.elapsed() >= CHECK_INTERVAL.max(self.interval);
        if let Some((timeline, base)) = base.filter(|_| is_check_due) {
            let files = self.remote.list(folder_of(&timeline), 1)?;
            backlog.checked = Instant::now();
            if files.iter().all(|(_, name)| *name != base.to_string()) {
                self.state.lock().is_listing_due = true;
                return Ok(true);
            }
        }
        if let Some(file) = backlog.uploads.pop() {
            had_work = true;
            send(file)?;
        }
        if let Some((timeline, names)) = backlog.deletions.pop() {
            had_work = true;
            let deleted = self
                .remote
                .delete(folder_of(&timeline), &layout::lines(&names));
            deleted.inspect_err(|_| backlog.deletions.clear())?;
            let inventory = &mut self.state.lock().inventory;
            names
                .iter()
                .for_each(|name| inventory.remove(&timeline, name));
            // The parts of a merged file leave that in their folder.
            if names.iter().any(|name| name.kind == Kind::Base) {
                backlog.expiring.insert(timeline);
            }
        } else if let Some(timeline) = backlog.expiring.pop_first() {
            had_work = true;
            self.remote.remove_empty(folder_of(&timeline))?;
        }
        Ok(had_work)
    }

    /// Lists the remote, and compares it with the archive.
    fn list(&self) -> Result<Backlog, Stop> {
        let listed = Instant::now();
        let files = self.remote.list(Path::new(""), 3)?;
        // Later, somebody may have copied the archive there.
        if self.state.lock().others.is_none() && files.iter().any(|(_, path)| *path == self.marker)
        {
            return Err(refused("it is the archive's own folder"));
        }
        let listing = layout::listing(files, "");
        let mut local = Timeline::all(&self.archive)?;
        let fork = inventory::last_fork(&listing, &local).map(Path::to_owned);
        let mut state = self.state.lock();
        (state.local).extend(local.iter().map(|one| one.path.clone()));
        state.fork = state.fork.take().max(fork);
        local.retain(|one| state.is_own(&one.path));
        let (inherited, mut own, mut others) =
            (state.inherited.0.clone(), listing.clone(), listing);
        own.retain(|folder, _| state.has_own(&self.archive.join(folder)));
        others.retain(|folder, _| {
            !own.contains_key(folder) || Some(self.archive.join(folder)) <= inherited
        });
        let cluster = state.head.as_ref().and_then(|head| self.cluster(head.term));
        let mut others = Others::of(others, listed, state.others.as_ref());
        let (retention, had_rival) = (state.retention, self.rival(&state).is_some());
        drop(state);
        let ended = Instant::now();
        let mut inventory = Inventory::of(own, &self.archive, &local);
        let is_newcomer = !inventory.has_any_behind(inherited.as_deref());
        if let Err(error) = others.identify(&self.remote, retention, is_newcomer) {
            let (remote, fault) = (&self.remote, error.message());
            tell(&format!(
                "quorate: warning: cannot read the files of another archiver in {remote}: {fault}"
            ));
        }
        self.change(|state| {
            let earlier = std::mem::take(&mut state.inventory);
            inventory.inherit(earlier, listed, state.fork.as_deref());
            state.inventory = inventory.clone();
            state.others = Some(others.clone());
            state.inherited.1.clone_from(&inherited);
        });
        if !had_rival {
            self.report_rival();
        }
        let current = inventory.behind(inherited.as_deref());
        let mut deletions = current.needless(retention, self.period);
        let spanned = retention.filter(|retention| current.spans(*retention));
        for (folder, names) in spanned.map_or_else(Vec::new, |one| others.expired(one, cluster)) {
            let (folder_name, remote) = (folder.display(), &self.remote);
            tell(&format!("{folder_name} has expired in {remote}"));
            let batches = names.chunks(BATCH).rev();
            deletions.extend(batches.map(|names| (self.archive.join(&folder), names.to_vec())));
        }
        Ok(Backlog {
            listed: ended,
            checked: listed,
            uploads: inventory.lacking(&local),
            deletions,
            expiring: BTreeSet::new(),
        })
    }
}

/// Returns the path of a timeline on the remote.
fn folder_of(timeline: &Path) -> &Path {
    Path::new(timeline.file_name().unwrap_or_default())
}
