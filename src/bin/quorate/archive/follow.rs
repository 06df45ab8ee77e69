//! `quorate backup --follow`: archives each commit, until a signal.
//!
//! A timeline goes on only if the leader has the very entry that was archived last. A base backup is read in steps between two
//! reads of the log, so the archive does not fall behind meanwhile.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate::ErrorKind;
use quorate::dqlite::copies::archive::Trailer;
use quorate::dqlite::copies::feed::{Batch, Feed};
use quorate::dqlite::node::copy::{are_of_two_histories, network_address};
use quorate::dqlite::node::serve_metrics;
use signal_hook::consts::{SIGINT, SIGTERM};

use super::layout::Timeline;
use super::merge::Period;
use super::metrics::Metrics;
use super::overlap::REMOTE_AHEAD;
use super::rclone::Remote;
use super::recorder::{Base, Recorder};
use super::source::Source;
use super::time::Time;
use super::upkeep::Upkeep;
use super::upload::Uploader;
use crate::backup::folder;
use crate::backup::place::{Place, refused};
use crate::common::{Stop, tell};

pub(crate) const LOCK: &str = ".quorate-archive.lock";
/// The pause after the end of the log, and after an error. After one of the disk it is longer.
const PAUSE: Duration = Duration::from_millis(50);
const DISK_PAUSE: Duration = Duration::from_secs(1);
/// How often an error that lasts is reported.
const REMINDER: Duration = Duration::from_secs(60);
/// How long the rest of the log is read after a signal.
const LAST_READS: Duration = Duration::from_secs(5);
/// A base backup is due at this age, or after so many bytes of commits and four times its own size. These limit what a restore reads.
const BASE_AGE: Duration = Duration::from_secs(24 * 60 * 60);
const BASE_DISTANCE: u64 = 256 << 20;
/// The time after a base backup has failed or was removed, in which that is not dealt with again.
const BASE_PAUSE: Duration = Duration::from_secs(60);
/// The most reads of the log between two steps of a base backup.
const READS_PER_STEP: u32 = 16;

const MISSED: &str = "commits were missed, since the leader had dropped them from its log";
const OTHER_HISTORY: &str = "the source has another history: it is a new cluster, was recovered or replaced by a copy, or has got its first address";
const NO_TIME: &str = "a leader of an earlier version has made commits, which have no time";

