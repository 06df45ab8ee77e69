//! Finds the instance that is nearest to the rows of a call.

use std::cell::Cell;
use std::sync::Arc;

use crate::picodata::sharding::Sharding;
use crate::pool::driver::{RoutingHint, Target};
use crate::sql::{Dialect, inserts_one_row, is_ddl};
use crate::topology::{Instance, Snapshot};
use crate::value::params::{BatchItem, Params};

/// The call waits for that master.
pub(super) const NO_MASTER: &str =
    "the replicaset that the row belongs to has no master that is online yet; nothing was sent";

/// Returns the instance that is nearest to what a call is for. Sets `is_lost` if no instance could run the call.
pub(super) fn nearest<'s>(
    sharding: &Sharding,
    target: &Target<'_>,
    snapshot: &'s Snapshot,
    is_lost: &Cell<bool>,
) -> Option<&'s Arc<Instance>> {
    match target.hint {
        RoutingHint::Any => None,
        // The leader runs the statement, whichever instance receives it.
        RoutingHint::Statement(sql, _) if is_ddl(sql, Dialect::Postgres) => snapshot.leader(),
        RoutingHint::Statement(sql, params) => {
            let owner = sharding.of_statement(sql, params, target.refresh)?;
            let master = online_master(&owner.replicaset, snapshot);
            if master.is_none()
                && awaits_promotion(&owner.replicaset, snapshot)
                && inserts_one_row(sql, Dialect::Postgres)
            {
                is_lost.set(true);
            }
            master.filter(|_| owner.is_settled)
        }
        RoutingHint::Batch(items) => of_batch(sharding, items, target, snapshot),
        RoutingHint::Bucket { tier, bucket } => {
            let replicaset = sharding.of_bucket(tier, bucket, target.refresh)?;
            online_master(&replicaset, snapshot)
        }
    }
}

/// Returns the one master that all statements of a batch are for, or `None` if they differ, or one is not known.
fn of_batch<'s>(
    sharding: &Sharding,
    items: &[BatchItem],
    target: &Target<'_>,
    snapshot: &'s Snapshot,
) -> Option<&'s Arc<Instance>> {
    let mut replicasets = items.iter().map(|item| {
        let replicaset = item
            .params
            .with_values(|params| Ok(sharding.of_statement(&item.sql, params, target.refresh)));
        replicaset.ok().flatten()?.settled()
    });
    let first = replicasets.next()??;
    replicasets
        .all(|replicaset| replicaset.as_ref() == Some(&first))
        .then(|| online_master(&first, snapshot))?
}

fn online_master<'s>(replicaset: &str, snapshot: &'s Snapshot) -> Option<&'s Arc<Instance>> {
    let master = snapshot.master(replicaset);
    master.filter(|master| master.is_online())
}

/// Reports whether a replicaset whose master is not online has a replica to take over. Without one, the `gate` decides.
fn awaits_promotion(replicaset: &str, snapshot: &Snapshot) -> bool {
    let mut cluster = snapshot.instances().iter();
    snapshot.master(replicaset).is_some()
        && cluster.any(|one| *one.replicaset == *replicaset && one.is_online())
}
