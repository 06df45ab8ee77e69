//! The rows of a session's cursors, which outlive whatever else their connection does.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::ffi::bindings::session::turn::Turn;
use crate::ffi::bindings::suspended::is_awaited;
use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::{HandleId, Inside, SharedConnection, State};
use crate::ffi::status::{Failure, FfiResult};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::sql::selects_from_target;
use crate::value::row::{Columns, Row};

/// The most rows that come with the answer to a query whose last result was dropped among those.
const FEW_ROWS: usize = 32;
/// How long a signal handler waits for a fetch in a transaction that has written.
const POLL_TIME: Duration = Duration::from_millis(20);
/// The rows have their own.
const NO_BOUNDS: Bounds<'_> = Bounds {
    deadline: None,
    cancel: None,
};

/// The rows behind the first ones. Only their cursor keeps this alive, and to drop it never blocks.
pub(in crate::ffi) struct Unread {
    pub(in crate::ffi) columns: Columns,
    pub(in crate::ffi) outcome: Outcome,
    /// Where they are once they have left the connection.
    aside: OnceLock<Arc<SharedConnection>>,
    /// From then on, the number of all rows or -1, and the last row id.
    pub(in crate::ffi) counts: OnceLock<(i64, i64)>,
}

/// A statement that has its answer.
#[derive(Clone, Copy, Default)]
pub(in crate::ffi) struct Started {
    pub(super) changes_rows: bool,
}

/// The rows that are on the connection.
pub(super) struct Open {
    cursor: Weak<Unread>,
    handle_id: HandleId,
    /// Whether they come in the engine's protocol, where closing them costs neither session nor transaction.
    is_native: bool,
    /// Whether they are a stream whose statement may write outside of a transaction, and had not ended when its call did.
    pub(super) is_final: bool,
    may_write: bool,
    is_untouched: bool,
}

impl Unread {
    /// Passes up to `max_rows` rows to `put`, and reports whether they were the last ones. A row that `put` fails for is
    /// skipped by the call that returns the error.
    pub(in crate::ffi) fn fetch(
        self: &Arc<Self>,
        shared: &Arc<SharedConnection>,
        bounds: &Bounds<'_>,
        max_rows: usize,
        put: impl FnMut(&Row<'_>, usize) -> Result<bool>,
    ) -> FfiResult<bool> {
        let Some(aside) = self.aside.get() else {
            return (shared.enter()?).turn(bounds, |turn| turn.fetch(self, max_rows, put));
        };
        let mut aside = aside.enter()?;
        if aside.needs_connection() {
            aside.receive_rest(1, bounds)?;
        }
        aside.read_past_errors(max_rows, put)??;
        Ok(aside.is_done())
    }
}

impl State {
    /// The outer error ends the rows, and the inner one is that of one row.
    fn read_past_errors(
        &mut self,
        max_rows: usize,
        put: impl FnMut(&Row<'_>, usize) -> Result<bool>,
    ) -> FfiResult<Result<()>> {
        let (0, Some(error)) = self.read_rows_before_error(max_rows, put)? else {
            return Ok(Ok(()));
        };
        self.skip_refused();
        Ok(Err(error))
    }
}

impl<'a> Turn<'_, 'a> {
    pub(in crate::ffi) fn inside(&mut self) -> &mut Inside<'a> {
        self.inside
    }

    /// Returns how many rows are to come with the answer that has just begun.
    pub(in crate::ffi) fn first_rows(&self, max_rows: usize) -> usize {
        match self.session.dropped == self.session.query {
            true => max_rows.min(FEW_ROWS),
            false => max_rows,
        }
    }

    /// Like [`open_rows`](Self::open_rows), for a query that the local pages have answered.
    pub(in crate::ffi) fn open_local_rows(&mut self) -> FfiResult<Arc<Unread>> {
        self.session.query.clear();
        self.open_rows(Started::default(), false)
    }

    /// Returns the rest of the rows that have just begun. Unless their statement is known to write and lock nothing, first lets it
    /// end, and returns its error. A stream does not wait for that, unless its statement is there to change rows.
    pub(in crate::ffi) fn open_rows(
        &mut self,
        statement: Started,
        is_stream: bool,
    ) -> FfiResult<Arc<Unread>> {
        let unread = Arc::new(Unread {
            columns: self.inside.kept_columns().clone(),
            outcome: self.inside.rows_outcome(),
            aside: OnceLock::new(),
            counts: OnceLock::new(),
        });
        let may_write = unread.outcome == Outcome::Unknown;
        let commits = may_write && !self.connection().in_transaction();
        if may_write && (statement.changes_rows || !is_stream) {
            let bounds = Bounds {
                deadline: Some(self.deadline),
                cancel: self.cancel,
            };
            self.inside.receive_all(&unread.columns, &bounds)?;
        }
        let has_ended = self.inside.has_received_all() && self.inside.cursor.failure.is_none();
        self.session.open = Some(Open {
            cursor: Arc::downgrade(&unread),
            handle_id: self.inside.rows,
            is_native: unread.columns.declared_type(0).is_some(),
            is_final: commits && !has_ended,
            may_write,
            is_untouched: true,
        });
        Ok(unread)
    }

