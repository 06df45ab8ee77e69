//! Group commit on dqlite: the writes that wait for the database share one transaction. `pool/groups` has their queue.
//!
//! This is for servers that do not speak the native protocol. One that does lets the transactions of all its clients share commits.

use std::sync::Arc;
use std::time::Duration;

use crate::config::GroupCommit;
use crate::connection::reporter::Reporter;
use crate::connection::transaction_state::TransactionState;
use crate::connection::{Connection, Found};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::answer::Answer;
use crate::pool::capabilities::{NO_ROW_ID, Shared, SingleWriter};
use crate::pool::carried;
use crate::pool::driver::{Results, RoutingHint, Session, read_rows, schema_version};
use crate::pool::groups::{Alone, KnownTables, Runner};
use crate::pool::inner::PoolInner;
use crate::pool::node_pool::Lease;
use crate::sql::{Dialect, Keyword, LONG_TEXT, Tables, Text};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};
use crate::{system, thread};

/// The longest that a write waits for its group to be sent, and that the runner waits for a connection or the lock. The
/// writes then run alone, and each gets its own error.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// How long the server has to answer the runner's own queries.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The most round trips before a group, during which its writes arrive.
const MAX_TRIPS: u32 = 4;

/// The size of a text and its values from which on a write runs alone, in bytes. Copying it would cost more than sharing
/// saves.
const MAX_SIZE: usize = LONG_TEXT;

pub(crate) const DEFINITIONS: &str = "SELECT tbl_name, sql FROM sqlite_master WHERE type <> 'index' \
                                      UNION ALL SELECT tbl_name, sql FROM sqlite_temp_master WHERE type <> 'index'";

/// How a write goes on.
pub(super) enum Turn {
    Done(Box<Answer>),
    /// It runs on a connection of its own, after it has waited so long for a group.
    Alone(Option<Alone>, Duration),
}

/// Reports whether a text begins with INSERT, UPDATE, DELETE or REPLACE. One that begins with WITH may never end, and
/// would keep the others waiting.
pub(super) fn takes_turns(pool: &PoolInner, sql: &Text<'_>) -> bool {
    let first = match sql.len() < LONG_TEXT {
        true => pool.backend.texts().facts(sql).keyword,
        // Only its session remembers such a text.
        false => Keyword::first(sql, Dialect::Sqlite),
    };
    first.is_dml()
}

impl PoolInner {
    /// Returns which writes the pool puts into groups for the server that it has now.
    #[inline]
    pub(super) fn group_commit(&self) -> GroupCommit {
        match self.cluster.shared_commits.is_up_to_pool() {
            true => self.config.group_commit(),
            false => GroupCommit::Off,
        }
    }
}

impl Connection {
    /// Reports whether `sql` takes its turn by [`join_group`](Connection::join_group).
    #[inline]
    pub(super) fn joins_groups(&self, sql: &Text<'_>) -> bool {
        self.session.pool.group_commit() == GroupCommit::On
            && self.session.transaction == TransactionState::Sound
            && !self.session.is_submitted
            && !self.session.pool.groups.is_history_read()
            && !self.session.lost_session_state
            && (self.session.settings.as_ref()).is_none_or(|one| one.is_empty())
            && !self.in_transaction()
            && self.parked.is_empty()
            && !self.session.peek().is_some_and(Session::has_session_state)
            && takes_turns(&self.session.pool, sql)
    }

