//! The hosts of a connection string whose servers have no topology of their own. They are substitutes for
//! each other, as in libpq.
//!
//! The pool treats them as one endpoint. Each new connection uses the first host that is suitable, in the
//! order of the string, or in a new random order each time (`load_balance_hosts=random`). The same applies
//! to the addresses that a name resolves to. If a host cannot be reached, accepts no connection now, fails in TLS, or does
//! not match `target_session_attrs`, the next one is tried. A refused login is final (libpq's manual,
//! "Specifying Multiple Hosts").

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::config::postgres::{LoadBalanceHosts, TargetSessionAttrs};
use crate::error::{Error, ErrorKind, NodeCause, Outcome, Result};
use crate::lock::Mutex;
use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::dial::Dialer;
use crate::net::socket::Idle;
use crate::net::traffic::Remote;
use crate::pool::driver::{Attempt, Session, read_rows};
use crate::pool::lookout::Silence;
use crate::postgres::liveness::{Acquaintance, CONNECT_TIME, Pulse, may_run_calls, runs_calls};
use crate::postgres::login::startup::Greeting;
use crate::postgres::login::{Destination, Login};
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::system;
use crate::value::ValueRef;

/// A host that has wasted more time than this is tried last for a while.
const SLOW: Duration = Duration::from_millis(500);
/// The time for which such a host is tried last.
const SLOW_MEMORY: Duration = Duration::from_secs(10);

/// The time for which a connection is kept to become the pool's first one.
const FIRST_KEPT: Duration = Duration::from_secs(1);

/// The most servers that are remembered. A name may lead to ever new ones.
const MOST_MET: usize = 256;

/// Several hosts, of which each new connection uses the first suitable one.
pub(crate) struct Hosts {
    hosts: Vec<Arc<str>>,
    /// The name of their endpoint: their addresses, separated by commas.
    name: Arc<str>,
    order: LoadBalanceHosts,
    attrs: TargetSessionAttrs,
    /// The hosts that have wasted time, and when.
    slow: Mutex<Vec<(Arc<str>, Instant)>>,
    /// The servers that were connected to, the latest first.
    met: Mutex<VecDeque<Met>>,
    /// The connection that found out which server is there, and when it was kept.
    first: Mutex<Option<(PostgresSession, Instant)>>,
}

struct Met {
    host: Box<str>,
    remote: Remote,
    server: Acquaintance,
}

impl Hosts {
    pub(crate) fn new(config: &Config) -> Self {
        Hosts {
            hosts: config
                .hosts
                .iter()
                .map(|host| host.as_str().into())
                .collect(),
            name: config.hosts.join(",").into(),
            order: config.postgres.load_balance_hosts,
            attrs: config.postgres.target_session_attrs,
            slow: Mutex::default(),
            met: Mutex::default(),
            first: Mutex::default(),
        }
    }

    /// Keeps a connection to the first suitable host, so that the pool does not have to open its first one again.
    pub(crate) fn keep_first(&self, session: PostgresSession) {
        if self.attrs == TargetSessionAttrs::Any && self.order != LoadBalanceHosts::Random {
            let before = self.first.lock().replace((session, system::now()));
            drop(before);
        }
    }

    /// Closes the kept connection, which no call has asked for.
    pub(crate) fn drop_first(&self) {
        let first = self.first.lock().take();
        drop(first);
    }

    fn take_first(&self) -> Option<PostgresSession> {
        let (mut session, since) = self.first.lock().take()?;
        let is_fresh = system::elapsed(since) < FIRST_KEPT && session.idle() == Idle::Ready;
        is_fresh.then_some(session)
    }

    /// Returns the endpoint that stands for all hosts.
    pub(crate) fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// Forgets which hosts have wasted time, and closes the kept connection.
    pub(crate) fn reset(&self) {
        self.slow.lock().clear();
        self.drop_first();
    }