    /// Returns the open rows, unless an Arrow stream has taken them over.
    fn of_cursor(&mut self) -> Option<&mut Open> {
        (self.session.open.as_mut()).filter(|open| open.handle_id == self.inside.rows)
    }

    fn of(&mut self, unread: &Arc<Unread>) -> Option<&mut Open> {
        (self.of_cursor()).filter(|open| open.cursor.as_ptr() == Arc::as_ptr(unread))
    }

    pub(super) fn awaits_commit(&mut self) -> bool {
        self.of_cursor().is_some_and(|open| open.is_final)
    }

    /// Gives the open rows the bounds of this call, since the time before it was the program's.
    pub(super) fn renew_rows(&mut self, deadline: Option<Deadline>) {
        let cancel = self.cancel;
        self.connection().renew_reading(deadline, cancel);
    }

    fn fetch(
        &mut self,
        unread: &Arc<Unread>,
        mut max_rows: usize,
        put: impl FnMut(&Row<'_>, usize) -> Result<bool>,
    ) -> FfiResult<bool> {
        let ended = "the rows have ended: their connection was used for something else";
        let open = self.of(unread).ok_or_else(|| Failure::misuse(ended))?;
        open.is_untouched = false;
        let is_native = open.is_native;
        self.renew_rows(self.began.is_none().then_some(self.deadline));
        if !is_native && !self.inside.has_received_all() && self.connection().are_rows_cancelled() {
            self.inside.skip_to_cancel(&unread.columns, &NO_BOUNDS)?;
        }
        let has_handlers = self.cancel.is_some_and(CancelHandle::has_grace);
        if is_native && has_handlers && self.session.transaction.may_write && max_rows > 0 {
            max_rows = max_rows.min(self.await_rows(&unread.columns)?);
        }
        let read = self.inside.read_past_errors(max_rows, put);
        let is_done = self.inside.is_done();
        if is_done {
            self.session.open = None;
            let aside = self.inside.detach_rows(None);
            self.leave(unread, aside, read.is_ok())?;
        }
        read??;
        Ok(is_done)
    }

    /// Waits for rows in a way that a signal handler can end, to commit. Returns how many to read.
    fn await_rows(&mut self, columns: &Columns) -> FfiResult<usize> {
        loop {
            let soon = self.deadline.min(Deadline::after(POLL_TIME));
            let ready = self.inside.poll_rows(columns, Some(soon))?;
            if ready > 0 || is_awaited() {
                return Ok(ready);
            }
            self.cancel.inspect(|cancel| cancel.ask());
            if self.deadline.has_passed() || self.connection().are_rows_overdue() {
                // The read fails, and knows what that means for the statement.
                self.renew_rows(Some(self.deadline));
                return Ok(1);
            }
        }
    }

    /// Records where rows have gone, and returns the error behind them.
    fn leave(
        &mut self,
        unread: &Arc<Unread>,
        aside: Arc<SharedConnection>,
        is_sound: bool,
    ) -> FfiResult<Option<Error>> {
        let mut aside = unread.aside.get_or_init(|| aside).enter()?;
        let failure = aside.later_failure();
        let is_whole = is_sound && failure.is_none() && aside.has_received_all();
        let total = if is_whole {
            aside.cursor.row as i64
        } else {
            -1
        };
        (unread.counts).get_or_init(|| (total, self.connection().written().last_insert_id));
        if aside.has_rest() {
            self.session
                .parked
                .retain(|(one, _)| one.strong_count() > 0);
            let query = self.session.query.clone();
            self.session.parked.push((Arc::downgrade(unread), query));
        }
        Ok(failure)
    }

    /// Lets a cursor keep its unread rows, and their error, before the connection does something else.
    #[inline]
    pub(super) fn make_room(&mut self) -> Result<()> {
        match self.session.open {
            Some(_) => self.free_connection(false),
            None => Ok(()),
        }
    }

    /// The rows of a cursor that was freed are discarded. With `in_memory`, none are left to the node.
    pub(super) fn free_connection(&mut self, in_memory: bool) -> Result<()> {
        let Some(open) = self.session.open.take() else {
            return Ok(());
        };
        let bounds = self.bounds();
        self.renew_rows(bounds.deadline);
        let ended = match open.cursor.upgrade() {
            _ if open.handle_id != self.inside.rows => match open.is_final {
                true => self.inside.finish_query().map(|()| None),
                false => Ok(None),
            },
            None => self.drop_rows(&open).map(|()| None),
            Some(unread) if in_memory => {
                let read = (self.inside).read_ahead(&unread.columns, usize::MAX, &NO_BOUNDS);
                let aside = self.inside.detach_rows(None);
                read.and_then(|()| self.leave(&unread, aside, true))
            }
            Some(unread) => {
                // Rows that are set aside outlive a call that times out.
                self.renew_rows(bounds.deadline.map(|_| Deadline::NONE));
                let bounds = Bounds {
                    cancel: None,
                    ..bounds
                };
                match self.inside.set_rows_aside(&unread.columns, &bounds) {
                    Ok(aside) => self.leave(&unread, aside, true),
                    Err(failure) => {
                        self.session.open = Some(open);
                        return Err(failure.into_error());
                    }
                }
            }
        };
        self.rows_ended(&open, ended.unwrap_or_else(|one| Some(one.into_error())))
    }

    fn drop_rows(&mut self, open: &Open) -> FfiResult<()> {
        if open.is_native && open.is_untouched {
            self.session.dropped.clone_from(&self.session.query);
        }
        // With another server, closing may give up a connection with much left to read, and lose the transaction.
        while !open.is_native
            && self.connection().in_transaction()
            && !self.inside.has_received_all()
        {
            self.inside.read_rows(usize::MAX, |_, _| Ok(true))?;
        }
        self.inside.close_rows()
    }

    /// Ends rows that their cursor no longer needs.
    pub(in crate::ffi) fn discard(&mut self, unread: &Arc<Unread>) -> Result<()> {
        let Some(is_native) = self.of(unread).map(|open| open.is_native) else {
            return Ok(());
        };
        self.renew_rows(self.bounds().deadline);
        if is_native || self.inside.has_received_all() || !self.connection().are_rows_cancelled() {
            return self.close_rows();
        }
        // The program has cancelled them so as not to wait for the rest, and needs no error for that.
        let skipped = self.inside.skip_to_cancel(&unread.columns, &NO_BOUNDS);
        match skipped.map_err(Failure::into_error).and(self.close_rows()) {
            Err(error) if error.kind() == ErrorKind::Cancelled => Ok(()),
            closed => closed,
        }
    }

    fn close_rows(&mut self) -> Result<()> {
        let Some(open) = self.session.open.take() else {
            return Ok(());
        };
        self.renew_rows(self.bounds().deadline);
        let error = self.inside.close_rows().err();
        self.rows_ended(&open, error.map(Failure::into_error))
    }

    /// Lets a statement outside of a transaction reach its commit, and discards its unread rows.
    pub(super) fn finish_rows(&mut self, of_stream_too: bool) -> Result<()> {
        match self.of_cursor() {
            Some(open) if open.is_final => self.close_rows(),
            None if of_stream_too => self.make_room(),
            _ => Ok(()),
        }
    }

    pub(super) fn abandon_rows(&mut self) {
        self.session.open = None;
        self.inside.finish_reading();
    }

    pub(super) fn end_cancelled_rows(&mut self) {
        if self.connection().are_rows_cancelled() {
            // Their cursor has the error, and the program the exception that has cancelled them.
            drop(self.make_room());
        }
    }

    /// Handles the end of unread rows. Returns their error only if the program has to know of it now. The transaction stays
    /// failed, since the caller may be a clean-up that drops the error.
    fn rows_ended(&mut self, open: &Open, error: Option<Error>) -> Result<()> {
        self.forget_ended();
        let Some(error) = error else {
            return Ok(());
        };
        if open.is_final {
            return Err(error.of_previous_statement());
        }
        if error.kind() == ErrorKind::Cancelled {
            return Err(error);
        }
        self.connection().note_unseen(&error, open.may_write);
        Ok(())
    }

    /// Reports whether results wait on the node, and it has to finish them all before a write. In a deferred transaction it
    /// does so without the write lock. But an older node finishes them before any deferred BEGIN, so other writes have none.
    pub(super) fn finishes_results(&mut self, write: &str) -> bool {
        let parked = &mut self.session.parked;
        parked.retain(|(one, _)| one.strong_count() > 0);
        !parked.is_empty() && (parked.iter()).all(|(_, query)| selects_from_target(query, write))
    }
}
