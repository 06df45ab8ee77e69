//! Node stores: where a client keeps the addresses of a dqlite cluster between runs.
//!
//! A client that looks for the leader asks its store for candidates, and writes back the leader's list of nodes,
//! unless the store is a table that also holds other application data ([`NodeStore::is_refreshed`]).
//! [`MemoryNodeStore`] keeps it in memory. [`YamlNodeStore`] and, with the feature `sqlite-store`, `SqliteNodeStore`
//! read and write the files of go-dqlite, so programs in both languages can share one.

pub(crate) mod durability;
#[cfg(feature = "sqlite-store")]
pub(crate) mod sqlite;
pub(crate) mod yaml;

use std::collections::HashSet;
use std::fmt;
use std::path::Path;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::RwLock;
use crate::net::deadline::Deadline;

#[cfg(feature = "sqlite-store")]
pub use crate::node_store::sqlite::{SqliteNodeStore, SqliteNodeStoreBuilder};
pub use crate::node_store::yaml::YamlNodeStore;

/// The role of a node in its cluster. Roles are ordered as a lookup should query them.
///
/// The numbers are those of dqlite's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(u64)]
pub enum NodeRole {
    /// Replicates the data and votes in elections. Only a voter can be the leader. A store also reports this role if
    /// it does not know the role, so that the node is queried.
    #[default]
    Voter = 0,
    /// Replicates the data, but does not vote.
    StandBy = 1,
    /// Neither replicates nor votes.
    Spare = 2,
}

impl NodeRole {
    /// Returns the role's name in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            NodeRole::Voter => "voter",
            NodeRole::StandBy => "stand-by",
            NodeRole::Spare => "spare",
        }
    }
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<NodeRole> for u64 {
    fn from(role: NodeRole) -> u64 {
        role as u64
    }
}

impl TryFrom<u64> for NodeRole {
    type Error = Error;

    /// Returns [`ErrorKind::Conversion`] for a number that is not a role.
    fn try_from(number: u64) -> Result<Self> {
        match number {
            0 => Ok(NodeRole::Voter),
            1 => Ok(NodeRole::StandBy),
            2 => Ok(NodeRole::Spare),
            _ => Err(Error::new(ErrorKind::Conversion, unknown_role(number))),
        }
    }
}

fn unknown_role(number: impl fmt::Display) -> String {
    format!("role {number} is unknown; the roles are 0 (voter), 1 (stand-by) and 2 (spare)")
}

/// A node of a cluster, as its leader or a store describes it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NodeInfo {
    /// The raft id, or 0 if it is not known.
    pub id: u64,
    /// Where the node listens: `host:port`, or `@name` for an abstract Unix socket.
    pub address: String,
    /// The role of the node in its cluster.
    pub role: NodeRole,
}

impl NodeInfo {
    /// Returns a node whose role is not known. It counts as a voter, so that a lookup asks it.
    pub(crate) fn voter(id: u64, address: impl Into<String>) -> Self {
        NodeInfo {
            id,
            address: address.into(),
            role: NodeRole::Voter,
        }
    }
}

/// A store for the list of a cluster's nodes.
///
/// **Blocking**: both calls may read or write a file, and may wait for another program's lock on it, for a bounded
/// time. Neither uses the network.
///
/// **Threads**: any number of threads may use one store at once.
///
/// **Atomicity**: [`get`](NodeStore::get) returns a list that was set as a whole, the old one or the new one, never a
/// part of either. This holds even while another process writes, and if it is killed meanwhile. Of two writers, the
/// last one wins.
///
/// **Lists**: the order is kept, unless a store says otherwise. Of several nodes with the same address, the first is
/// kept and the others are dropped, both on reading and on writing.
pub trait NodeStore: Send + Sync {
    /// Returns the nodes. The list is empty if nothing has been stored yet.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`] if the store cannot be read, or does not contain a list of nodes.
    fn get(&self) -> Result<Vec<NodeInfo>>;

