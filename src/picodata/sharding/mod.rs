//! Computes which bucket a row belongs to, and routes a call to the master of its bucket.
//!
//! A table is sharded by some of its columns, its distribution key. The bucket of a row is
//!
//! ```text
//! murmur3_32(seed 13, the key's values one after the other as MessagePack) mod bucket_count + 1
//! ```
//!
//! and each replicaset has ranges of buckets. A statement that is sent to the master of its bucket needs no hop
//! inside the cluster. Any instance can run any statement, so whatever cannot be computed is left to the
//! balancer. So is everything while buckets are moving: a row that is written by an old map may end up where no
//! query looks for it (`settling`).
//!
//! No statement waits for anything here: whatever is not known yet is requested, and the balancer decides in the
//! meantime. It also decides if the master of a bucket has failed, is excluded by the filters or has no free
//! connection: waiting costs more than a hop.
//!
//! | file | content |
//! | --- | --- |
//! | `hash` | the bucket of the values of a key |
//! | `table` | the distribution key of a table |
//! | `statements` | the distribution keys of statements, as the sessions of a pool learn them |
//! | `gather` | which replicaset gets which of many rows |
//! | `map` | which replicaset has a bucket |
//! | `plan` | how many buckets each replicaset is to have |
//! | `settling` | whether the buckets are settled, so that a map can be followed |
//!
//! Source: Picodata's decision record of 2025-09-12 on query metadata; picopyn 3.2; the responses of a 25.5.7 server
//! (`tests/data/picodata-bucket-vectors.csv`).

mod gather;
mod hash;
mod map;
mod plan;
mod settling;
mod statements;
mod table;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use lru::LruCache;
use serde_json::Value as Json;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::{Mutex, RwLock};
use crate::net::call::Call;
use crate::net::single_flight::SingleFlight;
use crate::picodata::discovery;
use crate::picodata::discovery::{SCHEMA, TIERS, decode_schema, decode_tier, optional, text};
use crate::picodata::rights::Rights;
use crate::picodata::sharding::hash::{DoubleForm, integer_keys};
use crate::picodata::sharding::settling::{Settling, Verdict};
use crate::picodata::sharding::table::TableKey;
use crate::pool::capabilities::{ShardingSource, TableSharding};
use crate::pool::driver::Session;
use crate::pool::driver::read_rows;
use crate::postgres::picodata::tiers;
use crate::system;
use crate::topology::Snapshot;
use crate::value::params::ParamsRef;

pub(crate) use crate::picodata::sharding::map::BucketMap;
pub(super) use crate::picodata::sharding::plan::{Plan, Share, is_tolerated};
pub(super) use crate::picodata::sharding::settling::{Survey, UNEVEN};
#[cfg(any(test, fuzzing))]
pub(crate) use crate::picodata::sharding::statements::StatementKey;
pub(crate) use crate::picodata::sharding::statements::StatementKeys;
pub(crate) use crate::picodata::sharding::table::Distribution;

/// The number of tables whose keys are cached. The least recently used one is evicted first.
const TABLES: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// The age from which a map of buckets is read again together with a topology that has not changed.
const MAP_AGE: Duration = Duration::from_secs(2);
/// The age up to which a map of buckets is followed.
const OLDEST: Duration = Duration::from_secs(5);

/// The bucket maps of the tiers that calls have asked for, and the keys of tables and statements.
///
/// It is read by every call that has a routing hint, and written by the thread that reads the topology.
pub(crate) struct Sharding {
    /// The keys of statements, if statements are routed to their buckets automatically.
    keys: Option<Arc<StatementKeys>>,
    tables: Mutex<Tables>,
    /// The requested tiers; `None` for one that has not been read yet.
    tiers: RwLock<HashMap<Arc<str>, Option<Arc<Buckets>>>>,
    /// The bucket maps that the instances have returned, by tier.
    settling: Mutex<HashMap<Arc<str>, Settling>>,
    /// The time for which the maps of all instances must be the same, where there is no proof that the buckets are settled.
    delay: Duration,
    /// How the servers hash doubles.
    doubles: RwLock<DoubleForm>,
    reading: SingleFlight,
}

struct Tables {
    keys: LruCache<Box<str>, Arc<TableKey>>,
    /// The state of the schema from which they were read.
    schema: Option<(i64, i64)>,
}

