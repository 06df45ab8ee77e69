//! Inspecting SQL strings
//!
//! These functions scan an SQL string as the library does before sending it, for programs that need the same
//! information. They do not contact a server, and never block.

use std::ffi::c_char;
use std::ops::Range;

use crate::ffi::boundary::{Out, boundary};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::{slice_mut, text};
use crate::sql::{self, Dialect, Statements};

/// The SQL dialect of an SQL string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_dialect {
    /// The dialect of SQLite, and so of dqlite.
    Sqlite = 0,
    /// The dialect of PostgreSQL, and so of Picodata.
    Postgres = 1,
}

fn dialect(number: i32) -> FfiResult<Dialect> {
    if number == quorate_dialect::Sqlite as i32 {
        Ok(Dialect::Sqlite)
    } else if number == quorate_dialect::Postgres as i32 {
        Ok(Dialect::Postgres)
    } else {
        Err(Failure::misuse(format!(
            "{number} is not a quorate_dialect"
        )))
    }
}

/// The size of a command tag in bytes, with its NUL. The header states it as a number, because
/// tools read it.
const COMMAND_SIZE: usize = 32;

/// The properties of an SQL string. All except `statements` and `may_end_transaction` are about its first
/// statement.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub struct quorate_sql {
    /// PostgreSQL's command tag, NUL-terminated: `INSERT`, `CREATE TABLE`, or `COMMIT`, which also stands for END.
    /// Empty if there is no statement.
    pub command: [c_char; 32],
    /// The number of statements; 2 means two or more.
    pub statements: u32,
    /// Whether the statement is one that returns rows, even if there are none.
    pub answers_rows: bool,
    /// Whether it inserts, changes or deletes rows.
    pub changes_rows: bool,
    /// Whether a transaction that was open before the SQL string runs may have ended afterwards.
    pub may_end_transaction: bool,
    /// Reserved for later versions.
    pub reserved: [u32; 4],
}

/// A part of an SQL string, in bytes.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
pub struct quorate_span {
    /// The offset of the first byte.
    pub start: usize,
    /// The number of bytes.
    pub length: usize,
}

/// Gets the properties of an SQL string. `dialect` is a `quorate_dialect`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sql_read(
    sql: *const c_char,
    sql_len: usize,
    dialect: i32,
    out_sql: *mut quorate_sql,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_sql, "out_sql"), || {
        let sql = text(sql, sql_len, "sql")?;
        Ok(read(sql, self::dialect(dialect)?))
    })
}

/// Reports whether an SQL string changes the state of its session, for example by changing a setting or creating a
/// temporary table. `dialect` is a `quorate_dialect`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sql_changes_session(
    sql: *const c_char,
    sql_len: usize,
    dialect: i32,
    out_changes: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_changes, "out_changes"), || {
        let sql = text(sql, sql_len, "sql")?;
        Ok(sql::Facts::of(sql, self::dialect(dialect)?).marks)
    })
}

fn read(text: &str, dialect: Dialect) -> quorate_sql {
    let shape = sql::shape(text, dialect);
    let tag = sql::command(text, dialect);
    let mut command = [0; COMMAND_SIZE];
    // The last byte stays a NUL.
    let places = command.iter_mut().take(COMMAND_SIZE - 1);
    for (place, byte) in places.zip(tag.bytes()) {
        *place = byte as c_char;
    }
    quorate_sql {
        command,
        statements: match shape.statements {
            Statements::Empty => 0,
            Statements::One => 1,
            Statements::Many => 2,
        },
        answers_rows: shape.is_query() || tag == "TABLE",
        changes_rows: shape.verb.is_dml(),
        may_end_transaction: sql::may_end_transaction(text, dialect),
        reserved: [0; 4],
    }
}

/// Finds the parameters of an SQL string: `?`, `?5`, `:name`, `@name` and `$name` in SQLite's dialect;
/// `:name` in PostgreSQL's, as with the option `placeholders=named`. `dialect` is a
/// `quorate_dialect`.
///
/// `out_count` gets the number of parameters. The first ones are written to `spans`, which has room
/// for `spans_len` and may be NULL if that is 0.
///
/// Returns `QUORATE_STATUS_MISUSE` if there are parameters of another style.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sql_parameters(
    sql: *const c_char,
    sql_len: usize,
    dialect: i32,
    spans: *mut quorate_span,
    spans_len: usize,
    out_count: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_count, "out_count"), || {
        let places = slice_mut(spans, spans_len, "spans")?;
        let sql = text(sql, sql_len, "sql")?;
        let found = sql::placeholders(sql, self::dialect(dialect)?)?;
        Ok(fill(places, found))
    })
}

