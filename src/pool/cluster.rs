//! The instances that a pool knows, what its own calls have shown of each, and the choice of one for a call.
//!
//! The driver of a database reports the instances. dqlite reports none: all its calls go to the leader, and only
//! changes of the leader are counted here.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::config::postgres::Balance;
use crate::error::{Error, ErrorKind};
use crate::lock::{Mutex, RwLock};
use crate::logging::Logger;
use crate::pool::driver::Target;
use crate::pool::lookout::Lookout;
use crate::pool::shared_commits::SharedCommits;
use crate::system;
use crate::topology::{
    BalanceStrategy, Candidate, Change, Filter, Health, Instance, InstanceState, RoleFilter,
    Snapshot, choose, diff,
};

/// The maximum number of candidates that are compared without an allocation.
const FEW: usize = 16;

/// The last snapshot of the cluster, and the health of each address.
pub(crate) struct Cluster {
    view: RwLock<Option<Arc<View>>>,
    records: Mutex<HashMap<Arc<str>, Arc<Health>>>,
    filter: Filter,
    strategy: Arc<dyn BalanceStrategy>,
    max_conns: u32,
    /// Whether a record is suspect, so that responses must be recorded.
    has_suspects: AtomicBool,
    /// Whether the strategy compares response times.
    compares_latency: bool,
    /// The last known leader, by the database's name for it.
    last_leader: Mutex<Option<Arc<str>>>,
    leader_changes: AtomicU64,
    /// The sessions count them.
    local_reads: Arc<AtomicU64>,
    pub(crate) shared_commits: Arc<SharedCommits>,
    pub(crate) lookout: Arc<Lookout>,
}

/// A snapshot, and the data that every call needs from it.
struct View {
    snapshot: Snapshot,
    /// By address.
    records: HashMap<Arc<str>, Arc<Health>>,
    /// Where calls go while no record is suspect: the instances that the filter admits and prefers.
    usual: Vec<(Arc<Instance>, Arc<Health>)>,
}

impl View {
    fn is_left_out(&self, instance: &Instance) -> bool {
        let record = self.records.get(&instance.address);
        record.is_some_and(|record| record.is_left_out())
    }
}

impl Cluster {
    pub(crate) fn new(filter: Filter, strategy: Arc<dyn BalanceStrategy>, max_conns: u32) -> Self {
        Cluster {
            view: RwLock::new(None),
            records: Mutex::default(),
            filter,
            strategy,
            max_conns,
            has_suspects: AtomicBool::new(false),
            compares_latency: false,
            last_leader: Mutex::default(),
            leader_changes: AtomicU64::new(0),
            local_reads: Arc::default(),
            shared_commits: Arc::default(),
            lookout: Lookout::new(),
        }
    }

    /// Creates a cluster without a snapshot.
    pub(crate) fn of(config: &Config) -> Arc<Self> {
        let own = &config.postgres;
        let compares_latency = matches!(own.balance, Balance::LowestLatency | Balance::Own(_));
        Arc::new(Cluster {
            compares_latency,
            ..Cluster::new(
                own.filter.clone(),
                own.balance.strategy(),
                config.pool.max_conns,
            )
        })
    }

    /// Records the leader, by the database's name for it. Returns true if another one led before.
    pub(crate) fn set_leader(&self, leader: &Arc<str>) -> bool {
        let last = self.last_leader.lock().replace(Arc::clone(leader));
        let has_changed = last.is_some_and(|last| last != *leader);
        if has_changed {
            self.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
        has_changed
    }

    /// Returns the last known leader, which may no longer lead.
    pub(crate) fn last_leader(&self) -> Option<Arc<str>> {
        self.last_leader.lock().clone()
    }

    pub(crate) fn local_reads(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.local_reads)
    }

    /// Returns the number of times that another leader than before was found.
    pub(crate) fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Reports whether there is a snapshot.
    pub(crate) fn is_known(&self) -> bool {
        self.view.read().is_some()
    }

    fn view(&self) -> Option<Arc<View>> {
        self.view.read().clone()
    }

    /// Replaces the snapshot and returns the changes.
    ///
    /// Closes the breaker of an instance that the cluster vouches for again. Closes it also for an offline instance,
    /// which gets no calls anyway.
    pub(crate) fn apply(&self, new: Snapshot) -> Vec<Change> {
        if new.instances().len() > 1 {
            self.lookout.turn_on();
        }
        let mut records = self.records.lock();
        let view = Arc::new(self.view_of(new, &mut records));
        let old = self.view.write().replace(Arc::clone(&view));
        let changes = old.map_or_else(Vec::new, |old| diff(&old.snapshot, &view.snapshot));
        for change in &changes {
            if (change.vouches() || !change.instance().is_online())
                && let Some(record) = records.get(&change.instance().address)
            {
                record.reset();
            }
        }
        if changes
            .iter()
            .any(|change| matches!(change, Change::Went(_) | Change::Moved { .. }))
        {
            records.retain(|address, _| view.snapshot.at(address).is_some());
        }
        if !changes.is_empty() {
            self.update_suspects(&records);
        }
        changes
    }

