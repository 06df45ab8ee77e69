//! The parts of an X.509 certificate (RFC 5280, section 4.1) that several checks need. x509-parser reads them, for any version.

use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use rustls::CertificateError;
use rustls::pki_types::{ServerName, alg_id};
use x509_parser::asn1_rs::{Any, BitString, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{AuthorityKeyIdentifier, GeneralName};
use x509_parser::oid_registry as oid;
use x509_parser::public_key::RSAPublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::X509Name;

use crate::net::tls::algorithms::SIGNATURES;
use crate::net::tls::names::Name;

/// The sizes of an RSA modulus that ring verifies with, in bytes.
const RSA_SIZES: std::ops::RangeInclusive<usize> = 256..=1024;

/// Returns the content of the first extension of a kind, in a certificate or a revocation list.
macro_rules! extension {
    ($owner:expr, $kind:ident) => {
        $owner
            .extensions()
            .iter()
            .find_map(|one| match one.parsed_extension() {
                x509_parser::extensions::ParsedExtension::$kind(content) => Some(content),
                _ => None,
            })
    };
}
pub(super) use extension;

/// Reads a certificate, which must be all of `der`.
pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = X509Certificate::from_der(der).ok()?;
    (rest.is_empty() && certificate.signature == certificate.signature_algorithm)
        .then_some(certificate)
}

/// The public key of a certificate.
pub(super) struct PublicKey<'a> {
    /// The whole `SubjectPublicKeyInfo`.
    pub(super) info: &'a [u8],
    /// The content of its `AlgorithmIdentifier`.
    pub(super) algorithm: &'a [u8],
    pub(super) key: &'a [u8],
}

impl<'a> PublicKey<'a> {
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        PublicKey::in_parsed(&certificate)
    }

    fn in_parsed(certificate: &X509Certificate<'a>) -> Option<Self> {
        let info = certificate.tbs_certificate.subject_pki.raw;
        let (_, parts) = Any::from_der(info).ok()?;
        let (rest, algorithm) = Any::from_der(parts.data).ok()?;
        let (_, bits) = Any::from_der(rest).ok()?;
        Some(PublicKey {
            info,
            algorithm: algorithm.data,
            // The first byte is the number of unused bits.
            key: bits.data.strip_prefix(&[0])?,
        })
    }

    /// Reports whether this library can verify a signature of the key.
    pub(super) fn is_supported(&self) -> bool {
        if self.algorithm == &*alg_id::RSA_ENCRYPTION {
            return RSAPublicKey::from_der(self.key).is_ok_and(
                |(_, RSAPublicKey { modulus, .. })| {
                    RSA_SIZES.contains(&modulus.strip_prefix(&[0]).unwrap_or(modulus).len())
                },
            );
        }
        let mut known = SIGNATURES.all.iter();
        known.any(|one| self.algorithm == &*one.public_key_alg_id())
    }
}

/// Verifies that the key of `issuer` has signed a certificate or a revocation list. Each is a sequence of the content, the
/// algorithm and the signature.
pub(super) fn verify_signature(
    signed: &[u8],
    issuer: &X509Certificate<'_>,
) -> Result<(), CertificateError> {
    let parts = || {
        let (_, whole) = Any::from_der(signed).ok()?;
        let (after, _) = Any::from_der(whole.data).ok()?;
        let (rest, algorithm) = Any::from_der(after).ok()?;
        let (_, signature) = BitString::from_der(rest).ok()?;
        let content = whole.data.strip_suffix(after)?;
        let key = PublicKey::in_parsed(issuer)?;
        (signature.unused_bits == 0).then_some((content, algorithm.data, signature, key))
    };
    let (content, algorithm, signature, key) = parts().ok_or(CertificateError::BadEncoding)?;
    let all = SIGNATURES.all.iter();
    let mut known = all
        .filter(|one| *one.signature_alg_id() == *algorithm)
        .peekable();
    if known.peek().is_none() || !key.is_supported() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: algorithm.to_vec(),
            supported_algorithms: Vec::new(),
        });
    }
    known
        .find(|one| *one.public_key_alg_id() == *key.algorithm)
        .and_then(|one| one.verify_signature(key.key, content, &signature.data).ok())
        .ok_or(CertificateError::BadSignature)
}

