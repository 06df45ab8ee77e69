//! What the pool asks of a session whose database has one write lock.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::Doubt;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::extensions::{self, COPY_COUNTERS, REQUEST_COPY};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::{
    GroupRecording, NO_ROW_ID, Recorded, Recording, SingleWriter, Skipping, Together,
};
use crate::pool::driver::ExecResult;
use crate::sql::{Text, Writes};
use crate::value::params::{BatchItem, ParamsRef};

const _: () = assert!(NO_ROW_ID == extensions::NO_ROW_ID);

impl SingleWriter for DqliteSession {
    fn address(&self) -> &str {
        &self.address
    }

    fn has_turns(&mut self) -> bool {
        self.has_turns
    }

    fn set_counters(&mut self, counters: ExecResult, call: &Call<'_>) -> Result<()> {
        if !self.has_turns {
            return Ok(());
        }
        let request = Request::Copy {
            action: COPY_COUNTERS,
            // Row ids are sent as their two's complement.
            first: counters.last_insert_id as u64,
            count: counters.rows_affected,
            name: "",
        };
        self.converse(&request, call).map_err(as_not_sent)?;
        match self.channel.kind() {
            REQUEST_COPY => {
                if let Some(seat) = &self.channel.seat {
                    seat.row_id
                        .store(counters.last_insert_id, Ordering::Relaxed);
                    seat.changes
                        .store(counters.rows_affected, Ordering::Relaxed);
                }
                Ok(())
            }
            _ => {
                let error = self.channel.unexpected("COPY");
                // No statement may run on it without them.
                self.channel.set_broken();
                Err(as_not_sent(error))
            }
        }
    }

    fn forget_counters(&mut self) {
        if !self.setup.is_as_dqlite() {
            self.channel.forget_counters();
        }
    }

    fn answer_locally(&mut self, sql: &Text<'_>, params: ParamsRef<'_>) -> bool {
        self.local.is_some() && self.send_ahead(sql, params, None).is_some()
    }

    fn has_read_locally(&mut self) -> bool {
        (self.local.as_mut()).is_some_and(|local| std::mem::take(&mut local.has_read))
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

    fn queues_writers(&mut self) -> bool {
        self.channel.is_native()
    }

    fn end_waits_at(&mut self, end: Deadline, is_for_call: bool) {
        self.end_of_waits = end;
        self.end_of_later_waits = if is_for_call { end } else { Deadline::NONE };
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
        Ok(!self.channel.is_native() && self.may_end_transaction(sql, call)?)
    }

    fn skipping(&mut self) -> Skipping {
        match self.channel.skips_after_failures {
            true => Skipping::Always,
            false => Skipping::Never,
        }
    }

    fn take_rollback(&mut self) -> bool {
        self.take_aborted()
    }

    fn reports_transaction(&mut self, call: &Call<'_>) -> Result<Option<bool>> {
        self.await_stopped(call)?;
        let is_open = self.channel.in_transaction();
        if is_open == Some(false) {
            self.lose_transaction();
        }
        Ok(is_open)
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
        self.begin_call(call)?;
        self.record(sql, params, recording, call)
    }

    fn exec_together(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together> {
        self.begin_call(call)?;
        self.share_commit(writes, recording, call)
    }
}
