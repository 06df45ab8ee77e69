//! Keeps Picodata from cutting the fraction off a double because the same text has run with a whole one. The cause is in
//! `sql::parameters::doubles`.

use std::borrow::Cow;

use postgres_types::Type;

use crate::postgres::own_types::{OwnTypes, is_whole};
use crate::postgres::statements::ToDescribe;
use crate::sql::{bare_doubles, with_casts, with_fewer_casts};
use crate::value::ValueRef;

fn is_double(types: &[u32]) -> impl Fn(usize) -> bool {
    |index| types.get(index) == Some(&Type::FLOAT8.oid())
}

/// Returns the text to send for any values, in place of one on sharded tables whose parameters have these type numbers, if it
/// needs casts.
pub(crate) fn cast(text: &str, types: &[u32]) -> Option<String> {
    with_casts(text, &bare_doubles(text, false, is_double(types)), |_| {
        false
    })
}

/// Returns the texts to prepare in place of one that needs casts: the first, and one for when the server refuses that.
///
/// The first statement of a text gets the rule by which some values have another one, such as whole doubles that may be keys. That
/// one declares their types.
pub(crate) fn other_texts(
    asked: &mut ToDescribe<'_>,
    types: &[u32],
    is_global: bool,
) -> [Option<String>; 2] {
    let places = match types.contains(&Type::FLOAT8.oid()) {
        true => bare_doubles(&asked.text, is_global, is_double(types)),
        false => Vec::new(),
    };
    let typing = &mut asked.typing;
    typing.rule.get_or_insert_with(|| {
        let keys = places.iter().filter(|place| place.may_be_key());
        OwnTypes::for_picodata(&asked.text, types, &keys.map(|place| place.index).collect())
    });
    let is_declared = |index| {
        (typing.declared)
            .binary_search_by_key(&index, |one| one.0)
            .is_ok()
    };
    [
        with_casts(&asked.text, &places, is_declared),
        with_fewer_casts(&asked.text, &places, is_declared),
    ]
}

/// Returns the text to send with `values` if the types of its parameters are not known, so that a cast could change them.
///
/// The server has a plan for each exact text (`query_id`). So white space at the end tells which values have a fraction:
/// a plan then gets only whole values for a parameter, or none.
pub(crate) fn by_fractions<'a>(text: Cow<'a, str>, values: &[ValueRef<'_>]) -> Cow<'a, str> {
    let has_fraction = |value: &ValueRef<'_>| is_whole(*value) == Some(false);
    if !values.iter().any(has_fraction) {
        return text;
    }
    let marks = (values.iter()).map(|value| if has_fraction(value) { '\t' } else { ' ' });
    text.chars().chain(marks).collect()
}
