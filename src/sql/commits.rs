//! When PostgreSQL commits the work of a text. Its grammar decides that: a function, a trigger or a view cannot commit.

use crate::sql::token::TokenKind;
use crate::sql::words::Statement;

/// When the work of a text becomes permanent, outside of a transaction block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Commits {
    /// All at once, after its last statement.
    AtEnd,
    /// By a statement that ends a transaction: COMMIT, PREPARE TRANSACTION.
    Itself,
    /// Perhaps in parts, while it runs: CALL, VACUUM, what works CONCURRENTLY, and every command that is not known.
    Inside,
}

/// The commands that run within one transaction, by their first word. Source: the callers of `CommitTransactionCommand`
/// and `PreventInTransactionBlock` in PostgreSQL's `src/backend`.
#[rustfmt::skip]
const TRANSACTIONAL: [&str; 33] = [
    "abort", "begin", "close", "comment", "deallocate", "declare", "delete", "execute", "explain", "fetch", "grant",
    "import", "insert", "listen", "lock", "merge", "move", "notify", "reassign", "refresh", "release", "reset", "revoke",
    "savepoint", "security", "select", "set", "show", "start", "table", "truncate", "unlisten", "update",
];

impl Statement<'_> {
    pub(super) fn commits(&self) -> Commits {
        of_statement(self)
    }

    /// Reports whether a command that commits inside may go on to read rows or to other tables, where it can meet the same
    /// errors as at its start. Those of procedures have a context, and the others here work on no table.
    pub(super) fn works_in_steps(&self) -> bool {
        let is_definition = self.is_word(0, &["create", "alter", "drop"]);
        let is_of_server = self.is_word(1, &["database", "tablespace", "subscription", "system"]);
        !(self.is_word(0, &["call", "do"]) || is_definition && is_of_server)
    }
}

fn of_statement(statement: &Statement<'_>) -> Commits {
    let first = |words: &[&str]| statement.is_word(0, words);
    let second = |words: &[&str]| statement.is_word(1, words);
    if first(&["commit", "end"])
        || first(&["prepare"]) && second(&["transaction"])
        || first(&["rollback"]) && second(&["prepared"])
    {
        return Commits::Itself;
    }
    let is_transactional = if first(&["create", "alter", "drop"]) {
        // A database that cannot be created is removed again.
        (first(&["create"]) || !second(&["database"]))
            && !second(&["tablespace", "subscription", "system"])
            && !statement.has(&["concurrently"])
    } else if first(&["do"]) {
        is_block_without_commit(statement)
    } else if first(&["copy"]) {
        // The file that it writes stays.
        !statement.has(&["to"]) || statement.has(&["to", "stdout"])
    } else {
        let opens = |index: usize| statement.tokens.get(index).map(|token| token.kind);
        first(&TRANSACTIONAL)
            || first(&["prepare", "rollback", "values", "with"])
            || opens(0) == Some(TokenKind::Open)
    };
    match is_transactional {
        true => Commits::AtEnd,
        false => Commits::Inside,
    }
}

/// Reports whether a DO is in PL/pgSQL, which commits only by the words COMMIT and CALL, and has neither. An escape could
/// hide them.
fn is_block_without_commit(statement: &Statement<'_>) -> bool {
    (!statement.has(&["language"]) || statement.has(&["language", "plpgsql"]))
        && !statement.mentions(&["commit", "call", "\\", "uescape"])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{Dialect, Facts};

    #[test]
    fn only_known_commands_commit_at_their_end() {
        use Commits::{AtEnd, Inside, Itself};
        for (sql, expected) in [
            ("SELECT 'CALL', f()", AtEnd),
            ("(SELECT 1) UNION (SELECT 2)", AtEnd),
            ("WITH a AS (DELETE FROM t RETURNING 1) TABLE a", AtEnd),
            ("CREATE INDEX i ON t (a)", AtEnd),
            ("CREATE DATABASE d", AtEnd),
            ("REFRESH MATERIALIZED VIEW CONCURRENTLY v", AtEnd),
            ("COPY t FROM '/file'", AtEnd),
            ("DO $$ BEGIN INSERT INTO t VALUES (1); END $$", AtEnd),
            ("INSERT INTO t VALUES (1); CALL job()", AtEnd),
            ("end", Itself),
            ("COMMIT PREPARED 'a'", Itself),
            ("SELECT 1; PREPARE TRANSACTION 'a'; SELECT 2", Itself),
            ("CALL job()", Inside),
            ("DO $$ BEGIN COMMIT; END $$", Inside),
            (r"DO E'BEGIN \x43OMMIT; END'", Inside),
            ("DO LANGUAGE plperl $$ run() $$", Inside),
            ("create unique index concurrently i on t (a)", Inside),
            ("ALTER TABLE t DETACH PARTITION p CONCURRENTLY", Inside),
            ("REINDEX TABLE t", Inside),
            ("VACUUM", Inside),
            ("ANALYZE", Inside),
            ("CLUSTER", Inside),
            ("DROP DATABASE d", Inside),
            ("ALTER SYSTEM RESET ALL", Inside),
            ("COPY t TO '/file'", Inside),
            ("REPACK t", Inside),
        ] {
            assert_eq!(Facts::of(sql, Dialect::Postgres).commits, expected, "{sql}");
        }
        assert_eq!(
            Facts::of("; SELECT 1;; SELECT ';';", Dialect::Postgres).count,
            2
        );
    }
}
