//! One file of an archive. It is stored data: src/dqlite/copies/ARCHIVE.md has the format.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::time::Duration;

use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use serde_json::{Value, json};

use crate::dqlite::copies::commit::Commit;
use crate::dqlite::copies::feed::Position;
use crate::dqlite::copies::pages::{HEADER, invalid, page_count_in, read_word};
use crate::dqlite::copies::parts::{Finished, Sink, Transaction, Unfinished};
use crate::dqlite::wire::WORD;

const FORMAT: u64 = 1;
/// The format of a file that has parts of a transaction, or lies between two. Releases before 0.7 refuse it, and read the other files.
const FORMAT_WITH_PARTS: u64 = 2;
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
    /// What it has of transactions in parts.
    pub parts: Parts,
}

/// The transactions in parts around a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Parts {
    /// Whether it has any record that is no whole transaction.
    pub has_any: bool,
    /// The transaction that is unfinished before its first entry.
    pub before: Unfinished,
    /// The one behind its last entry.
    pub behind: Unfinished,
    /// The time of the last whole transaction, if parts follow that. It is 0 if it is unknown.
    pub published: Option<u64>,
}

impl Parts {
    /// Reports whether the file can have the last part of a transaction.
    pub fn may_finish(&self) -> bool {
        self.has_any && !(self.before.exists() && self.before.first == self.behind.first)
    }
}

impl Trailer {
    /// Reads the trailer from the last bytes of a file, without checking the file.
    pub fn at_end_of(tail: &[u8]) -> Option<Trailer> {
        let (rest, _) = tail.split_last_chunk::<SHA256_OUTPUT_LEN>()?;
        let (rest, len) = rest.split_last_chunk()?;
        Trailer::decode(&rest[rest.len().checked_sub(u32::from_le_bytes(*len) as usize)?..])
    }

    /// Returns the time of the last whole transaction up to its end, if that is known.
    pub fn commit_time(&self) -> Option<u64> {
        let time = self.parts.published.unwrap_or(self.last.time);
        Position { time, ..self.last }.commit_time()
    }

    /// Notes the commit or the part that is the entry `index`.
    ///
    /// # Errors
    ///
    /// If a part does not follow the one before.
    pub fn pass(&mut self, index: u64, commit: &Commit) -> io::Result<()> {
        let published = self.parts.behind.pass(index, commit)?;
        let earlier = self.parts.published.unwrap_or(self.last.time);
        self.parts.published = published.is_none().then_some(earlier);
        self.parts.has_any |= !commit.is_whole();
        self.last.time = commit.time;
        Ok(())
    }

    fn encode(&self) -> String {
        let seconds = |time: Duration| {
            time.as_secs()
                .saturating_add((time.subsec_nanos() > 0).into())
        };
        let mut fields = json!({
            "format": FORMAT, "name": self.name, "timeline": self.timeline, "cause": self.cause,
            "previous": self.previous, "base": self.base, "after": self.after, "index": self.last.index,
            "term": self.last.term, "time": self.last.time, "leader_term": self.leader_term,
            "follows": self.follows, "retention": self.retention.map(seconds), "interval": seconds(self.interval), "stopped": self.is_last,
        });
        let parts = self.parts;
        if parts.has_any || parts.before.exists() {
            let list = |one: Unfinished| json!([one.first, one.parts, one.size]);
            fields["format"] = FORMAT_WITH_PARTS.into();
            fields["has_parts"] = parts.has_any.into();
            fields["unfinished_before"] = list(parts.before);
            fields["unfinished"] = list(parts.behind);
        }
        if let Some(time) = parts.published {
            fields["published"] = time.into();
        }
        fields.to_string()
    }

