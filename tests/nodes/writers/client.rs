//! A client of the native protocol that sends requests without waiting for their answers.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use crate::common::cluster::DEADLINE;
use crate::common::raw::{frame, text};

/// Values of `extra`: engine/src/extensions.h.
const OPENS_NATIVE: u16 = 0x4e31;
pub(super) const LIMITS_WAIT: u16 = 0x8000;
const LONG_WAIT: u16 = LIMITS_WAIT | 0x2000 | 500;
const HAS_ROW_ID: u16 = 32;
const HAS_SHARED_COMMIT: u16 = 64;

pub(super) const PARK: u8 = 101;
const DROP_ROWS: u8 = 103;

pub(super) const BUSY: u64 = 5;
pub(super) const NOT_LEADER: u64 = 10 | 40 << 8;
pub(super) const LEADERSHIP_LOST: u64 = 10 | 41 << 8;

pub(super) const ACTIVE: u64 = 2;
pub(super) const WAITING: u64 = 3;
pub(super) const COMMITTING: u64 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Changes(u64),
    /// The last value of a result, which is an integer.
    Last(u64),
    Failure(u64),
    Other,
    Closed,
}

pub(super) struct Client {
    stream: TcpStream,
    /// The number of commits in the last entry that one of its own has shared.
    pub(super) shared: u64,
}

fn request(kind: u8, extra: u16, body: &[u8]) -> Vec<u8> {
    let mut message = frame(kind, 0, body);
    message[6..8].copy_from_slice(&extra.to_le_bytes());
    message
}

fn statement(sql: &str, extra: u16) -> Vec<u8> {
    let has_rows = sql.starts_with("SELECT") || sql.contains("RETURNING");
    let body = [vec![0; 8], text(sql)].concat();
    request(if has_rows { 9 } else { 8 }, extra, &body)
}

impl Client {
    pub(super) fn open(address: &str) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let mut client = Client { stream, shared: 0 };
        let open = [text("test"), vec![0; 8], text("")].concat();
        client.write(&[&1u64.to_le_bytes()[..], &request(3, OPENS_NATIVE, &open)].concat());
        assert_eq!(client.answer(), Answer::Other);
        client
    }

    fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    /// Sends a request for each statement, all at once.
    pub(super) fn send(&mut self, statements: &[&str]) {
        self.send_with(statements, LONG_WAIT);
    }

    pub(super) fn send_with(&mut self, statements: &[&str], extra: u16) {
        let requests = statements.iter().flat_map(|sql| statement(sql, extra));
        self.write(&requests.collect::<Vec<_>>());
    }

    pub(super) fn run(&mut self, sql: &str) -> Answer {
        self.run_with(sql, LONG_WAIT)
    }

    pub(super) fn run_with(&mut self, sql: &str, extra: u16) -> Answer {
        self.write(&statement(sql, extra));
        self.answer()
    }

    #[track_caller]
    pub(super) fn exec(&mut self, sql: &str) {
        let answer = self.run(sql);
        assert!(matches!(answer, Answer::Changes(_)), "{sql}: {answer:?}");
    }

    pub(super) fn send_request(&mut self, kind: u8, extra: u16, words: &[u64]) {
        let body: Vec<_> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.write(&request(kind, extra, &body));
    }

    pub(super) fn interrupt(&mut self) {
        self.write(&request(10, 0, &[0; 8]));
    }

    /// Sends a PARK and a DROP_ROWS, which have no answer.
    pub(super) fn close_result(&mut self) {
        self.write(&[request(PARK, 0, &[0; 8]), request(DROP_ROWS, 0, &[0; 8])].concat());
    }

    /// Reports whether any byte has arrived, or the end.
    pub(super) fn has_answer(&mut self) -> bool {
        self.stream.set_nonblocking(true).unwrap();
        let peeked = self.stream.peek(&mut [0]);
        self.stream.set_nonblocking(false).unwrap();
        !matches!(peeked, Err(error) if error.kind() == ErrorKind::WouldBlock)
    }

    fn receive(&mut self) -> Option<(u8, u16, Vec<u64>)> {
        let mut header = [0; 8];
        match self.stream.read_exact(&mut header) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => panic!("no answer"),
            read => read.ok()?,
        }
        let mut body = vec![0; 8 * u32::from_le_bytes(*header.first_chunk().unwrap()) as usize];
        self.stream.read_exact(&mut body).unwrap();
        let words = body.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        let extra = u16::from_le_bytes([header[6], header[7]]);
        Some((header[4], extra, words.collect()))
    }

    pub(super) fn answer(&mut self) -> Answer {
        // Of a long result, the last message has no row.
        let mut earlier = None;
        loop {
            let Some((kind, extra, mut words)) = self.receive() else {
                return Answer::Closed;
            };
            if extra & HAS_SHARED_COMMIT != 0 {
                self.shared = words.remove(usize::from(extra & HAS_ROW_ID != 0)) & 0xffff;
            }
            return match (kind, &words[..]) {
                (0, [code, ..]) => Answer::Failure(*code),
                (6, [_, changes]) => Answer::Changes(*changes),
                (7, [.., last, u64::MAX]) => Answer::Last(earlier.unwrap_or(*last)),
                (7, [.., last, _]) => {
                    earlier = Some(*last);
                    continue;
                }
                _ => Answer::Other,
            };
        }
    }

    /// Returns the number of sessions that are in this state.
    pub(super) fn count(&mut self, state: u64) -> usize {
        let list = [&6u64.to_le_bytes()[..], &[0; 24]].concat();
        self.write(&request(100, 0, &list));
        let (_, _, words) = self.receive().unwrap();
        let mut rest = words[1..].iter();
        let mut count = 0;
        while let Some(found) = rest.nth(1) {
            count += usize::from(*found == state);
            rest.nth(2);
            // The last word of each of three texts ends with a zero.
            (0..3).for_each(|_| assert!(rest.any(|word| word >> 56 == 0)));
        }
        count
    }
}
