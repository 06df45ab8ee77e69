//! Opens sessions for a user, with the right options and password, and pauses once a server has refused the user.
//!
//! | module | purpose |
//! | --- | --- |
//! | `connect` | opens a session at an address, over TLS or not, and sends the request to cancel a statement |
//! | `startup` | exchanges the messages of the login: authentication, and what the server reports about itself |
//! | `probe` | asks a server for a sign of life |
//! | `scram` | computes the messages of SCRAM-SHA-256 |
//! | `source` | gets the user and the password of a new connection |
//! | `admission` | remembers whether servers have refused the user, and which thread may send a password next |

pub(crate) mod admission;
pub(crate) mod connect;
pub(crate) mod probe;
pub(crate) mod scram;
mod source;
pub(crate) mod startup;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::config::postgres::{Scheme, Secret};
use crate::error::{Error, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;
use crate::net::socket::Socket;
use crate::pool::driver::{Attempt, Session};
use crate::pool::lookout::Silence;
use crate::postgres::cancellations::Cancellations;
use crate::postgres::encryption::Encryption;
use crate::postgres::login::admission::{
    Admission, Fingerprint, PasswordTurn, is_counted_by_instance,
};
use crate::postgres::login::connect::connect;
use crate::postgres::login::source::{Identity, Source};
use crate::postgres::options::{ConnectOptions, PrepareObserver};
use crate::postgres::picodata::bucket_counts::BucketCounts;
use crate::postgres::picodata::own_writes::OwnWrites;
use crate::postgres::reset_rule::ResetRule;
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::sql::Texts;
use crate::system;

/// The SQLSTATEs with which PostgreSQL, or a pooler in front of it, refuses a start-up
/// parameter that it does not know.
const UNKNOWN_PARAMETER: [&str; 3] = ["42704", "08P01", "0A000"];

/// How long a login waits for the instance at which its doubted password is tried first.
const TRIAL_TIME: Duration = Duration::from_secs(1);

/// A query that works on every Picodata instance for every user, and on no other server.
pub(crate) const IDENTIFY_PICODATA: &str = "SELECT pico_instance_uuid()";

/// The prefixes of errors from Picodata, and from the database beneath it.
const PICODATA_ERROR_PREFIXES: [&str; 2] = ["sbroad: ", "box error: "];

/// Opens sessions. Holds the options, the source of the passwords, and whether the server accepts them.
pub(crate) struct Login {
    options: ConnectOptions,
    source: Source,
    /// Whether to send Picodata's start-up parameters: a session has found the server to be
    /// Picodata, or the scheme says so.
    is_picodata: AtomicBool,
    /// Whether a server has refused Picodata's start-up parameters: it is PostgreSQL, whatever the scheme says.
    refused_parameters: AtomicBool,
    /// Whether the first session only reads the topology, and so runs no statement of the program.
    first_reads_topology: bool,
    /// The server at each address, if it had to be asked which one it is.
    asked: Mutex<HashMap<Box<str>, Server>>,
    admission: Arc<Admission>,
    /// The same for each address that may lead to another cluster, and has refused the user.
    unproven: Mutex<HashMap<Fingerprint, Arc<Admission>>>,
    /// When the pool was opened.
    opened: Instant,
}

/// The place at which a session is opened.
#[derive(Clone, Copy)]
pub(crate) struct Destination<'a> {
    pub(crate) address: &'a str,
    /// Connects to one of the addresses that the host name resolves to; any of them if `None`.
    pub(crate) dialer: Option<&'a Dialer>,
    /// How many instances of Picodata in a row may refuse the password, each only for itself.
    pub(crate) own_refusals: u32,
    /// Whether the instance is not known, and the next login is likely to reach another one.
    pub(crate) has_second_chance: bool,
    /// Whether raft's log has not grown since the last login, so that the cluster has the same password.
    pub(crate) is_unchanged: bool,
    /// Whether no call has asked for the session. It repeats no refused password then.
    pub(crate) is_unasked: bool,
    /// The instance of Picodata at which a doubted password is tried first.
    pub(crate) trial: Option<&'a str>,
    /// Whether no other address is known to work.
    pub(crate) is_last_resort: bool,
}

impl<'a> Destination<'a> {
    /// One of several given hosts, whose instances are not known.
    pub(crate) fn one_of_several(address: &'a str) -> Self {
        Destination {
            own_refusals: 1,
            has_second_chance: true,
            ..address.into()
        }
    }

