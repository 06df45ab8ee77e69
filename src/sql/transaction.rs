//! Transactions: how one begins, and the effect of a text on the transaction of its connection.

use crate::sql::dialect::Dialect;
use crate::sql::shape::Keyword;
use crate::sql::split::first_token;
use crate::sql::token::{Token, TokenKind, Tokens};
use crate::sql::words::{Statement, any_statement};

/// When a transaction takes its locks (SQLite, "BEGIN TRANSACTION"). PostgreSQL has no such modes and begins every
/// transaction in the same way. Picodata has no transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum TransactionMode {
    /// At its first read or write. A transaction that reads first may be unable to write later (busy snapshot), and
    /// must then be retried as a whole.
    #[default]
    Deferred,
    /// Takes the write lock at once.
    Immediate,
    /// Same as `Immediate`. In SQLite's journal modes other than WAL, it also blocks readers.
    Exclusive,
    /// The mode in the pool's option `transaction_mode`, which is `Immediate` by default.
    Configured,
}

impl TransactionMode {
    /// Returns the SQLite statement that begins the transaction.
    pub(crate) fn statement(self) -> &'static str {
        match self {
            TransactionMode::Deferred => "BEGIN",
            TransactionMode::Immediate | TransactionMode::Configured => "BEGIN IMMEDIATE",
            TransactionMode::Exclusive => "BEGIN EXCLUSIVE",
        }
    }

    /// Returns the mode with this name in a connection string.
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name {
            "deferred" => Some(TransactionMode::Deferred),
            "immediate" => Some(TransactionMode::Immediate),
            "exclusive" => Some(TransactionMode::Exclusive),
            _ => None,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            TransactionMode::Deferred => "deferred",
            TransactionMode::Immediate | TransactionMode::Configured => "immediate",
            TransactionMode::Exclusive => "exclusive",
        }
    }
}

/// The effect of a statement on the transaction, if the statement succeeds.
///
/// Only the text is considered. A COMMIT that fails (busy) leaves the transaction open, and SQLite may roll back by
/// itself after an error (INSERT OR ROLLBACK, a full disk).
///
/// Sources: <https://sqlite.org/lang_transaction.html>, <https://sqlite.org/lang_savepoint.html>;
/// PostgreSQL's manual, "SQL Commands" (COMMIT AND CHAIN begins a new transaction, COMMIT PREPARED does not
/// affect the session's transaction).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) enum Effect {
    /// No effect.
    #[default]
    None,
    /// A transaction is open afterwards.
    Begin,
    /// No transaction is open afterwards: COMMIT, END, or ROLLBACK of the whole transaction.
    End,
    /// A savepoint is set. In SQLite, this opens a transaction if none is open.
    Savepoint,
    /// A savepoint is released. In SQLite, this commits if that savepoint opened the transaction.
    Release,
    /// The work since a savepoint is undone; the transaction stays open.
    RollbackTo,
}

/// The combined effect of the statements of one text.
///
/// Savepoints are counted, not matched by name. Releasing an outer savepoint also releases the inner ones; the total
/// then says that a transaction may be open although none is, but never the other way round.
#[derive(Default)]
pub(super) struct Total {
    /// The effect without the savepoints that the text sets.
    effect: Effect,
    /// The number of savepoints that the text has set and not released.
    savepoints: usize,
}

impl Total {
    pub(super) fn add(&mut self, next: Effect) {
        match next {
            Effect::None => {}
            Effect::Savepoint => self.savepoints += 1,
            Effect::Release if self.savepoints > 0 => {
                self.savepoints -= 1;
                // Not `None`: if the text fails in the middle, the savepoint is still set.
                if self.effect == Effect::None {
                    self.effect = Effect::Release;
                }
            }
            Effect::RollbackTo if self.savepoints > 0 => {}
            // The savepoint belongs to a transaction that the text has begun or ended.
            Effect::Release | Effect::RollbackTo if self.effect != Effect::None => {}
            Effect::Release | Effect::RollbackTo => self.effect = next,
            Effect::Begin | Effect::End => {
                self.effect = next;
                self.savepoints = 0;
            }
        }
    }

    pub(super) fn effect(&self) -> Effect {
        if self.savepoints > 0 && self.effect != Effect::Begin {
            return Effect::Savepoint;
        }
        self.effect
    }
}

/// Whether a statement may end the transaction that was open before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Never,
    /// If a savepoint has opened it: in SQLite, releasing that savepoint commits.
    BySavepoint,
    Perhaps,
}

