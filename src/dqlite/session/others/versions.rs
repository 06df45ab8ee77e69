//! What a server of an unknown version may lack, and the requests that find that out or make up for it.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{SQLITE_ERROR, SQLITE_ROW};
use crate::dqlite::session::hazards::refused;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession, own};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::tuple::params_schema;
use crate::dqlite::wire::{ERROR_PARSE, PARAMS_SCHEMA_U8, PREPARE_SCHEMA_SINGLE};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;

/// SQLite numbers the main database 0 and the temporary one 1.
const FIRST_ATTACHED: i64 = 2;

/// Keeps in memory what SQLite would otherwise write to the log before the commit, or to temporary files. The former fails
/// with a disk I/O error or aborts the node once a part of the transaction is rolled back (1.11.1 to 1.18.6), and the latter
/// crashes it (up to 1.18.1).
const SETTINGS: [&str; 2] = ["PRAGMA cache_spill = OFF", "PRAGMA temp_store = MEMORY"];

impl DqliteSession {
    /// Marks a workaround.
    pub(in crate::dqlite::session) fn assert_other(&self) {
        debug_assert!(
            !self.channel.is_native(),
            "a native session needs no workaround"
        );
    }

    /// Fails if the server's version does not support what a statement needs.
    pub(in crate::dqlite::session) fn check_version(
        &mut self,
        kind: Kind,
        parameters: usize,
        call: &Call<'_>,
    ) -> Result<()> {
        self.assert_other();
        // 1.11 ignores the schema of the parameters, and takes the low byte of their number for the whole: of 256
        // parameters it binds none, and still runs the statement.
        if params_schema(parameters) != PARAMS_SCHEMA_U8 && !self.is_since_1_15(call)? {
            return Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "this server accepts at most 255 parameters, not {parameters}; dqlite 1.15 accepts more"
                ),
            ));
        }
        self.check_returning(kind, call)
    }

    /// Reports whether a text may be valid despite an error. A new leader of 1.11 prepares statements before it has
    /// applied its whole log, and does not find a table that was just created (dqlite, `handle_prepare` in
    /// `src/gateway.c`).
    pub(in crate::dqlite::session) fn may_lag_behind(&self, error: &Error) -> bool {
        !self.abilities.has_caught_up()
            && !self.channel.is_broken()
            && error.primary_code() == Some(SQLITE_ERROR)
    }

    /// Waits until the server has applied its whole log, which it does before it runs a statement.
    pub(in crate::dqlite::session) fn catch_up(&mut self, call: &Call<'_>) -> Result<()> {
        self.run_internal("SELECT 1", call)
    }

    pub(in crate::dqlite::session) fn is_unknown_schema(&self, error: &Error) -> bool {
        self.abilities.prepare_schema() != PREPARE_SCHEMA_SINGLE
            && error.code().is_some_and(|code| code as u64 == ERROR_PARSE)
    }

    /// Reports whether the server is 1.15 or later. Asks the server if that is not known yet.
    pub(in crate::dqlite::session) fn is_since_1_15(&mut self, call: &Call<'_>) -> Result<bool> {
        if self.abilities.since_1_15().is_none() {
            // No statement has been prepared yet, or none could be.
            self.prepare_text("SELECT 1", Kind::QUERY, call)?;
        }
        Ok(self.abilities.since_1_15() == Some(true))
    }

    /// Fails if a statement writes and returns rows, and the server does not support that.
    pub(in crate::dqlite::session) fn check_returning(
        &mut self,
        kind: Kind,
        call: &Call<'_>,
    ) -> Result<()> {
        if kind.facts.returning {
            let fault = if !self.is_since_1_15(call)? {
                Some(
                    "runs a writing statement with RETURNING on the leader alone and does not replicate it",
                )
            } else {
                (!self.returns_rows_of_writes(call)?)
                    .then_some("may crash on a writing statement with RETURNING")
            };
            if let Some(fault) = fault {
                return Err(Error::new(
                    ErrorKind::Unsupported,
                    format!(
                        "this server {fault}; dqlite 1.18.2 supports it. Leave RETURNING out and use last_insert_id"
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Reports whether a server of 1.15 or later can return rows of a write. One that cannot, as before 1.18.2, answers
    /// RETURNING with an error in the middle of the write, and aborts. It gives the same error without harm for the rows
    /// of an EXPLAIN of a write.
    pub(in crate::dqlite::session) fn returns_rows_of_writes(
        &mut self,
        call: &Call<'_>,
    ) -> Result<bool> {
        if let Some(known) = self.abilities.has_returning() {
            return Ok(known);
        }
        // From 1.18.2 on, the EXPLAIN would need the lock.
        let has_returning = self.is_since_1_18_2(call)?
            || match self.each_row("EXPLAIN BEGIN IMMEDIATE", call, |_| Ok(())) {
                Ok(()) => true,
                Err(error) if error.code() == Some(SQLITE_ROW) => false,
                Err(error) => return Err(error.with_outcome(Outcome::NotSent)),
            };
        self.abilities.note_returning(has_returning);
        Ok(has_returning)
    }

    /// Fails if a statement would write to an attached database that has a name. Only 1.11 can attach one. It does not
    /// replicate the write, and fails in the middle of it or aborts.
    #[cold]
    pub(in crate::dqlite::session) fn check_attached(
        &mut self,
        sql: &str,
        call: &Call<'_>,
    ) -> Result<()> {
        if self.is_since_1_15(call)? {
            return Ok(());
        }
        let mut named = Vec::new();
        self.each_row("PRAGMA database_list", call, |row| {
            let (number, file) = (row.get::<i64>(0)?, row.get::<Option<&str>>(2)?);
            if number >= FIRST_ATTACHED && file.is_some_and(|file| !file.is_empty()) {
                named.push(number);
            }
            Ok(())
        })
        .map_err(|error| as_not_sent(error).with_outcome(Outcome::NotSent))?;
        if named.is_empty() {
            return Ok(());
        }
        let mut writes = false;
        let listed = self.each_row(&format!("EXPLAIN {sql}"), call, |row| {
            let (database, is_write) = (row.get::<i64>(2)?, row.get::<i64>(3)? != 0);
            writes |= row.get::<&str>(1)? == "Transaction" && is_write && named.contains(&database);
            Ok(())
        });
        match listed {
            // The statement itself reports why it cannot be prepared.
            Err(error) if error.primary_code() != Some(SQLITE_ERROR) => {
                Err(as_not_sent(error).with_outcome(Outcome::NotSent))
            }
            _ if writes => refused(
                "a write to an attached database may crash a dqlite node: open that database on a separate connection",
            ),
            _ => Ok(()),
        }
    }

    /// Sends [`SETTINGS`]: before the first write, and so before a transaction.
    pub(in crate::dqlite::session) fn send_settings(&mut self, call: &Call<'_>) -> Result<()> {
        self.assert_other();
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

    /// Asks for that id once the last rows have arrived, with a text that has no statement. Outside of a transaction, the
    /// response to the RELEASE has told it.
    #[inline]
    pub(in crate::dqlite::session) fn ask_last_id(&mut self, call: &Call<'_>) -> Result<()> {
        let is_due = self.reading.lacks_last_id()
            && self.channel.is_rows()
            && self.channel.is_answered()
            && self.steps.is_empty()
            && !self.may_autocommit();
        if !is_due {
            return Ok(());
        }
        let rows = self.channel.hold();
        self.channel.stream.expect(ResponsePattern::One);
        if let Err(error) = self.channel.request(&own::request("", &[]), call) {
            self.give_up();
            return Err(error.with_outcome(Outcome::Unknown));
        }
        self.take_last_id();
        self.channel.restore(&rows);
        Ok(())
    }
}
