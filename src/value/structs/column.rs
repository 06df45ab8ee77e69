//! Gives one column to serde. [`Row::get`] converts it, so a field accepts what its type does there.

use std::any::type_name;
use std::time::SystemTime;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use serde::de::value::{BorrowedStrDeserializer, SeqDeserializer};
use serde::de::{Deserializer, Error as _, Visitor};
use serde::{Serialize, forward_to_deserialize_any};
use uuid::Uuid;

use crate::value::ValueRef;
use crate::value::array::Array;
use crate::value::convert::FromValue;
use crate::value::row::{Cell, Row};
use crate::value::structs::fault::Fault;
use crate::value::structs::is;

#[derive(Clone, Copy)]
pub(super) struct Column<'r, 'de> {
    pub(super) row: &'r Row<'de>,
    pub(super) index: usize,
    /// Whether it is the value of a map, in which a `serde_json::Value` is a member of an object, and no document.
    pub(super) is_entry: bool,
}

/// Reports whether serde is about to buffer a value, and to convert it later by rules of its own.
fn is_buffer<T>() -> bool {
    let name = type_name::<T>();
    name.starts_with("serde") && name.contains("::content::Content")
}

impl<'r, 'de> Column<'r, 'de> {
    #[inline(always)]
    pub(super) fn new(row: &'r Row<'de>, index: usize) -> Self {
        Column {
            row,
            index,
            is_entry: false,
        }
    }

