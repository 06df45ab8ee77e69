//! Transactions that the driver runs itself, and the write that is sent with its receipt.

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{Doubt, SQLITE_ERROR};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::stop_state::Stake;
use crate::dqlite::session::stopping::GRACE;
use crate::dqlite::session::waiting::Terms;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::stream::ResponsePattern;
use crate::pool::capabilities::{Recorded, Recording};
use crate::pool::driver::{ExecResult, NextRow, Session};
use crate::sql::Text;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;
use crate::value::row::Row;

/// Takes no lock, so that no other writer can make it fail.
pub(super) const BEGIN: &str = "BEGIN";
pub(super) const ROLLBACK: &str = "ROLLBACK";
const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

/// Returns the request that runs a text without rows.
pub(super) fn request<'a>(sql: &'a str, params: &'a [ValueRef<'a>]) -> Request<'a> {
    Request::ExecSql {
        db: u64::from(DB),
        sql,
        params,
    }
}

impl DqliteSession {
    /// See [`SingleWriter::roll_back`](crate::pool::capabilities::SingleWriter::roll_back).
    pub(super) fn end_by_rollback(&mut self, call: &Call<'_>) -> Result<bool> {
        if self.take_aborted() {
            return Ok(true);
        }
        let error = match self.exec(&Text::rollback(), NO_PARAMS, call) {
            Ok(_) => return Ok(true),
            Err(error) if error.code() == Some(SQLITE_ERROR) => {
                self.apply(Kind::COMMIT);
                return Ok(false);
            }
            Err(error) => error,
        };
        if error.ends_call() && !self.transaction.is_aborted() {
            self.drop_transaction();
        }
        if error.ends_call() && self.take_aborted() {
            return Ok(true);
        }
        self.channel.set_broken();
        Err(error)
    }

    /// Runs a write and COMMIT as one text, which stops at an error. Whichever fails, the error says of the commit what it
    /// would say of a COMMIT alone.
    pub(super) fn commit_with(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        let statement = Statement::plain([write, ";COMMIT"].concat(), Kind::COMMIT);
        self.exec_statement(&statement, NO_PARAMS, call)
    }

    /// Begins a transaction by `sql`, in a round trip of its own.
    pub(super) fn begin_own(&mut self, sql: &str, call: &Call<'_>) -> Result<()> {
        (self.converse(&request(sql, &[]), call))
            .and_then(|()| self.take_result(Kind::BEGIN))
            .and_then(|_| self.check_begun_in_time())
            .map_err(as_not_sent)
    }

    /// Does what precedes the run of any write, and returns its statement.
    pub(super) fn check_write<'a>(
        &mut self,
        sql: &Text<'a>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Statement<'a>> {
        self.channel.note_statement(sql, 1);
        let statement = self.look_up(sql, params, call)?;
        statement.bind(params, |_| Ok(()))?;
        self.check_values(&statement, params, call)?;
        let kind = statement.kind;
        self.check_support(kind, params.len(), call)?;
        if self.may_need_settings(kind) {
            self.send_settings(call)?;
        }
        self.setup.note_sent(&kind.facts);
        Ok(statement)
    }

    /// See [`SingleWriter::exec_recorded`](crate::pool::capabilities::SingleWriter::exec_recorded).
    pub(super) fn record(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        let statement = self.check_write(sql, params, call)?;
        // If BEGIN were refused, only a native node would not commit the write behind it, without its receipt.
        let sends_begin = self.channel.is_native();
        match sends_begin {
            true => self.check_usable().and_then(|()| self.check_heard(call))?,
            false => self.begin_own(BEGIN, call)?,
        }
        let start = self.channel.stream.queued();
        if sends_begin {
            self.channel.queue(&request(BEGIN, &[]))?;
            self.apply(Kind::BEGIN);
        }
        let terms = Terms {
            needs_transaction: true,
            wait: Some(self.lock_wait(call)),
            ..Terms::default()
        };
        // Every version binds the values to the first statement of a text.
        let text = [statement.without_end(), ";", &recording.write, ";COMMIT"].concat();
        let end = statement
            .bind(params, |values| {
                self.queue_on(terms, &request(&text, values))
            })
            .and_then(|end| self.queue_own_query(&recording.query).map(|()| end))
            .inspect_err(|_| {
                self.channel.unqueue(start);
                self.channel.set_broken();
            })?;
        self.channel.stream.expect(ResponsePattern::Many);
        let answer = self.receive_write(sends_begin, end, call);
        let has_kept = self.has_kept_changes();
        self.count_shared_commit();
        let answers = answer.map(|answer| match answer.is_ok() && self.stop.is_asked() {
            true => (answer, self.query_after_cancel(&recording.query, call)),
            false => (answer, self.receive_own_text(call)),
        });
        self.channel.stream.expect(ResponsePattern::One);
        let error = match answers {
            Ok((Ok(_), Ok(results))) => {
                self.apply(Kind::COMMIT);
                return Ok(Recorded::Applied(results));
            }
            Ok((Err(error), _) | (_, Err(error))) => error,
            Err(error) => {
                if !self.abandon(&error, Stake::Changes) {
                    self.channel.set_broken();
                }
                error.with_outcome(self.channel.outcome(end))
            }
        };
        if error.outcome() == Outcome::Unknown {
            if !self.take_aborted() {
                self.channel.set_broken();
            }
            return Ok(Recorded::InDoubt(error));
        }
        if self.channel.is_broken() || self.end_by_rollback(call).is_err() {
            return Err(error);
        }
        match Doubt::of(&error, false) {
            Some(_) if has_kept => Ok(Recorded::KeepsRows),
            _ if self.channel.is_native() => Err(error),
            Some(doubt) if !self.has_undone(&statement.sql, &error, doubt, call) => {
                Ok(Recorded::KeepsRows)
            }
            _ => Err(error),
        }
    }

