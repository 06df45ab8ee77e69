//! Starts an election as soon as the leader is known to be gone.
//!
//! Raft cannot tell a dead leader from one that is busy with a large write, so a short election timeout costs busy leaders
//! their role. The kernel can: it accepts connections for a busy process, and none for a dead one. A follower therefore
//! keeps its timeout, and skips the rest of it only if the leader accepts no connection, or says that it does not lead.
//! A follower that is wrong does no harm, because the others refuse their votes while they hear from the leader.

use std::fs::{self, File};
use std::io::{ErrorKind as IoKind, Write};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::dqlite::channel::Channel;
use crate::dqlite::probe::Prober;
use crate::embedded::node::patches::Clock;
use crate::embedded::node::periodic::Periodic;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::tls::TlsConfig;

/// The file that marks a directory whose node does this by default, and its content.
pub(super) const MARK: (&str, &str) = ("quorate-timing.yaml", "fast_election: true\n");

/// The pause between two questions to the leader.
const PAUSE: Duration = Duration::from_millis(100);
/// The time for an answer, and for each of two attempts to connect.
const LIMIT: Duration = Duration::from_millis(250);
/// A leader is judged only after it has answered within this time. A distant one may need more than [`LIMIT`].
const NEAR: Duration = Duration::from_millis(100);
/// The pause between two elections, in percent of a tick. It is random, so that two candidates do not split the votes again.
const RETRY_PAUSE: Range<u32> = 60..140;
/// libdqlite's election timeout, and the interval at which raft looks at its timers, without a network latency.
const DEFAULT_TIMES: (Duration, Duration) = (Duration::from_secs(3), Duration::from_millis(500));
/// The most elections that are started for one lost leader. A cluster without a majority returns to raft's pace.
const ATTEMPTS: u32 = 6;

/// Reports whether [`mark`] was called for the directory.
pub(super) fn is_marked(directory: &Path) -> bool {
    let path = directory.join(MARK.0);
    let has_size = |file: fs::Metadata| file.len() == MARK.1.len() as u64;
    fs::metadata(&path).is_ok_and(has_size)
        && fs::read(path).is_ok_and(|is| is == MARK.1.as_bytes())
}

/// Marks a new directory, unless it has a file of that name.
pub(super) fn mark(directory: &Path) -> Result<()> {
    let path = directory.join(MARK.0);
    match File::create_new(&path).and_then(|mut file| file.write_all(MARK.1.as_bytes())) {
        Err(error) if error.kind() != IoKind::AlreadyExists => {
            let message = format!("cannot write {}: {error}", path.display());
            Err(Error::new(ErrorKind::Node, message).with_source(error))
        }
        _ => Ok(()),
    }
}

/// The node that watches its leader.
pub(super) struct Follower {
    pub(super) address: String,
    /// Where this process reaches it in plain text.
    pub(super) local_address: String,
    pub(super) clock: Clock,
    pub(super) latency: Option<Duration>,
}

/// Starts the thread that watches the leader, which it reaches with `tls`.
pub(super) fn watch(node: Follower, tls: &TlsConfig) -> Result<Periodic> {
    let mut watch = Watch::new(node, tls)?;
    Periodic::start("quorate-watch", "that watches the leader", move |call| {
        watch.step(call)
    })
}

/// A node that is asked who leads, over a connection that is kept.
struct Contact {
    prober: Prober,
    address: String,
    channel: Option<Channel>,
}

impl Contact {
    fn new(config: &Config) -> Result<Contact> {
        Ok(Contact {
            prober: Prober::new(config)?,
            address: String::new(),
            channel: None,
        })
    }

    /// Returns the address of the leader, which is empty if the node knows none.
    fn ask(&mut self, call: &Call<'_>) -> Result<String> {
        let mut channel = match self.channel.take() {
            Some(channel) => channel,
            None => self.prober.dial(&self.address, call)?,
        };
        let leader = channel.leader(call)?;
        self.channel = Some(channel);
        Ok(leader)
    }
}

