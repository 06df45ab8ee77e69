//! What `engine/src/watch.c` reports of a node.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::facts::Facts;
use crate::embedded::node::engine::calls::Put;
use crate::node_store::NodeRole;

/// Receives the reports of a node. It is called on the node's loop, so it must not wait for anything.
pub(crate) trait Watcher: Send + Sync {
    /// Called at the start, with each heartbeat, and when the node's standing has changed.
    fn observe(&self, report: Report);
    /// A client asks for them.
    fn facts(&self) -> Facts;
    /// An entry of this leader, with one commit or several, was committed and applied.
    fn note_commit(&self, took: Duration);
    /// A write has reached the disk.
    fn note_flush(&self, flush: Flush);
}

/// A synchronous write of the log, or of the term or the vote.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flush {
    pub(crate) took: Duration,
    pub(crate) bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) address: String,
    pub(crate) role: NodeRole,
    /// Whether it does not answer. Only a leader knows that, and not of a spare.
    pub(crate) is_silent: bool,
}

/// The place of a node in its cluster, as far as the node knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    pub(crate) id: u64,
    pub(crate) term: u64,
    /// The id and the address of the leader, if this node leads or hears it.
    pub(crate) leader: Option<(u64, String)>,
    pub(crate) members: Vec<Member>,
    /// The longest silence that raft accepts, and the longest time until it tries an election again.
    pub(crate) patience: Duration,
}

impl Standing {
    pub(crate) fn leads(&self) -> bool {
        self.leader.as_ref().is_some_and(|(id, _)| *id == self.id)
    }

    pub(crate) fn member(&self, id: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    pub(crate) fn role(&self) -> Option<NodeRole> {
        self.member(self.id).map(|member| member.role)
    }

    /// Reports whether the leader sends its log to this node.
    pub(crate) fn is_replica(&self) -> bool {
        self.role().is_some_and(|role| role != NodeRole::Spare)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        let members = self.members.iter();
        members.filter(|member| member.role == NodeRole::Voter)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    pub(crate) standing: Standing,
    /// For each member, the committed entries that it has not stored. Only a leader knows them.
    pub(crate) lags: Vec<u64>,
    /// The longest time between two reports of a loop that runs.
    pub(crate) heartbeat: Duration,
    /// The write to the log that has not ended yet.
    pub(crate) writing: Option<Flush>,
    pub(crate) log: Log,
    pub(crate) totals: Totals,
    pub(crate) commits: Commits,
    /// The quota in bytes.
    pub(crate) data_limit: u64,
    pub(crate) memory: Memory,
    /// Whether the node leads, and the quota refuses writes.
    pub(crate) is_full: bool,
}

/// The `enum figure` of the engine, in bytes. They are 0 unless the totals were asked for.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Memory {
    pub(crate) limit: u64,
    /// What the kernel counts against the nearest limit.
    pub(crate) used: u64,
    pub(crate) claims: u64,
    pub(crate) connections: u64,
    pub(crate) sql: u64,
    pub(crate) buffers: u64,
    pub(crate) pages: u64,
    pub(crate) old_pages: u64,
    pub(crate) log: u64,
    /// The number of pages that the process has read from snapshots and segments.
    pub(crate) reads: u64,
}

#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Log {
    pub(crate) elections: u64,
    /// The last entry that this node or its leader knows to be committed.
    pub(crate) committed: u64,
    pub(crate) applied: u64,
    pub(crate) entries: u64,
}

/// `session_totals` and `page_totals` of the engine. They are 0 unless they were asked for.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Totals {
    pub(crate) connections: u64,
    pub(crate) waiting: u64,
    pub(crate) waits: u64,
    pub(crate) longest_lock_ms: u64,
    pub(crate) databases: u64,
    pub(crate) data_bytes: u64,
    pub(crate) wal_bytes: u64,
}

/// What the node has committed as a leader, since it was started.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Commits {
    pub(crate) transactions: u64,
    pub(crate) entries: u64,
    /// The commits that were made in memory, and given up with their entry or the leadership.
    pub(crate) lost: u64,
}

