//! The process in which the node of a directory runs, `quorate host DIRECTORY`, and the way to it.
//!
//! The host takes no part in queries. libdqlite accepts a Unix connection only from its own process, so the host
//! connects, and passes the descriptor to whoever asks through the socket in the directory.
//!
//! Programs remove, copy and inspect a directory as soon as its last user has closed it or has ended. So the host
//! changes no file after that moment: it stops the node while `close` waits, or it ends without stopping it.
//!
//! | module | purpose |
//! | --- | --- |
//! | `message` | what users and hosts tell each other |
//! | `launch` | finds the program, and starts it |
//! | `bell` | wakes a host whose node lingers |
//! | `link` | a user's connection to the host, which lasts as long as its use |
//! | `guest` | an archiver's use of a directory, which gives way to all others |
//! | `start` | the host, until its node runs |
//! | `serve` | the host, from then on |
//! | `reserve` | frees the unwritten blocks of the log, which no reader notices |

mod bell;
mod guest;
mod launch;
mod link;
mod message;
#[cfg(target_os = "linux")]
mod reserve;
mod serve;
mod start;

pub use crate::embedded::host::guest::Guest;
pub use crate::embedded::host::launch::use_this_program;
pub use crate::embedded::host::start::run;

pub(crate) use crate::embedded::host::launch::{Launched, can_launch, launch};
pub(crate) use crate::embedded::host::link::{Link, Welcome, join, pages};
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::host::message::read_and_write;
