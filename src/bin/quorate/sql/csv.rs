//! Reads the records of a CSV file, and converts their fields to values for a column. Refuses fields that could be read
//! in two ways, because a column would accept them silently.

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Offset, Utc};
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use quorate::Value;

use super::catalog::Server;
use super::input::Input;
use super::output::text::float;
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
        }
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

/// The values that a column accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Any text, which the server parses.
    Text,
    /// A text or a blob. SQLite stores a number as text.
    TextOrBlob,
    /// Any value: SQLite converts none, or only the text of a number.
    Any,
    Number,
    /// A number that SQLite converts to floating point if it is too large for an integer.
    SqliteNumber,
    Bool,
    /// A number: SQLite has no booleans, and a column declared BOOLEAN holds numbers.
    BoolAsNumber,
    Blob,
    /// A time that SQLite stores as text, or as a number of seconds since 1970, and parses itself.
    SqliteTime,
    /// A time that the server parses according to its own settings.
    Time,
    /// The same for a column that would drop a time of day.
    Date,
    /// A time that must be sent as a timestamp.
    Timestamp,
}

impl Kind {
    /// Returns the kind of values that a column of a declared type accepts.
    pub(super) fn of(server: Server, declared: &str) -> Kind {
        let declared = declared.to_ascii_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
        match server {
            // dqlite sends a column by its declared type. For other types, the rules of affinity apply
            // (https://www.sqlite.org/datatype3.html, 3.1). By these rules, a column of a type that SQLite does not
            // know, such as JSON or UUID, accepts every value.
            Server::Dqlite => match declared.as_str() {
                "boolean" => Kind::BoolAsNumber,
                "date" | "datetime" | "timestamp" => Kind::SqliteTime,
                // These two are integers only by the letter of the rules.
                _ if has(&["point", "interval"]) => Kind::Any,
                _ if has(&["int"]) => Kind::SqliteNumber,
                _ if has(&["char", "clob", "text"]) => Kind::TextOrBlob,
                _ if has(&["blob"]) => Kind::Blob,
                _ if has(&["real", "floa", "doub"]) => Kind::Number,
                _ if has(&["num", "dec"]) => Kind::SqliteNumber,
                _ => Kind::Any,
            },
            Server::Postgres if declared == "bytea" => Kind::Blob,
            Server::Postgres if declared == "date" => Kind::Date,
            Server::Postgres if declared.starts_with("timestamp") => Kind::Time,
            Server::Postgres => Kind::Text,
            Server::Picodata => match declared.as_str() {
                "integer" | "unsigned" | "double" | "decimal" => Kind::Number,
                "boolean" => Kind::Bool,
                "datetime" => Kind::Timestamp,
                _ => Kind::Text,
            },
        }
    }

    /// Reports whether a column of a declared type accepts an empty text.
    pub(super) fn accepts_empty_text(server: Server, declared: &str) -> bool {
        // As PostgreSQL names them.
        const OTHERS: [&str; 15] = [
            "bigint", "boolean", "cidr", "double", "inet", "integer", "interval", "json", "money",
            "numeric", "oid", "real", "smallint", "time", "uuid",
        ];
        match Kind::of(server, declared) {
            Kind::Text if server == Server::Postgres => {
                !OTHERS.iter().any(|name| declared.starts_with(name))
            }
            kind => matches!(kind, Kind::Text | Kind::TextOrBlob | Kind::Any),
        }
    }

