//! A TCP proxy that disturbs the traffic through it: delay, hold, black hole, refusal, cut, half-close, reset.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_linger;

use super::wait_for;

/// How long a change of the settings may go unnoticed.
const TICK: Duration = Duration::from_millis(5);

/// The number of bytes held per direction before the proxy stops reading.
const HELD: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    ToServer,
    ToClient,
}

/// The traffic so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stats {
    pub connections: u64,
    pub bytes_to_server: u64,
    pub bytes_to_client: u64,
    /// How often the client sent something after the server had, or for the first time on a connection.
    pub round_trips: u64,
    /// The number of reads that the client's bytes took. A message written in one piece takes one.
    pub bursts: u64,
}

/// A proxy that forwards a loopback port to `target` until it is dropped. Settings apply to open
/// connections as well as to new ones, and to everything that is read after the call. Orders (half-close,
/// reset, close) take effect within milliseconds.
pub struct Proxy {
    address: String,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    listening: AtomicBool,
    settings: Mutex<Settings>,
    connections: AtomicU64,
    bytes_to_server: AtomicU64,
    bytes_to_client: AtomicU64,
    round_trips: AtomicU64,
    bursts: AtomicU64,
    /// The value of `bytes_to_client` when the latest round trip began.
    before_last_response: AtomicU64,
    holding: AtomicBool,
    open: AtomicU64,
}

#[derive(Clone, Default)]
struct Settings {
    target: String,
    delay_to_server: Duration,
    delay_to_client: Duration,
    black_hole: bool,
    refuse: bool,
    /// The number of bytes that may still pass to clients before the
    /// connection that sends the last of them is cut.
    cut_after: Option<u64>,
    /// Whether that connection, instead of being cut, stays open and moves no more bytes.
    stall: bool,
    /// The direction of the latest hold, and the number of bytes that pass before it; `None` after a release.
    hold: Option<(Direction, u64)>,
    /// The text of the next request that is lost, or whose reply is.
    loss: Option<(Direction, &'static str)>,
    orders: Orders,
}

/// How often each order was given. A connection follows the orders that are given while it is open.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Orders {
    reset: u64,
    close: u64,
    hold: u64,
    half_close_to_server: u64,
    half_close_to_client: u64,
}

impl Proxy {
    pub fn start(target: &str) -> Proxy {
        Proxy::start_at("127.0.0.1:0", target)
    }

    /// Like [`start`](Proxy::start), at a given address of this machine.
    pub fn start_at(address: &str, target: &str) -> Proxy {
        let listener = TcpListener::bind(address).unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared::default());
        shared.settings().target = target.into();
        shared.listening.store(true, Ordering::Relaxed);
        let acceptor = thread::spawn({
            let shared = Arc::clone(&shared);
            move || accept(listener, address, &shared)
        });
        Proxy {
            address: address.to_string(),
            shared,
            acceptor: Some(acceptor),
        }
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Forwards new connections to another target.
    pub fn set_target(&self, target: &str) {
        self.shared.settings().target = target.into();
    }

    /// Delays every byte in one direction by this time. The rate is not limited.
    pub fn delay(&self, direction: Direction, time: Duration) {
        let mut settings = self.shared.settings();
        match direction {
            Direction::ToServer => settings.delay_to_server = time,
            Direction::ToClient => settings.delay_to_client = time,
        }
    }

    /// Keeps connections open and accepts new ones, but moves no bytes.
    pub fn black_hole(&self, on: bool) {
        self.shared.settings().black_hole = on;
    }

    /// Refuses new connections, like a port without a listener. Returns when the change has taken effect.
    pub fn refuse(&self, on: bool) {
        self.shared.settings().refuse = on;
        wait_for(
            "the proxy applies the change",
            Duration::from_secs(5),
            || (self.shared.listening.load(Ordering::Relaxed) != on).then_some(()),
        );
    }

    /// Lets this many more bytes pass to clients, over all connections together, then ends the connection that
    /// carried the last of them. Works once.
    pub fn cut_after(&self, bytes: u64) {
        let mut settings = self.shared.settings();
        settings.cut_after = Some(bytes);
        settings.stall = false;
    }

    /// Like [`cut_after`](Proxy::cut_after), but that connection stays open and moves no
    /// more bytes, as with a server that hangs.
    pub fn stall_after(&self, bytes: u64) {
        let mut settings = self.shared.settings();
        settings.cut_after = Some(bytes);
        settings.stall = true;
    }

    /// Reports whether a [`cut_after`](Proxy::cut_after) or
    /// [`stall_after`](Proxy::stall_after) has yet to take effect.
    pub fn is_armed(&self) -> bool {
        self.shared.settings().cut_after.is_some()
    }

