//! The proofs that a statement was not applied. An error without one of them has the outcome `Unknown`.
//!
//! | what the driver saw | outcome | source |
//! | --- | --- | --- |
//! | the last byte of the request has not left the process | `NotSent` | the stream counts bytes (`Channel::outcome`) |
//! | a request before the statement failed: PREPARE, the settings, a query of the driver | `NotSent`, or `Rejected` if the server refused it | the statement is sent only afterwards (`as_not_sent`) |
//! | "not leader", code 12, a request that cannot be parsed, an empty statement | `Rejected` | sent before the statement runs, or before its entry is appended to the log (`gateway.c`) |
//! | code 7 with another text than SQLite's | `Rejected` | raft has refused to append the entry, and the write is undone (`leader.c` of 1.11.1) |
//! | "nonempty statement tail" for one statement | `Rejected` | sent before its first step ([`correct_tail_error`]) |
//! | a code in [`UNDONE`] | `Rejected` | SQLite has not run the statement, or has undone it (`sqlite3VdbeHalt` in `vdbeaux.c`) |
//! | in the native protocol, any of the errors below, or a statement that was stopped, without `HAS_KEPT_CHANGES` | `Rejected` | the node has seen what SQLite did (`engine/src/requests/native.c`) |
//! | a constraint, if the statement's program has no FAIL for that code | `Rejected` | only FAIL keeps earlier changes (`program`) |
//! | an error of an expression, or a value of the wrong type or size, outside of a transaction | `Rejected` | SQLite rolls back the statement's own transaction |
//! | the same in a transaction, if the program has a statement journal, cannot fail once it has written, or cannot be compiled | `Rejected` | `program` |
//! | the driver's savepoint around the statement was not released | `Rejected` | a rollback or the end of the connection undoes it (`session/others/savepoint`) |
//! | in the native protocol, a lock, "not leader" or a stop in a text that is one transaction | `Rejected` | its last statement has not committed, and the driver rolls back (`session/script`) |
//!
//! No other proof holds for a text of several statements, or after rows of a write have arrived. "Leadership lost", other
//! input/output errors, an abort and an interrupt may be sent after the entry was appended to the leader's log, and
//! another leader may still commit it. The files of dqlite are those of 1.11.1 and 1.18.6.
//!
//! The loss of the leadership closes the database of every connection. A statement that is running then fails with
//! code 9 since 1.18.3, and with "leadership lost" in 1.11. The connection's next statements, including those already
//! pipelined, fail with "not leader" or code 12.

use crate::dqlite::wire::extensions::{BUSY_AMID_TEXT, STATEMENT_STOPPED, TRANSACTION_ENDED};
use crate::dqlite::wire::{
    ERROR_LEADERSHIP_LOST, ERROR_LEADERSHIP_LOST_OLD, ERROR_NOT_FOUND, ERROR_NOT_LEADER,
    ERROR_NOT_LEADER_OLD, ERROR_PARSE, ERROR_PROTOCOL,
};
use crate::error::{Error, ErrorKind, Outcome};
use crate::net::call::cancelled;

// SQLite's result codes (sqlite3.h, "Result Codes").
pub(super) const SQLITE_ERROR: i32 = 1;
const SQLITE_ABORT: i32 = 4;
const SQLITE_BUSY: i32 = 5;
const SQLITE_LOCKED: i32 = 6;
const SQLITE_NOMEM: i32 = 7;
const SQLITE_READONLY: i32 = 8;
const SQLITE_INTERRUPT: i32 = 9;
const SQLITE_IOERR: u64 = 10;
const SQLITE_FULL: i32 = 13;
const SQLITE_SCHEMA: i32 = 17;
const SQLITE_TOOBIG: i32 = 18;
const SQLITE_CONSTRAINT: i32 = 19;
const SQLITE_MISMATCH: i32 = 20;
pub(super) const SQLITE_AUTH: i32 = 23;
const SQLITE_RANGE: i32 = 25;
pub(super) const SQLITE_ROW: i32 = 100;
const SQLITE_CONSTRAINT_FOREIGNKEY: i32 = SQLITE_CONSTRAINT | 3 << 8;
const SQLITE_CONSTRAINT_DATATYPE: i32 = SQLITE_CONSTRAINT | 12 << 8;
/// The greatest extended code of a primary code in [`UNDONE`].
const LAST_CODE: i32 = SQLITE_CONSTRAINT_DATATYPE;

