//! Literals as parameters, so that their flows can be followed too.

use crate::sql::dialect::Dialect;
use crate::sql::parameters::flow::Flow;
use crate::sql::token::{TokenKind, Tokens};

/// Returns a statement of SQLite with numbered placeholders, and its strings and integers, whose numbers follow those of its `count`
/// parameters. The text is not meant to be run.
pub(crate) fn literals_as_parameters<'a>(
    sql: &'a str,
    flows: &[Flow],
    count: usize,
) -> (String, Vec<&'a str>) {
    let (mut text, mut copied, mut literals) = (String::new(), 0, Vec::new());
    let mut flows = flows.iter();
    for token in Tokens::new(sql, Dialect::Sqlite) {
        let written = sql.get(token.start..token.end).unwrap_or_default();
        let number = match token.kind {
            TokenKind::Parameter => flows.next().map_or(0, |flow| flow.index + 1),
            TokenKind::Text | TokenKind::Number
                if written.starts_with('\'') || written.parse::<i64>().is_ok() =>
            {
                literals.push(written);
                count + literals.len()
            }
            _ => continue,
        };
        text.extend([
            sql.get(copied..token.start).unwrap_or_default(),
            &format!("?{number} "),
        ]);
        copied = token.end;
    }
    (text + sql.get(copied..).unwrap_or_default(), literals)
}
