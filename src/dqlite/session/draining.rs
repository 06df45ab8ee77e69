//! A thread that completes a stop for which the session's caller has no time left.
//!
//! A node cannot reach the ROLLBACK behind a stopped statement while its rows fill the socket, or while a request lacks its
//! end. And it cannot see an INTERRUPT behind more requests than its socket takes. So the thread gets the channel, asks for the
//! stop over a second connection if necessary, sends the rest, and reads the answers. The next call takes the channel back.

use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::VERSION;
use crate::dqlite::wire::extensions::{COPY_STOP_SESSION, REQUEST_COPY};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::{Call, Waiters};
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::socket::Raw;
use crate::thread;

/// After this long the connection is closed instead, which also frees its lock.
pub(super) const TIME_LIMIT: Duration = Duration::from_secs(5);

/// A stop that has to overtake the requests of its session.
pub(super) struct Overtaking {
    pub(super) dialer: Dialer,
    pub(super) address: String,
    pub(super) session: u64,
    /// The INTERRUPT, and the ROLLBACK if one is needed.
    pub(super) requests: Vec<Request<'static>>,
}

/// A channel that owes no answer.
pub(super) struct Drained {
    pub(super) channel: Channel,
    /// The statements that were prepared for calls which have ended.
    pub(super) prepared: Vec<u32>,
}

#[derive(Default)]
struct Shared {
    result: Mutex<Option<Result<Drained>>>,
    waiters: Waiters,
}

/// The thread's work. To drop it before its result is taken ends the connection.
pub(super) struct Drain {
    shared: Arc<Shared>,
    connection: Option<Raw>,
}

impl Drain {
    /// Gives `channel` to a new thread. Without `overtaking`, the stop has been sent. After an error the channel is useless.
    /// The node has `patience` for its answers.
    pub(super) fn start(
        channel: &mut Channel,
        overtaking: Option<Overtaking>,
        patience: Duration,
    ) -> Result<Drain> {
        let mut lent = channel.lend()?;
        let drain = Drain {
            shared: Arc::default(),
            connection: Some(lent.stream.socket().raw().clone()),
        };
        let shared = Arc::clone(&drain.shared);
        let work = move || {
            let result = match drain_channel(&mut lent, overtaking, patience) {
                Ok(prepared) => Ok(Drained {
                    channel: lent,
                    prepared,
                }),
                Err(error) => {
                    lent.hang_up();
                    let error = error.with_kind(ErrorKind::Disconnected);
                    Err(error.context("stopping the statement of an earlier call"))
                }
            };
            *shared.result.lock() = Some(result);
            shared.waiters.wake_all();
        };
        thread::start("quorate-drain", work).map_err(|error| {
            Error::new(ErrorKind::Internal, "cannot start a thread").with_source(error)
        })?;
        Ok(drain)
    }

    /// Waits for the result, which is returned once. The outer error is the end of the call.
    pub(super) fn wait(&mut self, call: &Call<'_>) -> Result<Result<Drained>> {
        let Shared { result, waiters } = &*self.shared;
        let result = waiters.wait(call, || result.lock().take())?;
        self.connection = None;
        Ok(result)
    }
}

impl Drop for Drain {
    fn drop(&mut self) {
        if let Some(connection) = &self.connection {
            connection.abort();
        }
    }
}

/// Has the node of a new channel stop all requests of a native session, up to its next INTERRUPT.
fn stop_session(channel: &mut Channel, id: u64, call: &Call<'_>) -> Result<()> {
    // Another server may have taken the address, and COPY hangs dqlite 1.11.
    channel.request(&Request::Client { id: 0 }, call)?;
    if !channel.has_own_engine() {
        let message = "another server has taken the node's address";
        return Err(Error::new(ErrorKind::Disconnected, message));
    }
    let request = Request::Copy {
        action: COPY_STOP_SESSION,
        first: id,
        count: 0,
        name: "",
    };
    channel.request(&request, call)?;
    match channel.kind() {
        REQUEST_COPY => Ok(()),
        _ => Err(channel.unexpected("COPY")),
    }
}

fn drain_channel(
    channel: &mut Channel,
    overtaking: Option<Overtaking>,
    patience: Duration,
) -> Result<Vec<u32>> {
    let answers = Call::until(Deadline::after(patience));
    let call = Call::until(Deadline::after(TIME_LIMIT));
    if let Some(stop) = overtaking {
        let socket = stop.dialer.dial(&stop.address, &call)?;
        let mut second = Channel::new(socket, VERSION, channel.max_message);
        stop_session(&mut second, stop.session, &call)?;
        // Only now may the rest follow of a request whose caller was told that it was not sent: the node will not run it.
        channel.unqueue_unsent();
        for request in &stop.requests {
            channel.queue(request)?;
        }
    }
    let mut prepared = Vec::new();
    channel.discard_owed(&mut prepared, &answers)?;
    Ok(prepared)
}
