//! Finds the writes whose error may end the transaction: OR ROLLBACK, ON CONFLICT ROLLBACK and RAISE(ROLLBACK).
//!
//! The server commits each statement that was sent behind such a write, so many rows are sent one at a time then.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::error::{ErrorKind, Result};
use crate::net::call::Call;
use crate::sql;

impl DqliteSession {
    /// See [`SingleWriter::may_roll_back`](crate::pool::capabilities::SingleWriter::may_roll_back).
    pub(super) fn may_end_transaction(&mut self, sql: &str, call: &Call<'_>) -> Result<bool> {
        let known = self.transaction.examined.as_ref();
        if let Some((_, may_roll_back)) = known.filter(|(known, _)| known == sql) {
            return Ok(*may_roll_back);
        }
        // A text that cannot be read is refused when it is sent.
        if !self.transaction.is_open || !Kind::of(sql).is_ok_and(|kind| kind.counts) {
            return Ok(false);
        }
        // A read would fix the snapshot of a deferred transaction, and its first write could fail for that reason.
        if !self.transaction.holds_lock && !self.transaction.has_written {
            return Ok(true);
        }
        let may_roll_back =
            sql::has_conflict_clause(sql, "rollback") || self.reaches_clause(sql, call)?;
        self.transaction.examined = Some((sql.to_owned(), may_roll_back));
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
