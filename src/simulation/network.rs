//! The simulated network between the driver and the servers: TCP as a program sees it.
//!
//! The bytes of a connection arrive in order or not at all, after a delay that is drawn for each packet. Packets to
//! an unreachable host wait, because TCP sends them again. They arrive when the fault is over, even if the driver has
//! long since dialled again.

use std::collections::VecDeque;
use std::os::fd::RawFd;

use fastrand::Rng;
use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::RecvFlags;

use crate::simulation::faults::{Cut, Direction, Fault, FaultChange, How, When};
use crate::simulation::timeline::{Event, SECOND, Time, Timeline};
use crate::simulation::trace::Trace;

/// The time after which a server gives up a connection that was forgotten between it and the driver. It assumes
/// keep-alive probes with the settings of a careful administrator.
const FORGOTTEN: Time = 4 * SECOND;

#[derive(Debug)]
pub(super) struct Packet {
    pub(super) connection: usize,
    pub(super) way: Direction,
    pub(super) what: What,
}

#[derive(Debug)]
pub(super) enum What {
    /// Requests a connection, or confirms one.
    Open,
    Refused,
    Data(Vec<u8>),
    /// The sender sends no more.
    End,
    Reset,
}

/// The faults that affect a host.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Host {
    /// The number of faults that block packets from the driver.
    pub(super) deaf: u32,
    /// The number of faults that block packets to the driver.
    pub(super) mute: u32,
    /// The number of faults that stop its processes. Only the kernel continues.
    pub(super) paused: u32,
    /// The number of faults that keep the server down.
    pub(super) down: u32,
}

/// One direction of a connection.
#[derive(Debug, Default)]
struct Lane {
    /// The arrival time of the last packet.
    last: Time,
    bytes: u64,
    cut: Option<(u64, How)>,
}

#[derive(Debug)]
struct Connection {
    /// The driver's descriptor, until the driver closes it.
    socket: Option<RawFd>,
    host: usize,
    opened: Option<Result<(), Errno>>,
    inbox: VecDeque<u8>,
    /// What follows the last byte.
    end: Option<End>,
    /// The time from which the driver's socket accepts bytes.
    writable: Time,
    up: Lane,
    down: Lane,
    /// Whether packets no longer pass, without notice to either side.
    is_forgotten: bool,
    /// Whether the server has the connection open.
    is_served: bool,
    hangs: bool,
}

/// How a connection ends for the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The server sends no more. Bytes from the driver are lost, and cause a reset.
    Over,
    Reset,
    /// A reset that was already returned to the driver.
    Told,
}

/// How unreliable the network is in one run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Weather {
    /// The maximum latency of a packet.
    pub(super) latency: Time,
    /// One in this many reads and writes transfers only a part of the bytes. 0 means none.
    pub(super) short: u32,
}

pub(super) struct Network {
    pub(super) timeline: Timeline,
    pub(super) random: Rng,
    pub(super) trace: Trace,
    pub(super) hosts: Vec<Host>,
    pub(super) weather: Weather,
    cuts: Vec<Cut>,
    /// Faults that begin this long after the servers have received this many statements.
    awaited: Vec<(u32, Time, FaultChange)>,
    statements: u32,
    has_faults: bool,
    connections: Vec<Connection>,
    /// Packets that wait until their host is reachable, with their numbers in the timeline.
    held: Vec<(u64, Packet)>,
    /// What the connections with a lower number send is held up.
    delayed: usize,
}

impl Network {
    pub(super) fn new(
        random: Rng,
        hosts: usize,
        weather: Weather,
        faults: &[Fault],
        trace: Trace,
    ) -> Self {
        let (mut timeline, mut awaited) = (Timeline::default(), Vec::new());
        let mut cuts = Vec::new();
        for fault in faults {
            match *fault {
                Fault::Cut(cut) => cuts.push(cut),
                Fault::Happens { what, when, lasts } => {
                    let begins = FaultChange::Begins { what, lasts };
                    match when {
                        When::At(at) => drop(timeline.plan(at, Event::Fault(begins))),
                        When::Statement(number, after) => awaited.push((number, after, begins)),
                    }
                }
            }
        }
        Network {
            timeline,
            random,
            trace,
            hosts: vec![Host::default(); hosts],
            weather,
            cuts,
            awaited,
            statements: 0,
            has_faults: !faults.is_empty(),
            connections: Vec::new(),
            held: Vec::new(),
            delayed: 0,
        }
    }

