//! The choice of one of several instances for a call: those that the configuration admits, and the one of them that
//! a strategy chooses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::topology::{Instance, Snapshot};

/// The role that an instance must have in its replicaset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum RoleFilter {
    #[default]
    Any,
    Master,
    Replica,
}

/// The configured requirements for an instance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Filter {
    /// Strict: if replicas are required and there is none, calls have no instance to go to.
    pub(crate) role: RoleFilter,
    /// Strict. Empty admits every tier.
    pub(crate) tiers: Vec<String>,
    /// Strict. An instance whose tier is not known may be of one of them.
    pub(crate) forbidden_tiers: Vec<String>,
    /// A preference: names and values, compared without regard to case.
    pub(crate) failure_domain: BTreeMap<String, String>,
}

impl Filter {
    /// Reports whether an instance is online and has the required role and tier.
    pub(crate) fn admits(&self, instance: &Instance) -> bool {
        let role = match self.role {
            RoleFilter::Any => true,
            RoleFilter::Master => instance.is_master,
            RoleFilter::Replica => instance.is_replica,
        };
        role && self.admits_in_any_role(instance)
    }

    pub(crate) fn admits_in_any_role(&self, instance: &Instance) -> bool {
        instance.is_online() && !instance.is_avoided && self.admits_tier_of(instance)
    }

    pub(crate) fn admits_tier_of(&self, instance: &Instance) -> bool {
        let is_its = |tier: &String| **tier == *instance.tier;
        let may_be_its = |tier: &String| is_its(tier) || instance.tier.is_empty();
        (self.tiers.is_empty() || self.tiers.iter().any(is_its))
            && !self.forbidden_tiers.iter().any(may_be_its)
    }

    /// Reports whether an instance is left out only because its role is not known.
    pub(crate) fn lacks_role_of(&self, instance: &Instance) -> bool {
        self.role != RoleFilter::Any
            && instance.role().is_none()
            && self.admits_in_any_role(instance)
    }

    /// Returns the instances that a call may go to now: those that are admitted and usable, and of these the
    /// ones that share the most of the failure domain. If none is usable, chooses among all that are admitted, since
    /// one of them may have recovered and there is nothing better to try.
    ///
    /// `usable` reports whether an instance can be expected to respond: its breaker is closed, and its pool is
    /// not full.
    pub(crate) fn select<'s>(
        &self,
        snapshot: &'s Snapshot,
        usable: impl Fn(&Instance) -> bool,
    ) -> Vec<&'s Arc<Instance>> {
        let admitted = |instance: &&Arc<Instance>| self.admits(instance);
        let all = || snapshot.instances().iter().filter(admitted);
        let mut chosen: Vec<_> = all().filter(|instance| usable(instance)).collect();
        if chosen.is_empty() {
            chosen = all().collect();
        }
        if !self.failure_domain.is_empty() {
            let most = chosen
                .iter()
                .map(|instance| self.nearness(instance))
                .max()
                .unwrap_or(0);
            chosen.retain(|instance| self.nearness(instance) == most);
        }
        chosen
    }

    /// Returns the number of parts of the preferred failure domain that an instance shares.
    fn nearness(&self, instance: &Instance) -> usize {
        let shares = |(name, value): (&String, &String)| {
            instance
                .failure_domain
                .iter()
                .any(|(n, v)| n.eq_ignore_ascii_case(name) && v.eq_ignore_ascii_case(value))
        };
        self.failure_domain
            .iter()
            .filter(|part| shares(*part))
            .count()
    }
}

/// An instance that a call may go to, with its current load and latency.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Candidate<'a> {
    /// The instance.
    pub instance: &'a Instance,
    /// The number of connections of this pool to the instance that are in use.
    pub in_use: u32,
    /// The maximum number of connections of this pool to the instance.
    pub max_conns: u32,
    /// The moving average of its response time, which decreases while the instance gets no calls; `None` if it was
    /// never measured.
    pub latency: Option<Duration>,
}

impl<'a> Candidate<'a> {
    /// Creates a candidate that has had no calls yet.
    pub(crate) fn new(instance: &'a Instance) -> Self {
        Candidate {
            instance,
            in_use: 0,
            max_conns: u32::MAX,
            latency: None,
        }
    }
}

