//! The memory of a node object, and the two settings in it that change while the node runs.
//!
//! libdqlite refuses new snapshot parameters once a node runs, although raft reads them anew at each use
//! (`shouldTakeSnapshot` and `takeSnapshotCb` in `replication.c`). No layout is assumed to find them: the size of the
//! object is seen when it is allocated, and their place is the only one that follows libdqlite's own setter.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{io, ptr, slice};

use crate::embedded::node::patches::system::imports::{Object, imported};
use crate::error::Result;

static ALLOCATE: OnceLock<unsafe extern "C" fn(c_int) -> *mut c_void> = OnceLock::new();

#[derive(Clone, Copy)]
enum Recording {
    Off,
    Waiting,
    Found { start: usize, size: usize },
}

thread_local! {
    static RECORDING: Cell<Recording> = const { Cell::new(Recording::Off) };
}

/// Makes `object`, which is `library`, call [`allocate`].
pub(super) fn install(library: &'static libloading::Library, object: &Object) -> io::Result<()> {
    // SAFETY: the type is that of `sqlite3.h`, and libdqlite is never unloaded.
    unsafe {
        let function = imported(library, c"sqlite3_malloc")?;
        ALLOCATE.get_or_init(|| function);
        object.replace(c"sqlite3_malloc", allocate as *const ())
    }
}

/// `sqlite3_malloc`, which also serves [`first_allocation`].
unsafe extern "C" fn allocate(size: c_int) -> *mut c_void {
    // SAFETY: the function accepts every size.
    let block = (ALLOCATE.get()).map_or(ptr::null_mut(), |allocate| unsafe { allocate(size) });
    if let (Recording::Waiting, Ok(size)) = (RECORDING.get(), usize::try_from(size))
        && !block.is_null()
    {
        // SAFETY: the block has just been allocated with this size.
        unsafe { block.cast::<u8>().write_bytes(0, size) };
        let start = block.expose_provenance();
        RECORDING.set(Recording::Found { start, size });
    }
    block
}

/// Runs `create`, and returns the first block that libdqlite allocates in it. The block starts out as zeros, so all of it
/// may be read.
pub(super) fn first_allocation<T>(create: impl FnOnce() -> T) -> (T, Option<Range<usize>>) {
    RECORDING.set(Recording::Waiting);
    let created = create();
    match RECORDING.replace(Recording::Off) {
        Recording::Found { start, size } => (created, Some(start..start + size)),
        _ => (created, None),
    }
}

/// The threshold and the trailing of a node, where raft reads them.
pub(crate) struct SnapshotParams {
    address: usize,
}

impl SnapshotParams {
    /// Finds the parameters in `object`, with `set`, which calls libdqlite's setter. It leaves them at arbitrary values.
    ///
    /// # Safety
    ///
    /// `object` must be the [`first_allocation`] of a node that is not started, and must outlive the result.
    pub(super) unsafe fn find(
        object: &Range<usize>,
        mut set: impl FnMut(u32, u32) -> Result<()>,
    ) -> Result<Option<SnapshotParams>> {
        let mut places = Vec::new();
        for marks in [[0x1357_9bdf, 0x2468_ace0], [0x0f1e_2d3c, 0x4b5a_6978]] {
            set(marks[0], marks[1])?;
            // SAFETY: the block is aligned and initialised, and no thread of the node exists yet.
            let words = unsafe {
                let start = ptr::with_exposed_provenance::<u32>(object.start);
                slice::from_raw_parts(start, object.len() / size_of::<u32>())
            };
            let pairs = words.windows(2).enumerate();
            places.push(Vec::from_iter(
                pairs.filter_map(|(index, pair)| (pair == marks).then_some(index)),
            ));
        }
        Ok(match &places[..] {
            [first, second] if first == second && first.len() == 1 => {
                first.first().map(|index| SnapshotParams {
                    address: object.start + index * size_of::<u32>(),
                })
            }
            _ => None,
        })
    }

    /// Sets both. Raft may see the new value of one with the old value of the other, which is harmless.
    pub(crate) fn set(&self, threshold: u32, trailing: u32) {
        let first = ptr::with_exposed_provenance_mut::<u32>(self.address);
        // SAFETY: the words are aligned and alive, as `find` requires. The node's thread only reads them, with loads of
        // one word, which the processors that `imports` supports do not divide.
        unsafe {
            AtomicU32::from_ptr(first).store(threshold, Ordering::Relaxed);
            AtomicU32::from_ptr(first.add(1)).store(trailing, Ordering::Relaxed);
        }
    }
}
