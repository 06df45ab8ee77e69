//! Whether a pool is behind a pooler, which shares the server's connections with other clients.
//!
//! The key for cancellations tells: PostgreSQL's has the id of its process, and a pooler makes one up. PgBouncer's is
//! random, and looks like an id once in 500 times, so a reset also compares it with the id that the server has.

use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use crate::postgres::login::startup::Key;
use crate::system;

/// The largest id of a process on Linux (`PID_MAX_LIMIT`). A server with larger ones is only treated with more care.
const MAX_PROCESS: u32 = 1 << 22;
/// The seconds for which an edition is kept despite a doubt, which each wrong value of a parameter may raise.
const EDITION_LIFE: u64 = 60;

/// The editions of the texts that were found outdated, by their hashes, or 0. The upper half of each is its time in seconds. They belong
/// to the process, which may open a pool for each request. A text that shares the place of another only gets a needless comment.
static EDITIONS: [AtomicU64; 1024] = [const { AtomicU64::new(0) }; 1024];

fn edition(sql: &str) -> &'static AtomicU64 {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(sql);
    &EDITIONS[hash as usize % EDITIONS.len()]
}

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

    /// From 1.21 on, PgBouncer keeps one prepared statement for each text, also after its clients have closed it. Only another text
    /// gets past one that is outdated.
    pub(crate) fn note_outdated(&self, sql: &str, is_certain: bool) {
        if !self.is_seen() {
            return;
        }
        let since = system::wall_clock().duration_since(UNIX_EPOCH);
        let (edition, now) = (edition(sql), since.unwrap_or_default().as_secs());
        if is_certain || now.abs_diff(edition.load(Ordering::Relaxed) >> 32) >= EDITION_LIFE {
            edition.store(now << 32 | u64::from(fastrand::u32(1..)), Ordering::Relaxed);
        }
    }

    /// Returns what is sent for a named statement: `text`, which was made of the program's `sql`, with a comment if that is needed.
    pub(crate) fn edition_of<'t>(&self, sql: &str, text: &'t str) -> Cow<'t, str> {
        match self.is_seen().then(|| edition(sql).load(Ordering::Relaxed)) {
            Some(number @ 1..) => format!("{text}\n/* {number:016x} */").into(),
            _ => text.into(),
        }
    }
}
