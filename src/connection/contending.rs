//! A write that waits for dqlite's lock returns the pool's last connection meanwhile (`pool/contenders`).
//!
//! Only the first statement after a checkout does that: nothing tells its session from any other one yet. A deferred transaction
//! that has seen nothing begins again on the next session.

use std::time::Duration;

use crate::connection::recovery::RecoveringSession;
use crate::connection::transaction_state::Begun;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::contenders::{Contender, GLANCE, Place};
use crate::pool::driver::Session;
use crate::pool::node_pool::Lease;
use crate::pool::writers::time_to_wait;
use crate::sql::Text;
use crate::value::params::ParamsRef;

/// The wait of one statement.
pub(super) struct Contending {
    pub(super) contender: Contender,
    may_leave: bool,
    in_transaction: bool,
    /// The end of its `busy_timeout`, once it has waited elsewhere than in its final place.
    end: Deadline,
}

impl Contending {
    /// Reports whether a statement that the node has refused for the lock has only had its glance, and has left nothing behind.
    pub(super) fn repeats(&self, lease: &mut Lease) -> bool {
        let is_unchanged = match self.in_transaction {
            true => lease.has_blank_transaction(),
            false => !lease.in_transaction(),
        };
        self.contender.is_glancing()
            && is_unchanged
            && !lease.peek().is_some_and(Session::has_session_state)
    }

    /// Returns when the next attempt stops waiting at the node, if that is before its `busy_timeout` would end.
    pub(super) fn end_of_wait(&self) -> Option<Deadline> {
        match self.contender.is_glancing() {
            true => Some(self.end.min(Deadline::after(GLANCE))),
            false => Some(self.end).filter(|end| *end != Deadline::NONE),
        }
    }
}

impl RecoveringSession {
    /// Chooses where a statement waits for the lock, if it needs that. If that is aside, it has waited there, and has no session.
    #[inline]
    pub(super) fn contend(
        &mut self,
        sql: &Text<'_>,
        contending: &mut Option<Contending>,
        is_first: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        let Some(lease) = &mut self.lease else {
            return Ok(());
        };
        let Some(timeout) = lease.wait_at_node(sql) else {
            *contending = None;
            return Ok(());
        };
        let (facts, in_transaction) =
            (self.pool.backend.texts().facts(sql), lease.in_transaction());
        let own = contending.get_or_insert_with(|| Contending {
            contender: lease.contenders().enter(),
            may_leave: is_first
                && timeout > GLANCE
                && !facts.marks
                && (!in_transaction || !facts.has_several()),
            in_transaction,
            end: Deadline::NONE,
        });
        // The last attempt is the node's to refuse, so that the error is the same wherever the statement has waited.
        let may_leave = own.may_leave && own.end.min(call.deadline).leaves(3 * GLANCE);
        let may_be_surplus = own.contender.is_new() && !self.is_kept;
        let place = own.contender.choose(may_leave, lease.is_last());
        if place != Place::Aside {
            if place == Place::Glance || own.end != Deadline::NONE {
                own.end = own.end.min(Deadline::after(timeout));
            }
            return Ok(());
        }
        if in_transaction {
            // If this fails, the pool closes the session, which has the same effect.
            let _ = lease
                .session()?
                .exec(&Text::rollback(), ParamsRef::Positional(&[]), call);
            self.begun = Begun::Next;
        }
        if self.is_kept {
            own.contender.lend();
        }
        let surplus = lease.surplus().filter(|_| may_be_surplus);
        self.lease = None;
        if let Some(none_free) = surplus {
            // It waits for a connection, not yet for the lock.
            let call = self.pool.for_checkout(call, Moment::recent());
            return own
                .contender
                .wait(Deadline::NONE, &call)?
                .then_some(())
                .ok_or(none_free);
        }
        own.end = own.end.min(Deadline::after(timeout));
        let left = time_to_wait(Duration::MAX, call.deadline).saturating_sub(GLANCE);
        let (closing, latest) = (Some(&self.pool.closing), Deadline::after(left));
        (own.contender).wait(own.end.min(latest), &Call { closing, ..*call })?;
        if own.contender.has_lock_moved() {
            // It has given up its place in a queue that moves.
            own.end = Deadline::NONE;
        }
        own.may_leave &= !latest.has_passed();
        Ok(())
    }
}
