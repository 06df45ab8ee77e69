//! A channel to one dqlite node: requests go out and responses come in, in order.

mod counters;
mod owed;
mod repeats;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rustix::net::{Shutdown, shutdown};

use crate::dqlite::floor::Floor;
use crate::dqlite::outcome::statement_error;
use crate::dqlite::wire::error::WireError;
use crate::dqlite::wire::extensions::{
    ENDS_STATEMENTS, HAS_ROW_ID, HAS_SESSION_ID, HAS_SHARED_COMMIT, HAS_SNAPSHOT, HAS_STATE,
    IN_TRANSACTION, IS_NATIVE, IS_PARKED, KNOWS_BATCHES, KNOWS_CHANGES, SKIPS_AFTER_FAILURES,
    STATE_IS_PLAIN,
};
use crate::dqlite::wire::frame::Header;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::{Context, Node, Response, kind_name};
use crate::dqlite::wire::rows::is_last_part;
use crate::dqlite::wire::tuple::{Nuls, Offsets};
use crate::dqlite::wire::{
    CLUSTER_FORMAT_ROLES, ERROR_NOT_FOUND, RESPONSE_DB, RESPONSE_EMPTY, RESPONSE_FAILURE,
    RESPONSE_RESULT, RESPONSE_ROWS, RESPONSE_WELCOME,
};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::seats::Seat;
use crate::net::socket::{Idle, NodeWatch, Socket};
use crate::net::stream::{Stream, Submission};
use crate::node_store::{NodeInfo, NodeRole};
use crate::{system, thread};

/// The least number of bytes of a response to wait for at once. When more have arrived, as many again are waited for,
/// so that the length claimed by a node allocates no memory by itself.
const STEP: usize = 64 * 1024;

/// The most bytes of answers that are read ahead.
const READ_AHEAD_LIMIT: usize = 64 * 1024 * 1024;

/// The most bytes of a statement that an error shows.
const SHOWN_SQL: usize = 200;

/// The bytes of requests that a node's socket takes while the node does not read.
const SURELY_DELIVERED: u64 = 16 * 1024;

/// A copy of a response.
pub(crate) struct Held {
    header: Header,
    body: Vec<u8>,
}

/// Answers that were received before their turn.
#[derive(Default)]
pub(crate) struct ReadAhead {
    frames: Vec<u8>,
    /// The end positions of the requests that they answer completely.
    requests: Vec<u64>,
}

/// A connection to a node with a fixed protocol version.
///
/// After a transport or protocol error, the channel is out of step for good and [`is_broken`](Channel::is_broken)
/// returns true.
pub(crate) struct Channel {
    /// The bytes. Only the channel itself queues and consumes any.
    pub(super) stream: Stream,
    context: Context,
    pub(super) max_message: u32,
    pub(super) offsets: Offsets,
    header: Header,
    body_len: usize,
    /// The end position of each request that is not completely answered. All parts of a result set are one answer.
    unanswered: VecDeque<u64>,
    /// The end position of the last request for rows.
    last_query: u64,
    /// Whether the node has sent [`ENDS_STATEMENTS`].
    ends_statements: bool,
    /// Whether the node was asked for the state of the connection, and what it has told last.
    wants_state: bool,
    state: Option<u64>,
    floor: Option<Arc<Floor>>,
    /// In the native protocol: whether a transaction was open at the last answer.
    in_transaction: Option<bool>,
    /// The result of `last_insert_rowid()`, if the last answer has told it.
    row_id: Option<u64>,
    /// The word of the last answer for [`HAS_SHARED_COMMIT`].
    shared_commit: Option<u64>,
    /// That for [`HAS_SNAPSHOT`].
    snapshot: Option<u64>,
    /// The node's id of a native session.
    session_id: Option<u64>,
    /// Whether the node has opened a native session, but lacks a part of that protocol. The channel must not be used.
    pub(super) is_outdated: bool,
    /// Whether the node runs no statement of a batch behind one that has failed in their transaction.
    pub(super) skips_after_failures: bool,
    broken: bool,
    /// The result that the node has parked last, until the session takes it, and whether the last response has said that.
    pub(super) parked: Option<u64>,
    pub(super) is_paused: bool,
    /// The node's address in its cluster, if it has proved to be the leader at another one.
    pub(super) advertised: Option<String>,
    /// Only for the node of a directory.
    watch: Option<Box<dyn NodeWatch>>,
    pub(super) seat: Option<Arc<Seat>>,
    /// One look at its files holds for all answers that had been received by then.
    checked_reads: u64,
    /// The beginning of the last statement, if there is a `watch`, and the number of statements that were sent with it.
    statement: (String, usize),
    repeats: repeats::Repeats,
    counters: counters::Counters,
}