    /// Converts a field to a value. An empty field is NULL.
    pub(super) fn read(self, text: Option<&str>, is_quoted: bool) -> Result<Value, String> {
        let Some(text) = text else {
            return Ok(Value::Null);
        };
        let plain = text.trim();
        match self {
            Kind::Text => Ok(Value::Text(text.to_owned())),
            Kind::TextOrBlob | Kind::Any => Ok(untyped(text)
                .filter(|value| {
                    !is_quoted && (self == Kind::Any || matches!(value, Value::Blob(_)))
                })
                .unwrap_or_else(|| Value::Text(text.to_owned()))),
            Kind::Number => number(plain),
            Kind::SqliteNumber if is_changed_by_sqlite(plain) => Err(format!(
                "{plain:?} has more digits than SQLite keeps in a number: declare the column TEXT"
            )),
            Kind::SqliteNumber => number(plain),
            Kind::Bool => truth(plain).map(Value::Bool),
            Kind::BoolAsNumber => match plain.parse() {
                Ok(number) => Ok(Value::Int(number)),
                Err(_) => truth(plain).map(|value| Value::Int(value.into())),
            },
            Kind::Blob => blob(plain),
            Kind::SqliteTime => match plain.parse() {
                // A smaller number may be a day as spreadsheets count them, or a date without separators. A larger one
                // may be in milliseconds, or a date and time without separators.
                Ok(seconds) if plain.len() >= 9 && digits(plain) <= 10 => Ok(Value::Int(seconds)),
                _ => sqlite_time(plain).map(Value::Text),
            },
            Kind::Timestamp => time(plain).map(Value::Timestamp),
            Kind::Date if time(plain).is_ok_and(|time| time.time() != NaiveTime::MIN) => {
                Err(format!(
                    "{plain:?} has a time of day, which a date would lose: remove it, or declare the column timestamp"
                ))
            }
            Kind::Time | Kind::Date if is_ambiguous(plain) => Err(no_time(plain)),
            Kind::Time | Kind::Date => Ok(Value::Text(plain.to_owned())),
        }
    }
}

/// Returns the number or the blob that a text stands for, if the shell writes it in this way. `.export` puts a text
/// that looks like one in quotes.
pub(super) fn untyped(text: &str) -> Option<Value> {
    if text.starts_with("x'") && text.ends_with('\'') {
        return blob(text).ok();
    }
    // "007" and "1.50" are not numbers, but names of something.
    if let Ok(value) = text.parse::<i64>() {
        return (value.to_string() == text).then_some(Value::Int(value));
    }
    let value: f64 = text.parse().ok()?;
    (value.is_finite() && float(value) == text).then_some(Value::Float(value))
}

fn number(text: &str) -> Result<Value, String> {
    if let Ok(value) = text.parse::<i64>() {
        return Ok(Value::Int(value));
    }
    // As the shell writes them. No text is read as one of these by SQLite.
    match text {
        "Infinity" => return Ok(Value::Float(f64::INFINITY)),
        "-Infinity" => return Ok(Value::Float(f64::NEG_INFINITY)),
        _ => {}
    }
    // Rust also parses words, such as "inf".
    let has_digits = text.contains(|c: char| c.is_ascii_digit());
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let is_zero = !mantissa.contains(|c| matches!(c, '1'..='9'));
    match text.parse::<f64>().ok().filter(|_| has_digits) {
        Some(value) if value.is_infinite() || value == 0.0 && !is_zero => Err(format!(
            "{text:?} is out of the range of a number: declare the column TEXT"
        )),
        Some(_) => Ok(Value::Decimal(text.to_owned())),
        None => Err(format!(
            "{text:?} is not a number: write it with a decimal point and without spaces or separators, as in 1234.5, \
             or declare the column TEXT"
        )),
    }
}

fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}

/// Reports whether a whole number is too large for an integer of SQLite, and has more digits than a float.
fn is_changed_by_sqlite(text: &str) -> bool {
    let whole = text.trim_start_matches(['-', '+', '0']);
    let is_whole = !whole.is_empty() && digits(whole) == whole.len();
    let float = || whole.parse::<f64>().unwrap_or_default();
    is_whole && text.parse::<i64>().is_err() && format!("{:.0}", float()) != whole
}

fn truth(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "1" => Ok(true),
        "false" | "f" | "no" | "0" => Ok(false),
        _ => Err(format!("{text:?} is neither true nor false")),
    }
}

