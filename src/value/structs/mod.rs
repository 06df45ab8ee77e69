//! Rows as a program's structs, and its structs as named parameters, by serde.
//!
//! serde has no timestamps, UUIDs or decimal numbers: their types pass through it as strings. So that a field is stored and read
//! as the same type is without serde, `bind` and `column` recognise those types by their names. They refuse a shape for which serde
//! hides too much.

mod bind;
mod column;
mod fault;
mod finite;
mod hidden;
mod named;
pub(crate) mod row;
mod shape;

use std::any::type_name;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, Result};
use crate::value::ValueRef;
use crate::value::convert::FromRow;
use crate::value::params::{Params, ParamsRef};
use crate::value::row::Row;

/// A struct as named parameters, or as the row of `query_row`.
///
/// Each field is the parameter of its name. PostgreSQL and Picodata need the option `placeholders=named` for that. A field that
/// the statement does not use is an error; see [`without`](Fields::without). A variant without data is bound as its name, and a
/// list, a map or a nested struct as the JSON that `serde_json` writes. [`Row::deserialize`] says how a row is read.
///
/// ```no_run
/// use quorate::{Fields, Pool, Result};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Item {
///     id: i64,
///     name: String,
/// }
///
/// fn copy(pool: &Pool, id: i64) -> Result<u64> {
///     let Fields::<Item>(item) = pool.query_row("SELECT * FROM item WHERE id = ?", [id])?;
///     pool.execute("INSERT INTO item (name) VALUES (:name)", Fields(&item).without(&["id"]))
/// }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fields<T>(pub T);

impl<T: Serialize> Fields<T> {
    /// Returns the parameters without these fields, such as a key that the database chooses. A name that is not that of a field is an
    /// error of the call.
    pub fn without<'a>(&'a self, names: &'a [&str]) -> ChosenFields<'a, T> {
        ChosenFields {
            fields: &self.0,
            omitted: names,
            nullable: &[],
        }
    }

    /// Returns the parameters with NULL for these fields whenever `skip_serializing_if` skips them. serde does not tell whether
    /// the value of a skipped field is `None`, or one such as 0, so any other skipped field is an error of the call.
    pub fn or_null<'a>(&'a self, names: &'a [&str]) -> ChosenFields<'a, T> {
        self.without(&[]).or_null(names)
    }
}

impl<'a, T: Deserialize<'a>> FromRow<'a> for Fields<T> {
    #[inline]
    fn from_row(row: &Row<'a>) -> Result<Self> {
        row.deserialize().map(Fields)
    }
}

impl<T: Serialize> Params for Fields<T> {
    fn with_values<R>(&self, run: impl FnOnce(ParamsRef<'_>) -> Result<R>) -> Result<R> {
        self.without(&[]).with_values(run)
    }
}

/// The parameters that [`Fields::without`] and [`Fields::or_null`] return.
#[derive(Debug)]
pub struct ChosenFields<'a, T> {
    fields: &'a T,
    omitted: &'a [&'a str],
    nullable: &'a [&'a str],
}

impl<'a, T> ChosenFields<'a, T> {
    /// See [`Fields::or_null`].
    #[must_use]
    pub fn or_null(self, names: &'a [&str]) -> Self {
        ChosenFields {
            nullable: names,
            ..self
        }
    }
}

impl<T: Serialize> Params for ChosenFields<'_, T> {
    fn with_values<R>(&self, run: impl FnOnce(ParamsRef<'_>) -> Result<R>) -> Result<R> {
        let mut all = named::of(self.fields)?;
        for given in self.omitted.iter().chain(self.nullable) {
            let names = || all.fields.iter().map(|(name, _)| &**name);
            if names().any(|name| name == *given) {
                continue;
            }
            if !all.may_lack_some {
                let names: Vec<_> = names().collect();
                let text = format!("there is no field {given:?}: the fields are {names:?}");
                return Err(Error::new(ErrorKind::Misuse, text));
            }
            all.fields.push(((*given).to_owned().into(), None));
        }
        let kept = (all.fields.iter()).filter(|(name, _)| !self.omitted.contains(&&**name));
        let kept = kept.map(|(name, value)| match value {
            Some(Ok(value)) => Ok((&**name, value.as_ref())),
            Some(Err(error)) => Err(error.copy().context(format_args!("field {name:?}"))),
            None if self.nullable.contains(&&**name) => Ok((&**name, ValueRef::Null)),
            None => Err(Error::new(
                ErrorKind::Misuse,
                format!(
                    "field {name:?}: `skip_serializing_if` hides its value; if that is None, add `.or_null(&[{name:?}])` to \
                     `Fields`, or else remove the attribute"
                ),
            )),
        });
        run(ParamsRef::Named(&kept.collect::<Result<Vec<_>>>()?))
    }
}

/// Reports whether two types are the same. `TypeId` needs `'static`, which serde does not promise.
#[inline(always)]
fn is<T: ?Sized, U: ?Sized>() -> bool {
    type_name::<T>() == type_name::<U>()
}
