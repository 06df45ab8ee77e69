//! What counts as a sign of life from a server that keeps calls waiting.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::socket::{Idle, Socket};
use crate::pool::lookout::Silence;
use crate::postgres::login::Login;
use crate::postgres::session::PostgresSession;

/// The time between two questions.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// How long a new connection may take. Linux sends a lost SYN again after a second.
pub(crate) const CONNECT_TIME: Duration = Duration::from_secs(2);
/// The same pause for a standby, and how much longer its answer may take. Together, they find a loss within 3.5 s.
const FOR_STANDBY: (Duration, Duration) = (Duration::from_millis(400), Duration::from_millis(1100));
/// The time between two searches for a new primary, while the old one gives signs of life.
pub(super) const PROMOTION_PAUSE: Duration = Duration::from_secs(5);

/// The questions to one PostgreSQL server, for as long as calls wait for it.
///
/// That another host has become a primary speaks against a silent primary. Nothing but its silence speaks against a standby, so that
/// gets more time to answer, and to make up for it is asked sooner.
pub(super) struct Pulse {
    is_standby: bool,
    time: Duration,
    /// The time until the next question.
    pub(super) pause: Duration,
    /// Whether the last question got no answer, and its connection if it had one.
    is_silent: bool,
    unanswered: Option<Socket>,
}

impl Pulse {
    /// `time` is the least that a question gets.
    pub(super) fn new(is_standby: bool, time: Duration) -> Self {
        Pulse {
            is_standby,
            time,
            pause: if is_standby { Duration::ZERO } else { PAUSE },
            is_silent: false,
            unanswered: None,
        }
    }

    /// Records that no question was needed.
    pub(super) fn skip(&mut self) {
        self.pause = PAUSE;
    }

    /// Returns false if the server was asked, and has given no sign of life.
    pub(super) fn beats(&mut self, login: &Login, silence: &Silence<'_>) -> bool {
        let (pause, more) = if self.is_standby {
            FOR_STANDBY
        } else {
            (PAUSE, Duration::ZERO)
        };
        let dialling = silence.within(self.time.saturating_add(PAUSE - self.pause));
        let answering = silence.within(self.time.saturating_add(more));
        (self.pause, self.unanswered) = (pause, None);
        let answer = login.dial(silence, &dialling).and_then(|mut socket| {
            let answer = login.knock(&mut socket, silence, &answering);
            self.unanswered = answer.is_err().then_some(socket);
            answer
        });
        self.is_silent = match answer {
            Ok(true) => false,
            // A proxy closes new connections also while it drains its server, so that alone says nothing new of a standby.
            Ok(false) => self.is_silent || !self.is_standby,
            Err(error) => is_silence(&error),
        };
        !self.is_silent
    }

    /// Reports whether the last question was answered after its time.
    pub(super) fn is_late(&mut self) -> bool {
        let is_late = self
            .unanswered
            .take()
            .is_some_and(|mut one| one.idle() == Idle::UnexpectedData);
        self.is_silent &= !is_late;
        is_late
    }
}

/// Reports whether the server of a session is at work on all calls that wait. Then it is the silent one, reached through another
/// proxy, and the first is only full or drained.
pub(super) fn runs_calls(
    session: &mut PostgresSession,
    silence: &Silence<'_>,
    call: &Call<'_>,
) -> Result<bool> {
    let processes: Vec<_> = silence.processes().iter().map(i32::to_string).collect();
    if processes.is_empty() {
        return Ok(false);
    }
    let question = format!(
        "SELECT 1 FROM pg_catalog.pg_stat_activity WHERE pid IN ({}) AND pid <> pg_catalog.pg_backend_pid() AND state = 'active' \
         AND wait_event_type IS DISTINCT FROM 'Client'",
        processes.join(", ")
    );
    match session.query_text(&question, call) {
        Ok((_, rows)) => Ok(rows == processes.len() as u64),
        Err(failure) if failure.is_answer() => Ok(false),
        Err(failure) => Err(failure.error),
    }
}

/// Reports whether a pooler is in between. A full one holds logins back, and its own process ids hide calls from [`runs_calls`].
pub(super) fn is_pooled(session: &mut PostgresSession, call: &Call<'_>) -> Result<bool> {
    let told = (session.greeting.key).map(|key| i32::from_be_bytes(key.process).to_string());
    Ok(session.options.pooler.is_seen()
        || session.ask_optional("SELECT pg_catalog.pg_backend_pid()", call)?? != told)
}

/// Reports whether an attempt to connect was made, and got no word from the server's machine. A closed port is one: a server that
/// drains its connections still serves them.
pub(crate) fn is_silence(error: &Error) -> bool {
    let sources = std::iter::successors(error.source(), |&source| source.source());
    let mut of_system = sources.filter_map(|source| source.downcast_ref::<io::Error>());
    matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Connect)
        && error.sqlstate().is_none()
        && !error.is_local()
        && of_system.all(|error| {
            use io::ErrorKind as Kind;
            match error.kind() {
                Kind::ConnectionRefused | Kind::ConnectionReset | Kind::NotFound => false,
                Kind::TimedOut
                | Kind::HostUnreachable
                | Kind::NetworkUnreachable
                | Kind::UnexpectedEof => true,
                // A dial function may have failed before it sent anything, as in the lookup of a name.
                _ => error.raw_os_error().is_some(),
            }
        })
}