/// Parses `x'0aff'`, the form in which the shell writes a blob, or `\x0aff`, that of PostgreSQL.
fn blob(text: &str) -> Result<Value, String> {
    let digits = text.strip_prefix("\\x").or_else(|| {
        let rest = text.strip_prefix("x'")?;
        rest.strip_suffix('\'')
    });
    let bytes = digits.filter(|digits| {
        digits.len() % 2 == 0 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    });
    let bytes = bytes.and_then(|digits| {
        (0..digits.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).ok())
            .collect()
    });
    bytes.map(Value::Blob).ok_or_else(|| {
        format!("{text:?} is not a blob: write its bytes in hexadecimal, as in x'0aff'")
    })
}

/// Returns the text to store for a time: the same, unless SQLite's functions do not read its offset.
fn sqlite_time(text: &str) -> Result<String, String> {
    // PostgreSQL writes these. As texts, they are in the right order with every time.
    if matches!(text, "infinity" | "-infinity") {
        return Ok(text.to_owned());
    }
    let time = time(text)?;
    let Some((local, offset)) = split_offset(text) else {
        return Ok(text.to_owned());
    };
    Ok(match offset.local_minus_utc() % 60 {
        0 => format!("{local}{offset}"),
        _ => format!("{}+00:00", time.naive_utc()),
    })
}

/// Splits a time at its offset, which PostgreSQL writes as `+02`, `+05:30` or `+00:53:28`, and others as `+0530`.
fn split_offset(text: &str) -> Option<(&str, FixedOffset)> {
    let at = text
        .rfind(['+', '-'])
        .filter(|at| *at > "2024-02-29".len())?;
    let (local, offset) = text.split_at(at);
    let digits = offset[1..].replace(':', "");
    if !matches!(digits.len(), 2 | 4 | 6) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number: i32 = format!("{digits:0<6}").parse().ok()?;
    let (hours, minutes, seconds) = (number / 10_000, number / 100 % 100, number % 100);
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    let offset = FixedOffset::east_opt(sign * (hours * 3600 + minutes * 60 + seconds));
    Some((
        local.trim_end(),
        offset.filter(|_| minutes < 60 && seconds < 60)?,
    ))
}

fn time(text: &str) -> Result<DateTime<FixedOffset>, String> {
    const FORMATS: [&str; 4] = [
        "%Y-%m-%d %H:%M:%S%.f",
        "%Y-%m-%dT%H:%M:%S%.f",
        "%Y-%m-%d %H:%M",
        "%Y-%m-%dT%H:%M",
    ];
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Ok(time);
    }
    let (local, offset) = split_offset(text).unwrap_or((text, Utc.fix()));
    let plain = FORMATS
        .iter()
        .find_map(|format| NaiveDateTime::parse_from_str(local, format).ok());
    let date = || {
        NaiveDate::parse_from_str(text, "%Y-%m-%d")
            .ok()?
            .and_hms_opt(0, 0, 0)
    };
    plain
        .or_else(date)
        .and_then(|time| time.and_local_timezone(offset).single())
        .ok_or_else(|| no_time(text))
}

fn no_time(text: &str) -> String {
    format!(
        "{text:?} cannot be read as a date or time without doubt: write it as 2024-02-29 or 2024-02-29 13:45:00"
    )
}

