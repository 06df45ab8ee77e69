//! Encodes values in the form that the server's parameters take.
//!
//! A parameter whose type the server has named is sent in binary, except a text, which PostgreSQL parses like a
//! literal. For Picodata, a text is parsed here if its type has a form of its own, so that an error names the
//! parameter before anything is sent; a time stays a text (`time_text`). If this library does not know the type, or the server has left it open,
//! every value is sent as text.

use std::borrow::Cow;
use std::fmt;
use std::io::Write;

#[cfg(feature = "postgres")]
use bytes::BytesMut;
use chrono::{
    DateTime, Datelike, FixedOffset, NaiveDate, NaiveTime, SecondsFormat, SubsecRound, TimeZone,
    Utc,
};
#[cfg(feature = "postgres")]
use postgres_types::{Format, IsNull, ToSql};
use postgres_types::{Kind, Type};
use uuid::Uuid;

use crate::error::{Error, ErrorKind, Result};
use crate::postgres::server::Server;
use crate::postgres::value::array;
use crate::postgres::value::array::parameter::{has_own_strings, has_texts, literal, split_texts};
use crate::postgres::value::decode::{EPOCH_DAYS, EPOCH_MICROS};
use crate::postgres::value::numeric;
use crate::postgres::value::numeric::NumericError;
use crate::postgres::value::{text, time_text};
use crate::value::ValueRef;
use crate::value::decimal::{Decimal, check_range, exact_integer};
use crate::value::time;

/// Appends the value of parameter `number`, counted from 1, in the form that its type `kind` takes. Returns false for
/// NULL.
pub(crate) fn encode(
    number: usize,
    value: ValueRef<'_>,
    kind: &Type,
    server: Server,
    out: &mut Vec<u8>,
) -> Result<bool> {
    let kind = base(kind);
    let value = match value {
        ValueRef::Json(text) if array::element_of(kind).is_none() => {
            ValueRef::Json(split_texts(text).0)
        }
        ValueRef::Decimal(text) => {
            check_range(text).map_err(|error| error.context(format_args!("parameter {number}")))?;
            value
        }
        _ => value,
    };
    let written = match (value, array::element_of(kind)) {
        (ValueRef::Text(text), None)
            if server == Server::Picodata && *kind == Type::TIMESTAMPTZ =>
        {
            write_time_text(text, out).map(|()| true)
        }
        // The server parses the text.
        (ValueRef::Text(text), None) if is_text_for(value, kind, server) => {
            out.extend_from_slice(text.as_bytes());
            Ok(true)
        }
        (ValueRef::Date(date), None) if is_text_for(value, kind, server) => {
            write_date(date, out);
            Ok(true)
        }
        (value, Some(element)) if is_text_for(value, kind, server) => {
            array::parameter::encode(value, kind, element, false, server, out).map(|()| true)
        }
        (value, _) => write_value(value, kind, server, out),
    };
    written.map_err(|error| error.context(format_args!("parameter {number}")))
}

/// Returns an error if the server would take a double for another number.
///
/// Picodata takes a double without a fraction for a 64-bit integer, even if it is too large for one, or so close to 0
/// that its fraction is ignored (`From<f64>` in sql-planner's `ir/value.rs`, 25.5 to 26.3): 1e300 was stored as
/// 9223372036854775807, and 1e-20 as 0.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`]. The message names the parameter and what to write instead.
pub(crate) fn check_doubles<'t>(
    server: Server,
    types: impl Iterator<Item = &'t Type>,
    values: &[ValueRef<'_>],
) -> Result<()> {
    if server != Server::Picodata {
        return Ok(());
    }
    for (index, (value, kind)) in values.iter().zip(types).enumerate() {
        check_double(*value, base(kind), server)
            .map_err(|error| error.context(format_args!("parameter {}", index + 1)))?;
    }
    Ok(())
}

/// Like [`check_doubles`], for one value of the type `kind`.
pub(crate) fn check_double(value: ValueRef<'_>, kind: &Type, server: Server) -> Result<()> {
    let double = match (value, kind) {
        _ if server != Server::Picodata => return Ok(()),
        // As a decimal number, it loses nothing.
        (ValueRef::Float(_), &Type::NUMERIC) => return Ok(()),
        (ValueRef::Float(double), _) => double,
        (ValueRef::Text(text) | ValueRef::Decimal(text), &Type::FLOAT8) => {
            text.parse().unwrap_or_default()
        }
        _ => return Ok(()),
    };
    if !is_changed(double) {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Unsupported,
        format!(
            "picodata would take {double:e} for {}; to compare with it, pass it as a string to `?::text::double`, and to store \
             it, use a column of the type DECIMAL or TEXT",
            double as i64
        ),
    ))
}

