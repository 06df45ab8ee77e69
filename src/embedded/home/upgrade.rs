//! Replaces a node of an older release, which would run for as long as any process of a rolling deploy uses it.
//!
//! The host of every release stops its node when the last user leaves. So the processes of the newer release all leave at the same tick
//! of the clock, and then open the directory again. Each leaves only once none of its connections needs the node (`net/seats`), and its
//! calls wait meanwhile. If any process stays, so does the node. No call thus depends on what the processes know of each other: that only
//! spares them attempts which cannot succeed.

use std::fs;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use crate::config::{Config, NodeProcess};
use crate::embedded::home::shared::{Home, State};
use crate::embedded::host::can_launch;
use crate::embedded::node::directory::marks::{Mark, Marks};
use crate::embedded::private::{is_private, megabytes};
use crate::embedded::runner::{Found, Runner};
use crate::embedded::thread::start_thread;
use crate::error::Result;
use crate::net::deadline::Deadline;
use crate::net::seats::{Seat, Seats};

/// The time from one attempt to the next, and how long one lasts at most. Later releases have to keep both.
const TICK: Duration = Duration::from_secs(2);
const ATTEMPT: Duration = Duration::from_secs(1);
/// Each attempt that fails doubles the ticks until the next one, up to this number.
const MOST_TICKS: u64 = 128;
/// Up to this number, the wait for the next attempt is no cause for a warning.
const PATIENT_TICKS: u64 = 4;
/// What is allowed for the stop and the start of a node: this, and a second for so many megabytes.
const RESTART: (Duration, u64) = (Duration::from_secs(1), 50);
/// How long the old node may stay without a warning.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(2);
const RESTART_ALL: &str =
    "To replace it, stop all programs that use the directory, and start them again";

#[derive(Default)]
pub(super) struct Upgrade {
    /// `Some` while a thread waits to replace the node.
    seats: Option<Arc<Seats>>,
    /// The id of the old host.
    host: u64,
    /// That with which this process has joined it. `None` without users, whose functions it has.
    pub(super) config: Option<Box<Config>>,
    /// The shortest time limit that a user has configured, since the process last had none.
    least_timeout: Option<Duration>,
    has_warned: bool,
    /// Whether this process could not start the next node.
    is_unable: bool,
}

impl Upgrade {
    pub(super) fn note_user(&mut self, config: &Config, is_first: bool) {
        let others = self.least_timeout.filter(|_| !is_first);
        let limits = [others, config.timeout, config.pool.acquire_timeout];
        self.least_timeout = limits.into_iter().flatten().min();
    }

    pub(super) fn new_seat(&self) -> Option<Arc<Seat>> {
        self.seats.as_ref().map(Seats::add)
    }
}

impl Home {
    /// Begins to wait for the moment to replace a node that was just found, if it is of an older release.
    #[inline(never)]
    pub(super) fn check_release(
        self: &Arc<Self>,
        upgrade: &mut Upgrade,
        found: &Found,
        config: &Config,
    ) -> Result<()> {
        let Some(marks) = Marks::open(&self.path).filter(Marks::lacks_own_version) else {
            (upgrade.seats, upgrade.config) = (None, None);
            return Ok(());
        };
        let obstacle = match &found.runner {
            Runner::Here(_) | Runner::Other => "it runs inside another program",
            // Its end could fail the calls of other machines.
            Runner::Host(_) if !is_private(&found.address) => "it has an address",
            Runner::Host(_) if config.dqlite.process == NodeProcess::Caller => {
                "node_process is `caller`"
            }
            Runner::Host(_) if upgrade.is_unable => return Ok(()),
            Runner::Host(link) => {
                (upgrade.host, upgrade.config) = (link.process, Some(Box::new(config.clone())));
                if upgrade.seats.is_none() {
                    let loading = Duration::from_secs(megabytes(&self.path) / RESTART.1);
                    let pause = ATTEMPT + RESTART.0 + loading;
                    let (home, seats) =
                        (Arc::clone(self), Seats::new(pause, Arc::clone(&self.hurry)));
                    let own = Arc::clone(&seats);
                    let wait = move || home.await_upgrade(&own, &marks, pause);
                    start_thread("quorate-upgrade", "that replaces an older node", wait)?;
                    upgrade.seats = Some(seats);
                }
                return Ok(());
            }
        };
        (upgrade.seats, upgrade.config) = (None, None);
        if !std::mem::replace(&mut upgrade.has_warned, true) {
            self.warn(config, obstacle, RESTART_ALL);
        }
        Ok(())
    }

    fn warn(&self, config: &Config, obstacle: &str, cure: &str) {
        config.logger.warn_anyway(&format!(
            "the node of {} is of an older release of quorate, whose faults it still has, and reads may not be local. It is not \
             replaced while {obstacle}. {cure}",
            self.path.display()
        ));
    }

