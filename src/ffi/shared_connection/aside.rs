//! Rows that were set aside: the next ones are in memory, and the rest waits on the server, or else in a file.
//!
//! `engine/src/requests/RESULTS.md` has the design.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::ahead::Received;
use crate::error::{Error, ErrorKind, Outcome};
use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::rows::Place;
use crate::ffi::shared_connection::{BRIEF, HandleId, Inside, SharedConnection, State, closed};
use crate::ffi::status::FfiResult;
use crate::net::call::cancelled;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::value::row::{Columns, Row};

/// A rest of up to so many bytes is received, which frees the server of it.
const SMALL_REST: usize = 1024 * 1024;
/// The longest wait for it.
const SMALL_REST_TIME: Duration = Duration::from_secs(1);
/// How long a call that is cancelled waits for the server to park the rows, which may share its cancel handle.
const PARKING_GRACE: Duration = Duration::from_millis(250);
/// The bytes of rows that one poll receives.
const POLLED: usize = 256 * 1024;
/// The bounds of a call that has none of its own.
const UNBOUNDED: Bounds<'_> = Bounds {
    deadline: None,
    cancel: None,
};

/// The rest of rows that have left their connection. Dropping it tells the server.
pub(in crate::ffi) struct Rest {
    source: Arc<SharedConnection>,
    handle_id: HandleId,
}

impl Drop for Rest {
    fn drop(&mut self) {
        self.source.abandon_as(BRIEF, self.handle_id);
    }
}

impl Inside<'_> {
    /// Takes the rows away from the connection, with as few of them in memory as the server allows. After an error they
    /// stay on it, and have lost nothing.
    pub(in crate::ffi) fn set_rows_aside(
        &mut self,
        columns: &Columns,
        bounds: &Bounds<'_>,
    ) -> FfiResult<Arc<SharedConnection>> {
        let handle_id = self.rows;
        if self.batch.is_some() {
            self.read_ahead(columns, usize::MAX, bounds)?;
        } else if !self.has_received_all() {
            self.begin_keeping(columns)?;
            if let Some(error) = self.free_connection(bounds)? {
                if !(error.ends_call() && self.connection()?.are_rows_overdue()) {
                    return Err(error.with_outcome(Outcome::NotSent).into());
                }
                // They end at their next wait, with an error of their own.
                self.read_ahead(columns, usize::MAX, &UNBOUNDED)?;
            }
        }
        let rest = self.connection()?.keep_parked(handle_id).then(|| Rest {
            source: Arc::clone(self.shared),
            handle_id,
        });
        Ok(self.detach_rows(rest))
    }
}

impl State {
    /// Returns how many rows can be read without a wait, after a wait for some that does them no harm.
    pub(in crate::ffi) fn poll_rows(
        &mut self,
        columns: &Columns,
        deadline: Option<Deadline>,
    ) -> FfiResult<usize> {
        if self.kept.is_finished()
            && self.cursor.place != Place::End
            && self.rest.is_none()
            && self.batch.is_none()
        {
            self.kept.forget_if_read();
            self.begin_keeping(columns)?;
            let deadline = deadline.unwrap_or(self.connection()?.default_deadline());
            // If the query's own bounds have ended the wait, the next read meets them again.
            let stop = self.store_rows(POLLED, deadline, None)?;
            if let Some(error) = stop.filter(|error| !error.ends_call()) {
                return Err(error.into());
            }
        }
        Ok(if self.has_received_all() {
            usize::MAX
        } else {
            self.kept.unread()
        })
    }

    /// Lets the statement end, and keeps its rows in bounded memory and a file. After an error, none can be read.
    pub(in crate::ffi) fn receive_all(
        &mut self,
        columns: &Columns,
        bounds: &Bounds<'_>,
    ) -> FfiResult<()> {
        let mut unstored = None;
        if self.rest.is_some() {
            self.receive_rest(usize::MAX, bounds)?;
        } else if !self.has_received_all() {
            self.begin_keeping(columns)?;
            self.kept.bound_memory();
            self.receive_while(bounds, |kept, row| {
                unstored = kept.store(row).err();
                unstored.is_none()
            })?;
        }
        let Some(error) = unstored else {
            return match self.cursor.failure {
                Some(_) => self.close_rows(),
                None => Ok(()),
            };
        };
        // To cancel the statement would leave open whether it was applied, and fail its transaction.
        self.connection()?.limit_rows(bounds.deadline);
        self.close_rows()?;
        let error = error.and("the rows were discarded, and the statement was not undone");
        Err(error.with_outcome(self.rows_outcome()).into())
    }

