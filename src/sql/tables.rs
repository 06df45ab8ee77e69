//! The tables that a statement of Picodata names.

use std::ops::Range;

use crate::sql::dialect::Dialect;
use crate::sql::marks::opened;
use crate::sql::token::{Token, TokenKind, Tokens, byte, is_word_byte};

/// Returns the name that a token stands for, as the server stores it.
pub(super) fn stored_name(sql: &str, token: Token) -> Option<String> {
    let text = token.text(sql);
    match token.kind {
        TokenKind::Word => Some(text.to_lowercase()),
        TokenKind::QuotedName => {
            let inner = text.strip_prefix('"')?.strip_suffix('"')?;
            Some(inner.replace("\"\"", "\""))
        }
        _ => None,
    }
}

/// Returns the name of the table that `tokens` begin with, and the number of its tokens.
pub(super) fn table_at(sql: &str, tokens: &[Token]) -> Option<(String, usize)> {
    match tokens {
        [_, dot, name, ..] if dot.kind == TokenKind::Dot => Some((stored_name(sql, *name)?, 3)),
        [name, ..] => Some((stored_name(sql, *name)?, 1)),
        [] => None,
    }
}

/// Returns the table that an INSERT, UPDATE or DELETE writes.
pub(crate) fn written_table(sql: &str) -> Option<String> {
    let (open, tokens) = opened(sql);
    let is = |word| {
        tokens
            .first()
            .is_some_and(|first| first.is_word(&open, word))
    };
    let start = match is("update") {
        true => 1,
        false => (is("insert") || is("delete")).then_some(2)?,
    };
    table_at(sql, tokens.get(start..)?).map(|(name, _)| name)
}

/// Reports whether a statement calls a procedure, whose tables it does not show.
pub(crate) fn is_call(sql: &str) -> bool {
    let first = Tokens::new(sql, Dialect::Postgres).next();
    first.is_some_and(|first| first.is_word(sql, "call"))
}

/// Returns the bytes of the statement in a CREATE PROCEDURE.
pub(crate) fn procedure_body(sql: &str) -> Option<Range<usize>> {
    let mut words = Tokens::new(sql, Dialect::Postgres);
    let mut is_next = |word| words.next().is_some_and(|next| next.is_word(sql, word));
    (is_next("create") && is_next("procedure")).then_some(())?;
    let (open, tokens) = opened(sql);
    let is = |token: &Token, words: &[&str]| words.iter().any(|word| token.is_word(&open, word));
    let start =
        (tokens.iter().skip(3)).position(|one| is(one, &["insert", "update", "delete"]))? + 3;
    let end = match is(&tokens[start - 1], &["atomic"]) {
        true => tokens.iter().rfind(|one| is(one, &["end"]))?.start,
        false => sql.rfind("$$")?,
    };
    Some(tokens[start].start..end).filter(|body| !body.is_empty())
}

/// Reports whether a statement, or one in its block, is an INSERT.
pub(crate) fn has_insert(sql: &str) -> bool {
    let (open, tokens) = opened(sql);
    tokens.iter().any(|token| token.is_word(&open, "insert"))
}

/// Reports whether a statement may name more than one table.
pub(crate) fn may_name_several_tables(sql: &str) -> bool {
    let (open, tokens) = opened(sql);
    let precedes_table = |token: &&Token| {
        let mut words = ["from", "join", "into", "update"].into_iter();
        words.any(|word| token.is_word(&open, word))
    };
    tokens.iter().filter(precedes_table).count() > 1
}

/// Reports whether a text may name a table. Takes no memory, and is wrong only in saying yes.
pub(crate) fn may_name_table(sql: &str, table: &str) -> bool {
    if table.is_empty() || !table.is_ascii() || table.contains('"') {
        return true;
    }
    let text = sql.as_bytes();
    let is_outside = |at| !is_word_byte(byte(text, at));
    let mut windows = text.windows(table.len()).enumerate();
    windows.any(|(at, window)| {
        window.eq_ignore_ascii_case(table.as_bytes())
            && is_outside(at.wrapping_sub(1))
            && is_outside(at + table.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_of_a_procedure_is_found() {
        let body = "UPDATE t SET a = CASE WHEN b THEN '$$' END ";
        for around in [
            "CREATE PROCEDURE p(int) AS $${}$$",
            "create procedure update() begin atomic {}end OPTION (TIMEOUT = 1)",
        ] {
            let sql = around.replace("{}", body);
            assert_eq!(&sql[procedure_body(&sql).unwrap()], body);
        }
        assert_eq!(procedure_body("CREATE TABLE t (update INT)"), None);
    }

    #[test]
    fn the_tables_of_a_statement_are_found() {
        for (sql, written, has_several) in [
            ("INSERT INTO Item(a) VALUES ('from')", Some("item"), false),
            (r#"update public."A b" set a = 1"#, Some("A b"), false),
            (
                "DELETE FROM é WHERE a IN (SELECT a FROM u)",
                Some("é"),
                true,
            ),
            ("INSERT INTO \"a\"\"b\" SELECT * FROM u", Some("a\"b"), true),
            ("SELECT * FROM t JOIN u ON true", None, true),
            ("CALL p(1)", None, false),
        ] {
            assert_eq!(written_table(sql).as_deref(), written, "{sql}");
            assert_eq!(may_name_several_tables(sql), has_several, "{sql}");
            assert!(written.is_none_or(|table| may_name_table(sql, table)));
        }
        assert!(!may_name_table("SELECT item_id FROM items", "item"));
    }
}