/// Chooses the instance that a call goes to.
///
/// You can supply your own strategy: see [`Config::set_balance`](crate::Config::set_balance). The strategy is called
/// for each checkout, from many threads at once, on the thread of the caller, while the pool holds no lock. It should
/// return within microseconds and must not call the pool.
///
/// ```
/// use quorate::{BalanceStrategy, Candidate};
///
/// /// Prefers the raft leader.
/// struct LeaderFirst;
///
/// impl BalanceStrategy for LeaderFirst {
///     fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
///         let leader = candidates.iter().position(|candidate| candidate.instance.is_leader);
///         leader.unwrap_or(0)
///     }
/// }
/// ```
pub trait BalanceStrategy: Send + Sync {
    /// Returns the index of the candidate that the call goes to.
    ///
    /// There is at least one candidate. All are online, and match the role, tier and failure domain of the
    /// configuration. Instances that failed recently are left out if there are others. The candidates are sorted by
    /// uuid, so their order is the same for each call. An index past the end counts as 0.
    ///
    /// If there is no connection to the chosen instance, [`choose_again`](BalanceStrategy::choose_again) is called
    /// with the others.
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize;

    /// Returns the index of one of the remaining candidates, for a call that could not go to its first choice. By
    /// default, this calls [`choose`](BalanceStrategy::choose).
    fn choose_again(&self, candidates: &[Candidate<'_>]) -> usize {
        self.choose(candidates)
    }

    /// Returns an index below `count`, for a strategy that considers only the number of candidates, which is at
    /// least one. If it returns `None`, as it does by default, the list of candidates is made and
    /// [`choose`](BalanceStrategy::choose) is called.
    fn choose_by_count(&self, _count: usize) -> Option<usize> {
        None
    }
}

/// Returns the candidate that `strategy` chooses, or `None` if there is none. With `is_again`, the call has tried
/// another one before.
pub(crate) fn choose<'c, 'a>(
    strategy: &dyn BalanceStrategy,
    candidates: &'c [Candidate<'a>],
    is_again: bool,
) -> Option<&'c Candidate<'a>> {
    match candidates {
        [] => None,
        [only] => Some(only),
        [first, ..] => {
            let index = match is_again {
                true => strategy.choose_again(candidates),
                false => strategy.choose(candidates),
            };
            candidates.get(index).or(Some(first))
        }
    }
}

/// Chooses each instance in turn. The default.
///
/// A call that cannot go to the instance whose turn it is goes to a random other one, and does not advance the rotation
/// again. Otherwise, with three instances of which one is busy, the same neighbour would always get its calls.
#[derive(Debug, Default)]
pub struct RoundRobin {
    next: AtomicUsize,
}

impl RoundRobin {
    /// Begins at a random instance, so that many processes that start at once do not all begin with the same one.
    pub fn new() -> Self {
        RoundRobin {
            next: AtomicUsize::new(fastrand::usize(..=usize::MAX / 2)),
        }
    }

    fn next(&self, count: usize) -> usize {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        turn.checked_rem(count).unwrap_or(0)
    }
}

impl BalanceStrategy for RoundRobin {
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
        self.next(candidates.len())
    }

    fn choose_by_count(&self, count: usize) -> Option<usize> {
        Some(self.next(count))
    }

    fn choose_again(&self, candidates: &[Candidate<'_>]) -> usize {
        RandomChoice.choose(candidates)
    }
}

/// Chooses a random instance.
#[derive(Debug, Default, Clone, Copy)]
pub struct RandomChoice;

impl BalanceStrategy for RandomChoice {
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
        fastrand::usize(..candidates.len().max(1))
    }

    fn choose_by_count(&self, count: usize) -> Option<usize> {
        Some(fastrand::usize(..count.max(1)))
    }
}

/// Chooses the instance with the fewest connections of this pool in use, and a random one among equals.
///
/// All instances are compared, not two random ones. "The power of two choices" suits load figures that are stale or
/// expensive to get, where it keeps all clients from choosing the same instance. Here the counts are exact and local to
/// this pool, and the list of candidates already exists.
#[derive(Debug, Default, Clone, Copy)]
pub struct LeastBusy;

