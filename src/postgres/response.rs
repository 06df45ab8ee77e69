//! Reads the response to one request, in the input buffer. `rows` reads the rows in it.
//!
//! Every message is checked against what the request calls for. If the command tag is missing, or anything unexpected
//! precedes it, the response is invalid and the connection is given up.

pub(crate) mod rows;
#[cfg(test)]
mod tests;

use postgres_protocol::message::backend::{
    BIND_COMPLETE_TAG, CLOSE_COMPLETE_TAG, COMMAND_COMPLETE_TAG, COPY_DATA_TAG, COPY_DONE_TAG,
    COPY_IN_RESPONSE_TAG, COPY_OUT_RESPONSE_TAG, DATA_ROW_TAG, EMPTY_QUERY_RESPONSE_TAG,
    ERROR_RESPONSE_TAG, NO_DATA_TAG, PARAMETER_DESCRIPTION_TAG, PARSE_COMPLETE_TAG,
    PORTAL_SUSPENDED_TAG, READY_FOR_QUERY_TAG, ROW_DESCRIPTION_TAG,
};

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::postgres::channel::{Channel, Head, unexpected};
use crate::postgres::error::{Cause, Failure};
use crate::postgres::message;
use crate::postgres::message::{CopyFormat, Described};
use crate::postgres::outcome::Evidence;
use crate::postgres::picodata::own_writes::Tables;
use crate::postgres::server_error::ServerError;
use crate::postgres::unnoticed::Prelude;

/// The command tags of a commit and of a rollback, whichever of them was requested.
const COMMITTED: &[u8] = b"COMMIT\0";
const ROLLED_BACK: &[u8] = b"ROLLBACK\0";
/// The command tag after which any session may commit the transaction.
const PREPARED: &[u8] = b"PREPARE TRANSACTION\0";

/// A part of a response. After the last one, the server is ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Parsed,
    Bound,
    /// The types of the parameters.
    Parameters,
    /// The columns, or the message that there are none.
    Columns,
    /// The rows, and the command tag.
    Rows,
    /// The columns, the rows and the command tag of each statement of a text.
    Results,
    /// For each run of a statement: the message that it was bound, its rows, and the command tag.
    Runs,
    /// The message that a statement was closed, for each of them.
    Closed,
    /// The message that the server awaits the data of a COPY, or that it sends them.
    CopyIn,
    CopyOut,
    /// The rows that it sends, and their end.
    CopyRows,
    /// The command tag of a COPY.
    Copied,
    /// A message with this tag, about a command of the driver.
    Own(u8),
}

/// The response to running a prepared statement.
pub(crate) const TO_PREPARED: &[Part] = &[Part::Bound, Part::Rows];
/// The response to running a prepared statement many times.
pub(crate) const TO_MANY: &[Part] = &[Part::Runs];
/// The same after a BEGIN in the same request.
const TO_BEGIN_PREPARED: &[Part] = &[
    Part::Parsed,
    Part::Bound,
    Part::Rows,
    Part::Bound,
    Part::Rows,
];
/// The response to a BEGIN, and a statement that is bound between SAVEPOINT and RELEASE.
const TO_BEGIN_CHECKED: &[Part] = &[
    Part::Own(PARSE_COMPLETE_TAG),
    Part::Own(BIND_COMPLETE_TAG),
    Part::Own(COMMAND_COMPLETE_TAG),
    Part::Own(PARSE_COMPLETE_TAG),
    Part::Own(BIND_COMPLETE_TAG),
    Part::Own(COMMAND_COMPLETE_TAG),
    Part::Bound,
    Part::Own(PARSE_COMPLETE_TAG),
    Part::Own(BIND_COMPLETE_TAG),
    Part::Own(COMMAND_COMPLETE_TAG),
    Part::Own(CLOSE_COMPLETE_TAG),
    Part::Rows,
];
/// The same if further runs follow.
const TO_BEGIN_CHECKED_MANY: &[Part] = &{
    let mut parts = [Part::Runs; TO_BEGIN_CHECKED.len()];
    let last = parts.len() - 1;
    parts
        .split_at_mut(last)
        .0
        .copy_from_slice(TO_BEGIN_CHECKED.split_at(last).0);
    parts
};
const TO_CHECKED_MANY: &[Part] = TO_BEGIN_CHECKED_MANY.split_at(3).1;
const TO_CHECKED: &[Part] = TO_BEGIN_CHECKED.split_at(3).1;
const TO_BEGIN_MANY: &[Part] = &[Part::Parsed, Part::Bound, Part::Rows, Part::Runs];
/// The response to parsing and running a text in one request.
pub(crate) const TO_TEXT: &[Part] = &[
    Part::Parsed,
    Part::Bound,
    Part::Parameters,
    Part::Columns,
    Part::Rows,
];
/// The response to preparing a text.
pub(crate) const TO_PARSE: &[Part] = &[Part::Parsed, Part::Parameters, Part::Columns];
/// The same with its witness.
pub(crate) const TO_PARSE_WITNESSED: &[Part] = &[
    Part::Parsed,
    Part::Parameters,
    Part::Columns,
    Part::Own(PARSE_COMPLETE_TAG),
    Part::Own(PARAMETER_DESCRIPTION_TAG),
    Part::Own(ROW_DESCRIPTION_TAG),
];
/// The response to a simple query.
pub(crate) const TO_QUERY: &[Part] = &[Part::Results];
/// The responses to a COPY, which is a simple query.
pub(crate) const TO_COPY_IN: &[Part] = &[Part::CopyIn, Part::Copied];
pub(crate) const TO_COPY_OUT: &[Part] = &[Part::CopyOut, Part::CopyRows, Part::Copied];
/// The response to closing statements.
pub(crate) const TO_CLOSE: &[Part] = &[Part::Closed];

