//! Finds out whether an instance that keeps calls waiting is lost.
//!
//! An instance runs its SQL on one thread, so a heavy statement can keep it from answering anybody. It counts as lost only if its
//! machine accepts no connection, or if the cluster has declared it offline and it answers no login. Either way another
//! instance must respond, or the fault may be in this machine's own network.

use std::sync::Arc;

use rustix::net::sockopt;

use crate::net::socket::{Idle, Socket};
use crate::picodata::members::Members;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Attempt;
use crate::pool::lookout::Silence;
use crate::postgres::liveness::{CONNECT_TIME, PAUSE, Pulse, is_silence};
use crate::postgres::login::Login;

/// The most instances that are asked for a sign of life each time.
const WITNESSES: usize = 3;
/// The keep-alive probes that a machine may miss before it is dialled again.
const MISSED_PROBES: u32 = 2;

/// Returns why the instance counts as lost, and keeps calls away from it; or `None` once no call waits.
pub(super) fn await_loss(
    cluster: &Cluster,
    members: &Members,
    login: &Login,
    silence: &Silence<'_>,
) -> Option<String> {
    let (server, mut pulse, mut kept) = (silence.server, Pulse::default(), None);
    while silence.lasts(PAUSE) {
        let reason = if cluster.at(server).is_some_and(|one| one.is_online()) {
            (!is_reachable(login, &mut kept, silence)).then_some("its machine cannot be reached")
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

/// Reports whether the machine of the instance responds. A connection to it is kept, and the kernel probes that one.
///
/// Each further connection would stay in the queue of a busy instance, which has room for 128. Once that is full, the machine
/// answers no dial, as if it were gone.
fn is_reachable(login: &Login, kept: &mut Option<Socket>, silence: &Silence<'_>) -> bool {
    if let Some(mut socket) = kept.take()
        && socket.idle() == Idle::Ready
    {
        *kept = Some(socket);
        return true;
    }
    match login.dial(silence.server, &silence.within(CONNECT_TIME)) {
        Ok(socket) => {
            *kept = Some(socket).filter(start_probes);
            true
        }
        Err(error) => !is_silence(&error),
    }
}

/// Returns false for a socket that has no probes, such as a Unix socket from the program's dial function.
fn start_probes(socket: &Socket) -> bool {
    sockopt::set_socket_keepalive(socket, true).is_ok()
        && sockopt::set_tcp_keepidle(socket, PAUSE).is_ok()
        && sockopt::set_tcp_keepintvl(socket, PAUSE).is_ok()
        && sockopt::set_tcp_keepcnt(socket, MISSED_PROBES).is_ok()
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
