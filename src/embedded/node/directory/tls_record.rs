//! The record that the port of a directory's node is not open to everybody, so that no later start opens it by omission.
//!
//! It is a JSON object of texts. `port` is `tls`, or `program` if the program carries the node's connections. The other
//! keys are the TLS options, of which only the names of files are recorded.

use std::collections::BTreeMap;
use std::path::{self, Path};

use crate::embedded::node::directory::files::{read_if_present, refuse};
use crate::embedded::node::storage::repair;
use crate::embedded::node::transport::address::Bindable;
use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::{TlsConfig, TlsMode};

pub(crate) const NAME: &str = "quorate-tls.json";

type Record = BTreeMap<String, String>;

/// Records how a node that is about to start protects its port, or fails if it would open one that was protected.
/// libdqlite listens at `inner`. `is_carried` tells whether the node has a dial function, and an address in a network.
pub(crate) fn keep(
    directory: &Path,
    tls: &TlsConfig,
    inner: &Bindable,
    is_carried: bool,
) -> Result<()> {
    let has_tls = tls.mode() != TlsMode::Disable;
    if !has_tls && !is_carried && !matches!(inner, Bindable::Tcp(_)) {
        return Ok(());
    }
    let old = read(directory)?;
    let new = match (inner, &old) {
        _ if has_tls => of_tls(tls),
        (Bindable::Tcp(address), Some(old)) => {
            let (was, cure) = match old["port"].as_str() {
                "tls" => ("with TLS", "give it its TLS options"),
                _ => (
                    "behind the program's own listener",
                    "start it with that program, or give it TLS options",
                ),
            };
            return Err(Error::new(
                ErrorKind::Config,
                format!(
                    "the node in {} has run {was}, and would open its port {address} without TLS: {cure}; to let anybody \
                     who reaches the port read and write, delete {NAME} there, and give --no-tls or sslmode=disable",
                    directory.display()
                ),
            ));
        }
        (Bindable::Tcp(_), None) => return Ok(()),
        _ => Record::from([("port".into(), "program".into())]),
    };
    if old.as_ref() == Some(&new) {
        return Ok(());
    }
    let text = format!("{:#}\n", serde_json::Value::from_iter(new));
    repair::write(directory, NAME, text.as_bytes())
}

/// Returns the TLS options with which the node has last run, if they are all recorded.
pub(crate) fn options(directory: &Path) -> Result<Option<TlsConfig>> {
    Ok(read(directory)?.and_then(|record| {
        let mode = record.get("sslmode")?.parse().ok()?;
        let mut tls = TlsConfig::new(mode);
        tls.ca_file(record.get("sslrootcert")?)
            .client_cert_file(record.get("sslcert")?)
            .client_key_file(record.get("sslkey")?);
        if let Some(name) = record.get("sslservername") {
            tls.server_name(name);
        }
        matches!(mode, TlsMode::VerifyCa | TlsMode::VerifyFull).then_some(tls)
    }))
}

fn of_tls(tls: &TlsConfig) -> Record {
    // A link stays one: certificates are often renewed by changing its target.
    let file = |path: Option<&Path>| {
        let path = path.filter(|path| *path != Path::new("system"))?;
        Some(path::absolute(path).ok()?.to_str()?.to_owned())
    };
    let entries = [
        ("port", Some("tls".to_owned())),
        ("sslmode", Some(tls.mode().as_str().to_owned())),
        ("sslrootcert", file(tls.ca_path())),
        ("sslcert", file(tls.client_cert_path())),
        ("sslkey", file(tls.client_key_path())),
        ("sslservername", tls.name().map(str::to_owned)),
    ];
    let entries = entries.into_iter();
    entries
        .filter_map(|(key, value)| Some((key.to_owned(), value?)))
        .collect()
}

fn read(directory: &Path) -> Result<Option<Record>> {
    let Some(text) = read_if_present(&directory.join(NAME))? else {
        return Ok(None);
    };
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
    let record = serde_json::from_slice::<Record>(text)
        .ok()
        .filter(|record| {
            matches!(
                record.get("port").map(|port| &**port),
                Some("tls" | "program")
            )
        });
    if record.is_none() {
        refuse(directory, vec![NAME.into()])?;
    }
    Ok(record)
}
