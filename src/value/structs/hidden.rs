//! Binds a field whose type serde hides: one with `serde(with)`, or a type of the program that serializes as another, as with
//! `serde(transparent)`. Only what it writes can be seen.
//!
//! A string that the field holds is a string, whatever it looks like. One that is made for the call stands for another value.

use chrono::{DateTime, NaiveDate};
use uuid::Uuid;

use crate::value::Value;
use crate::value::decimal::Decimal;
use crate::value::structs::bind::{Bound, Unbound, plain};

/// What stands between the driver and the value of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cover {
    None,
    /// A function of `serde(with)`.
    Format,
    /// A type that owns no memory, and so no string.
    Inline,
    /// Any other type.
    Owning,
}

impl Cover {
    pub(super) fn refusal(self) -> Unbound {
        let text = match self {
            Cover::Format => {
                "its `serde(with)` writes it in another form than a parameter has; remove that, or give the field the type that is to \
                 be stored"
            }
            _ => {
                "its type hides from serde what it holds; remove any `serde(transparent)` or `serde(untagged)`, or give the field the type \
                 that is to be stored"
            }
        };
        Unbound::Refused(text.to_owned())
    }

    /// Binds a string. `is_held` reports whether the field holds it.
    pub(super) fn text(self, text: &str, is_held: impl FnOnce() -> bool) -> Bound {
        if self == Cover::None {
            return plain(text);
        }
        let meant = meaning(text);
        let has_date = text.get(..10).and_then(date).is_some();
        let is_doubtful = match self {
            Cover::Format => true,
            Cover::Inline => meant.is_some() || has_date,
            _ => matches!(meant, Some(Value::Timestamp(_))),
        };
        if !is_doubtful || is_held() {
            return plain(text);
        }
        meant
            .filter(|_| self != Cover::Owning)
            .ok_or_else(|| self.refusal())
    }
}

fn date(text: &str) -> Option<NaiveDate> {
    (text.parse().ok()).filter(|date: &NaiveDate| date.to_string() == text)
}

/// Returns the time that a text is in RFC 3339, or the value that a parameter would send as exactly this text.
fn meaning(text: &str) -> Option<Value> {
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return plain(time).ok();
    }
    if let Some(uuid) = (Uuid::try_parse(text).ok()).filter(|uuid| uuid.to_string() == text) {
        return Some(Value::Uuid(uuid));
    }
    let is_number = Decimal::parse(text).is_some_and(|number| {
        matches!(number.whole, [_] | [b'1'..=b'9', ..])
            && !text.contains(['+', 'e', 'E'])
            && !text.ends_with('.')
    });
    (is_number.then(|| Value::Decimal(text.to_owned()))).or_else(|| date(text).map(Value::Date))
}
