//! The lines that a node logs: one for each change. It reads no clock, and writes nothing itself.

use std::time::{Duration, Instant};

use crate::embedded::node::engine::watch::{Flush, Member, Standing};
use crate::logging::LogLevel;
use crate::node_store::NodeRole;

/// A write is slow if it takes a second, and one more for each so many bytes.
const BYTES_PER_SECOND: u64 = 16 << 20;
/// For how long a disk must have had no slow write until it is called well.
const CALM: Duration = Duration::from_secs(60);

pub(super) fn is_slow(flush: Flush) -> bool {
    flush.took >= Duration::from_secs(1 + flush.bytes / BYTES_PER_SECOND)
}

/// A time during which the disk is slow.
struct SlowDisk {
    last: Instant,
    longest: Duration,
}

/// Each line lacks its subject, the node.
#[derive(Default)]
pub(super) struct Journal {
    pub(super) lines: Vec<(LogLevel, String)>,
    standing: Standing,
    leaderless_since: Option<Instant>,
    lacks_quorum: bool,
    /// The one that was told last. A spare may have another in its log.
    role: Option<NodeRole>,
    slow_disk: Option<SlowDisk>,
    stalled_since: Option<Instant>,
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

fn name(role: Option<NodeRole>) -> &'static str {
    match role {
        Some(NodeRole::Voter) => "a voter",
        Some(NodeRole::StandBy) => "a stand-by",
        Some(_) => "a spare",
        None => "no member",
    }
}

impl Journal {
    fn info(&mut self, line: String) {
        self.lines.push((LogLevel::Info, line));
    }

    fn warn(&mut self, line: String) {
        self.lines.push((LogLevel::Warn, line));
    }

    pub(super) fn note_standing(&mut self, new: Standing, at: Instant) {
        let old = std::mem::take(&mut self.standing);
        let has_found_leader = old.leader.is_none() && new.leader.is_some();
        if new.role() != old.role() || has_found_leader && new.role().is_some() {
            self.note_role(new.role());
        }
        let term = new.term;
        match (&old.leader, &new.leader) {
            (before, Some(_)) if *before == new.leader && old.term == term => {}
            (_, Some(_)) if new.leads() => self.info(format!("is the leader in term {term}")),
            (_, Some((_, leader))) => {
                self.info(format!("follows the leader {leader} in term {term}"));
            }
            (Some(_), None) if old.leads() => self.info("is no longer the leader".into()),
            (Some((_, leader)), None) if new.role() != Some(NodeRole::Spare) => {
                self.info(format!("has lost its leader {leader}"));
            }
            (_, None) => {}
        }
        if old.leads() && new.leads() {
            self.note_members(&old, &new);
        }
        if new.leader.is_none() {
            self.leaderless_since.get_or_insert(at);
        } else if let Some(since) = self.leaderless_since.take()
            && std::mem::take(&mut self.lacks_quorum)
        {
            let time = seconds(at.duration_since(since));
            self.info(format!("has a quorum again, after {time}"));
        }
        self.standing = new;
    }

    fn note_role(&mut self, role: Option<NodeRole>) {
        if std::mem::replace(&mut self.role, role) != role {
            self.info(format!("is {}", name(role)));
        }
    }

    /// Only the leader can tell of all members: one that is removed, or made a spare, does not learn of it.
    fn note_members(&mut self, old: &Standing, new: &Standing) {
        for gone in old
            .members
            .iter()
            .filter(|one| new.member(one.id).is_none())
        {
            self.info(format!("has removed {} from the cluster", gone.address));
        }
        let answering = new.voters().filter(|voter| !voter.is_silent).count();
        let count = format!("{answering} of {} voters answer", new.voters().count());
        for member in new.members.iter().filter(|member| member.id != new.id) {
            let (before, Member { address, role, .. }) = (old.member(member.id), member);
            let was_silent = before.is_some_and(|before| before.is_silent);
            if before.map(|before| before.role) != Some(*role) {
                self.info(format!("has made {address} {}", name(Some(*role))));
            }
            if member.is_silent && !was_silent {
                self.warn(format!("gets no answer from {address}: {count}"));
            } else if was_silent && !member.is_silent && *role != NodeRole::Spare {
                self.info(format!("hears {address} again: {count}"));
            }
        }
    }

    /// Returns since when the node has had no leader, if that is longer than an election takes.
    pub(super) fn long_without_leader(&self, now: Instant) -> Option<Instant> {
        let is_long = |since: &Instant| now.duration_since(*since) > self.standing.patience;
        self.leaderless_since.filter(is_long)
    }

    /// For a node that has been [long without a leader](Self::long_without_leader).
    pub(super) fn note_no_leader(&mut self, is_spare: bool) {
        if is_spare {
            self.lacks_quorum = false;
            self.note_role(Some(NodeRole::Spare));
        } else if self.standing.is_replica() && !std::mem::replace(&mut self.lacks_quorum, true) {
            let voters: Vec<_> = self.standing.voters().map(|one| &*one.address).collect();
            self.warn(format!(
                "has no quorum: it has had no leader for {}. {} of the voters {} must run and reach each other and this node, \
                 unless it was removed or made a spare",
                seconds(self.standing.patience),
                voters.len() / 2 + 1,
                voters.join(", ")
            ));
        }
    }

    /// Notes a slow write, which may not have ended yet.
    pub(super) fn note_slow(&mut self, flush: Flush, now: Instant) {
        let before = self.slow_disk.as_ref().map(|slow| slow.longest);
        if before.is_none() {
            self.warn(format!(
                "has a slow disk: a write of its log has taken {}. Commits and elections wait for it: look for other load on that disk",
                seconds(flush.took)
            ));
        }
        self.slow_disk = Some(SlowDisk {
            last: now,
            longest: flush.took.max(before.unwrap_or_default()),
        });
    }

