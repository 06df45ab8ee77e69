//! The limit on the connections of an endpoint: the permits, the waiters, and the idle connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, Waiters};
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::limit::ServerLimit;
use crate::system;

/// Grants a limited number of permits to callers, in the order of their arrival.
///
/// A waiting caller can be cancelled, has a deadline, and fails when the queue closes.
///
/// A permit comes with the idle item that was used last, if there is one, under the one lock that is taken anyway.
/// There are never more items than permits: a caller that gets a permit without an item creates one, and an item that
/// is removed keeps its permit until it is dropped.
pub(crate) struct Queue<T> {
    state: Mutex<State<T>>,
    size: u32,
    /// The threads that wait until no permit is in use.
    watchers: Waiters,
}

struct State<T> {
    inside: u32,
    /// The number of callers that were granted a permit while waiting, and have not yet taken the item that was left
    /// for them.
    granted: u32,
    waiting: VecDeque<Arc<Waiter>>,
    closed: bool,
    /// Whether a thread has ever waited until no permit is in use. Most callers need not look at `watchers`.
    is_watched: bool,
    /// The idle items. The last one is taken first.
    idle: Vec<IdleItem<T>>,
    /// Lowers the number of permits while the server accepts fewer connections.
    limit: Option<ServerLimit>,
}

/// An item that no caller uses.
struct IdleItem<T> {
    item: T,
    /// When it was first seen idle.
    seen: Option<Instant>,
}

struct Waiter {
    waker: Arc<Waker>,
    granted: AtomicBool,
    turned_away: AtomicBool,
    /// False for a thread of the pool, whose callers are counted elsewhere.
    is_caller: bool,
}

/// How often a thread of the pool asks whether it is to go on waiting, and the question. It keeps its place meanwhile.
pub(super) type Patience<'a> = (Duration, &'a dyn Fn() -> bool);

/// Why a caller got no permit.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The queue is closed for good.
    Closed,
    /// The waiters were turned away.
    TurnedAway,
    /// The call ended first.
    Ended(Error),
}

/// The right to hold one item, until it is dropped.
pub(crate) struct Permit<'g, T> {
    queue: &'g Queue<T>,
    /// The idle item that came with the permit, or one created since. It becomes idle when the permit is dropped.
    pub(crate) item: Option<T>,
}

impl<T> Queue<T> {
    /// Creates a queue with `size` permits.
    pub(crate) fn new(size: u32) -> Self {
        Queue {
            state: Mutex::new(State {
                inside: 0,
                granted: 0,
                waiting: VecDeque::new(),
                closed: false,
                is_watched: false,
                idle: Vec::new(),
                limit: None,
            }),
            size,
            watchers: Waiters::default(),
        }
    }

