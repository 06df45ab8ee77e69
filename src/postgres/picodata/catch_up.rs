//! Has a session wait until its instance has applied what the pool has written to global tables; see `own_writes`.
//!
//! From 26.2 on, an instance tells the index that it has applied, without asking any other. If the index of a write is not
//! known, SET serves as a barrier: the instance gets the leader's index and waits for it, before it finds that there is
//! nothing to do (`reenterable_schema_change_request` in `sql.rs`). That needs a leader, and leaves a line in the server's log.
//!
//! A write with an unknown outcome gets a barrier too, so that a reader finds it if raft has committed it. But queries need no
//! leader, and its loss is a common cause of that outcome. So if that barrier fails, the pool waits for the write no longer.
//!
//! A restore from a backup takes the log back, and ends all sessions. So a session that stays below an index which is older than itself
//! takes a barrier too. If it is still below after that, the index is lost, and the pool forgets it.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::postgres::kind::Kind;
use crate::postgres::picodata::outcome::is_not_planned;
use crate::postgres::picodata::own_writes::{GlobalWrite, Masters, Unplaced, Writes};
use crate::postgres::session::PostgresSession;
use crate::sql::{Keyword, Text, is_call, may_name_several_tables, written_table};

const APPLIED: &str =
    "SELECT pico_instance_health_status(pico_instance_uuid())['raft']['appliedIndex']::int";
pub(crate) const BARRIER: &str = "SET quorate_catch_up = 1";
/// The first and the longest pause before the instance is asked again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// How long an instance gets to catch up before the call goes to another one, and to tell its index after a write.
const PATIENCE: Duration = Duration::from_secs(1);

impl PostgresSession {
    /// Reports whether a text has to [wait](Self::await_own_writes) before it is sent. Never blocks.
    #[inline]
    pub(crate) fn misses_own_writes(&self, sql: &Text<'_>) -> bool {
        self.options.own_writes.count() > 0
            && self.to_be_seen(sql).is_some_and(|(writes, on_masters)| {
                !self.applied.includes(writes)
                    || self.applied.number < writes.in_doubt
                    || on_masters && self.masters_without(writes).is_some()
            })
    }

    /// Returns the writes that a text may read, and whether it may do so on the masters.
    fn to_be_seen(&self, sql: &Text<'_>) -> Option<(Writes, bool)> {
        let is_call = is_call(sql);
        let writes = (self.options.own_writes).seen_by((!is_call).then_some(sql.as_str()));
        if writes == Writes::default() || sql.is_own() {
            return None;
        }
        let on_masters = is_call || may_name_several_tables(sql);
        let reads = match self.facts_of(sql).verb {
            Keyword::Select | Keyword::Values | Keyword::Update | Keyword::Delete | Keyword::Do => {
                true
            }
            // The leader of raft compares the keys of new rows with its log.
            Keyword::Insert => on_masters,
            _ => is_call,
        };
        reads.then_some((writes, on_masters))
    }

