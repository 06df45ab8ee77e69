//! SQLite's counters of a held connection, such as `last_insert_rowid()`, with `group_commit=on`.
//!
//! A group runs a write on another session. So the connection takes `last_insert_rowid()` and `changes()` along when it gives up
//! its own, adds the result of the write, and gives them to its next session. Only the engine can set them.
//!
//! `total_changes()` and `PRAGMA data_version` cannot be taken along. Once a statement of a pool is seen to read one of them,
//! the writes of its held connections join no group. A connection whose write has joined one before may not read the total.

use crate::config::GroupCommit;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::sql::History;
use crate::value::ValueRef;

/// Returns the counters of a session, or `None` if no other one could be given them.
pub(super) fn take(session: &mut dyn Session, call: &Call<'_>) -> Result<Option<ExecResult>> {
    let mut counters = None;
    if (session.single_writer()).is_some_and(|writer| writer.has_turns()) {
        read_rows(
            session,
            "SELECT last_insert_rowid(), changes()",
            call,
            |row| {
                if let [ValueRef::Int(id), ValueRef::Int(changes)] = row {
                    counters = Some(ExecResult {
                        last_insert_id: *id,
                        rows_affected: changes.unsigned_abs(),
                    });
                }
            },
        )?;
    }
    Ok(counters)
}

/// Gives a session the counters that were taken along, if there are any.
#[inline]
pub(super) fn restore(
    counters: &mut Option<ExecResult>,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<()> {
    if let Some(taken) = *counters
        && let Some(writer) = session.single_writer()
    {
        writer.set_counters(taken, call)?;
        *counters = None;
    }
    Ok(())
}

impl Connection {
    /// Fails if a text that is about to run would read a total that lacks the writes of groups.
    #[inline]
    pub(super) fn check_counters(&self, sql: &str) -> Result<()> {
        match self.session.pool.config.group_commit() {
            GroupCommit::On if !sql.is_empty() => self.check_history(sql),
            _ => Ok(()),
        }
    }

    #[inline(never)]
    fn check_history(&self, sql: &str) -> Result<()> {
        let pool = &self.session.pool;
        let read = (pool.groups.last_tables()).history_read(self.session.texts().get(sql).names());
        if read != History::Unread && !pool.groups.note_history_read() {
            pool.config.logger.info(format_args!(
                "group_commit=on: a statement reads total_changes() or PRAGMA data_version, so held connections commit their \
                 writes by themselves from now on"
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
