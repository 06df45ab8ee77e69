//! The connections of one endpoint: the idle ones, those in use, and when they expire.
//!
//! A caller that finds no idle connection opens one (`pool/opening.rs`), and gets the cause of a failure at once.
//! Returning a connection reads no clock: the pool's worker checks the age of the idle ones.
//!
//! Firewalls, address translators and load balancers forget connections that were idle, and then drop their packets
//! silently. A call on such a connection waits until its deadline, and the outcome of its statement is unknown. So a
//! connection that was idle for long is pinged before it is checked out, and if it turns out to be dead, all others
//! are pinged too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::config::PoolConfig;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::socket::Idle;
use crate::pool::capabilities::SingleWriter;
use crate::pool::contenders::Contenders;
use crate::pool::driver::Session;
use crate::pool::inner::PoolInner;
use crate::pool::lookout::ServerId;
use crate::pool::multiplex::timings::Trial;
use crate::pool::multiplex::waiting::Waiting;
use crate::pool::opening::Openings;
use crate::pool::queue;
use crate::pool::queue::{Patience, Queue, Refusal};
use crate::pool::stats::Counters;
use crate::pool::writers::Writers;
use crate::process;
use crate::sql::Text;
use crate::system;
use crate::thread;

/// How long after its last checkout a connection is checked out without a ping. Clouds forget connections that were
/// idle for 240 s (Azure) or 350 s (AWS), and few firewalls do so within a minute. One round trip a minute costs next
/// to nothing.
const PING_AFTER: Duration = Duration::from_secs(60);

/// How long the response to a ping may take: several round trips around the world.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// A connection, and the state that decides whether it may be reused. Dropping it closes it.
pub(crate) struct PooledSession {
    session: Option<Box<dyn Session>>,
    expires: Option<Moment>,
    generation: u64,
    /// When it was last checked out, or has last answered a ping.
    used: Moment,
    /// Measures the time until the connection is returned.
    trial: Option<Box<Trial>>,
}

/// Boxed, because it is moved often.
pub(super) type Pooled = Box<PooledSession>;

/// The right to hold one connection of an endpoint, and the idle connection that came with it.
pub(super) type Permit<'g> = queue::Permit<'g, Pooled>;

impl Drop for PooledSession {
    fn drop(&mut self) {
        if let Some(session) = self.session.take() {
            session.close();
        }
    }
}

/// A connection in use. Dropping it returns it to the pool.
pub(crate) struct Lease {
    endpoint: Arc<NodePool>,
    /// `None` once the connection has been returned.
    slot: Option<Pooled>,
}

impl Lease {
    /// Creates a lease of a connection that was checked out of the endpoint, or opened for it.
    pub(super) fn new(endpoint: Arc<NodePool>, mut slot: Pooled) -> Self {
        // The settings that were made on a new connection stay.
        if let Some(session) = &mut slot.session {
            session.accept_session_state();
        }
        Lease {
            endpoint,
            slot: Some(slot),
        }
    }

    pub(super) fn set_trial(&mut self, trial: Box<Trial>) {
        if let Some(slot) = &mut self.slot {
            slot.trial = Some(trial);
        }
    }

    /// Tells the trial, if there is one, that its statement has succeeded.
    #[inline]
    pub(crate) fn note_success(&mut self) {
        if let Some(slot) = self.slot.as_deref_mut()
            && let (Some(trial), Some(session)) = (&mut slot.trial, &slot.session)
        {
            trial.succeed(!session.is_silent());
        }
    }

    pub(super) fn shared(&self) -> &Waiting {
        &self.endpoint.shared
    }

    pub(crate) fn endpoint(&self) -> &Arc<str> {
        &self.endpoint.address
    }

    /// Returns the address of the server at the other end.
    pub(crate) fn node(&self) -> &str {
        let node = self.peek().and_then(Session::node);
        node.unwrap_or_else(|| self.endpoint())
    }

    pub(crate) fn session(&mut self) -> Result<&mut dyn Session> {
        self.slot
            .as_mut()
            .and_then(|slot| slot.session.as_deref_mut())
            .map(|session| session as &mut dyn Session)
            .ok_or_else(|| Error::new(ErrorKind::Internal, "a connection in use has no session"))
    }

