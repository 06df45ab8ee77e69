//! The commit of a transaction with its receipt, and what follows a lost answer.

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::receipts::session::{ReceiptSession, Writes};
use crate::receipts::settle::settle;
use crate::receipts::store::{Owned, is_missing_table};
use crate::receipts::table::NAME;
use crate::receipts::token::Receipt;
use crate::sql::Dialect;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

pub(super) const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);
const COMMIT: &str = "COMMIT";
const IS_READ_ONLY: &str = "SELECT pg_catalog.current_setting('transaction_read_only')";
/// PostgreSQL's code for a statement in a transaction that has failed.
const FAILED_TRANSACTION: &str = "25P02";

/// Returns the limits of the wait for the answer to a commit: half of the time that is left. A server that has stopped
/// sends no error, and the other half is for asking its successor.
pub(super) fn for_answer<'c>(call: &Call<'c>) -> Call<'c> {
    let half = call.deadline.remaining().map(|left| left / 2);
    call.at_most(half.map_or(Deadline::NONE, Deadline::after))
}

impl ReceiptSession {
    /// Commits the open transaction, with a receipt if it may have written.
    pub(super) fn commit(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        let owned = match self.needs_receipt(call) {
            Ok(true) => self.owned.take(),
            Ok(false) => None,
            Err(error) if error.sqlstate() == Some(FAILED_TRANSACTION) => None,
            Err(error) => return Err(error.into_rolled_back()),
        };
        let Some(mut owned) = owned else {
            self.is_read_only &= self.writes != Writes::Yes;
            let has_only_read = self.dialect == Dialect::Sqlite && self.writes == Writes::No;
            let committed = self.inner()?.exec(COMMIT, NO_PARAMS, call);
            return committed.map_err(|error| match has_only_read {
                true => error.into_rolled_back(),
                false => error,
            });
        };
        owned.receipt = owned.receipt.next();
        let (write, limited) = (owned.table.write(owned.receipt), for_answer(call));
        let inner = self.inner()?;
        let committed = match inner.single_writer() {
            Some(writer) => writer.commit_after(&write, &limited),
            None => inner.exec(&[&write, "; ", COMMIT].concat(), NO_PARAMS, &limited),
        };
        match committed {
            Ok(result) => {
                self.keep_used(owned);
                Ok(result)
            }
            Err(error) if error.outcome() == Outcome::Unknown => {
                (self.after_lost_answer(owned.receipt, error, call)).map(|_| ExecResult::default())
            }
            // The server answers the COMMIT of such a transaction in its own way.
            Err(error) if error.sqlstate() == Some(FAILED_TRANSACTION) => {
                self.owned = Some(owned);
                let rolled_back = self.inner()?.exec(COMMIT, NO_PARAMS, call);
                rolled_back.map_err(Error::into_rolled_back)
            }
            Err(error) => Err(self.refused(owned, error)),
        }
    }

    fn needs_receipt(&mut self, call: &Call<'_>) -> Result<bool> {
        if self.owned.is_none() || self.writes == Writes::No {
            return Ok(false);
        }
        // A read-only transaction of PostgreSQL can write to temporary tables.
        let is_known = self.writes == Writes::Yes && !self.has_session_state();
        if is_known || self.dialect == Dialect::Sqlite {
            return Ok(self.writes == Writes::Yes);
        }
        let mut can_write = false;
        read_rows(self.inner()?, IS_READ_ONLY, call, |row| {
            can_write = row == [ValueRef::Text("off")];
        })?;
        Ok(can_write)
    }

    pub(super) fn keep_used(&mut self, owned: Owned) {
        let used = Moment::recent();
        self.owned = Some(Owned { used, ..owned });
    }

    /// Returns the error of a commit that was not applied, and keeps its receipt unless that is the cause.
    #[cold]
    pub(super) fn refused(&mut self, owned: Owned, error: Error) -> Error {
        if !error.message().contains(NAME) {
            self.owned = Some(owned);
            return error;
        }
        let is_missing = is_missing_table(&error);
        if is_missing {
            self.store.forget();
        }
        let error = error.context("the receipt of the option exactly_once cannot be written");
        // A retry gets another receipt, and creates the table again.
        match is_missing || error.kind() == ErrorKind::Constraint {
            true => error.with_kind(ErrorKind::Busy),
            false => error,
        }
    }

    /// Settles the commit that has ended with `error`, and returns its recorded results if it was applied. The receipt
    /// is not used again.
    #[cold]
    pub(super) fn after_lost_answer(
        &mut self,
        receipt: Receipt,
        mut error: Error,
        call: &Call<'_>,
    ) -> Result<String> {
        if let Some(node) = self.node() {
            error = error.with_node(node);
        }
        let token = receipt.token(None);
        if call.check().is_err() {
            return Err(error.with_token(&token));
        }
        // The transaction may still be open, and hold what the question needs.
        self.close_inner();
        let store = &*self.store;
        store.backend.report(&self.endpoint, &error);
        let logger = &store.config.logger;
        logger.debug(format_args!("{error}; asking for the receipt {token}"));
        match settle(&*store.backend, &store.config, receipt, call) {
            Ok(Some(results)) => {
                self.ended += 1;
                self.recoveries.is_settled = true;
                Ok(results)
            }
            Ok(None) => Err(match error.kind() {
                // Only the wait for the answer has ended, not the call.
                ErrorKind::Timeout => {
                    Error::new(ErrorKind::Disconnected, "the server has not answered")
                }
                _ => error,
            }
            .with_outcome(Outcome::Rejected)
            .and("its receipt shows that the write was not applied")),
            Err(end) if matches!(end.kind(), ErrorKind::Timeout | ErrorKind::Cancelled) => {
                Err(end.context(error.message()).with_token(&token))
            }
            Err(other) => Err(error.and(other.message()).with_token(&token)),
        }
    }

    pub(super) fn close_inner(&mut self) {
        if let Some(inner) = self.inner.take() {
            (self.had_state, self.ended) = (inner.has_session_state(), inner.transactions_ended());
            inner.close();
        }
    }
}
