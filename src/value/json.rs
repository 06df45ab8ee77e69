//! Reads a document, with the nearest float for each number that is no integer of 64 bits.
//!
//! serde_json misses that of about one number in ten, unless it has a feature that every dependent crate would inherit.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Number, Value};

use crate::error::{Error, Result};
use crate::value::convert::conversion_error;
use crate::value::decimal::is_same;

pub(super) fn parse(text: &str) -> Result<Value> {
    let mut value = serde_json::from_str(text).map_err(not_json)?;
    correct(&mut value, text.trim())?;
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
fn correct(value: &mut Value, text: &str) -> Result<()> {
    if !contains_float(value) {
        return Ok(());
    }
    match value {
        Value::Array(items) => {
            let texts: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
            for (item, text) in items.iter_mut().zip(texts) {
                correct(item, text.get())?;
            }
        }
        Value::Object(fields) => {
            let texts: BTreeMap<String, &RawValue> =
                serde_json::from_str(text).map_err(not_json)?;
            for (name, text) in texts {
                if let Some(field) = fields.get_mut(&name) {
                    correct(field, text.get())?;
                }
            }
        }
        // With the feature `arbitrary_precision`, it has all digits.
        _ if is_same(&value.to_string(), text) => {}
        _ => {
            if let Some(number) = text.parse().ok().and_then(Number::from_f64) {
                *value = number.into();
            }
        }
    }
    Ok(())
}
