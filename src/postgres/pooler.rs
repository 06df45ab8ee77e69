//! Whether a pool is behind a pooler, which shares the server's connections with other clients.
//!
//! The key for cancellations tells: PostgreSQL's has the id of its process, and a pooler makes one up. PgBouncer's is
//! random, and looks like an id once in 500 times, so a reset also compares it with the id that the server has.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::lock::Mutex;
use crate::postgres::login::startup::Key;

/// The largest id of a process on Linux (`PID_MAX_LIMIT`). A server with larger ones is only treated with more care.
const MAX_PROCESS: u32 = 1 << 22;
/// With more outdated texts, all are forgotten. Each is then found outdated once more.
const MOST_EDITIONS: usize = 1000;

pub(crate) fn process(key: Key) -> u32 {
    u32::from_be_bytes(key.process)
}

#[derive(Default)]
pub(crate) struct Pooler {
    /// Whether any session of a pool has got a key that was made up.
    is_seen: AtomicBool,
    /// The texts that were found outdated, each with a number for its next edition.
    editions: Mutex<HashMap<Box<str>, u64>>,
}

impl Pooler {
    pub(crate) fn note(&self, key: Option<Key>) {
        if key.is_some_and(|key| process(key) > MAX_PROCESS) {
            self.is_seen.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_seen(&self) -> bool {
        self.is_seen.load(Ordering::Relaxed)
    }

    /// From 1.21 on, PgBouncer keeps one prepared statement for each text, also after its clients have closed it. Only another text
    /// gets past one that is outdated.
    pub(crate) fn note_outdated(&self, sql: &str) {
        if self.is_seen() {
            let mut editions = self.editions.lock();
            if editions.len() >= MOST_EDITIONS {
                editions.clear();
            }
            editions.insert(sql.into(), fastrand::u64(..));
        }
    }

    /// Returns what is sent for a named statement: `text`, which was made of the program's `sql`, with a comment if that is needed.
    pub(crate) fn edition_of<'t>(&self, sql: &str, text: &'t str) -> Cow<'t, str> {
        let edition = self
            .is_seen()
            .then(|| self.editions.lock().get(sql).copied());
        match edition.flatten() {
            Some(number) => format!("{text}\n/* {number:016x} */").into(),
            None => text.into(),
        }
    }
}
