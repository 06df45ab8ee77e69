//! TLS for both databases, on rustls.
//!
//! [`TlsConfig`] holds the options, under libpq's names. [`TlsConfig::build`] reads the files and returns a
//! [`TlsConnector`], which is kept for the lifetime of a pool. [`TlsConnector::session`] returns one
//! [`TlsSession`] for each connection. A session does no I/O itself: the owner of the non-blocking socket moves
//! the bytes, so the deadline and the cancel handle of a call apply during the handshake too.
//!
//! The provider is passed explicitly and nothing is installed for the process: a program that links this
//! library keeps its own rustls settings.

mod acceptor;
mod algorithms;
mod certificate;
pub(crate) mod chain;
mod connector;
mod constraints;
pub mod contents;
mod failure;
mod fitness;
mod names;
mod pem;
mod recheck;
mod revocation;
pub mod role;
mod session;
mod verifier;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use crate::error::{Error, ErrorKind, Result};
pub(crate) use crate::net::tls::acceptor::TlsAcceptor;
pub(crate) use crate::net::tls::connector::TlsConnector;
use crate::net::tls::pem::Source;
pub(crate) use crate::net::tls::recheck::Recheck;
pub(crate) use crate::net::tls::revocation::RevocationFiles;
pub(crate) use crate::net::tls::session::{TlsRead, TlsSession};
pub(crate) use crate::net::tls::verifier::PeerCheck;

/// Whether a connection is encrypted and how the peer is verified: libpq's `sslmode`.
///
/// With `Allow` and `Prefer`, the server decides whether to encrypt. Anyone who can alter the traffic can respond in
/// its place and force plain text. Both are for PostgreSQL's protocol, in which a server says whether it supports
/// TLS; dqlite's protocol cannot say so.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TlsMode {
    /// Plain text.
    Disable,
    /// Plain text. If the server refuses that before it authenticates the user, encrypts as with
    /// [`Prefer`](TlsMode::Prefer).
    Allow,
    /// Encrypts if the server offers it, without verifying the server's certificate, even if there is a CA. Uses
    /// plain text if the server does not offer TLS, if the handshake fails, or if the server refuses the encrypted
    /// connection before it authenticates the user. A handshake that fails for lack of a common algorithm is an error.
    Prefer,
    /// Encrypts. Without a CA, the peer's certificate is not verified, so anyone on the network path can pose as the
    /// peer. With a CA, it is verified as with [`VerifyCa`](TlsMode::VerifyCa), as libpq does.
    Require,
    /// Encrypts, and verifies that the peer's certificate was signed by the CA and is within its validity period. The
    /// name in the certificate is not compared: any holder of a certificate from that CA can pose as the peer.
    VerifyCa,
    /// Encrypts, verifies the chain, and verifies that the certificate is for the requested host, or for
    /// [`TlsConfig::server_name`] if that is set. The subject alternative names are compared. For PostgreSQL and
    /// Picodata, the common name is compared too if no alternative name has the host's type (DNS name or IP address),
    /// as in libpq.
    VerifyFull,
}

impl TlsMode {
    /// Returns the mode's name in libpq's `sslmode`.
    pub fn as_str(self) -> &'static str {
        match self {
            TlsMode::Disable => "disable",
            TlsMode::Allow => "allow",
            TlsMode::Prefer => "prefer",
            TlsMode::Require => "require",
            TlsMode::VerifyCa => "verify-ca",
            TlsMode::VerifyFull => "verify-full",
        }
    }

    /// Reports whether plain text is never used.
    pub(crate) fn is_always_encrypted(self) -> bool {
        self != TlsMode::Disable && !self.is_up_to_server()
    }

    /// Reports whether the server decides whether to encrypt.
    pub(crate) fn is_up_to_server(self) -> bool {
        matches!(self, TlsMode::Allow | TlsMode::Prefer)
    }
}

impl fmt::Display for TlsMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for TlsMode {
    type Err = Error;

    /// Parses libpq's name of a mode. Any other text is an error of kind [`ErrorKind::Config`].
    fn from_str(name: &str) -> Result<Self> {
        match name {
            "disable" => Ok(TlsMode::Disable),
            "allow" => Ok(TlsMode::Allow),
            "prefer" => Ok(TlsMode::Prefer),
            "require" => Ok(TlsMode::Require),
            "verify-ca" => Ok(TlsMode::VerifyCa),
            "verify-full" => Ok(TlsMode::VerifyFull),
            _ => Err(Error::new(
                ErrorKind::Config,
                format!(
                    "unknown sslmode `{name}`: use `disable`, `allow`, `prefer`, `require`, `verify-ca` or \
                     `verify-full`"
                ),
            )),
        }
    }
}

/// A version of TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TlsVersion {
    V1_2,
    V1_3,
}

impl TlsVersion {
    /// Returns the version's name in libpq.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            TlsVersion::V1_2 => "TLSv1.2",
            TlsVersion::V1_3 => "TLSv1.3",
        }
    }
}

/// The source of the certificates in which the peer's chain must end.
#[derive(Debug, Clone)]
enum Roots {
    Unset,
    Pem(Source),
    System,
}

