//! The commits of a cluster in their order, and all its databases after one of them (`engine/src/storage/feed.c`).
//!
//! Both come over one connection, so they are of one log. Times are microseconds since 1970, by the clock of the leader.

use std::io;
use std::time::Duration;

use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::commit::{Commit, Kind};
use crate::dqlite::copies::engine::{self, Pin, STEP};
use crate::dqlite::copies::link::Link;
use crate::dqlite::copies::pages::{invalid, read_text, read_word};
use crate::dqlite::wire::WORD;
use crate::dqlite::wire::extensions::{
    COPY_FIRST_PIN, COPY_LOG, COPY_LOG_AND_PIN, COPY_UNPIN, LARGEST_HASH, NOT_PINNED,
};
use crate::error::{Error, ErrorKind, Result};

/// The code with which earlier engines refuse the request (`SQLITE_MISUSE`).
const UNKNOWN_ACTION: i32 = 21;
/// How long the leader may be silent while databases are pinned, since another connection would have to begin again.
const PINNED_PATIENCE: Duration = Duration::from_secs(10);

/// An entry of a log. Its term tells it from that of another cluster, and the time from that of a copy of the same directory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    /// The number of the entry.
    pub index: u64,
    /// 0 if the log lacks the entry.
    pub term: u64,
    /// The time of the last commit or part of one up to the entry, or 0 if the log has none. For a commit without a time, a hash of it.
    pub time: u64,
}

impl Position {
    /// Returns the time of the last commit, if it is known.
    pub fn commit_time(&self) -> Option<u64> {
        (self.time > LARGEST_HASH).then_some(self.time)
    }
}

/// An entry, or a piece of a large one.
pub struct Piece<'a> {
    /// The term of the entry.
    pub term: u64,
    /// The size of the whole entry in bytes, or 0 unless it is a commit or a part of one.
    pub size: u64,
    /// What such an entry begins with, in its first piece.
    pub commit: Option<Commit>,
    /// The next bytes of the entry.
    pub bytes: &'a [u8],
}

/// What the leader has after an entry.
pub struct Batch<'a> {
    /// The term of the leader.
    pub term: u64,
    /// The last entry that it has applied.
    pub applied: u64,
    /// Its clock.
    pub now: u64,
    /// No commit after `applied` has this time or an earlier one, unless the clock goes back.
    pub horizon: u64,
    /// The entry that was asked for, as the leader has it.
    pub after: Position,
    /// About 1 MiB of the next entries. There are none if the log has dropped the first.
    pub pieces: Vec<Piece<'a>>,
    /// Whether all databases are now pinned, as they are after `applied`.
    pub has_pinned: bool,
    pinned: u64,
}

impl Batch<'_> {
    pub(super) fn read(
        body: &[u8],
        after: u64,
        mut offset: u64,
        pins: bool,
    ) -> io::Result<Batch<'_>> {
        let cut = || invalid("it is cut short");
        let (mut rest, pinned) = body.split_last_chunk::<WORD>().ok_or_else(cut)?;
        let mut word = || read_word(&mut rest);
        let (term, applied, now, horizon) = (word()?, word()?, word()?, word()?);
        let after = Position {
            index: if after == 0 { applied } else { after },
            term: word()?,
            time: word()?,
        };
        let (mut pieces, mut whole) = (Vec::new(), 0);
        while !rest.is_empty() {
            let mut word = || read_word(&mut rest);
            let (term, size, len) = (word()?, word()?, word()?);
            let len = usize::try_from(len).map_err(|_| cut())?;
            let bytes = rest.split_off(..len).ok_or_else(cut)?;
            let end = offset + len as u64;
            if end > size || end < size && !rest.is_empty() {
                return Err(invalid("a piece does not fit its entry"));
            }
            let commit = match offset == 0 && size > 0 {
                true => Some(
                    Commit::read(&mut &*bytes)?.ok_or_else(|| invalid("an entry is no commit"))?,
                ),
                false => None,
            };
            whole += u64::from(end == size);
            pieces.push(Piece {
                term,
                size,
                commit,
                bytes,
            });
            offset = 0;
        }
        let pinned = u64::from_le_bytes(*pinned);
        Ok(Batch {
            term,
            applied,
            now,
            horizon,
            after,
            pieces,
            has_pinned: pins
                && pinned != NOT_PINNED
                && after.index.checked_add(whole) == Some(applied),
            pinned,
        })
    }
}

