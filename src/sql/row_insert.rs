//! An INSERT of one row, and the text that inserts many rows in the same way.

use std::fmt::Write;
use std::iter::Peekable;

use crate::sql::dialect::Dialect;
use crate::sql::shape::Keyword;
use crate::sql::split::first_token;
use crate::sql::tables::stored_name;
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

/// `INSERT INTO table [(columns)] VALUES (row) [ON CONFLICT DO NOTHING | REPLACE | FAIL] [OPTION (…)]` of Picodata, with
/// parameters `$n` in its row and nowhere else. The row has no subquery, which could read the rows before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RowInsert {
    /// The name of the table, as the server stores it.
    pub(crate) table: String,
    /// Whether a row whose key exists is skipped or replaces the other one, instead of failing.
    pub(crate) resolves_conflicts: bool,
    /// The largest number of a parameter.
    pub(crate) width: usize,
    /// The text up to the row.
    head: String,
    /// Each parameter of the row with the text before it.
    pieces: Vec<(String, usize)>,
    /// The rest of the row, and the text after it.
    row_end: String,
    tail: String,
    /// What stands in the parentheses of OPTION.
    options: Option<String>,
}

impl RowInsert {
    /// Returns `None` for a statement of another form.
    pub(crate) fn of(sql: &str) -> Option<RowInsert> {
        let mut scan = Scan {
            sql,
            tokens: Tokens::new(sql, Dialect::Postgres).peekable(),
        };
        scan.words(&["insert", "into"])?;
        let mut table = scan.name()?;
        if scan.take(TokenKind::Dot).is_some() {
            table = scan.name()?;
        }
        if scan.take(TokenKind::Open).is_some() {
            scan.group(|_| None)?;
        }
        scan.words(&["values"])?;
        let start = scan.take(TokenKind::Open)?.start;
        let (mut pieces, mut at) = (Vec::new(), start);
        let end = scan.group(|parameter| {
            let number: u16 = parameter.text(sql).get(1..)?.parse().ok()?;
            pieces.push((sql.get(at..parameter.start)?.to_owned(), number.into()));
            at = parameter.end;
            (number > 0).then_some(())
        })?;
        let mut resolves_conflicts = false;
        if scan.words(&["on"]).is_some() {
            scan.words(&["conflict", "do"])?;
            let resolves = scan
                .words(&["nothing"])
                .or_else(|| scan.words(&["replace"]));
            resolves.or_else(|| scan.words(&["fail"]))?;
            resolves_conflicts = resolves.is_some();
        }
        let tail_end = scan.tokens.peek().map_or(sql.len(), |next| next.start);
        let mut options = None;
        if scan.words(&["option"]).is_some() {
            let start = scan.take(TokenKind::Open)?.end;
            options = Some(sql.get(start..scan.group(|_| None)? - 1)?.to_owned());
        }
        scan.take(TokenKind::Semicolon);
        scan.tokens.next().is_none().then_some(RowInsert {
            table,
            resolves_conflicts,
            width: pieces.iter().map(|(_, number)| *number).max()?,
            head: sql.get(..start)?.to_owned(),
            pieces,
            row_end: sql.get(at..end)?.to_owned(),
            tail: sql.get(end..tail_end)?.trim_end().to_owned(),
            options,
        })
    }

    /// Returns the statement for this number of rows. Its parameters are those of one row after the other.
    pub(crate) fn text(&self, rows: usize) -> String {
        let mut text = self.head.clone();
        for row in 0..rows {
            if row > 0 {
                text.push(',');
            }
            for (before, number) in &self.pieces {
                // Writing to a string cannot fail.
                let _ = write!(text, "{before}${}", row * self.width + number);
            }
            text.push_str(&self.row_end);
        }
        match &self.options {
            Some(options) => format!("{text}{} OPTION ({options})", self.tail),
            None => text + &self.tail,
        }
    }

    /// Has the server refuse the statement unless all its rows are of one replicaset (26.2). Returns false if it has an
    /// option that allows more.
    pub(crate) fn confine(&mut self) -> bool {
        const CONFINED: &str = "forward = ro_to_rw";
        let has = |options: &str, word| {
            Tokens::new(options, Dialect::Postgres).any(|token| token.is_word(options, word))
        };
        match &mut self.options {
            Some(options) if has(options, "forward") => return !has(options, "on"),
            Some(options) => *options = format!("{options}, {CONFINED}"),
            None => self.options = Some(CONFINED.to_owned()),
        }
        true
    }
}

