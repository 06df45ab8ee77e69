//! The rows of a query, as they arrive (dqlite, `src/query.c`, `src/tuple.h`).
//!
//! A result set arrives in parts of about 4 KiB. Each part is a message of its own and repeats the number of
//! columns, a `u64`, and their names. Then come the rows and, as the last word, an end marker: eight bytes 0xee
//! if another part follows, or 0xff if none does. A row is a type code of four bits for each column, the first
//! in the low half of a byte, padded to a whole word, and then the values. The types belong to the row: a
//! column may change its type from one row to the next. No type code is above 12, so an end marker is never
//! taken for a row.
//!
//! In the native protocol, the number of columns has [`HAS_DECLARED_TYPES`], and these follow the names.
//!
//! The result set of a statement without columns (1.18 runs an INSERT sent as a query) is a count of 0 and the
//! end marker.

use std::borrow::Cow;

use crate::dqlite::wire::error::{Message, Place, Problem, WireError};
use crate::dqlite::wire::extensions::{HAS_DECLARED_TYPES, TYPE_SIZED_TEXT};
use crate::dqlite::wire::frame::{Reader, find_nul_in_words};
use crate::dqlite::wire::{
    RESPONSE_ROWS, TYPE_BLOB, TYPE_BOOL, TYPE_FLOAT, TYPE_INT, TYPE_ISO_8601, TYPE_NULL, TYPE_TEXT,
    TYPE_UNIX_TIME, WORD,
};
use crate::value::row::{Cell, Span};

/// The last word of a part that is followed by another one.
pub(super) const END_OF_PART: u64 = 0xeeee_eeee_eeee_eeee;
/// The last word of the last part.
pub(super) const END_OF_ROWS: u64 = 0xffff_ffff_ffff_ffff;

const MESSAGE: Message = Message::Response(RESPONSE_ROWS);

/// A part of a result set, borrowed from its body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RowsPart<'a> {
    body: &'a [u8],
    cursor: RowCursor,
}

impl<'a> RowsPart<'a> {
    /// Reads the number of columns and skips their names, up to the first row.
    pub(crate) fn decode(body: &'a [u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(MESSAGE, body);
        let types = has_declared_types(body).then_some(HAS_DECLARED_TYPES);
        let place = Place::Field("number of columns");
        let columns = reader.count_beside(types.unwrap_or(0), place, WORD)?;
        for index in 0..columns {
            reader.text_bytes(name_place(index))?;
        }
        for index in 0..types.map_or(0, |_| columns) {
            reader.text_bytes(type_place(index))?;
        }
        let cursor = RowCursor {
            offset: reader.offset(),
            columns,
            row: 0,
        };
        Ok(RowsPart { body, cursor })
    }

    /// Returns the names of the columns.
    ///
    /// # Errors
    /// A name is not UTF-8.
    pub(crate) fn columns(&self) -> Result<Vec<&'a str>, WireError> {
        let mut reader = Reader::new(MESSAGE, self.body);
        reader.u64(Place::Field("number of columns"))?;
        (0..self.cursor.columns)
            .map(|index| reader.text(name_place(index)))
            .collect()
    }

    /// Returns the declared types of the columns, if the server has sent them. That of an expression is empty.
    pub(crate) fn declared_types(&self) -> Result<Option<Vec<Cow<'a, str>>>, WireError> {
        if !has_declared_types(self.body) {
            return Ok(None);
        }
        let mut reader = Reader::new(MESSAGE, self.body);
        reader.u64(Place::Field("number of columns"))?;
        for index in 0..self.cursor.columns {
            reader.text_bytes(name_place(index))?;
        }
        (0..self.cursor.columns)
            .map(|index| (reader.text_bytes(type_place(index))).map(String::from_utf8_lossy))
            .collect::<Result<_, _>>()
            .map(Some)
    }

    /// Returns the body that the part was decoded from.
    pub(crate) fn body(&self) -> &'a [u8] {
        self.body
    }

    /// Returns the position of the next row, which can be kept without borrowing the body.
    pub(crate) fn cursor(&self) -> RowCursor {
        self.cursor
    }

    /// Decodes the next rows, as [`RowCursor::decode`] does.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn decode_rows(&mut self, rows: &mut DecodedRows) -> Result<RowStep, WireError> {
        self.cursor.decode(self.body, rows)
    }
}

