//! A write that does the same inside of a block of Picodata, and how the block finds the number of its changed rows, which the
//! server does not report.

use std::ops::Range;

use crate::sql::marks::opened;
use crate::sql::table_query::Clauses;
use crate::sql::tables::may_name_several_tables;
use crate::sql::token::TokenKind;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BlockWrite {
    /// One statement or more, each with its `;`.
    pub(crate) statements: String,
    /// The query for the number of rows that they are going to change.
    pub(crate) count: String,
    /// Empty, or the whole clause, which has to follow the block.
    pub(crate) options: String,
    /// A query with the columns that it writes.
    pub(crate) columns: String,
    /// The bytes of each value in `statements` that the server computes, and the index of its column in that query.
    computed: Vec<(Range<usize>, usize)>,
}

/// Added to an integer, this changes nothing, but fails above the largest signed one. Tarantool computes up to 2^64 - 1. Only a
/// statement outside of a block refuses such a result, and no query can return it.
const RANGE_CHECK: &str = " - -9223372036854775808 + -9223372036854775808";

impl BlockWrite {
    /// Returns `None` for a statement of another form.
    pub(crate) fn of(sql: &str) -> Option<BlockWrite> {
        let clauses = Clauses::of(sql)?;
        let (end, options) = clauses.options();
        let mut write = BlockWrite {
            statements: format!("{};", clauses.text(0, end)?),
            count: "SELECT 0".to_owned(),
            options: options.to_owned(),
            columns: String::new(),
            computed: Vec::new(),
        };
        if clauses.is(0, "do") {
            write.statements = body_of(clauses.text(end.checked_sub(1)?, end)?)?.to_owned();
            return Some(write);
        }
        // What a conflict clause changes cannot be counted before, and in a block it has other rules.
        if may_name_several_tables(sql) || clauses.find("on").is_some() {
            return None;
        }
        let mut values = Vec::new();
        if clauses.is(0, "insert") {
            let start = clauses.find("values")?;
            let rows = clauses.list(start + 1..end);
            for row in &rows {
                values.extend(
                    clauses
                        .list(row.start + 1..row.end.checked_sub(1)?)
                        .into_iter()
                        .zip(0..),
                );
            }
            let open = (2..start).find(|at| clauses.text(*at, at + 1) == Some("("));
            let names = open.map_or(Some("*"), |open| clauses.text(open + 1, start - 1))?;
            write.columns = format!(
                "SELECT {names} FROM {}",
                clauses.text(2, open.unwrap_or(start))?
            );
            write.count = format!("SELECT {}", rows.len());
        } else {
            let filter = clauses.find("where")?;
            let table = match clauses.find("set").filter(|_| clauses.is(0, "update")) {
                Some(set) => {
                    let (table, assignments) =
                        (clauses.text(1, set)?, clauses.list(set + 1..filter));
                    let names = assignments
                        .iter()
                        .map(|one| clauses.text(one.start, one.start + 1));
                    let names = names.collect::<Option<Vec<_>>>()?.join(", ");
                    write.columns = format!("SELECT {names} FROM {table}");
                    values.extend(
                        assignments
                            .iter()
                            .map(|one| one.start + 2..one.end)
                            .zip(0..),
                    );
                    table
                }
                None => clauses
                    .text(2, filter)
                    .filter(|_| clauses.is(0, "delete"))?,
            };
            write.count = format!(
                "SELECT count(*) FROM {table} {}",
                clauses.text(filter, end)?
            );
        }
        let offset = clauses.tokens.first()?.start;
        for (value, column) in values
            .into_iter()
            .filter(|(value, _)| is_computed(&clauses, value.clone()))
        {
            // The elements of an array cannot be checked from outside.
            if value.clone().any(|at| clauses.is(at, "array")) {
                return None;
            }
            let tokens = clauses.tokens.get(value)?;
            let bytes = tokens.first()?.start - offset..tokens.last()?.end - offset;
            write.computed.push((bytes, column));
        }
        Some(write)
    }

    pub(crate) fn computes(&self) -> bool {
        !self.computed.is_empty()
    }

    /// Makes the write fail where it computes too large a value for an integer. `integers` says which of its
    /// [`columns`](Self::columns) are such.
    pub(crate) fn check_ranges(&mut self, integers: &[bool]) {
        let (mut text, mut start) = (String::new(), 0);
        for (bytes, column) in std::mem::take(&mut self.computed) {
            if integers.get(column) == Some(&true) {
                let [before, value] = [start..bytes.start, bytes.clone()]
                    .map(|part| self.statements.get(part).unwrap_or_default());
                text.extend([before, "(", value, ")", RANGE_CHECK]);
                start = bytes.end;
            }
        }
        self.statements = text + self.statements.get(start..).unwrap_or_default();
    }
}

