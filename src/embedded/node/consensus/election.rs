//! Starts an election as soon as the leader is known to be gone.
//!
//! Raft cannot tell a dead leader from one that is busy with a large write, so a short election timeout costs busy leaders
//! their role. The kernel can: it accepts connections for a busy process, and none for a dead one. A follower therefore
//! keeps its timeout, and skips the rest of it only if the leader accepts no connection, or says that it does not lead.
//!
//! A leader behind a firewall accepts no connection either, and may still answer its clients. So the follower first waits
//! for the end of its lease (`engine/src/raft/lease.c`). Of a leader that has no lease, it needs a sign that the process has
//! ended. A leader that finds itself cut off steps down before the timeout of its followers ends.
//!
//! The engine keeps all long work off its loop. So a leader that runs on it, and for more than a second neither answers nor sends
//! anything, is not busy: its process or its machine is suspended.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::dqlite::channel::Channel;
use crate::dqlite::probe::Prober;
use crate::dqlite::voters::{Contact, Voters};
use crate::dqlite::wire::request::Request;
use crate::embedded::node::consensus::isolation::{self, LIMIT};
use crate::embedded::node::consensus::suspicion::{Leader, PAUSE, Suspicion};
use crate::embedded::node::engine::patches::Patches;
use crate::embedded::node::lifecycle::periodic::Periodic;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::socket::Idle;
use crate::net::tls::TlsConfig;
use crate::node_store::yaml::replace_file;

/// The file that marks a directory whose node does this by default, and its content.
pub(crate) const MARK: (&str, &str) = ("quorate-timing.yaml", "fast_election: true\n");

/// The age at which a [`Witness`] is replaced. At twice this age the kernel sends a keepalive probe on it.
const WITNESS_AGE: Duration = Duration::from_secs(30);
/// A leader is judged only after it has answered within this time. A distant one may need more than [`LIMIT`].
const NEAR: Duration = Duration::from_millis(100);
/// The questions in a row that a leader has to leave unanswered before it may hang. They are counted, since time also passes for a
/// follower that is suspended itself.
const MISSED: u32 = 3;
/// The least silence of a leader that hangs. A healthy one may leave out a heartbeat after its last entry, and so be silent for two
/// ticks.
const HANG_TIME: Duration = Duration::from_millis(1250);
/// The pause between two elections, in percent of a tick. It is random, so that two candidates do not split the votes again.
const RETRY_PAUSE: Range<u32> = 60..140;
/// libdqlite's election timeout, and the interval at which raft looks at its timers, without a network latency.
const DEFAULT_TIMES: (Duration, Duration) = (Duration::from_secs(3), Duration::from_millis(500));

/// Reports whether [`mark`] was called for the directory.
pub(crate) fn is_marked(directory: &Path) -> bool {
    let path = directory.join(MARK.0);
    let has_size = |file: fs::Metadata| file.len() == MARK.1.len() as u64;
    fs::metadata(&path).is_ok_and(has_size)
        && fs::read(path).is_ok_and(|is| is == MARK.1.as_bytes())
}

/// Marks a new directory, unless it has a file of that name.
pub(crate) fn mark(directory: &Path) -> Result<()> {
    let path = directory.join(MARK.0);
    if fs::symlink_metadata(&path).is_ok() {
        return Ok(());
    }
    replace_file(&path, MARK.1.as_bytes()).map_err(|error| {
        let message = format!("cannot write {}: {error}", path.display());
        Error::new(ErrorKind::Node, message).with_source(error)
    })
}

/// The node that watches its leader.
pub(crate) struct Follower {
    pub(crate) address: String,
    /// Where this process reaches it in plain text.
    pub(crate) local_address: String,
    pub(crate) patches: Patches,
    pub(crate) latency: Option<Duration>,
}

/// Starts the thread that watches the leader, which it reaches with `tls`.
pub(crate) fn watch(node: Follower, tls: &TlsConfig) -> Result<Periodic> {
    let mut watch = Watch::new(node, tls)?;
    Periodic::start("quorate-watch", "that watches the leader", move |call| {
        watch.step(call)
    })
}

/// A connection to the leader on which nothing is sent. The end of its process closes it; a firewall only answers packets.
struct Witness {
    channel: Channel,
    opened: Instant,
}