/// A response that is being read.
pub(crate) struct Response {
    /// The parts still to come, unless an error does.
    parts: &'static [Part],
    /// Whether a row may come next.
    takes_rows: bool,
    /// The types of the parameters, and the columns, if the response describes them.
    pub(crate) params: Vec<u32>,
    pub(crate) columns: Vec<Described>,
    /// What Picodata has told with them.
    pub(crate) tables: Tables,
    /// `Some` once a COPY has begun.
    pub(crate) copy_format: Option<CopyFormat>,
    /// The row count in the last command tag, or the sum of all for `Part::Runs`; `None` before the first.
    count: Option<u64>,
    /// Whether the first command tag was that of a rollback.
    pub(crate) was_rolled_back: bool,
    /// The server's error, which is returned once the server is ready again.
    error: Option<Box<ServerError>>,
    /// What decides the outcome of that error.
    evidence: Evidence,
    /// The end of the request, as returned by [`Requests::end`](crate::postgres::channel::Requests::end).
    pub(crate) request_end: u64,
    /// Whether the last command tag is that of a SELECT, whose number is not that of changed rows.
    pub(crate) has_selected: bool,
    /// Whether the request shares the Sync of the next one. ReadyForQuery then follows only an error.
    pub(crate) shares_sync: bool,
    /// Whether the request has a row limit, at which the rows end without a command tag.
    pub(crate) is_limited: bool,
    /// The command before the statement's Bind, until it has completed.
    pub(crate) prelude: Option<Prelude>,
    /// Whether the request prepares a witness, or describes one that has not been answered yet.
    pub(crate) has_witness: bool,
}

/// The progress of reading a response, as far as it has been received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// A row is the next message.
    Row(Head),
    /// The response has ended, with this number of rows in the command tag.
    End(u64),
    /// More has to be received first.
    Wait,
}

impl Response {
    /// Creates the response, with these parts, to the request that ends at `request_end`.
    pub(crate) fn new(parts: &'static [Part], request_end: u64) -> Self {
        Response {
            parts,
            takes_rows: false,
            params: Vec::new(),
            columns: Vec::new(),
            tables: Tables::Untold,
            copy_format: None,
            count: None,
            was_rolled_back: false,
            error: None,
            evidence: Evidence::NO_STATEMENT,
            request_end,
            has_selected: false,
            shares_sync: false,
            is_limited: false,
            prelude: None,
            has_witness: false,
        }
    }

    /// Makes this the response to statements of the program.
    pub(crate) fn of(mut self, evidence: Evidence) -> Self {
        let is_simple = matches!(self.parts, [Part::Results] | [.., Part::Copied]);
        self.evidence = Evidence {
            is_simple,
            has_begun: is_simple,
            ..evidence
        };
        self
    }

