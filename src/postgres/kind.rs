//! How a text is sent, by its facts, and what an error can leave of it.

use crate::error::{Error, ErrorKind, Result};
use crate::net::traffic::Weight;
use crate::postgres::outcome::{Atomicity, Evidence};
use crate::postgres::picodata::hazards::UuidGuard;
use crate::postgres::picodata::outcome::Reach;
use crate::postgres::picodata::own_writes::{GlobalWrite, Tables};
use crate::sql::{self, Dialect, Effect, Facts, Keyword, Writes};

/// The facts of a text, and what they mean for its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) facts: Facts,
    /// What an error can leave of it.
    pub(crate) atomicity: Atomicity,
    /// It is worth preparing, since it is likely to be run again.
    pub(crate) preparable: bool,
    /// Which of its values are checked for UUIDs that damage Picodata.
    pub(crate) uuids: Option<UuidGuard>,
    /// Whether it writes to a global table of Picodata, as far as that is known yet.
    pub(crate) global_write: GlobalWrite,
    /// Whether it is a block of Picodata with an INSERT, whose tier is checked.
    pub(crate) inserts_in_block: bool,
    pub(crate) weight: Weight,
}

impl Kind {
    /// Returns the kind of a text with these facts on PostgreSQL.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if the text contains a NUL.
    pub(crate) fn of(text: &str, facts: Facts) -> Result<Kind> {
        if facts.has_nul {
            let at = text.find('\0').unwrap_or_default();
            return Err(Error::new(
                ErrorKind::Misuse,
                format!("the statement has a NUL at byte {at}; give the value as a parameter"),
            ));
        }
        let is_query = matches!(facts.verb, Keyword::Select | Keyword::Values);
        Ok(Kind {
            facts,
            atomicity: Atomicity::Postgres(facts.commits),
            preparable: facts.count == 1 && (facts.verb.is_dml() || is_query),
            uuids: None,
            global_write: GlobalWrite::No,
            inserts_in_block: false,
            weight: Weight::Light,
        })
    }

    /// Adds what Picodata has told of the tables of the text `sql`.
    pub(crate) fn learn(&mut self, sql: &str, tables: &Tables) {
        self.global_write = match tables {
            _ if self.facts.writes != Writes::Rows => return,
            Tables::Global => GlobalWrite::Yes,
            Tables::OfTier(_) if sql::may_name_several_tables(sql) => GlobalWrite::Perhaps,
            Tables::OfTier(_) | Tables::Untold => GlobalWrite::No,
        };
    }

    /// Reports whether it is a query on PostgreSQL whose caller cannot rely on the work for rows that it does not read.
    pub(crate) fn may_end_early(&self) -> bool {
        self.facts.writes <= Writes::Unseen
            && self.facts.is_select()
            && matches!(self.atomicity, Atomicity::Postgres(_))
    }

    /// Reports whether it is such a query, and may have many rows. The server runs a query with a row limit without parallel
    /// workers, so one that has few rows anyway gets none.
    pub(crate) fn may_stop_at_first_row(&self) -> bool {
        self.may_end_early() && !self.facts.has_few_rows
    }

    /// Reports whether it may return rows, judging by its text.
    pub(crate) fn may_have_rows(&self) -> bool {
        self.facts.has_rows() || self.facts.keyword == Keyword::With
    }

    /// Reports whether it may run statements that its text does not show, other than those of a trigger or a view.
    pub(crate) fn is_opaque(&self) -> bool {
        let facts = &self.facts;
        matches!(facts.writes, Writes::Perhaps | Writes::Other)
            && !facts.is_own
            && (facts.effect == Effect::None || facts.has_several())
    }

    /// Reports whether the text `sql` is a DO block of PostgreSQL that may change an existing table.
    pub(crate) fn may_alter(&self, sql: &str) -> bool {
        self.facts.keyword == Keyword::Do
            && !self.preparable
            && (sql::names(sql, "alter") || sql::names(sql, "drop"))
    }

    /// Reports whether it begins with ROLLBACK or ABORT.
    pub(crate) fn rolls_back(&self) -> bool {
        self.facts.keyword == Keyword::Rollback
    }

    /// Returns the evidence of a request that runs the text, before its response.
    pub(crate) fn evidence(&self) -> Evidence {
        Evidence {
            works_in_steps: self.facts.works_in_steps,
            ..Evidence::of(self.atomicity, self.facts.count)
        }
    }

    /// Reports whether it is proven that the text wrote nothing, after it has run and `changed` so many rows. On
    /// PostgreSQL it never is: a view, a policy or a trigger may have written. Picodata has none of these.
    pub(crate) fn has_written_nothing(&self, changed: Option<u64>) -> bool {
        match self.atomicity {
            Atomicity::Picodata(Reach::Nowhere) => true,
            Atomicity::Picodata(_) => self.facts.writes == Writes::Rows && changed == Some(0),
            Atomicity::Postgres(_) | Atomicity::NoStatement => false,
        }
    }

    /// Returns an error if the text has several statements.
    pub(crate) fn one(self, text: &str, dialect: Dialect) -> Result<Kind> {
        if !self.facts.has_several() {
            return Ok(self);
        }
        let end = sql::shape(text, dialect).first_end;
        Err(Error::new(
            ErrorKind::Misuse,
            format!(
                "one statement is expected, but another one begins after byte {end}; \
                 run several in a batch"
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_and_changes_of_rows_are_prepared() {
        let kind = |text| Kind::of(text, Facts::of(text, Dialect::Postgres));
        for (text, is_prepared, may_end_early) in [
            ("SELECT 1", true, true),
            ("SELECT f()", true, false),
            ("INSERT INTO t VALUES (1)", true, false),
            (
                "WITH x AS (DELETE FROM t RETURNING a) SELECT a FROM x",
                true,
                false,
            ),
            ("CREATE TABLE t (a int)", false, false),
            ("SHOW server_version", false, false),
            ("DO $$ BEGIN UPDATE t SET a = 1; END $$", false, false),
            ("SELECT 1; SELECT 2", false, false),
            (" ; -- nothing\n;", false, false),
        ] {
            let kind = kind(text).unwrap();
            assert_eq!(
                (kind.preparable, kind.may_end_early()),
                (is_prepared, may_end_early),
                "{text}"
            );
        }
        for (text, rolls_back) in [
            ("rollback to a; COMMIT", true),
            ("ABORT", true),
            ("COMMIT; ROLLBACK", false),
        ] {
            assert_eq!(kind(text).unwrap().rolls_back(), rolls_back, "{text}");
        }
        assert_eq!(kind("SELECT 'a\0b'").unwrap_err().kind(), ErrorKind::Misuse);
    }
}
