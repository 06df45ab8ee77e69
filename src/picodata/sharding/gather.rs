//! Divides the rows of an INSERT among the replicasets that have their buckets.
//!
//! This needs a map on which all instances agree, but not one that is settled: an instance places a row by its own map,
//! so while all have the same one, it makes no difference to the row which of them receives it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::Value as Json;

use crate::error::Result;
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::discovery::{self, optional, text};
use crate::picodata::sharding::hash::KeyType;
use crate::picodata::sharding::{Buckets, MAP_AGE, OLDEST, Sharding};
use crate::pool::capabilities::{Gathered, InsertPlan};
use crate::pool::driver::{Session, read_rows};
use crate::system;
use crate::value::{Value, ValueRef};

/// How long the first rows of a call wait for a map that is not read yet: for each row, about as long as a statement of
/// its own would take.
const WAIT_FOR_ROW: Duration = Duration::from_millis(1);
const LONGEST_WAIT: Duration = Duration::from_secs(2);

const NO_KEY: &str = "the server names no distribution key for the statement: its table is global, a column of the key has no \
                      parameter of its own, or the server is older than 26.1";
const NO_MAP: &str =
    "the instances do not agree on where the buckets are, or one is offline; see wait_balanced";
const NO_BUCKET: &str = "a value of the distribution key has a different type from its column";
/// The hash of one with a fraction depends on the build of Tarantool, which no server reports. That of a whole one depends on the
/// other rows of its statement (`calculate_unified_types`).
const DOUBLE: &str = "a column of the distribution key is a double";
const NO_RIGHTS: &str = "ON CONFLICT needs the keys of the table; as an administrator, run GRANT READ ON TABLE _pico_table TO the \
                         user, and the same for _pico_index";
const NO_ORDER: &str =
    "the distribution key is not a part of the primary key, so ON CONFLICT could keep another row";
const SPELLINGS: &str = "a key is given in two forms, such as 1.0 and 1.00, or a timestamp as a string, so ON CONFLICT \
    could keep another row";

impl Sharding {
    /// Returns the uuid of each replicaset that gets rows, with the indexes of those in ascending order. That must be known
    /// for every row, and one statement must write the rows as several would.
    ///
    /// # Errors
    ///
    /// The error that broke the connection.
    pub(crate) fn divide(
        &self,
        (sql, plan): (&str, &InsertPlan),
        refresh: &dyn Fn(),
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<Gathered<Vec<Part>>> {
        let Some(described) = self.keys.as_ref().and_then(|keys| keys.described(sql)) else {
            return Ok(Err(NO_KEY));
        };
        if plan.insert.resolves_conflicts {
            let known = described.conflicts_share_bucket.get().copied();
            let read = || read_conflicts_share_bucket(&plan.insert.table, session, call);
            let is_shared = known.map_or_else(read, Ok)?;
            if let Err(reason) = described.conflicts_share_bucket.get_or_init(|| is_shared) {
                return Ok(Err(reason));
            }
        }
        let key = &described.key;
        if (key.key.iter()).any(|(_, key_type)| *key_type == KeyType::Double) {
            return Ok(Err(DOUBLE));
        }
        if plan.insert.resolves_conflicts && !has_one_spelling(&key.key, &plan.rows) {
            return Ok(Err(SPELLINGS));
        }
        Ok(key.tier.as_ref().ok_or(NO_KEY).and_then(|tier| {
            if plan.is_first {
                let rows = u32::try_from(plan.rows.len()).unwrap_or(u32::MAX);
                let limit = WAIT_FOR_ROW.saturating_mul(rows).min(LONGEST_WAIT);
                let left = call.deadline.remaining().unwrap_or(Duration::MAX);
                self.wait_for_map(
                    tier,
                    refresh,
                    &call.at_most(Deadline::after(limit.min(left / 4))),
                );
            }
            self.by_replicaset(tier, &key.key, &plan.rows, refresh)
        }))
    }

    /// Waits until the worker has read and compared the maps of a tier, or the call ends.
    fn wait_for_map(&self, tier: &str, refresh: &dyn Fn(), call: &Call<'_>) {
        let is_read = |buckets: Arc<Buckets>| {
            buckets.was_compared.load(Ordering::Acquire) && system::elapsed(buckets.read) < OLDEST
        };
        if self.buckets(tier, refresh).is_some_and(is_read) {
            return;
        }
        refresh();
        let mut backoff = Backoff::new(WAIT_FOR_ROW, 8 * WAIT_FOR_ROW);
        while backoff.pause(call).is_ok() && !self.buckets(tier, refresh).is_some_and(is_read) {}
    }

    fn by_replicaset(
        &self,
        tier: &str,
        key: &[(usize, KeyType)],
        rows: &[Vec<Value>],
        refresh: &dyn Fn(),
    ) -> Gathered<Vec<Part>> {
        let buckets = self.buckets(tier, refresh).ok_or(NO_MAP)?;
        let age = system::elapsed(buckets.read);
        if age >= MAP_AGE {
            refresh();
        }
        if age >= OLDEST || !buckets.is_agreed.load(Ordering::Relaxed) {
            return Err(NO_MAP);
        }
        let (map, count) = buckets.map.as_ref().zip(buckets.count).ok_or(NO_MAP)?;
        let only = map.replicaset(1).filter(|first| {
            let mut shares = map.shares();
            map.bucket_count() == Some(count) && shares.all(|(other, _)| *other == ***first)
        });
        if let Some(only) = only {
            return Ok(vec![(Arc::clone(only), (0..rows.len()).collect())]);
        }
        let doubles = *self.doubles.read();
        let (mut parts, mut values) = (Vec::<Part>::new(), Vec::new());
        for (index, row) in rows.iter().enumerate() {
            values.clear();
            for (parameter, key_type) in key {
                let value = (row.get(*parameter)).and_then(|value| as_stored(value, *key_type));
                values.push((value.ok_or(NO_BUCKET)?, *key_type));
            }
            let bucket = super::hash::bucket_id(values.iter().copied(), count, doubles);
            let replicaset = map.replicaset(bucket.or(Err(NO_BUCKET))?).ok_or(NO_MAP)?;
            match parts.iter_mut().find(|(known, _)| known == replicaset) {
                Some((_, indexes)) => indexes.push(index),
                None => parts.push((Arc::clone(replicaset), vec![index])),
            }
        }
        Ok(parts)
    }
}

/// The uuid of a replicaset, and the indexes of its rows.
type Part = (Arc<str>, Vec<usize>);

/// Returns the value that the server reads from a text for a column of another type, as CSV files have them.
fn as_stored(value: &Value, key_type: KeyType) -> Option<ValueRef<'_>> {
    match (value, key_type) {
        (Value::Text(text), KeyType::Integer) => text.parse().ok().map(ValueRef::Int),
        (Value::Text(text), KeyType::Uuid) => text.parse().ok().map(ValueRef::Uuid),
        _ => Some(value.as_ref()),
    }
}

