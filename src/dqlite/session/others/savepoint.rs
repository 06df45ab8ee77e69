//! The savepoint around a write outside of a transaction, for dqlite 1.18.2 and later.
//!
//! SQLite commits the earlier changes of a statement that ends with FAIL. These versions do not replicate what a failed
//! statement has committed (`EXEC_RUNNING` in `src/leader.c`): the database stays locked, or the node aborts. A trigger
//! or a constraint can have FAIL, and another connection can add one at any time, so every such write is sent between
//! SAVEPOINT and RELEASE. The RELEASE, which succeeds, then commits.
//!
//! A savepoint is used instead of BEGIN because it also does no harm if a transaction is open. Statements are joined in
//! one text only after one that takes the write lock: each later statement of a text waits for that lock without a time
//! limit, even if it does not need it (`leader_exec` in `src/leader.c`).

use std::borrow::Cow;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{Doubt, SQLITE_AUTH, SQLITE_ERROR, correct_tail_error};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::others::savepoint_state::{Release, Savepoint, SchemaTraits};
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::sql::{self, Dialect, Effect, Facts};

const SAVEPOINT: &str = "SAVEPOINT quorate_write";
const RELEASE: &str = "RELEASE quorate_write";
const ROLLBACK_TO: &str = "ROLLBACK TO quorate_write";
/// A statement that the versions which need the savepoint refuse to prepare, and no earlier one does. It is never run.
/// The fault itself cannot be tried without harm.
const REFUSED_SINCE_1_18_2: &str = "ATTACH 'quorate' AS quorate";

/// The memory that is kept for the text of the next write.
const KEPT_BYTES: usize = 4096;

/// The definitions that [`SchemaTraits`] depend on.
const TRAITS: &str = "SELECT sql FROM (SELECT sql FROM sqlite_master UNION ALL SELECT sql FROM sqlite_temp_master) \
                                 WHERE sql LIKE 'CREATE VIRTUAL %' OR sql LIKE '%fail%'";

fn request(sql: &str) -> Request<'_> {
    Request::ExecSql {
        db: u64::from(DB),
        sql,
        params: &[],
    }
}

impl DqliteSession {
    /// Asks the server whether it is 1.18.2 or later, and so needs the savepoint.
    #[cold]
    pub(in crate::dqlite::session) fn ask_for_savepoints(
        &mut self,
        call: &Call<'_>,
    ) -> Result<bool> {
        self.assert_other();
        if !self.is_since_1_15(call)? {
            return Ok(false);
        }
        let probe = Request::Prepare {
            db: u64::from(DB),
            sql: REFUSED_SINCE_1_18_2,
            schema: self.abilities.prepare_schema(),
        };
        self.converse(&probe, call).map_err(as_not_sent)?;
        let is_refused = match self.channel.response().map_err(as_not_sent)? {
            // The statement stays prepared until the connection ends.
            Response::StmtWithOffset { .. } => false,
            Response::Failure { code, .. } if code == SQLITE_AUTH as u64 => true,
            _ => return Err(as_not_sent(self.channel.unexpected("STMT"))),
        };
        self.abilities.note_needs_savepoints(is_refused);
        Ok(is_refused)
    }

    /// Returns the traits of the schema. Asks the server if a write was prepared or the schema changed since it last did.
    pub(in crate::dqlite::session) fn schema_traits(
        &mut self,
        call: &Call<'_>,
    ) -> Result<SchemaTraits> {
        if let Some(known) = self.savepoints.traits() {
            return Ok(known);
        }
        // A read would fix the snapshot of a deferred transaction, and its first write could fail for that reason.
        if self.transaction.is_open() {
            return Ok(SchemaTraits::UNKNOWN);
        }
        let mut traits = SchemaTraits::default();
        self.each_row(TRAITS, call, |row| {
            row.get(0).map(|definition| traits.add(definition))
        })
        .map_err(as_not_sent)?;
        self.savepoints.keep_traits(traits);
        Ok(traits)
    }

