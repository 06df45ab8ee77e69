//! A commit, as an entry of the log has it, and an archive. This module does no I/O of its own.
//!
//! Sources: `command.h` and `command.c` of dqlite 1.11.1 and 1.18.7.

use std::io::{self, Read};

use crate::dqlite::copies::pages::{self, Sink, invalid, read_text, read_word};
use crate::dqlite::wire::WORD;

/// The first two bytes of the only command that changes a database: its format and its type. The types are 1 to 4.
const FRAMES: [u8; 2] = [1, 2];
/// The word of a command that has a whole transaction.
const IS_COMMIT: u64 = 1 << 32;

/// What a commit has before the numbers of its pages, and the pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The name of its database.
    pub name: Vec<u8>,
    /// When the leader proposed it, in microseconds since 1970. Only the engine sets it; others leave 0.
    pub time: u64,
    /// Whether it deletes the database. Only the reader of an archive looks at its page to find out.
    pub is_deletion: bool,
    pub(crate) pages: u32,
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
        if let [_, _, _, _, 0, ..] = read_word(input)?.to_le_bytes() {
            return Err(invalid(
                "it has a part of a transaction, as only early versions of dqlite wrote them",
            ));
        }
        let [a, b, c, d, low, high, ..] = read_word(input)?.to_le_bytes();
        Ok(Some(Commit {
            name,
            time,
            is_deletion: false,
            pages: u32::from_le_bytes([a, b, c, d]),
            page_size: pages::page_size(u16::from_le_bytes([low, high]).into())?,
        }))
    }

    /// Returns the size of its pages, in bytes.
    pub fn size(&self) -> u64 {
        u64::from(self.pages) * self.page_size as u64
    }

    /// Reads the rest of the command.
    pub(crate) fn read_pages(&self, input: &mut dyn Read, sink: Sink<'_>) -> io::Result<()> {
        let mut numbers = Vec::new();
        for _ in 0..self.pages {
            numbers.push(pages::page_number(read_word(input)?)?);
        }
        let mut page = vec![0; self.page_size];
        numbers.into_iter().try_for_each(|number| {
            input.read_exact(&mut page)?;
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
