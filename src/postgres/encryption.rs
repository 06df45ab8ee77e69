//! The ways in which `sslmode` lets a connection be made.

use crate::error::{Error, ErrorKind, Result};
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

    /// Returns how to connect first, and how to retry if that is refused. A Unix socket cannot be eavesdropped on, so
    /// a connection over it is encrypted only if it has to be, as in libpq.
    pub(crate) fn ways(&self, is_unix: bool) -> (Encryption, Option<Encryption>) {
        match self {
            Encryption::IfRequired(_) | Encryption::IfOffered(_) if is_unix => {
                (Encryption::Never, None)
            }
            Encryption::IfRequired(tls) => {
                (Encryption::Never, Some(Encryption::Always(tls.clone())))
            }
            Encryption::IfOffered(_) => (self.clone(), Some(Encryption::Never)),
            Encryption::Never | Encryption::Always(_) => (self.clone(), None),
        }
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
