//! Cleaning up a connection for its next user: rows that were not read to their end, transactions that were not ended.

use std::time::Duration;

use crate::config::SessionReset;
use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::connection::reporter;
use crate::connection::transaction::undo_statements;
use crate::connection::transaction_state::{AUTOCOMMIT_ERROR, has_lost_transaction};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{BatchStep, Session};
use crate::pool::node_pool::Lease;
use crate::sql::Text;
use crate::value::params::ParamsRef;

/// How long the clean-up in a drop (closing rows, rolling back) may take before the connection is closed
/// instead.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the clean-up after a cancelled call may take before the connection is closed instead.
const CANCEL_TIMEOUT: Duration = Duration::from_millis(100);

/// How long a clean-up may take if the deadline of its call has passed: enough for a server that responds.
pub(super) const CLEAN_UP_GRACE: Duration = Duration::from_millis(20);

impl Connection {
    /// Ends the reading of rows that a failed call has interrupted.
    ///
    /// A session that breaks is kept, since it knows the outcome of the other statements of a batch. The next
    /// call replaces it.
    pub(super) fn drain_rows(&mut self) {
        if self.session.pool.is_forked() {
            return;
        }
        let end = self.reading.or(self.deadline);
        let call = Call::until(clean_up_deadline(CANCEL_TIMEOUT, end));
        let Some(Ok(session)) = self.session.lease.as_mut().map(Lease::session) else {
            return;
        };
        if let Err(error) = session.abandon_rows(&call) {
            self.session.pool.config.logger.debug(format_args!(
                "the rows of a call that failed cannot be closed: {}",
                self.session.pool.config.logger.shown(&error)
            ));
        }
        if session.in_transaction() && has_lost_transaction(session) {
            self.session.lose_transaction();
        }
    }

    /// Closes rows that the program has dropped, for a short time, and the connection if that fails. A transaction that is open
    /// on it is then lost. Their error counts as unseen.
    pub(crate) fn drop_rows(&mut self) -> Option<Error> {
        let may_write = self.outcome_after_run() == Outcome::Unknown;
        let (end, mut failure) = (self.reading.or(self.deadline), None);
        let was_open = self.is_open_on_server();
        if self.session.answer.is_some() {
            failure = self.close_rows().err();
        }
        self.clean_up_until(end, |session, call, recovering| {
            let was_in_transaction = session.in_transaction();
            let closed = session.close_rows(call);
            recovering.report_rows_end(closed.as_ref().map(|()| false));
            let Err(error) = closed else {
                return Ok(());
            };
            failure = Some(error.copy());
            let stays = match was_in_transaction {
                true => !error.ends_call() && error.kind() != ErrorKind::NotLeader,
                false => error.outcome() != Outcome::Unknown,
            };
            if !stays || session.is_broken() {
                return Err(error);
            }
            if was_in_transaction {
                recovering.failed_in_transaction(&error, has_lost_transaction(session));
            }
            Ok(())
        });
        // Later calls report a transaction that is lost.
        let is_lost = was_open && self.session.transaction.lost().is_some();
        failure.inspect(|error| self.note_unseen(error, may_write && !is_lost))
    }

    /// Gives the rest of the reading the limits of [`drop_rows`](Connection::drop_rows).
    pub(super) fn limit_reading(&mut self) {
        let end = self.reading.or(self.deadline);
        self.reading = Some(clean_up_deadline(DROP_TIMEOUT, end));
    }

    /// Discards the remaining results of a batch, within the limits of [`drop_rows`](Connection::drop_rows). Their errors count
    /// as unseen if `is_news` says so.
    pub(super) fn abandon_batch(&mut self, in_rows: bool, is_news: impl Fn(&Error) -> bool) {
        let (end, mut first) = (self.reading.or(self.deadline), None);
        let course = self.course.take();
        self.clean_up_until(end, |session, call, recovering| {
            let mut in_transaction = session.in_transaction();
            let mut answer = if in_rows {
                Some(session.close_rows(call))
            } else {
                next_answer(session, call)
            };
            let mut index =
                (course.as_ref()).map_or(0, |course| course.begun.saturating_sub(in_rows.into()));
            while let Some(taken) = answer {
                recovering.report_end(taken.as_ref().map(|()| None));
                let broken = session.is_broken();
                let is_lost = has_lost_transaction(session);
                match &taken {
                    Ok(()) if in_transaction => recovering.note_applied(session.in_transaction()),
                    Err(error) if in_transaction => {
                        recovering.failed_in_transaction(error, is_lost)
                    }
                    _ => {}
                }
                let was_inside = std::mem::replace(&mut in_transaction, session.in_transaction());
                if let Err(error) = &taken {
                    if course
                        .as_ref()
                        .is_some_and(|course| course.fails_transaction)
                    {
                        recovering.note_step_failed(error, in_transaction, false);
                    }
                    // Only dqlite knows that a statement which has failed only reads.
                    let matters = was_inside || error.code().is_none() || session.rows_write();
                    if is_news(error) && matters {
                        if in_transaction {
                            recovering.keep_unseen(error);
                        }
                        first.get_or_insert_with(|| error.copy());
                    }
                } else {
                    let undoes = course
                        .as_ref()
                        .is_some_and(|one| one.roles.rolls_back_to(index));
                    recovering.note_step_succeeded(in_transaction, undoes);
                }
                if broken {
                    return taken;
                }
                index += 1;
                answer = next_answer(session, call);
            }
            Ok(())
        });
        self.course = course;
        // The batch itself may have ended the transaction.
        if let Some(error) = first {
            self.session.log_unseen(&error, true);
        }
        self.report_rest(None);
    }

