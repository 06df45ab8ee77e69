//! The statements of a session before they run: the analysis of a text, its check against what the server supports, and
//! its preparation, once for each text.
//!
//! The text decides whether it is sent as EXEC or as QUERY, not the function that the program has called, because the
//! server must not get the wrong request: 1.11 runs an INSERT sent as a QUERY on the leader alone, without
//! replicating it, and returns an error for an EXEC of a SELECT after it has begun to run it.
//!
//! If one of several statements in a text fails, the outcome is `Unknown`: the statements before it were applied, and
//! "not leader" may come from any of them.

use std::borrow::Cow;
use std::sync::Arc;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::fit::in_utc::as_sent;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::sql::statement_cache::Cached;
use crate::sql::{self, Dialect, Facts, Keyword, ParameterList, Text, Texts};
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
    /// The text as the server gets it.
    pub(super) sql: Cow<'a, str>,
    pub(super) kind: Kind,
    /// The server's id, if it has prepared the text.
    pub(super) id: Option<u32>,
    pub(super) parameters: usize,
    /// Its parameters, if the call gives its values by name or the server has not counted them.
    names: Option<Arc<ParameterList>>,
}

impl<'a> Statement<'a> {
    /// Returns the statement of a text without parameters that the server has not prepared.
    pub(super) fn plain(sql: impl Into<Cow<'a, str>>, kind: Kind) -> Self {
        Statement {
            sql: sql.into(),
            kind,
            id: None,
            parameters: 0,
            names: None,
        }
    }

    /// Returns the statement of a text that is to run with `params`.
    #[inline]
    pub(super) fn new(
        sql: Cow<'a, str>,
        kind: Kind,
        prepared: Option<&Prepared>,
        params: ParamsRef<'_>,
        texts: &Texts,
    ) -> Result<Self> {
        let mut statement = Statement::plain(sql, kind);
        if let Some(prepared) = prepared {
            (statement.id, statement.parameters) = (Some(prepared.id), prepared.parameters);
        }
        // Several statements with parameters are sent one by one.
        let is_uncounted =
            prepared.is_none() && kind.facts.has_parameters && !kind.facts.has_several();
        if is_uncounted || matches!(params, ParamsRef::Named(_)) {
            let names = Arc::clone(texts.get(&statement.sql).parameters()?);
            if is_uncounted {
                statement.parameters = names.count();
            }
            statement.names = Some(names);
        }
        Ok(statement)
    }

    /// Returns the text without the `;` and the comments at its end. 1.11 treats these as one more statement, and returns
    /// the counts of that one, which are 0.
    pub(super) fn without_end(&self) -> &str {
        self.kind.facts.without_end(&self.sql)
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
        match (params, &self.names) {
            (ParamsRef::Positional(values), _) => {
                check_count(self.parameters, values.len())?;
                run(values)
            }
            (ParamsRef::Named(named), Some(names)) => run(&by_position(named, names)?),
            (ParamsRef::Named(named), None) => run(&by_position(named, &ParameterList::default())?),
        }
    }

    /// Returns the request that runs the statement, as a query or not.
    pub(super) fn request<'p>(&'p self, is_query: bool, params: &'p [ValueRef<'p>]) -> Request<'p> {
        let (sql, db) = (&*self.sql, u64::from(DB));
        match (self.id, is_query) {
            (Some(stmt), true) => Request::Query {
                db: DB,
                stmt,
                params,
            },
            (Some(stmt), false) => Request::Exec {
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
        self.kind.is_preparable()
    }
}

