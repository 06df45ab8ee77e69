//! How many buckets each replicaset is to have, by the cluster's tables.
//!
//! The governor gives a replicaset its weight before its last instance is online, and takes it away once that one is to be
//! expelled (`governor/plan.rs`). The rebalancer then moves buckets until their numbers follow the weights.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value as Json;

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::discovery::{MAX_INSTANCES, decode_state, text, uuid};
use crate::picodata::rights::Rights;
use crate::pool::driver::Session;
use crate::topology::InstanceState;
use crate::value::ValueRef;

/// Also the instances that do not speak PostgreSQL's protocol.
const MEMBERS: &str = "SELECT i.replicaset_uuid, i.tier, i.current_state, i.target_state, i.uuid, i.replicaset_name FROM _pico_instance AS i";
const WEIGHTS: &str = "SELECT r.uuid, r.weight FROM _pico_replicaset AS r";
/// The deviation from its share that the rebalancer tolerates in a replicaset (vshard's `rebalancer_disbalance_threshold`).
const TOLERANCE: f64 = 0.01;

/// The replicasets of a tier, by uuid.
pub(in crate::picodata) type Replicasets = BTreeMap<Arc<str>, Share>;

/// What decides how many buckets a replicaset is to have.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(in crate::picodata) struct Share {
    /// `None` if the user may not read it.
    pub(in crate::picodata) weight: Option<f64>,
    /// Whether one of its instances has never been online.
    pub(in crate::picodata) is_joining: bool,
    /// Whether one of its instances is not being expelled.
    pub(in crate::picodata) stays: bool,
}

/// The instances of a replicaset that are not expelled.
#[derive(Default)]
pub(in crate::picodata) struct Members {
    /// The name of the replicaset.
    pub(in crate::picodata) name: Arc<str>,
    pub(in crate::picodata) count: usize,
    /// The uuids of those that the others route to. One that comes back is online only after all of them know it again.
    pub(in crate::picodata) present: BTreeSet<Arc<str>>,
}

/// The replicasets of each tier.
#[derive(Default)]
pub(in crate::picodata) struct Plan {
    tiers: BTreeMap<Arc<str>, Replicasets>,
    /// By the uuid of the replicaset.
    members: BTreeMap<Arc<str>, Members>,
}

/// Reports whether the rebalancer leaves a replicaset alone that has `share` buckets, and should have `due`.
pub(in crate::picodata) fn is_tolerated(share: u64, due: f64) -> bool {
    (due.floor() * (1.0 - TOLERANCE)..=due.ceil() * (1.0 + TOLERANCE)).contains(&(share as f64))
}

impl Plan {
    /// Reads it. It is empty if the server refuses.
    ///
    /// # Errors
    ///
    /// The error that broke the connection.
    pub(in crate::picodata) fn read(
        session: &mut dyn Session,
        rights: &Rights,
        call: &Call<'_>,
    ) -> Result<Plan> {
        let mut plan = Plan::read_members(session, rights, call)?;
        rights.read(session, WEIGHTS, call, |row| {
            plan.weigh(row);
        })?;
        Ok(plan)
    }

    /// Like [`read`](Plan::read), without the weights.
    pub(in crate::picodata) fn read_members(
        session: &mut dyn Session,
        rights: &Rights,
        call: &Call<'_>,
    ) -> Result<Plan> {
        let (mut plan, mut rows) = (Plan::default(), 0..MAX_INSTANCES);
        rights.read(session, MEMBERS, call, |row| {
            rows.next().and_then(|_| plan.add(row));
        })?;
        Ok(plan)
    }

    fn add(&mut self, row: &[ValueRef<'_>]) -> Option<()> {
        let [replicaset, tier, current, target, instance, name] = row else {
            return None;
        };
        let (state, target) = (decode_state(current)?, decode_state(target));
        if state != InstanceState::Expelled {
            let (replicaset, instance) = (uuid(replicaset)?, uuid(instance)?);
            let tier = self.tiers.entry(text(tier)?.into()).or_default();
            let share = tier.entry(Arc::clone(&replicaset)).or_default();
            let stays = target != Some(InstanceState::Expelled);
            let told: Json = serde_json::from_str(&text(current)?).unwrap_or_default();
            let is_joining = stays && told[0] == "Offline" && told[1] == 0;
            share.stays |= stays;
            share.is_joining |= is_joining;
            let members = self.members.entry(replicaset).or_default();
            members.name = text(name).unwrap_or_default().into();
            members.count += 1;
            // As `may_respond` in `instance.rs`.
            if (state == InstanceState::Online || is_joining)
                && target != Some(InstanceState::Offline)
            {
                members.present.insert(instance);
            }
        }
        Some(())
    }

    fn weigh(&mut self, row: &[ValueRef<'_>]) -> Option<()> {
        let (id, weight) = match row {
            [id, ValueRef::Float(weight)] => (uuid(id)?, *weight),
            [id, ValueRef::Int(weight)] => (uuid(id)?, *weight as f64),
            _ => return None,
        };
        self.tiers
            .values_mut()
            .find_map(|tier| tier.get_mut(&id))?
            .weight = Some(weight);
        Some(())
    }

    pub(in crate::picodata) fn tiers(&self) -> impl Iterator<Item = &Arc<str>> {
        self.tiers.keys()
    }

    pub(in crate::picodata) fn members(&self, replicaset: &str) -> Option<&Members> {
        self.members.get(replicaset)
    }

    pub(in crate::picodata) fn of(&self, tier: &str) -> Replicasets {
        self.tiers.get(tier).cloned().unwrap_or_default()
    }
}