/// Reports whether Picodata takes a double for another number; see [`check_doubles`].
fn is_changed(double: f64) -> bool {
    double.is_normal() && double.fract().abs() < f64::EPSILON && double as i64 as f64 != double
}

/// Reports whether a text is such a double.
pub(crate) fn is_changed_text(text: &str) -> bool {
    text.trim().parse().is_ok_and(is_changed)
}

// The format codes of values (PostgreSQL's manual, "Message Formats").
pub(crate) const TEXT: i16 = 0;
pub(crate) const BINARY: i16 = 1;

/// Returns the format code in which values of a type are sent; for exceptions, see [`array::parameter::literal`].
pub(crate) fn format_of(kind: &Type, server: Server) -> i16 {
    let inner = base(kind);
    let has_binary_form = match array::element_of(inner) {
        // In their binary form, the first subscript must be 0.
        _ if matches!(*inner, Type::INT2_VECTOR | Type::OID_VECTOR) => false,
        element => has_binary_form(base(element.unwrap_or(inner))),
    };
    match has_binary_form && !is_decimal_text(kind, server) {
        true => BINARY,
        false => TEXT,
    }
}

/// Reports whether a parameter of the type takes some values as text and the others in binary; see [`is_text_for`].
pub(crate) fn may_take_text(kind: &Type, server: Server) -> bool {
    let kind = base(kind);
    let is_array = array::element_of(kind).is_some();
    format_of(kind, server) == BINARY && (is_array || parses_texts(kind, server))
}

/// Reports whether a value is sent as text to a parameter of the type. PostgreSQL receives texts in this
/// way, and arrays that contain texts, so that it parses them like a literal; and a date for a point in time, which
/// begins the day in the time zone of the session. Picodata receives only the strings of times as text.
#[inline]
pub(crate) fn is_text_for(value: ValueRef<'_>, kind: &Type, server: Server) -> bool {
    if !matches!(
        value,
        ValueRef::Text(_) | ValueRef::Json(_) | ValueRef::Blob(_) | ValueRef::Date(_)
    ) {
        return false;
    }
    let kind = base(kind);
    match array::element_of(kind) {
        None => match value {
            ValueRef::Text(_) => parses_texts(kind, server),
            ValueRef::Date(_) => server == Server::Postgres && *kind == Type::TIMESTAMPTZ,
            _ => false,
        },
        Some(element) => {
            let parses = parses_texts(base(element), server);
            match server {
                Server::Postgres => literal(value).is_some() || parses && has_texts(value),
                Server::Picodata => parses && has_own_strings(value),
            }
        }
    }
}

/// Reports whether the server is the one to parse a text for a type.
fn parses_texts(kind: &Type, server: Server) -> bool {
    match server {
        Server::Postgres => !is_textual(kind),
        Server::Picodata => *kind == Type::TIMESTAMPTZ,
    }
}

/// Appends a time that is given as a string, as Picodata reads it.
pub(crate) fn write_time_text(text: &str, out: &mut Vec<u8>) -> Result<()> {
    time_text::write(text, out).ok_or_else(|| invalid_text(&Type::TIMESTAMPTZ))
}

/// Reports whether the binary form of a type is its text.
fn is_textual(kind: &Type) -> bool {
    matches!(
        *kind,
        Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::JSON | Type::JSONB
    )
}

/// Reports whether numbers of the type, or of an array of it, are sent and received as text. In the binary form,
/// Picodata reads and writes only 28 of its 38 digits (rust_decimal in its `pgproto/value.rs`, 25.5 to 26.3): it
/// silently lost the others of a parameter, and returned an error for a row that had them.
pub(crate) fn is_decimal_text(kind: &Type, server: Server) -> bool {
    let kind = base(kind);
    server == Server::Picodata && *base(array::element_of(kind).unwrap_or(kind)) == Type::NUMERIC
}