    /// Returns a permit if one is free and no caller waits.
    pub(crate) fn try_enter(&self) -> Option<Permit<'_, T>> {
        let mut state = self.state.lock();
        if state.closed || state.inside >= self.permits(&state) || !state.waiting.is_empty() {
            return None;
        }
        state.inside += 1;
        Some(self.permit(&mut state))
    }

    /// Like [`try_enter`](Queue::try_enter), with the newest idle item that `fits`.
    pub(super) fn try_enter_with(
        &self,
        mut fits: impl FnMut(&mut T) -> bool,
    ) -> Option<Permit<'_, T>> {
        let mut state = self.state.lock();
        if state.closed || state.inside >= self.permits(&state) || !state.waiting.is_empty() {
            return None;
        }
        let at = state.idle.iter_mut().rposition(|one| fits(&mut one.item))?;
        state.inside += 1;
        let item = Some(state.idle.remove(at).item);
        Some(Permit { queue: self, item })
    }

    /// Returns a permit without an item, to create one, if no caller waits and there are fewer than `most` items,
    /// including those in use.
    pub(crate) fn try_enter_below(&self, most: u32) -> Option<Permit<'_, T>> {
        let mut state = self.state.lock();
        if state.closed
            || state.count() >= most.min(self.permits(&state))
            || !state.waiting.is_empty()
        {
            return None;
        }
        state.inside += 1;
        Some(Permit {
            queue: self,
            item: None,
        })
    }

    /// Waits for a permit, until the call ends at the latest.
    pub(crate) fn enter(&self, call: &Call<'_>) -> Result<Permit<'_, T>, Refusal> {
        self.enter_as(call, None)
    }

    /// Like [`enter`](Queue::enter). Only a caller, who has no `patience`, counts as [`waiting`](Queue::waiting).
    pub(super) fn enter_as(
        &self,
        call: &Call<'_>,
        patience: Option<Patience<'_>>,
    ) -> Result<Permit<'_, T>, Refusal> {
        let waker = Waker::current();
        let waiter = Arc::new(Waiter {
            waker: Arc::clone(&waker),
            granted: AtomicBool::new(false),
            turned_away: AtomicBool::new(false),
            is_caller: patience.is_none(),
        });
        let mut next_try = {
            let mut state = self.state.lock();
            if state.closed {
                return Err(Refusal::Closed);
            }
            if state.inside < self.permits(&state) && state.waiting.is_empty() {
                state.inside += 1;
                return Ok(self.permit(&mut state));
            }
            state.waiting.push_back(Arc::clone(&waiter));
            self.grant(&mut state)
        };
        loop {
            let next = patience.map_or(next_try, |(time, _)| next_try.min(Deadline::after(time)));
            let waited = match call.at_most(next).wait(&waker) {
                Err(error) if error.kind() == ErrorKind::Timeout && next.has_passed() => {
                    let gives_up = patience.is_some_and(|(_, goes_on)| !goes_on());
                    waiter.turned_away.fetch_or(gives_up, Ordering::AcqRel);
                    call.check()
                }
                waited => waited,
            };
            let mut state = self.state.lock();
            next_try = self.grant(&mut state);
            if waiter.granted.load(Ordering::Acquire) {
                state.granted -= 1;
                return Ok(self.permit(&mut state));
            }
            let refusal = match waited {
                _ if state.closed => Refusal::Closed,
                _ if waiter.turned_away.load(Ordering::Acquire) => Refusal::TurnedAway,
                Ok(()) => continue,
                Err(error) => Refusal::Ended(self.ended(&state, error)),
            };
            state.waiting.retain(|other| !Arc::ptr_eq(other, &waiter));
            return Err(refusal);
        }
    }

    /// Returns the number of permits that may be in use now.
    fn permits(&self, state: &State<T>) -> u32 {
        let limit = state.limit.as_ref();
        limit.map_or(self.size, |limit| limit.permits().min(self.size))
    }

    /// Grants the free permits to waiters. Returns when the server's limit frees another one.
    fn grant(&self, state: &mut State<T>) -> Deadline {
        // Read first: if it passes in between, the waiter wakes at once.
        let next_try = state
            .limit
            .as_ref()
            .map_or(Deadline::NONE, ServerLimit::next_try);
        while !state.closed
            && state.inside < self.permits(state)
            && let Some(waiter) = state.waiting.pop_front()
        {
            state.inside += 1;
            state.granted += 1;
            waiter.granted.store(true, Ordering::Release);
            waiter.waker.wake();
        }
        next_try
    }

    /// Changes what is known of the server's limit. `change` gets the number of items once each permit in use has one.
    pub(super) fn change_limit<R>(
        &self,
        change: impl FnOnce(&mut Option<ServerLimit>, u32) -> R,
    ) -> R {
        let mut state = self.state.lock();
        let (count, was_limited) = (state.count(), state.limit.is_some());
        let result = change(&mut state.limit, count);
        if was_limited || state.limit.is_some() {
            // Each looks for a free permit, and for the time of the next try.
            state.waiting.iter().for_each(|waiter| waiter.waker.wake());
        }
        result
    }

    fn permit(&self, state: &mut State<T>) -> Permit<'_, T> {
        Permit {
            queue: self,
            item: state.idle.pop().map(|idle| idle.item),
        }
    }

    /// Returns another idle item, for a caller whose permit came with one that it cannot use.
    pub(crate) fn take_idle(&self) -> Option<T> {
        self.state.lock().idle.pop().map(|idle| idle.item)
    }

    /// Ends a permit that was [kept](Permit::keep), and makes `item` idle. A closed queue drops the item.
    pub(crate) fn leave(&self, mut item: Option<T>) {
        let mut state = self.state.lock();
        if !state.closed {
            let idle = item.take().map(|item| IdleItem { item, seen: None });
            state.idle.extend(idle);
        }
        state.inside -= 1;
        if !state.waiting.is_empty() {
            self.grant(&mut state);
        }
        if state.inside == 0 && state.is_watched {
            self.watchers.wake_all();
        }
        // The item is dropped outside of the lock, since this may close a connection.
        drop(state);
        drop(item);
    }

    /// Removes all idle items. Each keeps its permit until it is dropped.
    pub(crate) fn clear(&self) -> Vec<Permit<'_, T>> {
        self.clear_if(system::now(), |_, _| true)
    }

    /// Removes the idle items for which `is_over` returns true, given the time when the item was first seen idle.
    /// Each keeps its permit until it is dropped.
    pub(crate) fn clear_if(
        &self,
        now: Instant,
        is_over: impl Fn(&T, Instant) -> bool,
    ) -> Vec<Permit<'_, T>> {
        let mut state = self.state.lock();
        let spare = state.spare();
        let over: Vec<_> = state
            .idle
            .extract_if(..spare, |idle| {
                is_over(&idle.item, *idle.seen.get_or_insert(now))
            })
            .map(|idle| Permit {
                queue: self,
                item: Some(idle.item),
            })
            .collect();
        state.inside += count(over.len());
        over
    }

    /// Returns the number of items, and the number of idle ones.
    pub(crate) fn items(&self) -> (u32, u32) {
        let state = self.state.lock();
        (state.count(), count(state.spare()))
    }

    /// Returns the error of a call that has ended with `error` while it waited for a connection elsewhere.
    pub(super) fn none_free(&self, error: Error) -> Error {
        self.ended(&self.state.lock(), error)
    }

    fn ended(&self, state: &State<T>, error: Error) -> Error {
        if error.kind() != ErrorKind::Timeout {
            return error;
        }
        if let Some(limit) = &state.limit {
            return limit.error();
        }
        let all = match self.size {
            1 => "the one connection of the pool is".to_owned(),
            size => format!("all {size} connections of the pool are"),
        };
        Error::new(
            ErrorKind::PoolTimeout,
            format!("{all} in use; return them sooner or raise pool_max_conns"),
        )
    }

    /// Turns all waiters away, and grants no more permits.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        for waiter in &state.waiting {
            waiter.waker.wake();
        }
    }

    /// Turns all current waiters away.
    pub(crate) fn turn_away(&self) {
        for waiter in self.state.lock().waiting.drain(..) {
            waiter.turned_away.store(true, Ordering::Release);
            waiter.waker.wake();
        }
    }

    /// Waits until no permit is in use. Returns false if `deadline` passes first.
    pub(crate) fn wait_empty(&self, deadline: Deadline) -> bool {
        self.state.lock().is_watched = true;
        let is_empty = || (self.in_use() == 0).then_some(());
        self.watchers.wait(&Call::until(deadline), is_empty).is_ok()
    }

    /// Reports whether a caller would have to wait for a permit.
    pub(crate) fn is_full(&self) -> bool {
        let state = self.state.lock();
        state.inside >= self.permits(&state) || !state.waiting.is_empty()
    }

    /// Returns the number of permits in use.
    pub(crate) fn in_use(&self) -> u32 {
        self.state.lock().inside
    }

    /// Returns the number of waiters.
    pub(crate) fn waiting(&self) -> u32 {
        count(
            self.state
                .lock()
                .waiting
                .iter()
                .filter(|one| one.is_caller)
                .count(),
        )
    }
}

