//! What a session with receipts remembers between calls, by the concern that changes it.

use std::collections::VecDeque;

use crate::error::{Error, ErrorKind};
use crate::pool::driver::Session;
use crate::receipts::store::Owned;
use crate::receipts::table::is_missing_table;
use crate::sql::{Facts, Text};
use crate::value::params::BatchItem;

/// The receipt of a session, and what PostgreSQL has refused it.
#[derive(Default)]
pub(super) struct Holder {
    owned: Option<Owned>,
    cannot_insert: bool,
    asks_first: bool,
}

impl Holder {
    pub(super) fn get(&self) -> Option<&Owned> {
        self.owned.as_ref()
    }

    pub(super) fn has_receipt(&self) -> bool {
        self.owned.is_some()
    }

    pub(super) fn set(&mut self, owned: Option<Owned>) {
        self.owned = owned;
    }

    pub(super) fn take(&mut self) -> Option<Owned> {
        self.owned.take()
    }

    /// Records why no rows could be inserted for the session.
    pub(super) fn note_not_inserted(&mut self, error: &Error) {
        self.cannot_insert = error.kind() == ErrorKind::Database;
    }

    /// Reports whether the server has refused to insert rows, as a standby does. Only a commit tries again.
    pub(super) fn cannot_insert(&self) -> bool {
        self.cannot_insert
    }

    /// Records the error of a receipt that was sent without a question before it.
    pub(super) fn note_refused(&mut self, error: &Error) {
        self.asks_first = !is_missing_table(error);
    }

    /// Reports whether each commit asks the server first whether its transaction has written, and as whom.
    pub(super) fn asks_first(&self) -> bool {
        self.asks_first
    }
}

/// How the program's transaction begins, for as long as it could begin anew.
#[derive(Default)]
pub(super) struct Opening {
    /// The text that has begun it, while it has neither a receipt nor another statement.
    text: Option<(Box<str>, Facts)>,
    is_deferred: bool,
}

impl Opening {
    /// Reports whether the transaction begins with the next statement.
    pub(super) fn is_deferred(&self) -> bool {
        self.is_deferred
    }

    pub(super) fn set_deferred(&mut self, is_deferred: bool) {
        self.is_deferred = is_deferred;
    }

    pub(super) fn keep(&mut self, sql: &Text<'_>, facts: Facts) {
        self.text = Some((sql.as_str().into(), facts));
    }

    pub(super) fn take(&mut self) -> Option<(Box<str>, Facts)> {
        self.text.take()
    }
}

/// The progress of a batch that is sent in parts.
#[derive(Default)]
pub(super) struct Parts {
    unsent: VecDeque<BatchItem>,
    /// The number of results that the inner session still has.
    results: usize,
    /// Why no more are sent: a deadline or a cancel, after which the transaction may be gone.
    stopped_by: Option<Error>,
}

impl Parts {
    pub(super) fn clear(&mut self) {
        *self = Parts::default();
    }

    pub(super) fn note_failed(&mut self, error: &Error) {
        if error.ends_call() {
            let message = "an earlier statement of the batch was stopped";
            self.stopped_by = Some(Error::new(error.kind(), message));
        }
    }

    /// Returns the error of the next statement that is not sent yet, and drops that, if none may be sent.
    pub(super) fn refuse_next(&mut self) -> Option<Error> {
        let error = self.stopped_by.as_ref()?.copy();
        self.unsent.pop_front().map(|_| error)
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn unsent(&self) -> impl Iterator<Item = &BatchItem> {
        self.unsent.iter()
    }

    /// Removes the next statements that are not sent yet, up to `count`.
    pub(super) fn take_unsent(&mut self, count: usize) -> Vec<BatchItem> {
        self.unsent.drain(..count.min(self.unsent.len())).collect()
    }

    /// Makes these statements the next to be sent.
    pub(super) fn put_back(&mut self, items: Vec<BatchItem>) {
        for item in items.into_iter().rev() {
            self.unsent.push_front(item);
        }
    }

    pub(super) fn note_sent(&mut self, count: usize) {
        self.results = count;
    }

    /// Counts the next result as read. Returns false if the inner session has none.
    pub(super) fn take_result(&mut self) -> bool {
        let has_result = self.results > 0;
        self.results -= usize::from(has_result);
        has_result
    }
}

/// What the session tells the pool in place of the inner one, which may have been closed.
#[derive(Default)]
pub(super) struct Reported {
    /// What the inner session had reported when it was closed.
    had_state: bool,
    ended: u64,
    /// The commits that only a receipt has shown to be applied.
    settled: u64,
    /// How many of the transactions that have ended were not the program's, while it had one open.
    own_ended: u64,
}

impl Reported {
    pub(super) fn note_closed(&mut self, inner: &dyn Session) {
        (self.had_state, self.ended) = (inner.has_session_state(), inner.transactions_ended());
    }

    pub(super) fn note_settled(&mut self) {
        self.settled += 1;
    }

    pub(super) fn note_own_ended(&mut self, count: u64) {
        self.own_ended += count;
    }

    pub(super) fn has_session_state(&self, inner: Option<&dyn Session>) -> bool {
        inner.map_or(self.had_state, Session::has_session_state)
    }

    pub(super) fn transactions_ended(&self, inner: Option<&dyn Session>) -> u64 {
        inner.map_or(self.ended, Session::transactions_ended) + self.settled - self.own_ended
    }
}
