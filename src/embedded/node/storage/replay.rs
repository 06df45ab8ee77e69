//! The pages of the databases in a log, in the order in which a node would apply them. One segment is in memory at a time.
//!
//! Source: `fsm.c` of dqlite 1.11.1 and 1.18.7.

use std::io::{self, BufRead, Read};
use std::path::Path;

use lz4_flex::frame::FrameDecoder;

use crate::dqlite::copies::commit::Commit;
use crate::dqlite::copies::pages::{self, invalid, read_word, unwrapped};
use crate::embedded::node::storage::format::{self, HEAD, LZ4};
use crate::embedded::node::storage::listing;
use crate::embedded::node::storage::survey::{Piece, Survey};
use crate::error::{ErrorKind, Result};

/// The type of an entry that has a command.
const COMMAND: u8 = 1;

/// Takes the name of a database, the number of a page, and the page.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(&[u8], u32, &[u8]) -> Result<()>;

/// Passes the pages of the snapshot and of the chain to `sink`.
pub(crate) fn replay(directory: &Path, survey: &Survey, sink: Sink<'_>) -> Result<()> {
    let failed = |name: &str, error| {
        let what = format!("cannot read {}", directory.join(name).display());
        unwrapped(error, ErrorKind::Node, &what)
    };
    let mut applied = 0;
    if let Some(snapshot) = survey.snapshot {
        let [name, _] = snapshot.names();
        let file = listing::open(directory, &name)?.ok_or(io::ErrorKind::NotFound.into());
        let read = file.and_then(|file| read_snapshot(file, sink));
        read.map_err(|error| failed(&name, error))?;
        applied = snapshot.index;
    }
    for piece in &survey.chain {
        let segment = listing::read(directory, &piece.file)?;
        read_piece(&segment, piece, applied, sink).map_err(|error| failed(&piece.file, error))?;
    }
    Ok(())
}

fn read_snapshot(mut file: impl BufRead, sink: Sink<'_>) -> io::Result<()> {
    let mut content: Box<dyn Read> = match file.fill_buf()?.starts_with(&LZ4) {
        true => Box::new(FrameDecoder::new(file)),
        false => Box::new(file),
    };
    format::each_database(&mut content, |name, [database, log], files| {
        let mut sink = |number, page: &[u8]| sink(name, number, page);
        pages::read_database(files, database, &mut sink)?;
        pages::read_log(files, log, &mut sink)
    })?;
    // The checksum of a compressed snapshot is at its end.
    io::copy(&mut content, &mut io::sink()).map(drop)
}

/// Reads the entries of a piece that follow the entry `applied`.
fn read_piece(segment: &[u8], piece: &Piece, applied: u64, sink: Sink<'_>) -> io::Result<()> {
    // These are not the bytes that the survey has checked.
    let is_whole = format::runs(segment)
        .iter()
        .any(|run| run.bytes == piece.run.bytes);
    let batches = segment.get(piece.run.bytes.clone()).filter(|_| is_whole);
    let skipped = (applied + 1).saturating_sub(piece.entries.first);
    read_batches(
        batches.ok_or_else(|| invalid("it has changed"))?,
        skipped,
        sink,
    )
}

/// Reads all entries but the first `skipped`. A batch is its checksums, a count, the heads, and the data of each entry.
fn read_batches(mut rest: &[u8], mut skipped: u64, sink: Sink<'_>) -> io::Result<()> {
    while !rest.is_empty() {
        let (_checksums, count) = (read_word(&mut rest)?, read_word(&mut rest)?);
        let heads = take(&mut rest, count.saturating_mul(HEAD as u64))?;
        for &[.., kind, _, _, _, a, b, c, d] in heads.as_chunks::<HEAD>().0 {
            let size = u64::from(u32::from_le_bytes([a, b, c, d]));
            let data = take(&mut rest, size.next_multiple_of(8))?;
            match skipped {
                0 if kind == COMMAND => read_command(data, sink)?,
                _ => skipped = skipped.saturating_sub(1),
            }
        }
    }
    Ok(())
}

fn read_command(mut rest: &[u8], sink: Sink<'_>) -> io::Result<()> {
    Commit::read(&mut rest)?.map_or(Ok(()), |commit| {
        commit.read_pages(&mut rest, &mut |number, page| {
            sink(&commit.name, number, page)
        })
    })
}

fn take<'a>(rest: &mut &'a [u8], count: u64) -> io::Result<&'a [u8]> {
    let taken = usize::try_from(count)
        .ok()
        .and_then(|count| rest.split_off(..count));
    taken.ok_or_else(|| invalid("an entry is cut short"))
}

/// Reads bytes as a snapshot, as batches and as a command.
#[cfg(any(test, fuzzing))]
pub(crate) fn replay_as_any_file(file: &[u8]) {
    let mut sink = |_: &[u8], number, page: &[u8]| {
        assert!(number > 0 && page.len() >= 512);
        Ok(())
    };
    let _ = read_snapshot(file, &mut sink);
    let _ = read_batches(file, 0, &mut sink);
    let _ = read_command(file, &mut sink);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a batch with one command for each page.
    fn batch(pages: &[(u64, Vec<u8>)]) -> Vec<u8> {
        let (mut heads, mut data) = (vec![0, pages.len() as u64], Vec::new());
        for (number, page) in pages {
            let words = [0x0201, u64::from(b'a'), 0, 1 << 32, 512 << 32 | 1, *number];
            heads.extend([7, (48 + 512) << 32 | 1]);
            data.extend(
                words
                    .into_iter()
                    .flat_map(u64::to_le_bytes)
                    .chain(page.clone()),
            );
        }
        heads
            .into_iter()
            .flat_map(u64::to_le_bytes)
            .chain(data)
            .collect()
    }

    #[test]
    fn the_entries_after_the_snapshot_are_read_and_no_input_panics() {
        let mut random = fastrand::Rng::with_seed(39);
        for _ in 0..300 {
            let pages =
                (0..random.usize(2..9)).map(|_| (random.u64(1..99), vec![random.u8(..); 512]));
            let pages: Vec<_> = pages.collect();
            let (first, second) = pages.split_at(1);
            let mut bytes = [batch(first), batch(second)].concat();
            let (skipped, mut read) = (random.usize(..=pages.len()), Vec::new());
            let mut sink = |name: &[u8], number: u32, page: &[u8]| {
                assert_eq!(name, b"a");
                read.push((u64::from(number), page.to_vec()));
                Ok(())
            };
            read_batches(&bytes, skipped as u64, &mut sink).unwrap();
            assert_eq!(read, pages[skipped..]);
            replay_as_any_file(&bytes[..random.usize(..bytes.len())]);
            bytes[random.usize(..80)] = random.u8(..);
            replay_as_any_file(&bytes);
        }
    }
}
