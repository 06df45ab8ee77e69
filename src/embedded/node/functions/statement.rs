//! What a function asks the engine about the statement that calls it.
#![allow(unsafe_code)]

use crate::embedded::node::engine::calls;
use crate::embedded::node::functions::value::Answer;

/// Reports whether the client of the statement on this thread has gone. SQLite cannot interrupt a function.
pub(super) fn must_stop() -> bool {
    // SAFETY: any thread may call it (`engine/src/requests/statements.c`).
    unsafe { calls::must_stop() }
}

/// Asks the node for memory that a function is about to fill. It may wait for that.
pub(super) fn claim(bytes: usize) -> Answer<()> {
    // SAFETY: any thread may call it (`engine/src/requests/memory.c`).
    match unsafe { calls::claim(bytes) } {
        true => Ok(()),
        false => Err("there is no memory".into()),
    }
}