    pub(crate) fn unasked(address: &'a str) -> Self {
        Destination {
            is_unasked: true,
            ..address.into()
        }
    }
}

impl Login {
    pub(crate) fn new(config: &Config, observer: Option<Arc<dyn PrepareObserver>>) -> Result<Self> {
        let own = &config.postgres;
        let server = match own.scheme {
            Scheme::Picodata => Server::Picodata,
            Scheme::Postgres => Server::Postgres,
        };
        let source = Source::new(config);
        let passwords = source.passwords();
        let secrets = config.hosts.iter().map(|host| {
            let password = passwords.of(host);
            (host, password.map(Secret::expose))
        });
        // Pools share what they know only if they have the same function.
        let function = own
            .credentials
            .as_ref()
            .map(|function| Arc::as_ptr(&function.0).addr());
        let credentials: (_, Vec<_>, _) = (&own.user, secrets.collect(), function);
        let admission = Admission::of(credentials);
        Ok(Login {
            source,
            options: ConnectOptions {
                dialer: Dialer::new(None, config.dial.clone(), config.dial_timeout)
                    .with_keepalive(&config.keepalive),
                encryption: Encryption::for_hosts(&own.tls(&config.tls), &config.hosts)?,
                connect_timeout: config.dial_timeout,
                database: Some(config.name().to_owned()),
                application_name: own.application_name.clone(),
                options: own.options.clone(),
                allow_cleartext: own.allow_cleartext_password,
                channel_binding: own.channel_binding,
                require_auth: own.require_auth.clone(),
                allow_transactions: !own.transaction_guard,
                waits_for_cluster: own.wait_for_cluster,
                waits_for_switchover: own.wait_for_switchover,
                startup_parameters: own.startup_parameters.clone(),
                crash_guard: own.crash_guard,
                has_own_types: own.has_own_types,
                has_several_hosts: config.hosts.len() > 1,
                reads_topology: own.topology,
                placeholders: config.placeholders.of_postgres(),
                binary_types: own.binary_types.clone(),
                statement_cache: config.statement_cache,
                observer,
                reset: Arc::new(ResetRule::new(config)),
                logger: config.logger.clone(),
                ..ConnectOptions::new(server, own.user.clone())
            },
            is_picodata: AtomicBool::new(server == Server::Picodata),
            refused_parameters: AtomicBool::new(false),
            first_reads_topology: own.topology && own.service_url.is_none(),
            asked: Mutex::default(),
            admission,
            unproven: Mutex::default(),
            opened: system::now(),
        })
    }

    /// Shares what is known about the user with another login, if that has the same user and the
    /// same password at `address`.
    pub(crate) fn share_with(&mut self, other: &Login, address: &str) {
        if self.source.share_with(&other.source, address) {
            self.admission = Arc::clone(&other.admission);
        }
    }

    /// Returns the time that a login gets on top of a caller's own limit for one server: the connect timeout if no other
    /// server is left, or if the program's function takes a part of the time.
    pub(crate) fn allowance(&self, is_last_chance: bool) -> Duration {
        match is_last_chance || self.source.has_function() {
            true => self.options.connect_timeout,
            false => Duration::ZERO,
        }
    }

    /// Returns a dialer for each of the addresses that `address` resolves to.
    pub(crate) fn dialers(&self, address: &str, call: &Call<'_>) -> Result<Vec<Dialer>> {
        let own = Deadline::after(self.options.connect_timeout);
        self.options
            .dialer
            .for_each_address(address, &call.at_most(own))
    }

    /// Opens a connection to the machine that keeps calls waiting, on which nothing is said.
    pub(crate) fn dial(&self, silence: &Silence<'_>, call: &Call<'_>) -> Result<Socket> {
        (self.options.dialer.to(silence.remote().machine)).dial(silence.server, call)
    }

    /// Opens a session, unless the server has refused the user before.
    pub(crate) fn connect(
        &self,
        place: Destination<'_>,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<PostgresSession> {
        self.connect_by(&self.admission, place, attempt, call)
    }

