//! The error of reading a row by serde, until its column and its field are known.

use std::fmt;

use serde::de::{self, Expected, Unexpected};

use crate::error::Error;
use crate::value::convert::conversion_error;
use crate::value::row::Row;

#[derive(Debug)]
pub(super) struct Fault(pub(super) Box<Cause>);

#[derive(Debug)]
pub(super) enum Cause {
    /// It says which column it is about, if any.
    Placed(Error),
    /// What the program's type has said.
    Refused(String),
    Missing(&'static str),
    Repeated(&'static str),
    Unknown(String),
    /// These names of fields have no column, while those columns have no field. A name may be an alias.
    Unmatched(Vec<&'static str>, Vec<String>),
}

impl Fault {
    /// Returns an error that names the column at `index`.
    #[cold]
    pub(super) fn at(self, row: &Row<'_>, index: usize) -> Error {
        match *self.0 {
            Cause::Placed(error) => error,
            _ => row.at(index, conversion_error(self.to_string())),
        }
    }
}

impl From<Cause> for Fault {
    #[cold]
    fn from(cause: Cause) -> Self {
        Fault(Box::new(cause))
    }
}

impl From<Error> for Fault {
    #[cold]
    fn from(error: Error) -> Self {
        Cause::Placed(error).into()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            Cause::Placed(error) => f.write_str(error.message()),
            Cause::Refused(text) => f.write_str(text),
            Cause::Missing(field) => write!(f, "the field {field:?} is missing"),
            Cause::Repeated(field) => write!(f, "the field {field:?} is repeated"),
            Cause::Unknown(name) => write!(f, "there is no field {name:?}"),
            Cause::Unmatched(fields, _) => write!(f, "the fields {fields:?} have no column"),
        }
    }
}

impl std::error::Error for Fault {}

impl de::Error for Fault {
    fn custom<T: fmt::Display>(text: T) -> Self {
        Cause::Refused(text.to_string()).into()
    }

    fn invalid_type(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        let found = match found {
            Unexpected::Unit => "null".to_owned(),
            other => other.to_string(),
        };
        Cause::Refused(format!("the value is {found}, not {wanted}")).into()
    }

    fn invalid_value(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        Self::invalid_type(found, wanted)
    }

    fn unknown_variant(name: &str, variants: &'static [&'static str]) -> Self {
        let wanted = format!("one of {variants:?}");
        Self::invalid_type(Unexpected::Str(name), &wanted.as_str())
    }

    fn missing_field(field: &'static str) -> Self {
        Cause::Missing(field).into()
    }

    fn duplicate_field(field: &'static str) -> Self {
        Cause::Repeated(field).into()
    }

    fn unknown_field(name: &str, _: &'static [&'static str]) -> Self {
        Cause::Unknown(name.to_owned()).into()
    }
}
