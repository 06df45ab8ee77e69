//! Runs a statement: prepares it, and does so again if the server finds it outdated.
//! A statement can also be sent ahead of the call that runs it, so that the caller can wait for the response elsewhere.

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::Idle;
use crate::net::stream::{ResponsePattern, Submission};
use crate::pool::driver::{ExecResult, Session};
use crate::postgres::error::{Cause, Failure, placed};
use crate::postgres::kind::Kind;
use crate::postgres::message;
use crate::postgres::response::{Progress, Response, TO_QUERY};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::prepare::{RELEASE, SAVEPOINT};
use crate::postgres::statements::{Prepared, RowShape, StatementParams, for_server};
use crate::sql::{Effect, Text};
use crate::value::params::ParamsRef;

/// A statement that has been sent: how it was prepared, and the first row or the end of its response. That stays with the
/// caller, since it is too large to be passed from function to function.
pub(crate) type Started = (Arc<Prepared>, Progress);

/// One statement that a call runs.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) sql: &'a Text<'a>,
    pub(crate) given: StatementParams<'a>,
    /// Whether the caller reads only the first row.
    pub(crate) wants_first_row: bool,
}

/// How a statement gets to the server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sending {
    Plain,
    /// See `trust`.
    Checked,
    /// It was sent ahead, and the response is its own.
    Done,
}

impl<'a> Run<'a> {
    pub(crate) fn new(sql: &'a Text<'a>, given: StatementParams<'a>) -> Self {
        Run {
            sql,
            given,
            wants_first_row: false,
        }
    }
}

impl PostgresSession {
    /// Runs a text of one statement, and discards its rows. `known` is what the session has prepared for it.
    pub(crate) fn run_to_end(
        &mut self,
        run: &Run<'_>,
        known: Option<Arc<Prepared>>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let mut response = Response::new(&[], 0);
        let (prepared, first) = self.run(run, known, &mut response, call)?;
        let count = match first {
            Progress::End(count) => count,
            Progress::Row(_) | Progress::Wait => {
                let finished = self.finish(&mut response, call);
                finished.map_err(|failure| self.error_of(run.sql, &prepared, failure))?
            }
        };
        let done = self.completed(&prepared.kind, &response, count)?;
        Ok(match run.given {
            StatementParams::Values(_) => done,
            // The crate `postgres` returns the count of any command tag.
            #[cfg(feature = "postgres")]
            StatementParams::Own(_) => ExecResult {
                rows_affected: count,
                ..done
            },
        })
    }

    /// Runs a text of one statement, and begins to read its rows.
    #[inline]
    pub(crate) fn run_for_rows(
        &mut self,
        run: &Run<'_>,
        known: Option<Arc<Prepared>>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        let mut response = Response::new(&[], 0);
        let (prepared, first) = self.run(run, known, &mut response, call)?;
        self.begin_rows(prepared.shape.clone(), &prepared.kind, response, first)?;
        if self.reading.is_open() {
            self.reading.plain_read = prepared.plain_read.clone();
        }
        Ok(prepared)
    }

    /// Begins to read the rows of a response, which has been read up to `first`.
    #[inline(always)]
    pub(super) fn begin_rows(
        &mut self,
        mut shape: RowShape,
        kind: &Kind,
        response: Response,
        first: Progress,
    ) -> Result<()> {
        self.add_zone(&mut shape);
        let Progress::End(count) = first else {
            self.reading.begin(shape, response, kind);
            return Ok(());
        };
        self.written = self.completed(kind, &response, count)?;
        // psycopg counts the rows of CREATE TABLE AS, whose command tag is that of a query.
        if self.options.has_own_types && shape.columns.is_empty() {
            self.written.rows_affected = count;
        }
        self.reading.begin_ended(shape, kind, self.written);
        Ok(())
    }

    /// See [`Columns::session_zone`](crate::value::row::Columns::session_zone).
    #[inline]
    pub(super) fn add_zone(&self, shape: &mut RowShape) {
        if self.options.has_own_types {
            shape.columns.set_session_zone(&self.channel.settings.zone);
        }
    }

    /// Runs a text of one statement, up to its first row or its end.
    #[inline]
    fn run(
        &mut self,
        run: &Run<'_>,
        known: Option<Arc<Prepared>>,
        response: &mut Response,
        call: &Call<'_>,
    ) -> Result<Started> {
        if self.is_picodata() && self.submitted.is_none() && self.misses_own_writes(run.sql) {
            self.await_own_writes(run.sql, call)?;
        }
        let mut started = self.run_once(run, known, response, call);
        if (started.as_ref()).is_err_and(|error| error.kind() == ErrorKind::Busy) {
            self.retry_refused(&mut started, run, response, call);
        }
        self.end_trial(started.is_ok());
        if self.is_picodata()
            && let Ok((prepared, Progress::End(count))) = &started
        {
            self.note_success(run.sql, &prepared.kind, *count, call);
        }
        started
    }