impl Channel {
    /// Creates a channel. The protocol version is sent with the first request.
    pub(crate) fn new(mut socket: Socket, version: u64, max_message: u32) -> Self {
        let watch = socket.take_watch();
        let mut stream = Stream::new(socket);
        stream.output().extend_from_slice(&version.to_le_bytes());
        Channel {
            stream,
            context: Context {
                version,
                ..Context::default()
            },
            max_message,
            offsets: Offsets::Utc,
            header: Header::default(),
            body_len: 0,
            unanswered: VecDeque::new(),
            last_query: 0,
            ends_statements: false,
            wants_state: false,
            state: None,
            floor: None,
            in_transaction: None,
            row_id: None,
            shared_commit: None,
            snapshot: None,
            session_id: None,
            is_outdated: false,
            skips_after_failures: false,
            broken: false,
            parked: None,
            is_paused: false,
            advertised: None,
            seat: watch.as_ref().and_then(|watch| watch.seat()),
            watch,
            checked_reads: 0,
            statement: Default::default(),
            repeats: Default::default(),
            counters: Default::default(),
        }
    }

    /// Records the first of `count` statements that the next requests are for, to name it if the node crashes.
    #[inline]
    pub(crate) fn note_statement(&mut self, sql: &str, count: usize) {
        if self.watch.is_none() {
            return;
        }
        let mut shown = (0..=sql.len().min(SHOWN_SQL)).rev();
        let shown = shown.find_map(|end| sql.get(..end)).unwrap_or_default();
        self.statement.0.clear();
        self.statement.0.push_str(shown);
        if shown.len() < sql.len() {
            self.statement.0.push('…');
        }
        self.statement.1 = count;
    }

    /// Adds to the error of a connection that has ended what is known of its node.
    #[cold]
    fn explain(&self, error: Error, call: &Call<'_>) -> Error {
        let (Some(watch), ErrorKind::Disconnected) = (&self.watch, error.kind()) else {
            return error;
        };
        let statement = match &self.statement {
            (_, 0) => String::new(),
            (sql, 1) => format!("the statement `{sql}`"),
            (sql, count) => format!("a batch of {count} statements that begins with `{sql}`"),
        };
        watch.explain(error, &statement, call)
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken
    }

    pub(crate) fn set_broken(&mut self) {
        self.broken = true;
    }

    /// Reports whether the node runs this project's libdqlite, with its patches. It says so when a database is opened.
    pub(crate) fn has_own_engine(&self) -> bool {
        self.ends_statements
    }

    /// Expects the state of the connection in the answers, for which the client's id has to ask, and tells `floor` of each.
    pub(super) fn follow_state(&mut self, floor: Option<Arc<Floor>>) {
        (self.wants_state, self.floor) = (true, floor);
    }

    /// Reports whether the node has said, in its last answer, that a query has the same result as on a new connection.
    pub(super) fn is_plain(&self) -> bool {
        self.is_in_step() && self.state.is_some_and(|state| state & STATE_IS_PLAIN != 0)
    }

    /// Returns the version of the database on which a new connection has the results of the open transaction, if the node has named
    /// one in its last answer.
    pub(super) fn snapshot(&self) -> Option<u64> {
        self.snapshot.filter(|_| self.is_in_step())
    }

    fn is_in_step(&self) -> bool {
        !self.broken && self.unanswered.is_empty()
    }

    /// Reports whether the node speaks the native protocol (`engine/src/requests/PROTOCOL.md`), for which OPEN has to ask.
    #[inline]
    pub(super) fn is_native(&self) -> bool {
        self.in_transaction.is_some()
    }

    /// Returns whether a transaction was open at the last answer, if the node tells that.
    pub(super) fn in_transaction(&self) -> Option<bool> {
        self.in_transaction
    }

