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

use super::{Report, metrics, now};

/// The number of days before its expiry from which a certificate is reported.
const NOTICE: i64 = 30;

/// Reports whether the program has asked for TLS. Otherwise it does not depend on any certificate.
fn asks_for_tls(config: &Config) -> bool {
    match config.get("sslmode").ok().flatten().as_deref() {
        None | Some("" | "disable" | "allow") => false,
        Some("prefer") => config.has_sslmode(),
        Some(_) => true,
    }
}

/// Returns a configuration that asks for TLS, if the dqlite nodes at `addresses` have it. That of a directory need not say so.
pub(super) fn with_tls(
    config: &Config,
    addresses: &[&str],
    time_limit: Duration,
) -> Option<Config> {
    let mut config = config.clone();
    if asks_for_tls(&config) {
        return Some(config);
    }
    config.directory()?;
    let has_tls = |address: &&str| {
        shown_by(&config, address, time_limit).is_some_and(|chain| !chain.is_empty())
    };
    addresses.iter().copied().find(has_tls)?;
    config.set("sslmode", "require").ok()?;
    Some(config)
}

/// Reports the certificates of the servers at `addresses`, and of the configuration, that have expired or will soon.
pub(super) fn check(
    config: &Config,
    addresses: &[&str],
    time_limit: Duration,
    report: &mut Report,
) {
    if !asks_for_tls(config) {
        return;
    }
    for address in addresses {
        match shown_by(config, address, time_limit) {
            Some(chain) => _ = check_chain(address, &chain, report),
            None => {
                let text = "its certificate cannot be fetched, so its dates are not checked";
                report.warning("certificate", address, text, "");
            }
        }
    }
    check_files(config, report);
}

/// Works like [`check`] for a server with which TLS has failed. Returns true if it found a problem.
pub(super) fn explains_failure(
    config: &Config,
    address: &str,
    time_limit: Duration,
    report: &mut Report,
) -> bool {
    if !asks_for_tls(config) {
        return false;
    }
    let chain = shown_by(config, address, time_limit).unwrap_or_default();
    check_chain(address, &chain, report) | check_files(config, report)
}

fn check_chain(address: &str, chain: &[CertificateDer<'_>], report: &mut Report) -> bool {
    let mut found = false;
    for (index, certificate) in chain.iter().enumerate() {
        let what = ["its certificate", "a certificate of its chain"][index.min(1)];
        found |= check_dates(address, what, certificate, report);
    }
    found
}

fn check_files(config: &Config, report: &mut Report) -> bool {
    let mut found = false;
    for name in ["sslrootcert", "sslcert"] {
        let Some(path) = config
            .get(name)
            .ok()
            .flatten()
            .filter(|path| path != "system")
        else {
            continue;
        };
        // The driver has already reported a file that it needs and cannot read.
        let Ok(certificates) = CertificateDer::pem_file_iter(&path) else {
            continue;
        };
        let certificates: Vec<_> = certificates.flatten().collect();
        if certificates.is_empty() {
            report.skipped(
                &path,
                "it has no certificate in PEM format, so no dates are checked",
            );
        }
        for certificate in certificates {
            found |= check_dates(&path, "a certificate in this file", &certificate, report);
        }
    }
    found
}

fn check_dates(subject: &str, what: &str, certificate: &[u8], report: &mut Report) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else {
        let text = format!("{what} cannot be read, so its dates are not checked");
        report.warning("certificate", subject, text, "");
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
    let serial = certificate.raw_serial_as_string();
    let labels = [("subject", subject), ("serial", &serial)];
    report.measure(metrics::AGE, &labels, (now - begin) as f64);
    report.measure(metrics::EXPIRY, &labels, end as f64);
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

/// Returns the certificates that the server at `address` presents, or `None` if they cannot be fetched. A socket file has none,
/// and neither has a PostgreSQL server without TLS.
fn shown_by(
    config: &Config,
    address: &str,
    time_limit: Duration,
) -> Option<Vec<CertificateDer<'static>>> {
    if address.starts_with(['/', '@']) {
        return Some(Vec::new());
    }
    let name = config.get("sslservername").ok().flatten();
    let (host, _) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let name = ServerName::try_from(name.unwrap_or_else(|| host.to_owned())).ok()?;
    let mut targets = address.to_socket_addrs().ok()?;
    let mut stream =
        targets.find_map(|target| TcpStream::connect_timeout(&target, time_limit).ok())?;
    stream.set_read_timeout(Some(time_limit)).ok()?;
    stream.set_write_timeout(Some(time_limit)).ok()?;
    if config.database() != Database::Dqlite {
        // PostgreSQL is first asked whether it supports TLS.
        // SSLRequest: the length of the message and the code 80877103
        // (https://www.postgresql.org/docs/current/protocol-message-formats.html).
        stream
            .write_all(&[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f])
            .ok()?;
        let mut answer = [0];
        stream.read_exact(&mut answer).ok()?;
        if answer != *b"S" {
            return (answer == *b"N").then(Vec::new);
        }
    }
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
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
    Some(
        certificates
            .iter()
            .map(|one| one.clone().into_owned())
            .collect(),
    )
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
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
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
            let found = explains_failure(&config, &address, time_limit, &mut report);
            assert_eq!(found, days < 0);
            assert_eq!(report.has_problem(), days < 0);
            let text = report.text(false, usize::MAX);
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.contains("certificate"), days < 90, "{text}");
        }
    }

    #[test]
    fn a_certificate_that_cannot_be_fetched_is_not_taken_for_valid() {
        let config = Config::parse("dqlite://localhost:1/app?sslmode=require").unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || drop(listener.accept()));
        let mut report = Report::default();
        check(&config, &[&address], Duration::from_secs(5), &mut report);
        assert!(
            report
                .text(false, usize::MAX)
                .ends_with("no problems, 1 warning\n")
        );
    }
}
