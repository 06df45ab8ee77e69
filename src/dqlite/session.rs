//! A session with the leader of a dqlite cluster: one database, one statement at a time.
//!
//! A call looks its statement up and prepares it if it is new (`statements`), checks the values (`guard`), sends the
//! request and receives the response (`run`, and here), and processes what the statement has changed (`effects`). A write
//! may need a `savepoint` around it, and its `failure` a question to the server. `rollback` finds the writes that may end
//! their transaction. The driver has transactions of its `own`, also for writes that are sent `together`.

mod batch;
mod consistency;
mod effects;
mod failure;
mod files;
mod forms;
mod guard;
mod hazards;
mod kind;
mod name;
mod operands;
mod own;
mod pragmas;
mod rollback;
mod rows;
mod run;
mod savepoint;
mod settings;
mod statements;
mod together;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::confirmation::Confirmations;
use crate::dqlite::outcome::{Doubt, SQLITE_ERROR, SQLITE_ROW};
use crate::dqlite::program::Program;
use crate::dqlite::session::consistency::ReadProof;
use crate::dqlite::session::effects::{SchemaChanges, Transaction};
use crate::dqlite::session::guard::{Guards, may_crash_server};
use crate::dqlite::session::kind::Hazard;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::operands::{adapted, adapted_items};
use crate::dqlite::session::pragmas::Treatment;
use crate::dqlite::session::rows::Reading;
use crate::dqlite::session::savepoint::{Savepoint, SchemaTraits};
use crate::dqlite::session::statements::{Prepared, Statement, one_statement};
use crate::dqlite::wire::request::{Request, params_schema};
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::{PARAMS_SCHEMA_U8, PREPARE_SCHEMA_OFFSET};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::{ResponsePattern, Submission};
use crate::pool::capabilities::{GroupRecording, Recorded, Recording, SingleWriter, Together};
use crate::pool::driver::{BatchStep, Description, ExecResult, NextRow, Session, UNUSED};
use crate::sql::statement_cache::StatementCache;
use crate::sql::{Dialect, Effect, is_blank};
use crate::value::params::{BatchItem, ParamsRef, check_count};
use crate::value::row::{Cell, Columns};

/// The id of a connection's only database (dqlite, `src/gateway.c`).
const DB: u32 = 0;

pub(crate) struct DqliteSession {
    channel: Channel,
    /// The time at which the last request was sent.
    used: Moment,
    address: String,
    logger: Logger,
    statements: StatementCache<Prepared>,
    prepare_schema: u8,
    /// Whether the server is 1.15 or later. These versions replicate what a QUERY writes, and accept more than 255
    /// parameters. Known after the first PREPARE that succeeds, which they answer in schema 1.
    since_1_15: Option<bool>,
    /// Whether a server of 1.15 or later is 1.18.2 or later, which needs a [`savepoint`] around writes.
    since_1_18_2: Option<bool>,
    /// Whether a server of 1.15 or later supports RETURNING, once it was asked.
    has_returning: Option<bool>,
    /// Whether the server's buffer for this connection has room for wide rows.
    has_large_buffer: bool,
    /// The savepoint around the write whose answer is being received.
    savepoint: Option<Savepoint>,
    /// What the form of that savepoint depends on, once it was asked.
    schema_traits: Option<SchemaTraits>,
    /// Whether a savepoint may still hold the write lock, although its write is answered.
    is_ending_savepoint: bool,
    /// The last statement of this batch that has failed, and its program.
    explained: Option<(String, Program)>,
    /// Whether the last statement that was queried, or reached in a batch, may have changed the database.
    may_have_written: bool,
    /// Whether the server has accepted the [`settings`].
    has_settings: bool,
    /// Whether a database with a name was attached.
    has_attached: bool,
    /// The pool's option, until `PRAGMA busy_timeout` changes it.
    busy_timeout: Duration,
    /// Whether the server is known to have applied its whole log, because it has run a statement.
    has_caught_up: bool,
    proof: ReadProof,
    guards: Guards,
    transaction: Transaction,
    schema: SchemaChanges,
    reading: Reading,
    /// The result of the last statement without rows that was run by a query or a batch step.
    written: ExecResult,
    steps: VecDeque<Step>,
    /// The statements of the batch that are sent when those are answered.
    unsent_steps: VecDeque<(BatchItem, Kind)>,
    /// The number of answers to FINALIZE that arrive before the awaited answer.
    finalizing: usize,
    /// Whether a statement may have left state behind in the session since its checkout.
    has_session_state: bool,
    /// Whether texts may have `%s` and `%(name)s`.
    reads_pyformat: bool,
    /// The request that was sent ahead of the call that runs it, so that its caller can wait for the response
    /// elsewhere.
    submitted: Option<Submitted>,
}

