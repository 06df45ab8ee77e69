//! What a configuration for dqlite has: its own options, and its connection string.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::config::options::{
    Fault, OptionEntry, OptionText, count, duration, entry, field, positive, positive_count,
    set_read, word,
};
use crate::config::url::{bad_host, decode, decode_name, fault_of_new_name, split_query};
use crate::config::{Config, Database, bad};
use crate::error::Result;
use crate::net::address::Address;
use crate::node_store::NodeStore;
use crate::sql::TransactionMode;

/// The options that only dqlite has.
#[derive(Clone)]
pub(crate) struct DqliteConfig {
    pub(crate) busy_timeout: Duration,
    pub(crate) transaction_mode: TransactionMode,
    pub(crate) max_message: u32,
    pub(crate) store_path: Option<String>,
    /// The directory with the data of this process's own node.
    pub(crate) directory: Option<String>,
    /// The address of that node. `join` contains the addresses of nodes in the cluster that it joins.
    pub(crate) address: Option<String>,
    pub(crate) join: Vec<String>,
    pub(crate) store: Option<Arc<dyn NodeStore>>,
    pub(crate) lookup: LookupConfig,
}

impl DqliteConfig {
    /// Fails if options for a node of this process are set without such a node, or `join` is set without `address`.
    pub(super) fn check_node(&self) -> Result<()> {
        if self.directory.is_some() {
            return match (self.join.is_empty(), &self.address) {
                (false, None) => Err(bad(
                    "the option join needs the option address: the nodes of the cluster have to reach the one that joins",
                )),
                _ => Ok(()),
            };
        }
        if self.address.is_some() || !self.join.is_empty() {
            return Err(bad(
                "the options address and join are for a node of this process, whose directory the connection string names: \
                 dqlite:///directory/database",
            ));
        }
        Ok(())
    }
}

impl fmt::Debug for DqliteConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DqliteConfig")
            .field("busy_timeout", &self.busy_timeout)
            .field("transaction_mode", &self.transaction_mode)
            .field("max_message", &self.max_message)
            .field("store", &self.store_path)
            .field("directory", &self.directory)
            .field("address", &self.address)
            .field("join", &self.join)
            .field("lookup", &self.lookup)
            .finish()
    }
}

/// How the leader of a dqlite cluster is looked up.
#[derive(Debug, Clone)]
pub(crate) struct LookupConfig {
    pub(crate) attempt_timeout: Duration,
    pub(crate) probe_limit: usize,
    pub(crate) probe_delay: Duration,
    pub(crate) backoff_factor: Duration,
    pub(crate) backoff_cap: Duration,
    pub(crate) retry_limit: u32,
}

/// Parses the text after `dqlite://`.
pub(super) fn parse(rest: &str) -> Result<Config> {
    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, name) = place.split_once('/').unwrap_or((place, ""));
    // A name with a path was refused before this process could run a node, and still is if
    // there is a host or a store.
    let has_store = query.split('&').any(|pair| pair.starts_with("store="));
    let (directory, name) = match name.rsplit_once('/') {
        Some((directory, name)) if hosts.is_empty() && !has_store => (Some(directory), name),
        _ => (None, name),
    };
    let count = hosts.split(',').count();
    let hosts = hosts
        .split(',')
        .filter(|host| !hosts.is_empty() || !host.is_empty())
        .enumerate()
        .map(|(index, host)| {
            let host = decode(host, "host")?;
            Address::read(&host, None)
                .map(|address| address.to_string())
                .map_err(|fault| bad_host(index, count, &fault))
        })
        .collect::<Result<Vec<_>>>()?;
    let mut config = Config::new(Database::Dqlite, hosts, decode_name(name)?);
    if let Some(directory) = directory {
        config.dqlite.directory = Some(decode_directory(directory)?);
    }
    for (option, value) in split_query(query, Database::Dqlite)? {
        set_read(&mut config, &option, &value)?;
    }
    if config.hosts.is_empty()
        && config.dqlite.store_path.is_none()
        && config.dqlite.directory.is_none()
    {
        return Err(bad(
            "the connection string names no host and no store; write dqlite://host:port/database, or \
             dqlite:///directory/database for a database of this process",
        ));
    }
    Ok(config)
}

