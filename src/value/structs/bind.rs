//! Makes the value of a parameter from one field.

use std::any::type_name;
use std::fmt;
use std::time::SystemTime;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use serde::de::DeserializeOwned;
use serde::ser::{self, Impossible, Serialize, Serializer};
use uuid::Uuid;

use crate::error::{Error, ErrorKind};
use crate::value::Value;
use crate::value::params::ToValue;
use crate::value::structs::finite::Finite;

/// Why serde has made no value.
#[derive(Debug)]
pub(super) enum Unbound {
    /// It has parts.
    Compound,
    Refused(String),
}

impl fmt::Display for Unbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unbound::Compound => "the value has parts",
            Unbound::Refused(text) => text,
        })
    }
}

impl std::error::Error for Unbound {}

impl ser::Error for Unbound {
    fn custom<T: fmt::Display>(text: T) -> Self {
        Unbound::Refused(text.to_string())
    }
}

impl From<Unbound> for Error {
    fn from(unbound: Unbound) -> Self {
        Error::new(ErrorKind::Misuse, unbound.to_string())
    }
}

type Bound = Result<Value, Unbound>;

/// Returns the name of a type without references and type parameters.
fn family<T: ?Sized>() -> &'static str {
    let name = type_name::<T>().trim_start_matches('&');
    name.split('<').next().unwrap_or(name)
}

pub(super) fn value_of<T: Serialize + ?Sized>(field: &T) -> Bound {
    let name = family::<T>();
    macro_rules! known {
        ($($type:ty),*) => {
            $(if name == family::<$type>() {
                return through::<$type>(field);
            })*
        };
    }
    if type_name::<T>().trim_start_matches('&') == type_name::<DateTime<FixedOffset>>() {
        return through::<DateTime<FixedOffset>>(field);
    }
    if type_name::<T>().trim_start_matches('&') == type_name::<Box<serde_json::Value>>() {
        return through::<serde_json::Value>(field);
    }
    known!(
        DateTime<Utc>,
        NaiveDateTime,
        NaiveDate,
        SystemTime,
        Uuid,
        serde_json::Value
    );
    #[cfg(feature = "rust_decimal")]
    known!(rust_decimal::Decimal);
    #[cfg(feature = "time")]
    known!(time::OffsetDateTime, time::PrimitiveDateTime, time::Date);
    if name.starts_with("[u8;") {
        return through::<Vec<u8>>(field);
    }
    match field.serialize(Single) {
        Err(Unbound::Compound) => {
            field.serialize(Finite)?;
            serde_json::to_string(field)
                .map(Value::Json)
                .map_err(ser::Error::custom)
        }
        other => other,
    }
}

/// For the value of a map. The members of a JSON object stand for the texts, numbers and nulls that they are, not for documents.
pub(super) fn entry_of<T: Serialize + ?Sized>(value: &T) -> Bound {
    if family::<T>() != family::<serde_json::Value>() {
        return value_of(value);
    }
    match value.serialize(Single) {
        Err(Unbound::Compound) => value_of(value),
        single => single,
    }
}

/// Binds a field as the `T` that it is.
fn through<T: DeserializeOwned + ToValue>(field: impl Serialize) -> Bound {
    let same = serde_json::to_value(field).and_then(serde_json::from_value::<T>);
    plain(same.map_err(<Unbound as ser::Error>::custom)?)
}

fn plain(value: impl ToValue) -> Bound {
    match value.to_value() {
        Ok(bound) => Ok(bound.as_ref().to_owned()),
        Err(error) => Err(Unbound::Refused(error.message().to_owned())),
    }
}

/// Serializes what has no parts.
struct Single;

macro_rules! by_to_value {
    ($($method:ident $type:ty,)*) => {
        $(fn $method(self, value: $type) -> Bound {
            plain(value)
        })*
    };
}

/// Defines methods of a serializer that fail with `$error`.
macro_rules! refuse {
    ($error:expr; $($method:ident($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<$result, Unbound> {
            Err($error)
        })*
    };
}
pub(super) use refuse;

impl Serializer for Single {
    type Ok = Value;
    type Error = Unbound;
    type SerializeSeq = Impossible<Value, Unbound>;
    type SerializeTuple = Self::SerializeSeq;
    type SerializeTupleStruct = Self::SerializeSeq;
    type SerializeTupleVariant = Self::SerializeSeq;
    type SerializeMap = Self::SerializeSeq;
    type SerializeStruct = Self::SerializeSeq;
    type SerializeStructVariant = Self::SerializeSeq;

    by_to_value! {
        serialize_bool bool,
        serialize_i8 i8,
        serialize_i16 i16,
        serialize_i32 i32,
        serialize_i64 i64,
        serialize_u8 u8,
        serialize_u16 u16,
        serialize_u32 u32,
        serialize_u64 u64,
        serialize_f32 f32,
        serialize_f64 f64,
        serialize_str &str,
        serialize_bytes &[u8],
    }

    refuse! {
        Unbound::Compound;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple(usize) -> Self::SerializeSeq;
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeSeq;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
        serialize_map(Option<usize>) -> Self::SerializeSeq;
        serialize_struct(&'static str, usize) -> Self::SerializeSeq;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
    }

    fn serialize_char(self, value: char) -> Bound {
        Ok(Value::Text(value.into()))
    }

    fn serialize_none(self) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Bound {
        value_of(value)
    }

    fn serialize_unit(self) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Bound {
        plain(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Bound {
        value_of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Bound {
        Err(Unbound::Compound)
    }

    /// Vectors and slices come here, and only the type tells that an empty one is of bytes.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Bound {
        if family::<I::Item>() != family::<u8>() {
            return Err(Unbound::Compound);
        }
        let bytes = items.into_iter().map(|item| match item.serialize(Single)? {
            Value::Int(byte) => u8::try_from(byte).map_err(ser::Error::custom),
            _ => Err(Unbound::Compound),
        });
        bytes.collect::<Result<_, _>>().map(Value::Blob)
    }
}
