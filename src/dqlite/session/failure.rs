//! The outcome of a write that has failed: the server is asked whether the write can have kept changes.
//!
//! It is asked only after an error that leaves a [`Doubt`], so a write that succeeds costs nothing here.

use std::mem;

use crate::dqlite::outcome::{Doubt, SQLITE_ERROR};
use crate::dqlite::program::Program;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::pool::driver::NextRow;
use crate::sql::{self, Dialect, Effect, Facts, Keyword, Work, Writes};
use crate::value::row::Row;

impl DqliteSession {
    /// Returns the error of the write `sql` with its outcome: `Unknown`, unless there is no doubt or the server has
    /// settled it.
    #[cold]
    pub(super) fn settle(
        &mut self,
        sql: &str,
        error: Error,
        in_transaction: bool,
        call: &Call<'_>,
    ) -> Error {
        match Doubt::of(&error, in_transaction) {
            Some(doubt) if !self.has_undone(sql, &error, doubt, call) => doubt.unsettled(error),
            _ => error,
        }
    }

    /// Reports whether the server proves that the write `sql`, which has just failed with `error`, has kept nothing.
    pub(super) fn has_undone(
        &mut self,
        sql: &str,
        error: &Error,
        doubt: Doubt,
        call: &Call<'_>,
    ) -> bool {
        let program = match self.steps.is_under_way() {
            false => self.program(sql, Some(error), call),
            true => self.program_in_batch(sql, error, doubt, call),
        };
        program.is_some_and(|program| program.has_undone(doubt))
    }

    /// Returns the program of a statement of a batch. The server lists it after the rest of the batch has run.
    fn program_in_batch(
        &mut self,
        sql: &str,
        error: &Error,
        doubt: Doubt,
        call: &Call<'_>,
    ) -> Option<Program> {
        // A clause that a later statement has removed would be missing, and one that it has added would bring a journal.
        let is_uncommitted = self.schema.has_uncommitted();
        let may_remove = |kind: Kind| {
            kind.facts.redefines
                || kind.facts.defines && doubt == Doubt::NoJournal
                || is_uncommitted && matches!(kind.facts.effect, Effect::End | Effect::RollbackTo)
        };
        if self.steps.iter().any(|step| may_remove(step.kind)) {
            return None;
        }
        if let Some(program) = self.steps.program_of(sql) {
            return Some(program.clone());
        }
        let ahead = self.channel.read_ahead(call);
        let steps = mem::take(&mut self.steps);
        let program = match self.channel.has_unanswered() {
            true => None,
            false => self.program(sql, Some(error), call),
        };
        self.steps = steps;
        self.channel.put_back(ahead);
        self.expect_steps();
        let program = program.filter(|_| !self.schema.has_changed_elsewhere())?;
        self.steps.keep_program(sql, &program);
        Some(program)
    }

    /// Returns the program of the statement that has just run, or `None` if the server does not tell it. One that
    /// has `failed` because it cannot be compiled has an empty program.
    pub(super) fn program(
        &mut self,
        sql: &str,
        failed: Option<&Error>,
        call: &Call<'_>,
    ) -> Option<Program> {
        let statement = sql::statements(sql, Dialect::Sqlite).next()?;
        let mut program = Program::default();
        let listed = self.each_row(&format!("EXPLAIN {statement}"), call, |row| {
            program.add(
                row.get(1)?,
                [row.get(0)?, row.get(2)?, row.get(3)?, row.get(6)?],
            );
            Ok(())
        });
        // 1.15 to 1.18.1 return no rows for the EXPLAIN of a write, and later versions need the write lock for it.
        let found = listed.map(|()| program).or_else(|error| {
            if self.channel.is_broken() {
                return Err(error);
            }
            // EXPLAIN runs nothing, so its error is the compiler's.
            let is_same = |failed: &Error| failed.message() == error.message();
            if error.code() == Some(SQLITE_ERROR) && failed.is_some_and(is_same) {
                return Ok(Program::default());
            }
            let has_fail =
                sql::has_conflict_clause(sql, "fail") || self.schema_has_clause("fail", call)?;
            Ok(Program::unlisted(has_fail))
        });
        let log = |error: &Error| {
            self.logger.debug(format_args!(
                "{}: cannot get the SQLite bytecode of a failed write: {error}",
                self.address
            ));
        };
        found.inspect_err(log).ok()
    }

    /// Reports whether a table or a trigger resolves a conflict by `resolution`, which is in lower case.
    pub(super) fn schema_has_clause(&mut self, resolution: &str, call: &Call<'_>) -> Result<bool> {
        let query = format!(
            "SELECT sql FROM sqlite_master WHERE instr(lower(sql), '{resolution}') \
             UNION ALL SELECT sql FROM sqlite_temp_master WHERE instr(lower(sql), '{resolution}')"
        );
        let mut has_clause = false;
        self.each_row(&query, call, |row| {
            has_clause |= sql::has_conflict_clause(row.get(0)?, resolution);
            Ok(())
        })?;
        Ok(has_clause)
    }

    /// Runs a query of the driver's own, whose parameters stay NULL, and calls `take` with each row. After an error, no
    /// rows are in progress.
    pub(super) fn each_row(
        &mut self,
        sql: &str,
        call: &Call<'_>,
        mut take: impl FnMut(&Row<'_>) -> Result<()>,
    ) -> Result<()> {
        call.check()?;
        let request = Request::QuerySql {
            db: u64::from(DB),
            sql,
            params: &[],
        };
        let kind = match sql.split_once(' ') {
            Some(("EXPLAIN", _)) => Kind::of(
                sql,
                Facts::own(Keyword::Explain, Writes::Nothing, Work::Read),
            )?,
            Some(("PRAGMA", _)) => Kind::of(sql, Facts::PRAGMA)?,
            _ => Kind::QUERY,
        };
        self.converse(&request, call)?;
        self.begin_rows(kind, None)?;
        let mut taken = Ok(());
        let mut read = || loop {
            match self.step_row()? {
                NextRow::End => return Ok(()),
                NextRow::Wait => self.receive_part(call)?,
                NextRow::Row if taken.is_ok() => {
                    let (columns, cells) = (self.reading.columns(), self.reading.cells());
                    taken = take(&Row::new(columns, cells, self.channel.body()));
                }
                NextRow::Row => {}
            }
        };
        let read = read();
        if self.reading.is_open() {
            self.channel.set_broken();
        }
        self.reading.clear();
        read.and(taken)
    }
}
