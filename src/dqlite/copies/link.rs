//! A connection to one node, for work that may take any time as long as the node keeps answering.

use std::io::{self, Read};
use std::time::Duration;

use crate::dqlite::channel::{Channel, as_not_sent, violation};
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::pages::{Sink, read_dump, unwrapped};
use crate::dqlite::wire::RESPONSE_FILES;
use crate::dqlite::wire::frame::Header;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::dqlite::wire::rows::{DecodedRows, RowsPart};
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::stream::ResponsePattern;
use crate::value::row::Cell;

/// The largest database that a node is asked to dump, in bytes. Its answer, which has the write-ahead log too, must stay
/// below 2 GiB: the size of the node's buffer then overflows (`ensure` in `src/lib/buffer.c`).
const LARGEST_DUMP: u64 = 1900 << 20;
/// The bytes that a node is expected to copy in a second at least, before it sends the first one of a dump.
const DUMP_SPEED: u64 = 20 << 20;
/// The code with which newer nodes refuse the dump of a database that they do not have (`DQLITE_NOTFOUND`).
const NOT_FOUND: i32 = 1002;
/// `SQLITE_CORRUPT`.
const CORRUPT: i32 = 11;
/// The least size of a database that is not empty: one page, in bytes.
const SMALLEST: u64 = 512;

/// Selects the size of the database as a text, which is 0 if nothing was ever written to it.
const SIZE: &str = "SELECT '' || (page_count * page_size * (schema_version OR user_version OR application_id)) \
     FROM pragma_page_count, pragma_page_size, pragma_schema_version, pragma_user_version, pragma_application_id";

pub(super) struct Link {
    pub(super) address: String,
    pub(super) channel: Channel,
    pub(super) patience: Duration,
}

impl Link {
    pub(super) fn to(client: &ClusterClient, address: &str, patience: Duration) -> Result<Link> {
        Link::greet(address.to_owned(), client.dial(address)?, patience)
    }

    /// Opens the database `name` on the leader, and returns its size too, unless nothing was ever written to it. A new leader
    /// applies its whole log before its first statement, but not before it sends a copy.
    pub(super) fn to_leader(
        client: &ClusterClient,
        name: &str,
        patience: Duration,
    ) -> Result<(Link, Option<u64>)> {
        let (address, channel, size) = client.on_leader(|channel, call| {
            let (flags, vfs) = (0, "volatile");
            channel.request(&Request::Open { name, flags, vfs }, call)?;
            let Response::Db { .. } = channel.response()? else {
                return Err(channel.unexpected("DB"));
            };
            let size = match select(channel, SIZE, call) {
                // SQLite cannot read the schema. The pages can still be copied, and the check of the copy names the damage.
                Err(error) if error.code().is_some_and(|code| code & 0xff == CORRUPT) => {
                    return Ok(SMALLEST);
                }
                size => String::from_utf8_lossy(&size?).parse::<u64>(),
            };
            size.map_err(|_| {
                Error::new(
                    ErrorKind::Protocol,
                    "the size of the database is not a number",
                )
            })
        })?;
        let link = Link::greet(address, channel, patience)?;
        Ok((link, Some(size).filter(|size| *size > 0)))
    }

    /// Lets the channel learn whether the node runs this project's libdqlite.
    pub(super) fn greet(address: String, channel: Channel, patience: Duration) -> Result<Link> {
        let mut link = Link {
            address,
            channel,
            patience,
        };
        link.run(|channel, call| channel.request(&Request::Client { id: 0 }, call))?;
        Ok(link)
    }

