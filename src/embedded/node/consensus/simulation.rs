//! Runs `tests/raft`, the simulation of the engine's raft, and lends it the guard, the early elections and the choice of roles.
//! `world.h` there has the same types.
#![allow(unsafe_code)]

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::NodeMetadata;
use crate::embedded::app::roles::{Member, Roles};
use crate::embedded::node::consensus::behind::{Behind, UNKNOWN};
use crate::embedded::node::consensus::guard::{Abstention, Guard};
use crate::embedded::node::consensus::history::Gate;
use crate::embedded::node::consensus::suspicion::{Leader, Suspicion};
use crate::embedded::node::engine::messages::{CALLS, Calls, Filter};
use crate::embedded::node::storage::progress::Recorder;
use crate::logging::Logger;
use crate::node_store::{NodeInfo, NodeRole};
use crate::postgres::tests::basic::{TempDir, run_alone};

/// By raft's numbers.
const ROLES: [NodeRole; 3] = [NodeRole::StandBy, NodeRole::Voter, NodeRole::Spare];

#[repr(C)]
struct Library {
    calls: &'static Calls,
    start: extern "C" fn(Option<&Process>, u64, u64) -> Box<Process>,
    watch: extern "C" fn(&mut Process, u64, u64, bool) -> u64,
    next_role: unsafe extern "C" fn(u64, u64, *const [u64; 4], usize, &mut u64) -> u64,
}

#[repr(C)]
struct Process {
    /// It is first, so that the process is the context of [`CALLS`].
    filter: Arc<dyn Filter>,
    guard: Arc<Guard>,
    suspicion: Suspicion,
    has_witness: bool,
}

extern "C" fn start(before: Option<&Process>, last_term: u64, last_index: u64) -> Box<Process> {
    // No file can be made there, so the records stay in memory.
    let nowhere = Path::new("/dev/null");
    let (progress, is_behind) = before.map(|one| one.guard.records()).unwrap_or_default();
    let abstention = (is_behind || last_index == 0)
        .then(|| Abstention::new(Behind::possibly(UNKNOWN), (last_term, last_index)));
    let guard = Arc::new(Guard::new(
        nowhere,
        Gate::new(nowhere, 0, Vec::new()),
        Logger::default(),
        Recorder::open(nowhere, progress),
        abstention,
    ));
    Box::new(Process {
        filter: guard.clone(),
        guard,
        suspicion: Suspicion::default(),
        has_witness: false,
    })
}

/// `sight` is an `enum sight`.
extern "C" fn watch(process: &mut Process, sight: u64, silence: u64, is_asked: bool) -> u64 {
    let suspicion = &mut process.suspicion;
    match sight {
        0 => (*suspicion, process.has_witness) = (Suspicion::default(), false),
        1 => (suspicion.leader, process.has_witness) = (Leader::Answers, true),
        2 => suspicion.leader = Leader::MayServe,
        3 | 4 if !process.has_witness => suspicion.leader = Leader::Doubtful(Duration::ZERO),
        3 => suspicion.leader = Leader::Ended,
        4 => suspicion.leader = Leader::Unreachable,
        _ => {}
    }
    let pause = suspicion.pause(Duration::from_millis(silence), is_asked);
    pause.map_or(0, |pause| pause.as_millis() as u64)
}

/// # Safety
///
/// `members` must point to `count` of them.
unsafe extern "C" fn next_role(
    occasion: u64,
    own: u64,
    members: *const [u64; 4],
    count: usize,
    role: &mut u64,
) -> u64 {
    // SAFETY: guaranteed by the caller.
    let members = unsafe { std::slice::from_raw_parts(members, count) };
    let member = |&[id, role, failure_domain, is_online]: &[u64; 4]| Member {
        info: NodeInfo {
            role: ROLES[role as usize],
            ..NodeInfo::voter(id, "")
        },
        metadata: (is_online != 0).then_some(NodeMetadata {
            failure_domain,
            weight: 0,
        }),
    };
    let roles = Roles {
        voters: 3,
        standbys: 1,
        members: members.iter().map(member).collect(),
    };
    let change = match occasion {
        0 => roles.on_start(own).map(|role| (own, role)),
        1 => roles
            .on_handover(own)
            .map(|one| (one.candidates[0].id, one.role)),
        _ => roles
            .adjustment(own)
            .map(|one| (one.candidates[0].id, one.role)),
    };
    change.map_or(0, |(id, chosen)| {
        *role = ROLES.iter().position(|one| *one == chosen).unwrap() as u64;
        id
    })
}

#[test]
fn a_simulated_cluster_is_safe_and_recovers() {
    // It forks for each seed.
    if !run_alone("a_simulated_cluster_is_safe_and_recovers") {
        return;
    }
    let directory = TempDir::new();
    let folder = directory.path().join("build");
    let built = Command::new("tests/raft/build.sh")
        .arg(&folder)
        // The runtime of a sanitizer is not for the compiler.
        .env_remove("LD_PRELOAD")
        .status()
        .unwrap();
    assert!(built.success());
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (first, count) = (number("RAFT_SEED", 1), number("RAFT_SEEDS", 300));
    let rust = Library {
        calls: &CALLS,
        start,
        watch,
        next_role,
    };
    // SAFETY: the library has just been built, and this is the type of the function in `world.c`.
    let failures = unsafe {
        let library = libloading::Library::new(folder.join("libdqlite.so.0")).unwrap();
        let simulate =
            library.get::<extern "C" fn(&Library, u64, u64) -> u64>(b"quorate_engine_simulate");
        simulate.unwrap()(&rust, first, count)
    };
    assert_eq!(failures, 0);
}