/// A connection to the leader. After an error it is of no use.
pub struct Feed {
    client: ClusterClient,
    /// False after an entry that may have changed them.
    knows_members: bool,
    link: Link,
    patience: Duration,
    /// The number of pinned databases, and their time.
    pinned: (u64, u64),
    /// The name of the first, and how many of its pages are read.
    reading: Option<(Vec<u8>, Pin, u32)>,
}

impl Feed {
    pub(super) fn new(client: ClusterClient, link: Link) -> Result<Feed> {
        if !link.channel.has_own_engine() {
            return Err(unsupported(&link));
        }
        Ok(Feed {
            client,
            knows_members: false,
            patience: link.patience,
            link,
            pinned: (0, 0),
            reading: None,
        })
    }

    /// Returns the address of the leader.
    pub fn address(&self) -> &str {
        &self.link.address
    }

    /// Returns what follows the entry `after` and `offset` bytes of the next. 0 stands for the last entry. With `pins`, a batch
    /// that reaches the last entry also pins all databases as they are then, for [`pages`](Feed::pages), unless a
    /// transaction in parts is unfinished.
    pub fn read(&mut self, after: u64, offset: u64, pins: bool) -> Result<Batch<'_>> {
        if !self.knows_members {
            self.client.within(self.patience).learn_members()?;
        }
        let action = if pins { COPY_LOG_AND_PIN } else { COPY_LOG };
        self.link.patience = match pins || self.pinned.0 > 0 {
            true => PINNED_PATIENCE,
            false => self.patience,
        };
        match engine::request(&mut self.link, (action, ""), after, offset) {
            Err(error) if error.code() == Some(UNKNOWN_ACTION) => {
                return Err(unsupported(&self.link));
            }
            other => other?,
        }
        let batch = Batch::read(self.link.channel.body(), after, offset, pins)
            .map_err(engine::unreadable)?;
        self.knows_members = batch.pieces.iter().all(|piece| piece.size > 0);
        if pins {
            let count = if batch.has_pinned { batch.pinned } else { 0 };
            (self.pinned, self.reading) = ((count, batch.horizon), None);
        }
        Ok(batch)
    }

    /// Returns the next pinned pages in the form of a commit, or `None` after the last.
    pub fn pages(&mut self) -> Result<Option<Vec<u8>>> {
        while self.pinned.0 > 0 {
            let (name, pin, done) = match self.reading.take() {
                Some(reading) => reading,
                None => engine::ask(&mut self.link, (COPY_FIRST_PIN, ""), 0..0, |body| {
                    let pin = Pin::read(body)?;
                    Ok((read_text(body)?, pin, 0))
                })?,
            };
            let pages = STEP.min(pin.pages - done);
            if pages == 0 {
                engine::request(&mut self.link, (COPY_UNPIN, ""), 0, 0)?;
                self.pinned.0 -= 1;
                continue;
            }
            let commit = Commit {
                name,
                time: self.pinned.1,
                is_deletion: false,
                kind: Kind::Whole,
                pages,
                page_size: pin.page_size,
            };
            let command = commit.encode(
                done,
                engine::pages(&mut self.link, &pin, done..done + pages)?,
            );
            self.reading = Some((commit.name, pin, done + pages));
            return Ok(Some(command));
        }
        Ok(None)
    }
}

fn unsupported(link: &Link) -> Error {
    let message = "the leader cannot send its log: run all nodes on the engine of quorate";
    Error::new(ErrorKind::Unsupported, message).with_node(&*link.address)
}
