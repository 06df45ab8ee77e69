//! What the test needs of a database, and of a server of it.

use std::time::Duration;

use crate::case::{Action, Failure};
use crate::write::Write;

pub(crate) struct Database {
    pub(crate) name: &'static str,
    pub(crate) writes: &'static [Write],
    pub(crate) failures: fn() -> Vec<Failure>,
    /// The placeholders of a statement's id, of the `n` of the row with the code, and of the code.
    pub(crate) parameters: [&'static str; 3],
    /// The text for `{out}`; `{width}` is the length of its second column.
    pub(crate) out: &'static str,
    /// The text for `{v}` with [`Code::Expression`](crate::write::Code::Expression), unless `{out}` fails for it.
    pub(crate) failing_v: Option<&'static str>,
    /// Whether the server waits for a lock. Otherwise the driver does.
    pub(crate) waits_for_locks: bool,
    /// Whether the server may keep its lock for ever if the connection is lost while it sends the rows of a write in
    /// several parts. No driver can prevent that, so such a combination runs only if it is named.
    pub(crate) hangs_if_cut_amid_rows: bool,
}

/// A database that one thread uses alone, with an observer: a connection that shares no code with the library.
///
/// An error means that the server has ended or hangs.
pub(crate) trait Server {
    fn address(&self) -> String;

    fn url(&self) -> String;

    fn exec(&mut self, sql: &str) -> Result<(), String>;

    /// Returns the rows of a query for integers. A table that does not exist has none.
    fn query(&mut self, sql: &str) -> Result<Vec<Vec<i64>>, String>;

    /// Takes the lock that statements wait for.
    fn lock(&mut self) -> Result<(), String>;

    fn unlock(&mut self) -> Result<(), String>;

    /// Reports whether a statement waits on the server: for the lock, for the disk in a slow commit, or for a standby.
    fn has_waiter(&mut self) -> Result<bool, String>;

    /// Does to the program's sessions what an administrator can do.
    fn administer(&mut self, action: Action) -> Result<(), String>;

    /// Reports whether the server has nothing left to do for the program. `is_closed` says that its pool is closed.
    fn is_quiet(&mut self, is_closed: bool) -> Result<bool, String>;

    /// Sets the time limit of the observer's requests.
    fn set_patience(&mut self, patience: Duration);

    /// Replaces a server that has ended or hangs.
    fn replace(&mut self);
}
