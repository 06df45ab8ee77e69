//! The rules of a session with Picodata, which speaks PostgreSQL's protocol but has no transactions. A statement that succeeds
//! on PostgreSQL runs none of this. What concerns the whole cluster is in `src/picodata`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `guard` | what a text means there, and the option `crash_guard`; `hazards`: what that refuses |
//! | `outcome` | the proofs that a statement was not applied |
//! | `doubles` | the text that keeps the fraction of a parameter |
//! | `leader` | holds back a write to a global table while there is no raft leader |
//! | `reads` | retries a read that an instance cannot run yet |
//! | `resume` | sends the rest of a batch again that was skipped after an error; `resumption`: what is kept for that |
//! | `gathered` | many rows of an INSERT as one statement |

pub(super) mod doubles;
mod gathered;
pub(super) mod guard;
pub(super) mod hazards;
mod leader;
pub(crate) mod outcome;
mod reads;
mod resume;
pub(super) mod resumption;
