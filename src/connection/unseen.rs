//! The errors after which a transaction refuses all but a rollback: that of any statement of a batch, that of a script or a write
//! which has stopped halfway, and that of a write which no call has returned, because the program did not read its rows.
//!
//! PostgreSQL refuses by itself, and its errors get the reason. Outside of a transaction no later call depends on an error that is
//! not read, so it is logged.

use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::connection::transaction_state::TransactionState;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::logging::without_values;
use crate::net::deadline::Deadline;
use crate::sql::{Keyword, Text, Work};

/// PostgreSQL's code for a statement after an error in its transaction.
const FAILED_TRANSACTION: &str = "25P02";

impl Error {
    /// Reports whether the program has asked for this failure, or an earlier one explains it.
    fn is_no_news(&self) -> bool {
        self.kind() == ErrorKind::Cancelled || self.sqlstate() == Some(FAILED_TRANSACTION)
    }

    /// Returns the kind with which later statements of the transaction are refused. They must not seem to have broken a constraint
    /// themselves, but a program repeats its transaction for a lock.
    pub(super) fn later_kind(&self) -> ErrorKind {
        match self.kind() {
            ErrorKind::Busy => ErrorKind::Busy,
            _ => ErrorKind::Database,
        }
    }

    pub(super) fn for_later_calls(&self, context: &str) -> Error {
        Error::new(self.later_kind(), self.message()).context(context)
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

    /// Records a statement of a batch that has succeeded. On PostgreSQL, only a rollback does after an error. No savepoint is set
    /// after one on dqlite either, so each ROLLBACK TO undoes it.
    #[inline]
    pub(super) fn note_step_succeeded(&mut self, in_transaction: bool, rolls_back_to: bool) {
        if self.unseen.is_some()
            && (!in_transaction || rolls_back_to || self.pool.config.dialect().is_postgres())
        {
            self.unseen = None;
        }
    }

    /// Records a statement of a batch that has failed on dqlite. `is_open` says whether the session has a transaction afterwards,
    /// and `is_seen` whether the program gets the error.
    #[cold]
    pub(super) fn note_step_failed(&mut self, error: &Error, is_open: bool, is_seen: bool) {
        if self.transaction.lost().is_some() {
            return;
        }
        if !is_open {
            // It was to end the transaction, and has rolled that back.
            (self.transaction, self.unseen) = (TransactionState::Sound, None);
        } else if self.unseen.is_none() {
            self.unseen = Some(match is_seen {
                true => error.for_later_calls("a statement of an earlier batch has failed"),
                false => error.copy().of_previous_statement(),
            });
        }
    }

    /// Adds such an error to the one with which PostgreSQL refuses a statement or a commit after it.
    pub(super) fn with_unseen(&self, error: Error) -> Error {
        match &self.unseen {
            Some(unseen)
                if self.pool.config.dialect().is_postgres() && without_values(&error).is_some() =>
            {
                error.and(format_args!(
                    "an earlier statement, whose rows were not all read, has failed: {}",
                    unseen.message()
                ))
            }
            _ => error,
        }
    }

    /// Fails the open transaction for such an error.
    #[cold]
    pub(super) fn keep_unseen(&mut self, error: &Error) {
        if self.unseen.is_none() && self.transaction.lost().is_none() && !error.is_no_news() {
            self.unseen = Some(match self.pool.config.dialect().is_postgres() {
                true => error.copy(),
                false => error.copy().of_previous_statement(),
            });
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
        let mut error = self.session.unseen.as_ref()?.copy();
        if self.dialect().is_postgres() {
            error = error.of_previous_statement();
        }
        let error = error.with_outcome(Outcome::NotSent).without_token();
        Some(error.and("its transaction cannot be committed: roll it back"))
    }

    /// On dqlite, fails with that error unless `sql` begins with a rollback, and rolls back for a COMMIT. Returns whether there is
    /// a statement, whose success then ends the matter.
    #[cold]
    pub(super) fn check_unseen(&mut self, sql: &Text<'_>, end: Deadline) -> Result<bool> {
        let facts = self.session.texts().facts(sql);
        let Some(error) = self.unseen_error().filter(|_| !facts.is_empty()) else {
            return Ok(false);
        };
        if facts.keyword == Keyword::Rollback || self.dialect().is_postgres() {
            return Ok(true);
        }
        let error = self.session.judge(&Text::none(), error);
        // The driver's own commit is followed by a rollback.
        if facts.work == Work::Commit && !facts.is_own {
            self.undo_failed(Some(end));
        }
        Err(error)
    }

    /// Fails the transaction that a script has left open on dqlite, because it has stopped before its commit.
    #[cold]
    pub(super) fn note_failed_script(&mut self, sql: &Text<'_>, error: &Error) {
        let facts = self.session.texts().facts(sql);
        if facts.has_several()
            && facts.may_end_transaction(false)
            && error.outcome() != Outcome::NotSent
            && !error.is_retryable()
            && !self.dialect().is_postgres()
            && self.is_open_on_server()
            && self.session.transaction.lost().is_none()
        {
            let error = || error.for_later_calls("an earlier script has failed");
            self.session.unseen.get_or_insert_with(error);
        }
    }
}
