//! What counts as a sign of life from a server that keeps calls waiting.
//!
//! PostgreSQL is asked in the first of these ways that is open:
//!
//! 1. An idle session of the pool is its *witness*. Its answer outweighs slow logins, and a proxy that drains the server.
//! 2. A login is begun. That also finds a server that greets and then hangs, as with a stalled disk.
//! 3. It is only made to greet, where a login could take a connection that somebody needs. A primary is asked for one all the same
//!    once another host has become a primary.

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Idle;
use crate::pool::driver::{Attempt, Session, read_rows};
use crate::pool::lookout::Silence;
use crate::postgres::login::probe::{Probe, Reply};
use crate::postgres::login::startup::Proof;
use crate::postgres::login::{Destination, Login};
use crate::postgres::options::ConnectOptions;
use crate::postgres::session::PostgresSession;
use crate::value::ValueRef;

/// The time between two questions.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// How long a new connection may take. Linux sends a lost SYN again after a second.
pub(crate) const CONNECT_TIME: Duration = Duration::from_secs(2);
/// The same pause for a standby, and how much longer its answer may take. Together, they find a loss within 3.5 s.
const FOR_STANDBY: (Duration, Duration) = (Duration::from_millis(400), Duration::from_millis(1100));
/// How long the answer of a witness may take.
const WITNESS_TIME: Duration = Duration::from_millis(500);
/// The time between two searches for a new primary, while the old one is only made to greet, and between two logins
/// at a standby with a password in clear text.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);
/// How long a server is only made to greet, after a login was a burden to it.
const RESPITE: Duration = Duration::from_secs(60);

/// The processes that a stalled disk may hold up. Unlike its view, the function takes no lock on `pg_authid`.
const ON_DISK: &str = "SELECT pid FROM pg_catalog.pg_stat_get_activity(NULL) WHERE wait_event_type IN ('IO', 'LWLock')";
/// Has a row if eight connections are left within each limit.
const HAS_ROOM: &str = "SELECT 1 FROM pg_catalog.pg_roles r, pg_catalog.pg_database d, pg_catalog.pg_stat_get_activity(NULL) a \
    WHERE rolname = session_user AND datname = pg_catalog.current_database() GROUP BY rolconnlimit, datconnlimit \
    HAVING 8 <= least(nullif(rolconnlimit, -1) - count(*) FILTER (WHERE a.usesysid = r.oid), \
    nullif(datconnlimit, -1) - count(*) FILTER (WHERE a.datid = d.oid), pg_catalog.current_setting('max_connections')::int \
    - pg_catalog.current_setting('superuser_reserved_connections')::int - count(a.datid))";

/// What the last login at a server has shown.
#[derive(Clone)]
pub(super) struct Acquaintance {
    pub(super) is_standby: bool,
    pub(super) login_time: Duration,
    proof: Proof,
    options: Arc<ConnectOptions>,
    /// The end of its [`RESPITE`].
    respite: Arc<Mutex<Option<Deadline>>>,
}

impl Acquaintance {
    pub(super) fn of(session: &mut PostgresSession, before: Option<Acquaintance>) -> Self {
        let machine = session.remote().machine;
        let options = ConnectOptions {
            dialer: session.options.dialer.to(machine),
            password: None,
            ..(*session.options).clone()
        };
        Acquaintance {
            is_standby: session.greeting.in_hot_standby == Some(true),
            login_time: session.login_time,
            proof: session.greeting.proof,
            options: Arc::new(options),
            respite: before.map(|one| one.respite).unwrap_or_default(),
        }
    }
}

/// The questions to one PostgreSQL server, for as long as calls wait for it.
///
/// That another host has become a primary speaks against a silent primary. Nothing but its silence speaks against a standby, so that
/// gets more time to answer, and to make up for it is asked sooner.
pub(super) struct Pulse<'a> {
    server: &'a Acquaintance,
    silence: &'a Silence<'a>,
    time: Duration,
    /// The time until the next question.
    pub(super) pause: Duration,
    /// The end of the first [`PAUSE`], and whether the server has answered since.
    settled: Deadline,
    has_answered: bool,
    /// Whether a witness has failed, which may have cost its connection. The next is asked only after a new connection has failed.
    spares_witnesses: bool,
    /// Whether one has not answered, and nothing else has since.
    has_lost_witness: bool,
    has_only_greeted: bool,
    next_search: Deadline,
    /// Whether the last question got no answer.
    is_silent: bool,
    probe: Probe<'a>,
}