/// A request whose response the next call receives.
struct Submitted {
    statement: u32,
    /// The position of the end of the request.
    end: u64,
}

/// A statement of a batch in progress.
struct Step {
    /// The position of the end of its request.
    end: u64,
    kind: Kind,
    statement: Option<u32>,
    /// The text of a write that may fail partly.
    write: Option<Arc<str>>,
    savepoint: Option<Savepoint>,
}

impl DqliteSession {
    /// Opens the database `name` on a channel whose node has said that it is the leader.
    pub(crate) fn open(
        mut channel: Channel,
        address: &str,
        name: &str,
        statement_cache: usize,
        confirmations: Option<&Confirmations>,
        call: &Call<'_>,
    ) -> Result<Self> {
        let client = Request::Client {
            id: ReadProof::client_id(confirmations),
        };
        let open = Request::Open {
            name,
            flags: 0,
            vfs: "volatile",
        };
        channel.queue(&client)?;
        channel.queue(&open)?;
        // The server sends the second answer only after the first was acknowledged.
        channel.stream.expect(ResponsePattern::Many);
        let mut answers = || {
            channel.flush(call)?;
            channel.receive(call)?;
            if !matches!(channel.response()?, Response::Welcome { .. }) {
                return Err(channel.unexpected("WELCOME"));
            }
            channel.receive(call)?;
            if !matches!(channel.response()?, Response::Db { id: DB }) {
                let error = channel.unexpected("DB");
                return Err(error.context(format_args!("opening the database {name:?}")));
            }
            Ok(())
        };
        answers().map_err(as_not_sent)?;
        channel.stream.expect(ResponsePattern::One);
        let proof = ReadProof::new(confirmations, &channel, address);
        // A lookup then passes over a leader that was replaced and does not know it.
        proof.obtain(false, call)?;
        Ok(DqliteSession {
            proof,
            channel,
            used: Moment::recent(),
            address: address.to_owned(),
            logger: Logger::default(),
            statements: StatementCache::new(statement_cache),
            prepare_schema: PREPARE_SCHEMA_OFFSET,
            since_1_15: None,
            since_1_18_2: None,
            has_returning: None,
            has_large_buffer: false,
            savepoint: None,
            schema_traits: None,
            is_ending_savepoint: false,
            explained: None,
            may_have_written: false,
            has_settings: false,
            has_attached: false,
            busy_timeout: Duration::ZERO,
            has_caught_up: false,
            guards: Guards::default(),
            transaction: Transaction::default(),
            schema: SchemaChanges::default(),
            reading: Reading::default(),
            written: ExecResult::default(),
            steps: VecDeque::new(),
            unsent_steps: VecDeque::new(),
            finalizing: 0,
            has_session_state: false,
            reads_pyformat: false,
            submitted: None,
        })
    }

    pub(crate) fn with_logger(mut self, logger: Logger) -> Self {
        self.logger = logger;
        self
    }

    pub(crate) fn with_busy_timeout(mut self, timeout: Duration) -> Self {
        self.busy_timeout = timeout;
        self
    }

    /// Follows the changes of the schema that are counted in `changes`, for all sessions of a pool.
    pub(crate) fn with_schema_changes(mut self, changes: Arc<AtomicU64>) -> Self {
        self.schema = SchemaChanges::shared(changes);
        self
    }

    /// Sends one request, after a FINALIZE for each statement that is no longer needed, and receives its answer.
    fn converse(&mut self, request: &Request<'_>, call: &Call<'_>) -> Result<()> {
        self.converse_within(None, "", request, call)
    }

