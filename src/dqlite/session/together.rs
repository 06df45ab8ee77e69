//! Writes that share one transaction and one round trip.
//!
//! The request that commits is sent with the writes. The server has no time limit for a transaction, so one that waited
//! for the client would keep the database locked if the client were cut off.
//!
//! So the requests must do the right thing whichever of them fail, and whatever the writes are. A text stops at its first
//! error, and the next request runs in any case:
//!
//! | request | purpose |
//! | --- | --- |
//! | `SAVEPOINT quorate_group`, `SAVEPOINT quorate_next` | begin the transaction |
//! | for each write: *write*`; SAVEPOINT quorate_next` | the savepoint moves behind a write only if that succeeds |
//! | `ROLLBACK TO quorate_next` | undoes all that a failed write has touched, which SQLite does not always do itself |
//! | `BEGIN` | fails, unless an error has ended the transaction; the next write is then not committed by itself |
//! | `RELEASE quorate_group` | commits, but only the transaction that has all the writes |
//! | `ROLLBACK` | ends any other one |
//!
//! The writes are one turn (`extensions.h`), so the transaction is short whatever they are. The engine leaves those for the
//! next group that come too late, and interrupts one that is slow, which ends the transaction like any such error.

use std::fmt::Write;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::SQLITE_ERROR;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::own::{BEGIN, ROLLBACK, request};
use crate::dqlite::session::statements::Statement;
use crate::dqlite::wire::extensions::{BEGINS_TURN, CONTINUES_TURN, TURN_OVERRUN};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::capabilities::{GroupRecording, Shared, Together};
use crate::pool::driver::ExecResult;
use crate::sql::Text;
use crate::value::params::{BatchItem, Params};

const GROUP: &str = "SAVEPOINT quorate_group";
const NEXT: &str = "SAVEPOINT quorate_next";
const UNDO: &str = "ROLLBACK TO quorate_next";
const COMMIT: &str = "RELEASE quorate_group";
/// With a receipt, the savepoint is set behind that, so that nothing is committed without it.
const COMMIT_RECORDED: &str = "RELEASE quorate_group;COMMIT";

/// A write that is ready to be sent.
struct Member<'a> {
    /// Its place in the group.
    index: usize,
    item: &'a BatchItem,
    statement: Statement<'a>,
}

/// The answers to one transaction.
struct Answers {
    /// Those of the writes, as far as they have arrived.
    writes: Vec<Result<ExecResult>>,
    end: End,
}

enum End {
    /// With the recorded results.
    Committed(Result<String>),
    /// An error of a write has ended the transaction, and nothing was committed.
    Lost,
    /// Nothing was committed, unless the outcome is `Unknown`.
    Failed(Error),
}

