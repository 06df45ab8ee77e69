//! `quorate restore --list`: the periods that an archive covers, and its commits around a time.

use std::collections::HashSet;
use std::io::{self, BufWriter, Write};
use std::time::Duration;

use quorate::ErrorKind;

use super::layout::{Kind, Name, Timeline};
use super::overlap::{cluster_of, differ, overlap, succeeds};
use super::plan::CommitId;
use super::store::Store;
use super::time::Time;
use crate::common::{Stop, tell};
use crate::sql::output::text::escape;

/// Lists the commits within `window` of `time`, or else of the last one. Those of the database `only`, if there is one.
pub(crate) fn run(
    mut store: Store,
    time: Option<Time>,
    window: Duration,
    only: Option<&str>,
) -> Result<(), Stop> {
    let period = loop {
        let time = time
            .or_else(|| last_commit(&store.timelines))
            .unwrap_or_else(Time::now);
        let period = (time.minus(window), time.plus(window));
        for timeline in &store.timelines {
            let files = files_within(timeline, period);
            timeline.prefetch(&files);
            // A fault that remains is reported with the commits.
            let _ = files
                .iter()
                .try_for_each(|name| timeline.open(name).map(drop));
        }
        if !store.find_detour() {
            break period;
        }
    };
    let timelines = &store.timelines;
    let mut output = BufWriter::new(io::stdout().lock());
    let mut list = || {
        for (place, timeline) in timelines.iter().enumerate() {
            let beside: Vec<_> = (timelines[..place].iter())
                .filter(|other| overlap(timeline, other))
                .collect();
            if let Some(other) = beside.iter().find(|other| differ(timeline, other)) {
                let [one, other] = [timeline, other]
                    .map(|one| escape(&format!("{} has {}", one.path.display(), cluster_of(one))));
                writeln!(output, "two histories overlap: {other}; {one}")?;
            } else if place > 0 && beside.is_empty() {
                writeln!(output, "gap: {}", escape(&timeline.cause()))?;
            }
            periods(&mut output, timeline)?;
        }
        let is_whole = commits(&mut output, timelines, period, only)?;
        output.flush().map(|()| is_whole)
    };
    match list() {
        Ok(true) => Ok(()),
        Ok(false) => Err(Stop::Reported),
        // The reader has seen enough.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(Stop::cannot(ErrorKind::Store, "write to standard output")(
            error,
        )),
    }
}

fn periods(output: &mut impl Write, timeline: &Timeline) -> io::Result<()> {
    let mut previous: Option<&Name> = None;
    for files in timeline.files.chunk_by(|one, next| next.follows(one)) {
        if let Some(previous) = std::mem::replace(&mut previous, files.last()) {
            writeln!(
                output,
                "gap: {}",
                escape(&timeline.hole(previous, &files[0]))
            )?;
        }
        let (early, files) = files.split_at(
            files
                .iter()
                .take_while(|name| name.kind != Kind::Base)
                .count(),
        );
        if let Some((first, last)) = early.first().zip(early.last()) {
            writeln!(
                output,
                "gap: no base backup leads to the files from {} to {}",
                first.from, last.to
            )?;
        }
        for (place, period) in files.chunk_by(|one, next| one.to == next.from).enumerate() {
            let (from, to) = (period[0].from, period[period.len() - 1].to);
            let note = if place > 0 {
                ", after a jump of the clock"
            } else {
                ""
            };
            writeln!(
                output,
                "timeline {} covers {from} to {to}{note}",
                timeline.number
            )?;
        }
    }
    Ok(())
}

fn last_commit(timelines: &[Timeline]) -> Option<Time> {
    let of = |timeline: &Timeline| timeline.last_trailer()?.commit_time().map(Time);
    let (last, time) = (timelines.iter().rev()).find_map(|one| Some((one, of(one)?)))?;
    let longer = (timelines.iter()).filter(|one| one.end() > Some(time) && !succeeds(last, one));
    longer.filter_map(of).chain([time]).max()
}

fn files_within(timeline: &Timeline, (from, to): (Time, Time)) -> Vec<Name> {
    let is_within = |name: &Name| name.kind == Kind::Commits && name.from <= to && from <= name.to;
    timeline.files.iter().copied().filter(is_within).collect()
}

/// Reports whether each file of the period could be read.
fn commits(
    output: &mut impl Write,
    timelines: &[Timeline],
    (from, to): (Time, Time),
    only: Option<&str>,
) -> io::Result<bool> {
    writeln!(
        output,
        "\ncommits from {from} to {to}:\n{:<14} {:<27} {:>12}  database",
        "commit", "time", "bytes"
    )?;
    // The commits that are listed, if several archivers may have them.
    let (mut is_whole, mut listed) = (true, HashSet::new());
    for timeline in timelines {
        let has_copy = timelines.iter().any(|other| overlap(timeline, other));
        for name in &files_within(timeline, (from, to)) {
            let mut written = Ok(());
            let read = timeline.open(name).and_then(|file| {
                let read = file.list(&mut |commit| {
                    let (time, database) =
                        (Time(commit.time), String::from_utf8_lossy(commit.name));
                    if (from..=to).contains(&time)
                        && only.is_none_or(|only| only == database)
                        && (!has_copy || listed.insert((commit.index, commit.time)))
                    {
                        let note = if commit.is_deletion { " (deleted)" } else { "" };
                        let id = CommitId(timeline.number, commit.index);
                        written = writeln!(
                            output,
                            "{id:<14} {time} {:>12}  {}{note}",
                            commit.size,
                            escape(&database)
                        );
                    }
                    written.is_ok()
                });
                read.map_err(|error| timeline.fault(name, &error))
            });
            written?;
            if let Err(fault) = read {
                tell(&format!("quorate: {fault}"));
                is_whole = false;
            }
        }
    }
    Ok(is_whole)
}
