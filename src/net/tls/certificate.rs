//! What this library reads in an X.509 certificate itself (RFC 5280, section 4.1), because webpki does not.

use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use rustls::pki_types::{CertificateDer, ServerName, alg_id};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use crate::net::tls::algorithms::SIGNATURES;

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OBJECT_IDENTIFIER: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
/// The explicit tag `[0]`: the version of a certificate, and the hash among the parameters of RSA-PSS.
const FIRST_FIELD: u8 = 0xa0;

/// The field `version` with the value for version 3.
const VERSION_3: [u8; 5] = [FIRST_FIELD, 3, INTEGER, 1, 2];

/// The sizes of an RSA modulus that ring verifies with, in bytes.
const RSA_SIZES: std::ops::RangeInclusive<usize> = 256..=1024;

/// The public key of a certificate of any version.
pub(super) struct PublicKey<'a> {
    /// The whole `SubjectPublicKeyInfo`.
    pub(super) info: &'a [u8],
    /// The content of its `AlgorithmIdentifier`.
    pub(super) algorithm: &'a [u8],
    pub(super) key: &'a [u8],
}

impl<'a> PublicKey<'a> {
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        let (certificate, _) = element(SEQUENCE, certificate)?;
        let (fields, _) = element(SEQUENCE, certificate)?;
        let fields = element(FIRST_FIELD, fields).map_or(fields, |(_, rest)| rest);
        // The serial number; the signature's algorithm, the issuer, the dates and the subject.
        let skipped = [INTEGER, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE];
        let mut skipped = skipped.into_iter();
        let fields = skipped.try_fold(fields, |rest, tag| Some(element(tag, rest)?.1))?;
        let (info, rest) = element(SEQUENCE, fields)?;
        let (algorithm, key) = element(SEQUENCE, info)?;
        Some(PublicKey {
            info: fields.strip_suffix(rest)?,
            algorithm,
            key: element(BIT_STRING, key)?.0.strip_prefix(&[0])?,
        })
    }

    /// Reports whether this library can verify a signature of the key.
    pub(super) fn is_supported(&self) -> bool {
        if self.algorithm == &*alg_id::RSA_ENCRYPTION {
            let modulus = element(SEQUENCE, self.key).and_then(|(key, _)| element(INTEGER, key));
            return modulus.is_some_and(|(modulus, _)| {
                RSA_SIZES.contains(&modulus.strip_prefix(&[0]).unwrap_or(modulus).len())
            });
        }
        let mut known = SIGNATURES.all.iter();
        known.any(|one| self.algorithm == &*one.public_key_alg_id())
    }
}

/// A certificate of version 1, rewritten as one of version 3 without extensions, which says the same. OpenSSL before 3.2 makes
/// version 1 unless extensions are asked for, as with the commands in PostgreSQL's manual; webpki reads only version 3.
#[derive(Debug)]
pub(super) struct Upgraded<'a> {
    /// It keeps the signature, which is therefore not that of its content.
    pub(super) certificate: CertificateDer<'static>,
    /// The content of `certificate`.
    pub(super) content: Vec<u8>,
    /// The original content, which the issuer has signed.
    pub(super) signed: &'a [u8],
}

impl<'a> Upgraded<'a> {
    /// Returns `None` unless the certificate is of version 1.
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        let (parts, []) = element(SEQUENCE, certificate)? else {
            return None;
        };
        let (fields, signature) = element(SEQUENCE, parts)?;
        // Version 1 has no field for the version, and none after the key.
        let all = [INTEGER, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE];
        let rest = all
            .into_iter()
            .try_fold(fields, |rest, tag| Some(element(tag, rest)?.1))?;
        if !rest.is_empty() {
            return None;
        }
        let content = sequence(&VERSION_3, fields);
        Some(Upgraded {
            certificate: sequence(&content, signature).into(),
            content,
            signed: parts.strip_suffix(signature)?,
        })
    }
}

