//! One round: the statements of several callers, sent in one write, and their answers in order.
//!
//! A proven read can always run again, so whatever goes wrong sends it back to its caller, to run alone. Any other statement
//! returns only with a proof that it was not applied.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome};
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::answer::{Answer, Origin};
use crate::pool::capabilities::{Pipeline, Wanted};
use crate::pool::driver::{BatchStep, NextRow};
use crate::pool::inner::PoolInner;
use crate::pool::multiplex::waiting::{Member, send_back};
use crate::pool::node_pool::Lease;
use crate::pool::ticket::Wakes;

/// The time for what a session does before it sends, and for what it asks the server about an answer.
const SESSION_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a runner that waits for a slow statement looks whether its callers still do.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The size of a result from which on its text runs alone, in bytes. So does the statement itself, if it is a proven read.
const LARGE: usize = 256 * 1024;

/// The most memory for the result of a statement that cannot run again, in bytes.
const MAX_RESULT: usize = 64 * 1024 * 1024;

struct Round<'p> {
    pool: &'p PoolInner,
    /// Those without an answer. The first is the one that the server runs.
    members: VecDeque<Arc<Member>>,
    wakes: Wakes,
    endpoint: &'p str,
    origin: Origin,
    /// The time after which a statement is slow.
    limit: Duration,
    /// Since when the runner has waited for the first one.
    awaited: Option<Moment>,
    is_first_cancelled: bool,
    has_cancelled: bool,
    /// Why the connection cannot be used any longer.
    loss: Option<Error>,
}

/// The connection is out of step, and must be closed.
struct Abandoned;

/// Runs the statements whose callers still wait, and gives each its answer.
pub(super) fn run(pool: &PoolInner, mut lease: Lease, mut members: Vec<Arc<Member>>) {
    let (now, mut wakes) = (Moment::now(), Wakes::default());
    pool.counters.acquires.add(1);
    let endpoint = Arc::clone(lease.endpoint());
    let round_trip = Arc::clone(&lease.shared().round_trip);
    let Some(session) = lease.session().ok().and_then(|one| one.pipeline()) else {
        return send_back(members);
    };
    let origin = Origin {
        node: (session.node()).map_or_else(|| Arc::clone(&endpoint), Arc::from),
        has_transactions: session.has_transactions(),
        sent: now,
    };
    members.retain(|member| member.ticket.send(now, || origin.clone(), &mut wakes));
    let mut round = Round {
        pool,
        members: members.into(),
        wakes,
        endpoint: &endpoint,
        origin,
        limit: round_trip.limit(),
        awaited: None,
        is_first_cancelled: false,
        has_cancelled: false,
        loss: None,
    };
    round.send(session);
    let mut read = || {
        if let Some(first) = round.members.front().cloned() {
            round.await_answer(session)?;
            let answered = Moment::now();
            if pool.cluster.measures_latency() {
                pool.cluster.answered(&endpoint, answered.since(now));
            }
            round.answer(session, &first)?;
            // Only now is it known that the wait has not ended with the connection.
            round_trip.note(now, answered);
        }
        while let Some(first) = round.members.front().cloned() {
            round.answer(session, &first)?;
        }
        Ok::<(), Abandoned>(())
    };
    // A cancellation may still be on its way.
    if read().is_err() || round.has_cancelled {
        lease.discard();
    } else {
        // Before the last callers are woken, who may want it.
        drop(lease);
    }
}

/// Adds to an answer where it is from, and tells the pool of its error, as a statement that runs alone does.
pub(super) fn with_origin(
    mut answer: Box<Answer>,
    origin: Origin,
    pool: &PoolInner,
    endpoint: &str,
) -> Box<Answer> {
    if let Some(error) = answer.failure().take() {
        let error = error.with_node(&*origin.node);
        pool.report(endpoint, &error);
        answer.fail(error);
    }
    answer.origin = Some(origin);
    answer
}

