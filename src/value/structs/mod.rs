//! Rows as a program's structs, and its structs as named parameters, by serde.
//!
//! serde has no timestamps, UUIDs or decimal numbers: their types pass through it as strings. So that a field is stored and read
//! as the same type is without serde, `bind` and `column` recognise those types by their names.

mod bind;
mod column;
mod fault;
mod finite;
mod named;
pub(crate) mod row;

use std::any::type_name;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, Result};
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
    pub fn without<'a>(&'a self, names: &'a [&str]) -> impl Params + 'a {
        Without(&self.0, names)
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
        Without(&self.0, &[]).with_values(run)
    }
}

struct Without<'a, T>(&'a T, &'a [&'a str]);

impl<T: Serialize> Params for Without<'_, T> {
    fn with_values<R>(&self, run: impl FnOnce(ParamsRef<'_>) -> Result<R>) -> Result<R> {
        let Without(fields, omitted) = *self;
        let all = named::of(fields)?;
        let names = || all.iter().map(|(name, _)| &**name);
        if let Some(unknown) = omitted
            .iter()
            .find(|one| !names().any(|name| name == **one))
        {
            let names: Vec<_> = names().collect();
            let text =
                format!("there is no field {unknown:?} to leave out: the fields are {names:?}");
            return Err(Error::new(ErrorKind::Misuse, text));
        }
        let kept = all.iter().filter(|(name, _)| !omitted.contains(&&**name));
        let kept = kept.map(|(name, value)| match value {
            Ok(value) => Ok((&**name, value.as_ref())),
            Err(error) => Err(error.copy().context(format_args!("field {name:?}"))),
        });
        run(ParamsRef::Named(&kept.collect::<Result<Vec<_>>>()?))
    }
}

/// Reports whether two types are the same. `TypeId` needs `'static`, which serde does not promise.
#[inline(always)]
fn is<T: ?Sized, U: ?Sized>() -> bool {
    type_name::<T>() == type_name::<U>()
}