/// Returns the statements of a text, each with the parameters that it takes. Positional parameters are used up one
/// after the other, unless the text `is_numbered`; a named parameter goes to every statement that names it.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if there are more or fewer parameters than the statements take.
pub(super) fn shares<'a, 'v>(
    text: &'a str,
    params: ParamsRef<'v>,
    is_numbered: bool,
) -> Result<Vec<(&'a str, Vec<ValueRef<'v>>)>> {
    let statements = sql::statements(text, Dialect::Sqlite)
        .map(|one| Ok((one, sql::parameters(one, Dialect::Sqlite)?)))
        .collect::<Result<Vec<_>>>()?;
    match params {
        ParamsRef::Positional(values) if is_numbered => {
            let wanted = statements.iter().map(|(_, list)| list.count()).max();
            check_count(wanted.unwrap_or(0), values.len())?;
            let share = |(one, list): (_, ParameterList)| (one, values[..list.count()].to_vec());
            Ok(statements.into_iter().map(share).collect())
        }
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
    /// Returns the statement that the server runs for a text with these parameters. Prepares it first if it is likely to be
    /// run again.
    #[inline]
    pub(super) fn look_up<'a>(
        &mut self,
        text: &Text<'a>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Statement<'a>> {
        let sql = self.native(text)?;
        self.check_plain(&sql, params)?;
        self.check_fit(&sql, params, call)?;
        match self.rewrites(params) {
            true => as_sent(self.channel.offsets, params, |sent| {
                self.find_rewritten(text, sql, sent, call)
            }),
            false => self.find(text, sql, params, call),
        }
    }

    /// Returns the statement of `sql`, which the server gets for `text`.
    #[inline]
    pub(super) fn find<'a>(
        &mut self,
        text: &Text<'_>,
        sql: Cow<'a, str>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Statement<'a>> {
        if !self.has_old_schema()
            && let Some(prepared) = self.statements.get(&sql)
        {
            return Statement::new(sql, prepared.kind, Some(prepared), params, &self.texts);
        }
        let facts = self.facts_of(text, &sql);
        self.look_up_new(sql, facts, params, call)
    }

    /// Returns the facts of `sql`, which the server gets for `text`.
    #[expect(clippy::ptr_arg, reason = "a text that is borrowed is unchanged")]
    pub(super) fn facts_of(&self, text: &Text<'_>, sql: &Cow<'_, str>) -> Facts {
        match sql {
            Cow::Borrowed(_) => self.texts.facts(text),
            Cow::Owned(other) => self.texts.facts_of(other),
        }
    }

    #[inline(never)]
    fn look_up_new<'a>(
        &mut self,
        mut sql: Cow<'a, str>,
        mut facts: Facts,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Statement<'a>> {
        if facts.verb == Keyword::Pragma
            && !facts.is_own
            && let Some(other) = self.answered(&sql)
        {
            (sql, facts) = other;
        }
        if facts.is_empty() {
            return Ok(Statement::plain(sql, Kind::EMPTY));
        }
        if self.has_old_schema() {
            self.read_schema(call)?;
        }
        let kind = Kind::of(&sql, facts)?;
        if !facts.has_several() && !self.channel.is_native() {
            // This comes first, so that a program can ask with a statement that the server would not prepare.
            self.check_returning(kind, call)?;
        }
        let mut prepared = self.statements.get(&sql).copied();
        if prepared.is_none() && kind.is_preparable() && self.statements.size() > 0 {
            prepared = Some(self.prepare_text(&sql, kind, call)?);
        }
        Statement::new(sql, kind, prepared.as_ref(), params, &self.texts)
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
                schema: self.abilities.prepare_schema(),
            };
            self.converse(&request, call).map_err(as_not_sent)?;
            match self.take_prepared(sql, kind) {
                done if self.channel.is_native() => return done,
                Err(error) if self.is_unknown_schema(&error) => {
                    self.abilities.note_schema_refused();
                }
                Err(error) if self.may_lag_behind(&error) => self.catch_up(call)?,
                other => return other,
            }
        }
    }

    /// Runs a query of the driver's own, and discards its rows.
    pub(super) fn run_internal(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
        self.query_statement(
            &Statement::plain(sql, Kind::QUERY),
            ParamsRef::Positional(&[]),
            call,
        )
        .and_then(|()| self.drain(call))
        .map_err(|error| as_not_sent(error).with_outcome(Outcome::NotSent))?;
        self.reading.clear();
        Ok(())
    }

    /// Reads the answer to a PREPARE, and keeps the prepared statement.
    pub(super) fn take_prepared(&mut self, sql: &str, kind: Kind) -> Result<Prepared> {
        let (id, parameters) = match self.channel.response().map_err(as_not_sent)? {
            Response::Stmt { id, params, .. } => {
                self.abilities.note_prepared(false);
                (id, params)
            }
            Response::StmtWithOffset { id, params, .. } => {
                self.abilities.note_prepared(true);
                (id, params)
            }
            _ => return Err(as_not_sent(self.channel.unexpected("STMT"))),
        };
        let prepared = Prepared {
            id,
            parameters: usize::try_from(parameters).unwrap_or(usize::MAX),
            kind,
        };
        self.tables.forget(id);
        if kind.has_counts() {
            // The write may be for a table that is new.
            self.savepoints.forget_traits();
        }
        self.statements.put(sql, prepared);
        Ok(prepared)
    }

    /// Reports whether the server is 1.18.2 or later, where a write waits for the lock in a queue.
    pub(super) fn is_since_1_18_2(&mut self, call: &Call<'_>) -> Result<bool> {
        match self.abilities.needs_savepoints() {
            Some(known) => Ok(known),
            None => self.ask_for_savepoints(call),
        }
    }

    /// Reports whether a write outside of a transaction needs a savepoint around it (`others/savepoint`).
    #[inline]
    pub(super) fn wraps_writes(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(!self.channel.is_native() && self.is_since_1_18_2(call)?)
    }

    /// Reports whether a statement needs settings that the server does not have yet.
    pub(super) fn may_need_settings(&self, kind: Kind) -> bool {
        !self.channel.is_native()
            && (!kind.rows || kind.facts.returning)
            && !self.setup.has_settings()
    }

    /// Fails if a value would harm a server that does not speak the native protocol.
    #[inline]
    pub(super) fn check_values(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        match self.channel.is_native() {
            true => Ok(()),
            false => self.guard_values(statement, params, call),
        }
    }

    /// Fails if the server does not support what a statement needs.
    pub(super) fn check_support(
        &mut self,
        kind: Kind,
        parameters: usize,
        call: &Call<'_>,
    ) -> Result<()> {
        if !self.channel.is_native() {
            self.check_version(kind, parameters, call)?;
        }
        match self.is_harmless(kind) {
            true => Ok(()),
            false => self.defuse(kind, call),
        }
    }
}