    /// Opens a session with the first suitable server. Blocks until `call` ends at the latest.
    ///
    /// # Errors
    ///
    /// The server's error if there is only one to try, or [`ErrorKind::Connect`] with the error of each server as its
    /// causes. An error that another server would return as well ends the search, and names its host.
    pub(crate) fn connect(&self, login: &Login, call: &Call<'_>) -> Result<PostgresSession> {
        let mut session = self.search(login, call)?;
        session.channel.stream.socket().process = session
            .greeting
            .key
            .map(|key| i32::from_be_bytes(key.process));
        let (remote, host) = (session.remote().clone(), session.node().unwrap_or_default());
        let mut met = self.met.lock();
        let at = met
            .iter()
            .position(|old| *old.host == *host && old.remote == remote);
        let before = at.and_then(|at| met.remove(at)).map(|old| old.server);
        met.push_front(Met {
            host: host.into(),
            remote,
            server: Acquaintance::of(&mut session, before),
        });
        met.truncate(MOST_MET);
        Ok(session)
    }

    /// Reports whether one server may take the place of another: there are several hosts, or a name that may move.
    pub(crate) fn may_fail_over(&self) -> bool {
        let is_name = |host: &Arc<str>| {
            Address::parse(host, None).is_ok_and(|address| {
                !address.is_loopback()
                    && address
                        .host()
                        .is_some_and(|host| host.parse::<IpAddr>().is_err())
            })
        };
        self.hosts.len() > 1 || self.hosts.iter().any(is_name)
    }

    /// See [`Backend::await_loss`](crate::pool::driver::Backend::await_loss). A server is lost if it gives no sign of
    /// life, and another one can do its work. Only a primary can do that of a primary.
    pub(crate) fn await_loss(&self, login: &Login, silence: &Silence<'_>) -> Option<String> {
        let (server, remote) = (silence.server, silence.remote());
        let known = (self.met.lock().iter())
            .find(|one| *one.host == **server && one.remote == *remote)
            .map(|one| one.server.clone())?;
        let time = CONNECT_TIME
            .saturating_add(login.allowance(false))
            .max(2 * known.login_time);
        let (limited, mut pulse) = (|| silence.within(time), Pulse::new(&known, silence, time));
        let attrs = match self.attrs {
            TargetSessionAttrs::PreferStandby => TargetSessionAttrs::Any,
            attrs => attrs,
        };
        let role = match known.is_standby {
            true => TargetSessionAttrs::Any,
            false => TargetSessionAttrs::Primary,
        };
        // A name that cannot be looked up offers no other server, and neither does the server's own while it still leads there.
        let others_at = |host: &Arc<str>| {
            let mut dialers = login.dialers(host, &limited()).unwrap_or_default();
            let is_same = |one: &Dialer| one.machine() == remote.machine;
            if host == server && dialers.iter().any(is_same) {
                dialers.clear();
            }
            dialers.retain(|one| remote.machine.is_none() || !is_same(one));
            dialers
        };
        let can_replace = |host: &str, dialer: &Dialer, pulse: &Pulse<'_>, is_routine: bool| {
            let call = limited();
            let place = Destination {
                dialer: Some(dialer),
                is_unasked: is_routine,
                ..host.into()
            };
            let opened = match is_routine {
                // A standby that refuses the user must not stop the logins at its primary.
                true => login.connect_unproven((place, ""), Attempt::ALONE, &call),
                false => login.connect(place, Attempt::ALONE, &call),
            };
            let checked = opened.and_then(|mut session| {
                check_attrs(&mut session, attrs, &call)?;
                check_attrs(&mut session, role, &call)?;
                Ok(runs_calls(&mut session, silence, &call)?
                    || may_run_calls(&mut session, &call)? && pulse.greets())
            });
            checked.is_ok_and(|is_only_slow| !is_only_slow)
        };
        while silence.lasts(pulse.pause) {
            if self.hosts.len() == 1 && others_at(server).is_empty() {
                pulse.skip();
                continue;
            }
            let beats = pulse.beats(login);
            if beats && !pulse.needs_search() {
                continue;
            }
            let mut hosts = self.in_order();
            hosts.sort_by_key(|host| host == server);
            let has_other = |host: &&Arc<str>| {
                others_at(host)
                    .iter()
                    .any(|dialer| can_replace(host, dialer, &pulse, beats))
            };
            if let Some(other) = hosts.iter().find(has_other)
                && (!beats || pulse.hangs(login))
                && !pulse.is_late()
            {
                self.slow.lock().push((Arc::clone(server), system::now()));
                return Some(format!(
                    "the server does not respond, and {other} can take its place"
                ));
            }
        }
        None
    }

    fn search(&self, login: &Login, call: &Call<'_>) -> Result<PostgresSession> {
        if let Some(session) = self.take_first() {
            return Ok(session);
        }
        let mut search = Search {
            login,
            attrs: self.attrs,
            second_best: None,
            causes: Vec::new(),
        };
        let hosts = self.in_order();
        for (index, host) in hosts.iter().enumerate() {
            let is_last = index + 1 == hosts.len();
            let begin = system::now();
            let found = search.try_host(host, is_last, self.order, call);
            let found = found.map_err(|error| error.with_node(&**host))?;
            if let Some(session) = found {
                return Ok(session);
            }
            if system::elapsed(begin) > SLOW {
                self.slow.lock().push((Arc::clone(host), system::now()));
            }
        }
        search.end()
    }

    /// Returns the hosts in the order in which to try them now.
    fn in_order(&self) -> Vec<Arc<str>> {
        let mut hosts = self.hosts.clone();
        if self.order == LoadBalanceHosts::Random {
            fastrand::shuffle(&mut hosts);
        }
        let mut slow = self.slow.lock();
        slow.retain(|(_, since)| system::elapsed(*since) < SLOW_MEMORY);
        hosts.sort_by_key(|host| slow.iter().any(|(slow, _)| slow == host));
        hosts
    }
}