    /// Runs a text. Retries it once if the server found the prepared statement outdated and cannot have run it.
    pub(crate) fn run_once(
        &mut self,
        run: &Run<'_>,
        known: Option<Arc<Prepared>>,
        response: &mut Response,
        call: &Call<'_>,
    ) -> Result<Started> {
        let Run { sql, given, .. } = *run;
        let is_sent = self.submitted.is_some();
        let (mut prepared, was_known) = match (self.submitted.take(), known) {
            (Some((prepared, sent)), _) => {
                *response = sent;
                (prepared, false)
            }
            (None, Some(known)) if self.doubts_strings(&known, given.values()) => {
                self.forget_if_young(sql, 1);
                (self.look_up(sql, given.values(), call)?, false)
            }
            (None, Some(known)) if !self.must_check_types(&known, given.values()) => {
                known.note_reused();
                (self.serving(sql, known, given.values(), call)?, true)
            }
            (None, _) => {
                self.statements.remove(sql);
                (self.look_up(sql, given.values(), call)?, false)
            }
        };
        if !is_sent && self.is_picodata() && self.may_lack_leader(sql, &prepared.kind) {
            self.wait_for_leader(call)?;
        }
        if !is_sent && prepared.kind.inserts_in_block {
            if was_known {
                prepared = self.with_current_tier(sql, prepared, given.values(), call)?;
            }
            self.check_tier(&prepared, call)?;
        }
        if !is_sent && !self.is_past_gate(sql, &prepared.kind, Some(&prepared)) {
            self.pass_gate(run, &prepared.kind, Some(&prepared), call)?;
        }
        if !is_sent && self.would_recall_others(&prepared) {
            self.run_internal("DISCARD SEQUENCES", call)?;
        }
        let sending = match is_sent {
            true => Sending::Done,
            false if was_known && self.needs_check(&prepared) => Sending::Checked,
            false => Sending::Plain,
        };
        let failure = match self.start(&prepared, sending, run, response, call) {
            Ok(first) => return Ok((prepared, first)),
            Err(failure) => failure,
        };
        let renewed = match was_known || is_sent {
            true => self.renew_unbound(run, &prepared, (&failure, response), call)?,
            false => None,
        };
        let again = match renewed {
            Some(again) => again,
            None => self.renew(sql, &prepared, was_known, failure, given.values(), call)?,
        };
        if again.kind.inserts_in_block {
            self.check_tier(&again, call)?;
        }
        // Its table may be in another tier now, or no longer be global.
        if !self.is_past_gate(sql, &again.kind, Some(&again)) {
            self.pass_gate(run, &again.kind, Some(&again), call)?;
        }
        match self.start(&again, Sending::Plain, run, response, call) {
            Ok(first) => Ok((again, first)),
            Err(failure) if failure.cause == Cause::Stale && self.is_picodata() => {
                self.forget_stale(sql);
                Err(retryable(self.error_of(sql, &again, failure)))
            }
            Err(failure) => Err(self.error_of(sql, &again, failure)),
        }
    }

    /// Prepares a statement again if that may mend its failure, because its table has changed since: the server found
    /// it outdated and cannot have run it, or one that `was_known` before the call does not take a value.
    ///
    /// # Errors
    ///
    /// The error of the statement, which is not to be run again.
    #[cold]
    pub(crate) fn renew(
        &mut self,
        sql: &Text<'_>,
        old: &Prepared,
        was_known: bool,
        failure: Failure,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        let has_misfit = was_known && failure.cause == Cause::Unsendable;
        let is_stale = failure.cause == Cause::Stale;
        if is_stale || has_misfit {
            self.forget_stale(sql);
        }
        let kind = old.kind;
        // In a transaction, the server's error has aborted the transaction.
        let may_retry =
            is_stale && failure.error.outcome() == Outcome::Rejected && !self.in_transaction();
        if !may_retry && !has_misfit {
            let error = self.error_of(sql, old, failure);
            return Err(if is_stale { retryable(error) } else { error });
        }
        let node = self.node().unwrap_or_default();
        self.options.logger.debug(format_args!(
            "{node}: preparing a statement again: {}",
            self.options.logger.shown(&failure.error)
        ));
        let again = self.prepare_text(sql, kind, params, call)?;
        if has_misfit && again.params == old.params {
            return Err(failure.error);
        }
        Ok(again)
    }

