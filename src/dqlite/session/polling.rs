//! The owner of an embedded database's write lock polls for an answer before it sleeps, as its node does for the next request
//! (`engine/src/requests/polling.h`). All other writers wait meanwhile, and waking a thread takes longer than a short statement.

use std::time::Duration;

use crate::dqlite::session::DqliteSession;
use crate::net::deadline::Moment;
use crate::net::socket::Idle;

const POLLING_TIME: Duration = Duration::from_micros(50);

impl DqliteSession {
    #[inline]
    pub(super) fn poll_for_answer(&mut self) {
        if (self.transaction.holds_lock() || self.transaction.has_written())
            && self.transaction.is_open()
            && self.channel.has_local_node()
            && self.channel.stream.unread().is_empty()
            && self.polling.take()
        {
            let (began, mut has_answer) = (Moment::now(), false);
            while !has_answer && Moment::now().since(began) < POLLING_TIME {
                has_answer = self.channel.stream.socket().idle() != Idle::Ready;
            }
            self.polling.note(has_answer);
        }
    }
}
