//! What the driver knows of a text before it sends it: what it does, and whether it may crash the server.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::dqlite::session::pragmas::{self, Treatment};
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Attached, Dialect, Effect, Keyword, Statements};

/// The most columns whose types fit into the space that the server's buffer has left at its first size.
const SAFE_COLUMNS: usize = 32;

/// The most statements that are sent as one text. The server calls itself for each one that commits nothing, and some
/// thousands overflow its stack.
pub(super) const SAFE_STATEMENTS: usize = 200;

/// The properties of a text that the driver has to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kind {
    /// The text has no statement, so nothing is sent.
    pub(super) is_empty: bool,
    /// The text has several statements, which the server runs one after the other.
    pub(super) several: bool,
    /// It returns rows.
    pub(super) rows: bool,
    /// It is known only after the run whether it returns rows.
    pub(super) pragma: bool,
    /// It inserts, updates or deletes rows. For anything else, the server returns the counts of the previous
    /// statement.
    pub(super) counts: bool,
    /// It may change the database and also returns rows.
    pub(super) writes_and_returns_rows: bool,
    /// It is not proven to change nothing.
    pub(super) may_write: bool,
    /// It is one statement that writes rows, and may keep some of them if it fails.
    pub(super) may_fail_partly: bool,
    pub(super) hazard: Option<Hazard>,
    /// It is worth preparing, because it is likely to be run again.
    pub(super) preparable: bool,
    /// It may change the columns of a table.
    pub(super) changes_schema: bool,
    /// It may change which columns an existing table or view has.
    pub(super) changes_columns: bool,
    /// It begins a transaction that takes the write lock at once.
    pub(super) locks: bool,
    /// Its effect on the transaction if it succeeds.
    pub(super) effect: Effect,
    /// The hash of the savepoint's name, if it is a single statement about a savepoint; otherwise 0.
    pub(super) savepoint: u64,
    /// The offset in bytes at which the last statement ends, before its `;`. 1.11 treats the rest, even a comment, as one more
    /// statement, and returns the counts of that one, which are 0.
    pub(super) end: usize,
    /// It may leave state behind in the session.
    pub(super) marks: bool,
}

impl Kind {
    /// The kinds of the driver's own statements, which are never scanned. Their `end` is not set.
    pub(super) const QUERY: Kind = Kind {
        is_empty: false,
        several: false,
        rows: true,
        pragma: false,
        counts: false,
        writes_and_returns_rows: false,
        may_write: false,
        may_fail_partly: false,
        hazard: None,
        preparable: true,
        changes_schema: false,
        changes_columns: false,
        locks: false,
        effect: Effect::None,
        savepoint: 0,
        end: 0,
        marks: false,
    };
    pub(super) const BEGIN: Kind = Kind {
        rows: false,
        may_write: true,
        effect: Effect::Begin,
        ..Kind::QUERY
    };
    pub(super) const COMMIT: Kind = Kind {
        effect: Effect::End,
        ..Kind::BEGIN
    };

