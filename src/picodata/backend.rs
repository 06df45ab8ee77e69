//! The backend of a Picodata pool: finds the instances of the cluster, which are its endpoints, and the one that is
//! nearest to the rows of a call.
//!
//! Only its answers tell which server a connection string leads to. So this backend also finds that out, and chooses the
//! [`PostgresBackend`] for the pool if the servers have no topology.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::config::Config;
use crate::config::postgres::Scheme;
use crate::error::{Error, ErrorKind, NodeCause, Result};
use crate::lock::Mutex;
use crate::logging::{Event, Logger};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::{SingleFlight, Turn};
use crate::picodata::discovery::{discover, has_topology, release, unknown_roles};
use crate::picodata::masters::MasterSessions;
use crate::picodata::nearest::{nearest, no_master};
use crate::picodata::refusals::{is_final, is_permanent_refusal, may_be_restarting};
use crate::picodata::scan::TablePages;
use crate::picodata::sharding::Sharding;
use crate::pool::capabilities::{Gathered, InsertPlan, Instances, MasterRows, ShardingSource};
use crate::pool::cluster::Cluster;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::pages::Pages;
use crate::postgres::backend::PostgresBackend;
use crate::postgres::login::Login;
use crate::postgres::options::PrepareObserver;
use crate::postgres::picodata::outcome::is_misdirected;
use crate::postgres::picodata::own_writes::Masters;
use crate::postgres::server::Server;
use crate::sql::{Text, Texts};
use crate::topology::{InstanceState, Snapshot};
use crate::value::params::ParamsRef;

/// The time limit for one instance to return the topology, before another one is asked.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for one instance to return its map of the buckets.
const MAP_TIMEOUT: Duration = Duration::from_secs(1);
/// The text of the error if no host of a PostgreSQL server responds.
const NO_HOST: &str = "no host can be reached";
/// The most instances whose maps are compared at a time, each over a connection of its own.
const COMPARED: usize = 64;

/// Finds the instances of the cluster, and the one that is nearest to a row.
pub(crate) struct PicodataBackend {
    cluster: Arc<Cluster>,
    sharding: Sharding,
    masters: Arc<MasterSessions>,
    /// Whether the options of the sessions let an instance pass a statement on.
    forwards: bool,
    pub(crate) postgres: PostgresBackend,
    /// The servers from which the topology is read, if not from the instances themselves.
    service: Option<(Login, Vec<String>)>,
    seeds: Vec<String>,
    logger: Logger,
    scheme: Scheme,
    topology: bool,
    waits_for_cluster: bool,
    discovering: SingleFlight,
    /// The session that last read the topology.
    reader: Mutex<Option<TopologySession>>,
    /// The sessions that read the bucket maps of other instances for comparison.
    comparing: Mutex<Vec<TopologySession>>,
}

struct TopologySession {
    address: Arc<str>,
    session: Box<dyn Session>,
}

impl PicodataBackend {
    pub(crate) fn new(config: &Config, cluster: Arc<Cluster>) -> Result<Self> {
        let own = &config.postgres;
        let sharding = Sharding::new(own.sharding, own.sharding_delay);
        // Even if nothing is routed, sessions have to learn which statements write to global tables.
        let keys = sharding.statement_keys().cloned().unwrap_or_default();
        let postgres = PostgresBackend::new(config, Some(keys as Arc<dyn PrepareObserver>))?;
        let (login, logger) = (Arc::clone(&postgres.login), config.logger.clone());
        let masters = Arc::new(MasterSessions::new(login, Arc::clone(&cluster), logger));
        let service = match &own.service_url {
            Some(service) => {
                let mut of_service = Login::new(service, None)?;
                for host in &service.hosts {
                    of_service.share_with(&postgres.login, host);
                }
                Some((of_service, service.hosts.clone()))
            }
            None => None,
        };
        // A single host is the only endpoint, whichever server it is.
        let is_only = !own.topology && config.hosts.len() == 1;
        if is_only {
            postgres.choose();
            cluster.apply(Cluster::of_hosts(&[postgres.hosts.name().to_string()]));
        }
        if !is_only {
            let own_writes = postgres.login.own_writes();
            (own_writes.masters).get_or_init(|| Arc::downgrade(&masters) as Weak<dyn Masters>);
        }
        let options = own.options.as_deref().unwrap_or_default();
        Ok(PicodataBackend {
            masters,
            forwards: !options
                .replace(' ', "")
                .to_lowercase()
                .contains("forward=off"),
            cluster,
            postgres,
            sharding,
            service,
            seeds: config.hosts.clone(),
            logger: config.logger.clone(),
            scheme: own.scheme,
            topology: own.topology,
            waits_for_cluster: own.wait_for_cluster,
            discovering: SingleFlight::default(),
            reader: Mutex::new(None),
            comparing: Mutex::default(),
        })
    }

