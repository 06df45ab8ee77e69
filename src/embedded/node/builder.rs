//! The options of an embedded node.

use std::ffi::c_uint;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use crate::config::{
    QUOTA_FORM, Quota, STORAGE_FORM, Storage, locate_extension, parse_quota, parse_storage,
};
use crate::embedded::linux;
use crate::embedded::node::Node;
use crate::embedded::node::consensus::outdated::Peers;
use crate::embedded::node::directory::Directory;
use crate::embedded::node::directory::plain_port::Port;
use crate::embedded::node::directory::tls_record;
use crate::embedded::node::engine::calls;
use crate::embedded::node::engine::raw::RawNode;
use crate::embedded::node::lifecycle::bounded::start_within;
use crate::embedded::node::loadable::{self, Loadable};
use crate::embedded::node::monitor;
use crate::embedded::node::options::{OptionValue, check_environment};
use crate::embedded::node::transport::address::{Address, check_text};
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::DialFn;
use crate::net::tls::{TlsAcceptor, TlsConfig, TlsMode};

/// The threshold and trailing that libdqlite uses by default (`src/server.c`).
const DEFAULT_SNAPSHOT_PARAMS: (u32, u32) = (1024, 8192);

/// The default time limit for a stop: twice the time for which an attempt to reach another node can delay it.
const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A builder for a [`Node`]. Created by [`Node::builder`].
#[derive(Clone)]
#[must_use = "a node runs only once it is started"]
pub struct NodeBuilder {
    pub(super) id: u64,
    pub(super) address: String,
    directory: PathBuf,
    pub(super) moved: bool,
    pub(super) stop_timeout: Duration,
    pub(super) bind_address: Option<String>,
    pub(super) monitor: Option<String>,
    quota: Option<String>,
    storage: Option<String>,
    /// `None` leaves them to the environment.
    extensions: Option<Vec<PathBuf>>,
    pub(super) tls: TlsConfig,
    pub(super) dial: Option<Arc<DialFn>>,
    /// Whether other processes of the machine can connect through a socket in the data directory.
    pub(crate) is_shared: bool,
    /// Whether that socket is a file of the directory. Otherwise a regular file has its name.
    pub(crate) has_socket_file: bool,
    /// Where the node's warnings go while it runs.
    pub(crate) logger: Logger,
    /// Set by an app.
    pub(crate) peers: Option<Box<Peers>>,
    /// Whether clients open no database until [`Node::serve`].
    pub(crate) is_withheld: bool,
    /// Whether values are sent as they are stored where other dqlite nodes change them, such as NULL in a BOOLEAN.
    pub(crate) has_exact_values: bool,
    failure_domain: Option<u64>,
    pub(super) network_latency: Option<Duration>,
    pub(super) fast_election: Option<bool>,
    pub(super) snapshot_params: Option<(u32, u32)>,
    pub(super) dynamic_trailing: bool,
    block_size: Option<usize>,
    pub(super) auto_recovery: Option<bool>,
    snapshot_compression: Option<bool>,
    pool_threads: Option<u32>,
    busy_timeout: Option<Duration>,
}

impl NodeBuilder {
    pub(super) fn new(id: u64, address: &str, directory: PathBuf) -> Self {
        NodeBuilder {
            id,
            address: address.into(),
            directory,
            moved: false,
            stop_timeout: DEFAULT_STOP_TIMEOUT,
            bind_address: None,
            monitor: None,
            quota: None,
            storage: None,
            extensions: None,
            tls: TlsConfig::off_by_default(),
            dial: None,
            is_shared: false,
            has_socket_file: true,
            logger: Logger::default(),
            peers: None,
            is_withheld: false,
            has_exact_values: false,
            failure_domain: None,
            network_latency: None,
            fast_election: None,
            snapshot_params: None,
            dynamic_trailing: false,
            block_size: None,
            auto_recovery: None,
            snapshot_compression: None,
            pool_threads: None,
            busy_timeout: None,
        }
    }

