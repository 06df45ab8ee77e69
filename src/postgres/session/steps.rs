//! The statements of a batch that await their answers, and how quickly these arrive.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::net::deadline::Moment;
use crate::postgres::kind::Kind;
use crate::postgres::response::Response;
use crate::postgres::statements::Prepared;
use crate::sql::Placeholders;

/// A statement of the batch in progress.
pub(crate) struct BatchStatement {
    /// The pending response; `None` for an empty statement, which is not sent.
    pub(super) response: Option<Response>,
    /// The number of ReadyForQuery messages from this response to the end of the batch.
    pub(super) syncs: u64,
    pub(super) sql: Arc<str>,
    /// The placeholder style of its parameters.
    pub(super) style: Placeholders,
    pub(super) kind: Kind,
    /// `None` if the statement runs as SQL text.
    pub(super) prepared: Option<Arc<Prepared>>,
}

/// The progress of a batch.
pub(crate) struct Steps {
    steps: VecDeque<BatchStatement>,
    stops_at_error: bool,
    /// The time at which the batch was sent, accurate to one kernel tick, and the number of responses received since.
    sent: Moment,
    answered: usize,
    quick_texts: QuickTexts,
}

impl Steps {
    pub(crate) fn new() -> Self {
        Steps {
            steps: VecDeque::new(),
            stops_at_error: false,
            sent: Moment::LONG_AGO,
            answered: 0,
            quick_texts: QuickTexts::default(),
        }
    }

    pub(super) fn begin(&mut self, stops_at_error: bool) {
        self.stops_at_error = stops_at_error;
    }

    /// Reports whether all statements of the batch share one Sync, so that an error ends it.
    pub(crate) fn stops_at_error(&self) -> bool {
        self.stops_at_error
    }

    pub(super) fn note_sent(&mut self, steps: VecDeque<BatchStatement>) {
        (self.steps, self.sent, self.answered) = (steps, Moment::recent(), 0);
    }

    /// Returns the number of results that are left.
    pub(crate) fn len(&self) -> usize {
        self.steps.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Reports whether the next statement, or one behind it, was sent.
    pub(crate) fn is_next_awaited(&self) -> bool {
        self.steps.front().is_some_and(|next| next.syncs > 0)
    }

    pub(super) fn pop(&mut self) -> Option<BatchStatement> {
        self.steps.pop_front()
    }

    #[inline]
    pub(crate) fn drop_steps(&mut self) {
        if !self.steps.is_empty() {
            self.steps.clear();
        }
    }

    pub(super) fn note_answered(&mut self, statement: &BatchStatement) {
        let is_quick = is_quick(Moment::recent().since(self.sent), self.answered);
        match &statement.prepared {
            Some(prepared) => prepared.is_quick.store(is_quick, Ordering::Relaxed),
            None => self.quick_texts.note(&statement.sql, is_quick),
        }
        self.answered += 1;
    }

    /// Reports whether a text was answered quickly in its last batch.
    pub(super) fn was_quick(&self, sql: &str, prepared: Option<&Prepared>) -> bool {
        match prepared {
            Some(prepared) => prepared.is_quick.load(Ordering::Relaxed),
            None => self.quick_texts.contain(sql),
        }
    }
}

/// How long the answers of a quick batch take at most: a fixed part for the round trip, and a part for each statement.
const QUICK: (Duration, Duration) = (Duration::from_millis(20), Duration::from_micros(200));

/// Reports whether a batch is quick that has taken `elapsed` for its first `answered` statements.
fn is_quick(elapsed: Duration, answered: usize) -> bool {
    let (round_trip, each) = QUICK;
    let answered = u32::try_from(answered).unwrap_or(u32::MAX);
    elapsed <= round_trip.saturating_add(each.saturating_mul(answered))
}

/// The texts of statements that were answered quickly in their last batch, although they were not prepared: in a
/// transaction, a batch prepares only those that have parameters.
#[derive(Default)]
struct QuickTexts {
    hasher: RandomState,
    /// The hashes of the last few. If two texts have the same hash, one of them only gets the wrong Sync.
    hashes: VecDeque<u64>,
}

impl QuickTexts {
    /// The number of texts that are remembered.
    const SIZE: usize = 16;

    fn contain(&self, sql: &str) -> bool {
        !self.hashes.is_empty() && self.hashes.contains(&self.hasher.hash_one(sql))
    }

    fn note(&mut self, sql: &str, is_quick: bool) {
        let hash = self.hasher.hash_one(sql);
        let known = self.hashes.iter().position(|known| *known == hash);
        match (known, is_quick) {
            (Some(index), false) => {
                self.hashes.remove(index);
            }
            (None, true) => {
                self.hashes.truncate(Self::SIZE - 1);
                self.hashes.push_front(hash);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_quick_by_its_round_trip_and_its_length() {
        assert!(is_quick(Duration::from_millis(15), 0));
        assert!(!is_quick(Duration::from_millis(30), 10));
        assert!(is_quick(Duration::from_millis(150), 1000));
        assert!(is_quick(Duration::from_secs(3600), usize::MAX));
    }

    #[test]
    fn the_last_quick_texts_are_remembered() {
        let mut texts = QuickTexts::default();
        assert!(!texts.contain("a"));
        texts.note("a", true);
        texts.note("a", true);
        assert!(texts.contain("a") && !texts.contain("b"));
        texts.note("a", false);
        assert!(!texts.contain("a"));
        for n in 0..=QuickTexts::SIZE {
            texts.note(&n.to_string(), true);
        }
        assert!(!texts.contain("0") && texts.contain("1") && texts.contain("16"));
    }
}
