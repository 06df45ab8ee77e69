//! Writes of dqlite that are sent together, and undone if one of them fails, so that the caller can run them one by one.
//!
//! All of that is one call, so it undoes no write of another thread or of a signal handler.

use crate::connection::Connection;
use crate::connection::resting::OWN_COUNTERS;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::shared_connection::session::Turn;
use crate::ffi::shared_connection::session::statement::is_of_statement;
use crate::ffi::shared_connection::session::transactions::not_applied;
use crate::sql::TransactionMode;

/// What a rollback does not restore: `last_insert_rowid()` and `total_changes()`.
type Counters = (i64, i64);

impl Turn<'_, '_> {
    /// Like [`attempt`](Self::attempt), for writes that no trigger or constraint may follow by ending the transaction.
    pub(in crate::ffi) fn attempt_rows(
        &mut self,
        write: impl FnOnce(&mut Connection) -> Result<()>,
    ) -> Result<bool> {
        let rolls_back = ["sqlite_master", "sqlite_temp_master"].map(|table| {
            format!(
                "EXISTS (SELECT 1 FROM {table} WHERE instr(lower(sql), 'rollback') \
                 AND lower(sql) GLOB '*[^a-z0-9_]rollback[^a-z0-9_]*')"
            )
        });
        self.attempt(&rolls_back.join(" OR "), write)
    }

    /// Returns whether the writes were applied; if not, none was. They are not tried if the SQL `obstacle` is true.
    pub(super) fn attempt(
        &mut self,
        obstacle: &str,
        write: impl FnOnce(&mut Connection) -> Result<()>,
    ) -> Result<bool> {
        let question = format!("{OWN_COUNTERS}, {obstacle} AS c");
        let (rowid, changes, hindered): (i64, i64, i64) = self.next()?.query_row(question, ())?;
        match (hindered, self.connection().in_transaction()) {
            (0, true) => self.attempt_within((rowid, changes), write),
            (0, false) => self.attempt_alone((rowid, changes), write),
            _ => Ok(false),
        }
    }

    fn attempt_alone(
        &mut self,
        before: Counters,
        write: impl FnOnce(&mut Connection) -> Result<()>,
    ) -> Result<bool> {
        if let Err(error) = self.begin(TransactionMode::Configured, false) {
            return one_by_one(error);
        }
        if let Err(error) = self.next().and_then(write) {
            self.abandon_transaction();
            let restored = is_of_statement(&error).then(|| self.restore(before));
            return one_by_one(not_applied(restored.and_then(Result::err).unwrap_or(error)));
        }
        match self.end(true) {
            Err(error) if error.outcome() != Outcome::Unknown => {
                let restored = is_of_statement(&error).then(|| self.restore(before));
                one_by_one(restored.and_then(Result::err).unwrap_or(error))
            }
            ended => ended.map(|()| true),
        }
    }

    fn attempt_within(
        &mut self,
        before: Counters,
        write: impl FnOnce(&mut Connection) -> Result<()>,
    ) -> Result<bool> {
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
        let now: i64 = self.next()?.query_row("SELECT total_changes()", ())?;
        self.session.undone_changes += now.saturating_sub(changes);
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
