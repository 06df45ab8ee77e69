//! The threads that cancel the statements of a pool in the background, and those that wait to leave a pooler.

use std::sync::Arc;
use std::time::Duration;

use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::queue::Queue;

/// How long the close of a pool waits for its cancellations: enough for TCP and TLS across an ocean.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The threads of a pool that cancel statements.
pub(crate) struct Cancellations {
    pub(crate) threads: Arc<Queue<()>>,
    pub(crate) closing: CancelHandle,
}

impl Default for Cancellations {
    fn default() -> Self {
        Cancellations {
            threads: Arc::new(Queue::new(u32::MAX)),
            closing: CancelHandle::lent(),
        }
    }
}

impl Cancellations {
    /// Waits for the threads, since the program may exit next.
    pub(crate) fn wait(&self, deadline: Deadline) {
        self.threads
            .wait_empty(deadline.min(Deadline::after(CLOSE_TIMEOUT)));
    }

    /// Waits for the threads, and ends those that take too long.
    pub(crate) fn close(&self, deadline: Deadline) {
        self.wait(deadline);
        self.closing.cancel();
        self.threads.wait_empty(deadline);
    }
}