    fn view_of(&self, snapshot: Snapshot, known: &mut HashMap<Arc<str>, Arc<Health>>) -> View {
        let records: HashMap<_, _> = snapshot
            .instances()
            .iter()
            .map(|instance| {
                let address = &instance.address;
                let record = known.entry(Arc::clone(address)).or_default();
                (Arc::clone(address), Arc::clone(record))
            })
            .collect();
        let usual = self
            .filter
            .select(&snapshot, |_| true)
            .into_iter()
            .filter_map(|instance| {
                let record = records.get(&instance.address)?;
                Some((Arc::clone(instance), Arc::clone(record)))
            })
            .collect();
        View {
            snapshot,
            records,
            usual,
        }
    }

    /// Returns the instances of the last snapshot.
    pub(crate) fn snapshot(&self) -> Vec<Arc<Instance>> {
        self.view()
            .map_or_else(Vec::new, |view| view.snapshot.instances().to_vec())
    }

    /// Returns the instance at an address.
    pub(crate) fn at(&self, address: &str) -> Option<Arc<Instance>> {
        self.view()?.snapshot.at(address).cloned()
    }

    /// Returns the instances that calls may go to, including those that have failed.
    fn admitted<'v>(&'v self, view: &'v View) -> impl Iterator<Item = &'v Arc<Instance>> {
        let instances = view.snapshot.instances().iter();
        instances.filter(|instance| self.filter.admits(instance))
    }

    /// Reports whether calls might go to more instances if their roles were known.
    pub(crate) fn lacks_roles(&self) -> bool {
        self.snapshot()
            .iter()
            .any(|one| self.filter.lacks_role_of(one))
    }

    /// Reports whether calls go to masters, and an instance is online that is one or can become one.
    pub(crate) fn awaits_master(&self) -> bool {
        let is_fit = |one: &Arc<Instance>| self.filter.admits_in_any_role(one);
        self.filter.role == RoleFilter::Master && self.snapshot().iter().any(is_fit)
    }

    /// Returns the addresses of the instances that receive calls and may be masters.
    pub(crate) fn possible_masters(&self) -> Vec<Arc<str>> {
        self.view().map_or_else(Vec::new, |view| {
            let instances = self
                .admitted(&view)
                .filter(|one| !one.is_replica && !view.is_left_out(one));
            instances.map(|one| Arc::clone(&one.address)).collect()
        })
    }

    /// Like [`possible_masters`](Cluster::possible_masters), also if calls go only to replicas.
    pub(crate) fn masters_in_any_role(&self) -> Vec<Arc<str>> {
        self.view().map_or_else(Vec::new, |view| {
            let instances = view.snapshot.instances().iter().filter(|one| {
                self.filter.admits_in_any_role(one) && !one.is_replica && !view.is_left_out(one)
            });
            instances.map(|one| Arc::clone(&one.address)).collect()
        })
    }

    /// Returns the address of any instance of a replicaset that calls may go to, unless its master is known to have failed.
    pub(crate) fn usable_member(&self, replicaset: &str) -> Option<Arc<str>> {
        let view = self.view()?;
        let master = view.snapshot.master(replicaset);
        if master.is_some_and(|master| !master.is_online() || view.is_left_out(master)) {
            return None;
        }
        let mut instances = self.admitted(&view);
        let member = instances.find(|one| *one.replicaset == *replicaset && !view.is_left_out(one));
        member.map(|one| Arc::clone(&one.address))
    }

    /// Returns the addresses that a pool may have connections to.
    pub(crate) fn addresses(&self) -> Vec<Arc<str>> {
        self.view().map_or_else(Vec::new, |view| {
            let instances = self.admitted(&view);
            instances.map(|one| Arc::clone(&one.address)).collect()
        })
    }

