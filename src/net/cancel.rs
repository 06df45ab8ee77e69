//! Cancelling calls from another thread.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::net::waker::{Waker, remove};

/// Cancels calls from any thread.
///
/// There are two kinds of handle. [`CancelHandle::new`] creates one that is passed to calls
/// ([`Pool::cancel_with`](crate::Pool::cancel_with)). Once cancelled, it stays cancelled, and every running or future
/// call that uses it fails with [`ErrorKind::Cancelled`](crate::ErrorKind::Cancelled).
/// [`Connection::cancel_handle`](crate::Connection::cancel_handle) returns the handle of a connection. Cancelling that
/// one interrupts the call that is running on the connection at the moment, or the query whose rows are being read, and
/// does nothing if there is neither.
///
/// A cancelled call returns promptly, whatever the server does. Its error says what happened to the
/// statement. After a cancelled call, the connection is either ready for the next call or replaced.
///
/// Cancelling never blocks. A handle can be cloned and can outlive the calls that it cancels.
#[derive(Debug, Clone)]
pub struct CancelHandle {
    state: Arc<State>,
}

#[derive(Debug)]
struct State {
    cancelled: AtomicBool,
    /// Whether a cancellation outlasts the call that it ended.
    sticky: bool,
    /// Whether a single copy can cancel, because its owner lends it to the calls.
    lent: bool,
    /// Whether more rows of a query are to be read. Then a cancellation between two calls ends the query. Changed while
    /// `running` is locked.
    reading: AtomicBool,
    /// The threads that are in a call that uses this handle.
    running: Mutex<Vec<Arc<Waker>>>,
    ask: Option<Ask>,
    /// How many nanoseconds a host has waited for a connection before the next call.
    waited: AtomicU64,
}

impl State {
    /// Forgets a cancellation that has nothing left to end. `running` is the locked list of this state.
    fn forget(&self, running: &[Arc<Waker>]) {
        if !self.sticky && running.is_empty() && !self.reading.load(Ordering::Relaxed) {
            self.cancelled.store(false, Ordering::SeqCst);
        }
    }
}

/// It gets its handle, and whether the program has requested this call of it.
type AskFn = dyn Fn(&CancelHandle, bool) -> bool + Send + Sync;

/// A function that reports whether the call that is waiting on this thread should end.
struct Ask {
    function: Box<AskFn>,
    /// When the program wants an extra call of it.
    due: Mutex<Option<Deadline>>,
    grace: Mutex<Grace>,
}

/// The beginning of each call, in which the function is called only at the program's request.
#[derive(Default)]
struct Grace {
    length: Option<Duration>,
    end: Option<Deadline>,
    /// Whether the function has to be called at that end.
    is_owed: bool,
}

impl Ask {
    fn next(&self) -> Option<Deadline> {
        let due = *self.due.lock();
        let grace = self.grace.lock();
        let owed = grace.end.filter(|_| grace.is_owed);
        due.into_iter().chain(owed).reduce(Deadline::min)
    }
}

impl fmt::Debug for Ask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ask")
    }
}

impl Default for CancelHandle {
    fn default() -> Self {
        CancelHandle::new()
    }
}

impl CancelHandle {
    /// Creates a handle that stays cancelled once it is cancelled.
    pub fn new() -> Self {
        CancelHandle::with(true, false, None)
    }

    /// Creates a handle that calls `ask` to find out whether to cancel. `ask` runs on the thread of
    /// each call that uses the handle: when a signal handler has interrupted its wait, and every half
    /// second. Once `ask` has returned true, the handle is cancelled. This costs nothing for a call
    /// that does not have to wait.
    ///
    /// It is for a host program whose signal handlers only set a flag, which is then
    /// read outside of the handler.
    pub fn with_interrupt(ask: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        CancelHandle::asking(Box::new(move |_, _| ask()))
    }

    pub(crate) fn asking(function: Box<AskFn>) -> Self {
        let ask = Ask {
            function,
            due: Mutex::new(None),
            grace: Mutex::default(),
        };
        CancelHandle::with(true, true, Some(ask))
    }

    /// Creates a handle that calls only borrow: that with which a closing pool ends them, or one of the C interface.
    pub(crate) fn lent() -> Self {
        CancelHandle::with(true, true, None)
    }

    /// Creates the handle of a connection. A cancellation ends the running call and is then forgotten.
    pub(crate) fn for_connection() -> Self {
        CancelHandle::with(false, false, None)
    }

    fn with(sticky: bool, lent: bool, ask: Option<Ask>) -> Self {
        CancelHandle {
            state: Arc::new(State {
                cancelled: AtomicBool::new(false),
                sticky,
                lent,
                reading: AtomicBool::new(false),
                running: Mutex::new(Vec::new()),
                ask,
                waited: AtomicU64::new(0),
            }),
        }
    }

    /// Records how long a host has waited for a connection before the next call that has this handle.
    pub(crate) fn set_waited(&self, nanoseconds: u64) {
        self.state.waited.store(nanoseconds, Ordering::Relaxed);
    }

    /// Returns that time, once.
    pub(crate) fn take_waited(&self) -> Duration {
        Duration::from_nanos(self.state.waited.swap(0, Ordering::Relaxed))
    }

    /// Cancels the handle. Never blocks. Any thread may call this, any number of times.
    pub fn cancel(&self) {
        let running = self.state.running.lock();
        if self.state.sticky || !running.is_empty() || self.state.reading.load(Ordering::Relaxed) {
            self.state.cancelled.store(true, Ordering::SeqCst);
        }
        for waker in running.iter() {
            waker.wake();
        }
    }

