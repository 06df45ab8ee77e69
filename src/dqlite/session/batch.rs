//! Batches of a session: many requests in one write, and their answers in order.
//!
//! If the savepoint of a write must wait for its answer, so do the statements behind it. The batch is then sent in parts.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::SQLITE_ERROR;
use crate::dqlite::session::fit::in_utc::items_as_sent;
use crate::dqlite::session::kind::{Kind, is_conditional};
use crate::dqlite::session::others::savepoint_state::{Savepoint, SchemaTraits};
use crate::dqlite::session::pending::Step;
use crate::dqlite::session::statements::{Statement, one_statement};
use crate::dqlite::session::stop_state::Stake;
use crate::dqlite::session::waiting::{Place, TAKE_LOCK};
use crate::dqlite::session::{DB, DqliteSession, own};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::stream::ResponsePattern;
use crate::pool::driver::{BatchStep, ExecResult};
use crate::sql::Effect;
use crate::value::params::{BatchItem, Params, ParamsRef, check_count};

impl DqliteSession {
    /// Calls `then` with the statements in the form in which the node gets them.
    pub(super) fn with_adapted(
        &mut self,
        items: &[BatchItem],
        call: &Call<'_>,
        then: impl FnOnce(&mut Self, &[BatchItem]) -> Result<()>,
    ) -> Result<()> {
        let items = self.native_items(items)?;
        let items = self.answered_items(&items);
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        let (mut rewrites, mut may_misfit) = (false, false);
        for (index, item) in items.iter().enumerate() {
            let checked = (item.params).with_values(|params| {
                may_misfit |= self.may_misfit(params);
                self.check_plain(&item.sql, params)
                    .map(|()| self.rewrites(params))
            });
            rewrites |= checked.map_err(|error| error.with_item(index))?;
        }
        if may_misfit {
            self.check_fit_of(&items, call)?;
        }
        if !rewrites {
            return then(self, &items);
        }
        let items = items_as_sent(self.channel.offsets, &items)?;
        let items = self.rewritten_items(&items, call)?;
        then(self, &items)
    }