    /// Queues the request that runs `sql`, which has no `;` at its end, within the savepoint, and returns
    /// the position of its end.
    pub(in crate::dqlite::session) fn queue_within(
        &mut self,
        savepoint: Savepoint,
        sql: &str,
        statement: &Request<'_>,
    ) -> Result<u64> {
        self.assert_other();
        let start = self.channel.stream.queued();
        let mut queue = || {
            self.channel.queue(&request(SAVEPOINT))?;
            let end = match (savepoint.release(), statement) {
                (
                    Release::Joined | Release::JoinedOrUndone,
                    Request::Exec { params, .. } | Request::ExecSql { params, .. },
                ) => {
                    let joined = &mut self.joined;
                    joined.push_str(sql);
                    joined.push(';');
                    joined.push_str(RELEASE);
                    let queued = self.channel.queue(&Request::ExecSql {
                        db: u64::from(DB),
                        sql: joined,
                        params,
                    });
                    joined.clear();
                    joined.shrink_to(KEPT_BYTES);
                    queued?
                }
                _ => self.channel.queue(statement)?,
            };
            if savepoint.release() == Release::JoinedOrUndone {
                self.channel.queue(&request(ROLLBACK_TO))?;
                self.channel.queue(&request(RELEASE))?;
            }
            Ok(end)
        };
        let queued = queue();
        queued.inspect_err(|_| self.channel.unqueue(start))
    }

    /// Receives the answer to SAVEPOINT, which is the next one.
    pub(in crate::dqlite::session) fn receive_savepoint(&mut self, call: &Call<'_>) -> Result<()> {
        self.channel.stream.expect(ResponsePattern::Many);
        self.channel.receive(call)?;
        self.savepoints.note_answer(!self.channel.is_failure());
        Ok(())
    }

    /// Ends the savepoint of a write whose last response has just been received. If the write was committed, that
    /// response is the last one again. `sql` is `None` after rows of the write.
    ///
    /// # Errors
    ///
    /// The error of the write or of its commit, with its outcome.
    pub(in crate::dqlite::session) fn end_savepoint(
        &mut self,
        savepoint: Savepoint,
        sql: Option<&str>,
        call: &Call<'_>,
    ) -> Result<()> {
        if savepoint.release() == Release::Joined && !self.channel.is_failure() {
            self.savepoints.expect(None);
            return Ok(());
        }
        let response = self.channel.hold();
        let failure = (self.channel.is_failure())
            .then(|| correct_tail_error(self.channel.unexpected("RESULT"), true));
        self.savepoints.note_written(true);
        let ended = self.commit_or_undo(savepoint, sql, failure, call);
        self.savepoints.note_written(self.channel.is_broken());
        self.expect_steps();
        self.channel.restore(&response);
        ended
    }

    fn commit_or_undo(
        &mut self,
        savepoint: Savepoint,
        sql: Option<&str>,
        failure: Option<Error>,
        call: &Call<'_>,
    ) -> Result<()> {
        // Without the savepoint, the server has run the write as it runs any other.
        let is_set = savepoint.is_set();
        let is_pipelined = savepoint.release() == Release::JoinedOrUndone;
        let mut is_undone = false;
        if is_pipelined {
            self.channel.stream.expect(ResponsePattern::Many);
            is_undone = self.receive_result(call).is_ok();
            let released = self.receive_result(call);
            self.break_unless_ended(&released);
        }
        let is_open = is_set && !is_pipelined;
        let Some(error) = failure else {
            return match is_open {
                true => self.release(call),
                false => Ok(()),
            };
        };
        if is_undone {
            return Err(error);
        }
        if !is_set && !savepoint.awaits_answer() && error.code() == Some(SQLITE_ERROR) {
            // This may be the error of RELEASE, after the write.
            return Err(error.with_outcome(Outcome::Unknown));
        }
        // The rollback to an open savepoint does what a statement journal would.
        let doubt = Doubt::of(&error, !is_open)
            .filter(|doubt| !sql.is_some_and(|sql| self.has_undone(sql, &error, *doubt, call)));
        match doubt {
            // FAIL keeps the earlier changes, unless their commit fails too.
            Some(_)
                if is_open
                    && self
                        .release(call)
                        .is_err_and(|error| error.outcome() != Outcome::Unknown) =>
            {
                Err(error)
            }
            Some(doubt) => Err(doubt.unsettled(error)),
            None => {
                if is_open {
                    self.undo(call);
                }
                Err(error)
            }
        }
    }

