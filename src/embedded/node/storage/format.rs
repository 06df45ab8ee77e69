//! The layout of segments, snapshots and metadata. This module does no I/O.
//!
//! Sources: `uv_encoding.c`, `uv_metadata.c`, `uv_segment.c` and `uv_snapshot.c` of raft 0.15 and of dqlite 1.18.6, and
//! dqlite's `fsm.c`. All numbers are little endian, and every batch begins at a multiple of 8 bytes.

use std::io::{self, BufRead, Read};
use std::ops::Range;

use lz4_flex::frame::FrameDecoder;

use crate::dqlite::copies::pages::{read_text, read_word};
use crate::embedded::node::storage::checksum;
use crate::node_store::{NodeInfo, NodeRole};

/// The format of a data directory as a whole, which [its record](crate::embedded::node::directory::identity) states. Those up to 8 state
/// none. From 9 on, the log may have transactions in parts, which an earlier release would apply as they come.
pub(crate) const DIRECTORY_FORMAT: u32 = 9;
/// raft's number of the format, with which segments, metadata and uncompressed snapshots begin.
pub(crate) const FORMAT: [u8; 8] = 1u64.to_le_bytes();
/// The first bytes of a compressed snapshot (LZ4's frame format).
pub(crate) const LZ4: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
/// The type of an entry that changes the members. Commands are 1, and barriers 2.
const CHANGE: u8 = 3;
/// The size of the head of an entry: the term, the type, three bytes for [a mark](super::torn), and the size.
pub(super) const HEAD: usize = 16;
/// The roles, by raft's numbers for them.
const ROLES: [NodeRole; 3] = [NodeRole::StandBy, NodeRole::Voter, NodeRole::Spare];

/// Batches that follow each other in a segment, all with right checksums.
#[derive(Debug, Clone, Default)]
pub(crate) struct Run {
    pub(crate) bytes: Range<usize>,
    pub(crate) entries: u64,
    /// The term of the last entry.
    pub(crate) term: u64,
    /// The members after the last entry that changes them.
    pub(crate) members: Option<Vec<NodeInfo>>,
}

/// Returns the parts of a segment that are whole. A sound segment has one, or none if nothing was written to it.
pub(crate) fn runs(segment: &[u8]) -> Vec<Run> {
    let mut runs = Vec::new();
    let (mut start, used) = (FORMAT.len(), used(segment));
    while start < used {
        let mut run = Run {
            bytes: start..start,
            ..Run::default()
        };
        while extend(&mut run, segment).is_some() {}
        start = run.bytes.end + 8;
        if run.entries > 0 {
            runs.push(run);
        }
    }
    runs
}

/// Returns the number of bytes with which a segment begins as it should.
pub(super) fn whole_end(segment: &[u8], runs: &[Run]) -> usize {
    match runs.first() {
        _ if !segment.starts_with(&FORMAT) => 0,
        Some(run) if run.bytes.start == FORMAT.len() => run.bytes.end,
        _ => FORMAT.len(),
    }
}

/// Returns the length of a segment without the zeros at its end, with which an open one is filled.
pub(crate) fn used(segment: &[u8]) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];
    let mut rest = segment;
    while let Some(before) = rest.strip_suffix(&ZEROS) {
        rest = before;
    }
    let last = rest.iter().rposition(|byte| *byte != 0);
    last.map_or(0, |last| last + 1)
}

/// Takes the header of a batch, if that is whole. Returns the heads of the entries, and the checksum of their data.
pub(super) fn take_header<'a>(rest: &mut &'a [u8]) -> Option<(&'a [[u8; HEAD]], u32)> {
    let (of_heads, of_data) = (take_u32(rest)?, take_u32(rest)?);
    let header = *rest;
    let count = usize::try_from(take_u64(rest)?).ok()?;
    let (heads, _) = take(rest, count.checked_mul(HEAD)?)?.as_chunks::<HEAD>();
    // The types come first, because this is tried at every place of a damaged part.
    if count == 0
        || !heads.iter().all(|head| (1..=CHANGE).contains(&head[8]))
        || checksum::of(header.get(..8 + count * HEAD)?) != of_heads
    {
        return None;
    }
    Some((heads, of_data))
}

/// Returns the last term and the number of entries of a damaged batch at `start`, if its header is whole and nothing was
/// written behind it.
pub(crate) fn last_batch(segment: &[u8], start: usize) -> Option<(u64, u64)> {
    let mut rest = segment.get(start..)?;
    let (heads, _) = take_header(&mut rest)?;
    for head in heads {
        let size = take_u32(&mut &head[12..])? as usize;
        take(&mut rest, size.checked_next_multiple_of(8)?)?;
    }
    let term = take_u64(&mut &heads.last()?[..])?;
    (used(rest) == 0).then_some((term, heads.len() as u64))
}

