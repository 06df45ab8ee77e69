//! The statements that wait for a round at one endpoint, and its runners.
//!
//! A runner seeks a connection, runs a round, or is idle. While statements wait, enough runners seek to take all of them. There
//! may be one runner more than connections, so one always seeks, and sends the statements back if none is to be had.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::lock::{Mutex, MutexGuard};
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::net::waker::Waker;
use crate::pool::multiplex::ticket::{Member, send_back};

/// The most statements in a round.
const MAX_ROUND: usize = 64;

/// For how long no statement is queued after the runners have found no connection. Calls then wait in the order of their
/// arrival, or go to another instance.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Waiting {
    /// The number of calls that have a ticket.
    callers: AtomicU32,
    connections: usize,
    state: Mutex<State>,
}

struct State {
    members: VecDeque<Arc<Member>>,
    runners: usize,
    seeking: usize,
    /// The last one is woken first, so that the others end.
    idle: Vec<Arc<Waker>>,
    /// When the first of `members` came to be the first.
    advanced: Moment,
    paused_until: Moment,
}

/// The caller must start one more runner, which is counted as seeking.
#[must_use]
pub(super) struct Start(pub(super) bool);

impl Waiting {
    pub(crate) fn new(connections: u32) -> Self {
        Waiting {
            callers: AtomicU32::new(0),
            connections: connections as usize,
            state: Mutex::new(State {
                members: VecDeque::new(),
                runners: 0,
                seeking: 0,
                idle: Vec::new(),
                advanced: Moment::LONG_AGO,
                paused_until: Moment::LONG_AGO,
            }),
        }
    }

    pub(crate) fn callers(&self) -> u32 {
        self.callers.load(Ordering::Relaxed)
    }

    /// Reports whether so many calls share that a connection which is free between two rounds is left to them.
    #[inline]
    pub(crate) fn is_crowded(&self) -> bool {
        self.callers() as usize >= 2 * self.connections
    }

    /// Returns the number of statements that wait.
    pub(crate) fn len(&self) -> u32 {
        u32::try_from(self.state.lock().members.len()).unwrap_or(u32::MAX)
    }

    /// Returns the most statements in a round: so few that all connections are used, and the server has as many processes to
    /// work with as without multiplexing.
    fn round_size(&self) -> usize {
        ((self.callers() as usize).div_ceil(self.connections)).clamp(1, MAX_ROUND)
    }

    /// Queues a statement, whose caller counts until [`leave`](Waiting::leave). Returns `None` during a pause.
    pub(super) fn enter(&self, member: &Arc<Member>, now: Moment) -> Option<Start> {
        let mut state = self.state.lock();
        if now < state.paused_until {
            return None;
        }
        self.callers.fetch_add(1, Ordering::Relaxed);
        if state.members.is_empty() {
            state.advanced = now;
        }
        state.members.push_back(Arc::clone(member));
        Some(self.summon(state))
    }

    pub(super) fn leave(&self) {
        self.callers.fetch_sub(1, Ordering::Relaxed);
    }

    fn lacks_seeker(&self, state: &State) -> bool {
        state.seeking * self.round_size() < state.members.len()
    }

    fn summon(&self, mut state: MutexGuard<'_, State>) -> Start {
        if !self.lacks_seeker(&state) {
            return Start(false);
        }
        if let Some(idle) = state.idle.pop() {
            state.seeking += 1;
            drop(state);
            idle.wake();
            return Start(false);
        }
        let has_room = state.runners <= self.connections;
        state.runners += usize::from(has_room);
        state.seeking += usize::from(has_room);
        Start(has_room)
    }

    /// Takes the statements of a round, for a runner that has found a connection.
    pub(super) fn take(&self) -> (Vec<Arc<Member>>, Start) {
        let mut state = self.state.lock();
        let size = self.round_size().min(state.members.len());
        let members = state.members.drain(..size).collect();
        state.seeking -= 1;
        state.advanced = Moment::recent();
        (members, self.summon(state))
    }

    /// Ends the search of a runner that has found no connection. If no other one has for `patience`, the statements return
    /// to their callers.
    pub(super) fn give_up(&self, patience: Duration) {
        let now = Moment::recent();
        let mut state = self.state.lock();
        state.seeking -= 1;
        if state.members.is_empty() || now.since(state.advanced) < patience {
            return;
        }
        state.paused_until = now.after(PAUSE);
        let members = std::mem::take(&mut state.members);
        drop(state);
        send_back(members);
    }

    /// Waits until a runner is to seek again. Returns false if `call` ends first, and so must the runner.
    pub(super) fn wait_for_work(&self, call: &Call<'_>) -> bool {
        let waker = Waker::current();
        let mut state = self.state.lock();
        if self.lacks_seeker(&state) {
            state.seeking += 1;
            return true;
        }
        state.idle.push(Arc::clone(&waker));
        loop {
            drop(state);
            let is_over = call.wait(&waker).is_err();
            state = self.state.lock();
            match state.idle.iter().position(|one| Arc::ptr_eq(one, &waker)) {
                None => return true,
                Some(place) if is_over => {
                    state.idle.remove(place);
                    state.runners -= 1;
                    return false;
                }
                Some(_) => {}
            }
        }
    }

    /// Forgets a runner that could not be started, or has failed. The statements that wait return to their callers.
    pub(super) fn lose_runner(&self, was_seeking: bool) {
        let mut state = self.state.lock();
        state.runners -= 1;
        state.seeking += usize::from(!was_seeking);
        drop(state);
        self.give_up(Duration::ZERO);
    }
}
