//! Keeps a node from opening a port to the network without TLS, unless that was chosen. dqlite has no users, so whoever reaches such
//! a port has all data.
//!
//! The directory records the choice, since the program `quorate` and others that open it know only its path. The record has a line
//! for the node's address and one for its bind address, and holds for no other port. The Debian package writes it too (`scripts/debian/postinst`).

use std::path::Path;

use crate::embedded::node::directory::files::read_if_present;
use crate::embedded::node::storage::repair;
use crate::embedded::node::transport::address::Bindable;
use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::{TlsConfig, TlsMode};

pub(crate) const NAME: &str = "quorate-no-tls";

pub(crate) struct Port<'a> {
    pub(crate) address: &'a str,
    /// The option `bind_address`, and the socket that it, or else the address, stands for.
    pub(crate) bind: Option<&'a str>,
    pub(crate) outer: Bindable,
    pub(crate) tls: &'a TlsConfig,
}

impl Port<'_> {
    /// Reports whether other machines can use it without a certificate.
    fn is_open(&self) -> bool {
        let is_public =
            matches!(self.outer, Bindable::Tcp(port) if !port.ip().to_canonical().is_loopback());
        is_public && self.tls.mode() == TlsMode::Disable
    }

    /// Who opens a directory by its path gives no `bind`, and so gets the node's own address.
    fn is_recorded(&self, directory: &Path) -> Result<bool> {
        let record = read_if_present(&directory.join(NAME))?.unwrap_or_default();
        let record = String::from_utf8_lossy(&record);
        let mut lines = record.lines();
        Ok(
            lines.next() == Some(self.address)
                && (self.bind.is_none() || lines.next() == self.bind),
        )
    }

    /// Fails if it would be open, although nobody has chosen that. Changes nothing.
    pub(crate) fn check(&self, directory: &Path) -> Result<()> {
        if !self.is_open() || self.tls.is_turned_off() || self.is_recorded(directory)? {
            return Ok(());
        }
        let outer = &self.outer;
        let message = format!(
            "the node would open the port {outer} without TLS, and anybody who reaches it could read and write all data. Run \
             `quorate certificates tls` once, copy that folder to each node, and start them with `--ca tls/ca.crt --cert tls/node.crt \
             --key tls/node.key`, or with the options `sslmode=verify-ca&sslrootcert=tls/ca.crt&sslcert=tls/node.crt&sslkey=tls/node.key`. \
             If you trust the network, or the other nodes run without TLS, choose plain text with --no-tls or sslmode=disable"
        );
        Err(Error::new(ErrorKind::Config, message))
    }

    /// Checks it, and records that it is open, or that it has TLS.
    pub(crate) fn record(&self, directory: &Path) -> Result<()> {
        self.check(directory)?;
        if self.tls.mode() != TlsMode::Disable {
            return repair::remove(directory, NAME);
        }
        if !self.is_open() || self.is_recorded(directory)? {
            return Ok(());
        }
        let record = format!("{}\n{}\n", self.address, self.bind.unwrap_or_default());
        repair::write(directory, NAME, record.as_bytes())
    }
}
