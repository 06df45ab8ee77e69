//! The parts of a COPY from or to the program. Source: PostgreSQL's manual, COPY, with its older forms.

use crate::sql::dialect::Dialect;
use crate::sql::token::{Token, TokenKind};
use crate::sql::words::each_statement;

/// The direction of the data of a COPY.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyDirection {
    /// `COPY … FROM STDIN`: the application sends data.
    In,
    /// `COPY … TO STDOUT`: the application receives data.
    Out,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CopyStatement<'a> {
    pub(crate) direction: CopyDirection,
    /// The name of the table as it is written; `None` for a query.
    pub(crate) table: Option<&'a str>,
    /// The text between the parentheses: the columns of the table, or the query.
    pub(crate) inner: Option<&'a str>,
    /// Whether no option changes how a row is written in the format `text`.
    pub(crate) has_default_text: bool,
}

/// The words of the options that leave the format `text` as it is.
#[rustfmt::skip]
const NEUTRAL_OPTIONS: [&str; 16] = [
    "default", "false", "format", "freeze", "ignore", "log_verbosity", "off", "on", "on_error", "reject_limit", "silent",
    "stop", "text", "true", "verbose", "with",
];

/// Returns the parts of the first statement, if that is a COPY with STDIN or STDOUT, which mean the same.
pub(crate) fn copy_statement(sql: &str, dialect: Dialect) -> Option<CopyStatement<'_>> {
    let statement = each_statement(sql, dialect).next()?;
    if !statement.is_word(0, &["copy"]) {
        return None;
    }
    let tokens = &statement.tokens;
    let mut depth = 0_usize;
    let verb = (1..tokens.len()).find(|index| {
        match tokens[*index].kind {
            TokenKind::Open => depth += 1,
            TokenKind::Close => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0
            && statement.is_word(*index, &["from", "to"])
            && tokens[index - 1].kind != TokenKind::Dot
    })?;
    if !statement.is_word(verb + 1, &["stdin", "stdout"]) {
        return None;
    }
    let text = |part: &[Token]| sql.get(part.first()?.start..part.last()?.end);
    let target = tokens.get(1 + usize::from(statement.is_word(1, &["binary"]))..verb)?;
    let open = (target.iter()).position(|token| token.kind == TokenKind::Open);
    let (table, list) = target.split_at(open.unwrap_or(target.len()));
    let options = tokens.get(verb + 2..)?.iter();
    let mut options = options.take_while(|token| !token.is_word(sql, "where"));
    Some(CopyStatement {
        direction: match statement.is_word(verb, &["from"]) {
            true => CopyDirection::In,
            false => CopyDirection::Out,
        },
        table: text(table),
        inner: list.get(1..list.len().saturating_sub(1)).and_then(text),
        has_default_text: options.all(|token| match token.kind {
            TokenKind::Open | TokenKind::Close | TokenKind::Comma | TokenKind::Number => true,
            TokenKind::Text => token.text(sql) == "'text'",
            _ => NEUTRAL_OPTIONS.iter().any(|word| token.is_word(sql, word)),
        }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_are_found_in_every_form() {
        use CopyDirection::{In, Out};
        #[rustfmt::skip]
        let cases = [
            ("copy t from stdin;", In, Some("t"), None, true),
            ("/* to */ COPY s.\"a (b\" (x, \"to\") FROM STDIN (FREEZE)", In, Some("s.\"a (b\""), Some("x, \"to\""), true),
            ("COPY BINARY s.from FROM STDIN WHERE a <> 'x'", In, Some("s.from"), None, true),
            ("COPY t FROM STDIN WITH CSV", In, Some("t"), None, false),
            ("COPY t FROM STDIN (FORMAT text, NULL 'x')", In, Some("t"), None, false),
            ("COPY t FROM STDIN (DEFAULT 'x')", In, Some("t"), None, false),
            ("COPY (SELECT f(a) FROM stdin) TO STDOUT", Out, None, Some("SELECT f(a) FROM stdin"), true),
        ];
        for (sql, direction, table, inner, has_default_text) in cases {
            let expected = CopyStatement {
                direction,
                table,
                inner,
                has_default_text,
            };
            assert_eq!(copy_statement(sql, Dialect::Postgres), Some(expected));
        }
        for sql in [
            "",
            "COPY",
            "COPY t FROM",
            "COPY t TO '/stdout'",
            "COPY (TABLE t) TO PROGRAM 'cat'",
            "SELECT FROM stdin",
        ] {
            assert_eq!(copy_statement(sql, Dialect::Postgres), None, "{sql}");
        }
    }
}
