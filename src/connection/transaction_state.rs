//! What a connection knows about its transaction, beyond what the session reports: whether it was lost, whether any of
//! it may have been applied, and what this means for the errors of its statements.
//!
//! SQLite ends a transaction by itself after some errors (INSERT OR ROLLBACK, a full disk). The next statement would
//! then be applied at once, and again when the whole transaction is retried. So after such an error, the session
//! tells whether the transaction is still open, or else a BEGIN asks the server. Among many rows, the results show it: if all
//! statements after the error were refused, nothing was applied; otherwise the outcome is `Unknown`.
//!
//! On PostgreSQL a transaction begins in the round trip of its first statement. `begin` then only sets [`Begun::Next`].
//! The first call brings a BEGIN along if it runs a statement that the session has prepared. Otherwise BEGIN is sent
//! before it, as a request of its own. If the connection is lost before the first statement has a response, nothing was
//! applied, whatever was sent, so the statement is retried on another connection.

use crate::connection::Connection;
use crate::connection::recovery::{RecoveringSession, Retries};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::answer::Answer;
use crate::pool::capabilities::BeginStatus;
use crate::pool::driver::{ExecResult, Session};
use crate::sql::{self, Dialect, Effect, Text};
use crate::value::params::ParamsRef;

/// SQLite's code for a BEGIN within a transaction, and for a COMMIT or ROLLBACK outside of one (vdbe.c,
/// `OP_AutoCommit`). A commit that is refused for another reason has another code.
pub(super) const AUTOCOMMIT_ERROR: i32 = 1;

/// SQLITE_BUSY, which is the lowest byte of its extended codes too.
const BUSY_ERROR: i32 = 5;

/// The text that is added to an error whose transaction was not applied.
const NOTHING_APPLIED: &str = "nothing of the transaction was applied";

/// The state of the open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum TransactionState {
    /// The report of the session is right: a transaction is open, or none is.
    #[default]
    Sound,
    /// The server may have ended the transaction by itself.
    NeedsCheck(NeedsCheck),
    /// The transaction is over, and its caller has not rolled it back yet.
    Lost(Lost),
}

/// The failure after which SQLite may have rolled back the transaction by itself (INSERT OR ROLLBACK, RAISE, a full
/// disk). The next statement would then be applied at once, so the server is asked before it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NeedsCheck {
    /// A statement after which nothing was applied: it was the last one, or all later ones were refused.
    Statement,
    /// A statement of a batch. A later one may have been applied.
    Batch,
}

/// How a transaction ended that its caller has not rolled back yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lost {
    /// It was lost with its connection, and nothing of it was applied.
    Undone,
    /// The server has ended it after an error, and nothing of it was applied.
    Ended,
    /// Something of it may have been applied: a COMMIT got no response, the transaction had ended before, or the
    /// server has ended it within a batch.
    InDoubt,
}

/// Whether the transaction that a call of the library has begun, not a statement, is still the open one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Begun {
    /// No transaction was begun this way, or it has ended as intended.
    #[default]
    No,
    /// It begins with the next statement, in the same round trip. Nothing of it is known to the server.
    Next,
    /// It is still open while the session has counted only this many transactions that have
    /// [ended](crate::pool::driver::Session::transactions_ended).
    At(u64),
    /// A statement has ended it. Another one may have been begun since.
    Ended,
}

impl TransactionState {
    pub(super) fn lost(self) -> Option<Lost> {
        match self {
            TransactionState::Lost(lost) => Some(lost),
            _ => None,
        }
    }

    pub(super) fn needs_check(self) -> Option<NeedsCheck> {
        match self {
            TransactionState::NeedsCheck(check) => Some(check),
            _ => None,
        }
    }
}

impl Lost {
    /// Returns the error of a statement that is run after the transaction ended and before its rollback.
    pub(super) fn error(self) -> Error {
        let (kind, text) = match self {
            Lost::Undone => (
                ErrorKind::Disconnected,
                "the transaction was lost with its connection, and nothing of it was applied",
            ),
            Lost::Ended => (
                ErrorKind::Database,
                "the server has ended the transaction after an earlier error, and nothing of it was applied",
            ),
            Lost::InDoubt => (
                ErrorKind::Database,
                "an earlier error has ended the transaction, and some of it may have been applied",
            ),
        };
        let error = Error::new(kind, format!("{text}; roll it back before anything else"));
        match self {
            Lost::Undone => error.and("then run it again as a whole"),
            Lost::Ended | Lost::InDoubt => error,
        }
    }
}