fn name_place(index: usize) -> Place {
    Place::Item {
        field: "name of column",
        index,
    }
}

fn type_place(index: usize) -> Place {
    Place::Item {
        field: "declared type of column",
        index,
    }
}

fn has_declared_types(body: &[u8]) -> bool {
    let upper_half = |count: &[u8; WORD]| u64::from_le_bytes(*count) & !u64::from(u32::MAX);
    body.first_chunk().map(upper_half) == Some(HAS_DECLARED_TYPES)
}

/// Reports whether a part of rows is the last one of its result set.
pub(crate) fn is_last_part(body: &[u8]) -> bool {
    body.ends_with(&END_OF_ROWS.to_le_bytes())
}

/// Returns the text at `span` in a body of rows.
///
/// # Errors
/// The text is not UTF-8, or the span is outside of this body.
#[cfg(any(test, fuzzing))]
pub(crate) fn text(body: &[u8], span: Span) -> Result<&str, WireError> {
    let bytes = bytes(body, span)?;
    std::str::from_utf8(bytes).map_err(|_| {
        let offset = span.start as usize;
        WireError::at(MESSAGE, Place::Field("text"), offset, Problem::NotUtf8)
    })
}

/// Returns the bytes at `span` in a body of rows.
///
/// # Errors
/// The span is outside of this body.
#[cfg(any(test, fuzzing))]
pub(crate) fn bytes(body: &[u8], span: Span) -> Result<&[u8], WireError> {
    let (start, len) = (span.start as usize, span.len as usize);
    let rest = body.get(start..).unwrap_or_default();
    rest.get(..len).ok_or_else(|| {
        let problem = Problem::CutShort {
            needed: len as u64,
            left: rest.len(),
        };
        WireError::at(MESSAGE, Place::Field("value"), start, problem)
    })
}

/// The number of bits in a type code, and of type codes in a word.
const TYPE_BITS: usize = 4;
const TYPES_PER_WORD: usize = 64 / TYPE_BITS;

/// The result of a step through the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowStep {
    /// A row, whose cells are decoded.
    Row,
    /// The end of this part. The next message continues the rows.
    PartEnd,
    /// The end of the rows.
    Done,
}

/// A position between two rows of a part. The body is passed in again at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RowCursor {
    /// The offset in bytes from the start of the body to the next row, a multiple of 8.
    pub(crate) offset: usize,
    /// The number of values in each row.
    pub(crate) columns: usize,
    /// The number of rows decoded so far, for error messages. To count through a whole result set, carry it over from
    /// part to part.
    pub(crate) row: u64,
}

/// The number of cells decoded at once, unless a single row has more. It is usually enough for all rows of a 4 KiB
/// part.
const AHEAD: usize = 512;

/// Rows that were decoded together. Decoding them one by one takes 50% more instructions, to find the position of
/// each row.
#[derive(Debug, Default)]
pub(crate) struct DecodedRows {
    /// The cells of the rows, one row after the other. Cells of earlier rows may follow.
    cells: Vec<Cell>,
    /// The number of cells in each row.
    columns: usize,
    /// The index at which the current row ends and the next one begins.
    next: usize,
    /// The index at which the last row ends.
    end: usize,
}

impl DecodedRows {
    /// Gives each value the type with which SQLite stores it, in place of that of its column.
    pub(crate) fn forget_declared_types(&mut self) {
        for cell in self.cells.iter_mut().take(self.end) {
            *cell = match *cell {
                Cell::Bool(value) => Cell::Int(value.into()),
                Cell::UnixTime(seconds) => Cell::Int(seconds),
                Cell::TimeText(span) => Cell::Text(span),
                other => other,
            };
        }
    }

    /// Advances to the next row. Returns false if there is none.
    #[inline]
    pub(crate) fn advance(&mut self) -> bool {
        let left = self.next < self.end;
        if left {
            self.next += self.columns;
        }
        left
    }

    /// Reports whether there is a next row.
    pub(crate) fn has_more(&self) -> bool {
        self.next < self.end
    }

    /// Returns the cells of the current row, or an empty slice if there is none.
    #[inline]
    pub(crate) fn current(&self) -> &[Cell] {
        let start = self.next.wrapping_sub(self.columns);
        self.cells.get(start..self.next).unwrap_or_default()
    }

