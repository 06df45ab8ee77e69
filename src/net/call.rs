//! Waiting: the one place where a caller's thread sleeps, in `poll(2)`, with a deadline and a way to wake it or to
//! cancel its call from another thread.
//!
//! Every wait for a socket, for a connection of a pool or for another thread's lookup happens here, so a deadline, a
//! cancellation and the close of a pool end all of them. A cancel handle that no other code holds costs nothing.
//!
//! There are two exceptions. If no other thread can cancel the call and a second or more is left, the thread
//! sleeps in the read itself ([`Socket::wait_read`](super::socket::Socket::wait_read)), which saves a system
//! call for each response: 0.4 of 3.9 µs of client CPU time. And a reader of many responses sleeps for 0.1 ms,
//! so that they gather (`stream`).

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::io::Errno;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::{FLAG_CHECK_INTERVAL, Waker, remove};
use crate::system;

/// A wait for longer than this ends early and is started again.
const LONG_WAIT: Duration = Duration::from_secs(1);
/// How much earlier such a wait ends. Linux lets a poll overrun by a thousandth of its timeout, or a 200th in a
/// process with a positive nice value, and by 100 ms at most (`fs/select.c`, `select_estimate_accuracy`). A call of
/// 30 s can end 30 ms late.
const OVERRUN_MARGIN: Duration = Duration::from_millis(200);

/// The longest time between two calls of a cancel handle's interrupt function. A signal handler that ran just before
/// a wait has not interrupted that wait.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The limits of a blocking call: its deadline, and the handle that can cancel it.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) deadline: Deadline,
    pub(crate) cancel: Option<&'a CancelHandle>,
    /// Cancelled when the pool closes. Set for a call that waits for one of the pool's connections.
    pub(crate) closing: Option<&'a CancelHandle>,
}

impl<'a> Call<'a> {
    /// Returns a call that is limited by its deadline alone.
    pub(crate) fn until(deadline: Deadline) -> Call<'static> {
        Call::within(deadline, None)
    }

    /// Returns a call that ends at `deadline`, or when it is cancelled.
    pub(crate) fn within(deadline: Deadline, cancel: Option<&'a CancelHandle>) -> Self {
        Call {
            deadline,
            cancel,
            closing: None,
        }
    }

    /// Returns the same call, which ends at `deadline` if that is earlier.
    pub(crate) fn at_most(self, deadline: Deadline) -> Call<'a> {
        Call {
            deadline: self.deadline.min(deadline),
            ..self
        }
    }

    /// Returns the same call with [half](Deadline::half) of its time.
    pub(crate) fn first_half(self) -> Call<'a> {
        self.at_most(self.deadline.half())
    }

    /// Reports whether no other thread can end the call early and at least `time` is left.
    pub(crate) fn has_time(&self, time: Duration) -> bool {
        !self.cancel.is_some_and(CancelHandle::is_shared)
            && self.closing.is_none()
            && self.deadline.leaves(time)
    }

    /// Fails if the call was cancelled, the pool was closed or the deadline has passed.
    pub(crate) fn check(&self) -> Result<()> {
        self.check_at(Moment::now())
    }

    /// Same as [`check`](Call::check), for a caller that has just read the clock.
    pub(crate) fn check_at(&self, now: Moment) -> Result<()> {
        self.check_cancelled()?;
        if self.deadline.has_passed_at(now) {
            return Err(timeout());
        }
        Ok(())
    }

    /// Calls the cancel handle's interrupt function, between two waits, and fails if the call is cancelled.
    pub(crate) fn ask(&self) -> Result<()> {
        if let Some(cancel) = self.cancel {
            cancel.ask();
        }
        self.check_cancelled()
    }

    /// Same as [`check`](Call::check), for a call that may receive without ever waiting long. Also calls the interrupt
    /// function if `next` has passed, and then moves `next`.
    pub(crate) fn check_and_ask(&self, next: &mut Deadline) -> Result<()> {
        if let Some(cancel) = self.cancel {
            cancel.ask_if_due();
        }
        if self.cancel.is_some_and(CancelHandle::asks) && next.has_passed() {
            *next = next_ask();
            self.ask()?;
        }
        self.check()
    }

    fn check_cancelled(&self) -> Result<()> {
        if self.cancel.is_some_and(CancelHandle::is_cancelled) {
            return Err(cancelled());
        }
        if self.closing.is_some_and(CancelHandle::is_cancelled) {
            return Err(closed());
        }
        Ok(())
    }

    /// Sleeps until the calling thread's waker is woken, and consumes the wake-up.
    ///
    /// Fails as [`check`](Call::check) does.
    pub(crate) fn wait(&self, waker: &Waker) -> Result<()> {
        self.poll(None, Some(waker)).map(|_| ())
    }

    /// Sleeps until `fd` is ready for one of `interest`, and returns the events that are ready. Errors and hang-ups
    /// count as ready. Fails as [`check`](Call::check) does.
    pub(crate) fn wait_fd(&self, fd: BorrowedFd<'_>, interest: PollFlags) -> Result<PollFlags> {
        let may_be_woken =
            |handle: Option<&CancelHandle>| handle.is_some_and(|one| one.is_shared());
        let waker = (may_be_woken(self.cancel) || may_be_woken(self.closing)).then(Waker::current);
        loop {
            let ready = self.poll(Some((fd, interest)), waker.as_deref())?;
            if !ready.is_empty() {
                return Ok(ready);
            }
        }
    }

    fn poll(
        &self,
        target: Option<(BorrowedFd<'_>, PollFlags)>,
        waker: Option<&Waker>,
    ) -> Result<PollFlags> {
        // A pool that closes wakes the waiting threads. A thread that is not waiting yet checks before it waits.
        let _closing = self.closing.and_then(CancelHandle::enter);
        loop {
            let due = self.cancel.and_then(CancelHandle::ask_if_due);
            self.check_cancelled()?;
            let left = self.deadline.remaining();
            if left.is_some_and(|left| left.is_zero()) {
                return Err(timeout());
            }
            let event = waker.and_then(Waker::event);
            let asks = self.cancel.is_some_and(CancelHandle::asks);
            let limits = [
                left.map(next_wait),
                due.and_then(Deadline::remaining),
                asks.then_some(INTERRUPT_CHECK_INTERVAL),
                (waker.is_some() && event.is_none()).then_some(FLAG_CHECK_INTERVAL),
            ];
            let wait = limits.into_iter().flatten().min();
            let (ready, woken) = match system::poll(target, event, wait) {
                Ok(found) => found,
                // A signal handler of the host program has interrupted the wait.
                Err(Errno::INTR) => (PollFlags::empty(), false),
                Err(errno) => {
                    return Err(Error::new(ErrorKind::Internal, "poll failed")
                        .with_source(std::io::Error::from(errno)));
                }
            };
            if let Some(waker) = waker
                && (woken || event.is_none())
                && waker.take()
            {
                self.check_cancelled()?;
                return Ok(ready);
            }
            if !ready.is_empty() {
                return Ok(ready);
            }
            if !due.is_some_and(Deadline::has_passed) {
                self.ask()?;
            }
        }
    }
}