impl Round<'_> {
    fn send(&mut self, session: &mut dyn Pipeline) {
        if self.members.is_empty() {
            return;
        }
        let requests: Vec<_> = self.members.iter().map(|one| &one.request).collect();
        let sent = session.send_each(&requests, &Call::until(Deadline::after(SESSION_TIMEOUT)));
        let logger = &self.pool.config.logger;
        let sent = sent.inspect_err(|error| {
            logger.debug(format_args!(
                "statements that were to share a connection run separately: {error}"
            ));
        });
        let mut sent = sent.unwrap_or_default().into_iter();
        self.members.retain(|member| {
            let is_sent = sent.next().unwrap_or(false);
            if !is_sent {
                member.ticket.end(None, &mut self.wakes);
            }
            is_sent
        });
    }

    /// Reads the answer to the first statement, and passes it on.
    fn answer(&mut self, session: &mut dyn Pipeline, first: &Member) -> Result<(), Abandoned> {
        let warnings = session.unreplicated();
        let mut answer = self.read(session, first)?;
        if self.has_cancelled && session.unreplicated() != warnings && answer.failure().is_none() {
            // PostgreSQL only warns if a cancellation ends the wait for a synchronous standby.
            let text = "the cancellation of another statement on the same connection may have kept this one from being replicated";
            answer.fail(Error::new(ErrorKind::Cancelled, text).with_outcome(Outcome::Unknown));
        }
        if let Some(time) = self.awaited.take().map(|since| Moment::now().since(since))
            && time >= self.limit
        {
            (self.pool.timings).note_slow(&first.request.statement.sql, time);
        }
        self.is_first_cancelled = false;
        self.members.pop_front();
        let failure = answer.failure().as_ref();
        let is_broken = session.is_broken();
        if let Some(error) = failure.filter(|_| is_broken) {
            if session.has_ended_before_next(error) {
                send_back(self.members.drain(..));
            }
            self.loss = Some(error.copy());
        }
        let is_harmless =
            |error: &Error| first.request.is_read && error.outcome() != Outcome::Unknown;
        if failure.is_some_and(|error| is_harmless(error) || self.may_pass(error)) {
            first.ticket.end(None, &mut self.wakes);
        } else {
            self.deliver(first, answer);
        }
        if is_broken { Err(Abandoned) } else { Ok(()) }
    }

    fn deliver(&mut self, member: &Member, answer: Box<Answer>) {
        if member.ticket.is_awaited() {
            self.pool.counters.count_multiplexed();
            let answer = with_origin(answer, self.origin.clone(), self.pool, self.endpoint);
            member.ticket.end(Some(answer), &mut self.wakes);
        }
    }

    /// Reports whether a statement was not applied, and might have succeeded on a connection of its own.
    fn may_pass(&self, error: &Error) -> bool {
        let instances = self.pool.backend.instances();
        match error.outcome() {
            Outcome::NotSent => true,
            Outcome::Rejected => {
                self.has_cancelled
                    || matches!(error.kind(), ErrorKind::Busy | ErrorKind::Disconnected)
                    || instances.is_some_and(|all| all.alternatives(error, &[]).is_some())
            }
            Outcome::Unknown => false,
        }
    }

    fn read(
        &mut self,
        session: &mut dyn Pipeline,
        first: &Member,
    ) -> Result<Box<Answer>, Abandoned> {
        let call = || Call::until(Deadline::at(Moment::recent(), SESSION_TIMEOUT));
        self.await_answer(session)?;
        let step = match session.next_step(&call()).ok_or(Abandoned)? {
            Ok(step) => step,
            Err(error) => return Ok(Answer::of_error(error)),
        };
        let mut answer = Answer::of_step(session);
        let (mut keeps_rows, mut size) = (true, 0);
        while let BatchStep::Rows = step {
            let next = match session.next_row() {
                Ok(NextRow::Row) if keeps_rows => {
                    answer.push_row(session);
                    let before = std::mem::replace(&mut size, answer.size());
                    keeps_rows = first.request.wanted == Wanted::Rows
                        && (size < LARGE || self.keeps_large(first, before, &mut answer));
                    Ok(())
                }
                Ok(NextRow::Row) => Ok(()),
                Ok(NextRow::End) => break,
                Ok(NextRow::Wait) => {
                    self.await_answer(session)?;
                    session.receive_rows(&call())
                }
                Err(error) => Err(error),
            };
            if let Err(error) = next {
                // Rows that are left would be taken for the next answer.
                if !session.is_broken() && !session.try_close_rows() {
                    return Err(Abandoned);
                }
                answer.fail(error);
                return Ok(answer);
            }
        }
        answer.complete(session);
        Ok(answer)
    }

    /// Reports whether more rows of a large result are to be kept. `before` is its size without the last row.
    #[cold]
    fn keeps_large(&mut self, first: &Member, before: usize, answer: &mut Box<Answer>) -> bool {
        if before < LARGE {
            self.pool.timings.note_large(&first.request.statement.sql);
            if first.request.is_read {
                first.ticket.end(None, &mut self.wakes);
            }
        }
        if answer.size() > MAX_RESULT {
            let text = "the result is larger than 64 MiB, which is too much for a statement that shares its connection: run \
                        it again, or on a connection that is checked out for it";
            let error = Error::new(ErrorKind::Unsupported, text);
            *answer = Answer::of_error(error.with_outcome(Outcome::Unknown));
            return false;
        }
        first.ticket.is_awaited()
    }

    /// Waits until the session can go on without waiting, if only to report that its connection has ended.
    fn await_answer(&mut self, session: &mut dyn Pipeline) -> Result<(), Abandoned> {
        while !session.has_answer() {
            self.wakes.flush();
            let now = Moment::now();
            let waited = now.since(*self.awaited.get_or_insert(now));
            let time = self.limit.checked_sub(waited).unwrap_or(CHECK_INTERVAL);
            if waited >= self.limit {
                self.relieve(session, waited)?;
            }
            let call = Call::until(Deadline::after(time));
            match session.receive_more(self.members.len(), &call) {
                Err(error) if error.kind() != ErrorKind::Timeout => break,
                _ => {}
            }
        }
        Ok(())
    }

    /// Frees the callers behind a slow statement, as far as that can be done.
    #[cold]
    fn relieve(&mut self, session: &mut dyn Pipeline, waited: Duration) -> Result<(), Abandoned> {
        let first = self.members.front().ok_or(Abandoned)?;
        (self.pool.timings).note_slow(&first.request.statement.sql, waited);
        let behind = self.members.iter().skip(1);
        send_back(behind.filter(|one| one.request.is_read).cloned());
        self.wakes.flush();
        if !self.members.iter().any(|one| one.ticket.is_awaited()) {
            // Closing the connection stops its statements.
            return Err(Abandoned);
        }
        if !first.ticket.is_awaited() && !std::mem::replace(&mut self.is_first_cancelled, true) {
            // If that hits a neighbour, the server undoes it, and it runs again.
            let call = Call::until(Deadline::after(SESSION_TIMEOUT));
            self.has_cancelled |= session.cancel_running(&call);
        }
        Ok(())
    }
}

impl Drop for Round<'_> {
    fn drop(&mut self) {
        for member in std::mem::take(&mut self.members) {
            if member.request.is_read || !member.ticket.is_awaited() {
                member.ticket.end(None, &mut self.wakes);
                continue;
            }
            let text = "the connection was lost before the response to the statement arrived; it was shared with other \
                statements";
            let mut error =
                Error::new(ErrorKind::Disconnected, text).with_outcome(Outcome::Unknown);
            if let Some(loss) = &self.loss {
                error = error.with_source(loss.copy());
            }
            self.deliver(&member, Answer::of_error(error));
        }
    }
}