    /// Runs a statement that undoes something, within the limits of [`clean_up_until`](Connection::clean_up_until).
    pub(super) fn undo_until(&mut self, end: Option<Deadline>, sql: &Text<'_>) {
        if self.session.lease.is_none() {
            return;
        }
        self.report_begin(sql, None);
        self.clean_up_until(end, |session, call, recovering| {
            let done = session.exec(sql, ParamsRef::Positional(&[]), call);
            recovering.report_end(reporter::changed(&done));
            done.map(drop)
        });
    }

    /// Runs `clean_up`, which belongs to a call that ends at `end`, for a second at most.
    pub(super) fn clean_up_until(
        &mut self,
        end: Option<Deadline>,
        clean_up: impl FnOnce(&mut dyn Session, &Call<'_>, &mut RecoveringSession) -> Result<()>,
    ) {
        if self.session.pool.is_forked() {
            return;
        }
        let Some(mut lease) = self.session.lease.take() else {
            return;
        };
        let call = Call::until(clean_up_deadline(DROP_TIMEOUT, end));
        let was_in_transaction = lease.in_transaction();
        let cleaned = lease
            .session()
            .and_then(|session| clean_up(session, &call, &mut self.session));
        if cleaned.is_err() && lease.in_transaction() {
            self.session.lose_transaction();
        }
        let mut stays =
            |error: &Error| (lease.session()).is_ok_and(|one| outlasts(one, error, &call));
        let failure = cleaned.err().filter(|error| !stays(error));
        if was_in_transaction && !lease.in_transaction() {
            lease.writers().wake_first();
        }
        self.session.lease = Some(lease);
        if let Some(error) = failure {
            self.session.pool.config.logger.debug(format_args!(
                "{}: closing the connection: {}",
                self.node(),
                self.session.pool.config.logger.shown(&error)
            ));
            self.session.discard();
        }
    }

    /// Tells a connection that another pool than the driver's passes it to its next user. Users of such pools expect
    /// their settings to stay, so the session is reset only with `session_reset=always`. Never blocks.
    pub(crate) fn change_user(&mut self) {
        // Its server may be silent, and the next user can have another connection.
        if !self.session.pool.is_forked() && self.session.peek().is_some_and(Session::is_stopping) {
            self.session.discard();
        }
        let pool = &self.session.pool;
        if pool.config.pool.session_reset != SessionReset::Always
            || pool.is_forked()
            || self.in_transaction()
        {
            return;
        }
        self.end_listening();
        let session = self.session.lease.as_mut().map(Lease::session);
        if !matches!(session.map(|one| one.map(Session::reset)), Some(Ok(true))) {
            self.session.discard();
        }
        self.session.lost_session_state = false;
        self.session.settings = None;
    }

    /// Undoes savepoint number `depth`, which was dropped, within a second. If that fails, the transaction cannot
    /// return to the savepoint, and is lost with its connection.
    pub(crate) fn drop_savepoint(&mut self, depth: u32) {
        let end = clean_up_deadline(DROP_TIMEOUT, self.deadline);
        self.session.unseen = None;
        for (sql, facts) in undo_statements(depth) {
            self.undo_until(Some(end), &Text::known(&sql, facts));
        }
    }
}

#[cfg(feature = "r2d2")]
impl Connection {
    /// Prepares the connection for its next user in another pool than the driver's. Returns false if that pool has to replace it:
    /// it has a transaction, unread rows or settings, or has lost its session. Settings are not undone here, because they may be
    /// those that the other pool makes once for each connection. Never blocks.
    pub(crate) fn reset_for_reuse(&mut self) -> bool {
        self.set_bounds(None, None);
        self.release_bounds();
        self.reading = None;
        self.end_listening();
        if self.session.pool.is_forked() || self.in_transaction() || self.is_replaced() {
            return false;
        }
        let inbox = self.session.inbox.as_ref();
        if self.timeout.is_some() || inbox.is_some_and(|inbox| inbox.notice().is_some()) {
            return false;
        }
        let Some(Ok(session)) = self.session.lease.as_mut().map(Lease::session) else {
            return false;
        };
        let is_ready = !session.is_broken() && session.idle() == crate::net::socket::Idle::Ready;
        is_ready && !session.needs_reset() && session.reset()
    }

    /// Reports whether the session is no longer the one that was checked out.
    pub(crate) fn is_replaced(&self) -> bool {
        self.session.is_replaced
    }
}

/// Reports whether a session with dqlite stays although its clean-up has failed with `error`. It has no transaction then.
fn outlasts(session: &mut dyn Session, error: &Error, call: &Call<'_>) -> bool {
    let (is_open, is_broken) = (session.in_transaction(), session.is_broken());
    let Some(writer) = session.single_writer().filter(|_| !is_broken) else {
        return false;
    };
    if error.ends_call() {
        // The node completes the rollback.
        return !is_open || writer.roll_back(call).is_ok();
    }
    // SQLite has rolled back by itself, as after an interrupted write.
    error.code() == Some(AUTOCOMMIT_ERROR)
        && matches!(writer.reports_transaction(call), Ok(Some(false)))
}

/// Returns the result of the next statement of a batch, without its rows; `None` after the last one.
fn next_answer(session: &mut dyn Session, call: &Call<'_>) -> Option<Result<()>> {
    let step = session.next_step(call)?;
    Some(step.and_then(|step| match step {
        BatchStep::Rows => session.close_rows(call),
        BatchStep::Done(_) => Ok(()),
    }))
}

/// Returns the deadline of a clean-up that may take `timeout` and belongs to a call that ends at `deadline`.
fn clean_up_deadline(timeout: Duration, deadline: Option<Deadline>) -> Deadline {
    let own = Deadline::after(timeout);
    match deadline.and_then(Deadline::remaining) {
        Some(left) => own.min(Deadline::after(left.max(CLEAN_UP_GRACE))),
        None => own,
    }
}
