//! A dqlite server inside this process: libdqlite's node, opened at run time.
//!
//! libdqlite (`libdqlite.so.0`) is not linked but opened at its first use, so a program that is only a client does
//! not need it. It is the engine that this crate builds or a package brings, or else the system's (`docs/engine.md`). The environment
//! variable `QUORATE_LIBDQLITE` or [`NodeBuilder::library`] names another file.
//!
//! ```no_run
//! use quorate::Pool;
//! use quorate::dqlite::ClusterClient;
//! use quorate::dqlite::node::{BOOTSTRAP_ID, Node, generate_id};
//! use quorate::dqlite::store::NodeRole;
//!
//! # fn main() -> quorate::Result<()> {
//! // The first node begins a cluster and is the whole of it. At its next start it finds its data again.
//! let first = Node::builder(BOOTSTRAP_ID, "10.0.0.1:9001", "data/1").start()?;
//! let pool = Pool::open("dqlite://10.0.0.1:9001/app")?;
//! pool.exec("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT)", ())?;
//!
//! // Another one joins, here or in another process, which keeps the id for the next start.
//! let id = generate_id("10.0.0.1:9002")?;
//! let second = Node::builder(id, "10.0.0.1:9002", "data/2").start()?;
//! let cluster = ClusterClient::open("dqlite://10.0.0.1:9001/app")?;
//! cluster.add(id, "10.0.0.1:9002")?;
//! cluster.assign(id, NodeRole::Voter)?;
//! # pool.close()?;
//! # second.stop()?;
//! first.stop()
//! # }
//! ```
//!
//! # What the host should know
//!
//! - A node has a thread of its own, on which libdqlite runs everything, and uses the threads of libuv's pool, which
//!   all nodes of a process share. A process may run several nodes, each with its own directory and address.
//! - Two more threads limit the size of the node's log and watch its leader. These, the end of a statement whose client
//!   has gone, and other corrections are patches of libdqlite, which `QUORATE_PATCHES=off` turns off. Other users of SQLite
//!   and libuv are not affected.
//! - libdqlite installs no signal handler and changes no disposition. But libuv, which writes for it, does not
//!   suppress SIGPIPE: a client that closes its side and resets the connection can end a process that has
//!   left SIGPIPE at its default (1.11.1 and 1.18.6). [`NodeBuilder::start`] therefore starts these threads with all
//!   signals except faults blocked. The host's own threads and dispositions stay as they are. If the host has used
//!   libuv's thread pool before, the threads of the pool keep their mask, and the host must ignore SIGPIPE.
//! - After a `fork`, the child has the object but not the thread. In the child, [`Node::stop`] and dropping the node
//!   do nothing; the parent's node continues.
//! - The first node registers an exit handler. It acts only in forked children, which libuv would crash when they exit.
//!   It also registers fork handlers, which hold SQLite's locks during a fork, so that the child finds them free.
//! - A data directory belongs to one node. It records the node's id and address, and a start with others is refused.
//! - Each start checks the whole log. A node that has the only copy of a damaged one does not start; see [`salvage()`].
//!   One that has lost entries does not vote until it has caught up, and nodes of different [`History`] ignore each other.
//! - libdqlite checks its own invariants with assertions, and a failed one ends the process. Releases after 1.11 may
//!   fail one when a node that has run is destroyed (1.18.6, after a cancelled query). With them, a stopped node's
//!   object is therefore leaked: the copy of its databases in memory and a few descriptors remain until the process
//!   ends.
//! - A node that does not stop in time is abandoned. Its thread continues, and its directory stays locked, until the
//!   process ends. Acknowledged changes are on disk nevertheless.
//! - A create or start that fails inside libdqlite leaks some memory and a few descriptors, because libdqlite cannot
//!   take down a node that never ran. Whatever is known to fail is refused before it gets there.

mod builder;
mod consensus;
pub(crate) mod directory;
mod engine;
mod functions;
pub(crate) mod lifecycle;
mod options;
mod patches;
pub(crate) mod reader;
mod storage;
mod transport;

