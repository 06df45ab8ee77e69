//! Keeps a node from opening a port to the network without TLS, unless that was chosen. dqlite has no users, so whoever reaches such
//! a port has all data.
//!
//! The directory records the choice, since the program `quorate` and others that open it know only its path. The record has the
//! node's address, so that it does not hold for a copy on another machine. The Debian package writes it too (`scripts/debian/postinst`).

use std::path::Path;

use crate::embedded::node::directory::files::read_if_present;
use crate::embedded::node::storage::repair;
use crate::embedded::node::transport::address::Bindable;
use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::{TlsConfig, TlsMode};

pub(crate) const NAME: &str = "quorate-no-tls";

/// Reports whether other machines can use a node that listens at `outer`, without a certificate.
fn is_open(tls: &TlsConfig, outer: &Bindable) -> bool {
    let is_public = matches!(outer, Bindable::Tcp(port) if !port.ip().to_canonical().is_loopback());
    is_public && tls.mode() == TlsMode::Disable
}

fn is_recorded(directory: &Path, address: &str) -> Result<bool> {
    let record = read_if_present(&directory.join(NAME))?;
    Ok(record.is_some_and(|text| text.trim_ascii() == address.as_bytes()))
}

/// Fails if the node of `address` would be open at `outer`, although nobody has chosen that. Changes nothing.
pub(crate) fn check(
    directory: &Path,
    address: &str,
    tls: &TlsConfig,
    outer: &Bindable,
) -> Result<()> {
    if !is_open(tls, outer) || tls.is_turned_off() || is_recorded(directory, address)? {
        return Ok(());
    }
    let message = format!(
        "the node would open the port {outer} without TLS, and anybody who reaches it could read and write all data. Run \
         `quorate certificates tls` once, copy that folder to each node, and start them with `--ca tls/ca.crt --cert tls/node.crt \
         --key tls/node.key`, or with the options `sslmode=verify-ca&sslrootcert=tls/ca.crt&sslcert=tls/node.crt&sslkey=tls/node.key`. \
         If you trust the network, or the other nodes run without TLS, choose plain text with --no-tls or sslmode=disable"
    );
    Err(Error::new(ErrorKind::Config, message))
}

/// Records that a node which has passed [`check`] is open, or that it is not.
pub(crate) fn record(
    directory: &Path,
    address: &str,
    tls: &TlsConfig,
    outer: &Bindable,
) -> Result<()> {
    match is_open(tls, outer) {
        true if is_recorded(directory, address)? => Ok(()),
        true => repair::write(directory, NAME, format!("{address}\n").as_bytes()),
        false if tls.mode() == TlsMode::Disable => Ok(()),
        false => repair::remove(directory, NAME),
    }
}