    /// Like [`connect`](Login::connect), for an address that may lead to another cluster instead of the instance with the uuid
    /// `meant`. If the user is refused there, only that address is not tried again while there is another, and only for that
    /// instance.
    pub(crate) fn connect_unproven(
        &self,
        (place, meant): (Destination<'_>, &str),
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<PostgresSession> {
        if self.check_ever_refused().is_err() {
            return self.connect(place, attempt, call);
        }
        let (address, credentials) = (place.address, self.source.fingerprint());
        let key = Fingerprint::of((credentials, address, meant));
        let admission = Admission::of(key);
        let place = Destination {
            own_refusals: 0,
            has_second_chance: false,
            is_unasked: place.is_unasked && place.is_last_resort,
            ..place
        };
        // With the three attempts at the pool's own hosts, a second one could lock the user out.
        let may_try = match self.source.has_function() || place.is_last_resort {
            true => Ok(()),
            false => admission.check_any_refusal(|| Some(credentials)),
        };
        let connected = may_try.and_then(|()| self.connect_by(&admission, place, attempt, call));
        if admission.check_any_refusal(|| None).is_err() {
            self.unproven.lock().insert(key, admission);
        }
        connected
    }

    fn connect_by(
        &self,
        admission: &Admission,
        place: Destination<'_>,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<PostgresSession> {
        // The time of the program's function does not count against an instance's own limit.
        if attempt.time_limit.is_none() {
            (attempt.begins)();
        }
        let identity = self.source.identity(place.address, call)?;
        if place.is_unasked {
            admission.check_unasked(identity.fingerprint)?;
        }
        admission.check_at(place.address, self.opened, identity.fingerprint)?;
        if self
            .admission
            .is_doubted(identity.fingerprint, place.address, place.trial)?
        {
            self.try_at_trial(place, call);
            (self.admission).check(self.opened, || identity.fingerprint)?;
        }
        (attempt.begins)();
        let mut turn = admission
            .turn(self.opened, attempt)
            .of(identity.fingerprint)
            .at(place.address, place.own_refusals);
        turn.has_second_chance = place.has_second_chance;
        turn.is_unchanged = place.is_unchanged;
        let began = system::now();
        let opened = self.open(place, &identity, &mut turn, call);
        let mut session = turn.end(opened)?;
        session.login_time = system::elapsed(began);
        let server = self.server_of(&mut session, place.address, call)?;
        if session.options.server != server {
            session.options = Arc::new(ConnectOptions {
                server,
                ..(*session.options).clone()
            });
        }
        if server == Server::Picodata {
            self.is_picodata.store(true, Ordering::Relaxed);
            // Statements of the program need Picodata's parameters.
            if session.options.startup.is_empty()
                && !self.first_reads_topology
                && !self.startup().is_empty()
            {
                Session::close(Box::new(session));
                return self.connect(place, Attempt::ALONE, call);
            }
        }
        Ok(session)
    }

    /// Has the instance for doubted passwords check this one. Its answer is recorded. Without an answer, the login goes on.
    #[cold]
    fn try_at_trial(&self, place: Destination<'_>, call: &Call<'_>) {
        let Some(address) = place.trial else { return };
        let trial = Destination {
            own_refusals: place.own_refusals.max(1),
            is_unasked: place.is_unasked,
            ..address.into()
        };
        let end = Deadline::after(TRIAL_TIME + self.allowance(false));
        match self.connect(trial, Attempt::ALONE, &call.first_half().at_most(end)) {
            Ok(session) => Session::close(Box::new(session)),
            Err(error) => {
                (self.options.logger).debug(format_args!("{address}: trying the password: {error}"))
            }
        }
    }

    /// Returns which server a session is connected to, whatever the scheme says.
    ///
    /// PostgreSQL sends a cancellation key and names the session's user among its parameters; Picodata does neither. A
    /// pooler or proxy in front of PostgreSQL may leave out both, so if both are missing, the server is asked once.
    fn server_of(
        &self,
        session: &mut PostgresSession,
        address: &str,
        call: &Call<'_>,
    ) -> Result<Server> {
        if session.greeting.is_of_postgres() {
            return Ok(Server::Postgres);
        }
        if let Some(server) = self.asked.lock().get(address) {
            return Ok(*server);
        }
        let own = Deadline::after(self.options.connect_timeout);
        let server = ask_server(session, &call.at_most(own))?;
        self.asked.lock().insert(address.into(), server);
        Ok(server)
    }

    fn open(
        &self,
        place: Destination<'_>,
        identity: &Identity,
        turn: &mut PasswordTurn<'_>,
        call: &Call<'_>,
    ) -> Result<PostgresSession> {
        let mut open_with = |startup| {
            let options = ConnectOptions {
                user: identity.user.clone(),
                password: identity.password.clone(),
                startup,
                dialer: place.dialer.unwrap_or(&self.options.dialer).clone(),
                ..self.options.clone()
            };
            connect(place.address, &Arc::new(options), turn, call)
        };
        let startup = self.startup();
        let asked = !startup.is_empty();
        let is_refused = |error: &Error| {
            let code = error.sqlstate();
            code.is_some_and(|code| UNKNOWN_PARAMETER.contains(&code))
        };
        match open_with(startup) {
            Err(error) if asked && is_refused(&error) => {
                self.refused_parameters.store(true, Ordering::Relaxed);
                open_with(Vec::new())
            }
            opened => opened,
        }
    }

    /// Returns the start-up parameters for Picodata 26.1 and later: they request a separate error for an
    /// outdated statement, and the distribution key of each statement. Older versions ignore them; plain
    /// PostgreSQL would refuse the connection.
    fn startup(&self) -> Vec<(String, String)> {
        if !self.is_picodata.load(Ordering::Relaxed)
            || self.refused_parameters.load(Ordering::Relaxed)
        {
            return Vec::new();
        }
        let mut names = vec!["pico_stmt_invalidation"];
        if self.options.observer.is_some() {
            names.push("pico_query_metadata");
        }
        let named = names.into_iter();
        named
            .map(|name| (name.to_owned(), "true".to_owned()))
            .collect()
    }

    /// Returns the server's error if it has refused the user, unless it may be asked again.
    pub(crate) fn check_refused(&self) -> Result<()> {
        // Only a new connection calls the function, and so learns whether its password has changed.
        if self.source.has_function() {
            return Ok(());
        }
        self.admission
            .check(self.opened, || self.source.fingerprint())
    }

    /// Returns the server's error if it has ever refused the user, for connections that no call has asked for:
    /// only a call tries again.
    pub(crate) fn check_ever_refused(&self) -> Result<()> {
        let known = || (!self.source.has_function()).then(|| self.source.fingerprint());
        self.admission.check_any_refusal(known)
    }

    /// Reports whether a refusal of the user concerns only the instance of Picodata that has sent it.
    pub(crate) fn may_try_others(&self, error: &Error) -> bool {
        is_counted_by_instance(error) && self.check_ever_refused().is_ok()
    }

    /// See [`Admission::is_tried_last`].
    pub(crate) fn is_tried_last(&self, address: &str) -> bool {
        self.admission.is_tried_last(address)
    }

    pub(crate) fn own_writes(&self) -> &OwnWrites {
        &self.options.own_writes
    }

    pub(crate) fn bucket_counts(&self) -> &BucketCounts {
        &self.options.bucket_counts
    }

    pub(crate) fn user(&self) -> &str {
        &self.options.user
    }

    pub(crate) fn texts(&self) -> &Arc<Texts> {
        &self.options.texts
    }

    pub(crate) fn cancellations(&self) -> &Cancellations {
        &self.options.cancellations
    }

    /// Forgets that the server has refused the user, and which server it is.
    pub(crate) fn reset(&self) {
        self.admission.forget();
        (self.unproven.lock().drain()).for_each(|(_, admission)| admission.forget());
        self.asked.lock().clear();
    }
}

impl<'a> From<&'a str> for Destination<'a> {
    fn from(address: &'a str) -> Self {
        Destination {
            address,
            dialer: None,
            own_refusals: 0,
            has_second_chance: false,
            is_unchanged: false,
            is_unasked: false,
            trial: None,
            is_last_resort: false,
        }
    }
}

/// Asks a server which one it is.
///
/// # Errors
///
/// The server has not responded. The outcome is `NotSent`, since the query writes nothing.
fn ask_server(session: &mut PostgresSession, call: &Call<'_>) -> Result<Server> {
    match session.run_internal(IDENTIFY_PICODATA, call) {
        Ok(()) => Ok(Server::Picodata),
        Err(error) if error.sqlstate().is_some() && !session.is_broken() => {
            let said = error.detail().unwrap_or(error.message());
            let mut prefixes = PICODATA_ERROR_PREFIXES.iter();
            Ok(match prefixes.any(|start| said.starts_with(start)) {
                true => Server::Picodata,
                false => Server::Postgres,
            })
        }
        Err(error) => Err(error.with_outcome(Outcome::NotSent)),
    }
}
