//! A dqlite server that runs inside your process. It is the engine (`docs/engine.md`), which is linked into this library.
//!
//! ```no_run
//! use quorate::Pool;
//! use quorate::dqlite::ClusterClient;
//! use quorate::dqlite::node::{BOOTSTRAP_ID, Node, generate_id};
//! use quorate::dqlite::store::NodeRole;
//!
//! # fn main() -> quorate::Result<()> {
//! // The first node begins a cluster and is the whole of it. At its next start it finds its data again.
//! let first = Node::builder(BOOTSTRAP_ID, "127.0.0.1:9001", "data/1").start()?;
//! let pool = Pool::open("dqlite://127.0.0.1:9001/app")?;
//! pool.exec("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT)", ())?;
//!
//! // Another one joins, here or in another process, which keeps the id for the next start.
//! let id = generate_id("127.0.0.1:9002")?;
//! let second = Node::builder(id, "127.0.0.1:9002", "data/2").start()?;
//! let cluster = ClusterClient::open("dqlite://127.0.0.1:9001/app")?;
//! cluster.add(id, "127.0.0.1:9002")?;
//! cluster.assign(id, NodeRole::Voter)?;
//! # pool.close()?;
//! # second.stop()?;
//! first.stop()
//! # }
//! ```
//!
//! # Effects on your process
//!
//! - Each node has its own thread, which runs libdqlite. It also uses libuv's thread pool, which all nodes of a process
//!   share. A process may run several nodes, each with its own data directory and address.
//! - Three more threads limit the size of the node's log, monitor its leader, and log its changes.
//! - The engine's SQLite and libuv are private, so the program can have its own.
//! - libdqlite installs no signal handler and changes no signal disposition. But it writes through libuv, which does
//!   not suppress SIGPIPE: a client that closes its side and resets the connection can terminate a process that has the
//!   default disposition for SIGPIPE. [`NodeBuilder::start`] therefore starts these
//!   threads with all signals blocked, except fault signals. Your own threads and signal dispositions are unchanged.
//! - After a `fork`, the child has the [`Node`] but not its thread. In the child, [`Node::stop`] and dropping the node
//!   do nothing; the node keeps running in the parent.
//! - The first node registers fork handlers, which hold SQLite's locks during a fork, so that they are unlocked in the child.
//! - A data directory belongs to one node. It records the node's id and address, and starting with a different id or
//!   address fails.
//! - The whole log is verified at every start, except after an orderly stop with `storage=disk`. If it is corrupt and no other node has a replica, the node does not
//!   start; see [`salvage()`]. A node that has lost entries does not vote until it has caught up, and nodes with a
//!   different [`History`] ignore each other.
//! - libdqlite checks its invariants with assertions, and a failed assertion aborts the process. One can fail when a
//!   node that has run is destroyed. So a stopped node frees its databases, but a little of its memory remains until the process exits.
//! - A node that does not stop in time is abandoned. Its thread keeps running, and its data directory stays locked,
//!   until the process exits. Acknowledged changes are still on disk.
//! - If libdqlite fails to create or start a node, some memory and a few file descriptors are leaked, because libdqlite
//!   cannot destroy a node that never ran. quorate checks for the known causes of such failures before it calls
//!   libdqlite.

mod builder;
mod consensus;
pub(crate) mod directory;
pub(crate) mod engine;
mod functions;
pub(crate) mod lifecycle;
pub(crate) mod loadable;
mod monitor;
mod options;
pub(crate) mod reader;
mod storage;
mod transport;

use std::ffi::CString;
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use crate::embedded::node::builder::NodeBuilder;
pub use crate::embedded::node::directory::identity::{
    BOOTSTRAP_ID, BOOTSTRAP_ID_HASHED, check_directory,
};
pub use crate::embedded::node::directory::recovery::{last_entry, reconfigure, recover};
pub use crate::embedded::node::directory::salvage::{Inspection, LastEntry, inspect, salvage};
pub use crate::embedded::node::directory::stand_in::directory_of;
#[doc(hidden)]
pub use crate::embedded::node::directory::stand_in::{is_stand_in, make_stand_in};
#[doc(hidden)]
pub use crate::embedded::node::directory::{copy, has_older_node};
#[doc(hidden)]
pub use crate::embedded::node::engine::crash::report_crashes;
#[doc(hidden)]
pub use crate::embedded::node::lifecycle::daemon::use_limits;
#[doc(hidden)]
pub use crate::embedded::node::monitor::serve_metrics;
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
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::functions::call_each;
pub(crate) use crate::embedded::node::lifecycle::bounded::start_within;
pub(crate) use crate::embedded::node::monitor::confirm_spare;
pub(crate) use crate::embedded::node::options::{OptionValue, check_environment};
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::storage::format::read_as_any_file;
pub(crate) use crate::embedded::node::storage::progress::Record;
pub(crate) use crate::embedded::node::transport::address::{
    Address, Bindable, PRIVATE, dial_local, interface_address, private_address,
};
pub(crate) use crate::embedded::node::transport::origin::name_after;
pub(crate) use crate::embedded::node::transport::relay::Carrier;
pub(crate) use crate::embedded::node::transport::socket::{
    SOCKET, dial_shared, listen_in, name_prefix,
};

