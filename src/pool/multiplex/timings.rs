//! Which texts may share a connection, and which of them have been quick.
//!
//! A text shares only after a trial: a run on a connection of its own, which has succeeded in a short time. So its result was
//! small too. One that turns out slow or large in a round runs alone for a while. Texts are tried only while calls wait.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lru::LruCache;

use crate::config::{Config, Database, Multiplexing};
use crate::lock::Mutex;
use crate::net::address::Address;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::capabilities::{Request, Wanted};
use crate::pool::multiplex::round_trip::RoundTrip;
use crate::sql::{Facts, Keyword, SessionEffect, Work};
use crate::value::params::{BatchItem, ParamsRef};

/// The size of a text and its values from which on a statement runs alone, in bytes.
const MAX_SIZE: usize = 16 * 1024;

const MAX_TEXTS: NonZeroUsize = NonZeroUsize::new(512).expect("BUG: it is not 0");

/// A slow text runs alone for so many times as long as it has taken, which limits the share of the time that it can cost.
const PAUSE_FACTOR: u32 = 10;
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// For how long texts are tried after one could not share for want of a trial.
const TRIAL_PERIOD: Duration = Duration::from_secs(1);

pub(crate) struct Timings {
    /// Whether statements share that are not proven to be reads.
    shares_all: bool,
    has_receipts: bool,
    /// Whether statements for this machine share. dqlite sends each answer by itself, so sharing saves only the distance.
    shares_locally: bool,
    /// False once it is known that nothing can share.
    is_on: AtomicBool,
    wants_trials: AtomicBool,
    state: Mutex<State>,
}

struct State {
    texts: LruCache<Arc<str>, Standing>,
    trials_until: Moment,
}

#[derive(Clone, Copy)]
enum Standing {
    Quick(Shareable),
    /// It runs alone, and is tried again from then on.
    AloneUntil(Moment),
}

#[derive(Clone, Copy)]
struct Shareable {
    is_read: bool,
    has_rows: bool,
}

/// A statement that runs alone, until this is dropped.
pub(crate) struct Trial {
    timings: Arc<Timings>,
    sql: Arc<str>,
    shareable: Shareable,
    round_trip: Arc<RoundTrip>,
    began: Moment,
    has_succeeded: bool,
}

impl Timings {
    pub(crate) fn new(config: &Config) -> Self {
        let mode = config.pool.multiplexing;
        Timings {
            // The writes of dqlite share a commit instead.
            shares_all: mode == Multiplexing::On && config.database != Database::Dqlite,
            has_receipts: config.has_receipts(),
            shares_locally: mode == Multiplexing::On
                || config.database != Database::Dqlite
                || config.dial.is_some(),
            is_on: AtomicBool::new(
                mode != Multiplexing::Off && config.rules_out_multiplexing().is_none(),
            ),
            wants_trials: AtomicBool::new(false),
            state: Mutex::new(State {
                texts: LruCache::sparse(MAX_TEXTS),
                trials_until: Moment::LONG_AGO,
            }),
        }
    }

    /// Reports whether any statement may share.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Reports whether sharing may pay for an endpoint.
    pub(crate) fn pays_at(&self, endpoint: &str) -> bool {
        let is_local = |address: Address| address.host().is_none() || address.is_loopback();
        self.shares_locally || !Address::parse(endpoint, None).is_ok_and(is_local)
    }

    #[inline]
    pub(crate) fn wants_trials(&self) -> bool {
        self.wants_trials.load(Ordering::Relaxed)
    }

    fn want_trials(&self, state: &mut State, now: Moment) {
        state.trials_until = now.after(TRIAL_PERIOD);
        self.wants_trials.store(true, Ordering::Relaxed);
    }

    /// Reports whether a call can wait until a round takes it, as long again behind a slow statement, and still run alone.
    pub(super) fn has_time(&self, send_by: Deadline, round_trip: &RoundTrip) -> bool {
        let (has_time, now) = (send_by.leaves(4 * round_trip.limit()), Moment::recent());
        if !has_time && round_trip.is_stale(now) {
            self.want_trials(&mut self.state.lock(), now);
        }
        has_time
    }

    /// Returns the request for a statement that may share now.
    pub(super) fn admit(
        &self,
        sql: &str,
        params: ParamsRef<'_>,
        wanted: Wanted,
        now: Moment,
    ) -> Option<Request> {
        if !self.is_on() || sql.len().saturating_add(params.size()) >= MAX_SIZE {
            return None;
        }
        let mut state = self.state.lock();
        let (sql, shareable) = match state.texts.get_key_value(sql) {
            Some((sql, Standing::Quick(shareable))) => (Arc::clone(sql), *shareable),
            Some((_, Standing::AloneUntil(end))) if now < *end => return None,
            _ => {
                self.want_trials(&mut state, now);
                return None;
            }
        };
        drop(state);
        // Only a session that discards rows itself counts those that were changed.
        if wanted == Wanted::Count && shareable.has_rows {
            return None;
        }
        Some(Request {
            statement: BatchItem {
                sql,
                params: params.into(),
            },
            wanted,
            is_read: shareable.is_read,
        })
    }

