//! Reads the results of a batch that is [sent in parts](super::pacing), and sends each part when its turn has come.

use crate::connection::Connection;
use crate::connection::pacing::{Paced, Role};
use crate::connection::skipped::Skipped;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::pool::driver::{BatchStep, ExecResult, Session};
use crate::sql::Text;

const NOT_RUN: &str =
    "an earlier statement of the batch has failed in its transaction, so this one was not run";

impl Paced {
    /// Returns the result of the next statement.
    pub(super) fn next_step(
        &mut self,
        connection: &mut Connection,
        skipped: &mut Skipped,
    ) -> Result<BatchStep> {
        if self.sent == 0 && self.has_unsent() {
            self.begin_part(connection.in_transaction());
            let may_end = !connection.in_transaction()
                || matches!(self.current, Role::Release | Role::Commit | Role::Rollback);
            let local = self.answer_locally(connection);
            self.is_local = local.is_some();
            connection.session.batch_may_end = Some(may_end && !self.is_local);
            if let Some(result) = local {
                self.forget(1);
                return result.map(|()| BatchStep::Done(ExecResult::default()));
            }
            let sent = connection.read_recovering(|recovering, call| {
                call.check()?;
                recovering.attempt(&Text::none(), call, |session, call| {
                    self.send_part(session, call)
                })
            });
            self.sent = sent.inspect_err(|_| self.forget(1))?;
            // The part may have another session than the batch had when it was sent.
            (connection.session).note_batch_settings(&self.unsent.make_contiguous()[..self.sent]);
            self.forget(self.sent);
        }
        self.sent = self.sent.saturating_sub(1);
        let step = skipped.next_step(connection)?;
        if matches!(self.current, Role::RollbackTo | Role::Rollback) {
            self.failure = None;
        }
        Ok(step)
    }

    /// Returns the result of the current statement if it is not to be sent.
    fn answer_locally(&mut self, connection: &mut Connection) -> Option<Result<()>> {
        if let Some(kind) = self.stop {
            let text = "the batch has ended with an earlier statement, so this one was not run";
            return Some(Err(Error::new(kind, text)));
        }
        let kind = self.failure?;
        if self.current == Role::Rollback {
            connection.undo_failed(connection.reading.or(connection.deadline));
            self.failure = None;
            return Some(connection.begin_empty_result());
        }
        match (connection.session.transaction.lost(), self.current) {
            (Some(lost), _) => Some(Err(lost.error())),
            (None, Role::Empty | Role::RollbackTo) => None,
            (None, _) => Some(Err(Error::new(kind, NOT_RUN))),
        }
    }

    /// Records that the current statement has failed, and rolls back if it was to end its transaction.
    pub(super) fn note_failed(&mut self, connection: &mut Connection, error: &Error) {
        if error.ends_call() || self.stops_at_error {
            self.stop.get_or_insert(error.kind());
        } else if !self.is_local && connection.session.peek().is_none_or(Session::is_broken) {
            self.stop.get_or_insert(ErrorKind::Disconnected);
        }
        if matches!(self.current, Role::Commit | Role::Rollback)
            && connection.session.transaction.lost().is_none()
            && error.outcome() != Outcome::Unknown
        {
            connection.undo_failed(connection.reading.or(connection.deadline));
            self.failure = None;
        } else if self.is_inside {
            self.failure.get_or_insert(error.later_kind());
        }
    }
}