    /// Listens on this address instead of the one at which others reach the node: `host:port`, or `@name` for an
    /// abstract Unix socket, which accepts connections only from this process. With a bare `@`, the kernel chooses
    /// the name, and [`Node::bind_address`] returns it.
    ///
    /// The node's advertised address can then be any string, such as `1`. Other nodes and clients need a dial function
    /// that resolves it.
    pub fn bind_address(mut self, address: &str) -> Self {
        self.bind_address = Some(address.into());
        self
    }

    /// Serves `/livez`, `/readyz` and Prometheus's `/metrics` over HTTP at `address`, which is `host:port`; see
    /// `docs/monitoring.md`. That port has no TLS and no login, and shows no SQL text or data.
    pub fn monitor(mut self, address: &str) -> Self {
        self.monitor = Some(address.into());
        self
    }

    /// Refuses writes that would make all databases together larger than a size such as `2GiB`. With `auto`, the default, the size
    /// follows from the disks of the voters, or from their memory: see `docs/sizing.md`.
    pub fn quota(mut self, size: &str) -> Self {
        self.quota = Some(size.into());
        self
    }

    pub(super) fn parsed_quota(&self) -> Result<Option<Quota>> {
        let option = "quota";
        let parse =
            |value| parse_quota(value).ok_or_else(|| OptionValue { option, value }.bad(QUOTA_FORM));
        self.quota.as_deref().map(parse).transpose()
    }

    /// Sets where the node keeps its databases while it runs: `memory`, or `disk`, where they may be larger than the memory. The
    /// directory is converted at the start, and remembers the choice. Without one it has `disk`, if there is room for that. See
    /// `docs/sizing.md`.
    pub fn storage(mut self, mode: &str) -> Self {
        self.storage = Some(mode.into());
        self
    }

    pub(super) fn parsed_storage(&self) -> Result<Option<Storage>> {
        let option = "storage";
        let parse = |value| {
            parse_storage(value).ok_or_else(|| OptionValue { option, value }.bad(STORAGE_FORM))
        };
        self.storage.as_deref().map(parse).transpose()
    }

    /// Adds a loadable extension of SQLite, which each connection gets; see `docs/extensions.md`. Without any, the node has those of the
    /// environment variable `QUORATE_EXTENSIONS`.
    pub fn extension(mut self, file: impl AsRef<Path>) -> Self {
        let file = locate_extension(file.as_ref());
        self.extensions.get_or_insert_default().push(file);
        self
    }

    pub(super) fn only_extensions(mut self, files: Vec<PathBuf>) -> Self {
        self.extensions = Some(files);
        self
    }

