//! Converts arrays to and from JSON: a column of arrays is returned as JSON arrays, and a [`parameter`] takes one.
//!
//! Source of the binary form: `src/backend/utils/adt/arrayfuncs.c` of PostgreSQL, array_send and array_recv. It
//! begins with the number of dimensions, whether there are NULLs, and the element type, of 32 bits each, followed by
//! the length and the lower bound of each dimension. Then come the elements, with the last dimension varying fastest,
//! each after its length, -1 for NULL. JSON has no lower bounds: they are ignored, and sent as 1.
//!
//! The reason for JSON is that Picodata up to 26.1 returns arrays as JSON: a program sees no difference, and values
//! stay flat, also in C and in bulk. A text that is not JSON is left to PostgreSQL. For Picodata, `literal` reads it.

mod literal;
pub(crate) mod parameter;

use std::fmt::{self, Display};
use std::iter::repeat_n;

use chrono::{Datelike, NaiveDate};
use postgres_types::{Kind, Type};
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::error::{Error, ErrorKind, Result};
use crate::postgres::value::decode::{EPOCH_MICROS, Form, read_element};
use crate::postgres::value::encode::{base, write_as_text};
use crate::value::ValueRef;
use crate::value::row::{Cell, Span};
use crate::value::time;

/// The most dimensions of an array (MAXDIM in PostgreSQL's `src/include/utils/array.h`).
const MAX_DIMENSIONS: usize = 6;

/// The type of an array's elements, and how they are decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Element {
    /// The OID of their type, which each array repeats.
    pub(crate) oid: u32,
    pub(crate) form: &'static Form,
}

/// Returns the type of the elements if `kind` is an array.
pub(crate) fn element_of(kind: &Type) -> Option<&Type> {
    match kind.kind() {
        Kind::Array(element) => Some(element),
        _ => None,
    }
}

/// Precedes the delimiter at the end of the name of an array's type. No name of the server contains it.
const BEFORE_DELIMITER: char = '\0';

/// Returns the name to give to an array's type whose elements have `delimiter` between them in text form (`typdelim`
/// in `pg_type`). [`Type`] has no other place for it. [`Name`] does not show the name of an array's type.
pub(crate) fn with_delimiter(name: String, delimiter: &str) -> String {
    match delimiter {
        "," => name,
        _ => format!("{name}{BEFORE_DELIMITER}{delimiter}"),
    }
}

/// Returns the byte between the elements in the text form of an array of the type `kind`.
pub(crate) fn delimiter(kind: &Type) -> u8 {
    match kind.name().split_once(BEFORE_DELIMITER) {
        Some((_, delimiter)) => delimiter.bytes().next().unwrap_or(b','),
        // The only such type that is built in.
        None if *kind == Type::BOX_ARRAY => b';',
        None => b',',
    }
}

/// Returns the OID of `kind` or, for an array of a domain over a built-in type, that of an array of this type.
pub(crate) fn base_oid(kind: &Type) -> u32 {
    /// OIDs from this one on are not built in (`FirstGenbkiObjectId` in PostgreSQL's `access/transam.h`).
    const BUILT_IN: u32 = 10_000;
    let domain = element_of(kind).filter(|element| matches!(element.kind(), Kind::Domain(_)));
    let found = domain.map(base).and_then(|element| {
        let mut all = (0..BUILT_IN).filter_map(Type::from_oid);
        let is_vector = |kind: &Type| matches!(*kind, Type::INT2_VECTOR | Type::OID_VECTOR);
        all.find(|array| element_of(array) == Some(element) && !is_vector(array))
    });
    found.map_or(kind.oid(), |array| array.oid())
}

/// The name of a type. The name of an array contains that of its elements, as in SQL.
pub(crate) struct Name<'a>(pub(crate) &'a Type);

impl Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match element_of(self.0) {
            Some(element) => write!(f, "{element}[]"),
            None => self.0.fmt(f),
        }
    }
}

