//! Writes of dqlite that are sent together, and undone if one of them fails, so that the caller can run them one by one.
//!
//! All of that is one call, so it undoes no write of another thread or of a signal handler.

use crate::connection::Connection;
use crate::connection::resting::OWN_COUNTERS;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::bindings::session::turn::Turn;
use crate::ffi::bindings::session::turn::statement::is_of_statement;

/// What a rollback does not restore: `last_insert_rowid()` and `total_changes()`.
type Counters = (i64, i64);

impl Turn<'_, '_> {
    /// Returns whether the writes were applied in the open transaction; if not, none was.
    pub(super) fn attempt(
        &mut self,
        write: impl FnOnce(&mut Connection) -> Result<()>,
    ) -> Result<bool> {
        let before: Counters = self.next()?.query_row(OWN_COUNTERS, ())?;
        let name = format!("quorate_attempt_{}", self.session.unfinished_attempts);
        self.session.unfinished_attempts += 1;
        let release = |turn: &mut Self| {
            let released = turn.exec(&format!("RELEASE {name}"));
            released.map(|()| turn.session.unfinished_attempts -= 1)
        };
        self.exec(&format!("SAVEPOINT {name}"))?;
        let Err(error) = self.next().and_then(write).and_then(|()| release(self)) else {
            self.session.transaction.may_write = true;
            return Ok(true);
        };
        self.go_on_to_clean_up();
        let undone = (self.exec(&format!("ROLLBACK TO {name}"))).and_then(|()| release(self));
        match undone.and_then(|()| self.restore(before)) {
            Ok(()) => one_by_one(error),
            // The error has ended the whole transaction.
            Err(next) if next.kind() == ErrorKind::Database => Err(error),
            Err(next) if is_of_statement(&error) => Err(self.unless_lost(next)),
            Err(_) => Err(self.unless_lost(error)),
        }
    }

    /// Returns an error after which some of the writes may be in the transaction.
    fn unless_lost(&mut self, error: Error) -> Error {
        self.session.transaction.may_write = true;
        match self.connection().can_commit_after(&error) {
            true => error.with_outcome(Outcome::Unknown).without_token(),
            false => error,
        }
    }

    fn restore(&mut self, (rowid, changes): Counters) -> Result<()> {
        match self.exec(&format!("SELECT quorate_set_rowid({rowid}, {changes})")) {
            // A node of 0.6 takes only the first argument.
            Err(error) if error.code() == Some(1) => {}
            set => return set,
        }
        match self.exec(&format!("SELECT quorate_set_rowid({rowid})")) {
            // Other servers lack the function.
            Err(error) if error.code() == Some(1) => Ok(()),
            set => set,
        }
    }
}

/// Leaves an error that one of the writes may have caused to the run of that write alone.
fn one_by_one(error: Error) -> Result<bool> {
    match is_of_statement(&error) {
        true => Ok(false),
        false => Err(error),
    }
}