    pub(super) fn now(&self) -> Time {
        self.timeline.now
    }

    /// Reports whether a rare event happens now. These happen only in runs with other faults.
    pub(super) fn is_slow(&mut self) -> bool {
        self.has_faults && self.chance(20)
    }

    /// Reports whether a signal handler of the program interrupts a wait.
    pub(super) fn is_interrupted(&mut self) -> bool {
        self.chance(self.weather.short * 5)
    }

    /// Counts a statement that a server has received, and plans the faults that follow it.
    pub(super) fn statement(&mut self) {
        self.statements += 1;
        for (number, after, fault) in &self.awaited {
            if *number == self.statements {
                let at = self.timeline.now + after;
                self.timeline.plan(at, Event::Fault(*fault));
            }
        }
    }

    /// Prevents further faults.
    pub(super) fn calm(&mut self) {
        self.has_faults = false;
        self.cuts.clear();
        self.awaited.clear();
        for connection in &mut self.connections {
            (connection.up.cut, connection.down.cut) = (None, None);
            connection.hangs = false;
        }
        self.release();
    }

    fn find(&self, socket: RawFd) -> Option<usize> {
        let is_it = |connection: &Connection| connection.socket == Some(socket);
        self.connections.iter().rposition(is_it)
    }

    /// Returns the number of connections that the driver has open.
    pub(super) fn open_sockets(&self) -> usize {
        let open = self.connections.iter();
        open.filter(|connection| connection.socket.is_some())
            .count()
    }

    /// Sends a packet, unless it is lost.
    fn transmit(&mut self, number: usize, way: Direction, what: What) {
        let latency = self
            .random
            .u64(self.weather.latency / 8..=self.weather.latency);
        let arrival = self.now() + latency;
        let connection = &mut self.connections[number];
        if connection.is_forgotten {
            return;
        }
        let lane = match way {
            Direction::Up => &mut connection.up,
            Direction::Down => &mut connection.down,
        };
        lane.last = lane.last.max(arrival);
        let at = lane.last;
        let (mut what, mut cut) = (what, None);
        if let What::Data(bytes) = &mut what {
            let end = lane.bytes + bytes.len() as u64;
            if let Some((after, how)) = lane.cut
                && after < end
            {
                bytes.truncate((after - lane.bytes) as usize);
                cut = Some(how);
            }
            lane.bytes = end;
        }
        let packet = |way, what| {
            Event::Packet(Packet {
                connection: number,
                way,
                what,
            })
        };
        self.timeline.plan(at, packet(way, what));
        let Some(how) = cut else {
            return;
        };
        self.trace.tell(self.timeline.now, || {
            format!("connection {number} is cut {way:?}: {how:?}")
        });
        match how {
            How::Reset => {
                self.timeline.plan(at, packet(Direction::Up, What::Reset));
                self.timeline.plan(at, packet(Direction::Down, What::Reset));
            }
            How::End => {
                self.timeline.plan(at, packet(Direction::Up, What::End));
                self.timeline.plan(at, packet(Direction::Down, What::End));
            }
            How::Silence => {
                let gone = at + FORGOTTEN;
                self.timeline.plan(gone, packet(Direction::Up, What::Reset));
            }
        }
        self.connections[number].is_forgotten = true;
    }

    /// Makes a middlebox forget all existing connections. No packet passes over them any more.
    pub(super) fn forget_all(&mut self) {
        let gone = self.now() + FORGOTTEN;
        for (number, connection) in self.connections.iter_mut().enumerate() {
            if connection.socket.is_some() && !connection.is_forgotten {
                connection.is_forgotten = true;
                let what = What::Reset;
                let way = Direction::Up;
                let packet = Packet {
                    connection: number,
                    way,
                    what,
                };
                self.timeline.plan(gone, Event::Packet(packet));
            }
        }
    }

    /// Begins or ends to hold up what the existing connections send, while new ones work.
    pub(super) fn delay(&mut self, begins: bool) {
        self.delayed = if begins { self.connections.len() } else { 0 };
    }

