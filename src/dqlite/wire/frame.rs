//! The frame of every message: its header, and a reader and a writer for the fields of its body (dqlite,
//! `src/message.h`, `src/lib/serialize.h`).

use crate::dqlite::wire::WORD;
use crate::dqlite::wire::error::{Message, Place, Problem, WireError};

/// The 8 bytes before every body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Header {
    /// The length of the body in 8-byte words.
    pub(crate) words: u32,
    /// The type tag of the message.
    pub(crate) kind: u8,
    /// The layout of the message, if its type has several.
    pub(crate) schema: u8,
    /// 0, except for our [extensions](super::extensions). dqlite ignores it.
    pub(crate) extra: u16,
}

impl Header {
    /// The length of the header in bytes.
    pub(crate) const SIZE: usize = 8;

    /// Decodes a header. Any 8 bytes are a header; [`check`](Header::check) reports whether it is acceptable.
    pub(crate) fn decode(bytes: &[u8; Self::SIZE]) -> Header {
        let [w0, w1, w2, w3, kind, schema, x0, x1] = *bytes;
        Header {
            words: u32::from_le_bytes([w0, w1, w2, w3]),
            kind,
            schema,
            extra: u16::from_le_bytes([x0, x1]),
        }
    }

    /// Encodes the header.
    pub(crate) fn encode(&self) -> [u8; Self::SIZE] {
        let [w0, w1, w2, w3] = self.words.to_le_bytes();
        let [x0, x1] = self.extra.to_le_bytes();
        [w0, w1, w2, w3, self.kind, self.schema, x0, x1]
    }

    /// Returns the declared length of the body in bytes.
    pub(crate) fn body_len(&self) -> u64 {
        u64::from(self.words) * WORD as u64
    }

    /// Returns the length of the body in bytes, if a body of that length may be read.
    ///
    /// # Errors
    /// An empty body, which no message has, or a body of more than `max_message` bytes.
    pub(crate) fn check(&self, max_message: u32) -> Result<usize, WireError> {
        let size = self.body_len();
        let problem = match usize::try_from(size) {
            Ok(0) => Problem::EmptyBody { cap: max_message },
            Ok(len) if size <= u64::from(max_message) => return Ok(len),
            _ => Problem::OverCap {
                size,
                cap: max_message,
            },
        };
        Err(WireError::of(
            Message::Frame(self.kind),
            Place::Field("body"),
            problem,
        ))
    }
}

