//! A connection that several handles share: the connection itself, its rows, its batch, its transaction.
//!
//! In Rust, borrows let only one of them use the connection at a time. Here this is checked at run time. Every call
//! takes the lock of the shared connection without waiting, so a second thread gets an error and does not wait. Every
//! handle has an id, so rows whose connection has been used for something else return an error, not the rows of
//! another query.
//!
//! A handle that is freed while another thread is inside is recorded, and that thread cleans up. The shared
//! connection keeps the pool alive, so handles may be freed in any order.

mod aside;
mod kept;
mod overflow;
mod rows;

use std::cell::UnsafeCell;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use crate::api::pool::Pool;
use crate::connection::Connection;
use crate::connection::batch::BatchProgress;
use crate::error::{Error, ErrorKind, Outcome};
use crate::ffi::bindings::session::turn::Session;
use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::aside::Rest;
use crate::ffi::shared_connection::kept::KeptRows;
use crate::ffi::shared_connection::rows::{Cursor, Place};
use crate::ffi::status::{Failure, FfiResult};
use crate::lock::Mutex;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;

/// Identifies a handle on its shared connection; 0 is no handle.
pub(super) type HandleId = u64;

pub(super) struct SharedConnection {
    state: Exclusive<State>,
    /// The handles that were freed while another thread was inside. That thread cleans up when it leaves.
    abandoned: Mutex<Vec<HandleId>>,
    has_abandoned: AtomicBool,
    // Declared after the state, so that the connection returns to the pool before the pool can close.
    pub(super) pool: Pool,
}

#[derive(Default)]
pub(super) struct State {
    /// `None` once it is closed, and for rows that have left their connection.
    pub(super) connection: Option<Connection>,
    last_handle_id: HandleId,
    pub(super) rows: HandleId,
    pub(super) cursor: Cursor,
    /// The first rows of the current result set, if they were returned together with the query.
    kept: KeptRows,
    /// What follows them, for rows that were set aside.
    rest: Option<Rest>,
    /// The error of the last query, if its rows were freed before they reached it.
    unread_error: Option<Error>,
    batch: Option<(HandleId, BatchProgress)>,
    transaction: HandleId,
    savepoints: u32,
    pub(super) session: Option<Box<Session>>,
    /// The address of the structure of the last `quorate_session_query`.
    pub(super) last_query: usize,
    /// The bounds of all calls together, if they are parts of one call.
    overall_bounds: Option<(Option<Deadline>, Option<CancelHandle>)>,
}

/// Access to the connection for the calling thread, which holds the lock.
pub(super) struct Inside<'a> {
    shared: &'a Arc<SharedConnection>,
    /// `None` after the drop has released the lock.
    state: Option<Held<'a, State>>,
}

impl SharedConnection {
    pub(super) fn new(pool: &Pool, connection: Connection) -> Arc<Self> {
        let state = State {
            connection: Some(connection),
            ..State::default()
        };
        Self::with_state(pool, state)
    }

    fn with_state(pool: &Pool, state: State) -> Arc<Self> {
        Arc::new(SharedConnection {
            state: Exclusive::new(state),
            abandoned: Mutex::default(),
            has_abandoned: AtomicBool::new(false),
            pool: pool.clone(),
        })
    }