    /// Sends all statements of a batch at once. Those that are not prepared yet are prepared in a round trip before.
    pub(super) fn begin_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        let kinds = self.prepare_and_check(items, call)?;
        if kinds.iter().any(|(_, kind)| self.may_need_settings(*kind)) {
            self.send_settings(call)?;
        }
        if self.needs_lock_first(&kinds) {
            self.take_lock(call)?;
            // Its answer may have come after a cancel.
            self.await_stopped(call)?;
        }
        let savepoints = self.savepoints_of(kinds.iter().copied(), call)?;
        let (part, rest) = kinds.split_at(savepoints.len());
        if !rest.is_empty() {
            // A fault in any statement keeps all from being sent.
            self.check_requests(&kinds)?;
        }
        self.send_part(part, savepoints, call)?;
        let owned = |(item, kind): &(&BatchItem, Kind)| (BatchItem::clone(item), *kind);
        self.steps.replace_unsent(rest.iter().map(owned).collect());
        Ok(())
    }

    /// Reports whether the open transaction has to have the write lock before a batch is sent: so that the batch waits as a whole,
    /// or so that it commits no transaction of which a write was refused.
    fn needs_lock_first(&self, items: &[(&BatchItem, Kind)]) -> bool {
        if !self.transaction.is_open() || self.transaction.holds_lock() {
            return false;
        }
        let kinds = || items.iter().map(|(_, kind)| *kind);
        let writes = |kind: Kind| kind.has_counts() || kind.facts.defines;
        let first = kinds().find(|kind| kind.takes_snapshot || kind.facts.effect == Effect::End);
        let spans = self.spans_of(kinds());
        let open = spans.iter().rfind(|span| span.begin.is_none());
        let is_native = self.channel.is_native();
        let may_do_without =
            is_native && (items.iter()).all(|(item, kind)| is_conditional(&item.sql, &kind.facts));
        self.transaction.is_blank() && first.is_some_and(writes) && !may_do_without
            || is_native && open.is_some_and(|span| kinds().take(span.commit).any(writes))
    }

    /// See [`check_batch`](crate::pool::driver::Session::check_batch).
    pub(super) fn find_fault(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        let kinds = self.prepare_and_check(items, call)?;
        self.channel.stream.expect(ResponsePattern::One);
        self.check_requests(&kinds)
    }

    /// Prepares the statements, checks their values, and returns each with its kind.
    fn prepare_and_check<'a>(
        &mut self,
        items: &'a [BatchItem],
        call: &Call<'_>,
    ) -> Result<Vec<(&'a BatchItem, Kind)>> {
        let mut kinds: Vec<(&BatchItem, Kind)> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            let kind = match kinds.last() {
                // Many batches repeat a single statement.
                Some((before, kind)) if Arc::ptr_eq(&before.sql, &item.sql) => *kind,
                _ => self
                    .kind_of(&item.sql)
                    .and_then(|kind| one_statement(&item.sql, kind).map(|()| kind))
                    .map_err(|error| error.with_item(index))?,
            };
            kinds.push((item, kind));
        }
        for (_, kind) in &kinds {
            self.setup.note_sent(&kind.facts);
        }
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        self.check_usable()?;
        self.check_heard(call)?;
        if self.prepare_batch(&kinds, call)? {
            self.catch_up(call)?;
            self.prepare_batch(&kinds, call)?;
        }
        for (index, (item, kind)) in kinds.iter().enumerate() {
            self.check_support(*kind, item.params.len(), call)
                .and_then(|()| {
                    item.params.with_values(|params| {
                        let statement = self.statement_of(item, *kind, false, params)?;
                        self.check_values(&statement, params, call)
                    })
                })
                .map_err(|error| error.with_item(index))?;
        }
        Ok(kinds)
    }

    /// Writes the request of each statement, and sends none.
    fn check_requests(&mut self, kinds: &[(&BatchItem, Kind)]) -> Result<()> {
        let start = self.channel.stream.queued();
        let queued = self.queue_batch(kinds, vec![None; kinds.len()], Deadline::NONE);
        self.channel.unqueue(start);
        self.steps.withdraw();
        queued
    }

    /// Takes the write lock for the open transaction, so that a batch can wait for it as a whole, before any of it is sent.
    ///
    /// BEGIN IMMEDIATE takes the lock, and only then finds that a transaction is open, which keeps it (`sqlite3BeginTransaction`).
    #[cold]
    pub(super) fn take_lock(&mut self, call: &Call<'_>) -> Result<()> {
        self.converse(&own::request(TAKE_LOCK, &[]), call)
            .map_err(as_not_sent)?;
        if !self.channel.is_failure() {
            // The end of a transaction that a savepoint has opened is not always noticed.
            return self.end_by_rollback(call).map(drop).map_err(as_not_sent);
        }
        let error = self.channel.unexpected("RESULT");
        if self.channel.is_broken() || error.kind() == ErrorKind::NotLeader || error.ends_call() {
            return Err(as_not_sent(error));
        }
        // The statements report any other error themselves.
        self.transaction
            .note_snapshot(error.kind() != ErrorKind::Busy);
        if error.kind() == ErrorKind::Busy {
            Err(error)
        } else {
            Ok(())
        }
    }

    /// Sends the next part of a batch. After an error, its first statement is dropped.
    #[cold]
    fn send_next_part(&mut self, call: &Call<'_>) -> Result<()> {
        let mut unsent = self.steps.replace_unsent(VecDeque::new());
        let mut send = |unsent: &VecDeque<(BatchItem, Kind)>| {
            call.check()?;
            let kinds = || unsent.iter().map(|(item, kind)| (item, *kind));
            let savepoints = self.savepoints_of(kinds(), call)?;
            let part: Vec<_> = kinds().take(savepoints.len()).collect();
            self.send_part(&part, savepoints, call).map(|()| part.len())
        };
        let sent = send(&unsent);
        unsent.drain(..*sent.as_ref().unwrap_or(&1));
        self.steps.replace_unsent(unsent);
        sent.map(drop)
    }

    fn send_part(
        &mut self,
        kinds: &[(&BatchItem, Kind)],
        savepoints: Vec<Option<Savepoint>>,
        call: &Call<'_>,
    ) -> Result<()> {
        // Nothing of it has been requested yet, so nothing may have arrived.
        self.check_usable()?;
        let start = self.channel.stream.queued();
        if let Err(error) = self.queue_batch(kinds, savepoints, call.deadline) {
            self.channel.unqueue(start);
            self.steps.withdraw();
            return Err(error);
        }
        let Some(first) = self.steps.iter().next().map(|step| step.end) else {
            return Ok(());
        };
        self.channel.stream.expect(ResponsePattern::Many);
        match self.channel.flush_some() {
            // Some statements may have been sent. Each one reports its own outcome.
            Err(error) if self.channel.outcome(first) == Outcome::NotSent => {
                self.steps.withdraw();
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Returns the savepoint around each statement that needs one: a write that the server may commit by itself. Ends
    /// with the last statement that can be sent now.
    fn savepoints_of<'a>(
        &mut self,
        items: impl Iterator<Item = (&'a BatchItem, Kind)>,
        call: &Call<'_>,
    ) -> Result<Vec<Option<Savepoint>>> {
        let mut autocommits = self.may_autocommit();
        let mut savepoints = Vec::new();
        let mut has_other_schema = false;
        for (item, kind) in items {
            let is_needed = autocommits && kind.may_fail_partly() && self.wraps_writes(call)?;
            let traits = match is_needed && !has_other_schema {
                true => self.schema_traits(call)?,
                false => SchemaTraits::UNKNOWN,
            };
            let savepoint = is_needed.then(|| Savepoint::in_batch(&item.sql, kind, traits));
            savepoints.push(savepoint);
            if savepoint.is_some_and(Savepoint::awaits_answer) {
                break;
            }
            has_other_schema |= kind.facts.defines;
            match kind.facts.effect {
                // A BEGIN that takes the lock may be refused, and the next statements run nevertheless.
                Effect::Begin => autocommits &= kind.facts.locks,
                Effect::End => autocommits = true,
                _ => {}
            }
        }
        Ok(savepoints)
    }

    pub(super) fn kind_of(&mut self, sql: &str) -> Result<Kind> {
        match self.statements.get(sql) {
            Some(prepared) => Ok(prepared.kind),
            None => Kind::of(sql, self.texts.facts_of(sql)),
        }
    }

    /// Returns a statement of a batch, with what the server has prepared for it by now, unless that `is_outdated`.
    pub(super) fn statement_of<'a>(
        &mut self,
        item: &'a BatchItem,
        kind: Kind,
        is_outdated: bool,
        params: ParamsRef<'_>,
    ) -> Result<Statement<'a>> {
        let prepared = self.statements.get(&item.sql).filter(|_| !is_outdated);
        Statement::new((&*item.sql).into(), kind, prepared, params, &self.texts)
    }

    /// Receives the answer to the next statement.
    pub(super) fn next_answer(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        if self.steps.is_empty()
            && self.steps.has_unsent()
            && let Err(error) = self.send_next_part(call)
        {
            return Some(Err(error));
        }
        let step = self.steps.pop()?;
        self.writes = step.kind.facts.writes;
        let taken =
            (self.take_step(&step, call)).or_else(|error| self.follow_failure(&step, error));
        self.steps.note_answered();
        self.written = match taken {
            Ok(BatchStep::Done(result)) => {
                // The columns belong to the previous statement.
                self.reading.clear();
                result
            }
            _ => ExecResult::default(),
        };
        if self.steps.is_empty() && !self.reading.is_open() {
            self.channel.stream.expect(ResponsePattern::One);
        }
        Some(taken)
    }

    /// Follows a node that reports no transaction with the failure of a statement. Returns the result of that statement.
    #[cold]
    fn follow_failure(&mut self, step: &Step, error: Error) -> Result<BatchStep> {
        if self.channel.in_transaction() != Some(false) {
            return Err(error);
        }
        let is_answer = error.code().is_some()
            && error.outcome() == Outcome::Rejected
            && error.kind() != ErrorKind::NotLeader;
        if step.ends && is_answer && self.transaction.is_open() && !self.transaction.is_aborted() {
            self.apply(Kind::COMMIT);
            // An earlier error has done its work.
            if step.kind.facts.is_rollback() && error.code() == Some(SQLITE_ERROR) {
                return Ok(BatchStep::Done(ExecResult::default()));
            }
        } else if error.kind() == ErrorKind::Busy {
            // The node has rolled back a transaction that the batch has begun, and would have committed.
            self.lose_transaction();
        }
        Err(error)
    }

    /// Prepares the statements of a batch that are not prepared yet, in one round trip. Returns true if some of them
    /// failed but may succeed once the server has caught up.
    fn prepare_batch(&mut self, items: &[(&BatchItem, Kind)], call: &Call<'_>) -> Result<bool> {
        let mut missing: Vec<(&str, Kind)> = Vec::new();
        // Many batches repeat a single statement.
        let equals = items.chunk_by(|(one, _), (next, _)| Arc::ptr_eq(&one.sql, &next.sql));
        for (item, kind) in equals.filter_map(<[_]>::first) {
            let text = &*item.sql;
            if kind.is_preparable()
                && self.statements.get(text).is_none()
                && !missing.iter().any(|(other, _)| *other == text)
            {
                missing.push((text, *kind));
            }
        }
        // More statements than fit would evict each other before they are run.
        if missing.is_empty() || missing.len() > self.statements.size() {
            return Ok(false);
        }
        // Statements that were evicted since the last batch are not a part of this one.
        let dropped = self.statements.take_dropped(|_| false);
        for prepared in &dropped {
            self.channel.queue(&Request::Finalize {
                db: DB,
                stmt: prepared.id,
            })?;
        }
        self.ahead.note_finalizing(dropped.len());
        for (sql, _) in &missing {
            self.channel.queue(&Request::Prepare {
                db: u64::from(DB),
                sql,
                schema: self.abilities.prepare_schema(),
            })?;
        }
        self.channel.stream.expect(ResponsePattern::Many);
        let mut may_lag_behind = false;
        for (sql, kind) in missing {
            (self.receive(call))
                .or_else(|error| self.stop_or_break(error, Stake::Nothing, 0, call))
                .map_err(|error| error.with_outcome(Outcome::NotSent))?;
            if let Err(error) = self.take_prepared(sql, kind) {
                if self.channel.is_broken() || error.kind() == ErrorKind::NotLeader {
                    return Err(as_not_sent(error));
                }
                if self.channel.is_native() {
                    continue;
                }
                if self.is_unknown_schema(&error) {
                    self.abilities.note_schema_refused();
                } else {
                    may_lag_behind |= self.may_lag_behind(&error);
                }
                // The statement is run as a text, because an earlier one of the batch may make it valid.
            }
        }
        Ok(may_lag_behind)
    }

    fn queue_batch(
        &mut self,
        items: &[(&BatchItem, Kind)],
        savepoints: Vec<Option<Savepoint>>,
        deadline: Deadline,
    ) -> Result<()> {
        let (mut has_other_columns, mut changes_schema) = (false, self.schema.has_uncommitted());
        let terms = self.terms_of_batch(items.iter().map(|(_, kind)| *kind), deadline);
        let all = items.iter().zip(savepoints).zip(terms);
        for (index, (((item, kind), savepoint), terms)) in all.enumerate() {
            if kind.facts.is_empty() {
                check_count(0, item.params.len()).map_err(|error| error.with_item(index))?;
                self.steps.push(Step {
                    end: self.channel.stream.queued(),
                    kind: *kind,
                    statement: None,
                    write: None,
                    savepoint: None,
                    ends: false,
                });
                continue;
            }
            // What was prepared before the change would return the old columns.
            let is_outdated = has_other_columns && kind.rows;
            let may_undo = matches!(kind.facts.effect, Effect::RollbackTo | Effect::End);
            changes_schema |= kind.facts.defines;
            has_other_columns |= kind.facts.redefines || may_undo && changes_schema;
            let queued = item.params.with_values(|params| {
                let statement = self.statement_of(item, *kind, is_outdated, params)?;
                let end = statement.bind(params, |params| {
                    let request = statement.request(kind.rows, params);
                    self.queue_statement(&statement, &request, savepoint, terms)
                })?;
                Ok((end, statement.id))
            });
            let (end, statement) = queued.map_err(|error| error.with_item(index))?;
            self.steps.push(Step {
                end,
                kind: *kind,
                statement,
                write: kind.may_fail_partly().then(|| Arc::clone(&item.sql)),
                savepoint,
                ends: kind.facts.effect == Effect::End || terms.place == Place::CommitsWhole,
            });
        }
        Ok(())
    }

    fn take_step(&mut self, step: &Step, call: &Call<'_>) -> Result<BatchStep> {
        if step.kind.facts.is_empty() {
            return Ok(BatchStep::Done(ExecResult::default()));
        }
        // The last answer arrives like the one before it, whose acknowledgement it may wait for.
        if !self.steps.is_empty() {
            self.expect_steps();
        }
        self.savepoints.expect(step.savepoint);
        (self.stop.check())
            .and_then(|()| self.receive(call))
            .or_else(|error| {
                self.schema.note_unanswered(step.kind);
                let kinds = self.steps.iter().map(|later| later.kind).chain([step.kind]);
                let stake = self.stop.stake_of_batch(kinds);
                self.stop_or_break(error, stake, step.end, call)
            })
            .inspect_err(|_| {
                if self.channel.is_broken() {
                    self.give_up();
                }
            })?;
        if let Some(sql) = &step.write {
            self.conclude_write(sql, step.kind, call)?;
        }
        if step.kind.rows {
            self.begin_rows(step.kind, step.statement)?;
            return Ok(BatchStep::Rows);
        }
        self.take_result(step.kind).map(BatchStep::Done)
    }
}