    pub(crate) fn peek(&self) -> Option<&dyn Session> {
        let session = self.slot.as_ref()?.session.as_deref();
        session.map(|session| session as &dyn Session)
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.peek().is_some_and(Session::in_transaction)
    }

    /// Returns the calls that wait for the write lock at the endpoint.
    pub(crate) fn writers(&self) -> &Arc<Writers> {
        &self.endpoint.writers
    }

    /// Reports whether `sql` needs the write lock while other calls of the pool wait for it.
    #[inline]
    pub(crate) fn meets_writers(&mut self, sql: &Text<'_>) -> bool {
        !self.writers().is_empty() && self.waits_in_pool(sql)
    }

    /// Reports whether `sql` needs the write lock of a server that has no queue for it.
    pub(crate) fn waits_in_pool(&mut self, sql: &Text<'_>) -> bool {
        self.single_writer()
            .is_some_and(|one| !one.queues_writers() && one.needs_write_lock(sql))
    }

    /// Returns how long `sql` may wait in the queue of its node, if it needs the write lock there.
    #[inline]
    pub(crate) fn wait_at_node(&mut self, sql: &Text<'_>) -> Option<Duration> {
        let one = self.single_writer()?;
        (one.queues_writers() && one.needs_write_lock(sql)).then(|| one.busy_timeout())
    }

    pub(crate) fn contenders(&self) -> &Arc<Contenders> {
        &self.endpoint.contenders
    }

    /// Returns the error of a call that gets no connection, if this one is free only because other writers have stepped aside too.
    pub(crate) fn surplus(&self) -> Option<Error> {
        self.beyond(self.contenders().waiting().saturating_sub(1))
    }

    /// The same if it is only lent by the one who has checked it out.
    pub(super) fn owed(&self) -> Option<Error> {
        self.beyond(self.contenders().lent())
    }

    fn beyond(&self, absent: u32) -> Option<Error> {
        let NodePool { queue, config, .. } = &*self.endpoint;
        let is_beyond = absent > 0 && queue.in_use().saturating_add(absent) > config.max_conns;
        is_beyond.then(|| queue.none_free(Error::new(ErrorKind::Timeout, "no connection is free")))
    }

    /// Reports whether the next caller would have to wait for a connection.
    pub(crate) fn is_last(&self) -> bool {
        self.endpoint.queue.is_full()
    }

    /// See [`SingleWriter::queues_writers`].
    pub(crate) fn queues_writers(&mut self) -> bool {
        self.single_writer().is_some_and(|one| one.queues_writers())
    }

    /// See [`SingleWriter::busy_timeout`].
    pub(crate) fn busy_timeout(&mut self) -> Option<std::time::Duration> {
        self.single_writer().map(|one| one.busy_timeout())
    }

    /// See [`SingleWriter::was_begun_by_savepoint`].
    pub(crate) fn was_begun_by_savepoint(&mut self) -> bool {
        self.single_writer()
            .is_some_and(|one| one.was_begun_by_savepoint())
    }

    /// See [`SingleWriter::has_blank_transaction`].
    pub(crate) fn has_blank_transaction(&mut self) -> bool {
        self.single_writer()
            .is_some_and(|one| one.has_blank_transaction())
    }

    fn single_writer(&mut self) -> Option<&mut dyn SingleWriter> {
        self.session().ok()?.single_writer()
    }

    /// Has the other idle connections to the endpoint pinged, if this one was idle and nothing has been received on
    /// it since.
    pub(crate) fn ping_others(&self) {
        if self.peek().is_some_and(|session| session.is_silent()) {
            self.endpoint.ping_idle();
        }
    }

