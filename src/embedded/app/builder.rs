//! The options of an app, and its start.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use crate::config::{Config, NodeOptions};
use crate::embedded::app::files::{
    Identity, Wanted, has_node, identify, private_address, recorded_address, store_path,
};
use crate::embedded::app::initial::InitialCluster;
use crate::embedded::app::joining::{Founding, Joining, Notice, RestartHook};
use crate::embedded::app::keeper::{Keeper, RolesHook, Task};
use crate::embedded::app::rivals::Rivals;
use crate::embedded::app::slot::Slot;
use crate::embedded::app::{App, first};
use crate::embedded::node::directory::{promise, tls_record};
use crate::embedded::node::reader::SharedPages;
use crate::embedded::node::{
    Directory, Node, NodeBuilder, OptionValue, PRIVATE, Peers, dial_local, interface_address,
    start_within,
};
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::dial::Shortcut;
use crate::net::socket::Socket;
use crate::net::tls::{TlsConfig, TlsMode};
use crate::node_store::{NodeInfo, NodeStore, YamlNodeStore};

/// The port of a node without a given address.
const DEFAULT_PORT: u16 = 9000;

/// A builder for an [`App`]. Created by [`App::builder`].
#[derive(Clone)]
#[must_use = "an app runs only once it is started"]
pub struct AppBuilder {
    directory: PathBuf,
    address: Option<String>,
    cluster: Vec<String>,
    initial_cluster: Vec<String>,
    on_restart: Option<Arc<RestartHook>>,
    listens_first: bool,
    voters: usize,
    standbys: usize,
    early_standby: bool,
    roles_interval: Duration,
    roles_hook: Option<Arc<RolesHook>>,
    weight: Option<u64>,
    node: NodeBuilder,
    /// The configuration of the app's clients. Their messages are logged in the same place as the app's own.
    client: Config,
    /// Whether the app serves a connection string. Such an app is not reachable by other nodes without an address,
    /// and data of its own keeps it from joining a cluster.
    is_private: bool,
    /// The options of that connection string for the app and its node, which are set at the start.
    named_options: NodeOptions,
}

impl AppBuilder {
    pub(super) fn new(directory: PathBuf) -> Self {
        AppBuilder {
            node: Node::builder(0, "", &directory),
            directory,
            address: None,
            cluster: Vec::new(),
            initial_cluster: Vec::new(),
            on_restart: None,
            listens_first: false,
            voters: 3,
            standbys: 3,
            early_standby: true,
            roles_interval: Duration::from_secs(30),
            roles_hook: None,
            weight: None,
            client: Config::of_cluster(),
            is_private: false,
            named_options: NodeOptions::default(),
        }
    }

    /// Sets the address at which the other nodes and clients reach the node, as `host:port`. The default is the address
    /// recorded in the data directory or, for a new directory, the address of the network interface with port 9000.
    ///
    /// The only node of a cluster can be restarted with a different address, and keeps its data. If the cluster has
    /// other nodes, the address cannot be changed.
    pub fn address(mut self, address: &str) -> Self {
        self.address = Some(address.into());
        self
    }