    fn await_upgrade(self: Arc<Self>, seats: &Arc<Seats>, marks: &Marks, pause: Duration) {
        let (began, mut ticks) = (Instant::now(), 1);
        let can_start = can_launch(&self.path);
        loop {
            // Halfway between two ticks, each process says whether it is ready.
            sleep_until(TICK / 2);
            let may_wait =
                (self.state.lock().upgrade.least_timeout).is_none_or(|least| least >= pause);
            let is_ready = seats.review() && can_start && may_wait;
            marks.set_ready(is_ready);
            let is_due = sleep_until(Duration::ZERO).is_multiple_of(ticks);
            let mut state = self.state.lock();
            if !state
                .upgrade
                .seats
                .as_ref()
                .is_some_and(|one| Arc::ptr_eq(one, seats))
            {
                return;
            }
            // A process that opens the directory for each request must not do so amid an attempt.
            if state.users == 0 && state.left.is_none_or(|left| left.elapsed() > TICK) {
                state.upgrade.seats = None;
                return;
            }
            let is_other_ready = |user: &u32| *user == std::process::id() || marks.is_ready(*user);
            let obstacle = if !can_start {
                "this release's program `quorate` is missing"
            } else if !is_ready || seats.has_hurried() {
                "a connection keeps a transaction, a result, functions or a temporary table, or has read total_changes() or \
                 data_version, or calls have short timeouts"
            } else if users_of(state.upgrade.host).iter().all(is_other_ready)
                && (is_due || ticks <= PATIENT_TICKS)
            {
                if !is_due {
                    continue;
                }
                self.leave_and_return(&mut state, seats, marks);
                drop(state);
                self.free_dead_pages();
                ticks = (2 * ticks).min(MOST_TICKS);
                continue;
            } else {
                "another process needs it, such as one of that release"
            };
            let upgrade = &mut state.upgrade;
            let warns = !upgrade.has_warned && (began.elapsed() >= PATIENCE || !can_start);
            let config = upgrade.config.as_ref().filter(|_| warns).cloned();
            upgrade.has_warned |= config.is_some();
            if !can_start && upgrade.has_warned {
                (upgrade.seats, upgrade.is_unable) = (None, true);
            }
            drop(state);
            if let Some(config) = config {
                let cure = match can_start && may_wait {
                    true => "It is replaced by itself once that ends",
                    false => RESTART_ALL,
                };
                self.warn(&config, obstacle, cure);
            }
        }
    }

    /// Makes one attempt. Dials wait for the lock of `state` meanwhile.
    fn leave_and_return(self: &Arc<Self>, state: &mut State, seats: &Seats, marks: &Marks) {
        let end = Deadline::after(ATTEMPT);
        let wait_until = |is_done: &dyn Fn() -> bool| {
            while !is_done() && !end.has_passed() && !seats.has_hurried() {
                sleep(PAUSE);
            }
        };
        let has_files = state
            .node
            .as_ref()
            .is_none_or(|(_, anchor)| anchor.is_in_place());
        wait_until(&|| seats.clear());
        let may_leave = has_files && seats.clear() && !seats.has_hurried();
        seats.stop_clearing();
        if !may_leave {
            return;
        }
        let left = match (&state.runner, state.upgrade.config.take()) {
            (Some(Runner::Host(link)), Some(config)) => Some((link.leave(Duration::ZERO), config)),
            _ => None,
        };
        wait_until(&|| !marks.is_set(Mark::Host) || !marks.lacks_own_version());
        if let Some((left, config)) = left {
            state.failure = self.find_node(state, &config).err();
            for error in left.err().iter().chain(&state.failure) {
                config.logger.warn(format_args!(
                    "replacing the node of an older release: {error}"
                ));
            }
        }
    }
}

/// Sleeps until `offset` after a tick, and returns the number of that. All containers of a machine share this clock.
fn sleep_until(offset: Duration) -> u64 {
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .saturating_sub(offset);
    let next = now.as_secs() / TICK.as_secs() + 1;
    sleep(Duration::from_secs(next * TICK.as_secs()).saturating_sub(now));
    next
}

/// Returns the users of a host as far as they can be seen, each by its id in its own container. The host has a pidfd for each
/// (proc_pid_fdinfo(5)).
fn users_of(host: u64) -> Vec<u32> {
    // In another container, the id is that of another process.
    if !fs::read(format!("/proc/{host}/cmdline"))
        .is_ok_and(|line| line.starts_with(b"quorate\0host\0"))
    {
        return Vec::new();
    }
    let user = |file: fs::DirEntry| {
        let text = fs::read_to_string(file.path()).ok()?;
        let ids = text.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
        ids.split_whitespace()
            .last()?
            .parse()
            .ok()
            .filter(|id| *id != 0)
    };
    let files = fs::read_dir(format!("/proc/{host}/fdinfo"));
    files
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(user)
        .collect()
}
