//! Converts errors of rustls to errors that say what to change.

use std::fmt;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, OtherError, PeerIncompatible};
use x509_parser::certificate::X509Certificate;

use crate::error::{Error, ErrorKind};

/// Why a certificate of a chain is refused, and the cure, where rustls has no error for it.
#[derive(Debug)]
struct Unfit(String);

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unfit {}

/// Returns the refusal of one certificate of a chain. `problem` continues a sentence that begins with the certificate.
pub(super) fn unfit(
    certificate: &X509Certificate<'_>,
    problem: impl fmt::Display,
) -> CertificateError {
    // The peer has chosen the name.
    let name = certificate.subject().to_string();
    let name: String = name.escape_debug().take(MAX_SUBJECT).collect();
    let text = format!("the certificate `{name}` {problem}");
    CertificateError::Other(OtherError(Arc::new(Unfit(text))))
}

/// The number of a certificate's names that a message shows. A public certificate may have hundreds.
const MAX_NAMES: usize = 8;
/// The number of characters of a subject that a message shows.
const MAX_SUBJECT: usize = 200;

/// Returns the error of a failed session. `name` is the name of the peer, and `has_client_cert` tells whether
/// the client has a certificate to present.
pub(super) fn failure(
    error: rustls::Error,
    name: &ServerName<'_>,
    has_client_cert: bool,
    handshaking: bool,
) -> Error {
    let message = match &error {
        rustls::Error::InvalidCertificate(problem) => certificate(problem, name),
        rustls::Error::AlertReceived(alert) => received(*alert, name, has_client_cert),
        rustls::Error::InvalidMessage(_) | rustls::Error::InappropriateMessage { .. }
            if handshaking =>
        {
            format!(
                "the peer does not use tls on this port: enable tls there, or disable it here ({error})"
            )
        }
        rustls::Error::PeerIncompatible(problem) => incompatible(problem),
        rustls::Error::DecryptError => {
            "a received record was altered or damaged in transit: its integrity check fails"
                .to_owned()
        }
        _ => format!("the peer breaks the tls protocol: {error}"),
    };
    Error::new(ErrorKind::Tls, message).with_source(error)
}

/// Returns the error of a failed session with a client.
pub(super) fn failure_of_client(error: rustls::Error) -> Error {
    let message = match &error {
        rustls::Error::NoCertificatesPresented => {
            "the client presents no certificate: give it one that the ca of the cluster has signed"
                .to_owned()
        }
        rustls::Error::InvalidCertificate(CertificateError::Other(cause)) => {
            format!("the client's certificate is refused: {cause}")
        }
        rustls::Error::InvalidCertificate(problem) => format!(
            "the client's certificate is refused ({problem}): give it one that the ca of the cluster has signed"
        ),
        rustls::Error::AlertReceived(alert) => {
            format!("the client refuses the session with the alert {alert:?}")
        }
        _ => format!("the client violates the tls protocol: {error}"),
    };
    Error::new(ErrorKind::Tls, message).with_source(error)
}

