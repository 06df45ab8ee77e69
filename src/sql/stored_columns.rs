//! The columns into which a statement of PostgreSQL stores values.
//!
//! Source: PostgreSQL's manual, INSERT, UPDATE and MERGE.

use std::collections::BTreeSet;

use crate::sql::dialect::Dialect;
use crate::sql::token::TokenKind::{self, Close, CloseBracket, Comma, Dot, Open, OpenBracket};
use crate::sql::words::{Statement, each_statement};

/// The most columns of a table, which a query may also have.
const MOST_COLUMNS: usize = 1600;

/// The columns of one table that a clause writes.
enum Columns<'a> {
    Named(BTreeSet<&'a str>),
    First(usize),
    All,
}

/// Returns a query whose columns have the types of those that `sql` writes, if it writes any. It is not meant to be run.
///
/// Where the text tells them, the query has no other column, and no modifier such as a length, which no parameter has either.
/// `lag` returns its argument's type without that, and unlike COALESCE or CASE keeps a domain.
pub(crate) fn query_of_stored(sql: &str, dialect: Dialect) -> Option<String> {
    let statement = each_statement(sql, dialect).next()?;
    let (mut list, mut tables) = (Vec::new(), Vec::new());
    for (table, columns) in statement.stored_columns() {
        let alias = format!("t{}", tables.len());
        let typed = |name: &str| format!("pg_catalog.lag({alias}.{name}) OVER ()");
        let mut aliases = String::new();
        match columns {
            Columns::Named(names) => list.extend(names.into_iter().map(typed)),
            Columns::First(count) => {
                let names: Vec<_> = (0..count).map(|at| format!("quorate_{at}")).collect();
                list.extend(names.iter().map(|name| typed(name)));
                aliases = format!("({})", names.join(", "));
            }
            Columns::All => list.push(format!("{alias}.*")),
        }
        tables.push(format!("{table} AS {alias}{aliases}"));
    }
    list.truncate(MOST_COLUMNS);
    (!list.is_empty()).then(|| format!("SELECT {} FROM {}", list.join(", "), tables.join(", ")))
}

impl<'a> Statement<'a> {
    fn is(&self, at: usize, kind: TokenKind) -> bool {
        self.tokens.get(at).is_some_and(|one| one.kind == kind)
    }

