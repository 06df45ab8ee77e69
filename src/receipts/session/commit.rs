//! The commit of a transaction with its receipt, and what follows a lost answer.

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::activity::HasWritten;
use crate::receipts::session::ReceiptSession;
use crate::receipts::settle::{Question, settle};
use crate::sql::{Dialect, Text};
use crate::value::params::ParamsRef;

pub(super) const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

/// Returns the limits of the wait for the answer to a commit: half of the time that is left. A server that has stopped
/// sends no error, and the other half is for asking its successor.
pub(super) fn for_answer<'c>(call: &Call<'c>) -> Call<'c> {
    let half = call.deadline.remaining().map(|left| left / 2);
    call.at_most(half.map_or(Deadline::NONE, Deadline::after))
}

const UNANSWERED: &str = "the server has not answered";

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
        match settle(&*store.backend, &store.config, question, call) {
            Ok(Some(results)) => {
                self.reported.note_settled();
                self.recoveries.is_settled = true;
                Ok(results)
            }
            Ok(None) => Err(match error.kind() {
                // Only the wait for the answer has ended, not the call.
                ErrorKind::Timeout => Error::new(ErrorKind::Disconnected, UNANSWERED),
                _ => error,
            }
            .with_outcome(Outcome::Rejected)
            .and("its receipt shows that the write was not applied")),
            Err(end) if matches!(end.kind(), ErrorKind::Timeout | ErrorKind::Cancelled) => {
                let cause = match error.kind() {
                    ErrorKind::Timeout => UNANSWERED,
                    _ => error.message(),
                };
                Err(end.context(cause).with_token(&token))
            }
            Err(other) => Err(error.and(other.message()).with_token(&token)),
        }
    }

    pub(super) fn close_inner(&mut self) {
        if let Some(inner) = self.inner.take() {
            self.reported.note_closed(&*inner);
            inner.close();
        }
    }
}
