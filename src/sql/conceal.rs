//! What can be shown of a statement of SQLite. That takes some names for strings, so these are hidden too.
//!
//! Source: <https://sqlite.org/quirks.html#double_quoted_string_literals_are_accepted>.

use crate::sql::dialect::Dialect;
use crate::sql::redact::redacted;
use crate::sql::token::{Token, TokenKind, Tokens};

/// The keywords that no expression can follow.
const BEFORE_NAME: [&str; 12] = [
    "as",
    "exists",
    "index",
    "into",
    "join",
    "release",
    "savepoint",
    "set",
    "table",
    "trigger",
    "update",
    "view",
];

/// Returns a statement of SQLite, or any beginning of one, with `?` in place of all that may be a value, and without comments.
pub(crate) fn without_values(sql: &str) -> String {
    let tokens: Vec<_> = Tokens::new(sql, Dialect::Sqlite).collect();
    let (mut plain, mut end) = (String::new(), 0);
    for (index, token) in tokens.iter().enumerate() {
        let (before, rest) = tokens.split_at(index);
        if may_be_string(sql, before, *token, rest.get(1)) {
            plain.push_str(sql.get(end..token.start).unwrap_or_default());
            plain.push_str("''");
            end = token.end;
        }
    }
    plain.push_str(sql.get(end..).unwrap_or_default());
    redacted(&plain, Dialect::Sqlite, usize::MAX)
}

fn may_be_string(sql: &str, before: &[Token], token: Token, next: Option<&Token>) -> bool {
    if !matches!(token.kind, TokenKind::Word | TokenKind::QuotedName) {
        return false;
    }
    let back = |steps: usize| before.iter().rev().nth(steps);
    let follows = |steps, word: &str| back(steps).is_some_and(|one| one.is_word(sql, word));
    let is_dot = |one: Option<&Token>| one.is_some_and(|one| one.kind == TokenKind::Dot);
    // The argument of a pragma and the default of a column need no quotes at all.
    let is_argument = back(0).is_some_and(|one| matches!(one.text(sql), "=" | "("))
        && before.iter().any(|one| one.is_word(sql, "pragma"));
    // The columns that an INSERT lists: `INTO t ("a", "b")`.
    let is_listed = |one: &&Token| {
        matches!(
            one.kind,
            TokenKind::Comma | TokenKind::QuotedName | TokenKind::Word
        )
    };
    let is_inserted = || {
        let count = before.iter().rev().take_while(is_listed).count();
        back(count).is_some_and(|one| one.kind == TokenKind::Open)
            && follows(
                if is_dot(back(count + 2)) {
                    count + 4
                } else {
                    count + 2
                },
                "into",
            )
    };
    let is_name = is_dot(back(0))
        || is_dot(next)
        || BEFORE_NAME.iter().any(|word| follows(0, word))
        || follows(0, "from") && !follows(1, "distinct");
    is_argument
        || follows(0, "default") && !token.is_word(sql, "values")
        || token.text(sql).starts_with('"') && !is_name && !is_inserted()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_quotes_is_shown_only_where_it_cannot_be_a_string() {
        for (sql, shown) in [
            (
                r#"UPDATE "t" SET "a" = "s" WHERE "t"."b" IS DISTINCT FROM "s""#,
                r#"UPDATE "t" SET "a" = ? WHERE "t"."b" IS DISTINCT FROM ?"#,
            ),
            (r#"SELECT `a`, [b] FROM "t""#, r#"SELECT `a`, [b] FROM "t""#),
            (
                r#"INSERT INTO "t" ("a", b, "c") VALUES ("s", "s")"#,
                r#"INSERT INTO "t" ("a", b, "c") VALUES (?, ?)"#,
            ),
            ("PRAGMA main.key = s", "PRAGMA main.key = ?"),
            (
                "CREATE TABLE t (a DEFAULT s)",
                "CREATE TABLE t (a DEFAULT ?)",
            ),
            (
                "INSERT INTO t DEFAULT VALUES",
                "INSERT INTO t DEFAULT VALUES",
            ),
        ] {
            assert_eq!(without_values(sql), shown);
        }
    }

    #[test]
    fn no_beginning_of_a_statement_shows_a_value() {
        let values = [
            "'7''7'",
            "\"7\"\"7\"",
            "x'77'",
            "7.7e7",
            "0x77",
            "7_7",
            "-.7",
            "'\"7'",
            "\"'7\"",
        ];
        let between = [", ", "||", " /* ' 7 */ + ", " -- \" 7\n= ", " AND "];
        let mut random = fastrand::Rng::with_seed(73);
        for _ in 0..200 {
            let mut sql = "SELECT ".to_owned();
            for _ in 0..4 {
                sql += values[random.usize(..values.len())];
                sql += between[random.usize(..between.len())];
            }
            for end in 0..=sql.len() {
                let shown = without_values(&sql[..end]);
                assert!(!shown.contains('7'), "{shown} of {sql}");
            }
        }
    }
}
