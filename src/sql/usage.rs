//! Whether the place of each parameter in a statement of PostgreSQL settles its type.

use std::collections::HashMap;

use crate::sql::dialect::Dialect;
use crate::sql::operand::{Role, operands};
use crate::sql::parameter::Numbering;
use crate::sql::token::{Token, TokenKind, Tokens};

/// How much the type of a parameter may matter, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usage {
    /// It is cast, or is the whole value for a column.
    Converted,
    /// It is one side of a comparison.
    Compared,
    /// It is computed with, or returned.
    Computed,
}

/// The clause that the tokens within one pair of parentheses are in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    Other,
    /// After INSERT, before its VALUES or SELECT.
    Insert,
    /// The VALUES of an INSERT, between its rows.
    Rows,
    /// A list whose elements go to columns.
    Columns,
    /// The assignments after SET.
    Set,
    /// The columns of another SELECT or VALUES, which are texts unless they have a type.
    Query,
}

/// The words that end a list of columns, or of assignments.
const ENDS: &[&str] = &["from", "where", "returning", "on", "union"];

/// Returns the usage of each parameter, by its index: the highest of its places. Returns none for a number that the server does
/// not allow.
pub(crate) fn usages(sql: &str, dialect: Dialect) -> Vec<Usage> {
    let tokens: Vec<Token> = Tokens::new(sql, dialect).collect();
    let roles = operands(sql, dialect).into_iter();
    let roles: HashMap<_, _> = roles.map(|one| (one.place.start, one.role)).collect();
    let kind = |at: usize| tokens.get(at).map(|token| token.kind);
    let is_word = |at: usize, words: &[&str]| {
        (tokens.get(at)).is_some_and(|token| words.iter().any(|word| token.is_word(sql, word)))
    };
    let assigns = |at: usize| tokens.get(at).is_some_and(|token| token.text(sql) == "=");
    let (mut numbering, mut found) = (Numbering::new(dialect), Vec::new());
    let (mut clause, mut outer) = (Clause::Other, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        let before = at.wrapping_sub(1);
        match token.kind {
            TokenKind::Open | TokenKind::OpenBracket => {
                let is_row = clause == Clause::Rows
                    || clause == Clause::Set
                        && assigns(before)
                        && kind(before.wrapping_sub(1)) == Some(TokenKind::Close);
                outer.push(clause);
                clause = match is_row {
                    true => Clause::Columns,
                    false
                        if clause == Clause::Query
                            && (kind(before) == Some(TokenKind::Comma)
                                || is_word(before, &["values"])) =>
                    {
                        Clause::Query
                    }
                    false => Clause::Other,
                };
            }
            TokenKind::Close | TokenKind::CloseBracket => {
                clause = outer.pop().unwrap_or(Clause::Other);
            }
            TokenKind::Word => {
                clause = match clause {
                    _ if is_word(at, &["insert"]) => Clause::Insert,
                    _ if is_word(at, &["set"]) => Clause::Set,
                    Clause::Insert if is_word(at, &["values"]) => Clause::Rows,
                    Clause::Insert if is_word(at, &["select"]) => Clause::Columns,
                    Clause::Other if is_word(at, &["select", "values"]) => Clause::Query,
                    _ if is_word(at, ENDS) && !is_word(before, &["distinct"]) => Clause::Other,
                    same => same,
                };
            }
            TokenKind::Parameter => {
                let Ok(number) = numbering.native(*token, sql) else {
                    return Vec::new();
                };
                let begins = match clause {
                    Clause::Set => assigns(before),
                    Clause::Columns => {
                        matches!(kind(before), Some(TokenKind::Open | TokenKind::Comma))
                            || is_word(before, &["select"])
                    }
                    _ => false,
                };
                // A word after a whole element is its name, or begins the next clause.
                let ends = matches!(
                    kind(at + 1),
                    None | Some(TokenKind::Close | TokenKind::Comma | TokenKind::Semicolon)
                ) || is_word(at + 1, ENDS)
                    || is_word(at + 1, &["as", "when"]);
                let usage = match roles.get(&token.start) {
                    Some(Role::Cast) => Usage::Converted,
                    Some(Role::InnerMember) if clause == Clause::Query => Usage::Computed,
                    None if begins && ends => Usage::Converted,
                    Some(_) if !faces_untyped(&tokens, at) => Usage::Compared,
                    _ => Usage::Computed,
                };
                let index = (number as usize).saturating_sub(1);
                found.resize(found.len().max(index + 1), Usage::Converted);
                if let Some(known) = found.get_mut(index) {
                    *known = usage.max(*known);
                }
            }
            _ => {}
        }
    }
    found
}

