//! The connection of a session. Sends and receives whole messages, and counts the outstanding responses: those whose
//! ReadyForQuery has not arrived yet.
//!
//! A response that is abandoned because its call has ended stays outstanding, and is skipped before the next request.

use postgres_protocol::message::backend::{
    BIND_COMPLETE_TAG, COMMAND_COMPLETE_TAG, DATA_ROW_TAG, ERROR_RESPONSE_TAG, NOTICE_RESPONSE_TAG,
    NOTIFICATION_RESPONSE_TAG, PARAMETER_STATUS_TAG, PORTAL_SUSPENDED_TAG, READY_FOR_QUERY_TAG,
};

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::{Stream, Submission};
use crate::postgres::error::{Cause, Failure};
use crate::postgres::options::ConnectOptions;
use crate::postgres::settings::Settings;
use crate::postgres::unasked::Unasked;
use crate::postgres::unnoticed::Hiding;

/// The size of a message's tag and length, in bytes. The length counts itself but not the tag.
const HEADER: usize = 5;
const FLUSH: [u8; HEADER] = *b"H\0\0\0\x04";
const TERMINATE: [u8; HEADER] = *b"X\0\0\0\x04";
/// The transaction status in a ReadyForQuery: no transaction, an open one, a failed one.
const IDLE: u8 = b'I';
const OPEN: u8 = b'T';
const FAILED: u8 = b'E';
/// The longest accepted message, in bytes: PostgreSQL's own limit (`MaxAllocSize`, src/include/utils/memutils.h).
const MAX_MESSAGE: usize = 0x3fff_ffff;
/// The longest accepted message during login. Other protocols appear to announce more: `HTTP/1.1`
/// reads as a length of 1.4 GB.
pub(crate) const MAX_LOGIN: usize = 1 << 20;
/// The least number of bytes of a long message to wait for at once; once more has arrived, it is twice that. So a
/// length that the server announces takes no memory by itself.
const STEP: usize = 64 * 1024;

/// The tag and the length of a message that has been received in full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) tag: u8,
    /// The length including the tag, in bytes.
    pub(crate) len: usize,
}

pub(crate) struct Channel {
    /// Requests are written to it only by [`Channel::queue`], which counts their responses.
    pub(crate) stream: Stream,
    /// The number of ReadyForQuery messages that the server has still to send.
    outstanding: u64,
    /// Whether the next ReadyForQuery ends a response whose error was returned without waiting for it. The next reader
    /// skips it.
    pub(crate) owes_end: bool,
    /// The transaction status in the last ReadyForQuery.
    status: u8,
    /// How often the server has reported that a transaction was committed, or that none is open.
    /// If the number has grown since a transaction began, that transaction may have been applied, and so
    /// may anything done since.
    pub(crate) transactions_ended: u64,
    /// The last command tag, without its NUL.
    pub(crate) command_tag: Vec<u8>,
    max_message: usize,
    /// Whether the connection is unusable.
    pub(crate) is_broken: bool,
    /// Whether the server has ended the session, or has been asked to stop what it runs in it.
    pub(crate) is_stopped: bool,
    /// The reset of the session, until its response has been skipped.
    reset: Option<PendingReset>,
    /// Whether the server has run none of the outstanding requests, because the reset before them has failed.
    is_refused: bool,
    /// The error that ended the connection, until it is returned to a caller.
    end: Option<Error>,
    /// The settings that the server has reported for the session.
    pub(crate) settings: Settings,
    pub(crate) unasked: Unasked,
    pub(crate) hiding: Hiding,
    /// How often the server has warned that it no longer waits for a synchronous standby.
    pub(crate) unreplicated: u64,
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.terminate();
    }
}

/// A reset of the session whose response has not arrived in full.
struct PendingReset {
    /// The number of its ReadyForQuery messages that are still to come.
    ends: u8,
    error: Option<Error>,
}

