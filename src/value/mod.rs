//! Values: the types of parameters and columns, the same for both databases.

pub(crate) mod array;
pub(crate) mod convert;
pub(crate) mod decimal;
pub(crate) mod external;
mod json;
pub(crate) mod params;
pub(crate) mod row;
#[cfg(feature = "serde")]
pub(crate) mod structs;
pub(crate) mod terminated;
pub(crate) mod text;
pub(crate) mod time;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use uuid::Uuid;

/// PostgreSQL's number of the type `timestamp`.
const TIMESTAMP: u32 = 1114;

/// A value that borrows its text and bytes.
///
/// Rows return their columns as this type, borrowed from the receive buffer, and parameters are sent from it.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub enum ValueRef<'a> {
    /// SQL's NULL.
    Null,
    /// A boolean.
    ///
    /// dqlite sends a boolean only for a column declared BOOLEAN, and an integer for every other column. It sends NULL
    /// in such a column as false; select the column as an expression, `+done`, to tell them apart.
    Bool(bool),
    /// A signed 64-bit integer. Narrower integers are widened to it.
    Int(i64),
    /// A 64-bit IEEE 754 number. SQLite, and thus dqlite, stores NaN as NULL and, in a column of floats, -0.0 as 0.0.
    Float(f64),
    /// Text, always UTF-8.
    Text(&'a str),
    /// Bytes.
    Blob(&'a [u8]),
    /// A point in time, with the offset from UTC that it was given with.
    ///
    /// PostgreSQL's type `timestamp` has no time zone: such a column contains a day and a local time, with
    /// the offset 0 here. [`Columns::has_time_zone`](crate::Columns::has_time_zone) identifies such a column;
    /// read it as a `NaiveDateTime`. A parameter for such a column is stored with the local time of its own
    /// offset: 12:00+02:00 as 12:00. dqlite gets a parameter in UTC.
    Timestamp(DateTime<FixedOffset>),
    /// A calendar day.
    Date(NaiveDate),
    /// A universally unique identifier.
    Uuid(Uuid),
    /// A decimal number in its text form, which loses no digit.
    Decimal(&'a str),
    /// A JSON document in its text form. With PostgreSQL and Picodata also an array, both as a column and as a
    /// parameter: PostgreSQL's `WHERE id = ANY($1)` accepts `[1,2]`. An array is refused as a member of `IN (…)`.
    Json(&'a str),
    /// A parameter of a type that has no variant, such as `interval`: PostgreSQL's OID of the type, and the value in the
    /// server's text format. Unlike a [`Text`](ValueRef::Text), it keeps that type where the statement would give it another
    /// one. The text of a `timestamp` is `2024-01-31T12:00:00`, and for a `timestamptz` that is UTC. dqlite stores any as its
    /// text, and compares a `timestamptz` such as `2024-01-31` or `2024-01-31 12:00:00` as a time. Rows never return this variant.
    Typed(u32, &'a str),
}

/// A value that owns its text and bytes.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub enum Value {
    /// SQL's NULL.
    #[default]
    Null,
    /// A boolean.
    Bool(bool),
    /// A signed 64-bit integer.
    Int(i64),
    /// A 64-bit IEEE 754 number.
    Float(f64),
    /// Text.
    Text(String),
    /// Bytes.
    Blob(Vec<u8>),
    /// A point in time, with the offset from UTC that it was given with.
    Timestamp(DateTime<FixedOffset>),
    /// A calendar day.
    Date(NaiveDate),
    /// A universally unique identifier.
    Uuid(Uuid),
    /// A decimal number in its text form.
    Decimal(String),
    /// A JSON document in its text form.
    Json(String),
    /// See [`ValueRef::Typed`].
    Typed(u32, String),
}

/// The type of a value that is not NULL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ValueType {
    /// [`Value::Bool`]
    Bool,
    /// [`Value::Int`]
    Int,
    /// [`Value::Float`]
    Float,
    /// [`Value::Text`]
    Text,
    /// [`Value::Blob`]
    Blob,
    /// [`Value::Timestamp`]
    Timestamp,
    /// [`Value::Date`]
    Date,
    /// [`Value::Uuid`]
    Uuid,
    /// [`Value::Decimal`]
    Decimal,
    /// [`Value::Json`]
    Json,
}

impl ValueRef<'_> {
    /// Returns the name of the value's type, as used in error messages.
    pub fn type_name(&self) -> &'static str {
        match self {
            ValueRef::Null => "null",
            ValueRef::Bool(_) => "bool",
            ValueRef::Int(_) => "int",
            ValueRef::Float(_) => "float",
            ValueRef::Text(_) => "text",
            ValueRef::Blob(_) => "blob",
            ValueRef::Timestamp(_) => "timestamp",
            ValueRef::Date(_) => "date",
            ValueRef::Uuid(_) => "uuid",
            ValueRef::Decimal(_) => "decimal",
            ValueRef::Json(_) => "json",
            ValueRef::Typed(..) => "text",
        }
    }

    /// Returns the value that stands for a [`Typed`](ValueRef::Typed) one where its type is not asked for.
    #[inline]
    pub(crate) fn untyped(self) -> Self {
        match self {
            ValueRef::Typed(TIMESTAMP, text) => (text.parse::<NaiveDateTime>())
                .map_or(ValueRef::Text(text), |time| {
                    ValueRef::Timestamp(time.and_utc().fixed_offset())
                }),
            ValueRef::Typed(_, text) => ValueRef::Text(text),
            other => other,
        }
    }

    /// Reports whether the value is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, ValueRef::Null)
    }

    /// Returns the value with its own copy of text and bytes.
    pub fn to_owned(&self) -> Value {
        match *self {
            ValueRef::Null => Value::Null,
            ValueRef::Bool(value) => Value::Bool(value),
            ValueRef::Int(value) => Value::Int(value),
            ValueRef::Float(value) => Value::Float(value),
            ValueRef::Text(value) => Value::Text(value.into()),
            ValueRef::Blob(value) => Value::Blob(value.into()),
            ValueRef::Timestamp(value) => Value::Timestamp(value),
            ValueRef::Date(value) => Value::Date(value),
            ValueRef::Uuid(value) => Value::Uuid(value),
            ValueRef::Decimal(value) => Value::Decimal(value.into()),
            ValueRef::Json(value) => Value::Json(value.into()),
            ValueRef::Typed(number, text) => Value::Typed(number, text.into()),
        }
    }
}