    /// Chooses the instance for a call: the one that `preferred` returns if it is available, otherwise one that the
    /// strategy chooses. Returns `None` if none is left.
    pub(crate) fn choose(
        &self,
        target: &Target<'_>,
        preferred: impl for<'s> FnOnce(&'s Snapshot) -> Option<&'s Arc<Instance>>,
    ) -> Option<Arc<str>> {
        let view = self.view()?;
        if let Some(instance) = preferred(&view.snapshot)
            && self.filter.admits(instance)
            && !target.avoid.contains(&instance.address)
        {
            let address = Arc::clone(&instance.address);
            // One that is busy or has failed is not worth waiting for.
            let is_free = (target.load)(&address) < self.max_conns;
            if is_free && !(self.has_suspects() && view.is_left_out(instance)) {
                return Some(address);
            }
            let others = [target.avoid, &[address]].concat();
            if let Some(other) = self.choose_after_failures(&view, target, &others) {
                return Some(other);
            }
        }
        if target.avoid.is_empty() && !self.has_suspects() && !view.usual.is_empty() {
            return self.choose_usual(&view, target);
        }
        self.choose_after_failures(&view, target, target.avoid)
    }

    /// Returns the address of a replicaset's master, if calls may go to it.
    pub(crate) fn usable_master(&self, replicaset: &str) -> Option<Arc<str>> {
        let view = self.view()?;
        let master = view.snapshot.master(replicaset)?;
        let is_usable =
            master.is_online() && self.filter.admits(master) && !view.is_left_out(master);
        is_usable.then(|| Arc::clone(&master.address))
    }

    /// Chooses an instance while all of them are healthy.
    fn choose_usual(&self, view: &View, target: &Target<'_>) -> Option<Arc<str>> {
        let usual = &view.usual;
        let (first, _) = usual.first()?;
        if usual.len() == 1 {
            return Some(Arc::clone(&first.address));
        }
        let index = match self.strategy.choose_by_count(usual.len()) {
            Some(index) => index,
            None => {
                let now = system::now();
                let candidates = usual
                    .iter()
                    .map(|(instance, record)| self.candidate(instance, Some(record), target, now));
                let mut few = [Candidate::new(first); FEW];
                if let Some(few) = few.get_mut(..usual.len()) {
                    few.iter_mut()
                        .zip(candidates)
                        .for_each(|(place, one)| *place = one);
                    self.strategy.choose(few)
                } else {
                    self.strategy.choose(&candidates.collect::<Vec<_>>())
                }
            }
        };
        let (chosen, _) = usual.get(index).or(usual.first())?;
        Some(Arc::clone(&chosen.address))
    }

    /// Chooses an instance if some have failed, in this call or recently.
    fn choose_after_failures(
        &self,
        view: &View,
        target: &Target<'_>,
        avoid: &[Arc<str>],
    ) -> Option<Arc<str>> {
        let now = system::now();
        let is_left = |instance: &Instance| !avoid.contains(&instance.address);
        // No user's call is the probe: it would end late, or its outcome would be unknown.
        let does_well = |instance: &Instance| !view.is_left_out(instance);
        let usable = |instance: &Instance| is_left(instance) && does_well(instance);
        let mut chosen = self.filter.select(&view.snapshot, usable);
        chosen.retain(|instance| is_left(instance));
        let (left, avoided): (Vec<_>, Vec<_>) = self.admitted(view).partition(|one| is_left(one));
        if chosen.is_empty() {
            // These include instances outside of the preferred failure domain, and those whose breaker is open.
            chosen = left;
        }
        let is_full = |instance: &Instance| (target.load)(&instance.address) >= self.max_conns;
        if avoided.iter().any(|one| does_well(one) && is_full(one)) {
            // The healthy instance soon has a free connection, while one that is left out may hold up the call until
            // its deadline.
            chosen.retain(|one| does_well(one));
        }
        let candidates: Vec<_> = chosen
            .iter()
            .map(|instance| {
                let record = view.records.get(&instance.address);
                self.candidate(instance, record.map(|record| &**record), target, now)
            })
            .collect();
        let is_again = !target.avoid.is_empty();
        let chosen = choose(&*self.strategy, &candidates, is_again)?;
        Some(Arc::clone(&chosen.instance.address))
    }

    /// Returns an instance that is left out and whose pause is over, and takes its probe.
    pub(crate) fn probe(&self) -> Option<Arc<str>> {
        let view = self.view()?;
        let now = system::now();
        let due = |record: &Arc<Health>| record.is_left_out() && record.admits(now);
        self.admitted(&view)
            .find(|instance| view.records.get(&instance.address).is_some_and(due))
            .map(|instance| Arc::clone(&instance.address))
    }

    /// Reports whether calls may go to any instance besides `address` and those in `avoid`.
    pub(crate) fn has_others(&self, address: &str, avoid: &[Arc<str>]) -> bool {
        let is_other = |instance: &Arc<Instance>| {
            *instance.address != *address && !avoid.contains(&instance.address)
        };
        self.view()
            .is_some_and(|view| self.admitted(&view).any(is_other))
    }

    fn candidate<'i>(
        &self,
        instance: &'i Instance,
        record: Option<&Health>,
        target: &Target<'_>,
        now: Instant,
    ) -> Candidate<'i> {
        let mut candidate = Candidate::new(instance);
        candidate.in_use = (target.load)(&instance.address);
        candidate.max_conns = self.max_conns;
        candidate.latency = record.and_then(|record| record.latency(now));
        candidate
    }

    fn record(&self, address: &str) -> Arc<Health> {
        let mut records = self.records.lock();
        if let Some(record) = records.get(address) {
            return Arc::clone(record);
        }
        let record = Arc::<Health>::default();
        records.insert(address.into(), Arc::clone(&record));
        record
    }

    /// Reports whether a response may change the health of an instance.
    pub(crate) fn has_suspects(&self) -> bool {
        self.has_suspects.load(Ordering::Relaxed)
    }

    /// Reports whether calls avoid `address`.
    pub(crate) fn is_left_out(&self, address: &str) -> bool {
        let records = self.records.lock();
        records
            .get(address)
            .is_some_and(|record| record.is_left_out())
    }

    /// Returns the average response time of `address`, if it is measured.
    pub(crate) fn latency(&self, address: &str) -> Option<Duration> {
        let records = self.records.lock();
        records.get(address)?.latency(system::now())
    }

    /// Returns the number of instances, and the number of those that calls may go to.
    pub(crate) fn count(&self) -> (usize, usize) {
        let Some(view) = self.view() else {
            return (0, 0);
        };
        let usable = self.admitted(&view).filter(|one| !view.is_left_out(one));
        (view.snapshot.instances().len(), usable.count())
    }

    /// Records that a connection to `address` was opened, or that it responded.
    pub(crate) fn responded(&self, address: &str) {
        if !self.is_known() {
            return;
        }
        self.record(address).responded();
        if self.has_suspects() {
            self.update_suspects(&self.records.lock());
        }
    }

    fn update_suspects(&self, records: &HashMap<Arc<str>, Arc<Health>>) {
        let is_suspect = records.values().any(|record| record.is_suspect());
        self.has_suspects.store(is_suspect, Ordering::Relaxed);
    }

    /// Reports whether response times are needed. Called before each call.
    pub(crate) fn measures_latency(&self) -> bool {
        self.compares_latency || self.has_suspects()
    }

    /// Records how a call to `address` failed, and logs it if calls avoid the address from now on.
    pub(crate) fn report(&self, address: &str, error: &Error, logger: &Logger) {
        if !self.is_known() {
            return;
        }
        let is_left_out = match error.kind() {
            ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Protocol => {
                self.failed(address)
            }
            ErrorKind::Timeout => self.doubt(address, Health::timed_out),
            _ => {
                if error.sqlstate().is_some() && self.has_suspects() {
                    self.responded(address);
                }
                false
            }
        };
        if is_left_out {
            logger.info(format_args!(
                "{address} failed several times and is temporarily excluded"
            ));
        }
    }

    /// Records a response time of `address`.
    pub(crate) fn answered(&self, address: &str, time: Duration) {
        self.record(address).answered(time, system::now());
        if self.has_suspects() {
            self.responded(address);
        }
    }

    /// Records that no connection to `address` could be opened, or that one broke. Returns true if calls avoid the
    /// address from now on.
    pub(crate) fn failed(&self, address: &str) -> bool {
        self.doubt(address, Health::failed)
    }

    /// Keeps calls away from `address` until it responds to a probe.
    pub(crate) fn leave_out(&self, address: &str) {
        self.doubt(address, Health::lost);
    }

    fn doubt(&self, address: &str, learn: fn(&Health, Instant) -> bool) -> bool {
        let record = self.record(address);
        // Under the lock, so that a thread that has just checked all records does not clear the flag.
        let _records = self.records.lock();
        let has_opened = learn(&record, system::now());
        if record.is_suspect() {
            self.has_suspects.store(true, Ordering::Relaxed);
        }
        has_opened
    }

    /// Returns a snapshot of the given hosts, all online, for use in place of a topology.
    pub(crate) fn of_hosts(hosts: &[String]) -> Snapshot {
        let instances = hosts
            .iter()
            .map(|host| Instance::new(host, host, InstanceState::Online));
        Snapshot::new(instances.collect())
    }
}

#[cfg(test)]
mod tests;
