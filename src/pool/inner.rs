//! The state that the handles of a pool share: its backend, the pools of its endpoints, and its worker's signal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::error::{Error, ErrorKind, NodeCause, Outcome, Result};
use crate::lock::{Mutex, MutexGuard};
use crate::net::backoff::Backoff;
use crate::net::call::{Call, closed};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::{Waker, close_unused};
use crate::pool::cluster::Cluster;
use crate::pool::driver::{Backend, LOGIN_PENDING};
use crate::pool::groups::Groups;
use crate::pool::multiplex::timings::Timings;
use crate::pool::node_pool::{NodePool, Unavailable};
use crate::pool::queue::Queue;
use crate::pool::stats::Counters;
use crate::pool::watches::Watches;
use crate::pool::worker::Signal;
use crate::process;
use crate::system;

/// How often a call that waits for the end of a rebalancing checks the state of the buckets.
const BALANCE_CHECK_PERIOD: Duration = Duration::from_millis(250);

pub(crate) struct PoolInner {
    pub(crate) config: Config,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) backend: Box<dyn Backend>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) signal: Signal,
    pub(crate) groups: Arc<Groups>,
    pub(crate) timings: Arc<Timings>,
    /// The reasons for a slow or less safe way that were logged, which each is once.
    pub(crate) explained: Mutex<BTreeSet<&'static str>>,
    pub(super) watches: Watches,
    pub(super) endpoints: Mutex<Endpoints>,
    /// The threads that open connections or run groups.
    pub(super) connect_threads: Arc<Queue<()>>,
    /// Cancelled when the pool closes, which ends the worker and the calls that wait for a connection.
    pub(crate) closing: CancelHandle,
    pub(super) process: u32,
}

#[derive(Default)]
pub(super) struct Endpoints {
    /// Ordered, since comparing an address with the few that there are is faster than hashing it.
    pub(super) active: BTreeMap<Arc<str>, Arc<NodePool>>,
    /// Endpoints that get no more calls but still have connections in use.
    draining: Vec<Arc<NodePool>>,
}

impl PoolInner {
    pub(crate) fn new(config: Config, cluster: Arc<Cluster>, backend: Box<dyn Backend>) -> Self {
        PoolInner {
            timings: Arc::new(Timings::new(&config)),
            config,
            cluster,
            backend,
            counters: Arc::default(),
            signal: Signal::default(),
            groups: Arc::default(),
            explained: Mutex::default(),
            watches: Watches::default(),
            endpoints: Mutex::default(),
            connect_threads: Arc::new(Queue::new(u32::MAX)),
            closing: CancelHandle::lent(),
            process: process::id(),
        }
    }

    /// Returns an error if the pool is closed, or if this process is a fork of the one that opened it.
    pub(crate) fn check_open(&self) -> Result<()> {
        self.check_process()?;
        if self.closing.is_cancelled() {
            return Err(closed());
        }
        Ok(())
    }

    /// Returns an error if this process is a fork of the one that opened the pool.
    pub(crate) fn check_process(&self) -> Result<()> {
        if self.is_forked() {
            return Err(Error::new(
                ErrorKind::Forked,
                "the pool was opened before the process was forked; open a new one in the child",
            ));
        }
        Ok(())
    }

    /// Returns the deadline of a call that begins now, and the current time. The deadline is `deadline` if given,
    /// otherwise the current time plus the connection's `timeout`, otherwise plus the configured timeout.
    pub(crate) fn begin(
        &self,
        deadline: Option<Deadline>,
        timeout: Option<Option<Duration>>,
    ) -> (Deadline, Moment) {
        match deadline {
            Some(deadline) => (deadline, Moment::now()),
            None => Deadline::begin(timeout.unwrap_or(self.config.timeout)),
        }
    }

    pub(crate) fn is_forked(&self) -> bool {
        process::id() != self.process
    }

    /// Returns the pool of an endpoint, and creates it if there is none. With `exclusive`, the pools of all others
    /// are drained.
    pub(super) fn endpoint(&self, address: &Arc<str>, exclusive: bool) -> Result<Arc<NodePool>> {
        let mut endpoints = self.endpoints.lock();
        if let Some(endpoint) = endpoints.active.get(address)
            && (!exclusive || endpoints.active.len() == 1)
        {
            return Ok(Arc::clone(endpoint));
        }
        // A close that has begun must find every endpoint.
        self.check_open()?;
        let new = || Arc::new(NodePool::new(Arc::clone(address), self));
        let known = endpoints.active.entry(Arc::clone(address));
        let endpoint = Arc::clone(known.or_insert_with(new));
        let retired = match exclusive {
            true => Self::take_others(&mut endpoints, |other| other == address),
            false => Vec::new(),
        };
        drop(endpoints);
        for other in retired {
            other.retire();
        }
        Ok(endpoint)
    }

