//! What a text is and does, in one value that is made from one list of its tokens.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::sql::commits::Commits;
use crate::sql::dialect::Dialect;
use crate::sql::session::SessionEffect;
use crate::sql::shape::{Keyword, ParameterStyle};
use crate::sql::sqlite::drops_table;
use crate::sql::transaction::{Effect, Ending, Total, savepoint_name};
use crate::sql::words::{Statement, each_statement, names};
use crate::sql::work::{Work, WorkWords};

/// Whether a text writes, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Writes {
    /// That is proven: it has no statement, or is a query of SQLite, whose only functions that write are known.
    Nothing,
    /// It is a query of PostgreSQL that names nothing which writes or locks. That is no proof: a view may call a function.
    Unseen,
    /// The text does not tell: a function, a setting, a COMMIT, a script.
    Perhaps,
    /// It is one INSERT, UPDATE, DELETE, MERGE or REPLACE.
    Rows,
    /// It is there to write something else, such as a definition.
    Other,
}

/// All that the driver knows of a text before it sends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The driver has written the text, and has stated these facts in place of a scan.
    pub(crate) is_own: bool,
    /// The driver has put a text of the program into one of its own, whose parameters are `$n` in any style.
    pub(crate) is_numbered: bool,
    pub(crate) has_nul: bool,
    /// The number of its statements.
    pub(crate) count: u32,
    /// The number of bytes behind the last statement: its `;`, white space and comments.
    trailing: u32,

    /// The first word of the first statement, and the word that says what that does, which follows the tables of a WITH.
    pub(crate) keyword: Keyword,
    pub(crate) verb: Keyword,
    /// The first statement changes rows and returns them.
    pub(crate) returning: bool,
    /// The first statement has parameters in the server's own style.
    pub(crate) has_parameters: bool,

    pub(crate) writes: Writes,
    pub(crate) work: Work,

    /// The effect on the transaction, if all statements succeed.
    pub(crate) effect: Effect,
    ending: Ending,
    /// It creates, changes or drops something, such as a table.
    pub(crate) defines: bool,
    /// It may change which columns an existing table or view has.
    pub(crate) redefines: bool,
    /// It has a DROP.
    pub(crate) drops: bool,
    /// It shows that it leaves something in the session which its user would miss in another one. A LISTEN does not count,
    /// since the reader of notifications is told if its session is lost.
    pub(crate) marks: bool,
    /// One of its statements is of use only before or after another one on the same connection (`passing`).
    pub(crate) needs_neighbour: bool,

    /// SQLite: it begins a transaction that takes the write lock at once.
    pub(crate) locks: bool,
    /// SQLite: its first statement is a DROP TABLE, which deletes rows if foreign keys refer to them.
    pub(crate) drops_table: bool,
    /// SQLite: it has ROLLBACK anywhere, as in a conflict clause.
    pub(crate) names_rollback: bool,
    /// SQLite: its rows have no more columns than this, unless it is the largest number.
    pub(crate) most_columns: u8,
    /// SQLite: the hash of the savepoint's name, if it is one statement about a savepoint; otherwise 0.
    pub(crate) savepoint: u64,

    /// PostgreSQL: when its work becomes permanent.
    pub(crate) commits: Commits,
    /// PostgreSQL: it commits a part, and then reads rows or goes on to other tables.
    pub(crate) works_in_steps: bool,
    /// PostgreSQL: the most that it may leave in the session.
    pub(crate) leaves: SessionEffect,
    /// PostgreSQL: it is a query with a limit, or one that sums up all of its rows.
    pub(crate) has_few_rows: bool,
    /// PostgreSQL: it has a COPY from or to the program.
    pub(crate) copies: bool,
    /// PostgreSQL: it drops prepared statements of the session.
    pub(crate) drops_prepared: bool,
    /// PostgreSQL: it may change the schemas in which names are found.
    pub(crate) renames: bool,
    /// PostgreSQL: it may create a table, although it does not begin with CREATE.
    pub(crate) creates: bool,
    /// PostgreSQL: it has a LISTEN.
    pub(crate) listens: bool,
}