    /// Lets this many more bytes pass in one direction of each open connection, and keeps the rest until
    /// [`release`](Proxy::release). New connections are not affected.
    pub fn hold_after(&self, direction: Direction, bytes: u64) {
        self.set_hold(Some((direction, bytes)));
    }

    /// Ends the next connection whose client sends `text`: in place of that request, or of the first bytes of its reply.
    pub fn lose(&self, direction: Direction, text: &'static str) {
        self.shared.settings().loss = Some((direction, text));
    }

    /// Reports whether the request of the latest [`lose`](Proxy::lose) has come.
    pub fn has_lost(&self) -> bool {
        self.shared.settings().loss.is_none()
    }

    /// Forwards the bytes that a hold has kept.
    pub fn release(&self) {
        self.set_hold(None);
    }

    fn set_hold(&self, hold: Option<(Direction, u64)>) {
        let mut settings = self.shared.settings();
        settings.hold = hold;
        settings.orders.hold += 1;
        self.shared.holding.store(false, Ordering::Relaxed);
    }

    /// Reports whether the latest hold has kept a byte.
    pub fn is_holding(&self) -> bool {
        self.shared.holding.load(Ordering::Relaxed)
    }

    /// Returns the number of connections that are open.
    pub fn open_connections(&self) -> u64 {
        self.shared.open.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes that servers had sent when the latest round trip began.
    pub fn bytes_before_last_response(&self) -> u64 {
        self.shared.before_last_response.load(Ordering::Relaxed)
    }

    /// Ends one direction of the open connections: its reader sees the end of the
    /// stream, and the other direction continues.
    pub fn half_close(&self, direction: Direction) {
        let orders = &mut self.shared.settings().orders;
        match direction {
            Direction::ToServer => orders.half_close_to_server += 1,
            Direction::ToClient => orders.half_close_to_client += 1,
        }
    }

    /// Resets (RST) the open connections on both sides.
    pub fn reset(&self) {
        self.shared.settings().orders.reset += 1;
    }

    /// Closes the open connections on both sides, without a reset.
    pub fn close(&self) {
        self.shared.settings().orders.close += 1;
    }

    pub fn stats(&self) -> Stats {
        Stats {
            connections: self.shared.connections.load(Ordering::Relaxed),
            bytes_to_server: self.shared.bytes_to_server.load(Ordering::Relaxed),
            bytes_to_client: self.shared.bytes_to_client.load(Ordering::Relaxed),
            round_trips: self.shared.round_trips.load(Ordering::Relaxed),
            bursts: self.shared.bursts.load(Ordering::Relaxed),
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(acceptor) = self.acceptor.take() {
            let _ = acceptor.join();
        }
    }
}

impl Shared {
    fn settings(&self) -> MutexGuard<'_, Settings> {
        self.settings.lock().unwrap()
    }

    fn stopping(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

fn accept(listener: TcpListener, address: SocketAddr, shared: &Arc<Shared>) {
    let mut listener = Some(listener);
    let mut connections: Vec<JoinHandle<()>> = Vec::new();
    while !shared.stopping() {
        if shared.settings().refuse {
            listener = None;
            shared.listening.store(false, Ordering::Relaxed);
            thread::sleep(TICK);
            continue;
        }
        let listener = match &listener {
            Some(listener) => listener,
            None => match TcpListener::bind(address) {
                Ok(bound) => listener.insert(bound),
                Err(_) => {
                    thread::sleep(TICK);
                    continue;
                }
            },
        };
        shared.listening.store(true, Ordering::Relaxed);
        let mut wanted = [PollFd::new(listener, PollFlags::IN)];
        if !matches!(poll(&mut wanted, Some(&timespec(TICK))), Ok(1..)) {
            continue;
        }
        let Ok((client, _)) = listener.accept() else {
            continue;
        };
        shared.connections.fetch_add(1, Ordering::Relaxed);
        shared.open.fetch_add(1, Ordering::Relaxed);
        connections.retain(|connection| !connection.is_finished());
        let shared = Arc::clone(shared);
        connections.push(thread::spawn(move || {
            // The proxy is there to break connections, so an error is expected here.
            let _ = Connection::open(client, &shared).and_then(|mut connection| connection.run());
            shared.open.fetch_sub(1, Ordering::Relaxed);
        }));
    }
    for connection in connections {
        let _ = connection.join();
    }
}

/// Both halves of one connection. One thread drives them, so that a reset can be sent: closing a socket that
/// another thread also holds sends nothing.
struct Connection<'a> {
    shared: &'a Shared,
    client: TcpStream,
    server: TcpStream,
    to_server: Flow,
    to_client: Flow,
    followed_orders: Orders,
    /// Whether the client's next bytes begin a round trip.
    turn: bool,
    /// Whether the server's next bytes end it.
    loses_reply: bool,
}

/// One direction: the data that was read and not yet written, each piece with the time when it is due.
#[derive(Default)]
struct Flow {
    held: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The source has ended. The end is forwarded once the queue is empty.
    ended: bool,
    closed: bool,
    /// The last write would have blocked.
    full: bool,
    /// The number of bytes that may pass before a hold.
    allowed: Option<u64>,
}

impl<'a> Connection<'a> {
    fn open(client: TcpStream, shared: &'a Shared) -> io::Result<Self> {
        let (target, followed_orders) = {
            let settings = shared.settings();
            (settings.target.clone(), settings.orders)
        };
        let target: SocketAddr = target.parse().map_err(io::Error::other)?;
        let server = TcpStream::connect_timeout(&target, Duration::from_secs(2))?;
        for stream in [&client, &server] {
            stream.set_nodelay(true)?;
            stream.set_nonblocking(true)?;
        }
        Ok(Connection {
            shared,
            client,
            server,
            to_server: Flow::default(),
            to_client: Flow::default(),
            followed_orders,
            turn: true,
            loses_reply: false,
        })
    }

    fn run(&mut self) -> io::Result<()> {
        while !(self.shared.stopping() || self.to_server.closed && self.to_client.closed) {
            if self.shared.settings().black_hole {
                thread::sleep(TICK);
            } else {
                self.wait()?;
            }
            // Settings that change during the wait apply to the data that ended it.
            let settings = self.shared.settings().clone();
            if self.follow_orders(&settings)? {
                return Ok(());
            }
            if settings.black_hole {
                continue;
            }
            self.read_client(settings.delay_to_server)?;
            self.read_server(settings.delay_to_client)?;
            if self.is_lost() {
                return Ok(());
            }
            self.to_server.write(&mut self.server, None)?;
            let cut = settings.cut_after;
            let written = self.to_client.write(&mut self.client, cut)?;
            if self.to_server.is_holding() || self.to_client.is_holding() {
                // Under the lock, so that an earlier hold is not taken for the latest.
                let latest = self.shared.settings();
                if latest.orders.hold == self.followed_orders.hold {
                    self.shared.holding.store(true, Ordering::Relaxed);
                }
            }
            if cut.is_some() && self.count_down(written) {
                return if settings.stall {
                    self.stall()
                } else {
                    self.cut()
                };
            }
        }
        Ok(())
    }

    /// Reports whether what has just been read is to be lost.
    fn is_lost(&mut self) -> bool {
        let has_text = |(_, text): &mut (Direction, &str)| {
            let mut pieces = self.to_server.held.iter();
            pieces.any(|(_, bytes)| String::from_utf8_lossy(bytes).contains(*text))
        };
        match self.shared.settings().loss.take_if(has_text) {
            Some((Direction::ToServer, _)) => return true,
            Some((Direction::ToClient, _)) => self.loses_reply = true,
            None => {}
        }
        self.loses_reply && !self.to_client.held.is_empty()
    }

    /// Follows new orders. Returns true if that ends the connection.
    fn follow_orders(&mut self, settings: &Settings) -> io::Result<bool> {
        let (new, old) = (settings.orders, self.followed_orders);
        self.followed_orders = new;
        if new.reset != old.reset {
            set_socket_linger(&self.client, Some(Duration::ZERO))?;
            set_socket_linger(&self.server, Some(Duration::ZERO))?;
            return Ok(true);
        }
        if new.hold != old.hold {
            let allowed = |wanted| {
                let (direction, bytes) = settings.hold?;
                (direction == wanted).then_some(bytes)
            };
            self.to_server.allowed = allowed(Direction::ToServer);
            self.to_client.allowed = allowed(Direction::ToClient);
        }
        if new.half_close_to_server != old.half_close_to_server {
            self.server.shutdown(Shutdown::Write)?;
            self.to_server.closed = true;
        }
        if new.half_close_to_client != old.half_close_to_client {
            self.client.shutdown(Shutdown::Write)?;
            self.to_client.closed = true;
        }
        Ok(new.close != old.close)
    }

    /// Waits until something can be read or written, or is due, or a tick has passed.
    fn wait(&self) -> io::Result<()> {
        let (mut client, mut server) = (PollFlags::empty(), PollFlags::empty());
        client.set(PollFlags::IN, self.to_server.wants());
        server.set(PollFlags::OUT, self.to_server.full);
        server.set(PollFlags::IN, self.to_client.wants());
        client.set(PollFlags::OUT, self.to_client.full);
        let now = Instant::now();
        let due = [&self.to_server, &self.to_client]
            .into_iter()
            .filter(|flow| !flow.full && !flow.is_holding())
            .filter_map(|flow| flow.held.front())
            .map(|(due, _)| due.saturating_duration_since(now))
            .min()
            .unwrap_or(TICK)
            .min(TICK);
        // A side with no events to wait for is left out: poll would report
        // its hang-up at once, again and again.
        let mut wanted: Vec<PollFd<'_>> = [(&self.client, client), (&self.server, server)]
            .into_iter()
            .filter(|(_, flags)| !flags.is_empty())
            .map(|(stream, flags)| PollFd::new(stream, flags))
            .collect();
        match poll(&mut wanted, Some(&timespec(due))) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn read_client(&mut self, delay: Duration) -> io::Result<()> {
        let read = self.to_server.read(&mut self.client, delay)?;
        // Nobody waits for PostgreSQL's Terminate, so a test could not know whether it has been counted yet.
        let is_terminate = |(_, bytes): &(Instant, Vec<u8>)| bytes == b"X\0\0\0\x04";
        if read > 0 && !self.to_server.held.back().is_some_and(is_terminate) {
            self.shared.bursts.fetch_add(1, Ordering::Relaxed);
            self.shared
                .bytes_to_server
                .fetch_add(read as u64, Ordering::Relaxed);
            if self.turn {
                self.turn = false;
                self.shared.round_trips.fetch_add(1, Ordering::Relaxed);
                let sent = self.shared.bytes_to_client.load(Ordering::Relaxed);
                let before = &self.shared.before_last_response;
                before.store(sent, Ordering::Relaxed);
            }
        }
        Ok(())
    }

    fn read_server(&mut self, delay: Duration) -> io::Result<()> {
        let read = self.to_client.read(&mut self.server, delay)?;
        if read > 0 {
            self.turn = true;
            self.shared
                .bytes_to_client
                .fetch_add(read as u64, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Subtracts written bytes from the number that may still pass. Returns true if none is left.
    fn count_down(&self, written: u64) -> bool {
        let cut_after = &mut self.shared.settings().cut_after;
        let left = cut_after.map_or(u64::MAX, |left| left.saturating_sub(written));
        *cut_after = (left > 0).then_some(left).filter(|left| *left != u64::MAX);
        left == 0
    }

    /// Ends the connection to the client in order: a close with unread bytes would reset it.
    fn cut(&mut self) -> io::Result<()> {
        self.server.shutdown(Shutdown::Both)?;
        self.client.shutdown(Shutdown::Write)?;
        self.drain(Instant::now() + Duration::from_secs(2))
    }

    /// Leaves the connection as it is until the client closes it.
    fn stall(&mut self) -> io::Result<()> {
        self.drain(Instant::now() + Duration::from_secs(60))
    }

    /// Reads and discards what the client sends, until it closes.
    fn drain(&mut self, end: Instant) -> io::Result<()> {
        let mut ignored = [0; 4096];
        while !self.shared.stopping() && Instant::now() < end {
            match self.client.read(&mut ignored) {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(TICK),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Flow {
    fn wants(&self) -> bool {
        !self.ended && self.bytes < HELD
    }

    fn is_holding(&self) -> bool {
        self.allowed == Some(0) && !self.held.is_empty()
    }

    /// Reads once, without blocking, and returns the number of bytes.
    fn read(&mut self, source: &mut TcpStream, delay: Duration) -> io::Result<usize> {
        if !self.wants() {
            return Ok(0);
        }
        let mut buffer = vec![0; 64 << 10];
        match source.read(&mut buffer) {
            Ok(0) => self.ended = true,
            Ok(read) => {
                buffer.truncate(read);
                self.bytes += read;
                self.held.push_back((Instant::now() + delay, buffer));
                return Ok(read);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(0)
    }

    /// Writes the data that is due, `limit` bytes at most, and returns the number of bytes.
    fn write(&mut self, sink: &mut TcpStream, limit: Option<u64>) -> io::Result<u64> {
        let mut left = limit
            .into_iter()
            .chain(self.allowed)
            .min()
            .unwrap_or(u64::MAX);
        let mut written = 0;
        self.full = false;
        if self.closed {
            // An order has closed this direction; data that still arrives for it is dropped.
            self.held.clear();
            self.bytes = 0;
            return Ok(0);
        }
        while let Some((due, bytes)) = self.held.front_mut() {
            if *due > Instant::now() || left == 0 {
                return Ok(written);
            }
            let count = bytes.len().min(usize::try_from(left).unwrap_or(usize::MAX));
            match sink.write(&bytes[..count]) {
                Ok(count) => {
                    bytes.drain(..count);
                    self.bytes -= count;
                    written += count as u64;
                    left -= count as u64;
                    self.allowed = self.allowed.map(|allowed| allowed - count as u64);
                    if bytes.is_empty() {
                        self.held.pop_front();
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.full = true;
                    return Ok(written);
                }
                Err(error) => return Err(error),
            }
        }
        if self.ended {
            sink.shutdown(Shutdown::Write)?;
            self.closed = true;
        }
        Ok(written)
    }
}

fn timespec(time: Duration) -> Timespec {
    Timespec::try_from(time).expect("a short time")
}
