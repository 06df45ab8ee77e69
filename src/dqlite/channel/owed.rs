//! The answers that a node owes to a call which has ended.

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::response::Response;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::socket::Socket;
use crate::net::stream::ResponsePattern;

impl Channel {
    /// Receives and discards all answers, and adds the ids of the statements that they have prepared to `prepared`. Sends what
    /// is queued meanwhile. If the call ends first, another one can go on.
    pub(in crate::dqlite) fn discard_owed(
        &mut self,
        prepared: &mut Vec<u32>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.stream.expect(ResponsePattern::Many);
        while self.has_unanswered() {
            self.receive(call)?;
            if !self.is_rows()
                && let Response::StmtWithOffset { id, .. } = self.response()?
            {
                prepared.push(id);
            }
        }
        self.stream.expect(ResponsePattern::One);
        Ok(())
    }

    /// Notes that the last response, after which its rows were parked, no longer ends them.
    pub(in crate::dqlite) fn go_on_after_pause(&mut self) {
        (self.is_paused, self.body_len) = (false, 0);
    }

    /// Removes the requests that follow the one which is being sent.
    pub(in crate::dqlite) fn unqueue_unsent(&mut self) {
        let sent = self.stream.sent();
        let begun = self.unanswered.iter().find(|end| **end >= sent);
        // Otherwise only requests without an answer are left, of which a part may have been sent.
        if let Some(end) = begun.copied() {
            self.unqueue(end);
        }
    }

    /// Takes the channel for another thread. What stays in its place has the outcomes of its requests as they are now, and can
    /// end its connection, but must neither send nor receive.
    pub(in crate::dqlite) fn lend(&mut self) -> Result<Channel> {
        let socket = Socket::of(self.stream.socket().raw().clone())?;
        let mut placeholder = Channel::new(socket, self.context.version, self.max_message);
        placeholder.stream.skip_to(self.stream.sent());
        placeholder.ends_statements = self.ends_statements;
        placeholder.in_transaction = self.in_transaction;
        Ok(std::mem::replace(self, placeholder))
    }
}
