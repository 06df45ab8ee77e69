//! Keeps Picodata from cutting the fraction off a double because the same text has run with a whole one. `sql::doubles` has
//! the cause.

use std::borrow::Cow;

use postgres_types::Type;

use crate::sql::with_cast_doubles;
use crate::value::ValueRef;

/// Returns the text to send in place of one whose parameters have these type numbers, if it needs casts.
pub(crate) fn cast(text: &str, types: &[u32]) -> Option<String> {
    let double = Type::FLOAT8.oid();
    if !types.contains(&double) {
        return None;
    }
    with_cast_doubles(text, |index| types.get(index) == Some(&double))
}

/// Returns the text to send with `values` if the types of its parameters are not known, so that a cast could change them.
///
/// The server has a plan for each exact text (`query_id`). So white space at the end tells which values have a fraction:
/// a plan then gets only whole values for a parameter, or none.
pub(crate) fn by_fractions<'a>(text: Cow<'a, str>, values: &[ValueRef<'_>]) -> Cow<'a, str> {
    let has_fraction = |value: &ValueRef<'_>| match value {
        ValueRef::Float(number) => number.fract() != 0.0,
        ValueRef::Text(text) | ValueRef::Decimal(text) => {
            (text.trim().parse()).is_ok_and(|number: f64| number.fract() != 0.0)
        }
        _ => false,
    };
    if !values.iter().any(has_fraction) {
        return text;
    }
    let marks = (values.iter()).map(|value| if has_fraction(value) { '\t' } else { ' ' });
    text.chars().chain(marks).collect()
}
