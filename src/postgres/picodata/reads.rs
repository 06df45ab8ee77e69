//! Retries a text that only reads while Picodata's instances are in a transient state, until the call ends.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Result;
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::postgres::error::is_transient;
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::{Run, Started};

/// The first and the longest pause before a retry.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

impl PostgresSession {
    /// Replaces the result of a run by that of the last retry.
    #[cold]
    pub(crate) fn retry_read(
        &mut self,
        started: &mut Result<Started>,
        run: &Run<'_>,
        response: &mut Response,
        call: &Call<'_>,
    ) {
        let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
        while let Err(error) = started
            && is_transient(error)
            && self.options.waits_for_cluster
            && !self.is_broken()
            && !self.in_transaction()
            && self.facts_of(run.sql).is_select()
            && backoff.pause(call).is_ok()
        {
            let node = self.node().unwrap_or_default();
            (self.options.logger).debug(format_args!("{node}: {error}; reading again"));
            self.recoveries.retries = self.recoveries.retries.saturating_add(1);
            let known = self.statements.get(run.sql).map(Arc::clone);
            *started = self.run_once(run, known, response, call);
        }
    }
}
