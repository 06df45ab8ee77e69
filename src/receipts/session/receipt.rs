//! When a session gets its receipt: as late as possible, since that writes, and before its transaction can notice.
//!
//! | the session is about to | it has no receipt, and none is free |
//! | --- | --- |
//! | write outside of a transaction | It inserts rows. On PostgreSQL a second session does, if this one has a role or a search path of its own. |
//! | begin a transaction that takes dqlite's lock | It inserts rows, if the table exists. |
//! | write as the first statement of a transaction | It rolls back, inserts rows, and begins again. |
//! | write in a transaction that has only made settings or savepoints | A second session inserts rows. |
//! | commit what it has written | See `commit_dqlite` and `commit_postgres`. |

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Moment;
use crate::pool::driver::Session;
use crate::receipts::activity::Need;
use crate::receipts::session::ReceiptSession;
use crate::receipts::session::commit::NO_PARAMS;
use crate::receipts::store::{IfMissing, Owned};
use crate::receipts::table::{NAME, is_missing_table};
use crate::sql::{Dialect, Text, Work, Writes};

/// SQLite's codes for a write after `PRAGMA query_only`, and for a full database, from which rows can still be deleted.
pub(super) const SQLITE_READONLY: i32 = 8;
const SQLITE_FULL: i32 = 13;

impl ReceiptSession {
    /// Reports whether the session has a receipt, and takes a free one if it has none. Never blocks.
    pub(super) fn has_receipt(&mut self) -> bool {
        if !self.holder.get().is_some_and(Owned::is_fresh) {
            self.holder.set(self.store.try_take());
        }
        self.holder.has_receipt()
    }

    /// Gets a receipt before a write. Returns false if there is none to be had, which the commit then deals with.
    ///
    /// # Errors
    ///
    /// What would also keep the write from running. On dqlite, a table of that name that is not ours.
    pub(super) fn get_receipt(&mut self, if_missing: IfMissing, call: &Call<'_>) -> Result<bool> {
        if self.has_receipt() || self.holder.cannot_insert() {
            return Ok(self.holder.has_receipt());
        }
        let (store, is_postgres) = (Arc::clone(&self.store), self.dialect.is_postgres());
        let is_elsewhere = self.in_transaction() || is_postgres && self.has_visible_state();
        let taken = match is_elsewhere {
            true => store.take_new_elsewhere(if_missing, call),
            false => store.take_new(self.inner()?, if_missing, call),
        };
        match taken {
            Ok(owned) => self.holder.set(owned),
            Err(error) if self.is_broken() => return Err(error),
            Err(error)
                if is_postgres
                    && (is_elsewhere
                        || !error.is_retryable()
                        || error.kind() == ErrorKind::Busy) =>
            {
                call.check()?;
                self.holder.note_not_inserted(&error);
            }
            Err(error) if is_elsewhere && error.kind() == ErrorKind::Timeout => call.check()?,
            Err(error) if error.code() == Some(SQLITE_READONLY) => {}
            Err(error) if error.code() == Some(SQLITE_FULL) => store.log_lack(&error),
            Err(error) => return Err(unusable(error)),
        }
        Ok(self.holder.has_receipt())
    }

    /// Prepares for a text that begins a transaction.
    pub(super) fn before_transaction(
        &mut self,
        sql: &Text<'_>,
        need: Need,
        call: &Call<'_>,
    ) -> Result<()> {
        if self.dialect == Dialect::Sqlite {
            self.activity.has_begun = self.writer()?.needs_write_lock(sql);
            if self.activity.has_begun {
                return self.get_receipt(IfMissing::GoWithout, call).map(drop);
            }
        } else if self.store.lacks_second_session() {
            self.get_receipt(IfMissing::Create, call)?;
        }
        if need.facts.work == Work::Control && !self.has_receipt() {
            self.opening.keep(sql, need.facts);
        }
        Ok(())
    }

    /// Prepares for a statement of an open transaction, or of one that begins with it.
    pub(super) fn before_statement(&mut self, need: Need, call: &Call<'_>) -> Result<()> {
        let opening = self.opening.take();
        if need.facts.writes < Writes::Rows
            || self.activity.has_begun
            || self.has_receipt()
            || self.holder.cannot_insert()
        {
            return Ok(());
        }
        let opening = opening
            .as_ref()
            .map(|(sql, facts)| Text::known(sql, *facts));
        let got = match opening.or_else(|| self.opening.is_deferred().then(Text::begin)) {
            Some(opening) => self.begin_with_receipt(&opening, need.if_missing, call),
            None => self.get_receipt(need.if_missing, call).map(drop),
        };
        // A definition with IF NOT EXISTS may need no lock. If it writes, the commit inserts its receipt.
        let may_go_on = self.dialect == Dialect::Sqlite && need.facts.defines && !self.is_broken();
        match got {
            Err(error) if may_go_on && error.kind() == ErrorKind::Busy => Ok(()),
            got => got,
        }
    }

    /// Replaces a transaction that has run nothing by one that has a receipt.
    #[cold]
    fn begin_with_receipt(
        &mut self,
        opening: &Text<'_>,
        if_missing: IfMissing,
        call: &Call<'_>,
    ) -> Result<()> {
        let before = self.transactions_ended();
        let mut replace = || {
            let inner = self.inner()?;
            if let Some(later) = inner.deferred_begin() {
                later.end_begin();
            }
            if inner.in_transaction() {
                inner.exec(&Text::rollback(), NO_PARAMS, call)?;
            }
            match self.get_receipt(if_missing, call) {
                Err(error) if self.is_broken() => Err(error),
                got => self.inner()?.exec(opening, NO_PARAMS, call).map(|_| got),
            }
        };
        let replaced = replace();
        let ended = self.transactions_ended() - before;
        self.reported.note_own_ended(ended);
        if replaced.is_err() {
            // The program has no transaction any more, and learns that from the end of its connection.
            self.close_inner();
        }
        replaced
            .and_then(|got| got.map(drop))
            .map_err(Error::into_rolled_back)
    }

    /// Takes the session's receipt, as its next commit leaves it.
    pub(super) fn next_receipt(&mut self) -> Result<Owned> {
        let missing = || Error::new(ErrorKind::Internal, "a commit has no receipt");
        let mut owned = self.holder.take().ok_or_else(missing)?;
        owned.receipt = owned.receipt.next();
        Ok(owned)
    }

    pub(super) fn keep_used(&mut self, owned: Owned) {
        let used = Some(Moment::recent());
        self.holder.set(Some(Owned { used, ..owned }));
    }

    /// Keeps the receipt of a commit of dqlite that was not applied, unless it is the cause. Returns false then.
    #[cold]
    pub(super) fn keep_refused(&mut self, owned: Owned, error: &Error) -> bool {
        if is_missing_table(error) {
            self.store.forget();
        }
        let is_closed = error.kind() == ErrorKind::Constraint && error.message().contains(NAME);
        let is_good = !is_closed && !is_missing_table(error);
        self.holder.set(is_good.then_some(owned));
        is_good
    }
}

/// Returns the error of a write that is not applied because it cannot have a receipt.
pub(super) fn unusable(error: Error) -> Error {
    if !matches!(error.kind(), ErrorKind::Database | ErrorKind::Constraint) {
        return error;
    }
    (error.with_kind(ErrorKind::Config))
        .context(format_args!("the option exactly_once needs the table {NAME}"))
        .and("have it created, with the rights to select, insert, update and delete, as docs/exactly-once.md shows")
}
