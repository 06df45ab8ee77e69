//! The columns of a record batch: their Arrow types, and the buffers that Arrow needs for them.
//!
//! dqlite's protocol does not declare the type of a column, so the values of the first batch decide it, unless the
//! caller declares it. Offsets have 64 bits, so no batch is too large for them.

use std::borrow::Cow;
use std::ffi::c_void;

use chrono::{DateTime, FixedOffset};

use crate::error::{Error, ErrorKind, Result};
use crate::ffi::value::{days, quorate_type};
use crate::value::convert::FromValue;
use crate::value::decimal::Decimal;
use crate::value::row::Columns;
use crate::value::{Value, ValueRef, ValueType};

/// The Arrow type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Bool,
    Int64,
    Double,
    Text,
    Binary,
    Timestamp,
    /// A timestamp without a time zone.
    LocalTimestamp,
    /// A decimal number: the number of its digits, and how many of them are after the decimal point.
    Decimal(u8, u8),
    Date,
    /// A time of day without a time zone.
    Time,
    Uuid,
}

/// PostgreSQL's number for its type `time`.
const TIME: u32 = 1083;

/// The greatest number of digits in a 128-bit decimal number.
const MAX_DIGITS: u16 = 38;

impl Kind {
    /// Returns the type for one that a caller declares; `None` if the values decide it.
    pub(super) fn of_type(kind: quorate_type) -> Option<Kind> {
        Some(match kind {
            quorate_type::Null => return None,
            quorate_type::Bool => Kind::Bool,
            quorate_type::Int64 => Kind::Int64,
            quorate_type::Double => Kind::Double,
            quorate_type::Text
            | quorate_type::Decimal
            | quorate_type::Json
            | quorate_type::Typed => Kind::Text,
            quorate_type::Blob => Kind::Binary,
            quorate_type::Timestamp => Kind::Timestamp,
            quorate_type::Date => Kind::Date,
            quorate_type::Uuid => Kind::Uuid,
        })
    }

    /// Refines the type that the values have by themselves, with what the server says about the column.
    pub(super) fn in_column(self, columns: &Columns, index: usize) -> Kind {
        match (self, columns.value_type(index), columns.digits(index)) {
            (Kind::Timestamp, ..) if columns.has_time_zone(index) == Some(false) => {
                Kind::LocalTimestamp
            }
            (Kind::Text, Some(ValueType::Decimal), Some((precision @ 1..=MAX_DIGITS, scale))) => {
                let scale = u8::try_from(scale).ok();
                let precision = u8::try_from(precision).ok();
                match (precision, scale) {
                    (Some(precision), Some(scale)) if scale <= precision => {
                        Kind::Decimal(precision, scale)
                    }
                    _ => self,
                }
            }
            (Kind::Text, ..) if columns.type_number(index) == Some(TIME) => Kind::Time,
            _ => self,
        }
    }

    /// Returns the type for decimal numbers whose digits the server does not announce. It has as many digits after
    /// the decimal point as the longest of them. `None` if there are other values, or no decimal numbers.
    pub(super) fn of_decimals(values: &[Value]) -> Option<Kind> {
        let mut longest = None;
        for value in values {
            match value {
                Value::Null => {}
                Value::Decimal(text) => {
                    let places = text.split_once('.').map_or(0, |(_, places)| places.len());
                    longest = longest.max(Some(places));
                }
                _ => return None,
            }
        }
        let scale = u8::try_from(longest?).ok()?;
        let precision = u8::try_from(MAX_DIGITS).ok()?;
        (scale <= precision).then_some(Kind::Decimal(precision, scale))
    }

    /// Reports whether a refined type can hold a value. The other types hold all of their own values.
    pub(super) fn holds(self, value: ValueRef<'_>) -> bool {
        match self {
            Kind::Decimal(precision, scale) => {
                value.is_null() || scaled(value, precision, scale).is_ok()
            }
            Kind::Time => value.is_null() || time_of_day(value).is_ok(),
            _ => true,
        }
    }

