//! The pages in a dump, a database file and a write-ahead log, one at a time.
//!
//! Sources: <https://www.sqlite.org/fileformat.html>, and `handle_dump` in dqlite's `gateway.c`. The log of a node has only
//! committed frames, so the last version of each page makes the database.

use std::io::{self, Read};

use crate::error::{Error, ErrorKind, Result};

/// The size of the header with which the first page begins, in bytes.
pub(crate) const HEADER: usize = 100;
/// The sizes of the header of a write-ahead log, and of that of each frame.
const LOG_HEADER: usize = 32;
const FRAME_HEADER: usize = 24;
/// The longest name that is read, in bytes. dqlite has 512 for a path.
const NAME_LIMIT: usize = 1 << 16;

/// Takes a page and its number, which is counted from 1.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(u32, &[u8]) -> Result<()>;

pub(crate) fn invalid(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Returns the error of a sink or of a reader of ours as it was. Any other gets `kind`, and `what` as its context.
pub(crate) fn unwrapped(error: io::Error, kind: ErrorKind, what: &str) -> Error {
    match error.downcast::<Error>() {
        Ok(error) => error,
        Err(error) => Error::new(kind, format!("{what}: {error}")).with_source(error),
    }
}

pub(crate) fn read_word(input: &mut dyn Read) -> io::Result<u64> {
    let mut word = [0; 8];
    input.read_exact(&mut word)?;
    Ok(u64::from_le_bytes(word))
}

/// Reads a text that ends with a NUL and is padded to whole words.
pub(crate) fn read_text(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    while text.len() < NAME_LIMIT {
        let word = read_word(input)?.to_le_bytes();
        text.extend(word.iter().take_while(|byte| **byte != 0));
        if word.contains(&0) {
            return Ok(text);
        }
    }
    Err(invalid("a name is not terminated"))
}

fn big_endian(bytes: &[u8], offset: usize, len: usize) -> u32 {
    let bytes = bytes.iter().skip(offset).take(len);
    bytes.fold(0, |number, byte| number << 8 | u32::from(*byte))
}

/// Checks the size of a page.
pub(crate) fn page_size(size: u64) -> io::Result<usize> {
    match size.is_power_of_two() && (512..=65536).contains(&size) {
        true => Ok(size as usize),
        false => Err(invalid("the page size is not valid for SQLite")),
    }
}

/// Returns the size of a page, from the header of a database.
pub(crate) fn page_size_in(header: &[u8]) -> io::Result<usize> {
    page_size(match big_endian(header, 16, 2) {
        1 => 65536,
        size => size.into(),
    })
}

/// Returns the number of pages, from the header of a database. dqlite marks a deleted database with 0.
pub(crate) fn page_count_in(header: &[u8]) -> u32 {
    big_endian(header, 28, 4)
}

/// Reads a database file of `size` bytes.
pub(crate) fn read_database(input: &mut dyn Read, size: u64, sink: Sink<'_>) -> io::Result<()> {
    if size == 0 {
        return Ok(());
    }
    let mut page = vec![0; HEADER];
    input.read_exact(&mut page)?;
    page.resize(page_size_in(&page)?, 0);
    let count = u32::try_from(size / page.len() as u64).ok();
    let count = count.filter(|count| u64::from(*count) * page.len() as u64 == size);
    for number in 1..=count.ok_or_else(|| invalid("a database does not end at a page boundary"))? {
        input.read_exact(&mut page[if number == 1 { HEADER } else { 0 }..])?;
        sink(number, &page).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Reads a write-ahead log of `size` bytes.
pub(crate) fn read_log(input: &mut dyn Read, size: u64, sink: Sink<'_>) -> io::Result<()> {
    if size == 0 {
        return Ok(());
    }
    let cut = || invalid("a write-ahead log does not end at a frame boundary");
    let mut left = size.checked_sub(LOG_HEADER as u64).ok_or_else(cut)?;
    let mut frame = vec![0; LOG_HEADER];
    input.read_exact(&mut frame)?;
    if left > 0 {
        frame.resize(
            FRAME_HEADER + page_size(big_endian(&frame, 8, 4).into())?,
            0,
        );
    }
    while left > 0 {
        left = left.checked_sub(frame.len() as u64).ok_or_else(cut)?;
        input.read_exact(&mut frame)?;
        let number = page_number(big_endian(&frame, 0, 4).into())?;
        sink(number, &frame[FRAME_HEADER..]).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Checks the number of a page.
pub(crate) fn page_number(number: u64) -> io::Result<u32> {
    let number = u32::try_from(number).ok().filter(|number| *number > 0);
    number.ok_or_else(|| invalid("a page number is not valid for SQLite"))
}

/// Reads the body of the answer to DUMP: the database and its write-ahead log, each after its name and size.
pub(crate) fn read_dump(input: &mut dyn Read, sink: Sink<'_>) -> io::Result<()> {
    if read_word(input)? != 2 {
        return Err(invalid("it does not have two files"));
    }
    for read in [read_database, read_log] {
        read_text(input)?;
        let size = read_word(input)?;
        read(input, size, sink)?;
    }
    Ok(())
}

#[cfg(feature = "sqlite-store")]
#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::dqlite::copies::image::Image;

    /// SQLite's own checkpoint is the judge.
    #[test]
    fn a_dump_gives_the_file_that_sqlite_makes_of_it() {
        let mut random = fastrand::Rng::with_seed(39);
        for _ in 0..12 {
            let directory = tempfile::tempdir().unwrap();
            let path = |name: &str| directory.path().join(name);
            let database = rusqlite::Connection::open(path("a")).unwrap();
            let run = |sql: &str| database.execute_batch(sql).unwrap();
            run(&format!(
                "PRAGMA page_size = {}; PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; \
                 PRAGMA wal_autocheckpoint = 0; CREATE TABLE t (b); PRAGMA wal_checkpoint(TRUNCATE)",
                512 << random.u32(..8)
            ));
            for _ in 0..random.u32(..12) {
                run(match random.u32(..6) {
                    0 => "DELETE FROM t WHERE rowid % 2 = 0; VACUUM",
                    1 => "PRAGMA wal_checkpoint(TRUNCATE)",
                    _ => "INSERT INTO t VALUES (randomblob(40000))",
                });
            }
            let mut dump = 2u64.to_le_bytes().to_vec();
            for file in ["a", "a-wal"].map(|name| fs::read(path(name)).unwrap()) {
                dump.extend([*b"a\0??????", (file.len() as u64).to_le_bytes()].concat());
                dump.extend(file);
            }
            let image = Image::create(&path("b")).unwrap();
            read_dump(&mut &dump[..], &mut |number, page| image.put(number, page)).unwrap();
            assert!(image.finish().unwrap());
            run("PRAGMA wal_checkpoint(TRUNCATE)");
            let mut expected = fs::read(path("a")).unwrap();
            expected[18..20].fill(1);
            assert!(fs::read(path("b")).unwrap() == expected);

            for _ in 0..20 {
                let mut cut = &dump[..random.usize(..dump.len())];
                assert!(read_dump(&mut cut, &mut |_, _| Ok(())).is_err());
            }
            for _ in 0..50 {
                dump[random.usize(..64)] = random.u8(..);
                let _ = read_dump(&mut &dump[..], &mut |_, _| Ok(()));
            }
        }
    }
}
