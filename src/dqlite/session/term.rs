//! The term of a session's node, by which a pool [tells clusters apart](crate::dqlite::history).

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::identity::term_after_welcome;
use crate::dqlite::session::DqliteSession;
use crate::error::Result;
use crate::net::call::Call;

impl DqliteSession {
    /// Asks the node of a new session. Only the engine tells its term.
    pub(crate) fn term(&mut self, call: &Call<'_>) -> Result<Option<u64>> {
        term_after_welcome(&mut self.channel, call).map_err(as_not_sent)
    }
}
