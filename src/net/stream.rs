//! A socket with two buffers: requests are sent whole, and responses are read in place.
//!
//! This module controls the acknowledgements of TCP. A dqlite server other than the engine writes each response to
//! pipelined requests separately and leaves Nagle's algorithm on, so its second packet waits for the acknowledgement of the first, which
//! the kernel delays by 40 ms by default. [`ResponsePattern`] describes what is done in each case.
//!
//! Responses are read while a batch is being sent. Otherwise two full socket buffers would wait for each other.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use rustix::event::PollFlags;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::{Call, next_ask};
use crate::net::deadline::Deadline;
use crate::net::early_reads::EarlyReads;
use crate::net::socket::{Idle, READ_SLEEP_MARGIN, Socket, disconnected};
use crate::net::traffic::{Traffic, Weight};
use crate::platform::shared_memory::send_with;
use crate::system;

/// The most that the first read takes, in bytes. An idle connection that has received only short responses needs no more
/// memory than this.
const FIRST_INPUT_SIZE: usize = 4 * 1024;
/// The most that one read takes while no large message is being received, in bytes.
const INPUT_SIZE: usize = 64 * 1024;
/// The size above which a buffer is freed once it is empty, in bytes.
const KEEP_SIZE: usize = 256 * 1024;

/// How the server writes the pending responses, which decides how its packets are acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponsePattern {
    /// One response, in one write. The next request acknowledges it.
    One,
    /// One response, in several writes. Each is acknowledged at once, so that the next does not have to wait. The parts
    /// of a long response are left to gather.
    Parts,
    /// Several responses, in one write each. Each is acknowledged at once, because the server waits for that.
    Many,
    /// Same as `Many`, with so many responses that it pays to wait for the next ones: while a response is not
    /// acknowledged, the server gathers those after it and sends them together. A batch of 100 point SELECTs then
    /// costs a third of the CPU time and takes half as long, because neither side is woken for each response.
    Gathered,
}

impl ResponsePattern {
    /// Returns the variant for a response that is followed by the responses to `requests` further requests.
    pub(crate) fn before(requests: usize) -> Self {
        match requests {
            0 => ResponsePattern::One,
            few if few < GATHER_FROM => ResponsePattern::Many,
            _ => ResponsePattern::Gathered,
        }
    }
}

/// The number of reads that receive parts of a response as they arrive, before parts are left to gather.
const UNGATHERED_READS: u32 = 16;

/// How long to wait for parts to gather before those that have arrived are acknowledged.
const PART_TIMEOUT: Duration = Duration::from_millis(1);

/// The number of further responses from which on responses are left to gather.
const GATHER_FROM: usize = 8;

/// How long they gather. The kernel makes this about 0.1 ms, in which a server responds to several requests.
const GATHER_TIME: Duration = Duration::from_micros(50);

/// A socket, the bytes still to be sent over it, and the bytes received but not yet consumed.
///
/// Positions count the bytes queued since the connection was opened, so the sender of a request can tell later
/// whether its last byte has left this process.
pub(crate) struct Stream {
    /// Whether a request of the current call is heavy by its own text.
    is_heavy: bool,
    socket: Socket,
    input: Vec<u8>,
    /// The unread part of `input` starts here and ends at `end`.
    start: usize,
    end: usize,
    /// The size that `input` has, unless a response needs more.
    read_size: usize,
    output: Vec<u8>,
    /// The number of bytes of `output` that the socket has accepted.
    written: usize,
    /// The position of the first byte of `output`.
    base: u64,
    /// Whether to wait before the next read, because the response cannot be there yet. Saves a
    /// read that would find nothing.
    wait_first: bool,
    early_reads: EarlyReads,
    answers: ResponsePattern,
    /// The number of reads that have received parts of a response without letting them gather.
    part_reads: u32,
    /// Whether nothing was received since the connection was last found to be idle.
    is_silent: bool,
    /// Whether a response was [supplied](Stream::supply) since the last write.
    was_supplied: bool,
    /// Whether the socket has to be found idle before the next write.
    owes_check: bool,
    /// The number of reads that have received something.
    reads: u64,
    /// The error of a read in [`submit`](Stream::submit), which the next read returns.
    early_error: Option<Error>,
    /// When a read calls the interrupt function of its call, although no wait was interrupted.
    next_ask: Deadline,
}