    /// Closes the connection instead of returning it.
    pub(crate) fn discard(mut self) {
        if let Some(session) = self.slot.as_mut().and_then(|slot| slot.session.take()) {
            session.close();
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let Some(mut slot) = self.slot.take() else {
            return;
        };
        if process::id() != self.endpoint.process {
            // In a forked child, threads that do not exist there may hold the locks, and the socket is the parent's.
            std::mem::forget(slot);
            return;
        }
        slot.trial = None;
        self.endpoint.take_back(slot);
    }
}

/// The connections of one endpoint.
pub(crate) struct NodePool {
    pub(super) address: Arc<str>,
    pub(super) queue: Queue<Pooled>,
    /// Whether the program was told of the server's [limit](super::limit), which the queue may forget and learn again.
    pub(super) has_told_limit: AtomicBool,
    /// Connections of an earlier generation are closed when they are returned.
    generation: AtomicU64,
    config: PoolConfig,
    counters: Arc<Counters>,
    pub(super) openings: Openings,
    writers: Arc<Writers>,
    contenders: Arc<Contenders>,
    pub(super) shared: Waiting,
    pub(super) may_share: bool,
    /// The process that opened the pool: the only one that can check out a connection.
    process: u32,
}

/// The permit for a connection that is being opened. It passes to the connection.
pub(super) struct OpeningPermit {
    pub(super) endpoint: Arc<NodePool>,
    /// The generation of the endpoint when the attempt began.
    generation: u64,
    is_filled: bool,
}

impl OpeningPermit {
    /// Returns the opened connection, in use.
    pub(super) fn fill(mut self, session: Box<dyn Session>) -> Lease {
        self.is_filled = true;
        session.rest();
        let config = &self.endpoint.config;
        let jitter = config.max_conn_lifetime_jitter.mul_f64(fastrand::f64());
        let now = Moment::now();
        let slot = Box::new(PooledSession {
            session: Some(session),
            expires: config
                .max_conn_lifetime
                .map(|lifetime| now.after(lifetime + jitter)),
            generation: self.generation,
            used: now,
            trial: None,
        });
        Lease::new(Arc::clone(&self.endpoint), slot)
    }
}

impl Drop for OpeningPermit {
    fn drop(&mut self) {
        let opening = &self.endpoint.counters.opening;
        opening.fetch_sub(1, Ordering::Relaxed);
        if !self.is_filled {
            self.endpoint.queue.leave(None);
        }
    }
}

/// Why a caller got no connection.
pub(crate) enum Unavailable {
    /// The endpoint is no longer in use; another one may be.
    Retired,
    /// The endpoint is left out for now; a caller that waited for a connection to it should choose again.
    Ejected,
    /// The call failed.
    Failed(Error),
    /// The call has ended, or has no more time for this endpoint, while its connection is still being opened.
    Unfinished(Error),
}

impl NodePool {
    pub(super) fn new(address: Arc<str>, pool: &PoolInner) -> Self {
        let config = &pool.config.pool;
        NodePool {
            may_share: pool.timings.pays_at(&address),
            address,
            queue: Queue::new(config.max_conns.max(1)),
            has_told_limit: AtomicBool::new(false),
            generation: AtomicU64::new(0),
            config: config.clone(),
            counters: Arc::clone(&pool.counters),
            openings: Openings::default(),
            writers: Arc::default(),
            contenders: Arc::default(),
            shared: Waiting::new(config.max_conns.max(1)),
            process: pool.process,
        }
    }

    /// Checks out the idle connection that was used last. Closes it and returns `None` if it cannot be used.
    pub(super) fn take_idle(self: &Arc<Self>, call: &Call<'_>, now: Moment) -> Option<Pooled> {
        let mut permit = self.queue.try_enter()?;
        let mut slot = permit.item.take()?;
        if !self.is_usable(&mut slot, call, now) {
            return None;
        }
        permit.keep();
        Some(slot)
    }

    /// Checks out an idle connection to one server, without a ping.
    pub(super) fn take_idle_of(self: &Arc<Self>, (node, remote): &ServerId) -> Option<Lease> {
        let mut permit = self.queue.try_enter_with(|slot| {
            slot.session.as_mut().is_some_and(|one| {
                one.node() == Some(node) && one.socket().is_some_and(|to| to.remote == *remote)
            })
        })?;
        let mut slot = permit.item.take()?;
        self.is_sound(&mut slot, Moment::recent()).then(|| {
            permit.keep();
            Lease::new(Arc::clone(self), slot)
        })
    }

