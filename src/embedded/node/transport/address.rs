//! The addresses of a node: their form, the socket addresses that they resolve to, and whether one is free to bind.
//! Also the address of this machine in its network, for a node without a given one.
//!
//! dqlite accepts no host name, so names are resolved and ports checked here.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::ptr;
use std::{fmt, io};

use rustix::io::Errno;
use rustix::net::AddressFamily;

use crate::error::{Error, ErrorKind, Result};
use crate::net::address::{bare, parse_port, split};
use crate::platform::socket::{abstract_address, open};

/// The longest name of an abstract socket. libdqlite stores the name, with one byte before it and one after it, in
/// the 108 bytes of a `sockaddr_un`, and truncates a longer one.
const NAME_LIMIT: usize = 100;

/// The prefix of the address of a node that is not reachable by others.
pub(crate) const PRIVATE: &str = "@quorate-";

/// Returns the address for a node that is not reachable by others: an abstract socket whose name no other node has.
pub(crate) fn private_address() -> Result<String> {
    Ok(format!("{PRIVATE}{:016x}", fastrand::u64(..)))
}

/// Fails if `address` cannot name a node, even for a dial function.
pub(crate) fn check_text(address: &str) -> Result<()> {
    if address.is_empty() || address.contains(char::is_control) {
        return Err(Error::new(
            ErrorKind::Config,
            format!("bad node address {address:?}: it is empty, or has a control character"),
        ));
    }
    Ok(())
}

/// A parsed address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    /// `host:port`. The brackets of an IPv6 address are removed.
    Tcp { host: String, port: u16 },
    /// `@name`, an abstract Unix socket. If the name is empty, the kernel chooses one.
    Abstract(String),
}

/// A socket address that a node can bind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Bindable {
    Tcp(SocketAddr),
    Abstract(String),
}

impl Address {
    /// Parses `host:port`, `[IPv6]:port` or `@name`.
    pub(crate) fn parse(text: &str) -> Result<Address> {
        let bad = |why: &dyn fmt::Display| {
            Error::new(
                ErrorKind::Config,
                format!("bad node address {text:?}: it {why}; give host:port or @name"),
            )
        };
        if text.contains('\0') {
            return Err(bad(&"contains a NUL"));
        }
        if let Some(name) = text.strip_prefix('@') {
            if name.len() > NAME_LIMIT {
                return Err(bad(&"has a name that is longer than 100 bytes"));
            }
            return Ok(Address::Abstract(name.into()));
        }
        let (host, port) = split(text).map_err(|fault| bad(&fault))?;
        let port = port.ok_or_else(|| bad(&"has no port"))?;
        let port = parse_port(port).map_err(|fault| bad(&fault))?;
        let host = bare(host);
        if host.is_empty() {
            return Err(bad(&"has no host"));
        }
        Ok(Address::Tcp {
            host: host.into(),
            port,
        })
    }

    /// Returns the socket address of a host name. If there are several, it is the first IPv4 address, which every
    /// version of libdqlite can bind. Blocks for as long as the system's resolver does.
    pub(crate) fn resolve(&self) -> Result<Bindable> {
        match self {
            Address::Abstract(name) => Ok(Bindable::Abstract(name.clone())),
            Address::Tcp { host, port } => {
                let unknown = || {
                    Error::new(
                        ErrorKind::Node,
                        format!("cannot bind {self}: the host name has no address"),
                    )
                };
                let found: Vec<SocketAddr> = (host.as_str(), *port)
                    .to_socket_addrs()
                    .map_err(|error| unknown().with_source(error))?
                    .collect();
                found
                    .iter()
                    .find(|address| address.is_ipv4())
                    .or(found.first())
                    .map(|address| Bindable::Tcp(*address))
                    .ok_or_else(unknown)
            }
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Address::Tcp { host, port } => write!(f, "{host}:{port}"),
            Address::Abstract(name) => write!(f, "@{name}"),
        }
    }
}

impl Bindable {
    /// Binds the address for a moment, in the same way as libdqlite (without listening), because libdqlite does not
    /// say why it could not bind.
    pub(crate) fn check_free(&self) -> Result<()> {
        self.bind().map_err(|error| {
            Error::new(ErrorKind::Node, format!("cannot bind {self}: {error}")).with_source(error)
        })
    }

    /// Returns a socket that is connected to the listener at this address, or soon will be. Never waits.
    pub(crate) fn connect(&self) -> io::Result<OwnedFd> {
        match self {
            Bindable::Tcp(address) => {
                let socket = open(if address.is_ipv4() {
                    AddressFamily::INET
                } else {
                    AddressFamily::INET6
                })?;
                match rustix::net::connect(&socket, address) {
                    Ok(()) | Err(Errno::INPROGRESS) => Ok(socket),
                    Err(errno) => Err(errno.into()),
                }
            }
            Bindable::Abstract(name) => {
                let address = abstract_address(name)?;
                let socket = open(AddressFamily::UNIX)?;
                rustix::net::connect(&socket, &address)?;
                Ok(socket)
            }
        }
    }