/// How much of a request was sent ahead of the call that reads its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Submission {
    /// A part: the socket takes no more, or has failed.
    Part,
    /// All of it: the response can be waited for.
    Whole,
    /// All of it, and the response, or the end of the connection, has begun to arrive.
    Answered,
}

impl Stream {
    pub(crate) fn new(socket: Socket) -> Self {
        Stream {
            is_heavy: false,
            socket,
            input: Vec::new(),
            start: 0,
            end: 0,
            read_size: 0,
            output: Vec::with_capacity(4096),
            written: 0,
            base: 0,
            wait_first: false,
            early_reads: EarlyReads::default(),
            answers: ResponsePattern::One,
            part_reads: 0,
            is_silent: false,
            was_supplied: false,
            owes_check: false,
            reads: 0,
            early_error: None,
            next_ask: next_ask(),
        }
    }

    /// Reports whether the calling process opened the socket, and not a process that it was forked from.
    pub(crate) fn is_ours(&self) -> bool {
        self.socket.is_ours()
    }

    /// Returns the socket, for a host program that waits for it itself.
    pub(crate) fn socket(&mut self) -> &mut Socket {
        &mut self.socket
    }

    /// Sends what the socket accepts without waiting, for a response that is awaited elsewhere, and receives what has
    /// arrived.
    ///
    /// A server on the same machine has often responded by then: the kernel lets it run on the processor of the thread
    /// that has woken it. The caller then need not wait in its event loop, which takes a fifth of the time of a query. A
    /// server on another machine never has, so the read is left out while it is in vain.
    pub(crate) fn submit(&mut self) -> Result<Submission> {
        let is_whole = self.flush_some()?;
        self.wait_first = false;
        self.note(Traffic::begin_wait);
        Ok(match is_whole {
            false => Submission::Part,
            true if !self.early_reads.is_due() => Submission::Whole,
            true => match self.fill_now() {
                Ok(false) => Submission::Whole,
                Ok(true) => {
                    self.early_reads = EarlyReads::default();
                    Submission::Answered
                }
                Err(error) => {
                    self.early_error = Some(error);
                    Submission::Answered
                }
            },
        })
    }

    /// Returns the queue of bytes to be sent. A request must be appended whole.
    pub(crate) fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    /// Returns the position after the last byte queued.
    pub(crate) fn queued(&self) -> u64 {
        self.base + self.output.len() as u64
    }

    /// Returns the position after the last byte that has left this process.
    pub(crate) fn sent(&self) -> u64 {
        self.base + self.written as u64
    }

    /// Drops what is queued, and counts everything before `position` as sent.
    pub(crate) fn skip_to(&mut self, position: u64) {
        self.output.clear();
        (self.base, self.written) = (position, 0);
    }

    /// Returns what is queued and has not been sent.
    pub(crate) fn unsent(&self) -> &[u8] {
        &self.output[self.written..]
    }

    /// Sends some of the queued bytes over a Unix socket, with a file. After a failure, the next flush sends them without it.
    pub(crate) fn send_with(&mut self, file: BorrowedFd<'_>) {
        if !self.owes_check && !self.socket.is_encrypted() {
            self.written += send_with(self.socket.as_fd(), self.unsent(), file).unwrap_or(0);
        }
    }

    /// Records that what is queued has reached the server on another way, by which `answer` has come back.
    pub(crate) fn note_exchange(&mut self, answer: &[u8]) {
        self.skip_to(self.queued());
        self.supply(answer);
        (self.is_silent, self.owes_check) = (false, false);
        self.note(Traffic::note_received);
    }

    /// Sets how the server will write its responses.
    pub(crate) fn expect(&mut self, answers: ResponsePattern) {
        self.answers = answers;
    }

