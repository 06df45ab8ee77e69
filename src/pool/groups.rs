//! The writes of a pool that wait to share a commit. `connection/group` runs them.
//!
//! A write that meets no other one runs alone, on the thread of its caller. Those that arrive meanwhile wait here, and a
//! thread of the pool, the runner, takes all of them at once. No caller runs a group, since it must be free to return at
//! its own deadline.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::answer::Answer;
use crate::pool::capabilities::{Shared, Tokens};
use crate::pool::ticket::{Ticket, Waited, Wakes};
use crate::sql::{Scanned, Tables};
use crate::value::params::BatchItem;

/// The most writes in a group. More hardly raise the rate, and make each caller wait longer.
const MAX_WRITES: usize = 128;

/// How long the tables that a runner has read keep a write from waiting for a group.
const TABLES_TRUSTED: Duration = Duration::from_secs(10);

/// For how long a text runs alone that the server has stopped. Stopping it has cost all writers a twentieth of that.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Groups {
    state: Mutex<State>,
    tables: Mutex<Option<KnownTables>>,
    /// The texts that the server has stopped, each with the end of its pause.
    slow: Mutex<Vec<(Arc<str>, Deadline)>>,
    /// See `connection/counters`.
    is_history_read: AtomicBool,
}

#[derive(Default)]
struct State {
    /// The number of writes that run alone.
    alone: usize,
    /// The runner that takes the waiting writes. One that has kept a write waiting for too long is replaced.
    runner: Option<Runner>,
    runners_started: u64,
    waiting: VecDeque<Arc<Member>>,
}

/// Identifies a runner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Runner(u64);

#[derive(Clone)]
pub(crate) struct KnownTables {
    schema_version: i64,
    checked: Moment,
    pub(crate) tables: Arc<Tables>,
    /// Whether their server stops a slow write of a group.
    has_turns: bool,
}

impl KnownTables {
    pub(crate) fn let_share(&self, text: &Scanned) -> bool {
        (text.names_in_write()).is_some_and(|write| {
            self.tables.let_share(write) && (self.has_turns || self.tables.is_short(write))
        })
    }
}

/// A write that waits for a group, or is in one.
pub(crate) struct Member {
    pub(crate) write: BatchItem,
    deadline: Deadline,
    /// Once it is sent, with its index in the group.
    ticket: Ticket<(Arc<Sending>, usize)>,
    sendings: Mutex<Sendings>,
}

/// The groups that a write was in, for its report.
#[derive(Default)]
pub(crate) struct Sendings {
    pub(crate) times: u32,
    /// Where the last one ran, and whether a receipt has shown that it was applied.
    pub(crate) node: Option<Arc<str>>,
    pub(crate) is_settled: bool,
}

/// What the members of a group share while it is sent.
struct Sending {
    tokens: Option<Tokens>,
    /// The number of members whose calls have not returned. The last one cancels the group.
    present: AtomicUsize,
    cancel: CancelHandle,
}

/// A write that runs alone, until this is dropped.
pub(crate) struct Alone(Arc<Groups>);

impl Drop for Alone {
    fn drop(&mut self) {
        self.0.state.lock().alone -= 1;
    }
}

/// The members that a runner has taken. Those that get no result because of a panic learn that theirs is unknown.
pub(crate) struct Group {
    members: Vec<Arc<Member>>,
    sending: Arc<Sending>,
}

impl Groups {
    /// Lets a write run alone if no other one is under way.
    pub(crate) fn try_alone(self: &Arc<Self>) -> Option<Alone> {
        let mut state = self.state.lock();
        (state.alone == 0 && state.runner.is_none()).then(|| {
            state.alone += 1;
            Alone(Arc::clone(self))
        })
    }

    /// Reports whether a write may be able to share. The runner decides that, by the tables as they are then.
    pub(crate) fn may_share(&self, sql: &str, text: &Scanned) -> bool {
        let is_paused = |(slow, end): &(Arc<str>, Deadline)| **slow == *sql && !end.has_passed();
        !self.slow.lock().iter().any(is_paused)
            && match self.trusted_tables() {
                Some(known) => known.let_share(text),
                None => {
                    (text.names_in_write()).is_some_and(|write| Tables::default().let_share(write))
                }
            }
    }