use std::ffi::CString;
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use crate::embedded::node::builder::NodeBuilder;
#[doc(hidden)]
pub use crate::embedded::node::directory::copy;
pub use crate::embedded::node::directory::identity::{
    BOOTSTRAP_ID, BOOTSTRAP_ID_HASHED, check_directory,
};
pub use crate::embedded::node::directory::recovery::{last_entry, reconfigure, recover};
pub use crate::embedded::node::directory::salvage::{Inspection, LastEntry, inspect, salvage};
pub use crate::embedded::node::storage::survey::Damage;
pub use crate::embedded::node::storage::terms::History;

pub(crate) use crate::embedded::node::consensus::outdated::Peers;
pub(crate) use crate::embedded::node::directory::files::{
    has_log, is_empty_file, is_socket, is_sqlite_file, refuse,
};
pub(crate) use crate::embedded::node::directory::identity::{
    CLUSTER, JOIN, is_first, members, recorded,
};
pub(crate) use crate::embedded::node::directory::recovery::reconfigure_in;
pub(crate) use crate::embedded::node::directory::salvage::check_records;
pub(crate) use crate::embedded::node::directory::{Directory, release_inherited_locks};
pub(crate) use crate::embedded::node::engine::library::PATH_VARIABLE;
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::functions::call_each;
pub(crate) use crate::embedded::node::lifecycle::bounded::start_within;
pub(crate) use crate::embedded::node::options::OptionValue;
pub(crate) use crate::embedded::node::patches::PATCHES_VARIABLE;
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::storage::format::read_as_any_file;
pub(crate) use crate::embedded::node::transport::address::{
    Address, Bindable, PRIVATE, dial_local, interface_address, private_address,
};
pub(crate) use crate::embedded::node::transport::relay::Carrier;
pub(crate) use crate::embedded::node::transport::socket::{SOCKET, dial_shared, listen_in};

use crate::embedded::node::engine::library::Library;
use crate::embedded::node::lifecycle::running::Running;
use crate::embedded::node::storage::listing::record_end;
use crate::embedded::node::transport::socket::remove_socket;

use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;

/// A dqlite node that runs in this process. It stops when it is dropped.
///
/// Its methods may be called from any thread.
pub struct Node {
    running: Arc<Running>,
    messages: Vec<(LogLevel, String)>,
    id: u64,
    address: String,
    bind_address: String,
    local_address: String,
    // Dropped after `running`, so that the directory is released only when the node no longer writes there.
    directory: Directory,
}

impl Node {
    /// Returns a builder for the node `id`. Others reach the node at `address` (`host:port`, or `@name` for an
    /// abstract Unix socket inside this process), and it keeps its data in `directory`.
    ///
    /// A node must be given the same id and address, and a directory its own node, at every start. Others are
    /// refused, except for [an address that was changed on purpose](NodeBuilder::moved). The id [`BOOTSTRAP_ID`]
    /// starts a cluster; [`generate_id`] makes one for a node that joins.
    pub fn builder(id: u64, address: &str, directory: impl Into<PathBuf>) -> NodeBuilder {
        NodeBuilder::new(id, address, directory.into())
    }

    /// Returns the node's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the address at which clients and other nodes reach the node.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the address that the node listens on, with host names resolved.
    pub fn bind_address(&self) -> &str {
        &self.bind_address
    }

    /// Returns the address at which this process reaches the node in plain text: the address that the node listens on
    /// or, if it has TLS, an abstract Unix socket that only this process can use.
    pub fn local_address(&self) -> &str {
        &self.local_address
    }

    /// Returns the absolute path of the data directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns what the node's operator should be told of its start: that its port is open to anybody, or that damaged
    /// files were set aside. These messages are logged too.
    pub fn messages(&self) -> &[(LogLevel, String)] {
        &self.messages
    }

    /// Returns the reason if the node has stopped by itself. It does so if it has founded a cluster in an empty
    /// directory, and an older cluster turns out to have a member at its address. With libdqlite 1.11, it also does if it
    /// has peers and cannot write to its log.
    pub fn failure(&self) -> Option<Error> {
        self.running.failure()
    }

