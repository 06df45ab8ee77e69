//! Finds the tiers without buckets, and surveys the instances for where the buckets of the others are.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::sharding::{Plan, Survey};
use crate::picodata::status::Status;
use crate::picodata::watch::{Memory, Watch};
use crate::postgres::picodata::catch_up::BARRIER;
use crate::postgres::picodata::outcome::is_not_planned;
use crate::postgres::picodata::tiers::has_no_router;
use crate::system;
use crate::topology::{Instance, InstanceState};

/// The most instances whose maps are compared at a time, each over a connection of its own.
const COMPARED: usize = 64;
/// How soon a tier whose count of buckets is not known is asked about again. One that has no complete replicaset gets its buckets
/// later.
const COUNT_PAUSE: Duration = Duration::from_secs(5);

/// What `wait_balanced` needs.
#[derive(Default)]
pub(super) struct Waiting {
    /// When its last call began.
    since: Option<Instant>,
    /// The source has applied all that raft had committed at this time, and no call that began before needs more.
    caught_up: Option<Instant>,
    /// The tiers of the last plan, with those that have no instance for this protocol.
    tiers: Vec<Arc<str>>,
}

impl Watch {
    fn tiers(&self) -> BTreeSet<Arc<str>> {
        let instances = self.members.instances().into_iter();
        let present = instances.filter(|one| one.state != InstanceState::Expelled);
        let tiers = present.map(|one| one.tier);
        tiers.filter(|tier| !tier.is_empty()).collect()
    }

    /// Finds out which tiers have no buckets. Their instances cannot run statements on sharded tables.
    pub(super) fn find_arbiters(&self, source: &Arc<str>, memory: &mut Memory, call: &Call<'_>) {
        if memory.next_count.is_some_and(|next| !next.has_passed()) {
            return;
        }
        memory.next_count = Some(Deadline::after(COUNT_PAUSE));
        let (tiers, counts) = (self.tiers(), self.login.bucket_counts());
        if tiers.len() < 2 {
            return memory.arbiters.clear();
        }
        let mut instances = self.members.instances();
        instances.retain(|one| one.is_online() && !self.members.is_out_of_reach(one));
        let rank = |one: &&Instance| {
            let is_unfit =
                memory.arbiters.contains(&one.tier) || self.cluster.is_left_out(&one.address);
            (
                is_unfit,
                !self.filter.admits(one) && one.address != *source,
                one.address != *source,
            )
        };
        let Some(teller) = instances.iter().min_by_key(rank) else {
            return;
        };
        let mut without = Vec::new();
        for tier in tiers.iter().filter(|tier| counts.of(tier).is_none()) {
            let told = self.ask(
                &teller.address,
                "the buckets",
                &call.first_half(),
                |visit, call| visit.session.count_buckets(tier, call),
            );
            match told {
                Ok(Err(refusal)) if has_no_router(&refusal) => without.push(Arc::clone(tier)),
                Ok(_) => _ = memory.arbiters.remove(tier),
                Err(_) => break,
            }
        }
        // An arbiter may have no router at all. It then speaks only for its own tier, and the next reading asks another instance.
        if without.contains(&teller.tier) && memory.arbiters.insert(Arc::clone(&teller.tier)) {
            memory.next_count = None;
        } else if counts.of(&teller.tier).is_some() {
            memory.arbiters.extend(without);
        }
    }

    /// Returns why buckets may be moving, by what the instances have said after `since`; `None` if they are settled. Never blocks.
    pub(in crate::picodata) fn unsettled_reason(&self, since: Instant) -> Option<Error> {
        let mut tiers = self.tiers();
        let mut waiting = self.waiting.lock();
        if waiting.since < Some(since) {
            waiting.since = Some(since);
            self.doubt_rights();
        }
        tiers.extend(waiting.tiers.iter().cloned());
        let caught_up = waiting.caught_up.filter(|time| *time >= since);
        drop(waiting);
        self.sharding.request(tiers.iter());
        let tiers = Vec::from_iter(tiers);
        let reason = (self.sharding).unsettled_reason(&tiers, caught_up.unwrap_or(since));
        let behind = || {
            let text = "no instance has confirmed that it knows the last changes of the cluster, which needs a raft leader";
            Error::new(ErrorKind::Busy, text)
        };
        reason.or_else(|| caught_up.is_none().then(behind))
    }

