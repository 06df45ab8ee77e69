//! The address of a peer, as a user writes it.

use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use crate::error::{Error, ErrorKind, Result};

/// The length of the longest Unix socket path or abstract socket name that fits `sun_path` (unix(7)), in bytes: 108,
/// less the NUL that ends a path or begins an abstract name.
const MAX_UNIX: usize = 107;

/// The lengths of the longest DNS name and of the longest label, in characters (RFC 1035, section 2.3.4).
const MAX_NAME: usize = 253;
const MAX_LABEL: usize = 63;

/// The reason why a text is not an address, phrased to follow the words "the address". It repeats nothing of the
/// text, which may be part of a misread connection string and contain a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault(Cow<'static, str>);

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn fault(text: impl Into<Cow<'static, str>>) -> Fault {
    Fault(text.into())
}

/// The address of a peer: a host and a TCP port, a Unix socket's path, or an abstract Unix socket (Linux).
///
/// | written | meaning |
/// | --- | --- |
/// | `10.0.0.1:9001` | IPv4 |
/// | `[::1]:9001`, `[fe80::1%eth0]:9001` | IPv6, with a zone where one is needed |
/// | `db1.example:9001` | a DNS name |
/// | `/run/db.sock`, `unix:/run/db.sock` | a Unix socket |
/// | `@name` | an abstract Unix socket |
///
/// Two addresses are equal if their written forms are equal, with names in lower case and IP addresses in their
/// shortest form. A name is never equal to the IP address that it resolves to. `Display` writes that form, and
/// [`parse`](Address::parse) reads it back.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Address(Place);

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Place {
    /// A host without brackets, in the form that [`Address`] compares, and its port.
    Tcp {
        host: String,
        port: u16,
    },
    Unix(String),
    Abstract(String),
}

impl Address {
    pub(crate) fn is_loopback(&self) -> bool {
        self.host().is_some_and(|host| {
            host == "localhost"
                || (host.parse::<IpAddr>()).is_ok_and(|ip| ip.to_canonical().is_loopback())
        })
    }

    /// Reports whether it is `0.0.0.0` or `::`, which a server listens on but which names no machine.
    pub(crate) fn is_wildcard(&self) -> bool {
        let ip = self.host().and_then(|host| host.parse::<IpAddr>().ok());
        ip.is_some_and(|ip| ip.is_unspecified())
    }

    /// Parses an address. `default_port` is used if the text has no port.
    ///
    /// It does no I/O: a name is not looked up.
    ///
    /// # Errors
    /// [`ErrorKind::Config`], with a message that names the cause. A text that may contain a password (one with `://`
    /// or an `@`) is not repeated in the message.
    pub(crate) fn parse(text: &str, default_port: Option<u16>) -> Result<Self> {
        Address::read(text, default_port).map_err(|fault| {
            let may_be_shown = !text.is_empty() && !text.contains('@') && !text.contains("://");
            let shown = match may_be_shown {
                true => format!("the address `{}` {fault}", text.escape_debug()),
                false => format!("the address {fault}"),
            };
            Error::new(ErrorKind::Config, shown)
        })
    }

    /// Parses an address from a connection string. Same as [`parse`](Address::parse), but the
    /// error never contains the text.
    pub(crate) fn read(text: &str, default_port: Option<u16>) -> Result<Self, Fault> {
        if text.is_empty() {
            return Err(fault("is empty"));
        }
        if text.contains('\0') {
            return Err(fault("contains a NUL character"));
        }
        if text.contains(char::is_control) {
            return Err(fault(
                "contains a control character, such as a line break from the file that it was read from: remove it",
            ));
        }
        if text.starts_with('/') {
            return unix(text);
        }
        if let Some(path) = text
            .strip_prefix("unix:")
            .filter(|path| path.starts_with('/'))
        {
            return unix(path);
        }
        if let Some(name) = text.strip_prefix('@') {
            return abstract_unix(name);
        }
        if text.contains("://") {
            return Err(fault("is a url: give only its `host:port`"));
        }
        if text.contains('@') {
            return Err(fault(
                "contains an `@`: give only `host:port`, without a user",
            ));
        }
        let (host, port) = split(text)?;
        let port = match (port, default_port) {
            (Some(port), _) => parse_port(port)?,
            (None, Some(port)) => port,
            (None, None) => return Err(fault("has no port: write `<host>:<port>`")),
        };
        Address::tcp(host, port)
    }

    /// Returns the address of `host` and `port`. The host is a DNS name, or an IP address with or without brackets.
    ///
    /// Fails if the host is neither, or if the port is 0.
    pub(crate) fn tcp(host: &str, port: u16) -> Result<Self, Fault> {
        if port == 0 {
            return Err(fault(
                "has port 0, which cannot be connected to: use 1 to 65535",
            ));
        }
        let inner = bare(host);
        let host = match inner.contains(':') || inner != host {
            true => ipv6(inner)?,
            false => match host.parse::<IpAddr>() {
                Ok(ip) => ip.to_string(),
                Err(_) => name(host)?,
            },
        };
        Ok(Address(Place::Tcp { host, port }))
    }

