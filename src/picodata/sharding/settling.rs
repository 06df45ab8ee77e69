//! Whether the buckets of a tier are settled: none is moving or about to, and every instance knows where they are.
//!
//! Each instance forwards rows by its own map, which follows a move within about ten seconds, and no instance checks whether a row
//! that it writes belongs to one of its buckets (`dispatch.lua` and `dispatch.rs`). So a row that is written while buckets are
//! moving may end up where no query looks for it by its key.
//!
//! The proof is that two surveys in a row find all of this, and the same:
//!
//! 1. No replicaset is joining or leaving, and each has the share of the buckets that its weight gives it. So the rebalancer has
//!    nothing to do.
//! 2. Each replicaset stores as many buckets as the map gives it, and sends or receives none (26.2 and later).
//! 3. Every instance that routes rows has that map.
//!
//! One survey could fall between the last two moves. Where a part cannot be known, time stands in for it: see [`Settling::judge`].

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::picodata::sharding::map::BucketMap;
use crate::picodata::sharding::plan::{Replicasets, Share, is_tolerated};
use crate::picodata::status::Stored;
use crate::topology::Instance;

/// The factor by which a map has to stay the same for longer if its buckets are not distributed as expected, and that proves
/// nothing. vshard's rebalancer looks for work every ten seconds.
pub(in crate::picodata) const UNEVEN: u32 = 4;
/// The least time between the two surveys of a proof, unless `sharding_delay` is shorter.
const APART: Duration = Duration::from_secs(1);

/// What the instances have said when they were last asked in turn.
pub(in crate::picodata) struct Survey {
    pub(in crate::picodata) began: Instant,
    /// Those that have returned their maps.
    pub(in crate::picodata) answers: Vec<(Instance, Option<Stored>)>,
    /// Whether these are all instances that route rows.
    pub(in crate::picodata) is_complete: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Settled,
    /// Buckets are known to be moving, or about to.
    Moving(&'static str),
    Unproven(&'static str),
}

impl Verdict {
    pub(super) const NOT_AGREED: Verdict =
        Verdict::Unproven("the instances have not agreed on their location for long enough");

    /// Returns `None` if the buckets are settled.
    pub(super) fn reason(self) -> Option<&'static str> {
        match self {
            Verdict::Settled => None,
            Verdict::Moving(reason) | Verdict::Unproven(reason) => Some(reason),
        }
    }
}

/// The maps of one tier, as the instances return them one after the other.
pub(super) struct Settling {
    /// The last map, whichever instance has returned it.
    map: Option<BucketMap>,
    /// How often it has been returned in a row.
    times: usize,
    replicasets: Option<Replicasets>,
    /// When the map or the replicasets last changed, or buckets were last known to move.
    changed: Instant,
    /// The first of the surveys in a row that have found all parts of the proof.
    proven: Option<Instant>,
    /// The last verdict, and when its survey began.
    verdict: Option<(Verdict, Instant)>,
}

impl Settling {
    pub(super) fn new(now: Instant) -> Self {
        Settling {
            map: None,
            times: 0,
            replicasets: None,
            changed: now,
            proven: None,
            verdict: None,
        }
    }

    /// Records the map of an instance, or `None` if it could not return a whole one. Returns false if the map is not
    /// the same as the one before.
    pub(super) fn see(&mut self, map: Option<&BucketMap>, now: Instant) -> bool {
        let is_same = map.is_some() && self.map.as_ref() == map;
        if !is_same {
            self.map = map.cloned();
            self.times = 0;
            (self.changed, self.proven, self.verdict) = (now, None, None);
        }
        self.times += 1;
        is_same
    }

    /// Reports whether all maps of a survey were the same.
    pub(super) fn is_agreed(&self, survey: &Survey) -> bool {
        self.map.is_some() && self.times >= survey.answers.len()
    }

    /// Returns the last verdict, if its survey began after `since`.
    pub(super) fn verdict(&self, since: Instant) -> Verdict {
        match self.verdict {
            Some((verdict, began)) if began >= since || verdict != Verdict::Settled => verdict,
            _ => Verdict::NOT_AGREED,
        }
    }

