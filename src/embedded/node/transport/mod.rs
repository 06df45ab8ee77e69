//! How a node is reached and reaches others: through libdqlite itself, or through the relay.
//!
//! libdqlite has a connect function of its own, but that one accepts only numeric IPv4 addresses, waits
//! for as long as the kernel does, and leaves its sockets open in child processes.
#![allow(unsafe_code)]

pub(crate) mod address;
pub(crate) mod descriptors;
mod dial;
pub(crate) mod origin;
pub(crate) mod relay;
pub(crate) mod socket;

use std::collections::HashMap;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::io;
use std::net::TcpListener;
use std::os::fd::{AsRawFd, IntoRawFd, OwnedFd};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;

use crate::embedded::node::directory::Directory;
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::node::transport::dial::{CONNECT_TIMEOUT, limit_silence};
use crate::embedded::node::transport::relay::{Entrance, Relay, Shared};
use crate::embedded::node::transport::socket::{listen_in, listen_outside, remove_socket};
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::{DialFn, Dialer};
use crate::net::resolve::Resolver;
use crate::net::tls::{TlsAcceptor, TlsConfig, TlsMode};
use crate::process::{self, Listener};

/// The sockets and functions that are prepared before the node exists.
pub(super) struct Transport {
    outer: Bindable,
    dial: Option<Arc<DialFn>>,
    relay: Option<Arc<Shared>>,
    entrances: Vec<Entrance>,
    has_tls: bool,
    closing: CancelHandle,
}

impl Transport {
    /// Binds the sockets that libdqlite does not bind. `outer` is the address that the node should listen on.
    pub(super) fn new(
        tls: &TlsConfig,
        dial: Option<Arc<DialFn>>,
        outer: Bindable,
        directory: &Directory,
    ) -> Result<Transport> {
        let mut transport = Transport {
            outer,
            dial,
            relay: None,
            entrances: Vec::new(),
            has_tls: false,
            closing: CancelHandle::lent(),
        };
        // This process has locked the directory, so the socket was left behind by a process that was killed.
        remove_socket(directory.path());
        if tls.mode() == TlsMode::Disable {
            return Ok(transport);
        }
        let refused = |message: &str| Err(Error::new(ErrorKind::Config, message));
        if transport.dial.is_some() {
            return refused(
                "a node with a dial function has no tls of its own: set either dial or tls",
            );
        }
        let Bindable::Tcp(address) = &transport.outer else {
            return refused("a node with tls listens on host:port, not on an abstract socket");
        };
        let acceptor = Arc::new(TlsAcceptor::new(tls)?);
        let dialer = Dialer::new(Some(tls.build()?), None, CONNECT_TIMEOUT);
        let listener = TcpListener::bind(address).map_err(|error| {
            Error::new(ErrorKind::Node, format!("cannot bind {address}: {error}"))
                .with_source(error)
        })?;
        let relay = Shared::new()?;
        let carrier = Arc::clone(&relay);
        let refusals = Refusals::default();
        transport.dial = Some(Arc::new(move |address, deadline| {
            let dialled = carrier.dial(&dialer, address, deadline);
            refusals.note(address, dialled.as_ref().err());
            dialled.map_err(io::Error::other)
        }));
        transport.relay = Some(relay);
        transport.entrances.push(Entrance {
            listener: listener.into(),
            acceptor: Some(acceptor),
            checks_user: false,
        });
        transport.has_tls = true;
        Ok(transport)
    }

    /// Lets other processes of the machine connect. If the file system has no sockets, these processes get an error
    /// when they try.
    pub(super) fn share(&mut self, directory: &Directory, has_socket_file: bool) {
        if directory.is_hosted {
            return;
        }
        let listen = if has_socket_file {
            listen_in
        } else {
            listen_outside
        };
        let listening = listen(directory.path()).and_then(|listener| {
            if self.relay.is_none() {
                self.relay = Some(Shared::new().map_err(io::Error::other)?);
            }
            // A child that kept it would let clients connect after the end of this process, and wait for ever.
            if let Some(socket) = Listener::at(listener.as_raw_fd()) {
                process::close_in_children(&socket);
            }
            Ok(listener)
        });
        match listening {
            Ok(listener) => self.entrances.push(Entrance {
                listener,
                acceptor: None,
                checks_user: !has_socket_file,
            }),
            Err(error) => log::warn!(
                target: "quorate",
                "other processes cannot use the node in {}: {error}",
                directory.path().display()
            ),
        }
    }

