//! Certificate revocation lists (RFC 5280, section 5), with libpq's rule: once there is any, every certificate of a chain needs a
//! current list of its issuer, the root too. For dqlite, a list in the CA file only refuses what it names, so that a cluster
//! does not stop when one expires.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{
    DistributionPointName, GeneralName, IssuingDistributionPoint, KeyUsage, ParsedExtension,
    X509Extension,
};
use x509_parser::oid_registry::{
    OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT,
};
use x509_parser::revocation_list::CertificateRevocationList;

use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::certificate::{
    IssuerId, extension, is_root, is_self_issued, parse, verify_signature,
};
use crate::net::tls::contents::name_in;
use crate::net::tls::failure::{date, unfit};
use crate::net::tls::fitness::has_critical_policy;
use crate::net::tls::pem::Source;

/// The name of a list in errors.
const WHAT: &str = "revocation list (sslcrl)";

/// Where the lists are.
#[derive(Debug, Clone, Default)]
pub(crate) struct RevocationFiles {
    /// The option `sslcrl`.
    pub(crate) file: Option<PathBuf>,
    /// The option `sslcrldir`.
    pub(crate) directory: Option<PathBuf>,
    /// The file in the home directory. It is used if it exists, neither option is set, and the CA is a file.
    pub(crate) default: Option<PathBuf>,
}

impl RevocationFiles {
    /// Returns the name of an option that is set.
    pub(super) fn option(&self) -> Option<&'static str> {
        let directory = self.directory.as_ref().map(|_| "sslcrldir");
        self.file.as_ref().map(|_| "sslcrl").or(directory)
    }

    /// Returns the paths on which the lists depend.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        let listed = self
            .directory
            .iter()
            .flat_map(|path| lists_in(path))
            .flatten();
        let named = [&self.file, &self.default].into_iter().flatten().cloned();
        named.chain(listed).collect()
    }

    /// Reads the lists, and those in the file of the CA with them. Returns `None` if revocation is not to be checked.
    ///
    /// # Errors
    ///
    /// A file cannot be read, or has no list. libpq would go on without the check.
    pub(super) fn read(&self, ca: Option<&Source>) -> Result<Option<Vec<RevocationList>>> {
        let applies = self.option().is_none() && ca.and_then(Source::path).is_some();
        let default = self.default.iter().filter(|path| applies && path.exists());
        let mut files: Vec<_> = self.file.iter().chain(default).cloned().collect();
        if let Some(directory) = &self.directory {
            let fault = |problem: &str| {
                let text = format!(
                    "the directory `{}` (sslcrldir) {problem}",
                    directory.display()
                );
                Error::new(ErrorKind::Tls, text)
            };
            files.extend(
                lists_in(directory).map_err(|error| fault(&format!("cannot be read: {error}")))?,
            );
            if files.is_empty() {
                return Err(fault(
                    "has no revocation list under its hash: run `openssl rehash` on it",
                ));
            }
        }
        if files.is_empty() {
            return Ok(None);
        }
        let mut lists = ca.map_or(Ok(Vec::new()), |ca| lists_of(ca, "ca"))?;
        for source in files.into_iter().map(Source::file) {
            let found = lists_of(&source, WHAT)?;
            if found.is_empty() {
                let problem = "contains no `BEGIN X509 CRL` section: give a list in PEM (`openssl crl -inform der` converts DER)";
                return Err(source.error(WHAT, problem));
            }
            lists.extend(found);
        }
        Ok(Some(lists))
    }
}