#[repr(C)]
struct RawMember {
    id: u64,
    address: *const c_char,
    role: u64,
    heard: u64,
    lag: u64,
}

/// Times are nanoseconds.
#[repr(C)]
struct Observation {
    now: u64,
    id: u64,
    term: u64,
    leader: u64,
    leader_address: *const c_char,
    members: *const RawMember,
    member_count: u64,
    heartbeat: u64,
    patience: u64,
    log: Log,
    write_began: u64,
    write_size: u64,
    totals: Totals,
    commits: Commits,
    data_limit: u64,
    memory: Memory,
    is_full: u64,
}

type Context = *const Arc<dyn Watcher>;

#[repr(C)]
pub(super) struct Calls {
    observe: unsafe extern "C" fn(Context, *const Observation),
    note_commit: unsafe extern "C" fn(Context, u64),
    note_flush: unsafe extern "C" fn(Context, u64, u64),
}

pub(super) static CALLS: Calls = Calls {
    observe,
    note_commit,
    note_flush,
};

/// # Safety
///
/// `text` must be NULL or end with a NUL.
unsafe fn copied(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: guaranteed by the caller.
    let text = unsafe { CStr::from_ptr(text) };
    text.to_string_lossy().into_owned()
}

/// # Safety
///
/// Both pointers must be valid, and so must those of the observation.
unsafe extern "C" fn observe(watcher: Context, seen: *const Observation) {
    // SAFETY: guaranteed by the caller.
    let (watcher, seen) = unsafe { (&*watcher, &*seen) };
    // SAFETY: as above. The engine has an array also for no members.
    let members = unsafe { std::slice::from_raw_parts(seen.members, seen.member_count as usize) };
    let since = |time| Duration::from_nanos(seen.now.saturating_sub(time));
    let patience = Duration::from_nanos(seen.patience);
    let member = |raw: &RawMember| Member {
        id: raw.id,
        // SAFETY: as above.
        address: unsafe { copied(raw.address) },
        role: match raw.role {
            0 => NodeRole::StandBy,
            1 => NodeRole::Voter,
            _ => NodeRole::Spare,
        },
        is_silent: since(raw.heard) > patience,
    };
    // SAFETY: as above.
    let leader = (seen.leader != 0).then(|| (seen.leader, unsafe { copied(seen.leader_address) }));
    watcher.observe(Report {
        standing: Standing {
            id: seen.id,
            term: seen.term,
            leader,
            members: members.iter().map(member).collect(),
            patience,
        },
        lags: members.iter().map(|member| member.lag).collect(),
        heartbeat: Duration::from_nanos(seen.heartbeat),
        writing: (seen.write_size != 0).then(|| Flush {
            took: since(seen.write_began),
            bytes: seen.write_size,
        }),
        log: seen.log,
        totals: seen.totals,
        commits: seen.commits,
        data_limit: seen.data_limit,
        memory: seen.memory,
        is_full: seen.is_full != 0,
    });
}

/// # Safety
///
/// `watcher` must be a [`Context`], and `put` must append bytes to `answer`.
pub(super) unsafe extern "C" fn describe(
    watcher: *const c_void,
    put: Put,
    answer: *mut c_void,
) -> c_int {
    // SAFETY: guaranteed by the caller.
    let text = unsafe { &*watcher.cast::<Arc<dyn Watcher>>() }
        .facts()
        .encode()
        + "\0";
    // SAFETY: as above.
    unsafe { put(answer, text.as_ptr(), text.len()) }
}

/// # Safety
///
/// `watcher` must be valid.
unsafe extern "C" fn note_commit(watcher: Context, nanoseconds: u64) {
    // SAFETY: guaranteed by the caller.
    unsafe { &*watcher }.note_commit(Duration::from_nanos(nanoseconds));
}

/// # Safety
///
/// `watcher` must be valid.
unsafe extern "C" fn note_flush(watcher: Context, nanoseconds: u64, bytes: u64) {
    let took = Duration::from_nanos(nanoseconds);
    // SAFETY: guaranteed by the caller.
    unsafe { &*watcher }.note_flush(Flush { took, bytes });
}
