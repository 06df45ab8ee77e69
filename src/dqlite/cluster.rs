//! The administration of a cluster: its nodes, their roles, and its leader.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Config, Database};
use crate::dqlite::backend::{DqliteBackend, NO_POOL};
use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::probe::knows_no_leader;
use crate::dqlite::wire::DESCRIBE_FORMAT;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, NodeCause, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::cancel::{CancelHandle, Running};
use crate::net::deadline::Deadline;
use crate::net::socket::Idle;
use crate::net::waker::Waker;
use crate::node_store::{NodeInfo, NodeRole};
use crate::pool::cluster::Cluster;
use crate::pool::driver::Backend;
use crate::pool::inner::{is_transient, retry_backoff};
use crate::process::Own;

/// A client that administers a dqlite cluster: it adds, promotes and removes nodes, and transfers the leadership.
///
/// Each call finds the leader, as a pool does, and uses a dedicated connection. It blocks until it is done, or until
/// the deadline of [`within`](ClusterClient::within) or the configured timeout. Any thread may use a client, and clones
/// share what is known of the leader. A change that was refused because the node is not the leader is retried on the
/// leader; a change whose outcome is unknown is not retried. A client returned by [`only`](ClusterClient::only) talks
/// to one node and does not look for the leader.
#[derive(Clone)]
pub struct ClusterClient {
    backend: Arc<Own<DqliteBackend>>,
    new_backend: NewBackend,
    config: Arc<Config>,
    only: Option<Arc<OneNode>>,
    pub(crate) deadline: Option<Deadline>,
    pub(crate) cancel: Option<CancelHandle>,
}

/// The node that gets the requests for the leader.
struct OneNode {
    address: String,
    /// The connection of the last call, while no call uses it.
    idle: Own<Mutex<Option<Channel>>>,
}

/// Makes the backend for a configuration.
type NewBackend = fn(&Config, Arc<Cluster>) -> Result<DqliteBackend>;

/// How long listing the nodes waits for a leader. It does not wait out an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long one node may take to return its list when there is no leader.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// One node's view of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeView {
    /// The address of the leader, or `None` if the node does not know of one. A node may name a leader that has died
    /// until another one is elected.
    pub leader: Option<String>,
    /// The id of that leader, or 0 if there is none.
    pub leader_id: u64,
    /// The nodes of the cluster, according to the node's own log.
    pub nodes: Vec<NodeInfo>,
}

/// The metadata that a node reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeMetadata {
    /// The number of the node's failure domain. Nodes of one domain may fail together.
    pub failure_domain: u64,
    /// The weight of the node when roles are assigned. Lower weights are preferred.
    pub weight: u64,
}

/// A file of a database, as one node stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatabaseFile {
    /// The name of the file: that of the database, or the same with `-wal` appended.
    pub name: String,
    /// The content of the file.
    pub data: Vec<u8>,
}

impl ClusterClient {
    /// Creates a client whose backends `new_backend` makes.
    pub(crate) fn start(mut config: Config, new_backend: NewBackend) -> Result<Self> {
        config.dqlite.lookup.takes_founder = true;
        Self::start_as_pool(config, new_backend)
    }

