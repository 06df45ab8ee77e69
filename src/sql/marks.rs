//! Reads and changes the texts of Picodata. It has blocks, and `?` is a parameter there, and no operator.

use std::borrow::Cow;
use std::fmt::Write;
use std::ops::Range;

use crate::sql::dialect::Dialect;
use crate::sql::parameters::terms::Terms;
use crate::sql::token::{Token, TokenKind, Tokens, byte, is_word_byte};

/// Returns a text in which the body of a block is no string, with the same offsets, and its tokens.
pub(super) fn opened(sql: &str) -> (String, Vec<Token>) {
    let open = sql.replace("$$", "  ");
    let tokens = Tokens::new(&open, Dialect::Postgres).collect();
    (open, tokens)
}

/// Visits the terms of a statement, or those of each statement of a block.
pub(super) fn each_terms(sql: &str, mut visit: impl FnMut(&Terms<'_>)) {
    let (open, tokens) = opened(sql);
    for statement in tokens.split(|one| one.kind == TokenKind::Semicolon) {
        visit(&Terms::of(&open, statement));
    }
}

/// What is to be added to a text, by the offsets in it.
#[derive(Default)]
pub(crate) struct Insertions(Vec<(usize, String)>);

impl Insertions {
    pub(super) fn insert(&mut self, at: usize, text: String) {
        self.0.push((at, text));
    }

    pub(super) fn wrap(&mut self, bytes: &Range<usize>, before: String, after: &str) {
        self.0
            .extend([(bytes.start, before), (bytes.end, after.to_owned())]);
    }

    pub(crate) fn apply(mut self, sql: &str) -> String {
        self.0.sort_by_key(|(at, _)| *at);
        let (mut text, mut start) = (String::new(), 0);
        for (at, added) in &self.0 {
            text.extend([sql.get(start..*at).unwrap_or_default(), added]);
            start = *at;
        }
        text + sql.get(start..).unwrap_or_default()
    }
}

/// Returns `sql` with `$1`, `$2`, … in place of its `?`. A text that has both is left for the server to refuse.
pub(crate) fn with_numbered_marks(sql: &str) -> Cow<'_, str> {
    if !sql.contains('?') {
        return sql.into();
    }
    let (open, tokens) = opened(sql);
    if (tokens.iter()).any(|token| token.kind == TokenKind::Parameter) {
        return sql.into();
    }
    let marks = (tokens.iter()).filter(|token| token.text(&open) == "?");
    let (mut text, mut start) = (String::new(), 0);
    for (index, mark) in marks.enumerate() {
        let space = |at| match is_word_byte(byte(sql.as_bytes(), at)) {
            true => " ",
            false => "",
        };
        let before = sql.get(start..mark.start).unwrap_or_default();
        let spaces = (space(mark.start.wrapping_sub(1)), space(mark.end));
        // Writing to a string cannot fail.
        let _ = write!(text, "{before}{}${}{}", spaces.0, index + 1, spaces.1);
        start = mark.end;
    }
    (text + sql.get(start..).unwrap_or_default()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mark_gets_the_next_number() {
        for (sql, numbered) in [
            ("VALUES (?, ?)", "VALUES ($1, $2)"),
            (
                "SELECT '?', \"?\", ?::int+?",
                "SELECT '?', \"?\", $1::int+$2",
            ),
            ("WHERE a=?or?=b", "WHERE a=$1 or $2=b"),
            (
                "DO $$ BEGIN DELETE FROM t WHERE a = ?; END $$",
                "DO $$ BEGIN DELETE FROM t WHERE a = $1; END $$",
            ),
            ("VALUES ($1, ?)", "VALUES ($1, ?)"),
        ] {
            assert_eq!(with_numbered_marks(sql), numbered);
        }
    }
}
