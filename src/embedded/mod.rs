//! What runs a dqlite node in this process. `node` and `app` are public as parts of [`dqlite`](crate::dqlite).
//!
//! | module | purpose |
//! | --- | --- |
//! | `node` | one node: libdqlite, its directory, its sockets |
//! | `app` | a node that joins its cluster, and takes the role that the cluster needs |
//! | `home` | the app behind `dqlite:///directory/database`, shared by all pools and processes that name it |

pub mod app;
pub(crate) mod home;
pub mod node;
mod thread;