impl Statement<'_> {
    pub(super) fn effect(&self) -> Effect {
        let mut words = Words::default();
        for token in &self.tokens {
            words.take(*token, self.sql, self.dialect);
        }
        words.effect()
    }

    /// `effect` is that of the statement.
    pub(super) fn ending(&self, effect: Effect) -> Ending {
        let is_postgres = self.dialect.is_postgres();
        // After PREPARE TRANSACTION, any session may commit the work.
        let prepares = || self.is_word(0, &["prepare"]) && self.is_word(1, &["transaction"]);
        match effect {
            Effect::End => Ending::Perhaps,
            // COMMIT AND CHAIN also begins a transaction.
            Effect::Begin if !self.is_word(0, &["begin", "start"]) => Ending::Perhaps,
            Effect::None if is_postgres && prepares() => Ending::Perhaps,
            Effect::Release if !is_postgres => Ending::BySavepoint,
            _ => Ending::Never,
        }
    }
}

/// Returns the name of the savepoint that SQLite's `sql` sets, releases or rolls back to, in lower case.
pub(super) fn savepoint_name(sql: &str) -> Option<String> {
    let mut tokens = Tokens::new(sql, Dialect::Sqlite);
    let first = first_token(&mut tokens)?;
    let mut names = std::iter::once(first).chain(tokens).filter(|token| {
        let words = ["savepoint", "release", "rollback", "transaction", "to"];
        !words.iter().any(|word| token.is_word(sql, word))
    });
    let name = names.next()?;
    let text = name.text(sql);
    let text = match name.kind {
        TokenKind::Word => text,
        _ => text.get(1..text.len().checked_sub(1)?)?,
    };
    Some(text.to_ascii_lowercase())
}

/// Reports whether a statement of `sql` may end a transaction, however that was begun. For a caller that has no pool, and
/// needs none of the other facts.
pub(crate) fn may_end_transaction(sql: &str, dialect: Dialect) -> bool {
    any_statement(sql, dialect, |one| {
        one.ending(one.effect()) != Ending::Never
    })
}

/// The words of one statement that decide its effect.
#[derive(Default)]
struct Words {
    /// The first word.
    keyword: Option<Keyword>,
    to: bool,
    no: bool,
    chain: bool,
    prepared: bool,
}

impl Words {
    fn take(&mut self, token: Token, sql: &str, dialect: Dialect) {
        let first = *self
            .keyword
            .get_or_insert_with(|| Keyword::of_token(token, sql, dialect));
        if !matches!(first, Keyword::Commit | Keyword::End | Keyword::Rollback) {
            return;
        }
        self.to |= token.is_word(sql, "to");
        if dialect.is_postgres() {
            self.no |= token.is_word(sql, "no");
            self.chain |= token.is_word(sql, "chain");
            self.prepared |= token.is_word(sql, "prepared");
        }
    }