struct Scan<'a> {
    sql: &'a str,
    tokens: Peekable<Tokens<'a>>,
}

impl Scan<'_> {
    fn take(&mut self, kind: TokenKind) -> Option<Token> {
        self.tokens.next_if(|token| token.kind == kind)
    }

    fn words(&mut self, words: &[&str]) -> Option<()> {
        let mut words = words.iter();
        words.try_for_each(|word| {
            let token = self.tokens.next_if(|token| token.is_word(self.sql, word));
            token.map(drop)
        })
    }

    fn name(&mut self) -> Option<String> {
        stored_name(self.sql, self.tokens.next()?)
    }

    /// Reads up to the parenthesis that closes an open one, and returns its end. Passes each parameter to `take`.
    fn group(&mut self, mut take: impl FnMut(Token) -> Option<()>) -> Option<usize> {
        let mut depth = 1_usize;
        loop {
            let token = self.tokens.next()?;
            let is_query = |word| token.is_word(self.sql, word);
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close if depth == 1 => return Some(token.end),
                TokenKind::Close => depth -= 1,
                TokenKind::Parameter => take(token)?,
                TokenKind::Semicolon | TokenKind::Illegal => return None,
                // Picodata has such parameters too.
                TokenKind::Operator if token.text(self.sql) == "?" => return None,
                _ if ["select", "values", "with"].into_iter().any(is_query) => return None,
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_is_repeated_with_new_numbers() {
        for (sql, table, resolves, twice) in [
            (
                "INSERT INTO T VALUES ($1, $2)",
                "t",
                false,
                "INSERT INTO T VALUES ($1, $2),($3, $4)",
            ),
            (
                r#"insert into public."A""b" (a, "values") values($2::int + ($1), '$1)', $2) on conflict do replace;"#,
                "A\"b",
                true,
                r#"insert into public."A""b" (a, "values") values($2::int + ($1), '$1)', $2),($4::int + ($3), '$1)', $4) on conflict do replace"#,
            ),
            (
                "INSERT INTO t VALUES ($1) ON CONFLICT DO FAIL OPTION (sql_motion_row_max = 9)",
                "t",
                false,
                "INSERT INTO t VALUES ($1),($2) ON CONFLICT DO FAIL OPTION (sql_motion_row_max = 9)",
            ),
        ] {
            let insert = RowInsert::of(sql).unwrap();
            assert_eq!(
                (&*insert.table, insert.resolves_conflicts),
                (table, resolves)
            );
            assert_eq!(
                (&*insert.text(1), &*insert.text(2)),
                (sql.trim_end_matches(';'), twice)
            );
        }
    }

    #[test]
    fn the_option_that_confines_it_joins_the_others() {
        for (options, confined) in [
            (";", Some("forward = ro_to_rw")),
            (
                " option(sql_motion_row_max = 9)",
                Some("sql_motion_row_max = 9, forward = ro_to_rw"),
            ),
            (" OPTION (forward = off)", Some("forward = off")),
            (" OPTION (forward = on)", None),
        ] {
            let mut insert = RowInsert::of(&format!("INSERT INTO t VALUES ($1){options}")).unwrap();
            let wanted = confined.map(|all| format!("INSERT INTO t VALUES ($1) OPTION ({all})"));
            assert_eq!(insert.confine().then(|| insert.text(1)), wanted);
        }
    }

    #[test]
    fn other_statements_are_left_alone() {
        for sql in [
            "UPDATE t SET a = $1",
            "INSERT INTO t VALUES (1)",
            "INSERT INTO t VALUES ($0)",
            "INSERT INTO t VALUES ($1",
            "INSERT INTO t VALUES ($1, ?)",
            "INSERT INTO t VALUES ($1), ($2)",
            "INSERT INTO t SELECT $1",
            "INSERT INTO t VALUES ($1, (SELECT max(a) FROM t))",
            "INSERT INTO t VALUES ($1) RETURNING a",
            "INSERT INTO t VALUES ($1) ON CONFLICT (a) DO UPDATE SET b = b + 1",
            "INSERT INTO t VALUES ($1) OPTION (sql_motion_row_max = $2)",
            "INSERT INTO t VALUES ($1); SELECT 1",
        ] {
            assert_eq!(RowInsert::of(sql), None, "{sql}");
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
