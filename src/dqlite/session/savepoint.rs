//! The savepoint around a write outside of a transaction, for dqlite 1.18.2 and later.
//!
//! SQLite commits the earlier changes of a statement that ends with FAIL. These versions do not replicate what a failed
//! statement has committed (`EXEC_RUNNING` in `src/leader.c`): the database stays locked, or the node aborts. A trigger
//! or a constraint can have FAIL, and another connection can add one at any time, so every such write is sent between
//! SAVEPOINT and RELEASE, in one round trip. The RELEASE, which succeeds, then commits.
//!
//! A savepoint is used instead of BEGIN because it also does no harm if a transaction is open.

use std::borrow::Cow;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{Doubt, SQLITE_AUTH, SQLITE_ERROR, correct_tail_error};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::sql::{self, Dialect, Effect};

const SAVEPOINT: &str = "SAVEPOINT quorate_write";
const RELEASE: &str = "RELEASE quorate_write";
/// Releases the savepoint if the write has changed rows, and fails with [`NO_CHANGES`] otherwise. SQLite counts 0 rows
/// for a write that it means to undo, so the savepoint is then kept, with the write lock, until the driver has decided.
const RELEASE_IF_CHANGED: &str =
    "SELECT 1 WHERE abs(changes() - 9223372036854775807 - 1) < 0; RELEASE quorate_write";
const NO_CHANGES: &str = "integer overflow";
/// Fails without an effect if the savepoint was released.
const UNDO: &str = "ROLLBACK TO quorate_write; RELEASE quorate_write";
/// A statement that the versions which need the savepoint refuse to prepare, and no earlier one does. It is never run.
/// The fault itself cannot be tried without harm.
const REFUSED_SINCE_1_18_2: &str = "ATTACH 'quorate' AS quorate";

/// The requests that surround a write, while their answers are outstanding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Savepoint {
    pub(super) has_rows: bool,
    /// Whether the statement is one of a batch, whose next one does not wait for a decision of the driver.
    in_batch: bool,
    /// Whether SAVEPOINT has succeeded, once it is answered.
    is_set: Option<bool>,
}

impl Savepoint {
    pub(super) fn new(kind: Kind, in_batch: bool) -> Self {
        Savepoint {
            has_rows: kind.rows,
            in_batch,
            is_set: None,
        }
    }
}

fn request(sql: &str) -> Request<'_> {
    Request::ExecSql {
        db: u64::from(DB),
        sql,
        params: &[],
    }
}

/// Reports whether the error of [`RELEASE_IF_CHANGED`] means that the savepoint is kept.
fn is_kept(error: &Error) -> bool {
    error.code() == Some(SQLITE_ERROR) && error.message() == NO_CHANGES
}

impl DqliteSession {
    /// Reports whether the server may commit the next statement by itself. The end of a transaction that a savepoint
    /// has opened is not always noticed.
    pub(super) fn may_autocommit(&self) -> bool {
        !self.transaction.is_open || self.transaction.by_savepoint
    }

    /// Returns whether the server needs the savepoint, if that is known.
    pub(super) fn known_to_need_savepoints(&self) -> Option<bool> {
        match self.since_1_15 {
            Some(false) => Some(false),
            _ => self.since_1_18_2,
        }
    }

    /// Reports whether the server is 1.18.2 or later, and so needs the savepoint. Asks it if that is not known yet.
    pub(super) fn needs_savepoints(&mut self, call: &Call<'_>) -> Result<bool> {
        self.is_since_1_15(call)?;
        if let Some(known) = self.known_to_need_savepoints() {
            return Ok(known);
        }
        let probe = Request::Prepare {
            db: u64::from(DB),
            sql: REFUSED_SINCE_1_18_2,
            schema: self.prepare_schema,
        };
        self.converse(&probe, call).map_err(as_not_sent)?;
        let is_refused = match self.channel.response().map_err(as_not_sent)? {
            // The statement stays prepared until the connection ends.
            Response::StmtWithOffset { .. } => false,
            Response::Failure { code, .. } if code == SQLITE_AUTH as u64 => true,
            _ => return Err(as_not_sent(self.channel.unexpected("STMT"))),
        };
        Ok(*self.since_1_18_2.insert(is_refused))
    }

    /// Queues a request, within the savepoint if there is one, and returns the position of the end of that request.
    pub(super) fn queue_within(
        &mut self,
        savepoint: Option<Savepoint>,
        statement: &Request<'_>,
    ) -> Result<u64> {
        let Some(savepoint) = savepoint else {
            return self.channel.queue(statement);
        };
        let after: &[&str] = match savepoint.in_batch {
            // RELEASE fails for a deferred foreign key, and leaves the transaction open.
            true => &[RELEASE, UNDO],
            false => &[RELEASE_IF_CHANGED],
        };
        let start = self.channel.stream.queued();
        let mut queue = || {
            self.channel.queue(&request(SAVEPOINT))?;
            let end = self.channel.queue(statement)?;
            for sql in after {
                self.channel.queue(&request(sql))?;
            }
            Ok(end)
        };
        let queued = queue();
        queued.inspect_err(|_| self.channel.unqueue(start))
    }

