//! Reads sets of parameters from the pickle of a list of tuples, as CPython writes it.

use std::ops::Range;

use crate::error::{Error, ErrorKind};
use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::view::is_ascii;
use crate::value::ValueRef;

#[cfg(test)]
mod tests;

/// An object on the stack of the reader.
#[derive(Debug, Clone, Copy)]
enum Part<'p> {
    Mark,
    List,
    Value(ValueRef<'p>),
    /// A tuple: the start and the end of its values in [`Sets`].
    Set(usize, usize),
}

/// Sets of parameters. Their texts and bytes point into the pickle.
#[derive(Debug, Default)]
pub(in crate::ffi) struct Sets<'p> {
    values: Vec<ValueRef<'p>>,
    sets: Vec<Range<usize>>,
}

impl<'p> Sets<'p> {
    pub(in crate::ffi) fn read(pickle: &'p [u8]) -> FfiResult<Self> {
        let mut reader = Reader {
            rest: pickle,
            stack: Vec::new(),
            memo: Vec::new(),
            sets: Sets::default(),
        };
        reader.read()?;
        Ok(reader.sets)
    }

    /// Returns the sets in order.
    pub(in crate::ffi) fn all(&self) -> Vec<&[ValueRef<'p>]> {
        let set = |set: &Range<usize>| self.values.get(set.clone()).unwrap_or_default();
        self.sets.iter().map(set).collect()
    }
}

struct Reader<'p> {
    rest: &'p [u8],
    stack: Vec<Part<'p>>,
    /// The objects that the pickle may refer to again.
    memo: Vec<Part<'p>>,
    sets: Sets<'p>,
}

impl<'p> Reader<'p> {
    /// Reads to the end of the pickle. The opcodes are those of Lib/pickle.py that a list of tuples of plain values
    /// uses.
    fn read(&mut self) -> FfiResult<()> {
        loop {
            let [opcode] = self.take()?;
            let part = match opcode {
                0x80 => {
                    let [_version] = self.take()?;
                    continue;
                }
                // The length of a frame.
                0x95 => {
                    let _len: [u8; 8] = self.take()?;
                    continue;
                }
                b'(' => Part::Mark,
                b']' => Part::List,
                b'N' => Part::Value(ValueRef::Null),
                0x88 => Part::Value(ValueRef::Bool(true)),
                0x89 => Part::Value(ValueRef::Bool(false)),
                b'K' => integer(self.take().map(u8::from_le_bytes)?.into()),
                b'M' => integer(self.take().map(u16::from_le_bytes)?.into()),
                b'J' => integer(self.take().map(i32::from_le_bytes)?.into()),
                0x8a => {
                    let [len] = self.take()?;
                    integer(long(self.bytes(len.into())?)?)
                }
                0x8b => return Err(too_large()),
                b'G' => Part::Value(ValueRef::Float(self.take().map(f64::from_be_bytes)?)),
                0x8c | b'X' | 0x8d => Part::Value(ValueRef::Text(self.text(opcode)?)),
                b'C' | b'B' | 0x8e => Part::Value(ValueRef::Blob(self.sized(opcode)?)),
                b')' => self.set(0)?,
                0x85..=0x87 => self.set(usize::from(opcode - 0x84))?,
                b't' => {
                    let len = self.above_mark()?;
                    let set = self.set(len)?;
                    self.stack.pop();
                    set
                }
                0x94 => {
                    let last = self.stack.last().copied().ok_or_else(unexpected_pickle)?;
                    self.memo.push(last);
                    continue;
                }
                b'h' => {
                    let [index] = self.take()?;
                    self.known(index.into())?
                }
                b'j' => {
                    let index = self.take().map(u32::from_le_bytes)?;
                    self.known(index as usize)?
                }
                b'a' => {
                    self.append(1)?;
                    continue;
                }
                b'e' => {
                    let len = self.above_mark()?;
                    self.append(len)?;
                    self.stack.pop();
                    continue;
                }
                b'.' => {
                    return match self.stack.as_slice() {
                        [Part::List] => Ok(()),
                        _ => Err(unexpected_pickle()),
                    };
                }
                _ => return Err(unexpected_pickle()),
            };
            self.stack.push(part);
        }
    }

