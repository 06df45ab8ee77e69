//! Decodes the binary form of a column into a cell.

use std::io::Write;
use std::ops::Range;

use postgres_types::{Kind, Type};

use crate::error::{Error, ErrorKind, Result};
use crate::postgres::value::array;
use crate::postgres::value::array::Element;
use crate::postgres::value::{numeric, text};
use crate::value::ValueType;
use crate::value::row::{Cell, Span};

/// The time from 1970-01-01 to PostgreSQL's epoch, 2000-01-01, in days and in microseconds.
pub(crate) const EPOCH_DAYS: i32 = 10_957;
pub(crate) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * 86_400_000_000;

/// The limit for the converted values of a row, in bytes. A decimal number of a few bytes can have 147,455 digits,
/// and a PostgreSQL row at most 1,664 columns.
const MAX_WRITTEN: usize = 256 << 20;

/// How the values of a column are decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Bool,
    Int2,
    Int4,
    Int8,
    /// An unsigned integer of 32 bits: oid and similar types.
    Oid,
    Float4,
    Float8,
    Text,
    Blob,
    Numeric,
    /// A decimal number as text.
    DecimalText,
    /// Microseconds since 2000, in UTC.
    Timestamp,
    /// Microseconds since 2000, without a time zone.
    LocalTimestamp,
    /// Days since 2000.
    Date,
    /// Microseconds since midnight.
    Time,
    Uuid,
    Json,
    /// A version, then the text.
    Jsonb,
    /// No value at all: the result of a function that returns nothing.
    Void,
    Array(Element),
    /// Numbers separated by spaces, which are an array. They are received as text.
    Vector,
    /// A value in text form.
    AsText(&'static Form),
    /// An array in text form, and the byte between its elements.
    ArrayAsText(&'static Form, u8),
}

/// The forms that elements of arrays, and values in text form, may have.
static FORMS: [Form; 18] = [
    Form::Bool,
    Form::Int2,
    Form::Int4,
    Form::Int8,
    Form::Oid,
    Form::Float4,
    Form::Float8,
    Form::Text,
    Form::Blob,
    Form::Numeric,
    Form::Timestamp,
    Form::LocalTimestamp,
    Form::Date,
    Form::Time,
    Form::Uuid,
    Form::Json,
    Form::Jsonb,
    Form::Void,
];

impl Form {
    /// Returns the type of the values that are not NULL.
    pub(crate) fn value_type(self) -> ValueType {
        match self {
            Form::Bool => ValueType::Bool,
            Form::Int2 | Form::Int4 | Form::Int8 | Form::Oid => ValueType::Int,
            Form::Float4 | Form::Float8 => ValueType::Float,
            Form::Text | Form::Time | Form::Void => ValueType::Text,
            Form::Blob => ValueType::Blob,
            Form::Numeric | Form::DecimalText => ValueType::Decimal,
            Form::Timestamp | Form::LocalTimestamp => ValueType::Timestamp,
            Form::Date => ValueType::Date,
            Form::Uuid => ValueType::Uuid,
            Form::Json | Form::Jsonb | Form::Vector | Form::Array(_) | Form::ArrayAsText(..) => {
                ValueType::Json
            }
            Form::AsText(form) => form.value_type(),
        }
    }

    /// Reports whether the bytes that are read are the text of the value.
    pub(crate) fn is_text(self) -> bool {
        use Form as F;
        matches!(
            self,
            F::Text | F::DecimalText | F::Json | F::Void | F::Vector
        ) || matches!(self, F::AsText(_) | F::ArrayAsText(..))
    }

    /// Returns the form of a type's values. Returns `None` for a type whose binary form this library does not know,
    /// and for those that name something in the catalogue, whose binary form is only a number.
    pub(crate) fn of(kind: &Type) -> Option<Form> {
        Some(match *kind {
            Type::BOOL => Form::Bool,
            Type::INT2 => Form::Int2,
            Type::INT4 => Form::Int4,
            Type::INT8 => Form::Int8,
            Type::OID | Type::XID | Type::CID => Form::Oid,
            Type::FLOAT4 => Form::Float4,
            Type::FLOAT8 => Form::Float8,
            Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::XML | Type::UNKNOWN => {
                Form::Text
            }
            Type::BYTEA => Form::Blob,
            Type::NUMERIC => Form::Numeric,
            Type::TIMESTAMP => Form::LocalTimestamp,
            Type::TIMESTAMPTZ => Form::Timestamp,
            Type::DATE => Form::Date,
            Type::TIME => Form::Time,
            Type::UUID => Form::Uuid,
            Type::JSON => Form::Json,
            Type::JSONB => Form::Jsonb,
            Type::VOID => Form::Void,
            _ => match kind.kind() {
                Kind::Enum(_) => Form::Text,
                Kind::Domain(inner) => return Form::of(inner),
                Kind::Array(element) => {
                    let form = Form::of(element)?.shared()?;
                    Form::Array(Element {
                        oid: element.oid(),
                        form,
                    })
                }
                _ => return None,
            },
        })
    }

    /// Returns a reference to the form, or `None` if elements and texts cannot have it.
    pub(crate) fn shared(self) -> Option<&'static Form> {
        FORMS.iter().find(|known| **known == self)
    }

    /// Reads the value at `place` in a row. A converted value is appended to `written`, after a copy of the row.
    ///
    /// This is a part of [`read_row`], which costs a fifth more if it has to call it.
    #[inline(always)]
    fn read(self, place: Range<usize>, row: &[u8], written: &mut Vec<u8>) -> Result<Cell> {
        let bytes = row.get(place.clone()).unwrap_or_default();
        Ok(match self {
            Form::Bool => Cell::Bool(fixed::<1>(bytes)? != [0]),
            Form::Int2 => Cell::Int(i64::from(i16::from_be_bytes(fixed(bytes)?))),
            Form::Int4 => Cell::Int(i64::from(i32::from_be_bytes(fixed(bytes)?))),
            Form::Int8 => Cell::Int(i64::from_be_bytes(fixed(bytes)?)),
            Form::Oid => Cell::Int(i64::from(u32::from_be_bytes(fixed(bytes)?))),
            Form::Float4 => Cell::Float(f64::from(f32::from_be_bytes(fixed(bytes)?))),
            Form::Float8 => Cell::Float(f64::from_be_bytes(fixed(bytes)?)),
            Form::Text | Form::Vector => Cell::Text(span(place)?),
            Form::Blob => Cell::Blob(span(place)?),
            Form::Uuid => {
                fixed::<16>(bytes)?;
                Cell::Uuid(span(place)?)
            }
            Form::Json => Cell::Json(span(place)?),
            Form::Jsonb => match bytes {
                [1, ..] => Cell::Json(span(place.start + 1..place.end)?),
                _ => return Err(malformed("jsonb")),
            },
            Form::Void => Cell::Null,
            Form::Array(element) => Cell::Json(write_array(element, bytes, row, written)?),
            Form::AsText(form) => return text::read(form, place, row, written),
            Form::ArrayAsText(form, delimiter) => {
                Cell::Json(write_written(form, delimiter, bytes, row, written)?)
            }
            Form::Timestamp | Form::LocalTimestamp => match i64::from_be_bytes(fixed(bytes)?) {
                i64::MAX => Cell::Text(write(b"infinity", row, written)?),
                i64::MIN => Cell::Text(write(b"-infinity", row, written)?),
                micros => Cell::Timestamp(micros.saturating_add(EPOCH_MICROS)),
            },
            Form::Date => match i32::from_be_bytes(fixed(bytes)?) {
                i32::MAX => Cell::Text(write(b"infinity", row, written)?),
                i32::MIN => Cell::Text(write(b"-infinity", row, written)?),
                days => Cell::Date(days.saturating_add(EPOCH_DAYS)),
            },
            Form::DecimalText => Cell::Decimal(span(place)?),
            Form::Numeric => Cell::Decimal(write_with(row, written, |out| {
                numeric::decode(bytes, out).ok_or_else(|| malformed("numeric"))
            })?),
            Form::Time => {
                let micros = i64::from_be_bytes(fixed(bytes)?);
                let (seconds, micros) = (micros / 1_000_000, micros % 1_000_000);
                let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
                Cell::Text(write_with(row, written, |out| {
                    write!(out, "{hours:02}:{minutes:02}:{:02}", seconds % 60)
                        .and_then(|()| match micros {
                            0 => Ok(()),
                            _ => write!(out, ".{micros:06}"),
                        })
                        .map_err(|_| malformed("time"))
                })?)
            }
        })
    }
}

