//! Finds a moment in an archive, and proves that the files which lead to it are whole.

use std::fmt;
use std::io;

use quorate::dqlite::copies::parts::{Finished, Transaction, Unfinished};

use super::layout::{IDLE_INTERVAL, Kind, Name, Timeline};
use super::overlap::{self, are_copies, check_alone};
use super::time::Time;
use crate::backup::place::refused;
use crate::backup::progress;
use crate::common::{Stop, tell};

const SEE_LIST: &str = "--list shows the periods and the commits of the archive";

/// A commit, by its timeline and its entry of the log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommitId(pub(super) u64, pub(super) u64);

impl CommitId {
    pub(crate) fn parse(text: &str) -> Result<CommitId, &'static str> {
        let id = |(timeline, index): (&str, &str)| {
            Some(CommitId(timeline.parse().ok()?, index.parse().ok()?))
        };
        text.trim()
            .split_once('/')
            .and_then(id)
            .ok_or("expected a commit as --list shows it, such as 1/4711")
    }
}

impl fmt::Display for CommitId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}/{}", self.0, self.1))
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Moment {
    Last,
    At(Time),
    Before(CommitId),
    /// That of an earlier restore.
    Same(Entry),
}

/// A moment that has been found.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    /// The random number of its timeline.
    pub(crate) timeline: u64,
    pub(crate) index: u64,
    pub(crate) time: Time,
}

/// What a restore reads.
pub(super) struct Plan<'a> {
    pub(super) timeline: &'a Timeline,
    /// A base backup, and the files of commits after it.
    pub(super) files: Vec<Name>,
    /// Those that can have the last part of a transaction.
    finishing: Vec<Name>,
    /// The last entry to apply.
    pub(super) index: u64,
    pub(super) time: Time,
}

impl Plan<'_> {
    /// Returns the transactions in parts that are whole at its moment.
    pub(super) fn finished(&self) -> Result<Finished, Stop> {
        let mut finished = Finished::default();
        for name in &self.finishing {
            let read = self
                .timeline
                .open(name)
                .map_err(refused)?
                .list(&mut |whole| {
                    if whole.index <= self.index {
                        finished.add(whole);
                    }
                    whole.index < self.index
                });
            read.map_err(|error| refused(self.timeline.fault(name, &error)))?;
        }
        Ok(finished)
    }
}

/// A file, by the place of its timeline in the archive and its own in the timeline.
type Place = (usize, usize);

/// A moment within a file.
struct Point {
    place: Place,
    index: u64,
    time: Time,
}

/// What is wrong with a file, and its place.
struct Fault(String, Place);

pub(super) struct Archive<'a>(pub(super) &'a [Timeline]);

