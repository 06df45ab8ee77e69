//! A host whose node runs: it counts the users, gives them connections, and ends after the last one.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{fstat, ftruncate};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::{RecvFlags, Shutdown, recv, shutdown};

use crate::embedded::app::App;
use crate::embedded::host::bell;
use crate::embedded::host::message::{MAGIC, Message, NO_SOCKET, Settings, receive, send};
use crate::embedded::linux;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::lifecycle::daemon;
use crate::embedded::node::{Carrier, PRIVATE, SOCKET, is_socket, listen_in, name_after};
use crate::embedded::private::{Anchor, is_private, stop};
use crate::embedded::throwaway::remove_if_throwaway;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::LogLevel;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Raw;
use crate::node_store::durability::is_throwaway;
use crate::thread;

/// The interval between two checks that the directory is still there.
const TICK: Duration = Duration::from_millis(100);
/// The interval between two checks for a process that wants the directory, while the node lingers.
const LINGER_TICK: Duration = Duration::from_millis(2);
/// How long the rest of a message may take, or a process that has asked for a lingering node to join.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the node may take to finish its writes before it lingers. After that, it is stopped.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the answers to a process that has ended are received.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The most bytes of standard error that are kept.
const REPORT_LIMIT: i64 = 1 << 20;
/// The most characters of a logged message. The kernel takes a message of that size whole or not at all.
const LOG_LIMIT: usize = 2000;

/// The sockets of the users. Locked while a message is sent on one, which any thread may do.
pub(super) static USERS: Mutex<Vec<Raw>> = Mutex::new(Vec::new());

/// Sends a message to the loggers of all users. One that does not read, because it is stopped, misses it.
pub(super) fn tell_users(level: LogLevel, text: &str) {
    let message = Message::Log(level, text.chars().take(LOG_LIMIT).collect());
    for socket in USERS.lock().iter() {
        let _ = send(
            socket,
            &message,
            None,
            &Call::until(Deadline::after(Duration::ZERO)),
        );
    }
}

fn soon() -> Call<'static> {
    Call::until(Deadline::after(PEER_TIMEOUT))
}

/// A process that uses the node.
pub(super) struct User {
    id: u64,
    socket: Raw,
    /// Readable once the process has ended.
    process: Option<OwnedFd>,
    /// Its connections to the node. They end with it, even if a child that it has forked has copies, so that its
    /// transactions are rolled back.
    connections: Vec<OwnedFd>,
}

impl User {
    pub(super) fn new(socket: Raw, process: Option<OwnedFd>) -> User {
        User {
            // A user of an earlier host of the directory is not taken for one of this host.
            id: fastrand::u64(..),
            socket,
            process,
            connections: Vec::new(),
        }
    }

    fn stop_telling(&self) {
        let number = self.socket.as_fd().as_raw_fd();
        USERS
            .lock()
            .retain(|socket| socket.as_fd().as_raw_fd() != number);
    }
}

/// The name, inode, size and time of the last change of each file in a directory.
type Files = Vec<(OsString, u64, u64, i64, i64)>;

/// A node without users that is kept for the next one.
struct Linger {
    until: Instant,
    /// The files as the last user has left them.
    files: Files,
    /// `None` once it was rung, or the host listens again.
    bell: Option<OwnedFd>,
}

pub(super) struct Host {
    app: App,
    directory: PathBuf,
    settings: Settings,
    anchor: Anchor,
    marks: Option<Marks>,
    /// `None` while the node lingers: a socket would make a copy of the directory fail.
    listener: Option<OwnedFd>,
    /// When the socket was last seen in the directory.
    socket_seen: Instant,
    /// Connections that have not said yet what they want.
    newcomers: Vec<OwnedFd>,
    users: Vec<User>,
    /// The connections of clients that know no hosts, such as 0.1.0, and speak dqlite's protocol on the socket.
    relayed: Vec<OwnedFd>,
    carrier: Option<Carrier>,
    linger: Option<Linger>,
}

impl Host {
    pub(super) fn new(app: App, marks: Option<Marks>, settings: Settings) -> Result<Host> {
        let directory = app.directory().to_owned();
        Ok(Host {
            anchor: Anchor::open(&directory)?,
            listener: Some(listen(&directory)?),
            app,
            directory,
            settings,
            marks,
            socket_seen: Instant::now(),
            newcomers: Vec::new(),
            users: Vec::new(),
            relayed: Vec::new(),
            carrier: None,
            linger: None,
        })
    }