    /// Runs a write in a group, if others are under way. Its session returns to the pool meanwhile, since the runner may
    /// need it.
    pub(super) fn join_group(&mut self, sql: &str, params: ParamsRef<'_>) -> Result<Turn> {
        let (deadline, _) = self.begin_run()?;
        let (_running, call) = self.cancel.enter(deadline);
        let session = &mut self.session;
        let leave = || {
            let taken = |lease: &mut Lease| carried::take(lease.session()?, &call.first_half());
            match session.lease.as_mut().map(taken) {
                Some(Ok(Some(counters))) => session.counters = Some(counters),
                Some(Ok(None)) => return None,
                Some(Err(error)) => {
                    let logger = &session.pool.config.logger;
                    logger.debug(format_args!("the write runs without group commit: {error}"));
                    return None;
                }
                None => {}
            }
            (session.lease, session.has_joined) = (None, true);
            Some(session.counters.unwrap_or_default().last_insert_id)
        };
        let turn = join(
            &session.pool,
            sql,
            params,
            &call,
            &mut session.reporter,
            leave,
        );
        match &turn {
            Turn::Done(answer) => session.counters = Some(answer.written()),
            Turn::Alone(_, waited) => (session.waited, self.next_call) = (*waited, Some(deadline)),
        }
        Ok(turn)
    }
}

/// Lets a write run alone if it meets no other one or cannot share, and otherwise waits for its group. `before_wait` returns
/// the last row id so far, or `None` if the write must run alone after all.
pub(super) fn join(
    pool: &Arc<PoolInner>,
    sql: &str,
    params: ParamsRef<'_>,
    call: &Call<'_>,
    reporter: &mut Option<Box<Reporter>>,
    before_wait: impl FnOnce() -> Option<i64>,
) -> Turn {
    let groups = &pool.groups;
    let alone = groups.try_alone();
    if alone.is_some() {
        return Turn::Alone(alone, Duration::ZERO);
    }
    // Half of each time limit is kept for an attempt of its own.
    let config = &pool.config;
    let limits = [
        call.deadline.remaining(),
        Some(config.busy_timeout()),
        config.pool.acquire_timeout,
    ];
    let halves = limits.into_iter().flatten().map(|limit| limit / 2);
    let wait = halves.fold(MAX_WAIT, Duration::min);
    let is_small = sql.len().saturating_add(params.size()) < MAX_SIZE;
    let may_share = || groups.may_share(sql, &pool.backend.texts().get(sql));
    if wait.is_zero() || !is_small || call.check().is_err() || !may_share() {
        return Turn::Alone(None, Duration::ZERO);
    }
    let Some(last_id) = before_wait() else {
        return Turn::Alone(None, Duration::ZERO);
    };
    let write = BatchItem {
        sql: sql.into(),
        params: params.into(),
    };
    let began = system::now();
    let (result, sendings) = groups.wait(write, Deadline::after(wait), call, |runner| {
        start(pool, runner)
    });
    if let Some(reporter) = reporter {
        reporter.grouped(sendings, result.is_some());
    }
    match result {
        Some(mut answer) => {
            if answer.failure().is_some() || answer.written().last_insert_id == NO_ROW_ID {
                answer.set_last_id(last_id);
            }
            Turn::Done(answer)
        }
        None => Turn::Alone(None, system::elapsed(began).min(wait)),
    }
}

fn start(pool: &Arc<PoolInner>, runner: Runner) {
    let (own, running) = (Arc::clone(pool), pool.enter_thread());
    let started = thread::start("quorate-group", move || {
        if let Err(error) = run(&own, runner) {
            let logger = &own.config.logger;
            logger.debug(format_args!(
                "the waiting writes run without group commit: {}",
                logger.shown(&error)
            ));
            own.groups.give_up(runner);
        }
        // The user's objects in the pool are released before the thread counts as ended.
        drop(own);
        drop(running);
    });
    if started.is_err() {
        pool.groups.give_up(runner);
    }
}

/// Runs groups until no write waits.
fn run(pool: &Arc<PoolInner>, runner: Runner) -> Result<()> {
    // The callers of a group are likely to write again at once, so the next one is begun before they are back. A caller
    // that was alone in its group writes faster without one.
    let mut last = Ran::default();
    while last.size > 1 || pool.groups.goes_on(runner) {
        let deadline = Some(Deadline::after(MAX_WAIT));
        // Each write is reported by its own caller.
        let (hint, lease) = (RoutingHint::Any, |call: &Call<'_>, now| {
            pool.lease(RoutingHint::Any, call, now).map(Found::Lease)
        });
        let mut connection = Connection::check_out_by(pool, hint, deadline, None, None, lease)?;
        connection.session.resting.is_patient = true;
        // By this text the runner takes its turn among the calls that wait for the write lock.
        last = connection.run(&Text::begin_immediate(), |session, _| {
            let Ran { size, waiting } = std::mem::take(&mut last);
            match size > 1 || pool.groups.waiting() > 0 {
                true => run_group(pool, session, size + waiting),
                false => Ok(Ran::default()),
            }
        })?;
    }
    Ok(())
}

