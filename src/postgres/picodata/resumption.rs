//! What a session keeps of a batch in order to send its rest again; see `resume`.

use crate::error::{Error, Outcome};
use crate::net::deadline::Deadline;
use crate::value::params::BatchItem;

/// How often the rest of a batch is sent with a Flush behind each statement. After that each has its own Sync, so that a
/// batch of failing statements takes time in proportion to its length.
const ROUNDS: u8 = 4;

pub(crate) struct Resumption {
    /// The statements that were sent last, if the server skips the rest of them after an error.
    items: Vec<BatchItem>,
    rounds: u8,
    /// The number of results that were left when a statement was last retried.
    retried: usize,
    /// The number of statements that could not be sent again, and the reason.
    unsent: Option<(usize, Error)>,
    /// The end of all waits for the switch of a master.
    pub(super) wait_until: Option<Deadline>,
}

impl Resumption {
    pub(crate) fn of(items: &[BatchItem]) -> Self {
        Resumption {
            items: items.to_vec(),
            rounds: 0,
            retried: 0,
            unsent: None,
            wait_until: None,
        }
    }

    /// Reports whether the statements end with a Flush, but for the last.
    pub(crate) fn flushes(&self) -> bool {
        !self.items.is_empty()
    }

    /// Reports whether the statement may be retried before which `left` results were left, and counts that as done. None is
    /// retried twice.
    pub(super) fn try_retry(&mut self, left: usize) -> bool {
        self.flushes() && std::mem::replace(&mut self.retried, left) != left
    }

    /// Returns the statement that `count` others follow.
    pub(super) fn before_last(&self, count: usize) -> Option<&BatchItem> {
        self.items.iter().nth_back(count)
    }

    /// Forgets the statements, and returns the last `count` of them.
    pub(super) fn take_last(&mut self, count: usize) -> Vec<BatchItem> {
        let mut items = std::mem::take(&mut self.items);
        items.drain(..items.len().saturating_sub(count));
        items
    }

    /// Records that these statements are sent again. A round after a pause is not counted, since the time limits those.
    pub(super) fn begin_round(&mut self, items: &[BatchItem], is_counted: bool) {
        self.rounds += u8::from(is_counted);
        if self.rounds < ROUNDS {
            self.items = items.to_vec();
        }
    }

    /// Records why `count` statements could not be sent again.
    pub(super) fn note_unsent(&mut self, count: usize, mut error: Error) {
        // The number would count from the first of these statements.
        error.take_item();
        self.unsent = Some((count, error.with_outcome(Outcome::NotSent)));
    }

    /// Returns the error of the next of those.
    pub(super) fn next_unsent(&mut self) -> Option<Error> {
        let (count, error) = self.unsent.as_mut().filter(|(count, _)| *count > 0)?;
        *count -= 1;
        Some(error.copy())
    }
}
