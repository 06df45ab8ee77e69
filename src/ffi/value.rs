//! Values
//!
//! A parameter is a `quorate_value`, and `quorate_rows_get_value` and `quorate_rows_fetch_values` return such values.
//! The layout is part of the interface: on machines with 64-bit pointers a value is 32 bytes long, with the member
//! `data` at byte 16. Fill a value by hand, or with the `quorate_make_…` functions below.

mod list;

use std::ffi::c_char;
use std::ptr::null;

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate};
use uuid::Uuid;

use crate::error::Result;
use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::view::{QUORATE_NUL_TERMINATED, is_ascii, slice, text, utf8};
use crate::value::row::{Cell, Row};
use crate::value::{ValueRef, ValueType};

pub(super) use list::with_params;

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(i32)]
pub enum quorate_type {
    /// SQL NULL. No member of `data` is used.
    #[default]
    Null = 0,
    /// A boolean: false if `data.integer` is 0, else true.
    Bool = 1,
    /// A signed 64-bit integer: `data.integer`.
    Int64 = 2,
    /// A 64-bit IEEE 754 number: `data.real`.
    Double = 3,
    /// UTF-8 text: `data.bytes`.
    Text = 4,
    /// Bytes: `data.bytes`.
    Blob = 5,
    /// A timestamp: `data.timestamp`.
    Timestamp = 6,
    /// A date: `data.integer` is the number of days since 1970-01-01.
    Date = 7,
    /// A universally unique identifier: `data.uuid`.
    Uuid = 8,
    /// A decimal number in its text form: `data.bytes`.
    Decimal = 9,
    /// A JSON document in its text form: `data.bytes`.
    Json = 10,
    /// Only as a parameter: a value of any other PostgreSQL type. `data.bytes` is the OID of the type, a space, and the
    /// value in text format, such as `1186 2 days`. The parameter has that type even if the server would infer another
    /// one from the statement.
    Typed = 11,
}

impl quorate_type {
    pub(super) fn of(number: i32) -> Option<Self> {
        Some(match number {
            0 => quorate_type::Null,
            1 => quorate_type::Bool,
            2 => quorate_type::Int64,
            3 => quorate_type::Double,
            4 => quorate_type::Text,
            5 => quorate_type::Blob,
            6 => quorate_type::Timestamp,
            7 => quorate_type::Date,
            8 => quorate_type::Uuid,
            9 => quorate_type::Decimal,
            10 => quorate_type::Json,
            11 => quorate_type::Typed,
            _ => return None,
        })
    }

    /// Like [`of`](Self::of), for the types that a row can have.
    pub(super) fn of_result(number: i32) -> Option<Self> {
        quorate_type::of(number).filter(|kind| *kind != quorate_type::Typed)
    }

    /// Returns the type of a column; `Null` if it is not known.
    pub(super) fn of_column(value_type: Option<ValueType>) -> Self {
        let Some(value_type) = value_type else {
            return quorate_type::Null;
        };
        match value_type {
            ValueType::Bool => quorate_type::Bool,
            ValueType::Int => quorate_type::Int64,
            ValueType::Float => quorate_type::Double,
            ValueType::Text => quorate_type::Text,
            ValueType::Blob => quorate_type::Blob,
            ValueType::Timestamp => quorate_type::Timestamp,
            ValueType::Date => quorate_type::Date,
            ValueType::Uuid => quorate_type::Uuid,
            ValueType::Decimal => quorate_type::Decimal,
            ValueType::Json => quorate_type::Json,
        }
    }

    pub(super) fn of_value(value: &ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => quorate_type::Null,
            ValueRef::Bool(_) => quorate_type::Bool,
            ValueRef::Int(_) => quorate_type::Int64,
            ValueRef::Float(_) => quorate_type::Double,
            ValueRef::Text(_) | ValueRef::Typed(..) => quorate_type::Text,
            ValueRef::Blob(_) => quorate_type::Blob,
            ValueRef::Timestamp(_) => quorate_type::Timestamp,
            ValueRef::Date(_) => quorate_type::Date,
            ValueRef::Uuid(_) => quorate_type::Uuid,
            ValueRef::Decimal(_) => quorate_type::Decimal,
            ValueRef::Json(_) => quorate_type::Json,
        }
    }
}

