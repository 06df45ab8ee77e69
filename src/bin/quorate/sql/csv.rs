//! Reads the records of a CSV file.

mod dates;
pub(super) mod values;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::input::Input;
use super::text_reader::TextReader;

/// The most bytes of a record, and so of a field. Without a limit, a quote that is not closed would bring the rest of
/// the file into memory.
pub(super) const MAX_RECORD: usize = 64 << 20;

/// The most fields of a record. No database has more columns.
const MAX_FIELDS: usize = 1 << 15;

/// A row of a CSV file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Record {
    /// The line in which the record ends.
    pub(super) line: usize,
    /// The fields. An empty field is `None`, and `""` is an empty text. An empty line has one empty field.
    pub(super) fields: Vec<Option<String>>,
    /// Whether each field has a quote.
    pub(super) quoted: Vec<bool>,
    /// The line of the first field in quotes that contains a quote which is not written twice.
    pub(super) stray_quote: Option<usize>,
    /// Whether a field has blanks before its first quote, which is then an ordinary character.
    pub(super) has_late_quote: bool,
    /// Whether the file ends with the record, without a line end.
    pub(super) ends_file: bool,
}

impl Record {
    /// Reports whether the line has nothing but white space, not even a delimiter.
    pub(super) fn is_blank(&self) -> bool {
        match &self.fields[..] {
            [None] => true,
            [Some(text)] => !text.is_empty() && text.trim().is_empty(),
            _ => false,
        }
    }
}

/// How far the quotes of a field have been read. The reader accepts any text after the closing quote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quotes {
    Start,
    Without,
    Open,
    Closed,
    Stray,
}

impl Quotes {
    fn after(self, byte: u8, delimiter: u8) -> Quotes {
        match (self, byte) {
            (Quotes::Start | Quotes::Closed, b'"') => Quotes::Open,
            (Quotes::Start, _) => Quotes::Without,
            (Quotes::Open, b'"') => Quotes::Closed,
            (Quotes::Closed, _) if ![delimiter, b'\r', b'\n'].contains(&byte) => Quotes::Stray,
            _ => self,
        }
    }
}

pub(super) struct Records {
    text: TextReader<Input>,
    reader: Reader,
    delimiter: u8,
    /// The most bytes of a record.
    limit: usize,
    /// The piece of the text that is being read, and how many of its bytes have been read.
    piece: Vec<u8>,
    taken: usize,
    at_end: bool,
    line: usize,
    /// Whether the last record has ended with a CR, which an LF may follow.
    ended_in_cr: bool,
    /// Whether the spaces before a field are skipped.
    is_padded: bool,
}

impl Records {
    pub(super) fn new(input: &Input, delimiter: u8, limit: usize) -> Records {
        Records {
            text: TextReader::new(input.clone()),
            delimiter,
            limit,
            reader: ReaderBuilder::new().delimiter(delimiter).build(),
            piece: Vec::new(),
            taken: 0,
            at_end: false,
            line: 1,
            ended_in_cr: false,
            is_padded: false,
        }
    }

    /// With `is_padded`, spaces behind a delimiter belong to no field, and a quote behind them opens one.
    pub(super) fn padded(self, is_padded: bool) -> Records {
        Records { is_padded, ..self }
    }

    /// Returns the next record, or `None` at the end. An error names its line.
    pub(super) fn next(&mut self) -> Result<Option<Record>, String> {
        if let Some(line) = self.empty_line()? {
            return Ok(Some(Record {
                line,
                fields: vec![None],
                ..Record::default()
            }));
        }
        let (mut fields, mut marks) = (Vec::new(), Vec::new());
        let mut field = Vec::new();
        // The line of the field's first quote.
        let mut quoted = None;
        let (mut quotes, mut stray_quote) = (Quotes::Start, None);
        let mut has_late_quote = false;
        let (first_line, mut size) = (self.line, 0);
        let mut out = [0; 4096];
        loop {
            self.fill()?;
            let is_before_field = self.is_padded && quotes == Quotes::Start && !fields.is_empty();
            if is_before_field && self.piece.get(self.taken) == Some(&b' ') {
                self.taken += 1;
                continue;
            }
            if self.at_end && self.piece.is_empty() && quoted.is_some() {
                // A line end closes every field but one whose quotes are open.
                self.piece.push(b'\n');
            }
            // An empty input tells the reader that the file has ended.
            let rest = &self.piece[self.taken..];
            let (result, read, written) = self.reader.read_field(rest, &mut out);
            let rest = &rest[..read];
            if quoted.is_none()
                && let Some(at) = rest.iter().position(|byte| *byte == b'"')
            {
                quoted = Some(self.line + newlines(&rest[..at]));
            }
            if quoted.is_none() && read > 0 {
                quotes = Quotes::Without;
            } else {
                quotes = (rest.iter()).fold(quotes, |now, byte| now.after(*byte, self.delimiter));
            }
            self.line += newlines(rest);
            self.taken += read;
            size += read;
            if size > self.limit || fields.len() >= MAX_FIELDS {
                return Err(format!(
                    "the row that begins in line {first_line} exceeds the limit of {} MiB or {MAX_FIELDS} fields; look \
                     for a double quote that is not closed",
                    self.limit >> 20
                ));
            }
            field.extend_from_slice(&out[..written]);
            match (result, quoted) {
                (ReadFieldResult::InputEmpty, Some(line)) if self.at_end => {
                    return Err(format!(
                        "the double quote that begins a field in line {line} is never closed; in a field in quotes, write \
                         a quote twice, as in \"say \"\"yes\"\"\""
                    ));
                }
                (ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull, _) => {}
                (ReadFieldResult::End, _) => return Ok(None),
                (ReadFieldResult::Field { record_end }, _) => {
                    let text = String::from_utf8(std::mem::take(&mut field));
                    let text = text.map_err(|error| error.to_string())?;
                    has_late_quote |=
                        quotes == Quotes::Without && text.trim_start().starts_with('"');
                    fields.push((quoted.is_some() || !text.is_empty()).then_some(text));
                    marks.push(quoted.is_some());
                    stray_quote = stray_quote.or(quoted.filter(|_| quotes == Quotes::Stray));
                    (quoted, quotes) = (None, Quotes::Start);
                    if record_end {
                        let last = self.piece[..self.taken].last();
                        self.ended_in_cr = last == Some(&b'\r');
                        return Ok(Some(Record {
                            line: self.line - usize::from(last == Some(&b'\n')),
                            fields,
                            quoted: marks,
                            stray_quote,
                            has_late_quote,
                            ends_file: self.at_end,
                        }));
                    }
                }
            }
        }
    }

