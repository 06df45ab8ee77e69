//! Statements that are begun ahead of the call that runs them, for a host program whose threads must not block.

use std::time::Duration;

use crate::connection::Connection;
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::net::socket::Socket;
use crate::net::stream::Submission;
use crate::pool::driver::Session;
use crate::sql::{Facts, Text};
use crate::value::params::ParamsRef;

/// Half of the time after which `answer_locally` gives up.
const BRIEF: Duration = Duration::from_millis(5);

impl Connection {
    /// Sends a statement ahead of the call that runs it, for a host program that waits for sockets itself. The next call
    /// reads its response, within the deadline of this one. Returns the socket that receives the response, and whether
    /// the response has begun to arrive, or `None` if there is no response to wait for. Never blocks.
    ///
    /// The next call must be made whatever the result of the wait; see [`Session::submit`].
    pub(crate) fn submit(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
    ) -> Option<(&mut Socket, bool)> {
        let sql = &Text::new(sql);
        let submission = self.submit_by(sql, |session, call| session.submit(sql, params, call));
        let is_answered = match submission? {
            Submission::Part => return None,
            Submission::Whole => false,
            Submission::Answered => true,
        };
        Some((self.socket()?, is_answered))
    }

    /// Returns what a text does, from the cache that its call uses.
    pub(crate) fn facts_of(&self, sql: &str) -> Facts {
        self.session.texts().facts_of(sql)
    }

    /// Reports whether the local replica has answered a query. If so, the next call must run it, and neither blocks nor calls
    /// the program. If not, nothing was done.
    pub(crate) fn answer_locally(&mut self, sql: &str, params: ParamsRef<'_>) -> bool {
        if self.session.reporter.is_some() {
            return false;
        }
        let (sql, next_call) = (&Text::new(sql), self.next_call);
        let submission = self.submit_by(sql, |session, _| {
            let is_answered = session.single_writer()?.answer_locally(sql, params);
            is_answered.then_some(Submission::Answered)
        });
        if submission.is_none() {
            self.next_call = next_call;
        }
        submission.is_some()
    }

    /// Reports, once, whether [`answer_locally`](Self::answer_locally) is worth trying for the query that has just begun.
    pub(crate) fn was_brief_and_local(&mut self) -> bool {
        let writer = self.session.ready().and_then(|one| one.single_writer());
        writer.is_some_and(|one| one.has_read_locally())
            && self.session.reporter.is_none()
            && Moment::now().since(self.session.sent) < BRIEF
    }

    fn submit_by(
        &mut self,
        sql: &Text<'_>,
        submit: impl FnOnce(&mut dyn Session, &Call<'_>) -> Option<Submission>,
    ) -> Option<Submission> {
        self.session.ready()?;
        if self.copy.is_some()
            || self.joins_groups(sql)
            || self.check_counters(sql).is_err()
            || self.session.lease.as_mut()?.meets_writers(sql)
        {
            return None;
        }
        self.report_call();
        let (deadline, now) = self.begin_run().ok()?;
        self.next_call = Some(deadline);
        let call = Call::within(deadline, self.cancel.get());
        call.check_at(now).ok()?;
        let submission = submit(self.session.ready()?, &call);
        self.session.sent = now;
        self.session.is_submitted = submission.is_some();
        submission
    }
}
