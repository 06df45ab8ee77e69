//! Keeps a pool's picture of its cluster up to date, over sessions of its own. One thread at a time does that: the first caller,
//! and then the worker.
//!
//! | file | contents |
//! | --- | --- |
//! | `sources` | finds an instance that tells the topology |
//! | `doubts` | looks for a better one if that may be cut off, and finds the instances that are |
//! | `replicasets` | tells the gate the replicasets, their masters' signs of life, their buckets, and their routes |
//! | `buckets` | finds the tiers without buckets, and compares the maps of the others |

mod buckets;
mod doubts;
mod replicasets;
mod sources;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::config::postgres::Scheme;
use crate::error::Result;
use crate::lock::Mutex;
use crate::logging::{Event, Logger};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::gate::ClusterGate;
use crate::picodata::masters::MasterSessions;
use crate::picodata::members::{Members, Visit};
use crate::picodata::rights::Rights;
use crate::picodata::sharding::Sharding;
use crate::picodata::status::{Status, Stored};
use crate::picodata::watch::buckets::Waiting;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Attempt;
use crate::postgres::login::{Destination, Login};
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::system;
use crate::topology::{Filter, Instance, Snapshot};

/// The least and the most time that one instance gets to answer anything but the first question for the topology.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(8));
/// How long a session is kept that nothing is asked over.
const KEPT: Duration = Duration::from_secs(10);

pub(super) struct Watch {
    login: Arc<Login>,
    rights: Rights,
    /// The servers from which the topology is read, if not from the instances themselves.
    service: Option<Service>,
    cluster: Arc<Cluster>,
    members: Arc<Members>,
    sharding: Arc<Sharding>,
    masters: Arc<MasterSessions>,
    pub(super) gate: Arc<ClusterGate>,
    filter: Filter,
    scheme: Scheme,
    logger: Logger,
    /// The sessions that are not in use, by address, each with the time of its last use.
    sessions: Mutex<HashMap<Arc<str>, (Visit, Instant)>>,
    /// The addresses at which a call has timed out since the last reading.
    suspects: Mutex<HashSet<Arc<str>>>,
    waiting: Mutex<Waiting>,
    /// How long the login of the last source took, which shows how far away the cluster is.
    login_time: Mutex<Duration>,
    /// Empty while a reading is under way.
    memory: Mutex<Memory>,
}

struct Service {
    login: Login,
    hosts: Vec<Arc<str>>,
    rights: Rights,
}

/// What one reading leaves for the next.
#[derive(Default)]
struct Memory {
    /// The address whose view of the topology was believed.
    source: Option<Arc<str>>,
    /// The address at which the cluster was found.
    origin: Option<Arc<str>>,
    /// The index of raft's log in that view, if the server tells it.
    applied: Option<u64>,
    /// That of the last plan.
    planned: Option<u64>,
    /// The uuid of the source, and its buckets.
    stored: Option<(Arc<str>, Stored)>,
    /// Until when no better source is looked for.
    next_search: Option<Deadline>,
    /// The uuids of the instances that know no raft leader, although the cluster has one.
    cut_off: HashSet<Arc<str>>,
    /// The tiers without buckets, and when those whose count is not known are asked about again.
    arbiters: HashSet<Arc<str>>,
    next_count: Option<Deadline>,
}

/// The topology as one instance sees it.
struct Reading {
    visit: Visit,
    instances: Vec<Instance>,
    has_leader: bool,
    status: Status,
    /// How long the login took, if the session is new.
    login_time: Option<Duration>,
}

/// The kind of servers that a pool has.
pub(super) enum Found {
    Cluster,
    /// They have no topology. The session is with one of the pool's hosts.
    Postgres(Option<Box<PostgresSession>>),
}

impl Watch {
    pub(super) fn new(
        config: &Config,
        login: &Arc<Login>,
        cluster: &Arc<Cluster>,
        members: &Arc<Members>,
        sharding: &Arc<Sharding>,
        masters: &Arc<MasterSessions>,
    ) -> Result<Self> {
        let service = match &config.postgres.service_url {
            Some(service) => {
                let mut own = Login::new(service, None)?;
                for host in &service.hosts {
                    own.share_with(login, host);
                }
                Some(Service {
                    login: own,
                    hosts: (service.hosts.iter().map(|host| host.as_str().into())).collect(),
                    rights: Rights::default(),
                })
            }
            None => None,
        };
        Ok(Watch {
            login: Arc::clone(login),
            rights: Rights::default(),
            service,
            cluster: Arc::clone(cluster),
            members: Arc::clone(members),
            sharding: Arc::clone(sharding),
            masters: Arc::clone(masters),
            gate: Arc::new(ClusterGate::new(
                Arc::clone(cluster),
                config.postgres.filter.clone(),
                config.postgres.sharding_delay,
                config.logger.clone(),
            )),
            filter: config.postgres.filter.clone(),
            scheme: config.postgres.scheme,
            logger: config.logger.clone(),
            sessions: Mutex::default(),
            suspects: Mutex::default(),
            waiting: Mutex::default(),
            login_time: Mutex::default(),
            memory: Mutex::default(),
        })
    }

