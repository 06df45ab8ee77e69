//! Where the loop of a node leaves its reports for other threads.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use crate::config::Quota;
use crate::dqlite::facts::{Extension, Facts};
use crate::embedded::node::consensus::history::FOUNDED;
use crate::embedded::node::engine::watch::{Flush, Report, Standing, Watcher};
use crate::embedded::node::monitor::health::{Progress, Status};
use crate::embedded::node::monitor::journal::is_slow;
use crate::lock::Mutex;
use crate::net::tls::{TlsAcceptor, TlsConfig};

/// The most news that wait for a logger.
const BACKLOG: usize = 256;

/// The upper bounds of the buckets of a histogram, in microseconds.
pub(super) const BOUNDS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// The node that is watched.
pub(crate) struct Subject {
    pub(crate) id: u64,
    pub(crate) address: String,
    pub(crate) directory: PathBuf,
    pub(crate) tls: TlsConfig,
    pub(crate) quota: Quota,
    pub(crate) extensions: Vec<Extension>,
}

pub(super) enum News {
    Standing(Standing, Instant),
    SlowFlush(Flush),
    End,
}

#[derive(Default)]
pub(super) struct Histogram {
    /// The last one is for what is above all bounds.
    counts: [AtomicU64; BOUNDS.len() + 1],
    nanoseconds: AtomicU64,
}

impl Histogram {
    fn add(&self, took: Duration) {
        let bucket = BOUNDS.partition_point(|bound| Duration::from_micros(*bound) < took);
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        let nanoseconds = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.nanoseconds.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    /// Returns how many durations were at most each bound, and then how many there were in all.
    pub(super) fn totals(&self) -> impl Iterator<Item = u64> {
        self.counts.iter().scan(0, |total, count| {
            *total += count.load(Ordering::Relaxed);
            Some(*total)
        })
    }

    pub(super) fn sum(&self) -> Duration {
        Duration::from_nanos(self.nanoseconds.load(Ordering::Relaxed))
    }
}

/// What the loop remembers between two reports.
#[derive(Default)]
struct Memory {
    told: Option<Standing>,
    progress: Progress,
    /// The id and the term of the last leader.
    leader: Option<(u64, u64)>,
    leader_changes: u64,
}

pub(super) struct Board {
    pub(super) subject: Subject,
    pub(super) started: SystemTime,
    pub(super) acceptor: OnceLock<Option<Arc<TlsAcceptor>>>,
    pub(super) commits: Histogram,
    pub(super) flushes: Histogram,
    /// Only the loop locks it.
    memory: Mutex<Memory>,
    status: Mutex<Option<Arc<Status>>>,
    is_spare: AtomicBool,
    news: SyncSender<News>,
}

impl Board {
    pub(super) fn new(subject: Subject) -> (Board, Receiver<News>) {
        let (news, receiver) = mpsc::sync_channel(BACKLOG);
        let board = Board {
            subject,
            started: SystemTime::now(),
            acceptor: OnceLock::new(),
            commits: Histogram::default(),
            flushes: Histogram::default(),
            memory: Mutex::default(),
            status: Mutex::default(),
            is_spare: AtomicBool::new(false),
            news,
        };
        (board, receiver)
    }

    /// Returns the last report, unless the node still starts.
    pub(super) fn status(&self) -> Option<Arc<Status>> {
        self.status.lock().clone()
    }

    /// Reports whether the node has no leader because it is a spare.
    pub(super) fn is_spare(&self) -> bool {
        self.is_spare.load(Ordering::Relaxed)
    }

    pub(super) fn set_spare(&self, is_spare: bool) {
        self.is_spare.store(is_spare, Ordering::Relaxed);
    }

    /// Returns false if the logger is too far behind.
    pub(super) fn tell(&self, news: News) -> bool {
        self.news.try_send(news).is_ok()
    }
}

impl Watcher for Board {
    fn observe(&self, report: Report) {
        let (mut memory, now) = (self.memory.lock(), Instant::now());
        let standing = &report.standing;
        if memory.told.as_ref() != Some(standing)
            && self.tell(News::Standing(standing.clone(), now))
        {
            memory.told = Some(standing.clone());
        }
        if let Some((id, _)) = standing.leader {
            let leader = Some((id, standing.term));
            memory.leader_changes += u64::from(memory.leader != leader);
            memory.leader = leader;
        }
        let status = Arc::new(Status {
            at: now,
            is_behind: memory.progress.is_behind(&report, now),
            leader_changes: memory.leader_changes,
            report,
        });
        // If a reader has the lock just now, the next report takes the place of this one.
        if let Some(mut place) = self.status.try_lock() {
            *place = Some(status);
        }
    }

    fn facts(&self) -> Facts {
        let acceptor = self.acceptor.get().and_then(Option::as_deref);
        Facts {
            release: env!("CARGO_PKG_VERSION").into(),
            quota: match self.subject.quota {
                Quota::Automatic => "auto".into(),
                Quota::Bytes(bytes) => bytes.to_string(),
            },
            extensions: self.subject.extensions.clone(),
            is_founder: self.subject.directory.join(FOUNDED).exists(),
            trust: acceptor.map(TlsAcceptor::known_trust),
        }
    }

    fn note_commit(&self, took: Duration) {
        self.commits.add(took);
    }

    fn note_flush(&self, flush: Flush) {
        self.flushes.add(flush.took);
        if is_slow(flush) {
            self.tell(News::SlowFlush(flush));
        }
    }
}
