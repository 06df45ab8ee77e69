//! How a text is sent to dqlite, by its facts, and whether it may crash the server.
//!
//! Only pragmas, scripts, ATTACH and VACUUM are read again here, since their hazards are in their arguments.

use crate::dqlite::session::pragmas::{self, Treatment};
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Attached, Dialect, Effect, Facts, Keyword, Work, Writes, names};

/// The most columns whose types fit into the space that the server's buffer has left at its first size.
const SAFE_COLUMNS: u8 = 32;

/// The most statements that are sent as one text. The server calls itself for each one that commits nothing, and some
/// thousands overflow its stack.
pub(super) const SAFE_STATEMENTS: usize = 200;

/// The facts of a text, and what they mean for this server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kind {
    pub(super) facts: Facts,
    /// It returns rows.
    pub(super) rows: bool,
    /// It is known only after the run whether it returns rows.
    pub(super) pragma: bool,
    pub(super) hazard: Option<Hazard>,
    /// It reads or writes the database, as far as its text tells, and so fixes what its transaction sees.
    pub(super) takes_snapshot: bool,
    /// Its first statement is a BEGIN, its last a COMMIT, and no other one ends that transaction.
    pub(super) is_transaction: bool,
    /// It does not wait for the write lock, and is sent again if it is refused that.
    pub(super) is_trial: bool,
}

impl Kind {
    pub(super) const QUERY: Kind = Kind {
        rows: true,
        ..Kind::without_rows(Facts::QUERY)
    };
    pub(super) const BEGIN: Kind = Kind::without_rows(Facts::BEGIN);
    pub(super) const COMMIT: Kind = Kind::without_rows(Facts::COMMIT);
    pub(super) const EMPTY: Kind = Kind::without_rows(Facts::EMPTY);

    const fn without_rows(facts: Facts) -> Kind {
        Kind {
            facts,
            rows: false,
            pragma: false,
            hazard: None,
            takes_snapshot: false,
            is_transaction: false,
            is_trial: false,
        }
    }

    /// Returns the kind of a text with these facts.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if the text has a NUL. [`ErrorKind::Unsupported`] if it would crash the server.
    pub(super) fn of(text: &str, facts: Facts) -> Result<Kind> {
        let mut kind = Kind {
            rows: facts.has_rows(),
            pragma: facts.verb == Keyword::Pragma,
            ..Kind::without_rows(facts)
        };
        if facts.is_own {
            return Ok(kind);
        }
        if facts.has_nul {
            let at = text.find('\0').unwrap_or_default();
            return Err(Error::new(
                ErrorKind::Misuse,
                format!(
                    "the statement has a NUL at byte {at}, where the server would stop reading; \
                     give the value as a parameter of type blob"
                ),
            ));
        }
        if (facts.verb == Keyword::Explain || kind.pragma || facts.has_several())
            && names(text, "pragma")
        {
            pragmas::check(text)?;
        }
        if kind.pragma {
            kind.pragma = !is_delete_database(text);
            kind.rows = kind.pragma && !text.contains('=');
        }
        kind.takes_snapshot = match facts.verb {
            _ if facts.has_several() => true,
            Keyword::Select | Keyword::Values => names(text, "from"),
            Keyword::Pragma => kind.rows,
            _ => facts.effect == Effect::None && !facts.is_empty(),
        };
        kind.is_transaction =
            facts.keyword == Keyword::Begin && facts.has_several() && is_one_transaction(text);
        kind.hazard = match facts.has_several() {
            true => Hazard::of_script(text, facts.count),
            false => Hazard::of(text, &facts, kind.rows),
        };
        Ok(kind)
    }

    /// Reports whether it changes rows or the schema.
    pub(super) fn needs_lock(self) -> bool {
        self.has_counts() || self.facts.defines
    }

    /// Reports whether the server's counts are those of this text. Otherwise they are those of the previous statement.
    pub(super) fn has_counts(&self) -> bool {
        self.facts.writes == Writes::Rows || self.facts.has_several()
    }

    /// Reports whether it is one statement that writes rows, and may keep some of them if it fails.
    pub(super) fn may_fail_partly(&self) -> bool {
        self.facts.writes == Writes::Rows || self.facts.drops_table && !self.facts.has_several()
    }

    /// Reports whether it is worth preparing, because it is likely to be run again.
    pub(super) fn is_preparable(&self) -> bool {
        self.facts.count == 1
            && !matches!(
                self.facts.verb,
                Keyword::Ddl | Keyword::Pragma | Keyword::Explain | Keyword::Other
            )
    }
}

/// Reports whether a statement may be a definition with `IF [NOT] EXISTS`, which may need no lock.
pub(super) fn is_conditional(text: &str, facts: &Facts) -> bool {
    facts.defines && names(text, "exists")
}

