//! Continuous backup and point-in-time recovery (docs/disaster-recovery.md, docs/archive-format.md).
//!
//! | module | purpose |
//! | --- | --- |
//! | `time` | times as people type them, and as they are shown |
//! | `layout` | the timelines of an archive, and the names of their files |
//! | `recorder` | writes the files of one timeline |
//! | `source` | connects to the leader |
//! | `follow` | `quorate backup --follow`: decides when a timeline and a base backup begin |
//! | `retention` | deletes what has expired |
//! | `upkeep` | runs that, and verifies the last files, on a thread |
//! | `metrics` | the lag |
//! | `plan` | finds a moment, and the files that lead to it |
//! | `rebuild` | makes SQLite files of those |
//! | `listing` | `quorate restore --list` |

pub(crate) mod follow;
pub(crate) mod layout;
pub(crate) mod listing;
mod metrics;
pub(crate) mod plan;
pub(crate) mod rebuild;
mod recorder;
mod retention;
mod source;
pub(crate) mod time;
mod upkeep;
