//! `quorate certificates`: makes the certificates with which the nodes and the clients of one cluster know each other.

mod listing;
mod roles;

use std::fs::{DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{Args, ValueHint};
use quorate::tls_role::Role;
use quorate::{Error, ErrorKind};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

use crate::common::{Stop, say};

const DESCRIPTION: &str = "\
Writes the TLS files for one dqlite cluster to DIR: ca.crt, node.crt and
node.key for all nodes, and client.crt and client.key for clients. Anyone who
has one of the keys can read and write all data. The CA's private key is
discarded, so no other certificate can be signed with it. Existing files are not
overwritten.

With --role, adds NAME.crt and NAME.key to such a DIR, for a client that may do
less. The first of them also creates their issuer, roles.key, and adds it to
ca.crt:
  quorate certificates DIR --name reports --role read --database shop

With --revoke, adds a leaked certificate to ca.crt as revoked:
  quorate certificates DIR --revoke DIR/reports.crt

With --list, shows what DIR/ca.crt trusts and revokes. DIR may also be a CA file.";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const NAMES: [&str; 5] = ["ca.crt", "node.crt", "node.key", "client.crt", "client.key"];

/// Generate TLS certificates for a dqlite cluster
#[derive(Args)]
#[command(before_help = DESCRIPTION)]
pub(crate) struct Options {
    /// Directory for the files, created if missing
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    directory: PathBuf,
    /// Host names and IP addresses of the nodes; needed only for sslmode=verify-full
    #[arg(value_name = "HOST")]
    hosts: Vec<String>,
    /// How many days the certificates are valid
    #[arg(long, value_name = "N", default_value_t = 3650, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
    /// Issue one client certificate with this role
    #[arg(long, value_parser = ["read", "write", "backup"], ignore_case = true, requires = "name", conflicts_with = "hosts")]
    role: Option<String>,
    /// Name of that certificate and of its files
    #[arg(long, requires = "role")]
    name: Option<String>,
    /// Databases that it may read or write; a name that ends with * is a prefix
    #[arg(
        long,
        value_name = "NAME,...",
        value_delimiter = ',',
        requires = "role"
    )]
    database: Vec<String>,
    /// Revoke the client certificate in FILE
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with_all = ["role", "name", "database", "hosts", "days"])]
    revoke: Option<PathBuf>,
    /// Show what the CA file trusts and revokes, by name and expiry
    #[arg(long, conflicts_with_all = ["role", "name", "database", "hosts", "days", "revoke"])]
    list: bool,
}

pub(crate) fn run(options: &Options) -> Result<(), Stop> {
    if options.list {
        return listing::run(&match options.directory.is_dir() {
            true => options.directory.join("ca.crt"),
            false => options.directory.clone(),
        });
    }
    if let Some(file) = &options.revoke {
        return roles::revoke(&options.directory, file);
    }
    if let (Some(role), Some(name)) = (&options.role, &options.name) {
        let databases = options.database.iter().map(|one| one.trim().to_owned());
        let role = Role::new(&role.to_lowercase(), databases.collect())
            .map_err(|fault| Stop::Usage(format!("bad --database for --role {role}: {fault}")))?;
        return roles::issue(&options.directory, name, &role, options.days);
    }
    let hosts = options.hosts.iter().map(|host| bare_host(host));
    let hosts = hosts.collect::<Result<_, _>>()?;
    let paths = NAMES.map(|name| options.directory.join(name));
    check_absent(&paths, "directory")?;
    let texts =
        make(hosts, options.days).map_err(Stop::cannot(ErrorKind::Tls, "make the certificates"))?;
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&options.directory);
    let what = format!("write {}", options.directory.display());
    created.map_err(Stop::cannot(ErrorKind::Store, what))?;
    for (path, text) in paths.iter().zip(texts) {
        create(path, &text)?;
    }
    let [ca, node, node_key, client, client_key] = paths.each_ref().map(|path| path.display());
    say(&format!(
        "quorate node:        --ca {ca} --cert {node} --key {node_key}\n\
         an embedded node:    sslmode=verify-ca&sslrootcert={ca}&sslcert={node}&sslkey={node_key}\n\
         a client:            sslmode=verify-ca&sslrootcert={ca}&sslcert={client}&sslkey={client_key}"
    ))
}

fn check_absent<'a>(paths: impl IntoIterator<Item = &'a PathBuf>, other: &str) -> Result<(), Stop> {
    let Some(path) = paths.into_iter().find(|path| path.exists()) else {
        return Ok(());
    };
    let message = format!("{} already exists: give another {other}", path.display());
    Err(Error::new(ErrorKind::Misuse, message).into())
}

/// Writes a new file. Only its owner can read a key. A certificate is no secret, and a node must be able to read a copy of it.
fn create(path: &Path, text: &str) -> Result<(), Stop> {
    let is_public = path.extension().is_some_and(|end| end == "crt");
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(if is_public { 0o644 } else { 0o600 })
        .open(path);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes())
            .and_then(|()| file.sync_all())
    });
    written.map_err(Stop::cannot(
        ErrorKind::Store,
        format!("write {}", path.display()),
    ))
}

fn describe(name: &str, hosts: Vec<String>, days: u16) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, name);
    // The clocks of other machines may be behind.
    params.not_before = (SystemTime::now() - DAY).into();
    params.not_after = (SystemTime::now() + DAY * u32::from(days)).into();
    Ok(params)
}

/// Returns the host of an argument, which may be the address of a node, with its port.
fn bare_host(text: &str) -> Result<String, Stop> {
    if let Ok(address) = text.parse::<std::net::SocketAddr>() {
        return Ok(address.ip().to_string());
    }
    let host = match text.split_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => text,
    };
    let is_name = !host.is_empty()
        && host
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.*".contains(c));
    match is_name || host.parse::<std::net::IpAddr>().is_ok() {
        true => Ok(host.to_owned()),
        false => Err(crate::arguments::bad_value(
            "HOST",
            text,
            "expected one host name or IP address",
        )),
    }
}

/// Returns the content of the files, in the order of [`NAMES`].
fn make(mut hosts: Vec<String>, days: u16) -> Result<[String; 5], rcgen::Error> {
    // Each cluster's CA has a name of its own, so that two of them can be in one file while certificates are renewed.
    let cluster = format!("quorate-{:08x}", fastrand::u32(..));
    let describe = |kind: &str, hosts| describe(&format!("{cluster} {kind}"), hosts, days);
    let mut ca = describe("CA", Vec::new())?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca_key = KeyPair::generate()?;
    let ca_text = ca.self_signed(&ca_key)?.pem();
    let issuer = Issuer::new(ca, ca_key);
    let sign = |mut params: CertificateParams, purposes| {
        params.extended_key_usages = purposes;
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        Ok::<_, rcgen::Error>((params.signed_by(&key, &issuer)?.pem(), key.serialize_pem()))
    };
    // go-dqlite expects of other nodes the first name in its own certificate.
    hosts.insert(0, cluster.clone());
    let (node, node_key) = sign(describe("node", hosts)?, vec![ServerAuth, ClientAuth])?;
    let (client, client_key) = sign(describe("client", vec![cluster.clone()])?, vec![ClientAuth])?;
    Ok([ca_text, node, node_key, client, client_key])
}