/// Returns the time at which an interrupt function that is not called before is due.
pub(crate) fn next_ask() -> Deadline {
    Deadline::after(INTERRUPT_CHECK_INTERVAL)
}

/// Returns how long to wait at a time if `left` is left.
fn next_wait(left: Duration) -> Duration {
    match left > LONG_WAIT {
        true => left - OVERRUN_MARGIN,
        false => left,
    }
}

/// Returns the error of a call whose deadline has passed.
pub(crate) fn timeout() -> Error {
    Error::new(ErrorKind::Timeout, "the deadline of the call has passed")
}

/// Returns the error of a call that was cancelled.
pub(crate) fn cancelled() -> Error {
    Error::new(
        ErrorKind::Cancelled,
        "the call was cancelled through its cancel handle",
    )
}

/// Returns the error of a call on a closed pool.
pub(crate) fn closed() -> Error {
    Error::new(ErrorKind::Closed, "the pool is closed")
}

/// Threads that wait for a condition, each until its call ends. The condition is stored elsewhere, under its own lock.
#[derive(Default)]
pub(crate) struct Waiters(pub(super) Mutex<Vec<Arc<Waker>>>);

impl Waiters {
    /// Waits until `ready` returns a value. `ready` is called at once, and again after each
    /// [`wake_all`](Waiters::wake_all). It may take a lock that the caller of `wake_all` holds.
    ///
    /// # Errors
    ///
    /// Fails if the call ends first.
    pub(crate) fn wait<T>(
        &self,
        call: &Call<'_>,
        mut ready: impl FnMut() -> Option<T>,
    ) -> Result<T> {
        if let Some(value) = ready() {
            return Ok(value);
        }
        let waker = Waker::current();
        self.0.lock().push(Arc::clone(&waker));
        let _place = Place(self, &waker);
        loop {
            // Checked again, now that a change wakes this thread.
            if let Some(value) = ready() {
                return Ok(value);
            }
            call.wait(&waker)?;
        }
    }

    /// Makes all waiters check their conditions again.
    pub(crate) fn wake_all(&self) {
        for waker in &*self.0.lock() {
            waker.wake();
        }
    }
}

