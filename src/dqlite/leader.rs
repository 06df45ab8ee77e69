//! The lookup of the leader: which nodes are asked, when, and how their answers are used.
//!
//! The last known leader is asked first, alone, on the caller's thread. If that fails, or takes longer than
//! `probe_delay`, all nodes are asked at once, on threads of their own. The pause between two rounds is 50 to 100 ms at
//! first, and up to 250 ms later (`backoff_factor`, `backoff_cap`), because go-dqlite's pauses of up to a second add
//! half a second to an election on average. A node that others name as the leader has `probe_delay` to answer in the
//! first round, and twice as long in each further round.
//!
//! The first lookup gives the pool its cluster. It waits for all answers, and fails if they are those of two clusters. A
//! first node that has lost its disk founds another, so a pool takes no founder for its cluster while other addresses are silent.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::config::LookupConfig;
use crate::dqlite::probe::{Leader, Prober};
use crate::error::{Error, ErrorKind, NodeCause, Result};
use crate::lock::Mutex;
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::Waker;
use crate::node_store::{NodeInfo, NodeStore, order_for_lookup};
use crate::pool::lookout::Lookout;
use crate::thread;

/// How long an election takes at most if the nodes are set to a low network latency, such as 30 ms.
/// Until then, the pauses double only once, unless there is a limit of retries, which
/// would be reached too early.
const ELECTION: Duration = Duration::from_secs(2);

/// How long the first lookup waits for nodes that are silent, once it has a leader: this, or twice as long as that has taken.
const SECOND_OPINIONS: Duration = Duration::from_millis(250);

/// A lookup of the leader among the nodes of a store.
pub(crate) struct Lookup {
    prober: Prober,
    store: Arc<dyn NodeStore>,
    /// Addresses that are asked even if the store does not list them.
    hosts: Vec<String>,
    /// The nodes of the cluster, if the store could not be written or is only read.
    unsaved: Mutex<Vec<NodeInfo>>,
    /// The hosts and the addresses of the store, as they were last read.
    given: Mutex<Vec<String>>,
    config: LookupConfig,
    /// The error of the last round that found no leader, for callers that wait for another thread's lookup.
    failure: Mutex<Option<Error>>,
    lookout: Arc<Lookout>,
    /// The nodes that the last rounds have asked in vain, the latest last. Others come first, so that with a `probe_limit`, nodes that
    /// hang do not take all probes each time.
    asked: Mutex<Vec<String>>,
}

impl Lookup {
    pub(crate) fn new(
        prober: Prober,
        store: Arc<dyn NodeStore>,
        hosts: Vec<String>,
        config: LookupConfig,
        lookout: Arc<Lookout>,
    ) -> Self {
        Lookup {
            prober,
            store,
            hosts,
            unsaved: Mutex::default(),
            given: Mutex::default(),
            config,
            failure: Mutex::default(),
            lookout,
            asked: Mutex::default(),
        }
    }

    /// Returns the error for a caller whose deadline passed while another thread was looking up the leader. It
    /// carries the answers that the nodes have given that thread so far.
    pub(crate) fn failure(&self) -> Error {
        match &*self.failure.lock() {
            Some(failure) => failure.copy(),
            None => Error::new(
                ErrorKind::NoLeader,
                "the deadline passed before any node answered",
            ),
        }
    }

    /// Returns how long a node has for its answer in the first round. That is less than `probe_delay` if the `usual` time of a
    /// leader which was used before is known.
    pub(super) fn patience(&self, usual: Option<Duration>) -> Duration {
        usual.map_or(self.config.probe_delay, |usual| {
            usual.min(self.config.probe_delay)
        })
    }