    /// Reports whether the handle is cancelled or, for the handle of a connection,
    /// whether the running call is.
    pub fn is_cancelled(&self) -> bool {
        self.state.cancelled.load(Ordering::Relaxed)
    }

    /// Sets whether more rows of a query are to be read on the connection of this handle.
    pub(crate) fn set_reading(&self, reading: bool) {
        if !self.state.sticky {
            let running = self.state.running.lock();
            self.state.reading.store(reading, Ordering::Relaxed);
            self.state.forget(&running);
        }
    }

    /// Reports whether the handle has an interrupt function.
    pub(crate) fn asks(&self) -> bool {
        self.state.ask.is_some()
    }

    /// Sets for how long after [`begin_grace`](CancelHandle::begin_grace) the interrupt function is put off.
    pub(crate) fn set_grace(&self, length: Duration) {
        if let Some(ask) = &self.state.ask {
            ask.grace.lock().length = Some(length);
        }
    }

    /// Reports whether the interrupt function is put off, which is for the sake of signal handlers.
    pub(crate) fn has_grace(&self) -> bool {
        (self.state.ask.as_ref()).is_some_and(|ask| ask.grace.lock().length.is_some())
    }

    /// Notes that the host begins a call, and so has had the chance to handle earlier signals.
    pub(crate) fn begin_grace(&self) {
        if let Some(ask) = &self.state.ask {
            let mut grace = ask.grace.lock();
            grace.end = grace.length.map(Deadline::after);
            grace.is_owed = false;
        }
    }

    /// Calls the interrupt function, between two waits, and cancels the handle if it returns true. Within the grace
    /// period, makes that due at its end instead.
    pub(crate) fn ask(&self) {
        let Some(ask) = &self.state.ask else { return };
        let is_early = {
            let mut grace = ask.grace.lock();
            grace.is_owed = grace.end.is_some_and(|end| !end.has_passed());
            grace.is_owed
        };
        if !is_early && self.wants_end(false) {
            self.cancel();
        }
    }

    /// Has the interrupt function called by the first call that waits at `time` or later. Of several times, the earliest counts.
    pub(crate) fn ask_at(&self, time: Deadline) {
        if let Some(ask) = &self.state.ask {
            let mut due = ask.due.lock();
            *due = Some(due.map_or(time, |due| due.min(time)));
        }
        for waker in self.state.running.lock().iter() {
            waker.wake();
        }
    }

    /// Calls the interrupt function if that time has come. Returns the time of the next such call.
    pub(crate) fn ask_if_due(&self) -> Option<Deadline> {
        let ask = self.state.ask.as_ref()?;
        let time = ask.next()?;
        if !time.has_passed() {
            return Some(time);
        }
        let requested = ask.due.lock().take_if(|due| due.has_passed());
        ask.grace.lock().is_owed = false;
        if self.wants_end(requested.is_some()) {
            self.cancel();
        }
        // The function may have made calls of its own, which consume the wake-ups of this thread.
        Waker::current().wake();
        ask.next()
    }

    /// Returns the answer of the interrupt function.
    pub(crate) fn wants_end(&self, is_requested: bool) -> bool {
        (self.state.ask.as_ref()).is_some_and(|ask| (ask.function)(self, is_requested))
    }

    /// Reports whether both are copies of one handle.
    pub(crate) fn is(&self, other: &CancelHandle) -> bool {
        Arc::ptr_eq(&self.state, &other.state)
    }

    /// Reports whether other code could cancel the handle.
    pub(crate) fn is_shared(&self) -> bool {
        self.state.lent || Arc::strong_count(&self.state) > 1
    }

    /// Marks the calling thread as being in a call until the guard is dropped. Costs nothing if no
    /// other code holds the handle.
    pub(crate) fn enter(&self) -> Option<Running<'_>> {
        if !self.is_shared() {
            return None;
        }
        let waker = Waker::current();
        self.state.running.lock().push(Arc::clone(&waker));
        Some(Running {
            handle: self,
            waker,
        })
    }
}

/// Marks a thread as being in a call that uses a cancel handle.
pub(crate) struct Running<'a> {
    handle: &'a CancelHandle,
    waker: Arc<Waker>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let state = &self.handle.state;
        let mut running = state.running.lock();
        remove(&mut running, &self.waker);
        state.forget(&running);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_of_the_program_stays_cancelled() {
        let handle = CancelHandle::new();
        assert!(!handle.is_cancelled());
        handle.cancel();
        drop(handle.clone().enter());
        assert!(handle.is_cancelled());
    }

    #[test]
    fn the_handle_of_a_connection_cancels_only_the_running_call() {
        let handle = CancelHandle::for_connection();
        let other = handle.clone();
        other.cancel();
        assert!(!handle.is_cancelled(), "no call was running");
        let running = handle.enter();
        other.cancel();
        assert!(handle.is_cancelled());
        drop(running);
        assert!(!handle.is_cancelled(), "the next call is not cancelled");
    }

    #[test]
    fn a_cancellation_between_two_rows_ends_the_query() {
        let handle = CancelHandle::for_connection();
        let other = handle.clone();
        handle.set_reading(true);
        other.cancel();
        drop(handle.enter());
        assert!(handle.is_cancelled(), "the next row is not read");
        handle.set_reading(false);
        assert!(!handle.is_cancelled(), "the next query is not cancelled");
        other.cancel();
        assert!(!handle.is_cancelled(), "no query was running");
    }
}
