//! What an archiver does now and then on another thread, since a day has many files: it deletes what has expired, and verifies
//! the files that its last commit needs.

use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorate::ErrorKind;

use super::layout::{Name, Timeline};
use super::time::Time;
use super::{plan, retention};
use crate::common::{Stop, tell};

/// The longest time between two rounds, and the time while the disk may be full.
const INTERVAL: Duration = Duration::from_secs(60 * 60);
const URGENT_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Upkeep {
    archive: PathBuf,
    retention: Option<Duration>,
    started: (Time, Instant),
    due: Instant,
    /// The last base backup when the round began, and the fault that it finds.
    round: Option<(Option<Name>, JoinHandle<Option<String>>)>,
}

impl Upkeep {
    pub(super) fn new(archive: &Path, retention: Option<Duration>) -> Upkeep {
        let now = Instant::now();
        Upkeep {
            archive: archive.to_owned(),
            retention,
            started: (Time::now(), now),
            due: now,
            round: None,
        }
    }

    pub(super) fn hurry(&mut self) {
        self.due = self.due.min(Instant::now() + URGENT_INTERVAL);
    }

    /// Begins a round if one is due. Returns what the last one has found wrong with `base`, or with the files after it.
    pub(super) fn turn(
        &mut self,
        leader_time: Time,
        base: Option<Name>,
    ) -> Result<Option<String>, Stop> {
        if let Some((verified, thread)) = self.round.take_if(|(_, thread)| thread.is_finished()) {
            let fault = thread.join().expect("BUG: the upkeep has panicked");
            return Ok(fault.filter(|_| base.is_some() && verified == base));
        }
        if self.round.is_some() || Instant::now() < self.due {
            return Ok(None);
        }
        self.due = Instant::now() + self.retention.map_or(INTERVAL, |age| INTERVAL.min(age / 4));
        // No clock that jumps ahead makes files expire.
        let now = leader_time.min(self.started.0.plus(self.started.1.elapsed()));
        let (archive, start) = (
            self.archive.clone(),
            self.retention.map(|age| now.minus(age)),
        );
        let work = move || {
            let timelines = Timeline::all(&archive).map_err(warn).ok()?;
            let fault = plan::fault_of(timelines.last()?);
            start
                .map_or(Ok(()), |start| retention::prune(&timelines, start))
                .unwrap_or_else(warn);
            fault
        };
        let thread = thread::Builder::new().spawn(work);
        self.round = Some((
            base,
            thread.map_err(Stop::cannot(ErrorKind::Store, "start a thread"))?,
        ));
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
