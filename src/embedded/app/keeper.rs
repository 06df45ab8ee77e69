//! The thread of an app. It adds the node to its cluster, updates the list of nodes and, if the node leads, maintains
//! the roles.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use crate::config::Config;
use crate::dqlite::ClusterClient;
use crate::dqlite::backend::DqliteBackend;
use crate::embedded::app::files::{record_joining, store_path};
use crate::embedded::app::joining::Joining;
use crate::embedded::app::promotion::assign_unless_silent;
use crate::embedded::app::roles::{Member, RoleChange, Roles, wants_copy};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::{Call, Waiters};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::node_store::{NodeInfo, NodeRole, NodeStore, YamlNodeStore};
use crate::process::Own;
use crate::thread;

/// The time limit for one step, such as finding the leader or adding the node.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a node to catch up before it becomes a voter or a stand-by.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for a node to describe itself before it counts as lost, as in go-dqlite.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after its start at which the second node of a cluster asks for a copy of the data. Until then it is a
/// spare, as in go-dqlite.
const COPY_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a step that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The pause between two attempts to join.
const JOIN_PAUSE: Duration = Duration::from_millis(250);
/// How long a new member of an initial cluster waits for the others before it takes a role, and the pause between two looks.
const GATHERING: (Duration, Duration) = (Duration::from_secs(5), Duration::from_millis(50));
/// How long to wait for the thread when it has to end. It may be running a function of the program.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// A function that receives the leader and the nodes of the cluster.
pub(super) type RolesHook = dyn Fn(&NodeInfo, &[NodeInfo]) + Send + Sync;

/// The data that the thread has when it starts.
#[derive(Clone)]
pub(super) struct Task {
    pub(super) id: u64,
    pub(super) address: String,
    pub(super) directory: PathBuf,
    pub(super) client: Config,
    pub(super) voters: usize,
    pub(super) standbys: usize,
    /// Whether the second node of a cluster becomes a stand-by.
    pub(super) early_standby: bool,
    pub(super) interval: Duration,
    pub(super) hook: Option<Arc<RolesHook>>,
    pub(super) weight: Option<u64>,
    /// Whether the first steps would change nothing, and only compete with the first statements.
    pub(super) is_settled: bool,
}

/// The progress of the thread.
#[derive(Default)]
struct Progress {
    state: Mutex<State>,
    waiters: Waiters,
    /// Set while the node hands over its duties, so that the thread does not undo the handover.
    hands_over: AtomicBool,
}

#[derive(Default)]
struct State {
    is_ready: bool,
    has_ended: bool,
    /// The error of the last failed step.
    failure: Option<Error>,
}

impl Progress {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.waiters.wake_all();
    }
}

/// The running thread.
pub(super) struct Keeper {
    pub(super) task: Task,
    progress: Arc<Progress>,
    pub(super) stop: CancelHandle,
    thread: Own<Mutex<Option<Thread>>>,
}

struct Thread {
    handle: thread::Thread,
    /// Disconnected when the thread has ended.
    ended: mpsc::Receiver<()>,
}

impl Keeper {
    /// `joining` is for a node that still has to be added to its cluster.
    pub(super) fn start(task: Task, joining: Option<Joining>) -> Result<Keeper> {
        let (progress, stop) = (Arc::<Progress>::default(), CancelHandle::new());
        let (ends, ended) = mpsc::channel();
        // The node itself logs each change of the leader.
        let mut client = task.client.clone();
        client.logger = client.logger.without_info();
        let mut run = Run {
            cluster: ClusterClient::start(client, DqliteBackend::new)?.cancel_with(&stop),
            logger: task.client.logger.clone(),
            task: task.clone(),
            joining,
            progress: Arc::clone(&progress),
        };
        let own_stop = stop.clone();
        let handle = start_thread("quorate-app", "for the app", move || {
            // Dropped last, even if a function of the program panics.
            let _ends = ends;
            let _end = End(Arc::clone(&run.progress));
            run.until(&own_stop);
        })?;
        Ok(Keeper {
            task,
            progress,
            stop,
            thread: Own::new(Mutex::new(Some(Thread { handle, ended }))),
        })
    }

