//! What the pool asks of a session whose database has one write lock.

use std::time::Duration;

use crate::dqlite::outcome::Doubt;
use crate::dqlite::session::DqliteSession;
use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::pool::capabilities::{GroupRecording, Recorded, Recording, SingleWriter, Together};
use crate::pool::driver::ExecResult;
use crate::sql::{Text, Writes};
use crate::value::params::{BatchItem, ParamsRef};

impl SingleWriter for DqliteSession {
    fn address(&self) -> &str {
        &self.address
    }

    fn needs_write_lock(&mut self, sql: &Text<'_>) -> bool {
        if self.transaction.is_open() && !self.transaction.is_blank() {
            return false;
        }
        let facts = match self.statements.get(sql) {
            Some(prepared) => prepared.kind.facts,
            None => self.texts.facts(sql),
        };
        let locks =
            facts.writes == Writes::Rows || facts.has_several() || facts.locks || facts.defines;
        locks && !facts.has_nul
    }

    fn busy_timeout(&mut self) -> Duration {
        self.setup.busy_timeout()
    }

    fn was_begun_by_savepoint(&mut self) -> bool {
        self.transaction.by_savepoint()
    }

    fn has_blank_transaction(&mut self) -> bool {
        self.transaction.is_blank()
    }

    fn may_have_kept_rows(&mut self, error: &Error) -> bool {
        error.outcome() == Outcome::Unknown && Doubt::of(error, false).is_some()
    }

    fn may_roll_back(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<bool> {
        self.may_end_transaction(sql, call)
    }

    fn roll_back(&mut self, call: &Call<'_>) -> Result<bool> {
        self.end_by_rollback(call)
    }

    fn commit_after(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        self.commit_with(write, call)
    }

    fn exec_recorded(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        self.proof.obtain(self.transaction.is_open(), call)?;
        self.record(sql, params, recording, call)
    }

    fn exec_together(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together> {
        self.proof.obtain(self.transaction.is_open(), call)?;
        self.share_commit(writes, recording, call)
    }
}
