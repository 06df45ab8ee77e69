//! Tells the node for whom this process has connected to it, so that its list of sessions names the real client.
//!
//! The name of the connection's own socket says it, which no client can forge and any libdqlite ignores. The engine reads it:
//! see `RELAYED_CLIENT` in `engine/src/extensions.h`.

use std::net::SocketAddr;
use std::os::fd::AsFd;

use rustix::net::{AddressFamily, bind, getpeername, getsockname};

use crate::embedded::linux;
use crate::platform::socket::abstract_address;

/// Names `connection`, which leads to the node, after the peer of `client`. A TCP connection cannot have a name.
pub(crate) fn name_after(connection: impl AsFd, client: impl AsFd) {
    if !getsockname(&connection).is_ok_and(|own| own.address_family() == AddressFamily::UNIX) {
        return;
    }
    let peer = getpeername(&client).ok().flatten();
    let origin = match peer.and_then(|peer| SocketAddr::try_from(peer).ok()) {
        Some(peer) => SocketAddr::new(peer.ip().to_canonical(), peer.port()).to_string(),
        None => match linux::peer_process(&client) {
            Some(process) => format!("pid {}", process.as_raw_nonzero()),
            None => "another container".to_owned(),
        },
    };
    let name = format!("quorate-client/{:016x}/{origin}", fastrand::u64(..));
    // A sandbox may forbid the name, which is no reason to turn the client away.
    if let Err(errno) = abstract_address(&name).and_then(|name| bind(&connection, &name)) {
        log::debug!(target: "quorate", "the node will list the client {origin} as its own process: {errno}");
    }
}