    fn decode(bytes: &[u8]) -> Option<Trailer> {
        let fields: Value = serde_json::from_slice(bytes).ok()?;
        let number = |name: &str| fields.get(name)?.as_u64();
        let text = |name: &str| Some(fields.get(name)?.as_str()?.to_owned());
        let unfinished = |name: &str| {
            let [first, parts, size] = serde_json::from_value(fields.get(name)?.clone()).ok()?;
            Some(Unfinished { first, parts, size })
        };
        let parts = match number("format")? {
            FORMAT => Parts::default(),
            FORMAT_WITH_PARTS => Parts {
                has_any: fields.get("has_parts")?.as_bool()?,
                before: unfinished("unfinished_before")?,
                behind: unfinished("unfinished")?,
                published: None,
            },
            _ => return None,
        };
        Some(Trailer {
            parts: Parts {
                published: number("published"),
                ..parts
            },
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

    /// Calls `visit` with each transaction that the file publishes, until it returns false.
    pub fn list(self, visit: &mut dyn FnMut(&Transaction<'_>) -> bool) -> io::Result<()> {
        self.replay(u64::MAX, &Finished::default(), &mut |_, _| Ok(()), visit)
    }

    /// Likewise up to the entry `last`. `sink` gets the changes of whole commits, and of the parts that are `finished`, be that in a
    /// later file. Its error is inside the one that is returned.
    pub fn replay(
        self,
        last: u64,
        finished: &Finished,
        sink: Sink<'_>,
        visit: &mut dyn FnMut(&Transaction<'_>) -> bool,
    ) -> io::Result<()> {
        let mut unfinished = self.trailer.parts.before;
        read_records(
            &mut FrameDecoder::new(self.content),
            &mut |index, commit, pages| {
                Ok(index <= last
                    && (unfinished.apply((index, commit), pages, finished, sink)?)
                        .is_none_or(|whole| visit(&whole)))
            },
        )
    }

    /// Calls `visit` with the time of each record, be that a commit or a part, until it returns false.
    pub fn times(self, visit: &mut dyn FnMut(u64) -> bool) -> io::Result<()> {
        read_records(
            &mut FrameDecoder::new(self.content),
            &mut |_, commit, pages| {
                commit.read_pages(pages, &mut |_, _| Ok(()))?;
                Ok(visit(commit.time))
            },
        )
    }
}

/// Takes the index and the start of a record, and either reads its pages or returns false.
type Visit<'a> = &'a mut dyn FnMut(u64, &Commit, &mut dyn Read) -> io::Result<bool>;

fn read_records(content: &mut dyn BufRead, visit: Visit<'_>) -> io::Result<()> {
    while !content.fill_buf()?.is_empty() {
        let (index, size) = (read_word(content)?, read_word(content)?);
        let mut command = content.take(size);
        let mut commit =
            Commit::read(&mut command)?.ok_or_else(|| invalid("a record is no commit"))?;
        // The number of the only page, and its start.
        let mut ahead = [0; WORD + HEADER];
        let is_single = commit.is_whole() && commit.pages == 1;
        let ahead = &mut ahead[..if is_single { WORD + HEADER } else { 0 }];
        command.read_exact(ahead)?;
        commit.is_deletion = ahead
            .strip_prefix(&1u64.to_le_bytes())
            .is_some_and(|header| page_count_in(header) == 0);
        if !visit(index, &commit, &mut (&*ahead).chain(&mut command))? {
            break;
        }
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
    let _ = Reader::new(io::Cursor::new(file)).and_then(|file| file.list(&mut |_| true));
    let (mut unfinished, mut finished) = (Unfinished::default(), Finished::default());
    // The second round has the parts that the first has seen finished.
    for _ in 0..2 {
        let _ = read_records(&mut &*bytes, &mut |index, commit, pages| {
            let whole = unfinished.apply((index, commit), pages, &finished, &mut |_, _| Ok(()))?;
            whole.inspect(|whole| finished.add(whole));
            Ok(true)
        });
    }
    let _ = crate::dqlite::copies::feed::Batch::read(bytes, 0, 0, true);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::copies::commit::Kind;
    use crate::dqlite::copies::parts::samples;

    /// Writes the entries behind `trailer`, and moves that behind them.
    fn file_of(commands: &[&[u8]], trailer: &mut Trailer) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::new(file.reopen().unwrap());
        (trailer.parts.has_any, trailer.parts.before) = (false, trailer.parts.behind);
        for command in commands {
            trailer.last.index += 1;
            let commit = Commit::read(&mut &**command).unwrap().unwrap();
            trailer.pass(trailer.last.index, &commit).unwrap();
            (writer.begin(trailer.last.index, command.len() as u64)).unwrap();
            writer.add(command).unwrap();
        }
        writer.finish(trailer).unwrap();
        file
    }

    #[test]
    fn only_whole_transactions_show_wherever_files_and_restores_end() {
        let mut random = fastrand::Rng::with_seed(132);
        for _ in 0..300 {
            let (log, mut trailer) = (samples::log(&mut random), Trailer::default());
            let commands = Vec::from_iter(log.iter().map(|entry| &entry.command[..]));
            let groups = commands.chunks(random.usize(1..8));
            let files = Vec::from_iter(groups.map(|group| file_of(group, &mut trailer)));
            let readers =
                || (files.iter()).map(|file| Reader::new(file.reopen().unwrap()).unwrap());
            assert_eq!(readers().next_back().unwrap().trailer, trailer);

            let last = random.u64(1..=log.len() as u64);
            let (mut listed, mut finished) = (Vec::new(), Finished::default());
            for file in readers() {
                let may_finish = file.trailer.parts.may_finish();
                let read = file.list(&mut |whole| {
                    if may_finish && whole.index <= last {
                        finished.add(whole);
                    }
                    listed.push((whole.time, whole.size));
                    true
                });
                read.unwrap();
            }
            let published = (1..).zip(&log);
            let published = published.filter_map(|(time, entry)| Some((time, entry.published?)));
            assert_eq!(listed, Vec::from_iter(published));
            assert_eq!(
                trailer.parts.published.unwrap_or(trailer.last.time),
                listed.last().map_or(0, |whole| whole.0)
            );
            let rebuilt = samples::rebuilt(|sink| {
                readers()
                    .for_each(|file| file.replay(last, &finished, sink, &mut |_| true).unwrap());
            });
            assert!(rebuilt == log[last as usize - 1].files);

            let record = |(index, command): (u64, &&[u8])| {
                [
                    [index, command.len() as u64]
                        .map(u64::to_le_bytes)
                        .as_flattened(),
                    command,
                ]
                .concat()
            };
            let mut records = Vec::from_iter((1..).zip(&commands).flat_map(record));
            read_as_any_part(&records[..random.usize(..records.len())]);
            records[random.usize(..56)] = random.u8(..);
            read_as_any_part(&records);
        }
    }

    #[test]
    fn only_a_file_with_parts_or_between_them_has_the_format_that_0_6_refuses() {
        let mut trailer = Trailer::default();
        for (place, format) in [
            ((0, 0), 1),
            ((1, 0), 2),
            ((0, 0), 2),
            ((3, 0), 2),
            ((0, 0), 1),
        ] {
            file_of(&[&samples::command(b'a', 7, place, &[])], &mut trailer);
            let fields: Value = serde_json::from_str(&trailer.encode()).unwrap();
            assert_eq!(fields["format"], format);
        }
    }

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
                    kind: Kind::Whole,
                    pages: random.u32(1..400),
                    page_size: 512,
                };
                let command = commit.encode(7, &vec![random.u8(1..); commit.size() as usize]);
                writer.begin(index, command.len() as u64).unwrap();
                command
                    .chunks(random.usize(1..9999))
                    .for_each(|part| writer.add(part).unwrap());
                written.push((index, commit.time, commit.size(), commit.name));
            }
            let trailer = Trailer {
                timeline: random.u64(..),
                cause: "\"\n".into(),
                ..Trailer::default()
            };
            writer.finish(&trailer).unwrap();

            let (reader, mut read) = (Reader::new(file.reopen().unwrap()).unwrap(), Vec::new());
            assert_eq!(reader.trailer, trailer);
            let mut keep = |whole: &Transaction<'_>| {
                read.push((whole.index, whole.time, whole.size, whole.name.to_vec()));
                true
            };
            reader.list(&mut keep).unwrap();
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