    /// Returns the type that holds all of `values`: their own type if they have the same one, else one that loses
    /// nothing, else text. `None` if there are no values.
    pub(super) fn of_values(values: &[Value]) -> Option<Kind> {
        let kind = |value: &Value| Kind::of_type(quorate_type::of_value(&value.as_ref()));
        let mut kinds = values.iter().filter_map(kind);
        let first = kinds.next()?;
        let all = |allowed: &[Kind]| {
            let kinds = values.iter().filter_map(kind);
            kinds.into_iter().all(|kind| allowed.contains(&kind))
        };
        let exact = |value: &Value| f64::from_value(value.as_ref()).is_ok();
        Some(if all(&[first]) {
            first
        } else if all(&[Kind::Int64, Kind::Double])
            && values
                .iter()
                .all(|value| *value == Value::Null || exact(value))
        {
            Kind::Double
        } else if all(&[Kind::Bool, Kind::Int64]) {
            Kind::Int64
        } else if all(&[Kind::Text, Kind::Binary]) {
            Kind::Binary
        } else {
            Kind::Text
        })
    }

    /// Returns the format string (Arrow C data interface, "Data type description").
    pub(super) fn format(self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Kind::Bool => "b",
            Kind::Int64 => "l",
            Kind::Double => "g",
            Kind::Text => "U",
            Kind::Binary => "Z",
            Kind::Timestamp => "tsu:UTC",
            Kind::LocalTimestamp => "tsu:",
            Kind::Decimal(precision, scale) => return format!("d:{precision},{scale}").into(),
            Kind::Date => "tdD",
            Kind::Time => "ttu",
            Kind::Uuid => "w:16",
        })
    }
}

/// A column that is being filled.
pub(super) struct Builder {
    kind: Kind,
    len: usize,
    nulls: usize,
    validity: Vec<u8>,
    /// The bits of integers, doubles, timestamps and times of day; the offsets of texts and blobs.
    words: Vec<i64>,
    /// The days of dates.
    days: Vec<i32>,
    /// Decimal numbers, in units of their last digit.
    decimals: Vec<i128>,
    /// The bits of truth values; the bytes of texts, blobs and uuids.
    bytes: Vec<u8>,
}

/// Memory for Arrow. A validity buffer that is not needed has no pointer.
pub(super) enum Buffer {
    None,
    Bytes(Vec<u8>),
    Words(Vec<i64>),
    Days(Vec<i32>),
    Decimals(Vec<i128>),
}

impl Buffer {
    pub(super) fn pointer(&self) -> Option<*const c_void> {
        match self {
            Buffer::None => None,
            Buffer::Bytes(bytes) => Some(bytes.as_ptr().cast()),
            Buffer::Words(words) => Some(words.as_ptr().cast()),
            Buffer::Days(days) => Some(days.as_ptr().cast()),
            Buffer::Decimals(decimals) => Some(decimals.as_ptr().cast()),
        }
    }
}