/// The requests that [`Channel::queue`] queues.
pub(crate) struct Requests<'a> {
    pub(crate) messages: &'a mut Vec<u8>,
    /// The position of the first byte of `messages`, counted in all bytes ever queued.
    base: u64,
    /// The length of `messages` before these requests.
    start: usize,
    count: u64,
}

impl Requests<'_> {
    /// Marks the end of a request: a Sync or a Query. Returns the position up to which the server
    /// needs the request to run it.
    pub(crate) fn end(&mut self) -> u64 {
        self.count += 1;
        // The server runs a statement even if it never receives the Sync after it.
        self.base + (self.messages.len() - HEADER) as u64
    }

    /// Removes all of them.
    pub(crate) fn withdraw(&mut self) {
        self.messages.truncate(self.start);
        self.count = 0;
    }

    /// Removes the final Sync of the last request, which then shares that of the next one.
    pub(crate) fn share_sync(&mut self) {
        self.messages.truncate(self.messages.len() - HEADER);
        self.count -= 1;
    }

    /// Like [`share_sync`](Requests::share_sync), but the server still sends its response at once.
    pub(crate) fn flush_in_place_of_sync(&mut self) {
        self.share_sync();
        self.messages.extend_from_slice(&FLUSH);
    }
}

/// Removes an incomplete request, even if a conversion of the caller panics while it is written.
struct Queue<'a> {
    stream: &'a mut Stream,
    start: u64,
    is_complete: bool,
}

impl Drop for Queue<'_> {
    fn drop(&mut self) {
        if !self.is_complete {
            self.stream.unqueue(self.start);
        }
    }
}

/// Responses that are set aside to be read later.
pub(crate) struct SavedResponses {
    bytes: Vec<u8>,
    outstanding: u64,
    owes_end: bool,
    /// The transaction status after the last of them.
    status: u8,
}

impl SavedResponses {
    /// Reports whether a transaction has failed and is not rolled back yet.
    pub(crate) fn has_failed(&self) -> bool {
        self.status == FAILED
    }
}

impl Channel {
    /// Creates the channel of a new connection, over which nothing has been sent yet.
    pub(crate) fn new(socket: Socket, options: &ConnectOptions) -> Self {
        Channel {
            stream: Stream::new(socket),
            // The login ends with a ReadyForQuery.
            outstanding: 1,
            owes_end: false,
            status: IDLE,
            transactions_ended: 0,
            command_tag: Vec::new(),
            max_message: MAX_LOGIN,
            is_broken: false,
            is_stopped: false,
            reset: None,
            is_refused: false,
            end: None,
            settings: Settings::default(),
            unasked: Unasked::new(options),
            hiding: Hiding::default(),
            unreplicated: 0,
        }
    }

    /// Accepts longer messages from now on.
    pub(crate) fn logged_in(&mut self) {
        self.max_message = MAX_MESSAGE;
    }

    /// Makes the connection unusable, and tells an idle server so. PostgreSQL would count the session as abandoned, and PgBouncer would
    /// log it. Never blocks, and in a forked child sends nothing, since the session is the parent's.
    pub(crate) fn terminate(&mut self) {
        let is_at_rest = self.outstanding() == 0 && self.stream.unsent().is_empty();
        if !std::mem::replace(&mut self.is_broken, true) && is_at_rest && self.stream.is_ours() {
            // The connection ends either way.
            let _ = self.stream.socket().try_write(&TERMINATE);
        }
    }

    fn end_with(&mut self, error: Error) {
        self.end = Some(error);
        self.is_broken = true;
    }

    /// Returns the error that ended the connection, or a general one if that was returned before.
    pub(crate) fn ending(&mut self) -> Error {
        self.end.take().unwrap_or_else(given_up)
    }

    /// Returns the outcome of a request that ends at this position and got no response.
    pub(crate) fn outcome(&self, end: u64) -> Outcome {
        match self.is_refused || self.stream.sent() < end {
            true => Outcome::NotSent,
            false => Outcome::Unknown,
        }
    }

