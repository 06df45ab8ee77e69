//! Resolves an address to socket addresses, within a deadline.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::address::{Address, Place};
use crate::net::call::{Call, Waiters};
use crate::system;
use crate::thread;

/// The number of lookups that one resolver runs at a time, and so of its helper threads.
const MAX_LOOKUPS: usize = 16;

/// An address that a socket can connect to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum SocketAddress {
    /// An IP address and a TCP port.
    Ip(SocketAddr),
    /// The path of a Unix socket.
    Unix(PathBuf),
    /// The name of an abstract Unix socket, without its leading `@` or NUL.
    Abstract(String),
}

impl SocketAddress {
    pub(super) fn machine(&self) -> Option<SocketAddr> {
        match self {
            SocketAddress::Ip(address) => Some(*address),
            SocketAddress::Unix(_) | SocketAddress::Abstract(_) => None,
        }
    }
}

/// Resolves host names with the system's resolver (getaddrinfo), and adds the deadline that getaddrinfo lacks.
///
/// getaddrinfo runs on a helper thread, one for each name that is being looked up. Callers that ask for the same
/// name meanwhile share the result. At most 16 lookups run at a time; a caller with a further name waits for one
/// to end. A lookup that its callers have given up on keeps its thread until the system's resolver ends it
/// (resolv.conf's `timeout` and `attempts`, usually 10 to 30 s). Nothing waits for it, not even dropping the
/// resolver. Results are not cached.
///
/// A clone is cheap and shares the helper threads. Any thread may use it. A process that forks must create a new
/// resolver in the child, where the helper threads do not exist.
#[derive(Clone)]
pub(crate) struct Resolver {
    shared: Arc<Shared>,
}

type Lookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

struct Shared {
    lookup: Box<Lookup>,
    /// The lookups in progress, by host name.
    lookups: Mutex<HashMap<String, Arc<Resolution>>>,
    /// The callers that wait for a lookup to end.
    waiters: Waiters,
}

/// A lookup in progress, and then its result.
type Resolution = OnceLock<Result<Vec<SocketAddr>, Arc<io::Error>>>;

impl Resolver {
    /// Creates a resolver. It starts no thread until a lookup needs one.
    pub(crate) fn new() -> Self {
        // The port is set later, so that a lookup of one host is shared whatever the port.
        Self::with_lookup(system::look_up)
    }

    pub(crate) fn with_lookup(
        lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Self {
        Resolver {
            shared: Arc::new(Shared {
                lookup: Box::new(lookup),
                lookups: Mutex::default(),
                waiters: Waiters::default(),
            }),
        }
    }

    /// Returns the socket addresses to connect to for `address`, in the order to try them. There is at least one.
    ///
    /// An IP address or a Unix socket is returned at once, without a lookup and whatever the deadline. A name is
    /// looked up on a helper thread while the caller waits, until the call ends at the latest; without a
    /// deadline, until the system's resolver gives up. IPv6 and IPv4 addresses alternate, starting with the
    /// family that the system puts first (RFC 8305, section 4), so a family that does not work costs one attempt
    /// before the other is tried.
    ///
    /// # Errors
    /// [`ErrorKind::Timeout`] if the deadline passes, [`ErrorKind::Cancelled`] if the call is cancelled, and
    /// [`ErrorKind::Connect`] if the name does not exist, has no address, or cannot be looked up.
    pub(crate) fn resolve(&self, address: &Address, call: &Call<'_>) -> Result<Vec<SocketAddress>> {
        let (host, port) = match address.place() {
            Place::Unix(path) => return Ok(vec![SocketAddress::Unix(path.into())]),
            Place::Abstract(name) => return Ok(vec![SocketAddress::Abstract(name.clone())]),
            Place::Tcp { host, port } => (host, *port),
        };
        let mut found = match numeric(host) {
            Some(socket) => vec![socket],
            None => interleave(self.look_up(host, call)?),
        };
        for socket in &mut found {
            socket.set_port(port);
        }
        Ok(found.into_iter().map(SocketAddress::Ip).collect())
    }

    fn look_up(&self, host: &str, call: &Call<'_>) -> Result<Vec<SocketAddr>> {
        let late = |error| late(host, error);
        call.check().map_err(late)?;
        let waiters = &self.shared.waiters;
        let begun = waiters.wait(call, || self.join(host).transpose());
        let lookup = begun.map_err(late)??;
        match waiters.wait(call, || lookup.get()).map_err(late)? {
            Ok(found) if found.is_empty() => Err(Error::new(
                ErrorKind::Connect,
                format!("the host name `{host}` has no address"),
            )),
            Ok(found) => Ok(found.clone()),
            Err(cause) => Err(Error::new(
                ErrorKind::Connect,
                format!("the host name `{host}` cannot be looked up: {cause}"),
            )
            .with_source(Arc::clone(cause))),
        }
    }

    /// Returns the lookup of `host` that is in progress, or starts one. Returns `None` if
    /// [`MAX_LOOKUPS`] are running.
    fn join(&self, host: &str) -> Result<Option<Arc<Resolution>>> {
        let mut lookups = self.shared.lookups.lock();
        let full = lookups.len() >= MAX_LOOKUPS;
        let vacant = match lookups.entry(host.to_owned()) {
            Entry::Occupied(entry) => return Ok(Some(Arc::clone(entry.get()))),
            Entry::Vacant(_) if full => return Ok(None),
            Entry::Vacant(vacant) => vacant,
        };
        let lookup = Arc::new(Resolution::default());
        let (shared, found, name) = (
            Arc::clone(&self.shared),
            Arc::clone(&lookup),
            host.to_owned(),
        );
        let run = move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| (shared.lookup)(&name)))
                .unwrap_or_else(|_| Err(io::Error::other("the lookup panicked")));
            let _ = found.set(outcome.map_err(Arc::new));
            shared.lookups.lock().remove(&name);
            shared.waiters.wake_all();
        };
        thread::start("quorate-resolve", run).map_err(|error| {
            Error::new(
                ErrorKind::Connect,
                format!("the host name `{host}` cannot be looked up, because no thread can be started: {error}"),
            )
            .with_source(error)
        })?;
        vacant.insert(Arc::clone(&lookup));
        Ok(Some(lookup))
    }
}

/// Names the host in the error of a call whose deadline passed during a lookup. Returns other errors unchanged.
fn late(host: &str, error: Error) -> Error {
    if error.kind() != ErrorKind::Timeout {
        return error;
    }
    Error::new(
        ErrorKind::Timeout,
        format!("the host name `{host}` was not looked up in time"),
    )
}

/// Parses an IP address, including its zone if that is a number. A named zone needs
/// getaddrinfo, though no DNS query.
fn numeric(host: &str) -> Option<SocketAddr> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Some(SocketAddr::new(ip, 0));
    }
    host.contains('%')
        .then(|| format!("[{host}]:0").parse().ok())
        .flatten()
}

/// Alternates between the address families, keeping the order within each, and removes duplicates.
fn interleave(found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first_is_v6 = found.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|socket| socket.is_ipv6() == first_is_v6);
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    let mut order = Vec::with_capacity(first.len() + second.len());
    loop {
        let pair = [first.next(), second.next()];
        if pair == [None, None] {
            return order;
        }
        for socket in pair.into_iter().flatten() {
            if !order.contains(&socket) {
                order.push(socket);
            }
        }
    }
}

#[cfg(test)]
mod tests;