impl BalanceStrategy for LeastBusy {
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
        least(candidates, |a, b| a.in_use < b.in_use)
    }
}

/// Chooses the instance that is likely to respond first. It multiplies the average response time of each by the
/// number of calls that would then be running there, so that not all threads rush to one instance before its
/// average shows it. An instance that has never had a call comes first. One that was slow is tried again after a
/// while, since its average decreases while it gets no calls.
#[derive(Debug, Default, Clone, Copy)]
pub struct LowestLatency;

impl BalanceStrategy for LowestLatency {
    fn choose(&self, candidates: &[Candidate<'_>]) -> usize {
        let cost = |candidate: &Candidate<'_>| {
            let latency = candidate.latency.unwrap_or_default().as_secs_f64();
            latency * (f64::from(candidate.in_use) + 1.0)
        };
        least(candidates, |a, b| {
            let (cost_a, cost_b) = (cost(a), cost(b));
            cost_a < cost_b || (cost_a == cost_b && a.in_use < b.in_use)
        })
    }
}

/// Returns the index of the least candidate. The search starts at a random one, so that equals share the calls.
fn least(
    candidates: &[Candidate<'_>],
    is_less: impl Fn(&Candidate<'_>, &Candidate<'_>) -> bool,
) -> usize {
    let start = fastrand::usize(..candidates.len().max(1));
    let (before, from) = candidates.split_at(start.min(candidates.len()));
    let mut best: Option<(usize, &Candidate<'_>)> = None;
    for (offset, candidate) in from.iter().chain(before).enumerate() {
        if best.is_none_or(|(_, kept)| is_less(candidate, kept)) {
            best = Some((offset, candidate));
        }
    }
    best.map_or(0, |(offset, _)| {
        (start + offset).checked_rem(candidates.len()).unwrap_or(0)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::topology::InstanceState;
    use crate::topology::health::Latency;
    use crate::topology::testing::instance;

    /// 1 and 2 are masters, 3 is a replica, 4 is offline; 2 is in the tier `hot`; 1 and 3 are in data centre 1.
    fn snapshot() -> Snapshot {
        let mut all: Vec<_> = (1..=4).map(instance).collect();
        all[0].is_master = true;
        all[1].is_master = true;
        all.iter_mut()
            .for_each(|one| one.is_replica = !one.is_master);
        all[1].tier = "hot".into();
        all[3].state = InstanceState::Offline;
        for (index, dc, host) in [(0, "1", "A"), (1, "2", "B"), (2, "1", "C"), (3, "1", "D")] {
            let domain = &mut all[index].failure_domain;
            domain.insert("DC".into(), dc.into());
            domain.insert("HOST".into(), host.into());
        }
        Snapshot::new(all)
    }

    fn selected(filter: &Filter, usable: &[u64]) -> Vec<u64> {
        filter
            .select(&snapshot(), |instance| usable.contains(&instance.raft_id))
            .iter()
            .map(|instance| instance.raft_id)
            .collect()
    }

    fn domain(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(n, v)| ((*n).into(), (*v).into()))
            .collect()
    }

    #[test]
    fn role_and_tier_are_strict_filters() {
        let table: [(RoleFilter, &[&str], &[u64]); 7] = [
            (RoleFilter::Any, &[], &[1, 2, 3]),
            (RoleFilter::Master, &[], &[1, 2]),
            (RoleFilter::Replica, &[], &[3]),
            (RoleFilter::Any, &["hot"], &[2]),
            (RoleFilter::Any, &["hot", "default"], &[1, 2, 3]),
            (RoleFilter::Replica, &["hot"], &[]),
            (RoleFilter::Any, &["cold"], &[]),
        ];
        for (role, tiers, expected) in table {
            let filter = Filter {
                role,
                tiers: tiers.iter().map(|tier| (*tier).into()).collect(),
                ..Filter::default()
            };
            assert_eq!(selected(&filter, &[1, 2, 3, 4]), expected, "{filter:?}");
        }
    }

    #[test]
    fn the_failure_domain_is_preferred() {
        type Parts = &'static [(&'static str, &'static str)];
        let table: [(Parts, &[u64], &[u64]); 6] = [
            (&[("dc", "1")], &[1, 2, 3], &[1, 3]),
            (&[("dc", "1"), ("host", "c")], &[1, 2, 3], &[3]),
            // The nearest instance is not usable: the next nearest is chosen, then any.
            (&[("dc", "1"), ("host", "c")], &[1, 2], &[1]),
            (&[("dc", "1")], &[2], &[2]),
            (&[("dc", "9")], &[1, 2, 3], &[1, 2, 3]),
            (&[("rack", "1")], &[1, 2, 3], &[1, 2, 3]),
        ];
        for (parts, usable, expected) in table {
            let filter = Filter {
                failure_domain: domain(parts),
                ..Filter::default()
            };
            assert_eq!(selected(&filter, usable), expected, "{parts:?} {usable:?}");
        }
    }

    #[test]
    fn without_a_healthy_instance_all_allowed_ones_are_tried() {
        assert_eq!(selected(&Filter::default(), &[]), [1, 2, 3]);
        let masters = Filter {
            role: RoleFilter::Master,
            ..Filter::default()
        };
        assert_eq!(selected(&masters, &[3]), [1, 2]);
    }

    const MS: Duration = Duration::from_millis(1);

    fn instances(count: u64) -> Vec<Instance> {
        (0..count).map(instance).collect()
    }

    fn count(strategy: &dyn BalanceStrategy, candidates: &[Candidate<'_>], n: usize) -> Vec<usize> {
        let mut counts = vec![0; candidates.len()];
        for _ in 0..n {
            counts[strategy.choose(candidates)] += 1;
        }
        counts
    }

    #[test]
    fn round_robin_chooses_each_in_turn() {
        let instances = instances(3);
        let candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
        let strategy = RoundRobin::new();
        assert_eq!(count(&strategy, &candidates, 300), [100; 3]);
        let first = strategy.choose(&candidates);
        assert_eq!(strategy.choose(&candidates), (first + 1) % 3);
        // The counter wraps without a panic.
        strategy.next.store(usize::MAX, Ordering::Relaxed);
        strategy.choose(&candidates);
        strategy.choose(&candidates);
    }

    #[test]
    fn round_robin_spreads_retries() {
        fastrand::seed(4);
        for (count, missing) in [(3, &[1][..]), (4, &[0]), (7, &[0, 5]), (7, &[1, 2, 4])] {
            let instances = instances(count);
            let strategy = RoundRobin::new();
            let mut counts = vec![0_u32; instances.len()];
            let calls = 1000 * (instances.len() - missing.len());
            for _ in 0..calls {
                let mut left: Vec<_> = instances.iter().map(Candidate::new).collect();
                let mut is_again = false;
                let chosen = loop {
                    let instance = choose(&strategy, &left, is_again).unwrap().instance;
                    let place = instances.iter().position(|one| one == instance).unwrap();
                    if !missing.contains(&place) {
                        break place;
                    }
                    left.retain(|one| one.instance != instance);
                    is_again = true;
                };
                counts[chosen] += 1;
            }
            for (place, count) in counts.iter().enumerate() {
                let expected = if missing.contains(&place) { 0 } else { 1000 };
                assert!(count.abs_diff(expected) < 100, "{counts:?}");
            }
        }
    }

    #[test]
    fn round_robin_is_even_over_threads() {
        let instances = instances(4);
        let strategy = RoundRobin::new();
        let counts: Vec<AtomicUsize> = (0..4).map(|_| AtomicUsize::new(0)).collect();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    let candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
                    for _ in 0..100 {
                        counts[strategy.choose(&candidates)].fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
        });
        let counts: Vec<_> = counts.iter().map(|c| c.load(Ordering::Relaxed)).collect();
        assert_eq!(counts, [200; 4]);
    }

    #[test]
    fn random_chooses_each_about_equally_often() {
        fastrand::seed(1);
        let instances = instances(4);
        let candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
        for taken in count(&RandomChoice, &candidates, 4000) {
            assert!((850..1150).contains(&taken), "{taken}");
        }
    }

    #[test]
    fn least_busy_takes_the_least_busy_and_shares_among_equals() {
        fastrand::seed(2);
        let instances = instances(4);
        let mut candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
        for (candidate, in_use) in candidates.iter_mut().zip([3, 1, 2, 1]) {
            candidate.in_use = in_use;
        }
        let counts = count(&LeastBusy, &candidates, 1000);
        assert_eq!((counts[0], counts[2]), (0, 0));
        assert!(counts[1] > 400 && counts[3] > 400, "{counts:?}");
    }

    #[test]
    fn lowest_latency_weighs_the_calls_under_way() {
        fastrand::seed(3);
        let instances = instances(3);
        // The latency in ms, and the number of running calls.
        type State = (Option<u32>, u32);
        // The three instances, and the indices that may be chosen.
        let table: [([State; 3], &[usize]); 6] = [
            ([(Some(5), 0), (Some(1), 0), (Some(9), 0)], &[1]),
            // 5 × 1 against 1 × 6
            ([(Some(5), 0), (Some(1), 5), (Some(9), 0)], &[0]),
            ([(Some(5), 0), (Some(1), 0), (None, 0)], &[2]),
            ([(Some(5), 0), (None, 2), (None, 1)], &[2]),
            ([(Some(1), 0), (Some(1), 0), (Some(2), 0)], &[0, 1]),
            ([(None, 0), (None, 0), (None, 0)], &[0, 1, 2]),
        ];
        for (states, expected) in table {
            let mut candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
            for (candidate, (latency, in_use)) in candidates.iter_mut().zip(states) {
                candidate.latency = latency.map(|latency| latency * MS);
                candidate.in_use = in_use;
            }
            let counts = count(&LowestLatency, &candidates, 200);
            let chosen: Vec<_> = (0..3).filter(|index| counts[*index] > 0).collect();
            assert_eq!(chosen, expected, "{states:?}");
        }
    }

    #[test]
    fn an_instance_that_was_slow_once_is_used_again() {
        let instances = instances(3);
        let latencies: Vec<_> = (0..3).map(|_| Latency::default()).collect();
        let mut now = Instant::now();
        let mut first_back = None;
        let mut slow = 0;
        for round in 0..40_000_u32 {
            now += MS;
            let candidates: Vec<_> = instances
                .iter()
                .zip(&latencies)
                .map(|(instance, latency)| Candidate {
                    latency: latency.value(now),
                    ..Candidate::new(instance)
                })
                .collect();
            let chosen = LowestLatency.choose(&candidates);
            // Instance 0 is slow for the first ten seconds, a thousand times slower than the others.
            let took = if chosen == 0 && round < 10_000 {
                slow += 1;
                1000 * MS
            } else {
                MS
            };
            if chosen == 0 && round >= 10_000 {
                first_back.get_or_insert(round);
            }
            latencies[chosen].record(took, now);
        }
        // It got few calls while it was slow, and got calls again within half a minute.
        assert!(slow <= 3, "{slow}");
        assert!(first_back.is_some_and(|at| at < 30_000), "{first_back:?}");
    }

    #[test]
    fn an_index_beyond_the_end_counts_as_the_first() {
        struct Beyond;
        impl BalanceStrategy for Beyond {
            fn choose(&self, _: &[Candidate<'_>]) -> usize {
                usize::MAX
            }
        }
        let instances = instances(2);
        let candidates: Vec<_> = instances.iter().map(Candidate::new).collect();
        assert_eq!(
            choose(&Beyond, &candidates, false).unwrap().instance,
            &instances[0]
        );
        assert!(choose(&Beyond, &[], true).is_none());
    }

    #[test]
    fn no_strategy_panics_on_no_candidate() {
        let strategies: [&dyn BalanceStrategy; 4] = [
            &RoundRobin::new(),
            &RandomChoice,
            &LeastBusy,
            &LowestLatency,
        ];
        for strategy in strategies {
            assert_eq!(strategy.choose(&[]), 0);
        }
    }
}
