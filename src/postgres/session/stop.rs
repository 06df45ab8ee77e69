//! Stops a statement on the server once its call has ended. Closing the connection does not: the server notices that only
//! when it next writes, which is after it has got its lock and committed.
//!
//! The call itself waits a moment for the cancellation, which tells the outcome and keeps the session. Whatever takes
//! longer is left to a thread, and the session is given up, unless `late_stop` keeps it.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Raw;
use crate::net::waker::Waker;
use crate::platform::socket::set_user_timeout;
use crate::pool::driver::Session;
use crate::pool::opening::RunningThread;
use crate::postgres::cancel_request::CancelRequest;
use crate::postgres::error::{Cause, Failure};
use crate::postgres::login::connect::send_cancel;
use crate::postgres::login::startup::Key;
use crate::postgres::options::ConnectOptions;
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::thread;

/// The time that the server has to cancel a statement within its call, which may exceed its deadline by this much.
const STOP_TIMEOUT: Duration = Duration::from_millis(30);
/// The pause before a batch is cancelled once more. Behind a proxy, the server may learn too late that the connection has
/// ended, and begin the next statement.
const BATCH_PAUSE: Duration = Duration::from_millis(100);
/// Less than the time after which TCP first sends a segment again.
const NO_REPEAT: Duration = Duration::from_millis(1);

/// What it takes to cancel the statements of a session that was given up.
struct Abandoned {
    connection: Raw,
    node: String,
    options: Arc<ConnectOptions>,
    key: Key,
    is_batch: bool,
    /// The request that the call itself has sent.
    sent: Option<CancelRequest>,
}

impl Abandoned {
    /// Tries for as long as connecting may take. The connection is kept meanwhile, since a pooler forgets its key with it.
    fn cancel(mut self) {
        let call = Call {
            closing: Some(&self.options.cancellations.closing),
            ..Call::until(Deadline::after(self.options.connect_timeout))
        };
        let cancel = || send_cancel(&self.node, &self.options, self.key, &call)?.wait(&call);
        let mut cancelled = match &mut self.sent {
            // Each request costs a pooler a connection to the server.
            Some(sent) if self.options.pooler.is_seen() => sent.wait(&call).or_else(|_| cancel()),
            _ => cancel(),
        };
        self.connection.abort();
        if self.is_batch && cancelled.is_ok() {
            let (pause, waker) = (call.at_most(Deadline::after(BATCH_PAUSE)), Waker::current());
            while pause.wait(&waker).is_ok() {}
            cancelled = cancel();
        }
        let sent = self.sent.as_mut().map_or(Ok(()), |sent| sent.wait(&call));
        if let Err(error) = cancelled.and(sent) {
            self.options.logger.debug(format_args!(
                "{}: a statement whose call has returned cannot be cancelled: {error}",
                self.node
            ));
        }
    }
}

impl PostgresSession {
    /// Adds to a failure the outcome of its request. If the call has ended, has the server cancel the request.
    #[cold]
    pub(crate) fn failed_request(
        &mut self,
        mut failure: Failure,
        response: &mut Response,
    ) -> Failure {
        let mut outcome = response.lost_outcome(&self.channel, failure.cause);
        match failure.cause {
            Cause::Answered | Cause::Stale | Cause::Unsendable => return failure,
            Cause::CallEnded if outcome == Outcome::Unknown => outcome = self.stop(Some(response)),
            // A request that was not sent completely must not be sent later.
            Cause::CallEnded | Cause::Broken => self.give_up_after(&failure.error),
        }
        failure.error = failure.error.with_outcome(outcome);
        failure
    }

    /// Ends a request whose response is not awaited any longer, for this reason.
    pub(crate) fn abandon(&mut self, failure: &Failure) {
        match failure.cause {
            Cause::CallEnded => {
                self.stop(None);
            }
            Cause::Broken => self.give_up_after(&failure.error),
            Cause::Answered | Cause::Stale | Cause::Unsendable => {}
        }
    }

