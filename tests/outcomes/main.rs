//! Combines ways of writing, of calling and of failing on real servers, and compares each reported result with what
//! another connection finds once the server is quiet. `verdict` has the rules.
//!
//! There are too many combinations for one run, so a seed chooses among them. The rules hold for every order of events:
//! a slow machine can make a failure miss its point, but cannot make a right driver look wrong.
//!
//! | variable | meaning |
//! | --- | --- |
//! | `QUORATE_TEST_SEED` | the seed; 1 unless set |
//! | `QUORATE_TEST_LONG` | runs three times as many combinations |
//! | `QUORATE_TEST_ONLY` | runs every combination whose name has all these words, such as `returning first-row` |
//!
//! `cargo test --all-features --test outcomes -- --nocapture` prints the figures.

mod case;
mod dqlite;
mod postgres;
mod program;
mod run;
mod server;
mod trial;
mod verdict;
mod write;

use quorate_testing as common;

#[test]
fn every_outcome_on_postgres_is_true() {
    let cluster = postgres::start();
    run::all(&postgres::DATABASE, || postgres::Postgres::new(&cluster));
}

#[test]
fn every_outcome_on_dqlite_is_true() {
    run::all(&dqlite::DATABASE, dqlite::Dqlite::start);
}
