//! The messages that a server sends at any time: notices and notifications (PostgreSQL's manual, "Asynchronous
//! Operations"). No I/O.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use crate::error::{Error, ErrorKind, Result};
use crate::logging::{Logger, Notice};
use crate::pool::inbox::{Inbox, Notification};
use crate::postgres::options::{ConnectOptions, PrepareObserver};
use crate::postgres::picodata::outcome::lacks_room;
use crate::postgres::picodata::own_writes::Tables;
use crate::postgres::server_error::ServerError;

/// Passes the notices and notifications of one session on.
pub(crate) struct Unasked {
    /// That of the session's user, if the program keeps the connection.
    pub(crate) inbox: Weak<Inbox>,
    /// The observer of notices about statements.
    observer: Option<Arc<dyn PrepareObserver>>,
    /// What the last of them has told.
    pub(crate) tables: Tables,
    refused_statements: Arc<AtomicU64>,
    logger: Logger,
}

impl Unasked {
    pub(crate) fn new(options: &ConnectOptions) -> Self {
        Unasked {
            inbox: Weak::new(),
            observer: options.observer.clone(),
            tables: Tables::Untold,
            refused_statements: Arc::clone(&options.refused_statements),
            logger: options.logger.clone(),
        }
    }

    /// Tells the other sessions of the pool if an error concerns them.
    pub(crate) fn note_error(&self, error: &ServerError) {
        if lacks_room(error) {
            self.refused_statements.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Passes on the body of a NoticeResponse.
    pub(crate) fn notice(&mut self, body: &[u8]) {
        let sent = match ServerError::parse(body) {
            Ok(sent) => sent,
            Err(error) => {
                return (self.logger).debug(format_args!("a notice cannot be read: {error}"));
            }
        };
        if let Some(tables) =
            (self.observer.as_ref()).and_then(|observer| observer.notice(&sent.message))
        {
            self.tables = tables;
            return;
        }
        let mut fields = Error::new(ErrorKind::Database, sent.message)
            .with_sqlstate(sent.code)
            .with_fields(sent.fields);
        if let Some(detail) = sent.detail {
            fields = fields.with_detail(detail);
        }
        if let Some(hint) = sent.hint {
            fields = fields.with_hint(hint);
        }
        let tell = || match self.inbox.upgrade().and_then(|inbox| inbox.notice()) {
            Some(tell) => tell(&Notice(fields)),
            None => self.logger.notice(&Notice(fields)),
        };
        // The panic hook has reported a panic of the program. The caller must still learn the outcome of its statement.
        drop(catch_unwind(AssertUnwindSafe(tell)));
    }

    /// Passes on the body of a NotificationResponse. Without an inbox, it is for a user who has left.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Protocol`] if it is for an inbox, and malformed.
    pub(crate) fn notification(&self, body: &[u8]) -> Result<()> {
        if let Some(inbox) = self.inbox.upgrade() {
            let malformed = || Error::new(ErrorKind::Protocol, "a notification is malformed");
            inbox.push(read_notification(body).ok_or_else(malformed)?);
        }
        Ok(())
    }
}

/// Reads the body of a NotificationResponse: the number of a process, and two texts that end with a NUL.
pub(crate) fn read_notification(body: &[u8]) -> Option<Notification> {
    let (process_id, texts) = body.split_first_chunk()?;
    let mut texts = texts.strip_suffix(&[0])?.split(|byte| *byte == 0);
    let mut text = || Some(String::from_utf8_lossy(texts.next()?).into_owned());
    let notification = Notification {
        process_id: i32::from_be_bytes(*process_id),
        channel: text()?,
        payload: text()?,
    };
    text().is_none().then_some(notification)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_notification_is_read() {
        let body = b"\0\0\x01\x02news\0text\0";
        let read = read_notification(body).unwrap();
        let fields = (read.process_id(), read.channel(), read.payload());
        assert_eq!(fields, (258, "news", "text"));
        for cut in 0..body.len() {
            assert_eq!(read_notification(&body[..cut]), None, "{cut}");
        }
        assert_eq!(read_notification(b"\0\0\0\0a\0b\0c\0"), None);
    }
}