struct Watch {
    node: Follower,
    own: Contact,
    /// The last leader that the node has named.
    leader: Contact,
    witness: Option<Witness>,
    voters: Voters,
    /// Dials the other nodes, with their TLS.
    peers: Prober,
    /// Dial without TLS: this node, and another one within [`LIMIT`].
    local: Prober,
    plain: Dialer,
    suspicion: Suspicion,
    /// The questions that the leader has left unanswered since its last answer.
    missed: u32,
}

impl Watch {
    fn new(node: Follower, tls: &TlsConfig) -> Result<Watch> {
        let mut config = Config::of_cluster();
        let local = Prober::new(&config)?;
        config.set_tls(tls.clone());
        let peers = Prober::new(&config)?;
        Ok(Watch {
            own: Contact::new(&node.local_address),
            node,
            leader: Contact::new(""),
            witness: None,
            voters: Voters::new(peers.dialer().clone()),
            peers,
            local,
            plain: Dialer::new(None, None, LIMIT),
            suspicion: Suspicion::default(),
            missed: 0,
        })
    }

    /// Returns the address of the leader that this node names, which is empty if it knows none.
    fn named(&mut self, call: &Call<'_>) -> Result<String> {
        (self.own).ask(self.local.dialer(), call, |channel| channel.leader(call))
    }

    /// Returns raft's election timeout, and the interval of its heartbeats.
    fn times(&self) -> (Duration, Duration) {
        let times = self.node.latency.map(|one| (one * 15, one * 3 / 2));
        times.unwrap_or(DEFAULT_TIMES)
    }

    /// Returns the pause before the next step.
    fn step(&mut self, call: &Call<'_>) -> Duration {
        let heard = self.node.patches.last_heard();
        // There is no deadline: a node that is busy cannot hold an election either.
        let Ok(named) = self.named(call) else {
            return LIMIT;
        };
        if !named.is_empty() && named != self.leader.address {
            (self.leader, self.witness) = (Contact::new(&named), None);
            (self.suspicion, self.missed) = (Suspicion::default(), 0);
        }
        let (timeout, tick) = self.times();
        if named == self.node.address {
            if self.is_cut_off(call) {
                // Raft then counts its followers at the next tick, and steps down if too few have answered since the last count.
                self.node.patches.advance_clock(timeout, heard);
            }
            return PAUSE;
        }
        if !named.is_empty() {
            self.suspicion.leader = self.look_at_leader(call);
        }
        let patches = self.node.patches;
        if let Some(pause) = self
            .suspicion
            .pause(patches.silence(), patches.is_asked_to_vote())
        {
            return pause;
        }
        // The node may have found another leader while this one was asked.
        let named = self.named(call);
        if !named.is_ok_and(|named| named.is_empty() || named == self.leader.address) {
            return PAUSE;
        }
        // A leader that hung may be back, and have renewed its lease during this step. The engine checks that again.
        if self.node.patches.last_heard() != heard {
            return PAUSE;
        }
        log::debug!(target: "quorate", "the leader {} is gone: {} starts an election", self.leader.address, self.node.address);
        // Raft waits for a random time of up to twice the timeout.
        self.node.patches.advance_clock(timeout * 2, heard);
        // This question has the engine look at its timers before its next tick. The next step meets any error again.
        let _ = self.named(call);
        tick * fastrand::u32(RETRY_PAUSE) / 100
    }

    /// Reports whether this node, which leads, cannot reach a majority.
    fn is_cut_off(&mut self, call: &Call<'_>) -> bool {
        let nodes = (self.own).ask(self.local.dialer(), call, |channel| channel.nodes(call));
        nodes.is_ok_and(|nodes| {
            self.voters.set(&nodes, &self.node.address);
            isolation::lacks_majority(&self.node.address, &mut self.voters, &self.plain, call)
        })
    }

    fn look_at_leader(&mut self, call: &Call<'_>) -> Leader {
        let (start, bounded) = (Instant::now(), call.at_most(Deadline::after(LIMIT)));
        let ask = |channel: &mut Channel| channel.leader(&bounded);
        let answer = self.leader.ask(self.peers.dialer(), &bounded, ask);
        self.missed = match &answer {
            Err(error) if error.kind() == ErrorKind::Timeout => self.missed.saturating_add(1),
            _ => 0,
        };
        let has_answered = match answer {
            Ok(named) if named == self.leader.address => {
                if start.elapsed() <= NEAR {
                    self.renew_witness(call);
                }
                return Leader::Answers;
            }
            Ok(_) => true,
            Err(_) if isolation::is_unreachable(&self.plain, &self.leader.address, call) => false,
            Err(_) => return self.judge_silence(),
        };
        let Some(Witness { channel, opened }) = &mut self.witness else {
            // A connection that takes too long may be to a distant leader, whose heartbeats arrive.
            return Leader::Doubtful(match start.elapsed() < LIMIT {
                true => Duration::ZERO,
                false => self.times().1 * 2,
            });
        };
        if has_answered {
            Leader::Ended
        } else if channel.has_own_engine() {
            // A proxy that ends closes the connection too, so the lease is the better proof.
            Leader::Unreachable
        } else if opened.elapsed() < WITNESS_AGE * 2 && channel.idle() != Idle::Ready {
            Leader::Ended
        } else {
            Leader::MayServe
        }
    }