    /// Locks the connection for the calling thread. Fails if another thread uses it.
    #[inline(always)]
    pub(super) fn enter(self: &Arc<Self>) -> FfiResult<Inside<'_>> {
        self.enter_for(false)
    }

    /// Like [`enter`](Self::enter). Other threads wait for a call that `is_brief`, which must never block.
    #[inline(always)]
    pub(super) fn enter_for(self: &Arc<Self>, is_brief: bool) -> FfiResult<Inside<'_>> {
        match self.hold(if is_brief { BRIEF } else { HELD }) {
            Some(state) => Ok(Inside {
                shared: self,
                state: Some(state),
            }),
            None => Err(self.refused()),
        }
    }

    #[inline(always)]
    fn hold(&self, kind: u8) -> Option<Held<'_, State>> {
        loop {
            match self.state.try_hold_as(kind) {
                Err(BRIEF) if self.wait_briefly() => {}
                held => return held.ok(),
            }
        }
    }

    /// Returns false in a forked child, which lacks the other thread.
    #[cold]
    fn wait_briefly(&self) -> bool {
        std::thread::yield_now();
        self.pool.check_process().is_ok()
    }

    #[cold]
    fn refused(&self) -> Failure {
        // After a fork, the lock may be held by a thread that does not exist in this process.
        match self.pool.check_process() {
            Err(forked) => forked.into(),
            Ok(()) => Failure::misuse(
                "the connection is used from two threads at once; \
                 one thread at a time may use it, its rows and its transaction",
            ),
        }
    }

    /// Reports whether handles were freed that still need to be cleaned up. Call it after the lock is released: a
    /// thread that frees a handle while the lock is held records the handle before it tries the lock again.
    #[inline(always)]
    fn needs_clean_up(&self) -> bool {
        self.has_abandoned.load(Ordering::SeqCst)
    }

    /// Fails in a child of the process that opened the pool.
    pub(super) fn check_process(&self) -> FfiResult<()> {
        Ok(self.pool.check_process()?)
    }

    /// Cleans up after a freed handle.
    pub(super) fn abandon(self: &Arc<Self>, handle_id: HandleId) {
        self.abandon_as(HELD, handle_id);
    }

    fn abandon_as(self: &Arc<Self>, kind: u8, handle_id: HandleId) {
        if self.pool.check_process().is_err() {
            return;
        }
        if let Some(state) = self.hold(kind) {
            let mut inside = Inside {
                shared: self,
                state: Some(state),
            };
            inside.abandon(handle_id);
            return;
        }
        self.abandoned.lock().push(handle_id);
        self.has_abandoned.store(true, Ordering::SeqCst);
        // If another thread is inside by now, it cleans up when it leaves.
        drop(self.enter());
    }
}

impl Drop for SharedConnection {
    fn drop(&mut self) {
        let state = self.state.value.get_mut();
        if state.session.is_some() {
            state.close();
        }
        // The rows have left their connection.
        if let Some(error) = state.cursor.unseen()
            && self.pool.check_process().is_ok()
        {
            (self.pool.config().logger).unseen(error, state.cursor.may_write());
        }
    }
}

impl Drop for Inside<'_> {
    fn drop(&mut self) {
        self.state = None;
        if self.shared.needs_clean_up() {
            self.clean_up();
        }
    }
}

impl Deref for Inside<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        self.state
            .as_ref()
            .expect("BUG: the guard is there until the drop")
    }
}

impl DerefMut for Inside<'_> {
    fn deref_mut(&mut self) -> &mut State {
        self.state
            .as_mut()
            .expect("BUG: the guard is there until the drop")
    }
}

impl<'a> Inside<'a> {
    pub(super) fn shared(&self) -> &'a Arc<SharedConnection> {
        self.shared
    }

    /// Does the same as dropping, but is inlined into a function that is called for every query.
    #[inline(always)]
    pub(super) fn leave(self) {
        let mut inside = ManuallyDrop::new(self);
        let (shared, state) = (inside.shared, inside.state.take());
        drop(state);
        if shared.needs_clean_up() {
            Inside {
                shared,
                state: None,
            }
            .clean_up();
        }
    }

    /// Cleans up after the handles that were freed meanwhile, until none is left.
    #[cold]
    fn clean_up(&mut self) {
        // In a forked child, a thread that does not exist there may hold the list.
        if self.shared.pool.check_process().is_err() {
            return;
        }
        while self.shared.has_abandoned.load(Ordering::SeqCst) {
            match self.shared.hold(HELD) {
                Some(state) => self.state = Some(state),
                None => return,
            }
            self.shared.has_abandoned.store(false, Ordering::SeqCst);
            let handle_ids = std::mem::take(&mut *self.shared.abandoned.lock());
            for handle_id in handle_ids {
                self.abandon(handle_id);
            }
            self.state = None;
        }
    }
}

#[cold]
fn closed() -> Failure {
    Error::new(ErrorKind::Closed, "the connection was closed").into()
}

impl State {
    fn next_handle_id(&mut self) -> HandleId {
        self.last_handle_id += 1;
        self.last_handle_id
    }

    /// Returns the connection, for a call that does not use the network.
    pub(super) fn connection(&mut self) -> FfiResult<&mut Connection> {
        self.connection.as_mut().ok_or_else(closed)
    }

    /// Returns the connection, for a call within `bounds`. Ends reading of earlier rows and results.
    #[inline(always)]
    pub(super) fn begin(&mut self, bounds: &Bounds<'_>) -> FfiResult<&mut Connection> {
        self.finish_reading();
        self.unread_error = None;
        let connection = self.connection.as_mut().ok_or_else(closed)?;
        match &self.overall_bounds {
            None => connection.set_bounds(bounds.deadline, bounds.cancel),
            Some((deadline, cancel)) => {
                let deadline = bounds
                    .deadline
                    .into_iter()
                    .chain(*deadline)
                    .reduce(Deadline::min);
                connection.set_bounds(deadline, bounds.cancel.or(cancel.as_ref()));
            }
        }
        Ok(connection)
    }

