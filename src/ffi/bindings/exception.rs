//! Exceptions for Python
//!
//! An error as an exception of Python's DB-API (PEP 249).

use std::ptr::null_mut;

use serde_json::{Value, json};

use crate::error::ErrorField;
use crate::ffi::boundary::answer;
use crate::ffi::buffer::quorate_buffer;
use crate::ffi::error::quorate_error;
use crate::ffi::row_outcomes::quorate_row_outcome;
use crate::ffi::status::{quorate_outcome, quorate_status};

/// The words of C in the library's own messages, and what a Python program uses instead.
const REPLACEMENTS: [(&str, &str); 6] = [
    ("use last_insert_id", "use cursor.lastrowid"),
    (
        "run several with quorate_pool_exec, or in a batch",
        "run them one by one, or with pool.send_batch or executescript",
    ),
    (
        "; run several in a batch",
        "; run them one by one, or with pool.send_batch or executescript",
    ),
    ("with quorate_connection_copy", "with cursor.copy"),
    (
        "the connection is used from two threads at once; one thread at a time may use it, its rows and its transaction",
        "the connection is in the middle of a call; a callback, a signal handler or an Arrow reader must use another connection",
    ),
    ("insert rows with a batch", "insert rows with executemany"),
];

/// Returns all of an error as a JSON object, for Python: `class` is its class in PEP 249, `text` its text in Python's words, and
/// the others are the attributes of the package's exceptions. Free the buffer. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_for_python(
    error: *const quorate_error,
) -> *mut quorate_buffer {
    answer(null_mut(), || {
        Some(quorate_buffer::give(&describe(error.as_ref()?).to_string()))
    })
}

fn describe(whole: &quorate_error) -> Value {
    let error = whole.error();
    // The message of an error with a code comes from the server, and stays as it is.
    let is_own = error.code().is_none() && error.sqlstate().is_none();
    let words = |text: &str| {
        let replacements = REPLACEMENTS.iter().filter(|_| is_own);
        replacements.fold(text.to_owned(), |text, (c, python)| text.replace(c, python))
    };
    let field = |field| error.sqlstate().and(error.field(field));
    let ranges = error
        .row_outcomes()
        .into_iter()
        .flat_map(|rows| rows.ranges());
    let ranges = ranges.map(|one| {
        json!([
            one.first,
            one.last,
            quorate_row_outcome::from(one.outcome) as i32
        ])
    });
    let causes = whole
        .causes
        .iter()
        .map(|(node, cause)| json!([node.as_str(), describe(cause)]));
    json!({
        "class": class(whole),
        "text": words(whole.text.as_str()),
        "kind": whole.status as i32,
        "outcome": quorate_outcome::from(error.outcome()) as i32,
        "is_retryable": error.is_retryable(),
        "token": error.token(),
        "code": error.code(),
        "_code_message": error.code_message(),
        "sqlstate": error.sqlstate(),
        "node": error.node(),
        "row_outcomes": Value::from_iter(ranges),
        "causes": Value::from_iter(causes),
        "diag": {
            "severity": field(ErrorField::Severity),
            "sqlstate": error.sqlstate(),
            "message_primary": words(whole.message.as_str()),
            "message_detail": error.detail(),
            "message_hint": error.hint(),
            "statement_position": field(ErrorField::Position),
            "internal_position": field(ErrorField::InternalPosition),
            "internal_query": field(ErrorField::InternalQuery),
            "context": field(ErrorField::Where),
            "schema_name": field(ErrorField::Schema),
            "table_name": field(ErrorField::Table),
            "column_name": field(ErrorField::Column),
            "datatype_name": field(ErrorField::DataType),
            "constraint_name": field(ErrorField::Constraint),
            "source_file": field(ErrorField::File),
            "source_line": field(ErrorField::Line),
            "source_function": field(ErrorField::Routine),
        },
    })
}

/// Returns the class that psycopg gives an SQLSTATE, so that a program's `except` clauses keep their meaning. The codes are in
/// PostgreSQL's manual, appendix A.
fn class_of_sqlstate(sqlstate: &str) -> &'static str {
    match sqlstate.as_bytes() {
        [b'0', b'A', ..] => "NotSupportedError",
        [b'2', b'2', ..] => "DataError",
        [b'2', b'3', ..] => "IntegrityError",
        [b'2', b'4' | b'5' | b'B' | b'D', ..] | [b'X', ..] => "InternalError",
        [b'1', b'0', ..]
        | [b'2', b'0' | b'1' | b'6', ..]
        | [b'3', b'4' | b'D' | b'F', ..]
        | [b'4', b'2' | b'4', ..]
        | [b'P', ..] => "ProgrammingError",
        [b'0', b'8', ..]
        | [b'2', b'7' | b'8' | b'F', ..]
        | [b'3', b'8' | b'9' | b'B', ..]
        | [b'4', b'0', ..]
        | [b'5', b'3' | b'4' | b'5' | b'7' | b'8', ..]
        | [b'F' | b'H', ..] => "OperationalError",
        _ => "DatabaseError",
    }
}

fn class(whole: &quorate_error) -> &'static str {
    use quorate_status::*;
    let field = |field| whole.error().field(field);
    // Picodata uses this code for nearly everything, and names no routine.
    let says_nothing = |code: &&str| *code == "XX000" && field(ErrorField::Routine).is_none();
    let sqlstate = whole.error().sqlstate().filter(|code| !says_nothing(code));
    let is_fatal = field(ErrorField::Severity) == Some("FATAL");
    match (whole.status, sqlstate, whole.error().code()) {
        // A login that is refused, as for an unknown database. Class 25 has the timeouts of a transaction.
        (Database, Some(code), _) if is_fatal && !code.starts_with("25") => "OperationalError",
        (
            Database | Constraint | Busy | Unsupported | Protocol | Disconnected | Connect
            | Authentication,
            Some(code),
            _,
        ) => class_of_sqlstate(code),
        // SQLite's primary codes: error, range; internal, corrupt, not a database; too big, mismatch.
        (Database, None, Some(code)) => match code & 0xff {
            1 | 25 => "ProgrammingError",
            2 | 11 | 26 => "InternalError",
            18 | 20 => "DataError",
            _ => "OperationalError",
        },
        (Database, ..) => "DatabaseError",
        (Config | Misuse, ..) => "ProgrammingError",
        (Conversion | NoRows, ..) => "DataError",
        (Closed, ..) if whole.error().is_of_lost_session() => "OperationalError",
        (Closed | Forked, ..) => "InterfaceError",
        (Constraint, ..) => "IntegrityError",
        (Unsupported, ..) => "NotSupportedError",
        (Internal | NullPointer | BufferTooSmall | Protocol, ..) => "InternalError",
        _ => "OperationalError",
    }
}
