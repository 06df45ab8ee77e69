//! Statements that would crash the server. They are made harmless, or refused before they are sent.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::{Hazard, Kind};
use crate::dqlite::session::statements::Statement;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session};
use crate::sql::Text;
use crate::value::params::ParamsRef;

/// The value of `PRAGMA auto_vacuum` with which `PRAGMA incremental_vacuum` has an effect.
const INCREMENTAL: i64 = 2;
const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

pub(super) fn refused(message: &str) -> Result<()> {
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
            Some(Hazard::WideRows | Hazard::WritingQuery) if !self.channel.is_native() => {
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
                if !self.channel.is_native()
                    && self.integer("PRAGMA auto_vacuum", call)? == INCREMENTAL =>
            {
                refused("PRAGMA incremental_vacuum may crash a dqlite node: use VACUUM")
            }
            _ => Ok(()),
        }
    }

    /// Reports whether the transaction makes `PRAGMA optimize` harmless. From 1.18.2 on, it must hold the lock.
    fn may_optimize(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(self.transaction.is_open()
            && (self.transaction.holds_lock() || !self.is_since_1_18_2(call)?))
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
}
