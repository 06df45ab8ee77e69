//! The parameters of a statement: their number and their names, as its server counts them, and their places for error
//! messages.

use std::collections::HashMap;
use std::fmt;

use crate::error::{Error, ErrorKind, Result};
use crate::sql::dialect::Dialect;
use crate::sql::token::{Token, TokenKind, Tokens};

/// The largest number of a parameter in SQLite: the default of SQLITE_MAX_VARIABLE_NUMBER since 3.32
/// (<https://sqlite.org/limits.html>). The default also applies to a library that was built with a larger value
/// (Debian's has 250000), so that a statement runs on every node or on none.
pub(super) const SQLITE_LARGEST: u32 = 32_766;

/// The largest number of a parameter in PostgreSQL, where Bind counts them in 16 bits (manual, "Message Formats").
pub(super) const POSTGRES_LARGEST: u32 = 65_535;

fn misuse(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Misuse, text)
}

/// The parameters of a statement, numbered from 1 as both servers number them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ParameterList {
    count: usize,
    /// The parameters that have a name, by number.
    named: Vec<Named>,
    /// Indexes into `named`, ordered by the name without its prefix.
    by_name: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Named {
    number: usize,
    /// The name with its prefix.
    name: Box<str>,
}

impl Named {
    fn bare(&self) -> &str {
        let bare = match self.name.starts_with("%(") {
            true => self.name.get(2..self.name.len() - 2),
            false => self.name.get(1..),
        };
        bare.unwrap_or_default()
    }

    /// Reports whether the name may be given without its prefix. `?5` may not.
    fn is_word(&self) -> bool {
        !self.name.starts_with('?')
    }
}

impl ParameterList {
    /// Returns the number of values that the statement needs: the largest number, even if
    /// smaller ones do not occur.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns the name of parameter `number` with its prefix (`:a`, `@a`, `$a`, `?5`), as
    /// `sqlite3_bind_parameter_name()` does. Returns `None` for a bare `?`, for PostgreSQL's `$n`, and
    /// for a number out of range.
    pub(crate) fn name(&self, number: usize) -> Option<&str> {
        let at = self
            .named
            .binary_search_by_key(&number, |named| named.number)
            .ok()?;
        self.named.get(at).map(|named| &*named.name)
    }

    /// Returns the number of the parameter called `name`, which may be given with or without its prefix.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if no parameter has the name, or if the name is given without a prefix and the
    /// statement has it with several.
    pub(crate) fn index_of(&self, name: &str) -> Result<usize> {
        if let Some(prefix) = name.chars().next()
            && let Some(bare) = name.get(prefix.len_utf8()..)
            && let Some(named) = self.called(bare).find(|named| *named.name == *name)
        {
            return Ok(named.number);
        }
        let mut called = self.called(name).filter(|named| named.is_word());
        let Some(found) = called.next() else {
            return Err(misuse(self.unknown(name)));
        };
        match called.next() {
            None => Ok(found.number),
            Some(other) => Err(misuse(format!(
                "the parameter name `{}` is ambiguous: the statement has both `{}` and `{}`; \
                     give it with its prefix",
                excerpt(name),
                excerpt(&found.name),
                excerpt(&other.name)
            ))),
        }
    }

    /// Returns the parameters whose name without its prefix is `bare`.
    fn called<'a>(&'a self, bare: &'a str) -> impl Iterator<Item = &'a Named> {
        let named = |&at: &u32| self.named.get(at as usize);
        let from = self
            .by_name
            .partition_point(|at| named(at).is_some_and(|named| named.bare() < bare));
        self.by_name
            .iter()
            .skip(from)
            .filter_map(named)
            .take_while(move |named| named.bare() == bare)
    }

    fn unknown(&self, name: &str) -> String {
        const SHOWN: usize = 8;
        let mut message = format!("the statement has no parameter named `{}`", excerpt(name));
        let names: Vec<String> = self
            .named
            .iter()
            .take(SHOWN)
            .map(|named| format!("`{}`", excerpt(&named.name)))
            .collect();
        if names.is_empty() {
            message.push_str(", and no named parameters at all: pass the values by position");
        } else {
            let more = if self.named.len() > SHOWN {
                ", …"
            } else {
                ""
            };
            message.push_str(&format!("; it has {}{more}", names.join(", ")));
        }
        message
    }
}

/// Returns the parameters of `sql` in its server's own styles. Pass one statement at a time: several are numbered
/// as if they were one, but a server numbers the parameters of each statement separately.
///
/// SQLite (<https://sqlite.org/lang_expr.html>, "Parameters"): `?` is one more than the largest number so far,
/// `?NNN` is NNN, and a name gets the next number where it first occurs. PostgreSQL: `$n` is n.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] for a number that the server does not allow, including 0.
pub(crate) fn parameters(sql: &str, dialect: Dialect) -> Result<ParameterList> {
    let mut numbering = Numbering::new(dialect);
    for token in Tokens::new(sql, dialect).filter(|token| token.kind == TokenKind::Parameter) {
        numbering.native(token, sql)?;
    }
    Ok(numbering.finish())
}

