//! A write outside of a transaction of the program. It runs in one of the driver, which has its receipt.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::Recorded;
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::activity::Need;
use crate::receipts::session::commit::NO_PARAMS;
use crate::receipts::session::{Own, ReceiptSession};
use crate::receipts::settle::{Question, for_answer};
use crate::receipts::store::{IfMissing, Owned};
use crate::receipts::table;
use crate::sql::{Dialect, Text, Work};
use crate::value::params::ParamsRef;

/// How long a rollback may take at least, which is enough for a server that responds, and at most.
const UNDO_TIME: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));

/// PostgreSQL's codes for a statement that cannot run in a transaction block, or commits itself.
const NEEDS_NO_TRANSACTION: [&str; 2] = ["25001", "2D000"];
/// Its codes for a prepared statement that is outdated or gone. Outside of a transaction, its session would retry.
const OUTDATED: [&str; 2] = ["0A000", "26000"];

/// Returns the error of a statement whose transaction is never committed.
pub(super) fn uncommitted(error: Error) -> Error {
    match error.outcome() {
        Outcome::Unknown => error.with_outcome(Outcome::Rejected),
        _ => error,
    }
}

/// Returns the limits for undoing what `call` has begun, also if that has ended.
pub(super) fn for_undoing(call: &Call<'_>) -> Call<'static> {
    let (least, most) = UNDO_TIME;
    let left = call
        .check()
        .map_or(Some(least), |()| call.deadline.remaining());
    Call::until(Deadline::after(left.unwrap_or(most).clamp(least, most)))
}

impl ReceiptSession {
    /// Runs a write of dqlite in one request with its receipt and its commit.
    pub(super) fn exec_recorded(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let done = match self.try_recorded(sql, params, call) {
            Err(error) if self.needs_second_attempt(&error) => {
                match self.get_receipt(IfMissing::Create, call)? {
                    true => self.try_recorded(sql, params, call),
                    false => self.inner()?.exec(sql, params, call),
                }
            }
            done => done,
        };
        done.map_err(|error| match self.was_stopped(&error) {
            true => error.with_kind(ErrorKind::Timeout),
            false => error,
        })
    }

    /// Reports whether a write is retried here. The pool retries it if the session is lost.
    fn needs_second_attempt(&self, error: &Error) -> bool {
        // Its receipt was closed, or the table dropped.
        let lacks_receipt = error.kind() == ErrorKind::Busy && !self.holder.has_receipt();
        lacks_receipt && !self.is_broken() || self.was_stopped(error)
    }

    /// Reports whether a write was not applied within its share of the time, and its session has stayed.
    fn was_stopped(&self, error: &Error) -> bool {
        error.kind() == ErrorKind::Disconnected && error.is_retryable() && !self.is_broken()
    }

    fn try_recorded(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let owned = self.next_receipt()?;
        let recording = owned.table.recording(owned.receipt);
        let recorded = (self.writer()?).exec_recorded(sql, params, &recording, &for_answer(call));
        self.close_if_in_transaction();
        let results = match recorded {
            Ok(Recorded::Applied(results)) => {
                self.keep_used(owned);
                results
            }
            Ok(Recorded::InDoubt(error)) => {
                self.after_lost_answer(Question::about(&owned), error, call)?
            }
            // No receipt tells of a write that fails and keeps some rows.
            Ok(Recorded::KeepsRows) => {
                self.holder.set(Some(owned));
                return self.inner()?.exec(sql, params, call);
            }
            Err(error) => return Err(self.not_recorded(owned, error, call)),
        };
        let result = table::results(&results)?.pop();
        result
            .map(|(_, result)| result)
            .ok_or_else(table::without_result)
    }

    /// Closes a session that has broken amid a transaction of the driver, which must not be taken for one of the program.
    pub(super) fn close_if_in_transaction(&mut self) {
        if self.in_transaction() {
            self.close_inner();
        }
    }

    /// Returns the error of writes of dqlite that were not applied.
    pub(super) fn not_recorded(&mut self, owned: Owned, error: Error, call: &Call<'_>) -> Error {
        if error.kind() != ErrorKind::Timeout || call.check().is_err() {
            return match self.keep_refused(owned, &error) {
                true => error,
                // A retry gets another receipt, and creates the table again.
                false => (error.with_kind(ErrorKind::Busy))
                    .context("the receipt of the option exactly_once cannot be written"),
            };
        }
        // Only the wait for an answer has ended, and the rest of the time is for another attempt.
        self.holder.set(Some(owned));
        self.close_unless_stopped(call);
        Error::new(ErrorKind::Disconnected, "the server has not answered")
    }

    /// Begins a transaction, and calls `run` in it. After an error none is open. Nor is one after a statement that cannot
    /// run in a transaction, which has then run without.
    pub(super) fn run_in_own<R>(
        &mut self,
        sql: &Text<'_>,
        need: Need,
        call: &Call<'_>,
        run: &mut dyn FnMut(&mut dyn Session) -> Result<R>,
    ) -> Result<R> {
        self.activity.note_sent(need, self.dialect);
        self.activity.note_run(need, self.dialect);
        let has_code = |error: &Error, codes: [&str; 2]| {
            error.sqlstate().is_some_and(|code| codes.contains(&code))
        };
        match self.try_in_own(sql, need, call, run) {
            Err(error) if self.is_broken() => Err(error),
            Err(error) if has_code(&error, NEEDS_NO_TRANSACTION) => run(self.inner()?),
            Err(error) if error.kind() == ErrorKind::Busy && has_code(&error, OUTDATED) => {
                self.try_in_own(sql, need, call, run)
            }
            done => done,
        }
    }

    fn try_in_own<R>(
        &mut self,
        sql: &Text<'_>,
        need: Need,
        call: &Call<'_>,
        run: &mut dyn FnMut(&mut dyn Session) -> Result<R>,
    ) -> Result<R> {
        let begin = match (self.dialect, need.facts.work) {
            (Dialect::Sqlite, Work::Rows { .. }) => Text::begin_immediate(),
            _ => Text::begin(),
        };
        self.own = Own::Running;
        let inner = self.inner()?;
        let begun = match (inner.deferred_begin()).is_some_and(|later| later.begin_with(sql, true))
        {
            true => Ok(()),
            false => inner.exec(&begin, NO_PARAMS, call).map(drop),
        };
        let done = begun.and_then(|()| run(inner));
        if let Some(later) = inner.deferred_begin() {
            later.end_begin();
        }
        let error = match done {
            Ok(result) => {
                self.own = Own::Rows;
                return Ok(result);
            }
            Err(error) => error,
        };
        if (inner.single_writer()).is_some_and(|writer| writer.may_have_kept_rows(&error)) {
            self.own = Own::Rows;
            return self.commit_own(call).and(Err(error));
        }
        self.undo(call);
        Err(uncommitted(error))
    }

    pub(super) fn commit_own(&mut self, call: &Call<'_>) -> Result<()> {
        if std::mem::replace(&mut self.own, Own::None) == Own::None {
            return Ok(());
        }
        self.commit(call).map(drop).inspect_err(|_| self.undo(call))
    }

    /// Rolls back the driver's transaction, or closes the connection.
    pub(super) fn undo(&mut self, call: &Call<'_>) {
        self.own = Own::None;
        let call = for_undoing(call);
        let Some(inner) = self
            .inner
            .as_deref_mut()
            .filter(|inner| inner.in_transaction())
        else {
            return;
        };
        let is_undone = !inner.is_broken()
            && match inner.single_writer() {
                Some(writer) => writer.roll_back(&call).is_ok(),
                None => inner.exec(&Text::rollback(), NO_PARAMS, &call).is_ok(),
            };
        if !is_undone {
            self.close_inner();
        }
    }
}
