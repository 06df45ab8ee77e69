//! The commit of a transaction with its receipt, and what follows a lost answer.

use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::activity::HasWritten;
use crate::receipts::session::ReceiptSession;
use crate::receipts::settle::{Question, after_settling, settle};
use crate::sql::{Dialect, Text};
use crate::value::params::ParamsRef;

pub(super) const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

impl ReceiptSession {
    /// Commits the open transaction, with a receipt if it has written.
    pub(super) fn commit(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        match (self.dialect, self.activity.has_written) {
            // SQLite has no function that writes.
            (Dialect::Sqlite, HasWritten::No) => {
                self.commit_plainly(call).map_err(Error::into_rolled_back)
            }
            (Dialect::Sqlite, HasWritten::Perhaps) | (_, HasWritten::No) => {
                self.commit_plainly(call)
            }
            (Dialect::Sqlite, HasWritten::Yes) => self.commit_dqlite(call),
            _ => self.commit_postgres(call),
        }
    }

    pub(super) fn commit_plainly(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        self.inner()?.exec(&Text::commit(), NO_PARAMS, call)
    }

    /// Settles the commit that has ended with `error`, and returns its recorded results if it was applied. The receipt
    /// is not used again.
    #[cold]
    pub(super) fn after_lost_answer(
        &mut self,
        question: Question<'_>,
        mut error: Error,
        call: &Call<'_>,
    ) -> Result<String> {
        if let Some(node) = self.node() {
            error = error.with_node(node);
        }
        let token = question.receipt.token(None);
        if call.check().is_err() {
            return Err(error.with_token(&token));
        }
        // The transaction may still be open, and hold what the question needs.
        self.close_inner();
        let store = &*self.store;
        store.backend.report(&self.endpoint, &error);
        let logger = &store.config.logger;
        logger.debug(format_args!("{error}; asking for the receipt {token}"));
        let told = settle(&*store.backend, &store.config, question, call);
        let results = after_settling(told, error, &token)?;
        self.reported.note_settled();
        self.recoveries.is_settled = true;
        Ok(results)
    }

    pub(super) fn close_inner(&mut self) {
        if let Some(inner) = self.inner.take() {
            self.reported.note_closed(&*inner);
            inner.close();
        }
    }
}
