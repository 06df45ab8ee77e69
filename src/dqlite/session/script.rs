//! Running a text of several statements.
//!
//! The server does not say which of them has failed. One that has met the write lock must be known, so that it can wait for
//! the lock as it would by itself. So a first statement that needs the lock has a request of its own. From 1.18.2 on, the later
//! statements of a request wait for the lock on the server (`leader_exec` in `src/leader.c`).
//!
//! A native node gets a text that is one transaction in one request, so that its lock waits for no round trip. Whichever
//! statement has met the lock, nothing is applied.

use std::borrow::Cow;
use std::time::Duration;

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::{Kind, SAFE_STATEMENTS, is_conditional};
use crate::dqlite::session::statements::{Statement, check_no_returning, shares};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::backoff::Backoff;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{ExecResult, Session};
use crate::sql::{self, Dialect, Effect, Facts, Keyword, Text, Work};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

pub(super) const SOME_APPLIED: &str = "one of several statements failed, and those before it were applied unless their transaction is rolled back";

/// Does nothing, in a transaction or outside of one, and makes the statement behind it a later one.
const LEAD: &str = "SAVEPOINT quorate_lead;RELEASE quorate_lead;";

/// The pauses of a later statement that has met the lock. They stay short, since it has no place among the pool's writers.
const LOCK_PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(4));

/// SQLite's code for a statement that has met another connection's lock, and has not begun.
const SQLITE_BUSY: i32 = 5;

const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

/// Returns the error of a part of a text that is not its first.
fn of_later(error: Error) -> Error {
    match error.message().contains(SOME_APPLIED) {
        true => error,
        false => error.with_outcome(Outcome::Unknown).context(SOME_APPLIED),
    }
}

fn has_dml(sql: &str) -> bool {
    sql::statements(sql, Dialect::Sqlite).any(|one| sql::shape(one, Dialect::Sqlite).verb.is_dml())
}

/// Returns the result of a text once its next part has run. As in SQLite, its count is that of its last INSERT, UPDATE or DELETE.
fn joined(before: ExecResult, part: &str, mut result: ExecResult) -> ExecResult {
    if !has_dml(part) {
        result.rows_affected = before.rows_affected;
    }
    let inserts = |one| {
        matches!(
            sql::shape(one, Dialect::Sqlite).verb,
            Keyword::Insert | Keyword::Replace
        )
    };
    // A response with rows has no row id.
    if result.last_insert_id == 0 && !sql::statements(part, Dialect::Sqlite).any(inserts) {
        result.last_insert_id = before.last_insert_id;
    }
    result
}

/// Reports whether a statement was not applied for a reason that is not its own.
pub(super) fn was_turned_away(error: &Error) -> bool {
    use ErrorKind::{Busy, Cancelled, NotLeader};
    error.outcome() == Outcome::Rejected && matches!(error.kind(), Busy | NotLeader | Cancelled)
}

/// Reports whether a statement does the same within a text as by itself, unless it is rewritten.
fn fits_into_text(sql: &str) -> bool {
    Facts::of(sql, Dialect::Sqlite).work == Work::Rows { returning: false }
}

/// Reports whether a statement may be refused for the write lock.
fn needs_lock(sql: &str) -> bool {
    let facts = Facts::of(sql, Dialect::Sqlite);
    let writes = matches!(
        facts.work,
        Work::Rows { .. } | Work::Write | Work::Session | Work::Other
    );
    facts.locks || writes && facts.verb != Keyword::Pragma && !facts.has_rows()
}

/// Reports whether a text has only definitions with `IF [NOT] EXISTS`, in a transaction that does not begin with the lock.
fn may_have_nothing_to_do(sql: &str) -> bool {
    sql::statements(sql, Dialect::Sqlite).all(|one| {
        let facts = Facts::of(one, Dialect::Sqlite);
        match facts.effect {
            Effect::None => is_conditional(one, &facts),
            _ => !facts.locks,
        }
    })
}

impl DqliteSession {
    /// Reports whether a text is one transaction, from its BEGIN on in one request.
    pub(super) fn is_sent_whole(&self, kind: Kind) -> bool {
        kind.is_transaction && self.channel.is_native() && !self.transaction.is_open()
    }

    /// Runs several statements without parameters, in one request or two.
    pub(super) fn exec_script(
        &mut self,
        script: &Statement<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.check_script(&script.sql)?;
        let mut result = self.send_split(script, call)?;
        if !has_dml(&script.sql) {
            // The server's count is that of the connection's last write, which may be another caller's.
            result.rows_affected = 0;
        }
        Ok(result)
    }

    fn check_script(&self, sql: &str) -> Result<()> {
        match self.channel.is_native() {
            true => Ok(()),
            false => check_no_returning(sql),
        }
    }

