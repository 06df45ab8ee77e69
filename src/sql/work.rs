//! What a text means for the receipt of a write: whether it needs one, and whether it can run in the transaction that has it.

use crate::sql::commits::{Commits, commits};
use crate::sql::copy::{CopyDirection, copy_statement};
use crate::sql::dialect::Dialect;
use crate::sql::functions::is_plain_read;
use crate::sql::session::changes_session;
use crate::sql::shape::{Keyword, Statements, shape};
use crate::sql::sqlite::may_optimize;
use crate::sql::transaction::{Effect, may_end_transaction, transaction_effect};
use crate::sql::words::{Statement, any_statement};

/// The work of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// Nothing, or a query that names nothing that writes.
    Read,
    /// One INSERT, UPDATE, DELETE or MERGE.
    Rows { returning: bool },
    /// Anything else that is there to write, and that does the same within a transaction as outside of one.
    Write,
    /// Like `Write`, but only PostgreSQL can tell whether it has written, as after a call of a function.
    Atomic,
    /// A setting, a cursor or a lock of PostgreSQL; the definition of something temporary in SQLite.
    Session,
    /// One BEGIN, SAVEPOINT, RELEASE or ROLLBACK.
    Control,
    /// One COMMIT, which leaves no transaction open.
    Commit,
    /// Several statements of SQLite, each of which is committed by itself; several statements that begin or end a
    /// transaction.
    Script,
    /// What cannot run in a transaction, or is not known.
    Other,
}

/// PostgreSQL's statements that write no table, by their first word.
#[rustfmt::skip]
const OF_SESSION: [&str; 11] = [
    "close", "deallocate", "declare", "fetch", "listen", "lock", "move", "reset", "set", "show", "unlisten",
];

/// Those that are there to write.
#[rustfmt::skip]
const WRITING: [&str; 13] = [
    "alter", "comment", "create", "delete", "drop", "grant", "insert", "merge", "notify", "refresh", "revoke", "truncate", "update",
];

/// Reports whether a statement of a text is a DROP.
pub(crate) fn drops(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |one| one.is_word(0, &["drop"]))
}

pub(crate) fn work(sql: &str, dialect: Dialect) -> Work {
    let shape = shape(sql, dialect);
    let effect = transaction_effect(sql, dialect);
    let controls = effect != Effect::None || may_end_transaction(sql, dialect, true);
    match shape.statements {
        Statements::Empty => return Work::Read,
        Statements::Many if controls || dialect == Dialect::Sqlite => return Work::Script,
        Statements::Many | Statements::One => {}
    }
    let is_one = shape.statements == Statements::One;
    match shape.keyword {
        Keyword::Commit | Keyword::End if effect == Effect::End => return Work::Commit,
        _ if effect != Effect::None => return Work::Control,
        _ if is_one && shape.verb.is_dml() => {
            let returning = shape.returning;
            return Work::Rows { returning };
        }
        _ => {}
    }
    let is_query = is_one && matches!(shape.verb, Keyword::Select | Keyword::Values);
    if dialect == Dialect::Sqlite {
        return match shape.verb {
            Keyword::Explain => Work::Read,
            Keyword::Ddl if changes_session(sql, dialect) => Work::Session,
            Keyword::Ddl => Work::Write,
            _ if is_query && !may_optimize(sql) => Work::Read,
            _ => Work::Other,
        };
    }
    if let Some(copy) = copy_statement(sql, dialect).filter(|_| is_one) {
        let query = copy.inner.filter(|_| copy.table.is_none());
        // A COPY within a COPY is no query, and must not be followed to any depth.
        let reads =
            |query| copy_statement(query, dialect).is_none() && work(query, dialect) == Work::Read;
        return match copy.direction {
            CopyDirection::Out if query.is_none_or(reads) => Work::Read,
            CopyDirection::Out => Work::Atomic,
            _ => Work::Write,
        };
    }
    let has_write = || {
        let verbs = ["insert", "update", "delete", "merge"];
        any_statement(sql, dialect, |one| {
            verbs.iter().any(|verb| one.has(&[verb]))
        })
    };
    if is_query && is_plain_read(sql, dialect) && !has_write() {
        Work::Read
    } else if !any_statement(sql, dialect, |one| !one.is_word(0, &OF_SESSION)) {
        Work::Session
    } else if commits(sql, dialect).0 == Commits::AtEnd && !controls {
        let writes = |one: &Statement<'_>| one.is_word(0, &WRITING) || one.has(&["pg_notify"]);
        match any_statement(sql, dialect, writes) {
            true => Work::Write,
            false => Work::Atomic,
        }
    } else {
        Work::Other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_work_of_a_text_follows_from_its_words() {
        let rows = |returning| Work::Rows { returning };
        for (text, in_sqlite, in_postgres) in [
            (" -- nothing", Work::Read, Work::Read),
            ("SELECT count(*) FROM t", Work::Read, Work::Read),
            (
                "WITH a AS (SELECT 1) SELECT * FROM a",
                Work::Read,
                Work::Read,
            ),
            (
                "WITH a AS (DELETE FROM t) SELECT 1",
                Work::Read,
                Work::Atomic,
            ),
            ("SELECT transfer(1, 2)", Work::Read, Work::Atomic),
            ("SELECT optimize(t) FROM t", Work::Other, Work::Atomic),
            ("insert into t values (1);", rows(false), rows(false)),
            ("DELETE FROM t RETURNING a", rows(true), rows(true)),
            ("CREATE TABLE t (a int)", Work::Write, Work::Write),
            ("CREATE TEMP TABLE t (a int)", Work::Session, Work::Write),
            ("SELECT pg_notify('a', 'b')", Work::Read, Work::Write),
            (
                "CREATE INDEX CONCURRENTLY i ON t (a)",
                Work::Write,
                Work::Other,
            ),
            ("DELETE FROM a; DELETE FROM b", Work::Script, Work::Write),
            ("BEGIN; DELETE FROM a; COMMIT", Work::Script, Work::Script),
            ("BEGIN", Work::Control, Work::Control),
            ("RELEASE a", Work::Control, Work::Control),
            ("ROLLBACK", Work::Control, Work::Control),
            ("commit;", Work::Commit, Work::Commit),
            ("END TRANSACTION", Work::Commit, Work::Commit),
            ("COPY t FROM STDIN", Work::Other, Work::Write),
            ("COPY t (a) TO STDOUT", Work::Other, Work::Read),
            ("COPY (SELECT f()) TO STDOUT", Work::Other, Work::Atomic),
            ("VACUUM", Work::Other, Work::Other),
            ("SET a TO 1; SHOW a", Work::Script, Work::Session),
        ] {
            assert_eq!(work(text, Dialect::Sqlite), in_sqlite, "{text}");
            assert_eq!(work(text, Dialect::Postgres), in_postgres, "{text}");
        }
        for text in ["CALL p()", "PREPARE TRANSACTION 'a'", "COMMIT PREPARED 'a'"] {
            let work = work(text, Dialect::Postgres);
            assert!(!matches!(work, Work::Atomic | Work::Write), "{text}");
        }
        assert_eq!(work("COMMIT AND CHAIN", Dialect::Postgres), Work::Control);
    }
}
