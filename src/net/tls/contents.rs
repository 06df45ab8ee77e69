//! What a CA file trusts and revokes, as people and other nodes are told.

use std::path::Path;
use std::sync::Arc;

use ring::digest::{SHA256, digest};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Name;

use crate::error::Result;
use crate::net::tls::certificate::{alternative_names, extension, parse};
use crate::net::tls::pem::Source;
use crate::net::tls::revocation::RevocationList;
use crate::net::tls::role;

/// The kind of a section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A CA, or a certificate that is trusted by itself.
    Trusted,
    /// The issuer of `quorate certificates --role`.
    RoleIssuer,
    /// A certificate whose key is refused.
    Revoked,
    /// A revocation list of RFC 5280.
    List,
}

impl Kind {
    pub(crate) const ALL: [Kind; 4] = [Kind::Trusted, Kind::RoleIssuer, Kind::Revoked, Kind::List];

    /// Returns the words that stand before the name of such a section.
    pub fn words(self) -> &'static str {
        match self {
            Kind::Trusted => "the CA",
            Kind::RoleIssuer => "the issuer of roles",
            Kind::Revoked => "the revocation of",
            Kind::List => "the revocation list of",
        }
    }
}

/// The CA file that a node goes by.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trust {
    /// Its sections.
    pub entries: Arc<[Entry]>,
    /// Why the node cannot use its TLS files as they are now.
    pub failure: Option<String>,
}

/// A section of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// What it is.
    pub kind: Kind,
    /// The common name of the certificate, or that of the issuer of a list.
    pub name: String,
    /// The common name of its issuer.
    pub issuer: String,
    /// The first 16 digits of the SHA-256 of its content. For a list, that is what it revokes, and it has none if that is nothing.
    pub fingerprint: String,
    /// When it was issued and when it expires, in seconds since 1970.
    pub dates: (i64, i64),
    /// Why it does not do what the operator may expect, and the cure.
    pub fault: Option<(String, String)>,
}

impl Entry {
    /// Names it within a sentence.
    pub fn title(&self) -> String {
        format!("{} \"{}\"", self.kind.words(), self.name)
    }

    fn of(kind: Kind, certificate: &X509Certificate<'_>) -> Entry {
        let dates = certificate.validity();
        Entry {
            kind,
            name: name_in(certificate.subject()),
            issuer: name_in(certificate.issuer()),
            fingerprint: fingerprint(certificate.as_raw()),
            dates: (dates.not_before.timestamp(), dates.not_after.timestamp()),
            fault: None,
        }
    }

    fn of_list(der: &[u8]) -> Entry {
        let list = RevocationList::parse(der);
        let problem = match &list {
            None => Some("it is broken"),
            Some(list) if !list.is_understood => Some(
                "it is a delta or indirect list, is for some reasons only, or has an unknown critical extension",
            ),
            Some(_) => None,
        };
        let name = list.as_ref().map_or("?", |list| &list.issuer_name);
        let cure = "replace it by a complete list";
        Entry {
            kind: Kind::List,
            name: name.into(),
            issuer: name.into(),
            fingerprint: match list
                .as_ref()
                .filter(|_| problem.is_none())
                .map(RevocationList::content)
            {
                Some(serials) if serials.is_empty() => String::new(),
                Some(serials) => fingerprint(&[name.as_bytes(), &serials].concat()),
                None => fingerprint(der),
            },
            dates: list.as_ref().map_or((0, 0), |list| (list.begin, list.end)),
            fault: problem
                .map(|problem| (format!("is not honoured, since {problem}"), cure.into())),
        }
    }
}

/// Returns the common name, or else the whole name.
pub fn name_in(name: &X509Name<'_>) -> String {
    let common = name.iter_common_name().find_map(|one| one.as_str().ok());
    common.map_or_else(|| name.to_string(), str::to_owned)
}

fn fingerprint(bytes: &[u8]) -> String {
    let sum = digest(&SHA256, bytes);
    let digits = sum.as_ref()[..8].iter().map(|byte| format!("{byte:02x}"));
    digits.collect()
}