    /// Returns the outcome of the request if its response never ends.
    pub(crate) fn lost_outcome(&self, channel: &Channel, cause: Cause) -> Outcome {
        // Every loop that repeats a lost query goes by this outcome.
        let may_repeat = || !channel.stream.may_be_cause(cause == Cause::Broken);
        match channel.outcome(self.request_end) {
            Outcome::Unknown if self.evidence.cannot_write() && may_repeat() => Outcome::Rejected,
            outcome => outcome,
        }
    }

    /// Reports whether the server has sent an error, and is not ready yet.
    pub(crate) fn has_error(&self) -> bool {
        self.error.is_some()
    }

    /// Reports whether a statement before the error has ended a transaction or set a savepoint.
    pub(crate) fn has_kept(&self) -> bool {
        self.evidence.has_kept
    }

    /// Reports whether statements of the driver, before that of the program, have not all succeeded.
    pub(crate) fn is_before_statement(&self) -> bool {
        self.evidence.before > 0
    }

    /// Makes this the response to a prepared statement that is bound inside a savepoint.
    pub(crate) fn expect_check(&mut self) {
        self.parts = if self.parts == TO_MANY {
            TO_CHECKED_MANY
        } else {
            TO_CHECKED
        };
    }

    /// Reports whether that savepoint is set, and the statement is not bound.
    pub(crate) fn is_in_check(&self) -> bool {
        matches!(self.parts, [Part::Bound, Part::Own(_), ..])
    }

    /// Reports whether the server has not bound a prepared statement, so that nothing of it has run.
    pub(crate) fn is_unbound(&self) -> bool {
        self.parts == TO_PREPARED
    }

    /// Makes this the response to a prepared statement that follows a BEGIN in the same request.
    pub(crate) fn after_begin(mut self) -> Self {
        self.parts = match self.parts {
            [Part::Runs] => TO_BEGIN_MANY,
            [Part::Own(_), .., Part::Runs] => TO_BEGIN_CHECKED_MANY,
            [Part::Own(_), ..] => TO_BEGIN_CHECKED,
            _ => TO_BEGIN_PREPARED,
        };
        self
    }

    /// Reads up to the next row or the end, without using the socket.
    #[inline]
    pub(crate) fn advance(&mut self, channel: &mut Channel) -> Result<Progress, Failure> {
        // Most messages are rows.
        match channel.row() {
            Some(head) if self.takes_rows => Ok(Progress::Row(head)),
            _ => self.read_on(channel),
        }
    }

    #[inline(never)]
    fn read_on(&mut self, channel: &mut Channel) -> Result<Progress, Failure> {
        while let Some(head) = channel.head().map_err(Failure::broken)? {
            let is_row = match head.tag {
                DATA_ROW_TAG => self.takes_rows,
                COPY_DATA_TAG => matches!(self.parts, [Part::CopyRows, ..]) && self.error.is_none(),
                _ => false,
            };
            if is_row {
                return Ok(Progress::Row(head));
            }
            let is_of_earlier = channel.owes_end;
            channel.take(head);
            if head.tag == READY_FOR_QUERY_TAG {
                if is_of_earlier {
                    continue;
                }
                self.evidence.has_failed_transaction = channel.has_failed_transaction();
                return self.end();
            }
            self.read(head, channel)?;
            if head.tag == COMMAND_COMPLETE_TAG {
                channel.keep_command_tag(head);
            }
            if self.shares_sync && self.parts.is_empty() && self.error.is_none() {
                return self.end();
            }
        }
        Ok(Progress::Wait)
    }

    fn take_failure(&mut self) -> Option<Failure> {
        let answer = self.error.take()?;
        Some(Failure::answered(&answer, &self.evidence))
    }

    fn end(&mut self) -> Result<Progress, Failure> {
        if let Some(failure) = self.take_failure() {
            return Err(failure);
        }
        match (self.parts, self.count) {
            ([] | [Part::Closed], count) => Ok(Progress::End(count.unwrap_or(0))),
            ([Part::Results | Part::Runs], Some(count)) => Ok(Progress::End(count)),
            // The server has not run the statement, or has not reported that it did.
            _ => Err(Failure::broken(unexpected(READY_FOR_QUERY_TAG))),
        }
    }