/// Appends the JSON of an array in binary form. `out` may grow to `limit` bytes.
///
/// # Errors
///
/// [`ErrorKind::Protocol`] if the array is malformed, its elements are of another type than was
/// announced, or it is too large.
#[inline(never)]
pub(crate) fn write_json(
    element: Element,
    bytes: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<()> {
    let (sizes, oid, mut rest) = header(bytes).ok_or_else(malformed)?;
    if oid != element.oid {
        return Err(Error::new(
            ErrorKind::Protocol,
            format!(
                "an array has elements of type {oid} where {} was announced",
                element.oid
            ),
        ));
    }
    let count = sizes.first().copied().unwrap_or(0);
    if count == 0 {
        out.extend_from_slice(b"[]");
    }
    let mut scratch = Vec::new();
    for index in 0..count {
        if index > 0 {
            out.push(b',');
        }
        out.extend(repeat_n(b'[', bounds_at(&sizes, index)));
        let (len, after) = take(rest).ok_or_else(malformed)?;
        rest = after;
        match i32::from_be_bytes(len) {
            -1 => out.extend_from_slice(b"null"),
            len => {
                let len = usize::try_from(len).map_err(|_| malformed())?;
                let (value, after) = rest.split_at_checked(len).ok_or_else(malformed)?;
                rest = after;
                if value.len() > limit {
                    return Err(too_large());
                }
                write_element(*element.form, value, &mut scratch, out)?;
            }
        }
        out.extend(repeat_n(b']', bounds_at(&sizes, index + 1)));
        if out.len() > limit {
            return Err(too_large());
        }
    }
    if rest.is_empty() {
        Ok(())
    } else {
        Err(malformed())
    }
}

/// Reads the header of an array. Returns the number of elements at each level of nesting, as `sizes` does, the OID of
/// their type, and the rest of the bytes. Returns `None` if the header is malformed, or fewer bytes are left than
/// that many elements take.
fn header(bytes: &[u8]) -> Option<(Vec<usize>, u32, &[u8])> {
    let (dimensions, rest) = take(bytes)?;
    let (has_null, rest) = take(rest)?;
    let (oid, mut rest) = take(rest)?;
    let dimensions = usize::try_from(u32::from_be_bytes(dimensions)).ok()?;
    if dimensions > MAX_DIMENSIONS || u32::from_be_bytes(has_null) > 1 {
        return None;
    }
    let mut lens = Vec::with_capacity(dimensions);
    for _ in 0..dimensions {
        let (len, after) = take(rest)?;
        let (_, after) = take(after)?;
        lens.push(usize::try_from(i32::from_be_bytes(len)).ok()?);
        rest = after;
    }
    let sizes = sizes(&lens)?;
    let least = sizes.first().unwrap_or(&0).checked_mul(LEN)?;
    (least <= rest.len()).then_some((sizes, u32::from_be_bytes(oid), rest))
}

/// Returns the elements of an array in the binary form, up to the first malformed one. NULL is an empty one.
#[cfg(feature = "postgres")]
pub(crate) fn elements(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = header(bytes).map_or(&[][..], |(_, _, rest)| rest);
    std::iter::from_fn(move || {
        let (len, after) = take(rest)?;
        let element;
        (element, rest) =
            after.split_at_checked(usize::try_from(i32::from_be_bytes(len)).unwrap_or(0))?;
        Some(element)
    })
}

/// Returns the number of elements in an array at each level of nesting, the outermost first, given the length of each
/// dimension. The list is empty if the array is. Returns `None` if there are too many elements.
fn sizes(lens: &[usize]) -> Option<Vec<usize>> {
    let mut sizes = lens.to_vec();
    let mut size = 1_usize;
    for place in sizes.iter_mut().rev() {
        size = size.checked_mul(*place)?;
        *place = size;
    }
    if size == 0 {
        sizes.clear();
    }
    Some(sizes)
}

/// Returns the number of brackets before the element at `index`: one for each dimension that
/// begins or has ended there.
fn bounds_at(sizes: &[usize], index: usize) -> usize {
    match sizes {
        // Most arrays have one dimension, and need no division.
        [size] => usize::from(index == 0 || index == *size),
        _ => (sizes.iter().filter(|size| index.is_multiple_of(**size))).count(),
    }
}

/// The size of a length, in bytes.
const LEN: usize = size_of::<i32>();

fn take(bytes: &[u8]) -> Option<([u8; LEN], &[u8])> {
    let (taken, rest) = bytes.split_first_chunk()?;
    Some((*taken, rest))
}

#[cold]
fn malformed() -> Error {
    Error::new(ErrorKind::Protocol, "an array is malformed")
}

#[cold]
fn too_large() -> Error {
    Error::new(ErrorKind::Protocol, "an array is too large")
}

fn write_element(form: Form, bytes: &[u8], scratch: &mut Vec<u8>, out: &mut Vec<u8>) -> Result<()> {
    scratch.clear();
    let cell = read_element(form, bytes, scratch)?;
    let data = if scratch.is_empty() { bytes } else { scratch };
    let part = |span: Span| {
        let start = span.start as usize;
        data.get(start..start + span.len as usize)
            .unwrap_or_default()
    };
    match cell {
        Cell::Null => out.extend_from_slice(b"null"),
        Cell::Bool(value) => write_as_text(ValueRef::Bool(value), out),
        Cell::Int(value) => write_as_text(ValueRef::Int(value), out),
        Cell::Float(value) if value.is_finite() => write_as_text(ValueRef::Float(value), out),
        Cell::Float(value) => write_string(&text_of(ValueRef::Float(value)), out),
        Cell::Json(span) => out.extend_from_slice(part(span)),
        Cell::Decimal(span) => write_number(part(span), out),
        Cell::Text(span) | Cell::TimeText(span) => write_string(part(span), out),
        Cell::Blob(span) => write_string(&text_of(ValueRef::Blob(part(span))), out),
        Cell::Uuid(span) => {
            let uuid = Uuid::from_slice(part(span)).map_err(|_| malformed())?;
            write_string(&text_of(ValueRef::Uuid(uuid)), out);
        }
        Cell::Timestamp(micros) | Cell::UnixTime(micros) => {
            // The binary form has a greater range than the cell.
            let micros = match form {
                Form::AsText(_) => micros.into(),
                _ => {
                    let micros = bytes.try_into().map(i64::from_be_bytes);
                    i128::from(micros.map_err(|_| malformed())?) + i128::from(EPOCH_MICROS)
                }
            };
            let mut text = timestamp(micros);
            if matches!(
                form,
                Form::LocalTimestamp | Form::AsText(&Form::LocalTimestamp)
            ) {
                text.truncate(text.len().saturating_sub(UTC.len()));
            }
            write_string(&text, out);
        }
        Cell::Date(days) => write_string(&date(days), out),
    }
    Ok(())
}

fn text_of(value: ValueRef<'_>) -> Vec<u8> {
    let mut text = Vec::new();
    write_as_text(value, &mut text);
    text
}

/// Appends a decimal number. JSON has no infinity and no NaN, so these are written as strings.
fn write_number(text: &[u8], out: &mut Vec<u8>) {
    if text.last().is_some_and(u8::is_ascii_digit) {
        out.extend_from_slice(text);
    } else {
        write_string(text, out);
    }
}

/// Appends a text as a JSON string. If the text is not UTF-8, neither is the JSON, which is reported when it is
/// read, as for a plain text.
fn write_string(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', *byte]),
            0x08 => out.extend_from_slice(b"\\b"),
            0x0c => out.extend_from_slice(b"\\f"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\t' => out.extend_from_slice(b"\\t"),
            b'\r' => out.extend_from_slice(b"\\r"),
            0..0x20 => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            _ => out.push(*byte),
        }
    }
    out.push(b'"');
}

