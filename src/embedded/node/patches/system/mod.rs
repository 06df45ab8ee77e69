//! The patches of a libdqlite that others have built. They replace functions that it [`imports`], and some write to the
//! [`memory`] of a node. Each applies only to the versions whose source it was checked against.
#![allow(unsafe_code)]

pub(super) mod clock;
mod columns;
mod databases;
pub(super) mod failed_writes;
mod finalize;
#[cfg_attr(not(target_os = "linux"), path = "no_imports.rs")]
pub(crate) mod imports;
pub(super) mod memory;
mod messages;
mod raft;
mod statements;

use std::ffi::c_void;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::ptr::NonNull;
use std::sync::Arc;

use crate::embedded::node::engine::version::Version;
use crate::embedded::node::patches::failure::Failure;
use crate::embedded::node::patches::messages::Filter;
use crate::embedded::node::patches::system::columns::Exact;
use crate::embedded::node::patches::system::imports::Object;
use crate::embedded::node::patches::system::memory::SnapshotParams;
use crate::error::Result;

/// A row of the table in `../README.md`.
struct Patch {
    name: &'static str,
    versions: &'static [RangeInclusive<Version>],
    /// What happens without it.
    fault: &'static str,
}

const KNOWN: RangeInclusive<Version> = (1, 11, 0)..=(1, 18, 7);

const COLUMNS: Patch = Patch {
    name: "columns",
    versions: &[KNOWN],
    fault: "a value that does not match a column declared BOOLEAN, DATE, DATETIME or TIMESTAMP aborts the node",
};
const LOG_SIZE: Patch = Patch {
    name: "log size",
    versions: &[KNOWN],
    fault: "the size of the log is not adjusted to the size of the data",
};
const CLOCK: Patch = Patch {
    name: "clock",
    versions: &[KNOWN],
    fault: "a dead leader is replaced only after the election timeout",
};
const STATEMENTS: Patch = Patch {
    name: "statements",
    versions: &[KNOWN],
    fault: "a statement keeps running after its client has disconnected",
};
const FAILED_WRITES: Patch = Patch {
    name: "failed writes",
    versions: &[(1, 11, 0)..=(1, 11, 1)],
    fault: "a cluster loses acknowledged writes after the disk of its leader was full",
};
const MESSAGES: Patch = Patch {
    name: "messages",
    versions: &[(1, 11, 0)..=(1, 11, 1)],
    fault: "a node votes although it has lost entries, and follows the leader of another cluster",
};
const SNAPSHOTS: Patch = Patch {
    name: "snapshots",
    versions: &[(1, 17, 0)..=(1, 17, 2), (1, 18, 0)..=(1, 18, 1)],
    fault: "a node with several databases may crash after a snapshot",
};

impl Patch {
    fn applies_to(&self, version: Version) -> bool {
        self.versions.iter().any(|range| range.contains(&version))
    }
}

/// The patches of the library that its nodes have to know of.
pub(crate) struct Installed {
    version: Version,
    has_clock: bool,
    has_messages: bool,
}

impl Installed {
    /// Applies the patches for this version, and warns of those that fail.
    pub(super) fn new(
        library: &'static libloading::Library,
        name: &Path,
        version: Version,
    ) -> Installed {
        let name = name.display();
        if !KNOWN.contains(&version) {
            let (major, minor, release) = version;
            log::warn!(
                target: "quorate",
                "{name} is dqlite {major}.{minor}.{release}, for which this library has no patches: {}, and {}",
                STATEMENTS.fault,
                COLUMNS.fault
            );
        }
        // SAFETY: the function is not called.
        let get = |name: &[u8]| unsafe { library.get::<*const ()>(name) };
        let function = get(b"dqlite_node_create\0").or_else(|_| get(b"cowsql_node_create\0"));
        let object = function.ok().and_then(|one| Object::at(one.addr()));
        let object = object.unwrap_or_default();
        let apply = |patch: &Patch, install: &dyn Fn() -> io::Result<()>| {
            let warn = |error: &_| {
                let Patch {
                    name: patch, fault, ..
                } = patch;
                log::warn!(target: "quorate", "with {name}, {fault}: the patch `{patch}` has failed: {error}");
            };
            patch.applies_to(version) && install().inspect_err(warn).is_ok()
        };
        apply(&COLUMNS, &|| columns::install(library, &object));
        apply(&LOG_SIZE, &|| memory::install(library, &object));
        apply(&STATEMENTS, &|| {
            statements::install(library, &object, version)
        });
        apply(&FAILED_WRITES, &|| failed_writes::install(library, &object));
        let has_clock = apply(&CLOCK, &|| clock::install(library, &object));
        let has_messages = apply(&MESSAGES, &|| messages::install(library));
        Installed {
            version,
            has_clock,
            has_messages,
        }
    }

