//! The mode of a tier's replication, as the health status of one of its instances shows it (`http_server/health.rs`). Unlike the
//! tables of the cluster, that needs no right.

use serde_json::Value as Json;

/// Reports whether the master confirms its transactions with a majority, unless the status does not tell. The master then owns the
/// queue of those that wait, and no instance complains of that.
pub(crate) fn is_synchronous(status: &Json) -> Option<bool> {
    let issues = status["issues"].as_array().into_iter().flatten();
    let complains = issues
        .filter_map(Json::as_str)
        .any(|issue| issue.contains("limbo"));
    Some(status["limboOwner"].as_u64()? != 0 && !complains)
}
