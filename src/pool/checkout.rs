//! How a call gets a connection: from which endpoint, and which one there.
//!
//! With Picodata, a call that gets no connection from one instance tries the next one without a pause, and skips
//! instances whose connections are all in use. Once none is left, it pauses and tries all of them again, since the
//! cluster may be restarting. At its end, the error lists every instance. dqlite has one leader, so a call pauses and
//! looks the leader up again.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, NodeCause, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::driver::{Route, RoutingHint, Session, Target, UNUSED};
use crate::pool::inner::{PoolInner, cause, is_transient, retry_backoff, was_cut_short};
use crate::pool::limit;
use crate::pool::node_pool::{Lease, NodePool, Permit, Unavailable};
use crate::system;

/// The longest that a call waits for a new connection to one of several endpoints before it tries the next. It also
/// waits no longer than a third of its remaining time.
const MAX_CONNECT_WAIT: Duration = Duration::from_secs(2);

/// The most endpoints that may refuse the password of one call. A function of the program may give another one each time.
const MOST_REFUSALS: u32 = 3;

/// The endpoints one call has tried, and their errors.
#[derive(Default)]
struct Search {
    /// The endpoints that have failed, followed by those whose connections are all in use.
    avoid: Vec<Arc<str>>,
    /// The number of endpoints in `avoid` whose connections are all in use.
    full: usize,
    /// Whether the call must wait at one of these, since no other endpoint is left.
    waits: bool,
    causes: Vec<NodeCause>,
    /// The pauses between attempts on the only endpoint that serves.
    backoff: Option<Backoff>,
    /// The error of the last attempt, if this process or the server had run out of a resource.
    exhausted: Option<Error>,
    /// The first refusal of a session, which is the error of the call if no other endpoint serves it.
    refusal: Option<Error>,
    refused_passwords: u32,
}

impl Search {
    /// Skips an endpoint whose connections are all in use, while another one may still have a free connection.
    fn skip_full(&mut self, endpoint: &NodePool) -> bool {
        if self.waits {
            return false;
        }
        self.full += 1;
        self.avoid.push(Arc::clone(&endpoint.address));
        true
    }

    /// Returns to the endpoints whose connections are all in use, once no other is left. Fails the second time, or if
    /// there are none.
    fn none_left(&mut self) -> Result<()> {
        if self.waits || self.full == 0 {
            let text = "no instance of the cluster can be reached";
            let causes = std::mem::take(&mut self.causes);
            return Err(self
                .refusal
                .take()
                .unwrap_or_else(|| Error::unreachable(text, causes)));
        }
        self.waits = true;
        self.avoid.truncate(self.avoid.len() - self.full);
        self.full = 0;
        Ok(())
    }

    /// Records the error of an endpoint, so that another one is tried.
    fn avoid(&mut self, address: &Arc<str>, error: Error) {
        let failed = self.avoid.len() - self.full;
        self.avoid.insert(failed, Arc::clone(address));
        match error.causes() {
            [] => self.causes.push(cause(address, error)),
            // This endpoint stands for several servers.
            _ => self.causes.extend(error.into_causes()),
        }
    }
}

impl PoolInner {
    /// Checks out a connection from the endpoint that the backend routes to.
    ///
    /// Retries transient errors, on another endpoint if there is one, until the call ends or the pool closes. The
    /// outcome of an error is always `NotSent`. The caller has checked that the pool is open. `now` is the current
    /// time, accurate to one kernel tick.
    pub(crate) fn lease(
        self: &Arc<Self>,
        hint: RoutingHint<'_>,
        call: &Call<'_>,
        now: Moment,
    ) -> Result<Lease> {
        let call = self.for_checkout(call, now);
        let route = match self.lease_idle(hint, false, &call, now) {
            Ok(Ok(lease)) => return Ok(lease),
            Ok(Err(route)) => Ok(route),
            Err(error) => Err(error),
        };
        self.lease_after_search(hint, &call, now, route)
    }

    /// Like [`lease`](PoolInner::lease), for a program that keeps the connection. It gets none that is only lent (`contenders`).
    pub(crate) fn lease_to_keep(
        self: &Arc<Self>,
        hint: RoutingHint<'_>,
        call: &Call<'_>,
        now: Moment,
    ) -> Result<Lease> {
        let (call, mut backoff) = (self.for_checkout(call, now), None);
        loop {
            let lease = self.lease(hint, &call, now)?;
            let Some(none_free) = lease.owed() else {
                return Ok(lease);
            };
            drop(lease);
            let paused = backoff.get_or_insert_with(retry_backoff).pause(&call);
            paused.map_err(|end| match end.kind() {
                ErrorKind::Timeout => none_free,
                _ => end,
            })?;
        }
    }

