//! Decodes the text form of a column, as the server prints it, into a cell.
//!
//! Columns are requested in binary if this library knows that form. As text it receives the types that it does not
//! know, whose text is the value, and in a batch all columns of a statement that is sent before it was described.
//!
//! Source: PostgreSQL's manual, "Data Types" and "Array Input and Output Syntax"; times in the `DateStyle` ISO.

use std::ops::Range;

use chrono::{NaiveDate, NaiveTime};
use postgres_types::Type;
use uuid::Uuid;

use crate::error::{Error, ErrorKind, Result};
use crate::postgres::value::array;
use crate::postgres::value::decode::{Form, span, write, write_with};
use crate::postgres::value::numeric;
use crate::value::row::Cell;
use crate::value::time;

impl Form {
    /// Returns the form of a column of the type `kind` that is received as text.
    pub(crate) fn of_text(kind: &Type) -> Form {
        let of = |kind: &Type| (Form::of(kind).and_then(Form::shared)).unwrap_or(&Form::Text);
        match array::element_of(kind) {
            _ if matches!(*kind, Type::INT2_VECTOR | Type::OID_VECTOR) => {
                Form::AsText(&Form::Vector)
            }
            Some(element) => Form::ArrayAsText(of(element), array::delimiter(kind)),
            None => match of(kind) {
                Form::Text => Form::Text,
                Form::Numeric => Form::DecimalText,
                Form::Json | Form::Jsonb => Form::Json,
                form => Form::AsText(form),
            },
        }
    }
}

/// Reads the text at `place` in a row. A converted value is appended to `written`, after a copy of the row. A time
/// that is not printed in ISO format is returned as the server's text.
#[inline(never)]
pub(crate) fn read(
    form: &Form,
    place: Range<usize>,
    row: &[u8],
    written: &mut Vec<u8>,
) -> Result<Cell> {
    let bytes = row.get(place.clone()).unwrap_or_default();
    let text = std::str::from_utf8(bytes).unwrap_or_default();
    let cell = match form {
        Form::Void => Some(Cell::Null),
        Form::Bool => match text {
            "t" => Some(Cell::Bool(true)),
            "f" => Some(Cell::Bool(false)),
            _ => None,
        },
        Form::Int2 | Form::Int4 | Form::Int8 | Form::Oid => text.parse().ok().map(Cell::Int),
        Form::Float4 => {
            let narrow = text.parse::<f32>().ok();
            narrow.map(|narrow| Cell::Float(narrow.into()))
        }
        Form::Float8 => text.parse().ok().map(Cell::Float),
        Form::Numeric => {
            let mut number = Vec::new();
            match numeric::plain(text, &mut number) {
                Ok(()) => Some(Cell::Decimal(write(&number, row, written)?)),
                Err(_) => None,
            }
        }
        Form::Json | Form::Jsonb => Some(Cell::Json(span(place)?)),
        Form::Vector => Some(Cell::Json(write_with(row, written, |out| {
            out.push(b'[');
            out.extend(
                bytes
                    .iter()
                    .map(|byte| if *byte == b' ' { b',' } else { *byte }),
            );
            out.push(b']');
            Ok(())
        })?)),
        Form::Blob => match blob(bytes) {
            Some(blob) => Some(Cell::Blob(write(&blob, row, written)?)),
            None => None,
        },
        Form::Uuid => match Uuid::parse_str(text) {
            Ok(uuid) => Some(Cell::Uuid(write(uuid.as_bytes(), row, written)?)),
            Err(_) => None,
        },
        Form::Time => Some(Cell::Text(write_with(row, written, |out| {
            out.extend_from_slice(bytes);
            // The binary form gives this many digits.
            if let Some(point) = bytes.iter().position(|byte| *byte == b'.') {
                let digits = bytes.len() - point - 1;
                out.extend(std::iter::repeat_n(b'0', 6_usize.saturating_sub(digits)));
            }
            Ok(())
        })?)),
        Form::Date => Some(match date(text) {
            Some((date, "")) => Cell::Date(i32::try_from(time::unix_days(date)).unwrap_or(0)),
            _ => Cell::Text(span(place)?),
        }),
        Form::Timestamp | Form::LocalTimestamp => Some(match timestamp(text) {
            Some(micros) => Cell::Timestamp(micros),
            None => Cell::Text(span(place)?),
        }),
        _ => Some(Cell::Text(span(place)?)),
    };
    cell.ok_or_else(|| {
        Error::new(
            ErrorKind::Protocol,
            format!("the text of a value is not a valid {form:?}"),
        )
    })
}

