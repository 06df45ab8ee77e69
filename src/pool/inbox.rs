//! Where a session puts what its server sends unasked: notifications and notices.
//!
//! The inbox belongs to a connection that the program keeps, and its session only has a weak reference. So nothing reaches
//! the next user of the session, and what was received outlasts a session that breaks.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::NoticeFn;

/// The most memory that unread notifications take, in bytes. Later ones are dropped, and the reader is told.
const MAX_UNREAD: usize = 64 << 20;

/// A notification sent with PostgreSQL's NOTIFY.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    pub(crate) process_id: i32,
    pub(crate) channel: String,
    pub(crate) payload: String,
}

impl Notification {
    /// Returns the `pg_backend_pid()` of the session that has sent it.
    pub fn process_id(&self) -> i32 {
        self.process_id
    }

    /// Returns the name of the channel.
    pub fn channel(&self) -> &str {
        &self.channel
    }

    /// Returns the payload, which is empty if there is none.
    pub fn payload(&self) -> &str {
        &self.payload
    }

    fn size(&self) -> usize {
        size_of::<Entry>() + self.channel.len() + self.payload.len()
    }
}

enum Entry {
    Received(Notification),
    /// Notifications may be missing here, for this reason.
    Gap(Error),
}

/// Whether the program expects notifications from the session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Listening {
    #[default]
    No,
    Yes,
    /// It did, but that session is gone.
    Lost,
}

#[derive(Default)]
pub(crate) struct Inbox(Mutex<State>);

#[derive(Default)]
struct State {
    entries: VecDeque<Entry>,
    size: usize,
    listening: Listening,
    accepts_listen: bool,
    /// Whether the program has checked the connection out, perhaps for a pool of its own, which refuses LISTEN.
    is_held: bool,
    /// Whether the program has ever asked for a notification.
    was_read: bool,
    notice: Option<Arc<NoticeFn>>,
}

impl Inbox {
    /// Sets whether the program can read notifications, and returns the earlier setting.
    pub(crate) fn set_accepts_listen(&self, accepts: bool) -> bool {
        let mut state = self.0.lock();
        state.is_held |= accepts;
        std::mem::replace(&mut state.accepts_listen, accepts)
    }

    pub(crate) fn is_held(&self) -> bool {
        self.0.lock().is_held
    }

    pub(crate) fn accepts_listen(&self) -> bool {
        self.0.lock().accepts_listen
    }

    pub(crate) fn set_notice(&self, notice: Option<Arc<NoticeFn>>) {
        let old = std::mem::replace(&mut self.0.lock().notice, notice);
        // It runs code of the program, so the lock is not held.
        drop(old);
    }

    pub(crate) fn notice(&self) -> Option<Arc<NoticeFn>> {
        self.0.lock().notice.clone()
    }

    /// Records that the current session listens.
    pub(crate) fn note_listening(&self) {
        self.0.lock().listening = Listening::Yes;
    }

    /// Records that the session is gone, and with it what it listened to.
    pub(crate) fn lose_session(&self, cause: Option<Error>) {
        let mut state = self.0.lock();
        if state.listening == Listening::Yes {
            state.listening = Listening::Lost;
            state.entries.push_back(Entry::Gap(lost(cause)));
        }
    }

    /// Reports whether no LISTEN was sent since a session that listened was lost.
    pub(crate) fn is_lost(&self) -> bool {
        self.0.lock().listening == Listening::Lost
    }

    pub(crate) fn push(&self, notification: Notification) {
        let mut state = self.0.lock();
        if state.size + notification.size() <= MAX_UNREAD {
            state.size += notification.size();
            state.entries.push_back(Entry::Received(notification));
        } else if !matches!(state.entries.back(), Some(Entry::Gap(_))) {
            let text = format!(
                "notifications were dropped, because {} MiB of earlier ones were not read; read them more often",
                MAX_UNREAD >> 20
            );
            let error = Error::new(ErrorKind::Misuse, text);
            state.entries.push_back(Entry::Gap(error));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().entries.is_empty()
    }

    /// Returns the oldest notification, or the error that stands for those that are missing.
    pub(crate) fn take(&self) -> Option<Result<Notification>> {
        let mut state = self.0.lock();
        state.was_read = true;
        if state.listening == Listening::No {
            // A function may have run the LISTEN.
            state.listening = Listening::Yes;
        }
        Some(match state.entries.pop_front()? {
            Entry::Received(notification) => {
                state.size -= notification.size();
                Ok(notification)
            }
            Entry::Gap(error) => Err(error),
        })
    }

    /// Empties the inbox when its user is done. Returns true if that has listened, and never asked for a notification.
    pub(crate) fn clear(&self) -> bool {
        let mut state = self.0.lock();
        let has_listened = state.listening != Listening::No || !state.entries.is_empty();
        (state.entries, state.size) = (VecDeque::new(), 0);
        state.listening = Listening::No;
        !std::mem::take(&mut state.was_read) && has_listened
    }
}

/// Returns the error for notifications that were lost with their session.
pub(crate) fn lost(cause: Option<Error>) -> Error {
    let text = "the connection was lost, so notifications may have been missed; listen on another connection, and then \
                read what has changed meanwhile";
    match cause {
        Some(cause) => cause.with_kind(ErrorKind::Disconnected).and(text),
        None => Error::new(ErrorKind::Disconnected, text),
    }
}

/// Returns the error of LISTEN on a database that has no notifications.
pub(crate) fn no_notifications(database: &str) -> Error {
    let text = format!(
        "{database} has no LISTEN and NOTIFY: write the messages to a table, and poll it for new rows"
    );
    Error::new(ErrorKind::Unsupported, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_notifications_are_reported_once_in_their_place() {
        let of = |payload: String| Notification {
            process_id: 1,
            channel: "a".into(),
            payload,
        };
        let inbox = Inbox::default();
        (0..5).for_each(|_| inbox.push(of("x".repeat(MAX_UNREAD / 4))));
        inbox.push(of("later".into()));
        let found: Vec<_> = std::iter::from_fn(|| inbox.take()).collect();
        let found: Vec<_> = found.iter().map(Result::is_ok).collect();
        assert_eq!(found, [true, true, true, false, true]);
    }
}