    /// Processes a message that is neither a row nor the end.
    fn read(&mut self, head: Head, channel: &mut Channel) -> Result<(), Failure> {
        if (self.has_witness || self.prelude.is_some()) && self.read_check(head, channel) {
            return Ok(());
        }
        let body = channel.body(head);
        if head.tag == ERROR_RESPONSE_TAG {
            let answer = ServerError::parse(body).map_err(Failure::broken)?;
            if answer.is_fatal {
                channel.is_stopped = true;
                return Err(Failure::answered(&answer, &self.evidence));
            }
            channel.unasked.note_error(&answer);
            self.error = Some(Box::new(answer));
            self.takes_rows = false;
            return Ok(());
        }
        let part = self.parts.first().filter(|_| self.error.is_none());
        if part == Some(&Part::Own(head.tag)) {
            self.go_on();
            // The first of the runs is bound already.
            self.takes_rows |= self.parts == TO_MANY;
            return Ok(());
        }
        if head.tag == COMMAND_COMPLETE_TAG {
            self.has_selected = body.starts_with(b"SELECT ");
            self.evidence.complete(body);
        }
        self.evidence.has_begun |= head.tag == BIND_COMPLETE_TAG;
        match (head.tag, part) {
            (PARSE_COMPLETE_TAG, Some(Part::Parsed))
            | (BIND_COMPLETE_TAG, Some(Part::Bound))
            | (NO_DATA_TAG, Some(Part::Columns))
            | (COPY_DONE_TAG, Some(Part::CopyRows))
            | (EMPTY_QUERY_RESPONSE_TAG, Some(Part::Rows))
                if body.is_empty() =>
            {
                self.go_on();
            }
            (PORTAL_SUSPENDED_TAG, Some(Part::Rows)) if body.is_empty() && self.is_limited => {
                self.evidence.complete(body);
                self.go_on();
            }
            (CLOSE_COMPLETE_TAG, Some(Part::Closed))
            | (EMPTY_QUERY_RESPONSE_TAG, Some(Part::Results))
                if body.is_empty() => {}
            (BIND_COMPLETE_TAG, Some(Part::Runs)) if body.is_empty() && !self.takes_rows => {
                self.takes_rows = true;
            }
            (COMMAND_COMPLETE_TAG, Some(Part::Runs)) if self.takes_rows => {
                let count = count(body).ok_or_else(malformed_tag);
                let sum = self.count.unwrap_or(0);
                self.count = Some(sum.saturating_add(count.map_err(Failure::broken)?));
                self.takes_rows = false;
            }
            (COPY_IN_RESPONSE_TAG, Some(Part::CopyIn))
            | (COPY_OUT_RESPONSE_TAG, Some(Part::CopyOut)) => {
                self.copy_format = Some(message::read_copy_format(body).map_err(Failure::broken)?);
                self.go_on();
            }
            (COMMAND_COMPLETE_TAG, Some(Part::Copied)) => {
                self.count = Some(count(body).ok_or_else(|| Failure::broken(malformed_tag()))?);
                self.go_on();
            }
            (PARAMETER_DESCRIPTION_TAG, Some(Part::Parameters)) => {
                self.params = message::read_params(body).map_err(Failure::broken)?;
                self.go_on();
            }
            (ROW_DESCRIPTION_TAG, Some(Part::Columns)) => {
                self.columns = message::read_columns(body).map_err(Failure::broken)?;
                self.go_on();
            }
            (ROW_DESCRIPTION_TAG, Some(Part::Results)) => {
                self.columns = message::read_columns(body).map_err(Failure::broken)?;
                self.takes_rows = true;
            }
            (COMMAND_COMPLETE_TAG, Some(part @ (Part::Rows | Part::Results))) => {
                let count = count(body).ok_or_else(malformed_tag);
                let is_first = self.count.is_none();
                self.count = Some(count.map_err(Failure::broken)?);
                self.was_rolled_back |= is_first && body == ROLLED_BACK;
                if body == COMMITTED || body == PREPARED {
                    channel.transactions_ended += 1;
                }
                match part {
                    Part::Rows => {
                        self.go_on();
                        if !self.parts.is_empty() {
                            // This was the BEGIN before the statement.
                            self.count = None;
                            self.evidence.completed = 0;
                            self.evidence.has_begun = false;
                        }
                    }
                    _ => self.takes_rows = false,
                }
            }
            // This includes anything after an error: the server skips everything up to the Sync.
            _ => return Err(Failure::broken(unexpected(head.tag))),
        }
        Ok(())
    }