    /// Like [`converse`](Self::converse), for the request that runs `sql`, which has no `;` at its end, within a savepoint if there is one.
    fn converse_within(
        &mut self,
        savepoint: Option<Savepoint>,
        sql: &str,
        request: &Request<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let used = match request {
            Request::Exec { stmt, .. } | Request::Query { stmt, .. } => Some(*stmt),
            _ => None,
        };
        let was_sent = |submitted: &mut Submitted| Some(submitted.statement) == used;
        if let Some(submitted) = self.submitted.take_if(was_sent) {
            return self.await_answer(submitted.end, call);
        }
        self.check_usable()?;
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
        let end = match self.queue_within(savepoint, sql, request) {
            Ok(end) => end,
            Err(error) => {
                self.channel.unqueue(start);
                self.statements.requeue_dropped(dropped);
                return Err(error);
            }
        };
        self.savepoint = savepoint;
        self.finalizing += dropped.len();
        if self.finalizing > 0 {
            // The second of several answers would wait for the acknowledgement of the first.
            self.channel.stream.expect(ResponsePattern::Many);
        }
        self.await_answer(end, call)
    }

    /// Sends what is left of the request that ends at `end`, and receives its answer.
    fn await_answer(&mut self, end: u64, call: &Call<'_>) -> Result<()> {
        let answered = match self.channel.flush(call) {
            Ok(()) => self.receive(call),
            failed => failed,
        };
        self.channel.stream.expect(ResponsePattern::One);
        answered.map_err(|error| {
            self.channel.set_broken();
            let outcome = self.channel.outcome(end);
            error.with_outcome(outcome)
        })
    }

