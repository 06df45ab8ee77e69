//! A dqlite node that manages its own membership: it joins its cluster and is assigned a role, and the cluster gives
//! that role to another node if this one fails.
//!
//! ```no_run
//! use std::time::Duration;
//! use quorate::dqlite::app::App;
//!
//! # fn main() -> quorate::Result<()> {
//! // The first program; the others add `.cluster(["10.0.0.1:9001"])`.
//! let app = App::builder("data").address("10.0.0.1:9001").start()?;
//! app.ready(Duration::from_secs(30))?;
//! let pool = app.open("app")?;
//! pool.exec("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT)", ())?;
//! # pool.close()?;
//! // At the end, so that the cluster need not notice the loss first.
//! app.handover(Duration::from_secs(10))?;
//! app.close()
//! # }
//! ```
//!
//! A cluster of two nodes has one voter, and a stand-by with a replica of the data. A cluster of three or more nodes
//! has three voters, and stand-bys that replace failed voters. The leader's app maintains these roles. The
//! documentation of [nodes](crate::embedded::node) also applies to apps.
//!
//! The data directory has the same files as that of go-dqlite's `app`, and a cluster may mix quorate and go-dqlite
//! nodes. Other processes on the same machine can connect to the node with `dqlite:///directory/database`.

mod answers;
mod builder;
mod catch_up;
pub(crate) mod files;
mod first;
mod initial;
mod joining;
mod keeper;
mod promotion;
mod rivals;
pub(crate) mod roles;
mod slot;

use std::fmt;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub use crate::embedded::app::builder::AppBuilder;

use crate::config::Config;
use crate::dqlite::ClusterClient;
use crate::dqlite::backend::DqliteBackend;
use crate::embedded::app::files::record_joining;
use crate::embedded::app::keeper::Keeper;
use crate::embedded::app::slot::Slot;
use crate::embedded::node::JOIN;
#[cfg(doc)]
use crate::embedded::node::Node;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;

/// The pause after the leader has refused a change because of another one.
const BUSY_PAUSE: Duration = Duration::from_millis(50);

/// A dqlite node that joins its cluster and manages roles automatically. It is closed when it is dropped.
///
/// It can be used from any thread. Its pools and clients keep working after it is closed, as long as other nodes are
/// running.
pub struct App {
    // The properties of the node, which are still known after it was stopped, with those in `keeper.task`.
    bind_address: String,
    // Dropped before the node, to which it sends requests.
    keeper: Keeper,
    node: Arc<Slot>,
}

impl App {
    /// Returns a builder for an app that keeps its data in `directory`, which is created if it is missing.
    pub fn builder(directory: impl Into<PathBuf>) -> AppBuilder {
        AppBuilder::new(directory.into())
    }

    /// Returns the id of the node.
    pub fn id(&self) -> u64 {
        self.keeper.task.id
    }

    /// Returns the address at which the other nodes and clients reach the node.
    pub fn address(&self) -> &str {
        &self.keeper.task.address
    }

    /// Returns the address that the node listens on, with host names resolved.
    pub fn bind_address(&self) -> &str {
        &self.bind_address
    }

    /// Returns the address at which this process can connect to the node without TLS; see [`Node::local_address`].
    pub fn local_address(&self) -> &str {
        &self.node.local_address
    }

    /// Returns the absolute path of the data directory.
    pub fn directory(&self) -> &Path {
        &self.keeper.task.directory
    }

    /// Waits until the node is a member of its cluster and has its role, or until the deadline.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`], with the reason why the node is not ready. [`ErrorKind::Closed`] if the app was
    /// closed.
    pub fn ready(&self, deadline: impl Into<Deadline>) -> Result<()> {
        self.ready_within(deadline.into(), None)
    }

