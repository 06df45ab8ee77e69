//! Gives a row to serde: a struct by the names of the columns, a tuple by their order.
//!
//! Comparing names costs more than converting a number. So a struct gets its fields as a sequence once it is known which column
//! each has. If that fails, the row is read again by names, which also makes the error.

use serde::Deserialize;
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::error::{Error, Result};
use crate::value::convert::{check_width, conversion_error};
use crate::value::row::{Columns, Row};
use crate::value::structs::column::Column;
use crate::value::structs::fault::{Cause, Fault};
use crate::value::structs::is;

type Names = &'static [&'static str];

/// How the rows of one result become one type.
pub(crate) enum Plan {
    /// No more rows follow, so there is nothing to remember.
    OneRow,
    /// The first row is read by names, and chooses the plan.
    Undecided,
    /// The column of each field.
    Ordered(Box<[usize]>),
    /// Some field has no column, and the others have exactly the names of theirs.
    SameNames,
    /// Each name of a field that has no column is an alias, or each column has a field.
    ByNames,
    /// This name follows those of the columns. serde calls it repeated if it is another name of a field that has a column.
    Probing(&'static str),
}

impl<'a> Row<'a> {
    /// Returns the row as a type that implements serde's `Deserialize`, which may borrow strings and bytes from it.
    ///
    /// A field of a struct gets the column of its name, or else one that differs only in upper and lower case. A column without a
    /// field is skipped, unless the struct has `deny_unknown_fields`. A field without a column needs a default, or is an `Option`,
    /// and is an error if a column is skipped too: one of the two names may be wrong.
    /// A tuple gets the columns in order, a map gets them all by name, and any other type gets the only column.
    ///
    /// Values convert as in [`get`](Row::get). A variant without data is read from its name, and a list, a map or a nested
    /// struct from JSON or an array.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion), which names the field and the column. Two columns for one field
    /// are an error too. So are `serde(flatten)` and untagged enums, for which serde would guess the types of the columns.
    #[inline]
    pub fn deserialize<T: Deserialize<'a>>(&self) -> Result<T> {
        Plan::OneRow.read(self)
    }
}

impl Plan {
    #[inline]
    pub(crate) fn read<'de, T: Deserialize<'de>>(&mut self, row: &Row<'de>) -> Result<T> {
        match T::deserialize(Whole { row, plan: self }) {
            Ok(value) => Ok(value),
            Err(fault) => self.read_again(row, fault),
        }
    }

    #[cold]
    #[inline(never)]
    fn read_again<'de, T: Deserialize<'de>>(&mut self, row: &Row<'de>, fault: Fault) -> Result<T> {
        *self = Plan::ByNames;
        let value = T::deserialize(Whole { row, plan: self })
            .map_err(|fault| row.failed(explain(fault, row)))?;
        let Cause::Unmatched(mut fields, columns) = *fault.0 else {
            return Ok(value);
        };
        fields.retain(|name| {
            let plan = &mut Plan::Probing(name);
            !T::deserialize(Whole { row, plan })
                .is_err_and(|fault| matches!(*fault.0, Cause::Repeated(_)))
        });
        match fields.is_empty() {
            true => Ok(value),
            false => Err(row.failed(explain(Cause::Unmatched(fields, columns).into(), row))),
        }
    }

    fn of(columns: &Columns, fields: Names) -> Plan {
        let keys = || columns.names().map(|name| key(columns, name, fields));
        let order = fields
            .iter()
            .map(|field| keys().position(|key| key == *field));
        match order.collect() {
            Some(order) => Plan::Ordered(order),
            None if keys().eq(columns.names()) => Plan::SameNames,
            None => Plan::ByNames,
        }
    }
}

/// Returns the field that gets the column `name`, or that name if there is none.
fn key<'a>(columns: &Columns, name: &'a str, fields: Names) -> &'a str {
    if fields.contains(&name) {
        return name;
    }
    let is_free = |field: &str| !columns.names().any(|other| other == field);
    let mut fields = fields.iter().copied();
    (fields.find(|field| field.eq_ignore_ascii_case(name) && is_free(field))).unwrap_or(name)
}

/// Returns the error for a fault of the row as a whole.
fn explain(fault: Fault, row: &Row<'_>) -> Error {
    let names: Vec<_> = row.columns().names().collect();
    conversion_error(match *fault.0 {
        Cause::Placed(error) => return error,
        Cause::Missing(field) => format!(
            "field {field:?}: there is no such column: the row has {names:?}; select it, or give the field a default"
        ),
        Cause::Repeated(field) => return repeated(field, row.columns()),
        Cause::Unknown(name) => {
            format!(
                "column {name:?} has no field, and the struct denies unknown ones; do not select it"
            )
        }
        Cause::Unmatched(fields, columns) => format!(
            "the fields {fields:?} have no column, and the columns {columns:?} have no field; give a column the name of its field \
             with AS, or select only those with a field"
        ),
        Cause::Refused(text) => format!("the row of {names:?}: {text}"),
    })
}

/// Fails if both a field and a column are left over, as after `serde(rename)`. The field would get its default in silence.
#[inline(never)]
fn check_matched(columns: &Columns, fields: Names) -> Result<(), Fault> {
    let keys = || columns.names().map(|name| key(columns, name, fields));
    let unused = || keys().filter(|key| !fields.contains(key));
    if unused().next().is_none() {
        return Ok(());
    }
    let mut lacking = fields.to_vec();
    lacking.retain(|field| keys().all(|key| key != *field));
    match lacking.is_empty() {
        true => Ok(()),
        false => Err(Cause::Unmatched(lacking, unused().map(str::to_owned).collect()).into()),
    }
}