/// Why the log is not read further.
enum Halt {
    Signal,
    /// The node is left for a moment.
    StepOut,
    /// The timeline ends.
    Gap(&'static str),
}

struct Archiver {
    source: Source,
    uploader: Option<Arc<Uploader>>,
    archive: PathBuf,
    retention: Option<Duration>,
    /// What each file tells other archivers of this one.
    settings: Trailer,
    /// The number of the last timeline, and the end of the last one that has ended.
    number: u64,
    end: Option<Time>,
    metrics: Arc<Mutex<Metrics>>,
    is_signalled: Arc<AtomicBool>,
    upkeep: Upkeep,
    /// Until then, the last base backup has to do.
    base_paused_until: Instant,
    /// When an error was last reported, unless a file has been written since.
    failing: Option<Instant>,
    has_begun: bool,
}

/// The timeline that is written, or why the next one begins.
type State = Result<Recorder, String>;

/// `remote` comes with the least time between two uploads of commits.
pub(crate) fn run(
    place: Place,
    archive: &Path,
    retention: Option<Duration>,
    monitor: Option<&str>,
    remote: Option<(Remote, Duration)>,
) -> Result<(), Stop> {
    let _lock = folder::lock(archive, LOCK)?;
    let mut timelines = Timeline::all(archive)?;
    let is_break = |pair: &&[Timeline]| remote.is_some() && pair[1].cause() == OTHER_HISTORY;
    let inherited = (timelines.windows(2).rfind(is_break)).map(|pair| pair[0].path.clone());
    let last = timelines.pop();
    if last.as_ref().is_some_and(|last| last.path == archive) {
        return Err(Stop::Usage(format!(
            "{} is a timeline: give the folder around it",
            archive.display()
        )));
    }
    let number = last.as_ref().map_or(0, |last| last.number);
    let end = last.as_ref().and_then(Timeline::end);
    let settings = Trailer {
        retention: Some(retention.unwrap_or_default()),
        interval: remote
            .as_ref()
            .map_or(Duration::ZERO, |(_, interval)| *interval),
        ..Trailer::default()
    };
    let resume = |last| Recorder::resume(&last, &settings);
    let mut state = last.map_or(Err(String::new()), resume);
    let recorder = state.as_ref().ok();
    let metrics = Arc::new(Mutex::new(Metrics {
        complete_at: recorder
            .and_then(|recorder| recorder.sealed_until().instant())
            .unwrap_or_else(Instant::now),
        base: recorder.and_then(|recorder| Some(recorder.base?.0.to)),
        gaps: number.checked_sub(1),
    }));
    let is_signalled = Arc::default();
    for signal in [SIGTERM, SIGINT] {
        signal_hook::flag::register(signal, Arc::clone(&is_signalled))
            .map_err(Stop::cannot(ErrorKind::Node, "wait for signals"))?;
    }
    let start = |(remote, interval)| {
        let address = place.config.directory().map(network_address).transpose()?;
        let is_private = address == Some(None);
        Uploader::start(remote, archive, Period::of(retention), interval, is_private)
    };
    let uploader = remote.map(start).transpose()?;
    if let Some((uploader, timeline)) = uploader.as_ref().zip(inherited) {
        uploader.inherit(timeline);
    }
    let shown = (Arc::clone(&metrics), uploader.clone());
    let _server = monitor
        .map(|address| serve_metrics(address, move || shown.0.lock().text(shown.1.as_deref())))
        .transpose()?;
    if let Some(uploader) = uploader.as_ref().filter(|_| state.is_err()) {
        uploader.await_listing();
    }
    let mut archiver = Archiver {
        source: Source::new(&place.config),
        uploader: uploader.clone(),
        archive: archive.to_owned(),
        retention,
        settings,
        number,
        end,
        metrics,
        is_signalled,
        upkeep: Upkeep::new(archive, retention, uploader.clone()),
        base_paused_until: Instant::now(),
        failing: None,
        has_begun: false,
    };
    let ended = archiver.run(&mut state);
    if let Some(uploader) = uploader {
        if let Ok(recorder) = &mut state
            && recorder.base.is_some()
            && let Err(Stop::Failure(error)) = recorder.stop().map(|()| archiver.publish(recorder))
        {
            tell(&format!("quorate: warning: {}", error.message()));
        }
        uploader.finish();
    }
    ended?;
    match state.ok().filter(|recorder| recorder.base.is_some()) {
        Some(recorder) => tell(&format!(
            "stopped; the archive ends at {}",
            recorder.sealed_until()
        )),
        None => tell("stopped before a base backup was complete"),
    }
    Ok(())
}

impl Archiver {
    fn run(&mut self, state: &mut State) -> Result<(), Stop> {
        loop {
            let feed = self.source.connect().map_err(Stop::from);
            let followed = feed.and_then(|mut feed| self.follow(&mut feed, state));
            let paused = state.as_mut().map_or(Ok(()), |recorder| {
                let paused = match followed {
                    Ok(Halt::StepOut) if recorder.has_open_commits() => recorder.seal(),
                    Ok(Halt::StepOut) => Ok(()),
                    _ => recorder.pause(),
                };
                self.publish(recorder);
                paused
            });
            self.source.disconnect();
            match paused.and(followed) {
                Ok(Halt::Signal) => return Ok(()),
                Ok(_) => {}
                Err(stop) if self.must_stop() => {
                    self.failing = None;
                    return self.bear(stop);
                }
                Err(stop) => self.bear(stop)?,
            }
        }
    }

    /// Tells the metrics and the uploads what is on disk.
    fn publish(&self, recorder: &Recorder) {
        let head = recorder.head();
        if let Some(time) = head.complete_at {
            self.metrics.lock().complete_at = time;
        }
        if let Some(uploader) = &self.uploader {
            uploader.advance(head);
        }
    }

    fn must_stop(&self) -> bool {
        self.is_signalled.load(Ordering::Relaxed)
    }

    /// Reports an error, and waits. Returns one that the arguments have caused.
    fn bear(&mut self, stop: Stop) -> Result<(), Stop> {
        let Stop::Failure(error) = &stop else {
            return Err(stop);
        };
        if !self.has_begun
            && matches!(
                error.kind(),
                ErrorKind::Config | ErrorKind::Tls | ErrorKind::Unsupported
            )
        {
            return Err(stop);
        }
        let is_of_disk = error.kind() == ErrorKind::Store;
        if is_of_disk {
            if !self.archive.join(LOCK).exists() {
                return Err(refused(format!(
                    "{} has been removed: start the archiver again",
                    self.archive.display()
                )));
            }
            self.base_paused_until = Instant::now() + BASE_PAUSE.min(self.base_age());
            self.upkeep.hurry();
        }
        if self.failing.is_none_or(|since| since.elapsed() >= REMINDER) {
            let text = if is_of_disk {
                error.message().to_owned()
            } else {
                error.to_string()
            };
            tell(&format!(
                "quorate: warning: archiving is interrupted: {text}"
            ));
            self.failing = Some(Instant::now());
        }
        thread::sleep(if is_of_disk { DISK_PAUSE } else { PAUSE });
        Ok(())
    }

