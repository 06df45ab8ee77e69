//! The worker of a pool, which reads the topology and keeps the minimum number of connections.
//!
//! It has a thread only while it has work. In between, the [`Timer`] waits for it.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::driver::{RoutingHint, Target};
use crate::pool::inner::PoolInner;
use crate::pool::opening::RunningThread;
use crate::pool::queue::Queue;
use crate::pool::timer::{Alarm, Timer};
use crate::thread::{self, Thread};

/// The longest that one read of the topology may take.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(10);
/// How soon a failed read is retried.
const REFRESH_RETRY: Duration = Duration::from_secs(1);
/// The shortest time between two reads, however many errors request one.
const REFRESH_PAUSE: Duration = Duration::from_millis(100);

/// How often the worker checks whether an endpoint that is left out may be probed, while there is one.
const PROBE_PERIOD: Duration = Duration::from_millis(250);

/// How long the worker waits for one of several endpoints to accept a connection and to respond.
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest that the worker keeps its thread to wait.
const LINGER: Duration = Duration::from_millis(100);

/// A request to the worker to read the topology now.
#[derive(Default)]
pub(crate) struct Signal {
    asked: AtomicBool,
    listener: Mutex<Listener>,
}

/// What waits for the worker's next work.
#[derive(Default)]
enum Listener {
    #[default]
    None,
    Thread(Arc<Waker>),
    Timer(Alarm),
}

impl Signal {
    /// Sends the request. Blocks only while another thread does the same.
    pub(crate) fn wake(&self) {
        if !self.asked.swap(true, Ordering::AcqRel) {
            match &mut *self.listener.lock() {
                Listener::Thread(waker) => waker.wake(),
                Listener::Timer(alarm) => alarm.ring(),
                Listener::None => {}
            }
        }
    }

    fn is_asked(&self) -> bool {
        self.asked.load(Ordering::Acquire)
    }

    fn take(&self) -> bool {
        self.asked.swap(false, Ordering::AcqRel)
    }
}

pub(crate) struct Worker {
    state: Mutex<State>,
    /// Has a permit in use for each thread, until that is about to end.
    running: Arc<Queue<()>>,
}

struct State {
    /// `None` once the pool is closed.
    open: Option<Open>,
    /// The last thread, which may have ended.
    thread: Option<Thread>,
}

struct Open {
    inner: Arc<PoolInner>,
    timer: Arc<Timer>,
    /// For each thread in turn.
    waker: Arc<Waker>,
}

impl Worker {
    /// Starts the worker, which ends when the pool closes.
    pub(crate) fn start(inner: Arc<PoolInner>, timer: Arc<Timer>) -> Result<Arc<Self>> {
        // Created here, where the lack of a file descriptor can still be returned as an error.
        let waker = Waker::for_thread()?;
        let mut schedule = Schedule::new();
        // A first round that asks no server is not worth a thread.
        let is_idle = !inner.backend.refreshes() && inner.config.pool.min_conns == 0;
        if is_idle {
            schedule.run(&inner, &waker);
        }
        let open = Open {
            inner,
            waker,
            timer,
        };
        let worker = Arc::new(Worker {
            state: Mutex::new(State {
                open: Some(open),
                thread: None,
            }),
            running: Arc::new(Queue::new(u32::MAX)),
        });
        if is_idle && worker.suspend(schedule) {
            return Ok(worker);
        }
        worker.resume(schedule).map_err(|error| {
            Error::new(ErrorKind::Internal, "the pool's thread cannot be started")
                .with_source(error)
        })?;
        Ok(worker)
    }

    /// Starts a thread for the worker, unless the pool is closed.
    fn resume(self: &Arc<Self>, schedule: Schedule) -> io::Result<()> {
        let mut state = self.state.lock();
        let Some(Open { inner, waker, .. }) = &state.open else {
            return Ok(());
        };
        let (worker, inner, waker) = (Arc::clone(self), Arc::clone(inner), Arc::clone(waker));
        let counters = Arc::clone(&inner.counters);
        let (running, before) = (RunningThread::enter(&self.running), state.thread.take());
        let work = move || {
            // Dropped last, even if a function of the user panics.
            let _running = running;
            if let Some(before) = before {
                // It is about to end. The panic hook has reported any panic.
                let _ = before.join();
            }
            waker.adopt();
            worker.work(&inner, schedule);
            drop(inner);
        };
        let started = thread::start("quorate-worker", work);
        state.thread = Some(started.inspect_err(|_| counters.refreshed(false))?);
        Ok(())
    }