struct Watch {
    node: Follower,
    own: Contact,
    /// The last leader that the node has named.
    leader: Contact,
    plain: Dialer,
    attempts_left: u32,
    is_gone: bool,
}

impl Watch {
    fn new(node: Follower, tls: &TlsConfig) -> Result<Watch> {
        let mut config = Config::of_cluster();
        let mut own = Contact::new(&config)?;
        own.address.clone_from(&node.local_address);
        config.set_tls(tls.clone());
        Ok(Watch {
            node,
            own,
            leader: Contact::new(&config)?,
            plain: Dialer::new(None, None, LIMIT),
            attempts_left: 0,
            is_gone: false,
        })
    }

    /// Returns the pause before the next step.
    fn step(&mut self, call: &Call<'_>) -> Duration {
        // There is no deadline: a node that is busy cannot hold an election either.
        let Ok(named) = self.own.ask(call) else {
            return LIMIT;
        };
        if !named.is_empty() {
            if named != self.leader.address {
                (self.leader.address, self.leader.channel) = (named, None);
                self.attempts_left = 0;
            }
            self.is_gone = self.leader.address != self.node.address && self.has_lost_leader(call);
        }
        if !self.is_gone || self.attempts_left == 0 {
            return PAUSE;
        }
        // The node may have found another leader while this one was asked.
        let is_unchanged = |named: String| named.is_empty() || named == self.leader.address;
        if !self.own.ask(call).is_ok_and(is_unchanged) {
            return PAUSE;
        }
        log::debug!(target: "quorate", "the leader {} is gone: {} starts an election", self.leader.address, self.node.address);
        self.attempts_left -= 1;
        let times = self.node.latency.map(|one| (one * 15, one * 3 / 2));
        let (timeout, tick) = times.unwrap_or(DEFAULT_TIMES);
        // Raft waits for a random time of up to twice the timeout.
        self.node.clock.advance(timeout * 2);
        tick * fastrand::u32(RETRY_PAUSE) / 100
    }

    fn has_lost_leader(&mut self, call: &Call<'_>) -> bool {
        let start = Instant::now();
        match self.leader.ask(&call.at_most(Deadline::after(LIMIT))) {
            Ok(named) if named == self.leader.address => {
                if start.elapsed() <= NEAR {
                    self.attempts_left = ATTEMPTS;
                }
                false
            }
            Ok(_) => true,
            // One attempt may fail for a lost packet, or because this thread did not run.
            Err(_) => (0..2).all(|_| {
                let dialled = self.plain.dial(&self.leader.address, call);
                dialled.is_err_and(|error| error.kind() == ErrorKind::Connect)
            }),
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
            clock: node.running.clock().unwrap(),
            latency,
        };
        Watch::new(follower, &TlsConfig::new(TlsMode::Disable)).unwrap()
    }

    #[test]
    fn a_leader_is_lost_only_if_it_accepts_no_connection() {
        let (directory, host) = (TempDir::new().unwrap(), loopback(251));
        let node = Node::builder(1, &format!("{host}:9001"), directory.path());
        let node = node.start().unwrap();
        let mut watch = watch_of(&node, None);
        // A process that is busy accepts connections, and does not answer.
        watch.leader.address = format!("{host}:9002");
        watch.plain = Dialer::new(None, None, LONG);
        let busy = std::net::TcpListener::bind(&watch.leader.address).unwrap();
        let call = Call::until(Deadline::NONE);
        assert!(!watch.has_lost_leader(&call));
        drop(busy);
        // The child of another test may have a copy of the socket for a moment.
        wait_for("a refusal", LONG, || {
            watch.has_lost_leader(&call).then_some(())
        });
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
                    (watch.attempts_left > 0 && voters.count() == 3).then_some(())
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
            let named = watches[0].own.ask(&call).ok()?;
            (!named.is_empty() && named != address(1)).then_some(())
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
