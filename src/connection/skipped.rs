//! Runs the rest of a batch that Picodata has skipped, after a statement that can run on another master (`forward=off`) or
//! a moment later.
//!
//! The statements are then sent one at a time, each like a call of its own. That keeps their order on any instance.

use std::collections::VecDeque;

use crate::connection::Connection;
use crate::connection::recovery::{BUSY_PAUSE, RecoveringSession};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{BatchStep, Session};
use crate::sql::Text;
use crate::value::params::BatchItem;

/// The statements of a batch that its session no longer has.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    items: VecDeque<BatchItem>,
    /// Whether a statement waits while the cluster is in a transient state, as during a change of its table.
    pub(super) waits: bool,
    /// The end of all such waits. Half of the call's time is kept, so that the last attempt has a known outcome.
    wait_until: Option<Deadline>,
    /// Whether a connection was lost. A later statement could overtake the one that was sent on it.
    is_stopped: bool,
}

impl Skipped {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns the result of the next statement of the batch.
    pub(super) fn next_step(&mut self, connection: &mut Connection) -> Result<BatchStep> {
        connection.read_recovering(|recovering, call| {
            if self.items.is_empty() {
                match recovering.read(|session| next_step(session, call)) {
                    Err(error) if self.take(recovering, &error) => {}
                    step => return step,
                }
            }
            self.run_next(recovering, call)
        })
    }

    fn waits_for(&self, error: &Error) -> bool {
        self.waits && (error.kind(), error.outcome()) == (ErrorKind::Busy, Outcome::Rejected)
    }

    /// Takes a statement that has failed and those behind it from the session, if it is to be retried.
    #[cold]
    fn take(&mut self, recovering: &mut RecoveringSession, error: &Error) -> bool {
        let instances = recovering.pool.backend.instances();
        if (self.waits_for(error)
            || instances.is_some_and(|all| all.alternatives(error, &[]).is_some()))
            && let Some(lease) = &mut recovering.lease
            && let Some(session) = lease.session().ok().and_then(Session::postgres_protocol)
        {
            self.items = session.take_skipped().into();
        }
        !self.items.is_empty()
    }

    #[cold]
    fn run_next(
        &mut self,
        recovering: &mut RecoveringSession,
        call: &Call<'_>,
    ) -> Result<BatchStep> {
        let Some(item) = self.items.pop_front().filter(|_| !self.is_stopped) else {
            let text = "the connection was lost with an earlier statement of the batch";
            return Err(Error::new(ErrorKind::Disconnected, text));
        };
        let limit = || call.deadline.half();
        let waiting = call.at_most(*self.wait_until.get_or_insert_with(limit));
        let mut backoff = Backoff::new(BUSY_PAUSE.0, BUSY_PAUSE.1);
        loop {
            call.check()?;
            let step = recovering.attempt(&Text::none(), call, |session, call| {
                session.start_batch(std::slice::from_ref(&item), call)?;
                next_step(session, call)
            });
            match step {
                Err(error) if self.waits_for(&error) && backoff.pause(&waiting).is_ok() => {}
                step => {
                    self.is_stopped = recovering.peek().is_none_or(Session::is_broken);
                    return step;
                }
            }
        }
    }
}

pub(super) fn next_step(session: &mut dyn Session, call: &Call<'_>) -> Result<BatchStep> {
    session.next_step(call).unwrap_or_else(|| {
        Err(Error::new(
            ErrorKind::Internal,
            "the session has lost count of its batch",
        ))
    })
}
