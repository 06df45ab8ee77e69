//! Status
//!
//! Every function that can fail returns a `quorate_status`. 0 is success, and every other number says what went wrong.
//! A number is never reused and never changes its meaning. Treat an unknown number as a generic error.

use std::ffi::{CStr, c_char};

use crate::error::{Error, ErrorKind, Outcome};
use crate::ffi::boundary::answer;

/// The result of a function: `QUORATE_STATUS_OK`, or what went wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(i32)]
pub enum quorate_status {
    /// The call succeeded.
    #[default]
    Ok = 0,
    /// A connection string or an option is invalid: an unknown name, or a value out of range.
    Config = 1,
    /// The call was invalid: a wrong number of parameters, two threads on one connection, or a handle that is no longer
    /// usable, such as a committed transaction.
    Misuse = 2,
    /// A value cannot be converted to the requested type, or a column does not exist.
    Conversion = 3,
    /// The query returned no row, and one was required.
    NoRows = 4,
    /// The pool or the connection is closed.
    Closed = 5,
    /// The deadline of the call passed.
    Timeout = 6,
    /// The deadline passed while the call waited for a connection: all of them were in use.
    PoolTimeout = 7,
    /// The call was cancelled through its cancel handle.
    Cancelled = 8,
    /// No connection could be made: refused, unreachable, or the name was not found.
    Connect = 9,
    /// The TLS handshake failed, or a certificate or key is unusable.
    Tls = 10,
    /// The server refused the user or the password.
    Authentication = 11,
    /// No node of the cluster is the leader, or the leader could not be reached.
    NoLeader = 12,
    /// The node that received the request is not the leader, or has lost leadership.
    NotLeader = 13,
    /// A connection broke while it was in use.
    Disconnected = 14,
    /// The server sent something that the protocol does not allow.
    Protocol = 15,
    /// The database is locked by another connection.
    Busy = 16,
    /// The statement violated a constraint of the table.
    Constraint = 17,
    /// The server refused the statement for any other reason.
    Database = 18,
    /// The server, the installed library or this database does not support the request.
    Unsupported = 19,
    /// A node store or a temporary file could not be read or written.
    Store = 20,
    /// An embedded node could not be created, started or stopped.
    Node = 21,
    /// The process was forked after the handle was created. The child must create its own.
    Forked = 22,
    /// A bug in this library.
    Internal = 23,
    /// A pointer that must not be NULL was NULL.
    NullPointer = 100,
    /// Not even one row fits into the caller's buffers. `bytes_needed` says how many bytes the row needs, and the
    /// functions that fetch rows keep the row for the next call.
    BufferTooSmall = 101,
}

impl From<ErrorKind> for quorate_status {
    fn from(kind: ErrorKind) -> Self {
        match kind {
            ErrorKind::Config => quorate_status::Config,
            ErrorKind::Misuse => quorate_status::Misuse,
            ErrorKind::Conversion => quorate_status::Conversion,
            ErrorKind::NoRows => quorate_status::NoRows,
            ErrorKind::Closed => quorate_status::Closed,
            ErrorKind::Timeout => quorate_status::Timeout,
            ErrorKind::PoolTimeout => quorate_status::PoolTimeout,
            ErrorKind::Cancelled => quorate_status::Cancelled,
            ErrorKind::Connect => quorate_status::Connect,
            ErrorKind::Tls => quorate_status::Tls,
            ErrorKind::Authentication => quorate_status::Authentication,
            ErrorKind::NoLeader => quorate_status::NoLeader,
            ErrorKind::NotLeader => quorate_status::NotLeader,
            ErrorKind::Disconnected => quorate_status::Disconnected,
            ErrorKind::Protocol => quorate_status::Protocol,
            ErrorKind::Busy => quorate_status::Busy,
            ErrorKind::Constraint => quorate_status::Constraint,
            ErrorKind::Database => quorate_status::Database,
            ErrorKind::Unsupported => quorate_status::Unsupported,
            ErrorKind::Store => quorate_status::Store,
            ErrorKind::Node => quorate_status::Node,
            ErrorKind::Forked => quorate_status::Forked,
            ErrorKind::Internal => quorate_status::Internal,
        }
    }
}

