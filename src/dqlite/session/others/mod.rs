//! The workarounds for servers that do not speak the native protocol: other builds of dqlite, and earlier releases of the
//! engine. A native session never enters them. The stages `old-dqlite` and `unpatched-dqlite` of the tests run them on 1.11.1 and
//! 1.18.7.
//!
//! | file | the driver | the engine instead |
//! | --- | --- | --- |
//! | `savepoint` | wraps a write in a savepoint | replicates what a failed write has committed |
//! | `bytecode`, `program` | reads from EXPLAIN what a failed write has left | reports it |
//! | `rollback` | finds the writes that may end their transaction | runs no statement of a transaction after its end |
//! | `guard` | refuses values that crash the server | takes them |
//! | `versions` | probes the version, sends settings, and asks for the last row id | needs none of it |

mod bytecode;
pub(super) mod guard;
pub(super) mod program;
mod rollback;
mod savepoint;
pub(super) mod savepoint_state;
mod versions;