/// Returns the type beneath a domain.
pub(crate) fn base(kind: &Type) -> &Type {
    match kind.kind() {
        Kind::Domain(inner) => base(inner),
        _ => kind,
    }
}

fn has_binary_form(kind: &Type) -> bool {
    matches!(
        *kind,
        Type::BOOL
            | Type::INT2
            | Type::INT4
            | Type::INT8
            | Type::OID
            | Type::FLOAT4
            | Type::FLOAT8
            | Type::NUMERIC
            | Type::TEXT
            | Type::VARCHAR
            | Type::BPCHAR
            | Type::NAME
            | Type::BYTEA
            | Type::TIMESTAMP
            | Type::TIMESTAMPTZ
            | Type::DATE
            | Type::UUID
            | Type::JSON
            | Type::JSONB
    )
}

pub(crate) fn write_value(
    value: ValueRef<'_>,
    kind: &Type,
    server: Server,
    out: &mut Vec<u8>,
) -> Result<bool> {
    if value.is_null() {
        return Ok(false);
    }
    let value = match (value, kind) {
        (ValueRef::Decimal(text), &Type::INT2 | &Type::INT4 | &Type::INT8) => {
            exact_integer(text).map_or(value, ValueRef::Int)
        }
        _ => value,
    };
    match *kind {
        Type::BOOL => out.push(u8::from(to_bool(value, kind)?)),
        Type::INT2 => out.extend_from_slice(&to_int::<i16>(value, kind)?.to_be_bytes()),
        Type::INT4 => out.extend_from_slice(&to_int::<i32>(value, kind)?.to_be_bytes()),
        Type::INT8 => out.extend_from_slice(&to_int::<i64>(value, kind)?.to_be_bytes()),
        Type::OID => out.extend_from_slice(&to_int::<u32>(value, kind)?.to_be_bytes()),
        Type::FLOAT4 => out.extend_from_slice(&to_float4(value, kind)?.to_be_bytes()),
        Type::FLOAT8 => out.extend_from_slice(&to_float(value, kind)?.to_be_bytes()),
        Type::NUMERIC => write_numeric(value, kind, server, out)?,
        Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME => write_text(value, kind, out)?,
        Type::BYTEA => match value {
            ValueRef::Blob(bytes) => out.extend_from_slice(bytes),
            ValueRef::Text(text) => {
                let bytes = text::blob(text.as_bytes()).ok_or_else(|| invalid_text(kind))?;
                out.extend_from_slice(&bytes);
            }
            other => return mismatch(other, kind),
        },
        Type::TIME | Type::TIMETZ => match value {
            // This is the local time. The server would round anything smaller than a microsecond.
            ValueRef::Timestamp(time) => {
                let format = match *kind {
                    Type::TIME => "%H:%M:%S%.6f",
                    _ => "%H:%M:%S%.6f%::z",
                };
                out.extend_from_slice(time.format(format).to_string().as_bytes());
            }
            other => write_as_text(other, out),
        },
        Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            out.extend_from_slice(&to_micros(value, kind)?.to_be_bytes())
        }
        Type::DATE => out.extend_from_slice(&to_days(value, kind)?.to_be_bytes()),
        Type::UUID => out.extend_from_slice(to_uuid(value, kind)?.as_bytes()),
        Type::JSON => out.extend_from_slice(to_json(value, kind)?.as_bytes()),
        Type::JSONB => {
            // The version of the binary form; there is only this one.
            out.push(1);
            out.extend_from_slice(to_json(value, kind)?.as_bytes());
        }
        _ => match array::element_of(kind) {
            Some(element) => {
                let is_binary = format_of(kind, server) == BINARY;
                array::parameter::encode(value, kind, element, is_binary, server, out)?;
            }
            None => match value {
                // The server accepts text for all other types.
                ValueRef::Blob(bytes) if *kind != Type::UNKNOWN => {
                    out.extend_from_slice(utf8(bytes, kind)?.as_bytes());
                }
                // PostgreSQL would round anything smaller than a microsecond.
                ValueRef::Timestamp(time) => {
                    write_as_text(ValueRef::Timestamp(time.trunc_subsecs(6)), out);
                }
                other => write_as_text(other, out),
            },
        },
    }
    Ok(true)
}