impl<T> State<T> {
    /// Returns the number of idle items that were not left for a waiter. These are the first ones.
    fn spare(&self) -> usize {
        self.idle.len().saturating_sub(self.granted as usize)
    }

    /// Returns the number of items once each permit in use has one.
    fn count(&self) -> u32 {
        self.inside.saturating_add(count(self.spare()))
    }
}

fn count(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}

impl<T> Permit<'_, T> {
    /// Drops the item, then frees the permit.
    pub(crate) fn discard(mut self) {
        drop(self.item.take());
    }

    /// Drops the item, and leaves it to the caller to [end](Queue::leave) the permit.
    pub(crate) fn keep(mut self) {
        drop(self.item.take());
        std::mem::forget(self);
    }
}

impl<T> Drop for Permit<'_, T> {
    fn drop(&mut self) {
        self.queue.leave(self.item.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::cancel::CancelHandle;
    use std::thread;

    fn soon() -> Call<'static> {
        Call::until(Deadline::after(Duration::from_millis(20)))
    }

    fn late() -> Call<'static> {
        Call::until(Deadline::after(Duration::from_secs(10)))
    }

    fn wait_for_waiters<T>(queue: &Queue<T>, count: u32) {
        while queue.waiting() != count {
            thread::yield_now();
        }
    }

    #[test]
    fn a_full_pool_ends_with_a_pool_timeout() {
        let queue = Arc::new(Queue::<()>::new(1));
        let permit = queue.enter(&soon()).unwrap();
        let Err(Refusal::Ended(error)) = queue.enter(&soon()) else {
            panic!("the queue let a second caller in");
        };
        assert_eq!(error.kind(), ErrorKind::PoolTimeout);
        assert_eq!(queue.waiting(), 0);
        drop(permit);
        queue.enter(&soon()).unwrap();
    }

    #[test]
    fn callers_are_served_in_order() {
        let queue = Arc::new(Queue::<()>::new(1));
        let mut permit = Some(queue.enter(&late()).unwrap());
        let (sender, receiver) = std::sync::mpsc::channel();
        let mut threads = Vec::new();
        for number in 0..4 {
            let (queue, sender) = (Arc::clone(&queue), sender.clone());
            threads.push(thread::spawn({
                let queue = Arc::clone(&queue);
                move || {
                    let permit = queue.enter(&late()).unwrap();
                    sender.send(number).unwrap();
                    drop(permit);
                }
            }));
            wait_for_waiters(&queue, number + 1);
        }
        permit.take();
        for thread in threads {
            thread.join().unwrap();
        }
        assert_eq!(receiver.try_iter().collect::<Vec<_>>(), [0, 1, 2, 3]);
    }

    #[test]
    fn a_close_fails_every_waiter_and_reports_the_last_connection() {
        let queue = Arc::new(Queue::<()>::new(1));
        let permit = queue.enter(&late()).unwrap();
        let threads: Vec<_> = (0..8)
            .map(|_| {
                let queue = Arc::clone(&queue);
                thread::spawn(move || matches!(queue.enter(&late()), Err(Refusal::Closed)))
            })
            .collect();
        wait_for_waiters(&queue, 8);
        queue.close();
        for thread in threads {
            assert!(thread.join().unwrap());
        }
        assert!(!queue.wait_empty(Deadline::after(Duration::from_millis(10))));
        let watcher = {
            let queue = Arc::clone(&queue);
            thread::spawn(move || queue.wait_empty(Deadline::after(Duration::from_secs(10))))
        };
        drop(permit);
        assert!(watcher.join().unwrap());
    }

    #[test]
    fn a_waiter_can_be_cancelled() {
        let queue = Arc::new(Queue::<()>::new(1));
        let _permit = queue.enter(&late()).unwrap();
        let handle = CancelHandle::new();
        let canceller = {
            let (queue, handle) = (Arc::clone(&queue), handle.clone());
            thread::spawn(move || {
                wait_for_waiters(&queue, 1);
                handle.cancel();
            })
        };
        let _running = handle.enter();
        let call = Call {
            cancel: Some(&handle),
            ..late()
        };
        let Err(Refusal::Ended(error)) = queue.enter(&call) else {
            panic!("the call was not cancelled");
        };
        assert_eq!(error.kind(), ErrorKind::Cancelled);
        canceller.join().unwrap();
    }

    #[test]
    fn waiting_calls_fail_once() {
        let queue = Arc::new(Queue::<()>::new(1));
        let permit = queue.try_enter().unwrap();
        let refused = thread::scope(|scope| {
            let waiter = scope.spawn(|| queue.enter(&late()));
            wait_for_waiters(&queue, 1);
            queue.turn_away();
            waiter.join().unwrap()
        });
        assert!(matches!(refused, Err(Refusal::TurnedAway)));
        assert_eq!((queue.waiting(), queue.in_use()), (0, 1));
        drop(permit);
        assert!(queue.enter(&soon()).is_ok());
    }

    #[test]
    fn a_returned_value_is_reused() {
        let queue = Queue::new(2);
        let mut first = queue.try_enter().unwrap();
        let mut second = queue.try_enter().unwrap();
        assert_eq!((first.item, second.item), (None, None));
        (first.item, second.item) = (Some(1), Some(2));
        assert_eq!(queue.items(), (2, 0));
        drop(first);
        drop(second);
        assert_eq!(queue.items(), (2, 2));
        let found = queue.enter(&soon()).unwrap();
        assert_eq!(found.item, Some(2));
        assert_eq!(queue.try_enter().unwrap().item, Some(1));
        assert_eq!((queue.take_idle(), queue.take_idle()), (Some(1), None));
        drop(found);
        assert_eq!((queue.items(), queue.in_use()), ((1, 1), 0));
    }

    #[test]
    fn a_removed_connection_keeps_its_permit_until_it_is_dropped() {
        let queue = Queue::new(2);
        let mut permits = [(); 2].map(|()| queue.try_enter().unwrap());
        for (item, permit) in permits.iter_mut().enumerate() {
            permit.item = Some(item);
        }
        drop(permits);
        let mut cleared = queue.clear();
        assert_eq!(
            (cleared.len(), queue.items(), queue.in_use()),
            (2, (2, 0), 2)
        );
        assert!(queue.try_enter().is_none() && queue.try_enter_below(2).is_none());
        cleared.pop().unwrap().discard();
        assert_eq!(queue.try_enter().unwrap().item, None);
        cleared.pop().unwrap().discard();
        assert_eq!((queue.items(), queue.in_use()), ((0, 0), 0));
    }

    #[test]
    fn connections_are_made_only_below_the_minimum() {
        let queue = Queue::new(3);
        queue.try_enter().unwrap().item = Some(1);
        let mut maker = queue.try_enter_below(2).unwrap();
        assert_eq!(maker.item, None);
        assert!(queue.try_enter_below(2).is_none());
        maker.item = Some(2);
        drop(maker);
        assert_eq!(queue.items(), (2, 2));
        assert!(queue.try_enter_below(2).is_none());
        queue.close();
        assert!(queue.try_enter_below(3).is_none());
    }

    #[test]
    fn a_waiter_gets_the_item_of_the_returned_permit() {
        let queue = Queue::new(1);
        let mut permit = queue.try_enter().unwrap();
        permit.item = Some(7);
        let found = thread::scope(|scope| {
            let waiter = scope.spawn(|| queue.enter(&late()).unwrap().item.take());
            wait_for_waiters(&queue, 1);
            drop(permit);
            waiter.join().unwrap()
        });
        assert_eq!(found, Some(7));
    }

    #[test]
    fn a_closed_pool_keeps_no_idle_connection() {
        let queue = Queue::new(1);
        let mut permit = queue.try_enter().unwrap();
        let item = Arc::new(());
        permit.item = Some(Arc::clone(&item));
        queue.close();
        drop(permit);
        assert_eq!(queue.items(), (0, 0));
        assert_eq!(Arc::strong_count(&item), 1);
    }

    #[test]
    fn connections_are_evicted_after_their_idle_time() {
        let queue = Queue::new(1);
        let start = Instant::now();
        let limit = Duration::from_secs(1);
        let is_over = |now: Instant| move |_: &i32, since: Instant| now - since >= limit;
        let at = |seconds| start + Duration::from_secs(seconds);
        let look = |seconds| {
            let mut over = queue.clear_if(at(seconds), is_over(at(seconds)));
            over.pop().and_then(|mut permit| permit.item.take())
        };
        queue.try_enter().unwrap().item = Some(1);
        assert_eq!((look(0), look(0)), (None, None));
        // Used in between, so its idle time starts again.
        drop(queue.try_enter());
        assert_eq!((look(1), look(2), look(2)), (None, Some(1), None));
    }
}
