//! Runs the combinations that the seed chooses, and prints the figures.

use std::collections::BTreeMap;
use std::env;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::case::{Case, Failure};
use crate::common::size;
use crate::server::{Database, Server};
use crate::trial::Bench;
use crate::verdict::Verdict;

/// The number of combinations that run at once, each in a database of its own. Most of their time is waiting.
const THREADS: usize = 4;

/// The time limit of everything that is expected to end, on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(20);

/// The same once the test has failed, so that hundreds of hanging calls do not take hours.
const PATIENCE_AFTER_FAULT: Duration = Duration::from_secs(1);

/// Runs the combinations of a database, and panics if one is wrong.
pub(crate) fn all<S: Server>(database: &'static Database, start: impl Fn() -> S + Sync) {
    let began = Instant::now();
    let seed =
        env::var("QUORATE_TEST_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"));
    let mut cases = Case::all(database);
    let possible = cases.len();
    choose(&mut cases, database, seed);
    let (next, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let work = || {
        let mut bench = Bench::new(database, start());
        let mut verdicts = Vec::new();
        while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
            let patience = match has_failed.load(Ordering::Relaxed) {
                true => PATIENCE_AFTER_FAULT,
                false => PATIENCE,
            };
            let verdict = bench.run(*case, seed_of(case, seed), patience);
            has_failed.fetch_or(!verdict.faults.is_empty(), Ordering::Relaxed);
            verdicts.push((*case, verdict));
        }
        verdicts
    };
    let verdicts: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS.min(cases.len()))
            .map(|_| scope.spawn(work))
            .collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });
    let (name, seconds) = (database.name, began.elapsed().as_secs());
    let summary = format!(
        "{name}, seed {seed}, {seconds} s: {} of {possible} combinations, {}",
        cases.len(),
        figures(&verdicts)
    );
    println!("{}{summary}", faults(&verdicts));
    assert!(
        !has_failed.into_inner(),
        "{summary}\nto run one alone: QUORATE_TEST_SEED={seed} QUORATE_TEST_ONLY='its five words' \
         cargo test --all-features --test outcomes {name}"
    );
}

fn choose(cases: &mut Vec<Case>, database: &Database, seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    match env::var("QUORATE_TEST_ONLY") {
        Ok(words) => cases.retain(|case| {
            let name = case.to_string();
            words
                .split_whitespace()
                .all(|word| name.split(' ').any(|part| part == word))
        }),
        Err(_) => cases.retain(|case| random.f64() < case.share(database) * size(0.3, 1.0)),
    }
    assert!(
        !cases.is_empty(),
        "no combination has all words of QUORATE_TEST_ONLY"
    );
    random.shuffle(cases);
}

/// Returns the seed of a combination, which is the same if it runs alone.
fn seed_of(case: &Case, seed: u64) -> u64 {
    let mix = |hash: u64, byte| hash.wrapping_mul(31).wrapping_add(u64::from(byte));
    case.to_string().bytes().fold(seed, mix)
}

fn figures(verdicts: &[(Case, Verdict)]) -> String {
    let sum = |count: fn(&Case, &Verdict) -> usize| -> usize {
        verdicts
            .iter()
            .map(|(case, verdict)| count(case, verdict))
            .sum()
    };
    let everyday = sum(|_, verdict| verdict.everyday_errors);
    let unknown = sum(|_, verdict| verdict.unknown_everyday_errors);
    format!(
        "{} wrong; {unknown} of {everyday} everyday errors unknown ({:.1} %); {} of {} interruptions at their point",
        sum(|_, verdict| usize::from(!verdict.faults.is_empty())),
        100.0 * unknown as f64 / everyday.max(1) as f64,
        sum(|_, verdict| usize::from(verdict.was_interrupted)),
        sum(|case, _| usize::from(matches!(case.failure, Failure::Interrupted(..)))),
    )
}

/// Lists the wrong combinations, under the first rule that each breaks.
fn faults(verdicts: &[(Case, Verdict)]) -> String {
    let mut by_rule: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (case, verdict) in verdicts {
        if let Some((rule, details)) = verdict.faults.first() {
            by_rule
                .entry(rule)
                .or_default()
                .push(format!("  {case}: {details}"));
        }
    }
    let mut text = String::new();
    for (rule, mut lines) in by_rule {
        lines.sort();
        writeln!(text, "{rule} ({}):\n{}", lines.len(), lines.join("\n")).unwrap();
    }
    text
}
