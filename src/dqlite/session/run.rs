//! Running one text: what is sent for it, and what its first response means.

use crate::dqlite::outcome::{Doubt, SQLITE_ROW, correct_tail_error};
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::others::savepoint_state::Savepoint;
use crate::dqlite::session::script::{SOME_APPLIED, was_turned_away};
use crate::dqlite::session::statements::Statement;
use crate::dqlite::wire::extensions::HAS_KEPT_CHANGES;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::Idle;
use crate::pool::driver::ExecResult;
use crate::sql::{Effect, Keyword};
use crate::value::params::ParamsRef;

impl DqliteSession {
    /// Sends a statement, and receives the first response to it.
    fn send(
        &mut self,
        statement: &Statement<'_>,
        is_query: bool,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let kind = statement.kind;
        let savepoint =
            kind.may_fail_partly() && self.may_autocommit() && self.wraps_writes(call)?;
        let savepoint = match savepoint {
            true => Some(Savepoint::alone(kind, self.schema_traits(call)?)),
            false => None,
        };
        statement.bind(params, |params| {
            let request = statement.request(is_query, params);
            self.read_locally(statement, &request, call);
            self.converse_within(savepoint, Some(statement), &request, call)
                .inspect_err(|_| self.schema.note_unanswered(kind))
        })?;
        self.note_response();
        match kind.may_fail_partly() {
            true => self.conclude_write(&statement.sql, kind, call),
            false => Ok(()),
        }
    }

    /// Fails if the write `sql`, whose first response has been received, or its commit has failed.
    pub(super) fn conclude_write(&mut self, sql: &str, kind: Kind, call: &Call<'_>) -> Result<()> {
        match self.savepoints.current() {
            Some(savepoint) if self.channel.is_answered() => self
                .end_savepoint(savepoint, Some(sql), call)
                .inspect_err(|error| {
                    if error.outcome() == Outcome::Unknown {
                        self.schema.note_unanswered(kind);
                    }
                }),
            None if self.channel.is_failure() => {
                let error = self.statement_failure("RESULT", kind);
                Err(match self.channel.is_native() {
                    true => self.with_leftovers(error),
                    false => self.settle_by_bytecode(sql, error, self.transaction.is_open(), call),
                })
            }
            _ => Ok(()),
        }
    }

    /// Reports whether the server may commit the next statement by itself. The end of a transaction that a savepoint
    /// has opened is not always noticed.
    pub(super) fn may_autocommit(&self) -> bool {
        !self.transaction.is_open() || self.transaction.by_savepoint()
    }

    /// Reports whether the node has said that the statement whose failure is the last response has left changes.
    pub(super) fn has_kept_changes(&self) -> bool {
        self.channel.is_native() && self.channel.extra() & HAS_KEPT_CHANGES != 0
    }

    /// Returns the error of that statement, with the outcome that this gives it.
    pub(super) fn with_leftovers(&self, error: Error) -> Error {
        match self.has_kept_changes() {
            true => (Doubt::of(&error, true).unwrap_or(Doubt::NoJournal)).unsettled(error),
            false => error,
        }
    }

    /// Returns the error of an unsuccessful answer to a statement of `kind`.
    pub(super) fn statement_failure(&mut self, wanted: &str, kind: Kind) -> Error {
        let error = self.channel.unexpected(wanted);
        // A write that has failed otherwise keeps the lock.
        self.transaction
            .note_snapshot(kind.may_fail_partly() && error.kind() == ErrorKind::Constraint);
        if !kind.facts.has_several() {
            return match kind.pragma {
                true => error,
                // Of the other queries, only an EXPLAIN is not prepared. That of a write waits for the lock too.
                false => correct_tail_error(error, kind.facts.returning || !kind.is_preparable()),
            };
        }
        if self.is_sent_whole(kind) && was_turned_away(&error) {
            if self.channel.in_transaction() == Some(true) {
                self.drop_transaction();
            }
            return error;
        }
        if kind.facts.effect != Effect::None {
            // It is unknown which of its statements have begun or ended a transaction.
            self.drop_transaction();
        }
        let yields_rows = error.code() == Some(SQLITE_ROW);
        let error = self.with_leftovers(error);
        error
            .with_outcome(Outcome::Unknown)
            .context(match yields_rows {
                true => {
                    "one of several statements returns rows: run it by itself or in a batch; the statements \
                     before it were applied"
                }
                false => SOME_APPLIED,
            })
    }

    /// Runs a statement that returns no rows.
    pub(super) fn exec_statement(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let kind = statement.kind;
        self.setup.note_sent(&kind.facts);
        if kind.facts.effect == Effect::End && self.channel.idle() == Idle::Closed {
            // Once a commit is written, it is impossible to tell whether it has arrived.
            self.channel.set_broken();
            return Err(Error::new(
                ErrorKind::Disconnected,
                "the server has closed the connection before the end of the transaction was sent",
            ));
        }
        self.check_support(kind, params.len(), call)?;
        if self.may_need_settings(kind) {
            self.send_settings(call)?;
        }
        self.send(statement, false, params, call)?;
        self.take_result(kind)
    }

    /// Reads the response to a statement that returns no rows, and processes the effect of the statement.
    pub(super) fn take_result(&mut self, kind: Kind) -> Result<ExecResult> {
        let Response::Result {
            last_insert_id,
            rows_affected,
        } = self.channel.response()?
        else {
            return Err(self.statement_failure("RESULT", kind));
        };
        self.abilities.note_run();
        // The rows for receipts are no writes of the program.
        if !kind.facts.is_own || kind.facts.effect != Effect::None {
            self.count_shared_commit();
        }
        self.apply(kind);
        if let Some(is_open) = self.channel.in_transaction()
            && (kind.facts.effect != Effect::None || kind.facts.has_several())
        {
            self.follow_transaction(is_open);
        }
        let inserts = matches!(kind.facts.verb, Keyword::Insert | Keyword::Replace);
        if (inserts || kind.facts.has_several()) && rows_affected > 0 {
            self.channel.note_inserted();
        }
        let is_own = !self.channel.has_foreign_row_id();
        Ok(ExecResult {
            // Row ids are signed, and sent as their two's complement.
            last_insert_id: if is_own { last_insert_id as i64 } else { 0 },
            rows_affected: if kind.has_counts() { rows_affected } else { 0 },
        })
    }

    /// Runs a statement that returns rows, and receives the first part of them.
    pub(super) fn query_statement(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.written = ExecResult::default();
        self.setup.note_sent(&statement.kind.facts);
        self.check_support(statement.kind, params.len(), call)?;
        if self.may_need_settings(statement.kind) && !statement.kind.pragma {
            self.send_settings(call)?;
        }
        self.reading.expect(statement.kind);
        self.send(statement, true, params, call)?;
        self.learn_last_id(call)?;
        self.begin_rows(statement.kind, statement.id)?;
        self.abilities.note_run();
        Ok(())
    }
}
