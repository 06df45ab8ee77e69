//! Whether a whole transaction is retried, after which pause, and until when. The bindings ask here too.

use std::time::Duration;

use crate::connection::Connection;
use crate::connection::recovery::BUSY_PAUSE;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::deadline::Deadline;

/// What follows an attempt that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Its error is that of the transaction.
    Stop,
    /// Another attempt, after a pause.
    Retry,
    /// The time is up. The error of the attempt before says why.
    ReportPrevious,
}

/// Decides by the error of an attempt, which has the outcome of its whole transaction. `retries` counts the attempts
/// before it.
pub(crate) fn next(kind: ErrorKind, outcome: Outcome, retries: u32) -> Next {
    match kind {
        _ if outcome == Outcome::Unknown => Next::Stop,
        ErrorKind::Busy | ErrorKind::NotLeader | ErrorKind::Disconnected => Next::Retry,
        _ if retries == 0 => Next::Stop,
        // The server that ended the previous attempt may be about to return, or another one to replace it.
        ErrorKind::Connect | ErrorKind::NoLeader if outcome == Outcome::NotSent => Next::Retry,
        ErrorKind::Timeout | ErrorKind::PoolTimeout => Next::ReportPrevious,
        _ => Next::Stop,
    }
}

/// Returns the pauses after an attempt that had `retries` others before it.
fn backoff(retries: u32) -> Backoff {
    let first = BUSY_PAUSE.0.saturating_mul(2_u32.saturating_pow(retries));
    Backoff::new(first, BUSY_PAUSE.1)
}

/// Returns the pause after an attempt that had `retries` others before it. It has a random part.
pub(crate) fn pause(retries: u32) -> Duration {
    backoff(retries).next_delay().unwrap_or(BUSY_PAUSE.1)
}

/// The attempts at one transaction that is retried as a whole, all within one deadline.
pub(crate) struct Attempts {
    deadline: Deadline,
    retries: u32,
    /// The error of the previous attempt.
    before: Option<Error>,
    /// Whether the session had state before the first attempt, which a later one would not make again.
    had_state: bool,
}

impl Attempts {
    /// Starts the attempts. From now on, all calls on the connection share their deadline.
    pub(crate) fn start(connection: &mut Connection) -> Self {
        let begun = connection.next_call;
        let deadline = begun.unwrap_or_else(|| connection.next_deadline());
        connection.set_deadline(Some(deadline));
        Attempts {
            deadline,
            retries: 0,
            before: None,
            had_state: connection.session.has_state(),
        }
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Pauses before the next attempt. `error` has the outcome of the whole attempt.
    ///
    /// # Errors
    ///
    /// There is no next attempt. The error is that of the whole transaction.
    pub(crate) fn again(&mut self, connection: &mut Connection, error: Error) -> Result<()> {
        match next(error.kind(), error.outcome(), self.retries) {
            Next::Stop => return Err(error),
            Next::ReportPrevious => return Err(self.before.take().unwrap_or(error)),
            Next::Retry => {}
        }
        let end = connection.next_deadline().min(self.deadline);
        let (_running, call) = connection.cancel.enter(end);
        if backoff(self.retries).pause(&call).is_err() {
            return Err(error);
        }
        let logger = &connection.session.pool.config.logger;
        logger.debug(format_args!(
            "retrying the transaction: {}",
            logger.shown(&error)
        ));
        self.retries = self.retries.saturating_add(1);
        self.before = Some(error);
        connection.session.starts_anew = !self.had_state;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_may_have_been_applied_is_retried() {
        for kind in ErrorKind::ALL {
            for retries in [0, 1, u32::MAX] {
                assert_eq!(next(kind, Outcome::Unknown, retries), Next::Stop);
            }
        }
    }

    #[test]
    fn only_a_later_attempt_waits_for_a_server_or_reports_the_one_before() {
        use {ErrorKind::*, Next::*, Outcome::*};
        for (kind, outcome, first, later) in [
            (Busy, Rejected, Retry, Retry),
            (NotLeader, Rejected, Retry, Retry),
            (Disconnected, NotSent, Retry, Retry),
            (Connect, NotSent, Stop, Retry),
            (NoLeader, NotSent, Stop, Retry),
            (Connect, Rejected, Stop, Stop),
            (Timeout, NotSent, Stop, ReportPrevious),
            (PoolTimeout, NotSent, Stop, ReportPrevious),
            (Constraint, Rejected, Stop, Stop),
        ] {
            let found = [0, 1].map(|retries| next(kind, outcome, retries));
            assert_eq!(found, [first, later], "{kind:?} {outcome:?}");
        }
    }

    #[test]
    fn pauses_grow_to_their_limit() {
        assert!(pause(0) <= BUSY_PAUSE.0);
        for retries in [10, 31, 32, u32::MAX] {
            assert!((BUSY_PAUSE.1 / 2..=BUSY_PAUSE.1).contains(&pause(retries)));
        }
    }
}
