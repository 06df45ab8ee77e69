//! Creates sessions from the options: everything that is done once for a pool, and the reading of certificates and keys again
//! when their files change.

use std::net::Ipv6Addr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, fs};

use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::ServerName;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, SignatureScheme, SupportedProtocolVersion};
use zeroize::Zeroizing;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::tls::algorithms::{provider, signing_key};
use crate::net::tls::certificate::{PublicKey, parse};
use crate::net::tls::chain::Trust;
use crate::net::tls::pem::Source;
use crate::net::tls::revocation::RevocationList;
use crate::net::tls::session::TlsSession;
use crate::net::tls::verifier::ServerVerifier;
use crate::net::tls::{Roots, TlsConfig, TlsMode, TlsVersion};

/// Creates the TLS session of each connection. A clone is cheap and shares everything. Any thread may use it.
///
/// Certificates are read again when their files change, so that new connections use the new ones.
#[derive(Clone)]
pub struct TlsConnector {
    config: Arc<ReloadedOnChange<Arc<ClientConfig>>>,
    server_name: Option<ServerName<'static>>,
    host_names: Arc<[(String, String)]>,
    has_client_cert: bool,
    protocol: Option<&'static str>,
}

impl TlsConnector {
    pub(super) fn new(options: &TlsConfig) -> Result<Self> {
        let config = ReloadedOnChange::new(options, build)?;
        let server_name = options
            .server_name
            .as_deref()
            .map(|name| parse_name(name, "the tls server name"))
            .transpose()?;
        Ok(TlsConnector {
            config: Arc::new(config),
            server_name,
            host_names: options.host_names.as_slice().into(),
            has_client_cert: options.cert.is_some() && options.sends_cert,
            protocol: options.protocol,
        })
    }

    /// Returns the protocol that the peer must agree to speak.
    pub(crate) fn protocol(&self) -> Option<&'static str> {
        self.protocol
    }

    /// Reports whether a name was set that is used instead of the host's.
    pub(crate) fn has_server_name(&self) -> bool {
        self.server_name.is_some()
    }

    /// Starts a session with the peer at `host`: a DNS name, or an IP address without brackets.
    ///
    /// Does no I/O; the first message waits to be written. The host is sent as SNI if it is a DNS name, and
    /// is verified in [`TlsMode::VerifyFull`]. If [`TlsConfig::server_name`] was set, that name is used
    /// instead. For a Unix socket, `host` is empty, the socket's path, or `@name`.
    ///
    /// # Errors
    /// [`ErrorKind::Config`] for a Unix socket without a server name, or if the host is not a valid DNS name.
    pub fn session(&self, host: &str) -> Result<TlsSession> {
        let named = self.host_names.iter().find(|(address, _)| address == host);
        let host = named.map_or(host, |(_, name)| name);
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None if host.is_empty() || host.starts_with(['/', '@']) => {
                return Err(config_error(
                    "tls over a unix socket has no host to name: set the tls server name",
                ));
            }
            None => parse_name(without_zone(host), "the host")?,
        };
        let connection =
            ClientConnection::new(self.config.get(), name.clone()).map_err(|error| {
                Error::new(ErrorKind::Tls, format!("cannot begin a session: {error}"))
                    .with_source(error)
            })?;
        Ok(TlsSession::new(
            connection.into(),
            Some(name),
            self.has_client_cert,
        ))
    }
}

impl fmt::Debug for TlsConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsConnector")
            .field("server_name", &self.server_name)
            .field("has_client_cert", &self.has_client_cert)
            .finish_non_exhaustive()
    }
}

fn config_error(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Config, text)
}

fn build(options: &TlsConfig) -> Result<Arc<ClientConfig>> {
    let verifier = ServerVerifier {
        trust: trust(options)?,
        check: options.check.clone(),
        check_name: options.mode() == TlsMode::VerifyFull,
        // No public CA vouches for a common name.
        accepts_common_name: options.follows_libpq && !matches!(options.roots, Roots::System),
    };
    if let (None, Some(option)) = (&verifier.trust, options.revocation.option()) {
        return Err(config_error(format!(
            "the option {option} has no effect, since sslmode `{}` verifies no certificate here: set sslmode to \
             `verify-ca` or `verify-full`, and sslrootcert",
            options.mode()
        )));
    }
    let mut config = client_config(options, verifier)?;
    // Each connection verifies the peer again. The connections of a pool live long, and a server that asks
    // for client certificates without a session id context refuses a resumed session.
    config.resumption = Resumption::disabled();
    config.enable_sni = options.sends_name;
    config.alpn_protocols = options
        .protocol
        .iter()
        .map(|name| name.as_bytes().to_vec())
        .collect();
    Ok(Arc::new(config))
}

