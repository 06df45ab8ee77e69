//! Splits a text into its statements.

use crate::sql::dialect::Dialect;
use crate::sql::token::{Token, TokenKind, Tokens};

/// Returns the next token that is not a `;`, which is the first one of a statement.
pub(super) fn first_token(tokens: &mut Tokens<'_>) -> Option<Token> {
    tokens.find(|token| token.kind != TokenKind::Semicolon)
}

/// The position of a statement, in bytes.
pub(super) struct Extent {
    /// Where its first token begins.
    pub(super) start: usize,
    /// Where its last token ends, without the `;` that ends the statement.
    pub(super) end: usize,
    /// The offset after that `;`, if there is one.
    pub(super) after: Option<usize>,
}

/// Reads the next statement that is not empty, and calls `take` with each of its tokens, without the `;` that ends it.
#[inline]
pub(super) fn next_statement(
    tokens: &mut Tokens<'_>,
    mut take: impl FnMut(Token),
) -> Option<Extent> {
    let mut token = first_token(tokens)?;
    let mut boundary = Boundary::new(tokens.dialect);
    let mut extent = Extent {
        start: token.start,
        end: token.end,
        after: None,
    };
    loop {
        if boundary.is_end(token, tokens.sql) {
            extent.after = Some(token.end);
            return Some(extent);
        }
        take(token);
        extent.end = token.end;
        match tokens.next() {
            Some(next) => token = next,
            None => return Some(extent),
        }
    }
}

fn extents(sql: &str, dialect: Dialect) -> impl Iterator<Item = Extent> {
    let mut tokens = Tokens::new(sql, dialect);
    std::iter::from_fn(move || next_statement(&mut tokens, |_| {}))
}

/// Returns the statements of `sql`, in order. Each extends from its first token to its last, without the `;` that
/// ends it and without the white space and comments around it. Empty statements are left out.
///
/// SQLite's CREATE TRIGGER and PostgreSQL's CREATE FUNCTION are one statement each,
/// including everything inside them.
pub(crate) fn statements(sql: &str, dialect: Dialect) -> impl Iterator<Item = &str> {
    extents(sql, dialect).filter_map(|one| sql.get(one.start..one.end))
}

/// Returns the first statement of `sql`, cut as [`statements`] does, and the text after the `;` that ends it. That
/// text is `None` if no `;` ends the statement.
pub(crate) fn first_statement(sql: &str, dialect: Dialect) -> Option<(&str, Option<&str>)> {
    let first = extents(sql, dialect).next()?;
    let rest = first.after.and_then(|after| sql.get(after..));
    Some((sql.get(first.start..first.end)?, rest))
}

/// Follows one statement token by token and reports which token ends it. Each statement needs a new `Boundary`.
#[derive(Debug)]
enum Boundary {
    Sqlite(SqliteState),
    Postgres(Routine),
}

/// The states of `sqlite3_complete()` (complete.c; <https://sqlite.org/c3ref/complete.html>). A trigger ends
/// with `;`, END and `;` in a row, and its body may contain CASE … END and any number of `;`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SqliteState {
    Start,
    /// In a statement that ends with the next `;`.
    Normal,
    /// After EXPLAIN, which other words may separate from CREATE.
    Explain,
    /// After CREATE, possibly with TEMP.
    Create,
    /// In the definition of a trigger.
    Trigger,
    /// After a `;` in the definition of a trigger.
    Semicolon,
    /// After `;` and END in the definition of a trigger.
    End,
}

/// A PostgreSQL statement, by the rules of psql (psqlscan.l). A `;` in parentheses (CREATE RULE … DO (…;
/// …)) does not end it, and neither does one between BEGIN and END in CREATE FUNCTION or CREATE
/// PROCEDURE (BEGIN ATOMIC).
#[derive(Debug)]
struct Routine {
    header: Header,
    parentheses: usize,
    /// The number of open BEGINs and of open CASEs within them, since END closes both.
    blocks: usize,
    /// Without ATOMIC, BEGIN is a name, which psql gets wrong.
    follows_begin: bool,
}

/// How much of CREATE \[OR REPLACE\] FUNCTION | PROCEDURE has been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Header {
    Start,
    Create,
    CreateOr,
    CreateOrReplace,
    Routine,
    Other,
}

impl Boundary {
    fn new(dialect: Dialect) -> Self {
        match dialect {
            Dialect::Sqlite => Boundary::Sqlite(SqliteState::Start),
            Dialect::Postgres | Dialect::PostgresEscaping => Boundary::Postgres(Routine {
                header: Header::Start,
                parentheses: 0,
                blocks: 0,
                follows_begin: false,
            }),
        }
    }