/// Reports whether keys that the server takes for equal are also the same bytes, and so have the same bucket.
fn has_one_spelling(key: &[(usize, KeyType)], rows: &[Vec<Value>]) -> bool {
    key.iter().all(|(parameter, key_type)| {
        let mut values =
            (rows.iter()).filter_map(|row| Some(row.get(*parameter)?.as_ref().untyped()));
        let mut spellings = HashMap::new();
        match key_type {
            // A string keeps its offset.
            KeyType::Datetime => values.all(|value| !matches!(value, ValueRef::Text(_))),
            KeyType::Decimal => values.all(|value| {
                let number = match value {
                    ValueRef::Int(number) => number as f64,
                    ValueRef::Float(number) => number,
                    ValueRef::Decimal(text) | ValueRef::Text(text) => {
                        text.trim().parse().unwrap_or(0.0)
                    }
                    _ => 0.0,
                };
                // Adding zero makes -0 positive. Decimals that only share their nearest float count as equal too.
                *spellings.entry((number + 0.0).to_bits()).or_insert(value) == value
            }),
            _ => true,
        }
    })
}

/// Checks that two rows of a table that have the same primary key have the same bucket.
///
/// A statement writes its rows bucket by bucket, in no particular order of the buckets (`sql/execute.rs`). So only then
/// does ON CONFLICT keep the same one of them as with a statement for each.
fn read_conflicts_share_bucket(
    table: &str,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<Gathered<()>> {
    let query = format!(
        "SELECT t.distribution, i.parts FROM _pico_table AS t JOIN _pico_index AS i ON i.table_id = t.id \
         WHERE t.name = {} AND i.id = 0",
        discovery::literal(table)
    );
    let mut is_shared = false;
    let refusal = optional(read_rows(session, &query, call, |row| {
        let json = |index| serde_json::from_str(&text(row.get(index)?)?).ok();
        let found = json(0).zip(json(1));
        is_shared = found.is_some_and(|(distribution, parts)| is_in_key(&distribution, &parts));
    }))?;
    Ok(match refusal {
        Some(_) => Err(NO_RIGHTS),
        None => is_shared.then_some(()).ok_or(NO_ORDER),
    })
}

/// Reports whether all columns of a table's distribution are among the parts of an index.
fn is_in_key(distribution: &Json, parts: &Json) -> bool {
    let columns = distribution["ShardedImplicitly"][0].as_array();
    let is_part = |column: &Json| {
        let mut parts = parts.as_array().into_iter().flatten();
        parts.any(|part| part[0] == *column || part["field"] == *column)
    };
    columns.is_some_and(|columns| columns.iter().all(is_part))
}
