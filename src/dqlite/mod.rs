//! dqlite: SQLite replicated by raft, with a binary protocol of its own.

// For the program `quorate` alone.
#[doc(hidden)]
pub mod activity;
pub(crate) mod backend;
pub(crate) mod channel;
mod cluster;
mod confirmation;
// For the program `quorate` alone.
#[doc(hidden)]
pub mod copies;
pub(crate) mod facts;
mod floor;
pub(crate) mod history;
mod identity;
mod leader;
mod outcome;
#[cfg(with_node)]
pub(crate) mod pages;
pub(crate) mod probe;
pub(crate) mod session;
mod succession;
pub(crate) mod voters;
pub(crate) mod wire;

/// Stores that keep the addresses of a cluster's nodes between runs; see [`NodeStore`](store::NodeStore).
pub mod store {
    pub use crate::node_store::{
        MemoryNodeStore, NodeInfo, NodeRole, NodeStore, YamlNodeStore, order_for_lookup,
    };
    #[cfg(feature = "sqlite-store")]
    pub use crate::node_store::{SqliteNodeStore, SqliteNodeStoreBuilder};
}

pub use crate::dqlite::cluster::{ClusterClient, DatabaseFile, NodeMetadata, NodeView};
// For the program `quorate` alone.
#[cfg(with_node)]
#[doc(hidden)]
pub use crate::embedded::host;
#[cfg(with_node)]
#[doc(inline)]
pub use crate::embedded::{app, node};
