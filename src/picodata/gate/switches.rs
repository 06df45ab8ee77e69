//! The replicasets whose new master the other instances may not know.
//!
//! The governor announces a new master by a new version of the tier's routes, but not in a synchronous tier (26.2,
//! `handle_sync_master_election_promote` in `governor/replication.rs`). Until the next version, the instances forward to the former
//! master, which refuses writes and answers queries from a copy that may lag. The new master runs its own statements itself.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::picodata::gate::{ClusterGate, State, held, instance_of};
use crate::pool::driver::Session;
use crate::postgres::picodata::gate::Place;
use crate::postgres::picodata::needs::{Needs, Span};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;

const CURE: &str = "raise target_vshard_config_version in _pico_tier";

#[derive(Default)]
pub(super) struct Switches {
    /// The uuid of the last known master, by that of its replicaset.
    masters: HashMap<Arc<str>, Arc<str>>,
    /// For a user who may not read the masters: by the uuid of the replicaset, those of the instances that have shown to be none.
    replicas: HashMap<Arc<str>, HashSet<Arc<str>>>,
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

    /// Reports whether `own` may forward a statement on a tier to a former master.
    pub(super) fn mislead(&self, tier: &Tier, own: &Arc<str>) -> bool {
        let mut switched =
            (tier.replicasets.iter()).filter(|one| self.unannounced.contains_key(&one.uuid));
        switched.any(|one| self.masters.get(&one.uuid) != Some(own))
    }
}

impl ClusterGate {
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
        let replicas = (switches.replicas.entry(Arc::clone(&member.replicaset))).or_default();
        if switches.masters.get(&member.replicaset) == Some(own) {
            switches.masters.remove(&member.replicaset);
            replicas.clear();
        }
        // A master forwards a write only if that concerns several replicasets.
        if let Some([only]) =
            (tiers.iter().find(|tier| tier.has(own))).map(|tier| &tier.replicasets[..])
            && only.uuid == member.replicaset
        {
            replicas.insert(Arc::clone(own));
        }
        // Another switch has outdated them.
        let mut members = instances
            .iter()
            .filter(|one| one.replicaset == member.replicaset);
        if members.all(|one| replicas.contains(&one.uuid) || !one.is_online()) {
            replicas.retain(|one| one == own);
        }
    }

    /// Records what an instance has told of its tier. The mode is fixed, but shows only once a master has been elected.
    pub(in crate::picodata) fn note_mode(&self, name: &Arc<str>, is_synchronous: bool) {
        let state = &mut *self.state.lock();
        let known = (state.switches.is_synchronous.entry(Arc::clone(name))).or_default();
        *known |= is_synchronous;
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
        replicaset: &Replicaset,
        (run, needs): (&Run<'_>, &Needs),
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<Place> {
        let own = instance_of(session);
        let master = {
            let switches = &self.state.lock().switches;
            if !switches.unannounced.contains_key(&replicaset.uuid) {
                return Ok(Place::Any);
            }
            switches.masters.get(&replicaset.uuid).cloned()
        };
        let is_master = match &master {
            Some(master) => Some(*master == own),
            // Without the right to read the masters, only a statement with a key finds out.
            None if matches!(needs.span, Span::Keys(_)) => {
                Some(self.is_master(replicaset, run, session, call)?)
            }
            None => None,
        };
        let replicas = {
            let switches = &mut self.state.lock().switches;
            if is_master == Some(true) {
                (switches.masters.entry(Arc::clone(&replicaset.uuid))).or_insert(own);
                return Ok(Place::Here);
            }
            let replicas = (switches.replicas.entry(Arc::clone(&replicaset.uuid))).or_default();
            replicas.extend(is_master.map(|_| Arc::clone(&own)));
            replicas.clone()
        };
        if replicaset.has(&own) && !replicas.contains(&own) {
            return Ok(Place::Any);
        }
        let to = self.masters_of(|one| match &master {
            Some(master) => one.uuid == *master,
            None => replicaset.has(&one.uuid) && !replicas.contains(&one.uuid),
        });
        let name = &replicaset.name;
        let state =
            format!("the other instances may not know the new master of the replicaset {name}");
        // Behind a load balancer, an address does not choose the instance.
        let is_direct = (session.node().and_then(|address| self.cluster.at(address)))
            .is_some_and(|one| one.uuid == own);
        if is_direct && !to.is_empty() {
            let reason = format!("{state}, and the pool gets no connection to it; {CURE}");
            return Ok(Place::Elsewhere(held(reason, to, true)));
        }
        if self.state.lock().explained.insert(state.clone()) {
            (self.logger).warn(format_args!(
                "{state}, and the pool does not reach it, so queries may be stale; {CURE}"
            ));
        }
        Ok(Place::Any)
    }
}