pub(crate) fn mismatch<T>(value: ValueRef<'_>, kind: &Type) -> Result<T> {
    Err(misuse(format!(
        "the statement expects {}, but a value of type {} was given",
        array::Name(kind),
        value.type_name()
    )))
}

pub(crate) fn misuse(message: String) -> Error {
    Error::new(ErrorKind::Misuse, message)
}

/// Returns the error for a text that is not a value of the type. The text is not repeated, since it may be secret.
fn invalid_text(kind: &Type) -> Error {
    misuse(format!("the text is not a valid {}", kind.name()))
}

pub(crate) fn out_of_range(value: impl fmt::Display, kind: &Type) -> Error {
    misuse(format!("{value} is out of the range of {}", kind.name()))
}

fn to_bool(value: ValueRef<'_>, kind: &Type) -> Result<bool> {
    match value {
        ValueRef::Bool(value) => Ok(value),
        ValueRef::Int(0) => Ok(false),
        ValueRef::Int(1) => Ok(true),
        ValueRef::Int(other) => Err(out_of_range(other, kind)),
        ValueRef::Text(text) => match text.trim().to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "y" | "on" | "1" => Ok(true),
            "false" | "f" | "no" | "n" | "off" | "0" => Ok(false),
            _ => Err(invalid_text(kind)),
        },
        other => mismatch(other, kind),
    }
}

fn to_int<T: TryFrom<i64>>(value: ValueRef<'_>, kind: &Type) -> Result<T> {
    let wide = match value {
        ValueRef::Int(value) => value,
        // Every whole number in this range is a 64-bit integer.
        ValueRef::Float(value) if value.fract() == 0.0 && value.abs() < TWO_TO_THE_63 => {
            value as i64
        }
        ValueRef::Text(text) | ValueRef::Decimal(text) => {
            text.parse().map_err(|_| invalid_text(kind))?
        }
        other => return mismatch(other, kind),
    };
    T::try_from(wide).map_err(|_| out_of_range(wide, kind))
}

const TWO_TO_THE_63: f64 = 9_223_372_036_854_775_808.0;

/// The largest integer up to which a 64-bit float holds every integer exactly.
const EXACT_IN_F64: u64 = 1 << 53;

fn to_float(value: ValueRef<'_>, kind: &Type) -> Result<f64> {
    match value {
        ValueRef::Float(value) => Ok(value),
        ValueRef::Int(value) if value.unsigned_abs() <= EXACT_IN_F64 => Ok(value as f64),
        ValueRef::Int(value) => Err(misuse(format!(
            "{value} cannot be converted to {} without losing digits; pass a float",
            kind.name()
        ))),
        ValueRef::Text(text) | ValueRef::Decimal(text) => {
            let value: f64 = text.parse().map_err(|_| invalid_text(kind))?;
            // A number that is too large is parsed as infinity, and one that is too small as 0.
            let mantissa = text.split(['e', 'E']).next().and_then(Decimal::parse);
            let is_nonzero = mantissa.is_some_and(|number| number.digits().any(|digit| digit != 0));
            if is_nonzero && (value.is_infinite() || value == 0.0) {
                return Err(out_of_range("the number", kind));
            }
            Ok(value)
        }
        other => mismatch(other, kind),
    }
}

fn to_float4(value: ValueRef<'_>, kind: &Type) -> Result<f32> {
    let wide = to_float(value, kind)?;
    let narrow = wide as f32;
    if narrow.is_infinite() && wide.is_finite() || narrow == 0.0 && wide != 0.0 {
        return Err(out_of_range(format_args!("{wide:?}"), kind));
    }
    Ok(narrow)
}

fn write_numeric(
    value: ValueRef<'_>,
    kind: &Type,
    server: Server,
    out: &mut Vec<u8>,
) -> Result<()> {
    let encode = |text: &str, out: &mut Vec<u8>| {
        let encoded = if is_decimal_text(kind, server) {
            // Picodata hashes the digits as they arrive: 1E+3 would have another bucket than 1000,
            // and become a second row.
            numeric::check_for_picodata(text).and_then(|()| numeric::plain(text, out))
        } else {
            numeric::encode(text, out)
        };
        encoded.map_err(|error| match error {
            NumericError::Malformed => invalid_text(kind),
            NumericError::TooLarge => misuse(format!(
                "the number has more digits than {} can hold",
                kind.name()
            )),
        })
    };
    match value {
        ValueRef::Int(value) => encode(&value.to_string(), out),
        // The shortest text that is parsed as the same number.
        ValueRef::Float(value) => encode(&value.to_string(), out),
        ValueRef::Decimal(text) | ValueRef::Text(text) => encode(text, out),
        other => mismatch(other, kind),
    }
}

