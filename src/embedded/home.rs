//! Databases in a directory, `dqlite:///directory/database`. One node serves all pools that name the directory.
//!
//! The first process that opens the directory starts a [host](crate::embedded::host) for the node. If it cannot, it runs
//! the node itself, and lets other processes of the machine connect through a socket in the directory. A lock marks
//! the process that runs the node; the kernel releases it when the process ends. If the node is gone, a process that
//! still uses the directory starts it again.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};

use crate::config::{Config, Consistency, NodeOptions, NodeProcess};
use crate::dqlite::backend::{DqliteBackend, LocalNode};
use crate::embedded::app::files::{has_node, store_path};
use crate::embedded::host::{self, Link};
use crate::embedded::node::directory::tls_record;
use crate::embedded::node::reader::SharedPages;
use crate::embedded::node::{Directory, is_sqlite_file};
use crate::embedded::port;
use crate::embedded::private::{Anchor, is_private, name_in_errors, stop};
use crate::embedded::runner::{self, Runner, limits};
use crate::embedded::thread::start_thread;
use crate::embedded::throwaway::Throwaway;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, closed};
use crate::net::deadline::Deadline;
use crate::net::dial::Shortcut;
use crate::net::socket::{NodeWatch, Socket};
use crate::net::tls::TlsMode;
use crate::net::waker::Waker;
use crate::node_store::{NodeInfo, NodeStore, YamlNodeStore};
use crate::pool::cluster::Cluster;
use crate::process::{Own, PerProcess};
use crate::thread;

/// The interval between two checks on a node that is being started or stopped.
const PAUSE: Duration = Duration::from_millis(10);
/// How long dropping a pool waits for the node to end. After that, the node ends without it.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a process opens a directory again soon after closing it, before it is taken to connect for each request.
const REOPENINGS: u32 = 2;
/// The least time between two starts of a node that no call waits for.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);
/// How long the restart of a node is left to the processes that have the options with which it ran.
const PRECEDENCE: Duration = Duration::from_millis(300);

/// The directories that this process has used, by their paths.
static HOMES: PerProcess<Mutex<HashMap<PathBuf, Arc<Home>>>> = PerProcess::new();

/// A directory that pools of this process use.
struct Home {
    path: PathBuf,
    /// Locked while the node starts or stops.
    state: Mutex<State>,
    is_starting: AtomicBool,
    /// Those of its users.
    replicas: Mutex<Vec<Weak<SharedPages>>>,
}

#[derive(Default)]
struct State {
    users: usize,
    /// `None` without users, and while the node is gone.
    runner: Option<Runner>,
    /// The address of the node, and its files, while there are users.
    node: Option<(Arc<str>, Arc<Anchor>)>,
    /// The reason why this process could not start the node again.
    failure: Option<Error>,
    /// Whether the node of a cluster ran with options that this process has not given, such as its certificates.
    lacks_options: bool,
    /// The options with which the node runs, if they are known.
    node_options: Option<NodeOptions>,
    /// Whether the port of the running node was checked for a user that asks for TLS.
    is_port_checked: bool,
    /// When the last user has left, and how often the next one came within `node_linger`.
    left: Option<Instant>,
    reopenings: u32,
}

/// One user of the node, a pool or a client. The node ends with its last user.
struct DirectoryUser {
    home: Own<Option<Arc<Home>>>,
    address: Arc<str>,
    anchor: Arc<Anchor>,
    linger: Duration,
    throwaway: Own<Option<Arc<Throwaway>>>,
}

/// Returns the backend for a configuration. If that names a directory, its node runs for as long as the backend lives.
pub(crate) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<DqliteBackend> {
    check_tls_is_on(config)?;
    check_staleness(config)?;
    // Each step is a function with a small frame, since the thread of the program may have only 64 KiB of stack.
    match (&config.dqlite.throwaway, &config.dqlite.directory) {
        (Some(name), _) => {
            let throwaway = Throwaway::named(name)?;
            let config = of_throwaway(config, &throwaway);
            let mut user = DirectoryUser::enter(&config, throwaway.path())?;
            *user.throwaway = Some(throwaway);
            let client = user.client(&config)?;
            with_user(&client, cluster, user)
        }
        (None, Some(directory)) => {
            let user = DirectoryUser::enter(config, Path::new(directory))?;
            let client = user.client(config)?;
            with_user(&client, cluster, user)
        }
        (None, None) => DqliteBackend::new(config, cluster),
    }
}

