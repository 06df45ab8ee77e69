//! Undoes what a user has left in a session, before the next one gets it.
//!
//! The reset is sent when the session returns to its pool, so that its locks are released at once. Nobody waits for the
//! response: the next statement is sent behind it, and `channel` skips it. It runs in a transaction, so if it fails, the
//! server refuses that statement, which is then retried in a new session.

use crate::error::Result;
use crate::postgres::message;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::Kind;
use crate::sql::SessionEffect;

impl PostgresSession {
    /// Records that a statement is sent in the session.
    #[inline]
    pub(crate) fn note_sent(&mut self, kind: Kind) {
        self.has_session_state |= kind.marks;
        if kind.listens {
            self.note_listening();
        }
        self.left_behind = self.left_behind.max(kind.leaves);
    }

    /// Sends the reset if one is due. Returns false if the session cannot be reset.
    #[inline]
    pub(crate) fn start_reset(&mut self) -> bool {
        let is_due = self.left_behind >= self.options.reset.after
            || self.has_session_state
            || self.channel.has_changed_settings();
        !is_due || self.send_reset()
    }

    fn send_reset(&mut self) -> bool {
        let Some(text) = &self.options.reset.text else {
            return false;
        };
        let is_idle = self.channel.is_at_rest() && !self.channel.is_resetting();
        if self.left_behind == SessionEffect::Lasting || !is_idle {
            return false;
        }
        // BEGIN is a request of its own, so that a text which the server cannot parse fails the transaction too.
        let write = |out: &mut Vec<u8>| -> Result<()> {
            message::query("BEGIN", out)?;
            message::query(text, out)
        };
        if self.channel.send_reset(2, write).is_err() {
            return false;
        }
        if self.left_behind == SessionEffect::Visible {
            // They may have been prepared for the tables of another schema.
            self.statements.clear();
        }
        self.left_behind = SessionEffect::None;
        self.has_session_state = false;
        !self.channel.is_broken
    }
}
