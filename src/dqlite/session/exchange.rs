//! One request and its answer, behind those that were sent ahead of it.

use std::time::Duration;

use crate::dqlite::session::fit::in_utc::as_sent;
use crate::dqlite::session::others::guard::may_crash_server;
use crate::dqlite::session::others::savepoint_state::Savepoint;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::stop_state::Stake;
use crate::dqlite::session::waiting::{TAKE_LOCK, Terms};
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::PARAMS_SCHEMA_U8;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::tuple::params_schema;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::socket::Idle;
use crate::net::stream::{ResponsePattern, Submission};
use crate::pool::driver::UNUSED;
use crate::sql::{Effect, Text};
use crate::value::params::ParamsRef;

/// How long a query that is sent ahead may run on the caller's thread instead.
const LOCAL_TIME: Duration = Duration::from_millis(10);
/// A leader that the pool has not heard for this long may have been replaced: an election after a silence takes longer.
const UNHEARD: Duration = Duration::from_secs(1);

impl DqliteSession {
    /// Sends one request, after a FINALIZE for each statement that is no longer needed, and receives its answer.
    pub(super) fn converse(&mut self, request: &Request<'_>, call: &Call<'_>) -> Result<()> {
        self.converse_within(None, None, request, call)
    }

    /// Like [`converse`](Self::converse), for the request that runs `statement`, within a savepoint if there is one.
    pub(super) fn converse_within(
        &mut self,
        savepoint: Option<Savepoint>,
        statement: Option<&Statement<'_>>,
        request: &Request<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let stake = match (statement, request) {
            (Some(statement), _) => Stake::of(statement.kind),
            (
                None,
                Request::Prepare { .. }
                | Request::QuerySql { .. }
                | Request::Resume { .. }
                | Request::Leader,
            ) => Stake::Nothing,
            (None, _) => Stake::Changes,
        };
        let used = match request {
            Request::Exec { stmt, .. } | Request::Query { stmt, .. } => Some(*stmt),
            _ => None,
        };
        if let Some(end) = self.ahead.take_submitted(used) {
            return self.await_answer(end, stake, call);
        }
        self.await_stopped(call)?;
        self.check_usable()?;
        if !matches!(request, Request::Leader) {
            self.check_heard(call)?;
        }
        let dropped = self
            .statements
            .take_dropped(|prepared| Some(prepared.id) == used);
        let start = self.channel.stream.queued();
        for prepared in &dropped {
            self.channel.queue(&Request::Finalize {
                db: DB,
                stmt: prepared.id,
            })?;
        }
        let queued = match statement {
            Some(statement) => {
                let terms = self.terms_of(statement.kind, call);
                self.queue_statement(statement, request, savepoint, terms)
            }
            None if matches!(request, Request::ExecSql { .. }) => {
                let takes_lock = matches!(request, Request::ExecSql { sql: TAKE_LOCK, .. });
                let wait =
                    (!takes_lock || !self.leaves_wait_to_node(call)).then(|| self.lock_wait(call));
                self.queue_on(
                    Terms {
                        wait,
                        ..Terms::default()
                    },
                    request,
                )
            }
            None => self.channel.queue(request),
        };
        let end = match queued {
            Ok(end) => end,
            Err(error) => {
                self.channel.unqueue(start);
                self.statements.requeue_dropped(dropped);
                return Err(error);
            }
        };
        self.park_if_brief(request);
        self.savepoints.expect(savepoint);
        self.ahead.note_finalizing(dropped.len());
        if self.ahead.is_finalizing() {
            // The second of several answers would wait for the acknowledgement of the first.
            self.channel.stream.expect(ResponsePattern::Many);
        }
        self.await_answer(end, stake, call)
    }

    /// Queues the request that runs `statement`, and returns the position of its end.
    #[inline]
    pub(super) fn queue_statement(
        &mut self,
        statement: &Statement<'_>,
        request: &Request<'_>,
        savepoint: Option<Savepoint>,
        terms: Terms,
    ) -> Result<u64> {
        match savepoint {
            Some(savepoint) => self.queue_within(savepoint, statement.without_end(), request),
            None => self.queue_on(terms, request),
        }
    }

    /// Queues a request, on `terms` if the node knows of such, and returns the position of its end.
    #[inline]
    pub(super) fn queue_on(&mut self, terms: Terms, request: &Request<'_>) -> Result<u64> {
        match self.channel.is_native() {
            true => self.channel.queue_with(request, terms.extra()),
            false => self.channel.queue(request),
        }
    }

    /// Sends what is left of the request that ends at `end`, and receives its answer.
    fn await_answer(&mut self, end: u64, stake: Stake, call: &Call<'_>) -> Result<()> {
        self.channel.repeat();
        let answered = (self.channel.flush(call)).and_then(|()| self.receive(call));
        let answered = answered.or_else(|error| self.stop_or_break(error, stake, end, call));
        self.channel.stream.expect(ResponsePattern::One);
        answered
    }

    /// Waits for a word from a node that has not been heard for a while. If its machine is gone, the statement is then `NotSent`
    /// and is retried, instead of `Unknown`.
    #[inline]
    pub(super) fn check_heard(&mut self, call: &Call<'_>) -> Result<()> {
        if self.channel.stream.is_unheard_for(UNHEARD) && !self.channel.has_unanswered() {
            // A node that no longer leads refuses the statement, which is a proof as well.
            let end = self.channel.queue(&Request::Leader)?;
            let answered = self.await_answer(end, Stake::Nothing, call);
            answered.map_err(|error| error.with_outcome(Outcome::NotSent))?;
        }
        Ok(())
    }

