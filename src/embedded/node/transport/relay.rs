//! A relay between a node and the peers that cannot reach it directly.
//!
//! libdqlite speaks only plain text, and over a Unix socket only with its own process. A node with TLS therefore
//! listens on an abstract socket, and one thread of this module accepts its TLS connections and relays those that it
//! makes to other nodes. The same thread lets other processes of the machine connect, through a socket in the data
//! directory.

mod trust;

use std::collections::{HashMap, VecDeque};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::{AddressFamily, SocketType, socketpair};

use crate::embedded::linux::{self, Poller};
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::node::transport::descriptors::is_reserved;
use crate::embedded::node::transport::limit_silence;
use crate::embedded::node::transport::origin::{introduction, name_after};
use crate::embedded::node::transport::relay::trust::TrustWatch;
use crate::embedded::node::transport::socket::is_of_own_user;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::socket::{Keepalive, Raw, Socket};
use crate::net::tls::{TlsAcceptor, TlsSession};
use crate::platform::Event;
use crate::process::Own;
use crate::thread;

/// The time limit for the TLS handshake of a client.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long no client is accepted after the system could not provide a socket for one.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// So many clients that have sent the node nothing may have reserved descriptors. Then each such client has only this time.
const CROWD: (usize, Duration) = (2, Duration::from_secs(1));
/// The most bytes that one read takes. It has room for an introduction.
const BUFFER_SIZE: usize = 64 * 1024;
/// The number of times that one connection is served in a row before the others have their turn.
const MAX_ROUNDS: usize = 16;

/// A socket on which clients are accepted.
pub(crate) struct Entrance {
    pub(crate) listener: OwnedFd,
    /// `None` for other processes of the machine.
    pub(crate) acceptor: Option<Arc<TlsAcceptor>>,
    /// Whether processes of other users are turned away, as the mode of a file would do.
    pub(crate) checks_user: bool,
}

/// The state that the relay's thread shares with the threads that give it connections.
pub(crate) struct Shared {
    wake_event: Event,
    state: Mutex<State>,
    /// Ends the dials in progress when the relay closes.
    closing: CancelHandle,
}

#[derive(Default)]
struct State {
    new: Vec<Link>,
    is_closed: bool,
}

/// The running thread. Dropping this ends the thread, and every connection that it carries.
pub(crate) struct Relay {
    shared: Arc<Shared>,
    thread: Own<Option<thread::Thread>>,
}

impl Shared {
    pub(crate) fn new() -> Result<Arc<Shared>> {
        Ok(Arc::new(Shared {
            wake_event: Event::new().map_err(no_socket)?,
            state: Mutex::default(),
            closing: CancelHandle::lent(),
        }))
    }

    /// Connects to the node at `address` and relays the connection. Returns the end for libdqlite.
    pub(crate) fn dial(
        &self,
        dialer: &Dialer,
        address: &str,
        deadline: Deadline,
    ) -> Result<OwnedFd> {
        let _running = self.closing.enter();
        let call = Call {
            deadline,
            cancel: Some(&self.closing),
            closing: None,
        };
        let remote = dialer.dial(address, &call)?;
        limit_silence(remote.raw());
        let (ours, theirs) = socketpair(
            AddressFamily::UNIX,
            SocketType::STREAM,
            linux::CLOSE_ON_EXEC,
            None,
        )
        .map_err(|errno| no_socket(errno.into()))?;
        let mut state = self.state.lock();
        if state.is_closed {
            return Err(Error::new(ErrorKind::Closed, "the node stops"));
        }
        state.new.push(Link::new(remote, ours.into()));
        drop(state);
        self.wake();
        Ok(theirs)
    }

    fn wake(&self) {
        self.wake_event.set();
    }
}

impl Relay {
    /// Starts the thread, which connects clients to the node at `node`.
    pub(crate) fn start(
        shared: Arc<Shared>,
        entrances: Vec<Entrance>,
        node: Bindable,
    ) -> Result<Relay> {
        for entrance in &entrances {
            ioctl_fionbio(&entrance.listener, true).map_err(|errno| no_socket(errno.into()))?;
        }
        let poller = Poller::new().and_then(|poller| {
            poller.watch(
                shared.wake_event.as_fd(),
                WAKE,
                &mut None,
                Some(PollFlags::IN),
            )?;
            Ok(poller)
        });
        let poller = poller.map_err(|errno| no_socket(errno.into()))?;
        let work = {
            let shared = Arc::clone(&shared);
            move || run(&shared, poller, &entrances, &node)
        };
        let thread = start_thread("quorate-relay", "for the node's connections", work)?;
        Ok(Relay {
            shared,
            thread: Own::new(Some(thread)),
        })
    }
}