    /// Releases the savepoint, or undoes it if that fails.
    fn release(&mut self, call: &Call<'_>) -> Result<()> {
        self.run_result(RELEASE, call)
            .inspect(|()| self.take_last_id())
            .inspect_err(|_| self.undo(call))
    }

    /// Rolls back to the savepoint and releases it, or breaks the connection, whose end does the same.
    fn undo(&mut self, call: &Call<'_>) {
        let undone = match self.transaction.is_open() {
            true => self.roll_back_and_release(call),
            // Releasing a savepoint after a rollback to it would write unchanged pages to the log.
            false => self.run_result("ROLLBACK", call),
        };
        self.break_unless_ended(&undone);
    }

    fn roll_back_and_release(&mut self, call: &Call<'_>) -> Result<()> {
        self.run_result(ROLLBACK_TO, call)?;
        self.run_result(RELEASE, call)
    }

    /// Breaks the connection unless the savepoint is gone: a rollback has succeeded, or has found none.
    fn break_unless_ended(&mut self, undone: &Result<()>) {
        if undone
            .as_ref()
            .is_err_and(|error| error.code() != Some(SQLITE_ERROR))
        {
            self.channel.set_broken();
        }
    }

    fn run_result(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
        self.channel.request(&request(sql), call)?;
        self.result()
    }

    fn receive_result(&mut self, call: &Call<'_>) -> Result<()> {
        self.channel.receive(call).map_err(|error| {
            self.channel.set_broken();
            error.with_outcome(Outcome::Unknown)
        })?;
        self.result()
    }

    fn result(&mut self) -> Result<()> {
        match self.channel.response()? {
            Response::Result { .. } => Ok(()),
            _ => Err(self.channel.unexpected("RESULT")),
        }
    }

    /// Returns a text of several statements in which each write outside of a transaction has the savepoint. The server
    /// stops at the first error, after which [`end_script`](Self::end_script) is needed.
    pub(in crate::dqlite::session) fn with_savepoints<'a>(
        &self,
        script: &'a str,
    ) -> Result<Cow<'a, str>> {
        self.assert_other();
        let mut autocommits = self.may_autocommit();
        let (mut text, mut has_savepoint) = (String::new(), false);
        for statement in sql::statements(script, Dialect::Sqlite) {
            let kind = Kind::of(statement, Facts::of(statement, Dialect::Sqlite))?;
            if !text.is_empty() {
                text.push(';');
            }
            if autocommits && kind.may_fail_partly() {
                text.extend([SAVEPOINT, ";", statement, ";", RELEASE]);
                has_savepoint = true;
            } else {
                text.push_str(statement);
            }
            match kind.facts.effect {
                Effect::Begin => autocommits = false,
                Effect::End => autocommits = true,
                _ => {}
            }
        }
        Ok(match has_savepoint {
            true => text.into(),
            false => script.into(),
        })
    }

    /// Ends the savepoint that a text of several statements may have left when it failed.
    pub(in crate::dqlite::session) fn end_script(&mut self, error: &Error, call: &Call<'_>) {
        let may_keep = matches!(Doubt::of(error, false), Some(Doubt::Fail(_)));
        if self.channel.is_broken() || may_keep && self.run_result(RELEASE, call).is_ok() {
            return;
        }
        let undone = self.roll_back_and_release(call);
        self.break_unless_ended(&undone);
    }
}
