//! A session with Picodata or PostgreSQL: one statement at a time.
//!
//! | module | purpose |
//! | --- | --- |
//! | `prepare` | prepares statements and forgets outdated ones; `types`: looks up those defined on the server |
//! | `trust` | keeps an outdated statement from failing a transaction |
//! | `declared` | prepares a text again for values that need their own types |
//! | `run` | runs a statement, and retries it where that is harmless; `typed_params`: with parameters of the crate `postgres`; `sets`: with many sets |
//! | `once` | runs a text that is not likely to come again, without preparing it; `seen`: which those are |
//! | `batch` | many statements in one round trip; `shared_sync`: which of them share a Sync; `steps`: their progress |
//! | `pipeline` | the statements of several callers in one round trip |
//! | `commit` | a COMMIT behind statements of the driver |
//! | `stop` | cancels a statement whose call has ended; `late_stop`: if that takes longer; `unread_rows`: ends a query early without undoing it |
//! | `copy` | COPY from and to the program; `listen`: waits for notifications |
//! | `reset` | undoes what a user has left in the session |
//! | `state` | the flags of the transaction, and of what a user has left |
//!
//! The rules for Picodata are in `postgres/picodata`.

mod batch;
mod commit;
mod copy;
mod declared;
mod late_stop;
mod listen;
mod once;
mod pipeline;
mod prepare;
mod reset;
pub(crate) mod run;
mod seen;
mod sets;
mod shared_sync;
mod state;
pub(super) mod steps;
mod stop;
mod times;
mod trust;
mod typed_params;
mod types;
mod unread_rows;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::{ResponsePattern, Submission};
use crate::net::traffic::Remote;
use crate::pool::capabilities::BeginStatus;
use crate::pool::capabilities::{
    Asynchronous, DeferredBegin, GatheredInserts, JoinedCommit, PicodataTexts, Pipeline,
    PostgresProtocol, TypedParams,
};
use crate::pool::copying::Copying;
use crate::pool::driver::{
    BatchStep, Description, ExecResult, NextRow, Recoveries, Results, Session, UNUSED, lacks,
};
use crate::postgres::cancel_request::CancelRequest;
use crate::postgres::channel::{Channel, Requests, given_up};
use crate::postgres::encryption::Encryption;
use crate::postgres::error::{Cause, Failure};
use crate::postgres::kind::Kind;
use crate::postgres::login::startup::Greeting;
use crate::postgres::message;
use crate::postgres::options::ConnectOptions;
use crate::postgres::picodata::gate::Passes;
use crate::postgres::picodata::guard;
use crate::postgres::picodata::own_writes::Applied;
use crate::postgres::picodata::resumption::Resumption;
use crate::postgres::response::Response;
use crate::postgres::response::rows::RowReader;
use crate::postgres::server::Server;
use crate::postgres::session::prepare::Names;
use crate::postgres::session::run::Run;
use crate::postgres::session::seen::Seen;
use crate::postgres::session::state::{Doubts, LateStop, Leftovers, Room, Transaction};
use crate::postgres::session::steps::Steps;
use crate::postgres::session::types::Types;
use crate::postgres::statements::{Prepared, StatementParams};
use crate::sql::statement_cache::StatementCache;
use crate::sql::{Dialect, Facts, Text};
use crate::value::params::{BatchItem, ParamsRef, check_count};
use crate::value::row::{Cell, Columns};