    /// `stalled_since` is the time of the last report, if the loop does not run.
    pub(super) fn note_time(&mut self, stalled_since: Option<Instant>, now: Instant) {
        match (self.stalled_since, stalled_since) {
            (None, Some(since)) => self.warn(format!(
                "is stalled: its event loop has not run for {}. Check its disk and its memory, and restart it if this lasts",
                seconds(now.duration_since(since))
            )),
            (Some(since), None) => {
                let time = seconds(now.duration_since(since));
                self.info(format!("runs again, after {time}"));
            }
            _ => {}
        }
        self.stalled_since = stalled_since;
        let is_calm = |slow: &mut SlowDisk| now.duration_since(slow.last) >= CALM;
        if stalled_since.is_none()
            && let Some(slow) = self.slow_disk.take_if(is_calm)
        {
            self.info(format!(
                "has had no slow write for a minute; the slowest took {}",
                seconds(slow.longest)
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Node 1 of the voters `a`, `b` and `c`.
    fn standing(leader: Option<u64>, term: u64) -> Standing {
        let address = |id: u64| ["a", "b", "c"][id as usize - 1].to_owned();
        let member = |id| Member {
            id,
            address: address(id),
            role: NodeRole::Voter,
            is_silent: false,
        };
        Standing {
            id: 1,
            term,
            leader: leader.map(|id| (id, address(id))),
            members: (1..=3).map(member).collect(),
            patience: 6 * SECOND,
        }
    }

    /// Returns the lines since the last call, each up to its explanation.
    fn take(journal: &mut Journal) -> Vec<String> {
        let start = |(_, line): (_, String)| line.split(':').next().unwrap().to_owned();
        journal.lines.drain(..).map(start).collect()
    }

    #[test]
    fn a_failover_is_no_loss_of_the_quorum() {
        let (mut journal, start) = (Journal::default(), Instant::now());
        for (leader, term) in [(None, 1), (Some(2), 2), (None, 2), (None, 3)] {
            journal.note_standing(standing(leader, term), start);
        }
        assert_eq!(journal.long_without_leader(start + 6 * SECOND), None);
        journal.note_standing(standing(Some(1), 3), start + 6 * SECOND);
        let lines = [
            "is a voter",
            "follows the leader b in term 2",
            "has lost its leader b",
            "is the leader in term 3",
        ];
        assert_eq!(take(&mut journal), lines);
    }

    #[test]
    fn a_lost_quorum_is_told_once_each_time() {
        let (mut journal, start) = (Journal::default(), Instant::now());
        journal.note_standing(standing(Some(1), 1), start);
        take(&mut journal);
        for term in [2, 3] {
            journal.note_standing(standing(None, term), start);
            for second in 7..45 {
                let since = journal.long_without_leader(start + second * SECOND);
                assert_eq!(since, Some(start));
                journal.note_no_leader(false);
            }
            journal.note_standing(standing(Some(1), term), start + 45 * SECOND);
            let lines = [
                "is no longer the leader",
                "has no quorum",
                &format!("is the leader in term {term}"),
                "has a quorum again, after 45.0 s",
            ];
            assert_eq!(take(&mut journal), lines);
        }
    }

    #[test]
    fn a_spare_and_a_node_that_joins_lack_no_quorum() {
        let (mut journal, start) = (Journal::default(), Instant::now());
        let mut empty = standing(None, 0);
        empty.members.clear();
        journal.note_standing(empty, start);
        for is_spare in [false, true, true] {
            journal.note_no_leader(is_spare);
        }
        let mut promoted = standing(Some(2), 1);
        for role in [NodeRole::Spare, NodeRole::Voter] {
            promoted.members[0].role = role;
            journal.note_standing(promoted.clone(), start);
        }
        let lines = ["is a spare", "follows the leader b in term 1", "is a voter"];
        assert_eq!(take(&mut journal), lines);
    }

    #[test]
    fn the_leader_tells_of_its_members() {
        let (mut journal, now) = (Journal::default(), Instant::now());
        let mut standing = standing(Some(1), 1);
        journal.note_standing(standing.clone(), now);
        take(&mut journal);
        let steps: [fn(&mut Vec<Member>); 4] = [
            |members| members[2].is_silent = true,
            |members| members[1].role = NodeRole::StandBy,
            |members| members[2].is_silent = false,
            |members| members.truncate(2),
        ];
        for step in steps {
            step(&mut standing.members);
            journal.note_standing(standing.clone(), now);
        }
        let lines = [
            "gets no answer from c",
            "has made b a stand-by",
            "hears c again",
            "has removed c from the cluster",
        ];
        assert_eq!(take(&mut journal), lines);
    }

    #[test]
    fn a_slow_disk_is_told_once_until_it_has_been_well() {
        let (mut journal, start) = (Journal::default(), Instant::now());
        let flush = |took, bytes| Flush { took, bytes };
        assert!(is_slow(flush(SECOND, 4096)) && !is_slow(flush(SECOND, 64 << 20)));
        for second in 0..400 {
            let now = start + second * SECOND;
            if [0, 1, 50, 100, 399].contains(&second) {
                journal.note_slow(flush((2 + second % 3) * SECOND, 4096), now);
            }
            journal.note_time(None, now);
        }
        let well = "has had no slow write for a minute; the slowest took 4.0 s";
        assert_eq!(
            take(&mut journal),
            ["has a slow disk", well, "has a slow disk"]
        );
    }
}