    /// Begins the trial of a text that is about to run, if one is due for it or for the round trip. `proves_reads` is that of its
    /// session.
    #[cold]
    pub(super) fn trial(
        self: &Arc<Self>,
        sql: &str,
        facts: impl FnOnce() -> Facts,
        proves_reads: bool,
        round_trip: &Arc<RoundTrip>,
    ) -> Option<Box<Trial>> {
        let now = Moment::now();
        let is_on = proves_reads || self.shares_all;
        self.is_on.store(is_on, Ordering::Relaxed);
        let state = self.state.lock();
        if !is_on || now >= state.trials_until {
            self.wants_trials.store(false, Ordering::Relaxed);
            return None;
        }
        match state.texts.peek(sql) {
            Some(Standing::Quick(_)) if !round_trip.is_stale(now) => return None,
            Some(Standing::AloneUntil(end)) if now < *end => return None,
            _ if sql.len() >= MAX_SIZE => return None,
            _ => drop(state),
        }
        let Some(shareable) = self.shareable(&facts(), proves_reads) else {
            let never = Standing::AloneUntil(Moment::NEVER);
            self.state.lock().texts.put(sql.into(), never);
            return None;
        };
        Some(Box::new(Trial {
            timings: Arc::clone(self),
            sql: sql.into(),
            shareable,
            round_trip: Arc::clone(round_trip),
            began: now,
            has_succeeded: false,
        }))
    }

    fn shareable(&self, facts: &Facts, proves_reads: bool) -> Option<Shareable> {
        if facts.count != 1
            || facts.marks
            || facts.needs_neighbour
            || facts.leaves > SessionEffect::Hidden
        {
            return None;
        }
        let (is_read, has_rows) = match facts.work {
            Work::Read if matches!(facts.verb, Keyword::Select | Keyword::Values) => {
                (proves_reads, true)
            }
            Work::Rows { returning } => (false, returning),
            _ => return None,
        };
        let needs_receipt = self.has_receipts && facts.work != Work::Read;
        (is_read || self.shares_all && !needs_receipt).then_some(Shareable { is_read, has_rows })
    }

    /// Records that a text has taken too long.
    pub(super) fn note_slow(&self, sql: &Arc<str>, time: Duration) {
        let pause = time.saturating_mul(PAUSE_FACTOR).min(MAX_PAUSE);
        let standing = Standing::AloneUntil(Moment::recent().after(pause));
        self.state.lock().texts.put(Arc::clone(sql), standing);
    }

    /// Records that a text has returned too much.
    pub(super) fn note_large(&self, sql: &Arc<str>) {
        self.note_slow(sql, MAX_PAUSE);
    }
}

impl Trial {
    /// Records that the statement has succeeded. `is_from_server` is false for a local read.
    #[cold]
    pub(crate) fn succeed(&mut self, is_from_server: bool) {
        if !std::mem::replace(&mut self.has_succeeded, true) && is_from_server {
            self.round_trip.note(self.began, Moment::now());
        }
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        let time = Moment::now().since(self.began);
        if time >= self.round_trip.limit() {
            self.timings.note_slow(&self.sql, time);
        } else if self.has_succeeded {
            let texts = &mut self.timings.state.lock().texts;
            texts.put(Arc::clone(&self.sql), Standing::Quick(self.shareable));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Dialect;

    /// Returns whether a text is shared as a read, as a statement that may write, or not at all.
    fn shared(url: &str, sql: &str) -> Option<bool> {
        let timings = Timings::new(&Config::parse(url).unwrap());
        let dialect = match url.starts_with("dqlite") {
            true => Dialect::Sqlite,
            false => Dialect::Postgres,
        };
        let shareable = timings.shareable(&Facts::of(sql, dialect), !url.starts_with("postgres"));
        shareable.map(|shareable| shareable.is_read)
    }

    #[test]
    fn dqlite_on_this_machine_shares_only_on_request() {
        let pays = |url: &str| {
            let timings = Timings::new(&Config::parse(url).unwrap());
            ["10.0.0.1:9001", "127.0.0.2:9001", "@node"].map(|endpoint| timings.pays_at(endpoint))
        };
        assert_eq!(pays("dqlite://a:1/b"), [true, false, false]);
        assert_eq!(pays("dqlite://a:1/b?multiplexing=on"), [true; 3]);
        assert_eq!(pays("picodata://u@a:1/b"), [true; 3]);
    }

    #[test]
    fn only_proven_reads_share_by_default() {
        let (read, write, never) = (Some(true), Some(false), None);
        let urls = [
            "dqlite://a:1/b",
            "dqlite://a:1/b?multiplexing=on",
            "picodata://u@a:1/b",
            "picodata://u@a:1/b?multiplexing=on",
            "postgres://u@a:1/b",
            "postgres://u@a:1/b?multiplexing=on",
            "postgres://u@a:1/b?multiplexing=on&exactly_once=on",
        ];
        let query = [read, read, read, read, never, write, write];
        let change = [never, never, never, write, never, write, never];
        let function = [read, read, never, never, never, never, never];
        for (sql, expected) in [
            ("SELECT a FROM t", query),
            ("WITH a AS (SELECT 1) SELECT * FROM a", query),
            ("INSERT INTO t VALUES (1)", change),
            ("DELETE FROM t RETURNING a", change),
            ("SELECT transfer(1)", function),
            ("SELECT set_config('a.b', 'c', false)", function),
            ("INSERT INTO t VALUES (transfer(1))", [never; 7]),
            ("SELECT 1; SELECT 2", [never; 7]),
            ("BEGIN", [never; 7]),
            ("SET a TO 1", [never; 7]),
            ("CREATE TABLE t (a int)", [never; 7]),
            ("COPY t TO STDOUT", [never; 7]),
            ("EXPLAIN PRAGMA foreign_keys = off", [never; 7]),
            ("", [never; 7]),
        ] {
            assert_eq!(urls.map(|url| shared(url, sql)), expected, "{sql}");
        }
    }
}