/// Returns the files of a directory that are named as `openssl rehash` names a list: `1a2b3c4d.r0`.
fn lists_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let is_list = |name: &str| {
        name.split_once(".r").is_some_and(|(hash, number)| {
            hash.len() == 8
                && u32::from_str_radix(hash, 16).is_ok()
                && number.parse::<u32>().is_ok()
        })
    };
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_list) {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn lists_of(source: &Source, what: &str) -> Result<Vec<RevocationList>> {
    let broken = || source.error(what, "has a broken revocation list: fetch it again");
    let lists = source.revocation_lists(what)?;
    lists
        .iter()
        .map(|der| RevocationList::parse(der).ok_or_else(broken))
        .collect()
}

/// What the checks need of a list. It is parsed once, since it may have megabytes.
#[derive(Debug)]
pub(super) struct RevocationList {
    der: Vec<u8>,
    issuer: IssuerId,
    pub(super) issuer_name: String,
    /// The key of its issuer, if that is known.
    signer: Option<Vec<u8>>,
    /// When it was issued, and when the next is due, in seconds since 1970.
    pub(super) begin: i64,
    pub(super) end: i64,
    serials: HashSet<Vec<u8>>,
    /// False if it has only changes or only some reasons, is for other issuers too, or has an unknown critical extension.
    pub(super) is_understood: bool,
    is_for_cas: bool,
    is_for_others: bool,
    /// If set, it is only for certificates that name one of these addresses.
    addresses: Option<Vec<Vec<u8>>>,
}

impl RevocationList {
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let (_, list) = CertificateRevocationList::from_der(der).ok()?;
        let scope = extension!(list, IssuingDistributionPoint);
        let is_understood = |one: &X509Extension<'_>| match one.parsed_extension() {
            ParsedExtension::IssuingDistributionPoint(scope) => {
                is_read_whole(scope, one.value)
                    && !scope.indirect_crl
                    && !scope.only_contains_attribute_certs
                    && scope.only_some_reasons.is_none()
            }
            ParsedExtension::AuthorityKeyIdentifier(_) => true,
            _ => {
                !one.critical
                    && ![
                        OID_X509_EXT_DELTA_CRL_INDICATOR,
                        OID_X509_EXT_ISSUER_DISTRIBUTION_POINT,
                    ]
                    .contains(&one.oid)
            }
        };
        let entries = || list.iter_revoked_certificates();
        Some(RevocationList {
            der: der.to_vec(),
            issuer: IssuerId::new(list.issuer(), extension!(list, AuthorityKeyIdentifier)),
            issuer_name: name_in(list.issuer()),
            signer: None,
            begin: list.last_update().timestamp(),
            end: list.next_update().map_or(i64::MAX, |time| time.timestamp()),
            serials: entries().map(|entry| entry.raw_serial().to_vec()).collect(),
            is_understood: list.extensions().iter().all(is_understood)
                && !entries()
                    .flat_map(|entry| entry.extensions())
                    .any(|one| one.critical),
            is_for_cas: !scope.is_some_and(|scope| scope.only_contains_user_certs),
            is_for_others: !scope.is_some_and(|scope| scope.only_contains_ca_certs),
            addresses: scope.and_then(|scope| Some(addresses(scope.distribution_point.as_ref()?))),
        })
    }

    /// Notes which of the trusted certificates has signed it. A CA that is renewed may keep its name, and count from the start.
    pub(super) fn with_signer<'a>(mut self, trusted: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut named = trusted
            .filter_map(parse)
            .filter(|one| self.issuer.fits(one));
        let signer = named.find(|one| verify_signature(&self.der, one).is_ok());
        self.signer = signer.map(|one| one.public_key().raw.to_vec());
        self
    }

    /// For a list in the CA file, which is trusted as the rest of that is, whatever its dates and its signature.
    pub(super) fn names(
        &self,
        certificate: &X509Certificate<'_>,
        issuer: Option<&X509Certificate<'_>>,
    ) -> bool {
        let keys = self.signer.as_ref().zip(issuer);
        self.is_understood
            && self.serials.contains(certificate.raw_serial())
            && self.issuer.agrees_with(&IssuerId::of(certificate))
            && keys.is_none_or(|(signer, issuer)| signer == issuer.public_key().raw)
    }

    /// Returns the serial numbers in their order, each behind its length.
    pub(super) fn content(&self) -> Vec<u8> {
        let serials: BTreeSet<_> = self.serials.iter().collect();
        let framed = |serial: &Vec<u8>| [&serial.len().to_le_bytes()[..2], serial].concat();
        serials.into_iter().flat_map(framed).collect()
    }

    fn covers(&self, certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
        let points = extension!(certificate, CRLDistributionPoints).into_iter();
        let points = points.flat_map(|all| &all.points);
        let whole = points.filter(|point| point.reasons.is_none() && point.crl_issuer.is_none());
        let mut named = whole
            .filter_map(|point| point.distribution_point.as_ref())
            .flat_map(addresses);
        self.is_understood
            && self.issuer.fits(issuer)
            && if certificate.is_ca() {
                self.is_for_cas
            } else {
                self.is_for_others
            }
            && self
                .addresses
                .as_ref()
                .is_none_or(|own| named.any(|address| own.contains(&address)))
    }
}

