//! The replicasets whose new master the other instances may not know.
//!
//! The governor announces a new master by a new version of the tier's routes, but not in a synchronous tier (26.2,
//! `handle_sync_master_election_promote` in `governor/replication.rs`). Until the next version, the instances forward to the former
//! master, which refuses writes and answers queries from a copy that may lag. The new master runs its own statements itself.
//!
//! No table tells where the instances route to, and a pool sees a switch only afterwards. So the members of a tier's only replicaset
//! are never left to forward: the master takes no write once it is replaced, and so has all that the pool has written.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::picodata::gate::{ClusterGate, State, held, instance_of};
use crate::pool::driver::Session;
use crate::postgres::picodata::gate::Place;
use crate::postgres::picodata::needs::{Needs, Span};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;
use crate::topology::{Instance, RoleFilter, Snapshot};

const CURE: &str = "raise target_vshard_config_version in _pico_tier";

#[derive(Default)]
pub(super) struct Switches {
    /// The uuid of the last known master, by that of its replicaset.
    masters: HashMap<Arc<str>, Arc<str>>,
    /// For a user who may not read the masters: by the uuid of the replicaset, those of the instances that have shown to be none.
    replicas: HashMap<Arc<str>, HashSet<Arc<str>>>,
    /// For such a user: the replicasets whose master has shown itself, and whether that was since raft's log last grew.
    is_proven: HashMap<Arc<str>, bool>,
    /// By the name of the tier.
    is_synchronous: HashMap<Arc<str>, bool>,
    /// By the uuid of the replicaset: the routes at the first reading after its switch.
    unannounced: HashMap<Arc<str>, Option<Routes>>,
}

/// What changes with the routes of a tier.
#[derive(PartialEq)]
enum Routes {
    Version(i64),
    /// For a user who may not read the version. An instance that comes or goes raises it too.
    Members(Arc<Tier>),
}

impl Switches {
    fn begin(&mut self, tiers: &[Arc<Tier>], replicaset: &Arc<str>) -> bool {
        let mut tiers =
            (tiers.iter()).filter(|tier| self.is_synchronous.get(&tier.name) != Some(&false));
        let counts = tiers.any(|tier| tier.replicasets.iter().any(|one| one.uuid == *replicaset));
        if counts {
            self.unannounced.insert(Arc::clone(replicaset), None);
        }
        counts
    }

    fn end(&mut self, tier: &Tier) {
        for one in &tier.replicasets {
            self.unannounced.remove(&one.uuid);
        }
    }

    /// Has each master show itself again, since raft's log has grown, and forgets one that is offline and so cannot. Returns
    /// whether that is news.
    pub(super) fn doubt(&mut self, tiers: &[Arc<Tier>]) -> bool {
        let mut is_news = false;
        self.is_proven.retain(|replicaset, is_proven| {
            let master = self.masters.get(replicaset);
            let is_present = master.is_some_and(|master| tiers.iter().any(|tier| tier.has(master)));
            if master.is_some() && !is_present {
                self.masters.remove(replicaset);
                self.replicas.remove(replicaset);
            }
            is_news |= std::mem::take(is_proven) || !is_present;
            is_present
        });
        is_news
    }

    /// Returns the replicaset of a synchronous tier that has only one.
    fn sole<'t>(&self, tier: &'t Tier) -> Option<&'t Replicaset> {
        match &tier.replicasets[..] {
            [only] if self.is_synchronous.get(&tier.name) == Some(&true) => Some(only),
            _ => None,
        }
    }

    /// Returns the uuid of a replicaset's master, unless that is `own` and has to show it again.
    fn master_for(&self, replicaset: &str, own: &Arc<str>) -> Option<&Arc<str>> {
        let is_doubted = self.is_proven.get(replicaset) == Some(&false);
        (self.masters.get(replicaset)).filter(|master| *master != own || !is_doubted)
    }

    /// Records what `own` has shown to a user who may not read the masters. Returns whether it has been replaced.
    fn note_role(&mut self, replicaset: &Replicaset, own: &Arc<str>, is_master: bool) -> bool {
        let uuid = &replicaset.uuid;
        let replicas = self.replicas.entry(Arc::clone(uuid)).or_default();
        if is_master {
            replicas.clear();
            self.masters.insert(Arc::clone(uuid), Arc::clone(own));
            self.is_proven.insert(Arc::clone(uuid), true);
            return false;
        }
        let is_replaced = self.masters.get(uuid) == Some(own);
        if is_replaced {
            self.masters.remove(uuid);
        }
        // Another switch has outdated them.
        if is_replaced
            || (replicaset.present.iter()).all(|one| one == own || replicas.contains(one))
        {
            replicas.clear();
        }
        replicas.insert(Arc::clone(own));
        is_replaced
    }
}