impl Builder {
    pub(super) fn new(kind: Kind) -> Self {
        let words = match kind {
            Kind::Text | Kind::Binary => vec![0],
            _ => Vec::new(),
        };
        Builder {
            kind,
            len: 0,
            nulls: 0,
            validity: Vec::new(),
            words,
            days: Vec::new(),
            decimals: Vec::new(),
            bytes: Vec::new(),
        }
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn nulls(&self) -> usize {
        self.nulls
    }

    /// Appends a value. If it does not fit the type, fails and leaves the column unchanged.
    pub(super) fn append(&mut self, value: ValueRef<'_>) -> Result<()> {
        let valid = value != ValueRef::Null;
        match self.kind {
            Kind::Bool => {
                let value = Option::<bool>::from_value(value)?.unwrap_or_default();
                push_bit(&mut self.bytes, self.len, value);
            }
            Kind::Int64 => {
                let value = Option::<i64>::from_value(value)?;
                self.words.push(value.unwrap_or_default());
            }
            Kind::Double => {
                let value = Option::<f64>::from_value(value)?.unwrap_or_default();
                self.words.push(value.to_bits().cast_signed());
            }
            Kind::Timestamp | Kind::LocalTimestamp => {
                let value = Option::<DateTime<FixedOffset>>::from_value(value)?;
                self.words
                    .push(value.map_or(0, |time| time.timestamp_micros()));
            }
            Kind::Decimal(precision, scale) => {
                let value = match value {
                    ValueRef::Null => 0,
                    value => scaled(value, precision, scale)?,
                };
                self.decimals.push(value);
            }
            Kind::Date => {
                let value = Option::<chrono::NaiveDate>::from_value(value)?.map_or(0, days);
                self.days.push(i32::try_from(value).unwrap_or_default());
            }
            Kind::Time => {
                let value = match value {
                    ValueRef::Null => 0,
                    value => time_of_day(value)?,
                };
                self.words.push(value);
            }
            Kind::Uuid => {
                let value = Option::<uuid::Uuid>::from_value(value)?.unwrap_or_default();
                self.bytes.extend_from_slice(value.as_bytes());
            }
            Kind::Text => {
                push_text(&mut self.bytes, value)?;
                self.words.push(self.bytes.len() as i64);
            }
            Kind::Binary => {
                let value = Option::<&[u8]>::from_value(value)?;
                self.bytes.extend_from_slice(value.unwrap_or_default());
                self.words.push(self.bytes.len() as i64);
            }
        }
        push_bit(&mut self.validity, self.len, valid);
        self.len += 1;
        self.nulls += usize::from(!valid);
        Ok(())
    }

    /// Removes the rows after the first `rows`. There is at most one such row.
    pub(super) fn truncate(&mut self, rows: usize) {
        if self.len <= rows {
            return;
        }
        let was_null = !last_bit(&self.validity, rows);
        self.nulls -= usize::from(was_null);
        self.len = rows;
        truncate_bits(&mut self.validity, rows);
        match self.kind {
            Kind::Bool => truncate_bits(&mut self.bytes, rows),
            Kind::Int64 | Kind::Double | Kind::Timestamp | Kind::LocalTimestamp | Kind::Time => {
                self.words.truncate(rows)
            }
            Kind::Decimal(..) => self.decimals.truncate(rows),
            Kind::Date => self.days.truncate(rows),
            Kind::Uuid => self.bytes.truncate(16 * rows),
            Kind::Text | Kind::Binary => {
                self.words.truncate(rows + 1);
                let end = self.words.last().copied().unwrap_or_default();
                self.bytes
                    .truncate(usize::try_from(end).unwrap_or_default());
            }
        }
    }

    /// Returns the buffers in Arrow's order: validity, then offsets if there are any, then the values.
    pub(super) fn finish(self) -> Vec<Buffer> {
        let validity = if self.nulls == 0 {
            Buffer::None
        } else {
            Buffer::Bytes(self.validity)
        };
        match self.kind {
            Kind::Bool | Kind::Uuid => vec![validity, Buffer::Bytes(self.bytes)],
            Kind::Decimal(..) => vec![validity, Buffer::Decimals(self.decimals)],
            Kind::Int64 | Kind::Double | Kind::Timestamp | Kind::LocalTimestamp | Kind::Time => {
                vec![validity, Buffer::Words(self.words)]
            }
            Kind::Date => vec![validity, Buffer::Days(self.days)],
            Kind::Text | Kind::Binary => vec![
                validity,
                Buffer::Words(self.words),
                Buffer::Bytes(self.bytes),
            ],
        }
    }
}

/// Returns the microseconds since midnight.
fn time_of_day(value: ValueRef<'_>) -> Result<i64> {
    let time = chrono::NaiveTime::from_value(value)?;
    let since = time.signed_duration_since(chrono::NaiveTime::MIN);
    Ok(since.num_microseconds().unwrap_or_default())
}

/// Converts a decimal number without an exponent to an integer, in units of the last of `scale` digits after the
/// decimal point.
fn scaled(value: ValueRef<'_>, precision: u8, scale: u8) -> Result<i128> {
    let text = <&str>::from_value(value)?;
    let parts = Decimal::parse(text).filter(|parts| parts.exponent == 0);
    let number = parts
        .and_then(|parts| {
            let missing = usize::from(scale).checked_sub(parts.fraction.len())?;
            let digits = parts.digits().chain(std::iter::repeat_n(0, missing));
            digits.map(i128::from).try_fold(0_i128, |number, digit| {
                number.checked_mul(10)?.checked_add(digit)
            })
        })
        .filter(|number| *number < 10_i128.pow(precision.into()))
        .ok_or_else(|| {
            Error::new(
                ErrorKind::Conversion,
                format!("{text} does not fit into {precision} digits with {scale} after the decimal point; read the column as text"),
            )
        })?;
    Ok(if text.starts_with('-') {
        -number
    } else {
        number
    })
}

fn last_bit(bits: &[u8], index: usize) -> bool {
    bits.get(index / 8)
        .is_some_and(|byte| byte & 1 << (index % 8) != 0)
}

fn truncate_bits(bits: &mut Vec<u8>, len: usize) {
    bits.truncate(len.div_ceil(8));
    if let (Some(last), used @ 1..) = (bits.last_mut(), len % 8) {
        // Appending a bit can set it, but never clears it.
        *last &= (1 << used) - 1;
    }
}

fn push_bit(bits: &mut Vec<u8>, index: usize, bit: bool) {
    if index.is_multiple_of(8) {
        bits.push(0);
    }
    if let Some(last) = bits.last_mut() {
        *last |= u8::from(bit) << (index % 8);
    }
}

/// Appends any value except a blob as text.
fn push_text(bytes: &mut Vec<u8>, value: ValueRef<'_>) -> Result<()> {
    let text = match value {
        ValueRef::Null => return Ok(()),
        ValueRef::Text(text)
        | ValueRef::Decimal(text)
        | ValueRef::Json(text)
        | ValueRef::Typed(_, text) => {
            bytes.extend_from_slice(text.as_bytes());
            return Ok(());
        }
        ValueRef::Bool(value) => value.to_string(),
        ValueRef::Int(value) => value.to_string(),
        ValueRef::Float(value) => value.to_string(),
        ValueRef::Timestamp(time) => time.to_rfc3339(),
        ValueRef::Date(date) => date.to_string(),
        ValueRef::Uuid(uuid) => uuid.to_string(),
        ValueRef::Blob(_) => {
            return Err(Error::new(
                ErrorKind::Conversion,
                "the value is of type blob, and the column is text",
            ));
        }
    };
    bytes.extend_from_slice(text.as_bytes());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::row::{Column, ServerType};
    use crate::value::terminated::Terminated;

    #[test]
    fn a_removed_row_leaves_no_bytes() {
        let day = chrono::NaiveDate::from_ymd_opt(2024, 2, 29).unwrap();
        let time = day.and_hms_opt(1, 2, 3).unwrap().and_utc().fixed_offset();
        for (kind, value) in [
            (Kind::Bool, ValueRef::Bool(true)),
            (Kind::Int64, ValueRef::Int(7)),
            (Kind::Double, ValueRef::Float(0.5)),
            (Kind::Text, ValueRef::Text("é")),
            (Kind::Binary, ValueRef::Blob(&[1, 2])),
            (Kind::Timestamp, ValueRef::Timestamp(time)),
            (Kind::Decimal(5, 2), ValueRef::Decimal("1.50")),
            (Kind::Date, ValueRef::Date(day)),
            (Kind::Time, ValueRef::Text("12:30:00.5")),
            (Kind::Uuid, ValueRef::Uuid(uuid::Uuid::from_u128(5))),
        ] {
            for rows in 0..18 {
                let (mut cut, mut plain) = (Builder::new(kind), Builder::new(kind));
                for row in 0..20 {
                    // The removed row is NULL if the row that replaces it is not.
                    let (value, wrong) = match row % 3 {
                        0 => (ValueRef::Null, value),
                        _ => (value, ValueRef::Null),
                    };
                    if row == rows {
                        cut.append(wrong).unwrap();
                        cut.truncate(rows);
                        cut.truncate(rows);
                    }
                    cut.append(value).unwrap();
                    plain.append(value).unwrap();
                }
                assert_eq!((cut.len, cut.nulls), (plain.len, plain.nulls), "{kind:?}");
                assert_eq!(cut.validity, plain.validity, "{kind:?}");
                assert_eq!(
                    (cut.words, cut.days, cut.decimals, cut.bytes),
                    (plain.words, plain.days, plain.decimals, plain.bytes),
                    "{kind:?} {rows}"
                );
            }
        }
    }

    #[test]
    fn a_column_has_the_type_that_loses_nothing() {
        let text = || Value::Text("a".into());
        for (values, kind) in [
            (vec![], None),
            (vec![Value::Null], None),
            (vec![Value::Null, Value::Int(1)], Some(Kind::Int64)),
            (vec![Value::Int(1), Value::Float(0.5)], Some(Kind::Double)),
            (
                vec![Value::Int(i64::MAX), Value::Float(0.5)],
                Some(Kind::Text),
            ),
            (vec![text(), Value::Blob(vec![0])], Some(Kind::Binary)),
            (vec![text(), Value::Int(1)], Some(Kind::Text)),
            (vec![Value::Bool(true)], Some(Kind::Bool)),
            (vec![Value::Bool(false), Value::Int(-1)], Some(Kind::Int64)),
        ] {
            assert_eq!(Kind::of_values(&values), kind, "{values:?}");
        }
    }

    #[test]
    fn a_decimal_number_is_a_multiple_of_its_last_digit() {
        let scaled = |text| scaled(ValueRef::Decimal(text), 5, 2);
        for (text, expected) in [("1.5", 150), ("-0.07", -7), ("999.99", 99_999), ("3", 300)] {
            assert_eq!(scaled(text).unwrap(), expected, "{text}");
        }
        for text in ["NaN", "Infinity", "1000", "1.234", "", "--1"] {
            let error = scaled(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Conversion, "{text}");
        }
    }

    #[test]
    fn decimal_numbers_have_the_scale_of_the_longest() {
        let decimals = |texts: &[&str]| -> Vec<Value> {
            let decimals = texts.iter().map(|text| Value::Decimal((*text).into()));
            decimals.chain([Value::Null]).collect()
        };
        let kind = |texts| Kind::of_decimals(&decimals(texts));
        assert_eq!(kind(&["1.5", "2", "-0.125"]), Some(Kind::Decimal(38, 3)));
        assert_eq!(kind(&["7"]), Some(Kind::Decimal(38, 0)));
        assert_eq!(kind(&[]), None);
        assert_eq!(kind(&[&format!("0.{:039}", 1)]), None);
        assert_eq!(Kind::of_decimals(&[Value::Int(1)]), None);
    }

    #[test]
    fn a_column_has_details_of_its_type() {
        let column = |kind, digits, has_time_zone| {
            let known = Column {
                name: Terminated::new("c"),
                value_type: Some(kind),
                declared_type: None,
                server_type: Some(ServerType {
                    name: Terminated::new("t"),
                    number: 1,
                    base_number: 1,
                    digits,
                    has_time_zone,
                    sent: Default::default(),
                }),
            };
            Columns::from_iter([known])
        };
        let decimal = |digits| column(ValueType::Decimal, Some(digits), None);
        for (kind, columns, format) in [
            (
                Kind::Timestamp,
                column(ValueType::Timestamp, None, Some(false)),
                "tsu:",
            ),
            (
                Kind::Timestamp,
                column(ValueType::Timestamp, None, Some(true)),
                "tsu:UTC",
            ),
            (Kind::Timestamp, Columns::named(["c"]), "tsu:UTC"),
            (Kind::Text, decimal((10, 2)), "d:10,2"),
            (Kind::Text, decimal((38, 38)), "d:38,38"),
            (Kind::Text, decimal((39, 2)), "U"),
            (Kind::Text, decimal((3, -2)), "U"),
            (Kind::Text, decimal((2, 5)), "U"),
            (Kind::Text, column(ValueType::Decimal, None, None), "U"),
            (Kind::Text, column(ValueType::Text, None, None), "U"),
        ] {
            assert_eq!(kind.in_column(&columns, 0).format(), format, "{columns:?}");
        }
    }

    #[test]
    fn nulls_are_bits_and_offsets_go_on_past_them() {
        let mut column = Builder::new(Kind::Text);
        for value in [ValueRef::Text("ab"), ValueRef::Null, ValueRef::Int(7)] {
            column.append(value).unwrap();
        }
        assert!(column.append(ValueRef::Blob(&[1])).is_err());
        assert_eq!((column.len(), column.nulls()), (3, 1));
        let [
            Buffer::Bytes(validity),
            Buffer::Words(offsets),
            Buffer::Bytes(bytes),
        ] = <[Buffer; 3]>::try_from(column.finish()).ok().unwrap()
        else {
            panic!("a column of text has three buffers");
        };
        assert_eq!(validity, [0b101]);
        assert_eq!(offsets, [0, 2, 2, 3]);
        assert_eq!(bytes, b"ab7");
    }
}