use crate::embedded::node::consensus::history::Stoppable;
use crate::embedded::node::engine::raw;
use crate::embedded::node::lifecycle::running::Running;
use crate::embedded::node::monitor::Monitor;
use crate::embedded::node::storage::listing::record_end;
use crate::embedded::node::storage::seal;
use crate::embedded::node::transport::socket::remove_socket;

use crate::config::Storage;
use crate::embedded::linux;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::process::Own;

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
    monitor: Option<Own<Monitor>>,
    storage: Storage,
    has_quota_option: bool,
    // Dropped after `running`, so that the directory is released only when the node no longer writes there.
    directory: Directory,
}

impl Node {
    /// Returns a builder for the node `id`. Others reach the node at `address` (`host:port`, or `@name` for an
    /// abstract Unix socket inside this process), and it keeps its data in `directory`.
    ///
    /// A data directory must be used with the same id and address at every start. Otherwise the start fails, unless you
    /// [allow a new address](NodeBuilder::moved). The id [`BOOTSTRAP_ID`] starts a new cluster; use [`generate_id`] for
    /// a node that joins one.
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

    /// Returns the address at which this process can connect to the node without TLS. This is the address that the node
    /// listens on or, if the node uses TLS, an abstract Unix socket that only this process can use.
    pub fn local_address(&self) -> &str {
        &self.local_address
    }

    /// Returns the absolute path of the data directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the startup messages for the node's operator, for example that its port is open to anyone, or that
    /// corrupt files were salvaged. These messages are also logged.
    pub fn messages(&self) -> &[(LogLevel, String)] {
        &self.messages
    }

    /// Returns the error that made the node stop by itself, if any. A node stops by itself if it started a new cluster
    /// in an empty directory, and an older cluster turns out to have a member at its address. It
    /// also stops if raft cannot continue, as on a full disk.
    pub fn failure(&self) -> Option<Error> {
        self.running.failure()
    }

    /// Lets clients open databases, if the node was withheld.
    pub(crate) fn serve(&self) {
        self.running.serve();
    }

    /// Lets a node without the option `quota` take all the room that it has, from now on and at later starts.
    pub(crate) fn take_all_room(&self) -> Result<()> {
        if !self.has_quota_option {
            storage::mode::forget_quota(self.directory.path())?;
            self.running.take_all_room();
        }
        Ok(())
    }

    /// Returns a function that stops the node, which from then on reports that reason.
    pub(crate) fn stopper(&self) -> impl FnOnce(Error) + use<> {
        let running = Arc::clone(&self.running);
        move |reason| running.stop_for(reason)
    }

    /// Returns a function that gives the file with the node's pages for as long as the node runs. That never blocks.
    pub(crate) fn pages(&self) -> impl Fn() -> Option<OwnedFd> + Send + Sync + use<> {
        let running = Arc::downgrade(&self.running);
        move || running.upgrade()?.pages()
    }

    /// Prepares for a graceful shutdown: hands the leadership over to another voter, and then the voter role to another
    /// node, so that the cluster does not have to detect a failure first.
    ///
    /// Blocks, without a deadline, until libdqlite is done.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Node`] if the handover is incomplete, for
    /// example because there is no other node; the node can still be stopped. [`ErrorKind::Forked`] if called in a
    /// forked child of the process that started the node.
    pub fn handover(&mut self) -> Result<()> {
        let handed = self.running.handover();
        handed.map_err(|error| error.with_node(&self.address))
    }

    /// Stops the node and closes its connections. Its data is on disk when this returns. Does nothing in a forked child
    /// of the process that started the node.
    ///
    /// Blocks until the requests in progress have finished, or until the [stop timeout](NodeBuilder::stop_timeout)
    /// expires. A pending connection attempt to another node can delay the stop by 5 seconds for each address of that
    /// node.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`] if the stop timeout expires. The node is then abandoned, but its acknowledged changes are
    /// on disk. [`ErrorKind::Node`] if libdqlite could not stop the node. Its memory is then leaked.
    pub fn stop(mut self) -> Result<()> {
        self.halt()
    }

    fn halt(&mut self) -> Result<()> {
        // A node that stops is neither ready nor stalled.
        self.monitor.take();
        match self.running.stop(|| remove_socket(self.directory.path())) {
            None => Ok(()),
            Some(Ok(())) => {
                record_end(self.directory.path());
                if self.storage == Storage::Disk && self.running.failure().is_none() {
                    seal::write(self.directory.path());
                }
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

/// Generates a node id from `address` and the current time. Each call returns a different id.
///
/// # Errors
///
/// [`ErrorKind::Config`] if the address contains a NUL. [`ErrorKind::Unsupported`] on another system than Linux.
pub fn generate_id(address: &str) -> Result<u64> {
    let address = CString::new(address).map_err(|error| {
        Error::new(ErrorKind::Config, "the node's address contains a NUL").with_source(error)
    })?;
    linux::require().map(|()| raw::generate_id(&address))
}

/// Returns the version of the engine's dqlite: major, minor, release.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`] on another system than Linux.
pub fn library_version() -> Result<(u32, u32, u32)> {
    linux::require().map(|()| raw::dqlite_version())
}

/// Returns the version of the engine's SQLite, such as `3.53.4`.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`] on another system than Linux.
pub fn sqlite_version() -> Result<&'static str> {
    linux::require().map(|()| raw::sqlite_version())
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
