//! Rows that were set aside: the next ones are in memory, and the rest waits on the server until those are read.

use std::sync::Arc;

use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection, State};
use crate::ffi::status::FfiResult;
use crate::value::row::Columns;

/// A rest of up to so many bytes is received, which frees the server of it.
const SMALL_REST: usize = 1024 * 1024;

/// The rest of rows that have left their connection. Dropping it tells the server.
pub(super) struct Rest {
    source: Arc<SharedConnection>,
    handle_id: HandleId,
}

impl Drop for Rest {
    fn drop(&mut self) {
        self.source.abandon(self.handle_id);
    }
}

impl Inside<'_> {
    /// Takes the rows away from the connection, with as few of them in memory as the server allows.
    pub(in crate::ffi) fn set_rows_aside(
        &mut self,
        columns: &Columns,
        bounds: &Bounds<'_>,
    ) -> FfiResult<Arc<SharedConnection>> {
        let handle_id = self.rows;
        self.read_ahead(columns, SMALL_REST, bounds)?;
        if self.has_received_all() {
            return Ok(self.detach_rows(None));
        }
        if self.batch.is_none() {
            self.connection()?.ask_to_park();
        }
        self.read_ahead(columns, usize::MAX, bounds)?;
        let rest = self.connection()?.keep_parked(handle_id).then(|| Rest {
            source: Arc::clone(self.shared),
            handle_id,
        });
        Ok(self.detach_rows(rest))
    }
}

impl State {
    /// Reports whether the next row has to be received over the connection that the rows have left.
    pub(in crate::ffi) fn needs_connection(&self) -> bool {
        self.rest.is_some() && self.kept.is_finished()
    }

    /// Receives rows of the rest until it ends or they take another `max_bytes`. An error that ends them is kept for the
    /// call that reaches it.
    pub(super) fn receive_rest(&mut self, max_bytes: usize, bounds: &Bounds<'_>) -> FfiResult<()> {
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

    /// Receives the next rows for a call that has no bounds of its own.
    #[cold]
    pub(super) fn receive_next_rows(&mut self) -> FfiResult<()> {
        let (deadline, cancel) = (None, None);
        self.receive_rest(1, &Bounds { deadline, cancel })
    }
}