    /// Returns the properties of a text.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if the text has a NUL. [`ErrorKind::Unsupported`] if it would crash the server.
    pub(super) fn of(text: &str) -> Result<Kind> {
        if let Some(at) = text.find('\0') {
            return Err(Error::new(
                ErrorKind::Misuse,
                format!(
                    "the statement has a NUL at byte {at}, where the server would stop reading; \
                     give the value as a parameter of type blob"
                ),
            ));
        }
        let shape = sql::shape(text, Dialect::Sqlite);
        let verb = shape.verb;
        if matches!(verb, Keyword::Pragma | Keyword::Explain)
            || shape.statements == Statements::Many
        {
            pragmas::check(text)?;
        }
        let deletes = verb == Keyword::Pragma && is_delete_database(text);
        let sets_pragma = verb == Keyword::Pragma && text.contains('=');
        let rows = shape.is_query() && !sets_pragma && !deletes;
        let statements = shape.statements;
        let effect = sql::transaction_effect(text, Dialect::Sqlite);
        let changes_schema = verb == Keyword::Ddl
            || statements == Statements::Many && sql::defines(text, Dialect::Sqlite);
        Ok(Kind {
            is_empty: statements == Statements::Empty,
            several: statements == Statements::Many,
            rows,
            pragma: verb == Keyword::Pragma && !deletes,
            counts: verb.is_dml() || statements == Statements::Many,
            writes_and_returns_rows: rows && verb.is_dml(),
            may_write: match verb {
                _ if statements != Statements::One => statements == Statements::Many,
                Keyword::Select | Keyword::Values => {
                    names(text, b"optimize") && sql::may_optimize(text)
                }
                Keyword::Explain => false,
                _ => true,
            },
            may_fail_partly: statements == Statements::One
                && (verb.is_dml() || verb == Keyword::Ddl && sql::drops_table(text)),
            hazard: match statements {
                Statements::Many => Hazard::of_script(text),
                _ => Hazard::of(text, rows),
            },
            preparable: statements == Statements::One
                && !matches!(
                    verb,
                    Keyword::Ddl | Keyword::Pragma | Keyword::Explain | Keyword::Other
                ),
            changes_schema,
            // The sessions that have prepared a write must learn of a new virtual table too (`savepoint`).
            changes_columns: changes_schema
                && (sql::redefines(text, Dialect::Sqlite) || names(text, b"virtual")),
            locks: verb == Keyword::Begin
                && (names(text, b"immediate") || names(text, b"exclusive")),
            effect,
            savepoint: match effect {
                Effect::Savepoint | Effect::Release | Effect::RollbackTo
                    if statements == Statements::One =>
                {
                    hash(sql::savepoint_name(text))
                }
                _ => 0,
            },
            end: match statements {
                Statements::Many => sql::statements_end(text, Dialect::Sqlite),
                _ => shape.first_last_token_end,
            },
            marks: sql::changes_session(text, Dialect::Sqlite),
        })
    }
}

fn hash(name: Option<String>) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

/// Reports whether a PRAGMA is the one that empties the database (dqlite 1.18.3 and later). It takes no argument. It
/// returns a column without a name, which crashes the server if the PRAGMA is sent as a query.
fn is_delete_database(text: &str) -> bool {
    !text.contains(['(', '=']) && names(text, b"delete_database")
}

/// Reports whether a word occurs anywhere in a text, ignoring case.
pub(super) fn names(text: &str, word: &[u8]) -> bool {
    let mut parts = text.as_bytes().windows(word.len());
    parts.any(|part| part.eq_ignore_ascii_case(word))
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
    /// `PRAGMA wal_checkpoint`, which 1.18.2 and later refuse themselves.
    Checkpoint,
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
    pub(super) fn of(text: &str, rows: bool) -> Option<Hazard> {
        let pragma = sql::pragma(text).filter(|pragma| !pragma.is_explained);
        match pragma.as_ref().map(|pragma| pragma.name.as_str()) {
            Some("optimize") if !only_lists(text) => Some(Hazard::Optimize),
            Some("incremental_vacuum") => Some(Hazard::IncrementalVacuum),
            Some("wal_checkpoint") => Some(Hazard::Checkpoint),
            Some("auto_vacuum") if pragma.as_ref().is_some_and(pragmas::sets_main) => {
                Some(Hazard::AutoVacuum)
            }
            Some(_) => None,
            None if is_writing_query(text) => Some(Hazard::WritingQuery),
            None if rows => {
                sql::may_have_more_columns(text, SAFE_COLUMNS).then_some(Hazard::WideRows)
            }
            None if sql::vacuums_into(text) => Some(Hazard::VacuumInto),
            None => (sql::attached(text).is_some_and(|one| one != Attached::Temporary))
                .then_some(Hazard::Attach),
        }
    }

    /// Returns the hazard of a text with several statements.
    pub(super) fn of_script(text: &str) -> Option<Hazard> {
        let statements = || sql::statements(text, Dialect::Sqlite);
        if statements().nth(SAFE_STATEMENTS).is_some() {
            return Some(Hazard::LongScript);
        }
        let needs_care =
            |one| Hazard::of(one, false).is_some() || pragmas::treatment(one) != Treatment::Send;
        let words = [&b"pragma"[..], b"optimize", b"attach", b"vacuum"];
        // In one text, all but the first would wait for the write lock, which they do not need (1.18.2 and later).
        let is_setting = |one| sql::pragma(one).is_some() || sql::attached(one).is_some();
        (words.iter().any(|word| names(text, word))
            && (statements().any(needs_care) || statements().all(is_setting)))
        .then_some(Hazard::InScript)
    }
}

fn is_writing_query(text: &str) -> bool {
    names(text, b"optimize")
        && matches!(
            sql::shape(text, Dialect::Sqlite).verb,
            Keyword::Select | Keyword::Values
        )
        && sql::calls_optimize(text)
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
