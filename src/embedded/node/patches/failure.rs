//! The failure after which a node has to stop.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::lock::Mutex;

type Stop = Box<dyn FnOnce(String) + Send>;

/// What is known of the failure of one node.
#[derive(Default)]
pub(crate) struct Failure {
    has_peer: AtomicBool,
    has_failed: AtomicBool,
    /// The first cause, and what is to be told of it. Whichever comes first waits here for the other.
    waiting: Mutex<(Option<String>, Option<Stop>)>,
}

impl Failure {
    /// Notes that the node calls another one, which may get its entries.
    pub(crate) fn note_peer(&self) {
        self.has_peer.store(true, Ordering::SeqCst);
    }

    pub(super) fn has_peer(&self) -> bool {
        self.has_peer.load(Ordering::SeqCst)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::SeqCst)
    }

    /// `cause` continues the sentence "the node has stopped, because".
    pub(super) fn fail(&self, cause: String) {
        if !self.has_failed.swap(true, Ordering::SeqCst) {
            self.waiting.lock().0 = Some(cause);
            self.tell();
        }
    }

    /// Calls `stop` with the cause once there is one, on the node's own thread or on this one.
    pub(crate) fn on_failure(&self, stop: impl FnOnce(String) + Send + 'static) {
        self.waiting.lock().1 = Some(Box::new(stop));
        self.tell();
    }

    fn tell(&self) {
        let mut waiting = self.waiting.lock();
        match std::mem::take(&mut *waiting) {
            (Some(cause), Some(stop)) => {
                drop(waiting);
                stop(cause);
            }
            one => *waiting = one,
        }
    }
}
