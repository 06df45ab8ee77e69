//! Whether a pool is behind a pooler, which shares the server's connections with other clients.
//!
//! The key for cancellations tells: PostgreSQL's has the id of its process, and a pooler makes one up. PgBouncer's is
//! random, and looks like an id once in 500 times, so a reset also compares it with the id that the server has.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::postgres::login::startup::Key;

/// The largest id of a process on Linux (`PID_MAX_LIMIT`). A server with larger ones is only treated with more care.
const MAX_PROCESS: u32 = 1 << 22;

pub(crate) fn process(key: Key) -> u32 {
    u32::from_be_bytes(key.process)
}

/// Whether any session of a pool has got a key that was made up.
#[derive(Default)]
pub(crate) struct Pooler(AtomicBool);

impl Pooler {
    pub(crate) fn note(&self, key: Option<Key>) {
        if key.is_some_and(|key| process(key) > MAX_PROCESS) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_seen(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