    /// Returns a function that gives the file with the node's pages for as long as the node runs. That never blocks.
    pub(crate) fn pages(&self) -> impl Fn() -> Option<OwnedFd> + Send + Sync + use<> {
        let running = Arc::downgrade(&self.running);
        move || running.upgrade()?.pages()
    }

    /// Hands over the node's duties before a stop: the leadership to another voter, then its vote to another node, so
    /// that the cluster need not notice the loss first.
    ///
    /// Blocks, without a deadline, until libdqlite is done.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] before libdqlite 1.15.0. [`ErrorKind::Node`] if not everything could be handed
    /// over, for example because there is no other node; the node may be stopped nevertheless. [`ErrorKind::Forked`]
    /// if called in a child of the process that started the node.
    pub fn handover(&mut self) -> Result<()> {
        let handed = self.running.handover();
        handed.map_err(|error| error.with_node(&self.address))
    }

    /// Stops the node. It closes its connections, and its data is on disk when this returns. Does nothing in a child
    /// of the process that started the node.
    ///
    /// Blocks until the requests in progress have ended, at most for the [time limit](NodeBuilder::stop_timeout). An
    /// attempt to reach another node can delay the stop by 5 seconds for each address of that node.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`] if the limit has passed. The node is then abandoned, and its acknowledged changes are
    /// on disk. [`ErrorKind::Node`] if libdqlite could not stop the node. Its memory is then leaked.
    pub fn stop(mut self) -> Result<()> {
        self.halt()
    }

    fn halt(&mut self) -> Result<()> {
        match self.running.stop(|| remove_socket(self.directory.path())) {
            None => Ok(()),
            Some(Ok(())) => {
                record_end(self.directory.path());
                Ok(())
            }
            Some(Err(error)) => {
                // The node's thread may still write to the directory.
                self.directory.keep_locked();
                Err(error.with_node(&self.address))
            }
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Err(error) = self.halt() {
            log::warn!("a node could not be stopped and is leaked: {error}");
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.id)
            .field("address", &self.address)
            .field("bind_address", &self.bind_address)
            .field("directory", &self.directory.path())
            .finish_non_exhaustive()
    }
}

/// Makes a node id from `address` and the clock. Two calls return two different ids.
///
/// # Errors
///
/// [`ErrorKind::Config`] if the address contains a NUL. [`ErrorKind::Node`] if libdqlite is missing.
pub fn generate_id(address: &str) -> Result<u64> {
    let address = CString::new(address).map_err(|error| {
        Error::new(ErrorKind::Config, "the node's address contains a NUL").with_source(error)
    })?;
    Ok(Library::open(None)?.generate_id(&address))
}

/// Reports whether the leadership can be transferred safely. 1.11.1 may crash when it is.
pub(crate) fn may_pass_leadership() -> bool {
    library_version().is_ok_and(|version| version >= (1, 12, 0))
}

/// Returns the version of libdqlite: major, minor, release.
///
/// The number that 1.11 and 1.15 give for themselves is corrected. 1.16.6, 1.17.2 and 1.18.1 cannot be told from the release
/// before them.
///
/// # Errors
///
/// [`ErrorKind::Node`] if libdqlite is missing.
pub fn library_version() -> Result<(u32, u32, u32)> {
    Ok(Library::open(None)?.version())
}

/// Returns the version of the SQLite with which libdqlite runs statements, such as `3.53.2`.
///
/// # Errors
///
/// [`ErrorKind::Node`] if libdqlite is missing, or does not show its SQLite.
pub fn sqlite_version() -> Result<&'static str> {
    let sqlite = Library::open(None)?.sqlite.as_ref();
    let unknown = || Error::new(ErrorKind::Node, "the SQLite of libdqlite was not found");
    sqlite.map(|sqlite| sqlite.version).ok_or_else(unknown)
}

const _: () = {
    const fn is_send_and_sync<T: Send + Sync>() {}
    is_send_and_sync::<Node>();
};

// The program's functions are called only on threads of the node, where a panic is caught. Nothing is left half done.
impl std::panic::UnwindSafe for Node {}
impl std::panic::RefUnwindSafe for Node {}
impl std::panic::UnwindSafe for NodeBuilder {}
impl std::panic::RefUnwindSafe for NodeBuilder {}
