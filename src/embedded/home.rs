//! Databases in a directory, `dqlite:///directory/database`. One node serves all pools that name the directory.
//!
//! The first process that opens the directory runs the node for all its pools, and lets other processes of the
//! machine connect through a socket in the directory. A lock marks the process that runs the node; the kernel
//! releases it when the process ends. If the node is gone, the next call of a process that still uses the directory
//! starts it again.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::dqlite::backend::{DqliteBackend, LocalNode};
use crate::embedded::app::files::{has_node, recorded_address, store_path};
use crate::embedded::app::{App, AppBuilder};
use crate::embedded::node::{Directory, dial_shared, is_sqlite_file, may_pass_leadership};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, closed};
use crate::net::deadline::Deadline;
use crate::net::dial::Shortcut;
use crate::net::waker::Waker;
use crate::node_store::{NodeStore, YamlNodeStore};
use crate::pool::cluster::Cluster;
use crate::process::{Own, PerProcess};
use crate::thread;

/// How long to wait for a node that another process is just starting.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between two checks on a node that is being started or stopped.
const PAUSE: Duration = Duration::from_millis(10);
/// How long the last user of a node waits for the node's duties to be handed over before it is closed.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long dropping a pool waits for the node to end. After that, the node ends without it.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

/// The directories that this process has used, by their paths.
static HOMES: PerProcess<Mutex<HashMap<PathBuf, Arc<Home>>>> = PerProcess::new();

/// A directory that pools of this process use.
struct Home {
    path: PathBuf,
    /// Locked while the node starts or stops.
    state: Mutex<State>,
    is_starting: AtomicBool,
}

#[derive(Default)]
struct State {
    users: usize,
    /// The node, if this process runs it.
    app: Option<App>,
    /// The reason why this process could not take the node over.
    failure: Option<Error>,
}

/// One user of the node, a pool or a client. The node ends with its last user.
struct DirectoryUser {
    home: Own<Option<Arc<Home>>>,
    address: Arc<str>,
}

/// Returns the backend for a configuration. If that names a directory, its node runs for as long as the backend lives.
pub(crate) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<DqliteBackend> {
    let Some(directory) = &config.dqlite.directory else {
        return DqliteBackend::new(config, cluster);
    };
    let user = DirectoryUser::enter(config, directory)?;
    let backend = DqliteBackend::new(&user.client(config)?, cluster)?;
    Ok(backend.with_local_node(Box::new(user)))
}

impl DirectoryUser {
    /// Opens the directory that the configuration names. Blocks until its node accepts connections.
    fn enter(config: &Config, directory: &str) -> Result<DirectoryUser> {
        // Only an existing directory has a canonical path, which is the same for all its users.
        let path = Directory::make(Path::new(directory))?;
        let home = {
            let mut homes = HOMES.get().lock();
            let home = homes.entry(path.clone()).or_insert_with(|| {
                Arc::new(Home {
                    path,
                    state: Mutex::default(),
                    is_starting: AtomicBool::new(false),
                })
            });
            Arc::clone(home)
        };
        let mut state = home.state.lock();
        let address = match &state.app {
            Some(app) => app.address().to_owned(),
            None => home.find_node(&mut state, config)?,
        };
        check_address(config, &address)?;
        state.users += 1;
        drop(state);
        Ok(DirectoryUser {
            home: Own::new(Some(home)),
            address: address.into(),
        })
    }

    /// Returns the configuration with which a client reaches the cluster of the node.
    fn client(&self, config: &Config) -> Result<Config> {
        let mut client = config.clone();
        let Some(home) = self.home.as_ref() else {
            return Err(closed());
        };
        if client.dqlite.store.is_none() {
            client.set_store(YamlNodeStore::open(store_path(&home.path))?);
        }
        let (home, config) = (Arc::clone(home), config.clone());
        client.shortcut = Some(Shortcut {
            address: Arc::clone(&self.address),
            dial: Arc::new(move |call| home.dial(&config, call)),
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
        // Usually the node has other users, and there is nothing to wait for.
        if let Some(mut state) = home.state.try_lock()
            && state.users > 1
        {
            state.users -= 1;
            return Ok(());
        }
        let (sender, left) = mpsc::channel();
        let own = Arc::clone(&home);
        // The receiver is gone if the deadline has passed.
        let leave = move || drop(sender.send(own.leave()));
        if thread::start("quorate-leave", leave).is_err() {
            return home.leave();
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

impl Home {
    /// Runs the node, or finds the process that does. Returns the address of the node.
    fn find_node(&self, state: &mut State, config: &Config) -> Result<String> {
        let start = Instant::now();
        loop {
            if let Some(directory) = Directory::take(&self.path)? {
                let app = describe(config, &self.path).start_in(directory)?;
                return Ok(state.app.insert(app).address().to_owned());
            }
            if dial_shared(&self.path).is_ok()
                && let Some(address) = recorded_address(&self.path)?
            {
                return Ok(address);
            }
            if start.elapsed() >= START_TIMEOUT {
                return Err(Directory::in_use(&self.path).context(
                    "it accepts no other process: connect to its address, or stop the process that runs it",
                ));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Connects to the node, wherever it runs, and starts it if it does not run.
    fn dial(self: &Arc<Self>, config: &Config, call: &Call<'_>) -> Result<OwnedFd> {
        let waker = Waker::current();
        loop {
            // A thread that holds the lock for long is starting or stopping the node.
            if let Some(mut state) = self.state.try_lock() {
                if let Some(error) = state.failure.take() {
                    return Err(error);
                }
                if let Some(app) = &state.app {
                    return app.dial();
                }
                if state.users == 0 {
                    return Err(closed());
                }
                drop(state);
                match dial_shared(&self.path) {
                    Ok(socket) => return Ok(socket),
                    Err(_) => self.take_over(config)?,
                }
            }
            let pause = call.at_most(Deadline::after(PAUSE));
            while pause.wait(&waker).is_ok() {}
            call.check()?;
        }
    }

    /// Starts the node on a thread of its own, because reading its log may take longer than the call has time.
    fn take_over(self: &Arc<Self>, config: &Config) -> Result<()> {
        if self.is_starting.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let (home, config) = (Arc::clone(self), config.clone());
        let start = move || {
            let mut state = home.state.lock();
            if state.users > 0 && state.app.is_none() {
                state.failure = home.find_node(&mut state, &config).err();
            }
            home.is_starting.store(false, Ordering::Release);
        };
        start_thread("quorate-takeover", "that starts the node", start)
            .map(drop)
            .inspect_err(|_| self.is_starting.store(false, Ordering::Release))
    }

    fn leave(&self) -> Result<()> {
        let mut state = self.state.lock();
        state.users = state.users.saturating_sub(1);
        if state.users > 0 {
            return Ok(());
        }
        let Some(app) = state.app.take() else {
            return Ok(());
        };
        let nodes = YamlNodeStore::open(store_path(&self.path)).and_then(|store| store.get());
        if may_pass_leadership()
            && nodes.is_ok_and(|nodes| nodes.len() > 1)
            && let Err(error) = app.handover(HANDOVER_TIMEOUT)
        {
            // The other nodes notice that this one is gone.
            log::debug!(target: "quorate", "the node ends without a handover: {error}");
        }
        app.close()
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

/// Returns a builder for the node of a directory, as the connection string describes it.
fn describe(config: &Config, path: &Path) -> AppBuilder {
    let mut app = App::builder(path)
        .cluster(&config.dqlite.join)
        .private(config);
    if let Some(address) = &config.dqlite.address {
        app = app.address(address);
    }
    app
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
