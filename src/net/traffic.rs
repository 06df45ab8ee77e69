//! What a connection tells its pool about its server: that a call waits for it, and when it was last heard.
//!
//! A machine that has lost power resets no connection. The pool's [lookout](crate::pool::lookout) reads this to notice the
//! silence, and ends the connections once another server has taken over.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use crate::error::{Error, ErrorKind};
use crate::net::deadline::{AtomicMoment, Moment};
use crate::net::socket::{Raw, WeakRaw};

/// Where a connection has led. Its address may lead elsewhere the next time.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Remote {
    /// `None` for a Unix socket, and for one of the program's dial function.
    pub(crate) machine: Option<SocketAddr>,
    /// The uuid that an instance of Picodata has told.
    pub(crate) instance: Option<Arc<str>>,
}

/// Whether a request can keep its server from answering anybody for long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Weight {
    Light,
    /// That depends on the server's settings.
    Unknown,
    Heavy,
}

/// Tells the lookout that a call has begun to wait.
pub(crate) struct Bell {
    /// Whether the pool has another server than the one that it uses. If not, a silence changes nothing.
    is_on: AtomicBool,
    /// Whether the lookout will look without being rung for.
    is_answered: AtomicBool,
    listener: Weak<dyn Listener>,
}

pub(crate) trait Listener: Send + Sync {
    /// Must not block.
    fn look_soon(self: Arc<Self>);
}

impl Bell {
    pub(crate) fn new(listener: Weak<dyn Listener>) -> Self {
        Bell {
            is_on: AtomicBool::new(false),
            is_answered: AtomicBool::new(false),
            listener,
        }
    }

    pub(crate) fn turn_on(&self) {
        self.is_on.store(true, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    #[inline]
    pub(crate) fn ring(&self) {
        if !self.is_answered.load(Ordering::SeqCst)
            && !self.is_answered.swap(true, Ordering::SeqCst)
            && let Some(listener) = self.listener.upgrade()
        {
            listener.look_soon();
        }
    }

    /// Lets it ring again. A wait that has not rung is seen by a look after this.
    pub(crate) fn reset(&self) {
        self.is_answered.store(false, Ordering::SeqCst);
    }
}

/// One server, for all connections of a pool to it.
pub(crate) struct Peer {
    heard: AtomicMoment,
    bell: Arc<Bell>,
}

impl Peer {
    /// Returns a server that has just responded.
    pub(crate) fn new(bell: Arc<Bell>) -> Self {
        Peer {
            heard: AtomicMoment::new(Moment::recent()),
            bell,
        }
    }

    #[inline]
    fn note_heard(&self) {
        let now = Moment::recent();
        // The clock moves in ticks, so the threads seldom write to what they share.
        if self.heard.get() != now {
            self.heard.set(now);
        }
    }
}

/// One connection. Only the thread that uses the connection records its waits.
pub(crate) struct Traffic {
    peer: Arc<Peer>,
    connection: WeakRaw,
    pub(crate) process: Option<i32>,
    is_waiting: AtomicBool,
    /// The first wait after the last bytes were received; `NEVER` before it.
    unanswered_since: AtomicMoment,
    /// The highest [`Weight`] among the requests of the current call.
    weight: AtomicU8,
    /// Whether one of them may write.
    may_write: AtomicBool,
    is_spared: AtomicBool,
    /// Why the lookout has ended the connection.
    verdict: OnceLock<String>,
}

impl Traffic {
    /// Returns the record of a connection that has just been opened.
    pub(crate) fn new(peer: Arc<Peer>, connection: &Raw) -> Self {
        peer.note_heard();
        Traffic {
            peer,
            connection: connection.downgrade(),
            process: None,
            is_waiting: AtomicBool::new(false),
            unanswered_since: AtomicMoment::new(Moment::NEVER),
            weight: AtomicU8::new(Weight::Light as u8),
            may_write: AtomicBool::new(false),
            is_spared: AtomicBool::new(false),
            verdict: OnceLock::new(),
        }
    }

    #[inline]
    pub(super) fn is_watched(&self) -> bool {
        self.peer.bell.is_on()
    }

    #[inline]
    pub(super) fn begin_wait(&self) {
        if self.unanswered_since.get() == Moment::NEVER {
            self.unanswered_since.set(Moment::recent());
        }
        self.is_waiting.store(true, Ordering::SeqCst);
        self.peer.bell.ring();
    }

    #[inline]
    pub(super) fn end_wait(&self) {
        self.is_waiting.store(false, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn note_received(&self) {
        self.end_wait();
        self.unanswered_since.set(Moment::NEVER);
        self.peer.note_heard();
    }

    /// Returns how long none of the pool's connections has received anything from the server.
    #[inline]
    pub(super) fn unheard_for(&self) -> Duration {
        Moment::recent().since(self.peer.heard.get())
    }

    /// Returns how long a call has been waiting here while the server has sent nothing on any connection, or `None` if no
    /// call waits.
    pub(crate) fn silence(&self) -> Option<Duration> {
        let waited = || Moment::recent().since(self.unanswered_since.get());
        (self.is_waiting.load(Ordering::SeqCst)).then(|| waited().min(self.unheard_for()))
    }

    #[inline]
    pub(super) fn clear_weight(&self) {
        self.weight.store(Weight::Light as u8, Ordering::Relaxed);
        self.may_write.store(false, Ordering::Relaxed);
        self.is_spared.store(false, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn add_weight(&self, weight: Weight) {
        self.weight.fetch_max(weight as u8, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn note_write(&self) {
        self.may_write.store(true, Ordering::Relaxed);
    }

    pub(super) fn may_write(&self) -> bool {
        self.may_write.load(Ordering::Relaxed)
    }

    /// Reports whether a call has been waiting for `time`, and can be repeated.
    pub(crate) fn has_only_queried_for(&self, time: Duration) -> bool {
        self.silence().is_some()
            && Moment::recent().since(self.unanswered_since.get()) >= time
            && !self.may_write()
            && !self.is_heavy()
    }

    /// Reports whether a request of at least this weight is unanswered.
    pub(crate) fn weighs(&self, least: Weight) -> bool {
        self.unanswered_since.get() != Moment::NEVER
            && self.weight.load(Ordering::Relaxed) >= least as u8
    }

    /// Makes the current call heavy, if its weight is unknown.
    pub(crate) fn weigh_as_heavy(&self) {
        let (unknown, heavy) = (Weight::Unknown as u8, Weight::Heavy as u8);
        let _ =
            (self.weight).compare_exchange(unknown, heavy, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(super) fn is_heavy(&self) -> bool {
        self.weight.load(Ordering::Relaxed) == Weight::Heavy as u8
    }

    /// Reports whether a request of unknown weight is unanswered.
    pub(crate) fn is_unweighed(&self) -> bool {
        self.weighs(Weight::Unknown) && !self.is_heavy()
    }

    /// Records that the current call may be why its server is silent.
    pub(crate) fn spare(&self) {
        self.is_spared.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_spared(&self) -> bool {
        self.is_spared.load(Ordering::Relaxed)
    }

    /// Ends the connection, and with it the wait of a thread, or of a host program's event loop. What has been received can
    /// still be read.
    pub(crate) fn cut(&self, verdict: &str) {
        self.verdict.get_or_init(|| verdict.to_owned());
        self.connection.shut_down();
    }

    /// Returns the error of the connection, if it was cut.
    pub(super) fn verdict(&self) -> Option<Error> {
        Some(Error::new(ErrorKind::Disconnected, self.verdict.get()?))
    }
}
