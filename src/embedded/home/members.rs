//! The node store of a pool that has opened a directory.

use std::sync::Arc;

use crate::embedded::private::Anchor;
use crate::error::Result;
use crate::node_store::{NodeInfo, NodeStore, YamlNodeStore};

/// The list of nodes in a directory. Only the owner of the directory writes it, and only while it is the same one.
pub(super) struct Members {
    pub(super) file: YamlNodeStore,
    pub(super) own: Arc<str>,
    pub(super) anchor: Arc<Anchor>,
}

impl NodeStore for Members {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        let mut nodes = match self.anchor.is_in_place() {
            true => self.file.get()?,
            // A dial of the own address says what has happened.
            false => Vec::new(),
        };
        // A pool may have stored a list from before the node joined. The node knows the leader when all of those are gone.
        if nodes.iter().all(|node| node.address != *self.own) {
            nodes.push(NodeInfo::voter(0, &*self.own));
        }
        Ok(nodes)
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        self.file.set(nodes)
    }

    fn is_refreshed(&self) -> bool {
        self.anchor.is_own() && self.anchor.is_in_place()
    }
}
