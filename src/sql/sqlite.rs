//! Questions about what only SQLite has: conflict clauses, pragmas, and the width of a result.

use crate::sql::dialect::Dialect;
use crate::sql::split::first_token;
use crate::sql::token::{Token, TokenKind, Tokens};
use crate::sql::words::Statement;

/// Reports whether a text has `resolution`, such as `fail`, after OR, ON CONFLICT or `RAISE(`. A column of that name after OR
/// counts too.
pub(crate) fn has_conflict_clause(sql: &str, resolution: &str) -> bool {
    let mut before = [None, None];
    Tokens::new(sql, Dialect::Sqlite).any(|token| {
        let is_clause = token.is_word(sql, resolution)
            && match before {
                [Some(first), Some(second)] => is_before_resolution(sql, first, second),
                _ => false,
            };
        before = [before[1], Some(token)];
        is_clause
    })
}

fn is_before_resolution(sql: &str, first: Token, second: Token) -> bool {
    second.is_word(sql, "or")
        || second.is_word(sql, "conflict")
        || first.is_word(sql, "raise") && second.kind == TokenKind::Open
}

/// Reports whether the first statement of a text is a DROP TABLE, which deletes rows if foreign keys refer to them.
pub(super) fn drops_table(sql: &str) -> bool {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    first_token(&mut tokens).is_some_and(|first| first.is_word(sql, "drop"))
        && tokens
            .next()
            .is_some_and(|second| second.is_word(sql, "table"))
}

/// Returns the name of the table of a DROP TABLE.
pub(crate) fn dropped_table(statement: &str) -> Option<String> {
    let tokens = Tokens::new(statement, Dialect::Sqlite);
    let tokens = drops_table(statement).then_some(tokens)?;
    let last = tokens
        .filter(|one| one.kind != TokenKind::Semicolon)
        .last()?;
    let name = last.text(statement);
    let inside = name.get(1..name.len() - 1).unwrap_or_default();
    Some(match name.get(..1) {
        Some(quote @ ("\"" | "'" | "`")) => inside.replace(&quote.repeat(2), quote),
        Some("[") => inside.to_owned(),
        _ => name.to_owned(),
    })
}

/// Reports whether a query calls the function `optimize`, or reads `pragma_optimize` without the argument -1, with which
/// that only lists what it would do.
pub(crate) fn calls_optimize(sql: &str) -> bool {
    let tokens: Vec<_> = Tokens::new(sql, Dialect::Sqlite).collect();
    tokens.iter().enumerate().any(|(index, token)| {
        let mut next = tokens.iter().skip(index + 1).map(|one| one.text(sql));
        let is = |name: &str| unquoted(token.text(sql)).eq_ignore_ascii_case(name);
        let is_table = token.kind != TokenKind::Text
            || (index.checked_sub(1).and_then(|before| tokens.get(before)))
                .is_some_and(|before| before.is_word(sql, "from") || before.is_word(sql, "join"));
        match is("pragma_optimize") {
            true => is_table && !next.take(4).eq(["(", "-", "1", ")"]),
            false => is("optimize") && next.next() == Some("("),
        }
    })
}

/// The database of an ATTACH.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Attached {
    /// A new one, in memory or in a temporary file.
    Temporary,
    /// It is named by a literal or an identifier.
    Named,
    /// It is named by a parameter, or by something longer.
    Expression,
}

/// Returns the database that the first statement of a text attaches, if that is an ATTACH.
pub(crate) fn attached(sql: &str) -> Option<Attached> {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    first_token(&mut tokens).filter(|first| first.is_word(sql, "attach"))?;
    let mut tokens = tokens.peekable();
    tokens.next_if(|one| one.is_word(sql, "database"));
    // Without these, the server reports a syntax error.
    let (name, next) = (tokens.next()?, tokens.next()?);
    let inside = sql.get(name.start + 1..name.end - 1);
    Some(match name.kind {
        _ if !next.is_word(sql, "as") => Attached::Expression,
        TokenKind::Parameter => Attached::Expression,
        TokenKind::Text | TokenKind::QuotedName
            if matches!(inside, Some("" | ":memory:" | "file::memory:")) =>
        {
            Attached::Temporary
        }
        _ => Attached::Named,
    })
}

