//! The backend of a dqlite pool. Its only endpoint is the leader.

use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::dqlite::channel::Channel;
use crate::dqlite::leader::Lookup;
use crate::dqlite::probe::Prober;
use crate::dqlite::session::local_state::LocalReads;
use crate::dqlite::succession::await_successor;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Event;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::{SingleFlight, Turn};
use crate::node_store::{MemoryNodeStore, NodeInfo, NodeStore};
use crate::pool::cluster::Cluster;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::lookout::Silence;
use crate::sql::Texts;
use crate::system;

/// How long a leader's advertised address has to answer in the background, after it was too slow for a lookup.
const SECOND_CHANCE: Duration = Duration::from_secs(1);

/// The least time that a leader is given to answer on a new connection.
const QUICK_REACH: Duration = Duration::from_millis(250);
/// The most that the first lookup says about that time, since it may have waited for an election.
const SLOW_REACH: Duration = Duration::from_secs(1);

/// For a caller that has no idle connections over which the leader could be asked.
pub(super) const NO_POOL: AskIdle<'static> = &|_, _| None;

/// A backend that remembers the leader, and looks it up again after losing it.
pub(crate) struct DqliteBackend {
    prober: Prober,
    lookup: Lookup,
    store: Arc<dyn NodeStore>,
    /// Whether the list of nodes is read from the leader.
    refreshes: bool,
    /// The leader, until an error puts it in doubt.
    leader: Mutex<Option<Arc<str>>>,
    cluster: Arc<Cluster>,
    /// Lets one thread look up the leader while the others wait for it.
    looking: SingleFlight,
    /// How long it took last time to connect to the leader, and have it say so.
    reach_time: Mutex<Duration>,
    /// The use of a directory's node, if the configuration names a directory.
    local_node: Mutex<Option<Box<dyn LocalNode>>>,
}

/// A node on this machine that runs for as long as a backend uses it.
pub(crate) trait LocalNode: Send {
    /// Ends the use. Blocks until `deadline` at the latest.
    fn leave(&mut self, deadline: Deadline) -> Result<()>;
}

impl DqliteBackend {
    pub(crate) fn new(config: &Config, cluster: Arc<Cluster>) -> Result<Self> {
        let store = store(config)?;
        let local_reads = LocalReads::new(config, cluster.local_reads());
        let prober = Prober::new(config)?
            .with_local_reads(local_reads)
            .with_shared_commits(Arc::clone(&cluster.shared_commits));
        Ok(DqliteBackend {
            lookup: Lookup::new(
                prober.clone(),
                Arc::clone(&store),
                // A store set by the program replaces the hosts.
                match config.dqlite.store {
                    Some(_) => Vec::new(),
                    None => config.hosts.clone(),
                },
                config.dqlite.lookup.clone(),
                Arc::clone(&cluster.lookout),
            ),
            prober,
            store,
            refreshes: config.dqlite.refresh,
            leader: Mutex::default(),
            cluster,
            looking: SingleFlight::default(),
            reach_time: Mutex::default(),
            local_node: Mutex::default(),
        })
    }

    /// Keeps a node running until the backend is closed or dropped.
    pub(crate) fn with_local_node(self, node: Box<dyn LocalNode>) -> Self {
        *self.local_node.lock() = Some(node);
        self
    }

    pub(crate) fn prober(&self) -> &Prober {
        &self.prober
    }