/// What a certificate or a revocation list says about the certificate of its issuer.
#[derive(Debug)]
pub(super) struct IssuerId {
    pub(super) name: Name,
    key_id: Option<Vec<u8>>,
    serial: Option<Vec<u8>>,
    /// The name of the issuer's own issuer.
    issued_by: Option<Name>,
}

impl IssuerId {
    pub(super) fn new(name: &X509Name<'_>, authority: Option<&AuthorityKeyIdentifier<'_>>) -> Self {
        let names = authority.and_then(|one| one.authority_cert_issuer.as_ref());
        IssuerId {
            name: Name::of(name),
            key_id: authority.and_then(|one| Some(one.key_identifier.as_ref()?.0.to_vec())),
            serial: authority.and_then(|one| Some(one.authority_cert_serial?.to_vec())),
            issued_by: names.into_iter().flatten().find_map(|name| match name {
                GeneralName::DirectoryName(name) => Some(Name::of(name)),
                _ => None,
            }),
        }
    }

    pub(super) fn of(certificate: &X509Certificate<'_>) -> Self {
        let authority = extension!(certificate, AuthorityKeyIdentifier);
        IssuerId::new(certificate.issuer(), authority)
    }

    /// Reports whether both may mean the same issuer.
    pub(super) fn agrees_with(&self, other: &IssuerId) -> bool {
        let keys = self.key_id.as_ref().zip(other.key_id.as_ref());
        self.name == other.name && keys.is_none_or(|(one, other)| one == other)
    }

    /// Reports whether nothing of it rules `issuer` out.
    pub(super) fn fits(&self, issuer: &X509Certificate<'_>) -> bool {
        let is =
            |said: &Option<Vec<u8>>, real: &[u8]| said.as_ref().is_none_or(|said| said == real);
        self.name == Name::of(issuer.subject())
            && extension!(issuer, SubjectKeyIdentifier).is_none_or(|id| is(&self.key_id, id.0))
            && is(&self.serial, issuer.raw_serial())
            && (self.issued_by.as_ref()).is_none_or(|said| *said == Name::of(issuer.issuer()))
    }
}

/// Reports whether a certificate names itself as its issuer. As in OpenSSL, the signature is not verified: that of a trusted root
/// proves nothing, and old roots have one with SHA-1.
pub(super) fn is_root(certificate: &X509Certificate<'_>) -> bool {
    // The identifiers of RSA's keys and signatures begin with the same five bytes, and so do those of ECDSA and of Ed25519.
    let [key, signature] = [
        &certificate.public_key().algorithm,
        &certificate.signature_algorithm,
    ]
    .map(|one| one.algorithm.as_bytes().iter().take(5));
    key.eq(signature) && IssuerId::of(certificate).fits(certificate)
}

/// Reports whether a certificate has the name of its issuer, as that for a new key of a CA has.
pub(super) fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    Name::of(certificate.subject()) == Name::of(certificate.issuer())
}

/// Returns the subject alternative names.
pub(super) fn alternative_names<'c>(certificate: &'c X509Certificate<'_>) -> &'c [GeneralName<'c>] {
    extension!(certificate, SubjectAlternativeName).map_or(&[], |names| &names.general_names)
}

/// Returns the common name of a certificate if it stands in for the subject alternative names. By libpq's rule, it does if none of
/// those is of the kind of `name`, a DNS name or an IP address.
pub(super) fn common_name(
    certificate: &X509Certificate<'_>,
    name: &ServerName<'_>,
) -> Option<String> {
    let is_of_kind = |alternative: &GeneralName<'_>| match alternative {
        GeneralName::DNSName(_) => matches!(name, ServerName::DnsName(_)),
        GeneralName::IPAddress(_) => matches!(name, ServerName::IpAddress(_)),
        GeneralName::Invalid(..) => true,
        _ => false,
    };
    if alternative_names(certificate).iter().any(is_of_kind) {
        return None;
    }
    let first = certificate.subject().iter_common_name().next()?;
    first.as_str().ok().map(str::to_owned)
}