impl Facts {
    /// Those of a text without a statement.
    pub(crate) const EMPTY: Facts = Facts {
        is_own: false,
        is_numbered: false,
        has_nul: false,
        count: 0,
        trailing: 0,
        keyword: Keyword::Other,
        verb: Keyword::Other,
        returning: false,
        has_parameters: false,
        writes: Writes::Nothing,
        work: Work::Read,
        effect: Effect::None,
        ending: Ending::Never,
        defines: false,
        redefines: false,
        drops: false,
        marks: false,
        needs_neighbour: false,
        locks: false,
        drops_table: false,
        names_rollback: false,
        most_columns: 0,
        savepoint: 0,
        commits: Commits::AtEnd,
        works_in_steps: false,
        leaves: SessionEffect::None,
        has_few_rows: false,
        copies: false,
        drops_prepared: false,
        renames: false,
        creates: false,
        listens: false,
    };

    // Those of the driver's own statements, in either dialect. None has a `;` at its end.
    /// A SELECT of a few columns.
    pub(crate) const QUERY: Facts = Facts::own(Keyword::Select, Writes::Nothing, Work::Read);
    /// An INSERT, UPDATE or DELETE without RETURNING.
    pub(crate) const WRITE: Facts = Facts::own(
        Keyword::Insert,
        Writes::Rows,
        Work::Rows { returning: false },
    );
    pub(crate) const CREATE_TABLE: Facts = Facts {
        defines: true,
        leaves: SessionEffect::Possible,
        ..Facts::own(Keyword::Ddl, Writes::Other, Work::Write)
    };
    /// A PRAGMA that reads a value.
    pub(crate) const PRAGMA: Facts = Facts::own(Keyword::Pragma, Writes::Perhaps, Work::Other);
    pub(crate) const BEGIN: Facts = Facts::control(Keyword::Begin, Effect::Begin, Ending::Never);
    /// BEGIN IMMEDIATE or BEGIN EXCLUSIVE.
    pub(crate) const BEGIN_LOCKED: Facts = Facts {
        locks: true,
        ..Facts::BEGIN
    };
    pub(crate) const COMMIT: Facts = Facts {
        work: Work::Commit,
        commits: Commits::Itself,
        ..Facts::control(Keyword::Commit, Effect::End, Ending::Perhaps)
    };
    pub(crate) const ROLLBACK: Facts =
        Facts::control(Keyword::Rollback, Effect::End, Ending::Perhaps);

    /// Returns those of a statement of the driver that begins with `keyword`, and has no effect that its arguments do not tell.
    pub(crate) const fn own(keyword: Keyword, writes: Writes, work: Work) -> Facts {
        Facts {
            is_own: true,
            count: 1,
            keyword,
            verb: keyword,
            writes,
            work,
            leaves: SessionEffect::Hidden,
            ..Facts::EMPTY
        }
    }

    const fn control(keyword: Keyword, effect: Effect, ending: Ending) -> Facts {
        Facts {
            effect,
            ending,
            ..Facts::own(keyword, Writes::Perhaps, Work::Control)
        }
    }

    /// Returns those of the driver's SAVEPOINT, RELEASE or ROLLBACK TO, by its first word. `name` is in lower case.
    pub(crate) fn of_savepoint(keyword: Keyword, name: &str) -> Facts {
        let (effect, ending) = match keyword {
            Keyword::Savepoint => (Effect::Savepoint, Ending::Never),
            Keyword::Release => (Effect::Release, Ending::BySavepoint),
            _ => (Effect::RollbackTo, Ending::Never),
        };
        Facts {
            savepoint: hash(Some(name)),
            ..Facts::control(keyword, effect, ending)
        }
    }

    /// Returns those of the driver's LISTEN.
    pub(crate) fn of_listen(channel: &str) -> Facts {
        Facts {
            has_nul: channel.contains('\0'),
            listens: true,
            leaves: SessionEffect::Visible,
            ..Facts::own(Keyword::Other, Writes::Perhaps, Work::Session)
        }
    }

