//! Finds out what the [gate](crate::picodata::gate) needs: the replicasets, whether a suspect answers, the buckets that the
//! masters have, and whether a new master has been announced.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::{Error, ErrorKind};
use crate::net::call::Call;
use crate::picodata::discovery::text;
use crate::picodata::sharding::Plan;
use crate::picodata::status::Status;
use crate::picodata::watch::{Memory, Watch};
use crate::pool::driver::Session;
use crate::postgres::liveness::is_silence;
use crate::system;
use crate::topology::Instance;
use crate::value::ValueRef;

/// The version of each tier's routes that all instances have.
const ROUTES: &str = "SELECT name, current_vshard_config_version FROM _pico_tier";

impl Watch {
    /// Reads the replicasets, unless raft's log shows that they are the same. `status` is that of the source, whose uuid is `own`.
    pub(super) fn read_plan(
        &self,
        (source, own): (&Arc<str>, Option<Arc<str>>),
        status: Status,
        memory: &mut Memory,
        call: &Call<'_>,
    ) {
        let mut plan = None;
        if status.applied.is_none() || status.applied != memory.planned {
            // An error is logged, and the next reading tries again.
            let read = self.ask(source, "the replicasets", call, |visit, call| {
                Plan::read(&mut visit.session, self.rights_at(source), call)
            });
            plan = read.ok();
            memory.planned = status.applied.filter(|_| plan.is_some());
        }
        let instance = own.as_ref().and_then(|uuid| self.members.instance(uuid));
        if let Some((instance, is_synchronous)) = instance.zip(status.is_synchronous) {
            self.gate.note_mode(&instance.tier, is_synchronous);
        }
        let now = own.zip(status.stored);
        let before = std::mem::replace(&mut memory.stored, now.clone());
        let has_stirred = (before.zip(now)).is_some_and(|(was, is)| was.0 == is.0 && was.1 != is.1);
        self.gate.learn(plan.as_ref(), has_stirred);
    }

    /// Asks each suspect for a sign of life. One that gives none is left to the pool's probes, until it answers those.
    pub(super) fn check_suspects(&self, call: &Call<'_>) {
        let (mut instances, used) = (self.cluster.snapshot(), self.cluster.addresses());
        instances.retain(|one| used.contains(&one.address) && !one.is_avoided);
        let left_out = instances
            .iter()
            .filter(|one| self.cluster.is_left_out(&one.address));
        left_out.for_each(|one| self.gate.suspect(&one.uuid));
        for uuid in self.gate.suspects() {
            let Some(one) = instances.iter().find(|one| one.uuid == uuid) else {
                self.gate.acquit(&uuid);
                continue;
            };
            if self.cluster.is_left_out(&one.address) {
                continue;
            }
            let asked = self.ask(&one.address, "a sign of life", call, |visit, call| {
                visit.session.ping(call)
            });
            match asked {
                Err(error) if call.check().is_err() || error.is_local() => return,
                // A session that was kept may have ended with an earlier process. The next reading opens another.
                Err(error) if error.kind() == ErrorKind::Disconnected => {}
                Err(error) if matches!(error.kind(), ErrorKind::Connect | ErrorKind::Timeout) => {
                    self.note_failure(&one.address, &error);
                    self.cluster.leave_out(&one.address);
                }
                _ => self.gate.acquit(&uuid),
            }
        }
    }

    /// Tells the gate that a connection to an address has failed. Never blocks.
    pub(in crate::picodata) fn note_failure(&self, address: &str, error: &Error) {
        if let Some(instance) = self.cluster.at(address) {
            self.gate.suspect(&instance.uuid);
            if error.kind() == ErrorKind::Connect && !is_silence(error) {
                self.gate.note_refusal(&instance.uuid);
            }
        }
    }

    /// Asks the replicasets of the tiers in which buckets may be moving how many they have.
    pub(super) fn count_buckets(&self, call: &Call<'_>) {
        for (tier, replicasets) in self.gate.to_be_counted() {
            let (began, mut stored) = (system::now(), BTreeMap::new());
            for replicaset in replicasets {
                let told = self.status_in(&replicaset, "its buckets", call);
                stored
                    .extend(told.and_then(|(one, status)| Some((one.replicaset, status.stored?))));
            }
            self.gate.note_counts(tier, began, stored);
        }
    }

    /// Finds out whether the instances know the masters that are new.
    pub(super) fn follow_switches(&self, source: &Arc<str>, call: &Call<'_>) {
        self.gate.note_masters();
        for replicaset in self
            .gate
            .switched()
            .iter()
            .filter_map(|(_, unasked)| unasked.as_ref())
        {
            let told = self.status_in(replicaset, "its mode", call);
            match told.map(|(instance, status)| (instance.tier, status.is_synchronous)) {
                Some((tier, Some(true))) => self.gate.note_mode(&tier, true),
                Some((tier, Some(false))) => self.gate.end_switches(&tier),
                _ => {}
            }
        }
        let (tiers, mut versions) = (self.gate.switched(), BTreeMap::new());
        if tiers.is_empty() {
            return;
        }
        let read = self.ask(source, "the routes", call, |visit, call| {
            (self.rights_at(source)).read(&mut visit.session, ROUTES, call, |row| {
                if let [name, ValueRef::Int(version)] = row {
                    versions.extend(text(name).map(|name| (name.into_owned(), *version)));
                }
            })
        });
        // An error is logged, and the next reading tries again.
        if read.is_ok() {
            for (tier, _) in tiers {
                self.gate.note_routes(&tier, versions.get(&*tier).copied());
            }
        }
    }

    /// Asks the master of a replicaset for its status, or else another member. A load balancer leads to any instance.
    fn status_in(
        &self,
        replicaset: &str,
        what: &str,
        call: &Call<'_>,
    ) -> Option<(Instance, Status)> {
        let master = self.cluster.usable_master(replicaset);
        let address = master.or_else(|| self.cluster.usable_member(replicaset))?;
        let told = self.ask(&address, what, call, |visit, call| {
            let Some(one) = (visit.uuid.as_ref()).and_then(|uuid| self.members.instance(uuid))
            else {
                return Ok(None);
            };
            let status = Status::read(&one, &mut visit.session, call)?;
            Ok(Some((one, status)))
        });
        told.ok().flatten()
    }
}