impl ClusterGate {
    /// Reports whether the instance of a session may forward a statement on a tier to a former master.
    pub(super) fn is_misled(&self, tier: &Tier, session: &mut PostgresSession) -> bool {
        let (own, is_chosen) = (instance_of(session), self.is_chosen(session));
        let switches = &self.state.lock().switches;
        let sole = (switches.sole(tier)).filter(|only| is_chosen && only.has(&own));
        let switched =
            (tier.replicasets.iter()).filter(|one| switches.unannounced.contains_key(&one.uuid));
        (switched.chain(sole)).any(|one| switches.master_for(&one.uuid, &own) != Some(&own))
    }

    /// Reports whether the pool has chosen the instance of a session, and could choose its master in its place. Behind a load
    /// balancer, an address does not choose the instance.
    fn is_chosen(&self, session: &mut PostgresSession) -> bool {
        let listed = session.node().and_then(|address| self.cluster.at(address));
        self.filter.role != RoleFilter::Replica
            && listed.is_some_and(|one| one.uuid == instance_of(session))
    }

    /// Returns the master to which the gate would send each statement on a sharded table anyway. Never blocks.
    #[inline]
    pub(in crate::picodata) fn sole_master<'s>(
        &self,
        snapshot: &'s Snapshot,
    ) -> Option<&'s Arc<Instance>> {
        if !self.has_synchronous.load(Ordering::Relaxed) {
            return None;
        }
        let mut admitted = (snapshot.instances().iter()).filter(|one| self.filter.admits(one));
        let State {
            tiers, switches, ..
        } = &*self.state.lock();
        let only = (tiers.iter().filter_map(|tier| switches.sole(tier)))
            .find(|only| admitted.clone().all(|one| one.replicaset == only.uuid))?;
        let master = switches.masters.get(&only.uuid)?;
        admitted.find(|one| one.uuid == *master)
    }

    /// Compares the masters that the cluster lists with those of the last reading.
    pub(in crate::picodata) fn note_masters(&self) {
        let (instances, state) = (self.cluster.snapshot(), &mut *self.state.lock());
        for master in instances.iter().filter(|one| one.is_master) {
            let masters = &mut state.switches.masters;
            let former = masters.insert(Arc::clone(&master.replicaset), Arc::clone(&master.uuid));
            if former.is_some_and(|former| former != master.uuid)
                && state.switches.begin(&state.tiers, &master.replicaset)
            {
                self.withdraw_passes();
            }
        }
    }

    /// Records that a replica has refused a write which was sent to the instance `own`. `text` names its replicaset.
    pub(super) fn note_former_master(&self, text: &str, own: &Arc<str>) {
        let instances = self.cluster.snapshot();
        let State {
            tiers, switches, ..
        } = &mut *self.state.lock();
        let named = (instances.iter())
            .find(|one| !one.replicaset.is_empty() && text.contains(&*one.replicaset));
        let Some(member) = named.filter(|one| switches.begin(tiers, &one.replicaset)) else {
            return;
        };
        self.withdraw_passes();
        if member.role().is_some() {
            return;
        }
        // A master forwards a write only if that concerns several replicasets.
        let was_master = switches.masters.get(&member.replicaset) == Some(own);
        for tier in tiers
            .iter()
            .filter(|tier| was_master || tier.replicasets.len() == 1)
        {
            let its =
                (tier.replicasets.iter()).find(|one| one.uuid == member.replicaset && one.has(own));
            if let Some(replicaset) = its {
                switches.note_role(replicaset, own, false);
            }
        }
    }

    /// Records what an instance has told of its tier. The mode is fixed, but shows only once a master has been elected.
    pub(in crate::picodata) fn note_mode(&self, name: &Arc<str>, is_synchronous: bool) {
        let state = &mut *self.state.lock();
        let known = (state.switches.is_synchronous.entry(Arc::clone(name))).or_default();
        if is_synchronous && !std::mem::replace(known, true) {
            self.has_synchronous.store(true, Ordering::Relaxed);
            self.withdraw_passes();
        }
        if !*known && let Some(tier) = state.tiers.iter().find(|tier| tier.name == *name) {
            state.switches.end(tier);
        }
    }

    /// Forgets the switches of a tier that does not look synchronous now. After its next one, it is asked again.
    pub(in crate::picodata) fn end_switches(&self, name: &str) {
        let State {
            tiers, switches, ..
        } = &mut *self.state.lock();
        tiers
            .iter()
            .filter(|tier| *tier.name == *name)
            .for_each(|tier| switches.end(tier));
    }

    /// Returns the tiers with a switch, each with the uuid of a replicaset to ask for its mode, if that is not known.
    pub(in crate::picodata) fn switched(&self) -> Vec<(Arc<str>, Option<Arc<str>>)> {
        let state = self.state.lock();
        let Switches {
            is_synchronous,
            unannounced,
            ..
        } = &state.switches;
        let of = |tier: &Arc<Tier>| {
            let switched =
                (tier.replicasets.iter()).find(|one| unannounced.contains_key(&one.uuid))?;
            let is_unknown = !is_synchronous.contains_key(&tier.name);
            Some((
                Arc::clone(&tier.name),
                is_unknown.then(|| Arc::clone(&switched.uuid)),
            ))
        };
        state.tiers.iter().filter_map(of).collect()
    }

    /// Records the version of a tier's routes that all instances have, or that the user may not read it.
    pub(in crate::picodata) fn note_routes(&self, name: &str, version: Option<i64>) {
        let state = &mut *self.state.lock();
        let Some(tier) = state.tiers.iter().find(|tier| *tier.name == *name) else {
            return;
        };
        let now = || version.map_or_else(|| Routes::Members(Arc::clone(tier)), Routes::Version);
        let unannounced = &mut state.switches.unannounced;
        for one in &tier.replicasets {
            if (unannounced.get_mut(&one.uuid))
                .is_some_and(|then| *then.get_or_insert_with(now) != now())
            {
                unannounced.remove(&one.uuid);
                self.withdraw_passes();
            }
        }
    }

    /// Returns where a statement is to run whose buckets are all in one replicaset.
    pub(super) fn place_for(
        &self,
        (tier, replicaset): (&Tier, &Replicaset),
        (run, needs): (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Place> {
        let (own, is_chosen) = (instance_of(session), self.is_chosen(session));
        let is_open = {
            let switches = &self.state.lock().switches;
            let is_sole = is_chosen && replicaset.has(&own) && switches.sole(tier).is_some();
            if !is_sole && !switches.unannounced.contains_key(&replicaset.uuid) {
                return Ok(Place::Any);
            }
            switches.master_for(&replicaset.uuid, &own).is_none()
        };
        // Without the right to read the masters, only a statement with a key finds out.
        if is_open && replicaset.has(&own) && matches!(needs.span, Span::Keys(_)) {
            let is_master = self.is_master(replicaset, run, session, call)?;
            let State {
                tiers, switches, ..
            } = &mut *self.state.lock();
            if switches.note_role(replicaset, &own, is_master)
                && switches.begin(tiers, &replicaset.uuid)
            {
                self.withdraw_passes();
            }
        }
        let (master, replicas, has_switched) = {
            let switches = &self.state.lock().switches;
            (
                switches.masters.get(&replicaset.uuid).cloned(),
                (switches.replicas.get(&replicaset.uuid).cloned()).unwrap_or_default(),
                switches.unannounced.contains_key(&replicaset.uuid),
            )
        };
        let may_be_master = |uuid: &Arc<str>| match &master {
            Some(master) => uuid == master,
            None => replicaset.has(uuid) && !replicas.contains(uuid),
        };
        if may_be_master(&own) {
            return Ok(if master.is_some() {
                Place::Here
            } else {
                Place::Any
            });
        }
        let to = self.masters_of(|one| may_be_master(&one.uuid));
        let name = &replicaset.name;
        let state =
            format!("the other instances may not know the new master of the replicaset {name}");
        let is_permitted =
            |one: &Arc<Instance>| may_be_master(&one.uuid) && self.filter.admits_tier_of(one);
        if is_chosen
            && (!to.is_empty() || has_switched && self.cluster.snapshot().iter().any(is_permitted))
        {
            let reason = format!("{state}, and the pool gets no connection to it; {CURE}");
            let is_brief = !to.is_empty();
            return Ok(Place::Elsewhere(held(reason, to, is_brief)));
        }
        if has_switched && self.state.lock().explained.insert(state.clone()) {
            (self.logger).warn_anyway(&format!(
                "{state}, and the pool cannot choose it, so queries may be stale; {CURE}"
            ));
        }
        Ok(Place::Any)
    }
}