/// A session with one server.
///
/// When a call ends before the response arrives, a server that has sent a cancellation key is asked to cancel the
/// statement, and the session stays usable if the server responds soon. Otherwise, and always without a key, as with
/// Picodata, the connection is given up (`stop`).
pub(crate) struct PostgresSession {
    pub(super) channel: Channel,
    address: String,
    pub(crate) options: Arc<ConnectOptions>,
    /// What the server reported about itself during login.
    pub(crate) greeting: Greeting,
    /// How the server parses SQL texts.
    pub(super) dialect: Dialect,
    pub(super) statements: StatementCache<Arc<Prepared>>,
    pub(super) room: Room,
    names: Names,
    seen: Seen,
    doubts: Doubts,
    types: Types,
    transaction: Transaction,
    leftovers: Leftovers,
    pub(super) reading: RowReader,
    /// The result of the last statement that returned no rows, if it ran as a query or as a batch step.
    written: ExecResult,
    pub(super) batch: Steps,
    /// Set for a batch on Picodata.
    pub(super) resumption: Option<Box<Resumption>>,
    pub(super) recoveries: Recoveries,
    /// How far an instance of Picodata has applied the writes to global tables.
    pub(super) applied: Applied,
    /// The tier of an instance of Picodata, once it is known.
    pub(crate) tier: Option<Arc<str>>,
    /// Set if the session serves the calls of a pool that follows the topology of that instance.
    pub(crate) passes: Option<Passes>,
    /// Set once that instance gets no more calls from the pool.
    pub(crate) dismissal: Option<Arc<AtomicBool>>,
    /// How long it took to connect and to log in.
    pub(super) login_time: Duration,
    /// The time of the last use, accurate to one kernel tick.
    used: Moment,
    /// The statement that was sent ahead of the call that runs it, and its response, which that call reads.
    pub(super) submitted: Option<(Arc<Prepared>, Response)>,
    copy: Option<Box<copy::RunningCopy>>,
    /// A request that the server had not passed on in time, until the session is given up.
    cancel_request: Option<CancelRequest>,
    late_stop: Option<Arc<Mutex<LateStop>>>,
}

impl PostgresSession {
    pub(crate) fn new(
        channel: Channel,
        address: &str,
        options: Arc<ConnectOptions>,
        greeting: Greeting,
    ) -> Self {
        options.pooler.note(greeting.key);
        PostgresSession {
            channel,
            address: address.to_owned(),
            greeting,
            statements: StatementCache::new(options.statement_cache),
            room: Room::after(options.refused_statements.load(Ordering::Relaxed)),
            recoveries: Recoveries::default(),
            applied: Applied::new(&options.own_writes),
            tier: None,
            passes: None,
            dismissal: None,
            login_time: Duration::ZERO,
            names: Names::default(),
            seen: Seen::default(),
            doubts: Doubts::default(),
            options,
            reading: RowReader::default(),
            written: ExecResult::default(),
            batch: Steps::new(),
            resumption: None,
            used: Moment::recent(),
            types: Types::new(),
            transaction: Transaction::default(),
            dialect: Dialect::Postgres,
            leftovers: Leftovers::NONE,
            submitted: None,
            copy: None,
            cancel_request: None,
            late_stop: None,
        }
    }

    /// Gets the session ready for a new request, or fails if it is broken. Drops rows and batches that
    /// were not read to their end.
    pub(super) fn begin(&mut self, call: &Call<'_>) -> Result<()> {
        // No call has asked for its response.
        self.submitted = None;
        self.keep_status();
        self.reading.end();
        self.batch.drop_steps();
        self.resumption = None;
        if self.channel.is_broken {
            return Err(given_up());
        }
        if let Some(stop) = self.late_stop.clone() {
            self.finish_stop(&stop, call)?;
        }
        if self.was_closed() {
            return Err(self.channel.ending().with_outcome(Outcome::NotSent));
        }
        self.drain(call)?;
        self.channel.stream.expect(ResponsePattern::One);
        if !self.follows_settings() {
            self.follow_settings(call)?;
        }
        self.channel.command_tag.clear();
        self.channel.stream.clear_weight();
        self.doubts.runs.clear();
        Ok(())
    }

    /// Keeps the status of the transaction that the server has reported, for the time until its next report.
    fn keep_status(&mut self) {
        self.transaction.note_status(self.in_transaction());
    }

