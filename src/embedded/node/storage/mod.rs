//! The log, the snapshots and the term in a data directory, read without libdqlite.
//!
//! libdqlite is no judge of damage: it drops a segment with a wrong checksum and goes on, and aborts on an open segment that
//! is cut short. So the files are examined before it sees them.
//!
//! | module | purpose |
//! | --- | --- |
//! | `checksum` | raft's checksum |
//! | `format` | the layout of the files, without I/O |
//! | `listing` | the files of a directory, by their names |
//! | `terms` | the terms that tell clusters apart |
//! | `progress` | the record of how far the node has got |
//! | `torn` | the proof that a write was never completed |
//! | `seal` | the files that need no examination after an orderly stop |
//! | `survey` | what is damaged, and what is whole |
//! | `replay` | the pages of the databases that a log has |
//! | `repair` | everything that changes the files |
//! | `mode` | the choice of `storage` and `quota`, and its records |

mod checksum;
pub(crate) mod format;
pub(super) mod listing;
pub(super) mod mode;
pub(super) mod progress;
pub(super) mod repair;
pub(crate) mod replay;
pub(super) mod seal;
pub(super) mod survey;
pub(super) mod terms;
mod torn;
