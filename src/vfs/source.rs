//! What the connections of a process to one database share.

use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::config::{Config, Consistency};
use crate::dqlite::ClusterClient;
use crate::dqlite::pages::Terms;
use crate::embedded::home;
use crate::error::Result;
use crate::lock::Mutex;
use crate::net::deadline::{Deadline, Moment};
use crate::net::replica::{Replica, Version};
use crate::process::PerProcess;
use crate::vfs::cache::Cache;
use crate::vfs::place::Place;

/// A directory that was deleted and made again has another inode.
type Key = (Place, Option<u64>);

static SOURCES: PerProcess<Mutex<HashMap<Key, Weak<Source>>>> = PerProcess::new();

pub(super) struct Source {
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

fn key_of(place: &Place) -> Key {
    let inode = place.directory().and_then(|path| path.metadata().ok());
    (place.clone(), inode.map(|status| status.ino()))
}

impl Source {
    /// Starts the node of a directory, unless that runs.
    pub(super) fn of(place: &Place, may_create: bool) -> Result<Arc<Source>> {
        let key = key_of(place);
        if let Some(source) = SOURCES.get().lock().get(&key).and_then(Weak::upgrade) {
            return Ok(source);
        }
        let config = place.config()?;
        place.check(may_create)?;
        let client = ClusterClient::start_as_pool(config.clone(), home::backend)?;
        let source = Arc::new(Source {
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
        let key = key_of(place);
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