    pub(crate) fn remote(&mut self) -> &mut Remote {
        &mut self.channel.stream.socket().remote
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        !matches!(self.options.encryption, Encryption::Never)
    }

    pub(super) fn is_picodata(&self) -> bool {
        self.options.server == Server::Picodata
    }

    /// Reports whether the server closed the connection while it was idle. A request written then is lost, and its outcome
    /// could not be determined. The pool checks the connections that it hands out, but a program may keep one for long.
    pub(crate) fn was_closed(&mut self) -> bool {
        let now = Moment::recent();
        let was_unused = now.since(self.used) >= UNUSED;
        self.used = now;
        was_unused && self.channel.is_at_rest() && self.channel.idle() == Idle::Closed
    }

    /// Reports whether the session already follows the settings that the server has reported, and its limit of statements.
    pub(crate) fn follows_settings(&self) -> bool {
        let settings = &self.channel.settings;
        !settings.has_wrong_encoding
            && !settings.is_being_reset
            && settings.escapes == (self.dialect != Dialect::Postgres)
            && self.has_given_room()
    }

    /// Follows the settings that the server has reported: parses strings as the server does, and sets the
    /// client encoding back to UTF-8.
    #[cold]
    fn follow_settings(&mut self, call: &Call<'_>) -> Result<()> {
        self.finish_reset(call)?;
        self.give_room(call)?;
        let settings = &self.channel.settings;
        let has_wrong_encoding = settings.has_wrong_encoding;
        let dialect = match settings.escapes {
            true => Dialect::PostgresEscaping,
            false => Dialect::Postgres,
        };
        if dialect != self.dialect {
            self.dialect = dialect;
            // The cached statements were parsed in the other dialect.
            self.statements.make_room(usize::MAX);
        }
        // A failed transaction accepts nothing except its end.
        if !has_wrong_encoding || self.channel.transaction_status() == Some(b'E') {
            return Ok(());
        }
        self.run_internal("SET client_encoding TO 'UTF8'", call)
            .inspect_err(|_| self.channel.is_broken = true)
    }

    /// Waits until the server has responded to all earlier requests. If this fails, nothing new has been sent.
    pub(crate) fn drain(&mut self, call: &Call<'_>) -> Result<()> {
        let drained = self.channel.drain(call);
        drained.map_err(|failure| self.not_sent(failure))
    }

    /// Waits for the response to a reset. Several statements must not be sent behind one: if it fails, the first of them
    /// may end its transaction, and the others would run.
    pub(crate) fn finish_reset(&mut self, call: &Call<'_>) -> Result<()> {
        let finished = self.channel.finish_reset(call);
        finished.map_err(|failure| self.not_sent(failure))
    }

    #[cold]
    fn not_sent(&mut self, failure: Failure) -> Error {
        if failure.cause == Cause::Broken {
            self.give_up_after(&failure.error);
        }
        failure.error.with_outcome(Outcome::NotSent)
    }

