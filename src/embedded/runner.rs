//! Finds the process that runs the node of a directory, and starts the node if there is none.

pub(super) mod limits;
mod listeners;

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::{Config, NodeProcess};
use crate::embedded::app::App;
use crate::embedded::app::files::recorded_address;
use crate::embedded::host::{self, Launched, Link, Welcome};
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::node::directory::owner;
use crate::embedded::node::{Directory, dial_shared, release_inherited_locks, start_within};
use crate::embedded::private::{describe, megabytes};
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;

/// How long to wait for a node that another process, which is no host, is just starting.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time that a host whose node runs has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for the start of a node: a minute, and a second for each megabyte in the directory.
const HOST_TIMEOUT: Duration = Duration::from_secs(60);
/// The first pause between two checks on a node that is being started or stopped, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(20));
/// The pause after a host has found the directory locked, before the next one is started.
const LAUNCH_PAUSE: Duration = Duration::from_millis(200);
/// How long a process without extensions leaves the start of the node to one that has them.
const EXTENSIONS_FIRST: Duration = Duration::from_secs(2);

/// The process that runs a node.
pub(super) enum Runner {
    Here(Box<App>),
    Host(Arc<Link>),
    /// Another program, with an app or with the node of its pools.
    Other,
}

pub(super) struct Found {
    pub(super) runner: Runner,
    pub(super) address: String,
    /// False if the node is known to run with other options than this process has.
    pub(super) has_same_settings: bool,
    /// Whether the node is known to run with the options of this process.
    pub(super) is_own: bool,
}

/// Blocks until the node of the directory accepts connections.
pub(super) fn find(directory: &Path, config: &Config) -> Result<Found> {
    let (directory, config) = (directory.to_owned(), Box::new(config.clone()));
    // On a thread of its own, because that of the program may have a small stack.
    let search = move || search(&directory, &config);
    start_within(&Call::until(Deadline::NONE), search).map_err(limits::explain)
}

fn search(directory: &Path, config: &Config) -> Result<Found> {
    let marks = Marks::open(directory).filter(|marks| marks.set(Mark::WantsNode));
    // A node gets another address only when it starts.
    if let (Some(marks), Some(wanted)) = (&marks, &config.dqlite.address)
        && marks.is_set(Mark::Guest)
        && recorded_address(directory)?.as_ref() != Some(wanted)
    {
        marks.dismiss_guests();
    }
    let start = Instant::now();
    let is_late = || start.elapsed() > HOST_TIMEOUT && start.elapsed() > host_timeout(directory);
    let mut why_here = (config.dqlite.process == NodeProcess::Caller)
        .then(|| "node_process is `caller`".to_owned());
    let (mut without_host, mut next_launch, mut pause) = (start, start, PAUSE.0);
    let (mut is_locked, mut was_killed) = (false, false);
    let gives_way = || {
        let is_claimed = |marks: &Marks| marks.is_set(Mark::Extensions);
        !config.dqlite.node.has_extensions()
            && start.elapsed() < EXTENSIONS_FIRST
            && marks.as_ref().is_some_and(is_claimed)
    };
    loop {
        if marks.as_ref().is_some_and(|marks| marks.is_set(Mark::Host)) {
            let time = config.timeout.unwrap_or(HOST_TIMEOUT).max(ANSWER_TIMEOUT);
            if let Some((link, welcome)) =
                host::join(directory, config, &Call::until(Deadline::after(time)))?
            {
                return Ok(hosted(link, welcome, directory, config));
            }
            if is_late() {
                return Err(
                    Directory::in_use(directory).context("its node has not started in time")
                );
            }
            (without_host, next_launch, is_locked) = (Instant::now(), start, false);
        } else if dial_other(directory).is_ok()
            && let Some(address) = recorded_address(directory)?
        {
            return Ok(Found {
                runner: Runner::Other,
                address,
                has_same_settings: true,
                is_own: false,
            });
        } else if is_locked && without_host.elapsed() >= START_TIMEOUT {
            return Err(Directory::in_use(directory).context(
                "it accepts no connections from other processes through the directory: connect to its address, or stop \
                 the process that runs it",
            ));
        } else if gives_way() {
            without_host = Instant::now();
        } else if let Some(reason) = &why_here {
            if let Some(found) = run_here(directory, config, reason)? {
                return Ok(found);
            }
            is_locked = true;
        } else if Instant::now() >= next_launch {
            let call = Call::until(Deadline::after(host_timeout(directory)));
            match host::launch(directory, config, &call)? {
                Launched::Running(link, welcome) => {
                    limits::warn(directory, &config.logger);
                    return Ok(hosted(link, welcome, directory, config));
                }
                Launched::Taken => {
                    release_inherited_locks(directory);
                    (next_launch, is_locked) = (Instant::now() + LAUNCH_PAUSE, true);
                }
                Launched::Killed(error) if was_killed => return Err(error),
                Launched::Killed(_) => was_killed = true,
                Launched::NoProgram(reason) if config.dqlite.process == NodeProcess::Separate => {
                    return Err(Error::new(
                        ErrorKind::Node,
                        format!(
                            "the node cannot run in a separate process, which node_process requires: {reason}"
                        ),
                    ));
                }
                Launched::NoProgram(reason) => why_here = Some(reason),
            }
        }
        std::thread::sleep(pause);
        pause = (pause + pause / 4).min(PAUSE.1);
    }
}

/// Connects to a node that another program runs. Fails if a host has taken its place, whose users are counted.
pub(super) fn dial_other(directory: &Path) -> io::Result<OwnedFd> {
    let socket = dial_shared(directory)?;
    match Marks::open(directory).is_some_and(|marks| marks.is_set(Mark::Host)) {
        true => Err(io::ErrorKind::ConnectionRefused.into()),
        false => Ok(socket),
    }
}

fn host_timeout(directory: &Path) -> Duration {
    HOST_TIMEOUT + Duration::from_secs(megabytes(directory))
}

fn hosted(link: Link, welcome: Welcome, directory: &Path, config: &Config) -> Found {
    let (directory, process) = (directory.display(), welcome.process);
    (config.logger).info(format_args!(
        "the node of {directory} runs in process {process}"
    ));
    Found {
        runner: Runner::Host(Arc::new(link)),
        address: welcome.address,
        has_same_settings: welcome.has_same_settings,
        is_own: welcome.has_same_settings,
    }
}

/// Starts the node in this process. Returns `None` if the directory is locked.
fn run_here(path: &Path, config: &Config, reason: &str) -> Result<Option<Found>> {
    let Some(directory) = Directory::take(path)? else {
        return Ok(None);
    };
    owner::check(path)?;
    limits::check_descriptors()?;
    let (others, options) = (listeners::all(), config.clone());
    let keep = Arc::new(move |address: &str| {
        listeners::keep_from_children(address, &options, &others);
    });
    let (app, call) = (
        describe(config, path).on_restart(keep.clone()),
        Call::until(Deadline::after(host_timeout(path))),
    );
    let app = start_within(&call, || app.start_in(directory.pinned()))?;
    keep(app.address());
    limits::warn(path, &config.logger);
    let path = path.display();
    (config.logger).info(format_args!(
        "the node of {path} runs in this process: {reason}"
    ));
    Ok(Some(Found {
        address: app.address().to_owned(),
        runner: Runner::Here(Box::new(app)),
        has_same_settings: true,
        is_own: true,
    }))
}
