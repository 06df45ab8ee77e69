//! How new connections are opened: on the calling thread, or, if the call may end first, on a separate thread that
//! completes the attempt. The statements of the option `on_connect` run before the first use.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use crate::config::OnConnect;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::net::waker::Waker;
use crate::pool::driver::{Attempt, Session, login_pending};
use crate::pool::inner::PoolInner;
use crate::pool::limit;
use crate::pool::node_pool::{Lease, NodePool, OpeningPermit, Unavailable};
use crate::pool::queue::Queue;
use crate::sql::Text;
use crate::thread;
use crate::value::params::ParamsRef;

/// The maximum number of characters of a statement of `on_connect` that an error repeats.
const SHOWN: usize = 60;

/// The callers that wait for a connection to one endpoint while it is opened on another thread, in the order of their
/// arrival, and the number of these connections.
#[derive(Default)]
pub(crate) struct Openings {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiting: Vec<Arc<Waiter>>,
    under_way: u32,
    /// The number of callers that have given up waiting since a connection was last opened.
    gave_up: u32,
}

/// Counts a running thread of the pool until it is dropped. Closing the pool waits for the thread.
pub(crate) struct RunningThread(Arc<Queue<()>>);

impl RunningThread {
    pub(crate) fn enter(threads: &Arc<Queue<()>>) -> Option<Self> {
        threads.try_enter()?.keep();
        Some(RunningThread(Arc::clone(threads)))
    }
}

impl Drop for RunningThread {
    fn drop(&mut self) {
        self.0.leave(None);
    }
}

/// A caller that waits for a connection.
struct Waiter {
    waker: Arc<Waker>,
    progress: Mutex<WaiterState>,
}

#[derive(Default)]
struct WaiterState {
    /// When the attempt began to wait for the server itself, and no longer for another thread.
    begun: Option<Moment>,
    done: Option<Result<Lease>>,
}

impl Openings {
    /// Returns the number of connections that are being opened on separate threads.
    pub(super) fn under_way(&self) -> u32 {
        self.state.lock().under_way
    }

    /// Reports whether more than one caller has given up waiting since a connection was last opened.
    pub(super) fn have_repeated_timeouts(&self) -> bool {
        self.state.lock().gave_up > 1
    }

    /// Reports whether a connection is being opened whose caller has given up waiting.
    pub(super) fn have_abandoned_attempt(&self) -> bool {
        let state = self.state.lock();
        state.gave_up > 0 && state.under_way as usize > state.waiting.len()
    }

    fn enter(&self) -> Arc<Waiter> {
        let waiter = Arc::new(Waiter {
            waker: Waker::current(),
            progress: Mutex::default(),
        });
        let mut state = self.state.lock();
        state.waiting.push(Arc::clone(&waiter));
        state.under_way += 1;
        waiter
    }

    /// Delivers the result of an attempt: a connection to the caller that has waited longest, an error to `own`, the
    /// caller that the attempt was started for. If `own` has got the connection of another attempt, the error goes to a
    /// caller for whom no attempt is left. Returns the result if no caller waits for it.
    fn deliver(&self, own: &Arc<Waiter>, done: Result<Lease>) -> Option<Result<Lease>> {
        let mut state = self.state.lock();
        state.under_way -= 1;
        if done.is_ok() {
            state.gave_up = 0;
        }
        let index = match &done {
            Ok(_) => (!state.waiting.is_empty()).then_some(0),
            Err(_) => {
                let waiting = &state.waiting;
                let too_many = waiting.len() > state.under_way as usize;
                let own = waiting.iter().position(|one| Arc::ptr_eq(one, own));
                own.or_else(|| too_many.then(|| waiting.len() - 1))
            }
        };
        let Some(index) = index else {
            return Some(done);
        };
        let waiter = state.waiting.remove(index);
        waiter.progress.lock().done = Some(done);
        waiter.waker.wake();
        None
    }

    /// Removes a waiter that gives up, and counts it.
    fn leave(&self, waiter: &Arc<Waiter>) {
        let mut state = self.state.lock();
        state.waiting.retain(|other| !Arc::ptr_eq(other, waiter));
        state.gave_up += 1;
    }
}

impl Waiter {
    fn begin(&self) {
        self.progress.lock().begun = Some(Moment::now());
        self.waker.wake();
    }

    /// Waits for a connection until the call ends, and for the server itself no longer than `time_limit`.
    // `ffi-tests/valgrind.supp` names this function.
    #[inline(never)]
    fn wait(&self, time_limit: Option<Duration>, call: &Call<'_>) -> Result<Result<Lease>> {
        loop {
            let begun = {
                let mut progress = self.progress.lock();
                if let Some(done) = progress.done.take() {
                    return Ok(done);
                }
                progress.begun
            };
            let own = match (begun, time_limit) {
                (Some(begun), Some(time_limit)) => Deadline::at(begun, time_limit),
                _ => Deadline::NONE,
            };
            call.at_most(own)
                .wait(&self.waker)
                .map_err(|error| match (error.kind(), begun) {
                    (ErrorKind::Timeout, None) => login_pending().with_source(error),
                    _ => error,
                })?;
        }
    }
}