    /// Sets the addresses of one or more voters or stand-bys of the cluster to join. Without any, a new node starts a
    /// new cluster. The addresses are used until the node has joined; after that, the data directory records the
    /// cluster.
    pub fn cluster<I>(mut self, nodes: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.cluster = nodes.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the addresses of all nodes that start a new cluster together, in place of [`cluster`](AppBuilder::cluster).
    /// Give each of them the same list, and its own [`address`](AppBuilder::address), and start them in any order.
    ///
    /// The cluster begins once all listed nodes run with empty directories, so a node that has lost its disk never starts
    /// a second one. If the cluster exists, a new node joins it, also one that is not listed.
    pub fn initial_cluster<I>(mut self, nodes: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.initial_cluster = nodes.into_iter().map(Into::into).collect();
        self
    }

    /// Sets a function that is called if the node has restarted to found its initial cluster, and so has new sockets.
    pub(crate) fn on_restart(mut self, hook: Arc<RestartHook>) -> Self {
        self.on_restart = Some(hook);
        self
    }

    /// Sets whether a node that is about to start a new cluster first listens on its address for 1.25 s. If another
    /// node connects in that time, this node was a member of an existing cluster and has lost its disk, so it joins
    /// that cluster instead. This is off by default: the node then accepts writes until such a node connects, and then
    /// [stops](App::failure).
    pub fn listen_first(mut self, listens: bool) -> Self {
        self.listens_first = listens;
        self
    }

    /// Sets the number of voters that the cluster should have, an odd number of 3 or more. The default is 3. All apps
    /// of a cluster must be given the same number.
    pub fn voters(mut self, voters: usize) -> Self {
        self.voters = voters;
        self
    }

    /// Sets the number of stand-bys that the cluster should have, which replace lost voters. The default is 3. All
    /// apps of a cluster must be given the same number.
    pub fn standbys(mut self, standbys: usize) -> Self {
        self.standbys = standbys;
        self
    }

    /// Sets whether the second node of a cluster becomes a stand-by, so that it has a replica of the data. This is on
    /// by default. If it is off, the node stays a spare until a third one joins, as in go-dqlite.
    pub fn early_standby(mut self, enabled: bool) -> Self {
        self.early_standby = enabled;
        self
    }

    /// Sets how often the leader checks whether roles have to change. The default is 30 s.
    pub fn roles_interval(mut self, interval: Duration) -> Self {
        self.roles_interval = interval;
        self
    }

    /// Sets a callback that receives the leader and the nodes of the cluster after each role check. It runs on the
    /// app's background thread, which it blocks, and must not close the app.
    pub fn on_roles(
        mut self,
        hook: impl Fn(&NodeInfo, &[NodeInfo]) + Send + Sync + 'static,
    ) -> Self {
        self.roles_hook = Some(Arc::new(hook));
        self
    }

    /// Sets the node's failure domain, such as the number of its rack or zone. Voters are spread across failure
    /// domains. The default is 0.
    pub fn failure_domain(mut self, domain: u64) -> Self {
        self.node = self.node.failure_domain(domain);
        self
    }

    /// Sets the weight of the node. Of several candidates for a role, the one with the lowest weight gets it. The
    /// default is 0.
    pub fn weight(mut self, weight: u64) -> Self {
        self.weight = Some(weight);
        self
    }

    /// Uses TLS with the other nodes and with clients; see [`NodeBuilder::tls`].
    pub fn tls(mut self, tls: TlsConfig) -> Self {
        self.node = self.node.tls(tls);
        self
    }

    /// Sets a custom dial function for connections to the other nodes. No TLS is added to the sockets that it returns.
    /// The node then listens only on an abstract Unix socket ([`App::local_address`]), and your program must forward
    /// incoming connections to that socket. An address can be any string that the dial function accepts.
    pub fn dial(
        mut self,
        dial: impl Fn(&str, Deadline) -> io::Result<OwnedFd> + Send + Sync + 'static,
    ) -> Self {
        let dial = Arc::new(dial);
        let own = Arc::clone(&dial);
        self.client
            .set_dial(move |address, deadline| own(address, deadline));
        self.node = self
            .node
            .bind_address("@")
            .dial(move |address, deadline| dial(address, deadline));
        self
    }

    /// Changes the options of the node: `app.node(|node| node.snapshot_params(512, 1024))`. The app sets the node's
    /// id, address and directory.
    pub fn node(mut self, change: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Self {
        self.node = change(self.node);
        self
    }

    /// Sets a callback that receives the log messages, which otherwise go to the `log` crate.
    pub fn log(mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) -> Self {
        self.client.set_log(log);
        self
    }

    /// Sets an option by name.
    pub(crate) fn set(mut self, option: &str, value: &str) -> Result<Self> {
        let written = OptionValue { option, value };
        match option {
            "address" => self.address = Some(value.to_owned()),
            "cluster" => self.cluster = addresses(value),
            "initial_cluster" => self.initial_cluster = addresses(value),
            "voters" => self.voters = written.number()?,
            "standbys" => self.standbys = written.number()?,
            "early_standby" => self.early_standby = written.boolean()?,
            "socket_file" => self.node.has_socket_file = written.boolean()?,
            "roles_interval" => self.roles_interval = written.duration()?,
            "weight" => self.weight = Some(written.number()?),
            "moved" => {
                return Err(Error::new(
                    ErrorKind::Config,
                    "an app has no option \"moved\": if its node is alone in the cluster, change its address",
                ));
            }
            _ => self.node = self.node.set(option, value)?,
        }
        Ok(self)
    }

    /// Configures the app to serve a connection string.
    pub(crate) fn private(mut self, client: &Config) -> Self {
        self.is_private = true;
        self.listens_first = true;
        self.node.has_exact_values = true;
        self.named_options.clone_from(&client.dqlite.node);
        self.node = self.node.tls(client.tls.clone());
        // The pool reports the events.
        self.client.logger = client.logger.without_events();
        self
    }

    /// Starts the node, and a background thread that joins the cluster and maintains the roles. Blocks, without a
    /// deadline, until the node has read its log and accepts connections. Use [`App::ready`] to wait until it has
    /// joined.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`] if an option is invalid, or conflicts with what is recorded in the data directory.
    /// Otherwise the same as for [`NodeBuilder::start`].
    pub fn start(self) -> Result<App> {
        self.check()?;
        self.check_port(&self.directory)?;
        let directory = Directory::prepare(&self.directory)?;
        self.start_in(directory)
    }

    /// Like [`start`](AppBuilder::start), but returns early if the deadline passes or `cancel` is triggered. An app
    /// that is still starting at that point is closed as soon as it has started, and its data directory stays locked
    /// until then.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`], [`ErrorKind::Cancelled`], and the errors of `start`.
    pub fn start_within(
        self,
        deadline: impl Into<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<App> {
        let call = Call {
            cancel,
            ..Call::until(deadline.into())
        };
        start_within(&call, || self.start())
    }

    /// Starts the app in a directory that the caller has locked.
    pub(crate) fn start_in(mut self, directory: Directory) -> Result<App> {
        for (option, value) in std::mem::take(&mut self.named_options).for_node() {
            self = self.set(option, value)?;
        }
        self.check()?;
        self.check_port(directory.path())?;
        // An embedded database takes its address before its node starts, and would keep one at which it cannot.
        if let Some(address) = &self.address
            && recorded_address(directory.path())
                .is_ok_and(|own| own.is_some_and(|own| own.starts_with(PRIVATE)))
        {
            self.node.try_port(address)?;
        }
        let initial = self.initial()?;
        if let (Some(list), Some(address)) = (&initial, &self.address) {
            self.cluster = list.addresses(address);
        }
        if let Some(address) = &self.address
            && self.listens_first
            && self.cluster.iter().all(|node| node == address)
            && !has_node(directory.path())?
        {
            self.cluster
                .extend(first::caller(address, self.node.tls_config())?);
        }
        let identity = identify(
            &directory,
            &Wanted {
                address: self.address.as_deref(),
                default_address: match self.is_private {
                    true => private_address,
                    false => default_address,
                },
                cluster: &self.cluster,
                must_join: self.is_private && initial.is_none(),
            },
        )?;
        let path = directory.path().to_owned();
        if self.is_private
            && self.node.tls_config().mode() == TlsMode::Disable
            && !identity.address.starts_with('@')
            && let Some(recorded) = tls_record::options(&path)?
        {
            recorded.build().map_err(|error| {
                let record = path.join(tls_record::NAME);
                error.context(format_args!(
                    "cannot use the TLS files that {} names; give the TLS options",
                    record.display()
                ))
            })?;
            self.node = self.node.tls(recorded);
        }
        let tls = self.node.tls_config().clone();
        let place = initial
            .as_ref()
            .and_then(|list| list.place_of(&identity.address));
        let cure = self.cure(&identity, place);
        let place = place.filter(|_| identity.is_unattached);
        let promise = place.map(|_| promise::read(&path)).transpose()?.flatten();
        let mut node = self.node.of(identity.id, &identity.address);
        node.is_shared = true;
        node.logger = self.client.logger.clone();
        let mut client = self.client;
        client.set_tls(tls);
        let options = node.clone();
        node.peers = Some(Box::new(Peers {
            client: client.clone(),
            joined: self.cluster.clone(),
        }));
        let rivals = Rivals::check_start(&path, &identity.address, &self.cluster, &client)?;
        node.is_withheld = rivals.is_some();
        let node = node.moved(identity.has_moved).start_in(directory)?;

        if identity.stays_alone {
            client.logger.warn(format_args!(
                "the node in {} does not join {}: it has a cluster of its own, for example after a recovery. If those \
                 nodes form another cluster, keep one of the two, and start the nodes of the other in empty directories",
                path.display(),
                self.cluster.join(",")
            ));
        }
        let store = YamlNodeStore::open(store_path(&path))?;
        let alone = [NodeInfo::voter(identity.id, &identity.address)];
        let is_settled = self.is_private
            && identity.address.starts_with(PRIVATE)
            && !identity.joins
            && self.weight.is_none()
            && store.get().is_ok_and(|nodes| nodes == alone);
        client.set_store(store);
        if node.local_address() != node.address() {
            let local = node.local_address().to_owned();
            client.shortcut = Some(Shortcut {
                address: node.address().into(),
                dial: Arc::new(move |_| Socket::new(dial_local(&local)?)),
                hurry: Arc::default(),
            });
        }
        let bind_address = node.bind_address().to_owned();
        let node = Arc::new(Slot::new(node));
        let slot = Arc::downgrade(&node);
        client.replica = Some(SharedPages::replica(
            identity.address.as_str().into(),
            move |_| slot.upgrade()?.pages(),
        ));
        let joining = identity.joins.then(|| Joining {
            own: NodeInfo::voter(identity.id, &identity.address),
            node: Arc::clone(&node),
            directory: path.clone(),
            logger: client.logger.clone(),
            cure,
            initial,
            founding: place.map(|place| Founding {
                place,
                promise,
                options,
                on_restart: self.on_restart,
            }),
            notice: Notice::new(),
        });
        let task = Task {
            id: identity.id,
            address: identity.address,
            directory: path,
            client,
            voters: self.voters,
            standbys: self.standbys,
            early_standby: self.early_standby,
            interval: self.roles_interval,
            hook: self.roles_hook,
            // The weight has been the node's sign.
            weight: self.weight.or(place.map(|_| 0)),
            is_settled,
        };
        let app = App {
            bind_address,
            keeper: Keeper::start(task, joining)?,
            node,
        };
        if let Some(rivals) = rivals {
            rivals.watch(app.cluster()?.cancel_with(&app.keeper.stop), &app.node)?;
        }
        Ok(app)
    }

    /// Fails before the directory takes an address at which its node may not start.
    fn check_port(&self, directory: &Path) -> Result<()> {
        (self.address.as_ref()).map_or(Ok(()), |address| self.node.check_port(directory, address))
    }

    fn initial(&self) -> Result<Option<InitialCluster>> {
        let list = &self.initial_cluster;
        (!list.is_empty())
            .then(|| InitialCluster::new(list))
            .transpose()
    }

    /// Returns what to do about a node that calls the wrong addresses. `place` is its place in the initial cluster.
    fn cure(&self, identity: &Identity, place: Option<usize>) -> &'static str {
        let is_sent = self.cluster.iter().any(|node| *node != identity.address);
        match (self.initial_cluster.is_empty(), place) {
            _ if !identity.is_unattached => {
                "It has been a member there; to join another cluster, start it in an empty directory"
            }
            (true, _) if is_sent => {
                "If an address or the TLS options are wrong, start it again with the right ones (--join, or the option \
                 join or cluster)"
            }
            (true, _) => {
                "An earlier start has named these nodes; give others with --join (the option join or cluster) or, for a \
                 cluster of its own, start it in an empty directory"
            }
            (false, Some(_)) => "It starts no new cluster, since a listed node has one",
            (false, None) => {
                "Its own address is not in the initial cluster, so it only joins; if it is to start the cluster, list the \
                 address as the node has it"
            }
        }
    }

    fn check(&self) -> Result<()> {
        crate::embedded::node::check_environment()?;
        let bad = |message: String| Err(Error::new(ErrorKind::Config, message));
        if self.voters < 3 || self.voters.is_multiple_of(2) {
            return bad(format!(
                "a cluster cannot have {} voters: the number must be odd, and 3 or more",
                self.voters
            ));
        }
        if self.roles_interval.is_zero() {
            return bad("the option roles_interval is 0: give a duration such as 30s".into());
        }
        let listed = self.cluster.iter().chain(&self.initial_cluster);
        for address in listed.chain(&self.address) {
            self.node.check_address(address)?;
        }
        if self.initial()?.is_some() {
            if !self.cluster.is_empty() {
                return bad(
                    "a node with an initial cluster joins that one: omit --join (the option join or cluster)".into(),
                );
            }
            if self.address.is_none() {
                return bad(
                    "the option initial_cluster needs the option address, by which a node finds itself in the list".into(),
                );
            }
        }
        if self.is_private
            && self.address.is_none()
            && self.cluster.iter().any(|node| !node.is_empty())
        {
            return bad(
                "a node that joins a cluster must be reachable by the other nodes: give the option address as well"
                    .into(),
            );
        }
        if self.node.tls_config().mode() == TlsMode::Require {
            return bad(
                "sslmode `require` does not verify nodes: use `verify-ca` or `verify-full`".into(),
            );
        }
        Ok(())
    }
}

/// Splits a list of addresses at its commas.
fn addresses(list: &str) -> Vec<String> {
    let nodes = list.split(',').map(|node| node.trim().to_owned());
    nodes.filter(|node| !node.is_empty()).collect()
}

/// Returns the address of this machine in its network, with the default port.
fn default_address() -> Result<String> {
    let address = interface_address().ok_or_else(|| {
        Error::new(
            ErrorKind::Config,
            "this machine has no network address: set the app's address",
        )
    })?;
    Ok(SocketAddr::new(address, DEFAULT_PORT).to_string())
}

impl fmt::Debug for AppBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppBuilder")
            .field("directory", &self.directory)
            .field("address", &self.address)
            .field("cluster", &self.cluster)
            .field("initial_cluster", &self.initial_cluster)
            .field("voters", &self.voters)
            .field("standbys", &self.standbys)
            .field("roles_interval", &self.roles_interval)
            .field("weight", &self.weight)
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}