    /// Returns the id of the last row that was inserted, if the last response ends the rows of a write and has it.
    pub(super) fn row_id(&self) -> Option<i64> {
        self.row_id.map(u64::cast_signed)
    }

    /// Returns, once, the entry of the log that the commit of the last response has shared, and the number of its commits.
    #[inline]
    pub(super) fn take_shared_commit(&mut self) -> Option<(u64, u64)> {
        let word = self.shared_commit.take()?;
        Some((word >> u16::BITS, word & u64::from(u16::MAX)))
    }

    /// Returns the id by which another connection can stop the requests of this one.
    pub(super) fn session_id(&self) -> Option<u64> {
        self.session_id
    }

    /// Takes the word out of the last response that `bit` announces, if that is set.
    fn take_word(&mut self, bit: u16) -> Option<u64> {
        let word = (self.body().first_chunk()).filter(|_| self.header.extra & bit != 0);
        let word = u64::from_le_bytes(*word?);
        self.body_len -= size_of::<u64>();
        self.header.words -= 1;
        self.header.extra &= !bit;
        Some(word)
    }

    /// Takes the state out of the last response, if that has one.
    fn take_state(&mut self) {
        if let Some(state) = self.take_word(HAS_STATE) {
            self.state = Some(state);
        } else if self.state.is_some()
            || !matches!(self.header.kind, RESPONSE_ROWS | RESPONSE_RESULT)
        {
            return;
        }
        if let Some(floor) = &self.floor {
            floor.note(self.state.map(|state| state >> 1));
        }
    }

    /// Ends the connection, which makes a node of this library end its statement.
    pub(crate) fn hang_up(&mut self) {
        self.broken = true;
        if self.stream.is_ours() {
            self.reset_if_congested();
            system::shutdown(&*self.stream.socket());
        }
    }

    /// Resets the connection if its ordinary end might wait behind requests that the node does not read yet.
    fn reset_if_congested(&mut self) {
        if self.may_be_congested() {
            self.stream.socket().raw().abort();
        }
    }

    /// Reports whether what is sent next might not reach the node before it has run the requests that it has.
    pub(super) fn may_be_congested(&self) -> bool {
        let sent = self.stream.sent();
        (self.unanswered.front()).is_some_and(|first| sent > first + SURELY_DELIVERED)
    }

    pub(crate) fn idle(&mut self) -> Idle {
        if self.broken || self.seat.as_ref().is_some_and(|seat| seat.is_taken()) {
            return Idle::Closed;
        }
        self.stream.idle()
    }

    /// Reports whether a request may be sent.
    #[inline]
    fn wake(&mut self) -> bool {
        self.broken |= self.seat.as_ref().is_some_and(|seat| !seat.wake());
        !self.broken
    }

    /// Leaves the counters of the last response with the seat, for the next session.
    #[cold]
    fn note_counters(&self, seat: &Seat) {
        if let Some(id) = self.row_id() {
            seat.row_id.store(id, Ordering::Relaxed);
        } else if let (RESPONSE_RESULT, [id, changes]) = (self.kind(), self.body().as_chunks().0) {
            seat.row_id
                .store(i64::from_le_bytes(*id), Ordering::Relaxed);
            seat.changes
                .store(u64::from_le_bytes(*changes), Ordering::Relaxed);
        }
    }

    /// Queues a request and returns the position of its end.
    pub(crate) fn queue(&mut self, request: &Request<'_>) -> Result<u64> {
        if !self.wake() {
            return Err(broken());
        }
        self.queue_forgetting();
        // A NUL is rare, and looking for it beforehand would read each text twice.
        (request.encode_with(Nuls::Refused, self.offsets, self.stream.output()))
            .or_else(|error| match self.is_native() {
                true => request.encode_with(Nuls::Sent, self.offsets, self.stream.output()),
                false => Err(error),
            })
            .map_err(|error| Error::new(ErrorKind::Misuse, error.to_string()))?;
        let end = self.stream.queued();
        self.unanswered.push_back(end);
        if matches!(request, Request::Query { .. } | Request::QuerySql { .. }) {
            self.last_query = end;
        }
        Ok(end)
    }

