//! The role of a client's certificate, which limits what it may ask of a node: docs/logins.md.
//!
//! Such a certificate has our identifier as its only extended key usage. So each verifier that does not know roles refuses it, for want of
//! `clientAuth`. An extension with the same identifier has the role and its databases as a `UTF8String`, such as `read,shop,tenant_*`.

use std::fmt;

use rustls::CertificateError;
use x509_parser::asn1_rs::{FromDer, Oid, ToDer, oid};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ExtendedKeyUsage;

use crate::net::tls::certificate::extension;
use crate::net::tls::failure::unfit;

/// A UUID below the arc that Microsoft gives out for those. Go cannot read one below 2.25.
#[rustfmt::skip]
pub(super) const ID: &[u8] = &oid!(raw 1.2.840.113556.1.8000.2554.20909.58114.57436.19010.44214.2681883.4469730);
/// The most bytes of a role with its databases.
const LONGEST: usize = 16 << 10;

/// The label of a certificate in a CA file whose key is no longer trusted. Other readers of PEM skip it.
pub const REVOKED: &str = "REVOKED CERTIFICATE";

/// What a client may do. A name that ends with `*` stands for all that begin like it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// Queries and copies of these databases.
    Read(Vec<String>),
    /// Any statement in these databases.
    Write(Vec<String>),
    /// Queries and copies of all databases, and their commits.
    Backup,
}

impl Role {
    /// Returns the role of this name, or what is wrong with it.
    pub fn new(name: &str, databases: Vec<String>) -> Result<Role, &'static str> {
        let is_bad = |one: &String| {
            let stem = one.strip_suffix('*').unwrap_or(one);
            one.is_empty() || stem.contains(|c: char| c.is_control() || ",*".contains(c))
        };
        if databases.iter().any(is_bad) {
            return Err("a database is a name without commas, or the beginning of one and a `*`");
        }
        if databases.iter().map(|one| one.len() + 1).sum::<usize>() > LONGEST {
            return Err("the names of the databases may have 16 KiB; use a prefix");
        }
        match (name, databases.is_empty()) {
            ("read", false) => Ok(Role::Read(databases)),
            ("write", false) => Ok(Role::Write(databases)),
            ("backup", true) => Ok(Role::Backup),
            ("read" | "write", true) => Err("this role needs a database, or `*` for all"),
            ("backup", false) => Err("this role is for all databases; `read` can copy single ones"),
            _ => Err("the roles are read, write and backup"),
        }
    }

    /// Returns the identifier of the key usage, and of the extension.
    pub fn identifier() -> Vec<u64> {
        Oid::new(ID.into()).iter().into_iter().flatten().collect()
    }

    /// Returns the content of the extension.
    pub fn to_der(&self) -> Option<Vec<u8>> {
        self.to_string().to_der_vec().ok()
    }

    fn from_der(der: &[u8]) -> Result<Role, &'static str> {
        let Ok(([], text)) = <&str>::from_der(der) else {
            return Err("it is no UTF8String");
        };
        let mut words = text.split(',');
        let name = words.next().unwrap_or_default();
        Role::new(name, words.map(str::to_owned).collect())
    }

    /// Returns `None` for a certificate that has all rights.
    pub(super) fn of(certificate: &X509Certificate<'_>) -> Result<Option<Role>, CertificateError> {
        let usage = extension!(certificate, ExtendedKeyUsage);
        let is_only_usage = |usage: &ExtendedKeyUsage<'_>| {
            is_among(usage) && !(usage.any || usage.client_auth || usage.server_auth)
        };
        let role = match certificate.get_extension_unique(&Oid::new(ID.into())) {
            Ok(None) if certificate.is_ca() || !usage.is_some_and(is_among) => return Ok(None),
            Ok(Some(found)) if usage.is_some_and(is_only_usage) => Role::from_der(found.value),
            Ok(Some(_)) => Err("with another key usage, earlier releases would give it all rights"),
            _ => Err("it needs the extension once"),
        };
        role.map(Some).map_err(|fault| {
            let problem = format!("has a bad role ({fault}): issue it with `quorate certificates`");
            unfit(certificate, problem)
        })
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Read(databases) => write!(f, "read,{}", databases.join(",")),
            Role::Write(databases) => write!(f, "write,{}", databases.join(",")),
            Role::Backup => f.write_str("backup"),
        }
    }
}

/// Reports whether roles are among the usages.
pub(super) fn is_among(usage: &ExtendedKeyUsage<'_>) -> bool {
    usage.other.iter().any(|one| one.as_bytes() == ID)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_read_as_it_was_written_or_not_at_all() {
        let role = Role::new("read", vec!["shop".into(), "é *".into()]).unwrap();
        let der = role.to_der().unwrap();
        assert_eq!(Role::from_der(&der), Ok(role));
        assert!((0..der.len()).all(|end| Role::from_der(&der[..end]).is_err()));
        let mut random = fastrand::Rng::with_seed(crate::postgres::tests::basic::seed(91));
        for _ in 0..5000 {
            let mut other = der.clone();
            other[random.usize(2..der.len())] = *random.choice(b"\0,*ax\n\xff").unwrap();
            if let Ok(role) = Role::from_der(&other) {
                assert!(!other.contains(&0));
                assert_eq!(role.to_der().unwrap(), other);
            }
        }
    }
}