    /// Loads the extensions, and tries them on a connection.
    pub(super) fn loadables(&self) -> Result<Vec<&'static Loadable>> {
        let files = match &self.extensions {
            Some(files) => files.clone(),
            None => loadable::of_environment()?.unwrap_or_default().1,
        };
        loadable::load_and_try(&files)
    }

    /// Uses TLS with other nodes and with clients. The node presents the certificate to both, and accepts only
    /// certificates that the CA of `tls` has signed. The node's address must be `host:port`.
    ///
    /// The certificate, its key and the CA are required. [`TlsMode::VerifyFull`] checks the host names in the
    /// certificates of other nodes; [`TlsMode::VerifyCa`] does not. The files are reloaded when they change. Either all
    /// nodes of a cluster use TLS, or none. This process connects to the node without TLS, at [`Node::local_address`].
    ///
    /// Without this option, a node listens only on loopback. The mode `Disable` lets it open another port in plain text, which its
    /// directory then records for this address.
    pub fn tls(mut self, tls: TlsConfig) -> Self {
        self.tls = tls;
        self
    }

    pub(crate) fn tls_config(&self) -> &TlsConfig {
        &self.tls
    }

    /// Sets a custom dial function for connections to other nodes; see [`DialFn`]. It is called on libdqlite's threads.
    /// It should return within its deadline of 5 s, because stopping the node waits for it. It cannot be combined with
    /// [`tls`](NodeBuilder::tls).
    ///
    /// An address can be any string that the dial function accepts. A node whose own address is neither `host:port` nor
    /// `@name` needs a [`bind_address`](NodeBuilder::bind_address).
    pub fn dial(
        mut self,
        dial: impl Fn(&str, Deadline) -> io::Result<OwnedFd> + Send + Sync + 'static,
    ) -> Self {
        self.dial = Some(Arc::new(dial));
        self
    }

    /// Replaces the id and the address.
    pub(crate) fn of(mut self, id: u64, address: &str) -> Self {
        self.id = id;
        self.address = address.into();
        self
    }

    /// Allows an address other than the one that the data directory records, because the node has moved. The
    /// directory records the new address from then on.
    ///
    /// The other nodes keep using the old address until the cluster's membership is updated. To update it,
    /// [remove](crate::dqlite::ClusterClient::remove) the node from the cluster and add it again.
    pub fn moved(mut self, moved: bool) -> Self {
        self.moved = moved;
        self
    }

    /// Sets how long [`Node::stop`] and dropping the node may take before the node is abandoned. The default is 10 s.
    pub fn stop_timeout(mut self, timeout: Duration) -> Self {
        self.stop_timeout = timeout;
        self
    }

    /// Sets the node's failure domain, such as the number of its rack or zone, which is used when roles are assigned.
    /// The default is 0.
    pub fn failure_domain(mut self, domain: u64) -> Self {
        self.failure_domain = Some(domain);
        self
    }

    /// Sets the average one-way latency to the other nodes, from 1 ms to 1 hour, in whole milliseconds.
    ///
    /// The heartbeat interval of the leader is 1.5 times this latency, and the election timeout is 15 times this
    /// latency. Without this option, they are 500 ms and 3 s.
    pub fn network_latency(mut self, latency: Duration) -> Self {
        self.network_latency = Some(latency);
        self
    }

    /// Sets whether the node starts an election as soon as the leader stops accepting connections or
    /// hangs, without waiting for the election timeout. A leader that is only busy keeps its role. This takes effect only
    /// if it is enabled on a majority of the voters.
    ///
    /// It is on by default for a data directory that has the file `quorate-timing.yaml`, as a new one does, unless
    /// [`network_latency`](NodeBuilder::network_latency) is set. It cannot be combined with
    /// [`dial`](NodeBuilder::dial).
    pub fn fast_election(mut self, enabled: bool) -> Self {
        self.fast_election = Some(enabled);
        self
    }

    /// Takes a snapshot every `threshold` log entries and keeps `trailing` entries after each snapshot. `trailing` must
    /// be at least 4 and not less than `threshold`. By default, bytes decide: a snapshot follows 16 MiB of log plus a third
    /// of the size of the data.
    pub fn snapshot_params(mut self, threshold: u32, trailing: u32) -> Self {
        self.snapshot_params = Some((threshold, trailing));
        self
    }

    /// Keeps fewer than `trailing` entries after a snapshot if they take more space than the snapshot.
    pub fn dynamic_trailing(mut self, dynamic: bool) -> Self {
        self.dynamic_trailing = dynamic;
        self
    }

    /// Sets the size in bytes of the blocks in which the log is written: a power of two from 512 to 262,144.
    pub fn block_size(mut self, bytes: usize) -> Self {
        self.block_size = Some(bytes);
        self
    }

    /// Sets whether the node may [salvage](crate::dqlite::node::salvage()) a corrupt log at startup. This lets it
    /// start, but may lose data. By default it does so only if that loses nothing, or its cluster has other voters.
    pub fn auto_recovery(mut self, enabled: bool) -> Self {
        self.auto_recovery = Some(enabled);
        self
    }

    /// Sets whether snapshots are compressed.
    pub fn snapshot_compression(mut self, enabled: bool) -> Self {
        self.snapshot_compression = Some(enabled);
        self
    }

    /// Sets the number of threads that run statements. The default is 4. The engine adds a thread for each slow
    /// statement.
    pub fn pool_threads(mut self, threads: u32) -> Self {
        self.pool_threads = Some(threads);
        self
    }

    /// Sets how long a write may wait for another connection's transaction, in whole milliseconds, before it fails as
    /// busy. By default, it does not wait.
    pub fn busy_timeout(mut self, timeout: Duration) -> Self {
        self.busy_timeout = Some(timeout);
        self
    }

    /// Starts the node. Blocks, without a deadline, until the node has read its log and accepts connections.
    ///
    /// The data directory is created if it is missing, with mode 0700. Within one process, nodes start one at a time.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`] if the id is 0, an address or an option is malformed or out of range, an extension does not
    /// load, or the data directory belongs to another node, which the message names. [`ErrorKind::Unsupported`] on another
    /// system than Linux. [`ErrorKind::Node`] if the directory cannot be used,
    /// is in use by another node or contains a file that libdqlite would mistake for its own, the address cannot be
    /// bound, or libdqlite could not start the node; the message then gives the reason.
    pub fn start(self) -> Result<Node> {
        // This is checked before the directory is created, so that a wrong option leaves no trace.
        self.check()?;
        self.check_port(&self.directory, &self.address)?;
        let directory = Directory::prepare(&self.directory)?;
        self.start_in(directory)
    }

    /// Like [`start`](NodeBuilder::start), but returns early if the deadline passes or `cancel` is triggered. A node
    /// that is still starting at that point is stopped as soon as it has started, and its data directory stays locked
    /// until then.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`], [`ErrorKind::Cancelled`], and the errors of `start`.
    pub fn start_within(
        self,
        deadline: impl Into<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Node> {
        let call = Call {
            cancel,
            ..Call::until(deadline.into())
        };
        start_within(&call, || self.start())
    }

    /// Checks the options.
    pub(super) fn check(&self) -> Result<()> {
        self.check_identity()?;
        self.check_ranges()?;
        linux::require()?;
        check_environment()?;
        self.parsed_quota()?;
        if self.parsed_storage()? == Some(Storage::Disk) && !cfg!(target_pointer_width = "64") {
            let message = "storage=disk needs a 64-bit system";
            return Err(Error::new(ErrorKind::Unsupported, message));
        }
        self.loadables().map(drop)
    }

    /// Returns where the node of `address` listens.
    pub(super) fn port<'a>(&'a self, address: &'a str) -> Result<Port<'a>> {
        let bind = self.bind_address.as_deref();
        Ok(Port {
            address,
            bind,
            outer: Address::parse(bind.unwrap_or(address))?.resolve()?,
            tls: &self.tls,
        })
    }

    /// Fails if the node of `address` would be open to other machines by omission. A start reports the rest: an address that is
    /// none, and a port that has been protected.
    pub(crate) fn check_port(&self, directory: &Path, address: &str) -> Result<()> {
        let directory = &super::directory_of(directory)?;
        match self.port(address) {
            Ok(port) if !directory.join(tls_record::NAME).exists() => port.check(directory),
            _ => Ok(()),
        }
    }

    /// Fails if the node could not listen at `address`, or not with its TLS files.
    pub(crate) fn try_port(&self, address: &str) -> Result<()> {
        self.port(address)?.outer.check_free()?;
        if self.tls.mode() != TlsMode::Disable {
            TlsAcceptor::new(&self.tls)?;
        }
        Ok(())
    }

    fn check_identity(&self) -> Result<()> {
        if self.id == 0 {
            return Err(Error::new(
                ErrorKind::Config,
                "a node id of 0 is not allowed: use 1 for the node that starts a new cluster",
            ));
        }
        match self.bind_address {
            Some(_) => check_text(&self.address)?,
            None => self.check_address(&self.address)?,
        }
        if self.address == "@" {
            return Err(Error::new(
                ErrorKind::Config,
                "bad node address \"@\": other nodes need a name; only a bind address may leave it out",
            ));
        }
        if let Some(text) = &self.bind_address {
            Address::parse(text)?;
        }
        if let Some(text) = &self.monitor {
            monitor::parse_address(text)?;
        }
        Ok(())
    }

    /// Fails if `address` is not the address of a node. The program's dial function may know others than this
    /// library.
    pub(crate) fn check_address(&self, address: &str) -> Result<()> {
        match self.dial {
            Some(_) => check_text(address),
            None => Address::parse(address).map(drop),
        }
    }

    fn check_ranges(&self) -> Result<()> {
        let bad = |message: String| Err(Error::new(ErrorKind::Config, message));
        if self.fast_election == Some(true) && self.dial.is_some() {
            return bad(
                "a node with a dial function does not support fast_election: set network_latency instead"
                    .into(),
            );
        }
        if let Some(latency) = self.network_latency
            && !(1..=3_600_000).contains(&latency.as_millis())
        {
            return bad(format!(
                "a network latency of {latency:?} is out of range: 1 ms to 1 hour"
            ));
        }
        if let Some((threshold, trailing)) = self.snapshot_params
            && (trailing < 4 || trailing < threshold)
        {
            return bad(format!(
                "snapshot parameters {threshold}, {trailing} are out of range: the trailing entries have to be 4 or more and not fewer than the threshold"
            ));
        }
        if let Some(size) = self.block_size
            && !(size.is_power_of_two() && (512..=262_144).contains(&size))
        {
            return bad(format!(
                "a block size of {size} is out of range: a power of two from 512 to 262144"
            ));
        }
        if let Some(timeout) = self.busy_timeout
            && c_uint::try_from(timeout.as_millis()).is_err()
        {
            return bad(format!("a busy timeout of {timeout:?} is too long"));
        }
        if self.pool_threads == Some(0) {
            return bad("a pool of 0 threads can do no work: give 1 or more".into());
        }
        Ok(())
    }

    /// Sets the options that dqlite itself has.
    pub(super) fn configure(&self, node: &mut RawNode) -> Result<()> {
        let params = self.snapshot_params.unwrap_or(DEFAULT_SNAPSHOT_PARAMS);
        node.set_snapshot_params(params, self.dynamic_trailing)?;
        let latency = self.network_latency.map(milliseconds);
        let timeout = self.busy_timeout.map(milliseconds);
        node.set(
            "network_latency",
            calls::dqlite_node_set_network_latency_ms,
            latency,
        )?;
        node.set(
            "failure_domain",
            calls::dqlite_node_set_failure_domain,
            self.failure_domain,
        )?;
        node.set(
            "block_size",
            calls::dqlite_node_set_block_size,
            self.block_size,
        )?;
        node.set(
            "auto_recovery",
            calls::dqlite_node_set_auto_recovery,
            self.auto_recovery,
        )?;
        node.set(
            "snapshot_compression",
            calls::dqlite_node_set_snapshot_compression,
            self.snapshot_compression,
        )?;
        node.set(
            "pool_threads",
            calls::dqlite_node_set_pool_thread_count,
            self.pool_threads,
        )?;
        node.set("busy_timeout", calls::dqlite_node_set_busy_timeout, timeout)
    }
}

impl fmt::Debug for NodeBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeBuilder")
            .field("id", &self.id)
            .field("address", &self.address)
            .field("directory", &self.directory)
            .field("bind_address", &self.bind_address)
            .field("tls", &self.tls)
            .field("dial", &self.dial.is_some())
            .finish_non_exhaustive()
    }
}

/// Converts a duration to whole milliseconds. `check_ranges` has checked that they fit.
fn milliseconds(duration: Duration) -> c_uint {
    c_uint::try_from(duration.as_millis()).unwrap_or(c_uint::MAX)
}