    /// Like [`queue`](Channel::queue), with a value of our extensions in the header.
    pub(super) fn queue_with(&mut self, request: &Request<'_>, extra: u16) -> Result<u64> {
        self.queue_forgetting();
        let start = self.stream.queued();
        let end = self.queue(request)?;
        let output = self.stream.output();
        let header_end = output.len() - (end - start) as usize + Header::SIZE;
        output[header_end - size_of::<u16>()..header_end].copy_from_slice(&extra.to_le_bytes());
        Ok(end)
    }

    /// Queues a request that has no answer, and no text.
    pub(super) fn queue_unanswered(&mut self, request: &Request<'_>) {
        self.broken |= request.encode(self.stream.output()).is_err();
    }

    /// Sends such a request now, or else with what waits before it. Never blocks.
    pub(super) fn tell(&mut self, request: &Request<'_>) {
        if self.broken || !self.stream.is_ours() {
            return;
        }
        let is_next = self.stream.sent() == self.stream.queued();
        self.queue_unanswered(request);
        self.broken |= is_next && self.stream.flush_some().is_err();
    }

    /// Removes everything queued after `position`. None of it may have been sent.
    pub(crate) fn unqueue(&mut self, position: u64) {
        self.stream.unqueue(position);
        self.counters.note_unqueued(position);
        while self.unanswered.back().is_some_and(|end| *end > position) {
            self.unanswered.pop_back();
        }
    }

    /// Sends everything that is queued. If the call ends first, a native channel stays in step: its node can be told not to run
    /// the request.
    pub(crate) fn flush(&mut self, call: &Call<'_>) -> Result<()> {
        match self.stream.flush(call) {
            Err(error) if error.ends_call() && self.is_native() => Err(error),
            sent => self.break_on_error(sent),
        }
    }

    /// Sends what the socket accepts at once. The rest is sent while answers are received.
    pub(crate) fn flush_some(&mut self) -> Result<()> {
        let sent = self.stream.flush_some();
        self.break_on_error(sent).map(|_| ())
    }

    /// Sends what is queued, for a response that is awaited elsewhere. Never blocks.
    pub(crate) fn submit(&mut self) -> Submission {
        if self.repeat() {
            return Submission::Answered;
        }
        let sent = self.stream.submit();
        self.break_on_error(sent).unwrap_or(Submission::Part)
    }

    /// Returns the outcome of a request that ends at `end` and was not answered.
    pub(crate) fn outcome(&self, end: u64) -> Outcome {
        if self.stream.sent() < end {
            Outcome::NotSent
        } else {
            Outcome::Unknown
        }
    }

    /// Receives the next response. [`body`](Channel::body) and [`response`](Channel::response) return it until the
    /// next call.
    ///
    /// If the call ends first, an answer that has begun to arrive stays in the buffer and the channel stays in step:
    /// the same call may be made again.
    pub(crate) fn receive(&mut self, call: &Call<'_>) -> Result<()> {
        if self.broken {
            return Err(broken());
        }
        let received = self.receive_frame(call);
        match received {
            Err(error) if !error.ends_call() => {
                let error = self.explain(error, call);
                self.break_on_error(Err(error))
            }
            other => other,
        }
    }

    /// Waits until all of the next response has arrived, and returns its header and the size of its body. The last one is gone.
    #[inline(always)]
    pub(super) fn await_frame(&mut self, call: &Call<'_>) -> Result<(Header, usize)> {
        self.body_len = 0;
        self.stream.fill(Header::SIZE, call)?;
        let Some(bytes) = self.stream.unread().first_chunk() else {
            return Err(Error::new(ErrorKind::Internal, "a header is missing"));
        };
        let header = Header::decode(bytes);
        let body_len = header.check(self.max_message).map_err(violation)?;
        let whole = Header::SIZE + body_len;
        while self.stream.unread().len() < whole {
            let at_once = STEP.max(2 * self.stream.unread().len());
            self.stream.fill(whole.min(at_once), call)?;
        }
        Ok((header, body_len))
    }

