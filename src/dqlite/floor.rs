//! How new a replica has to be for a pool with `max_staleness`, so that the pool sees its own writes and never goes back in time.

use std::sync::atomic::{AtomicU64, Ordering};

/// What the answers to all sessions of a pool have seen of the log. A channel notes each before its caller gets it.
#[derive(Default)]
pub(crate) struct Floor {
    entry: AtomicU64,
    unknown_answers: AtomicU64,
}

impl Floor {
    /// Notes an answer that has seen no later entry than this one. A server other than the engine names none.
    pub(super) fn note(&self, entry: Option<u64>) {
        match entry {
            Some(entry) => self.entry.fetch_max(entry, Ordering::SeqCst),
            None => self.unknown_answers.fetch_add(1, Ordering::SeqCst),
        };
    }

    /// Returns a mark to be taken before the leader is asked, and given to [`since`](Self::since) after its answer.
    pub(super) fn mark(&self) -> u64 {
        self.unknown_answers.load(Ordering::SeqCst)
    }

    /// Returns the entry that a replica must have applied, unless an answer since the mark has left that unknown.
    pub(super) fn since(&self, mark: u64) -> Option<u64> {
        (self.mark() == mark).then(|| self.entry.load(Ordering::SeqCst))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_of_another_server_voids_what_was_known() {
        let floor = Floor::default();
        let first = floor.mark();
        floor.note(Some(7));
        floor.note(Some(5));
        assert_eq!(floor.since(first), Some(7));
        floor.note(None);
        let second = floor.mark();
        floor.note(Some(9));
        assert_eq!((floor.since(first), floor.since(second)), (None, Some(9)));
    }
}
