//! A write that does the same inside of a block of Picodata, and how the block finds the number of its changed rows, which the
//! server does not report.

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
}

impl BlockWrite {
    /// Returns `None` for a statement of another form.
    pub(crate) fn of(sql: &str) -> Option<BlockWrite> {
        let clauses = Clauses::of(sql)?;
        let (end, options) = clauses.options();
        let write = |statements: String, count| BlockWrite {
            statements,
            count,
            options: options.to_owned(),
        };
        if clauses.is(0, "do") {
            let body = body_of(clauses.text(end.checked_sub(1)?, end)?)?;
            return Some(write(body.to_owned(), "SELECT 0".to_owned()));
        }
        // What a conflict clause changes cannot be counted before, and in a block it has other rules.
        if may_name_several_tables(sql) || clauses.find("on").is_some() {
            return None;
        }
        let count = if clauses.is(0, "insert") {
            let mut depth = 0_usize;
            let rows = clauses.tokens.get(clauses.find("values")?..end)?;
            let commas = rows.iter().filter(|token| {
                depth += usize::from(token.kind == TokenKind::Open);
                depth -= usize::from(token.kind == TokenKind::Close);
                depth == 0 && token.kind == TokenKind::Comma
            });
            format!("SELECT {}", commas.count() + 1)
        } else {
            let filter = clauses.find("where")?;
            let table = match clauses.is(0, "update") {
                true => clauses.text(1, clauses.find("set")?),
                false => clauses.text(2, filter).filter(|_| clauses.is(0, "delete")),
            };
            format!(
                "SELECT count(*) FROM {} {}",
                table?,
                clauses.text(filter, end)?
            )
        };
        Some(write(format!("{};", clauses.text(0, end)?), count))
    }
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
            "DO",
            "CALL p(1)",
        ] {
            assert_eq!(BlockWrite::of(sql), None, "{sql}");
        }
    }
}
