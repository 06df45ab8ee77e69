//! Rows that are received for the sake of another call, which needs their connection. The end of that call does not end them.

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::net::call::{Call, next_ask};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::driver::NextRow;
use crate::value::row::Row;

/// Why no further row was received.
pub(crate) enum Received {
    All,
    /// No more were wanted.
    Enough,
    /// The other call has to fail. The rows can be read on.
    Stopped(Error),
}

impl Connection {
    /// Returns the deadline of a call that has none of its own.
    pub(crate) fn default_deadline(&self) -> Deadline {
        self.session.pool.begin(None, self.timeout).0
    }

    /// Reports whether the rows in progress were cancelled, or have passed their own deadline.
    pub(crate) fn are_rows_overdue(&self) -> bool {
        let deadline = self.reading.or(self.deadline).unwrap_or(Deadline::NONE);
        Call::within(deadline, self.cancel.get()).check().is_err()
    }

    /// Has the rows in progress end by `deadline`, or by their own if that is earlier.
    pub(crate) fn limit_rows(&mut self, deadline: Option<Deadline>) {
        let deadlines = self.reading.or(self.deadline).into_iter().chain(deadline);
        self.reading = deadlines.reduce(Deadline::min);
    }

    /// Passes rows to `take`, until it returns false or the other call ends. If that has no `cancel`, that of the rows applies.
    ///
    /// # Errors
    ///
    /// The one that has ended the rows.
    pub(crate) fn receive_ahead(
        &mut self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
        take: &mut dyn FnMut(&Row<'_>) -> bool,
    ) -> Result<Received> {
        let mut asking = next_ask();
        loop {
            match self.next_received()? {
                NextRow::Row if take(&self.row()) => {}
                NextRow::Row => return Ok(Received::Enough),
                NextRow::End => {
                    self.cancel.set_reading(false);
                    return Ok(Received::All);
                }
                NextRow::Wait => {
                    let stop = self.read_within(Some(deadline), cancel, |own| {
                        (own.wait_ahead(&mut asking)).map_err(|error| own.reading_failed(error))
                    })?;
                    if let Some(error) = stop {
                        return Ok(Received::Stopped(error));
                    }
                }
            }
        }
    }

    /// Receives more rows, or returns why the wait has ended without harm to them.
    fn wait_ahead(&mut self, asking: &mut Deadline) -> Result<Option<Error>> {
        if self.scan.is_some() {
            return self.next_page().map(|()| None);
        }
        self.read(|session, call| {
            let arrived = (call.check_and_ask(asking)).and_then(|()| session.await_rows(call));
            match arrived {
                Err(error) if error.ends_call() => return Ok(Some(error)),
                Ok(true) => session.receive_rows(&Call::until(Deadline::NONE))?,
                // This meets a fault of the connection again, and draws its consequences.
                Ok(false) | Err(_) => session.receive_rows(call)?,
            }
            Ok(None)
        })
    }
}
