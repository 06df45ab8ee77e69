//! Probing: asking one node who leads, and following its answer to the leader.
//!
//! A node names the leader by its advertised address. Behind a mapped port, that leads nowhere or to another cluster. The
//! address at which the leader was reached is then used in its place.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::config::{Config, Consistency};
use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::confirmation::Confirmations;
use crate::dqlite::history::{Allegiance, leads_another};
use crate::dqlite::identity::{self, Identity, Members};
use crate::dqlite::session::local_state::LocalReads;
use crate::dqlite::session::{DqliteSession, Reads};
use crate::dqlite::wire::VERSION;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::tls::TlsMode;
use crate::node_store::{NodeInfo, NodeRole};
use crate::pool::driver::Session;
use crate::pool::shared_commits::SharedCommits;
use crate::sql::{Dialect, Placeholders, Texts};

/// `SQLITE_NOTFOUND`. Only an engine that leads answers an OPEN with it.
const CONNECT_AGAIN: i32 = 12;

/// The settings for connecting to nodes, and for opening the database on the leader.
#[derive(Clone)]
pub(crate) struct Prober {
    dialer: Dialer,
    name: Arc<str>,
    statement_cache: usize,
    max_message: u32,
    attempt_timeout: Duration,
    busy_timeout: Duration,
    placeholders: Placeholders,
    rewrite: bool,
    sqlite_values: bool,
    convert_types: bool,
    early_answers: bool,
    is_embedded: bool,
    logger: Logger,
    /// The number of changes that the sessions have made to the schema.
    schema_changes: Arc<AtomicU64>,
    /// `Some` for `consistency=linearizable`.
    confirmations: Option<Arc<Confirmations>>,
    local_reads: Option<Arc<LocalReads>>,
    shared_commits: Arc<SharedCommits>,
    texts: Arc<Texts>,
    /// The addresses that are used in place of a leader's own, each with that one.
    mapped: Arc<Mutex<BTreeMap<String, String>>>,
    members: Arc<Members>,
    allegiance: Arc<Allegiance>,
}

/// The address of the leader, and the session that was opened on it, unless it takes none now.
pub(crate) type Leader = (Arc<str>, Option<Box<dyn Session>>);

impl Prober {
    pub(crate) fn new(config: &Config) -> Result<Self> {
        let tls = match config.tls.mode() {
            TlsMode::Disable => None,
            mode if mode.is_up_to_server() => {
                return Err(Error::new(
                    ErrorKind::Config,
                    format!(
                        "sslmode `{mode}` is not for dqlite, whose nodes do not say whether they support tls: use \
                         `require`, or `disable` for plain text"
                    ),
                ));
            }
            _ => Some(config.tls.build()?),
        };
        let dialer = Dialer::new(tls, config.dial.clone(), config.dial_timeout)
            .with_keepalive(&config.keepalive)
            .with_shortcut(config.shortcut.clone());
        let confirmations = (config.pool.consistency == Consistency::Linearizable)
            .then(|| Arc::new(Confirmations::new(dialer.clone(), &config.dqlite.lookup)));
        Ok(Prober {
            dialer,
            confirmations,
            local_reads: None,
            shared_commits: Arc::default(),
            name: config.name.as_str().into(),
            statement_cache: config.statement_cache,
            max_message: config.dqlite.max_message,
            attempt_timeout: config.dqlite.lookup.attempt_timeout,
            busy_timeout: config.dqlite.busy_timeout,
            placeholders: config.placeholders,
            rewrite: config.dqlite.rewrite,
            sqlite_values: config.dqlite.sqlite_values,
            convert_types: config.dqlite.convert_types,
            early_answers: config.dqlite.early_answers,
            is_embedded: config.is_embedded(),
            logger: config.logger.clone(),
            schema_changes: Arc::default(),
            texts: Arc::new(Texts::new(Dialect::Sqlite)),
            mapped: Arc::default(),
            members: Arc::default(),
            allegiance: Arc::new(Allegiance::new(
                (config.replica.as_ref()).map(|own| own.address().to_owned()),
                config.pool.on_connect.is_as_dqlite(),
            )),
        })
    }

    pub(crate) fn with_local_reads(mut self, local_reads: Option<Arc<LocalReads>>) -> Self {
        self.local_reads = local_reads;
        self
    }

    pub(crate) fn with_shared_commits(mut self, shared: Arc<SharedCommits>) -> Self {
        self.shared_commits = shared;
        self
    }

    #[cfg(with_node)]
    pub(super) fn local_reads(&self) -> Option<&LocalReads> {
        self.local_reads.as_deref()
    }

