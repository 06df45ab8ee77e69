//! The commit of a transaction that may have written, on PostgreSQL.
//!
//! The receipt is written behind a savepoint, so no error of it can fail the transaction. If the transaction has done more
//! than change rows, or after such an error, the server is asked first whether it has written, and as whom.
//!
//! A receipt that is taken only now has a row that the transaction's snapshot may not see, and so cannot update. The commit
//! then inserts a second row, whose id is the complement of the first one's. The first row proves that a second one which
//! is missing has not expired.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::receipts::activity::HasWritten;
use crate::receipts::session::ReceiptSession;
use crate::receipts::session::commit::NO_PARAMS;
use crate::receipts::session::receipt::unusable;
use crate::receipts::settle::{Question, for_answer};
use crate::receipts::store::{IfMissing, Owned};
use crate::receipts::table::{IDENTITY, Identity, is_missing_table};
use crate::receipts::token::Receipt;
use crate::sql::{Facts, Keyword, Text};
use crate::value::ValueRef;

const SAVEPOINT: &str = "SAVEPOINT quorate_receipt";
const UNDO: &str = "ROLLBACK TO quorate_receipt";

/// Whether the transaction has written and still can. A transaction gets its id with its first write.
const STATE: &str = "(pg_catalog.txid_current_if_assigned() IS NOT NULL)::text, \
                     pg_catalog.current_setting('transaction_read_only')";

/// Has a row if the transaction has locked a table for writing that outlives its session.
const LASTING_LOCK: &str = "SELECT 1 FROM pg_catalog.pg_locks AS l WHERE pid = pg_catalog.pg_backend_pid() \
    AND locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock') AND NOT EXISTS (SELECT FROM \
    pg_catalog.pg_class AS c WHERE c.oid = l.relation AND (c.relpersistence = 't' OR c.relkind = 'S')) LIMIT 1";

/// PostgreSQL's code for a statement in a transaction that has failed, and the class of errors of names and rights.
const FAILED_TRANSACTION: &str = "25P02";
const NAME_OR_RIGHT: &str = "42";

/// What has become of a commit with a receipt.
enum Attempt {
    Ended(Result<ExecResult>),
    /// The receipt cannot be written. The transaction is as it was before.
    Refused(Error),
}

impl ReceiptSession {
    pub(super) fn commit_postgres(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        if self.activity.is_plain && !self.holder.asks_first() && !self.has_visible_state() {
            match self
                .holder
                .take()
                .map(|owned| self.attempt(owned, false, None, call))
            {
                Some(Attempt::Ended(result)) => return result,
                Some(Attempt::Refused(error)) => self.holder.note_refused(&error),
                None => {}
            }
        }
        match self.commit_after_asking(call) {
            Ok(Some(result)) => result,
            Ok(None) => self.commit_plainly(call),
            // The server answers the COMMIT of such a transaction in its own way.
            Err(error) if error.sqlstate() == Some(FAILED_TRANSACTION) => self.commit_failed(call),
            Err(error) => {
                // A COMMIT that fails ends its transaction.
                self.undo(call);
                Err(error.into_rolled_back())
            }
        }
    }

    fn commit_failed(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        self.commit_plainly(call).map_err(Error::into_rolled_back)
    }

    /// Returns the result of the commit, or `None` if the transaction is to be committed without a receipt.
    ///
    /// # Errors
    ///
    /// The transaction cannot be committed.
    fn commit_after_asking(&mut self, call: &Call<'_>) -> Result<Option<Result<ExecResult>>> {
        // NOTIFY gets its id only at the commit.
        let (is_write, mut writer) = (self.activity.has_written == HasWritten::Yes, None);
        read_rows(
            self.inner()?,
            &format!("SELECT {STATE}, {IDENTITY}"),
            call,
            |row| {
                if let [has_id, ValueRef::Text("off"), identity @ ..] = row {
                    writer = Identity::of(identity)
                        .filter(|_| is_write || *has_id == ValueRef::Text("true"));
                }
            },
        )?;
        let Some(writer) = writer else {
            return Ok(None);
        };
        // The first receipt may be one of a table that was dropped.
        let mut refusal = None;
        for _ in 0..2 {
            let is_late = !self.holder.has_receipt();
            let owned = match self.holder.take().or_else(|| self.store.try_take()) {
                Some(owned) => owned,
                // Another session could wait for this one, which may have dropped the table.
                None if self.activity.if_missing == IfMissing::GoWithout => return Ok(None),
                None if !self.has_lasting_lock(call)? => return Ok(None),
                None => match self.take_late(call)? {
                    Ok(owned) => owned,
                    Err(error) => {
                        refusal = Some(error);
                        break;
                    }
                },
            };
            match self.attempt(owned, is_late, Some(&writer), call) {
                Attempt::Ended(result) => return Ok(Some(result)),
                Attempt::Refused(error) => refusal = Some(error),
            }
        }
        call.check()?;
        let Some(error) = refusal else {
            return Ok(None);
        };
        let is_of_table = error
            .sqlstate()
            .is_some_and(|code| code.starts_with(NAME_OR_RIGHT));
        if is_of_table && !is_missing_table(&error) && self.has_lasting_lock(call)? {
            return Err(unusable(error));
        }
        self.store.log_lack(&error);
        Ok(None)
    }

