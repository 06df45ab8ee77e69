//! The numbers and the state that the functions of a session share with its implementation.

use crate::error::{Error, ErrorKind, Result};
use crate::sql::TransactionMode;

/// How a transaction begins. On dqlite, a write or a savepoint needs one. On PostgreSQL, any statement that can run in one does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_begin {
    /// As `QUORATE_TRANSACTION_MODE_DEFERRED`.
    Deferred = 0,
    /// As `QUORATE_TRANSACTION_MODE_IMMEDIATE`.
    Immediate = 1,
    /// As `QUORATE_TRANSACTION_MODE_EXCLUSIVE`.
    Exclusive = 2,
    /// Immediate, or deferred for a write before which the node has to finish open results.
    Unchosen = 3,
    /// A statement begins none.
    Never = 4,
}

impl quorate_begin {
    pub(in crate::ffi) fn mode(number: i32) -> Result<TransactionMode> {
        match number {
            0 => Ok(TransactionMode::Deferred),
            1 | 3 => Ok(TransactionMode::Immediate),
            2 => Ok(TransactionMode::Exclusive),
            _ => Err(Error::new(
                ErrorKind::Misuse,
                "transaction_mode may be deferred, immediate, exclusive",
            )),
        }
    }
}

/// What `quorate_session_step` does. Its answer is true unless stated otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_step {
    /// Begins a transaction, or continues one that has written nothing.
    Begin = 0,
    /// Begins a transaction, and answers false if one is open.
    BeginUnlessOpen = 1,
    /// Begins the transaction that `sql` needs ahead of it, and answers whether it needs one.
    Prepare = 2,
    /// Commits the transaction, if there is one.
    Commit = 3,
    /// Rolls back the transaction, if there is one.
    RollBack = 5,
    /// Rolls back, and answers as `quorate_connection_can_roll_back` would have.
    RollBackAttempt = 7,
    /// Has the BEGIN of later transactions name `sql`, such as `ISOLATION LEVEL SERIALIZABLE`.
    Characterize = 8,
    /// Runs `sql`, which begins no transaction and counts as no write.
    Exec = 9,
    /// Runs the writes in `sql` in the open transaction of dqlite, or answers false and leaves none of them.
    TryExec = 10,
    /// Records that the transaction may have written, as by COPY.
    NoteWrite = 11,
    /// Takes open rows off the connection, as the next statement would.
    SetRowsAside = 12,
    /// Receives all of them into memory.
    KeepRows = 13,
    /// Gives them the timeout and the cancel handle of this call.
    RenewRows = 14,
    /// Discards them if their statement has yet to reach its commit, and returns its error.
    FinishRows = 15,
    /// The same, also if an Arrow stream has them.
    FinishStream = 16,
    /// Ends them as `quorate_rows_free` does.
    AbandonRows = 17,
    /// Ends them if they were cancelled, so that the next statement does not fail for them.
    EndCancelledRows = 18,
    /// Returns the error of unread rows that has aborted the transaction, as its next statement would.
    ReportRows = 19,
}

impl quorate_step {
    pub(super) fn of(number: i32) -> Option<Self> {
        use quorate_step::*;
        let all = [
            Begin,
            BeginUnlessOpen,
            Prepare,
            Commit,
            RollBack,
            RollBackAttempt,
            Characterize,
            Exec,
            TryExec,
            NoteWrite,
            SetRowsAside,
            KeepRows,
            RenewRows,
            FinishRows,
            FinishStream,
            AbandonRows,
            EndCancelledRows,
            ReportRows,
        ];
        all.into_iter().find(|step| *step as i32 == number)
    }
}

/// The state of a session.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub struct quorate_session_state {
    /// The number of the open transaction, or 0 if there is none or a BEGIN of the program has begun it.
    pub transaction: u64,
    /// As `quorate_connection_in_transaction`.
    pub in_transaction: bool,
    /// Whether the transaction was begun for a statement.
    pub is_implicit: bool,
    /// Whether a call has begun it without the write lock.
    pub is_deferred: bool,
    /// Whether it may have written, as far as the texts of its statements tell.
    pub may_write: bool,
    /// Whether rows are on the connection.
    pub is_reading: bool,
    /// Whether their statement has yet to reach its commit.
    pub awaits_commit: bool,
}
