//! Keeps a node of 1.11 from going on after a failed write to its log.
//!
//! Raft before 0.16 sends an entry to the followers while it writes it. If the write fails, it gives the same index and term
//! to the next entry (`appendLeaderCb` in its `replication.c`), which the followers confirm without storing it. A follower
//! keeps an entry in memory that it could not write, and writes the next one in its place. So the log takes no entry after
//! such a failure, and the node is told to stop. A node that has never called another one goes on.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::collections::HashMap;
use std::ffi::{c_char, c_int, c_uint};
use std::io;
use std::sync::{Arc, OnceLock};

use crate::embedded::node::patches::failure::Failure;
use crate::embedded::node::patches::system::imports::{Object, imported};
use crate::embedded::node::patches::system::messages::has_known_layout;
use crate::embedded::node::patches::system::raft::{Append, Appended, Io, Pointer};
use crate::lock::Mutex;
use crate::process::PerProcess;

// From `raft.h`.
const CANCELED: c_int = 13;
const IO_ERROR: c_int = 18;

struct Functions {
    init: unsafe extern "C" fn(Pointer, *mut Io, Pointer, u64, *const c_char) -> c_int,
}

static RAFT: OnceLock<Functions> = OnceLock::new();
/// All nodes have the same one.
static APPEND: OnceLock<Append> = OnceLock::new();

#[derive(Default)]
struct Logs {
    /// By the address of their `raft_io`.
    nodes: HashMap<usize, Arc<Failure>>,
    /// The writes that are in progress, by the address of their request.
    writes: HashMap<usize, (Appended, Arc<Failure>)>,
}

static LOGS: PerProcess<Mutex<Logs>> = PerProcess::new();

thread_local! {
    /// The address of the `raft_io` that this thread has initialised last, and whether its raft has the known layout.
    static CREATED: Cell<Option<(usize, bool)>> = const { Cell::new(None) };
}

/// The writes of a node are watched while this lives.
pub(super) struct Watch(usize, Arc<Failure>, bool);

impl Watch {
    /// Returns the node's `raft_io`, if its raft has the known layout.
    pub(super) fn known_io(&self) -> Option<*mut Io> {
        self.2
            .then(|| std::ptr::with_exposed_provenance_mut(self.0))
    }

    pub(super) fn state(&self) -> Arc<Failure> {
        Arc::clone(&self.1)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // A node that was abandoned may still run.
        if !self.1.has_failed() {
            let nodes = &mut LOGS.get().lock().nodes;
            nodes.retain(|io, node| *io != self.0 || !Arc::ptr_eq(node, &self.1));
        }
    }
}

/// Makes `object`, which is `library`, call [`init`].
pub(super) fn install(library: &'static libloading::Library, object: &Object) -> io::Result<()> {
    // SAFETY: the types are those of `raft.h`, and libdqlite is never unloaded.
    unsafe {
        let functions = Functions {
            init: imported(library, c"raft_init")?,
        };
        RAFT.get_or_init(|| functions);
        object.replace(c"raft_init", init as *const ())
    }
}

/// Runs `create`, and watches the node that it creates, if this patch is installed.
pub(super) fn watch<T>(create: impl FnOnce() -> T) -> (T, Option<Watch>) {
    CREATED.set(None);
    let created = create();
    let watch = CREATED.take().map(|(io, is_known)| {
        let state = Arc::<Failure>::default();
        LOGS.get().lock().nodes.insert(io, Arc::clone(&state));
        Watch(io, state, is_known)
    });
    (created, watch)
}

/// `raft_init`, which also makes raft call [`append`].
unsafe extern "C" fn init(
    raft: Pointer,
    io: *mut Io,
    machine: Pointer,
    id: u64,
    address: *const c_char,
) -> c_int {
    // SAFETY: these are the arguments of the original. `io` is initialised, and no other thread knows it yet.
    unsafe {
        let code = (RAFT.get()).map_or(IO_ERROR, |one| (one.init)(raft, io, machine, id, address));
        if code == 0 && (*io).raft == raft.cast() {
            APPEND.get_or_init(|| (*io).append);
            (*io).append = append;
            CREATED.set(Some((io.expose_provenance(), has_known_layout((*io).raft))));
        }
        code
    }
}

/// Raft sends no entry that this function refuses.
unsafe extern "C" fn append(
    io: *mut Io,
    request: Pointer,
    entries: Pointer,
    count: c_uint,
    done: Appended,
) -> c_int {
    let Some(original) = APPEND.get() else {
        return IO_ERROR;
    };
    // SAFETY: these are the arguments of the original.
    unsafe {
        let node = LOGS.get().lock().nodes.get(&io.addr()).cloned();
        let Some(node) = node else {
            return original(io, request, entries, count, done);
        };
        if node.has_failed() {
            return IO_ERROR;
        }
        (LOGS.get().lock().writes).insert(request.addr(), (done, node));
        let code = original(io, request, entries, count, appended);
        if code != 0 {
            LOGS.get().lock().writes.remove(&request.addr());
        }
        code
    }
}

unsafe extern "C" fn appended(request: Pointer, status: c_int) {
    let Some((done, node)) = LOGS.get().lock().writes.remove(&request.addr()) else {
        return;
    };
    // Writes are cancelled when the node stops.
    if status != 0 && status != CANCELED && node.has_peer() {
        node.fail(
            "it could not write to its log, after which dqlite 1.11 would lose acknowledged writes"
                .into(),
        );
    }
    // SAFETY: this is the function that raft has given for this request.
    unsafe { done(request, status) }
}
