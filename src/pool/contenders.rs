//! Keeps the writers that wait in the queue of a dqlite node from taking all connections of their pool.
//!
//! A writer that has the pool's last connection, while another one waits at the node, waits there only for a [`GLANCE`]. If it has not
//! got the lock by then, it *steps aside*: it returns its connection, and waits here. Later writers wait behind it. A writer that
//! gives up calls one back, and one that gets the lock two. So this queue empties once the lock moves again, and they share commits.
//!
//! A script or a batch cannot be sent twice, so it steps aside without a glance.
//!
//! A connection that a program has checked out is only lent: no other checkout gets it, since that may last for ever.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;

/// The longest that a writer keeps the last connection from a reader. Most commits take far less.
pub(crate) const GLANCE: Duration = Duration::from_millis(100);

/// The writers of one endpoint.
#[derive(Default)]
pub(crate) struct Contenders(Mutex<State>);

#[derive(Default)]
struct State {
    /// The number of those that wait at the node for as long as they may.
    staying: usize,
    /// Those of them whose callers have not asked for the next result of a batch, each with the time from which it does not count.
    unread: BTreeMap<u64, Deadline>,
    /// The threads that have stepped aside, by the number of their arrival.
    aside: BTreeMap<u64, Arc<Waker>>,
    /// The number of checked-out connections whose writers wait without them.
    lent: u32,
    arrivals: u64,
    /// How often one has got the lock.
    wins: u64,
}

impl State {
    /// Reports whether a writer waits at the node that will call others back. The caller of an unread batch may be one of those.
    fn has_stayer(&self) -> bool {
        self.staying > self.unread.values().filter(|end| end.has_passed()).count()
    }
}

/// Where a writer waits next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Node,
    /// At the node, for a [`GLANCE`].
    Glance,
    Aside,
}

/// A call that needs the write lock. Dropping it calls others back.
pub(crate) struct Contender {
    all: Arc<Contenders>,
    number: u64,
    place: Option<Place>,
    /// The count of `wins` when it last stepped aside.
    wins: u64,
    has_lent: bool,
    may_glance: bool,
    pub(crate) has_won: bool,
}

impl Contenders {
    pub(super) fn lent(&self) -> u32 {
        self.0.lock().lent
    }

    /// Returns the number of those that have stepped aside.
    pub(super) fn waiting(&self) -> u32 {
        u32::try_from(self.0.lock().aside.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn enter(self: &Arc<Self>, may_glance: bool) -> Contender {
        let mut state = self.0.lock();
        state.arrivals += 1;
        Contender {
            all: Arc::clone(self),
            number: state.arrivals,
            place: None,
            wins: 0,
            has_lent: false,
            may_glance,
            has_won: false,
        }
    }
}

impl Contender {
    pub(crate) fn is_glancing(&self) -> bool {
        self.place == Some(Place::Glance)
    }

    /// Chooses the place for the next attempt. `may_leave` says that the call can do without its connection, and `is_last` that the
    /// pool has no other one left.
    pub(crate) fn choose(&mut self, may_leave: bool, is_last: bool) -> Place {
        let mut state = self.all.0.lock();
        state.lent -= u32::from(std::mem::take(&mut self.has_lent));
        // Whoever steps aside has one before it that will call it back.
        let place = match self.place {
            Some(Place::Node) => return Place::Node,
            None if may_leave && !state.aside.is_empty() => Place::Aside,
            _ if !may_leave || !is_last || !state.has_stayer() => Place::Node,
            _ if !self.may_glance => Place::Aside,
            Some(Place::Glance) => Place::Aside,
            _ => Place::Glance,
        };
        match place {
            Place::Node => state.staying += 1,
            Place::Glance => {}
            Place::Aside => {
                self.wins = state.wins;
                state.aside.insert(self.number, Waker::current());
            }
        }
        *self.place.insert(place)
    }

    /// Keeps a claim to its connection until it has one again.
    pub(crate) fn lend(&mut self) {
        self.all.0.lock().lent += 1;
        self.has_lent = true;
    }

    /// Records whether the caller of a batch waits for one of its results.
    pub(crate) fn set_awaited(&self, is_awaited: bool) {
        let unread = &mut self.all.0.lock().unread;
        match is_awaited {
            true => unread.remove(&self.number),
            false => unread.insert(self.number, Deadline::after(GLANCE)),
        };
    }

    pub(crate) fn is_new(&self) -> bool {
        self.place.is_none()
    }

    /// Reports whether another writer has got the lock since this one has stepped aside.
    pub(crate) fn has_lock_moved(&self) -> bool {
        self.all.0.lock().wins != self.wins
    }

    /// Waits aside until `end`, or returns true once it is called back.
    ///
    /// # Errors
    ///
    /// The call is cancelled, or its pool is closed.
    pub(crate) fn wait(&self, end: Deadline, call: &Call<'_>) -> Result<bool> {
        let (end, waker) = (end.min(call.deadline), Waker::current());
        while self.all.0.lock().aside.contains_key(&self.number) && !end.has_passed() {
            match call.at_most(end.min(Deadline::after(GLANCE))).wait(&waker) {
                Err(error) if error.kind() == ErrorKind::Timeout => {
                    let mut state = self.all.0.lock();
                    if !state.unread.is_empty() && !state.has_stayer() {
                        state.aside.remove(&self.number);
                    }
                }
                woken => woken?,
            }
        }
        Ok(self.all.0.lock().aside.remove(&self.number).is_none())
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        let mut state = self.all.0.lock();
        state.staying -= usize::from(self.place == Some(Place::Node));
        state.lent -= u32::from(self.has_lent);
        state.wins += u64::from(self.has_won);
        state.aside.remove(&self.number);
        state.unread.remove(&self.number);
        for (_, waker) in
            std::iter::from_fn(|| state.aside.pop_first()).take(1 + usize::from(self.has_won))
        {
            waker.wake();
        }
    }
}
