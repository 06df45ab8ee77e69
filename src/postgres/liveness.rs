//! Finds out whether a server that keeps calls waiting is still there.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::pool::lookout::Silence;
use crate::postgres::login::Login;
use crate::postgres::session::PostgresSession;

/// The time between two questions.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// How long a new connection may take. Linux sends a lost SYN again after a second.
pub(crate) const CONNECT_TIME: Duration = Duration::from_secs(2);
/// How long the answer on an open connection may take.
const PING_TIME: Duration = Duration::from_millis(500);

/// Asks a silent server for a sign of life, over one more session, which is kept for the next question.
#[derive(Default)]
pub(crate) struct Pulse(Option<PostgresSession>);

impl Pulse {
    /// Reports whether the server says anything, be it a refusal. `connect` opens a session with it.
    pub(crate) fn beats(
        &mut self,
        login: &Login,
        silence: &Silence<'_>,
        connect: impl FnOnce(&Call<'_>) -> Result<PostgresSession>,
    ) -> bool {
        // A pooler holds a query back while its own connections are busy, and still answers a login.
        if let Some(mut session) = self.0.take()
            && session.ping(&silence.within(PING_TIME)).is_ok()
        {
            self.0 = Some(session);
            return true;
        }
        match connect(&silence.within(CONNECT_TIME + login.allowance(false))) {
            Ok(session) => {
                self.0 = Some(session);
                true
            }
            Err(error) => !is_silence(&error),
        }
    }
}

/// Reports whether an attempt to connect got no word from the server's machine. A closed port is one: a server that drains
/// its connections still serves them.
pub(crate) fn is_silence(error: &Error) -> bool {
    let mut sources = std::iter::successors(error.source(), |&source| source.source());
    let is_refused = sources.any(|source| {
        (source.downcast_ref::<io::Error>()).is_some_and(|error| {
            use io::ErrorKind::{ConnectionRefused, ConnectionReset, NotFound};
            matches!(error.kind(), ConnectionRefused | ConnectionReset | NotFound)
        })
    });
    matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Connect)
        && error.sqlstate().is_none()
        && !error.is_local()
        && !is_refused
}
