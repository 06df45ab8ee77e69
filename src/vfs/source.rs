//! What the connections of a process to one database share.

use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::config::{Config, Consistency};
use crate::dqlite::ClusterClient;
use crate::dqlite::pages::{PageLink, Terms};
use crate::embedded::home;
use crate::embedded::node::directory::stand_in::outdate_copies;
use crate::error::Result;
use crate::lock::Mutex;
use crate::net::deadline::{Deadline, Moment};
use crate::net::replica::{Replica, Version};
use crate::process::PerProcess;
use crate::vfs::cache::Cache;
use crate::vfs::local::Open;
use crate::vfs::place::Place;

/// With the name of the database, which is new for each unnamed throwaway one, and the inode of its directory, which may be made again.
type Key = (Place, String, Option<u64>);

/// So many links of closed connections are kept of each kind. Sites open a connection for each request.
const MOST_IDLE: usize = 16;

static SOURCES: PerProcess<Mutex<HashMap<Key, Weak<Source>>>> = PerProcess::new();

/// The links that closed connections have left.
pub(super) struct Idle<T>(Mutex<Vec<T>>);

impl<T> Idle<T> {
    pub(super) fn take(&self) -> Option<T> {
        self.0.lock().pop()
    }

    pub(super) fn put(&self, link: T) {
        let mut all = self.0.lock();
        if all.len() < MOST_IDLE {
            all.push(link);
        }
    }
}

pub(super) struct Source {
    /// Dropped first: a node lingers only if its user has closed all connections before it leaves.
    pub(super) leader_links: Idle<PageLink>,
    pub(super) local_links: Idle<Open>,
    /// When the copies of the database's file were last outdated, if a connection has written.
    outdated: Mutex<Option<Moment>>,
    pub(super) client: ClusterClient,
    pub(super) config: Config,
    pub(super) terms: Terms,
    /// The node of a member, or of an embedded database.
    pub(super) replica: Option<Arc<dyn Replica>>,
    pub(super) cache: Mutex<Cache>,
    /// Each lock that is offered has a clone.
    pub(super) offers: Arc<()>,
    /// How often a node was lost. What has come back may be an older copy, so nothing that was read before counts for a new snapshot.
    losses: AtomicU64,
    /// For `max_staleness`: the last change that any connection has seen, and when the leader was last asked.
    floor: AtomicU64,
    asked: Mutex<Option<Moment>>,
    next_refresh: Mutex<Moment>,
}

fn key_of(place: &Place, config: &Config) -> Key {
    let status = config.directory().and_then(|path| path.metadata().ok());
    (
        place.clone(),
        config.name().to_owned(),
        status.map(|status| status.ino()),
    )
}

impl Drop for Source {
    fn drop(&mut self) {
        if self.outdated.lock().is_some()
            && let Err(error) = self.config.directory().map_or(Ok(()), outdate_copies)
        {
            self.config.logger.warn(format_args!("{error}"));
        }
    }
}

impl Source {
    /// Starts the node of a directory, unless that runs.
    pub(super) fn of(place: &Place, may_create: bool) -> Result<Arc<Source>> {
        let config = place.locate(may_create)?;
        let key = key_of(place, &config);
        if let Some(source) = SOURCES.get().lock().get(&key).and_then(Weak::upgrade) {
            return Ok(source);
        }
        place.check(may_create)?;
        let client = ClusterClient::start_as_pool(config.clone(), home::backend_of_pages)?;
        let source = Arc::new(Source {
            leader_links: Idle(Mutex::default()),
            local_links: Idle(Mutex::default()),
            outdated: Mutex::default(),
            terms: Terms {
                answers_early: config.dqlite.early_answers,
                wants_proof: config.pool.consistency == Consistency::Linearizable,
            },
            replica: client.replica()?,
            client,
            config,
            cache: Mutex::new(Cache::new()),
            offers: Arc::default(),
            losses: AtomicU64::new(0),
            floor: AtomicU64::new(0),
            asked: Mutex::default(),
            next_refresh: Mutex::new(Moment::recent()),
        });
        let key = key_of(place, &source.config);
        let mut sources = SOURCES.get().lock();
        sources.retain(|_, source| source.strong_count() > 0);
        sources.insert(key, Arc::downgrade(&source));
        Ok(source)
    }

    pub(super) fn deadline(&self) -> Deadline {
        self.config.deadline()
    }

    pub(super) fn losses(&self) -> u64 {
        self.losses.load(Ordering::SeqCst)
    }

    pub(super) fn note_loss(&self) {
        self.losses.fetch_add(1, Ordering::SeqCst);
        *self.cache.lock() = Cache::new();
        self.leader_links.0.lock().clear();
        self.local_links.0.lock().clear();
    }

    /// Must precede each commit.
    pub(super) fn note_write(&self) -> Result<()> {
        /// It takes a sync.
        const INTERVAL: Duration = Duration::from_secs(1);
        let (mut last, now) = (self.outdated.lock(), Moment::recent());
        if last.is_none_or(|last| now.since(last) >= INTERVAL) {
            self.config.directory().map_or(Ok(()), outdate_copies)?;
            *last = Some(now);
        }
        Ok(())
    }

    /// Keeps later snapshots from lacking the change of this entry.
    pub(super) fn note_change(&self, entry: u64) {
        if self.config.dqlite.max_staleness.is_some() {
            self.floor.fetch_max(entry, Ordering::SeqCst);
        }
    }

    /// Notes the leader's answer to a question that was asked at this time.
    pub(super) fn note_answer(&self, asked: Moment, version: &Version) {
        self.note_change(version.changed);
        let mut last = self.asked.lock();
        *last = (*last).max(Some(asked));
    }

    /// Returns the entry that a follower must have applied, if `max_staleness` lets it answer now.
    pub(super) fn sufficient_entry(&self) -> Option<u64> {
        let (bound, asked) = (self.config.dqlite.max_staleness?, (*self.asked.lock())?);
        (Moment::now().since(asked) < bound).then(|| self.floor.load(Ordering::SeqCst))
    }

    /// Learns the members from the leader now and then, so that its successor is found.
    pub(super) fn refresh(&self, deadline: Deadline) {
        /// The leader has just answered.
        const PATIENCE: Duration = Duration::from_secs(1);
        let now = Moment::recent();
        match self.next_refresh.try_lock() {
            Some(mut next) if *next <= now => *next = now.after(self.config.refresh_interval),
            _ => return,
        }
        if let Err(error) = (self
            .client
            .within(deadline.half().min(Deadline::after(PATIENCE))))
        .learn_members()
        {
            (self.config.logger).debug(format_args!(
                "cannot read the members of the cluster: {error}"
            ));
            *self.next_refresh.lock() = now.after(PATIENCE);
        }
    }
}
