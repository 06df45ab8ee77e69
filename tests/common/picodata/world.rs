//! The whole state of the cluster, owned by the one thread that serves it.

use std::collections::{HashMap, VecDeque};
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

use super::auth::Users;
use super::catalog::Catalog;
use super::engine::Engine;
use super::error::PgError;
use super::plan::Plan;
use super::tls::Certificates;

/// The number of last statements that an instance remembers.
const REMEMBERED: usize = 200;

/// The release of Picodata to imitate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Release {
    /// 25.5: no statement metadata, and no special error code for a stale statement.
    #[default]
    V25,
    /// 26.1: supports `pico_query_metadata` and `pico_stmt_invalidation`.
    V26,
    /// 26.2: has blocks with conditions, `EXPLAIN (BUCKETS)`, and subscripts for JSON.
    V26_2,
}

/// What happens to a statement instead of its normal response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// Fails with this code and message.
    Refuse(&'static str, String),
    /// Does not run, and its connection gets no more responses.
    Stall,
    /// Does not run, and its connection is closed.
    Close,
    /// Runs, but its connection is closed before the response.
    RunAndClose,
    /// Runs, but fails with this code and message.
    RunAndRefuse(&'static str, String),
    /// Ends the instance when it is prepared, as a panic of the server does.
    EndInstance,
}

/// The statistics of an instance.
#[derive(Debug, Clone, Default)]
pub struct Counters {
    pub connections_open: u64,
    pub connections_total: u64,
    /// The number of queries in the simple protocol, and of portals run for the first time.
    pub statements: u64,
    pub parses: u64,
    pub auth_failures: u64,
    pub cancel_requests: u64,
    /// The last statements, oldest first.
    pub last: VecDeque<String>,
    /// The number of statements that were refused for lack of a right, each of which is a record in the audit log.
    pub denials: u64,
    /// The number of runs of each text.
    pub runs: HashMap<String, usize>,
}

/// The process of an instance, if it has one.
#[derive(Default)]
pub struct Node {
    pub listener: Option<TcpListener>,
    /// Whether the instance keeps its sockets and sends no responses.
    pub hung: bool,
    /// The delay of every response.
    pub delay: Duration,
    /// A counter that increases whenever all connections must be dropped.
    pub generation: u64,
    pub counters: Counters,
    /// Whether the instance refuses every password, as after too many wrong ones.
    pub locks_out: bool,
    pub lag: Option<super::lag::Lag>,
    pub cut_off: Option<super::partition::CutOff>,
    /// The faults to inject: the text that a statement must contain, the fault, and how many more times.
    pub faults: Vec<(String, Fault, usize)>,
}

pub struct World {
    pub first_values: super::doubles::FirstValues,
    pub engine: Engine,
    pub catalog: Catalog,
    pub users: Users,
    pub release: Release,
    pub tls: Option<Certificates>,
    /// One for each instance of the catalog.
    pub nodes: Vec<Node>,
    /// The listener for virtual instances, on every loopback address.
    pub wildcard: Option<TcpListener>,
    /// The virtual instances that the wildcard listener responds for.
    pub virtuals: HashMap<Ipv4Addr, usize>,
    /// The time from which the instances know that there is no quorum.
    pub quorum_lost_at: Option<Instant>,
    /// The index of the last write to a global table in raft's log.
    pub raft_index: u64,
}

impl World {
    pub fn counters(&mut self, node: usize) -> &mut Counters {
        &mut self.nodes[node].counters
    }

    pub fn note_statement(&mut self, node: usize, sql: &str) {
        let counters = self.counters(node);
        counters.statements += 1;
        if counters.last.len() == REMEMBERED {
            counters.last.pop_front();
        }
        counters.last.push_back(sql.to_owned());
        *counters.runs.entry(sql.to_owned()).or_default() += 1;
    }

    /// Returns the fault that a test has set for a statement, if any.
    pub fn fault(&mut self, node: usize, sql: &str) -> Option<Fault> {
        // It reaches no storage, but needs the rights of its statement.
        let is_plan = sql.starts_with("EXPLAIN") && !sql.starts_with("EXPLAIN (CONTEXT)");
        let applies = |fault: &Fault| {
            !is_plan || matches!(fault, Fault::Refuse(_, text) if text.contains("AccessDenied"))
        };
        let faults = &mut self.nodes[node].faults;
        let found = faults
            .iter_mut()
            .find(|(text, fault, left)| *left > 0 && sql.contains(&**text) && applies(fault))?;
        found.2 -= 1;
        Some(found.1.clone())
    }

    /// Ends an instance if it has the fault [`Fault::EndInstance`] for a text that it prepares, and reports whether it had.
    pub fn ends_instance(&mut self, node: usize, sql: &str) -> bool {
        let node = &mut self.nodes[node];
        let mut faults = node.faults.iter();
        let ends =
            faults.any(|(text, fault, _)| *fault == Fault::EndInstance && sql.contains(text));
        if ends {
            node.listener = None;
            node.generation += 1;
        }
        ends
    }

    pub fn quorum_lost(&self) -> bool {
        self.quorum_lost_at.is_some()
    }

    /// Makes the `pico_…` functions return the results of one instance.
    pub fn select_instance(&self, node: usize) {
        let unknown = self.quorum_lost_at.is_some_and(|at| Instant::now() >= at);
        let leader = self.catalog.leader.filter(|_| !unknown);
        let leader = leader.map(|leader| &self.catalog.instances[leader]);
        let mut facts = self.engine.facts();
        facts.me.clone_from(&self.catalog.instances[node].uuid);
        facts.leader_id = leader.map_or(0, |leader| leader.raft_id);
        facts.leader_uuid = leader.map(|leader| leader.uuid.clone());
    }

    /// Returns a storage's error for a statement that names a table which has changed or was dropped since the
    /// statement was prepared, even if another table has its name now.
    pub fn stale(&self, plan: &Plan) -> Option<&'static str> {
        plan.tables.iter().find_map(|(name, known)| {
            let table = self.engine.table(name);
            match table.filter(|table| table.version == *known || table.created_version() <= *known)
            {
                Some(table) if table.version == *known => None,
                Some(_) => Some("storage schema version different from router"),
                None => Some("space metadata for table: 1025 not found"),
            }
        })
    }

    /// Returns the error for a duplicate key. The first replicaset holds all rows, so an instance of another
    /// one gets the error from there, wrapped.
    pub fn duplicate_key(&self, node: usize, table: &str) -> PgError {
        let inner = PgError::duplicate_key(table);
        if self.catalog.instances[node].replicaset == 0 {
            PgError::sql(format!("box error: {inner}"))
        } else {
            self.remote(node, &inner)
        }
    }

    /// Returns an error that happened on a replicaset other than the instance's own, if there is one.
    pub fn remote(&self, node: usize, inner: &str) -> PgError {
        let own = self.catalog.instances[node].replicaset;
        let sets = &self.catalog.replicasets;
        let other = if own == 0 { sets.len() - 1 } else { 0 };
        PgError::remote(&sets[other].uuid, inner)
    }
}
