//! Shows the messages and the progress of raft 0.15 to a filter, through the functions that raft is given for its I/O and
//! its state machine.
#![allow(unsafe_code)]

use std::collections::HashMap;
use std::ffi::{c_int, c_uint};
use std::io;
use std::mem::MaybeUninit;
use std::sync::{Arc, OnceLock};

use crate::embedded::node::patches::messages::{
    ENTRIES, ENTRIES_RESULT, Filter, Message, SNAPSHOT, State, VOTE, VOTE_RESULT,
};
use crate::embedded::node::patches::system::imports::imported;
use crate::embedded::node::patches::system::raft::{self, Io, Machine, Pointer, Raft};
use crate::lock::Mutex;
use crate::process::PerProcess;

/// The timeouts with which `raft_init` leaves a node. They show that its fields are where [`Raft`] has them.
const TIMEOUTS: [c_uint; 3] = [1000, 100, 30_000];
const IO_ERROR: c_int = 18;

struct Functions {
    free: unsafe extern "C" fn(Pointer),
    close_configuration: unsafe extern "C" fn(*mut raft::Configuration),
}

static RAFT: OnceLock<Functions> = OnceLock::new();
/// The functions that are replaced. All nodes have the same ones.
static ORIGINALS: OnceLock<(raft::Start, raft::Send, raft::Apply)> = OnceLock::new();
static RECEIVE: OnceLock<raft::Receive> = OnceLock::new();

/// The address of a node's [`Raft`], and its filter.
type Node = (usize, Arc<dyn Filter>);

/// By the addresses of both their [`Io`] and their [`Machine`].
static NODES: PerProcess<Mutex<HashMap<usize, Node>>> = PerProcess::new();

/// The filter of a node is called while this lives.
pub(super) struct Filtered(Arc<dyn Filter>);

impl Drop for Filtered {
    fn drop(&mut self) {
        let mut nodes = NODES.get().lock();
        nodes.retain(|_, (_, filter)| !Arc::ptr_eq(filter, &self.0));
    }
}

pub(super) fn install(library: &'static libloading::Library) -> io::Result<()> {
    // SAFETY: the types are those of `raft.h`, and libdqlite is never unloaded.
    let functions = unsafe {
        Functions {
            free: imported(library, c"raft_free")?,
            close_configuration: imported(library, c"raft_configuration_close")?,
        }
    };
    RAFT.get_or_init(|| functions);
    Ok(())
}

/// Reports whether a node has the layout of raft 0.15.
///
/// # Safety
///
/// `raft_init` must just have returned for `raft`. No version of it is smaller than [`Raft`].
pub(super) unsafe fn has_known_layout(raft: *const Raft) -> bool {
    // SAFETY: guaranteed by the caller.
    size_of::<Pointer>() == 8 && unsafe { (*raft).timeouts } == TIMEOUTS
}

/// # Safety
///
/// `io` must be that of a node that is not started, and has the known layout.
pub(super) unsafe fn attach(io: *mut Io, filter: &Arc<dyn Filter>) -> Filtered {
    // SAFETY: guaranteed by the caller. No other thread uses the node yet.
    unsafe {
        let (raft, machine) = ((*io).raft, (*(*io).raft).machine);
        ORIGINALS.get_or_init(|| ((*io).start, (*io).send, (*machine).apply));
        let node = (raft.expose_provenance(), Arc::clone(filter));
        let both = [(io.addr(), node.clone()), (machine.addr(), node)];
        NODES.get().lock().extend(both);
        ((*io).start, (*io).send, (*machine).apply) = (start, send, apply);
    }
    Filtered(Arc::clone(filter))
}

/// Returns the node that a part belongs to, unless it was abandoned.
fn node_of<T>(part: *mut T) -> Option<(*const Raft, Arc<dyn Filter>)> {
    let (raft, filter) = NODES.get().lock().get(&part.addr())?.clone();
    Some((std::ptr::with_exposed_provenance(raft), filter))
}