    /// Queues a request for prepared statements, after a BEGIN if one is due.
    pub(crate) fn queue_prepared(
        &mut self,
        write: impl FnOnce(&mut Requests<'_>) -> Result<Response>,
    ) -> Result<Response> {
        if !self.transaction.is_due() {
            return self.channel.queue(write);
        }
        let response = self.channel.queue(|requests| {
            message::begin_transaction(requests.messages)?;
            write(requests).map(Response::after_begin)
        })?;
        self.transaction.note_begun();
        Ok(response)
    }

    /// Returns the facts of a text as the server parses it now.
    pub(super) fn facts_of(&self, sql: &Text<'_>) -> Facts {
        match self.dialect == Dialect::Postgres || sql.is_own() {
            true => self.options.texts.facts(sql),
            false => Facts::of(sql, self.dialect),
        }
    }

    /// Returns the kind of a text that is no COPY from or to the program.
    pub(crate) fn kind_of(&self, sql: &Text<'_>) -> Result<Kind> {
        let facts = self.facts_of(sql);
        if self.is_picodata() {
            return guard::kind_of(sql, facts, &self.options);
        }
        if facts.copies {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "this call cannot pass the data of COPY from STDIN or to STDOUT: run it with copy_in or copy_out, or \
                 insert rows with a batch",
            ));
        }
        let kind = Kind::of(sql, facts)?;
        if facts.listens {
            self.check_listen()?;
        }
        Ok(kind)
    }

    /// Updates the session after a statement has run, according to its response. Returns the result of the statement,
    /// from the `count` in its command tag: that of a query counts the rows that it returns.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Database`] if the statement was to commit and the server has rolled back instead.
    pub(crate) fn completed(
        &mut self,
        kind: &Kind,
        response: &Response,
        count: u64,
    ) -> Result<ExecResult> {
        // The server does not notice a new table that hides the one of a prepared statement (PostgreSQL's manual, PREPARE).
        let may_hide = kind.facts.creates && !self.is_picodata();
        if self.transaction.note_run(kind, response.was_rolled_back) || may_hide {
            // They may return other columns now. The server refuses to run them, which would abort a transaction.
            self.statements.clear();
        }
        if kind.rolls_back() || !response.was_rolled_back {
            let has_selected =
                response.has_selected || kind.facts.is_select() && !kind.facts.has_several();
            return Ok(ExecResult {
                rows_affected: if has_selected { 0 } else { count },
                ..ExecResult::default()
            });
        }
        self.doubts.add();
        Err(Error::new(
            ErrorKind::Database,
            "the server has rolled the transaction back instead of committing it, because of an earlier error in it",
        )
        .with_outcome(Outcome::Rejected))
    }

    #[inline]
    fn exec_statement(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        if !self.has_submitted(sql) {
            self.begin(call)?;
        }
        let known = self.statements.get(sql).map(Arc::clone);
        if known.is_none() {
            if self.facts_of(sql).is_empty() {
                return check_count(0, params.len()).map(|()| ExecResult::default());
            }
            let kind = self.kind_of(sql)?;
            if kind.facts.has_several() && (!params.is_empty() || self.is_picodata()) {
                kind.one(sql, self.dialect)?;
            }
            if params.is_empty() && !kind.preparable {
                return self.exec_text(sql, kind, call);
            }
            if let Some(kind) = self.kind_if_once(sql, params) {
                return self.exec_once(sql, kind, params, call);
            }
        }
        self.run_to_end(&Run::new(sql, StatementParams::Values(params)), known, call)
    }

    #[inline]
    fn start_query(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        wants_first_row: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        if !self.has_submitted(sql) {
            self.begin(call)?;
        }
        self.written = ExecResult::default();
        let known = self.statements.get(sql).map(Arc::clone);
        if known.is_none() && self.facts_of(sql).is_empty() {
            self.reading.begin_empty();
            return check_count(0, params.len());
        }
        if known.is_none()
            && !wants_first_row
            && let Some(kind) = self.kind_if_once(sql, params)
        {
            return self.query_once(sql, kind, params, call);
        }
        let run = Run {
            wants_first_row,
            ..Run::new(sql, StatementParams::Values(params))
        };
        self.run_for_rows(&run, known, call)?;
        Ok(())
    }

    fn end_reading(&mut self) {
        self.reading.end();
        self.channel.stream.release();
    }

    /// Returns the error for rows that cannot be read any further.
    #[cold]
    fn row_error(&mut self, failure: Failure) -> Error {
        let outcome = match self.reading.writes_nothing {
            true => Outcome::Rejected,
            false => Outcome::Unknown,
        };
        match failure.cause {
            Cause::Broken => {
                self.give_up_after(&failure.error);
                failure.error.with_outcome(outcome)
            }
            Cause::CallEnded => failure.error.with_outcome(outcome),
            _ => failure.error,
        }
    }
}

impl Session for PostgresSession {
    fn is_broken(&self) -> bool {
        self.channel.is_broken
    }

