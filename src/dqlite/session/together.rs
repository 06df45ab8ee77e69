//! Writes that share one transaction and one round trip, and writes that are sent with their receipt.
//!
//! The request that commits is sent with the writes. The server has no time limit for a transaction, so one that waited
//! for the client would keep the database locked if the client were cut off.

use std::sync::Arc;

use crate::dqlite::channel::as_not_sent;
use crate::dqlite::outcome::{Doubt, SQLITE_ERROR};
use crate::dqlite::session::kind::Kind;
use crate::dqlite::session::operands::adapted;
use crate::dqlite::session::statements::Statement;
use crate::dqlite::session::{DB, DqliteSession};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::capabilities::{Recorded, Recording, Shared};
use crate::pool::driver::{BatchStep, ExecResult, NextRow, Session};
use crate::sql::{self, Dialect};
use crate::value::ValueRef;
use crate::value::params::{BatchItem, OwnedParams, ParamsRef};
use crate::value::row::Row;

/// Takes no lock, so that no other writer can make it fail: the writes behind it would then be committed one by one.
const BEGIN: &str = "BEGIN";
const COMMIT: &str = "COMMIT";
const ROLLBACK: &str = "ROLLBACK";
const NO_PARAMS: ParamsRef<'_> = ParamsRef::Positional(&[]);

fn request<'a>(sql: &'a str, params: &'a [ValueRef<'a>]) -> Request<'a> {
    Request::ExecSql {
        db: u64::from(DB),
        sql,
        params,
    }
}

impl DqliteSession {
    /// See [`SingleWriter::roll_back`](crate::pool::capabilities::SingleWriter::roll_back).
    pub(super) fn end_by_rollback(&mut self, call: &Call<'_>) -> Result<bool> {
        match self.exec(ROLLBACK, NO_PARAMS, call) {
            Ok(_) => Ok(true),
            Err(error) if error.code() == Some(SQLITE_ERROR) => {
                self.apply(Kind::of(ROLLBACK)?);
                Ok(false)
            }
            Err(error) => {
                self.channel.set_broken();
                Err(error)
            }
        }
    }

    /// Runs a write and COMMIT as one text, which stops at an error. Whichever fails, the error says of the commit what it
    /// would say of a COMMIT alone.
    pub(super) fn commit_with(&mut self, write: &str, call: &Call<'_>) -> Result<ExecResult> {
        let sql = &[write, ";", COMMIT].concat();
        let kind = Kind {
            end: sql.len(),
            ..Kind::of(COMMIT)?
        };
        let statement = Statement {
            sql,
            kind,
            prepared: None,
        };
        self.exec_statement(&statement, NO_PARAMS, call)
    }

    /// See [`SingleWriter::exec_together`](crate::pool::capabilities::SingleWriter::exec_together).
    pub(super) fn share_commit(
        &mut self,
        writes: &[&BatchItem],
        call: &Call<'_>,
    ) -> Result<Vec<Shared>> {
        let own = |sql: &str| BatchItem {
            sql: sql.into(),
            params: OwnedParams::Positional(Vec::new()),
        };
        let mut items = vec![own(BEGIN)];
        for write in writes {
            let mut item = BatchItem::clone(write);
            // A batch examines a text once if the statements share it.
            if let Some(last) = items.last().filter(|last| last.sql == item.sql) {
                item.sql = Arc::clone(&last.sql);
            }
            items.push(item);
        }
        items.push(own(COMMIT));
        if let Err(error) = self.start_batch(&items, call) {
            let culprit = error.item().and_then(|index| index.checked_sub(1));
            return Shared::without(culprit, writes.len()).ok_or(error);
        }
        let began = self.next_result(call);
        let mut results: Vec<_> = writes.iter().map(|_| self.next_result(call)).collect();
        let committed = self.next_result(call);
        // Without the transaction, each write has had one of its own.
        let is_lost = began.is_ok() && committed.is_err();
        if is_lost && let Err(error) = committed {
            self.after_failed_commit(&error, &mut results, call);
        }
        // What has kept all of them from being applied is the runner's to wait for, or to retry elsewhere.
        let is_passing = |result: &Result<_>| result.as_ref().is_err_and(Error::is_retryable);
        if results.iter().all(is_passing)
            && let Some(Err(error)) = results.pop()
        {
            return Err(error);
        }
        let address = &*self.address;
        let shared = |result: Result<ExecResult>| match result {
            Err(error) if error.is_retryable() => Shared::Again,
            // Its error may be due to another write, which is not committed.
            Err(error) if is_lost && error.outcome() != Outcome::Unknown => Shared::Alone,
            result => Shared::Done(result.map_err(|error| error.with_node(address))),
        };
        Ok(results.into_iter().map(shared).collect())
    }

