//! The commit of a transaction with its receipt, and what follows a lost answer.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::SingleWriter;
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::activity::HasWritten;
use crate::receipts::session::ReceiptSession;
use crate::receipts::settle::{Question, after_settling, settle};
use crate::sql::{Dialect, Text};
use crate::value::params::ParamsRef;

pub(super) const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

/// How long a node has to answer after a stop, before a session with state is given up.
const PATIENCE: Duration = Duration::from_secs(1);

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
        match error.kind() {
            ErrorKind::Timeout => self.close_unless_stopped(call),
            _ => self.close_inner(),
        }
        let store = &*self.store;
        store.backend.report(&self.endpoint, &error);
        let logger = &store.config.logger;
        logger.debug(format_args!(
            "{}; asking for the receipt {token}",
            logger.shown(&error)
        ));
        let told = settle(&*store.backend, &store.config, question, call);
        let results = after_settling(told, error, &token)?;
        self.take_rollback();
        self.reported.note_settled();
        self.recoveries.is_settled = true;
        Ok(results)
    }

    /// Closes a session whose answer is overdue. One with state stays if its node was asked to stop and to roll back, unless
    /// that is silent too.
    pub(super) fn close_unless_stopped(&mut self, call: &Call<'_>) {
        let patience = Deadline::after(PATIENCE);
        let waiting = call.first_half().at_most(patience);
        let stays = self.dialect == Dialect::Sqlite
            && self.has_session_state()
            && !self.is_broken()
            && match self.inner().and_then(|inner| inner.ping(&waiting)) {
                Ok(()) => true,
                Err(error) => error.ends_call() && !patience.has_passed() && !self.is_broken(),
            };
        if !stays {
            self.close_inner();
        }
    }

    pub(super) fn close_inner(&mut self) {
        if let Some(inner) = self.inner.take() {
            self.reported.note_closed(&*inner);
            inner.close();
        }
    }
}
