//! Two simulated PostgreSQL servers: a primary, and a standby that copies it synchronously.
//!
//! One write lock represents the locks of all rows. A connection that needs it waits, as for a row that another
//! transaction has changed. The replies of the servers are in `session`, and their encoding is in `message`.

mod message;
mod session;

use std::collections::{BTreeMap, VecDeque};

use crate::simulation::data::{Change, Data};
use crate::simulation::faults::{FaultTarget, What};
use crate::simulation::network::{self, Network, Packet};
use crate::simulation::postgres::session::Session;
use crate::simulation::servers::Servers;
use crate::simulation::timeline::{Event, MICROSECOND, MILLISECOND, SECOND, Time};

pub(super) const HOSTS: usize = 2;

#[derive(Default)]
pub(super) struct Postgres {
    primary: usize,
    hosts: [Host; HOSTS],
    data: Data,
    sessions: BTreeMap<usize, Session>,
    /// The connection that may write, and those that wait for the lock.
    lock: Option<usize>,
    queue: VecDeque<usize>,
    timers: BTreeMap<u64, Timer>,
    numbers: u64,
    /// The SQLSTATE and the text with which every password is refused.
    block: Option<(&'static str, &'static str)>,
}

#[derive(Default)]
struct Host {
    /// The number of faults that separate it from the other server.
    isolated: u32,
    /// Whether it is reading its log after a crash, and accepts no session yet.
    is_starting: bool,
}

#[derive(Debug, Clone, Copy)]
enum Timer {
    Commit {
        connection: usize,
    },
    /// A server is ready again.
    Started {
        host: usize,
    },
    /// The standby replaces a primary that is still down.
    Promote,
}

impl Postgres {
    fn plan(&mut self, after: Time, timer: Timer, network: &mut Network) {
        self.numbers += 1;
        self.timers.insert(self.numbers, timer);
        let at = network.now() + after;
        network.timeline.plan(at, Event::Timer(self.numbers));
    }

    /// Starts to commit the changes of a connection.
    fn commit_soon(&mut self, connection: usize, network: &mut Network) {
        let after = network.random.u64(50 * MICROSECOND..2 * MILLISECOND);
        self.plan(after, Timer::Commit { connection }, network);
    }

    fn commit(&mut self, connection: usize, network: &mut Network) {
        let Some(session) = self.sessions.get_mut(&connection) else {
            return;
        };
        let host = network.host_of(connection);
        if network.hosts[host].paused > 0 || self.hosts[host].isolated > 0 {
            return self.plan(10 * MILLISECOND, Timer::Commit { connection }, network);
        }
        let changes = session.take_changes();
        self.apply(&changes, network);
        self.unlock(connection, network);
        self.committed(connection, network);
    }

    fn apply(&mut self, changes: &[Change], network: &mut Network) {
        self.data.apply(changes);
        let now = network.now();
        network
            .trace
            .tell(now, || format!("committed: {changes:?}"));
    }

    /// Releases the lock if this connection has it, and grants it to the next waiter.
    fn unlock(&mut self, connection: usize, network: &mut Network) {
        if self.lock != Some(connection) {
            return;
        }
        self.lock = self.queue.pop_front();
        if let Some(next) = self.lock {
            self.granted(next, network);
        }
    }

    /// Removes the sessions that a server has lost. A commit that was in progress may have been written before.
    fn lost(&mut self, connections: Vec<usize>, network: &mut Network) {
        for connection in connections {
            let session = self.sessions.remove(&connection);
            self.queue.retain(|waiting| *waiting != connection);
            if let Some(mut session) = session
                && session.commits()
                && network.random.bool()
            {
                let changes = session.take_changes();
                self.apply(&changes, network);
            }
            self.unlock(connection, network);
        }
    }

    /// Makes the standby the primary.
    fn promote(&mut self, network: &mut Network) {
        let other = 1 - self.primary;
        let host = network.hosts[other];
        if host.down > 0 || host.paused > 0 || self.hosts[other].isolated > 0 {
            return;
        }
        self.primary = other;
        let now = network.now();
        network
            .trace
            .tell(now, || format!("host {other} is the primary"));
        // Sessions that only read could continue, but the driver must find the new primary.
        let closed = network.close_all(other);
        self.lost(closed, network);
    }
}

impl Servers for Postgres {
    fn leader(&self) -> usize {
        self.primary
    }

    fn receive(&mut self, packet: Packet, network: &mut Network) {
        let connection = packet.connection;
        match packet.what {
            network::What::Open => drop(self.sessions.insert(connection, Session::default())),
            network::What::Data(bytes) => self.received(connection, &bytes, network),
            _ => self.closed(connection, network),
        }
    }

    fn timer(&mut self, number: u64, network: &mut Network) {
        match self.timers.remove(&number) {
            Some(Timer::Commit { connection }) => self.commit(connection, network),
            Some(Timer::Started { host }) => self.hosts[host].is_starting = false,
            Some(Timer::Promote) if network.hosts[self.primary].down > 0 => self.promote(network),
            _ => {}
        }
    }

    fn fault(&mut self, what: What, begins: bool, network: &mut Network) {
        match what {
            What::Kill(FaultTarget::Host(host)) | What::PowerOff(FaultTarget::Host(host))
                if begins =>
            {
                let lost = match what {
                    What::Kill(_) => network.close_all(host),
                    _ => network.drop_all(host),
                };
                self.lost(lost, network);
                self.hosts[host].is_starting = true;
                self.plan(
                    network.random.u64(SECOND..4 * SECOND),
                    Timer::Promote,
                    network,
                );
            }
            What::Kill(FaultTarget::Host(host)) | What::PowerOff(FaultTarget::Host(host)) => {
                let after = network.random.u64(..300 * MILLISECOND);
                self.plan(after, Timer::Started { host }, network);
            }
            What::Isolate(FaultTarget::Host(_)) => {
                // One line connects the two servers.
                for host in &mut self.hosts {
                    match begins {
                        true => host.isolated += 1,
                        false => host.isolated -= 1,
                    }
                }
            }
            What::Block(code, text) => self.block = begins.then_some((code, text)),
            What::Transfer if begins => {
                let old = self.primary;
                self.promote(network);
                if self.primary != old {
                    self.dismiss(old, network);
                    let closed = network.close_all(old);
                    self.lost(closed, network);
                }
            }
            _ => {}
        }
    }

    fn data(&self) -> &Data {
        &self.data
    }
}