    /// Waits until the node is a member of its cluster and has its role.
    pub(super) fn wait_ready(&self, call: &Call<'_>) -> Result<()> {
        let _running = call.cancel.and_then(CancelHandle::enter);
        let ready = || {
            let state = self.progress.state.lock();
            if state.has_ended {
                return Some(Err(Error::new(ErrorKind::Closed, "the app was closed")));
            }
            state.is_ready.then_some(Ok(()))
        };
        match self.progress.waiters.wait(call, ready) {
            Ok(answer) => answer,
            Err(error) if error.kind() != ErrorKind::Timeout => Err(error),
            Err(_) => {
                let cause = match &self.progress.state.lock().failure {
                    Some(cause) => cause.to_string(),
                    None => format!("{} has not found a leader yet", self.asked()),
                };
                Err(Error::new(
                    ErrorKind::Timeout,
                    format!("the node is not ready in time: {cause}"),
                ))
            }
        }
    }

    /// Returns the nodes that are asked for the leader, as the beginning of a sentence.
    fn asked(&self) -> String {
        let store = YamlNodeStore::open(store_path(&self.task.directory));
        let nodes = store.and_then(|store| store.get()).unwrap_or_default();
        let nodes: Vec<_> = nodes.iter().map(|node| node.address.as_str()).collect();
        format!("the search at {}", nodes.join(", "))
    }

    /// Hands over the node's role, and the leadership if the node has it.
    pub(super) fn hand_over(&self, client: &ClusterClient) -> Result<()> {
        self.progress.hands_over.store(true, Ordering::Release);
        let done = self.transfer_duties(client);
        self.progress.hands_over.store(false, Ordering::Release);
        done
    }

    fn transfer_duties(&self, client: &ClusterClient) -> Result<()> {
        let own = self.task.id;
        let roles = probe(client, &self.task, client.nodes()?);
        let change = roles.on_handover(own);
        if let Some(change) = &change {
            // The node is about to stop, so it cannot leave the promotion to a later round.
            assign(change, |node| client.assign(node.id, change.role))?;
        }
        if client.leader()? == self.task.address {
            let roles = probe(client, &self.task, client.nodes()?);
            let voters = roles.online(NodeRole::Voter).into_iter();
            // A leader that gave up its own vote could leave that change in its log alone, and then nobody would be elected.
            let mut failure = change.is_some().then(|| {
                Error::new(
                    ErrorKind::NoLeader,
                    "no other voter responds, so the node keeps its role",
                )
            });
            for voter in voters.filter(|voter| voter.info.id != own) {
                match client.transfer(voter.info.id) {
                    Ok(()) => {
                        failure = None;
                        break;
                    }
                    Err(error) => failure = Some(error),
                }
            }
            if let Some(error) = failure {
                return Err(error);
            }
        }
        if change.is_none() {
            return Ok(());
        }
        // The new leader needs an entry of its own term before it can change a role.
        let demote_own = || client.assign(own, NodeRole::Spare);
        loop {
            match demote_own() {
                Ok(()) => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Timeout => return Err(error),
                Err(error) => client.pause(RETRY_PAUSE).map_err(|_| error)?,
            }
        }
    }

    /// Ends the thread. If a function of the program does not return, the thread is abandoned.
    pub(super) fn end(&self) {
        if !self.thread.is_ours() {
            return;
        }
        self.stop.cancel();
        let Some(Thread { handle, ended }) = self.thread.lock().take() else {
            return;
        };
        if handle.id() == thread::current() {
            return;
        }
        match ended.recv_timeout(END_TIMEOUT) {
            // The thread has ended. A panic was reported by its hook.
            Err(mpsc::RecvTimeoutError::Disconnected) | Ok(()) => drop(handle.join()),
            Err(mpsc::RecvTimeoutError::Timeout) => self.task.client.logger.warn(format_args!(
                "the on_roles callback has not returned within {END_TIMEOUT:?}"
            )),
        }
    }
}

/// A guard that tells waiting callers when the thread has ended.
struct End(Arc<Progress>);

impl Drop for End {
    fn drop(&mut self) {
        self.0.change(|state| state.has_ended = true);
    }
}

/// The purpose of the next step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// To become a member of the cluster, with a role.
    Start,
    /// To get a copy of the data.
    Copy,
    /// To maintain the roles.
    Keep,
}

