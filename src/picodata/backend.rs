//! The backend of a Picodata pool: its endpoints are the instances of the cluster, and a call goes to the one that is nearest to
//! its rows.
//!
//! Only its answers tell which server a connection string leads to. So this backend also finds that out, and chooses the
//! [`PostgresBackend`] for the pool if the servers have no topology.

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::config::postgres::Scheme;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::single_flight::{SingleFlight, Turn};
use crate::picodata::discovery::{release, unknown_roles};
use crate::picodata::gate::{CHECK_TIME, Detour, SERVER_TIMEOUT};
use crate::picodata::loss::{StepLimit, await_loss};
use crate::picodata::masters::MasterSessions;
use crate::picodata::members::Members;
use crate::picodata::nearest::{NO_MASTER, nearest};
use crate::picodata::refusals::may_be_restarting;
use crate::picodata::scan::TablePages;
use crate::picodata::sharding::Sharding;
use crate::picodata::watch::{Found, Watch};
use crate::pool::capabilities::{Gathered, InsertPlan, Instances, MasterRows, ShardingSource};
use crate::pool::cluster::Cluster;
use crate::pool::driver::{AskIdle, Attempt, Backend, Route, Session, Target};
use crate::pool::lookout::Silence;
use crate::pool::pages::Pages;
use crate::postgres::backend::PostgresBackend;
use crate::postgres::options::PrepareObserver;
use crate::postgres::picodata::gate::{Gate, Passes};
use crate::postgres::picodata::outcome::{is_change_of_master, is_misdirected, lacks_router};
use crate::postgres::picodata::own_writes::Masters;
use crate::postgres::picodata::refused::SWITCHOVER;
use crate::postgres::picodata::tiers::{for_another_tier, is_for_another_tier};
use crate::postgres::server::Server;
use crate::sql::{Text, Texts};
use crate::value::params::ParamsRef;

const NONE_ONLINE: &str = "no instance with the requested role and tier is online";
const HINDERED: &str = "a replicaset is offline or does not respond, or buckets are moving";
/// What a statement that is held back leaves of its time for its last attempt, or else a tenth.
const LAST_ATTEMPT: Duration = Duration::from_millis(500);

/// Finds the instances of the cluster, and the one that is nearest to a row.
pub(crate) struct PicodataBackend {
    cluster: Arc<Cluster>,
    sharding: Arc<Sharding>,
    members: Arc<Members>,
    masters: Arc<MasterSessions>,
    watch: Watch,
    /// Whether the options of the sessions let an instance pass a statement on.
    forwards: bool,
    pub(crate) postgres: PostgresBackend,
    seeds: Vec<String>,
    scheme: Scheme,
    topology: bool,
    waits_for_cluster: bool,
    waits_for_switchover: bool,
    discovering: SingleFlight,
    step_limit: StepLimit,
    /// The tiers whose blocks an instance cannot run, each with that instance's [place](PicodataBackend::place_of).
    misfits: Mutex<HashSet<(Arc<str>, Arc<str>)>>,
}

