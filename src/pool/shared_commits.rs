//! Who lets the writes of a pool share their commits, and how often they have.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::pool::stats::{Counter, Stats};

/// The number of entries of the log that are remembered. The writes of one entry are answered at about the same time.
const RECENT: usize = 64;

pub(crate) struct SharedCommits {
    is_up_to_pool: AtomicBool,
    groups: Counter,
    writes: Counter,
    largest: AtomicU64,
    /// The entries that were counted last, each at its index modulo [`RECENT`].
    recent: [AtomicU64; RECENT],
}

impl Default for SharedCommits {
    fn default() -> Self {
        SharedCommits {
            is_up_to_pool: AtomicBool::new(false),
            groups: Counter::default(),
            writes: Counter::default(),
            largest: AtomicU64::new(0),
            recent: [const { AtomicU64::new(0) }; RECENT],
        }
    }
}

impl SharedCommits {
    /// Reports whether the server of the newest session commits each transaction by itself, so that the pool forms groups.
    #[inline]
    pub(crate) fn is_up_to_pool(&self) -> bool {
        self.is_up_to_pool.load(Ordering::Relaxed)
    }

    pub(crate) fn note_server(&self, shares_commits: bool) {
        self.is_up_to_pool.store(!shares_commits, Ordering::Relaxed);
    }

    /// Counts a group of the pool that has committed this number of writes.
    pub(crate) fn count_group(&self, writes: u64) {
        self.groups.add(u64::from(writes > 0));
        self.writes.add(writes);
        self.largest.fetch_max(writes, Ordering::Relaxed);
    }

    /// Counts a write that a node has put into the log at `entry`, as one of `commits` from any clients.
    pub(crate) fn count_write(&self, entry: u64, commits: u64) {
        let last = self.recent[(entry % RECENT as u64) as usize].swap(entry, Ordering::Relaxed);
        self.groups.add(u64::from(last != entry));
        self.writes.add(1);
        self.largest.fetch_max(commits, Ordering::Relaxed);
    }

    pub(super) fn add_to(&self, stats: &mut Stats) {
        stats.groups = self.groups.get();
        stats.grouped_writes = self.writes.get();
        stats.largest_group = self.largest.load(Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_counts_once_in_whatever_order_its_writes_are_answered() {
        let (shared, mut stats) = (SharedCommits::default(), Stats::default());
        for (entry, commits) in [(7, 3), (8, 2), (7, 3), (8, 2), (7 + RECENT as u64, 9)] {
            shared.count_write(entry, commits);
        }
        shared.add_to(&mut stats);
        let found = (stats.groups, stats.grouped_writes, stats.largest_group);
        assert_eq!(found, (3, 5, 9));
    }
}
