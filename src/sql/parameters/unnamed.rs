//! The result columns that SQLite names by their text. A change to that text has to give them their name with `AS`.

use std::ops::Range;

use crate::sql::dialect::Dialect;
use crate::sql::parameters::terms::Terms;
use crate::sql::token::{TokenKind, Tokens};

/// The words after a list of result columns. SQLite takes none of them for a name.
#[rustfmt::skip]
const ENDS: &[&str] = &["except", "from", "group", "having", "intersect", "limit", "on", "order", "returning", "union", "where"];
/// Reserved words after which an expression goes on.
const BEFORE_OPERAND: &[&str] = &[
    "and", "between", "collate", "escape", "from", "in", "is", "not", "or",
];
/// These are operators after an operand, and otherwise names.
const MATCHES: &[&str] = &["glob", "like", "match", "regexp"];

/// A result column without an alias.
#[derive(Debug, Clone)]
pub(crate) struct Unnamed {
    pub(crate) bytes: Range<usize>,
    /// Where the next token begins. The name includes the comments before that.
    pub(crate) next: usize,
}

fn next_token(sql: &str, from: usize) -> usize {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    tokens.skip_to(from);
    tokens.next().map_or(sql.len(), |token| token.start)
}

impl Terms<'_> {
    /// Returns those of the statement and of the queries that it selects from, in order. None lies within another.
    pub(super) fn unnamed_columns(&self) -> Vec<Unnamed> {
        let (mut found, mut at) = (Vec::new(), 0);
        while at < self.tokens.len() && !self.terms.is_empty() {
            let before = at.wrapping_sub(2);
            let mut goes_on = self.is_word(at, &["select", "returning"])
                && (self.kind(at.wrapping_sub(1)) != Some(TokenKind::Open)
                    || self.is_word(before, &["as", "from", "join", "materialized"])
                    || self.text(before) == ",");
            at += 1 + usize::from(goes_on && self.is_word(at + 1, &["all", "distinct"]));
            while goes_on {
                let (end, has_as) = self.end_of_column(at);
                if !has_as && end > at + 1 && self.ends_expression(end - 1) {
                    found.extend(self.bytes(at, end - 1).map(|bytes| Unnamed {
                        next: next_token(self.sql, bytes.end),
                        bytes,
                    }));
                }
                goes_on = self.kind(end) == Some(TokenKind::Comma);
                at = end + usize::from(goes_on);
            }
        }
        found
    }

    /// Returns the token behind a result column, and whether the column has an `AS` outside of parentheses.
    fn end_of_column(&self, first: usize) -> (usize, bool) {
        let (mut depth, mut has_as) = (0_usize, false);
        for (at, token) in self.tokens.iter().enumerate().skip(first) {
            match token.kind {
                TokenKind::Open => depth += 1,
                // Its END has the kind of a parenthesis.
                _ if self.is_word(at, &["case"]) => depth += 1,
                TokenKind::Close if depth > 0 => depth -= 1,
                _ if depth > 0 => {}
                TokenKind::Close | TokenKind::Comma | TokenKind::Semicolon => return (at, has_as),
                _ if self.is_word(at, ENDS) && !self.is_word(at - 1, &["distinct"]) => {
                    return (at, has_as);
                }
                _ => has_as |= self.is_word(at, &["as"]),
            }
        }
        (self.tokens.len(), has_as)
    }

    /// Reports whether the last token of a result column is proved to be no alias.
    fn ends_expression(&self, last: usize) -> bool {
        use TokenKind::{Close, Dot, Number, Operator, Parameter};
        let needs_operand =
            |at| matches!(self.kind(at), Some(Dot | Operator)) || self.is_word(at, BEFORE_OPERAND);
        let subject = last.wrapping_sub(2 + usize::from(self.is_word(last - 2, &["not"])));
        matches!(self.kind(last), Some(Close | Number | Parameter))
            || self.is_word(last, &["isnull", "notnull", "null"])
            || needs_operand(last - 1)
            || self.is_word(last - 1, MATCHES)
                && !needs_operand(subject)
                && !self.is_word(subject, MATCHES)
    }
}