impl<'a> Archive<'a> {
    pub(super) fn plan(&self, moment: Moment) -> Result<Plan<'a>, Stop> {
        // Each is the same moment, in the timeline of another archiver.
        let points = match moment {
            Moment::Last => self.last()?,
            Moment::At(time) => self.at(time)?,
            Moment::Before(commit) => self.before(commit)?,
            Moment::Same(entry) => self.same(entry)?,
        };
        let mut first = None;
        for Point { place, index, time } in points {
            let timeline = &self.0[place.0];
            let route = Route::to(timeline, place.1 + 1);
            if let Some(fault) = route.fault {
                first.get_or_insert(Fault(fault, (place.0, place.1 + 1)));
                continue;
            }
            if let Some(Fault(fault, _)) = first {
                tell(&format!(
                    "quorate: warning: {fault}; another timeline is used"
                ));
            }
            for fault in route.bypassed {
                tell(&format!(
                    "quorate: warning: {fault}; an earlier base backup is used"
                ));
            }
            return Ok(Plan {
                timeline,
                files: route.files,
                finishing: route.finishing,
                index,
                time,
            });
        }
        Err(self.unreachable(first.expect("BUG: a moment has no point")))
    }

    fn last(&self) -> Result<Vec<Point>, Stop> {
        let (last, earlier) = self
            .0
            .split_last()
            .ok_or_else(|| refused("the archive is empty"))?;
        if last.files.is_empty() {
            let fault = format!("the files of {} are missing", last.path.display());
            return Err(self.unreachable(Fault(fault, (earlier.len(), 0))));
        }
        let end_of = |(line, timeline): (usize, &Timeline)| {
            let (file, name) = timeline.files.iter().enumerate().next_back()?;
            Some(Point {
                place: (line, file),
                index: name.index,
                time: name.to,
            })
        };
        let mut ends: Vec<_> = self.0.iter().enumerate().filter_map(end_of).collect();
        ends.sort_unstable_by_key(|end| std::cmp::Reverse((end.time, end.place)));
        let line = ends[0].place.0;
        let latest = &self.0[line];
        // Before 0.6, a higher number was always given to a later timeline.
        let has_order = || (latest.last_trailer()).is_some_and(|trailer| trailer.follows.is_some());
        let is_later = |other: &&Timeline| {
            overlap::succeeds(other, latest) || !overlap::overlap(other, latest) && !has_order()
        };
        if let Some(other) = self.0[line + 1..].iter().rfind(is_later) {
            let (other, latest) = (other.path.display(), latest.path.display());
            return Err(refused(format!(
                "the last timeline, {other}, ends before {latest}: give one of these folders"
            )));
        }
        check_alone(self.0, latest, None)?;
        let (mut ends, before): (Vec<_>, Vec<_>) = (ends.into_iter())
            .partition(|end| end.place.0 == line || overlap::overlap(&self.0[end.place.0], latest));
        if let Some(before) = before.first().filter(|_| ends.len() == 1) {
            let (number, cause) = (latest.number, latest.cause());
            tell(&format!(
                "timeline {number} follows a gap after {}: {cause}",
                before.time
            ));
        }
        overlap::tell_predecessor(self.0, latest);
        // An archiver that has just begun uploads its commits ahead of its base backup.
        let has_base =
            |end: &Point| (self.0[end.place.0].files.iter()).any(|name| name.kind == Kind::Base);
        if let Some(usable @ 1..) = ends.iter().position(has_base) {
            if ends[usable].index < ends[0].index {
                tell(&format!(
                    "quorate: warning: {} has commits until {}, but no base backup",
                    latest.path.display(),
                    ends[0].time
                ));
            }
            ends.drain(..usable);
        }
        let index = ends[0].index;
        ends.retain(|end| end.index >= index);
        Ok(ends)
    }

    fn at(&self, time: Time) -> Result<Vec<Point>, Stop> {
        let (mut found, mut fault) = (Vec::new(), None);
        for line in (0..self.0.len()).rev() {
            match self.within(line, time) {
                Ok(points) => found.extend(points),
                Err(one) => fault = Some(one),
            }
        }
        let Some(first) = found.first().map(|point| &self.0[point.place.0]) else {
            return Err(fault.map_or_else(|| self.not_covered(time), |one| self.unreachable(one)));
        };
        check_alone(self.0, first, Some(time))?;
        overlap::tell_predecessor(self.0, first);
        let is_other = |line: usize| !are_copies(first, &self.0[line]);
        if let Some(fault) = fault.filter(|Fault(_, place)| is_other(place.0)) {
            return Err(self.unreachable(fault));
        }
        let is_twice =
            |pair: &[Point]| pair[0].place.0 == pair[1].place.0 || is_other(pair[1].place.0);
        match found.windows(2).any(is_twice) {
            true => Err(refused(format!(
                "{time} is ambiguous, since the leader's clock has shown it twice: find the commit with --list, and \
                 give it with --before"
            ))),
            false => Ok(found),
        }
    }

    /// Returns each state that a timeline had at this time.
    fn within(&self, line: usize, time: Time) -> Result<Vec<Point>, Fault> {
        let (timeline, mut found) = (&self.0[line], Vec::<Point>::new());
        if timeline.succeeded.is_some_and(|end| end < time) {
            return Ok(found);
        }
        for (file, name) in timeline.files.iter().enumerate() {
            let (place, previous) = ((line, file), timeline.files[..file].last());
            if let Some(previous) = previous.filter(|one| !name.follows(one) && one.to < time)
                && (time < name.from || time == name.from && name.kind == Kind::Commits)
            {
                return Err(Fault(timeline.hole(previous, name), place));
            }
            let is_earlier_end = name.kind == Kind::Commits
                && time == name.from
                && previous.is_some_and(|one| one.to == time);
            if time < name.from || time > name.to || is_earlier_end {
                continue;
            }
            let later = match time == name.to {
                true => None,
                false => self.find(place, |commit| Time(commit.time) > time)?,
            };
            let index = later.map_or(name.index, |(index, _)| index.saturating_sub(1));
            found.pop_if(|other| other.index == index);
            found.push(Point { place, index, time });
        }
        Ok(found)
    }

    fn same(
        &self,
        Entry {
            timeline,
            index,
            time,
        }: Entry,
    ) -> Result<Vec<Point>, Stop> {
        let Some(line) = self.0.iter().rposition(|one| one.has_id(timeline)) else {
            return self.at(time);
        };
        let is_within =
            |name: &Name| name.index == index || name.kind == Kind::Commits && name.index > index;
        let files = &self.0[line].files;
        let file = files.iter().position(|name| name.index >= index);
        let file = file.filter(|file| is_within(&files[*file]));
        let place = (line, file.ok_or_else(|| self.not_covered(time))?);
        Ok(vec![Point { place, index, time }])
    }

    fn before(&self, commit: CommitId) -> Result<Vec<Point>, Stop> {
        let numbered = (0..self.0.len()).filter(|line| self.0[*line].number == commit.0);
        let (mut found, mut fault) = (Vec::<Point>::new(), None);
        for line in numbered {
            match self.just_before(line, commit.1) {
                Ok(point) => found.extend(point),
                Err(one) => fault = Some(one),
            }
        }
        let Some(first) = found.first() else {
            let unknown = || refused(format!("the archive has no commit {commit}; {SEE_LIST}"));
            return Err(fault.map_or_else(unknown, |one| self.unreachable(one)));
        };
        let is_other =
            |Fault(_, place): Fault| !are_copies(&self.0[first.place.0], &self.0[place.0]);
        // No two commits have the same index and time.
        if fault.is_some_and(is_other) || found.iter().any(|one| one.time != first.time) {
            return Err(refused(format!(
                "several timelines have the number {}: give the folder of one",
                commit.0
            )));
        }
        Ok(found)
    }

    /// Returns the moment before the commit with this index, if the timeline has that.
    fn just_before(&self, line: usize, commit: u64) -> Result<Option<Point>, Fault> {
        let timeline = &self.0[line];
        let Some(file) = timeline.files.iter().position(|name| name.index >= commit) else {
            return Ok(None);
        };
        let (place, name) = ((line, file), &timeline.files[file]);
        if let Some(previous) = timeline.files[..file]
            .last()
            .filter(|one| !name.follows(one))
        {
            return Err(Fault(timeline.hole(previous, name), place));
        }
        if name.kind == Kind::Base {
            return Ok(None);
        }
        let point = |(index, time): (u64, u64)| Point {
            place,
            index: index.saturating_sub(1),
            time: Time(time.saturating_sub(1)),
        };
        Ok(self.find(place, |one| one.index == commit)?.map(point))
    }

    /// Returns the index and the time of the first commit of a file that is wanted.
    fn find(
        &self,
        place: Place,
        is_wanted: impl Fn(&Transaction<'_>) -> bool,
    ) -> Result<Option<(u64, u64)>, Fault> {
        let (timeline, mut found) = (&self.0[place.0], None);
        let name = &timeline.files[place.1];
        let mut visit = |commit: &Transaction<'_>| {
            found = is_wanted(commit).then_some((commit.index, commit.time));
            found.is_none()
        };
        let file = timeline.open(name);
        let read = file.and_then(|file| {
            file.list(&mut visit)
                .map_err(|error| timeline.fault(name, &error))
        });
        read.map(|()| found).map_err(|fault| Fault(fault, place))
    }

    /// Returns the error for a fault, with the last moment that the files before it restore. A remote that fails proves no fault.
    fn unreachable(&self, Fault(fault, end): Fault) -> Stop {
        let failed = || self.0.iter().find_map(Timeline::unreachable);
        if let Some(stop) = failed() {
            return stop;
        }
        let reach = |(timeline, count)| Some(Route::to(timeline, count).files.pop()?.to);
        let own = &self.0[end.0];
        let limit = own.files[..end.1].last().map(|name| name.to);
        let copies = self.0.iter().filter(|other| are_copies(own, other));
        let of_copies = copies.filter_map(|other| {
            let is_before = |name: &&Name| Some(name.to) <= limit;
            reach((other, other.files.iter().take_while(is_before).count()))
        });
        let earlier = self.0[..end.0].iter().rev();
        let mut earlier = earlier.map(|timeline| (timeline, timeline.files.len()));
        let last = reach((own, end.1)).max(of_copies.max());
        let last = last.or_else(|| earlier.find_map(reach));
        failed().unwrap_or_else(|| {
            refused(match last {
                Some(time) => format!(
                    "nothing is restored: {fault}; the last moment that can be reached before it is --at {time}"
                ),
                None => format!(
                    "nothing is restored: {fault}; no moment before it can be reached; {SEE_LIST}"
                ),
            })
        })
    }

    fn not_covered(&self, time: Time) -> Stop {
        let files = || self.0.iter().flat_map(|timeline| &timeline.files);
        let before = files().map(|name| name.to).filter(|end| *end < time).max();
        let after = files()
            .map(|name| name.from)
            .filter(|start| *start > time)
            .min();
        let reason = match (before, after) {
            (Some(before), Some(after)) => {
                format!("it has a gap from {before} to {after}; {SEE_LIST}")
            }
            (Some(end), None) => format!(
                "it ends at {end}, and a running archiver extends it every {} s; to restore its last commit, leave out --at",
                IDLE_INTERVAL.as_secs()
            ),
            (None, Some(start)) => format!("it begins at {start}"),
            (None, None) => "it has no files".into(),
        };
        refused(format!("the archive does not cover {time}: {reason}"))
    }
}

