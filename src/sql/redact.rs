//! What can be shown of a statement without its values, which may be secrets.

use crate::sql::dialect::Dialect;
use crate::sql::shape::{Keyword, Statements, command, shape};
use crate::sql::token::{Token, TokenKind, Tokens};

/// Returns a text with `?` in place of each literal, and one blank in place of white space and comments. It ends with `…`
/// after about `limit` bytes.
pub(crate) fn redacted(sql: &str, dialect: Dialect, limit: usize) -> String {
    let (mut shown, mut end) = (String::new(), 0);
    for token in Tokens::new(sql, dialect) {
        if token.start > end && !shown.is_empty() {
            shown.push(' ');
        }
        end = token.end;
        let text = token.text(sql);
        let part = match token.kind {
            TokenKind::Text | TokenKind::Number | TokenKind::Illegal => "?",
            _ => text,
        };
        // Whether a backslash escapes this quote depends on a setting of the server, so the literal may go on.
        let may_go_on = dialect.is_postgres()
            && token.kind == TokenKind::Text
            && text.starts_with(['\'', 'n', 'N'])
            && text.contains("\\'");
        if may_go_on || shown.len() + part.len() > limit {
            shown.push('…');
            break;
        }
        shown.push_str(part);
    }
    shown
}

/// Returns the command of a text of one statement, and its first table if it reads or writes rows.
pub(crate) fn command_and_table(sql: &str, dialect: Dialect) -> Option<(String, Option<&str>)> {
    let shape = shape(sql, dialect);
    if shape.statements != Statements::One {
        return None;
    }
    let command = command(sql, dialect);
    let before = match shape.keyword {
        Keyword::Select | Keyword::Delete => Some("from"),
        Keyword::Insert | Keyword::Replace | Keyword::Merge => Some("into"),
        Keyword::Update => Some("update"),
        _ => (command == "COPY").then_some("copy"),
    };
    let table = before.and_then(|word| name_after(sql, dialect, word));
    Some((command, table))
}

/// Returns the name, with its schema, that follows `word` outside of parentheses.
fn name_after<'s>(sql: &'s str, dialect: Dialect, word: &str) -> Option<&'s str> {
    let mut tokens = Tokens::new(sql, dialect).peekable();
    let (mut depth, mut is_distinct) = (0_usize, false);
    loop {
        let token = tokens.next()?;
        match token.kind {
            TokenKind::Open => depth += 1,
            TokenKind::Close => depth = depth.saturating_sub(1),
            // The rest may be a part of the literal.
            TokenKind::Text if dialect.is_postgres() && token.text(sql).contains("\\'") => {
                return None;
            }
            // IS DISTINCT FROM compares.
            _ if depth == 0 && !is_distinct && token.is_word(sql, word) => break,
            _ => {}
        }
        is_distinct = token.is_word(sql, "distinct");
    }
    // SQLite's UPDATE OR IGNORE, and PostgreSQL's ONLY.
    if tokens.next_if(|token| token.is_word(sql, "or")).is_some() {
        tokens.next();
    }
    tokens.next_if(|token| dialect.is_postgres() && token.is_word(sql, "only"));
    let is_name = |token: &Token| matches!(token.kind, TokenKind::Word | TokenKind::QuotedName);
    let first = tokens.next_if(is_name)?;
    let mut end = first.end;
    while let Some(dot) = tokens.next_if(|token| token.kind == TokenKind::Dot && token.start == end)
    {
        end = tokens
            .next_if(|token| is_name(token) && token.start == dot.end)?
            .end;
    }
    sql.get(first.start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_literal_and_no_comment_is_shown() {
        let (sqlite, postgres) = (Dialect::Sqlite, Dialect::Postgres);
        for (dialect, sql, shown) in [
            (
                sqlite,
                " SELECT a1,'s''s', x'00',\n\t-1.5e3 /* s */ FROM t -- s",
                "SELECT a1,?, ?, -? FROM t",
            ),
            (sqlite, "SELECT ?1, :a, 'a\\', b", "SELECT ?1, :a, ?, b"),
            (sqlite, "SELECT 's", "SELECT ?"),
            (
                postgres,
                "SELECT $1::text, $x$s$x$, E's\\'s', U&'s'",
                "SELECT $1::text, ?, ?, ?",
            ),
            (
                postgres,
                "ALTER USER \"a\" PASSWORD 's\\'s'",
                "ALTER USER \"a\" PASSWORD …",
            ),
        ] {
            assert_eq!(redacted(sql, dialect, 100), shown);
        }
        assert_eq!(redacted("SELECT one, two", sqlite, 11), "SELECT one, …");
    }

    #[test]
    fn a_statement_is_named_by_its_command_and_table() {
        for (sql, command, table) in [
            (
                "select (SELECT 1 FROM a), b IS DISTINCT FROM c from s.\"t\" x",
                "SELECT",
                Some("s.\"t\""),
            ),
            ("SELECT * FROM (SELECT 1)", "SELECT", None),
            (
                "INSERT OR IGNORE INTO t(a) SELECT a FROM u",
                "INSERT",
                Some("t"),
            ),
            ("UPDATE OR FAIL t SET a = 1", "UPDATE", Some("t")),
            ("DELETE FROM t;", "DELETE", Some("t")),
            ("WITH a AS (SELECT 1) SELECT * FROM a", "SELECT", None),
            ("create table t (a)", "CREATE TABLE", None),
        ] {
            let found = command_and_table(sql, Dialect::Sqlite);
            assert_eq!(found, Some((command.to_owned(), table)));
        }
        assert_eq!(
            command_and_table("SELECT 1; SELECT 2", Dialect::Sqlite),
            None
        );
    }
}