impl DqliteSession {
    /// See [`SingleWriter::exec_together`](crate::pool::capabilities::SingleWriter::exec_together).
    pub(super) fn share_commit(
        &mut self,
        writes: &[&BatchItem],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Together> {
        let mut members = self.members(writes, call)?;
        let first = writes.first().map_or("", |write| &write.sql);
        self.channel.note_statement(first, writes.len());
        // A write that is in no transaction which ends well runs alone, and gets its own result there.
        let mut together = Together {
            results: writes.iter().map(|_| Shared::Alone).collect(),
            recorded: Ok(String::new()),
        };
        // The second transaction has only the writes that have succeeded in the first.
        for _ in 0..2 {
            if members.is_empty() {
                break;
            }
            let Answers { writes, end } = self.run_transaction(&members, recording, call)?;
            let mut answers = writes.into_iter();
            match end {
                End::Lost => {
                    members.retain(|member| {
                        let Some(Err(error)) = answers.next() else {
                            return true;
                        };
                        together.results[member.index] = unrun(&error).unwrap_or(Shared::Alone);
                        false
                    });
                    continue;
                }
                End::Failed(error) if error.outcome() == Outcome::Unknown => {
                    let error = error.with_node(&*self.address);
                    let mut has_failed = || answers.next().is_some_and(|answer| answer.is_err());
                    // The error of a write may be due to another one, which may not be committed.
                    for member in members.iter().filter(|_| !has_failed()) {
                        together.results[member.index] = Shared::Done(Err(error.copy()));
                    }
                    together.recorded = Err(error);
                }
                End::Failed(error) if error.kind() == ErrorKind::Constraint => {
                    // A deferred foreign key that was added just now.
                }
                End::Failed(error) => return Err(error),
                End::Committed(recorded) => {
                    let results = self.shared_results(answers.collect())?;
                    for (member, result) in members.iter().zip(results) {
                        together.results[member.index] = result;
                    }
                    together.recorded = recorded;
                }
            }
            break;
        }
        Ok(together)
    }

    /// Does what precedes the run of each write. Leaves out those that fail at that.
    fn members<'a>(
        &mut self,
        writes: &[&'a BatchItem],
        call: &Call<'_>,
    ) -> Result<Vec<Member<'a>>> {
        let mut members = Vec::with_capacity(writes.len());
        for (index, item) in writes.iter().enumerate() {
            let checked = (item.params)
                .with_values(|params| self.check_write(&Text::new(&item.sql), params, call));
            match checked {
                Ok(statement) => members.push(Member {
                    index,
                    item,
                    statement,
                }),
                Err(error) if error.is_retryable() || self.channel.is_broken() => {
                    return Err(as_not_sent(error));
                }
                Err(_) => {}
            }
        }
        Ok(members)
    }

    /// Returns what has become of the writes of a transaction that is committed.
    ///
    /// # Errors
    ///
    /// All have met the lock or the like, which is the runner's to wait for.
    fn shared_results(&self, mut answers: Vec<Result<ExecResult>>) -> Result<Vec<Shared>> {
        let is_passing =
            |answer: &Result<_>| matches!(answer.as_ref().map_err(unrun), Err(Some(Shared::Again)));
        if answers.iter().all(is_passing)
            && let Some(Err(error)) = answers.pop()
        {
            return Err(error);
        }
        let shared = |answer: Result<ExecResult>| match answer {
            Ok(result) => Shared::Done(Ok(result)),
            Err(error) => {
                unrun(&error).unwrap_or_else(|| Shared::Done(Err(error.with_node(&*self.address))))
            }
        };
        Ok(answers.into_iter().map(shared).collect())
    }