    /// Returns the number of ReadyForQuery messages that are outstanding for responses that have not been read.
    pub(crate) fn outstanding(&self) -> u64 {
        self.outstanding.saturating_sub(u64::from(self.owes_end))
    }

    /// Reports whether no response is outstanding.
    pub(crate) fn is_drained(&self) -> bool {
        self.outstanding == 0
    }

    /// Returns the transaction status in the last ReadyForQuery, `I` if no transaction is open. Returns `None` while
    /// a response is outstanding.
    pub(crate) fn transaction_status(&self) -> Option<u8> {
        self.is_drained().then_some(self.status)
    }

    /// Reports whether the last ReadyForQuery has reported a failed transaction.
    pub(crate) fn has_failed_transaction(&self) -> bool {
        self.status == FAILED
    }

    /// Queues the requests that `write` writes, or nothing if it fails.
    pub(crate) fn queue<T, E>(
        &mut self,
        write: impl FnOnce(&mut Requests<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut queue = Queue {
            start: self.stream.queued(),
            stream: &mut self.stream,
            is_complete: false,
        };
        let messages = queue.stream.output();
        let mut requests = Requests {
            base: queue.start - messages.len() as u64,
            start: messages.len(),
            messages,
            count: 0,
        };
        let written = write(&mut requests)?;
        self.outstanding += requests.count;
        queue.is_complete = true;
        Ok(written)
    }

    /// Sends the `requests` that `write` writes, which reset the session. Their responses are skipped when they arrive.
    pub(crate) fn send_reset(
        &mut self,
        requests: u8,
        write: impl FnOnce(&mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        self.queue(|queued| write(queued.messages))?;
        self.reset = Some(PendingReset {
            ends: requests,
            error: None,
        });
        self.settings.is_being_reset = self.settings.has_changed();
        self.send_now();
        Ok(())
    }

    pub(crate) fn is_resetting(&self) -> bool {
        self.reset.is_some()
    }

    /// Reports whether the server has reported a setting that the user of the session has changed.
    pub(crate) fn has_changed_settings(&self) -> bool {
        self.settings.has_changed() && !self.is_resetting()
    }

    /// Waits for the response to the reset, if there is one.
    pub(crate) fn finish_reset(&mut self, call: &Call<'_>) -> Result<(), Failure> {
        while self.is_resetting() {
            self.receive(call)?;
            self.skip_received()?;
        }
        Ok(())
    }

    /// Skips a message of the response to the reset. Fails at its end if the reset has failed.
    #[cold]
    fn skip_reset(&mut self, head: Head, mut reset: PendingReset) -> Result<()> {
        self.stream.consume(head.len);
        match head.tag {
            ERROR_RESPONSE_TAG => {
                let failure = Failure::of_response(self.body(head)).map_err(|bad| bad.error)?;
                if failure.cause == Cause::Broken {
                    (self.is_refused, self.is_stopped) = (true, true);
                    return Err(failure.error);
                }
                reset.error.get_or_insert(failure.error);
            }
            READY_FOR_QUERY_TAG => reset.ends -= 1,
            _ => {}
        }
        if reset.ends > 0 {
            self.reset = Some(reset);
            return Ok(());
        }
        self.settings.keep();
        self.settings.is_being_reset = false;
        let Some(error) = reset.error else {
            return Ok(());
        };
        self.is_refused = self.body(head) == [FAILED];
        self.is_stopped = self.is_refused;
        let text = format!(
            "the session cannot be reset for its next user: {}",
            error.message()
        );
        Err(Error::new(ErrorKind::Disconnected, text).with_source(error))
    }

    /// Sends as much as the socket accepts without blocking.
    pub(crate) fn send_now(&mut self) {
        if let Err(error) = self.stream.flush_some() {
            self.end_with(error);
        }
    }

    /// Sends what is queued, for a response that is awaited elsewhere. Never blocks.
    pub(crate) fn submit(&mut self) -> Submission {
        self.stream.submit().unwrap_or_else(|error| {
            self.end_with(error);
            Submission::Part
        })
    }

    /// Reports whether the connection is usable, with no response outstanding and no unread bytes.
    pub(crate) fn is_at_rest(&self) -> bool {
        !self.is_broken && self.is_drained() && self.stream.unread().is_empty()
    }

    /// Waits until the next message has been received in full. Sends what is queued in the meantime.
    pub(crate) fn receive(&mut self, call: &Call<'_>) -> Result<(), Failure> {
        if self.is_broken {
            return Err(Failure::broken(self.ending()));
        }
        while self.peek().map_err(Failure::waiting)?.is_none() {
            let unread = self.stream.unread();
            let len = self.announced(unread).map_err(Failure::waiting)?;
            let at_once = STEP.max(2 * unread.len());
            let filled = self.stream.fill(len.min(at_once), call);
            filled.map_err(Failure::waiting)?;
        }
        Ok(())
    }

    /// Returns the next message if it is a row and has been received in full.
    #[inline]
    pub(crate) fn row(&self) -> Option<Head> {
        let unread = self.stream.unread();
        let [DATA_ROW_TAG, a, b, c, d, ..] = *unread else {
            return None;
        };
        let len = u32::from_be_bytes([a, b, c, d]) as usize + 1;
        (HEADER..=unread.len()).contains(&len).then_some(Head {
            tag: DATA_ROW_TAG,
            len,
        })
    }

    /// Returns the next message that belongs to a response, if it has been received in full. Consumes the messages
    /// before it that the server sends on its own.
    #[inline(always)]
    pub(crate) fn head(&mut self) -> Result<Option<Head>> {
        // The usual messages of a response are short, and need none of the other checks.
        let unread = self.stream.unread();
        let (tag, len) = match *unread {
            [] => return Ok(None),
            _ if self.reset.is_some() => return self.any_head(),
            [READY_FOR_QUERY_TAG, 0, 0, 0, 5, IDLE | OPEN, ..] => (READY_FOR_QUERY_TAG, HEADER + 1),
            [
                tag @ (BIND_COMPLETE_TAG | DATA_ROW_TAG | COMMAND_COMPLETE_TAG
                | PORTAL_SUSPENDED_TAG),
                0,
                0,
                0,
                len @ 4..=u8::MAX,
                ..,
            ] if usize::from(len) < unread.len() => (tag, usize::from(len) + 1),
            _ => return self.any_head(),
        };
        Ok(Some(Head { tag, len }))
    }

    #[inline(never)]
    fn any_head(&mut self) -> Result<Option<Head>> {
        while let Some(head) = self.peek()? {
            if let NOTICE_RESPONSE_TAG | NOTIFICATION_RESPONSE_TAG | PARAMETER_STATUS_TAG = head.tag
            {
                self.take(head);
                self.note(head);
                // Those before the end of a reset are for the previous user.
                if head.tag == NOTIFICATION_RESPONSE_TAG && !self.is_resetting() {
                    self.unasked.notification(self.body(head))?;
                }
            } else if let Some(reset) = self.reset.take() {
                self.skip_reset(head, reset)?;
            } else {
                return Ok(Some(head));
            }
        }
        Ok(None)
    }

    /// Returns the next message if it has been received in full.
    pub(crate) fn peek(&self) -> Result<Option<Head>> {
        let unread = self.stream.unread();
        let [tag, _, _, _, _, ..] = *unread else {
            return Ok(None);
        };
        let len = self.announced(unread)?;
        if unread.len() < len {
            return Ok(None);
        }
        if tag == READY_FOR_QUERY_TAG {
            status(unread.get(HEADER..len).unwrap_or_default())?;
        }
        Ok(Some(Head { tag, len }))
    }

    /// Reports whether a row or the end of a response has been received in full, or something that no server may send.
    pub(crate) fn has_row_or_end(&self) -> bool {
        let mut rest = self.stream.unread();
        loop {
            let Ok(len) = self.announced(rest) else {
                return true;
            };
            match rest.split_at_checked(len) {
                None => return false,
                Some(([DATA_ROW_TAG | READY_FOR_QUERY_TAG, ..], _)) => return true,
                Some((_, after)) => rest = after,
            }
        }
    }

    /// Marks a message as read. Its body can be read until more is received.
    pub(crate) fn take(&mut self, head: Head) {
        self.stream.consume(head.len);
        if head.tag == READY_FOR_QUERY_TAG
            && let [status] = *self.body(head)
        {
            self.outstanding = self.outstanding.saturating_sub(1);
            self.owes_end = false;
            self.status = status;
            self.transactions_ended += u64::from(status == IDLE);
        }
    }

    /// Processes a message that the server sends on its own, after it was taken.
    pub(crate) fn note(&mut self, head: Head) {
        match head.tag {
            PARAMETER_STATUS_TAG => {
                let body = self.stream.consumed(head.len - HEADER);
                self.settings.report(body);
            }
            NOTICE_RESPONSE_TAG => {
                let body = self.stream.consumed(head.len - HEADER);
                // The routine's name is not translated (src/backend/replication/syncrep.c).
                let mut fields = body.split(|byte| *byte == 0);
                self.unreplicated += u64::from(fields.any(|one| one == b"RSyncRepWaitForLSN"));
                self.unasked.notice(body);
            }
            _ => {}
        }
    }

    /// Keeps the text of the CommandComplete that was taken last.
    pub(crate) fn keep_command_tag(&mut self, head: Head) {
        let body = self.stream.consumed(head.len - HEADER);
        self.command_tag.clear();
        (self.command_tag).extend_from_slice(body.strip_suffix(&[0]).unwrap_or(body));
    }

    /// Returns the body of the message that was taken last.
    pub(crate) fn body(&self, head: Head) -> &[u8] {
        self.stream.consumed(head.len - HEADER)
    }

    /// Reads and discards all outstanding responses, and the messages that the server has sent on its own since.
    ///
    /// # Errors
    ///
    /// The call ends first, the connection ends, or the server has sent something that no request asked for.
    #[inline]
    pub(crate) fn drain(&mut self, call: &Call<'_>) -> Result<(), Failure> {
        match self.is_drained() && self.stream.unread().is_empty() {
            true => Ok(()),
            false => self.read_past(call),
        }
    }

    fn read_past(&mut self, call: &Call<'_>) -> Result<(), Failure> {
        self.skip_received()?;
        // The rest of a partly received message must not be taken for the next response.
        while self.outstanding > 0 || !self.stream.unread().is_empty() {
            // Rows may arrive endlessly, and so fast that no wait ever checks the deadline.
            call.check().map_err(Failure::waiting)?;
            self.receive(call)?;
            self.skip_received()?;
        }
        Ok(())
    }

    /// Skips what has been received.
    fn skip_received(&mut self) -> Result<(), Failure> {
        while let Some(head) = self.head().map_err(Failure::broken)? {
            let is_asked = self.outstanding > 0;
            self.take(head);
            if head.tag == ERROR_RESPONSE_TAG {
                let failure = Failure::of_response(self.body(head))?;
                self.is_stopped |= failure.cause == Cause::Broken;
                if failure.cause == Cause::Broken || !is_asked {
                    return Err(Failure::broken(failure.error));
                }
            } else if !is_asked {
                return Err(Failure::broken(unexpected(head.tag)));
            }
        }
        Ok(())
    }

    /// Receives what has arrived while no response is awaited, without blocking. Returns false if nothing has.
    pub(crate) fn receive_now(&mut self) -> Result<bool, Failure> {
        // What was received before counts even if the connection has ended since.
        self.skip_received()?;
        let has_received = self.stream.fill_now().map_err(Failure::broken)?;
        self.skip_received().map(|()| has_received)
    }

    /// Checks an unused connection without blocking: a server may send parameters and notices at any time.
    pub(crate) fn idle(&mut self) -> Idle {
        if self.is_broken {
            return Idle::Closed;
        }
        // After a crash or an immediate shutdown, the end of the connection follows a notice, and takes a second read.
        for _ in 0..2 {
            let received = self.stream.fill_now().map_err(Failure::broken);
            self.stream.taken();
            match received.and_then(|has_more| self.skip_received().map(|()| has_more)) {
                Ok(true) => {}
                Ok(false) => break,
                Err(failure) => {
                    self.end_with(failure.error);
                    return Idle::Closed;
                }
            }
        }
        match self.is_drained() && (self.is_resetting() || self.stream.unread().is_empty()) {
            true => Idle::Ready,
            false => Idle::UnexpectedData,
        }
    }

    /// Receives the rest of the outstanding responses, whatever its size, and removes it from the input, so that
    /// another request can be made before it is read. Removes nothing if it fails.
    pub(crate) fn set_aside(&mut self, call: &Call<'_>) -> Result<SavedResponses> {
        let (mut at, mut outstanding, mut status) = (0, self.outstanding, self.status);
        while outstanding > 0 {
            let unread = self.stream.unread();
            let rest = unread.get(at..).unwrap_or_default();
            let len = self.announced(rest)?;
            match *rest {
                [tag, _, _, _, _, ..] if rest.len() >= len => {
                    if tag == READY_FOR_QUERY_TAG {
                        let body = rest.get(HEADER..len).unwrap_or_default();
                        (outstanding, status) = (outstanding - 1, self::status(body)?);
                    }
                    at += len;
                }
                _ => {
                    let at_once = STEP.max(2 * unread.len());
                    self.stream.fill((at + len).min(at_once), call)?;
                }
            }
        }
        let bytes = self.stream.unread().to_vec();
        self.stream.consume(bytes.len());
        Ok(SavedResponses {
            bytes,
            status,
            outstanding: std::mem::take(&mut self.outstanding),
            owes_end: std::mem::take(&mut self.owes_end),
        })
    }

    /// Puts back the responses that were set aside.
    pub(crate) fn put_back(&mut self, aside: SavedResponses) {
        self.stream.put_back(&aside.bytes);
        self.outstanding = aside.outstanding;
        self.owes_end = aside.owes_end;
    }

    /// Returns the length of the message that begins here, including its tag, or that of the
    /// header until it has arrived.
    fn announced(&self, bytes: &[u8]) -> Result<usize> {
        let [_, a, b, c, d, ..] = *bytes else {
            return Ok(HEADER);
        };
        let len = u32::from_be_bytes([a, b, c, d]) as usize;
        if (HEADER - 1..=self.max_message).contains(&len) {
            return Ok(len + 1);
        }
        Err(self.bad_length(len))
    }

    #[cold]
    fn bad_length(&self, len: usize) -> Error {
        let text = match self.max_message {
            MAX_LOGIN => format!(
                "the server announced a first message of {len} bytes: does it speak the PostgreSQL protocol?"
            ),
            _ => format!("the server announced a message with an invalid length of {len} bytes"),
        };
        Error::new(ErrorKind::Protocol, text)
    }
}

/// Returns the transaction status in the body of a ReadyForQuery.
fn status(body: &[u8]) -> Result<u8> {
    match *body {
        [status @ (IDLE | OPEN | FAILED)] => Ok(status),
        _ => Err(Error::new(
            ErrorKind::Protocol,
            "the server sent a malformed ReadyForQuery message",
        )),
    }
}

/// Returns the error for a session that is no longer usable.
pub(crate) fn given_up() -> Error {
    Error::new(
        ErrorKind::Disconnected,
        "the connection can no longer be used after an earlier error",
    )
}

/// Returns the error for a message that does not belong to the response.
#[cold]
pub(crate) fn unexpected(tag: u8) -> Error {
    Error::new(
        ErrorKind::Protocol,
        format!(
            "the server sent an unexpected message {:?}",
            char::from(tag)
        ),
    )
}
