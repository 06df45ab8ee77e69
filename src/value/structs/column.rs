//! Gives one column to serde. [`Row::get`] converts it, so a field accepts what its type does there.

use std::time::SystemTime;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime};
use serde::de::value::{BorrowedStrDeserializer, SeqDeserializer};
use serde::de::{Deserializer, Error as _, Visitor};
use serde::{Serialize, forward_to_deserialize_any};
use uuid::Uuid;

use crate::value::ValueRef;
use crate::value::convert::FromValue;
use crate::value::row::{Cell, Row};
use crate::value::structs::fault::Fault;
use crate::value::structs::is;

#[derive(Clone, Copy)]
pub(super) struct Column<'r, 'de> {
    pub(super) row: &'r Row<'de>,
    pub(super) index: usize,
}

impl<'de> Column<'_, 'de> {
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
        if is::<V::Value, rust_decimal::Decimal>() {
            return visitor.visit_str(&self.get::<rust_decimal::Decimal>()?.to_string());
        }
        #[cfg(feature = "time")]
        if is::<V::Value, time::OffsetDateTime>() {
            return self.through::<time::OffsetDateTime, V>(visitor);
        } else if is::<V::Value, time::PrimitiveDateTime>() {
            return self.through::<time::PrimitiveDateTime, V>(visitor);
        } else if is::<V::Value, time::Date>() {
            return self.through::<time::Date, V>(visitor);
        }
        other(visitor)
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

    /// Gives the value to a visitor that has not said what it expects, as that of a flattened field.
    fn as_it_is<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.row.value(self.index)? {
            ValueRef::Null => visitor.visit_unit(),
            ValueRef::Bool(truth) => visitor.visit_bool(truth),
            ValueRef::Int(number) if self.is_declared("BOOLEAN") => visitor.visit_bool(number != 0),
            ValueRef::Int(number) => visitor.visit_i64(number),
            ValueRef::Float(number) => visitor.visit_f64(number),
            ValueRef::Json(_) => self.json(visitor),
            ValueRef::Text(_) if self.is_declared("JSON") => self.json(visitor),
            ValueRef::Text(text) | ValueRef::Decimal(text) | ValueRef::Typed(_, text) => {
                visitor.visit_borrowed_str(text)
            }
            ValueRef::Blob(bytes) => visitor.visit_borrowed_bytes(bytes),
            ValueRef::Uuid(uuid) => visitor.visit_string(uuid.to_string()),
            ValueRef::Date(date) => visitor.visit_string(date.to_string()),
            ValueRef::Timestamp(time) => visitor.visit_string(
                if self.is_declared("DATE") && time.time() == NaiveTime::MIN {
                    time.date_naive().to_string()
                } else if self.row.columns().has_time_zone(self.index) == Some(false) {
                    format!("{:?}", time.naive_utc())
                } else {
                    time.to_rfc3339()
                },
            ),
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
        deserialize_f64 visit_f64,
        deserialize_char visit_borrowed_str,
        deserialize_identifier visit_borrowed_str,
        deserialize_string visit_string,
        deserialize_bytes visit_borrowed_bytes,
        deserialize_byte_buf visit_byte_buf,
    }

    forward_to_deserialize_any!(i128 u128 unit unit_struct);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        if is::<V::Value, serde_json::Value>() {
            return self.json(visitor);
        }
        self.known_or(visitor, |visitor| self.as_it_is(visitor))
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        #[cfg(feature = "time")]
        if is::<V::Value, time::OffsetDateTime>() {
            return visitor.visit_str(&self.get::<DateTime<FixedOffset>>()?.to_rfc3339());
        }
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
            let crate::value::array::Array::<Option<rust_decimal::Decimal>>(numbers) =
                self.get()?;
            let texts = numbers.iter().map(|one| one.map(|one| one.to_string()));
            let document: serde_json::Value = texts.collect();
            return document.deserialize_any(visitor).map_err(Fault::custom);
        }
        let is_bytes = match self.cell() {
            Cell::Blob(_) => true,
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
