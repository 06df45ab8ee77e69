//! The driver in a simulated world: its own code, unchanged, over a network, a clock and servers made from one seed.
//!
//! The driver calls the system through the functions in `src/system.rs`, which this module implements. A failover of
//! 30 seconds thus takes a millisecond, and each run can be repeated to the byte.
//!
//! | file | content |
//! | --- | --- |
//! | `campaign` | many runs, and the smallest plan of one that fails |
//! | `run` | one run: its plan, made from the seed, and the conditions that must hold after the faults |
//! | `faults`, `program` | the faults, and the calls that the programs make meanwhile |
//! | `outage` | faults that last for minutes, and the time in which a pool must work again |
//! | `checker` | compares the results that the programs received with what was applied |
//! | `world`, `coroutine` | the threads, of which one runs at a time |
//! | `timeline`, `network` | the time, and the connections |
//! | `dqlite`, `postgres`, `data`, `receipts` | the servers, and their database |
//! | `trace` | the log of a run, and a digest that equal runs share |

mod campaign;
mod checker;
mod coroutine;
mod data;
mod dqlite;
mod faults;
mod network;
mod outage;
mod postgres;
mod program;
mod receipts;
mod run;
mod servers;
mod timeline;
mod trace;
mod world;

use crate::simulation::run::{Database, Plan};

/// The number of runs, unless `make simulation` asks for more. They take a quarter of a minute without optimisation.
const RUNS: u64 = 600;

const DATABASES: [Database; 2] = [Database::Dqlite, Database::Postgres];

#[test]
fn dqlite() {
    campaign::run(Database::Dqlite, RUNS);
}

#[test]
fn postgres() {
    campaign::run(Database::Postgres, RUNS);
}

#[test]
fn a_seed_repeats_its_run() {
    for database in DATABASES {
        for seed in 1..50 {
            let digest = || Plan::new(seed, database).run(false).digest;
            assert_eq!(digest(), digest(), "{database:?} {seed}");
        }
    }
}

/// A thread may look for an instance just before another thread has read the list of instances.
#[test]
fn the_first_calls_of_several_threads_succeed() {
    for database in DATABASES {
        for seed in 1..400 {
            let report = Plan::of_first_calls(seed, database).run(false);
            assert!(report.faults.is_empty(), "{database:?} {seed}: {report:?}");
        }
    }
}

/// Tests the checker: it must find the one thing that a program must not do.
#[test]
fn a_write_that_is_sent_again_is_found() {
    for database in DATABASES {
        let is_found = |seed: &u64| {
            let mut plan = Plan::new(*seed, database);
            (plan.repeats, plan.exactly_once) = (true, false);
            let faults = plan.run(false).faults;
            faults.iter().any(|fault| fault.starts_with("doubled"))
        };
        let seed = (1..3000).find(is_found);
        println!("{database:?}: found in run {seed:?}");
        assert!(seed.is_some());
    }
}

/// An old request may arrive after its receipt has shown that it was not applied, and after its retry.
#[test]
fn without_the_barrier_a_late_request_is_written_twice() {
    let doubles = |seed: u64, has_barrier| {
        receipts::HAS_BARRIER.set(has_barrier);
        let faults = Plan::of_late_requests(seed).run(false).faults;
        assert!(!has_barrier || faults.is_empty(), "{seed}: {faults:?}");
        faults.iter().any(|fault| fault.starts_with("doubled"))
    };
    let seed = (1..200).find(|seed| !doubles(*seed, true) && doubles(*seed, false));
    println!("found in run {seed:?}");
    assert!(seed.is_some());
}
