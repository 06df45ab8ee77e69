//! A session with the leader of a dqlite cluster: one database, one statement at a time.
//!
//! A call looks its statement up and prepares it if it is new (`statements`), sends the request and receives the response
//! (`run`, `exchange`), and processes what the statement has changed (`effects`). If the call ends first, the node is asked
//! to stop (`stopping`, `draining`). The driver has transactions of its `own`, also for writes that are sent `together`. A `script` has
//! several statements. A request says how long it may be `waiting` for the write lock.
//! Times and decimal numbers may make it `rewrite` a statement. The rest of a result may wait on the node meanwhile (`parking`).
//!
//! The engine speaks the native protocol (`engine/src/requests/PROTOCOL.md`). For what `others` lack, the driver has
//! workarounds, which a native session never enters.
//!
//! Each flag of the session is a private field of one of its parts, such as `abilities`, `setup` and `transaction`.

mod abilities;
mod batch;
mod changes;
mod consistency;
mod draining;
mod drops;
mod effects;
mod exchange;
mod files;
mod fit;
mod forms;
mod hazards;
mod kind;
mod local;
pub(super) mod local_state;
mod name;
mod others;
mod own;
mod parking;
mod pending;
mod pipeline;
mod pragmas;
mod rewrite;
mod rows;
mod run;
mod script;
mod settings;
mod setup;
mod statements;
mod stop_state;
mod stopping;
mod tables;
mod term;
mod together;
mod transaction;
mod waiting;
mod writer;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::confirmation::Confirmations;
use crate::dqlite::outcome::{SQLITE_ERROR, SQLITE_ROW};
use crate::dqlite::session::abilities::Abilities;
use crate::dqlite::session::consistency::ReadProof;
use crate::dqlite::session::effects::SchemaChanges;
use crate::dqlite::session::kind::{Hazard, Kind};
use crate::dqlite::session::local_state::{Local, LocalReads};
use crate::dqlite::session::others::savepoint_state::Savepoints;
use crate::dqlite::session::parking::ParkingState;
use crate::dqlite::session::pending::{Ahead, Steps};
use crate::dqlite::session::pragmas::Treatment;
use crate::dqlite::session::rows::Reading;
use crate::dqlite::session::setup::Setup;
use crate::dqlite::session::statements::{Prepared, one_statement};
use crate::dqlite::session::stop_state::Stop;
use crate::dqlite::session::tables::Tables;
use crate::dqlite::session::transaction::Transaction;
use crate::dqlite::wire::extensions::{
    ANSWERS_EARLY, BEGINS_TURN, HAS_TURNS, OPENS_NATIVE, WANTS_FLOOR, WANTS_STATE,
};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::seats::Seat;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::{ResponsePattern, Submission};
use crate::pool::capabilities::{Pipeline, SingleWriter};
use crate::pool::changes::Changes;
use crate::pool::driver::{
    BatchStep, Description, ExecResult, NextRow, Recoveries, Results, Session, lacks,
};
use crate::pool::parking::Parking;
use crate::pool::shared_commits::SharedCommits;
use crate::sql::statement_cache::StatementCache;
use crate::sql::{Keyword, Text, Texts, Writes, names, unset_counter};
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
    texts: Arc<Texts>,
    statements: StatementCache<Prepared>,
    abilities: Abilities,
    /// Whether the server limits the time of a group.
    has_turns: bool,
    /// See [`SingleWriter::end_waits_at`].
    end_of_waits: Deadline,
    end_of_later_waits: Deadline,
    /// The count of the pool, and whether a commit was added to it since the last report of a statement.
    shared_commits: Option<Arc<SharedCommits>>,
    has_shared_commit: bool,
    setup: Setup,
    proof: ReadProof,
    /// Only if the pool has a node of its own, whose replica the session may read.
    local: Option<Box<Local>>,
    tables: Tables,
    stop: Stop,
    transaction: Transaction,
    schema: SchemaChanges,
    savepoints: Savepoints,
    /// The memory for the text of a write with its RELEASE.
    joined: String,
    ahead: Ahead,
    steps: Steps,
    reading: Reading,
    parking: ParkingState,
    /// Whether the last statement that was run, or reached in a batch, writes, and its result if it has no rows.
    writes: Writes,
    written: ExecResult,
}

/// How the sessions of a pool read.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reads<'a> {
    /// For `consistency=linearizable`.
    pub(crate) confirmations: Option<&'a Confirmations>,
    pub(crate) local: Option<&'a Arc<LocalReads>>,
    /// For `early_answers`.
    pub(crate) is_early: bool,
    /// Whether they keep to dqlite's own protocol.
    pub(crate) is_stock: bool,
}