fn write_text(value: ValueRef<'_>, kind: &Type, out: &mut Vec<u8>) -> Result<()> {
    let value = match value {
        ValueRef::Int(_) | ValueRef::Float(_) | ValueRef::Bool(_) => return mismatch(value, kind),
        ValueRef::Blob(bytes) => ValueRef::Text(utf8(bytes, kind)?),
        ValueRef::Timestamp(time) => ValueRef::Timestamp(time::with_whole_minutes(time)),
        other => other,
    };
    if let ValueRef::Text(text) = value
        && let Some(at) = text.find('\0')
    {
        return Err(misuse(format!(
            "the text has a nul at byte {at}, which {} cannot hold",
            kind.name()
        )));
    }
    write_as_text(value, out);
    Ok(())
}

fn to_micros(value: ValueRef<'_>, kind: &Type) -> Result<i64> {
    let time = match value {
        ValueRef::Timestamp(time) => time,
        ValueRef::Date(date) => midnight(date),
        ValueRef::Text("infinity") => return Ok(i64::MAX),
        ValueRef::Text("-infinity") => return Ok(i64::MIN),
        ValueRef::Text(text) => match time::parse_timestamp(text) {
            Some(time) => time,
            None => text::timestamp(text)
                .and_then(time::from_unix_micros)
                .ok_or_else(|| invalid_text(kind))?,
        },
        other => return mismatch(other, kind),
    };
    // A timestamp without a time zone keeps the local time.
    let time = match *kind {
        Type::TIMESTAMP => time.naive_local().and_utc(),
        _ => time.to_utc(),
    };
    time.timestamp_micros()
        .checked_sub(EPOCH_MICROS)
        .ok_or_else(|| out_of_range(time, kind))
}

fn to_days(value: ValueRef<'_>, kind: &Type) -> Result<i32> {
    let date = match value {
        ValueRef::Date(date) => date,
        // The local date; see `check` for a time of day.
        ValueRef::Timestamp(time) => time.date_naive(),
        ValueRef::Text("infinity") => return Ok(i32::MAX),
        ValueRef::Text("-infinity") => return Ok(i32::MIN),
        ValueRef::Text(text) => match NaiveDate::parse_from_str(text, "%Y-%m-%d") {
            Ok(date) => date,
            // An array element may be a timestamp: take its local date.
            Err(error) => time::parse_timestamp(text)
                .map(|time| time.date_naive())
                .ok_or_else(|| invalid_text(kind).with_source(error))?,
        },
        other => return mismatch(other, kind),
    };
    i32::try_from(time::unix_days(date) - i64::from(EPOCH_DAYS))
        .map_err(|_| out_of_range(date, kind))
}

fn to_uuid(value: ValueRef<'_>, kind: &Type) -> Result<Uuid> {
    match value {
        ValueRef::Uuid(uuid) => Ok(uuid),
        ValueRef::Text(text) => {
            Uuid::parse_str(text).map_err(|error| invalid_text(kind).with_source(error))
        }
        ValueRef::Blob(bytes) => {
            Uuid::from_slice(bytes).map_err(|error| misuse(format!("no uuid: {error}")))
        }
        other => mismatch(other, kind),
    }
}

fn to_json<'a>(value: ValueRef<'a>, kind: &Type) -> Result<Cow<'a, str>> {
    Ok(match value {
        ValueRef::Json(text) | ValueRef::Text(text) | ValueRef::Decimal(text) => text.into(),
        ValueRef::Blob(bytes) => utf8(bytes, kind)?.into(),
        ValueRef::Bool(value) => value.to_string().into(),
        ValueRef::Int(value) => value.to_string().into(),
        ValueRef::Float(value) if value.is_finite() => value.to_string().into(),
        ValueRef::Timestamp(time) => {
            let text = time::with_whole_minutes(time).to_rfc3339_opts(SecondsFormat::AutoSi, true);
            format!("\"{text}\"").into()
        }
        ValueRef::Date(date) => format!("\"{date}\"").into(),
        ValueRef::Uuid(uuid) => format!("\"{uuid}\"").into(),
        other => return mismatch(other, kind),
    })
}

