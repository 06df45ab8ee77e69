//! Finds out whether an instance that keeps calls waiting is lost.
//!
//! An instance runs its SQL on one thread, so a heavy statement can keep it from answering anybody. It counts as lost only if its
//! machine accepts no connection, or if the cluster has declared it offline and it answers no login. Either way another
//! instance must respond, or the fault may be in this machine's own network.
//!
//! The cluster also declares a busy instance offline. So a call that may be the cause is *spared*: it goes on waiting, and is not repeated.

use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt;

use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::net::socket::{Idle, Socket};
use crate::picodata::members::{Members, Visit};
use crate::picodata::watch::Watch;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Session;
use crate::pool::lookout::Silence;
use crate::postgres::liveness::{CONNECT_TIME, PAUSE, is_silence};
use crate::postgres::login::Login;
use crate::postgres::picodata::weight::allows_heavy;

/// The most instances that are asked for a sign of life each time.
const WITNESSES: usize = 3;
/// The keep-alive probes that a machine may miss before it is dialled again.
const MISSED_PROBES: u32 = 2;
/// How long the answer on an open connection may take.
const PING_TIME: Duration = Duration::from_millis(500);

const UNREACHABLE: &str = "the instance does not respond, and its machine cannot be reached";
const OFFLINE: &str = "the instance does not respond, and the cluster no longer lists it as online";
const FORWARDED: &str = "the query may be waiting for a master that has gone down";

/// How long the last answer about the limit of steps spares a login for the next.
const LIMIT_LASTS: Duration = Duration::from_secs(10);

/// Whether statements without a limit of their own may be heavy, as an instance has last said.
#[derive(Default)]
pub(super) struct StepLimit(Mutex<Option<(bool, Deadline)>>);

impl StepLimit {
    fn known(&self) -> Option<bool> {
        let (is_high, until) = (*self.0.lock())?;
        (!until.has_passed()).then_some(is_high)
    }

    fn ask(&self, witness: &mut Visit, silence: &Silence<'_>) -> Option<bool> {
        let own = Arc::clone(&witness.session.options);
        let is_high = allows_heavy(
            &mut witness.session,
            own.options.as_deref(),
            &silence.within(CONNECT_TIME),
        )
        .ok()?;
        *self.0.lock() = Some((is_high, Deadline::after(LIMIT_LASTS)));
        Some(is_high)
    }
}

/// Returns why the instance counts as lost, and keeps calls away from it; or `None` once no call waits.
pub(super) fn await_loss(
    cluster: &Cluster,
    members: &Members,
    (login, limit, watch): (&Login, &StepLimit, &Watch),
    silence: &Silence<'_>,
) -> Option<String> {
    let (server, mut pulse, mut kept) = (silence.server, None, None);
    // A supervisor may end a busy instance long before the cluster lists it as offline.
    let ask = || limit.ask(&mut find_witness(cluster, members, silence)?, silence);
    let lasts = || {
        let is_other = |visit: &Visit| is_other(visit, silence);
        let ask_open = || watch.ask_if_open(is_other, |visit| limit.ask(visit, silence));
        let is_weighed = silence.weigh(|| ask_open().or_else(|| limit.known()).or_else(ask));
        watch.gate.note_hang();
        if let Some(time) = watch.gate.refused_for().filter(|_| is_weighed) {
            // They would not turn to its successor, and their connections are needed for the other replicasets.
            silence.cut_queries(time, FORWARDED);
        }
        silence.lasts(PAUSE)
    };
    while lasts() {
        let listed = silence
            .remote()
            .instance
            .as_ref()
            .and_then(|uuid| members.instance(uuid));
        let is_online = listed
            .map(Arc::new)
            .or_else(|| cluster.at(server))
            .is_some_and(|one| one.is_online());
        let verdict = if (is_online || silence.has_spared())
            && !is_reachable(login, &mut kept, silence)
        {
            UNREACHABLE
        } else if !is_online && silence.has_call() && !answers(members, login, &mut pulse, silence)
        {
            OFFLINE
        } else {
            continue;
        };
        let Some(mut witness) = find_witness(cluster, members, silence) else {
            continue;
        };
        // The address may serve for another instance by now.
        let is_its = |uuid: &Arc<str>| cluster.at(server).is_none_or(|one| one.uuid == *uuid);
        if witness.address != *server && silence.remote().instance.as_ref().is_none_or(is_its) {
            cluster.leave_out(server);
        }
        if verdict == UNREACHABLE {
            return Some(verdict.to_owned());
        }
        if !silence.weigh(|| limit.ask(&mut witness, silence)) {
            continue;
        }
        if !silence.spare(verdict) {
            return Some(verdict.to_owned());
        }
        members.logger.warn(format_args!(
            "{server}: {verdict}; a statement with a high sql_vdbe_opcode_max may be the cause, and goes on waiting"
        ));
    }
    None
}

/// Reports whether a session is known to be with another instance than the silent one.
fn is_other(visit: &Visit, silence: &Silence<'_>) -> bool {
    match (&visit.uuid, &silence.remote().instance) {
        (Some(found), Some(silent)) => found != silent,
        _ => visit.address != *silence.server,
    }
}

/// Reports whether the instance says anything, be it a refusal. A session with it is `kept` for the next question.
fn answers(
    members: &Members,
    login: &Login,
    kept: &mut Option<Visit>,
    silence: &Silence<'_>,
) -> bool {
    kept.take_if(|visit| visit.session.ping(&silence.within(PING_TIME)).is_err());
    if kept.is_none() {
        let call = silence.within(CONNECT_TIME + login.allowance(false));
        match members.visit(silence.server, &call) {
            Ok(visit) => *kept = Some(visit).filter(|visit| !is_other(visit, silence)),
            Err(error) => return !is_silence(&error),
        }
    }
    kept.is_some()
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
    match login.dial(silence, &silence.within(CONNECT_TIME)) {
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

/// Returns a session with another instance. The address of the silent one is tried last, if it may lead to others.
fn find_witness(cluster: &Cluster, members: &Members, silence: &Silence<'_>) -> Option<Visit> {
    let mut others = cluster.addresses();
    others.retain(|other| other != silence.server || silence.remote().instance.is_some());
    fastrand::shuffle(&mut others);
    others.sort_by_key(|other| (other == silence.server, cluster.is_left_out(other)));
    let visit = |other: &Arc<str>| {
        let visit = members.visit(other, &silence.within(CONNECT_TIME));
        visit.ok().filter(|visit| is_other(visit, silence))
    };
    others.iter().take(WITNESSES).find_map(visit)
}
