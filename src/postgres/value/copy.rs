//! Encodes rows for COPY FROM, in the formats `text` and `binary` (PostgreSQL's manual, COPY, "File Formats"). A value is
//! converted as a parameter of its column's type is, and a column of texts also takes numbers. No I/O.

use std::io::Write;

use chrono::SubsecRound;
use postgres_types::Type;

use crate::error::{Error, Result};
use crate::pool::copying::RowEncoder;
use crate::postgres::message::CopyFormat;
use crate::postgres::server::Server;
use crate::postgres::value::array::parameter::{literal, split_texts};
use crate::postgres::value::array::{self, Name, element_of};
use crate::postgres::value::check::has_time_of_day;
use crate::postgres::value::encode::{
    BINARY, base, format_of, misuse, write_as_text, write_date, write_value,
};
use crate::value::ValueRef;
use crate::value::decimal::check_range;

const SERVER: Server = Server::Postgres;
/// The signature of the format `binary`, no flags, and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const TRAILER: [u8; 2] = (-1_i16).to_be_bytes();
const NULL: [u8; 4] = (-1_i32).to_be_bytes();

/// Reports whether rows of these types are sent in binary, which the server reads faster. An array may be given as a text
/// that only the server can parse.
pub(crate) fn prefers_binary(types: &[Type]) -> bool {
    (types.iter()).all(|kind| format_of(kind, SERVER) == BINARY && element_of(base(kind)).is_none())
}

pub(crate) struct Encoder {
    /// The types of the columns, without their domains.
    types: Vec<Type>,
    is_binary: bool,
    /// Whether a time without an offset is in UTC for the session.
    is_utc: bool,
    /// Why no row can be encoded.
    refusal: Option<String>,
    rows: u64,
    /// Whether the program has written data in the format itself.
    has_formatted: bool,
    scratch: Vec<u8>,
}

impl Encoder {
    pub(crate) fn new(
        types: Vec<Type>,
        format: CopyFormat,
        has_default_text: bool,
        is_utc: bool,
    ) -> Self {
        let only_text = types.iter().find(|kind| format_of(kind, SERVER) != BINARY);
        let refusal = match (format.is_binary, only_text) {
            _ if types.len() != format.columns => {
                Some("the table has generated columns; name the others in the statement".to_owned())
            }
            (true, Some(kind)) => Some(format!(
                "values of the type {} are only written as text; leave out FORMAT binary",
                Name(kind)
            )),
            (false, _) if !has_default_text => Some(
                "rows of values are written in the format text or binary, without options such as DELIMITER, NULL or \
                 HEADER; leave these out, or write preformatted data"
                    .to_owned(),
            ),
            _ => None,
        };
        Encoder {
            types: types.iter().map(|kind| base(kind).clone()).collect(),
            is_binary: format.is_binary,
            is_utc,
            refusal,
            rows: 0,
            has_formatted: false,
            scratch: Vec::new(),
        }
    }

    fn check_row(&self, len: usize) -> Result<()> {
        match &self.refusal {
            Some(refusal) => Err(misuse(refusal.clone())),
            None if self.is_binary && self.has_formatted => Err(mixed()),
            None if len != self.types.len() => Err(misuse(format!(
                "row {} has {len} values, but the COPY has {} columns",
                self.rows + 1,
                self.types.len()
            ))),
            None => Ok(()),
        }
    }
}

fn mixed() -> Error {
    misuse("a binary COPY accepts either rows of values or formatted data, not both".into())
}

