//! The calls that only one database has, with receipts.

#[cfg(feature = "postgres")]
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::pool::capabilities::{
    BeginStatus, DeferredBegin, Recorded, Recording, Shared, SingleWriter, TypedParams,
};
use crate::pool::driver::{ExecResult, Session};
use crate::receipts::session::{Own, ReceiptSession, Way, Writes};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, OwnedParams, ParamsRef};

fn lacking() -> Error {
    Error::new(ErrorKind::Internal, "a call for the other database")
}

fn typed(session: &mut dyn Session) -> Result<&mut dyn TypedParams> {
    session.typed_params().ok_or_else(lacking)
}

impl ReceiptSession {
    fn writer(&mut self) -> Result<&mut dyn SingleWriter> {
        self.inner()?.single_writer().ok_or_else(lacking)
    }
}

impl SingleWriter for ReceiptSession {
    fn address(&self) -> &str {
        &self.endpoint
    }

    fn needs_write_lock(&mut self, sql: &str) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.needs_write_lock(sql))
    }

    fn busy_timeout(&mut self) -> Duration {
        let own = self.writer().map(|writer| writer.busy_timeout());
        own.unwrap_or_else(|_| self.store.config.busy_timeout())
    }

    fn was_begun_by_savepoint(&mut self) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.was_begun_by_savepoint())
    }

    fn may_have_kept_rows(&mut self, error: &Error) -> bool {
        self.writer()
            .is_ok_and(|writer| writer.may_have_kept_rows(error))
    }

    fn may_roll_back(&mut self, sql: &str, call: &Call<'_>) -> Result<bool> {
        self.writer()?.may_roll_back(sql, call)
    }

    fn roll_back(&mut self, call: &Call<'_>) -> Result<bool> {
        self.writer()?.roll_back(call)
    }

    fn commit_after(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        self.writer()?.commit_after(write, call)
    }

    fn exec_recorded(
        &mut self,
        writes: &[(&str, ParamsRef<'_>)],
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        self.writer()?.exec_recorded(writes, recording, call)
    }

    /// All writes are applied or none, so that one receipt tells of them all. One that fails runs alone afterwards.
    fn exec_together(&mut self, writes: &[&BatchItem], call: &Call<'_>) -> Result<Vec<Shared>> {
        let (mut positional, mut named) = (Vec::new(), Vec::new());
        for write in writes {
            let (by_position, by_name): (Vec<_>, Vec<_>) = match &write.params {
                OwnedParams::Positional(values) => (
                    values.iter().map(|value| value.as_ref()).collect(),
                    Vec::new(),
                ),
                OwnedParams::Named(values) => {
                    let values = values
                        .iter()
                        .map(|(name, value)| (name.as_str(), value.as_ref()));
                    (Vec::new(), values.collect())
                }
            };
            positional.push(by_position);
            named.push(by_name);
        }
        let borrowed = writes.iter().zip(positional.iter().zip(&named));
        let borrowed: Vec<_> = borrowed
            .map(|(write, (by_position, by_name))| match write.params {
                OwnedParams::Positional(_) => (&*write.sql, ParamsRef::Positional(by_position)),
                OwnedParams::Named(_) => (&*write.sql, ParamsRef::Named(by_name)),
            })
            .collect();
        let each = |result: &dyn Fn() -> Shared| writes.iter().map(|_| result()).collect();
        match self.record(&borrowed, call) {
            Ok(Some(results)) => Ok(results.into_iter().map(Ok).map(Shared::Done).collect()),
            Ok(None) => Ok(each(&|| Shared::Alone)),
            Err(error) if error.outcome() == Outcome::Unknown => {
                Ok(each(&|| Shared::Done(Err(error.copy()))))
            }
            Err(error) if error.is_retryable() => Err(error),
            Err(error) => Ok(Shared::without(error.item(), writes.len())
                .unwrap_or_else(|| each(&|| Shared::Alone))),
        }
    }

    fn next_token(&mut self, call: &Call<'_>) -> Result<Option<String>> {
        self.get_receipt(call)?;
        Ok(self
            .owned
            .as_ref()
            .map(|owned| owned.receipt.next().to_string()))
    }

    fn retire_receipt(&mut self) {
        self.owned = None;
    }
}

impl DeferredBegin for ReceiptSession {
    fn may_begin_later(&mut self) -> bool {
        let later = self.inner().ok().and_then(Session::deferred_begin);
        later.is_some_and(|later| later.may_begin_later())
    }

    fn begin_with(&mut self, sql: &str) -> bool {
        let later = self.inner().ok().and_then(Session::deferred_begin);
        self.begins = later.is_some_and(|later| later.begin_with(sql));
        self.writes = Writes::No;
        self.begins
    }

    fn end_begin(&mut self) -> BeginStatus {
        self.begins = false;
        let later = self.inner().ok().and_then(Session::deferred_begin);
        later.map_or(BeginStatus::Lost, |later| later.end_begin())
    }
}

impl TypedParams for ReceiptSession {
    #[cfg(feature = "postgres")]
    fn exec_own(
        &mut self,
        sql: &str,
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
        sql: &str,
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
        sql: &str,
        sets: &[&[ValueRef<'_>]],
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        let mut run = |inner: &mut dyn Session| typed(inner)?.exec_each(sql, sets, call);
        let result = match self.way(sql, call)? {
            (Way::Wrapped, work) => self.run_in_own(sql, work, call, &mut run)?,
            (Way::Unchanged, work) => return self.pass(work, run),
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
