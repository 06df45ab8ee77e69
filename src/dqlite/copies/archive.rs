//! One file of an archive. It is stored data: src/dqlite/copies/ARCHIVE.md has the format.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::time::Duration;

use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use serde_json::{Value, json};

use crate::dqlite::copies::commit::Commit;
use crate::dqlite::copies::feed::Position;
use crate::dqlite::copies::image::Images;
use crate::dqlite::copies::pages::{HEADER, invalid, page_count_in, read_word};
use crate::dqlite::wire::WORD;

const FORMAT: u64 = 1;
/// Begins a frame that LZ4 skips. Its size follows.
const SKIPPABLE: u32 = 0x184d_2a50;
const FRAME_HEAD: u64 = 8;
/// The bytes behind the trailer's JSON: its size, and the checksum.
const END: u64 = 4 + SHA256_OUTPUT_LEN as u64;
const LARGEST_TRAILER: u64 = 1 << 16;
/// So many of the last bytes of a file have any trailer that an archiver writes.
pub const TAIL: u64 = 8 << 10;
/// The bytes after which a file is synced, so that no sync keeps the archiver from the log for long.
const SYNC_STEP: u64 = 16 << 20;

/// What a file says of itself. Times are microseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trailer {
    /// Its name.
    pub name: String,
    /// A random number that all files of its timeline have.
    pub timeline: u64,
    /// Why the timeline does not continue the one before, if there is one.
    pub cause: String,
    /// The name of the file that it continues.
    pub previous: String,
    /// The name of a base backup before it.
    pub base: String,
    /// The last entry before its own.
    pub after: u64,
    /// Its last entry.
    pub last: Position,
    /// The term of the leader that it was read from.
    pub leader_term: u64,
    /// The latest end of the other timelines that the archiver knew when it began this one. `None` if that was before 0.6.
    pub follows: Option<u64>,
    /// The retention of the archiver, which is zero if it deletes nothing. `None` before 0.6.
    pub retention: Option<Duration>,
    /// The least time between two of its uploads.
    pub interval: Duration,
    /// Whether the archiver was stopped behind this file.
    pub is_last: bool,
}

impl Trailer {
    /// Reads the trailer from the last bytes of a file, without checking the file.
    pub fn at_end_of(tail: &[u8]) -> Option<Trailer> {
        let (rest, _) = tail.split_last_chunk::<SHA256_OUTPUT_LEN>()?;
        let (rest, len) = rest.split_last_chunk()?;
        Trailer::decode(&rest[rest.len().checked_sub(u32::from_le_bytes(*len) as usize)?..])
    }

    fn encode(&self) -> String {
        let seconds = |time: Duration| {
            time.as_secs()
                .saturating_add((time.subsec_nanos() > 0).into())
        };
        let fields = json!({
            "format": FORMAT, "name": self.name, "timeline": self.timeline, "cause": self.cause,
            "previous": self.previous, "base": self.base, "after": self.after, "index": self.last.index,
            "term": self.last.term, "time": self.last.time, "leader_term": self.leader_term,
            "follows": self.follows, "retention": self.retention.map(seconds), "interval": seconds(self.interval), "stopped": self.is_last,
        });
        fields.to_string()
    }

    fn decode(bytes: &[u8]) -> Option<Trailer> {
        let fields: Value = serde_json::from_slice(bytes).ok()?;
        let number = |name: &str| fields.get(name)?.as_u64();
        let text = |name: &str| Some(fields.get(name)?.as_str()?.to_owned());
        (number("format")? == FORMAT).then_some(Trailer {
            name: text("name")?,
            timeline: number("timeline")?,
            cause: text("cause")?,
            previous: text("previous")?,
            base: text("base")?,
            after: number("after")?,
            last: Position {
                index: number("index")?,
                term: number("term")?,
                time: number("time")?,
            },
            leader_term: number("leader_term")?,
            follows: number("follows"),
            retention: number("retention").map(Duration::from_secs),
            interval: Duration::from_secs(number("interval").unwrap_or(0)),
            is_last: fields["stopped"] == true,
        })
    }
}