    pub(crate) fn ready_within(
        &self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> Result<()> {
        self.check_process()?;
        let call = Call {
            deadline,
            cancel,
            closing: None,
        };
        let ready = self.keeper.wait_ready(&call);
        self.failure().map_or(ready, Err)
    }

    /// Waits until the node is ready and, unless it is a spare, has the data of its cluster. For the CLI alone.
    #[doc(hidden)]
    pub fn caught_up(&self) -> Result<()> {
        self.ready(Deadline::NONE)?;
        catch_up::wait(&self.cluster()?, &self.keeper.task, || self.check_open())
    }

    /// Reports whether the node still waits to be added to a cluster, and so has no role. For the CLI alone.
    #[doc(hidden)]
    pub fn is_joining(&self) -> bool {
        self.directory().join(JOIN).exists()
    }

    /// Returns the error that made the node stop by itself, if any; see [`Node::failure`].
    pub fn failure(&self) -> Option<Error> {
        self.node.failure()
    }

    /// Returns a client configuration for the database `name`. It includes the nodes of the cluster and the settings
    /// needed to connect to them. You can set more options on it before you create a pool or a cluster client from it.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`] if the name is not a plain file name.
    pub fn config(&self, name: &str) -> Result<Config> {
        let mut config = self.keeper.task.client.clone();
        config.name = name.to_owned();
        config.validate()?;
        Ok(config)
    }

    /// Returns a client that administers the cluster.
    ///
    /// # Errors
    ///
    /// The same as for [`ClusterClient::with_config`].
    pub fn cluster(&self) -> Result<ClusterClient> {
        ClusterClient::start(self.keeper.task.client.clone(), DqliteBackend::new)
    }

    /// Prepares for a graceful shutdown: hands the node's role over to a node with a lower role, and the leadership to
    /// another voter. Call this before closing the app, so that the cluster does not have to detect a failure first.
    ///
    /// # Errors
    ///
    /// The error that prevented the handover, for example a timeout. The app can still be closed.
    pub fn handover(&self, deadline: impl Into<Deadline>) -> Result<()> {
        self.handover_within(deadline.into(), None)
    }

    pub(crate) fn handover_within(
        &self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> Result<()> {
        self.check_open()?;
        self.keeper
            .hand_over(&self.client_within(deadline, cancel)?)
    }

    /// Performs a [handover](App::handover), and removes the node from the cluster. Close the app afterwards. If an app
    /// is later started with the same data directory, the node rejoins the cluster.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`] if this is the only node of the cluster. Otherwise the error that prevented the removal.
    pub fn leave(&self, deadline: impl Into<Deadline>) -> Result<()> {
        self.leave_within(deadline.into(), None)
    }

    pub(crate) fn leave_within(
        &self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> Result<()> {
        self.check_open()?;
        let client = self.client_within(deadline, cancel)?;
        let nodes = client.nodes()?;
        if !nodes.iter().any(|node| node.id == self.keeper.task.id) {
            // It was removed by another client, or by a call whose answer was lost.
            return record_joining(&self.keeper.task.directory, true);
        }
        if nodes.len() == 1 {
            return Err(Error::new(
                ErrorKind::Config,
                "the node is the only one of its cluster, whose data would be lost: close it instead",
            ));
        }
        self.keeper.hand_over(&client)?;
        // This comes first. A node that joins finds out if it still is a member, but one that does not join would stay
        // outside if the process ended after the removal.
        record_joining(&self.keeper.task.directory, true)?;
        loop {
            match client.remove(self.keeper.task.id) {
                // The leader makes one change at a time, and an app may just be changing a role.
                Err(error) if error.kind() == ErrorKind::Busy => {
                    client.pause(BUSY_PAUSE).map_err(|_| error)?;
                }
                removed => return removed,
            }
        }
    }

    /// Stops the app's background thread and the node. The node's data is on disk when this returns. A second call does
    /// nothing, and neither does a call in a forked child of the process that started the app.
    ///
    /// Can block for as long as [`Node::stop`], and up to 5 s longer if an [`on_roles`](AppBuilder::on_roles) callback
    /// is set.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::stop`].
    pub fn close(&self) -> Result<()> {
        if !self.node.is_ours() {
            return Ok(());
        }
        self.keeper.end();
        self.node.close()
    }

    /// Connects to the node, unless it was stopped.
    pub(crate) fn dial(&self) -> Result<OwnedFd> {
        self.node.dial()
    }

    /// Returns the file with the node's pages, if it runs and shares them. Never blocks.
    pub(crate) fn pages(&self) -> Option<OwnedFd> {
        self.node.pages()
    }

    fn check_process(&self) -> Result<()> {
        if self.node.is_ours() {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Forked,
            "the app belongs to the parent process and continues there",
        ))
    }

    fn check_open(&self) -> Result<()> {
        self.check_process()?;
        self.node.check_open()
    }

    fn client_within(
        &self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> Result<ClusterClient> {
        let client = self.cluster()?.within(deadline);
        Ok(match cancel {
            Some(cancel) => client.cancel_with(cancel),
            None => client,
        })
    }
}

impl Drop for App {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            log::warn!(target: "quorate", "an app could not be closed and is leaked: {error}");
        }
    }
}

impl fmt::Debug for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("App")
            .field("id", &self.keeper.task.id)
            .field("address", &self.keeper.task.address)
            .field("bind_address", &self.bind_address)
            .field("directory", &self.keeper.task.directory)
            .finish_non_exhaustive()
    }
}
