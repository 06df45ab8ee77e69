//! Checks the dates of certificates: those that servers present, and those in the files of the configuration. The
//! driver verifies a server's certificate when it connects. This module also reports a certificate before it expires,
//! and in modes that verify none.

use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use chrono::DateTime;
use quorate::{Config, Database};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme};

use super::{Report, now};

/// The number of days before its expiry from which a certificate is reported.
const NOTICE: i64 = 30;

/// Reports certificates that have expired or will soon. Returns true if it found a problem.
pub(super) fn check(
    config: &Config,
    addresses: &[&str],
    time_limit: Duration,
    report: &mut Report,
) -> bool {
    let option = |name: &str| config.get(name).ok().flatten();
    let mode = option("sslmode").unwrap_or_default();
    // A program that has not asked for TLS does not depend on any certificate.
    if matches!(mode.as_str(), "" | "disable" | "allow")
        || mode == "prefer" && !config.has_sslmode()
    {
        return false;
    }
    let mut found = false;
    for address in addresses {
        let name = option("sslservername");
        if let Some(certificate) = shown_by(address, name.as_deref(), config.database(), time_limit)
        {
            found |= check_dates(address, "its certificate", &certificate, report);
        }
    }
    for name in ["sslrootcert", "sslcert"] {
        let Some(path) = option(name).filter(|path| path != "system") else {
            continue;
        };
        // The driver has already reported a file that it cannot read.
        for certificate in CertificateDer::pem_file_iter(&path)
            .into_iter()
            .flatten()
            .flatten()
        {
            found |= check_dates(&path, "a certificate in this file", &certificate, report);
        }
    }
    found
}

fn check_dates(subject: &str, what: &str, certificate: &[u8], report: &mut Report) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else {
        return false;
    };
    let validity = certificate.validity();
    let (begin, end) = (
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    );
    let date = |seconds| {
        let time = DateTime::from_timestamp(seconds, 0);
        time.map_or_else(String::new, |time| time.format("%Y-%m-%d").to_string())
    };
    let now = now() as i64;
    if end < now {
        let text = format!("{what} expired on {}", date(end));
        report.problem(
            "certificate",
            subject,
            text,
            "renew it, and make the server reload it",
        );
        return true;
    }
    if begin > now {
        let text = format!("{what} is not valid until {}", date(begin));
        let advice = "correct this machine's clock, or that of the certificate's issuer";
        report.problem("certificate", subject, text, advice);
        return true;
    }
    let days = (end - now) / 86_400;
    if days < NOTICE {
        let text = format!("{what} expires on {}, in {days} days", date(end));
        report.warning("certificate", subject, text, "renew it before then");
    }
    false
}

/// Returns the certificate that the server at `address` presents. Returns `None` if it presents none, or if the
/// address is a socket file.
fn shown_by(
    address: &str,
    name: Option<&str>,
    database: Database,
    time_limit: Duration,
) -> Option<CertificateDer<'static>> {
    let (host, _) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let name = ServerName::try_from(name.unwrap_or(host).to_owned()).ok()?;
    let target = address.to_socket_addrs().ok()?.next()?;
    let mut stream = TcpStream::connect_timeout(&target, time_limit).ok()?;
    stream.set_read_timeout(Some(time_limit)).ok()?;
    stream.set_write_timeout(Some(time_limit)).ok()?;
    if database != Database::Dqlite {
        // PostgreSQL is first asked whether it supports TLS.
        // SSLRequest: the length of the message and the code 80877103
        // (https://www.postgresql.org/docs/current/protocol-message-formats.html).
        stream
            .write_all(&[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f])
            .ok()?;
        let mut answer = [0];
        stream.read_exact(&mut answer).ok()?;
        if answer != *b"S" {
            return None;
        }
    }
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAll(ring::default_provider())))
        .with_no_client_auth();
    let mut connection = ClientConnection::new(Arc::new(config), name).ok()?;
    // A server that requires a client certificate presents its own before it ends the handshake.
    while connection.is_handshaking() && connection.complete_io(&mut stream).is_ok() {}
    let certificates = connection.peer_certificates()?;
    certificates.first().map(|one| one.clone().into_owned())
}

/// A verifier that accepts every certificate: nothing is sent over the connection, and only the dates are read.
#[derive(Debug)]
struct AcceptAll(CryptoProvider);

impl ServerCertVerifier for AcceptAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.0.signature_verification_algorithms.supported_schemes();
        schemes.extend([
            SignatureScheme::ECDSA_NISTP521_SHA512,
            SignatureScheme::ED448,
        ]);
        schemes
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use rcgen::{CertificateParams, KeyPair};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection};

    use super::*;

    /// Starts a server that presents a certificate to one client. `end` is when it expires, in seconds since 1970.
    fn server(end: i64) -> String {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.not_after =
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end.cast_unsigned());
        let certificate = params.self_signed(&key).unwrap();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut connection = ServerConnection::new(Arc::new(config)).unwrap();
            while connection.is_handshaking() && connection.complete_io(&mut stream).is_ok() {}
        });
        address
    }

    #[test]
    fn a_certificate_that_expires_soon_is_reported() {
        let config = Config::parse("dqlite://localhost:1/app?sslmode=require").unwrap();
        for (days, expected) in [(-2, "expired on"), (10, "expires on"), (90, "")] {
            let address = server(now() as i64 + days * 86_400 + 60);
            let mut report = Report::default();
            let time_limit = Duration::from_secs(5);
            let found = check(&config, &[&address], time_limit, &mut report);
            assert_eq!(found, days < 0);
            assert_eq!(report.has_problem(), days < 0);
            let text = report.text(false);
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.contains("certificate"), days < 90, "{text}");
        }
    }
}
