//! What an INSERT or an UPDATE writes: the columns of its parameters, and whether it is a single row.

use crate::sql::dialect::Dialect;
use crate::sql::parameter::Numbering;
use crate::sql::shape::Keyword;
use crate::sql::split::first_token;
use crate::sql::token::{Token, TokenKind, Tokens};

/// Reports whether the first statement of `sql` is `INSERT INTO … VALUES (…)` with the values of one row. Returns
/// false for an INSERT that follows a WITH.
pub(crate) fn inserts_one_row(sql: &str, dialect: Dialect) -> bool {
    let mut tokens = Tokens::new(sql, dialect);
    let keyword = |token| Keyword::of_token(token, sql, dialect);
    if first_token(&mut tokens).map(keyword) != Some(Keyword::Insert) {
        return false;
    }
    let mut depth = 0_usize;
    let mut in_values = false;
    while let Some(token) = tokens.next() {
        match token.kind {
            TokenKind::Semicolon => return false,
            TokenKind::Open => depth += 1,
            TokenKind::Close => {
                depth = depth.saturating_sub(1);
                if in_values && depth == 0 {
                    let next = tokens.next();
                    return next.is_none_or(|token| token.kind != TokenKind::Comma);
                }
            }
            _ if in_values && depth == 0 => return false,
            _ if depth == 0 => match keyword(token) {
                Keyword::Values => in_values = true,
                Keyword::Select | Keyword::With => return false,
                _ => {}
            },
            _ => {}
        }
    }
    false
}

/// A column that receives a parameter unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Target {
    Named(String),
    /// The column at this position in the table, counted from 0.
    At(usize),
}

/// The columns that an INSERT with VALUES, its ON CONFLICT clauses, or an UPDATE write parameters to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) table: String,
    /// The index of each parameter that is a value by itself, and its column.
    pub(crate) columns: Vec<(usize, Target)>,
}

/// Returns the columns that `sql`, a single SQLite statement, writes parameters to. Returns `None` for a
/// statement of another form.
///
/// A parameter that is part of an expression is left out, because only the server knows the resulting value.
pub(crate) fn written(sql: &str) -> Option<Written> {
    let mut scan = Scan {
        sql,
        tokens: Tokens::new(sql, Dialect::Sqlite),
        numbering: Numbering::new(Dialect::Sqlite),
    };
    let first = first_token(&mut scan.tokens)?;
    let verb = match first.is_word(sql, "with") {
        true => scan.verb_after_with()?,
        false => first,
    };
    match Keyword::of_token(verb, sql, Dialect::Sqlite) {
        Keyword::Insert | Keyword::Replace => scan.insert(),
        Keyword::Update => scan.update(),
        _ => None,
    }
}

struct Scan<'a> {
    sql: &'a str,
    tokens: Tokens<'a>,
    numbering: Numbering<'a>,
}

impl<'a> Scan<'a> {
    /// Returns the verb after the tables that WITH defines.
    fn verb_after_with(&mut self) -> Option<Token> {
        let verbs = ["insert", "replace", "update", "delete", "select", "values"];
        loop {
            let token = self.after_group()?;
            if verbs.iter().any(|verb| token.is_word(self.sql, verb)) {
                return Some(token);
            }
        }
    }

