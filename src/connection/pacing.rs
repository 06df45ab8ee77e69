//! Sends a batch in parts where the server would not follow PostgreSQL's rule by itself: after a failure in a transaction, only a
//! ROLLBACK or a ROLLBACK TO runs, and a COMMIT rolls back and fails.
//!
//! The engine has that rule (`engine/src/requests/gaps.c`), and gets a batch at once. Stock servers and earlier releases lack it,
//! and a commit with a receipt is several requests. There, a statement of a transaction waits for the answer that decides on it.
//!
//! On Picodata, a statement that needs its types waits for a change of the schema before it.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{Skipping, without_postgres_protocol};
use crate::pool::driver::Session;
use crate::sql::{Effect, Facts, Span, Texts};
use crate::value::params::BatchItem;

/// What a statement does to the transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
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

/// What a connection knows of a batch whose statements depend on each other.
#[derive(Debug)]
pub(super) struct Course {
    pub(super) roles: Roles,
    /// The number of results that have begun.
    pub(super) begun: usize,
    /// Whether the driver has to fail the transaction of a statement that fails.
    pub(super) fails_transaction: bool,
    pub(super) paced: Option<Box<Paced>>,
}

/// The progress of a batch that is sent in parts.
#[derive(Debug)]
pub(super) struct Paced {
    pub(super) unsent: VecDeque<BatchItem>,
    /// Those of `unsent`.
    roles: VecDeque<Role>,
    /// The number of results that the session still has.
    pub(super) sent: usize,
    /// The role of the statement whose result is read, and whether it is meant for a transaction.
    pub(super) current: Role,
    pub(super) is_inside: bool,
    /// Whether that statement was answered without the session.
    pub(super) is_local: bool,
    /// The kind of the skipped statements' errors, while the transaction has failed.
    pub(super) failure: Option<ErrorKind>,
    /// The same after a deadline, a cancel or a lost connection. A later statement could overtake the one that was sent.
    pub(super) stop: Option<ErrorKind>,
    /// Whether any error ends the batch.
    pub(super) stops_at_error: bool,
}

/// Returns the number of statements that a session without a single writer can send together.
pub(super) fn first_part(items: &[BatchItem], session: &mut dyn Session) -> usize {
    (session.picodata_texts()).map_or(items.len(), |texts| texts.first_part(items))
}

/// Sends a batch, or a part of one.
pub(super) fn start(
    items: &[BatchItem],
    stops_at_error: bool,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<()> {
    match stops_at_error {
        false => session.start_batch(items, call),
        true => (session.postgres_protocol())
            .ok_or_else(without_postgres_protocol)?
            .start_batch_until_error(items, call),
    }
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
            stops_at_error: false,
        })
    }

    /// Sends the first part of a batch, unless a statement of any part is at fault.
    pub(super) fn start(
        items: &[BatchItem],
        (roles, stops_at_error): (&Roles, bool),
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Box<Paced>> {
        session.check_batch(items, call)?;
        let mut paced = Paced::new(items, roles, false);
        paced.stops_at_error = stops_at_error;
        paced.begin_part(session.in_transaction());
        paced.sent = paced.send_part(session, call)?;
        paced.forget(paced.sent);
        Ok(paced)
    }

    pub(super) fn begin_part(&mut self, in_transaction: bool) {
        self.current = self.roles.front().copied().unwrap_or(Role::Plain);
        self.is_inside = in_transaction || self.current == Role::Begin;
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn forget(&mut self, count: usize) {
        self.unsent.drain(..count);
        self.roles.drain(..count);
    }

    /// Sends the next statements that need not wait for each other, and returns their number.
    pub(super) fn send_part(
        &mut self,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<usize> {
        let count = match session.single_writer().map(|writer| writer.skipping()) {
            _ if self.failure.is_some() => 1,
            // PostgreSQL needs no help once the transaction that was lost has ended.
            None => first_part(self.unsent.make_contiguous(), session),
            Some(Skipping::Never) if session.in_transaction() => 1,
            Some(_) => (self
                .roles
                .iter()
                .take_while(|role| !role.controls())
                .count())
            .max(1),
        };
        let (unsent, stops) = (&*self.unsent.make_contiguous(), self.stops_at_error);
        let Err(error) = start(&unsent[..count], stops, session, call) else {
            return Ok(count);
        };
        // A statement that is at fault gets its error when it is the first.
        match error.item().filter(|index| (1..count).contains(index)) {
            Some(count) => start(&unsent[..count], stops, session, call).map(|()| count),
            None => Err(error),
        }
    }
}