    /// Receives the answer to SAVEPOINT, if that is the next one.
    pub(super) fn receive_savepoint(&mut self, call: &Call<'_>) -> Result<()> {
        if let Some(savepoint) = self.savepoint.as_mut().filter(|one| one.is_set.is_none()) {
            self.channel.stream.expect(ResponsePattern::Many);
            self.channel.receive(call)?;
            savepoint.is_set = Some(!self.channel.is_failure());
        }
        Ok(())
    }

    /// Ends the savepoint of a write whose last response has just been received. If the write was committed, that
    /// response is the last one again. `sql` is `None` after rows of the write.
    ///
    /// # Errors
    ///
    /// The error of the write or of its commit, with its outcome.
    pub(super) fn end_savepoint(
        &mut self,
        savepoint: Savepoint,
        sql: Option<&str>,
        call: &Call<'_>,
    ) -> Result<()> {
        let response = self.channel.hold();
        let failure = (self.channel.is_failure())
            .then(|| correct_tail_error(self.channel.unexpected("RESULT"), true));
        // The queries that follow are not within a savepoint of their own.
        self.savepoint = None;
        self.is_ending_savepoint = true;
        let ended = self.commit_or_undo(savepoint, sql, failure, call);
        self.is_ending_savepoint = self.channel.is_broken();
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
        self.channel.stream.expect(ResponsePattern::Many);
        let mut released = self.receive_result(call);
        if savepoint.in_batch && !self.channel.is_broken() {
            let undone = self.receive_result(call);
            self.break_unless_ended(&undone);
        }
        let is_set = savepoint.is_set == Some(true);
        let kept = is_set && released.as_ref().is_err_and(is_kept);
        let Some(error) = failure else {
            if kept {
                released = self.run_result(RELEASE, call);
            }
            if is_set && released.is_err() && !savepoint.in_batch {
                self.undo(call);
            }
            // Without the savepoint, the write has committed by itself.
            return if is_set { released } else { Ok(()) };
        };
        let doubt = Doubt::of(&error, true);
        let unsettled = match doubt {
            None => None,
            // Outside of a transaction, SQLite would have undone the statement.
            Some(Doubt::NoJournal) if kept => None,
            Some(doubt) if kept || savepoint.in_batch || !is_set => {
                let has_undone = sql.is_some_and(|sql| self.has_undone(sql, doubt, call));
                (!has_undone).then_some(doubt)
            }
            // The write has counted rows, so it has kept them.
            doubt => doubt,
        };
        if kept && unsettled.is_some() {
            // FAIL keeps what the triggers have written.
            released = self.run_result(RELEASE, call);
        }
        if is_set && released.is_err() && !savepoint.in_batch {
            self.undo(call);
        }
        Err(match unsettled {
            Some(doubt) => doubt.unsettled(error),
            None => error,
        })
    }

    /// Rolls back to the savepoint and releases it, or breaks the connection, whose end does the same.
    fn undo(&mut self, call: &Call<'_>) {
        if self.channel.is_broken() {
            return;
        }
        // Releasing a savepoint after a rollback to it would write unchanged pages to the log.
        let sql = if self.transaction.is_open {
            UNDO
        } else {
            "ROLLBACK"
        };
        let undone = self.run_result(sql, call);
        self.break_unless_ended(&undone);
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
    pub(super) fn with_savepoints<'a>(&self, script: &'a str) -> Result<Cow<'a, str>> {
        let mut autocommits = self.may_autocommit();
        let (mut text, mut has_savepoint) = (String::new(), false);
        for statement in sql::statements(script, Dialect::Sqlite) {
            let kind = Kind::of(statement)?;
            if !text.is_empty() {
                text.push(';');
            }
            if autocommits && kind.may_fail_partly {
                text.extend([SAVEPOINT, ";", statement, ";", RELEASE]);
                has_savepoint = true;
            } else {
                text.push_str(statement);
            }
            match kind.effect {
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
    pub(super) fn end_script(&mut self, error: &Error, call: &Call<'_>) {
        let may_keep = matches!(Doubt::of(error, false), Some(Doubt::Fail(_)));
        if self.channel.is_broken() || may_keep && self.run_result(RELEASE, call).is_ok() {
            return;
        }
        let undone = self.run_result(UNDO, call);
        self.break_unless_ended(&undone);
    }
}
