//! The settings of a session: those that the server needs for large writes, and the [`pragmas`] that the driver answers.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::pragmas::{self, Treatment};
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::{Facts, Keyword};
use crate::value::params::BatchItem;

/// Keeps in memory what SQLite would otherwise write to the log before the commit, or to temporary files. The former fails
/// with a disk I/O error or aborts the node once a part of the transaction is rolled back (1.11.1 to 1.18.6), and the latter
/// crashes it (up to 1.18.1).
const SETTINGS: [&str; 2] = ["PRAGMA cache_spill = OFF", "PRAGMA temp_store = MEMORY"];

impl DqliteSession {
    /// Reports whether a statement needs [`SETTINGS`] that the server does not have yet.
    pub(super) fn may_need_settings(&self, kind: Kind) -> bool {
        (!kind.rows || kind.facts.returning) && !self.setup.has_settings()
    }

    /// Sends [`SETTINGS`]: before the first write, and so before a transaction.
    pub(super) fn send_settings(&mut self, call: &Call<'_>) -> Result<()> {
        let (db, script) = (u64::from(DB), SETTINGS.join("; "));
        let requests = match self.is_since_1_15(call)? {
            // Both take effect when they are prepared. From 1.18.2 on, running them as one text would wait for the lock.
            true => {
                let schema = self.abilities.prepare_schema();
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
        self.setup.note_settings();
        Ok(())
    }

    /// Returns the text that the server runs in place of a pragma, if that is another one. Applies a pragma that is the
    /// driver's own.
    pub(super) fn answered(&mut self, sql: &str) -> Option<(Cow<'static, str>, Facts)> {
        Some(match pragmas::treatment(sql) {
            Treatment::Send | Treatment::Refuse(_) => return None,
            Treatment::Replace("") => ("".into(), Facts::EMPTY),
            Treatment::Replace(other) if other.starts_with("SELECT") => {
                (other.into(), Facts::QUERY)
            }
            // It stands for a setting of the program.
            Treatment::Replace(other) => (other.into(), self.texts.facts_of(other)),
            Treatment::BusyTimeout(wanted) => {
                if let Some(wanted) = wanted {
                    self.setup.set_busy_timeout(wanted);
                }
                let time = self.setup.busy_timeout().as_millis();
                (format!("SELECT {time} AS timeout").into(), Facts::QUERY)
            }
        })
    }

    /// Like [`answered`](Self::answered), for the statements of a batch.
    pub(super) fn answered_items<'a>(&mut self, items: &'a [BatchItem]) -> Cow<'a, [BatchItem]> {
        let mut all = Cow::Borrowed(items);
        let (mut before, mut is_pragma) = (None, false);
        for (index, item) in items.iter().enumerate() {
            // Many batches repeat a single statement.
            if !(before.replace(&item.sql)).is_some_and(|before| Arc::ptr_eq(before, &item.sql)) {
                is_pragma = self.texts.facts_of(&item.sql).verb == Keyword::Pragma;
            }
            if is_pragma
                && let Some((sql, _)) = self.answered(&item.sql)
                && let Some(other) = all.to_mut().get_mut(index)
            {
                other.sql = sql.into();
            }
        }
        all
    }
}
