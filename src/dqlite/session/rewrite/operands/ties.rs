//! Tells apart the decimal numbers in texts that are the same float.
//!
//! `x < CAST(? AS NUMERIC)` becomes `(x, order) < (CAST(? AS NUMERIC), 0)`, where `order` compares the digits. SQLite computes that
//! only if the floats are equal, and still looks `x` up in an index.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::dqlite::session::rewrite::operands::edits::{Edits, Layer};
use crate::sql::{Comparison, Fate, Flow, Path};
use crate::value::decimal::Decimal;

/// The most placeholders in a comparison, or between it and its parameter.
const MOST_BETWEEN: usize = 64;

/// Reports whether a decimal number is written with more digits than SQLite keeps.
pub(super) fn is_long(text: &str) -> bool {
    let count = |one: Decimal<'_>| one.digits().skip_while(|digit| *digit == 0).count();
    Decimal::parse(text).is_some_and(|one| count(one) > f64::DIGITS as usize)
        && text.parse::<i64>().is_err()
}

/// Returns an expression that is -1, 0 or 1 as the text `operand` is below, at or above the parameter `name`, whose value is `text`.
/// It is 0 unless both are the same float.
pub(super) fn order(operand: &str, text: &str, name: &str) -> String {
    case(operand, &branches(operand, text, name, "", &[-1, 1]))
}

fn case(operand: &str, branches: &str) -> String {
    format!(
        "CASE WHEN typeof({operand})<>'text' OR ({operand}) GLOB '*[^0-9.+-]*' THEN 0{branches} ELSE 0 END"
    )
}

fn branches(operand: &str, text: &str, name: &str, guard: &str, results: &[i8]) -> String {
    // The length of the whole part, and the digits without the zeros at the ends.
    let key = |one| format!("(instr(ltrim({one},'+-0')||'.','.'),rtrim(ltrim({one},'+-0'),'.0'))");
    let branch = |result: &i8| {
        let operator = if (*result < 0) == text.starts_with('-') {
            ">"
        } else {
            "<"
        };
        format!(
            " WHEN ({operand})+0={name}+0{guard} AND {}{operator}{} THEN {result}",
            key(operand),
            key(name)
        )
    };
    let is_plain = !text.contains(['e', 'E']);
    results.iter().filter(|_| is_plain).map(branch).collect()
}

/// An operand that gets another element.
struct Widened {
    bytes: Range<usize>,
    is_in_row: bool,
    branches: String,
}

/// The comparisons of a statement that need this.
#[derive(Default)]
pub(super) struct Ties {
    /// By their starts and ends.
    operands: BTreeMap<(usize, usize), Widened>,
    /// The bytes whose placeholders are named before their own places.
    named_early: Vec<Range<usize>>,
}

impl Ties {
    /// Adds the comparison at the end of a path of the decimal parameter `text`. Returns false if it stays one of floats.
    pub(super) fn add(
        &mut self,
        text: &str,
        flow: &Flow,
        path: &Path,
        edits: &mut Edits<'_>,
    ) -> bool {
        let is_in_row = path.row.is_some();
        let results: &[i8] = match path.fate {
            Fate::Compared(Comparison::Start) if !is_in_row => &[-1],
            Fate::Compared(Comparison::End) if !is_in_row => &[1],
            // The later columns of an index would be lost.
            Fate::Compared(Comparison::Start | Comparison::End) if !is_long(text) => return false,
            _ => &[-1, 1],
        };
        let (Some(opposite), [first, .., last]) = (
            path.sides.iter().find(|one| one.is_opposite_text),
            &*path.sides,
        ) else {
            return false;
        };
        let ahead = opposite.bytes.end..path.operand.end.max(flow.place.end);
        let early = edits.within(ahead.clone());
        let all = edits.within(first.bytes.start..last.bytes.end);
        // That one becomes a list.
        let is_listed = |one: &Flow| one.equality.is_some() && one.place == last.bytes;
        // No other number has the float of zero, and a search would visit each row that has it.
        let is_zero = !text.contains(|c| matches!(c, '1'..='9'));
        if early.len().max(all.len()) > MOST_BETWEEN || all.iter().any(is_listed) || is_zero {
            return false;
        }
        let name = edits.name(flow);
        // A CASE or a COALESCE may have chosen another value.
        let guard = match path.operand != flow.place && path.operand.contains(&flow.place.start) {
            true => format!(" AND ({})={name}", edits.copy(&path.operand)),
            false => String::new(),
        };
        self.named_early.push(ahead);
        for side in &path.sides {
            let (bytes, copy) = (side.bytes.clone(), edits.copy(&side.bytes));
            let widened = self.operands.entry((bytes.start, bytes.end));
            let all = &mut widened
                .or_insert(Widened {
                    bytes,
                    is_in_row,
                    branches: String::new(),
                })
                .branches;
            if side.is_opposite_text {
                // SQLite numbers names as it first meets them.
                let others = early.iter().filter(|_| early.len() > 1);
                all.extend(others.map(|one| format!(" WHEN 0 THEN {}", edits.name(one))));
                all.push_str(&branches(&copy, text, &name, &guard, results));
            }
        }
        if results.len() == 1 && path.faces_column {
            // Unlike the rows, this proves to the planner that the column is not NULL, as a partial index may require.
            let close = format!("AND {0}>={0})", edits.part(&opposite.bytes));
            edits.wrap(
                &(first.bytes.start..last.bytes.end),
                Layer::Completion,
                "(",
                close,
            );
        }
        true
    }

    /// Comes after all other changes.
    pub(super) fn write(self, edits: &mut Edits<'_>) {
        for bytes in self.named_early {
            for flow in edits.within(bytes) {
                edits.replace(flow, edits.name(flow));
            }
        }
        for one in self.operands.values() {
            let element = match one.branches.is_empty() {
                true => "0".to_owned(),
                false => case(&edits.copy(&one.bytes), &one.branches),
            };
            let (open, close) = if one.is_in_row { ("", "") } else { ("(", ")") };
            edits.wrap(&one.bytes, Layer::Row, open, format!(",{element}{close}"));
        }
    }
}