/// The TLS options. Setting an option does no I/O and cannot fail; [`build`](TlsConfig::build) reads the files and
/// checks the options.
///
/// Certificates and keys are PEM. Calling a setter again replaces the earlier value. `Debug` shows paths and sizes,
/// never the content of a key. Any thread may use it.
#[derive(Debug, Clone)]
pub struct TlsConfig {
    /// `None` follows the certificates; see [`mode`](TlsConfig::mode).
    mode: Option<TlsMode>,
    /// Whether the mode is `disable` only because the program has named none.
    is_off_by_default: bool,
    roots: Roots,
    cert: Option<Source>,
    key: Option<Source>,
    server_name: Option<String>,
    /// Addresses that are dialled, each with the name of its host: libpq's `hostaddr` and `host`.
    pub(crate) host_names: Vec<(String, String)>,
    /// The oldest version that is used. `max_version` is the newest.
    pub(crate) min_version: TlsVersion,
    pub(crate) max_version: TlsVersion,
    /// Whether the requested name is sent to the peer (SNI).
    pub(crate) sends_name: bool,
    /// Whether the client's certificate is sent, if there is one.
    pub(crate) sends_cert: bool,
    /// Whether it is withheld from a server that names only other CAs, as Go does and libpq does not.
    pub(crate) heeds_named_cas: bool,
    /// Whether libpq's rules apply where they differ from go-dqlite's: a common name may stand in for the alternative names, and a
    /// chain must reach a root.
    pub(crate) follows_libpq: bool,
    pub(crate) revocation: RevocationFiles,
    /// The protocol that the peer must agree to speak (ALPN).
    pub(crate) protocol: Option<&'static str>,
    pub(crate) check: Option<PeerCheck>,
}

impl TlsConfig {
    /// Returns options with only `mode` set.
    pub fn new(mode: TlsMode) -> Self {
        TlsConfig {
            mode: Some(mode),
            is_off_by_default: false,
            roots: Roots::Unset,
            cert: None,
            key: None,
            server_name: None,
            host_names: Vec::new(),
            min_version: TlsVersion::V1_2,
            max_version: TlsVersion::V1_3,
            sends_name: true,
            sends_cert: true,
            heeds_named_cas: false,
            follows_libpq: false,
            revocation: RevocationFiles::default(),
            protocol: None,
            check: None,
        }
    }

    /// Forgets the files whose paths are empty, with which a program overrides the environment. Without a verifier of the
    /// program, the CA stays: a path that is empty by mistake must not turn the verification off.
    pub(crate) fn forget_empty_paths(&mut self) {
        let is_empty = |path: Option<&Path>| path.is_some_and(|path| path.as_os_str().is_empty());
        self.cert.take_if(|source| is_empty(source.path()));
        self.key.take_if(|source| is_empty(source.path()));
        if self.check.is_some() && is_empty(self.ca_path()) {
            self.roots = Roots::Unset;
        }
    }

    /// Reports whether the program has chosen plain text.
    pub(crate) fn is_turned_off(&self) -> bool {
        self.mode == Some(TlsMode::Disable) && !self.is_off_by_default
    }

    /// Returns the options of dqlite, which has no TLS until a mode is set.
    pub(crate) fn off_by_default() -> Self {
        TlsConfig {
            is_off_by_default: true,
            ..TlsConfig::new(TlsMode::Disable)
        }
    }

