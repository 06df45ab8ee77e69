//! The connections to a node that is to be replaced, and which of them may end without failing a call (`embedded/home/upgrade`).
//!
//! A connection has a seat from its dial on. The seat is busy unless its session has said that it rests, and it has to be woken before
//! a request is queued. Only a resting seat is taken away, so a request either gets its answer or is known not to be sent.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::lock::Mutex;
use crate::net::call::Call;

const BUSY: u8 = 0;
/// Busy since the last [`Seats::review`].
const WATCHED: u8 = 1;
const RESTING: u8 = 2;
const TAKEN: u8 = 3;

/// Whether a call had too little time to wait for the next node, since the last [`Seats::review`].
#[derive(Default)]
pub(crate) struct Hurry(AtomicBool);

impl Hurry {
    /// Notes a call that has to wait for a connection. The driver's own calls have a second or more.
    pub(crate) fn note_wait(&self, call: &Call<'_>) {
        if !call.deadline.leaves(Duration::from_millis(900)) {
            self.0.store(true, SeqCst);
        }
    }
}

/// The seats of this process at one node.
pub(crate) struct Seats {
    all: Mutex<Vec<Weak<Seat>>>,
    /// The longest time for which a call may have to wait for the next node.
    pause: Duration,
    hurry: Arc<Hurry>,
    is_clearing: AtomicBool,
}

pub(crate) struct Seat {
    seats: Arc<Seats>,
    state: AtomicU8,
    /// `last_insert_rowid()` and `changes()`, as the node has told them last.
    pub(crate) row_id: AtomicI64,
    pub(crate) changes: AtomicU64,
}

impl Seats {
    pub(crate) fn new(pause: Duration, hurry: Arc<Hurry>) -> Arc<Seats> {
        Arc::new(Seats {
            all: Mutex::default(),
            pause,
            hurry,
            is_clearing: AtomicBool::new(false),
        })
    }

    pub(crate) fn add(self: &Arc<Self>) -> Arc<Seat> {
        let seat = Arc::new(Seat {
            seats: Arc::clone(self),
            state: AtomicU8::new(BUSY),
            row_id: AtomicI64::new(0),
            changes: AtomicU64::new(0),
        });
        self.all.lock().push(Arc::downgrade(&seat));
        seat
    }

    fn in_use(&self) -> Vec<Arc<Seat>> {
        let mut all = self.all.lock();
        all.retain(|seat| seat.strong_count() > 0);
        all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Reports whether, since the last review, each seat has rested and each call had time for the pause.
    pub(crate) fn review(&self) -> bool {
        let mut is_able = !self.hurry.0.swap(false, SeqCst);
        for seat in self.in_use() {
            is_able &= seat.change(BUSY, WATCHED) != WATCHED;
        }
        is_able
    }

    /// Takes each seat away as soon as it rests, until [`stop_clearing`](Self::stop_clearing). Reports whether none is left.
    pub(crate) fn clear(&self) -> bool {
        self.is_clearing.store(true, SeqCst);
        let is_left = |seat: &Arc<Seat>| seat.change(RESTING, TAKEN) < RESTING;
        self.in_use().into_iter().filter(is_left).count() == 0
    }

    pub(crate) fn stop_clearing(&self) {
        self.is_clearing.store(false, SeqCst);
    }

    pub(crate) fn has_hurried(&self) -> bool {
        self.hurry.0.load(SeqCst)
    }
}

impl Seat {
    /// Returns the state before.
    fn change(&self, from: u8, to: u8) -> u8 {
        let (Ok(before) | Err(before)) = self.state.compare_exchange(from, to, SeqCst, SeqCst);
        before
    }

    /// Returns false if the seat was taken away. Otherwise it stays until it rests again.
    pub(crate) fn wake(&self) -> bool {
        self.change(RESTING, BUSY) != TAKEN
    }

    /// Like [`wake`](Self::wake), for a call that can go on with another connection.
    pub(crate) fn wake_for(&self, call: &Call<'_>) -> bool {
        // A call within a transaction never waits for the next node.
        if self.state.load(SeqCst) >= RESTING && !call.deadline.leaves(self.seats.pause) {
            self.seats.hurry.0.store(true, SeqCst);
        }
        self.wake()
    }

    pub(crate) fn rest(&self) {
        // A connection in a loop of calls rests too briefly to be seen.
        let next = if self.seats.is_clearing.load(SeqCst) {
            TAKEN
        } else {
            RESTING
        };
        if self.change(BUSY, next) == WATCHED {
            self.change(WATCHED, next);
        }
    }

    pub(crate) fn is_taken(&self) -> bool {
        self.state.load(SeqCst) == TAKEN
    }
}