/// The period after which the calendar repeats, in days and in years.
const CYCLE_DAYS: i32 = 146_097;
const CYCLE_YEARS: i128 = 400;
const DAY_MICROS: i128 = 86_400_000_000;

/// The offset at the end of a [`timestamp`].
const UTC: &str = "+00:00";

/// Returns the text of a timestamp in microseconds since 1970, even if a timestamp value cannot hold its year.
fn timestamp(micros: i128) -> Vec<u8> {
    let time = |micros: i128| time::from_unix_micros(i64::try_from(micros).ok()?);
    if let Some(time) = time(micros) {
        return text_of(ValueRef::Timestamp(time));
    }
    let cycle = i128::from(CYCLE_DAYS) * DAY_MICROS;
    let like = time(micros.rem_euclid(cycle)).unwrap_or_default();
    let text = text_of(ValueRef::Timestamp(like));
    in_year(like.date_naive(), micros.div_euclid(cycle), &text)
}

/// Returns the text of a date in days since 1970, even if a date value cannot hold its year.
fn date(days: i32) -> Vec<u8> {
    if let Some(date) = time::from_unix_days(days) {
        return text_of(ValueRef::Date(date));
    }
    let like = time::from_unix_days(days.rem_euclid(CYCLE_DAYS)).unwrap_or_default();
    let text = text_of(ValueRef::Date(like));
    in_year(like, days.div_euclid(CYCLE_DAYS).into(), &text)
}

/// Returns a text that begins with the four-digit year of `like`, with the year moved by a
/// number of calendar periods.
fn in_year(like: NaiveDate, cycles: i128, text: &[u8]) -> Vec<u8> {
    let year = i128::from(like.year()) + cycles * CYCLE_YEARS;
    let mut later = format!("{year:+}").into_bytes();
    later.extend_from_slice(text.get(4..).unwrap_or_default());
    later
}