/// Returns an error if `sql`, a statement for PostgreSQL, has a parameter whose number the protocol cannot count. The
/// server accepts it, but then sends a wrong number of parameters in its description.
///
/// # Errors
///
/// Those of [`parameters`].
pub(crate) fn check_numbers(sql: &str, dialect: Dialect) -> Result<()> {
    // Few texts have such a number anywhere, and only those are split into tokens.
    let mut after_dollars = sql.split('$').skip(1).map(str::as_bytes);
    match after_dollars.any(|text| number_in(text) > POSTGRES_LARGEST) {
        true => parameters(sql, dialect).map(drop),
        false => Ok(()),
    }
}

/// Returns the number that a text begins with, or the largest possible one if it is too large, or 0 if there is none.
pub(super) fn number_in(text: &[u8]) -> u32 {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit());
    digits.fold(0, |number: u32, digit| {
        number
            .saturating_mul(10)
            .saturating_add(u32::from(digit - b'0'))
    })
}

/// Assigns numbers to parameters, in the order of the text.
#[derive(Debug)]
pub(super) struct Numbering<'a> {
    dialect: Dialect,
    count: u32,
    /// The name of each number, up to the last one that has a name.
    names: Vec<Option<&'a str>>,
    numbers: HashMap<&'a str, u32>,
}

impl<'a> Numbering<'a> {
    pub(super) fn new(dialect: Dialect) -> Self {
        Numbering {
            dialect,
            count: 0,
            names: Vec::new(),
            numbers: HashMap::new(),
        }
    }

    /// Adds a parameter in the server's own style, and returns its number.
    pub(super) fn native(&mut self, token: Token, sql: &'a str) -> Result<u32> {
        let text = token.text(sql);
        match (self.dialect, text.as_bytes()) {
            (Dialect::Sqlite, b"?") => self.next(token, sql),
            (Dialect::Sqlite, [b'?', digits @ ..])
            | (Dialect::Postgres | Dialect::PostgresEscaping, [_, digits @ ..]) => {
                let number = self.numbered(digits, token, sql)?;
                if self.dialect == Dialect::Sqlite {
                    self.set_name(number, text);
                }
                Ok(number)
            }
            _ => self.named(token, sql),
        }
    }

    /// Adds the parameter at `token`, whose number has these digits, and returns that.
    pub(super) fn numbered(&mut self, digits: &[u8], token: Token, sql: &str) -> Result<u32> {
        let number = self.number(digits, token, sql)?;
        self.count = self.count.max(number);
        Ok(number)
    }

    /// Adds the parameter at `token`, which has no name, and returns its number.
    pub(super) fn next(&mut self, token: Token, sql: &str) -> Result<u32> {
        let largest = self.largest();
        if self.count >= largest {
            let limit = self.limit();
            return Err(misuse(format!(
                "the parameter `{}` at {} is one too many: a statement has at most {largest} ({limit})",
                excerpt(token.text(sql)),
                Position::of(sql, token.start),
            )));
        }
        self.count += 1;
        Ok(self.count)
    }

    /// Adds the parameter at `token`, whose text is its name, and returns its number.
    pub(super) fn named(&mut self, token: Token, sql: &'a str) -> Result<u32> {
        let name = token.text(sql);
        if let Some(&number) = self.numbers.get(name) {
            return Ok(number);
        }
        let number = self.next(token, sql)?;
        self.numbers.insert(name, number);
        self.set_name(number, name);
        Ok(number)
    }

    pub(super) fn finish(self) -> ParameterList {
        let named: Vec<Named> = (1..)
            .zip(self.names)
            .filter_map(|(number, name)| {
                name.map(|name| Named {
                    number,
                    name: name.into(),
                })
            })
            .collect();
        let mut by_name: Vec<u32> = (0..).take(named.len()).collect();
        by_name.sort_by_key(|&at| named.get(at as usize).map_or("", Named::bare));
        ParameterList {
            count: self.count as usize,
            named,
            by_name,
        }
    }

    /// Sets the name of a number, unless it already has one (SQLite's expr.c, `sqlite3ExprAssignVarNumber`).
    fn set_name(&mut self, number: u32, name: &'a str) {
        let number = number as usize;
        if self.names.len() < number {
            self.names.resize(number, None);
        }
        if let Some(slot) = self.names.get_mut(number.saturating_sub(1)) {
            slot.get_or_insert(name);
        }
    }