    /// Serves the process that has started the host, and all that follow. Ends the process.
    pub(super) fn serve(mut self, first: User) -> ! {
        first.stop_telling();
        let starter = first.id;
        let mut mark = Marks::open(&self.directory).filter(|marks| marks.set(Mark::Starter));
        self.welcome(first, true);
        loop {
            mark.take_if(|_| self.users.iter().all(|user| user.id != starter));
            if !self.anchor.is_in_place() {
                daemon::exit();
            }
            if self.users.is_empty() && self.relayed.is_empty() {
                self.linger_on();
            }
            if fstat(io::stderr()).is_ok_and(|report| report.st_size > REPORT_LIMIT) {
                let _ = ftruncate(io::stderr(), 0);
            }
            self.keep_socket();
            self.step();
        }
    }

    /// Makes the socket again if it was deleted, as by a program that cleans a temporary directory. That waits a
    /// little, because the whole directory may be about to go.
    fn keep_socket(&mut self) {
        if self.listener.is_none() || is_socket(&self.directory.join(SOCKET)) {
            self.socket_seen = Instant::now();
        } else if self.socket_seen.elapsed() >= PEER_TIMEOUT {
            self.socket_seen = Instant::now();
            match listen(&self.directory) {
                Ok(listener) => self.listener = Some(listener),
                Err(error) => log::warn!(target: "quorate", "{error}"),
            }
        }
    }

    /// Waits for something to happen, and handles it.
    fn step(&mut self) {
        let ready = self.wait();
        let is_ready = |fd: &dyn AsFd| ready.contains(&fd.as_fd().as_raw_fd());
        if let Some(linger) = &mut self.linger
            && let Some(_answered_when_dropped) = linger.bell.take_if(|bell| is_ready(bell))
        {
            return self.linger_on();
        }
        self.relayed.retain(|client| !is_ready(client));
        let mut leaving = Vec::new();
        for mut user in std::mem::take(&mut self.users) {
            user.connections.retain(|connection| !is_ready(connection));
            match is_ready(&user.socket) || user.process.as_ref().is_some_and(|end| is_ready(end)) {
                true => leaving.push(user),
                false => self.users.push(user),
            }
        }
        let (speaking, silent) = std::mem::take(&mut self.newcomers)
            .into_iter()
            .partition::<Vec<_>, _>(|newcomer| is_ready(newcomer));
        self.newcomers = silent;
        // Those who come are served before those who go, who may be the last otherwise.
        for newcomer in speaking {
            if let Err(error) = self.admit(newcomer) {
                log::debug!(target: "quorate", "a client of the node's process has failed: {error}");
            }
        }
        self.accept();
        while let Some(user) = leaving.pop() {
            let is_last = leaving.is_empty() && self.users.is_empty() && self.relayed.is_empty();
            self.dismiss(user, is_last);
        }
    }

    /// Returns the numbers of the descriptors that are ready, once there is one or a tick has passed.
    fn wait(&self) -> Vec<i32> {
        let readable = |fd| PollFd::from_borrowed_fd(fd, PollFlags::IN);
        // poll(2) reports a hang-up without being asked.
        let closed = |fd| PollFd::from_borrowed_fd(fd, PollFlags::empty());
        let bell = self.linger.iter().flat_map(|linger| &linger.bell);
        let sockets = self.listener.iter().chain(bell).chain(&self.newcomers);
        let mut all: Vec<_> = sockets.map(AsFd::as_fd).map(readable).collect();
        all.extend(self.relayed.iter().map(AsFd::as_fd).map(closed));
        for user in &self.users {
            all.push(readable(user.socket.as_fd()));
            all.extend(user.process.iter().map(AsFd::as_fd).map(readable));
            all.extend(user.connections.iter().map(AsFd::as_fd).map(closed));
        }
        let tick = if self.listener.is_some() {
            TICK
        } else {
            LINGER_TICK
        };
        if poll(&mut all, Timespec::try_from(tick).ok().as_ref()).is_err() {
            std::thread::sleep(LINGER_TICK);
        }
        let ready = all.iter().filter(|fd| !fd.revents().is_empty());
        ready.map(|fd| fd.as_fd().as_raw_fd()).collect()
    }