    /// Reports whether the hosts are substitutes for each other, and one endpoint.
    fn has_substitutes(&self) -> bool {
        self.postgres.is_chosen()
    }

    /// Reports whether the servers are those of a Picodata cluster. The scheme decides as long as none has responded.
    fn is_picodata(&self) -> bool {
        match self.has_substitutes() {
            // A single host whose topology is not read was not asked which server it is.
            true => !self.topology && self.scheme == Scheme::Picodata,
            false => self.cluster.is_known() || self.scheme == Scheme::Picodata,
        }
    }

    /// Returns the login for the servers from which the topology is read.
    fn source_login(&self) -> &Login {
        self.service
            .as_ref()
            .map_or(&*self.postgres.login, |(login, _)| login)
    }

    /// Makes sure that there is a snapshot: one thread reads it, the others wait.
    fn ensure_discovered(&self, call: &Call<'_>) -> Result<()> {
        let ready = || self.cluster.is_known().then_some(());
        match self.discovering.join(ready, call)? {
            Turn::Ready(()) => Ok(()),
            Turn::Leader(_guard) if self.topology => self.read_topology(call),
            Turn::Leader(_guard) => self.find_server(call),
        }
    }

    /// Finds out which servers the hosts are, if the topology is not read: Picodata instances share the calls,
    /// PostgreSQL hosts are substitutes for each other.
    fn find_server(&self, call: &Call<'_>) -> Result<()> {
        let hosts = self.seeds.iter().map(|host| host.as_str().into());
        self.try_each(hosts, Vec::new(), NO_HOST, call, |host, call| {
            let session = self
                .postgres
                .login
                .connect((&**host).into(), Attempt::ALONE, call)?;
            match session.options.server {
                Server::Picodata => drop(self.cluster.apply(Cluster::of_hosts(&self.seeds))),
                Server::Postgres => {
                    self.postgres.hosts.keep_first(session);
                    self.serve_substitutes();
                }
            }
            Ok(())
        })
    }

    /// Makes calls use the hosts as substitutes for each other.
    fn serve_substitutes(&self) {
        self.postgres.choose();
        let name = self.postgres.hosts.name().to_string();
        self.cluster.apply(Cluster::of_hosts(&[name]));
    }

    /// Returns the servers from which the topology can be read, in the order in which to try them.
    fn sources(&self) -> Vec<Arc<str>> {
        let (mut known, given) = match &self.service {
            Some((_, hosts)) => (Vec::new(), hosts),
            None => (self.cluster.addresses(), &self.seeds),
        };
        known.sort_by_key(|address| self.cluster.is_left_out(address));
        let given = given.iter().map(|host| host.as_str().into());
        let mut sources: Vec<Arc<str>> = Vec::new();
        for source in known.into_iter().chain(given) {
            if !sources.contains(&source) {
                sources.push(source);
            }
        }
        sources
    }