fn certificate(problem: &CertificateError, name: &ServerName<'_>) -> String {
    let name = name.to_str();
    match problem {
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => format!(
            "the peer's certificate has no subject alternative name, so it cannot be for `{name}`: issue it \
             with one, or use sslmode `verify-ca`"
        ),
        CertificateError::NotValidForNameContext { presented, .. } => format!(
            "the peer's certificate is for {}, not `{name}`: set the tls server name (sslservername) to one of its \
             names, or connect by such a name",
            names(presented)
        ),
        CertificateError::NotValidForName => format!(
            "the peer's certificate is not for `{name}`: set the tls server name (sslservername) to one of its names"
        ),
        CertificateError::ApplicationVerificationFailure => {
            "the application's verifier refuses the peer's certificate".to_owned()
        }
        CertificateError::UnknownIssuer => {
            "the peer's certificate has an unknown issuer: set the ca (sslrootcert) to the certificate that \
             signed it, and have the peer send its intermediate certificates"
                .to_owned()
        }
        CertificateError::BadSignature => {
            "the peer's certificate was not signed by the ca of that name: set the ca (sslrootcert) to the \
             certificate that signed it"
                .to_owned()
        }
        CertificateError::ExpiredContext { not_after, .. } => format!(
            "the peer's certificate expired on {}: renew it, or correct this machine's clock",
            date(not_after.as_secs().cast_signed())
        ),
        CertificateError::Expired => {
            "the peer's certificate has expired: renew it, or correct this machine's clock".to_owned()
        }
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "the peer's certificate is not valid before {}: correct this machine's clock, or that of the machine that \
             issued it",
            date(not_before.as_secs().cast_signed())
        ),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the peer's certificate is not for servers: issue it with the extended key usage serverAuth"
                .to_owned()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "the peer's certificate is signed with an algorithm that is not supported: issue it with SHA-256 or better (for \
             rsa-pss, with a salt of that length), by a ca whose key is rsa (2048 to 8192 bits), ecdsa p-256, p-384 or \
             p-521, or ed25519"
                .to_owned()
        }
        CertificateError::Other(cause) => format!("the peer's certificate is refused: {cause}"),
        _ => format!("the peer's certificate is refused: {problem}"),
    }
}

fn received(alert: AlertDescription, name: &ServerName<'_>, has_client_cert: bool) -> String {
    match alert {
        AlertDescription::CertificateRequired => demand(),
        AlertDescription::UnknownCA => {
            "the peer does not know the ca of the client certificate: use one that is signed by a ca that it knows"
                .to_owned()
        }
        AlertDescription::CertificateExpired => {
            "the peer refuses the client certificate, because it has expired: renew it".to_owned()
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::CertificateRevoked
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::AccessDenied
        | AlertDescription::DecryptError
            if has_client_cert =>
        {
            format!("the peer refuses the client certificate (alert {alert:?})")
        }
        // TLS 1.2 has no separate alert for a missing certificate.
        AlertDescription::BadCertificate => demand(),
        AlertDescription::HandshakeFailure if !has_client_cert => {
            "the peer refuses the handshake: it accepts none of the cipher suites, has a key of an unsupported type, or demands a client \
             certificate (set sslcert and sslkey)"
                .to_owned()
        }
        AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity => {
            "the peer accepts none of the cipher suites".to_owned()
        }
        AlertDescription::ProtocolVersion => {
            "the peer accepts neither tls 1.2 nor 1.3: older versions are not offered".to_owned()
        }
        AlertDescription::UnrecognisedName => format!(
            "the peer does not serve the name `{}`: set the tls server name",
            name.to_str()
        ),
        _ => format!("the peer terminated the session with the alert {alert:?}"),
    }
}

fn demand() -> String {
    "the peer demands a client certificate: set sslcert and sslkey".to_owned()
}

fn incompatible(problem: &PeerIncompatible) -> String {
    match problem {
        PeerIncompatible::ServerDoesNotSupportTls12Or13
        | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig => {
            "the peer offers neither tls 1.2 nor 1.3: older versions are not accepted".to_owned()
        }
        _ => format!("the peer and this library share no parameters: {problem:?}"),
    }
}

/// Lists the names of a certificate, without the kind that webpki writes around each (`DnsName("db1")`).
fn names(presented: &[String]) -> String {
    let bare = |name: &String| {
        let inner = name
            .split_once('(')
            .and_then(|(_, rest)| rest.strip_suffix(')'))
            .unwrap_or(name);
        format!("`{}`", inner.trim_matches('"').escape_debug())
    };
    let mut list: Vec<_> = presented.iter().take(MAX_NAMES).map(bare).collect();
    if presented.len() > MAX_NAMES {
        list.push(format!("{} more", presented.len() - MAX_NAMES));
    }
    list.join(", ")
}

/// Formats a time in seconds since 1970.
pub(super) fn date(seconds: i64) -> String {
    DateTime::<Utc>::from_timestamp(seconds, 0).map_or_else(
        || format!("second {seconds} of the unix clock"),
        |time| time.format("%Y-%m-%d %H:%M:%S UTC").to_string(),
    )
}
