//! The state and the rules of a connection of Python's DB-API; see [`crate::ffi::bindings::session`].

mod attempt;
mod rows;
mod statement;
mod transactions;

use std::sync::Weak;
use std::time::Duration;

use crate::connection::Connection;
use crate::error::Result;
use crate::ffi::bindings::session::turn::rows::Open;
pub(in crate::ffi) use crate::ffi::bindings::session::turn::rows::Unread;
use crate::ffi::bindings::session::turn::transactions::Transaction;
use crate::ffi::bindings::session::types::{quorate_session_state, quorate_step};
use crate::ffi::cancel::Bounds;
use crate::ffi::shared_connection::{Inside, State};
use crate::ffi::status::{Failure, FfiResult};
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};

/// A step that begins so soon has the configured timeout, which begins anew for each read of its rows.
const SOON: Duration = Duration::from_millis(10);
/// The longest wait to undo what a call has left.
const CLEAN_UP: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(in crate::ffi) struct Session {
    transaction: Transaction,
    /// How many transactions calls have begun.
    begun: u64,
    /// What each transaction of PostgreSQL is given, as SQL.
    characteristics: String,
    /// The text of the last statement that has columns.
    query: String,
    /// Its rows, while they are on the connection.
    open: Option<Open>,
    /// The results whose rest may be on the node, with their queries.
    parked: Vec<(Weak<Unread>, String)>,
    /// The last query that was dropped among its first rows.
    dropped: String,
    /// An attempt that has failed may have left its savepoint, to which no other must return.
    unfinished_attempts: u64,
    has_set_foreign_keys: bool,
}

impl Session {
    /// Makes dqlite enforce foreign keys again, as on a new connection, for the next user of this one.
    pub(in crate::ffi) fn end(&self, connection: &mut Connection) {
        if self.transaction.is_own() || self.has_set_foreign_keys {
            connection.roll_back();
        }
        if self.has_set_foreign_keys {
            connection.set_bounds(Some(Deadline::after(CLEAN_UP)), None);
            // If this fails, the pool gives up the connection.
            drop(connection.exec("PRAGMA foreign_keys = ON", ()));
            connection.set_bounds(None, None);
        }
    }
}

/// One call, whose steps share its bounds.
pub(in crate::ffi) struct Turn<'t, 'a> {
    inside: &'t mut Inside<'a>,
    session: &'t mut Session,
    cancel: Option<&'t CancelHandle>,
    deadline: Deadline,
    /// When it began, if it has the configured timeout.
    began: Option<Moment>,
    is_dqlite: bool,
}

impl<'a> Inside<'a> {
    /// Runs a call of the session.
    pub(in crate::ffi) fn turn<R>(
        &mut self,
        bounds: &Bounds<'_>,
        run: impl FnOnce(&mut Turn<'_, 'a>) -> FfiResult<R>,
    ) -> FfiResult<R> {
        let connection = self.connection()?;
        let deadline = (bounds.deadline).unwrap_or_else(|| connection.default_deadline());
        let mut session = self.session.take().unwrap_or_default();
        let mut turn = Turn {
            is_dqlite: !self.shared().pool.config().dialect().is_postgres(),
            inside: self,
            session: &mut session,
            cancel: bounds.cancel,
            deadline,
            began: bounds.deadline.is_none().then(Moment::now),
        };
        let result = run(&mut turn);
        turn.forget_ended();
        self.session = Some(session);
        result
    }

    /// Like [`State::begin`], but a cursor keeps its rows.
    #[inline(always)]
    pub(in crate::ffi) fn begin(&mut self, bounds: &Bounds<'_>) -> FfiResult<&mut Connection> {
        if self.has_open_cursor() {
            self.free_from_cursor(bounds)?;
        }
        State::begin(self, bounds)
    }