    fn node(&self) -> Option<&str> {
        Some(&self.address)
    }

    fn take_recoveries(&mut self) -> Recoveries {
        std::mem::take(&mut self.recoveries)
    }

    fn idle(&mut self) -> Idle {
        if self.reading.is_open() || !self.batch.is_empty() || self.late_stop.is_some() {
            return Idle::UnexpectedData;
        }
        if self
            .dismissal
            .as_ref()
            .is_some_and(|one| one.load(Ordering::Relaxed))
        {
            return Idle::Closed;
        }
        self.used = Moment::recent();
        self.channel.idle()
    }

    fn is_silent(&self) -> bool {
        self.channel.stream.is_silent()
    }

    fn has_transactions(&self) -> bool {
        self.options.server == Server::Postgres
    }

    fn in_transaction(&self) -> bool {
        let idle = !self.reading.is_open() && self.batch.is_empty() && self.late_stop.is_none();
        let status = self.channel.transaction_status().filter(|_| idle);
        status.map_or(self.transaction.is_open(), |status| status != b'I')
    }

    fn transactions_ended(&self) -> u64 {
        self.channel.transactions_ended
    }

    fn has_session_state(&self) -> bool {
        self.leftovers.is_possible() || self.has_visible_state()
    }

    fn has_visible_state(&self) -> bool {
        self.leftovers.is_visible() || self.channel.has_changed_settings()
    }

    fn has_ended(&mut self) -> bool {
        self.channel.is_broken || self.was_closed()
    }

    fn is_stopping(&self) -> bool {
        self.late_stop.is_some()
    }

    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool {
        self.is_reset_due()
    }

    fn reset(&mut self) -> bool {
        self.late_stop.is_none() && self.start_reset()
    }

    fn accept_session_state(&mut self) {
        self.leftovers.clear();
        self.channel.settings.keep();
    }

    fn prepare(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<Description> {
        if self.facts_of(sql).is_empty() {
            return Ok(Description::default());
        }
        let prepared = self.with_room(call, |session| {
            session.begin(call)?;
            session.look_up(sql, ParamsRef::Positional(&[]), call)
        })?;
        Ok(Description {
            parameters: prepared.params.len(),
            types: prepared.params.iter().map(|kind| kind.oid()).collect(),
        })
    }

    fn exec(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.with_room(call, |session| session.exec_statement(sql, params, call))
    }

    fn query(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.with_room(call, |session| {
            session.start_query(sql, params, false, call)
        })
    }

    fn query_first(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.with_room(call, |session| session.start_query(sql, params, true, call))
    }

    fn submit(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        _: &Call<'_>,
    ) -> Option<Submission> {
        self.send_ahead(sql, params)
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        Some(self.channel.stream.socket())
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.with_room(call, |session| session.begin_batch(items, false, call))
    }

    fn check_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.with_room(call, |session| session.find_fault(items, call))
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        let taken = match self.resumption {
            Some(_) => self.resumed_step(call)?,
            None => self.next_answer(call)?,
        };
        if self.batch.is_empty() || taken.is_err() {
            self.end_trial(taken.is_ok());
        }
        self.written = match taken {
            Ok(BatchStep::Done(result)) => result,
            _ => ExecResult::default(),
        };
        Some(taken)
    }

    lacks!(single_writer: SingleWriter, parking: Parking);

    fn deferred_begin(&mut self) -> Option<&mut dyn DeferredBegin> {
        Some(self)
    }

    fn joined_commit(&mut self) -> Option<&mut dyn JoinedCommit> {
        Some(self)
    }

    fn typed_params(&mut self) -> Option<&mut dyn TypedParams> {
        Some(self)
    }

