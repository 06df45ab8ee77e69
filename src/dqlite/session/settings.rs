//! The settings of a session: those that the server needs for large writes, and the [`pragmas`] that the driver answers.

use std::borrow::Cow;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::pragmas::{self, Treatment};
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::value::params::BatchItem;

/// Keeps in memory what SQLite would otherwise write to the log before the commit, or to temporary files. The former fails
/// with a disk I/O error or aborts the node once a part of the transaction is rolled back (1.11.1 to 1.18.6), and the latter
/// crashes it (up to 1.18.1).
const SETTINGS: [&str; 2] = ["PRAGMA cache_spill = OFF", "PRAGMA temp_store = MEMORY"];

impl DqliteSession {
    /// Reports whether a statement needs [`SETTINGS`] that the server does not have yet.
    pub(super) fn may_need_settings(&self, kind: Kind) -> bool {
        (!kind.rows || kind.writes_and_returns_rows) && !self.has_settings
    }

    /// Sends [`SETTINGS`]: before the first write, and so before a transaction.
    pub(super) fn send_settings(&mut self, call: &Call<'_>) -> Result<()> {
        let (db, script) = (u64::from(DB), SETTINGS.join("; "));
        let requests = match self.is_since_1_15(call)? {
            // Both take effect when they are prepared. From 1.18.2 on, running them as one text would wait for the lock.
            true => {
                let schema = self.prepare_schema;
                Vec::from(SETTINGS.map(|sql| Request::Prepare { db, sql, schema }))
            }
            false => vec![Request::ExecSql {
                db,
                sql: &script,
                params: &[],
            }],
        };
        for request in &requests {
            self.converse(request, call).map_err(as_not_sent)?;
            let response = self.channel.response();
            if !matches!(
                response,
                Ok(Response::Result { .. } | Response::StmtWithOffset { .. })
            ) {
                let error = self.channel.unexpected("RESULT");
                match error.kind() {
                    // The server refuses statements for a moment while it writes a checkpoint. The next write tries again.
                    ErrorKind::Busy => return Ok(()),
                    // It does so within a transaction that has used temporary storage.
                    ErrorKind::Database => {}
                    _ => return Err(as_not_sent(error)),
                }
            }
        }
        self.has_settings = true;
        Ok(())
    }

    /// Returns the text that the server runs for `sql`, and applies a pragma that is the driver's own.
    #[inline]
    pub(super) fn answered<'a>(&mut self, sql: &'a str) -> Cow<'a, str> {
        match pragmas::treatment(sql) {
            Treatment::Send | Treatment::Refuse(_) => sql.into(),
            Treatment::Replace(other) => other.into(),
            Treatment::BusyTimeout(wanted) => {
                if let Some(wanted) = wanted.filter(|wanted| *wanted != self.busy_timeout) {
                    self.busy_timeout = wanted;
                    self.has_session_state = true;
                }
                format!("SELECT {} AS timeout", self.busy_timeout.as_millis()).into()
            }
        }
    }

    /// Like [`answered`](Self::answered), for the statements of a batch.
    pub(super) fn answered_items<'a>(&mut self, items: &'a [BatchItem]) -> Cow<'a, [BatchItem]> {
        let mut all = Cow::Borrowed(items);
        for (index, item) in items.iter().enumerate() {
            if pragmas::treatment(&item.sql) != Treatment::Send
                && let Some(other) = all.to_mut().get_mut(index)
            {
                other.sql = self.answered(&item.sql).into();
            }
        }
        all
    }
}
