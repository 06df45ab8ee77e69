//! The instances that the cluster lists as online, although they may be gone. It takes 30 s to find that out.
//!
//! That the pool cannot reach an instance proves nothing: the fault may be in a tunnel or a firewall. And no instance can be asked
//! about another: `pico_instance_health_status` with another's uuid crashes 26.2 if the topology changes meanwhile. So the pool lets
//! one statement be forwarded, as a *trial*, and holds the others back until that has succeeded.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::net::deadline::Deadline;
use crate::picodata::gate::ClusterGate;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::system;
use crate::topology::Instance;

/// The time in which the pool checks on an instance, and makes a trial.
pub(in crate::picodata) const CHECK_TIME: Duration = Duration::from_secs(2);
/// The pause after a trial that has got no answer. Each keeps a slot of its instance.
const TRIAL_PAUSE: Duration = Duration::from_secs(10);

struct Suspect {
    since: Instant,
    /// Whether its machine has refused a connection.
    is_refusing: bool,
    /// Whether a trial has succeeded, and whether no call has hung since.
    was_cleared: bool,
    is_cleared: bool,
}

#[derive(Default)]
pub(super) struct Losses {
    /// By uuid.
    suspects: HashMap<Arc<str>, Suspect>,
    /// By the name of the tier.
    next_trials: HashMap<Arc<str>, Deadline>,
}

impl Losses {
    pub(super) fn retain(&mut self, is_present: impl Fn(&str) -> bool) {
        self.suspects.retain(|uuid, _| is_present(uuid));
        self.next_trials.clear();
    }

    /// Returns the suspects of a tier that are not cleared and may be masters, each with its replicaset.
    fn of<'l, 't>(
        &'l self,
        tier: &'t Tier,
        instances: &'l [Arc<Instance>],
    ) -> impl Iterator<Item = (&'t Replicaset, &'l Arc<str>, &'l Suspect)> {
        self.suspects.iter().filter_map(move |(uuid, suspect)| {
            let is_replica = instances
                .iter()
                .any(|one| one.uuid == *uuid && one.is_replica);
            let replicaset = tier.replicasets.iter().find(|one| one.has(uuid))?;
            (!suspect.is_cleared && !is_replica).then_some((replicaset, uuid, suspect))
        })
    }
}

impl ClusterGate {
    /// Returns a replicaset whose master may be lost, and whether the pool is still checking on that. `own` has just answered.
    pub(super) fn lost_in(&self, tier: &Tier, own: &str) -> Option<(Replicaset, bool)> {
        let (instances, state) = (self.cluster.snapshot(), self.state.lock());
        let others = state
            .losses
            .of(tier, &instances)
            .filter(|(_, uuid, _)| ***uuid != *own);
        let (replicaset, _, suspect) = others.min_by_key(|(.., suspect)| suspect.since)?;
        Some((
            replicaset.clone(),
            system::elapsed(suspect.since) < CHECK_TIME,
        ))
    }

    /// Reports whether the next statement that is forwarded in a tier may be its trial, and counts that as begun.
    pub(super) fn begin_trial(&self, tier: &Arc<str>) -> bool {
        let trials = &mut self.state.lock().losses.next_trials;
        let is_due = trials.get(tier).is_none_or(|next| next.has_passed());
        if is_due {
            trials.insert(Arc::clone(tier), Deadline::after(TRIAL_PAUSE));
        }
        is_due
    }

    /// Records that a trial was answered. An error proves nothing, since it may have come before the statement was forwarded.
    pub(super) fn note_trial(&self, name: &Arc<str>, has_succeeded: bool) {
        let (tiers, losses) = (self.tiers(Some(name)), &mut self.state.lock().losses);
        losses.next_trials.remove(name);
        for (uuid, suspect) in &mut losses.suspects {
            suspect.is_cleared |= has_succeeded && tiers.iter().any(|tier| tier.has(uuid));
            suspect.was_cleared |= suspect.is_cleared;
        }
    }

    /// Returns how long the pool has known of a master whose port is closed. What was forwarded before may be waiting for it.
    pub(in crate::picodata) fn refused_for(&self) -> Option<Duration> {
        let (instances, state) = (self.cluster.snapshot(), self.state.lock());
        let suspects = state
            .tiers
            .iter()
            .flat_map(|tier| state.losses.of(tier, &instances));
        // After a trial has succeeded, a call that waits may only be slow.
        let refusing = suspects.filter(|(.., suspect)| suspect.is_refusing && !suspect.was_cleared);
        refusing
            .map(|(.., suspect)| system::elapsed(suspect.since))
            .min()
    }

    /// Records that the pool has failed to reach an instance. Under load, every connection would be waiting for a lost master within
    /// milliseconds, so this takes effect before the pool has checked on it. Never blocks.
    pub(in crate::picodata) fn suspect(&self, uuid: &Arc<str>) {
        let mut state = self.state.lock();
        let is_present = state.tiers.iter().any(|tier| tier.has(uuid));
        if is_present && !state.losses.suspects.contains_key(uuid) {
            let suspect = Suspect {
                since: system::now(),
                is_refusing: false,
                was_cleared: false,
                is_cleared: false,
            };
            state.losses.suspects.insert(Arc::clone(uuid), suspect);
            self.withdraw_passes();
        }
    }

    /// Records that a call has waited in vain, so that an earlier trial no longer counts. Never blocks.
    pub(in crate::picodata) fn note_hang(&self) {
        for suspect in self.state.lock().losses.suspects.values_mut() {
            if std::mem::take(&mut suspect.is_cleared) {
                suspect.since = system::now();
                self.withdraw_passes();
            }
        }
    }

    /// Returns the uuids of the suspects.
    pub(in crate::picodata) fn suspects(&self) -> Vec<Arc<str>> {
        self.state.lock().losses.suspects.keys().cloned().collect()
    }

    pub(in crate::picodata) fn note_refusal(&self, uuid: &str) {
        if let Some(suspect) = self.state.lock().losses.suspects.get_mut(uuid) {
            suspect.is_refusing = true;
        }
    }

    /// Records that a suspect has answered the pool.
    pub(in crate::picodata) fn acquit(&self, uuid: &str) {
        let losses = &mut self.state.lock().losses;
        losses.suspects.remove(uuid);
        if losses.suspects.is_empty() {
            losses.next_trials.clear();
        }
    }
}

pub(super) fn reason(replicaset: &str) -> String {
    format!(
        "the master of the replicaset {replicaset} does not respond. Until it is back or replaced, only a statement on the keys of \
         one other replicaset can run, on the master of that"
    )
}
