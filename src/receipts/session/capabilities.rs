//! The calls that only one database has, with receipts.

#[cfg(feature = "postgres")]
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::pool::capabilities::{
    BeginStatus, DeferredBegin, GroupRecording, Recorded, Recording, SingleWriter, Skipping,
    Together, Tokens, TypedParams,
};
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::activity::Activity;
use crate::receipts::session::state::Opening;
use crate::receipts::session::{Own, ReceiptSession, Way};
use crate::receipts::store::IfMissing;
use crate::sql::Text;
use crate::value::ValueRef;
use crate::value::params::{BatchItem, ParamsRef};

fn lacking() -> Error {
    Error::new(ErrorKind::Internal, "a call for the other database")
}

fn typed(session: &mut dyn Session) -> Result<&mut dyn TypedParams> {
    session.typed_params().ok_or_else(lacking)
}

impl ReceiptSession {
    pub(super) fn writer(&mut self) -> Result<&mut dyn SingleWriter> {
        self.inner()?.single_writer().ok_or_else(lacking)
    }
}

impl SingleWriter for ReceiptSession {
    fn address(&self) -> &str {
        &self.endpoint
    }

    fn has_turns(&mut self) -> bool {
        self.writer().is_ok_and(|writer| writer.has_turns())
    }

    fn set_counters(&mut self, counters: ExecResult, call: &Call<'_>) -> Result<()> {
        self.writer()?.set_counters(counters, call)
    }

    fn answer_locally(&mut self, _: &Text<'_>, _: ParamsRef<'_>) -> bool {
        // A receipt may have to be read or written first.
        false
    }

    fn has_read_locally(&mut self) -> bool {
        false
    }

    fn needs_write_lock(&mut self, sql: &Text<'_>) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.needs_write_lock(sql))
    }

    fn queues_writers(&mut self) -> bool {
        self.writer().is_ok_and(|writer| writer.queues_writers())
    }

    fn forget_counters(&mut self) {
        if let Ok(writer) = self.writer() {
            writer.forget_counters();
        }
    }

    fn end_waits_at(&mut self, end: Deadline, is_for_call: bool) {
        if let Ok(writer) = self.writer() {
            writer.end_waits_at(end, is_for_call);
        }
    }

    fn busy_timeout(&mut self) -> Duration {
        let own = self.writer().map(|writer| writer.busy_timeout());
        own.unwrap_or_else(|_| self.store.config.busy_timeout())
    }

    fn was_begun_by_savepoint(&mut self) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.was_begun_by_savepoint())
    }

    fn has_blank_transaction(&mut self) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.has_blank_transaction())
    }

    fn may_have_kept_rows(&mut self, error: &Error) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.may_have_kept_rows(error))
    }

    fn may_roll_back(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<bool> {
        self.writer()?.may_roll_back(sql, call)
    }

    fn skipping(&mut self) -> Skipping {
        let inner = self.writer().map(|writer| writer.skipping());
        inner.map_or(Skipping::Never, |inner| inner.min(Skipping::UpToControl))
    }

    fn take_rollback(&mut self) -> bool {
        self.writer().is_ok_and(|writer| writer.take_rollback())
    }

    fn reports_transaction(&mut self, call: &Call<'_>) -> Result<Option<bool>> {
        self.writer()?.reports_transaction(call)
    }

    fn roll_back(&mut self, call: &Call<'_>) -> Result<bool> {
        self.writer()?.roll_back(call)
    }

    fn commit_after(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        self.writer()?.commit_after(write, call)
    }

    fn exec_recorded(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        self.writer()?.exec_recorded(sql, params, recording, call)
    }

    fn exec_together(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together> {
        match self.holder.has_receipt() && recording.is_none() {
            true => self.record_group(writes, call),
            false => self.writer()?.exec_together(writes, recording, call),
        }
    }

    fn next_tokens(&mut self, call: &Call<'_>) -> Result<Option<Tokens>> {
        self.get_receipt(IfMissing::Create, call)?;
        let receipt = self.holder.get().map(|owned| owned.receipt.next());
        Ok(receipt.map(|receipt| Box::new(move |index| receipt.token(Some(index))) as Tokens))
    }

    fn retire_receipt(&mut self) {
        self.holder.set(None);
    }
}

impl DeferredBegin for ReceiptSession {
    fn may_begin_later(&mut self) -> bool {
        let later = self.inner().ok().and_then(Session::deferred_begin);
        later.is_some_and(|later| later.may_begin_later())
    }

    fn begin_with(&mut self, sql: &str, is_repeated: bool) -> bool {
        let later = self.inner().ok().and_then(Session::deferred_begin);
        let is_deferred = later.is_some_and(|later| later.begin_with(sql, is_repeated));
        (self.activity, self.opening) = (Activity::NONE, Opening::default());
        self.opening.set_deferred(is_deferred);
        is_deferred
    }

    fn end_begin(&mut self) -> BeginStatus {
        self.opening.set_deferred(false);
        let later = self.inner().ok().and_then(Session::deferred_begin);
        later.map_or(BeginStatus::Lost, |later| later.end_begin())
    }
}

impl TypedParams for ReceiptSession {
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let way = self.way(sql, call)?;
        self.exec_by(way, sql, call, |inner| {
            typed(inner)?.exec_own(sql, params, call)
        })
    }

    #[cfg(feature = "postgres")]
    fn query_own(
        &mut self,
        sql: &Text<'_>,
        params: OwnParams<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<[postgres_types::Type]>> {
        let mut types = Arc::default();
        self.query_by(sql, ParamsRef::Positional(&[]), call, |inner| {
            types = typed(inner)?.query_own(sql, params, call)?;
            Ok(())
        })?;
        Ok(types)
    }

    fn exec_each(
        &mut self,
        sql: &Text<'_>,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        let mut run = |inner: &mut dyn Session| typed(inner)?.exec_each(sql, sets, call);
        let result = match self.way(sql, call)? {
            (Way::Wrapped, need) => self.run_in_own(sql, need, call, &mut run)?,
            (Way::Unchanged, need) => return self.pass(need, run),
            (Way::Commit | Way::Recorded, _) => return Ok(None),
        };
        match result {
            Some(_) => self.commit_own(call)?,
            None if self.own != Own::None => self.undo(call),
            None => {}
        }
        Ok(result)
    }
}