/// The primary codes of a statement that SQLite has undone. For some of them, that depends on the statement: see
/// [`Doubt`].
const UNDONE: [i32; 12] = [
    SQLITE_ERROR,
    SQLITE_BUSY,
    SQLITE_LOCKED,
    SQLITE_NOMEM,
    SQLITE_READONLY,
    SQLITE_FULL,
    SQLITE_SCHEMA,
    SQLITE_TOOBIG,
    SQLITE_CONSTRAINT,
    SQLITE_MISMATCH,
    SQLITE_AUTH,
    SQLITE_RANGE,
];

/// raft's code for "not leader". 1.11 forwards it unchanged while the leadership is being transferred, with the text
/// of SQLite's last message on the connection. In SQLite, the same code means [`NO_MEMORY`].
const RAFT_NOT_LEADER: u64 = 7;
const NO_MEMORY: &str = "out of memory";
/// The error of 1.18 for a statement that was about to run on a connection whose database is being closed, which the
/// loss of the leadership does. It affects the later ones of several statements in one text.
const CLOSING: (u64, &str) = (SQLITE_IOERR, "leader exec failed");
/// How the engine's text begins for a commit that it had no memory or disk for. Its connection is closed, and another node may lead.
const NOT_LOGGED: &str = "the node could not add a commit to its log";
/// How dqlite's texts for code 12 begin. The engine has a client connect again by that code for other causes too.
const CLOSED: [&str; 2] = ["no database", "no statement"];
/// The server's text for a statement without content, which it sends with code 0.
const EMPTY_STATEMENT: &str = "empty statement";
/// The server's text for a statement that has run as far as its first row, where none was expected.
const ROWS_YIELDED: &str = "rows yielded when none expected for EXEC request";
/// The server's text for several statements where one is expected, and for other errors; see [`correct_tail_error`].
const NONEMPTY_TAIL: &str = "nonempty statement tail";

/// Returns the error of a request that the server answered with a failure. If it has a [`Doubt`], the session has to
/// settle that.
pub(super) fn statement_error(code: u64, mut message: &str) -> Error {
    let (kind, outcome) = match code {
        // Only a call that was cancelled waits for this answer.
        STATEMENT_STOPPED => return cancelled().with_outcome(Outcome::Rejected),
        TRANSACTION_ENDED => {
            let error = Error::new(ErrorKind::Database, message).with_code(SQLITE_ABORT);
            return error.with_outcome(Outcome::Rejected);
        }
        // Like every error, it tells of the statement that has failed, and not of those before it.
        BUSY_AMID_TEXT => return statement_error(SQLITE_BUSY as u64, message),
        ERROR_NOT_LEADER | ERROR_NOT_LEADER_OLD => (ErrorKind::NotLeader, Outcome::Rejected),
        ERROR_LEADERSHIP_LOST | ERROR_LEADERSHIP_LOST_OLD => {
            (ErrorKind::NotLeader, Outcome::Unknown)
        }
        // The loss of the leadership has closed this connection's database or statement.
        ERROR_NOT_FOUND => (ErrorKind::NotLeader, Outcome::Rejected),
        ERROR_PROTOCOL | ERROR_PARSE => (ErrorKind::Protocol, Outcome::Rejected),
        RAFT_NOT_LEADER if message != NO_MEMORY => {
            message = "the node is transferring the leadership";
            (ErrorKind::NotLeader, Outcome::Rejected)
        }
        code if (code, message) == CLOSING => (ErrorKind::NotLeader, Outcome::Unknown),
        SQLITE_IOERR if message.starts_with(NOT_LOGGED) => (ErrorKind::NotLeader, Outcome::Unknown),
        0 if message == EMPTY_STATEMENT => (ErrorKind::Misuse, Outcome::Rejected),
        _ if message == ROWS_YIELDED => (ErrorKind::Database, Outcome::Unknown),
        code => match i32::try_from(code) {
            Ok(code @ ..=LAST_CODE) => of_sqlite(code & 0xff),
            _ => (ErrorKind::Database, Outcome::Unknown),
        },
    };
    let error = Error::new(kind, message).with_outcome(outcome);
    let error = match i32::try_from(code) {
        Ok(code) => error.with_code(code),
        Err(_) => error,
    };
    if (code, message) == CLOSING {
        error.and("the node no longer leads, or lacks memory or disk space, as its log tells")
    } else if message.starts_with(NOT_LOGGED)
        || code == ERROR_NOT_FOUND && !CLOSED.iter().any(|text| message.starts_with(text))
    {
        error.with_own_cause()
    } else {
        error
    }
}

