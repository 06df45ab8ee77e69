//! LISTEN, and the wait for notifications.

use std::sync::Weak;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::capabilities::Asynchronous;
use crate::pool::driver::Session;
use crate::pool::inbox::{Inbox, no_notifications};
use crate::postgres::channel::given_up;
use crate::postgres::error::Failure;
use crate::postgres::session::PostgresSession;

/// The number of reads that a call makes after it has ended. They take in a notification of the greatest size.
const LATE_READS: usize = 8;

impl PostgresSession {
    /// Refuses a LISTEN whose notifications no caller could read.
    pub(super) fn check_listen(&self) -> Result<()> {
        match self.channel.unasked.inbox.upgrade() {
            Some(inbox) if inbox.accepts_listen() => Ok(()),
            _ => Err(Error::new(
                ErrorKind::Misuse,
                "the notifications of this LISTEN would reach no caller, because its connection returns to the pool; \
                 check out a connection, and listen and wait on that",
            )),
        }
    }

    #[cold]
    pub(super) fn note_listening(&self) {
        if let Some(inbox) = self.channel.unasked.inbox.upgrade() {
            inbox.note_listening();
        }
    }

    fn fill_inbox(&mut self, inbox: &Inbox, call: &Call<'_>) -> Result<(), Failure> {
        let mut reads = 0;
        loop {
            let has_received = self.channel.receive_now()?;
            if !inbox.is_empty() {
                return Ok(());
            }
            reads += 1;
            if has_received && reads < LATE_READS {
                continue;
            }
            call.check().map_err(Failure::waiting)?;
            if self.in_transaction() {
                return Err(Failure::unsendable(Error::new(
                    ErrorKind::Misuse,
                    "the server sends no notifications during a transaction, and LISTEN takes effect with its \
                     commit; commit before you wait",
                )));
            }
            self.channel.receive(call)?;
        }
    }
}

impl Asynchronous for PostgresSession {
    fn deliver_to(&mut self, inbox: Weak<Inbox>) {
        self.channel.unasked.inbox = inbox;
    }

    fn receive_notification(&mut self, inbox: &Inbox, call: &Call<'_>) -> Result<()> {
        if self.is_picodata() {
            return Err(no_notifications("picodata"));
        }
        if self.channel.is_broken {
            return Err(given_up());
        }
        // A server that has no notification owes nothing, so its silence is no reason to ask about it.
        let traffic = self.channel.stream.socket().replace_traffic(None);
        let filled = self.fill_inbox(inbox, call);
        self.channel.stream.socket().replace_traffic(traffic);
        filled.map_err(|failure| self.not_sent(failure))
    }
}