/// Reads an element of an array, as [`read_row`] reads a value. A converted value is written to `written`.
#[inline(never)]
pub(crate) fn read_element(form: Form, bytes: &[u8], written: &mut Vec<u8>) -> Result<Cell> {
    form.read(0..bytes.len(), bytes, written)
}

/// Reads a row, the body of a DataRow (PostgreSQL's manual, "Message Formats"): the number of its
/// columns, then each value after its length, -1 for NULL. The spans of the cells refer to `written` if
/// that is not empty, else to `row`.
///
/// # Errors
///
/// [`ErrorKind::Protocol`]. The cells before the faulty one have been read.
#[inline]
pub(crate) fn read_row(
    forms: &[Form],
    row: &[u8],
    cells: &mut Vec<Cell>,
    written: &mut Vec<u8>,
) -> Result<()> {
    let Some(count) = row.first_chunk() else {
        return Err(cut());
    };
    if usize::from(u16::from_be_bytes(*count)) != forms.len() {
        return Err(wrong_column_count(u16::from_be_bytes(*count), forms.len()));
    }
    let mut at = count.len();
    for form in forms {
        let Some(len) = row.get(at..).and_then(<[u8]>::first_chunk) else {
            return Err(cut());
        };
        at += len.len();
        let Ok(len) = usize::try_from(i32::from_be_bytes(*len)) else {
            cells.push(Cell::Null);
            continue;
        };
        if row.len() - at < len {
            return Err(cut());
        }
        cells.push(form.read(at..at + len, row, written)?);
        at += len;
    }
    if at == row.len() { Ok(()) } else { Err(cut()) }
}

