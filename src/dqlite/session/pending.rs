//! The answers that a session still has to receive, besides that to its current request.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::others::program::Program;
use crate::dqlite::session::others::savepoint_state::Savepoint;
use crate::value::params::BatchItem;

/// The requests that were sent ahead of the one that a call waits for.
#[derive(Default)]
pub(super) struct Ahead {
    /// The number of answers to FINALIZE that arrive before the awaited answer.
    finalizing: usize,
    /// The statement that was sent ahead of the call that runs it, so that its caller can wait for the response elsewhere,
    /// and the position of the end of its request.
    submitted: Option<(u32, u64)>,
}

impl Ahead {
    pub(super) fn is_finalizing(&self) -> bool {
        self.finalizing > 0
    }

    pub(super) fn note_finalizing(&mut self, count: usize) {
        self.finalizing += count;
    }

    pub(super) fn note_finalized(&mut self) {
        self.finalizing -= 1;
    }

    /// Records that all answers have been received.
    pub(super) fn clear(&mut self) {
        self.finalizing = 0;
    }

    pub(super) fn has_submitted(&self) -> bool {
        self.submitted.is_some()
    }

    pub(super) fn note_submitted(&mut self, statement: u32, end: u64) {
        self.submitted = Some((statement, end));
    }

    /// Returns the end of the request that was sent ahead, if it runs this statement.
    pub(super) fn take_submitted(&mut self, statement: Option<u32>) -> Option<u64> {
        let taken = self.submitted.take_if(|(sent, _)| Some(*sent) == statement);
        taken.map(|(_, end)| end)
    }
}

/// A statement of a batch that was sent.
pub(super) struct Step {
    /// The position of the end of its request.
    pub(super) end: u64,
    pub(super) kind: Kind,
    pub(super) statement: Option<u32>,
    /// The text of a write that may fail partly.
    pub(super) write: Option<Arc<str>>,
    pub(super) savepoint: Option<Savepoint>,
    /// Whether it is to end the transaction.
    pub(super) ends: bool,
}

/// The progress of a batch.
#[derive(Default)]
pub(super) struct Steps {
    sent: VecDeque<Step>,
    /// The statements that are sent when those are answered.
    unsent: VecDeque<(BatchItem, Kind)>,
    /// The last statement that has failed, and its program.
    explained: Option<(String, Program)>,
}

impl Steps {
    /// Reports whether no statement awaits its answer.
    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.sent.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Step> {
        self.sent.iter()
    }

    pub(super) fn push(&mut self, step: Step) {
        self.sent.push_back(step);
    }

    pub(super) fn pop(&mut self) -> Option<Step> {
        self.sent.pop_front()
    }

    /// Forgets the statements whose requests were withdrawn.
    pub(super) fn withdraw(&mut self) {
        self.sent.clear();
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Sets the statements that are not sent yet, and returns the earlier ones.
    pub(super) fn replace_unsent(
        &mut self,
        unsent: VecDeque<(BatchItem, Kind)>,
    ) -> VecDeque<(BatchItem, Kind)> {
        std::mem::replace(&mut self.unsent, unsent)
    }

    /// Reports whether the server has run, or is about to run, statements of a batch behind the current one.
    pub(super) fn is_under_way(&self) -> bool {
        !self.sent.is_empty() || self.explained.is_some()
    }

    pub(super) fn program_of(&self, sql: &str) -> Option<&Program> {
        let known = self.explained.as_ref().filter(|(known, _)| known == sql);
        known.map(|(_, program)| program)
    }

    pub(super) fn keep_program(&mut self, sql: &str, program: &Program) {
        self.explained = Some((sql.to_owned(), program.clone()));
    }

    /// Records that the answer to a statement has been read.
    pub(super) fn note_answered(&mut self) {
        if self.sent.is_empty() {
            self.explained = None;
        }
    }
}
