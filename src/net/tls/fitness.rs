//! Whether each certificate of a chain is fit for its place: its dates, its extensions, and what it may be used for (RFC 5280,
//! section 6.1). A trusted certificate is checked like any other, as in OpenSSL and in Go.

use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ExtendedKeyUsage, KeyUsage, NSCertType};
use x509_parser::x509::X509Version;

use crate::net::tls::certificate::{extension, is_root, is_self_issued};
use crate::net::tls::failure::{date, unfit};
use crate::net::tls::role;

/// The extensions that the checks read: the key identifiers, the usages, the alternative names, the basic and the name
/// constraints, the distribution points, and Netscape's type.
const READ: [&str; 9] = [
    "2.5.29.14",
    "2.5.29.35",
    "2.5.29.15",
    "2.5.29.37",
    "2.5.29.17",
    "2.5.29.19",
    "2.5.29.30",
    "2.5.29.31",
    "2.16.840.1.113730.1.1",
];
/// The key identifiers, which must not be critical.
const NEVER_CRITICAL: [&str; 2] = ["2.5.29.14", "2.5.29.35"];
/// The extensions about policies. They may be critical, and have no effect, since no policy is asked for.
const POLICIES: [&str; 4] = ["2.5.29.32", "2.5.29.33", "2.5.29.36", "2.5.29.54"];
/// The extensions that limit a certificate in a way that is not checked, critical or not: those of a proxy (RFC 3820), and of
/// delegated addresses and AS numbers (RFC 3779).
const REFUSED: [&str; 3] = [
    "1.3.6.1.5.5.7.1.14",
    "1.3.6.1.5.5.7.1.7",
    "1.3.6.1.5.5.7.1.8",
];

/// The side of the connection that presents the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Server,
    Client,
    /// A client whose certificate has a role.
    Role,
}

/// Checks a chain, which begins with the peer's certificate.
pub(super) fn check(
    chain: &[X509Certificate<'_>],
    purpose: Purpose,
    follows_libpq: bool,
    now: UnixTime,
) -> Result<(), CertificateError> {
    // The CAs so far, without those that have only changed their key.
    let mut below = 0;
    for (index, certificate) in chain.iter().enumerate() {
        check_dates(certificate, now)?;
        check_extensions(certificate)?;
        let is_meant = |usage: &ExtendedKeyUsage<'_>| match purpose {
            // Go takes `anyExtendedKeyUsage` at its word, and OpenSSL does not.
            _ if usage.any && index > 0 && !follows_libpq => true,
            Purpose::Server => usage.server_auth,
            Purpose::Client => usage.client_auth,
            Purpose::Role => role::is_among(usage),
        };
        if !extension!(certificate, ExtendedKeyUsage).is_none_or(is_meant) {
            return Err(unfit(
                certificate,
                match purpose {
                    Purpose::Server => {
                        "is not for servers: issue it with the extended key usage serverAuth"
                    }
                    Purpose::Client => {
                        "is not for clients: issue it with the extended key usage clientAuth"
                    }
                    Purpose::Role => "is not for roles: issue it with their extended key usage",
                },
            ));
        }
        if index == 0 {
            check_own_usage(certificate, purpose)?;
            continue;
        }
        check_issuer(certificate, index + 1 == chain.len(), below)?;
        below += u32::from(!is_self_issued(certificate));
    }
    Ok(())
}

/// Reports whether a certificate insists on a policy, which no check here enforces.
pub(super) fn has_critical_policy(certificate: &X509Certificate<'_>) -> bool {
    let mut critical = certificate.extensions().iter().filter(|one| one.critical);
    critical.any(|one| POLICIES.contains(&&*one.oid.to_id_string()))
}

pub(super) fn check_dates(
    certificate: &X509Certificate<'_>,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let (begin, end) = dates(certificate);
    let problem = match now.as_secs().cast_signed() {
        now if now < begin => format!(
            "is not valid before {}: correct this machine's clock, or its issuer's",
            date(begin)
        ),
        now if now > end => format!(
            "expired on {}: replace it, or correct this machine's clock",
            date(end)
        ),
        _ => return Ok(()),
    };
    Err(unfit(certificate, problem))
}