    /// Removes the bytes that were queued after `position` and not sent.
    pub(crate) fn unqueue(&mut self, position: u64) {
        let keep = position.saturating_sub(self.base) as usize;
        self.output.truncate(keep.max(self.written));
    }

    /// Sends all queued bytes.
    pub(crate) fn flush(&mut self, call: &Call<'_>) -> Result<()> {
        while !self.flush_some()? {
            self.wait(PollFlags::OUT, call)?;
        }
        Ok(())
    }

    /// Waits until the socket is ready for one of `interest`.
    pub(crate) fn wait(&self, interest: PollFlags, call: &Call<'_>) -> Result<()> {
        self.note(Traffic::begin_wait);
        let waited = call.wait_fd(self.socket.as_fd(), interest);
        self.note(Traffic::end_wait);
        waited.map(drop)
    }

    #[inline]
    fn note(&self, event: fn(&Traffic)) {
        if let Some(traffic) = self.socket.traffic() {
            event(traffic);
        }
    }

    /// Reports whether the server has sent the pool nothing for `time`, and has others that may have taken its place.
    #[inline]
    pub(crate) fn is_unheard_for(&self, time: Duration) -> bool {
        (self.socket.traffic()).is_some_and(|traffic| traffic.unheard_for() >= time)
    }

    /// Returns the error of a connection that has ended.
    #[cold]
    fn ended(&self, error: &io::Error) -> Error {
        self.note(Traffic::end_wait);
        let verdict = self.socket.traffic().and_then(Traffic::verdict);
        verdict.unwrap_or_else(|| disconnected(error))
    }

    /// Records that the requests of the last call are answered.
    #[inline]
    pub(crate) fn clear_weight(&mut self) {
        self.is_heavy = false;
        self.note(Traffic::clear_weight);
    }

    /// Records the weight of a request that is sent.
    #[inline]
    pub(crate) fn add_weight(&mut self, weight: Weight) {
        self.is_heavy |= weight == Weight::Heavy;
        if let Some(traffic) = self.socket.traffic() {
            traffic.add_weight(weight);
        }
    }

    /// Records that a request which is sent may write.
    #[inline]
    pub(crate) fn note_write(&mut self) {
        self.note(Traffic::note_write);
    }

    /// Reports whether a request of the current call may write, or that is not recorded.
    pub(crate) fn may_write(&self) -> bool {
        self.socket.traffic().is_none_or(Traffic::may_write)
    }

    /// Reports whether the current call may be why its server is offline, or why the connection `has_ended`. It would bring down
    /// the next server too, so nobody is to repeat it.
    pub(crate) fn may_be_cause(&self, has_ended: bool) -> bool {
        let traffic = self.socket.traffic();
        traffic.is_some_and(Traffic::is_spared)
            || has_ended && (self.is_heavy || traffic.is_some_and(Traffic::is_heavy))
    }

    /// Sends what the socket accepts without waiting. Returns true if nothing is left to send.
    pub(crate) fn flush_some(&mut self) -> Result<bool> {
        while self.written < self.output.len() {
            if self.owes_check && self.socket.idle() != Idle::Ready {
                return Err(self.ended(&io::ErrorKind::BrokenPipe.into()));
            }
            (self.owes_check, self.was_supplied) = (false, false);
            match self.socket.try_write(&self.output[self.written..]) {
                Ok(written) => {
                    self.written += written;
                    self.wait_first = true;
                    self.part_reads = 0;
                }
                Err(error) if is_pause(&error) => return Ok(false),
                Err(error) => return Err(self.ended(&error)),
            }
        }
        self.base += self.output.len() as u64;
        self.written = 0;
        if self.output.capacity() > KEEP_SIZE {
            self.output = Vec::with_capacity(4096);
        } else {
            self.output.clear();
        }
        match self.socket.try_flush() {
            Ok(()) => Ok(true),
            Err(error) if is_pause(&error) => Ok(false),
            Err(error) => Err(self.ended(&error)),
        }
    }

    /// Returns the received bytes that are not consumed yet.
    pub(crate) fn unread(&self) -> &[u8] {
        self.input.get(self.start..self.end).unwrap_or_default()
    }