/// A relay for connections that its owner accepts.
pub(crate) struct Carrier(Relay);

impl Carrier {
    pub(crate) fn start() -> Result<Carrier> {
        // Without entrances, the address of the node is not used.
        let nowhere = Bindable::Abstract(String::new());
        Relay::start(Shared::new()?, Vec::new(), nowhere).map(Carrier)
    }

    /// Relays between a client and its connection to the node, until one of them ends.
    pub(crate) fn carry(&self, client: OwnedFd, node: OwnedFd) -> Result<()> {
        name_after(&node, &client);
        let link = Link::new(Socket::new(client)?, node.into());
        self.0.shared.state.lock().new.push(link);
        self.0.shared.wake();
        Ok(())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        if !self.thread.is_ours() {
            return;
        }
        self.shared.state.lock().is_closed = true;
        self.shared.closing.cancel();
        self.shared.wake();
        if let Some(thread) = self.thread.take() {
            // The thread waits for nothing but the poll that was just ended. A panic was reported by its hook.
            let _ = thread.join();
        }
    }
}

fn no_socket(error: io::Error) -> Error {
    Error::new(
        ErrorKind::Node,
        format!("cannot make a socket for the node's connections: {error}"),
    )
    .with_source(error)
}

/// The keys of the wake event and of the entrances. All others are those of links.
const WAKE: u64 = 0;
const ENTRANCE: u64 = 1;

/// The connections of the thread. One that is idle costs it no time.
struct Links {
    poller: Poller,
    all: HashMap<u64, Link>,
    last_key: u64,
    /// Those that are served without waiting.
    due: Vec<u64>,
    /// When the time for each handshake ends, in order.
    handshakes: VecDeque<(Instant, u64)>,
    /// The clients with reserved descriptors, until the engine counts them.
    crowd: Vec<u64>,
}

impl Links {
    fn add(&mut self, link: Link) {
        self.last_key += 1;
        if link.remote.is_handshaking() {
            self.handshakes
                .push_back((link.since + HANDSHAKE_TIMEOUT, self.last_key));
        }
        if link.introduces && is_reserved(&link.local) {
            self.crowd.push(self.last_key);
        }
        self.due.push(self.last_key);
        self.all.insert(self.last_key, link);
    }

    /// Reports whether no client is to be accepted now, and then ends those that are slow.
    fn is_crowded(&mut self) -> bool {
        let is_new = |link: &Link| link.introduces;
        self.crowd
            .retain(|key| self.all.get(key).is_some_and(is_new));
        let is_crowded = self.crowd.len() >= CROWD.0;
        if is_crowded {
            let slow = self
                .all
                .values()
                .filter(|link| is_new(link) && link.since.elapsed() > CROWD.1);
            slow.for_each(|link| link.remote.raw().abort());
        }
        is_crowded
    }

    /// Waits until there is something to do or `until` has come, and fills `keys`.
    fn wait(&mut self, until: Option<Instant>, keys: &mut Vec<u64>) {
        let now = Instant::now();
        keys.append(&mut self.due);
        let late = self.handshakes.partition_point(|(end, _)| *end <= now);
        keys.extend(self.handshakes.drain(..late).map(|(_, key)| key));
        let ends = [
            until,
            self.handshakes.front().map(|(end, _)| *end),
            keys.first().map(|_| now),
        ];
        let limit = ends
            .into_iter()
            .flatten()
            .min()
            .map(|end| end.saturating_duration_since(now));
        if self
            .poller
            .wait(limit, keys)
            .is_err_and(|errno| errno != Errno::INTR)
        {
            // Nothing is lost by waiting.
            std::thread::sleep(ACCEPT_PAUSE);
        }
        keys.sort_unstable();
        keys.dedup();
    }

    fn serve(&mut self, key: u64, buffer: &mut [u8]) {
        let Some(link) = self.all.get_mut(&key) else {
            return;
        };
        let served = link.carry(buffer).and_then(|is_open| {
            link.watch(&self.poller, key, link.interest())
                .map(|()| is_open)
        });
        if let Ok(true) = served {
            return self.due.extend(link.has_more.then_some(key));
        }
        // A socket of which there is a copy would stay in the poller after it is closed.
        if let Err(error) = served.and(link.watch(&self.poller, key, [None; 2])) {
            log::debug!(target: "quorate", "a connection of the node was closed: {error}");
        }
        self.all.remove(&key);
    }
}