/// Appends the JSON of an array in text form, such as `{1.5,NULL}`.
///
/// # Errors
///
/// Those of [`write_json`].
#[inline(never)]
pub(crate) fn write_json_of_text(
    form: &'static Form,
    delimiter: u8,
    text: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<()> {
    let start = out.len();
    let mut rest = match text.first() {
        Some(b'[') => {
            let equals = text.iter().position(|byte| *byte == b'=');
            equals.and_then(|at| text.get(at + 1..)).unwrap_or_default()
        }
        _ => text,
    };
    if rest.first() != Some(&b'{') {
        return Err(malformed());
    }
    let (mut item, mut scratch) = (Vec::new(), Vec::new());
    while let Some((byte, after)) = rest.split_first() {
        match byte {
            b'{' => out.push(b'['),
            b'}' => out.push(b']'),
            _ if *byte == delimiter => out.push(b','),
            b'"' => {
                item.clear();
                rest = unquote(after, &mut item).ok_or_else(malformed)?;
                write_element(Form::AsText(form), &item, &mut scratch, out)?;
                continue;
            }
            _ => {
                let is_end = |byte: &u8| *byte == delimiter || *byte == b'}';
                let len = rest.iter().position(is_end).unwrap_or(rest.len());
                let (item, after) = rest.split_at(len);
                match item {
                    b"NULL" => out.extend_from_slice(b"null"),
                    item => write_element(Form::AsText(form), item, &mut scratch, out)?,
                }
                rest = after;
                continue;
            }
        }
        rest = after;
        if out.len() > limit {
            return Err(too_large());
        }
    }
    // Checks that commas and brackets are where JSON has them. A text that is not UTF-8 is reported when it is read.
    let json = out.get(start..).unwrap_or_default();
    match serde_json::from_slice::<&RawValue>(json) {
        Err(error) if std::str::from_utf8(json).is_ok() => Err(malformed().with_source(error)),
        _ => Ok(()),
    }
}

/// Reads an element up to its closing quote. Returns what follows that.
fn unquote<'t>(mut rest: &'t [u8], item: &mut Vec<u8>) -> Option<&'t [u8]> {
    loop {
        let (byte, after) = rest.split_first()?;
        rest = after;
        match byte {
            b'"' => return Some(rest),
            b'\\' => {
                let (escaped, after) = rest.split_first()?;
                item.push(*escaped);
                rest = after;
            }
            _ => item.push(*byte),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(kind: &Type) -> Element {
        let form = Form::of(kind).and_then(Form::shared).unwrap();
        Element {
            oid: kind.oid(),
            form,
        }
    }

    fn read(kind: &Type, bytes: &[u8]) -> Result<String> {
        let mut out = b"before".to_vec();
        write_json(element(kind), bytes, 1 << 20, &mut out)?;
        let text = String::from_utf8(out).unwrap();
        Ok(text.strip_prefix("before").unwrap().to_owned())
    }

    fn words(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_be_bytes()).collect()
    }

    const NULL: u32 = u32::MAX;

    /// The bytes that PostgreSQL 15 sent for `SELECT '{{1,NULL},{3,4}}'::int4[]`.
    const TWO_BY_TWO: [u32; 14] = [2, 1, 23, 2, 1, 2, 1, 4, 1, NULL, 4, 3, 4, 4];

    #[test]
    fn recorded_bytes_of_the_server_are_decoded() {
        let int4 = &Type::INT4;
        assert_eq!(read(int4, &words(&TWO_BY_TWO)).unwrap(), "[[1,null],[3,4]]");
        assert_eq!(read(int4, &words(&[0, 0, 23])).unwrap(), "[]");
        // Picodata's form of an empty array.
        assert_eq!(read(int4, &words(&[1, 0, 23, 0, 1])).unwrap(), "[]");
        assert_eq!(read(int4, &words(&[2, 0, 23, 3, 1, 0, 1])).unwrap(), "[]");
    }

    #[test]
    fn malformed_bytes_are_refused() {
        let good = words(&TWO_BY_TWO);
        let mut faulty: Vec<Vec<u8>> = (0..good.len()).map(|cut| good[..cut].to_vec()).collect();
        faulty.push([good.as_slice(), b"!"].concat());
        for (at, word) in [
            // Too many dimensions, an invalid flag, another type.
            (0, 7),
            (0, u32::MAX),
            (1, 2),
            (2, 25),
            // Lengths that are negative, larger than what follows, or zero, and a product that overflows.
            (3, NULL),
            (3, 3),
            (3, i32::MAX as u32),
            (3, 0),
            (5, 1),
            // An element whose length does not fit its type, exceeds the message, or is negative.
            (7, 3),
            (7, 5),
            (7, i32::MAX as u32),
            (7, -2_i32 as u32),
        ] {
            let mut words_ = TWO_BY_TWO;
            words_[at] = word;
            faulty.push(words(&words_));
        }
        let huge = i32::MAX as u32;
        faulty.push(words(&[
            6, 0, 23, huge, 1, huge, 1, huge, 1, huge, 1, huge, 1, huge, 1,
        ]));
        faulty.push(words(&[1, 0, 23, huge, 1]));
        // Empty arrays that are followed by more bytes.
        faulty.push(words(&[0, 0, 23, NULL]));
        faulty.push(words(&[1, 0, 23, 0, 1, NULL]));
        for bytes in faulty {
            let error = read(&Type::INT4, &bytes).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Protocol, "{bytes:?}");
        }
        let error = read(&Type::INT8, &good).unwrap_err();
        assert_eq!(
            error.message(),
            "an array has elements of type 23 where 20 was announced"
        );
    }

    /// A few bytes can stand for many digits.
    #[test]
    fn the_limit_of_written_bytes_holds() {
        let mut bytes = words(&[1, 0, 1700, 100, 1]);
        for _ in 0..100 {
            // 10 to the power of 131,068, with 16,383 decimal places.
            bytes.extend(words(&[10, 0x0001_7fff, 0x0000_3fff]));
            bytes.extend([0, 1]);
        }
        let error = read(&Type::NUMERIC, &bytes).unwrap_err();
        assert_eq!(error.message(), "an array is too large");
        let mut text = "{".to_owned() + &"1e131071,".repeat(100);
        text.replace_range(text.len() - 1.., "}");
        let error = write_json_of_text(
            &Form::Numeric,
            b',',
            text.as_bytes(),
            1 << 20,
            &mut Vec::new(),
        );
        assert_eq!(error.unwrap_err().message(), "an array is too large");
    }

    #[test]
    fn invalid_utf_8_is_kept() {
        let mut bytes = words(&[1, 0, 25, 1, 1, 2]);
        bytes.extend(b"a\xff");
        let mut out = Vec::new();
        write_json(element(&Type::TEXT), &bytes, 100, &mut out).unwrap();
        assert_eq!(out, b"[\"a\xff\"]");
        // Bytes are written as digits, so the fault could not be noticed later.
        let cut = write_json_of_text(&Form::Blob, b',', b"{\x8d", 100, &mut Vec::new());
        assert_eq!(cut.unwrap_err().kind(), ErrorKind::Protocol);
    }

    #[test]
    fn decimal_numbers_as_text() {
        let read = |text: &str| {
            let mut out = b"before".to_vec();
            write_json_of_text(&Form::Numeric, b',', text.as_bytes(), 1 << 20, &mut out)?;
            let text = String::from_utf8(out).unwrap();
            Ok(text.strip_prefix("before").unwrap().to_owned())
        };
        for (text, expected) in [
            ("{}", "[]"),
            ("{1.50,NULL,-2}", "[1.50,null,-2]"),
            (r#"{"1.5","1E+3"}"#, "[1.5,1000]"),
            ("{{1},{2}}", "[[1],[2]]"),
            ("{NaN}", r#"["NaN"]"#),
            ("[0:1]={1,2}", "[1,2]"),
        ] {
            let found: Result<String> = read(text);
            assert_eq!(found.unwrap(), expected, "{text}");
        }
        for text in [
            "",
            "{",
            "}",
            "{1",
            "1}",
            "{1,}",
            "{,1}",
            "{1}{2}",
            "{1}2",
            "{{1}2}",
            "{1 2}",
            "{x}",
            "{null}",
            "{\"1}",
            "{\"1,2\"}",
            "1",
        ] {
            let error = read(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Protocol, "{text}");
        }
    }

    #[test]
    fn bytes_at_random_never_panic() {
        let mut random = fastrand::Rng::with_seed(7);
        let good = words(&TWO_BY_TWO);
        for _ in 0..20_000 {
            let mut bytes = good.clone();
            for _ in 0..random.usize(1..4) {
                let at = random.usize(0..bytes.len());
                bytes[at] = random.u8(..);
            }
            if let Ok(text) = read(&Type::INT4, &bytes) {
                assert!(
                    serde_json::from_str::<serde_json::Value>(&text).is_ok(),
                    "{text}"
                );
            }
        }
    }
}