    /// Processes a message of the [checks](crate::postgres::unnoticed) around a Bind. Returns false if it is another one. The
    /// statement counts as bound only when its witness has been described.
    fn read_check(&mut self, head: Head, channel: &mut Channel) -> bool {
        let is_at_bind = self.is_unbound() || self.is_in_check() || self.parts == TO_MANY;
        if !is_at_bind || self.error.is_some() {
            return false;
        }
        match (head.tag, self.prelude) {
            (CLOSE_COMPLETE_TAG | PARSE_COMPLETE_TAG, Some(_))
            | (BIND_COMPLETE_TAG, _)
            | (PARAMETER_DESCRIPTION_TAG, None) => {}
            (DATA_ROW_TAG, Some(_)) => {
                let body = channel.stream.consumed(channel.body(head).len());
                channel.hiding.note_row(body);
            }
            (COMMAND_COMPLETE_TAG, Some(prelude)) => {
                channel.hiding.note_done(prelude);
                self.prelude = None;
            }
            (ROW_DESCRIPTION_TAG, None) => {
                (self.has_witness, self.evidence.has_begun) = (false, true);
                match self.parts == TO_MANY {
                    true => self.takes_rows = true,
                    false => self.go_on(),
                }
            }
            _ => return false,
        }
        true
    }

    /// Moves on to the next part.
    fn go_on(&mut self) {
        self.parts = self.parts.get(1..).unwrap_or_default();
        self.takes_rows = self.parts == [Part::Rows];
    }

    /// Waits until more has been received. If the server has already reported an error and the wait fails,
    /// returns the server's error.
    pub(crate) fn wait(&mut self, channel: &mut Channel, call: &Call<'_>) -> Result<(), Failure> {
        channel
            .receive(call)
            .map_err(|failure| match self.take_failure() {
                Some(answered) if failure.cause == Cause::Broken => Failure::broken(answered.error),
                Some(answered) => {
                    channel.owes_end = true;
                    answered
                }
                None => failure,
            })
    }

    /// Waits for a row or the end. Does not consume the row.
    pub(crate) fn next(
        &mut self,
        channel: &mut Channel,
        call: &Call<'_>,
    ) -> Result<Progress, Failure> {
        loop {
            match self.advance(channel)? {
                Progress::Wait => self.wait(channel, call)?,
                progress => return Ok(progress),
            }
        }
    }

    /// Skips up to `limit` rows that have been received, and returns what comes next.
    pub(crate) fn skip(
        &mut self,
        channel: &mut Channel,
        limit: usize,
    ) -> Result<Progress, Failure> {
        for _ in 0..limit {
            match self.advance(channel)? {
                Progress::Row(head) => channel.take(head),
                progress => return Ok(progress),
            }
        }
        self.advance(channel)
    }

    /// Reads the response to its end and skips its rows. Returns the number of rows in the command tag.
    pub(crate) fn finish(
        &mut self,
        channel: &mut Channel,
        call: &Call<'_>,
    ) -> Result<u64, Failure> {
        let mut has_waited = false;
        loop {
            if let Progress::End(count) = self.skip(channel, usize::MAX)? {
                return Ok(count);
            }
            // Rows may arrive endlessly, and so fast that no wait ever checks the deadline.
            if std::mem::replace(&mut has_waited, true) {
                call.check().map_err(Failure::waiting)?;
            }
            self.wait(channel, call)?;
        }
    }
}

/// Returns the number at the end of a command tag such as `INSERT 0 5`, or 0 if there is none. Returns `None` if the
/// body is not a command tag.
fn count(body: &[u8]) -> Option<u64> {
    let text = body.strip_suffix(&[0])?;
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit());
    let (before, number) = text.split_at(text.len() - digits.count());
    if before.contains(&0) || !before.is_ascii() {
        return None;
    }
    if !matches!(before, [] | [.., b' ']) {
        return Some(0);
    }
    number.iter().try_fold(0_u64, |sum, digit| {
        sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'))
    })
}

#[cold]
fn malformed_tag() -> Error {
    Error::new(
        ErrorKind::Protocol,
        "the server sent a malformed command tag",
    )
}
