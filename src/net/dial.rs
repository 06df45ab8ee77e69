//! Dials an address: returns a connected socket, within a deadline.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, connect, getpeername, getsockname};

use crate::error::{Error, ErrorKind, Result};
use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::resolve::{Resolver, SocketAddress};
use crate::net::seats::Hurry;
use crate::net::socket::{Keepalive, Raw, Socket};
use crate::net::tls::TlsConnector;
use crate::net::waker::Waker;
use crate::{platform, system};

/// A user-supplied dial function. It receives the address of a node and the deadline of the dial, and returns a
/// connected stream socket, which the library then owns.
///
/// It is called on the thread that needs the connection, or on a short-lived thread of the library, where all signals
/// are blocked. Several threads may call it at once. It must not call back into the same pool. The library cannot
/// interrupt it, so it should respect the deadline. That may be later than the deadline of the call: if the call times
/// out first, the connection is still completed, for use by the next call.
pub type DialFn = dyn Fn(&str, Deadline) -> io::Result<OwnedFd> + Send + Sync;

thread_local! {
    /// The cancel handle and the closing handle of the call whose dial function runs on this thread.
    static DIALLING: RefCell<[Option<CancelHandle>; 2]> = const { RefCell::new([None, None]) };
}

/// Waits, in a dial function, until `done` is cancelled. Fails if the call that needs the connection is cancelled first, or
/// its pool is closed.
pub(crate) fn wait_in_dial(done: &CancelHandle) -> Result<()> {
    let [cancel, closing] = DIALLING.with_borrow(Clone::clone);
    let call = Call {
        closing: closing.as_ref(),
        ..Call::within(Deadline::NONE, cancel.as_ref())
    };
    // Only a handle that is shared wakes a thread.
    let (done, waker) = (done.clone(), Waker::current());
    let _running = done.enter();
    let mut waited = Ok(());
    while waited.is_ok() && !done.is_cancelled() {
        waited = call.wait(&waker);
    }
    // This may have consumed a wake-up that the call waits for afterwards.
    waker.wake();
    waited
}

/// A more direct way than the network to one address, whose node runs in this process or on this machine. The socket
/// that the function returns is used in plain text, whatever the options for other addresses.
#[derive(Clone)]
pub(crate) struct Shortcut {
    pub(crate) address: Arc<str>,
    pub(crate) dial: Arc<ShortcutFn>,
    pub(crate) hurry: Arc<Hurry>,
}

