//! Which buckets may be moving, by the map of the instance that is to get a statement.
//!
//! The rebalancer takes buckets only from a replicaset that has more than its share, and always the lowest that it has
//! (`rebalancer_worker_f` in vshard's `storage/init.lua`, the same from Picodata 25.5 to 26.3). So a replicaset's highest buckets, as many as
//! its share, never move, and the number that it stores tells which of the others have left.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::net::call::Call;
use crate::picodata::gate::tiers::{Replicaset, Tier};
use crate::picodata::sharding::{BucketMap, UNEVEN, is_tolerated};
use crate::picodata::status::Stored;
use crate::postgres::picodata::needs::Span;
use crate::postgres::picodata::outcome::is_not_planned;
use crate::postgres::picodata::tiers::{buckets, has_no_router};
use crate::postgres::session::PostgresSession;
use crate::system;

/// How long a view is used while buckets may move. An old map holds back more, never less.
const LASTS: Duration = Duration::from_millis(400);
/// A query is held back if its bucket is among so many that leave next. They leave one at a time, and a statement that has
/// arrived waits for one at most (`sched_move_quota`).
const NEXT: u64 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// No bucket moves unless the replicasets or their weights change.
    Final,
    /// None is known to move, but that has to be asked again: the rebalancer can sleep for an hour, or the instance tells no map.
    Paused,
    Moving,
}

/// The buckets that each replicaset has, by its uuid. One is missing before 26.2, or if the pool cannot reach it.
pub(in crate::picodata) type Counts = BTreeMap<Arc<str>, Stored>;

/// One instance's map of a tier, and the buckets that each replicaset had a moment before.
pub(super) struct View {
    pub(super) tier: Arc<Tier>,
    stirs: u64,
    pub(super) map: Option<BucketMap>,
    /// Whether the tier has no buckets, and whether the server has no function for the map.
    is_empty: bool,
    is_untold: bool,
    stored: Counts,
    /// Whether those are of an earlier view, since the pool has yet to ask for them.
    pub(super) awaits_counts: bool,
    /// Whether the pool has not judged this instance's map before.
    pub(super) is_first: bool,
    read: Instant,
    /// Since when the goal, the map and the counts have been the same.
    changed: Instant,
    pub(super) stage: Stage,
}

impl View {
    pub(super) fn read(
        tier: &Arc<Tier>,
        stirs: u64,
        session: &mut PostgresSession,
        call: &Call<'_>,
    ) -> Result<View> {
        let now = system::now();
        let told = session.ask_optional(&buckets(&tier.name), call)?;
        let refusal = told.as_ref().err();
        Ok(View {
            tier: Arc::clone(tier),
            stirs,
            is_empty: refusal.is_some_and(has_no_router),
            is_untold: refusal.is_some_and(is_not_planned),
            map: told
                .ok()
                .flatten()
                .and_then(|map| BucketMap::parse(&map).ok()),
            stored: Counts::new(),
            awaits_counts: false,
            is_first: true,
            read: now,
            changed: now,
            stage: Stage::Paused,
        })
    }

    /// Reports whether it need not be read again.
    pub(super) fn holds_for(&self, tier: &Tier, stirs: u64) -> bool {
        let uuid = |one: &Replicaset| Arc::clone(&one.uuid);
        self.stirs == stirs
            && self.tier.has_shares_of(tier)
            && self.tier.offline().map(uuid).eq(tier.offline().map(uuid))
            && (self.stage == Stage::Final || system::elapsed(self.read) < LASTS)
    }

    pub(super) fn may_have(&self, replicaset: &Replicaset) -> bool {
        !self.is_empty && (self.map.is_none() || self.share(replicaset) > 0)
    }

    /// Returns the number of buckets that the map gives a replicaset.
    fn share(&self, replicaset: &Replicaset) -> u64 {
        let shares = self.map.iter().flat_map(BucketMap::shares);
        let own = shares.filter(|(uuid, _)| **uuid == *replicaset.uuid);
        own.map(|(_, count)| count).sum()
    }

    /// Returns the weight that a replicaset has, or is about to get. The governor gives 1 to one that is complete.
    fn weight(&self, one: &Replicaset) -> f64 {
        let is_joining = one.share.is_joining && !one.present.is_empty();
        let is_incomplete = || {
            let mut others = self.tier.replicasets.iter();
            others.any(|other| other.size > one.size) && self.share(one) == 0
        };
        match one.share.weight {
            _ if !one.share.stays => 0.0,
            Some(weight) if weight > 0.0 || !is_joining => weight,
            None if !is_joining && is_incomplete() => 0.0,
            _ => 1.0,
        }
    }

    /// Returns each replicaset with its share by the map, and the one that it is to have.
    fn dues(&self) -> impl Iterator<Item = (&Replicaset, u64, f64)> {
        let all = &self.tier.replicasets;
        let count = self.map.as_ref().and_then(BucketMap::bucket_count);
        let weights: f64 = all.iter().map(|one| self.weight(one)).sum();
        all.iter().map(move |one| {
            let due = count.unwrap_or(0) as f64 * self.weight(one) / weights;
            // Without any weight, nothing moves.
            (
                one,
                self.share(one),
                if weights > 0.0 {
                    due
                } else {
                    self.share(one) as f64
                },
            )
        })
    }

    fn is_exact(&self) -> bool {
        (self.dues()).all(|(_, share, due)| (share as f64 - due).abs() < 1.0)
    }

    /// Reports whether the map alone does not tell. A later view is read because something has changed, and its map may be behind.
    pub(super) fn needs_counts(&self) -> bool {
        self.map.is_some() && !(self.is_first && self.is_exact())
    }

