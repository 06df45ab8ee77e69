//! Ends a query whose caller needs no more rows.
//!
//! A cancellation would undo what the query has written, and its text cannot show that it writes nothing. So the rows are
//! read to their end, unless that takes long and the server confirms, over a second connection, that the query has only
//! read so far. A query for its first row needs neither: it asks for one row (`Kind::may_stop_at_first_row`).

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{Attempt, NextRow, Results, Session};
use crate::postgres::error::{Cause, Failure};
use crate::postgres::login::admission::Admission;
use crate::postgres::login::connect::connect;
use crate::postgres::options::ConnectOptions;
use crate::postgres::outcome::QUERY_CANCELLED;
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::sql::{Facts, Placeholders, Text};
use crate::system;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// How long rows are discarded before the server is asked about their query: about as long as asking takes.
const DRAIN_TIME: Duration = Duration::from_millis(10);

/// Returns a row if process $1 runs the query that begins with $2, and has written nothing. Whatever writes a row has a
/// transaction id, or for a foreign table a stronger lock than a reader's. The number of a process that a pooler has made
/// up, or that is another server's, matches nothing.
const HAS_ONLY_READ: &str = "SELECT FROM pg_catalog.pg_stat_get_activity($1) AS a \
    WHERE a.state = 'active' AND a.backend_xid IS NULL AND pg_catalog.strpos(a.query, $2) = 1 AND NOT EXISTS (\
    SELECT FROM pg_catalog.pg_locks AS l WHERE l.pid = a.pid AND l.locktype = 'relation' AND l.mode <> 'AccessShareLock')";

impl PostgresSession {
    /// Discards the remaining rows. Succeeds only if the statement was committed, or has written nothing.
    pub(crate) fn discard_rows(&mut self, call: &Call<'_>) -> Result<()> {
        let text = self.reading.plain_read.take();
        self.end_rows(|session, response| {
            if let Some(text) = text.filter(|_| session.may_cancel()) {
                let soon = call.at_most(Deadline::after(DRAIN_TIME));
                match response.finish(&mut session.channel, &soon) {
                    Err(failure) if failure.cause == Cause::CallEnded && call.check().is_ok() => {}
                    ended => return ended.map(drop),
                }
                if session.has_only_read(&text, call) {
                    return session.cancel_query(response, call);
                }
            }
            response.finish(&mut session.channel, call).map(drop)
        })
    }

    /// Ends the rows of a call that has failed already, with an unknown outcome.
    pub(crate) fn cancel_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.end_rows(|session, response| match session.may_cancel() {
            true => session.cancel_query(response, call),
            false => response.finish(&mut session.channel, call).map(drop),
        })
    }

    /// Has `end` read the response to its end, if rows are being read.
    fn end_rows(
        &mut self,
        end: impl FnOnce(&mut Self, &mut Response) -> Result<(), Failure>,
    ) -> Result<()> {
        let Some(taken) = self.reading.take() else {
            return Ok(());
        };
        let ended = taken.and_then(|mut response| end(self, &mut response));
        self.channel.stream.release();
        ended.map_err(|failure| {
            if failure.is_answer() {
                return failure.error;
            }
            match failure.cause == Cause::CallEnded && self.is_worth_keeping() {
                true => self.abandon(&failure),
                false => self.give_up_after(&failure.error),
            }
            failure.error.with_outcome(Outcome::Unknown)
        })
    }

    /// A cancellation would fail the transaction, or meet the next statement of a batch.
    fn may_cancel(&self) -> bool {
        self.greeting.key.is_some() && self.batch.is_empty() && !self.in_transaction()
    }

    fn cancel_query(&mut self, response: &mut Response, call: &Call<'_>) -> Result<(), Failure> {
        // If the server cannot be asked, the rows are read to their end.
        if let Err(error) = self.cancel(call)
            && error.outcome() == Outcome::Unknown
        {
            // The request may still arrive, and would cancel the next statement.
            self.stop_later_or_give_up(&error);
            return Ok(());
        }
        match response.finish(&mut self.channel, call) {
            Err(failure) if failure.error.sqlstate() != Some(QUERY_CANCELLED) => Err(failure),
            _ => Ok(()),
        }
    }

    /// Reports whether the server confirms that the running query, which begins with `text`, has written nothing so far.
    fn has_only_read(&self, text: &str, call: &Call<'_>) -> bool {
        let (Some(key), Some(node)) = (self.greeting.key, self.node()) else {
            return false;
        };
        let options = Arc::new(ConnectOptions {
            placeholders: Placeholders::Native,
            observer: None,
            statement_cache: 0,
            ..(*self.options).clone()
        });
        let ask = || {
            let admission = Admission::default();
            let mut turn = admission.turn(system::now(), Attempt::ALONE);
            let mut other = connect(node, &options, &mut turn, call)?;
            let process = i32::from_be_bytes(key.process);
            let params = [ValueRef::Int(process.into()), ValueRef::Text(text)];
            other.query(
                &Text::known(HAS_ONLY_READ, Facts::QUERY),
                ParamsRef::Positional(&params),
                call,
            )?;
            let has_row = other.next_row()? == NextRow::Row;
            other.close_rows(call).map(|()| has_row)
        };
        ask().unwrap_or_else(|error| {
            options.logger.debug(format_args!(
                "{node}: reading rows to their end, since the server cannot be asked whether their query writes: {error}"
            ));
            false
        })
    }
}