fn run(shared: &Shared, poller: Poller, entrances: &[Entrance], node: &Bindable) {
    let mut links = Links {
        poller,
        all: HashMap::new(),
        last_key: ENTRANCE,
        due: Vec::new(),
        handshakes: VecDeque::new(),
        crowd: Vec::new(),
    };
    let (mut buffer, mut keys) = (vec![0; BUFFER_SIZE], Vec::new());
    let (mut listening, mut paused_until) = (vec![None; entrances.len()], None);
    let pause = |error: Error| {
        log::warn!(target: "quorate", "cannot accept a client of the node: {error}");
        Some(Instant::now() + ACCEPT_PAUSE)
    };
    let acceptor = entrances.iter().find_map(|one| one.acceptor.as_deref());
    let mut trust = acceptor.map(TrustWatch::new);
    loop {
        paused_until = paused_until.filter(|end| Instant::now() < *end);
        for (entrance, watched) in entrances.iter().zip(&mut listening) {
            let wanted = paused_until.is_none().then_some(PollFlags::IN);
            if let Err(errno) =
                links
                    .poller
                    .watch(entrance.listener.as_fd(), ENTRANCE, watched, wanted)
            {
                paused_until = pause(no_socket(errno.into()));
            }
        }
        let next = trust.as_ref().map(|trust| trust.next);
        let next = next.filter(|_| !links.all.is_empty());
        links.wait(paused_until.into_iter().chain(next).min(), &mut keys);
        if let Some(trust) = trust.as_mut().filter(|trust| trust.next <= Instant::now()) {
            trust.close_distrusted(&mut links);
        }
        for key in keys.drain(..) {
            match key {
                WAKE => {
                    shared.wake_event.clear();
                    let mut state = shared.state.lock();
                    if state.is_closed {
                        return;
                    }
                    state.new.drain(..).for_each(|link| links.add(link));
                }
                ENTRANCE if links.is_crowded() => {
                    paused_until = Some(Instant::now() + ACCEPT_PAUSE / 10)
                }
                ENTRANCE => {
                    for entrance in entrances {
                        match accept(entrance, node) {
                            Ok(Some(link)) => links.add(link),
                            Ok(None) => {}
                            Err(error) => paused_until = pause(error),
                        }
                    }
                }
                _ => links.serve(key, &mut buffer),
            }
        }
    }
}

/// Accepts one client. Returns `None` if it has already gone.
fn accept(entrance: &Entrance, node: &Bindable) -> Result<Option<Link>> {
    let client = match linux::accept(&entrance.listener) {
        Ok(client) if entrance.checks_user && !is_of_own_user(&client) => return Ok(None),
        Ok(client) => client,
        Err(Errno::AGAIN | Errno::INTR | Errno::CONNABORTED) => return Ok(None),
        Err(errno) => return Err(no_socket(errno.into())),
    };
    let mut remote = Socket::new(client)?;
    if let Some(acceptor) = &entrance.acceptor {
        Keepalive::default().apply(&remote);
        remote = remote.serve_tls(acceptor.session()?);
    }
    let local = node.connect().map_err(|error| {
        Error::new(
            ErrorKind::Node,
            format!("the node accepts no connections: {error}"),
        )
        .with_source(error)
    })?;
    name_after(&local, &remote);
    Ok(Some(Link {
        introduces: entrance.acceptor.is_some(),
        ..Link::new(remote, local.into())
    }))
}

/// The connection of a remote peer, and the node's end of it.
struct Link {
    remote: Socket,
    local: Raw,
    /// The bytes that one end has sent and the other has not accepted yet.
    to_local: Vec<u8>,
    to_remote: Vec<u8>,
    remote_has_ended: bool,
    local_has_ended: bool,
    /// Whether the last turn ended with work left to do.
    has_more: bool,
    since: Instant,
    /// Whether the node has yet to be told of the certificate of this client.
    introduces: bool,
    /// How often the TLS files had changed when the peer was last verified again.
    checked: u64,
    /// What the poller waits for, at the remote and at the local end.
    watched: [Option<PollFlags>; 2],
}

impl Link {
    fn new(remote: Socket, local: Raw) -> Link {
        Link {
            remote,
            local,
            to_local: Vec::new(),
            to_remote: Vec::new(),
            remote_has_ended: false,
            local_has_ended: false,
            has_more: true,
            since: Instant::now(),
            introduces: false,
            checked: 0,
            watched: [None; 2],
        }
    }