    /// Reads the topology from the first source that responds, beginning with the session that read it last time.
    fn read_topology(&self, call: &Call<'_>) -> Result<()> {
        let mut causes = Vec::new();
        let is_trusted = |reader: &TopologySession| !self.cluster.is_left_out(&reader.address);
        let kept = self.reader.lock().take().filter(is_trusted);
        if let Some(mut reader) = kept {
            let limited = call.at_most(Deadline::after(SOURCE_TIMEOUT));
            match discover(&mut *reader.session, &self.logger, &limited) {
                Ok(topology) => {
                    self.take(topology, reader, &limited);
                    return Ok(());
                }
                Err(error) => {
                    call.check()?;
                    self.logger.debug(format_args!(
                        "{}: reading the topology: {error}",
                        reader.address
                    ));
                    causes.push(cause(&reader.address, error));
                }
            }
        }
        let fault = match self.is_picodata() {
            true => "the topology of the cluster cannot be read from any instance",
            false => NO_HOST,
        };
        let sources = self.sources().into_iter();
        self.try_each(sources, causes, fault, call, |address, call| {
            let login = self.source_login();
            let mut session = login.connect((&**address).into(), Attempt::ALONE, call)?;
            let is_plain =
                session.options.server == Server::Postgres && !has_topology(&mut session, call)?;
            let topology = match is_plain {
                true => None,
                false => discover(&mut session, &self.logger, call)?,
            };
            // The session is not kept if it is with a service, whose servers are not the hosts.
            if topology.is_none() && self.service.is_none() {
                self.postgres.hosts.keep_first(session);
                self.serve_substitutes();
                return Ok(());
            }
            let reader = TopologySession {
                address: Arc::clone(address),
                session: Box::new(session),
            };
            self.take(topology, reader, call);
            Ok(())
        })
    }

