//! The proof that the last write to an open segment was never completed. This module does no I/O.
//!
//! A node acknowledges a write when all its sectors are on disk. Before the write they were blank. A loss of power leaves
//! any subset of them, and the others still blank. So **a sector that is blank, but was not blank in the write, shows
//! that the write was not acknowledged**, and the node may vote as if it had never begun.
//!
//! A blank sector alone shows nothing, because SQLite's pages are full of zeros, and a bit may have flipped beside them.
//! Two things tell that it was not blank in the write:
//!
//! 1. It has a part of the first four words of a batch: the checksums, the count, a term, and a type with a size. None of
//!    these is ever zero.
//! 2. The batch has more blank sectors than its mark says, which the engine puts into the header
//!    (`engine/src/storage/marks.c`), and no change of a single byte explains the wrong checksum.
//!
//! A write can have several batches. The mark of each says whether it continues a write. One that does not, behind the
//! fault, shows that the write with the fault was completed, and so that the fault is damage.
//!
//! The proof assumes that a disk which has reported a write as durable does not return the earlier content of its
//! sectors. No log could notice that: if it happened to all sectors of the write, the log would be whole. Even then, the
//! [record](super::progress) of the node refutes the proof as soon as the system has written it back. Other damage, such
//! as changed bits or foreign content, leaves no sector blank.
//!
//! Another libdqlite leaves any bytes in the place of a mark. A mark is mixed with the checksum of the data, so these
//! read as a random number of 23 bits, and the first batch of the segment gives them away.

use std::ops::Range;

use crate::embedded::node::storage::checksum::{self, POLYNOMIAL};
use crate::embedded::node::storage::format::{self, FORMAT};

/// The least that a disk writes as a whole, in bytes.
const SECTOR: usize = 512;
/// The size of the four words with which each batch begins.
const NEVER_ZERO: usize = 32;
/// A mark is mixed with this too, because the checksum of zeros is zero.
const SALT: u32 = 0xa5_a5a5;

/// A batch whose header is whole.
struct Batch {
    bytes: Range<usize>,
    /// The bits in which the checksum of the data differs from that in the header.
    difference: u32,
    /// The number of blank sectors that were written, according to the mark.
    marked: usize,
    /// The number that it has now.
    blank: usize,
    continues_write: bool,
}

impl Batch {
    fn at(segment: &[u8], start: usize) -> Option<Batch> {
        let mut rest = segment.get(start..)?;
        let (heads, of_data) = format::take_header(&mut rest)?;
        let sizes = heads.iter().map(|&[.., a, b, c, d]| [a, b, c, d]);
        let size: u64 = sizes.map(|size| u64::from(u32::from_le_bytes(size))).sum();
        let data = rest.get(..usize::try_from(size).ok()?)?;
        let bytes = start..segment.len() - rest.len() + data.len();
        let [.., low, middle, high, _, _, _, _] = *heads.first()?;
        let mark = (u32::from_le_bytes([low, middle, high, 0]) ^ of_data ^ SALT) & 0xff_ffff;
        Some(Batch {
            difference: checksum::of(data) ^ of_data,
            marked: mark as usize >> 1,
            blank: blank_sectors(segment, bytes.clone()).count(),
            continues_write: mark & 1 != 0,
            bytes,
        })
    }

    fn lacks_sector(&self, segment: &[u8]) -> bool {
        match self.blank.saturating_sub(self.marked) {
            0 => false,
            1 => self.difference != 0 && !self.may_lack_only_a_byte(segment),
            _ => self.difference != 0,
        }
    }

    /// Reports whether the checksum would be right with one other byte in a blank sector.
    ///
    /// The checksum is linear: a byte `e` that has `n` bytes behind it adds `e * x^(8 * n + 32)`. So the difference is
    /// divided by `x^8` for each byte, from the end, and is then that byte.
    fn may_lack_only_a_byte(&self, segment: &[u8]) -> bool {
        let halve = |rest: u32, _| match rest & 1 {
            0 => rest >> 1,
            _ => ((rest ^ POLYNOMIAL) >> 1) | (1 << 31),
        };
        let mut rest = (0..32).fold(self.difference, halve);
        self.bytes.clone().rev().any(|place| {
            let fits = rest <= 0xff
                && blank_sectors(segment, self.bytes.clone()).any(|part| part.contains(&place));
            rest = (0..8).fold(rest, halve);
            fits
        })
    }
}

/// Returns the parts of `bytes` that lie in one sector each, and have only zeros.
fn blank_sectors(segment: &[u8], bytes: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let sectors = bytes.start / SECTOR..bytes.end.div_ceil(SECTOR);
    sectors
        .map(move |n| bytes.start.max(n * SECTOR)..bytes.end.min((n + 1) * SECTOR))
        .filter(|part| segment.get(part.clone()).is_some_and(is_blank))
}

fn is_blank(bytes: &[u8]) -> bool {
    bytes == &[0; SECTOR][..bytes.len()]
}

/// Reports whether all that follows the first `whole` bytes of an open segment is of one write that was not completed.
pub(super) fn is_unfinished(segment: &[u8], whole: usize) -> bool {
    let start = whole.max(FORMAT.len());
    let lacks_sector = match Batch::at(segment, start) {
        Some(batch) => {
            let has_marks = start == FORMAT.len()
                || Batch::at(segment, FORMAT.len()).is_some_and(|one| one.marked == one.blank);
            whole == start && has_marks && batch.lacks_sector(segment)
        }
        None => {
            let sectors = whole..(start + NEVER_ZERO).next_multiple_of(SECTOR);
            blank_sectors(segment, sectors).next().is_some()
        }
    };
    let is_of_same_write = |batch: Batch| {
        batch.continues_write && (batch.marked == batch.blank || batch.lacks_sector(segment))
    };
    let later = (start + 8..format::used(segment)).step_by(8);
    lacks_sector
        && later
            .filter_map(|place| Batch::at(segment, place))
            .all(is_of_same_write)
}

#[cfg(test)]
mod tests;