    /// Removes all rows.
    pub(crate) fn clear(&mut self) {
        (self.next, self.end) = (0, 0);
    }

    /// Returns cells for at least one row.
    fn room(&mut self, columns: usize) -> &mut [Cell] {
        self.clear();
        self.columns = columns;
        let size = columns.max(AHEAD);
        if self.cells.len() < size {
            self.cells.resize(size, Cell::Null);
        }
        &mut self.cells
    }
}

impl RowCursor {
    /// Decodes rows of `body`, replacing the rows decoded before, and returns what follows them. That is a row if
    /// there was no room for more.
    ///
    /// Spans are relative to the start of the body. A text is known to end inside the body, but may not be UTF-8: a
    /// [`Row`](crate::value::row::Row) checks that when the text is read. A time without text, which is how NULL
    /// arrives in a column declared as a date, is [`Cell::Null`]. After an end or an error, nothing more can be
    /// decoded from this body.
    ///
    /// # Errors
    /// A value that is cut short or of an unknown type, or an end that is not the last word. The rows before it are
    /// decoded.
    pub(crate) fn decode(
        &mut self,
        body: &[u8],
        rows: &mut DecodedRows,
    ) -> Result<RowStep, WireError> {
        rows.clear();
        if u32::try_from(body.len()).is_err() {
            let problem = Problem::Unaddressable(body.len());
            return Err(WireError::of(MESSAGE, Place::Field("body"), problem));
        }
        let (words, []) = body.as_chunks::<WORD>() else {
            let problem = Problem::BrokenWords(body.len());
            return Err(WireError::of(MESSAGE, Place::Field("body"), problem));
        };
        let columns = self.columns;
        let type_words = columns.div_ceil(TYPES_PER_WORD);
        let needed = columns.saturating_add(type_words);
        let fits = needed <= words.len();
        // If no row fits, the error is found without any cells.
        let room = if fits { rows.room(columns) } else { &mut [] };
        let mut room = room.chunks_exact_mut(columns.max(1));
        let (mut at, mut decoded) = (self.offset / WORD, 0);
        let step = loop {
            let Some(first) = words.get(at) else {
                break Err(self.cut_short(words, at, WORD));
            };
            match u64::from_le_bytes(*first) {
                END_OF_PART => break self.end(words, &mut at, RowStep::PartEnd),
                END_OF_ROWS => break self.end(words, &mut at, RowStep::Done),
                _ if columns == 0 => {
                    let place = Place::Field("word");
                    break Err(WireError::at(MESSAGE, place, at * WORD, Problem::NotAnEnd));
                }
                _ => {}
            }
            if needed > words.len() - at {
                break Err(self.cut_short(words, at, needed.saturating_mul(WORD)));
            }
            let Some(cells) = room.next() else {
                break Ok(RowStep::Row);
            };
            match decode_row(words, at, type_words, cells) {
                Ok(after) => at = after,
                Err(bad) => break Err(self.bad_value(words, &bad)),
            }
            decoded += columns;
            self.row = self.row.saturating_add(1);
        };
        self.offset = at.saturating_mul(WORD);
        rows.end = decoded;
        step
    }

    fn end(
        &mut self,
        words: &[[u8; WORD]],
        at: &mut usize,
        step: RowStep,
    ) -> Result<RowStep, WireError> {
        let trailing = (words.len() - *at - 1) * WORD;
        if trailing != 0 {
            let place = Place::Field("end of rows");
            let problem = Problem::Trailing(trailing);
            return Err(WireError::at(MESSAGE, place, *at * WORD, problem));
        }
        *at = words.len();
        Ok(step)
    }

    #[cold]
    fn bad_value(&self, words: &[[u8; WORD]], bad: &BadValue) -> WireError {
        let rest = words.get(bad.at..).unwrap_or_default();
        let left = rest.len().saturating_sub(1) * WORD;
        let problem = match (bad.kind, rest.first()) {
            (_, None) => Problem::CutShort {
                needed: WORD as u64,
                left: 0,
            },
            (TYPE_TEXT | TYPE_ISO_8601, _) => Problem::Unterminated,
            (TYPE_BLOB | TYPE_SIZED_TEXT, Some(declared)) => Problem::CutShort {
                needed: u64::from_le_bytes(*declared),
                left,
            },
            (kind, _) => Problem::UnknownType(kind),
        };
        let place = Place::Column {
            column: bad.column,
            row: self.row,
        };
        WireError::at(MESSAGE, place, bad.at * WORD, problem)
    }

