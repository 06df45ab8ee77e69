//! A COPY outside of a transaction of the program runs in one of the driver, which has its receipt.

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::copying::{CopyRequest, CopyStart, Copying, not_copying};
use crate::pool::driver::Session;
use crate::receipts::session::{Own, ReceiptSession, Way};
use crate::sql::Text;

fn copying(session: &mut dyn Session) -> Result<&mut dyn Copying> {
    session.copying().ok_or_else(not_copying)
}

impl ReceiptSession {
    /// Makes a call of the running COPY. Its error ends the driver's transaction.
    fn copy_step<R>(
        &mut self,
        call: &Call<'_>,
        step: impl FnOnce(&mut dyn Copying) -> Result<R>,
    ) -> Result<R> {
        step(copying(self.inner()?)?).map_err(|error| {
            let error = self.of_rows(error);
            self.undo_copy(call);
            error
        })
    }

    fn undo_copy(&mut self, call: &Call<'_>) {
        if self.own == Own::Copy {
            self.undo(call);
        }
    }
}

impl Copying for ReceiptSession {
    fn start_copy(&mut self, request: &CopyRequest<'_>, call: &Call<'_>) -> Result<CopyStart> {
        let mut start = |inner: &mut dyn Session| copying(inner)?.start_copy(request, call);
        let sql = &Text::new(request.sql);
        let (way, need) = self.way(sql, call)?;
        if way != Way::Wrapped {
            return self.pass(need, start);
        }
        let started = self.run_in_own(sql, need, call, &mut start)?;
        if self.own == Own::Rows {
            self.own = Own::Copy;
        }
        Ok(started)
    }

    fn send_copy(&mut self, data: &[u8], call: &Call<'_>) -> Result<()> {
        self.copy_step(call, |inner| inner.send_copy(data, call))
    }

    fn finish_copy(&mut self, call: &Call<'_>) -> Result<u64> {
        let count = self.copy_step(call, |inner| inner.finish_copy(call))?;
        self.commit_own(call).map(|()| count)
    }

    fn receive_copy(&mut self, out: &mut Vec<u8>, call: &Call<'_>) -> Result<Option<u64>> {
        let count = self.copy_step(call, |inner| inner.receive_copy(out, call))?;
        if count.is_some() {
            self.commit_own(call)?;
        }
        Ok(count)
    }

    fn abort_copy(&mut self, call: &Call<'_>) -> Result<()> {
        self.copy_step(call, |inner| inner.abort_copy(call))?;
        self.undo_copy(call);
        Ok(())
    }
}
