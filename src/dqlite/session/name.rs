//! Names of databases that newer servers take for a part of another database.
//!
//! The file system of a node tells the kind of a file by the end of its name. 1.11.1 runs a database `x-wal` or
//! `x-journal` nevertheless. 1.18.6 acknowledges writes to it, and after a restart has lost them, or aborts.

use crate::dqlite::session::DqliteSession;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;

/// SQLITE_CANTOPEN, with which the engine refuses a name (`databases.c`).
const REFUSED: i32 = 14;
/// SQLITE_AUTH, for one that the role of the certificate lacks (`roles.c`).
const DENIED: i32 = 23;

/// Gives the error of an OPEN the kind that says that no other attempt will help.
pub(super) fn as_refusal(error: Error) -> Error {
    match error.code() {
        Some(REFUSED) => Error::new(ErrorKind::Unsupported, error.message()),
        Some(DENIED) => Error::new(ErrorKind::Authentication, error.message()).with_code(DENIED),
        _ => error,
    }
}

impl DqliteSession {
    /// Fails if the server may lose the data of the database `name`, which this session has opened.
    pub(crate) fn check_name(mut self, name: &str, call: &Call<'_>) -> Result<Self> {
        let mut endings = ["-wal", "-journal"].into_iter();
        match endings.find(|ending| name.ends_with(ending)) {
            Some(ending) if self.is_since_1_15(call)? => Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "this server may lose a database whose name ends in {ending}, such as {name}: choose another name"
                ),
            )),
            _ => Ok(self),
        }
    }
}
