//! LISTEN and the wait for notifications, and the notices of one connection.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Notice;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::Session;
use crate::pool::inbox::{Inbox, Notification, lost, no_notifications};
use crate::sql::{Dialect, Facts, Text};

/// The longest name of a channel, in bytes. LISTEN would cut a longer one, which `pg_notify` refuses.
const MAX_CHANNEL: usize = 63;

impl Connection {
    /// Listens on a PostgreSQL notification channel. The name is used verbatim, as in `pg_notify`. The statement
    /// `LISTEN` does the same. It lasts until `UNLISTEN`, or until the connection is dropped.
    ///
    /// ```no_run
    /// # fn main() -> quorate::Result<()> {
    /// # let pool = quorate::Pool::open("postgres://localhost/app")?;
    /// let mut connection = pool.acquire()?;
    /// connection.listen("jobs")?;
    /// while let Some(job) = connection.wait_for_notification(std::time::Duration::from_secs(60))? {
    ///     println!("{}", job.payload());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] with dqlite and Picodata. [`ErrorKind::Misuse`] in a transaction that was begun on
    /// the pool, because its connection returns to the pool when the transaction ends. Otherwise the same as
    /// [`exec`](Connection::exec).
    pub fn listen(&mut self, channel: &str) -> Result<()> {
        if self.dialect() == Dialect::Sqlite {
            return Err(no_notifications("dqlite"));
        }
        if !(1..=MAX_CHANNEL).contains(&channel.len()) {
            let len = channel.len();
            let text =
                format!("the name of a channel must have 1 to {MAX_CHANNEL} bytes, not {len}");
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        let sql = format!("LISTEN \"{}\"", channel.replace('"', "\"\""));
        self.exec_text(&Text::known(&sql, Facts::of_listen(channel)), ())
            .map(drop)
    }

    /// Returns the next notification, and waits for it until `deadline`. Returns `None` if there is none by then.
    ///
    /// Notifications that arrive during other calls are buffered for this call, up to 64 MiB. [`Duration::ZERO`] does not
    /// wait, and [`Deadline::NONE`] waits without a limit: the timeout of the pool does not apply. Cancelling interrupts
    /// the wait and leaves the session open.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Disconnected`] if the connection was lost, after all notifications that were received before. Later
    /// ones were missed: listen on another connection, and then read what has changed.
    /// [`ErrorKind::Misuse`] for a wait in a transaction, where the server sends none.
    /// [`ErrorKind::Closed`] if the pool is closed.
    pub fn wait_for_notification(
        &mut self,
        deadline: impl Into<Deadline>,
    ) -> Result<Option<Notification>> {
        let until = deadline.into();
        self.session.pool.check_open()?;
        self.leave_copy(&Text::none())?;
        let inbox = self.inbox().ok_or_else(|| no_notifications("dqlite"))?;
        if let Some(kept) = inbox.take() {
            return kept.map(Some);
        }
        if inbox.is_lost() {
            // Only a session that has run no statement, and so no LISTEN, is ever replaced.
            if self.session.lost_session_state || self.session.peek().is_none_or(Session::is_broken)
            {
                return Err(lost(None));
            }
            inbox.note_listening();
        }
        let received = self.receive_notification(&inbox, until);
        match (inbox.take(), received) {
            (Some(next), _) => next.map(Some),
            (None, Err(error)) if error.kind() != ErrorKind::Timeout || !until.has_passed() => {
                Err(error)
            }
            (None, _) => Ok(None),
        }
    }

    /// Returns the notifications, with the same API as in the `postgres` crate; see
    /// [`wait_for_notification`](Connection::wait_for_notification).
    pub fn notifications(&mut self) -> Notifications<'_> {
        Notifications(self)
    }

    /// Sets the callback that receives the notices and warnings of this connection, in place of [the pool's
    /// callback](crate::Config::set_notice). It is called during a call on the connection.
    pub fn set_notice(&mut self, notice: impl Fn(&Notice) + Send + Sync + 'static) {
        if let Some(inbox) = self.inbox() {
            inbox.set_notice(Some(Arc::new(notice)));
        }
    }