/// Reports whether the first statement that may end a transaction is a COMMIT, and the last one of the text.
fn is_one_transaction(text: &str) -> bool {
    let mut all = sql::statements(text, Dialect::Sqlite).map(|one| Facts::of(one, Dialect::Sqlite));
    let end = all.find(|facts| facts.may_end_transaction(false));
    end.is_some_and(|facts| facts.work == Work::Commit) && all.next().is_none()
}

/// Reports whether a PRAGMA is the one that empties the database (dqlite 1.18.3 and later). It takes no argument. It
/// returns a column without a name, which crashes the server if the PRAGMA is sent as a query.
fn is_delete_database(text: &str) -> bool {
    !text.contains(['(', '=']) && names(text, "delete_database")
}

/// The way in which a text may crash the server (1.11.1 and 1.18.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hazard {
    /// Its rows may have more than [`SAFE_COLUMNS`] columns. The server clears the types of a row before it makes room
    /// for them (`tuple_encoder__init` in `src/tuple.c`).
    WideRows,
    /// `PRAGMA optimize`, which writes although the server takes it for a read.
    Optimize,
    /// `PRAGMA incremental_vacuum`, which returns rows in the middle of its write.
    IncrementalVacuum,
    /// A query that writes, by the function `optimize` of full-text search or by the table `pragma_optimize`.
    WritingQuery,
    /// ATTACH of anything but a new database. It opens no file, and a write may go to a database that the server has not set
    /// up.
    Attach,
    /// `PRAGMA auto_vacuum` with a value, which comes too late for a database that the server has set up.
    AutoVacuum,
    /// VACUUM INTO, which writes no file.
    VacuumInto,
    /// One of several statements has a hazard, or is a pragma that the driver answers, or all are settings.
    InScript,
    /// It has more than [`SAFE_STATEMENTS`] statements.
    LongScript,
}

impl Hazard {
    /// Returns the hazard of a text with one statement. `rows` says whether it returns rows.
    pub(super) fn of(text: &str, facts: &Facts, rows: bool) -> Option<Hazard> {
        let pragma = (facts.verb == Keyword::Pragma)
            .then(|| sql::pragma(text))
            .flatten();
        let may_optimize = matches!(facts.verb, Keyword::Select | Keyword::Values)
            && facts.writes != Writes::Nothing;
        match pragma.as_ref().map(|pragma| pragma.name.as_str()) {
            Some("optimize") if !only_lists(text) => Some(Hazard::Optimize),
            Some("incremental_vacuum") => Some(Hazard::IncrementalVacuum),
            Some("auto_vacuum") if pragma.as_ref().is_some_and(pragmas::sets_main) => {
                Some(Hazard::AutoVacuum)
            }
            Some(_) => None,
            None if may_optimize && sql::calls_optimize(text) => Some(Hazard::WritingQuery),
            None if rows => (facts.most_columns > SAFE_COLUMNS).then_some(Hazard::WideRows),
            None if facts.verb != Keyword::Other => None,
            None if sql::vacuums_into(text) => Some(Hazard::VacuumInto),
            None => (sql::attached(text).is_some_and(|one| one != Attached::Temporary))
                .then_some(Hazard::Attach),
        }
    }

    /// Returns the hazard of a text with several statements.
    pub(super) fn of_script(text: &str, count: u32) -> Option<Hazard> {
        let statements = || sql::statements(text, Dialect::Sqlite);
        if count as usize > SAFE_STATEMENTS {
            return Some(Hazard::LongScript);
        }
        let needs_care = |one| {
            Hazard::of(one, &Facts::of(one, Dialect::Sqlite), false).is_some()
                || pragmas::treatment(one) != Treatment::Send
        };
        let words = ["pragma", "optimize", "attach", "vacuum"];
        // In one text, all but the first would wait for the write lock, which they do not need (1.18.2 and later).
        let is_setting = |one| sql::pragma(one).is_some() || sql::attached(one).is_some();
        (words.iter().any(|word| names(text, word))
            && (statements().any(needs_care) || statements().all(is_setting)))
        .then_some(Hazard::InScript)
    }
}

/// Reports whether `PRAGMA optimize` has an odd argument, with which it only lists what it would do.
fn only_lists(text: &str) -> bool {
    let statement = sql::statements(text, Dialect::Sqlite)
        .next()
        .unwrap_or_default();
    let argument = statement.split_once(['(', '=']).unwrap_or_default().1;
    let argument = argument.trim_matches([' ', ')', '-', '+']);
    let mask = match argument.get(..2) {
        Some("0x" | "0X") => u32::from_str_radix(argument.get(2..).unwrap_or_default(), 16),
        _ => argument.parse(),
    };
    mask.is_ok_and(|mask| mask % 2 == 1)
}
