//! Takes the names and the values of a struct or a map.

use std::borrow::Cow;

use serde::ser::{Impossible, Serialize, SerializeMap, SerializeStruct, Serializer};

use crate::error::Error;
use crate::value::Value;
use crate::value::structs::bind::{Unbound, entry_of, refuse, value_of};
use crate::value::structs::is;

/// A field with an error of its own, which does not matter if it is left out. It has no value if serde has skipped it.
type Field = (Cow<'static, str>, Option<Result<Value, Error>>);

#[derive(Default)]
pub(super) struct All {
    pub(super) fields: Vec<Field>,
    /// Whether serde has not told of skipped fields, as for a map or a struct with `flatten`.
    pub(super) may_lack_some: bool,
}

pub(super) fn of(fields: &impl Serialize) -> Result<All, Error> {
    Ok(fields.serialize(Named::default())?)
}

#[derive(Default)]
struct Named {
    all: All,
    /// The name of a map's next value.
    key: String,
    /// Whether that is a field's. serde makes a map of a struct with `flatten`, and only its fields' names are a bare `str`.
    is_field: bool,
}

fn nameless() -> Unbound {
    let text = "`Fields` needs a struct with named fields, or a map with strings as keys; pass other values in a tuple";
    Unbound::Refused(text.to_owned())
}

impl Serializer for Named {
    type Ok = All;
    type Error = Unbound;
    type SerializeSeq = Impossible<All, Unbound>;
    type SerializeTuple = Self::SerializeSeq;
    type SerializeTupleStruct = Self::SerializeSeq;
    type SerializeTupleVariant = Self::SerializeSeq;
    type SerializeStructVariant = Self::SerializeSeq;
    type SerializeMap = Self;
    type SerializeStruct = Self;

    refuse! {
        nameless();
        serialize_bool(bool) -> All;
        serialize_i8(i8) -> All;
        serialize_i16(i16) -> All;
        serialize_i32(i32) -> All;
        serialize_i64(i64) -> All;
        serialize_u8(u8) -> All;
        serialize_u16(u16) -> All;
        serialize_u32(u32) -> All;
        serialize_u64(u64) -> All;
        serialize_f32(f32) -> All;
        serialize_f64(f64) -> All;
        serialize_char(char) -> All;
        serialize_str(&str) -> All;
        serialize_bytes(&[u8]) -> All;
        serialize_none() -> All;
        serialize_unit() -> All;
        serialize_unit_struct(&'static str) -> All;
        serialize_unit_variant(&'static str, u32, &'static str) -> All;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple(usize) -> Self::SerializeSeq;
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeSeq;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeSeq;
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<All, Unbound> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<All, Unbound> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<All, Unbound> {
        Err(nameless())
    }

    fn serialize_map(mut self, _: Option<usize>) -> Result<Self, Unbound> {
        self.all.may_lack_some = true;
        Ok(self)
    }

    fn serialize_struct(mut self, _: &'static str, len: usize) -> Result<Self, Unbound> {
        self.all.fields.reserve(len);
        Ok(self)
    }
}

impl SerializeStruct for Named {
    type Ok = All;
    type Error = Unbound;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Result<(), Unbound> {
        let value = value_of(value).map_err(Error::from);
        self.all.fields.push((name.into(), Some(value)));
        Ok(())
    }

    fn skip_field(&mut self, name: &'static str) -> Result<(), Unbound> {
        self.all.fields.push((name.into(), None));
        Ok(())
    }

    fn end(self) -> Result<All, Unbound> {
        Ok(self.all)
    }
}

impl SerializeMap for Named {
    type Ok = All;
    type Error = Unbound;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Unbound> {
        let Value::Text(key) = value_of(key)? else {
            return Err(nameless());
        };
        (self.key, self.is_field) = (key, is::<T, str>());
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Unbound> {
        let name = std::mem::take(&mut self.key);
        let value = match self.is_field {
            true => value_of(value),
            false => entry_of(value),
        };
        self.all
            .fields
            .push((name.into(), Some(value.map_err(Error::from))));
        Ok(())
    }

    fn end(self) -> Result<All, Unbound> {
        Ok(self.all)
    }
}
