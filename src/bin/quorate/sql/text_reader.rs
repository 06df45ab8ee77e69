//! Reads texts as people save them: in UTF-8 or UTF-16, with or without a byte-order mark, and with lines that end in
//! LF, CR LF or, from old Macs, CR. For other encodings, the error names the line.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};

/// The number of bytes that are read at once.
pub(super) const CHUNK: usize = 64 * 1024;

/// Reads a text piece by piece, as it arrives.
pub(crate) struct TextReader<R> {
    from: R,
    encoding: Option<Encoding>,
    /// The bytes that have been read but not decoded, usually less than a character.
    bytes: Vec<u8>,
    at_end: bool,
    /// The line in which `bytes` begins.
    line: usize,
    /// Whether lines end in CR alone. `None` before the first line end.
    ends_in_cr: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16LittleEndian,
    Utf16BigEndian,
}

/// The byte-order marks.
const MARKS: [(&[u8], Encoding); 3] = [
    (&[0xef, 0xbb, 0xbf], Encoding::Utf8),
    (&[0xff, 0xfe], Encoding::Utf16LittleEndian),
    (&[0xfe, 0xff], Encoding::Utf16BigEndian),
];

/// Reports whether bytes begin with a byte-order mark.
pub(super) fn has_mark(bytes: &[u8]) -> bool {
    MARKS.iter().any(|(mark, _)| bytes.starts_with(mark))
}

impl<R: Read> TextReader<R> {
    pub(crate) fn new(from: R) -> TextReader<R> {
        TextReader {
            from,
            encoding: None,
            bytes: Vec::new(),
            at_end: false,
            line: 1,
            ends_in_cr: None,
        }
    }

    /// Returns the next piece, or `None` at the end. Blocks until there is one.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`]: a byte is not a character of the encoding. Other errors are those of the reader.
    pub(crate) fn next(&mut self) -> io::Result<Option<String>> {
        loop {
            if let Some(encoding) = self.encoding.or_else(|| self.detect()) {
                self.encoding = Some(encoding);
                let (text, taken) = match encoding {
                    Encoding::Utf8 => utf8(&self.bytes),
                    Encoding::Utf16LittleEndian => utf16(&self.bytes, u16::from_le_bytes),
                    Encoding::Utf16BigEndian => utf16(&self.bytes, u16::from_be_bytes),
                };
                if !text.is_empty() && self.knows_line_end(&text) {
                    self.bytes.drain(..taken);
                    let text = match self.ends_in_cr {
                        Some(true) => text.replace('\r', "\n"),
                        _ => text,
                    };
                    self.line += text.matches('\n').count();
                    return Ok(Some(text));
                }
                if text.is_empty()
                    && let Some(byte) = self.stray(encoding)
                {
                    let line = self.line;
                    let encoding = match encoding {
                        Encoding::Utf8 => "UTF-8",
                        _ => "UTF-16",
                    };
                    let text = format!(
                        "line {line} has a byte that is not {encoding} (0x{byte:02x}): save the file as UTF-8; \
                         `iconv -f WINDOWS-1252 -t UTF-8 FILE` converts one from an older Windows"
                    );
                    return Err(io::Error::new(io::ErrorKind::InvalidData, text));
                }
            }
            if self.at_end {
                return Ok(None);
            }
            self.fill()?;
        }
    }

    /// Finds out how lines end. Returns false if an LF may still follow the first CR.
    fn knows_line_end(&mut self, text: &str) -> bool {
        if self.ends_in_cr.is_some() {
            return true;
        }
        let Some(at) = text.find(['\r', '\n']) else {
            return true;
        };
        if at + 1 == text.len() && text.ends_with('\r') && !self.at_end {
            return false;
        }
        self.ends_in_cr = Some(text[at..].starts_with('\r') && !text[at..].starts_with("\r\n"));
        true
    }