    /// Sends the waiting packets on, as far as their hosts are reachable.
    pub(super) fn release(&mut self) {
        for (number, packet) in std::mem::take(&mut self.held) {
            self.timeline.plan_again(number, Event::Packet(packet));
        }
    }

    /// Handles a packet that arrives. Returns it if it is for a server.
    pub(super) fn arrive(&mut self, number: u64, packet: Packet) -> Option<Packet> {
        let connection = &mut self.connections[packet.connection];
        let host = self.hosts[connection.host];
        let is_held = match packet.way {
            Direction::Up => {
                let waits = !matches!(packet.what, What::Open);
                let is_delayed = packet.connection < self.delayed;
                host.deaf > 0 || is_delayed || connection.hangs || (host.paused > 0 && waits)
            }
            Direction::Down => host.mute > 0,
        };
        if is_held {
            self.held.push((number, packet));
            return None;
        }
        if let Direction::Down = packet.way {
            match packet.what {
                What::Open => connection.opened = Some(Ok(())),
                What::Refused => connection.opened = Some(Err(Errno::CONNREFUSED)),
                What::Data(bytes) => connection.inbox.extend(bytes),
                What::End => connection.end = connection.end.or(Some(End::Over)),
                What::Reset => connection.end = Some(End::Reset),
            }
            return None;
        }
        match packet.what {
            What::Open if host.down > 0 => {
                self.transmit(packet.connection, Direction::Down, What::Refused)
            }
            What::Open => {
                connection.is_served = true;
                self.transmit(packet.connection, Direction::Down, What::Open);
                return Some(packet);
            }
            What::Data(_) if !connection.is_served => {
                self.transmit(packet.connection, Direction::Down, What::Reset);
            }
            What::Data(_) => return Some(packet),
            _ if !connection.is_served => {}
            _ => {
                connection.is_served = false;
                return Some(packet);
            }
        }
        None
    }

    /// Returns the host that a connection leads to.
    pub(super) fn host_of(&self, connection: usize) -> usize {
        self.connections[connection].host
    }

    /// Sends bytes from a server.
    pub(super) fn answer(&mut self, connection: usize, bytes: Vec<u8>) {
        if self.connections[connection].is_served {
            self.transmit(connection, Direction::Down, What::Data(bytes));
        }
    }

    /// Closes a connection on the server's side.
    pub(super) fn close(&mut self, connection: usize) {
        if std::mem::take(&mut self.connections[connection].is_served) {
            self.transmit(connection, Direction::Down, What::End);
        }
    }

    /// Closes the connections of a server that has ended, as its kernel does. Returns them.
    pub(super) fn close_all(&mut self, host: usize) -> Vec<usize> {
        let of_host = |(_, one): &(usize, &Connection)| one.host == host && one.is_served;
        let connections = self.connections.iter().enumerate().filter(of_host);
        let closed: Vec<usize> = connections.map(|(number, _)| number).collect();
        closed.iter().for_each(|number| self.close(*number));
        closed
    }

    /// Drops the connections of a host that has lost power, without notice to the driver. Returns them.
    pub(super) fn drop_all(&mut self, host: usize) -> Vec<usize> {
        let connections = self.connections.iter_mut().enumerate();
        let of_host = connections.filter(|(_, one)| one.host == host && one.is_served);
        of_host
            .map(|(number, one)| {
                one.is_served = false;
                number
            })
            .collect()
    }

    /// Starts to connect a socket to a host. `host` is `None` if the address is not that of a simulated host.
    pub(super) fn connect(&mut self, socket: RawFd, host: Option<usize>) -> Result<(), Errno> {
        let number = self.connections.len();
        let cuts = self.cuts.iter().filter(|cut| cut.connection == number);
        let (mut up, mut down, mut hangs) = (Lane::default(), Lane::default(), false);
        for cut in cuts {
            match (cut.after, cut.way) {
                (None, _) => hangs = true,
                (Some(after), Direction::Up) => up.cut = Some((after, cut.how)),
                (Some(after), Direction::Down) => down.cut = Some((after, cut.how)),
            }
        }
        let Some(host) = host else {
            return Err(Errno::HOSTUNREACH);
        };
        self.connections.push(Connection {
            socket: Some(socket),
            host,
            opened: None,
            inbox: VecDeque::new(),
            end: None,
            writable: 0,
            up,
            down,
            is_forgotten: false,
            is_served: false,
            hangs,
        });
        self.trace.tell(self.timeline.now, || {
            format!("connection {number} is dialled, to host {host}")
        });
        self.transmit(number, Direction::Up, What::Open);
        Err(Errno::INPROGRESS)
    }