    /// Runs `create`, which creates a node.
    pub(super) fn create<T>(&'static self, create: impl FnOnce() -> T) -> (T, Node) {
        let ((created, memory), failed_writes) =
            failed_writes::watch(|| memory::first_allocation(create));
        let node = Node {
            installed: self,
            memory,
            failed_writes,
            _exact: None,
            _filtered: None,
        };
        (created, node)
    }
}

/// The patches of one node.
pub(crate) struct Node {
    installed: &'static Installed,
    /// The addresses of the bytes of the node's object, if they are known.
    memory: Option<Range<usize>>,
    failed_writes: Option<failed_writes::Watch>,
    _exact: Option<Exact>,
    _filtered: Option<messages::Filtered>,
}

impl Node {
    /// # Safety
    ///
    /// `node` must be the node that was created with these patches, and not started.
    pub(super) unsafe fn attach(
        &mut self,
        node: NonNull<c_void>,
        exact: Option<usize>,
        is_on_disk: bool,
    ) {
        self.memory
            .take_if(|memory| memory.start != node.addr().get());
        self._exact = exact.map(Exact::new);
        // SAFETY: the memory is the node's first allocation, which starts out as zeros, and the version is checked.
        let install = |memory: &Range<usize>| unsafe { finalize::install(memory) };
        if !is_on_disk
            && SNAPSHOTS.applies_to(self.installed.version)
            && !self.memory.as_ref().is_some_and(install)
        {
            log::warn!(target: "quorate", "with this libdqlite, {}", SNAPSHOTS.fault);
        }
    }

    pub(super) fn can_filter(&self) -> bool {
        self.known_io().is_some()
    }

    fn known_io(&self) -> Option<*mut raft::Io> {
        let io = self.failed_writes.as_ref()?.known_io();
        io.filter(|_| self.installed.has_messages)
    }

    /// # Safety
    ///
    /// The node must not be started.
    pub(super) unsafe fn set_filter(&mut self, filter: &Arc<dyn Filter>) {
        // SAFETY: the layout is checked, and the caller guarantees the rest.
        let attach = |io| unsafe { messages::attach(io, filter) };
        self._filtered = self.known_io().map(attach);
    }

    /// Returns the memory by which [`clock`] knows the node.
    pub(super) fn clock(&self) -> Option<Range<usize>> {
        self.memory.clone().filter(|_| self.installed.has_clock)
    }

    /// # Safety
    ///
    /// The node must be attached and not started, and must outlive the result.
    pub(super) unsafe fn snapshot_params(
        &self,
        set: impl FnMut(u32, u32) -> Result<()>,
    ) -> Result<Option<SnapshotParams>> {
        match &self.memory {
            // SAFETY: this is the node's first allocation. The caller guarantees the rest.
            Some(memory) => unsafe { SnapshotParams::find(memory, set) },
            None => Ok(None),
        }
    }

    pub(super) fn failure(&self) -> Option<Arc<Failure>> {
        self.failed_writes.as_ref().map(failed_writes::Watch::state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [Patch; 7] = [
        COLUMNS,
        LOG_SIZE,
        CLOCK,
        STATEMENTS,
        FAILED_WRITES,
        MESSAGES,
        SNAPSHOTS,
    ];

    #[test]
    fn the_table_has_the_versions_of_each_patch() {
        let text = |(major, minor, release): &Version| format!("{major}.{minor}.{release}");
        for patch in ALL {
            let ranges = patch.versions.iter();
            let ranges = ranges.map(|one| format!("{} to {}", text(one.start()), text(one.end())));
            let versions = format!("| {} |", ranges.collect::<Vec<_>>().join(", "));
            let start = format!("| {} |", patch.name);
            let mut rows = include_str!("../README.md").lines();
            let row = rows.find(|row| row.starts_with(&start));
            assert!(
                row.is_some_and(|row| row.contains(&versions)),
                "{start} {versions}"
            );
        }
    }

    #[test]
    fn an_unknown_version_is_not_patched() {
        for version in [(1, 10, 0), (1, 18, 8), (1, 19, 0), (2, 0, 0)] {
            assert!(
                !ALL.iter().any(|patch| patch.applies_to(version)),
                "{version:?}"
            );
        }
    }
}