    /// Makes all later calls end by the deadline of `overall_bounds`, whatever their own. Its cancel handle applies to the
    /// calls that have none.
    pub(super) fn limit(&mut self, overall_bounds: &Bounds<'_>) {
        self.overall_bounds = Some((overall_bounds.deadline, overall_bounds.cancel.cloned()));
    }

    /// Lets the last query run to its end, and returns the error that its rows have not returned, also if they were
    /// freed. Rows that have not all been received end.
    pub(super) fn finish_query(&mut self) -> FfiResult<()> {
        self.connection()?;
        if let Some(error) = self.unread_error.take() {
            return Err(error.into());
        }
        let is_complete = self.cursor.place == Place::End && self.cursor.failure.is_none();
        if self.rows == 0 || self.batch.is_some() || is_complete {
            return Ok(());
        }
        self.rows = 0;
        self.close_rows()
    }

    /// Ends reading of rows and results.
    #[inline(always)]
    pub(super) fn finish_reading(&mut self) {
        if self.rows != 0 || self.batch.is_some() {
            self.end_reading();
        }
    }

    fn end_reading(&mut self) {
        let Some(connection) = &mut self.connection else {
            return;
        };
        let rows = std::mem::take(&mut self.rows);
        if let Some((_, mut progress)) = self.batch.take() {
            if let Some(error) = self.cursor.take_unseen() {
                progress.keep_unread_error(connection, error);
            }
            progress.abandon(connection);
        } else if rows != 0 && self.cursor.place != Place::End {
            if let Some(error) = connection.drop_rows() {
                self.unread_error = Some(error);
            }
        } else if rows != 0 {
            if let Some(error) = self.cursor.unseen() {
                connection.note_unseen(error, self.cursor.may_write());
            }
            self.unread_error = self.cursor.failure.take();
        }
    }

    /// Returns the connection to its pool, and ends its rows, results and transaction.
    pub(super) fn close(&mut self) {
        drop(self.take());
    }

    /// Closes the connection's session, and ends its rows, results and transaction.
    pub(super) fn discard(&mut self) {
        if let Some(connection) = self.take() {
            connection.discard();
        }
    }

    /// Takes the connection out, after ending its rows, results and transaction.
    fn take(&mut self) -> Option<Connection> {
        self.finish_reading();
        self.rows = 0;
        self.transaction = 0;
        let mut connection = self.connection.take()?;
        // The bounds of the last call do not apply to ending the connection.
        connection.set_bounds(None, None);
        if let Some(session) = self.session.take() {
            session.end(&mut connection);
        }
        Some(connection)
    }

    fn abandon(&mut self, handle_id: HandleId) {
        if handle_id == self.transaction {
            self.finish_reading();
            self.transaction = 0;
            if let Some(connection) = &mut self.connection {
                // The bounds of the last call do not apply to the rollback.
                connection.set_bounds(None, None);
                connection.roll_back();
            }
        } else if self
            .batch
            .as_ref()
            .is_some_and(|(batch, _)| *batch == handle_id)
        {
            self.finish_reading();
        } else if handle_id == self.rows {
            if self.batch.is_some() {
                // The next result skips them.
                self.rows = 0;
            } else {
                self.rest = None;
                self.kept.drop_overflow();
                self.finish_reading();
            }
        } else if let Some(connection) = &mut self.connection {
            connection.drop_parked(|key| key == handle_id);
        }
    }

    #[cold]
    fn stale(&self, message: &str) -> Failure {
        if self.connection.is_none() {
            return closed();
        }
        Failure::misuse(message)
    }

    /// Starts reading the results of a batch of `len` statements. `of_pool` says that the connection was checked out
    /// for it alone.
    pub(super) fn start_batch(&mut self, len: usize, of_pool: bool) -> HandleId {
        let handle_id = self.next_handle_id();
        // The error that ended earlier rows is not that of the batch.
        self.cursor = Cursor::default();
        self.batch = Some((handle_id, BatchProgress::new(len, of_pool)));
        handle_id
    }