    /// Replaces the stored nodes by `nodes`. Does not write if the store already has this list.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if the list or an address is empty: no leader reports an empty cluster, and clients of a
    /// store without nodes could not find their cluster again. [`ErrorKind::Store`] if the store cannot be written;
    /// it then keeps its previous content.
    fn set(&self, nodes: &[NodeInfo]) -> Result<()>;

    /// Like [`get`](NodeStore::get), for a call that must finish by `deadline`. A store that may have to wait must not
    /// wait longer. Other stores need not implement this method.
    ///
    /// # Errors
    ///
    /// Those of [`get`](NodeStore::get), and an error if the deadline passes.
    fn get_within(&self, _deadline: Deadline) -> Result<Vec<NodeInfo>> {
        self.get()
    }

    /// Like [`set`](NodeStore::set), for a call that must finish by `deadline`.
    ///
    /// # Errors
    ///
    /// Those of [`set`](NodeStore::set), and an error if the deadline passes.
    fn set_within(&self, nodes: &[NodeInfo], _deadline: Deadline) -> Result<()> {
        self.set(nodes)
    }

    /// Reports whether a pool may replace the stored list by the leader's. If not, the pool only reads the store, and
    /// keeps the leader's list in memory. Never blocks. The default is true.
    fn is_refreshed(&self) -> bool {
        true
    }
}

impl dyn NodeStore {
    /// Opens the store in the file at `path`: a [`YamlNodeStore`] if the name ends in `.yaml` or `.yml`, otherwise a
    /// `SqliteNodeStore`, whose file and table are created if they are missing.
    ///
    /// go-dqlite recognises only `.yaml`, and treats a `.yml` file as an SQLite database.
    ///
    /// # Errors
    ///
    /// Those of [`YamlNodeStore::open`] and of `SqliteNodeStore::open`. [`ErrorKind::Unsupported`] if the file is an
    /// SQLite store and the feature `sqlite-store` is off.
    pub fn open(path: impl AsRef<Path>) -> Result<Box<dyn NodeStore>> {
        let path = path.as_ref();
        let name = path.as_os_str().as_encoded_bytes();
        if name.ends_with(b".yaml") || name.ends_with(b".yml") {
            Ok(Box::new(YamlNodeStore::open(path)?))
        } else {
            open_sqlite(path)
        }
    }
}

#[cfg(feature = "sqlite-store")]
fn open_sqlite(path: &Path) -> Result<Box<dyn NodeStore>> {
    Ok(Box::new(SqliteNodeStore::open(path)?))
}

#[cfg(not(feature = "sqlite-store"))]
fn open_sqlite(path: &Path) -> Result<Box<dyn NodeStore>> {
    Err(Error::new(
        ErrorKind::Unsupported,
        format!(
            "the node store {} is an SQLite file, which this build of the library cannot read: turn its feature \
             sqlite-store on, or use a .yaml file",
            path.display()
        ),
    ))
}

/// A node store in memory, which lasts as long as its process. Its calls do no I/O.
#[derive(Debug, Default)]
pub struct MemoryNodeStore {
    nodes: RwLock<Vec<NodeInfo>>,
}

impl MemoryNodeStore {
    /// Creates a store that contains `nodes`. The list may be empty, to be set later.
    pub fn new(nodes: impl IntoIterator<Item = NodeInfo>) -> Self {
        MemoryNodeStore {
            nodes: RwLock::new(without_duplicates(nodes.into_iter().collect())),
        }
    }

    /// Creates a store from addresses alone. The nodes have the id 0, and each counts as a voter.
    pub fn from_addresses(addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::new(
            addresses
                .into_iter()
                .map(|address| NodeInfo::voter(0, address)),
        )
    }
}

impl NodeStore for MemoryNodeStore {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        Ok(self.nodes.read().clone())
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        let nodes = checked(nodes)?;
        *self.nodes.write() = nodes;
        Ok(())
    }
}

/// Orders nodes for a leader lookup: voters first, then stand-bys, then spares. Keeps the order within a role.
pub fn order_for_lookup(mut nodes: Vec<NodeInfo>) -> Vec<NodeInfo> {
    nodes.sort_by_key(|node| node.role);
    nodes
}