    /// Runs one exchange with the node.
    pub(super) fn run<R>(
        &mut self,
        exchange: impl FnOnce(&mut Channel, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        // The node holds the end of a long answer back until the rest is acknowledged.
        self.channel.stream.expect(ResponsePattern::Many);
        let call = Call::until(Deadline::after(self.patience));
        exchange(&mut self.channel, &call).map_err(|error| match error.kind() {
            // A file of this machine.
            ErrorKind::Store => error,
            _ => as_not_sent(error).with_node(&*self.address),
        })
    }

    /// Passes the pages of a database to `sink`, with a request that every node knows. The node first copies all of them in
    /// its memory, and does nothing else meanwhile. `size` is that of the leader's copy.
    pub(super) fn dump(&mut self, name: &str, size: u64, sink: Sink<'_>) -> Result<()> {
        let patience = self.patience;
        self.run(|channel, call| {
            if size > LARGEST_DUMP {
                let message = format!(
                    "the database {name} has {size} bytes, and this build of dqlite may crash if it sends more than 1900 \
                     MiB: run the node on quorate's engine, or stop it and run quorate backup on its data directory"
                );
                return Err(Error::new(ErrorKind::Unsupported, message));
            }
            channel.queue(&Request::Dump { name })?;
            channel.flush(call)?;
            let copied = Call::until(Deadline::after(patience + Duration::from_secs(size / DUMP_SPEED)));
            channel.stream.fill(Header::SIZE, &copied)?;
            let header = channel.stream.unread().first_chunk().map(Header::decode);
            let Some(header) = header.filter(|header| header.kind == RESPONSE_FILES) else {
                channel.receive(&copied)?;
                let error = channel.unexpected("FILES");
                return if error.code() == Some(NOT_FOUND) { Ok(()) } else { Err(error) };
            };
            channel.stream.consume(Header::SIZE);
            let mut body = Body { channel, patience }.take(header.body_len());
            let read = read_dump(&mut body, sink);
            read.map_err(|error| unwrapped(error, ErrorKind::Protocol, "the dump cannot be read"))?;
            match body.limit() {
                0 => Ok(()),
                _ => Err(Error::new(ErrorKind::Protocol, "the dump is longer than its files")),
            }
        })
    }
}

/// Receives an answer, for as long as some of it arrives in each period of `patience`.
pub(super) fn receive_patiently(channel: &mut Channel, patience: Duration) -> Result<()> {
    loop {
        let arrived = channel.stream.unread().len();
        match channel.receive(&Call::until(Deadline::after(patience))) {
            Err(error)
                if error.kind() == ErrorKind::Timeout
                    && channel.stream.unread().len() > arrived => {}
            received => return received,
        }
    }
}

/// Returns the name of a database as a text.
pub(super) fn text(name: Vec<u8>) -> Result<String> {
    String::from_utf8(name).map_err(|_| {
        let message = "the name of a database is not UTF-8: name the others with --database";
        Error::new(ErrorKind::Unsupported, message)
    })
}

/// Returns the only value of a query, which is a text or a blob.
pub(super) fn select(channel: &mut Channel, sql: &str, call: &Call<'_>) -> Result<Vec<u8>> {
    let (db, params) = (0, &[]);
    channel.request(&Request::QuerySql { db, sql, params }, call)?;
    let mut value = None;
    loop {
        if !channel.is_rows() {
            return Err(channel.unexpected("ROWS"));
        }
        let body = channel.body();
        let mut cursor = RowsPart::decode(body).map_err(violation)?.cursor();
        let mut decoded = DecodedRows::default();
        cursor.decode(body, &mut decoded).map_err(violation)?;
        if decoded.advance()
            && let [Cell::Text(span) | Cell::Blob(span)] = *decoded.current()
        {
            let rest = body.get(span.start as usize..).unwrap_or_default();
            value = rest.get(..span.len as usize).map(<[u8]>::to_vec);
        }
        if channel.is_answered() {
            let missing = || {
                Error::new(
                    ErrorKind::Protocol,
                    "the response to a query has no TEXT value",
                )
            };
            return value.ok_or_else(missing);
        }
        channel.receive(call)?;
    }
}

/// The bytes that arrive on a channel.
struct Body<'a> {
    channel: &'a mut Channel,
    patience: Duration,
}

impl Read for Body<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let stream = &mut self.channel.stream;
        if stream.unread().is_empty() {
            let call = Call::until(Deadline::after(self.patience));
            stream.fill(1, &call).map_err(io::Error::other)?;
        }
        let count = stream.unread().read(buffer)?;
        stream.consume(count);
        Ok(count)
    }
}