    /// Returns the error of a statement that was to run.
    pub(crate) fn error_of(&self, sql: &str, prepared: &Prepared, failure: Failure) -> Error {
        if self.is_picodata() {
            self.note_failure(sql, &prepared.kind, &failure.error);
        }
        let style = prepared.style(self.options.placeholders);
        placed(failure.error, sql, (style, self.dialect))
    }

    /// Sends a prepared statement, and waits for its first row or its end.
    fn start(
        &mut self,
        prepared: &Prepared,
        sending: Sending,
        run: &Run<'_>,
        response: &mut Response,
        call: &Call<'_>,
    ) -> Result<Progress, Failure> {
        if sending != Sending::Done {
            // Anything received since the statement was prepared is not part of its response.
            self.drain(call).map_err(Failure::waiting)?;
            // In a transaction, a query runs to its end, as it does if its rows are closed.
            let is_limited = run.wants_first_row
                && prepared.kind.may_stop_at_first_row()
                && !self.transaction.is_due()
                && !self.in_transaction();
            let prelude = self.channel.hiding.prelude();
            let queued = self.queue_prepared(|requests| {
                if sending == Sending::Checked {
                    message::command(SAVEPOINT, "", requests.messages)?;
                }
                let mut response = prepared.request(run.given, prelude, requests)?;
                if sending == Sending::Checked {
                    let before = requests.messages.len();
                    message::command_after_bind(RELEASE, requests.messages)?;
                    response.request_end += (requests.messages.len() - before) as u64;
                    response.expect_check();
                }
                if is_limited {
                    message::limit_to_one_row(requests.messages);
                    response.is_limited = true;
                }
                Ok(response)
            });
            *response = queued.map_err(Failure::unsendable)?;
        }
        let values = matches!(run.given, StatementParams::Values(_)).then(|| run.given.values());
        let local = self.note_run(run.sql, prepared.kind, values);
        let first = response.next(&mut self.channel, call);
        let first = first.map_err(|failure| self.failed_request(failure, response))?;
        self.note_bound(prepared, 1);
        self.doubts
            .note_local(local, self.channel.transactions_ended);
        if let Err(error) = prepared.check_columns(&response.columns) {
            // The statement has run, but its rows cannot be read.
            self.finish(response, call)?;
            return Err(Failure {
                error: error.with_outcome(Outcome::Unknown),
                cause: Cause::Answered,
            });
        }
        Ok(first)
    }

    /// Runs a text without parameters as it is, in one round trip.
    pub(crate) fn exec_text(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        if self.is_picodata() && self.misses_own_writes(sql) {
            self.await_own_writes(sql, call)?;
        }
        if !self.is_past_gate(sql, &kind, None) {
            let run = Run::new(sql, StatementParams::Values(ParamsRef::Positional(&[])));
            self.pass_gate(&run, &kind, None, call)?;
        }
        if kind.facts.effect == Effect::End && self.channel.idle() == Idle::Closed {
            // Once a commit has been written, there is no way to tell whether it has arrived.
            return Err(self.channel.ending().with_outcome(Outcome::NotSent));
        }
        if kind.facts.has_several() {
            self.finish_reset(call)?;
        }
        let local = self.note_run(sql, kind, Some(ParamsRef::Positional(&[])));
        let text = for_server(sql.as_str().into(), self.options.server);
        let response = self.send_text(&text).map_err(|failure| failure.error)?;
        let mut response = response.of(kind.evidence());
        let finished = self.finish(&mut response, call);
        if self.in_transaction() {
            self.doubts
                .note_local(local, self.channel.transactions_ended);
        }
        if self.is_picodata() {
            self.end_trial(finished.is_ok());
            match &finished {
                Ok(count) => self.note_success(sql, &kind, *count, call),
                Err(failure) => self.note_failure(sql, &kind, &failure.error),
            }
        }
        match finished {
            Ok(count) => self.completed(&kind, &response, count),
            Err(Failure { error, .. }) if kind.facts.has_several() && response.has_kept() => {
                Err(error.context(
                    "one of several statements failed, and those before it may have been applied",
                ))
            }
            Err(failure) => Err(failure.error),
        }
    }

    /// Reads a response to its end. Returns the number of rows in the command tag.
    pub(crate) fn finish(
        &mut self,
        response: &mut Response,
        call: &Call<'_>,
    ) -> Result<u64, Failure> {
        let finished = response.finish(&mut self.channel, call);
        finished.map_err(|failure| self.failed_request(failure, response))
    }

    /// Runs a text of the driver's own. Returns its response, and the number of rows in the last command tag.
    pub(crate) fn query_text(
        &mut self,
        sql: &str,
        call: &Call<'_>,
    ) -> Result<(Response, u64), Failure> {
        let mut response = self.send_text(sql)?;
        let count = self.finish(&mut response, call)?;
        Ok((response, count))
    }