/// Returns a text with the literals of `texts` in place of its parameters. Returns `None` unless each text belongs to one
/// parameter, in their order.
pub(crate) fn with_texts(sql: &str, texts: &[&str]) -> Option<String> {
    let parameters =
        Tokens::new(sql, Dialect::Sqlite).filter(|one| one.kind == TokenKind::Parameter);
    let (mut result, mut copied, mut texts) = (String::new(), 0, texts.iter());
    for (parameter, number) in parameters.zip(1..) {
        let written = parameter.text(sql).strip_prefix('?').unwrap_or_default();
        if !written.is_empty() && written.parse() != Ok(number) {
            return None;
        }
        let literal = texts.next()?.replace('\'', "\'\'");
        result.extend([sql.get(copied..parameter.start)?, " '", &literal, "'"]);
        copied = parameter.end;
    }
    result.push_str(sql.get(copied..)?);
    texts.next().is_none().then_some(result)
}

/// Reports whether the first statement of a text is a VACUUM INTO.
pub(crate) fn vacuums_into(sql: &str) -> bool {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    first_token(&mut tokens).is_some_and(|first| first.is_word(sql, "vacuum"))
        && (tokens
            .take(2)
            .take_while(|one| one.kind != TokenKind::Semicolon))
        .any(|one| one.is_word(sql, "into"))
}

/// A PRAGMA statement. Its words are in lower case, and have no quotes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Pragma {
    /// It follows EXPLAIN. Many pragmas take effect nevertheless, because they do so when they are prepared.
    pub(crate) is_explained: bool,
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
    pub(crate) argument: Option<String>,
    /// It has no syntax error, and the text has no other statement.
    pub(crate) is_whole_text: bool,
}

/// Returns the pragma that is the first statement of a text.
pub(crate) fn pragma(sql: &str) -> Option<Pragma> {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    let mut first = first_token(&mut tokens)?;
    let is_explained = first.is_word(sql, "explain");
    while is_explained && (["explain", "query", "plan"].iter()).any(|word| first.is_word(sql, word))
    {
        first = tokens.next()?;
    }
    if !first.is_word(sql, "pragma") {
        return None;
    }
    let word = |token: Token| unquoted(token.text(sql)).to_ascii_lowercase();
    let mut tokens = tokens.peekable();
    let mut pragma = Pragma {
        is_explained,
        name: word(tokens.next()?),
        is_whole_text: true,
        ..Pragma::default()
    };
    if tokens.next_if(|one| one.kind == TokenKind::Dot).is_some() {
        pragma.schema = Some(std::mem::replace(&mut pragma.name, word(tokens.next()?)));
    }
    if let Some(opening) = tokens.next_if(|one| matches!(one.text(sql), "=" | "==" | "(")) {
        let sign = tokens.next_if(|one| matches!(one.text(sql), "+" | "-"));
        let sign = sign.map_or("", |sign| sign.text(sql).trim_start_matches('+'));
        let value = tokens.next()?;
        pragma.argument = Some(format!("{sign}{}", word(value)));
        pragma.is_whole_text = matches!(
            value.kind,
            TokenKind::Word | TokenKind::QuotedName | TokenKind::Text | TokenKind::Number
        ) && (opening.kind != TokenKind::Open
            || tokens.next_if(|one| one.kind == TokenKind::Close).is_some());
    }
    pragma.is_whole_text &= tokens.all(|one| one.kind == TokenKind::Semicolon);
    Some(pragma)
}

impl Statement<'_> {
    /// Reports whether a query may write: by the function `optimize` of full-text search, or by the table
    /// `pragma_optimize`. The server has no other function that writes, and none of the user.
    pub(super) fn may_optimize(&self) -> bool {
        self.tokens.iter().any(|token| {
            let name = unquoted(token.text(self.sql));
            name.eq_ignore_ascii_case("optimize") || name.eq_ignore_ascii_case("pragma_optimize")
        })
    }

    /// Returns the most columns that the rows can have, by the number of commas. It is the largest number if there is a `*`
    /// that stands for all columns.
    pub(super) fn most_columns(&self) -> u8 {
        let (mut columns, mut may_begin_column) = (1_u8, false);
        for (index, token) in self.tokens.iter().enumerate() {
            if may_begin_column && token.text(self.sql) == "*" {
                return u8::MAX;
            }
            columns = columns.saturating_add(u8::from(token.kind == TokenKind::Comma));
            may_begin_column = matches!(token.kind, TokenKind::Comma | TokenKind::Dot)
                || self.is_word(index, &["select", "distinct", "all", "returning"]);
        }
        columns
    }
}

fn unquoted(name: &str) -> &str {
    name.trim_matches(['"', '\'', '`', '[', ']'])
}

