//! Support for Picodata, a distributed SQL database that speaks PostgreSQL's protocol: what it adds to `postgres`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `backend` | implements the backend of a pool: chooses an instance, and opens a session with it |
//! | `watch` | keeps the topology and the maps of the buckets up to date |
//! | `discovery`, `status` | the queries for the topology, and for the state of one instance |
//! | `members` | tells the cluster's instances from other servers, and finds addresses that lead to them |
//! | `rights` | remembers which tables the user may not read |
//! | `gate` | holds a statement back while a replicaset is offline, a master is lost or buckets move |
//! | `masters` | waits until the masters have what the pool has written to global tables |
//! | `nearest` | chooses the instance for the rows of a call |
//! | `refusals` | tells which errors of connecting may pass |
//! | `loss` | tells a lost instance from a busy one |
//! | `scan` | reads a table page by page |
//! | `sharding` | computes the bucket of a row, and finds the instance that has it |

pub(crate) mod backend;
pub(crate) mod discovery;
mod gate;
mod loss;
mod masters;
mod members;
mod nearest;
mod refusals;
mod rights;
mod scan;
pub(crate) mod sharding;
pub(crate) mod status;
mod watch;

#[cfg(test)]
mod tests;
