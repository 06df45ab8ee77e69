//! Keeps a pool from believing or using an instance that is cut off from the others.
//!
//! Such an instance goes on telling the topology that it last knew, and keeps the statements that need other instances waiting.
//! After about ten seconds it knows no raft leader. So others are asked if the source has no leader, if it is behind a view that
//! the pool has had, or if a call has timed out. A view with a leader is better than one without, and then the later one.

use std::sync::Arc;
use std::time::Duration;

use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::discovery::read_leader;
use crate::picodata::watch::{Memory, Reading, Watch};
use crate::topology::{InstanceState, RoleFilter};

/// The most instances that one reading asks for their view, and whether they are cut off.
const ASKED: usize = 3;
/// The pause after a search that has found no good view, as in a cluster without a quorum.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

impl Watch {
    /// Returns `best`, or a better view of another instance.
    pub(super) fn best_reading(
        &self,
        mut best: Reading,
        memory: &mut Memory,
        call: &Call<'_>,
    ) -> Reading {
        let newest = memory.applied;
        let is_good = |one: &Reading| {
            one.has_leader && (one.status.applied.is_none() || one.status.applied >= newest)
        };
        let is_due = memory.next_search.is_none_or(|next| next.has_passed());
        if !is_due || is_good(&best) && self.suspects.lock().is_empty() {
            return best;
        }
        let call = &call
            .first_half()
            .at_most(Deadline::after(2 * self.patience()));
        for address in self.others(&best, memory).iter().take(ASKED) {
            let call = &call.at_most(Deadline::after(self.patience()));
            let visit = (self.take(address)).map_or_else(|| self.visit(address, call), Ok);
            match visit.and_then(|visit| self.read_from(visit, memory, call)) {
                Ok(Ok(mut other)) => {
                    if (other.has_leader, other.status.applied)
                        > (best.has_leader, best.status.applied)
                    {
                        std::mem::swap(&mut other, &mut best);
                    }
                    if !other.has_leader {
                        self.suspect(&other.visit.address);
                    }
                    self.keep(other.visit);
                    if is_good(&best) {
                        return best;
                    }
                }
                Ok(Err(_)) => {}
                Err(error) => {
                    (self.logger).debug(format_args!("{address}: reading the topology: {error}"));
                }
            }
        }
        memory.next_search = Some(Deadline::after(SEARCH_PAUSE));
        best
    }

    /// Returns the addresses that may have a better view than `source`, the most promising first.
    fn others(&self, source: &Reading, memory: &Memory) -> Vec<Arc<str>> {
        let mut others = Vec::new();
        if let Some(service) = &self.service {
            others.clone_from(&service.hosts);
        }
        // The pool's own user may not be allowed to read the roles.
        if self.service.is_none() || !source.has_leader && self.filter.role == RoleFilter::Any {
            let mut instances = self.members.instances();
            // Without a leader, a view may also be wrong about who is online.
            instances.retain(|one| {
                Some(&one.uuid) != source.visit.uuid.as_ref()
                    && one.state != InstanceState::Expelled
                    && (self.filter.admits(one) || !source.has_leader)
                    && !self.members.is_out_of_reach(one)
            });
            fastrand::shuffle(&mut instances);
            let suspects = self.suspects.lock().clone();
            instances.sort_by_cached_key(|one| {
                let has_failed = self.cluster.is_left_out(&one.address)
                    || memory.cut_off.contains(&one.uuid)
                    || suspects.contains(&one.address);
                let is_last_source = memory.source.as_ref() == Some(&one.address);
                (has_failed, !is_last_source, !self.filter.admits(one))
            });
            others.extend(instances.into_iter().map(|one| one.address));
        }
        others.retain(|address| *address != source.visit.address);
        others
    }

    /// Asks the suspects whether they know a leader, and those that did not. The cluster has one.
    pub(super) fn find_cut_off(&self, memory: &mut Memory, call: &Call<'_>) {
        let suspects = std::mem::take(&mut *self.suspects.lock());
        if suspects.is_empty() && memory.cut_off.is_empty() {
            return;
        }
        let mut instances = self.members.instances();
        instances.retain(|one| {
            let is_source = memory.source.as_ref() == Some(&one.address);
            one.is_online()
                && !is_source
                && (suspects.contains(&one.address) || memory.cut_off.contains(&one.uuid))
        });
        (memory.cut_off).retain(|uuid| instances.iter().any(|one| one.uuid == *uuid));
        // The pool itself finds out when these respond again.
        instances.retain(|one| {
            !self.cluster.is_left_out(&one.address) || memory.cut_off.contains(&one.uuid)
        });
        fastrand::shuffle(&mut instances);
        let call = &call.first_half().at_most(Deadline::after(self.patience()));
        for one in instances.iter().take(ASKED) {
            let leader = self.ask(&one.address, "its raft leader", call, |visit, call| {
                read_leader(&mut visit.session, call)
            });
            match leader.map(|leader| leader.raft_id.is_some()) {
                Ok(true) if memory.cut_off.remove(&one.uuid) => {
                    (self.logger).info(format_args!("{one} knows the raft leader again"));
                }
                Ok(false) if memory.cut_off.insert(Arc::clone(&one.uuid)) => {
                    let text =
                        "knows no raft leader although the cluster has one, and gets no calls";
                    self.logger.info(format_args!("{one} {text}"));
                }
                _ => {}
            }
        }
    }
}
