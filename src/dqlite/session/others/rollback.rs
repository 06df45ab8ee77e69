//! Finds the writes whose error may end the transaction: OR ROLLBACK, ON CONFLICT ROLLBACK and RAISE(ROLLBACK).
//!
//! The server commits each statement that was sent behind such a write, so many rows are sent one at a time then.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::{self, Text, Writes};

impl DqliteSession {
    /// See [`SingleWriter::may_roll_back`](crate::pool::capabilities::SingleWriter::may_roll_back).
    pub(in crate::dqlite::session) fn may_end_transaction(
        &mut self,
        sql: &Text<'_>,
        call: &Call<'_>,
    ) -> Result<bool> {
        self.assert_other();
        if let Some(known) = self.transaction.may_roll_back(sql) {
            return Ok(known);
        }
        let facts = self.texts.facts(sql);
        // A text that cannot be read is refused when it is sent.
        let is_write = (facts.writes == Writes::Rows || facts.has_several()) && !facts.has_nul;
        if !self.transaction.is_open() || !is_write {
            return Ok(false);
        }
        // A read would fix the snapshot of a deferred transaction, and its first write could fail for that reason.
        if !self.transaction.holds_lock() && !self.transaction.has_written() {
            return Ok(true);
        }
        let may_roll_back = facts.names_rollback && sql::has_conflict_clause(sql, "rollback")
            || self.reaches_clause(sql, call)?;
        self.transaction.note_examined(sql, may_roll_back);
        Ok(may_roll_back)
    }

    /// Reports whether a write may reach a ROLLBACK clause of the schema. Most schemas have none, which one query shows.
    fn reaches_clause(&mut self, sql: &str, call: &Call<'_>) -> Result<bool> {
        match self.schema_has_clause("rollback", call) {
            Ok(false) => Ok(false),
            Ok(true) => Ok(self
                .program(sql, None, call)
                .is_none_or(|program| program.may_roll_back)),
            Err(error) if self.channel.is_broken() || error.kind() != ErrorKind::Database => {
                Err(as_not_sent(error))
            }
            Err(_) => Ok(true),
        }
    }
}
