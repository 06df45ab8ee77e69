//! The statements of several callers in one write. Each has the request that it would have alone, with its own Sync, and their
//! answers are read like those of a batch.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::net::traffic::Weight;
use crate::pool::capabilities::{Pipeline, Request, Wanted};
use crate::postgres::message;
use crate::postgres::picodata::own_writes::GlobalWrite;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::shared_sync::count_syncs;
use crate::postgres::session::steps::BatchStatement;
use crate::postgres::statements::StatementParams;
use crate::sql::Text;
use crate::value::params::{Params, ParamsRef};

/// The SQLSTATE of a process that ends because it was told to, as at a shutdown.
const TERMINATED: &str = "57P01";

impl PostgresSession {
    /// Queues a request, unless its statement must run alone. That also reports what is wrong with its values.
    fn queue_request(
        &mut self,
        request: &Request,
        params: ParamsRef<'_>,
    ) -> Option<BatchStatement> {
        let sql = &request.statement.sql;
        let prepared = self.ready_statement(&Text::new(sql), params)?;
        let kind = prepared.kind;
        // The pool must know of a write to a global table before its caller returns. Beside a heavy query, no other would be repeated.
        if kind.global_write != GlobalWrite::No
            || kind.weight == Weight::Heavy
            || request.is_read && !kind.has_written_nothing(None)
            || request.wanted == Wanted::Count && !prepared.shape.columns.is_empty()
        {
            return None;
        }
        let prelude = self.channel.hiding.prelude();
        let queued: Result<_> = self.channel.queue(|requests| {
            let mut response =
                prepared.request(StatementParams::Values(params), prelude, requests)?;
            if request.wanted == Wanted::FirstRow && kind.may_stop_at_first_row() {
                message::limit_to_one_row(requests.messages);
                response.is_limited = true;
            }
            Ok(response)
        });
        let response = queued.ok()?;
        self.note_sent(&kind);
        Some(BatchStatement {
            response: Some(response),
            syncs: 0,
            sql: Arc::clone(sql),
            style: prepared.style(self.options.placeholders),
            kind,
            prepared: Some(prepared),
        })
    }
}

impl Pipeline for PostgresSession {
    fn proves_reads(&self) -> bool {
        self.is_picodata()
    }

    fn send_each(&mut self, requests: &[&Request], call: &Call<'_>) -> Result<Vec<bool>> {
        self.begin(call)?;
        self.finish_reset(call)?;
        self.batch.begin(false);
        let mut steps = VecDeque::with_capacity(requests.len());
        let mut queue = |request: &&Request| {
            let params = &request.statement.params;
            let step = params.with_values(|params| Ok(self.queue_request(request, params)));
            let step = step.unwrap_or_default();
            step.map(|step| steps.push_back(step)).is_some()
        };
        let sent = requests.iter().map(&mut queue).collect();
        count_syncs(steps.iter_mut());
        self.channel.send_now();
        if let Some(first) = steps.front().and_then(|step| step.response.as_ref())
            && self.channel.is_broken
            && self.channel.outcome(first.request_end) == Outcome::NotSent
        {
            return Err(self.channel.ending().with_outcome(Outcome::NotSent));
        }
        self.batch.note_sent(steps);
        Ok(sent)
    }

    fn has_answer(&self) -> bool {
        self.channel.is_broken || self.channel.has_row_or_end()
    }

    fn receive_more(&mut self, answers: usize, call: &Call<'_>) -> Result<()> {
        self.channel.stream.expect(match answers {
            // PostgreSQL waits for no acknowledgement: it turns Nagle's algorithm off (`pq_init` in src/backend/libpq/pqcomm.c).
            _ if !self.is_picodata() => ResponsePattern::One,
            ..=1 => ResponsePattern::Many,
            _ => ResponsePattern::Gathered,
        });
        self.channel.stream.fill_more(call)
    }

    fn cancel_running(&mut self, call: &Call<'_>) -> bool {
        // The session logs a failure, after which the request may still arrive.
        self.greeting.key.is_some()
            && !matches!(self.cancel(call), Err(error) if error.outcome() != Outcome::Unknown)
    }

    fn unreplicated(&self) -> u64 {
        self.channel.unreplicated
    }

    /// The process has sent that error in place of the end of a response, and reads a request only after such an end.
    fn has_ended_before_next(&self, error: &Error) -> bool {
        !self.is_picodata() && error.sqlstate() == Some(TERMINATED)
    }
}