    /// Processes the next token of the statement. Returns true if it is the `;` that ends the statement.
    #[inline]
    fn is_end(&mut self, token: Token, sql: &str) -> bool {
        match self {
            Boundary::Sqlite(SqliteState::Normal) => token.kind == TokenKind::Semicolon,
            Boundary::Sqlite(state) => {
                *state = state.after(token, sql);
                *state == SqliteState::Start
            }
            Boundary::Postgres(routine) => routine.is_end(token, sql),
        }
    }
}

/// The words that complete.c knows besides CREATE. Any other word after EXPLAIN (QUERY PLAN) is skipped.
const KNOWN_WORDS: [&str; 5] = ["explain", "temp", "temporary", "trigger", "end"];

impl SqliteState {
    /// Applies the transition table of complete.c, without its row for white space.
    fn after(self, token: Token, sql: &str) -> Self {
        use SqliteState::*;
        let semicolon = token.kind == TokenKind::Semicolon;
        let word = |word| token.is_word(sql, word);
        match self {
            Start | Normal | Explain | Create | End if semicolon => Start,
            Trigger | Semicolon if semicolon => Semicolon,
            Start if word("explain") => Explain,
            Start | Explain if word("create") => Create,
            Explain if KNOWN_WORDS.into_iter().any(word) => Normal,
            Explain => Explain,
            Create if word("temp") || word("temporary") => Create,
            Create if word("trigger") => Trigger,
            Semicolon if word("end") => End,
            Trigger | Semicolon | End => Trigger,
            Start | Normal | Create => Normal,
        }
    }
}

impl Routine {
    fn is_end(&mut self, token: Token, sql: &str) -> bool {
        let is_begin = self.header == Header::Routine && token.is_word(sql, "begin");
        let follows_begin = std::mem::replace(&mut self.follows_begin, is_begin);
        match token.kind {
            TokenKind::Semicolon => return self.parentheses == 0 && self.blocks == 0,
            TokenKind::Open => self.parentheses += 1,
            TokenKind::Close => self.parentheses = self.parentheses.saturating_sub(1),
            TokenKind::Word => match self.header {
                Header::Other => {}
                Header::Routine => self.block_word(token, sql, follows_begin),
                header => self.header = header.after(token, sql),
            },
            _ if self.header == Header::Start => self.header = Header::Other,
            _ => {}
        }
        false
    }

    fn block_word(&mut self, token: Token, sql: &str, follows_begin: bool) {
        if self.parentheses > 0 {
            return;
        }
        let opens = match self.blocks {
            0 => follows_begin && token.is_word(sql, "atomic"),
            _ => token.is_word(sql, "case"),
        };
        if opens {
            self.blocks += 1;
        } else if token.is_word(sql, "end") {
            self.blocks = self.blocks.saturating_sub(1);
        }
    }
}