/// Returns a connected socket. Blocks until the call ends at the latest.
type ShortcutFn = dyn Fn(&Call<'_>) -> Result<Socket> + Send + Sync;

/// Opens connections.
#[derive(Clone)]
pub(crate) struct Dialer {
    resolver: Resolver,
    tls: Option<TlsConnector>,
    dial: Option<Arc<DialFn>>,
    shortcut: Option<Shortcut>,
    /// The time limit of one dial, including TLS.
    timeout: Duration,
    /// The address to connect to, whatever the host name resolves to.
    target: Option<SocketAddress>,
    keepalive: Keepalive,
}

impl Dialer {
    pub(crate) fn new(
        tls: Option<TlsConnector>,
        dial: Option<Arc<DialFn>>,
        timeout: Duration,
    ) -> Self {
        Dialer {
            resolver: Resolver::new(),
            tls,
            dial,
            shortcut: None,
            timeout,
            target: None,
            keepalive: Keepalive::default(),
        }
    }

    pub(crate) fn with_keepalive(mut self, keepalive: &Keepalive) -> Self {
        self.keepalive = keepalive.clone();
        self
    }

    pub(crate) fn with_shortcut(mut self, shortcut: Option<Shortcut>) -> Self {
        self.shortcut = shortcut;
        self
    }

    /// Returns a dialer that connects to `machine`, if that is known, whatever a host name resolves to.
    pub(crate) fn to(&self, machine: Option<SocketAddr>) -> Dialer {
        Dialer {
            target: machine.map(SocketAddress::Ip),
            ..self.clone()
        }
    }

    /// Returns the only machine that it connects to, if there is one.
    pub(crate) fn machine(&self) -> Option<SocketAddr> {
        self.target.as_ref()?.machine()
    }

    /// Returns a dialer for each address that `address` resolves to, in the order to try them. There is at least one.
    ///
    /// Each dialer connects to its own address only, even if the host name resolves to others later. A user-supplied
    /// dial function resolves the name itself, so there is only one dialer then.
    ///
    /// # Errors
    ///
    /// Those of [`Resolver::resolve`].
    pub(crate) fn for_each_address(&self, address: &str, call: &Call<'_>) -> Result<Vec<Dialer>> {
        if self.dial.is_some() || self.target.is_some() {
            return Ok(vec![self.clone()]);
        }
        let address = Address::parse(address, None)?;
        let targets = self.resolver.resolve(&address, call)?;
        let dialer = |target| Dialer {
            target: Some(target),
            ..self.clone()
        };
        Ok(targets.into_iter().map(dialer).collect())
    }

    /// Connects to `address`, with TLS if it is configured.
    ///
    /// Tries all addresses that a name resolves to, one after the other.
    pub(crate) fn dial(&self, address: &str, call: &Call<'_>) -> Result<Socket> {
        let own = Deadline::after(self.timeout);
        let bounded = call.at_most(own);
        self.dial_within(address, &bounded).map_err(|error| {
            // The dial timed out, not the caller's call, which may still dial another node.
            if error.kind() == ErrorKind::Timeout && call.check().is_ok() {
                return Error::new(
                    ErrorKind::Connect,
                    format!("no response within {:?}", self.timeout),
                );
            }
            error
        })
    }

    fn dial_within(&self, address: &str, call: &Call<'_>) -> Result<Socket> {
        call.check()?;
        if let Some(shortcut) = &self.shortcut
            && *shortcut.address == *address
        {
            return (shortcut.dial)(call).map_err(|error| match error.kind() {
                ErrorKind::Timeout
                | ErrorKind::Cancelled
                | ErrorKind::Closed
                | ErrorKind::Node
                | ErrorKind::Connect => error,
                _ => Error::new(ErrorKind::Connect, error.to_string()).with_source(error),
            });
        }
        if let Some(dial) = &self.dial {
            // The function also runs on threads of the library, where a panic would go unnoticed.
            let outer = DIALLING.replace([call.cancel.cloned(), call.closing.cloned()]);
            let dialled = catch_unwind(AssertUnwindSafe(|| dial(address, call.deadline)));
            DIALLING.set(outer);
            let fd = match dialled {
                Ok(Ok(fd)) => fd,
                Ok(Err(error)) => {
                    // A dial that was ended on purpose says nothing about the server.
                    let deadline = Deadline::NONE;
                    Call { deadline, ..*call }.check()?;
                    let text = format!("the dial function failed: {error}");
                    return Err(Error::new(ErrorKind::Connect, text).with_source(error));
                }
                Err(_) => return Err(Error::new(ErrorKind::Connect, "the dial function panicked")),
            };
            let socket = Socket::new(fd)?;
            let host = Address::parse(address, None).ok();
            let host = host.as_ref().and_then(Address::host).unwrap_or_default();
            return self.finish(socket, host, call);
        }
        let address = Address::parse(address, None)?;
        let targets = match &self.target {
            Some(target) => vec![target.clone()],
            None => self.resolver.resolve(&address, call)?,
        };
        let mut failure = None;
        for target in &targets {
            let connected = connect_to(target, call)
                .and_then(|socket| self.finish(socket, address.host().unwrap_or_default(), call));
            match connected {
                Ok(socket) => return Ok(socket),
                Err(error) => {
                    call.check()?;
                    failure.get_or_insert(error);
                }
            }
        }
        Err(failure.unwrap_or_else(|| {
            Error::new(ErrorKind::Connect, "the host name resolves to no address")
        }))
    }

    /// Applies the keep-alive settings and TLS to a connected socket.
    fn finish(&self, socket: Socket, host: &str, call: &Call<'_>) -> Result<Socket> {
        self.keepalive.apply(&socket);
        match &self.tls {
            Some(tls) => socket.start_tls(tls, host, call),
            None => Ok(socket),
        }
    }
}

fn connect_to(target: &SocketAddress, call: &Call<'_>) -> Result<Socket> {
    let open = |family| platform::socket::open(family).map(Raw::from);
    let begun = match target {
        SocketAddress::Ip(address) => {
            let family = if address.is_ipv4() {
                AddressFamily::INET
            } else {
                AddressFamily::INET6
            };
            open(family).map(|fd| (system::connect(&fd, address), fd))
        }
        SocketAddress::Unix(path) => SocketAddrUnix::new(path.as_path())
            .and_then(|address| open(AddressFamily::UNIX).map(|fd| (connect(&fd, &address), fd))),
        SocketAddress::Abstract(_) if !platform::is_linux() => {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "only Linux has abstract sockets, whose names begin with @; give a host and a port",
            ));
        }
        SocketAddress::Abstract(name) => platform::socket::abstract_address(name)
            .and_then(|address| open(AddressFamily::UNIX).map(|fd| (connect(&fd, &address), fd))),
    };
    let (connected, fd) = begun.map_err(refused)?;
    match connected {
        Ok(()) => {}
        Err(Errno::INPROGRESS | Errno::INTR) => {
            call.wait_fd(fd.as_fd(), PollFlags::OUT)?;
            system::connected(&fd).map_err(refused)?;
        }
        Err(errno) => return Err(refused(errno)),
    }
    if is_connected_to_itself(&fd) {
        return Err(refused(Errno::CONNREFUSED));
    }
    let mut socket = Socket::of(fd)?;
    socket.remote.machine = target.machine();
    Ok(socket)
}