struct Run {
    task: Task,
    joining: Option<Joining>,
    cluster: ClusterClient,
    logger: Logger,
    progress: Arc<Progress>,
}

impl Run {
    fn until(&mut self, stop: &CancelHandle) {
        let _running = stop.enter();
        let waker = Waker::current();
        let mut stage = Stage::Start;
        let mut pause = Duration::ZERO;
        if self.task.is_settled {
            self.progress.change(|state| state.is_ready = true);
            (stage, pause) = (Stage::Keep, self.task.interval);
        }
        loop {
            let call = Call::within(Deadline::after(pause), Some(stop));
            while call.wait(&waker).is_ok() {}
            if stop.is_cancelled() {
                return;
            }
            pause = match self.step(stage) {
                Ok(()) if stage == Stage::Start => {
                    self.progress.change(|state| state.is_ready = true);
                    if self.task.early_standby {
                        stage = Stage::Copy;
                        self.task.interval.min(COPY_PAUSE)
                    } else {
                        stage = Stage::Keep;
                        self.task.interval
                    }
                }
                Ok(()) => {
                    stage = Stage::Keep;
                    self.task.interval
                }
                Err(error) if stop.is_cancelled() => {
                    self.logger
                        .debug(format_args!("the app is stopping: {error}"));
                    return;
                }
                Err(error) => {
                    self.tell(&error);
                    self.progress.state.lock().failure = Some(error);
                    self.joining.as_ref().map_or(RETRY_PAUSE, |_| JOIN_PAUSE)
                }
            };
        }
    }

    /// Logs an error, unless it repeats the last one.
    fn tell(&mut self, error: &Error) {
        if let Some(joining) = &mut self.joining {
            return joining.tell(error);
        }
        let last = self.progress.state.lock();
        let is_new = last
            .failure
            .as_ref()
            .is_none_or(|last| last.message() != error.message());
        drop(last);
        // It is normal that a cluster has no leader yet at a start, or that nodes ask for their roles at once, so these
        // are not warnings.
        match error.kind() {
            _ if !is_new => {}
            ErrorKind::NoLeader | ErrorKind::Busy => self.logger.debug(format_args!("{error}")),
            _ => self.logger.warn(format_args!("{error}")),
        }
    }

    fn step(&mut self, stage: Stage) -> Result<()> {
        let nodes = match self.joining.take() {
            Some(mut joining) => {
                let nodes = self.enter(&mut joining);
                self.joining = nodes.is_err().then_some(joining);
                nodes
            }
            None => self.cluster.within(STEP_TIMEOUT).nodes(),
        };
        let mut nodes = match nodes {
            Ok(nodes) => nodes,
            Err(error) => {
                // The stored list may be that of another cluster, which a pool has taken for this one.
                if let Ok(view) = self.cluster.within(PROBE_TIMEOUT).view(&self.task.address) {
                    self.learn(&view.nodes)?;
                }
                return Err(error);
            }
        };
        let cluster = self.cluster.within(STEP_TIMEOUT);
        if nodes.iter().any(|node| node.id == self.task.id) {
            YamlNodeStore::open(store_path(&self.task.directory))?.set(&nodes)?;
            crate::embedded::node::confirm_spare(&self.task.directory, self.task.id, &nodes);
        } else if stage == Stage::Start {
            return Err(Error::new(
                ErrorKind::Config,
                "the node was removed from its cluster: to join again, start it in an empty directory. But if the first \
                 node has lost its data and founded a new cluster, keep this directory, and see `quorate recover --help`",
            ));
        }
        match stage {
            Stage::Start => {
                if let Some(weight) = self.task.weight {
                    cluster.set_weight(&self.task.address, weight)?;
                }
                return self.take_role(nodes);
            }
            Stage::Copy => {
                self.take_copy(&cluster, &nodes);
                return Ok(());
            }
            // The leader of a cluster that has shrunk to two nodes makes the other one a spare.
            Stage::Keep if self.task.early_standby => self.take_copy(&cluster, &nodes),
            Stage::Keep => {}
        }
        let leader = cluster.leader()?;
        if leader == self.task.address && !self.progress.hands_over.load(Ordering::Acquire) {
            self.adjust(&cluster)?;
            nodes = cluster.nodes()?;
        }
        if let Some(hook) = &self.task.hook
            && let Some(leader) = nodes.iter().find(|node| node.address == leader)
        {
            // The roles are maintained even if the function panics.
            if catch_unwind(AssertUnwindSafe(|| hook(leader, &nodes))).is_err() {
                self.logger
                    .warn(format_args!("the on_roles callback has panicked"));
            }
        }
        Ok(())
    }

