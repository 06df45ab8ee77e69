//! The placeholders of psycopg: `%s` and `%(name)s`, with `b` or `t` for the `s` too.
//!
//! psycopg leaves a text alone that is run without parameters, and otherwise reads `%%` as `%`, even in a string. Here
//! the text decides which of the two it is, because it is prepared once for all its runs.

use std::ops::Range;

use crate::error::{Error, ErrorKind, Result};
use crate::sql::dialect::Dialect;
use crate::sql::parameter::{Position, excerpt};
use crate::sql::placeholder::Rewriter;
use crate::sql::token::{Token, TokenKind, Tokens, byte, is_word_byte};

/// Returns the end of the placeholder that begins with the `%` at `at`, if there is one.
pub(super) fn end_of(text: &[u8], at: usize) -> Option<usize> {
    let mut letter = at + 1;
    if byte(text, letter) == b'(' {
        let name = text.get(at + 2..)?;
        let length = name.iter().position(|byte| b"()%'\"\n".contains(byte))?;
        if length == 0 || byte(name, length) != b')' {
            return None;
        }
        letter += length + 2;
    }
    // `a%b` is a remainder.
    let before = at.checked_sub(1).map_or(0, |before| byte(text, before));
    let follows_operand = letter == at + 1 && (is_word_byte(before) || before == b')');
    let is_letter = match byte(text, letter) {
        b's' => true,
        b'b' | b't' => !follows_operand,
        _ => false,
    };
    (is_letter && !is_word_byte(byte(text, letter + 1))).then_some(letter + 1)
}

/// Returns the placeholders of `sql`, and the first parameter in the server's own style.
fn scan(sql: &str, dialect: Dialect) -> (Vec<Token>, Option<Token>) {
    let (text, mut tokens) = (sql.as_bytes(), Tokens::new(sql, dialect));
    let (mut found, mut native) = (Vec::new(), None);
    while let Some(token) = tokens.next() {
        match (token.kind, byte(text, token.start)) {
            (TokenKind::Parameter, _) => native = native.or(Some(token)),
            (TokenKind::Operator, b'%') if byte(text, token.end) == b'%' => {
                tokens.skip_to(token.end + 1);
            }
            (TokenKind::Operator, b'%') => {
                if let Some(end) = end_of(text, token.start) {
                    found.push(Token { end, ..token });
                    tokens.skip_to(end);
                }
            }
            _ => {}
        }
    }
    (found, native)
}

/// Returns the positions of the placeholders `%s` and `%(name)s` in `sql`, in bytes.
pub(crate) fn pyformat_placeholders(sql: &str, dialect: Dialect) -> Vec<Range<usize>> {
    let (found, _) = scan(sql, dialect);
    found.iter().map(|token| token.start..token.end).collect()
}

