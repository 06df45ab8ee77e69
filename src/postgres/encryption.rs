//! The ways in which `sslmode` lets a connection be made.

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::net::address::Address;
use crate::net::tls::{TlsConfig, TlsConnector, TlsMode};

/// Whether the connections of a pool are encrypted.
#[derive(Debug, Clone)]
pub(crate) enum Encryption {
    Never,
    /// If the server refuses plain text (libpq's `allow`).
    IfRequired(TlsConnector),
    /// If the server offers it (libpq's `prefer`).
    IfOffered(TlsConnector),
    Always(TlsConnector),
    /// The TLS options cannot be used, for this reason. That matters only if a server is reached over TCP.
    Unusable(Arc<Error>),
}

impl Encryption {
    /// Returns what the TLS options ask for.
    ///
    /// # Errors
    ///
    /// Those of [`TlsConfig::build`]; [`ErrorKind::Config`] if TLS is to begin without asking the server, and the mode
    /// allows plain text.
    pub(crate) fn new(config: &TlsConfig) -> Result<Self> {
        if config.protocol.is_some() && !config.mode().is_always_encrypted() {
            return Err(Error::new(
                ErrorKind::Config,
                format!(
                    "sslnegotiation=direct cannot be used with sslmode `{}`, which allows plain text: use `require`, \
                     `verify-ca` or `verify-full`",
                    config.mode()
                ),
            ));
        }
        Ok(match config.mode() {
            TlsMode::Disable => Encryption::Never,
            TlsMode::Allow => Encryption::IfRequired(config.build()?),
            TlsMode::Prefer => Encryption::IfOffered(config.build()?),
            TlsMode::Require | TlsMode::VerifyCa | TlsMode::VerifyFull => {
                Encryption::Always(config.build()?)
            }
        })
    }

    /// Same as [`new`](Encryption::new), but succeeds if none of the hosts needs the options: an environment that is
    /// meant for remote servers does not break a local connection.
    pub(crate) fn for_hosts(config: &TlsConfig, hosts: &[String]) -> Result<Self> {
        let is_local = config.name().is_none() && hosts.iter().all(|host| is_unix(host));
        match Encryption::new(config) {
            Err(error) if is_local => Ok(Encryption::Unusable(Arc::new(error))),
            made => made,
        }
    }

    /// Returns how to connect to `address` first, and how to retry if that is refused.
    ///
    /// As in libpq, the mode is ignored on a Unix socket, where no PostgreSQL has TLS. With `sslservername`, the socket
    /// may be that of a tunnel, so TLS is still asked for.
    pub(crate) fn ways(&self, address: &str) -> Result<(Encryption, Option<Encryption>)> {
        let is_unix = is_unix(address);
        Ok(match self {
            Encryption::Always(tls) if is_unix && tls.has_server_name() => {
                (Encryption::IfOffered(tls.clone()), None)
            }
            _ if is_unix => (Encryption::Never, None),
            Encryption::IfRequired(tls) => {
                (Encryption::Never, Some(Encryption::Always(tls.clone())))
            }
            Encryption::IfOffered(_) => (self.clone(), Some(Encryption::Never)),
            Encryption::Never | Encryption::Always(_) => (self.clone(), None),
            Encryption::Unusable(error) => return Err(error.copy()),
        })
    }

    /// Returns the setting for further connections to a server whose first one is, or is not, encrypted.
    pub(crate) fn settled(self, is_encrypted: bool) -> Encryption {
        match self {
            Encryption::IfOffered(tls) | Encryption::IfRequired(tls) if is_encrypted => {
                Encryption::Always(tls)
            }
            Encryption::IfOffered(_) | Encryption::IfRequired(_) => Encryption::Never,
            settled => settled,
        }
    }
}

fn is_unix(address: &str) -> bool {
    Address::parse(address, None).is_ok_and(|address| address.host().is_none())
}
