//! Dials a load balancer again if it has led to an arbiter, which cannot run statements on sharded tables.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::error::Result;
use crate::net::deadline::Deadline;
use crate::picodata::members::{Members, State, Visit};
use crate::pool::driver::Session;
use crate::topology::Instance;

/// How long an address that has led to nothing but arbiters is dialled only once for a session.
const PAUSE: Duration = Duration::from_secs(16);

impl Members {
    pub(in crate::picodata) fn set_arbiters(&self, tiers: &HashSet<Arc<str>>) {
        self.state.lock().arbiters.clone_from(tiers);
    }

    /// Returns `visit`, unless it is with an arbiter and `again` leads to another instance.
    pub(in crate::picodata) fn past_arbiters(
        &self,
        mut visit: Visit,
        again: impl Fn() -> Result<Visit>,
    ) -> Result<Visit> {
        if !self.is_detour(&visit) {
            return Ok(visit);
        }
        for _ in 1..self.dials() {
            // The session is kept meanwhile, so that a balancer which counts connections chooses another server.
            let before = std::mem::replace(&mut visit, again()?);
            Session::close(Box::new(before.session));
            if !self.is_detour(&visit) {
                self.leave_arbiters(&visit);
                return Ok(visit);
            }
        }
        let mut state = self.state.lock();
        (state.only_arbiters).insert(Arc::clone(&visit.address), Deadline::after(PAUSE));
        Ok(visit)
    }

    /// Reports whether a session is with an arbiter, although its address may also lead to an instance that is fit for calls.
    fn is_detour(&self, visit: &Visit) -> bool {
        let state = self.state.lock();
        let is_fit = |one: &Instance| self.filter.admits(one) && !state.is_arbiter(one);
        let found = visit.uuid.as_ref().and_then(|uuid| state.listed.get(uuid));
        found.is_some_and(|one| {
            state.is_arbiter(one)
                && (one.address != visit.address || !state.is_of_one(&one.address))
        }) && state.listed.values().any(is_fit)
            && (state.only_arbiters.get(&visit.address)).is_none_or(|until| until.has_passed())
    }

    /// Lets the address of a visit stand for its instance in place of an arbiter, and has the pool close its sessions with those.
    fn leave_arbiters(&self, visit: &Visit) {
        let found = self.found_by(visit).filter(|one| self.filter.admits(one));
        let mut state = self.state.lock();
        let arbiters = state.listed.values().filter(|one| state.is_arbiter(one));
        for uuid in Vec::from_iter(arbiters.map(|one| Arc::clone(&one.uuid))) {
            if let Some(found) = &found
                && state.entrances.get(&uuid) == Some(&visit.address)
            {
                state.pass_entrance(&visit.address, found);
            }
            if let Some(dismissal) = state.dismissals.remove(&uuid) {
                dismissal.store(true, Ordering::Relaxed);
            }
        }
    }
}

impl State {
    fn is_arbiter(&self, one: &Instance) -> bool {
        self.arbiters.contains(&one.tier)
    }
}