/// Withdraws a BEGIN that was not sent, even if a conversion of the caller panics. The next user of the session would get
/// it otherwise.
struct WithBegin<'a>(&'a mut dyn Session);

impl WithBegin<'_> {
    fn end(&mut self) -> BeginStatus {
        let session = self.0.deferred_begin();
        session.map_or(BeginStatus::Unsent, |session| session.end_begin())
    }
}

impl Drop for WithBegin<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

/// Reports whether a call that has failed in a transaction has cost it. A session with dqlite may roll it back, and stay.
pub(super) fn has_lost_transaction(session: &mut dyn Session) -> bool {
    session.is_broken() || (session.single_writer()).is_some_and(|one| one.take_rollback())
}

impl RecoveringSession {
    /// Reports whether a transaction begins with the next statement.
    pub(super) fn begins(&self) -> bool {
        self.begun == Begun::Next
    }

    /// Records that a transaction was begun. Picodata never reports one as open.
    pub(super) fn note_begun(&mut self) {
        let open = self.peek().filter(|session| session.in_transaction());
        self.begun = open.map_or(Begun::No, |session| Begun::At(session.transactions_ended()));
    }

    /// Records whether a statement has ended the transaction since it was begun.
    pub(super) fn note_ended(&mut self) {
        if let (Begun::At(transactions_ended), Some(session)) = (self.begun, self.peek())
            && session.transactions_ended() != transactions_ended
        {
            self.begun = Begun::Ended;
        }
    }

    /// Records that the first statement of a transaction has failed before it was sent. The program was told of an error in
    /// its transaction, which therefore cannot continue.
    pub(super) fn lose_unbegun(&mut self) {
        if self.begins() {
            self.begun = Begun::At(0);
            self.lose_transaction();
        }
    }

