//! Verifies the peer: the chain and the name of its certificate, and that it holds the key.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Version;

use crate::net::tls::algorithms::SIGNATURES;
use crate::net::tls::certificate::{PublicKey, common_name, extension, matches};
use crate::net::tls::chain::Trust;
use crate::net::tls::fitness::Purpose;

/// Ed448, and RSA with a key that is only for PSS (RFC 8446, section 4.2.3). This library cannot verify them.
const UNVERIFIED_SCHEMES: [u16; 4] = [0x0808, 0x0809, 0x080a, 0x080b];

/// Reports whether a server is accepted, given the name that is asked for and its certificates.
type Accepts = dyn Fn(&str, &[&[u8]]) -> bool + Send + Sync;

/// A function of the program that has to accept each server.
#[derive(Clone)]
pub(crate) struct PeerCheck(pub(crate) Arc<Accepts>);

impl fmt::Debug for PeerCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerCheck")
    }
}

/// Verifies a server as the mode requires.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    /// Without this and `check`, any certificate is accepted.
    pub(super) trust: Option<Trust>,
    pub(super) check: Option<PeerCheck>,
    pub(super) check_name: bool,
    pub(super) accepts_common_name: bool,
}

impl ServerVerifier {
    fn accepts_any(&self) -> bool {
        self.trust.is_none() && self.check.is_none()
    }

    /// Reports whether the signature of the handshake is not verified: any certificate is accepted, and its key is of a kind that
    /// this library lacks. An attacker gains nothing by that, who could present a certificate of their own. Such a session has no
    /// channel binding.
    fn skips(&self, certificate: &[u8]) -> bool {
        self.accepts_any() && PublicKey::of(certificate).is_some_and(|key| !key.is_supported())
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(PeerCheck(accepts)) = &self.check {
            let chain = [end_entity].into_iter().chain(intermediates);
            let chain: Vec<&[u8]> = chain.map(AsRef::as_ref).collect();
            if !accepts(&name.to_str(), &chain) {
                return Err(CertificateError::ApplicationVerificationFailure.into());
            }
        }
        let Some(trust) = &self.trust else {
            return Ok(ServerCertVerified::assertion());
        };
        let chain = trust.verify(end_entity, intermediates, Purpose::Server, now)?;
        if let Some((own, issuers)) = chain.split_first().filter(|_| self.check_name) {
            // Name constraints do not cover every common name, such as one with a star.
            let is_limited = |ca: &X509Certificate<'_>| extension!(ca, NameConstraints).is_some();
            let applies = self.accepts_common_name && !issuers.iter().any(is_limited);
            check_alternative_names(own, name).or_else(|error| {
                let found = applies.then(|| common_name(own, name)).flatten();
                check_common_name(found, name, error)
            })?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.skips(cert) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => verify_tls12(message, cert, signature),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.skips(cert) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => verify_tls13(message, cert, signature),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = SIGNATURES.supported_schemes();
        if self.accepts_any() {
            schemes.extend(UNVERIFIED_SCHEMES.map(SignatureScheme::from));
        }
        schemes
    }
}

fn check_alternative_names(own: &X509Certificate<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    if own.version() == X509Version::V1 {
        let (expected, presented) = (name.to_owned(), Vec::new());
        return Err(CertificateError::NotValidForNameContext {
            expected,
            presented,
        }
        .into());
    }
    verify_server_name(&ParsedCertificate::try_from(&own.as_raw().into())?, name)
}

/// Compares the common name, if one applies, after the alternative names have failed with `error`.
fn check_common_name(
    found: Option<String>,
    name: &ServerName<'_>,
    mut error: Error,
) -> Result<(), Error> {
    match (found, &mut error) {
        (Some(found), _) if matches(&found, name) => return Ok(()),
        (
            Some(found),
            Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented, ..
            }),
        ) => {
            presented.push(found);
        }
        _ => {}
    }
    Err(error)
}

/// Verifies the client of a node.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    trust: Arc<Trust>,
    subjects: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(super) fn new(trust: Arc<Trust>) -> Self {
        let subjects = trust.subjects().map(|name| name.to_vec().into()).collect();
        ClientVerifier { trust, subjects }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust
            .verify(end_entity, intermediates, Purpose::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12(message, cert, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13(message, cert, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        SIGNATURES.supported_schemes()
    }
}

/// Verifies the signature of a handshake. rustls has a function for it, which reads only certificates of version 3.
fn verify_tls12(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = PublicKey::of(certificate).ok_or(CertificateError::BadEncoding)?;
    let mut schemes = SIGNATURES.mapping.iter();
    let (_, algorithms) = schemes
        .find(|(scheme, _)| *scheme == signed.scheme)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let mut algorithms = algorithms.iter();
    let algorithm = algorithms.find(|one| key.algorithm == &*one.public_key_alg_id());
    match algorithm.map(|one| one.verify_signature(key.key, message, signed.signature())) {
        Some(Ok(())) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

fn verify_tls13(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = PublicKey::of(certificate).ok_or(CertificateError::BadEncoding)?;
    verify_tls13_signature_with_raw_key(message, &key.info.into(), signed, &SIGNATURES)
}