impl PicodataBackend {
    pub(crate) fn new(config: &Config, cluster: Arc<Cluster>) -> Result<Self> {
        let own = &config.postgres;
        let sharding = Arc::new(Sharding::new(own.sharding, own.sharding_delay));
        // Even if nothing is routed, sessions have to learn which statements write to global tables.
        let keys = sharding.statement_keys().cloned().unwrap_or_default();
        let postgres = PostgresBackend::new(config, Some(keys as Arc<dyn PrepareObserver>))?;
        let login = &postgres.login;
        let members = Arc::new(Members::new(
            config,
            Arc::clone(login),
            Arc::clone(&cluster),
        ));
        let logger = config.logger.clone();
        let masters = MasterSessions::new(Arc::clone(&members), Arc::clone(&cluster), logger);
        let masters = Arc::new(masters);
        let watch = Watch::new(config, login, &cluster, &members, &sharding, &masters)?;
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
            forwards: !options
                .replace(' ', "")
                .to_lowercase()
                .contains("forward=off"),
            cluster,
            postgres,
            sharding,
            members,
            masters,
            watch,
            seeds: config.hosts.clone(),
            scheme: own.scheme,
            topology: own.topology,
            waits_for_cluster: own.wait_for_cluster,
            waits_for_switchover: own.wait_for_switchover,
            discovering: SingleFlight::default(),
            step_limit: StepLimit::default(),
            misfits: Mutex::default(),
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

    /// Makes sure that there is a snapshot: one thread reads it, the others wait.
    fn ensure_discovered(&self, call: &Call<'_>) -> Result<()> {
        let ready = || self.cluster.is_known().then_some(());
        match self.discovering.join(ready, call)? {
            Turn::Ready(()) => Ok(()),
            Turn::Leader(_guard) if self.topology => self.read_topology(call),
            Turn::Leader(_guard) => self.find_server(call),
        }
    }

    /// Like [`ensure_discovered`](Self::ensure_discovered), for a call of the program.
    fn discover_for_call(&self, call: &Call<'_>) -> Result<()> {
        if !self.cluster.is_known() {
            self.watch.doubt_rights();
        }
        self.ensure_discovered(call)
    }

    /// Finds out which servers the hosts are, if the topology is not read: Picodata instances share the calls,
    /// PostgreSQL hosts are substitutes for each other.
    fn find_server(&self, call: &Call<'_>) -> Result<()> {
        let session = self.watch.connect_to_any(call)?;
        match session.options.server {
            Server::Picodata => drop(self.cluster.apply(Cluster::of_hosts(&self.seeds))),
            Server::Postgres => {
                self.postgres.hosts.keep_first(session);
                self.serve_substitutes();
            }
        }
        Ok(())
    }

    /// Makes calls use the hosts as substitutes for each other.
    fn serve_substitutes(&self) {
        self.postgres.choose();
        if self.postgres.hosts.may_fail_over() {
            self.cluster.lookout.turn_on();
        }
        let name = self.postgres.hosts.name().to_string();
        self.cluster.apply(Cluster::of_hosts(&[name]));
    }

    fn read_topology(&self, call: &Call<'_>) -> Result<()> {
        match self.watch.read(call)? {
            Found::Cluster => {}
            Found::Postgres(session) => {
                if let Some(session) = session {
                    self.postgres.hosts.keep_first(*session);
                }
                self.serve_substitutes();
            }
        }
        Ok(())
    }

    /// Returns what an endpoint shares with all others that compute the same buckets: its tier, or else its own address.
    fn place_of(&self, endpoint: &str) -> Arc<str> {
        let tier = self.cluster.at(endpoint).map(|one| Arc::clone(&one.tier));
        tier.filter(|tier| !tier.is_empty())
            .unwrap_or_else(|| endpoint.into())
    }
}

impl Backend for PicodataBackend {
    fn route(&self, target: &Target<'_>, call: &Call<'_>) -> Result<Option<Route>> {
        let is_lost = Cell::new(false);
        let choose = || {
            self.cluster.choose(target, |snapshot| {
                nearest(&self.sharding, target, snapshot, &is_lost)
                    .or_else(|| self.watch.gate.sole_master(snapshot))
            })
        };
        let mut chosen = choose();
        if chosen.is_none() {
            // Returns at once if another thread has found the instances in the meantime.
            self.discover_for_call(call)?;
            chosen = choose();
        }
        if is_lost.get() {
            (target.refresh)();
            return Err(Error::new(ErrorKind::Connect, NO_MASTER));
        }
        match chosen {
            Some(endpoint) => Ok(Some(Route::to(endpoint))),
            None if target.avoid.is_empty() && self.cluster.lacks_roles() => {
                self.watch.doubt_rights();
                (target.refresh)();
                Err(unknown_roles(self.watch.login().user()))
            }
            None if target.avoid.is_empty() => {
                if self.cluster.awaits_master() {
                    (target.refresh)();
                }
                Err(Error::new(ErrorKind::Connect, NONE_ONLINE))
            }
            None => Ok(None),
        }
    }