/// # Safety
///
/// This must be the thread of the node.
unsafe fn state_of(raft: *const Raft) -> State {
    // SAFETY: guaranteed by the caller.
    let raft = unsafe { &*raft };
    State {
        id: raft.id,
        term: raft.term,
        stored: raft.stored,
        committed: raft.committed,
        servers: raft.configuration.servers,
        server_count: raft.configuration.count as usize,
    }
}

/// # Safety
///
/// The fields of the message's kind must be set.
unsafe fn summary_of(message: *const raft::Message) -> Message {
    // SAFETY: guaranteed by the caller.
    unsafe {
        let mut summary = Message::new((*message).kind.into(), (*message).peer, (*message).term);
        summary.address = (*message).address;
        let rest = &raw const (*message).rest;
        match summary.kind {
            ENTRIES => {
                let entries = (*rest).entries;
                (summary.index, summary.log_term) = (entries.index, entries.log_term);
                summary.entries = entries.count.into();
                if entries.count > 0 {
                    summary.first_term = (*entries.first).term;
                }
            }
            ENTRIES_RESULT => [summary.rejected, summary.index] = (*rest).entries_result,
            VOTE => [_, summary.index, summary.log_term] = (*rest).vote,
            VOTE_RESULT => summary.rejected = ((*rest).is_granted == 0).into(),
            SNAPSHOT => {
                summary.index = (*rest).snapshot.index;
                summary.log_term = (*rest).snapshot.log_term;
            }
            _ => {}
        }
        summary
    }
}

unsafe extern "C" fn start(
    io: *mut Io,
    milliseconds: c_uint,
    tick: Pointer,
    original: raft::Receive,
) -> c_int {
    RECEIVE.get_or_init(|| original);
    // SAFETY: these are the arguments of the original.
    ORIGINALS.get().map_or(IO_ERROR, |(start, ..)| unsafe {
        start(io, milliseconds, tick, receive)
    })
}

unsafe extern "C" fn receive(io: *mut Io, message: *mut raft::Message) {
    let (Some(original), Some(functions)) = (RECEIVE.get(), RAFT.get()) else {
        return;
    };
    // SAFETY: these are the arguments of the original, which owns the memory that the message points to.
    unsafe {
        let Some((raft, filter)) = node_of(io) else {
            return original(io, message);
        };
        let summary = summary_of(message);
        let rest = &raw mut (*message).rest;
        if filter.admit(&state_of(raft), &summary) {
            original(io, message);
            filter.note_handled(&state_of(raft));
        } else if summary.entries > 0 {
            (functions.free)((*(*rest).entries.first).batch);
            (functions.free)((*rest).entries.first.cast());
        } else if summary.kind == SNAPSHOT {
            (functions.close_configuration)(&raw mut (*rest).snapshot.configuration);
            (functions.free)((*rest).snapshot.data);
        }
    }
}

unsafe extern "C" fn send(
    io: *mut Io,
    request: Pointer,
    message: *const raft::Message,
    sent: Pointer,
) -> c_int {
    let Some((_, original, _)) = ORIGINALS.get() else {
        return IO_ERROR;
    };
    // SAFETY: these are the arguments of the original, which encodes the message before it returns.
    unsafe {
        let mut copy = message.cast::<MaybeUninit<raft::Message>>().read();
        let amended = copy.as_mut_ptr();
        if let Some((raft, filter)) = node_of(io) {
            let mut summary = summary_of(message);
            filter.amend(&state_of(raft), &mut summary);
            match summary.kind {
                ENTRIES_RESULT => {
                    (*amended).rest.entries_result = [summary.rejected, summary.index]
                }
                VOTE_RESULT => (*amended).term = summary.term,
                _ => {}
            }
        }
        original(io, request, amended, sent)
    }
}

unsafe extern "C" fn apply(machine: *mut Machine, entry: Pointer, result: Pointer) -> c_int {
    // SAFETY: these are the arguments of the original, on the node's thread.
    unsafe {
        if let Some((raft, filter)) = node_of(machine) {
            filter.note_applying(&state_of(raft));
        }
        (ORIGINALS.get()).map_or(IO_ERROR, |(.., apply)| apply(machine, entry, result))
    }
}
