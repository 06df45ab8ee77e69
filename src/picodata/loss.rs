//! Finds out whether an instance that keeps calls waiting is lost.
//!
//! An instance runs its SQL on one thread, so a heavy statement can keep it from answering anybody. It counts as lost only if its
//! machine accepts no connection, or if the cluster has declared it offline and it answers no login. Either way another
//! instance must respond, or the fault may be in this machine's own network.

use std::sync::Arc;

use crate::picodata::members::Members;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Attempt;
use crate::pool::lookout::Silence;
use crate::postgres::liveness::{CONNECT_TIME, PAUSE, Pulse, is_silence};
use crate::postgres::login::Login;

/// The most instances that are asked for a sign of life each time.
const WITNESSES: usize = 3;

/// Returns why the instance counts as lost, and keeps calls away from it; or `None` once no call waits.
pub(super) fn await_loss(
    cluster: &Cluster,
    members: &Members,
    login: &Login,
    silence: &Silence<'_>,
) -> Option<String> {
    let (server, mut pulse) = (silence.server, Pulse::default());
    while silence.lasts(PAUSE) {
        let reason = if cluster.at(server).is_some_and(|one| one.is_online()) {
            let call = silence.within(CONNECT_TIME);
            let dialled = login.dial(server, &call);
            (dialled.is_err_and(|error| is_silence(&error)))
                .then_some("its machine cannot be reached")
        } else {
            let beats = pulse.beats(login, silence, |call| {
                members.connect(server, Attempt::ALONE, call)
            });
            (!beats).then_some("the cluster no longer lists it as online")
        };
        if let Some(reason) = reason
            && has_witness(cluster, members, silence)
        {
            cluster.leave_out(server);
            return Some(format!("the instance does not respond, and {reason}"));
        }
    }
    None
}

fn has_witness(cluster: &Cluster, members: &Members, silence: &Silence<'_>) -> bool {
    let mut others = cluster.addresses();
    others.retain(|other| other != silence.server);
    fastrand::shuffle(&mut others);
    others.sort_by_key(|other| cluster.is_left_out(other));
    let responds = |other: &Arc<str>| {
        let connected = members.connect(other, Attempt::ALONE, &silence.within(CONNECT_TIME));
        connected.is_ok()
    };
    others.iter().take(WITNESSES).any(responds)
}