    /// Has the server cancel the running statement, and returns the outcome that the rest of its `response` proves. Gives
    /// the session up if the server does not respond in time.
    pub(super) fn stop(&mut self, response: Option<&mut Response>) -> Outcome {
        let call = Call::until(Deadline::after(STOP_TIMEOUT));
        if let Err(error) = self.cancel(&call) {
            self.stop_later_or_give_up(&error);
            return Outcome::Unknown;
        }
        let ended = response.map(|response| response.finish(&mut self.channel, &call));
        let (outcome, rest) = match ended {
            Some(Err(failure)) if !failure.is_answer() => (Outcome::Unknown, Err(failure)),
            Some(Err(failure)) => (failure.error.outcome(), self.channel.drain(&call)),
            // The statement had already finished.
            Some(Ok(_)) | None => (Outcome::Unknown, self.channel.drain(&call)),
        };
        match rest.map_err(|failure| failure.cause) {
            Ok(()) => {}
            Err(Cause::CallEnded) => self.stop_later(true),
            Err(_) => self.give_up(),
        }
        outcome
    }

    /// Deals with a request to cancel that has failed, and may still arrive.
    pub(super) fn stop_later_or_give_up(&mut self, error: &Error) {
        // Of a request that was written in part, nothing tells when it has arrived.
        let is_known = error.outcome() != Outcome::Unknown || self.cancel_request.is_some();
        match error.ends_call() && is_known {
            true => self.stop_later(false),
            false => self.give_up(),
        }
    }

    /// Asks the server to cancel the running statement, and waits until it has passed the request on. After an error with
    /// the outcome `Unknown`, it may still do so, and the session must be given up.
    pub(crate) fn cancel(&mut self, call: &Call<'_>) -> Result<()> {
        let key = self.greeting.key.ok_or_else(|| {
            Error::new(
                ErrorKind::Unsupported,
                "the server does not support cancelling statements",
            )
        })?;
        let sent = send_cancel(&self.address, &self.options, key, call);
        let cancelled = sent.and_then(|mut sent| {
            let waited = sent.wait(call);
            waited.inspect_err(|_| self.cancel_request = Some(sent))
        });
        cancelled.inspect_err(|error| {
            self.options
                .logger
                .debug(format_args!("{}: cancelling: {error}", self.address));
        })
    }

    /// Has the pool watch for the end of a statement that cannot be cancelled. Ends the connection instead if writes that are
    /// behind it would then run.
    fn leave_running(&mut self, connection: Raw, running: u64) {
        let is_last = running == 1 && self.resumption.is_none() || !self.channel.stream.may_write();
        let is_sent = self.channel.stream.unsent().is_empty();
        match self.gate().zip(self.remote().instance.clone()) {
            // The kernel then ends the connection rather than repeat a request that has not arrived.
            Some((gate, instance))
                if is_last && is_sent && set_user_timeout(&connection, NO_REPEAT).is_ok() =>
            {
                gate.leave_running(instance, connection);
            }
            _ => connection.abort(),
        }
    }

    /// Like [`give_up`](PostgresSession::give_up). A server that does not keep to the protocol is asked for nothing more.
    pub(crate) fn give_up_after(&mut self, error: &Error) {
        self.channel.is_stopped |= error.kind() == ErrorKind::Protocol;
        self.give_up();
    }

    /// Marks the session as broken, and stops what the server may still run in it. Never blocks. Responses that were
    /// received can still be read.
    pub(crate) fn give_up(&mut self) {
        self.channel.is_broken = true;
        let running = self.channel.outstanding();
        let sent = self.cancel_request.take();
        let is_over = running == 0 || std::mem::replace(&mut self.channel.is_stopped, true);
        if is_over && sent.is_none() || !self.channel.stream.is_ours() {
            return;
        }
        let connection = self.channel.stream.socket().raw().clone();
        let Some(key) = self.greeting.key else {
            return self.leave_running(connection, running);
        };
        let is_batch = running > 1;
        if is_batch {
            // A cancellation ends one statement. The server drops the others if it cannot send the error of that one.
            connection.abort();
        }
        let abandoned = Abandoned {
            connection,
            node: self.node().unwrap_or_default().to_owned(),
            options: Arc::clone(&self.options),
            key,
            is_batch,
            sent,
        };
        let running = RunningThread::enter(&self.options.cancellations.threads);
        let started = thread::start("quorate-cancel", move || {
            // This releases the objects of the program among the options.
            abandoned.cancel();
            drop(running);
        });
        if let Err(error) = started {
            self.options.logger.warn(format_args!(
                "a statement whose call has returned may keep running: cannot start a thread to cancel it: {error}"
            ));
        }
    }
}