    /// Checks out a connection that is open, in turn with the callers that wait for one. Returns `None` if one would have
    /// to be opened, the endpoint does not serve, or `patience` has ended. `ping` limits the check of one that was idle for long.
    pub(super) fn take_open(
        self: &Arc<Self>,
        wait: &Call<'_>,
        patience: Patience<'_>,
        ping: Duration,
    ) -> Option<Lease> {
        let waited = || self.queue.enter_as(wait, Some(patience)).ok();
        let mut permit = self.queue.try_enter().or_else(waited)?;
        let mut slot = permit.item.take()?;
        let now = Moment::recent();
        if !self.is_usable(&mut slot, &wait.at_most(Deadline::at(now, ping)), now) {
            return None;
        }
        permit.keep();
        Some(Lease::new(Arc::clone(self), slot))
    }

    /// Returns the number of calls that wait without a connection.
    pub(super) fn waiting(&self) -> u32 {
        self.queue.waiting() + self.shared.len() + self.contenders.waiting()
    }

    /// Waits for a permit.
    pub(super) fn wait(&self, call: &Call<'_>) -> Result<Permit<'_>, Unavailable> {
        let start = system::now();
        let entered = self.queue.enter(call);
        let waited = system::elapsed(start);
        self.counters.waits.add(1);
        self.counters.wait_nanos.add(waited.as_nanos() as u64);
        entered.map_err(|refusal| match refusal {
            Refusal::Closed => Unavailable::Retired,
            Refusal::TurnedAway => Unavailable::Ejected,
            Refusal::Ended(error) => Unavailable::Failed(self.none_free(error)),
        })
    }

    /// Returns the error of a call that has waited for a permit in vain.
    fn none_free(&self, error: Error) -> Error {
        let made = self.openings.under_way();
        if made == 0 || error.kind() != ErrorKind::PoolTimeout {
            return error;
        }
        let text = format!(
            "of the {} connections of the pool, {made} are still being opened, which takes longer than the call's deadline \
             allows, and the others are in use",
            self.config.max_conns
        );
        Error::new(ErrorKind::PoolTimeout, text)
    }

    /// Turns a permit into the right to open a connection.
    pub(super) fn place(self: &Arc<Self>, permit: Permit<'_>) -> OpeningPermit {
        permit.keep();
        self.counters.opening.fetch_add(1, Ordering::Relaxed);
        OpeningPermit {
            endpoint: Arc::clone(self),
            generation: self.generation(),
            is_filled: false,
        }
    }

    /// Takes back a connection whose permit was kept. It may have expired: the next caller or the pool's worker
    /// closes it then.
    fn take_back(&self, mut slot: Pooled) {
        let generation = self.generation();
        let is_reusable = slot.generation == generation
            && slot.session.as_mut().is_some_and(|session| {
                !session.is_broken() && !session.in_transaction() && session.reset()
            });
        if let Some(session) = slot.session.as_ref().filter(|_| is_reusable) {
            session.rest();
        }
        // Otherwise it is closed before its permit is free for the next caller.
        self.queue.leave(is_reusable.then_some(slot));
        if self.generation() != generation {
            // A reset in between may have looked for idle connections before this one was there.
            self.drop_idle();
        }
    }

    /// Reports whether an idle connection may be checked out. One that is no longer trusted is pinged, for at most
    /// half of the time that the call has left: the other half is for a new connection.
    pub(super) fn is_usable(
        self: &Arc<Self>,
        slot: &mut PooledSession,
        call: &Call<'_>,
        now: Moment,
    ) -> bool {
        if !self.is_sound(slot, now) {
            return false;
        }
        if now.since(slot.used) >= PING_AFTER {
            let call = call.first_half().at_most(Deadline::after(ANSWER_TIME));
            if self.ask(slot, &call).is_err() {
                return false;
            }
        }
        slot.used = now;
        true
    }

    /// Reports whether an idle connection looks usable from here, without asking the server. If not, the caller closes it.
    fn is_sound(&self, slot: &mut PooledSession, now: Moment) -> bool {
        if slot.expires.is_some_and(|expires| expires <= now) {
            self.counters.lifetime_closes.add(1);
            return false;
        }
        let is_current = slot.generation == self.generation();
        let Some(session) = &mut slot.session else {
            return false;
        };
        is_current && !session.is_broken() && session.idle() == Idle::Ready
    }

    /// Pings the server over an idle connection. If no response comes in time, the others are pinged as well.
    fn ask(self: &Arc<Self>, slot: &mut PooledSession, call: &Call<'_>) -> Result<()> {
        let Some(session) = &mut slot.session else {
            return Ok(());
        };
        session
            .ping(call)
            .map(|()| session.rest())
            .inspect_err(|error| {
                if error.kind() == ErrorKind::Timeout {
                    self.ping_idle();
                }
            })
    }

    /// Pings the server over an idle connection, and closes the connection if that fails. Returns `None` if no
    /// connection is idle.
    pub(crate) fn ask_idle(self: &Arc<Self>, call: &Call<'_>) -> Option<Result<()>> {
        let now = Moment::recent();
        let mut permit = self.queue.try_enter()?;
        loop {
            let mut slot = permit.item.take().or_else(|| self.queue.take_idle())?;
            if !self.is_sound(&mut slot, now) {
                continue;
            }
            let answer = self.ask(&mut slot, call);
            if answer.is_ok() {
                slot.used = now;
                permit.item = Some(slot);
            }
            return Some(answer);
        }
    }

    /// Has all idle connections pinged before their next checkout. Never blocks: a separate thread pings them.
    fn ping_idle(self: &Arc<Self>) {
        let take = |mut permit: Permit<'_>| {
            let mut slot = permit.item.take()?;
            permit.keep();
            // If the thread cannot be started, the next checkout pings it.
            slot.used = Moment::LONG_AGO;
            Some(Lease::new(Arc::clone(self), slot))
        };
        let idle: Vec<_> = self.queue.clear().into_iter().filter_map(take).collect();
        if !idle.is_empty() {
            let _ = thread::start("quorate-idle", move || ask_all(idle));
        }
    }

