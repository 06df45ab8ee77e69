//! The clock by which raft measures its timeouts, which can be set forward for one node.
//!
//! Raft takes the time from `uv_now` (`uvTime` in its `uv.c`). It needs the time only to make progress: no vote or commit
//! is safe because of a clock. `node/consensus/election` keeps the reads current.
#![allow(unsafe_code)]

use std::ffi::c_void;
use std::io;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use crate::embedded::node::patches::system::imports::{Object, imported};
use crate::lock::RwLock;
use crate::process::PerProcess;

static NOW: OnceLock<unsafe extern "C" fn(*const c_void) -> u64> = OnceLock::new();

/// The memory of each node whose clock is ahead, and by how many milliseconds. An entry stays, so that no clock goes back.
type Leads = Vec<(Range<usize>, u64)>;
static LEADS: PerProcess<RwLock<Leads>> = PerProcess::new();

/// Makes the raft of `object`, which is `library`, call [`now`]. Before 1.16.1, raft is a library of its own.
pub(super) fn install(library: &'static libloading::Library, object: &Object) -> io::Result<()> {
    // SAFETY: the type is that of `uv.h`, and the other function is not called. Neither library is ever unloaded.
    unsafe {
        let function = imported(library, c"uv_now")?;
        NOW.get_or_init(|| function);
        let raft = library.get::<*const ()>(b"raft_uv_init\0").ok();
        let raft = raft.and_then(|function| Object::at(function.addr()));
        (raft.as_ref().unwrap_or(object)).replace(c"uv_now", now as *const ())
    }
}

/// `uv_now`, with the lead of the node that contains the loop.
unsafe extern "C" fn now(event_loop: *const c_void) -> u64 {
    // SAFETY: raft passes its loop.
    let now = NOW.get().map_or(0, |now| unsafe { now(event_loop) });
    let leads = LEADS.get().read();
    let own = (leads.iter()).filter(|(node, _)| node.contains(&event_loop.addr()));
    own.fold(now, |now, (_, lead)| now.saturating_add(*lead))
}

/// Sets the clock of the node whose object is the memory `node` forward.
pub(crate) fn advance(node: &Range<usize>, by: Duration) {
    let by = u64::try_from(by.as_millis()).unwrap_or(0);
    let mut leads = LEADS.get().write();
    match leads.iter_mut().find(|(other, _)| other == node) {
        Some((_, lead)) => *lead += by,
        None => leads.push((node.clone(), by)),
    }
}