    /// Finds the leader, asking `hint` first.
    ///
    /// A round asks all nodes, several at once. Rounds are repeated, with longer and longer pauses and time limits
    /// for a node that does not answer, until one finds the leader, the retry limit is reached, or the call ends.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoLeader`] with the cause of each node in the last round. If every node fails in a way that no
    /// retry can fix (TLS, a configuration), that error is returned at once.
    pub(crate) fn find(
        &self,
        hint: Option<&str>,
        patience: Duration,
        call: &Call<'_>,
    ) -> Result<Leader> {
        let (factor, cap) = (self.config.backoff_factor, self.config.backoff_cap);
        let mut backoff = match self.config.retry_limit {
            0 => Backoff::new(factor, cap.min(factor.saturating_mul(2))),
            limit => Backoff::new(factor, cap).with_retry_limit(limit),
        };
        let election = Deadline::after(ELECTION);
        let mut hint = hint;
        let mut answer_timeout = patience;
        let mut rounds = 0;
        // The error of another thread's lookup, which may have ended just now.
        let mut last = self.failure.lock().as_ref().map(Error::copy);
        loop {
            rounds += 1;
            let silent_after = Deadline::after(answer_timeout);
            let causes = match self.round(hint.take(), answer_timeout, call) {
                Ok(leader) => {
                    self.prober
                        .logger()
                        .debug(format_args!("the leader is {}", leader.0));
                    *self.failure.lock() = None;
                    return Ok(leader);
                }
                Err(causes) => causes,
            };
            if let Some(cause) = causes.first()
                && causes.iter().all(|cause| is_permanent(&cause.error))
            {
                let text = format!(
                    "no node can be used; {}: {}",
                    cause.node,
                    cause.error.message()
                );
                let mut error = Error::new(cause.error.kind(), text);
                if let Some(code) = cause.error.code() {
                    error = error.with_code(code);
                }
                return Err(error.with_causes(causes));
            }
            let failure = match last.take() {
                // The end of the call cut this round short: the previous round's error says more.
                Some(last) if call.check().is_err() => last,
                _ => no_leader(rounds, causes),
            };
            *self.failure.lock() = Some(failure.copy());
            last = Some(failure.copy());
            // A round that gave a node less than `probe_delay` does not count towards the limit of retries.
            if answer_timeout < self.config.probe_delay
                && silent_after.has_passed()
                && call.check().is_ok()
            {
                answer_timeout = (answer_timeout * 2).min(self.config.probe_delay);
                continue;
            }
            if election.has_passed() {
                backoff.set_cap(cap);
            }
            match backoff.pause(call) {
                Ok(()) => {}
                Err(error) if matches!(error.kind(), ErrorKind::Cancelled | ErrorKind::Closed) => {
                    return Err(error.with_causes(failure.into_causes()));
                }
                _ => return Err(failure),
            }
            answer_timeout = (answer_timeout * 2).min(self.config.attempt_timeout);
        }
    }

    /// Asks the hint alone, for a short time, and then all nodes.
    pub(super) fn round(
        &self,
        hint: Option<&str>,
        answer_timeout: Duration,
        call: &Call<'_>,
    ) -> Result<Leader, Vec<NodeCause>> {
        if let Some(hint) = hint {
            let bounded = call.at_most(Deadline::after(answer_timeout));
            match self.prober.probe(hint, answer_timeout, &bounded) {
                Ok(leader) => {
                    self.prober.allegiance().settle(&leader.0);
                    return Ok(leader);
                }
                Err(error) if call.check().is_err() => {
                    let mut causes = vec![cause(hint, error)];
                    let others = self.nodes(call.deadline).unwrap_or_default();
                    causes.extend(others.iter().filter(|node| *node != hint).map(|node| {
                        let text = "the call ended before it was asked";
                        cause(node, Error::new(ErrorKind::Connect, text))
                    }));
                    return Err(causes);
                }
                // The node is asked again, along with the others.
                Err(error) => self.prober.logger().debug(format_args!("{hint}: {error}")),
            }
        }
        let nodes = (self.nodes(call.deadline)).map_err(|error| vec![cause("store", error)])?;
        let found = match nodes.as_slice() {
            [] => Err(vec![cause(
                "store",
                Error::new(ErrorKind::Store, "the store lists no nodes"),
            )]),
            [node] => self
                .prober
                .probe(node, answer_timeout, call)
                .map_err(|error| vec![cause(node, error)]),
            _ => self.probe_all(nodes, answer_timeout, call),
        };
        found.inspect(|leader| self.prober.allegiance().settle(&leader.0))
    }

    /// Keeps the nodes of the cluster in memory, if they cannot be stored. Returns false if it has them already.
    pub(crate) fn keep_unsaved(&self, nodes: Vec<NodeInfo>) -> bool {
        let mut unsaved = self.unsaved.lock();
        let is_new = *unsaved != nodes;
        *unsaved = nodes;
        is_new
    }

    /// Returns the addresses to ask, voters first.
    fn nodes(&self, deadline: Deadline) -> Result<Vec<String>> {
        let mut nodes = self.unsaved.lock().clone();
        match self.store.get_within(deadline) {
            Ok(stored) => {
                if self.is_replaced(&stored) {
                    self.prober.allegiance().release();
                    self.prober.members().learn(&[]);
                    self.keep_unsaved(Vec::new());
                    nodes.clear();
                }
                nodes.extend(stored);
            }
            Err(error) if nodes.is_empty() && self.hosts.is_empty() => return Err(error),
            Err(error) => self.prober.logger().debug(format_args!("{error}")),
        }
        let nodes = order_for_lookup(nodes).into_iter().map(|node| node.address);
        let mut addresses: Vec<String> = Vec::new();
        for address in nodes.chain(self.hosts.iter().cloned()) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.len() > 1 {
            self.lookout.turn_on();
        }
        Ok(addresses)
    }

