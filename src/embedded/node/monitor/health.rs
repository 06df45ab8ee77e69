//! Whether a node is alive, and whether it is ready.

use std::time::{Duration, Instant};

use crate::embedded::node::engine::watch::Report;
use crate::embedded::node::transport::descriptors;
use crate::node_store::NodeRole;

/// How long the loop may give no report, unless its heartbeats are rarer.
const STALL: Duration = Duration::from_secs(5);
/// How long a node may take to apply what its leader has committed.
const LAG: Duration = Duration::from_secs(5);

/// A report, and what follows from those before it.
pub(super) struct Status {
    pub(super) report: Report,
    pub(super) at: Instant,
    pub(super) is_behind: bool,
    pub(super) leader_changes: u64,
}

impl Status {
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        now.duration_since(self.at) > STALL.max(4 * self.report.heartbeat)
    }
}

/// Measures the lag of a node in time, since entries can have any size.
#[derive(Default)]
pub(super) struct Progress {
    /// The entry that was the last committed one at that time, and is not applied yet.
    goal: Option<(u64, Instant)>,
    /// Whether the last goal was reached in time. A node that has just found a leader has to show that first.
    keeps_up: bool,
}

impl Progress {
    pub(super) fn is_behind(&mut self, report: &Report, now: Instant) -> bool {
        let log = &report.log;
        if report.standing.leader.is_none() {
            *self = Progress::default();
        } else if log.applied >= log.committed {
            (self.goal, self.keeps_up) = (None, true);
        } else {
            let (goal, since) = *self.goal.get_or_insert((log.committed, now));
            let is_in_time = now.duration_since(since) <= LAG.max(4 * report.heartbeat);
            if log.applied >= goal {
                (self.goal, self.keeps_up) = (Some((log.committed, now)), is_in_time);
            }
            self.keeps_up &= is_in_time;
        }
        !self.keeps_up
    }
}

/// A node that reads its log is alive: a restart would only make it begin again.
pub(super) fn live(status: Option<&Status>, now: Instant) -> Result<(), &'static str> {
    match status.is_some_and(|status| status.is_stalled(now)) {
        true => Err("stalled: the event loop of the node does not run"),
        false => Ok(()),
    }
}

pub(super) fn ready(
    status: Option<&Status>,
    is_spare: bool,
    now: Instant,
) -> Result<(), &'static str> {
    live(status, now)?;
    let status = status.ok_or("starting: the node reads its log")?;
    if descriptors::are_used_up() {
        return Err("too many connections: the node is close to its limit of open files");
    }
    let standing = &status.report.standing;
    match (standing.leader.is_some(), standing.role()) {
        // Nobody sends to a spare, so it cannot know more.
        (false, role) if is_spare || role == Some(NodeRole::Spare) => Ok(()),
        (false, None) => Err("joining: the node waits to be given a role in a cluster"),
        (false, Some(_)) => Err("no leader: an election is under way, or there is no quorum"),
        (true, role) if status.is_behind || role.is_none() => {
            Err("behind: the node has not caught up with its leader")
        }
        (true, _) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the node is behind after each report, which has the second, and the entries applied and committed.
    fn verdicts(reports: &[(u64, u64, u64)]) -> Vec<bool> {
        let (mut progress, start) = (Progress::default(), Instant::now());
        let mut report = Report::default();
        let judge = |(second, applied, committed): &(u64, u64, u64)| {
            report.standing.leader = (*committed > 0).then(|| (1, "a".into()));
            (report.log.applied, report.log.committed) = (*applied, *committed);
            progress.is_behind(&report, start + Duration::from_secs(*second))
        };
        reports.iter().map(judge).collect()
    }

    #[test]
    fn a_node_is_behind_until_it_has_what_its_leader_had() {
        let reports = [(0, 1, 900), (1, 500, 950), (2, 900, 990)];
        assert_eq!(verdicts(&reports), [true, true, false]);
    }

    #[test]
    fn a_busy_node_that_never_has_the_last_entry_keeps_up() {
        let mut reports = vec![(0, 1, 1)];
        reports.extend((1..60).map(|second| (second, second * 5000, second * 5000 + 4000)));
        assert!(!verdicts(&reports).contains(&true));
    }

    #[test]
    fn a_steady_long_lag_does_not_flap() {
        let mut reports = vec![(0, 1, 1)];
        reports.extend((1..60).map(|second| (second, second, second + 8)));
        let verdicts = verdicts(&reports);
        assert!(!verdicts[6] && !verdicts[7..].contains(&false));
    }

    #[test]
    fn a_node_that_was_cut_off_has_to_catch_up_again() {
        let reports = [(0, 5, 5), (1, 5, 0), (2, 5, 90), (3, 90, 90)];
        assert_eq!(verdicts(&reports), [false, true, true, false]);
    }
}