    /// Waits until a text would see all that the pool has written. Nothing of the text is sent.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Connect`] if the instance stays behind. The session is given up then, so that the call goes on elsewhere.
    #[cold]
    pub(crate) fn await_own_writes(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<()> {
        let patience = call.deadline.half().min(Deadline::after(PATIENCE));
        if (self.to_be_seen(sql)).is_some_and(|(writes, _)| self.applied.number < writes.in_doubt) {
            self.try_barrier(patience, call)?;
        }
        let (writes, on_masters) = self.to_be_seen(sql).unwrap_or_default();
        if self.channel.is_broken || !self.catch_up(writes, patience, call)? {
            self.give_up();
            return Err(Error::new(
                ErrorKind::Connect,
                "the instance has not applied a write of this pool to a global table; check that it can reach the raft leader",
            ));
        }
        let own = &self.options.own_writes;
        match self.masters_without(writes).filter(|_| on_masters) {
            Some(masters) => masters.catch_up(own.seen_by(None), call),
            None => Ok(()),
        }
    }

    /// Returns the masters, unless they are known to have these writes.
    fn masters_without(&self, writes: Writes) -> Option<Arc<dyn Masters>> {
        let masters = self.options.own_writes.masters.get()?.upgrade();
        masters.filter(|masters| !masters.have(writes))
    }

    /// Waits until the instance has applied these writes. Returns false if it has not at the end of `patience`.
    pub(crate) fn catch_up(
        &mut self,
        writes: Writes,
        patience: Deadline,
        call: &Call<'_>,
    ) -> Result<bool> {
        let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
        let mut doubt = patience.half();
        while !self.applied.includes(writes) {
            self.drain(call)?;
            let index = match writes.unplaced {
                Unplaced::None => self.read_index(call)?,
                _ => None,
            };
            match index {
                None => self.take_barrier(call)?,
                Some(index) if index >= writes.index => {}
                Some(_) if patience.has_passed() => return Ok(false),
                Some(index) if index < self.applied.inherited && doubt.has_passed() => {
                    doubt = Deadline::NONE;
                    if let Err(error) = self.take_barrier(&call.at_most(patience)) {
                        call.check()?;
                        (self.options.logger)
                            .debug(format_args!("reading the raft leader's index: {error}"));
                        if self.channel.is_broken {
                            return Ok(false);
                        }
                    }
                }
                Some(_) => backoff.pause(call)?,
            }
        }
        Ok(true)
    }

    /// Waits until the instance has applied all writes that were acknowledged so far.
    fn take_barrier(&mut self, call: &Call<'_>) -> Result<()> {
        let number = self.options.own_writes.count();
        self.run_internal(BARRIER, call)?;
        self.applied.number = number;
        if let Some(index) = self.read_index(call)? {
            (self.options.own_writes).place(index, |writes| writes.number <= number);
            self.options.own_writes.end_doubts(number, Some(index));
            self.options.own_writes.rewind(&self.applied);
        }
        Ok(())
    }

    /// Takes the barrier for writes whose outcome is unknown. If `patience` ends first, the session is given up.
    fn try_barrier(&mut self, patience: Deadline, call: &Call<'_>) -> Result<()> {
        let number = self.options.own_writes.count();
        self.drain(call)?;
        if let Err(error) = self.take_barrier(&call.at_most(patience)) {
            call.check()?;
            (self.options.logger).debug(format_args!(
                "waiting for a write to a global table whose outcome is unknown: {error}"
            ));
            self.options.own_writes.end_doubts(number, None);
        }
        Ok(())
    }

    /// Records a statement that has failed.
    pub(crate) fn note_failure(&self, sql: &str, kind: &Kind, error: &Error) {
        if kind.global_write != GlobalWrite::No && error.outcome() == Outcome::Unknown {
            (self.options.own_writes).add_in_doubt(&written_table(sql).unwrap_or_default());
        }
    }

    /// Records a statement that has succeeded with this count in its tag. The index is read unless more results follow.
    #[inline]
    pub(crate) fn note_success(&mut self, sql: &str, kind: &Kind, count: u64, call: &Call<'_>) {
        if kind.global_write != GlobalWrite::No || self.applied.has_unplaced {
            self.note_write(sql, kind, count, call);
        }
    }

    #[cold]
    fn note_write(&mut self, sql: &str, kind: &Kind, count: u64, call: &Call<'_>) {
        let has_written = kind.global_write != GlobalWrite::No && (count > 0 || is_call(sql));
        let mut index = None;
        if (has_written || self.applied.has_unplaced)
            && self.batch.is_empty()
            && self.channel.is_at_rest()
        {
            // The write has succeeded whatever becomes of this. Without its index, a reader takes the barrier.
            match self.read_index(&call.at_most(Deadline::after(PATIENCE))) {
                Ok(read) => index = read,
                Err(error) => (self.options.logger).debug(format_args!(
                    "reading the raft index after a write: {error}"
                )),
            }
            self.applied.has_unplaced = false;
        }
        let (own, applied) = (&self.options.own_writes, &mut self.applied);
        if let Some(index) = index {
            own.place(index, |writes| {
                writes.unplaced == Unplaced::Of(applied.writer)
            });
        }
        // On an old server, a barrier after each such statement would mostly be in vain.
        if has_written && !(applied.is_old && kind.global_write == GlobalWrite::Perhaps) {
            own.add(
                &written_table(sql).unwrap_or_default(),
                index,
                &mut applied.writer,
            );
            applied.has_unplaced = index.is_none() && !applied.is_old;
        }
    }

    /// Returns the index that the instance has applied, or `None` if it tells none. The last command tag stays.
    fn read_index(&mut self, call: &Call<'_>) -> Result<Option<u64>> {
        if self.applied.is_old {
            return Ok(None);
        }
        let tag = std::mem::take(&mut self.channel.command_tag);
        let read = self.ask_value(APPLIED, call);
        self.channel.command_tag = tag;
        let index = match read {
            Err(failure) if !failure.is_answer() => {
                return Err(failure.error.with_outcome(Outcome::NotSent));
            }
            // The next question may succeed.
            Err(failure) if !is_not_planned(&failure.error) => return Ok(None),
            read => read.ok().flatten().and_then(|digits| digits.parse().ok()),
        };
        self.applied.is_old = index.is_none();
        self.applied.index = index.unwrap_or(0);
        Ok(index)
    }
}