/// Returns the configuration of an ordinary directory, which is not opened again.
#[inline(never)]
fn of_throwaway(config: &Config, throwaway: &Throwaway) -> Box<Config> {
    let mut config = Box::new(config.clone());
    config.dqlite.throwaway = None;
    config.dqlite.directory = Some(throwaway.path().to_string_lossy().into_owned());
    config.dqlite.linger = Duration::ZERO;
    config
}

#[inline(never)]
fn with_user(client: &Config, cluster: Arc<Cluster>, user: DirectoryUser) -> Result<DqliteBackend> {
    DqliteBackend::new(client, cluster).map(|backend| backend.with_local_node(Box::new(user)))
}

impl DirectoryUser {
    /// Opens the directory that the configuration names. Blocks until its node accepts connections.
    fn enter(config: &Config, directory: &Path) -> Result<DirectoryUser> {
        // Only an existing directory has a canonical path, which is the same for all its users.
        let path = Directory::make(directory)?;
        let home = {
            let mut homes = HOMES.get().lock();
            let home = homes.entry(path.clone()).or_insert_with(|| {
                Arc::new(Home {
                    path,
                    state: Mutex::default(),
                    is_starting: AtomicBool::new(false),
                    replicas: Mutex::default(),
                })
            });
            Arc::clone(home)
        };
        // A node that lingers would keep the port from the node of another directory.
        let has_port = (config.dqlite.node.for_node()).any(|(name, _)| name == "monitor");
        let linger = match has_port {
            true => Duration::ZERO,
            false => config.dqlite.linger,
        };
        let mut state = home.state.lock();
        if state
            .node
            .as_ref()
            .is_some_and(|(_, anchor)| !anchor.is_in_place())
        {
            // The users so far keep their anchor, by which their calls fail.
            if let Err(error) = state.release(Duration::ZERO) {
                config.logger.debug(format_args!(
                    "cannot stop the node of a removed directory: {error}"
                ));
            }
        }
        if state
            .left
            .take()
            .is_some_and(|left| left.elapsed() < linger)
        {
            state.reopenings = state.reopenings.saturating_add(1);
        }
        let (address, anchor) = match (&state.runner, &state.node) {
            (Some(Runner::Here(_)), _) if config.dqlite.process == NodeProcess::Separate => {
                return Err(Error::new(
                    ErrorKind::Config,
                    "node_process is `separate`, and the node of the directory already runs in this process: give the \
                     option to all pools and clients that use the directory",
                ));
            }
            (Some(Runner::Here(_)), Some(node)) => node.clone(),
            (Some(Runner::Host(link)), Some(node)) if !link.has_ended() => node.clone(),
            _ => (home.find_node(&mut state, config)).inspect_err(|error| {
                name_in_errors(error.node().unwrap_or_default(), &home.path)
            })?,
        };
        name_in_errors(&address, &home.path);
        state.users += 1;
        let is_applied = state.node_options.as_ref() == Some(&config.dqlite.node);
        let checks_port = config.tls.mode() != TlsMode::Disable && !state.is_port_checked;
        drop(state);
        if let Some(option) = config.dqlite.node.any().filter(|_| !is_applied) {
            config.logger.warn(format_args!(
                "the node of {} already runs, with another connection string: options of the node, such as {option}, \
                 take effect only when it starts",
                home.path.display()
            ));
        }
        let user = DirectoryUser {
            home: Own::new(Some(Arc::clone(&home))),
            address,
            anchor,
            linger,
            throwaway: Own::new(None),
        };
        check_address(config, &user.address)?;
        if checks_port {
            port::check_has_tls(config, &user.address)?;
            home.state.lock().is_port_checked = true;
        }
        Ok(user)
    }

    /// Returns the configuration with which a client reaches the cluster of the node.
    #[inline(never)]
    fn client(&self, config: &Config) -> Result<Box<Config>> {
        let mut client = Box::new(config.clone());
        let Some(home) = self.home.as_ref() else {
            return Err(closed());
        };
        if client.dqlite.store.is_none() {
            client.set_store(Members {
                file: YamlNodeStore::open(store_path(&home.path))?,
                own: Arc::clone(&self.address),
                anchor: Arc::clone(&self.anchor),
            });
        }
        // The other nodes of a cluster ask for a certificate. Only the owner of the directory says which files to read.
        if client.tls.mode() == TlsMode::Disable
            && client.dial.is_none()
            && !is_private(&self.address)
            && self.anchor.is_own()
            && let Some(recorded) = tls_record::options(&home.path)?
        {
            match recorded.build() {
                Ok(_) => client.tls = recorded,
                Err(error) => config.logger.warn(format_args!(
                    "only the node of {} can be reached, not the other nodes of its cluster: {error}",
                    home.path.display()
                )),
            }
        }
        let (own, anchor) = (Arc::clone(home), Arc::clone(&self.anchor));
        let pages = move |call: &Call<'_>| anchor.is_in_place().then(|| own.pages(call))?;
        let replica = SharedPages::replica(Arc::clone(&self.address), pages);
        let mut replicas = home.replicas.lock();
        replicas.retain(|one| one.strong_count() > 0);
        replicas.push(Arc::downgrade(&replica));
        client.replica = Some(replica);
        let (home, anchor, config) = (Arc::clone(home), Arc::clone(&self.anchor), config.clone());
        client.shortcut = Some(Shortcut {
            address: Arc::clone(&self.address),
            dial: Arc::new(move |call| home.dial(&config, &anchor, call)),
        });
        Ok(client)
    }
}