    /// Judges a leader that accepts connections, and has not answered.
    fn judge_silence(&self) -> Leader {
        let needed = HANG_TIME.max(self.times().1 * 5 / 2);
        match &self.witness {
            _ if self.missed < MISSED => Leader::MayServe,
            Some(witness) if witness.channel.has_own_engine() => Leader::Hangs(needed),
            Some(_) => Leader::MayServe,
            None => Leader::Doubtful(needed),
        }
    }

    fn renew_witness(&mut self, call: &Call<'_>) {
        let is_usable = self.witness.as_mut().is_some_and(|witness| {
            witness.opened.elapsed() < WITNESS_AGE && witness.channel.idle() == Idle::Ready
        });
        if is_usable {
            return;
        }
        let (opened, call) = (Instant::now(), call.at_most(Deadline::after(LIMIT)));
        // After a failure the next step tries again.
        if let Ok(mut channel) = self.peers.dial(&self.leader.address, &call)
            && channel.request(&Request::Client { id: 0 }, &call).is_ok()
        {
            self.witness = Some(Witness { channel, opened });
        }
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::dqlite::ClusterClient;
    use crate::embedded::node::Node;
    use crate::net::tls::TlsMode;
    use crate::node_store::NodeRole;

    const LONG: Duration = Duration::from_secs(30);

    /// Returns a loopback address that only one test of this process uses.
    fn loopback(test: u8) -> String {
        let process = std::process::id();
        format!("127.{test}.{}.{}", process >> 8 & 0xff, 1 + process % 0xfe)
    }

    fn wait_for(what: &str, limit: Duration, mut probe: impl FnMut() -> Option<()>) {
        let deadline = Deadline::after(limit);
        while probe().is_none() {
            assert!(!deadline.has_passed(), "timed out: {what}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn watch_of(node: &Node, latency: Option<Duration>) -> Watch {
        let follower = Follower {
            address: node.address().into(),
            local_address: node.local_address().into(),
            patches: node.running.patches().unwrap(),
            latency,
        };
        Watch::new(follower, &TlsConfig::new(TlsMode::Disable)).unwrap()
    }

    #[test]
    fn a_leader_without_a_lease_is_lost_only_with_its_process() {
        let (directory, host) = (TempDir::new().unwrap(), loopback(251));
        let node = Node::builder(1, &format!("{host}:9001"), directory.path());
        let node = node.start().unwrap();
        let mut watch = watch_of(&node, None);
        // A process that is busy accepts connections, and does not answer.
        watch.leader = Contact::new(&format!("{host}:9002"));
        watch.plain = Dialer::new(None, None, LONG);
        let busy = std::net::TcpListener::bind(&watch.leader.address).unwrap();
        let call = Call::until(Deadline::NONE);
        let mut channel = watch.peers.dial(&watch.leader.address, &call).unwrap();
        channel.flush(&call).unwrap();
        let (accepted, opened) = (busy.accept().unwrap(), Instant::now());
        watch.witness = Some(Witness { channel, opened });
        assert_eq!(watch.look_at_leader(&call), Leader::MayServe);
        // A firewall refuses new connections, and leaves those alone on which nothing is sent.
        drop(busy);
        // The child of another test may have a copy of the socket for a moment.
        wait_for("a refusal", LONG, || {
            isolation::is_unreachable(&watch.plain, &watch.leader.address, &call).then_some(())
        });
        assert_eq!(watch.look_at_leader(&call), Leader::MayServe);
        drop(accepted);
        wait_for("the end of the process", LONG, || {
            (watch.look_at_leader(&call) == Leader::Ended).then_some(())
        });
    }

    #[test]
    fn a_leader_on_the_engine_that_answers_nothing_is_given_up() {
        let (directory, host) = (TempDir::new().unwrap(), loopback(249));
        let node = Node::builder(1, &format!("{host}:9001"), directory.path());
        let node = node.start().unwrap();
        let (mut watch, call) = (watch_of(&node, None), Call::until(Deadline::NONE));
        watch.leader = Contact::new(node.address());
        watch.plain = Dialer::new(None, None, LONG);
        wait_for("a witness", LONG, || {
            let has_answered = watch.look_at_leader(&call) == Leader::Answers;
            (has_answered && watch.witness.is_some()).then_some(())
        });
        let has_lease = watch.witness.as_ref().unwrap().channel.has_own_engine();
        // A process that is suspended accepts connections too.
        watch.leader = Contact::new(&format!("{host}:9002"));
        let _silent = std::net::TcpListener::bind(&watch.leader.address).unwrap();
        for _ in 1..MISSED {
            assert_eq!(watch.look_at_leader(&call), Leader::MayServe);
        }
        watch.suspicion.leader = watch.look_at_leader(&call);
        assert!(watch.suspicion.pause(DEFAULT_TIMES.1 * 2, true).is_some());
        assert_eq!(watch.suspicion.pause(HANG_TIME, false).is_none(), has_lease);
    }

    #[test]
    fn followers_do_not_wait_for_a_leader_that_is_gone() {
        // Raft alone would wait for longer than this test does.
        let latency = Duration::from_millis(2200);
        let (directory, host) = (TempDir::new().unwrap(), loopback(252));
        let address = |id| format!("{host}:900{id}");
        let start = |id: u64| {
            let node = Node::builder(id, &address(id), directory.path().join(id.to_string()));
            node.network_latency(latency).start().unwrap()
        };
        let [leader, followers @ ..] = [1, 2, 3].map(start);
        let client = ClusterClient::open(&format!("dqlite://{}/x", address(1))).unwrap();
        for id in [2, 3] {
            client.add(id, &address(id)).unwrap();
            client.assign(id, NodeRole::Voter).unwrap();
        }
        let call = Call::until(Deadline::NONE);
        let mut watches = followers.each_ref().map(|one| watch_of(one, Some(latency)));
        for watch in &mut watches {
            wait_for(
                "the follower is a voter, and knows the leader",
                LONG,
                || {
                    watch.step(&call);
                    let nodes = client.view(&watch.node.address).ok()?.nodes;
                    let voters = nodes.iter().filter(|one| one.role == NodeRole::Voter);
                    (watch.witness.is_some() && voters.count() == 3).then_some(())
                },
            );
        }
        leader.stop().unwrap();
        let mut next = [Instant::now(); 2];
        wait_for("another leader", LONG, || {
            for (watch, next) in watches.iter_mut().zip(&mut next) {
                if Instant::now() >= *next {
                    *next = Instant::now() + watch.step(&call);
                }
            }
            let named = watches[0].named(&call).ok()?;
            (!named.is_empty() && named != address(1)).then_some(())
        });
    }

    #[test]
    fn a_leader_that_reaches_no_majority_does_not_wait_for_its_timeout() {
        // Raft alone would go on for longer than this test does.
        let latency = Duration::from_millis(2200);
        let (directory, host) = (TempDir::new().unwrap(), loopback(250));
        let address = |id| format!("{host}:900{id}");
        let [leader, follower] = [1, 2].map(|id: u64| {
            let node = Node::builder(id, &address(id), directory.path().join(id.to_string()));
            node.network_latency(latency).start().unwrap()
        });
        let client = ClusterClient::open(&format!("dqlite://{}/x", address(1))).unwrap();
        client.add(2, &address(2)).unwrap();
        client.assign(2, NodeRole::Voter).unwrap();
        let (call, mut watch) = (
            Call::until(Deadline::NONE),
            watch_of(&leader, Some(latency)),
        );
        watch.plain = Dialer::new(None, None, LONG);
        assert!(!watch.is_cut_off(&call));
        follower.stop().unwrap();
        wait_for("the leader steps down", LONG / 2, || {
            std::thread::sleep(watch.step(&call));
            watch.named(&call).ok()?.is_empty().then_some(())
        });
    }

    #[test]
    fn only_a_new_directory_is_marked() {
        let directory = TempDir::new().unwrap();
        let address = format!("{}:9001", loopback(253));
        let run = || {
            drop(
                Node::builder(1, &address, directory.path())
                    .start()
                    .unwrap(),
            )
        };
        run();
        assert!(is_marked(directory.path()));
        fs::remove_file(directory.path().join(MARK.0)).unwrap();
        run();
        assert!(!is_marked(directory.path()));
    }
}
