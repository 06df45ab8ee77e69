//! Refuses the numbers that JSON would change in a value with parts: NaN and the infinities, which serde_json writes as `null`, and
//! a decimal number that is written as a float.

use serde::ser::{self, Serialize, Serializer};

use crate::value::structs::bind::{Unbound, decimal};
use crate::value::structs::shape::Shape;

pub(super) struct Finite;

type Checked<T = ()> = Result<T, Unbound>;

/// Defines methods that return `$result`.
macro_rules! accept {
    ($type:ty = $result:expr; $($method:ident($($argument:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Checked<$type> {
            $result
        })*
    };
}

/// Defines methods that check their last argument.
macro_rules! enter {
    ($($method:ident($receiver:ty $(, $argument:ty)*))*) => {
        $(fn $method<T: Serialize + ?Sized>(self: $receiver, $(_: $argument,)* part: &T) -> Checked {
            match Shape::of::<T>().is_decimal() {
                true => decimal(part).map(drop),
                false => part.serialize(Finite),
            }
        })*
    };
}

macro_rules! compounds {
    ($($name:ident: $($method:ident($($argument:ty),*))*;)*) => {
        $(impl ser::$name for Finite {
            type Ok = ();
            type Error = Unbound;
            enter!($($method(&mut Self $(, $argument)*))*);
            accept!(() = Ok(()); end());
        })*
    };
}

compounds! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(&'static str);
    SerializeStructVariant: serialize_field(&'static str);
}

impl Serializer for Finite {
    type Ok = ();
    type Error = Unbound;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, number: f32) -> Checked {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Checked {
        if number.is_finite() {
            return Ok(());
        }
        let message = format!(
            "it has the number {number}, which JSON lacks: bind it as a parameter of its own, such as an Array"
        );
        Err(Unbound::Refused(message))
    }

    accept! {
        () = Ok(());
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8]) serialize_none() serialize_unit()
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_unit_struct(&'static str) serialize_unit_variant(&'static str, u32, &'static str)
    }

    accept! {
        Self = Ok(Finite);
        serialize_seq(Option<usize>) serialize_tuple(usize) serialize_tuple_struct(&'static str, usize)
        serialize_map(Option<usize>) serialize_struct(&'static str, usize)
        serialize_tuple_variant(&'static str, u32, &'static str, usize)
        serialize_struct_variant(&'static str, u32, &'static str, usize)
    }

    enter! {
        serialize_some(Self) serialize_newtype_struct(Self, &'static str)
        serialize_newtype_variant(Self, &'static str, u32, &'static str)
    }
}
