//! Finds the chain from a peer's certificate to a trusted one, and has it checked.
//!
//! webpki validates the chain. That is not enough, so `fitness`, `constraints` and `revocation` check it as OpenSSL does:
//!
//! | webpki | what is added |
//! | --- | --- |
//! | reads only the name, the key and the name constraints of a trusted certificate, and no key usage | `fitness` |
//! | applies name constraints to alternative names alone | `constraints` |
//! | reads no revocation list of version 1, which `openssl ca` makes | `revocation` |
//! | reads no certificate of version 1, and takes none for a peer's that is marked as a CA | these have the three checks alone |
//! | compares names byte for byte, stops at a CA's other key, and refuses constraints on distinguished names | these too |
//!
//! OpenSSL before 3.2 makes version 1 with the commands of PostgreSQL's manual, and `openssl req -x509` marks a self-signed
//! certificate as a CA.
//!
//! Every signature is verified during the search. So a certificate that only has the issuer's name is passed over, where OpenSSL
//! would take it and fail: a CA may change its key and keep its name.

use std::slice;
use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Version;

use crate::net::tls::algorithms::SIGNATURES;
use crate::net::tls::certificate::{
    IssuerId, extension, is_root, is_self_issued, parse, verify_signature,
};
use crate::net::tls::constraints;
use crate::net::tls::failure::unfit;
use crate::net::tls::fitness::{self, Purpose};
use crate::net::tls::names::Name;
use crate::net::tls::revocation::{self, RevocationList};
use crate::net::tls::role::{self, Role};

/// The number of signatures that a search verifies. A peer may send certificates that all fit each other.
const MAX_SIGNATURES: u32 = 32;

type Verdict = Result<(), CertificateError>;

/// The certificates in which a chain may end, and the rules for it.
#[derive(Debug)]
pub(super) struct Trust {
    /// Each with its subject, as it is written and as it is compared. They are parsed when a chain names them: a system has hundreds.
    certificates: Vec<(Vec<u8>, Name, CertificateDer<'static>)>,
    follows_libpq: bool,
    /// If `None`, revocation is not checked.
    lists: Option<Vec<RevocationList>>,
    /// Those of the certificates that the CA file revokes. Anybody can give a certificate another valid signature, but no other key.
    pub(super) revoked_keys: Vec<Vec<u8>>,
    /// The lists in the CA file of a dqlite cluster.
    own_lists: Vec<RevocationList>,
}

impl Trust {
    pub(super) fn new(follows_libpq: bool, lists: Option<Vec<RevocationList>>) -> Self {
        Trust {
            certificates: Vec::new(),
            follows_libpq,
            lists,
            revoked_keys: Vec::new(),
            own_lists: Vec::new(),
        }
    }

    /// Adds a certificate. Returns false if it cannot be read.
    pub(super) fn add(&mut self, der: CertificateDer<'static>) -> bool {
        let Some(one) = parse(&der) else {
            return false;
        };
        let (subject, name) = (one.subject().as_raw().to_vec(), Name::of(one.subject()));
        self.certificates.push((subject, name, der));
        true
    }

    pub(super) fn subjects(&self) -> impl Iterator<Item = &[u8]> {
        self.certificates.iter().map(|(subject, ..)| &**subject)
    }

    fn contains(&self, certificate: &X509Certificate<'_>) -> bool {
        let mut all = self.certificates.iter();
        all.any(|(.., der)| **der == *certificate.as_raw())
    }

    pub(super) fn add_own_list(&mut self, list: RevocationList) {
        let list = list.with_signer(self.certificates.iter().map(|(.., der)| &**der));
        self.own_lists.push(list);
    }