    /// Returns the next token or, if that is an opening parenthesis, the one that closes it.
    fn after_group(&mut self) -> Option<Token> {
        let mut depth = 0_usize;
        loop {
            let token = self.tokens.next()?;
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close => depth = depth.saturating_sub(1),
                TokenKind::Parameter => _ = self.index(token),
                _ => {}
            }
            if depth == 0 {
                return Some(token);
            }
        }
    }

    fn insert(mut self) -> Option<Written> {
        while !self.tokens.next()?.is_word(self.sql, "into") {}
        let (table, mut token) = self.table()?;
        let mut names = Vec::new();
        if token.is_word(self.sql, "as") {
            self.tokens.next()?;
            token = self.tokens.next()?;
        }
        if token.kind == TokenKind::Open {
            names = self.names()?;
            token = self.tokens.next()?;
        }
        if !token.is_word(self.sql, "values") {
            return None;
        }
        let target = |column: usize| match names.get(column) {
            Some(name) => Some(Target::Named(name.clone())),
            None => Some(Target::At(column)),
        };
        let mut columns = Vec::new();
        while self
            .tokens
            .next()
            .is_some_and(|token| token.kind == TokenKind::Open)
        {
            self.row(&mut columns, target)?;
            if self
                .tokens
                .next()
                .is_none_or(|token| token.kind != TokenKind::Comma)
            {
                break;
            }
        }
        // There may be several clauses ON CONFLICT … DO UPDATE SET.
        while let Some(token) = self.after_group() {
            if token.is_word(self.sql, "set") {
                self.assignments(&mut columns)?;
            }
        }
        Some(Written { table, columns })
    }

    fn update(mut self) -> Option<Written> {
        let mut ahead = self.tokens.clone();
        if ahead.next()?.is_word(self.sql, "or") {
            // OR IGNORE and the like.
            self.tokens.next();
            self.tokens.next();
        }
        let (table, mut token) = self.table()?;
        while !token.is_word(self.sql, "set") {
            token = self.tokens.next()?;
        }
        let mut columns = Vec::new();
        self.assignments(&mut columns)?;
        Some(Written { table, columns })
    }

    /// Reads what follows SET: `column = value, (column, column) = (value, value)`.
    fn assignments(&mut self, columns: &mut Vec<(usize, Target)>) -> Option<()> {
        const ENDS: [&str; 6] = ["where", "from", "on", "returning", "order", "limit"];
        loop {
            let first = self.tokens.next()?;
            let names = match first.kind {
                TokenKind::Open => self.names()?,
                _ => vec![name(first, self.sql)?],
            };
            if self.tokens.next()?.text(self.sql) != "=" {
                return None;
            }
            let target = |column: usize| names.get(column).cloned().map(Target::Named);
            let end = if first.kind == TokenKind::Open {
                if self.tokens.next()?.kind != TokenKind::Open {
                    return None;
                }
                self.row(columns, target)?;
                self.tokens.next()
            } else {
                let (parameter, end) = self.expression(&ENDS);
                columns.extend(parameter.zip(target(0)));
                end
            };
            if end.is_none_or(|token| token.kind != TokenKind::Comma) {
                return Some(());
            }
        }
    }

    /// Reads a list of names, after its opening parenthesis.
    fn names(&mut self) -> Option<Vec<String>> {
        let mut names = Vec::new();
        loop {
            names.push(name(self.tokens.next()?, self.sql)?);
            match self.tokens.next()?.kind {
                TokenKind::Comma => {}
                TokenKind::Close => return Some(names),
                _ => return None,
            }
        }
    }

    /// Reads a list of values, after its opening parenthesis. `target` returns the column of a value by its position.
    fn row(
        &mut self,
        columns: &mut Vec<(usize, Target)>,
        target: impl Fn(usize) -> Option<Target>,
    ) -> Option<()> {
        for column in 0.. {
            let (parameter, end) = self.expression(&[]);
            columns.extend(parameter.zip(target(column)));
            match end?.kind {
                TokenKind::Comma => {}
                TokenKind::Close => break,
                _ => return None,
            }
        }
        Some(())
    }

    /// Reads the name of a table, which may follow the name of its database. Returns the name and the token after it.
    fn table(&mut self) -> Option<(String, Token)> {
        let table = name(self.tokens.next()?, self.sql)?;
        let next = self.tokens.next()?;
        if next.kind == TokenKind::Dot {
            let table = name(self.tokens.next()?, self.sql)?;
            return Some((table, self.tokens.next()?));
        }
        Some((table, next))
    }

    /// Skips an expression. Returns its parameter, if the expression is nothing else, and the token
    /// that ends the expression.
    fn expression(&mut self, ends: &[&str]) -> (Option<usize>, Option<Token>) {
        let (mut length, mut depth, mut parameter) = (0, 0_usize, None);
        while let Some(token) = self.tokens.next() {
            let is_end = match token.kind {
                TokenKind::Comma | TokenKind::Close | TokenKind::Semicolon => true,
                _ => ends.iter().any(|word| token.is_word(self.sql, word)),
            };
            if is_end && depth == 0 {
                return (parameter.filter(|_| length == 1), Some(token));
            }
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close => depth -= 1,
                TokenKind::Parameter => parameter = self.index(token),
                _ => {}
            }
            length += 1;
        }
        (parameter.filter(|_| length == 1), None)
    }

    /// Returns the index of a parameter. One whose number SQLite does not allow ends the scan: the statement will not run, and
    /// the error of each further one would read the text again.
    fn index(&mut self, token: Token) -> Option<usize> {
        let Ok(number) = self.numbering.native(token, self.sql) else {
            self.tokens = Tokens::new("", Dialect::Sqlite);
            return None;
        };
        Some(number as usize - 1)
    }
}