    /// Returns the limits of the part of a call that waits for a connection.
    #[inline]
    pub(crate) fn for_checkout<'c>(&'c self, whole: &Call<'c>, now: Moment) -> Call<'c> {
        Call {
            closing: Some(&self.closing),
            ..whole.at_most(Deadline::begin_at(now, self.config.pool.acquire_timeout))
        }
    }

    /// Checks out another connection from an endpoint, if it still serves. The only endpoint is waited for.
    pub(crate) fn lease_again(
        self: &Arc<Self>,
        address: &Arc<str>,
        call: &Call<'_>,
    ) -> Option<Lease> {
        let now = Moment::recent();
        if !self.cluster.has_others(address, &[]) {
            return self.lease(RoutingHint::Any, call, now).ok();
        }
        let endpoint = self.endpoint(address, false).ok()?;
        let permit = endpoint.queue.try_enter();
        let time_limit = || Some(MAX_CONNECT_WAIT);
        self.checkout(&endpoint, None, permit, call, &time_limit, now)
            .ok()
    }

    /// Checks out a connection from an endpoint, unless all are in use or it gives none soon.
    pub(crate) fn lease_if_free(
        self: &Arc<Self>,
        address: &Arc<str>,
        call: &Call<'_>,
    ) -> Option<Lease> {
        let endpoint = self.endpoint(address, false).ok()?;
        let permit = endpoint.queue.try_enter()?;
        let left = || call.deadline.remaining().unwrap_or(Duration::MAX);
        let time_limit = || Some((left() / 3).min(MAX_CONNECT_WAIT));
        let now = Moment::recent();
        match self.checkout(&endpoint, None, Some(permit), call, &time_limit, now) {
            Ok(lease) => {
                self.counters.acquires.add(1);
                Some(lease)
            }
            Err(Unavailable::Failed(error) | Unavailable::Unfinished(error)) => {
                // The caller goes on without the endpoint.
                let _ = self.failed(address, error, call);
                None
            }
            Err(Unavailable::Retired | Unavailable::Ejected) => None,
        }
    }

    /// Searches for a connection, beginning with the result of the first route.
    #[inline(never)]
    pub(crate) fn lease_after_search(
        self: &Arc<Self>,
        hint: RoutingHint<'_>,
        call: &Call<'_>,
        now: Moment,
        first: Result<Option<Route>>,
    ) -> Result<Lease> {
        if let Some(shortcut) = &self.config.shortcut {
            shortcut.hurry.note_wait(call);
        }
        let mut first = Some(first);
        // The first route may have looked the leader up. `now` cannot tell a short time from none.
        let routed = Some(Moment::recent().since(now)).filter(|time| *time > UNUSED);
        let began = system::now();
        let lease = self.retry(call, || match first.take() {
            Some(route) => self.search(hint, call, now, route?),
            None => self.search(hint, call, Moment::recent(), None),
        });
        if lease.is_ok() {
            let time = routed.unwrap_or_default() + system::elapsed(began);
            self.counters.count_empty_acquire(time);
        } else if call.check().is_err() && !self.closing.is_cancelled() {
            self.counters.count_cancelled_acquire();
        }
        lease.map_err(|error| error.with_outcome(Outcome::NotSent))
    }

    /// Checks out the idle connection that was used last at the endpoint of the first route, which nearly every call
    /// gets. Otherwise returns the route, for a search that keeps lists of what it has tried. A call that `may_share`
    /// leaves the connections to the rounds while these have enough callers.
    #[inline]
    pub(crate) fn lease_idle(
        &self,
        hint: RoutingHint<'_>,
        may_share: bool,
        call: &Call<'_>,
        now: Moment,
    ) -> Result<Result<Lease, Option<Route>>> {
        let route = self.route(hint, &[], call)?;
        if let Some(route) = &route
            && route.session.is_none()
        {
            let endpoint = self.endpoint(&route.endpoint, route.exclusive)?;
            if !(may_share && endpoint.shared.is_crowded())
                && let Some(slot) = endpoint.take_idle(call, now)
            {
                self.counters.acquires.add(1);
                return Ok(Ok(Lease::new(endpoint, slot)));
            }
        }
        Ok(Err(route))
    }

