//! Databases in a directory, `dqlite:///directory/database`. One node serves all pools that name the directory.
//!
//! The first process that opens the directory starts a [host](crate::embedded::host) for the node. If it cannot, it runs
//! the node itself, and lets other processes of the machine connect through a socket in the directory. A lock marks
//! the process that runs the node; the kernel releases it when the process ends. If the node is gone, a process that
//! still uses the directory starts it again.

mod checks;
mod extensions;
mod members;
mod shared;
mod upgrade;
mod watch;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use crate::config::{Config, NodeProcess};
use crate::dqlite::backend::{DqliteBackend, LocalNode};
use crate::embedded::app::files::store_path;
pub(crate) use crate::embedded::home::checks::check_not_sqlite_file;
use crate::embedded::home::checks::{
    check_address, check_not_data_directory, check_tls_is_on, warn_of_unapplied_options,
};
use crate::embedded::home::extensions::Claim;
use crate::embedded::home::members::Members;
use crate::embedded::home::shared::Home;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::directory::stand_in::{directory_of, make_stand_in, outdate_copies};
use crate::embedded::node::directory::tls_record;
use crate::embedded::node::reader::SharedPages;
use crate::embedded::node::{Directory, PRIVATE};
use crate::embedded::port;
use crate::embedded::private::{Anchor, is_private, name_in_errors};
use crate::embedded::runner::Runner;
use crate::embedded::throwaway::Throwaway;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, closed};
use crate::net::deadline::Deadline;
use crate::net::tls::TlsMode;
use crate::node_store::YamlNodeStore;
use crate::pool::cluster::Cluster;
use crate::process::{Own, PerProcess};
use crate::thread;

/// How long dropping a pool waits for the node to end. After that, the node ends without it.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

/// The directories that this process has used, by their paths.
static HOMES: PerProcess<Mutex<HashMap<PathBuf, Arc<Home>>>> = PerProcess::new();

/// One user of the node, a pool or a client. A node without an address ends with its last user.
struct DirectoryUser {
    home: Own<Option<Arc<Home>>>,
    address: Arc<str>,
    anchor: Arc<Anchor>,
    linger: Duration,
    throwaway: Own<Option<Arc<Throwaway>>>,
    /// Whether it outdates the copies of the file that stands for the directory when it leaves.
    may_write: bool,
}

/// Returns the backend for a configuration. If that names a directory, its node runs for as long as the backend lives.
pub(crate) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<DqliteBackend> {
    open(config, cluster, true)
}

/// The same for the VFS, which knows when it writes.
pub(crate) fn backend_of_pages(config: &Config, cluster: Arc<Cluster>) -> Result<DqliteBackend> {
    open(config, cluster, false)
}

/// Returns the configuration with the directory for which its path stands, if that is a file.
#[inline(never)]
fn of_stand_in(config: &Config) -> Result<Option<Box<Config>>> {
    let Some(file) = config.directory().filter(|path| path.is_file()) else {
        return Ok(None);
    };
    make_stand_in(file)?;
    Ok(Some(Box::new(config.with_directory(&directory_of(file)?))))
}

fn open(config: &Config, cluster: Arc<Cluster>, may_write: bool) -> Result<DqliteBackend> {
    let located = of_stand_in(config)?;
    let config = located.as_deref().unwrap_or(config);
    check_not_data_directory(config)?;
    check_tls_is_on(config)?;
    config.check_staleness()?;
    let completed = extensions::with_environment(config)?;
    let config = completed.as_deref().unwrap_or(config);
    // Each step is a function with a small frame, since the thread of the program may have only 64 KiB of stack.
    match (&config.dqlite.throwaway, &config.dqlite.directory) {
        (Some(name), _) => {
            let throwaway = Throwaway::named(name)?;
            let config = of_throwaway(config, &throwaway);
            let (mut user, client) = enter_with_extensions(&config, throwaway.path())?;
            *user.throwaway = Some(throwaway);
            with_user(&client, cluster, user)
        }
        (None, Some(directory)) => {
            let (mut user, client) = enter_with_extensions(config, Path::new(directory))?;
            if let Some(home) = user.home.as_ref() {
                if may_write {
                    outdate_copies(&home.path)?;
                }
                // Its cluster needs a member also between the connections of its program.
                if !is_private(&user.address) && !config.dqlite.linger.is_zero() {
                    home.state.lock().keep();
                }
            }
            user.may_write = may_write;
            with_user(&client, cluster, user)
        }
        (None, None) => DqliteBackend::new(config, cluster),
    }
}

/// Also returns the configuration of a client. Fails if the node runs without an extension of `config`.
fn enter_with_extensions(
    config: &Config,
    directory: &Path,
) -> Result<(DirectoryUser, Box<Config>)> {
    // Dropped after the node has started, which keeps archivers away until then.
    let mut marks = None;
    loop {
        let mut user = DirectoryUser::enter(config, directory)?;
        let client = user.client(config)?;
        let Some(home) = user
            .home
            .as_ref()
            .filter(|_| config.dqlite.node.has_extensions())
        else {
            return Ok((user, client));
        };
        let Some(refusal) = extensions::refusal(&client, &user.address, &home.path)? else {
            (home.state.lock().claim).get_or_insert_with(|| Claim::new(config, &home.path));
            return Ok((user, client));
        };
        // An archiver knows no extensions, and may be the only one that keeps the node running.
        let has_guest = |marks: &Marks| marks.is_set(Mark::Guest);
        let Some(own) = Marks::open(directory).filter(|own| marks.is_none() && has_guest(own))
        else {
            return Err(refusal);
        };
        user.linger = Duration::ZERO;
        drop((client, user));
        marks.insert(own).dismiss_guests();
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
                    hurry: Arc::default(),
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
        let is_first = state.users == 0;
        state.upgrade.note_user(config, is_first);
        state.users += 1;
        let is_applied = state.node_options.as_ref() == Some(&config.dqlite.node);
        let checks_port = config.tls.mode() != TlsMode::Disable && !state.is_port_checked;
        drop(state);
        if !is_applied {
            warn_of_unapplied_options(config, &home.path);
        }
        let user = DirectoryUser {
            home: Own::new(Some(Arc::clone(&home))),
            address,
            anchor,
            linger,
            throwaway: Own::new(None),
            may_write: false,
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
            // No other node can join this one, so there is nothing to learn. But a program may wait for the first events.
            client.dqlite.refresh &=
                !self.address.starts_with(PRIVATE) || client.logger.has_events();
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
        client.shortcut = Some(home.shortcut(config, &self.address, &self.anchor));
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
        if self.may_write
            && let Err(error) = outdate_copies(&home.path)
        {
            log::warn!(target: "quorate", "{error}");
        }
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