    fn receive_frame(&mut self, call: &Call<'_>) -> Result<()> {
        let (header, body_len) = self.await_frame(call)?;
        if matches!(header.kind, RESPONSE_RESULT | RESPONSE_FAILURE)
            && let Some(watch) = &self.watch
            && self.checked_reads != self.stream.reads()
        {
            watch.check_files()?;
            self.checked_reads = self.stream.reads();
        }
        self.stream.consume(Header::SIZE + body_len);
        self.header = header;
        self.body_len = body_len;
        if self.wants_state {
            self.take_state();
        }
        (self.row_id, self.shared_commit) = (None, None);
        if self.ends_statements && header.extra & IS_NATIVE != 0 {
            self.in_transaction = Some(header.extra & IN_TRANSACTION != 0);
            if header.kind == RESPONSE_DB {
                self.session_id = self.take_word(HAS_SESSION_ID);
                self.is_outdated = !header.extra & (KNOWS_BATCHES | KNOWS_CHANGES) != 0;
                self.skips_after_failures = header.extra & SKIPS_AFTER_FAILURES != 0;
            }
            let parked = self.take_word(IS_PARKED);
            (self.parked, self.is_paused) = (parked.or(self.parked), parked.is_some());
            self.row_id = self.take_word(HAS_ROW_ID);
            self.shared_commit = self.take_word(HAS_SHARED_COMMIT);
            self.snapshot = self.take_word(HAS_SNAPSHOT);
        } else if !self.unanswered.is_empty() {
            // It is no local answer, so the node has closed the database.
            self.snapshot = None;
        }
        self.follow_counters();
        if let Some(seat) = &self.seat {
            self.note_counters(seat);
        }
        if header.kind == RESPONSE_WELCOME {
            self.ends_statements = self.body() == ENDS_STATEMENTS.to_le_bytes();
        }
        if self.is_answered() {
            self.unanswered.pop_front();
        }
        Ok(())
    }

    /// Copies the last response, so that others can be received before it is used.
    pub(crate) fn hold(&self) -> Held {
        Held {
            header: self.header,
            body: self.body().to_vec(),
        }
    }

    /// Makes a response the last one again.
    pub(crate) fn restore(&mut self, held: &Held) {
        self.stream.put_back(&held.body);
        self.stream.consume(held.body.len());
        (self.header, self.body_len) = (held.header, held.body.len());
    }

    /// Receives the answers that the server still owes, so that another request can be answered before they are used.
    /// Stops early if they are too long, the call ends or the connection fails; the server then
    /// [owes](Channel::has_unanswered) the rest.
    pub(crate) fn read_ahead(&mut self, call: &Call<'_>) -> ReadAhead {
        let mut ahead = ReadAhead::default();
        while let Some(&end) = self.unanswered.front()
            && ahead.frames.len() < READ_AHEAD_LIMIT
            // The statement whose answer is missing gets the error when it receives for itself.
            && call.check().and_then(|()| self.receive_frame(call)).is_ok()
        {
            // Without the state, which is outdated when they are received again.
            ahead.frames.extend_from_slice(&self.header.encode());
            ahead.frames.extend_from_slice(self.body());
            if self.is_answered() {
                ahead.requests.push(end);
            }
        }
        ahead
    }

    /// Makes the answers that were read ahead the next ones to be received.
    pub(crate) fn put_back(&mut self, ahead: ReadAhead) {
        self.body_len = 0;
        self.stream.put_back(&ahead.frames);
        for end in ahead.requests.into_iter().rev() {
            self.unanswered.push_front(end);
        }
    }

    /// Reports whether the last response completes the answer to its request.
    pub(crate) fn is_answered(&self) -> bool {
        !self.is_rows() || is_last_part(self.body())
    }

    /// Returns the type tag of the last response.
    pub(super) fn kind(&self) -> u8 {
        self.header.kind
    }

    pub(super) fn extra(&self) -> u16 {
        self.header.extra
    }

    /// Reports whether the last response is a failure.
    pub(crate) fn is_failure(&self) -> bool {
        self.header.kind == RESPONSE_FAILURE
    }

    /// Reports whether the server still owes an answer, or the rest of one.
    pub(crate) fn has_unanswered(&self) -> bool {
        !self.unanswered.is_empty()
    }

    #[cfg(with_node)]
    pub(super) fn count_unanswered(&self) -> usize {
        self.unanswered.len()
    }

