//! The outcome of a write that has failed: the server is asked whether the write can have kept changes.
//!
//! It is asked only after an error that leaves a [`Doubt`], so a write that succeeds costs nothing here.

use std::mem;

use crate::dqlite::outcome::{Doubt, SQLITE_ERROR};
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::others::program::Program;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::sql::{self, Dialect, Effect};

impl DqliteSession {
    /// Returns the error of the write `sql` with its outcome: `Unknown`, unless there is no doubt or the server has
    /// settled it.
    #[cold]
    pub(in crate::dqlite::session) fn settle_by_bytecode(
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
    pub(in crate::dqlite::session) fn has_undone(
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
    pub(in crate::dqlite::session) fn program(
        &mut self,
        sql: &str,
        failed: Option<&Error>,
        call: &Call<'_>,
    ) -> Option<Program> {
        self.assert_other();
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
            let error = self.logger.shown(error);
            self.logger.debug(format_args!(
                "{}: cannot get the SQLite bytecode of a failed write: {error}",
                self.address
            ));
        };
        found.inspect_err(log).ok()
    }

    /// Reports whether a table or a trigger resolves a conflict by `resolution`, which is in lower case.
    pub(in crate::dqlite::session) fn schema_has_clause(
        &mut self,
        resolution: &str,
        call: &Call<'_>,
    ) -> Result<bool> {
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
}