/// Returns the certificates in which the peer's chain must end, or `None` if the mode verifies nothing.
fn trust(options: &TlsConfig) -> Result<Option<Trust>> {
    let mode = options.mode();
    match (&options.roots, mode) {
        (_, TlsMode::Disable) => Err(config_error(
            "sslmode is `disable`, so no tls session can be started",
        )),
        (Roots::Unset, TlsMode::Require) => Ok(None),
        // Verifying is useless here: plain text would be used in place of a session that it refuses.
        (Roots::Unset | Roots::Pem(_), TlsMode::Allow | TlsMode::Prefer) => Ok(None),
        (Roots::Unset, TlsMode::VerifyCa | TlsMode::VerifyFull) => Err(config_error(format!(
            "sslmode `{mode}` needs a ca to verify with: set sslrootcert to its file{}",
            if mode == TlsMode::VerifyFull {
                ", or to `system` for the certificates of the system"
            } else {
                ""
            }
        ))),
        (Roots::System, TlsMode::VerifyFull) => system_roots(options).map(Some),
        (Roots::System, _) => Err(config_error(format!(
            "sslmode `{mode}` is too weak for sslrootcert=system, because anyone can get a certificate \
                 from a public ca: use `verify-full`"
        ))),
        (Roots::Pem(source), _) => given_roots(source, options).map(Some),
    }
}

pub(super) fn given_roots(source: &Source, options: &TlsConfig) -> Result<Trust> {
    let mut trust = Trust::new(
        options.follows_libpq,
        options.revocation.read(Some(source))?,
    );
    for (index, certificate) in source.certificates("ca")?.into_iter().enumerate() {
        if !trust.add(certificate) {
            let problem = format!("has a broken certificate (number {})", index + 1);
            return Err(source.error("ca", problem));
        }
    }
    trust.revoked_keys = source.revoked_keys("ca")?;
    if !options.follows_libpq {
        // A node refuses one that is broken (`acceptor`).
        let lists = source.revocation_lists("ca")?;
        for list in lists.iter().filter_map(|der| RevocationList::parse(der)) {
            trust.add_own_list(list);
        }
    }
    Ok(trust)
}

fn system_roots(options: &TlsConfig) -> Result<Trust> {
    let (found, cause) = crate::platform::certificates::of_system();
    let mut trust = Trust::new(options.follows_libpq, options.revocation.read(None)?);
    for certificate in found {
        // One that cannot be read must not take the others with it.
        trust.add(certificate);
    }
    if trust.subjects().next().is_none() {
        let error = Error::new(
            ErrorKind::Tls,
            "the system has no ca certificates: install them (ca-certificates on Debian), or set \
             sslrootcert to a file",
        );
        return Err(match cause {
            Some(cause) => error.with_source(cause),
            None => error,
        });
    }
    Ok(trust)
}

/// TLS 1.2 only, and TLS 1.3 only.
static ONE_VERSION: [[&SupportedProtocolVersion; 1]; 2] =
    [[&rustls::version::TLS12], [&rustls::version::TLS13]];

/// Returns the versions of TLS that the options allow.
pub(super) fn versions(
    options: &TlsConfig,
) -> Result<&'static [&'static SupportedProtocolVersion]> {
    match (options.min_version, options.max_version) {
        (TlsVersion::V1_2, TlsVersion::V1_3) => Ok(rustls::ALL_VERSIONS),
        (TlsVersion::V1_2, TlsVersion::V1_2) => Ok(&ONE_VERSION[0]),
        (TlsVersion::V1_3, TlsVersion::V1_3) => Ok(&ONE_VERSION[1]),
        (TlsVersion::V1_3, TlsVersion::V1_2) => Err(config_error(
            "ssl_min_protocol_version is TLSv1.3 and ssl_max_protocol_version TLSv1.2: no tls version satisfies both",
        )),
    }
}

fn client_config(options: &TlsConfig, verifier: ServerVerifier) -> Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(versions(options)?)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    if !options.sends_cert {
        return Ok(builder.with_no_client_auth());
    }
    let (cert, key) = match (&options.cert, &options.key) {
        (None, None) => return Ok(builder.with_no_client_auth()),
        // PGSSLKEY alone does not ask for TLS.
        (None, Some(_)) if !options.is_mode_chosen() => return Ok(builder.with_no_client_auth()),
        (Some(_), None) => {
            return Err(config_error(
                "a client certificate needs its private key: set sslkey",
            ));
        }
        (None, Some(_)) => {
            return Err(config_error(
                "a client key needs its certificate: set sslcert",
            ));
        }
        (Some(cert), Some(key)) => (cert, key),
    };
    let identity = identity(cert, key, "client certificate")?;
    Ok(match options.heeds_named_cas {
        true => builder.with_client_cert_resolver(Arc::new(IfCaIsNamed(identity))),
        false => builder.with_client_cert_resolver(identity),
    })
}