/// Returns a short description of a status, in lower case, such as `no leader available`. The text of an error uses the
/// same words. The result is a static, NUL-terminated string. Returns `unknown status` for an unknown number.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_status_text(status: i32) -> *const c_char {
    answer(c"unknown status".as_ptr(), || {
        words(status).map(CStr::as_ptr)
    })
}

fn words(status: i32) -> Option<&'static CStr> {
    Some(match status {
        0 => c"ok",
        100 => c"null pointer",
        101 => c"buffer too small",
        _ => ErrorKind::of_number(status)?.as_c_str(),
    })
}

/// What became of the statement that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(i32)]
pub enum quorate_outcome {
    /// The statement was never sent completely, so no server can have run it; or it was part of a transaction
    /// that was lost before its commit was sent, so nothing of it was applied.
    #[default]
    NotSent = 0,
    /// A server replied that it did not apply the statement.
    Rejected = 1,
    /// The statement may or may not have been applied.
    Unknown = 2,
}

impl From<Outcome> for quorate_outcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::NotSent => quorate_outcome::NotSent,
            Outcome::Rejected => quorate_outcome::Rejected,
            Outcome::Unknown => quorate_outcome::Unknown,
        }
    }
}

/// The error of an exported function: an error of the library, or one with a status that only the ABI has.
///
/// It is one pointer wide, so that an [`FfiResult`] is returned in registers.
pub(super) struct Failure(Box<Cause>);

struct Cause {
    status: quorate_status,
    error: Error,
}

impl From<Error> for Failure {
    #[cold]
    fn from(error: Error) -> Self {
        let status = error.kind().into();
        Failure(Box::new(Cause { status, error }))
    }
}

impl Failure {
    #[cold]
    pub(super) fn null(name: &str) -> Self {
        Failure::new(
            quorate_status::NullPointer,
            format!("the pointer {name} is NULL"),
        )
    }

    /// Makes a failure with a status that only the ABI has.
    #[cold]
    pub(super) fn new(status: quorate_status, message: impl Into<String>) -> Self {
        let error = Error::new(ErrorKind::Misuse, message);
        Failure(Box::new(Cause { status, error }))
    }

    pub(super) fn status(&self) -> quorate_status {
        self.0.status
    }

    pub(super) fn error(&self) -> &Error {
        &self.0.error
    }

    pub(super) fn into_error(self) -> Error {
        self.0.error
    }

    /// Adds to the message that parameter `index` caused the failure.
    #[cold]
    pub(super) fn of_parameter(mut self, index: usize) -> Self {
        self.0.error = self
            .0
            .error
            .context(format_args!("parameter {}", index + 1));
        self
    }

    /// Sets the outcome, for a statement that was sent.
    #[cold]
    pub(super) fn with_outcome(mut self, outcome: Outcome) -> Self {
        self.0.error = self.0.error.with_outcome(outcome);
        self
    }

    /// Gives the outcome of a statement that has run to a failure that arose afterwards in this process: in a conversion,
    /// or in the use of its rows. An error of the server or of the connection has its own.
    #[cold]
    pub(super) fn after_run(self, outcome: Outcome) -> Self {
        let error = &self.0.error;
        let is_local = matches!(
            error.kind(),
            ErrorKind::Conversion | ErrorKind::Misuse | ErrorKind::Closed
        );
        match is_local && error.outcome() == Outcome::NotSent {
            true => self.with_outcome(outcome),
            false => self,
        }
    }

    #[cold]
    pub(super) fn misuse(message: impl Into<String>) -> Self {
        Error::new(ErrorKind::Misuse, message).into()
    }
}

/// The result of the body of an exported function.
pub(super) type FfiResult<T> = Result<T, Failure>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_status_has_the_words_of_its_kind() {
        for kind in ErrorKind::ALL {
            let words = words(kind as i32).and_then(|words| words.to_str().ok());
            assert_eq!(words, Some(kind.as_str()));
        }
        for status in [quorate_status::NullPointer, quorate_status::BufferTooSmall] {
            assert!(words(status as i32).is_some());
        }
        assert!(words(24).is_none() && words(-1).is_none());
    }

    #[test]
    fn numbers_are_those_of_the_kinds() {
        for kind in ErrorKind::ALL {
            assert_eq!(quorate_status::from(kind) as i32, kind as i32);
        }
        assert_eq!(
            quorate_outcome::from(Outcome::Unknown) as i32,
            Outcome::Unknown as i32
        );
    }
}