    /// Like [`start`](Self::start), for a client that uses no cluster which a pool would not.
    pub(crate) fn start_as_pool(config: Config, new_backend: NewBackend) -> Result<Self> {
        if config.database != Database::Dqlite {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "only a dqlite cluster can be administered with this client, and the connection string is for another database",
            ));
        }
        config.validate()?;
        Ok(ClusterClient {
            backend: Arc::new(Own::new(new_backend(&config, Cluster::of(&config))?)),
            new_backend,
            config: Arc::new(config),
            only: None,
            deadline: None,
            cancel: None,
        })
    }

    /// Returns the same client with a deadline for its calls. The deadline does not apply to `self`.
    #[must_use = "the deadline applies only to calls made through the returned value"]
    pub fn within(&self, deadline: impl Into<Deadline>) -> Self {
        ClusterClient {
            deadline: Some(deadline.into()),
            ..self.clone()
        }
    }

    /// Returns the same client with a handle that cancels its calls. The handle does not cancel those of `self`.
    #[must_use = "the handle cancels only calls made through the returned value"]
    pub fn cancel_with(&self, handle: &CancelHandle) -> Self {
        ClusterClient {
            cancel: Some(handle.clone()),
            ..self.clone()
        }
    }

    /// Returns a client that sends its requests to the node at `address` instead of the leader, without retries, and
    /// keeps its connection to that node open. This is for a node that others know by an address that this process cannot
    /// use, such as one behind a proxy.
    ///
    /// [`leader`](Self::leader), [`nodes`](Self::nodes) and [`dump`](Self::dump) return what that node knows. A change
    /// fails with [`ErrorKind::NotLeader`] unless that node is the leader. Only `restore` still looks for the leader.
    #[must_use = "only the client that is returned is limited to the node"]
    pub fn only(&self, address: &str) -> Self {
        ClusterClient {
            only: Some(Arc::new(OneNode {
                address: address.to_owned(),
                idle: Own::new(Mutex::default()),
            })),
            ..self.clone()
        }
    }

    /// Returns the backend, which knows the leader. A forked child gets a new one for each call, because a lookup
    /// that was running at the fork continues in the parent alone.
    fn backend(&self) -> Result<Arc<Own<DqliteBackend>>> {
        if self.backend.is_ours() {
            return Ok(Arc::clone(&self.backend));
        }
        Ok(Arc::new(Own::new((self.new_backend)(
            &self.config,
            Cluster::of(&self.config),
        )?)))
    }

    /// Returns this client with its deadline fixed, and not bound to [one node](ClusterClient::only).
    #[cfg(feature = "sqlite-store")]
    pub(crate) fn for_many_calls(&self) -> Self {
        let mut client = self.within(self.call().deadline);
        client.only = None;
        client
    }

    /// Returns the configuration for a client of the database `name`.
    #[cfg(feature = "sqlite-store")]
    pub(crate) fn config_of(&self, name: &str) -> Result<Config> {
        let config = self.config.with_name(name);
        config.validate()?;
        Ok(config)
    }

    pub(crate) fn call(&self) -> Call<'_> {
        Call {
            deadline: self.deadline.unwrap_or_else(|| self.config.deadline()),
            cancel: self.cancel.as_ref(),
            closing: None,
        }
    }

    /// Waits for a while, or until the deadline or the cancel handle of the client ends the wait.
    pub(crate) fn pause(&self, pause: Duration) -> Result<()> {
        let _running = self.enter();
        let call = self.call();
        let waker = Waker::current();
        let bounded = call.at_most(Deadline::after(pause));
        while bounded.wait(&waker).is_ok() {}
        call.check()
    }

    fn enter(&self) -> Option<Running<'_>> {
        self.cancel.as_ref().and_then(CancelHandle::enter)
    }

    /// Returns the address of the leader, as [`nodes`](Self::nodes) lists it.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoLeader`](crate::ErrorKind::NoLeader) with the answer of each node.
    pub fn leader(&self) -> Result<String> {
        if let Some(node) = &self.only {
            return self.on_node(&node.address, |channel, call| {
                Some(channel.leader(call)?)
                    .filter(|leader| !leader.is_empty())
                    .ok_or_else(knows_no_leader)
            });
        }
        self.retry(|backend, call| {
            let leader = backend.confirmed_leader(NO_POOL, call)?;
            Ok((backend.prober().advertised(&leader)).unwrap_or_else(|| leader.to_string()))
        })
    }

    /// Returns the address that is used in place of the leader's advertised one, if any. For the program `quorate` alone.
    #[doc(hidden)]
    pub fn mapped_leader(&self) -> Result<Option<String>> {
        self.retry(|backend, call| {
            let leader = backend.confirmed_leader(NO_POOL, call)?;
            Ok((backend.prober().advertised(&leader)).map(|_| leader.to_string()))
        })
    }

    /// Returns the nodes of the cluster, as the leader lists them. If no leader is found within 3 seconds, or within
    /// half of the call's time if that is less, returns the list of another node, which may be stale.
    ///
    /// # Errors
    ///
    /// The error of asking the leader, if no other node returns a list either.
    pub fn nodes(&self) -> Result<Vec<NodeInfo>> {
        if let Some(node) = &self.only {
            return self.on_node(&node.address, Channel::nodes);
        }
        let client = self.within(self.call().deadline);
        let ask_leader = |client: &Self| client.retry(|backend, call| backend.nodes(NO_POOL, call));
        let answer_timeout = client.at_most(LEADER_TIMEOUT);
        match ask_leader(&answer_timeout) {
            Err(error) if error.kind() == ErrorKind::NoLeader => client
                .nodes_of_any(error.causes())
                .map_or_else(|| ask_leader(&client), Ok),
            Err(error) if error.kind() == ErrorKind::Timeout => ask_leader(&client),
            done => done,
        }
    }

    /// Returns the leader and the nodes of the cluster, as the node at `address` knows them. Only this node is asked.
    /// It answers even if there is no leader, when the list is needed most. A lagging node may return a stale list.
    ///
    /// # Errors
    ///
    /// The error that kept the node from answering.
    pub fn view(&self, address: &str) -> Result<NodeView> {
        self.on_node(address, |channel, call| {
            let (leader_id, leader) = channel.leader_with_id(call)?;
            Ok(NodeView {
                leader: Some(leader).filter(|leader| !leader.is_empty()),
                leader_id,
                nodes: channel.nodes(call)?,
            })
        })
    }

    /// Reports whether the node at `address` runs dqlite 1.11, which can lose acknowledged writes after its disk was full. A
    /// node of any role answers this.
    ///
    /// # Errors
    ///
    /// The error that kept the node from answering.
    pub fn runs_dqlite_1_11(&self, address: &str) -> Result<bool> {
        self.on_node(address, Channel::is_before_1_12)
    }

    /// Reports whether the leader runs the engine, and so does each other member that answers.
    #[cfg(feature = "sqlite-store")]
    pub(crate) fn runs_only_engine(&self) -> Result<bool> {
        use crate::dqlite::identity::term;
        let is_other = |node: &NodeInfo| {
            matches!(
                self.at_most(NODE_TIMEOUT).on_node(&node.address, term),
                Ok(None)
            )
        };
        Ok(self.on_leader_soon(term)?.2.is_some() && !self.nodes()?.iter().any(is_other))
    }

    /// Returns the first list of nodes that one of the nodes in `asked` has.
    fn nodes_of_any(&self, asked: &[NodeCause]) -> Option<Vec<NodeInfo>> {
        let has_answered = |cause: &&NodeCause| {
            let kind = cause.error.kind();
            matches!(kind, ErrorKind::NoLeader | ErrorKind::NotLeader)
        };
        let (first, last): (Vec<_>, Vec<_>) = asked.iter().partition(has_answered);
        let views = first
            .into_iter()
            .chain(last)
            .filter_map(|cause| self.at_most(NODE_TIMEOUT).view(&cause.node).ok());
        // A node that has not joined a cluster yet lists no nodes.
        views.map(|view| view.nodes).find(|nodes| !nodes.is_empty())
    }

    /// Returns the same client for a call that takes at most `limit`, and at most half of the time left.
    fn at_most(&self, limit: Duration) -> Self {
        self.within(self.call().deadline.half().min(Deadline::after(limit)))
    }

    /// Adds a node as a spare. It holds no data until it is assigned another role.
    ///
    /// # Errors
    ///
    /// The error from the leader: the id or the address is taken, or another change is in progress
    /// ([`ErrorKind::Busy`](crate::ErrorKind::Busy)).
    pub fn add(&self, id: u64, address: &str) -> Result<()> {
        let request = Request::Add { id, address };
        self.change(&request, format_args!("cannot add node {id} at {address}"))
    }

    /// Assigns a role to a node. Making a node a voter waits until it has caught up.
    ///
    /// # Errors
    ///
    /// The error from the leader: the node is unknown or already has the role, or another change is in progress.
    pub fn assign(&self, id: u64, role: NodeRole) -> Result<()> {
        let request = Request::Assign {
            id,
            role: role.into(),
        };
        self.change(&request, format_args!("cannot make node {id} a {role}"))
    }

    /// Removes a node from the cluster. The node itself is not notified, and should be stopped.
    ///
    /// # Errors
    ///
    /// The error from the leader: the node is unknown, or another change is in progress.
    pub fn remove(&self, id: u64) -> Result<()> {
        let request = Request::Remove { id };
        self.change(&request, format_args!("cannot remove node {id}"))
    }

    /// Transfers the leadership to the voter `id`, or to any voter if `id` is 0.
    ///
    /// # Errors
    ///
    /// The error from the leader: the node is not a voter, or did not take over in time.
    pub fn transfer(&self, id: u64) -> Result<()> {
        let request = Request::Transfer { id };
        match id {
            0 => self.change(&request, format_args!("cannot transfer the leadership")),
            _ => self.change(&request, format_args!("cannot make node {id} the leader")),
        }
    }

    /// Returns the metadata of the node at `address`.
    ///
    /// # Errors
    ///
    /// The error that kept the node from answering.
    pub fn describe(&self, address: &str) -> Result<NodeMetadata> {
        let request = Request::Describe {
            format: DESCRIBE_FORMAT,
        };
        let described = self.on_node(address, |channel, call| {
            channel.request(&request, call)?;
            match channel.response()? {
                Response::Metadata {
                    failure_domain,
                    weight,
                } => Ok(NodeMetadata {
                    failure_domain,
                    weight,
                }),
                _ => Err(channel.unexpected("METADATA")),
            }
        });
        described.map_err(as_not_sent)
    }

    /// Sets the weight of the node at `address`.
    ///
    /// # Errors
    ///
    /// The error that kept the node from answering.
    pub fn set_weight(&self, address: &str, weight: u64) -> Result<()> {
        self.on_node(address, |channel, call| {
            channel.request(&Request::Weight { weight }, call)?;
            acknowledged(channel)
        })
    }

    /// Returns the files of the database `name`, as the leader stores them: the database and its write-ahead log.
    ///
    /// All files are held in memory. A database larger than `max_message` is refused.
    ///
    /// # Errors
    ///
    /// The error from the leader. Newer servers refuse a name that does not exist; older ones return empty files.
    pub fn dump(&self, name: &str) -> Result<Vec<DatabaseFile>> {
        if let Some(node) = &self.only {
            return self.dump_from(&node.address, name);
        }
        self.retry(|backend, call| {
            let (leader, mut channel) = backend.leader_channel(NO_POOL, call)?;
            catch_up(&mut channel, &self.config.name, call)
                .and_then(|()| channel.request(&Request::Dump { name }, call))
                .and_then(|()| files(&mut channel))
                .map_err(|error| as_not_sent(error).with_node(&*leader))
        })
    }

    /// Returns the files of the database `name`, as the node at `address` stores them, whether or not it is the leader.
    /// A lagging node returns stale data, and has no files for a database that has not been replicated to it yet.
    ///
    /// All files are held in memory. A database larger than `max_message` is refused.
    ///
    /// # Errors
    ///
    /// The error that kept the node from answering. Newer servers refuse a name that they do not know; older ones
    /// return empty files.
    pub fn dump_from(&self, address: &str, name: &str) -> Result<Vec<DatabaseFile>> {
        let dumped = self.on_node(address, |channel, call| {
            channel.request(&Request::Dump { name }, call)?;
            files(channel)
        });
        dumped.map_err(as_not_sent)
    }

    /// Runs `first`, which must change nothing, on a new connection to the leader. Returns the connection too.
    pub(super) fn on_leader<R>(
        &self,
        first: impl Fn(&mut Channel, &Call<'_>) -> Result<R>,
    ) -> Result<(String, Channel, R)> {
        self.on_leader_within(|| Deadline::NONE, first)
    }

    /// Like [`on_leader`](Self::on_leader), for long work that must not begin at any later time: each lookup of the leader
    /// has the configured timeout.
    #[cfg(feature = "sqlite-store")]
    pub(super) fn on_leader_soon<R>(
        &self,
        first: impl Fn(&mut Channel, &Call<'_>) -> Result<R>,
    ) -> Result<(String, Channel, R)> {
        self.on_leader_within(|| self.config.deadline(), first)
    }

    fn on_leader_within<R>(
        &self,
        lookup: impl Fn() -> Deadline,
        first: impl Fn(&mut Channel, &Call<'_>) -> Result<R>,
    ) -> Result<(String, Channel, R)> {
        let run = |address: &str, mut channel, call: &Call<'_>| match first(&mut channel, call) {
            Ok(result) => Ok((address.to_owned(), channel, result)),
            Err(error) => Err(as_not_sent(error).with_node(address)),
        };
        if let Some(node) = &self.only {
            return run(&node.address, self.dial(&node.address)?, &self.call());
        }
        self.retry(|backend, call| {
            let (leader, channel) = backend.leader_channel(NO_POOL, &call.at_most(lookup()))?;
            run(&leader, channel, call)
        })
    }

    /// Learns the members of the cluster, as the worker of a pool does, so that the next leader is found without this one.
    pub(crate) fn learn_members(&self) -> Result<()> {
        self.retry(|backend, call| backend.refresh(NO_POOL, call))
    }

    /// Opens a new connection to the node at `address`.
    pub(super) fn dial(&self, address: &str) -> Result<Channel> {
        let dialled = self.backend()?.prober().dial(address, &self.call());
        dialled.map_err(|error| error.with_node(address))
    }

    /// Returns the name of the database of the connection string.
    pub(super) fn own_database(&self) -> &str {
        &self.config.name
    }

    /// Runs an operation on a connection to the node at `address`, whatever its state.
    fn on_node<R>(
        &self,
        address: &str,
        operation: impl FnOnce(&mut Channel, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let _running = self.enter();
        let call = self.call();
        let kept = self.only.as_ref();
        let kept = kept.filter(|node| node.address == address && node.idle.is_ours());
        let run = || {
            call.check()?;
            let idle = kept.and_then(|node| node.idle.lock().take());
            let open = idle.and_then(|mut idle| matches!(idle.idle(), Idle::Ready).then_some(idle));
            let mut channel = match open {
                Some(channel) => channel,
                None => self.backend()?.prober().dial(address, &call)?,
            };
            let done = operation(&mut channel, &call);
            if let Some(node) = kept.filter(|_| !channel.is_broken()) {
                *node.idle.lock() = Some(channel);
            }
            done
        };
        run().map_err(|error: Error| error.with_node(address))
    }

    /// Asks the leader for a change that it acknowledges with EMPTY. `refused` is the context of the error for any
    /// other answer.
    fn change(&self, request: &Request<'_>, refused: fmt::Arguments<'_>) -> Result<()> {
        let change = |channel: &mut Channel, call: &Call<'_>| {
            channel.request(request, call)?;
            acknowledged(channel).map_err(|error| error.context(refused))
        };
        match &self.only {
            Some(node) => self.on_node(&node.address, change),
            None => self.retry(|backend, call| {
                let (leader, mut channel) = backend.leader_channel(NO_POOL, call)?;
                change(&mut channel, call).map_err(|error| error.with_node(&*leader))
            }),
        }
    }

    /// Runs an operation, and retries it after a transient error if it cannot have been applied.
    fn retry<R>(
        &self,
        mut operation: impl FnMut(&DqliteBackend, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let _running = self.enter();
        let call = self.call();
        let backend = self.backend()?;
        let mut backoff = retry_backoff();
        loop {
            let error = match operation(&backend, &call) {
                Ok(result) => return Ok(result),
                Err(error) => error,
            };
            if let Some(node) = error.node() {
                backend.report(node, &error);
            }
            if !is_transient(&error) || backoff.pause(&call).is_err() {
                return Err(error);
            }
        }
    }
}

/// Has the leader apply its whole log. A new leader does so before its first statement, but not before a dump, which
/// would lack acknowledged changes. `name` is the client's own database, which the lookup of the leader has opened too.
fn catch_up(channel: &mut Channel, name: &str, call: &Call<'_>) -> Result<()> {
    let (flags, vfs) = (0, "volatile");
    channel.request(&Request::Open { name, flags, vfs }, call)?;
    let Response::Db { id } = channel.response()? else {
        return Err(channel.unexpected("DB"));
    };
    let (db, sql, params) = (id.into(), "SELECT 1", &[]);
    channel.request(&Request::QuerySql { db, sql, params }, call)?;
    match channel.is_rows() {
        true => Ok(()),
        false => Err(channel.unexpected("ROWS")),
    }
}

/// Fails unless the last response is EMPTY.
fn acknowledged(channel: &mut Channel) -> Result<()> {
    match channel.is_acknowledgement() {
        true => Ok(()),
        false => Err(channel.unexpected("EMPTY")),
    }
}

/// Returns the files in the response to a DUMP request.
fn files(channel: &mut Channel) -> Result<Vec<DatabaseFile>> {
    match channel.response()? {
        Response::Files(files) => Ok(files
            .into_iter()
            .map(|file| DatabaseFile {
                name: file.name.to_owned(),
                data: file.data.to_vec(),
            })
            .collect()),
        _ => Err(channel.unexpected("FILES")),
    }
}

/// What the VFS needs of its cluster.
#[cfg(with_node)]
impl ClusterClient {
    /// Returns the node of the directory that the configuration names.
    pub(crate) fn replica(&self) -> Result<Option<Arc<dyn crate::net::replica::Replica>>> {
        Ok((self.backend()?.prober().local_reads()).map(|local| Arc::clone(&local.replica)))
    }

    /// Has the next call look the leader up, if that was taken to be at `address`.
    pub(crate) fn doubt(&self, address: &str) {
        if self.backend.is_ours() {
            self.backend.doubt(address);
        }
    }

    /// Returns the leader, if a short lookup finds another one than the node at `address`.
    pub(super) fn successor_of(&self, address: &str, deadline: Deadline) -> Option<Arc<str>> {
        self.doubt(address);
        let call = Call::until(deadline.min(Deadline::after(NODE_TIMEOUT)));
        let route = self.backend.route(&crate::pool::driver::Target::ANY, &call);
        // A lookup that fails proves nothing.
        route
            .ok()?
            .map(|route| route.endpoint)
            .filter(|leader| **leader != *address)
    }
}

impl fmt::Debug for ClusterClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterClient")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picodata_cluster_cannot_be_administered() {
        let error = ClusterClient::open("picodata://app@127.0.0.1:4327/app").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
}
