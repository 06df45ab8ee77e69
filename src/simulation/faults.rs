//! The faults of a run, drawn from its seed.

use fastrand::Rng;

use crate::simulation::network::Network;
use crate::simulation::servers::Servers;
use crate::simulation::timeline::{Event, MILLISECOND, SECOND, Time};

/// A direction of a connection, as seen from the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// To the server.
    Up,
    Down,
}

/// How a cut connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum How {
    Reset,
    End,
    /// Neither side is notified, as when a firewall forgets the connection.
    Silence,
}

/// A connection that is cut after a number of bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cut {
    /// The number of the dial, counted from 0.
    pub(super) connection: usize,
    pub(super) way: Direction,
    /// The number of bytes before the cut. If `None`, the dial itself never gets a reply.
    pub(super) after: Option<u64>,
    pub(super) how: How,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultTarget {
    /// The leader, or the primary, at that moment.
    Leader,
    Host(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum What {
    /// The server's process ends, and is started again.
    Kill(FaultTarget),
    /// Its machine loses power for a while.
    PowerOff(FaultTarget),
    /// Its process is stopped, and continues later.
    Pause(FaultTarget),
    /// No packet from the driver reaches it.
    Deafen(FaultTarget),
    /// No packet from it reaches the driver.
    Mute(FaultTarget),
    /// No packet passes between it and the other servers.
    Isolate(FaultTarget),
    /// It transfers the leadership to another server.
    Transfer,
    /// A firewall forgets all existing connections.
    Forget,
    /// What the existing connections send arrives late, after the requests of newer ones.
    Delay,
    /// PostgreSQL refuses every password, with this SQLSTATE and text.
    Block(&'static str, &'static str),
}

impl What {
    /// Returns the same fault, with the leader replaced by its number.
    fn with_leader(self, leader: usize) -> What {
        let host = |whom| match whom {
            FaultTarget::Leader => FaultTarget::Host(leader),
            host => host,
        };
        match self {
            What::Kill(whom) => What::Kill(host(whom)),
            What::PowerOff(whom) => What::PowerOff(host(whom)),
            What::Pause(whom) => What::Pause(host(whom)),
            What::Deafen(whom) => What::Deafen(host(whom)),
            What::Mute(whom) => What::Mute(host(whom)),
            What::Isolate(whom) => What::Isolate(host(whom)),
            other => other,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum When {
    At(Time),
    /// This long after the servers have received this many statements.
    Statement(u32, Time),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Cut(Cut),
    Happens { what: What, when: When, lasts: Time },
}

/// The beginning or the end of a fault.
#[derive(Debug, Clone, Copy)]
pub(super) enum FaultChange {
    Begins { what: What, lasts: Time },
    Ends(What),
}

/// Begins or ends a fault.
pub(super) fn happen(happening: FaultChange, network: &mut Network, servers: &mut dyn Servers) {
    let (what, begins) = match happening {
        FaultChange::Begins { what, lasts } => {
            let what = what.with_leader(servers.leader());
            let end = network.now() + lasts;
            network
                .timeline
                .plan(end, Event::Fault(FaultChange::Ends(what)));
            (what, true)
        }
        FaultChange::Ends(what) => (what, false),
    };
    let now = network.now();
    network.trace.tell(now, || match begins {
        true => format!("fault: {what:?}"),
        false => format!("over: {what:?}"),
    });
    let count = |number: &mut u32| match begins {
        true => *number += 1,
        false => *number -= 1,
    };
    match what {
        What::Kill(FaultTarget::Host(host)) => count(&mut network.hosts[host].down),
        What::PowerOff(FaultTarget::Host(host)) => {
            let host = &mut network.hosts[host];
            [&mut host.down, &mut host.deaf, &mut host.mute]
                .into_iter()
                .for_each(count);
        }
        What::Pause(FaultTarget::Host(host)) => count(&mut network.hosts[host].paused),
        What::Deafen(FaultTarget::Host(host)) => count(&mut network.hosts[host].deaf),
        What::Mute(FaultTarget::Host(host)) => count(&mut network.hosts[host].mute),
        What::Delay => network.delay(begins),
        What::Forget if begins => network.forget_all(),
        _ => {}
    }
    servers.fault(what, begins, network);
    if !begins {
        network.release();
    }
}

/// Ends all current faults, and prevents further ones.
pub(super) fn end_all(network: &mut Network, servers: &mut dyn Servers) {
    for fault in network.timeline.take_faults() {
        if let FaultChange::Ends(_) = fault {
            happen(fault, network, servers);
        }
    }
    network.calm();
}

impl Fault {
    fn draw(random: &mut Rng, hosts: usize) -> Fault {
        if random.u32(..10) < 4 {
            return Fault::Cut(Cut {
                connection: random.usize(..10),
                way: random
                    .choice([Direction::Up, Direction::Down])
                    .unwrap_or(Direction::Up),
                // Short offsets are as frequent as long ones, because a login is short and
                // has many parts.
                after: (random.u32(..8) > 0).then(|| {
                    let most = 1 << random.u32(3..13);
                    random.u64(..most)
                }),
                how: random
                    .choice([How::Reset, How::Reset, How::End, How::Silence])
                    .unwrap_or(How::Reset),
            });
        }
        let whom = match random.u32(..10) {
            ..7 => FaultTarget::Leader,
            _ => FaultTarget::Host(random.usize(..hosts)),
        };
        let what = match random.u32(..18) {
            0..3 => What::Kill(whom),
            3 => What::PowerOff(whom),
            4..6 => What::Pause(whom),
            6..8 => What::Deafen(whom),
            8..10 => What::Mute(whom),
            10..12 => What::Isolate(whom),
            12..15 => What::Transfer,
            15..17 => What::Delay,
            _ => What::Forget,
        };
        let when = match random.bool() {
            true => When::At(random.u64(..3 * SECOND)),
            // While the statement runs, or just after it.
            false => When::Statement(random.u32(1..60), random.u64(..4 * MILLISECOND)),
        };
        let lasts = match random.u32(..3) {
            0 => random.u64(..50 * MILLISECOND),
            1 => random.u64(..SECOND),
            _ => random.u64(..8 * SECOND),
        };
        Fault::Happens { what, when, lasts }
    }

    /// Draws the faults of a run. Some runs have none, to find calls that fail without any.
    pub(super) fn plan(random: &mut Rng, hosts: usize) -> Vec<Fault> {
        let count = random.usize(..7);
        (0..count).map(|_| Fault::draw(random, hosts)).collect()
    }
}
