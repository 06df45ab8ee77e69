//! Reaches a cluster whose listed addresses do not work here, as behind a mapped port or a tunnel.
//!
//! A host of the configuration becomes the *entrance* of the instance behind it, for as long as the listed address does not lead
//! there. The listed one is preferred, since a host may be a load balancer. While there is an entrance, calls go only to addresses
//! that have led to the cluster, and the worker tries the others.
//!
//! A load balancer is the entrance of one instance, and serves for all behind it. If that one gets no calls, it is dialled for another.

use std::sync::Arc;
use std::time::Duration;

use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::members::{Members, State, Visit};
use crate::topology::{Filter, Instance};

/// The first and the longest pause before the worker tries an address again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(16));

impl Members {
    /// Finds out whether the instance of a visit is also reached at its listed address. If not, and the visit was at a host of the
    /// configuration, that becomes its entrance. Returns false if it is not reached there. Blocks for `limit` at most.
    pub(in crate::picodata) fn check_listed(
        &self,
        visit: &Visit,
        limit: Duration,
        call: &Call<'_>,
    ) -> bool {
        let mut state = self.state.lock();
        state.reached.insert(Arc::clone(&visit.address));
        let gets_calls = |uuid: &Arc<str>| {
            state
                .listed
                .get(uuid)
                .is_some_and(|one| self.filter.admits(one))
        };
        let mut entrances = state.entrances.iter();
        if entrances.any(|(uuid, at)| *at == visit.address && gets_calls(uuid))
            && !visit.uuid.as_ref().is_some_and(gets_calls)
        {
            return false;
        }
        state.entrances.retain(|_, at| *at != visit.address);
        let one = visit.uuid.as_ref().and_then(|uuid| state.listed.get(uuid));
        let Some(one) = one.filter(|one| one.is_online()).cloned() else {
            return true;
        };
        let is_shared = state.is_shared(&one);
        // A certificate may be for only one of the names of a place.
        let is_same = match visit.session.is_encrypted() {
            true => visit.address == one.address,
            false => is_same_place(&visit.address, &one.address),
        };
        if !is_shared && is_same {
            state.reached.insert(one.address);
            return true;
        }
        // If one listed address does not work, the worker tries the others, and no caller waits for them.
        let is_worth_trying = !is_shared && state.entrances.is_empty();
        drop(state);
        let is_reached = is_worth_trying && self.leads_to(&one, limit, call);
        if !is_reached && self.seeds.contains(&visit.address) {
            let entrances = &mut self.state.lock().entrances;
            entrances.insert(one.uuid, Arc::clone(&visit.address));
        }
        is_reached
    }

    /// Reports whether the listed address of an instance leads to it.
    fn leads_to(&self, one: &Instance, limit: Duration, call: &Call<'_>) -> bool {
        let limited = call.at_most(Deadline::after(limit));
        let visit = self.visit(&one.address, &limited);
        if let Err(error) = &visit {
            (self.logger).debug(format_args!("{one}: trying the listed address: {error}"));
        }
        visit.is_ok_and(|visit| visit.uuid.as_ref() == Some(&one.uuid))
    }

    /// Finds the instances behind the hosts of the configuration that the cluster does not list. Each host has `limit`.
    pub(in crate::picodata) fn find_entrances(&self, limit: Duration, call: &Call<'_>) {
        let visit = |seed: &Arc<str>| {
            let visit = self.visit(seed, &call.at_most(Deadline::after(limit)));
            visit
                .inspect_err(|error| self.logger.debug(format_args!("{seed}: {error}")))
                .ok()
        };
        let mut responding = Vec::new();
        for seed in &self.seeds {
            let is_stranded = self.is_stranded();
            if call.check().is_ok()
                && self.state.lock().takes_up(seed, is_stranded)
                && let Some(visit) = visit(seed)
            {
                self.check_listed(&visit, limit, call);
                responding.push(seed);
            }
        }
        for seed in responding.into_iter().cycle().take(self.dials()) {
            if call.check().is_err() || !self.is_stranded() {
                return;
            }
            let gets_calls = |visit: &Visit| {
                self.found_by(visit)
                    .is_some_and(|one| self.filter.admits(&one))
            };
            if let Some(visit) = visit(seed).filter(gets_calls) {
                self.check_listed(&visit, limit, call);
            }
        }
    }

    /// Reports whether there are instances for calls, and no way is known to any of them.
    pub(in crate::picodata) fn is_stranded(&self) -> bool {
        let state = self.state.lock();
        let mut wanted = state
            .listed
            .values()
            .filter(|one| self.filter.admits(one))
            .peekable();
        wanted.peek().is_some() && wanted.all(|one| state.is_out_of_reach(one))
    }

