//! The replicasets whose new master the other instances may not know.
//!
//! The governor announces a new master by a new version of the tier's routes, but not in a synchronous tier (26.2,
//! `handle_sync_master_election_promote` in `governor/replication.rs`). Until the next version, the instances forward to the former
//! master, which refuses writes and answers queries from a copy that may lag. The new master runs its own statements itself.

use std::collections::HashMap;
use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::picodata::gate::{ClusterGate, held, instance_of};
use crate::postgres::picodata::gate::Place;
use crate::postgres::picodata::needs::{Needs, Span};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::Run;

#[derive(Default)]
pub(super) struct Switches {
    /// The uuid of the last known master, by that of its replicaset.
    masters: HashMap<Arc<str>, Arc<str>>,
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

    /// Records that a replica has refused a write. `text` names its replicaset.
    pub(super) fn note_former_master(&self, text: &str) {
        let (instances, state) = (self.cluster.snapshot(), &mut *self.state.lock());
        let named = (instances.iter())
            .filter(|one| !one.replicaset.is_empty() && text.contains(&*one.replicaset));
        for one in named {
            if state.switches.begin(&state.tiers, &one.replicaset) {
                if one.role().is_none() {
                    state.switches.masters.remove(&one.replicaset);
                }
                self.withdraw_passes();
            }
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
        let to = match master {
            Some(master) if master == own => return Ok(Place::Here),
            Some(master) => self.masters_of(|one| one.uuid == master),
            // Without the right to read the masters, only a statement with a key finds out.
            None if !matches!(needs.span, Span::Keys(_)) => Vec::new(),
            None if self.is_master(replicaset, run, session, call)? => {
                let masters = &mut self.state.lock().switches.masters;
                masters.insert(Arc::clone(&replicaset.uuid), own);
                return Ok(Place::Here);
            }
            None => self.masters_of(|one| replicaset.has(&one.uuid) && one.uuid != own),
        };
        let reason = format!(
            "the replicaset {} has a new master, which the other instances do not know, and which the pool cannot reach; \
             raise target_vshard_config_version in _pico_tier",
            replicaset.name
        );
        // A pool that is kept from the master has only the other instances.
        Ok(match to.is_empty() {
            true => Place::Any,
            false => Place::Elsewhere(held(reason, to, true)),
        })
    }
}
