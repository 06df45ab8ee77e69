//! Tells what timelines that were written at the same time are to each other: copies of one history, or rivals.
//!
//! Files are read only for timelines whose names say that they overlap.

use quorate::dqlite::node::copy::{are_of_two_histories, history_of};

use super::layout::{Kind, Name, SIGN_OF_LIFE, Timeline};
use super::time::Time;
use crate::backup::place::refused;
use crate::common::{Stop, tell};

/// The cause of a timeline that is begun for what other archivers have written.
pub(super) const REMOTE_AHEAD: &str = "the remote has files that the archiver's folder lacks";

/// Reports whether the archiver of `one` has begun it after the last file of `other`, whatever the clocks have shown.
pub(super) fn succeeds(one: &Timeline, other: &Timeline) -> bool {
    let trailer = (one.number > other.number).then(|| one.last_trailer());
    trailer
        .flatten()
        .is_some_and(|trailer| match trailer.follows {
            Some(time) => other.end() <= Some(Time(time)),
            // Before 0.6, an archiver with a cause of its own had ended all earlier timelines.
            None => {
                !["", REMOTE_AHEAD].contains(&&*trailer.cause)
                    && (other.last_trailer()).is_none_or(|other| other.retention.is_none())
            }
        })
}

/// Reports whether two timelines have grown at the same time, also if those files have expired.
pub(super) fn overlap(one: &Timeline, other: &Timeline) -> bool {
    let reaches = |one: &Timeline, other: &Timeline| one.end() > Some(other.start);
    !std::ptr::eq(one, other)
        && reaches(one, other)
        && reaches(other, one)
        && !succeeds(one, other)
        && !succeeds(other, one)
}

/// Ends each timeline at the start of another cluster's that has outlived it, if it has no commit since, and either its archiver was
/// stopped, as in a planned move, or it was down at that start, as a lost site that has come back for a while.
pub(super) fn note_successors(all: &mut [Timeline]) {
    let is_succeeded_by = |old: &Timeline, new: &Timeline| {
        let (trailer, end) = (old.last_trailer()?, old.files.last()?);
        let spans_start = |name: &Name| {
            let is_long = name.parts == 1 && name.to.since(name.from) > SIGN_OF_LIFE;
            is_long && (name.from..name.to).contains(&new.start)
        };
        let silence = SIGN_OF_LIFE.saturating_add(trailer.interval);
        let was_lost = old.files.iter().any(spans_start) && new.end() > Some(end.to.plus(silence));
        let is_idle = trailer.name == end.to_string() && Time(trailer.last.time) < new.start;
        Some(is_idle && (trailer.is_last || was_lost) && are_of_two_clusters(old, new))
    };
    let successor = |old: &Timeline| {
        let later = (all.iter())
            .filter(|new| new.start > old.start && new.end() > old.end() && overlap(old, new));
        let successors = later.filter(|new| is_succeeded_by(old, new) == Some(true));
        successors.map(|new| new.start).min()
    };
    let ends: Vec<_> = all.iter().map(successor).collect();
    for (timeline, end) in all.iter_mut().zip(ends) {
        timeline.succeeded = end;
    }
}

/// Reports whether two timelines overlap, and have the same commits there.
pub(super) fn are_copies(one: &Timeline, other: &Timeline) -> bool {
    overlap(one, other) && !differ(one, other)
}

fn are_of_two_clusters(one: &Timeline, other: &Timeline) -> bool {
    match one.last_trailer().zip(other.last_trailer()) {
        Some((one, other)) => are_of_two_histories((one.leader_term, other.leader_term)),
        // What is damaged is no rival of anything, but what cannot be downloaded may be.
        None => one.failed_download().or(other.failed_download()).is_some(),
    }
}

/// Reports whether a timeline can be read, and names no cluster. All embedded databases without an address are such.
fn lacks_id(timeline: &Timeline) -> bool {
    (timeline.last_trailer()).is_some_and(|trailer| history_of(trailer.leader_term).is_none())
}

