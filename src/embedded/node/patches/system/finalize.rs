//! Keeps libdqlite 1.17.0 to 1.17.2, 1.18.0 and 1.18.1 from freeing memory that is in use after a snapshot.
//!
//! They find the buffer with the name of each database by counting the pages that the databases before it have now, not
//! those that they had in the snapshot (`freeSnapshotBufs` in `src/fsm.c`). If one has grown meanwhile, they free a page,
//! or whatever follows the list. So they are shown a list that ends after its first buffer. The names stay allocated: some
//! 32 bytes for each database and snapshot.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_uint, c_void};
use std::ops::Range;
use std::sync::OnceLock;
use std::{ptr, slice};

use crate::embedded::node::patches::system::imports::Object;

/// `snapshot_finalize` of `struct raft_fsm`: the state machine, the list of buffers, and its length.
type Finalize = unsafe extern "C" fn(*mut c_void, *mut c_void, *mut c_uint) -> c_int;

/// The words of `struct raft_fsm` in `src/raft.h`: the version, the data, and five functions.
const WORDS: usize = 7;
/// The place of `snapshot_finalize` among them.
const FINALIZE: usize = 5;

static ORIGINAL: OnceLock<Finalize> = OnceLock::new();

/// Makes the node in `object` call [`finalize`]. Returns false if its state machine is not found.
///
/// # Safety
///
/// `object` must be the initialised memory of a node of such a version that is not started, and not in disk mode.
pub(super) unsafe fn install(object: &Range<usize>) -> bool {
    let start = ptr::with_exposed_provenance_mut::<usize>(object.start);
    // SAFETY: the caller guarantees the memory, which no thread uses yet.
    let words = unsafe { slice::from_raw_parts(start, object.len() / size_of::<usize>()) };
    let is_code = |address: &usize| Object::at(*address).is_some();
    let is_machine = |words: &[usize]| matches!(words, [2, data, functions @ .., 0] if *data != 0 && functions.iter().all(is_code));
    let found = words.windows(WORDS).enumerate();
    let found: Vec<_> = found.filter(|(_, words)| is_machine(words)).collect();
    let [(index, _)] = found[..] else {
        return false;
    };
    // SAFETY: only the state machine has the version 2 before four functions, of which this is the last. All nodes have
    // the same one.
    unsafe {
        let place = start.add(index + FINALIZE).cast::<Finalize>();
        ORIGINAL.get_or_init(|| place.read());
        place.write(finalize);
    }
    true
}

unsafe extern "C" fn finalize(
    machine: *mut c_void,
    list: *mut c_void,
    length: *mut c_uint,
) -> c_int {
    // SAFETY: these are the arguments of the original, which frees the first buffer and the list whatever its length.
    unsafe {
        *length = (*length).min(1);
        (ORIGINAL.get()).map_or(0, |original| original(machine, list, length))
    }
}
