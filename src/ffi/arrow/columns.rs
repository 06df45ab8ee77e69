//! The columns of a record batch: their Arrow types, and the buffers that Arrow needs for them.
//!
//! dqlite's protocol does not declare the type of a column, so the values of the first batch decide it, unless the
//! caller declares it. Offsets have 64 bits, so no batch is too large for them.

use arrow_buffer::{BooleanBufferBuilder, Buffer, MutableBuffer};
use arrow_data::ArrayData;
use arrow_schema::{DataType, Field, TimeUnit};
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

    pub(super) fn data_type(self) -> DataType {
        match self {
            Kind::Bool => DataType::Boolean,
            Kind::Int64 => DataType::Int64,
            Kind::Double => DataType::Float64,
            Kind::Text => DataType::LargeUtf8,
            Kind::Binary => DataType::LargeBinary,
            Kind::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Kind::LocalTimestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Kind::Decimal(precision, scale) => DataType::Decimal128(precision, scale.cast_signed()),
            Kind::Date => DataType::Date32,
            Kind::Time => DataType::Time64(TimeUnit::Microsecond),
            Kind::Uuid => DataType::FixedSizeBinary(16),
        }
    }
}

/// A column that is being filled.
pub(super) struct Builder {
    kind: Kind,
    len: usize,
    /// The numbers of the rows that are NULL, or true. To set their bits at the end is faster than to append each bit.
    null_rows: Vec<usize>,
    true_rows: Vec<usize>,
    /// The values of a fixed width, or the offsets into `bytes`.
    values: MutableBuffer,
    /// The texts or blobs.
    bytes: Vec<u8>,
}

impl Builder {
    pub(super) fn new(kind: Kind) -> Self {
        // The alignment of the widest value lets realloc grow the buffer in place. Arrow's default makes it copy.
        let mut values = MutableBuffer::from(Vec::<i128>::new());
        if matches!(kind, Kind::Text | Kind::Binary) {
            values.push(0_i64);
        }
        Builder {
            kind,
            len: 0,
            null_rows: Vec::new(),
            true_rows: Vec::new(),
            values,
            bytes: Vec::new(),
        }
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    /// Appends a value. If it does not fit the type, fails and leaves the column unchanged.
    pub(super) fn append(&mut self, value: ValueRef<'_>) -> Result<()> {
        let values = &mut self.values;
        match self.kind {
            Kind::Bool if or_default(value)? => self.true_rows.push(self.len),
            Kind::Bool => {}
            Kind::Int64 => values.push(or_default::<i64>(value)?),
            Kind::Double => values.push(or_default::<f64>(value)?),
            Kind::Timestamp | Kind::LocalTimestamp => {
                values.push(or_default::<DateTime<FixedOffset>>(value)?.timestamp_micros());
            }
            Kind::Decimal(..) if value.is_null() => values.push(0_i128),
            Kind::Decimal(precision, scale) => values.push(scaled(value, precision, scale)?),
            Kind::Date => values.push(i32::try_from(days(or_default(value)?)).unwrap_or_default()),
            Kind::Time if value.is_null() => values.push(0_i64),
            Kind::Time => values.push(time_of_day(value)?),
            Kind::Uuid => values.extend_from_slice(or_default::<uuid::Uuid>(value)?.as_bytes()),
            Kind::Text => {
                push_text(&mut self.bytes, value)?;
                values.push(self.bytes.len() as i64);
            }
            Kind::Binary => {
                self.bytes.extend_from_slice(or_default(value)?);
                values.push(self.bytes.len() as i64);
            }
        }
        if value.is_null() {
            self.null_rows.push(self.len);
        }
        self.len += 1;
        Ok(())
    }

    /// Returns the first `rows` values. One more may follow them, from a row that a later column has refused.
    fn finish(self, rows: usize) -> ArrayData {
        assert!(rows <= self.len, "BUG: a column lacks rows");
        let bits = |marked: &[usize], mark: bool| {
            let mut bits = BooleanBufferBuilder::new(self.len);
            bits.append_n(self.len, !mark);
            marked.iter().for_each(|row| bits.set_bit(*row, mark));
            bits.truncate(rows);
            bits
        };
        let validity = (!self.null_rows.is_empty()).then(|| bits(&self.null_rows, false).into());
        let buffers = match self.kind {
            Kind::Bool => vec![bits(&self.true_rows, true).into()],
            Kind::Text | Kind::Binary => vec![self.values.into(), Buffer::from_vec(self.bytes)],
            _ => vec![self.values.into()],
        };
        let column = ArrayData::builder(self.kind.data_type()).len(rows);
        let column = column.nulls(validity).buffers(buffers);
        // SAFETY: `append` has written each row in the layout of the type, and text only from a `str`. Arrow's
        // validation would read all text a second time.
        unsafe { column.build_unchecked() }
    }
}

/// Returns the first `rows` rows of the columns, as a structure. Only the schema has the names of the columns.
pub(super) fn record_batch(columns: Vec<Builder>, rows: usize) -> ArrayData {
    let field = |column: &Builder| Field::new("", column.kind.data_type(), true);
    let batch = ArrayData::builder(DataType::Struct(columns.iter().map(field).collect()));
    let columns = columns.into_iter().map(|column| column.finish(rows));
    let batch = batch.len(rows).child_data(columns.collect());
    // SAFETY: each child has the type of its field, and `rows` values.
    unsafe { batch.build_unchecked() }
}

/// Converts a value. A NULL takes up the room of one, so it becomes the default.
fn or_default<'a, T: FromValue<'a> + Default>(value: ValueRef<'a>) -> Result<T> {
    Ok(Option::<T>::from_value(value)?.unwrap_or_default())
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
    use crate::ffi::arrow::ArrowSchema;
    use crate::value::row::{Column, ServerType};
    use crate::value::terminated::Terminated;

    #[test]
    fn a_batch_is_valid_and_lacks_its_refused_row() {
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
                let value = |row: usize| [ValueRef::Null, value, value][row % 3];
                for row in 0..rows {
                    cut.append(value(row)).unwrap();
                    plain.append(value(row)).unwrap();
                }
                cut.append(value(rows)).unwrap();
                let batch = record_batch(vec![cut], rows);
                batch.validate_full().unwrap();
                assert_eq!(batch.child_data()[0].null_count(), rows.div_ceil(3));
                assert_eq!(batch, record_batch(vec![plain], rows), "{kind:?} {rows}");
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
            let schema = ArrowSchema::try_from(kind.in_column(&columns, 0).data_type());
            assert_eq!(schema.unwrap().format(), format, "{columns:?}");
        }
    }

    #[test]
    fn nulls_are_bits_and_offsets_go_on_past_them() {
        let mut column = Builder::new(Kind::Text);
        for value in [ValueRef::Text("ab"), ValueRef::Null, ValueRef::Int(7)] {
            column.append(value).unwrap();
        }
        assert!(column.append(ValueRef::Blob(&[1])).is_err());
        let column = column.finish(3);
        assert_eq!(column.nulls().unwrap().validity(), [0b101]);
        assert_eq!(column.buffer::<i64>(0), [0, 2, 2, 3]);
        assert_eq!(column.buffers()[1].as_slice(), b"ab7");
    }
}