/// Adds the batch that follows `run` to it, if that is whole.
fn extend(run: &mut Run, segment: &[u8]) -> Option<()> {
    let mut rest = segment.get(run.bytes.end..)?;
    let (heads, of_data) = take_header(&mut rest)?;
    let (mut sum, mut term, mut members) = (0, 0, None);
    for head in heads {
        let size = take_u32(&mut &head[12..])? as usize;
        let data = take(&mut rest, size.checked_next_multiple_of(8)?)?;
        sum = checksum::extend(sum, data.get(..size)?);
        term = take_u64(&mut &head[..])?;
        if head[8] == CHANGE {
            members = Some(decode_members(data)?);
        }
    }
    if sum != of_data {
        return None;
    }
    run.bytes.end = segment.len() - rest.len();
    run.entries += heads.len() as u64;
    run.term = term;
    run.members = members.or(run.members.take());
    Some(())
}

/// Returns a segment whose only entry sets the members.
pub(crate) fn segment_of(term: u64, members: &[NodeInfo]) -> Vec<u8> {
    let mut data = vec![FORMAT[0]];
    data.extend((members.len() as u64).to_le_bytes());
    for member in members {
        data.extend(member.id.to_le_bytes());
        data.extend(member.address.as_bytes());
        let role = ROLES.iter().take_while(|role| **role != member.role);
        data.extend([0, role.count() as u8]);
    }
    data.resize(data.len().next_multiple_of(8), 0);
    let size = (data.len() as u32).to_le_bytes();
    let (count, term) = (1u64.to_le_bytes(), term.to_le_bytes());
    let header = [&count[..], &term, &[CHANGE, 0, 0, 0], &size].concat();
    let [of_heads, of_data] = [&header, &data].map(|part| checksum::of(part).to_le_bytes());
    [&FORMAT[..], &of_heads, &of_data, &header, &data].concat()
}

/// Decodes a list of members. Each one is an id, an address that ends with a NUL, and a role.
fn decode_members(mut rest: &[u8]) -> Option<Vec<NodeInfo>> {
    if take(&mut rest, 1)? != &FORMAT[..1] {
        return None;
    }
    let mut members = Vec::new();
    for _ in 0..take_u64(&mut rest)? {
        let id = take_u64(&mut rest)?;
        let end = rest.iter().position(|byte| *byte == 0)?;
        let address = String::from_utf8_lossy(take(&mut rest, end)?).into_owned();
        let role = *ROLES.get(usize::from(*take(&mut rest, 2)?.last()?))?;
        members.push(NodeInfo { id, address, role });
    }
    Some(members)
}

/// Returns the members in the `.meta` file of a snapshot, or `None` if it is damaged.
pub(crate) fn snapshot_members(meta: &[u8]) -> Option<Vec<NodeInfo>> {
    let mut rest = meta.strip_prefix(&FORMAT)?;
    // The checksum has a word of its own, and covers the index of the members, their length, and them.
    let checksum = take_u32(&mut take(&mut rest, 8)?)?;
    let covered = rest;
    let _index = take_u64(&mut rest)?;
    let length = usize::try_from(take_u64(&mut rest)?).ok()?;
    let members = take(&mut rest, length)?;
    (checksum::of(covered.get(..16 + length)?) == checksum).then(|| decode_members(members))?
}

/// Reports whether a snapshot is whole. One that is not compressed has no checksum, so only a cut is noticed. Fails if the
/// system cannot read it.
pub(crate) fn is_whole_snapshot(mut snapshot: impl BufRead) -> io::Result<bool> {
    let read = match snapshot.fill_buf()?.starts_with(&LZ4) {
        true => {
            // The decoder takes the end of its input for the end of the frame, unless it is an error.
            let mut decoder = FrameDecoder::new(snapshot.by_ref().chain(Cut));
            let decoded = io::copy(&mut decoder, &mut io::sink());
            drop(decoder);
            decoded.and_then(|_| Ok(snapshot.fill_buf()?.is_empty()))
        }
        false => each_database(&mut snapshot, |_, sizes, files| {
            let size = sizes[0].saturating_add(sizes[1]);
            match io::copy(&mut files.take(size), &mut io::sink())? == size {
                true => Ok(()),
                false => Err(io::ErrorKind::UnexpectedEof.into()),
            }
        })
        .map(|()| true),
    };
    read.or_else(|error| error.raw_os_error().map_or(Ok(false), |_| Err(error)))
}

