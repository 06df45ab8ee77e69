//! The statements that wait for a round at one endpoint, and its runners.
//!
//! A runner seeks a connection, runs a round, or is idle. While statements wait, enough runners seek to take all of them. Each
//! waits in turn with the callers that run alone, for as long as it takes, so no backlog can keep the rounds from starting.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::lock::{Mutex, MutexGuard};
use crate::net::call::Call;
use crate::net::waker::Waker;
use crate::pool::answer::Origin;
use crate::pool::capabilities::Request;
use crate::pool::multiplex::round_trip::RoundTrip;
use crate::pool::ticket::{Ticket, Wakes};

/// The most statements in a round.
const MAX_ROUND: usize = 64;

/// A statement that waits for a round, or is in one.
pub(super) struct Member {
    pub(super) request: Request,
    pub(super) ticket: Ticket<Origin>,
}

/// Has statements that were not applied run alone.
pub(super) fn send_back(members: impl IntoIterator<Item = Arc<Member>>) {
    let mut wakes = Wakes::default();
    for member in members {
        member.ticket.end(None, &mut wakes);
    }
}

pub(crate) struct Waiting {
    /// The number of calls that have a ticket.
    callers: AtomicU32,
    connections: usize,
    pub(super) round_trip: Arc<RoundTrip>,
    state: Mutex<State>,
}

struct State {
    members: VecDeque<Arc<Member>>,
    runners: usize,
    seeking: usize,
    /// The last one is woken first, so that the others end.
    idle: Vec<Arc<Waker>>,
}

/// The caller must start one more runner, which is counted as seeking.
#[must_use]
pub(super) struct Start(pub(super) bool);

impl Waiting {
    pub(crate) fn new(connections: u32) -> Self {
        Waiting {
            callers: AtomicU32::new(0),
            connections: connections as usize,
            round_trip: Arc::new(RoundTrip::new()),
            state: Mutex::new(State {
                members: VecDeque::new(),
                runners: 0,
                seeking: 0,
                idle: Vec::new(),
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

    /// Queues a statement, whose caller counts until [`leave`](Waiting::leave).
    pub(super) fn enter(&self, member: &Arc<Member>) -> Start {
        let mut state = self.state.lock();
        self.callers.fetch_add(1, Ordering::Relaxed);
        state.members.push_back(Arc::clone(member));
        self.summon(state)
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

    /// Takes the statements of a round, for a runner that has ended its search.
    pub(super) fn take(&self) -> (Vec<Arc<Member>>, Start) {
        let mut state = self.state.lock();
        let size = self.round_size().min(state.members.len());
        let members = state.members.drain(..size).collect();
        state.seeking -= 1;
        (members, self.summon(state))
    }

    /// Forgets the statements whose callers have left, and reports whether any is left.
    pub(super) fn has_members(&self) -> bool {
        let members = &mut self.state.lock().members;
        members.retain(|member| member.ticket.is_waiting());
        !members.is_empty()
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
        state.seeking -= usize::from(was_seeking);
        let members = std::mem::take(&mut state.members);
        drop(state);
        send_back(members);
    }
}
