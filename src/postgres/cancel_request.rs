//! A request to cancel a statement, whose connection the server is left to close.
//!
//! PgBouncer 1.18 exits if the client closes it first (pgbouncer#846).

use std::collections::VecDeque;
use std::io::ErrorKind::{Interrupted, UnexpectedEof, WouldBlock};
use std::os::fd::AsFd;

use rustix::event::PollFlags;

use crate::error::{Error, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::socket::{Socket, disconnected};
use crate::process::PerProcess;

/// The connections to poolers for which nobody waits any more, the oldest first.
static UNANSWERED: PerProcess<Mutex<VecDeque<Socket>>> = PerProcess::new();
/// The most descriptors that they take from the program.
const MAX_UNANSWERED: usize = 128;

pub(crate) struct CancelRequest {
    /// `None` once the connection has ended.
    socket: Option<Socket>,
    is_to_pooler: bool,
}

impl CancelRequest {
    /// `socket` is the connection over which it was sent.
    pub(crate) fn new(socket: Socket, is_to_pooler: bool) -> Self {
        CancelRequest {
            socket: Some(socket),
            is_to_pooler,
        }
    }

    /// Waits until the server has passed the request on. Later statements are then safe from it: the server closes the
    /// connection after it has sent the signal. It can be called again after the call has ended.
    pub(crate) fn wait(&mut self, call: &Call<'_>) -> Result<()> {
        let unknown = |error: Error| error.with_outcome(Outcome::Unknown);
        while let Some(socket) = &mut self.socket {
            match is_open(socket) {
                // The server has nothing to send, but might send without end.
                Ok(true) => {
                    call.check().map_err(unknown)?;
                    (call.wait_fd(socket.as_fd(), PollFlags::IN)).map_err(unknown)?;
                }
                ended => {
                    self.socket = None;
                    ended.map_err(unknown)?;
                }
            }
        }
        Ok(())
    }
}

/// Never blocks.
fn is_open(socket: &mut Socket) -> Result<bool> {
    match socket.try_read(&mut [0; 64]) {
        Ok(count) => Ok(count > 0),
        Err(error) if matches!(error.kind(), WouldBlock | Interrupted) => Ok(true),
        // A server may close the connection without a close_notify of TLS.
        Err(error) if error.kind() == UnexpectedEof => Ok(false),
        Err(error) => Err(disconnected(&error)),
    }
}

impl Drop for CancelRequest {
    fn drop(&mut self) {
        let Some(socket) = self.socket.take().filter(|_| self.is_to_pooler) else {
            return;
        };
        let mut unanswered = UNANSWERED.get().lock();
        unanswered.push_back(socket);
        unanswered.retain_mut(|socket| matches!(is_open(socket), Ok(true)));
        if unanswered.len() > MAX_UNANSWERED {
            unanswered.pop_front();
        }
    }
}