    fn postgres_protocol(&mut self) -> Option<&mut dyn PostgresProtocol> {
        Some(self)
    }

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        Some(self)
    }

    fn copying(&mut self) -> Option<&mut dyn Copying> {
        Some(self)
    }

    fn asynchronous(&mut self) -> Option<&mut dyn Asynchronous> {
        Some(self)
    }

    fn gathered_inserts(&mut self) -> Option<&mut dyn GatheredInserts> {
        self.is_picodata().then_some(self)
    }

    fn picodata_texts(&mut self) -> Option<&mut dyn PicodataTexts> {
        self.is_picodata().then_some(self)
    }

    fn ping(&mut self, call: &Call<'_>) -> Result<()> {
        self.with_room(call, |session| {
            session.begin(call)?;
            // Picodata accepts neither a comment nor an empty text.
            session.run_internal("SELECT 1", call)
        })
    }

    fn close(mut self: Box<Self>) {
        if self.leftovers.is_leaving() && self.channel.stream.is_ours() {
            return self.close_after_begin();
        }
        self.channel.terminate();
        self.give_up();
    }
}

impl Results for PostgresSession {
    fn columns(&self) -> &Columns {
        &self.reading.shape.columns
    }

    fn written(&self) -> ExecResult {
        self.written
    }

    fn rows_write(&self) -> bool {
        !self.reading.writes_nothing
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.reading.has_changed_rows
    }

    fn next_row(&mut self) -> Result<NextRow> {
        match self.reading.next(&mut self.channel) {
            Ok(next) => {
                if next == NextRow::End {
                    self.end_reading();
                }
                Ok(next)
            }
            Err(failure) => {
                self.end_reading();
                Err(self.row_error(failure))
            }
        }
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        let Some(response) = &mut self.reading.response else {
            return Ok(());
        };
        // An error in the rows is returned with the next row. Here the call has ended while the rows still arrive:
        // closing them cancels the statement.
        let waited = call.check().map_err(Failure::waiting);
        let waited = waited.and_then(|()| response.wait(&mut self.channel, call));
        waited.map_err(|failure| self.row_error(failure))
    }

    fn await_rows(&mut self, call: &Call<'_>) -> Result<bool> {
        if self.reading.response.is_some() {
            (self.channel.receive(call)).map_err(|failure| failure.error)?;
        }
        Ok(true)
    }

    fn cells(&self) -> &[Cell] {
        &self.reading.cells
    }

    fn data(&self) -> &[u8] {
        self.reading.data(&self.channel)
    }

    fn try_close_rows(&mut self) -> bool {
        let closed = self.reading.skip(&mut self.channel);
        if closed {
            self.channel.stream.release();
        }
        closed
    }

    fn close_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.discard_rows(call)
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.cancel_rows(call)
    }
}

impl DeferredBegin for PostgresSession {
    fn may_begin_later(&mut self) -> bool {
        // If the session cannot be replaced, the call that begins must fail: only then does another pool take a new connection.
        self.options.server == Server::Postgres
            && !(self.has_session_state() && self.has_ended())
            && self.channel.is_at_rest()
            && self.late_stop.is_none()
            && !self.in_transaction()
    }

    fn begin_with(&mut self, sql: &str, is_repeated: bool) -> bool {
        self.doubts.is_repeated = is_repeated;
        let is_known = (self.statements.get(sql))
            .is_some_and(|known| known.name.is_some() && !known.names_present);
        // Other settings would change how the text is read, and with that what was prepared for it.
        let is_due = is_known && self.follows_settings() && self.may_begin_later();
        self.transaction.set_due(is_due);
        is_due
    }

    fn end_begin(&mut self) -> BeginStatus {
        let is_unsent = self.transaction.is_due();
        self.transaction.set_due(false);
        let status = self.channel.transaction_status();
        match self.reading.is_open() || status.is_some_and(|status| status != b'I') {
            _ if self.is_broken() => BeginStatus::Lost,
            _ if is_unsent => BeginStatus::Unsent,
            _ if self.late_stop.is_some() && self.transaction.is_open() => BeginStatus::Open,
            true => BeginStatus::Open,
            false => BeginStatus::Lost,
        }
    }
}