/// Returns a name without its quotes.
fn name(token: Token, sql: &str) -> Option<String> {
    let text = token.text(sql);
    match token.kind {
        TokenKind::Word => Some(text.to_owned()),
        TokenKind::QuotedName | TokenKind::Text => {
            let quote = text.chars().last()?;
            let inner = text.get(1..text.len().checked_sub(1)?)?;
            Some(inner.replace(&format!("{quote}{quote}"), &quote.to_string()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_that_is_not_allowed_ends_the_scan() {
        let found = written("INSERT INTO t VALUES (?0, ?)");
        assert!(found.is_none_or(|written| written.columns.is_empty()));
    }

    fn columns(sql: &str) -> Option<(String, Vec<(usize, String)>)> {
        let written = written(sql)?;
        let columns = written
            .columns
            .into_iter()
            .map(|(index, target)| match target {
                Target::Named(name) => (index, name),
                Target::At(column) => (index, column.to_string()),
            });
        Some((written.table, columns.collect()))
    }

    #[test]
    fn parameters_are_matched_with_their_columns() {
        for (sql, table, expected) in [
            (
                "INSERT INTO t VALUES (?, 1, ?)",
                "t",
                &[(0, "0"), (1, "2")][..],
            ),
            (
                "insert or ignore into main.\"a \"\"t\" ([b c], `d`, e) values (?, ?+1, :e), (?5, max(?, 2), :e) returning ?",
                "a \"t",
                &[(0, "b c"), (2, "e"), (4, "b c"), (2, "e")],
            ),
            (
                "REPLACE INTO t AS x (a) VALUES (?) ON CONFLICT DO NOTHING",
                "t",
                &[(0, "a")],
            ),
            (
                "UPDATE OR FAIL t SET a = ?, \"b\" = (?), c = ? || 'x', d = @d WHERE id = ?",
                "t",
                &[(0, "a"), (3, "d")],
            ),
            ("update t set a=? ;", "t", &[(0, "a")]),
            (
                "INSERT INTO t (a, b) VALUES (?, ?) ON CONFLICT (a) WHERE a > ? DO UPDATE SET b = ?, c = excluded.a \
                 WHERE b < ? ON CONFLICT DO UPDATE SET d = ? RETURNING ?",
                "t",
                &[(0, "a"), (1, "b"), (3, "b"), (5, "d")],
            ),
            (
                "UPDATE t SET (a, b) = (?, ? + 1), c = ?, (d, e) = (SELECT ?, x FROM u LIMIT 1, ?)",
                "t",
                &[(0, "a"), (2, "c")],
            ),
            (
                "WITH u (x) AS (SELECT ?), v AS MATERIALIZED (VALUES (?)) UPDATE t SET a = ?",
                "t",
                &[(2, "a")],
            ),
        ] {
            let expected = expected
                .iter()
                .map(|(index, name)| (*index, name.to_string()));
            let expected = Some((table.to_owned(), expected.collect()));
            assert_eq!(columns(sql), expected, "{sql}");
        }
        for sql in [
            "",
            "SELECT ?",
            "DELETE FROM t WHERE a = ?",
            "INSERT INTO t SELECT ?",
            "INSERT INTO t DEFAULT VALUES",
            "INSERT INTO t (a",
            "INSERT INTO t VALUES (?",
            "INSERT",
            "UPDATE t SET (a, b) = (?, ?",
            "UPDATE t",
            "WITH u AS (SELECT ?) SELECT ?",
        ] {
            assert_eq!(columns(sql), None, "{sql}");
        }
    }

    #[test]
    fn one_row_is_distinguished_from_several() {
        for sql in [
            "INSERT INTO t VALUES (1, 'a), (b')",
            "insert into t (a, b) values ($1, (select max(x), (2) from u)) on conflict do nothing;",
            "INSERT INTO \"values\" VALUES (1) RETURNING a, b",
            ";INSERT INTO t VALUES(1)",
            "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2), (3)",
        ] {
            assert!(inserts_one_row(sql, Dialect::Postgres), "{sql}");
        }
        for sql in [
            "INSERT INTO t VALUES (1), (2)",
            "INSERT INTO t VALUES (1) , ($2)",
            "INSERT INTO t SELECT 1",
            "INSERT INTO t (SELECT 1)",
            "INSERT INTO t DEFAULT VALUES",
            "INSERT INTO values VALUES (1)",
            "INSERT INTO t VALUES",
            "INSERT INTO t VALUES (1",
            "INSERT INTO t; VALUES (1)",
            "WITH x AS (SELECT 1) INSERT INTO t VALUES (1)",
            "UPDATE t SET a = 1",
            "VALUES (1)",
            "",
        ] {
            assert!(!inserts_one_row(sql, Dialect::Postgres), "{sql}");
        }
    }
}