/// Returns a text that two files share if they have the same sections, in any order.
pub fn digest_of(entries: &[Entry]) -> String {
    let line = |entry: &Entry| format!("{} {}\n", entry.kind as u8, entry.fingerprint);
    let lines: std::collections::BTreeSet<_> = entries.iter().map(line).collect();
    fingerprint(lines.into_iter().collect::<String>().as_bytes())
}

/// Reports whether a certificate is an issuer that `quorate certificates --role` has made.
pub fn is_role_issuer(certificate: &X509Certificate<'_>) -> bool {
    !certificate.is_ca()
        && extension!(certificate, KeyUsage).is_some_and(|usage| usage.key_cert_sign())
        && extension!(certificate, ExtendedKeyUsage).is_some_and(role::is_among)
}

/// Returns the name of the CA of `quorate certificates` whose nodes have this DNS name.
pub fn ca_of(cluster: &str) -> String {
    format!("{cluster} CA")
}

/// Reports whether `quorate certificates` gives an issuer such a name. No other CA stands above it.
pub fn is_made_by_us(issuer: &str) -> bool {
    let parts = issuer
        .strip_prefix("quorate-")
        .and_then(|rest| rest.split_at_checked(8));
    parts.is_some_and(|(mark, kind)| {
        u32::from_str_radix(mark, 16).is_ok() && matches!(kind, " CA" | " roles")
    })
}

/// Reads the sections of a file: its certificates in their order, and then what it revokes.
pub fn read(path: &Path) -> Result<Vec<Entry>> {
    of(&Source::file(path.to_owned()))
}

pub(super) fn of(source: &Source) -> Result<Vec<Entry>> {
    let (trusted, revoked) = (source.certificates("ca")?, source.revoked("ca")?);
    let broken = || source.error("ca", "has a broken certificate");
    let trusted: Option<Vec<_>> = trusted.iter().map(|der| parse(der)).collect();
    let trusted = trusted.ok_or_else(broken)?;
    let mut entries = Vec::new();
    for (place, certificate) in trusted.iter().enumerate() {
        let kind = match is_role_issuer(certificate) {
            true => Kind::RoleIssuer,
            false => Kind::Trusted,
        };
        let fault = (kind == Kind::RoleIssuer && is_left_over(&trusted, place)).then(|| {
            let cure = format!(
                "remove certificate number {} of the file on each node, after you have issued anew those that are still needed",
                place + 1
            );
            let text = "seems to be left over from an earlier CA or roles.key, and its certificates are still accepted";
            (text.into(), cure)
        });
        entries.push(Entry {
            fault,
            ..Entry::of(kind, certificate)
        });
    }
    for der in &revoked {
        entries.push(Entry::of(Kind::Revoked, &parse(der).ok_or_else(broken)?));
    }
    let lists = source.revocation_lists("ca")?;
    entries.extend(lists.iter().map(|der| Entry::of_list(der)));
    if let Some(line) = source.unread_line("ca")? {
        let fault = format!(
            "is not honoured, since line {line} is neither a comment nor in a section of PEM that a node knows"
        );
        let cure = "give it as CERTIFICATE or X509 CRL, from the beginning of a line (openssl crl -inform der converts DER), or remove it";
        entries.push(Entry {
            fault: Some((fault, cure.into())),
            ..Entry::of_list(&[])
        });
    }
    Ok(entries)
}

/// An issuer of roles names its CA. One of quorate 0.5 does not, and was appended right behind it.
fn is_left_over(trusted: &[X509Certificate<'_>], place: usize) -> bool {
    let issuer = &trusted[place];
    let names = alternative_names(issuer);
    let [GeneralName::DNSName(cluster)] = names else {
        let before = trusted[..place].iter().rfind(|one| *one != issuer);
        return before.is_none_or(is_role_issuer);
    };
    let is_successor = |(at, other): (usize, &X509Certificate<'_>)| {
        is_role_issuer(other)
            && alternative_names(other) == names
            && other.public_key() != issuer.public_key()
            && (other.validity().not_before, at) > (issuer.validity().not_before, place)
    };
    let is_its_ca = |one: &X509Certificate<'_>| name_in(one.subject()) == ca_of(cluster);
    !trusted.iter().any(is_its_ca) || trusted.iter().enumerate().any(is_successor)
}
