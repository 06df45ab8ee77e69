//! The failure after which a node has to stop.

use crate::lock::Mutex;

type Stop = Box<dyn FnOnce(String) + Send>;

/// The first cause of the failure of one node, and what is to be told of it. Whichever comes first waits here for the other.
#[derive(Default)]
pub(crate) struct Failure(Mutex<(Option<String>, Option<Stop>)>);

impl Failure {
    /// `cause` continues the sentence "the node has stopped, because".
    pub(super) fn fail(&self, cause: String) {
        self.0.lock().0.get_or_insert(cause);
        self.tell();
    }

    /// Calls `stop` with the cause once there is one, on the node's own thread or on this one.
    pub(crate) fn on_failure(&self, stop: impl FnOnce(String) + Send + 'static) {
        self.0.lock().1 = Some(Box::new(stop));
        self.tell();
    }

    fn tell(&self) {
        let mut waiting = self.0.lock();
        match std::mem::take(&mut *waiting) {
            (Some(cause), Some(stop)) => {
                drop(waiting);
                stop(cause);
            }
            one => *waiting = one,
        }
    }
}