    /// Gets a receipt for a transaction that has written.
    ///
    /// # Errors
    ///
    /// The transaction cannot go on. The inner error is the reason why there is no receipt.
    fn take_late(&mut self, call: &Call<'_>) -> Result<Result<Owned>> {
        let store = Arc::clone(&self.store);
        store.has_written.store(true, Ordering::Relaxed);
        let error = match store.take_new_elsewhere(IfMissing::Create, call) {
            Ok(owned) => {
                return Ok(
                    owned.ok_or_else(|| Error::new(ErrorKind::Internal, "no table was created"))
                );
            }
            Err(error) if error.kind() == ErrorKind::Database => return Ok(Err(error)),
            Err(error) if error.kind() == ErrorKind::Config => return Err(error),
            Err(error) => error,
        };
        call.check()?;
        store.log_lack(&error);
        Ok(store.without_row(self.inner()?, call)?.ok_or(error))
    }

    fn has_lasting_lock(&mut self, call: &Call<'_>) -> Result<bool> {
        let mut has_lock = false;
        read_rows(self.inner()?, LASTING_LOCK, call, |_| has_lock = true)?;
        Ok(has_lock)
    }

    /// Sends the commit with a receipt. `writer` is who the transaction runs as, if that is known.
    fn attempt(
        &mut self,
        mut owned: Owned,
        is_late: bool,
        writer: Option<&Identity>,
        call: &Call<'_>,
    ) -> Attempt {
        owned.receipt = owned.receipt.next();
        let receipt = Receipt {
            id: if is_late {
                !owned.receipt.id
            } else {
                owned.receipt.id
            },
            ..owned.receipt
        };
        let write = owned.table.write(receipt);
        let switch = writer.map(|writer| writer.switch_to(&owned.table.identity));
        let (before, after) = switch.unwrap_or_default();
        let around = before.iter().chain([&write]).chain(&after);
        let statements: Vec<_> = [SAVEPOINT]
            .into_iter()
            .chain(around.map(String::as_str))
            .collect();
        let missing = || {
            Error::new(
                ErrorKind::Internal,
                "a commit needs a session with PostgreSQL",
            )
        };
        let committed = (self.inner())
            .and_then(|inner| inner.joined_commit().ok_or_else(missing))
            .and_then(|inner| inner.commit_after(&statements, &for_answer(call)));
        let ended = match committed {
            Ok(Ok(())) if !is_late => {
                self.keep_used(owned);
                return Attempt::Ended(Ok(ExecResult::default()));
            }
            Ok(Ok(())) => Ok(ExecResult::default()),
            Ok(Err(error)) if error.sqlstate() == Some(FAILED_TRANSACTION) => {
                self.commit_failed(call)
            }
            Ok(Err(error)) => return self.refused_receipt(owned, error, call),
            Err(error) if error.outcome() == Outcome::Unknown => {
                let question = Question {
                    receipt,
                    ..Question::about(&owned)
                };
                let settled = self.after_lost_answer(question, error, call);
                return Attempt::Ended(settled.map(|_| ExecResult::default()));
            }
            Err(error) => Err(error),
        };
        self.store.put_back([owned]);
        Attempt::Ended(ended)
    }

    /// Undoes the failed statements of a receipt.
    #[cold]
    fn refused_receipt(&mut self, owned: Owned, error: Error, call: &Call<'_>) -> Attempt {
        match error.kind() {
            _ if is_missing_table(&error) => self.store.forget(),
            // It is closed.
            ErrorKind::Constraint => {}
            _ => self.store.put_back([owned]),
        }
        let undo = Text::known(
            UNDO,
            Facts::of_savepoint(Keyword::Rollback, "quorate_receipt"),
        );
        match self
            .inner()
            .and_then(|inner| inner.exec(&undo, NO_PARAMS, call))
        {
            Ok(_) => Attempt::Refused(error),
            Err(error) => {
                self.undo(call);
                Attempt::Ended(Err(error.into_rolled_back()))
            }
        }
    }
}