struct Hashed<W> {
    output: W,
    hash: Context,
    size: u64,
}

impl<W> Hashed<W> {
    fn new(output: W) -> Self {
        Hashed {
            output,
            hash: Context::new(&SHA256),
            size: 0,
        }
    }
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.output.write_all(bytes)?;
        self.hash.update(bytes);
        self.size += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// A file in the making.
pub struct Writer {
    encoder: FrameEncoder<Hashed<File>>,
    synced: u64,
}

impl Writer {
    /// `file` must be empty.
    pub fn new(file: File) -> Writer {
        // With linked blocks, a page refers to its version in the commit before.
        let frame = FrameInfo::new()
            .block_mode(BlockMode::Linked)
            .block_size(BlockSize::Max256KB);
        Writer {
            encoder: FrameEncoder::with_frame_info(frame, Hashed::new(file)),
            synced: 0,
        }
    }

    /// Begins the commit of the entry `index`, of which `size` bytes must follow.
    pub fn begin(&mut self, index: u64, size: u64) -> io::Result<()> {
        self.add([index, size].map(u64::to_le_bytes).as_flattened())
    }

    /// Adds bytes of the commit.
    pub fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.encoder.write_all(bytes)?;
        let file = self.encoder.get_ref();
        if file.size - self.synced >= SYNC_STEP {
            file.output.sync_data()?;
            self.synced = file.size;
        }
        Ok(())
    }

    /// Adds all commits of another file.
    pub fn append(&mut self, file: Reader) -> io::Result<()> {
        let mut content = FrameDecoder::new(file.content);
        while let bytes @ [_, ..] = content.fill_buf()? {
            let count = bytes.len();
            self.add(bytes)?;
            content.consume(count);
        }
        Ok(())
    }

    /// Completes the file, and syncs it. Returns its size.
    pub fn finish(self, trailer: &Trailer) -> io::Result<u64> {
        let (mut file, text) = (self.encoder.finish()?, trailer.encode());
        let len = text.len() as u32;
        let head = [SKIPPABLE, len + END as u32].map(u32::to_le_bytes);
        file.write_all(&[head.as_flattened(), text.as_bytes(), &len.to_le_bytes()].concat())?;
        file.output.write_all(file.hash.finish().as_ref())?;
        file.output.sync_all().map(|()| file.size)
    }
}

/// A file that matches its checksum. Damage is [`io::ErrorKind::InvalidData`].
pub struct Reader<R = File> {
    /// What the file says of itself.
    pub trailer: Trailer,
    content: io::Take<R>,
}

impl<R: Read + Seek> Reader<R> {
    /// Reads the whole file.
    pub fn new(mut file: R) -> io::Result<Reader<R>> {
        let damaged = || invalid("it does not match its checksum");
        let size = file.seek(SeekFrom::End(0))?;
        let end = size.checked_sub(END).ok_or_else(damaged)?;
        file.rewind()?;
        let (mut hashed, mut len, mut sum) =
            (Hashed::new(io::sink()), [0; 4], [0; SHA256_OUTPUT_LEN]);
        io::copy(
            &mut BufReader::with_capacity(1 << 16, (&mut file).take(end)),
            &mut hashed,
        )?;
        file.read_exact(&mut len)?;
        file.read_exact(&mut sum)?;
        hashed.write_all(&len)?;
        let len = u64::from(u32::from_le_bytes(len));
        if hashed.hash.finish().as_ref() != sum || len > LARGEST_TRAILER {
            return Err(damaged());
        }
        let content = end.checked_sub(len + FRAME_HEAD).ok_or_else(damaged)?;
        let mut text = vec![0; len as usize];
        file.seek(SeekFrom::Start(end - len))?;
        file.read_exact(&mut text)?;
        let unknown = || io::Error::other("it has the format of a later version of quorate");
        let trailer = Trailer::decode(&text).ok_or_else(unknown)?;
        file.rewind()?;
        Ok(Reader {
            trailer,
            content: file.take(content),
        })
    }

