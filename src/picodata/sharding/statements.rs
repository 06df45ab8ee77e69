//! The distribution keys of statements, as the sessions of a pool learn them.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use lru::LruCache;
use serde_json::Value as Json;

use crate::lock::Mutex;
use crate::picodata::sharding::hash::{DoubleForm, KeyType, bucket_id};
use crate::pool::capabilities::Gathered;
use crate::postgres::options::PrepareObserver;
use crate::postgres::picodata::own_writes::Tables;
use crate::postgres::statements::in_order;
use crate::sql::ParameterList;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// What a server reports about a statement in a notice before it parses it: which of the parameters are the
/// distribution key (26.1 and later, if requested with `pico_query_metadata=true`).
///
/// So far, servers report this for INSERTs of one row; for other statements, the key is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StatementKey {
    /// The text of the statement as it was sent.
    pub(crate) query: String,
    /// The tier; `None` if the statement names no sharded table.
    pub(crate) tier: Option<Arc<str>>,
    /// The indexes of the parameters, from 0, and their types.
    pub(super) key: Vec<(usize, KeyType)>,
}

impl StatementKey {
    /// Parses the message of a notice. Returns `None` if it is another kind of notice.
    ///
    /// A key with an unknown type counts as an empty one.
    pub(crate) fn from_notice(message: &str) -> Option<Self> {
        if !message.starts_with('{') {
            return None;
        }
        let notice: Json = serde_json::from_str(message).ok()?;
        let query = notice.get("query")?.as_str()?.to_owned();
        let tier = notice.get("tier").and_then(Json::as_str).map(Arc::from);
        let pair = |pair: &Json| {
            let number = usize::try_from(pair.get(0)?.as_u64()?).ok()?;
            let key_type = KeyType::from_oid(pair.get(1)?.as_u64()?)?;
            Some((number.checked_sub(1)?, key_type))
        };
        let pairs = notice.get("dk_meta")?.as_array()?;
        let key = pairs.iter().map(pair).collect::<Option<_>>();
        Some(StatementKey {
            query,
            tier,
            key: key.unwrap_or_default(),
        })
    }

    /// Reports whether the server has named a key.
    pub(crate) fn is_usable(&self) -> bool {
        !self.key.is_empty()
    }

    /// Returns the bucket of the statement with these parameters, or `None` if it is not known.
    pub(crate) fn bucket_id(
        &self,
        parameters: &[ValueRef<'_>],
        bucket_count: u64,
        doubles: DoubleForm,
    ) -> Option<u64> {
        let values: Option<Vec<_>> = self
            .key
            .iter()
            .map(|(number, key_type)| Some((*parameters.get(*number)?, *key_type)))
            .collect();
        bucket_id(values?, bucket_count, doubles).ok()
    }
}

/// The number of statements that are cached. The least recently used one is evicted first.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// The longest text that is cached, in bytes.
const LONGEST: usize = 16 * 1024;

/// The distribution keys of the statements that a pool runs, by the text that the caller wrote.
///
/// Sessions add them, from any thread; they are looked up to choose an instance.
pub(crate) struct StatementKeys {
    keys: Mutex<LruCache<Box<str>, Arc<Described>>>,
    /// The keys that servers have reported for texts that are being prepared, by the text as it was sent.
    told: Mutex<LruCache<Box<str>, StatementKey>>,
    /// The texts that name no sharded table, as the caller wrote them.
    unsharded: Mutex<LruCache<Box<str>, ()>>,
    /// Whether the last topology has no raft leader.
    pub(super) has_no_leader: AtomicBool,
    /// The number of `keys`. Saves taking the lock if no server reports keys.
    count: AtomicUsize,
    /// Whether a server has found a statement to be older than the schema.
    is_outdated: AtomicBool,
}

/// What is known about one text.
pub(super) struct Described {
    pub(super) key: StatementKey,
    /// Whether rows of its table with the same primary key have the same bucket, once that has been read.
    pub(super) conflicts_share_bucket: OnceLock<Gathered<()>>,
    /// The names of its parameters, if the text has them.
    names: Option<ParameterList>,
}

impl Default for StatementKeys {
    fn default() -> Self {
        StatementKeys {
            keys: Mutex::new(LruCache::new(REMEMBERED)),
            told: Mutex::new(LruCache::new(REMEMBERED)),
            unsharded: Mutex::new(LruCache::new(REMEMBERED)),
            has_no_leader: AtomicBool::new(false),
            count: AtomicUsize::new(0),
            is_outdated: AtomicBool::new(false),
        }
    }
}

impl StatementKeys {
    /// Reports whether a statement was forgotten since the last call.
    pub(super) fn take_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Relaxed) && self.is_outdated.swap(false, Ordering::AcqRel)
    }

    /// Returns what is known about a text.
    pub(super) fn described(&self, text: &str) -> Option<Arc<Described>> {
        self.keys.lock().get(text).cloned()
    }

    /// Returns the tier and the bucket of a statement with these parameters, or `None` if the statement or
    /// its bucket is not known. `bucket_count` returns the number of buckets of a tier.
    pub(super) fn bucket(
        &self,
        text: &str,
        params: ParamsRef<'_>,
        doubles: DoubleForm,
        bucket_count: impl FnOnce(&str) -> Option<u64>,
    ) -> Option<(Arc<str>, u64)> {
        if self.count.load(Ordering::Relaxed) == 0 || params.is_empty() {
            return None;
        }
        let described = Arc::clone(self.keys.lock().get(text)?);
        let tier = described.key.tier.as_ref()?;
        let count = bucket_count(tier)?;
        let values = in_order(params, described.names.as_ref()).ok()?;
        let bucket = described.key.bucket_id(&values, count, doubles)?;
        Some((Arc::clone(tier), bucket))
    }
}

