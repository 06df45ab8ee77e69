//! Errors
//!
//! Every function that can fail has a last parameter `out_error`, which may be NULL. If it is not NULL and the function
//! fails, it is set to an error, which the caller owns and frees with `quorate_error_free`. If the function succeeds,
//! it is set to NULL. The strings of an error are valid until the error is freed, are NUL-terminated, and contain no
//! passwords or keys. Any thread may read an error.

use std::ffi::c_char;
use std::ptr::null;

use crate::error::{Error, ErrorField};
use crate::ffi::boundary::{answer, answer_text, free};
use crate::ffi::status::{Failure, quorate_outcome, quorate_status};
use crate::ffi::view::put;
use crate::value::terminated::Terminated;

/// A field of a server's error, with PostgreSQL's name for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[cfg_attr(not(test), expect(dead_code, reason = "names the numbers for C"))]
pub enum quorate_field {
    /// `ERROR`, `FATAL` or `PANIC`, never translated. Picodata sends this field and no other.
    Severity = 1,
    /// The position of the error in the statement: a character index, counted from 1, into the SQL string that the
    /// application passed. For a placeholder written as `?` or `:name` it is the first character of the placeholder.
    Position = 2,
    /// The position of the error in `QUORATE_FIELD_INTERNAL_QUERY`, counted in the same way.
    InternalPosition = 3,
    /// The SQL of a statement that the server ran internally, such as one inside a function. It may contain row data.
    InternalQuery = 4,
    /// The context of the error: the functions and statements around it, innermost first, one per line.
    Where = 5,
    /// The schema of the object that the error is about.
    Schema = 6,
    /// The table that the error is about.
    Table = 7,
    /// The column that the error is about, such as one that must not be NULL.
    Column = 8,
    /// The data type that the error is about, such as a domain.
    DataType = 9,
    /// The constraint that was violated. Unique indexes count as constraints.
    Constraint = 10,
    /// The file in the server's source that raised the error.
    File = 11,
    /// The line in that file.
    Line = 12,
    /// The function in the server's source that raised the error.
    Routine = 13,
}

/// An error: what went wrong, what became of the statement, and which server reported it.
pub struct quorate_error {
    pub(super) status: quorate_status,
    error: Error,
    // The texts of the error for C, which end with a NUL.
    /// The complete text, for a log.
    pub(super) text: Terminated,
    pub(super) message: Terminated,
    code_message: Option<Terminated>,
    detail: Option<Terminated>,
    hint: Option<Terminated>,
    sqlstate: Option<Terminated>,
    token: Option<Terminated>,
    fields: Vec<(ErrorField, Terminated)>,
    node: Option<Terminated>,
    pub(super) causes: Vec<(Terminated, quorate_error)>,
}

impl quorate_error {
    pub(super) fn new(failure: Failure) -> Self {
        quorate_error {
            status: failure.status(),
            ..quorate_error::of(failure.into_error())
        }
    }

    pub(super) fn of(error: Error) -> Self {
        // An error with a code comes from the server.
        let words = |text: &str| match (error.code(), error.sqlstate()) {
            (None, None) => Terminated::new(&in_c(text)),
            _ => Terminated::new(text),
        };
        let fields = error.fields().iter();
        let causes = error.causes().iter();
        quorate_error {
            status: error.kind().into(),
            text: words(&error.to_string()),
            message: words(error.message()),
            code_message: error.code_message().map(Terminated::new),
            detail: error.detail().map(Terminated::new),
            hint: error.hint().map(Terminated::new),
            sqlstate: error.sqlstate().map(Terminated::new),
            token: error.token().map(Terminated::new),
            fields: fields
                .map(|(field, text)| (field, Terminated::new(text)))
                .collect(),
            node: error.node().map(Terminated::new),
            causes: causes
                .map(|cause| {
                    (
                        Terminated::new(&cause.node),
                        quorate_error::of(cause.error.copy()),
                    )
                })
                .collect(),
            error,
        }
    }

