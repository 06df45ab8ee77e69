//! The pragmas that choose how SQLite stores and locks. dqlite has chosen already, and its versions refuse them, fail or
//! crash. So the driver answers those that ask for what holds anyway, and refuses those that would do harm.

use std::time::Duration;

use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Dialect, Pragma};

/// What the driver does with a pragma.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    Send,
    /// Runs this text instead: a SELECT, or a PRAGMA that sets a value. An empty one is not sent.
    Replace(&'static str),
    /// Reads or sets the time for which the driver retries a statement that meets a lock.
    BusyTimeout(Option<Duration>),
    /// The driver's own switch for the replacement of go-dqlite. With it, DROP TABLE runs ON DELETE actions, on which migrations of
    /// LXD rely, and the next user of the session sees its counters.
    AsDqlite(bool),
    Refuse(&'static str),
}

const LAYOUT: &str = "a pragma that sets a journal mode other than WAL, or a page size other than 4096, may crash a \
                      dqlite node: leave it out";
const COUNT_CHANGES: &str =
    "PRAGMA count_changes makes each write return a row, which dqlite cannot run: leave it out";
const EXPLAINED: &str =
    "this pragma would take effect despite EXPLAIN, and may crash a dqlite node: leave EXPLAIN out";

impl Treatment {
    pub(super) fn of(pragma: &Pragma) -> Treatment {
        use Treatment::{AsDqlite, BusyTimeout, Refuse, Replace, Send};
        let is_off = |value| matches!(value, "0" | "off" | "no" | "false");
        let is_main = pragma.schema.as_deref().is_none_or(|name| name == "main");
        let treatment = match (pragma.name.as_str(), pragma.argument.as_deref()) {
            ("journal_mode", None | Some("wal")) if is_main => {
                Replace("SELECT 'wal' AS journal_mode")
            }
            ("journal_mode", None | Some("wal")) => Send,
            ("page_size", Some("4096")) if is_main => Replace(""),
            ("journal_mode" | "page_size", Some(_)) => Refuse(LAYOUT),
            // Raft syncs each commit, which satisfies every level. With FULL, SQLite would pad its log, and the node abort.
            ("synchronous", None) if is_main => Replace("SELECT 2 AS synchronous"),
            ("synchronous", Some(_)) if is_main => Replace(""),
            ("locking_mode", Some("normal")) => Replace("SELECT 'normal' AS locking_mode"),
            ("read_uncommitted", Some(value)) if is_off(value) => Replace(""),
            // The node writes a checkpoint after as many pages.
            ("wal_autocheckpoint", Some("1000")) => Replace("SELECT 1000 AS wal_autocheckpoint"),
            // Raft has made each commit durable, and the node writes checkpoints by itself.
            ("wal_checkpoint", _) => Replace("SELECT 0 AS busy, 0 AS log, 0 AS checkpointed"),
            // Both only say where SQLite may keep pages, and the node needs its `settings`.
            ("temp_store", Some(value)) if !matches!(value, "2" | "memory") => {
                Replace("PRAGMA temp_store = MEMORY")
            }
            ("cache_spill", Some(value)) if !is_off(value) => Replace("PRAGMA cache_spill = OFF"),
            ("count_changes", Some(value)) if !is_off(value) => Refuse(COUNT_CHANGES),
            ("busy_timeout", value) => BusyTimeout(value.map(milliseconds)),
            ("quorate_as_dqlite", Some(value)) => AsDqlite(sql::is_on(value)),
            _ => Send,
        };
        match treatment {
            Replace(_) if pragma.is_explained => Refuse(EXPLAINED),
            BusyTimeout(_) | AsDqlite(_) if pragma.is_explained => Send,
            _ => treatment,
        }
    }
}

/// Reports whether a pragma gives the main database a value.
pub(super) fn sets_main(pragma: &Pragma) -> bool {
    pragma.argument.is_some() && pragma.schema.as_deref().is_none_or(|name| name == "main")
}

/// Reads a time as SQLite does: its leading digits, and 0 if there are none or too many.
fn milliseconds(value: &str) -> Duration {
    let digits = value.split(|c: char| !c.is_ascii_digit()).next();
    let number = match value.strip_prefix("0x") {
        Some(hexadecimal) => i32::from_str_radix(hexadecimal, 16),
        None => digits.unwrap_or_default().parse(),
    };
    Duration::from_millis(number.unwrap_or(0).unsigned_abs().into())
}

/// Fails if one of the statements of a text is a pragma that is refused.
pub(super) fn check(text: &str) -> Result<()> {
    let mut pragmas = sql::statements(text, Dialect::Sqlite).filter_map(sql::pragma);
    pragmas.try_for_each(|pragma| match Treatment::of(&pragma) {
        Treatment::Refuse(reason) => Err(Error::new(ErrorKind::Unsupported, reason)),
        _ => Ok(()),
    })
}

/// Returns the treatment of a text that is one pragma.
#[inline]
pub(super) fn treatment(sql: &str) -> Treatment {
    let pragma = sql::pragma(sql).filter(|pragma| pragma.is_whole_text);
    pragma.map_or(Treatment::Send, |pragma| Treatment::of(&pragma))
}
