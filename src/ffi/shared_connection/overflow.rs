//! Copies of rows in a temporary file, which has no name.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use crate::error::{Error, ErrorKind, Result};
use crate::value::row::{Cell, Row, Span};

/// The bytes of rows that are written and read together.
const BLOCK: usize = 256 * 1024;

/// A queue of rows. Each is a tag and a word for each cell, and then its bytes behind their number.
pub(super) struct Overflow {
    file: File,
    read: u64,
    written: u64,
    /// The sizes of the blocks between these two.
    blocks: VecDeque<usize>,
    /// The rows behind those of the file.
    unwritten: Vec<u8>,
    rows: u64,
    /// The memory for one row.
    cells: Vec<Cell>,
    data: Vec<u8>,
}

impl Overflow {
    /// Unless the file `is_needed`, returns `None` if the process can have none at all, as in a container that is read-only.
    pub(super) fn create(is_needed: bool) -> Result<Option<Overflow>> {
        let path = std::env::temp_dir().join(format!("quorate-rows-{:016x}", fastrand::u64(..)));
        let mut options = File::options();
        options.read(true).write(true).create_new(true).mode(0o600);
        let file = match options.open(&path) {
            Err(error) if !is_needed && error.kind() != io::ErrorKind::StorageFull => {
                return Ok(None);
            }
            opened => opened.map_err(failed)?,
        };
        fs::remove_file(path).map_err(failed)?;
        Ok(Some(Overflow {
            file,
            read: 0,
            written: 0,
            blocks: VecDeque::new(),
            unwritten: Vec::new(),
            rows: 0,
            cells: Vec::new(),
            data: Vec::new(),
        }))
    }

    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the bytes of the rows that are not in the file.
    pub(super) fn size(&self) -> usize {
        self.unwritten.len()
    }

    /// Returns the bytes of those that are.
    pub(super) fn in_file(&self) -> usize {
        usize::try_from(self.written - self.read).unwrap_or(usize::MAX)
    }

    pub(super) fn push(&mut self, row: &Row<'_>) {
        row.copy_to(&mut self.cells, &mut self.data);
        for (tag, word) in self.cells.drain(..).map(encode) {
            self.unwritten.push(tag);
            self.unwritten.extend_from_slice(&word.to_ne_bytes());
        }
        (self.unwritten).extend_from_slice(&self.data.len().to_ne_bytes());
        self.unwritten.append(&mut self.data);
        self.rows += 1;
    }

    /// Writes the last rows if they fill a block. An error loses none.
    pub(super) fn write(&mut self) -> Result<()> {
        if self.unwritten.len() >= BLOCK {
            (self.file.write_all_at(&self.unwritten, self.written)).map_err(failed)?;
            self.written += self.unwritten.len() as u64;
            self.blocks.push_back(self.unwritten.len());
            self.unwritten.clear();
        }
        Ok(())
    }

    /// Removes the first block, and passes the `width` cells and the bytes of each of its rows to `take`.
    pub(super) fn pop(&mut self, width: usize, mut take: impl FnMut(&[Cell], &[u8])) -> Result<()> {
        let block = match self.blocks.pop_front() {
            Some(size) => {
                let mut block = vec![0; size];
                (self.file.read_exact_at(&mut block, self.read)).map_err(failed)?;
                self.read += size as u64;
                block
            }
            None => std::mem::take(&mut self.unwritten),
        };
        let mut rest = &*block;
        while !rest.is_empty() {
            let data = split_row(&mut rest, width, &mut self.cells).filter(|_| self.rows > 0);
            let data = data.ok_or_else(|| failed(io::ErrorKind::InvalidData.into()))?;
            take(&self.cells, data);
            self.cells.clear();
            self.rows -= 1;
        }
        Ok(())
    }
}

fn split_row<'a>(rest: &mut &'a [u8], width: usize, cells: &mut Vec<Cell>) -> Option<&'a [u8]> {
    for _ in 0..width {
        let ([tag, word @ ..], after) = rest.split_first_chunk::<9>()?;
        cells.push(decode(*tag, u64::from_ne_bytes(*word))?);
        *rest = after;
    }
    let (size, after) = rest.split_first_chunk()?;
    let (data, after) = after.split_at_checked(usize::from_ne_bytes(*size))?;
    *rest = after;
    Some(data)
}

fn encode(cell: Cell) -> (u8, u64) {
    let word = |span: Span| (u64::from(span.start) << u32::BITS) | u64::from(span.len);
    match cell {
        Cell::Null => (0, 0),
        Cell::Bool(value) => (1, value.into()),
        Cell::Int(value) => (2, value.cast_unsigned()),
        Cell::Float(value) => (3, value.to_bits()),
        Cell::UnixTime(value) => (4, value.cast_unsigned()),
        Cell::Timestamp(value) => (5, value.cast_unsigned()),
        Cell::Date(value) => (6, value.cast_unsigned().into()),
        Cell::Text(span) => (7, word(span)),
        Cell::Blob(span) => (8, word(span)),
        Cell::TimeText(span) => (9, word(span)),
        Cell::Uuid(span) => (10, word(span)),
        Cell::Decimal(span) => (11, word(span)),
        Cell::Json(span) => (12, word(span)),
    }
}

fn decode(tag: u8, word: u64) -> Option<Cell> {
    let span = Span {
        start: (word >> u32::BITS) as u32,
        len: word as u32,
    };
    Some(match tag {
        0 => Cell::Null,
        1 => Cell::Bool(word != 0),
        2 => Cell::Int(word.cast_signed()),
        3 => Cell::Float(f64::from_bits(word)),
        4 => Cell::UnixTime(word.cast_signed()),
        5 => Cell::Timestamp(word.cast_signed()),
        6 => Cell::Date(word as i32),
        7 => Cell::Text(span),
        8 => Cell::Blob(span),
        9 => Cell::TimeText(span),
        10 => Cell::Uuid(span),
        11 => Cell::Decimal(span),
        12 => Cell::Json(span),
        _ => return None,
    })
}

fn failed(error: io::Error) -> Error {
    let message = format!(
        "cannot keep the rows of an open result in a temporary file in {}: {error}; \
         set TMPDIR to a folder with room, or stream the rows and read them before the next statement",
        std::env::temp_dir().display()
    );
    Error::new(ErrorKind::Store, message).with_source(error)
}