    /// Marks the first `len` unread bytes as consumed. They stay in place, where [`consumed`](Stream::consumed) finds
    /// them, until the next [`fill`](Stream::fill).
    pub(crate) fn consume(&mut self, len: usize) {
        self.start = (self.start + len).min(self.end);
    }

    /// Makes consumed bytes unread again, before those received since.
    pub(crate) fn put_back(&mut self, bytes: &[u8]) {
        self.input = [bytes, self.unread()].concat();
        (self.start, self.end) = (0, self.input.len());
    }

    /// Adds bytes to the unread ones as if they had been received.
    pub(crate) fn supply(&mut self, bytes: &[u8]) {
        self.make_room(self.end - self.start + bytes.len());
        self.input[self.end..][..bytes.len()].copy_from_slice(bytes);
        self.end += bytes.len();
        self.was_supplied = true;
    }

    /// Returns the last `len` bytes that were consumed.
    pub(crate) fn consumed(&self, len: usize) -> &[u8] {
        self.input
            .get(self.start.saturating_sub(len)..self.start)
            .unwrap_or_default()
    }

    /// Receives until at least `len` bytes are unread, and sends what is still queued meanwhile.
    pub(crate) fn fill(&mut self, len: usize, call: &Call<'_>) -> Result<()> {
        if self.end - self.start >= len {
            return Ok(());
        }
        self.make_room(len);
        while self.end - self.start < len {
            self.fill_some(call)?;
        }
        Ok(())
    }

    /// Receives at least one more byte, and sends what is still queued meanwhile.
    pub(crate) fn fill_more(&mut self, call: &Call<'_>) -> Result<()> {
        self.make_room(2 * (self.end - self.start));
        self.fill_some(call)
    }

    fn make_room(&mut self, len: usize) {
        if self.end == self.input.len() {
            // The last read has filled the buffer, or is the first one.
            self.read_size = (2 * self.read_size).clamp(FIRST_INPUT_SIZE, INPUT_SIZE);
        }
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        } else if self.start > 0 {
            self.input.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        let size = len.max(self.read_size);
        if self.input.is_empty() {
            // The allocator has zeroed memory ready; `resize` would write the zeros.
            self.input = vec![0; size];
        } else if self.input.len() < size {
            self.input.resize(size, 0);
        } else if self.input.len() > KEEP_SIZE.max(size) && self.end <= size {
            self.input.truncate(size);
            self.input.shrink_to_fit();
        }
    }

    /// Receives what has arrived, without waiting. Returns false if nothing has.
    pub(crate) fn fill_now(&mut self) -> Result<bool> {
        self.make_room(2 * (self.end - self.start));
        let read = self.socket.try_read(&mut self.input[self.end..]);
        self.received(read)
    }

    /// Frees the memory that a large message took, once the message is read.
    pub(crate) fn release(&mut self) {
        if self.start == self.end && self.input.len() > KEEP_SIZE {
            self.input = Vec::new();
            (self.start, self.end) = (0, 0);
        }
    }

    #[cfg(test)]
    pub(crate) fn input_size(&self) -> usize {
        self.input.len()
    }

    /// Receives at least one byte, and waits for it if necessary.
    fn fill_some(&mut self, call: &Call<'_>) -> Result<()> {
        if let Some(error) = self.early_error.take() {
            return Err(error);
        }
        self.note(Traffic::begin_wait);
        self.await_bytes(call)
            .inspect_err(|_| self.note(Traffic::end_wait))
    }