    /// Returns the error of the library.
    pub(super) fn error(&self) -> &Error {
        &self.error
    }
}

/// The words of Rust in the library's messages, and those of C that replace them.
const REPLACEMENTS: [(&str, &str); 4] = [
    ("with copy_in or copy_out", "with quorate_connection_copy"),
    (
        "run several with exec, or",
        "run several with quorate_pool_exec, or",
    ),
    (", not i64", ", not int64"),
    (", not f64", ", not double"),
];

/// The text before the name of a type of Rust.
const OPTIONAL: &str = "the value is null; read it as an optional ";

/// Returns a message of the library in the words of C.
fn in_c(text: &str) -> String {
    let mut text = text.to_owned();
    for (rust, c) in REPLACEMENTS {
        text = text.replace(rust, c);
    }
    let Some((before, rest)) = text.split_once(OPTIONAL) else {
        return text;
    };
    let after = rest.find(' ').map_or("", |end| &rest[end..]);
    format!("{before}the value is null; call quorate_rows_is_null first{after}")
}

/// Returns the status that the failing function returned. Returns `QUORATE_STATUS_OK` for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_status(error: *const quorate_error) -> quorate_status {
    answer(quorate_status::Ok, || {
        error.as_ref().map(|error| error.status)
    })
}

/// Returns what became of the statement. Returns `QUORATE_OUTCOME_NOT_SENT` for NULL.
///
/// With `QUORATE_OUTCOME_UNKNOWN` the statement may have been applied: running it again may apply it twice.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_outcome(error: *const quorate_error) -> quorate_outcome {
    answer(quorate_outcome::NotSent, || {
        error.as_ref().map(|error| error.error.outcome().into())
    })
}

/// Reports whether the call can be retried without the risk of applying the statement twice, and with a chance of
/// success: nothing was applied, and the cause is transient.
///
/// For an error in a transaction, the result is about the whole transaction: true means that nothing of it was applied,
/// nor will be once it is freed, and that it can be retried from the beginning. It is false if a part may have been
/// applied (see "Transactions").
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_is_retryable(error: *const quorate_error) -> bool {
    answer(false, || {
        error.as_ref().map(|error| error.error.is_retryable())
    })
}

/// Gets the server's error code; for dqlite this is SQLite's extended result code. Returns whether there is one, and
/// sets `out_code` to 0 if not. `out_code` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_code(
    error: *const quorate_error,
    out_code: *mut i32,
) -> bool {
    answer(false, || {
        let code = error.as_ref().and_then(|error| error.error.code());
        put(out_code, code.unwrap_or(0));
        Some(code.is_some())
    })
}

/// Returns the complete text of the error, for a log: the node, the kind, the message, the outcome if it is unknown,
/// and the error of each node that was tried. It is one line, unless the server's message has several. `out_len` may be
/// NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_text(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| Some(&error.text))
}

/// Returns the message that says what happened, without the kind and the node. `out_len` may be NULL. Returns NULL
/// for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_message(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| Some(&error.message))
}

/// Returns the message that came with `quorate_error_code`, such as SQLite's, without the context and the advice that
/// `quorate_error_message` adds. Returns NULL if there is no code. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_code_message(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.code_message.as_ref())
}

/// Returns additional detail from the server, or NULL if there is none. For PostgreSQL this is the detail, such as
/// `Key (id)=(1) already exists.`; for Picodata it is the complete message, of which `quorate_error_message` returns
/// the innermost sentence. It may contain row data, and is not part of `quorate_error_text`. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_detail(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.detail.as_ref())
}

/// Returns PostgreSQL's hint on how to fix the error, or NULL if there is none. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_hint(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.hint.as_ref())
}

/// Returns the token of a write whose outcome is unknown, or NULL if there is none. Tokens need the option
/// `exactly_once`. A token can be stored, and passed to `quorate_pool_settle` in any process. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_token(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.token.as_ref())
}

/// Returns the five characters of the SQLSTATE, or NULL if the server sent none. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_sqlstate(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.sqlstate.as_ref())
}