/// Reports whether a date has its year at the end, so that the order of day and month is ambiguous.
fn is_ambiguous(text: &str) -> bool {
    let digits = text.chars().take_while(char::is_ascii_digit).count();
    (1..=2).contains(&digits) && text[digits..].starts_with(['/', '.', '-'])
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

    #[test]
    fn a_field_is_read_as_the_type_of_its_column() {
        let text = |text: &str| Ok(Value::Text(text.to_owned()));
        for (server, declared, field, expected) in [
            (Server::Dqlite, "INTEGER", " 007 ", Ok(Value::Int(7))),
            (
                Server::Dqlite,
                "DECIMAL(9,2)",
                "1.50",
                Ok(Value::Decimal("1.50".into())),
            ),
            (
                Server::Dqlite,
                "INTEGER",
                "100000000000000000000",
                Ok(Value::Decimal("100000000000000000000".into())),
            ),
            (Server::Dqlite, "varchar(9)", " 007 ", text(" 007 ")),
            (Server::Dqlite, "BOOLEAN", "TRUE", Ok(Value::Int(1))),
            (Server::Dqlite, "BOOLEAN", "7", Ok(Value::Int(7))),
            (
                Server::Dqlite,
                "REAL",
                "-Infinity",
                Ok(Value::Float(f64::NEG_INFINITY)),
            ),
            (
                Server::Dqlite,
                "DATETIME",
                "1709210700",
                Ok(Value::Int(1_709_210_700)),
            ),
            (Server::Dqlite, "JSON", "{\"a\":1}", text("{\"a\":1}")),
            (Server::Dqlite, "time", "12:30", text("12:30")),
            (Server::Dqlite, "DATETIME(6)", "x", text("x")),
            (Server::Dqlite, "INTERVAL", "1 day", text("1 day")),
            (
                Server::Dqlite,
                "BLOB",
                "x'00ff'",
                Ok(Value::Blob(vec![0, 255])),
            ),
            (
                Server::Dqlite,
                "DATETIME",
                "2024-02-29 12:00",
                text("2024-02-29 12:00"),
            ),
            (Server::Postgres, "date", "2024-02-29", text("2024-02-29")),
            (Server::Postgres, "integer", "1,5", text("1,5")),
            (Server::Picodata, "boolean", "no", Ok(Value::Bool(false))),
        ] {
            assert_eq!(
                Kind::of(server, declared).read(Some(field), false),
                expected,
                "{declared} {field}"
            );
        }
        for (field, expected) in [
            ("5", Value::Int(5)),
            ("1.5", Value::Float(1.5)),
            ("x'00'", Value::Blob(vec![0])),
        ] {
            assert_eq!(Kind::Any.read(Some(field), false), Ok(expected));
            assert_eq!(Kind::Any.read(Some(field), true), text(field));
        }
        for field in ["007", "1.50", "Infinity", "nan", "x'0g'"] {
            assert_eq!(Kind::Any.read(Some(field), false), text(field));
        }
        assert_eq!(Kind::Number.read(None, false), Ok(Value::Null));
    }

    #[test]
    fn ambiguous_fields_are_refused() {
        for (server, declared, field) in [
            (Server::Dqlite, "REAL", "1,5"),
            (Server::Dqlite, "REAL", "1 234"),
            (Server::Dqlite, "INTEGER", "inf"),
            (Server::Dqlite, "INTEGER", ""),
            (Server::Dqlite, "REAL", "1e999999999"),
            (Server::Dqlite, "REAL", "-1e-400"),
            (Server::Dqlite, "DATETIME", "2024-01-01 10:00:00+0"),
            (Server::Dqlite, "DATETIME", "2024-01-01 10:00:00+00:61"),
            (Server::Dqlite, "BOOLEAN", "maybe"),
            (Server::Dqlite, "BLOB", "x'0g'"),
            (Server::Dqlite, "BLOB", "x'+1'"),
            (Server::Dqlite, "BLOB", "x'00"),
            (Server::Dqlite, "BLOB", "x'ю'"),
            (Server::Dqlite, "DATE", "45321"),
            (Server::Dqlite, "DATETIME", "1709210700000"),
            (Server::Dqlite, "DATETIME", "20240229134500"),
            (Server::Dqlite, "INTEGER", "12345678901234567890"),
            (Server::Dqlite, "DECIMAL(20)", "-9223372036854775809"),
            (Server::Dqlite, "DATE", "01/02/2024"),
            (
                Server::Postgres,
                "timestamp with time zone",
                "1.2.2024 12:00",
            ),
            (Server::Postgres, "date", "01/02/2024"),
            (Server::Postgres, "date", "2024-01-02 10:30:00+00"),
            (Server::Picodata, "datetime", "yesterday"),
        ] {
            let read = Kind::of(server, declared).read(Some(field), false);
            assert!(read.is_err(), "{declared} {field} {read:?}");
        }
    }
}