    #[inline(always)]
    fn get<T: FromValue<'de>>(self) -> Result<T, Fault> {
        Ok(self.row.get(self.index)?)
    }

    #[inline]
    fn cell(self) -> Cell {
        self.row.cell(self.index).unwrap_or(Cell::Null)
    }

    fn is_declared(self, name: &str) -> bool {
        let declared = self.row.columns().declared_type(self.index);
        declared.is_some_and(|declared| declared.eq_ignore_ascii_case(name))
    }

    fn json<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        let document: serde_json::Value = self.get()?;
        document.deserialize_any(visitor).map_err(Fault::custom)
    }

    /// Reads the column as `T`, and gives the visitor what `T` serializes.
    fn through<T, V>(self, visitor: V) -> Result<V::Value, Fault>
    where
        T: FromValue<'de> + Serialize,
        V: Visitor<'de>,
    {
        let form = serde_json::to_value(self.get::<T>()?);
        (form.and_then(|form| form.deserialize_any(visitor))).map_err(Fault::custom)
    }

    /// Reads a type for which serde asks in a way that depends on the features of its crate, or else calls `other`.
    #[inline]
    fn known_or<V: Visitor<'de>>(
        self,
        visitor: V,
        other: impl FnOnce(V) -> Result<V::Value, Fault>,
    ) -> Result<V::Value, Fault> {
        #[cfg(feature = "rust_decimal")]
        if is::<V::Value, rust_decimal::Decimal>()
            || is::<V::Value, Option<rust_decimal::Decimal>>()
        {
            return visitor.visit_str(&self.get::<rust_decimal::Decimal>()?.to_string());
        }
        #[cfg(feature = "time")]
        {
            // The visitor of a type's own format has that type as its parameter. The others are those of `serde(with)`.
            let is_own = type_name::<V>().contains(type_name::<V::Value>());
            if is::<V::Value, time::OffsetDateTime>() {
                return match is_own {
                    true => self.through::<time::OffsetDateTime, V>(visitor),
                    false => {
                        self.formatted(visitor, |time: DateTime<FixedOffset>| time.to_rfc3339())
                    }
                };
            } else if is::<V::Value, time::PrimitiveDateTime>() {
                return self.through::<time::PrimitiveDateTime, V>(visitor);
            } else if is::<V::Value, time::Date>() {
                return match is_own {
                    true => self.through::<time::Date, V>(visitor),
                    false => self.formatted(visitor, |date: NaiveDate| date.to_string()),
                };
            }
        }
        other(visitor)
    }

    /// Gives a time to a format of `serde(with)`. A text that the driver cannot read may be in that format.
    #[cfg(feature = "time")]
    fn formatted<T: FromValue<'de>, V: Visitor<'de>>(
        self,
        visitor: V,
        format: fn(T) -> String,
    ) -> Result<V::Value, Fault> {
        match self.get() {
            Ok(time) => visitor.visit_str(&format(time)),
            Err(fault) => visitor.visit_borrowed_str(self.get().map_err(|_| fault)?),
        }
    }

    /// Reads a vector as an `Array`. Returns `None` if the visitor makes another type, or the column is no such array.
    fn array<T, V>(self) -> Option<serde_json::Value>
    where
        T: for<'e> FromValue<'e> + Serialize,
        V: Visitor<'de>,
    {
        if !is::<V::Value, Vec<T>>() && !is::<V::Value, Vec<Option<T>>>() {
            return None;
        }
        // 0.6 has stored the elements in serde's format.
        let Array::<Option<T>>(elements) = self.get().ok()?;
        serde_json::to_value(elements).ok()
    }

    fn timestamp<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        if let Cell::Text(span) | Cell::TimeText(span) = self.cell()
            && let bytes @ [
                _,
                _,
                _,
                _,
                b'-',
                _,
                _,
                b'-',
                ..,
                b'+' | b'-',
                _,
                _,
                b':',
                _,
                _,
            ] = self.row.span(span)
            && bytes.get(16) == Some(&b':')
            && let Ok(text) = str::from_utf8(bytes)
        {
            // chrono reads the driver's format itself, which saves parsing it twice.
            return visitor.visit_borrowed_str(text);
        }
        visitor.visit_str(&self.get::<DateTime<FixedOffset>>()?.to_rfc3339())
    }

    /// Gives the value to a visitor that has not said what it expects.
    fn as_it_is<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.row.value(self.index)? {
            ValueRef::Null => visitor.visit_unit(),
            ValueRef::Bool(truth) => visitor.visit_bool(truth),
            ValueRef::Int(number) if self.is_declared("BOOLEAN") => visitor.visit_bool(number != 0),
            ValueRef::Int(number) => visitor.visit_i64(number),
            // A `serde_json::Value` would make it null.
            ValueRef::Float(number)
                if !number.is_finite() && is::<V::Value, serde_json::Value>() =>
            {
                self.json(visitor)
            }
            ValueRef::Float(number) => visitor.visit_f64(number),
            ValueRef::Json(_) => self.json(visitor),
            ValueRef::Text(_) if self.is_declared("JSON") || self.is_declared("JSONB") => {
                self.json(visitor)
            }
            ValueRef::Text(text) | ValueRef::Decimal(text) | ValueRef::Typed(_, text) => {
                visitor.visit_borrowed_str(text)
            }
            ValueRef::Blob(bytes) => visitor.visit_borrowed_bytes(bytes),
            ValueRef::Uuid(uuid) => visitor.visit_string(uuid.to_string()),
            ValueRef::Date(date) => visitor.visit_string(date.to_string()),
            ValueRef::Timestamp(time) => match self.cell() {
                Cell::TimeText(_) => visitor.visit_borrowed_str(self.get()?),
                Cell::UnixTime(seconds) => visitor.visit_i64(seconds),
                _ if self.row.columns().has_time_zone(self.index) == Some(false) => {
                    visitor.visit_string(format!("{:?}", time.naive_utc()))
                }
                _ => visitor.visit_string(time.to_rfc3339()),
            },
        }
    }
}

macro_rules! by_get {
    ($($method:ident $visit:ident,)*) => {
        $(#[inline(always)]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
            visitor.$visit(self.get()?)
        })*
    };
}

impl<'de> Deserializer<'de> for Column<'_, 'de> {
    type Error = Fault;

    by_get! {
        deserialize_bool visit_bool,
        deserialize_i8 visit_i8,
        deserialize_i16 visit_i16,
        deserialize_i32 visit_i32,
        deserialize_i64 visit_i64,
        deserialize_u8 visit_u8,
        deserialize_u16 visit_u16,
        deserialize_u32 visit_u32,
        deserialize_u64 visit_u64,
        deserialize_f32 visit_f32,
        deserialize_char visit_borrowed_str,
        deserialize_identifier visit_borrowed_str,
        deserialize_string visit_string,
        deserialize_bytes visit_borrowed_bytes,
        deserialize_byte_buf visit_byte_buf,
    }

