//! A vector as an array of PostgreSQL or Picodata, which the driver passes as JSON.

use serde_json::value::RawValue;

use crate::error::Result;
use crate::value::convert::{FromValue, conversion_error, mismatch};
use crate::value::params::{BoundValue, ToValue};
use crate::value::{Value, ValueRef, time};

/// A vector as a parameter or a column: an array of PostgreSQL or Picodata, and a JSON array on dqlite.
///
/// A bare `Vec` always means bytes, so that `vec![1, 2]` and `Vec<_>` need no annotation.
///
/// ```no_run
/// # use quorate::{Array, Pool, Result};
/// fn tags(pool: &Pool, ids: Vec<i64>) -> Result<Vec<String>> {
///     let Array(tags) = pool.query_row("SELECT array_agg(tag) FROM item WHERE id = ANY($1)", [Array(ids)])?;
///     Ok(tags)
/// }
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Array<T>(pub Vec<T>);

impl<T: ToValue> ToValue for Array<T> {
    fn to_value(&self) -> Result<BoundValue<'_>> {
        let items = self.0.iter().enumerate().map(|(index, item)| {
            let item = item.to_value().map(|item| json_of(item.as_ref()));
            item.map_err(|error| error.context(format_args!("element {}", index + 1)))
        });
        let items = items.collect::<Result<Vec<_>>>()?;
        Ok(Value::Json(format!("[{}]", items.join(","))).into())
    }
}

fn json_of(value: ValueRef<'_>) -> String {
    let string = |text: &str| serde_json::Value::from(text).to_string();
    match value {
        ValueRef::Null => "null".to_owned(),
        ValueRef::Bool(truth) => truth.to_string(),
        ValueRef::Int(number) => number.to_string(),
        ValueRef::Float(number) if number.is_finite() => format!("{number:?}"),
        ValueRef::Float(number) => string(&number.to_string().replace("inf", "Infinity")),
        ValueRef::Text(text) | ValueRef::Decimal(text) | ValueRef::Typed(_, text) => string(text),
        ValueRef::Json(text) => text.to_owned(),
        ValueRef::Blob(bytes) => {
            let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            string(&format!("\\x{digits}"))
        }
        // In the format of a single parameter, with which SQLite compares one in UTC as a string.
        ValueRef::Timestamp(at) => {
            let at = time::with_whole_minutes(at);
            let mut text = at.date_naive().to_string();
            time::push_clock(&mut text, &at);
            string(&text)
        }
        ValueRef::Date(date) => string(&date.to_string()),
        ValueRef::Uuid(uuid) => string(&uuid.to_string()),
    }
}

impl<'a, T: for<'e> FromValue<'e>> FromValue<'a> for Array<T> {
    fn from_value(value: ValueRef<'a>) -> Result<Self> {
        let (ValueRef::Json(text) | ValueRef::Text(text)) = value else {
            return mismatch(value, "array");
        };
        let items: Vec<&RawValue> = serde_json::from_str(text).map_err(|error| {
            conversion_error(format!("the value is not an array: {error}")).with_source(error)
        })?;
        let items = items.iter().enumerate().map(|(index, item)| {
            element(item.get())
                .map_err(|error| error.context(format_args!("element {}", index + 1)))
        });
        items.collect::<Result<_>>().map(Array)
    }
}

fn element<T: for<'e> FromValue<'e>>(json: &str) -> Result<T> {
    T::from_value(match json {
        "null" => ValueRef::Null,
        _ if T::IS_DOCUMENT || json.starts_with(['[', '{']) => ValueRef::Json(json),
        "true" | "false" => ValueRef::Bool(json == "true"),
        _ if json.starts_with('"') => return from_string(json),
        _ => json.parse().map_or(ValueRef::Decimal(json), ValueRef::Int),
    })
}

/// JSON also has bytes, and floats that are not finite, as strings.
fn from_string<T: for<'e> FromValue<'e>>(json: &str) -> Result<T> {
    let text: String =
        serde_json::from_str(json).map_err(|error| conversion_error(error.to_string()))?;
    if let Some(Ok(value)) = bytes_of(&text).map(|bytes| T::from_value(ValueRef::Blob(&bytes))) {
        return Ok(value);
    }
    T::from_value(ValueRef::Text(&text)).or_else(|error| match &*text {
        "NaN" | "Infinity" | "-Infinity" => T::from_value(ValueRef::Decimal(&text)),
        _ => Err(error),
    })
}

fn bytes_of(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let pairs = text.strip_prefix("\\x")?.as_bytes().chunks(2);
    pairs
        .map(|pair| u8::try_from(digit(pair.first()?)? * 16 + digit(pair.get(1)?)?).ok())
        .collect()
}
