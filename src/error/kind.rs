//! The kinds of errors, the outcomes of statements, and the fields that a server sends in addition to the message, with
//! the numbers and words that every language uses.

use std::ffi::CStr;

/// The kind of an error.
///
/// The numbers are part of the C ABI: a number is never reused and never changes its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[repr(i32)]
pub enum ErrorKind {
    /// A connection string or an option is invalid, for example an unknown name or a value out of range.
    Config = 1,
    /// The API was used incorrectly, for example with the wrong number of parameters or a NUL inside a string.
    Misuse = 2,
    /// A value cannot be converted to the requested type, or a column does not exist.
    Conversion = 3,
    /// The query returned no row where one was required.
    NoRows = 4,
    /// The pool or the connection was closed.
    Closed = 5,
    /// The deadline of the call passed.
    Timeout = 6,
    /// The deadline passed while the call waited for a connection, because all were in use.
    PoolTimeout = 7,
    /// The call was cancelled through its cancel handle.
    Cancelled = 8,
    /// No connection could be made: refused, unreachable, name not found.
    Connect = 9,
    /// The TLS handshake failed, or a certificate or key is unusable.
    Tls = 10,
    /// The server refused the user or the password.
    Authentication = 11,
    /// No node of the cluster is the leader, or the leader could not be reached.
    NoLeader = 12,
    /// The node that was asked is not the leader, or no longer is.
    NotLeader = 13,
    /// A connection broke while it was in use.
    Disconnected = 14,
    /// The peer sent data that the protocol does not allow.
    Protocol = 15,
    /// The database is locked by another connection.
    Busy = 16,
    /// A constraint of the table rejected the statement.
    Constraint = 17,
    /// The server rejected the statement for any other reason.
    Database = 18,
    /// The server, the installed library or this database does not support the request.
    Unsupported = 19,
    /// A node store or a temporary file could not be read or written.
    Store = 20,
    /// An embedded node could not be created, started or stopped.
    Node = 21,
    /// The process was forked after the pool was opened. A child must open its own pool.
    Forked = 22,
    /// A bug in this library.
    Internal = 23,
}

impl ErrorKind {
    /// Returns the kind with this number in the C ABI.
    pub(crate) fn of_number(number: i32) -> Option<Self> {
        let mut kinds = ErrorKind::ALL.into_iter();
        kinds.find(|kind| *kind as i32 == number)
    }

    /// Returns the kind in lower-case words, with which error messages begin.
    pub fn as_str(self) -> &'static str {
        self.as_c_str().to_str().unwrap_or_default()
    }
}

macro_rules! words {
    ($($kind:ident => $words:literal,)*) => {
        impl ErrorKind {
            pub(crate) const ALL: [ErrorKind; 23] = [$(ErrorKind::$kind),*];

            /// Returns the words of [`as_str`](ErrorKind::as_str), followed by a NUL.
            pub(crate) fn as_c_str(self) -> &'static CStr {
                match self {
                    $(ErrorKind::$kind => $words,)*
                }
            }
        }
    };
}

words! {
    Config => c"bad configuration",
    Misuse => c"misuse",
    Conversion => c"conversion failed",
    NoRows => c"no rows",
    Closed => c"closed",
    Timeout => c"deadline exceeded",
    PoolTimeout => c"deadline exceeded while waiting for a connection",
    Cancelled => c"cancelled",
    Connect => c"cannot connect",
    Tls => c"tls failed",
    Authentication => c"authentication failed",
    NoLeader => c"no leader available",
    NotLeader => c"not leader",
    Disconnected => c"disconnected",
    Protocol => c"protocol violated",
    Busy => c"busy",
    Constraint => c"constraint failed",
    Database => c"database error",
    Unsupported => c"unsupported",
    Store => c"node store failed",
    Node => c"node failed",
    Forked => c"used after fork",
    Internal => c"internal error",
}

/// What happened to the statement that failed.
///
/// The numbers are part of the C ABI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum Outcome {
    /// The statement never left this process completely, so no server can have run it. Or it was part of a
    /// transaction that was lost before its commit was sent, so nothing of it was applied.
    NotSent = 0,
    /// A server reported that it did not apply the statement.
    Rejected = 1,
    /// The statement may or may not have been applied.
    Unknown = 2,
}

impl Outcome {
    /// Returns the outcome in lower-case words.
    pub fn as_str(self) -> &'static str {
        match self {
            Outcome::NotSent => "not sent",
            Outcome::Rejected => "rejected",
            Outcome::Unknown => "outcome unknown",
        }
    }
}

/// A field of a server's error, as PostgreSQL names it (manual, "Error and Notice Message Fields").
///
/// The detail and the hint are returned by [`Error::detail`](super::Error::detail) and
/// [`Error::hint`](super::Error::hint), and the code by [`Error::sqlstate`](super::Error::sqlstate).
///
/// The numbers are part of the C ABI: a number is never reused and never changes its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[repr(i32)]
pub enum ErrorField {
    /// `ERROR`, `FATAL` or `PANIC`, never translated. Picodata sends this field too, and no other.
    Severity = 1,
    /// The position of the error in the statement: the number of a character, counted from 1, in the SQL string that
    /// you passed. For a placeholder that was written as `?` or `:name`, it is the placeholder's first character.
    Position = 2,
    /// The position of the error in [`InternalQuery`](ErrorField::InternalQuery), counted in the same way.
    InternalPosition = 3,
    /// The text of a statement that the server ran internally, such as a statement in a function.
    InternalQuery = 4,
    /// The context of the error: the functions and statements around it, innermost first, one per line.
    Where = 5,
    /// The schema of the object that the error is about.
    Schema = 6,
    /// The table that the error is about.
    Table = 7,
    /// The column that the error is about, such as a column that must not be NULL.
    Column = 8,
    /// The data type that the error is about, such as a domain.
    DataType = 9,
    /// The constraint that rejected the statement. A unique index is one too.
    Constraint = 10,
    /// The file of the server's source code that reported the error.
    File = 11,
    /// The line of that file.
    Line = 12,
    /// The function of the server's source code that reported the error.
    Routine = 13,
}

/// The fields that a server has sent. Most errors have none, and then this allocates no memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Fields(Vec<(ErrorField, String)>);

impl Fields {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, field: ErrorField) -> Option<&str> {
        let (_, text) = self.0.iter().find(|(known, _)| *known == field)?;
        Some(text)
    }

    /// Sets a field, and replaces its earlier value.
    pub(crate) fn set(&mut self, field: ErrorField, text: impl Into<String>) {
        self.remove(field);
        self.0.push((field, text.into()));
    }

    pub(crate) fn remove(&mut self, field: ErrorField) {
        self.0.retain(|(known, _)| *known != field);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (ErrorField, &str)> {
        self.0.iter().map(|(field, text)| (*field, text.as_str()))
    }
}