/// Reports whether a socket is connected to itself. This can happen when a local port without a listener is dialled
/// and the kernel picks that very port as the socket's own (TCP's simultaneous open). Such a connection would keep
/// the server from coming back.
fn is_connected_to_itself(fd: &Raw) -> bool {
    let (Ok(own), Ok(Some(peer))) = (getsockname(fd), getpeername(fd)) else {
        return false;
    };
    let (Ok(own), Ok(peer)) = (SocketAddr::try_from(own), SocketAddr::try_from(peer)) else {
        return false;
    };
    own == peer
}

fn refused(errno: Errno) -> Error {
    let error = io::Error::from(errno);
    let text = match errno {
        Errno::CONNREFUSED => "connection refused; is the server running?".to_owned(),
        Errno::AGAIN => "the queue of the unix socket is full".to_owned(),
        _ => error.to_string(),
    };
    Error::new(ErrorKind::Connect, text).with_source(error)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn each_address_of_a_name_is_dialled_separately() {
        let first = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = first.local_addr().unwrap().port();
        let second = TcpListener::bind(("127.0.0.3", port)).unwrap();
        let found = ["127.0.0.2:0", "127.0.0.3:0"].map(|one| one.parse::<SocketAddr>().unwrap());
        let mut dialer = Dialer::new(None, None, Duration::from_secs(10));
        dialer.resolver = Resolver::with_lookup(move |_| Ok(found.to_vec()));
        let call = Call::until(Deadline::after(Duration::from_secs(10)));
        let address = format!("db.example:{port}");
        let dialers = dialer.for_each_address(&address, &call).unwrap();
        assert_eq!(dialers.len(), 2);
        for (dialer, listener) in dialers.iter().zip([first, second]) {
            listener.set_nonblocking(true).unwrap();
            // A second dial, such as that of a cancel request, reaches the same address.
            for _ in 0..2 {
                let _socket = dialer.dial(&address, &call).unwrap();
                listener.accept().unwrap();
            }
        }
    }
}
