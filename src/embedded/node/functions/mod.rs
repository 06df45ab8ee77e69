//! The SQL functions of every node: REGEXP, and those that Django's queries for SQLite call (`docs/functions.md`).
//!
//! Django has them in Python, on its own connection, which a server cannot call. Each one here gives the value that Django's
//! gives, or an error; `bindings/python/suites/django/test_functions.py` compares them. A schema may use them in an index or
//! a constraint, so their results must not change.

mod aggregates;
mod binding;
mod durations;
mod exact;
mod numbers;
mod regexp;
mod statement;
mod stored;
mod table;
mod texts;
mod times;
mod value;
mod zones;

pub(super) use crate::embedded::node::functions::binding::add_to_nodes;
#[cfg(any(test, fuzzing))]
pub(crate) use crate::embedded::node::functions::table::call_each;
