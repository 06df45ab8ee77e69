//! The calls of a pool that wait for the write lock of a dqlite database, in the order of their arrival.
//!
//! The engine keeps that queue itself, and only needs a [limit](time_to_wait). Any other server refuses a write while another
//! connection has the lock. A call that only retries after pauses hardly ever gets the lock from threads that write all the
//! time, and the lock is unused while all calls pause. So a refused call enters this queue, later writes enter behind it, and
//! the first in the queue retries as soon as a connection of the pool has released the lock.
//!
//! The queue only decides when a call tries. The server decides who writes, and other programs take its lock without
//! notice. So the first call also retries after its own pauses, and each of the others after [`LONGEST_WAIT`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::error::{ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;

/// How long a call waits behind others before it tries out of turn: the first may hang on a dead connection.
const LONGEST_WAIT: Duration = Duration::from_millis(100);

/// The least and the most time that a call keeps for the refusal of a node. That looks at its queue every 10 ms.
const FOR_REFUSAL: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// Returns how much of `wanted` a statement may spend in the queue of a node, so that its refusal arrives before `deadline`.
#[inline]
pub(crate) fn time_to_wait(wanted: Duration, deadline: Deadline) -> Duration {
    let (least, most) = FOR_REFUSAL;
    if deadline.leaves(wanted.saturating_add(most)) {
        return wanted;
    }
    let left = deadline.remaining().unwrap_or(Duration::MAX);
    let margin = (least + left / 16).min(most).min(left / 2);
    wanted.min(left - margin)
}

/// The queue of one endpoint.
#[derive(Default)]
pub(crate) struct Writers {
    /// The number of [`Writer`]s, so that a call takes no lock while there is none.
    count: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The waiting threads, by the number of their arrival.
    waiting: BTreeMap<u64, Arc<Waker>>,
    arrivals: u64,
    /// Whether the write lock may have been released since the first call last tried.
    may_be_free: bool,
}

impl State {
    fn is_first(&self, number: u64) -> bool {
        self.waiting.range(..number).next().is_none()
    }

    fn wake_first(&mut self) {
        self.may_be_free = true;
        if let Some(waker) = self.waiting.values().next() {
            waker.wake();
        }
    }
}

impl Writers {
    pub(crate) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    /// Puts the calling thread at the end of the queue.
    pub(crate) fn enter(self: &Arc<Self>) -> Writer {
        let waker = Waker::current();
        self.count.fetch_add(1, Ordering::Relaxed);
        let mut state = self.state.lock();
        state.arrivals += 1;
        let number = state.arrivals;
        state.waiting.insert(number, Arc::clone(&waker));
        Writer {
            writers: Arc::clone(self),
            number,
            waker,
        }
    }

    /// Makes the first call try now, because the write lock was released.
    pub(crate) fn wake_first(&self) {
        if !self.is_empty() {
            self.state.lock().wake_first();
        }
    }
}

/// A call in the queue. Dropping it gives the next one its turn.
pub(crate) struct Writer {
    writers: Arc<Writers>,
    number: u64,
    waker: Arc<Waker>,
}

impl Writer {
    /// Waits until the call should try. While it is the first, it waits no longer than `pause`.
    ///
    /// # Errors
    ///
    /// Fails if the call ends first.
    pub(crate) fn wait(&self, pause: Duration, call: &Call<'_>) -> Result<()> {
        let (as_first, behind) = (Deadline::after(pause), Deadline::after(LONGEST_WAIT));
        loop {
            let mut state = self.writers.state.lock();
            // The call may have been evicted.
            state.waiting.insert(self.number, Arc::clone(&self.waker));
            let is_first = state.is_first(self.number);
            if is_first && std::mem::take(&mut state.may_be_free) {
                return call.check();
            }
            drop(state);
            let until = if is_first { as_first } else { behind };
            match call.at_most(until).wait(&self.waker) {
                Err(error) if error.kind() == ErrorKind::Timeout => return call.check(),
                woken => woken?,
            }
        }
    }

    /// Leaves the queue after the call has got the write lock, without waking the next one.
    ///
    /// If that was out of turn, the first call may hang, so it is evicted. It has its place again when it waits.
    pub(crate) fn succeeded(self) {
        let mut state = self.writers.state.lock();
        if !state.is_first(self.number)
            && let Some((_, first)) = state.waiting.pop_first()
        {
            first.wake();
        }
        state.waiting.remove(&self.number);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.writers.count.fetch_sub(1, Ordering::Relaxed);
        let mut state = self.writers.state.lock();
        if state.waiting.remove(&self.number).is_some() && state.is_first(self.number) {
            state.wake_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue<const N: usize>() -> (Arc<Writers>, [Writer; N]) {
        let writers = Arc::new(Writers::default());
        let entered = [(); N].map(|()| writers.enter());
        (writers, entered)
    }

    fn order(writers: &Writers) -> Vec<u64> {
        writers.state.lock().waiting.keys().copied().collect()
    }

    /// Reports whether a writer with an endless pause gets to try within `time`.
    fn tries_within(writer: &Writer, time: Duration) -> bool {
        let call = Call::until(Deadline::after(time));
        writer.wait(Duration::from_secs(3600), &call).is_ok()
    }

    const SHORT: Duration = Duration::from_millis(10);
    const LONG: Duration = Duration::from_secs(30);

    #[test]
    fn a_release_lets_the_first_try_once() {
        let (writers, [first, second]) = queue();
        assert!(!tries_within(&first, SHORT));
        writers.wake_first();
        assert!(!tries_within(&second, SHORT));
        assert!(tries_within(&first, LONG));
        assert!(!tries_within(&first, SHORT));
    }

    #[test]
    fn the_next_tries_if_the_first_gives_up_but_not_if_it_has_the_lock() {
        let (writers, [first, second, third]) = queue();
        drop(first);
        assert!(tries_within(&second, LONG));
        second.succeeded();
        assert!(!tries_within(&third, SHORT));
        drop(third);
        assert!(writers.is_empty());
    }

    #[test]
    fn a_call_that_hangs_is_evicted_and_keeps_its_place() {
        let (writers, [hanging, second, _third]) = queue();
        assert!(tries_within(&second, LONG));
        second.succeeded();
        assert_eq!(order(&writers), [3]);
        tries_within(&hanging, SHORT);
        assert_eq!(order(&writers), [1, 3]);
    }
}