    /// Runs a query of the driver's own for one value, and returns that as text; `None` if there is no row.
    pub(crate) fn ask_value(
        &mut self,
        sql: &str,
        call: &Call<'_>,
    ) -> Result<Option<String>, Failure> {
        let mut response = self.send_text(sql)?;
        let first = response.next(&mut self.channel, call);
        let Progress::Row(head) =
            first.map_err(|failure| self.failed_request(failure, &mut response))?
        else {
            return Ok(None);
        };
        self.channel.take(head);
        // The text follows the number of columns and its own length.
        let bytes = self.channel.body(head).get(6..).unwrap_or_default();
        let value = String::from_utf8_lossy(bytes).into_owned();
        self.finish(&mut response, call)?;
        Ok(Some(value))
    }

    /// Like [`ask_value`](Self::ask_value). The inner error is the server's refusal, and the outer one that of the connection.
    pub(crate) fn ask_optional(
        &mut self,
        sql: &str,
        call: &Call<'_>,
    ) -> Result<Result<Option<String>>> {
        match self.ask_value(sql, call) {
            Err(failure) if !failure.is_answer() => {
                Err(failure.error.with_outcome(Outcome::NotSent))
            }
            asked => Ok(asked.map_err(|failure| failure.error)),
        }
    }

    /// Queues a text to be run as it is, with the simple query protocol.
    pub(crate) fn send_text(&mut self, sql: &str) -> Result<Response, Failure> {
        let queued = self.channel.queue(|requests| {
            message::query(sql, requests.messages)?;
            Ok(Response::new(TO_QUERY, requests.end()))
        });
        queued.map_err(Failure::unsendable)
    }

    /// Runs a text of the driver's own, which can be lost without harm.
    pub(crate) fn run_internal(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
        match self.query_text(sql, call) {
            Ok(_) => Ok(()),
            Err(Failure { error, .. }) if error.outcome() == Outcome::Unknown => {
                Err(error.with_outcome(Outcome::NotSent))
            }
            Err(failure) => Err(failure.error),
        }
    }

    /// Sends a prepared statement, if nothing else has to be sent first; see
    /// [`Session::submit`](crate::pool::driver::Session::submit).
    pub(crate) fn send_ahead(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
    ) -> Option<Submission> {
        let is_at_rest =
            self.channel.is_at_rest() && !self.reading.is_open() && self.batch.is_empty();
        if !is_at_rest || self.late_stop.is_some() || !self.follows_settings() {
            return None;
        }
        // In a transaction, the call itself must find that the connection is closed, because the transaction is lost then.
        if !self.in_transaction() && self.was_closed() {
            return None;
        }
        let prepared = self.ready_statement(sql, params)?;
        self.channel.command_tag.clear();
        self.keep_status();
        self.channel.stream.expect(ResponsePattern::One);
        let (given, prelude) = (
            StatementParams::Values(params),
            self.channel.hiding.prelude(),
        );
        let queued = self
            .channel
            .queue(|requests| prepared.request(given, prelude, requests));
        // The call itself reports what is wrong with the parameters.
        let Ok(response) = queued else {
            return None;
        };
        self.channel.stream.clear_weight();
        self.note_weight(&prepared.kind);
        self.submitted = Some((prepared, response));
        Some(self.channel.submit())
    }

    /// Returns the prepared statement of a text, if one request runs it with these values, and nothing must come before.
    pub(super) fn ready_statement(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
    ) -> Option<Arc<Prepared>> {
        let prepared = self.statements.get(sql).map(Arc::clone)?;
        let must_wait = !prepared.serves(params)
            || prepared.recalls_number
            || self.needs_check(&prepared)
            || self.doubts_strings(&prepared, params)
            || self.must_check_types(&prepared, params)
            || prepared.kind.inserts_in_block && prepared.tier != self.tier
            || !self.is_past_gate(sql, &prepared.kind, Some(&prepared))
            || self.is_picodata()
                && (self.misses_own_writes(sql) || self.may_lack_leader(sql, &prepared.kind));
        (!must_wait).then_some(prepared)
    }

    /// Reports whether a text is the statement that was sent ahead.
    pub(crate) fn has_submitted(&mut self, sql: &str) -> bool {
        let Some((submitted, _)) = &self.submitted else {
            return false;
        };
        let known = self.statements.get(sql);
        known.is_some_and(|known| Arc::ptr_eq(known, submitted))
    }
}

/// Returns the error of a statement that the server has found outdated, where the driver cannot retry it: it is prepared
/// again the next time, so the program can retry the statement, or the transaction.
pub(crate) fn retryable(error: Error) -> Error {
    match error.outcome() {
        Outcome::Rejected => error.with_kind(ErrorKind::Busy),
        _ => error,
    }
}
