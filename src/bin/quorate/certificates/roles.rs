//! Issues a certificate with a role, and revokes one. Both add a section to the CA file, which the nodes reload.
//!
//! The key of a cluster's CA is gone. So roles have an issuer of their own, whose certificate allows nothing else.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::SystemTime;

use base64::Engine;
use quorate::tls_contents::{self, Kind, ca_of, is_made_by_us, is_role_issuer, name_in};
use quorate::tls_role::{REVOKED, Role};
use quorate::{Error, ErrorKind};
use rcgen::{
    CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use super::{DAY, check_absent, create, describe};
use crate::arguments::bad_value;
use crate::common::{Stop, say, tell};
use crate::sql::output::text::escape;

const ISSUER_KEY: &str = "roles.key";
/// RFC 5280's limit for a common name.
const LONGEST_NAME: usize = 64;

fn read(path: &Path) -> Result<String, Stop> {
    let cannot = Stop::cannot(ErrorKind::Store, format!("read {}", path.display()));
    let text = fs::read_to_string(path).map_err(cannot)?;
    Ok(text.replace('\u{feff}', "").replace("\r\n", "\n"))
}

/// Returns at least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Stop> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read(path)?.as_bytes()).collect();
    let are_whole = |all: &Vec<CertificateDer<'_>>| {
        !all.is_empty() && all.iter().all(|der| parse_x509_certificate(der).is_ok())
    };
    all.ok().filter(are_whole).ok_or_else(|| {
        let message = format!("{} is no certificate in PEM", path.display());
        Error::new(ErrorKind::Tls, message).into()
    })
}

fn append(ca: &Path, section: &str) -> Result<(), Stop> {
    let gap = if read(ca)?.ends_with('\n') { "" } else { "\n" };
    let appended = File::options().append(true).open(ca).and_then(|mut file| {
        file.write_all([gap, section].concat().as_bytes())?;
        file.sync_all()
    });
    let ca = ca.display();
    appended.map_err(Stop::cannot(ErrorKind::Store, format!("write {ca}")))?;
    say(&format!(
        "{ca} has changed: copy it to each node, which reloads it; quorate check then names any node that lacks it"
    ))
}

/// go-dqlite expects of a node the first name in its own certificate.
fn name_of_nodes(directory: &Path) -> Result<Vec<String>, Stop> {
    let paths = ["node.crt", "client.crt"].map(|name| directory.join(name));
    let Some(path) = paths.iter().find(|path| path.exists()) else {
        return Ok(Vec::new());
    };
    let first = |der: &[u8]| {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let names = certificate.subject_alternative_name().ok()??.value;
        names.general_names.iter().find_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        })
    };
    Ok(first(&certificates(path)?[0]).into_iter().collect())
}

/// Returns the issuer, which is made and added to the CA file if that is needed.
fn issuer(directory: &Path) -> Result<Issuer<'static, KeyPair>, Stop> {
    let (ca, path) = (directory.join("ca.crt"), directory.join(ISSUER_KEY));
    let trusted = certificates(&ca)?;
    let cannot = || Stop::cannot(ErrorKind::Tls, format!("use {}", path.display()));
    if !path.exists() {
        create(
            &path,
            &KeyPair::generate().map_err(cannot())?.serialize_pem(),
        )?;
    }
    let key = KeyPair::from_pem(&read(&path)?).map_err(cannot())?;
    let public = key.subject_public_key_info();
    // It does not expire, and its name follows from its key.
    // It names the cluster of its CA, which shows when it is left over after a renewal.
    let trusted: Vec<_> = (trusted.iter().flat_map(|der| parse_x509_certificate(der))).collect();
    let mut cluster = name_of_nodes(directory)?;
    cluster.retain(|name| (trusted.iter()).any(|(_, one)| name_in(one.subject()) == ca_of(name)));
    let mut params = CertificateParams::new(cluster).map_err(cannot())?;
    params.not_before = (SystemTime::now() - DAY).into();
    let mark = u32::from_be_bytes(public.last_chunk().copied().unwrap_or_default());
    let name = format!("quorate-{mark:08x} roles");
    params.distinguished_name.push(DnType::CommonName, &name);
    // It has no basic constraints: earlier releases give all rights to whoever has the key of a trusted certificate with CA:TRUE.
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Other(Role::identifier())];
    if !trusted
        .iter()
        .any(|(_, one)| one.public_key().raw == public)
    {
        let section = params.self_signed(&key).map_err(cannot())?.pem();
        append(&ca, &format!("# {name}\n{section}"))?;
    }
    Ok(Issuer::new(params, key))
}

