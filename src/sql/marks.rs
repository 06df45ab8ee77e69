//! Picodata's own parameters `?`, as numbered ones. It has no such operator.

use std::borrow::Cow;
use std::fmt::Write;

use crate::sql::dialect::Dialect;
use crate::sql::token::{Token, TokenKind, Tokens, byte, is_word_byte};

/// Returns a text in which the body of a block is no string, with the same offsets, and its tokens.
pub(super) fn opened(sql: &str) -> (String, Vec<Token>) {
    let open = sql.replace("$$", "  ");
    let tokens = Tokens::new(&open, Dialect::Postgres).collect();
    (open, tokens)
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