    /// Calls `visit` with the index of each commit, and the commit, until it returns false. With `images`, applies the others.
    /// An error of those is inside the one that is returned.
    pub fn replay(
        self,
        images: Option<&mut Images<'_>>,
        visit: &mut dyn FnMut(u64, &Commit) -> bool,
    ) -> io::Result<()> {
        read_commits(&mut FrameDecoder::new(self.content), images, visit)
    }
}

fn read_commits(
    content: &mut dyn BufRead,
    mut images: Option<&mut Images<'_>>,
    visit: &mut dyn FnMut(u64, &Commit) -> bool,
) -> io::Result<()> {
    while !content.fill_buf()?.is_empty() {
        let (index, size) = (read_word(content)?, read_word(content)?);
        let mut command = content.take(size);
        let mut commit =
            Commit::read(&mut command)?.ok_or_else(|| invalid("a record is no commit"))?;
        // The number of the only page, and its start.
        let mut ahead = [0; WORD + HEADER];
        let ahead = &mut ahead[..if commit.pages == 1 { WORD + HEADER } else { 0 }];
        command.read_exact(ahead)?;
        commit.is_deletion = ahead
            .strip_prefix(&1u64.to_le_bytes())
            .is_some_and(|header| page_count_in(header) == 0);
        if !visit(index, &commit) {
            break;
        }
        let mut pages = (&*ahead).chain(&mut command);
        commit.read_pages(&mut pages, &mut |number, page| match &mut images {
            Some(images) => images.put(&commit.name, number, page).map(drop),
            None => Ok(()),
        })?;
        if command.limit() > 0 {
            return Err(invalid("a record is longer than its commit"));
        }
    }
    Ok(())
}

/// Reads bytes as a file without its checksum, as the content of one, and as an answer of the leader.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_as_any_part(bytes: &[u8]) {
    let file = [bytes, ring::digest::digest(&SHA256, bytes).as_ref()].concat();
    let _ = Reader::new(io::Cursor::new(file)).and_then(|file| file.replay(None, &mut |_, _| true));
    let _ = read_commits(&mut &*bytes, None, &mut |_, _| true);
    let _ = crate::dqlite::copies::feed::Batch::read(bytes, 0, 0);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_back_and_no_cut_or_changed_bit_goes_unnoticed() {
        let mut random = fastrand::Rng::with_seed(77);
        for count in 0..6 {
            let file = tempfile::NamedTempFile::new().unwrap();
            let (mut writer, mut written) = (Writer::new(file.reopen().unwrap()), Vec::new());
            for index in 0..count {
                let name = vec![b'a'; random.usize(..18)];
                let commit = Commit {
                    name,
                    time: random.u64(..),
                    is_deletion: false,
                    pages: random.u32(1..400),
                    page_size: 512,
                };
                let command = commit.encode(7, &vec![random.u8(1..); commit.size() as usize]);
                writer.begin(index, command.len() as u64).unwrap();
                command
                    .chunks(random.usize(1..9999))
                    .for_each(|part| writer.add(part).unwrap());
                written.push((index, commit));
            }
            let trailer = Trailer {
                timeline: random.u64(..),
                cause: "\"\n".into(),
                ..Trailer::default()
            };
            writer.finish(&trailer).unwrap();

            let (reader, mut read) = (Reader::new(file.reopen().unwrap()).unwrap(), Vec::new());
            assert_eq!(reader.trailer, trailer);
            let mut keep = |index, commit: &Commit| {
                read.push((index, commit.clone()));
                true
            };
            reader.replay(None, &mut keep).unwrap();
            assert_eq!(read, written);

            let bytes = std::fs::read(file.path()).unwrap();
            for place in 0..bytes.len() {
                let mut changed = bytes.clone();
                changed[place] ^= 1 << random.u8(..8);
                for damaged in [&changed, &bytes[..place]] {
                    assert!(Reader::new(io::Cursor::new(damaged)).is_err());
                }
            }
        }
    }
}
