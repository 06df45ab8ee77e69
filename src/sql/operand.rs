//! What a statement does with each of its parameters, as far as the tokens around it tell.

use std::ops::Range;

use crate::sql::dialect::Dialect;
use crate::sql::parameter::Numbering;
use crate::sql::token::{Token, TokenKind, Tokens};

/// A place where a parameter is a whole operand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Operand {
    /// The index of the parameter, counted from 0.
    pub(crate) index: usize,
    /// The bytes of its placeholder.
    pub(crate) place: Range<usize>,
    pub(crate) role: Role,
}

/// What is done with a parameter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Role {
    /// `x = ?`, `x <> ?` or `? = column`.
    Equal {
        /// The bytes of the operator and the placeholder and, if that comes first, of the column.
        whole: Range<usize>,
        /// The bytes of the column that follows the placeholder; else empty.
        column: Range<usize>,
        is_negated: bool,
    },
    /// `x >= ?`, `x < ?` or `x BETWEEN ? AND y`: equal values count as greater ones.
    Start,
    /// `x <= ?`, `x > ?` or `x BETWEEN y AND ?`: equal values count as smaller ones.
    End,
    /// `x IN (?)`.
    Member,
    /// `x IN ((?))`, `x IN (VALUES (?))` or `x IN (SELECT ?)`.
    InnerMember,
    /// `?::type` or `CAST(? AS type)`.
    Cast,
}

/// What is known of the tokens within one pair of parentheses.
#[derive(Default)]
struct Level {
    /// The role of a parameter that stands alone between the commas.
    element: Option<Role>,
    /// Whether `=` assigns, as it does after SET.
    assigns: bool,
    /// The number of BETWEEN whose AND has not come yet.
    betweens: usize,
}

/// Returns the places where a parameter has one of the roles, in the order of the text. Returns none for several
/// statements, and for a parameter number that the server does not allow.
pub(crate) fn operands(sql: &str, dialect: Dialect) -> Vec<Operand> {
    let tokens: Vec<Token> = Tokens::new(sql, dialect).collect();
    let is_end = |token: &&Token| token.kind == TokenKind::Semicolon;
    let mut after_first =
        (tokens.iter().skip_while(is_end)).skip_while(|token| token.kind != TokenKind::Semicolon);
    if !after_first.all(|token| is_end(&token)) {
        return Vec::new();
    }
    let scan = Scan {
        sql,
        tokens: &tokens,
    };
    let mut numbering = Numbering::new(dialect);
    let (mut level, mut outer, mut found) = (Level::default(), Vec::new(), Vec::new());
    // The position of the last AND that belongs to a BETWEEN.
    let mut second_bound = None;
    for (at, token) in tokens.iter().enumerate() {
        let before = at.wrapping_sub(1);
        match token.kind {
            TokenKind::Open => {
                let element = match level.element {
                    _ if scan.is_word(before, &["in"]) => Some(Role::Member),
                    Some(_) if scan.begins_element(at) => Some(Role::InnerMember),
                    _ => None,
                };
                let inner = Level {
                    element,
                    ..Level::default()
                };
                outer.push(std::mem::replace(&mut level, inner));
            }
            TokenKind::Close => level = outer.pop().unwrap_or_default(),
            TokenKind::Word if scan.is_word(at, &["set"]) => level.assigns = true,
            TokenKind::Word if scan.is_word(at, &["between"]) => level.betweens += 1,
            TokenKind::Word if scan.is_word(at, &["and"]) && level.betweens > 0 => {
                level.betweens -= 1;
                second_bound = Some(at);
            }
            TokenKind::Word if scan.is_word(at, &["select", "values"]) => {
                level.element = level.element.take().and(Some(Role::InnerMember));
            }
            TokenKind::Word if scan.is_word(at, &["with", "from", "where", "on"]) => {
                level.element = None;
                level.assigns &= scan.is_word(at, &["from"]);
            }
            TokenKind::Parameter => {
                let Ok(number) = numbering.native(*token, sql) else {
                    return Vec::new();
                };
                let role = scan.role(at, &level, second_bound == Some(before));
                found.extend(role.map(|role| Operand {
                    index: (number as usize).saturating_sub(1),
                    place: token.start..token.end,
                    role,
                }));
            }
            _ => {}
        }
    }
    found
}