    /// Fails, and breaks the session, if a request must not be sent now.
    ///
    /// If part of an earlier answer has not been read, it would be taken for the next answer. If the server closed the
    /// connection while it was idle, the request would be lost, and its outcome could not be determined.
    pub(super) fn check_usable(&mut self) -> Result<()> {
        let now = Moment::recent();
        let problem = if !self.is_idle() {
            "the connection can no longer be used: an earlier response was not read completely, or the server sent more \
             than was requested"
        } else if self.was_closed(now) {
            "the server has closed the connection since it was last used"
        } else {
            self.used = now;
            return Ok(());
        };
        self.channel.set_broken();
        Err(Error::new(ErrorKind::Disconnected, problem))
    }

    /// Reports whether the server closed the connection while it was idle. The pool checks the connections that it
    /// hands out, but a program may keep one for long.
    fn was_closed(&mut self, now: Moment) -> bool {
        now.since(self.used) >= UNUSED && self.channel.idle() == Idle::Closed
    }

    /// Checks the connection for the pool. After a local read, the check of its socket waits for the next request.
    pub(super) fn idle_channel(&mut self) -> Idle {
        match !self.channel.is_broken() && self.channel.stream.defer_idle_check() {
            true => Idle::Ready,
            false => self.channel.idle(),
        }
    }

    /// Reports whether no request is in progress and nothing has arrived unasked.
    pub(super) fn is_idle(&self) -> bool {
        let is_reading = self.reading.is_open() || !self.steps.is_empty();
        let is_owed = self.ahead.has_submitted() || self.stop.is_asked();
        !is_reading && !is_owed && self.channel.stream.unread().is_empty()
    }

    /// Receives the answer to a request, after those to FINALIZE.
    pub(super) fn receive(&mut self, call: &Call<'_>) -> Result<()> {
        while self.ahead.is_finalizing() {
            self.channel.receive(call)?;
            self.ahead.note_finalized();
            if !self.channel.is_acknowledgement() {
                // A statement that the server no longer knows need not be finalized.
                let error = self.logger.shown(&self.channel.unexpected("EMPTY"));
                self.logger.debug(format_args!(
                    "{}: dropping a statement: {error}",
                    self.address
                ));
            }
        }
        if self.savepoints.is_unanswered() {
            self.receive_savepoint(call)?;
        }
        self.channel.receive(call)
    }

    /// See [`Session::submit`](crate::pool::driver::Session::submit). Without a call, only the local replica is asked.
    pub(super) fn send_ahead(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: Option<&Call<'_>>,
    ) -> Option<Submission> {
        self.channel.note_statement(sql, 1);
        // Only the call itself can go on with another connection, or say that it rests.
        if self.channel.is_broken()
            || self.channel.seat.is_some()
            || self.proof.is_needed(self.transaction.is_open())
            || !self.is_idle()
            || self.ahead.is_finalizing()
            || self.has_old_schema()
        {
            return None;
        }
        let sql = self.native(sql).ok()?;
        self.check_plain(&sql, params).ok()?;
        if !self.is_known_to_fit(&sql, params) {
            return None;
        }
        let sql = match self.rewrites(params) {
            true => as_sent(self.channel.offsets, params, |sent| {
                self.rewritten_at_once(sql, sent)
            })?,
            false => sql,
        };
        let prepared = self.statements.get(&sql).copied()?;
        let kind = prepared.kind;
        let statement = Statement::new(sql, kind, Some(&prepared), params, &self.texts).ok()?;
        let is_native = self.channel.is_native();
        let is_alone = !is_native && kind.may_fail_partly() && self.may_autocommit();
        let savepoint = match is_alone && self.abilities.needs_savepoints()? {
            true => Some(Savepoint::alone(kind, self.savepoints.traits()?)),
            false => None,
        };
        let asks_first = params_schema(params.len()) != PARAMS_SCHEMA_U8
            || kind.facts.returning && self.abilities.has_returning() != Some(true)
            || !self.is_harmless(kind)
            || self.setup.has_attached()
            || self.may_need_settings(kind)
            || !is_native && kind.has_counts() && may_crash_server(params) && !self.tables.needs_no_guard(prepared.id)
            || self.would_open_reader(&statement)
            // Before the end of a transaction, the connection is checked.
            || kind.facts.effect == Effect::End;
        // The call itself must find that a connection is closed, because it knows of the transaction that is lost.
        let now = Moment::recent();
        if asks_first || call.is_some() && self.was_closed(now) {
            return None;
        }
        let sent = statement.bind(params, |params| {
            let request = statement.request(kind.rows, params);
            if self.read_locally(
                &statement,
                &request,
                &Call::until(Deadline::after(LOCAL_TIME)),
            ) {
                return Ok(Some(Submission::Answered));
            }
            let Some(call) = call.filter(|_| !self.channel.stream.is_unheard_for(UNHEARD)) else {
                return Ok(None);
            };
            let end =
                self.queue_statement(&statement, &request, savepoint, self.terms_of(kind, call))?;
            self.park_if_brief(&request);
            self.used = now;
            self.savepoints.expect(savepoint);
            self.ahead.note_submitted(prepared.id, end);
            Ok(Some(self.channel.submit()))
        });
        // The call itself reports an error in the parameters.
        sent.ok()?
    }
}