/// An identity that is withheld from a server which asks for those of other CAs (RFC 8446, section 4.4.2.3).
#[derive(Debug)]
struct IfCaIsNamed(Arc<SingleCertAndKey>);

impl ResolvesClientCert for IfCaIsNamed {
    fn resolve(&self, cas: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.resolve(cas, schemes).filter(|identity| {
            let mut chain = identity.cert.iter().filter_map(|der| parse(der));
            cas.is_empty() || chain.any(|one| cas.contains(&one.issuer().as_raw()))
        })
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Reads a chain of certificates and the key of its first one. `what` names the chain in errors.
pub(super) fn identity(cert: &Source, key: &Source, what: &str) -> Result<Arc<SingleCertAndKey>> {
    let chain = cert.certificates(what)?;
    let signer = signing_key(&Zeroizing::new(key.private_key()?)).map_err(|_| {
        key.error(
            "client key",
            "is not of a supported type: use rsa (2048 to 8192 bits), ecdsa p-256, p-384 or p-521, or ed25519",
        )
    })?;
    let public = chain.first().and_then(|first| PublicKey::of(first));
    let public = public.ok_or_else(|| cert.error(what, "is not a readable x.509 certificate"))?;
    if signer.public_key().is_some_and(|own| *own != *public.info) {
        return Err(key.error(
            "client key",
            "does not belong to the first client certificate: give the pair that was issued together",
        ));
    }
    Ok(Arc::new(CertifiedKey::new(chain, signer).into()))
}

fn parse_name(name: &str, what: &str) -> Result<ServerName<'static>> {
    ServerName::try_from(name)
        .map(|name| name.to_owned())
        .map_err(|_| {
            config_error(format!(
                "{what} `{name}` is neither a dns name nor an ip address"
            ))
        })
}

/// Removes the zone of an IPv6 address (`fe80::1%eth0`). It has a meaning on this machine only, so a
/// certificate cannot contain it.
fn without_zone(host: &str) -> &str {
    match host.split_once('%') {
        Some((address, _)) if address.parse::<Ipv6Addr>().is_ok() => address,
        _ => host,
    }
}

/// The metadata that differs between two states of a file: device, inode, size, and modification time
/// in seconds and nanoseconds.
type State = Option<(u64, u64, u64, i64, i64)>;

/// A value built from the files of a configuration.
pub(super) struct ReloadedOnChange<T> {
    options: TlsConfig,
    make: fn(&TlsConfig) -> Result<T>,
    /// The value, and the state of the files from which it was built.
    current: Mutex<(Vec<State>, T)>,
    /// The last state of the files that could not be used, of which a warning was given.
    refused: Mutex<Vec<State>>,
}

impl<T: Clone> ReloadedOnChange<T> {
    pub(super) fn new(options: &TlsConfig, make: fn(&TlsConfig) -> Result<T>) -> Result<Self> {
        // Taken before the files are read, so that files that change meanwhile are read again.
        let states = states(options);
        Ok(ReloadedOnChange {
            options: options.clone(),
            make,
            current: Mutex::new((states, make(options)?)),
            refused: Mutex::default(),
        })
    }

    /// Returns the value for the current files. If the files cannot be used, for example because a certificate is
    /// new and its key is not yet replaced, returns the last value; the files are read again the next time.
    pub(super) fn get(&self) -> T {
        self.get_with_failure().0
    }

    /// Also returns why the current files cannot be used.
    pub(super) fn get_with_failure(&self) -> (T, Option<Error>) {
        let (now, mut failure) = (states(&self.options), None);
        let mut current = self.current.lock();
        if now != current.0 {
            match (self.make)(&self.options) {
                Ok(value) => *current = (now, value),
                Err(error) => {
                    if std::mem::replace(&mut *self.refused.lock(), now.clone()) != now {
                        log::warn!(
                            target: "quorate",
                            "changed certificates cannot be used, the previous ones are kept: {error}"
                        );
                    }
                    failure = Some(error);
                }
            }
        }
        (current.1.clone(), failure)
    }
}

fn states(options: &TlsConfig) -> Vec<State> {
    let own = [
        options.ca_path(),
        options.client_cert_path(),
        options.client_key_path(),
    ];
    let lists = options.revocation.paths();
    let paths = own
        .into_iter()
        .flatten()
        .chain(lists.iter().map(|path| &**path));
    paths.map(state).collect()
}

fn state(path: &Path) -> State {
    let file = fs::metadata(path).ok()?;
    Some((
        file.dev(),
        file.ino(),
        file.size(),
        file.mtime(),
        file.mtime_nsec(),
    ))
}