    fn accept(&mut self) {
        while let Some(listener) = &self.listener {
            match linux::accept(listener) {
                Ok(newcomer) => self.newcomers.push(newcomer),
                Err(Errno::AGAIN | Errno::INTR | Errno::CONNABORTED) => return,
                Err(errno) => {
                    log::warn!(target: "quorate", "cannot accept a client of the node: {errno}");
                    return std::thread::sleep(TICK);
                }
            }
        }
    }

    /// Does what a new connection asks for.
    fn admit(&mut self, socket: OwnedFd) -> Result<()> {
        let mut first = [0];
        if !matches!(
            recv(&socket, &mut first, RecvFlags::PEEK | RecvFlags::DONTWAIT),
            Ok((1, _))
        ) {
            return Ok(());
        }
        if first[0] != MAGIC[0] {
            return self.relay(socket);
        }
        match receive(&socket, &soon())? {
            (Message::Join(settings), process) => {
                let is_same = settings == self.settings;
                if self.linger.is_some() && !is_same {
                    // The user would have started a node with its own options, and does so next.
                    self.end_unused();
                }
                self.welcome(User::new(socket.into(), process), is_same);
                Ok(())
            }
            (Message::Connect(id), _) => {
                let Some(user) = self.users.iter_mut().find(|user| user.id == id) else {
                    return Ok(());
                };
                match self.app.dial() {
                    Ok(connection) => {
                        name_after(&connection, &socket);
                        send(
                            &socket,
                            &Message::Connected,
                            Some(connection.as_fd()),
                            &soon(),
                        )?;
                        user.connections.push(connection);
                        Ok(())
                    }
                    Err(error) => send(&socket, &Message::of_error(&error), None, &soon()),
                }
            }
            (Message::Pages, _) => match self.app.pages() {
                Some(file) => send(&socket, &Message::Connected, Some(file.as_fd()), &soon()),
                None => Ok(()),
            },
            (other, _) => Err(other.into_error()),
        }
    }

    fn relay(&mut self, client: OwnedFd) -> Result<()> {
        let copy = client.try_clone();
        let copy = copy.map_err(|error| Error::new(ErrorKind::Node, error.to_string()))?;
        let carrier = match &self.carrier {
            Some(carrier) => carrier,
            None => self.carrier.insert(Carrier::start()?),
        };
        carrier.carry(client, self.app.dial()?)?;
        self.relayed.push(copy);
        self.linger = None;
        Ok(())
    }

    fn welcome(&mut self, user: User, has_same_settings: bool) {
        let welcome = Message::Welcome {
            user: user.id,
            process: std::process::id().into(),
            address: self.app.address().to_owned(),
            has_same_settings,
        };
        if send(&user.socket, &welcome, Some(io::stderr().as_fd()), &soon()).is_ok() {
            USERS.lock().push(user.socket.clone());
            self.users.push(user);
            self.linger = None;
        }
    }

    /// Ends the use of a process that has said so, or has ended.
    fn dismiss(&mut self, user: User, is_last: bool) {
        let said = receive(&user.socket, &Call::until(Deadline::after(Duration::ZERO)));
        let Ok((Message::Leave(linger), _)) = said else {
            user.stop_telling();
            return user.connections.into_iter().for_each(end_connection);
        };
        if is_last {
            self.close_socket();
        }
        let is_idle = user.connections.is_empty();
        if !is_last || is_idle && self.begin_to_linger(Duration::from_millis(linger)) {
            user.stop_telling();
            // A process that has ended needs no answer.
            let _ = send(&user.socket, &Message::Left(false), None, &soon());
            return;
        }
        // A stop would only tidy files that are about to be removed.
        let is_spent = is_throwaway(&self.directory) && self.app.address().starts_with(PRIVATE);
        let answer = match (!is_spent && self.anchor.is_in_place()).then(|| stop(&self.app)) {
            Some(Err(error)) => Message::of_error(&error),
            _ => Message::Left(true),
        };
        user.stop_telling();
        let _ = send(&user.socket, &answer, None, &soon());
        daemon::exit()
    }

    fn close_socket(&mut self) {
        if self.listener.take().is_some() && self.anchor.is_in_place() {
            // If it stays, the next node removes it.
            let _ = fs::remove_file(self.directory.join(SOCKET));
        }
        self.newcomers.clear();
    }