    fn await_bytes(&mut self, call: &Call<'_>) -> Result<()> {
        loop {
            let flushed = self.flush_some()?;
            let acknowledge = match self.answers {
                ResponsePattern::One => false,
                ResponsePattern::Parts => {
                    if flushed && self.socket.can_wait() {
                        self.let_parts_gather(call)?;
                    }
                    true
                }
                ResponsePattern::Many => true,
                ResponsePattern::Gathered => {
                    if flushed && !self.wait_first {
                        system::sleep(GATHER_TIME);
                        self.socket.acknowledge_once();
                    }
                    !flushed
                }
            };
            let can_sleep = flushed && self.socket.can_wait() && call.has_time(READ_SLEEP_MARGIN);
            // A read that may sleep also returns data that is already there.
            let wait_first = std::mem::take(&mut self.wait_first) || (can_sleep && !acknowledge);
            if !wait_first {
                // If data arrives as fast as it is read, the call never waits, so its limits are checked here.
                call.check_and_ask(&mut self.next_ask)?;
                let read = self.socket.try_read(&mut self.input[self.end..]);
                if self.received(read)? {
                    return Ok(());
                }
            }
            if acknowledge {
                self.socket.acknowledge_at_once();
            }
            if can_sleep {
                let read = self.socket.wait_read(&mut self.input[self.end..]);
                if self.received(read)? {
                    return Ok(());
                }
                call.ask()?;
                continue;
            }
            let mut interest = PollFlags::IN;
            if !flushed {
                interest |= PollFlags::OUT;
            }
            call.wait_fd(self.socket.as_fd(), interest)?;
        }
    }

    /// Waits briefly for the parts of a long response, after telling the kernel not to acknowledge each of them.
    ///
    /// While a packet is not acknowledged, the server's kernel gathers later data that is smaller than a packet (RFC
    /// 896), so parts of 4 KiB arrive sixteen at a time on a loopback device. On a connection that has been idle,
    /// whose packets the kernel acknowledges one by one, 300,000 rows are received in two thirds of the time with an
    /// eighth of the wake-ups. The last packet is held back in the same way, and so are parts that arrive slowly. The
    /// time limit is therefore short, and parts are acknowledged at once for a while after it.
    fn let_parts_gather(&mut self, call: &Call<'_>) -> Result<()> {
        if self.part_reads < UNGATHERED_READS {
            self.part_reads += 1;
            return Ok(());
        }
        if self.part_reads == UNGATHERED_READS {
            if !self.socket.acknowledge_once() {
                self.part_reads = 0;
                return Ok(());
            }
            self.part_reads += 1;
        }
        let patience = call.at_most(Deadline::after(PART_TIMEOUT));
        match patience.wait_fd(self.socket.as_fd(), PollFlags::IN) {
            Err(error) if error.kind() == ErrorKind::Timeout => {
                self.socket.acknowledge_at_once();
                self.part_reads = 0;
                Ok(())
            }
            waited => waited.map(drop),
        }
    }

    /// Handles the result of a read. Returns false if the read found nothing.
    fn received(&mut self, read: io::Result<usize>) -> Result<bool> {
        match read {
            Ok(0) => Err(self.ended(&io::ErrorKind::UnexpectedEof.into())),
            Ok(received) => {
                self.note(Traffic::note_received);
                self.is_silent = false;
                self.reads += 1;
                self.end += received;
                Ok(true)
            }
            Err(error) if is_pause(&error) => Ok(false),
            Err(error) => Err(self.ended(&error)),
        }
    }

    /// Returns a number that changes whenever something is received.
    pub(crate) fn reads(&self) -> u64 {
        self.reads
    }

    /// Reports whether nothing was received since the last call of [`taken`](Stream::taken).
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Notes that the connection was idle and is used from now on.
    pub(crate) fn taken(&mut self) {
        self.is_silent = true;
    }

    /// Checks an idle connection without waiting. Unread or unsent bytes count as [`Idle::UnexpectedData`].
    pub(crate) fn idle(&mut self) -> Idle {
        if self.start != self.end || !self.output.is_empty() {
            return Idle::UnexpectedData;
        }
        self.taken();
        self.socket.idle()
    }

    /// Leaves the check of [`idle`](Stream::idle) to the next write, if the last response has needed no socket. The next one
    /// may need none either, and the system call would be a quarter of its time. Returns false if the check is due now.
    pub(crate) fn defer_idle_check(&mut self) -> bool {
        let defers = self.was_supplied && self.start == self.end && self.output.is_empty();
        if defers {
            self.owes_check = true;
            self.taken();
        }
        defers
    }
}

fn is_pause(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
    )
}

#[cfg(test)]
mod tests;
