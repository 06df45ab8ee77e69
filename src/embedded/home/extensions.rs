//! The option `extensions` of an embedded database, whose node another process may have started.

use std::path::Path;
use std::time::Duration;

use crate::config::Config;
use crate::dqlite::copies::facts_of;
use crate::dqlite::probe::Prober;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::loadable::{self, EXTENSIONS_VARIABLE};
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;

/// The time for the node's answer, if the pool has no `timeout`.
const PATIENCE: Duration = Duration::from_secs(30);

/// The configuration of a user with extensions. The node is started again with it, and other processes leave that to this one.
pub(super) struct Claim {
    pub(super) config: Box<Config>,
    _mark: Option<Marks>,
}

impl Claim {
    #[inline(never)]
    pub(super) fn new(config: &Config, directory: &Path) -> Claim {
        Claim {
            config: Box::new(config.clone()),
            _mark: Marks::open(directory).filter(|marks| marks.set(Mark::Extensions)),
        }
    }
}

/// Returns the configuration with the extensions of the environment, if it lacks the option and that has some.
#[inline(never)]
pub(super) fn with_environment(config: &Config) -> Result<Option<Box<Config>>> {
    if !config.dqlite.has_own_node() || config.dqlite.node.extensions().is_some() {
        return Ok(None);
    }
    let Some((list, _)) = loadable::of_environment()? else {
        return Ok(None);
    };
    let mut config = Box::new(config.clone());
    config.set("extensions", &list)?;
    Ok(Some(config))
}

/// Returns the refusal of the node at `address`, if it lacks an extension of `client`. The node itself is asked, since it may be that
/// of an app.
#[inline(never)]
pub(super) fn refusal(client: &Config, address: &str, directory: &Path) -> Result<Option<Error>> {
    let patience = client.timeout.unwrap_or(PATIENCE);
    let channel = Prober::new(client)?.dial(address, &Call::until(Deadline::after(patience)))?;
    let loaded = facts_of(address, channel, patience)?.map(|facts| facts.extensions);
    for file in client.dqlite.node.extensions().unwrap_or_default() {
        if !loadable::is_among(&file, loaded.as_deref().unwrap_or_default())? {
            let message = format!(
                "the node of {} already runs, without the extension {} or with another version of it: close all programs that \
                 use the directory, and give each the same option extensions, or {EXTENSIONS_VARIABLE}",
                directory.display(),
                file.display()
            );
            return Ok(Some(Error::new(ErrorKind::Config, message)));
        }
    }
    Ok(None)
}
