//! Waking a thread that waits in [`Call`](super::call::Call), from any other thread.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::platform::Event;
use crate::process::Own;
use crate::system;
use crate::thread::Uncancellable;

/// How long a thread without a descriptor that can wake it sleeps at a time.
pub(super) const FLAG_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// How many threads may have a waker before [`close_unused`] closes any. A program may close a pool after each request.
const FEW_THREADS: usize = 8;

/// Keeps a thread's waker open between its calls.
type Keeper = Mutex<Option<Arc<Waker>>>;

/// Those of all threads. Nobody waits for these locks: in a forked child, their owners may not exist.
static KEEPERS: Mutex<Vec<Weak<Keeper>>> = Mutex::new(Vec::new());

thread_local! {
    static CURRENT: RefCell<Option<Current>> = const { RefCell::new(None) };
}

struct Current {
    waker: Weak<Waker>,
    _keeper: Option<Arc<Keeper>>,
}

impl Current {
    /// Keeps a waker for as long as its thread lasts.
    fn lasting(waker: Arc<Waker>) -> Self {
        Current {
            waker: Arc::downgrade(&waker),
            _keeper: Some(Arc::new(Mutex::new(Some(waker)))),
        }
    }

    /// Keeps a waker until [`close_unused`]. One that has no descriptor, or cannot be listed, lasts only while a call holds it.
    fn listed(waker: &Arc<Waker>) -> Self {
        #[cfg(test)]
        if system::simulated().is_some() {
            return Current::lasting(Arc::clone(waker));
        }
        let keeper = waker.event().and(KEEPERS.try_lock()).map(|mut all| {
            let keeper = Arc::new(Mutex::new(Some(Arc::clone(waker))));
            all.retain(|one| one.strong_count() > 0);
            all.push(Arc::downgrade(&keeper));
            keeper
        });
        Current {
            waker: Arc::downgrade(waker),
            _keeper: keeper,
        }
    }
}

/// Closes the descriptors of the program's threads, each as soon as no call holds it. Go never ends the threads of a burst of calls.
pub(crate) fn close_unused() {
    let all = KEEPERS
        .try_lock()
        .filter(|all| all.len() > FEW_THREADS)
        .map(|mut all| std::mem::take(&mut *all));
    for keeper in all.iter().flatten().filter_map(Weak::upgrade) {
        drop(keeper.try_lock().and_then(|mut waker| waker.take()));
    }
}

/// Wakes one thread from its wait. Any other thread may use it.
///
/// A wake-up is remembered: if it comes before the wait, the next wait ends at once. A wait may also end without a
/// cause, so every waiter must check its condition again.
#[derive(Debug)]
pub(crate) struct Waker {
    signal: Own<WakeSignal>,
}

/// The means by which a thread learns that it was woken.
#[derive(Debug)]
enum WakeSignal {
    Event(Event),
    /// Used when no descriptor is left. The thread checks it every [`FLAG_CHECK_INTERVAL`].
    Flag(AtomicBool),
}

impl Drop for Waker {
    fn drop(&mut self) {
        // A thread that ends closes the descriptor outside of any call, perhaps with a pending cancellation.
        let _whole = Uncancellable::enter();
        self.signal = Own::new(WakeSignal::Flag(AtomicBool::new(false)));
    }
}

impl Waker {
    fn new(signal: WakeSignal) -> Arc<Self> {
        Arc::new(Waker {
            signal: Own::new(signal),
        })
    }

    /// Creates a waker for a thread that is about to be started, which must then [adopt](Waker::adopt) it.
    pub(crate) fn for_thread() -> Result<Arc<Self>> {
        let event = system::new_event().map_err(|error| {
            Error::new(
                ErrorKind::Internal,
                "no file descriptor is left to wait with; raise the limit of open files",
            )
            .with_source(error)
        })?;
        Ok(Waker::new(WakeSignal::Event(event)))
    }

    /// Creates a waker that needs no descriptor.
    pub(super) fn without_event() -> Arc<Self> {
        Waker::new(WakeSignal::Flag(AtomicBool::new(false)))
    }

    /// Returns the descriptor that becomes readable when the thread is woken, if there is one.
    pub(super) fn event(&self) -> Option<&Event> {
        match &*self.signal {
            WakeSignal::Event(event) => Some(event),
            WakeSignal::Flag(_) => None,
        }
    }

    /// Makes this the waker of the calling thread.
    pub(crate) fn adopt(self: Arc<Waker>) {
        CURRENT.with_borrow_mut(|current| *current = Some(Current::lasting(self)));
    }

    /// Replaces the waker of the calling thread and returns the previous one, for a simulation, whose threads
    /// take turns on one thread.
    #[cfg(test)]
    pub(crate) fn exchange(other: Option<Arc<Waker>>) -> Option<Arc<Waker>> {
        CURRENT
            .replace(other.map(Current::lasting))
            .and_then(|before| before.waker.upgrade())
    }

    /// Returns the waker of the calling thread, which is created on first use. If no descriptor is left, the waker
    /// works without one, so operations that need no further descriptor still succeed.
    // Not inlined: the caller would access the thread's storage first of all, which is a function
    // call in a shared library.
    #[inline(never)]
    pub(crate) fn current() -> Arc<Waker> {
        let make = || Waker::for_thread().unwrap_or_else(|_| Waker::without_event());
        CURRENT
            .try_with(|current| {
                let mut current = current.borrow_mut();
                // After a fork, both processes would wait for one event and consume each other's wake-ups.
                if let Some(waker) = current.as_ref().and_then(|one| one.waker.upgrade())
                    && waker.signal.is_ours()
                {
                    return waker;
                }
                let waker = make();
                *current = Some(Current::listed(&waker));
                waker
            })
            // The call is made while the thread's own storage is being destroyed.
            .unwrap_or_else(|_| make())
    }

    /// Ends the current wait of the thread, or its next one.
    pub(crate) fn wake(&self) {
        // In a child, the descriptor's number may refer to another file, and the waiting thread is the parent's.
        if !self.signal.is_ours() {
            return;
        }
        match &*self.signal {
            WakeSignal::Event(event) => system::set_event(event),
            WakeSignal::Flag(flag) => flag.store(true, Ordering::Release),
        }
    }

    /// Consumes the wake-ups so far. Returns false if there were none, except that a descriptor always returns true.
    pub(super) fn take(&self) -> bool {
        match &*self.signal {
            WakeSignal::Event(event) => {
                system::clear_event(event);
                true
            }
            WakeSignal::Flag(flag) => flag.swap(false, Ordering::AcqRel),
        }
    }
}

/// Removes a thread from a list, which may contain it several times, once.
pub(super) fn remove(threads: &mut Vec<Arc<Waker>>, waker: &Arc<Waker>) {
    if let Some(index) = threads.iter().position(|one| Arc::ptr_eq(one, waker)) {
        threads.swap_remove(index);
    }
}
