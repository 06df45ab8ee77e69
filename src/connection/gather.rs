//! Writes the rows of one round trip to Picodata: each master gets its own rows, in statements of many, and all masters
//! work at the same time.
//!
//! An instance runs a statement itself only if all its rows are there, and then in one transaction. So the error of a
//! master proves that none of the rows was written (`postgres/outcome`), and they can be sent again one by one to find
//! the row that is at fault. From 26.2 on the statement is confined to one replicaset, so the same holds for an instance that
//! passes it on, as a replica does, or a master that has just been replaced. Before that, such rows are unknown.
//!
//! A master has one statement at a time, so that the rows of a key are written in their order whatever fails.

use std::collections::VecDeque;

use crate::connection::Connection;
use crate::connection::drain::CLEAN_UP_GRACE;
use crate::connection::trip::Trip;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::logging::LogLevel;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::{GatheredInserts, InsertPlan, MasterRows};
use crate::pool::inner::PoolInner;
use crate::pool::node_pool::Lease;
use crate::sql::{Keyword, Text};
use crate::value::Value;
use crate::value::params::BatchItem;

/// Fewer rows are sent one by one, which needs no round trip to plan them.
const FEWEST_ROWS: usize = 16;
/// The most rows, parameters and bytes of values in a statement, unless a single row has more. An instance serves no
/// other client while it works on a statement.
const MAX_ROWS: usize = 256;
const MAX_PARAMETERS: usize = 4096;
const MAX_BYTES: usize = 1 << 20;

const BY_OPTION: &str =
    "the pool has sharding=off, topology=off, exactly_once=on or consistency=linearizable";
const OTHER_FORM: &str =
    "the statement is not INSERT INTO … VALUES with one row, or has a subquery or DO UPDATE";
const NO_MASTER: &str = "a master has failed, has no free connection, or is excluded by role or tier; before 26.2, the user also \
                         needs GRANT READ ON TABLE _pico_replicaset";

/// Logs why rows are not gathered, once for each reason.
fn explain_single_rows(pool: &PoolInner, reason: &'static str) {
    let is_new = pool.explained.lock().insert(reason);
    if is_new {
        let level = if reason == BY_OPTION {
            LogLevel::Info
        } else {
            LogLevel::Warn
        };
        (pool.config.logger).write(
            level,
            format_args!("many rows are sent one by one, which is slow: {reason}"),
        );
    }
}

impl Connection {
    /// Writes the rows of a batch that can be gathered, and records their results. Returns the rows that remain to be
    /// sent one by one, or `None` if it has sent nothing and all remain. `is_first` says that no rows of the same call
    /// were sent before.
    ///
    /// # Errors
    ///
    /// Nothing was sent.
    pub(super) fn gather(
        &mut self,
        rows: &[BatchItem],
        is_first: bool,
        trip: &mut Trip,
    ) -> Result<Option<Remaining>> {
        let has_one_text = rows.is_sorted_by(|one, next| one.sql == next.sql);
        if rows.len() < FEWEST_ROWS || !has_one_text {
            return Ok(None);
        }
        // One deadline for all steps, which the rows that remain inherit.
        let (deadline, _) = self.begin_run()?;
        self.next_call = Some(deadline);
        let planned = self.plan(rows, is_first)?;
        self.next_call = Some(deadline);
        let Some((plan, parts)) = planned else {
            return Ok(None);
        };
        let (_running, call) = self.cancel.enter(deadline);
        let pool = &self.session.pool;
        let mut own = self.session.lease.as_mut();
        let mut remaining = Remaining::default();
        // The connection's own lease may be the only one that the pool has for its instance.
        let is_own = |part: &MasterRows, own: &Lease| part.master.as_ref() == Some(own.endpoint());
        let leases = parts.iter().map(|part| match &own {
            Some(own) if is_own(part, own) => None,
            _ => pool.lease_if_free(part.master.as_ref()?, &call),
        });
        let mut leases: Vec<_> = leases.collect();
        let mut busy = VecDeque::new();
        for (part, lease) in parts.iter().zip(&mut leases) {
            match own.take_if(|own| is_own(part, own)).or(lease.as_mut()) {
                Some(lease) => busy.push_back(Master {
                    lease,
                    rows: &part.rows,
                    sent: 0,
                }),
                None => {
                    explain_single_rows(pool, NO_MASTER);
                    remaining.add(&part.rows, false);
                }
            }
        }
        let mut writing = Writing {
            pool,
            plan: &plan,
            call,
            grace: None,
            trip,
            remaining,
        };
        busy.retain_mut(|master| writing.start(master));
        while let Some(mut master) = busy.pop_front() {
            if writing.finish(&mut master) && writing.start(&mut master) {
                busy.push_back(master);
            }
        }
        let mut remaining = writing.remaining;
        remaining.rows.sort_unstable();
        // The rows before a failed one are written. Those after it might wait for the same lost instance.
        remaining
            .rows
            .retain(|row| trip.failed_row().is_none_or(|failed| *row < failed));
        if remaining.rows.is_empty() {
            self.next_call = None;
        }
        Ok(Some(remaining))
    }