    /// Begins to drain all endpoints except the kept ones, and returns them.
    pub(super) fn take_others(
        endpoints: &mut MutexGuard<'_, Endpoints>,
        is_kept: impl Fn(&Arc<str>) -> bool,
    ) -> Vec<Arc<NodePool>> {
        let mut others = Vec::new();
        endpoints.active.retain(|address, endpoint| {
            let kept = is_kept(address);
            if !kept {
                others.push(Arc::clone(endpoint));
            }
            kept
        });
        endpoints
            .draining
            .retain(|endpoint| endpoint.queue.in_use() > 0);
        endpoints.draining.extend(others.iter().cloned());
        others
    }

    /// Returns the number of connections to an endpoint that are in use, and of the calls that share some.
    pub(super) fn in_use(&self, endpoint: &str) -> u32 {
        let endpoints = self.endpoints.lock();
        endpoints.active.get(endpoint).map_or(0, |endpoint| {
            endpoint
                .queue
                .in_use()
                .saturating_add(endpoint.shared.callers())
        })
    }

    /// Reports whether calls may go to another endpoint than this one, at which they would not wait for a connection.
    pub(super) fn has_room_besides(&self, address: &str) -> bool {
        let has_room = |other: &Arc<str>| {
            let endpoint = self.endpoints.lock().active.get(other).cloned();
            !self.cluster.is_left_out(other) && !endpoint.is_some_and(|one| one.queue.is_full())
        };
        self.cluster.has_others(address, &[])
            && (self.cluster.addresses().iter()).any(|other| **other != *address && has_room(other))
    }

    /// Makes an attempt to reach the servers, and retries it until the call ends if all of them may be restarting.
    ///
    /// # Errors
    ///
    /// The error of the last attempt that the end of the call did not cut short.
    pub(super) fn retry<T>(
        &self,
        call: &Call<'_>,
        mut attempt: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let mut backoff = retry_backoff();
        let mut last = None;
        loop {
            let error = match attempt() {
                Ok(result) => return Ok(result),
                Err(error) => error,
            };
            let error = match last.take() {
                Some(last) if was_cut_short(&error, call) => last,
                _ => error,
            };
            if !self
                .backend
                .instances()
                .is_some_and(|all| all.may_return(&error))
            {
                return Err(error);
            }
            match backoff.pause(call) {
                Ok(()) => last = Some(error),
                Err(end) if end.kind() == ErrorKind::Timeout => return Err(error),
                Err(end) => return Err(end),
            }
        }
    }

    /// Pings an endpoint over an idle connection. Returns `None` if there is none.
    pub(super) fn ask_idle(&self, address: &str, call: &Call<'_>) -> Option<Result<()>> {
        let endpoint = self.endpoints.lock().active.get(address).cloned()?;
        endpoint.ask_idle(call)
    }

    /// Pings every endpoint, and fails with the errors of those that do not respond. Returns false if calls go to a
    /// single endpoint, which is not pinged.
    ///
    /// Each gets an equal share of the remaining time, so that one that hangs does not use it up.
    pub(crate) fn ping_all(self: &Arc<Self>, call: &Call<'_>) -> Result<bool> {
        let search = call.at_most(Deadline::begin_at(
            Moment::recent(),
            self.config.pool.acquire_timeout,
        ));
        if let Some(instances) = self.backend.instances() {
            self.retry(&search, || instances.discover(&search))?;
        }
        let endpoints = self.cluster.addresses();
        let mut causes = Vec::new();
        for (index, address) in endpoints.iter().enumerate() {
            let left = u32::try_from(endpoints.len() - index).unwrap_or(u32::MAX);
            let share = call.deadline.remaining().map(|remaining| remaining / left);
            let call = call.at_most(share.map_or(Deadline::NONE, Deadline::after));
            match self.ping_one(address, &call) {
                Ok(()) => {}
                // This says nothing about an instance.
                Err(error) if matches!(error.kind(), ErrorKind::Cancelled | ErrorKind::Closed) => {
                    return Err(error);
                }
                Err(error) => {
                    self.report(address, &error);
                    causes.push(cause(address, error));
                }
            }
        }
        if causes.is_empty() {
            return Ok(!endpoints.is_empty());
        }
        let text = format!(
            "{} of {} instances do not respond",
            causes.len(),
            endpoints.len()
        );
        Err(match endpoints.len() {
            1 => Error::unreachable(&text, causes),
            _ => Error::new(ErrorKind::Connect, text).with_causes(causes),
        })
    }

    pub(super) fn ping_one(self: &Arc<Self>, address: &Arc<str>, call: &Call<'_>) -> Result<()> {
        let endpoint = self.endpoint(address, false)?;
        let permit = endpoint.queue.try_enter();
        let now = Moment::recent();
        match self.checkout(&endpoint, None, permit, call, &|| None, now) {
            Ok(mut lease) => {
                let begin = system::now();
                lease.session()?.ping(call)?;
                // The connection may be older than the failures of the endpoint, so its response is recorded as well.
                if self.cluster.measures_latency() {
                    self.cluster.answered(address, system::elapsed(begin));
                }
                Ok(())
            }
            Err(Unavailable::Failed(error) | Unavailable::Unfinished(error)) => Err(error),
            Err(Unavailable::Ejected) => Err(Error::new(
                ErrorKind::Connect,
                "the instance has failed several times and is temporarily excluded",
            )),
            // The instance has just left the cluster.
            Err(Unavailable::Retired) => self.check_open(),
        }
    }

