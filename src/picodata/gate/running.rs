//! The statements that still run on each instance although their calls have ended. Picodata cannot cancel one, and a closed
//! connection would not tell when it is over. So the connection is kept until its first answer.

use std::collections::HashMap;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::PollFlags;

use crate::net::deadline::Deadline;
use crate::net::socket::Raw;
use crate::system;

/// From so many on, an instance gets only the statements that it runs itself, and from `FULL` on none. By default it has 50 slots.
pub(super) const CROWDED: usize = 16;
pub(super) const FULL: usize = 40;
/// The time after which an instance gives up waiting for another (`DEFAULT_QUERY_TIMEOUT` in `sql/router.rs`).
pub(in crate::picodata) const SERVER_TIMEOUT: Duration = Duration::from_secs(360);

/// By the uuid of the instance.
#[derive(Default)]
pub(super) struct Running(HashMap<Arc<str>, Vec<Abandoned>>);

struct Abandoned {
    connection: Raw,
    until: Deadline,
}

impl Abandoned {
    fn is_running(&self) -> bool {
        let answer = Some((self.connection.as_fd(), PollFlags::IN));
        let polled = system::poll(answer, None, Some(Duration::ZERO));
        !self.until.has_passed() && polled.is_ok_and(|(ready, _)| ready.is_empty())
    }
}

impl Drop for Abandoned {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Running {
    /// Returns how many the instance has now.
    pub(super) fn add(&mut self, instance: Arc<str>, connection: Raw) -> usize {
        let abandoned = Abandoned {
            connection,
            until: Deadline::after(SERVER_TIMEOUT),
        };
        // Statements on global tables pass no gate.
        let has_room = self.count(&instance) < FULL;
        let all = self.0.entry(instance).or_default();
        all.extend(has_room.then_some(abandoned));
        all.len()
    }

    pub(super) fn count(&mut self, instance: &str) -> usize {
        self.0.get_mut(instance).map_or(0, |all| {
            all.retain(Abandoned::is_running);
            all.len()
        })
    }

    /// Closes the connections whose statements have ended.
    pub(super) fn tidy(&mut self) {
        self.0.retain(|_, all| {
            all.retain(Abandoned::is_running);
            !all.is_empty()
        });
    }
}

pub(super) fn reason(count: usize) -> String {
    format!(
        "the instance still runs {count} statements whose calls have timed out, and more would take its last slots \
         (sql_runtime_concurrency_max); check that all masters respond, or give slow statements more time"
    )
}
