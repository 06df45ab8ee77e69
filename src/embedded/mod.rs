//! What runs a dqlite node. `node` and `app` are public as parts of [`dqlite`](crate::dqlite).
//!
//! | module | purpose |
//! | --- | --- |
//! | `node` | one node: libdqlite, its directory, its sockets |
//! | `app` | a node that joins its cluster, and takes the role that the cluster needs |
//! | `home` | the app behind `dqlite:///directory/database`, shared by all pools and processes that name it |
//! | `runner` | finds or starts the process that runs that app |
//! | `host` | the process of its own in which that app runs, `quorate host` |
//! | `private` | what both do with that app |
//! | `linux` | the calls that only Linux has, and the refusal on other systems |
//! | `throwaway` | the temporary directory behind `dqlite://:memory:` |

pub mod app;
pub(crate) mod home;
pub mod host;
mod linux;
pub mod node;
mod port;
mod private;
mod runner;
mod thread;
mod throwaway;
pub(crate) mod version;
