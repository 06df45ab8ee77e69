//! Reads a document with its numbers as they are written.
//!
//! serde_json misses the nearest float of about one number in ten, unless it has a feature that every dependent crate would
//! inherit. With or without that, it drops the digits that a float cannot hold.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

use crate::error::{Error, Result};
use crate::value::convert::conversion_error;
use crate::value::decimal::{exact_float, is_same};

/// Parses a document. With `has_floats`, a float may be written with 17 digits where fewer would do, as C and SQLite do.
pub(super) fn parse(text: &str, has_floats: bool) -> Result<Value> {
    let mut value = serde_json::from_str(text).map_err(not_json)?;
    correct(&mut value, text.trim(), has_floats)?;
    Ok(value)
}

fn not_json(error: serde_json::Error) -> Error {
    conversion_error(format!("the text is not JSON: {error}")).with_source(error)
}

fn contains_float(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(contains_float),
        Value::Object(fields) => fields.values().any(contains_float),
        other => other.is_f64(),
    }
}

/// Gives each float in `value` the number in its `text`. serde_json has limited the depth.
fn correct(value: &mut Value, text: &str, has_floats: bool) -> Result<()> {
    if !contains_float(value) {
        return Ok(());
    }
    match value {
        Value::Array(items) => {
            let texts: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
            for (item, text) in items.iter_mut().zip(texts) {
                correct(item, text.get(), has_floats)?;
            }
        }
        Value::Object(fields) => {
            let texts: BTreeMap<String, &RawValue> =
                serde_json::from_str(text).map_err(not_json)?;
            for (name, text) in texts {
                if let Some(field) = fields.get_mut(&name) {
                    correct(field, text.get(), has_floats)?;
                }
            }
        }
        _ if is_same(&value.to_string(), text) => {}
        _ => {
            // Where two shortest texts are equally near, Rust and serde_json choose different ones.
            let is_written = |float: &f64| {
                is_same(&Value::from(*float).to_string(), text)
                    || has_floats && is_same(&format!("{float:.16e}"), text)
            };
            let float = exact_float(text).or_else(|| text.parse().ok().filter(is_written));
            *value = float.map(Value::from).ok_or_else(|| {
                conversion_error(
                    "a number has more digits than serde_json::Value keeps; read the column as a String, or cast the number \
                     to text or to a float in the statement",
                )
            })?;
        }
    }
    Ok(())
}
