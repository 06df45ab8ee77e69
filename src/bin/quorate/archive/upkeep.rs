//! What an archiver does now and then on another thread, since a day has many files: it merges small ones, deletes what has
//! expired, and verifies the files that its last commit needs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::layout::{Name, Timeline};
use super::merge::{self, Period};
use super::plan;
use super::recorder::Head;
use super::retention::Retention;
use super::time::Time;
use super::upload::Uploader;
use crate::common::{Stop, tell};

/// The longest time between two rounds that do more than merge, and the time while the disk may be full.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
const URGENT_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Upkeep {
    archive: PathBuf,
    retention: Option<Duration>,
    started: (Time, Instant),
    due: Instant,
    merge_due: Instant,
    uploader: Option<Arc<Uploader>>,
    /// The last base backup when the round began, and the fault that it finds.
    round: Option<(Option<Name>, JoinHandle<Option<String>>)>,
}

impl Upkeep {
    pub(super) fn new(
        archive: &Path,
        retention: Option<Duration>,
        uploader: Option<Arc<Uploader>>,
    ) -> Upkeep {
        let now = Instant::now();
        Upkeep {
            archive: archive.to_owned(),
            retention,
            started: (Time::now(), now),
            due: now,
            merge_due: now,
            uploader,
            round: None,
        }
    }

    pub(super) fn hurry(&mut self) {
        self.due = self.due.min(Instant::now() + URGENT_INTERVAL);
    }

    /// Begins a round if one is due. Returns what the last one has found wrong with the base backup, or with the files after it.
    pub(super) fn turn(&mut self, leader_time: Time, head: Head) -> Result<Option<String>, Stop> {
        let (base, began) = (head.base, Instant::now());
        if let Some((verified, thread)) = self.round.take_if(|(_, thread)| thread.is_finished()) {
            let fault = thread.join().expect("BUG: the upkeep has panicked");
            return Ok(fault.filter(|_| base.is_some() && verified == base));
        }
        if self.round.is_some() || began < self.due.min(self.merge_due) {
            return Ok(None);
        }
        let (period, is_full) = (Period::of(self.retention), began >= self.due);
        self.merge_due = began + period.0;
        if is_full {
            self.due = began + self.retention.map_or(INTERVAL, |age| INTERVAL.min(age / 4));
        }
        // No clock that jumps ahead makes files expire.
        let now = leader_time.min(self.started.0.plus(self.started.1.elapsed()));
        let retention = self.retention.map(|age| Retention { age, now });
        let (archive, uploader) = (self.archive.clone(), self.uploader.clone());
        let work = move || {
            let list = || Timeline::all(&archive).map_err(warn).ok();
            let mut timelines = list()?;
            let fault = timelines
                .last()
                .filter(|_| is_full)
                .and_then(plan::fault_of);
            if let Some(retention) = retention.filter(|_| is_full) {
                retention.prune(&timelines).unwrap_or_else(warn);
                timelines = list().unwrap_or_default();
            }
            for timeline in &timelines {
                merge::delete_parts(timeline, period).unwrap_or_else(warn);
            }
            merge::merge(&timelines, &head, period).unwrap_or_else(warn);
            if let Some(uploader) = uploader {
                uploader.review(retention);
            }
            fault
        };
        self.round = Some((base, super::spawn(work)?));
        Ok(None)
    }
}

impl Drop for Upkeep {
    fn drop(&mut self) {
        // A round that is cut short leaves files without their base backup, until the next.
        let end = Instant::now() + Duration::from_secs(5);
        while self
            .round
            .as_ref()
            .is_some_and(|(_, thread)| !thread.is_finished())
            && Instant::now() < end
        {
            thread::sleep(Duration::from_millis(10));
        }
    }
}

fn warn(stop: Stop) {
    if let Stop::Failure(error) = stop {
        tell(&format!("quorate: warning: {}", error.message()));
    }
}
