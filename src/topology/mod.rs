//! The instances of a cluster, and the choice of one for a call.
//!
//! | file | contents |
//! | --- | --- |
//! | `snapshot` | the instances, as the cluster describes them, and what has changed since the last description |
//! | `balance` | which of them a call may go to (role, tier, failure domain), and the choice of one |
//! | `health` | whether an instance that failed gets calls, and its average response time |
//! | `replication` | whether a tier is synchronous |
//!
//! Nothing here does I/O, reads a clock or starts a thread: a worker reads the cluster's tables and creates
//! a [`Snapshot`], and a router passes the current time to these types.

mod balance;
mod health;
pub(crate) mod replication;
mod snapshot;

pub use crate::topology::balance::{
    BalanceStrategy, Candidate, LeastBusy, LowestLatency, RandomChoice, RoundRobin,
};
pub(crate) use crate::topology::balance::{Filter, RoleFilter, choose};
pub(crate) use crate::topology::health::Health;
pub(crate) use crate::topology::snapshot::{Change, Snapshot, diff};
pub use crate::topology::snapshot::{Instance, InstanceState};

#[cfg(test)]
pub(crate) use crate::topology::snapshot::testing;