pub(super) fn issue(directory: &Path, name: &str, role: &Role, days: u16) -> Result<(), Stop> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    let [certificate, key] = ["crt", "key"].map(|end| directory.join(format!("{name}.{end}")));
    if !(1..=LONGEST_NAME).contains(&name.len()) || !name.chars().all(is_plain) {
        let wanted = "expected up to 64 letters, digits, and the characters -_.@";
        return Err(bad_value("--name", name, wanted));
    }
    if key.ends_with(ISSUER_KEY) {
        return Err(bad_value("--name", name, "the issuer has that name"));
    }
    check_absent([&certificate, &key], "name")?;
    let (hosts, issuer) = (name_of_nodes(directory)?, issuer(directory)?);
    let make = || {
        let mut params = describe(name, hosts, days)?;
        let content = role
            .to_der()
            .ok_or(rcgen::Error::CouldNotParseCertificate)?;
        let id = Role::identifier();
        params.custom_extensions = vec![CustomExtension::from_oid_content(&id, content)];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Other(id)];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        Ok::<_, rcgen::Error>((params.signed_by(&key, &issuer)?.pem(), key.serialize_pem()))
    };
    let texts = make().map_err(Stop::cannot(ErrorKind::Tls, "make the certificate"))?;
    create(&certificate, &texts.0)?;
    create(&key, &texts.1)?;
    say(&format!(
        "the client: sslmode=verify-ca&sslrootcert={}&sslcert={}&sslkey={}",
        directory.join("ca.crt").display(),
        certificate.display(),
        key.display()
    ))
}

pub(super) fn revoke(directory: &Path, file: &Path) -> Result<(), Stop> {
    let (ca, all) = (directory.join("ca.crt"), certificates(file)?);
    certificates(&ca)?;
    let mut issuers = tls_contents::read(&ca)?;
    issuers.retain(|entry| matches!(entry.kind, Kind::Trusted | Kind::RoleIssuer));
    let refuse = |reason: &str| Err(bad_value("--revoke", &file.to_string_lossy(), reason));
    let mut sections = Vec::new();
    // The CAs of a chain follow its client.
    let parsed = all.iter().flat_map(|der| parse_x509_certificate(der));
    for (_, (_, one)) in parsed
        .enumerate()
        .filter(|(place, (_, one))| *place == 0 || !one.is_ca() && !is_role_issuer(one))
    {
        let (name, issuer) = (name_in(one.subject()), name_in(one.issuer()));
        let usage = one.extended_key_usage().ok().flatten();
        if one.is_ca() || usage.is_some_and(|usage| usage.value.server_auth) {
            return refuse(
                "it is for nodes or a CA, and the cluster would stop; replace the CA instead",
            );
        }
        if is_role_issuer(&one) {
            return refuse(
                "it is an issuer, whose certificates would stay valid; remove it from ca.crt instead",
            );
        }
        if issuers.iter().all(|entry| entry.name != issuer) {
            let text = format!("{} lacks its issuer, {}", ca.display(), escape(&issuer));
            if is_made_by_us(&issuer) {
                return refuse(&format!(
                    "{text}; give the directory with the ca.crt that the nodes have"
                ));
            }
            tell(&format!(
                "quorate: warning: {text}; make sure that this is the CA file of its cluster"
            ));
        }
        // A line of PEM has 64 characters.
        let line = |bytes| base64::engine::general_purpose::STANDARD.encode(bytes) + "\n";
        let lines: String = one.as_raw().chunks(48).map(line).collect();
        // Dashes could begin a section.
        let label = escape(&name).replace("--", "- -");
        sections.push((
            label,
            format!("-----BEGIN {REVOKED}-----\n{lines}-----END {REVOKED}-----\n"),
        ));
    }
    let text = read(&ca)?;
    let new = sections
        .iter()
        .filter(|(_, section)| !text.contains(section));
    match &*new
        .map(|(name, section)| format!("# {name}\n{section}"))
        .collect::<String>()
    {
        "" => say(&format!(
            "{} has revoked it already; quorate check names any node that lacks this file",
            ca.display()
        )),
        sections => append(&ca, sections),
    }
}