    /// Fails, and breaks the session, if a request must not be sent now.
    ///
    /// If part of an earlier answer has not been read, it would be taken for the next answer. If the server closed the
    /// connection while it was idle, the request would be lost, and its outcome could not be determined.
    fn check_usable(&mut self) -> Result<()> {
        let now = Moment::recent();
        let problem = if !self.is_idle() {
            "the connection can no longer be used: an earlier answer was not read completely, or the server sent more than was requested"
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

    /// Reports whether no request is in progress and nothing has arrived unasked.
    fn is_idle(&self) -> bool {
        let is_reading = self.reading.is_open() || !self.steps.is_empty();
        !is_reading && self.submitted.is_none() && self.channel.stream.unread().is_empty()
    }

    /// Receives the answer to a request, after those to FINALIZE.
    fn receive(&mut self, call: &Call<'_>) -> Result<()> {
        while self.finalizing > 0 {
            self.channel.receive(call)?;
            self.finalizing -= 1;
            if !self.channel.is_acknowledgement() {
                // A statement that the server no longer knows need not be finalized.
                let error = self.channel.unexpected("EMPTY");
                self.logger.debug(format_args!(
                    "{}: dropping a statement: {error}",
                    self.address
                ));
            }
        }
        self.receive_savepoint(call)?;
        self.channel.receive(call)
    }
}

impl Session for DqliteSession {
    fn is_broken(&self) -> bool {
        self.channel.is_broken()
    }

    fn idle(&mut self) -> Idle {
        if self.reading.is_open() || !self.steps.is_empty() || !self.unsent_steps.is_empty() {
            return Idle::UnexpectedData;
        }
        self.channel.idle()
    }

    fn is_silent(&self) -> bool {
        self.channel.stream.is_silent()
    }

    fn in_transaction(&self) -> bool {
        self.transaction.is_open
    }

    fn transactions_ended(&self) -> u64 {
        self.transaction.ended
    }

    fn has_session_state(&self) -> bool {
        self.has_session_state
    }

    fn accept_session_state(&mut self) {
        self.has_session_state = false;
    }

    fn prepare(&mut self, sql: &str, call: &Call<'_>) -> Result<Description> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.channel.note_statement(sql, 1);
        let sql = &*self.native(sql)?;
        let is_answered = matches!(
            pragmas::treatment(sql),
            Treatment::Replace(_) | Treatment::BusyTimeout(_)
        );
        if is_answered || is_blank(sql, Dialect::Sqlite) {
            return Ok(Description::default());
        }
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        let prepared = match self.statements.get(sql).copied() {
            Some(prepared) => prepared,
            None => {
                let kind = Kind::of(sql)?;
                // Many pragmas take effect when they are prepared.
                self.has_session_state |= kind.pragma && kind.marks;
                self.prepare_text(sql, kind, call)?
            }
        };
        if prepared.kind.may_fail_partly && self.needs_savepoints(call)? {
            // The first run then takes one round trip, like the others.
            self.schema_traits(call)?;
        }
        Ok(Description {
            parameters: prepared.parameters,
            types: Arc::default(),
        })
    }

    fn exec(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<ExecResult> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.channel.note_statement(sql, 1);
        let sql = &*self.native(sql)?;
        let sql = &*self.answered(sql);
        if is_blank(sql, Dialect::Sqlite) {
            return check_count(0, params.len()).map(|()| ExecResult::default());
        }
        let sql = &*adapted(sql, params)?;
        let statement = self.look_up(sql, call)?;
        let kind = statement.kind;
        let needs_care = self.has_attached || kind.hazard == Some(Hazard::InScript);
        if kind.several && (!params.is_empty() || needs_care) {
            return self.exec_each(sql, params, call);
        }
        if kind.hazard == Some(Hazard::LongScript) {
            return self.exec_in_parts(sql, call);
        }
        if self.runs_in_steps(kind) {
            return self.run_in_steps(&statement, params, call);
        }
        self.check_values(&statement, params, call)?;
        if !kind.rows || kind.several || kind.pragma {
            match self.exec_statement(&statement, params, call) {
                Err(error) if kind.pragma && !kind.several && may_be_wrong_request_type(&error) => {
                }
                done => return done,
            }
        }
        self.query_statement(&statement, params, call)?;
        let rows = self.drain(call)?;
        Ok(ExecResult {
            rows_affected: if kind.writes_and_returns_rows {
                rows
            } else {
                0
            },
            ..ExecResult::default()
        })
    }

    fn query(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.channel.note_statement(sql, 1);
        let sql = &*self.native(sql)?;
        let sql = &*self.answered(sql);
        if is_blank(sql, Dialect::Sqlite) {
            self.written = ExecResult::default();
            self.may_have_written = false;
            self.reading.clear();
            return check_count(0, params.len());
        }
        let sql = &*adapted(sql, params)?;
        let statement = self.look_up(sql, call)?;
        let kind = statement.kind;
        self.may_have_written = kind.may_write;
        one_statement(sql, kind)?;
        self.check_values(&statement, params, call)?;
        if self.runs_in_steps(kind) {
            self.written = self.run_in_steps(&statement, params, call)?;
            self.reading.clear();
            return Ok(());
        }
        if kind.rows || kind.pragma {
            match self.query_statement(&statement, params, call) {
                Err(error) if kind.pragma && may_be_wrong_request_type(&error) => {}
                done => return done,
            }
        }
        self.written = self.exec_statement(&statement, params, call)?;
        self.reading.clear();
        Ok(())
    }

    fn submit(&mut self, sql: &str, params: ParamsRef<'_>) -> Option<Submission> {
        self.channel.note_statement(sql, 1);
        if self.channel.is_broken()
            || self.proof.is_needed(self.transaction.is_open)
            || !self.is_idle()
            || self.finalizing > 0
            || self.has_old_schema()
        {
            return None;
        }
        let sql = &*self.native(sql).ok()?;
        let sql = &*adapted(sql, params).ok()?;
        let prepared = self.statements.get(sql).copied()?;
        let statement = Statement::prepared(sql, prepared);
        let kind = prepared.kind;
        let is_alone = kind.may_fail_partly && self.may_autocommit();
        let savepoint = match is_alone && self.known_to_need_savepoints()? {
            true => Some(Savepoint::alone(kind, self.schema_traits?)),
            false => None,
        };
        let asks_first = params_schema(params.len()) != PARAMS_SCHEMA_U8
            || kind.writes_and_returns_rows && self.has_returning != Some(true)
            || !self.is_harmless(kind)
            || self.has_attached
            || self.may_need_settings(kind)
            || kind.counts && may_crash_server(params) && !self.guards.needs_no_guard(prepared.id)
            // Before the end of a transaction, the connection is checked.
            || kind.effect == Effect::End;
        // The call itself must find that a connection is closed, because it knows of the transaction that is lost.
        let now = Moment::recent();
        if asks_first || self.was_closed(now) {
            return None;
        }
        self.used = now;
        let queued = statement.bind(params, |params| {
            let request = statement.request(kind.rows, params);
            self.queue_within(savepoint, statement.without_end(), &request)
        });
        // The call itself reports an error in the parameters.
        let Ok(end) = queued else {
            return None;
        };
        self.savepoint = savepoint;
        self.submitted = Some(Submitted {
            statement: prepared.id,
            end,
        });
        Some(self.channel.submit())
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        Some(self.channel.stream.socket())
    }

    fn columns(&self) -> &Columns {
        self.reading.columns()
    }

    fn written(&self) -> ExecResult {
        self.written
    }

    fn rows_write(&self) -> bool {
        self.may_have_written
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.reading.writes()
    }

    fn next_row(&mut self) -> Result<NextRow> {
        self.step_row()
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.receive_part(call)
    }

    fn cells(&self) -> &[Cell] {
        self.reading.cells()
    }

    fn data(&self) -> &[u8] {
        self.channel.body()
    }

    fn try_close_rows(&mut self) -> bool {
        self.try_end_rows()
    }

    fn close_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.abandon_rows(call)
    }

    fn close(mut self: Box<Self>) {
        // Closing the connection stops a write without rows, which is better than waiting for its commit.
        let may_send_rows = self.savepoint.is_some_and(|savepoint| savepoint.has_rows);
        let mut has_savepoint = may_send_rows || self.is_ending_savepoint;
        for step in std::mem::take(&mut self.steps) {
            has_savepoint |= step.savepoint.is_some() && step.kind.rows;
            self.schema.note_unanswered(step.kind);
        }
        let change = self.schema.unanswered();
        let holds_lock = self.transaction.is_open || self.reading.writes() || has_savepoint;
        let is_awaited = change.is_some() || holds_lock && self.since_1_15 != Some(false);
        if is_awaited && self.channel.has_unanswered() {
            self.channel.close_after_answers(change);
        }
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.proof.obtain(self.transaction.is_open, call)?;
        let first = items.first().map_or("", |item| &item.sql);
        self.channel.note_statement(first, items.len());
        let items = self.native_items(items)?;
        let items = self.answered_items(&items);
        self.begin_batch(&adapted_items(&items)?, call)
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        self.next_answer(call)
    }

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter> {
        Some(self)
    }

    fn ping(&mut self, call: &Call<'_>) -> Result<()> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.channel.note_statement("", 0);
        self.converse(&Request::Leader, call).map_err(as_not_sent)?;
        match self.channel.response().map_err(as_not_sent)? {
            Response::Node { address, .. } | Response::NodeLegacy { address }
                if address == self.address =>
            {
                Ok(())
            }
            Response::Node { .. } | Response::NodeLegacy { .. } => Err(Error::new(
                ErrorKind::NotLeader,
                "the node is no longer the leader",
            )),
            _ => Err(as_not_sent(self.channel.unexpected("NODE"))),
        }
    }
}

/// Reports whether a PRAGMA may have failed because it was sent as a query but returns no rows, or the other way
/// round. Which pragmas return rows depends on their argument and on the version of SQLite, and only 1.15 and later
/// accept those without rows as a query. Running a pragma twice does no harm.
fn may_be_wrong_request_type(error: &Error) -> bool {
    matches!(error.primary_code(), Some(SQLITE_ERROR | SQLITE_ROW))
}

impl SingleWriter for DqliteSession {
    fn address(&self) -> &str {
        &self.address
    }