    /// Scans a text. [`Texts`](crate::sql::Texts) does that once for all calls of a pool.
    pub(crate) fn of(sql: &str, dialect: Dialect) -> Facts {
        let mut facts = Facts {
            has_nul: sql.contains('\0'),
            ..Facts::EMPTY
        };
        let (mut total, mut words) = (Total::default(), WorkWords::default());
        let mut only_listens = true;
        for statement in each_statement(sql, dialect) {
            let effect = statement.effect();
            total.add(effect);
            facts.add(&statement, effect);
            words.add(&statement);
            only_listens &= statement.is_word(0, &["listen", "unlisten"]);
        }
        facts.effect = total.effect();
        facts.marks &= !only_listens;
        match dialect {
            Dialect::Sqlite => facts.end_sqlite(sql),
            Dialect::Postgres | Dialect::PostgresEscaping => facts.end_postgres(),
        }
        facts.work = words.work(&facts, sql, dialect);
        facts.writes = match facts.work {
            Work::Read if facts.is_empty() || dialect == Dialect::Sqlite => Writes::Nothing,
            Work::Read => Writes::Unseen,
            Work::Rows { .. } => Writes::Rows,
            Work::Write => Writes::Other,
            _ => Writes::Perhaps,
        };
        facts
    }

    /// Adds the next statement of the text, which has this effect on the transaction.
    fn add(&mut self, statement: &Statement<'_>, effect: Effect) {
        if self.is_empty() {
            let shape = statement.shape();
            (self.keyword, self.verb) = (shape.keyword, shape.verb);
            self.returning = shape.returning;
            self.has_parameters = shape.parameters != ParameterStyle::None;
            self.defines = shape.keyword == Keyword::Ddl;
        }
        self.count = self.count.saturating_add(1);
        let end = statement.tokens.last().map_or(0, |last| last.end);
        // A longer rest is sent along.
        self.trailing = u32::try_from(statement.sql.len() - end).unwrap_or(0);
        self.ending = self.ending.max(statement.ending(effect));
        self.defines |= statement.is_word(0, &["alter", "create", "drop"]);
        self.redefines |= statement.is_word(0, &["alter", "drop"]);
        self.drops |= statement.is_word(0, &["drop"]);
        self.needs_neighbour |= statement.needs_neighbour();
        if statement.dialect == Dialect::Sqlite {
            self.marks |= statement.marks_sqlite();
            if self.has_rows() {
                self.most_columns = self.most_columns.max(statement.most_columns());
            }
            return;
        }
        let marks = statement.marks_postgres();
        self.marks |= marks;
        self.leaves = self.leaves.max(statement.session_effect(marks));
        if self.commits != Commits::Itself {
            self.commits = statement.commits();
        }
        self.works_in_steps |= statement.works_in_steps();
        self.has_few_rows |= self.is_select() && statement.has_few_rows();
        self.copies |= statement.copies_to_program();
        self.drops_prepared |= statement.is_word(0, &["deallocate", "discard"]);
        self.renames |= statement.renames();
        self.creates |= statement.creates_within();
        self.listens |= statement.is_word(0, &["listen"]);
    }

    fn end_sqlite(&mut self, sql: &str) {
        // The sessions that have prepared a write must learn of a new virtual table too.
        self.redefines |= self.defines && names(sql, "virtual");
        self.locks =
            self.verb == Keyword::Begin && (names(sql, "immediate") || names(sql, "exclusive"));
        self.drops_table = self.drops && drops_table(sql);
        self.names_rollback = names(sql, "rollback");
        let is_of_savepoint = matches!(
            self.effect,
            Effect::Savepoint | Effect::Release | Effect::RollbackTo
        );
        if is_of_savepoint && !self.has_several() {
            self.savepoint = hash(savepoint_name(sql).as_deref());
        }
    }

    fn end_postgres(&mut self) {
        // CREATE OR REPLACE VIEW may add columns.
        self.redefines = self.defines;
        // Several statements run in a transaction block of their own, in which none can commit inside.
        if self.commits == Commits::Inside && self.has_several() {
            self.commits = Commits::AtEnd;
        }
        self.works_in_steps &= self.commits == Commits::Inside;
    }

    /// Reports whether the text has only white space, comments and `;`.
    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn has_several(&self) -> bool {
        self.count > 1
    }

    /// Reports whether the text begins with SELECT or VALUES.
    pub(crate) fn is_select(&self) -> bool {
        matches!(self.keyword, Keyword::Select | Keyword::Values)
    }

    /// Reports whether the first statement is of a kind that returns rows, even if there are none.
    pub(crate) fn has_rows(&self) -> bool {
        self.returning || self.verb.is_query()
    }

