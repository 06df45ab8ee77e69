//! The watches of a pool. One thread asks the server about all of them, over a connection of its own (`asking`).
//!
//! A watch has a position in the server's log, and each answer moves it on and says whether its tables were written in between. It is a
//! part of the questions from the beginning of a wait until it has news, so a watch for which nobody waits costs the server nothing.
//! `engine/src/watches/README.md` has the server's side.

mod asking;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, Waiters};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::inner::PoolInner;

/// How long a wait gives the answer to a question of its own, even if it has news or no time left. That covers all earlier writes.
const GRACE: Duration = Duration::from_millis(100);
/// How long a wait blocks without an answer. It is more than a server that responds needs: see `asking`.
const LONGEST_DOUBT: Duration = Duration::from_millis(2500);

#[derive(Default)]
pub(crate) struct Watches(Mutex<State>);

#[derive(Default)]
struct State {
    all: BTreeMap<u64, Watched>,
    last_id: u64,
    is_running: bool,
    /// Ends the thread's present wait, for a new question.
    kick: Option<CancelHandle>,
    /// Why the thread has no connection.
    failure: Option<Error>,
}

struct Watched {
    /// Without any, it is for the whole database.
    tables: Arc<[String]>,
    waiters: Arc<Waiters>,
    stage: Stage,
    /// All changes up to this entry have counted. It means something only on the connection that has told it.
    position: Option<u64>,
    has_news: bool,
    need: Need,
    /// Until when the last answer lets a wait block.
    proved_until: Deadline,
}

enum Stage {
    New,
    Refused(Error),
    Begun,
}

/// What a watch needs of the thread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Nothing,
    /// An answer to a question that is yet to be sent.
    Question,
    /// The answer to the question that was sent.
    Answer,
    /// Questions that the server may hold until it has news.
    News,
}

impl Watched {
    fn is_asking(&self) -> bool {
        matches!(self.need, Need::Question | Need::Answer)
    }
}

impl State {
    fn get(&mut self, id: u64) -> Result<&mut Watched> {
        let closed = || Error::new(ErrorKind::Closed, "the watch is closed");
        self.all.get_mut(&id).ok_or_else(closed)
    }

    fn ask_about(&mut self, id: u64) -> Result<()> {
        let watched = self.get(id)?;
        watched.need = Need::Question;
        watched.proved_until = Deadline::after(LONGEST_DOUBT);
        self.kick.take().inspect(CancelHandle::cancel);
        Ok(())
    }
}

impl PoolInner {
    /// Returns the id of a new watch, once the server has told its position.
    pub(crate) fn begin_watch(
        self: &Arc<Self>,
        tables: Arc<[String]>,
        call: &Call<'_>,
    ) -> Result<u64> {
        // The error then says what each node has answered.
        asking::await_server(self, call)?;
        let waiters = Arc::<Waiters>::default();
        let mut state = self.watches.0.lock();
        if !state.is_running {
            asking::start(self)?;
            state.is_running = true;
        }
        state.last_id += 1;
        let id = state.last_id;
        let watched = Watched {
            tables,
            waiters: Arc::clone(&waiters),
            stage: Stage::New,
            position: None,
            has_news: false,
            need: Need::Nothing,
            proved_until: Deadline::NONE,
        };
        state.all.insert(id, watched);
        state.ask_about(id)?;
        drop(state);
        let begun = waiters.wait(call, || match &self.watches.0.lock().all.get(&id)?.stage {
            Stage::New => None,
            Stage::Refused(error) => Some(Err(error.copy())),
            Stage::Begun => Some(Ok(id)),
        });
        let explain = |end: Error| match &self.watches.0.lock().failure {
            Some(failure) if end.kind() == ErrorKind::Timeout => Err(failure.copy()),
            _ => Err(end),
        };
        begun
            .unwrap_or_else(explain)
            .inspect_err(|_| self.end_watch(id))
    }

    /// Reports whether the tables of a watch may have changed, and waits until `deadline` for that. `call` has no deadline.
    pub(crate) fn await_change(
        &self,
        id: u64,
        deadline: Deadline,
        call: &Call<'_>,
    ) -> Result<bool> {
        call.check()?;
        let (mut grace, mut is_last_question) = (Deadline::after(GRACE), deadline.has_passed());
        let mut state = self.watches.0.lock();
        state.ask_about(id)?;
        loop {
            let watched = state.get(id)?;
            let (need, has_news) = (watched.need, watched.has_news);
            let limit =
                if watched.is_asking() && (has_news || is_last_question) && !grace.has_passed() {
                    grace
                } else if has_news || watched.proved_until.has_passed() {
                    watched.has_news = false;
                    return Ok(true);
                } else if is_last_question {
                    return Ok(watched.is_asking() || watched.position.is_none());
                } else if deadline.has_passed() || need == Need::Nothing {
                    // In the second case, another thread has taken the news.
                    (grace, is_last_question) = (Deadline::after(GRACE), deadline.has_passed());
                    state.ask_about(id)?;
                    continue;
                } else {
                    deadline.min(watched.proved_until)
                };
            let waiters = Arc::clone(&watched.waiters);
            drop(state);
            let has_moved = || {
                let state = self.watches.0.lock();
                let is_same = |one: &Watched| (one.need, one.has_news) == (need, has_news);
                (!state.all.get(&id).is_some_and(is_same)).then_some(())
            };
            match waiters.wait(&call.at_most(limit), has_moved) {
                Err(end) if end.kind() != ErrorKind::Timeout => return Err(end),
                _ => state = self.watches.0.lock(),
            }
        }
    }

    /// Ends a watch and its waits. Never blocks.
    pub(crate) fn end_watch(&self, id: u64) {
        if self.is_forked() {
            return;
        }
        let mut state = self.watches.0.lock();
        if let Some(watched) = state.all.remove(&id) {
            watched.waiters.wake_all();
        }
    }
}