    /// Closes the connection, which makes a node of this library end its statement. Never blocks. If there is an `end` to be
    /// dropped after the answers that the server still owes, or if rows have to be received, a thread waits for them first.
    ///
    /// In other builds of dqlite 1.18.6, a connection that is closed before the end of the rows of a query, in a transaction
    /// that has written, keeps the lock of its database for good, and every later write is refused: sending the part of the
    /// rows fails, the close waits for the statement, and nothing resumes the statement (`query_work_done` and
    /// `gateway__close`).
    pub(crate) fn close_after_answers(mut self, end: Option<impl Send + 'static>) {
        if !self.stream.is_ours() {
            // This is a forked child's copy of the connection, which belongs to the parent.
            return;
        }
        let owes_rows = (self.unanswered.front()).is_some_and(|first| *first <= self.last_query);
        if end.is_none() && (self.ends_statements || !owes_rows) {
            return;
        }
        // A proxy might take this for the end of the whole connection. The node of a directory has none.
        if self.ends_statements || self.watch.is_some() {
            // This fails if the connection has ended already.
            let _ = shutdown(&*self.stream.socket(), Shutdown::Write);
        }
        let Some(permit) = DrainPermit::take() else {
            return;
        };
        let drain = move || {
            let (_permit, _end) = (permit, end);
            // An error does not matter: the connection is closed either way.
            let _ = self.drain_answers(&Call::until(Deadline::after(DRAIN_TIMEOUT)));
        };
        // If no thread can be started, the connection is closed immediately.
        let _ = thread::start("quorate-parting", drain);
    }

    /// Receives and discards the answers that the server still owes. A request that has not been sent yet never is,
    /// because its caller was told that it was not, and may have retried it.
    fn drain_answers(&mut self, call: &Call<'_>) -> Result<()> {
        self.unqueue(self.stream.sent());
        while self.has_unanswered() {
            call.check()?;
            self.receive_frame(call)?;
        }
        Ok(())
    }

    /// Returns the body of the last response.
    pub(crate) fn body(&self) -> &[u8] {
        self.stream.consumed(self.body_len)
    }

    /// Reports whether the last response is EMPTY, which acknowledges a request without a result.
    pub(crate) fn is_acknowledgement(&self) -> bool {
        self.header.kind == RESPONSE_EMPTY
    }

    /// Reports whether the last response is a part of a result set, in the only schema that exists for one.
    pub(crate) fn is_rows(&self) -> bool {
        self.header.kind == RESPONSE_ROWS && self.header.schema == 0
    }