    /// Checks all rows, and finds their masters. Returns `None` if they are to be sent one by one, which also reports
    /// what is wrong with the statement or a row.
    fn plan(
        &mut self,
        rows: &[BatchItem],
        is_first: bool,
    ) -> Result<Option<(InsertPlan, Vec<MasterRows>)>> {
        let pool = std::sync::Arc::clone(&self.session.pool);
        let (Some(instances), Some(first)) = (pool.backend.instances(), rows.first()) else {
            return Ok(None);
        };
        // Nobody expects other statements to be gathered.
        if pool.backend.texts().facts(&Text::new(&first.sql)).verb != Keyword::Insert {
            return Ok(None);
        }
        let own = &pool.config.postgres;
        if !own.sharding || !own.topology || pool.config.has_receipts() {
            explain_single_rows(&pool, BY_OPTION);
            return Ok(None);
        }
        let planned = self.run(&Text::none(), |session, call| {
            let inserts = session.gathered_inserts();
            let planned = inserts.map(|inserts| inserts.plan_insert(rows, is_first, call));
            let mut plan = match planned {
                Some(Ok(Some(plan))) => plan,
                Some(Err(error)) if session.is_broken() => return Err(error),
                Some(Ok(None)) => {
                    explain_single_rows(&pool, OTHER_FORM);
                    return Ok(None);
                }
                _ => return Ok(None),
            };
            let refresh = || pool.signal.wake();
            let parts = instances.masters_of((&first.sql, &mut plan), &refresh, session, call);
            let parts = parts.map_err(|error| error.with_outcome(Outcome::NotSent))?;
            let parts = parts.inspect_err(|reason| explain_single_rows(&pool, reason));
            Ok(parts.ok().map(|parts| (plan, parts)))
        });
        planned.map_err(|error| error.with_outcome(Outcome::NotSent))
    }
}

/// The rows that were not written, and are to be sent one by one.
#[derive(Default)]
pub(super) struct Remaining {
    /// Their indexes.
    rows: Vec<usize>,
    /// The first of them for each master that may be lost. Another instance would wait for it.
    trials: Vec<usize>,
}

impl Remaining {
    fn add(&mut self, rows: &[usize], has_responded: bool) {
        self.rows.extend(rows);
        self.trials.extend(rows.first().filter(|_| !has_responded));
    }

    /// Returns the indexes in ascending order, in batches. Each row of a master that may be lost is sent only after
    /// its first one has a result, so that they do not all become unknown.
    pub(super) fn batches(&self) -> impl Iterator<Item = &[usize]> {
        self.rows.split_inclusive(|row| self.trials.contains(row))
    }
}

/// A master that is being written to.
struct Master<'m> {
    lease: &'m mut Lease,
    /// The indexes of its rows that have no result yet, and how many of them are in the statement that was sent.
    rows: &'m [usize],
    sent: usize,
}

