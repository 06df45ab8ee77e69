//! PostgreSQL's `$n` in SQLite, which takes it for a name, and numbers it by its first place in the statement
//! (<https://sqlite.org/lang_expr.html>, "Parameters").

use crate::error::{Error, ErrorKind, Result};
use crate::sql::dialect::Dialect;
use crate::sql::parameter::{Position, excerpt};
use crate::sql::placeholder::Rewriter;
use crate::sql::token::{Token, TokenKind, Tokens};

fn parameters_of(sql: &str) -> impl Iterator<Item = Token> {
    Tokens::new(sql, Dialect::Sqlite).filter(|token| token.kind == TokenKind::Parameter)
}

/// Returns what follows the `$` of a parameter, if that begins with a digit.
fn behind_dollar(token: Token, sql: &str) -> Option<&str> {
    let name = token.text(sql).strip_prefix('$')?;
    name.starts_with(|first: char| first.is_ascii_digit())
        .then_some(name)
}

/// Reports whether a digit follows a `$` anywhere in a text. That is far quicker to find than a parameter.
#[inline]
pub(crate) fn may_have_numbered(sql: &str) -> bool {
    (sql.split('$').skip(1)).any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
}

/// Reports whether a text of SQLite has a parameter `$n`.
pub(crate) fn has_numbered(sql: &str) -> bool {
    may_have_numbered(sql) && parameters_of(sql).any(|token| behind_dollar(token, sql).is_some())
}

impl Rewriter<'_> {
    /// Replaces each `$n` with `?n`.
    pub(super) fn numbered(&mut self) -> Result<()> {
        let sql = self.sql;
        self.first = parameters_of(sql).find(|token| behind_dollar(*token, sql).is_some());
        for token in parameters_of(sql) {
            match behind_dollar(token, sql) {
                None if self.first.is_some() => return Err(self.mixed(token)),
                None => drop(self.numbering.native(token, sql)?),
                Some(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
                    self.numbering.numbered(digits.as_bytes(), token, sql)?;
                    self.replace(token.start, token.start + 1, "?");
                }
                // SQLite reads `$1::int` as one name.
                Some(_) => {
                    let message = format!(
                        "the parameter `{}` at {} is not a number alone; for a cast, write CAST($1 AS type)",
                        excerpt(token.text(sql)),
                        Position::of(sql, token.start)
                    );
                    return Err(Error::new(ErrorKind::Misuse, message));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::placeholder::{Placeholders, rewrite};

    fn rewritten(sql: &str) -> Result<String> {
        rewrite(sql, Placeholders::Numbered, Dialect::Sqlite).map(|found| found.sql.into())
    }

    #[test]
    fn only_numbers_are_replaced() {
        for (sql, wanted) in [
            ("a = $2 AND b = $1 + $2", "a = ?2 AND b = ?1 + ?2"),
            (
                "'$1', \"$2\", a$3, $10 -- $4",
                "'$1', \"$2\", a$3, ?10 -- $4",
            ),
            ("?, :a, $b, '$1'", "?, :a, $b, '$1'"),
        ] {
            assert_eq!(rewritten(sql).unwrap(), wanted);
        }
        for (sql, part) in [
            ("?, $1", "mixed placeholders"),
            ("$1, $a", "mixed placeholders"),
            ("$1::int", "CAST"),
            ("$0", "out of range"),
            ("$99999999999", "out of range"),
        ] {
            let error = rewritten(sql).unwrap_err();
            assert!(error.message().contains(part), "{sql}: {error}");
        }
    }

    #[test]
    fn sqlite_gives_each_rewritten_number_its_value() {
        let db = rusqlite::Connection::open_in_memory().unwrap();
        let (mut random, mut misplaced) = (fastrand::Rng::with_seed(103), 0);
        for _ in 0..2000 {
            let count = random.i64(1..12);
            let mut numbers: Vec<i64> = (1..=count).collect();
            for _ in 0..random.usize(..3) {
                numbers.insert(random.usize(..=numbers.len()), random.i64(1..=count));
            }
            let list: Vec<_> = numbers.iter().map(|number| format!("${number}")).collect();
            let sql = format!("SELECT {}", list.join(", "));
            let values = |sql: &str| -> Vec<i64> {
                let read =
                    |row: &rusqlite::Row<'_>| (0..numbers.len()).map(|at| row.get(at)).collect();
                db.query_row(sql, rusqlite::params_from_iter(1..=count), read)
                    .unwrap()
            };
            assert_eq!(values(&rewritten(&sql).unwrap()), numbers, "{sql}");
            misplaced += usize::from(values(&sql) != numbers);
        }
        assert!((200..1800).contains(&misplaced), "{misplaced}");
    }
}
