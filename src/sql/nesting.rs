//! Whether a transaction is open after each statement of a text. [`Facts`](crate::sql::Facts) only count savepoints; here they
//! are matched by name.

use crate::sql::dialect::Dialect;
use crate::sql::transaction::{Effect, Ending, savepoint_name};
use crate::sql::words::{Statement, each_statement};

/// The transaction of a session, if all statements succeed.
#[derive(Default)]
pub(super) struct Nesting {
    is_begun: bool,
    savepoints: Vec<Option<String>>,
}

impl Nesting {
    pub(super) fn new(is_begun: bool) -> Self {
        Nesting {
            is_begun,
            savepoints: Vec::new(),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_begun || !self.savepoints.is_empty()
    }

    pub(super) fn add(&mut self, statement: &Statement<'_>) {
        let effect = statement.effect();
        let ends = statement.ending(effect) == Ending::Perhaps;
        let name = || savepoint_name(statement.text());
        match effect {
            // COMMIT AND CHAIN fails outside of a transaction.
            Effect::Begin if ends => self.savepoints.clear(),
            Effect::Begin => self.is_begun = true,
            Effect::Savepoint => self.savepoints.push(name()),
            Effect::Release | Effect::RollbackTo => {
                let name = name();
                if let Some(at) = self.savepoints.iter().rposition(|one| *one == name) {
                    let is_kept = effect == Effect::RollbackTo;
                    self.savepoints.truncate(at + usize::from(is_kept));
                }
            }
            Effect::End | Effect::None if ends => *self = Nesting::default(),
            Effect::End | Effect::None => {}
        }
    }
}

/// Reports whether a transaction is open after these texts, if none was before them.
pub(crate) fn leaves_open<'a>(texts: impl Iterator<Item = &'a str>, dialect: Dialect) -> bool {
    let mut nesting = Nesting::default();
    for statement in texts.flat_map(|sql| each_statement(sql, dialect)) {
        nesting.add(&statement);
    }
    nesting.is_open()
}

/// Reports whether its first letters show a text to be one SELECT, INSERT, UPDATE, DELETE or WITH, as most are. This costs less
/// than looking up its facts.
#[inline]
pub(crate) fn is_ordinary(sql: &str) -> bool {
    let start = sql.as_bytes().trim_ascii_start().first_chunk::<3>();
    let start = start.map(|letters| letters.map(|letter| letter | 0x20));
    matches!(
        start.as_ref(),
        Some(b"sel" | b"ins" | b"upd" | b"del" | b"wit")
    ) && !sql.contains(';')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::facts::Facts;

    #[test]
    fn generated_scripts_leave_open_what_they_do_in_sqlite() {
        const STATEMENTS: [&str; 10] = [
            "BEGIN",
            "COMMIT",
            "ROLLBACK",
            "SAVEPOINT a",
            "/* c */ savepoint \"B\"",
            "RELEASE A",
            "RELEASE SAVEPOINT b",
            "ROLLBACK TO a",
            "ROLLBACK TO [b]",
            "SELECT 'BEGIN'",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..300 {
            let database = rusqlite::Connection::open_in_memory().unwrap();
            let mut script = String::new();
            for _ in 0..12 {
                let statement = STATEMENTS[random.usize(..STATEMENTS.len())];
                if database.execute_batch(statement).is_err() {
                    continue;
                }
                script += statement;
                let is_open = leaves_open([&*script].into_iter(), Dialect::Sqlite);
                assert_eq!(is_open, !database.is_autocommit(), "{script}");
                // The two cheaper questions miss none.
                let effect = Facts::of(&script, Dialect::Sqlite).effect;
                let may_open = matches!(effect, Effect::Begin | Effect::Savepoint);
                assert!(!is_open || may_open && !is_ordinary(&script), "{script}");
                script += "; ";
            }
        }
    }

    #[test]
    fn postgresql_has_more_ways_to_begin_and_end() {
        for (sql, is_open) in [
            ("START TRANSACTION", true),
            ("BEGIN; COMMIT AND CHAIN", true),
            ("BEGIN; PREPARE TRANSACTION 'a'", false),
            ("BEGIN; ABORT", false),
            (
                "BEGIN; CREATE FUNCTION f(begin int) RETURNS int RETURN begin; COMMIT",
                false,
            ),
            (
                "BEGIN; CREATE PROCEDURE begin() BEGIN ATOMIC SELECT begin FROM t; END; COMMIT",
                false,
            ),
            ("DO $$ BEGIN END $$", false),
        ] {
            let found = leaves_open([sql].into_iter(), Dialect::Postgres);
            assert_eq!(found, is_open, "{sql}");
        }
    }
}