impl Header {
    fn after(self, token: Token, sql: &str) -> Self {
        let word = |word| token.is_word(sql, word);
        match self {
            Header::Start if word("create") => Header::Create,
            Header::Create if word("or") => Header::CreateOr,
            Header::CreateOr if word("replace") => Header::CreateOrReplace,
            Header::Create | Header::CreateOrReplace if word("function") || word("procedure") => {
                Header::Routine
            }
            _ => Header::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Facts;

    #[test]
    fn a_text_without_a_statement_is_blank() {
        for dialect in [Dialect::Sqlite, Dialect::Postgres] {
            for sql in ["", " \n", ";", " ; -- select 1\n;", "/* a */"] {
                assert!(Facts::of(sql, dialect).is_empty(), "{sql:?}");
            }
            for sql in ["a", " a", "/* a */ b", "; 'a'", "-- a\nb", "\0"] {
                assert!(!Facts::of(sql, dialect).is_empty(), "{sql:?}");
            }
        }
    }

    #[test]
    fn the_end_is_after_the_last_statement() {
        for (sql, end) in [
            ("a; b", 4),
            ("a; b ; -- c\n", 4),
            (" a ;", 2),
            ("a;'b;", 5),
            ("; -- c", 0),
            ("", 0),
        ] {
            assert_eq!(
                Facts::of(sql, Dialect::Sqlite).without_end(sql).len(),
                if end == 0 { sql.len() } else { end },
                "{sql:?}"
            );
        }
    }

    #[test]
    fn the_first_statement_is_split_off() {
        for (sql, expected) in [
            ("", None),
            (" ; -- a\n /* ; */", None),
            ("a", Some(("a", None))),
            ("; a -- ;\n", Some(("a", None))),
            (" a ; b; c", Some(("a", Some(" b; c")))),
            ("a; 'b", Some(("a", Some(" 'b")))),
            ("'a; b", Some(("'a; b", None))),
            (
                "create trigger t begin x;",
                Some(("create trigger t begin x;", None)),
            ),
            (
                "create trigger t begin x; end; y",
                Some(("create trigger t begin x; end", Some(" y"))),
            ),
        ] {
            let found = first_statement(sql, Dialect::Sqlite);
            assert_eq!(found, expected, "{sql:?}");
        }
    }

    fn check(dialect: Dialect, cases: &[(&str, &[&str])]) {
        for (sql, expected) in cases {
            let found: Vec<&str> = statements(sql, dialect).collect();
            assert_eq!(found, *expected, "{sql:?}");
        }
    }

    #[test]
    fn both_dialects_split_alike() {
        for dialect in [Dialect::Sqlite, Dialect::Postgres] {
            check(
                dialect,
                &[
                    ("", &[]),
                    (" ; -- x\n ; /* ; */", &[]),
                    ("select 1", &["select 1"]),
                    ("/* a */ select 1 /* b */ ; -- c", &["select 1"]),
                    ("a;b ;; c", &["a", "b", "c"]),
                    ("select ';', \";\" -- ;\n; b", &["select ';', \";\"", "b"]),
                    ("a; 'b; c", &["a", "'b; c"]),
                    ("a; /* b; c", &["a"]),
                    (
                        "begin; select case when 1 then 2 end; end; x",
                        &["begin", "select case when 1 then 2 end", "end", "x"],
                    ),
                    ("я; 'я;'; ю", &["я", "'я;'", "ю"]),
                ],
            );
        }
    }

    #[test]
    fn a_trigger_is_one_statement() {
        for head in [
            "create trigger t",
            "CREATE TEMP TRIGGER IF NOT EXISTS t",
            "Create /* ; */ Temporary Trigger t",
            "explain create trigger t",
            "explain query plan create trigger t",
        ] {
            let trigger = format!(
                "{head} after insert on a begin \
                 update a set b = case when 1 then 2 end; \
                 select ';end;'; delete from \"end\" ; -- ; end ;\n end"
            );
            for (text, rest) in [
                (trigger.clone(), None),
                (format!("{trigger};"), None),
                (format!("{trigger}; select 1"), Some("select 1")),
                (
                    format!("{trigger} /* x */ ; create table e"),
                    Some("create table e"),
                ),
            ] {
                let found: Vec<&str> = statements(&text, Dialect::Sqlite).collect();
                let expected: Vec<&str> = [trigger.as_str()].into_iter().chain(rest).collect();
                assert_eq!(found, expected);
            }
        }
        check(
            Dialect::Sqlite,
            &[
                (
                    "create table trigger; end; a",
                    &["create table trigger", "end", "a"],
                ),
                (
                    "create temp table t(a); end; a",
                    &["create temp table t(a)", "end", "a"],
                ),
                ("create \"trigger\" x; a", &["create \"trigger\" x", "a"]),
                (
                    "explain explain create trigger x; a",
                    &["explain explain create trigger x", "a"],
                ),
                (
                    "create trigger a begin x;; end ;b",
                    &["create trigger a begin x;; end", "b"],
                ),
                (
                    "create trigger a begin x; end b; end; c",
                    &["create trigger a begin x; end b; end", "c"],
                ),
            ],
        );
    }

    #[test]
    fn postgresql_keeps_bodies_and_parentheses_whole() {
        check(
            Dialect::Postgres,
            &[
                (
                    "do $$begin a; b; end$$; c",
                    &["do $$begin a; b; end$$", "c"],
                ),
                (
                    "create rule r as on insert to t do (a; b); c",
                    &["create rule r as on insert to t do (a; b)", "c"],
                ),
                (
                    "create or replace function f() returns int begin atomic \
                     select case when 1=1 then 2 end; select 3; end; c",
                    &[
                        "create or replace function f() returns int begin atomic \
                         select case when 1=1 then 2 end; select 3; end",
                        "c",
                    ],
                ),
                (
                    "create procedure p() begin atomic a; end; c",
                    &["create procedure p() begin atomic a; end", "c"],
                ),
                (
                    "create table function (a int); begin; c",
                    &["create table function (a int)", "begin", "c"],
                ),
                (
                    "create function f() as 'begin;' language sql; c",
                    &["create function f() as 'begin;' language sql", "c"],
                ),
                (
                    "create trigger t begin; c",
                    &["create trigger t begin", "c"],
                ),
                ("a)); b", &["a))", "b"]),
            ],
        );
    }

    #[test]
    fn a_megabyte_is_split_in_linear_time() {
        let large = "select 'x''y', \"z\" /* c */ from t;\n".repeat(30_000);
        assert!(large.len() > 1_000_000);
        for dialect in [Dialect::Sqlite, Dialect::Postgres] {
            assert_eq!(statements(&large, dialect).count(), 30_000);
        }
        for unit in [
            "'", "$", "$a", "$a$", "/*", "--", "[", "(", "E'a'\n", "e'a' ", ":", "::", "?",
        ] {
            let hostile = unit.repeat(1_000_000 / unit.len());
            for dialect in [Dialect::Sqlite, Dialect::Postgres] {
                assert!(statements(&hostile, dialect).count() <= 1, "{unit:?}");
            }
        }
    }
}