impl DqliteSession {
    /// Opens the database `name` on a channel whose node has said that it is the leader.
    pub(crate) fn open(
        mut channel: Channel,
        address: &str,
        name: &str,
        statement_cache: usize,
        texts: Arc<Texts>,
        reads: Reads<'_>,
        call: &Call<'_>,
    ) -> Result<Self> {
        let local = reads.local.filter(|local| local.serves(address));
        let confirmations = reads.confirmations;
        let mut lower_half = u64::from(std::process::id());
        if let Some(local) = local {
            channel.follow_state(local.floor());
            lower_half = local.floor().map_or(WANTS_STATE, |_| WANTS_FLOOR);
        }
        let client = Request::Client {
            id: ReadProof::upper_half_of_id(confirmations) | lower_half,
        };
        let open = Request::Open {
            name,
            flags: if reads.is_early { ANSWERS_EARLY } else { 0 },
            vfs: "volatile",
        };
        channel.queue_with(&client, BEGINS_TURN)?;
        channel.queue_with(&open, if reads.is_stock { 0 } else { OPENS_NATIVE })?;
        // The server sends the second answer only after the first was acknowledged.
        channel.stream.expect(ResponsePattern::Many);
        let mut answers = || {
            channel.flush(call)?;
            channel.receive(call)?;
            if !matches!(channel.response()?, Response::Welcome { .. }) {
                return Err(channel.unexpected("WELCOME"));
            }
            let has_turns = channel.has_own_engine() && channel.extra() & HAS_TURNS != 0;
            channel.receive(call)?;
            if !matches!(channel.response()?, Response::Db { id: DB }) {
                let error = name::as_refusal(channel.unexpected("DB"));
                return Err(error.context(format_args!("opening the database {name:?}")));
            }
            Ok(has_turns)
        };
        let has_turns = answers().map_err(as_not_sent)?;
        channel.stream.expect(ResponsePattern::One);
        let proof = ReadProof::new(confirmations, &channel, address);
        // A lookup then passes over a leader that was replaced and does not know it.
        proof.obtain(false, call)?;
        Ok(DqliteSession {
            proof,
            local: local.cloned().map(Local::new),
            abilities: match channel.is_native() {
                true => Abilities::NATIVE,
                false => Abilities::UNKNOWN,
            },
            channel,
            used: Moment::recent(),
            address: address.to_owned(),
            logger: Logger::default(),
            statements: StatementCache::new(statement_cache),
            texts,
            has_turns,
            end_of_waits: Deadline::NONE,
            end_of_later_waits: Deadline::NONE,
            shared_commits: None,
            has_shared_commit: false,
            setup: Setup::default(),
            tables: Tables::default(),
            stop: Stop::default(),
            transaction: Transaction::default(),
            schema: SchemaChanges::default(),
            savepoints: Savepoints::default(),
            joined: String::new(),
            ahead: Ahead::default(),
            steps: Steps::default(),
            reading: Reading::default(),
            parking: ParkingState::default(),
            writes: Writes::Nothing,
            written: ExecResult::default(),
        })
    }

    /// Reports whether the session is of no use, since its node speaks only a part of the native protocol.
    pub(crate) fn is_outdated(&self) -> bool {
        self.channel.is_outdated
    }

    /// Does what precedes the first request of any call.
    #[inline]
    fn begin_call(&mut self, call: &Call<'_>) -> Result<()> {
        self.await_stopped(call)?;
        self.drop_rest();
        self.proof.obtain(self.transaction.is_open(), call)
    }

    /// Fails if the texts would read the row id of an earlier user, which only the engine can forget.
    #[inline]
    fn check_row_id<'a>(&self, texts: impl IntoIterator<Item = &'a str>) -> Result<()> {
        if !self.channel.has_foreign_row_id() {
            return Ok(());
        }
        // The driver reads it only to put it back.
        let reads = |sql: &str| names(sql, "last_insert_rowid") && !sql.contains("quorate_row");
        let texts: Vec<_> = texts.into_iter().collect();
        if !texts.iter().any(|sql| reads(sql)) || unset_counter(texts.into_iter()).is_none() {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Unsupported,
            "on this server, last_insert_rowid() would be that of an earlier user of the connection: insert a row first",
        ))
    }

    pub(crate) fn with_logger(mut self, logger: Logger) -> Self {
        self.logger = logger;
        self
    }

    pub(crate) fn with_busy_timeout(mut self, timeout: Duration) -> Self {
        self.setup.set_busy_timeout(timeout);
        self.setup.accept();
        self
    }

    /// Tells the pool whether the node shares commits, and counts those in `shared`.
    pub(crate) fn with_shared_commits(mut self, shared: Arc<SharedCommits>) -> Self {
        shared.note_server(self.channel.is_native());
        self.shared_commits = Some(shared);
        self
    }

    /// Counts the commit of the last response, if it has shared an entry of the log.
    #[inline]
    fn count_shared_commit(&mut self) {
        if let Some((entry, commits)) = self.channel.take_shared_commit()
            && let Some(shared) = &self.shared_commits
        {
            shared.count_write(entry, commits);
            self.has_shared_commit = true;
        }
    }

    /// Follows the changes of the schema that are counted in `changes`, for all sessions of a pool.
    pub(crate) fn with_schema_changes(mut self, changes: Arc<AtomicU64>) -> Self {
        self.schema = SchemaChanges::shared(changes);
        self
    }
}