/// The result of reading a tier.
struct Buckets {
    read: Instant,
    map: Option<BucketMap>,
    /// Whether the map can be followed, because the buckets are settled where it says.
    is_settled: AtomicBool,
    /// Whether the map was settled, and no instance has returned another one since. If instances then return none,
    /// because another one is offline, it still tells which buckets are lost: a replicaset that is offline cannot
    /// have handed its buckets on.
    was_settled: AtomicBool,
    /// Whether all instances have returned this map, for however short a time.
    is_agreed: AtomicBool,
    /// Whether the maps of the instances have ever been compared.
    was_compared: AtomicBool,
    count: Option<u64>,
    /// The reason why the last reading has no map.
    fault: Option<Error>,
    /// Whether the reason is that the tier has no buckets.
    lacks_router: bool,
}

/// The replicaset that has a bucket.
pub(crate) struct Owner {
    pub(crate) replicaset: Arc<str>,
    /// Whether calls can be sent directly to its master. Otherwise it had the bucket when the map could last be read,
    /// and has it still if it is offline.
    pub(crate) is_settled: bool,
}

impl Owner {
    /// Returns the replicaset, if calls can be sent directly to its master.
    pub(crate) fn settled(self) -> Option<Arc<str>> {
        self.is_settled.then_some(self.replicaset)
    }
}

impl Buckets {
    /// Returns the replicaset that has a bucket, if the buckets are settled, or were until no map could be read.
    /// Requests a new reading if this one is too old to tell.
    fn owner(&self, bucket: u64, delay: Duration, refresh: &dyn Fn()) -> Option<Owner> {
        let map = self.map.as_ref()?;
        let age = system::elapsed(self.read);
        let is_settled = self.is_settled.load(Ordering::Relaxed);
        let replicaset = map.replicaset(bucket);
        if age >= self.oldest(delay) && (age >= OLDEST || !is_settled || replicaset.is_none()) {
            refresh();
        }
        let is_known = is_settled || self.was_settled.load(Ordering::Relaxed);
        let replicaset = replicaset.filter(|_| is_known && age < OLDEST)?;
        Some(Owner {
            replicaset: Arc::clone(replicaset),
            is_settled,
        })
    }

    /// Returns the age from which a new reading is considered.
    fn oldest(&self, delay: Duration) -> Duration {
        match self.is_settled.load(Ordering::Relaxed) {
            true => MAP_AGE,
            false => MAP_AGE.min(delay),
        }
    }
}

impl Sharding {
    /// With `is_automatic`, statements are routed to their bucket automatically if the server reports their key.
    pub(crate) fn new(is_automatic: bool, delay: Duration) -> Self {
        Sharding {
            keys: is_automatic.then(Arc::default),
            tables: Mutex::new(Tables {
                keys: LruCache::new(TABLES),
                schema: None,
            }),
            tiers: RwLock::default(),
            settling: Mutex::default(),
            delay,
            doubles: RwLock::default(),
            reading: SingleFlight::default(),
        }
    }

    /// Returns the cache in which sessions store what they learn about statements.
    pub(crate) fn statement_keys(&self) -> Option<&Arc<StatementKeys>> {
        self.keys.as_ref()
    }

    /// Returns the replicaset that has the bucket of a statement with these parameters, or `None` if it is not known.
    pub(crate) fn of_statement(
        &self,
        sql: &str,
        params: ParamsRef<'_>,
        refresh: &dyn Fn(),
    ) -> Option<Owner> {
        let mut buckets = None;
        let (_, bucket) =
            self.keys
                .as_ref()?
                .bucket(sql, params, *self.doubles.read(), |tier| {
                    buckets = self.buckets(tier, refresh);
                    buckets.as_ref()?.count
                })?;
        buckets?.owner(bucket, self.delay, refresh)
    }

    /// Returns the tier of a statement whose key the server has named.
    pub(crate) fn tier_of(&self, sql: &str) -> Option<Arc<str>> {
        self.keys.as_ref()?.described(sql)?.key.tier.clone()
    }

    /// Returns the replicaset that has a bucket, if that is known and the buckets are settled.
    pub(crate) fn of_bucket(
        &self,
        tier: &str,
        bucket: u64,
        refresh: &dyn Fn(),
    ) -> Option<Arc<str>> {
        self.buckets(tier, refresh)?
            .owner(bucket, self.delay, refresh)?
            .settled()
    }