struct Scan<'a> {
    sql: &'a str,
    tokens: &'a [Token],
}

impl Scan<'_> {
    fn kind(&self, at: usize) -> Option<TokenKind> {
        self.tokens.get(at).map(|token| token.kind)
    }

    fn is_word(&self, at: usize, words: &[&str]) -> bool {
        let token = self.tokens.get(at);
        token.is_some_and(|token| words.iter().any(|word| token.is_word(self.sql, word)))
    }

    /// Returns the bytes from the token at `first` to that at `last`.
    fn bytes(&self, first: usize, last: usize) -> Range<usize> {
        match (self.tokens.get(first), self.tokens.get(last)) {
            (Some(first), Some(last)) if first.start < last.end => first.start..last.end,
            _ => 0..0,
        }
    }

    fn text(&self, first: usize, last: usize) -> &str {
        self.sql.get(self.bytes(first, last)).unwrap_or_default()
    }

    /// Returns how many of the tokens at `positions` are the bytes of operators, up to the first other one.
    fn operator_len(&self, positions: impl Iterator<Item = usize>) -> usize {
        let is_operator = |at: &usize| self.kind(*at) == Some(TokenKind::Operator);
        positions.take_while(is_operator).count()
    }

    /// Reports whether the token at `at` is the first of an element of a list.
    fn begins_element(&self, at: usize) -> bool {
        let before = at.wrapping_sub(1);
        matches!(self.kind(before), Some(TokenKind::Open | TokenKind::Comma))
            || self.is_word(before, &["select", "values"])
    }

    /// Reports whether nothing that binds more tightly than a comparison precedes the token at `at`.
    fn begins_operand(&self, at: usize) -> bool {
        let before = at.wrapping_sub(1);
        self.begins_element(at)
            || self.is_word(before, &["where", "on", "having", "when", "and", "or"])
            || self.is_word(before, &["not"]) && !self.is_word(before.wrapping_sub(1), &["is"])
    }

    /// Reports whether nothing that binds more tightly than a comparison follows the token at `at`.
    fn ends_operand(&self, at: usize) -> bool {
        match self.kind(at + 1) {
            None | Some(TokenKind::Close | TokenKind::Comma | TokenKind::Semicolon) => true,
            Some(TokenKind::Word) => !self.is_word(at + 1, &["collate", "escape"]),
            Some(_) => false,
        }
    }

    /// Returns the position of the last token of the column's name that begins at `at`, if that is a whole operand.
    fn column(&self, mut at: usize) -> Option<usize> {
        if self.is_word(at, &["not", "case", "exists", "null"]) {
            return None;
        }
        while matches!(self.kind(at)?, TokenKind::Word | TokenKind::QuotedName) {
            if self.kind(at + 1) != Some(TokenKind::Dot) {
                return self.ends_operand(at).then_some(at);
            }
            at += 2;
        }
        None
    }

    /// Returns the role of the parameter at `at`. `is_second_bound` tells whether it follows the AND of a BETWEEN.
    fn role(&self, at: usize, level: &Level, is_second_bound: bool) -> Option<Role> {
        let before = at.wrapping_sub(1);
        let is_in_cast =
            self.is_word(before.wrapping_sub(1), &["cast"]) && self.is_word(at + 1, &["as"]);
        if is_in_cast || self.text(at + 1, at + 1) == "::" {
            return Some(Role::Cast);
        }
        let equal = |operator: &str, whole, column| {
            let is_negated = matches!(operator, "<>" | "!=");
            let compares = is_negated || operator == "==" || operator == "=" && !level.assigns;
            compares.then_some(Role::Equal {
                whole,
                column,
                is_negated,
            })
        };
        if !self.ends_operand(at) {
            if is_second_bound || !self.begins_operand(at) {
                return None;
            }
            let last = at + self.operator_len(at + 1..);
            return match self.text(at + 1, last) {
                "<=" | ">" => Some(Role::Start),
                ">=" | "<" => Some(Role::End),
                operator => {
                    let end = self.column(last + 1)?;
                    equal(operator, self.bytes(at, end), self.bytes(last + 1, end))
                }
            };
        }
        let first = at - self.operator_len((0..at).rev());
        match self.text(first, before) {
            ">=" | "<" => Some(Role::Start),
            "<=" | ">" => Some(Role::End),
            "" if self.is_word(before, &["between"]) => Some(Role::Start),
            "" if is_second_bound => Some(Role::End),
            "" => {
                let is_last =
                    matches!(self.kind(at + 1), Some(TokenKind::Close | TokenKind::Comma));
                (level.element.clone()).filter(|_| is_last && self.begins_element(at))
            }
            operator => equal(operator, self.bytes(first, at), 0..0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index and the role of each operand, as a text.
    fn roles(sql: &str, dialect: Dialect) -> String {
        let shown = |Operand { index, role, .. }| match role {
            Role::Equal { whole, .. } => format!("{index} [{}]", &sql[whole]),
            role => format!("{index} {role:?}"),
        };
        let all: Vec<_> = operands(sql, dialect).into_iter().map(shown).collect();
        all.join(", ")
    }

    #[test]
    fn a_whole_operand_has_a_role() {
        for (sql, expected) in [
            ("WHERE a = ? AND b<>:b;", "0 [= ?], 1 [<>:b]"),
            ("WHERE ? == t.\"a\" OR ? = f(a)", "0 [? == t.\"a\"]"),
            ("WHERE a >= ?2 AND a < ?1", "1 Start, 0 Start"),
            ("WHERE ? >= a AND ? > a OR a > ?", "0 End, 1 Start, 2 End"),
            ("WHERE a BETWEEN ? AND ? AND ?", "0 Start, 1 End"),
            ("WHERE a BETWEEN 1 AND ? = b", ""),
            ("WHERE a NOT IN (?, f(?), ? + 1, ?)", "0 Member, 3 Member"),
            ("WHERE a IN ((?))", "0 InnerMember"),
            ("WHERE a IN (VALUES (?))", "0 InnerMember"),
            ("WHERE a IN (SELECT ?)", "0 InnerMember"),
            ("WHERE a IN (SELECT value FROM json_each(?))", ""),
            ("WHERE a IN (SELECT b FROM t LIMIT 1, ?)", ""),
            ("WHERE a = ? || 'x' OR a = ? COLLATE nocase", ""),
            ("WHERE a >> ? OR a ->> ? OR a = -? OR a + ? = b", ""),
            (
                "UPDATE t SET a = ?, b = (c = ?) WHERE a = ?",
                "1 [= ?], 2 [= ?]",
            ),
            ("UPDATE t SET a = b IS DISTINCT FROM c, d = ?", ""),
            ("ON CONFLICT (a) WHERE a DO UPDATE SET a = ?", ""),
            ("INSERT INTO t VALUES (?, ?)", ""),
            ("SELECT a = ?; SELECT b = ?", ""),
        ] {
            assert_eq!(roles(sql, Dialect::Sqlite), expected, "{sql}");
        }
        let sql = "SELECT $1::date, CAST($2 AS date), $3 AS cast WHERE a IN ($4)";
        assert_eq!(roles(sql, Dialect::Postgres), "0 Cast, 1 Cast, 3 Member");
    }

    #[test]
    fn operands_of_texts_at_random_are_in_order_and_apart() {
        let words = "? ? ?1 :a = < > ! ( ) , . ; a in between and not set where select cast as é";
        let words: Vec<_> = words.split(' ').collect();
        let mut random = fastrand::Rng::with_seed(11);
        for _ in 0..20_000 {
            let count = random.usize(0..12);
            let sql: Vec<_> = (0..count).filter_map(|_| random.choice(&words)).collect();
            let sql = sql.into_iter().copied().collect::<Vec<_>>().join(" ");
            let mut end = 0;
            for operand in operands(&sql, Dialect::Sqlite) {
                let place = match operand.role {
                    Role::Equal { whole, .. } => whole,
                    _ => operand.place,
                };
                assert!(end <= place.start && place.end <= sql.len(), "{sql}");
                end = place.end;
            }
        }
    }
}
