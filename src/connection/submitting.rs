//! Statements that are begun ahead of the call that runs them, for a host program whose threads must not block.

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::time::Duration;

use crate::connection::Connection;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::net::socket::Socket;
use crate::net::stream::Submission;
use crate::pool::driver::Session;
use crate::sql::Text;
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

    /// Like [`submit`](Self::submit), for a thread whose signal handlers may need the connection. It blocks for the round trips
    /// that come before the statement. Returns the socket and the deadline of the wait, if there is one.
    ///
    /// # Errors
    ///
    /// That of the statement, which was not sent. No next call is owed then.
    pub(crate) fn send_for_handlers(
        &mut self,
        sql: &str,
        params: ParamsRef<'_>,
    ) -> Result<Option<(RawFd, Deadline)>> {
        if !self.cancel.get().is_some_and(CancelHandle::has_grace) {
            return Ok(None);
        }
        let (text, is_unused) = (&Text::new(sql), self.session.is_unused);
        let writer = self.session.ready().and_then(|one| one.single_writer());
        // A first write may have to leave its session to others while it waits.
        if !writer
            .is_some_and(|one| one.queues_writers() && !(is_unused && one.needs_write_lock(text)))
        {
            return Ok(None);
        }
        let submit =
            |session: &mut dyn Session, call: &Call<'_>| session.submit(text, params, call);
        let mut submission = self.submit_by(text, submit);
        if let (None, Some(deadline)) = (submission, self.next_call) {
            let opening = self.session.opening.clone();
            let readied = self.run(&Text::none(), |session, call| {
                (session.single_writer()).map_or(Ok(()), |one| one.get_ready(text, params, call))
            });
            (self.next_call, self.session.is_unused) = (Some(deadline), is_unused);
            self.session.opening = opening;
            if let Err(error) = readied {
                self.report_begin(sql, Some(params));
                self.next_call = None;
                self.report_rows(Some(&error));
                return Err(error);
            }
            submission = self.submit_by(text, submit);
        }
        let deadline = (self.next_call).filter(|_| submission == Some(Submission::Whole));
        Ok(deadline.and_then(|deadline| Some((self.socket()?.as_fd().as_raw_fd(), deadline))))
    }

    /// Gives the statement that was sent ahead another cancel handle. If its own has fired, it stays cancelled.
    pub(crate) fn pass_to(&mut self, cancel: &CancelHandle) {
        let mut next = cancel.clone();
        if self.cancel.get().is_some_and(CancelHandle::is_cancelled) {
            // Its interrupt function is running, and must not be called again.
            next = CancelHandle::new();
            next.cancel();
        }
        self.cancel.lent = Some(next);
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
