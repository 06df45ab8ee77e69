//! A decimal number is sent as a text, so that a TEXT column keeps its digits. SQLite sorts every text after every number, so the
//! statement casts it where it is compared. It also does where SQLite would divide it as an integer.

use crate::dqlite::session::rewrite::operands::edits::{Edits, Layer};
use crate::dqlite::session::rewrite::operands::scales;
use crate::dqlite::session::rewrite::operands::ties::{self, Ties, is_long};
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{Comparison, Fate, Flow, Function, Path};
use crate::value::ValueRef;
use crate::value::decimal::{Decimal, exact_float};

/// Reports whether SQLite has an integer or a float that is equal to a decimal number.
pub(super) fn is_number(text: &str) -> bool {
    text.parse::<i64>().is_ok() || exact_float(text).is_some_and(f64::is_finite)
}

/// Makes a number of the decimal parameter `text`, where its place needs one.
pub(super) fn as_number(
    text: &str,
    flow: &Flow,
    edits: &mut Edits<'_>,
    ties: &mut Ties,
) -> Result<()> {
    // Arithmetic converts a text by itself.
    let is_ordered = |path: &Path| {
        path.functions
            .iter()
            .any(|one| matches!(one, Function::Numeric(_)))
            || path.arithmetic.is_empty()
                && matches!(path.fate, Fate::Compared(how) if how != Comparison::Equal)
    };
    // What is equal to no number can only be equal to a text.
    let is_equal = |path: &Path| {
        path.arithmetic.is_empty()
            && matches!(path.fate, Fate::Compared(Comparison::Equal) | Fate::Listed)
            && is_number(text)
    };
    if Decimal::parse(text).is_none() {
        // As texts, NaN and Infinity are greater than all numbers, as in PostgreSQL.
        let is_wrong =
            |path: &Path| !path.arithmetic.is_empty() || is_ordered(path) && text.starts_with('-');
        return match flow.paths().any(is_wrong) {
            true => Err(Error::new(
                ErrorKind::Misuse,
                "SQLite cannot compute with a decimal number that is not finite; pass a float",
            )),
            false => Ok(()),
        };
    }
    let (path, name) = (&flow.path, edits.name(flow));
    in_functions(text, flow, edits);
    let is_integer = text.parse::<i64>().is_ok();
    let is_stored = flow
        .later
        .iter()
        .any(|one| one.fate == Fate::Stored && one.arithmetic.is_empty());
    let is_needed = |one: &&Path| is_ordered(one) || is_equal(one) && one.columns.is_empty();
    let is_needed_later =
        path.arithmetic.is_empty() && flow.later.iter().any(|one| is_needed(&one));
    let mut kind = if is_integer { "NUMERIC" } else { "REAL" };
    for divided in flow.paths().filter(|one| one.is_in_division && is_integer) {
        // A column of a subquery that is also stored stays as it is.
        let place = if is_stored { divided } else { path };
        edits.wrap(&place.operand, Layer::Value, "CAST(", "AS REAL)");
        kind = if is_stored { kind } else { "REAL" };
    }
    // What else it is equal to, as further members of a list.
    let others = || match is_number(text) || path.faces_number {
        true => format!(",CAST({name} AS NUMERIC){}", scales::others(text, &name)),
        false => scales::others(text, &name),
    };
    if is_needed_later && is_stored && !is_number(text) {
        // The column of the subquery keeps the digits.
        for one in flow.later.iter().filter(is_needed) {
            edits.wrap(&one.operand, Layer::Cast, "CAST(", "AS NUMERIC)");
        }
    } else if is_needed_later {
        // The cast gives the column its affinity.
        edits.wrap(&path.operand, Layer::Cast, "CAST(", format!("AS {kind})"));
    } else if flow.equality.is_some() && path.arithmetic.is_empty() && scales::is_usual(text) {
        // A list has no affinity, so the index of a TEXT column stays in use.
        edits.replace_by_list(flow, format!("{name}{}", others()));
    } else if path.fate == Fate::Listed && path.arithmetic.is_empty() {
        if path.slot.bytes == flow.place {
            edits.wrap(&path.operand, Layer::Cast, "", others());
        } else if is_equal(path) {
            edits.wrap(&path.operand, Layer::Cast, "CAST(", "AS NUMERIC)");
        }
    } else if matches!(path.fate, Fate::Compared(_)) && path.arithmetic.is_empty() {
        let is_exact = ties.add(text, flow, path, edits);
        // A cast would make it equal to its neighbours in a TEXT column, and a numeric one needs none.
        let is_left_to_column = is_long(text)
            && !is_ordered(path)
            && !path.faces_number
            && (!is_number(text) || !path.is_subject && path.faces_column);
        if is_exact || !is_left_to_column {
            // The affinity of a cast converts a text on the other side too, but rules out the index of an expression.
            let open = if path.faces_number { "+CAST(" } else { "CAST(" };
            edits.wrap(&path.operand, Layer::Cast, open, "AS NUMERIC)");
        }
    }
    if is_needed_later && flow.is_only_source() {
        for one in flow.later.iter().filter(|one| one.arithmetic.is_empty()) {
            ties.add(text, flow, one, edits);
        }
    }
    Ok(())
}

/// Keeps the result of dividing integers where the floats agree with it. That has all digits beyond 2^53.
pub(super) fn keep_exact_quotient(flow: &Flow, values: &[ValueRef<'_>], edits: &mut Edits<'_>) {
    let is_cast = |one: &Flow| {
        one.path.is_in_division
            && matches!(values.get(one.index), Some(ValueRef::Decimal(text)) if text.parse::<i64>().is_ok())
    };
    if let Some(term) = &flow.path.quotient
        && is_cast(flow)
        && !flow.later.iter().any(|one| one.is_in_division)
    {
        let whole = edits.copy(term);
        let real = edits.copy_with(term, |one| match is_cast(one) {
            true => format!("({}+0.0)", edits.name(one)),
            false => edits.name(one),
        });
        // Two roundings of a float.
        let close = format!("-({whole}))<=abs(({whole})*3e-16) THEN {whole} ELSE {real} END");
        edits.wrap(term, Layer::Completion, "CASE WHEN abs(", close);
    }
}

fn in_functions(text: &str, flow: &Flow, edits: &mut Edits<'_>) {
    let name = edits.name(flow);
    for function in &flow.path.functions {
        match function {
            Function::Numeric(arguments) => {
                for one in arguments {
                    edits.wrap(one, Layer::Value, "", "+0");
                }
            }
            Function::Extreme(call, other, is_max)
                if is_long(text) || flow.path.fate == Fate::Stored =>
            {
                let (other, order) = (edits.part(other), if *is_max { ">" } else { "<" });
                let tie = ties::order(other, text, &name);
                let close = format!(
                    "WHEN (({other})+0,{tie}){order}({name}+0,0) THEN {other} ELSE {name} END"
                );
                edits.wrap(
                    call,
                    Layer::Completion,
                    format!("CASE WHEN typeof({other})<>'text' THEN"),
                    close,
                );
            }
            Function::Unless(call, column) if is_number(text) => {
                for one in column.iter().chain([&flow.place]) {
                    edits.wrap(one, Layer::Value, "", "+0");
                }
                edits.wrap(
                    call,
                    Layer::Completion,
                    "CASE WHEN",
                    format!("IS NOT NULL THEN {name} END"),
                );
            }
            Function::NullIf(call) if is_number(text) => {
                edits.wrap(call, Layer::Completion, "nullif(", format!(",{name}+0)"));
            }
            _ => {}
        }
    }
}