    /// Reports whether the program has put other addresses into the store, none of which it had before or the cluster lists. It has
    /// then chosen the cluster anew, as when its node joins another.
    fn is_replaced(&self, stored: &[NodeInfo]) -> bool {
        let given = stored.iter().map(|node| &node.address).chain(&self.hosts);
        let given: Vec<_> = given.cloned().collect();
        if given.is_empty() {
            return false;
        }
        let before = std::mem::replace(&mut *self.given.lock(), given.clone());
        let is_known = |one: &String| before.contains(one) || self.prober.members().has(one);
        !before.is_empty() && !given.iter().any(is_known)
    }

    /// Asks several nodes at once, on threads of their own, until one answer leads to the leader.
    ///
    /// After each answer, the remaining nodes have `answer_timeout` left to answer, and are then abandoned, so that a
    /// node that hangs does not delay the next round.
    fn probe_all(
        &self,
        mut nodes: Vec<String>,
        answer_timeout: Duration,
        call: &Call<'_>,
    ) -> Result<Leader, Vec<NodeCause>> {
        let mut before = std::mem::take(&mut *self.asked.lock());
        nodes.sort_by_key(|node| before.iter().position(|one| one == node));
        let waker = Waker::current();
        let round = Arc::new(Round {
            waiting: Mutex::new(nodes.iter().cloned().collect()),
            answers: Mutex::default(),
            waker: Arc::clone(&waker),
            cancel: CancelHandle::new(),
        });
        let (_end, began) = (EndOfRound(round.cancel.clone()), Moment::now());
        let mut causes: Vec<NodeCause> = Vec::new();
        let mut threads = 0;
        for _ in 0..self.config.probe_limit.min(nodes.len()) {
            let (prober, round) = (self.prober.clone(), Arc::clone(&round));
            let deadline = call.deadline;
            let spawned = thread::start("quorate-probe", move || {
                let _running = round.cancel.enter();
                let call = Call {
                    deadline,
                    cancel: Some(&round.cancel),
                    closing: None,
                };
                round.probe_waiting(&prober, answer_timeout, &call);
            });
            if let Err(error) = spawned {
                self.prober
                    .logger()
                    .warn(format_args!("cannot start a thread for a probe: {error}"));
                break;
            }
            threads += 1;
        }
        if threads == 0 {
            // Without threads, the nodes are asked one after the other, each with its own time limit.
            round.probe_waiting(&self.prober, answer_timeout, call);
        }
        let mut bounded = *call;
        while causes.len() < nodes.len() {
            let answers = std::mem::take(&mut *round.answers.lock());
            let outstanding = nodes.len() - causes.len() - answers.len();
            let mut answers = answers.into_iter();
            while let Some((node, answer)) = answers.next() {
                match answer {
                    Ok(leader) if self.prober.allegiance().is_settled() => return Ok(leader),
                    Ok(leader) => {
                        let time = SECOND_OPINIONS.max(2 * Moment::now().since(began));
                        let time =
                            time.min(call.deadline.remaining().map_or(time, |left| left / 4));
                        round.await_answers(outstanding, &call.at_most(Deadline::after(time)));
                        let later = std::mem::take(&mut *round.answers.lock());
                        let earlier = causes.into_iter().map(|one| (one.node, Err(one.error)));
                        let others: Vec<_> = earlier.chain(answers).chain(later).collect();
                        let has_answered = |(_, answer): &&(String, Result<Leader>)| {
                            answer.as_ref().err().is_none_or(is_answer)
                        };
                        let heard: Vec<_> = others
                            .iter()
                            .filter(has_answered)
                            .map(|(node, _)| node.clone())
                            .collect();
                        nodes.retain(|one| *one != node && !heard.contains(one));
                        let leader =
                            self.unless_split((node, leader), others.into_iter(), time, call)?;
                        return self.unless_founder(leader, nodes, call);
                    }
                    Err(error) => causes.push(cause(&node, error)),
                }
                bounded = call.at_most(Deadline::after(answer_timeout));
            }
            if causes.len() < nodes.len()
                && let Err(error) = bounded.wait(&waker)
            {
                let asked: Vec<_> = causes.iter().map(|cause| cause.node.clone()).collect();
                let silent = nodes.iter().filter(|node| !asked.contains(node));
                causes.extend(silent.map(|node| {
                    let text = if error.kind() == ErrorKind::Timeout {
                        "no response in time"
                    } else {
                        "the lookup ended before it answered"
                    };
                    cause(node, Error::new(ErrorKind::Connect, text))
                }));
            }
        }
        if nodes.len() > self.config.probe_limit {
            let asked = &nodes[..nodes.len() - round.waiting.lock().len()];
            before.retain(|node| nodes.contains(node) && !asked.contains(node));
            *self.asked.lock() = [&before, asked].concat();
        }
        Err(causes)
    }

