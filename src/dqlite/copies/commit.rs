//! A commit or a part of one, as an entry of the log has it, and an archive. This module does no I/O of its own.
//!
//! Sources: `command.h` and `command.c` of dqlite 1.11.1 and 1.18.7. ARCHIVE.md has the fields that the engine adds.

use std::io::{self, Read};

use crate::dqlite::copies::pages::{self, Sink, invalid, read_text, read_word};
use crate::dqlite::wire::WORD;

/// The first two bytes of the only command that changes a database: its format and its type. The types are 1 to 4.
const FRAMES: [u8; 2] = [1, 2];
/// The word of a command that has a whole transaction.
const IS_COMMIT: u64 = 1 << 32;
/// The size of the pages of a part that lists only their numbers, since they are all zeros.
const ZERO_PAGE: usize = 4096;

/// How much of a transaction an entry has. [`parts`](super::parts) puts those together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Whole,
    /// The number counts from 0.
    Part {
        number: u32,
        is_last: bool,
    },
    /// Nothing: the unfinished transaction is given up.
    Drop,
}

/// What a commit has before the numbers of its pages, and the pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The name of its database.
    pub name: Vec<u8>,
    /// When the leader proposed it, in microseconds since 1970. Only the engine sets it; others leave 0.
    pub time: u64,
    /// Whether it deletes the database. Only the reader of an archive looks at its page to find out.
    pub(crate) is_deletion: bool,
    pub(crate) kind: Kind,
    pub(crate) pages: u32,
    /// 0 in a part whose pages are all zeros.
    pub(crate) page_size: usize,
}

impl Commit {
    /// Returns `None` for a command that changes nothing.
    pub(crate) fn read(input: &mut dyn Read) -> io::Result<Option<Commit>> {
        match read_word(input)?.to_le_bytes() {
            [format, kind, ..] if [format, kind] == FRAMES => {}
            [1, 1..=4, ..] => return Ok(None),
            _ => return Err(invalid("it has a command of an unknown version of dqlite")),
        }
        let (name, time) = (read_text(input)?, read_word(input)?);
        let [a, b, c, d, is_commit, kind, ..] = read_word(input)?.to_le_bytes();
        let kind = match (is_commit, kind, u32::from_le_bytes([a, b, c, d])) {
            (1.., ..) => Kind::Whole,
            (0, 1 | 2, number) => Kind::Part {
                number,
                is_last: kind == 2,
            },
            (0, 3, 0) => Kind::Drop,
            (0, 0, _) => {
                return Err(invalid(
                    "it has a part of a transaction, as only early versions of dqlite wrote them",
                ));
            }
            _ => return Err(invalid("it has a part of an unknown kind")),
        };
        let [a, b, c, d, low, high, ..] = read_word(input)?.to_le_bytes();
        Ok(Some(Commit {
            name,
            time,
            is_deletion: false,
            kind,
            pages: u32::from_le_bytes([a, b, c, d]),
            page_size: match u16::from_le_bytes([low, high]) {
                0 if kind != Kind::Whole => 0,
                size => pages::page_size(size.into())?,
            },
        }))
    }

    /// Reports whether it has a transaction of its own, and so is neither a part of one nor drops one.
    pub fn is_whole(&self) -> bool {
        self.kind == Kind::Whole
    }

    /// Reports whether it is the first part of a transaction.
    pub fn begins_parts(&self) -> bool {
        matches!(self.kind, Kind::Part { number: 0, .. })
    }

    fn bytes_per_page(&self) -> usize {
        match self.page_size {
            0 => ZERO_PAGE,
            size => size,
        }
    }

    /// Returns the size of its pages, in bytes.
    pub(super) fn size(&self) -> u64 {
        u64::from(self.pages) * self.bytes_per_page() as u64
    }

    /// Reads the rest of the command.
    pub(crate) fn read_pages(&self, input: &mut dyn Read, sink: Sink<'_>) -> io::Result<()> {
        let mut numbers = Vec::new();
        for _ in 0..self.pages {
            numbers.push(pages::page_number(read_word(input)?)?);
        }
        let mut page = vec![0; self.bytes_per_page()];
        numbers.into_iter().try_for_each(|number| {
            input.read_exact(&mut page[..self.page_size])?;
            sink(number, &page).map_err(io::Error::other)
        })
    }

    /// Returns the command that writes `pages` behind the first `skipped` of its database.
    pub(super) fn encode(&self, skipped: u32, pages: &[u8]) -> Vec<u8> {
        let mut command = [&FRAMES[..], &[0; WORD - 2], &self.name, &[0]].concat();
        command.resize(command.len().next_multiple_of(WORD), 0);
        let sizes = (self.page_size as u64) << 32 | u64::from(self.pages);
        let numbers = (u64::from(skipped) + 1..).take(self.pages as usize);
        let words = [self.time, IS_COMMIT, sizes].into_iter().chain(numbers);
        command.extend(words.flat_map(u64::to_le_bytes));
        command.extend_from_slice(pages);
        command
    }
}