    #[cold]
    fn free_from_cursor(&mut self, bounds: &Bounds<'_>) -> FfiResult<()> {
        self.turn(bounds, |turn| Ok(turn.make_room()?))
    }
}

impl State {
    #[inline(always)]
    pub(in crate::ffi) fn has_open_cursor(&self) -> bool {
        (self.session.as_ref()).is_some_and(|session| session.open.is_some())
    }

    pub(in crate::ffi) fn session_state(&mut self) -> FfiResult<quorate_session_state> {
        let in_transaction = self.connection()?.in_transaction();
        let session = self.session.get_or_insert_default();
        let transaction = &session.transaction;
        Ok(quorate_session_state {
            transaction: transaction.number,
            in_transaction,
            is_implicit: transaction.is_implicit,
            is_deferred: transaction.is_deferred,
            may_write: in_transaction && transaction.may_write,
            is_reading: session.open.is_some(),
            awaits_commit: session.open.as_ref().is_some_and(|open| open.is_final),
        })
    }
}

impl<'t> Turn<'t, '_> {
    /// Returns the bounds of the next step.
    fn bounds(&self) -> Bounds<'t> {
        let is_soon = (self.began).is_some_and(|began| Moment::now().since(began) < SOON);
        Bounds {
            deadline: (!is_soon).then_some(self.deadline),
            cancel: self.cancel,
        }
    }

    /// Gives a call that was cancelled or has timed out the time to undo what it has left.
    fn go_on_to_clean_up(&mut self) {
        if self.deadline.has_passed() || self.cancel.is_some_and(CancelHandle::is_cancelled) {
            (self.deadline, self.cancel, self.began) = (Deadline::after(CLEAN_UP), None, None);
        }
    }

    /// Returns the connection, for what does not begin a request.
    fn connection(&mut self) -> &mut Connection {
        (self.inside.connection.as_mut()).expect("BUG: no turn closes its connection")
    }

    /// Returns the connection, for the next request.
    fn next(&mut self) -> Result<&mut Connection> {
        self.make_room()?;
        let bounds = self.bounds();
        State::begin(self.inside, &bounds).map_err(Failure::into_error)
    }

    fn exec(&mut self, sql: &str) -> Result<()> {
        self.next()?.exec(sql, ()).map(drop)
    }

    /// Takes a step, and returns its answer.
    pub(in crate::ffi) fn step(
        &mut self,
        step: quorate_step,
        begin: i32,
        sql: &str,
    ) -> Result<bool> {
        match step {
            quorate_step::Begin => self.begin_or_continue(begin)?,
            quorate_step::BeginUnlessOpen => return self.begin_unless_open(begin),
            quorate_step::Prepare => return self.prepare_ahead(sql, begin),
            quorate_step::Commit => self.end(true)?,
            quorate_step::RollBack => self.end(false)?,
            quorate_step::RollBackAttempt => return Ok(self.roll_back_attempt()),
            quorate_step::Characterize => sql.clone_into(&mut self.session.characteristics),
            quorate_step::Exec => self.exec(sql)?,
            quorate_step::TryExec => {
                let write = |connection: &mut Connection| connection.exec(sql, ()).map(drop);
                self.make_room()?;
                return Ok(self.connection().in_transaction() && self.attempt(write)?);
            }
            quorate_step::NoteWrite => self.session.transaction.may_write = true,
            quorate_step::SetRowsAside => self.make_room()?,
            quorate_step::KeepRows => self.free_connection(true)?,
            quorate_step::RenewRows => self.renew_rows(self.bounds().deadline),
            quorate_step::FinishRows => self.finish_rows(false)?,
            quorate_step::FinishStream => self.finish_rows(true)?,
            quorate_step::AbandonRows => self.abandon_rows(),
            quorate_step::EndCancelledRows => self.end_cancelled_rows(),
            quorate_step::ReportRows => self.connection().unseen_error().map_or(Ok(()), Err)?,
        }
        Ok(true)
    }
}