    /// Returns what is known about the buckets of a tier. Requests a reading the first time.
    fn buckets(&self, tier: &str, refresh: &dyn Fn()) -> Option<Arc<Buckets>> {
        if let Some(known) = self.tiers.read().get(tier) {
            return known.clone();
        }
        self.tiers.write().entry(tier.into()).or_default();
        refresh();
        None
    }

    /// Records whether a cluster has a leader, and how its servers hash values. If there are several versions, the older
    /// ones count.
    pub(crate) fn set_servers(&self, snapshot: &Snapshot) {
        if let Some(keys) = &self.keys {
            (keys.has_no_leader).store(snapshot.leader().is_none(), Ordering::Relaxed);
        }
        let online = snapshot.instances().iter().filter(|one| one.is_online());
        let forms = online.map(|one| DoubleForm::of_version(&one.version));
        *self.doubles.write() = forms.min().unwrap_or_default();
    }

    /// Reads again whatever is in use and may be outdated, or with `is_urgent` all of it. Returns
    /// the tiers whose maps were read, which must then be [compared](Sharding::compare) with those of other
    /// instances. Blocks until `call` ends at the latest.
    ///
    /// # Errors
    ///
    /// The error that broke the connection. Anything that the server refuses stays unknown.
    pub(super) fn refresh(
        &self,
        session: &mut dyn Session,
        rights: &Rights,
        is_urgent: bool,
        call: &Call<'_>,
    ) -> Result<Vec<Arc<str>>> {
        let is_due = |known: &Option<Arc<Buckets>>| {
            is_urgent
                || known.as_ref().is_none_or(|buckets| {
                    system::elapsed(buckets.read) >= buckets.oldest(self.delay)
                })
        };
        let mut due: Vec<Arc<str>> = {
            let tiers = self.tiers.read();
            let due = tiers.iter().filter(|(_, known)| is_due(known));
            due.map(|(name, _)| Arc::clone(name)).collect()
        };
        for tier in &due {
            self.read_tier(tier, session, rights, call)?;
        }
        due.retain(|tier| !self.lacks_router(tier));
        self.forget_outdated();
        if !self.tables.lock().keys.is_empty() {
            self.check_schema(session, call)?;
        }
        Ok(due)
    }

    /// Reads the maps of another instance.
    ///
    /// # Errors
    ///
    /// The error that broke the connection.
    pub(crate) fn compare(
        &self,
        tiers: &[Arc<str>],
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<()> {
        for tier in tiers {
            let (map, _) = read_map(tier, session, call)?;
            self.see(tier, map.as_ref());
        }
        Ok(())
    }

    /// Decides which of the tiers' maps can be followed, once all instances that can be reached have returned theirs.
    pub(super) fn conclude(&self, tiers: &[Arc<str>], survey: &Survey, plan: &Plan) {
        let now = system::now();
        for tier in tiers {
            let mut settling = self.settling.lock();
            let Some(maps) = settling.get_mut(tier) else {
                continue;
            };
            let verdict = maps.conclude(plan.of(tier), survey, self.delay, now);
            let is_agreed = maps.is_agreed(survey);
            drop(settling);
            if let Some(Some(buckets)) = self.tiers.read().get(tier) {
                let is_settled = verdict == Verdict::Settled;
                buckets.is_agreed.store(is_agreed, Ordering::Relaxed);
                buckets.was_compared.store(true, Ordering::Release);
                buckets.is_settled.store(is_settled, Ordering::Relaxed);
                buckets.was_settled.fetch_or(is_settled, Ordering::Relaxed);
            }
        }
    }

    /// Records the map that an instance has returned, or `None` if it could not. A new map is not followed yet.
    /// Returns whether the map is the same as the one before.
    fn see(&self, tier: &Arc<str>, map: Option<&BucketMap>) -> bool {
        let now = system::now();
        let mut settling = self.settling.lock();
        let told = settling.entry(Arc::clone(tier));
        let is_same = told.or_insert_with(|| Settling::new(now)).see(map, now);
        drop(settling);
        if !is_same && let Some(Some(buckets)) = self.tiers.read().get(tier) {
            buckets.is_settled.store(false, Ordering::Relaxed);
            buckets.is_agreed.store(false, Ordering::Relaxed);
            if map.is_some() && map != buckets.map.as_ref() {
                buckets.was_settled.store(false, Ordering::Relaxed);
            }
        }
        is_same
    }

    /// Reports whether there is anything to [refresh](Sharding::refresh).
    pub(super) fn is_in_use(&self) -> bool {
        !self.tiers.read().is_empty() || !self.tables.lock().keys.is_empty()
    }

    /// Has the maps of these tiers read from now on.
    pub(super) fn request<'t>(&self, tiers: impl Iterator<Item = &'t Arc<str>>) {
        tiers.for_each(|tier| drop(self.buckets(tier, &|| {})));
    }