#[inline]
fn fixed<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    match bytes.try_into() {
        Ok(bytes) => Ok(bytes),
        Err(_) => Err(wrong_size(bytes.len(), N)),
    }
}

#[cold]
fn wrong_size(len: usize, expected: usize) -> Error {
    Error::new(
        ErrorKind::Protocol,
        format!("a value has {len} bytes where {expected} were expected"),
    )
}

#[cold]
fn wrong_column_count(count: u16, expected: usize) -> Error {
    Error::new(
        ErrorKind::Protocol,
        format!("a row has {count} columns where {expected} were announced"),
    )
}

#[cold]
fn cut() -> Error {
    Error::new(
        ErrorKind::Protocol,
        "a row does not end where its message does",
    )
}

#[cold]
fn malformed(kind: &str) -> Error {
    Error::new(
        ErrorKind::Protocol,
        format!("a value of type {kind} is malformed"),
    )
}

#[inline]
pub(crate) fn span(place: Range<usize>) -> Result<Span> {
    match (u32::try_from(place.start), u32::try_from(place.len())) {
        (Ok(start), Ok(len)) => Ok(Span { start, len }),
        _ => Err(too_large()),
    }
}

#[cold]
fn too_large() -> Error {
    Error::new(ErrorKind::Protocol, "a row is too large")
}

pub(crate) fn write(bytes: &[u8], row: &[u8], written: &mut Vec<u8>) -> Result<Span> {
    write_with(row, written, |out| {
        out.extend_from_slice(bytes);
        Ok(())
    })
}

#[inline(never)]
fn write_array(element: Element, bytes: &[u8], row: &[u8], written: &mut Vec<u8>) -> Result<Span> {
    write_with(row, written, |out| {
        array::write_json(element, bytes, row.len() + MAX_WRITTEN, out)
    })
}

#[inline(never)]
fn write_written(
    form: &'static Form,
    delimiter: u8,
    bytes: &[u8],
    row: &[u8],
    written: &mut Vec<u8>,
) -> Result<Span> {
    write_with(row, written, |out| {
        array::write_json_of_text(form, delimiter, bytes, row.len() + MAX_WRITTEN, out)
    })
}

