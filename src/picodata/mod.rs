//! Support for Picodata, a distributed SQL database that speaks PostgreSQL's protocol: what it adds to `postgres`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `backend` | implements the backend of a pool: finds the instances, and opens sessions with them |
//! | `discovery` | reads the topology |
//! | `masters` | waits until the masters have what the pool has written to global tables |
//! | `nearest` | chooses the instance for the rows of a call |
//! | `refusals` | tells which errors of connecting may pass |
//! | `scan` | reads a table page by page |
//! | `sharding` | computes the bucket of a row, and finds the instance that has it |

pub(crate) mod backend;
pub(crate) mod discovery;
mod masters;
mod nearest;
mod refusals;
mod scan;
pub(crate) mod sharding;

#[cfg(test)]
mod tests;