    fn next_result(&mut self, call: &Call<'_>) -> Result<ExecResult> {
        match self.next_step(call) {
            Some(Ok(BatchStep::Done(result))) => Ok(result),
            Some(Err(error)) => Err(error),
            Some(Ok(BatchStep::Rows)) | None => {
                self.channel.set_broken();
                let error = Error::new(ErrorKind::Internal, "a write of a group has no result");
                Err(error.with_outcome(Outcome::Unknown))
            }
        }
    }

    /// Corrects the results of the writes after their commit has failed, and ends the transaction.
    #[cold]
    fn after_failed_commit(
        &mut self,
        error: &Error,
        results: &mut [Result<ExecResult>],
        call: &Call<'_>,
    ) {
        let is_answered = error.outcome() == Outcome::Rejected;
        let was_open = match is_answered && error.kind() != ErrorKind::NotLeader {
            true => self.end_by_rollback(call).ok(),
            false => None,
        };
        if was_open.is_none() {
            self.channel.set_broken();
        }
        // SQLite may end a transaction after an error, such as a full database. Each later write is then committed by
        // itself. A node that has lost the leadership runs none.
        let may_end = |result: &Result<_>| {
            was_open != Some(true)
                && (result.as_ref()).is_err_and(|error| error.kind() != ErrorKind::NotLeader)
        };
        let first = results.iter().position(may_end).unwrap_or(results.len());
        let last = results.iter().rposition(may_end).unwrap_or(results.len());
        for (index, result) in results.iter_mut().enumerate() {
            let is_refused = (result.as_ref()).is_err_and(|own| own.outcome() != Outcome::Unknown);
            if is_refused || was_open == Some(false) && index > last {
                continue;
            }
            *result = Err(match is_answered && index <= first {
                true => error.copy(),
                false => error.copy().with_outcome(Outcome::Unknown),
            });
        }
    }