/// A timestamp: a point in time, with a UTC offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(C)]
pub struct quorate_timestamp {
    /// Whole seconds since 1970-01-01T00:00:00Z.
    pub seconds: i64,
    /// Nanoseconds after those seconds, 0 to 999,999,999.
    pub nanoseconds: u32,
    /// Seconds east of UTC: the offset that the timestamp was written with.
    pub utc_offset: i32,
}

impl From<DateTime<FixedOffset>> for quorate_timestamp {
    fn from(time: DateTime<FixedOffset>) -> Self {
        quorate_timestamp {
            seconds: time.timestamp(),
            // chrono counts a leap second as nanoseconds beyond a second.
            nanoseconds: time.timestamp_subsec_nanos().min(999_999_999),
            utc_offset: time.offset().local_minus_utc(),
        }
    }
}

/// A pointer to bytes, and their length.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct quorate_bytes {
    /// The first byte. May be NULL if `length` is 0.
    pub pointer: *const c_char,
    /// The number of bytes. For a string that the caller passes, `QUORATE_NUL_TERMINATED` is allowed too.
    pub length: usize,
}

impl quorate_bytes {
    /// Points to `bytes`, without a copy.
    #[inline]
    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        quorate_bytes {
            pointer: bytes.as_ptr().cast(),
            length: bytes.len(),
        }
    }

    /// Points to `text`, without a copy.
    pub(super) fn of(text: &str) -> Self {
        quorate_bytes::of_bytes(text.as_bytes())
    }
}

impl Default for quorate_bytes {
    fn default() -> Self {
        quorate_bytes::of("")
    }
}

/// The content of a value. The type of the value says which member is used.
#[derive(Clone, Copy)]
#[repr(C)]
pub union quorate_value_data {
    /// For `QUORATE_TYPE_BOOL`, `_INT64` and `_DATE`.
    pub integer: i64,
    /// For `QUORATE_TYPE_DOUBLE`.
    pub real: f64,
    /// For `QUORATE_TYPE_TEXT`, `_BLOB`, `_DECIMAL` and `_JSON`.
    pub bytes: quorate_bytes,
    /// For `QUORATE_TYPE_TIMESTAMP`.
    pub timestamp: quorate_timestamp,
    /// For `QUORATE_TYPE_UUID`.
    pub uuid: [u8; 16],
}

/// A value with its type. A parameter may also have a name.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct quorate_value {
    /// A `quorate_type`.
    pub kind: i32,
    /// The number of bytes in `name`, or `UINT32_MAX` if the name ends at its first NUL.
    pub name_length: u32,
    /// The name of the parameter, with or without its prefix (`:id`, `@id`, `$id`, `id`), or NULL for a parameter
    /// that is bound by its position. Either all parameters of a call have names, or none has. NULL in the values
    /// of rows.
    pub name: *const c_char,
    /// The content, in the member that belongs to `kind`.
    pub data: quorate_value_data,
}

impl Default for quorate_value {
    fn default() -> Self {
        quorate_value {
            kind: quorate_type::Null as i32,
            name_length: 0,
            name: null(),
            data: quorate_value_data { uuid: [0; 16] },
        }
    }
}

impl quorate_value {
    /// Converts the value of a column. Texts and bytes are not copied.
    pub(super) fn of(value: ValueRef<'_>) -> Self {
        quorate_value::of_bytes_at(value, |bytes| bytes)
    }

    /// Converts the value of a column. `place` receives its text or bytes, and returns where the result points.
    #[inline]
    pub(super) fn of_bytes_at<'v, 'b>(
        value: ValueRef<'v>,
        place: impl FnOnce(&'v [u8]) -> &'b [u8],
    ) -> Self {
        let bytes = |bytes: &'v [u8]| quorate_value_data {
            bytes: quorate_bytes::of_bytes(place(bytes)),
        };
        let integer = |integer| quorate_value_data { integer };
        let data = match value {
            ValueRef::Null => integer(0),
            ValueRef::Bool(value) => integer(i64::from(value)),
            ValueRef::Int(value) => integer(value),
            ValueRef::Float(real) => quorate_value_data { real },
            ValueRef::Text(text)
            | ValueRef::Decimal(text)
            | ValueRef::Json(text)
            | ValueRef::Typed(_, text) => bytes(text.as_bytes()),
            ValueRef::Blob(blob) => bytes(blob),
            ValueRef::Timestamp(time) => quorate_value_data {
                timestamp: time.into(),
            },
            ValueRef::Date(date) => integer(days(date)),
            ValueRef::Uuid(uuid) => quorate_value_data {
                uuid: uuid.into_bytes(),
            },
        };
        quorate_value {
            kind: quorate_type::of_value(&value) as i32,
            data,
            ..quorate_value::default()
        }
    }

