//! How the transactions of a session begin and end.

use crate::connection::transaction;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::bindings::session::turn::Turn;
use crate::ffi::bindings::session::types::quorate_begin;
use crate::sql::TransactionMode;

/// What is known of the open transaction.
#[derive(Default)]
pub(super) struct Transaction {
    /// 0 unless a call has begun it, and not a BEGIN of the program.
    pub(super) number: u64,
    pub(super) is_implicit: bool,
    pub(super) is_deferred: bool,
    /// As far as the texts of its statements tell.
    pub(super) may_write: bool,
    /// Whether it has run a statement without rows, such as SET, LOCK or SAVEPOINT.
    pub(super) has_commands: bool,
}

impl Transaction {
    pub(super) fn is_own(&self) -> bool {
        self.number != 0
    }
}

/// Turns the error of a statement into that of its transaction, which was rolled back as a whole.
pub(super) fn not_applied(error: Error) -> Error {
    match (error.outcome(), error.kind()) {
        (Outcome::Unknown, ErrorKind::Constraint | ErrorKind::Database) => {
            error.with_outcome(Outcome::Rejected)
        }
        _ => error.into_rolled_back(),
    }
}

impl Turn<'_, '_> {
    /// Forgets a transaction that a statement or an error has ended.
    pub(super) fn forget_ended(&mut self) {
        if self.session.open.is_none() && !self.connection().in_transaction() {
            self.drop_transaction();
        }
    }

    /// Rolls back what is left of a transaction that a call has begun.
    fn drop_transaction(&mut self) {
        if std::mem::take(&mut self.session.transaction).is_own() {
            self.connection().set_bounds(None, None);
            self.connection().roll_back();
        }
    }

    pub(super) fn begin(&mut self, mode: TransactionMode, is_implicit: bool) -> Result<()> {
        let characteristics = self.session.characteristics.clone();
        match characteristics.is_empty() {
            true => transaction::begin(self.next()?, mode)?,
            false => transaction::begin_as(self.next()?, &characteristics)?,
        }
        self.session.begun += 1;
        self.session.transaction = Transaction {
            number: self.session.begun,
            is_implicit,
            is_deferred: mode == TransactionMode::Deferred,
            ..Transaction::default()
        };
        Ok(())
    }

    pub(super) fn begin_unless_open(&mut self, begin: i32) -> Result<bool> {
        self.make_room()?;
        let is_needed = !self.connection().in_transaction();
        if is_needed {
            self.begin(quorate_begin::mode(begin)?, false)?;
        }
        Ok(is_needed)
    }

    pub(super) fn begin_or_continue(&mut self, begin: i32) -> Result<()> {
        let mode = quorate_begin::mode(begin)?;
        self.make_room()?;
        if self.session.transaction.is_own() {
            if self.continues(mode)? {
                self.session.transaction.is_implicit = false;
                return Ok(());
            }
            // After a failure, dropping the transaction ends it.
            drop(self.exec("ROLLBACK"));
            self.drop_transaction();
        }
        self.begin(mode, false)
    }

    /// Reports whether the open transaction serves as a new one. If not, nothing is lost by ending it. Fails if neither is so.
    fn continues(&mut self, mode: TransactionMode) -> Result<bool> {
        if let Some(error) = self.connection().unseen_error() {
            return Err(error);
        }
        // On PostgreSQL a function may write as well. The server numbers a transaction when it first writes.
        let question = match self.is_dqlite {
            true => "SELECT 1",
            false => "SELECT count(txid_current_if_assigned())",
        };
        let answer = self.next()?.query_row::<i64>(question, ());
        let open = &self.session.transaction;
        let (has_written, is_usable) = match answer {
            // A deferred transaction of SQLite has no write lock.
            Ok(_) if self.is_dqlite => (
                open.may_write,
                mode == TransactionMode::Deferred || !open.is_deferred,
            ),
            Ok(numbers) => (numbers > 0, true),
            // An earlier error has told the program that the transaction was lost, or has failed.
            Err(error) if error.kind() == ErrorKind::Disconnected && error.node().is_none() => {
                return Ok(false);
            }
            Err(error) if error.kind() == ErrorKind::Database => (open.may_write, false),
            Err(error) => return Err(error),
        };
        if has_written || open.has_commands && !is_usable {
            let text = "a transaction is open already and may have changed something; commit or roll it back";
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        Ok(is_usable)
    }

    /// Reports whether there is a transaction to end, after the rows whose error may end it or is that of a commit.
    fn reach_end(&mut self) -> Result<bool> {
        if self.awaits_commit() || self.connection().in_transaction() {
            self.make_room()?;
        }
        Ok(self.connection().in_transaction())
    }

    pub(super) fn end(&mut self, commits: bool) -> Result<()> {
        if !self.reach_end()? {
            return Ok(());
        }
        // The commit fails for it, and the class of an exception should tell the cause.
        let unseen = self.connection().unseen_error().filter(|_| commits);
        let ended = if self.session.transaction.is_own() {
            self.session.transaction = Transaction::default();
            match commits {
                true => transaction::commit(self.next()?),
                false => transaction::rollback(self.next()?),
            }
        } else {
            self.exec(if commits { "COMMIT" } else { "ROLLBACK" })
        };
        ended.map_err(|error| unseen.unwrap_or(error))
    }

    /// Rolls back the transaction that a call has begun, also after the end of this call.
    pub(super) fn abandon_transaction(&mut self) {
        let bounds = (self.deadline, self.cancel, self.began);
        self.go_on_to_clean_up();
        // After a failure, dropping the transaction ends it.
        drop(self.exec("ROLLBACK"));
        self.drop_transaction();
        (self.deadline, self.cancel, self.began) = bounds;
    }

    /// Rolls back after an error that the caller reports in the place of any other. Returns whether nothing stays applied.
    pub(super) fn roll_back_attempt(&mut self) -> bool {
        drop(self.make_room());
        self.abandon_rows();
        let is_whole = self.next().is_ok_and(|one| one.rollback_undoes_all());
        drop(self.end(false));
        is_whole
    }
}