impl PrepareObserver for StatementKeys {
    fn notice(&self, message: &str) -> Option<Tables> {
        let key = StatementKey::from_notice(message)?;
        let tables = key.tier.clone().map_or(Tables::Global, Tables::OfTier);
        if key.query.len() <= LONGEST {
            self.told.lock().put(key.query.as_str().into(), key);
        }
        Some(tables)
    }

    /// Stores the key of a statement, or forgets the statement if the server has named no key.
    fn prepared(&self, text: &str, sent: &str, names: Option<&ParameterList>) {
        let Some(key) = self.told.lock().pop(sent) else {
            return;
        };
        match key.tier {
            None if text.len() <= LONGEST => self.unsharded.lock().put(text.into(), ()),
            _ => self.unsharded.lock().pop(text),
        };
        let mut keys = self.keys.lock();
        if key.is_usable() && key.tier.is_some() && text.len() <= LONGEST {
            let described = Described {
                key,
                conflicts_share_bucket: OnceLock::new(),
                names: names.cloned(),
            };
            keys.put(text.into(), Arc::new(described));
        } else {
            keys.pop(text);
        }
        self.count.store(keys.len(), Ordering::Relaxed);
    }

    /// Forgets the statement, since the key of its table may have changed.
    fn outdated(&self, text: &str) {
        let mut keys = self.keys.lock();
        keys.pop(text);
        self.count.store(keys.len(), Ordering::Relaxed);
        self.is_outdated.store(true, Ordering::Release);
    }

