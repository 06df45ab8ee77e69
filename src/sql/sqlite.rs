//! Questions about what only SQLite has: conflict clauses, pragmas, and the width of a result.

use crate::sql::dialect::Dialect;
use crate::sql::split::first_token;
use crate::sql::token::{Token, TokenKind, Tokens};

/// Reports whether a text has OR FAIL, ON CONFLICT FAIL or RAISE(FAIL. A column called `fail` after OR counts too.
pub(crate) fn has_fail_clause(sql: &str) -> bool {
    let mut before = [None, None];
    Tokens::new(sql, Dialect::Sqlite).any(|token| {
        let is_clause = token.is_word(sql, "fail")
            && match before {
                [Some(first), Some(second)] => is_before_fail(sql, first, second),
                _ => false,
            };
        before = [before[1], Some(token)];
        is_clause
    })
}

fn is_before_fail(sql: &str, first: Token, second: Token) -> bool {
    second.is_word(sql, "or")
        || second.is_word(sql, "conflict")
        || first.is_word(sql, "raise") && second.kind == TokenKind::Open
}

/// Reports whether the first statement of a text is a DROP TABLE, which deletes rows if foreign keys refer to them.
pub(crate) fn drops_table(sql: &str) -> bool {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    first_token(&mut tokens).is_some_and(|first| first.is_word(sql, "drop"))
        && tokens
            .next()
            .is_some_and(|second| second.is_word(sql, "table"))
}

/// Reports whether a query may write: by the function `optimize` of full-text search, or by the table
/// `pragma_optimize`. The server has no other function that writes, and none of the user.
pub(crate) fn may_optimize(sql: &str) -> bool {
    Tokens::new(sql, Dialect::Sqlite).any(|token| {
        let name = unquoted(token.text(sql));
        name.eq_ignore_ascii_case("optimize") || name.eq_ignore_ascii_case("pragma_optimize")
    })
}

/// Returns the name of the pragma that the first statement of a text runs, in lower case.
pub(crate) fn pragma_name(sql: &str) -> Option<String> {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    first_token(&mut tokens).filter(|first| first.is_word(sql, "pragma"))?;
    let mut name = tokens.next()?;
    if tokens.next().is_some_and(|dot| dot.kind == TokenKind::Dot) {
        name = tokens.next()?;
    }
    Some(unquoted(name.text(sql)).to_ascii_lowercase())
}

/// Reports whether the rows of a statement may have more than `limit` columns: it has that many commas, or a `*` that
/// stands for all columns.
pub(crate) fn may_have_more_columns(sql: &str, limit: usize) -> bool {
    let (mut commas, mut may_begin_column) = (0, false);
    Tokens::new(sql, Dialect::Sqlite).any(|token| {
        let is_all = may_begin_column && token.text(sql) == "*";
        commas += usize::from(token.kind == TokenKind::Comma);
        may_begin_column = matches!(token.kind, TokenKind::Comma | TokenKind::Dot)
            || ["select", "distinct", "all", "returning"]
                .iter()
                .any(|word| token.is_word(sql, word));
        is_all || commas >= limit
    })
}

fn unquoted(name: &str) -> &str {
    name.trim_matches(['"', '\'', '`', '[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fail_clauses_are_found_between_any_spaces_and_comments() {
        let mut random = fastrand::Rng::with_seed(27);
        for (text, expected) in [
            ("INSERT OR FAIL INTO t", true),
            ("n UNIQUE ON conflict Fail", true),
            ("SELECT raise ( FAIL , 'no' )", true),
            ("SELECT raise ( ABORT , 'or_fail' )", false),
            ("CREATE TABLE failed ( fail , n )", false),
        ] {
            for _ in 0..100 {
                let gaps = [" ", "\n", "/* or fail */", "-- or fail\n"];
                let mut gap = || random.choice(gaps).unwrap();
                let text: String = text.split(' ').flat_map(|word| [word, gap()]).collect();
                assert_eq!(has_fail_clause(&text), expected, "{text}");
            }
        }
    }

    #[test]
    fn columns_are_counted_generously() {
        for text in [
            "SELECT * FROM t",
            "SELECT t.* FROM t",
            "DELETE FROM t RETURNING *",
            "VALUES (1, 2, 3)",
        ] {
            assert!(may_have_more_columns(text, 2), "{text}");
        }
        assert!(!may_have_more_columns("SELECT count(*), a * 2 FROM t", 2));
    }

    #[test]
    fn pragmas_are_known_in_every_spelling() {
        for text in [
            "PRAGMA optimize",
            "; pragma main . 'Optimize'(2)",
            "PRAGMA [OPTIMIZE]=2",
        ] {
            assert_eq!(pragma_name(text).as_deref(), Some("optimize"), "{text}");
        }
        assert_eq!(pragma_name("SELECT optimize"), None);
        assert!(may_optimize("SELECT * FROM \"pragma_optimize\"") && !may_optimize("SELECT 1"));
        assert!(drops_table("drop /**/ TABLE t") && !drops_table("DROP INDEX t"));
    }
}
