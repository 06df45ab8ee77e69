//! The wait of a node for a cluster that it can join, and what it tells its operator meanwhile.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::dqlite::ClusterClient;
use crate::dqlite::copies::Copies;
use crate::embedded::app::answers::{Answer, State, ask};
use crate::embedded::app::files::store_path;
use crate::embedded::app::initial::{InitialCluster, Move};
use crate::embedded::app::slot::Slot;
use crate::embedded::node::NodeBuilder;
use crate::embedded::node::directory::promise;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::node_store::{NodeInfo, NodeStore, YamlNodeStore};

/// How long a node waits in silence. Nodes that start together miss each other for a moment.
const PATIENCE: Duration = Duration::from_secs(2);

/// A function that is called after the node has restarted, with its address.
pub(super) type RestartHook = dyn Fn(&str) + Send + Sync;

/// What a node needs to take part in the founding of its initial cluster.
pub(super) struct Founding {
    /// The place of the node in the list.
    pub(super) place: usize,
    pub(super) promise: Option<u32>,
    pub(super) options: NodeBuilder,
    pub(super) on_restart: Option<Arc<RestartHook>>,
}

pub(super) struct Joining {
    pub(super) own: NodeInfo,
    pub(super) node: Arc<Slot>,
    pub(super) directory: PathBuf,
    pub(super) logger: Logger,
    /// What the operator can do if the node calls the wrong addresses.
    pub(super) cure: &'static str,
    pub(super) initial: Option<InitialCluster>,
    pub(super) founding: Option<Founding>,
    pub(super) notice: Notice,
}

/// Chooses which of the reasons for a wait are told.
pub(super) struct Notice {
    since: Instant,
    last: String,
    told: String,
}

impl Notice {
    pub(super) fn new() -> Notice {
        Notice {
            since: Instant::now(),
            last: String::new(),
            told: String::new(),
        }
    }

    /// A later reason is told once it has come twice in a row: a node that starts or stops gives others for a moment.
    fn is_due(&mut self, reason: &str) -> bool {
        let has_lasted = self.told.is_empty() || self.last == reason;
        reason.clone_into(&mut self.last);
        let is_due = has_lasted && self.told != reason && self.since.elapsed() >= PATIENCE;
        if is_due {
            reason.clone_into(&mut self.told);
        }
        is_due
    }
}

impl Joining {
    /// Logs why the node has not joined, unless that is known.
    pub(super) fn tell(&mut self, error: &Error) {
        if self.notice.is_due(error.message()) {
            self.logger.warn(format_args!("{}", error.message()));
        }
    }

    /// Calls the known nodes, and founds the initial cluster if it is time. Fails if there is no cluster to join.
    /// Otherwise returns the error to report if no leader then adds the node.
    pub(super) fn look(&mut self, cluster: &ClusterClient) -> Result<Error> {
        if let Some(answers) = self.agree(cluster)? {
            return Ok(self.obstacles(&answers));
        }
        let known = YamlNodeStore::open(store_path(&self.directory))?.get()?;
        let addresses: Vec<_> = known.into_iter().map(|node| node.address).collect();
        let names_leader = |state: &State| state.leader.is_some();
        let answers = ask(cluster, &addresses, names_leader)?;
        let error = self.obstacles(&answers);
        if answers.iter().all(Answer::leads_nowhere) {
            return Err(error);
        }
        let mut states = answers.iter().flat_map(|answer| &answer.state);
        if !states.any(names_leader) {
            // The search that follows takes long.
            self.tell(&error);
        }
        Ok(error)
    }

    /// Makes a move towards the initial cluster, if the node has a part in that. Succeeds once the cluster exists.
    fn agree(&mut self, cluster: &ClusterClient) -> Result<Option<Vec<Answer>>> {
        let (Some(list), Some(founding)) = (&self.initial, &mut self.founding) else {
            return Ok(None);
        };
        let addresses = list.addresses(&self.own.address);
        let is_ours = |state: &State| list.is_among(&state.members);
        loop {
            let sign = list.sign(founding.place, self.own.id, founding.promise);
            cluster.set_weight(&self.own.address, sign.weight())?;
            let mut answers = ask(cluster, &addresses, |state| {
                is_ours(state) && state.leader.is_some()
            })?;
            if answers.iter().flat_map(|one| &one.state).any(is_ours) {
                answers.retain(|answer| answer.address != self.own.address);
                return Ok(Some(answers));
            }
            match list.decide(founding.place, sign, &answers) {
                Move::Wait(reason) => return Err(waiting(&reason)),
                Move::Promise(ballot) => {
                    promise::record(&self.directory, ballot)?;
                    founding.promise = Some(ballot);
                }
                Move::Found => break,
            }
        }
        self.found(&addresses).map(|()| None)
    }

    fn found(&mut self, addresses: &[String]) -> Result<()> {
        let Some(founding) = self.founding.take() else {
            return Ok(());
        };
        self.node.found(founding.options)?;
        if let Some(hook) = founding.on_restart {
            hook(&self.own.address);
        }
        self.logger.info(format_args!(
            "this node has founded the cluster of {}",
            addresses.join(",")
        ));
        YamlNodeStore::open(store_path(&self.directory))?.set(std::slice::from_ref(&self.own))
    }

    /// Fails if `members` are those of a cluster that the node must not join.
    pub(super) fn check(&self, members: &[NodeInfo]) -> Result<()> {
        if (self.initial.as_ref()).is_none_or(|list| list.is_among(members)) {
            return Ok(());
        }
        let members: Vec<_> = members.iter().map(|node| node.address.as_str()).collect();
        Err(waiting(&format!(
            "an address of the initial cluster leads to the cluster of {}, which has none of the listed addresses; check \
             the list, and DNS",
            members.join(",")
        )))
    }

    /// The smallest quota of a voter holds for all, so a new one must not bring a quota to a cluster that has grown without one.
    pub(super) fn follow_quota(&self, cluster: &ClusterClient) -> Result<()> {
        match Copies::new(cluster.clone(), PATIENCE).has_quota()? {
            true => Ok(()),
            false => self.node.take_all_room(),
        }
    }

    fn obstacles(&self, answers: &[Answer]) -> Error {
        let obstacles: Vec<_> = answers.iter().map(Answer::obstacle).collect();
        let (obstacles, cure) = (obstacles.join(" and "), self.cure);
        waiting(&format!("it calls {obstacles}. {cure}"))
    }
}

fn waiting(reason: &str) -> Error {
    let message = format!("the node is waiting to join its cluster: {reason}");
    Error::new(ErrorKind::NoLeader, message)
}