/// Returns a field of PostgreSQL's error; `field` is a `quorate_field`. Returns NULL if the server has not sent the
/// field, or if there is no such field. Picodata sends only the severity, and dqlite sends no fields. Line numbers
/// and positions are decimal numbers. No field is part of `quorate_error_text`. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_field(
    error: *const quorate_error,
    field: i32,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| {
        let mut fields = error.fields.iter();
        let found = fields.find(|(known, _)| *known as i32 == field);
        found.map(|(_, text)| text)
    })
}

/// Returns the address of the node that the call went to, or NULL if it went to none. `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_node(
    error: *const quorate_error,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| error.node.as_ref())
}

/// If several nodes were tried, returns the number of causes: the errors of the individual nodes. Returns 0 otherwise,
/// and for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_causes(error: *const quorate_error) -> usize {
    answer(0, || error.as_ref().map(|error| error.causes.len()))
}

/// Returns the address of the node with the cause `index`, counted from 0, or NULL if there is no such cause.
/// `out_len` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_cause_node(
    error: *const quorate_error,
    index: usize,
    out_len: *mut usize,
) -> *const c_char {
    answer_text(error, out_len, |error| {
        error.causes.get(index).map(|(node, _)| node)
    })
}

/// Returns the error of the node with the cause `index`, or NULL if there is no such cause. It belongs to `error`: it
/// is valid until `error` is freed, and must not be freed itself.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_cause(
    error: *const quorate_error,
    index: usize,
) -> *const quorate_error {
    answer(null(), || {
        let (_, cause) = error.as_ref()?.causes.get(index)?;
        Some(std::ptr::from_ref(cause))
    })
}

/// Frees an error. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_error_free(error: *mut quorate_error) {
    free(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;
    use crate::value::ValueRef;
    use crate::value::convert::FromValue;

    /// The fields have the same numbers in C and in Rust.
    #[test]
    fn a_field_is_found_by_its_number() {
        for (field, number) in [
            (ErrorField::Severity, quorate_field::Severity),
            (ErrorField::Position, quorate_field::Position),
            (
                ErrorField::InternalPosition,
                quorate_field::InternalPosition,
            ),
            (ErrorField::InternalQuery, quorate_field::InternalQuery),
            (ErrorField::Where, quorate_field::Where),
            (ErrorField::Schema, quorate_field::Schema),
            (ErrorField::Table, quorate_field::Table),
            (ErrorField::Column, quorate_field::Column),
            (ErrorField::DataType, quorate_field::DataType),
            (ErrorField::Constraint, quorate_field::Constraint),
            (ErrorField::File, quorate_field::File),
            (ErrorField::Line, quorate_field::Line),
            (ErrorField::Routine, quorate_field::Routine),
        ] {
            let name = format!("{field:?}");
            assert_eq!(name, format!("{number:?}"));
            let made = Error::new(ErrorKind::Constraint, "").with_field(field, &*name);
            let made = quorate_error::of(made);
            for asked in -1..20 {
                let mut len = 7;
                // SAFETY: the error and the variable are alive.
                let found = unsafe { quorate_error_field(&made, asked, &mut len) };
                let expected = asked == number as i32;
                assert_eq!(
                    (found.is_null(), len),
                    match expected {
                        true => (false, name.len()),
                        false => (true, 0),
                    }
                );
            }
        }
    }

    #[test]
    fn functions_and_types_are_those_of_c() {
        let null = i64::from_value(ValueRef::Null).unwrap_err();
        assert_eq!(
            in_c(null.message()),
            "the value is null; call quorate_rows_is_null first"
        );
        let text = i64::from_value(ValueRef::Text("a")).unwrap_err();
        assert_eq!(in_c(text.message()), "the value is of type text, not int64");
        let several = "one statement is expected; run several with exec, or in a batch";
        assert!(in_c(several).contains("with quorate_pool_exec, or in a batch"));
        assert_eq!(in_c("no such table: exec"), "no such table: exec");
    }
}