    #[cold]
    fn cut_short(&self, words: &[[u8; WORD]], at: usize, needed: usize) -> WireError {
        let problem = Problem::CutShort {
            needed: needed as u64,
            left: words.len().saturating_sub(at) * WORD,
        };
        let offset = at.min(words.len()) * WORD;
        WireError::at(MESSAGE, Place::Row(self.row), offset, problem)
    }
}

/// A value that cannot be decoded.
struct BadValue {
    column: usize,
    kind: u8,
    /// The index of the word at which it begins.
    at: usize,
}

/// Decodes the row at the word `at`, whose types take `type_words`, and returns the index of the word after it.
#[inline]
fn decode_row(
    words: &[[u8; WORD]],
    at: usize,
    type_words: usize,
    cells: &mut [Cell],
) -> Result<usize, BadValue> {
    let types = &words[at..at + type_words];
    let mut at = at + type_words;
    let mut kinds = 0;
    for (column, cell) in cells.iter_mut().enumerate() {
        if column % TYPES_PER_WORD == 0 {
            kinds = u64::from_le_bytes(types[column / TYPES_PER_WORD]);
        }
        let kind = (kinds & 0xf) as u8;
        kinds >>= TYPE_BITS;
        match decode_value(kind, words, at) {
            Some((value, after)) => (*cell, at) = (value, after),
            None => return Err(BadValue { column, kind, at }),
        }
    }
    Ok(at)
}

/// Returns the value at the word `at` of `words` and the index of the word after it, or `None` if there is no such
/// value.
#[inline(always)]
fn decode_value(kind: u8, words: &[[u8; WORD]], at: usize) -> Option<(Cell, usize)> {
    let word = words.get(at)?;
    let value = match kind {
        TYPE_INT => Cell::Int(i64::from_le_bytes(*word)),
        TYPE_FLOAT => Cell::Float(f64::from_le_bytes(*word)),
        TYPE_NULL => Cell::Null,
        TYPE_BOOL => Cell::Bool(u64::from_le_bytes(*word) != 0),
        TYPE_UNIX_TIME => Cell::UnixTime(i64::from_le_bytes(*word)),
        TYPE_TEXT | TYPE_ISO_8601 => {
            let (last, len) = find_nul_in_words(&words[at..])?;
            let span = span(at * WORD, len);
            let value = match (kind, len) {
                (TYPE_TEXT, _) => Cell::Text(span),
                (_, 0) => Cell::Null,
                _ => Cell::TimeText(span),
            };
            return Some((value, at + last + 1));
        }
        TYPE_BLOB | TYPE_SIZED_TEXT => {
            let bytes = usize::try_from(u64::from_le_bytes(*word)).ok()?;
            let after = (at + 1).checked_add(bytes.div_ceil(WORD))?;
            let span = span((at + 1) * WORD, bytes);
            let value = match kind {
                TYPE_BLOB => Cell::Blob(span),
                _ => Cell::Text(span),
            };
            return (after <= words.len()).then_some((value, after));
        }
        _ => return None,
    };
    Some((value, at + 1))
}