impl RowEncoder for Encoder {
    fn row(&mut self, values: &[ValueRef<'_>], out: &mut Vec<u8>) -> Result<()> {
        self.check_row(values.len())?;
        self.rows += 1;
        if self.is_binary {
            if self.rows == 1 {
                out.extend_from_slice(HEADER);
            }
            // The server has counted the columns in 16 bits.
            out.extend_from_slice(&(values.len() as u16).to_be_bytes());
        }
        for (index, (value, kind)) in values.iter().zip(&self.types).enumerate() {
            if index > 0 && !self.is_binary {
                out.push(b'\t');
            }
            let number = as_text(*value, kind);
            let value = number.as_deref().map_or(value.untyped(), ValueRef::Text);
            let written = checked(value, kind).and_then(|value| match self.is_binary {
                true => write_binary(value, kind, self.is_utc, out),
                false => write_text(value, kind, &mut self.scratch, out),
            });
            written.map_err(|error| {
                error.context(format_args!("row {}, column {}", self.rows, index + 1))
            })?;
        }
        if !self.is_binary {
            out.push(b'\n');
        }
        Ok(())
    }

    fn formatted(&mut self) -> Result<()> {
        self.has_formatted = true;
        match self.is_binary && self.rows > 0 {
            true => Err(mixed()),
            false => Ok(()),
        }
    }

    fn end(&mut self, out: &mut Vec<u8>) {
        if self.is_binary && !self.has_formatted {
            if self.rows == 0 {
                out.extend_from_slice(HEADER);
            }
            out.extend_from_slice(&TRAILER);
        }
    }

    fn column_type(&self, index: usize) -> Option<u32> {
        self.types.get(index).map(Type::oid)
    }
}

/// Returns the text of a number for a column of texts. A float is spelled as in Python, whose exponents are PostgreSQL's.
#[inline]
fn as_text(value: ValueRef<'_>, kind: &Type) -> Option<String> {
    let is_text = || matches!(*kind, Type::TEXT | Type::VARCHAR | Type::BPCHAR);
    match value {
        ValueRef::Int(number) if is_text() => Some(number.to_string()),
        ValueRef::Float(number) if is_text() => {
            let text = format!("{number:?}").to_lowercase();
            let parts = text.split_once('e');
            let parts =
                parts.and_then(|(digits, power)| Some((digits, power.parse::<i32>().ok()?)));
            Some(parts.map_or_else(
                || text.clone(),
                |(digits, power)| format!("{digits}e{power:+03}"),
            ))
        }
        _ => None,
    }
}

/// Returns a value as it is encoded, unless its column would lose a part of it.
#[inline]
fn checked<'a>(value: ValueRef<'a>, kind: &Type) -> Result<ValueRef<'a>> {
    let is_date = || *element_of(kind).map_or(kind, base) == Type::DATE;
    match value {
        ValueRef::Timestamp(_) | ValueRef::Json(_) if is_date() && has_time_of_day(&value) => {
            Err(misuse(
                "the column is a date, which would lose the time of day; pass a date or midnight"
                    .into(),
            ))
        }
        ValueRef::Json(text) if element_of(kind).is_none() => {
            Ok(ValueRef::Json(split_texts(text).0))
        }
        ValueRef::Decimal(text) => check_range(text).map(|()| value),
        _ => Ok(value),
    }
}

#[inline]
fn write_binary(value: ValueRef<'_>, kind: &Type, is_utc: bool, out: &mut Vec<u8>) -> Result<()> {
    let value = match value {
        ValueRef::Text(text) => ValueRef::Text(as_server_reads(text, kind)),
        other => other,
    };
    if matches!(
        value,
        ValueRef::Text(_) | ValueRef::Blob(_) | ValueRef::Date(_) | ValueRef::Json(_)
    ) {
        check_binary(value, kind, is_utc)?;
    }
    let at = out.len();
    out.extend_from_slice(&NULL);
    if write_value(value, kind, SERVER, out)? {
        let len = i32::try_from(out.len() - at - NULL.len());
        let len = len.map_err(|_| misuse("the value is too long for a column".into()))?;
        out[at..at + NULL.len()].copy_from_slice(&len.to_be_bytes());
    }
    Ok(())
}

/// Returns a text without what the server's parser for the type passes over: white space around a number or a time, and
/// the missing end of a boolean (manual, "Boolean Type").
fn as_server_reads<'a>(text: &'a str, kind: &Type) -> &'a str {
    match *kind {
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => text.trim_ascii(),
        Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC => text.trim_ascii(),
        Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ => text.trim_ascii(),
        Type::BOOL => {
            let start = text.trim_ascii();
            let begins = |word: &&str| {
                let own = word.get(..start.len());
                start.len() > 1 && own.is_some_and(|own| own.eq_ignore_ascii_case(start))
            };
            ["true", "false", "yes", "off"]
                .into_iter()
                .find(begins)
                .unwrap_or(text)
        }
        _ => text,
    }
}

/// Refuses a value whose meaning only the server knows.
fn check_binary(value: ValueRef<'_>, kind: &Type, is_utc: bool) -> Result<()> {
    let is_local = |text: &str| {
        let clock = text.get("2000-01-01 ".len()..).unwrap_or_default();
        text.starts_with(|c: char| c.is_ascii_digit()) && !clock.contains(['+', '-', 'Z'])
    };
    let is_zoned = !is_utc && *element_of(kind).map_or(kind, base) == Type::TIMESTAMPTZ;
    let needs_zone = is_zoned
        && match value {
            ValueRef::Text(text) if element_of(kind).is_none() => is_local(text),
            ValueRef::Text(list) | ValueRef::Json(list) => list.split('"').any(is_local),
            _ => true,
        };
    if needs_zone {
        let text =
            "in the format binary, a value for a timestamptz needs an offset; pass a timestamp";
        return Err(misuse(text.into()));
    }
    if element_of(kind).is_some() && literal(value).is_some() {
        let text = "in the format binary, an array cannot be given as a string; pass a list";
        return Err(misuse(text.into()));
    }
    Ok(())
}