impl Value {
    /// Returns the same value, borrowed.
    pub fn as_ref(&self) -> ValueRef<'_> {
        match self {
            Value::Null => ValueRef::Null,
            Value::Bool(value) => ValueRef::Bool(*value),
            Value::Int(value) => ValueRef::Int(*value),
            Value::Float(value) => ValueRef::Float(*value),
            Value::Text(value) => ValueRef::Text(value),
            Value::Blob(value) => ValueRef::Blob(value),
            Value::Timestamp(value) => ValueRef::Timestamp(*value),
            Value::Date(value) => ValueRef::Date(*value),
            Value::Uuid(value) => ValueRef::Uuid(*value),
            Value::Decimal(value) => ValueRef::Decimal(value),
            Value::Json(value) => ValueRef::Json(value),
            Value::Typed(number, text) => ValueRef::Typed(*number, text),
        }
    }
}

macro_rules! value_from {
    ($($type:ty => |$value:ident| $result:expr),* $(,)?) => {
        $(impl From<$type> for Value {
            fn from($value: $type) -> Self {
                $result
            }
        })*
    };
}

value_from! {
    bool => |value| Value::Bool(value),
    i8 => |value| Value::Int(value.into()),
    i16 => |value| Value::Int(value.into()),
    i32 => |value| Value::Int(value.into()),
    i64 => |value| Value::Int(value),
    u8 => |value| Value::Int(value.into()),
    u16 => |value| Value::Int(value.into()),
    u32 => |value| Value::Int(value.into()),
    f32 => |value| Value::Float(value.into()),
    f64 => |value| Value::Float(value),
    &str => |value| Value::Text(value.into()),
    String => |value| Value::Text(value),
    &[u8] => |value| Value::Blob(value.into()),
    Vec<u8> => |value| Value::Blob(value),
    DateTime<FixedOffset> => |value| Value::Timestamp(value),
    DateTime<Utc> => |value| Value::Timestamp(value.fixed_offset()),
    NaiveDate => |value| Value::Date(value),
    Uuid => |value| Value::Uuid(value),
    serde_json::Value => |value| Value::Json(value.to_string()),
    ValueRef<'_> => |value| value.to_owned(),
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    fn from(value: &'a Value) -> Self {
        value.as_ref()
    }
}