    /// Returns the leader to which the address `through` has led, unless one of the `others` is in another cluster. Those that have
    /// named another leader, or none, have `limit` to tell.
    fn unless_split(
        &self,
        (through, leader): (String, Leader),
        others: impl Iterator<Item = (String, Result<Leader>)>,
        limit: Duration,
        call: &Call<'_>,
    ) -> Result<Leader, Vec<NodeCause>> {
        let identify = |node: &str| {
            (self.prober.identify(node, limit, call)).map_err(|error| vec![cause(node, error)])
        };
        let mut own = None;
        for (node, answer) in others {
            let differs = match &answer {
                Ok(other) => other.0 != leader.0,
                Err(error) => is_answer(error),
            };
            if !differs {
                continue;
            }
            if own.is_none() {
                own = identify(&leader.0)?;
            }
            let Some(own) = &own else {
                let error = Error::new(ErrorKind::Connect, "the leader no longer answers");
                return Err(vec![cause(&leader.0, error)]);
            };
            if identify(&node)?.is_some_and(|other| own.differs_from(&other)) {
                let text = format!(
                    "the addresses lead to two clusters, since this node and {through} are not in the same one: name the nodes of \
                     one only, or stop those of the other, and join them to it with empty directories"
                );
                return Err(vec![cause(&node, Error::new(ErrorKind::Config, text))]);
            }
        }
        Ok(leader)
    }

    /// Returns a leader, unless it may have replaced the cluster of the `silent` addresses.
    fn unless_founder(
        &self,
        leader: Leader,
        mut silent: Vec<String>,
        call: &Call<'_>,
    ) -> Result<Leader, Vec<NodeCause>> {
        if silent.is_empty() || self.config.takes_founder || self.prober.allegiance().follows() {
            return Ok(leader);
        }
        let founder = (self.prober.lone_founder(&leader.0, call))
            .map_err(|error| vec![cause(&leader.0, error)])?;
        silent.retain(|one| founder.as_ref().is_some_and(|own| own != one));
        if silent.is_empty() {
            return Ok(leader);
        }
        let text = format!(
            "it has founded a new cluster, as it also does after the loss of its disk, and there is no answer from {}, which may \
             have the old one: start the other nodes, or name only this one",
            silent.join(", ")
        );
        Err(vec![cause(
            &leader.0,
            Error::new(ErrorKind::NoLeader, text),
        )])
    }
}

/// Reports whether the error of a probe shows that a node runs at the address.
fn is_answer(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::NoLeader | ErrorKind::NotLeader)
}

/// The state that the threads of a round share.
struct Round {
    waiting: Mutex<VecDeque<String>>,
    answers: Mutex<Vec<(String, Result<Leader>)>>,
    waker: Arc<Waker>,
    cancel: CancelHandle,
}

impl Round {
    fn await_answers(&self, count: usize, call: &Call<'_>) {
        // The caller's next step notices the end of its call.
        while self.answers.lock().len() < count && call.wait(&self.waker).is_ok() {}
    }

    fn probe_waiting(&self, prober: &Prober, answer_timeout: Duration, call: &Call<'_>) {
        loop {
            let Some(node) = self.waiting.lock().pop_front() else {
                return;
            };
            let answer = prober.probe(&node, answer_timeout, call);
            self.answers.lock().push((node, answer));
            self.waker.wake();
            if call.check().is_err() {
                return;
            }
        }
    }
}

/// A guard that cancels the probes still running when a round ends.
struct EndOfRound(CancelHandle);

impl Drop for EndOfRound {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

fn cause(node: &str, error: Error) -> NodeCause {
    NodeCause {
        node: node.to_owned(),
        error,
    }
}

fn is_permanent(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Tls
            | ErrorKind::Config
            | ErrorKind::Authentication
            | ErrorKind::Unsupported
            | ErrorKind::Node
    )
}

/// Returns the error of a lookup that found no leader.
fn no_leader(rounds: u32, causes: Vec<NodeCause>) -> Error {
    let text = match rounds {
        1 => "all nodes were asked once".to_owned(),
        _ => format!("all nodes were asked {rounds} times"),
    };
    Error::new(ErrorKind::NoLeader, text).with_causes(causes)
}
