//! What a configuration for dqlite has: its own options, and its connection string.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::config::entry::{
    Fault, OptionEntry, OptionText, count, duration, entry, field, limit, positive, positive_count,
    switch, word, words,
};
use crate::config::text::fault_of_new_name;
use crate::config::{GroupCommit, bad, parse_extensions};
use crate::error::Result;
use crate::net::address::Address;
use crate::node_store::NodeStore;
use crate::sql::TransactionMode;

/// The default of `node_linger`. 0.1.0 waits 3 s for a directory that is locked.
pub(super) const DEFAULT_LINGER: Duration = Duration::from_secs(2);

/// The options that only dqlite has.
#[derive(Clone)]
pub(crate) struct DqliteConfig {
    pub(crate) busy_timeout: Duration,
    pub(crate) transaction_mode: TransactionMode,
    pub(crate) group_commit: GroupCommit,
    pub(crate) max_staleness: Option<Duration>,
    pub(crate) rewrite: bool,
    pub(crate) sqlite_values: bool,
    pub(crate) convert_types: bool,
    pub(crate) early_answers: bool,
    pub(crate) max_message: u32,
    /// Whether the list of nodes is read from the leader.
    pub(crate) refresh: bool,
    pub(crate) store_path: Option<String>,
    /// The directory with the data of this process's own node.
    pub(crate) directory: Option<String>,
    /// The name under which the pools of this process share a temporary directory, in place of `directory`.
    pub(crate) throwaway: Option<String>,
    /// The address of that node. `join` contains the addresses of nodes in the cluster that it joins.
    pub(crate) address: Option<String>,
    pub(crate) join: Vec<String>,
    pub(crate) process: NodeProcess,
    /// How long that node is kept for a process that opens and closes the directory again and again.
    pub(crate) linger: Duration,
    pub(crate) node: NodeOptions,
    pub(crate) store: Option<Arc<dyn NodeStore>>,
    pub(crate) lookup: LookupConfig,
}

impl DqliteConfig {
    /// Reports whether this library runs the node.
    pub(crate) fn has_own_node(&self) -> bool {
        self.directory.is_some() || self.throwaway.is_some()
    }

    /// Drops the directory, and the options that only its node has.
    pub(crate) fn forget_node(&mut self) {
        (self.directory, self.address, self.max_staleness) = (None, None, None);
        (self.process, self.linger) = (NodeProcess::Auto, DEFAULT_LINGER);
        (self.join, self.node) = Default::default();
    }

    /// Fails if options for a node of this process are set without such a node, or `join` is set without `address`.
    pub(super) fn check_node(&self) -> Result<()> {
        let has_store = self.store.is_some() || self.store_path.is_some();
        if self.throwaway.is_some()
            && (self.address.is_some() || !self.join.is_empty() || has_store)
        {
            return Err(bad(
                "a throwaway database has no cluster, and so no address, join or store: name a data directory, \
                 dqlite:///directory/database",
            ));
        }
        if self.has_own_node() {
            return match (self.join.is_empty(), &self.address) {
                (false, None) => Err(bad(
                    "the option join needs the option address: the nodes of the cluster have to reach the one that joins",
                )),
                _ => Ok(()),
            };
        }
        if self.process != NodeProcess::Auto || self.linger != DEFAULT_LINGER {
            return Err(bad(
                "the options node_process and node_linger are only for the node of a directory (an embedded database): \
                 dqlite:///directory/database",
            ));
        }
        if self.address.is_some() || !self.join.is_empty() {
            return Err(bad(
                "the options address and join apply only to an embedded database, whose data directory is in the connection \
                 string: dqlite:///directory/database",
            ));
        }
        match self.node.any() {
            None => Ok(()),
            Some(option) => Err(bad(format!(
                "the option {option} is only for the node of a directory (an embedded database), \
                 dqlite:///directory/database: for a cluster, set it on each node when you start that node"
            ))),
        }
    }
}

impl fmt::Debug for DqliteConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DqliteConfig")
            .field("busy_timeout", &self.busy_timeout)
            .field("transaction_mode", &self.transaction_mode)
            .field("group_commit", &self.group_commit)
            .field("max_staleness", &self.max_staleness)
            .field("rewrite", &self.rewrite)
            .field("sqlite_values", &self.sqlite_values)
            .field("convert_types", &self.convert_types)
            .field("early_answers", &self.early_answers)
            .field("max_message", &self.max_message)
            .field("refresh", &self.refresh)
            .field("store", &self.store_path)
            .field("directory", &self.directory)
            .field("throwaway", &self.throwaway)
            .field("address", &self.address)
            .field("join", &self.join)
            .field("process", &self.process)
            .field("linger", &self.linger)
            .field("node", &self.node)
            .field("lookup", &self.lookup)
            .finish()
    }
}

/// The process in which the node of a directory is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeProcess {
    /// One of its own if the program `quorate` is found, and otherwise the caller's.
    Auto,
    Separate,
    Caller,
}

/// The options that were given for the node of a directory, with their values as [`Config::get`](crate::Config::get) returns them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeOptions(pub(super) BTreeMap<&'static str, String>);

impl NodeOptions {
    /// Returns the name of one of the options, if any was given.
    pub(crate) fn any(&self) -> Option<&'static str> {
        self.0.keys().next().copied()
    }

    /// Returns the name of an option that keeps the node within its memory, if one was given.
    pub(crate) fn any_of_memory(&self) -> Option<&'static str> {
        (["storage", "quota"].into_iter()).find(|name| self.0.contains_key(name))
    }

    /// Returns the files of the option `extensions`, if it was given.
    pub(crate) fn extensions(&self) -> Option<Vec<PathBuf>> {
        parse_extensions(self.0.get("extensions")?)
    }

    pub(crate) fn has_extensions(&self) -> bool {
        (self.0.get("extensions")).is_some_and(|list| !list.is_empty())
    }

    pub(crate) fn for_node(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(name, value)| (*name, value.as_str()))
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
    /// Whether a cluster that has just been founded is used while other addresses are silent, as it is by those who add nodes.
    pub(crate) takes_founder: bool,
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
        "the name of the database asks for an in-memory database (mode=memory), which is not replicated; for a throwaway \
         database, write dqlite://:memory:"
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
    field!("group_commit", dqlite.group_commit, group_commit),
    field!("max_staleness", dqlite.max_staleness, limit),
    field!("rewrite", dqlite.rewrite, switch),
    field!("sqlite_values", dqlite.sqlite_values, switch),
    field!("convert_types", dqlite.convert_types, switch),
    field!("early_answers", dqlite.early_answers, switch),
    field!("max_message", dqlite.max_message, message_size),
    field!("refresh", dqlite.refresh, switch),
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
    words!("node_process", dqlite.process, "auto, separate or caller", [
        "auto" => NodeProcess::Auto,
        "separate" => NodeProcess::Separate,
        "caller" => NodeProcess::Caller
    ]),
    field!("node_linger", dqlite.linger, duration),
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

fn group_commit(value: &str) -> Result<GroupCommit, Fault> {
    match crate::config::parse_switch(value) {
        Some(true) => Ok(GroupCommit::On),
        Some(false) => Ok(GroupCommit::Off),
        None if word(value) == "pool" => Ok(GroupCommit::Pool),
        None => Err(Fault::Expected("pool, on or off")),
    }
}

impl OptionText for GroupCommit {
    fn text(&self) -> String {
        match self {
            GroupCommit::Pool => "pool".to_owned(),
            other => (*other == GroupCommit::On).text(),
        }
    }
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
