//! The statements of a session before they run: the analysis of a text, its check against what the server supports, and
//! its preparation, once for each text.
//!
//! The text decides whether it is sent as EXEC or as QUERY, not the function that the program has called, because the
//! server must not get the wrong request: 1.11 runs an INSERT sent as a QUERY on the leader alone, without
//! replicating it, and returns an error for an EXEC of a SELECT after it has begun to run it.
//!
//! If one of several statements in a text fails, the outcome is `Unknown`: the statements before it were applied, and
//! "not leader" may come from any of them.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::SQLITE_ERROR;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::{Request, params_schema};
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::{ERROR_PARSE, PARAMS_SCHEMA_U8, PREPARE_SCHEMA_SINGLE};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::sql;
use crate::sql::statement_cache::Cached;
use crate::sql::{Dialect, ParameterList};
use crate::value::ValueRef;
use crate::value::params::{ParamsRef, by_position, check_count};

/// A statement that the server keeps prepared for this session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Prepared {
    pub(super) id: u32,
    pub(super) parameters: usize,
    pub(super) kind: Kind,
}

/// A text that is about to run, with what is known of it.
pub(super) struct Statement<'a> {
    pub(super) sql: &'a str,
    pub(super) kind: Kind,
    /// What the server has prepared for the text, if anything.
    pub(super) prepared: Option<Prepared>,
}

impl<'a> Statement<'a> {
    /// Returns the statement of a text that the server has not prepared.
    pub(super) fn of(sql: &'a str) -> Result<Self> {
        Ok(Statement {
            sql,
            kind: Kind::of(sql)?,
            prepared: None,
        })
    }

    pub(super) fn prepared(sql: &'a str, prepared: Prepared) -> Self {
        Statement {
            sql,
            kind: prepared.kind,
            prepared: Some(prepared),
        }
    }

