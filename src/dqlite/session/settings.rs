//! The settings that dqlite 1.11 needs for large writes. A session sends them before its first write.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;

/// Keeps in memory what SQLite would otherwise write to temporary files, or to the database before the commit: in dqlite
/// 1.11, the former crashes the node (VACUUM, large temporary tables), and the latter fails with a disk I/O error.
const SETTINGS: Request<'_> = Request::ExecSql {
    db: DB as u64,
    sql: "PRAGMA cache_spill = OFF; PRAGMA temp_store = MEMORY",
    params: &[],
};

impl DqliteSession {
    /// Reports whether a statement may need [`SETTINGS`] that the server does not have yet.
    pub(super) fn may_need_settings(&self, kind: Kind) -> bool {
        let writes = !kind.rows || kind.writes_and_returns_rows;
        writes && !self.has_settings && self.since_1_15 != Some(true)
    }

    /// Sends [`SETTINGS`] if the server needs them: before the first write, and so before a transaction.
    pub(super) fn send_settings(&mut self, call: &Call<'_>) -> Result<()> {
        if self.is_since_1_15(call)? {
            return Ok(());
        }
        self.converse(&SETTINGS, call).map_err(as_not_sent)?;
        if !matches!(self.channel.response(), Ok(Response::Result { .. })) {
            let error = self.channel.unexpected("RESULT");
            match error.kind() {
                // The server refuses statements for a moment while it writes a checkpoint. The next write tries again.
                ErrorKind::Busy => return Ok(()),
                // It does so within a transaction that has used temporary storage.
                ErrorKind::Database => {}
                _ => return Err(as_not_sent(error)),
            }
        }
        self.has_settings = true;
        Ok(())
    }
}