    /// Tries the addresses that are due, while there is an entrance or a listed address fails. Each has `limit`, and none is
    /// begun once that time has passed.
    pub(in crate::picodata) fn explore(&self, limit: Duration, call: &Call<'_>) {
        let is_mapped = || !self.state.lock().entrances.is_empty();
        let (end, addresses) = (Deadline::after(limit), self.cluster.addresses());
        if is_mapped() || addresses.iter().any(|one| self.cluster.is_left_out(one)) {
            self.find_entrances(limit, &call.at_most(Deadline::after(2 * limit)));
        }
        while is_mapped() && !end.has_passed() && call.check().is_ok() {
            let Some(one) = self.state.lock().next_listed(&self.filter) else {
                return;
            };
            let is_reached = self.leads_to(&one, limit, call);
            let mut state = self.state.lock();
            let entrance = match is_reached {
                true => state.entrances.remove(&one.uuid).and(None),
                false => state.entrances.get(&one.uuid).cloned(),
            };
            drop(state);
            if let Some(entrance) = entrance {
                let text = format!(
                    "this host is used in place of {}, which the cluster lists but which does not lead there from this machine. \
                     To use other instances, list their ports as hosts too, or set pgproto.advertise on them",
                    one.address
                );
                self.explain(&entrance, &text);
            }
        }
    }
}

impl State {
    pub(super) fn is_out_of_reach(&self, one: &Instance) -> bool {
        let mut entrances = self.entrances.values();
        !self.entrances.is_empty()
            && !self.entrances.contains_key(&one.uuid)
            && (!self.reached.contains(&one.address) || entrances.any(|at| *at == one.address))
    }

    /// Records that an entrance leads to another instance than it did.
    pub(super) fn pass_entrance(&mut self, address: &Arc<str>, to: &Instance) {
        if self.entrances.values().any(|at| at == address) {
            self.entrances.retain(|_, at| at != address);
            self.entrances
                .insert(Arc::clone(&to.uuid), Arc::clone(address));
            self.attempts.remove(address);
        }
    }

    /// Reports whether several instances list the same address, as containers do that each listen on their own 127.0.0.1.
    fn is_shared(&self, one: &Instance) -> bool {
        let mut all = self.listed.values();
        all.any(|other| other.uuid != one.uuid && other.is_online() && other.address == one.address)
    }

    /// Reports whether a host of the configuration may be a missing entrance, and it is its turn.
    fn takes_up(&mut self, seed: &Arc<str>, is_stranded: bool) -> bool {
        let is_used = |one: &Instance| match self.entrances.get(&one.uuid) {
            Some(entrance) => entrance == seed && one.is_online(),
            None => self.entrances.is_empty() && is_same_place(seed, &one.address),
        };
        (is_stranded || !self.listed.values().any(is_used)) && self.takes_turn(seed)
    }

    /// Returns an instance whose listed address has not led to it, and takes that address's turn. Those with an entrance are first.
    fn next_listed(&mut self, filter: &Filter) -> Option<Instance> {
        let has_entrance = |one: &Instance| self.entrances.contains_key(&one.uuid);
        let is_due = |one: &&Instance| {
            let is_wanted = filter.admits(one) && !self.reached.contains(&one.address);
            (is_wanted || one.is_online() && has_entrance(one))
                && self.is_turn_of(&one.address)
                && !self.is_shared(one)
        };
        let due = self.listed.values().filter(is_due);
        let one = due.min_by_key(|one| !has_entrance(one))?.clone();
        self.takes_turn(&one.address).then_some(one)
    }

    fn is_turn_of(&self, address: &str) -> bool {
        (self.attempts.get(address)).is_none_or(|(next, _)| next.has_passed())
    }

    fn takes_turn(&mut self, address: &Arc<str>) -> bool {
        let is_turn = self.is_turn_of(address);
        if is_turn {
            let pause = self.attempts.get(address).map_or(PAUSES.0, |(_, to)| *to);
            let next = (Deadline::after(pause), PAUSES.1.min(2 * pause));
            self.attempts.insert(Arc::clone(address), next);
        }
        is_turn
    }
}

/// Reports whether two addresses are equal, or are `localhost` and its number with the same port.
fn is_same_place(one: &str, other: &str) -> bool {
    let number = |address: &str| {
        let address = Address::parse(address, None).ok()?;
        Some(address.to_string().replace("localhost:", "127.0.0.1:"))
    };
    one == other || number(one).is_some_and(|one| Some(one) == number(other))
}
