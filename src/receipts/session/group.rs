//! Writes of dqlite that share a commit. Its receipt lists those that have succeeded.

use crate::error::{Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{Shared, Together};
use crate::receipts::session::ReceiptSession;
use crate::receipts::settle::{Question, for_answer};
use crate::receipts::table;
use crate::value::params::BatchItem;

impl ReceiptSession {
    /// See [`SingleWriter::exec_together`](crate::pool::capabilities::SingleWriter::exec_together).
    pub(super) fn record_group(
        &mut self,
        writes: &[&BatchItem],
        call: &Call<'_>,
    ) -> Result<Together> {
        let owned = self.next_receipt()?;
        let (receipt, recording) = (owned.receipt, owned.table.group_recording(owned.receipt));
        let together = (self.writer()?).exec_together(writes, Some(&recording), &for_answer(call));
        self.close_if_in_transaction();
        let (mut results, recorded) = match together {
            Ok(Together {
                results,
                recorded: Ok(recorded),
            }) => {
                self.keep_used(owned);
                (results, Ok(recorded))
            }
            Ok(Together {
                results,
                recorded: Err(error),
            }) => (
                results,
                self.after_lost_answer(Question::about(&owned), error, call),
            ),
            Err(error) => return Err(self.not_recorded(owned, error, call)),
        };
        let applied = match recorded.and_then(|recorded| table::results(&recorded)) {
            Err(error) if error.outcome() != Outcome::Unknown => return Err(error),
            applied => applied,
        };
        for (index, result) in results.iter_mut().enumerate() {
            let may_be_applied = match result {
                Shared::Done(Ok(_)) => true,
                Shared::Done(Err(error)) => error.outcome() == Outcome::Unknown,
                Shared::Again | Shared::Alone | Shared::Slow => false,
            };
            if may_be_applied {
                *result = match &applied {
                    // One that is not listed has failed, and its error was lost. It gets that again by itself.
                    Ok(applied) => {
                        match applied.binary_search_by_key(&index, |(index, _)| *index) {
                            Ok(found) => Shared::Done(Ok(applied[found].1)),
                            Err(_) => Shared::Alone,
                        }
                    }
                    Err(error) => {
                        Shared::Done(Err(error.copy().with_token(&receipt.token(Some(index)))))
                    }
                };
            }
        }
        Ok(Together {
            results,
            recorded: Ok(String::new()),
        })
    }
}
