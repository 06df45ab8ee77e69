//! The pages of the databases in a log, in the order in which a node would apply them. One segment is in memory at a time.
//! A transaction in [parts](crate::dqlite::copies::parts) counts only if the log has the last.
//!
//! Source: `fsm.c` of dqlite 1.11.1 and 1.18.7.

use std::io::{self, BufRead, Read};
use std::path::Path;

use lz4_flex::frame::FrameDecoder;

use crate::dqlite::copies::commit::Commit;
use crate::dqlite::copies::pages::{self, invalid, read_word, unwrapped};
use crate::dqlite::copies::parts::{Change, Finished, Sink, Unfinished};
use crate::embedded::node::storage::format::{self, HEAD, LZ4};
use crate::embedded::node::storage::listing;
use crate::embedded::node::storage::survey::{Piece, Survey};
use crate::error::{ErrorKind, Result};

/// The type of an entry that has a command.
const COMMAND: u8 = 1;

/// Takes the index of an entry with a commit or a part of one, its start, and the rest.
type Visit<'a> = &'a mut dyn FnMut(u64, &Commit, &[u8]) -> io::Result<()>;

/// Passes the changes of the snapshot and of the chain to `sink`.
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
    let read_chain = |visit: Visit<'_>| {
        survey.chain.iter().try_for_each(|piece| {
            let segment = listing::read(directory, &piece.file)?;
            read_piece(&segment, piece, applied, visit).map_err(|error| failed(&piece.file, error))
        })
    };
    replay_entries(read_chain, sink)
}

/// `read` goes over entries that begin where no transaction is unfinished, as they do behind a snapshot.
fn replay_entries<E>(read: impl Fn(Visit<'_>) -> Result<(), E>, sink: Sink<'_>) -> Result<(), E> {
    let (mut unfinished, mut finished) = (Unfinished::default(), Finished::default());
    read(&mut |index, commit, _| {
        let whole = unfinished.pass(index, commit)?;
        whole.inspect(|whole| finished.add(whole));
        Ok(())
    })?;
    unfinished = Unfinished::default();
    read(&mut |index, commit, mut pages| {
        (unfinished.apply((index, commit), &mut pages, &finished, sink)).map(drop)
    })
}

fn read_snapshot(mut file: impl BufRead, sink: Sink<'_>) -> io::Result<()> {
    let mut content: Box<dyn Read> = match file.fill_buf()?.starts_with(&LZ4) {
        true => Box::new(FrameDecoder::new(file)),
        false => Box::new(file),
    };
    format::each_database(&mut content, |name, [database, log], files| {
        let mut sink = |number, page: &[u8]| sink(name, Change::Page(number, page));
        pages::read_database(files, database, &mut sink)?;
        pages::read_log(files, log, &mut sink)
    })?;
    // The checksum of a compressed snapshot is at its end.
    io::copy(&mut content, &mut io::sink()).map(drop)
}

/// Reads the entries of a piece that follow the entry `applied`.
fn read_piece(segment: &[u8], piece: &Piece, applied: u64, visit: Visit<'_>) -> io::Result<()> {
    // These are not the bytes that the survey has checked.
    let is_whole = format::runs(segment)
        .iter()
        .any(|run| run.bytes == piece.run.bytes);
    let batches = segment.get(piece.run.bytes.clone()).filter(|_| is_whole);
    let batches = batches.ok_or_else(|| invalid("it has changed"))?;
    read_batches(batches, piece.entries.first, applied, visit)
}

/// Reads the entries behind `applied`. `rest` begins with the entry `index`. A batch is its checksums, a count, the heads, and the data of
/// each entry.
fn read_batches(mut rest: &[u8], mut index: u64, applied: u64, visit: Visit<'_>) -> io::Result<()> {
    while !rest.is_empty() {
        let (_checksums, count) = (read_word(&mut rest)?, read_word(&mut rest)?);
        let heads = take(&mut rest, count.saturating_mul(HEAD as u64))?;
        for &[.., kind, _, _, _, a, b, c, d] in heads.as_chunks::<HEAD>().0 {
            let size = u64::from(u32::from_le_bytes([a, b, c, d]));
            let data = take(&mut rest, size.next_multiple_of(8))?;
            if index > applied && kind == COMMAND {
                read_command(index, data, visit)?;
            }
            index += 1;
        }
    }
    Ok(())
}

fn read_command(index: u64, mut rest: &[u8], visit: Visit<'_>) -> io::Result<()> {
    Commit::read(&mut rest)?.map_or(Ok(()), |commit| visit(index, &commit, rest))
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
    let mut sink = |_: &[u8], change: Change<'_>| {
        assert!(!matches!(change, Change::Page(number, page) if number == 0 || page.len() < 512));
        Ok(())
    };
    let _ = read_snapshot(file, &mut sink);
    let _ = replay_entries(|visit| read_batches(file, 1, 0, visit), &mut sink);
    let _ = replay_entries(|visit| read_command(1, file, visit), &mut sink);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::copies::parts::samples;

    fn batch_of(command: &[u8]) -> Vec<u8> {
        let head = [0, 1, 7, (command.len() as u64) << 32 | 1].map(u64::to_le_bytes);
        [head.as_flattened(), command].concat()
    }

    #[test]
    fn a_log_that_ends_anywhere_has_only_its_whole_transactions() {
        let mut random = fastrand::Rng::with_seed(132);
        for _ in 0..300 {
            let log = samples::log(&mut random);
            let mut bytes = Vec::from_iter(log.iter().flat_map(|entry| batch_of(&entry.command)));
            let rebuilt = samples::rebuilt(|sink| {
                replay_entries(|visit| read_batches(&bytes, 1, 0, visit), sink).unwrap();
            });
            assert!(rebuilt == log[log.len() - 1].files);
            bytes[random.usize(..72)] = random.u8(..);
            replay_as_any_file(&bytes);
        }
    }

    #[test]
    fn a_part_without_the_one_before_it_is_refused() {
        let logs: [&[_]; 6] = [
            &[(2, 1)],
            &[(1, 0), (2, 2)],
            &[(1, 0), (3, 0), (2, 1)],
            &[(2, 0), (2, 1)],
            &[(1, 0), (3, 1)],
            &[(4, 0)],
        ];
        for places in logs {
            let batch = |place: &(u64, u64)| batch_of(&samples::command(b'a', 7, *place, &[]));
            let bytes = Vec::from_iter(places.iter().flat_map(batch));
            let read = replay_entries(
                |visit| read_batches(&bytes, 1, 0, visit),
                &mut |_, _| Ok(()),
            );
            assert!(read.is_err(), "{places:?}");
        }
    }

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
            let mut sink = |name: &[u8], change: Change<'_>| {
                let Change::Page(number, page) = change else {
                    panic!("{change:?}");
                };
                assert_eq!(name, b"a");
                read.push((u64::from(number), page.to_vec()));
                Ok(())
            };
            replay_entries(
                |visit| read_batches(&bytes, 1, skipped as u64, visit),
                &mut sink,
            )
            .unwrap();
            assert_eq!(read, pages[skipped..]);
            replay_as_any_file(&bytes[..random.usize(..bytes.len())]);
            bytes[random.usize(..80)] = random.u8(..);
            replay_as_any_file(&bytes);
        }
    }
}