    /// Returns the login for the servers from which the topology is read.
    pub(super) fn login(&self) -> &Login {
        (self.service.as_ref()).map_or(&*self.login, |service| &service.login)
    }

    /// Returns the time limit for a login and a few questions.
    fn patience(&self) -> Duration {
        (4 * *self.login_time.lock()).clamp(PATIENCE.0, PATIENCE.1)
    }

    fn service_at(&self, address: &Arc<str>) -> Option<&Service> {
        (self.service.as_ref()).filter(|service| service.hosts.contains(address))
    }

    /// Returns the rights of the user that logs in at an address.
    fn rights_at(&self, address: &Arc<str>) -> &Rights {
        (self.service_at(address)).map_or(&self.rights, |service| &service.rights)
    }

    fn all_rights(&self) -> impl Iterator<Item = &Rights> {
        let service = self.service.iter().map(|service| &service.rights);
        service.chain([&self.rights])
    }

    /// Has the next reading ask for what the user was refused, since a call needs it. Never blocks.
    pub(super) fn doubt_rights(&self) {
        self.all_rights().for_each(Rights::doubt);
    }

    /// Has the next reading find out whether an instance is cut off. Never blocks.
    pub(super) fn suspect(&self, address: &str) {
        self.suspects.lock().insert(address.into());
    }

    /// Closes the sessions, and forgets what the servers have refused. Never blocks.
    pub(super) fn reset(&self) {
        if let Some(service) = &self.service {
            service.login.reset();
        }
        self.sessions.lock().clear();
        self.all_rights().for_each(Rights::forget);
    }

    pub(super) fn close(&self, deadline: Deadline) {
        if let Some(service) = &self.service {
            service.login.cancellations().close(deadline);
        }
    }

    /// Reads the topology, and what depends on it.
    pub(super) fn read(&self, call: &Call<'_>) -> Result<Found> {
        // No lock is held while a server is waited for.
        let mut memory = std::mem::take(&mut *self.memory.lock());
        let found = self.read_with(&mut memory, call);
        *self.memory.lock() = memory;
        (self.sessions.lock()).retain(|_, (_, used)| system::elapsed(*used) < KEPT);
        found
    }

    fn read_with(&self, memory: &mut Memory, call: &Call<'_>) -> Result<Found> {
        let is_first = !self.cluster.is_known();
        let reading = match self.first_reading(memory, call)? {
            Ok(reading) => reading,
            Err(plain) => return Ok(plain),
        };
        self.members.learn(&reading.instances);
        memory.origin = Some(self.origin(memory, &reading.visit.address));
        if let Some(login_time) = reading.login_time {
            *self.login_time.lock() = login_time;
            self.check_addresses(&reading.visit, login_time, call);
        }
        let reading = self.best_reading(reading, memory, call);
        memory.source = Some(Arc::clone(&reading.visit.address));
        memory.applied = reading.status.applied;
        self.members.note_applied(reading.status.applied);
        self.members.learn(&reading.instances);
        if reading.has_leader {
            self.find_cut_off(memory, call);
        } else {
            memory.cut_off.clear();
        }
        let (source, has_leader) = (Arc::clone(&reading.visit.address), reading.has_leader);
        let own = reading.visit.uuid.clone();
        let is_picodata = reading.visit.session.options.server == Server::Picodata;
        self.keep(reading.visit);
        if is_picodata {
            self.read_plan((&source, own), reading.status, memory, call);
        }
        if self.members.is_stranded() {
            let limited = call
                .first_half()
                .at_most(Deadline::after(2 * self.patience()));
            self.members.find_entrances(self.patience(), &limited);
        }
        self.find_arbiters(&source, memory, call);
        self.members.set_arbiters(&memory.arbiters);
        let has_changed = self.apply(memory);
        self.follow_switches(&source, call);
        // Callers wait for the first reading.
        if !is_first {
            self.check_suspects(call);
            self.count_buckets(call);
            self.members
                .try_new_password(&source, &call.at_most(Deadline::after(self.patience())));
            self.members.explore(self.patience(), call);
            self.apply(memory);
            self.survey(&source, has_leader, has_changed, memory, call);
        }
        Ok(Found::Cluster)
    }