/// A reader that fails.
struct Cut;

impl Read for Cut {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::InvalidData.into())
    }
}

/// Walks over the databases of a snapshot that is not compressed. Each one is a name, the sizes of its two files, and the
/// files, which `read` has to consume.
pub(crate) fn each_database(
    snapshot: &mut dyn Read,
    mut read: impl FnMut(&[u8], [u64; 2], &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    if read_word(snapshot)?.to_le_bytes() != FORMAT {
        return Err(io::ErrorKind::InvalidData.into());
    }
    for _ in 0..read_word(snapshot)? {
        let name = read_text(snapshot)?;
        read(
            &name,
            [read_word(snapshot)?, read_word(snapshot)?],
            snapshot,
        )?;
    }
    Ok(())
}

/// The content of `metadata1` or `metadata2`. The one with the greater version counts. It has no checksum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Metadata {
    pub(crate) version: u64,
    pub(crate) term: u64,
}

impl Metadata {
    /// The size of the file: the format, the version, the term and the vote.
    pub(crate) const SIZE: usize = 32;

    pub(crate) fn decode(file: &[u8]) -> Option<Metadata> {
        let mut rest = file.strip_prefix(&FORMAT)?;
        let (version, term) = (take_u64(&mut rest)?, take_u64(&mut rest)?);
        (file.len() == Metadata::SIZE && version != 0).then_some(Metadata { version, term })
    }

    /// Returns the file of a node that has not voted in the term.
    pub(crate) fn encode(self) -> Vec<u8> {
        let [version, term, vote] = [self.version, self.term, 0].map(u64::to_le_bytes);
        [FORMAT, version, term, vote].concat()
    }
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    rest.split_off(..count)
}

fn take_u32(rest: &mut &[u8]) -> Option<u32> {
    take(rest, 4)?.try_into().ok().map(u32::from_le_bytes)
}

fn take_u64(rest: &mut &[u8]) -> Option<u64> {
    take(rest, 8)?.try_into().ok().map(u64::from_le_bytes)
}

/// Reads bytes as each kind of file, and checks that the parts of a segment lie in it, one after the other.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_as_any_file(file: &[u8]) {
    let mut end = FORMAT.len();
    for run in runs(file) {
        assert!(end <= run.bytes.start && run.bytes.end <= file.len());
        end = run.bytes.end;
    }
    last_batch(file, end);
    super::torn::is_unfinished(file, end);
    let _ = (snapshot_members(file), Metadata::decode(file));
    assert!(is_whole_snapshot(file).is_ok());
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use lz4_flex::frame::{FrameEncoder, FrameInfo};

    use super::*;

    #[test]
    fn a_changed_byte_costs_its_batch_and_no_other() {
        let mut random = fastrand::Rng::with_seed(29);
        for _ in 0..2000 {
            let mut segment = FORMAT.to_vec();
            let batches = random.u64(1..6);
            let mut members = Vec::new();
            for term in 1..=batches {
                members.push(NodeInfo {
                    id: random.u64(..),
                    address: "x".repeat(random.usize(..20)),
                    role: ROLES[random.usize(..3)],
                });
                segment.extend(&segment_of(term, &members)[FORMAT.len()..]);
            }
            let place = random.usize(FORMAT.len()..segment.len());
            segment.resize(segment.len() + random.usize(..5000), 0);
            let [run] = &runs(&segment)[..] else {
                panic!("{segment:?}");
            };
            assert_eq!((run.entries, run.term), (batches, batches));
            assert_eq!(run.members, Some(members));
            read_as_any_file(&segment[..place]);
            segment[place] ^= random.u8(1..);
            read_as_any_file(&segment);
            let left: u64 = runs(&segment).iter().map(|run| run.entries).sum();
            assert_eq!(left, batches - 1);
        }
    }

    #[test]
    fn a_snapshot_that_is_cut_anywhere_is_not_whole() {
        let [one, size] = [1u64, 64].map(u64::to_le_bytes);
        let plain = [&FORMAT[..], &one, b"main\0\0\0\0", &size, &[0; 8], &[7; 64]].concat();
        let frame = FrameInfo::new().content_checksum(true);
        let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
        encoder.write_all(&plain).unwrap();
        for snapshot in [encoder.finish().unwrap(), plain] {
            assert!(is_whole_snapshot(&snapshot[..]).unwrap());
            for length in 0..snapshot.len() {
                assert!(!is_whole_snapshot(&snapshot[..length]).unwrap(), "{length}");
            }
        }
    }
}