    /// Has the source apply all that raft has committed, if a call of `wait_balanced` has begun since it last did: the program may
    /// have expelled an instance a moment ago. Returns true if it has.
    fn catch_up(&self, source: &Arc<str>, call: &Call<'_>) -> bool {
        let now = system::now();
        let waiting = self.waiting.lock();
        if waiting.since <= waiting.caught_up {
            return false;
        }
        drop(waiting);
        let asked = self.ask(source, "raft's index", call, |visit, call| {
            let refused = visit.session.ask_optional(BARRIER, call)?.err();
            // A server that does not know the statement has no other way.
            Ok(refused.as_ref().is_none_or(is_not_planned))
        });
        let has_caught_up = asked.unwrap_or(false);
        if has_caught_up {
            self.waiting.lock().caught_up = Some(now);
        }
        has_caught_up
    }

    /// Reads the maps that are due from all instances that get calls, and decides whether they can be followed.
    pub(super) fn survey(
        &self,
        source: &Arc<str>,
        has_leader: bool,
        has_changed: bool,
        memory: &Memory,
        call: &Call<'_>,
    ) {
        let is_urgent = (has_leader && self.catch_up(source, call)) | has_changed;
        if !self.sharding.is_in_use() {
            return;
        }
        let began = system::now();
        let mut routers = self.members.instances();
        routers.retain(|one| one.is_online() && !memory.arbiters.contains(&one.tier));
        let (all, admitted) = (routers.len(), self.cluster.addresses());
        // Of several with one address, any may answer.
        routers.retain(|one| {
            let is_there = self
                .cluster
                .at(&one.address)
                .is_some_and(|at| at.uuid == one.uuid);
            let is_used =
                admitted.contains(&one.address) && !self.cluster.is_left_out(&one.address);
            is_there && is_used || one.address == *source
        });
        fastrand::shuffle(&mut routers);
        routers.sort_by_key(|one| one.address != *source);
        routers.dedup_by(|one, other| one.address == other.address);
        routers.truncate(COMPARED);
        let (mut tiers, mut answers) = (None::<Vec<_>>, Vec::new());
        for one in routers {
            let address = Arc::clone(&one.address);
            let asked = self.ask(&address, "the buckets", call, |visit, call| {
                let (session, rights) = (&mut visit.session, self.rights_at(&address));
                match &tiers {
                    Some(tiers) => self.sharding.compare(tiers, session, call)?,
                    None => tiers = Some(self.sharding.refresh(session, rights, is_urgent, call)?),
                }
                let one = (visit.uuid.as_ref())
                    .and_then(|uuid| self.members.instance(uuid))
                    .unwrap_or(one);
                let status = match tiers.as_ref().is_some_and(Vec::is_empty) {
                    true => Status::default(),
                    false => Status::read(&one, session, call)?,
                };
                Ok((one, status.stored))
            });
            match asked {
                Ok(_) if tiers.as_ref().is_some_and(Vec::is_empty) => return,
                Ok(answer) => answers.push(answer),
                Err(_) if call.check().is_err() => break,
                Err(error) if error.refuses_session() => {}
                Err(_) if address == *source => {}
                Err(_) => _ = self.cluster.failed(&address),
            }
        }
        let told: BTreeSet<_> = answers
            .iter()
            .map(|(one, _): &(Instance, _)| &one.uuid)
            .collect();
        let is_complete = told.len() == all;
        let survey = Survey {
            began,
            answers,
            is_complete,
        };
        if let Some(tiers) = tiers {
            // It is logged, and the next reading tries again.
            let _ = self.conclude(&tiers, &survey, source, call);
        }
    }

    fn conclude(
        &self,
        tiers: &[Arc<str>],
        survey: &Survey,
        source: &Arc<str>,
        call: &Call<'_>,
    ) -> Result<()> {
        let plan = self.ask(source, "the replicasets", call, |visit, call| {
            Plan::read(&mut visit.session, self.rights_at(source), call)
        })?;
        self.waiting.lock().tiers = plan.tiers().cloned().collect();
        self.sharding.conclude(tiers, survey, &plan);
        Ok(())
    }
}
