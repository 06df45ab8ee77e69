//! Operations on the data directory of a node that does not run.

use std::ffi::CString;
use std::path::Path;
use std::time::Duration;

use crate::embedded::node::directory::{Directory, remove_socket};
use crate::embedded::node::library::Library;
use crate::embedded::node::raw::RawNode;
use crate::embedded::node::{BOOTSTRAP_ID, identity};
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;

/// The last entry of a log. Of two logs, the one with the greater last entry is the newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastEntry {
    /// The term in which the entry was made. Each election begins a new term.
    pub term: u64,
    /// The position of the entry in the log, counted from 1.
    pub index: u64,
}

/// Replaces the members of the cluster in a data directory, by force. This is for a cluster that has lost the
/// majority of its voters.
///
/// Changes that only other nodes have are lost. The steps are therefore:
///
/// 1. stop all nodes of the cluster;
/// 2. find the directory with the greatest [`last_entry`];
/// 3. call this once, on that directory, with the nodes that the cluster will have;
/// 4. copy the directory to each of the other nodes in place of their own, without `quorate-node.yaml` and
///    `info.yaml`;
/// 5. start the nodes.
///
/// # Errors
///
/// [`ErrorKind::Config`] if the list is empty, or has a node without an id or an address. [`ErrorKind::Node`] if the
/// directory has no log or is in use, or libdqlite refuses it.
pub fn reconfigure(directory: impl AsRef<Path>, nodes: &[NodeInfo]) -> Result<()> {
    let directory = existing(directory.as_ref())?;
    reconfigure_in(&directory, nodes)?;
    identity::renew(&directory, nodes)
}

/// Works like [`reconfigure`], in a directory that the caller has locked.
pub(crate) fn reconfigure_in(directory: &Directory, nodes: &[NodeInfo]) -> Result<()> {
    if nodes.is_empty()
        || nodes
            .iter()
            .any(|node| node.id == 0 || node.address.is_empty())
    {
        return Err(Error::new(
            ErrorKind::Config,
            "a cluster needs one node or more, each with an id and an address",
        ));
    }
    idle_node(directory)?.recover(nodes)
}

/// Returns the last entry of the log in the data directory of a node that does not run. Reading it may rename files
/// of the log.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`] before libdqlite 1.17.0. [`ErrorKind::Node`] if the directory is in use, or has no log.
pub fn last_entry(directory: impl AsRef<Path>) -> Result<LastEntry> {
    let directory = existing(directory.as_ref())?;
    let library = Library::open(None)?;
    // This is checked before a node is created, because libdqlite leaks parts of the node.
    let describe = library.need(
        &library.functions.describe_last_entry,
        "the last entry of a log",
    )?;
    let (index, term) = idle_node(&directory)?.last_entry(describe)?;
    Ok(LastEntry { term, index })
}

/// Locks a directory that exists.
fn existing(directory: &Path) -> Result<Directory> {
    if !directory.is_dir() {
        return Err(Error::new(
            ErrorKind::Node,
            format!("there is no data directory {}", directory.display()),
        ));
    }
    let directory = Directory::prepare(directory)?;
    // A process that was killed leaves its socket behind, which most programs cannot copy.
    remove_socket(&directory);
    Ok(directory)
}

/// Returns a node object that is never started. Its id and address have no meaning.
fn idle_node(directory: &Directory) -> Result<RawNode> {
    let library = Library::open(None)?;
    let address = CString::from(c"1");
    let path = directory.c_path(library)?;
    let mut node = RawNode::create(library, BOOTSTRAP_ID, &address, &path, None, Duration::ZERO)?;
    if let Some(set) = library.functions.set_auto_recovery.function {
        // Reading the log must not remove any of it.
        node.set("auto_recovery", set, false)?;
    }
    Ok(node)
}