    pub(crate) fn texts(&self) -> &Arc<Texts> {
        &self.texts
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    pub(super) fn allegiance(&self) -> &Allegiance {
        &self.allegiance
    }

    pub(crate) fn logger(&self) -> &Logger {
        &self.logger
    }

    /// Asks the node at `address` who leads, and opens a session on the leader, which may be another node.
    ///
    /// | the node | the outcome |
    /// | --- | --- |
    /// | cannot be dialled, or does not answer | the error of the attempt |
    /// | knows no leader | [`ErrorKind::NoLeader`] |
    /// | is a stand-by | as for the first of its voters that names a leader |
    /// | is the leader | a session on it |
    /// | is the leader, and its advertised address does not lead to it | a session on it, at `address` |
    /// | leads to the leader of another cluster than the pool's | [`ErrorKind::NotLeader`] |
    /// | names another node, which is in another cluster | [`ErrorKind::Connect`] |
    /// | names another node, which is the leader | a session on that node |
    /// | names another node, which is not the leader | [`ErrorKind::NotLeader`] |
    /// | names another node, which does not answer within `answer_timeout` | [`ErrorKind::Connect`] |
    ///
    /// The whole probe takes no longer than `attempt_timeout`. The named node has less time than the node that
    /// was asked first, because followers keep naming a leader that hangs until they have elected another one.
    pub(crate) fn probe(
        &self,
        address: &str,
        answer_timeout: Duration,
        call: &Call<'_>,
    ) -> Result<Leader> {
        within(self.attempt_timeout, call, |call| {
            let mut channel = self.dial(address, call)?;
            let (id, leader) = channel.leader_with_id(call)?;
            if leader == address {
                return self.open(channel, address, address, call);
            }
            let is_named = !leader.is_empty();
            let (leader, nodes) = match is_named {
                true => (leader, listed(&mut channel, call)?),
                false => {
                    // Whatever fails from here on, the node's answer is that it knows no leader.
                    let nodes = within(answer_timeout, call, |call| channel.nodes(call));
                    let nodes = nodes.unwrap_or_default();
                    (
                        self.ask_voters(&nodes, address, answer_timeout, call)?,
                        nodes,
                    )
                }
            };
            let lists = |address: &str| nodes.iter().any(|node| node.address == address);
            if lists(address) || !lists(&leader) {
                drop(channel);
                return self.follow((id, &leader), None, answer_timeout, call);
            }
            let term = match is_named {
                true => identity::term(&mut channel, call)?,
                false => None,
            };
            let own = Identity { nodes, term };
            let error = match self.follow((id, &leader), Some(&own), answer_timeout, call) {
                Err(error) if call.check().is_ok() => error,
                done => return done,
            };
            if !channel.proves_to_lead(&leader, call)? {
                return Err(error.and(
                    "this node is not the leader; if it is behind a mapped port or a tunnel, map a port for each \
                     voter and give them all as hosts",
                ));
            }
            let opened = self.open(channel, address, &leader, call)?;
            let before = self.mapped.lock().insert(address.to_owned(), leader);
            if before.is_none() {
                self.logger.warn(format_args!(
                    "{address} is the leader, and is used in place of its advertised address: {}",
                    error.message()
                ));
            }
            Ok(opened)
        })
    }

    /// Opens a session on the node that another has named as the leader. It must have `id`, unless that is 0, and belong
    /// to `cluster`.
    fn follow(
        &self,
        (id, leader): (u64, &str),
        cluster: Option<&Identity>,
        answer_timeout: Duration,
        call: &Call<'_>,
    ) -> Result<Leader> {
        let follow = || {
            let (mut channel, own_id, own_leader) =
                within(answer_timeout, call, |call| self.ask(leader, call))?;
            if own_leader != leader {
                let text = format!("names {} as the leader", shown(&own_leader));
                return Err(Error::new(ErrorKind::NotLeader, text));
            }
            let mut is_same = id == 0 || id == own_id;
            if is_same && let Some(cluster) = cluster {
                let nodes = within(answer_timeout, call, |call| channel.nodes(call))?;
                let term = within(answer_timeout, call, |call| {
                    identity::term(&mut channel, call)
                })?;
                is_same = cluster.agrees_with(&Identity { nodes, term }, leader);
            }
            if !is_same {
                let text = "the node at that address is in another cluster";
                return Err(Error::new(ErrorKind::Connect, text));
            }
            within(answer_timeout, call, |call| {
                self.open(channel, leader, leader, call)
            })
        };
        follow().map_err(|error| match error.kind() {
            // The node is at fault, not the configuration, and other nodes may know better.
            ErrorKind::Config => Error::new(
                ErrorKind::Protocol,
                format!(
                    "it names {} as the leader, which is not a valid address",
                    shown(leader)
                ),
            ),
            _ => error.context(format_args!(
                "it names {} as the leader, which cannot be used",
                shown(leader)
            )),
        })
    }

    /// Fails if a channel that gets no session leads to another cluster than the sessions do.
    pub(super) fn check_history(
        &self,
        channel: &mut Channel,
        address: &str,
        call: &Call<'_>,
    ) -> Result<()> {
        if self.allegiance.term().is_none() {
            return Ok(());
        }
        let term = within(self.attempt_timeout, call, |call| {
            identity::term(channel, call)
        });
        let check = |term| self.allegiance.check(address, term, &|_| Ok(None));
        term.map_err(as_not_sent)?.map_or(Ok(()), check)
    }

    /// Returns what a node says of its cluster, or `None` if it does not answer. Fails only if the call has ended.
    pub(super) fn identify(
        &self,
        address: &str,
        limit: Duration,
        call: &Call<'_>,
    ) -> Result<Option<Identity>> {
        let identity = within(limit, call, |call| {
            let mut channel = self.dial(address, call)?;
            let (nodes, term) = (channel.nodes(call)?, identity::term(&mut channel, call)?);
            Ok(Identity { nodes, term })
        });
        call.check().map(|()| identity.ok())
    }

    /// Returns the advertised address of the node at `address`, if it has founded its cluster and has always been alone in it.
    pub(super) fn lone_founder(&self, address: &str, call: &Call<'_>) -> Result<Option<String>> {
        within(self.attempt_timeout, call, |call| {
            identity::lone_founder(&mut self.dial(address, call)?, call)
        })
    }

    /// Returns the leader's advertised address, if `address` is used in its place.
    pub(crate) fn advertised(&self, address: &str) -> Option<String> {
        self.mapped.lock().get(address).cloned()
    }

    /// Opens a session over a [channel](Prober::channel) to the leader at `address`.
    pub(crate) fn session(
        &self,
        channel: Channel,
        address: &str,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        within(self.attempt_timeout, call, |call| {
            self.open_session(channel, address, call)
        })
    }

    /// Opens a channel to the node at `address`, if it is the leader.
    ///
    /// Returns [`ErrorKind::NotLeader`] if it is not, and also if it knows no leader: another node may lead by
    /// now, and the caller looks the leader up again.
    pub(crate) fn channel(&self, address: &str, call: &Call<'_>) -> Result<Channel> {
        within(self.attempt_timeout, call, |call| {
            let (mut channel, _, leader) = self.ask(address, call).map_err(|error| match error
                .kind()
            {
                ErrorKind::NoLeader => Error::new(ErrorKind::NotLeader, error.message()),
                _ => error,
            })?;
            let is_mapped = || self.advertised(address).is_some_and(|own| own == leader);
            if leader == address || is_mapped() && channel.proves_to_lead(&leader, call)? {
                return Ok(channel);
            }
            Err(Error::new(
                ErrorKind::NotLeader,
                format!("it names {} as the leader", shown(&leader)),
            ))
        })
    }

    /// Opens a channel to the node at `address`, whatever its state.
    pub(crate) fn dial(&self, address: &str, call: &Call<'_>) -> Result<Channel> {
        let socket = self.dialer.dial(address, call)?;
        Ok(Channel::new(socket, VERSION, self.max_message))
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    /// Opens a channel to the node at `address` and asks it for the id and the address of the leader.
    fn ask(&self, address: &str, call: &Call<'_>) -> Result<(Channel, u64, String)> {
        let mut channel = self.dial(address, call)?;
        let (id, leader) = channel.leader_with_id(call)?;
        if leader.is_empty() {
            return Err(knows_no_leader());
        }
        Ok((channel, id, leader))
    }

    /// Returns the leader for the node at `address`, which has named none. A stand-by never does, but lists the voters.
    fn ask_voters(
        &self,
        nodes: &[NodeInfo],
        address: &str,
        answer_timeout: Duration,
        call: &Call<'_>,
    ) -> Result<String> {
        let is_stand_by = |node: &NodeInfo| node.role == NodeRole::StandBy;
        // The list may have another name for the node than the caller.
        let may_be_stand_by = match nodes.iter().find(|node| node.address == address) {
            Some(own) => is_stand_by(own),
            None => nodes.iter().any(is_stand_by),
        };
        let voters = nodes
            .iter()
            .filter(|node| may_be_stand_by && node.role == NodeRole::Voter);
        let mut answers =
            voters.map(|voter| within(answer_timeout, call, |call| self.ask(&voter.address, call)));
        let answer = answers.find_map(Result::ok).ok_or_else(knows_no_leader)?;
        Ok(answer.2)
    }

    /// Opens a session on the leader at `address`, which its cluster lists as `advertised`. A leader that has too many sessions is
    /// still the one to ask for their list.
    fn open(
        &self,
        mut channel: Channel,
        address: &str,
        advertised: &str,
        call: &Call<'_>,
    ) -> Result<Leader> {
        // An embedded database may get an address, and goes by its own node.
        if !self.is_embedded
            && let Some(nodes) = self.members.without(advertised)
        {
            let term = (self.allegiance.term()).filter(|term| identity::names_cluster(*term));
            let seen = Identity {
                nodes: listed(&mut channel, call)?,
                term: identity::term(&mut channel, call)?,
            };
            // Where both have a term, the session is judged by that, and by the pool's own node.
            let has_terms = term.is_some() && seen.term.is_some();
            if !has_terms && (Identity { nodes, term }).differs_from(&seen) {
                return Err(leads_another());
            }
        }
        match self.open_session(channel, address, call) {
            Err(error) if error.code() == Some(CONNECT_AGAIN) => Ok((address.into(), None)),
            opened => Ok((address.into(), Some(opened?))),
        }
    }

    /// Opens the database over a channel to the leader.
    fn open_session(
        &self,
        channel: Channel,
        address: &str,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        let (name, cache) = (&self.name, self.statement_cache);
        let reads = Reads {
            confirmations: self.confirmations.as_deref(),
            local: self.local_reads.as_ref(),
            is_early: self.early_answers,
            is_stock: false,
        };
        let open = |channel, reads| {
            DqliteSession::open(
                channel,
                address,
                name,
                cache,
                Arc::clone(&self.texts),
                reads,
                call,
            )
        };
        let advertised = channel.advertised.clone();
        let mut session = open(channel, reads)?;
        if session.is_outdated() {
            // A connection stays native until it ends, and that node would ignore the marks that keep a batch whole.
            drop(session);
            let mut channel = self.dial(address, call)?;
            channel.advertised = advertised;
            let as_stock = Reads {
                confirmations: reads.confirmations,
                is_stock: true,
                ..Reads::default()
            };
            session = open(channel, as_stock)?;
        }
        let mut session = session
            .check_name(&self.name, call)?
            .with_logger(self.logger.clone())
            .with_dialer(self.dialer.clone())
            .with_busy_timeout(self.busy_timeout)
            .with_shared_commits(Arc::clone(&self.shared_commits))
            .with_forms(self.placeholders, self.rewrite, self.convert_types)
            .with_sqlite_values(self.sqlite_values)
            .with_schema_changes(Arc::clone(&self.schema_changes));
        // An embedded database without a port meets no other cluster.
        if !(self.is_embedded && address.starts_with('@'))
            && let Some(term) = session.term(call)?
        {
            let ask = |node: &str| self.identify(node, self.attempt_timeout, call);
            self.allegiance.check(address, term, &ask)?;
        }
        session.rest();
        Ok(Box::new(session))
    }
}

/// Returns the nodes that a node lists, or none if it refuses the request.
fn listed(channel: &mut Channel, call: &Call<'_>) -> Result<Vec<NodeInfo>> {
    match channel.nodes(call) {
        Err(_) if !channel.is_broken() => Ok(Vec::new()),
        listed => listed,
    }
}

pub(super) fn knows_no_leader() -> Error {
    Error::new(ErrorKind::NoLeader, "it knows no leader")
}

/// Formats an address from a node so that it can be read in a message.
fn shown(address: &str) -> String {
    match address.char_indices().nth(100) {
        Some((end, _)) => format!("{}…", address.get(..end).unwrap_or_default().escape_debug()),
        None => address.escape_debug().to_string(),
    }
}

/// Makes an attempt that takes no longer than `timeout`. If this limit ends the attempt, the call may continue.
pub(super) fn within<R>(
    timeout: Duration,
    call: &Call<'_>,
    attempt: impl FnOnce(&Call<'_>) -> Result<R>,
) -> Result<R> {
    let bounded = call.at_most(Deadline::after(timeout));
    attempt(&bounded).map_err(|error| {
        if error.kind() == ErrorKind::Timeout && call.check().is_ok() {
            return Error::new(ErrorKind::Connect, format!("no answer within {timeout:?}"));
        }
        error
    })
}
