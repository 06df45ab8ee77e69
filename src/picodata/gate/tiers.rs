//! The replicasets of a tier, with what decides their shares of the buckets and which of their instances are online.

use std::sync::Arc;

use crate::picodata::sharding::{Plan, Share};

#[derive(Debug, PartialEq)]
pub(super) struct Tier {
    pub(super) name: Arc<str>,
    /// Ordered by uuid.
    pub(super) replicasets: Vec<Replicaset>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Replicaset {
    pub(super) uuid: Arc<str>,
    pub(super) name: Arc<str>,
    pub(super) share: Share,
    /// The number of its instances, and the uuids of those that the others route to.
    pub(super) size: usize,
    pub(super) present: Vec<Arc<str>>,
}

impl Replicaset {
    pub(super) fn has(&self, instance: &str) -> bool {
        self.present.iter().any(|uuid| **uuid == *instance)
    }
}

impl Tier {
    pub(super) fn all_of(plan: &Plan) -> Vec<Arc<Tier>> {
        let tier = |name: &Arc<str>| {
            let replicasets = plan.of(name).into_iter().filter_map(|(uuid, share)| {
                let members = plan.members(&uuid)?;
                Some(Replicaset {
                    uuid,
                    name: Arc::clone(&members.name),
                    share,
                    size: members.count,
                    present: members.present.iter().cloned().collect(),
                })
            });
            Arc::new(Tier {
                name: Arc::clone(name),
                replicasets: replicasets.collect(),
            })
        };
        plan.tiers().map(tier).collect()
    }

    pub(super) fn has(&self, instance: &str) -> bool {
        self.replicasets.iter().any(|one| one.has(instance))
    }

    pub(super) fn offline(&self) -> impl Iterator<Item = &Replicaset> {
        self.replicasets.iter().filter(|one| one.present.is_empty())
    }

    /// Reports whether the stop of one instance other than `own` would take a replicaset offline.
    pub(super) fn hangs_on_another(&self, own: &str) -> bool {
        (self.replicasets.iter()).any(|one| one.present.len() == 1 && !one.has(own))
    }

    /// Reports whether the rebalancer has the same goal in both.
    pub(super) fn has_shares_of(&self, other: &Tier) -> bool {
        let goal = |one: &Replicaset| (Arc::clone(&one.uuid), one.share, one.size);
        (self.replicasets.iter().map(goal)).eq(other.replicasets.iter().map(goal))
    }
}