/// Reports whether a query names, behind FROM or JOIN, the table that a write changes. It is only a hint.
pub(crate) fn selects_from_target(query: &str, write: &str) -> bool {
    let words = |sql: &str| -> Vec<String> {
        let bare = |text: &str| text.trim_matches(['"', '`', '[', ']']).to_lowercase();
        let all = Tokens::new(sql, Dialect::Sqlite).map(|token| bare(token.text(sql)));
        all.filter(|word| word != "main" && word != ".").collect()
    };
    let (query, write) = (words(query), words(write));
    let write: Vec<_> = write.iter().map(String::as_str).collect();
    let target = (0..write.len()).find_map(|start| match write[start..] {
        ["update", "or", _, table, ..]
        | ["delete", "from", table, ..]
        | ["into" | "update", table, ..] => Some(table),
        _ => None,
    });
    (query.windows(2)).any(|pair| matches!(&*pair[0], "from" | "join") && Some(&*pair[1]) == target)
}

/// Returns a name in backquotes. In double quotes, SQLite would take one that it does not know for a string.
pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::words::any_statement;

    fn may_optimize(sql: &str) -> bool {
        any_statement(sql, Dialect::Sqlite, |one| one.may_optimize())
    }

    fn may_have_more_columns(sql: &str, limit: u8) -> bool {
        any_statement(sql, Dialect::Sqlite, |one| one.most_columns() > limit)
    }

    #[test]
    fn the_targets_of_attach_and_vacuum_are_found() {
        for (text, expected) in [
            ("attach ':memory:' as m", Some(Attached::Temporary)),
            ("; ATTACH DATABASE \"\" AS m", Some(Attached::Temporary)),
            ("ATTACH '\":memory:\"' AS m", Some(Attached::Named)),
            ("ATTACH é AS m", Some(Attached::Named)),
            ("ATTACH /**/ :é AS m", Some(Attached::Expression)),
            ("ATTACH '' || 'a' AS m", Some(Attached::Expression)),
            ("ATTACH", None),
            ("SELECT 'attach'", None),
        ] {
            assert_eq!(attached(text), expected, "{text}");
        }
        let filled = with_texts("ATTACH?AS :é", &["it's", "m"]);
        assert_eq!(filled.as_deref(), Some("ATTACH 'it''s'AS  'm'"));
        assert_eq!(with_texts("ATTACH ?2 AS ?1", &["a", "b"]), None);
        assert_eq!(with_texts("ATTACH :a AS :a", &["a"]), None);
        for (text, expected) in [
            ("VACUUM INTO ?", true),
            ("vacuum /**/ main into 'a'", true),
            ("VACUUM \"into\"", false),
            ("VACUUM; INSERT INTO t", false),
        ] {
            assert_eq!(vacuums_into(text), expected, "{text}");
        }
    }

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
                assert_eq!(has_conflict_clause(&text, "fail"), expected, "{text}");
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
            assert_eq!(pragma(text).unwrap().name, "optimize", "{text}");
        }
        assert_eq!(pragma("SELECT optimize"), None);
        let mut random = fastrand::Rng::with_seed(29);
        for (text, argument, is_whole_text) in [
            ("PRAGMA main . x = 'WAL' ; ;", Some("wal"), true),
            ("EXPLAIN QUERY PLAN PRAGMA x ( - 5 )", Some("-5"), true),
            ("PRAGMA x = + 5 ; SELECT 1", Some("5"), false),
            ("PRAGMA x ( 5", Some("5"), false),
            ("PRAGMA x = ?", Some("?"), false),
            ("PRAGMA x y", None, false),
        ] {
            for _ in 0..100 {
                let mut gap = || {
                    random
                        .choice([" ", "\n", "/* = off */", " -- (1)\n"])
                        .unwrap()
                };
                let text: String = text.split(' ').flat_map(|word| [word, gap()]).collect();
                let found = pragma(&text).unwrap();
                assert_eq!(
                    (&*found.name, found.argument.as_deref(), found.is_whole_text),
                    ("x", argument, is_whole_text),
                    "{text}"
                );
            }
        }
        assert!(calls_optimize("SELECT optimize (f) FROM f"));
        assert!(!calls_optimize(
            "SELECT optimize, 'pragma_optimize' FROM pragma_optimize(-1)"
        ));
        assert!(may_optimize("SELECT * FROM \"pragma_optimize\"") && !may_optimize("SELECT 1"));
        assert!(drops_table("drop /**/ TABLE t") && !drops_table("DROP INDEX t"));
    }
}