    /// Writes the value of a column to `place`, if it needs no conversion; returns false if it needs one. `keep`
    /// receives its text or bytes, and returns where the result points.
    #[inline(always)]
    pub(super) fn put_plain<'v, 'b>(
        row: Row<'v>,
        column: usize,
        place: &mut Self,
        keep: impl FnOnce(&'v [u8]) -> &'b [u8],
    ) -> bool {
        let mut put = |kind, data| {
            *place = quorate_value {
                kind,
                data,
                ..quorate_value::default()
            };
        };
        match row.cell(column) {
            Some(Cell::Null) => put(NULL, quorate_value_data { integer: 0 }),
            Some(Cell::Int(integer)) => put(INT64, quorate_value_data { integer }),
            Some(Cell::Float(real)) => put(DOUBLE, quorate_value_data { real }),
            Some(Cell::Text(span)) => {
                let text = row.span(span);
                if !is_ascii(text) {
                    return false;
                }
                let bytes = quorate_bytes::of_bytes(keep(text));
                put(TEXT, quorate_value_data { bytes });
            }
            _ => return false,
        }
        true
    }

    /// Converts to the library's own type of value.
    ///
    /// # Safety
    ///
    /// The member of `data` that belongs to the type is set, and bytes do not change during `'a`.
    #[inline(always)]
    unsafe fn read<'a>(&self) -> FfiResult<ValueRef<'a>> {
        let Some(kind) = quorate_type::of(self.kind) else {
            return Err(no_type(self.kind));
        };
        // SAFETY: guaranteed by the caller; all members are plain numbers, for which any bits are valid.
        unsafe {
            Ok(match kind {
                quorate_type::Null => ValueRef::Null,
                quorate_type::Bool => ValueRef::Bool(self.data.integer != 0),
                quorate_type::Int64 => ValueRef::Int(self.data.integer),
                quorate_type::Double => ValueRef::Float(self.data.real),
                quorate_type::Text => ValueRef::Text(self.text()?),
                quorate_type::Blob => ValueRef::Blob(self.bytes()?),
                quorate_type::Timestamp => ValueRef::Timestamp(time(self.data.timestamp)?),
                quorate_type::Date => ValueRef::Date(date(self.data.integer)?),
                quorate_type::Uuid => ValueRef::Uuid(Uuid::from_bytes(self.data.uuid)),
                quorate_type::Decimal => ValueRef::Decimal(self.text()?),
                quorate_type::Json => ValueRef::Json(self.text()?),
                quorate_type::Typed => typed(self.text()?)?,
            })
        }
    }

    /// Converts parameter `index`, which an error then names.
    ///
    /// # Safety
    ///
    /// As for [`read`](quorate_value::read).
    #[inline(always)]
    unsafe fn read_at<'a>(&self, index: usize) -> FfiResult<ValueRef<'a>> {
        // SAFETY: guaranteed by the caller.
        unsafe { self.read() }.map_err(|failure| failure.of_parameter(index))
    }

    /// # Safety
    ///
    /// `data` contains bytes that do not change during `'a`.
    unsafe fn bytes<'a>(&self) -> FfiResult<&'a [u8]> {
        // SAFETY: guaranteed by the caller.
        unsafe {
            let bytes = self.data.bytes;
            slice(
                bytes.pointer.cast::<u8>(),
                bytes.length,
                "data.bytes.pointer",
            )
        }
    }

    /// # Safety
    ///
    /// As for [`bytes`](quorate_value::bytes).
    unsafe fn text<'a>(&self) -> FfiResult<&'a str> {
        // SAFETY: guaranteed by the caller.
        unsafe {
            let bytes = self.data.bytes;
            if bytes.length == QUORATE_NUL_TERMINATED {
                return text(bytes.pointer, bytes.length, "data.bytes.pointer");
            }
            utf8(self.bytes()?, "the text")
        }
    }
}

/// Returns the value of a column, and the bytes of a string that is not UTF-8.
pub(super) fn value_or_bytes<'a>(row: &Row<'a>, column: usize) -> Result<ValueRef<'a>> {
    row.value(column)
        .or_else(|error| row.get(column).map(ValueRef::Blob).map_err(|_| error))
}

