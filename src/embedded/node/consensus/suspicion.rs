//! When a follower starts an [early election](super::election), from what it has seen of its leader. This module does no I/O.

use std::time::Duration;

/// The pause between two questions to the leader.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// The silence after which the lease of a leader has ended, with a margin for clocks that differ in their rate.
const LEASE_ENDED: Duration = Duration::from_millis(350);
/// The most elections that are started for one lost leader. A cluster without a majority returns to raft's pace.
/// So does one with slow disks, since those count too that the engine ignores while a candidate awaits its votes.
const ATTEMPTS: u32 = 6;

/// What a follower knows of its leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Leader {
    /// It says that it leads.
    Answers,
    /// It is busy, or may still answer clients that this node cannot see.
    #[default]
    MayServe,
    /// It says that it does not lead, or its process has ended.
    Ended,
    /// It accepts no connection, and stops serving by itself after its lease.
    Unreachable,
    /// It accepts connections and answers nothing, although it runs no statement on its loop. It has a lease, and is given up after so
    /// much silence.
    Hangs(Duration),
    /// It seems gone, but has never answered this node, which therefore has no proof. After so much silence, the node joins
    /// an election that another voter has started.
    Doubtful(Duration),
}

#[derive(Default)]
pub(super) struct Suspicion {
    pub(super) leader: Leader,
    attempts: u32,
}

impl Suspicion {
    /// Returns the pause before the next look at the leader, or `None` if an election is due. `is_asked_to_vote` tells whether a
    /// candidate has called during the leader's `silence`.
    pub(super) fn pause(&mut self, silence: Duration, is_asked_to_vote: bool) -> Option<Duration> {
        if self.leader == Leader::Answers {
            self.attempts = 0;
        }
        let needed = match self.leader {
            _ if self.attempts == ATTEMPTS => return Some(PAUSE),
            Leader::Ended => Duration::ZERO,
            Leader::Unreachable => LEASE_ENDED,
            Leader::Hangs(needed) => needed.max(LEASE_ENDED),
            Leader::Doubtful(needed) if is_asked_to_vote => needed.max(LEASE_ENDED),
            Leader::Answers | Leader::MayServe | Leader::Doubtful(_) => return Some(PAUSE),
        };
        if silence < needed {
            return Some((needed - silence).min(PAUSE));
        }
        self.attempts += 1;
        None
    }
}
