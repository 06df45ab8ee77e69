//! What a text means for the receipt of a write: whether it needs one, and whether it can run in the transaction that has it.

use crate::sql::commits::Commits;
use crate::sql::copy::{CopyDirection, copy_statement};
use crate::sql::dialect::Dialect;
use crate::sql::facts::Facts;
use crate::sql::shape::Keyword;
use crate::sql::transaction::Effect;
use crate::sql::words::Statement;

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
    /// A setting, a step of a cursor or a lock of PostgreSQL; the definition of something temporary in SQLite.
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
const OF_SESSION: [&str; 10] = [
    "close", "deallocate", "fetch", "listen", "lock", "move", "reset", "set", "show", "unlisten",
];

/// Those that are there to write.
#[rustfmt::skip]
const WRITING: [&str; 13] = [
    "alter", "comment", "create", "delete", "drop", "grant", "insert", "merge", "notify", "refresh", "revoke", "truncate", "update",
];

/// What the words of a text show, besides its other facts.
#[derive(Default)]
pub(super) struct WorkWords {
    /// It names something that may write, although it may begin as a query.
    is_more_than_read: bool,
    is_more_than_session: bool,
    is_there_to_write: bool,
    /// It declares a cursor, whose query runs later.
    declares: bool,
}

impl WorkWords {
    pub(super) fn add(&mut self, one: &Statement<'_>) {
        if one.dialect == Dialect::Sqlite {
            self.is_more_than_read |= one.may_optimize();
            return;
        }
        let is_writing = one.is_word(0, &WRITING);
        // Only the tables of a WITH can change rows within a query.
        let verbs = ["insert", "update", "delete", "merge"];
        self.is_more_than_read |= is_writing
            || !one.is_plain_read()
            || one.shape().keyword == Keyword::With && verbs.iter().any(|verb| one.has(&[verb]));
        self.is_more_than_session |= !one.is_word(0, &OF_SESSION);
        self.declares |= one.is_word(0, &["declare"]);
        self.is_there_to_write |= is_writing || one.has(&["pg_notify"]);
    }

    /// Returns the work of `sql`, all of whose statements were added.
    pub(super) fn work(&self, facts: &Facts, sql: &str, dialect: Dialect) -> Work {
        let controls = facts.effect != Effect::None || facts.may_end_transaction(true);
        let is_one = !facts.has_several();
        match facts.keyword {
            _ if facts.is_empty() => return Work::Read,
            _ if !is_one && (controls || dialect == Dialect::Sqlite) => return Work::Script,
            Keyword::Commit | Keyword::End if facts.effect == Effect::End => return Work::Commit,
            _ if facts.effect != Effect::None => return Work::Control,
            _ if is_one && facts.verb.is_dml() => {
                let returning = facts.returning;
                return Work::Rows { returning };
            }
            _ if is_one
                && matches!(facts.verb, Keyword::Select | Keyword::Values)
                && !self.is_more_than_read =>
            {
                return Work::Read;
            }
            _ => {}
        }
        if dialect == Dialect::Sqlite {
            return match facts.verb {
                Keyword::Explain => Work::Read,
                Keyword::Ddl if facts.marks => Work::Session,
                Keyword::Ddl => Work::Write,
                _ => Work::Other,
            };
        }
        if is_one
            && facts.copies
            && let Some(copy) = copy_statement(sql, dialect)
        {
            let query = copy.inner.filter(|_| copy.table.is_none());
            // A COPY within a COPY is no query, and must not be followed to any depth.
            let reads = |query| {
                copy_statement(query, dialect).is_none()
                    && Facts::of(query, dialect).work == Work::Read
            };
            return match copy.direction {
                CopyDirection::Out if query.is_none_or(reads) => Work::Read,
                CopyDirection::Out => Work::Atomic,
                _ => Work::Write,
            };
        }
        match facts.commits == Commits::AtEnd && !controls {
            _ if !self.is_more_than_session => Work::Session,
            _ if is_one && self.declares => Work::Other,
            true if self.is_there_to_write => Work::Write,
            true => Work::Atomic,
            false => Work::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(sql: &str, dialect: Dialect) -> Work {
        Facts::of(sql, dialect).work
    }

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
            ("DECLARE c CURSOR FOR SELECT f()", Work::Other, Work::Other),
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