    fn trusted_tables(&self) -> Option<KnownTables> {
        let known = self.tables.lock().clone();
        known.filter(|known| Moment::recent().since(known.checked) < TABLES_TRUSTED)
    }

    /// Returns the tables as they were last read, or none.
    pub(crate) fn last_tables(&self) -> Arc<Tables> {
        (self.tables.lock().as_ref()).map_or_else(Arc::default, |known| Arc::clone(&known.tables))
    }

    /// Returns the tables of this version of the schema, and calls `read` if they are not known.
    pub(crate) fn tables(
        &self,
        schema_version: i64,
        has_turns: bool,
        read: impl FnOnce() -> Result<Tables>,
    ) -> Result<KnownTables> {
        let known = self.tables.lock().clone();
        let tables = match known.filter(|known| known.schema_version == schema_version) {
            Some(known) => known.tables,
            None => Arc::new(read()?),
        };
        let known = KnownTables {
            schema_version,
            checked: Moment::recent(),
            tables,
            has_turns,
        };
        Ok(self.tables.lock().insert(known).clone())
    }

    pub(crate) fn is_history_read(&self) -> bool {
        self.is_history_read.load(Ordering::Relaxed)
    }

    /// Returns whether that was known before.
    pub(crate) fn note_history_read(&self) -> bool {
        self.is_history_read.swap(true, Ordering::Relaxed)
    }

    /// Waits until a group has run the write. Calls `start` if there is no runner. Returns `None` if the write was not
    /// applied and must run alone, which it does at `wait_limit` at the latest unless it has been sent.
    pub(crate) fn wait(
        &self,
        write: BatchItem,
        wait_limit: Deadline,
        call: &Call<'_>,
        start: impl FnOnce(Runner),
    ) -> (Option<Box<Answer>>, Sendings) {
        let member = Arc::new(Member {
            write,
            deadline: call.deadline,
            ticket: Ticket::new(wait_limit, None),
            sendings: Mutex::default(),
        });
        let mut state = self.state.lock();
        state.waiting.push_back(Arc::clone(&member));
        let is_new = state.runner.is_none();
        state.runners_started += u64::from(is_new);
        let next = Runner(state.runners_started);
        let runner = *state.runner.get_or_insert(next);
        drop(state);
        if is_new {
            start(runner);
        }
        let answer = match member.ticket.wait(&call.at_most(wait_limit), call) {
            Waited::Ended(answer) => answer,
            Waited::Left((sending, index), end) => {
                Some(Answer::of_error(sending.leave(index, end)))
            }
            Waited::Unsent => {
                let mut state = self.state.lock();
                state.waiting.retain(|other| !Arc::ptr_eq(other, &member));
                let ended = call.check();
                // Its connection may be dead. The next write starts another runner.
                state.runner.take_if(|own| ended.is_ok() && *own == runner);
                ended.err().map(Answer::of_error)
            }
        };
        let sendings = std::mem::take(&mut *member.sendings.lock());
        (answer, sendings)
    }

    /// Takes the waiting writes for a group. Those that `can_share` refuses run alone. `tokens` are those of its receipt.
    pub(crate) fn take(&self, tokens: Option<Tokens>, can_share: impl Fn(&str) -> bool) -> Group {
        let mut members: Vec<_> = {
            let waiting = &mut self.state.lock().waiting;
            waiting.drain(..waiting.len().min(MAX_WRITES)).collect()
        };
        let sending = Arc::new(Sending {
            tokens,
            // One more, until all are counted.
            present: AtomicUsize::new(1),
            cancel: CancelHandle::new(),
        });
        let mut last: Option<(Arc<str>, bool)> = None;
        let (mut index, now, wakes) = (0, Moment::now(), &mut Wakes::default());
        members.retain(|member| {
            let sql = &member.write.sql;
            last.take_if(|(known, _)| known != sql);
            let (_, shares) = last.get_or_insert_with(|| (Arc::clone(sql), can_share(sql)));
            if !*shares {
                member.ticket.end(None, wakes);
                return false;
            }
            let sent = || {
                sending.present.fetch_add(1, Ordering::AcqRel);
                index += 1;
                (Arc::clone(&sending), index - 1)
            };
            member.ticket.send(now, sent, wakes)
        });
        sending.count_out();
        Group { members, sending }
    }