/// Reports whether a common name is that of `name`. A leading `*.` stands for one label of a DNS name.
pub(super) fn matches(common_name: &str, name: &ServerName<'_>) -> bool {
    let text = name.to_str();
    match (common_name.strip_prefix("*."), name) {
        (Some(domain), ServerName::DnsName(_)) => text
            .split_once('.')
            .is_some_and(|(_, rest)| !domain.is_empty() && rest.eq_ignore_ascii_case(domain)),
        _ => text.eq_ignore_ascii_case(common_name),
    }
}

/// Returns the channel binding `tls-server-end-point` of a certificate (RFC 5929, section 4): its hash, by the algorithm of its
/// signature, with SHA-256 in place of MD5 and SHA-1.
///
/// Returns `None` if the signature has no hash of its own, or if the peer cannot have proved that it holds the key.
pub(super) fn channel_binding_data(certificate: &[u8]) -> Option<Vec<u8>> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let algorithm = signature_hash(&parsed)?;
    let is_proved = PublicKey::in_parsed(&parsed)?.is_supported();
    is_proved.then(|| digest(algorithm, certificate).as_ref().to_vec())
}

fn signature_hash(certificate: &X509Certificate<'_>) -> Option<&'static Algorithm> {
    let signature = &certificate.signature_algorithm;
    // RSA-PSS names its hash among its parameters (RFC 8017, appendix A.2.3).
    let pss = match signature.algorithm == oid::OID_PKCS1_RSASSAPSS {
        true => Some(RsaSsaPssParams::try_from(signature.parameters.as_ref()?).ok()?),
        false => None,
    };
    let named = pss
        .as_ref()
        .map_or(&signature.algorithm, RsaSsaPssParams::hash_algorithm_oid);
    // RSA's signatures, those of ECDSA (RFC 5758, section 3.2), and the hashes themselves.
    match named.to_id_string().as_str() {
        "1.2.840.113549.1.1.4" | "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" | "1.3.14.3.2.26" => {
            Some(&SHA256)
        }
        "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" | "2.16.840.1.101.3.4.2.1" => Some(&SHA256),
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" | "2.16.840.1.101.3.4.2.2" => Some(&SHA384),
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" | "2.16.840.1.101.3.4.2.3" => Some(&SHA512),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_signature() {
        for (algorithm, length) in [
            (&rcgen::PKCS_ECDSA_P256_SHA256, Some(32)),
            (&rcgen::PKCS_ECDSA_P384_SHA384, Some(48)),
            (&rcgen::PKCS_ED25519, None),
        ] {
            let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
            let params = rcgen::CertificateParams::new(["db".to_owned()]).unwrap();
            let certificate = params.self_signed(&key).unwrap();
            let der = certificate.der();
            assert_eq!(channel_binding_data(der).map(|hash| hash.len()), length);
            for cut in 0..der.len() {
                assert_eq!(channel_binding_data(&der[..cut]), None, "{cut}");
            }
        }
    }

    #[test]
    fn a_star_stands_for_one_label() {
        for (common_name, name, expected) in [
            ("DB.example", "db.example", true),
            ("*.example", "db.example", true),
            ("*.example", "a.db.example", false),
            ("*.example", "example", false),
            ("d*.example", "db.example", false),
            ("*", "db", false),
            ("db.example\0.other", "db.example", false),
            ("10.0.0.1", "10.0.0.1", true),
            ("*.0.0.1", "10.0.0.1", false),
        ] {
            let name = ServerName::try_from(name).unwrap();
            assert_eq!(matches(common_name, &name), expected, "{common_name}");
        }
    }
}
