//! What the package quorate-client has in place of `embedded::home`.

use std::sync::Arc;

use crate::config::Config;
use crate::dqlite::backend::DqliteBackend;
use crate::error::{Error, ErrorKind, Result};
use crate::pool::cluster::Cluster;

pub(super) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<DqliteBackend> {
    if config.is_embedded() {
        let text = "quorate-client has no embedded databases: depend on the crate quorate, or connect to a running node, as in \
                    dqlite://10.0.0.1:9001/main";
        return Err(Error::new(ErrorKind::Unsupported, text));
    }
    config.check_tls_is_on(|_| Ok(false))?;
    config.check_staleness()?;
    DqliteBackend::new(config, cluster)
}