/// A position in a body. Every read advances it, and a failed read leaves it unchanged.
#[derive(Debug, Clone)]
pub(super) struct Reader<'a> {
    message: Message,
    /// The length of the whole body.
    len: usize,
    /// The bytes that have not been read yet.
    pub(super) rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) fn new(message: Message, body: &'a [u8]) -> Self {
        Reader {
            message,
            len: body.len(),
            rest: body,
        }
    }

    /// Returns the number of bytes read so far.
    pub(super) fn offset(&self) -> usize {
        self.len - self.rest.len()
    }

    /// Returns an error at the next byte.
    pub(super) fn error(&self, place: Place, problem: Problem) -> WireError {
        WireError::at(self.message, place, self.offset(), problem)
    }

    /// Returns the error of a field of `needed` bytes, of which some are missing.
    fn cut_short(&self, place: Place, needed: usize) -> WireError {
        let problem = Problem::CutShort {
            needed: needed as u64,
            left: self.rest.len(),
        };
        self.error(place, problem)
    }

    /// Reads the next `len` bytes.
    pub(super) fn bytes(&mut self, place: Place, len: usize) -> Result<&'a [u8], WireError> {
        let Some((bytes, rest)) = self.rest.split_at_checked(len) else {
            return Err(self.cut_short(place, len));
        };
        self.rest = rest;
        Ok(bytes)
    }

    fn array<const N: usize>(&mut self, place: Place) -> Result<[u8; N], WireError> {
        let Some((array, rest)) = self.rest.split_first_chunk() else {
            return Err(self.cut_short(place, N));
        };
        self.rest = rest;
        Ok(*array)
    }

    #[cfg(any(test, fuzzing))]
    pub(super) fn u8(&mut self, place: Place) -> Result<u8, WireError> {
        self.array(place).map(u8::from_le_bytes)
    }

    pub(super) fn u32(&mut self, place: Place) -> Result<u32, WireError> {
        self.array(place).map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self, place: Place) -> Result<u64, WireError> {
        self.array(place).map(u64::from_le_bytes)
    }

    /// Reads a number of items of at least `item_size` bytes each, for which the rest of the body must have
    /// room.
    pub(super) fn count(&mut self, place: Place, item_size: usize) -> Result<usize, WireError> {
        self.count_beside(0, place, item_size)
    }

    /// Like [`count`](Self::count), for a word that also has the bits `flags`.
    pub(super) fn count_beside(
        &mut self,
        flags: u64,
        place: Place,
        item_size: usize,
    ) -> Result<usize, WireError> {
        let start = self.clone();
        let declared = self.u64(place)? & !flags;
        let fit = self.rest.len() / item_size.max(1);
        match usize::try_from(declared) {
            Ok(count) if count <= fit => Ok(count),
            _ => {
                *self = start;
                Err(self.error(place, Problem::TooMany { declared, fit }))
            }
        }
    }

    /// Reads the bytes of a text, without the NUL and the padding.
    pub(super) fn text_bytes(&mut self, place: Place) -> Result<&'a [u8], WireError> {
        let Some(len) = find_nul(self.rest) else {
            return Err(self.error(place, Problem::Unterminated));
        };
        let padded = self.bytes(place, (len + 1).next_multiple_of(WORD))?;
        Ok(padded.get(..len).unwrap_or_default())
    }

    /// Reads a text.
    pub(super) fn text(&mut self, place: Place) -> Result<&'a str, WireError> {
        let start = self.clone();
        let bytes = self.text_bytes(place)?;
        match std::str::from_utf8(bytes) {
            Ok(text) => Ok(text),
            Err(_) => {
                *self = start;
                Err(self.error(place, Problem::NotUtf8))
            }
        }
    }

    /// Reads a blob: its length, its bytes and their padding.
    pub(super) fn blob(&mut self, place: Place) -> Result<&'a [u8], WireError> {
        let start = self.clone();
        let declared = self.u64(place)?;
        let len = usize::try_from(declared).ok();
        let padded = len.and_then(|len| len.checked_next_multiple_of(WORD));
        let blob = padded.and_then(|padded| self.rest.split_at_checked(padded));
        let (Some(len), Some((padded, rest))) = (len, blob) else {
            let problem = Problem::CutShort {
                needed: declared,
                left: self.rest.len(),
            };
            *self = start;
            return Err(self.error(place, problem));
        };
        self.rest = rest;
        Ok(padded.get(..len).unwrap_or_default())
    }

    /// Skips to the next word.
    pub(super) fn align(&mut self, place: Place) -> Result<(), WireError> {
        let padding = self.offset().next_multiple_of(WORD) - self.offset();
        self.bytes(place, padding).map(|_| ())
    }

    /// Fails unless everything has been read.
    pub(super) fn finish(&self) -> Result<(), WireError> {
        match self.rest.len() {
            0 => Ok(()),
            left => Err(self.error(Place::Field("end of message"), Problem::Trailing(left))),
        }
    }
}

/// Returns the position of the first NUL.
pub(super) fn find_nul(bytes: &[u8]) -> Option<usize> {
    let (words, tail) = bytes.as_chunks::<WORD>();
    match find_nul_in_words(words) {
        Some((_, position)) => Some(position),
        None => tail
            .iter()
            .position(|&byte| byte == 0)
            .map(|position| words.len() * WORD + position),
    }
}

/// Returns the index of the first word with a NUL, and the position of that NUL in bytes.
///
/// Text on the wire begins at a word and is padded to one, and most of it is short. Checking a whole word
/// finds the end of seven bytes of text in one step.
pub(super) fn find_nul_in_words(words: &[[u8; WORD]]) -> Option<(usize, usize)> {
    words.iter().enumerate().find_map(|(index, word)| {
        let zeros = zero_bytes(u64::from_le_bytes(*word));
        (zeros != 0).then(|| (index, index * WORD + zeros.trailing_zeros() as usize / 8))
    })
}

/// Returns a number whose lowest set bit is the top bit of the lowest zero byte of `word`, or 0 if there is
/// none.
fn zero_bytes(word: u64) -> u64 {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const TOPS: u64 = 0x8080_8080_8080_8080;
    word.wrapping_sub(ONES) & !word & TOPS
}

/// The largest body that a server reads. It counts the bytes in 32 bits (dqlite, `src/conn.c`).
const MAX_BODY: usize = u32::MAX as usize / WORD * WORD;