    /// Returns an option that is set, and has no effect because the program has named no mode.
    pub(crate) fn option_without_mode(&self) -> Option<&'static str> {
        let options = [
            (!matches!(self.roots, Roots::Unset)).then_some("sslrootcert"),
            self.cert.as_ref().map(|_| "sslcert"),
            self.key.as_ref().map(|_| "sslkey"),
            self.server_name.as_ref().map(|_| "sslservername"),
        ];
        let first = options.into_iter().flatten().next();
        first.filter(|_| self.is_off_by_default)
    }

    /// Returns options whose mode follows the certificates, until one is set.
    pub(crate) fn without_mode() -> Self {
        TlsConfig {
            mode: None,
            ..TlsConfig::new(TlsMode::Prefer)
        }
    }

    /// Returns the mode. For PostgreSQL and Picodata without `sslmode`, this is [`TlsMode::VerifyFull`] if there is a CA,
    /// [`TlsMode::Require`] if there is only a client certificate, and [`TlsMode::Prefer`] otherwise.
    pub fn mode(&self) -> TlsMode {
        self.mode.unwrap_or(match (&self.roots, &self.cert) {
            (Roots::Pem(_) | Roots::System, _) => TlsMode::VerifyFull,
            (Roots::Unset, Some(_)) => TlsMode::Require,
            (Roots::Unset, None) => TlsMode::Prefer,
        })
    }

    pub(crate) fn is_mode_chosen(&self) -> bool {
        self.mode.is_some()
    }

    /// Sets the mode (`sslmode`).
    pub fn set_mode(&mut self, mode: TlsMode) -> &mut Self {
        (self.mode, self.is_off_by_default) = (Some(mode), false);
        self
    }

    /// Sets the file of CA certificates, one or several (`sslrootcert`).
    ///
    /// A peer may present a self-signed certificate of this file as its own, even if it is marked as a CA, as the certificate
    /// that a cluster shares usually is. For PostgreSQL and Picodata, the file must have the root of the chain, as for libpq.
    /// For dqlite, an intermediate CA is enough, as for go-dqlite.
    ///
    /// The word `system` alone means the certificates of the system, as in libpq, and can only be used with
    /// [`TlsMode::VerifyFull`], also as in libpq. Write `./system` for a file of that name. The system's certificates
    /// are found by the rules of rustls-native-certs: `SSL_CERT_FILE` and `SSL_CERT_DIR` replace the system's store.
    pub fn ca_file(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        let path = path.into();
        self.roots = if path.as_os_str() == "system" {
            Roots::System
        } else {
            Roots::Pem(Source::file(path))
        };
        self
    }

    /// Sets the CA certificates, one or several, as PEM text instead of a file.
    pub fn ca_pem(&mut self, pem: impl AsRef<[u8]>) -> &mut Self {
        self.roots = Roots::Pem(Source::bytes(pem));
        self
    }

    /// Sets the file of the client's certificate, followed by any intermediate certificates (`sslcert`).
    pub fn client_cert_file(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.cert = Some(Source::file(path.into()));
        self
    }

    /// Sets the client's certificate chain as PEM text instead of a file.
    pub fn client_cert_pem(&mut self, pem: impl AsRef<[u8]>) -> &mut Self {
        self.cert = Some(Source::bytes(pem));
        self
    }

    /// Sets the file of the client's private key (`sslkey`): PKCS#8, PKCS#1 or SEC1, not encrypted. The key may be
    /// RSA (2048 to 8192 bits), ECDSA P-256, P-384 or P-521, or Ed25519.
    ///
    /// As in libpq, a file that the group or others can read is refused, except one that belongs to root
    /// and has mode 0640 or less.
    pub fn client_key_file(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.key = Some(Source::file(path.into()));
        self
    }

    /// Sets the client's private key as PEM text instead of a file.
    pub fn client_key_pem(&mut self, pem: impl AsRef<[u8]>) -> &mut Self {
        self.key = Some(Source::bytes(pem));
        self
    }

    /// Sets the name, or the IP address, that is used instead of the host: it is sent to the peer (SNI) and compared
    /// with the peer's certificate. A Unix socket needs one, because it has no host.
    pub fn server_name(&mut self, name: impl Into<String>) -> &mut Self {
        self.server_name = Some(name.into());
        self
    }

    /// Reports whether a mode was chosen that verifies with a CA, and none is set.
    pub(crate) fn lacks_ca(&self) -> bool {
        let verifies = self.mode.is_some_and(TlsMode::is_always_encrypted);
        verifies && matches!(self.roots, Roots::Unset) && self.check.is_none()
    }

    /// Returns the value of `sslrootcert`, or `None` if it is not set or was replaced by PEM text.
    pub(crate) fn ca_path(&self) -> Option<&Path> {
        match &self.roots {
            Roots::Unset => None,
            Roots::Pem(source) => source.path(),
            Roots::System => Some(Path::new("system")),
        }
    }

    /// Returns the value of `sslcert`, or `None` as [`ca_path`](TlsConfig::ca_path) does.
    pub(crate) fn client_cert_path(&self) -> Option<&Path> {
        self.cert.as_ref().and_then(Source::path)
    }

    /// Returns the value of `sslkey`, or `None` as [`ca_path`](TlsConfig::ca_path) does.
    pub(crate) fn client_key_path(&self) -> Option<&Path> {
        self.key.as_ref().and_then(Source::path)
    }

    /// Returns the CA, the certificate and the key, where they were given as texts.
    pub(crate) fn pem_texts(&self) -> [Option<&[u8]>; 3] {
        let roots = match &self.roots {
            Roots::Pem(source) => Some(source),
            Roots::Unset | Roots::System => None,
        };
        [roots, self.cert.as_ref(), self.key.as_ref()].map(|source| match source {
            Some(Source::Bytes(pem)) => Some(&**pem),
            _ => None,
        })
    }

    /// Returns the name that is used instead of the host's.
    pub(crate) fn name(&self) -> Option<&str> {
        self.server_name.as_deref()
    }

    /// Reads the files and checks the options together.
    ///
    /// Blocks while it reads small local files, without a deadline. Call it once for a pool, not once for a
    /// connection: a session that starts after a certificate's file has changed uses the new one.
    ///
    /// # Errors
    /// [`ErrorKind::Config`] if options contradict each other, if one is missing, or if the mode is
    /// [`TlsMode::Disable`]. [`ErrorKind::Tls`] if a file cannot be read, has the wrong content, is accessible to other
    /// users, or contains an encrypted key. The message names the file and the fix, and never contains the file's
    /// content.
    pub fn build(&self) -> Result<TlsConnector> {
        TlsConnector::new(self)
    }
}