    pub(super) fn route(
        &self,
        hint: RoutingHint<'_>,
        avoid: &[Arc<str>],
        call: &Call<'_>,
    ) -> Result<Option<Route>> {
        let target = Target {
            avoid,
            load: &|endpoint| self.in_use(endpoint),
            hint,
            refresh: &|| self.signal.wake(),
            ask: &|address, call| self.ask_idle(address, call),
        };
        self.backend.route(&target, call)
    }

    /// Checks out a connection from the endpoint of `route`, or from another one if that fails or there is no route.
    fn search(
        self: &Arc<Self>,
        hint: RoutingHint<'_>,
        call: &Call<'_>,
        now: Moment,
        route: Option<Route>,
    ) -> Result<Lease> {
        let mut search = Search::default();
        let lease = self.try_endpoints(&mut search, hint, call, now, route);
        lease.map_err(|error| match search.exhausted {
            // An attempt that the deadline has cut short says less than the one before it.
            Some(earlier) if was_cut_short(&error, call) => earlier,
            Some(earlier) if error.kind() == ErrorKind::NoLeader => {
                error.and(format_args!("before that: {}", earlier.message()))
            }
            _ => error,
        })
    }

    fn try_endpoints(
        self: &Arc<Self>,
        search: &mut Search,
        hint: RoutingHint<'_>,
        call: &Call<'_>,
        now: Moment,
        mut route: Option<Route>,
    ) -> Result<Lease> {
        loop {
            let next = match route.take() {
                Some(route) => Some(route),
                None => self.route(hint, &search.avoid, call)?,
            };
            let Some(route) = next else {
                search.none_left()?;
                continue;
            };
            let endpoint = self.endpoint(&route.endpoint, route.exclusive)?;
            let permit = endpoint.queue.try_enter();
            if permit.is_none() && !route.exclusive {
                let address = &endpoint.address;
                if !search.waits
                    && endpoint.openings.have_abandoned_attempt()
                    && self.cluster.has_others(address, &search.avoid)
                {
                    // It has not responded yet to the callers that hold its last permits.
                    self.report(address, &slow());
                }
                if search.skip_full(&endpoint) {
                    continue;
                }
            }
            let others = || self.cluster.has_others(&endpoint.address, &search.avoid);
            // An endpoint that does not respond leaves time for the next ones.
            let time_limit = || {
                let left = call.deadline.remaining().unwrap_or(Duration::MAX);
                (!route.exclusive && others()).then(|| (left / 3).min(MAX_CONNECT_WAIT))
            };
            match self.checkout(&endpoint, route.session, permit, call, &time_limit, now) {
                Ok(lease) => {
                    self.counters.acquires.add(1);
                    return Ok(lease);
                }
                Err(Unavailable::Retired | Unavailable::Ejected) => {}
                // The attempt itself reports its result when it ends.
                Err(Unavailable::Unfinished(error)) if call.check().is_err() => {
                    return Err(self.unfinished(&endpoint, route.exclusive, error));
                }
                Err(Unavailable::Failed(error) | Unavailable::Unfinished(error))
                    if error.kind() == ErrorKind::PoolTimeout =>
                {
                    // The call has waited for another thread, not for the endpoint.
                    if route.exclusive || call.check().is_err() {
                        return Err(error);
                    }
                    continue;
                }
                Err(Unavailable::Failed(error)) if error.refuses_session() && !route.exclusive => {
                    let address = &endpoint.address;
                    self.report(address, &error);
                    let error = error.with_node(&**address);
                    search.refused_passwords +=
                        u32::from(error.kind() == ErrorKind::Authentication);
                    search.avoid(address, error.copy());
                    let is_left = |other: &Arc<str>| {
                        !search.avoid.contains(other) && !self.cluster.is_left_out(other)
                    };
                    let has_others =
                        search.full > 0 || self.cluster.addresses().iter().any(is_left);
                    if !has_others || search.refused_passwords >= MOST_REFUSALS {
                        return Err(error);
                    }
                    search.refusal.get_or_insert(error);
                }
                Err(Unavailable::Failed(error) | Unavailable::Unfinished(error)) => {
                    let address = &endpoint.address;
                    let error = self.failed(address, error, call)?;
                    search.exhausted = None;
                    // If this process has run out of a resource, a connection that exists will be returned.
                    let comes_back = error.is_local() && endpoint.queue.items().0 > 0;
                    if route.exclusive || comes_back {
                        let error = error.with_node(&**address);
                        let backoff = search.backoff.get_or_insert_with(retry_backoff);
                        if backoff.pause(call).is_err() {
                            return Err(error);
                        }
                        search.exhausted = limit::is_shortage(&error).then_some(error);
                    } else {
                        search.avoid(address, error);
                    }
                }
            }
            self.check_open()?;
        }
    }