#[cold]
fn repeated(field: &str, columns: &Columns) -> Error {
    let names: Vec<_> = columns.names().collect();
    conversion_error(format!(
        "field {field:?}: several columns are for it: the row has {names:?}; rename one with AS"
    ))
}

struct Whole<'r, 'de> {
    row: &'r Row<'de>,
    plan: &'r mut Plan,
}

impl<'r, 'de> Whole<'r, 'de> {
    #[inline]
    fn only<T>(self, read: impl FnOnce(Column<'r, 'de>) -> Result<T, Fault>) -> Result<T, Fault> {
        let row = self.row;
        check_width(row, 1)?;
        read(Column::new(row, 0)).map_err(|fault| fault.at(row, 0).into())
    }
}

#[inline(always)]
fn in_order<'de, V: Visitor<'de>>(
    row: &Row<'de>,
    indexes: impl ExactSizeIterator<Item = usize>,
    visitor: V,
) -> Result<V::Value, Fault> {
    let mut columns = InOrder { row, indexes };
    let value = visitor.visit_seq(&mut columns)?;
    match columns.indexes.len() {
        0 => Ok(value),
        _ => Err(conversion_error("the type has not read all columns").into()),
    }
}

/// `fields` are needed only if their names may differ from those of the columns.
#[inline(never)]
fn by_names<'de, V: Visitor<'de>>(
    row: &Row<'de>,
    fields: Names,
    visitor: V,
) -> Result<V::Value, Fault> {
    visitor.visit_map(ByNames::new(row, fields))
}

macro_rules! of_only_column {
    ($($method:ident)*) => {
        $(#[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
            self.only(|column| column.$method(visitor))
        })*
    };
}

impl<'de> Deserializer<'de> for Whole<'_, 'de> {
    type Error = Fault;

    of_only_column! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option deserialize_unit
        deserialize_seq deserialize_identifier
    }

    #[inline(always)]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        let (row, columns) = (self.row, self.row.columns());
        let are_same = || {
            let mut fields = fields.iter().enumerate();
            fields.len() == columns.len()
                && fields.all(|(index, field)| columns.name(index) == Some(field))
        };
        match self.plan {
            Plan::Ordered(order) => in_order(row, order.iter().copied(), visitor),
            Plan::OneRow if are_same() => in_order(row, 0..fields.len(), visitor),
            Plan::OneRow => {
                check_matched(columns, fields)?;
                by_names(row, fields, visitor)
            }
            Plan::ByNames => by_names(row, fields, visitor),
            Plan::Probing(name) => visitor.visit_map(ByNames {
                probe: Some(name),
                ..ByNames::new(row, fields)
            }),
            Plan::SameNames => by_names(row, &[], visitor),
            Plan::Undecided => {
                check_matched(columns, fields)?;
                *self.plan = Plan::of(columns, fields);
                by_names(row, fields, visitor)
            }
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        // A map would keep the last of two values in silence.
        if !matches!(self.plan, Plan::SameNames) {
            let columns = self.row.columns();
            let mut names = columns.names().enumerate();
            if let Some((_, name)) =
                names.find(|(index, name)| columns.index_of(name) != Some(*index))
            {
                return Err(repeated(name, columns).into());
            }
            *self.plan = Plan::SameNames;
        }
        visitor.visit_map(ByNames {
            is_map: true,
            ..ByNames::new(self.row, &[])
        })
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        match self.row.len() == 1 || is::<V::Value, serde_json::Value>() {
            true => self.only(|column| column.deserialize_any(visitor)),
            false => self.deserialize_map(visitor),
        }
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Fault> {
        check_width(self.row, len)?;
        in_order(self.row, 0..len, visitor)
    }

    #[inline]
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.deserialize_tuple(len, visitor)
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.only(|column| column.deserialize_enum(name, variants, visitor))
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Fault> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Fault> {
        visitor.visit_unit()
    }
}

struct InOrder<'r, 'de, I> {
    row: &'r Row<'de>,
    indexes: I,
}

impl<'de, I: Iterator<Item = usize>> SeqAccess<'de> for InOrder<'_, 'de, I> {
    type Error = Fault;

    #[inline(always)]
    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Fault> {
        let (row, Some(index)) = (self.row, self.indexes.next()) else {
            return Ok(None);
        };
        match seed.deserialize(Column::new(row, index)) {
            Ok(value) => Ok(Some(value)),
            Err(fault) => Err(fault.at(row, index).into()),
        }
    }
}

struct ByNames<'r, 'de> {
    row: &'r Row<'de>,
    fields: Names,
    /// The column whose value comes next, and its field.
    index: usize,
    key: &'de str,
    /// Whether the type has asked for a map, not for a struct.
    is_map: bool,
    /// See [`Plan::Probing`].
    probe: Option<&'static str>,
}

impl<'r, 'de> ByNames<'r, 'de> {
    #[inline]
    fn new(row: &'r Row<'de>, fields: Names) -> Self {
        ByNames {
            row,
            fields,
            index: 0,
            key: "",
            is_map: false,
            probe: None,
        }
    }
}

impl<'de> MapAccess<'de> for ByNames<'_, 'de> {
    type Error = Fault;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Fault> {
        let columns = self.row.columns();
        let Some(name) = columns.name(self.index).or_else(|| self.probe.take()) else {
            return Ok(None);
        };
        self.key = match self.fields {
            [] => name,
            fields => key(columns, name, fields),
        };
        seed.deserialize(BorrowedStrDeserializer::new(self.key))
            .map(Some)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Fault> {
        let (row, index, key) = (self.row, self.index, self.key);
        self.index += 1;
        let is_entry = self.is_map;
        (seed.deserialize(Column {
            row,
            index,
            is_entry,
        }))
        .map_err(|fault| {
            fault
                .at(row, index)
                .context(format_args!("field {key:?}"))
                .into()
        })
    }
}
