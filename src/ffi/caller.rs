//! Tells a Go program of release 0.3 or earlier from other callers. Its `database/sql` driver is linked into it, has no declared types,
//! and so needs [coerced](crate::value::coercion) values from the shared library.
//!
//! Only that driver refuses LISTEN on dqlite, which has none, or names the host below. From 0.4 on it asks for the declared types of
//! each result before it fetches a value.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::config::Config;

/// What the Go package `dqlite` has in place of the nodes of its store.
const PLACEHOLDER: &str = "store:1";

/// What the calls on a connection have shown of its caller.
#[derive(Default)]
pub(super) struct Caller {
    refuses_listen: AtomicBool,
    has_declared_types: AtomicBool,
}

impl Caller {
    pub(super) fn note_refuses_listen(&self) {
        self.refuses_listen.store(true, Ordering::Relaxed);
    }

    pub(super) fn note_declared_types(&self) {
        self.has_declared_types.store(true, Ordering::Relaxed);
    }

    pub(super) fn needs_coercion(&self, config: &Config) -> bool {
        !self.has_declared_types.load(Ordering::Relaxed)
            && config.database() == crate::config::Database::Dqlite
            && config.dqlite.convert_types
            && !config.is_embedded()
            && (self.refuses_listen.load(Ordering::Relaxed) || config.hosts() == [PLACEHOLDER])
    }
}