    /// Makes the first call of a transaction, or only begins the transaction. Returns `None` if the call has yet to be made,
    /// or made again.
    #[inline(never)]
    pub(super) fn run_first<'c, R>(
        &mut self,
        sql: &Text<'_>,
        call: &Call<'c>,
        retries: &mut Retries<'c>,
        operation: &mut impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
    ) -> Result<Option<R>> {
        let Some(lease) = &mut self.lease else {
            return Ok(None);
        };
        let session = lease.session()?;
        let was_marked = session.has_session_state();
        if !session
            .deferred_begin()
            .is_some_and(|one| one.begin_with(sql, self.is_repeated))
        {
            let begin = self.opening.as_deref().map_or_else(Text::begin, Text::new);
            return match session.exec(&begin, ParamsRef::Positional(&[]), call) {
                Ok(_) => {
                    self.begun = Begun::At(session.transactions_ended());
                    Ok(None)
                }
                Err(error) => self.begin_failed(error, was_marked, call, retries),
            };
        }
        let ended = session.transactions_ended();
        let mut with_begin = WithBegin(session);
        let done = operation(with_begin.0, call);
        let status = with_begin.end();
        let now = with_begin.0.transactions_ended();
        drop(with_begin);
        // A round trip before the BEGIN counts too, as to prepare the statement again.
        let is_drivers = now != ended
            && status == BeginStatus::Open
            && !self.texts().facts(sql).may_end_transaction(true);
        let ended = if is_drivers { now } else { ended };
        match (status, done) {
            // For example because of a parameter. The transaction begins with the next call.
            (BeginStatus::Unsent, done) => done.map(Some),
            (_, Ok(result)) => {
                self.begun = Begun::At(ended);
                Ok(Some(result))
            }
            (BeginStatus::Open, Err(error)) => {
                self.begun = Begun::At(ended);
                self.failed(error, true, call, retries).map(|()| None)
            }
            (BeginStatus::Lost, Err(error)) => self.begin_failed(error, was_marked, call, retries),
        }
    }

    /// Handles an error after which the server has no transaction, or one that the driver cannot rely on. Returns `None` if
    /// the transaction is begun again on another connection.
    #[cold]
    fn begin_failed<'c, R>(
        &mut self,
        error: Error,
        was_marked: bool,
        call: &Call<'c>,
        retries: &mut Retries<'c>,
    ) -> Result<Option<R>> {
        let failed = self.failed(error.into_rolled_back(), false, call, retries);
        self.lost_session_state |= was_marked && self.lease.is_none();
        if failed.is_err() {
            self.lose_unbegun();
            // A BEGIN that was too late for its call may still take effect.
            self.discard();
        }
        failed.map(|()| None)
    }

    /// Records the effect that the error of a statement has on the transaction. `gone` means that the connection is
    /// lost.
    pub(super) fn failed_in_transaction(&mut self, error: &Error, gone: bool) {
        if error.outcome() == Outcome::Unknown {
            self.note_applied(true);
        }
        if gone {
            self.lose_transaction();
        } else if self.transaction == TransactionState::Sound && self.may_have_rolled_back(error) {
            self.transaction = TransactionState::NeedsCheck(NeedsCheck::Statement);
        }
        if !gone && error.is_torn() {
            let error = || error.for_later_calls("an earlier write has failed halfway");
            self.unseen.get_or_insert_with(error);
        }
    }

    /// Reports whether SQLite may have rolled back the transaction because of an error. A statement that was refused
    /// because the node does not lead was never started: the transaction is unchanged, or was lost with the database
    /// of the connection. A lock ends no transaction either (`sqlite3VdbeHalt` in vdbeaux.c).
    fn may_have_rolled_back(&self, error: &Error) -> bool {
        let is_harmless = error.outcome() == Outcome::Rejected
            && (error.kind() == ErrorKind::NotLeader
                || error.code().is_some_and(|code| code & 0xff == BUSY_ERROR));
        (error.code().is_some() || error.ends_call())
            && !is_harmless
            && self.pool.config.dialect() == Dialect::Sqlite
    }

    /// Records that a statement of a batch was applied, or may have been: at once, if an earlier one has ended the
    /// transaction.
    ///
    /// `in_transaction` says whether the session has a transaction afterwards.
    pub(super) fn note_applied(&mut self, in_transaction: bool) {
        // In a transaction that has failed, only a rollback runs.
        if self.transaction.needs_check().is_none() || in_transaction && self.unseen.is_some() {
            return;
        }
        // A COMMIT or ROLLBACK succeeds only if the transaction was still open.
        self.transaction = match in_transaction {
            true => TransactionState::NeedsCheck(NeedsCheck::Batch),
            false => TransactionState::Sound,
        };
    }

    /// Records that the transaction was lost with its connection.
    pub(super) fn lose_transaction(&mut self) {
        if self.transaction.lost().is_some() {
            return;
        }
        let applied = self.begun == Begun::Ended
            || self.transaction == TransactionState::NeedsCheck(NeedsCheck::Batch)
            || self.batch_may_end == Some(true);
        let lost = if applied { Lost::InDoubt } else { Lost::Undone };
        self.transaction = TransactionState::Lost(lost);
    }

    /// Asks the server whether the transaction is still open, if an error may have ended it.
    ///
    /// If it is not open, it counts as lost from now on.
    fn verify_transaction(&mut self, call: &Call<'_>) -> Result<()> {
        let (Some(check), Some(lease)) = (self.transaction.needs_check(), &mut self.lease) else {
            return Ok(());
        };
        let session = lease.session()?;
        let lost = TransactionState::Lost(match check {
            NeedsCheck::Statement => Lost::Ended,
            NeedsCheck::Batch => Lost::InDoubt,
        });
        let reported =
            (session.single_writer()).map_or(Ok(None), |one| one.reports_transaction(call));
        if let Ok(Some(is_open)) = reported {
            self.transaction = if is_open {
                TransactionState::Sound
            } else {
                lost
            };
            return Ok(());
        }
        let begun =
            reported.and_then(|_| session.exec(&Text::begin(), ParamsRef::Positional(&[]), call));
        let Err(error) = begun else {
            self.transaction = lost;
            // The transaction that has just begun ends with the connection, unless the program would miss its settings.
            if !session.has_session_state()
                || session
                    .exec(&Text::rollback(), ParamsRef::Positional(&[]), call)
                    .is_err()
            {
                self.discard();
            } else if let Begun::At(ended) = &mut self.begun {
                *ended = session.transactions_ended();
            }
            return Ok(());
        };
        let gone = session.is_broken() || error.kind() == ErrorKind::NotLeader;
        if error.code() == Some(AUTOCOMMIT_ERROR) && !gone {
            self.transaction = TransactionState::Sound;
            return Ok(());
        }
        let error = error.with_node(lease.node()).with_outcome(Outcome::NotSent);
        self.pool.report(lease.endpoint(), &error);
        if gone {
            self.lose_transaction();
            self.discard();
        }
        Err(error)
    }

    /// Returns the error of a statement with the outcome of its transaction. `sql` is empty for a call that runs no
    /// statement, or cannot have ended the transaction.
    ///
    /// In a transaction, an error is retryable if the whole transaction may be run again, and its message says so.
    #[cold]
    pub(super) fn judge(&mut self, sql: &Text<'_>, error: Error) -> Error {
        let error = self.judged(sql, error);
        let error = self.with_unseen(error);
        self.last_error = (self.begun != Begun::No).then(|| error.copy());
        error
    }

    fn judged(&mut self, sql: &Text<'_>, error: Error) -> Error {
        let is_unknown = error.outcome() == Outcome::Unknown;
        let facts = is_unknown.then(|| self.texts().facts(sql));
        if self.transaction == TransactionState::Lost(Lost::Undone)
            && facts.is_some_and(|facts| {
                facts.may_end_transaction(self.by_savepoint) && !facts.is_rollback()
            })
        {
            self.transaction = TransactionState::Lost(Lost::InDoubt);
        }
        let is_open = self.peek().is_some_and(Session::in_transaction);
        let may_end = self.begun == Begun::Ended || is_open && self.batch_may_end == Some(true);
        match self.transaction.lost() {
            Some(Lost::Undone) => not_applied(error),
            Some(Lost::InDoubt) => error.with_outcome(Outcome::Unknown),
            // The response concerns only the statement. A retry would repeat what was done before it.
            _ if may_end && error.is_retryable() => error
                .with_outcome(Outcome::Unknown)
                .and("a part of the transaction may have been applied"),
            // PostgreSQL aborts the transaction of a statement that it stops. On dqlite, such a one is lost above.
            _ if is_open && error.is_retryable() => {
                let goes_on = error.ends_call() && self.pool.config.dialect() == Dialect::Sqlite;
                error.and(match goes_on {
                    true => "the transaction is still open: go on, or roll it back and run it again as a whole",
                    false => "roll the transaction back and run it again as a whole",
                })
            }
            _ if !is_open && facts.is_some_and(|facts| facts.is_begin()) => {
                error.with_outcome(Outcome::NotSent)
            }
            _ => error,
        }
    }
}