/// Appends what `write` writes to `written`, after a copy of the row. Returns the span of it.
pub(crate) fn write_with(
    row: &[u8],
    written: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<Span> {
    if written.is_empty() {
        written.extend_from_slice(row);
    }
    let start = written.len();
    write(written)?;
    if written.len() - row.len() > MAX_WRITTEN {
        return Err(too_large());
    }
    span(start..written.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a row of one value.
    fn row_of(value: &[u8]) -> Vec<u8> {
        let len = (value.len() as i32).to_be_bytes();
        [&1u16.to_be_bytes(), len.as_slice(), value].concat()
    }

    /// Returns the cells of a row, and the data that their spans refer to.
    fn read(forms: &[Form], row: &[u8]) -> Result<(Vec<Cell>, Vec<u8>)> {
        let (mut cells, mut written) = (Vec::new(), Vec::new());
        read_row(forms, row, &mut cells, &mut written)?;
        if written.is_empty() {
            written = row.to_vec();
        }
        Ok((cells, written))
    }

    fn part(data: &[u8], span: Span) -> &[u8] {
        &data[span.start as usize..][..span.len as usize]
    }

    #[test]
    fn a_value_of_a_wrong_length_is_refused() {
        for form in [
            Form::Bool,
            Form::Int2,
            Form::Int4,
            Form::Int8,
            Form::Oid,
            Form::Float4,
            Form::Float8,
            Form::Numeric,
            Form::Timestamp,
            Form::Date,
            Form::Time,
            Form::Uuid,
            Form::Jsonb,
        ] {
            for bytes in [&[][..], &[0; 3], &[0; 17]] {
                let error = read(&[form], &row_of(bytes)).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::Protocol, "{form:?} {bytes:?}");
            }
        }
    }

    #[test]
    fn a_time_of_day_is_text() {
        for (micros, expected) in [
            (0i64, "00:00:00"),
            (86_399_000_001, "23:59:59.000001"),
            (86_400_000_000, "24:00:00"),
        ] {
            let (cells, data) = read(&[Form::Time], &row_of(&micros.to_be_bytes())).unwrap();
            let Cell::Text(span) = cells[0] else {
                panic!("{cells:?}");
            };
            assert_eq!(part(&data, span), expected.as_bytes());
        }
    }

    #[test]
    fn values_are_in_the_row_or_after_a_copy_of_it() {
        let forms = [Form::Text, Form::Date, Form::Jsonb, Form::Text, Form::Int2];
        let mut row = 5u16.to_be_bytes().to_vec();
        let infinity = i32::MAX.to_be_bytes();
        for value in [b"name".as_slice(), &infinity, b"\x01{}", b"", &[1, 2]] {
            row.extend((value.len() as i32).to_be_bytes());
            row.extend(value);
        }
        let (cells, data) = read(&forms, &row).unwrap();
        assert!(data.starts_with(&row));
        let texts: Vec<&[u8]> = cells
            .iter()
            .filter_map(|cell| match cell {
                Cell::Text(span) | Cell::Json(span) => Some(part(&data, *span)),
                _ => None,
            })
            .collect();
        assert_eq!(texts, [b"name".as_slice(), b"infinity", b"{}", b""]);
        assert_eq!(cells[4], Cell::Int(258));
    }

    #[test]
    fn a_row_that_is_cut_or_too_long_is_refused() {
        let forms = [Form::Int4, Form::Text, Form::Text];
        let row = b"\0\x03\0\0\0\x04\0\0\0\x07\xff\xff\xff\xff\0\0\0\x02hi";
        let (cells, data) = read(&forms, row).unwrap();
        assert_eq!(cells[..2], [Cell::Int(7), Cell::Null]);
        assert!(matches!(cells[2], Cell::Text(span) if part(&data, span) == b"hi"));
        let longer = [row.as_slice(), b"!"].concat();
        for faulty in (0..row.len()).map(|cut| &row[..cut]).chain([&*longer]) {
            let error = read(&forms, faulty).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Protocol, "{faulty:?}");
        }
        for forms in [&forms[..2], &[Form::Int4; 4]] {
            assert!(read(forms, row).is_err());
        }
    }
}