impl Rewriter<'_> {
    pub(super) fn pyformat(&mut self) -> Result<()> {
        let (found, native) = scan(self.sql, self.dialect);
        self.first = found.first().copied();
        let Some(first) = self.first else {
            let tokens = Tokens::new(self.sql, self.dialect);
            for token in tokens.filter(|token| token.kind == TokenKind::Parameter) {
                self.numbering.native(token, self.sql)?;
            }
            return Ok(());
        };
        let has_name = |token: &Token| token.end - token.start > 2;
        let other = found.iter().find(|one| has_name(one) != has_name(&first));
        if let Some(other) = native.or(other.copied()) {
            return Err(self.mixed(other));
        }
        for token in found {
            self.unescape(token.start);
            let number = match has_name(&token) {
                true => self.numbering.named(token, self.sql)?,
                false => self.numbering.next(token, self.sql)?,
            };
            match self.dialect {
                Dialect::Sqlite => self.place_in_sqlite(token)?,
                Dialect::Postgres | Dialect::PostgresEscaping => self.place(token, number),
            }
        }
        self.unescape(self.sql.len());
        Ok(())
    }

    /// Replaces each `%%` between the last placeholder and `end` with `%`.
    fn unescape(&mut self, end: usize) {
        let (sql, start) = (self.sql, self.copied);
        for (at, _) in sql.get(start..end).unwrap_or_default().match_indices("%%") {
            self.replace(start + at, start + at + 2, "%");
        }
    }

    /// Replaces `token` with `?` or `:name`.
    fn place_in_sqlite(&mut self, token: Token) -> Result<()> {
        let Some(name) = self.sql.get(token.start + 2..token.end - 2) else {
            self.replace(token.start, token.end, "?");
            return Ok(());
        };
        if !name.bytes().all(is_word_byte) {
            let message = format!(
                "the parameter `{}` at {} has a name that SQLite does not allow: use letters, digits and `_`",
                excerpt(token.text(self.sql)),
                Position::of(self.sql, token.start)
            );
            return Err(Error::new(ErrorKind::Misuse, message));
        }
        // A neighbour would become a part of the name.
        let space = |at| match byte(self.sql.as_bytes(), at) {
            b'(' | b':' => " ",
            _ => "",
        };
        let placed = format!(
            "{}:{name}{}",
            space(token.start.saturating_sub(1)),
            space(token.end)
        );
        self.replace(token.start, token.end, &placed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::sql::placeholder::{Placeholders, original_position, rewrite};
    use crate::sql::{Dialect, parameters};

    const STYLE: Placeholders = Placeholders::Pyformat;

    #[test]
    fn placeholders_become_the_servers_own() {
        for (sql, postgres, sqlite) in [
            ("f(%s,%s)", "f($1,$2)", "f(?,?)"),
            ("%(a)s + %(b)s + %(a)s", "$1 + $2 + $1", ":a + :b + :a"),
            ("f(%b, %t) LIMIT%s", "f($1, $2) LIMIT $3", "f(?, ?) LIMIT?"),
            (
                "%s %% 2, '%%%s', '5%'",
                "$1 % 2, '%%s', '5%'",
                "? % 2, '%%s', '5%'",
            ),
            (
                "%s%%s, a%b, a %size",
                "$1%s, a%b, a %size",
                "?%s, a%b, a %size",
            ),
            ("'%%', '%s' -- %s", "'%%', '%s' -- %s", "'%%', '%s' -- %s"),
            ("%(é)s, a %(b)", "$1, a %(b)", ":é, a %(b)"),
        ] {
            for (dialect, wanted) in [(Dialect::Postgres, postgres), (Dialect::Sqlite, sqlite)] {
                assert_eq!(rewrite(sql, STYLE, dialect).unwrap().sql, wanted);
            }
        }
        let found = rewrite("a ? %(first name)s, %(b)s", STYLE, Dialect::Postgres).unwrap();
        assert_eq!(found.sql, "a ? $1, $2");
        assert_eq!(found.parameters.index_of("first name").unwrap(), 1);
        let position = original_position("'%%', %(a)s, x", STYLE, Dialect::Postgres, 10);
        assert_eq!(position, Some(14));
    }

    #[test]
    fn errors_name_the_cure() {
        for (sql, style, dialect, part) in [
            ("%s, %(a)s", STYLE, Dialect::Postgres, "mixed placeholders"),
            ("%s, $1", STYLE, Dialect::Postgres, "mixed placeholders"),
            ("?, %s", STYLE, Dialect::Sqlite, "mixed placeholders"),
            ("%(a b)s", STYLE, Dialect::Sqlite, "does not allow"),
            (
                "a = %s",
                Placeholders::Question,
                Dialect::Postgres,
                "to pyformat",
            ),
            (
                "f(%(a)s)",
                Placeholders::Named,
                Dialect::Postgres,
                "to pyformat",
            ),
        ] {
            let error = rewrite(sql, style, dialect).unwrap_err();
            assert!(error.message().contains(part), "{sql}: {error}");
        }
    }

    #[test]
    fn the_server_counts_the_same_parameters() {
        let parts = [
            "%", "%s", "%(a)s", "%(", ")s", "s", "'", "\"", " ", "$", "1", "é", "--", "\n", "e",
            "\\",
        ];
        let mut random = fastrand::Rng::with_seed(33);
        for _ in 0..20_000 {
            let sql: String = (0..8).filter_map(|_| random.choice(parts)).collect();
            for dialect in [Dialect::Postgres, Dialect::Sqlite] {
                if let Ok(found) = rewrite(&sql, STYLE, dialect) {
                    let count = parameters(&found.sql, dialect).map(|list| list.count());
                    assert_eq!(count.ok(), Some(found.parameters.count()), "{sql:?}");
                }
            }
        }
    }
}