/// Reports whether an operator joins the parameter at `at` with another one or with a string, which have no type to give it.
fn faces_untyped(tokens: &[Token], at: usize) -> bool {
    fn faces<'a>(side: impl Iterator<Item = &'a Token>) -> bool {
        let mut others = (side.enumerate()).filter(|(_, one)| one.kind != TokenKind::Operator);
        others.next().is_some_and(|(distance, other)| {
            distance > 0 && matches!(other.kind, TokenKind::Parameter | TokenKind::Text)
        })
    }
    faces(tokens.iter().take(at).rev()) || faces(tokens.iter().skip(at + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a letter for each parameter: stored or cast, `=`, or `*`.
    fn letters(sql: &str) -> String {
        let letter = |usage| match usage {
            Usage::Converted => 's',
            Usage::Compared => '=',
            Usage::Computed => '*',
        };
        usages(sql, Dialect::Postgres)
            .into_iter()
            .map(letter)
            .collect()
    }

    #[test]
    fn only_a_whole_value_for_a_column_or_a_cast_is_converted() {
        for (sql, expected) in [
            ("SELECT $1, a / $2, round($3), $4::int", "***s"),
            ("INSERT INTO t (a) VALUES ($1, $2 + 1), (f($3), $4)", "s**s"),
            ("INSERT INTO t VALUES (ARRAY[$1, $2, $3])", "***"),
            ("INSERT INTO t SELECT $1, a / $2, $3 FROM u", "s*s"),
            ("INSERT INTO t SELECT * FROM (VALUES ($1)) AS v", "*"),
            ("INSERT INTO t VALUES ($1) RETURNING ($2), $3", "s**"),
            (
                "INSERT INTO t VALUES ($1) ON CONFLICT (a) DO UPDATE SET a = $2",
                "ss",
            ),
            ("UPDATE t SET a = $1, b = b * $2 WHERE c = $3", "s*="),
            ("UPDATE t SET (a, b) = ($1, $2), c = ($3)", "ss*"),
            ("UPDATE t SET a = $1 WHERE b / $1 > 0", "*"),
            ("SELECT max(x) FROM (VALUES ($1), ($2)) AS v (x)", "**"),
            ("SELECT a IN ($1, $2) OR a BETWEEN $3 AND $4", "===="),
            ("SELECT $1 <= $2, $3 < '10', $4 < a", "***="),
            ("SELECT $3", "ss*"),
        ] {
            assert_eq!(letters(sql), expected, "{sql}");
        }
    }

    #[test]
    fn each_parameter_of_a_text_at_random_has_a_usage() {
        let words = "$1 $2 $3 = < ( ) [ ] , ; a in set insert values select from 'x' :: é";
        let words: Vec<_> = words.split(' ').collect();
        let mut random = fastrand::Rng::with_seed(12);
        for _ in 0..20_000 {
            let sql = (0..random.usize(0..12)).filter_map(|_| random.choice(&words));
            let sql = sql.copied().collect::<Vec<_>>().join(" ");
            let count = (1..=3).rfind(|number| sql.contains(&format!("${number}")));
            assert_eq!(letters(&sql).len(), count.unwrap_or(0), "{sql}");
        }
    }
}