    fn number(&self, digits: &[u8], token: Token, sql: &str) -> Result<u32> {
        let number = number_in(digits);
        let largest = self.largest();
        if (1..=largest).contains(&number) {
            return Ok(number);
        }
        let limit = self.limit();
        let sigil = if self.dialect.is_postgres() { '$' } else { '?' };
        Err(misuse(format!(
            "the parameter `{}` at {} is out of range: a statement has at most {largest}, numbered from {sigil}1 ({limit})",
            excerpt(token.text(sql)),
            Position::of(sql, token.start),
        )))
    }

    fn largest(&self) -> u32 {
        match self.dialect.is_postgres() {
            true => POSTGRES_LARGEST,
            false => SQLITE_LARGEST,
        }
    }

    /// Returns what sets the largest number.
    fn limit(&self) -> &'static str {
        match self.dialect.is_postgres() {
            true => "the protocol counts them in 16 bits",
            false => "SQLITE_MAX_VARIABLE_NUMBER",
        }
    }
}

/// A position in a text, for error messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    /// Counted from 1. A line ends at `\n`.
    line: usize,
    /// Counted from 1, in characters.
    column: usize,
}

impl Position {
    /// Returns the position of the byte at `offset`, or of the end of the
    /// text if `offset` is past it.
    pub(super) fn of(sql: &str, offset: usize) -> Self {
        let mut position = Position { line: 1, column: 1 };
        for (at, character) in sql.char_indices() {
            if at >= offset {
                break;
            }
            if character == '\n' {
                position = Position {
                    line: position.line + 1,
                    column: 1,
                };
            } else {
                position.column += 1;
            }
        }
        position
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// Returns an excerpt of a text for an error message: at most 40 characters.
pub(super) fn excerpt(text: &str) -> String {
    const LONGEST: usize = 40;
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(sql: &str, dialect: Dialect) -> (usize, Vec<Option<String>>) {
        let list = parameters(sql, dialect).unwrap();
        let names = (1..=list.count())
            .map(|number| list.name(number).map(str::to_owned))
            .collect();
        (list.count(), names)
    }

    #[test]
    fn sqlite_numbers_and_names() {
        let cases: &[(&str, &[Option<&str>])] = &[
            ("select 1", &[]),
            ("select ?, ?", &[None, None]),
            ("select ?3, ?", &[None, None, Some("?3"), None]),
            ("select ?2, ?1, ?2", &[Some("?1"), Some("?2")]),
            (
                "select :a, @a, $a, :a, ?",
                &[Some(":a"), Some("@a"), Some("$a"), None],
            ),
            ("select :a, ?1", &[Some(":a")]),
            ("select ?, ?1", &[Some("?1")]),
            ("select ?01, ?1", &[Some("?01")]),
            ("select :A, :a", &[Some(":A"), Some(":a")]),
            ("select $a::b(c), :я", &[Some("$a::b(c)"), Some(":я")]),
            ("select ':a', \":b\", [:c], `:d`, /* :e */ 1 -- :f", &[]),
            (
                "select :a+?5+:b",
                &[Some(":a"), None, None, None, Some("?5"), Some(":b")],
            ),
        ];
        for (sql, names) in cases {
            let names: Vec<Option<String>> =
                names.iter().map(|name| name.map(str::to_owned)).collect();
            assert_eq!(list(sql, Dialect::Sqlite), (names.len(), names), "{sql:?}");
        }
    }

    #[test]
    fn postgresql_counts_to_the_largest_number() {
        for (sql, count) in [
            ("select 1", 0),
            ("select $1, $2, $1", 2),
            ("select $3", 3),
            ("select $02", 2),
            ("select '$1', \"$2\", $$ $3 $$, a$4 /* $5 */ -- $6", 0),
            ("select :a, ?, @b", 0),
        ] {
            assert_eq!(
                list(sql, Dialect::Postgres),
                (count, vec![None; count]),
                "{sql:?}"
            );
        }
    }

    #[test]
    fn numbers_out_of_range_are_reported_with_their_position() {
        for (dialect, sql, expected) in [
            (
                Dialect::Sqlite,
                "select 'я',\n  ?0",
                "misuse: the parameter `?0` at line 2, column 3 is out of range: \
                 a statement has at most 32766, numbered from ?1 (SQLITE_MAX_VARIABLE_NUMBER)",
            ),
            (
                Dialect::Sqlite,
                "?32767",
                "misuse: the parameter `?32767` at line 1, column 1 is out of range: \
                 a statement has at most 32766, numbered from ?1 (SQLITE_MAX_VARIABLE_NUMBER)",
            ),
            (
                Dialect::Sqlite,
                "?32766, :a",
                "misuse: the parameter `:a` at line 1, column 9 is one too many: \
                 a statement has at most 32766 (SQLITE_MAX_VARIABLE_NUMBER)",
            ),
            (
                Dialect::Postgres,
                "$0",
                "misuse: the parameter `$0` at line 1, column 1 is out of range: \
                 a statement has at most 65535, numbered from $1 (the protocol counts them in 16 bits)",
            ),
            (
                Dialect::Postgres,
                "$65536",
                "misuse: the parameter `$65536` at line 1, column 1 is out of range: \
                 a statement has at most 65535, numbered from $1 (the protocol counts them in 16 bits)",
            ),
        ] {
            let error = parameters(sql, dialect).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Misuse);
            assert_eq!(error.to_string(), expected);
        }
        let huge = format!("?{}", "9".repeat(1_000_000));
        let error = parameters(&huge, Dialect::Sqlite).unwrap_err();
        assert!(error.to_string().len() < 250, "{error}");
        let padded = format!("?{}7", "0".repeat(1_000));
        assert_eq!(parameters(&padded, Dialect::Sqlite).unwrap().count(), 7);
    }

    #[test]
    fn a_number_that_the_protocol_cannot_count_is_found() {
        for sql in [
            "select $65536",
            "$1, $100000",
            "$655350",
            "$99999999999999999999",
            "'$70000', $1 + $070000",
        ] {
            let error = check_numbers(sql, Dialect::Postgres).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Misuse, "{sql}");
        }
        for sql in [
            "select 1",
            "$1, $65535, $",
            "$0065535",
            "'$65536', \"$65536\", a$65536, $$ $65536 $$ /* $65536 */ -- $65536",
        ] {
            check_numbers(sql, Dialect::Postgres).unwrap();
        }
        let text = r"'\' $65536'";
        check_numbers(text, Dialect::PostgresEscaping).unwrap();
        check_numbers(text, Dialect::Postgres).unwrap_err();
    }