    /// Keeps the node for `time`, once it has finished its writes. Returns false if it has to be stopped instead.
    fn begin_to_linger(&mut self, time: Duration) -> bool {
        if time.is_zero() || self.marks.is_none() {
            return false;
        }
        let linger = |(until, files)| Linger {
            until,
            files,
            bell: bell::install(&self.directory),
        };
        let files = self.settled_files();
        self.linger = Instant::now().checked_add(time).zip(files).map(linger);
        self.linger.is_some()
    }

    /// Waits until the node has finished its writes, and returns its files then.
    fn settled_files(&self) -> Option<Files> {
        // Other nodes and clients may write to a node with an address at any time.
        if !is_private(self.app.address()) {
            return None;
        }
        let start = Instant::now();
        let mut before = daemon::work_of_other_threads();
        loop {
            let files = files(&self.directory);
            let now = daemon::work_of_other_threads();
            if now.is_some() && now == before {
                return files.ok();
            }
            if start.elapsed() >= SETTLE_TIMEOUT {
                return None;
            }
            if now.is_none() {
                std::thread::sleep(Duration::from_micros(200));
            }
            before = now;
        }
    }

    /// Ends the process, unless the node lingers. Listens again if a process wants to use it.
    fn linger_on(&mut self) {
        let (Some(linger), Some(marks)) = (&mut self.linger, &self.marks) else {
            // The last user has ended without closing the directory. Its files stay as if the node had run there.
            remove_if_throwaway(&self.directory);
            self.exit_idle(self.settled_files().as_ref());
        };
        if Instant::now() >= linger.until || marks.is_set(Mark::WantsDirectory) {
            self.end_unused();
        }
        if self.listener.is_some() || !marks.is_set(Mark::WantsNode) {
            return;
        }
        // The files may have been replaced by a backup, for example.
        if !files(&self.directory).is_ok_and(|files| files == linger.files) {
            daemon::exit();
        }
        linger.until = linger.until.max(Instant::now() + PEER_TIMEOUT);
        match listen(&self.directory) {
            Ok(listener) => (self.listener, linger.bell) = (Some(listener), None),
            // The next host reports the error.
            Err(_) => daemon::exit(),
        }
    }

    /// Ends the process of a node that lingers. Stopping the node would rename files, which may be being copied.
    fn end_unused(&mut self) -> ! {
        self.close_socket();
        self.exit_idle(self.linger.as_ref().map(|linger| &linger.files))
    }

    /// Ends the process without stopping the node, which is idle if its files are still the `settled` ones.
    fn exit_idle(&self, settled: Option<&Files>) -> ! {
        // A node with another address writes by AIO, while all its threads sleep. Its next start frees the space.
        #[cfg(target_os = "linux")]
        if self.app.address().starts_with(PRIVATE)
            && settled.is_some()
            && files(&self.directory).ok().as_ref() == settled
        {
            let _ = crate::embedded::host::reserve::release(&self.directory);
        }
        daemon::exit()
    }
}

/// Ends the connection of a process that has ended, after the answers that the node still sends. 1.18.6 never releases
/// the lock of a transaction whose rows it cannot send.
fn end_connection(connection: OwnedFd) {
    // This fails if the node has closed the connection.
    let _ = shutdown(&connection, Shutdown::Write);
    let mut connection = Raw::from(connection);
    let drain = move || {
        let call = Call::until(Deadline::after(DRAIN_TIMEOUT));
        let mut buffer = vec![0; 64 * 1024];
        while call.wait_fd(connection.as_fd(), PollFlags::IN).is_ok()
            && connection.read(&mut buffer).is_ok_and(|count| count > 0)
        {}
    };
    // If no thread can be started, the connection is closed immediately.
    let _ = thread::start("quorate-parting", drain);
}

fn listen(directory: &Path) -> Result<OwnedFd> {
    let listening = listen_in(directory).and_then(|listener| {
        ioctl_fionbio(&listener, true)?;
        Ok(listener)
    });
    listening.map_err(|error| {
        let message = format!("{NO_SOCKET} {}: {error}", directory.display());
        Error::new(ErrorKind::Node, message).with_source(error)
    })
}

fn files(directory: &Path) -> io::Result<Files> {
    let describe = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        let file = entry.metadata()?;
        Ok((
            entry.file_name(),
            file.ino(),
            file.len(),
            file.ctime(),
            file.ctime_nsec(),
        ))
    };
    let mut files = fs::read_dir(directory)?
        .map(describe)
        .collect::<io::Result<Files>>()?;
    files.sort_unstable();
    Ok(files)
}
