//! The thread that asks the server about the watches of a pool. It ends with the pool, or soon after the last watch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::changes::{ANY_TREE, Changes, MOST_ASKED_TREES, Question, Report};
use crate::pool::driver::{Attempt, Backend, Route, Target};
use crate::pool::inner::{PoolInner, is_transient};
use crate::pool::watches::{LONGEST_DOUBT, Need, Stage, State};
use crate::thread;

/// How long the server may hold a question. The next one proves that it still leads.
const LONGEST_HOLD: Duration = Duration::from_secs(1);
/// How long it has for any other answer, before the connection is given up. That doubles for each in a row, for a slow server.
const PATIENCE: Duration = Duration::from_secs(2);
const MOST_DOUBLINGS: u32 = 4;
/// How long the connection is kept without a watch, at least. A program may have one for each request that it serves.
const LINGER: Duration = Duration::from_secs(5);
/// SQLite's code for a name that it cannot resolve.
const SQLITE_ERROR: i32 = 1;

/// Waits until the pool knows its leader.
pub(super) fn await_server(pool: &PoolInner, call: &Call<'_>) -> Result<()> {
    if let Some(session) = route(pool, call)?.session {
        session.close();
    }
    Ok(())
}

pub(super) fn start(pool: &Arc<PoolInner>) -> Result<()> {
    let (running, pool) = (pool.enter_thread(), Arc::clone(pool));
    let started = thread::start("quorate-watch", move || {
        run(&pool);
        // The close of the pool waits until this thread has released the user's objects in it.
        drop(pool);
        drop(running);
    });
    started.map(drop).map_err(|error| {
        Error::new(
            ErrorKind::Internal,
            "the thread for watches cannot be started",
        )
        .with_source(error)
    })
}

fn backend(pool: &PoolInner) -> &dyn Backend {
    pool.backend.without_receipts().unwrap_or(&*pool.backend)
}

fn route(pool: &PoolInner, call: &Call<'_>) -> Result<Route> {
    let none = || Error::new(ErrorKind::Connect, "no server can be reached");
    backend(pool).route(&Target::ANY, call)?.ok_or_else(none)
}

fn call_until(pool: &PoolInner, deadline: Deadline) -> Call<'_> {
    Call {
        closing: Some(&pool.closing),
        ..Call::until(deadline)
    }
}

fn run(pool: &PoolInner) {
    let new_backoff = || Backoff::new(Duration::from_millis(5), Duration::from_secs(1));
    let (mut backoff, mut has_warned, mut timeouts) = (new_backoff(), false, 0);
    while let Err(error) = connect_and_serve(pool, PATIENCE * (1 << timeouts)) {
        let mut state = pool.watches.0.lock();
        let has_served = state.failure.replace(error.copy()).is_none();
        state.lose_connection(&error);
        if pool.closing.is_cancelled() || state.all.is_empty() {
            (state.is_running, state.failure) = (false, None);
            return;
        }
        let has_begun = |stage: &Stage| matches!(stage, Stage::Begun);
        let is_missed = state.all.values().any(|one| has_begun(&one.stage));
        drop(state);
        if has_served {
            (backoff, has_warned, timeouts) = (new_backoff(), false, 0);
        } else if error.kind() == ErrorKind::Timeout {
            timeouts = MOST_DOUBLINGS.min(timeouts + 1);
        }
        if is_missed && !is_passing(&error) && !std::mem::replace(&mut has_warned, true) {
            (pool.config.logger).warn(format_args!(
                "watches report a change every few seconds, since their connection fails: {error}"
            ));
        } else {
            (pool.config.logger).debug(format_args!("watches connect again: {error}"));
        }
        // The next attempt notices the close of the pool.
        let _ = backoff.pause(&call_until(pool, Deadline::NONE));
    }
}

/// Reports whether an error is one of those that a failover causes.
fn is_passing(error: &Error) -> bool {
    is_transient(error)
        || matches!(
            error.kind(),
            ErrorKind::Timeout | ErrorKind::NoLeader | ErrorKind::Disconnected
        )
}

/// Succeeds once no watch is left.
fn connect_and_serve(pool: &PoolInner, patience: Duration) -> Result<()> {
    let call = call_until(pool, pool.config.deadline());
    call.check()?;
    let Route {
        endpoint, session, ..
    } = route(pool, &call)?;
    let serve = || {
        let connect = || backend(pool).connect(&endpoint, Attempt::ALONE, &call);
        let unable = || Error::new(ErrorKind::Unsupported, "the server reports no changes");
        let changes = session.map_or_else(connect, Ok)?.into_changes();
        Link::open(pool, changes.ok_or_else(unable)?, patience)?.serve()
    };
    serve().inspect_err(|error| {
        backend(pool).report(&endpoint, error);
    })
}

/// One connection, and what is known through it.
struct Link<'a> {
    pool: &'a PoolInner,
    changes: Box<dyn Changes>,
    patience: Duration,
    /// The roots of each table. They were read after the server had told `of_all`, and hold until it tells another.
    trees: BTreeMap<String, Vec<u64>>,
    of_all: u64,
}

/// A watch in a question.
struct Asked {
    id: u64,
    tables: Arc<[String]>,
    is_new: bool,
    roots: Vec<u64>,
}

impl<'a> Link<'a> {
    fn open(
        pool: &'a PoolInner,
        mut changes: Box<dyn Changes>,
        patience: Duration,
    ) -> Result<Self> {
        // The server follows the schema from the first question on.
        let call = call_until(pool, Deadline::after(patience));
        let of_all = changes.ask(&Question::default(), &call)?.of_all;
        Ok(Link {
            pool,
            changes,
            patience,
            trees: BTreeMap::new(),
            of_all,
        })
    }