/// A frame under construction.
pub(super) struct Writer<'a> {
    message: Message,
    out: &'a mut Vec<u8>,
    start: usize,
}

/// Appends a frame whose body `write` writes. If it fails, `out` is unchanged.
pub(super) fn frame(
    message: Message,
    schema: u8,
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Writer<'_>) -> Result<(), WireError>,
) -> Result<(), WireError> {
    let before = out.len();
    out.extend_from_slice(&[0; Header::SIZE]);
    let start = out.len();
    let mut writer = Writer {
        message,
        out,
        start,
    };
    let words = write(&mut writer).and_then(|()| writer.words());
    let result = words.map(|words| {
        let header = Header {
            words,
            kind: match message {
                Message::Frame(kind) | Message::Request(kind) | Message::Response(kind) => kind,
            },
            schema,
            extra: 0,
        };
        if let Some(slot) = out.get_mut(before..start) {
            slot.copy_from_slice(&header.encode());
        }
    });
    if result.is_err() {
        out.truncate(before);
    }
    result
}

impl Writer<'_> {
    /// Returns an error about the message that is being written.
    pub(super) fn error(&self, place: Place, problem: Problem) -> WireError {
        WireError::of(self.message, place, problem)
    }

    pub(super) fn u8(&mut self, value: u8) {
        self.out.push(value);
    }

    pub(super) fn u32(&mut self, value: u32) {
        self.out.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn u64(&mut self, value: u64) {
        self.out.extend_from_slice(&value.to_le_bytes());
    }

    /// Writes a text with its NUL and padding. A text with a NUL inside is refused, because it
    /// would be cut there.
    pub(super) fn text(&mut self, place: Place, text: &str) -> Result<(), WireError> {
        if let Some(position) = find_nul(text.as_bytes()) {
            return Err(self.error(place, Problem::InteriorNul(position)));
        }
        self.out.extend_from_slice(text.as_bytes());
        self.u8(0);
        self.align();
        Ok(())
    }

    pub(super) fn blob(&mut self, bytes: &[u8]) {
        self.u64(bytes.len() as u64);
        self.raw(bytes);
        self.align();
    }

    pub(super) fn raw(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    /// Pads the body with zeros to a whole word.
    pub(super) fn align(&mut self) {
        let body = self.out.len() - self.start;
        let padding = body.next_multiple_of(WORD) - body;
        self.out.resize(self.out.len() + padding, 0);
    }

    fn words(&self) -> Result<u32, WireError> {
        let body = self.out.len() - self.start;
        let problem = match u32::try_from(body / WORD) {
            Ok(0) => Problem::EmptyBody {
                cap: MAX_BODY as u32,
            },
            _ if !body.is_multiple_of(WORD) => Problem::BrokenWords(body),
            Ok(words) if body <= MAX_BODY => return Ok(words),
            _ => Problem::Unaddressable(body),
        };
        Err(self.error(Place::Field("body"), problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: [u8; 8] = *b"\x04\x03\x02\x01\x07\x01\x22\x11";
    const HEADER: Header = Header {
        words: 0x0102_0304,
        kind: 7,
        schema: 1,
        extra: 0x1122,
    };

    #[test]
    fn bytes_and_fields_agree() {
        assert_eq!(Header::decode(&BYTES), HEADER);
        assert_eq!(HEADER.encode(), BYTES);
    }

    #[test]
    fn the_longest_body_is_counted_without_overflow() {
        let header = Header {
            words: u32::MAX,
            ..HEADER
        };
        assert_eq!(header.body_len(), 34_359_738_360);
        assert_eq!(
            header.check(u32::MAX).unwrap_err().to_string(),
            "message of type 7: body has 34359738360 bytes, more than the 4294967295 that max_message allows"
        );
    }

    #[test]
    fn the_cap_includes_its_own_value() {
        let header = Header { words: 2, ..HEADER };
        assert_eq!(header.check(16), Ok(16));
        assert_eq!(
            header.check(15).unwrap_err().to_string(),
            "message of type 7: body has 16 bytes, more than the 15 that max_message allows"
        );
    }

    #[test]
    fn a_body_without_a_word_is_refused() {
        let header = Header { words: 0, ..HEADER };
        assert_eq!(
            header.check(4096).unwrap_err().to_string(),
            "message of type 7: body has 0 bytes, where 8 to 4096 are allowed"
        );
    }

    const FIELD: Place = Place::Field("field");

    fn reader(body: &[u8]) -> Reader<'_> {
        Reader::new(Message::Response(0), body)
    }

    #[test]
    fn the_first_nul_is_found_at_any_position() {
        for len in 0..40 {
            for fill in [1, 0x80, 0xff] {
                let mut bytes = vec![fill; len];
                assert_eq!(find_nul(&bytes), None);
                for position in (0..len).rev() {
                    bytes[position] = 0;
                    assert_eq!(find_nul(&bytes), Some(position));
                }
            }
        }
    }

    #[test]
    fn a_zero_byte_is_distinguished_from_a_one() {
        assert_eq!(find_nul(b"abc\x01\0\x01\0\x01"), Some(4));
        assert_eq!(find_nul(b"\x01\x01\x01\x01\x01\x01\x01\x01"), None);
    }

    #[test]
    fn text_ends_at_its_nul_and_its_padding_is_ignored() {
        let mut reader = reader(b"abc\0junk1234567\0rest");
        assert_eq!(reader.text(FIELD), Ok("abc"));
        assert_eq!(reader.text(FIELD), Ok("1234567"));
        assert_eq!(reader.offset(), 16);
        assert_eq!(
            reader.text(FIELD).unwrap_err().to_string(),
            "response FAILURE: field at byte 16 is not terminated"
        );
    }

    #[test]
    fn text_without_its_padding_is_refused() {
        assert_eq!(
            reader(b"ab\0").text(FIELD).unwrap_err().to_string(),
            "response FAILURE: field at byte 0 needs 8 bytes where 3 are left"
        );
    }

    #[test]
    fn a_failed_read_moves_nothing() {
        let mut text = reader(b"a\xffc\0\0\0\0\0");
        assert!(text.text(FIELD).is_err());
        assert_eq!(text.offset(), 0);
        let mut blob = reader(b"\x09\0\0\0\0\0\0\0abcdefgh");
        assert_eq!(
            blob.blob(FIELD).unwrap_err().to_string(),
            "response FAILURE: field at byte 0 needs 9 bytes where 8 are left"
        );
        assert_eq!(blob.offset(), 0);
        let mut huge = reader(&[0xff; 16]);
        assert!(huge.blob(FIELD).is_err());
        assert!(huge.count(FIELD, 8).is_err());
        assert_eq!(huge.offset(), 0);
    }

    #[test]
    fn a_count_must_fit_in_the_remaining_bytes() {
        let body = b"\x02\0\0\0\0\0\0\0 16 bytes follow";
        assert_eq!(reader(body).count(FIELD, 8), Ok(2));
        assert_eq!(
            reader(body).count(FIELD, 9).unwrap_err().to_string(),
            "response FAILURE: field at byte 0 is 2 where at most 1 fit"
        );
    }

    #[test]
    fn a_blob_ends_with_its_padding() {
        let mut reader = reader(b"\x03\0\0\0\0\0\0\0abcjunk!");
        assert_eq!(reader.blob(FIELD), Ok(&b"abc"[..]));
        assert_eq!(reader.finish(), Ok(()));
    }

    #[test]
    fn a_frame_is_padded_from_its_own_start() {
        let mut out = b"odd".to_vec();
        frame(Message::Request(9), 1, &mut out, |writer| {
            writer.text(FIELD, "ab")?;
            writer.blob(b"c");
            Ok(())
        })
        .unwrap();
        assert_eq!(
            out,
            b"odd\x03\0\0\0\x09\x01\0\0ab\0\0\0\0\0\0\x01\0\0\0\0\0\0\0c\0\0\0\0\0\0\0"
        );
    }

    #[test]
    fn an_error_leaves_the_buffer_as_it_was() {
        let mut out = b"before".to_vec();
        let result = frame(Message::Request(0), 0, &mut out, |writer| {
            writer.u64(1);
            writer.text(FIELD, "a\0b")
        });
        assert!(result.is_err());
        assert_eq!(out, b"before");
    }

    #[test]
    fn a_body_has_one_word_at_least_and_only_whole_ones() {
        let mut out = Vec::new();
        let empty = frame(Message::Request(0), 0, &mut out, |_| Ok(()));
        assert!(empty.unwrap_err().to_string().contains("body has 0 bytes"));
        let broken = frame(Message::Request(0), 0, &mut out, |writer| {
            writer.raw(&[0; 9]);
            Ok(())
        });
        assert_eq!(
            broken.unwrap_err().to_string(),
            "request LEADER: body has 9 bytes, not a whole number of 8-byte words"
        );
        assert!(out.is_empty());
    }
}