    /// Returns the results of the batch `handle_id`, and the connection to read them from. Ends the rows of an
    /// earlier result.
    pub(super) fn batch(
        &mut self,
        handle_id: HandleId,
    ) -> FfiResult<(&mut BatchProgress, &mut Connection)> {
        if self
            .batch
            .as_ref()
            .is_none_or(|(batch, _)| *batch != handle_id)
        {
            let ended = "the results have ended: their connection was used for something else";
            return Err(self.stale(ended).with_outcome(Outcome::Unknown));
        }
        self.rows = 0;
        match (&mut self.batch, &mut self.connection) {
            (Some((_, progress)), Some(connection)) => {
                if let Some(error) = self.cursor.failure.take() {
                    progress.keep_unread_error(connection, error);
                }
                Ok((progress, connection))
            }
            _ => Err(closed()),
        }
    }

    /// Reports whether some of the batch `handle_id` was applied for good, or may have been.
    pub(super) fn results_applied(&self, handle_id: HandleId) -> bool {
        match &self.batch {
            Some((batch, progress)) if *batch == handle_id => {
                progress.has_applied() || progress.left() > 0
            }
            _ => true,
        }
    }

    /// Returns the number of results of the batch `handle_id` that were not requested yet.
    pub(super) fn results_left(&self, handle_id: HandleId) -> usize {
        match &self.batch {
            Some((batch, progress)) if *batch == handle_id => progress.left(),
            _ => 0,
        }
    }

    /// Registers a transaction that has begun.
    pub(super) fn start_transaction(&mut self) -> HandleId {
        self.transaction = self.next_handle_id();
        self.savepoints = 0;
        self.transaction
    }

    /// Fails unless `handle_id` is the current transaction of the connection.
    pub(super) fn check_transaction(&self, handle_id: HandleId) -> FfiResult<()> {
        if self.transaction == handle_id {
            return Ok(());
        }
        Err(self.stale("the transaction has ended: it was committed or rolled back"))
    }

    pub(super) fn end_transaction(&mut self) {
        self.transaction = 0;
    }

    /// The number of savepoints in the transaction.
    pub(super) fn savepoints(&mut self) -> &mut u32 {
        &mut self.savepoints
    }
}

// The states of an `Exclusive`.
const FREE: u8 = 0;
const HELD: u8 = 1;
const BRIEF: u8 = 2;

/// A lock that no thread waits for: if another one holds it, it is refused.
///
/// Its guard is a single pointer, which a function returns in a register. That of a [`Mutex`](crate::lock::Mutex) goes
/// through memory, which costs a call for one value more than the lock itself.
struct Exclusive<T> {
    holder: AtomicU8,
    value: UnsafeCell<T>,
}

// SAFETY: only the thread that has set `holder` has a guard, and only a guard leads to the value.
unsafe impl<T: Send> Sync for Exclusive<T> {}

/// The access to the value, until it is dropped. It is like a `&mut T`, so threads can share it only if `T` allows that.
struct Held<'a, T>(&'a Exclusive<T>, PhantomData<&'a mut T>);

impl<T> Exclusive<T> {
    fn new(value: T) -> Self {
        Exclusive {
            holder: AtomicU8::new(FREE),
            value: UnsafeCell::new(value),
        }
    }

    /// Fails with the `kind` of another thread that holds the value.
    #[inline(always)]
    fn try_hold_as(&self, kind: u8) -> Result<Held<'_, T>, u8> {
        let taken = (self.holder).compare_exchange(FREE, kind, Ordering::SeqCst, Ordering::SeqCst);
        taken.map(|_| Held(self, PhantomData))
    }
}

impl<T> Drop for Held<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        self.0.holder.store(FREE, Ordering::SeqCst);
    }
}

impl<T> Deref for Held<'_, T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        // SAFETY: this is the only guard.
        unsafe { &*self.0.value.get() }
    }
}

impl<T> DerefMut for Held<'_, T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut T {
        // SAFETY: this is the only guard, and it is borrowed mutably.
        unsafe { &mut *self.0.value.get() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn one_thread_at_a_time_holds_the_value() {
        let count = Exclusive::new(0);
        let add = |times| {
            for _ in 0..times {
                loop {
                    if let Ok(mut count) = count.try_hold_as(HELD) {
                        let before = *count;
                        thread::yield_now();
                        *count = before + 1;
                        break;
                    }
                    thread::yield_now();
                }
            }
        };
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| add(1000));
            }
        });
        assert_eq!(count.try_hold_as(HELD).ok().as_deref(), Some(&4000));
        let held = count.try_hold_as(BRIEF);
        assert!(held.is_ok() && count.try_hold_as(HELD).err() == Some(BRIEF));
    }
}