    /// Drops what was received of rows that a cancel has ended, so that the next read fails.
    pub(in crate::ffi) fn skip_to_cancel(
        &mut self,
        columns: &Columns,
        bounds: &Bounds<'_>,
    ) -> FfiResult<()> {
        self.read_ahead(columns, SMALL_REST, bounds)?;
        if self.has_received_all() && !self.kept.is_finished() {
            let failure = cancelled().with_outcome(self.rows_outcome());
            self.cursor.failure.get_or_insert(failure);
        }
        if self
            .cursor
            .unseen()
            .is_some_and(|error| error.kind() == ErrorKind::Cancelled)
        {
            self.kept.drop_overflow();
            self.kept.finish();
        }
        Ok(())
    }

    /// Receives the rows until they end or are parked. Returns the error that has kept the call from getting so far.
    fn free_connection(&mut self, bounds: &Bounds<'_>) -> FfiResult<Option<Error>> {
        let connection = self.connection()?;
        let deadline = (bounds.deadline).unwrap_or_else(|| connection.default_deadline());
        if !connection.can_park() {
            return self.store_rows(usize::MAX, deadline, bounds.cancel);
        }
        let was_overdue = connection.are_rows_overdue();
        let soon = deadline.half().min(Deadline::after(SMALL_REST_TIME));
        let stop = self.store_rows(SMALL_REST, soon, bounds.cancel)?;
        if self.has_received_all() || was_overdue && stop.is_some() {
            return Ok(stop);
        }
        self.connection()?.ask_to_park(true);
        let mut stop = self.store_rows(usize::MAX, deadline, bounds.cancel)?;
        if let Some(error) = stop.take_if(|error| error.kind() == ErrorKind::Cancelled) {
            let grace = deadline.min(Deadline::after(PARKING_GRACE));
            let again = self.store_rows(usize::MAX, grace, Some(&CancelHandle::new()))?;
            stop = again.map(|_| error);
        }
        self.connection()?.ask_to_park(false);
        Ok(stop)
    }

    /// Receives rows until they end or take another `max_bytes`. Returns the error of the call or of the file. That of
    /// the rows is kept for the call that reaches it.
    fn store_rows(
        &mut self,
        max_bytes: usize,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> FfiResult<Option<Error>> {
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        let (limit, mut unstored) = (self.kept.stored().saturating_add(max_bytes), None);
        let mut take = |row: &Row<'_>| {
            self.cursor.row += 1;
            unstored = self.kept.store(row).err();
            unstored.is_none() && self.kept.stored() < limit
        };
        Ok(
            match connection.receive_ahead(deadline, cancel, &mut take) {
                Ok(Received::Enough) => unstored,
                Ok(Received::Stopped(error)) => Some(error),
                ended => {
                    (self.cursor.place, self.cursor.failure) = (Place::End, ended.err());
                    None
                }
            },
        )
    }

    /// Reports whether some of the rows wait on the server.
    pub(in crate::ffi) fn has_rest(&self) -> bool {
        self.rest.is_some()
    }

    /// Reports whether the next row has to be received over the connection that the rows have left.
    pub(in crate::ffi) fn needs_connection(&self) -> bool {
        self.rest.is_some() && self.kept.is_finished()
    }

    /// Receives rows of the rest until it ends or they take another `max_bytes`. An error that ends them is kept for the
    /// call that reaches it.
    pub(in crate::ffi) fn receive_rest(
        &mut self,
        max_bytes: usize,
        bounds: &Bounds<'_>,
    ) -> FfiResult<()> {
        self.kept.forget_if_read();
        let limit = self.kept.size().saturating_add(max_bytes);
        while let Some(rest) = self.rest.as_ref().filter(|_| self.kept.size() < limit) {
            let mut source = rest.source.enter()?;
            let read = source
                .begin(bounds)?
                .read_parked(rest.handle_id, &mut |row| {
                    self.cursor.row += 1;
                    self.kept.push(row);
                });
            drop(source);
            if !matches!(read, Ok(true)) {
                (self.rest, self.cursor.failure) = (None, read.err());
            }
        }
        Ok(())
    }

    /// Loads or receives the next rows, for a call that has no bounds of its own.
    #[cold]
    pub(super) fn receive_next_rows(&mut self) -> FfiResult<()> {
        if !self.kept.needs_load() {
            return self.receive_rest(1, &UNBOUNDED);
        }
        let Err(error) = self.kept.load() else {
            return Ok(());
        };
        // No row may follow those that are lost.
        self.close_rows()?;
        Err(error.with_outcome(self.rows_outcome()).into())
    }
}