    /// Undoes [`set_notice`](Connection::set_notice).
    pub fn clear_notice(&mut self) {
        if let Some(inbox) = self
            .session
            .inbox
            .as_ref()
            .filter(|_| !self.session.pool.is_forked())
        {
            inbox.set_notice(None);
        }
    }

    /// Sets whether the program keeps the connection, so that LISTEN is of use. Returns the earlier setting.
    pub(crate) fn accept_listen(&mut self, accepts: bool) -> bool {
        (self.inbox()).is_some_and(|inbox| inbox.set_accepts_listen(accepts))
    }

    /// Drops the notifications of a user who is done with the connection.
    pub(super) fn end_listening(&mut self) {
        let (pool, inbox) = (&self.session.pool, self.session.inbox.as_ref());
        if inbox.is_some_and(|inbox| !pool.is_forked() && inbox.clear()) {
            pool.config.logger.warn(format_args!(
                "a connection that ran LISTEN was returned without a wait for notifications, and listens no longer"
            ));
        }
    }

    /// Returns the inbox, which is created when it is first needed. Returns `None` with dqlite, and after a fork.
    fn inbox(&mut self) -> Option<Arc<Inbox>> {
        if self.dialect() == Dialect::Sqlite || self.session.pool.is_forked() {
            return None;
        }
        let lease = &mut self.session.lease;
        let inbox = self.session.inbox.get_or_insert_with(|| {
            let inbox = Arc::default();
            let session = lease.as_mut().and_then(|lease| lease.session().ok());
            if let Some(session) = session.and_then(Session::asynchronous) {
                session.deliver_to(Arc::downgrade(&inbox));
            }
            inbox
        });
        Some(Arc::clone(inbox))
    }

    /// Receives into the inbox. If the connection is lost, the inbox gets that error.
    fn receive_notification(&mut self, inbox: &Inbox, until: Deadline) -> Result<()> {
        let (_running, call) = self.cancel.enter(until.min(self.deadline.unwrap_or(until)));
        let call = Call {
            closing: Some(&self.session.pool.closing),
            ..call
        };
        let Some(lease) = &mut self.session.lease else {
            inbox.lose_session(None);
            return Ok(());
        };
        let session = lease.session()?;
        let was_in_transaction = session.in_transaction();
        let received = (session.asynchronous()).map(|one| one.receive_notification(inbox, &call));
        if !session.is_broken() {
            return received.unwrap_or(Ok(()));
        }
        let cause = received.and_then(Result::err);
        inbox.lose_session(cause.map(|error| error.with_node(lease.node())));
        lease.ping_others();
        if was_in_transaction {
            self.session.lose_transaction();
        }
        self.session.drop_broken();
        Ok(())
    }
}

/// The notifications of a connection, with the same API as in the `postgres` crate.
#[derive(Debug)]
pub struct Notifications<'c>(&'c mut Connection);

impl Notifications<'_> {
    /// Returns an iterator over the notifications that have already arrived. It does not wait.
    #[allow(
        clippy::iter_not_returning_iterator,
        reason = "the name in the crate postgres"
    )]
    pub fn iter(&mut self) -> NotificationIter<'_> {
        self.timeout_iter(Duration::ZERO)
    }

    /// Returns an iterator that waits indefinitely for each notification.
    pub fn blocking_iter(&mut self) -> NotificationIter<'_> {
        NotificationIter(self.0, None)
    }

    /// Returns an iterator that waits up to `timeout` for each notification.
    pub fn timeout_iter(&mut self, timeout: Duration) -> NotificationIter<'_> {
        NotificationIter(self.0, Some(timeout))
    }
}

/// An iterator over the notifications of a connection.
#[derive(Debug)]
pub struct NotificationIter<'c>(&'c mut Connection, Option<Duration>);

impl NotificationIter<'_> {
    /// Returns the next notification, or `None` if there is none in time.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::wait_for_notification`].
    #[allow(
        clippy::should_implement_trait,
        reason = "it can fail, like `Rows::next`"
    )]
    pub fn next(&mut self) -> Result<Option<Notification>> {
        (self.0).wait_for_notification(self.1.map_or(Deadline::NONE, Deadline::after))
    }
}