    /// Makes the node a member of its cluster. Returns all members.
    fn enter(&mut self, joining: &mut Joining) -> Result<Vec<NodeInfo>> {
        let obstacle = joining.look(&self.cluster.within(STEP_TIMEOUT))?;
        let explain = |error: Error| match error.kind() {
            ErrorKind::NoLeader | ErrorKind::Timeout => obstacle.copy(),
            _ => error,
        };
        let cluster = self.cluster.within(STEP_TIMEOUT);
        let mut nodes = cluster.nodes().map_err(explain)?;
        let is_new = !nodes.iter().any(|node| node.id == self.task.id);
        if is_new && let Err(error) = joining.check(&nodes) {
            // A client keeps the leader that it has found.
            self.cluster = ClusterClient::start(self.task.client.clone(), DqliteBackend::new)?;
            self.cluster.cancel.clone_from(&cluster.cancel);
            return Err(error);
        }
        // The leader keeps the limit that it has last heard, and may promote a member at once.
        joining.follow_quota(&cluster).map_err(explain)?;
        if is_new {
            self.learn(&nodes)?;
            self.join(&cluster, &nodes).map_err(explain)?;
            nodes = cluster.nodes()?;
        }
        // Roles that are taken for a cluster of two would stay until the leader's next check.
        let expected = joining.initial.as_ref().map_or(0, |list| list.size());
        let limit = Deadline::after(GATHERING.0);
        while nodes.len() < expected && !limit.has_passed() {
            self.cluster.within(STEP_TIMEOUT).pause(GATHERING.1)?;
            nodes = self.cluster.within(STEP_TIMEOUT).nodes()?;
        }
        record_joining(&self.task.directory, false)?;
        Ok(nodes)
    }

    /// Records further nodes besides the named ones. If the list does not come from the leader, the leader may be
    /// among them.
    fn learn(&self, nodes: &[NodeInfo]) -> Result<()> {
        let store = YamlNodeStore::open(store_path(&self.task.directory))?;
        let mut known = store.get()?;
        let before = known.clone();
        for node in nodes {
            match known.iter_mut().find(|other| other.address == node.address) {
                // The id tells a later start that the node has reached a cluster.
                Some(named) if named.id == 0 => named.clone_from(node),
                Some(_) => {}
                None => known.push(node.clone()),
            }
        }
        match known == before {
            true => Ok(()),
            false => store.set(&known),
        }
    }

    fn join(&self, cluster: &ClusterClient, nodes: &[NodeInfo]) -> Result<()> {
        if let Some(other) = nodes.iter().find(|node| node.address == self.task.address) {
            self.replace(cluster, other).map_err(|error| {
                error.context(format_args!(
                    "cannot join the cluster: it has another node, {}, at {}; remove that one from the cluster first",
                    other.id, other.address
                ))
            })?;
        }
        cluster
            .add(self.task.id, &self.task.address)
            .map_err(|error| error.context("cannot join the cluster"))
    }

    /// Removes the member that had this node's address. It is gone if the address leads to this node.
    fn replace(&self, cluster: &ClusterClient, former: &NodeInfo) -> Result<()> {
        let address = &self.task.address;
        // A node that listens elsewhere may have been given the address of one that still runs. Its weight tells.
        if self.task.client.shortcut.is_some() {
            let mut outside = self.task.client.clone();
            outside.shortcut = None;
            let mut outside =
                ClusterClient::start(outside, DqliteBackend::new)?.within(PROBE_TIMEOUT);
            outside.cancel.clone_from(&cluster.cancel);
            let (weight, token) = (cluster.describe(address)?.weight, fastrand::u64(..));
            cluster.set_weight(address, token)?;
            let seen = outside.describe(address);
            cluster.set_weight(address, weight)?;
            if seen?.weight != token {
                return Err(Error::new(ErrorKind::Config, "that node still runs there"));
            }
        }
        cluster.remove(former.id)?;
        self.logger.info(format_args!(
            "this node replaces node {}, which was at {address}",
            former.id
        ));
        Ok(())
    }

