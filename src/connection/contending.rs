//! A write that waits for dqlite's lock returns the pool's last connection meanwhile (`pool/contenders`).
//!
//! Only the first statement after a checkout does that: nothing tells its session from any other one yet. A deferred transaction
//! that has seen nothing begins again on the next session.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::lock_wait::Contending;
use crate::connection::recovery::RecoveringSession;
use crate::connection::transaction_state::Begun;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::contenders::{Contender, GLANCE, Place};
use crate::pool::node_pool::Lease;
use crate::pool::writers::time_to_wait;
use crate::sql::{Dialect, Facts, Text, Writes, statements};
use crate::value::params::{BatchItem, ParamsRef};

fn has_write(script: &str) -> bool {
    let mut all = statements(script, Dialect::Sqlite).map(|one| Facts::of(one, Dialect::Sqlite));
    all.any(|facts| facts.writes == Writes::Rows || facts.locks || facts.defines)
}

impl RecoveringSession {
    /// Returns the first statement of a batch that needs the lock.
    pub(super) fn first_write(&mut self, items: &[BatchItem]) -> Option<Arc<str>> {
        let lease = self.lease.as_mut()?;
        let equals = items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql));
        let mut texts = equals.map(|equal| &equal[0].sql);
        texts
            .find(|sql| lease.wait_at_node(&Text::new(sql)).is_some())
            .cloned()
    }

    /// Follows the first call after a checkout. If that was a BEGIN or a SAVEPOINT, the next one counts as the first too.
    pub(super) fn note_opening(&mut self, sql: &Text<'_>, is_ok: bool) {
        if self.begins() {
            return;
        }
        if self.opening.take().is_some() {
            // If the call has stepped aside, the transaction is still one that the program ends by a statement.
            self.begun = Begun::No;
        } else if is_ok
            && self
                .lease
                .as_mut()
                .is_some_and(Lease::has_blank_transaction)
        {
            let facts = self.texts().facts(sql);
            if facts.is_begin() && !facts.locks && !facts.is_own {
                (self.is_unused, self.opening) = (true, Some((**sql).into()));
            }
        }
    }

    /// Records that an attempt has succeeded. A batch was only sent, and keeps its place while its results are read.
    pub(super) fn end_contending(&mut self, mut contender: Contender) {
        match self.write_of_batch {
            Some(_) => self.batch_contender.insert(contender).set_awaited(false),
            None => contender.has_won = true,
        }
    }

    /// Records that the caller waits for the next result of a batch.
    pub(super) fn await_step(&self) {
        if let Some(contender) = &self.batch_contender {
            contender.set_awaited(true);
        }
    }

    pub(super) fn end_step(&mut self, is_ok: bool, is_last: bool) {
        if let Some(contender) = &mut self.batch_contender {
            contender.has_won = is_ok;
            match is_last {
                true => self.batch_contender = None,
                false => contender.set_awaited(false),
            }
        }
    }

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
        let write = self.write_of_batch.as_deref().map(Text::new);
        let sql = write.as_ref().unwrap_or(sql);
        let Some(timeout) = lease.wait_at_node(sql) else {
            *contending = None;
            return Ok(());
        };
        let (facts, in_transaction) =
            (self.pool.backend.texts().facts(sql), lease.in_transaction());
        if facts.has_several() && contending.is_none() && !has_write(sql) {
            return Ok(());
        }
        let may_glance = write.is_none() && !facts.has_several();
        let own = contending.get_or_insert_with(|| Contending {
            contender: lease.contenders().enter(may_glance),
            may_leave: is_first && timeout > GLANCE && !(may_glance && facts.marks),
            in_transaction,
            end: Deadline::NONE,
            latest: Deadline::NONE,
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
        let left = time_to_wait(Duration::MAX, call.deadline).saturating_sub(GLANCE);
        own.latest = own.latest.min(Deadline::after(left));
        let latest = own.latest;
        if let Some(none_free) = surplus {
            // It waits for a connection, not yet for the lock.
            let call = self.pool.for_checkout(call, Moment::recent());
            if !own.contender.wait(Deadline::NONE, &call)? {
                return Err(none_free);
            }
        } else {
            own.end = own.end.min(Deadline::after(timeout));
            let closing = Some(&self.pool.closing);
            (own.contender).wait(own.end.min(latest), &Call { closing, ..*call })?;
            if own.contender.has_lock_moved() {
                // It has given up its place in a queue that moves.
                own.end = Deadline::NONE;
            }
        }
        if !latest.leaves(timeout) {
            // At the node it would wait almost until its deadline, on a connection that the others need for their last attempts.
            own.end = own.end.min(latest);
        }
        own.may_leave &= !latest.has_passed();
        Ok(())
    }
}
