//! Runs many simulations. For one that fails, reports its smallest plan and the command that repeats it.

use std::env;
use std::time::Instant;

use crate::simulation::run::{Database, GROUPED, MULTIPLEXED, Plan, Report, SETTLED};
use crate::simulation::timeline::SECOND;

/// Returns a value that `make simulation` sets, if it is set.
fn given(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn number(name: &str) -> Option<u64> {
    given(name).map(|value| value.parse().expect(name))
}

/// Runs as many seeds as `make simulation` asks for, or `few`. Panics at the first failure, with its smallest plan.
pub(super) fn run(database: Database, few: u64) {
    let first = number("SIMULATION_SEED").unwrap_or(1);
    let runs = number("SIMULATION_RUNS").unwrap_or(few);
    let start = Instant::now();
    let (mut calls, mut time, mut digest) = (0, 0, 0_u64);
    for seed in first..first + runs {
        let mut plan = match seed % 8 {
            0 => Plan::of_crowd(seed, database),
            4 => Plan::of_outage(seed, database),
            _ => Plan::new(seed, database),
        };
        if let Some(parts) = given("SIMULATION_KEEP") {
            let parts = parts.split(',').filter_map(|part| part.parse().ok());
            plan.keep(&parts.collect::<Vec<usize>>());
        }
        let report = plan.run(runs == 1);
        if !report.faults.is_empty() {
            panic!("{}", story(plan, report));
        }
        calls += report.calls;
        time += report.time / SECOND;
        digest = digest.rotate_left(1) ^ report.digest;
    }
    println!(
        "{database:?}: {runs} runs from seed {first} on, {calls} calls, {} in groups, {} multiplexed, {} tokens, {time} s simulated in {:.1} s, digest {digest:016x}",
        GROUPED.get(),
        MULTIPLEXED.get(),
        SETTLED.get(),
        start.elapsed().as_secs_f64()
    );
    assert!(runs < few || MULTIPLEXED.get() > 0);
}

/// Describes a failed run.
fn story(plan: Plan, report: Report) -> String {
    let (smallest, report) = shrink(plan, report);
    let faults = report.faults.join("\n  ");
    let parts: Vec<String> = smallest.parts().iter().map(usize::to_string).collect();
    format!(
        "seed {} breaks a promise:\n  {faults}\nwith these faults, and {} calls:\n  {:?}\nmake simulation DATABASE={} SEED={} RUNS=1 KEEP={}",
        smallest.seed,
        report.calls,
        smallest.faults,
        smallest.database.name(),
        smallest.seed,
        parts.join(","),
    )
}

/// Returns the kind of the first fault of a run: the text before its colon.
fn kind(report: &Report) -> Option<&str> {
    report.faults.first()?.split(':').next()
}

/// Removes the parts of a plan that its failure does not need: halves first, then smaller pieces.
fn shrink(plan: Plan, report: Report) -> (Plan, Report) {
    let (mut smallest, mut shown) = (plan, report);
    let mut piece = smallest.parts().len().div_ceil(2);
    while piece > 0 {
        let (mut start, before) = (0, smallest.parts().len());
        while start < smallest.parts().len() {
            let parts = smallest.parts();
            let mut fewer = parts.clone();
            fewer.drain(start..parts.len().min(start + piece));
            let mut candidate = smallest.clone();
            candidate.keep(&fewer);
            let report = candidate.run(false);
            if kind(&report).is_some() && kind(&report) == kind(&shown) {
                (smallest, shown) = (candidate, report);
            } else {
                start += piece;
            }
        }
        // A part that was needed before may not be needed now.
        if piece > 1 || smallest.parts().len() == before {
            piece /= 2;
        }
    }
    (smallest, shown)
}