impl LocalNode for DirectoryUser {
    /// Stops using the node. If it has no other user, the node ends, even if the deadline passes first.
    fn leave(&mut self, deadline: Deadline) -> Result<()> {
        if !self.home.is_ours() {
            return Ok(());
        }
        let Some(home) = self.home.take() else {
            return Ok(());
        };
        // Dropped last: the last user removes the directory after the node has ended.
        let throwaway = self.throwaway.take();
        if throwaway
            .as_ref()
            .is_some_and(|directory| Arc::strong_count(directory) == 1)
        {
            HOMES.get().lock().remove(&home.path);
        }
        // Usually the node has other users, and there is nothing to wait for.
        if let Some(mut state) = home.state.try_lock()
            && state.users > 1
        {
            state.users -= 1;
            return Ok(());
        }
        let (sender, left) = mpsc::channel();
        let (own, linger) = (Arc::clone(&home), self.linger);
        // The receiver is gone if the deadline has passed.
        let leave = move || drop(sender.send(own.leave(linger)));
        if thread::start("quorate-leave", leave).is_err() {
            return home.leave(linger);
        }
        let answer = match deadline.remaining() {
            Some(left_time) => left.recv_timeout(left_time).ok(),
            None => left.recv().ok(),
        };
        answer.unwrap_or_else(|| {
            Err(Error::new(
                ErrorKind::Timeout,
                format!(
                    "the node in {} is still stopping, and continues to stop in the background",
                    home.path.display()
                ),
            ))
        })
    }
}

impl Drop for DirectoryUser {
    fn drop(&mut self) {
        if let Err(error) = self.leave(Deadline::after(DROP_TIMEOUT)) {
            log::debug!(target: "quorate", "{error}");
        }
    }
}

impl State {
    /// Ends this process's use of the node.
    fn release(&mut self, linger: Duration) -> Result<()> {
        (self.node, self.failure) = (None, None);
        match self.runner.take() {
            Some(Runner::Here(app)) => stop(&app),
            Some(Runner::Host(link)) => link.leave(linger),
            Some(Runner::Other) | None => Ok(()),
        }
    }
}

impl Home {
    /// Starts the node, or finds the process that runs it. Returns the address of the node, and its files.
    fn find_node(
        self: &Arc<Self>,
        state: &mut State,
        config: &Config,
    ) -> Result<(Arc<str>, Arc<Anchor>)> {
        state.runner = None;
        let found = runner::find(&self.path, config)?;
        let anchor = match state.node.take() {
            Some((_, anchor)) if anchor.is_in_place() => anchor,
            _ => Arc::new(Anchor::open(&self.path)?),
        };
        if let Runner::Host(link) = &found.runner {
            let (home, own, since) = (Arc::clone(self), config.clone(), Instant::now());
            link.listen(config.logger.clone(), move || home.on_end(own, since))?;
        }
        state.lacks_options = !found.has_same_settings && !is_private(&found.address);
        state.node_options = found.has_same_settings.then(|| config.dqlite.node.clone());
        state.is_port_checked = found.is_own && config.tls.mode() != TlsMode::Disable;
        state.runner = Some(found.runner);
        Ok(state.node.insert((found.address.into(), anchor)).clone())
    }

    /// Starts the node again after the end of the host that has run it since `since`. A cluster needs it even if no
    /// call does.
    fn on_end(self: Arc<Self>, config: Config, since: Instant) {
        let replicas = self.replicas.lock().clone();
        for replica in replicas.iter().filter_map(Weak::upgrade) {
            replica.free_if_dead(&Call::until(Deadline::after(RESTART_INTERVAL)));
        }
        std::thread::sleep(RESTART_INTERVAL.saturating_sub(since.elapsed()));
        if let Err(error) = self.take_over(&config) {
            config.logger.warn(format_args!("{error}"));
        }
    }

