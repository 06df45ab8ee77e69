//! The rules of a session with Picodata, which speaks PostgreSQL's protocol but has no transactions. A statement that succeeds
//! on PostgreSQL runs none of this. What concerns the whole cluster is in `src/picodata`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `guard` | what a text means there, and the option `crash_guard`; `hazards`: what that refuses |
//! | `outcome` | the proofs that a statement was not applied |
//! | `amend` | changes or refuses a text for which the server would get a value wrong |
//! | `doubles` | the text that keeps the fraction of a parameter |
//! | `gate` | holds back a statement that the cluster would get wrong; `needs`: the buckets of a statement; `explain`: asks for them |
//! | `leader` | holds back a write to a global table while there is no raft leader |
//! | `own_writes` | what the pool has written to global tables; `catch_up`: waits until an instance has it |
//! | `refused` | retries a statement that an instance cannot run yet; `one_bucket`: whether a write has only one part |
//! | `tiers` | keeps a block from an instance that would put its rows into the wrong bucket; `bucket_counts`: what that compares |
//! | `texts` | a text of the program as a part of one of the driver |
//! | `resume` | sends the rest of a batch again that was skipped after an error; `resumption`: what is kept for that |
//! | `room` | gives statements back to an instance that has no room for another |
//! | `weight` | whether a statement may be why its instance is silent |
//! | `gathered` | many rows of an INSERT as one statement |

pub(super) mod amend;
pub(crate) mod bucket_counts;
pub(crate) mod catch_up;
pub(super) mod doubles;
mod explain;
pub(crate) mod gate;
mod gathered;
pub(super) mod guard;
pub(super) mod hazards;
mod leader;
pub(crate) mod needs;
mod one_bucket;
pub(crate) mod outcome;
pub(crate) mod own_writes;
pub(crate) mod refused;
mod resume;
pub(super) mod resumption;
mod room;
mod texts;
pub(crate) mod tiers;
pub(crate) mod weight;