    pub(super) fn connected(&self, socket: RawFd) -> Result<(), Errno> {
        let number = self.find(socket).ok_or(Errno::NOTCONN)?;
        self.connections[number]
            .opened
            .unwrap_or(Err(Errno::INPROGRESS))
    }

    /// Returns true in one of `of` cases, and never if `of` is 0.
    fn chance(&mut self, of: u32) -> bool {
        of > 0 && self.random.u32(..of) == 0
    }

    pub(super) fn recv(
        &mut self,
        socket: RawFd,
        buffer: &mut [u8],
        flags: RecvFlags,
    ) -> Result<usize, Errno> {
        let number = self.find(socket).ok_or(Errno::NOTCONN)?;
        let is_short = self.chance(self.weather.short);
        let connection = &mut self.connections[number];
        if connection.inbox.is_empty() {
            return match connection.end {
                None => Err(Errno::AGAIN),
                Some(End::Over | End::Told) => Ok(0),
                Some(End::Reset) => {
                    connection.end = Some(End::Told);
                    Err(Errno::CONNRESET)
                }
            };
        }
        let mut len = buffer.len().min(connection.inbox.len());
        if flags.contains(RecvFlags::PEEK) {
            for (to, from) in buffer.iter_mut().zip(&connection.inbox) {
                *to = *from;
            }
            return Ok(len);
        }
        if is_short {
            len = self.random.usize(1..=len);
        }
        for (to, from) in buffer.iter_mut().zip(connection.inbox.drain(..len)) {
            *to = from;
        }
        Ok(len)
    }

    pub(super) fn send(&mut self, socket: RawFd, bytes: &[u8]) -> Result<usize, Errno> {
        let number = self.find(socket).ok_or(Errno::NOTCONN)?;
        let is_short = self.chance(self.weather.short);
        let now = self.now();
        let connection = &mut self.connections[number];
        match connection.end {
            Some(End::Reset) => {
                connection.end = Some(End::Told);
                return Err(Errno::CONNRESET);
            }
            Some(End::Told) => return Err(Errno::PIPE),
            Some(End::Over) | None => {}
        }
        if connection.writable > now {
            return Err(Errno::AGAIN);
        }
        let mut len = bytes.len();
        if is_short && len > 1 {
            len = self.random.usize(1..len);
            let writable = now + self.random.u64(..2 * self.weather.latency);
            connection.writable = writable;
            self.timeline
                .plan(writable, Event::Writable { connection: number });
        }
        self.transmit(number, Direction::Up, What::Data(bytes[..len].to_vec()));
        Ok(len)
    }

    pub(super) fn shutdown(&mut self, socket: RawFd) {
        let Some(number) = self.find(socket) else {
            return;
        };
        self.connections[number].socket = None;
        self.transmit(number, Direction::Up, What::End);
    }

    /// Returns the events in `interest` for which a socket is ready.
    pub(super) fn ready(&self, socket: RawFd, interest: PollFlags) -> PollFlags {
        let Some(number) = self.find(socket) else {
            return PollFlags::NVAL;
        };
        let connection = &self.connections[number];
        let mut ready = PollFlags::empty();
        match connection.opened {
            None => return ready,
            Some(Err(_)) => return PollFlags::ERR | PollFlags::HUP,
            Some(Ok(())) => {}
        }
        if !connection.inbox.is_empty() || connection.end.is_some() {
            ready |= PollFlags::IN;
        }
        if connection.writable <= self.now() {
            ready |= PollFlags::OUT;
        }
        ready &= interest;
        if connection.end == Some(End::Reset) {
            ready |= PollFlags::ERR;
        }
        ready
    }

    /// Returns the driver's socket of a connection, unless the driver has closed it.
    pub(super) fn socket_of(&self, connection: usize) -> Option<RawFd> {
        self.connections[connection].socket
    }
}