/// Reports whether each limit in the extension `der` is in `scope`. x509-parser stops without an error at a field that it cannot read,
/// such as a name relative to the issuer, and the list would then count for all certificates.
fn is_read_whole(scope: &IssuingDistributionPoint<'_>, der: &[u8]) -> bool {
    let Ok((_, Any { data: mut rest, .. })) = Any::from_der(der) else {
        return false;
    };
    while let Ok((after, field)) = Any::from_der(rest) {
        let is_false = field.data == [0];
        let is_read = match field.tag().0 {
            0 => scope.distribution_point.is_some(),
            1 => is_false || scope.only_contains_user_certs,
            2 => is_false || scope.only_contains_ca_certs,
            4 | 5 => is_false,
            _ => false,
        };
        if !is_read {
            return false;
        }
        rest = after;
    }
    rest.is_empty()
}

/// Returns the URIs and the directory names of a distribution point.
fn addresses(point: &DistributionPointName<'_>) -> Vec<Vec<u8>> {
    let DistributionPointName::FullName(names) = point else {
        return Vec::new();
    };
    let address = |name: &GeneralName<'_>| match name {
        GeneralName::URI(address) => Some(address.as_bytes().to_vec()),
        GeneralName::DirectoryName(name) => Some(name.as_raw().to_vec()),
        _ => None,
    };
    names.iter().filter_map(address).collect()
}

/// Checks a chain, which begins with the peer's certificate, against the newest current list of each issuer.
pub(super) fn check(
    chain: &[X509Certificate<'_>],
    lists: &[RevocationList],
    now: UnixTime,
) -> Result<(), CertificateError> {
    let now = now.as_secs().cast_signed();
    let is_current = |list: &&RevocationList| (list.begin..list.end).contains(&now);
    let root = chain.last().filter(|last| is_root(last));
    let links = chain.iter().zip(chain.iter().skip(1).chain(root));
    for (index, (certificate, issuer)) in links.enumerate() {
        // A CA that has changed its key may sign its lists with the other one, which stands above it in the chain.
        let above = chain
            .iter()
            .skip(index + 1)
            .zip(chain.iter().skip(index + 2));
        let other_keys =
            above.map_while(|(one, its_issuer)| is_self_issued(one).then_some(its_issuer));
        // As in `chain`, that leniency is not for a chain whose policies would have to be enforced.
        let other_keys = other_keys.filter(|_| !chain.iter().any(has_critical_policy));
        let has_list = |signer: &&X509Certificate<'_>| {
            lists.iter().any(|list| list.covers(certificate, signer))
        };
        let issuer = [issuer]
            .into_iter()
            .chain(other_keys)
            .find(has_list)
            .unwrap_or(issuer);
        let covering = || lists.iter().filter(|list| list.covers(certificate, issuer));
        let Some(newest) = covering().filter(is_current).map(|list| list.begin).max() else {
            let problem = match covering().max_by_key(|list| list.begin) {
                None => "has no complete revocation list: add one to sslcrl or ~/.postgresql/root.crl, which must contain a \
                    list from each ca in the chain".to_owned(),
                Some(list) if now < list.begin => format!("has a revocation list that is not valid before {}: correct this machine's clock", date(list.begin)),
                Some(list) => format!("has a revocation list that expired on {}: fetch a new one", date(list.end)),
            };
            return Err(unfit(issuer, problem));
        };
        if !extension!(issuer, KeyUsage).is_none_or(KeyUsage::crl_sign) {
            return Err(unfit(
                issuer,
                "may not sign revocation lists: issue it with the key usage cRLSign",
            ));
        }
        for list in covering()
            .filter(is_current)
            .filter(|list| list.begin == newest)
        {
            if verify_signature(&list.der, issuer).is_err() {
                let problem = "has not signed the revocation list with its name, or not with SHA-256 or better: fetch it again";
                return Err(unfit(issuer, problem));
            }
            if list.serials.contains(certificate.raw_serial()) {
                return Err(unfit(certificate, "is revoked: have a new one issued"));
            }
        }
    }
    Ok(())
}