    /// Calls `visit` with one server after the other until it succeeds.
    ///
    /// # Errors
    ///
    /// An error that every other server would return as well, with its node; otherwise `fault`, with `causes` and the
    /// error of each server.
    fn try_each(
        &self,
        servers: impl Iterator<Item = Arc<str>>,
        mut causes: Vec<NodeCause>,
        fault: &str,
        call: &Call<'_>,
        visit: impl Fn(&Arc<str>, &Call<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut servers = servers.peekable();
        while let Some(address) = servers.next() {
            // A slow login must not keep a pool from ever finding its servers.
            let is_last_chance = servers.peek().is_none() && !self.cluster.is_known();
            let limit =
                SOURCE_TIMEOUT.saturating_add(self.source_login().allowance(is_last_chance));
            match visit(&address, &call.at_most(Deadline::after(limit))) {
                Ok(()) => return Ok(()),
                Err(error)
                    if is_final(&error)
                        || (!self.is_picodata() && is_permanent_refusal(&error)) =>
                {
                    return Err(error.with_node(&*address));
                }
                Err(error) => {
                    causes.push(cause(&address, error));
                    call.check()?;
                }
            }
        }
        // Without the wrapping, which would call the error a transient failure to connect.
        if causes
            .iter()
            .all(|cause| is_permanent_refusal(&cause.error))
            && !causes.is_empty()
        {
            let first = causes.swap_remove(0);
            return Err(first.error.with_node(first.node));
        }
        Err(Error::unreachable(fault, causes))
    }

    /// Applies the topology that was read, and reads what depends on it over the same session.
    fn take(&self, topology: Option<Snapshot>, mut reader: TopologySession, call: &Call<'_>) {
        let Some(snapshot) = topology else {
            // There is no topology to read again.
            return self.serve_substitutes();
        };
        self.sharding.set_servers(&snapshot);
        let leader = snapshot.leader().cloned();
        let changes = self.cluster.apply(snapshot);
        for change in &changes {
            self.logger.info(format_args!("{change}"));
            if let Some(event) = change.event() {
                self.logger.event(event);
            }
        }
        if let Some(leader) = leader
            && self.cluster.set_leader(&leader.uuid)
        {
            self.logger.event(Event::Leader(&leader.address));
        }
        let has_changed = !changes.is_empty();
        if has_changed {
            self.masters.reset();
        }
        match self
            .sharding
            .refresh(&mut *reader.session, has_changed, call)
        {
            Ok(tiers) => {
                self.compare_maps(&tiers, &reader.address, call);
                *self.reader.lock() = Some(reader);
            }
            // The next reading opens a new session.
            Err(error) => {
                self.logger.debug(format_args!(
                    "{}: reading the buckets: {error}",
                    reader.address
                ));
            }
        }
    }

    /// Compares the bucket maps that one instance has just returned with those of the other
    /// instances that receive calls.
    fn compare_maps(&self, tiers: &[Arc<str>], told_by: &str, call: &Call<'_>) {
        if tiers.is_empty() {
            return;
        }
        let mut others = self.cluster.addresses();
        others.retain(|address| **address != *told_by && !self.cluster.is_left_out(address));
        if others.len() > COMPARED {
            fastrand::shuffle(&mut others);
            others.truncate(COMPARED);
        }
        let mut kept = std::mem::take(&mut *self.comparing.lock());
        let mut readers = Vec::with_capacity(others.len());
        for address in others {
            let limited = call.at_most(Deadline::after(MAP_TIMEOUT));
            let reader = kept.iter().position(|reader| reader.address == address);
            let reader = match reader.map(|index| kept.swap_remove(index)) {
                Some(reader) => Ok(reader),
                None => (self.postgres.login)
                    .connect((&*address).into(), Attempt::ALONE, &limited)
                    .map(|session| TopologySession {
                        address: Arc::clone(&address),
                        session: Box::new(session),
                    }),
            };
            let compared = reader.and_then(|mut reader| {
                let session = &mut *reader.session;
                self.sharding.compare(tiers, session, &limited)?;
                Ok(reader)
            });
            match compared {
                Ok(reader) => readers.push(reader),
                Err(error) => {
                    self.logger.debug(format_args!(
                        "{address}: comparing the maps of buckets: {error}"
                    ));
                    if call.check().is_err() || error.kind() == ErrorKind::Authentication {
                        break;
                    }
                    self.cluster.failed(&address);
                }
            }
        }
        let told = readers.len() + 1;
        *self.comparing.lock() = readers;
        self.sharding
            .conclude(tiers, told, &self.cluster.snapshot());
    }

    /// Returns the reason why the buckets of the cluster may be moving, or `None` if they are settled.
    fn unsettled_reason(&self) -> Result<Option<Error>> {
        if !self.topology {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "whether buckets are being moved is not known while the option topology is off",
            ));
        }
        let instances = self.cluster.snapshot();
        let cluster = instances
            .iter()
            .filter(|one| one.state != InstanceState::Expelled && !one.tier.is_empty());
        let tiers: BTreeSet<_> = cluster.map(|one| Arc::clone(&one.tier)).collect();
        let tiers: Vec<_> = tiers.into_iter().collect();
        Ok(match self.sharding.are_settled(&tiers) {
            Ok(true) => None,
            Ok(false) => Some(Error::new(
                ErrorKind::Busy,
                "buckets of the cluster are being moved, or its instances have not agreed on their location for long enough",
            )),
            Err(fault) => Some(fault.context("an instance does not report where the buckets are")),
        })
    }
}

