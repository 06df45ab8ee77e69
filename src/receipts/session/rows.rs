//! The rows of a write that runs in a transaction of the driver.
//!
//! Without receipts, the server commits when it has sent the last row, however slowly the program reads. So the rows are
//! read ahead into memory, and the commit follows at once. Rows beyond the limits keep the transaction open until they are
//! read, as those do without receipts that the sockets cannot hold.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::answer::Answer;
use crate::pool::driver::{ExecResult, NextRow, Results};
use crate::pool::parking::{Parked, Parking};
use crate::receipts::session::write::{for_undoing, uncommitted};
use crate::receipts::session::{Own, ReceiptSession};
use crate::sql::Dialect;
use crate::value::row::{Cell, Columns};

/// The memory for rows that are read ahead, in bytes. With Linux's defaults, two sockets hold up to 10 MiB.
const AHEAD_SIZE: usize = 32 * 1024 * 1024;

/// For how long rows are read ahead. Those that come slower are a stream, whose first rows the program should not wait for.
const AHEAD_TIME: Duration = Duration::from_secs(5);

impl ReceiptSession {
    /// Reads the rows of a write that has just begun, and commits it if they end within the limits. An error that follows
    /// rows is kept behind them.
    pub(super) fn read_ahead(&mut self, call: &Call<'_>) -> Result<()> {
        if self.own != Own::Rows {
            return Ok(());
        }
        let limit = call.deadline.half().min(Deadline::after(AHEAD_TIME));
        let mut answer = Answer::of_step(self.inner()?);
        // dqlite gives the error of a commit in place of rows that fit into one message.
        let mut is_withheld = self.dialect == Dialect::Sqlite;
        let is_early = self.store.config.dqlite.early_answers;
        let ended = loop {
            let inner = self.inner()?;
            let received = match inner.next_row() {
                Ok(NextRow::Row) => {
                    answer.push_row(inner);
                    continue;
                }
                Ok(NextRow::End) => {
                    answer.complete(inner);
                    break self.end_rows(call);
                }
                Ok(NextRow::Wait) if answer.size() >= AHEAD_SIZE || limit.has_passed() => {
                    break Ok(());
                }
                Ok(NextRow::Wait) => {
                    // Early rows may show commits that are lost, and the program has begun no transaction.
                    is_withheld &= is_early;
                    inner.receive_rows(call)
                }
                Err(error) => Err(error),
            };
            if let Err(error) = received {
                break Err(self.give_up_rows(error, call));
            }
        };
        match ended {
            Err(error) if is_withheld => return Err(error),
            Err(error) => answer.fail(error),
            Ok(()) => {}
        }
        self.last.insert(answer).begin()
    }

    /// Discards the remaining rows of a write, if there is one, and commits it.
    #[inline]
    pub(super) fn end_rows(&mut self, call: &Call<'_>) -> Result<()> {
        if !matches!(self.own, Own::Rows | Own::RowsEnded) {
            return Ok(());
        }
        self.last = Some(Answer::of_step(self.inner()?));
        if let Err(error) = self.inner()?.close_rows(call) {
            self.undo(call);
            return Err(uncommitted(error));
        }
        self.commit_own(call)
    }

    fn give_up_rows(&mut self, error: Error, call: &Call<'_>) -> Error {
        // If this fails, the rollback does too, and closes the connection.
        drop(self.abandon_rows(&for_undoing(call)));
        uncommitted(error)
    }

    fn results(&self) -> Option<&dyn Results> {
        match &self.last {
            Some(last) => Some(&**last),
            None => Some(self.inner.as_deref()?),
        }
    }

    /// Returns the result if all of it is in memory.
    fn whole(&mut self) -> Option<&mut Answer> {
        self.last.as_deref_mut().filter(|_| self.own == Own::None)
    }
}

impl ReceiptSession {
    fn inner_parking(&mut self) -> Option<&mut dyn Parking> {
        self.inner().ok()?.parking()
    }
}

/// Only a query that writes nothing is parked, and that has no receipt.
impl Parking for ReceiptSession {
    fn can_park(&mut self) -> bool {
        self.inner_parking().is_some_and(Parking::can_park)
    }

    fn ask_to_park(&mut self, is_wanted: bool) {
        if let Some(inner) = self.inner_parking() {
            inner.ask_to_park(is_wanted);
        }
    }

    fn take_parked(&mut self) -> Option<Parked> {
        self.inner_parking()?.take_parked()
    }

    fn has_parked(&mut self, parked: &Parked) -> bool {
        (self.inner_parking()).is_some_and(|inner| inner.has_parked(parked))
    }

    fn resume(&mut self, parked: &Parked, call: &Call<'_>) -> Result<()> {
        self.last = None;
        let lacking = || Error::new(ErrorKind::Internal, "the session has parked no rows");
        (self.inner_parking().ok_or_else(lacking)?).resume(parked, call)
    }

    fn drop_parked(&mut self, parked: &Parked) {
        if let Some(inner) = self.inner_parking() {
            inner.drop_parked(parked);
        }
    }
}

impl Results for ReceiptSession {
    fn columns(&self) -> &Columns {
        self.results().map_or(Columns::none(), Results::columns)
    }

    fn written(&self) -> ExecResult {
        self.results().map(Results::written).unwrap_or_default()
    }

    fn rows_write(&self) -> bool {
        self.last.is_some() || self.results().is_none_or(Results::rows_write)
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.results().is_some_and(Results::rows_are_changed_rows)
    }

    fn next_row(&mut self) -> Result<NextRow> {
        if let Some(last) = &mut self.last {
            match last.next_row()? {
                NextRow::End if self.own == Own::Rows => self.last = None,
                next => return Ok(next),
            }
        }
        if self.own != Own::RowsEnded {
            match (self.inner()?.next_row()).map_err(|error| self.of_rows(error))? {
                NextRow::End if self.own == Own::Rows => self.own = Own::RowsEnded,
                next => return Ok(next),
            }
        }
        // The commit needs a call that may block.
        Ok(NextRow::Wait)
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        match self.own {
            Own::RowsEnded => self.end_rows(call),
            _ => (self.inner()?.receive_rows(call)).map_err(|error| self.of_rows(error)),
        }
    }

    fn await_rows(&mut self, call: &Call<'_>) -> Result<bool> {
        Ok(self.own != Own::RowsEnded && self.inner()?.await_rows(call)?)
    }

    fn cells(&self) -> &[Cell] {
        self.results().map_or(&[], Results::cells)
    }

    fn data(&self) -> &[u8] {
        self.results().map_or(&[], Results::data)
    }

    fn try_close_rows(&mut self) -> bool {
        match self.whole() {
            Some(whole) => whole.try_close_rows(),
            None => self.own == Own::None && self.inner().is_ok_and(|inner| inner.try_close_rows()),
        }
    }

    fn close_rows(&mut self, call: &Call<'_>) -> Result<()> {
        if let Some(whole) = self.whole() {
            return whole.close_rows(call);
        }
        match self.own {
            Own::None => self.inner()?.close_rows(call),
            _ => self.end_rows(call),
        }
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        if let Some(whole) = self.whole() {
            return whole.abandon_rows(call);
        }
        self.last = None;
        let abandoned = self.inner()?.abandon_rows(call);
        if self.own != Own::None {
            self.undo(call);
        }
        abandoned
    }
}