    fn connect(
        &self,
        endpoint: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Box<dyn Session>> {
        let mut session = self.members.connect(endpoint, attempt, call)?;
        let uuid = session.remote().instance.clone();
        session.dismissal = uuid.map(|uuid| self.members.dismissal_of(uuid));
        if self.topology && session.options.server == Server::Picodata {
            session.passes = Some(Passes::new(Arc::clone(&self.watch.gate) as Arc<dyn Gate>));
        }
        Ok(Box::new(session))
    }

    fn report(&self, endpoint: &str, error: &Error) -> bool {
        if error.kind() == ErrorKind::Timeout && self.topology {
            self.watch.suspect(endpoint);
            self.watch.gate.note_hang();
        }
        if matches!(error.kind(), ErrorKind::Connect | ErrorKind::Disconnected) && self.topology {
            self.watch.note_failure(endpoint, error);
        }
        let speaks_against_it = matches!(
            error.kind(),
            ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Protocol | ErrorKind::Timeout
        );
        (speaks_against_it || Detour::of(error).is_some_and(|detour| detour.is_news))
            && self.topology
    }

    fn await_loss(&self, silence: &Silence<'_>) -> Option<String> {
        let asked = (&*self.postgres.login, &self.step_limit, &self.watch);
        await_loss(&self.cluster, &self.members, asked, silence)
    }

    fn refresh(&self, _ask: AskIdle<'_>, call: &Call<'_>) -> Result<()> {
        match self.cluster.is_known() {
            true if self.topology => self.read_topology(call),
            true => Ok(()),
            // If only calls read the topology, all of them might end before it is known.
            false => {
                self.watch.login().check_ever_refused()?;
                self.ensure_discovered(call)
            }
        }
    }

    fn texts(&self) -> &Arc<Texts> {
        self.postgres.texts()
    }

    fn reset(&self) {
        self.postgres.reset();
        self.watch.reset();
        self.members.reset();
        self.masters.reset();
    }

    fn wait_for_threads(&self, deadline: Deadline) {
        self.postgres.wait_for_threads(deadline);
    }

    fn close(&self, deadline: Deadline) -> Result<()> {
        self.watch.close(deadline);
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
            && (error
                .causes()
                .iter()
                .any(|cause| may_be_restarting(&cause.error))
                || error.message() == NONE_ONLINE && self.cluster.awaits_master()
                || error.message() == NO_MASTER)
            && self.is_picodata()
    }

    fn alternatives(&self, error: &Error, refused_by: &[Arc<str>]) -> Option<Vec<Arc<str>>> {
        let untried = |mut all: Vec<Arc<str>>| {
            all.retain(|one| !refused_by.contains(one));
            all
        };
        if let Some(detour) = Detour::of(error) {
            return Some(untried(detour.to.clone()));
        }
        if error.outcome() == Outcome::Rejected {
            let own = refused_by
                .last()
                .and_then(|address| self.cluster.at(address));
            let own = own.map(|one| Arc::clone(&one.uuid)).unwrap_or_default();
            let masters = self.watch.gate.masters_for(error, &own);
            if masters.iter().any(|one| Some(one) != refused_by.last()) {
                return Some(untried(masters));
            }
        }
        if is_misdirected(error) {
            return Some(untried(self.cluster.possible_masters()));
        }
        let is_about_tier = is_for_another_tier(error);
        if !is_about_tier && !lacks_router(error) {
            return None;
        }
        let places: Vec<_> = refused_by.iter().map(|one| self.place_of(one)).collect();
        let mut others = self.cluster.addresses();
        others.retain(|one| match is_about_tier {
            true => !places.contains(&self.place_of(one)),
            // An instance that has just started lacks its routers too.
            false => !refused_by.contains(one),
        });
        fastrand::shuffle(&mut others);
        others.sort_by_key(|one| self.cluster.is_left_out(one));
        Some(others)
    }

    fn patience(&self, error: &Error, call: &Call<'_>) -> Option<Deadline> {
        let waits = self.waits_for_cluster || self.waits_for_switchover;
        let Some(detour) = Detour::of(error) else {
            let limit = if self.waits_for_cluster {
                SERVER_TIMEOUT
            } else {
                SWITCHOVER
            };
            let until = call.deadline.half().min(Deadline::after(limit));
            return (waits && is_change_of_master(error)).then_some(until);
        };
        let left = call.deadline.remaining().unwrap_or(Duration::MAX);
        let limit = if waits { SERVER_TIMEOUT } else { CHECK_TIME };
        let time = limit.min(left - LAST_ATTEMPT.min(left / 10));
        (waits || detour.is_brief).then(|| Deadline::after(time))
    }

    fn redirect_block(&self, tier: &Arc<str>, endpoint: &str) -> Option<Error> {
        let misfit = |endpoint: &str| (Arc::clone(tier), self.place_of(endpoint));
        let others: Vec<_> = self
            .cluster
            .addresses()
            .iter()
            .map(|one| misfit(one))
            .collect();
        let own = misfit(endpoint);
        let mut misfits = self.misfits.lock();
        misfits.insert(own);
        let may_fit = others.iter().any(|other| !misfits.contains(other));
        may_fit.then(|| for_another_tier(tier))
    }

    fn discover(&self, call: &Call<'_>) -> Result<()> {
        self.postgres.login.check_refused()?;
        self.discover_for_call(call)
    }

    fn check_background(&self) -> Result<()> {
        self.postgres.login.check_ever_refused()
    }

    fn rebalancing_reason(&self, since: Instant, call: &Call<'_>) -> Result<Option<Error>> {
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
            false if self.topology => Ok(self.watch.unsettled_reason(since)),
            false => Err(Error::new(
                ErrorKind::Unsupported,
                "whether buckets are being moved is not known while the option topology is off",
            )),
        }
    }

    fn sharding(&self) -> &dyn ShardingSource {
        &*self.sharding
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
        if let Some((tier, texts)) = self.sharding.tier_of(sql).zip(session.picodata_texts())
            && !texts.has_pass(&tier, call)?
        {
            return Ok(Err(HINDERED));
        }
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
