//! Makes the value of a parameter from one field.

use std::alloc::Layout;
use std::fmt;
use std::time::SystemTime;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use serde::de::DeserializeOwned;
use serde::ser::{self, Impossible, Serialize, Serializer};
use uuid::Uuid;

use crate::error::{Error, ErrorKind};
use crate::value::Value;
use crate::value::array::Array;
use crate::value::params::ToValue;
use crate::value::structs::finite::Finite;
use crate::value::structs::hidden::Cover;
use crate::value::structs::shape::Shape;

/// Why serde has made no value.
#[derive(Debug)]
pub(super) enum Unbound {
    /// It has parts.
    Compound,
    /// It is a `SystemTime`, which has parts for serde.
    SystemTime,
    Refused(String),
}

impl fmt::Display for Unbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unbound::Compound | Unbound::SystemTime => "the value has parts",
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

pub(super) type Bound = Result<Value, Unbound>;

pub(super) fn value_of<T: Serialize + ?Sized>(field: &T) -> Bound {
    let shape = Shape::of::<T>();
    if let Some(bound) = known(field, shape) {
        return bound;
    }
    let cover = if shape.is_plain() {
        Cover::None
    } else if shape.is_formatted() {
        Cover::Format
    } else if std::mem::needs_drop::<T>() || !shape.is_all_of::<T>() {
        Cover::Owning
    } else {
        Cover::Inline
    };
    // While the first string still exists, only one that the field holds can be at its address again.
    let address = || field.serialize(Single::Address);
    let bound = match field.serialize(Single::Value(cover, &address)) {
        Err(Unbound::Compound) => {
            field.serialize(Finite)?;
            let document = serde_json::to_string(field);
            return document.map(Value::Json).map_err(ser::Error::custom);
        }
        Err(Unbound::SystemTime) => return through::<SystemTime>(field),
        other => other?,
    };
    let may_be_other = match bound {
        _ if cover == Cover::None => false,
        // It may be a decimal number that has lost digits.
        Value::Float(_) if shape.is_all_of::<T>() => size_of_val(field) > size_of::<f64>(),
        Value::Float(_) => decimals_are_floats(),
        // It may be a document, which is stored with its quotes.
        Value::Text(_) | Value::Bool(_) => {
            Layout::for_value(field) == Layout::new::<serde_json::Value>()
        }
        _ => false,
    };
    match may_be_other && is_transparent(field) {
        true => Err(cover.refusal()),
        false => Ok(bound),
    }
}

/// Reports whether a field writes a value itself, not by a newtype, whose content is seen, or as the name of a variant.
fn is_transparent<T: Serialize + ?Sized>(field: &T) -> bool {
    !matches!(field.serialize(Single::Address), Err(Unbound::Compound))
}

/// Binds a type that is more to the driver than to serde, or a vector of times as its `Array`.
fn known<T: Serialize + ?Sized>(field: &T, shape: Shape) -> Option<Bound> {
    if shape.is_string() || shape.is::<i64>() {
        return None;
    }
    let element = shape.element();
    macro_rules! times {
        ($($type:ty),*) => {
            $(if shape.is::<$type>() {
                return Some(through::<$type>(field));
            } else if element.is_some_and(Shape::is::<$type>) {
                let times = copy::<Vec<Option<$type>>>(field);
                return Some(times.and_then(|times| plain(Array(times))));
            })*
        };
    }
    if shape.mentions::<FixedOffset>() {
        times!(DateTime<FixedOffset>);
    }
    times!(DateTime<Utc>, NaiveDateTime, NaiveDate, SystemTime);
    #[cfg(feature = "time")]
    times!(time::OffsetDateTime, time::PrimitiveDateTime, time::Date);
    Some(if shape.is::<Uuid>() {
        through::<Uuid>(field)
    } else if shape.is::<serde_json::Value>() {
        serde_json::to_value(field).map_or_else(|error| Err(ser::Error::custom(error)), plain)
    } else if shape.is_byte_array() {
        through::<Vec<u8>>(field)
    } else if shape.is_decimal() {
        decimal(field)
    } else {
        return None;
    })
}

/// Binds a `rust_decimal::Decimal`, which is a string, a float or a number of serde_json, by the features of its crate.
pub(super) fn decimal<T: Serialize + ?Sized>(field: &T) -> Bound {
    match field.serialize(Single::PLAIN) {
        Ok(Value::Text(digits)) => Ok(Value::Decimal(digits)),
        Err(Unbound::Compound) => {
            (serde_json::to_string(field).map(Value::Decimal)).map_err(ser::Error::custom)
        }
        _ => {
            let text = "the feature `serde-float` of rust_decimal would round the number; give it \
                        `serde(with = \"rust_decimal::serde::str\")`, or bind it as a parameter of its own";
            Err(Unbound::Refused(text.to_owned()))
        }
    }
}

fn decimals_are_floats() -> bool {
    #[cfg(feature = "rust_decimal")]
    return decimal(&rust_decimal::Decimal::ONE).is_err();
    #[cfg(not(feature = "rust_decimal"))]
    false
}

