//! Who lets the writes of a pool share their commits, and how often they have.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The number of entries of the log that are remembered. The writes of one entry are answered at about the same time.
const RECENT: usize = 64;

pub(crate) struct SharedCommits {
    is_up_to_pool: AtomicBool,
    groups: AtomicU64,
    writes: AtomicU64,
    largest: AtomicU64,
    /// The entries that were counted last, each at its index modulo [`RECENT`].
    recent: [AtomicU64; RECENT],
}

impl Default for SharedCommits {
    fn default() -> Self {
        SharedCommits {
            is_up_to_pool: AtomicBool::new(false),
            groups: AtomicU64::new(0),
            writes: AtomicU64::new(0),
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
        self.count(writes > 0, writes, writes);
    }

    /// Counts a write that a node has put into the log at `entry`, as one of `commits` from any clients.
    pub(crate) fn count_write(&self, entry: u64, commits: u64) {
        let last = self.recent[(entry % RECENT as u64) as usize].swap(entry, Ordering::Relaxed);
        self.count(last != entry, 1, commits);
    }

    fn count(&self, is_new: bool, writes: u64, size: u64) {
        self.writes.fetch_add(writes, Ordering::Relaxed);
        self.groups.fetch_add(is_new.into(), Ordering::Relaxed);
        self.largest.fetch_max(size, Ordering::Relaxed);
    }

    /// Returns the number of groups, that of the pool's writes in them, and the size of the largest.
    pub(super) fn counts(&self) -> [u64; 3] {
        [&self.groups, &self.writes, &self.largest].map(|count| count.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_counts_once_in_whatever_order_its_writes_are_answered() {
        let shared = SharedCommits::default();
        for (entry, commits) in [(7, 3), (8, 2), (7, 3), (8, 2), (7 + RECENT as u64, 9)] {
            shared.count_write(entry, commits);
        }
        assert_eq!(shared.counts(), [3, 5, 9]);
    }
}