    fn needs_write_lock(&mut self, sql: &str) -> bool {
        if self.transaction.is_open {
            return false;
        }
        let known = self.statements.get(sql).map(|prepared| prepared.kind);
        let kind = known.or_else(|| Kind::of(sql).ok());
        kind.is_some_and(|kind| kind.counts || kind.locks || kind.changes_schema)
    }

    fn busy_timeout(&mut self) -> Duration {
        self.busy_timeout
    }

    fn was_begun_by_savepoint(&mut self) -> bool {
        self.transaction.by_savepoint
    }

    fn may_have_kept_rows(&mut self, error: &Error) -> bool {
        error.outcome() == Outcome::Unknown && Doubt::of(error, false).is_some()
    }

    fn may_roll_back(&mut self, sql: &str, call: &Call<'_>) -> Result<bool> {
        self.may_end_transaction(sql, call)
    }

    fn roll_back(&mut self, call: &Call<'_>) -> Result<bool> {
        self.end_by_rollback(call)
    }

    fn commit_after(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        self.commit_with(write, call)
    }

    fn exec_recorded(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.record(sql, params, recording, call)
    }

    fn exec_together(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together> {
        self.proof.obtain(self.transaction.is_open, call)?;
        self.share_commit(writes, recording, call)
    }
}