    fn lacks_leader(&self, text: &str) -> bool {
        self.has_no_leader.load(Ordering::Relaxed) && self.unsharded.lock().contains(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Prepares a text that is sent as `sent`, while the server reports the key of `query`.
    fn prepare(keys: &StatementKeys, text: &str, sent: &str, query: &str, dk_meta: &str) {
        let notice = format!(r#"{{"query": "{query}", "tier": "default", "dk_meta": {dk_meta}}}"#);
        assert!(keys.notice(&notice).is_some() && keys.notice("relation exists").is_none());
        keys.prepared(text, sent, None);
    }

    fn bucket(keys: &StatementKeys, text: &str, params: ParamsRef<'_>) -> Option<u64> {
        let bucket = keys.bucket(text, params, DoubleForm::default(), |_| Some(3000));
        bucket.map(|(tier, bucket)| {
            assert_eq!(&*tier, "default");
            bucket
        })
    }

    #[test]
    fn a_learned_key_is_found_by_the_text_of_the_caller() {
        let keys = StatementKeys::default();
        let one = [ValueRef::Text("hello")];
        let one = ParamsRef::Positional(&one);
        assert_eq!(bucket(&keys, "q", one), None);
        prepare(&keys, "q", "q", "q", "[[1, 25]]");
        assert_eq!(bucket(&keys, "q", one), Some(1481));
        assert_eq!(bucket(&keys, "q", ParamsRef::Positional(&[])), None);
        assert_eq!(bucket(&keys, "other", one), None);
        // The server has reported nothing about this text.
        prepare(&keys, "q", "q", "else", "[[1, 25]]");
        assert_eq!(bucket(&keys, "q", one), Some(1481));
        // The server has reported that the text has no key.
        prepare(&keys, "q", "q", "q", "[]");
        assert_eq!(bucket(&keys, "q", one), None);
    }

    #[test]
    fn named_values_are_put_in_the_order_of_the_server() {
        let keys = StatementKeys::default();
        let names = crate::sql::rewrite(
            ":a, :b",
            crate::sql::Placeholders::Named,
            crate::sql::Dialect::Postgres,
        );
        let names = names.unwrap().parameters;
        let notice = r#"{"query": "$1, $2", "tier": "default", "dk_meta": [[2, 25]]}"#;
        assert!(keys.notice(notice).is_some());
        keys.prepared(":a, :b", "$1, $2", Some(&names));
        let named = [("b", ValueRef::Text("hello")), ("a", ValueRef::Int(7))];
        assert_eq!(
            bucket(&keys, ":a, :b", ParamsRef::Named(&named)),
            Some(1481)
        );
        assert_eq!(bucket(&keys, ":a, :b", ParamsRef::Named(&named[..1])), None);
    }

    #[test]
    fn the_least_recently_used_and_stale_entries_are_evicted() {
        let keys = StatementKeys::default();
        let one = [ValueRef::Text("hello")];
        let one = ParamsRef::Positional(&one);
        for number in 0..=REMEMBERED.get() {
            prepare(&keys, &number.to_string(), "q", "q", "[[1, 25]]");
        }
        assert_eq!(bucket(&keys, "0", one), None);
        assert_eq!(bucket(&keys, "1", one), Some(1481));
        assert!(!keys.take_outdated());
        keys.outdated("1");
        assert_eq!(bucket(&keys, "1", one), None);
        assert!(keys.take_outdated() && !keys.take_outdated());
        let long = "x".repeat(LONGEST + 1);
        prepare(&keys, &long, "q", "q", "[[1, 25]]");
        assert_eq!(bucket(&keys, &long, one), None);
    }

    #[test]
    fn a_notice_names_the_parameters_of_the_key() {
        let notice = r#"{"query": "INSERT INTO t VALUES ($1, $2)", "tier": "default", "dk_meta": [[2, 25]]}"#;
        let statement = StatementKey::from_notice(notice).unwrap();
        assert_eq!(statement.query, "INSERT INTO t VALUES ($1, $2)");
        assert_eq!(statement.tier.as_deref(), Some("default"));
        let bucket = |parameters: &[ValueRef<'_>]| {
            statement.bucket_id(parameters, 3000, DoubleForm::default())
        };
        assert_eq!(
            bucket(&[ValueRef::Int(7), ValueRef::Text("hello")]),
            Some(1481)
        );
        assert_eq!(bucket(&[ValueRef::Int(7)]), None);
        assert_eq!(bucket(&[ValueRef::Int(7), ValueRef::Int(7)]), None);
    }

    #[test]
    fn a_notice_without_a_usable_key_gives_no_bucket() {
        for dk_meta in [
            "[]",
            "[[1, 114]]",
            "[[0, 20]]",
            "[[1]]",
            "[1]",
            "[[-1, 20]]",
            "[[1, 20], [2, 17]]",
        ] {
            let notice = format!(r#"{{"query": "q", "tier": null, "dk_meta": {dk_meta}}}"#);
            let statement = StatementKey::from_notice(&notice).unwrap();
            assert_eq!(statement.tier, None);
            let parameters = [ValueRef::Int(1), ValueRef::Int(1)];
            let bucket = statement.bucket_id(&parameters, 3000, DoubleForm::default());
            assert_eq!(bucket, None, "{dk_meta}");
        }
    }

    #[test]
    fn other_notices_are_ignored() {
        for message in [
            "",
            "table \"t\" does not exist, skipping",
            "{",
            "{}",
            r#"{"dk_meta": []}"#,
            r#"{"query": "q"}"#,
            r#"{"query": 1, "dk_meta": []}"#,
            r#"{"query": "q", "dk_meta": 1}"#,
        ] {
            assert_eq!(StatementKey::from_notice(message), None, "{message}");
        }
    }
}