    fn effect(&self) -> Effect {
        match self.keyword.unwrap_or(Keyword::Other) {
            Keyword::Begin => Effect::Begin,
            Keyword::Rollback if self.to => Effect::RollbackTo,
            Keyword::Commit | Keyword::End | Keyword::Rollback => {
                if self.prepared {
                    Effect::None
                } else if self.chain && !self.no {
                    Effect::Begin
                } else {
                    Effect::End
                }
            }
            Keyword::Savepoint => Effect::Savepoint,
            Keyword::Release => Effect::Release,
            _ => Effect::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::facts::Facts;

    fn transaction_effect(sql: &str, dialect: Dialect) -> Effect {
        Facts::of(sql, dialect).effect
    }

    #[test]
    fn a_savepoint_has_one_name_in_any_spelling() {
        for sql in [
            "SAVEPOINT Ab",
            "release ab;",
            "/* c */ RELEASE SAVEPOINT \"AB\"",
            "ROLLBACK TRANSACTION TO SAVEPOINT [aB]",
            "rollback to 'ab'",
        ] {
            assert_eq!(savepoint_name(sql).as_deref(), Some("ab"), "{sql}");
        }
        assert_eq!(savepoint_name("SAVEPOINT"), None);
    }

    #[test]
    fn a_rollback_is_recognised() {
        for sql in ["ROLLBACK", "-- x\n rollback transaction ;"] {
            assert!(Facts::of(sql, Dialect::Sqlite).is_rollback(), "{sql}");
        }
        for sql in [
            "",
            "COMMIT",
            "ROLLBACK TO a",
            "ROLLBACK; DELETE FROM t",
            "'rollback'",
        ] {
            assert!(!Facts::of(sql, Dialect::Sqlite).is_rollback(), "{sql}");
        }
    }

    #[test]
    fn one_statement() {
        for (sql, effect) in [
            ("", Effect::None),
            ("-- begin", Effect::None),
            ("select 1", Effect::None),
            ("insert or rollback into t values (1)", Effect::None),
            ("'begin'", Effect::None),
            ("\"begin\"", Effect::None),
            ("explain begin", Effect::None),
            ("begin", Effect::Begin),
            ("/* x */ BEGIN immediate transaction;", Effect::Begin),
            ("commit", Effect::End),
            ("end transaction", Effect::End),
            ("rollback", Effect::End),
            ("rollback transaction;", Effect::End),
            ("ROLLBACK /* TO */ -- to\n", Effect::End),
            ("rollback to a", Effect::RollbackTo),
            (
                "rollback transaction to savepoint \"a\"",
                Effect::RollbackTo,
            ),
            ("savepoint a", Effect::Savepoint),
            ("release savepoint a", Effect::Release),
        ] {
            for dialect in [Dialect::Sqlite, Dialect::Postgres] {
                assert_eq!(transaction_effect(sql, dialect), effect, "{sql:?}");
            }
        }
        for (sql, effect) in [
            (
                "start transaction isolation level serializable",
                Effect::Begin,
            ),
            ("abort work", Effect::End),
            ("commit and chain", Effect::Begin),
            ("rollback and no chain", Effect::End),
            ("commit prepared 'a'", Effect::None),
        ] {
            assert_eq!(
                transaction_effect(sql, Dialect::Postgres),
                effect,
                "{sql:?}"
            );
        }
        assert_eq!(
            transaction_effect("commit transaction chain", Dialect::Sqlite),
            Effect::End
        );
    }

    #[test]
    fn statements_that_may_end_a_transaction_are_recognised() {
        use Dialect::{Postgres, Sqlite};
        for (sql, dialect, by_savepoint, ends) in [
            ("INSERT INTO t VALUES ('COMMIT')", Sqlite, true, false),
            ("SAVEPOINT a", Sqlite, true, false),
            ("ROLLBACK TO a; SAVEPOINT b", Sqlite, true, false),
            ("RELEASE a", Sqlite, false, false),
            ("RELEASE a", Sqlite, true, true),
            ("RELEASE a", Postgres, true, false),
            ("BEGIN", Sqlite, false, false),
            ("commit", Sqlite, false, true),
            ("ROLLBACK; INSERT INTO t VALUES (1)", Sqlite, false, true),
            // The text as a whole leaves a transaction open.
            ("END; BEGIN", Sqlite, false, true),
            ("COMMIT; SAVEPOINT a", Postgres, false, true),
            ("COMMIT AND CHAIN", Postgres, false, true),
            ("prepare transaction 'a'", Postgres, false, true),
            ("PREPARE a AS SELECT 1", Postgres, false, false),
        ] {
            let may_end = Facts::of(sql, dialect).may_end_transaction(by_savepoint);
            assert_eq!(may_end, ends, "{sql} {dialect:?} {by_savepoint}");
        }
        for (sql, begins) in [
            ("-- now\nBEGIN IMMEDIATE;", true),
            ("SAVEPOINT a", true),
            ("BEGIN; INSERT INTO t VALUES (1)", false),
            ("INSERT INTO t VALUES (1)", false),
            ("", false),
        ] {
            assert_eq!(Facts::of(sql, Sqlite).is_begin(), begins, "{sql}");
        }
    }

    #[test]
    fn several_statements() {
        for (sql, effect) in [
            ("select 1; select 2", Effect::None),
            ("begin; insert into t values ('commit;')", Effect::Begin),
            ("begin; select 1; commit; select 2", Effect::End),
            ("begin; savepoint a", Effect::Begin),
            ("begin; savepoint a; release a", Effect::Begin),
            ("begin; rollback to a", Effect::Begin),
            ("commit; begin", Effect::Begin),
            ("commit; savepoint a", Effect::Savepoint),
            ("savepoint a; select 1", Effect::Savepoint),
            ("savepoint a; release a", Effect::Release),
            ("savepoint a; commit", Effect::End),
            ("savepoint a; savepoint b; release b", Effect::Savepoint),
            ("savepoint a; rollback to a", Effect::Savepoint),
            ("commit; savepoint a; release a", Effect::End),
            ("release a; savepoint b", Effect::Savepoint),
        ] {
            for dialect in [Dialect::Sqlite, Dialect::Postgres] {
                assert_eq!(transaction_effect(sql, dialect), effect, "{sql:?}");
            }
        }
        let trigger = "create trigger t after insert on a begin select 1; end; select 2";
        assert_eq!(transaction_effect(trigger, Dialect::Sqlite), Effect::None);
    }
}
