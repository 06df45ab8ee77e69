//! Tells the node for whom this process has connected to it, so that it lists, probes and limits the real client.
//!
//! The name of the connection's own socket says it, which no client can forge and any libdqlite ignores. The engine reads it:
//! see `RELAYED_CLIENT` in `engine/src/extensions.h`.

use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};

use rustix::net::{AddressFamily, bind, getpeername, getsockname};

use crate::dqlite::wire::extensions::{INTRODUCES, NO_ROLE, ROLE_BACKUP, ROLE_READ, ROLE_WRITE};
use crate::embedded::linux;
use crate::net::tls::role::Role;
use crate::platform::socket::abstract_address;

/// Names `connection`, which leads to the node, after the peer of `client`. A TCP connection cannot have a name.
pub(crate) fn name_after(connection: impl AsFd, client: impl AsFd) {
    if !getsockname(&connection).is_ok_and(|own| own.address_family() == AddressFamily::UNIX) {
        return;
    }
    let peer = getpeername(&client).ok().flatten();
    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
    let socket = match peer.and_then(|_| rustix::fs::fstat(&client).ok()) {
        Some(status) => format!("{}.{}", client.as_fd().as_raw_fd(), status.st_ino),
        None => format!("{:016x}", fastrand::u64(..)),
    };
    let origin = match peer {
        Some(peer) => SocketAddr::new(peer.ip().to_canonical(), peer.port()).to_string(),
        None => match linux::peer_process(&client) {
            Some(process) => format!("pid {}", process.as_raw_nonzero()),
            None => "another container".to_owned(),
        },
    };
    let name = format!("quorate-client/{socket}/{origin}");
    // A sandbox may forbid the name, which is no reason to turn the client away.
    if let Err(errno) = abstract_address(&name).and_then(|name| bind(&connection, &name)) {
        log::debug!(target: "quorate", "the node will list the client {origin} as its own process: {errno}");
    }
}

/// Returns what tells the engine of a client's certificate: see `INTRODUCES` in `engine/src/extensions.h`.
pub(super) fn introduction(name: &str, role: Option<Role>) -> Vec<u8> {
    let (role, databases) = match role {
        None => (NO_ROLE, Vec::new()),
        Some(Role::Read(databases)) => (ROLE_READ, databases),
        Some(Role::Write(databases)) => (ROLE_WRITE, databases),
        Some(Role::Backup) => (ROLE_BACKUP, Vec::new()),
    };
    // With the limit of a role, the size has less than 16 bits. RFC 5280 allows a name 64 characters.
    let name: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    let texts: String = [name]
        .into_iter()
        .chain(databases)
        .map(|text| text + "\0")
        .collect();
    let word = INTRODUCES << 32 | role << 16 | texts.len() as u64;
    [&word.to_le_bytes(), texts.as_bytes()].concat()
}