    /// Returns the text without the `;` and the comments at its end, so that another statement can follow.
    pub(super) fn without_end(&self) -> &'a str {
        self.sql.get(..self.kind.end).unwrap_or(self.sql)
    }

    /// Returns the server's id of the prepared statement.
    pub(super) fn id(&self) -> Option<u32> {
        self.prepared.map(|prepared| prepared.id)
    }

    /// Puts the parameters into the order of the statement, checks their number, and calls `run` with them.
    ///
    /// The number is that of the prepared statement, or is counted in the text. Neither version of the server checks
    /// it: missing parameters are NULL or keep their last value, and surplus ones may be ignored.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`], which says how many parameters there are and how many were given, or which name is
    /// unknown.
    pub(super) fn bind<R>(
        &self,
        params: ParamsRef<'_>,
        run: impl FnOnce(&[ValueRef<'_>]) -> Result<R>,
    ) -> Result<R> {
        let list = || sql::parameters(self.sql, Dialect::Sqlite);
        match params {
            ParamsRef::Positional(values) => {
                let wanted = match self.prepared {
                    Some(prepared) => prepared.parameters,
                    // Several statements with parameters are sent one by one.
                    None if self.kind.several => 0,
                    None => list()?.count(),
                };
                check_count(wanted, values.len())?;
                run(values)
            }
            ParamsRef::Named(named) => run(&by_position(named, &list()?)?),
        }
    }

    /// Returns the request that runs the statement, as a query or not.
    pub(super) fn request<'p>(&self, is_query: bool, params: &'p [ValueRef<'p>]) -> Request<'p>
    where
        'a: 'p,
    {
        let (sql, db) = (self.sql, u64::from(DB));
        match (self.prepared, is_query) {
            (Some(Prepared { id: stmt, .. }), true) => Request::Query {
                db: DB,
                stmt,
                params,
            },
            (Some(Prepared { id: stmt, .. }), false) => Request::Exec {
                db: DB,
                stmt,
                params,
            },
            (None, true) => Request::QuerySql { db, sql, params },
            (None, false) => Request::ExecSql {
                db,
                sql: self.without_end(),
                params,
            },
        }
    }
}

impl Cached for Prepared {
    fn is_preparable(&self) -> bool {
        self.kind.preparable
    }
}

/// Returns the statements of a text, each with the parameters that it takes. Positional parameters are used up one
/// after the other; a named parameter goes to every statement that names it.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if there are more or fewer parameters than the statements take.
pub(super) fn shares<'a, 'v>(
    text: &'a str,
    params: ParamsRef<'v>,
) -> Result<Vec<(&'a str, Vec<ValueRef<'v>>)>> {
    let statements = sql::statements(text, Dialect::Sqlite)
        .map(|one| Ok((one, sql::parameters(one, Dialect::Sqlite)?)))
        .collect::<Result<Vec<_>>>()?;
    match params {
        ParamsRef::Positional(values) => {
            let wanted = statements.iter().map(|(_, list)| list.count()).sum();
            check_count(wanted, values.len())?;
            let mut left = values.iter().copied();
            let share =
                |(one, list): (_, ParameterList)| (one, left.by_ref().take(list.count()).collect());
            Ok(statements.into_iter().map(share).collect())
        }
        ParamsRef::Named(named) => {
            let whole = sql::parameters(text, Dialect::Sqlite)?;
            by_position(named, &whole)?;
            let share = |(one, list): (_, ParameterList)| {
                let own: Vec<_> = named
                    .iter()
                    .filter(|(name, _)| list.index_of(name).is_ok())
                    .copied()
                    .collect();
                Ok((one, by_position(&own, &list)?))
            };
            statements.into_iter().map(share).collect()
        }
    }
}

impl DqliteSession {
    /// Returns the statement of a text. Prepares it first if it is likely to be run again.
    pub(super) fn look_up<'a>(&mut self, sql: &'a str, call: &Call<'_>) -> Result<Statement<'a>> {
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        if let Some(prepared) = self.statements.get(sql).copied() {
            return Ok(Statement::prepared(sql, prepared));
        }
        let mut statement = Statement::of(sql)?;
        if !statement.kind.several {
            // This comes first, so that a program can ask with a statement that the server would not prepare.
            self.check_returning(statement.kind, call)?;
        }
        if statement.kind.preparable && self.statements.size() > 0 {
            statement.prepared = Some(self.prepare_text(sql, statement.kind, call)?);
        }
        Ok(statement)
    }

    pub(super) fn prepare_text(
        &mut self,
        sql: &str,
        kind: Kind,
        call: &Call<'_>,
    ) -> Result<Prepared> {
        one_statement(sql, kind)?;
        loop {
            let request = Request::Prepare {
                db: u64::from(DB),
                sql,
                schema: self.prepare_schema,
            };
            self.converse(&request, call).map_err(as_not_sent)?;
            match self.take_prepared(sql, kind) {
                Err(error) if self.is_unknown_schema(&error) => {
                    self.prepare_schema = PREPARE_SCHEMA_SINGLE;
                }
                Err(error) if self.may_lag_behind(&error) => self.catch_up(call)?,
                other => return other,
            }
        }
    }

    /// Reports whether a text may be valid despite an error. A new leader of 1.11 prepares statements before it has
    /// applied its whole log, and does not find a table that was just created (dqlite, `handle_prepare` in
    /// `src/gateway.c`).
    pub(super) fn may_lag_behind(&self, error: &Error) -> bool {
        !self.has_caught_up
            && !self.channel.is_broken()
            && error.primary_code() == Some(SQLITE_ERROR)
    }

    /// Waits until the server has applied its whole log, which it does before it runs a statement.
    pub(super) fn catch_up(&mut self, call: &Call<'_>) -> Result<()> {
        self.run_internal("SELECT 1", call)
    }

    /// Runs a query of the driver's own, and discards its rows.
    pub(super) fn run_internal(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
        self.query_statement(&Statement::of(sql)?, ParamsRef::Positional(&[]), call)
            .and_then(|()| self.drain(call))
            .map_err(|error| as_not_sent(error).with_outcome(Outcome::NotSent))?;
        self.reading.clear();
        Ok(())
    }

    pub(super) fn is_unknown_schema(&self, error: &Error) -> bool {
        self.prepare_schema != PREPARE_SCHEMA_SINGLE
            && error.code().is_some_and(|code| code as u64 == ERROR_PARSE)
    }

    /// Reads the answer to a PREPARE, and keeps the prepared statement.
    pub(super) fn take_prepared(&mut self, sql: &str, kind: Kind) -> Result<Prepared> {
        let (id, parameters) = match self.channel.response().map_err(as_not_sent)? {
            Response::Stmt { id, params, .. } => {
                self.since_1_15 = Some(false);
                (id, params)
            }
            Response::StmtWithOffset { id, params, .. } => {
                self.since_1_15 = Some(true);
                (id, params)
            }
            _ => return Err(as_not_sent(self.channel.unexpected("STMT"))),
        };
        let prepared = Prepared {
            id,
            parameters: usize::try_from(parameters).unwrap_or(usize::MAX),
            kind,
        };
        self.guards.forget(id);
        if kind.counts {
            // The write may be for a table that is new.
            self.schema_traits = None;
        }
        self.statements.put(sql, prepared);
        Ok(prepared)
    }

    /// Reports whether the server is 1.15 or later. Asks the server if that is not known yet.
    pub(super) fn is_since_1_15(&mut self, call: &Call<'_>) -> Result<bool> {
        if self.since_1_15.is_none() {
            // No statement has been prepared yet, or none could be.
            let probe = "SELECT 1";
            self.prepare_text(probe, Kind::of(probe)?, call)?;
        }
        Ok(self.since_1_15 == Some(true))
    }

    /// Fails if the server does not support what a statement needs.
    pub(super) fn check_support(
        &mut self,
        kind: Kind,
        parameters: usize,
        call: &Call<'_>,
    ) -> Result<()> {
        // 1.11 ignores the schema of the parameters, and takes the low byte of their number for the whole: of 256
        // parameters it binds none, and still runs the statement.
        if params_schema(parameters) != PARAMS_SCHEMA_U8 && !self.is_since_1_15(call)? {
            return Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "this server takes at most 255 parameters, not {parameters}; dqlite 1.15 takes more"
                ),
            ));
        }
        self.check_returning(kind, call)?;
        match self.is_harmless(kind) {
            true => Ok(()),
            false => self.defuse(kind, call),
        }
    }

    /// Fails if a statement writes and returns rows, and the server does not support that.
    fn check_returning(&mut self, kind: Kind, call: &Call<'_>) -> Result<()> {
        if kind.writes_and_returns_rows {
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
}

/// Fails if a text has several statements where one is required.
pub(super) fn one_statement(sql: &str, kind: Kind) -> Result<()> {
    if !kind.several {
        return Ok(());
    }
    let end = sql::shape(sql, Dialect::Sqlite).first_end;
    Err(Error::new(
        ErrorKind::Misuse,
        format!(
            "one statement is expected, but another one begins after byte {end}; \
             run several with exec, or in a batch"
        ),
    ))
}

/// Fails if one of several statements writes and returns rows.
///
/// The server runs several statements only by EXEC. A statement that yields a row there is left in the middle of its
/// run, with the write lock: the connection then hangs and every other write finds the database locked (1.18.6), or
/// the next write crashes the server (1.11.1).
pub(super) fn check_no_returning(sql: &str) -> Result<()> {
    let returning = sql::statements(sql, Dialect::Sqlite)
        .position(|one| sql::shape(one, Dialect::Sqlite).returning);
    match returning {
        None => Ok(()),
        Some(index) => Err(Error::new(
            ErrorKind::Misuse,
            format!(
                "statement {} of several has RETURNING; run it by itself, or in a batch",
                index + 1
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Effect;

    #[test]
    fn a_pragma_that_ends_the_server_is_refused() {
        for text in [
            "PRAGMA journal_mode = delete",
            "PRAGMA page_size=512",
            "PRAGMA journal_mode = off /* wal */",
            "EXPLAIN PRAGMA journal_mode = delete",
            "PRAGMA count_changes = 1",
            "pragma main.Journal_Mode('off')",
            "SELECT 1; PRAGMA journal_mode=TRUNCATE",
        ] {
            let error = Kind::of(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Unsupported, "{text}");
        }
        for text in [
            "PRAGMA journal_mode",
            "PRAGMA page_size",
            "PRAGMA journal_mode=WAL",
            "PRAGMA user_version=1",
            "SELECT 'journal_mode=off'; SELECT 2",
        ] {
            assert!(Kind::of(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn kinds_are_recognised_by_their_text() {
        let kind = |text| Kind::of(text).unwrap();
        assert!(kind("SELECT 1").rows && kind("SELECT 1").preparable);
        assert!(!kind("INSERT INTO t VALUES (1)").rows);
        assert!(kind("INSERT INTO t VALUES (1) RETURNING id").writes_and_returns_rows);
        assert!(!kind("PRAGMA user_version = 2").rows);
        assert!(kind("PRAGMA user_version").rows && !kind("PRAGMA user_version").preparable);
        let deletes = kind("PRAGMA main.Delete_Database");
        assert!(!deletes.rows && !deletes.pragma);
        assert!(kind("PRAGMA table_info(delete_database)").rows);
        assert!(!kind("CREATE TABLE t (a)").preparable);
        assert!(kind("SELECT 1; SELECT 2").several);
        assert_eq!(kind("BEGIN IMMEDIATE").effect, Effect::Begin);
        assert!(kind("").is_empty && kind(" ; -- nothing\n;").is_empty);
        assert!(
            Kind::of("SELECT 'a\0b'")
                .unwrap_err()
                .message()
                .contains("byte 9")
        );
    }

    #[test]
    fn the_kinds_of_the_drivers_own_statements_are_those_of_their_texts() {
        for (text, kind) in [
            ("SELECT a FROM t", Kind::QUERY),
            ("BEGIN", Kind::BEGIN),
            ("COMMIT", Kind::COMMIT),
        ] {
            let end = text.len();
            assert_eq!(Kind::of(text).unwrap(), Kind { end, ..kind });
        }
    }

    /// Binds the parameters of a text, of which the server has counted `parameters`.
    fn bind<R>(
        text: &str,
        parameters: Option<usize>,
        params: ParamsRef<'_>,
        run: impl FnOnce(&[ValueRef<'_>]) -> Result<R>,
    ) -> Result<R> {
        let mut statement = Statement::of(text)?;
        let kind = statement.kind;
        statement.prepared = parameters.map(|parameters| Prepared {
            id: 0,
            parameters,
            kind,
        });
        statement.bind(params, run)
    }

    #[test]
    fn the_number_of_parameters_is_checked() {
        let one = [ValueRef::Int(1)];
        let run = |text, count, params| bind(text, count, params, |values| Ok(values.len()));
        assert_eq!(
            run("SELECT ?", None, ParamsRef::Positional(&one)).unwrap(),
            1
        );
        for (text, count) in [
            ("SELECT ?, ?", None),
            ("SELECT 1", None),
            ("SELECT ?", Some(0)),
        ] {
            let error = run(text, count, ParamsRef::Positional(&one)).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Misuse);
        }
    }

    #[test]
    fn named_values_are_put_in_order() {
        let named = [("b", ValueRef::Int(2)), (":a", ValueRef::Int(1))];
        bind(
            "SELECT :a, @b, :a",
            Some(2),
            ParamsRef::Named(&named),
            |values| {
                assert_eq!(values, [ValueRef::Int(1), ValueRef::Int(2)]);
                Ok(())
            },
        )
        .unwrap();
        let twice = [(":a", ValueRef::Null), ("a", ValueRef::Null)];
        let cases = [
            ("SELECT :a", &named[..], "b"),
            ("SELECT :a, :c", &named[1..], "(:c) was not given"),
            ("SELECT :a", &twice[..], "twice"),
        ];
        for (text, named, part) in cases {
            let error = bind(text, None, ParamsRef::Named(named), |_| Ok(())).unwrap_err();
            assert!(error.message().contains(part), "{error}");
        }
    }
}
