//! A query for the rows of one table, in parts from which those for its pages are made.

use std::mem;
use std::ops::Range;

use crate::sql::dialect::Dialect;
use crate::sql::tables::table_at;
use crate::sql::token::{Token, TokenKind, Tokens};

/// The words by which a row of the result depends on other rows, or the rows get an order.
const OF_SEVERAL_ROWS: [&str; 11] = [
    "distinct", "over", "join", "group", "having", "window", "order", "limit", "union", "except",
    "indexed",
];

/// Picodata's aggregate functions (`sql-ir/src/ir/aggregates.rs`).
const AGGREGATES: [&str; 8] = [
    "count",
    "sum",
    "avg",
    "total",
    "min",
    "max",
    "group_concat",
    "string_agg",
];

/// `SELECT columns FROM table [[AS] name] [WHERE condition] [OPTION (…)]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TableQuery {
    pub(crate) columns: String,
    /// The name of the table, as the server stores it.
    pub(crate) table: String,
    /// What stands between FROM and the condition.
    pub(crate) source: String,
    pub(crate) condition: Option<String>,
    /// Empty, or the whole clause.
    pub(crate) options: String,
}

/// The tokens of one statement, without its `;`.
pub(super) struct Clauses<'a> {
    sql: &'a str,
    pub(super) tokens: Vec<Token>,
}

impl<'a> Clauses<'a> {
    /// Returns `None` for several statements, parentheses that do not match, and what is left of comments, such as `n--1`.
    pub(super) fn of(sql: &'a str) -> Option<Self> {
        let mut tokens: Vec<_> = Tokens::new(sql, Dialect::Postgres).collect();
        let (mut depth, mut end) = (0_usize, 0);
        for token in &tokens {
            sql.get(end..token.start)?.trim().is_empty().then_some(())?;
            end = token.end;
            match token.kind {
                TokenKind::Open => depth += 1,
                TokenKind::Close => depth = depth.checked_sub(1)?,
                _ => {}
            }
        }
        tokens.pop_if(|last| last.kind == TokenKind::Semicolon);
        let is_stray =
            |token: &Token| matches!(token.kind, TokenKind::Semicolon | TokenKind::Illegal);
        let is_whole =
            depth == 0 && sql.get(end..)?.trim().is_empty() && !tokens.iter().any(is_stray);
        is_whole.then_some(Clauses { sql, tokens })
    }

    pub(super) fn is(&self, index: usize, word: &str) -> bool {
        (self.tokens.get(index)).is_some_and(|token| token.is_word(self.sql, word))
    }

    /// Returns the index of a word outside of all parentheses.
    pub(super) fn find(&self, word: &str) -> Option<usize> {
        let mut depth = 0_usize;
        self.tokens.iter().position(|token| {
            depth += usize::from(token.kind == TokenKind::Open);
            depth -= usize::from(token.kind == TokenKind::Close);
            depth == 0 && token.is_word(self.sql, word)
        })
    }

    /// Splits tokens at the commas outside of all parentheses and brackets.
    pub(super) fn list(&self, tokens: Range<usize>) -> Vec<Range<usize>> {
        let (mut items, mut start, mut depth) = (Vec::new(), tokens.start, 0_isize);
        for at in tokens.clone() {
            match self.text(at, at + 1) {
                Some("(" | "[") => depth += 1,
                Some(")" | "]") => depth -= 1,
                Some(",") if depth == 0 => items.push(mem::replace(&mut start, at + 1)..at),
                _ => {}
            }
        }
        items.push(start..tokens.end);
        items
    }

