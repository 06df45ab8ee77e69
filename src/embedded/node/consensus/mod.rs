//! What a node adds to dqlite's raft: the guard of its messages, and early elections.

pub(crate) mod behind;
pub(crate) mod election;
pub(crate) mod guard;
pub(crate) mod history;
pub(crate) mod isolation;
pub(crate) mod outdated;
#[cfg(all(test, target_os = "linux"))]
mod simulation;
mod suspicion;
