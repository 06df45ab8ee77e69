//! The server's limit of connections, or that of the role or the database, where it is below the pool's own.
//!
//! Once a server has refused a connection for that reason, the endpoint opens no more than it has, and calls wait for these. After
//! a growing pause, one caller tries to open another; each that succeeds lets the next one try. A pool without any connection has
//! nothing to wait for, so its calls fail, after one more attempt: the server may still count a connection that was just closed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::error::{Error, ErrorKind};
use crate::logging::Logger;
use crate::net::deadline::Deadline;
use crate::pool::queue::Queue;

/// The first and the longest pause between attempts. Each refusal is a line in the server's log.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// PostgreSQL's `too_many_connections`.
const TOO_MANY_CONNECTIONS: &str = "53300";
/// How PgBouncer's refusal for `max_client_conn` begins. It has the same SQLSTATE for all its errors.
const POOLER_IS_FULL: &str = "no more connections allowed";
/// The code with which the engine refuses a new connection for lack of descriptors or memory.
const NODE_IS_FULL: i32 = 12;

/// What an endpoint has learned from a refusal.
pub(super) struct ServerLimit {
    /// The number of connections that it may have without another try.
    held: u32,
    next_try: Deadline,
    pause: Duration,
    refusal: Error,
}

impl ServerLimit {
    pub(super) fn permits(&self) -> u32 {
        self.held + u32::from(self.next_try.has_passed())
    }

    /// Returns when [`permits`](ServerLimit::permits) grows, if it does.
    pub(super) fn next_try(&self) -> Deadline {
        match self.next_try.has_passed() {
            true => Deadline::NONE,
            false => self.next_try,
        }
    }

    /// Returns the error of a call that has got no connection for this reason.
    pub(super) fn error(&self) -> Error {
        let text = format!(
            "the pool has no free connection, and the server accepts no more than these {} ({}): return them sooner, or raise \
             the server's limit",
            self.held,
            self.refusal.message()
        );
        let error = Error::new(ErrorKind::PoolTimeout, text);
        let error = error.with_sqlstate(self.refusal.sqlstate().unwrap_or(TOO_MANY_CONNECTIONS));
        error.with_source(self.refusal.copy())
    }
}

/// Reports whether a connection could not be opened because this process or a dqlite node has run out of a resource.
pub(super) fn is_shortage(error: &Error) -> bool {
    error.is_local() || error.code() == Some(NODE_IS_FULL)
}

/// Records that a connection was opened. `most` is the pool's own limit.
pub(super) fn opened<T>(queue: &Queue<T>, most: u32) {
    queue.change_limit(|known, count| {
        if let Some(limit) = known.as_mut().filter(|limit| count > limit.held) {
            (limit.held, limit.pause) = (count, FIRST_PAUSE);
            limit.next_try = Deadline::after(Duration::ZERO);
        }
        known.take_if(|limit| limit.held >= most);
    });
}

/// Records that no connection could be opened, while its permit still counts. Returns the error for the caller, who is to wait if
/// [`is_waited_out`] says so.
pub(super) fn failed<T>(
    queue: &Queue<T>,
    is_told: &AtomicBool,
    address: &str,
    error: Error,
    logger: &Logger,
) -> Error {
    let Some(refusal) = refusal(&error) else {
        if !error.ends_call() {
            // The next server that responds may be another one.
            queue.change_limit(|known, _| *known = None);
        }
        return error;
    };
    let waited = queue.change_limit(|known, count| {
        let held = count.saturating_sub(1);
        let before = known.take();
        let has_none_again = held == 0 && before.as_ref().is_some_and(|limit| limit.held == 0);
        let pause = match &before {
            Some(limit) if held > 0 && limit.next_try.has_passed() => {
                (2 * limit.pause).min(MAX_PAUSE)
            }
            // This attempt was under way with the one that was refused before.
            Some(limit) if held > 0 => limit.pause,
            _ => FIRST_PAUSE,
        };
        let limit = known.insert(ServerLimit {
            held,
            next_try: Deadline::after(if has_none_again {
                Duration::ZERO
            } else {
                pause
            }),
            pause,
            refusal: refusal.copy(),
        });
        (!has_none_again).then(|| limit.error())
    });
    if !is_told.swap(true, Ordering::Relaxed) {
        let text = refusal.message();
        logger.warn(format_args!(
            "{address}: {text}; calls wait for the connections that the pool has: lower pool_max_conns, or raise the server's limit"
        ));
    }
    waited.unwrap_or(error)
}

/// Reports whether an attempt has ended at the server's limit, and its caller is to wait for a connection.
pub(super) fn is_waited_out(error: &Error) -> bool {
    error.kind() == ErrorKind::PoolTimeout && error.sqlstate().is_some()
}

/// Returns the refusal of a server that is at its limit, which may be one of several hosts.
fn refusal(error: &Error) -> Option<&Error> {
    let is_full = error.sqlstate().is_some_and(|sqlstate| {
        sqlstate == TOO_MANY_CONNECTIONS || error.message().contains(POOLER_IS_FULL)
    });
    let of_host = || {
        error
            .causes()
            .iter()
            .find_map(|cause| refusal(&cause.error))
    };
    is_full.then_some(error).or_else(of_host)
}
