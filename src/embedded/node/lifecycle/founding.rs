//! The restart by which a node that has waited to join founds a cluster instead.

use crate::embedded::node::consensus::history;
use crate::embedded::node::storage::survey::Survey;
use crate::embedded::node::transport::address::Bindable;
use crate::embedded::node::{Node, NodeBuilder};
use crate::error::Result;
use crate::node_store::NodeInfo;

impl Node {
    /// Stops the node, begins a log in which it is the only voter, and starts it with `options`. A node that has got a log
    /// meanwhile keeps that. The directory stays locked, and the local address the same.
    pub(crate) fn found(mut self, options: NodeBuilder) -> Result<Node> {
        self.halt()?;
        let own = NodeInfo::voter(self.id, &self.address);
        let local = self.local_address.strip_prefix('@');
        let local = local.map(|name| Bindable::Abstract(name.to_owned()));
        let directory = self.directory.pass_on();
        drop(self);
        history::found(directory.path(), &Survey::of(directory.path())?, &own)?;
        options.start_at(directory, local)
    }
}