/// A waiter's place in the list, which is freed when this is dropped.
struct Place<'w>(&'w Waiters, &'w Arc<Waker>);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        remove(&mut self.0.0.lock(), self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::AsFd;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Instant;

    #[test]
    fn a_wait_ends_at_its_deadline() {
        let waker = Waker::current();
        let start = Instant::now();
        let error = Call::until(Deadline::after(Duration::from_millis(30)))
            .wait(&waker)
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
        assert!(start.elapsed() >= Duration::from_millis(30));
    }

    #[test]
    fn a_thread_without_a_descriptor_is_woken() {
        let waker = Waker::without_event();
        let (reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
        let call = Call::until(Deadline::after(Duration::from_secs(10)));
        let other = Arc::clone(&waker);
        let thread = std::thread::spawn(move || other.wake());
        call.wait(&waker).unwrap();
        thread.join().unwrap();
        let soon = call.at_most(Deadline::after(Duration::from_millis(30)));
        assert_eq!(soon.wait(&waker).unwrap_err().kind(), ErrorKind::Timeout);
        waker.wake();
        let target = Some((reader.as_fd(), PollFlags::IN));
        assert!(call.poll(target, Some(&waker)).unwrap().is_empty());
        rustix::io::write(&writer, b"!").unwrap();
        assert!(!call.poll(target, Some(&waker)).unwrap().is_empty());
    }

    #[test]
    fn the_last_wait_before_a_deadline_is_short() {
        let seconds = Duration::from_secs;
        assert_eq!(next_wait(seconds(1)), seconds(1));
        assert_eq!(next_wait(seconds(30)), seconds(30) - OVERRUN_MARGIN);
    }

    #[test]
    fn a_wake_up_before_the_wait_is_remembered_once() {
        let waker = Waker::current();
        waker.wake();
        waker.wake();
        let call = Call::until(Deadline::after(Duration::from_millis(20)));
        call.wait(&waker).unwrap();
        assert_eq!(call.wait(&waker).unwrap_err().kind(), ErrorKind::Timeout);
    }

    #[test]
    fn another_thread_wakes_a_wait() {
        let waker = Waker::current();
        let other = Arc::clone(&waker);
        let thread = std::thread::spawn(move || other.wake());
        Call::until(Deadline::after(Duration::from_secs(10)))
            .wait(&waker)
            .unwrap();
        thread.join().unwrap();
    }

    #[test]
    fn a_handle_with_an_interrupt_function_ends_a_wait() {
        let (reader, _writer) = std::os::unix::net::UnixStream::pair().unwrap();
        let asked = Arc::new(AtomicU32::new(0));
        let count = Arc::clone(&asked);
        let handle =
            CancelHandle::with_interrupt(move || count.fetch_add(1, Ordering::SeqCst) == 1);
        let call = Call {
            deadline: Deadline::after(Duration::from_secs(10)),
            cancel: Some(&handle),
            closing: None,
        };
        let error = call.wait_fd(reader.as_fd(), PollFlags::IN).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Cancelled);
        assert_eq!(
            asked.load(Ordering::SeqCst),
            2,
            "no answers are not asked twice"
        );
        assert!(handle.is_cancelled(), "a yes stays");
    }

    #[test]
    fn a_cancellation_ends_a_wait_for_a_socket() {
        let (reader, _writer) = std::os::unix::net::UnixStream::pair().unwrap();
        let handle = CancelHandle::new();
        let other = handle.clone();
        let thread = std::thread::spawn(move || other.cancel());
        let running = handle.enter();
        let call = Call {
            deadline: Deadline::after(Duration::from_secs(10)),
            cancel: Some(&handle),
            closing: None,
        };
        let error = call.wait_fd(reader.as_fd(), PollFlags::IN).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Cancelled);
        drop(running);
        thread.join().unwrap();
    }

    #[test]
    fn all_waiters_check_the_condition_again() {
        let (waiters, value) = (Waiters::default(), AtomicU32::new(0));
        let call = Call::until(Deadline::after(Duration::from_secs(20)));
        std::thread::scope(|scope| {
            for wanted in 1..=8 {
                let (waiters, value, call) = (&waiters, &value, &call);
                scope.spawn(move || {
                    let ready = || (value.load(Ordering::SeqCst) >= wanted).then_some(wanted);
                    assert_eq!(waiters.wait(call, ready).unwrap(), wanted);
                });
            }
            for _ in 0..8 {
                value.fetch_add(1, Ordering::SeqCst);
                waiters.wake_all();
            }
        });
        assert!(waiters.0.lock().is_empty());
    }

    #[test]
    fn a_call_that_ends_leaves_the_waiting_list() {
        let waiters = Waiters::default();
        let call = Call::until(Deadline::after(Duration::from_millis(10)));
        let error = waiters.wait(&call, || None::<()>).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
        assert!(waiters.0.lock().is_empty());
    }
}