/// Returns the error of a transaction that was lost before its commit was sent.
fn not_applied(error: Error) -> Error {
    let error = error.into_rolled_back();
    match error.is_retryable() {
        true => error.and(format_args!("{NOTHING_APPLIED}: run it again as a whole")),
        false => error.and(NOTHING_APPLIED),
    }
}

impl Connection {
    /// Begins a transaction with the next statement, if the server supports that. Returns false if it does not.
    pub(super) fn begin_later(&mut self) -> Result<bool> {
        let session = self
            .session
            .lease
            .as_mut()
            .and_then(|one| one.session().ok());
        let deferring = session.and_then(Session::deferred_begin);
        let may_begin_later = deferring.is_some_and(|one| one.may_begin_later());
        if self.session.transaction.lost().is_some() || !may_begin_later {
            return Ok(false);
        }
        // The first statement is a call of its own, with a deadline of its own.
        self.check_call("BEGIN")?;
        (self.session.begun, self.session.is_repeated) = (Begun::Next, false);
        Ok(true)
    }

    /// Ends a transaction that was begun and has run no statement. Returns false if there is none.
    pub(super) fn end_unsent(&mut self, sql: &str) -> Result<bool> {
        if !self.session.begins() {
            return Ok(false);
        }
        self.session.begun = Begun::No;
        self.check_call(sql)?;
        Ok(true)
    }

    /// Begins and ends a call that needs no server. It is reported as `sql`, as on every other database.
    fn check_call(&mut self, sql: &str) -> Result<ExecResult> {
        self.reported(sql, None, |own| {
            let (deadline, now) = own.begin_run()?;
            let (_running, call) = own.cancel.enter(deadline);
            call.check_at(now).map(|()| ExecResult::default())
        })
    }

