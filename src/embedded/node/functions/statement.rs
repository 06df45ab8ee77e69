//! What a function asks the engine about the statement that calls it.
#![allow(unsafe_code)]

use std::sync::OnceLock;

use crate::embedded::node::functions::value::Answer;

/// Only the engine has it (`engine/src/requests/statements.c`).
pub(super) static MUST_STOP: OnceLock<unsafe extern "C" fn() -> bool> = OnceLock::new();

/// Reports whether the client of the statement on this thread has gone. SQLite cannot interrupt a function.
pub(super) fn must_stop() -> bool {
    // SAFETY: it takes no arguments, and any thread may call it.
    MUST_STOP.get().is_some_and(|ask| unsafe { ask() })
}

/// Likewise (`engine/src/requests/memory.c`).
pub(super) static CLAIM: OnceLock<unsafe extern "C" fn(usize) -> bool> = OnceLock::new();

/// Asks the node for memory that a function is about to fill. It may wait for that.
pub(super) fn claim(bytes: usize) -> Answer<()> {
    // SAFETY: any thread may call it.
    match CLAIM.get().is_none_or(|ask| unsafe { ask(bytes) }) {
        true => Ok(()),
        false => Err("there is no memory".into()),
    }
}
