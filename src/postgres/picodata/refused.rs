//! Retries a statement that Picodata's instances have refused in a transient state: a read until the call ends, and a write
//! while a master is being replaced or the schema changes.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::Session;
use crate::postgres::error::is_transient;
use crate::postgres::picodata::outcome::{is_change_of_master, is_outdated_plan};
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::{Run, Started};
use crate::sql::Keyword;

/// The first and the longest pause before a retry.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));
/// How long `wait_for_cluster=switchover` waits. A planned switch takes about a second; a cluster that takes longer is down.
pub(crate) const SWITCHOVER: Duration = Duration::from_secs(5);

pub(super) fn pauses() -> Backoff {
    Backoff::new(PAUSES.0, PAUSES.1)
}

impl PostgresSession {
    /// Returns when a wait that begins now ends at the latest, whatever the call's deadline.
    pub(super) fn end_of_patience(&self) -> Deadline {
        match self.options.waits_for_cluster {
            true => Deadline::NONE,
            false => Deadline::after(SWITCHOVER),
        }
    }

    /// Replaces the result of a run by that of the last retry.
    #[cold]
    pub(crate) fn retry_refused(
        &mut self,
        started: &mut Result<Started>,
        run: &Run<'_>,
        response: &mut Response,
        call: &Call<'_>,
    ) {
        let mut backoff = pauses();
        let only_reads = matches!(
            self.facts_of(run.sql).verb,
            Keyword::Select | Keyword::Values | Keyword::Explain
        );
        // A write keeps half of its time, so that its last attempt has a known outcome.
        let waiting = if only_reads { *call } else { call.first_half() };
        let is_patient = self.options.waits_for_cluster;
        let waiting = waiting.at_most(self.end_of_patience());
        while let Err(error) = started
            && self.is_rejected_for_now(error, run, call)
            && (is_patient || self.options.waits_for_switchover)
            && !self.is_broken()
            && !self.in_transaction()
            && (only_reads && is_patient || is_change_of_master(error) || is_outdated_plan(error))
            && (only_reads || !self.has_master_for(error))
            && backoff.pause(&waiting).is_ok()
        {
            let node = self.node().unwrap_or_default();
            let (logger, shown) = (&self.options.logger, self.options.logger.shown(error));
            logger.debug(format_args!("{node}: {shown}; sending the statement again"));
            self.recoveries.retries = self.recoveries.retries.saturating_add(1);
            let known = self.statements.get(run.sql).map(Arc::clone);
            match self.run_once(run, known, response, call) {
                // A read that the deadline has cut short says less than the refusal before it.
                Err(late)
                    if only_reads
                        && late.kind() == ErrorKind::Timeout
                        && (late.outcome() == Outcome::NotSent || self.is_broken()) =>
                {
                    return;
                }
                next => *started = next,
            }
        }
    }

    /// Reports whether a transient state has kept a statement from being applied. Its error says so afterwards.
    fn is_rejected_for_now(&mut self, error: &mut Error, run: &Run<'_>, call: &Call<'_>) -> bool {
        if self.was_refused_whole(error, run, call) {
            *error = error.copy().with_outcome(Outcome::Rejected);
        }
        is_transient(error) || self.is_picodata() && error.is_retryable() && is_outdated_plan(error)
    }
}
