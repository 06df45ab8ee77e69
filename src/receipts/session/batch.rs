//! A batch is sent in parts. Each commit waits for the answer to the one before it, since a receipt tells of one commit only.

use std::sync::Arc;

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::{BatchStep, Results, Session};
use crate::receipts::activity::Need;
use crate::receipts::session::ReceiptSession;
use crate::sql::{Text, Work};
use crate::value::params::{BatchItem, Params};

impl ReceiptSession {
    pub(super) fn begin_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.end_rows(call)?;
        self.last = None;
        self.batch.clear();
        if self.count_unchanged(items.iter()) == items.len() {
            return self.send(items, call);
        }
        self.inner()?.check_batch(items, call)?;
        self.batch.put_back(items.to_vec());
        Ok(())
    }

    fn need_of(&self, item: &BatchItem) -> Need {
        self.need(&Text::new(&item.sql))
    }

    /// Returns the number of the first statements that need nothing of this session, and so can be sent together.
    fn count_unchanged<'a>(&self, items: impl Iterator<Item = &'a BatchItem>) -> usize {
        let in_transaction = self.in_transaction();
        let mut before = None;
        let is_unchanged = |item: &&'a BatchItem| {
            (before.replace(&item.sql)).is_some_and(|before| Arc::ptr_eq(before, &item.sql))
                || match self.need_of(item).facts.work {
                    Work::Read | Work::Session => true,
                    Work::Control | Work::Commit | Work::Script => false,
                    _ => in_transaction,
                }
        };
        items.take_while(is_unchanged).count()
    }

    fn send(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        if let Some(first) = items.first().filter(|_| self.in_transaction()) {
            self.before_statement(self.need_of(first), call)?;
        }
        self.inner()?.start_batch(items, call)?;
        self.batch.note_sent(items.len());
        for equal in items.chunk_by(|one, next| Arc::ptr_eq(&one.sql, &next.sql)) {
            let need = self.need_of(&equal[0]);
            self.activity.note_sent(need, self.dialect);
            self.activity.note_run(need, self.dialect);
        }
        Ok(())
    }

    /// Runs the next statement of a batch by itself, or begins the next part that can be sent together.
    pub(super) fn next_unsent(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        let count = self.count_unchanged(self.batch.unsent());
        if count > 0 {
            return match self.send_part(count, call) {
                Ok(()) => self.next_step(call),
                Err(error) => Some(Err(error)),
            };
        }
        let BatchItem { sql, params } = self.batch.take_unsent(1).pop()?;
        let sql = &Text::new(&sql);
        let ran = params.with_values(|params| {
            call.check()?;
            self.query_by(sql, params, call, |inner| inner.query(sql, params, call))
        });
        Some(ran.and_then(|()| match self.columns().is_empty() {
            true => {
                let written = self.written();
                self.close_rows(call).map(|()| BatchStep::Done(written))
            }
            false => Ok(BatchStep::Rows),
        }))
    }

    /// Sends the next `count` statements, or those before the one that is at fault, which gets its error when it is the first.
    fn send_part(&mut self, count: usize, call: &Call<'_>) -> Result<()> {
        let mut part = self.batch.take_unsent(count);
        let Err(error) = self.send(&part, call) else {
            return Ok(());
        };
        let faulty = error.item().unwrap_or(0);
        self.batch.put_back(part.split_off(faulty.clamp(1, count)));
        if faulty == 0 {
            return Err(error);
        }
        let sent = self.send(&part, call);
        sent.inspect_err(|_| self.batch.put_back(part.split_off(1)))
    }
}
