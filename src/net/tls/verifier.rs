//! Verifies the peer: the chain and the name of its certificate, and that it holds the key.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, ServerName,
    SignatureVerificationAlgorithm, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    RootCertStore, SignatureScheme,
};

use crate::net::tls::algorithms::SIGNATURES;
use crate::net::tls::certificate::{
    PublicKey, Upgraded, common_name, has_name_constraints, matches,
};

/// Ed448, and RSA with a key that is only for PSS (RFC 8446, section 4.2.3). This library cannot verify them.
const UNVERIFIED_SCHEMES: [u16; 4] = [0x0808, 0x0809, 0x080a, 0x080b];

/// The certificates in which a chain may end.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) roots: Arc<RootCertStore>,
    /// Certificates that a peer may present as its own, because they were configured individually.
    pub(super) own: Vec<CertificateDer<'static>>,
}

impl Trust {
    /// Returns the verdict on a chain, with an exception for a certificate that was configured individually.
    ///
    /// webpki rejects a peer's certificate that is marked as a CA. `openssl req -x509` marks the self-signed certificate that
    /// small clusters share in this way, and OpenSSL and Go accept it if it is itself trusted. This error has no variant of its
    /// own; the errors about dates, which are checked earlier, have one.
    fn or_own(
        &self,
        end_entity: &CertificateDer<'_>,
        verdict: Result<(), Error>,
    ) -> Result<(), Error> {
        match verdict {
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.own.iter().any(|own| own == end_entity) =>
            {
                Ok(())
            }
            other => other,
        }
    }

    /// Reports whether a common name can be believed: webpki applies the name constraints of a CA to alternative names alone,
    /// and no public CA vouches for a common name.
    fn covers_common_names(&self, intermediates: &[CertificateDer<'_>]) -> bool {
        let mut issuers = self
            .own
            .iter()
            .map(|one| &**one)
            .chain(intermediates.iter().map(|one| &**one));
        !self.own.is_empty() && !issuers.any(has_name_constraints)
    }
}

/// Verifies a server as the mode requires.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    /// If `None`, any certificate is accepted.
    pub(super) trust: Option<Trust>,
    pub(super) check_name: bool,
    pub(super) accepts_common_name: bool,
}

impl ServerVerifier {
    /// Reports whether the signature of the handshake is not verified: any certificate is accepted, and its key is of a kind that
    /// this library lacks. An attacker gains nothing by that, who could present a certificate of their own. Such a session has no
    /// channel binding.
    fn skips(&self, certificate: &[u8]) -> bool {
        self.trust.is_none() && PublicKey::of(certificate).is_some_and(|key| !key.is_supported())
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
        let Some(trust) = &self.trust else {
            return Ok(ServerCertVerified::assertion());
        };
        let upgraded = Upgraded::of(end_entity);
        let readable = upgraded.as_ref().map_or(end_entity, |one| &one.certificate);
        let parsed = ParsedCertificate::try_from(readable)?;
        let verdict = with_algorithms(upgraded.as_ref(), |algorithms| {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &trust.roots,
                intermediates,
                now,
                algorithms,
            )
        });
        trust.or_own(end_entity, verdict)?;
        if self.check_name {
            verify_server_name(&parsed, name).or_else(|error| {
                let applies = self.accepts_common_name && trust.covers_common_names(intermediates);
                let found = applies.then(|| common_name(end_entity, name)).flatten();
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
        if self.trust.is_none() {
            schemes.extend(UNVERIFIED_SCHEMES.map(SignatureScheme::from));
        }
        schemes
    }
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

/// Verifies a client as rustls does. Also accepts version 1, and a certificate that was itself configured as trusted: one that all
/// nodes share.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Trust,
    pub(super) usual: Arc<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match Upgraded::of(end_entity) {
            None => {
                let verdict = self
                    .usual
                    .verify_client_cert(end_entity, intermediates, now);
                self.trust.or_own(end_entity, verdict.map(drop))?;
            }
            Some(upgraded) => with_algorithms(Some(&upgraded), |algorithms| {
                let (roots, usage) = (&self.trust.roots.roots, webpki::KeyUsage::client_auth());
                webpki::EndEntityCert::try_from(&upgraded.certificate)?
                    .verify_for_usage(algorithms, roots, intermediates, now, usage, None, None)
                    .map(drop)
            })
            .map_err(|error| CertificateError::Other(OtherError(Arc::new(error))))?,
        }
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

/// Calls `verify` with the algorithms for a chain. For the content of an upgraded certificate, they verify what was really signed.
/// So webpki makes all checks of the chain, for version 1 too.
fn with_algorithms<T>(
    upgraded: Option<&Upgraded<'_>>,
    verify: impl FnOnce(&[&dyn SignatureVerificationAlgorithm]) -> T,
) -> T {
    let Some(upgraded) = upgraded else {
        return verify(SIGNATURES.all);
    };
    let all = SIGNATURES.all.iter();
    let all: Vec<_> = all
        .map(|&algorithm| OfOriginal {
            algorithm,
            upgraded,
        })
        .collect();
    let all: Vec<_> = all
        .iter()
        .map(|one| one as &dyn SignatureVerificationAlgorithm)
        .collect();
    verify(&all)
}

#[derive(Debug)]
struct OfOriginal<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    upgraded: &'a Upgraded<'a>,
}

impl SignatureVerificationAlgorithm for OfOriginal<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let message = match message == self.upgraded.content {
            true => self.upgraded.signed,
            false => message,
        };
        self.algorithm.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
