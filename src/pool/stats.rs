//! The statistics of a pool.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::lock::Mutex;
use crate::pool::inner::PoolInner;
use crate::pool::queue::Queue;
use crate::system;
use crate::topology::Instance;

/// The current state of a pool, and its counters since it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Stats {
    /// The maximum number of connections to one endpoint.
    pub max_conns: u32,
    /// Connections, in use and idle.
    pub connections: u32,
    /// Idle connections.
    pub idle: u32,
    /// Connections in use, including those that are being opened or closed.
    pub in_use: u32,
    /// Callers that are waiting for a connection.
    pub waiting: u32,
    /// The total number of checkouts.
    pub acquires: u64,
    /// The total number of times a caller had to wait because all connections were in use.
    pub waits: u64,
    /// The total time that callers have waited for a connection.
    pub wait_time: Duration,
    /// The total number of connections opened.
    pub connects: u64,
    /// The total number of failed attempts to open a connection.
    pub connect_failures: u64,
    /// The total number of calls that failed because a connection broke, a deadline passed, or a node was not the
    /// leader.
    pub failures: u64,
    /// The total number of times another node became the leader.
    pub leader_changes: u64,
    /// The total number of times the topology was read, including failed attempts, but not a read that the pool's first
    /// call made itself.
    pub refreshes: u64,
    /// The total number of times the topology could not be read. The last good one stays in use.
    pub refresh_failures: u64,
    /// The time since the topology was last read; `None` if it never was.
    pub topology_age: Option<Duration>,
    /// Whether the last attempt to read the topology failed, so that an older one is in use.
    pub topology_failing: bool,
    /// With Picodata: the number of instances in the cluster, including those that are offline.
    pub instances: u32,
    /// With Picodata: the number of instances that calls may go to now.
    pub usable_instances: u32,
    /// With dqlite: the total number of group commits, in which a write of this pool has shared a commit.
    pub groups: u64,
    /// The total number of writes that were part of a group commit.
    pub grouped_writes: u64,
    /// The largest number of writes in one group commit, with those of other clients.
    pub largest_group: u64,
    /// Connections that are being opened. They also count as in use.
    pub opening: u32,
    /// The total number of checkouts that found no idle connection, and got one after they had waited for it or opened it.
    pub empty_acquires: u64,
    /// The total time that those checkouts took.
    pub empty_acquire_time: Duration,
    /// The total number of checkouts that were cancelled or timed out.
    pub cancelled_acquires: u64,
    /// The total number of connections that were closed because they reached their maximum lifetime; see the option
    /// `pool_max_conn_lifetime`.
    pub lifetime_closes: u64,
    /// The total number of connections that were closed for being idle; see the option `pool_max_conn_idle_time`.
    pub idle_closes: u64,
    /// The total number of statements that have shared a connection instead of waiting for one; see the option `multiplexing`.
    pub multiplexed: u64,
    /// With an embedded database: the total number of queries that have run on the calling thread, without a request to
    /// the node.
    pub local_reads: u64,
}

/// The state of a pool's connections to one node or instance.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndpointStats {
    /// The address of the node or instance.
    pub address: Arc<str>,
    /// Connections, in use and idle.
    pub connections: u32,
    /// Idle connections.
    pub idle: u32,
    /// Connections in use, including those that are being opened or closed.
    pub in_use: u32,
    /// Callers that are waiting for a connection.
    pub waiting: u32,
    /// Whether calls avoid the endpoint for now, because several have failed there.
    pub left_out: bool,
    /// The moving average of its response time. `None` if it is not measured; only a strategy that compares
    /// latencies needs it.
    pub latency: Option<Duration>,
}

/// A number that only grows.
#[derive(Debug, Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    pub(super) fn add(&self, number: u64) {
        self.0.fetch_add(number, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What a pool counts; [`Stats`] says what each number means.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(super) acquires: Counter,
    pub(super) waits: Counter,
    pub(super) wait_nanos: Counter,
    pub(super) connects: Counter,
    pub(super) connect_failures: Counter,
    pub(super) failures: Counter,
    pub(super) opening: AtomicU32,
    empty_acquires: Counter,
    empty_acquire_nanos: Counter,
    cancelled_acquires: Counter,
    pub(super) lifetime_closes: Counter,
    pub(super) idle_closes: Counter,
    multiplexed: Counter,
    refreshes: Counter,
    refresh_failures: Counter,
    topology: Mutex<TopologyState>,
}

