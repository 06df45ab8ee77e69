//! The errors of the VFS, and the codes by which SQLite reports them.

use std::ffi::c_int;

use crate::dqlite::wire::{ERROR_LEADERSHIP_LOST, ERROR_NOT_LEADER};
use crate::error::{Error, ErrorKind, Outcome};

// sqlite3.h, "Result Codes".
pub(super) const OK: c_int = 0;
pub(super) const ERROR: c_int = 1;
pub(super) const BUSY: c_int = 5;
pub(super) const READ_ONLY: c_int = 8;
pub(super) const IO_ERROR: c_int = 10;
pub(super) const NOT_FOUND: c_int = 12;
pub(super) const FULL: c_int = 13;
pub(super) const CANNOT_OPEN: c_int = 14;
const NOT_AUTHORIZED: c_int = 23;
pub(super) const SHORT_READ: c_int = IO_ERROR | 2 << 8;
pub(super) const OLD_SNAPSHOT: c_int = BUSY | 2 << 8;

/// Returns the error of a transaction that cannot go on, and has applied nothing.
pub(super) fn old_snapshot(cause: &str) -> Error {
    let message = format!("{cause}: roll the transaction back, and run it again");
    Error::new(ErrorKind::Busy, message)
        .with_code(OLD_SNAPSHOT)
        .with_outcome(Outcome::Rejected)
}

pub(super) fn another_has_committed() -> Error {
    old_snapshot("another connection has committed since this transaction began to read")
}

pub(super) fn lost_snapshot() -> Error {
    old_snapshot(
        "the pages of this transaction's snapshot were lost with their node, or dropped for lack of room",
    )
}

/// Returns the error for a database of another format than a node stores.
pub(super) fn other_format() -> Error {
    let message = "a database of a cluster has pages of 4096 bytes, none of them reserved: convert the source with PRAGMA page_size \
        and VACUUM, or use quorate restore, and open this connection anew";
    Error::new(ErrorKind::Unsupported, message).with_code(READ_ONLY)
}

/// Returns the error of a write after another error. SQLite has to take its code for one of I/O.
pub(super) fn has_failed() -> Error {
    let message = "an earlier error has ended this transaction: roll it back";
    Error::new(ErrorKind::Disconnected, message).with_outcome(Outcome::Rejected)
}

/// A connection that never unlocks never sees the commits of others, and does not show which of its syncs are commits.
pub(super) fn keeps_lock() -> Error {
    let message = "a database of a cluster cannot be attached with locking_mode=EXCLUSIVE: set PRAGMA main.locking_mode instead, \
        and open this connection anew";
    Error::new(ErrorKind::Unsupported, message).with_code(READ_ONLY)
}

pub(super) fn partly_committed(cause: Error) -> Error {
    (cause.context("other databases of the transaction may have committed"))
        .with_outcome(Outcome::Unknown)
}

/// Reports whether its code tells a program to run the transaction again.
pub(super) fn invites_retry(error: &Error) -> bool {
    [BUSY, OLD_SNAPSHOT, ERROR_NOT_LEADER as c_int].contains(&code_of(error))
}

/// Reports whether the same request may succeed on a new connection.
pub(super) fn is_of_connection(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NotLeader | ErrorKind::Disconnected | ErrorKind::Connect
    )
}

pub(super) fn code_of(error: &Error) -> c_int {
    match (error.kind(), error.code()) {
        _ if error.outcome() == Outcome::Unknown => ERROR_LEADERSHIP_LOST as c_int,
        (ErrorKind::NoLeader | ErrorKind::Timeout, _) => ERROR_NOT_LEADER as c_int,
        _ if is_of_connection(error) => ERROR_NOT_LEADER as c_int,
        (_, Some(code @ (BUSY | OLD_SNAPSHOT | READ_ONLY | FULL | NOT_AUTHORIZED))) => code,
        (ErrorKind::Config | ErrorKind::Unsupported | ErrorKind::Tls, _) => CANNOT_OPEN,
        _ => IO_ERROR,
    }
}