/// For the value of a map. The members of a JSON object stand for the texts, numbers and nulls that they are, not for documents.
pub(super) fn entry_of<T: Serialize + ?Sized>(value: &T) -> Bound {
    let shape = Shape::of::<T>();
    let is_member = shape.is::<serde_json::Value>()
        || shape.is::<Option<()>>() && shape.inner().is::<serde_json::Value>();
    if !is_member {
        return value_of(value);
    }
    let member = serde_json::to_value(value).map_err(<Unbound as ser::Error>::custom)?;
    match member.serialize(Single::PLAIN) {
        Err(Unbound::Compound) => plain(member),
        single => single,
    }
}

fn copy<T: DeserializeOwned>(field: impl Serialize) -> Result<T, Unbound> {
    (serde_json::to_value(field).and_then(serde_json::from_value)).map_err(ser::Error::custom)
}

/// Binds a field as the `T` that it is.
fn through<T: DeserializeOwned + ToValue>(field: impl Serialize) -> Bound {
    plain(copy::<T>(field)?)
}

pub(super) fn plain(value: impl ToValue) -> Bound {
    match value.to_value() {
        Ok(bound) => Ok(bound.as_ref().to_owned()),
        Err(error) => Err(Unbound::Refused(error.message().to_owned())),
    }
}

/// Serializes what has no parts.
#[derive(Clone, Copy)]
enum Single<'a> {
    /// Returns the value. The function serializes the field again, for its `Address`.
    Value(Cover, &'a dyn Fn() -> Bound),
    /// Returns the address of a string as an integer. A newtype and a variant count as having parts.
    Address,
}

impl Single<'_> {
    const PLAIN: Single<'static> = Single::Value(Cover::None, &|| Ok(Value::Null));

    fn cover(self) -> Cover {
        match self {
            Single::Value(cover, _) => cover,
            Single::Address => Cover::None,
        }
    }

    /// Binds what a function of `serde(with)` passes on, which it may have made.
    fn passed<T: Serialize + ?Sized>(self, value: &T) -> Bound {
        known(value, Shape::of::<T>()).unwrap_or_else(|| value.serialize(self))
    }
}

fn address_of(text: &str) -> Value {
    Value::Int(text.as_ptr().addr() as i64)
}

macro_rules! by_to_value {
    ($($method:ident $type:ty,)*) => {
        $(fn $method(self, value: $type) -> Bound {
            match self.cover() {
                Cover::Format => Err(Cover::Format.refusal()),
                _ => plain(value),
            }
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

impl Serializer for Single<'_> {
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
    }

    refuse! {
        Unbound::Compound;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeSeq;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
        serialize_map(Option<usize>) -> Self::SerializeSeq;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
    }

    /// The types of `time` and arrays of bytes are tuples to serde.
    fn serialize_tuple(self, _: usize) -> Result<Self::SerializeSeq, Unbound> {
        Err(match self.cover() {
            Cover::None => Unbound::Compound,
            cover => cover.refusal(),
        })
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self::SerializeSeq, Unbound> {
        Err(match name {
            "SystemTime" => Unbound::SystemTime,
            _ => Unbound::Compound,
        })
    }

    fn serialize_str(self, text: &str) -> Bound {
        match self {
            Single::Value(cover, again) => {
                cover.text(text, || again().is_ok_and(|at| at == address_of(text)))
            }
            Single::Address => Ok(address_of(text)),
        }
    }

    fn collect_str<T: fmt::Display + ?Sized>(self, value: &T) -> Bound {
        let (shape, text) = (Shape::of::<T>(), value.to_string());
        if !shape.is_chronos_format() {
            self.cover().text(&text, || shape.is_string())
        } else if shape.mentions::<NaiveDateTime>() {
            through::<NaiveDateTime>(text)
        } else if shape.mentions::<NaiveDate>() {
            through::<NaiveDate>(text)
        } else if shape.mentions::<FixedOffset>() {
            through::<DateTime<FixedOffset>>(text)
        } else {
            through::<DateTime<Utc>>(text)
        }
    }

    fn serialize_bytes(self, value: &[u8]) -> Bound {
        plain(value)
    }

    fn serialize_char(self, value: char) -> Bound {
        Ok(Value::Text(value.into()))
    }

    fn serialize_none(self) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Bound {
        let is_string = Shape::of::<T>().is_string();
        match self {
            Single::Value(Cover::Format, _) => self.passed(value),
            _ if is_string => value.serialize(self),
            Single::Value(..) => value_of(value),
            Single::Address => Err(Unbound::Compound),
        }
    }

    fn serialize_unit(self) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Bound {
        Ok(Value::Null)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Bound {
        match self {
            Single::Value(..) => plain(variant),
            Single::Address => Err(Unbound::Compound),
        }
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Bound {
        match self {
            Single::Value(..) => value_of(value),
            Single::Address => Err(Unbound::Compound),
        }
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
        if !Shape::of::<I::Item>().is::<u8>() {
            return Err(Unbound::Compound);
        }
        let bytes = items
            .into_iter()
            .map(|item| match item.serialize(Single::PLAIN)? {
                Value::Int(byte) => u8::try_from(byte).map_err(ser::Error::custom),
                _ => Err(Unbound::Compound),
            });
        bytes.collect::<Result<_, _>>().map(Value::Blob)
    }
}
