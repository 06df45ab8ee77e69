//! What the users of a directory in one process share: where its node runs, and how it is started again.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::config::{Config, NodeOptions};
use crate::embedded::home::extensions::{self, Claim};
use crate::embedded::home::upgrade::Upgrade;
use crate::embedded::home::watch::{Watch, removed};
use crate::embedded::host;
use crate::embedded::node::reader::SharedPages;
use crate::embedded::private::{Anchor, is_private, stop};
use crate::embedded::runner::{self, Runner, limits};
use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, closed};
use crate::net::deadline::Deadline;
use crate::net::dial::Shortcut;
use crate::net::seats::Hurry;
use crate::net::socket::Socket;
use crate::net::tls::TlsMode;
use crate::net::waker::Waker;

/// The interval between two checks on a node that is being started or stopped.
const PAUSE: Duration = Duration::from_millis(10);
/// How often a process opens a directory again soon after closing it, before it is taken to connect for each request.
const REOPENINGS: u32 = 2;
/// The least time between two starts of a node that no call waits for.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);
/// How long the restart of a node is left to the processes that have the options with which it ran.
const PRECEDENCE: Duration = Duration::from_millis(300);

/// A directory that pools of this process use.
pub(super) struct Home {
    pub(super) path: PathBuf,
    /// Locked while the node starts or stops.
    pub(super) state: Mutex<State>,
    pub(super) is_starting: AtomicBool,
    pub(super) hurry: Arc<Hurry>,
    /// Those of its users.
    pub(super) replicas: Mutex<Vec<Weak<SharedPages>>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) users: usize,
    /// Whether the process itself counts as one of them.
    is_kept: bool,
    /// `None` without users, and while the node is gone.
    pub(super) runner: Option<Runner>,
    /// The address of the node, and its files, while there are users.
    pub(super) node: Option<(Arc<str>, Arc<Anchor>)>,
    /// The reason why this process could not start the node again.
    pub(super) failure: Option<Error>,
    /// Whether the node of a cluster ran with options that this process has not given, such as its certificates.
    lacks_options: bool,
    /// The options with which the node runs, if they are known.
    pub(super) node_options: Option<NodeOptions>,
    /// Whether the port of the running node was checked for a user that asks for TLS.
    pub(super) is_port_checked: bool,
    /// When the last user has left, and how often the next one came within `node_linger`.
    pub(super) left: Option<Instant>,
    pub(super) reopenings: u32,
    pub(super) upgrade: Upgrade,
    pub(super) claim: Option<Claim>,
}

impl State {
    /// Keeps the node running until this process ends.
    pub(super) fn keep(&mut self) {
        self.users += usize::from(!std::mem::replace(&mut self.is_kept, true));
    }

    /// Ends this process's use of the node.
    pub(super) fn release(&mut self, linger: Duration) -> Result<()> {
        (self.node, self.failure, self.upgrade.config) = (None, None, None);
        self.claim = None;
        self.users -= usize::from(std::mem::take(&mut self.is_kept));
        match self.runner.take() {
            Some(Runner::Here(app)) => stop(&app),
            Some(Runner::Host(link)) => link.leave(linger),
            Some(Runner::Other) | None => Ok(()),
        }
    }
}

impl Home {
    /// Starts the node, or finds the process that runs it. Returns the address of the node, and its files.
    pub(super) fn find_node(
        self: &Arc<Self>,
        state: &mut State,
        config: &Config,
    ) -> Result<(Arc<str>, Arc<Anchor>)> {
        state.runner = None;
        let claimed = state.claim.as_ref().map(|claim| claim.config.clone());
        let config = claimed.as_deref().unwrap_or(config);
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
        self.check_release(&mut state.upgrade, &found, config)?;
        state.runner = Some(found.runner);
        Ok(state.node.insert((found.address.into(), anchor)).clone())
    }