    /// Ends a survey, whose maps were passed to [`see`](Settling::see). `replicasets` were read after them.
    pub(super) fn conclude(
        &mut self,
        replicasets: Replicasets,
        survey: &Survey,
        delay: Duration,
        now: Instant,
    ) -> Verdict {
        if (self.replicasets.replace(replicasets.clone())).is_some_and(|was| was != replicasets) {
            (self.changed, self.proven) = (now, None);
        }
        let proven = self.proven.take();
        let verdict = match self.judge(&replicasets, survey) {
            Err(moving) => {
                self.changed = now;
                Verdict::Moving(moving)
            }
            Ok(_) if !self.is_agreed(survey) => Verdict::NOT_AGREED,
            Ok(Evidence::Proof) => {
                let since = *self.proven.insert(proven.unwrap_or(now));
                lasted(since, APART.min(delay), now).unwrap_or(Verdict::NOT_AGREED)
            }
            Ok(Evidence::Even) => lasted(self.changed, delay, now).unwrap_or(Verdict::NOT_AGREED),
            Ok(Evidence::Uneven) => lasted(self.changed, delay.saturating_mul(UNEVEN), now)
                .unwrap_or(Verdict::Unproven("they are distributed unevenly")),
        };
        self.verdict = Some((verdict, survey.began));
        verdict
    }

    /// Returns what a survey shows, or why buckets move.
    fn judge(&self, replicasets: &Replicasets, survey: &Survey) -> Result<Evidence, &'static str> {
        let mut shares: HashMap<&str, u64> = HashMap::new();
        for (replicaset, count) in self.map.iter().flat_map(BucketMap::shares) {
            *shares.entry(replicaset).or_default() += count;
        }
        let share = |replicaset: &str| shares.get(replicaset).copied().unwrap_or(0);
        let mut is_confirmed = !replicasets.is_empty();
        for (uuid, replicaset) in replicasets {
            let members = || stored_by(uuid, survey);
            if members().any(|(one, stored)| !one.is_replica && stored.moving > 0) {
                return Err("a replicaset is sending or receiving some");
            }
            if self.map.is_none() {
                continue;
            }
            if !replicaset.stays && share(uuid) > 0 {
                return Err("a replicaset is being expelled");
            }
            if replicaset.is_joining && share(uuid) == 0 {
                return Err(
                    "an instance of a new replicaset is joining; start it or expel it if that lasts",
                );
            }
            if members().any(|(one, stored)| one.is_master && stored.at_rest != share(uuid)) {
                return Err("the maps of the instances are behind");
            }
            is_confirmed &= members().any(|(_, stored)| stored.at_rest == share(uuid));
        }
        let has_told = survey.answers.iter().any(|(_, stored)| stored.is_some());
        let has_weights = replicasets.values().all(|one| one.weight.is_some());
        match follows_weights(&shares, replicasets) {
            true if is_confirmed && survey.is_complete => Ok(Evidence::Proof),
            true => Ok(Evidence::Even),
            // Before 26.2 a stalled rebalancer cannot be told from a slow one, and a program must not wait for ever.
            false if has_weights && has_told && self.map.is_some() => {
                Err("the replicasets do not have the shares that their weights give them")
            }
            false => Ok(Evidence::Uneven),
        }
    }
}

/// What speaks for the buckets being settled, if nothing speaks against it.
enum Evidence {
    Proof,
    /// They are where they belong by the map, but not all instances could be asked what they store or which map they have. Maps
    /// have caught up after `sharding_delay`.
    Even,
    /// They may be about to move, or the replicasets have weights that the user may not read.
    Uneven,
}

fn lasted(since: Instant, time: Duration, now: Instant) -> Option<Verdict> {
    (now.saturating_duration_since(since) >= time).then_some(Verdict::Settled)
}

fn stored_by<'s>(
    replicaset: &'s Arc<str>,
    survey: &'s Survey,
) -> impl Iterator<Item = (&'s Instance, Stored)> {
    let members = (survey.answers.iter()).filter(move |(one, _)| one.replicaset == *replicaset);
    members.filter_map(|(one, stored)| Some((one, (*stored)?)))
}

/// Reports whether the rebalancer leaves these shares alone. A weight that is not known counts as the default, 1.
fn follows_weights(shares: &HashMap<&str, u64>, replicasets: &Replicasets) -> bool {
    let weight = |one: &Share| f64::from(one.stays) * one.weight.unwrap_or(1.0);
    let weights: f64 = replicasets.values().map(weight).sum();
    let buckets = shares.values().sum::<u64>() as f64;
    let is_met = |(uuid, one): (&Arc<str>, &Share)| {
        let share = shares.get(&**uuid).copied().unwrap_or(0);
        is_tolerated(share, buckets * weight(one) / weights)
    };
    buckets > 0.0
        && shares.keys().all(|uuid| replicasets.contains_key(*uuid))
        && replicasets.iter().all(is_met)
}

#[cfg(test)]
mod tests;