    /// Finds the hosts through which the cluster must be reached, if the address of a new source is not the listed one. A first
    /// call waits for this, so an address gets little more time than the source has needed. The worker gives it more later.
    fn check_addresses(&self, source: &Visit, login_time: Duration, call: &Call<'_>) {
        let limit = (Duration::from_millis(100) + 4 * login_time).min(self.patience());
        let call = &call.first_half();
        if !self.members.check_listed(source, limit, call) {
            (self.members).find_entrances(limit, &call.at_most(Deadline::after(self.patience())));
        }
    }

    /// Makes calls follow what is known. Returns true if an instance has changed.
    fn apply(&self, memory: &mut Memory) -> bool {
        let mut instances = self.members.instances();
        self.avoid(&mut instances, |one| self.members.is_out_of_reach(one));
        self.avoid(&mut instances, |one| memory.arbiters.contains(&one.tier));
        self.avoid(&mut instances, |one| memory.cut_off.contains(&one.uuid));
        self.choose_for_addresses(&mut instances);
        let snapshot = Snapshot::new(instances);
        self.sharding.set_servers(&snapshot);
        let leader = snapshot.leader().cloned();
        let changes = self.cluster.apply(snapshot);
        self.members.dismiss();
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
        if !changes.is_empty() {
            self.masters.reset();
            memory.next_count = None;
        }
        !changes.is_empty()
    }

    /// Keeps calls away from some instances, unless they would have no other.
    fn avoid(&self, instances: &mut [Instance], is_worse: impl Fn(&Instance) -> bool) {
        if (instances.iter()).any(|one| self.filter.admits(one) && !is_worse(one)) {
            for one in instances {
                one.is_avoided |= is_worse(one);
            }
        }
    }

    /// Lets one instance stand for each address. Calls for the others there go to any instance, since the pool cannot choose them.
    fn choose_for_addresses(&self, instances: &mut [Instance]) {
        let rank = |one: &Instance| {
            (
                self.filter.admits(one),
                one.is_online(),
                !one.is_avoided,
                one.raft_id,
            )
        };
        instances.sort_by_key(rank);
        let mut taken = HashSet::new();
        for one in instances.iter_mut().rev() {
            one.is_avoided |= !taken.insert(Arc::clone(&one.address));
        }
    }

    /// Asks an instance for which `is_other` holds, if a session with one is open and free. No login is made.
    pub(super) fn ask_if_open<R>(
        &self,
        is_other: impl Fn(&Visit) -> bool,
        ask: impl FnOnce(&mut Visit) -> Option<R>,
    ) -> Option<R> {
        let mut sessions = self.sessions.lock();
        let mut open = sessions.values().map(|(visit, _)| visit);
        let fit = open.find(|visit| is_other(visit) && self.service_at(&visit.address).is_none());
        let address = Arc::clone(&fit?.address);
        let (mut visit, _) = sessions.remove(&address)?;
        drop(sessions);
        let answer = ask(&mut visit)?;
        self.keep(visit);
        Some(answer)
    }

    fn take(&self, address: &str) -> Option<Visit> {
        self.sessions.lock().remove(address).map(|(visit, _)| visit)
    }

    fn keep(&self, visit: Visit) {
        let address = Arc::clone(&visit.address);
        self.sessions.lock().insert(address, (visit, system::now()));
    }

    /// Opens a session with the member at an address.
    fn visit(&self, address: &Arc<str>, call: &Call<'_>) -> Result<Visit> {
        let Some(service) = self.service_at(address) else {
            return self.members.visit(address, call);
        };
        let session =
            (service.login).connect(Destination::unasked(address), Attempt::ALONE, call)?;
        self.members.verify(address, session, call)
    }

    /// Asks the member at an address, within its [patience](Watch::patience). An error is logged, with `what` was asked for.
    fn ask<R>(
        &self,
        address: &Arc<str>,
        what: &str,
        call: &Call<'_>,
        ask: impl FnOnce(&mut Visit, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let call = &call.at_most(Deadline::after(self.patience()));
        let visit = (self.take(address)).map_or_else(|| self.visit(address, call), Ok);
        let again = || self.visit(address, call);
        let visit = visit.and_then(|visit| self.members.past_arbiters(visit, again));
        let asked = visit.and_then(|mut visit| {
            let answer = ask(&mut visit, call)?;
            self.keep(visit);
            Ok(answer)
        });
        asked.inspect_err(|error| {
            (self.logger).debug(format_args!("{address}: reading {what}: {error}"));
        })
    }
}