/// Fails if a text has several statements where one is required.
pub(super) fn one_statement(sql: &str, kind: Kind) -> Result<()> {
    if !kind.facts.has_several() {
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

    fn kind_of(text: &str) -> Result<Kind> {
        Kind::of(text, Facts::of(text, Dialect::Sqlite))
    }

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
            let error = kind_of(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Unsupported, "{text}");
        }
        for text in [
            "PRAGMA journal_mode",
            "PRAGMA page_size",
            "PRAGMA journal_mode=WAL",
            "PRAGMA user_version=1",
            "SELECT 'journal_mode=off'; SELECT 2",
        ] {
            assert!(kind_of(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn kinds_are_recognised_by_their_text() {
        let kind = |text| kind_of(text).unwrap();
        assert!(kind("SELECT 1").rows && kind("SELECT 1").is_preparable());
        assert!(!kind("INSERT INTO t VALUES (1)").rows);
        assert!(
            kind("INSERT INTO t VALUES (1) RETURNING id")
                .facts
                .returning
        );
        assert!(!kind("PRAGMA user_version = 2").rows);
        assert!(kind("PRAGMA user_version").rows && !kind("PRAGMA user_version").is_preparable());
        let deletes = kind("PRAGMA main.Delete_Database");
        assert!(!deletes.rows && !deletes.pragma);
        assert!(kind("PRAGMA table_info(delete_database)").rows);
        assert!(!kind("CREATE TABLE t (a)").is_preparable());
        assert!(kind("SELECT 1; SELECT 2").facts.has_several());
        assert_eq!(kind("BEGIN IMMEDIATE").facts.effect, Effect::Begin);
        assert!(kind("").facts.is_empty() && kind(" ; -- nothing\n;").facts.is_empty());
        assert!(
            kind_of("SELECT 'a\0b'")
                .unwrap_err()
                .message()
                .contains("byte 9")
        );
    }

    /// Binds the parameters of a text, of which the server has counted `parameters`.
    fn bind<R>(
        text: &str,
        parameters: Option<usize>,
        params: ParamsRef<'_>,
        run: impl FnOnce(&[ValueRef<'_>]) -> Result<R>,
    ) -> Result<R> {
        let (kind, texts) = (kind_of(text)?, Texts::new(Dialect::Sqlite));
        let prepared = parameters.map(|parameters| Prepared {
            id: 0,
            parameters,
            kind,
        });
        let statement = Statement::new(text.into(), kind, prepared.as_ref(), params, &texts)?;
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