    fn fill(&mut self) -> io::Result<()> {
        let filled = self.bytes.len();
        self.bytes.resize(filled + CHUNK, 0);
        let read = loop {
            match self.from.read(&mut self.bytes[filled..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        let count = *read.as_ref().unwrap_or(&0);
        self.bytes.truncate(filled + count);
        self.at_end = count == 0;
        read.map(drop)
    }

    /// Detects the encoding by the byte-order mark, which it removes, or by the zero byte that UTF-16 has beside each
    /// ASCII character. Returns `None` if more bytes are needed.
    fn detect(&mut self) -> Option<Encoding> {
        for (mark, encoding) in MARKS {
            if self.bytes.starts_with(mark) {
                self.bytes.drain(..mark.len());
                return Some(encoding);
            }
            if mark.starts_with(&self.bytes) && !self.at_end {
                return None;
            }
        }
        match self.bytes[..] {
            [_] if !self.at_end => None,
            [0, _, ..] => Some(Encoding::Utf16BigEndian),
            [_, 0, ..] => Some(Encoding::Utf16LittleEndian),
            _ => Some(Encoding::Utf8),
        }
    }

    /// Returns the first remaining byte, if no further bytes can complete its character.
    fn stray(&self, encoding: Encoding) -> Option<u8> {
        let byte = *self.bytes.first()?;
        let is_whole = match encoding {
            Encoding::Utf8 => {
                std::str::from_utf8(&self.bytes).is_err_and(|error| error.error_len().is_some())
            }
            _ => self.bytes.len() >= 4,
        };
        (is_whole || self.at_end).then_some(byte)
    }
}

/// Returns the text that the bytes begin with, and its length in bytes.
fn utf8(bytes: &[u8]) -> (String, usize) {
    let taken = match std::str::from_utf8(bytes) {
        Ok(_) => bytes.len(),
        Err(error) => error.valid_up_to(),
    };
    let text = String::from_utf8_lossy(&bytes[..taken]).into_owned();
    (text, taken)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> (String, usize) {
    let units = bytes
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| unit([pair[0], pair[1]]));
    let text: String = char::decode_utf16(units).map_while(Result::ok).collect();
    let taken = 2 * text.encode_utf16().count();
    (text, taken)
}

/// Reads a file to its end and seeks back, so that a file with a stray byte is refused before any of it runs.
pub(crate) fn check(file: &mut File) -> io::Result<()> {
    let start = file.stream_position()?;
    let mut reader = TextReader::new(&*file);
    while reader.next()?.is_some() {}
    file.seek(SeekFrom::Start(start))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that returns one byte at a time.
    struct Slow<'b>(&'b [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let count = self.0.len().min(1);
            self.0.read(&mut out[..count])
        }
    }

    fn read(from: impl Read) -> (String, Option<String>) {
        let mut reader = TextReader::new(from);
        let mut all = String::new();
        loop {
            match reader.next() {
                Ok(Some(text)) => all.push_str(&text),
                Ok(None) => return (all, None),
                Err(error) => return (all, Some(error.to_string())),
            }
        }
    }

    fn utf16_of(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_in_every_encoding() {
        let text = "select 'ю, é, 漢, 🦀';\r\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16_of(text, u16::to_le_bytes),
            utf16_of(text, u16::to_be_bytes),
            utf16_of(&marked, u16::to_le_bytes),
            utf16_of(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(read(&bytes[..]), (text.to_owned(), None));
            assert_eq!(read(Slow(&bytes)), (text.to_owned(), None));
        }
        let old = b"-- one\rselect 1\r";
        assert_eq!(read(&old[..]), ("-- one\nselect 1\n".to_owned(), None));
        assert_eq!(read(Slow(old)), ("-- one\nselect 1\n".to_owned(), None));
        // In a text with other line ends, CR is an ordinary character.
        assert_eq!(read(&b"a\nb\rc\n"[..]), ("a\nb\rc\n".to_owned(), None));
        for short in ["", "1", "\n"] {
            assert_eq!(read(short.as_bytes()), (short.to_owned(), None));
        }
    }

    #[test]
    fn a_stray_byte_is_named_with_its_line() {
        let (text, error) = read(&b"select 1;\nselect 'caf\xe9';\n"[..]);
        assert_eq!(text, "select 1;\nselect 'caf");
        let error = error.unwrap();
        assert!(
            error.contains("line 2 has a byte that is not UTF-8 (0xe9)"),
            "{error}"
        );
        // A truncated character, in both encodings.
        assert!(read(&"ю".as_bytes()[..1]).1.is_some());
        assert!(read(&b"a\0\n\0\x3d\xd8"[..]).1.unwrap().contains("line 2"));
        assert!(read(&b"a\0\x3d\xd8b\0"[..]).1.is_some());
    }
}