/// Returns the bytes of a `bytea`: `\x` and hexadecimal digits, or, with `bytea_output` escape, the bytes themselves,
/// some written as a backslash and three octal digits.
pub(crate) fn blob(text: &[u8]) -> Option<Vec<u8>> {
    let digit = |byte: &u8, radix| char::from(*byte).to_digit(radix);
    let mut rest = text;
    let mut out = Vec::with_capacity(text.len() / 2);
    if let Some(digits) = text.strip_prefix(b"\\x") {
        let (pairs, odd) = digits.as_chunks();
        for [high, low] in pairs {
            out.push(u8::try_from(digit(high, 16)? * 16 + digit(low, 16)?).ok()?);
        }
        return odd.is_empty().then_some(out);
    }
    while let [first, after @ ..] = rest {
        rest = after;
        out.push(match (first, after) {
            (b'\\', [b'\\', after @ ..]) => {
                rest = after;
                b'\\'
            }
            (b'\\', [a, b, c, after @ ..]) => {
                rest = after;
                u8::try_from(digit(a, 8)? * 64 + digit(b, 8)? * 8 + digit(c, 8)?).ok()?
            }
            (b'\\', _) => return None,
            _ => *first,
        });
    }
    Some(out)
}

/// Parses a date. Returns it with the text after it, except the BC at the end of the text.
pub(crate) fn date(text: &str) -> Option<(NaiveDate, &str)> {
    let (text, is_before) = match text.strip_suffix(" BC") {
        Some(text) => (text, true),
        None => (text, false),
    };
    let (year, rest) = text.split_once('-')?;
    let (month, rest) = rest.split_once('-')?;
    let (day, rest) = rest.split_at_checked(2)?;
    let year: i32 = year.parse().ok()?;
    // There is no year 0.
    let year = if is_before { 1 - year } else { year };
    let date = NaiveDate::from_ymd_opt(year, month.parse().ok()?, day.parse().ok()?)?;
    Some((date, rest))
}

/// Returns the microseconds since 1970 of a text such as `2024-02-29 12:00:00.5+05:30`, in UTC if it has an offset.
pub(crate) fn timestamp(text: &str) -> Option<i64> {
    let (date, rest) = date(text)?;
    let clock = rest.strip_prefix(' ')?;
    let (clock, offset) = match clock.find(['+', '-']) {
        Some(at) => clock.split_at(at),
        None => (clock, ""),
    };
    let clock = NaiveTime::parse_from_str(clock, "%H:%M:%S%.f")
        .or_else(|_| NaiveTime::parse_from_str(clock, "%H:%M"))
        .ok()?;
    let mut seconds = 0;
    let mut unit = 3600;
    for part in offset.get(1..).unwrap_or_default().split(':') {
        if !part.is_empty() {
            seconds += part.parse::<i64>().ok()? * unit;
        }
        unit /= 60;
    }
    if offset.starts_with('-') {
        seconds = -seconds;
    }
    let micros = date.and_time(clock).and_utc().timestamp_micros();
    micros.checked_sub(seconds * 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_the_server_prints_them() {
        for (text, expected) in [
            ("1970-01-01 00:00:01", Some(1_000_000)),
            ("1970-01-01 00:00:00.5+00", Some(500_000)),
            ("1970-01-01 05:30:00+05:30", Some(0)),
            ("1969-12-31 23:15:30-00:44:30", Some(0)),
            ("0001-01-01 00:00:00 BC", Some(-62_167_219_200_000_000)),
            ("infinity", None),
            ("01.07.2024 12:00:00", None),
            ("Mon Jul 01 12:00:00 2024", None),
            ("", None),
        ] {
            assert_eq!(timestamp(text), expected, "{text}");
        }
    }

    #[test]
    fn both_texts_of_bytes_are_read() {
        for (text, expected) in [
            (&b"\\x00fF"[..], Some(&[0, 255][..])),
            (b"\\x", Some(b"")),
            (b"a\\\\b\\000\\377", Some(b"a\\b\0\xff")),
            (b"\\x0", None),
            (b"\\xzz", None),
            (b"\\9", None),
            (b"\\400", None),
        ] {
            assert_eq!(blob(text).as_deref(), expected, "{text:?}");
        }
    }
}