/// For timelines that overlap. A copy of a data directory keeps its cluster's ID, but no later commit has the time of the original's.
/// Where the commits cannot be compared, the IDs decide.
pub(super) fn differ(one: &Timeline, other: &Timeline) -> bool {
    let (short, long) = match one.end() <= other.end() {
        true => (one, other),
        false => (other, one),
    };
    let have_other_commits = || {
        let trailer = short.last_trailer()?;
        let time = Name::parse(&trailer.name)?.to;
        Some(trailer.last.commit_time()? != last_commit(long, time)?)
    };
    are_of_two_clusters(one, other)
        || have_other_commits().unwrap_or_else(|| lacks_id(one) && lacks_id(other))
}

/// Returns the time of the last commit or part of one up to `time`, if files of commits tell it.
fn last_commit(timeline: &Timeline, time: Time) -> Option<u64> {
    let files: Vec<_> = (timeline.files.iter())
        .filter(|name| name.kind == Kind::Commits)
        .collect();
    let mut covering =
        (0..files.len()).filter(|at| files[*at].from < time && time <= files[*at].to);
    // The clock has shown the time twice if there is a second.
    let at = covering.next().filter(|_| covering.next().is_none())?;
    let file = timeline.open(files[at]).ok()?;
    let (at_end, mut last, mut has_later) = (file.trailer.last.commit_time(), None, false);
    let read = file.times(&mut |own| {
        has_later = Time(own) > time;
        last = (!has_later).then_some(own).or(last);
        !has_later
    });
    read.ok()?;
    if !has_later {
        return at_end;
    }
    last.or_else(|| {
        let before = files[..at].last().filter(|one| files[at].follows(one))?;
        timeline.open(before).ok()?.trailer.last.commit_time()
    })
}

/// Names the cluster of a timeline.
pub(super) fn cluster_of(timeline: &Timeline) -> String {
    let history = (timeline.last_trailer()).and_then(|trailer| history_of(trailer.leader_term));
    history.map_or("a cluster without an ID".into(), |history| {
        format!("the cluster {history}")
    })
}

/// Says so if the cluster of `chosen` has taken the place of another, which may only have been silent.
pub(super) fn tell_predecessor(all: &[Timeline], chosen: &Timeline) {
    let before = (all.iter()).filter(|one| one.start < chosen.start && !overlap(one, chosen));
    if let Some(last) = before.max_by_key(|one| one.end())
        && are_of_two_clusters(last, chosen)
    {
        let (cluster, path) = (cluster_of(chosen), last.path.display());
        tell(&format!(
            "this moment is of {cluster}; for the cluster before, give {path}"
        ));
    }
}

/// Fails with a list of the choices, if the cluster of `chosen` has had a rival by this time, or else at any.
pub(super) fn check_alone(
    all: &[Timeline],
    chosen: &Timeline,
    time: Option<Time>,
) -> Result<(), Stop> {
    let are_rivals = |own: &Timeline, other: &Timeline| {
        time.is_none_or(|time| time >= own.start.max(other.start))
            && overlap(own, other)
            && (std::ptr::eq(own, chosen) || !are_of_two_clusters(own, chosen))
            && match std::ptr::eq(own, chosen) || lacks_id(own) {
                true => differ(own, other),
                false => are_of_two_clusters(own, other),
            }
    };
    let has_rival = |own: &Timeline| all.iter().any(|other| are_rivals(own, other));
    if !all.iter().any(has_rival) {
        return Ok(());
    }
    if let Some(stop) = all.iter().find_map(Timeline::unreachable) {
        return Err(stop);
    }
    for timeline in all {
        if let Some((first, last)) = timeline.files.first().zip(timeline.files.last()) {
            let (path, cluster) = (timeline.path.display(), cluster_of(timeline));
            tell(&format!(
                "{path} has {} to {} of {cluster}",
                first.from, last.to
            ));
        }
    }
    Err(refused(
        "nothing is restored: the archive has histories that overlap, as after a rehearsal with the same remote; in its place, \
         give the folder above that has the wanted cluster and time",
    ))
}
