//! The options of dqlite that are refused because they would have no effect.

use std::path::Path;

use crate::config::{Config, Consistency};
use crate::error::{Error, ErrorKind, Result};

impl Config {
    /// Fails if the program has given certificates, and the network would carry plain text because it has named no `sslmode`.
    /// `has_tls` reports whether the node of a directory has last run with TLS.
    pub(crate) fn check_tls_is_on(
        &self,
        has_tls: impl FnOnce(&Path) -> Result<bool>,
    ) -> Result<()> {
        let Some(option) = self.tls.option_without_mode() else {
            return Ok(());
        };
        let has_port = self.dqlite.address.is_some();
        let is_plain = match &self.dqlite.directory {
            Some(directory) => has_port && !has_tls(Path::new(directory))?,
            None => has_port || self.dqlite.throwaway.is_none(),
        };
        match is_plain {
            true => Err(Error::new(
                ErrorKind::Config,
                format!(
                    "{option} has no effect, since dqlite uses plain text unless sslmode is set: set it to `verify-ca` or \
                     `verify-full`, or to `disable` if you want plain text"
                ),
            )),
            false => Ok(()),
        }
    }

    /// Fails if `max_staleness` could have no effect, or contradicts `consistency`.
    pub(crate) fn check_staleness(&self) -> Result<()> {
        let dqlite = &self.dqlite;
        let is_member = self.is_embedded() || self.replica.is_some();
        let fault = match dqlite.max_staleness {
            Some(_) if !is_member => {
                "max_staleness needs a replica on this machine: open the directory of a node, as in \
                 dqlite:///var/lib/app/main, or omit the option"
            }
            Some(_) if self.pool.consistency == Consistency::Linearizable => {
                "max_staleness allows stale reads, and consistency=linearizable rules them out: omit one of the two"
            }
            _ => return Ok(()),
        };
        Err(Error::new(ErrorKind::Config, fault))
    }
}