    /// Connects to the node, wherever it runs, and starts it if it does not run.
    fn dial(
        self: &Arc<Self>,
        config: &Config,
        anchor: &Arc<Anchor>,
        call: &Call<'_>,
    ) -> Result<Socket> {
        let waker = Waker::current();
        let watched = |socket, host| {
            let anchor = Arc::clone(anchor);
            let directory = self.path.clone();
            Ok(Socket::new(socket)?.with_watch(Box::new(Watch {
                directory,
                anchor,
                host,
            })))
        };
        loop {
            if !anchor.is_in_place() {
                return Err(removed(&self.path));
            }
            // A thread that holds the lock for long is starting or stopping the node.
            if let Some(mut state) = self.state.try_lock() {
                if let Some(error) = state.failure.take() {
                    // The next attempt may succeed.
                    return Err(
                        Error::new(ErrorKind::Connect, error.to_string()).with_source(error)
                    );
                }
                if state.users == 0 {
                    return Err(closed());
                }
                match &state.runner {
                    Some(Runner::Here(app)) => {
                        return watched(app.dial().map_err(limits::explain)?, None);
                    }
                    Some(Runner::Host(link)) => {
                        let link = Arc::clone(link);
                        drop(state);
                        match link.connect(&self.path, call) {
                            Ok(socket) => return watched(socket, Some(link)),
                            Err(_) if link.end(call).is_some() => self.take_over(config)?,
                            Err(error) => return Err(limits::explain(error)),
                        }
                    }
                    Some(Runner::Other) | None => {
                        let is_there = state.runner.is_some();
                        drop(state);
                        match is_there.then(|| runner::dial_other(&self.path)) {
                            Some(Ok(socket)) => return watched(socket, None),
                            _ => self.take_over(config)?,
                        }
                    }
                }
            }
            let pause = call.at_most(Deadline::after(PAUSE));
            while pause.wait(&waker).is_ok() {}
            call.check()?;
        }
    }

    /// Returns the file with the pages of the node, unless another program runs that.
    fn pages(&self, call: &Call<'_>) -> Option<OwnedFd> {
        match self.state.try_lock()?.runner.as_ref()? {
            Runner::Here(app) => return app.pages(),
            Runner::Other => return None,
            Runner::Host(_) => {}
        }
        host::pages(&self.path, call)
    }

    /// Starts the node on a thread of its own, because reading its log may take longer than the call has time.
    fn take_over(self: &Arc<Self>, config: &Config) -> Result<()> {
        if self.is_starting.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let (home, config) = (Arc::clone(self), config.clone());
        let start = move || {
            if home.state.lock().lacks_options {
                std::thread::sleep(PRECEDENCE);
            }
            let mut state = home.state.lock();
            let is_gone = match &state.runner {
                Some(Runner::Here(_)) => false,
                Some(Runner::Host(link)) => link.has_ended(),
                Some(Runner::Other) | None => true,
            };
            let has_files = state
                .node
                .as_ref()
                .is_some_and(|(_, anchor)| anchor.is_in_place());
            if state.users > 0 && is_gone && has_files {
                state.failure = home.find_node(&mut state, &config).err();
                if let Some(error) = &state.failure {
                    config
                        .logger
                        .warn(format_args!("cannot start the node again: {error}"));
                }
            }
            home.is_starting.store(false, Ordering::Release);
        };
        start_thread("quorate-takeover", "that starts the node", start)
            .map(drop)
            .inspect_err(|_| self.is_starting.store(false, Ordering::Release))
    }

    fn leave(&self, linger: Duration) -> Result<()> {
        let mut state = self.state.lock();
        state.users = state.users.saturating_sub(1);
        if state.users > 0 {
            return Ok(());
        }
        let lingers = state.reopenings >= REOPENINGS;
        let released = state.release(if lingers { linger } else { Duration::ZERO });
        state.left = Some(Instant::now());
        released
    }
}

/// What a connection to the node of a directory knows of it.
struct Watch {
    directory: PathBuf,
    anchor: Arc<Anchor>,
    host: Option<Arc<Link>>,
}

impl NodeWatch for Watch {
    fn check_files(&self) -> Result<()> {
        match self.anchor.is_deleted() {
            true => Err(removed(&self.directory)),
            false => Ok(()),
        }
    }