    /// Works until the pool closes, or nothing is due soon.
    fn work(self: &Arc<Self>, inner: &Arc<PoolInner>, mut schedule: Schedule) {
        let (stop, waker) = (&inner.closing, Waker::current());
        let _running = stop.enter();
        *inner.signal.listener.lock() = Listener::Thread(Arc::clone(&waker));
        while !stop.is_cancelled() {
            if catch_unwind(AssertUnwindSafe(|| schedule.run(inner, &waker))).is_err() {
                inner.counters.refreshed(false);
                // The panic hook has reported it; the pool goes on.
                let pause = Call::within(Deadline::after(REFRESH_RETRY), Some(stop));
                while pause.wait(&waker).is_ok() {}
                schedule = Schedule::new();
            }
            let due = schedule.next();
            if due.remaining().is_none_or(|left| left > LINGER) && self.suspend(schedule) {
                return;
            }
            let call = Call::within(due, Some(stop));
            while !inner.signal.is_asked() && call.wait(&waker).is_ok() {}
        }
        *inner.signal.listener.lock() = Listener::None;
    }

    /// Leaves the waiting to the timer. Returns false if a request has come, or the pool is closed.
    fn suspend(self: &Arc<Self>, schedule: Schedule) -> bool {
        let state = self.state.lock();
        let Some(Open { inner, timer, .. }) = &state.open else {
            return false;
        };
        // A request that comes after this check finds the alarm.
        let mut listener = inner.signal.listener.lock();
        if inner.signal.is_asked() {
            return false;
        }
        let worker = Arc::clone(self);
        let resume = move || worker.resume(schedule).is_ok();
        *listener = Listener::Timer(timer.set(schedule.next(), resume));
        true
    }

    /// Waits for the worker of a closed pool to end. Returns false if it has not ended by `deadline`, which
    /// happens only if a dial function or a node store of the user does not return.
    ///
    /// Returns false at once if it is called on the worker itself, by a function of the user that closes or
    /// drops the pool: the worker ends when that function has returned.
    pub(crate) fn wait(&self, deadline: Deadline) -> bool {
        let (open, id) = {
            let mut state = self.state.lock();
            (state.open.take(), state.thread.as_ref().map(Thread::id))
        };
        if let Some(open) = open {
            *open.inner.signal.listener.lock() = Listener::None;
        }
        if id == Some(thread::current()) || !self.running.wait_empty(deadline) {
            return false;
        }
        // The thread is about to end. Another caller of `wait` blocks on this lock until it has.
        let mut state = self.state.lock();
        if let Some(thread) = state.thread.take() {
            // The panic hook has reported any panic of the worker.
            let _ = thread.join();
        }
        true
    }
}

/// When each kind of work is due.
#[derive(Clone, Copy)]
struct Schedule {
    refresh: Deadline,
    check: Deadline,
    probe: Deadline,
    /// Whether the last read of the topology has failed.
    is_failing: bool,
}

impl Schedule {
    fn new() -> Self {
        Schedule {
            refresh: Deadline::after(Duration::ZERO),
            check: Deadline::after(Duration::ZERO),
            probe: Deadline::NONE,
            is_failing: false,
        }
    }

    fn next(&self) -> Deadline {
        self.refresh.min(self.check).min(self.probe)
    }

