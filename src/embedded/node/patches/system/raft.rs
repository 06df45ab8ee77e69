//! The types of `raft.h` in raft 0.15, which dqlite 1.11 uses as a library of its own, as far as the patches need them.

use std::ffi::{c_char, c_int, c_uint, c_ushort, c_void};

use crate::embedded::node::patches::messages::Server;

pub(super) type Pointer = *mut c_void;
pub(super) type Receive = unsafe extern "C" fn(*mut Io, *mut Message);
pub(super) type Start = unsafe extern "C" fn(*mut Io, c_uint, Pointer, Receive) -> c_int;
pub(super) type Send = unsafe extern "C" fn(*mut Io, Pointer, *const Message, Pointer) -> c_int;
pub(super) type Appended = unsafe extern "C" fn(Pointer, c_int);
pub(super) type Append = unsafe extern "C" fn(*mut Io, Pointer, Pointer, c_uint, Appended) -> c_int;
pub(super) type Apply = unsafe extern "C" fn(*mut Machine, Pointer, Pointer) -> c_int;

/// The beginning of `struct raft_io`, which a program may implement, and so is part of raft's public interface.
#[repr(C)]
pub(super) struct Io {
    version: c_int,
    /// Set once raft is initialised.
    pub(super) raft: *mut Raft,
    implementation: Pointer,
    message: [c_char; 256],
    init_close_load: [Pointer; 3],
    pub(super) start: Start,
    bootstrap_to_set_vote: [Pointer; 4],
    pub(super) send: Send,
    pub(super) append: Append,
}

/// The beginning of `struct raft_fsm`.
#[repr(C)]
pub(super) struct Machine {
    version: c_int,
    data: Pointer,
    pub(super) apply: Apply,
}

/// The beginning of `struct raft`, for pointers of 64 bits.
#[repr(C)]
pub(super) struct Raft {
    data_and_tracer: [Pointer; 2],
    pub(super) io: *mut Io,
    pub(super) machine: *mut Machine,
    pub(super) id: u64,
    address: Pointer,
    pub(super) term: u64,
    vote: u64,
    log: [u64; 9],
    pub(super) configuration: Configuration,
    configuration_indices: [u64; 2],
    /// Those of an election, a heartbeat and a snapshot, in milliseconds.
    pub(super) timeouts: [c_uint; 3],
    pub(super) committed: u64,
    applied: u64,
    pub(super) stored: u64,
}

#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct Configuration {
    pub(super) servers: *const Server,
    pub(super) count: c_uint,
}

#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct Message {
    pub(super) kind: c_ushort,
    pub(super) peer: u64,
    pub(super) address: *const c_char,
    /// The first field of each kind.
    pub(super) term: u64,
    pub(super) rest: Rest,
}

#[repr(C)]
#[derive(Clone, Copy)]
pub(super) union Rest {
    pub(super) entries: Entries,
    /// The index that is refused, and the last one.
    pub(super) entries_result: [u64; 2],
    /// The candidate, and the index and the term of its last entry.
    pub(super) vote: [u64; 3],
    pub(super) is_granted: u8,
    pub(super) snapshot: Snapshot,
}

#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct Entries {
    pub(super) index: u64,
    pub(super) log_term: u64,
    committed: u64,
    pub(super) first: *mut Entry,
    pub(super) count: c_uint,
}

#[repr(C)]
pub(super) struct Entry {
    pub(super) term: u64,
    kind: c_ushort,
    data: Pointer,
    size: usize,
    /// The allocation that has the data of all entries of a message.
    pub(super) batch: Pointer,
}

#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct Snapshot {
    pub(super) index: u64,
    pub(super) log_term: u64,
    pub(super) configuration: Configuration,
    configuration_index: u64,
    pub(super) data: Pointer,
    size: usize,
}
