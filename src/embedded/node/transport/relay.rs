//! A relay between a node and the peers that cannot reach it directly.
//!
//! libdqlite speaks only plain text, and over a Unix socket only with its own process. A node with TLS therefore
//! listens on an abstract socket, and one thread of this module accepts its TLS connections and relays those that it
//! makes to other nodes. The same thread lets other processes of the machine connect, through a socket in the data
//! directory.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::{AddressFamily, SocketType, socketpair};

use crate::embedded::linux;
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::node::transport::limit_silence;
use crate::embedded::node::transport::socket::is_of_own_user;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::socket::{Keepalive, Raw, Socket};
use crate::net::tls::TlsAcceptor;
use crate::platform::Event;
use crate::process::Own;
use crate::thread;

/// The time limit for the TLS handshake of a client.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long no client is accepted after the system could not provide a socket for one.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The most bytes that one read takes.
const BUFFER_SIZE: usize = 64 * 1024;
/// The number of times that one connection is served in a row before the others have their turn.
const MAX_ROUNDS: usize = 16;

/// A socket on which clients are accepted.
pub(crate) struct Entrance {
    pub(crate) listener: OwnedFd,
    /// `None` for other processes of the machine.
    pub(crate) acceptor: Option<TlsAcceptor>,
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
            closing: CancelHandle::for_pool(),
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
        let work = {
            let shared = Arc::clone(&shared);
            move || run(&shared, &entrances, &node)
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

fn run(shared: &Shared, entrances: &[Entrance], node: &Bindable) {
    let mut links: Vec<Link> = Vec::new();
    let mut buffer = vec![0; BUFFER_SIZE];
    let mut accepts_from = Instant::now();
    loop {
        {
            let mut state = shared.state.lock();
            if state.is_closed {
                return;
            }
            links.append(&mut state.new);
        }
        let now = Instant::now();
        let accepts = accepts_from <= now;
        let ready = wait(shared, entrances, accepts, &links);
        if accepts {
            for (index, entrance) in entrances.iter().enumerate() {
                if !ready.get(index).is_some_and(|ready| *ready) {
                    continue;
                }
                match accept(entrance, node) {
                    Ok(Some(link)) => links.push(link),
                    Ok(None) => {}
                    Err(error) => {
                        log::warn!(target: "quorate", "cannot accept a client of the node: {error}");
                        accepts_from = now + ACCEPT_PAUSE;
                    }
                }
            }
        }
        links.retain_mut(|link| match link.carry(&mut buffer) {
            Ok(is_open) => is_open,
            Err(error) => {
                log::debug!(target: "quorate", "a connection of the node was closed: {error}");
                false
            }
        });
    }
}

/// Waits until there is something to do, and returns which entrances have a client.
fn wait(shared: &Shared, entrances: &[Entrance], accepts: bool, links: &[Link]) -> Vec<bool> {
    let mut descriptors = vec![PollFd::new(&shared.wake_event, PollFlags::IN)];
    if accepts {
        let listeners = entrances.iter().map(|entrance| &entrance.listener);
        descriptors.extend(listeners.map(|listener| PollFd::new(listener, PollFlags::IN)));
    }
    let mut limit = (!accepts).then_some(ACCEPT_PAUSE);
    for link in links {
        let (remote, local) = link.interest();
        // A socket without any interest would be ready again and again once its peer is gone.
        if !remote.is_empty() || !link.to_local.is_empty() {
            descriptors.push(PollFd::from_borrowed_fd(link.remote.as_fd(), remote));
        }
        if !local.is_empty() {
            descriptors.push(PollFd::from_borrowed_fd(link.local.as_fd(), local));
        }
        let own = match (link.has_more, link.remote.is_handshaking()) {
            (true, _) => Some(Duration::ZERO),
            (false, true) => Some(HANDSHAKE_TIMEOUT),
            (false, false) => None,
        };
        limit = match (limit, own) {
            (Some(limit), Some(own)) => Some(limit.min(own)),
            (limit, own) => limit.or(own),
        };
    }
    let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
    match poll(&mut descriptors, limit.as_ref()) {
        Ok(_) | Err(Errno::INTR) => {}
        // The kernel is out of memory. Nothing is lost by waiting.
        Err(_) => std::thread::sleep(ACCEPT_PAUSE),
    }
    shared.wake_event.clear();
    let entrances = if accepts { entrances.len() } else { 0 };
    let clients = descriptors.iter().skip(1).take(entrances);
    clients
        .map(|descriptor| !descriptor.revents().is_empty())
        .collect()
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
    Ok(Some(Link::new(remote, local.into())))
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
        }
    }

    /// Returns the events to wait for at each end.
    fn interest(&self) -> (PollFlags, PollFlags) {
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
        (remote, local)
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
                |buffer| remote.try_read(buffer),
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
