//! How a call comes to share a connection, and the threads that run the rounds.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Outcome;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::answer::Answer;
use crate::pool::capabilities::{Request, Wanted};
use crate::pool::driver::{Route, RoutingHint};
use crate::pool::inner::PoolInner;
use crate::pool::multiplex::round;
use crate::pool::multiplex::waiting::{Member, Start, send_back};
use crate::pool::node_pool::{Lease, NodePool};
use crate::pool::ticket::{Caller, Ticket, Waited};
use crate::thread;
use crate::value::params::ParamsRef;

/// How long a runner without work waits for more.
const IDLE_TIME: Duration = Duration::from_millis(50);

/// The time for the ping of a connection that was idle for long.
const PING_TIMEOUT: Duration = Duration::from_secs(2);

/// A statement that is queued for a round. Dropping it keeps the statement from being sent, if it has not been.
pub(crate) struct Queued {
    member: Arc<Member>,
    endpoint: Arc<NodePool>,
}

impl Queued {
    pub(crate) fn request(&self) -> &Request {
        &self.member.request
    }

    /// Waits for the result. Returns `None` if the statement was not applied, and is to run alone. `queued` limits the wait
    /// until it is sent, and `call` the rest.
    pub(crate) fn wait(
        &self,
        pool: &PoolInner,
        queued: &Call<'_>,
        call: &Call<'_>,
    ) -> Option<Box<Answer>> {
        let (origin, end) = match self.member.ticket.wait(queued, call) {
            Waited::Ended(answer) => return answer,
            Waited::Unsent => return None,
            Waited::Left(origin, end) => (origin, end),
        };
        let answer = Answer::of_error(end.with_outcome(match self.member.request.is_read {
            true => Outcome::Rejected,
            false => Outcome::Unknown,
        }));
        Some(round::with_origin(
            answer,
            origin,
            pool,
            &self.endpoint.address,
        ))
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.member.ticket.leave();
        self.endpoint.shared.leave();
    }
}

impl PoolInner {
    /// Queues a statement whose caller would wait for a connection to the endpoint of `route`, if it may share one.
    pub(crate) fn queue_at(
        self: &Arc<Self>,
        route: &Route,
        (sql, params, wanted): (&str, ParamsRef<'_>, Wanted),
        queued: &Call<'_>,
    ) -> Option<Queued> {
        if !self.timings.is_on() || route.session.is_some() {
            return None;
        }
        let endpoint = self.endpoint(&route.endpoint, route.exclusive).ok()?;
        // By itself the call would go to another instance, and report one whose connections are not opened.
        let would_wait = || endpoint.queue.is_full() && !self.has_room_besides(&endpoint.address);
        if !endpoint.may_share || !endpoint.shared.is_crowded() && !would_wait() {
            return None;
        }
        let request = self.timings.admit(sql, params, wanted, Moment::recent())?;
        self.enqueue(endpoint, request, queued.deadline, None)
    }

    /// Queues a statement for a host program, which has found that it would wait for a connection. Never blocks.
    pub(crate) fn queue_for_host(
        self: &Arc<Self>,
        (sql, params, wanted): (&str, ParamsRef<'_>, Wanted),
        send_by: Deadline,
        caller: Caller,
    ) -> Option<Queued> {
        let request = self.timings.admit(sql, params, wanted, Moment::recent())?;
        if !self.backend.knows_route() {
            return None;
        }
        let at_once = Call::until(Deadline::at(Moment::LONG_AGO, Duration::ZERO));
        let route = self.route(RoutingHint::Statement(sql, params), &[], &at_once);
        // The call that runs the statement alone gets the same error.
        let route = route.ok()??;
        let endpoint = self.endpoint(&route.endpoint, route.exclusive).ok()?;
        endpoint.may_share.then_some(())?;
        self.enqueue(endpoint, request, send_by, Some(caller))
    }

    fn enqueue(
        self: &Arc<Self>,
        endpoint: Arc<NodePool>,
        request: Request,
        send_by: Deadline,
        caller: Option<Caller>,
    ) -> Option<Queued> {
        if !self.timings.has_time(send_by, &endpoint.shared.round_trip) {
            return None;
        }
        let ticket = Ticket::new(send_by, caller);
        let member = Arc::new(Member { request, ticket });
        Runner::start(endpoint.shared.enter(&member), self, &endpoint);
        Some(Queued { member, endpoint })
    }

    /// Measures how long a statement holds the connection that was checked out for it, if its text is to be tried.
    #[cold]
    pub(crate) fn begin_trial(&self, hint: RoutingHint<'_>, lease: &mut Lease) {
        if let RoutingHint::Statement(sql, _) = hint
            && let Some(session) = lease.session().ok().and_then(|one| one.pipeline())
        {
            let facts = || self.backend.texts().facts_of(sql);
            let (proves_reads, shared) = (session.proves_reads(), lease.shared());
            if let Some(trial) = (self.timings).trial(sql, facts, proves_reads, &shared.round_trip)
            {
                lease.set_trial(trial);
            }
        }
    }
}

/// A thread that runs rounds. It counts at its endpoint until it is dropped.
struct Runner {
    pool: Arc<PoolInner>,
    endpoint: Arc<NodePool>,
    /// `None` once the endpoint has forgotten it.
    is_seeking: Option<bool>,
}

impl Runner {
    fn start(Start(is_due): Start, pool: &Arc<PoolInner>, endpoint: &Arc<NodePool>) {
        if !is_due {
            return;
        }
        let running = pool.enter_thread();
        let runner = Runner {
            pool: Arc::clone(pool),
            endpoint: Arc::clone(endpoint),
            is_seeking: Some(true),
        };
        let started = thread::start("quorate-share", move || {
            // This releases the user's objects in the pool, before the thread counts as ended.
            runner.run();
            drop(running);
        });
        if let Err(error) = started {
            let logger = &pool.config.logger;
            logger.debug(format_args!(
                "statements are not multiplexed, because no thread can be started: {error}"
            ));
        }
    }

    fn run(mut self) {
        let (pool, endpoint) = (&self.pool, &self.endpoint);
        let call = Call {
            closing: Some(&pool.closing),
            ..Call::until(Deadline::NONE)
        };
        let goes_on = || endpoint.shared.has_members() && !pool.has_room_besides(&endpoint.address);
        loop {
            let limit = endpoint.shared.round_trip.limit();
            let lease = endpoint.take_open(&call, (limit, &goes_on), PING_TIMEOUT);
            self.is_seeking = Some(false);
            let (members, start) = endpoint.shared.take();
            Runner::start(start, pool, endpoint);
            match lease {
                Some(lease) => round::run(pool, lease, members),
                // Callers open connections, and so learn why there is none. They also find another instance.
                None => send_back(members),
            }
            if !(endpoint.shared).wait_for_work(&call.at_most(Deadline::after(IDLE_TIME))) {
                self.is_seeking = None;
                return;
            }
            self.is_seeking = Some(true);
        }
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        if let Some(was_seeking) = self.is_seeking {
            self.endpoint.shared.lose_runner(was_seeking);
        }
    }
}
