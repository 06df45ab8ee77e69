//! SQLite's counters of a held connection, such as `last_insert_rowid()`, with `group_commit=on` on a server that shares no commits.
//!
//! A group runs a write on another session. So the connection takes `last_insert_rowid()` and `changes()` along when it gives up
//! its own, adds the result of the write, and gives them to its next session (`pool/carried`). Only the engine can set them.
//!
//! `total_changes()` and `PRAGMA data_version` cannot be taken along. Once a statement of a pool is seen to read one of them,
//! the writes of its held connections join no group. A connection whose write has joined one before may not read the total.

use crate::config::GroupCommit;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::History;

impl Connection {
    /// Has the counters begin anew, for the next user that another pool gives the connection to. Never blocks.
    pub(crate) fn forget_counters(&mut self) {
        if self.session.pool.is_forked() || self.in_transaction() {
            return;
        }
        let session = (self.session.lease.as_mut()).and_then(|lease| lease.session().ok());
        if let Some(writer) = session.and_then(|session| session.single_writer()) {
            writer.forget_counters();
        }
    }

    /// Fails if a text that is about to run would read a total that lacks the writes of groups.
    #[inline]
    pub(super) fn check_counters(&self, sql: &str) -> Result<()> {
        let may_join = self.session.pool.group_commit() == GroupCommit::On;
        match (may_join || self.session.has_joined) && !sql.is_empty() {
            true => self.check_history(sql),
            false => Ok(()),
        }
    }

    #[inline(never)]
    fn check_history(&self, sql: &str) -> Result<()> {
        let pool = &self.session.pool;
        let read = (pool.groups.last_tables()).history_read(self.session.texts().get(sql).names());
        if read != History::Unread && !pool.groups.note_history_read() {
            pool.config.logger.info(format_args!(
                "group_commit=on: a statement reads total_changes() or PRAGMA data_version, so checked-out connections no \
                 longer use group commit"
            ));
        }
        if read == History::Total && self.session.has_joined {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "the statement reads total_changes(), but an earlier write of this connection has run on another one, because \
                 of group_commit=on; add up the counts of the writes, use a new connection, or use group_commit=pool",
            ));
        }
        Ok(())
    }
}