    /// Does the work that is due or asked for.
    fn run(&mut self, inner: &Arc<PoolInner>, waker: &Waker) {
        let (stop, logger) = (&inner.closing, &inner.config.logger);
        let asked = inner.signal.take();
        let call = Call::within(Deadline::after(REFRESH_TIMEOUT), Some(stop));
        if asked || self.refresh.has_passed() {
            let refreshed = inner.refresh(&call);
            if stop.is_cancelled() {
                return;
            }
            inner.counters.refreshed(refreshed.is_ok());
            match &refreshed {
                Ok(()) if self.is_failing => {
                    logger.info(format_args!("the topology can be read again"))
                }
                Err(error) if !self.is_failing => {
                    logger.warn(format_args!("the topology cannot be read: {error}"))
                }
                _ => {}
            }
            self.is_failing = refreshed.is_err();
            let interval = inner.config.refresh_interval;
            self.refresh = Deadline::after(if self.is_failing {
                interval.min(REFRESH_RETRY)
            } else {
                interval
            });
            self.check = Deadline::after(Duration::ZERO);
        }
        if self.check.has_passed() {
            if let Err(error) = inner.tidy(&call)
                && !stop.is_cancelled()
            {
                logger.debug(format_args!(
                    "the minimum number of connections cannot be kept open: {}",
                    logger.shown(&error)
                ));
            }
            self.check = Deadline::after(inner.config.pool.health_check_period);
        }
        let is_due = self.probe.has_passed();
        if is_due {
            inner.probe(&call);
        }
        if !inner.cluster.has_suspects() {
            self.probe = Deadline::NONE;
        } else if is_due || self.probe == Deadline::NONE {
            // Not restarted in each iteration, since the topology may be read more often.
            self.probe = Deadline::after(PROBE_PERIOD);
        }
        if asked {
            // Many errors at once cause one read.
            let call = call.at_most(Deadline::after(REFRESH_PAUSE));
            while call.wait(waker).is_ok() {}
        }
    }
}

impl PoolInner {
    /// Reads the topology again, and drains the endpoints that are no longer part of it.
    fn refresh(&self, call: &Call<'_>) -> Result<()> {
        let ask = |address: &str, call: &Call<'_>| self.ask_idle(address, call);
        self.backend.refresh(&ask, call)?;
        if self.cluster.is_known() {
            let keep = self.cluster.addresses();
            let others =
                Self::take_others(&mut self.endpoints.lock(), |address| keep.contains(address));
            for other in others {
                other.retire();
            }
        }
        Ok(())
    }

    /// Probes one of the endpoints that are left out, if one is due.
    fn probe(self: &Arc<Self>, call: &Call<'_>) {
        if self
            .backend
            .instances()
            .is_some_and(|all| all.check_background().is_err())
        {
            return;
        }
        let Some(address) = self.cluster.probe() else {
            return;
        };
        let call = call.at_most(Deadline::after(ENDPOINT_TIMEOUT));
        if let Err(error) = self.ping_one(&address, &call) {
            self.report(&address, &error);
        }
    }

    /// Closes connections that have been idle for too long, and keeps the minimum number open.
    fn tidy(self: &Arc<Self>, call: &Call<'_>) -> Result<()> {
        for endpoint in self.all_endpoints() {
            endpoint.tidy();
        }
        self.keep_min(call)
    }

    fn keep_min(self: &Arc<Self>, call: &Call<'_>) -> Result<()> {
        if self.config.pool.min_conns == 0 {
            return Ok(());
        }
        if let Some(instances) = self.backend.instances() {
            instances.check_background()?;
            instances.discover(call)?;
        }
        let endpoints = self.cluster.addresses();
        if endpoints.is_empty() {
            let target = Target {
                avoid: &[],
                load: &|_| 0,
                hint: RoutingHint::Any,
                refresh: &|| {},
                ask: &|address, call| self.ask_idle(address, call),
            };
            return match self.backend.route(&target, call)? {
                Some(route) => self.keep_min_of(&route.endpoint, route.exclusive, call),
                None => Ok(()),
            };
        }
        let mut kept = Ok(());
        let is_sound = |address: &&Arc<str>| !self.cluster.is_left_out(address);
        for address in endpoints.iter().filter(is_sound) {
            if let Err(error) = self.keep_min_of(address, false, call) {
                self.report(address, &error);
                kept = Err(error.with_node(&**address));
            }
        }
        kept
    }

    fn keep_min_of(
        self: &Arc<Self>,
        address: &Arc<str>,
        exclusive: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        let time_limit = (!exclusive).then_some(ENDPOINT_TIMEOUT);
        let endpoint = self.endpoint(address, exclusive)?;
        self.fill(&endpoint, self.config.pool.min_conns, time_limit, call)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_is_taken_once() {
        let signal = Signal::default();
        signal.wake();
        signal.wake();
        assert!(signal.take());
        assert!(!signal.take());
    }
}