    /// Starts the node again after the end of the host that has run it since `since`. A cluster needs it even if no
    /// call does.
    fn on_end(self: Arc<Self>, config: Config, since: Instant) {
        self.free_dead_pages();
        std::thread::sleep(RESTART_INTERVAL.saturating_sub(since.elapsed()));
        if let Err(error) = self.take_over(&config) {
            config.logger.warn(format_args!("{error}"));
        }
    }

    pub(super) fn free_dead_pages(&self) {
        let replicas = self.replicas.lock().clone();
        for replica in replicas.iter().filter_map(Weak::upgrade) {
            replica.free_if_dead(&Call::until(Deadline::after(RESTART_INTERVAL)));
        }
    }

    pub(super) fn shortcut(
        self: &Arc<Self>,
        config: &Config,
        address: &Arc<str>,
        anchor: &Arc<Anchor>,
    ) -> Shortcut {
        let (home, anchor, config) = (Arc::clone(self), Arc::clone(anchor), config.clone());
        Shortcut {
            address: Arc::clone(address),
            hurry: Arc::clone(&self.hurry),
            dial: Arc::new(move |call| home.dial(&config, &anchor, call)),
        }
    }

    /// Warns if another process has started the node again, and without the extensions of this one.
    fn check_extensions(self: &Arc<Self>) {
        let state = self.state.lock();
        let (Some(claim), Some((address, anchor)), Some(_)) =
            (&state.claim, state.node.clone(), &state.runner)
        else {
            return;
        };
        let mut client = claim.config.clone();
        client.shortcut = Some(self.shortcut(&claim.config, &address, &anchor));
        drop(state);
        match extensions::refusal(&client, &address, &self.path) {
            Ok(None) => {}
            Ok(Some(error)) => client.logger.warn(format_args!("{error}")),
            // The node has ended again, and this follows its next start too.
            Err(error) => client.logger.debug(format_args!("{error}")),
        }
    }

    /// Connects to the node, wherever it runs, and starts it if it does not run.
    pub(super) fn dial(
        self: &Arc<Self>,
        config: &Config,
        anchor: &Arc<Anchor>,
        call: &Call<'_>,
    ) -> Result<Socket> {
        let waker = Waker::current();
        let watched = |socket, host, seat| {
            let anchor = Arc::clone(anchor);
            let directory = self.path.clone();
            Ok(Socket::new(socket)?.with_watch(Box::new(Watch {
                directory,
                anchor,
                host,
                seat,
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
                        return watched(app.dial().map_err(limits::explain)?, None, None);
                    }
                    Some(Runner::Host(link)) => {
                        let (link, seat) = (Arc::clone(link), state.upgrade.new_seat());
                        drop(state);
                        match link.connect(&self.path, call) {
                            Ok(socket) => return watched(socket, Some(link), seat),
                            Err(_) if link.end(call).is_some() => self.take_over(config)?,
                            Err(error) => return Err(limits::explain(error)),
                        }
                    }
                    Some(Runner::Other) | None => {
                        let is_there = state.runner.is_some();
                        drop(state);
                        match is_there.then(|| runner::dial_other(&self.path)) {
                            Some(Ok(socket)) => return watched(socket, None, None),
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
    pub(super) fn pages(&self, call: &Call<'_>) -> Option<OwnedFd> {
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
            let starts = state.users > 0 && is_gone && has_files;
            if starts {
                state.failure = home.find_node(&mut state, &config).err();
                if let Some(error) = &state.failure {
                    config
                        .logger
                        .warn(format_args!("cannot start the node again: {error}"));
                }
            }
            home.is_starting.store(false, Ordering::Release);
            drop(state);
            if starts {
                home.check_extensions();
            }
        };
        start_thread("quorate-takeover", "that starts the node", start)
            .map(drop)
            .inspect_err(|_| self.is_starting.store(false, Ordering::Release))
    }

    pub(super) fn leave(&self, linger: Duration) -> Result<()> {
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
