//! The worker thread of a pool, which reads the topology and keeps the minimum number of connections.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::driver::{RoutingHint, Target};
use crate::pool::inner::PoolInner;
use crate::pool::opening::RunningThread;
use crate::pool::queue::Queue;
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

/// A request to the worker to read the topology now.
#[derive(Default)]
pub(crate) struct Signal {
    asked: AtomicBool,
    waker: Mutex<Option<Arc<Waker>>>,
}

impl Signal {
    /// Sends the request. Blocks only while another thread does the same.
    pub(crate) fn wake(&self) {
        if !self.asked.swap(true, Ordering::AcqRel)
            && let Some(waker) = &*self.waker.lock()
        {
            waker.wake();
        }
    }

    fn take(&self) -> bool {
        self.asked.swap(false, Ordering::AcqRel)
    }
}

/// The running worker thread.
pub(crate) struct Worker {
    thread: Mutex<Option<Thread>>,
    id: thread::Id,
    /// Has a permit in use until the thread is about to end.
    running: Arc<Queue<()>>,
}

impl Worker {
    /// Starts the worker, which ends when the pool closes.
    pub(crate) fn start(inner: Arc<PoolInner>) -> Result<Self> {
        let running = Arc::new(Queue::new(1));
        // Created here, where the lack of a file descriptor can still be returned as an error.
        let waker = Waker::for_thread()?;
        let work = {
            let running = RunningThread::enter(&running);
            move || {
                // Dropped last, even if a function of the user panics.
                let _running = running;
                Arc::clone(&waker).adopt();
                while catch_unwind(AssertUnwindSafe(|| run(&inner, &inner.closing, &waker)))
                    .is_err()
                {
                    inner.counters.refreshed(false);
                    // The panic hook has reported it; the pool goes on.
                    let stop = &inner.closing;
                    let _running = stop.enter();
                    let pause = Call::within(Deadline::after(REFRESH_RETRY), Some(stop));
                    while pause.wait(&waker).is_ok() {}
                    if stop.is_cancelled() {
                        break;
                    }
                }
                *inner.signal.waker.lock() = None;
                drop(inner);
            }
        };
        let thread = thread::start("quorate-worker", work).map_err(|error| {
            Error::new(ErrorKind::Internal, "the pool's thread cannot be started")
                .with_source(error)
        })?;
        Ok(Worker {
            id: thread.id(),
            thread: Mutex::new(Some(thread)),
            running,
        })
    }

    /// Waits for the worker of a closed pool to end. Returns false if it has not ended by `deadline`, which
    /// happens only if a dial function or a node store of the user does not return.
    ///
    /// Returns false at once if it is called on the worker itself, by a function of the user that closes or
    /// drops the pool: the worker ends when that function has returned.
    pub(crate) fn wait(&self, deadline: Deadline) -> bool {
        if thread::current() == self.id || !self.running.wait_empty(deadline) {
            return false;
        }
        // The thread is about to end. Another caller of `wait` blocks on this lock until it has.
        let mut thread = self.thread.lock();
        if let Some(thread) = thread.take() {
            // The panic hook has reported any panic of the worker.
            let _ = thread.join();
        }
        true
    }
}

fn run(inner: &Arc<PoolInner>, stop: &CancelHandle, waker: &Arc<Waker>) {
    *inner.signal.waker.lock() = Some(Arc::clone(waker));
    let logger = &inner.config.logger;
    let _running = stop.enter();
    let mut next_refresh = Deadline::after(Duration::ZERO);
    let mut next_check = Deadline::after(Duration::ZERO);
    let mut next_probe = Deadline::NONE;
    let mut failing = false;
    loop {
        if stop.is_cancelled() {
            return;
        }
        let asked = inner.signal.take();
        let call = Call::within(Deadline::after(REFRESH_TIMEOUT), Some(stop));
        if asked || next_refresh.has_passed() {
            let refreshed = inner.refresh(&call);
            if stop.is_cancelled() {
                return;
            }
            inner.counters.refreshed(refreshed.is_ok());
            match &refreshed {
                Ok(()) if failing => logger.info(format_args!("the topology can be read again")),
                Err(error) if !failing => {
                    logger.warn(format_args!("the topology cannot be read: {error}"))
                }
                _ => {}
            }
            failing = refreshed.is_err();
            let interval = inner.config.refresh_interval;
            next_refresh = Deadline::after(if failing {
                interval.min(REFRESH_RETRY)
            } else {
                interval
            });
            next_check = Deadline::after(Duration::ZERO);
        }
        if next_check.has_passed() {
            if let Err(error) = inner.tidy(&call)
                && !stop.is_cancelled()
            {
                logger.debug(format_args!(
                    "the minimum number of connections cannot be kept open: {error}"
                ));
            }
            next_check = Deadline::after(inner.config.pool.health_check_period);
        }
        let is_due = next_probe.has_passed();
        if is_due {
            inner.probe(&call);
        }
        if !inner.cluster.has_suspects() {
            next_probe = Deadline::NONE;
        } else if is_due || next_probe == Deadline::NONE {
            // Not restarted in each iteration, since the topology may be read more often.
            next_probe = Deadline::after(PROBE_PERIOD);
        }
        if asked {
            // Many errors at once cause one read.
            let call = call.at_most(Deadline::after(REFRESH_PAUSE));
            while call.wait(waker).is_ok() {}
        }
        let call = Call::within(next_refresh.min(next_check).min(next_probe), Some(stop));
        while !inner.signal.asked.load(Ordering::Acquire) {
            if call.wait(waker).is_err() {
                break;
            }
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