fn write_text(
    value: ValueRef<'_>,
    kind: &Type,
    scratch: &mut Vec<u8>,
    out: &mut Vec<u8>,
) -> Result<()> {
    // Writing to a vector never fails.
    match (value, kind) {
        (ValueRef::Null, _) => out.extend_from_slice(b"\\N"),
        (ValueRef::Int(number), &Type::INT4 | &Type::INT8) => drop(write!(out, "{number}")),
        (ValueRef::Float(number), &Type::FLOAT8) if number.is_finite() => {
            drop(write!(out, "{number:?}"))
        }
        // The server parses the text.
        (ValueRef::Text(text), _) if element_of(kind).is_none() => escape(text.as_bytes(), out),
        _ => {
            scratch.clear();
            convert(value, kind, scratch)?;
            escape(scratch, out);
        }
    }
    Ok(())
}

/// Writes the text of a value for a column of another type to `out`, which is empty.
fn convert(value: ValueRef<'_>, kind: &Type, out: &mut Vec<u8>) -> Result<()> {
    if let Some(element) = element_of(kind) {
        return array::parameter::encode(value, kind, element, false, SERVER, out);
    }
    // This refuses what a parameter refuses. It is the text already, except for the types below.
    write_value(
        value,
        if *kind == Type::JSONB {
            &Type::JSON
        } else {
            kind
        },
        SERVER,
        out,
    )?;
    let converted = match (kind, value) {
        (&Type::BYTEA, ValueRef::Blob(bytes)) => {
            const DIGITS: &[u8; 16] = b"0123456789abcdef";
            out.clear();
            out.extend_from_slice(b"\\x");
            out.extend(
                (bytes.iter())
                    .flat_map(|byte| [byte >> 4, byte & 15].map(|half| DIGITS[usize::from(half)])),
            );
            return Ok(());
        }
        (&Type::BOOL, _) => ValueRef::Bool(*out == [1]),
        (&Type::INT2 | &Type::INT4 | &Type::INT8 | &Type::OID, _) => {
            let is_negative = *kind != Type::OID && out.first().is_some_and(|byte| *byte >= 0x80);
            let sign = -i64::from(is_negative);
            ValueRef::Int(
                out.iter()
                    .fold(sign, |sum, byte| sum << 8 | i64::from(*byte)),
            )
        }
        // The scale of a parameter: 2.0 is stored as 2.
        (&Type::NUMERIC, ValueRef::Float(number)) if number.is_finite() => {
            *out = number.to_string().into_bytes();
            return Ok(());
        }
        // The server would round the digits of the double, not the double.
        (&Type::FLOAT4, ValueRef::Float(number)) => ValueRef::Float((number as f32).into()),
        (&Type::UUID, _) => uuid::Uuid::from_slice(out).map_or(value, ValueRef::Uuid),
        (&Type::DATE, ValueRef::Timestamp(time)) => ValueRef::Date(time.date_naive()),
        // The server would round anything smaller than a microsecond.
        (&Type::TIMESTAMP | &Type::TIMESTAMPTZ, ValueRef::Timestamp(time)) => {
            ValueRef::Timestamp(time.trunc_subsecs(6))
        }
        (
            &Type::FLOAT4
            | &Type::FLOAT8
            | &Type::NUMERIC
            | &Type::DATE
            | &Type::TIMESTAMP
            | &Type::TIMESTAMPTZ,
            _,
        ) => value,
        _ => return Ok(()),
    };
    out.clear();
    match converted {
        ValueRef::Date(date) => write_date(date, out),
        other => write_as_text(other, out),
    }
    Ok(())
}

/// Appends a text so that it ends neither its field, nor its row, nor the data.
fn escape(mut text: &[u8], out: &mut Vec<u8>) {
    while let Some(at) =
        (text.iter()).position(|byte| matches!(byte, b'\\' | b'\t' | b'\n' | b'\r'))
    {
        out.extend_from_slice(&text[..at]);
        out.extend_from_slice(match text[at] {
            b'\t' => b"\\t",
            b'\n' => b"\\n",
            b'\r' => b"\\r",
            _ => b"\\\\",
        });
        text = &text[at + 1..];
    }
    out.extend_from_slice(text);
}