impl Master<'_> {
    fn inserts(&mut self) -> Result<&mut dyn GatheredInserts> {
        let inserts = self.lease.session()?.gathered_inserts();
        inserts.ok_or_else(|| Error::new(ErrorKind::Unsupported, "the server is not picodata"))
    }
}

/// What the masters of one round trip share.
struct Writing<'w> {
    pool: &'w PoolInner,
    plan: &'w InsertPlan,
    call: Call<'w>,
    /// Until when responses are read after the call has ended.
    grace: Option<Deadline>,
    trip: &'w mut Trip,
    remaining: Remaining,
}

impl Writing<'_> {
    /// Sends a master its next statement. Returns false if none was sent.
    fn start(&mut self, master: &mut Master<'_>) -> bool {
        let Some(rows) = next_statement(self.plan, master.rows) else {
            return false;
        };
        master.sent = rows.len();
        if self.call.check().is_err() {
            self.remaining.add(master.rows, false);
            return false;
        }
        let inserts = master.inserts();
        let started = inserts.and_then(|inserts| inserts.start_insert(self.plan, rows, &self.call));
        let failed = started
            .err()
            .map(|error| error.with_outcome(Outcome::NotSent));
        failed.map(|error| self.failed(master, error)).is_none()
    }

    /// Waits for the result of a master's statement. Returns whether its rows were written.
    fn finish(&mut self, master: &mut Master<'_>) -> bool {
        // If one master has used up the time, the responses of the others have arrived meanwhile.
        let ended = self.call.check().err();
        let call = match ended {
            None => self.call,
            Some(_) => Call::until(
                *self
                    .grace
                    .get_or_insert_with(|| Deadline::after(CLEAN_UP_GRACE)),
            ),
        };
        let inserts = master.inserts();
        match inserts.and_then(|inserts| inserts.finish_insert(&call)) {
            Ok(result) => {
                let (written, rest) = master.rows.split_at(master.sent);
                self.trip.written(written, result.rows_affected);
                master.rows = rest;
                true
            }
            Err(error) => {
                let error = match ended {
                    Some(end) if error.kind() == ErrorKind::Timeout => {
                        end.with_outcome(error.outcome())
                    }
                    _ => error,
                };
                self.failed(master, error);
                false
            }
        }
    }

    /// Ends the writing to a master whose statement has failed.
    #[cold]
    fn failed(&mut self, master: &Master<'_>, error: Error) {
        let error = error.with_node(master.lease.node());
        self.pool.report(master.lease.endpoint(), &error);
        if error.outcome() == Outcome::Unknown {
            // Its later rows are not sent: they could overtake these.
            return self.trip.failed(&master.rows[..master.sent], error);
        }
        let (logger, count) = (&self.pool.config.logger, master.rows.len());
        logger.debug(format_args!(
            "{}; sending {count} rows one by one",
            logger.shown(&error)
        ));
        (self.remaining).add(master.rows, error.outcome() == Outcome::Rejected);
    }
}

/// Returns the first of the rows, which are to be one statement; `None` if there are none.
fn next_statement<'r>(plan: &InsertPlan, rows: &'r [usize]) -> Option<&'r [usize]> {
    let most = MAX_ROWS.min(MAX_PARAMETERS / plan.insert.width);
    let mut bytes = 0;
    let fitting = rows.iter().take(most).take_while(|row| {
        let values = plan.rows.get(**row).into_iter().flatten();
        bytes += values.map(size).sum::<usize>();
        bytes <= MAX_BYTES
    });
    rows.get(..rounded(fitting.count().max(1)))
}

fn size(value: &Value) -> usize {
    match value {
        Value::Text(text) | Value::Json(text) | Value::Decimal(text) => text.len(),
        Value::Blob(bytes) => bytes.len(),
        _ => size_of::<u64>(),
    }
}

/// Rounds a number of rows down to four significant bits, so that up to 256 rows take two statements at most. An
/// instance plans the text for each number anew, and keeps few plans.
fn rounded(rows: usize) -> usize {
    let dropped = rows.ilog2().saturating_sub(3);
    rows >> dropped << dropped
}
