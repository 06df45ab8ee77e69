//! The wait of a first node before it founds a cluster.
//!
//! A first node that has lost its disk has the same command as at its very first start. If the other nodes of its cluster
//! run, they keep calling its address. So it listens for them before it serves anybody, and joins the one that calls.

use std::io;
use std::net::TcpListener;
use std::time::Duration;

use crate::dqlite::wire::extensions::NAMES_PEER;
use crate::embedded::node::{Address, Bindable};
use crate::error::Result;
use crate::net::deadline::Deadline;
use crate::net::socket::Socket;
use crate::net::tls::{TlsAcceptor, TlsConfig, TlsMode};

/// How long to listen. A node calls again after one second (`CONNECT_RETRY_DELAY` in raft's `uv.c`).
const WAIT: Duration = Duration::from_millis(1250);
const PAUSE: Duration = Duration::from_millis(10);
/// The type of the request with which a node begins a connection to another (`DQLITE_REQUEST_CONNECT`).
const CONNECT: u8 = 11;
/// The place of the type in what a caller sends: after the version of the protocol, and the size of the request.
const TYPE: usize = 12;
/// The place of the caller's address: after the header, and the caller's id.
const ADDRESS: usize = 24;
/// The most bytes that are read of a caller.
const LIMIT: usize = 1024;

/// Listens at `address` for a moment, and returns the address of a node that calls. Clients are turned away, and try
/// again.
pub(super) fn caller(address: &str, tls: &TlsConfig) -> Result<Option<String>> {
    // The start reports an address that cannot be bound, unless the node is to listen at another.
    let Ok(Bindable::Tcp(own)) = Address::parse(address).and_then(|own| own.resolve()) else {
        return Ok(None);
    };
    let listening = TcpListener::bind(own)
        .and_then(|listener| listener.set_nonblocking(true).map(|()| listener));
    let Ok(listener) = listening else {
        return Ok(None);
    };
    let acceptor = (tls.mode() != TlsMode::Disable)
        .then(|| TlsAcceptor::new(tls))
        .transpose()?;
    let mut callers = Vec::new();
    let (deadline, mut found) = (Deadline::after(WAIT), None);
    while found.is_none() && !deadline.has_passed() {
        std::thread::sleep(PAUSE);
        if let Ok((stream, _)) = listener.accept() {
            let mut socket = Socket::new(stream.into())?;
            if let Some(acceptor) = &acceptor {
                socket = socket.serve_tls(acceptor.session()?);
            }
            callers.push((socket, Vec::new()));
        }
        callers.retain_mut(|(socket, greeting)| {
            let is_open = receive(socket, greeting);
            found = found.take().or_else(|| address_in(greeting, address));
            is_open && greeting.get(TYPE).is_none_or(|kind| *kind == CONNECT)
        });
    }
    // A child that another thread has forked meanwhile would keep the address. This fails only if nothing listens.
    let _ = rustix::net::shutdown(&listener, rustix::net::Shutdown::Both);
    Ok(found.filter(|caller| caller != address))
}

/// Adds what has arrived to `greeting`. Returns false if no more will, or no more is wanted.
fn receive(socket: &mut Socket, greeting: &mut Vec<u8>) -> bool {
    let mut buffer = [0; LIMIT];
    let read = socket.try_read(&mut buffer);
    greeting.extend(buffer.iter().take(*read.as_ref().unwrap_or(&0)));
    let waits = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
    read.map_or_else(waits, |count| count > 0)
        && socket.try_flush().map_or_else(waits, |()| true)
        && greeting.len() < LIMIT
}

/// Returns the address of the caller, if the greeting is complete and that of a node, unless it means another host than `own`.
fn address_in(greeting: &[u8], own: &str) -> Option<String> {
    let words = u32::from_le_bytes(greeting.get(8..TYPE)?.try_into().ok()?);
    let end = (words as usize).checked_mul(8)?.checked_add(ADDRESS - 8)?;
    let rest = greeting
        .get(ADDRESS..end)
        .filter(|_| greeting.get(TYPE) == Some(&CONNECT))?;
    let text = |bytes| {
        std::ffi::CStr::from_bytes_until_nul(bytes)
            .ok()?
            .to_str()
            .ok()
    };
    let address = text(rest)?;
    // The engine goes on with four words, and the address that it has dialled. Stale DNS may have led a node of another cluster here.
    let more = rest.get((address.len() / 8 + 1) * 8..)?;
    let meant = more.strip_prefix(&NAMES_PEER.to_le_bytes());
    let meant = meant.and_then(|more| text(more.get(24..)?));
    let is_name = |address: &str| address.parse::<std::net::SocketAddr>().is_err();
    if meant.is_some_and(|meant| is_name(meant) && is_name(own) && !meant.eq_ignore_ascii_case(own))
    {
        return None;
    }
    Address::parse(address).is_ok().then(|| address.to_owned())
}