    /// Returns the events to wait for at each end.
    fn interest(&self) -> [Option<PollFlags>; 2] {
        let when = |condition, flag| if condition { flag } else { PollFlags::empty() };
        let sends = !self.to_remote.is_empty() || self.remote.wants_write();
        let remote = when(
            self.to_local.is_empty() && !self.remote_has_ended,
            PollFlags::IN,
        ) | when(sends, PollFlags::OUT);
        let local = when(
            self.to_remote.is_empty() && !self.local_has_ended,
            PollFlags::IN,
        ) | when(!self.to_local.is_empty(), PollFlags::OUT);
        // A socket without any interest would be ready again and again once its peer is gone.
        [
            (!remote.is_empty() || !self.to_local.is_empty()).then_some(remote),
            (!local.is_empty()).then_some(local),
        ]
    }

    fn watch(
        &mut self,
        poller: &Poller,
        key: u64,
        [remote, local]: [Option<PollFlags>; 2],
    ) -> io::Result<()> {
        poller.watch(self.remote.as_fd(), key, &mut self.watched[0], remote)?;
        Ok(poller.watch(self.local.as_fd(), key, &mut self.watched[1], local)?)
    }

    /// Relays the available bytes without waiting. Returns false once one end has closed and the other has received
    /// everything that it sent.
    fn carry(&mut self, buffer: &mut [u8]) -> io::Result<bool> {
        self.has_more = false;
        for turn in 1..=MAX_ROUNDS {
            let remote = &mut self.remote;
            let mut moved = pass(
                &mut self.to_local,
                &mut self.remote_has_ended,
                buffer,
                |buffer| read_client(remote, &mut self.introduces, buffer),
                |bytes| self.local.write(bytes),
            )?;
            let local = &mut self.local;
            moved |= pass(
                &mut self.to_remote,
                &mut self.local_has_ended,
                buffer,
                |buffer| local.read(buffer),
                |bytes| remote.try_write(bytes),
            )?;
            match self.remote.try_flush() {
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
            let remote_is_over = self.remote_has_ended && self.to_local.is_empty();
            let local_is_over =
                self.local_has_ended && self.to_remote.is_empty() && !self.remote.wants_write();
            if remote_is_over || local_is_over {
                return Ok(false);
            }
            if !moved {
                // A node that runs a statement does not read. It ends the statement when its connection ends.
                if !self.to_local.is_empty() && has_hung_up(&self.remote) {
                    return Ok(false);
                }
                break;
            }
            self.has_more = turn == MAX_ROUNDS;
        }
        if self.remote.is_handshaking() && self.since.elapsed() >= HANDSHAKE_TIMEOUT {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no tls handshake within {HANDSHAKE_TIMEOUT:?}"),
            ));
        }
        Ok(true)
    }
}

/// Reads from the remote end. The first byte of a client comes behind what the node has to know of its certificate.
fn read_client(remote: &mut Socket, introduces: &mut bool, buffer: &mut [u8]) -> io::Result<usize> {
    if !*introduces {
        return remote.try_read(buffer);
    }
    let mut first = [0];
    if remote.try_read(&mut first)? == 0 {
        return Ok(0);
    }
    let client = remote.tls().and_then(TlsSession::client);
    let (name, role) =
        client.ok_or_else(|| io::Error::other("its certificate has no role that a node knows"))?;
    let before = introduction(&name, role);
    *introduces = false;
    [&before[..], &first].concat().as_slice().read(buffer)
}

/// Reports whether a connection has ended in both directions. poll(2) reports that without being asked.
fn has_hung_up(socket: &Socket) -> bool {
    let mut socket = [PollFd::new(socket, PollFlags::empty())];
    poll(&mut socket, Some(&Timespec::default())) == Ok(1)
}

/// Relays bytes in one direction: the rest of the last ones, or new ones. Returns true if there was progress.
fn pass(
    left: &mut Vec<u8>,
    has_ended: &mut bool,
    buffer: &mut [u8],
    read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    mut write: impl FnMut(&[u8]) -> io::Result<usize>,
) -> io::Result<bool> {
    let mut push = |bytes: &[u8]| {
        let mut taken = 0;
        while taken < bytes.len() {
            match write(&bytes[taken..]) {
                Ok(count) => taken += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(taken)
    };
    if !left.is_empty() {
        let taken = push(left)?;
        left.drain(..taken);
        return Ok(taken > 0);
    }
    if *has_ended {
        return Ok(false);
    }
    match read(buffer) {
        Ok(0) => *has_ended = true,
        Ok(count) => {
            let taken = push(&buffer[..count])?;
            left.extend_from_slice(&buffer[taken..count]);
        }
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
        Err(error) => return Err(error),
    }
    Ok(true)
}