    /// Reports whether the last instance that was asked routes no rows to a tier.
    fn lacks_router(&self, tier: &str) -> bool {
        let known = self.tiers.read().get(tier).cloned().flatten();
        known.is_some_and(|buckets| buckets.lacks_router)
    }

    /// Returns why buckets may be moving, or `None` if those of all tiers were found settled by a survey that began after `since`.
    /// Tiers without buckets do not count. Never blocks.
    pub(super) fn unsettled_reason(&self, tiers: &[Arc<str>], since: Instant) -> Option<Error> {
        let has_buckets = tiers.iter().any(|tier| !self.lacks_router(tier));
        let mut counted = (tiers.iter()).filter(|tier| !has_buckets || !self.lacks_router(tier));
        counted.find_map(|tier| {
            let known = self.tiers.read().get(tier).cloned().flatten();
            if let Some(fault) = known.as_ref().and_then(|buckets| buckets.fault.as_ref()) {
                let text = "an instance does not report where the buckets are";
                return Some(fault.copy().context(text));
            }
            let settling = self.settling.lock();
            let verdict =
                (settling.get(tier)).map_or(Verdict::NOT_AGREED, |maps| maps.verdict(since));
            let text = format!(
                "the buckets of the tier {tier:?} may be moving: {}",
                verdict.reason()?
            );
            Some(Error::new(ErrorKind::Busy, text))
        })
    }

    fn forget_outdated(&self) {
        if self.keys.as_ref().is_some_and(|keys| keys.take_outdated()) {
            self.tables.lock().keys.clear();
        }
    }

    /// Forgets the keys of tables if the schema has changed since they were read.
    fn check_schema(&self, session: &mut dyn Session, call: &Call<'_>) -> Result<()> {
        let mut schema = None;
        optional(read_rows(session, SCHEMA, call, |row| {
            schema = decode_schema(row)
        }))?;
        let mut tables = self.tables.lock();
        // If the server does not return the state of the schema, no key is known to be up to date.
        if schema.is_none() || schema != tables.schema {
            tables.keys.clear();
            tables.schema = schema;
        }
        Ok(())
    }

