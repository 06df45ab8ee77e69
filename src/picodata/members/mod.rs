//! The instances that belong to the cluster, and the addresses that lead to them.
//!
//! The cluster lists the address that each instance believes it has. From here, that may lead nowhere, or to another cluster. So
//! every new session tells its uuid before it is used.
//!
//! | file | contents |
//! | --- | --- |
//! | `arbiters` | the way past instances without buckets, behind a load balancer |
//! | `entrances` | the hosts of the configuration that are used in place of listed addresses |
//! | `trial` | the instance at which a doubted password is tried |
//! | `wildcards` | the host of an instance that lists only its port |

mod arbiters;
mod entrances;
mod trial;
pub(super) mod wildcards;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::discovery::literal;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Attempt;
use crate::postgres::login::{Destination, IDENTIFY_PICODATA, Login};
use crate::postgres::session::PostgresSession;
use crate::topology::{Filter, Instance, InstanceState};

const FOREIGN: &str = "the address leads to a server that is not an instance of this cluster, so nothing is sent there; set \
    pgproto.advertise on the instance to an address that this machine can reach, or to use another cluster, open the pool again";
/// How long an address that leads to another cluster is not dialled. Each login is a record in that cluster's audit log.
const FOREIGN_PAUSE: Duration = Duration::from_secs(10);
/// How many of the known uuids a server is asked for, if its own is not among them.
const SAMPLE: usize = 8;
/// How often an address is dialled for one session at least and at most, while it leads to instances that get no calls.
const DIALS: (usize, usize) = (4, 32);
/// How long calls pass over an address that has refused a session, while they have another one.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Members {
    login: Arc<Login>,
    cluster: Arc<Cluster>,
    pub(super) seeds: Vec<Arc<str>>,
    filter: Filter,
    pub(super) logger: Logger,
    dial_timeout: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The instances with their listed addresses, by uuid. Several may have the same address.
    listed: BTreeMap<Arc<str>, Instance>,
    /// The addresses that led to the cluster when they were last tried.
    reached: HashSet<Arc<str>>,
    /// The instances that each address has led to, by uuid.
    found: HashMap<Arc<str>, HashSet<Arc<str>>>,
    /// The host that is used in place of the listed address, by uuid.
    entrances: HashMap<Arc<str>, Arc<str>>,
    /// When the worker tries an address again, and the pause after that.
    attempts: HashMap<Arc<str>, (Deadline, Duration)>,
    /// Until when an address counts as one of another cluster.
    foreign: HashMap<Arc<str>, Deadline>,
    /// The addresses whose last session failed for its password or a certificate, and until when they are passed over.
    refusing: HashMap<Arc<str>, (Deadline, Error)>,
    /// Tells the sessions of an instance that it gets no more calls, whichever address has led to it. By uuid.
    dismissals: HashMap<Arc<str>, Arc<AtomicBool>>,
    /// The addresses about which a warning was logged.
    explained: HashSet<Arc<str>>,
    log: trial::Log,
    /// The tiers without buckets.
    arbiters: HashSet<Arc<str>>,
    /// Until when an address is believed to lead only to those.
    only_arbiters: HashMap<Arc<str>, Deadline>,
}

/// A session with a member, and the uuid that it has told; a server before 25.2 tells none.
pub(super) struct Visit {
    pub(super) address: Arc<str>,
    pub(super) session: PostgresSession,
    pub(super) uuid: Option<Arc<str>>,
}

pub(super) fn is_foreign(error: &Error) -> bool {
    error.message() == FOREIGN
}

impl Members {
    pub(super) fn new(config: &Config, login: Arc<Login>, cluster: Arc<Cluster>) -> Self {
        Members {
            login,
            cluster,
            seeds: (config.hosts.iter().map(|host| host.as_str().into())).collect(),
            filter: config.postgres.filter.clone(),
            logger: config.logger.clone(),
            dial_timeout: config.dial_timeout,
            state: Mutex::default(),
        }
    }

    /// Fails if these are the instances of another cluster than the pool's.
    pub(super) fn check_cluster(&self, instances: &[Instance]) -> Result<()> {
        let listed = &self.state.lock().listed;
        match listed.is_empty() || instances.iter().any(|one| listed.contains_key(&one.uuid)) {
            true => Ok(()),
            false => Err(Error::new(ErrorKind::Connect, FOREIGN)),
        }
    }