/// Returns the kind and the outcome of one of SQLite's primary codes.
fn of_sqlite(code: i32) -> (ErrorKind, Outcome) {
    // SQLITE_LOCKED is a conflict within the connection itself, which waiting does not end.
    let kind = match code {
        SQLITE_BUSY => ErrorKind::Busy,
        SQLITE_CONSTRAINT => ErrorKind::Constraint,
        SQLITE_INTERRUPT => ErrorKind::NotLeader,
        _ => ErrorKind::Database,
    };
    match UNDONE.contains(&code) {
        true => (kind, Outcome::Rejected),
        false => (kind, Outcome::Unknown),
    }
}

/// Corrects the error of a query that was sent as a text and failed before it began.
///
/// Since 1.18.3, the server returns "nonempty statement tail" for any such query that fails between its preparation
/// and its first step, where it waits for the lock or for the log (dqlite, `handle_query_sql_done_cb` in
/// `src/gateway.c`). No text that is sent this way has another statement after the first one.
pub(super) fn correct_tail_error(error: Error, writes: bool) -> Error {
    let mistaken = error.kind() == ErrorKind::Database
        && error.code() == Some(SQLITE_ERROR)
        && error.message() == NONEMPTY_TAIL;
    if !mistaken {
        return error;
    }
    // If the connection has lost its leader, the next statement reports it.
    let (kind, reason) = if writes {
        (ErrorKind::Busy, "another connection holds the lock")
    } else {
        (ErrorKind::NotLeader, "the leadership was lost")
    };
    Error::new(
        kind,
        format!(
            "{reason} before the statement began, which the server reports as \"{NONEMPTY_TAIL}\""
        ),
    )
    .with_outcome(Outcome::Rejected)
    .with_code(SQLITE_ERROR)
}

/// The way in which a write that has failed may have kept the changes that it made before the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The conflict with this extended code may have been resolved by FAIL (<https://sqlite.org/lang_conflict.html>).
    Fail(i32),
    /// In a transaction, SQLite undoes a statement by its journal. It keeps none for a statement that it does not expect
    /// to fail (`sqlite3MayAbort` in `build.c`), and does not expect a value of the wrong type or size, or an error of a
    /// table-valued function, an aggregate, a window or a LIMIT.
    NoJournal,
}

impl Doubt {
    /// Returns the doubt about the error of a write, if there is one.
    pub(super) fn of(error: &Error, in_transaction: bool) -> Option<Doubt> {
        match error.code()? {
            // A foreign key always aborts (`sqlite3VdbeCheckFk` in `vdbeaux.c`).
            SQLITE_CONSTRAINT_FOREIGNKEY => None,
            SQLITE_CONSTRAINT_DATATYPE | SQLITE_MISMATCH | SQLITE_TOOBIG => {
                in_transaction.then_some(Doubt::NoJournal)
            }
            // The other kinds are those of `correct_tail_error`.
            SQLITE_ERROR if error.kind() == ErrorKind::Database => {
                in_transaction.then_some(Doubt::NoJournal)
            }
            code => (code & 0xff == SQLITE_CONSTRAINT).then_some(Doubt::Fail(code)),
        }
    }

