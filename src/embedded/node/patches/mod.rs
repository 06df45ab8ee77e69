//! The patches of libdqlite. `README.md` in this folder leads to their tables.
//!
//! The libdqlite that this project builds has them [`linked`] in. That of a [`system`] is patched from outside, if the table
//! lists its version. Nothing outside this folder depends on the inside of libdqlite.
#![allow(unsafe_code)]

mod failure;
mod linked;
pub(super) mod messages;
pub(super) mod system;
pub(super) mod watch;

use std::env;
use std::ffi::c_void;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::ptr::NonNull;
use std::sync::Arc;
use std::time::Duration;

pub(super) use crate::embedded::node::patches::failure::Failure;

use crate::config::{Quota, parse_switch};
use crate::embedded::node::engine::version::Version;
use crate::embedded::node::loadable::{self, EXTENSIONS_VARIABLE, Loadable};
use crate::embedded::node::patches::messages::Filter;
use crate::embedded::node::patches::system::{clock, memory};
use crate::embedded::node::patches::watch::Watcher;
use crate::error::{Error, ErrorKind, Result};
use crate::thread::with_signals_blocked;

/// The environment variable that turns all patches off.
pub(crate) const PATCHES_VARIABLE: &str = "QUORATE_PATCHES";

/// The patches of the library.
pub(crate) enum Patches {
    Off,
    Linked(linked::Functions),
    System(system::Installed),
}

impl Patches {
    /// Patches the library that was opened as `name`. It must have no node yet.
    pub(super) fn install(
        library: &'static libloading::Library,
        name: &Path,
        version: Version,
    ) -> Result<Patches> {
        if !are_wanted()? {
            return Ok(Patches::Off);
        }
        Ok(match linked::Functions::look_up(library, version) {
            Some(functions) => Patches::Linked(functions),
            None => Patches::System(system::Installed::new(library, name, version)),
        })
    }

    /// Reports whether [`NodePatches::set_watcher`] has an effect.
    pub(super) fn can_watch(&self) -> bool {
        matches!(self, Patches::Linked(functions) if functions.can_watch())
    }

    /// Reports whether a node knows roles and the quota.
    pub(super) fn has_limits(&self) -> bool {
        matches!(self, Patches::Linked(functions) if functions.has_limits())
    }

    /// Reports whether a node knows `storage=disk`.
    pub(super) fn has_disk(&self) -> bool {
        matches!(self, Patches::Linked(functions) if functions.has_disk())
    }

    /// Loads extensions of SQLite, and fails unless a connection can be given them.
    pub(super) fn load(&self, files: &[PathBuf]) -> Result<Vec<&'static Loadable>> {
        match self {
            _ if files.is_empty() => Ok(Vec::new()),
            // A thread that an extension starts inherits the mask.
            Patches::Linked(functions) if functions.has_loadables() => with_signals_blocked(|| {
                let all = loadable::load_all(files)?;
                functions.try_loadables(&all).map(|()| all)
            }),
            _ => Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "the option extensions, and {EXTENSIONS_VARIABLE}, need the engine of this version of quorate, with its patches"
                ),
            )),
        }
    }

    /// Runs `create`, which creates a node, and returns the patches for that node.
    pub(super) fn create<T>(&'static self, create: impl FnOnce() -> T) -> (T, NodePatches) {
        match self {
            Patches::Off => (create(), NodePatches::None),
            Patches::Linked(functions) => (create(), NodePatches::Unattached(functions)),
            Patches::System(installed) => {
                let (created, node) = installed.create(create);
                (created, NodePatches::System(node))
            }
        }
    }
}

fn are_wanted() -> Result<bool> {
    let Some(value) = env::var_os(PATCHES_VARIABLE).filter(|value| !value.is_empty()) else {
        return Ok(true);
    };
    value.to_str().and_then(parse_switch).ok_or_else(|| {
        let message = format!("{PATCHES_VARIABLE} is {value:?}, which is not on or off");
        Error::new(ErrorKind::Config, message)
    })
}

/// The patches of one node.
#[derive(Default)]
pub(crate) enum NodePatches {
    #[default]
    None,
    Unattached(&'static linked::Functions),
    Linked(linked::Node, Arc<Failure>),
    System(system::Node),
}

impl NodePatches {
    /// Patches the node. `exact` is the address of its VFS, if it is to send each value as it is stored.
    ///
    /// # Safety
    ///
    /// `node` must be the node that was created with these patches, and not started. It must not be destroyed before
    /// [`detach`](Self::detach).
    pub(super) unsafe fn attach(
        &mut self,
        node: NonNull<c_void>,
        exact: Option<usize>,
        is_on_disk: bool,
    ) -> Result<()> {
        // SAFETY: the caller guarantees the node.
        unsafe {
            match self {
                NodePatches::Unattached(functions) => {
                    let failure = Arc::<Failure>::default();
                    let node = functions.attach(node, exact.is_some(), &failure)?;
                    *self = NodePatches::Linked(node, failure);
                }
                NodePatches::System(patches) => patches.attach(node, exact, is_on_disk),
                NodePatches::None | NodePatches::Linked(..) => {}
            }
        }
        Ok(())
    }

    /// # Safety
    ///
    /// The node's thread must have ended or never have run, and its [`Clock`] and [`SnapshotParams`] must not be used again.
    pub(super) unsafe fn detach(&mut self) {
        if let NodePatches::Linked(node, _) = std::mem::take(self) {
            // SAFETY: guaranteed by the caller.
            unsafe { node.detach() };
        }
    }