    forward_to_deserialize_any!(i128 u128 unit unit_struct);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        if is_buffer::<V::Value>() {
            return Err(Fault::custom(
                "with `serde(flatten)`, an untagged enum or a row as a tagged one, serde guesses the type of a column; read each \
                 struct from the row by itself, or give the field a type without these, such as `serde_json::Value`",
            ));
        }
        // The second is the visitor of an enum with `serde(tag)`.
        if is::<V::Value, serde_json::Value>() && !self.is_entry
            || type_name::<V>().contains("::TaggedContentVisitor<")
        {
            return self.json(visitor);
        }
        self.known_or(visitor, |visitor| self.as_it_is(visitor))
    }

    #[inline(always)]
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        self.known_or(visitor, |visitor| visitor.visit_f64(self.get()?))
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        if is::<V::Value, DateTime<FixedOffset>>() {
            self.timestamp(visitor)
        } else if is::<V::Value, NaiveDateTime>() {
            visitor.visit_str(&format!("{:?}", self.get::<NaiveDateTime>()?))
        } else if is::<V::Value, NaiveDate>() {
            visitor.visit_str(&self.get::<NaiveDate>()?.to_string())
        } else if is::<V::Value, Uuid>() {
            visitor.visit_bytes(self.get::<Uuid>()?.as_bytes())
        } else {
            self.known_or(visitor, |visitor| visitor.visit_borrowed_str(self.get()?))
        }
    }

    #[inline(always)]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.cell() {
            Cell::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        // JSON's numbers would pass through f64.
        #[cfg(feature = "rust_decimal")]
        if is::<V::Value, Vec<rust_decimal::Decimal>>()
            || is::<V::Value, Vec<Option<rust_decimal::Decimal>>>()
        {
            let Array::<Option<rust_decimal::Decimal>>(numbers) = self.get()?;
            let texts = numbers.iter().map(|one| one.map(|one| one.to_string()));
            let document: serde_json::Value = texts.collect();
            return document.deserialize_any(visitor).map_err(Fault::custom);
        }
        let times = (self.array::<NaiveDateTime, V>())
            .or_else(|| self.array::<DateTime<Utc>, V>())
            .or_else(|| self.array::<SystemTime, V>());
        #[cfg(feature = "time")]
        let times = (times.or_else(|| self.array::<time::OffsetDateTime, V>()))
            .or_else(|| self.array::<time::PrimitiveDateTime, V>())
            .or_else(|| self.array::<time::Date, V>());
        if let Some(times) = times {
            return times.deserialize_any(visitor).map_err(Fault::custom);
        }
        let is_bytes = match self.cell() {
            Cell::Blob(_) => type_name::<V::Value>().contains("u8"),
            Cell::Json(_) => false,
            _ => is::<V::Value, Vec<u8>>(),
        };
        match is_bytes {
            true => {
                SeqDeserializer::new(self.get::<&[u8]>()?.iter().copied()).deserialize_any(visitor)
            }
            false => self.json(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Fault> {
        self.known_or(visitor, |visitor| self.deserialize_seq(visitor))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.json(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        self.json(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Fault> {
        // serde's visitor for that type returns the time since 1970.
        match name == "SystemTime" && is::<V::Value, std::time::Duration>() {
            true => self.through::<SystemTime, V>(visitor),
            false => self.json(visitor),
        }
    }

    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Fault> {
        let text: &str = self.get()?;
        let has_data = text.starts_with('{') && !variants.contains(&text);
        if has_data || matches!(self.cell(), Cell::Json(_)) {
            let document: serde_json::Value = self.get()?;
            return (document.deserialize_enum(name, variants, visitor)).map_err(Fault::custom);
        }
        visitor.visit_enum(BorrowedStrDeserializer::new(text))
    }

    #[inline]
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        visitor.visit_unit()
    }
}
