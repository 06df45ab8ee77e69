//! Bounds that apply to a connection for a part of the time.

use crate::connection::Connection;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;

/// A connection that gets its deadline back when this is dropped, also by a panic of the program.
pub(super) struct KeepsDeadline<'c> {
    pub(super) connection: &'c mut Connection,
    deadline: Option<Deadline>,
}

impl<'c> KeepsDeadline<'c> {
    pub(super) fn new(connection: &'c mut Connection) -> Self {
        let deadline = connection.deadline;
        KeepsDeadline {
            connection,
            deadline,
        }
    }
}

impl Drop for KeepsDeadline<'_> {
    fn drop(&mut self) {
        self.connection.deadline = self.deadline;
    }
}

impl Connection {
    /// Reads more of a response by `deadline`, or by that of its query if this is earlier. `cancel` takes the place
    /// of the query's handle.
    pub(crate) fn read_within<R>(
        &mut self,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
        read: impl FnOnce(&mut Connection) -> R,
    ) -> R {
        let (reading, lent) = (self.reading, self.cancel.lent.clone());
        let deadlines = reading.or(self.deadline).into_iter().chain(deadline);
        self.reading = deadlines.reduce(Deadline::min);
        if cancel.is_some() {
            self.cancel.lent = cancel.cloned();
        }
        let done = read(self);
        (self.reading, self.cancel.lent) = (reading, lent);
        done
    }
}
