//! A server for a few short HTTP requests. `httparse` reads them.
//!
//! One thread serves all connections and waits for none of them, so a slow or idle client delays no other. Each connection has one
//! request, and limits of size and time.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::embedded::thread::start_thread;
use crate::error::{Error, ErrorKind, Result};
use crate::process::{self, Listener};
use crate::thread::Thread;

/// A further connection ends the oldest. These are fewer than the descriptors that a node keeps from its clients.
const CONNECTIONS: usize = 16;
/// The time for a request and its answer.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// The most bytes and headers of a request.
const HEAD_LIMIT: usize = 8192;
const HEADERS: usize = 64;
/// The pause after the system has refused something, such as a descriptor.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) const OK: &str = "200 OK";
pub(super) const NOT_FOUND: &str = "404 Not Found";
pub(super) const UNAVAILABLE: &str = "503 Service Unavailable";
const BAD: &str = "400 Bad Request";
const NOT_ALLOWED: &str = "405 Method Not Allowed";
const TOO_LARGE: &str = "431 Request Header Fields Too Large";

pub(super) struct Answer {
    status: &'static str,
    content_type: &'static str,
    body: String,
}

impl Answer {
    pub(super) fn new(status: &'static str, line: &str) -> Answer {
        Answer {
            status,
            content_type: "text/plain; charset=utf-8",
            body: format!("{line}\n"),
        }
    }

    pub(super) fn metrics(body: String) -> Answer {
        Answer {
            status: OK,
            content_type: "text/plain; version=0.0.4; charset=utf-8",
            body,
        }
    }

    fn encode(&self, has_body: bool) -> Vec<u8> {
        let (status, kind, length) = (self.status, self.content_type, self.body.len());
        let body = if has_body { &*self.body } else { "" };
        format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nAllow: GET, HEAD\r\n\
             Cache-Control: no-store\r\nConnection: close\r\n\r\n{body}"
        )
        .into_bytes()
    }
}

/// Returns the answer to the start of a request, or `None` if more has to arrive.
fn respond(received: &[u8], answer: &impl Fn(&str) -> Answer) -> Option<Vec<u8>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    let answer = match (request.parse(received), request.method) {
        (Ok(httparse::Status::Complete(_)), Some("GET" | "HEAD")) => {
            let target = request.path.unwrap_or_default();
            answer(target.split_once('?').map_or(target, |(path, _)| path))
        }
        (Ok(httparse::Status::Complete(_)), _) => Answer::new(NOT_ALLOWED, "use GET or HEAD"),
        (Ok(httparse::Status::Partial), _) if received.len() < HEAD_LIMIT => return None,
        (Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders), _) => {
            Answer::new(TOO_LARGE, "a request may have 8 KiB and 64 headers")
        }
        (Err(_), _) => Answer::new(BAD, "this port speaks plain HTTP/1.1"),
    };
    Some(answer.encode(request.method != Some("HEAD")))
}

enum Stage {
    Receiving(Vec<u8>),
    /// With the rest of the answer.
    Sending(Vec<u8>),
    /// To close a socket with unread bytes would reset the connection, and the client could lose the answer.
    Closing,
}

struct Connection {
    stream: TcpStream,
    until: Instant,
    stage: Stage,
}

impl Connection {
    /// Takes one step, for which the socket is ready. Returns false if the connection has ended.
    fn advance(&mut self, answer: &impl Fn(&str) -> Answer) -> io::Result<bool> {
        let mut buffer = [0; HEAD_LIMIT];
        match &mut self.stage {
            Stage::Receiving(received) => {
                let count = self
                    .stream
                    .read(&mut buffer[..HEAD_LIMIT - received.len()])?;
                received.extend(&buffer[..count]);
                if let Some(bytes) = respond(received, answer) {
                    self.stage = Stage::Sending(bytes);
                }
                Ok(count > 0)
            }
            Stage::Sending(rest) => {
                let count = self.stream.write(rest)?;
                rest.drain(..count);
                if rest.is_empty() {
                    self.stream.shutdown(Shutdown::Write)?;
                    self.stage = Stage::Closing;
                }
                Ok(true)
            }
            Stage::Closing => Ok(self.stream.read(&mut buffer)? > 0),
        }
    }

    fn interest(&self) -> PollFd<'_> {
        match self.stage {
            Stage::Sending(_) => PollFd::new(&self.stream, PollFlags::OUT),
            _ => PollFd::new(&self.stream, PollFlags::IN),
        }
    }
}