/// Returns the text in a blob. In many languages, encoders of JSON or text return bytes, and Picodata has no type for
/// bytes that could be meant instead.
fn utf8<'a>(bytes: &'a [u8], kind: &Type) -> Result<&'a str> {
    std::str::from_utf8(bytes).map_err(|error| {
        misuse(format!(
            "the statement expects {}, but the blob is not UTF-8 at byte {}",
            kind.name(),
            error.valid_up_to()
        ))
    })
}

fn midnight(date: NaiveDate) -> DateTime<FixedOffset> {
    Utc.from_utc_datetime(&date.and_time(NaiveTime::MIN))
        .fixed_offset()
}

/// Appends a date as PostgreSQL parses it, in any year.
pub(crate) fn write_date(date: NaiveDate, out: &mut Vec<u8>) {
    let (year, era) = match date.year() {
        year @ 1.. => (year, ""),
        year => (1 - year, " BC"),
    };
    let text = format!("{year:04}-{:02}-{:02}{era}", date.month(), date.day());
    out.extend_from_slice(text.as_bytes());
}

/// Appends the text that the server parses as the same value.
pub(crate) fn write_as_text(value: ValueRef<'_>, out: &mut Vec<u8>) {
    match value {
        ValueRef::Null => {}
        ValueRef::Bool(value) => out.extend_from_slice(if value { b"true" } else { b"false" }),
        // Writing to a vector never fails.
        ValueRef::Int(value) => drop(write!(out, "{value}")),
        ValueRef::Float(f64::INFINITY) => out.extend_from_slice(b"Infinity"),
        ValueRef::Float(f64::NEG_INFINITY) => out.extend_from_slice(b"-Infinity"),
        // Picodata distinguishes a float from an integer by its decimal point.
        ValueRef::Float(value) => drop(write!(out, "{value:?}")),
        ValueRef::Decimal(text) if numeric::plain(text, out).is_ok() => {}
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => {
            out.extend_from_slice(text.as_bytes());
        }
        ValueRef::Blob(bytes) => {
            out.extend_from_slice(b"\\x");
            let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
            out.extend((bytes.iter()).flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
        }
        ValueRef::Timestamp(time) => {
            let text = match time.offset().local_minus_utc() % 60 {
                0 => time.to_rfc3339(),
                // RFC 3339 has no seconds in an offset, but PostgreSQL reads them.
                _ => time.format("%Y-%m-%dT%H:%M:%S%.f%::z").to_string(),
            };
            out.extend_from_slice(text.as_bytes());
        }
        ValueRef::Date(date) => out.extend_from_slice(date.to_string().as_bytes()),
        ValueRef::Uuid(uuid) => out.extend_from_slice(uuid.to_string().as_bytes()),
    }
}

/// Returns the format code in which a value encodes itself.
#[cfg(feature = "postgres")]
pub(crate) fn own_format(value: &(dyn ToSql + Sync), kind: &Type) -> i16 {
    match value.encode_format(kind) {
        Format::Text => TEXT,
        Format::Binary => BINARY,
    }
}

/// Appends a value that encodes itself, in the form that a parameter of type `kind` takes. Returns false for NULL.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] if the value is for other types.
#[cfg(feature = "postgres")]
pub(crate) fn encode_own(
    value: &(dyn ToSql + Sync),
    kind: &Type,
    server: Server,
    out: &mut Vec<u8>,
) -> Result<bool> {
    let mut bytes = BytesMut::new();
    let mut written = value.to_sql_checked(kind, &mut bytes);
    if written.is_err() && matches!(kind.kind(), Kind::Domain(_)) {
        bytes.clear();
        written = value.to_sql_checked(base(kind), &mut bytes);
    }
    if let IsNull::Yes = written.map_err(|error| misuse(error.to_string()).with_source(error))? {
        return Ok(false);
    }
    if let (&Type::FLOAT8, Ok(double)) = (base(kind), (&*bytes).try_into()) {
        check_double(ValueRef::Float(f64::from_be_bytes(double)), kind, server)?;
    }
    out.extend_from_slice(&bytes);
    Ok(true)
}

#[cfg(test)]
mod tests;
