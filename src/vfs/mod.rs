//! The VFS `quorate`, with which a program's own SQLite uses a database of a cluster. `docs/vfs.md` is the manual.
//!
//! ```no_run
//! # #[cfg(feature = "sqlite-store")]
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! quorate::vfs::register()?;
//! let shop = rusqlite::Connection::open("file:shop.db?vfs=quorate")?;
//! shop.execute("CREATE TABLE IF NOT EXISTS fruit (name TEXT)", ())?;
//! # Ok(())
//! # }
//! # #[cfg(not(feature = "sqlite-store"))]
//! # fn main() {}
//! ```

mod cache;
mod codes;
mod commit;
mod database;
mod file;
mod leader;
mod local;
mod overlay;
mod place;
mod snapshot;
mod source;
mod spool;
pub(crate) mod sqlite;

#[cfg(feature = "sqlite-store")]
pub use crate::vfs::sqlite::linked::{register, register_as_default};
