//! A COMMIT behind statements of the driver, in one request.

use crate::error::{Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::Idle;
use crate::pool::capabilities::JoinedCommit;
use crate::postgres::outcome::{Atomicity, Evidence};
use crate::postgres::session::PostgresSession;
use crate::sql::Commits;

impl JoinedCommit for PostgresSession {
    /// The statements are one simple query. Prepared ones could be outdated, or on another server behind a pooler.
    fn commit_after(&mut self, statements: &[&str], call: &Call<'_>) -> Result<Result<()>> {
        self.begin(call)?;
        if self.channel.idle() == Idle::Closed {
            // Once a commit has been written, there is no way to tell whether it has arrived.
            return Err(self.channel.ending().with_outcome(Outcome::NotSent));
        }
        let length: usize = statements.iter().map(|one| one.len() + 2).sum();
        let mut text = String::with_capacity(length + "COMMIT".len());
        for statement in statements {
            text.push_str(statement);
            text.push_str("; ");
        }
        text.push_str("COMMIT");
        let evidence = Evidence {
            before: u32::try_from(statements.len()).unwrap_or(u32::MAX),
            ..Evidence::of(Atomicity::Postgres(Commits::Itself), 1)
        };
        let response = self.send_text(&text).map_err(|failure| failure.error)?;
        let mut response = response.of(evidence);
        match self.finish(&mut response, call) {
            Ok(_) => {
                self.transaction.note_status(false);
                Ok(Ok(()))
            }
            Err(failure)
                if failure.is_answer()
                    && failure.error.outcome() == Outcome::Rejected
                    && response.is_before_statement() =>
            {
                Ok(Err(failure.error))
            }
            Err(failure) => Err(failure.error),
        }
    }
}
