//! Ends the waits for a server that has gone silent, once another one has taken its place.
//!
//! Silence alone proves nothing, since a statement may take hours. It only makes the lookout ask the backend, on a thread that
//! lasts as long as calls wait. If the backend finds that the server is lost, all connections to it are cut. Their calls then
//! end as if the server had reset them, with the same outcomes and retries.
//!
//! While calls are answered in time, this costs a look by the [`Timer`] eight times a second. An idle pool costs nothing, and
//! neither does one that has a single server.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Socket;
use crate::net::traffic::{Bell, Listener, Peer, Remote, Traffic, Weight};
use crate::net::waker::Waker;
use crate::pool::driver::Session;
use crate::pool::timer::{Alarm, Timer};
use crate::thread;

/// The silence after which the backend is asked.
pub(crate) const PATIENCE: Duration = Duration::from_millis(250);
/// The time between two looks while calls wait.
const PERIOD: Duration = Duration::from_millis(125);

/// An address, and where it has led. A name may move, and a load balancer leads to several servers.
pub(super) type ServerId = (Arc<str>, Remote);

/// The pool, as its lookout sees it.
pub(super) trait Inquirer: Send + Sync {
    /// Calls [`Lookout::cut_if_lost`] for a silent server, on a thread of its own.
    fn inquire(self: Arc<Self>, server: &ServerId);
}

/// What an endpoint can lend for questions to a silent server.
pub(super) trait Spares {
    /// Calls `ask` if there is an idle session with the server.
    fn lend(&self, server: &ServerId, ask: &mut dyn FnMut(&mut dyn Session));
    /// Takes a free place for a connection until the result is dropped.
    fn reserve(&self) -> Option<Box<dyn Send + '_>>;
}

pub(crate) struct Lookout {
    bell: Arc<Bell>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    servers: BTreeMap<ServerId, Server>,
    /// `Some` while the pool is open. The timer's thread must not be the last to hold the pool, which blocks when it is dropped.
    duty: Option<(Weak<dyn Inquirer>, Arc<Timer>)>,
    alarm: Option<Alarm>,
}

struct Server {
    peer: Arc<Peer>,
    connections: Vec<Weak<Traffic>>,
    is_asked_about: bool,
}

impl Server {
    fn connections(&self) -> impl Iterator<Item = Arc<Traffic>> {
        self.connections.iter().filter_map(Weak::upgrade)
    }

    /// Returns the longest [silence](Traffic::silence) of the connections.
    fn silence(&self) -> Option<Duration> {
        self.connections().filter_map(|one| one.silence()).max()
    }
}

/// The calls that wait for a silent server, as its backend sees them.
pub(crate) struct Silence<'a> {
    pub(crate) server: &'a Arc<str>,
    id: &'a ServerId,
    /// Ends when the pool closes.
    call: Call<'a>,
    lookout: &'a Lookout,
    /// The pool's only endpoint, if it has no other.
    endpoint: Option<&'a dyn Spares>,
}

impl Silence<'_> {
    /// Waits for `time`, and reports whether calls have been waiting without a word from the server all along. Returns
    /// soon after they have stopped.
    pub(crate) fn lasts(&self, time: Duration) -> bool {
        let (end, waker) = (Deadline::after(time), Waker::current());
        loop {
            let state = self.lookout.state.lock();
            let silence = state.servers.get(self.id).and_then(Server::silence);
            drop(state);
            if self.call.check().is_err() || silence.is_none_or(|silence| silence < PATIENCE) {
                return false;
            }
            if end.has_passed() {
                return true;
            }
            let step = self.call.at_most(end.min(Deadline::after(PERIOD)));
            while step.wait(&waker).is_ok() {}
        }
    }

    pub(crate) fn remote(&self) -> &Remote {
        &self.id.1
    }

    fn connections(&self) -> Vec<Arc<Traffic>> {
        let state = self.lookout.state.lock();
        let server = state.servers.get(self.id).into_iter();
        server.flat_map(Server::connections).collect()
    }

    /// Reports whether a call waits that is not spared.
    pub(crate) fn has_call(&self) -> bool {
        (self.connections().iter())
            .any(|one| one.weighs(Weight::Light) && !one.is_spared() && one.silence().is_some())
    }

    /// Makes the waiting calls of unknown weight heavy, if there are any and `are_heavy` says so. Returns false if that cannot tell.
    pub(crate) fn weigh(&self, are_heavy: impl FnOnce() -> Option<bool>) -> bool {
        let unknown = || (self.connections().into_iter()).filter(|one| one.is_unweighed());
        let answer = unknown().next().map_or(Some(false), |_| are_heavy());
        if answer == Some(true) {
            unknown().for_each(|one| one.weigh_as_heavy());
        }
        answer.is_some()
    }

    /// Spares the heavy calls. If there are any, cuts the other connections and returns true.
    pub(crate) fn spare(&self, verdict: &str) -> bool {
        let all = self.connections().into_iter();
        let (heavy, others): (Vec<_>, Vec<_>) =
            all.partition(|one| one.is_spared() || one.weighs(Weight::Heavy));
        heavy.iter().for_each(|one| one.spare());
        if !heavy.is_empty() && self.lasts(Duration::ZERO) {
            others.iter().for_each(|one| one.cut(verdict));
        }
        !heavy.is_empty()
    }

    /// Cuts the connections that have been waiting for `time` or longer, with nothing but queries that are not heavy.
    pub(crate) fn cut_queries(&self, time: Duration, verdict: &str) {
        let all = self.connections().into_iter();
        all.filter(|one| one.has_only_queried_for(time))
            .for_each(|one| one.cut(verdict));
    }

    /// Returns the server's processes that calls wait for, as far as they are known.
    pub(crate) fn processes(&self) -> Vec<i32> {
        let waiting = self
            .connections()
            .into_iter()
            .filter(|one| one.weighs(Weight::Light));
        waiting.filter_map(|one| one.process).collect()
    }

    pub(crate) fn has_spared(&self) -> bool {
        self.connections().iter().any(|one| one.is_spared())
    }

    /// Lends `ask` an idle session with the server, if there is one. What it receives does not end the silence.
    pub(crate) fn with_idle<R>(&self, mut ask: impl FnMut(&mut dyn Session) -> R) -> Option<R> {
        let mut answer = None;
        self.endpoint?.lend(self.id, &mut |session| {
            let traffic = session.socket().and_then(|one| one.replace_traffic(None));
            answer = Some(ask(session));
            if let Some(socket) = session.socket() {
                socket.replace_traffic(traffic);
            }
        });
        answer
    }

    /// Takes one of the pool's `pool_max_conns` places until the result is dropped, if one is free.
    pub(crate) fn reserve(&self) -> Option<impl Sized + '_> {
        self.endpoint?.reserve()
    }

    /// Returns the limits of one question to a server.
    pub(crate) fn within(&self, time: Duration) -> Call<'_> {
        self.call.at_most(Deadline::after(time))
    }
}

