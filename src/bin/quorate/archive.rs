//! Continuous backup and point-in-time recovery (docs/disaster-recovery.md, src/dqlite/copies/ARCHIVE.md).
//!
//! | module | purpose |
//! | --- | --- |
//! | `time` | times as people type them, and as they are shown |
//! | `layout` | the timelines of an archive, and the names of their files |
//! | `chain` | chooses among files that overlap |
//! | `draft` | a file until it has its name |
//! | `recorder` | writes the files of one timeline |
//! | `source` | connects to the leader |
//! | `follow` | `quorate backup --follow`: decides when a timeline and a base backup begin |
//! | `retention` | deletes what has expired |
//! | `merge` | makes one file of the small ones of a period |
//! | `upkeep` | runs both, and verifies the last files, on a thread |
//! | `rclone` | lists, copies and deletes the files of a remote |
//! | `inventory` | what the remote has, lacks and does not need |
//! | `others` | the timelines of other archivers there |
//! | `upload` | keeps the remote current |
//! | `metrics` | the lags |
//! | `store` | the folder or the remote that a restore reads |
//! | `scratch` | its temporary folder |
//! | `overlap` | tells copies of one history from rivals |
//! | `plan` | finds a moment, and the files that lead to it |
//! | `rebuild` | makes SQLite files of those |
//! | `listing` | `quorate restore --list` |

mod chain;
mod draft;
pub(crate) mod follow;
mod inventory;
pub(crate) mod layout;
pub(crate) mod listing;
mod merge;
mod metrics;
mod others;
mod overlap;
pub(crate) mod plan;
pub(crate) mod rclone;
pub(crate) mod rebuild;
mod recorder;
mod retention;
mod scratch;
mod source;
pub(crate) mod store;
pub(crate) mod time;
mod upkeep;
mod upload;

use std::thread::{self, JoinHandle};

use quorate::{Error, ErrorKind};

fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> quorate::Result<JoinHandle<T>> {
    let started = thread::Builder::new().spawn(work);
    started.map_err(|error| Error::new(ErrorKind::Store, format!("cannot start a thread: {error}")))
}
