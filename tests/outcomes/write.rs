//! The ways of writing, and the statements that are made from them.
//!
//! A statement inserts the rows `(id, n, v)` into a table without a key, so that a second run shows. `id` identifies the
//! statement, and `n` counts from 1. `v` is 0, but in one row it may be a code, for which the schema fails or waits.

use crate::case::Size;
use crate::server::Database;

/// A way of writing. Its texts may contain:
///
/// | | |
/// | --- | --- |
/// | `{id}`, `{at}`, `{code}` | the statement's id, the `n` of the row with the code, and the code |
/// | `{count}` | the number of rows |
/// | `{v}`, `{source}` | the value of `v` for a column `n`; a subquery with all rows |
/// | `{out}` | the columns of a result: `n`, and a text that gives it its size |
/// | `{width}` | the length of that text |
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write {
    pub(crate) name: &'static str,
    pub(crate) sql: &'static str,
    /// What the observer runs before the statement.
    pub(crate) before: &'static str,
    /// The query for the `n` of what the statement has left, if that is not in `written`.
    pub(crate) found: &'static str,
    /// What the observer runs in the end.
    pub(crate) after: &'static str,
    pub(crate) takes_parameters: bool,
    /// Whether an error undoes all of it, so that the driver can know the outcome.
    pub(crate) is_atomic: bool,
    /// Whether it can be a part of the program's transaction.
    pub(crate) fits_transaction: bool,
    /// Whether it succeeds without a row that violates a constraint.
    pub(crate) skips_conflicts: bool,
    /// Whether an error ends the transaction, so that the statements behind it in a batch are applied at once.
    pub(crate) rolls_back: bool,
    /// Whether it builds an index, which counts as its only row.
    pub(crate) builds_index: bool,
}

impl Write {
    pub(crate) const fn new(name: &'static str, sql: &'static str) -> Write {
        Write {
            name,
            sql,
            before: "",
            found: "",
            after: "",
            takes_parameters: true,
            is_atomic: true,
            fits_transaction: true,
            skips_conflicts: false,
            rolls_back: false,
            builds_index: false,
        }
    }

    pub(crate) const fn without_parameters(mut self) -> Write {
        self.takes_parameters = false;
        self
    }

    pub(crate) const fn not_atomic(mut self) -> Write {
        self.is_atomic = false;
        self
    }

    /// Marks a write that commits by itself.
    pub(crate) const fn committing(mut self) -> Write {
        self.fits_transaction = false;
        self.not_atomic()
    }

    pub(crate) const fn skipping(mut self) -> Write {
        self.skips_conflicts = true;
        self
    }

    pub(crate) const fn rolling_back(mut self) -> Write {
        self.rolls_back = true;
        self
    }

    pub(crate) fn has_several_statements(&self) -> bool {
        self.sql.contains("; INSERT")
    }

    pub(crate) fn has_result(&self) -> bool {
        self.sql.contains("{out}") || self.sql.contains("{width}")
    }
}

/// The plainest write, which also is the neighbour of the others in batches and transactions.
pub(crate) const PLAIN: Write = Write::new(
    "plain",
    "INSERT INTO item (id, n, v) SELECT * FROM {source}",
);

pub(crate) const READ: &str = "SELECT n FROM series WHERE n < 3";

/// Overflows when it runs, not when it is prepared.
pub(crate) const FAILING_READ: &str =
    "SELECT abs(-9223372036854775807 - n) FROM series WHERE n = 1";

/// The values of `v`. The schemas have the same numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    None = 0,
    Check = 1,
    Duplicate = 2,
    DeferredConstraint = 3,
    Serialization = 4,
    LockTimeout = 5,
    /// An error with the SQLSTATE of a prepared statement that the server has forgotten.
    LooksOutdated = 6,
    Wait = 7,
    SerializationAtCommit = 8,
    WaitAtCommit = 9,
    SlowCommit = 10,
    WaitForStandby = 11,
    /// An expression fails: on PostgreSQL one of the result, on dqlite one of the source.
    Expression = 12,
}

impl Code {
    pub(crate) fn acts_at_commit(self) -> bool {
        matches!(self as i64, 3 | 8..=11)
    }
}

/// One run of a write.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Statement {
    pub(crate) write: &'static Write,
    pub(crate) id: i64,
    pub(crate) size: Size,
    pub(crate) code: Code,
    /// The `n` of the row with the code.
    pub(crate) at: i64,
    pub(crate) is_misspelled: bool,
}

impl Statement {
    pub(crate) fn count(&self) -> i64 {
        match self.write.builds_index {
            true => 1,
            false => self.size.rows(),
        }
    }

    pub(crate) fn parameters(&self) -> Vec<i64> {
        match self.write.takes_parameters {
            true => vec![self.id, self.at, self.code as i64],
            false => Vec::new(),
        }
    }

    pub(crate) fn sql(&self, database: &Database) -> String {
        let sql = match self.write.takes_parameters {
            true => self.fill(self.write.sql, database, database.parameters),
            false => self.with_literals(self.write.sql, database),
        };
        match self.is_misspelled {
            true => sql + " oh dear me",
            false => sql,
        }
    }

    pub(crate) fn with_literals(&self, text: &str, database: &Database) -> String {
        let [id, at, code] = [self.id, self.at, self.code as i64].map(|value| value.to_string());
        self.fill(text, database, [&id, &at, &code])
    }

    fn fill(&self, text: &str, database: &Database, [id, at, code]: [&str; 3]) -> String {
        let source = "(SELECT {id} AS id, n, {v} AS v FROM series WHERE n <= {count}) AS source";
        let v = match (self.code, database.failing_v) {
            (Code::Expression, Some(v)) => v,
            _ => "CASE WHEN n = {at} THEN {code} ELSE 0 END",
        };
        text.replace("{source}", source)
            .replace("{v}", v)
            .replace("{out}", database.out)
            .replace("{width}", &self.size.width().to_string())
            .replace("{count}", &self.count().to_string())
            .replace("{id}", id)
            .replace("{at}", at)
            .replace("{code}", code)
    }
}
