//! Support for Picodata, a distributed SQL database that speaks PostgreSQL's protocol: what it adds to `postgres`.
//!
//! | module | purpose |
//! | --- | --- |
//! | `backend` | implements the backend of a pool: finds the instances, and opens sessions with them |
//! | `discovery` | reads the topology |
//! | `nearest` | chooses the instance for the rows of a call |
//! | `refusals` | tells which errors of connecting may pass |
//! | `sharding` | computes the bucket of a row, and finds the instance that has it |

mod backend;
pub(crate) mod discovery;
mod nearest;
mod refusals;
pub(crate) mod sharding;

use std::sync::Arc;

use crate::config::Config;
use crate::error::Result;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Backend;

pub(crate) fn backend(config: &Config, cluster: Arc<Cluster>) -> Result<Box<dyn Backend>> {
    Ok(Box::new(backend::PicodataBackend::new(config, cluster)?))
}

#[cfg(test)]
mod tests;