    fn send_split(&mut self, script: &Statement<'_>, call: &Call<'_>) -> Result<ExecResult> {
        let kind = script.kind;
        // The node cannot know that no write follows, for whose sake it would have the first definition wait.
        if kind.facts.defines && self.is_sent_whole(kind) && may_have_nothing_to_do(&script.sql) {
            let mut trial = Statement::plain(&*script.sql, kind);
            trial.kind.is_trial = true;
            match self.send_script(&trial, "", call) {
                Err(error) if error.kind() == ErrorKind::Busy && was_turned_away(&error) => {}
                done => return done,
            }
        }
        let has_lock = self.transaction.is_open()
            && (self.transaction.holds_lock() || self.transaction.has_written());
        let first = sql::first_statement(&script.sql, Dialect::Sqlite)
            .filter(|_| !has_lock && !self.is_sent_whole(script.kind));
        let Some((first, Some(rest))) = first.filter(|(first, _)| needs_lock(first)) else {
            return self.send_script(script, "", call);
        };
        self.exec(&Text::new(first), NO_PARAMS, call)?;
        let mut run = || {
            let lead = if !self.channel.is_native() && self.is_since_1_18_2(call)? {
                LEAD
            } else {
                ""
            };
            // Once it has run, the effect is that of the whole text.
            self.send_script(&Statement::plain(rest, script.kind), lead, call)
        };
        run().map_err(of_later)
    }

    fn send_script(
        &mut self,
        script: &Statement<'_>,
        lead: &str,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let kind = script.kind;
        let may_commit = self.may_autocommit() || kind.facts.effect != Effect::None;
        let text = match may_commit && self.wraps_writes(call)? {
            true => self.with_savepoints(&script.sql)?,
            false => Cow::Borrowed(&*script.sql),
        };
        let has_savepoints = matches!(text, Cow::Owned(_));
        let facts = if has_savepoints {
            kind.facts.trimmed()
        } else {
            kind.facts
        };
        let script = Statement::plain([lead, &text].concat(), Kind { facts, ..kind });
        self.exec_statement(&script, NO_PARAMS, call)
            .inspect_err(|error| {
                if has_savepoints {
                    self.end_script(error, call);
                }
            })
    }

    /// Runs several statements one after the other, each with its share of the parameters.
    pub(super) fn exec_each(
        &mut self,
        script: &Statement<'_>,
        params: ParamsRef<'_>,
        is_numbered: bool,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let shares = shares(&script.sql, params, is_numbered)?;
        if let [(begin, _), writes @ .., _] = &shares[..]
            && self.is_sent_whole(script.kind)
            && script.kind.hazard.is_none()
            && !self.setup.has_attached()
            && !self.rewrites(params)
            && !self.may_misfit(params)
            && writes.iter().all(|(sql, _)| fits_into_text(sql))
        {
            let values: Vec<_> = writes
                .iter()
                .flat_map(|(_, share)| share)
                .copied()
                .collect();
            return self.exec_whole(script, begin, &values, call);
        }
        let mut result = ExecResult::default();
        for (index, (one, share)) in shares.into_iter().enumerate() {
            let own = self.exec_part(index, one, ParamsRef::Positional(&share), call)?;
            result = joined(result, one, own);
        }
        Ok(result)
    }

    /// Runs a transaction of writes in one request. The node gives each statement as many of the values as it takes.
    ///
    /// It ends as if the statements had run one by one: committed, or in the transaction of `begin`.
    fn exec_whole(
        &mut self,
        script: &Statement<'_>,
        begin: &str,
        values: &[ValueRef<'_>],
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let begin = Kind::of(begin, Facts::of(begin, Dialect::Sqlite))?;
        let mut whole = Statement::plain(&*script.sql, script.kind);
        whole.parameters = values.len();
        // An error rolls back a text that has an effect on the transaction.
        whole.kind.facts.effect = Effect::None;
        // Its first write waits for `busy_timeout`, also after a plain BEGIN.
        whole.kind.facts.locks = true;
        let done = self.exec_statement(&whole, ParamsRef::Positional(values), call);
        if self.channel.in_transaction() == Some(true)
            && !self.is_broken()
            && !self.stop.is_abandoned()
            && !done.as_ref().is_err_and(was_turned_away)
        {
            self.apply(begin);
            self.transaction.note_snapshot(true);
        }
        done.map(|result| joined(ExecResult::default(), &script.sql, result))
    }

    /// Runs a text of many statements without parameters, [`SAFE_STATEMENTS`] at a time.
    pub(super) fn exec_in_parts(&mut self, sql: &str, call: &Call<'_>) -> Result<ExecResult> {
        self.check_script(sql)?;
        let statements: Vec<_> = sql::statements(sql, Dialect::Sqlite).collect();
        let mut result = ExecResult::default();
        for (index, part) in statements.chunks(SAFE_STATEMENTS).enumerate() {
            let part = part.join(";");
            result = joined(
                result,
                &part,
                self.exec_part(index, &part, NO_PARAMS, call)?,
            );
        }
        Ok(result)
    }

    /// The pool repeats a text whose first part has met the lock. A later part has to wait here, unless it has in the node.
    fn exec_part(
        &mut self,
        index: usize,
        sql: &str,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        if index > 0 {
            // That was for the first part. This one cannot be repeated, so it has the whole `busy_timeout`.
            self.end_of_waits = self.end_of_later_waits;
        }
        let mut backoff = Backoff::new(LOCK_PAUSE.0, LOCK_PAUSE.1);
        let waiting = call.at_most(Deadline::after(self.setup.busy_timeout()));
        loop {
            let error = match self.exec(&Text::new(sql), params, call) {
                Err(error) if index > 0 => error,
                done => return done,
            };
            let may_wait = (error.kind(), error.outcome(), error.code())
                == (ErrorKind::Busy, Outcome::Rejected, Some(SQLITE_BUSY))
                && !self.is_broken()
                && !self.channel.is_native()
                && (!self.transaction.is_open() || self.transaction.is_blank());
            if !may_wait || backoff.pause(&waiting).is_err() {
                return Err(of_later(error));
            }
        }
    }
}
