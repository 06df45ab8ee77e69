//! dqlite: SQLite replicated by raft, with a binary protocol of its own.

pub mod app;
mod backend;
pub(crate) mod channel;
mod cluster;
mod home;
mod leader;
pub mod node;
mod outcome;
mod probe;
pub(crate) mod session;
pub(crate) mod wire;

/// Stores that keep the addresses of a cluster's nodes between runs; see [`NodeStore`](store::NodeStore).
pub mod store {
    pub use crate::node_store::{
        MemoryNodeStore, NodeInfo, NodeRole, NodeStore, YamlNodeStore, order_for_lookup,
    };
    #[cfg(feature = "sqlite-store")]
    pub use crate::node_store::{SqliteNodeStore, SqliteNodeStoreBuilder};
}

use std::sync::Arc;

use crate::config::Config;
use crate::error::Result;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Backend;

pub use crate::dqlite::cluster::{ClusterClient, DatabaseFile, NodeMetadata, NodeView};

pub(crate) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<Box<dyn Backend>> {
    home::check_not_sqlite_file(config)?;
    Ok(Box::new(backend::DqliteBackend::new(config, cluster)?))
}