impl<'a> Pulse<'a> {
    /// `time` is the least that a question gets.
    pub(super) fn new(server: &'a Acquaintance, silence: &'a Silence<'a>, time: Duration) -> Self {
        Pulse {
            server,
            silence,
            time,
            pause: if server.is_standby {
                Duration::ZERO
            } else {
                PAUSE
            },
            settled: Deadline::after(PAUSE),
            has_answered: false,
            spares_witnesses: false,
            has_lost_witness: false,
            has_only_greeted: false,
            next_search: Deadline::after(Duration::ZERO),
            is_silent: false,
            probe: Probe::new(silence.server, &server.options),
        }
    }

    /// Records that no question was needed.
    pub(super) fn skip(&mut self) {
        self.pause = PAUSE;
    }

    /// Returns false if the server was asked, and has given no sign of life.
    pub(super) fn beats(&mut self, login: &Login) -> bool {
        let (silence, is_standby) = (self.silence, self.server.is_standby);
        let (pause, more) = if is_standby {
            FOR_STANDBY
        } else {
            (PAUSE, Duration::ZERO)
        };
        let dialling = silence.within(self.time.saturating_add(PAUSE - self.pause));
        let answering = silence.within(self.time.saturating_add(more));
        (self.pause, self.probe.unanswered) = (pause, None);
        let (is_settled, is_spared) = (self.settled.has_passed(), self.spares_witnesses);
        self.has_only_greeted = false;
        let mut witness = if is_spared { None } else { self.ask_witness() };
        let mut reply = match witness {
            Some(true) => Ok(true),
            _ => self.ask_anew(login, false, &dialling, &answering),
        };
        if is_spared && !matches!(reply, Ok(true)) {
            witness = self.ask_witness();
            reply = if witness == Some(true) {
                Ok(true)
            } else {
                reply
            };
        }
        self.has_lost_witness &= !matches!(reply, Ok(true));
        self.has_answered |= is_settled && matches!(reply, Ok(true));
        self.is_silent = match reply {
            Ok(true) => false,
            // A proxy does that for a lost server and for a drained one, and only a witness tells them apart. Without one, a standby
            // keeps the statements that it has shown to be merely slow.
            Ok(false) => {
                let is_drained =
                    is_standby && self.has_answered && !self.has_lost_witness && !self.is_silent;
                is_settled && witness.is_none() && !is_drained
            }
            Err(error) => is_silence(&error),
        };
        !self.is_silent
    }

    /// Returns `None` unless a witness answers, and false if it shows that a call waits for the disk.
    fn ask_witness(&mut self) -> Option<bool> {
        if self.has_lost_witness {
            return None;
        }
        let (processes, mut is_on_disk) = (self.silence.processes(), false);
        let asked = self.silence.with_idle(|session| {
            read_rows(
                session,
                ON_DISK,
                &self.silence.within(WITNESS_TIME),
                |row| {
                    is_on_disk |= processes
                        .iter()
                        .any(|one| row == [ValueRef::Int((*one).into())]);
                },
            )
        })?;
        self.spares_witnesses = asked.is_err();
        // A refusal of the question is an answer too.
        self.has_lost_witness = asked.is_err_and(|error| error.kind() != ErrorKind::Database);
        (!self.has_lost_witness).then_some(!is_on_disk)
    }

    /// Reports whether it is time to look for a new primary, since this one may hang behind its greeting.
    pub(super) fn needs_search(&mut self) -> bool {
        let is_due =
            self.has_only_greeted && !self.server.is_standby && self.next_search.has_passed();
        if is_due {
            self.next_search = Deadline::after(SEARCH_PAUSE);
        }
        is_due
    }