/// Finds the parameters `%s` and `%(name)s` of an SQL string, as with the option `placeholders=pyformat`.
/// The arguments are those of `quorate_sql_parameters`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sql_pyformat_parameters(
    sql: *const c_char,
    sql_len: usize,
    dialect: i32,
    spans: *mut quorate_span,
    spans_len: usize,
    out_count: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_count, "out_count"), || {
        let places = slice_mut(spans, spans_len, "spans")?;
        let sql = text(sql, sql_len, "sql")?;
        Ok(fill(
            places,
            sql::pyformat_placeholders(sql, self::dialect(dialect)?),
        ))
    })
}

/// Finds the statements of a script, each without its `;` and the whitespace and comments around it. A `;` in a string,
/// in a comment or in the body of a trigger or a function does not end a statement. The arguments are those of
/// `quorate_sql_parameters`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_sql_statements(
    sql: *const c_char,
    sql_len: usize,
    dialect: i32,
    spans: *mut quorate_span,
    spans_len: usize,
    out_count: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_count, "out_count"), || {
        let places = slice_mut(spans, spans_len, "spans")?;
        let sql = text(sql, sql_len, "sql")?;
        // A file may begin with a byte order mark.
        let script = sql.strip_prefix('\u{feff}').unwrap_or(sql);
        let found = sql::statements(script, self::dialect(dialect)?).map(|statement| {
            let start = statement.as_ptr().addr() - sql.as_ptr().addr();
            start..start + statement.len()
        });
        Ok(fill(places, found))
    })
}

/// Writes as many of the ranges as fit, and returns the number of all.
fn fill(places: &mut [quorate_span], found: impl IntoIterator<Item = Range<usize>>) -> usize {
    let mut count = 0;
    for one in found {
        if let Some(place) = places.get_mut(count) {
            *place = quorate_span {
                start: one.start,
                length: one.len(),
            };
        }
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::CStr;
    use std::ptr::{null, null_mut};

    fn read_c(sql: &str, dialect: i32) -> (String, quorate_sql) {
        let mut found = quorate_sql::default();
        let text = sql.as_ptr().cast();
        // SAFETY: the arguments are a text with its length, and a variable.
        let status =
            unsafe { quorate_sql_read(text, sql.len(), dialect, &raw mut found, null_mut()) };
        assert_eq!(status, quorate_status::Ok);
        // SAFETY: the command ends with a NUL.
        let command = unsafe { CStr::from_ptr(found.command.as_ptr()) };
        (command.to_str().unwrap().to_owned(), found)
    }

    #[test]
    fn a_text_is_read_by_its_dialect() {
        let (command, found) = read_c("insert into t values ('a\\'';') returning a; commit", 0);
        assert_eq!((&*command, found.statements), ("INSERT", 2));
        assert!(found.answers_rows && found.changes_rows && found.may_end_transaction);
        let (command, found) = read_c("select $$; commit$$", 1);
        assert_eq!((&*command, found.statements), ("SELECT", 1));
        assert!(found.answers_rows && !found.changes_rows && !found.may_end_transaction);
        let (command, found) = read_c("create text search configuration c (parser = p)", 1);
        assert_eq!(command, "CREATE TEXT SEARCH CONFIGURATIO");
        assert!(!found.answers_rows);
        assert_eq!(read_c("-- nothing", 0).1.statements, 0);
    }

    #[test]
    fn parameters_are_found_outside_of_texts_and_comments() {
        for (sql, dialect, wanted) in [
            ("select ?, '?', :a, ?5 -- ?", 0, vec!["?", ":a", "?5"]),
            ("select :a, ':b', $$ :c $$, d::int, :a", 1, vec![":a", ":a"]),
            ("select 1", 1, vec![]),
        ] {
            let (mut spans, mut count) = ([quorate_span::default(); 2], 0);
            // SAFETY: the arguments are a text and an array with their lengths, and a variable.
            let status = unsafe {
                let (text, places) = (sql.as_ptr().cast(), spans.as_mut_ptr());
                quorate_sql_parameters(
                    text,
                    sql.len(),
                    dialect,
                    places,
                    2,
                    &raw mut count,
                    null_mut(),
                )
            };
            assert_eq!((status, count), (quorate_status::Ok, wanted.len()), "{sql}");
            for (span, wanted) in spans.iter().zip(wanted) {
                assert_eq!(&sql[span.start..span.start + span.length], wanted);
            }
        }
        let mut count = 7;
        // SAFETY: each pointer is NULL or points to a variable.
        let status = unsafe {
            quorate_sql_parameters(null(), 0, 2, null_mut(), 0, &raw mut count, null_mut())
        };
        assert_ne!(status, quorate_status::Ok);
        assert_eq!(count, 0);
    }
}