#[cold]
fn typed(text: &str) -> FfiResult<ValueRef<'_>> {
    let parts = text.split_once(' ');
    let value = parts.and_then(|(number, text)| Some(ValueRef::Typed(number.parse().ok()?, text)));
    value.ok_or_else(|| {
        Failure::misuse(
            "a QUORATE_TYPE_TYPED value must begin with the OID of its type and a space",
        )
    })
}

#[cold]
fn no_type(kind: i32) -> Failure {
    Failure::misuse(format!("{kind} is not a quorate_type"))
}

/// The day 1970-01-01 as chrono counts days, from the year 1.
const EPOCH: i64 = 719_163;

pub(super) fn days(date: NaiveDate) -> i64 {
    i64::from(date.num_days_from_ce()) - EPOCH
}

fn date(days: i64) -> FfiResult<NaiveDate> {
    days.checked_add(EPOCH)
        .and_then(|days| i32::try_from(days).ok())
        .and_then(NaiveDate::from_num_days_from_ce_opt)
        .ok_or_else(|| Failure::misuse(format!("{days} days from 1970-01-01 is not a valid date")))
}

fn time(time: quorate_timestamp) -> FfiResult<DateTime<FixedOffset>> {
    FixedOffset::east_opt(time.utc_offset)
        .and_then(|offset| {
            let instant = DateTime::from_timestamp(time.seconds, time.nanoseconds)?;
            Some(instant.with_timezone(&offset))
        })
        .ok_or_else(|| {
            Failure::misuse(format!(
                "{} s, {} ns, {} s east of UTC is not a valid timestamp",
                time.seconds, time.nanoseconds, time.utc_offset
            ))
        })
}

const NULL: i32 = quorate_type::Null as i32;
const INT64: i32 = quorate_type::Int64 as i32;
const DOUBLE: i32 = quorate_type::Double as i32;
const TEXT: i32 = quorate_type::Text as i32;

#[cfg(test)]
mod tests {
    use super::*;

    fn roundtrip(value: ValueRef<'_>) {
        let passed = quorate_value::of(value);
        // SAFETY: `passed` was made from a value that still exists.
        let read = unsafe { passed.read() }.unwrap_or_else(|_| panic!("{value:?} is not read"));
        assert_eq!(read, value);
    }

    #[test]
    fn every_value_is_encoded_and_decoded() {
        assert_eq!(size_of::<quorate_value>(), 32);
        let time = DateTime::parse_from_rfc3339("1969-12-31T23:59:59.999999999+02:00").unwrap();
        for value in [
            ValueRef::Null,
            ValueRef::Bool(true),
            ValueRef::Int(i64::MIN),
            ValueRef::Float(-0.5),
            ValueRef::Text("a\0é"),
            ValueRef::Text(""),
            ValueRef::Blob(&[0, 255]),
            ValueRef::Timestamp(time),
            ValueRef::Date(NaiveDate::MIN),
            ValueRef::Date(NaiveDate::MAX),
            ValueRef::Uuid(Uuid::from_u128(7)),
            ValueRef::Decimal("1.50"),
            ValueRef::Json("{}"),
        ] {
            roundtrip(value);
        }
        let (kind, epoch) = (quorate_type::Date as i32, 0);
        assert_eq!(days(date(epoch).ok().unwrap()), 0);
        for (kind, integer) in [(kind, i64::MAX), (11, 0), (-1, 0)] {
            let value = quorate_value {
                kind,
                data: quorate_value_data { integer },
                ..quorate_value::default()
            };
            // SAFETY: the value points to no bytes.
            assert!(unsafe { value.read() }.is_err(), "{kind} {integer}");
        }
    }
}