/// Decodes the directory of a database, which is the text between the first and the last `/`.
fn decode_directory(text: &str) -> Result<String> {
    let text = decode(text, "directory")?;
    let directory = format!("/{}", text.trim_matches('/'));
    match fault_of_new_name(&directory) {
        Some(fault) => Err(bad(format!("the directory of the database {fault}"))),
        None => Ok(directory),
    }
}

/// Checks the name of a database, which must be a plain file name on the server.
pub(super) fn check_name(name: &str) -> Result<()> {
    let fault = if name.is_empty() {
        "the connection string names no database; write dqlite://host:port/database".to_owned()
    } else if let Some(fault) = fault_of_new_name(name) {
        format!("the name of the database {fault}")
    } else if name.contains('/') {
        "the name of the database has a `/`; it must be a plain file name, without a path"
            .to_owned()
    } else if name.contains(":memory:") || name.contains("mode=memory") {
        "the name of the database asks for one in memory (mode=memory), which is not replicated"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(bad(fault))
}

/// The options that only dqlite has.
pub(super) const OPTIONS: &[OptionEntry] = &[
    field!("busy_timeout", dqlite.busy_timeout, duration),
    field!(
        "transaction_mode",
        dqlite.transaction_mode,
        transaction_mode
    ),
    // go-sqlite3's name for `transaction_mode`.
    entry(
        "_txlock",
        |c, v| transaction_mode(v).map(|v| c.dqlite.transaction_mode = v),
        |_| None,
    ),
    field!("max_message", dqlite.max_message, message_size),
    field!("refresh_interval", refresh_interval, positive),
    entry(
        "store",
        |c, v| {
            // A missing file is created.
            if let Some(fault) = fault_of_new_name(v) {
                return Err(Fault::Name(fault));
            }
            c.dqlite.store_path = Some(v.to_owned());
            Ok(())
        },
        |c| c.dqlite.store_path.clone(),
    ),
    entry(
        "address",
        |c, v| address(v).map(|v| c.dqlite.address = Some(v)),
        |c| c.dqlite.address.clone(),
    ),
    entry(
        "join",
        |c, v| {
            c.dqlite.join = v.split(',').map(address).collect::<Result<_, _>>()?;
            Ok(())
        },
        |c| (!c.dqlite.join.is_empty()).then(|| c.dqlite.join.join(",")),
    ),
    field!("attempt_timeout", dqlite.lookup.attempt_timeout, positive),
    field!("probe_limit", dqlite.lookup.probe_limit, positive_count),
    field!("probe_delay", dqlite.lookup.probe_delay, duration),
    field!("backoff_factor", dqlite.lookup.backoff_factor, positive),
    field!("backoff_cap", dqlite.lookup.backoff_cap, positive),
    field!("retry_limit", dqlite.lookup.retry_limit, count),
];

fn transaction_mode(value: &str) -> Result<TransactionMode, Fault> {
    TransactionMode::named(&word(value)).ok_or(Fault::Expected("deferred, immediate or exclusive"))
}

fn message_size(value: &str) -> Result<u32, Fault> {
    let size = count(value).ok().filter(|size| *size >= 4096);
    size.ok_or(Fault::Expected("a number of bytes of at least 4096"))
}

/// Parses the address of a node, as the other nodes of its cluster know it.
fn address(value: &str) -> Result<String, Fault> {
    match Address::read(value.trim(), None) {
        Ok(address) => Ok(address.to_string()),
        Err(_) => Err(Fault::Expected("the address of a node, host:port")),
    }
}
