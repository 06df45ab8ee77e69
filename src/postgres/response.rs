//! Reads the response to one request, in the input buffer, and the rows in it.
//!
//! Every message is checked against what the request calls for. If the command tag is missing, or anything unexpected
//! precedes it, the response is invalid and the connection is given up.

use std::sync::Arc;

use postgres_protocol::message::backend::{
    BIND_COMPLETE_TAG, CLOSE_COMPLETE_TAG, COMMAND_COMPLETE_TAG, DATA_ROW_TAG,
    EMPTY_QUERY_RESPONSE_TAG, ERROR_RESPONSE_TAG, NO_DATA_TAG, PARAMETER_DESCRIPTION_TAG,
    PARSE_COMPLETE_TAG, PORTAL_SUSPENDED_TAG, READY_FOR_QUERY_TAG, ROW_DESCRIPTION_TAG,
};

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, NextRow};
use crate::postgres::channel::{Channel, Head, unexpected};
use crate::postgres::error::{Cause, Failure};
use crate::postgres::message;
use crate::postgres::message::Described;
use crate::postgres::outcome::Evidence;
use crate::postgres::server_error::ServerError;
use crate::postgres::statements::{Kind, RowShape};
use crate::postgres::value::decode::read_row;
use crate::value::row::Cell;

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
/// The response to a simple query.
pub(crate) const TO_QUERY: &[Part] = &[Part::Results];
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
            count: None,
            was_rolled_back: false,
            error: None,
            evidence: Evidence::NO_STATEMENT,
            request_end,
            has_selected: false,
            shares_sync: false,
            is_limited: false,
        }
    }

    /// Makes this the response to statements of the program.
    pub(crate) fn of(mut self, evidence: Evidence) -> Self {
        let is_simple = self.parts == TO_QUERY;
        self.evidence = Evidence {
            is_simple,
            has_begun: is_simple,
            ..evidence
        };
        self
    }

    /// Reports whether a statement before the error has ended a transaction or set a savepoint.
    pub(crate) fn has_kept(&self) -> bool {
        self.evidence.has_kept
    }

    /// Makes this the response to a prepared statement that follows a BEGIN in the same request.
    pub(crate) fn after_begin(mut self) -> Self {
        self.parts = match self.parts {
            [Part::Runs] => TO_BEGIN_MANY,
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
            if head.tag == DATA_ROW_TAG && self.takes_rows {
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
        let body = channel.body(head);
        if head.tag == ERROR_RESPONSE_TAG {
            let answer = ServerError::parse(body).map_err(Failure::broken)?;
            if answer.is_fatal {
                channel.is_stopped = true;
                return Err(Failure::answered(&answer, &self.evidence));
            }
            self.error = Some(Box::new(answer));
            self.takes_rows = false;
            return Ok(());
        }
        let part = self.parts.first().filter(|_| self.error.is_none());
        if head.tag == COMMAND_COMPLETE_TAG {
            self.has_selected = body.starts_with(b"SELECT ");
            self.evidence.complete(body);
        }
        self.evidence.has_begun |= head.tag == BIND_COMPLETE_TAG;
        match (head.tag, part) {
            (PARSE_COMPLETE_TAG, Some(Part::Parsed))
            | (BIND_COMPLETE_TAG, Some(Part::Bound))
            | (NO_DATA_TAG, Some(Part::Columns))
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

/// The state of reading a result set.
#[derive(Default)]
pub(crate) struct RowReader {
    /// `None` once all rows have been read.
    pub(crate) response: Option<Response>,
    /// An error that occurred while rows were skipped, and has not been returned yet.
    failure: Option<Failure>,
    /// Whether it is proven that the statement writes nothing.
    pub(crate) writes_nothing: bool,
    /// See [`Prepared::plain_read`](crate::postgres::statements::Prepared::plain_read).
    pub(crate) plain_read: Option<Arc<str>>,
    /// Whether each row is one that the statement has changed.
    pub(crate) has_changed_rows: bool,
    pub(crate) shape: RowShape,
    pub(crate) cells: Vec<Cell>,
    /// The data that the spans of the cells refer to: the message itself, or in `written` a copy of it,
    /// followed by converted values.
    message: Option<Head>,
    written: Vec<u8>,
}

/// The memory that is kept for `written` after a result set, in bytes.
const KEEP_SIZE: usize = 256 * 1024;

impl RowReader {
    pub(crate) fn begin(&mut self, shape: RowShape, response: Response, kind: Kind) {
        self.shape = shape;
        self.response = Some(response);
        self.failure = None;
        self.writes_nothing = kind.has_written_nothing(None);
        self.plain_read = None;
        self.has_changed_rows = kind.changes_rows;
        self.clear();
    }

    /// Begins a result set without rows, for a statement that was not sent.
    pub(crate) fn begin_empty(&mut self) {
        self.end();
        self.shape = RowShape::default();
        self.writes_nothing = true;
        self.has_changed_rows = false;
    }

    /// Begins the result set of a statement that has returned no rows, but `result`.
    pub(crate) fn begin_ended(&mut self, shape: RowShape, kind: Kind, result: ExecResult) {
        self.end();
        self.shape = shape;
        self.writes_nothing = kind.has_written_nothing(Some(result.rows_affected));
        self.has_changed_rows = kind.changes_rows;
    }

    pub(crate) fn end(&mut self) {
        self.response = None;
        self.failure = None;
        self.clear();
        self.written.shrink_to(KEEP_SIZE);
    }

    fn clear(&mut self) {
        self.cells.clear();
        self.message = None;
        self.written.clear();
    }

    pub(crate) fn is_open(&self) -> bool {
        self.response.is_some()
    }

    pub(crate) fn data<'a>(&'a self, channel: &'a Channel) -> &'a [u8] {
        match self.message {
            _ if !self.written.is_empty() => &self.written,
            Some(head) => channel.body(head),
            None => &[],
        }
    }

    /// Skips the rows that have been received. Returns true if none are left. An error is
    /// kept, to be returned later.
    pub(crate) fn skip(&mut self, channel: &mut Channel) -> bool {
        self.clear();
        let Some(response) = &mut self.response else {
            return true;
        };
        match response.skip(channel, usize::MAX) {
            Ok(Progress::End(_)) => {
                self.end();
                true
            }
            Ok(_) => false,
            Err(failure) => {
                self.failure = Some(failure);
                false
            }
        }
    }

    /// Takes the response, to be read to its end, or the error that occurred while rows were skipped.
    pub(crate) fn take(&mut self) -> Option<Result<Response, Failure>> {
        let response = self.response.take()?;
        let failure = self.failure.take();
        self.end();
        Some(failure.map_or(Ok(response), Err))
    }

    /// Moves to the next row, if it has been received.
    #[inline]
    pub(crate) fn next(&mut self, channel: &mut Channel) -> Result<NextRow, Failure> {
        let Some(response) = &mut self.response else {
            return Ok(NextRow::End);
        };
        let head = match response.advance(channel)? {
            Progress::Row(head) => head,
            Progress::Wait => return Ok(NextRow::Wait),
            Progress::End(_) => return Ok(NextRow::End),
        };
        channel.take(head);
        self.message = Some(head);
        self.cells.clear();
        self.written.clear();
        let (forms, body) = (&self.shape.forms, channel.body(head));
        match read_row(forms, body, &mut self.cells, &mut self.written) {
            Ok(()) => Ok(NextRow::Row),
            Err(error) => {
                // The cells before the faulty one have been read.
                let index = self.cells.len();
                let name = self.shape.columns.name(index).unwrap_or("?");
                let error = error.context(format_args!("column {index} ({name:?})"));
                Err(Failure::broken(error.with_outcome(Outcome::Unknown)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Outcome;
    use crate::net::deadline::Deadline;
    use crate::net::socket::Socket;
    use crate::postgres::message;
    use crate::postgres::options::ConnectOptions;
    use crate::postgres::server::Server;
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    /// Returns a connection to a server that has been asked to run one statement.
    fn pair() -> (Channel, UnixStream) {
        let (ours, mut peer) = UnixStream::pair().unwrap();
        let options = ConnectOptions::new(Server::Postgres, "user");
        let mut channel = Channel::new(Socket::new(ours.into()).unwrap(), &options);
        peer.write_all(&said(READY_FOR_QUERY_TAG, b"I")).unwrap();
        channel.drain(&soon()).unwrap();
        channel.logged_in();
        let queued: Result<u64> = channel.queue(|requests| {
            message::sync(requests.messages)?;
            Ok(requests.end())
        });
        queued.unwrap();
        channel.send_now();
        // Closing a Unix socket resets the connection if the socket has unread bytes.
        peer.read_exact(&mut [0; 5]).unwrap();
        (channel, peer)
    }

    fn said(tag: u8, body: &[u8]) -> Vec<u8> {
        let len = (body.len() as u32 + 4).to_be_bytes();
        [&[tag], len.as_slice(), body].concat()
    }

    fn row(text: &[u8]) -> Vec<u8> {
        let len = (text.len() as u32).to_be_bytes();
        said(
            DATA_ROW_TAG,
            &[&1u16.to_be_bytes(), len.as_slice(), text].concat(),
        )
    }

    fn ready() -> Vec<u8> {
        said(READY_FOR_QUERY_TAG, b"T")
    }

    fn failed(severity: &str) -> Vec<u8> {
        let body = format!("V{severity}\0C22012\0Mdivision by zero\0\0");
        said(ERROR_RESPONSE_TAG, body.as_bytes())
    }

    fn soon() -> Call<'static> {
        Call::until(Deadline::after(Duration::from_secs(5)))
    }

    /// Reads what has been received. Appends the lengths of the rows to `rows`, and returns the row count at the end.
    fn read(response: &mut Response, channel: &mut Channel, rows: &mut Vec<usize>) -> Option<u64> {
        loop {
            match response.advance(channel).unwrap() {
                Progress::Row(head) => {
                    channel.take(head);
                    rows.push(channel.body(head).len());
                }
                Progress::End(count) => return Some(count),
                Progress::Wait => return None,
            }
        }
    }

    /// Waits for a response to fail.
    fn failure(answer: &[Vec<u8>], call: &Call<'_>) -> (Failure, Channel) {
        let (mut channel, mut peer) = pair();
        peer.write_all(&answer.concat()).unwrap();
        let mut response = Response::new(TO_PREPARED, 0);
        loop {
            match response.advance(&mut channel) {
                Ok(Progress::Row(head)) => channel.take(head),
                Ok(Progress::Wait) => {
                    if let Err(failure) = response.wait(&mut channel, call) {
                        return (failure, channel);
                    }
                }
                Ok(Progress::End(count)) => panic!("the answer ends well, with {count}"),
                Err(failure) => return (failure, channel),
            }
        }
    }

    #[test]
    fn the_late_end_of_an_error_is_not_the_next_response() {
        let (mut channel, mut peer) = pair();
        let queued: Result<u64> = channel.queue(|requests| {
            message::sync(requests.messages)?;
            Ok(requests.end())
        });
        queued.unwrap();
        peer.write_all(&failed("ERROR")).unwrap();
        let call = Call::until(Deadline::after(Duration::from_millis(50)));
        let error = Response::new(TO_PREPARED, 0).next(&mut channel, &call);
        assert_eq!(error.unwrap_err().error.sqlstate(), Some("22012"));
        assert_eq!(channel.outstanding(), 1);
        let rest = [
            ready(),
            said(BIND_COMPLETE_TAG, b""),
            said(COMMAND_COMPLETE_TAG, b"SELECT 3\0"),
            ready(),
        ];
        peer.write_all(&rest.concat()).unwrap();
        let next = Response::new(TO_PREPARED, 0).next(&mut channel, &soon());
        assert_eq!(next.unwrap(), Progress::End(3));
        assert!(channel.is_drained());
    }

    #[test]
    fn a_response_is_read_in_any_portions() {
        let described = [b"\0\x01t\0", [0; 6].as_slice(), &[0, 0, 0, 25], &[0; 8]].concat();
        let bound = said(BIND_COMPLETE_TAG, b"");
        let to_text = [
            said(PARSE_COMPLETE_TAG, b""),
            bound.clone(),
            said(PARAMETER_DESCRIPTION_TAG, b"\0\0"),
            said(ROW_DESCRIPTION_TAG, &described),
        ];
        is_read_however_it_is_cut(TO_PREPARED, &bound, 0);
        is_read_however_it_is_cut(TO_TEXT, &to_text.concat(), 1);
        let columns = said(ROW_DESCRIPTION_TAG, &described);
        is_read_however_it_is_cut(TO_QUERY, &columns, 1);
    }

    fn is_read_however_it_is_cut(parts: &'static [Part], begin: &[u8], columns: usize) {
        let answer = [
            begin.to_vec(),
            row(b"one"),
            said(b'N', b"SNOTICE\0C00000\0Mlook\0\0"),
            row(b""),
            said(b'S', b"TimeZone\0UTC\0"),
            said(COMMAND_COMPLETE_TAG, b"SELECT 2\0"),
            ready(),
        ]
        .concat();
        for cut in 0..=answer.len() {
            let (mut channel, mut peer) = pair();
            let (mut response, mut rows) = (Response::new(parts, 0), Vec::new());
            let (first, second) = answer.split_at(cut);
            let mut end = None;
            for piece in [first, second] {
                if piece.is_empty() {
                    continue;
                }
                assert_eq!(end, None, "cut at {cut}");
                peer.write_all(piece).unwrap();
                channel.stream.fill_now().unwrap();
                end = read(&mut response, &mut channel, &mut rows);
                assert_eq!(end.is_some(), channel.is_drained(), "cut at {cut}");
            }
            assert_eq!((end, rows.as_slice()), (Some(2), &[9, 6][..]), "{cut}");
            assert_eq!(channel.transaction_status(), Some(b'T'));
            assert_eq!(response.columns.len(), columns);

            // The same if nothing more arrives.
            let (mut channel, mut peer) = pair();
            peer.write_all(first).unwrap();
            drop(peer);
            let mut response = Response::new(parts, 0);
            let mut waited = Ok(());
            while waited.is_ok() && read(&mut response, &mut channel, &mut rows).is_none() {
                waited = response.wait(&mut channel, &soon());
            }
            let cause = waited.map_err(|failure| failure.cause);
            let expected = if first == answer {
                Ok(())
            } else {
                Err(Cause::Broken)
            };
            assert_eq!(cause, expected, "cut at {cut}");
        }
    }

    #[test]
    fn a_large_row_takes_memory_as_it_arrives_and_frees_it() {
        let (mut channel, mut peer) = pair();
        let large = 3 << 20;
        let writer = std::thread::spawn(move || {
            let end = [said(COMMAND_COMPLETE_TAG, b"SELECT 1\0"), ready()].concat();
            let parts = [said(BIND_COMPLETE_TAG, b""), row(&vec![b'x'; large]), end];
            peer.write_all(&parts.concat()).unwrap();
            peer
        });
        let (mut response, mut rows) = (Response::new(TO_PREPARED, 0), Vec::new());
        let mut most = 0;
        while read(&mut response, &mut channel, &mut rows).is_none() {
            response.wait(&mut channel, &soon()).unwrap();
            most = most.max(channel.stream.input_size());
        }
        assert_eq!(rows, [large + 6]);
        assert!((large..3 * large).contains(&most), "{most}");
        channel.stream.release();
        assert!(channel.stream.input_size() <= 256 * 1024);
        writer.join().unwrap();

        // The announced length alone takes no memory.
        let (mut channel, mut peer) = pair();
        peer.write_all(b"D\x3f\xff\xff\xff").unwrap();
        drop(peer);
        let failure = Response::new(TO_PREPARED, 0)
            .wait(&mut channel, &soon())
            .unwrap_err();
        assert_eq!(failure.error.kind(), ErrorKind::Disconnected);
        assert!(channel.stream.input_size() < 1 << 20);
    }

    #[test]
    fn an_error_among_rows_is_returned_when_the_server_is_ready() {
        let rows = [said(BIND_COMPLETE_TAG, b""), row(b"one"), failed("ERROR")];
        let answer = [&rows[..], &[ready()]].concat();
        let (failure, channel) = self::failure(&answer, &soon());
        assert_eq!(failure.cause, Cause::Answered);
        assert_eq!(failure.error.outcome(), Outcome::Rejected);
        assert!(channel.is_drained());
        // The error is not lost if the server is not ready in time, and the session knows that it is not.
        let call = Call::until(Deadline::after(Duration::from_millis(20)));
        let (failure, channel) = self::failure(&rows, &call);
        assert_eq!(failure.error.message(), "division by zero");
        assert_eq!(failure.cause, Cause::Answered);
        assert!(!channel.is_drained());
    }

    #[test]
    fn unexpected_messages_break_a_response() {
        let bound = said(BIND_COMPLETE_TAG, b"");
        let done = said(COMMAND_COMPLETE_TAG, b"INSERT 0 1\0");
        for answer in [
            vec![row(b"not bound")],
            vec![bound.clone(), bound.clone()],
            vec![bound.clone(), said(b'T', &[0, 0])],
            vec![said(PARSE_COMPLETE_TAG, b"")],
            vec![bound.clone(), said(NO_DATA_TAG, b"")],
            vec![ready()],
            vec![bound.clone(), ready()],
            vec![bound.clone(), done.clone(), done.clone(), ready()],
            vec![bound.clone(), done.clone(), row(b"late"), ready()],
            vec![bound.clone(), done.clone(), said(READY_FOR_QUERY_TAG, b"X")],
            vec![bound.clone(), done.clone(), said(READY_FOR_QUERY_TAG, b"")],
            vec![
                bound.clone(),
                done.clone(),
                said(READY_FOR_QUERY_TAG, b"II"),
            ],
            vec![bound.clone(), failed("ERROR"), done.clone(), ready()],
            vec![bound.clone(), b"D\0\0\0\x03".to_vec()],
            vec![bound.clone(), b"D\xff\xff\xff\xff".to_vec()],
            vec![said(ERROR_RESPONSE_TAG, b"Mno code\0\0")],
        ] {
            let (failure, _) = failure(&answer, &soon());
            assert_eq!(failure.cause, Cause::Broken, "{answer:?}");
            assert_eq!(failure.error.kind(), ErrorKind::Protocol, "{answer:?}");
        }
        let (failure, _) = failure(&[bound, failed("FATAL")], &soon());
        assert_eq!(failure.cause, Cause::Broken);
        assert_eq!(failure.error.message(), "division by zero");
    }

    #[test]
    fn the_count_is_the_last_number_of_the_tag() {
        for (tag, expected) in [
            (&b"INSERT 0 5\0"[..], Some(5)),
            (b"UPDATE 12\0", Some(12)),
            (b"CREATE TABLE\0", Some(0)),
            (b"\0", Some(0)),
            (b"", None),
            (b"UPDATE 12", None),
            (b"UPDATE\0 12\0", None),
            (b"UPDATE 18446744073709551616\0", None),
            (b"\xff 12\0", None),
        ] {
            assert_eq!(count(tag), expected);
        }
    }
}