/// Same as [`check_dates`] for the peer's own certificate, with errors from which the peer learns the cause.
pub(super) fn check_own_dates(
    own: &X509Certificate<'_>,
    time: UnixTime,
) -> Result<(), CertificateError> {
    let unix = |seconds: i64| {
        UnixTime::since_unix_epoch(Duration::from_secs(seconds.max(0).cast_unsigned()))
    };
    let (begin, end) = dates(own);
    match (unix(begin), unix(end)) {
        (_, not_after) if time > not_after => {
            Err(CertificateError::ExpiredContext { time, not_after })
        }
        (not_before, _) if time < not_before => {
            Err(CertificateError::NotValidYetContext { time, not_before })
        }
        _ => Ok(()),
    }
}

fn dates(certificate: &X509Certificate<'_>) -> (i64, i64) {
    let validity = certificate.validity();
    (
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    )
}

/// Checks that no extension is passed over that must not be.
pub(super) fn check_extensions(certificate: &X509Certificate<'_>) -> Result<(), CertificateError> {
    for one in certificate.extensions() {
        let id = one.oid.to_id_string();
        let is_in = |list: &[&str]| list.contains(&id.as_str());
        let may_be_critical = is_in(&READ) && !is_in(&NEVER_CRITICAL) || is_in(&POLICIES);
        let problem = if is_in(&REFUSED) || one.critical && !may_be_critical {
            "is not supported"
        } else if is_in(&READ) && one.parsed_extension().error().is_some() {
            "is malformed"
        } else if is_in(&READ) && certificate.get_extension_unique(&one.oid).is_err() {
            "appears twice"
        } else {
            continue;
        };
        let problem = format!("has the extension {id}, which {problem}: issue it without that");
        return Err(unfit(certificate, problem));
    }
    Ok(())
}

fn check_own_usage(own: &X509Certificate<'_>, purpose: Purpose) -> Result<(), CertificateError> {
    let is_server = purpose == Purpose::Server;
    let is_for_tls = |usage: &KeyUsage| {
        usage.digital_signature() || usage.key_agreement() || is_server && usage.key_encipherment()
    };
    if !extension!(own, KeyUsage).is_none_or(is_for_tls) {
        return Err(unfit(
            own,
            "is not for tls: issue it with the key usage digitalSignature",
        ));
    }
    let is_meant = |kind: &NSCertType| {
        if is_server {
            kind.ssl_server()
        } else {
            kind.ssl_client()
        }
    };
    if !extension!(own, NSCertType).is_none_or(is_meant) {
        return Err(unfit(
            own,
            "has an nsCertType for another use: issue it without one",
        ));
    }
    Ok(())
}

/// Checks a certificate that has signed another, with `below` CAs between it and the peer's.
fn check_issuer(
    issuer: &X509Certificate<'_>,
    is_last: bool,
    below: u32,
) -> Result<(), CertificateError> {
    let usage = extension!(issuer, KeyUsage);
    let basic = extension!(issuer, BasicConstraints);
    // The last may be older than basic constraints, and show in another way that it is a CA.
    let is_old_ca = || {
        issuer.version() == X509Version::V1 && is_root(issuer)
            || usage.is_some()
            || extension!(issuer, NSCertType).is_some_and(NSCertType::ssl_ca)
    };
    let problem = if !basic.map_or_else(|| is_last && is_old_ca(), |basic| basic.ca) {
        "has signed another certificate, but is no ca: issue it with the basic constraint CA:TRUE"
    } else if !usage.is_none_or(KeyUsage::key_cert_sign) {
        "may not sign certificates: issue it with the key usage keyCertSign"
    } else if basic
        .and_then(|basic| basic.path_len_constraint)
        .is_some_and(|most| below > most)
    {
        "has more intermediate certificates below it than its pathlen allows: shorten the chain"
    } else {
        return Ok(());
    };
    Err(unfit(issuer, problem))
}
