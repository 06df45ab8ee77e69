//! The founding of a cluster, and what keeps it apart from an older one.
//!
//! A first node that has lost its disk cannot tell that from its very first start, and founds a second cluster. That has
//! [terms] of its own, by which the [guard](crate::embedded::node::consensus::guard) drops the messages of the other. Two more rules need no patch:
//!
//! 1. A node that is the only voter connects to no node outside its cluster. Nodes answer over connections that they
//!    make themselves, so the older cluster never learns the new term.
//! 2. A node that has founded a cluster, and is called by an outsider before it has had any other member, stops, and
//!    does not start again. The outsider's cluster has a node at this address, and clients would write to both.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::VERSION;
use crate::embedded::node::directory::unjoined;
use crate::embedded::node::storage::listing::{Closed, METADATA, read};
use crate::embedded::node::storage::progress::PROGRESS;
use crate::embedded::node::storage::repair;
use crate::embedded::node::storage::survey::{Survey, voters};
use crate::embedded::node::storage::terms::{self, Beginning};
use crate::embedded::node::transport::address::dial_local;
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::DialFn;
use crate::net::socket::Socket;
use crate::node_store::NodeInfo;

/// The file of a node that has founded its cluster and has had no other member. It is empty, or has the address of an
/// outsider that has called.
pub(crate) const FOUNDED: &str = "quorate-founded";
/// The longest list of members that is read, in bytes.
const MAX_LIST: u32 = 1 << 20;

/// Returns the address of an outsider that has called the node of this directory.
pub(crate) fn outsider(directory: &Path) -> Result<Option<String>> {
    let address = read(directory, FOUNDED)?;
    Ok((!address.is_empty()).then(|| String::from_utf8_lossy(&address).into_owned()))
}

/// Fails if an outsider has called the node of this directory.
pub(crate) fn check(directory: &Path) -> Result<()> {
    outsider(directory)?.map_or(Ok(()), |outsider| Err(conflict(directory, &outsider)))
}

fn conflict(directory: &Path, outsider: &str) -> Error {
    let directory = directory.display();
    Error::new(
        ErrorKind::Node,
        format!(
            "the node in {directory} has founded a new cluster, but the node at {outsider} (noted in {FOUNDED}) counts \
             it as a member of an older one, for example after the loss of a disk. To join the older cluster, move the \
             directory away, and start the node with --join {outsider} (join={outsider} in a connection string; if the \
             node has the id 1, give it a new id). To keep the new cluster instead, or to read what was written to it, \
             run `quorate recover {directory}`"
        ),
    )
}

/// Begins the log of a first node, unless it has one. Returns true if it did.
pub(crate) fn found(directory: &Path, survey: &Survey, own: &NodeInfo) -> Result<bool> {
    // A start that was interrupted below has left a term without a log.
    let is_new = survey.metadata.term == 0 || directory.join(FOUNDED).exists();
    if !is_new || !survey.listing.is_empty() {
        return Ok(false);
    }
    repair::write(directory, FOUNDED, b"")?;
    repair::set_term(directory, terms::begin(Beginning::Founding, 0))?;
    repair::set_members(directory, 1, 1, std::slice::from_ref(own))?;
    Ok(true)
}

/// Takes back what [`found`] has written, for a node that has never run.
pub(crate) fn undo_founding(directory: &Path) -> Result<()> {
    let segment = Closed { first: 1, last: 1 }.name();
    let files = [&*segment, METADATA[0], METADATA[1], PROGRESS, FOUNDED];
    files
        .iter()
        .try_for_each(|name| repair::remove(directory, name))
}

/// A node that can be stopped from any thread.
pub(crate) trait Stoppable: Send + Sync {
    /// Stops the node, which from then on reports `reason`.
    fn stop_for(&self, reason: Error);
}

/// The check of each connection that a node makes, if it started as the only voter.
pub(crate) struct Gate {
    directory: PathBuf,
    id: u64,
    /// The members, as they were last seen.
    members: Mutex<Vec<NodeInfo>>,
    /// The local address of the node, and the node, once it runs.
    node: OnceLock<(String, Weak<dyn Stoppable>)>,
    is_stopping: AtomicBool,
}

impl Gate {
    pub(crate) fn new(directory: &Path, id: u64, members: Vec<NodeInfo>) -> Arc<Gate> {
        Arc::new(Gate {
            directory: directory.to_owned(),
            id,
            members: Mutex::new(members),
            node: OnceLock::new(),
            is_stopping: AtomicBool::new(false),
        })
    }

    /// Returns a function that connects with `dial` where that is allowed.
    pub(crate) fn around(self: &Arc<Self>, dial: Arc<DialFn>) -> Arc<DialFn> {
        let gate = Arc::clone(self);
        Arc::new(move |address, deadline| {
            gate.admit(address, deadline).map_err(io::Error::other)?;
            dial(address, deadline)
        })
    }

    pub(crate) fn attach(&self, local_address: &str, node: Weak<dyn Stoppable>) {
        self.node.get_or_init(|| (local_address.to_owned(), node));
    }

    /// Fails if the node must not connect to `address`. libdqlite then tries again after a second.
    fn admit(&self, address: &str, deadline: Deadline) -> Result<()> {
        // A follower may have a leader that it has not heard of yet.
        let allows = |members: &[NodeInfo]| {
            !voters(members).eq([self.id]) || members.iter().any(|node| node.address == address)
        };
        if !allows(&self.members.lock()) {
            let Some((local_address, _)) = self.node.get() else {
                return Err(Error::new(ErrorKind::Node, "the node is still starting"));
            };
            let socket = Socket::new(dial_local(local_address)?)?;
            let members = Channel::new(socket, VERSION, MAX_LIST).nodes(&Call::until(deadline))?;
            if !allows(&members) {
                self.turn_away(address)?;
                let message = "it is not a member of the cluster";
                return Err(Error::new(ErrorKind::Node, message));
            }
            *self.members.lock() = members;
        }
        unjoined::remove(&self.directory)?;
        repair::remove(&self.directory, FOUNDED)
    }

    /// Stops a node that has had no other member, because the outsider at `address` cannot be a former one.
    pub(crate) fn turn_away(&self, address: &str) -> Result<()> {
        let Some((_, node)) = self.node.get() else {
            return Ok(());
        };
        if !self.directory.join(FOUNDED).exists() || self.is_stopping.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let noted = repair::write(&self.directory, FOUNDED, address.as_bytes());
        let reason = conflict(&self.directory, address);
        // The stop waits for the thread that runs this function.
        let node = Weak::clone(node);
        let stop = move || {
            if let Some(node) = node.upgrade() {
                node.stop_for(reason);
            }
        };
        start_thread("quorate-stop", "that stops the node", stop)
            .inspect_err(|_| self.is_stopping.store(false, Ordering::Release))?;
        noted
    }
}