    /// Decodes the last response. An error breaks the channel.
    pub(crate) fn response(&mut self) -> Result<Response<'_>> {
        let body = self.stream.consumed(self.body_len);
        Response::decode(&self.header, body, self.context).map_err(|error| {
            self.broken = true;
            violation(error)
        })
    }

    /// Sends one request and receives its answer.
    ///
    /// The outcome of an error says what became of the request; see [`as_not_sent`].
    pub(crate) fn request(&mut self, request: &Request<'_>, call: &Call<'_>) -> Result<()> {
        let end = self.queue(request)?;
        self.flush(call)
            .and_then(|()| self.receive(call))
            .map_err(|error| {
                self.broken = true;
                let outcome = self.outcome(end);
                error.with_outcome(outcome)
            })
    }

    /// Asks the node for the address of the leader, which is empty if the node knows none.
    pub(crate) fn leader(&mut self, call: &Call<'_>) -> Result<String> {
        self.leader_with_id(call).map(|(_, address)| address)
    }

    /// Asks the node for the id and the address of the leader. They are 0 and empty if the node knows none.
    pub(crate) fn leader_with_id(&mut self, call: &Call<'_>) -> Result<(u64, String)> {
        self.queue(&Request::Leader)?;
        self.await_leader(call)
    }

    /// Like [`leader_with_id`](Channel::leader_with_id), for a request that is queued or sent already.
    pub(crate) fn await_leader(&mut self, call: &Call<'_>) -> Result<(u64, String)> {
        let answered = self.flush(call).and_then(|()| self.receive(call));
        let answered = answered.map_err(|error| self.suggest_tls(error));
        (self.break_on_error(answered)).map_err(|error| error.with_outcome(Outcome::NotSent))?;
        match self.response().map_err(as_not_sent)? {
            Response::Node { id, address } => Ok((id, address.to_owned())),
            Response::NodeLegacy { address } => Ok((0, address.to_owned())),
            _ => Err(as_not_sent(self.unexpected("NODE"))),
        }
    }

    /// A node with TLS closes a plain-text connection, after an alert or without a word. So does one that stops, hence the "if".
    fn suggest_tls(&mut self, error: Error) -> Error {
        // The type and the major version of an alert's record (RFC 8446, section 5.1).
        let is_alert = self.stream.unread().starts_with(&[21, 3]);
        let is_refused =
            error.kind() == ErrorKind::Disconnected && (is_alert || self.stream.reads() == 0);
        match is_refused && self.watch.is_none() && !self.stream.socket().is_encrypted() {
            true => error.and("if the node uses TLS, set sslmode, sslrootcert, sslcert and sslkey"),
            false => error,
        }
    }

    /// Asks the node for the nodes of its cluster.
    pub(crate) fn nodes(&mut self, call: &Call<'_>) -> Result<Vec<NodeInfo>> {
        let format = CLUSTER_FORMAT_ROLES;
        self.request(&Request::Cluster { format }, call)
            .map_err(as_not_sent)?;
        let Response::Nodes(nodes) = self.response().map_err(as_not_sent)? else {
            return Err(as_not_sent(self.unexpected("NODES")));
        };
        let info = |node: Node<'_>| NodeInfo {
            id: node.id,
            address: node.address.to_owned(),
            // A node whose role is unknown is asked last.
            role: node
                .role
                .and_then(|role| NodeRole::try_from(role).ok())
                .unwrap_or(NodeRole::Spare),
        };
        Ok(nodes.into_iter().map(info).collect())
    }

    /// Asks the node whether it is the leader, and if so records its advertised address. No database may be open.
    ///
    /// A node looks for the database of a query only if it leads (`handle_query_sql` in `src/gateway.c`), so nothing is run.
    /// OPEN and PREPARE prove nothing: a follower of 1.11 answers them as a leader does.
    pub(super) fn proves_to_lead(&mut self, advertised: &str, call: &Call<'_>) -> Result<bool> {
        let (db, sql, params) = (0, "SELECT 1", &[]);
        self.request(&Request::QuerySql { db, sql, params }, call)
            .map_err(as_not_sent)?;
        let leads = match self.response().map_err(as_not_sent)? {
            Response::Failure { code, .. } => code == ERROR_NOT_FOUND,
            _ => return Err(as_not_sent(self.unexpected("FAILURE"))),
        };
        // It may have been elected since it named another node.
        if leads && self.leader(call)? == advertised {
            self.advertised = Some(advertised.to_owned());
        }
        Ok(self.advertised.is_some())
    }

    /// Asks a node of any role whether it runs dqlite 1.11. No database may be open. Later versions refuse an unknown schema
    /// before they look for the database (`handle_prepare` in `src/gateway.c`).
    pub(crate) fn is_before_1_12(&mut self, call: &Call<'_>) -> Result<bool> {
        let (db, sql, schema) = (0, "SELECT 1", u8::MAX);
        self.request(&Request::Prepare { db, sql, schema }, call)
            .map_err(as_not_sent)?;
        match self.response().map_err(as_not_sent)? {
            Response::Failure { code, .. } => Ok(code == ERROR_NOT_FOUND),
            _ => Err(as_not_sent(self.unexpected("FAILURE"))),
        }
    }

    /// Returns the error of a response that does not fit the request: a failure, or a response of another type, which
    /// breaks the channel.
    pub(crate) fn unexpected(&mut self, wanted: &str) -> Error {
        let kind = self.header.kind;
        match self.response() {
            Ok(Response::Failure { code, message }) => statement_error(code, &message),
            Ok(_) => {
                self.broken = true;
                Error::new(
                    ErrorKind::Protocol,
                    format!(
                        "the server answered {} where {wanted} was expected",
                        kind_name(kind)
                    ),
                )
                .with_outcome(Outcome::Unknown)
            }
            Err(error) => error,
        }
    }

    fn break_on_error<T>(&mut self, result: Result<T>) -> Result<T> {
        if result.is_err() {
            self.broken = true;
        }
        result
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.reset_if_congested();
    }
}