impl PoolInner {
    /// Waits until the backend knows its servers, without a connection to any endpoint.
    pub(crate) fn discover(&self, call: &Call<'_>) -> Result<()> {
        match self.backend.instances() {
            Some(instances) => self.retry(call, || instances.discover(call)),
            None => Ok(()),
        }
    }

    /// Opens idle connections until there are `min`, while permits are free. Returns early if one takes longer than
    /// `time_limit`.
    pub(super) fn fill(
        self: &Arc<Self>,
        endpoint: &Arc<NodePool>,
        min: u32,
        time_limit: Option<Duration>,
        call: &Call<'_>,
    ) -> Result<()> {
        while let Some(permit) = endpoint.queue.try_enter_below(min) {
            match self.open(endpoint, endpoint.place(permit), time_limit, call) {
                Ok(lease) => drop(lease),
                Err(Unavailable::Failed(error)) => return Err(error),
                // The attempt continues, and the next round finds its connection.
                Err(_) => return Ok(()),
            }
        }
        Ok(())
    }

    /// Opens a connection, on this thread if the call is certain to outlast the attempt.
    ///
    /// Otherwise a separate thread opens it, and continues after the call has ended, for as long as connecting may
    /// take. Without this, no call would ever get a connection where connecting takes longer than a call may. The
    /// connection then becomes idle or goes to the next waiter. The attempt holds its permit throughout, so there are
    /// never more attempts than permitted connections, and closing the pool ends it.
    pub(super) fn open(
        self: &Arc<Self>,
        endpoint: &Arc<NodePool>,
        place: OpeningPermit,
        time_limit: Option<Duration>,
        call: &Call<'_>,
    ) -> Result<Lease, Unavailable> {
        let limit = self.config.dial_timeout;
        if time_limit.is_none() && call.deadline.leaves(limit) {
            return self
                .connect(place, Attempt::ALONE, call)
                .map_err(Unavailable::Failed);
        }
        let waiter = endpoint.openings.enter();
        let work = {
            let (inner, endpoint, waiter) =
                (Arc::clone(self), Arc::clone(endpoint), Arc::clone(&waiter));
            let running = self.enter_thread();
            move || {
                inner.finish(&endpoint, place, time_limit, &waiter);
                // `finish` has released the pool and the user's objects in it.
                drop(running);
            }
        };
        if let Err(error) = thread::start("quorate-connect", work) {
            let text = "cannot start a thread to open a connection";
            let error = Error::new(ErrorKind::Connect, text).with_source(error);
            endpoint.openings.deliver(&waiter, Err(error));
        }
        let waited = waiter.wait(time_limit, call).or_else(|error| {
            endpoint.openings.leave(&waiter);
            // The result may have been delivered at the last moment.
            waiter.progress.lock().done.take().ok_or(error)
        });
        match waited {
            Ok(done) => done.map_err(Unavailable::Failed),
            Err(error) => Err(Unavailable::Unfinished(error)),
        }
    }

    /// Opens the connection that `waiter` asked for, which may have given up since.
    fn finish(
        self: Arc<Self>,
        endpoint: &Arc<NodePool>,
        place: OpeningPermit,
        time_limit: Option<Duration>,
        waiter: &Arc<Waiter>,
    ) {
        let call = Call {
            closing: Some(&self.closing),
            ..Call::until(Deadline::after(self.config.dial_timeout))
        };
        let attempt = Attempt {
            time_limit,
            begins: &|| waiter.begin(),
        };
        let connect = || self.connect(place, attempt, &call);
        let done = catch_unwind(AssertUnwindSafe(connect)).unwrap_or_else(|_| {
            // The panic hook has reported it.
            let text = "opening a connection panicked";
            Err(Error::new(ErrorKind::Internal, text))
        });
        let done = done.map_err(|error| match error.kind() {
            // The attempt has run out of time. A caller that still waits has not, and may go on.
            ErrorKind::Timeout => {
                Error::new(ErrorKind::Connect, "the server did not respond in time")
            }
            _ => error,
        });
        if let Some(Err(error)) = endpoint.openings.deliver(waiter, done)
            && error.kind() != ErrorKind::Closed
        {
            let address = &endpoint.address;
            self.report(address, &error);
            self.config.logger.debug(format_args!(
                "{address}: opening a connection failed after its call had returned: {}",
                self.config.logger.shown(&error)
            ));
        }
    }