    /// See [`SingleWriter::exec_recorded`](crate::pool::capabilities::SingleWriter::exec_recorded).
    pub(super) fn record(
        &mut self,
        writes: &[(&str, ParamsRef<'_>)],
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Recorded> {
        let mut texts = Vec::with_capacity(writes.len());
        for (index, (sql, params)) in writes.iter().enumerate() {
            let checked = self.check_write(sql, *params, call);
            texts.push(checked.map_err(|error| error.with_item(index))?);
        }
        // If it were refused behind the driver's back, a write would be committed without its receipt. It takes no lock.
        self.exec(BEGIN, NO_PARAMS, call).map_err(as_not_sent)?;
        let first = writes.first().map_or("", |(sql, _)| sql);
        self.channel.note_statement(first, writes.len());
        let start = self.channel.stream.queued();
        let end = match self.queue_recorded(&texts, writes, recording) {
            Ok(end) => end,
            Err(error) => {
                self.channel.unqueue(start);
                self.channel.set_broken();
                return Err(error);
            }
        };
        self.channel.stream.expect(ResponsePattern::Many);
        let answers = self.receive_recorded(writes.len(), recording, call);
        self.channel.stream.expect(ResponsePattern::One);
        let error = match answers {
            Ok(Ok(results)) => {
                self.apply(Kind::of(COMMIT)?);
                return Ok(Recorded::Applied(results));
            }
            Ok(Err(error)) => error,
            Err(error) => {
                self.channel.set_broken();
                error.with_outcome(self.channel.outcome(end))
            }
        };
        if error.outcome() == Outcome::Unknown {
            self.channel.set_broken();
            return Ok(Recorded::InDoubt(error));
        }
        if self.channel.is_broken() || self.end_by_rollback(call).is_err() {
            return Err(error);
        }
        match (&texts[..], Doubt::of(&error, false)) {
            ([sql], Some(doubt)) if !self.has_undone(sql, doubt, call) => Ok(Recorded::KeepsRows),
            _ => Err(error),
        }
    }

    /// Does what precedes the run of any write, and returns its text without a `;`.
    fn check_write(&mut self, sql: &str, params: ParamsRef<'_>, call: &Call<'_>) -> Result<String> {
        self.channel.note_statement(sql, 1);
        let sql = &*self.native(sql)?;
        let sql = &*adapted(sql, params)?;
        let statement = self.look_up(sql, call)?;
        statement.bind(params, |_| Ok(()))?;
        self.check_values(&statement, params, call)?;
        self.check_support(statement.kind, params.len(), call)?;
        if self.may_need_settings(statement.kind) {
            self.send_settings(call)?;
        }
        self.has_session_state |= statement.kind.marks;
        let write = sql::statements(sql, Dialect::Sqlite).next();
        Ok(write.unwrap_or(sql).to_owned())
    }

    /// Returns the position of the end of the request that commits.
    fn queue_recorded(
        &mut self,
        texts: &[String],
        writes: &[(&str, ParamsRef<'_>)],
        recording: &Recording,
    ) -> Result<u64> {
        let mut end = 0;
        if let Some((first, _)) = &recording.around {
            self.channel.queue(&request(first, &[]))?;
        }
        for (sql, (_, params)) in texts.iter().zip(writes) {
            if recording.around.is_some() {
                // It fails, unless an error has ended the transaction. The write is then not committed by itself.
                self.channel.queue(&request(BEGIN, &[]))?;
            }
            let statement = match self.statements.get(sql).copied() {
                Some(prepared) => Statement::prepared(sql, prepared),
                None => Statement::of(sql)?,
            };
            // Every version binds the values to the first statement of a text.
            let text = [sql, ";", &recording.after_each].concat();
            end = statement.bind(*params, |values| {
                self.channel.queue(&request(&text, values))
            })?;
        }
        if let Some((_, last)) = &recording.around {
            end = self.channel.queue(&request(last, &[]))?;
        }
        self.channel.queue(&Request::QuerySql {
            db: u64::from(DB),
            sql: &recording.query,
            params: &[],
        })?;
        Ok(end)
    }

    /// Receives all answers. Returns the recorded results, or the error that has prevented the commit or may have.
    ///
    /// # Errors
    ///
    /// An answer is missing.
    fn receive_recorded(
        &mut self,
        writes: usize,
        recording: &Recording,
        call: &Call<'_>,
    ) -> Result<Result<String>> {
        let is_group = recording.around.is_some();
        self.channel.flush(call)?;
        let mut failure = None;
        if is_group {
            // The receipt shows this and each failed write, and the last text does not commit then.
            failure = self.receive_failure(call)?.map(Error::into_rolled_back);
            for index in 0..writes {
                self.receive_failure(call)?;
                let own = self.receive_failure(call)?;
                failure = failure.or(own.map(|own| own.into_rolled_back().with_item(index)));
            }
        }
        let of_commit = self.receive_failure(call)?;
        self.channel.receive(call)?;
        let results = self.read_text(&recording.query, call);
        if self.reading.is_open() {
            self.channel.set_broken();
        }
        self.reading.clear();
        Ok(match (failure, of_commit) {
            (_, None) => results.map_err(|error| error.with_outcome(Outcome::Unknown)),
            (Some(error), Some(_)) | (None, Some(error)) => Err(error),
        })
    }

    /// Receives the answer to a statement without rows, and returns its error if it has one.
    fn receive_failure(&mut self, call: &Call<'_>) -> Result<Option<Error>> {
        self.channel.receive(call)?;
        if matches!(self.channel.response()?, Response::Result { .. }) {
            return Ok(None);
        }
        let error = self.channel.unexpected("RESULT");
        match self.channel.is_broken() {
            true => Err(error),
            false => Ok(Some(error)),
        }
    }

    /// Returns the text in the last row of a query whose first answer has been received.
    fn read_text(&mut self, query: &str, call: &Call<'_>) -> Result<String> {
        self.begin_rows(Kind::of(query)?, None)?;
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
    }
}