    /// Closes the idle connections now, and those in use when they are returned.
    pub(crate) fn reset(&self) {
        self.generation.fetch_add(1, Ordering::AcqRel);
        self.drop_idle();
    }

    /// Turns the waiters away, and closes the idle connections now and those in use when they are returned.
    pub(crate) fn retire(&self) {
        self.queue.close();
        self.reset();
    }

    /// Turns the waiters away and closes the idle connections, since their server is not trusted. Those in use stay
    /// open: the server may still respond on them.
    pub(crate) fn eject(&self) {
        self.queue.turn_away();
        self.drop_idle();
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    fn drop_idle(&self) {
        self.queue.clear().into_iter().for_each(Permit::discard);
    }

    /// Closes the connections that have been idle for too long or have expired.
    pub(crate) fn tidy(&self) {
        let now = system::now();
        let max_idle_time = self.config.max_conn_idle_time;
        let over = self.queue.clear_if(now, |slot, since| {
            if slot.expires.is_some_and(|expires| expires <= now.into()) {
                self.counters.lifetime_closes.add(1);
                return true;
            }
            let is_over = max_idle_time.is_some_and(|limit| now - since >= limit);
            self.counters.idle_closes.add(is_over.into());
            is_over
        });
        over.into_iter().for_each(Permit::discard);
    }
}

/// Pings the connections, the last used first. Once one does not respond in time, the rest are closed: they were idle
/// for longer.
fn ask_all(idle: Vec<Lease>) {
    let mut is_silent = false;
    for mut lease in idle.into_iter().rev() {
        let call = Call::until(Deadline::after(ANSWER_TIME));
        let answer = (!is_silent).then(|| lease.session()?.ping(&call));
        match answer {
            Some(Ok(())) => {
                if let Some(slot) = &mut lease.slot {
                    slot.used = Moment::recent();
                }
            }
            Some(Err(error)) => {
                is_silent = error.kind() == ErrorKind::Timeout;
                lease.discard();
            }
            None => lease.discard(),
        }
    }
}

#[cfg(test)]
mod tests;
