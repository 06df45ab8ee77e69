//! COPY from and to the program (PostgreSQL's manual, "COPY Operations").
//!
//! The server applies nothing of a COPY FROM before it has the message that ends the data: it reads on to that message even
//! after an end marker within the data (`commands/copyfromparse.c`), and a lost connection is an error. So until that
//! message has left this process, no outcome is unknown.

use std::time::Duration;

use postgres_types::Type;
use rustix::event::PollFlags;

use crate::error::{Error, ErrorField, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::copying::{CopyRequest, CopyStart, Copying, RowEncoder, no_copy, not_copying};
use crate::pool::driver::Session;
use crate::postgres::error::{Cause, Failure};
use crate::postgres::kind::Kind;
use crate::postgres::message::{self, CopyFormat};
use crate::postgres::response::{Progress, Response, TO_COPY_IN, TO_COPY_OUT, TO_PARSE};
use crate::postgres::session::PostgresSession;
use crate::postgres::value::copy::{Encoder, prefers_binary};
use crate::sql::{self, CopyDirection, CopyStatement, Text};

/// How long the rows of an aborted COPY TO are discarded before it is cancelled, outside of a transaction.
const DRAIN_TIME: Duration = Duration::from_millis(10);

pub(super) struct RunningCopy {
    response: Response,
    kind: Kind,
    direction: CopyDirection,
    /// The number of rows, if the response has ended with its first part.
    count: Option<u64>,
}

fn misuse(text: &str) -> Error {
    Error::new(ErrorKind::Misuse, text)
}

impl PostgresSession {
    /// Returns the types of the columns that a COPY FROM names, or of all columns of its table. The server waits for the
    /// table's lock before it describes them, and needs no right to read them.
    ///
    /// The request has no Sync, so its transaction and that lock last until the COPY, which must be sent next.
    fn column_types(&mut self, copy: &CopyStatement<'_>, call: &Call<'_>) -> Result<Vec<Type>> {
        let Some(table) = copy.table else {
            return Ok(Vec::new());
        };
        let query = format!("SELECT {} FROM {table}", copy.inner.unwrap_or("*"));
        let mut looked_up = Vec::new();
        loop {
            let numbers = self.describe_locked(&query, call)?;
            let is_known = |number: &u32| self.knows_type(*number) || looked_up.contains(number);
            if numbers.iter().all(is_known) {
                return Ok(numbers.iter().map(|number| self.type_of(*number)).collect());
            }
            // A look-up ends the transaction, so the table is described again after it.
            self.end_request()?;
            self.drain(call)?;
            let learned = self.learn_types(numbers.iter().copied(), call);
            learned.map_err(|failure| failure.error.with_outcome(Outcome::NotSent))?;
            looked_up.extend(numbers);
        }
    }

    /// Returns the type numbers of a query's columns. The request is ended only if it fails.
    fn describe_locked(&mut self, query: &str, call: &Call<'_>) -> Result<Vec<u32>> {
        self.channel.queue(|requests| {
            message::prepare("", query, &[], requests.messages)?;
            requests.end();
            requests.flush_in_place_of_sync();
            Ok::<_, Error>(())
        })?;
        let mut response = Response::new(TO_PARSE, self.channel.stream.queued());
        response.shares_sync = true;
        let mut failure = loop {
            match response.advance(&mut self.channel) {
                Ok(Progress::Wait) if response.has_error() => break None,
                Ok(Progress::Wait) => {}
                Ok(_) => return Ok(response.columns.iter().map(|column| column.oid).collect()),
                Err(failure) => break Some(failure),
            }
            if let Err(failure) = self.channel.receive(call) {
                break Some(failure);
            }
        };
        self.end_request()?;
        if failure.is_none() {
            failure = response.finish(&mut self.channel, call).err();
        }
        let failure = failure.unwrap_or_else(ended_early);
        self.abandon(&failure);
        // The position is not one in the caller's text.
        let error = failure.error.without_field(ErrorField::Position);
        Err(match failure.cause {
            Cause::Answered if error.outcome() == Outcome::Rejected => error,
            _ => error.with_outcome(Outcome::NotSent),
        })
    }

    /// Queues the Sync of a request that has had none.
    fn end_request(&mut self) -> Result<()> {
        let queued = self.channel.queue(|requests| {
            message::sync(requests.messages)?;
            Ok(requests.end())
        });
        queued.map(drop).inspect_err(|_| self.give_up())
    }

    /// Waits until the server has begun the COPY.
    fn await_copy(
        &mut self,
        copy: &mut RunningCopy,
        call: &Call<'_>,
    ) -> Result<CopyFormat, Failure> {
        loop {
            if let Progress::End(count) = copy.response.advance(&mut self.channel)? {
                copy.count = Some(count);
            }
            match copy.response.copy_format {
                _ if copy.count.is_some() && copy.direction == CopyDirection::In => {
                    return Err(ended_early());
                }
                Some(format) => return Ok(format),
                None => {
                    call.check().map_err(Failure::waiting)?;
                    copy.response.wait(&mut self.channel, call)?;
                }
            }
        }
    }

    /// Sends data. Reads meanwhile: a server whose notices are not read stops reading, and an error ends the COPY early.
    fn send_data(
        &mut self,
        response: &mut Response,
        data: &[u8],
        call: &Call<'_>,
    ) -> Result<(), Failure> {
        call.check().map_err(Failure::waiting)?;
        let queued = self
            .channel
            .queue(|requests| message::copy_data(data, requests.messages));
        queued.map_err(Failure::broken)?;
        loop {
            // If the write fails, the server may have said why.
            let flushed = self.channel.stream.flush_some();
            while self.channel.stream.fill_now().map_err(Failure::broken)? {
                if response.advance(&mut self.channel)? != Progress::Wait {
                    return Err(ended_early());
                }
                call.check().map_err(Failure::waiting)?;
            }
            if flushed.map_err(Failure::broken)? {
                return Ok(());
            }
            let waited = (self.channel.stream).wait(PollFlags::IN | PollFlags::OUT, call);
            waited.map_err(Failure::waiting)?;
        }
    }

    fn receive_data(
        &mut self,
        response: &mut Response,
        out: &mut Vec<u8>,
        call: &Call<'_>,
    ) -> Result<Option<u64>, Failure> {
        loop {
            match response.advance(&mut self.channel)? {
                Progress::Row(head) => {
                    self.channel.take(head);
                    out.extend_from_slice(self.channel.body(head));
                }
                Progress::End(count) => return Ok(Some(count)),
                Progress::Wait if !out.is_empty() => return Ok(None),
                Progress::Wait => {
                    call.check().map_err(Failure::waiting)?;
                    response.wait(&mut self.channel, call)?;
                }
            }
        }
    }

    /// Has the server fail a COPY FROM, after the data that is queued.
    fn send_copy_fail(&mut self) {
        match self
            .channel
            .queue(|requests| message::copy_fail(requests.messages))
        {
            Ok(()) => self.channel.send_now(),
            Err(_) => self.give_up(),
        }
    }

    /// Returns the error of a COPY that has failed before the end of its data, and brings the session back in step.
    #[cold]
    fn copy_failed(&mut self, failure: Failure, copy: &mut RunningCopy, call: &Call<'_>) -> Error {
        if copy.direction == CopyDirection::Out {
            return self.failed_request(failure, &mut copy.response).error;
        }
        match failure.cause {
            Cause::CallEnded => {
                self.send_copy_fail();
                self.stop(Some(&mut copy.response));
            }
            Cause::Broken => self.give_up_after(&failure.error),
            // The server skips the rest of a message that was partly sent.
            _ if self.channel.stream.flush(call).is_err() => self.give_up(),
            _ => {}
        }
        match failure.error.kind() {
            _ if failure.error.outcome() == Outcome::Rejected => failure.error,
            ErrorKind::Protocol => failure.error.with_outcome(Outcome::Unknown),
            _ => failure.error.with_outcome(Outcome::NotSent),
        }
    }

    fn take_copy(&mut self, direction: CopyDirection) -> Result<Box<RunningCopy>> {
        let copy = self.copy.take_if(|copy| copy.direction == direction);
        copy.ok_or_else(not_copying)
    }
}

fn ended_early() -> Failure {
    let text = "the server has completed a COPY before the end of its data";
    Failure::broken(Error::new(ErrorKind::Protocol, text))
}

impl Copying for PostgresSession {
    fn start_copy(&mut self, request: &CopyRequest<'_>, call: &Call<'_>) -> Result<CopyStart> {
        if self.is_picodata() {
            return Err(no_copy("picodata"));
        }
        self.begin(call)?;
        let (text, dialect) = (request.sql, self.dialect);
        let kind = Kind::of(text, self.facts_of(&Text::new(text)))?.one(text, dialect)?;
        let statement = sql::copy_statement(text, dialect).ok_or_else(|| {
            misuse("the statement is neither COPY … FROM STDIN nor COPY … TO STDOUT; run it as any other statement")
        })?;
        let direction = statement.direction;
        let (parts, types) = match (direction, request.direction.unwrap_or(direction)) {
            (CopyDirection::In, CopyDirection::In) => {
                (TO_COPY_IN, self.column_types(&statement, call)?)
            }
            (CopyDirection::Out, CopyDirection::Out) => (TO_COPY_OUT, Vec::new()),
            (_, CopyDirection::In) => {
                return Err(misuse(
                    "this call writes data, but the statement is a COPY … TO",
                ));
            }
            (_, CopyDirection::Out) => {
                return Err(misuse(
                    "this call reads data, but the statement is a COPY … FROM",
                ));
            }
        };
        let options = match request.chooses_format && prefers_binary(&types) {
            true => " (FORMAT binary)",
            false => "",
        };
        self.note_sent(&kind);
        let response = self.channel.queue(|requests| {
            message::query(&[text, options].concat(), requests.messages)?;
            Ok::<_, Error>(Response::new(parts, requests.end()).of(kind.evidence()))
        });
        // The session may hold the lock of the table.
        let response = response.inspect_err(|_| self.give_up())?;
        let mut copy = Box::new(RunningCopy {
            response,
            kind,
            direction,
            count: None,
        });
        let format = self.await_copy(&mut copy, call);
        let format = format.map_err(|failure| self.copy_failed(failure, &mut copy, call))?;
        self.copy = Some(copy);
        let is_utc = self.channel.settings.is_utc();
        let encoder = (direction == CopyDirection::In).then(|| {
            Box::new(Encoder::new(
                types,
                format,
                statement.has_default_text,
                is_utc,
            )) as Box<dyn RowEncoder>
        });
        Ok(CopyStart {
            is_binary: format.is_binary,
            columns: format.columns,
            encoder,
        })
    }

    fn send_copy(&mut self, data: &[u8], call: &Call<'_>) -> Result<()> {
        let mut copy = self.take_copy(CopyDirection::In)?;
        let sent = self.send_data(&mut copy.response, data, call);
        sent.map_err(|failure| self.copy_failed(failure, &mut copy, call))?;
        self.copy = Some(copy);
        Ok(())
    }

    fn finish_copy(&mut self, call: &Call<'_>) -> Result<u64> {
        // This finds a connection that has ended meanwhile, while the outcome is still known.
        self.send_copy(&[], call)?;
        let mut copy = self.take_copy(CopyDirection::In)?;
        let queued = self
            .channel
            .queue(|requests| message::copy_done(requests.messages));
        queued.inspect_err(|_| self.give_up())?;
        copy.response.request_end = self.channel.stream.queued();
        let count = self
            .finish(&mut copy.response, call)
            .map_err(|failure| failure.error)?;
        self.completed(&copy.kind, &copy.response, count)
            .map(|_| count)
    }

    fn receive_copy(&mut self, out: &mut Vec<u8>, call: &Call<'_>) -> Result<Option<u64>> {
        let mut copy = self.take_copy(CopyDirection::Out)?;
        let received = match copy.count {
            Some(count) => Ok(Some(count)),
            None => self.receive_data(&mut copy.response, out, call),
        };
        match received.map_err(|failure| self.copy_failed(failure, &mut copy, call))? {
            None => {
                self.copy = Some(copy);
                Ok(None)
            }
            count => {
                self.channel.stream.release();
                Ok(count)
            }
        }
    }

    fn abort_copy(&mut self, call: &Call<'_>) -> Result<()> {
        let Some(mut copy) = self.copy.take().filter(|copy| copy.count.is_none()) else {
            return Ok(());
        };
        let mut call = *call;
        match copy.direction {
            CopyDirection::In => self.send_copy_fail(),
            // A cancellation would fail the transaction.
            CopyDirection::Out if self.in_transaction() => {}
            CopyDirection::Out => call = call.at_most(Deadline::after(DRAIN_TIME)),
        }
        match self.finish(&mut copy.response, &call) {
            Err(failure) if self.is_broken() => Err(failure.error),
            _ => Ok(()),
        }
    }
}