    fn take<const N: usize>(&mut self) -> FfiResult<[u8; N]> {
        let (first, rest) = self
            .rest
            .split_first_chunk()
            .ok_or_else(unexpected_pickle)?;
        self.rest = rest;
        Ok(*first)
    }

    fn bytes(&mut self, len: usize) -> FfiResult<&'p [u8]> {
        let (first, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or_else(unexpected_pickle)?;
        self.rest = rest;
        Ok(first)
    }

    /// Reads bytes after their length. The opcode determines the size of the length.
    fn sized(&mut self, opcode: u8) -> FfiResult<&'p [u8]> {
        let len = match opcode {
            0x8c | b'C' => self.take().map(u8::from_le_bytes)?.into(),
            b'X' | b'B' => self.take().map(u32::from_le_bytes)? as usize,
            _ => usize::try_from(self.take().map(u64::from_le_bytes)?)
                .map_err(|_| unexpected_pickle())?,
        };
        self.bytes(len)
    }

    fn text(&mut self, opcode: u8) -> FfiResult<&'p str> {
        let bytes = self.sized(opcode)?;
        if is_ascii(bytes) {
            // SAFETY: ASCII is UTF-8.
            return Ok(unsafe { std::str::from_utf8_unchecked(bytes) });
        }
        // Python encodes half of a surrogate pair as if it were a character.
        std::str::from_utf8(bytes).map_err(|error| {
            let text = format!("the text cannot be sent as UTF-8: {error}");
            Error::new(ErrorKind::Conversion, text).into()
        })
    }

    fn known(&self, index: usize) -> FfiResult<Part<'p>> {
        self.memo.get(index).copied().ok_or_else(unexpected_pickle)
    }

    /// Returns the number of objects above the last mark.
    fn above_mark(&self) -> FfiResult<usize> {
        let mut parts = self.stack.iter().rev();
        parts
            .position(|part| matches!(part, Part::Mark))
            .ok_or_else(unexpected_pickle)
    }

    /// Returns the index of the first of the last `len` objects.
    fn last(&self, len: usize) -> FfiResult<usize> {
        let first = self.stack.len().checked_sub(len);
        first.ok_or_else(unexpected_pickle)
    }

    /// Makes a set from the last `len` values.
    fn set(&mut self, len: usize) -> FfiResult<Part<'p>> {
        let start = self.sets.values.len();
        for part in self.stack.drain(self.last(len)?..) {
            let Part::Value(value) = part else {
                return Err(unexpected_pickle());
            };
            self.sets.values.push(value);
        }
        Ok(Part::Set(start, self.sets.values.len()))
    }

    /// Appends the last `len` sets to the list.
    fn append(&mut self, len: usize) -> FfiResult<()> {
        for part in self.stack.drain(self.last(len)?..) {
            let Part::Set(start, end) = part else {
                return Err(unexpected_pickle());
            };
            self.sets.sets.push(start..end);
        }
        Ok(())
    }
}

fn integer(integer: i64) -> Part<'static> {
    Part::Value(ValueRef::Int(integer))
}

/// Decodes a signed integer of up to eight bytes, lowest byte first.
fn long(bytes: &[u8]) -> FfiResult<i64> {
    let mut all = match bytes.last() {
        Some(highest) if *highest >= 0x80 => [0xff; 8],
        _ => [0; 8],
    };
    let place = all.get_mut(..bytes.len()).ok_or_else(too_large)?;
    place.copy_from_slice(bytes);
    Ok(i64::from_le_bytes(all))
}

#[cold]
fn too_large() -> Failure {
    Error::new(ErrorKind::Conversion, "an integer does not fit 64 bits").into()
}

#[cold]
fn unexpected_pickle() -> Failure {
    Failure::misuse("the parameters are not a pickle of a list of tuples of plain values")
}