    fn check_own_lists(&self, chain: &[X509Certificate<'_>]) -> Verdict {
        let is_named = |(place, one)| {
            let issuer = chain.get(place + 1).or(is_root(one).then_some(one));
            self.own_lists.iter().any(|list| list.names(one, issuer))
        };
        match !self.own_lists.is_empty() && chain.iter().enumerate().any(is_named) {
            true => Err(CertificateError::Revoked),
            false => Ok(()),
        }
    }

    /// Returns the verified chain, which begins with the peer's certificate. `sent` are the others that the peer has sent.
    pub(super) fn verify<'a>(
        &'a self,
        own: &'a CertificateDer<'_>,
        sent: &'a [CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<Vec<X509Certificate<'a>>, CertificateError> {
        let own = parse(own).ok_or(CertificateError::BadEncoding)?;
        fitness::check_own_dates(&own, now)?;
        if self
            .revoked_keys
            .iter()
            .any(|key| key == own.public_key().raw)
        {
            return Err(CertificateError::Revoked);
        }
        let purpose = match purpose {
            Purpose::Client if Role::of(&own)?.is_some() => Purpose::Role,
            other => other,
        };
        let is_for_roles = extension!(own, ExtendedKeyUsage).is_some_and(role::is_among);
        if !self.follows_libpq && own.is_ca() && self.contains(&own) && !is_for_roles {
            // The certificate that the nodes of a cluster share serves every purpose.
            fitness::check_extensions(&own)?;
            self.check_own_lists(slice::from_ref(&own))?;
            return Ok(vec![own]);
        }
        let mut search = Search {
            trust: self,
            sent: sent.iter().filter_map(|der| parse(der)).collect(),
            purpose,
            now,
            chain: vec![own.clone()],
            signatures_left: MAX_SIGNATURES,
        };
        search.extend(&own, false)?;
        Ok(search.chain)
    }

    /// Fails if no client would accept a node's own certificate, whichever CAs it trusts.
    pub(super) fn check_own(&self, own: &CertificateDer<'_>, now: UnixTime) -> Verdict {
        let own = parse(own).ok_or(CertificateError::BadEncoding)?;
        // A machine may start before its clock is set.
        let begin = u64::try_from(own.validity().not_before.timestamp()).unwrap_or(0);
        let now = now.max(UnixTime::since_unix_epoch(Duration::from_secs(begin)));
        match own.is_ca() && self.contains(&own) {
            true => fitness::check_dates(&own, now),
            false => fitness::check(slice::from_ref(&own), Purpose::Server, false, now),
        }
    }
}

/// The search for a chain.
struct Search<'a> {
    trust: &'a Trust,
    sent: Vec<X509Certificate<'a>>,
    purpose: Purpose,
    now: UnixTime,
    /// Each certificate is signed by the next.
    chain: Vec<X509Certificate<'a>>,
    signatures_left: u32,
}

impl<'a> Search<'a> {
    /// Completes the chain, which ends with `last`. `is_trusted` tells that `last` was taken from the trusted certificates.
    ///
    /// libpq goes on to a root, and tries no second issuer. go-dqlite stops at any trusted certificate, and tries all.
    fn extend(&mut self, last: &X509Certificate<'a>, is_trusted: bool) -> Verdict {
        let follows_libpq = self.trust.follows_libpq;
        if is_trusted && (!follows_libpq || is_root(last)) {
            return self.check();
        }
        let mut refusal = None;
        for (issuer, is_trusted) in self.issuers(last, is_trusted) {
            if issuer.as_raw() == last.as_raw() && is_trusted && is_root(last) {
                return self.check();
            }
            if self.chain.iter().any(|one| one.as_raw() == issuer.as_raw()) {
                continue;
            }
            if follows_libpq && is_root(last) && issuer.public_key() == last.public_key() {
                // Another edition of a root does not vouch for it.
                break;
            }
            let Some(left) = self.signatures_left.checked_sub(1) else {
                break;
            };
            self.signatures_left = left;
            if let Err(error) = verify_signature(last.as_raw(), &issuer) {
                refusal.get_or_insert(error);
                continue;
            }
            self.chain.push(issuer.clone());
            match self.extend(&issuer, is_trusted) {
                Ok(()) => return Ok(()),
                Err(error) if follows_libpq => return Err(error),
                Err(error) => refusal = Some(error),
            }
            self.chain.pop();
        }
        Err(match refusal {
            _ if self.chain.len() == 1 && verify_signature(last.as_raw(), last).is_ok() => unfit(
                last,
                "has an unknown issuer: if it is signed by itself, set the ca (sslrootcert) to it",
            ),
            Some(refusal) => refusal,
            None if is_trusted => unfit(
                last,
                "in the ca file (sslrootcert) is no root: add the certificates above it, up to the self-signed one",
            ),
            None => CertificateError::UnknownIssuer,
        })
    }

    /// Returns the certificates that may have signed `last`, and whether each is trusted. The order is OpenSSL's: trusted ones
    /// first, and of each group those within their dates. Only a trusted certificate can be the issuer of a trusted one.
    fn issuers(
        &self,
        last: &X509Certificate<'_>,
        is_trusted: bool,
    ) -> Vec<(X509Certificate<'a>, bool)> {
        let id = IssuerId::of(last);
        let named = self
            .trust
            .certificates
            .iter()
            .filter(|(_, name, _)| *name == id.name);
        let trusted = named.filter_map(|(.., der)| Some((parse(der)?, true)));
        let sent = self.sent.iter().filter(|one| !is_trusted && id.fits(one));
        let trusted = trusted.filter(|(one, _)| id.fits(one));
        let mut all: Vec<_> = trusted
            .chain(sent.map(|one| (one.clone(), false)))
            .collect();
        all.sort_by_key(|(one, is_trusted)| {
            (!is_trusted, fitness::check_dates(one, self.now).is_err())
        });
        all
    }