    /// Gives each member of a group its result. Returns false if one had left, perhaps with the token.
    pub(crate) fn finish(&self, mut group: Group, results: Vec<Shared>) -> bool {
        let (mut again, mut has_all, wakes) = (Vec::new(), true, &mut Wakes::default());
        let answered = results.len().min(group.members.len());
        for (member, result) in group.members.drain(..answered).zip(results) {
            has_all &= match result {
                Shared::Done(result) => {
                    let answer = result.map_or_else(Answer::of_error, Answer::of_result);
                    member.ticket.end(Some(answer), wakes)
                }
                Shared::Alone => member.ticket.end(None, wakes),
                Shared::Slow => {
                    let slow = &mut self.slow.lock();
                    slow.retain(|(_, end)| !end.has_passed());
                    slow.push((Arc::clone(&member.write.sql), Deadline::after(SLOW_PAUSE)));
                    member.ticket.end(None, wakes)
                }
                Shared::Again => {
                    again.push(Arc::clone(&member));
                    member.ticket.take_back(wakes)
                }
            };
        }
        let waiting = &mut self.state.lock().waiting;
        for member in again
            .into_iter()
            .rev()
            .filter(|one| one.ticket.is_waiting())
        {
            waiting.push_front(member);
        }
        has_all
    }

    /// Returns the number of writes that the next group would have.
    pub(crate) fn waiting(&self) -> usize {
        self.state.lock().waiting.len().min(MAX_WRITES)
    }

    /// Reports whether a runner has more to do. If not, it ends.
    pub(crate) fn goes_on(&self, runner: Runner) -> bool {
        let mut state = self.state.lock();
        if state.waiting.is_empty() {
            state.runner.take_if(|own| *own == runner);
            return false;
        }
        *state.runner.get_or_insert(runner) == runner
    }

    /// Ends a runner that has failed. The writes that wait for it run alone, and get errors of their own.
    pub(crate) fn give_up(&self, runner: Runner) {
        let mut state = self.state.lock();
        if state.runner.is_some_and(|own| own != runner) {
            return;
        }
        state.runner = None;
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        let wakes = &mut Wakes::default();
        for member in waiting {
            member.ticket.end(None, wakes);
        }
    }
}

impl Sending {
    /// Returns the error of a member whose call ends before its group.
    fn leave(&self, index: usize, end: Error) -> Error {
        self.count_out();
        let error = end.with_outcome(Outcome::Unknown);
        match &self.tokens {
            Some(token_of) => error.with_token(&token_of(index)),
            None => error,
        }
    }

    fn count_out(&self) {
        if self.present.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.cancel.cancel();
        }
    }
}

impl Group {
    pub(crate) fn writes(&self) -> Vec<&BatchItem> {
        self.members.iter().map(|member| &member.write).collect()
    }

    /// Records for the reports of the members that the group is sent to `node`.
    pub(crate) fn note_sent(&self, node: &Arc<str>) {
        for member in &self.members {
            let mut sendings = member.sendings.lock();
            sendings.times += 1;
            sendings.node = Some(Arc::clone(node));
        }
    }

    /// Records for the same that a receipt has shown it to be applied.
    pub(crate) fn note_settled(&self) {
        for member in &self.members {
            member.sendings.lock().is_settled = true;
        }
    }

    /// Returns a call that lasts as long as that of any member.
    pub(crate) fn call(&self) -> Call<'_> {
        let deadlines = self.members.iter().map(|member| member.deadline);
        let later = |one: Deadline, other| if one.min(other) == one { other } else { one };
        let deadline = deadlines.reduce(later).unwrap_or(Deadline::NONE);
        Call::within(deadline, Some(&self.sending.cancel))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for member in &self.members {
            let text = "the thread that ran the group commit of this write has failed";
            let error = Error::new(ErrorKind::Internal, text);
            let answer = Answer::of_error(error.with_outcome(Outcome::Unknown));
            member.ticket.end(Some(answer), &mut Wakes::default());
        }
    }
}

#[cfg(test)]
mod tests;