#[derive(Debug, Default)]
struct TopologyState {
    read: Option<Instant>,
    is_failing: bool,
}

impl Counters {
    /// Counts a checkout that found no idle connection, and got one after `time`.
    pub(super) fn count_empty_acquire(&self, time: Duration) {
        self.empty_acquires.add(1);
        self.empty_acquire_nanos.add(time.as_nanos() as u64);
    }

    /// Counts a checkout that was cancelled or ran out of time.
    pub(crate) fn count_cancelled_acquire(&self) {
        self.cancelled_acquires.add(1);
    }

    pub(super) fn count_multiplexed(&self) {
        self.multiplexed.add(1);
    }

    pub(crate) fn refreshed(&self, ok: bool) {
        self.refreshes.add(1);
        let mut topology = self.topology.lock();
        topology.is_failing = !ok;
        if ok {
            topology.read = Some(system::now());
        } else {
            self.refresh_failures.add(1);
        }
    }

    /// Returns the counters and the state of the topology. The fields that describe connections and instances are
    /// left at 0.
    pub(crate) fn stats(&self) -> Stats {
        let topology = self.topology.lock();
        Stats {
            acquires: self.acquires.get(),
            waits: self.waits.get(),
            wait_time: Duration::from_nanos(self.wait_nanos.get()),
            connects: self.connects.get(),
            connect_failures: self.connect_failures.get(),
            failures: self.failures.get(),
            refreshes: self.refreshes.get(),
            refresh_failures: self.refresh_failures.get(),
            opening: self.opening.load(Ordering::Relaxed),
            empty_acquires: self.empty_acquires.get(),
            empty_acquire_time: Duration::from_nanos(self.empty_acquire_nanos.get()),
            cancelled_acquires: self.cancelled_acquires.get(),
            lifetime_closes: self.lifetime_closes.get(),
            idle_closes: self.idle_closes.get(),
            multiplexed: self.multiplexed.get(),
            topology_age: topology.read.map(system::elapsed),
            topology_failing: topology.is_failing,
            ..Stats::default()
        }
    }
}

impl PoolInner {
    /// Returns the state of the endpoints that calls go to, whether or not there are connections to them, sorted by
    /// address.
    pub(crate) fn endpoint_stats(&self) -> Vec<EndpointStats> {
        let active = self.endpoints.lock().active.clone();
        let known = self.cluster.addresses();
        let mut addresses: Vec<_> = known.into_iter().chain(active.keys().cloned()).collect();
        addresses.sort_unstable();
        addresses.dedup();
        let stats_of = |address: Arc<str>| {
            let queue = active.get(&address).map(|endpoint| &endpoint.queue);
            let (connections, idle) = queue.map_or((0, 0), Queue::items);
            EndpointStats {
                connections,
                idle,
                in_use: queue.map_or(0, Queue::in_use),
                waiting: (active.get(&address)).map_or(0, |one| one.waiting()),
                left_out: self.cluster.is_left_out(&address),
                latency: self.cluster.latency(&address),
                address,
            }
        };
        addresses.into_iter().map(stats_of).collect()
    }

    pub(crate) fn instances(&self) -> Vec<Instance> {
        let instances = self.cluster.snapshot();
        // Without a topology, the hosts stand in for the instances. They have no id.
        let instances = instances.iter().filter(|one| one.raft_id != 0);
        instances.map(|one| Instance::clone(one)).collect()
    }

    pub(crate) fn stats(&self) -> Stats {
        let mut stats = self.counters.stats();
        stats.max_conns = self.config.pool.max_conns;
        stats.leader_changes = self.cluster.leader_changes();
        stats.local_reads = self.cluster.local_reads().load(Ordering::Relaxed);
        [stats.groups, stats.grouped_writes, stats.largest_group] =
            self.cluster.shared_commits.counts();
        let (instances, usable) = self.cluster.count();
        stats.instances = u32::try_from(instances).unwrap_or(u32::MAX);
        stats.usable_instances = u32::try_from(usable).unwrap_or(u32::MAX);
        for endpoint in self.all_endpoints() {
            let (connections, idle) = endpoint.queue.items();
            stats.connections += connections;
            stats.idle += idle;
            stats.in_use += endpoint.queue.in_use();
            stats.waiting += endpoint.waiting();
        }
        stats
    }
}
