//! How many buckets each replicaset is to have, by the cluster's tables.
//!
//! The governor gives a replicaset its weight before its last instance is online, and takes it away once that one is to be
//! expelled (`governor/plan.rs`). The rebalancer then moves buckets until their numbers follow the weights.

use std::collections::BTreeMap;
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
const MEMBERS: &str =
    "SELECT replicaset_uuid, tier, current_state, target_state FROM _pico_instance";
const WEIGHTS: &str = "SELECT r.uuid, r.weight FROM _pico_replicaset AS r";

/// The replicasets of a tier, by uuid.
pub(super) type Replicasets = BTreeMap<Arc<str>, Replicaset>;

#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(super) struct Replicaset {
    /// `None` if the user may not read it.
    pub(super) weight: Option<f64>,
    /// Whether one of its instances has never been online.
    pub(super) is_joining: bool,
    /// Whether one of its instances is not being expelled.
    pub(super) stays: bool,
}

/// The replicasets of each tier.
#[derive(Default)]
pub(in crate::picodata) struct Plan(BTreeMap<Arc<str>, Replicasets>);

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
        let (mut plan, mut rows) = (Plan::default(), 0..MAX_INSTANCES);
        rights.read(session, MEMBERS, call, |row| {
            rows.next().and_then(|_| plan.add(row));
        })?;
        rights.read(session, WEIGHTS, call, |row| {
            plan.weigh(row);
        })?;
        Ok(plan)
    }

    fn add(&mut self, row: &[ValueRef<'_>]) -> Option<()> {
        let [replicaset, tier, current, target] = row else {
            return None;
        };
        if decode_state(current)? != InstanceState::Expelled {
            let tier = self.0.entry(text(tier)?.into()).or_default();
            let replicaset = tier.entry(uuid(replicaset)?).or_default();
            let stays = decode_state(target) != Some(InstanceState::Expelled);
            let state: Json = serde_json::from_str(&text(current)?).unwrap_or_default();
            replicaset.stays |= stays;
            replicaset.is_joining |= stays && state[0] == "Offline" && state[1] == 0;
        }
        Some(())
    }

    fn weigh(&mut self, row: &[ValueRef<'_>]) -> Option<()> {
        let (id, weight) = match row {
            [id, ValueRef::Float(weight)] => (uuid(id)?, *weight),
            [id, ValueRef::Int(weight)] => (uuid(id)?, *weight as f64),
            _ => return None,
        };
        self.0
            .values_mut()
            .find_map(|tier| tier.get_mut(&id))?
            .weight = Some(weight);
        Some(())
    }

    pub(in crate::picodata) fn tiers(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.keys()
    }

    pub(super) fn of(&self, tier: &str) -> Replicasets {
        self.0.get(tier).cloned().unwrap_or_default()
    }
}