    /// Runs writes in one transaction, which has ended afterwards unless the session is broken.
    ///
    /// # Errors
    ///
    /// No write was sent.
    fn run_transaction(
        &mut self,
        members: &[Member<'_>],
        recording: Option<&GroupRecording>,
        call: &Call<'_>,
    ) -> Result<Answers> {
        // It takes no lock. If it were refused behind the driver's back, a write would be committed by itself.
        self.begin_own(if recording.is_some() { BEGIN } else { GROUP }, call)?;
        let start = self.channel.stream.queued();
        let commit_end = (self.queue_transaction(members, recording)).inspect_err(|_| {
            self.channel.unqueue(start);
            self.channel.set_broken();
        })?;
        self.channel.stream.expect(ResponsePattern::Many);
        let mut writes = Vec::with_capacity(members.len());
        let end = self.receive_transaction(members.len(), recording, &mut writes, call);
        self.channel.stream.expect(ResponsePattern::One);
        self.apply(Kind::COMMIT);
        let end = end.unwrap_or_else(|error| {
            self.channel.set_broken();
            End::Failed(error.with_outcome(self.channel.outcome(commit_end)))
        });
        Ok(Answers { writes, end })
    }

    /// Returns the position of the end of the request that commits.
    fn queue_transaction(
        &mut self,
        members: &[Member<'_>],
        recording: Option<&GroupRecording>,
    ) -> Result<u64> {
        let mut text = match recording {
            Some(recording) => [&recording.first, GROUP, NEXT].join(";"),
            None => NEXT.to_owned(),
        };
        self.channel.queue(&request(&text, &[]))?;
        for (position, member) in members.iter().enumerate() {
            if position > 0 {
                self.channel.queue(&request(BEGIN, &[]))?;
            }
            let statement = &member.statement;
            // Every version binds the values to the first statement of a text.
            text.clear();
            text.push_str(statement.without_end());
            if let Some(GroupRecording { around_index, .. }) = recording {
                // Writing to a string cannot fail.
                let _ = write!(
                    text,
                    ";{}{}{}",
                    around_index.0, member.index, around_index.1
                );
            }
            text.extend([";", NEXT]);
            member.item.params.with_values(|params| {
                let turn = if position == 0 {
                    BEGINS_TURN
                } else {
                    CONTINUES_TURN
                };
                statement.bind(params, |values| {
                    self.channel.queue_with(&request(&text, values), turn)
                })
            })?;
            self.channel.queue(&request(UNDO, &[]))?;
        }
        let commit = recording.map_or(COMMIT, |_| COMMIT_RECORDED);
        let end = self.channel.queue(&request(commit, &[]))?;
        self.channel.queue(&request(ROLLBACK, &[]))?;
        if let Some(recording) = recording {
            self.queue_own_query(&recording.query)?;
        }
        Ok(end)
    }

    /// Receives the answers, and adds those of the writes to `writes`.
    ///
    /// # Errors
    ///
    /// An answer before that of the commit is missing, or that one.
    fn receive_transaction(
        &mut self,
        count: usize,
        recording: Option<&GroupRecording>,
        writes: &mut Vec<Result<ExecResult>>,
        call: &Call<'_>,
    ) -> Result<End> {
        self.channel.flush(call)?;
        let first = self.receive_answer(call)?;
        // The failed writes whose rollback the server has refused. It does so while it writes a checkpoint.
        let mut not_undone = Vec::new();
        for position in 0..count {
            if position > 0 {
                drop(self.receive_answer(call)?);
            }
            writes.push(self.receive_answer(call)?.map_err(undone));
            if self.receive_answer(call)?.is_err() {
                not_undone.push(position);
            }
        }
        let committed = self.receive_answer(call)?;
        let rolled_back = self.receive_answer(call).and_then(|answer| answer);
        let recorded = match recording {
            Some(_) => self.receive_own_text(call),
            None => Ok(String::new()),
        };
        let is_gone = |error: &Error| error.code() == Some(SQLITE_ERROR);
        if committed.is_err() && rolled_back.as_ref().is_err_and(|error| !is_gone(error))
            || rolled_back.is_err() && self.channel.has_unanswered()
        {
            self.channel.set_broken();
        }
        Ok(match (committed, first) {
            (Ok(_), _) => {
                for position in not_undone {
                    if let Some(Err(error)) = writes.get_mut(position)
                        && error.kind() != ErrorKind::Busy
                    {
                        *error = error.copy().with_outcome(Outcome::Unknown);
                    }
                }
                End::Committed(recorded)
            }
            (Err(error), _) if error.outcome() == Outcome::Unknown => {
                self.channel.set_broken();
                End::Failed(error)
            }
            (Err(_), Err(error)) => End::Failed(undone(error)),
            (Err(error), Ok(_)) if is_gone(&error) && !self.channel.is_broken() => End::Lost,
            (Err(error), Ok(_)) => End::Failed(error),
        })
    }
}

/// Returns what becomes of a write whose error is not its own result.
fn unrun(error: &Error) -> Option<Shared> {
    match error.code() {
        Some(TURN_OVERRUN) if error.outcome() != Outcome::Unknown => Some(Shared::Slow),
        _ => error.is_retryable().then_some(Shared::Again),
    }
}

/// Returns the error of a statement that was rolled back.
fn undone(error: Error) -> Error {
    error.with_outcome(Outcome::Rejected)
}