    /// Records the instances that the cluster lists.
    pub(super) fn learn(&self, instances: &[Instance]) {
        let mut state = self.state.lock();
        let listed = instances
            .iter()
            .map(|one| (Arc::clone(&one.uuid), one.clone()));
        let before = std::mem::replace(&mut state.listed, listed.collect());
        for one in instances {
            // Meanwhile, its address may be given to somebody else, or be given back.
            if (before.get(&one.uuid)).is_some_and(|was| was.state != one.state) {
                state.forget(&one.address);
            }
        }
        let is_new = |one: &Instance| {
            self.filter.admits(one)
                != (before.get(&one.uuid)).is_some_and(|was| self.filter.admits(was))
        };
        if instances.iter().any(is_new) {
            state
                .attempts
                .retain(|address, _| !self.seeds.contains(address));
        }
        for was in before.values() {
            if (state.listed.get(&was.uuid)).is_none_or(|is| is.address != was.address) {
                state.forget(&was.address);
                state.explained.remove(&was.address);
            }
        }
        let State {
            listed, entrances, ..
        } = &mut *state;
        entrances.retain(|uuid, _| {
            (listed.get(uuid)).is_some_and(|one| one.state != InstanceState::Expelled)
        });
    }

    pub(super) fn instance(&self, uuid: &str) -> Option<Instance> {
        self.state.lock().listed.get(uuid).cloned()
    }

    /// Returns the listed instances, each with the address at which it is reached.
    pub(super) fn instances(&self) -> Vec<Instance> {
        let state = self.state.lock();
        let mut instances: Vec<_> = state.listed.values().cloned().collect();
        for one in &mut instances {
            if let Some(entrance) = state.entrances.get(&one.uuid) {
                one.address = Arc::clone(entrance);
            }
        }
        instances
    }

    /// Reports whether calls should keep away from one of the [`instances`](Members::instances), since the cluster's addresses
    /// are not this machine's and its own has not been found to work.
    pub(super) fn is_out_of_reach(&self, one: &Instance) -> bool {
        self.state.lock().is_out_of_reach(one)
    }

    /// Has the pool close its idle sessions with the instances that get no calls.
    pub(super) fn dismiss(&self) {
        let State {
            listed, dismissals, ..
        } = &mut *self.state.lock();
        dismissals.retain(|uuid, dismissal| {
            let stays = listed.get(uuid).is_some_and(|one| self.filter.admits(one));
            dismissal.store(!stays, Ordering::Relaxed);
            stays
        });
    }

    /// Returns what tells a session of the pool that its instance gets no more calls.
    pub(super) fn dismissal_of(&self, uuid: Arc<str>) -> Arc<AtomicBool> {
        Arc::clone(self.state.lock().dismissals.entry(uuid).or_default())
    }

    fn found_by(&self, visit: &Visit) -> Option<Instance> {
        self.instance(visit.uuid.as_ref()?)
    }

    /// Returns how many dials a load balancer may need to lead to one instance.
    fn dials(&self) -> usize {
        (3 * self.state.lock().listed.len()).clamp(DIALS.0, DIALS.1)
    }

    /// Ends a refusal if the program has another password by now. Until then, the worker opens no session.
    pub(super) fn try_new_password(&self, address: &Arc<str>, call: &Call<'_>) {
        if self.login.check_ever_refused().is_err()
            && self.cluster.has_suspects()
            && let Err(error) = self.visit(address, call)
        {
            self.logger.debug(format_args!("{address}: {error}"));
        }
    }

    /// Forgets what was found at each address, but for the entrances.
    pub(super) fn reset(&self) {
        let mut state = self.state.lock();
        state.attempts.clear();
        state.foreign.clear();
        state.refusing.clear();
    }

