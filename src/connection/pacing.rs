//! Sends a batch in parts where the server would not follow PostgreSQL's rule by itself: after a failure in a transaction, only a
//! ROLLBACK or a ROLLBACK TO runs, and a COMMIT rolls back and fails.
//!
//! The engine has that rule (`engine/src/requests/gaps.c`), and gets a batch at once. Stock servers and earlier releases lack it,
//! and a commit with a receipt is several requests. There, a statement of a transaction waits for the answer that decides on it.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::connection::Connection;
use crate::connection::skipped::next_step;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::Skipping;
use crate::pool::driver::{BatchStep, ExecResult, Session};
use crate::sql::{Effect, Facts, Span, Text, Texts};
use crate::value::params::BatchItem;

const NOT_RUN: &str =
    "an earlier statement of the batch has failed in its transaction, so this one was not run";

/// What a statement does to the transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Empty,
    Plain,
    /// BEGIN or SAVEPOINT.
    Begin,
    /// A RELEASE that is not known to commit.
    Release,
    RollbackTo,
    Rollback,
    Commit,
}

impl Role {
    fn of(facts: &Facts) -> Role {
        match facts.effect {
            _ if facts.is_empty() => Role::Empty,
            Effect::None => Role::Plain,
            Effect::Begin | Effect::Savepoint => Role::Begin,
            Effect::Release => Role::Release,
            Effect::RollbackTo => Role::RollbackTo,
            Effect::End if facts.is_rollback() => Role::Rollback,
            Effect::End => Role::Commit,
        }
    }

    fn controls(self) -> bool {
        !matches!(self, Role::Empty | Role::Plain)
    }
}

/// The roles of the statements of a batch.
#[derive(Debug, Default)]
pub(super) struct Roles {
    /// Empty if no statement controls a transaction.
    all: Vec<Role>,
    /// Whether a transaction from before the batch may be committed by a request that cannot have the node roll it back: the
    /// first one, or the RELEASE of a savepoint from before.
    has_bare_commit: bool,
}

impl Roles {
    /// `open` is as for [`Span::all`].
    pub(super) fn of(items: &[BatchItem], texts: &Texts, open: Option<bool>) -> Roles {
        // Many batches repeat one statement, which is looked up once.
        let equals = || items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql));
        if equals().all(|equal| texts.facts_of(&equal[0].sql).effect == Effect::None) {
            return Roles::default();
        }
        let facts = || {
            equals()
                .flat_map(|equal| std::iter::repeat_n(texts.facts_of(&equal[0].sql), equal.len()))
        };
        let mut all: Vec<_> = facts().map(|facts| Role::of(&facts)).collect();
        let first = all.iter().position(|role| *role != Role::Empty);
        let mut has_bare_commit = false;
        for span in Span::all(facts(), open) {
            let role = &mut all[span.commit];
            match span.begin {
                Some(_) => *role = Role::Commit,
                None => has_bare_commit |= *role == Role::Release || Some(span.commit) == first,
            }
        }
        Roles {
            all,
            has_bare_commit,
        }
    }

    /// Reports whether the success of this statement undoes an earlier failure.
    pub(super) fn rolls_back_to(&self, index: usize) -> bool {
        self.all.get(index) == Some(&Role::RollbackTo)
    }

    /// Reports whether a statement can run in a transaction that is lost.
    pub(super) fn has_rollback(&self) -> bool {
        self.all.contains(&Role::Rollback)
    }

    /// Reports whether a statement has an effect on a transaction that has failed.
    pub(super) fn has_way_out(&self) -> bool {
        let is_one = |role: &Role| matches!(role, Role::RollbackTo | Role::Rollback | Role::Commit);
        self.all.iter().any(is_one)
    }

    /// Reports whether the batch has to be sent in parts. `guards` says that no statement may run behind one that fails in the
    /// open transaction.
    pub(super) fn need_parts(&self, session: &mut dyn Session, guards: bool) -> bool {
        match session.single_writer().map(|writer| writer.skipping()) {
            None => false,
            Some(Skipping::Always) => self.has_bare_commit,
            Some(Skipping::UpToControl) => !self.all.is_empty(),
            Some(Skipping::Never) => !self.all.is_empty() || guards && session.in_transaction(),
        }
    }
}

/// The progress of a batch that is sent in parts.
#[derive(Debug)]
pub(super) struct Paced {
    unsent: VecDeque<BatchItem>,
    /// Those of `unsent`.
    roles: VecDeque<Role>,
    /// The number of results that the session still has.
    sent: usize,
    /// The role of the statement whose result is read, and whether it is meant for a transaction.
    current: Role,
    is_inside: bool,
    /// Whether that statement was answered without the session.
    is_local: bool,
    /// The kind of the skipped statements' errors, while the transaction has failed.
    failure: Option<ErrorKind>,
    /// The same after a deadline, a cancel or a lost connection. A later statement could overtake the one that was sent.
    stop: Option<ErrorKind>,
}

impl Paced {
    pub(super) fn new(items: &[BatchItem], roles: &Roles, has_failed: bool) -> Box<Paced> {
        let mut roles = VecDeque::from(roles.all.clone());
        roles.resize(items.len(), Role::Plain);
        Box::new(Paced {
            unsent: items.iter().cloned().collect(),
            roles,
            sent: 0,
            current: Role::Plain,
            is_inside: false,
            is_local: false,
            failure: has_failed.then_some(ErrorKind::Database),
            stop: None,
        })
    }

    /// Sends the first part of a batch, unless a statement of any part is at fault.
    pub(super) fn start(
        items: &[BatchItem],
        roles: &Roles,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Box<Paced>> {
        session.check_batch(items, call)?;
        let mut paced = Paced::new(items, roles, false);
        paced.begin_part(session.in_transaction());
        paced.sent = paced.send_part(session, call)?;
        paced.forget(paced.sent);
        Ok(paced)
    }

    fn begin_part(&mut self, in_transaction: bool) {
        self.current = self.roles.front().copied().unwrap_or(Role::Plain);
        self.is_inside = in_transaction || self.current == Role::Begin;
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Returns the result of the next statement.
    pub(super) fn next_step(&mut self, connection: &mut Connection) -> Result<BatchStep> {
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
        let step = connection.read(next_step)?;
        if matches!(self.current, Role::RollbackTo | Role::Rollback) {
            self.failure = None;
        }
        Ok(step)
    }

    fn forget(&mut self, count: usize) {
        self.unsent.drain(..count);
        self.roles.drain(..count);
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

    /// Sends the next statements that need not wait for each other, and returns their number.
    fn send_part(&mut self, session: &mut dyn Session, call: &Call<'_>) -> Result<usize> {
        let count = match session.single_writer().map(|writer| writer.skipping()) {
            _ if self.failure.is_some() => 1,
            // PostgreSQL needs no help once the transaction that was lost has ended.
            None => self.unsent.len(),
            Some(Skipping::Never) if session.in_transaction() => 1,
            Some(_) => (self
                .roles
                .iter()
                .take_while(|role| !role.controls())
                .count())
            .max(1),
        };
        let unsent = &*self.unsent.make_contiguous();
        let Err(error) = session.start_batch(&unsent[..count], call) else {
            return Ok(count);
        };
        // A statement that is at fault gets its error when it is the first.
        match error.item().filter(|index| (1..count).contains(index)) {
            Some(count) => session.start_batch(&unsent[..count], call).map(|()| count),
            None => Err(error),
        }
    }

    /// Records that the current statement has failed, and rolls back if it was to end its transaction.
    pub(super) fn note_failed(&mut self, connection: &mut Connection, error: &Error) {
        if error.ends_call() {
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