    fn bind(&self) -> io::Result<()> {
        match self {
            Bindable::Tcp(address) => {
                let socket = open(if address.is_ipv4() {
                    AddressFamily::INET
                } else {
                    AddressFamily::INET6
                })?;
                rustix::net::sockopt::set_socket_reuseaddr(&socket, true)?;
                rustix::net::bind(&socket, address)?;
            }
            Bindable::Abstract(name) if name.is_empty() => {}
            Bindable::Abstract(name) => {
                let address = abstract_address(name)?;
                rustix::net::bind(&open(AddressFamily::UNIX)?, &address)?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Bindable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bindable::Tcp(address) => write!(f, "{address}"),
            Bindable::Abstract(name) => write!(f, "@{name}"),
        }
    }
}

/// Connects to the node of this process that listens at `address`.
pub(crate) fn dial_local(address: &str) -> Result<OwnedFd> {
    let connected = Address::parse(address)?.resolve()?.connect();
    connected.map_err(|error| {
        Error::new(
            ErrorKind::Connect,
            format!("the node of this process accepts no connections: {error}"),
        )
        .with_source(error)
    })
}

/// Returns the first address that is not a loopback address, in the order in which the system lists the network
/// interfaces. IPv4 comes before IPv6, which older versions of libdqlite cannot bind.
#[allow(unsafe_code)]
pub(crate) fn interface_address() -> Option<IpAddr> {
    let mut list = ptr::null_mut();
    // SAFETY: the function fills in the pointer, or returns an error.
    if unsafe { libc::getifaddrs(&raw mut list) } != 0 {
        return None;
    }
    let mut found: Vec<IpAddr> = Vec::new();
    let mut next = list;
    // SAFETY: the list belongs to the system and stays until it is freed below; each element is complete.
    while let Some(interface) = unsafe { next.as_ref() } {
        next = interface.ifa_next;
        // SAFETY: an interface may have no address. An address that is there has the type that its family names.
        if let Some(address) = unsafe { read(interface.ifa_addr) }
            && !address.is_loopback()
        {
            found.push(address);
        }
    }
    // SAFETY: the list came from getifaddrs and is not used again.
    unsafe { libc::freeifaddrs(list) };
    let v4 = found.iter().find(|address| address.is_ipv4());
    v4.or(found.first()).copied()
}

/// # Safety
///
/// `address` must be NULL or point to a socket address of the size that its family has.
#[allow(unsafe_code)]
unsafe fn read(address: *const libc::sockaddr) -> Option<IpAddr> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        match i32::from(address.as_ref()?.sa_family) {
            libc::AF_INET => {
                let address = address.cast::<libc::sockaddr_in>().read_unaligned();
                let address = Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr));
                Some(address.into())
            }
            libc::AF_INET6 => {
                let address = address.cast::<libc::sockaddr_in6>().read_unaligned();
                let address = Ipv6Addr::from(address.sin6_addr.s6_addr);
                // A link-local address has a meaning only together with its interface.
                (!address.is_unicast_link_local()).then_some(address.into())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_three_forms_are_parsed_and_written() {
        for text in [
            "127.0.0.1:9001",
            "[::1]:9001",
            "node-1.example:65535",
            "@name",
            "@",
        ] {
            assert_eq!(Address::parse(text).unwrap().to_string(), text);
        }
        assert_eq!(
            Address::parse("[::1]:9001").unwrap(),
            Address::Tcp {
                host: "::1".into(),
                port: 9001
            }
        );
    }

    #[test]
    fn a_bad_address_is_refused_with_the_reason() {
        for (text, reason) in [
            ("", "no port"),
            ("127.0.0.1", "no port"),
            (":9001", "no host"),
            ("a:0", "from 1 to 65535"),
            ("a:65536", "not a number"),
            ("a:http", "not a number"),
            ("a:+9001", "not a number"),
            ("::1:9001", "in brackets"),
            ("[::1:9001", "lacks the `]`"),
            ("a\0b:9001", "NUL"),
        ] {
            let error = Address::parse(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Config, "{text:?}");
            assert!(error.message().contains(reason), "{text:?}: {error}");
        }
        assert!(Address::parse(&format!("@{}", "x".repeat(101))).is_err());
    }

    #[test]
    fn an_address_that_is_listened_on_is_not_free() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = Bindable::Tcp(listener.local_addr().unwrap());
        let error = address.check_free().unwrap_err();
        assert!(error.message().contains("in use"), "{error}");
        drop(listener);
        address.check_free().unwrap();
    }
}