    /// Repeats the query behind a write that was committed in spite of a cancel, which may have stopped that query.
    fn query_after_cancel(&mut self, sql: &str, call: &Call<'_>) -> Result<String> {
        let grace = Call::until(call.deadline.min(Deadline::after(GRACE)));
        (self.await_stopped(&grace))
            .and_then(|()| self.queue_own_query(sql))
            .and_then(|()| self.channel.flush(&grace))
            .map_err(|error| error.with_outcome(Outcome::Unknown))?;
        self.receive_own_text(&grace)
    }

    /// Like [`receive_answer`](Self::receive_answer), for the write that ends at `end`, and for a BEGIN before it.
    fn receive_write(
        &mut self,
        has_begin: bool,
        end: u64,
        call: &Call<'_>,
    ) -> Result<Result<ExecResult>> {
        let mut next = || {
            (self.channel.flush(call))
                .and_then(|()| self.channel.receive(call))
                .or_else(|error| self.stop_or_break(error, Stake::Changes, end, call))
                .and_then(|()| self.take_answer())
        };
        let begun = has_begin.then(&mut next).transpose()?;
        Ok(match (begun, next()?) {
            (Some(Err(cause)), Err(error)) if error.outcome() == Outcome::Rejected => {
                Err(as_not_sent(cause))
            }
            (_, answer) => answer,
        })
    }

    /// Receives the answer to a statement without rows.
    ///
    /// # Errors
    ///
    /// The answer is missing. The inner error is that of the statement.
    pub(super) fn receive_answer(&mut self, call: &Call<'_>) -> Result<Result<ExecResult>> {
        self.channel.receive(call)?;
        self.take_answer()
    }

    fn take_answer(&mut self) -> Result<Result<ExecResult>> {
        if let Response::Result {
            last_insert_id,
            rows_affected,
        } = self.channel.response()?
        {
            return Ok(Ok(ExecResult {
                // Row ids are signed, and sent as their two's complement.
                last_insert_id: last_insert_id as i64,
                rows_affected,
            }));
        }
        let error = self.channel.unexpected("RESULT");
        match self.channel.is_broken() {
            true => Err(error),
            false => Ok(Err(error)),
        }
    }

    /// Queues a query whose answer is for [`receive_own_text`](Self::receive_own_text).
    pub(super) fn queue_own_query(&mut self, sql: &str) -> Result<()> {
        let query = Request::QuerySql {
            db: u64::from(DB),
            sql,
            params: &[],
        };
        self.channel.queue(&query).map(drop)
    }

    /// Receives the rows of a query that follows a commit, and returns the text in the last one. The outcome of an error is
    /// `Unknown`.
    pub(super) fn receive_own_text(&mut self, call: &Call<'_>) -> Result<String> {
        let mut read = || {
            self.channel.receive(call)?;
            self.begin_rows(Kind::QUERY, None)?;
            let mut text = String::new();
            loop {
                match self.step_row()? {
                    NextRow::End => return Ok(text),
                    NextRow::Wait => self.receive_part(call)?,
                    NextRow::Row => {
                        let (columns, cells) = (self.reading.columns(), self.reading.cells());
                        text = Row::new(columns, cells, self.channel.body()).get(0)?;
                    }
                }
            }
        };
        let text = read();
        let is_out_of_step = match &text {
            Err(error) if self.abandon(error, Stake::Changes) => false,
            // An INTERRUPT may have followed the query.
            Ok(_) if self.stop.is_asked() => false,
            _ => self.reading.is_open() || self.channel.has_unanswered(),
        };
        if is_out_of_step {
            self.channel.set_broken();
        }
        self.reading.clear();
        text.map_err(|error: Error| error.with_outcome(Outcome::Unknown))
    }
}