/// Returns what is wrong with the last base backup of a timeline, or with a file after it.
pub(super) fn fault_of(timeline: &Timeline) -> Option<String> {
    let mut route = Route::to(timeline, timeline.files.len());
    route.fault.or(route.bypassed.pop())
}

/// The way from a base backup towards a file.
#[derive(Default)]
struct Route {
    /// These are whole, and each continues the one before.
    files: Vec<Name>,
    /// Those that can have the last part of a transaction.
    finishing: Vec<Name>,
    /// Why it ends early.
    fault: Option<String>,
    /// The faults of later base backups.
    bypassed: Vec<String>,
}

impl Route {
    /// Returns the way to the end of the first `count` files.
    fn to(timeline: &Timeline, count: usize) -> Route {
        let bar = progress("checking the archive", "{msg} {wide_bar} {pos}/{len} files");
        let (files, mut route) = (&timeline.files[..count], Route::default());
        let mut bases = files
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, name)| name.kind == Kind::Base);
        let base = bases.find_map(|(place, name)| {
            // These come first, since the last ones are merged on the remote after some minutes.
            timeline.prefetch(&files[place + 1..]);
            let file = timeline
                .open(name)
                .map_err(|fault| route.bypassed.push(fault));
            Some((place, file.ok()?.trailer.timeline))
        });
        let Some((start, id)) = base else {
            route.fault = Some(
                route
                    .bypassed
                    .pop()
                    .unwrap_or_else(|| missing_base(timeline, files)),
            );
            return route;
        };
        route.files.push(files[start]);
        bar.set_length((count - start) as u64);
        // No transaction is unfinished at a base backup.
        let mut unfinished = Unfinished::default();
        let step = |pair: &[Name]| {
            let (previous, name) = (&pair[0], &pair[1]);
            if !name.follows(previous) {
                return Err(timeline.hole(previous, name));
            }
            if name.kind == Kind::Commits {
                let trailer = timeline.open(name)?.trailer;
                if (trailer.timeline, trailer.after, trailer.parts.before)
                    != (id, previous.index, unfinished)
                {
                    return Err(format!(
                        "{} does not continue the file before it",
                        name.path(&timeline.path).display()
                    ));
                }
                unfinished = trailer.parts.behind;
                route.files.push(*name);
                (route.finishing).extend(trailer.parts.may_finish().then_some(*name));
            }
            Ok(())
        };
        route.fault = bar
            .wrap_iter(files[start..].windows(2))
            .try_for_each(step)
            .err();
        route
    }
}

fn missing_base(timeline: &Timeline, files: &[Name]) -> String {
    let base_of = |name: &Name| Name::parse(&timeline.open(name).ok()?.trailer.base);
    // The first may have expired, and either would do.
    let mut bases: Vec<_> = files
        .first()
        .into_iter()
        .chain(files.last())
        .filter_map(base_of)
        .collect();
    bases.dedup();
    let faults = bases
        .iter()
        .map(|base| timeline.fault(base, &io::ErrorKind::NotFound.into()));
    match faults.reduce(|one, other| format!("{one}, and {other}")) {
        Some(faults) => format!("there is no base backup: {faults}, or was not completed"),
        None => format!("{} has no base backup", timeline.path.display()),
    }
}