    /// Returns the error of a write about which this doubt remains.
    pub(super) fn unsettled(self, error: Error) -> Error {
        let error = error.with_outcome(Outcome::Unknown);
        match self {
            Doubt::Fail(_) => error.and(
                "the changes that the statement made before the error may be kept, as OR FAIL, ON CONFLICT FAIL and \
                 RAISE(FAIL) do; ABORT undoes them",
            ),
            Doubt::NoJournal => error.torn().and(
                "in a transaction, SQLite may keep what the statement wrote before such an error, to tables or to indexes \
                 alone; roll back, to undo it",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_has_its_kind_and_outcome() {
        use {ErrorKind::*, Outcome::*};
        for (code, message, kind, outcome) in [
            (10 | 40 << 8, "not leader", NotLeader, Rejected),
            (10 | 32 << 8, "not leader", NotLeader, Rejected),
            (10 | 41 << 8, "disk I/O error", NotLeader, Unknown),
            (10 | 33 << 8, "disk I/O error", NotLeader, Unknown),
            (12, "no statement with the given id", NotLeader, Rejected),
            (5, "database is locked", Busy, Rejected),
            (5 | 2 << 8, "database is locked", Busy, Rejected),
            (1555, "UNIQUE constraint failed: t.id", Constraint, Rejected),
            (2067, "UNIQUE constraint failed: t.n", Constraint, Rejected),
            (10, "leader exec failed", NotLeader, Unknown),
            (10 | 3 << 8, "disk I/O error", Database, Unknown),
            (4, "abort", Database, Unknown),
            (9, "interrupted", NotLeader, Unknown),
            (100, "another row available", Database, Unknown),
            (7, "out of memory", Database, Rejected),
            (1, "near \"x\": syntax error", Database, Rejected),
            (1005, "not an error", Protocol, Rejected),
            (0, "empty statement", Misuse, Rejected),
            (0, "not an error", Database, Unknown),
            (1, ROWS_YIELDED, Database, Unknown),
            (6, "database table is locked", Database, Rejected),
            (2, "internal", Database, Unknown),
            (11, "database disk image is malformed", Database, Unknown),
            (77, "new", Database, Unknown),
            (5 | 99 << 8, "new", Database, Unknown),
            (1 << 40 | 19, "new", Database, Unknown),
        ] {
            let error = statement_error(code, message);
            assert_eq!((error.kind(), error.outcome()), (kind, outcome), "{code}");
            assert_eq!(error.code(), i32::try_from(code).ok());
            assert_eq!(error.message().split(';').next(), Some(message));
        }
    }

    #[test]
    fn the_text_names_the_cause_once() {
        for (code, message, text) in [
            (10 | 40 << 8, "not leader", "not leader"),
            (
                10 | 41 << 8,
                "leadership lost",
                "leadership lost (outcome unknown)",
            ),
            (
                9,
                "interrupted",
                "not leader: interrupted (outcome unknown)",
            ),
            (12, "no database opened", "not leader: no database opened"),
            (12, "out of memory", "out of memory"),
            (10, NOT_LOGGED, &format!("{NOT_LOGGED} (outcome unknown)")),
        ] {
            assert_eq!(statement_error(code, message).to_string(), text);
        }
    }

    #[test]
    fn a_tail_that_no_text_has_stands_for_a_lock_or_a_lost_leadership() {
        for (message, writes, kind) in [
            (NONEMPTY_TAIL, true, ErrorKind::Busy),
            (NONEMPTY_TAIL, false, ErrorKind::NotLeader),
            ("no such table: t", true, ErrorKind::Database),
        ] {
            let error = correct_tail_error(statement_error(1, message), writes);
            assert_eq!((error.kind(), error.outcome()), (kind, Outcome::Rejected));
        }
    }

    #[test]
    fn a_transferred_leadership_is_recognised_for_every_statement() {
        for stale in ["no more rows available", "near \"x\": syntax error"] {
            let error = statement_error(7, stale);
            let found = (error.kind(), error.outcome());
            assert_eq!(found, (ErrorKind::NotLeader, Outcome::Rejected));
            assert!(error.message().contains("leadership"), "{error}");
        }
    }
}