    /// Returns the host that TLS verifies, without brackets, or `None` for a Unix socket.
    pub(crate) fn host(&self) -> Option<&str> {
        match &self.0 {
            Place::Tcp { host, .. } => Some(host),
            Place::Unix(_) | Place::Abstract(_) => None,
        }
    }

    /// Returns the TCP port, or `None` for a Unix socket.
    pub(crate) fn port(&self) -> Option<u16> {
        match &self.0 {
            Place::Tcp { port, .. } => Some(*port),
            Place::Unix(_) | Place::Abstract(_) => None,
        }
    }

    pub(super) fn place(&self) -> &Place {
        &self.0
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Tcp { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Place::Tcp { host, port } => write!(f, "{host}:{port}"),
            Place::Unix(path) => f.write_str(path),
            Place::Abstract(name) => write!(f, "@{name}"),
        }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Address({})", self.to_string().escape_debug())
    }
}

fn unix(path: &str) -> Result<Address, Fault> {
    check_unix_length(path, "unix socket's path")?;
    Ok(Address(Place::Unix(path.to_owned())))
}

fn abstract_unix(name: &str) -> Result<Address, Fault> {
    if name.is_empty() {
        return Err(fault(
            "has no name after the `@` of an abstract unix socket",
        ));
    }
    check_unix_length(name, "abstract unix socket's name")?;
    Ok(Address(Place::Abstract(name.to_owned())))
}

fn check_unix_length(text: &str, what: &str) -> Result<(), Fault> {
    if text.len() > MAX_UNIX {
        return Err(fault(format!(
            "has a {what} that is {} bytes long, and the system allows {MAX_UNIX}: use a shorter one",
            text.len()
        )));
    }
    Ok(())
}

/// Splits a text into its host, with any brackets, and its port. Validates neither.
pub(crate) fn split(text: &str) -> Result<(&str, Option<&str>), Fault> {
    if text.starts_with('[') {
        let end = text
            .find(']')
            .ok_or_else(|| fault("lacks the `]` of its host"))?;
        let (host, rest) = text.split_at(end + 1);
        return match rest.strip_prefix(':') {
            Some(port) => Ok((host, Some(port))),
            None if rest.is_empty() => Ok((host, None)),
            None => Err(fault("has something other than `:<port>` after its `]`")),
        };
    }
    match text.rsplit_once(':') {
        None => Ok((text, None)),
        Some((host, _)) if host.contains(':') => Err(fault(
            "has several colons and is ambiguous: put an ipv6 address in brackets, as in `[::1]:9001`",
        )),
        Some((host, port)) => Ok((host, Some(port))),
    }
}

/// Returns the host without the brackets that an IPv6 address has before a port.
pub(crate) fn bare(host: &str) -> &str {
    host.strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .unwrap_or(host)
}

/// Parses a port from 1 to 65535.
pub(crate) fn parse_port(port: &str) -> Result<u16, Fault> {
    // `u16::from_str` would accept a sign.
    let digits = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    match port.parse::<u16>() {
        Ok(number) if digits && number > 0 => Ok(number),
        _ => Err(fault("has a port that is not a number from 1 to 65535")),
    }
}

fn ipv6(text: &str) -> Result<String, Fault> {
    let (address, zone) = match text.split_once('%') {
        Some((address, zone)) => (address, Some(zone)),
        None => (text, None),
    };
    let address: Ipv6Addr = address
        .parse()
        .map_err(|_| fault("has a host with brackets or a colon that is not an ipv6 address"))?;
    match zone {
        None => Ok(address.to_string()),
        Some(zone)
            if !zone.is_empty()
                && zone
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) =>
        {
            Ok(format!("{address}%{zone}"))
        }
        Some(_) => Err(fault(
            "has a zone that is not an interface: write `%eth0` or `%2`",
        )),
    }
}

fn name(text: &str) -> Result<String, Fault> {
    if text.is_empty() {
        return Err(fault("has no host: write `<host>:<port>`"));
    }
    if let Some(wrong) = text
        .chars()
        .find(|&char| char.is_ascii() && !char.is_ascii_alphanumeric() && !"-_.".contains(char))
    {
        return Err(fault(format!(
            "has a host name with the character {wrong:?}"
        )));
    }
    if !text.is_ascii() {
        return Err(fault(
            "has a host name that is not ascii: write an international name in punycode (`xn--…`)",
        ));
    }
    let relative = text.strip_suffix('.').unwrap_or(text);
    if relative.len() > MAX_NAME {
        return Err(fault("has a host name that is longer than 253 characters"));
    }
    for label in relative.split('.') {
        if label.is_empty() || label.len() > MAX_LABEL {
            return Err(fault(
                "has a host name with a part between dots that is empty or longer than 63 characters",
            ));
        }
    }
    let last = relative.rsplit('.').next().unwrap_or_default();
    if last.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(fault(
            "has a host name that ends in a number, but is not an ipv4 address",
        ));
    }
    Ok(text.to_ascii_lowercase())
}

#[cfg(test)]
mod tests;