    /// Takes a role that the cluster lacks, after the start.
    fn take_role(&self, nodes: Vec<NodeInfo>) -> Result<()> {
        let cluster = self.cluster.within(PROMOTION_TIMEOUT);
        let roles = probe(&cluster, &self.task, nodes);
        let Some(role) = roles.on_start(self.task.id) else {
            return Ok(());
        };
        let is_third = role == NodeRole::Voter && roles.online(NodeRole::Voter).len() == 1;
        let promote =
            |other: &&Member| assign_unless_silent(&cluster, &other.info, NodeRole::Voter).is_ok();
        // The second node comes first. If this one became the second voter and stopped, the cluster would have no majority.
        let has_second = is_third && roles.online(NodeRole::StandBy).first().is_some_and(promote);
        cluster.assign(self.task.id, role)?;
        if is_third && !has_second {
            // This is the third node. From here on, the cluster survives the loss of one. If this fails, the leader
            // does it later.
            let mut others: Vec<_> = roles.members.iter().collect();
            others.retain(|member| {
                member.info.id != self.task.id && member.info.role != NodeRole::Voter
            });
            others.sort_by_key(|member| member.metadata.is_none());
            for other in &others {
                if promote(other) {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Becomes a stand-by if the cluster has no other copy of the data. The node then also knows the leader, and
    /// names it to nodes that join through this one. A spare knows no leader.
    fn take_copy(&self, cluster: &ClusterClient, nodes: &[NodeInfo]) {
        if self.task.standbys == 0
            || !wants_copy(self.task.id, nodes)
            || self.progress.hands_over.load(Ordering::Acquire)
        {
            return;
        }
        if let Err(error) = cluster.assign(self.task.id, NodeRole::StandBy) {
            self.logger.warn(format_args!(
                "only the leader has a copy of the data: {error}"
            ));
        }
    }

    /// Changes roles until they are as they should be, or the node is no longer the leader.
    fn adjust(&self, cluster: &ClusterClient) -> Result<()> {
        loop {
            let bounded = cluster.within(STEP_TIMEOUT);
            if bounded.leader()? != self.task.address {
                return Ok(());
            }
            let roles = probe(&bounded, &self.task, bounded.nodes()?);
            let Some(change) = roles.adjustment(self.task.id) else {
                return Ok(());
            };
            let cluster = cluster.within(PROMOTION_TIMEOUT);
            assign(&change, |node| match change.role {
                // Only this role waits for the node.
                NodeRole::Voter => assign_unless_silent(&cluster, node, change.role),
                role => cluster.assign(node.id, role),
            })?;
        }
    }
}

/// Assigns a role to the first candidate that accepts it.
fn assign(change: &RoleChange, ask: impl Fn(&NodeInfo) -> Result<()>) -> Result<()> {
    let mut failure = None;
    for candidate in &change.candidates {
        match ask(candidate) {
            Ok(()) => return Ok(()),
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(()), Err)
}

/// Asks all nodes for their metadata at once.
fn probe(cluster: &ClusterClient, task: &Task, nodes: Vec<NodeInfo>) -> Roles {
    let cluster = cluster.within(PROBE_TIMEOUT);
    let answers: Vec<_> = nodes
        .into_iter()
        .map(|info| {
            let (cluster, address) = (cluster.clone(), info.address.clone());
            let (sender, answer) = mpsc::channel();
            let ask = move || {
                // The caller waits for the answer, so the receiver exists.
                let _ = sender.send(cluster.describe(&address).ok());
            };
            // Without a thread, the node counts as lost in this round.
            let asked = thread::start("quorate-probe", ask);
            (info, asked.is_ok().then_some(answer))
        })
        .collect();
    let members = answers.into_iter().map(|(info, answer)| Member {
        info,
        // Each request ends by its deadline.
        metadata: answer.and_then(|answer| answer.recv().ok().flatten()),
    });
    Roles {
        voters: task.voters,
        standbys: task.standbys,
        members: members.collect(),
    }
}