    /// Returns the text of the tokens from `start` to before `end`; `None` if there are none.
    pub(super) fn text(&self, start: usize, end: usize) -> Option<&'a str> {
        let tokens = self.tokens.get(start..end)?;
        self.sql.get(tokens.first()?.start..tokens.last()?.end)
    }

    /// Reports whether the tokens before `end` call an aggregate or a window function, other than in a subquery.
    fn combines_rows(&self, end: usize) -> bool {
        let (mut depth, mut subquery) = (0_usize, None);
        (self.tokens.iter().enumerate().take(end)).any(|(index, token)| {
            depth += usize::from(token.kind == TokenKind::Open);
            depth -= usize::from(token.kind == TokenKind::Close);
            subquery = subquery.filter(|start| *start <= depth);
            if depth > 0 && self.is(index, "select") {
                subquery.get_or_insert(depth);
            }
            let next = self.tokens.get(index + 1);
            let is_call = next.is_some_and(|next| next.kind == TokenKind::Open);
            let is_aggregate = is_call && AGGREGATES.iter().any(|name| self.is(index, name));
            subquery.is_none() && (is_aggregate || self.is(index, "over"))
        })
    }

    /// Returns the index at which OPTION begins or the statement ends, and that clause.
    pub(super) fn options(&self) -> (usize, &'a str) {
        let start = self.find("option").unwrap_or(self.tokens.len());
        (
            start,
            self.text(start, self.tokens.len()).unwrap_or_default(),
        )
    }
}

impl TableQuery {
    /// Returns `None` for a statement of another form.
    pub(crate) fn of(sql: &str) -> Option<TableQuery> {
        let clauses = Clauses::of(sql)?;
        let is_plain = OF_SEVERAL_ROWS
            .iter()
            .all(|word| clauses.find(word).is_none());
        (clauses.is(0, "select") && is_plain).then_some(())?;
        let (from, filter) = (clauses.find("from")?, clauses.find("where"));
        let (end, options) = clauses.options();
        let source = clauses.tokens.get(from + 1..filter.unwrap_or(end))?;
        let (table, length) = table_at(sql, source)?;
        let has_only_name =
            source.len() <= length + 1 + usize::from(clauses.is(from + 1 + length, "as"));
        let condition = match filter {
            Some(filter) => Some(clauses.text(filter + 1, end)?.to_owned()),
            None => None,
        };
        (has_only_name && !clauses.combines_rows(from)).then_some(TableQuery {
            columns: clauses.text(1, from)?.to_owned(),
            table,
            source: clauses.text(from + 1, filter.unwrap_or(end))?.to_owned(),
            condition,
            options: options.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_taken_apart() {
        let sql = "select a, substring(b from 2) from public.\"T\" as t where a in (select a from u order by a) option (forward = on);";
        let query = TableQuery::of(sql).unwrap();
        assert_eq!(
            [&query.columns, &query.table, &query.source, &query.options],
            [
                "a, substring(b from 2)",
                "T",
                "public.\"T\" as t",
                "option (forward = on)"
            ]
        );
        assert_eq!(
            query.condition.unwrap(),
            "a in (select a from u order by a)"
        );
        assert_eq!(TableQuery::of("SELECT * FROM T").unwrap().table, "t");
        assert!(TableQuery::of("SELECT total, (SELECT (max(a)) FROM u) FROM t").is_some());
    }

    #[test]
    fn other_statements_are_left_alone() {
        for sql in [
            "SELECT 1",
            "SELECT FROM t",
            "SELECT * FROM t WHERE",
            "SELECT DISTINCT a FROM t",
            "SELECT sum(a) OVER () FROM t",
            "SELECT (row_number() OVER ()) + 1 FROM t",
            "SELECT (SELECT 1), abs(COUNT(*)) FROM t",
            "SELECT * FROM t ORDER BY a",
            "SELECT * FROM t LIMIT 5",
            "SELECT * FROM t JOIN u ON true",
            "SELECT * FROM t, u",
            "SELECT * FROM (SELECT * FROM t)",
            "SELECT * FROM t WHERE a) OR (b",
            "SELECT * FROM t WHERE a -- b",
            "SELECT * FROM t; DELETE FROM t",
            "WITH u AS (SELECT 1) SELECT * FROM u",
            "DELETE FROM t",
        ] {
            assert_eq!(TableQuery::of(sql), None, "{sql}");
        }
    }
}