    /// Returns the text without the `;` and the comments at its end, so that another statement can follow.
    pub(crate) fn without_end<'a>(&self, sql: &'a str) -> &'a str {
        let end = sql.len().saturating_sub(self.trailing as usize);
        sql.get(..end).unwrap_or(sql)
    }

    /// Returns the same facts for a text that ends with its last statement.
    pub(crate) fn trimmed(self) -> Facts {
        Facts {
            trailing: 0,
            ..self
        }
    }

    /// Reports whether the text only opens a transaction. If so, nothing is applied, whatever happens to it.
    pub(crate) fn is_begin(&self) -> bool {
        let begins = matches!(self.keyword, Keyword::Begin | Keyword::Savepoint);
        begins && self.count == 1 && self.effect != Effect::None
    }

    /// Reports whether the text rolls back a whole transaction and does nothing else.
    pub(crate) fn is_rollback(&self) -> bool {
        self.keyword == Keyword::Rollback && self.count == 1 && self.effect == Effect::End
    }

    /// Reports whether a statement may end the transaction that was open before it, so that the work in it, or the work that
    /// follows, is applied. `by_savepoint` says that a savepoint opened the transaction.
    pub(crate) fn may_end_transaction(&self, by_savepoint: bool) -> bool {
        self.ending == Ending::Perhaps || self.ending == Ending::BySavepoint && by_savepoint
    }
}

fn hash(name: Option<&str>) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_facts_of_the_drivers_own_statements_are_those_of_their_texts() {
        let savepoint = |keyword| Facts::of_savepoint(keyword, "a");
        for (sql, own) in [
            ("SELECT a FROM t", Facts::QUERY),
            ("INSERT INTO t VALUES (1)", Facts::WRITE),
            ("CREATE TABLE t (a int)", Facts::CREATE_TABLE),
            ("PRAGMA schema_version", Facts::PRAGMA),
            ("BEGIN", Facts::BEGIN),
            ("BEGIN IMMEDIATE", Facts::BEGIN_LOCKED),
            ("COMMIT", Facts::COMMIT),
            ("ROLLBACK", Facts::ROLLBACK),
            ("SAVEPOINT a", savepoint(Keyword::Savepoint)),
            ("RELEASE a", savepoint(Keyword::Release)),
            ("ROLLBACK TO a", savepoint(Keyword::Rollback)),
        ] {
            let (sqlite, postgres) = (
                Facts::of(sql, Dialect::Sqlite),
                Facts::of(sql, Dialect::Postgres),
            );
            let both = Facts {
                is_own: true,
                commits: postgres.commits,
                leaves: postgres.leaves,
                // Only those of a program matter.
                names_rollback: false,
                most_columns: 0,
                ..sqlite
            };
            match own.verb {
                Keyword::Pragma => assert_eq!((own.work, own.verb), (sqlite.work, sqlite.verb)),
                _ => assert_eq!(own, both, "{sql}"),
            }
        }
    }

    #[test]
    fn the_facts_of_the_drivers_listen_are_those_of_its_text() {
        let scanned = Facts::of("LISTEN \"a\"", Dialect::Postgres);
        assert_eq!(
            Facts::of_listen("a"),
            Facts {
                is_own: true,
                ..scanned
            }
        );
    }

    #[test]
    fn only_a_query_of_sqlite_is_proven_to_write_nothing() {
        use Writes::{Nothing, Other, Perhaps, Rows, Unseen};
        for (sql, in_sqlite, in_postgres) in [
            (" ; -- nothing", Nothing, Nothing),
            ("SELECT a FROM t", Nothing, Unseen),
            ("SELECT 1 AS delete", Nothing, Unseen),
            ("SELECT optimize(t) FROM t", Perhaps, Perhaps),
            ("SELECT f()", Nothing, Perhaps),
            ("SELECT 1; SELECT 2", Perhaps, Perhaps),
            ("COMMIT", Perhaps, Perhaps),
            ("WITH a AS (SELECT 1) DELETE FROM t", Rows, Rows),
            ("WITH a AS (DELETE FROM t) SELECT 1", Nothing, Perhaps),
            ("DROP TABLE t", Other, Other),
        ] {
            assert_eq!(Facts::of(sql, Dialect::Sqlite).writes, in_sqlite, "{sql}");
            assert_eq!(
                Facts::of(sql, Dialect::Postgres).writes,
                in_postgres,
                "{sql}"
            );
        }
    }
}