/// The number of writes in a group, and of those that waited when it ended.
#[derive(Default)]
struct Ran {
    size: usize,
    waiting: usize,
}

/// Runs the writes that wait. `expected` is the number of callers that were there at the end of the last group.
///
/// # Errors
///
/// None of them was applied, and they wait again.
fn run_group(pool: &PoolInner, session: &mut dyn Session, expected: usize) -> Result<Ran> {
    if single_writer(session)?.queues_writers() {
        pool.cluster.shared_commits.note_server(true);
        let text = "the new leader shares commits itself";
        return Err(Error::new(ErrorKind::Unsupported, text));
    }
    let call = Call::until(Deadline::after(QUERY_TIMEOUT));
    let tokens = single_writer(session)?.next_tokens(&call)?;
    // The callers of the last group come back during this round trip. It is repeated while they do, since it takes much
    // less than the commit that they would wait for.
    let mut trips = 1..=MAX_TRIPS;
    let tables = loop {
        let before = pool.groups.waiting();
        let tables = read_tables(pool, session, &call).map_err(Error::into_rolled_back)?;
        let are_arriving = (before + 1..expected).contains(&pool.groups.waiting());
        if trips.next() == Some(MAX_TRIPS) || !are_arriving {
            break tables;
        }
    };
    let texts = pool.backend.texts();
    let group = (pool.groups).take(tokens, |sql| tables.let_share(&texts.get(sql)));
    let writes = group.writes();
    let size = writes.len();
    if size == 0 {
        return Ok(Ran::default());
    }
    let writer = single_writer(session)?;
    if pool.config.hook.is_on() {
        group.note_sent(&writer.address().into());
    }
    let (mut results, ended) = match writer.exec_together(&writes, None, &group.call()) {
        Ok(together) => (together.results, Ok(())),
        Err(error) => ((0..size).map(|_| Shared::Again).collect(), Err(error)),
    };
    for (result, write) in results.iter_mut().zip(&writes) {
        // The group has undone all of it, and FAIL keeps a part.
        if matches!(result, Shared::Done(Err(error)) if error.kind() == ErrorKind::Constraint && error.outcome() == Outcome::Rejected)
            && (texts.get(&write.sql).names_in_write())
                .is_some_and(|write| tables.tables.may_keep_rows(write))
        {
            *result = Shared::Alone;
        }
    }
    if session.take_recoveries().is_settled {
        group.note_settled();
    }
    let is_applied = |result: &&Shared| matches!(result, Shared::Done(Ok(_)));
    let applied = results.iter().filter(is_applied).count();
    pool.cluster.shared_commits.count_group(applied as u64);
    let waiting = pool.groups.waiting();
    if !pool.groups.finish(group, results) {
        single_writer(session)?.retire_receipt();
    }
    ended.map(|()| Ran { size, waiting })
}

fn single_writer(session: &mut dyn Session) -> Result<&mut dyn SingleWriter> {
    let missing = || Error::new(ErrorKind::Internal, "a group needs a session with dqlite");
    session.single_writer().ok_or_else(missing)
}

fn read_tables(
    pool: &PoolInner,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<KnownTables> {
    let stops = single_writer(session)?.has_turns();
    pool.groups
        .tables(schema_version(session, call)?, stops, || {
            let mut definitions = Vec::new();
            read_rows(session, DEFINITIONS, call, |row| {
                if let [ValueRef::Text(table), ValueRef::Text(sql)] = row {
                    definitions.push(((*table).to_owned(), (*sql).to_owned()));
                }
            })?;
            Ok(Tables::new(&definitions))
        })
}
