//! What a connection keeps of the group that its last write has waited for.

use std::time::Duration;

use crate::pool::driver::ExecResult;

/// It lasts until the connection sends a statement itself.
#[derive(Default)]
pub(super) struct LastGroup {
    result: Option<ExecResult>,
    waited: Duration,
}

impl LastGroup {
    /// The group has run the write, with this result if it has succeeded. The connection has no session then.
    pub(super) fn has_run(result: Option<ExecResult>) -> Self {
        LastGroup {
            result,
            waited: Duration::ZERO,
        }
    }

    /// The write runs alone, after it has waited so long.
    pub(super) fn has_left(waited: Duration) -> Self {
        LastGroup {
            result: None,
            waited,
        }
    }

    pub(super) fn result(&self) -> Option<ExecResult> {
        self.result
    }

    /// Forgets the group, and returns how much of the next statement's `busy_timeout` is used up.
    pub(super) fn end(&mut self) -> Duration {
        std::mem::take(self).waited
    }
}
