//! The commit of a transaction that has written, on dqlite.
//!
//! The transaction has the only write lock, so no other session can insert a row for it. If no receipt is free, it inserts
//! the rows itself, and creates the table. The version of the schema then tells a row that was never committed from one
//! that was dropped with its table.

use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, schema_version};
use crate::receipts::session::ReceiptSession;
use crate::receipts::session::receipt::{SQLITE_READONLY, unusable};
use crate::receipts::settle::{Question, for_answer};
use crate::receipts::store::Owned;

/// The receipts that a transaction has inserted, and the version of the schema after that.
struct Uncommitted {
    receipts: Vec<Owned>,
    schema_version: i64,
}

impl ReceiptSession {
    pub(super) fn commit_dqlite(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        let mut uncommitted = None;
        if !self.has_receipt() {
            match self.insert_receipts(call) {
                Ok(inserted) => uncommitted = Some(inserted),
                Err(error) if has_not_written(&error) => {}
                Err(error) => return Err(unusable(error)),
            }
            self.holder
                .set(uncommitted.as_mut().and_then(|new| new.receipts.pop()));
            if !self.holder.has_receipt() {
                return self.commit_plainly(call);
            }
        }
        let owned = self.next_receipt()?;
        let write = owned.table.write(owned.receipt);
        let error = match self.writer()?.commit_after(&write, &for_answer(call)) {
            Ok(result) => {
                self.keep_used(owned);
                self.store
                    .put_back(uncommitted.into_iter().flat_map(|new| new.receipts));
                return Ok(result);
            }
            Err(error) => error,
        };
        if error.outcome() == Outcome::Unknown {
            let question = Question {
                schema_version: uncommitted.as_ref().map(|new| new.schema_version),
                ..Question::about(&owned)
            };
            self.after_lost_answer(question, error, call)?;
            self.store
                .put_back(uncommitted.into_iter().flat_map(|new| new.receipts));
            return Ok(ExecResult::default());
        }
        if uncommitted.is_some() {
            return Err(error);
        }
        match self.keep_refused(owned, &error) {
            // The free receipts are forgotten or run out, so this ends.
            false => self.commit_dqlite(call),
            true if has_not_written(&error) => self.commit_plainly(call),
            true => Err(error),
        }
    }

    #[cold]
    fn insert_receipts(&mut self, call: &Call<'_>) -> Result<Uncommitted> {
        let (store, if_missing) = (Arc::clone(&self.store), self.activity.if_missing);
        let receipts = store.insert(self.inner()?, if_missing, call)?;
        let version = schema_version(self.inner()?, call);
        Ok(Uncommitted {
            receipts,
            schema_version: version.map_err(Error::into_rolled_back)?,
        })
    }
}

/// Reports whether the error of a receipt shows that its transaction needs none, or can have none: another one has the
/// lock, so it has written to temporary tables at most, or it has made itself read-only.
fn has_not_written(error: &Error) -> bool {
    error.kind() == ErrorKind::Busy || error.code() == Some(SQLITE_READONLY)
}
