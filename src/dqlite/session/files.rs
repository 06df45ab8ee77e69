//! Statements about the file of a database, which a server would accept without doing what they say.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::ExecResult;
use crate::sql::{self, Attached, Facts, Keyword, Text, Work, Writes};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);
/// The facts of VACUUM, and of the DETACH that undoes an ATTACH.
const COMMAND: Facts = Facts::own(Keyword::Other, Writes::Perhaps, Work::Other);

fn cannot_attach(reason: &str) -> Error {
    let message = format!(
        "{reason}: a dqlite node cannot attach a file; attach ':memory:', or open the other database on a separate connection"
    );
    Error::new(ErrorKind::Unsupported, message)
}

impl DqliteSession {
    /// Runs an ATTACH of a database that may have a name. 1.11 looks for that among the node's own databases, and attaches an
    /// empty one if there is none. Later versions refuse a name, but not one in a parameter.
    pub(super) fn attach(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let sql = statement.bind(params, |values| with_literal_name(&statement.sql, values))?;
        let result = self.exec_unchecked(&Text::new(&sql), NO_PARAMS, call)?;
        if sql::attached(&sql) == Some(Attached::Temporary) {
            return Ok(result);
        }
        self.setup.note_attached();
        // The statement has run, and is not to be retried.
        let unknown = |error: Error| error.with_outcome(Outcome::Unknown);
        let Some(schema) = self.empty_attachment(call).map_err(unknown)? else {
            return Ok(result);
        };
        // This fails in a transaction, which has read the database now.
        let detach = format!("DETACH {schema}");
        let outcome = match self.exec_unchecked(&Text::known(&detach, COMMAND), NO_PARAMS, call) {
            Ok(_) => Outcome::Rejected,
            Err(_) => Outcome::Unknown,
        };
        Err(cannot_attach("the node has no such database").with_outcome(outcome))
    }

    /// Returns the quoted name of the schema that was attached last, if that is not in memory and has no tables.
    fn empty_attachment(&mut self, call: &Call<'_>) -> Result<Option<String>> {
        let mut last = None;
        self.each_row("PRAGMA database_list", call, |row| {
            let (name, file) = (row.get::<&str>(1)?, row.get::<Option<&str>>(2)?);
            last = (file.is_some_and(|file| !file.is_empty()))
                .then(|| format!("\"{}\"", name.replace('"', "\"\"")));
            Ok(())
        })?;
        let Some(schema) = last else {
            return Ok(None);
        };
        let count = format!("SELECT count(*) FROM {schema}.sqlite_master");
        Ok((self.integer(&count, call)? == 0).then_some(schema))
    }

    /// Runs `PRAGMA auto_vacuum` with a value. SQLite applies that at once only to a database without a first page, which the
    /// server has written already. VACUUM applies it later.
    pub(super) fn set_auto_vacuum(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let result = self.exec_unchecked(&Text::new(sql), params, call)?;
        let value = sql::pragma(sql).and_then(|pragma| pragma.argument);
        let is_wanted = matches!(value.as_deref(), Some("full" | "incremental" | "1" | "2"));
        if is_wanted != (self.integer("PRAGMA auto_vacuum", call)? != 0) && self.is_empty(call)? {
            if self.is_since_1_18_2(call)? && !self.channel.has_own_engine() {
                // `engine/changes/shrunk-database.change` has the reason.
                let message = "with auto_vacuum, this build of dqlite may crash at a snapshot: leave the pragma out";
                return Err(Error::new(ErrorKind::Unsupported, message));
            }
            self.exec_unchecked(&Text::known("VACUUM", COMMAND), NO_PARAMS, call)?;
        }
        Ok(result)
    }

    /// Reports whether the main database has no tables.
    pub(super) fn is_empty(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(self.integer("SELECT count(*) FROM main.sqlite_master", call)? == 0)
    }

    /// Returns the only value of a query of the driver's own.
    pub(super) fn integer(&mut self, sql: &str, call: &Call<'_>) -> Result<i64> {
        let mut value = 0;
        let asked = self.each_row(sql, call, |row| row.get(0).map(|found| value = found));
        asked.map(|()| value).map_err(as_not_sent)
    }

    /// Runs a statement without rows, whatever its hazard.
    fn exec_unchecked(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let kind = Kind {
            hazard: None,
            ..Kind::of(sql, self.texts.facts(sql))?
        };
        let statement = Statement::new(sql.as_str().into(), kind, None, params, &self.texts)?;
        self.exec_statement(&statement, params, call)
    }
}

/// Returns an ATTACH without parameters.
fn with_literal_name(sql: &str, values: &[ValueRef<'_>]) -> Result<String> {
    let text = |value| match value {
        &ValueRef::Text(text) => Some(text),
        _ => None,
    };
    let texts: Option<Vec<_>> = values.iter().map(text).collect();
    (texts.and_then(|texts| sql::with_texts(sql, &texts)))
        .filter(|sql| sql::attached(sql) != Some(Attached::Expression))
        .ok_or_else(|| {
            cannot_attach("the database of an ATTACH has to be a literal, or a string parameter")
        })
}
