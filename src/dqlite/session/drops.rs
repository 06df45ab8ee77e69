//! DROP TABLE runs no ON DELETE action. With foreign keys, SQLite first deletes all rows of the table, so its own way to rebuild a
//! table would delete the rows that refer to it.
//!
//! | server | what precedes a DROP TABLE |
//! | --- | --- |
//! | the engine | once for each session, a switch (`engine/changes/plain-drops.change`) |
//! | another, outside of a transaction | foreign keys are turned off for this statement |
//! | another, in a transaction or a batch | it is refused if it would change another table |

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, read_rows};
use crate::sql::{self, Changes, Dialect, Facts, Setting, Writes, names};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};

const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

fn quoted(name: &str, quote: &str) -> String {
    [quote, &name.replace(quote, &quote.repeat(2)), quote].concat()
}

fn refusal(table: &str, changed: &str) -> Error {
    let text = format!(
        "on this server, dropping the table {table:?} in a transaction or a batch would delete or change rows of {changed}: run \
         `PRAGMA foreign_keys = OFF` before the transaction, on the same connection or in the option on_connect, or drop the \
         tables that refer to it first"
    );
    Error::new(ErrorKind::Unsupported, text)
}

fn not_sent(error: Error) -> Error {
    as_not_sent(error).with_outcome(Outcome::NotSent)
}

impl DqliteSession {
    /// Gets the session ready for a text that has a DROP. Returns true if the server would still run ON DELETE actions for it.
    #[cold]
    pub(super) fn may_cascade(&mut self, sql: &str, call: &Call<'_>) -> Result<bool> {
        if !sql::statements(sql, Dialect::Sqlite).any(|one| sql::dropped_table(one).is_some()) {
            return Ok(false);
        }
        let keeps = !self.setup.is_as_dqlite();
        if !self.channel.is_native() {
            return Ok(keeps);
        }
        if self.setup.keeps_referring_rows() != Some(keeps) {
            self.setup.note_referring_rows(None);
            let switch = format!("SELECT quorate_keep_referring_rows({})", u8::from(keeps));
            self.run_internal(&switch, call)?;
            self.setup.note_referring_rows(Some(keeps));
        }
        Ok(false)
    }

    /// Runs one DROP TABLE on a server that [may cascade](Self::may_cascade).
    #[cold]
    pub(super) fn drop_table(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        if !self.has_foreign_keys(call)? {
            return self.exec_statement(statement, params, call);
        }
        if self.transaction.is_open() {
            // After a read, the transaction could not wait for the lock.
            if self.transaction.is_blank() && !self.transaction.holds_lock() {
                self.take_lock(call)?;
            }
            let table = sql::dropped_table(&statement.sql).unwrap_or_default();
            self.check_referring(&table, &[], false, call)?;
            return self.exec_statement(statement, params, call);
        }
        let done = (self.switch_keys("PRAGMA foreign_keys = OFF", call))
            .map_err(not_sent)
            .and_then(|()| self.exec_statement(statement, params, call));
        if self.switch_keys("PRAGMA foreign_keys = ON", call).is_err() {
            // No statement may run on it without them.
            self.channel.set_broken();
        }
        done
    }

    /// Gets the session ready for the DROP TABLEs of a batch, or fails if one may change another table.
    pub(super) fn check_drops(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        let (mut before, mut dropped) = (String::new(), Vec::new());
        let (mut has_written, mut may_refer) = (false, false);
        // Many batches repeat one statement.
        let mut index = 0;
        for equal in items.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.sql, &next.sql)) {
            let (sql, at) = (&*equal[0].sql, index);
            index += equal.len();
            if self.channel.is_native() && sql::is_ordinary(sql) {
                continue;
            }
            let facts = self.texts.facts_of(sql);
            if facts.drops_table && self.may_cascade(sql, call)? {
                let table = sql::dropped_table(sql).unwrap_or_default();
                let made = Changes::of(&before, Dialect::Sqlite, self.transaction.is_open());
                let has_keys = match made.settings.iter().rfind(|one| one.name == "foreign_keys") {
                    Some(last) => Setting::foreign_keys(last).unwrap_or(true),
                    None => self.has_foreign_keys(call)?,
                };
                let checked = match (has_keys, may_refer) {
                    (false, _) => Ok(()),
                    (true, true) => Err(refusal(&table, "a table that the batch defines")),
                    (true, false) => self.check_referring(&table, &dropped, has_written, call),
                };
                checked.map_err(|error| error.with_item(at))?;
                dropped.push(table);
            } else if facts.writes == Writes::Rows {
                has_written = true;
            } else if facts.defines {
                // The server does not know these keys and names yet.
                may_refer |=
                    names(sql, "references") && names(sql, "delete") || names(sql, "rename");
            } else if facts.writes != Writes::Nothing && !self.channel.is_native() {
                // A statement may end with a comment.
                before.extend([sql, "\n;"]);
            }
        }
        Ok(())
    }

    fn has_foreign_keys(&mut self, call: &Call<'_>) -> Result<bool> {
        let mut is_on = true;
        let asked = self.each_row("PRAGMA foreign_keys", call, |row| {
            row.get(0).map(|value: i64| is_on = value != 0)
        });
        asked.map(|()| is_on).map_err(not_sent)
    }

    fn switch_keys(&mut self, pragma: &str, call: &Call<'_>) -> Result<()> {
        let statement = Statement::plain(pragma, Kind::of(pragma, Facts::PRAGMA)?);
        self.exec_statement(&statement, NO_PARAMS, call).map(drop)
    }

    /// Fails if a row refers to `table` by a key with an action, or if one `may_come` to. The tables `dropped` will be gone.
    fn check_referring(
        &mut self,
        table: &str,
        dropped: &[String],
        may_come: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        for [schema] in self.texts_of("SELECT name FROM pragma_database_list", call)? {
            let keys = format!(
                "SELECT m.name, k.\"from\" FROM {0}.sqlite_master AS m, pragma_foreign_key_list(m.name, {1}) AS k \
                 WHERE m.type = 'table' AND k.\"table\" = {2} COLLATE NOCASE AND m.name <> {2} COLLATE NOCASE AND k.seq = 0 \
                 AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')",
                quoted(&schema, "\""),
                quoted(&schema, "'"),
                quoted(table, "'"),
            );
            for [child, column] in self.texts_of(&keys, call)? {
                if dropped.iter().any(|one| one.eq_ignore_ascii_case(&child)) {
                    continue;
                }
                let [schema, name, column] =
                    [&schema, &child, &column].map(|one| quoted(one, "\""));
                let any =
                    format!("SELECT '' FROM {schema}.{name} WHERE {column} IS NOT NULL LIMIT 1");
                if may_come || !self.texts_of::<1>(&any, call)?.is_empty() {
                    return Err(refusal(table, &format!("{child:?}")));
                }
            }
        }
        Ok(())
    }

    /// Returns the rows of a query whose columns are texts.
    fn texts_of<const N: usize>(&mut self, sql: &str, call: &Call<'_>) -> Result<Vec<[String; N]>> {
        let mut rows = Vec::new();
        let read = read_rows(self, sql, call, |row| {
            rows.push(std::array::from_fn(|at| match row.get(at) {
                Some(ValueRef::Text(text)) => (*text).to_owned(),
                _ => String::new(),
            }));
        });
        read.map(|()| rows).map_err(not_sent)
    }
}