/// Reports whether a value has arithmetic, a function, or a cast of anything but a constant.
fn is_computed(clauses: &Clauses<'_>, value: Range<usize>) -> bool {
    let text = |at: usize| clauses.text(at, at + 1).unwrap_or_default();
    let is_type = |at: usize| text(at - 1) == "::" || clauses.is(at - 1, "as");
    let is_constant = |at: usize| match clauses.tokens.get(at).map(|token| token.kind) {
        Some(TokenKind::Word) => {
            is_type(at)
                || ["cast", "as", "null", "array"]
                    .iter()
                    .any(|word| clauses.is(at, word))
        }
        Some(TokenKind::QuotedName) => false,
        // A sign.
        _ if matches!(text(at), "+" | "-") => {
            at == value.start || matches!(text(at - 1), "(" | "[" | ",")
        }
        _ => !matches!(text(at), "*" | "/" | "||"),
    };
    // The server folds only one cast, and checks the range then.
    let casts = value.clone().filter(|at| is_type(*at)).count();
    value.len() > 1 && (casts > 1 || !value.clone().all(is_constant))
}

/// Returns the statements between BEGIN and END, unless they return rows or skip conflicts.
fn body_of(quoted: &str) -> Option<&str> {
    let (open, tokens) = opened(quoted);
    let has = |word| tokens.iter().any(|token| token.is_word(&open, word));
    let (first, last) = (tokens.first()?, tokens.last()?);
    let is_block = first.is_word(&open, "begin") && last.is_word(&open, "end");
    let is_plain = is_block && !has("return") && !has("nothing");
    quoted
        .get(first.end..last.start)
        .filter(|_| is_plain)
        .map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rows_of_a_write_are_counted() {
        for (sql, statements, count, options) in [
            (
                "INSERT INTO t (a, b) VALUES ($1, (2)), (3, ',');",
                "INSERT INTO t (a, b) VALUES ($1, (2)), (3, ',');",
                "SELECT 2",
                "",
            ),
            (
                "update t set a = $1 where b = $2 option (forward = on)",
                "update t set a = $1 where b = $2;",
                "SELECT count(*) FROM t where b = $2",
                "option (forward = on)",
            ),
            (
                "DELETE FROM \"T\" WHERE a = 1",
                "DELETE FROM \"T\" WHERE a = 1;",
                "SELECT count(*) FROM \"T\" WHERE a = 1",
                "",
            ),
            (
                "DO LANGUAGE SQL $$ BEGIN DELETE FROM t WHERE a = $1; END $$;",
                "DELETE FROM t WHERE a = $1;",
                "SELECT 0",
                "",
            ),
        ] {
            let write = BlockWrite::of(sql).unwrap();
            assert_eq!(
                [write.statements, write.count, write.options],
                [statements, count, options]
            );
        }
    }

    #[test]
    fn computed_integers_are_checked() {
        // `<` and `>` mark what is checked. The third column is no integer.
        for (marked, columns) in [
            (
                " UPDATE t SET a = <a + $1>, \"B\" = <coalesce(s, '')::int>, d = d * 2, e = a, f = -1 WHERE k = 1 + 1",
                "SELECT a, \"B\", d, e, f FROM t",
            ),
            (
                "INSERT INTO t VALUES ($1::int, <abs($2)>, 1 + 1), (CAST(-1 AS int), <$3 - 1>, ARRAY[-1, $4])",
                "SELECT * FROM t",
            ),
            (
                "INSERT INTO public.t (b, a) VALUES (<2 * $1>, <$2::text::int>)",
                "SELECT b, a FROM public.t",
            ),
        ] {
            let mut write = BlockWrite::of(&marked.replace(['<', '>'], "")).unwrap();
            assert_eq!(write.columns, columns);
            write.check_ranges(&[true, true, false, true, true]);
            let wanted = marked
                .replace('<', "(")
                .replace('>', &format!("){RANGE_CHECK}"));
            assert_eq!(write.statements, format!("{};", wanted.trim()));
        }
    }

    #[test]
    fn other_statements_are_left_alone() {
        for sql in [
            "SELECT * FROM t WHERE a = 1",
            "DELETE FROM t",
            "UPDATE t SET a = 1",
            "UPDATE t SET a = u.a FROM u WHERE t.b = 1",
            "DELETE FROM t WHERE a IN (SELECT a FROM u)",
            "INSERT INTO t SELECT 1",
            "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
            "DO $$ BEGIN RETURN QUERY SELECT 1; DELETE FROM t WHERE a = 1; END $$",
            "UPDATE t SET a = ARRAY[n + 1] WHERE k = 1",
            "DO",
            "CALL p(1)",
        ] {
            assert_eq!(BlockWrite::of(sql), None, "{sql}");
        }
    }
}