    /// Reports whether a login gets no answer.
    pub(super) fn hangs(&mut self, login: &Login) -> bool {
        let call = self.silence.within(self.time);
        self.ask_anew(login, true, &call, &call)
            .is_err_and(|error| is_silence(&error))
    }

    /// Asks on a new connection. Returns false if that is closed without a word.
    fn ask_anew(
        &mut self,
        login: &Login,
        insists: bool,
        dialling: &Call<'_>,
        call: &Call<'_>,
    ) -> Result<bool> {
        let Acquaintance {
            proof,
            options,
            respite,
            ..
        } = self.server;
        let (silence, address) = (self.silence, &**self.silence.server);
        // PAM counts a login that is left as a failed one. So that one is finished, and repeated only where no search replaces it.
        let is_repeated = self.server.is_standby && self.next_search.has_passed();
        let is_due = respite.lock().is_none_or(|end| end.has_passed())
            && (*proof != Proof::Password
                || self.settled.has_passed() && (!self.has_answered || is_repeated));
        let place = (is_due && *proof != Proof::Hash)
            .then(|| silence.reserve())
            .flatten();
        // A hang fills the pool, and nothing else speaks against a standby.
        let logs_in = insists
            || is_due && (*proof == Proof::Hash || place.is_some() || self.server.is_standby);
        self.has_only_greeted = !logs_in;
        let reply = if logs_in && *proof == Proof::Password {
            if self.server.is_standby {
                self.next_search = Deadline::after(SEARCH_PAUSE);
            }
            let to = Destination {
                dialer: Some(&options.dialer),
                ..Destination::unasked(address)
            };
            match login.connect_unproven((to, ""), Attempt::ALONE, call) {
                Ok(session) => Reply::Session(Box::new(session)),
                Err(error) if is_silence(&error) => return Err(error),
                Err(_) => Reply::Burdened,
            }
        } else {
            let socket = options.dialer.dial(address, dialling)?;
            match logs_in {
                true => self.probe.begin_login(socket, call)?,
                false => self.probe.knock(socket, call)?,
            }
        };
        let is_burdened = match reply {
            Reply::Closed => return Ok(false),
            Reply::Alive => false,
            Reply::Burdened => true,
            Reply::Session(mut session) => {
                let room = session.ask_value(HAS_ROOM, call);
                session.close();
                !room.is_ok_and(|row| row.is_some())
            }
        };
        if is_burdened {
            *respite.lock() = Some(Deadline::after(RESPITE));
        }
        Ok(true)
    }

    /// Reports whether the server, or a pooler in front of it, answers before the login.
    pub(super) fn greets(&self) -> bool {
        let call = self.silence.within(WITNESS_TIME);
        let (address, options) = (self.silence.server, &self.server.options);
        let knock = |socket| Probe::new(address, options).knock(socket, &call);
        matches!(
            options.dialer.dial(address, &call).and_then(knock),
            Ok(Reply::Alive)
        )
    }

    /// Reports whether the last question was answered after its time.
    pub(super) fn is_late(&mut self) -> bool {
        let is_late = (self.probe.unanswered.take())
            .is_some_and(|mut one| one.stream.socket().idle() == Idle::UnexpectedData);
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

/// Reports whether a pooler leads to a server with other sessions at work. Its own process ids hide from [`runs_calls`] whether those
/// are the calls that wait, and have filled another pooler so that it holds logins back.
pub(super) fn may_run_calls(session: &mut PostgresSession, call: &Call<'_>) -> Result<bool> {
    const AT_WORK: &str = "SELECT 1 FROM pg_catalog.pg_stat_activity WHERE datname = pg_catalog.current_database() AND usename IS NOT NULL \
        AND (state IS NULL OR xact_start < pg_catalog.now() - interval '1 s') LIMIT 1";
    let told = (session.greeting.key).map(|key| i32::from_be_bytes(key.process).to_string());
    let own = session.ask_optional("SELECT pg_catalog.pg_backend_pid()", call)?;
    let is_pooled = session.options.pooler.is_seen() || own.is_ok_and(|own| own != told);
    Ok(is_pooled
        && session
            .ask_optional(AT_WORK, call)?
            .is_ok_and(|row| row.is_some()))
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
