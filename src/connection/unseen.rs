//! The errors that no call has returned, because the program did not read the rows or the results that they came behind.
//!
//! If such a statement may have written, its transaction refuses all but a rollback. PostgreSQL does that itself, and its errors
//! get the reason. Outside of a transaction no later call depends on the error, so it is logged.

use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::sql::{Keyword, Span, Text};

/// PostgreSQL's code for a statement after an error in its transaction.
const FAILED_TRANSACTION: &str = "25P02";

impl Error {
    /// Reports whether the program has asked for this failure, or an earlier one explains it.
    fn is_no_news(&self) -> bool {
        self.kind() == ErrorKind::Cancelled || self.sqlstate() == Some(FAILED_TRANSACTION)
    }
}

impl RecoveringSession {
    /// Logs such an error. `may_write` is false if its statement is known to have changed and locked nothing.
    #[cold]
    pub(super) fn log_unseen(&self, error: &Error, may_write: bool) {
        if !error.is_no_news() {
            self.pool.config.logger.unseen(error, may_write);
        }
    }

    /// Records a statement of a batch that has succeeded. On PostgreSQL, only a rollback does after an error. On dqlite, the
    /// error ends with the ROLLBACK TO that undoes its statement.
    #[inline]
    pub(super) fn note_step_succeeded(&mut self, in_transaction: bool) {
        if self.unseen.is_none() {
            return;
        }
        let (undone, index) = (&mut self.batch_undone, self.batch_results.saturating_sub(1));
        let is_rollback = undone
            .binary_search_by_key(&index, |range| range.end)
            .is_ok();
        if !in_transaction || is_rollback || self.pool.config.dialect().is_postgres() {
            self.unseen = None;
        } else if !Span::is_undone(undone, index) {
            // The later ones go back to savepoints behind the error.
            undone.clear();
        }
    }

    /// Adds such an error to the one with which PostgreSQL refuses a statement or a commit after it.
    pub(super) fn with_unseen(&self, error: Error) -> Error {
        match &self.unseen {
            Some(unseen) if self.pool.config.dialect().is_postgres() => error.and(format_args!(
                "an earlier statement, whose rows were not all read, has failed: {}",
                unseen.message()
            )),
            _ => error,
        }
    }

    /// Fails the open transaction for such an error.
    #[cold]
    pub(super) fn keep_unseen(&mut self, error: &Error) {
        if self.unseen.is_none() && self.transaction.lost().is_none() && !error.is_no_news() {
            self.unseen = Some(error.copy());
        }
    }
}

impl Connection {
    /// Has a later call report such an error, or else logs it.
    #[cold]
    pub(crate) fn note_unseen(&mut self, error: &Error, may_write: bool) {
        if !(may_write && self.fail_transaction(error)) {
            self.session.log_unseen(error, may_write);
        }
    }

    /// Has the later statements of the open transaction report such an error. Returns false if there is none to go on with.
    #[cold]
    pub(crate) fn fail_transaction(&mut self, error: &Error) -> bool {
        let is_open = self.is_open_on_server() && self.session.transaction.lost().is_none();
        if is_open {
            self.session.keep_unseen(error);
        }
        is_open
    }

    /// Returns the error for which the open transaction can only be rolled back.
    pub(crate) fn unseen_error(&mut self) -> Option<Error> {
        if !self.in_transaction() {
            self.session.unseen = None;
        }
        let error = self.session.unseen.as_ref()?.copy().of_previous_statement();
        let error = error.with_outcome(Outcome::NotSent).without_token();
        Some(error.and("its transaction cannot be committed"))
    }

    /// On dqlite, fails with that error if the first statement of the texts is no rollback. Returns whether there is a
    /// statement, whose success then ends the matter.
    #[cold]
    pub(super) fn check_unseen(&mut self, texts: &mut dyn Iterator<Item = &str>) -> Result<bool> {
        let Some(error) = self.unseen_error() else {
            return Ok(false);
        };
        let mut all = texts.map(|sql| self.session.texts().facts_of(sql));
        let Some(first) = all.find(|facts| !facts.is_empty()) else {
            return Ok(false);
        };
        if first.keyword == Keyword::Rollback || self.session.pool.config.dialect().is_postgres() {
            return Ok(true);
        }
        Err(self.session.judge(&Text::none(), error))
    }
}