    /// Returns when the connection has to end.
    fn follow(&mut self, feed: &mut Feed, state: &mut State) -> Result<Halt, Stop> {
        if let Ok(recorder) = state
            && let Some(cause) =
                break_before(&feed.read(recorder.position().0.index, 0, false)?, recorder)
        {
            *state = Err(self.end_timeline(recorder, cause)?);
        }
        let mut base = None;
        loop {
            match state {
                Ok(recorder) => match self.record(feed, recorder, base.take())? {
                    Halt::Gap(cause) => *state = Err(self.end_timeline(recorder, cause)?),
                    halt => return Ok(halt),
                },
                Err(_) if self.must_stop() => return Ok(Halt::Signal),
                Err(cause) => {
                    self.source.check()?;
                    let batch = feed.read(0, 0, true)?;
                    // A transaction in parts is unfinished, whose first ones the timeline would lack.
                    if !batch.has_pinned {
                        thread::sleep(PAUSE);
                        continue;
                    }
                    let mut recorder = self.begin_timeline(&batch, cause);
                    base = Some(recorder.begin_base()?);
                    self.announce(&recorder);
                    *state = Ok(recorder);
                }
            }
        }
    }

    fn begin_timeline(&self, batch: &Batch<'_>, cause: &str) -> Recorder {
        let others = self.uploader.as_ref().map(|one| one.others());
        let others = others.unwrap_or_default();
        let number = self.number.max(others.highest_number());
        let origin = Trailer {
            cause: match cause {
                "" if number > 0 => REMOTE_AHEAD.into(),
                cause => cause.into(),
            },
            follows: Some(self.end.max(others.end()).map_or(0, |end| end.0)),
            ..self.settings.clone()
        };
        Recorder::begin(&self.archive, number + 1, batch, origin)
    }

    /// Counts a timeline that has begun.
    fn announce(&mut self, recorder: &Recorder) {
        let number =
            Timeline::number_of(&recorder.timeline).expect("BUG: a timeline has no number");
        let (time, cause) = (recorder.sealed_until(), recorder.cause());
        let has_peer = |one: &Arc<Uploader>| one.has_peer(recorder.leader_term(), time);
        if self.number == 0 && self.uploader.as_ref().is_some_and(has_peer) {
            tell(&format!(
                "timeline {number} begins at {time}, beside that of another archiver of this cluster"
            ));
        } else if number > 1 {
            tell(&format!(
                "quorate: warning: timeline {number} begins at {time}, after a gap: {cause}"
            ));
        }
        (self.number, self.metrics.lock().gaps) = (number, Some(number - 1));
    }

    fn end_timeline(&mut self, recorder: &mut Recorder, cause: &str) -> Result<String, Stop> {
        recorder.pause()?;
        if let Some(uploader) = self.uploader.as_ref().filter(|_| cause == OTHER_HISTORY) {
            uploader.inherit(recorder.timeline.clone());
        }
        let end = *self.end.insert(recorder.sealed_until());
        tell(&format!("timeline {} ends at {end}", self.number));
        Ok(cause.into())
    }