    /// Checks out a connection to `endpoint`: an idle one, `ready`, or a new one.
    ///
    /// Without a permit it waits for one. `time_limit` returns how long a new connection may take, and is called only
    /// if one is opened. `now` is when the call began to look for a connection, which is accurate enough to tell a
    /// connection's age.
    ///
    /// If the server accepts no further connection, it waits for one of those that the pool has.
    pub(super) fn checkout<'e>(
        self: &Arc<Self>,
        endpoint: &'e Arc<NodePool>,
        ready: Option<Box<dyn Session>>,
        permit: Option<Permit<'e>>,
        call: &Call<'_>,
        time_limit: &dyn Fn() -> Option<Duration>,
        now: Moment,
    ) -> Result<Lease, Unavailable> {
        let mut result = self.checkout_once(endpoint, ready, permit, call, time_limit, now);
        while matches!(&result, Err(Unavailable::Failed(error)) if limit::is_waited_out(error))
            && call.check().is_ok()
            && time_limit().is_none()
        {
            result = self.checkout_once(endpoint, None, None, call, time_limit, Moment::recent());
        }
        result
    }

    fn checkout_once<'e>(
        self: &Arc<Self>,
        endpoint: &'e Arc<NodePool>,
        ready: Option<Box<dyn Session>>,
        permit: Option<Permit<'e>>,
        call: &Call<'_>,
        time_limit: &dyn Fn() -> Option<Duration>,
        now: Moment,
    ) -> Result<Lease, Unavailable> {
        let mut permit = match permit {
            Some(permit) => permit,
            None => endpoint.wait(call)?,
        };
        let mut found = permit.item.take();
        while let Some(mut slot) = found {
            if endpoint.is_usable(&mut slot, call, now) {
                permit.keep();
                return Ok(Lease::new(Arc::clone(endpoint), slot));
            }
            drop(slot);
            // A cancelled call would get no response from the next connection either.
            call.check().map_err(Unavailable::Failed)?;
            found = endpoint.queue.take_idle();
        }
        let place = endpoint.place(permit);
        match ready {
            Some(session) => self
                .prepare(place, session, call)
                .map_err(Unavailable::Failed),
            None => self.open(endpoint, place, time_limit(), call),
        }
    }

    /// Returns the error of a call that ended while its connection was being opened.
    fn unfinished(&self, endpoint: &NodePool, exclusive: bool, error: Error) -> Error {
        if error.kind() != ErrorKind::Timeout {
            return error;
        }
        if exclusive && endpoint.openings.have_repeated_timeouts() {
            // It may no longer be the leader, which the worker now looks up.
            self.report(&endpoint.address, &error);
        }
        let text = "the deadline of the call has passed while a connection was being opened; the attempt continues for the next call";
        Error::new(ErrorKind::Timeout, text).with_node(&*endpoint.address)
    }

    /// Reports an endpoint that gave no connection. Returns the error as `Ok` if the call may go on, and fails with
    /// it otherwise.
    fn failed(&self, address: &Arc<str>, error: Error, call: &Call<'_>) -> Result<Error> {
        let was_slow = error.kind() == ErrorKind::Timeout && call.check().is_ok();
        let error = if was_slow {
            slow().with_source(error)
        } else {
            error
        };
        self.report(address, &error);
        match call.check() {
            // The deadline has passed since the first check.
            Err(end) if was_slow => Err(end.with_node(&**address)),
            Ok(()) if is_transient(&error) => Ok(error),
            _ => Err(error.with_node(&**address)),
        }
    }
}

/// Returns the error of one of several endpoints that takes too long to connect to.
fn slow() -> Error {
    let text = "the instance took too long to connect to; another one may be faster";
    Error::new(ErrorKind::Connect, text)
}