    /// Opens a session for calls, which go to the instance at `address`.
    pub(super) fn connect(
        &self,
        address: &str,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<PostgresSession> {
        let (address, mut dials) = (Arc::from(address), 1..self.dials());
        loop {
            let open = || self.open(&address, Some(attempt), call);
            let Visit {
                mut session, uuid, ..
            } = self.past_arbiters(open()?, open)?;
            let Some(found) = uuid.and_then(|uuid| self.instance(&uuid)) else {
                return Ok(session);
            };
            // A load balancer leads to any of them.
            let meant = self
                .cluster
                .at(&address)
                .filter(|one| one.uuid != found.uuid);
            if meant.is_none() || self.filter.admits(&found) {
                session.tier = Some(found.tier).filter(|tier| !tier.is_empty());
                return Ok(session);
            }
            if dials.next().is_none() {
                self.state.lock().pass_entrance(&address, &found);
                let text = format!("the address has led to {found}, which gets no calls");
                return Err(Error::new(ErrorKind::Connect, text));
            }
        }
    }

    /// Opens a session with whichever member is at `address`, for the pool's own questions.
    ///
    /// # Errors
    ///
    /// Those of a login, and [`ErrorKind::Connect`] if the server is not a member, or may not be and refuses the session.
    pub(super) fn visit(&self, address: &Arc<str>, call: &Call<'_>) -> Result<Visit> {
        self.open(address, None, call)
    }

    /// Like [`visit`](Members::visit). Only a call of the program has an `attempt`.
    fn open(
        &self,
        address: &Arc<str>,
        attempt: Option<Attempt<'_>>,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let mut others = self.cluster.addresses();
        let usable = self.usable(&others);
        let is_admitted = self.login.check_ever_refused().is_ok();
        let is_known = self.cluster.is_known();
        let state = self.state.lock();
        others.retain(|other| other != address);
        let has_others = is_admitted && others.iter().any(|one| !state.refusing.contains_key(one));
        if let Some((until, refusal)) = state.refusing.get(address)
            && has_others
            && !until.has_passed()
        {
            return Err(refusal.copy());
        }
        let (is_balancer, trial) = (state.is_balancer(address), self.trial(&usable, &state));
        let place = match has_others && state.listed.is_empty() {
            true => Destination::one_of_several(address),
            false => Destination {
                has_second_chance: is_balancer,
                is_unchanged: state.log.is_unchanged(),
                // Any other address may lead to an instance that has counted a refusal already.
                own_refusals: match state.is_of_one(address) {
                    true => state.log.own_refusals(others.len()),
                    false => 0,
                },
                ..(&**address).into()
            },
        };
        let place = Destination {
            // If all addresses fail, calls get no further until the worker has read the topology.
            is_unasked: attempt.is_none() && !(is_known && usable.is_empty()),
            trial: trial.as_deref(),
            is_last_resort: is_known && !others.iter().any(|other| state.reached.contains(other)),
            ..place
        };
        drop(state);
        let log_in = || self.log_in(address, place, attempt.unwrap_or(Attempt::ALONE), call);
        let mut visit = log_in();
        // A balancer may have led to the one instance that has locked the user out. So a refused login is repeated there: once, or
        // twice if raft's log shows that the password is the same.
        for _ in 0..=u8::from(place.is_unchanged) {
            if is_balancer && (visit.as_ref()).is_err_and(|one| self.login.may_try_others(one)) {
                visit = log_in();
            }
        }
        match &visit {
            Err(error) if error.refuses_session() => {
                let pause = REFUSAL_PAUSE * u32::from(has_others);
                let refusal = (Deadline::after(pause), error.copy());
                let before = self
                    .state
                    .lock()
                    .refusing
                    .insert(Arc::clone(address), refusal);
                if before.is_none() && has_others && self.login.check_ever_refused().is_ok() {
                    self.logger.warn(format_args!(
                        "{address}: {error}; new connections go to other instances"
                    ));
                }
            }
            // They have refused what was wrong then.
            Ok(_) if !is_admitted => self.state.lock().refusing.clear(),
            _ => _ = self.state.lock().refusing.remove(address),
        }
        visit
    }

    fn log_in(
        &self,
        address: &Arc<str>,
        place: Destination<'_>,
        attempt: Attempt<'_>,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let state = self.state.lock();
        if state.listed.is_empty() {
            drop(state);
            // The topology is not read, so nothing can be verified.
            let session = self.login.connect(place, attempt, call)?;
            return Ok(Visit {
                address: Arc::clone(address),
                session,
                uuid: None,
            });
        }
        if (state.foreign.get(address)).is_some_and(|until| !until.has_passed()) {
            return Err(Error::new(ErrorKind::Connect, FOREIGN));
        }
        let is_seed = self.seeds.contains(address);
        let is_trusted = is_seed || state.reached.contains(address);
        let is_meant =
            |one: &&Instance| one.address == *address && one.state != InstanceState::Expelled;
        let meant = state
            .listed
            .values()
            .find(is_meant)
            .map(|one| Arc::clone(&one.uuid));
        drop(state);
        let opened = match is_trusted {
            true => self.login.connect(place, attempt, call),
            false => {
                (self
                    .login
                    .connect_unproven((place, &meant.unwrap_or_default()), attempt, call))
                .map_err(|error| self.of_stranger(address, error))
            }
        };
        let visit = opened.and_then(|session| self.verify(address, session, call));
        let mut state = self.state.lock();
        match &visit {
            Ok(visit) => {
                state.log.note_login();
                state.reached.insert(Arc::clone(address));
                state
                    .found
                    .entry(Arc::clone(address))
                    .or_default()
                    .extend(visit.uuid.clone());
            }
            Err(error) if error.kind() == ErrorKind::Connect && !error.is_local() => {
                state.reached.remove(address);
                if is_foreign(error) && !is_seed {
                    let until = Deadline::after(FOREIGN_PAUSE);
                    state.foreign.insert(Arc::clone(address), until);
                }
            }
            Err(_) => {}
        }
        drop(state);
        if visit.as_ref().is_err_and(is_foreign) {
            self.explain(address, FOREIGN);
        }
        visit
    }

    /// Returns the error of a login at an address that has not led to the cluster yet. If calls can go to one that has, a refusal
    /// is only that of this address.
    fn of_stranger(&self, address: &Arc<str>, error: Error) -> Error {
        if !error.refuses_session() || self.login.check_ever_refused().is_err() {
            return error;
        }
        let addresses = self.cluster.addresses();
        let state = self.state.lock();
        if !addresses.iter().any(|other| state.reached.contains(other)) {
            return error;
        }
        drop(state);
        let text = format!(
            "the address may lead to another cluster, and is not used: {}",
            error.message()
        );
        self.explain(address, &text);
        Error::new(ErrorKind::Connect, text).with_source(error)
    }

    /// Fails unless a new session is with a member.
    pub(super) fn verify(
        &self,
        address: &Arc<str>,
        session: PostgresSession,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let limited = call.at_most(Deadline::after(self.dial_timeout));
        let late = |error: Error| match error.kind() {
            ErrorKind::Timeout if call.check().is_ok() => {
                Error::new(ErrorKind::Connect, "the server did not respond in time")
            }
            _ => error,
        };
        let mut visit = Visit::of(address, session, &limited).map_err(late)?;
        let state = self.state.lock();
        if (visit.uuid.as_ref()).is_some_and(|uuid| state.listed.contains_key(uuid)) {
            return Ok(visit);
        }
        // It has only just joined, or cannot tell its uuid. A member knows the others.
        let mut known: Vec<_> = state.listed.values().collect();
        known.sort_by_key(|one| !one.is_online());
        let known: Vec<_> = (known.iter().take(SAMPLE).map(|one| literal(&one.uuid))).collect();
        drop(state);
        let query = format!(
            "SELECT raft_id FROM _pico_instance WHERE \"uuid\" IN ({})",
            known.join(", ")
        );
        match visit.session.ask_optional(&query, &limited).map_err(late)? {
            Ok(Some(_)) => Ok(visit),
            Ok(None) => Err(Error::new(ErrorKind::Connect, FOREIGN)),
            Err(refusal) => Err(Error::new(ErrorKind::Connect, FOREIGN).with_source(refusal)),
        }
    }

    /// Logs a warning, once for each address.
    fn explain(&self, address: &Arc<str>, text: &str) {
        if self.state.lock().explained.insert(Arc::clone(address)) {
            self.logger.warn(format_args!("{address}: {text}"));
        }
    }
}

impl State {
    /// Reports whether exactly one online instance lists an address.
    fn is_of_one(&self, address: &Arc<str>) -> bool {
        let is_there = |one: &&Instance| one.address == *address && one.is_online();
        self.listed.values().filter(is_there).count() == 1
    }

    /// Reports whether several online instances list an address, or have told their uuids there.
    fn is_balancer(&self, address: &Arc<str>) -> bool {
        let found = self.found.get(address);
        let is_behind = |one: &&Instance| {
            let was_found = found.is_some_and(|all| all.contains(&one.uuid));
            one.is_online() && (one.address == *address || was_found)
        };
        self.listed.values().filter(is_behind).count() > 1
    }

    fn forget(&mut self, address: &str) {
        self.reached.remove(address);
        self.found.remove(address);
        self.attempts.remove(address);
        self.foreign.remove(address);
        self.refusing.remove(address);
    }
}

impl Visit {
    /// Asks the server of a new session for its uuid.
    pub(super) fn of(
        address: &Arc<str>,
        mut session: PostgresSession,
        call: &Call<'_>,
    ) -> Result<Visit> {
        let told = session.ask_optional(IDENTIFY_PICODATA, call)?;
        let uuid = (told.ok().flatten()).map(|uuid| uuid.to_ascii_lowercase().into());
        session.remote().instance.clone_from(&uuid);
        Ok(Visit {
            address: Arc::clone(address),
            session,
            uuid,
        })
    }
}