/// Changes an unknown outcome to `NotSent` in the error of a request that changes nothing on the server. Whatever
/// became of the request, the statement that it was made for has not been sent.
pub(crate) fn as_not_sent(error: Error) -> Error {
    if error.outcome() == Outcome::Unknown {
        return error.with_outcome(Outcome::NotSent);
    }
    error
}

/// Returns the error of a message that the protocol does not allow. The outcome of the statement is unknown, because
/// the server has answered, but not in a way that can be understood.
pub(crate) fn violation(error: WireError) -> Error {
    Error::new(ErrorKind::Protocol, error.to_string()).with_outcome(Outcome::Unknown)
}

fn broken() -> Error {
    Error::new(
        ErrorKind::Disconnected,
        "the connection can no longer be used after an earlier error",
    )
}

/// The time limit for receiving the outstanding answers on a connection that is closed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The most connections that wait for answers in this way at once. Any further connection is closed immediately.
const MAX_DRAINS: usize = 16;

static DRAINS_IN_PROGRESS: AtomicUsize = AtomicUsize::new(0);

/// A permit to wait for the answers on one connection.
struct DrainPermit;

impl DrainPermit {
    fn take() -> Option<DrainPermit> {
        let before = DRAINS_IN_PROGRESS.fetch_add(1, Ordering::Relaxed);
        let is_free = before < MAX_DRAINS;
        // The counter includes the connections of other simulations, so a simulation ignores the limit.
        #[cfg(test)]
        let is_free = is_free || crate::system::simulated().is_some();
        // If the limit is exceeded, the dropped `DrainPermit` reduces the counter again.
        is_free.then_some(DrainPermit)
    }
}

impl Drop for DrainPermit {
    fn drop(&mut self) {
        DRAINS_IN_PROGRESS.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::wire::VERSION;
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;

    /// Returns a part of a result set without rows. `marker` says whether it is the last part.
    fn part(marker: u8) -> Vec<u8> {
        [&[1, 0, 0, 0, RESPONSE_ROWS, 0, 0, 0], &[marker; 8][..]].concat()
    }

    #[test]
    fn a_connection_is_closed_after_the_last_part_of_the_rows() {
        let (ours, mut node) = UnixStream::pair().unwrap();
        let mut channel = Channel::new(Socket::new(ours.into()).unwrap(), VERSION, 1 << 20);
        let soon = Call::until(Deadline::after(Duration::from_secs(10)));
        let (db, stmt, params) = (0, 0, &[][..]);
        let end = channel.queue(&Request::Query { db, stmt, params });
        channel.flush(&soon).unwrap();
        // The protocol version and the request.
        node.read_exact(&mut vec![0; end.unwrap() as usize])
            .unwrap();
        assert!(channel.has_unanswered(), "before the first part");
        node.write_all(&part(0xee)).unwrap();
        channel.receive(&soon).unwrap();
        assert!(channel.has_unanswered(), "among the rows");
        channel.set_broken();
        channel.close_after_answers(None::<()>);
        for _ in 0..1000 {
            node.write_all(&part(0xee)).unwrap();
        }
        node.set_nonblocking(true).unwrap();
        assert!(node.read(&mut [0; 8]).is_err(), "it is open still");
        node.set_nonblocking(false).unwrap();
        node.set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        node.write_all(&part(0xff)).unwrap();
        assert_eq!(node.read(&mut [0; 8]).unwrap(), 0, "it is closed");
    }

    #[test]
    fn the_rest_of_a_partly_sent_request_is_never_sent() {
        let (ours, mut node) = UnixStream::pair().unwrap();
        let mut channel = Channel::new(Socket::new(ours.into()).unwrap(), VERSION, 1 << 20);
        channel.queue(&Request::Leader).unwrap();
        let sql = "-".repeat(1 << 20);
        let long = Request::ExecSql {
            db: 0,
            sql: &sql,
            params: &[],
        };
        let end = channel.queue(&long).unwrap();
        channel.flush_some().unwrap();
        assert_eq!(channel.outcome(end), Outcome::NotSent);
        channel.set_broken();
        channel.close_after_answers(Some(()));
        node.set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        node.write_all(&part(0xff)).unwrap();
        let mut received = Vec::new();
        node.read_to_end(&mut received).unwrap();
        assert!(received.len() < sql.len(), "{} bytes", received.len());
    }
}