    pub(super) fn acceptor(&self) -> Option<Arc<TlsAcceptor>> {
        self.entrances.iter().find_map(|one| one.acceptor.clone())
    }

    /// Returns the address that libdqlite listens on.
    pub(super) fn inner(&self) -> Bindable {
        if self.has_tls {
            return Bindable::Abstract(String::new());
        }
        self.outer.clone()
    }

    /// Returns the address of the node with TLS, if it has TLS.
    pub(super) fn outer(&self) -> Option<String> {
        self.has_tls.then(|| self.outer.to_string())
    }

    /// Returns the function with which the node connects to others.
    pub(super) fn dial(&self) -> Arc<DialFn> {
        self.dial.clone().unwrap_or_else(|| {
            let (resolver, closing) = (Resolver::new(), self.closing.clone());
            Arc::new(move |address, _| dial::plain(address, &resolver, &closing))
        })
    }

    /// Lets clients connect to the node, which listens at `node`.
    pub(super) fn start(self, node: Bindable) -> Result<Connections> {
        let start = |relay| Relay::start(relay, self.entrances, node);
        Ok(Connections {
            _relay: self.relay.map(start).transpose()?,
            closing: self.closing,
        })
    }
}

/// The last failure of TLS at each address. The operator has to learn of a certificate that is refused, but not each second.
#[derive(Default)]
struct Refusals(Mutex<HashMap<String, String>>);

impl Refusals {
    fn note(&self, address: &str, failure: Option<&Error>) {
        match failure {
            None => drop(self.0.lock().remove(address)),
            Some(error) if error.kind() == ErrorKind::Tls => {
                let cause = error.to_string();
                let before = self.0.lock().insert(address.to_owned(), cause.clone());
                if before.as_ref() != Some(&cause) {
                    log::warn!(target: "quorate", "cannot reach node {address}: {cause}");
                }
            }
            Some(_) => {}
        }
    }
}

/// What carries the connections of a node that runs. Dropping it ends those of the relay, and the dials in progress.
pub(crate) struct Connections {
    _relay: Option<Relay>,
    closing: CancelHandle,
}

impl Drop for Connections {
    fn drop(&mut self) {
        self.closing.cancel();
    }
}

/// Connects to the node at `address`. The engine calls this function on a thread of its own.
///
/// # Safety
///
/// `argument` must be NULL, for a node that is never started, or point to the node's own dial function, `address` must be a NUL-terminated text, and
/// `socket` must be valid for writes.
pub(super) unsafe extern "C" fn connect(
    argument: *mut c_void,
    address: *const c_char,
    socket: *mut c_int,
) -> c_int {
    // SAFETY: libdqlite passes the address from its own list of the cluster's nodes, NUL-terminated, and keeps it
    // until this function returns.
    let address = unsafe { CStr::from_ptr(address) };
    // SAFETY: the argument is the one that was registered with this function, and the node keeps the value that it
    // points to for as long as libdqlite may call.
    let own = unsafe { argument.cast::<Arc<DialFn>>().as_ref() };
    let dialled = panic::catch_unwind(AssertUnwindSafe(|| {
        let address = address.to_string_lossy();
        let dialled = match own {
            Some(own) => own(&address, Deadline::after(CONNECT_TIMEOUT)).and_then(blocking),
            None => Err(io::Error::other("the node is not to run")),
        };
        dialled.map_err(|error| {
            log::debug!(target: "quorate", "cannot reach node {address}: {error}");
        })
    }));
    match dialled {
        Ok(Ok(connected)) => {
            limit_silence(&connected);
            // SAFETY: libdqlite passes a place for the descriptor, and owns the descriptor from here on.
            unsafe { *socket = connected.into_raw_fd() };
            0
        }
        _ => 1,
    }
}

/// Makes a socket blocking. libdqlite writes its greeting before it makes the socket non-blocking itself.
fn blocking(socket: OwnedFd) -> io::Result<OwnedFd> {
    rustix::io::ioctl_fionbio(&socket, false)?;
    Ok(socket)
}