    /// Returns the result of a text after the transaction was lost: a rollback ends the transaction, anything
    /// else fails.
    pub(super) fn after_lost_transaction(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        lost: Lost,
    ) -> Result<ExecResult> {
        let facts = self.session.texts().facts(sql);
        if facts.is_rollback() {
            self.forget_transaction();
            return Ok(ExecResult::default());
        }
        if let Some((first, Some(rest))) = sql::first_statement(sql, self.dialect())
            && self.facts_of(first).is_rollback()
        {
            self.forget_transaction();
            return self.exec_values(&Text::new(rest), params);
        }
        let commits = facts.effect == Effect::End;
        let error = lost.error();
        Err(if lost == Lost::InDoubt && commits {
            error.with_outcome(Outcome::Unknown)
        } else {
            error
        })
    }

    /// Ends a lost transaction if `sql` is a rollback, and begins its result without rows. Returns `None` if it has yet to run.
    #[inline]
    pub(crate) fn query_after_loss(&mut self, sql: &Text<'_>) -> Option<Result<()>> {
        if self.session.transaction == TransactionState::Sound
            || !self.session.texts().facts(sql).is_rollback()
        {
            return None;
        }
        let verified = self.verify_transaction(self.next_deadline());
        let ended = match (self.session.transaction.lost(), verified) {
            (None, Ok(())) => return None,
            (None, failed) => failed,
            (Some(_), _) => {
                self.forget_transaction();
                (self.reading, self.scan) = (self.deadline, None);
                self.session.batch_may_end = None;
                self.begin_empty_result()
            }
        };
        self.report_rows(ended.as_ref().err());
        Some(ended)
    }

    /// Makes the current result one without rows and counts, for a statement that needs no server.
    pub(super) fn begin_empty_result(&mut self) -> Result<()> {
        if self.session.lease.is_none() {
            self.session.answer = Some(Answer::of_result(ExecResult::default()));
            return Ok(());
        }
        self.read(|session, call| session.query(&Text::none(), ParamsRef::Positional(&[]), call))
    }

    /// Rolls back a transaction that has failed, for a statement of the program that was to end it. Its call ends at `end`.
    #[cold]
    pub(super) fn undo_failed(&mut self, end: Option<Deadline>) {
        // That statement has the report.
        let reporter = self.session.reporter.take();
        if self.session.transaction.needs_check().is_some() {
            // Without an answer, the rollback fails too, and closes the connection.
            drop(self.read_recovering(RecoveringSession::verify_transaction));
        }
        if self.session.transaction.lost().is_none() && self.is_open_on_server() {
            self.undo_until(end, &Text::rollback());
        }
        self.session.reporter = reporter;
        self.forget_transaction();
    }

    /// Records that a statement of the program has ended a transaction which the server no longer has.
    fn forget_transaction(&mut self) {
        (self.session.transaction, self.session.unseen) = (TransactionState::Sound, None);
        if self.session.begun != Begun::No {
            self.session.begun = Begun::Ended;
        }
        self.session.drop_broken();
    }

    /// Asks the server whether the transaction is still open, if an error may have ended it.
    #[cold]
    pub(super) fn verify_transaction(&mut self, deadline: Deadline) -> Result<()> {
        let (_running, call) = self.cancel.enter(deadline);
        self.session.verify_transaction(&call)
    }

    /// Reports whether nothing of the open transaction was applied, nor can be once it is rolled back.
    pub(super) fn can_be_undone(&mut self) -> bool {
        if self.session.transaction == TransactionState::NeedsCheck(NeedsCheck::Batch)
            && self.verify_transaction(self.next_deadline()).is_err()
        {
            return self.session.transaction == TransactionState::Lost(Lost::Undone);
        }
        self.session.note_ended();
        self.in_transaction()
            && self.session.transaction != TransactionState::Lost(Lost::InDoubt)
            && self.session.begun != Begun::Ended
    }

    /// Reports whether a statement has ended the transaction that was begun, and none is open now.
    pub(super) fn has_ended_transaction(&mut self) -> bool {
        self.session.note_ended();
        self.session.begun == Begun::Ended && !self.in_transaction()
    }

    #[cfg(feature = "postgres")]
    pub(crate) fn has_lost_transaction(&self) -> bool {
        self.session.transaction.lost().is_some()
    }

    /// Closes the connection, and thereby loses the transaction that is open on it.
    pub(crate) fn lose_transaction(&mut self) {
        self.session.lose_transaction();
        self.session.discard();
    }
}