/// Returns the span of a value inside a body, whose length is known to fit in 32 bits. A span that turns out to end
/// outside of the body is never handed out.
#[inline]
fn span(start: usize, len: usize) -> Span {
    Span {
        start: start as u32,
        len: len as u32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dqlite::wire::frame::Header;
    use crate::dqlite::wire::server::{RowValue, encode_part};
    use crate::dqlite::wire::testing::responses::ROWS;
    use crate::dqlite::wire::testing::words;
    use crate::value::ValueRef;

    /// Returns the first row, or the step that was found instead.
    fn step(body: &[u8]) -> Result<(RowStep, Vec<Cell>), WireError> {
        let mut rows = DecodedRows::default();
        let after = RowsPart::decode(body)?.decode_rows(&mut rows);
        let step = if rows.advance() { RowStep::Row } else { after? };
        Ok((step, rows.current().to_vec()))
    }

    fn error(body: &[u8]) -> String {
        step(body).unwrap_err().to_string()
    }

    /// Returns a body with one column named n, the given row types and values, and the end marker.
    fn one_column(row: &[&[u8; 8]]) -> Vec<u8> {
        let begin = words(&[b"\x01\0\0\0\0\0\0\0", b"n\0\0\0\0\0\0\0"]);
        [begin, words(row), vec![0xff; 8]].concat()
    }

    #[test]
    fn the_golden_rows_are_decoded() {
        let body = words(ROWS);
        let mut part = RowsPart::decode(&body).unwrap();
        let names = ["id", "amount", "comment", "birthday", "ok"];
        assert_eq!(part.columns().unwrap(), names);
        let mut rows = DecodedRows::default();
        assert_eq!(part.decode_rows(&mut rows), Ok(RowStep::Done));
        assert!(rows.advance());
        let (comment, birthday) = (Span { start: 80, len: 11 }, Span { start: 96, len: 10 });
        assert_eq!(
            rows.current(),
            [
                Cell::Int(1),
                Cell::Float(1.5),
                Cell::Text(comment),
                Cell::TimeText(birthday),
                Cell::Bool(true),
            ]
        );
        assert_eq!(text(&body, comment), Ok("eight bytes"));
        assert_eq!(text(&body, birthday), Ok("2024-02-29"));
        assert!(rows.advance());
        let blob = Span { start: 152, len: 3 };
        assert_eq!(
            rows.current(),
            [
                Cell::Int(-1),
                Cell::Null,
                Cell::Blob(blob),
                Cell::UnixTime(86_400),
                Cell::Bool(false),
            ]
        );
        assert_eq!(bytes(&body, blob), Ok(&b"\xee\xee\xee"[..]));
        assert!(!rows.advance());
        assert_eq!(part.cursor().row, 2);
    }

    #[test]
    fn a_statement_without_columns_has_only_an_end() {
        let body = [
            0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255,
        ];
        assert_eq!(step(&body), Ok((RowStep::Done, vec![])));
        assert_eq!(
            error(&[0; 16]),
            "response ROWS: word at byte 8 is neither a row nor an end of rows"
        );
    }

    #[test]
    fn more_columns_than_fit_are_refused() {
        let body = [0xff; 32];
        assert_eq!(
            error(&body),
            "response ROWS: number of columns at byte 0 is 18446744073709551615 where at most 3 fit"
        );
        // The names of two columns, but the values of one.
        let body = words(&[
            b"\x02\0\0\0\0\0\0\0",
            b"a\0\0\0\0\0\0\0",
            b"b\0\0\0\0\0\0\0",
            b"\x11\0\0\0\0\0\0\0",
            b"\x01\0\0\0\0\0\0\0",
        ]);
        assert_eq!(
            error(&body),
            "response ROWS: row 1 at byte 24 needs 24 bytes where 16 are left"
        );
    }

    #[test]
    fn text_is_checked_when_it_is_read() {
        let body = one_column(&[b"\x03\0\0\0\0\0\0\0", b"\xff\0\0\0\0\0\0\0"]);
        let Ok((RowStep::Row, cells)) = step(&body) else {
            panic!("no row");
        };
        let [Cell::Text(span)] = cells[..] else {
            panic!("no text");
        };
        assert_eq!(
            text(&body, span).unwrap_err().to_string(),
            "response ROWS: text at byte 24 is not utf-8"
        );
        let far = Span { start: 40, len: 1 };
        assert_eq!(
            bytes(&body, far).unwrap_err().to_string(),
            "response ROWS: value at byte 40 needs 1 bytes where 0 are left"
        );
    }

    #[test]
    fn a_name_must_be_utf_8() {
        let body = words(&[b"\x01\0\0\0\0\0\0\0", b"\xff\0\0\0\0\0\0\0"]);
        assert_eq!(
            RowsPart::decode(&body)
                .unwrap()
                .columns()
                .unwrap_err()
                .to_string(),
            "response ROWS: name of column 1 at byte 8 is not utf-8"
        );
    }

    fn encode(columns: &[&str], rows: &[&[RowValue<'_>]], last: bool) -> Vec<u8> {
        let mut out = Vec::new();
        encode_part(columns, rows, last, &mut out).unwrap();
        out.split_off(Header::SIZE)
    }

    #[test]
    fn rows_of_any_width_come_back() {
        for columns in [1, 2, 3, 15, 16, 17, 32, 33, 100] {
            let names: Vec<String> = (0..columns).map(|index| format!("c{index}")).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let row: Vec<_> = (0..columns)
                .map(|index| RowValue::Plain(ValueRef::Int(index)))
                .collect();
            let body = encode(&names, &[&row, &row], false);
            let mut part = RowsPart::decode(&body).unwrap();
            assert_eq!(part.columns().unwrap(), names);
            let mut rows = DecodedRows::default();
            assert_eq!(part.decode_rows(&mut rows), Ok(RowStep::PartEnd));
            for _ in 0..2 {
                assert!(rows.advance());
                let cells = rows.current().iter().copied();
                assert!(cells.eq((0..columns).map(Cell::Int)));
            }
            assert!(!rows.advance());
        }
    }

    #[test]
    fn a_time_without_text_is_null() {
        let body = encode(&["d"], &[&[RowValue::TimeText("")]], true);
        assert_eq!(step(&body), Ok((RowStep::Row, vec![Cell::Null])));
    }

    #[test]
    fn a_cursor_continues_without_its_part() {
        let values = [
            RowValue::Plain(ValueRef::Int(1)),
            RowValue::UnixTime(5),
            RowValue::Plain(ValueRef::Text("")),
        ];
        let body = encode(&["a", "b", "c"], &[&values[..]; 200], true);
        let mut cursor = RowsPart::decode(&body).unwrap().cursor();
        let mut rows = DecodedRows::default();
        let mut copy = cursor;
        assert_eq!(cursor.decode(&body, &mut rows), Ok(RowStep::Row));
        assert_eq!(cursor.row, AHEAD as u64 / 3);
        assert!(rows.advance());
        assert_eq!(rows.current()[1], Cell::UnixTime(5));
        assert_eq!(rows.current()[2], Cell::Text(Span { start: 56, len: 0 }));
        assert_eq!(copy.decode(&body.clone(), &mut rows), Ok(RowStep::Row));
        assert_eq!(cursor, copy);
        assert_eq!(cursor.decode(&body, &mut rows), Ok(RowStep::Done));
        let left = std::iter::from_fn(|| rows.advance().then_some(())).count();
        assert_eq!(left, 200 - AHEAD / 3);
        assert!(rows.current().len() == 3 && !rows.advance());
        rows.clear();
        assert!(rows.current().is_empty());
        assert_eq!((cursor.offset, cursor.row), (body.len(), 200));
    }

    #[test]
    fn errors_name_the_column_and_the_row() {
        let unknown = one_column(&[b"\x06\0\0\0\0\0\0\0", b"\0\0\0\0\0\0\0\0"]);
        assert_eq!(
            error(&unknown),
            "response ROWS: column 1 of row 1 at byte 24 has the unknown type 6"
        );
        // An end marker with one wrong byte is a row of the unknown type 14.
        let broken_end = one_column(&[b"\xee\xee\xee\xee\xee\xee\xee\0", b"\0\0\0\0\0\0\0\0"]);
        assert_eq!(
            error(&broken_end),
            "response ROWS: column 1 of row 1 at byte 24 has the unknown type 14"
        );
        let endless = one_column(&[b"\x03\0\0\0\0\0\0\0", b"endless!"]);
        assert_eq!(
            error(&endless),
            "response ROWS: column 1 of row 1 at byte 24 is not terminated"
        );
        let long = one_column(&[b"\x04\0\0\0\0\0\0\0", b"\x09\0\0\0\0\0\0\0"]);
        assert_eq!(
            error(&long),
            "response ROWS: column 1 of row 1 at byte 24 needs 9 bytes where 8 are left"
        );
        let huge = one_column(&[b"\x04\0\0\0\0\0\0\0", b"\xff\xff\xff\xff\xff\xff\xff\xff"]);
        assert!(error(&huge).contains("needs 18446744073709551615 bytes"));
    }

    #[test]
    fn a_cursor_from_elsewhere_is_an_error() {
        let mut cursor = RowCursor {
            offset: usize::MAX,
            columns: usize::MAX,
            row: u64::MAX,
        };
        let body = words(ROWS);
        let mut rows = DecodedRows::default();
        assert!(cursor.decode(&body, &mut rows).is_err());
        cursor.offset = 0;
        assert!(cursor.decode(&body, &mut rows).is_err());
        assert!(cursor.decode(&body[..9], &mut rows).is_err());
        assert!(rows.cells.is_empty() && !rows.advance());
    }
}
