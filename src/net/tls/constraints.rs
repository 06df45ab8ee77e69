//! The name constraints of a CA (RFC 5280, section 4.2.1.10), where webpki does not apply them: to the names in a subject,
//! and in a chain that it cannot read.

use std::mem::discriminant;

use rustls::CertificateError;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::x509::AttributeTypeAndValue;

use crate::net::tls::certificate::{alternative_names, extension, is_self_issued};
use crate::net::tls::failure::unfit;
use crate::net::tls::names::Name;

pub(super) const VIOLATION: &str = "has a name that the name constraints of its ca do not allow: have it issued for other names, or by another ca";

/// Checks a chain, which begins with the peer's certificate. `is_validated` tells that webpki has checked the alternative names.
pub(super) fn check(
    chain: &[X509Certificate<'_>],
    is_validated: bool,
    reads_common_name: bool,
) -> Result<(), CertificateError> {
    // The constraints do not apply to a CA's certificate for its own new key.
    let named =
        (chain.iter().enumerate()).filter(|(index, one)| *index == 0 || !is_self_issued(one));
    for (index, certificate) in named {
        let (subject, alternatives) = (certificate.subject(), alternative_names(certificate));
        let is_dns = |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(_));
        let is_host = index == 0 && reads_common_name && !alternatives.iter().any(is_dns);
        let above = chain.iter().skip(index + 1);
        for limits in above.filter_map(|issuer| extension!(issuer, NameConstraints)) {
            let whole = [GeneralName::DirectoryName(subject.clone())];
            let has_subject = subject.iter_rdn().next().is_some();
            let mut names = alternatives
                .iter()
                .chain(whole.iter().filter(|_| has_subject));
            if !is_validated && !names.all(|name| allows_name(limits, name))
                || !texts(subject.iter_email())
                    .all(|one| one.is_some_and(|one| allows_address(limits, one)))
            {
                return Err(unfit(certificate, VIOLATION));
            }
            let mut common = texts(subject.iter_common_name());
            if is_host && !common.all(|one| one.is_some_and(|one| allows_common_name(limits, one)))
            {
                let problem = "has no subject alternative name that is a dns name, and a common name that the name constraints \
                               of its ca do not allow: have it issued for other names, or by another ca";
                return Err(unfit(certificate, problem));
            }
        }
    }
    Ok(())
}

fn texts<'c>(
    parts: impl Iterator<Item = &'c AttributeTypeAndValue<'c>>,
) -> impl Iterator<Item = Option<&'c str>> {
    parts.map(|part| part.as_str().ok())
}

/// A name of a kind that is not compared here is allowed only if no constraint is of its kind.
fn allows_name(limits: &NameConstraints<'_>, name: &GeneralName<'_>) -> bool {
    let mut all = bases(&limits.permitted_subtrees).chain(bases(&limits.excluded_subtrees));
    match name {
        GeneralName::DNSName(name) if !name.contains('*') => allows_host(limits, name),
        GeneralName::RFC822Name(address) => allows_address(limits, address),
        GeneralName::IPAddress(address) => allows_ip(limits, address),
        GeneralName::DirectoryName(name) => allows_distinguished_name(limits, &Name::of(name)),
        GeneralName::Invalid(..) => false,
        _ => !all.any(|base| {
            matches!(base, GeneralName::Invalid(..)) || discriminant(base) == discriminant(name)
        }),
    }
}

pub(super) fn limits_distinguished_names(issuer: &X509Certificate<'_>) -> bool {
    extension!(issuer, NameConstraints).is_some_and(|limits| {
        let mut all = bases(&limits.permitted_subtrees).chain(bases(&limits.excluded_subtrees));
        all.any(|base| matches!(base, GeneralName::DirectoryName(_)))
    })
}

fn allows_distinguished_name(limits: &NameConstraints<'_>, name: &Name) -> bool {
    // Another type of string must be no way around an exclusion.
    let is_unclear = |base: &GeneralName<'_>| match base {
        GeneralName::DirectoryName(base) => {
            name.has_other_type() || Name::of(base).has_other_type()
        }
        _ => false,
    };
    let mut all = bases(&limits.permitted_subtrees).chain(bases(&limits.excluded_subtrees));
    !all.any(|base| matches!(base, GeneralName::Invalid(..)))
        && !bases(&limits.excluded_subtrees).any(is_unclear)
        && allows(limits, |base| match base {
            GeneralName::DirectoryName(base) => Some(name.is_within(&Name::of(base))),
            _ => None,
        })
}

fn bases<'c>(
    subtrees: &'c Option<Vec<GeneralSubtree<'c>>>,
) -> impl Iterator<Item = &'c GeneralName<'c>> {
    subtrees.iter().flatten().map(|subtree| &subtree.base)
}

/// Reports whether a name is allowed. `is_within` compares it with a subtree, and returns `None` for one of another kind.
fn allows(
    limits: &NameConstraints<'_>,
    is_within: impl Fn(&GeneralName<'_>) -> Option<bool>,
) -> bool {
    let permitted: Vec<_> = bases(&limits.permitted_subtrees)
        .filter_map(&is_within)
        .collect();
    (permitted.is_empty() || permitted.contains(&true))
        && !bases(&limits.excluded_subtrees).any(|base| is_within(base) == Some(true))
}

/// As in OpenSSL, a common name is subject to the constraints if it has the form of a DNS name with several labels.
fn allows_common_name(limits: &NameConstraints<'_>, name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.trim_matches('-') == label
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if !name.contains('.') || !name.split('.').all(is_label) {
        return !name.contains('\0');
    }
    allows_host(limits, name)
}

fn allows_host(limits: &NameConstraints<'_>, name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    allows(limits, |base| {
        let GeneralName::DNSName(base) = base else {
            return None;
        };
        let start = name.strip_suffix(&base.to_ascii_lowercase());
        let is_open = base.is_empty() || base.starts_with('.');
        Some(start.is_some_and(|start| is_open || start.is_empty() || start.ends_with('.')))
    })
}

/// A subtree is an address followed by its mask.
fn allows_ip(limits: &NameConstraints<'_>, address: &[u8]) -> bool {
    allows(limits, |base| {
        let GeneralName::IPAddress(base) = base else {
            return None;
        };
        let (network, mask) = base.split_at(base.len() / 2);
        let mut bytes = address.iter().zip(network).zip(mask);
        Some(
            base.len() == 2 * address.len()
                && bytes.all(|((own, network), mask)| own & mask == network & mask),
        )
    })
}

/// A subtree is a mailbox, a host, or a domain if it begins with a dot.
fn allows_address(limits: &NameConstraints<'_>, address: &str) -> bool {
    let (user, host) = address.rsplit_once('@').unwrap_or_default();
    let host = host.to_ascii_lowercase();
    allows(limits, |base| {
        let GeneralName::RFC822Name(base) = base else {
            return None;
        };
        let (of_user, of_host) = base.rsplit_once('@').unwrap_or(("", base));
        let of_host = of_host.to_ascii_lowercase();
        let is_at_host = host == of_host || base.starts_with('.') && host.ends_with(&of_host);
        Some(is_at_host && (of_user.is_empty() || of_user == user))
    })
}