    /// Returns the leader, looking it up if necessary. One thread does the lookup; the others wait for it.
    ///
    /// The last leader is asked first, over an idle connection of the pool if there is one. That takes one round trip
    /// and no file descriptor, and most errors that put a leader in doubt are statements that took too long.
    fn leader(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<Route> {
        let known = self.leader.lock().clone();
        match known {
            Some(leader) => Ok(leader_route(leader, None)),
            None => self.look_up(ask, call),
        }
    }

    #[cold]
    fn look_up(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<Route> {
        let known = || Some(leader_route(self.leader.lock().clone()?, None));
        let guard = match self.looking.join(known, call) {
            Ok(Turn::Ready(leader)) => return Ok(leader),
            Ok(Turn::Leader(guard)) => guard,
            Err(error) if error.kind() == ErrorKind::Timeout => return Err(self.lookup.failure()),
            Err(error) => return Err(error),
        };
        let last = self.cluster.last_leader();
        let mut hint = last.as_deref();
        let has_others = last.is_some() && self.cluster.lookout.is_on();
        let patience = (self.lookup).patience(has_others.then(|| self.usual_time()));
        let answer = hint.and_then(|last| ask(last, &call.at_most(Deadline::after(patience))));
        match (answer, &last) {
            (Some(Ok(())), Some(last)) => {
                *self.leader.lock() = Some(Arc::clone(last));
                return Ok(leader_route(Arc::clone(last), None));
            }
            // The last leader has had its time to answer before the other nodes.
            (Some(Err(error)), _) if error.kind() == ErrorKind::Timeout => hint = None,
            _ => {}
        }
        let began = system::now();
        let (leader, session) = self.lookup.find(hint, patience, call)?;
        if last.is_none() {
            *self.reach_time.lock() = system::elapsed(began).min(patience).min(SLOW_REACH);
        }
        self.follow(&leader, guard);
        Ok(leader_route(leader, session))
    }

    /// Sends calls to a leader that was just found. `lookup` is dropped before the program's logger is called.
    fn follow(&self, leader: &Arc<str>, lookup: impl Sized) {
        let has_changed = self.cluster.set_leader(leader);
        *self.leader.lock() = Some(Arc::clone(leader));
        drop(lookup);
        if has_changed {
            let logger = self.prober.logger();
            logger.info(format_args!("the leader is now {leader}"));
            logger.event(Event::Leader(leader));
        }
    }

    /// Opens a channel to `leader`, if it still leads. If it takes much longer than usual, its machine may be gone: the leader
    /// is looked up again before it gets its full time.
    fn reach(&self, leader: &str, call: &Call<'_>) -> Result<Channel> {
        let timed = |call: &Call<'_>| {
            let began = system::now();
            let channel = self.prober.channel(leader, call)?;
            *self.reach_time.lock() = system::elapsed(began);
            Ok(channel)
        };
        if self.cluster.lookout.is_on() {
            let patience = Deadline::after(self.usual_time().saturating_mul(2));
            match timed(&call.at_most(patience)) {
                Err(_) if patience.has_passed() && call.check().is_ok() => {}
                reached => return reached,
            }
            self.doubt(leader);
            let found = self.leader(NO_POOL, call)?.endpoint;
            if *found != *leader {
                return Err(Error::new(ErrorKind::NotLeader, replaced_by(&found)));
            }
        }
        timed(call)
    }

    /// Returns the time within which the leader can be expected to answer on a new connection.
    fn usual_time(&self) -> Duration {
        QUICK_REACH.max(*self.reach_time.lock())
    }

    /// Has the next call look the leader up. Returns false if `endpoint` was not taken for the leader.
    pub(super) fn doubt(&self, endpoint: &str) -> bool {
        let mut leader = self.leader.lock();
        leader.take_if(|leader| **leader == *endpoint).is_some()
    }

    /// Opens a channel to the leader.
    pub(crate) fn leader_channel(
        &self,
        ask: AskIdle<'_>,
        call: &Call<'_>,
    ) -> Result<(Arc<str>, Channel)> {
        self.channel_to(self.leader(ask, call)?.endpoint, call)
    }

    /// Returns the address of the leader, which has just confirmed that it leads.
    pub(crate) fn confirmed_leader(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<Arc<str>> {
        let route = self.leader(ask, call)?;
        match route.session {
            // A lookup has opened it.
            Some(_) => Ok(route.endpoint),
            None => Ok(self.channel_to(route.endpoint, call)?.0),
        }
    }

    fn channel_to(&self, leader: Arc<str>, call: &Call<'_>) -> Result<(Arc<str>, Channel)> {
        let checked = |mut channel| {
            let check = self.prober.check_history(&mut channel, &leader, call);
            check.map(|()| channel)
        };
        match self.reach(&leader, call).and_then(checked) {
            Ok(channel) => Ok((leader, channel)),
            Err(error) => {
                let error = error.with_node(&*leader);
                self.report(&leader, &error);
                Err(error)
            }
        }
    }

    /// Returns the nodes of the cluster, as the leader lists them.
    pub(crate) fn nodes(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<Vec<NodeInfo>> {
        let (leader, mut channel) = self.leader_channel(ask, call)?;
        channel
            .nodes(call)
            .map_err(|error| error.with_node(&*leader))
    }
}

impl Backend for DqliteBackend {
    fn texts(&self) -> &Arc<Texts> {
        self.prober.texts()
    }

    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>> {
        self.leader(target.ask, call).map(Some)
    }

    fn knows_route(&self) -> bool {
        self.leader.lock().is_some()
    }

    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        (attempt.begins)();
        (self.prober).session(self.reach(endpoint, call)?, endpoint, call)
    }

    fn report(&self, endpoint: &str, error: &Error) -> bool {
        if !matches!(
            error.kind(),
            ErrorKind::NotLeader
                | ErrorKind::NoLeader
                | ErrorKind::Disconnected
                | ErrorKind::Connect
                | ErrorKind::Timeout
                | ErrorKind::Protocol
        ) || error.is_local()
        {
            return false;
        }
        self.doubt(endpoint)
    }

    fn await_loss(&self, silence: &Silence<'_>) -> Option<String> {
        let (leader, session) =
            await_successor(&self.prober, &self.lookup, self.usual_time(), silence)?;
        if let Some(session) = session {
            session.close();
        }
        self.follow(&leader, ());
        Some(replaced_by(&leader))
    }

    fn refresh(&self, ask: AskIdle<'_>, call: &Call<'_>) -> Result<()> {
        if !self.refreshes {
            return Ok(());
        }
        let (leader, mut channel) = self.leader_channel(ask, call)?;
        let nodes = (channel.nodes(call)).map_err(|error| error.with_node(&*leader))?;
        if nodes.len() > 1 {
            self.cluster.lookout.turn_on();
        }
        self.prober.members().learn(&nodes);
        // Behind a mapped port, the listed addresses would replace those that work, and may lead to another cluster.
        if channel.advertised.is_some()
            && self.prober.probe(&leader, SECOND_CHANCE, call)?.0 == leader
        {
            return Ok(());
        }
        drop(channel);
        let stored = self.store.get_within(call.deadline);
        if nodes.is_empty() || stored.is_ok_and(|stored| stored == nodes) {
            return Ok(());
        }
        let logger = self.prober.logger();
        let count = nodes.len();
        let announce = || {
            logger.info(format_args!("the cluster has {count} nodes"));
            logger.event(Event::Nodes(count));
        };
        if !self.store.is_refreshed() {
            if self.lookup.keep_unsaved(nodes) {
                announce();
            }
            return Ok(());
        }
        if let Err(error) = self.store.set_within(&nodes, call.deadline) {
            // The file may be on a disk that is full or read-only.
            if self.lookup.keep_unsaved(nodes) {
                logger.warn(format_args!(
                    "the nodes of the cluster are kept in memory only: {error}"
                ));
            }
            return Ok(());
        }
        self.lookup.keep_unsaved(Vec::new());
        announce();
        Ok(())
    }

    fn refreshes(&self) -> bool {
        self.refreshes
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        let node = self.local_node.lock().take();
        node.map_or(Ok(()), |mut node| node.leave(deadline))
    }
}

fn replaced_by(leader: &str) -> String {
    format!("the node does not respond, and {leader} leads now")
}

/// Returns the route to the leader, with the session that a lookup opened on it, if any.
fn leader_route(leader: Arc<str>, session: Option<Box<dyn Session>>) -> Route {
    Route {
        endpoint: leader,
        session,
        exclusive: true,
    }
}

/// Returns the store that the configuration names.
fn store(config: &Config) -> Result<Arc<dyn NodeStore>> {
    if let Some(store) = &config.dqlite.store {
        return Ok(Arc::clone(store));
    }
    match &config.dqlite.store_path {
        Some(path) => Ok(<dyn NodeStore>::open(path)?.into()),
        None => Ok(Arc::new(MemoryNodeStore::from_addresses(
            config.hosts.iter().cloned(),
        ))),
    }
}