    fn record(
        &mut self,
        feed: &mut Feed,
        recorder: &mut Recorder,
        mut base: Option<Base>,
    ) -> Result<Halt, Stop> {
        let (mut signalled, resumed, mut reads) = (None, recorder.sealed_until(), 0);
        loop {
            let (asked, (last, offset)) = (Instant::now(), recorder.position());
            self.source.check()?;
            signalled = signalled.or(self.must_stop().then_some(asked));
            let pins = base.is_none() && signalled.is_none() && self.is_base_due(recorder);
            let batch = feed.read(last.index, offset, pins)?;
            let is_behind = |one: &Arc<Uploader>| one.has_other_files_for(&recorder.timeline);
            let is_behind = signalled.is_none() && self.uploader.as_ref().is_some_and(is_behind);
            if let Some(cause) = break_in(&batch, recorder).or(is_behind.then_some(REMOTE_AHEAD)) {
                // Else an archiver that cannot keep up would never have anything to restore.
                while base.is_some() && !self.must_stop() {
                    self.continue_base(feed, recorder, &mut base)?;
                }
                return Ok(Halt::Gap(cause));
            }
            self.verify(recorder, Time(batch.now))?;
            let (is_complete, has_pinned) = (recorder.add(&batch, asked)?, batch.has_pinned);
            let has_recovered = self
                .failing
                .take_if(|_| recorder.base.is_some() && recorder.sealed_until() != resumed);
            if !std::mem::replace(&mut self.has_begun, true) || has_recovered.is_some() {
                tell(&format!(
                    "archiving from {} to {}",
                    feed.address(),
                    recorder.timeline.display()
                ));
            }
            if has_pinned && !recorder.is_amid_parts() {
                recorder.seal()?;
                base = Some(recorder.begin_base()?);
            }
            self.publish(recorder);
            let is_done = is_complete && (recorder.base.is_some() || base.is_none());
            if signalled.is_some_and(|since| is_done || since.elapsed() >= LAST_READS) {
                return Ok(Halt::Signal);
            }
            if is_complete && base.is_none() && self.source.should_step_out() {
                return Ok(Halt::StepOut);
            }
            reads = (reads + 1) % READS_PER_STEP;
            if base.is_some() && (is_complete || reads == 0) {
                self.continue_base(feed, recorder, &mut base)?;
            } else if is_complete {
                thread::sleep(PAUSE);
            }
        }
    }

    /// Forgets a base backup that does not lead to the last commit, so that another is taken.
    fn verify(&mut self, recorder: &mut Recorder, leader_time: Time) -> Result<(), Stop> {
        let base = recorder.base.map(|(name, _)| name);
        let path = base.map(|name| name.path(&recorder.timeline));
        let missing =
            path.filter(|path| Instant::now() >= self.base_paused_until && !path.exists());
        let fault = self.upkeep.turn(leader_time, recorder.head())?;
        if let Some(fault) = fault.or(missing.map(|path| format!("{} is missing", path.display())))
        {
            tell(&format!(
                "quorate: warning: {fault}; a new base backup is taken"
            ));
            (recorder.base, self.metrics.lock().base) = (None, None);
            self.base_paused_until = Instant::now() + BASE_PAUSE;
        }
        Ok(())
    }

    fn base_age(&self) -> Duration {
        self.retention
            .map_or(BASE_AGE, |retention| BASE_AGE.min(retention / 2))
    }

    fn is_base_due(&self, recorder: &Recorder) -> bool {
        !recorder.is_amid_parts()
            && recorder.base.is_none_or(|(base, size)| {
                let end = recorder.sealed_until();
                let is_old = end.since(base.to).max(base.to.since(end)) >= self.base_age();
                let is_far = recorder.size_since_base >= BASE_DISTANCE.max(4 * size);
                (is_old || is_far) && Instant::now() >= self.base_paused_until
            })
    }

    fn continue_base(
        &mut self,
        feed: &mut Feed,
        recorder: &mut Recorder,
        base: &mut Option<Base>,
    ) -> Result<(), Stop> {
        let Some(mut begun) = base.take() else {
            return Ok(());
        };
        if let Some(pages) = feed.pages()? {
            begun.add(&pages)?;
            *base = Some(begun);
            return Ok(());
        }
        let name = recorder.complete_base(begun)?;
        self.metrics.lock().base = Some(name.to);
        tell(&format!("base backup of {} is complete", name.to));
        Ok(())
    }
}

/// Returns why the log of a new connection is not known to continue the timeline.
fn break_before(batch: &Batch<'_>, recorder: &Recorder) -> Option<&'static str> {
    let (ours, theirs) = (recorder.position().0, batch.after);
    let differ = |one: u64, other: u64| one != 0 && other != 0 && one != other;
    let is_foreign =
        are_of_two_histories((batch.term, recorder.leader_term())) || batch.applied < ours.index;
    match is_foreign || differ(ours.term, theirs.term) || differ(ours.time, theirs.time) {
        true => Some(OTHER_HISTORY),
        false => (ours != theirs).then_some(MISSED),
    }
}

fn break_in(batch: &Batch<'_>, recorder: &Recorder) -> Option<&'static str> {
    let mut commits = batch
        .pieces
        .iter()
        .filter_map(|piece| piece.commit.as_ref());
    match batch.pieces.is_empty() && batch.after.index != batch.applied || !recorder.can_add(batch)
    {
        true => Some(MISSED),
        false => commits.any(|commit| commit.time == 0).then_some(NO_TIME),
    }
}