    /// Reports whether [`set_filter`](Self::set_filter) has an effect.
    pub(super) fn can_filter(&self) -> bool {
        match self {
            NodePatches::Linked(node, _) => node.can_filter(),
            NodePatches::System(node) => node.can_filter(),
            NodePatches::None | NodePatches::Unattached(_) => false,
        }
    }

    /// # Safety
    ///
    /// The node must be attached and not started, and `filter` must stay in its place while the node's thread runs.
    pub(super) unsafe fn set_filter(&mut self, filter: &Arc<dyn Filter>) {
        // SAFETY: guaranteed by the caller.
        unsafe {
            match self {
                NodePatches::Linked(node, _) => node.set_filter(filter),
                NodePatches::System(node) => node.set_filter(filter),
                NodePatches::None | NodePatches::Unattached(_) => {}
            }
        }
    }

    /// # Safety
    ///
    /// As for [`set_filter`](Self::set_filter).
    pub(super) unsafe fn set_watcher(&mut self, watcher: &Arc<dyn Watcher>, wants_totals: bool) {
        if let NodePatches::Linked(node, _) = self {
            // SAFETY: guaranteed by the caller.
            unsafe { node.set_watcher(watcher, wants_totals) };
        }
    }

    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn set_quota(&mut self, quota: Option<Quota>) {
        if let NodePatches::Linked(node, _) = self {
            // SAFETY: guaranteed by the caller.
            unsafe { node.set_quota(quota) };
        }
    }

    /// Reports whether the node will have the extensions, which [`Patches::load`] has returned.
    ///
    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn set_loadables(&mut self, all: &[&'static Loadable]) -> bool {
        // SAFETY: guaranteed by the caller.
        matches!(self, NodePatches::Linked(node, _) if unsafe { node.set_loadables(all) })
    }

    /// Reports whether the node will keep its databases on disk.
    ///
    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn use_disk(&mut self, committed: (u64, u64)) -> bool {
        // SAFETY: guaranteed by the caller.
        matches!(self, NodePatches::Linked(node, _) if unsafe { node.use_disk(committed) })
    }

    /// Sets whether the engine refuses to open databases. Another libdqlite never does.
    pub(super) fn withhold(&self, is_withheld: bool) {
        if let NodePatches::Linked(node, _) = self {
            node.withhold(is_withheld);
        }
    }

    pub(super) fn pages(&self) -> Option<OwnedFd> {
        match self {
            NodePatches::Linked(node, _) => node.pages(),
            _ => None,
        }
    }

    pub(super) fn clock(&self) -> Option<Clock> {
        match self {
            NodePatches::Linked(node, _) => Some(Clock::Linked(*node)),
            NodePatches::System(node) => node.clock().map(Clock::System),
            NodePatches::None | NodePatches::Unattached(_) => None,
        }
    }

    /// Finds the snapshot parameters. `set` calls libdqlite's setter, and they may be left at arbitrary values.
    ///
    /// # Safety
    ///
    /// The node must not be started, and must outlive the result.
    pub(super) unsafe fn snapshot_params(
        &self,
        set: impl FnMut(u32, u32) -> Result<()>,
    ) -> Result<Option<SnapshotParams>> {
        Ok(match self {
            NodePatches::Linked(node, _) => Some(SnapshotParams::Linked(*node)),
            NodePatches::System(node) => {
                // SAFETY: guaranteed by the caller.
                unsafe { node.snapshot_params(set) }?.map(SnapshotParams::System)
            }
            NodePatches::None | NodePatches::Unattached(_) => None,
        })
    }

    pub(super) fn failure(&self) -> Option<Arc<Failure>> {
        match self {
            NodePatches::Linked(_, failure) => Some(Arc::clone(failure)),
            NodePatches::System(node) => node.failure(),
            NodePatches::None | NodePatches::Unattached(_) => None,
        }
    }
}

/// The clock by which the raft of a node measures its timeouts.
pub(crate) enum Clock {
    Linked(linked::Node),
    System(Range<usize>),
}

impl Clock {
    /// Returns a number that changes whenever the node hears a leader, if that is known.
    pub(super) fn last_heard(&self) -> u64 {
        match self {
            Clock::Linked(node) => node.last_heard(),
            Clock::System(_) => 0,
        }
    }

    /// The engine does this on its loop, and only if [`last_heard`](Clock::last_heard) is still `heard` then: a leader that was
    /// heard since may have a new lease.
    pub(super) fn advance(&self, by: Duration, heard: u64) {
        match self {
            Clock::Linked(node) => node.advance_clock(by, heard),
            Clock::System(memory) => clock::advance(memory, by),
        }
    }

    /// Reports whether a candidate is known to have called since the node has last heard a leader.
    pub(super) fn is_asked_to_vote(&self) -> bool {
        matches!(self, Clock::Linked(node) if node.is_asked_to_vote())
    }

    /// Returns for how long the node has not heard a leader, if that is known.
    pub(super) fn silence(&self) -> Option<Duration> {
        match self {
            Clock::Linked(node) => Some(node.silence()),
            Clock::System(_) => None,
        }
    }
}

/// The threshold and the trailing of a node that runs. libdqlite's own setter refuses them then.
pub(crate) enum SnapshotParams {
    Linked(linked::Node),
    System(memory::SnapshotParams),
}

impl SnapshotParams {
    pub(super) fn set(&self, threshold: u32, trailing: u32) {
        match self {
            SnapshotParams::Linked(node) => node.set_snapshot_params(threshold, trailing),
            SnapshotParams::System(place) => place.set(threshold, trailing),
        }
    }
}