/// Returns the common name of a certificate if it stands in for the subject alternative names. By libpq's rule, it does if none of
/// those is of the kind of `name`, a DNS name or an IP address.
pub(super) fn common_name(certificate: &[u8], name: &ServerName<'_>) -> Option<String> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    let alternatives = certificate.subject_alternative_name().ok()?;
    let mut alternatives = alternatives
        .iter()
        .flat_map(|names| &names.value.general_names);
    let is_of_kind = |alternative: &GeneralName<'_>| match alternative {
        GeneralName::DNSName(_) => matches!(name, ServerName::DnsName(_)),
        GeneralName::IPAddress(_) => matches!(name, ServerName::IpAddress(_)),
        GeneralName::Invalid(..) => true,
        _ => false,
    };
    if alternatives.any(is_of_kind) {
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

/// Reports whether a CA may issue certificates only for certain names. True if that cannot be read.
pub(super) fn has_name_constraints(certificate: &[u8]) -> bool {
    let parsed = parse_x509_certificate(certificate);
    !parsed.is_ok_and(|(_, certificate)| matches!(certificate.name_constraints(), Ok(None)))
}

/// Returns the channel binding `tls-server-end-point` of a certificate (RFC 5929, section 4): its hash, by the algorithm of its
/// signature, with SHA-256 in place of MD5 and SHA-1.
///
/// Returns `None` if the signature has no hash of its own, or if the peer cannot have proved that it holds the key.
pub(super) fn channel_binding_data(certificate: &[u8]) -> Option<Vec<u8>> {
    let algorithm = signature_hash(certificate)?;
    let is_proved = PublicKey::of(certificate)?.is_supported();
    is_proved.then(|| digest(algorithm, certificate).as_ref().to_vec())
}

/// Returns the hash algorithm of the signature. A certificate is a sequence of the signed content, the algorithm and the signature.
fn signature_hash(certificate: &[u8]) -> Option<&'static Algorithm> {
    let (certificate, _) = element(SEQUENCE, certificate)?;
    let (_, after) = element(SEQUENCE, certificate)?;
    let (algorithm, _) = element(SEQUENCE, after)?;
    let (identifier, parameters) = element(OBJECT_IDENTIFIER, algorithm)?;
    match identifier {
        // 1.2.840.113549.1.1: RSA with MD5, SHA-1, SHA-256, SHA-384 and SHA-512, and RSA-PSS (RFC 8017, appendix A.2).
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, hash] => match hash {
            4 | 5 | 11 => Some(&SHA256),
            12 => Some(&SHA384),
            13 => Some(&SHA512),
            10 => pss_hash(parameters),
            _ => None,
        },
        // 1.2.840.10045.4: ECDSA with SHA-1, SHA-256, SHA-384 and SHA-512 (RFC 5758, section 3.2).
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x01] => Some(&SHA256),
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, hash] => match hash {
            2 => Some(&SHA256),
            3 => Some(&SHA384),
            4 => Some(&SHA512),
            _ => None,
        },
        _ => None,
    }
}

/// Returns the hash among the parameters of RSA-PSS (RFC 8017, appendix A.2.3). Without one, it is SHA-1.
fn pss_hash(parameters: &[u8]) -> Option<&'static Algorithm> {
    let (parameters, _) = element(SEQUENCE, parameters)?;
    let Some((hash, _)) = element(FIRST_FIELD, parameters) else {
        return Some(&SHA256);
    };
    let (hash, _) = element(SEQUENCE, hash)?;
    // 2.16.840.1.101.3.4.2
    let (identifier, _) = element(OBJECT_IDENTIFIER, hash)?;
    match identifier.strip_prefix(&[0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02])? {
        [1] => Some(&SHA256),
        [2] => Some(&SHA384),
        [3] => Some(&SHA512),
        _ => None,
    }
}

/// Returns the content of the DER element with this tag at the start of `bytes`, and the bytes after it (X.690, section 8.1.3).
fn element(tag: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&[found, first], rest) = bytes.split_first_chunk::<2>()?;
    if found != tag {
        return None;
    }
    if first < 0x80 {
        return rest.split_at_checked(first.into());
    }
    let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
    if length.len() > 4 {
        return None;
    }
    let length = length
        .iter()
        .fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    rest.split_at_checked(length)
}

/// Encodes the DER sequence whose content is `first` and then `second`.
fn sequence(first: &[u8], second: &[u8]) -> Vec<u8> {
    let length = first.len() + second.len();
    let bytes = length.to_be_bytes();
    let bytes = &bytes[length.leading_zeros() as usize / 8..];
    let head = match u8::try_from(length) {
        Ok(short) if short < 0x80 => vec![SEQUENCE, short],
        _ => [&[SEQUENCE, 0x80 | bytes.len() as u8], bytes].concat(),
    };
    [&head, first, second].concat()
}

/// Reads bytes as a certificate in every way, and checks that an upgrade changes nothing else.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzz(data: &[u8]) {
    let name = ServerName::try_from("db.example").expect("a name");
    let key = |certificate| PublicKey::of(certificate).map(|key| (key.info, key.is_supported()));
    channel_binding_data(data);
    has_name_constraints(data);
    common_name(data, &name).map(|found| matches(&found, &name));
    if let Some(upgraded) = &Upgraded::of(data) {
        assert_eq!(key(&upgraded.certificate), key(data));
        assert!(Upgraded::of(&upgraded.certificate).is_none());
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
                assert_eq!(signature_hash(&der[..cut]), None, "{cut}");
            }
        }
    }

    #[test]
    fn a_sequence_of_any_length_is_read_back() {
        for length in (0..600).chain([65_535, 65_536]) {
            let content = vec![7; length];
            let encoded = sequence(&content[..length / 2], &content[length / 2..]);
            assert_eq!(element(SEQUENCE, &encoded), Some((&content[..], &[][..])));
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