impl Session for DqliteSession {
    fn is_broken(&self) -> bool {
        self.channel.is_broken()
    }

    fn node(&self) -> Option<&str> {
        None
    }

    fn take_recoveries(&mut self) -> Recoveries {
        Recoveries {
            is_grouped: std::mem::take(&mut self.has_shared_commit),
            ..Recoveries::default()
        }
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn idle(&mut self) -> Idle {
        let has_steps = !self.steps.is_empty() || self.steps.has_unsent();
        if self.reading.is_open() || has_steps || self.stop.is_asked() {
            return Idle::UnexpectedData;
        }
        self.idle_channel()
    }

    fn is_silent(&self) -> bool {
        self.channel.stream.is_silent()
    }

    fn in_transaction(&self) -> bool {
        self.transaction.is_open()
    }

    fn transactions_ended(&self) -> u64 {
        self.transaction.ended()
    }

    fn has_session_state(&self) -> bool {
        self.setup.is_changed()
    }

    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool {
        self.has_session_state()
    }

    fn reset(&mut self) -> bool {
        SingleWriter::forget_counters(self);
        !self.has_session_state() && !self.stop.is_asked()
    }

    fn accept_session_state(&mut self) {
        self.setup.accept();
    }

    fn seat(&self) -> Option<&Seat> {
        self.channel.seat.as_deref()
    }

    fn rest(&self) {
        let Some(seat) = self.seat() else { return };
        // The rows of a query need no node once they have arrived.
        let is_writing = self.reading.is_open() && self.writes != Writes::Nothing;
        let has_steps = !self.steps.is_empty() || self.steps.has_unsent();
        let is_owed = self.channel.has_unanswered() || self.stop.is_asked();
        if !(self.transaction.is_open()
            || is_writing
            || has_steps
            || is_owed
            || self.has_rest_on_node())
        {
            seat.rest();
        }
    }

    fn into_changes(self: Box<Self>) -> Option<Box<dyn Changes>> {
        Some(self.serve_watches())
    }

    fn prepare(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<Description> {
        self.begin_call(call)?;
        self.channel.note_statement(sql, 1);
        let (text, native) = (sql, self.native(sql)?);
        let (facts, sql) = (self.facts_of(text, &native), &*native);
        let is_answered = facts.verb == Keyword::Pragma
            && matches!(
                pragmas::treatment(sql),
                Treatment::Replace(_) | Treatment::BusyTimeout(_) | Treatment::AsDqlite(_)
            );
        if is_answered || facts.is_empty() {
            return Ok(Description::default());
        }
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        let prepared = match self.statements.get(sql).copied() {
            Some(prepared) => prepared,
            None => {
                let kind = Kind::of(sql, facts)?;
                // Many pragmas take effect when they are prepared.
                if kind.pragma {
                    self.setup.note_sent(&facts);
                }
                let prepared = self.prepare_text(sql, kind, call)?;
                // Whether it cascades is decided when it is prepared (`drops`).
                if facts.drops_table {
                    self.statements.remove_where(|one| one.id == prepared.id);
                }
                prepared
            }
        };
        if prepared.kind.may_fail_partly() && self.wraps_writes(call)? {
            // The first run then takes one round trip, like the others.
            self.schema_traits(call)?;
        }
        Ok(Description {
            parameters: prepared.parameters,
            types: Arc::default(),
        })
    }

    fn exec(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.begin_call(call)?;
        self.channel.note_statement(sql, 1);
        let (text, statement) = (sql, self.look_up(sql, params, call)?);
        let (sql, kind) = (&*statement.sql, statement.kind);
        self.writes = kind.facts.writes;
        if kind.facts.is_empty() {
            return check_count(0, params.len()).map(|()| ExecResult::default());
        }
        self.check_row_id([sql])?;
        let may_cascade = kind.facts.drops && self.may_cascade(sql, call)?;
        if may_cascade && !kind.facts.has_several() {
            return self.drop_table(&statement, params, call);
        }
        let needs_care = self.setup.has_attached()
            || kind.hazard == Some(Hazard::InScript)
            || may_cascade && kind.hazard != Some(Hazard::LongScript);
        if kind.facts.has_several() && (!params.is_empty() || needs_care) {
            return self.exec_each(&statement, params, self.is_numbered(text), call);
        }
        if kind.hazard == Some(Hazard::LongScript) {
            return self.exec_in_parts(sql, call);
        }
        if self.runs_in_steps(kind) {
            return self.run_in_steps(&statement, params, call);
        }
        self.check_values(&statement, params, call)?;
        if kind.facts.has_several() {
            return self.exec_script(&statement, call);
        }
        if !kind.rows || kind.pragma {
            match self.exec_statement(&statement, params, call) {
                Err(error) if kind.pragma && may_be_wrong_request_type(&error) => {}
                done => return done,
            }
        }
        self.query_statement(&statement, params, call)?;
        let rows = self.drain(call)?;
        Ok(ExecResult {
            rows_affected: if kind.facts.returning { rows } else { 0 },
            ..self.written
        })
    }

    fn query(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.begin_call(call)?;
        self.channel.note_statement(sql, 1);
        let statement = self.look_up(sql, params, call)?;
        let (sql, kind) = (&*statement.sql, statement.kind);
        self.writes = kind.facts.writes;
        if kind.facts.is_empty() {
            self.written = ExecResult::default();
            self.reading.clear();
            return check_count(0, params.len());
        }
        one_statement(sql, kind)?;
        self.check_row_id([sql])?;
        self.check_values(&statement, params, call)?;
        if kind.facts.drops && self.may_cascade(sql, call)? {
            self.written = self.drop_table(&statement, params, call)?;
            self.reading.clear();
            return Ok(());
        }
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

    fn query_first(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.query(sql, params, call)
    }

    fn submit(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Option<Submission> {
        self.check_row_id([sql.as_str()]).ok()?;
        self.send_ahead(sql, params, Some(call))
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        Some(self.channel.stream.socket())
    }

    fn close(mut self: Box<Self>) {
        // Closing the connection stops a write without rows, which is better than waiting for its commit.
        let mut has_savepoint = self.savepoints.may_keep_lock();
        for step in self.steps.iter() {
            has_savepoint |= step.savepoint.is_some() && step.kind.rows;
            self.schema.note_unanswered(step.kind);
        }
        let change = self.schema.unanswered();
        let holds_lock =
            self.transaction.is_open() || self.reading.are_changed_rows() || has_savepoint;
        let is_awaited =
            change.is_some() || holds_lock && self.abilities.since_1_15() != Some(false);
        if is_awaited && self.channel.has_unanswered() {
            self.channel.close_after_answers(change);
        }
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.begin_call(call)?;
        let first = items.first().map_or("", |item| &item.sql);
        self.check_row_id(items.iter().map(|item| &*item.sql))?;
        self.check_drops(items, call)?;
        self.channel.note_statement(first, items.len());
        self.with_adapted(items, call, |session, items| {
            session.begin_batch(items, call)
        })
    }

    fn check_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.await_stopped(call)?;
        self.with_adapted(items, call, |session, items| {
            session.find_fault(items, call)
        })
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        self.next_answer(call)
    }

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter> {
        Some(self)
    }

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        Some(self)
    }

    fn parking(&mut self) -> Option<&mut dyn Parking> {
        Some(self)
    }

    lacks!(deferred_begin: DeferredBegin, joined_commit: JoinedCommit, postgres_protocol: PostgresProtocol);
    lacks!(typed_params: TypedParams, copying: Copying, asynchronous: Asynchronous);
    lacks!(gathered_inserts: GatheredInserts, picodata_texts: PicodataTexts);

    fn ping(&mut self, call: &Call<'_>) -> Result<()> {
        self.begin_call(call)?;
        self.channel.note_statement("", 0);
        self.converse(&Request::Leader, call).map_err(as_not_sent)?;
        let advertised = self.channel.advertised.clone();
        match self.channel.response().map_err(as_not_sent)? {
            Response::Node { address, .. } | Response::NodeLegacy { address }
                if address == advertised.as_deref().unwrap_or(&self.address) =>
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

impl Results for DqliteSession {
    fn columns(&self) -> &Columns {
        self.reading.columns()
    }

    fn written(&self) -> ExecResult {
        self.written
    }

    fn rows_write(&self) -> bool {
        self.writes != Writes::Nothing
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.reading.are_changed_rows()
    }

    fn next_row(&mut self) -> Result<NextRow> {
        self.step_row()
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.receive_part(call)
    }

    fn await_rows(&mut self, call: &Call<'_>) -> Result<bool> {
        self.await_part(call)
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
        self.discard_rows(call)
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.discard_rows(call)
    }
}

/// Reports whether a PRAGMA may have failed because it was sent as a query but returns no rows, or the other way
/// round. Which pragmas return rows depends on their argument and on the version of SQLite, and only 1.15 and later
/// accept those without rows as a query. Running a pragma twice does no harm.
fn may_be_wrong_request_type(error: &Error) -> bool {
    matches!(error.primary_code(), Some(SQLITE_ERROR | SQLITE_ROW))
}