impl Backend for PicodataBackend {
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>> {
        let lost = Cell::new(false);
        let choose = || {
            self.cluster.choose(target, |snapshot| {
                nearest(&self.sharding, target, snapshot, &lost)
            })
        };
        let mut chosen = choose();
        if chosen.is_none() {
            // Returns at once if another thread has found the instances in the meantime.
            self.ensure_discovered(call)?;
            chosen = choose();
        }
        if lost.get() {
            return Err(no_master());
        }
        match chosen {
            Some(endpoint) => Ok(Some(Route::to(endpoint))),
            None if target.avoid.is_empty() && self.cluster.lacks_roles() => {
                Err(unknown_roles(self.source_login().user()))
            }
            None if target.avoid.is_empty() => Err(Error::new(
                ErrorKind::Connect,
                "no instance with the requested role and tier is online",
            )),
            None => Ok(None),
        }
    }

    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        Ok(Box::new(self.postgres.login.connect(
            endpoint.into(),
            attempt,
            call,
        )?))
    }

    fn report(&self, _endpoint: &str, error: &Error) -> bool {
        let speaks_against_it = matches!(
            error.kind(),
            ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Protocol | ErrorKind::Timeout
        );
        speaks_against_it && self.topology
    }

    fn refresh(&self, _ask: AskIdle<'_>, call: &Call<'_>) -> Result<()> {
        self.source_login().check_ever_refused()?;
        match self.cluster.is_known() {
            true if self.topology => self.read_topology(call),
            true => Ok(()),
            // If only calls read the topology, all of them might end before it is known.
            false => self.ensure_discovered(call),
        }
    }

    fn texts(&self) -> &Arc<Texts> {
        self.postgres.texts()
    }

    fn reset(&self) {
        self.postgres.reset();
        if let Some((login, _)) = &self.service {
            login.reset();
        }
        *self.reader.lock() = None;
        self.comparing.lock().clear();
        self.masters.reset();
    }

    fn wait_for_threads(&self, deadline: Deadline) {
        self.postgres.wait_for_threads(deadline);
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        if let Some((login, _)) = &self.service {
            login.cancellations().close(deadline);
        }
        self.postgres.close(deadline)
    }

    fn instances(&self) -> Option<&dyn Instances> {
        Some(self)
    }
}

impl Instances for PicodataBackend {
    fn may_return(&self, error: &Error) -> bool {
        self.waits_for_cluster
            && error.kind() == ErrorKind::Connect
            && error
                .causes()
                .iter()
                .any(|cause| may_be_restarting(&cause.error))
            && self.is_picodata()
    }

    fn is_for_another_master(&self, error: &Error) -> bool {
        is_misdirected(error)
    }

    fn discover(&self, call: &Call<'_>) -> Result<()> {
        self.postgres.login.check_refused()?;
        self.ensure_discovered(call)
    }

    fn check_background(&self) -> Result<()> {
        self.postgres.login.check_ever_refused()
    }

    fn rebalancing_reason(&self, call: &Call<'_>) -> Result<Option<Error>> {
        self.discover(call)?;
        // If the topology is not read, a single host may be either server.
        let is_postgres = self.has_substitutes()
            && (self.topology
                || self
                    .postgres
                    .hosts
                    .connect(&self.postgres.login, call)?
                    .options
                    .server
                    == Server::Postgres);
        match is_postgres {
            true => Ok(None),
            false => self.unsettled_reason(),
        }
    }

    fn sharding(&self) -> &dyn ShardingSource {
        &self.sharding
    }

    fn pages(
        &self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Box<dyn Pages>> {
        Ok(Box::new(TablePages::new(
            sql,
            params,
            self.texts(),
            session,
            call,
        )?))
    }

    fn masters_of(
        &self,
        (sql, plan): (&str, &mut InsertPlan),
        refresh: &dyn Fn(),
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Gathered<Vec<MasterRows>>> {
        let parts = self.sharding.divide((sql, plan), refresh, session, call)?;
        let instances = self.cluster.snapshot();
        let mut online = instances.iter().filter(|one| one.is_online());
        // With `forward=off` no statement leaves its instance, and the option of a statement would override that.
        plan.is_confined = self.forwards
            && online.all(|one| release(&one.version) >= (26, 2))
            && plan.insert.confine();
        let passes_on = plan.is_confined;
        let with_master = |(replicaset, rows): (Arc<str>, _)| MasterRows {
            master: (self.cluster.usable_master(&replicaset)).or_else(|| {
                self.cluster
                    .usable_member(&replicaset)
                    .filter(|_| passes_on)
            }),
            rows,
        };
        Ok(parts.map(|parts| parts.into_iter().map(with_master).collect()))
    }
}

fn cause(address: &str, error: Error) -> NodeCause {
    NodeCause {
        node: address.to_owned(),
        error,
    }
}