/// The search for a server for one connection.
struct Search<'a> {
    login: &'a Login,
    attrs: TargetSessionAttrs,
    /// A primary, in case a standby is preferred and none is found.
    second_best: Option<PostgresSession>,
    causes: Vec<NodeCause>,
}

impl Search<'_> {
    /// Tries the addresses of a host in order. Returns `None` if none is suitable.
    ///
    /// # Errors
    ///
    /// The error that ends the search.
    fn try_host(
        &mut self,
        host: &Arc<str>,
        is_last: bool,
        order: LoadBalanceHosts,
        call: &Call<'_>,
    ) -> Result<Option<PostgresSession>> {
        let limited = |is_last: bool| match is_last {
            true => *call,
            // Half of the time is left for the servers after this one. The connect timeout applies as well.
            false => call.first_half(),
        };
        let mut dialers = match self.login.dialers(host, &limited(is_last)) {
            Ok(dialers) => dialers,
            Err(error) => {
                self.failed(host, error, call)?;
                return Ok(None);
            }
        };
        if order == LoadBalanceHosts::Random {
            fastrand::shuffle(&mut dialers);
        }
        for (index, dialer) in dialers.iter().enumerate() {
            let is_last = is_last && index + 1 == dialers.len();
            match self.try_server(host, dialer, &limited(is_last)) {
                Ok(Some(session)) => return Ok(Some(session)),
                Ok(None) => {}
                Err(error) => self.failed(host, error, call)?,
            }
        }
        Ok(None)
    }

    /// Opens a session and checks whether it matches the requested attributes. Returns `None` if the session is
    /// kept as the second best.
    fn try_server(
        &mut self,
        host: &str,
        dialer: &Dialer,
        call: &Call<'_>,
    ) -> Result<Option<PostgresSession>> {
        let place = Destination {
            dialer: Some(dialer),
            ..host.into()
        };
        let mut session = self.login.connect(place, Attempt::ALONE, call)?;
        if session.options.server == Server::Picodata {
            return match self.attrs {
                TargetSessionAttrs::Any => Ok(Some(session)),
                _ => Err(Error::new(
                    ErrorKind::Config,
                    "target_session_attrs is for PostgreSQL, and the server is Picodata: use role=master or role=replica",
                )),
            };
        }
        match check_attrs(&mut session, self.attrs, call) {
            Ok(()) => Ok(Some(session)),
            Err(_) if self.attrs == TargetSessionAttrs::PreferStandby && !session.is_broken() => {
                self.second_best.get_or_insert(session);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Records the error of a server, or returns it if no other server can do better.
    fn failed(&mut self, host: &Arc<str>, error: Error, call: &Call<'_>) -> Result<()> {
        let is_its_own = matches!(
            error.kind(),
            ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Timeout | ErrorKind::Tls
        );
        if !is_its_own || call.check().is_err() {
            return Err(error);
        }
        self.causes.push(NodeCause {
            node: host.to_string(),
            error,
        });
        Ok(())
    }

    fn end(self) -> Result<PostgresSession> {
        if let Some(session) = self.second_best {
            return Ok(session);
        }
        let mut causes = self.causes;
        // That one needs an operator, and the others may pass.
        if let Some(at) = causes
            .iter()
            .position(|one| one.error.kind() == ErrorKind::Tls)
        {
            causes = vec![causes.swap_remove(at)];
        }
        if causes.len() == 1
            && let Some(only) = causes.pop()
        {
            return Err(only.error.with_node(only.node));
        }
        let text = match self.attrs {
            TargetSessionAttrs::Any => "no host can be reached".to_owned(),
            attrs => format!(
                "no reachable host matches target_session_attrs={}",
                attrs.as_str()
            ),
        };
        Err(Error::new(ErrorKind::Connect, text).with_causes(causes))
    }
}

/// Returns an error if the server does not match the requested attributes. Does not query what the server has
/// reported already (PostgreSQL 14 and later).
///
/// # Errors
///
/// [`ErrorKind::Connect`] if the server does not match, or the error that kept it from responding.
pub(super) fn check_attrs(
    session: &mut PostgresSession,
    attrs: TargetSessionAttrs,
    call: &Call<'_>,
) -> Result<()> {
    use TargetSessionAttrs::{Any, PreferStandby, Primary, ReadOnly, ReadWrite, Standby};
    let Greeting {
        in_hot_standby,
        default_transaction_read_only,
        ..
    } = session.greeting;
    let (fits, is) = match attrs {
        Any => return Ok(()),
        ReadWrite | ReadOnly => {
            let is_read_only = match (in_hot_standby, default_transaction_read_only) {
                (Some(is_standby), Some(is_read_only)) => is_standby || is_read_only,
                _ => query_bool(session, "SHOW transaction_read_only", call)?,
            };
            match is_read_only {
                true => (attrs == ReadOnly, "is read-only"),
                false => (attrs == ReadWrite, "accepts writes"),
            }
        }
        Primary | Standby | PreferStandby => {
            let is_standby = match in_hot_standby {
                Some(is_standby) => is_standby,
                None => query_bool(session, "SELECT pg_catalog.pg_is_in_recovery()::text", call)?,
            };
            match is_standby {
                true => (attrs != Primary, "is a standby"),
                false => (attrs == Primary, "is a primary"),
            }
        }
    };
    if fits {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Connect,
        format!(
            "the server {is}, but target_session_attrs requires {}",
            attrs.as_str()
        ),
    ))
}

/// Runs a query whose result is one text that means yes or no.
fn query_bool(session: &mut PostgresSession, question: &str, call: &Call<'_>) -> Result<bool> {
    let mut answer = None;
    read_rows(session, question, call, |row| {
        answer = match row.first() {
            Some(ValueRef::Text("on" | "true")) => Some(true),
            Some(ValueRef::Text("off" | "false")) => Some(false),
            _ => None,
        };
    })
    .map_err(|error| error.with_outcome(Outcome::NotSent))?;
    answer.ok_or_else(|| {
        Error::new(
            ErrorKind::Protocol,
            format!("the server's response to {question:?} is not understood"),
        )
    })
}
