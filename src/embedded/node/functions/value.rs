//! The arguments and results of functions.

use std::borrow::Cow;

/// A result, or the reason for which there is none. The error of the statement has the function's name before it.
pub(super) type Answer<T = Value<'static>> = Result<T, String>;

/// A value of SQLite.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value<'a> {
    Null,
    Integer(i64),
    Real(f64),
    Text(Cow<'a, str>),
    Blob(Cow<'a, [u8]>),
}

impl Value<'_> {
    pub(super) fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    pub(super) fn text(&self) -> Answer<&str> {
        match self {
            Value::Text(text) => Ok(text),
            other => Err(other.is_not("a text")),
        }
    }

    pub(super) fn text_or_null(&self) -> Answer<Option<&str>> {
        (!self.is_null()).then(|| self.text()).transpose()
    }

    pub(super) fn integer(&self) -> Answer<i64> {
        match self {
            Value::Integer(number) => Ok(*number),
            other => Err(other.is_not("an integer")),
        }
    }

    pub(super) fn real(&self) -> Answer<f64> {
        match self {
            Value::Integer(number) => Ok(*number as f64),
            Value::Real(number) => Ok(*number),
            other => Err(other.is_not("a number")),
        }
    }

    /// Returns the reason for refusing this value where `wanted` is needed.
    pub(super) fn is_not(&self, wanted: &str) -> String {
        let found = match self {
            Value::Null => "NULL",
            Value::Integer(_) => "an integer",
            Value::Real(_) => "a float",
            Value::Text(_) => "a text",
            Value::Blob(_) => "a blob",
        };
        format!("expected {wanted}, found {found}; convert it with CAST")
    }

    pub(super) fn to_static(&self) -> Value<'static> {
        match self {
            Value::Null => Value::Null,
            Value::Integer(number) => Value::Integer(*number),
            Value::Real(number) => Value::Real(*number),
            Value::Text(text) => Value::Text(text.to_string().into()),
            Value::Blob(bytes) => Value::Blob(bytes.to_vec().into()),
        }
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Value::Text(text.into())
    }
}

/// Returns the arguments as an array. SQLite has checked their number.
pub(super) fn fixed<'a, 'v, const N: usize>(
    arguments: &'a [Value<'v>],
) -> Answer<&'a [Value<'v>; N]> {
    (arguments.try_into()).map_err(|_| format!("expected {N} arguments"))
}