    /// Adds the buckets that the replicasets have, or `None` if the pool has not asked them lately.
    pub(super) fn count(&mut self, counts: Option<Counts>, before: Option<&View>) {
        self.awaits_counts = counts.is_none();
        self.stored = counts
            .or_else(|| Some(before?.stored.clone()))
            .unwrap_or_default();
    }

    /// Decides its stage. `before` is the last view of the same instance.
    pub(super) fn judge(&mut self, before: Option<&View>, delay: Duration) {
        let same = before.filter(|before| {
            before.tier.has_shares_of(&self.tier)
                && (&before.map, &before.stored) == (&self.map, &self.stored)
        });
        self.changed = same.map_or(self.read, |same| same.changed);
        let is_counted = !self.stored.is_empty();
        let is_quiet = self.dues().all(|(one, share, _)| {
            let stored = self.stored.get(&one.uuid);
            stored.is_none_or(|stored| stored.at_rest == share && stored.moving == 0)
        });
        let still_for = self.read.saturating_duration_since(self.changed);
        let is_stalled = still_for >= delay.saturating_mul(if is_counted { 1 } else { UNEVEN });
        // The user may not read the weights, and any shares can be those that they give.
        let may_be_meant = self.dues().all(|(one, share, _)| {
            one.share.weight.is_none() && (share > 0) == (self.weight(one) > 0.0)
        });
        self.stage = if self.is_untold {
            Stage::Final
        } else if self.map.is_none() {
            Stage::Paused
        } else if !is_quiet || self.awaits_counts {
            Stage::Moving
        } else if self.dues().all(|(_, share, due)| is_tolerated(share, due))
            || may_be_meant && (is_stalled || is_counted && self.is_first)
        {
            Stage::Final
        } else if is_stalled {
            Stage::Paused
        } else {
            Stage::Moving
        };
    }

    /// Returns the buckets of a statement that may not be where the map says when it runs: the lowest of each replicaset. Returns
    /// `None` if that can be any.
    pub(super) fn leaving(&self, span: &Span) -> Option<Vec<Leaving<'_>>> {
        let (ranges, map) = match (span, &self.map) {
            (Span::Keys(ranges), Some(map)) => (ranges, map),
            (Span::Nothing, _) => return Some(Vec::new()),
            // A write or a subquery on all replicasets misses rows. A plain query pins the buckets of each, and can deadlock
            // with a move, which needs two of them.
            _ => return None,
        };
        let leaving = self.dues().filter_map(|(replicaset, share, due)| {
            let needed = ranges.iter().cloned().flatten();
            let own = needed.filter(|bucket| map.replicaset(*bucket) == Some(&replicaset.uuid));
            let above = map.count_above(own.min()?);
            let at_rest = self
                .stored
                .get(&replicaset.uuid)
                .map(|stored| stored.at_rest);
            (!stays(above, share, due, at_rest, None)).then_some(Leaving {
                replicaset,
                is_counted: at_rest.is_some(),
                above,
                share,
                due,
            })
        });
        Some(leaving.collect())
    }
}

/// A bucket that its replicaset may give away.
pub(super) struct Leaving<'v> {
    pub(super) replicaset: &'v Replicaset,
    /// Whether that tells how many it has.
    pub(super) is_counted: bool,
    above: u64,
    share: u64,
    due: f64,
}

impl Leaving<'_> {
    /// Reports whether it is still there, and not among the next to leave. `now` is what its master has just told.
    pub(super) fn has_time(&self, now: Stored) -> bool {
        stays(
            self.above,
            self.share,
            self.due,
            Some(now.at_rest),
            Some(NEXT),
        )
    }
}

/// Reports whether a bucket stays in its replicaset, where the map has `above` higher ones among its `share`. `at_rest` is the
/// number that the replicaset stores. With `next`, it need only outlast so many moves.
fn stays(above: u64, share: u64, due: f64, at_rest: Option<u64>, next: Option<u64>) -> bool {
    let at_rest = at_rest.unwrap_or(share);
    // Buckets that it has received, and that the map lacks, may be higher too.
    let above = above + at_rest.saturating_sub(share);
    // One that gives away more than expected has another weight than it seems.
    let kept = Some(due as u64)
        .filter(|due| at_rest >= share.min(*due))
        .unwrap_or(0);
    let kept = next.map_or(kept, |next| kept.max(at_rest.saturating_sub(next)));
    above < kept.min(at_rest)
}

pub(super) fn reason(tier: &str) -> String {
    format!(
        "buckets of the tier {tier:?} are moving to another replicaset, and the server could miss or misplace the statement's \
         rows; try again, or wait for wait_balanced"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replicaset with 150 buckets, of which it is to keep 100.
    #[test]
    fn the_highest_buckets_stay_and_a_query_waits_only_for_the_next_ones() {
        for (above, at_rest, next, is_safe) in [
            (99, None, None, true),
            (100, None, None, false),
            (100, Some(150), None, false),
            (133, Some(150), Some(NEXT), true),
            (134, Some(150), Some(NEXT), false),
            (110, Some(120), Some(NEXT), false),
            (99, Some(100), Some(NEXT), true),
            (100, Some(100), Some(NEXT), false),
            // It goes on giving buckets away.
            (0, Some(99), None, false),
            (82, Some(99), Some(NEXT), true),
            // It has ten that the map lacks.
            (89, Some(160), None, true),
            (90, Some(160), None, false),
        ] {
            assert_eq!(
                stays(above, 150, 100.0, at_rest, next),
                is_safe,
                "{above} {at_rest:?}"
            );
        }
    }

    #[test]
    fn a_replicaset_that_receives_keeps_what_it_has() {
        assert!(stays(19, 20, 100.0, Some(60), None) && stays(19, 20, 100.0, None, None));
    }
}