    #[test]
    fn names_are_found_with_and_without_their_prefix() {
        let list = parameters("select :b, @a, $a, :c, ?7, #d, :::e", Dialect::Sqlite).unwrap();
        for (name, number) in [
            (":b", 1),
            ("b", 1),
            ("@a", 2),
            ("$a", 3),
            (":c", 4),
            ("c", 4),
            ("?7", 7),
            ("#d", 8),
            ("d", 8),
            (":::e", 9),
            ("::e", 9),
        ] {
            assert_eq!(list.index_of(name).unwrap(), number, "{name}");
        }
        for (name, expected) in [
            (
                "a",
                "the parameter name `a` is ambiguous: the statement has both `@a` and `$a`; \
                 give it with its prefix",
            ),
            (
                "7",
                "the statement has no parameter named `7`; \
                 it has `:b`, `@a`, `$a`, `:c`, `?7`, `#d`, `:::e`",
            ),
            (
                "@b",
                "the statement has no parameter named `@b`; \
                 it has `:b`, `@a`, `$a`, `:c`, `?7`, `#d`, `:::e`",
            ),
        ] {
            let error = list.index_of(name).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Misuse);
            assert_eq!(error.message(), expected);
        }
        for name in ["", "я", ":"] {
            assert!(list.index_of(name).is_err(), "{name}");
        }
        let error = parameters("?", Dialect::Sqlite)
            .unwrap()
            .index_of("a")
            .unwrap_err();
        assert_eq!(
            error.message(),
            "the statement has no parameter named `a`, and no named parameters at all: \
             pass the values by position"
        );
    }

    #[test]
    fn as_many_names_as_sqlite_allows_are_numbered_in_linear_time() {
        let names: Vec<String> = (1..=SQLITE_LARGEST)
            .map(|number| format!(":n{number}"))
            .collect();
        let sql = format!("select {0}, {0}", names.join(","));
        let list = parameters(&sql, Dialect::Sqlite).unwrap();
        assert_eq!(list.count(), SQLITE_LARGEST as usize);
        for (number, name) in (1..).zip(&names) {
            assert_eq!(list.index_of(&name[1..]).unwrap(), number);
        }
    }

    #[test]
    fn lines_and_characters_count_from_one() {
        let text = "a\nяб c\n";
        for (offset, line, column) in [
            (0, 1, 1),
            (1, 1, 2),
            (2, 2, 1),
            (4, 2, 2),
            (7, 2, 4),
            (9, 3, 1),
            (99, 3, 1),
        ] {
            assert_eq!(
                Position::of(text, offset),
                Position { line, column },
                "byte {offset}"
            );
        }
    }

    #[test]
    fn a_long_excerpt_is_cut_between_characters() {
        assert_eq!(excerpt("?1"), "?1");
        assert_eq!(excerpt(&"я".repeat(41)), format!("{}…", "я".repeat(40)));
    }
}