    /// Checks a complete chain.
    fn check(&self) -> Verdict {
        let (trust, chain) = (self.trust, &*self.chain);
        fitness::check(chain, self.purpose, trust.follows_libpq, self.now)?;
        let is_validated = self.validate()?;
        constraints::check(chain, is_validated, trust.follows_libpq)?;
        trust.check_own_lists(chain)?;
        match &trust.lists {
            Some(lists) => revocation::check(chain, lists, self.now),
            None => Ok(()),
        }
    }

    /// Has webpki validate the chain. Returns false for one that it cannot read.
    fn validate(&self) -> Result<bool, CertificateError> {
        let Some((own, issuers @ [_, ..])) = self.chain.split_first() else {
            return Ok(false);
        };
        let is_version_1 = own.version() == X509Version::V1 && own.extensions().is_empty();
        if is_version_1
            || own.is_ca() && self.trust.follows_libpq
            || !own.is_ca() && is_beyond_webpki(&self.chain)
        {
            return Ok(false);
        }
        // It needs the chain up to a trusted certificate, and up to the last one with name constraints.
        let trusted = issuers.iter().position(|one| self.trust.contains(one));
        let limited = issuers
            .iter()
            .rposition(|one| extension!(one, NameConstraints).is_some());
        let mut issuers: Vec<CertificateDer<'_>> =
            issuers.iter().map(|one| one.as_raw().into()).collect();
        issuers.truncate(trusted.max(limited).map_or(0, |index| index + 1));
        let (anchor, between) = issuers
            .split_last()
            .ok_or(CertificateError::UnknownIssuer)?;
        let usage = match self.purpose {
            Purpose::Server => KeyUsage::server_auth(),
            Purpose::Client => KeyUsage::client_auth(),
            Purpose::Role => KeyUsage::required_if_present(role::ID),
        };
        let validated = anchor_from_trusted_cert(anchor).and_then(|anchor| {
            let anchors = slice::from_ref(&anchor);
            EndEntityCert::try_from(&own.as_raw().into())?
                .verify_for_usage(
                    SIGNATURES.all,
                    anchors,
                    between,
                    self.now,
                    usage,
                    None,
                    None,
                )
                .map(|_| true)
        });
        validated.map_err(|error| match error {
            webpki::Error::CaUsedAsEndEntity => {
                unfit(own, "is marked as a ca: issue it with CA:FALSE")
            }
            webpki::Error::NameConstraintViolation => unfit(own, constraints::VIOLATION),
            _ => unfit(
                own,
                format_args!(
                    "or one of its issuers breaks a rule of X.509 ({error}): have it issued again"
                ),
            ),
        })
    }
}

/// Reports whether webpki would refuse a chain for a reason that is no fault. One with a critical policy is left to it, and refused.
fn is_beyond_webpki(chain: &[X509Certificate<'_>]) -> bool {
    let mut links = chain.iter().zip(chain.iter().skip(1));
    let is_unusual = links.any(|(one, issuer)| {
        one.issuer().as_raw() != issuer.subject().as_raw()
            || one.is_ca() && is_self_issued(one)
            || constraints::limits_distinguished_names(issuer)
    });
    is_unusual && !chain.iter().any(fitness::has_critical_policy)
}

/// Reads bytes as a certificate and as a revocation list in every way, and checks that nothing is trusted without a ca.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzz(data: &[u8]) {
    use crate::net::tls::certificate::{PublicKey, channel_binding_data, common_name, matches};

    let name = "db.example".try_into().expect("a name");
    let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1_800_000_000));
    channel_binding_data(data);
    PublicKey::of(data).map(|key| key.is_supported());
    let lists: Vec<_> = RevocationList::parse(data).into_iter().collect();
    if let Some(one) = parse(data) {
        common_name(&one, &name).map(|found| matches(&found, &name));
        let _ = Role::of(&one);
        let chain = [one.clone(), one];
        let _ = fitness::check(&chain, Purpose::Server, true, now);
        let _ = constraints::check(&chain, false, true);
    }
    let der = CertificateDer::from(data.to_vec());
    let mut trust = Trust::new(true, Some(lists));
    assert!(
        trust
            .verify(&der, slice::from_ref(&der), Purpose::Server, now)
            .is_err()
    );
    trust.add(der.clone());
    // No list of its issuer is there.
    assert!(trust.verify(&der, &[], Purpose::Server, now).is_err());
}