    fn connect(
        &self,
        place: OpeningPermit,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Lease> {
        let address = &place.endpoint.address;
        let session = self
            .backend
            .connect(address, attempt, call)
            .inspect_err(|_| self.counters.connect_failures.add(1));
        let (queue, logger) = (&place.endpoint.queue, &self.config.logger);
        let is_told = &place.endpoint.has_told_limit;
        let session =
            session.map_err(|error| limit::failed(queue, is_told, address, error, logger))?;
        limit::opened(queue, self.config.pool.max_conns);
        self.cluster.responded(address);
        self.prepare(place, session, call)
    }

    /// Counts a thread that the close of the pool waits for, until the result is dropped.
    pub(crate) fn enter_thread(&self) -> Option<RunningThread> {
        RunningThread::enter(&self.connect_threads)
    }

    /// Runs the statements of the option `on_connect` on a new session.
    pub(super) fn prepare(
        &self,
        place: OpeningPermit,
        mut session: Box<dyn Session>,
        call: &Call<'_>,
    ) -> Result<Lease> {
        let server =
            (session.node()).map_or_else(|| Arc::clone(&place.endpoint.address), Arc::from);
        if let Some(socket) = session.socket() {
            self.cluster.lookout.watch(server, socket);
        }
        run_on_connect(&self.config.pool.on_connect, &mut *session, call)
            .inspect_err(|_| self.counters.connect_failures.add(1))?;
        self.counters.connects.add(1);
        Ok(place.fill(session))
    }
}

/// Runs the statements of the option `on_connect` in order, until one fails.
///
/// # Errors
///
/// [`ErrorKind::Config`], which no retry fixes, if the server refuses a statement, with the server's code and
/// message; otherwise the original error. Both name the statement.
pub(crate) fn run_on_connect(
    statements: &OnConnect,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<()> {
    for sql in statements.iter() {
        session
            .exec(&Text::new(sql), ParamsRef::Positional(&[]), call)
            .map_err(|error| refused(sql, error))?;
        if session.in_transaction() {
            return Err(Error::new(
                ErrorKind::Config,
                format!(
                    "the option on_connect: {} leaves a transaction open, which the first user of the connection would be in",
                    shown(sql)
                ),
            ));
        }
    }
    Ok(())
}

fn refused(sql: &str, error: Error) -> Error {
    let context = format!("the option on_connect: {}", shown(sql));
    if !matches!(
        error.kind(),
        ErrorKind::Misuse | ErrorKind::Constraint | ErrorKind::Database | ErrorKind::Unsupported
    ) {
        // Whatever has become of it, the statement of the caller was not sent.
        return error.context(context).with_outcome(Outcome::NotSent);
    }
    let mut refused = Error::new(ErrorKind::Config, error.message()).context(context);
    if let Some(code) = error.code() {
        refused = refused.with_code(code);
    }
    if let Some(sqlstate) = error.sqlstate() {
        refused = refused.with_sqlstate(sqlstate);
    }
    refused.with_source(error)
}

/// Returns the start of a statement, up to its first value, which may be a secret.
fn shown(sql: &str) -> String {
    let end = sql
        .char_indices()
        .enumerate()
        .find(|(count, (_, char))| *count == SHOWN || matches!(char, '\'' | '"' | '$' | '=' | '\n'))
        .map_or(sql.len(), |(_, (at, _))| at);
    let start = sql[..end].trim_end();
    match end < sql.len() {
        true => format!("`{start} …`"),
        false => format!("`{start}`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_caller_waits_for_an_attempt_that_has_served_another() {
        let openings = Openings::default();
        let [first, second] = [(); 2].map(|()| openings.enter());
        // What `deliver` leaves once the attempt of the second caller has given the first one a connection.
        let mut state = openings.state.lock();
        (state.under_way, state.waiting) = (1, vec![Arc::clone(&second)]);
        drop(state);
        let refusal = Error::new(ErrorKind::Connect, "too many connections");
        assert!(openings.deliver(&first, Err(refusal)).is_none());
        assert!(matches!(second.progress.lock().done, Some(Err(_))));
    }

    #[test]
    fn a_statement_is_named_without_its_value() {
        for (sql, text) in [
            ("PRAGMA foreign_keys", "`PRAGMA foreign_keys`"),
            ("PRAGMA key = 's3cret'", "`PRAGMA key …`"),
            (
                "SET search_path TO app, public",
                "`SET search_path TO app, public`",
            ),
            (
                "SELECT set_config('app.key', 's3cret', false)",
                "`SELECT set_config( …`",
            ),
        ] {
            assert_eq!(shown(sql), text);
        }
        let long = format!("SET {}", "é".repeat(100));
        assert_eq!(shown(&long).chars().count(), SHOWN + 4);
    }
}