    fn explain(&self, error: Error, statement: &str, call: &Call<'_>) -> Error {
        if !self.anchor.is_in_place() {
            return removed(&self.directory);
        }
        let Some((end, is_crash)) = self.host.as_ref().and_then(|host| host.end(call)) else {
            return limits::explain(error);
        };
        let mut message = match statement {
            "" => format!("the node's process has {end}, and is being restarted"),
            _ => format!("the node's process has {end} during {statement}, and is being restarted"),
        };
        message.extend(self.host.as_ref().map(|host| host.backtrace()));
        // A statement that has crashed the node would do so again, so its error is not of a kind that is retried.
        match is_crash && !statement.is_empty() {
            true => Error::new(ErrorKind::Node, message).with_suspect_text(true),
            false => Error::new(ErrorKind::Disconnected, message),
        }
    }
}

fn removed(directory: &Path) -> Error {
    Error::new(
        ErrorKind::Node,
        format!(
            "the directory {} was removed or replaced while it was open: open it again",
            directory.display()
        ),
    )
}

/// The list of nodes in a directory. Only the owner of the directory writes it, and only while it is the same one.
struct Members {
    file: YamlNodeStore,
    own: Arc<str>,
    anchor: Arc<Anchor>,
}

impl NodeStore for Members {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        match self.anchor.is_in_place() {
            true => self.file.get(),
            // A dial of this address says what has happened.
            false => Ok(vec![NodeInfo::voter(0, &*self.own)]),
        }
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        self.file.set(nodes)
    }

    fn is_refreshed(&self) -> bool {
        self.anchor.is_own() && self.anchor.is_in_place()
    }
}

/// Fails if the connection string of a pool is the path of an SQLite file, whose tables the pool would not show. If the
/// directory has a node already, the database may be in use beside that file, and only a warning is logged.
pub(crate) fn check_not_sqlite_file(config: &Config) -> Result<()> {
    let Some(directory) = config.dqlite.directory.as_deref().map(Path::new) else {
        return Ok(());
    };
    let file = directory.join(&config.name);
    if !is_sqlite_file(&file) {
        return Ok(());
    }
    let message = format!(
        "{0} is an SQLite file, which dqlite does not read: it keeps its databases in a log in the directory. To copy \
         the file into a database, run `quorate restore {0} dqlite:///new/directory/{1}`",
        file.display(),
        config.name
    );
    if has_node(directory)? {
        config.logger.warn(format_args!("{message}"));
        return Ok(());
    }
    Err(Error::new(ErrorKind::Config, message))
}

/// Fails if the program has given certificates, and the network would carry plain text because it has named no `sslmode`.
fn check_tls_is_on(config: &Config) -> Result<()> {
    let Some(option) = config.tls.option_without_mode() else {
        return Ok(());
    };
    let has_port = config.dqlite.address.is_some();
    let is_plain = match &config.dqlite.directory {
        Some(directory) => has_port && tls_record::options(Path::new(directory))?.is_none(),
        None => has_port || config.dqlite.throwaway.is_none(),
    };
    match is_plain {
        true => Err(Error::new(
            ErrorKind::Config,
            format!(
                "{option} has no effect, since dqlite uses plain text unless sslmode is set: set it to `verify-ca` or \
                 `verify-full`, or to `disable` if you want plain text"
            ),
        )),
        false => Ok(()),
    }
}

/// Fails if `max_staleness` could have no effect, or contradicts `consistency`.
fn check_staleness(config: &Config) -> Result<()> {
    let dqlite = &config.dqlite;
    let is_member =
        dqlite.directory.is_some() || dqlite.throwaway.is_some() || config.replica.is_some();
    let fault = match dqlite.max_staleness {
        Some(_) if !is_member => {
            "max_staleness needs a replica on this machine: open the directory of a node, as in \
             dqlite:///var/lib/app/main, or omit the option"
        }
        Some(_) if config.pool.consistency == Consistency::Linearizable => {
            "max_staleness allows stale reads, and consistency=linearizable rules them out: omit one of the two"
        }
        _ => return Ok(()),
    };
    Err(Error::new(ErrorKind::Config, fault))
}

/// Fails if the node already runs, at an address other than the requested one.
fn check_address(config: &Config, address: &str) -> Result<()> {
    match &config.dqlite.address {
        Some(wanted) if wanted != address => Err(Error::new(
            ErrorKind::Config,
            format!(
                "the node of the directory already runs at {address}, not at {wanted}: omit the option address, or \
                 first close the pools and clients that use the directory"
            ),
        )),
        _ => Ok(()),
    }
}