    /// Reads the next piece of the text if the last one has been read.
    fn fill(&mut self) -> Result<(), String> {
        if self.taken < self.piece.len() || self.at_end {
            return Ok(());
        }
        self.taken = 0;
        match self.text.next().map_err(|error| error.to_string())? {
            Some(text) => self.piece = text.into_bytes(),
            None => {
                self.piece.clear();
                self.at_end = true;
            }
        }
        Ok(())
    }

    /// Skips an empty line between two records, and returns its number. The reader would not report it.
    fn empty_line(&mut self) -> Result<Option<usize>, String> {
        self.fill()?;
        if std::mem::take(&mut self.ended_in_cr) && self.piece.get(self.taken) == Some(&b'\n') {
            self.taken += 1;
            self.line += 1;
            self.fill()?;
        }
        let line = self.line;
        match self.piece.get(self.taken) {
            Some(b'\n') => self.line += 1,
            Some(b'\r') => self.ended_in_cr = true,
            _ => return Ok(None),
        }
        self.taken += 1;
        Ok(Some(line))
    }
}

fn newlines(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn records(text: &str, delimiter: u8) -> Vec<(usize, Vec<Option<String>>)> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let mut records = Records::new(&Input::of_file(file), delimiter, MAX_RECORD);
        let mut all = Vec::new();
        while let Some(record) = records.next().unwrap() {
            all.push((record.line, record.fields));
        }
        all
    }

    fn some(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn a_file_may_be_cut_at_each_byte() {
        let text = "\r\n\r\n1;\"\"\r\n;\"say \"\"ю\"\"\r\nand; more\"\r\n2;last";
        let behind = |size| records(&("x".repeat(size) + text), b';').split_off(1);
        for cut in 0..text.len() {
            assert_eq!(
                behind(crate::sql::text_reader::CHUNK - cut),
                behind(1),
                "{cut}"
            );
        }
    }

    #[test]
    fn an_empty_field_is_no_empty_text() {
        for end in ["\n", "\r\n"] {
            let text = "\u{feff}id;name\n\n1;\"\"\n;\"say \"\"ю\"\"\nand; more\"\n2;last"
                .replace('\n', end);
            let expected = [
                (1, vec![some("id"), some("name")]),
                (2, vec![None]),
                (3, vec![some("1"), some("")]),
                (5, vec![None, some(&format!("say \"ю\"{end}and; more"))]),
                (6, vec![some("2"), some("last")]),
            ];
            assert_eq!(records(&text, b';'), expected, "{end:?}");
        }
        let long = "x".repeat(100_000);
        assert_eq!(records(&long, b','), [(1, vec![some(&long)])]);
        assert_eq!(records("", b','), []);
    }

    #[test]
    fn a_quote_that_is_not_closed_is_an_error_with_its_line() {
        for (text, line) in [
            ("a,b\n1,\"x\"\n2,\"y\n3,z\n", 3),
            ("a\n\n\"y", 3),
            ("a\n\"", 2),
            ("a\n\"y\"\"", 2),
        ] {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            let mut records = Records::new(&Input::of_file(file), b',', MAX_RECORD);
            let error = loop {
                match records.next() {
                    Ok(record) => assert!(record.is_some(), "{text:?}"),
                    Err(error) => break error,
                }
            };
            assert!(error.contains(&format!("in line {line} ")), "{error}");
        }
        // A quote within a field is an ordinary character.
        assert_eq!(records("3\" x\n\"a\"", b',').len(), 2);
    }

    #[test]
    fn a_record_has_limits() {
        for text in [
            "x".repeat(100_001),
            format!("\"{}", "\n".repeat(100_000)),
            ",".repeat(MAX_FIELDS),
        ] {
            let mut file = tempfile::tempfile().unwrap();
            write!(file, "a\n{text}\n").unwrap();
            let mut records = Records::new(&Input::of_file(file), b',', 100_000);
            records.next().unwrap();
            let error = records.next().unwrap_err();
            assert!(error.contains("line 2 exceeds the limit"), "{error}");
        }
    }
}