fn without_duplicates(mut nodes: Vec<NodeInfo>) -> Vec<NodeInfo> {
    let mut seen = HashSet::with_capacity(nodes.len());
    nodes.retain(|node| seen.insert(node.address.clone()));
    nodes
}

/// Returns the list that a store must contain after `set(nodes)`.
pub(crate) fn checked(nodes: &[NodeInfo]) -> Result<Vec<NodeInfo>> {
    if nodes.is_empty() {
        return Err(Error::new(
            ErrorKind::Misuse,
            "an empty list of nodes would make the cluster permanently unreachable; give at least one node",
        ));
    }
    if let Some(position) = nodes.iter().position(|node| node.address.is_empty()) {
        return Err(Error::new(
            ErrorKind::Misuse,
            format!(
                "node {} of {} has an empty address",
                position + 1,
                nodes.len()
            ),
        ));
    }
    Ok(without_duplicates(nodes.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn node(id: u64, address: &str, role: NodeRole) -> NodeInfo {
        NodeInfo {
            id,
            address: address.into(),
            role,
        }
    }

    #[test]
    fn roles_and_numbers_convert_both_ways() {
        for role in [NodeRole::Voter, NodeRole::StandBy, NodeRole::Spare] {
            assert_eq!(NodeRole::try_from(u64::from(role)).unwrap(), role);
        }
        let error = NodeRole::try_from(3).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Conversion);
        assert!(error.message().contains("role 3 is unknown"));
    }

    #[test]
    fn lookup_asks_voters_first_and_keeps_the_order_within_a_role() {
        let nodes = vec![
            node(1, "spare", NodeRole::Spare),
            node(2, "voter b", NodeRole::Voter),
            node(3, "stand-by", NodeRole::StandBy),
            node(4, "voter a", NodeRole::Voter),
        ];
        let order: Vec<u64> = order_for_lookup(nodes).iter().map(|node| node.id).collect();
        assert_eq!(order, [2, 4, 3, 1]);
    }

    #[test]
    fn addresses_become_voters_in_their_order_without_duplicates() {
        let store = MemoryNodeStore::from_addresses(["b:1", "a:1", "b:1"]);
        let nodes = store.get().unwrap();
        let addresses: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        assert_eq!(addresses, ["b:1", "a:1"]);
        assert!(
            nodes
                .iter()
                .all(|node| node.id == 0 && node.role == NodeRole::Voter)
        );
    }

    #[cfg(not(feature = "sqlite-store"))]
    #[test]
    fn an_excluded_store_names_its_feature() {
        let error = <dyn NodeStore>::open("servers.db").err().unwrap();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
        assert!(error.message().contains("sqlite-store"), "{error}");
    }

    #[cfg(feature = "sqlite-store")]
    #[test]
    fn every_store_keeps_to_the_contract() {
        let dir = tempfile::tempdir().unwrap();
        let stores: [Box<dyn NodeStore>; 4] = [
            Box::new(MemoryNodeStore::new([])),
            <dyn NodeStore>::open(dir.path().join("servers.db")).unwrap(),
            <dyn NodeStore>::open(dir.path().join("servers.yaml")).unwrap(),
            <dyn NodeStore>::open(dir.path().join("servers.yml")).unwrap(),
        ];
        assert!(!dir.path().join("servers.yml").exists());
        for store in stores {
            assert_eq!(store.get().unwrap(), []);
            let long = [
                node(u64::MAX, "z:1", NodeRole::Spare),
                node(2, "@a", NodeRole::Voter),
                node(3, "m:1", NodeRole::StandBy),
            ];
            store.set(&long).unwrap();
            assert_eq!(store.get().unwrap(), long);

            let twice = [
                node(5, "@a", NodeRole::Voter),
                node(6, "@a", NodeRole::Spare),
            ];
            store.set(&twice).unwrap();
            assert_eq!(store.get().unwrap(), twice[..1]);

            for refused in [&[][..], &[node(1, "", NodeRole::Voter)]] {
                let error = store.set(refused).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::Misuse);
                assert!(error.message().contains("empty"), "{error}");
            }
            assert_eq!(store.get().unwrap(), twice[..1]);
        }
    }
}