    fn bucket_count(
        &self,
        tier: &Arc<str>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<u64> {
        let known = self.tiers.read().get(tier).cloned().flatten();
        let buckets = match known {
            Some(buckets) => buckets,
            None => self.read_tier(tier, session, &Rights::default(), call)?,
        };
        buckets.count.ok_or_else(|| {
                let error = Error::new(
                    ErrorKind::Unsupported,
                    format!(
                        "the number of buckets of the tier {tier:?} is not known: the server has no whole map of them \
                         (_pico_bucket, 25.5.1 and later), and the user may not read _pico_tier"
                    ),
                );
                match &buckets.fault {
                    Some(fault) => error.context(fault.message()).with_source(fault.copy()),
                    None => error,
                }
            })
    }

    fn read_tier(
        &self,
        tier: &Arc<str>,
        session: &mut dyn Session,
        rights: &Rights,
        call: &Call<'_>,
    ) -> Result<Arc<Buckets>> {
        let (map, fault) = read_map(tier, session, call)?;
        let lacks_router = fault.as_ref().is_some_and(tiers::has_no_router);
        let is_same = self.see(tier, map.as_ref());
        let before = self.tiers.read().get(tier).cloned().flatten();
        let is_set = |flag: fn(&Buckets) -> &AtomicBool| {
            let before = before.as_ref();
            before.is_some_and(|before| flag(before).load(Ordering::Relaxed))
        };
        let is_followed = is_set(|before| &before.is_settled);
        let was_settled = is_set(|before| &before.was_settled);
        let known = before.as_ref().and_then(|before| before.count);
        let shown = map.as_ref().and_then(BucketMap::bucket_count);
        let is_settled = match (known, shown) {
            (Some(known), Some(shown)) => known == shown,
            // A known number of buckets stays valid if a map cannot be read.
            _ => known.or(shown).is_some(),
        };
        let mut told = None;
        if !is_settled && !lacks_router {
            // An ordinary user may not read this table.
            rights.read(session, TIERS, call, |row| {
                let tier_told = decode_tier(row).filter(|(name, _)| name == tier);
                told = told.or(tier_told.map(|(_, count)| count));
            })?;
        }
        // A map that shows fewer buckets than an earlier one lacks its end.
        let count = told.or(known.max(shown));
        if known.is_some() && count != known {
            self.tables.lock().keys.clear();
        }
        // An old map is kept, so that calls go on to request a new one, but it is not followed.
        let map = map.or_else(|| before.as_ref()?.map.clone());
        let buckets = Arc::new(Buckets {
            read: system::now(),
            map,
            is_settled: AtomicBool::new(is_same && is_followed),
            was_settled: AtomicBool::new(was_settled),
            is_agreed: AtomicBool::new(is_same && is_set(|before| &before.is_agreed)),
            was_compared: AtomicBool::new(is_set(|before| &before.was_compared)),
            count,
            fault,
            lacks_router: lacks_router && count.is_none(),
        });
        let known = Some(Arc::clone(&buckets));
        self.tiers.write().insert(Arc::clone(tier), known);
        Ok(buckets)
    }
}

/// Returns the bucket map of an instance, or the reason why there is none.
fn read_map(
    tier: &str,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<(Option<BucketMap>, Option<Error>)> {
    let mut told = None;
    let fault = optional(read_rows(session, &tiers::buckets(tier), call, |row| {
        told = row.first().and_then(text).map(|map| BucketMap::parse(&map));
    }))?;
    Ok(match told.transpose() {
        Ok(map) => (map, fault),
        Err(error) => (None, Some(error)),
    })
}

impl ShardingSource for Sharding {
    fn reading(&self) -> &SingleFlight {
        &self.reading
    }

    fn known(&self, table: &str) -> Option<Arc<dyn TableSharding>> {
        self.forget_outdated();
        let key = self.tables.lock().keys.get(table).cloned();
        key.map(|key| key as Arc<dyn TableSharding>)
    }

    fn integer_keys(
        &self,
        tier: &Arc<str>,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Vec<i64>> {
        integer_keys(self.bucket_count(tier, session, call)?)
    }

    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] if the table is not sharded, the server shards no tables, or it reports too little.
    /// [`ErrorKind::Database`] if there is no such table, or the server refuses to describe it.
    fn read_table(
        &self,
        table: &str,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Arc<dyn TableSharding>> {
        self.check_schema(session, call)?;
        let mut found = None;
        let refused = optional(read_rows(session, &discovery::table(table), call, |row| {
            if let [distribution, format] = row {
                found = text(distribution)
                    .zip(text(format))
                    .map(|(distribution, format)| {
                        Distribution::parse(table, &distribution, &format)
                    });
            }
        }))?;
        if let Some(error) = refused {
            return Err(if error.sqlstate() == Some("42P01") {
                Error::new(
                    ErrorKind::Unsupported,
                    "the server is plain PostgreSQL, which has no sharding keys",
                )
                .with_source(error)
            } else {
                error.context(format_args!(
                    "reading the distribution of the table {table:?}"
                ))
            });
        }
        let distribution = found.ok_or_else(|| {
            Error::new(
                ErrorKind::Database,
                format!("there is no table {table:?}, or the user may not see it"),
            )
        })??;
        let count = |tier: &Arc<str>| self.bucket_count(tier, session, call);
        let doubles = *self.doubles.read();
        let key = Arc::new(TableKey::new(table, distribution, doubles, count)?);
        self.tables.lock().keys.put(table.into(), Arc::clone(&key));
        Ok(key)
    }
}

/// Parses a JSON text that the server sent as `what`.
///
/// # Errors
///
/// [`ErrorKind::Protocol`], which names `what` and the position of the fault.
fn parse_json(text: &str, what: &str) -> Result<Json> {
    serde_json::from_str(text)
        .map_err(|error| unexpected(what, "which is not json").with_source(error))
}

/// Returns the error for a `what` that is not as expected.
fn unexpected(what: &str, fault: &str) -> Error {
    Error::new(
        ErrorKind::Protocol,
        format!("the server sent a {what} {fault}"),
    )
}