    /// Returns the name at `at`, unless it is written with Unicode escapes.
    fn name_at(&self, at: usize) -> Option<&'a str> {
        let is_name = self.is(at, TokenKind::Word) || self.is(at, TokenKind::QuotedName);
        let next = self.tokens.get(at + 1).map(|one| one.text(self.sql));
        let is_plain = next != Some("&") && !self.is_word(at + 1, &["uescape"]);
        let token = self.tokens.get(at).filter(|_| is_name && is_plain)?;
        Some(token.text(self.sql))
    }

    /// Returns the indexes from `start` to the end of the parentheses around it, without those inside further ones.
    fn level_from(&self, start: usize) -> impl Iterator<Item = usize> {
        let mut depth = 0_isize;
        let all = self.tokens.iter().enumerate().skip(start);
        let depths = all.map_while(move |(at, token)| {
            let before = depth;
            depth += isize::from(matches!(token.kind, Open | OpenBracket));
            depth -= isize::from(matches!(token.kind, Close | CloseBracket));
            (depth >= 0).then_some((at, before))
        });
        depths.filter(|(_, depth)| *depth == 0).map(|(at, _)| at)
    }

    /// Returns where each item of the list begins whose parenthesis is at `open`.
    fn items_of(&self, open: usize) -> impl Iterator<Item = usize> {
        let commas = self.level_from(open + 1).filter(|at| self.is(*at, Comma));
        [open].into_iter().chain(commas).map(|at| at + 1)
    }

    fn stored_columns(&self) -> Vec<(&'a str, Columns<'a>)> {
        let mut found = Vec::new();
        for at in 0..self.tokens.len() {
            // A write is the whole statement, or follows the tables of a WITH, or is one of them.
            let may_begin = at == 0 || self.is(at - 1, Open) || self.is(at - 1, Close);
            let Some((table, rest)) = may_begin.then(|| self.target_of(at)).flatten() else {
                continue;
            };
            let mut add =
                |columns: Option<Columns<'a>>| found.extend(columns.map(|one| (table, one)));
            if self.is_word(at, &["update"]) {
                add(self.assigned(rest));
                continue;
            }
            if self.is_word(at, &["insert"]) {
                add(self.inserted(rest));
            }
            for clause in self.level_from(rest) {
                if !self.is_word(clause - 1, &["do", "then"]) {
                    continue;
                }
                if self.is_word(clause, &["update"]) {
                    add(self.assigned(clause + 1));
                } else if self.is_word(clause, &["insert"]) && self.is_word(at, &["merge"]) {
                    add(self.inserted(clause + 1));
                }
            }
        }
        found
    }

    /// Returns the table of a write that begins at `at`, and the index after its alias.
    fn target_of(&self, at: usize) -> Option<(&'a str, usize)> {
        let is_update = self.is_word(at, &["update"]);
        let has_into = self.is_word(at, &["insert", "merge"]) && self.is_word(at + 1, &["into"]);
        if !is_update && !has_into {
            return None;
        }
        let mut first = if is_update { at + 1 } else { at + 2 };
        first += usize::from(self.is_word(first, &["only"]));
        let is_enclosed = self.is_word(first - 1, &["only"]) && self.is(first, Open);
        first += usize::from(is_enclosed);
        let mut last = first;
        while self.name_at(last).is_some() && self.is(last + 1, Dot) {
            last += 2;
        }
        self.name_at(last)?;
        let table = self
            .sql
            .get(self.tokens[first].start..self.tokens[last].end)?;
        let mut rest = last + 1 + usize::from(is_enclosed);
        rest += usize::from(self.tokens.get(rest)?.text(self.sql) == "*");
        if self.is_word(rest, &["as"]) {
            rest += 2;
        } else if is_update && !self.is_word(rest, &["set"]) {
            rest += 1;
        }
        Some((table, rest))
    }

    /// Returns the columns of an INSERT whose list, if it has one, is at `at`.
    fn inserted(&self, mut at: usize) -> Option<Columns<'a>> {
        let is_values = |at: usize| self.is_word(at, &["values"]) && self.is(at + 1, Open);
        let is_query = self.is_word(at + 1, &["select", "with", "table"])
            || self.is(at + 1, Open)
            || is_values(at + 1);
        if self.is(at, Open) && !is_query {
            let names = self.items_of(at).map(|at| self.name_at(at));
            return Some(
                names
                    .collect::<Option<_>>()
                    .map_or(Columns::All, Columns::Named),
            );
        }
        if self.is_word(at, &["default"]) {
            return None;
        }
        if self.is_word(at, &["overriding"]) {
            at += 3;
        }
        // `(row).*` stands for any number of values.
        let expands = |at: usize| {
            self.is(at, Dot)
                && (self.tokens.get(at + 1)).is_some_and(|one| one.text(self.sql) == "*")
        };
        match is_values(at) && !self.level_from(at + 2).any(expands) {
            true => Some(Columns::First(self.items_of(at + 1).count())),
            false => Some(Columns::All),
        }
    }

    /// Returns the columns of the SET at `at`.
    fn assigned(&self, at: usize) -> Option<Columns<'a>> {
        if !self.is_word(at, &["set"]) {
            return None;
        }
        let ends = |at: usize| {
            let is_clause = self.is_word(at, &["where", "returning", "from"])
                || self.is_word(at, &["then"])
                    && self.is_word(at + 1, &["update"])
                    && self.is_word(at + 2, &["set"]);
            is_clause && !self.is(at - 1, Dot) && !self.is_word(at - 1, &["distinct"])
        };
        let list = self.level_from(at + 1).take_while(|at| !ends(*at));
        let commas = list.filter(|at| self.is(*at, Comma));
        let mut names = Vec::new();
        for item in [at].into_iter().chain(commas).map(|at| at + 1) {
            match self.is(item, Open) {
                true => names.extend(self.items_of(item).map(|at| self.name_at(at))),
                false => names.push(self.name_at(item)),
            }
        }
        let names = names.into_iter().collect::<Option<_>>();
        Some(names.map_or(Columns::All, Columns::Named))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_has_the_columns_that_are_written() {
        for (sql, expected) in [
            (
                "INSERT INTO s.t (b, \"A\"[1]) VALUES ($1, $2)",
                "t0.\"A\", t0.b FROM s.t AS t0",
            ),
            (
                "INSERT INTO t (values) VALUES ($1)",
                "t0.values FROM t AS t0",
            ),
            ("INSERT INTO t (SELECT $1)", "t0.* FROM t AS t0"),
            ("INSERT INTO t VALUES (($1::t).*)", "t0.* FROM t AS t0"),
            (
                "INSERT INTO t AS u VALUES (f($1, 2)) ON CONFLICT (a) DO UPDATE SET b = $2 RETURNING c, d",
                "t0.quorate_0, t1.b FROM t AS t0(quorate_0), t AS t1",
            ),
            (
                "UPDATE ONLY t u SET a = b IS DISTINCT FROM $1, (c, d.e) = (1, 2), f = ARRAY[g, h] FROM v, w",
                "t0.a, t0.c, t0.d, t0.f FROM t AS t0",
            ),
            (
                "WITH w AS (UPDATE t SET a = $1) INSERT INTO u (b) SELECT c, d FROM w",
                "t0.a, t1.b FROM t AS t0, u AS t1",
            ),
            (
                "MERGE INTO t x USING u ON a WHEN MATCHED THEN UPDATE SET b = $1 WHEN NOT MATCHED THEN INSERT (c) VALUES ($2)",
                "t0.b, t1.c FROM t AS t0, t AS t1",
            ),
            (
                "SELECT (update), max(a) update FROM t WHERE b = $1 FOR UPDATE",
                "",
            ),
            ("DELETE FROM t WHERE a = $1", ""),
            ("INSERT INTO t DEFAULT VALUES RETURNING $1", ""),
            ("INSERT INTO", ""),
        ] {
            let query = query_of_stored(sql, Dialect::Postgres).unwrap_or_default();
            let query = query
                .replace("pg_catalog.lag(", "")
                .replace(") OVER ()", "");
            assert_eq!(query.trim_start_matches("SELECT "), expected, "{sql}");
        }
    }
}