/// Serves until the listener is shut down.
fn serve(listener: &TcpListener, answer: &impl Fn(&str) -> Answer) {
    // The oldest is first.
    let mut open: Vec<Connection> = Vec::new();
    loop {
        let mut all: Vec<_> = open.iter().map(Connection::interest).collect();
        all.push(PollFd::new(listener, PollFlags::IN));
        let left = |oldest: &Connection| oldest.until.saturating_duration_since(Instant::now());
        let limit = open.first().map(left);
        let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
        if poll(&mut all, limit.as_ref()).is_err() {
            std::thread::sleep(PAUSE);
        }
        let events: Vec<_> = all.iter().map(PollFd::revents).collect();
        let (mut events, now) = (events.into_iter(), Instant::now());
        open.retain_mut(|connection| {
            let is_ready = events.next().is_some_and(|events| !events.is_empty());
            let would_block = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
            now < connection.until
                && (!is_ready || connection.advance(answer).unwrap_or_else(would_block))
        });
        let of_listener = events.next().unwrap_or(PollFlags::empty());
        if of_listener.intersects(PollFlags::HUP | PollFlags::NVAL) {
            return;
        }
        if of_listener.is_empty() {
            continue;
        }
        match listener.accept() {
            Ok((stream, _)) if stream.set_nonblocking(true).is_ok() => {
                if open.len() == CONNECTIONS {
                    open.remove(0);
                }
                open.push(Connection {
                    stream,
                    until: now + TIME_LIMIT,
                    stage: Stage::Receiving(Vec::new()),
                });
            }
            _ => std::thread::sleep(PAUSE),
        }
    }
}

/// A server that runs. The address is free again once this is dropped.
pub(super) struct Server {
    listener: Arc<TcpListener>,
    thread: Option<Thread>,
}

impl Server {
    /// `answer` gets the path of a request.
    pub(super) fn start(
        address: SocketAddr,
        answer: impl Fn(&str) -> Answer + Send + 'static,
    ) -> Result<Server> {
        let listener = TcpListener::bind(address)
            .and_then(|listener| listener.set_nonblocking(true).map(|()| Arc::new(listener)))
            .map_err(|error| {
                let message = format!(
                    "cannot serve health and metrics at {address}: {error}; give the option monitor a free port of this machine"
                );
                Error::new(ErrorKind::Node, message).with_source(error)
            })?;
        if let Some(socket) = Listener::at(listener.as_raw_fd()) {
            process::close_in_children(&socket);
        }
        let shared = Arc::clone(&listener);
        let work = move || serve(&shared, &answer);
        let thread = start_thread("quorate-http", "for health and metrics", work)?;
        Ok(Server {
            listener,
            thread: Some(thread),
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // On Linux, where nodes run, this wakes the thread with a hang-up.
        let is_woken = rustix::net::shutdown(&*self.listener, rustix::net::Shutdown::Both).is_ok();
        let thread = self.thread.take().filter(|_| is_woken);
        if thread.is_some_and(|thread| thread.join().is_err()) {
            log::warn!(target: "quorate", "the thread for health and metrics has panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(request: &[u8]) -> Option<String> {
        let answer = respond(request, &|path| Answer::new(OK, path))?;
        Some(String::from_utf8(answer[9..12].to_vec()).unwrap())
    }

    #[test]
    fn a_request_may_be_cut_at_each_byte() {
        let whole = b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n";
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for cut in 1..whole.len() {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let mut connection = Connection {
                stream: listener.accept().unwrap().0,
                until: Instant::now(),
                stage: Stage::Receiving(Vec::new()),
            };
            for part in [&whole[..cut], &whole[cut..], b""] {
                client.write_all(part).unwrap();
                assert!(connection.advance(&|path| Answer::new(OK, path)).unwrap());
            }
            let answer = io::read_to_string(client).unwrap();
            assert!(answer.ends_with("\r\n/livez\n"), "{cut}: {answer}");
        }
    }

    #[test]
    fn any_request_is_answered_within_its_limit() {
        let whole = b"GET /livez?verbose HTTP/1.1\r\nHost: a\r\nAccept: */*\r\n\r\n";
        for end in 0..whole.len() {
            assert_eq!(status(&whole[..end]), None);
        }
        assert_eq!(status(whole).unwrap(), "200");
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let mut request = whole.to_vec();
            for _ in 0..random.usize(1..4) {
                request[random.usize(..whole.len())] = random.u8(..);
            }
            request.resize(HEAD_LIMIT, *random.choice(b"a \n\r:").unwrap());
            let status = status(&request).unwrap();
            assert!(["200", "400", "405", "431"].contains(&&*status));
        }
    }
}