impl Lookout {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new_cyclic(|lookout: &Weak<Lookout>| Lookout {
            bell: Arc::new(Bell::new(lookout.clone())),
            state: Mutex::default(),
        })
    }

    /// Records that the pool has several servers, so that one may take another's place.
    pub(crate) fn turn_on(&self) {
        self.bell.turn_on();
    }

    pub(crate) fn is_on(&self) -> bool {
        self.bell.is_on()
    }

    pub(super) fn start(&self, pool: Weak<dyn Inquirer>, timer: Arc<Timer>) {
        self.state.lock().duty = Some((pool, timer));
    }

    pub(super) fn stop(&self) {
        let mut state = self.state.lock();
        let ended = (state.alarm.take(), state.duty.take());
        // Dropping the timer may wait for a look, which takes the lock.
        drop(state);
        drop(ended);
    }

    /// Watches a new connection to the server at `address`.
    pub(super) fn watch(&self, address: Arc<str>, socket: &mut Socket) {
        let mut state = self.state.lock();
        state.servers.retain(|_, server| {
            server.connections.retain(|one| one.strong_count() > 0);
            server.is_asked_about || !server.connections.is_empty()
        });
        let server = state
            .servers
            .entry((address, socket.remote.clone()))
            .or_insert_with(|| Server {
                peer: Arc::new(Peer::new(Arc::clone(&self.bell))),
                connections: Vec::new(),
                is_asked_about: false,
            });
        let mut traffic = Traffic::new(Arc::clone(&server.peer), socket.raw());
        traffic.process = socket.process;
        let traffic = Arc::new(traffic);
        server.connections.push(Arc::downgrade(&traffic));
        socket.replace_traffic(Some(traffic));
    }

    /// Cuts the connections to a silent server if `await_loss` returns a verdict while calls still wait. Returns that verdict.
    pub(super) fn cut_if_lost(
        &self,
        server: &ServerId,
        endpoint: Option<&dyn Spares>,
        call: Call<'_>,
        await_loss: impl FnOnce(&Silence<'_>) -> Option<String>,
    ) -> Option<String> {
        let silence = Silence {
            server: &server.0,
            id: server,
            call,
            lookout: self,
            endpoint,
        };
        // A function of the user may panic, which the panic hook reports.
        let verdict = catch_unwind(AssertUnwindSafe(|| await_loss(&silence))).ok()??;
        if !silence.lasts(Duration::ZERO) {
            return None;
        }
        let state = self.state.lock();
        (state.servers.get(server)?.connections()).for_each(|one| one.cut(&verdict));
        Some(verdict)
    }

    /// Starts a thread for each server that has been silent for too long. Runs on the timer's thread.
    fn look(self: &Arc<Self>) {
        self.bell.reset();
        let mut state = self.state.lock();
        let State { servers, duty, .. } = &mut *state;
        let Some((pool, _)) = duty else {
            return;
        };
        let mut is_awaited = false;
        for (address, server) in servers {
            let Some(silence) = server.silence() else {
                continue;
            };
            is_awaited = true;
            if silence >= PATIENCE && !server.is_asked_about {
                let (lookout, pool, address) = (Arc::clone(self), pool.clone(), address.clone());
                // Without a thread, the next look tries again.
                let started = thread::start("quorate-lookout", move || {
                    if let Some(pool) = pool.upgrade() {
                        pool.inquire(&address);
                    }
                    if let Some(server) = lookout.state.lock().servers.get_mut(&address) {
                        server.is_asked_about = false;
                    }
                });
                server.is_asked_about = started.is_ok();
            }
        }
        drop(state);
        if is_awaited {
            self.bell.ring();
        }
    }
}

impl Listener for Lookout {
    fn look_soon(self: Arc<Self>) {
        let mut state = self.state.lock();
        let lookout = Arc::downgrade(&self);
        let look = move || {
            if let Some(lookout) = lookout.upgrade() {
                lookout.look();
            }
            true
        };
        state.alarm = (state.duty.as_ref()).map(|(_, timer)| timer.set(PERIOD.into(), look));
    }
}
