//! An error as an exception of Python's DB-API (PEP 249).

use serde_json::{Value, json};

use crate::error::ErrorField;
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

pub(super) fn describe(whole: &quorate_error) -> Value {
    let error = &whole.error;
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

fn class(whole: &quorate_error) -> &'static str {
    use quorate_status::*;
    match (whole.status, whole.error.sqlstate(), whole.error.code()) {
        // PostgreSQL's manual, appendix A. Picodata uses XX000 for nearly everything.
        (Database, Some(sqlstate), _) => match sqlstate.get(..2) {
            Some("0A") => "NotSupportedError",
            Some("22") => "DataError",
            Some("23") => "IntegrityError",
            Some("42") => "ProgrammingError",
            Some("XX") => "DatabaseError",
            _ => "OperationalError",
        },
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
        (Closed | Forked, ..) => "InterfaceError",
        (Constraint, ..) => "IntegrityError",
        (Unsupported, ..) => "NotSupportedError",
        (Internal | NullPointer | BufferTooSmall | Protocol, ..) => "InternalError",
        _ => "OperationalError",
    }
}
