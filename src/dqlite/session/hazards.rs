//! Statements that would crash the server. They are made harmless, or refused before they are sent.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::SQLITE_ROW;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::statements::{Kind, names};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session};
use crate::sql::{self, Dialect, Keyword};
use crate::value::params::ParamsRef;

/// The most columns whose types fit into the space that the server's buffer has left at its first size.
const SAFE_COLUMNS: usize = 32;
/// The value of `PRAGMA auto_vacuum` with which `PRAGMA incremental_vacuum` has an effect.
const INCREMENTAL: i64 = 2;
const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

/// The way in which a text may crash the server (1.11.1 and 1.18.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hazard {
    /// Its rows may have more than [`SAFE_COLUMNS`] columns. The server clears the types of a row before it makes room
    /// for them (`tuple_encoder__init` in `src/tuple.c`).
    WideRows,
    /// `PRAGMA optimize`, which writes although the server takes it for a read.
    Optimize,
    /// `PRAGMA incremental_vacuum`, which returns rows in the middle of its write.
    IncrementalVacuum,
    /// `PRAGMA wal_checkpoint`, which 1.18.2 and later refuse themselves.
    Checkpoint,
    /// One of several statements is such a pragma.
    InScript,
}

impl Hazard {
    /// Returns the hazard of a text with one statement. `rows` says whether it returns rows.
    pub(super) fn of(text: &str, rows: bool) -> Option<Hazard> {
        match sql::pragma_name(text).as_deref() {
            Some("optimize") if !only_lists(text) => Some(Hazard::Optimize),
            Some("incremental_vacuum") => Some(Hazard::IncrementalVacuum),
            Some("wal_checkpoint") => Some(Hazard::Checkpoint),
            Some(_) => None,
            None => {
                (rows && sql::may_have_more_columns(text, SAFE_COLUMNS)).then_some(Hazard::WideRows)
            }
        }
    }

    /// Returns the hazard of a text with several statements.
    pub(super) fn of_script(text: &str) -> Option<Hazard> {
        let mut statements = sql::statements(text, Dialect::Sqlite);
        (names(text, b"pragma") && statements.any(|one| Hazard::of(one, false).is_some()))
            .then_some(Hazard::InScript)
    }
}

/// Reports whether `PRAGMA optimize` has an odd argument, with which it only lists what it would do.
fn only_lists(text: &str) -> bool {
    let statement = sql::statements(text, Dialect::Sqlite)
        .next()
        .unwrap_or_default();
    let argument = statement.split_once(['(', '=']).unwrap_or_default().1;
    let argument = argument.trim_matches([' ', ')', '-', '+']);
    let mask = match argument.get(..2) {
        Some("0x" | "0X") => u32::from_str_radix(argument.get(2..).unwrap_or_default(), 16),
        _ => argument.parse(),
    };
    mask.is_ok_and(|mask| mask % 2 == 1)
}

/// Reports whether a text has a PRAGMA that crashes a node of 1.11.1: one that sets a journal mode other than WAL, or
/// the page size.
pub(super) fn crashes_server(text: &str) -> bool {
    let sets =
        |one: &str| names(one, b"page_size") || names(one, b"journal_mode") && !names(one, b"wal");
    sets(text)
        && sql::statements(text, Dialect::Sqlite).any(|one| {
            let is_pragma = sql::shape(one, Dialect::Sqlite).verb == Keyword::Pragma;
            is_pragma && one.contains(['=', '(']) && sets(one)
        })
}

fn refused(message: &str) -> Result<()> {
    Err(Error::new(ErrorKind::Unsupported, message))
}

impl DqliteSession {
    /// Reports whether a statement can be sent without a look at its hazard.
    #[inline]
    pub(super) fn is_harmless(&self, kind: Kind) -> bool {
        kind.hazard.is_none() || kind.hazard == Some(Hazard::WideRows) && self.has_large_buffer
    }

    /// Makes a statement harmless, or fails.
    #[cold]
    pub(super) fn defuse(&mut self, kind: Kind, call: &Call<'_>) -> Result<()> {
        match kind.hazard {
            Some(Hazard::WideRows) => {
                // The buffer doubles for this row, and never shrinks.
                self.run_internal("SELECT zeroblob(4096)", call)?;
                self.has_large_buffer = true;
                Ok(())
            }
            Some(Hazard::Optimize) if !self.may_optimize(call)? => refused(
                "PRAGMA optimize may crash a dqlite node here: run it by itself, or in a transaction that was begun with \
                 BEGIN IMMEDIATE",
            ),
            Some(Hazard::IncrementalVacuum) if self.vacuums_incrementally(call)? => {
                refused("PRAGMA incremental_vacuum may crash a dqlite node: use VACUUM")
            }
            Some(Hazard::Checkpoint) if !self.needs_savepoints(call)? => refused(
                "PRAGMA wal_checkpoint may crash a dqlite node, which writes checkpoints by itself: leave it out",
            ),
            _ => Ok(()),
        }
    }

    /// Reports whether the transaction makes `PRAGMA optimize` harmless. From 1.18.2 on, it must hold the lock.
    fn may_optimize(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(self.transaction.is_open
            && (self.transaction.holds_lock || !self.needs_savepoints(call)?))
    }

    fn vacuums_incrementally(&mut self, call: &Call<'_>) -> Result<bool> {
        let mut is_incremental = false;
        let asked = self.each_row("PRAGMA auto_vacuum", call, |row| {
            is_incremental = row.get::<i64>(0)? == INCREMENTAL;
            Ok(())
        });
        asked.map(|()| is_incremental).map_err(as_not_sent)
    }

    /// Reports whether a statement is run by [`optimize`](Self::optimize).
    pub(super) fn optimizes_alone(&self, kind: Kind) -> bool {
        kind.hazard == Some(Hazard::Optimize) && !self.transaction.is_open
    }

    /// Runs `PRAGMA optimize` in a transaction of its own.
    #[cold]
    pub(super) fn optimize(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        (self.exec("BEGIN IMMEDIATE", NO_PARAMS, call)).map_err(as_not_sent)?;
        let done =
            (self.exec(sql, params, call)).and_then(|_| self.exec("COMMIT", NO_PARAMS, call));
        if done.is_err() && self.exec("ROLLBACK", NO_PARAMS, call).is_err() {
            // The end of the connection ends the transaction.
            self.channel.set_broken();
        }
        done
    }

    /// Reports whether a server of 1.15 or later can return rows of a write. One that cannot, as before 1.18.2, answers
    /// RETURNING with an error in the middle of the write, and aborts. It gives the same error without harm for the rows
    /// of an EXPLAIN of a write.
    pub(super) fn returns_rows_of_writes(&mut self, call: &Call<'_>) -> Result<bool> {
        if let Some(known) = self.has_returning {
            return Ok(known);
        }
        // The versions that need savepoints would wait for the lock. All of them have RETURNING.
        let has_returning = self.needs_savepoints(call)?
            || match self.each_row("EXPLAIN BEGIN IMMEDIATE", call, |_| Ok(())) {
                Ok(()) => true,
                Err(error) if error.code() == Some(SQLITE_ROW) => false,
                Err(error) => return Err(error.with_outcome(Outcome::NotSent)),
            };
        Ok(*self.has_returning.insert(has_returning))
    }
}