    fn serve(mut self) -> Result<()> {
        let mut was_empty = false;
        loop {
            let kick = CancelHandle::new();
            let mut state = self.pool.watches.0.lock();
            let is_empty = state.all.is_empty();
            if is_empty && was_empty {
                (state.is_running, state.kick, state.failure) = (false, None, None);
                return Ok(());
            }
            was_empty = is_empty;
            state.kick = Some(kick.clone());
            let (asked, held_after) = state.take_needs();
            drop(state);
            if !asked.is_empty() {
                self.ask(asked, held_after, &kick)?;
                continue;
            }
            let _running = kick.enter();
            let pause = Call {
                cancel: Some(&kick),
                ..call_until(self.pool, Deadline::after(LINGER))
            };
            while pause.wait(&Waker::current()).is_ok() {}
            self.pool.check_open()?;
        }
    }

    /// The server may hold the question if it has an entry to wait after.
    fn ask(
        &mut self,
        mut asked: Vec<Asked>,
        held_after: Option<u64>,
        kick: &CancelHandle,
    ) -> Result<()> {
        for one in &mut asked {
            self.resolve(one)?;
        }
        let mut question = Question {
            after: held_after.unwrap_or_default(),
            roots: asked.iter().flat_map(|one| &one.roots).copied().collect(),
        };
        question.roots.sort_unstable();
        question.roots.dedup();
        if question.roots.len() > MOST_ASKED_TREES {
            question.roots = vec![ANY_TREE];
        }
        let mut report = None;
        if held_after.is_some() {
            let _running = kick.enter();
            let hold = Call {
                cancel: Some(kick),
                ..call_until(self.pool, Deadline::after(LONGEST_HOLD))
            };
            report = self.changes.await_news(&question, &hold)?;
        }
        let call = call_until(self.pool, Deadline::after(self.patience));
        let report = report.map_or_else(|| self.changes.ask(&question, &call), Ok)?;
        if std::mem::replace(&mut self.of_all, report.of_all) != report.of_all {
            self.trees.clear();
        }
        self.pool
            .watches
            .0
            .lock()
            .take_report(&asked, &question, &report);
        Ok(())
    }

    /// Gives a watch its roots, or refuses a new one with an unknown table. A table that has gone later may come back.
    fn resolve(&mut self, asked: &mut Asked) -> Result<()> {
        if asked.tables.is_empty() {
            asked.roots.push(ANY_TREE);
        }
        for table in asked.tables.iter() {
            if let Some(roots) = self.trees.get(table).filter(|_| !asked.is_new) {
                asked.roots.extend(roots);
                continue;
            }
            let call = call_until(self.pool, Deadline::after(self.patience));
            let roots = match self.changes.trees_of(table, &call) {
                Err(error) if error.primary_code() == Some(SQLITE_ERROR) && asked.is_new => {
                    self.pool.watches.0.lock().refuse(asked.id, error);
                    return Ok(());
                }
                Err(error) if error.primary_code() == Some(SQLITE_ERROR) => vec![ANY_TREE],
                roots => roots?,
            };
            asked.roots.extend(&roots);
            self.trees.insert(table.clone(), roots);
        }
        Ok(())
    }
}

impl State {
    /// Returns the watches of the next question, and their first position unless one of them needs an answer at once.
    fn take_needs(&mut self) -> (Vec<Asked>, Option<u64>) {
        let (mut asked, mut held_after) = (Vec::new(), Some(u64::MAX));
        for (&id, watched) in self
            .all
            .iter_mut()
            .filter(|(_, one)| one.need != Need::Nothing)
        {
            if watched.is_asking() {
                (watched.need, held_after) = (Need::Answer, None);
            }
            held_after = held_after.min(watched.position);
            asked.push(Asked {
                id,
                tables: Arc::clone(&watched.tables),
                is_new: matches!(watched.stage, Stage::New),
                roots: Vec::new(),
            });
        }
        (asked, held_after)
    }

    fn take_report(&mut self, asked: &[Asked], question: &Question, report: &Report) {
        self.failure = None;
        // A root is missing only from a question about any tree.
        let entry_of = |root| {
            let index = question.roots.binary_search(root).unwrap_or_default();
            report.entries.get(index).copied().unwrap_or(u64::MAX)
        };
        for one in asked {
            let Some(watched) = self.all.get_mut(&one.id) else {
                continue;
            };
            let last = one.roots.iter().map(entry_of).fold(report.of_all, u64::max);
            let before = (watched.need, watched.has_news);
            match watched.stage {
                Stage::Refused(_) => continue,
                Stage::New => (watched.stage, watched.need) = (Stage::Begun, Need::Nothing),
                Stage::Begun => {
                    watched.has_news |= watched.position.is_none_or(|position| last > position)
                }
            }
            watched.position = Some(report.position);
            watched.proved_until = Deadline::after(LONGEST_DOUBT);
            if matches!(watched.need, Need::Answer | Need::News) {
                watched.need = if watched.has_news {
                    Need::Nothing
                } else {
                    Need::News
                };
            }
            if before != (watched.need, watched.has_news) {
                watched.waiters.wake_all();
            }
        }
    }

    fn refuse(&mut self, id: u64, error: Error) {
        if let Some(watched) = self.all.get_mut(&id) {
            (watched.stage, watched.need) = (Stage::Refused(error), Need::Nothing);
            watched.waiters.wake_all();
        }
    }

    fn lose_connection(&mut self, error: &Error) {
        let mut refused = Vec::new();
        for (&id, watched) in &mut self.all {
            watched.position = None;
            if matches!(watched.stage, Stage::New) && !is_passing(error) {
                refused.push(id);
            }
        }
        for id in refused {
            self.refuse(id, error.copy());
        }
    }
}
