//! Runs each fuzz target on its seeds and on changed copies of them. This needs no nightly Rust, and every run has the
//! same inputs. `make fuzz` searches further, guided by coverage.

use std::collections::BTreeSet;
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use fastrand::Rng;

/// The number of changed inputs for each target.
const RUNS: usize = 10_000;

fn files(folder: &str) -> BTreeSet<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Replaces up to eight bytes of `input`, or cuts it off.
fn mutate(input: &mut Vec<u8>, other: &[u8], random: &mut Rng) {
    let start = random.usize(..=input.len());
    let part = start..(start + random.usize(1..=8)).min(input.len());
    match random.u8(..8) {
        0 => input.truncate(start),
        1 => drop(input.drain(part)),
        2 => {
            let from = random.usize(..=other.len());
            let piece = other[from..].iter().take(random.usize(..64));
            input.splice(part, piece.copied());
        }
        // The limits of lengths and counts.
        3 => input[part].fill([0, 0x7f, 0x80, 0xff][random.usize(..4)]),
        _ => {
            if let Some(byte) = input.get_mut(start) {
                *byte ^= 1 << random.u8(..8);
            }
        }
    }
}

fn run(name: &str, target: fn(&[u8])) {
    let files = files(&format!("fuzz/seeds/{name}"));
    let seeds: Vec<_> = files.iter().map(|file| fs::read(file).unwrap()).collect();
    let mut random = Rng::with_seed(1);
    let changed = (0..RUNS).map(|_| {
        let mut input = random.choice(&seeds).unwrap().clone();
        for _ in 0..random.u8(1..=4) {
            mutate(&mut input, random.choice(&seeds).unwrap(), &mut random);
        }
        input
    });
    for input in seeds.iter().cloned().chain(changed) {
        let done = catch_unwind(|| target(&input));
        assert!(done.is_ok(), "the input was b\"{}\"", input.escape_ascii());
    }
}

macro_rules! targets {
    ($($name:ident),* $(,)?) => {
        const TARGETS: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                run(stringify!($name), super::$name);
            }
        )*
    };
}

targets!(
    archive,
    connection_string,
    dqlite_session,
    host_message,
    login,
    node_log,
    node_store,
    parameter_sets,
    postgres,
    postgres_copy,
    postgres_session,
    request,
    response,
    sql_functions,
    statements,
    topology,
    view,
);

#[test]
fn no_target_is_left_out() {
    let files = files("fuzz/fuzz_targets");
    let names: Vec<_> = files.iter().map(|file| file.file_stem().unwrap()).collect();
    assert_eq!(names, TARGETS);
}
