//! A fault of the server: a double whose first value in a text was whole is an integer in all later runs on that instance.

use std::collections::HashMap;

use rusqlite::types::Value;

use super::lexer::{Kind, Token};
use super::plan::Plan;
use super::types::Type;

/// Returns the indexes of the doubles that are used without a cast. An INSERT of bare values into a sharded table runs no SQL,
/// and has none.
pub fn loose(words: &[Token], types: &[Option<Type>], is_sharded: bool) -> Vec<usize> {
    let rows = words.iter().skip_while(|word| !word.is("values")).skip(1);
    let is_bare = |word: &Token| {
        matches!(word.kind, Kind::Param(_) | Kind::Number | Kind::Text)
            || ["(", ")", ",", "null", "true", "false"]
                .iter()
                .any(|one| word.is(one))
    };
    let mut rows = rows.take_while(|word| !word.is("on")).peekable();
    if is_sharded && words[0].is("insert") && rows.peek().is_some() && rows.all(is_bare) {
        return Vec::new();
    }
    let is_cast = |at: usize| matches!(&words[at + 1..], [cast, kind, ..] if (cast.is("::") || cast.is("as")) && kind.is("double"));
    let uses = words
        .iter()
        .enumerate()
        .filter_map(|(at, word)| match word.kind {
            Kind::Param(number) if !is_cast(at) => number.checked_sub(1),
            _ => None,
        });
    uses.filter(|index| types.get(*index) == Some(&Some(Type::Double)))
        .collect()
}

/// Changes the doubles of an ordered result as the server does: one that has no fraction of 2^-52 or more becomes an integer.
pub fn order(rows: &mut [Vec<Value>]) {
    for value in rows.iter_mut().flatten() {
        if let Value::Real(number) = value
            && number.is_normal()
            && number.fract().abs() < f64::EPSILON
        {
            *number = *number as i64 as f64;
        }
    }
}

/// Whether the first value was whole, by instance, text and parameter.
#[derive(Default)]
pub struct FirstValues(HashMap<(usize, String, usize), bool>);

impl FirstValues {
    pub fn apply(&mut self, node: usize, plan: &Plan, params: &mut [Value]) {
        for index in &plan.loose_doubles {
            if let Some(Value::Real(number)) = params.get_mut(*index) {
                let first = self.0.entry((node, plan.query.clone(), *index));
                if *first.or_insert(number.fract() == 0.0) {
                    *number = number.trunc();
                }
            }
        }
    }
}
