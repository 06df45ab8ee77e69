//! The server side of TLS, for nodes that accept connections from other nodes and from clients.

use std::sync::Arc;

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, ServerConfig, ServerConnection};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::tls::algorithms::provider;
use crate::net::tls::chain::Trust;
use crate::net::tls::connector::{ReloadedOnChange, given_roots, identity, versions};
use crate::net::tls::contents::{self, Entry, Kind};
use crate::net::tls::recheck::Recheck;
use crate::net::tls::session::TlsSession;
use crate::net::tls::verifier::ClientVerifier;
use crate::net::tls::{Roots, TlsConfig};

/// Creates the server side of each connection. Clients must present a certificate that the CA has signed.
///
/// Certificates are read again when their files change.
pub(crate) struct TlsAcceptor {
    files: ReloadedOnChange<Loaded>,
    /// As of the last look at the files. Nobody reads a file while this is locked.
    known: Mutex<contents::Trust>,
}

type Loaded = (Arc<ServerConfig>, Arc<Trust>, Arc<[Entry]>);

impl TlsAcceptor {
    /// Reads the files. A node presents the same certificate as a server and as a client.
    ///
    /// # Errors
    ///
    /// Those of [`TlsConfig::build`]. The CA, the certificate and the key are all required. A certificate that has expired or is
    /// not for servers is refused, and so is a CA file with a part that the node would not honour.
    pub(crate) fn new(options: &TlsConfig) -> Result<Self> {
        let acceptor = TlsAcceptor {
            files: ReloadedOnChange::new(options, server_config)?,
            known: Mutex::default(),
        };
        acceptor.look();
        Ok(acceptor)
    }

    fn look(&self) -> Loaded {
        let (loaded, failure) = self.files.get_with_failure();
        *self.known.lock() = contents::Trust {
            entries: Arc::clone(&loaded.2),
            failure: failure.map(|error| error.message().to_owned()),
        };
        loaded
    }

    /// Returns what the node goes by, without any I/O. Each new connection brings it up to date.
    pub(crate) fn known_trust(&self) -> contents::Trust {
        self.known.lock().clone()
    }

    /// Returns the same after a look at the files.
    pub(crate) fn trust(&self) -> contents::Trust {
        self.look();
        self.known_trust()
    }

    /// Returns what judges open sessions by the files as they are now.
    pub(crate) fn recheck(&self) -> Recheck {
        Recheck::new(self.look().1)
    }

    /// Starts a session with a client that has connected. Does no I/O.
    pub(crate) fn session(&self) -> Result<TlsSession> {
        ServerConnection::new(self.look().0)
            .map(|connection| TlsSession::new(connection.into(), None, true))
            .map_err(|error| {
                Error::new(ErrorKind::Tls, format!("cannot begin a session: {error}"))
                    .with_source(error)
            })
    }
}

fn server_config(options: &TlsConfig) -> Result<Loaded> {
    let needed = |what: &str| {
        Error::new(
            ErrorKind::Config,
            format!(
                "a node with tls needs {what}: it presents its certificate to clients and asks for theirs"
            ),
        )
    };
    let (Some(cert), Some(key)) = (&options.cert, &options.key) else {
        return Err(needed("a certificate and its key (sslcert, sslkey)"));
    };
    let Roots::Pem(roots) = &options.roots else {
        return Err(needed(
            "the ca of the cluster (sslrootcert), as a file of its own",
        ));
    };
    let trust = Arc::new(given_roots(roots, options)?);
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions(options)?)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?
        .with_client_cert_verifier(Arc::new(ClientVerifier::new(Arc::clone(&trust))))
        .with_cert_resolver(identity(cert, key, "certificate")?);
    // As on the client side, each connection verifies its peer again.
    config.send_tls13_tickets = 0;
    let own = trust.check_own(&cert.certificates("certificate")?[0], UnixTime::now());
    own.map_err(|fault| {
        let fault = match fault {
            CertificateError::Other(unfit) => unfit.to_string(),
            other => other.to_string(),
        };
        cert.error(
            "certificate",
            format_args!("would be refused by every peer: {fault}"),
        )
    })?;
    let entries = contents::of(roots)?;
    for entry in &entries {
        if let Some((fault, cure)) = &entry.fault {
            let title = entry.title();
            if entry.kind == Kind::List {
                return Err(roots.error(
                    "ca",
                    format_args!("may not revoke what it is meant to: {title} {fault}; {cure}"),
                ));
            }
            log::warn!(target: "quorate", "in the node's ca file, {title} {fault}: {cure}");
        }
    }
    Ok((Arc::new(config), trust, entries.into()))
}
