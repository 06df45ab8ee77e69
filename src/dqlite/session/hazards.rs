//! Statements that would crash the server. They are made harmless, or refused before they are sent.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{SQLITE_ERROR, SQLITE_ROW};
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::{Hazard, Kind};
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session};
use crate::sql::Text;
use crate::value::params::ParamsRef;

/// The value of `PRAGMA auto_vacuum` with which `PRAGMA incremental_vacuum` has an effect.
const INCREMENTAL: i64 = 2;
/// SQLite numbers the main database 0 and the temporary one 1.
const FIRST_ATTACHED: i64 = 2;
const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

fn refused(message: &str) -> Result<()> {
    Err(Error::new(ErrorKind::Unsupported, message))
}

impl DqliteSession {
    /// Reports whether a statement can be sent without a look at its hazard.
    #[inline]
    pub(super) fn is_harmless(&self, kind: Kind) -> bool {
        kind.hazard.is_none()
            || kind.hazard == Some(Hazard::WideRows) && self.abilities.has_large_buffer()
    }

    /// Makes a statement harmless, or fails.
    #[cold]
    pub(super) fn defuse(&mut self, kind: Kind, call: &Call<'_>) -> Result<()> {
        match kind.hazard {
            Some(Hazard::WritingQuery) if !self.may_optimize(call)? => refused(
                "a query that calls optimize() or reads pragma_optimize is a write, and may crash a dqlite node here: run \
                 it in a transaction that was begun with BEGIN IMMEDIATE",
            ),
            Some(Hazard::Attach) => {
                refused("only ':memory:' can be attached in a batch: run this ATTACH by itself")
            }
            Some(Hazard::AutoVacuum) if self.is_empty(call)? => refused(
                "PRAGMA auto_vacuum would have no effect on this new database in a batch or a transaction: run it by itself",
            ),
            Some(Hazard::VacuumInto) => refused(
                "VACUUM INTO writes no file on a dqlite node: use `quorate backup` or `quorate dump`, or the dump method of the cluster client",
            ),
            Some(Hazard::WideRows | Hazard::WritingQuery) => {
                // The buffer doubles for this row, and never shrinks.
                self.run_internal("SELECT zeroblob(4096)", call)?;
                self.abilities.note_large_buffer();
                Ok(())
            }
            Some(Hazard::Optimize) if !self.may_optimize(call)? => refused(
                "PRAGMA optimize may crash a dqlite node here: run it by itself, or in a transaction that was begun with \
                 BEGIN IMMEDIATE",
            ),
            Some(Hazard::IncrementalVacuum)
                if self.integer("PRAGMA auto_vacuum", call)? == INCREMENTAL =>
            {
                refused("PRAGMA incremental_vacuum may crash a dqlite node: use VACUUM")
            }
            _ => Ok(()),
        }
    }

    /// Fails if a statement would write to an attached database that has a name. Only 1.11 can attach one. It does not
    /// replicate the write, and fails in the middle of it or aborts.
    #[cold]
    pub(super) fn check_attached(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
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

    /// Reports whether the transaction makes `PRAGMA optimize` harmless. From 1.18.2 on, it must hold the lock.
    fn may_optimize(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(self.transaction.is_open()
            && (self.transaction.holds_lock() || !self.needs_savepoints(call)?))
    }

    /// Reports whether a statement needs [`run_in_steps`](Self::run_in_steps).
    pub(super) fn runs_in_steps(&self, kind: Kind) -> bool {
        match kind.hazard {
            Some(Hazard::Optimize | Hazard::AutoVacuum) => !self.transaction.is_open(),
            hazard => hazard == Some(Hazard::Attach),
        }
    }

    /// Runs a statement together with those that make it harmless or effective.
    #[cold]
    pub(super) fn run_in_steps(
        &mut self,
        statement: &Statement<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        match statement.kind.hazard {
            Some(Hazard::Attach) => self.attach(statement, params, call),
            Some(Hazard::AutoVacuum) => self.set_auto_vacuum(&statement.sql, params, call),
            _ => self.optimize(&statement.sql, params, call),
        }
    }

    /// Runs `PRAGMA optimize` in a transaction of its own.
    fn optimize(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        (self.exec(&Text::begin_immediate(), NO_PARAMS, call)).map_err(as_not_sent)?;
        let done = (self.exec(&Text::new(sql), params, call))
            .and_then(|_| self.exec(&Text::commit(), NO_PARAMS, call));
        if done.is_err() && self.exec(&Text::rollback(), NO_PARAMS, call).is_err() {
            // The end of the connection ends the transaction.
            self.channel.set_broken();
        }
        done
    }

    /// Reports whether a server of 1.15 or later can return rows of a write. One that cannot, as before 1.18.2, answers
    /// RETURNING with an error in the middle of the write, and aborts. It gives the same error without harm for the rows
    /// of an EXPLAIN of a write.
    pub(super) fn returns_rows_of_writes(&mut self, call: &Call<'_>) -> Result<bool> {
        if let Some(known) = self.abilities.has_returning() {
            return Ok(known);
        }
        // From 1.18.2 on, the EXPLAIN would need the lock.
        let has_returning = self.needs_savepoints(call)?
            || match self.each_row("EXPLAIN BEGIN IMMEDIATE", call, |_| Ok(())) {
                Ok(()) => true,
                Err(error) if error.code() == Some(SQLITE_ROW) => false,
                Err(error) => return Err(error.with_outcome(Outcome::NotSent)),
            };
        self.abilities.note_returning(has_returning);
        Ok(has_returning)
    }
}
