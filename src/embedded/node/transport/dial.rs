//! The connections that a node makes to others without TLS, and the limits of all of them.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{AddressFamily, sockopt};

use crate::embedded::node::transport::address::Address;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::resolve::{Resolver, SocketAddress};
use crate::net::socket::Keepalive;
use crate::{net, platform, system};

/// The time limit for connecting to one address of a node.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long another node may leave bytes unacknowledged. The kernel would repeat them after ever longer pauses, up to two minutes
/// after the network is back, while a new connection works at once.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before and between keepalive probes. Followers write to each other only in an election, and have to know by then that a
/// connection leads to a machine that is gone.
const PROBE_PAUSE: Duration = Duration::from_secs(2);

/// Sets these limits. A Unix socket has none and needs none.
pub(super) fn limit_silence(socket: impl AsFd) {
    let keepalive = Keepalive {
        idle: PROBE_PAUSE,
        interval: PROBE_PAUSE / 2,
        ..Keepalive::default()
    };
    keepalive.apply(&socket);
    let _ = platform::socket::set_user_timeout(socket, SILENCE_TIMEOUT);
}

/// Returns a socket that is connected to the node at `address`. Fails at once when `closing` is cancelled, since the stop of a node
/// waits for its dials.
pub(super) fn plain(
    address: &str,
    resolver: &Resolver,
    closing: &CancelHandle,
) -> io::Result<OwnedFd> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
    let (host, port) = match Address::parse(address).map_err(invalid)? {
        Address::Abstract(name) => {
            return Ok(crate::embedded::linux::connect_abstract(&name)?.into());
        }
        Address::Tcp { host, port } => (host, port),
    };
    let _running = closing.enter();
    let call = |deadline| Call::within(deadline, Some(closing));
    let found: Vec<SocketAddress> = match net::address::Address::tcp(&host, port) {
        // The system's resolver has limits of its own. It takes 5 s for each name server that is down, before it asks the next.
        Ok(address) => {
            let found = resolver.resolve(&address, &call(Deadline::NONE));
            found.map_err(io::Error::other)?
        }
        // A member may have a spelling that the system takes and a connection string does not, such as 127.1 or 10.0.0.01.
        Err(_) => {
            let found = (host.as_str(), port).to_socket_addrs()?;
            found.map(SocketAddress::Ip).collect()
        }
    };
    let mut connected = Err(io::Error::other("the name has no IP address"));
    for target in found {
        if let SocketAddress::Ip(target) = target {
            let limit = Deadline::after(CONNECT_TIMEOUT);
            connected = connected.or_else(|_| connect(&target, &call(limit)));
        }
    }
    connected
}

fn connect(target: &SocketAddr, call: &Call<'_>) -> io::Result<OwnedFd> {
    call.check().map_err(io::Error::other)?;
    let socket = platform::socket::open(match target {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    })?;
    match system::connect(&socket, target) {
        Err(Errno::INPROGRESS | Errno::INTR) => {
            let waited = call.wait_fd(socket.as_fd(), PollFlags::OUT);
            waited.map_err(io::Error::other)?;
            system::connected(&socket)?;
        }
        begun => begun?,
    }
    sockopt::set_tcp_nodelay(&socket, true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    fn assert_reached(host: &str, resolver: &Resolver) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = listener.local_addr().unwrap();
        let address = format!("{host}:{}", own.port());
        let socket = plain(&address, resolver, &CancelHandle::new());
        let socket = socket.unwrap_or_else(|error| panic!("{address}: {error}"));
        assert_eq!(TcpStream::from(socket).peer_addr().unwrap(), own);
    }

    #[test]
    fn each_spelling_that_the_system_takes_is_dialled() {
        for host in ["127.0.0.1", "127.1", "127.000.000.001", "[127.0.0.1]"] {
            assert_reached(host, &Resolver::new());
        }
    }

    #[test]
    fn a_lookup_may_take_longer_than_a_connection() {
        let resolver = Resolver::with_lookup(|_| {
            std::thread::sleep(CONNECT_TIMEOUT + Duration::from_millis(200));
            Ok(vec![SocketAddr::from(([127, 0, 0, 1], 0))])
        });
        assert_reached("peer.test", &resolver);
    }
}