    /// Reports a failure on `endpoint` to the backend, and wakes the worker if the topology is in doubt.
    pub(crate) fn report(&self, endpoint: &str, error: &Error) {
        if error.is_local() {
            return;
        }
        if matches!(
            error.kind(),
            ErrorKind::NotLeader
                | ErrorKind::Disconnected
                | ErrorKind::Timeout
                | ErrorKind::Protocol
                | ErrorKind::Connect
        ) {
            self.counters.failures.add(1);
        }
        self.cluster.report(endpoint, error, &self.config.logger);
        if self.backend.report(endpoint, error) {
            let logger = &self.config.logger;
            // An error that names its node already prints the name.
            let (node, error) = (error.node(), logger.shown(error));
            match node {
                Some(_) => logger.debug(format_args!("{error}; reading the topology again")),
                None => logger.debug(format_args!(
                    "{endpoint}: {error}; reading the topology again"
                )),
            }
            self.signal.wake();
        }
        if self.cluster.is_left_out(endpoint) {
            let active = self.endpoints.lock().active.get(endpoint).cloned();
            if let Some(endpoint) = active {
                endpoint.eject();
            }
            // The worker probes it from now on.
            self.signal.wake();
        }
    }

    /// Waits until a rebalancing has finished, so that all rows are where the instances look for them.
    ///
    /// # Errors
    ///
    /// The call ends first. The error says what it was waiting for.
    pub(crate) fn wait_balanced(&self, call: &Call<'_>) -> Result<()> {
        let Some(instances) = self.backend.instances() else {
            return Ok(());
        };
        let (waker, since) = (Waker::current(), system::now());
        while let Some(reason) = self.retry(call, || instances.rebalancing_reason(since, call))? {
            // The worker reads the data that the decision is based on.
            self.signal.wake();
            let pause = call.at_most(Deadline::after(BALANCE_CHECK_PERIOD));
            while pause.wait(&waker).is_ok() {}
            call.check().map_err(|end| match end.kind() {
                ErrorKind::Timeout => {
                    Error::new(ErrorKind::Timeout, reason.message()).with_source(reason)
                }
                _ => end,
            })?;
        }
        Ok(())
    }

    pub(crate) fn reset(&self) {
        self.backend.reset();
        let active: Vec<_> = self.endpoints.lock().active.values().cloned().collect();
        for endpoint in active {
            endpoint.reset();
        }
    }

    /// Stops all checkouts and closes the idle connections.
    pub(crate) fn begin_close(&self) {
        self.closing.cancel();
        self.cluster.lookout.stop();
        for endpoint in self.all_endpoints() {
            endpoint.retire();
        }
    }

    /// Waits until every connection has been returned. If `deadline` passes first, the error says how many have not.
    pub(crate) fn wait_closed(&self, deadline: Deadline) -> Result<()> {
        let mut left = 0;
        for endpoint in self.all_endpoints() {
            if !endpoint.queue.wait_empty(deadline) {
                left += endpoint.queue.in_use();
            }
        }
        if left == 0 {
            self.connect_threads.wait_empty(deadline);
            // No caller can add an endpoint any more.
            let endpoints = std::mem::take(&mut *self.endpoints.lock());
            drop(endpoints);
            self.backend.reset();
            close_unused();
            return self.backend.close(deadline);
        }
        Err(Error::new(
            ErrorKind::Timeout,
            format!(
                "{left} connections are still in use; the pool is closed, \
                 and they will be closed when they are returned"
            ),
        ))
    }

    pub(super) fn all_endpoints(&self) -> Vec<Arc<NodePool>> {
        let endpoints = self.endpoints.lock();
        let active = endpoints.active.values();
        active.chain(&endpoints.draining).cloned().collect()
    }
}

pub(super) fn cause(address: &str, error: Error) -> NodeCause {
    NodeCause {
        node: address.to_owned(),
        error,
    }
}

/// Reports whether an attempt failed only because the deadline of its call has passed.
pub(super) fn was_cut_short(error: &Error, call: &Call<'_>) -> bool {
    let is_over = || {
        call.check()
            .is_err_and(|end| end.kind() == ErrorKind::Timeout)
    };
    // A login is also pending while its thread has not run yet.
    let is_late = error.kind() == ErrorKind::Timeout || error.message() == LOGIN_PENDING;
    (is_late || is_transient(error)) && is_over()
}

/// Reports whether a call that failed with this error may succeed a moment later, and has changed nothing.
pub(crate) fn is_transient(error: &Error) -> bool {
    error.outcome() != Outcome::Unknown
        && matches!(
            error.kind(),
            ErrorKind::NotLeader | ErrorKind::Disconnected | ErrorKind::Connect
        )
}

/// Returns the pauses between the retries of a call that failed with a transient error.
pub(crate) fn retry_backoff() -> Backoff {
    Backoff::new(Duration::from_millis(5), Duration::from_millis(200))
}
