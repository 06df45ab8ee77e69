//! Undoes what a user has left in a session, before the next one gets it.
//!
//! The reset is sent when the session returns to its pool, so that its locks are released at once. Nobody waits for the
//! response: the next statement is sent behind it, and `channel` skips it. It runs in a transaction, so if it fails, the
//! server refuses that statement, which is then retried in a new session.
//!
//! Behind a pooler there is no reset, and the session is closed. The pooler makes its settings with SET, which a reset would
//! undo, perhaps in a connection that serves other clients next. Nothing tells whether it does, nor lists all settings.

use std::fmt::Display;
use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::opening::RunningThread;
use crate::postgres::kind::Kind;
use crate::postgres::message;
use crate::postgres::options::ConnectOptions;
use crate::postgres::pooler;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::Prepared;
use crate::sql::SessionEffect;
use crate::thread;

impl PostgresSession {
    /// Records that a statement is sent in the session.
    #[inline]
    pub(crate) fn note_sent(&mut self, kind: &Kind) {
        self.leftovers.note_sent(&kind.facts);
        self.channel.hiding.note_sent(&kind.facts);
        self.doubts.note_sent(kind, self.channel.transactions_ended);
        self.note_weight(kind);
        if kind.facts.listens {
            self.note_listening();
        }
    }

    /// Tells the pool's lookout what a call waits for.
    #[inline]
    pub(super) fn note_weight(&mut self, kind: &Kind) {
        self.channel.stream.add_weight(kind.weight);
        if !kind.has_written_nothing(None) {
            self.channel.stream.note_write();
        }
    }

    /// Reports whether a user's first statement could get the `lastval()` of an earlier user, whose INSERT needs no reset otherwise.
    #[inline]
    pub(super) fn would_recall_others(&self, prepared: &Prepared) -> bool {
        prepared.recalls_number && !self.leftovers.is_possible()
    }

    /// Sends the reset if one is due. Returns false if the session cannot be reset.
    #[inline]
    pub(crate) fn start_reset(&mut self) -> bool {
        !self.is_reset_due() || self.send_reset()
    }

    #[inline]
    pub(crate) fn is_reset_due(&self) -> bool {
        self.leftovers.most() >= self.options.reset.after
            || self.leftovers.is_visible()
            || self.channel.has_changed_settings()
    }

    fn send_reset(&mut self) -> bool {
        let Some(key) = self.greeting.key.filter(|_| !self.options.pooler.is_seen()) else {
            self.leave_pooler();
            return false;
        };
        let Some(text) = self.options.reset.text(pooler::process(key)) else {
            return false;
        };
        let is_idle = self.channel.is_at_rest() && !self.channel.is_resetting();
        if self.leftovers.most() == SessionEffect::Lasting || !is_idle {
            return false;
        }
        // BEGIN is a request of its own, so that a text which the server cannot parse fails the transaction too.
        let write = |out: &mut Vec<u8>| -> Result<()> {
            message::query("BEGIN", out)?;
            message::query(&text, out)
        };
        if self.channel.send_reset(2, write).is_err() {
            return false;
        }
        if self.leftovers.most() == SessionEffect::Visible {
            // They may have been prepared for the tables of another schema.
            self.statements.clear();
        }
        self.leftovers.clear();
        !self.channel.is_broken
    }

    /// A pooler that passes connections on after each transaction cleans none, but closes one whose client leaves in a
    /// transaction. That costs the server a process, so it is kept for what the program has certainly changed.
    #[cold]
    fn leave_pooler(&mut self) {
        if self.leftovers.most() >= SessionEffect::Visible && self.channel.is_at_rest() {
            let begun = (self.channel).send_reset(1, |out| message::query("BEGIN", out));
            if begun.is_ok() && !self.channel.is_broken {
                self.leftovers.note_leaving();
            }
            self.channel.is_broken = true;
        }
        self.channel.terminate();
    }

    /// Closes the session once its BEGIN is answered. A pooler drops the request of a client that has gone.
    #[cold]
    pub(super) fn close_after_begin(mut self: Box<Self>) {
        let running = RunningThread::enter(&self.options.cancellations.threads);
        let options = Arc::clone(&self.options);
        let started = thread::start("quorate-leave", move || {
            let options = Arc::clone(&self.options);
            let call = Call {
                closing: Some(&options.cancellations.closing),
                ..Call::until(Deadline::after(options.connect_timeout))
            };
            self.channel.is_broken = false;
            if let Err(failure) = self.channel.finish_reset(&call) {
                warn_of_leftovers(&options, &failure.error);
            }
            // The objects of the program are among the options.
            drop((self, options));
            drop(running);
        });
        if let Err(error) = started {
            warn_of_leftovers(&options, &error);
        }
    }
}

fn warn_of_leftovers(options: &ConnectOptions, error: &dyn Display) {
    options.logger.warn_anyway(&format!(
        "the settings of a session may remain in effect for other clients of the pooler: {error}"
    ));
}
